#include "meta/leader/duties.h"

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "base/prng.h"
#include "meta/convert.h"
#include "meta/leader/doubling.h"
#include "meta/leader/plan.h"
#include "meta/leader/stand_in.h"
#include "meta/map/map_coverage.h"
#include "meta/missed.h"
#include "meta/state/state.h"

static const uint64_t ns_tick = 100 * NS_PER_MS;
static const uint64_t ns_refusal_gap =
    15 * NS_PER_MS; /* the second refusal is not the first's echo */
static const uint64_t ns_refusal_retry = 20 * NS_PER_MS; /* when it is asked for */
static const uint64_t ns_refusal_memory = 2 * NS_PER_S;
static const uint64_t ns_pause = 1 * NS_PER_S; /* we did not run for so long: nobody is to blame */
static const uint64_t ns_placement_settle = 1 * NS_PER_S;
static const uint64_t ns_attempt = 5 * NS_PER_S;
static const uint64_t ns_scan = 500 * NS_PER_MS;        /* all PGs and OSDs are looked at */
static const uint64_t ns_quiet = 10 * NS_PER_S;         /* then primaries may be handed over */
static const uint64_t ns_quiet_lopsided = 1 * NS_PER_S; /* … where one OSD leads far too many */
static const uint64_t ns_switch_pause = 1 * NS_PER_S;
static const uint64_t ns_switch_gap = 10 * NS_PER_S; /* of one PG */
static const uint64_t ns_witness_retry = NS_PER_S;
static const uint64_t ns_witness_wait = 5 * NS_PER_S; /* by which it may delay a failover */
static const uint64_t ns_hand_over = 5 * NS_PER_S;    /* after the reign began, or the last offer */
static const uint64_t ns_cut = 30 * NS_PER_S;    /* without a cut, and primaries even out again */
static const uint64_t ns_cut_gap = 2 * NS_PER_S; /* a PG that was given back is left there */
static const uint64_t ns_lasting_cut = 8 * NS_PER_S; /* outlasts META_MISSED_MS */
static const uint64_t ns_yield = 30 * NS_PER_S;      /* a lead that has handed over waits so long */
static const uint64_t ns_forget = 3600 * NS_PER_S;

void duties_init(struct duties *d, uint32_t self, uint32_t down_after_ms, uint32_t voter_dead_ms)
{
    *d = (struct duties){.self = self,
                         .down_after_ns = down_after_ms * NS_PER_MS,
                         .voter_dead_ns = voter_dead_ms * NS_PER_MS};
}

static void forget_sites(struct duties *d)
{
    for (uint32_t i = 0; i < d->sites_count; i++)
        sites_deinit(&d->sites[i]);
    free(d->sites);
    d->sites = NULL;
    d->sites_count = 0;
}

void duties_deinit(struct duties *d)
{
    forget_sites(d);
    balance_deinit(&d->balance);
    free(d->nodes);
    free(d->osds);
    free(d->targets);
    free(d->members);
}

void duties_lead(struct duties *d, bool leading)
{
    struct duties kept = {.self = d->self,
                          .down_after_ns = d->down_after_ns,
                          .voter_dead_ns = d->voter_dead_ns,
                          .refusals_ignored = d->refusals_ignored,
                          .level = d->level,
                          .leading = leading,
                          .osds = d->osds,
                          .osds_size = d->osds_size,
                          .watched_ns = d->watched_ns};

    for (uint32_t i = 0; i < kept.osds_size; i++)
        kept.osds[i] = (struct duty_osd){.down_since_ns = kept.osds[i].down_since_ns,
                                         .down_incarnation = kept.osds[i].down_incarnation};
    d->osds = NULL;
    duties_deinit(d);
    *d = kept;
}

/* ---- Memory of nodes and OSDs ---- */

static struct duty_node *node_at(struct duties *d, uint32_t id)
{
    if (id > META_NODES_MAX)
        return NULL;
    if (id >= d->nodes_size) {
        uint32_t size = d->nodes_size == 0 ? 16 : d->nodes_size;
        while (size <= id)
            size *= 2;
        d->nodes = mem_realloc(d->nodes, size * sizeof(*d->nodes));
        memset(d->nodes + d->nodes_size, 0, (size - d->nodes_size) * sizeof(*d->nodes));
        d->nodes_size = size;
    }
    return &d->nodes[id];
}

static struct duty_osd *osd_at(struct duties *d, uint32_t id)
{
    if (id > META_OSDS_MAX)
        return NULL;
    if (id >= d->osds_size) {
        uint32_t size = d->osds_size == 0 ? 16 : d->osds_size;
        while (size <= id)
            size *= 2;
        d->osds = mem_realloc(d->osds, size * sizeof(*d->osds));
        memset(d->osds + d->osds_size, 0, (size - d->osds_size) * sizeof(*d->osds));
        d->osds_size = size;
    }
    return &d->osds[id];
}

/* ---- Reports ---- */

void duties_heartbeat(struct duties *d, uint64_t now, const struct map *map, uint32_t node,
                      uint32_t incarnation, const struct meta_osd_state *osds, uint32_t count)
{
    const struct map_node *known = map_node(map, node);
    struct duty_node *n = node_at(d, node);

    if (!d->leading || n == NULL || known == NULL || incarnation < known->incarnation)
        return;
    n->alive = true;
    n->incarnation = incarnation;
    n->seen_ns = now;
    for (uint32_t i = 0; i < count; i++) {
        struct duty_osd *o = osd_at(d, osds[i].osd);
        if (o != NULL && osds[i].incarnation == 0)
            o->starting_ns = now;
        else if (o != NULL && o->incarnation == osds[i].incarnation)
            o->seen_ns = now;
    }
}

static uint32_t note_others(uint32_t out[REACH_MAX], const uint32_t *nodes, uint32_t count)
{
    count = count < REACH_MAX ? count : REACH_MAX;
    for (uint32_t i = 0; i < count; i++)
        out[i] = nodes[i];
    return count;
}

void duties_missed(struct duties *d, uint32_t node, const uint32_t *missed, uint32_t count)
{
    struct duty_node *n = node_at(d, node);

    if (d->leading && n != NULL)
        n->missed_count = note_others(n->missed, missed, count);
}

void duties_strays(struct duties *d, uint32_t node, const uint32_t *strays, uint32_t count)
{
    struct duty_node *n = node_at(d, node);

    if (d->leading && n != NULL)
        n->strays_count = note_others(n->strays, strays, count);
}

void duties_peer_up(struct duties *d, uint32_t node)
{
    struct duty_node *n = node_at(d, node);

    if (n == NULL)
        return;
    n->refused_ns = 0;
    n->refused_now = false;
    n->gone = false;
}

void duties_promotion_failed(struct duties *d, uint64_t now, uint32_t node)
{
    struct duty_node *n = node_at(d, node);

    if (n != NULL)
        n->slow_until_ns = now + 2 * d->voter_dead_ns;
}

void duties_peer_lost(struct duties *d, uint64_t now, uint32_t node, int why)
{
    struct duty_node *n = node_at(d, node);

    if (!d->leading || n == NULL || why != -ECONNREFUSED || d->refusals_ignored)
        return;
    if (n->refused_ns == 0 || now - n->refused_ns > ns_refusal_memory) {
        n->refused_ns = now;
        n->refused_now = true;
        n->gone = false;
    } else if (!n->refused_now && now - n->refused_ns >= ns_refusal_gap) {
        n->gone = true;
        n->refused_ns = now;
    }
}

