/*
 * Commands that reweight, drain and remove OSDs, and that drain, rename and remove nodes. A node is
 * removed only when it has no OSDs. The last command here skips IDs after a majority of the voters
 * was lost.
 *
 * An OSD is removed when nothing depends on it: no PG is on it, is to move to it, or lacks a
 * replica that this OSD might have to supply. An OSD that is declared lost is removed regardless.
 * If a PG has another member in its in-sync set S, that member has every acknowledged write. If it
 * has none, the PG continues with an older replica or empty, and the operator has been told what
 * that costs.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/plural.h"
#include "base/pool.h"
#include "base/text.h"
#include "meta/apply/apply_absent.h"
#include "meta/apply/apply_disk.h"
#include "meta/apply/apply_loss_record.h"
#include "meta/level_replay.h"
#include "meta/map/map_absent.h"
#include "meta/pool_rule.h"
#include "meta/state/state_internal.h"

static bool osd_find(struct meta_state *s, uint32_t osd, struct map_osd *o, struct meta_result *r)
{
    if (state_osd_get(s, osd, o))
        return true;
    meta_refuse(r, -ENOENT, REASON_OSD_MISSING, "there is no osd.%u", osd);
    return false;
}

static bool node_find(struct meta_state *s, uint32_t node, struct state_node *n,
                      struct meta_result *r)
{
    if (state_node_get(s, node, n))
        return true;
    meta_refuse(r, -ENOENT, REASON_NODE_MISSING, "there is no node.%u", node);
    return false;
}

/* ---- Less data, and what kind of disk it is ---- */

void apply_osd_set(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_osd_set *a = &c->osd_set;
    struct map_osd o, old;

    if (!osd_find(s, a->osd, &o, r))
        return;
    if (a->held_back > MAP_OSD_OUT && a->held_back != META_KEPT) {
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID,
                    "an OSD gets 0 to 100 %% of the data for its size");
        return;
    }
    old = o;
    if (a->held_back != META_KEPT)
        o.held_back = (uint16_t)a->held_back;
    if (!pool_rule_take_class(a->class, a->tags, o.class, o.tags, r) ||
        !apply_disk_tags(s, &old, &o, r))
        return;
    if (o.held_back != old.held_back || strcmp(o.class, old.class) != 0 ||
        strcmp(o.tags, old.tags) != 0)
        state_osd_put(s, &o);
}

/* What has come up again since is left as it is. */
void apply_osd_give_up(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_osd_give_up *a = &c->osd_give_up;
    struct map_osd o;

    for (uint32_t i = 0; i < a->osds_count; i++) {
        if (!state_osd_get(s, a->osds[i].osd, &o) || o.incarnation != a->osds[i].incarnation ||
            o.up || o.given_up)
            continue;
        o.given_up = true;
        state_osd_put(s, &o);
        r->id++;
    }
}

/* ---- OSDs that leave ---- */

/* The OSD has left S, but its shards may be all that can restore the PG's missed objects (E20). */
static bool may_hold_missed(struct meta_state *s, const struct map_pg *g, uint32_t osd)
{
    return map_pg_position(g, osd) < g->holders_count && !map_pg_has(g, osd) &&
           apply_has_missed_objects(s, g);
}

static uint32_t count_dependent(struct meta_state *s, const uint64_t *pgs, uint32_t count,
                                uint32_t osd)
{
    uint32_t dependent = 0;

    for (uint32_t i = 0; i < count; i++) {
        struct map_pool pool;
        struct map_pg g;
        bool found =
            state_pg_get(s, pgs[i], &g) && state_pool_get(s, (uint32_t)(pgs[i] >> 32), &pool);
        check(found);
        dependent += map_pg_needs(&g, &pool, osd) || may_hold_missed(s, &g, osd);
    }
    return dependent;
}

static uint32_t count_others_up(struct meta_state *s, const struct map_pg *g, uint32_t osd)
{
    uint32_t up = 0;
    struct map_osd o;

    for (uint32_t i = 0; i < g->set_count; i++)
        up += g->set[i] != osd && state_osd_get(s, g->set[i], &o) && o.up;
    return up;
}

/* Former holders that can make up for members (E18): those that are up, or else all that may start again. */
static uint32_t count_returners(struct meta_state *s, const struct map_pg *g, bool only_up)
{
    uint32_t count = 0;
    struct map_osd o;

    for (uint32_t p = 0; p < g->holders_count; p++)
        count += !map_pg_has(g, g->holders[p]) && state_osd_get(s, g->holders[p], &o) &&
                 (only_up ? o.up : !o.failed);
    return count;
}

