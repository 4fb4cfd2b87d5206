/*
 * Commands that replace a master key, and that record which disks and buckets have been rewrapped
 * with the new one (meta/master_key.h). None of them removes a key.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mutant.h"
#include "base/text.h"
#include "meta/disk_key.h"
#include "meta/s3.h"
#include "meta/state/state_internal.h"

static bool setting_holds(struct meta_state *s, const char *name, const char *sealed,
                          struct meta_result *r)
{
    struct map_setting t;

    if (state_setting_by_name(s, name, &t) && strcmp(t.value, sealed) == 0)
        return true;
    meta_refuse(r, -ESTALE, REASON_CHANGED_MEANWHILE, "the master key has changed meanwhile");
    return false;
}

static bool rotation_has_key(struct meta_state *s, const char *name, const char *rotation)
{
    struct map_master_key k;
    uint32_t count;
    uint64_t *ids = state_master_keys(s, &count);
    bool has_key = false;

    for (uint32_t i = 0; i < count && !has_key; i++)
        has_key = state_master_key_get(s, ids[i], &k) && strcmp(k.name, name) == 0 &&
                  strcmp(k.rotation, rotation) == 0;
    free(ids);
    return has_key;
}

static void key_add(struct meta_state *s, uint64_t id, const char *name, const char *sealed,
                    const char *rotation)
{
    struct map_master_key k;

    memset(&k, 0, sizeof(k));
    k.id = id;
    k.is_next = rotation[0] != '\0';
    str_copy(k.name, sizeof(k.name), name);
    str_copy(k.sealed, sizeof(k.sealed), sealed);
    str_copy(k.rotation, sizeof(k.rotation), rotation);
    state_master_key_put(s, &k);
}

void apply_master_key_put(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_master_key_put *a = &c->master_key_put;
    struct map_master_key k;

    (void)r;
    if (!state_master_key_get(s, a->key, &k)) {
        if (a->rotation[0] == '\0' || !rotation_has_key(s, a->name, a->rotation))
            key_add(s, a->key, a->name, a->sealed, a->rotation);
    } else if (strcmp(k.sealed, a->was) == 0) {
        memset(k.sealed, 0, sizeof(k.sealed));
        str_copy(k.sealed, sizeof(k.sealed), a->sealed);
        state_master_key_put(s, &k);
    }
}

/* Without a record of the disk, its tag is the only evidence. */
static bool may_have_cluster_key(const struct map_osd *o)
{
    return map_disk_is_recorded(&o->disk) ? strcmp(o->disk.key_name, DISK_MASTER_NAME) == 0
                                          : map_labels_match(o->tags, DISK_ENCRYPTED_TAG);
}

static void mark_disks(struct meta_state *s)
{
    uint32_t count;
    struct map_osd *osds = state_osds(s, &count);

    for (struct map_osd *o = osds; o < osds + count; o++) {
        if (o->has_old_key || !may_have_cluster_key(o))
            continue;
        o->has_old_key = true;
        state_osd_put(s, o);
    }
    free(osds);
}

static void set_rewrapped_epoch(struct meta_state *s, uint32_t volume, uint32_t epoch)
{
    struct map_volume v;

    if (!state_volume_get(s, volume, &v) || v.rewrapped_epoch == epoch)
        return;
    v.rewrapped_epoch = epoch;
    state_volume_put(s, &v);
}

static void mark_buckets(struct meta_state *s)
{
    uint32_t count;
    uint64_t *ids = state_volumes_of_buckets(s, &count);

    for (uint32_t i = 0; i < count; i++)
        set_rewrapped_epoch(s, (uint32_t)ids[i], 0);
    free(ids);
}

void apply_master_key_use(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_master_key_use *a = &c->master_key_use;
    struct map_master_key k, former;

    if (!state_master_key_get(s, a->key, &k) || !k.is_next) {
        meta_refuse(r, -ESTALE, REASON_CHANGED_MEANWHILE, "that is not a new master key");
        return;
    }
    if (!setting_holds(s, k.name, a->was, r))
        return;
    if (!state_master_key_get(s, a->was_key, &former) && RULE(former_master_key))
        key_add(s, a->was_key, k.name, a->was, "");
    k.is_next = false;
    state_master_key_put(s, &k);
    apply_setting_put(s, &(struct meta_setting_set){.name = k.name, .value = k.sealed}, 0);
    if (strcmp(k.name, DISK_MASTER_SETTING) == 0)
        mark_disks(s);
    else
        mark_buckets(s);
}

void apply_rewrap_report(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_rewrap_report *a = &c->rewrap_report;
    struct map_osd o;

    if (RULE(rewrap_of_current_key) &&
        !setting_holds(s, a->osd != 0 ? DISK_MASTER_SETTING : S3_MASTER_SETTING, a->sealed, r))
        return;
    if (a->volume != 0) {
        set_rewrapped_epoch(s, a->volume, a->epoch);
    } else if (state_osd_get(s, a->osd, &o) && o.has_old_key) {
        o.has_old_key = false;
        state_osd_put(s, &o);
    }
}
