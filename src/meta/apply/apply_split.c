/*
 * Commands that split PGs (R14 in docs/design/DESIGN.md). A pool doubles its n PGs one after the
 * other: PG n + i is split off from PG i, until there are 2n. An object's number alone decides
 * which of the two it is in (map_pg_of()). So no data moves, and only the PG that is being split
 * pauses briefly.
 *
 * Both PGs begin a new epoch, inactive, with the same in-sync set and the same stale rows: an OSD
 * that was complete up to some version in the parent is so in both. An activation (peering) then
 * decides what each may serve, as after any change of primary.
 */

#include <errno.h>

#include "base/check.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/plural.h"
#include "meta/apply/apply_loss_record.h"
#include "meta/state/state_internal.h"

/* ---- How many there are to be ---- */

static bool is_doubling(const struct map_pool *p)
{
    return p->pg_count < map_pool_turn(p);
}

/* False: it could not end, for there would be too many. */
static bool begin_doubling(struct meta_state *s, struct map_pool *p, struct meta_result *r)
{
    const uint32_t promised = state_pgs_promised(s);

    if (promised + p->pg_count > META_PGS_MAX) {
        meta_refuse(
            r, -ENOSPC, REASON_LIMIT_REACHED,
            "a cluster has at most %d placement groups, and its pools already account for %u",
            META_PGS_MAX, promised);
        return false;
    }
    if (p->pg_turn == 0)
        p->pg_first = p->pg_count;
    p->pg_turn = 2 * p->pg_count;
    return true;
}

bool apply_pg_count(struct meta_state *s, struct map_pool *p, uint32_t pg_count,
                    struct meta_result *r)
{
    const uint32_t next = is_doubling(p) ? p->pg_turn : 2 * p->pg_count;

    if (pg_count == 0 || pg_count == map_pool_turn(p))
        return true;
    if (pg_count != next) {
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "pool %.64s has %u %s%s: the number can only be doubled, to %u", p->name,
                    COUNTED(p->pg_count, "placement group"),
                    is_doubling(p) ? " and is getting more" : "", next);
        return false;
    }
    return begin_doubling(s, p, r);
}

/* ---- One PG ---- */

/* Whoever has a copy is there to split it. Missed objects are restored or given up first. */
static bool is_whole(struct meta_state *s, const struct map_pool *p, const struct map_pg *g)
{
    for (uint8_t i = 0; i < g->set_count; i++) {
        struct map_osd o;
        if (!state_osd_get(s, g->set[i], &o) || !o.up)
            return false;
    }
    return g->active && g->set_count >= p->replicas && !apply_has_missed_objects(s, g);
}

static void split(struct meta_state *s, struct map_pg *g, uint64_t id)
{
    struct map_pg other = *g;

    other.id = id;
    other.primary = 0; /* of nobody's PGs yet */
    apply_pg_give(s, &other, g->primary);
    other.split = other.epoch;
    if (RULE(split_epoch))
        apply_pg_give(s, g, g->primary);
    g->split = g->epoch;
    state_pg_put(s, g);
    state_pg_put(s, &other);
    apply_loss_records_split(s, g, id);
}

void apply_pool_split(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_pool_split *a = &c->pool_split;
    struct map_pool p;
    struct map_pg g;

    if (!state_pool_get(s, a->pool, &p)) {
        meta_refuse(r, -ENOENT, REASON_POOL_MISSING, "there is no pool with number %u", a->pool);
        return;
    }
    if (a->pg_count != p.pg_count) {
        meta_refuse(r, -ESTALE, REASON_OUTDATED, "the pool has %u placement groups", p.pg_count);
        return;
    }
    if (!is_doubling(&p) && !begin_doubling(s, &p, r))
        return;
    const uint64_t pool = (uint64_t)p.id << 32;
    bool found = state_pg_get(s, pool | (p.pg_count - p.pg_turn / 2), &g);
    check(found);
    if (!is_whole(s, &p, &g)) {
        meta_refuse(r, -EAGAIN, REASON_NOT_READY,
                    "placement group %u.%x is not active with all its replicas", p.id,
                    (uint32_t)g.id);
        return;
    }
    MARK(pg_is_split);
    MARK_IF(g.stale_count > 0, pg_is_split_with_rows);
    split(s, &g, pool | p.pg_count);
    p.pg_count++;
    state_pool_put(s, &p);
    r->id = p.pg_count;
}

/* ---- What an OSD has dropped ---- */

static bool is_from(const struct map_pool *p, uint32_t number, uint32_t parent)
{
    uint32_t turn = p->pg_turn;

    while (map_pg_parent(p, &number, &turn)) {
        if (number == parent)
            return true;
    }
    return false;
}

void apply_doubts_of_split(struct meta_state *s, const struct meta_pg_change *c,
                           bool (*doubt)(struct meta_state *s, struct map_pg *g,
                                         const struct meta_pg_change *c))
{
    const uint32_t number = (uint32_t)c->pg;
    struct map_pool p;

    if (!state_pool_get(s, (uint32_t)(c->pg >> 32), &p) || p.pg_turn == 0 || !RULE(split_doubts))
        return;
    for (uint32_t i = number + 1; i < p.pg_count; i++) {
        struct map_pg g;
        if (!is_from(&p, i, number) || !state_pg_get(s, (uint64_t)p.id << 32 | i, &g) ||
            g.split <= c->version >> 32)
            continue;
        MARK(doubt_is_older_than_a_split);
        if (doubt(s, &g, c))
            state_pg_put(s, &g);
    }
}
