#include "store/paged/catalog.h"

#include <errno.h>
#include <stdlib.h>

#include "store/index/lookup.h"
#include "store/log/replay.h"
#include "store/paged/pages.h"

struct encoded_row {
    struct tree_key key;
    uint32_t len;
    uint8_t value[];
};

struct snapshot {
    struct encoded_row **rows; /* by key */
    size_t count, capacity, next;
    uint64_t bytes;
    uint64_t sums_bytes; /* of the items of kind KEY_SUM */
};

struct catalog {
    struct snapshot previous, current;
    uint64_t groups_without_sums; /* while it is loaded */
};

static void snapshot_push(struct snapshot *snapshot, const struct tree_item *item)
{
    struct encoded_row *row = mem_zalloc(sizeof(*row) + item->value.len);

    row->key = item->key;
    row->len = (uint32_t)item->value.len;
    memcpy(row->value, item->value.base, row->len);
    if (snapshot->count == snapshot->capacity) {
        snapshot->capacity = 2 * snapshot->capacity + 16;
        snapshot->rows =
            mem_realloc(snapshot->rows, snapshot->capacity * sizeof(struct encoded_row *));
    }
    snapshot->rows[snapshot->count++] = row;
    snapshot->bytes += sizeof(struct encoded_row *) + sizeof(*row) + row->len;
    if (key_kind(&item->key) == KEY_SUM)
        snapshot->sums_bytes += tree_item_size(item);
}

static void snapshot_clear(struct snapshot *snapshot)
{
    for (size_t i = 0; i < snapshot->count; i++)
        free(snapshot->rows[i]);
    free(snapshot->rows);
    *snapshot = (struct snapshot){0};
}

void catalog_init(struct store *s)
{
    s->catalog = mem_zalloc(sizeof(*s->catalog));
}

void catalog_free(struct store *s)
{
    snapshot_clear(&s->catalog->previous);
    snapshot_clear(&s->catalog->current);
    free(s->catalog);
}

uint64_t catalog_bytes(const struct store *s)
{
    return s->catalog->previous.bytes + s->catalog->current.bytes;
}

uint64_t catalog_sums_bytes(const struct store *s)
{
    return s->catalog->current.sums_bytes;
}

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

uint64_t catalog_charge(const struct store *s)
{
    const uint64_t objects = s->objects_count + s->tombstones_count, lanes = s->placement->lanes;
    const uint64_t roots = s->usage->roots.count, pools = smaller(s->placement->pools.count, roots);
    const uint64_t rows =
        pools + roots + s->usage->images.count + 3 * unknown_count(s) + s->drops_count;

    return rows * (TREE_ITEM_HEADER + sizeof(struct tally)) +
           smaller(objects, lanes / CATALOG_LANES + pools) * (TREE_ITEM_HEADER + 8) +
           smaller(objects, lanes) * 4;
}

/* A bit for each lane that the next tree has entries in. */
static uint64_t lanes_in_use(const struct lane_group *group)
{
    uint64_t lanes = 0;

    for (uint32_t k = 0; group != NULL && k < CATALOG_LANES; k++)
        lanes |= (uint64_t)(group->entries[TALLY_STORED][k] != 0) << k;
    return lanes;
}

/* ---- Loading ---- */

static void load_lanes(struct store *s, const struct catalog_row *row)
{
    struct lane_group *group =
        placement_get_group(s, placement_get_pool(s, row->lane.pool), row->lane.group);

    for (enum tally_kind which = 0; which < TALLY_KINDS; which++)
        memcpy(group->entries[which], row->lane.entries, sizeof(row->lane.entries));
    s->catalog->groups_without_sums++;
}