void duties_report(struct duties *d, uint32_t osd, uint32_t incarnation, bool refused)
{
    struct duty_osd *o = osd_at(d, osd);

    if (!d->leading || o == NULL || !refused || d->refusals_ignored)
        return;
    if (incarnation > o->reported_incarnation)
        o->reported_incarnation = incarnation;
}

void duties_level(struct duties *d, uint32_t node, uint32_t level)
{
    struct duty_node *n = node_at(d, node);

    if (!d->leading || n == NULL || n->level == level)
        return;
    n->level = level;
    d->level_news_ns = n->seen_ns;
}

bool duties_node_is_alive(const struct duties *d, uint32_t node, uint64_t now)
{
    if (!d->leading || node >= d->nodes_size)
        return false;
    return d->nodes[node].alive && now - d->nodes[node].seen_ns <= d->down_after_ns;
}

/* ---- Who is down ---- */

static uint64_t later(uint64_t seen, uint64_t by, uint64_t now)
{
    if (seen == 0)
        return 0;
    return seen + by < now ? seen + by : now;
}

/* Our clock ran on while we did not: what came meanwhile is still in the sockets. */
static void forgive_pause(struct duties *d, uint64_t now)
{
    uint64_t gap = d->last_run_ns == 0 ? 0 : now - d->last_run_ns;

    d->last_run_ns = now;
    if (gap < ns_pause)
        return;
    MARK(leader_was_asleep);
    for (uint32_t i = 0; i < d->nodes_size; i++)
        d->nodes[i].seen_ns = later(d->nodes[i].seen_ns, gap, now);
    for (uint32_t i = 0; i < d->osds_size; i++)
        d->osds[i].seen_ns = later(d->osds[i].seen_ns, gap, now);
}

void duties_watch(struct duties *d, uint64_t now, const struct map *map)
{
    uint64_t gap = d->watched_ns == 0 ? 0 : now - d->watched_ns;

    d->watched_ns = now;
    for (uint32_t i = 0; i < map->osds_count; i++) {
        struct duty_osd *o = osd_at(d, map->osds[i].id);
        if (o == NULL)
            continue;
        /* It may have been up while we heard of nothing. */
        if (map->osds[i].up || o->down_incarnation != map->osds[i].incarnation)
            o->down_since_ns = 0;
        o->down_incarnation = map->osds[i].incarnation;
        if (map->osds[i].up)
            continue;
        if (o->down_since_ns == 0)
            o->down_since_ns = now;
        else if (gap >= ns_pause) /* it may have slept as we did */
            o->down_since_ns = later(o->down_since_ns, gap, now);
    }
}

static void note_nodes(struct duties *d, uint64_t now, const struct map *map)
{
    for (uint32_t i = 0; i < map->nodes_count; i++) {
        struct duty_node *n = node_at(d, map->nodes[i].id);
        if (n != NULL && n->seen_ns == 0)
            n->seen_ns = now;
        if (n != NULL && n->refused_now)
            n->refused_client = map->client_last;
    }
}

/* What the map says of each OSD now: one that is back, or in a new life, gets a full period; what was registered when its
 * node first refused is what a second refusal is about. */
static void note_osds(struct duties *d, uint64_t now, const struct map *map)
{
    for (uint32_t i = 0; i < map->osds_count; i++) {
        const struct map_osd *m = &map->osds[i];
        struct duty_osd *o = osd_at(d, m->id);
        struct duty_node *n = node_at(d, m->node);

        if (o == NULL || n == NULL)
            continue;
        if (o->incarnation != m->incarnation || o->seen_ns == 0 || !m->up) {
            o->incarnation = m->incarnation;
            o->seen_ns = now;
        }
        if (n->refused_now)
            o->refused_incarnation = m->incarnation;
    }
    for (uint32_t i = 0; i < d->nodes_size; i++)
        d->nodes[i].refused_now = false;
}

static void run_down(struct duties *d, uint64_t now, const struct map *map, bool judges_silence,
                     struct duties_out *out)
{
    for (uint32_t i = 0; i < map->osds_count && out->down_count < DUTIES_DOWN_MAX; i++) {
        const struct map_osd *m = &map->osds[i];
        struct duty_osd *o = osd_at(d, m->id);
        struct duty_node *n = node_at(d, m->node);

        if (o == NULL || n == NULL || m->incarnation == 0)
            continue;
        bool dead = (n->gone && o->refused_incarnation == m->incarnation) ||
                    o->reported_incarnation == m->incarnation;
        bool silent = judges_silence && m->up && now - o->seen_ns > d->down_after_ns;
        MARK_IF(silent, osd_is_down_by_silence);
        MARK_IF(dead && m->up && n->gone, osd_is_dead_by_refusals);
        MARK_IF(dead && m->up && !n->gone, osd_is_dead_by_report);
        MARK_IF(dead && !m->up && m->dead_incarnation < m->incarnation, osd_down_turns_out_dead);
        if (dead && (m->up || m->dead_incarnation < m->incarnation))
            n->dead_client = map->client_last;
        if (silent || (dead && (m->up || m->dead_incarnation < m->incarnation)))
            out->down[out->down_count++] = (struct meta_osd_state){m->id, m->incarnation, dead};
    }
}

/* One at a time: the next is decided on a map that shows this one. */
static void run_clients(struct duties *d, const struct map *map, struct duties_out *out)
{
    for (uint32_t i = 0; i < map->clients_count && out->client == 0; i++) {
        const struct map_client *c = &map->clients[i];
        const struct duty_node *n = c->node != 0 && !c->fenced ? node_at(d, c->node) : NULL;
        if (n != NULL && (c->id <= n->dead_client || (n->gone && c->id <= n->refused_client)))
            out->client = c->id;
    }
}

static void run_refusals(struct duties *d, uint64_t now, struct duties_out *out)
{
    for (uint32_t i = 0; i < d->nodes_size; i++) {
        const struct duty_node *n = &d->nodes[i];
        if (n->refused_ns == 0 || n->gone || now - n->refused_ns > ns_refusal_memory)
            continue;
        if (now - n->refused_ns >= ns_refusal_retry)
            out->kick = true;
        if (n->refused_ns + ns_refusal_retry < out->next_ns)
            out->next_ns = now < n->refused_ns + ns_refusal_retry ? n->refused_ns + ns_refusal_retry
                                                                  : now + ns_refusal_retry;
    }
}

/* ---- Placement ---- */

/* A large disk reads its log for longer than we wait for one that is away. A new leader has not heard of that yet. */
static uint64_t time_to_start(const struct duties *d, uint64_t now, const struct duty_osd *o,
                              const struct map_osd *m)
{
    enum { MS_FOR_A_GIB = 120 };
    const uint64_t heard_ns = o->starting_ns > d->reign_ns ? o->starting_ns : d->reign_ns;

    return now - heard_ns < d->down_after_ns ? (m->size >> 30) * MS_FOR_A_GIB * NS_PER_MS : 0;
}

/* May hold data: it works, and was up not too long ago. */
static bool is_usable(struct duties *d, uint64_t now, const struct map *map,
                      const struct map_osd *m)
{
    const struct duty_osd *o = osd_at(d, m->id);
    uint64_t out_ns = map_config(map, SETTING_OSD_OUT_AFTER);

    if (m->failed || m->given_up || m->incarnation == 0 || o == NULL)
        return false;
    return m->up || out_ns == 0 || now - o->down_since_ns < out_ns + time_to_start(d, now, o, m);
}

