#include "store/index/order.h"

#include <stdlib.h>

#include "store/index/lookup.h"

/* ---- Keys ---- */

struct order_key order_key_make(enum order_kind kind, uint32_t lane, const struct store_id *id)
{
    if (kind == ORDER_BY_MARKER)
        return (struct order_key){
            {id->image, (uint64_t)lane << 32 | id->object >> 32, (uint32_t)id->object}};
    return (struct order_key){{(uint64_t)lane << 32 | store_layer_root(id->image), id->object,
                               store_layer_number(id->image)}};
}

struct order_key order_key_of(const struct order *order, const struct store_id *id)
{
    return order_key_make(order->kind, placement_lane(order->store, order->pool, id), id);
}

/* The last word has only 32 bits, so nothing carries. */
struct order_key order_key_after(struct order_key key)
{
    key.words[2]++;
    return key;
}

/* ---- Chunks ---- */

struct keyed_handle {
    struct order_key key;
    uint32_t handle;
};

static struct order_key chunk_key(const struct order *order, const struct order_chunk *c,
                                  uint32_t i)
{
    return order_key_of(order, &object_at(order->store, c->handles[i])->id);
}

/* A binary insertion sort, since most of a chunk is usually in order already. */
static void chunk_sort(const struct order *order, struct order_chunk *c)
{
    struct keyed_handle items[ORDER_CHUNK_OBJECTS];
    uint8_t sorted[ORDER_CHUNK_OBJECTS];
    const uint32_t count = c->count;

    if (c->is_sorted)
        return;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t low = 0, high = i;
        items[i] = (struct keyed_handle){chunk_key(order, c, i), c->handles[i]};
        for (uint32_t middle = i - 1; low < high; middle = (low + high) / 2) {
            if (order_key_less(&items[sorted[middle]].key, &items[i].key))
                low = middle + 1;
            else
                high = middle;
        }
        memmove(sorted + low + 1, sorted + low, i - low);
        sorted[low] = (uint8_t)i;
    }
    for (uint32_t i = 0; i < count; i++)
        c->handles[i] = items[sorted[i]].handle;
    c->is_sorted = true;
}

static void chunk_append(const struct order *order, struct order_chunk *c, uint32_t handle)
{
    const struct store *s = order->store;

    check(c->count < ORDER_CHUNK_OBJECTS);
    c->handles[c->count++] = handle;
    c->is_sorted = false;
    c->newest = ORDER_NEWEST_STALE;
    if (order->kind == ORDER_BY_ENTRY)
        object_at(s, handle)->pg_place = ORDER_PLACED | slab_handle(&s->pgs->chunks, c);
}

static void chunk_move(const struct order *order, struct order_chunk *from, uint16_t keep,
                       struct order_chunk *to)
{
    for (uint32_t i = keep; i < from->count; i++)
        chunk_append(order, to, from->handles[i]);
    from->count = keep;
    from->newest = ORDER_NEWEST_STALE;
}

/* An object with work may change unannounced, so its chunk stays stale. */
static void chunk_summarize(const struct store *s, struct order_chunk *c)
{
    uint64_t newest = 0;

    c->has_tombstones = false;
    for (uint32_t i = 0; i < c->count; i++) {
        const struct object *o = object_at(s, c->handles[i]);
        if (o->work != 0 || (o->version == 0 && !o->trimmed))
            return;
        newest = o->version > newest ? o->version : newest;
        c->has_tombstones = c->has_tombstones || (o->deleted && !o->trimmed);
    }
    c->newest = newest;
}

/* ---- Fences ---- */

static uint32_t fence_find(const struct order *order, const struct order_key *key)
{
    uint32_t low = 0, high = order->count;

    while (high - low > 1) {
        const uint32_t middle = (low + high) / 2;
        if (order_key_less(key, &order->fences[middle].first))
            high = middle;
        else
            low = middle;
    }
    return low;
}

static struct order_chunk *fence_insert(struct order *order, uint32_t at, struct order_key first)
{
    struct pgs *pgs = order->store->pgs;
    struct order_chunk *c = slab_take(&pgs->chunks);

