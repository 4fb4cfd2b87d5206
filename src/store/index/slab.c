#include "store/index/slab.h"

#include <stdlib.h>
#include <string.h>

#include "base/pool.h"

/* In place of a chunk's first item. */
struct chunk {
    uint32_t index; /* first, for slab_handle() */
    uint32_t used;
    uint32_t fresh; /* items from here on were never given out */
    uint32_t free;  /* the first free item; each begins with the number of the next */
    struct list in_open;
};

void slab_init(struct slab *a, uint32_t item_size)
{
    check(item_size >= sizeof(struct chunk) && item_size <= 4096 &&
          (item_size & (item_size - 1)) == 0);
    *a = (struct slab){.item_shift = (uint32_t)__builtin_ctz(item_size)};
    list_init(&a->open);
}

void slab_deinit(struct slab *a)
{
    for (uint32_t i = 0; i < a->chunks_capacity; i++)
        free(a->chunks[i]);
    free(a->chunks);
    *a = (struct slab){0};
}

static bool slab_grow(struct slab *a)
{
    while (a->vacant < a->chunks_capacity && a->chunks[a->vacant] != NULL)
        a->vacant++;
    if (a->vacant == SLAB_HANDLE_MAX >> (SLAB_CHUNK_SHIFT - a->item_shift))
        return false;
    if (a->vacant == a->chunks_capacity) {
        a->chunks_capacity = a->chunks_capacity == 0 ? 16 : 2 * a->chunks_capacity;
        a->chunks = mem_realloc(a->chunks, a->chunks_capacity * sizeof(*a->chunks));
        memset(a->chunks + a->vacant, 0, (a->chunks_capacity - a->vacant) * sizeof(*a->chunks));
    }
    struct chunk *c = mem_alloc_aligned(SLAB_CHUNK, SLAB_CHUNK);
    *c = (struct chunk){.index = a->vacant, .fresh = 1};
    list_init(&c->in_open);
    list_push(&a->open, &c->in_open);
    a->chunks[c->index] = (uint8_t *)c;
    a->chunks_count++;
    return true;
}

void *slab_take(struct slab *a)
{
    if (list_empty(&a->open) && !slab_grow(a))
        return NULL;
    struct chunk *c = container_of(a->open.next, struct chunk, in_open);
    void *item = (uint8_t *)c + ((size_t)(c->free != 0 ? c->free : c->fresh++) << a->item_shift);

    if (c->free != 0)
        memcpy(&c->free, item, sizeof(c->free));
    if (++c->used == ((uint32_t)SLAB_CHUNK >> a->item_shift) - 1)
        list_remove(&c->in_open);
    a->count++;
    return memset(item, 0, (size_t)1 << a->item_shift);
}

void slab_put(struct slab *a, void *item)
{
    const uint32_t offset = (uint32_t)((uintptr_t)item % SLAB_CHUNK);
    struct chunk *c = (void *)((uint8_t *)item - offset);

    check(c->used > 0 && offset != 0);
    memcpy(item, &c->free, sizeof(c->free));
    c->free = offset >> a->item_shift;
    a->count--;
    if (list_empty(&c->in_open))
        list_push(&a->open, &c->in_open);
    if (--c->used > 0 || a->open.next == a->open.prev)
        return;
    list_remove(&c->in_open);
    a->chunks[c->index] = NULL;
    a->chunks_count--;
    a->vacant = c->index < a->vacant ? c->index : a->vacant;
    free(c);
}