/* By their place in the map. free() them. */
static bool *find_usable(struct duties *d, uint64_t now, const struct map *map)
{
    bool *usable = mem_zalloc(map->osds_count + 1);

    for (uint32_t i = 0; i < map->osds_count; i++)
        usable[i] = is_usable(d, now, map, &map->osds[i]);
    return usable;
}

/* Said in the state, so that the next leader does not wait for them anew. */
static void list_given_up(struct duties *d, uint64_t now, const struct map *map,
                          struct duties_out *out)
{
    for (uint32_t i = 0; i < map->osds_count && out->given_up_count < DUTIES_DOWN_MAX; i++) {
        const struct map_osd *m = &map->osds[i];
        if (m->up || m->failed || m->given_up || m->incarnation == 0 || is_usable(d, now, map, m))
            continue;
        out->given_up[out->given_up_count++] =
            (struct meta_osd_state){m->id, m->incarnation, false};
    }
}

static void place_all(struct duties *d, const bool *usable, const struct map *map)
{
    free(d->targets);
    d->targets = mem_zalloc((map->pgs_count + 1) * sizeof(*d->targets));
    d->targets_count = map->pgs_count;
    for (uint32_t i = 0; i < map->pgs_count; i++)
        d->targets[i].pg = map->pgs[i].id;
    for (const struct map_pool *pool = map->pools; pool < map->pools + map->pools_count; pool++) {
        uint32_t count;
        const struct map_pg *rows = plan_rows(map, pool, &count);
        struct placement_pg *plan = plan_targets(map, pool, usable);

        for (uint32_t i = 0; i < count; i++) {
            struct meta_pg_target *t = &d->targets[&rows[i] - map->pgs];
            t->count = plan[i].count;
            memcpy(t->osds, plan[i].osds, sizeof(t->osds));
        }
        free(plan);
    }
}

static int compare_targets(const void *a, const void *b)
{
    const struct meta_pg_target *x = a, *y = b;

    return (x->pg > y->pg) - (x->pg < y->pg);
}

/* A PG that was split off after the placement goes with its parent. The next placement comes only at
 * the end of the doubling, which may be waiting for that PG to be whole. NULL: there is no plan. */
static const struct meta_pg_target *planned_for(const struct duties *d, const struct map *map,
                                                uint64_t pg)
{
    struct meta_pg_target key = {.pg = pg};
    const struct meta_pg_target *own =
        bsearch(&key, d->targets, d->targets_count, sizeof(key), compare_targets);
    const struct map_pool *pool = own == NULL ? map_pool(map, (uint32_t)(pg >> 32)) : NULL;

    if (pool == NULL)
        return own;
    uint32_t number = (uint32_t)pg, turn = pool->pg_turn;
    if (!map_pg_parent(pool, &number, &turn))
        return NULL;
    key.pg = (uint64_t)pool->id << 32 | number;
    return bsearch(&key, d->targets, d->targets_count, sizeof(key), compare_targets);
}

/* For each PG of the map, the positions whose holders can decide its held writes (E19). NULL: nothing is held. */
static uint32_t *find_witnesses(const struct map *map)
{
    uint32_t *witnesses = NULL;

    for (uint32_t i = 0; i < map->missed_count; i++) {
        const struct missed_record *r = &map->missed[i];
        if (r->hold.witnesses == 0 || !missed_is_open(map, r))
            continue;
        if (witnesses == NULL)
            witnesses = mem_zalloc(map->pgs_count * sizeof(*witnesses));
        witnesses[map_pg(map, r->pg) - map->pgs] |= r->hold.witnesses;
    }
    return witnesses;
}

/* A witness must rejoin its PG, which only a target can. So while one is up outside the in-sync set, the PG stays
 * with its holders, even on a drained disk. */
static void await_witnesses(const struct map *map, const struct map_pg *g, uint32_t witnesses,
                            struct meta_pg_target *t)
{
    if (witnesses == 0 || (witnesses & missed_returners(map, g)) == 0)
        return;
    t->count = 0;
    for (uint32_t p = 0; p < g->holders_count; p++) {
        if (map_osd(map, g->holders[p]) != NULL)
            t->osds[t->count++] = g->holders[p];
    }
}

static void list_targets(struct duties *d, const struct map *map, struct duties_out *out)
{
    const bool needs_stand_ins = stand_in_may_be_needed(map);
    uint32_t *witnesses = find_witnesses(map);

    for (uint32_t i = 0; i < map->pgs_count && out->targets_count < DUTIES_TARGETS_MAX; i++) {
        const struct map_pg *g = &map->pgs[i];
        const struct meta_pg_target *planned = planned_for(d, map, g->id);

        if (planned == NULL || planned->count == 0)
            continue;
        struct meta_pg_target t = *planned;
        t.pg = g->id;
        if (needs_stand_ins)
            stand_in_apply(map, g, &t);
        if (witnesses != NULL)
            await_witnesses(map, g, witnesses[i], &t);
        if (g->target_count == t.count &&
            memcmp(g->target, t.osds, t.count * sizeof(t.osds[0])) == 0)
            continue;
        out->targets[out->targets_count++] = t;
    }
    free(witnesses);
}

static void run_placement(struct duties *d, uint64_t now, const struct map *map,
                          struct duties_out *out)
{
    bool *usable = find_usable(d, now, map);
    uint64_t signature = plan_signature(map, usable);

    if (signature != d->signature || d->signature_ns == 0) {
        d->signature = signature;
        d->signature_ns = now;
        d->placed = false;
    }
    if (!d->placed && map->pgs_count > 0 && now - d->signature_ns >= ns_placement_settle) {
        MARK(placement_is_made);
        place_all(d, usable, map);
        d->placed = true;
    }
    if (d->placed)
        list_targets(d, map, out);
    for (uint32_t i = 0; i < map->pools_count && d->placed && out->targets_count == 0; i++) {
        if (map->pools[i].regroups)
            out->regrouped = (struct meta_pool_regrouped){map->pools[i].id, map->pools[i].teams};
    }
    free(usable);
}

/* A pool whose min_size can rise; 0: there is none. */
static uint32_t pool_to_settle(const struct map *map)
{
    for (uint32_t i = 0; i < map->pools_count; i++) {
        const struct map_pool *p = &map->pools[i];
        bool has_copies = p->min_size_wanted != 0;
        for (uint32_t k = 0; k < p->pg_count && has_copies; k++) {
            const struct map_pg *g = map_pg(map, (uint64_t)p->id << 32 | k);
            has_copies =
                g != NULL && g->active && map_coverage(map, p, g).places >= p->min_size_wanted;
        }
        if (has_copies)
            return p->id;
    }
    return 0;
}

/* ---- Primaries ---- */

static bool has(const uint32_t *ids, uint8_t count, uint32_t id)
{
    for (uint8_t i = 0; i < count; i++) {
        if (ids[i] == id)
            return true;
    }
    return false;
}

/* It is on the OSDs it should be on, and not on its way there. */
static bool is_home(const struct map_pg *g)
{
    if (g->target_count == 0 || g->set_count != g->target_count)
        return false;
    for (uint8_t i = 0; i < g->target_count; i++) {
        if (!has(g->set, g->set_count, g->target[i]))
            return false;
    }
    return true;
}

