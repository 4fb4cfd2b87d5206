/*
 * Adapts a pool's teams to a change of its OSDs, moving little data (teams.h).
 *
 * At each step the OSD that is furthest below its share takes a *piece*: some PGs of one team, in
 * which it fills a gap or replaces one member. That splits the team, unless the piece is all of it.
 * So pieces are made as large as the OSDs' bands allow, and those that unite teams are preferred.
 */

#include <stdlib.h>

#include "base/pool.h"
#include "meta/leader/teams.h"

enum urgency { URGENCY_NONE, URGENCY_TOO_FULL, URGENCY_GAP };

struct taker {
    struct teams *teams;
    const struct placement *p;
    uint32_t osd;
    uint32_t *shared;     /* by OSD: the PGs that it has in common with this one */
    enum urgency urgency; /* the highest that any piece can have now */
    uint32_t weighed;     /* pieces, in this step */
    uint32_t cursor;      /* the team that was looked at last */
};

struct piece {
    uint32_t team;
    int32_t leaver; /* NONE: it fills a gap */
    uint32_t pgs;   /* 0: there is none */
    /* The reasons to choose it, in their order; its size comes before the last. */
    enum urgency urgency;
    bool is_free;      /* the leaver has not got these PGs yet */
    bool keeps_spread; /* no partner gets more than one team's worth of the taker's PGs */
    int teams_saved;
    int64_t leaver_over;
};

static bool is_better(const struct piece *a, const struct piece *b)
{
    if (b->pgs == 0 || a->urgency != b->urgency)
        return b->pgs == 0 || a->urgency > b->urgency;
    if (a->is_free != b->is_free)
        return a->is_free;
    if (a->keeps_spread != b->keeps_spread)
        return a->keeps_spread;
    if (a->teams_saved != b->teams_saved)
        return a->teams_saved > b->teams_saved;
    return a->pgs != b->pgs ? a->pgs > b->pgs : a->leaver_over > b->leaver_over;
}

/* ---- The size of a piece ---- */

static uint32_t min_u32(uint32_t a, uint32_t b)
{
    return a < b ? a : b;
}

/* Whole PGs from `from` up to `to`, rounded to the nearest. */
static uint32_t pgs_between(uint64_t from, uint64_t to)
{
    return to > from ? (uint32_t)((to - from + UNIT / 2) / UNIT) : 0;
}

/* PGs that one side has to give or take to come into its band, to reach its share, and at most. */
struct amounts {
    uint32_t least, even, most;
};

static struct amounts to_take(const struct placement *p, uint32_t osd)
{
    const uint64_t load = p->load[osd];

    return (struct amounts){pgs_between(load, p->l.low[osd]), pgs_between(load, p->l.share[osd]),
                            pgs_between(load, p->l.high[osd])};
}

static struct amounts to_give(const struct placement *p, uint32_t osd)
{
    const uint64_t load = p->load[osd];

    return (struct amounts){pgs_between(p->l.high[osd], load), pgs_between(p->l.share[osd], load),
                            pgs_between(p->l.low[osd], load)};
}

/* If only one side is outside its band, no more moves than brings it in. */
static uint32_t pgs_to_move(struct amounts take, struct amounts give)
{
    if (take.least > 0 && give.least > 0)
        return min_u32(take.even, give.even);
    return take.least > 0 ? min_u32(take.least, give.most) : min_u32(give.least, take.most);
}

/* To take a team whole, a side may go past its share. But what it oversteps, others may have to make up for. */
static uint32_t whole_max(struct amounts a)
{
    return a.least > 0 ? a.even + (a.most - a.even) / 4 : a.most;
}

/* A quarter above the size that each of the OSD's teams should have. */
static uint32_t team_size_max(const struct layout *l, uint32_t osd)
{
    return (uint32_t)(l->share[osd] * 5 / 4 / l->teams / UNIT) + 1;
}

/* ---- Choosing a piece ---- */

/* What the taker would get of this team, in place of its member number `at`. */
static struct piece cut_piece(const struct taker *t, uint32_t index, int at)
{
    const struct placement *p = t->p;
    const struct team *team = &t->teams->all[index];
    const struct placement_pg *g = &p->pgs[team->first];
    const uint32_t size_max = team_size_max(&p->l, t->osd);
    const struct amounts take = to_take(p, t->osd);
    struct amounts give = {team->size, team->size, team->size};
    struct piece piece = {.team = index, .leaver = NONE, .urgency = URGENCY_GAP};
    uint64_t key = team->key + p->mixed[t->osd];
    bool is_oversized = false;

    if (at != NONE) {
        const uint32_t leaver = g->osds[at];
        give = to_give(p, leaver);
        key -= p->mixed[leaver];
        is_oversized = team->size > team_size_max(&p->l, leaver);
        piece.leaver = (int32_t)leaver;
        piece.urgency = give.least > 0 ? URGENCY_TOO_FULL : URGENCY_NONE;
        piece.is_free = !placement_was_member(p, team->first, leaver);
        piece.leaver_over = over(p, leaver);
    }
    const uint32_t joined = teams_size_of(t->teams, key);
    const uint32_t room = size_max > joined ? size_max - joined : 0;
    const bool is_whole = team->size <= min_u32(room, min_u32(whole_max(take), whole_max(give)));