/* What a PG can hope for if it has fewer than k members up without an OSD. The worst comes last. */
enum shortage { SHORTAGE_NONE, SHORTAGE_RETURNERS_UP, SHORTAGE_OTHERS_DOWN, SHORTAGE_RUINS };

static enum shortage shortage_of(struct meta_state *s, const struct map_pg *g, uint32_t k,
                                 uint32_t osd)
{
    const uint32_t members = k != 0 && map_pg_has(g, osd) ? count_others_up(s, g, osd) : k;

    if (members >= k)
        return SHORTAGE_NONE;
    if (members > 0 && members + count_returners(s, g, true) >= k)
        return SHORTAGE_RETURNERS_UP;
    uint32_t others = count_returners(s, g, false);
    struct map_osd o;
    for (uint32_t i = 0; i < g->set_count; i++)
        others += g->set[i] != osd && state_osd_get(s, g->set[i], &o) && !o.failed;
    return others >= k && g->set_count > 1 ? SHORTAGE_OTHERS_DOWN : SHORTAGE_RUINS;
}

/* An EC PG never gives up a member without which fewer than k are up. Those that are down may be lost too. */
static bool refuse_shortage(struct meta_state *s, const uint64_t *pgs, uint32_t count, uint32_t osd,
                            struct meta_result *r)
{
    static const char *const advice[] = {
        [SHORTAGE_RETURNERS_UP] =
            "shards that had left are returning, so wait, and see skerry status",
        [SHORTAGE_OTHERS_DOWN] = "start the other disks that are down first",
        [SHORTAGE_RUINS] =
            "bring disks back, or save what `store export` finds and delete the pool",
    };
    enum shortage worst = SHORTAGE_NONE;
    struct map_pool pool, named;

    for (uint32_t i = 0; i < count; i++) {
        struct map_pg g;
        bool found =
            state_pg_get(s, pgs[i], &g) && state_pool_get(s, (uint32_t)(pgs[i] >> 32), &pool);
        check(found);
        const enum shortage shortage = shortage_of(s, &g, pool.data_shards, osd);
        if (shortage > worst) {
            worst = shortage;
            named = pool;
        }
    }
    if (worst == SHORTAGE_NONE)
        return false;
    const bool is_known = s->cluster.feature_level >= META_LEVEL_RETURNS;
    meta_refuse(r, -ENODATA, REASON_WOULD_LOSE_DATA,
                "without osd.%u too few shards of pool %.64s are up: %s", osd, named.name,
                advice[is_known ? worst : SHORTAGE_RUINS]);
    return true;
}

/* PGs whose newest data one OSD has alone. */
struct last_copies {
    uint32_t count;
    struct map_pool pool; /* of the first */
    bool has_other_pools;
};

/* Do too few others have the newest data? A device that has failed never comes up again, and a member with a row
 * may have lost writes. */
static bool is_last_copy(struct meta_state *s, const struct map_pg *g, uint32_t osd)
{
    uint32_t sound = 0;
    struct map_pool pool;
    struct map_osd o;

    if (!map_pg_has(g, osd) || !state_pool_get(s, (uint32_t)(g->id >> 32), &pool))
        return may_hold_missed(s, g, osd);
    for (uint32_t k = 0; k < g->set_count; k++)
        sound += g->set[k] != osd && state_osd_get(s, g->set[k], &o) && !o.failed &&
                 map_pg_stale(g, o.id) == NULL;
    return sound < map_pool_parts(&pool);
}

static struct last_copies find_last_copies(struct meta_state *s, const uint64_t *pgs,
                                           uint32_t count, uint32_t osd)
{
    struct last_copies last = {0};

    for (uint32_t i = 0; i < count; i++) {
        struct map_pg g;
        bool found = state_pg_get(s, pgs[i], &g);
        check(found);
        const bool is_last = is_last_copy(s, &g, osd);
        if (is_last && last.count++ == 0)
            state_pool_get(s, (uint32_t)(pgs[i] >> 32), &last.pool);
        last.has_other_pools |= is_last && pgs[i] >> 32 != last.pool.id;
    }
    return last;
}

