/*
 * Hands this node's visits over to the cluster as kept grants. The rules are in visits.h.
 *
 *     RECORDING --the level is reached--> SETTLING --a tick later--> HANDING_OVER
 *
 * The command that raises the level marks every node as owing its grants, and a node's last batch
 * clears its mark. Its gateways admit no new connection in between, and close none. Afterwards,
 * only the claims of next users are left to hand over.
 */

#include "meta/internal.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"
#include "meta/level.h"

enum { BATCH_VISITS = META_RULES_BATCH_MAX / VISIT_CHANGES_MAX };

struct visit_note {
    struct visit_note *next;
    struct visit visit;
};

struct batch {
    struct meta_rule_set changes[META_RULES_BATCH_MAX];
    uint32_t count;
};

static void grants_check(const struct meta_grants *g)
{
    check(g->state == GRANTS_HANDING_OVER || !g->is_calling);
    check(g->state != GRANTS_HANDING_OVER || g->visits.departures.count == 0);
}

/* ---- From the gateways ---- */

void meta_grants_visit(struct meta_access *a, const struct visit *visit)
{
    struct meta_grants *g = &container_of(a, struct meta, access)->grants;
    struct visit_note *note = mem_zalloc(sizeof(*note));

    note->visit = *visit;
    note->next = atomic_load(&g->inbox);
    while (!atomic_compare_exchange_weak(&g->inbox, &note->next, note))
        continue;
}

static void empty_inbox(struct meta_grants *g)
{
    for (struct visit_note *note = atomic_exchange(&g->inbox, NULL), *next; note != NULL;
         note = next) {
        next = note->next;
        visits_add(&g->visits, &note->visit);
        free(note);
    }
}

/* ---- To the cluster ---- */

static void add_visits(struct batch *b, struct visits *v, const struct map *map)
{
    struct visit visit;

    for (uint32_t n = 0; n < BATCH_VISITS && visits_take(v, &visit); n++)
        b->count += visits_changes(map, &visit, b->changes + b->count);
}

/* The rules are searched only if they have changed, or had a next user's grant the last time. */
static void add_lapsed(struct batch *b, struct meta *m, const struct map *map)
{
    struct meta_grants *g = &m->grants;

    if (g->rules_seen == map->rules && g->rules_seen_count == map->rules_count && !g->has_unclaimed)
        return;
    g->rules_seen = map->rules;
    g->rules_seen_count = map->rules_count;
    g->has_unclaimed = false;
    for (uint32_t n = 0; n < map->rules_count; n++) {
        const struct map_rule *r = &map->rules[n];
        if (r->who.kind != RULE_OF_NEXT_USER || r->who.node != m->config.node)
            continue;
        g->has_unclaimed = true;
        if (b->count < COUNT_OF(b->changes) &&
            visits_claim_has_lapsed(map, r, loop_wall_ms(m->config.loop)))
            b->changes[b->count++] = meta_rule_set_of(r, true);
    }
}

static void grants_on_done(struct meta_call *call)
{
    struct meta *m = container_of(call, struct meta, grants.call);

    m->grants.is_calling = false;
    m->grants.revision = call->result.revision;
    if (m->grants.visits.pending.count > 0)
        loop_wake(m->config.loop, &m->tick);
}

/* The command has no deadline, so it is repeated until it is applied. */
static void hand_over(struct meta *m, const struct map *map, bool owes)
{
    struct meta_grants *g = &m->grants;
    struct batch b;

    b.count = 0;
    add_visits(&b, &g->visits, map);
    const bool is_last = g->visits.pending.count == 0;
    const bool is_current = map->revision >= g->revision;
    if (is_last && is_current)
        add_lapsed(&b, m, map);
    const uint32_t done_by = owes && is_last && is_current ? m->config.node : 0;
    if (b.count == 0 && done_by == 0) {
        if (!is_last)
            loop_wake(m->config.loop, &m->tick);
        return;
    }
    g->is_calling = true;
    g->call = (struct meta_call){
        .loop = m->config.loop,
        .command = {.kind = META_GRANTS_KEEP, .grants_keep = {b.changes, b.count, done_by}},
        .done = grants_on_done};
    calls_start(&m->calls, &g->call, false);
}

void meta_grants_run(struct meta *m)
{
    struct meta_grants *g = &m->grants;
    const struct map *map = meta_map(m);

    grants_check(g);
    empty_inbox(g);
    if (!meta_map_shows_start(m, map))
        return;
    const bool owes = map_node(map, m->config.node)->owes_grants;
    if (map->level < META_LEVEL_GRANTS) {
        g->has_seen_upgrade = true;
    } else if (g->state == GRANTS_RECORDING) {
        g->state = GRANTS_SETTLING; /* a gateway may not have this map yet */
        g->settled_ns = loop_now(m->config.loop) + META_TICK_MS * NS_PER_MS / 2;
    } else if (g->state == GRANTS_SETTLING && loop_now(m->config.loop) >= g->settled_ns) {
        /* A node that was away must not bring back others' grants, which may be revoked by now. */
        if (owes)
            visits_resolve(&g->visits, map, g->has_seen_upgrade ? 0 : m->config.node,
                           loop_wall_ms(m->config.loop));
        meta_state_record_visits(m->state, NULL);
        visits_forget_departures(&g->visits);
        g->state = GRANTS_HANDING_OVER;
    }
    if (g->state == GRANTS_HANDING_OVER && !g->is_calling)
        hand_over(m, map, owes);
}

bool meta_grants_delay_level(struct meta *m, const struct map *map, uint32_t level, uint64_t now)
{
    struct meta_grants *g = &m->grants;

    if (level < META_LEVEL_GRANTS || map->level >= META_LEVEL_GRANTS) {
        g->raisable_ns = 0;
        return false;
    }
    if (g->raisable_ns == 0)
        g->raisable_ns = now;
    return now - g->raisable_ns < VISITS_RETURN_S * NS_PER_S &&
           visits_miss_client(&g->visits, map, loop_wall_ms(m->config.loop));
}

void meta_grants_open(struct meta *m)
{
    m->grants.visits.since_ms = loop_wall_ms(m->config.loop);
    if (m->config.level >= META_LEVEL_GRANTS)
        meta_state_record_visits(m->state, &m->grants.visits);
}

void meta_grants_close(struct meta *m)
{
    empty_inbox(&m->grants);
    visits_deinit(&m->grants.visits);
}
