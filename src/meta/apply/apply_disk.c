/*
 * Records each OSD's disk (struct map_disk: its device and its encryption key's name), and keeps
 * the OSD's tag `encrypted` in line with that record.
 */

#include "meta/apply/apply_disk.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "meta/disk_key.h"
#include "meta/level_replay.h"

static bool has_encrypted_tag(const struct map_osd *o)
{
    return map_labels_match(o->tags, DISK_ENCRYPTED_TAG);
}

/* Returns false, and changes nothing, if the other tags leave no space for this one. */
static bool set_encrypted_tag(struct map_osd *o, bool is_encrypted)
{
    char old[META_NAME_MAX], wanted[META_NAME_MAX + sizeof(DISK_ENCRYPTED_TAG)];
    char sorted[META_NAME_MAX] = {0}; /* rows are compared as bytes */
    size_t len =
        (size_t)snprintf(wanted, sizeof(wanted), "%s", is_encrypted ? DISK_ENCRYPTED_TAG : "");
    char *rest;

    str_copy(old, sizeof(old), o->tags);
    for (char *tag = strtok_r(old, ",", &rest); tag != NULL; tag = strtok_r(NULL, ",", &rest)) {
        if (strcmp(tag, DISK_ENCRYPTED_TAG) != 0)
            len += (size_t)snprintf(wanted + len, sizeof(wanted) - len, "%s%s", len > 0 ? "," : "",
                                    tag);
    }
    if (!map_tags_parse(wanted, sorted))
        return false;
    memcpy(o->tags, sorted, sizeof(sorted));
    return true;
}

bool apply_disk_tags(const struct meta_state *s, const struct map_osd *old, struct map_osd *o,
                     struct meta_result *r)
{
    if (s->cluster.feature_level < META_LEVEL_DISKS || strcmp(o->tags, old->tags) == 0)
        return true;

    /* Without a record, the tag is the only evidence. A node sets it before a new disk first starts. */
    const bool is_recorded = map_disk_is_recorded(&o->disk);
    const bool is_encrypted =
        is_recorded ? o->disk.key_name[0] != '\0'
                    : has_encrypted_tag(old) || (o->incarnation == 0 && has_encrypted_tag(o));
    if (!is_encrypted && has_encrypted_tag(o))
        meta_refuse(r, -EINVAL, REASON_NOT_APPLICABLE,
                    "osd.%u is not %sencrypted, so it cannot have that tag", o->id,
                    is_recorded ? "" : "known to be ");
    else if (!set_encrypted_tag(o, is_encrypted))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "these tags leave no space for the tag " DISK_ENCRYPTED_TAG);
    return r->code == 0;
}

void apply_disks_record(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_osd o;

    for (uint32_t i = 0; i < c->disks_record.disks_count; i++) {
        const struct meta_disk *d = &c->disks_record.disks[i];

        if (!state_osd_get(s, d->osd, &o) || o.node != c->disks_record.node)
            continue;
        memset(&o.disk, 0, sizeof(o.disk));
        str_copy(o.disk.path, sizeof(o.disk.path), d->path);
        str_copy(o.disk.model, sizeof(o.disk.model), d->model);
        str_copy(o.disk.serial, sizeof(o.disk.serial), d->serial);
        str_copy(o.disk.key_name, sizeof(o.disk.key_name), d->key_name);
        o.disk.key_worked_ms = d->key_worked_ms;
        o.disk.key_fails = d->key_fails;
        o.disk.is_locked = d->is_locked;
        /* If the tag does not fit, pools merely avoid the disk. */
        (void)set_encrypted_tag(&o, d->key_name[0] != '\0');
        state_osd_put(s, &o);
        r->id++;
    }
}