    check(c != NULL);
    if (order->count == order->capacity) {
        const uint32_t more = order->capacity / 2 + 1;
        order->capacity += more;
        order->fences = mem_realloc(order->fences, order->capacity * sizeof(*order->fences));
        pgs->bytes += more * sizeof(*order->fences);
    }
    memmove(order->fences + at + 1, order->fences + at,
            (order->count++ - at) * sizeof(*order->fences));
    order->fences[at] = (struct order_fence){first, c};
    return c;
}

static void fence_remove(struct order *order, uint32_t at)
{
    slab_put(&order->store->pgs->chunks, order->fences[at].chunk);
    memmove(order->fences + at, order->fences + at + 1,
            (--order->count - at) * sizeof(*order->fences));
}

/* Joins a chunk to its predecessor, if together they are at most half full. */
static void fence_merge(struct order *order, uint32_t at)
{
    if (at == 0 || at >= order->count)
        return;
    struct order_chunk *left = order->fences[at - 1].chunk, *right = order->fences[at].chunk;
    if (left->count + right->count > ORDER_CHUNK_OBJECTS / 2)
        return;
    chunk_move(order, right, 0, left);
    fence_remove(order, at);
}

/* ---- The set ---- */

void order_insert(struct order *order, struct object *o)
{
    const struct order_key key = order_key_of(order, &o->id);
    const uint32_t at = fence_find(order, &key);
    struct order_chunk *c =
        order->count == 0 ? fence_insert(order, 0, key) : order->fences[at].chunk;
    const uint16_t half = ORDER_CHUNK_OBJECTS / 2;

    chunk_append(order, c, slab_handle(&order->store->objects, o));
    if (c->count < ORDER_CHUNK_OBJECTS)
        return;
    chunk_sort(order, c);
    chunk_move(order, c, half, fence_insert(order, at + 1, chunk_key(order, c, half)));
}

void order_remove(struct order *order, const struct object *o)
{
    const struct order_key key = order_key_of(order, &o->id);
    const uint32_t at = fence_find(order, &key), handle = slab_handle(&order->store->objects, o);
    struct order_chunk *c = order->fences[at].chunk;
    uint32_t i = 0;

    while (i < c->count && c->handles[i] != handle)
        i++;
    check(i < c->count);
    memmove(c->handles + i, c->handles + i + 1, (--c->count - i) * sizeof(*c->handles));
    c->newest = ORDER_NEWEST_STALE;
    if (c->count == 0)
        fence_remove(order, at);
    else
        fence_merge(order, at + 1);
    fence_merge(order, at);
}

void order_clear(struct order *order)
{
    while (order->count > 0)
        fence_remove(order, order->count - 1);
    order->store->pgs->bytes -= order->capacity * sizeof(*order->fences);
    free(order->fences);
    order->fences = NULL;
    order->capacity = 0;
}

/* ---- Scans ---- */

struct order_scan order_seek(const struct order *order, const struct order_key *from)
{
    struct order_scan scan = {.order = order, .fence = fence_find(order, from)};

    if (order->count == 0)
        return scan;
    struct order_chunk *c = order->fences[scan.fence].chunk;
    chunk_sort(order, c);
    for (uint32_t high = c->count; scan.index < high;) {
        const uint32_t middle = (scan.index + high) / 2;
        const struct order_key key = chunk_key(order, c, middle);
        if (order_key_less(&key, from))
            scan.index = middle + 1;
        else
            high = middle;
    }
    return scan;
}

static bool scan_skips(const struct order_scan *scan, struct order_chunk *c)
{
    if (scan->version_min == 0 && !scan->wants_tombstones)
        return false;
    check(scan->order->kind == ORDER_BY_ENTRY);
    if (c->newest == ORDER_NEWEST_STALE)
        chunk_summarize(scan->order->store, c);
    return c->newest != ORDER_NEWEST_STALE &&
           (c->newest < scan->version_min || (scan->wants_tombstones && !c->has_tombstones));
}

struct object *order_next(struct order_scan *scan)
{
    for (; scan->fence < scan->order->count; scan->fence++, scan->index = 0) {
        struct order_chunk *c = scan->order->fences[scan->fence].chunk;
        if (scan->index == c->count || (scan->index == 0 && scan_skips(scan, c)))
            continue;
        chunk_sort(scan->order, c);
        return object_at(scan->order->store, c->handles[scan->index++]);
    }
    return NULL;
}
