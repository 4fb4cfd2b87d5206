#include "meta/leader/placement.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/prng.h"

/*
 * Loads are in 1/1024 of a PG. "Over" is what an OSD holds above its share. A move along a path
 * a -> b -> c takes a PG from a to b and another from b to c: it helps when a's over exceeds c's
 * by more than one PG, and each such move lowers the sum of squares, so the search ends. Breadth
 * first finds the move that touches the fewest PGs.
 *
 * While this runs, members of PGs are places in osds[], not ids.
 */
enum { UNIT = 1024, NONE = -1 };

/* PGs of an OSD, ascending. */
struct held {
    uint32_t *pgs;
    uint32_t count, size;
};

struct placement {
    const struct placement_osd *osds;
    uint32_t osds_count;
    struct placement_pg *pgs;
    uint32_t pgs_count;
    uint8_t wanted;   /* members that each PG can have */
    uint32_t *domain; /* of each OSD: 0 .. domains_count - 1 */
    uint32_t domains_count;
    uint64_t *mixed; /* of each OSD: its id */
    uint64_t *share; /* of each OSD */
    uint64_t *load;  /* of each OSD */
    struct held *held;
    /* Of the search under way. */
    int32_t *parent;
    uint32_t *via; /* the PG that moves from the parent */
    uint32_t *queue;
    uint32_t queued;
    uint32_t *rest; /* OSDs without a parent, ascending */
    uint32_t rest_count;
    uint32_t *rest_in; /* how many of them, by domain */
    bool *stuck;
    /* By OSD: after so many moves a search that had come by it found nothing. */
    uint32_t *failed_at;
};

static int compare_u32(const void *a, const void *b)
{
    const uint32_t *x = a, *y = b;
    return *x < *y ? -1 : *x > *y;
}

/* The place of an OSD among osds[], or NONE. */
static int32_t find_osd(const struct placement *p, uint32_t id)
{
    uint32_t low = 0, high = p->osds_count;

    while (low < high) {
        uint32_t mid = low + (high - low) / 2;
        if (p->osds[mid].id < id)
            low = mid + 1;
        else
            high = mid;
    }
    return low < p->osds_count && p->osds[low].id == id ? (int32_t)low : NONE;
}

static int64_t over(const struct placement *p, uint32_t osd)
{
    return (int64_t)p->load[osd] - (int64_t)p->share[osd];
}

/* ---- Domains and shares ---- */

static void number_domains(struct placement *p)
{
    uint32_t *sorted = mem_zalloc((p->osds_count + 1) * sizeof(*sorted));
    uint32_t count = 0;

    for (uint32_t i = 0; i < p->osds_count; i++)
        sorted[i] = p->osds[i].domain;
    qsort(sorted, p->osds_count, sizeof(*sorted), compare_u32);
    for (uint32_t i = 0; i < p->osds_count; i++) {
        if (i == 0 || sorted[i] != sorted[i - 1])
            sorted[count++] = sorted[i];
    }
    for (uint32_t i = 0; i < p->osds_count; i++) {
        uint32_t *at = bsearch(&p->osds[i].domain, sorted, count, sizeof(*sorted), compare_u32);
        p->domain[i] = (uint32_t)(at - sorted);
    }
    p->domains_count = count;
    free(sorted);
}

/*
 * By weight, but no domain may hold a PG twice: a domain whose weight asks for more gets one of
 * every PG, and the others share the rest.
 */
static void set_shares(struct placement *p)
{
    uint64_t *weight = mem_zalloc((p->domains_count + 1) * sizeof(*weight));
    bool *full = mem_zalloc((p->domains_count + 1) * sizeof(*full));
    uint64_t all = (uint64_t)p->pgs_count * UNIT;
    uint64_t rest = all * p->wanted, weight_rest = 0;

    for (uint32_t i = 0; i < p->osds_count; i++) {
        weight[p->domain[i]] += p->osds[i].weight;
        weight_rest += p->osds[i].weight;
    }
    for (bool again = true; again;) {
        again = false;
        for (uint32_t d = 0; d < p->domains_count; d++) {
            if (full[d] || weight[d] == 0)
                continue;
            if ((unsigned __int128)rest * weight[d] < (unsigned __int128)all * weight_rest)
                continue;
            full[d] = true;
            rest -= all;
            weight_rest -= weight[d];
            again = true;
        }
    }
    for (uint32_t i = 0; i < p->osds_count; i++) {
        uint32_t d = p->domain[i];
        uint64_t of = full[d] ? all : rest, by = full[d] ? weight[d] : weight_rest;
        p->share[i] = by == 0 ? 0 : (uint64_t)((unsigned __int128)of * p->osds[i].weight / by);
    }
    free(weight);
    free(full);
}

