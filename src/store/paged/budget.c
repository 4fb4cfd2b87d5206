#include "store/paged/budget.h"

#include "io/allocator.h"
#include "store/index/lookup.h"

enum {
    LOAD_FULL = 1 << 20, /* a generation has used its half of the memory, blocks or records */
    LOAD_SPARE = LOAD_FULL / 20, /* for writes that are under way, or trickle */
    LOAD_DUE = LOAD_FULL - LOAD_SPARE,
    /* While a checkpoint stalls, so many writes pass in each period, until they have used the spare load. */
    TRICKLE_WRITES = 8,
    TRICKLE_NS = 100 * 1000 * 1000,
    TRICKLE_RECORDS = 512, /* that any generation may reach in this way */
    RING_SPARE_PARTS = 4,  /* a checkpoint is also due with one part of the ring's slack left */
    /* For both generations: the log may take 45 % of the budget, and have a record for each kilobyte of it.
     * A longer log would lower write amplification slightly, but a start could then read more than the budget. */
    LOG_PERCENT = 45,
    BYTES_PER_RECORD = 1000,
    LOG_BLOCKS_MIN = 32 + 4 * PARITY_RUN, /* so that an idle store's parity causes no checkpoint */
    RECORDS_MIN = 64,
    VARIABLE_PARTS = 4, /* however high the fixed costs are, one part of the budget comes on top */
    CACHE_PARTS = 16,   /* the caches always get one part of the rest */
    SPARE_PARTS = 8, /* one is left to recovery, dedup records and the allocator's fragmentation */
    OBJECT_COST =
        sizeof(struct object) + 112, /* with its bucket, its place in a PG, and two changes */
    BACKGROUND_BYTES = 5 << 18,      /* the buffers of scrub, and those of defragmentation */
    MALLOC_OVERHEAD = 16,
    REVIEW_PARTS = 128, /* of the log: so often it is reviewed while no checkpoint runs */
    REVIEW_BLOCKS_MAX = 16,
    DIVIDE_BLOCKS = 256,
    TRIM_BYTES_MIN = 4 << 20,
};

