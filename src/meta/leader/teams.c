/*
 * Finds a pool's teams, by grouping the PGs that have the same members, and judges how far they are
 * from what the pool asks for (teams.h).
 */

#include "meta/leader/teams.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"

/* ---- The table ---- */

/* The slot that has this key, or the empty one where it belongs. */
static uint32_t *slot_of(const struct teams *t, uint64_t key)
{
    const uint32_t mask = 2 * t->size - 1;
    uint32_t at = (uint32_t)key & mask;

    while (t->slots[at] != 0 && t->all[t->slots[at] - 1].key != key)
        at = (at + 1) & mask;
    return &t->slots[at];
}

static void grow(struct teams *t)
{
    t->size = t->size == 0 ? 64 : 2 * t->size;
    t->all = mem_realloc(t->all, t->size * sizeof(*t->all));
    free(t->slots);
    t->slots = mem_zalloc((size_t)2 * t->size * sizeof(*t->slots));
    for (uint32_t i = 0; i < t->count; i++)
        *slot_of(t, t->all[i].key) = i + 1;
}

static void file_pg(struct teams *t, uint32_t pg)
{
    const struct placement_pg *g = &t->p->pgs[pg];
    uint64_t key = 0;

    for (uint8_t i = 0; i < g->count; i++)
        key += t->p->mixed[g->osds[i]];
    if (t->count == t->size)
        grow(t);
    uint32_t *slot = slot_of(t, key);
    if (*slot == 0) {
        t->all[t->count++] = (struct team){.key = key};
        *slot = t->count;
    }
    struct team *team = &t->all[*slot - 1];
    t->next[pg] = team->first;
    team->first = pg;
    team->size++;
}

void teams_init(struct teams *t, struct placement *p)
{
    *t = (struct teams){.p = p, .next = mem_zalloc((p->l.pgs_count + 1) * sizeof(*t->next))};
    grow(t);
    for (uint32_t n = 0; n < p->l.pgs_count; n++)
        file_pg(t, scattered(&p->l, n));
}

void teams_deinit(struct teams *t)
{
    free(t->all);
    free(t->next);
    free(t->slots);
}

uint32_t teams_size_of(const struct teams *t, uint64_t key)
{
    const uint32_t slot = *slot_of(t, key);

    return slot != 0 ? t->all[slot - 1].size : 0;
}

void teams_move(struct teams *t, uint32_t team, uint32_t pgs, uint32_t osd, int32_t leaver)
{
    check(pgs <= t->all[team].size);
    for (; pgs > 0; pgs--) {
        const uint32_t pg = t->all[team].first;
        const struct placement_pg *g = &t->p->pgs[pg];

        t->all[team].first = t->next[pg];
        t->all[team].size--;
        placement_join(t->p, pg, osd, leaver != NONE ? member_of(g, (uint32_t)leaver) : NONE);
        file_pg(t, pg);
    }
}

/* ---- Judging them ---- */

struct teams_shape teams_measure(struct placement *p)
{
    struct teams t;
    struct teams_shape shape = {0};

    teams_init(&t, p);
    shape.count = t.count;
    for (const struct team *team = t.all; team < t.all + t.count; team++) {
        const struct placement_pg *g = &p->pgs[team->first];
        for (uint8_t i = 0; i < g->count; i++) {
            /* One PG is taken off, since rounding alone can add that. */
            const uint32_t percent =
                (team->size - 1) * p->l.teams * 100 / p->held[g->osds[i]].count;
            shape.largest = percent > shape.largest ? percent : shape.largest;
        }
    }
    teams_deinit(&t);
    return shape;
}

static bool has_oversized_team(struct teams_shape now, struct teams_shape fresh, uint32_t times)
{
    return now.largest > times && now.largest > fresh.largest * times / 100;
}

bool teams_are_worse(struct teams_shape now, struct teams_shape fresh)
{
    return now.count * 4 > fresh.count * 5 || has_oversized_team(now, fresh, 150);
}

/* An OSD may be in twice as many teams as new ones would give it, and two more for each partner in a team. */
static bool are_too_many(const struct layout *l, uint32_t count, uint64_t fresh_places)
{
    return (uint64_t)count * l->wanted >
           2 * fresh_places + (uint64_t)2 * (l->wanted - 1) * l->holders;
}

bool teams_have_drifted(const struct layout *l, struct teams_shape now, struct teams_shape fresh)
{
    return are_too_many(l, now.count, (uint64_t)fresh.count * l->wanted) ||
           has_oversized_team(now, fresh, 200);
}

bool teams_may_have_drifted(const struct layout *l, struct teams_shape now)
{
    return are_too_many(l, now.count, (uint64_t)l->teams * l->holders) || now.largest > 200;
}