/* ---- Members ---- */

/* Does the PG have a member in this domain, leaving out its member number `but`? */
static bool uses_domain(const struct placement *p, const struct placement_pg *g, uint32_t domain,
                        int but)
{
    for (int i = 0; i < g->count; i++) {
        if (i != but && p->domain[g->osds[i]] == domain)
            return true;
    }
    return false;
}

static int member_of(const struct placement_pg *g, uint32_t osd)
{
    for (int i = 0; i < g->count; i++) {
        if (g->osds[i] == osd)
            return i;
    }
    return NONE;
}

static void hold(struct placement *p, uint32_t osd, uint32_t pg)
{
    struct held *h = &p->held[osd];
    uint32_t at = h->count;

    if (h->count == h->size) {
        h->size = h->size == 0 ? 32 : 2 * h->size;
        h->pgs = mem_realloc(h->pgs, h->size * sizeof(*h->pgs));
    }
    while (at > 0 && h->pgs[at - 1] > pg)
        at--;
    memmove(h->pgs + at + 1, h->pgs + at, (h->count - at) * sizeof(*h->pgs));
    h->pgs[at] = pg;
    h->count++;
    p->load[osd] += UNIT;
}

static void let_go(struct placement *p, uint32_t osd, uint32_t pg)
{
    struct held *h = &p->held[osd];
    uint32_t *at = bsearch(&pg, h->pgs, h->count, sizeof(*h->pgs), compare_u32);

    check(at != NULL);
    h->count--;
    memmove(at, at + 1, (size_t)(h->pgs + h->count - at) * sizeof(*h->pgs));
    p->load[osd] -= UNIT;
}

/* Keep the members that may stay: known, with weight, one a domain, no more than wanted. */
static void keep_members(struct placement *p, uint32_t k)
{
    struct placement_pg old = p->pgs[k], *g = &p->pgs[k];

    g->count = 0;
    for (uint8_t i = 0; i < old.count && g->count < p->wanted; i++) {
        int32_t osd = find_osd(p, old.osds[i]);
        if (osd == NONE || p->osds[osd].weight == 0 || uses_domain(p, g, p->domain[osd], NONE))
            continue;
        g->osds[g->count++] = (uint32_t)osd;
        hold(p, (uint32_t)osd, k);
    }
}

/* The OSD furthest below its share in a domain that the PG does not use, leaving out its member
 * number `but`; equals by a mixed number, so that PGs do not all share the same partners. */
static int32_t best_for(const struct placement *p, const struct placement_pg *g, int but)
{
    int32_t best = NONE;
    int64_t best_over = INT64_MAX;
    uint64_t best_mix = UINT64_MAX;

    for (uint32_t i = 0; i < p->osds_count; i++) {
        int64_t now = over(p, i);
        if (now > best_over || p->osds[i].weight == 0)
            continue;
        uint64_t mix = mix64(g->id ^ p->mixed[i]);
        if ((now == best_over && mix >= best_mix) || uses_domain(p, g, p->domain[i], but))
            continue;
        best = (int32_t)i;
        best_over = now;
        best_mix = mix;
    }
    return best;
}

static void fill_members(struct placement *p, uint32_t k)
{
    struct placement_pg *g = &p->pgs[k];

    while (g->count < p->wanted) {
        int32_t osd = best_for(p, g, NONE);
        check(osd != NONE); /* wanted is at most the number of domains with weight */
        g->osds[g->count++] = (uint32_t)osd;
        hold(p, (uint32_t)osd, k);
    }
}

/*
 * Whoever has a whole PG too many passes it to the OSD furthest below its share, so that data moves
 * once. PGs are not taken in order (the factor is a prime): neighbours have the neighbouring objects
 * of an image, and a new OSD is not to get all of those.
 */
