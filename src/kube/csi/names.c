#include "kube/csi/names.h"

#include <gnutls/crypto.h>
#include <string.h>

#include "base/text.h"
#include "host/api.h"
#include "meta/map/map.h"

#define NQN_PREFIX "nqn.2026-01.io.skerry:csi:"

static bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

static const uint8_t *digest_of(struct csi_call *c, const char *text)
{
    uint8_t *digest = csi_alloc(c, gnutls_hash_get_len(GNUTLS_DIG_SHA256));

    check(gnutls_hash_fast(GNUTLS_DIG_SHA256, text, strlen(text), digest) == 0);
    return digest;
}

const char *csi_word(struct csi_call *c, const char *text)
{
    if (strlen(text) < CSI_WORD_MAX && name_is_valid(text) && strchr(text, '/') == NULL)
        return text;
    char *word = csi_alloc(c, CSI_WORD_MAX + 1);
    hex_encode(digest_of(c, text), CSI_WORD_MAX / 2, word, CSI_WORD_MAX + 1);
    return word;
}

const char *csi_uuid(struct csi_call *c, const char *text)
{
    char *uuid = csi_alloc(c, UUID_TEXT);

    uuid_encode(digest_of(c, text), uuid);
    return uuid;
}

const char *csi_list_with(struct csi_call *c, const char *list, const char *name)
{
    return list[0] == '\0' ? name : csi_format(c, "%s,%s", list, name);
}

/* ---- Volumes ---- */

char *csi_volume_id(struct csi_call *c, const char *name, bool is_shared)
{
    return csi_format(c, "%s%s", is_shared ? CSI_SHARED : "", name);
}

int csi_volume_parse(struct csi_call *c, const char *id, struct csi_volume *out)
{
    out->id = id;
    out->is_shared = starts_with(id, CSI_SHARED);
    out->name = out->is_shared ? id + strlen(CSI_SHARED) : id;
    out->path =
        csi_format(c, "%s/%s", out->is_shared ? "volumes" : "images", csi_escape(c, out->name));
    if (!name_is_valid(out->name))
        return csi_fail(c, GRPC_NOT_FOUND, "\"%.200s\" is neither IMAGE nor volume:VOLUME", id);
    return 0;
}

json_t *csi_volume_find(struct csi_call *c, const char *id, struct csi_volume *out)
{
    return csi_volume_parse(c, id, out) < 0 ? NULL
                                            : csi_api(c, "GET", NULL, "%s?usage=false", out->path);
}

/* ---- Snapshots ---- */

char *csi_snapshot_source(struct csi_call *c, const json_t *row)
{
    const char *image = api_text_of(row, "image"), *deleted = api_text_of(row, "deleted_image");

    return deleted[0] != '\0' ? csi_volume_id(c, deleted, starts_with(image, CSI_SHARED))
                              : csi_format(c, "%s", image);
}

char *csi_snapshot_id(struct csi_call *c, const json_t *row)
{
    return csi_format(c, "%s@%s", csi_snapshot_source(c, row), api_text_of(row, "snapshot"));
}

json_t *csi_snapshot_find(struct csi_call *c, const char *id, const char *pool)
{
    const char *at = strchr(id, '@');
    const json_t *rows = NULL;

    if (at != NULL && name_is_valid(at + 1)) {
        rows = csi_api(c, "GET", NULL, "snapshots?usage=false&snapshot=%s&pool=%s",
                       csi_escape(c, at + 1), csi_escape(c, pool));
        if (rows == NULL)
            return NULL;
    }
    for (size_t n = 0; n < json_array_size(rows); n++) {
        if (strcmp(csi_snapshot_id(c, json_array_get(rows, n)), id) == 0)
            return json_array_get(rows, n);
    }
    csi_set_error(c, GRPC_NOT_FOUND, "there is no snapshot \"%.300s\"", id);
    return NULL;
}

/* ---- Workers ---- */

char *csi_worker_id(struct csi_call *c)
{
    return csi_format(c, "%s@%s", csi_word(c, c->driver->config.name), c->driver->config.address);
}

char *csi_worker_id_marked(struct csi_call *c, const char *id)
{
    return csi_format(c, "%s/%d", id, strchr(id, ':') != NULL ? 128 : 32);
}

int csi_worker_parse(struct csi_call *c, const char *id, struct csi_worker *out)
{
    const size_t len = strcspn(id, "@/");
    const char *name = csi_format(c, "%.*s", (int)len, id);
    char *address = csi_alloc(c, MAP_NETWORK_STR);
    struct map_network network;

    if (id[len] != '@' || !name_is_valid(name) ||
        map_network_parse(id + len + 1, &network) != NULL || network.bits != 128)
        return csi_fail(c, GRPC_NOT_FOUND, "\"%.200s\" is not a worker's NAME@ADDRESS", id);
    map_network_format(&network, address, MAP_NETWORK_STR);
    out->name = name;
    out->address = address;
    out->nqn = csi_format(c, NQN_PREFIX "%s", name);
    out->can_authenticate = strchr(id, '/') != NULL;
    return 0;
}

const json_t *csi_worker_attachment(const struct csi_worker *w, const json_t *image)
{
    const json_t *rows = json_object_get(image, "attachments");

    for (size_t n = 0; n < json_array_size(rows); n++) {
        if (strcmp(api_text_of(json_array_get(rows, n), "host"), w->nqn) == 0)
            return json_array_get(rows, n);
    }
    return NULL;
}

bool csi_is_locked_out(const json_t *image, const json_t *attachment)
{
    const json_t *rows = json_object_get(image, "locked_out");

    for (size_t n = 0; n < json_array_size(rows); n++) {
        if (strcmp(api_text_of(json_array_get(rows, n), "host"), api_text_of(attachment, "host")) ==
            0)
            return true;
    }
    return false;
}

const json_t *csi_attached_workers(struct csi_call *c, const json_t *image)
{
    const json_t *rows = json_object_get(image, "attachments");
    json_t *ids = csi_keep(c, json_array());

    for (size_t n = 0; n < json_array_size(rows); n++) {
        const json_t *row = json_array_get(rows, n);
        const char *host = api_text_of(row, "host");
        if (starts_with(host, NQN_PREFIX) && api_text_of(row, "snapshot")[0] == '\0')
            json_array_append_new(
                ids, json_sprintf("%s@%s", host + strlen(NQN_PREFIX), api_text_of(row, "address")));
    }
    return ids;
}