/* Every PG serves and has all its copies, up. */
static bool is_all_complete(const struct map *map)
{
    for (uint32_t i = 0; i < map->pgs_count; i++) {
        const struct map_pg *g = &map->pgs[i];
        const struct map_pool *pool = map_pool(map, (uint32_t)(g->id >> 32));

        if (pool == NULL || !map_pg_is_complete(map, pool, g))
            return false;
    }
    return true;
}

/* Changes with all that a hand-over does not change. */
static uint64_t unrest_of(const struct map *map)
{
    uint64_t h = mix64(map->pgs_count);

    for (uint32_t i = 0; i < map->osds_count; i++) {
        h = mix64(h ^ map->osds[i].id);
        h = mix64(h ^ ((uint64_t)map->osds[i].incarnation << 1 | map->osds[i].up));
    }
    for (uint32_t i = 0; i < map->pgs_count; i++) {
        const struct map_pg *g = &map->pgs[i];
        for (uint8_t k = 0; k < g->set_count; k++)
            h = mix64(h ^ g->set[k]);
        for (uint8_t k = 0; k < g->target_count; k++)
            h = mix64(h ^ g->target[k]);
    }
    return h;
}

static bool was_switched(const struct duties *d, uint64_t pg, uint64_t now, uint64_t gap)
{
    for (uint32_t i = 0; i < DUTIES_RECENT; i++) {
        const struct duty_switch *s = &d->recent[i];
        if (s->at_ns != 0 && s->pg == pg && now - s->at_ns < gap)
            return true;
    }
    return false;
}

/* PGs that an OSD leads, and those that want it first. */
struct lead {
    uint32_t led, home;
};

static bool may_lead(const struct duties *d, const struct map *map, const struct map_pg *g,
                     uint32_t osd)
{
    const struct map_osd *o = map_osd(map, osd);
    return osd != g->primary && osd < d->osds_size && o != NULL && o->up && !o->failed &&
           has(g->set, g->set_count, osd);
}

static bool is_lead(const struct map *map, const struct map_pg *g, uint32_t osd)
{
    const struct map_pool *pool = map_pool(map, (uint32_t)(g->id >> 32));
    const struct map_osd *o = pool != NULL && pool->lead[0] != '\0' ? map_osd(map, osd) : NULL;

    return o != NULL && map_osd_is_lead(pool, o, map_node(map, o->node));
}

/* Evening out never takes a PG from the pool's lead. */
static bool may_succeed(const struct duties *d, const struct map *map, const struct map_pg *g,
                        uint32_t osd)
{
    return may_lead(d, map, g, osd) && (is_lead(map, g, osd) || !is_lead(map, g, g->primary));
}

static bool leads_too_few(const struct lead *leads, uint32_t osd)
{
    return leads[osd].led < leads[osd].home;
}

/* In this order. The first two bring the counts nearer to what is wanted, and the last a PG home
 * without leading further away from it: so it ends. */
enum switch_to {
    SWITCH_HOME,   /* to whom the target names first, who leads too few */
    SWITCH_ANY,    /* to another member that leads too few */
    SWITCH_DETOUR, /* to whom the target names first, who can then pass one on */
    SWITCH_LAST = SWITCH_DETOUR
};

/* 0: the primary stays. */
static uint32_t better_primary(const struct duties *d, const struct map *map,
                               const struct lead *leads, const struct map_pg *g,
                               enum switch_to whom)
{
    uint32_t home = g->target[0];

    if (g->primary >= d->osds_size || g->primary == home ||
        leads[g->primary].led <= leads[g->primary].home)
        return 0;
    if (whom != SWITCH_ANY)
        return may_succeed(d, map, g, home) && (whom == SWITCH_DETOUR || leads_too_few(leads, home))
                   ? home
                   : 0;
    for (uint8_t i = 0; i < g->set_count; i++) {
        if (may_succeed(d, map, g, g->set[i]) && leads_too_few(leads, g->set[i]))
            return g->set[i];
    }
    return 0;
}

static struct lead *count_leads(const struct duties *d, const struct map *map)
{
    struct lead *leads = mem_zalloc((d->osds_size + 1) * sizeof(*leads));

    for (uint32_t i = 0; i < map->pgs_count; i++) {
        const struct map_pg *g = &map->pgs[i];
        if (g->primary < d->osds_size)
            leads[g->primary].led++;
        if (g->target_count > 0 && g->target[0] < d->osds_size)
            leads[g->target[0]].home++;
    }
    return leads;
}

/* Another member of S is to lead. */
static void add_switch(struct duties *d, uint64_t now, struct duties_out *out,
                       const struct map_pg *g, uint32_t to)
{
    d->recent[d->recent_next++ % DUTIES_RECENT] = (struct duty_switch){g->id, now};
    out->changes[out->changes_count++] = (struct meta_pg_change){.kind = META_PG_SWITCH,
                                                                 .pg = g->id,
                                                                 .epoch = g->epoch,
                                                                 .primary = g->primary,
                                                                 .set_count = 1,
                                                                 .set = {to}};
}

/*
 * After a start of all nodes, the first OSDs that are up lead all PGs, and the last one none. Clients feel
 * that far more than the moment in which a PG changes hands.
 */
static bool is_lopsided(const struct duties *d, const struct map *map)
{
    struct lead *leads = count_leads(d, map);
    bool found = false;

    for (uint32_t i = 0; i < d->osds_size && !found; i++)
        found = (leads[i].home > 0 && leads[i].led > 2 * leads[i].home + DUTIES_SWITCHES) ||
                (leads[i].led == 0 && leads[i].home > 2 * DUTIES_SWITCHES);
    free(leads);
    return found;
}

static uint32_t list_switches(struct duties *d, uint64_t now, const struct map *map,
                              enum switch_to whom, uint32_t most, struct duties_out *out)
{
    struct lead *leads = count_leads(d, map);
    uint32_t switches = 0;

    for (uint32_t i = 0; i < map->pgs_count && switches < most; i++) {
        const struct map_pg *g = &map->pgs[i];
        uint32_t to = is_home(g) ? better_primary(d, map, leads, g, whom) : 0;

        if (to == 0 || was_switched(d, g->id, now, ns_switch_gap))
            continue;
        add_switch(d, now, out, g, to);
        leads[g->primary].led--;
        leads[to].led++;
        switches++;
    }
    free(leads);
    return switches;
}

/* A lead member for a PG whose primary is none, if possible the one that the target names first. 0: the primary stays. */
static uint32_t lead_member(const struct duties *d, const struct map *map, const struct map_pg *g)
{
    if (is_lead(map, g, g->primary))
        return 0;
    for (uint8_t i = 0; i < g->target_count; i++) {
        const uint32_t osd = g->target[i];
        const bool is_in_doubt = map_pg_stale(g, osd) != NULL; /* it would hand the PG back */
        if (is_lead(map, g, osd) && may_lead(d, map, g, osd) && !is_in_doubt)
            return map_pg_is_served(map, g) ? osd : 0;
    }
    return 0;
}

/*
 * A lead OSD that loses PGs while nothing else changes has handed them over itself, perhaps because it
 * is slow. Their new primaries need time to find that too, and to drop it.
 */