static bool may_go(struct meta_state *s, const struct meta_osd_remove *a, const struct map_osd *o,
                   const uint64_t *pgs, uint32_t count, struct meta_result *r)
{
    uint32_t dependent = count_dependent(s, pgs, count, o->id);

    if (dependent == 0)
        return true;
    const struct last_copies last = find_last_copies(s, pgs, count, o->id);
    if (o->up)
        meta_refuse(r, -EBUSY, a->is_lost ? REASON_OSD_IS_NOT_LOST : REASON_OSD_HAS_DATA,
                    "osd.%u is up and has data of %u %s: drain it", o->id,
                    COUNTED(dependent, "placement group"));
    else if (!a->is_lost)
        meta_refuse(r, -EBUSY, REASON_OSD_HAS_DATA, "%u %s may still need what is on osd.%u",
                    COUNTED(dependent, "placement group"), o->id);
    else if (!refuse_shortage(s, pgs, count, o->id, r) && last.count > 0 && !a->may_lose_data)
        meta_refuse(r, -ENOTRECOVERABLE, REASON_LAST_COPY,
                    "the newest data of %u %s is on osd.%u alone, in pool %.40s%s",
                    COUNTED(last.count, "placement group"), o->id, last.pool.name,
                    last.has_other_pools ? " and others" : "");
    return r->code == 0;
}

/* Every PG that names the OSD forgets it. Where it is all of S, `osds` have the heir. */
static void forget_all(struct meta_state *s, uint32_t osd, const uint64_t *pgs, uint32_t pgs_count,
                       const struct map_osd *osds, uint32_t osds_count, struct meta_result *r)
{
    bool *is_lost = mem_zalloc(osds_count + (size_t)1);
    uint32_t damaged_pool = 0;

    for (uint32_t i = 0; i < osds_count; i++)
        is_lost[i] = osds[i].id == osd;
    apply_damage_of_heirs(s, osd, osds, is_lost, osds_count);
    for (uint32_t i = 0; i < pgs_count; i++) {
        struct map_pg g;
        bool found = state_pg_get(s, pgs[i], &g);
        check(found);
        const bool is_last = is_last_copy(s, &g, osd),
                   is_alone = is_last && g.set_count == 1 && g.set[0] == osd;
        r->id += is_last;
        apply_pg_forget(s, &g, osd, is_alone ? map_pg_heir(&g, osds, is_lost, osds_count) : 0);
        if (is_last && pgs[i] >> 32 != damaged_pool) {
            damaged_pool = (uint32_t)(pgs[i] >> 32);
            apply_loss_in_pool(s, damaged_pool);
        }
    }
    free(is_lost);
}

static bool is_any_up(const struct map_osd *osds, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (osds[i].up)
            return true;
    }
    return false;
}

/* `store export` may need the directory of a node that has lost a disk (node/security/removal.h). */
static void note_lost_disk(struct meta_state *s, uint32_t node)
{
    struct state_node n;

    if (s->cluster.feature_level < META_LEVEL_NEW_KEYS || !state_node_get(s, node, &n))
        return;
    n.map.has_lost_disk = true;
    state_node_put(s, &n);
}

void apply_osd_remove(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_osd_remove *a = &c->osd_remove;
    uint32_t pgs_count, osds_count;
    struct map_osd o;

    if (!osd_find(s, a->osd, &o, r))
        return;
    uint64_t *pgs = state_pgs(s, &pgs_count);
    struct map_osd *osds = state_osds(s, &osds_count);

    if (may_go(s, a, &o, pgs, pgs_count, r)) {
        if (pgs_count > 0 && !is_any_up(osds, osds_count)) {
            meta_refuse(r, -ENODEV, REASON_TOO_FEW_DISKS,
                        "no disk is up that could take over from osd.%u", o.id);
        } else {
            forget_all(s, o.id, pgs, pgs_count, osds, osds_count, r);
            state_osd_delete(s, o.id);
            apply_loss_records_forget_osd(s, o.id);
            if (a->is_lost)
                note_lost_disk(s, o.node);
        }
    }
    free(osds);
    free(pgs);
}

/* ---- Nodes ---- */

void apply_node_drain(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_node_drain *a = &c->node_drain;
    struct state_node n;

    if (!node_find(s, a->node, &n, r))
        return;
    r->id = a->node;
    if (n.map.leaving == a->is_leaving)
        return;
    n.map.leaving = a->is_leaving;
    n.map.has_lost_disk = false;
    state_node_put(s, &n);
}

