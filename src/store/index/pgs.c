#include "store/index/pgs.h"

#include <stdlib.h>

#include "store/index/lookup.h"

enum { UNSORTED_MAX = 256 }; /* so that peering after a failure has little to sort */

void pgs_init(struct store *s)
{
    s->pgs = mem_zalloc(sizeof(*s->pgs));
    hash_init(&s->pgs->by_id, 64);
    slab_init(&s->pgs->chunks, ORDER_CHUNK_SIZE);
}

uint64_t pgs_bytes(const struct store *s)
{
    return s->pgs->bytes + (uint64_t)s->pgs->chunks.count * ORDER_CHUNK_SIZE;
}

struct pg *pgs_find(const struct store *s, uint64_t id)
{
    struct hash_link *l = hash_find(&s->pgs->by_id, id);

    return l == NULL ? NULL : container_of(l, struct pg, by_id);
}

struct pg *pgs_get(struct store *s, uint64_t id)
{
    struct pgs *pgs = s->pgs;
    struct pg *pg = pgs_find(s, id);
    uint32_t index = pgs->first_free;

    if (pg != NULL)
        return pg;
    while (index < pgs->capacity && pgs->by_index[index] != NULL)
        index++;
    if (index == pgs->capacity) {
        pgs->capacity = index == 0 ? 64 : 2 * index;
        pgs->by_index = mem_realloc(pgs->by_index, pgs->capacity * sizeof(struct pg *));
        memset(pgs->by_index + index, 0, (pgs->capacity - index) * sizeof(struct pg *));
    }
    pg = mem_zalloc(sizeof(*pg));
    pg->id = id;
    pg->index = index;
    pg->pool = placement_get_pool(s, (uint32_t)(id >> 32));
    for (enum order_kind kind = 0; kind < ORDER_KINDS; kind++)
        pg->orders[kind] = (struct order){.store = s, .pool = pg->pool, .kind = kind};
    list_init(&pg->trim.in_queue);
    pgs->by_index[index] = pg;
    pgs->first_free = index + 1;
    pgs->bytes += sizeof(*pg);
    hash_insert(&pgs->by_id, &pg->by_id, id);
    return pg;
}

static void pg_free(struct pgs *pgs, struct pg *pg)
{
    for (enum order_kind kind = 0; kind < ORDER_KINDS; kind++)
        order_clear(&pg->orders[kind]);
    list_remove(&pg->trim.in_queue);
    hash_remove(&pgs->by_id, &pg->by_id);
    pgs->by_index[pg->index] = NULL;
    if (pg->index < pgs->first_free)
        pgs->first_free = pg->index;
    pgs->bytes -= sizeof(*pg) + pg->unsorted_capacity * sizeof(*pg->unsorted);
    free(pg->unsorted);
    free(pg);
}

void pgs_free(struct store *s)
{
    struct pgs *pgs = s->pgs;

    for (uint32_t i = 0; i < pgs->capacity; i++) {
        if (pgs->by_index[i] != NULL)
            pg_free(pgs, pgs->by_index[i]);
    }
    free(pgs->by_index);
    hash_deinit(&pgs->by_id);
    slab_deinit(&pgs->chunks);
    free(pgs);
}

/* ---- Sorting ---- */

static void unsorted_resize(struct store *s, struct pg *pg)
{
    s->pgs->bytes -= pg->unsorted_capacity * sizeof(*pg->unsorted);
    pg->unsorted_capacity = pg->unsorted_count + pg->unsorted_count / 4 + 16;
    pg->unsorted = mem_realloc(pg->unsorted, pg->unsorted_capacity * sizeof(*pg->unsorted));
    s->pgs->bytes += pg->unsorted_capacity * sizeof(*pg->unsorted);
}

static void unsorted_push(struct store *s, struct pg *pg, struct object *o)
{
    if (pg->unsorted_count == pg->unsorted_capacity)
        unsorted_resize(s, pg);
    o->pg_place = pg->unsorted_count++;
    pg->unsorted[o->pg_place] = slab_handle(&s->objects, o);
}

/* The last one takes its place, so a walk from the end misses none. */
static void unsorted_remove(struct store *s, struct pg *pg, const struct object *o)
{
    const uint32_t last = pg->unsorted[--pg->unsorted_count];

    check(object_at(s, pg->unsorted[o->pg_place]) == o);
    pg->unsorted[o->pg_place] = last;
    object_at(s, last)->pg_place = o->pg_place;
    if (pg->unsorted_capacity / 2 > pg->unsorted_count + UNSORTED_MAX)
        unsorted_resize(s, pg);
}

uint32_t pgs_sort(struct store *s, struct pg *pg, uint32_t limit)
{
    const uint32_t before = pg->unsorted_count;

    for (uint32_t i = before; i > 0 && before - i < limit; i--) {
        struct object *o = object_at(s, pg->unsorted[i - 1]);
        if (!placement_decide(s, pg->pool, &o->id))
            continue;
        unsorted_remove(s, pg, o);
        for (enum order_kind kind = 0; kind < ORDER_KINDS; kind++)
            order_insert(&pg->orders[kind], o);
    }
    return before - pg->unsorted_count;
}

