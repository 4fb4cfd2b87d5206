#include "store/index/placement.h"

#include <errno.h>
#include <stdlib.h>

#include "store/index/lookup.h"

void placement_init(struct store *s)
{
    s->placement = mem_zalloc(sizeof(*s->placement));
    hash_init(&s->placement->pools, 16);
    list_init(&s->placement->all_pools);
}

void placement_free(struct store *s)
{
    for (struct list *l; (l = list_pop(&s->placement->all_pools)) != NULL;) {
        struct pool_use *pool = container_of(l, struct pool_use, in_all);
        for (uint32_t i = 0; i < pool->groups_count; i++)
            free(pool->groups[i]);
        free(pool->groups);
        free(pool);
    }
    hash_deinit(&s->placement->pools);
    free(s->placement);
}

/* ---- Pools ---- */

struct pool_use *placement_find_pool(const struct store *s, uint32_t id)
{
    struct hash_link *l = hash_find(&s->placement->pools, id);

    return l != NULL ? container_of(l, struct pool_use, by_id) : NULL;
}

struct pool_use *placement_get_pool(struct store *s, uint32_t id)
{
    struct pool_use *pool = placement_find_pool(s, id);

    if (pool != NULL)
        return pool;
    pool = mem_zalloc(sizeof(*pool));
    pool->lanes.pool = id;
    list_init(&pool->in_all);
    list_push(&s->placement->all_pools, &pool->in_all);
    hash_insert(&s->placement->pools, &pool->by_id, id);
    s->placement->bytes += sizeof(*pool);
    return pool;
}

void placement_set_pool(struct store *s, const struct lanes *lanes)
{
    struct pool_use *pool = placement_get_pool(s, lanes->pool);

    if (pool->lanes.odd != lanes->odd || pool->lanes.run_shift != lanes->run_shift) {
        if (pool->is_set && pool->groups_count > 0)
            return;
        pgs_unsort(s, pool);
    }
    s->placement->lanes +=
        (uint64_t)(lanes->odd << lanes->bits) - (pool->lanes.odd << pool->lanes.bits);
    pool->lanes = *lanes;
    pool->is_set = true;
    for (uint32_t i = 0; i < lanes->pg_count && pool->groups_count > 0; i++) {
        const uint64_t pg = (uint64_t)lanes->pool << 32 | i;
        if (placement_count(pool, pg) > 0)
            trim_reset(&pgs_get(s, pg)->trim);
    }
}

void store_set_pool(struct store *s, uint32_t pool, uint32_t turn, uint32_t pg_count,
                    uint32_t run_shift)
{
    struct pool_use *use = placement_get_pool(s, pool);
    struct lanes lanes;

    if (!lanes_init(&lanes, pool, turn, pg_count, run_shift))
        return;
    if (use->is_current && memcmp(&use->lanes, &lanes, sizeof(lanes)) == 0)
        return;
    placement_set_pool(s, &lanes);
    use->is_current = true;
    checkpoint_retry(s);
}

/* ---- Objects ---- */

static bool depends_on_kind(const struct store_id *id)
{
    return id->object >> STORE_FILE_SHIFT != 0;
}

static enum store_root_kind root_kind(const struct store *s, const struct root_use *root,
                                      uint64_t image)
{
    if (root != NULL && root->kind != STORE_ROOT_UNKNOWN)
        return root->kind;
    return s->config.root_kind != NULL ? s->config.root_kind(s->config.arg, image)
                                       : STORE_ROOT_IMAGE;
}

bool placement_decide(struct store *s, const struct pool_use *pool, const struct store_id *id)
{
    if (!pool->is_set || !depends_on_kind(id))
        return true;
    struct root_use *root = usage_find_root(s, id->image);
    if (s->open != NULL) /* the owner has no map to ask yet */
        return root != NULL && root->kind != STORE_ROOT_UNKNOWN;
    const enum store_root_kind kind = root_kind(s, root, id->image);
    if (root != NULL)
        root->kind = kind;
    return kind != STORE_ROOT_UNKNOWN;
}

uint64_t placement_place(const struct store *s, const struct pool_use *pool,
                         const struct store_id *id)
{
    const bool is_volume = depends_on_kind(id) && root_kind(s, usage_find_root(s, id->image),
                                                            id->image) != STORE_ROOT_IMAGE;

    return lanes_place(&pool->lanes, is_volume, id);
}

uint32_t placement_lane(const struct store *s, const struct pool_use *pool,
                        const struct store_id *id)
{
    return pool->is_set ? lanes_lane(&pool->lanes, placement_place(s, pool, id)) : 0;
}

bool placement_is_known(struct store *s, const struct pool_use *pool, const struct store_id *id)
{
    const struct root_use *root = usage_find_root(s, id->image);

    return pool->is_set && root != NULL && root->pool == pool && placement_decide(s, pool, id);
}

bool placement_matches(struct store *s, const struct object *o)
{
    const struct pg *pg = s->pgs->by_index[o->pg];

    return placement_is_known(s, pg->pool, &o->id) && placement_pg(s, &o->id) == pg->id;
}

static struct pool_use *pool_of(const struct store *s, const struct store_id *id)
{
    const struct root_use *root = usage_find_root(s, id->image);

    check(root != NULL && root->pool->is_set);
    return root->pool;
}

uint64_t placement_pg(const struct store *s, const struct store_id *id)
{
    const struct pool_use *pool = pool_of(s, id);

    return lanes_pg(&pool->lanes, placement_place(s, pool, id));
}

struct tree_key placement_entry_key(const struct store *s, const struct store_id *id)
{
    const struct pool_use *pool = pool_of(s, id);

