/* Commands about OSDs: their registration, and what becomes of their PGs (in apply_pg.c). */

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/text.h"
#include "meta/level_replay.h"
#include "meta/state/state_internal.h"

/* GiB x 100, at least 1. */
static uint32_t weight_of(uint64_t size)
{
    uint64_t weight = (size >> 20) * 100 >> 10;

    if (weight < 1)
        return 1;
    return weight > UINT32_MAX ? UINT32_MAX : (uint32_t)weight;
}

void apply_osd_add(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_osd_add *a = &c->osd_add;
    static const uint8_t none[16];
    struct state_node n;
    struct map_osd o;

    if (memcmp(a->store_uuid, none, 16) == 0) {
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "an OSD needs the id of its store");
        return;
    }
    if (state_osd_by_uuid(s, a->store_uuid, &o)) {
        r->id = o.id;
        return;
    }
    if (!state_node_get(s, a->node, &n)) {
        meta_refuse(r, -ENOENT, REASON_NODE_MISSING, "there is no node.%u", a->node);
        return;
    }
    if (s->cluster.osd_last >= META_OSDS_MAX) {
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED, "a cluster has at most %d OSDs",
                    META_OSDS_MAX);
        return;
    }
    memset(&o, 0, sizeof(o));
    o.id = ++s->cluster.osd_last;
    if (s->cluster.feature_level >= META_LEVEL_LEAVING)
        state_cluster_changed(s);
    o.node = a->node;
    o.size = a->size;
    o.weight = weight_of(a->size);
    memcpy(o.uuid, a->store_uuid, sizeof(o.uuid));
    state_osd_put(s, &o);
    r->id = o.id;
}

static void mark_up(struct map_osd *o)
{
    o->up = true;
    o->given_up = false;
    o->down_since_ms = 0;
}

/* What somebody has set stays. The device's own word comes late if the cluster was at level 1. */
static bool take_class(struct map_osd *o, const struct meta_osd_up *a)
{
    return o->class[0] == '\0' && map_class_is_valid(a->class) &&
           str_copy(o->class, sizeof(o->class), a->class);
}

/* A delayed command cannot undo a growth. */
static bool take_growth(const struct meta_state *s, struct map_osd *o, uint64_t size)
{
    if (s->cluster.feature_level < META_LEVEL_PAGED || size <= o->size)
        return false;
    o->size = size;
    o->weight = weight_of(size);
    return true;
}

static void mark_down(struct map_osd *o, uint64_t time_ms)
{
    if (o->up)
        o->down_since_ms = time_ms;
    o->up = false;
}

/*
 * The same incarnation again: a retry, or an OSD that was silent for a while and taken for down. It
 * may go on, having forgotten nothing, unless it was declared dead: then its leases count as void.
 * Another process that comes with it has a disk of before that life, and knows nothing of it.
 */
static void osd_up_again(struct meta_state *s, const struct meta_osd_up *a, struct map_osd *o,
                         struct meta_result *r)
{
    if (o->dead_incarnation >= a->incarnation || o->node != a->node || o->life != a->life) {
        meta_refuse(r, -ESTALE, REASON_OUTDATED,
                    "osd.%u was started as incarnation %u already, which is gone", a->osd,
                    o->incarnation);
        return;
    }
    bool is_classed = take_class(o, a), has_grown = take_growth(s, o, a->size);
    if (o->up) {
        if (is_classed || has_grown)
            state_osd_put(s, o);
        return;
    }
    mark_up(o);
    state_osd_put(s, o);
    apply_primary_found(s, a->osd);
    apply_default_pool(s);
}

/*
 * R3, R4, S12: a new incarnation is above the last. The one before is dead by that: a store is
 * open in one process at a time, and its boot number rose.
 */
void apply_osd_up(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_osd_up *a = &c->osd_up;
    struct state_node n;
    struct map_osd o;

    if (!state_osd_get(s, a->osd, &o)) {
        meta_refuse(r, -ENOENT, REASON_OSD_MISSING, "there is no osd.%u", a->osd);
        return;
    }
    if (!state_node_get(s, a->node, &n)) {
        meta_refuse(r, -ENOENT, REASON_NODE_MISSING, "there is no node.%u", a->node);
        return;
    }
    if (o.failed) {
        meta_refuse(r, -EIO, REASON_DISK_FAILED,
                    "the device of osd.%u failed: add a new one in its place", a->osd);
        return;
    }
    if (a->incarnation == o.incarnation && a->incarnation != 0) {
        osd_up_again(s, a, &o, r);
        return;
    }
    if (a->incarnation < o.incarnation || a->incarnation == 0) {
        meta_refuse(r, -ESTALE, REASON_OUTDATED, "osd.%u was started as incarnation %u already",
                    a->osd, o.incarnation);
        return;
    }
    o.dead_incarnation = o.incarnation;
    o.incarnation = a->incarnation;
    o.life = a->life;
    o.node = a->node;
    mark_up(&o);
    o.size = a->size;
    o.weight = weight_of(a->size);
    take_class(&o, a);
    state_osd_put(s, &o);
    apply_primary_found(s, a->osd);
    apply_default_pool(s);
}

/* All are marked before any PG looks for another primary. What is about an older life, or known
 * already, changes nothing. */
void apply_osd_down(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_osd_down *a = &c->osd_down;
    struct map_osd o;
    uint32_t lost[META_LIST_MAX];
    uint32_t lost_count = 0;

    if (a->osds_count == 0) {
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "no OSD is named");
        return;
    }
    for (uint32_t i = 0; i < a->osds_count; i++) {
        const struct meta_osd_state *down = &a->osds[i];

        if (!state_osd_get(s, down->osd, &o) || o.incarnation != down->incarnation)
            continue;
        bool dead = down->dead && o.dead_incarnation < o.incarnation;
        if (!o.up && !dead)
            continue;
        if (o.up)
            lost[lost_count++] = o.id;
        mark_down(&o, c->time_ms);
        if (dead)
            o.dead_incarnation = o.incarnation;
        state_osd_put(s, &o);
        r->id++;
    }
    for (uint32_t i = 0; i < lost_count; i++)
        apply_primary_lost(s, lost[i]);
}

void apply_osd_failed(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_osd_failed *a = &c->osd_failed;
    struct map_osd o;

    if (!state_osd_get(s, a->osd, &o)) {
        meta_refuse(r, -ENOENT, REASON_OSD_MISSING, "there is no osd.%u", a->osd);
        return;
    }
    if (a->incarnation != o.incarnation) {
        meta_refuse(r, -ESTALE, REASON_OUTDATED, "osd.%u is at incarnation %u", a->osd,
                    o.incarnation);
        return;
    }
    if (o.failed)
        return;
    bool was_up = o.up;
    o.failed = true;
    mark_down(&o, c->time_ms);
    state_osd_put(s, &o);
    if (was_up)
        apply_primary_lost(s, a->osd);
}