static void note_yielding_leads(struct duties *d, uint64_t now, const struct map *map)
{
    uint32_t led = 0;

    for (const struct map_pg *g = map->pgs; g < map->pgs + map->pgs_count; g++)
        led += is_lead(map, g, g->primary);
    if (d->quiet_ns == now)
        d->yielded_ns = 0;
    else if (led < d->led_by_leads)
        d->yielded_ns = now;
    d->led_by_leads = led;
}

/* This does not wait for other PGs to be complete, since a pool's lead should also hold while some other host is down. */
static bool list_leads(struct duties *d, uint64_t now, const struct map *map,
                       struct duties_out *out)
{
    const uint32_t before = out->changes_count;

    for (uint32_t i = 0; i < map->pgs_count && out->changes_count < DUTIES_CHANGES_MAX; i++) {
        const struct map_pg *g = &map->pgs[i];
        const uint32_t to = lead_member(d, map, g);
        if (to != 0 && !was_switched(d, g->id, now, ns_switch_gap))
            add_switch(d, now, out, g, to);
    }
    return out->changes_count > before;
}

/* ---- Two sites ---- */

static void note_sites(struct duties *d, const struct map *map)
{
    struct sites s;

    if (map->revision == d->sites_revision)
        return;
    d->sites_revision = map->revision;
    forget_sites(d);
    for (const struct map_pool *p = map->pools; p < map->pools + map->pools_count; p++) {
        if (!sites_init(&s, map, p))
            continue;
        for (uint32_t i = 0; i < p->pg_count; i++)
            sites_count_pg(&s, map_pg(map, (uint64_t)p->id << 32 | i));
        d->sites = mem_realloc(d->sites, (d->sites_count + 1) * sizeof(s));
        d->sites[d->sites_count++] = s;
    }
}

/* NULL: the pool has no sites. */
static const struct sites *sites_of_pool(const struct duties *d, uint32_t pool)
{
    for (uint32_t i = 0; i < d->sites_count; i++) {
        if (d->sites[i].pool == pool)
            return &d->sites[i];
    }
    return NULL;
}

static uint32_t site_of_node(const struct sites *s, const struct map *map, uint32_t node)
{
    const struct map_node *n = map_node(map, node);

    return n != NULL ? sites_find(s, n->location) : SITE_NONE;
}

/* Half of the silence after which its OSDs would be marked down has passed. */
static bool is_fading(const struct duties *d, uint64_t now, uint32_t node)
{
    return node >= d->nodes_size || now - d->nodes[node].seen_ns > d->down_after_ns / 2;
}

/* Some of its OSDs are up by the map, and none of their nodes is heard or known to have exited. */
static bool is_site_fading(const struct duties *d, uint64_t now, const struct map *map,
                           const struct sites *s, uint32_t site)
{
    bool found = false;

    for (const struct map_osd *o = map->osds; o < map->osds + map->osds_count; o++) {
        if (sites_of_osd(s, o->id) != site)
            continue;
        if (!is_fading(d, now, o->node))
            return false;
        found = found || (o->node < d->nodes_size && !d->nodes[o->node].gone);
    }
    return found;
}

/* A witness that we hear while the preferred site of some pool fades, and is not ours; else 0. */
static uint32_t find_witness(const struct duties *d, uint64_t now, const struct map *map,
                             const struct raft_core_status *raft)
{
    for (uint32_t k = 0; k < d->sites_count; k++) {
        const struct sites *s = &d->sites[k];
        const uint32_t preferred = sites_preferred(s), own = site_of_node(s, map, d->self);
        if (own == preferred || own == SITE_NONE || !is_site_fading(d, now, map, s, preferred))
            continue;
        for (uint32_t i = 0; i < raft->members_count; i++) {
            const struct map_node *n = map_node(map, raft->members[i].id);
            if (raft->members[i].role == RAFT_CORE_VOTER && n != NULL && !n->leaving &&
                sites_find(s, n->location) == SITE_NONE && duties_node_is_alive(d, n->id, now) &&
                !is_fading(d, now, n->id))
                return n->id;
        }
    }
    return 0;
}

/*
 * From the other site, the loss of the link looks like the loss of the preferred site. A witness can
 * tell them apart, so it takes over before any OSD is marked down (R18). A hand-over can fail, so it is
 * repeated. True: silence is left to the witness for now.
 */
static bool run_sites(struct duties *d, uint64_t now, const struct map *map,
                      const struct raft_core_status *raft, struct duties_out *out)
{
    const uint32_t witness = RULE(witness_judges) ? find_witness(d, now, map, raft) : 0;

    if (witness == 0) {
        d->fading_ns = 0;
        return false;
    }
    if (d->fading_ns == 0)
        d->fading_ns = now;
    if (now - d->handed_ns >= ns_witness_retry) {
        MARK(leader_hands_over_to_the_witness);
        out->hand_to = witness;
        d->handed_ns = now;
    }
    return now - d->fading_ns < d->down_after_ns / 2 + ns_witness_wait;
}

/* ---- Nodes that do not reach each other ---- */

static bool misses(const struct duties *d, uint32_t node, uint32_t other)
{
    const struct duty_node *n = &d->nodes[node];

    return has(n->missed, (uint8_t)n->missed_count, other);
}

/* By node: its broken links to live nodes. A node that does not reach us either must not count: it
 * is silent, and goes down. NULL: there are none. */
static uint32_t *count_cuts(const struct duties *d, uint64_t now)
{
    uint32_t *cuts = NULL;

    for (uint32_t a = 1; a < d->nodes_size; a++) {
        if (d->nodes[a].missed_count == 0 || !duties_node_is_alive(d, a, now))
            continue;
        for (uint32_t i = 0; i < d->nodes[a].missed_count; i++) {
            uint32_t b = d->nodes[a].missed[i];
            if (!duties_node_is_alive(d, b, now) || (b < a && misses(d, b, a)))
                continue;
            if (cuts == NULL)
                cuts = mem_zalloc(d->nodes_size * sizeof(*cuts));
            cuts[a]++;
            cuts[b]++;
        }
    }
    return cuts;
}

static uint32_t cuts_of(const struct map *map, const uint32_t *cuts, uint32_t osd)
{
    return cuts[map_osd(map, osd)->node];
}

/* The member whose node has the fewest cuts, if those are fewer than the primary's; 0: it stays. A PG
 * leaves the preferred site only for a member without any: another one would have to give it back. */
static uint32_t less_cut(const struct duties *d, const struct map *map, const uint32_t *cuts,
                         const struct map_pg *g)
{
    const struct sites *s = sites_of_pool(d, (uint32_t)(g->id >> 32));
    const bool is_preferred = s != NULL && sites_of_osd(s, g->primary) == sites_preferred(s);
    uint32_t best = g->primary;

    for (uint8_t i = 0; i < g->set_count; i++) {
        const uint32_t osd = g->set[i];
        if (!may_lead(d, map, g, osd) || cuts_of(map, cuts, osd) >= cuts_of(map, cuts, best))
            continue;
        if (!is_preferred || sites_of_osd(s, osd) == sites_preferred(s) ||
            cuts_of(map, cuts, osd) == 0)
            best = osd;
    }
    return best == g->primary ? 0 : best;
}

/*
 * Two nodes that do not reach each other complain about each other, and neither is wrong. A PG that
 * one of them leads would lose its copy on the other, and clients there would wait for it. So
 * another member leads, that both reach; if there is none, the PG is served to one side. Whoever has
 * lost writes gives the PG back, and the other one needs a moment to see to that.
 */