/* Returns false if the row is of lanes that have no entries. */
static bool load_sums(struct store *s, const struct catalog_row *row)
{
    const struct pool_use *pool = placement_find_pool(s, row->sums.pool);
    struct lane_group *group =
        pool != NULL ? placement_find_group(pool, row->sums.group * CATALOG_LANES) : NULL;

    if (group == NULL || (row->sums.known & ~lanes_in_use(group)) != 0)
        return false;
    for (enum tally_kind which = 0; which < TALLY_KINDS; which++)
        memcpy(group->sums[which], row->sums.lanes, sizeof(row->sums.lanes));
    group->tainted |= lanes_in_use(group) & ~row->sums.known;
    s->catalog->groups_without_sums--;
    return true;
}

int catalog_load_row(struct store *s, const struct tree_item *item)
{
    struct catalog_row row;

    if (catalog_row_decode(item, &row) != 0)
        return -EBADMSG;
    switch (row.kind) {
    case KEY_ROOT:
        usage_get_root(s, row.root.id, row.root.pool)->kind = row.root.kind;
        break;
    case KEY_IMAGE:
        if (usage_find_root(s, row.image.id) == NULL)
            return -EBADMSG;
        usage_load(s, row.image.id, row.image.tally, 1);
        cache_start_cold(s);
        break;
    case KEY_LANE:
        load_lanes(s, &row);
        break;
    case KEY_SUM:
        if (!load_sums(s, &row))
            return -EBADMSG;
        break;
    case KEY_UNKNOWN:
        unknown_add(s, &row.range);
        break;
    case KEY_POOL:
        placement_set_pool(s, &row.pool);
        break;
    case KEY_DROP:
        replay_add_drop(s, row.drop);
        break;
    case KEY_ENTRY:
    case KEY_MARKER:
    case KEY_DATA_ROW:
    case KEY_PAGE_ROW:
    case KEY_RESOLVED:
        return -EBADMSG;
    }
    snapshot_push(&s->catalog->current, item);
    return 0;
}

int catalog_loaded(struct store *s)
{
    s->placement->is_uncounted = s->catalog->groups_without_sums > 0;
    list_for_each (l, &s->placement->all_pools) {
        const struct pool_use *pool = container_of(l, struct pool_use, in_all);
        if (pool->groups_count > 0 && !pool->is_set)
            return -EBADMSG;
    }
    list_for_each (l, &s->usage->all_roots) {
        if (!container_of(l, struct root_use, in_all)->pool->is_set)
            return -EBADMSG;
    }
    return 0;
}

/* ---- Storing ---- */

static void seal_row(struct store *s, const struct catalog_row *row)
{
    uint8_t value[CATALOG_VALUE_MAX];
    const struct tree_item item = catalog_row_encode(row, value);

    snapshot_push(&s->catalog->current, &item);
}

static void seal_root(struct store *s, const struct root_use *root)
{
    const size_t before = s->catalog->current.count;

    list_for_each (l, &root->images) {
        const struct image_use *image = container_of(l, struct image_use, in_root);
        const struct tally *stored = &image->tallies[TALLY_STORED];
        if (stored->entries > 0)
            seal_row(s, &(struct catalog_row){KEY_IMAGE, .image = {image->by_id.key, *stored}});
    }
    if (s->catalog->current.count > before)
        seal_row(s, &(struct catalog_row){KEY_ROOT, .root = {(uint32_t)root->by_id.key,
                                                             root->pool->lanes.pool, root->kind}});
}

/* The sums are not charged to admission, or an upgrade could overfill a disk's quota (T10). If they
 * do not fit, none is stored, and the next start counts them again. */
static bool sums_may_be_stored(const struct store *s)
{
    uint64_t bytes = 0;

    if (s->placement->is_uncounted && !MUTANT(store_sum_is_stored_uncounted))
        return false;
    list_for_each (l, &s->placement->all_pools) {
        const struct pool_use *pool = container_of(l, struct pool_use, in_all);
        for (uint32_t i = 0; i < pool->groups_count; i++) {
            const uint64_t lanes = (uint64_t)__builtin_popcountll(lanes_in_use(pool->groups[i]));
            bytes += lanes > 0 ? TREE_ITEM_HEADER + 8 + lanes * sizeof(struct lane_sum) : 0;
        }
    }
    return s->checkpoint.next_roots[TREE_OBJECTS].charge + 2 * bytes <= pages_charge_max(s);
}

