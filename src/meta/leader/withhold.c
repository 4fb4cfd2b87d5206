/*
 * The search for new steps (withhold.h).
 *
 * The first trial uses the current steps, and is the baseline. To relieve disks, each further trial
 * adds one step to all that are too full, and the cheapest trial wins. If none is cheaper, the search
 * begins again with steps for only the fullest: that suits a cluster in which most disks are too full.
 *
 * To release disks, the second trial gives them their whole share, and each further one takes back
 * half of the rest from those that would then be too full.
 */

#include "meta/leader/withhold.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/pool.h"

enum {
    FULL = 1000,
    FILL_MAX = 20 * FULL,
    GAP_MIN = 30, /* between a disk and one that is much emptier */
    TRIALS_MAX = 96,
};

struct cost {
    uint64_t overflow; /* bytes */
    uint64_t crowding;
};

struct withhold_search {
    const struct withhold_model *model;
    enum withhold_goal goal;
    uint32_t trials;
    bool is_narrow; /* only the fullest disks get steps */
    /* The last trial. All arrays but pgs[] are by disk. */
    uint16_t *steps;
    struct placement_pg **pgs; /* by pool */
    uint64_t *bytes, *crowding;
    struct cost cost;
    /* The first trial. */
    uint64_t *first_bytes, *first_crowding;
    struct cost first_cost;
    /* The best trial. */
    uint16_t *best_steps;
    struct cost best_cost;
    uint64_t *best_bytes;
    /* Scratch space. */
    uint32_t *counts;
    bool *gets_step;
};

/* ---- Predictions ---- */