static void run_cuts(struct duties *d, uint64_t now, const struct map *map, struct duties_out *out)
{
    uint32_t *cuts = count_cuts(d, now);

    if (cuts == NULL)
        return;
    MARK(nodes_do_not_reach_each_other);
    d->cut_ns = now;
    for (uint32_t i = 0;
         i < map->pgs_count && !d->changes_busy && out->changes_count < DUTIES_CHANGES_MAX; i++) {
        const struct map_pg *g = &map->pgs[i];
        uint32_t to = g->primary == 0 || MUTANT(cuts_not_counted) ? 0 : less_cut(d, map, cuts, g);
        if (to == 0 || was_switched(d, g->id, now, ns_cut_gap))
            continue;
        MARK(primary_is_switched_for_a_cut);
        add_switch(d, now, out, g, to);
    }
    free(cuts);
}

static uint32_t count_alive(const struct duties *d, uint64_t now, const uint32_t *nodes,
                            uint32_t count, bool alive)
{
    uint32_t found = 0;

    for (uint32_t i = 0; i < count; i++)
        found += duties_node_is_alive(d, nodes[i], now) == alive;
    return found;
}

/* A voter that hears of more nodes which do not reach us than it misses of those that do. */
static void run_strays(struct duties *d, uint64_t now, const struct raft_core_status *raft,
                       struct duties_out *out)
{
    uint32_t most = 0;

    if (now - d->reign_ns < ns_hand_over || now - d->handed_ns < ns_hand_over)
        return;
    for (uint32_t i = 0; i < raft->members_count; i++) {
        uint32_t id = raft->members[i].id;
        if (raft->members[i].role != RAFT_CORE_VOTER || id == d->self ||
            !duties_node_is_alive(d, id, now))
            continue;
        const struct duty_node *n = &d->nodes[id];
        uint32_t gained = count_alive(d, now, n->strays, n->strays_count, false);
        uint32_t lost = count_alive(d, now, n->missed, n->missed_count, true);
        if (gained > lost + most) {
            most = gained - lost;
            out->hand_to = id;
        }
    }
    if (out->hand_to == 0)
        return;
    MARK(leader_is_not_reached_by_all);
    d->handed_ns = now;
}

/* Nothing has changed for a while but what we switched, and all of that serves again. */
static void run_primaries(struct duties *d, uint64_t now, const struct map *map,
                          struct duties_out *out)
{
    uint64_t unrest = unrest_of(map);

    if (unrest != d->unrest || d->quiet_ns == 0) {
        d->unrest = unrest;
        d->quiet_ns = now;
        d->in_haste = false;
    }
    note_yielding_leads(d, now, map);
    if (d->yielded_ns != 0 && now - d->yielded_ns < ns_yield)
        return;
    if (now - d->quiet_ns < ns_quiet_lopsided || now - d->switched_ns < ns_switch_pause ||
        d->changes_busy || (d->cut_ns != 0 && now - d->cut_ns < ns_cut))
        return;
    if (list_leads(d, now, map, out)) {
        MARK(primaries_return_to_the_lead);
        d->switched_ns = now;
        return;
    }
    if (!is_all_complete(map))
        return;
    d->in_haste = d->in_haste || is_lopsided(d, map);
    const uint32_t most = d->in_haste ? DUTIES_CHANGES_MAX - out->changes_count : DUTIES_SWITCHES;
    if (!d->in_haste && now - d->quiet_ns < ns_quiet)
        return;
    MARK_IF(d->in_haste, primaries_are_evened_out_at_once);
    for (int whom = SWITCH_HOME; whom <= SWITCH_LAST; whom++) {
        if (list_switches(d, now, map, (enum switch_to)whom, most, out) == 0)
            continue;
        MARK(primaries_are_evened_out);
        d->switched_ns = now;
        return;
    }
    d->in_haste = false;
}

/* ---- More PGs ---- */

static bool is_all_home(const struct map *map)
{
    for (uint32_t i = 0; i < map->pgs_count; i++) {
        if (!is_home(&map->pgs[i]))
            return false;
    }
    return true;
}

/* A doubling begins by itself when all has been complete for a while, and nothing is moving. It goes
 * on PG by PG. */
static void run_doubling(const struct duties *d, uint64_t now, const struct map *map,
                         struct duties_out *out)
{
    const struct map_pool *pool = doubling_next(map);

    if (pool == NULL && now - d->quiet_ns >= ns_quiet && is_all_complete(map) && is_all_home(map))
        pool = doubling_wanted(map);
    if (pool == NULL)
        return;
    out->split_pool = pool->id;
    out->split_count = pool->pg_count;
}

/* ---- Stale rows ---- */

/* Whoever is not to be recovered holds up the removal of tombstones for nothing, once its place is taken. Until then
 * it may have the last good copy of a block. */
static bool is_forgettable(struct duties *d, uint64_t now, const struct map *map,
                           const struct map_pg *g, uint32_t osd)
{
    const struct map_osd *m = map_osd(map, osd);
    const struct duty_osd *o = osd_at(d, osd);

    if (m == NULL || m->failed || o == NULL)
        return true;
    if (!m->up && now - o->down_since_ns >= ns_forget)
        return true;
    const struct map_pool *pool = map_pool(map, (uint32_t)(g->id >> 32));
    if (pool == NULL || map_pg_is_target(g, osd) || (!m->up && m->held_back != MAP_OSD_OUT))
        return false;
    const struct map_coverage c = map_coverage(map, pool, g);
    if (c.down == 0 && map_pg_supersedes(map, pool, g, osd))
        return true;
    return m->up && (c.vacant == 0 || c.arriving + c.awaited == 0);
}

static void list_forgets(struct duties *d, uint64_t now, const struct map *map,
                         struct duties_out *out)
{
    for (uint32_t i = 0; i < map->pgs_count; i++) {
        const struct map_pg *g = &map->pgs[i];

        if (!g->active)
            continue;
        for (uint8_t k = 0; k < g->stale_count; k++) {
            if (out->changes_count == DUTIES_CHANGES_MAX)
                return;
            if (has(g->set, g->set_count, g->stale[k].osd) ||
                !is_forgettable(d, now, map, g, g->stale[k].osd))
                continue;
            MARK(row_of_who_left_is_forgotten);
            out->changes[out->changes_count++] =
                (struct meta_pg_change){.kind = META_PG_FORGET_STALE,
                                        .pg = g->id,
                                        .epoch = g->epoch,
                                        .primary = g->primary,
                                        .set_count = 1,
                                        .set = {g->stale[k].osd}};
        }
    }
}

/* ---- Volumes ---- */

static bool is_owner_lost(struct duties *d, uint64_t now, uint32_t owner)
{
    const struct duty_node *n = node_at(d, owner);

    return owner == 0 || n == NULL || n->gone || now - n->seen_ns > d->down_after_ns;
}

static bool is_leaving(const struct map *map, uint32_t node)
{
    const struct map_node *n = map_node(map, node);

    return n == NULL || n->leaving;
}

/* How badly a node is connected to a volume's data: by its site first, with a witness last, and then
 * by its cuts. `cuts` and `s` may be NULL. */