static void seal_sums(struct store *s, const struct pool_use *pool, uint32_t index)
{
    const struct lane_group *group = pool->groups[index];
    struct catalog_row row = {
        KEY_SUM, .sums = {pool->lanes.pool, index, .known = lanes_in_use(group) & ~group->tainted}};

    memcpy(row.sums.lanes, group->sums[TALLY_STORED], sizeof(row.sums.lanes));
    seal_row(s, &row);
}

static void seal_pool(struct store *s, const struct pool_use *pool, bool has_sums)
{
    const size_t before = s->catalog->current.count;

    for (uint32_t i = 0; i < pool->groups_count; i++) {
        if (lanes_in_use(pool->groups[i]) == 0)
            continue;
        struct catalog_row row = {KEY_LANE, .lane = {.pool = pool->lanes.pool, .group = i}};
        memcpy(row.lane.entries, pool->groups[i]->entries[TALLY_STORED], sizeof(row.lane.entries));
        seal_row(s, &row);
        if (has_sums)
            seal_sums(s, pool, i);
    }
    if (s->catalog->current.count > before)
        seal_row(s, &(struct catalog_row){KEY_POOL, .pool = pool->lanes});
}

/* The tail will pass their records. Of each PG, only the lowest version matters, and the lowest of each later boot. */
static void seal_drops(struct store *s)
{
    const struct store_drop *last = NULL;

    for (uint64_t i = 0; i < s->drops_count; i++) {
        const struct store_drop *d = &s->drops[i];
        if (last != NULL && d->pg == last->pg && d->boot <= last->boot)
            continue;
        seal_row(s, &(struct catalog_row){KEY_DROP, .drop = *d});
        last = d;
    }
}

static int row_compare(const void *a, const void *b)
{
    const struct encoded_row *const *x = a, *const *y = b;

    return tree_key_compare(&(*x)->key, &(*y)->key);
}

void catalog_seal(struct store *s)
{
    struct catalog *c = s->catalog;
    const struct unknown_range *range = NULL;
    const bool has_sums = sums_may_be_stored(s);

    check(c->previous.rows == NULL);
    c->previous = c->current;
    c->previous.next = 0;
    c->current = (struct snapshot){0};
    list_for_each (l, &s->usage->all_roots)
        seal_root(s, container_of(l, struct root_use, in_all));
    list_for_each (l, &s->placement->all_pools)
        seal_pool(s, container_of(l, struct pool_use, in_all), has_sums);
    while ((range = unknown_next(s, range)) != NULL && !MUTANT(store_paged_loss_is_forgotten))
        seal_row(s, &(struct catalog_row){KEY_UNKNOWN, .range = *range});
    seal_drops(s);
    if (c->current.count > 0)
        qsort(c->current.rows, c->current.count, sizeof(struct encoded_row *), row_compare);
}

static const struct encoded_row *snapshot_peek(const struct snapshot *snapshot)
{
    return snapshot->next < snapshot->count ? snapshot->rows[snapshot->next] : NULL;
}

int catalog_next_change(struct store *s, struct tree_change *out)
{
    struct catalog *c = s->catalog;

    for (;;) {
        const struct encoded_row *old = snapshot_peek(&c->previous),
                                 *row = snapshot_peek(&c->current);
        if (old != NULL && (row == NULL || tree_key_less(&old->key, &row->key))) {
            c->previous.next++;
            *out = (struct tree_change){.item.key = old->key, .kind = TREE_REMOVE};
            return 1;
        }
        if (row == NULL)
            break;
        c->current.next++;
        if (old != NULL && !tree_key_less(&row->key, &old->key)) {
            c->previous.next++;
            if (old->len == row->len && memcmp(old->value, row->value, row->len) == 0)
                continue;
        }
        *out = (struct tree_change){.item = {row->key, {row->value, row->len}}, .kind = TREE_PUT};
        return 1;
    }
    snapshot_clear(&c->previous);
    return 0;
}
