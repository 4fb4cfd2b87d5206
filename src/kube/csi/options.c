#include "kube/csi/options.h"

#include <inttypes.h>
#include <string.h>

#include "base/text.h"
#include "meta/meta.h"

enum { BLOCK = 4096, DEFAULT_SIZE = 1 << 30, PAGE_MAX = 1000 };

/* ---- Parameters ---- */

/* The maxima are the API's. They are checked here, before a volume exists that could be left behind. */
static const struct limit {
    const char *parameter, *key;
    bool is_shared;
    bool (*parse)(const char *text, uint64_t *out);
    uint64_t max;
} limits[] = {
    {"iops", "iops", false, str_to_u64, 1000000000},
    {"bytesPerSecond", "bytes_per_second", false, str_to_size, INT64_MAX},
    {"burstSeconds", "burst_seconds", false, str_to_u64, 3600},
    {"maxFiles", "max_files", true, str_to_u64, INT64_MAX},
};

struct csi_parameters csi_parameters_default(struct csi_call *c)
{
    return (struct csi_parameters){
        "", "", "", csi_keep(c, json_object()), csi_keep(c, json_object()), false};
}

static int parse_limit(struct csi_call *c, const Csi__Entry *e, struct csi_parameters *out)
{
    uint64_t number;

    for (const struct limit *l = limits; l < limits + COUNT_OF(limits); l++) {
        if (strcmp(e->key, l->parameter) != 0)
            continue;
        if (!l->parse(e->value, &number) || number > l->max)
            return csi_fail(c, GRPC_INVALID_ARGUMENT,
                            "parameter %s must be from 0 to %" PRIu64 ", not \"%.100s\"", e->key,
                            l->max, e->value);
        json_object_set_new(l->is_shared ? out->shared_limits : out->image_limits, l->key,
                            json_integer((json_int_t)number));
        return 0;
    }
    return csi_fail(
        c, GRPC_INVALID_ARGUMENT,
        "unknown parameter \"%.100s\": use iops, bytesPerSecond, burstSeconds, maxFiles "
        "or, in a StorageClass, pool or authentication",
        e->key);
}

int csi_parameters_parse(struct csi_call *c, Csi__Entry *const *entries, size_t count,
                         bool is_mutable, struct csi_parameters *out)
{
    const char *authentication = "none";

    for (size_t n = 0; n < count; n++) {
        const Csi__Entry *e = entries[n];
        if (strcmp(e->key, "pool") == 0 && !is_mutable)
            out->pool = e->value;
        else if (strcmp(e->key, "authentication") == 0 && !is_mutable)
            authentication = e->value;
        else if (strcmp(e->key, CSI_RESERVED "pvc/namespace") == 0)
            out->claim_namespace = e->value;
        else if (strcmp(e->key, CSI_RESERVED "pvc/name") == 0)
            out->claim = e->value;
        else if (strncmp(e->key, CSI_RESERVED, strlen(CSI_RESERVED)) != 0 &&
                 parse_limit(c, e, out) < 0)
            return -1;
    }
    if (strcmp(authentication, "dhchap") == 0)
        out->needs_dhchap = true;
    else if (strcmp(authentication, "none") != 0)
        return csi_fail(c, GRPC_INVALID_ARGUMENT,
                        "parameter authentication must be dhchap or none");
    if (out->pool[0] != '\0' && !name_is_valid(out->pool))
        return csi_fail(c, GRPC_INVALID_ARGUMENT, "\"%.200s\" is not a pool's name", out->pool);
    return 0;
}

/* ---- Capabilities ---- */

static Csi__Mode mode_of(const Csi__VolumeCapability *k)
{
    return k->access_mode != NULL ? k->access_mode->mode : CSI__MODE__UNKNOWN;
}

bool csi_mode_is_shared(const Csi__VolumeCapability *k)
{
    return mode_of(k) == CSI__MODE__MULTI_NODE_READER_ONLY ||
           mode_of(k) == CSI__MODE__MULTI_NODE_MULTI_WRITER;
}