/* Its location is its name unless somebody chose another. */
void apply_node_rename(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_node_rename *a = &c->node_rename;
    struct state_node n, other;

    if (!node_find(s, a->node, &n, r))
        return;
    if (!name_is_valid(a->name)) {
        meta_refuse(r, -EINVAL, REASON_NAME_NOT_VALID, "not a valid name for a node");
        return;
    }
    r->id = a->node;
    if (state_node_by_name(s, a->name, &other)) {
        if (other.map.id != a->node)
            meta_refuse(r, -EEXIST, REASON_NAME_TAKEN, "a node named %.64s already exists",
                        a->name);
        return;
    }
    if (state_host_by_name(s, a->name, &(struct map_host_key){0})) {
        meta_refuse(r, -EEXIST, REASON_NAME_TAKEN, "there is a host named %.64s already", a->name);
        return;
    }
    const struct map_node before = n.map;
    if (strcmp(n.map.location, n.map.name) == 0) {
        memset(n.map.location, 0, sizeof(n.map.location));
        str_copy(n.map.location, sizeof(n.map.location), a->name);
    }
    memset(n.map.name, 0, sizeof(n.map.name));
    str_copy(n.map.name, sizeof(n.map.name), a->name);
    state_node_put(s, &n);
    apply_pools_follow_rename(s, before.name, a->name);
}

/* Whoever runs under its number is refused from then on. Who has counted the votes that are left
 * says among how many nodes: two that leave at once must not each count on the other. */
void apply_node_remove(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_node_remove *a = &c->node_remove;
    uint32_t osds_count, clients_count, has_osds = 0;
    struct state_node n;

    if (!node_find(s, a->node, &n, r))
        return;
    struct map_osd *osds = state_osds(s, &osds_count);
    for (uint32_t i = 0; i < osds_count; i++)
        has_osds += osds[i].node == a->node;
    free(osds);
    if (has_osds > 0) {
        meta_refuse(r, -EBUSY, REASON_NODE_HAS_DISKS, "%.64s still has %u %s first", n.map.name,
                    has_osds, plural(has_osds, "disk: remove it", "disks: remove them"));
        return;
    }
    if (a->nodes_left != 0 && state_count(s, META_TABLE_NODE) != a->nodes_left + 1) {
        meta_refuse(r, -ESTALE, REASON_CHANGED_MEANWHILE,
                    "another node has joined or left meanwhile: try again");
        return;
    }
    uint64_t *clients = state_clients_before(s, a->node, UINT32_MAX, &clients_count);
    for (uint32_t i = 0; i < clients_count; i++)
        state_client_delete(s, clients[i]);
    free(clients);
    apply_host_revoke(s, a->node);
    state_node_delete(s, a->node);
}

/* ---- A majority is lost ---- */

enum {
    SKIPPED_IMAGES = 1 << 24,
    SKIPPED = 1 << 20,
    SKIPPED_OWNERS = 1 << 16,
    SKIPPED_FEW = 1 << 10
};

/* The database of a volume orders changes by the epochs of its owners. */
static void skip_owners(struct meta_state *s)
{
    struct map_volume v;
    struct map_image i;

    for (uint32_t id = 1; id <= s->cluster.volume_last; id++) {
        if (!state_volume_get(s, id, &v) || !state_image_get(s, v.image, &i))
            continue;
        i.epoch += SKIPPED_OWNERS;
        state_image_put(s, &i);
    }
}

/* A disk that only the lost voters knew then counts as removed, and cannot pass for a new one. */
static void skip_osds(struct meta_state *s)
{
    const uint32_t spare = (META_OSDS_MAX - s->cluster.osd_last) / 16;

    s->cluster.osd_last += spare < SKIPPED_FEW ? spare : SKIPPED_FEW;
}

/* Disks may have objects, versions and records of requests under numbers that only the lost voters knew of.
 * Given again, they would show in a new image, outrank newer writes, or pass for them. */
void apply_numbers_skip(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    uint32_t count;
    uint64_t *pgs = state_pgs(s, &count);

    (void)c, (void)r;
    for (uint32_t i = 0; i < count; i++) {
        struct map_pg g;
        bool found = state_pg_get(s, pgs[i], &g);
        check(found);
        if (g.epoch < UINT32_MAX / 2)
            g.epoch += SKIPPED;
        apply_pg_give(s, &g, g.primary);
        state_pg_put(s, &g);
    }
    free(pgs);
    const uint64_t left = UINT32_MAX - s->cluster.image_last;
    s->cluster.image_last += left / 2 < SKIPPED_IMAGES ? left / 2 : SKIPPED_IMAGES;
    s->cluster.client_last += SKIPPED;
    if (s->cluster.pool_last != 0) /* else the default pool is still to come */
        s->cluster.pool_last += SKIPPED_FEW;
    skip_owners(s);
    if (s->cluster.feature_level >= META_LEVEL_HISTORY)
        skip_osds(s);
    state_sessions_clear_clean(s);         /* the lost entries may have changed them */
    s->cluster.volume_last += SKIPPED_FEW; /* NFS clients have handles */
    state_cluster_changed(s);
}
