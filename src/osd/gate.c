#include "osd/gate.h"

#include <errno.h>
#include <stdio.h>

#include "base/audit.h"
#include "meta/map/map_scope.h"
#include "osd/wire/client.h"

enum need {
    NEED_UNCLASSIFIED,
    NEED_NODE,  /* no client host may ask */
    NEED_IMAGE, /* the body begins with an image */
    NEED_READ,  /* ... with a struct wire_osd_io */
    NEED_WRITE,
    NEED_DIFF, /* ... with a struct wire_osd_extents */
};

static const struct rule {
    enum need need;
    uint32_t body_min;
    const char *action;
} rules[WIRE_OSD_CLIENT_LAST + 1] = {
    [WIRE_OSD_WRITE] = {NEED_WRITE, WIRE_OSD_IO_SIZE, "osd_write"},
    [WIRE_OSD_ZERO] = {NEED_WRITE, WIRE_OSD_IO_SIZE, "osd_zero"},
    [WIRE_OSD_READ] = {NEED_READ, WIRE_OSD_IO_SIZE, "osd_read"},
    [WIRE_OSD_ROWS] = {NEED_READ, WIRE_OSD_IO_SIZE, "osd_read"},
    [WIRE_OSD_EXTENTS] = {NEED_DIFF, WIRE_EXTENTS_SIZE, "osd_extents"},
    [WIRE_OSD_OBJECTS] = {NEED_DIFF, WIRE_EXTENTS_SIZE, "osd_objects"},
    [WIRE_OSD_FENCE] = {NEED_IMAGE, WIRE_FENCE_SIZE, "osd_fence"}, /* it only asks about one */
    [WIRE_OSD_HOLES] = {NEED_IMAGE, WIRE_HOLES_SIZE, "osd_holes"},
    [WIRE_OSD_PEN] = {NEED_IMAGE, WIRE_PEN_SIZE, "osd_pen"},
    [WIRE_OSD_ROOM] = {NEED_NODE, 0, "osd_room"},
    [WIRE_OSD_USAGE] = {NEED_NODE, 0, "osd_usage"},
    [WIRE_OSD_MERGES] = {NEED_NODE, 0, "osd_merges"},
};

static const struct rule *rule_of(uint16_t kind)
{
    static const struct rule between_osds = {NEED_NODE, 0, "osd_internal"};

    return kind <= WIRE_OSD_CLIENT_LAST ? &rules[kind] : &between_osds;
}

bool osd_gate_is_classified(uint16_t kind)
{
    return rule_of(kind)->need != NEED_UNCLASSIFIED;
}

static int judge_image(const struct map *m, const struct scope *s, uint64_t id)
{
    if (scope_has_image(s, m, map_image(m, id)))
        return 0;
    return id > m->image_last ? -EAGAIN : -ENOENT;
}

/* 0 names no snapshot. */
static int judge_snapshot(const struct map *m, const struct scope *s, uint64_t id)
{
    if (id == 0)
        return 0;
    if (id > m->image_last)
        return -EAGAIN;
    const struct map_snapshot *t = id <= UINT32_MAX ? map_snapshot(m, (uint32_t)id) : NULL;
    return t != NULL ? judge_image(m, s, t->image) : -ENOENT;
}

/* Under another's ID, a host could make that client's writes look like duplicates. */
static int judge_writer(const struct map *m, const struct map_host_key *host, uint64_t id)
{
    const struct map_client *client = map_client(m, id);

    if (host->read_only)
        return -EROFS;
    if (id > m->client_last)
        return -EAGAIN;
    return client != NULL && client->host == host->id ? 0 : -EPERM;
}

static int judge(struct osd_gate *g, const struct map *m, const struct map_host_key *host,
                 struct rpc_request *req)
{
    const struct rule *rule = rule_of(req->kind);
    const struct scope scope = scope_of_host(host);
    struct wire_osd_extents q = {0};

    if (rule->need == NEED_UNCLASSIFIED || rule->need == NEED_NODE)
        return -EACCES;
    if (req->body.len < rule->body_min)
        return -EINVAL;
    int result = judge_image(m, &scope, wire_request_image(req->body.base));
    if (result != 0 || rule->need == NEED_IMAGE)
        return result;

    if (rule->need == NEED_DIFF)
        wire_osd_extents_get(req->body.base, &q);
    else
        wire_osd_io_get(req->body.base, &q.io);
    if ((q.io.flags & ~(uint32_t)OSD_GATE_FLAGS) != 0 ||
        (q.io.client != 0) != (rule->need == NEED_WRITE))
        return -EINVAL;
    result = rule->need == NEED_WRITE ? judge_writer(m, host, q.io.client)
                                      : judge_snapshot(m, &scope, q.io.seq);
    if (result != 0)
        return result;
    if (rule->need == NEED_DIFF)
        return judge_snapshot(m, &scope, q.since);
    *osd_gate_slot(g, q.io.image, q.io.client) =
        (struct osd_pass){m->revision, q.io.image, q.io.client, host->id, req->kind};
    return 0;
}

static void audit_refusal(const struct map_host_key *host, struct rpc_request *req, int status)
{
    const struct rule *rule = rule_of(req->kind);
    char user[META_NAME_MAX + 8], from[LOOP_ADDR_STR], image[32] = "";

    if (!audit_is_enabled())
        return;
    snprintf(user, sizeof(user), "host:%s", host->name);
    rpc_request_address(req, from);
    if (rule->body_min != 0 && req->body.len >= rule->body_min)
        snprintf(image, sizeof(image), "image=%llu",
                 (unsigned long long)wire_request_image(req->body.base));
    audit_log(&(struct audit_record){.type = AUDIT_REFUSAL,
                                     .actor = {.via = "native", .user = user, .from = from},
                                     .action = rule->action,
                                     .result = status == -EROFS ? "read_only" : "out_of_scope",
                                     .detail = image});
}

int osd_gate_judge(struct osd_gate *g, const struct map *m, struct rpc_request *req)
{
    const struct map_host_key *host = map_host_key(m, req->from_host);
    const int result = host != NULL ? judge(g, m, host, req) : -ENOENT;

    if (result == 0 || result == -EAGAIN)
        return result;
    if (host != NULL)
        audit_refusal(host, req, result);
    return req->revision > m->revision ? -EAGAIN : result; /* a newer map may allow it */
}
