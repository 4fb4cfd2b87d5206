/*
 * Many items of one size, named by 32-bit handles. That takes half the memory of pointers, which
 * counts with ten million items. Items do not move. Chunks of 256 KiB are allocated when needed,
 * and freed when they are empty, unless no other has a free item.
 *
 * Handle 0 names no item.
 */

#ifndef STORE_INDEX_SLAB_H
#define STORE_INDEX_SLAB_H

#include <stddef.h>
#include <stdint.h>

#include "base/list.h"

enum {
    SLAB_CHUNK = 256 << 10,
    SLAB_CHUNK_SHIFT = 18,
};
#define SLAB_HANDLE_MAX ((uint32_t)1 << 31) /* handles are below */

struct slab {
    uint8_t **chunks; /* NULL: vacant */
    struct list open; /* chunks with a free item */
    uint32_t chunks_count, chunks_capacity;
    uint32_t vacant;     /* no lower place in `chunks` is */
    uint32_t item_shift; /* log2 of the item's size */
    uint32_t count;      /* in use */
};

/* `item_size` a power of two from 32 to 4096. */
void slab_init(struct slab *a, uint32_t item_size);
void slab_deinit(struct slab *a);
/* Zeroed. NULL: no handle is left. Allocates once in a while. */
void *slab_take(struct slab *a);
void slab_put(struct slab *a, void *item);

/* `item_size` is that of slab_init(). A constant is cheaper than reading it. */
static inline void *slab_at(const struct slab *a, uint32_t handle, size_t item_size)
{
    const size_t offset = handle * item_size;

    return a->chunks[offset / SLAB_CHUNK] + offset % SLAB_CHUNK;
}

/* A chunk is aligned, and its first item is its own place in the list. */
static inline uint32_t slab_handle(const struct slab *a, const void *item)
{
    uintptr_t at = (uintptr_t)item, chunk = at & ~(uintptr_t)(SLAB_CHUNK - 1);

    return (*(const uint32_t *)chunk << (SLAB_CHUNK_SHIFT - a->item_shift)) +
           (uint32_t)((at - chunk) >> a->item_shift);
}

static inline uint64_t slab_bytes(const struct slab *a)
{
    return (uint64_t)a->chunks_count * SLAB_CHUNK + a->chunks_capacity * sizeof(*a->chunks);
}

#endif /* STORE_INDEX_SLAB_H */