#define UNLIMITED ((uint64_t)1 << 50)

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static uint64_t excess(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

/* ---- Memory ---- */

static uint64_t pool_bytes(const struct pool *p)
{
    return (uint64_t)p->fresh * p->item_size;
}

static uint64_t logdev_bytes(const struct logdev *j)
{
    return j != NULL
               ? j->size * (STORE_BLOCK + sizeof(*j->blocks) + sizeof(*j->items) + sizeof(void *))
               : 0;
}

static uint64_t fixed_bytes(const struct store *s)
{
    return sizeof(*s) + RECORD_BYTES_MAX +
           (uint64_t)STORE_BATCHES * STORE_BATCH_BLOCKS * STORE_BLOCK + pool_bytes(&s->rooms_pool) +
           pool_bytes(&s->transfers_pool) + pool_bytes(&s->gaps_pool) +
           pool_bytes(&s->records_pool) + s->freed.capacity * sizeof(struct freed) +
           space_fixed_bytes(s) + logdev_bytes(s->logdev) +
           (s->scrub != NULL ? BACKGROUND_BYTES : 0u) + (s->defrag != NULL ? BACKGROUND_BYTES : 0u);
}

static uint64_t index_bytes(const struct store *s)
{
    return slab_bytes(&s->objects) + slab_bytes(&s->works) + s->maps_bytes +
           (s->buckets_mask + 1) * sizeof(*s->buckets) + s->crowds_bytes + lookup_bytes(s) +
           s->dedups_count * (sizeof(struct dedup) + MALLOC_OVERHEAD) +
           s->clients.count * (sizeof(struct dedup_client) + MALLOC_OVERHEAD) +
           s->clients.mask * sizeof(void *) + changes_bytes(&s->changes) + space_delta_bytes(s);
}

/* The changes to the space rows take about a quarter as much as the maps. */
uint64_t budget_index_cost(const struct store *s)
{
    return (uint64_t)s->objects.count * OBJECT_COST + s->maps_bytes + s->maps_bytes / 4 +
           s->crowds_bytes + regions_bytes(s->usage->regions_count);
}

/* The budget that applies. */
static uint64_t configured_bytes(const struct store *s)
{
    return s->config.memory != 0 && !s->is_unmigrated ? least_of(s->config.memory, UNLIMITED)
                                                      : UNLIMITED;
}

static uint64_t variable_bytes(const struct store *s, uint64_t budget)
{
    return larger(excess(budget, fixed_bytes(s)), budget / VARIABLE_PARTS);
}

/* The caches borrow two thirds of what resident objects do not use. Memory that keeps changing hands
 * between pages and objects fragments the heap, which takes the rest. */
static void budget_divide(struct store *s)
{
    struct budget *b = &s->budget;
    const uint64_t variable = variable_bytes(s, configured_bytes(s));
    const uint64_t usable = variable - variable / SPARE_PARTS;

    b->cost_max = (usable - variable / CACHE_PARTS) / 2 + 1;
    b->divided_head = s->head;
    b->divided_cost = budget_index_cost(s);
    cache_set_limit(s, larger(excess(usable, index_bytes(s)) / 3 * 2, variable / CACHE_PARTS));
}

void budget_status(const struct store *s, struct store_status *out)
{
    out->index_bytes = index_bytes(s) + cache_bytes(s);
    out->memory_min_bytes = fixed_bytes(s);
    out->memory_bytes = out->memory_min_bytes + out->index_bytes;
    out->budget_bytes =
        s->config.memory != 0 ? out->memory_min_bytes + variable_bytes(s, s->config.memory) : 0;
    out->retained_bytes = s->retained_bytes;
}

/* ---- Pacing ---- */

/* Cleaning has moved the tail into this generation. Records are taken to be spread evenly over its blocks. */
static void budget_follow_tail(struct store *s)
{
    struct budget *b = &s->budget;
    const uint64_t blocks = s->head + 1 - b->first_block, passed = s->tail - b->first_block;

    b->first_record +=
        (uint64_t)((double)(s->seq_last - b->first_record) * (double)passed / (double)blocks);
    b->first_block = s->tail;
}

static uint64_t budget_log_load(const struct store *s)
{
    const struct budget *b = &s->budget;

    return larger((s->head + 1 - b->first_block) * LOAD_FULL / b->blocks_max,
                  (s->seq_last - b->first_record) * LOAD_FULL / b->records_max);
}

static uint64_t budget_load(const struct store *s)
{
    const struct budget *b = &s->budget;

    return larger(excess(budget_index_cost(s), b->old_cost) * LOAD_FULL / b->cost_max,
                  budget_log_load(s));
}

/* Writes get their generation and the ring's slack in step with the checkpoint, so they never wait for all of it. */
static void budget_pace(struct store *s, uint64_t load)
{
    struct budget *b = &s->budget;
    const bool is_paced = s->checkpoint.state != CHECKPOINT_IDLE && !MUTANT(store_paged_unpaced);
    const double progress = is_paced ? checkpoint_progress(s) : 1;
    const uint64_t share = larger(excess(LOAD_DUE, b->load_first), LOAD_SPARE / 2);
    const uint64_t allowed =
        is_paced ? b->load_first + (uint64_t)((double)share * progress) : LOAD_FULL;
    const bool is_ahead =
        load > allowed ||
        (is_paced && ring_slack(s) < (int64_t)((double)b->slack * (1 - progress)));
    const bool may_trickle =
        load < allowed + LOAD_SPARE || s->seq_last - b->first_record < TRICKLE_RECORDS;
    const uint64_t now = loop_turn_ns(s->loop);

    if (is_ahead == b->is_throttled && (!is_ahead || now < b->trickle_ns))
        return;
    b->trickle = is_ahead && b->is_throttled && may_trickle ? TRICKLE_WRITES : 0;
    b->trickle_ns = now + TRICKLE_NS;
    b->is_throttled = is_ahead;
    store_wake(s);
}

void budget_review(struct store *s)
{
    struct budget *b = &s->budget;
    const bool was_throttled = b->is_throttled, is_idle = s->checkpoint.state == CHECKPOINT_IDLE;

    const uint64_t cost = budget_index_cost(s);
    b->review_head =
        s->head + 1 +
        least_of(least_of(b->blocks_max, s->ring_limit) / REVIEW_PARTS, REVIEW_BLOCKS_MAX);
    if (!is_idle || s->head >= b->divided_head + DIVIDE_BLOCKS ||
        cost > b->divided_cost + b->cost_max / 64)
        budget_divide(s);
    if (b->old_cost > cost)
        b->old_cost = cost;
    if (s->tail > b->first_block)
        budget_follow_tail(s);
    const uint64_t load = budget_load(s);
    b->clean_permille = clean_is_possible(s) && clean_is_cheap(s)
                            ? larger(clean_urgency(s), budget_log_load(s) * 1000 / LOAD_FULL)
                            : 0;
    b->is_spent = is_idle && (load >= LOAD_DUE || (b->slack >= STORE_START_RESERVE &&
                                                   ring_slack(s) < b->slack / RING_SPARE_PARTS));
    if (!is_idle || was_throttled || b->is_spent)
        budget_pace(s, load);
}

/* A start reads the sums of lanes too, so they shorten the log, by half at most. */
static void budget_limit_log(struct store *s)
{
    const uint64_t bytes = configured_bytes(s) * LOG_PERCENT / 100;
    const uint64_t sums = least_of(catalog_sums_bytes(s), bytes / 2);

    s->budget.blocks_max = larger((bytes - sums) / STORE_BLOCK / 2, LOG_BLOCKS_MIN);
}

void budget_reset(struct store *s)
{
    struct budget *b = &s->budget;

    budget_limit_log(s);
    b->records_max = larger(configured_bytes(s) / BYTES_PER_RECORD / 2, RECORDS_MIN);
    b->first_block = larger(b->first_block, s->tail);
    b->review_head = 0;
    budget_divide(s);
    b->load_first = budget_load(s);
    b->slack = s->checkpoint.state != CHECKPOINT_IDLE
                   ? ring_slack(s)
                   : 2 * (int64_t)(ring_half(s->ring_limit) - clean_reserve(0));
}

void store_set_memory(struct store *s, uint64_t bytes)
{
    if (bytes == s->config.memory)
        return;
    s->config.memory = bytes;
    if (!s->is_started)
        return;
    budget_reset(s);
    store_wake(s);
}

/* ---- Generations ---- */

bool budget_may_keep_objects(const struct store *s)
{
    return budget_index_cost(s) < s->budget.cost_max / 2 && clean_is_cheap(s);
}

void budget_cut(struct store *s)
{
    struct budget *b = &s->budget;

    if (!s->checkpoint.keeps_objects)
        b->old_cost = budget_index_cost(s);
    b->first_block = s->checkpoint.cut;
    b->first_record = s->seq_last;
    b->load_first = s->checkpoint.keeps_objects ? budget_load(s) : 0;
    b->slack = ring_slack(s);
    b->is_throttled = false;
}

void budget_copied(struct store *s, uint64_t blocks, uint64_t records)
{
    s->budget.first_block += blocks;
    s->budget.first_record += records;
}

void budget_release(struct store *s, uint64_t cost)
{
    struct budget *b = &s->budget;

    b->needs_trim |= b->old_cost > 2 * b->cost_max + TRIM_BYTES_MIN && cost > 0;
    b->old_cost = excess(b->old_cost, cost);
}

void budget_end(struct store *s)
{
    struct budget *b = &s->budget;

    b->slack = ring_slack(s);
    b->review_head = 0;
    budget_limit_log(s);
    budget_divide(s);
    if (b->needs_trim)
        allocator_request_trim();
    b->needs_trim = false;
}