static uint64_t distance_of(const struct map *map, const uint32_t *cuts, const struct sites *s,
                            uint32_t node)
{
    const uint32_t site = s != NULL ? site_of_node(s, map, node) : SITE_NONE;
    const uint64_t rank = site == SITE_NONE ? 2 : site != sites_preferred(s);

    return rank << 32 | (cuts != NULL ? cuts[node] : 0);
}

/* Of the live nodes one that stays; of those the nearest, of those that which owns the fewest, and of
 * those the first. 0: nobody is alive. */
static uint32_t least_owner(struct duties *d, uint64_t now, const struct map *map,
                            const uint32_t *cuts, const struct sites *s)
{
    uint32_t *owned = mem_zalloc((META_NODES_MAX + 1) * sizeof(*owned));
    uint32_t best = 0;

    for (uint32_t i = 0; i < map->volumes_count; i++) {
        if (map->volumes[i].owner <= META_NODES_MAX)
            owned[map->volumes[i].owner]++;
    }
    for (uint32_t i = 0; i < map->nodes_count; i++) {
        uint32_t id = map->nodes[i].id;
        if (!duties_node_is_alive(d, id, now) || d->nodes[id].gone)
            continue;
        const uint64_t its = distance_of(map, cuts, s, id), least = distance_of(map, cuts, s, best);
        bool is_better = its == least ? owned[id] < owned[best] : its < least;
        if (best != 0 && map->nodes[i].leaving != is_leaving(map, best))
            is_better = !map->nodes[i].leaving;
        if (best == 0 || is_better)
            best = id;
    }
    free(owned);
    return best;
}

static void note_worse_connected(struct duties *d, uint64_t now, const uint32_t *cuts,
                                 uint32_t best)
{
    for (uint32_t id = 1; id < d->nodes_size; id++) {
        if (cuts == NULL || cuts[id] <= cuts[best])
            d->nodes[id].cut_off_ns = 0;
        else if (d->nodes[id].cut_off_ns == 0)
            d->nodes[id].cut_off_ns = now;
    }
}

/* Moving a volume interrupts its clients, and a single timeout is reported for META_MISSED_MS. */
static bool stays_cut_off(const struct duty_node *n, uint64_t now)
{
    return n->cut_off_ns != 0 && now - n->cut_off_ns >= ns_lasting_cut;
}

/* One at a time: the next is decided on a map that shows this one. An owner that some nodes do not
 * reach is alive, and serves nobody there: it goes to one that more of them reach. */
static void run_volumes(struct duties *d, uint64_t now, const struct map *map,
                        struct duties_out *out)
{
    if (map->volumes_count == 0)
        return;
    uint32_t *cuts = count_cuts(d, now);
    const struct sites *s = NULL; /* for which `node` was chosen */
    uint32_t node = least_owner(d, now, map, cuts, s);

    note_worse_connected(d, now, cuts, node);
    for (uint32_t i = 0; i < map->volumes_count && node != 0 && out->own.volume == 0; i++) {
        const struct map_volume *v = &map->volumes[i];
        const bool is_lost = is_owner_lost(d, now, v->owner);
        const bool is_cut_off = !is_lost && stays_cut_off(&d->nodes[v->owner], now);
        const struct map_image *image = d->sites_count > 0 ? map_image(map, v->image) : NULL;
        const struct sites *its = image != NULL ? sites_of_pool(d, image->pool) : NULL;
        const bool is_on_witness = its != NULL && site_of_node(its, map, v->owner) == SITE_NONE;
        if (!is_lost && !is_cut_off && !is_on_witness && !is_leaving(map, v->owner))
            continue;
        if (its != s) {
            s = its;
            node = least_owner(d, now, map, cuts, s);
        }
        if (is_lost || (is_leaving(map, v->owner) && !is_leaving(map, node)) ||
            (is_on_witness && site_of_node(s, map, node) != SITE_NONE) ||
            (is_cut_off && distance_of(map, cuts, s, node) < distance_of(map, cuts, s, v->owner)))
            out->own = (struct duty_own){v->id, v->owner, node};
    }
    free(cuts);
}

/* Being cut off costs a node its volumes, and so counts as a failure. */
static bool is_node_up(const void *duties, uint32_t node, uint64_t now)
{
    const struct duties *d = duties;

    return duties_node_is_alive(d, node, now) && !d->nodes[node].gone &&
           !stays_cut_off(&d->nodes[node], now);
}

/* After run_volumes() and run_cuts(), whose moves come first. */
static void run_balance(struct duties *d, uint64_t now, const struct map *map,
                        struct duties_out *out)
{
    const struct balance_view view = {.map = map,
                                      .now = now,
                                      .wall_ms = d->wall_ms,
                                      .is_up = is_node_up,
                                      .arg = d,
                                      .is_disturbed = out->own.volume != 0 || d->cut_ns == now,
                                      .sites = d->sites,
                                      .sites_count = d->sites_count};
    uint32_t node = 0;

    if (!balance_watch(&d->balance, &view) || !is_all_complete(map))
        return;
    const struct map_volume *v = balance_choose(&d->balance, &view, &node);
    if (v != NULL)
        out->own = (struct duty_own){v->id, v->owner, node};
}

/* ---- NVMe paths ---- */

static void run_paths(struct duties *d, uint64_t now, const struct map *map, struct duties_out *out)
{
    bool has_lost_node = false;

    for (uint32_t i = 0; i < map->nodes_count && map->attachments_count > 0; i++)
        has_lost_node |= is_owner_lost(d, now, map->nodes[i].id);
    for (uint32_t i = 0; has_lost_node && i < map->attachments_count; i++) {
        const struct map_client *c = map_client(map, map->attachments[i].path_client);
        if (c != NULL && !c->fenced && is_owner_lost(d, now, c->node) && RULE(vacating_of_paths)) {
            out->silent_client = c->id;
            return;
        }
    }
}

/* ---- Members of the Raft group ---- */

/* Place of a node among `members`, which is given it if it is new. */
static struct members_node *member_at(struct duties *d, uint32_t *count, uint32_t id)
{
    for (uint32_t i = 0; i < *count; i++) {
        if (d->members[i].id == id)
            return &d->members[i];
    }
    d->members[*count] = (struct members_node){.id = id, .location = ""};
    return &d->members[(*count)++];
}

/*
 * A node that returns may take a vote back at once. If it dies again soon, it must first stay for twice
 * voter_dead_ns, and twice as long each further time. So votes do not follow a rack that comes and goes.
 */
static bool note_probation(const struct duties *d, uint64_t now, struct duty_node *n,
                           const struct members_node *m)
{
    enum { DOUBLINGS_MAX = 5 };
    const uint64_t memory_ns = d->voter_dead_ns << (DOUBLINGS_MAX + 1);

    if (m->dead && !n->was_dead)
        n->deaths = n->deaths > 0 && now < n->probation_end_ns + memory_ns ? n->deaths + 1 : 1;
    if (m->alive && n->was_dead) {
        const uint32_t doublings = n->deaths > DOUBLINGS_MAX ? DOUBLINGS_MAX : n->deaths - 1;
        n->probation_end_ns = now + (doublings > 0 ? d->voter_dead_ns << doublings : 0);
    }
    n->was_dead = m->dead || (n->was_dead && !m->alive);
    return now < n->probation_end_ns;
}

/* Nodes that have never started may never do. Members that the map does not show were removed; but
 * for the first node, before it has added itself. */