/* Returns disks_count if the OSD is not in the model. */
static uint32_t disk_index(const struct withhold_model *m, uint32_t id)
{
    uint32_t low = 0, high = m->disks_count;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        if (m->disks[middle].id < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low < m->disks_count && m->disks[low].id == id ? low : m->disks_count;
}

/* Sets counts[] to the number of the pool's PGs that the trial puts on each disk. */
static void count_pgs(struct withhold_search *s, uint32_t pool)
{
    const struct withhold_model *m = s->model;

    memset(s->counts, 0, (m->disks_count + 1) * sizeof(*s->counts));
    for (uint32_t k = 0; k < m->pools[pool].pgs_count; k++) {
        const struct placement_pg *g = &s->pgs[pool][k];
        for (uint8_t i = 0; i < g->count; i++)
            s->counts[disk_index(m, g->osds[i])]++;
    }
}

static uint32_t fill_with(const struct withhold_search *s, uint32_t disk, uint64_t more)
{
    const uint64_t capacity = s->model->disks[disk].capacity;
    const uint64_t fill = capacity > 0 ? (s->bytes[disk] + more) * FULL / capacity : 0;

    return fill < FILL_MAX ? (uint32_t)fill : FILL_MAX;
}

static uint32_t fill_of(const struct withhold_search *s, uint32_t disk)
{
    return fill_with(s, disk, 0);
}

static void predict_bytes(struct withhold_search *s)
{
    const struct withhold_model *m = s->model;
    bool *grows = mem_zalloc(m->disks_count + 1);

    for (uint32_t d = 0; d < m->disks_count; d++)
        s->bytes[d] = m->disks[d].other;
    for (uint32_t i = 0; i < m->pools_count; i++) {
        const struct withhold_pool *p = &m->pools[i];
        count_pgs(s, i);
        for (uint32_t d = 0; d < m->disks_count; d++) {
            if (s->counts[d] >= p->held[d])
                s->bytes[d] += p->used[d] + (s->counts[d] - p->held[d]) * p->pg_bytes;
            else
                s->bytes[d] += p->used[d] / p->held[d] * s->counts[d];
            grows[d] |= s->counts[d] > p->held[d] && p->pg_bytes > 0;
        }
    }
    for (uint32_t d = 0; d < m->disks_count; d++) {
        const uint64_t overfull = m->disks[d].capacity + m->disks[d].capacity / 100;
        if (m->disks[d].refuses_moves && grows[d] && s->bytes[d] < overfull)
            s->bytes[d] = overfull;
    }
    free(grows);
}

/* Every pool weighs the same in the crowding, so that one without data leaves full disks too. */
static void predict_cost(struct withhold_search *s)
{
    const struct withhold_model *m = s->model;

    s->cost = (struct cost){0};
    for (uint32_t d = 0; d < m->disks_count; d++) {
        if (fill_of(s, d) > FULL)
            s->cost.overflow += s->bytes[d] - m->disks[d].capacity;
        s->crowding[d] = 0;
    }
    for (uint32_t i = 0; i < m->pools_count; i++) {
        const uint64_t members = (uint64_t)m->pools[i].pgs_count * m->pools[i].rule.replicas;
        count_pgs(s, i);
        for (uint32_t d = 0; d < m->disks_count; d++) {
            const uint64_t over = fill_of(s, d) > WITHHOLD_HIGH ? fill_of(s, d) - WITHHOLD_HIGH : 0;
            const uint64_t part =
                s->counts[d] > 0 ? over * over * over * s->counts[d] / members : 0;
            s->crowding[d] += part;
            s->cost.crowding += part;
        }
    }
}

static bool cost_is_lower(struct cost a, struct cost b)
{
    return a.overflow != b.overflow ? a.overflow < b.overflow : a.crowding < b.crowding;
}

/* Plans each pool from its current targets, as the leader would with these steps. */
static void run_trial(struct withhold_search *s)
{
    const struct withhold_model *m = s->model;
    struct placement_osd *osds = mem_zalloc((m->disks_count + 1) * sizeof(*osds));

    for (uint32_t i = 0; i < m->pools_count; i++) {
        const struct withhold_pool *p = &m->pools[i];
        memcpy(osds, p->osds, m->disks_count * sizeof(*osds));
        memcpy(s->pgs[i], p->pgs, p->pgs_count * sizeof(*p->pgs));
        withhold_weights(osds, s->steps, m->disks_count, &p->rule);
        placement_run(osds, m->disks_count, s->pgs[i], p->pgs_count, &p->rule);
    }
    free(osds);
    predict_bytes(s);
    predict_cost(s);
    s->trials++;
}

static void keep_trial(struct withhold_search *s)
{
    memcpy(s->best_steps, s->steps, s->model->disks_count * sizeof(*s->steps));
    memcpy(s->best_bytes, s->bytes, s->model->disks_count * sizeof(*s->bytes));
    s->best_cost = s->cost;
}

static void keep_first_trial(struct withhold_search *s)
{
    memcpy(s->first_bytes, s->bytes, s->model->disks_count * sizeof(*s->bytes));
    memcpy(s->first_crowding, s->crowding, s->model->disks_count * sizeof(*s->crowding));
    s->first_cost = s->cost;
    keep_trial(s);
}

/* ---- Relieving disks ---- */

/* A disk that could take one more PG of a pool. */
struct destination {
    uint32_t disk;
    uint32_t fill; /* with that PG */
};

static int compare_destinations(const void *a, const void *b)
{
    const struct destination *x = a, *y = b;

    if (x->fill != y->fill)
        return x->fill < y->fill ? -1 : 1;
    return (x->disk > y->disk) - (x->disk < y->disk);
}

/* Emptiest first. Returns how many there are. */
static uint32_t list_destinations(const struct withhold_search *s, const struct withhold_pool *p,
                                  struct destination *out)
{
    uint32_t count = 0;

    for (uint32_t d = 0; d < s->model->disks_count; d++) {
        const struct withhold_disk *disk = &s->model->disks[d];
        const uint32_t fill = fill_with(s, d, p->pg_bytes);
        if (p->osds[d].weight > 0 && disk->is_current && !disk->refuses_moves && fill < FULL)
            out[count++] = (struct destination){d, fill};
    }
    qsort(out, count, sizeof(*out), compare_destinations);
    return count;
}

/* It has half as much free space again. So the fuller a disk is, the smaller a difference counts. */
static bool is_much_emptier(const struct destination *to, uint32_t fill)
{
    const uint32_t gap = fill < FULL - 2 * GAP_MIN ? (FULL - fill) / 2 : GAP_MIN;

    return to->fill + gap <= fill;
}

static bool may_get_step(const struct withhold_search *s, uint32_t disk)
{
    return disk < s->model->disks_count && s->model->disks[disk].is_current &&
           s->steps[disk] < WITHHOLD_STEPS_MAX && fill_of(s, disk) > WITHHOLD_HIGH;
}

/* Does the pool's rule let `to` replace `from` among the PG's members? */
static bool may_replace(const struct withhold_model *m, const struct withhold_pool *p,
                        const struct placement_pg *g, uint32_t from, uint32_t to)
{
    uint32_t neighbours = 0;

    for (uint8_t i = 0; i < g->count; i++) {
        const uint32_t d = disk_index(m, g->osds[i]);
        if (d == from || d == m->disks_count || p->osds[d].domain != p->osds[to].domain)
            continue;
        if (p->osds[d].host == p->osds[to].host)
            return false;
        neighbours++;
    }
    return neighbours == 0 || neighbours < p->rule.per_domain;
}

/* Marks the disks from which a PG of the pool could move. Returns whether it marked any. */
static bool mark_sources(struct withhold_search *s, uint32_t pool, const struct destination *to,
                         uint32_t to_count)
{
    const struct withhold_pool *p = &s->model->pools[pool];
    bool has_marked = false;

    for (const struct placement_pg *g = s->pgs[pool]; g < s->pgs[pool] + p->pgs_count; g++) {
        for (uint8_t i = 0; i < g->count; i++) {
            const uint32_t d = disk_index(s->model, g->osds[i]);
            if (!may_get_step(s, d) || (has_marked && s->gets_step[d]))
                continue;
            uint32_t k = 0;
            while (k < to_count && is_much_emptier(&to[k], fill_of(s, d)) &&
                   !may_replace(s->model, p, g, d, to[k].disk))
                k++;
            if (k < to_count && is_much_emptier(&to[k], fill_of(s, d)))
                s->gets_step[d] = has_marked = true;
        }
    }
    return has_marked;
}

/*
 * The pool's other full disks get a step too, even those without a PG of it. Otherwise its PGs would move
 * there, and so would those of a pool that has only full disks.
 */
static void mark_peers(struct withhold_search *s, const struct withhold_pool *p,
                       const struct destination *emptiest)
{
    for (uint32_t d = 0; d < s->model->disks_count; d++) {
        if (p->osds[d].weight > 0 && may_get_step(s, d) &&
            is_much_emptier(emptiest, fill_of(s, d)) &&
            s->steps[d] < s->steps[emptiest->disk] + WITHHOLD_STEPS_EMPTY)
            s->gets_step[d] = true;
    }
}

/* Sets gets_step[] by rule W1. Returns false if no PG has somewhere to go. */
static bool mark_full_disks(struct withhold_search *s)
{
    const struct withhold_model *m = s->model;
    struct destination *to = mem_zalloc((m->disks_count + 1) * sizeof(*to));
    bool has_marked = false;

    memset(s->gets_step, 0, m->disks_count);
    for (uint32_t i = 0; i < m->pools_count; i++) {
        if (!mark_sources(s, i, to, list_destinations(s, &m->pools[i], to)))
            continue;
        if (!s->is_narrow)
            mark_peers(s, &m->pools[i], &to[0]);
        has_marked = true;
    }
    free(to);
    return has_marked;
}

static void keep_fullest_marks(struct withhold_search *s)
{
    uint32_t most = 0;

    for (uint32_t d = 0; d < s->model->disks_count; d++) {
        if (s->gets_step[d] && fill_of(s, d) > most)
            most = fill_of(s, d);
    }
    most = most < FULL ? most : FULL;
    for (uint32_t d = 0; d < s->model->disks_count; d++)
        s->gets_step[d] &= fill_of(s, d) + GAP_MIN / 3 >= most;
}

/* Begins the narrow search, unless that is over too, or the broad one has a result. */
static bool begin_again(struct withhold_search *s)
{
    if (s->is_narrow || s->trials == 1 || withhold_search_result(s) != NULL)
        return false;
    s->is_narrow = true;
    s->trials = 0;
    memcpy(s->steps, s->model->steps, s->model->disks_count * sizeof(*s->steps));
    return true;
}

/* Would the trial still be better than the first if the data grew or shrank a little (W2)? */
static bool gains_clearly(const struct withhold_search *s)
{
    uint64_t added = 0;

    if (s->cost.overflow < s->first_cost.overflow)
        return true;
    for (uint32_t d = 0; d < s->model->disks_count; d++) {
        if (s->bytes[d] > s->first_bytes[d] && fill_of(s, d) > WITHHOLD_BRIM)
            return false;
        if (s->crowding[d] > s->first_crowding[d])
            added += s->crowding[d] - s->first_crowding[d];
    }
    return s->cost.crowding + added / 2 < s->first_cost.crowding;
}

static bool relieve_next(struct withhold_search *s)
{
    if (cost_is_lower(s->cost, s->best_cost) && gains_clearly(s))
        keep_trial(s);
    if (s->trials == TRIALS_MAX || !mark_full_disks(s))
        return begin_again(s);
    if (s->is_narrow)
        keep_fullest_marks(s);
    for (uint32_t d = 0; d < s->model->disks_count; d++)
        s->steps[d] += s->gets_step[d];
    return true;
}

/* ---- Releasing disks ---- */

static bool may_lose_steps(const struct withhold_search *s, uint32_t disk)
{
    return s->steps[disk] > 0 && s->model->disks[disk].is_current &&
           fill_of(s, disk) < WITHHOLD_LOW;
}

static bool release_next(struct withhold_search *s)
{
    const struct withhold_model *m = s->model;
    bool has_changed = false, fills_a_disk = false;

    for (uint32_t d = 0; d < m->disks_count; d++) {
        const uint16_t before = s->steps[d];
        if (s->trials == 1 && may_lose_steps(s, d))
            s->steps[d] = 0;
        else if (fill_of(s, d) >= WITHHOLD_LOW)
            s->steps[d] = (uint16_t)((before + m->steps[d] + 1) / 2);
        has_changed |= s->steps[d] != before;
        fills_a_disk |= fill_of(s, d) >= WITHHOLD_LOW && s->bytes[d] > s->best_bytes[d];
    }
    if (!has_changed && !fills_a_disk && !cost_is_lower(s->best_cost, s->cost))
        keep_trial(s);
    return has_changed;
}

/* ---- The search ---- */

static bool has_work(struct withhold_search *s)
{
    if (s->goal == WITHHOLD_RELIEVE)
        return mark_full_disks(s);
    for (uint32_t d = 0; d < s->model->disks_count; d++) {
        if (may_lose_steps(s, d))
            return true;
    }
    return false;
}

/* Takes off the steps that all disks in use have in common, which changes no weight. */
static void drop_common_steps(struct withhold_search *s)
{
    const struct withhold_model *m = s->model;
    uint16_t common = WITHHOLD_STEPS_MAX;

    for (const struct withhold_pool *p = m->pools; p < m->pools + m->pools_count; p++) {
        for (uint32_t d = 0; d < m->disks_count; d++) {
            if (p->osds[d].weight > 0 && s->best_steps[d] < common)
                common = s->best_steps[d];
        }
    }
    for (uint32_t d = 0; d < m->disks_count; d++)
        s->best_steps[d] = s->best_steps[d] > common ? s->best_steps[d] - common : 0;
}

struct withhold_search *withhold_search_open(const struct withhold_model *m,
                                             enum withhold_goal goal)
{
    struct withhold_search *s = mem_zalloc(sizeof(*s));
    const size_t disks = m->disks_count + 1;

    *s = (struct withhold_search){
        .model = m,
        .goal = goal,
        .steps = mem_zalloc(disks * sizeof(*s->steps)),
        .pgs = mem_zalloc((m->pools_count + 1) * sizeof(struct placement_pg *)),
        .bytes = mem_zalloc(disks * sizeof(*s->bytes)),
        .crowding = mem_zalloc(disks * sizeof(*s->crowding)),
        .first_crowding = mem_zalloc(disks * sizeof(*s->first_crowding)),
        .first_bytes = mem_zalloc(disks * sizeof(*s->first_bytes)),
        .best_steps = mem_zalloc(disks * sizeof(*s->best_steps)),
        .best_bytes = mem_zalloc(disks * sizeof(*s->best_bytes)),
        .counts = mem_zalloc(disks * sizeof(*s->counts)),
        .gets_step = mem_zalloc(disks),
    };
    memcpy(s->steps, m->steps, m->disks_count * sizeof(*s->steps));
    for (uint32_t i = 0; i < m->pools_count; i++) {
        s->pgs[i] = mem_zalloc((m->pools[i].pgs_count + 1) * sizeof(**s->pgs));
        memcpy(s->pgs[i], m->pools[i].pgs, m->pools[i].pgs_count * sizeof(**s->pgs));
    }
    predict_bytes(s);
    if (has_work(s))
        return s;
    withhold_search_close(s);
    return NULL;
}

bool withhold_search_step(struct withhold_search *s)
{
    check(s->trials < TRIALS_MAX);
    run_trial(s);
    if (s->trials == 1)
        keep_first_trial(s);
    if (s->goal == WITHHOLD_RELIEVE ? relieve_next(s) : release_next(s) && s->trials < TRIALS_MAX)
        return true;
    drop_common_steps(s);
    return false;
}

const uint16_t *withhold_search_result(const struct withhold_search *s)
{
    const size_t size = s->model->disks_count * sizeof(*s->best_steps);

    return memcmp(s->best_steps, s->model->steps, size) != 0 ? s->best_steps : NULL;
}

void withhold_search_close(struct withhold_search *s)
{
    for (uint32_t i = 0; i < s->model->pools_count; i++)
        free(s->pgs[i]);
    free(s->steps);
    free(s->pgs);
    free(s->bytes);
    free(s->crowding);
    free(s->first_crowding);
    free(s->first_bytes);
    free(s->best_steps);
    free(s->best_bytes);
    free(s->counts);
    free(s->gets_step);
    free(s);
}

void withhold_model_free(struct withhold_model *m)
{
    for (struct withhold_pool *p = m->pools; p < m->pools + m->pools_count; p++) {
        free(p->osds);
        free(p->held);
        free(p->used);
        free(p->pgs);
    }
    free(m->disks);
    free(m->steps);
    free(m->pools);
    *m = (struct withhold_model){0};
}