static void pass_on(struct placement *p)
{
    for (uint32_t n = 0; n < p->pgs_count; n++) {
        uint32_t k = (uint32_t)(n * UINT64_C(2654435761) % p->pgs_count);
        struct placement_pg *g = &p->pgs[k];
        for (int i = 0; i < g->count; i++) {
            uint32_t from = g->osds[i];
            int32_t to = over(p, from) < UNIT ? NONE : best_for(p, g, i);
            if (to == NONE || over(p, (uint32_t)to) >= 0)
                continue;
            let_go(p, from, k);
            hold(p, (uint32_t)to, k);
            g->osds[i] = (uint32_t)to;
        }
    }
}

/* ---- Search ---- */

/* May PG g, a member of which is OSD a, have b instead? With `order`: may b, a member, come first
 * in place of a? */
static bool may_move(const struct placement *p, const struct placement_pg *g, uint32_t a,
                     uint32_t b, bool order)
{
    int at = member_of(g, a);

    if (order)
        return at == 0 && member_of(g, b) > 0;
    return at != NONE && p->osds[b].weight > 0 && !uses_domain(p, g, p->domain[b], at);
}

static void move(struct placement *p, uint32_t k, uint32_t a, uint32_t b, bool order)
{
    struct placement_pg *g = &p->pgs[k];
    int at = member_of(g, a), other = member_of(g, b);

    check(at != NONE);
    g->osds[at] = b;
    if (order) {
        g->osds[other] = a;
        p->load[a] -= UNIT;
        p->load[b] += UNIT;
    } else {
        let_go(p, a, k);
        hold(p, b, k);
    }
}

static void search_begin(struct placement *p, uint32_t from)
{
    memset(p->rest_in, 0, p->domains_count * sizeof(*p->rest_in));
    p->rest_count = 0;
    for (uint32_t i = 0; i < p->osds_count; i++) {
        p->parent[i] = NONE;
        if (i == from || p->osds[i].weight == 0)
            continue;
        p->rest[p->rest_count++] = i;
        p->rest_in[p->domain[i]]++;
    }
    p->parent[from] = (int32_t)from;
    p->queue[0] = from;
    p->queued = 1;
}

/* PG k can move from a to b. */
static void found(struct placement *p, uint32_t k, uint32_t a, uint32_t b)
{
    p->parent[b] = (int32_t)a;
    p->via[b] = k;
    p->queue[p->queued++] = b;
}

/* Whom PG k can move to from a, until one is lighter than `below`: that one, or NONE. */
static int32_t find_others(struct placement *p, uint32_t k, uint32_t a, int64_t below)
{
    const struct placement_pg *g = &p->pgs[k];
    uint32_t left = p->rest_count, kept = 0;

    for (int i = 0; i < g->count; i++)
        left -= g->osds[i] == a ? 0 : p->rest_in[p->domain[g->osds[i]]];
    if (left == 0)
        return NONE;
    for (uint32_t r = 0; r < p->rest_count; r++) {
        uint32_t b = p->rest[r];
        if (!may_move(p, g, a, b, false)) {
            p->rest[kept++] = b;
            continue;
        }
        p->rest_in[p->domain[b]]--;
        found(p, k, a, b);
        if (over(p, b) < below)
            return (int32_t)b;
    }
    p->rest_count = kept;
    return NONE;
}

/* The same for who comes first. */
static int32_t find_members(struct placement *p, uint32_t k, uint32_t a, int64_t below)
{
    const struct placement_pg *g = &p->pgs[k];

    for (uint32_t b = 0; g->osds[0] == a && b != UINT32_MAX;) {
        b = UINT32_MAX;
        for (int i = 1; i < g->count; i++)
            b = p->parent[g->osds[i]] == NONE && g->osds[i] < b ? g->osds[i] : b;
        if (b == UINT32_MAX)
            break;
        found(p, k, a, b);
        if (over(p, b) < below)
            return (int32_t)b;
    }
    return NONE;
}

/* The nearest OSD that is more than one PG lighter than `from`, or NONE. */
static int32_t search(struct placement *p, uint32_t from, bool order)
{
    int64_t below = over(p, from) - UNIT;

    search_begin(p, from);
    for (uint32_t head = 0; head < p->queued; head++) {
        uint32_t a = p->queue[head];
        for (uint32_t h = 0; h < p->held[a].count; h++) {
            uint32_t k = p->held[a].pgs[h];
            int32_t to = order ? find_members(p, k, a, below) : find_others(p, k, a, below);
            if (to != NONE)
                return to;
        }
    }
    return NONE;
}