    return key_of_entry(pool->lanes.pool, placement_lane(s, pool, id), id);
}

struct tree_key placement_marker_key(const struct store *s, const struct store_id *id)
{
    return key_of_marker(placement_lane(s, pool_of(s, id), id), id);
}

bool store_key_of(struct store *s, uint64_t pg, const struct store_id *id, struct store_key *out)
{
    const struct pool_use *pool = placement_find_pool(s, (uint32_t)(pg >> 32));

    if (pool == NULL || !pool->is_set || !placement_decide(s, pool, id))
        return false;
    *out = key_export(key_of_entry(pool->lanes.pool, placement_lane(s, pool, id), id));
    return true;
}

void placement_put(const struct store *s, const struct store_id *id, uint8_t out[PLACEMENT_BYTES])
{
    const struct lanes *lanes = &pool_of(s, id)->lanes;

    put_u32(out, lanes->pool);
    put_u32(out + 4, lanes->turn);
    put_u32(out + 8, lanes->pg_count);
    put_u16(out + 12, (uint16_t)lanes->run_shift);
    put_u16(out + 14, (uint16_t)usage_find_root(s, id->image)->kind);
}

int placement_replay(struct store *s, const struct store_id *id, const uint8_t in[PLACEMENT_BYTES])
{
    const uint16_t kind = get_u16(in + 14);
    struct lanes lanes;

    if (!lanes_init(&lanes, get_u32(in), get_u32(in + 4), get_u32(in + 8), get_u16(in + 12)) ||
        lanes.pg_count > CATALOG_PGS_MAX || kind > STORE_ROOT_VOLUME ||
        (kind == STORE_ROOT_UNKNOWN && depends_on_kind(id)))
        return -EBADMSG;
    struct root_use *root = usage_get_root(s, id->image, lanes.pool);
    root->pool = placement_get_pool(s, lanes.pool);
    if (!root->pool->is_set)
        placement_set_pool(s, &lanes);
    if (root->kind == STORE_ROOT_UNKNOWN)
        root->kind = (enum store_root_kind)kind;
    return 0;
}

/* ---- Counters ---- */

struct lane_group *placement_get_group(struct store *s, struct pool_use *pool, uint32_t index)
{
    if (index >= pool->groups_count) {
        const size_t more = (index + 1 - pool->groups_count) * sizeof(struct lane_group *);
        pool->groups = mem_realloc(pool->groups, (index + 1) * sizeof(struct lane_group *));
        memset(pool->groups + pool->groups_count, 0, more);
        pool->groups_count = index + 1;
        s->placement->bytes += more;
    }
    if (pool->groups[index] == NULL) {
        pool->groups[index] = mem_zalloc(sizeof(struct lane_group));
        s->placement->bytes += sizeof(struct lane_group);
    }
    return pool->groups[index];
}

void placement_tally(struct store *s, const struct store_id *id, enum tally_kind which,
                     struct lane_sum sum, int sign)
{
    struct pool_use *pool = pool_of(s, id);
    const uint64_t place = placement_place(s, pool, id);
    const uint32_t lane = lanes_lane(&pool->lanes, place);
    struct lane_group *group = placement_get_group(s, pool, lane / CATALOG_LANES);

    group->entries[which][lane % CATALOG_LANES] += (uint32_t)sign;
    lane_sum_add(&group->sums[which][lane % CATALOG_LANES], sum, sign);
    if (which == TALLY_PAGED_OUT && sign > 0)
        pgs_get(s, lanes_pg(&pool->lanes, place));
}

void placement_recount_begin(struct store *s)
{
    lane_sums_forget(s, TALLY_PAGED_OUT);
    s->placement->is_uncounted = false;
    list_for_each (l, &s->placement->all_pools) {
        const struct pool_use *pool = container_of(l, struct pool_use, in_all);
        for (uint32_t i = 0; i < pool->groups_count; i++) {
            struct lane_group *group = pool->groups[i];
            for (uint32_t k = 0; group != NULL && k < CATALOG_LANES; k++) {
                group->recounted |= (uint64_t)(group->entries[TALLY_STORED][k] > 0) << k;
                group->entries[TALLY_STORED][k] -= group->entries[TALLY_PAGED_OUT][k];
                group->entries[TALLY_PAGED_OUT][k] = 0;
                group->tainted = 0;
            }
        }
    }
}

struct lane_group *placement_find_group(const struct pool_use *pool, uint32_t lane)
{
    return lane / CATALOG_LANES < pool->groups_count ? pool->groups[lane / CATALOG_LANES] : NULL;
}

uint64_t placement_count(const struct pool_use *pool, uint64_t pg)
{
    uint64_t count = 0;

    if (pool->groups_count == 0)
        return 0;
    const struct lane_range range = lanes_of_pg(&pool->lanes, pg);
    for (uint32_t lane = range.first; lane < range.end; lane++) {
        const struct lane_group *group = placement_find_group(pool, lane);
        if (group != NULL)
            count += group->entries[TALLY_PAGED_OUT][lane % CATALOG_LANES];
        else
            lane |= CATALOG_LANES - 1;
    }
    return count;
}

bool placement_may_have_entries(const struct pool_use *pool, uint64_t pg)
{
    const struct lane_range range = lanes_of_pg(&pool->lanes, pg);

    for (uint32_t lane = range.first; lane < range.end; lane++) {
        const struct lane_group *group = placement_find_group(pool, lane);
        const uint32_t k = lane % CATALOG_LANES;
        if (group != NULL &&
            (group->entries[TALLY_STORED][k] > 0 || bitmap_has(&group->recounted, k)))
            return true;
    }
    return false;
}