bool csi_mode_is_read_only(const Csi__VolumeCapability *k)
{
    return mode_of(k) == CSI__MODE__SINGLE_NODE_READER_ONLY ||
           mode_of(k) == CSI__MODE__MULTI_NODE_READER_ONLY;
}

/* A flag may hold several options. */
bool csi_capability_has_option(struct csi_call *c, const Csi__VolumeCapability *k,
                               const char *mount_option)
{
    const char *wanted = csi_format(c, ",%s,", mount_option);

    for (size_t n = 0; k->mount != NULL && n < k->mount->n_mount_flags; n++) {
        if (strstr(csi_format(c, ",%s,", k->mount->mount_flags[n]), wanted) != NULL)
            return true;
    }
    return false;
}

bool csi_capability_needs_nfs(const Csi__VolumeCapability *k)
{
    return csi_mode_is_shared(k) && k->block == NULL;
}

int csi_capability_check(struct csi_call *c, const Csi__VolumeCapability *k, bool is_shared)
{
    const char *type = k->mount != NULL ? k->mount->fs_type : "";
    const int mode = (int)mode_of(k);

    if ((k->block == NULL) == (k->mount == NULL))
        return csi_fail(c, GRPC_INVALID_ARGUMENT, "a capability needs either block or mount");
    if (mode <= CSI__MODE__UNKNOWN || mode > CSI__MODE__SINGLE_NODE_MULTI_WRITER ||
        mode == CSI__MODE__MULTI_NODE_SINGLE_WRITER)
        return csi_fail(c, GRPC_INVALID_ARGUMENT, "access mode %d is not supported", mode);
    if (is_shared && k->block != NULL)
        return csi_fail(c, GRPC_INVALID_ARGUMENT,
                        "an NFS volume, or a copy of one, needs volumeMode Filesystem");
    /* Not even for readers: they could not replay a copy's journal, and would miss synced files. */
    if (!is_shared && csi_capability_needs_nfs(k))
        return csi_fail(c, GRPC_INVALID_ARGUMENT,
                        "the file system of a block volume, or of a copy of one, serves one worker "
                        "at a time: use ReadWriteOnce or ReadWriteOncePod");
    /* One class serves both kinds, so its fstype means nothing for a shared volume. */
    if (!is_shared && type[0] != '\0' && strcmp(type, "ext4") != 0 && strcmp(type, "xfs") != 0)
        return csi_fail(c, GRPC_INVALID_ARGUMENT, "fstype must be ext4 or xfs, not \"%.100s\"",
                        type);
    return 0;
}

/* ---- Sizes ---- */

bool csi_size_fits(const Csi__CapacityRange *range, int64_t size)
{
    return range == NULL || (size >= range->required_bytes &&
                             (range->limit_bytes == 0 || size <= range->limit_bytes));
}

int64_t csi_size_choose(struct csi_call *c, const Csi__CapacityRange *range, int64_t least)
{
    const int64_t required = range != NULL ? range->required_bytes : 0;
    const int64_t limit = range != NULL ? range->limit_bytes : 0;

    if (required < 0 || limit < 0)
        return csi_fail(c, GRPC_INVALID_ARGUMENT, "a size cannot be negative");
    if ((uint64_t)required > META_IMAGE_SIZE_MAX)
        return csi_fail(c, GRPC_OUT_OF_RANGE, "a volume has at most 1 EiB");
    int64_t size = (required + BLOCK - 1) / BLOCK * BLOCK;
    if (size == 0)
        size = limit != 0 && limit < DEFAULT_SIZE ? limit / BLOCK * BLOCK : DEFAULT_SIZE;
    size = size > least ? size : least;
    if (size == 0 || !csi_size_fits(range, size))
        return csi_fail(c, GRPC_OUT_OF_RANGE,
                        "the volume needs %" PRId64 " bytes, but the limit is %" PRId64,
                        size != 0 ? size : BLOCK, limit);
    return size;
}

size_t csi_page_size(struct csi_call *c, int32_t max_entries)
{
    if (max_entries >= 0)
        return max_entries == 0 || max_entries > PAGE_MAX ? PAGE_MAX : (size_t)max_entries;
    csi_set_error(c, GRPC_INVALID_ARGUMENT, "max_entries cannot be negative");
    return 0;
}