    piece.pgs = is_whole ? team->size : min_u32(min_u32(room, team->size), pgs_to_move(take, give));
    piece.teams_saved = (piece.pgs == team->size || is_oversized) + (joined > 0) - 1;
    piece.keeps_spread = true;
    for (int i = 0; i < g->count; i++)
        piece.keeps_spread &= i == at || t->shared[g->osds[i]] + piece.pgs <= size_max;
    return piece;
}

static void consider(struct taker *t, uint32_t index, int at, struct piece *best)
{
    if (!may_join(&t->p->l, &t->p->pgs[t->teams->all[index].first], t->osd, at))
        return;
    const struct piece piece = cut_piece(t, index, at);
    t->weighed += piece.pgs > 0;
    if (piece.pgs > 0 && is_better(&piece, best))
        *best = piece;
}

static void count_shared(struct taker *t)
{
    const struct held *held = &t->p->held[t->osd];

    memset(t->shared, 0, t->p->l.osds_count * sizeof(*t->shared));
    for (uint32_t h = 0; h < held->count; h++) {
        const struct placement_pg *g = &t->p->pgs[held->pgs[h]];
        for (uint8_t i = 0; i < g->count; i++)
            t->shared[g->osds[i]]++;
    }
}

/* A large change of a large cluster has very many steps, and each has very many good pieces. */
static bool has_seen_enough(const struct taker *t, const struct piece *best)
{
    enum { PIECES_ENOUGH = 512 };

    return t->weighed >= PIECES_ENOUGH && best->urgency == t->urgency;
}

/* An OSD within its band takes only what must go somewhere. One below it takes from any that can spare it. */
static struct piece best_piece(struct taker *t)
{
    const struct placement *p = t->p;
    const bool is_needy = p->load[t->osd] < p->l.low[t->osd];
    struct piece best = {0};

    count_shared(t);
    t->weighed = 0;
    for (uint32_t n = 0; n < t->teams->count && !has_seen_enough(t, &best); n++) {
        const uint32_t index = t->cursor = t->cursor + 1 < t->teams->count ? t->cursor + 1 : 0;
        if (t->teams->all[index].size == 0)
            continue;
        const struct placement_pg *g = &p->pgs[t->teams->all[index].first];
        if (g->count < p->l.wanted)
            consider(t, index, NONE, &best);
        for (int i = 0; i < g->count && best.urgency != URGENCY_GAP; i++) {
            const uint64_t *keeps = is_needy && best.urgency == URGENCY_NONE ? p->l.low : p->l.high;
            if (p->load[g->osds[i]] > keeps[g->osds[i]])
                consider(t, index, i, &best);
        }
    }
    return best;
}

/* ---- The steps ---- */

/* Sets `osd` and `urgency`. False: all is done, or nobody can help. */
static bool find_taker(struct taker *t, const bool *is_stuck)
{
    const struct placement *p = t->p;
    const struct layout *l = &p->l;
    uint64_t gaps = (uint64_t)l->pgs_count * l->wanted * UNIT;
    int32_t needy = NONE, helper = NONE;
    bool is_any_too_full = false;

    for (uint32_t i = 0; i < l->osds_count; i++) {
        int32_t *best = p->load[i] < l->low[i] ? &needy : &helper;
        gaps -= p->load[i];
        is_any_too_full |= p->load[i] > l->high[i];
        if (!is_stuck[i] && p->load[i] < l->high[i] &&
            (*best == NONE || over(p, i) < over(p, (uint32_t)*best)))
            *best = (int32_t)i;
    }
    t->urgency = gaps > 0 ? URGENCY_GAP : is_any_too_full ? URGENCY_TOO_FULL : URGENCY_NONE;
    const int32_t osd = needy != NONE || t->urgency == URGENCY_NONE ? needy : helper;
    t->osd = (uint32_t)osd;
    return osd != NONE;
}

/* An OSD that finds no piece is left out for the rest of the round. False: nothing has moved. */
static bool run_round(struct taker *t)
{
    bool *is_stuck = mem_zalloc(t->p->l.osds_count + 1);
    bool has_moved = false;

    while (find_taker(t, is_stuck)) {
        const struct piece piece = best_piece(t);
        is_stuck[t->osd] = piece.pgs == 0;
        has_moved |= piece.pgs > 0;
        teams_move(t->teams, piece.team, piece.pgs, t->osd, piece.leaver);
    }
    free(is_stuck);
    return has_moved;
}

/* Each piece closes a gap, or brings an OSD nearer to its band without taking another out of its own. So this ends. */
void teams_adjust(struct placement *p)
{
    struct teams teams;
    struct taker t = {.teams = &teams,
                      .cursor = UINT32_MAX - 1, /* so the first comes next */
                      .p = p,
                      .shared = mem_zalloc((p->l.osds_count + 1) * sizeof(*t.shared))};

    teams_init(&teams, p);
    while (run_round(&t))
        continue;
    teams_deinit(&teams);
    free(t.shared);
}