void pgs_unsort(struct store *s, const struct pool_use *pool)
{
    for (uint32_t i = 0; i < s->pgs->capacity; i++) {
        struct pg *pg = s->pgs->by_index[i];
        if (pg == NULL || pg->pool != pool)
            continue;
        struct order_scan scan = {.order = &pg->orders[ORDER_BY_ENTRY]};
        for (struct object *o; (o = order_next(&scan)) != NULL;)
            unsorted_push(s, pg, o);
        for (enum order_kind kind = 0; kind < ORDER_KINDS; kind++)
            order_clear(&pg->orders[kind]);
    }
}

/* ---- Objects ---- */

static bool pg_is_empty(struct store *s, const struct pg *pg)
{
    return pg->objects == 0 && placement_count(pg->pool, pg->id) == 0 &&
           store_unknown(s, pg->id) == 0;
}

void pgs_add(struct store *s, struct object *o, uint64_t id)
{
    struct pg *pg = pgs_get(s, id);

    check(pg->index <= PG_INDEX_MAX);
    if (pg->unsorted_count >= UNSORTED_MAX && pg->pool->is_current)
        pgs_sort(s, pg, 2);
    o->pg = pg->index & PG_INDEX_MAX;
    unsorted_push(s, pg, o);
    pg->objects++;
}

void pgs_remove(struct store *s, struct object *o)
{
    struct pg *pg = s->pgs->by_index[o->pg];

    if ((o->pg_place & ORDER_PLACED) == 0) {
        unsorted_remove(s, pg, o);
    } else {
        for (enum order_kind kind = 0; kind < ORDER_KINDS; kind++)
            order_remove(&pg->orders[kind], o);
    }
    o->pg_place = 0;
    pg->objects--;
    if (pg_is_empty(s, pg))
        pg_free(s->pgs, pg);
}

void pgs_touch(struct store *s, const struct object *o)
{
    if ((o->pg_place & ORDER_PLACED) == 0 || MUTANT(store_paged_stale_summary))
        return;
    struct order_chunk *c = slab_at(&s->pgs->chunks, o->pg_place & ~ORDER_PLACED, ORDER_CHUNK_SIZE);
    c->newest = ORDER_NEWEST_STALE;
}

uint64_t object_pg(const struct store *s, const struct object *o)
{
    if (o->pg_place == CACHE_PLACE)
        return placement_pg(s, &o->id);
    return s->pgs->by_index[o->pg]->id;
}

void object_set_pg(struct store *s, struct object *o, uint64_t pg)
{
    if (s->pgs->by_index[o->pg]->id == pg)
        return;
    dedup_rekey(s, o, pg);
    pgs_remove(s, o);
    pgs_add(s, o, pg);
}

bool store_next_pg(struct store *s, uint32_t *place, uint64_t *pg_id)
{
    while (*place < s->pgs->capacity) {
        const struct pg *pg = s->pgs->by_index[(*place)++];
        if (pg != NULL && !pg_is_empty(s, pg)) {
            *pg_id = pg->id;
            return true;
        }
    }
    return false;
}

uint32_t store_count(struct store *s, uint64_t pg_id)
{
    const struct pg *pg = pgs_find(s, pg_id);
    const uint64_t count = pg == NULL ? 0 : pg->objects + placement_count(pg->pool, pg_id);

    return count < UINT32_MAX ? (uint32_t)count : UINT32_MAX;
}

bool store_has_paged_out(struct store *s, uint64_t pg_id)
{
    const struct pg *pg = pgs_find(s, pg_id);

    return pg != NULL && placement_count(pg->pool, pg_id) > 0;
}

/* ---- Splits ---- */

/* Unsorted objects come first, since they may be sorted in meanwhile. *place - 1 of them are left. */
static struct object *split_next(struct store *s, struct pg *pg, uint32_t *place)
{
    const struct order *order = &pg->orders[ORDER_BY_ENTRY];

    if (*place == 0)
        pg->split_from = (struct order_key){0};
    if (*place == 0 || *place > pg->unsorted_count)
        *place = pg->unsorted_count + 1;
    if (*place > 1)
        return object_at(s, pg->unsorted[--*place - 1]);
    struct order_scan scan = order_seek(order, &pg->split_from);
    struct object *o = order_next(&scan);
    if (o != NULL)
        pg->split_from = order_key_after(order_key_of(order, &o->id));
    return o;
}

bool store_split(struct store *s, uint64_t pg_id, uint32_t *place, uint32_t *looks,
                 uint64_t (*pg_of)(void *arg, const struct store_id *id, uint64_t pg), void *arg)
{
    for (struct pg *pg; (pg = pgs_find(s, pg_id)) != NULL;
         --*looks) { /* it goes with its last object */
        if (*looks == 0)
            return false;
        struct object *o = split_next(s, pg, place);
        if (o == NULL)
            break;
        const bool is_known = placement_is_known(s, pg->pool, &o->id);
        object_set_pg(s, o, is_known ? placement_pg(s, &o->id) : pg_of(arg, &o->id, pg_id));
    }
    checkpoint_retry(s);
    return true;
}
