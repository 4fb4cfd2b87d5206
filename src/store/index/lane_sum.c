#include "store/index/lane_sum.h"

#include "store/index/lookup.h"

enum { LANE_RESIDENTS_MAX = 4 * STORE_LIST_STEP }; /* a lane is summed up in one turn of the loop */

static_assert((int)STORE_PG_LANES_MAX == (int)LANES_MIN, "a PG has at most 2^lanes.bits lanes");

/* ---- One object ---- */

struct lane_sum lane_sum_of_entry(const struct store_id *id, const struct entry *e,
                                  const struct layout *l)
{
    const uint32_t crc_mask = e->shard == 0 ? UINT32_MAX : 0;
    uint64_t blocks = 0, slots = 0;

    for (uint32_t b = 0; b < l->count; b++) {
        if (l->slots[b] == 0)
            continue;
        blocks =
            (blocks ^ ((uint64_t)(b + 1) << 32 | (l->crcs[b] & crc_mask))) * 0x9e3779b97f4a7c15;
        blocks ^= blocks >> 32;
        slots += l->slots[b] != SLOT_ZEROS;
    }
    if ((e->deleted && !MUTANT(store_sum_has_tombstones)) || e->version == 0)
        return (struct lane_sum){.slots = slots};
    const uint64_t hash = mix64(mix64(mix64(mix64(id->image) ^ id->object) ^ e->version) ^ blocks);
    return (struct lane_sum){slots, hash * (2u * e->shard + 1)};
}

struct lane_sum lane_sum_of_object(const struct object *o)
{
    struct layout l;

    object_read(o, &l);
    return lane_sum_of_entry(&o->id, &(struct entry){o->version, (uint8_t)o->shard, o->deleted},
                             &l);
}

/* ---- Entries ---- */

void lane_sums_forget(struct store *s, enum tally_kind which)
{
    list_for_each (l, &s->placement->all_pools) {
        const struct pool_use *pool = container_of(l, struct pool_use, in_all);
        for (uint32_t i = 0; i < pool->groups_count; i++) {
            struct lane_group *group = pool->groups[i];
            for (uint32_t k = 0; group != NULL && k < CATALOG_LANES; k++) {
                const struct lane_sum sum = group->sums[which][k];
                lane_sum_add(&group->sums[TALLY_STORED][k], sum, -1);
                lane_sum_add(&group->sums[TALLY_PAGED_OUT][k], sum, -1);
            }
        }
    }
}

bool lane_sums_add_entry(struct store *s, const struct tree_item *entry)
{
    const struct pool_use *pool = placement_find_pool(s, key_pool(&entry->key));
    const uint32_t lane = key_lane(&entry->key);
    struct lane_group *group = pool != NULL ? placement_find_group(pool, lane) : NULL;
    const struct store_id id = key_id(&entry->key);
    struct layout l;

    if (group == NULL)
        return false;
    const struct entry e = entry_decode(entry->value, &l);
    const struct lane_sum sum = lane_sum_of_entry(&id, &e, &l);
    for (enum tally_kind which = 0; which < TALLY_KINDS; which++)
        lane_sum_add(&group->sums[which][lane % CATALOG_LANES], sum, 1);
    return true;
}

void lane_sums_taint(struct store *s, const struct unknown_range *range)
{
    const struct pool_use *pool = placement_find_pool(s, range->pool);

    if (pool == NULL || MUTANT(store_sum_outlives_loss))
        return;
    for (uint32_t lane = 0; lane < pool->groups_count * CATALOG_LANES; lane++) {
        struct lane_group *group = placement_find_group(pool, lane);
        const struct tree_key first = key_of_lane(range->pool, lane),
                              end = key_of_lane(range->pool, lane + 1);
        if (group != NULL && tree_key_less(&range->first, &end) &&
            tree_key_less(&first, &range->end))
            group->tainted |= (uint64_t)1 << lane % CATALOG_LANES;
    }
}

/* ---- Questions ---- */

static struct lane_range lanes_of(const struct store *s, uint64_t pg)
{
    const struct pool_use *pool = placement_find_pool(s, (uint32_t)(pg >> 32));

    return pool != NULL && pool->is_current ? lanes_of_pg(&pool->lanes, pg)
                                            : (struct lane_range){0};
}

uint32_t store_pg_lanes(struct store *s, uint64_t pg)
{
    const struct lane_range lanes = lanes_of(s, pg);

    return lanes.end - lanes.first;
}

bool store_has_sums(struct store *s, uint64_t pg)
{
    const struct lane_range lanes = lanes_of(s, pg);

    return lanes.first < lanes.end && !s->placement->is_uncounted && store_unknown(s, pg) == 0;
}

bool store_lanes_hold(struct store *s, uint64_t pg, const struct store_lanes *set,
                      const struct store_id *id)
{
    const struct pool_use *pool = placement_find_pool(s, (uint32_t)(pg >> 32));
    const struct lane_range lanes = lanes_of(s, pg);

    if (lanes.first == lanes.end || !placement_decide(s, pool, id))
        return false;
    const uint32_t lane = placement_lane(s, pool, id);
    return lane >= lanes.first && lane < lanes.end && store_lanes_have(set, lane - lanes.first);
}