/* Moves along the path that search() found. A PG on it twice may no longer allow its second move:
 * then only the moves from there on to the end are made, and the loads say so. */
static void take_path(struct placement *p, uint32_t to, bool order)
{
    for (uint32_t b = to; p->parent[b] != (int32_t)b;) {
        uint32_t a = (uint32_t)p->parent[b];
        if (!may_move(p, &p->pgs[p->via[b]], a, b, order))
            return;
        move(p, p->via[b], a, b, order);
        b = a;
    }
}

/* Nobody is more than one PG lighter than `from`: there is nothing to search for. The search would
 * find so too, after it has looked at every PG for every OSD. */
static bool is_even(const struct placement *p, uint32_t from)
{
    for (uint32_t i = 0; i < p->osds_count; i++) {
        if (over(p, from) - over(p, i) > UNIT)
            return false;
    }
    return true;
}

/* Whom a search without a result came by finds nothing either, unless something moves first: nobody
 * else is within its reach, and it is not heavier. */
static void note_failure(struct placement *p, uint32_t moves)
{
    for (uint32_t i = 0; i < p->osds_count; i++) {
        if (p->parent[i] != NONE)
            p->failed_at[i] = moves;
    }
}

static void balance(struct placement *p, bool order)
{
    const uint32_t places = p->wanted > META_REPLICAS_MAX ? p->wanted : META_REPLICAS_MAX;
    uint32_t tries = 4 * p->pgs_count * places, moves = 1;

    memset(p->stuck, 0, p->osds_count * sizeof(*p->stuck));
    memset(p->failed_at, 0, p->osds_count * sizeof(*p->failed_at));
    for (; tries > 0; tries--) {
        int32_t from = NONE, to = NONE;
        for (uint32_t i = 0; i < p->osds_count; i++) {
            if (!p->stuck[i] && p->load[i] > 0 &&
                (from == NONE || over(p, i) > over(p, (uint32_t)from)))
                from = (int32_t)i;
        }
        if (from == NONE || is_even(p, (uint32_t)from))
            return;
        if (p->failed_at[from] != moves)
            to = search(p, (uint32_t)from, order);
        if (to != NONE) {
            take_path(p, (uint32_t)to, order);
            moves++;
        } else {
            p->stuck[from] = true;
            if (p->failed_at[from] != moves)
                note_failure(p, moves);
        }
    }
}

/* ---- Detours ---- */

static bool was_member(const struct placement *p, const struct placement_pg *old, uint32_t osd)
{
    for (uint8_t i = 0; i < old->count; i++) {
        if (old->osds[i] == p->osds[osd].id)
            return true;
    }
    return false;
}

/* PG j has gone from b to c. If b got another one for it that c can have, that one goes to c, and j stays. */
static bool goes_back(struct placement *p, const struct placement_pg *old, uint32_t j, uint32_t b,
                      uint32_t c)
{
    if (was_member(p, &old[j], c) || !may_move(p, &p->pgs[j], c, b, false))
        return false;
    for (uint32_t h = 0; h < p->held[b].count; h++) {
        uint32_t k = p->held[b].pgs[h];
        if (was_member(p, &old[k], b) || !may_move(p, &p->pgs[k], b, c, false))
            continue;
        move(p, k, b, c, false);
        move(p, j, c, b, false);
        return true;
    }
    return false;
}

/* Paths are the shortest one by one, and not together: what one moved from an OSD, a later one may replace there. */
static bool avoid_detours(struct placement *p, const struct placement_pg *old)
{
    bool any = false;

    for (uint32_t j = 0; j < p->pgs_count; j++) {
        for (uint8_t i = 0; i < old[j].count; i++) {
            int32_t b = find_osd(p, old[j].osds[i]);
            if (b == NONE || member_of(&p->pgs[j], (uint32_t)b) != NONE)
                continue;
            for (int m = 0; m < p->pgs[j].count; m++) {
                if (!goes_back(p, old, j, (uint32_t)b, p->pgs[j].osds[m]))
                    continue;
                any = true;
                break;
            }
        }
    }
    return any;
}

/* Each OSD should lead its part of the PGs it holds. */
static void balance_primaries(struct placement *p)
{
    if (p->wanted == 0)
        return;
    for (uint32_t i = 0; i < p->osds_count; i++) {
        p->share[i] = p->load[i] / p->wanted;
        p->load[i] = 0;
    }
    for (uint32_t k = 0; k < p->pgs_count; k++)
        p->load[p->pgs[k].osds[0]] += UNIT;
    balance(p, true);
}