static uint32_t note_members(struct duties *d, uint64_t now, const struct map *map,
                             const struct raft_core_status *raft)
{
    uint32_t count = 0;

    free(d->members);
    d->members = mem_zalloc((map->nodes_count + RAFT_SERVERS_MAX + 1) * sizeof(*d->members));
    for (uint32_t i = 0; i < map->nodes_count; i++) {
        if (map->nodes[i].incarnation > 0)
            d->members[count++] = (struct members_node){.id = map->nodes[i].id,
                                                        .location = map->nodes[i].location,
                                                        .draining = map->nodes[i].leaving};
    }
    for (uint32_t i = 0; i < raft->members_count; i++) {
        struct members_node *m = member_at(d, &count, raft->members[i].id);
        m->leaving = m->id != d->self && map_node(map, m->id) == NULL;
        m->member = true;
        m->role = raft->members[i].role;
    }
    for (uint32_t i = 0; i < count; i++) {
        struct members_node *m = &d->members[i];
        struct duty_node *n = node_at(d, m->id);
        m->alive = m->id == d->self || duties_node_is_alive(d, m->id, now);
        m->is_slow = n != NULL && now < n->slow_until_ns;
        m->dead = !m->alive && n != NULL && n->seen_ns != 0 && now - n->seen_ns > d->voter_dead_ns;
        m->is_unsteady = n != NULL && note_probation(d, now, n, m);
    }
    return count;
}

/* We leave the cluster: somebody who stays is to lead it. Not one that misses a node: it would have to
 * give the lead back to us. */
static void run_farewell(struct duties *d, uint64_t now, const struct map *map, uint32_t count,
                         struct duties_out *out)
{
    const struct map_node *self = map_node(map, d->self);

    if (self == NULL || !self->leaving || out->hand_to != 0 || now - d->handed_ns < ns_hand_over)
        return;
    for (uint32_t i = 0; i < count && out->hand_to == 0; i++) {
        const struct members_node *m = &d->members[i];
        const struct duty_node *n = node_at(d, m->id);
        if (m->id != d->self && m->alive && m->wanted && !m->draining && m->member &&
            m->role == RAFT_CORE_VOTER && n != NULL &&
            count_alive(d, now, n->missed, n->missed_count, true) == 0)
            out->hand_to = m->id;
    }
    if (out->hand_to != 0)
        d->handed_ns = now;
}

static void run_members(struct duties *d, uint64_t now, const struct map *map,
                        const struct raft_core_status *raft, struct duties_out *out)
{
    if (raft->members_count == 0)
        return;
    uint32_t count = note_members(d, now, map, raft);
    uint32_t heard = 0;
    for (uint32_t i = 0; i < count; i++)
        heard += d->members[i].alive;
    bool settled = heard == count || now - d->reign_ns > d->voter_dead_ns;
    members_next(d->members, count, d->self, settled, &out->member);
    run_farewell(d, now, map, count, out);
}

/* ---- Snapshots ---- */

static bool is_held_by_conversion(const struct map *map, const struct map_image *i)
{
    const struct map_note *note = map_image_is_held(i) ? map_note(map, i->id) : NULL;

    return map_image_is_held(i) && (note == NULL || note->demoted == 0);
}

/* Attempts have rising numbers. The oldest is watched; those that were there with it count from the same moment.
 * Of volumes that a conversion holds, one is watched at a time. */
static void note_attempts(struct duties *d, uint64_t now, const struct map *map)
{
    uint32_t oldest = 0, newest = 0;
    uint64_t held = 0;

    for (uint32_t i = 0; i < map->images_count; i++) {
        if (is_held_by_conversion(map, &map->images[i]) &&
            (held == 0 || map->images[i].id == d->held))
            held = map->images[i].id;
        const uint32_t attempt = map->images[i].pending;
        oldest = attempt != 0 && (oldest == 0 || attempt < oldest) ? attempt : oldest;
        newest = attempt > newest ? attempt : newest;
    }
    if (oldest > d->attempt_last) {
        d->attempt_last = newest;
        d->attempt_ns = now;
    }
    d->attempt = oldest;
    if (held != d->held)
        d->held_ns = now;
    d->held = held;
    d->images_seen = map->images;
    d->images_seen_ns = now;
}

/* Whoever began it may be gone. Images that have changed lie elsewhere, unless they have changed twice. */
static void run_attempts(struct duties *d, uint64_t now, const struct map *map,
                         struct duties_out *out)
{
    if (map->images != d->images_seen || now - d->images_seen_ns >= NS_PER_S)
        note_attempts(d, now, map);
    if (d->attempt != 0 && now - d->attempt_ns > ns_attempt)
        out->late_attempt = d->attempt;
    if (d->held != 0 && now - d->held_ns > CONVERT_HOLD_S * NS_PER_S)
        out->late_held = d->held;
}

/* ---- Feature level ---- */

/*
 * A node that is down may come back with the program that it had, and would have to stop at the
 * first entry of the new level; so it is waited for, but not for ever. One that has never started
 * does not count. Each must be heard once more after the last one was upgraded: it may have gone back.
 */
static void run_level(struct duties *d, uint64_t now, const struct map *map, struct duties_out *out)
{
    uint32_t level = d->level;

    for (uint32_t i = 0; i < map->nodes_count; i++) {
        const struct map_node *m = &map->nodes[i];
        const struct duty_node *n = node_at(d, m->id);
        if (m->incarnation == 0 || m->id == d->self || n == NULL)
            continue;
        if (!duties_node_is_alive(d, m->id, now) || n->gone || n->incarnation < m->incarnation) {
            if (now - n->seen_ns < DUTIES_LEVEL_S * NS_PER_S)
                return;
            MARK(level_does_not_wait_for_a_node);
        } else if (n->seen_ns < d->level_news_ns) {
            return;
        } else if (n->level < level && !MUTANT(level_waits_for_nobody)) {
            level = n->level;
        }
    }
    out->level = level > map->level ? level : 0;
}

void duties_run(struct duties *d, uint64_t now, const struct map *map,
                const struct raft_core_status *raft, struct duties_out *out)
{
    memset(out, 0, sizeof(*out));
    out->next_ns = now + ns_tick;
    if (!d->leading)
        return;
    if (d->reign_ns == 0)
        d->reign_ns = now;
    forgive_pause(d, now);
    duties_watch(d, now, map);
    note_nodes(d, now, map);
    note_osds(d, now, map);
    note_sites(d, map);
    run_refusals(d, now, out);
    const bool awaits_witness = run_sites(d, now, map, raft, out);
    run_down(d, now, map, !awaits_witness, out);
    run_volumes(d, now, map, out);
    run_clients(d, map, out);
    run_attempts(d, now, map, out);
    if (map->revision != d->scanned_revision || now - d->scanned_ns >= ns_scan) {
        d->scanned_revision = map->revision;
        d->scanned_ns = now;
        list_given_up(d, now, map, out);
        run_paths(d, now, map, out);
        out->settled_pool = pool_to_settle(map);
        run_placement(d, now, map, out);
        run_cuts(d, now, map, out);
        run_balance(d, now, map, out);
        run_primaries(d, now, map, out);
        run_doubling(d, now, map, out);
        if (!d->changes_busy)
            list_forgets(d, now, map, out);
    }
    run_strays(d, now, raft, out);
    run_members(d, now, map, raft, out);
    run_level(d, now, map, out);
}