static struct order_scan residents_from(const struct pg *pg, uint32_t lane)
{
    const struct order_key key = order_key_make(ORDER_BY_ENTRY, lane, &(struct store_id){0});

    return order_seek(&pg->orders[ORDER_BY_ENTRY], &key);
}

/* A resident object belongs to the PG that is recorded in it, so until a split is over it may lie outside the PG's lanes. */
static bool residents_are_in(const struct store *s, const struct pg *pg, struct lane_range lanes)
{
    struct order_scan all = residents_from(pg, 0), beyond = residents_from(pg, lanes.end);
    const struct object *first = order_next(&all);

    return pg->unsorted_count == 0 && order_next(&beyond) == NULL &&
           (first == NULL || placement_lane(s, pg->pool, &first->id) >= lanes.first);
}

/* A lost entry stays counted. So a lane without paged-out entries has lost none, and its sum is zero.
 * The entries of other PGs that share the lane count too: they can make sums differ, but never equal. */
static struct store_lane_sum sum_paged_out(const struct store *s, const struct pool_use *pool,
                                           uint32_t lane)
{
    const struct lane_group *group = placement_find_group(pool, lane);
    const uint32_t k = lane % CATALOG_LANES;

    if (group == NULL || group->entries[TALLY_PAGED_OUT][k] == 0)
        return (struct store_lane_sum){.is_known = true};
    const struct lane_sum sum = group->sums[TALLY_PAGED_OUT][k];
    return (struct store_lane_sum){.slots = sum.slots,
                                   .digest = sum.digest,
                                   .is_known = !s->placement->is_uncounted &&
                                               !bitmap_has(&group->tainted, k)};
}

static void sum_add_resident(const struct store *s, const struct object *o,
                             struct store_lane_sum *out)
{
    const struct work *x = object_work(s, o);
    const struct prepared *p = x != NULL ? x->prepared : NULL;
    struct lane_sum sum = {0};
    struct layout l;

    if (x != NULL && x->deferred > 0) { /* its version shows, but its blocks do not */
        out->is_known = false;
    } else if (p != NULL) {
        prepared_read(o, p, &l);
        sum = lane_sum_of_entry(&o->id, &(struct entry){p->version, (uint8_t)o->shard, p->deleted},
                                &l);
        out->has_prepared = true;
    } else if (!object_is_hidden(s, o) && !MUTANT(store_sum_lacks_ring)) {
        sum = lane_sum_of_object(o);
    }
    out->slots += sum.slots;
    out->digest += sum.digest;
}

/* Returns how many objects it has looked at. */
static uint32_t sum_add_residents(const struct store *s, const struct pg *pg, uint32_t lane,
                                  struct store_lane_sum *out)
{
    struct order_scan scan = residents_from(pg, lane);
    uint32_t count = 0;

    for (const struct object *o; out->is_known && (o = order_next(&scan)) != NULL &&
                                 placement_lane(s, pg->pool, &o->id) == lane;) {
        sum_add_resident(s, o, out);
        out->is_known &= ++count <= LANE_RESIDENTS_MAX;
    }
    return count;
}

uint32_t store_lane_sums(struct store *s, uint64_t pg_id, uint32_t first,
                         struct store_lane_sum *out, uint32_t out_max)
{
    const struct pool_use *pool = placement_find_pool(s, (uint32_t)(pg_id >> 32));
    const struct lane_range lanes = lanes_of(s, pg_id);
    struct pg *pg = pgs_find(s, pg_id);
    uint32_t count = 0;

    if (first >= lanes.end - lanes.first ||
        (pg != NULL && pgs_sort(s, pg, STORE_LIST_STEP) > 0 && pg->unsorted_count > 0))
        return 0;
    const bool may_know = s->failed == 0 && store_unknown(s, pg_id) == 0 &&
                          (pg == NULL || residents_are_in(s, pg, lanes));
    for (uint32_t lane = lanes.first + first, looked = 0;
         lane < lanes.end && count < out_max && looked < STORE_LIST_STEP; lane++) {
        struct store_lane_sum sum = sum_paged_out(s, pool, lane);
        sum.is_known &= may_know;
        if (pg != NULL)
            looked += sum_add_residents(s, pg, lane, &sum);
        out[count++] = sum.is_known ? sum : (struct store_lane_sum){0};
    }
    return count;
}

/* Newton's iteration doubles the correct bits of the inverse, of which the factor itself has three. */
uint64_t store_digest_without_shard(uint64_t digest, uint32_t shard)
{
    const uint64_t factor = 2 * (uint64_t)shard + 1;
    uint64_t inverse = factor;

    for (uint32_t bits = 3; bits < 64; bits *= 2)
        inverse *= 2 - factor * inverse;
    return digest * inverse;
}