/* Members by id again. Places that nothing else can fill stay with whom they had, so that an OSD
 * that comes back is still wanted. */
static void finish(struct placement *p, struct placement_pg *g, const struct placement_pg *old,
                   uint8_t replicas)
{
    for (uint8_t i = 0; i < old->count && g->count < replicas; i++) {
        int32_t osd = find_osd(p, old->osds[i]);
        if (osd != NONE && !uses_domain(p, g, p->domain[osd], NONE))
            g->osds[g->count++] = (uint32_t)osd;
    }
    for (uint8_t i = 0; i < g->count; i++)
        g->osds[i] = p->osds[g->osds[i]].id;
}

static void placement_open(struct placement *p)
{
    size_t n = p->osds_count + 1;

    p->domain = mem_zalloc(n * sizeof(*p->domain));
    p->mixed = mem_zalloc(n * sizeof(*p->mixed));
    p->share = mem_zalloc(n * sizeof(*p->share));
    p->load = mem_zalloc(n * sizeof(*p->load));
    p->held = mem_zalloc(n * sizeof(*p->held));
    p->parent = mem_zalloc(n * sizeof(*p->parent));
    p->via = mem_zalloc(n * sizeof(*p->via));
    p->queue = mem_zalloc(n * sizeof(*p->queue));
    p->rest = mem_zalloc(n * sizeof(*p->rest));
    p->rest_in = mem_zalloc(n * sizeof(*p->rest_in));
    p->stuck = mem_zalloc(n * sizeof(*p->stuck));
    p->failed_at = mem_zalloc(n * sizeof(*p->failed_at));
    for (uint32_t i = 0; i < p->osds_count; i++)
        p->mixed[i] = mix64(p->osds[i].id);
}

static void placement_close(struct placement *p)
{
    for (uint32_t i = 0; i < p->osds_count; i++)
        free(p->held[i].pgs);
    free(p->domain);
    free(p->mixed);
    free(p->share);
    free(p->load);
    free(p->held);
    free(p->parent);
    free(p->via);
    free(p->queue);
    free(p->rest);
    free(p->rest_in);
    free(p->stuck);
    free(p->failed_at);
}

uint32_t placement_domains(const struct placement_osd *osds, uint32_t osds_count)
{
    uint32_t *seen = mem_zalloc((osds_count + 1) * sizeof(*seen));
    uint32_t count = 0, domains = 0;

    for (uint32_t i = 0; i < osds_count; i++) {
        if (osds[i].weight > 0)
            seen[count++] = osds[i].domain;
    }
    qsort(seen, count, sizeof(*seen), compare_u32);
    for (uint32_t i = 0; i < count; i++)
        domains += i == 0 || seen[i] != seen[i - 1];
    free(seen);
    return domains;
}

void placement_run(const struct placement_osd *osds, uint32_t osds_count, struct placement_pg *pgs,
                   uint32_t pgs_count, uint8_t replicas)
{
    struct placement p = {
        .osds = osds, .osds_count = osds_count, .pgs = pgs, .pgs_count = pgs_count};
    uint32_t domains = placement_domains(osds, osds_count);
    bool is_new = true;

    check(replicas >= 1 && replicas <= META_MEMBERS_MAX);
    p.wanted = domains < replicas ? (uint8_t)domains : replicas;
    placement_open(&p);
    number_domains(&p);
    set_shares(&p);

    struct placement_pg *old = mem_zalloc((pgs_count + 1) * sizeof(*old));
    if (pgs_count > 0)
        memcpy(old, pgs, pgs_count * sizeof(*old));
    for (uint32_t k = 0; k < pgs_count; k++) {
        keep_members(&p, k);
        is_new = is_new && p.pgs[k].count == 0;
    }
    for (uint32_t k = 0; k < pgs_count; k++)
        fill_members(&p, k);
    if (!is_new) /* the first targets are as release 0.1 makes them */
        pass_on(&p);
    do /* another place for a PG may open a way */
        balance(&p, false);
    while (avoid_detours(&p, old));
    balance_primaries(&p);
    for (uint32_t k = 0; k < pgs_count; k++)
        finish(&p, &pgs[k], &old[k], replicas);

    free(old);
    placement_close(&p);
}
