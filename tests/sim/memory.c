#include "tests/sim/memory.h"

#include <errno.h>
#include <malloc.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/single_threaded.h>

#include "base/check.h"

#ifdef MEMORY_IS_SANITIZED

uint64_t memory_used_bytes(void)
{
    return 0;
}

#else

enum {
    GRAIN = 16,
    STEP_BITS = 3, /* eight bins from one power of two to the next */
    SIZE_BITS = 40,
    BINS = SIZE_BITS << STEP_BITS,
    SMALL_MAX = 128 << 10, /* most larger blocks are pools, of which little is ever touched */
    CHUNK_BYTES = 32 << 20,
    ALIGN_MAX = 1 << 30,
    USED = 0xa110,
    FREED = 0xdead,
};

/* Just before the caller's bytes. */
struct header {
    uint16_t state;
    uint16_t bin;
    uint32_t padding; /* from the start of the block to here */
    uint64_t size;
};

struct free_block {
    struct header header;
    struct free_block *next;
    uintptr_t next_inverted;
};

static struct {
    atomic_flag is_locked;
    uint64_t used;
    uint8_t *fresh; /* of the last chunk */
    size_t fresh_bytes;
    struct free_block *free[BINS];
} memory = {.is_locked = ATOMIC_FLAG_INIT};

/* Threads of a world take turns, except while one starts or ends. */
static void memory_lock(void)
{
    while (!__libc_single_threaded &&
           atomic_flag_test_and_set_explicit(&memory.is_locked, memory_order_acquire))
        sched_yield();
}

static void memory_unlock(void)
{
    atomic_flag_clear_explicit(&memory.is_locked, memory_order_release);
}

uint64_t memory_used_bytes(void)
{
    memory_lock();
    const uint64_t used = memory.used;
    memory_unlock();
    return used;
}

/* ---- Blocks ---- */

/* Rounds `bytes` up to the size of the bin. */
static uint16_t bin_of(size_t *bytes)
{
    const size_t last = *bytes - 1;
    const int shift = 63 - __builtin_clzll(last | GRAIN << STEP_BITS) - STEP_BITS;

    *bytes = ((last >> shift) + 1) << shift;
    return (uint16_t)(((size_t)shift << STEP_BITS) + (last >> shift));
}

static uint8_t *map_zeros(size_t bytes, int advice)
{
    void *p = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    if (p == MAP_FAILED)
        return NULL;
    madvise(p, bytes, advice); /* if it can */
    return p;
}

static uint8_t *block_make(size_t bytes)
{
    if (bytes > SMALL_MAX)
        return map_zeros(bytes, MADV_NOHUGEPAGE);
    if (memory.fresh_bytes < bytes) {
        uint8_t *chunk = map_zeros(CHUNK_BYTES, MADV_HUGEPAGE);
        if (chunk == NULL)
            return NULL;
        memory.fresh = chunk;
        memory.fresh_bytes = CHUNK_BYTES;
    }
    memory.fresh += bytes;
    memory.fresh_bytes -= bytes;
    return memory.fresh - bytes;
}

/* `align` is a power of two, and at least GRAIN, which leaves room for the header. */
static inline void *allocate(size_t size, size_t align, bool zeroes)
{
    if (size >> (SIZE_BITS - 2) != 0 || align > ALIGN_MAX) {
        errno = ENOMEM;
        return NULL;
    }
    size_t bytes = (size < GRAIN ? GRAIN : size) + align;
    const uint16_t bin = bin_of(&bytes);

    memory_lock();
    struct free_block *freed = memory.free[bin];
    const bool is_intact = freed == NULL || (freed->header.state == FREED &&
                                             freed->next_inverted == ~(uintptr_t)freed->next);
    uint8_t *block = freed != NULL ? (uint8_t *)freed : block_make(bytes);
    if (freed != NULL)
        memory.free[bin] = is_intact ? freed->next : NULL;
    __builtin_prefetch(memory.free[bin], 1);
    if (block != NULL)
        memory.used += size + sizeof(struct header);
    memory_unlock();
    check(is_intact);
    if (block == NULL)
        return NULL;

    const uint32_t padding = (uint32_t)(-((uintptr_t)block + sizeof(struct header)) & (align - 1));
    struct header *h = (struct header *)(void *)(block + padding);
    *h = (struct header){USED, bin, padding, size};
    return zeroes && freed != NULL ? memset(h + 1, 0, size) : h + 1;
}

static struct header *header_of(void *p)
{
    struct header *h = (struct header *)((uintptr_t)p - sizeof(*h));

    check(h->state == USED && h->bin < BINS);
    return h;
}

/* ---- What glibc asks of a replacement ---- */

void *malloc(size_t size)
{
    return allocate(size, GRAIN, false);
}

void *calloc(size_t count, size_t size)
{
    size_t bytes;

    return allocate(__builtin_mul_overflow(count, size, &bytes) ? SIZE_MAX : bytes, GRAIN, true);
}

void free(void *p)
{
    if (p == NULL)
        return;
    struct header *h = header_of(p);
    struct free_block *block = (struct free_block *)((uintptr_t)h - h->padding);
    const struct header was = *h;

    h->state = block->header.state = FREED;
    memory_lock();
    memory.used -= was.size + sizeof(*h);
    block->next = memory.free[was.bin];
    block->next_inverted = ~(uintptr_t)block->next;
    memory.free[was.bin] = block;
    memory_unlock();
}

void *realloc(void *p, size_t size)
{
    if (p == NULL)
        return malloc(size);
    struct header *h = header_of(p);
    size_t bytes = size + sizeof(*h);

    if (h->padding == 0 && bytes > size && bin_of(&bytes) == h->bin) {
        memory_lock();
        memory.used += size - h->size;
        memory_unlock();
        h->size = size;
        return p;
    }
    void *moved = malloc(size);
    if (moved != NULL) {
        memcpy(moved, p, size < h->size ? size : h->size);
        free(p);
    }
    return moved;
}

void *memalign(size_t align, size_t size)
{
    check((align & (align - 1)) == 0);
    return allocate(size, align < GRAIN ? GRAIN : align, false);
}

void *aligned_alloc(size_t align, size_t size)
{
    return memalign(align, size);
}

int posix_memalign(void **out, size_t align, size_t size)
{
    void *p = memalign(align, size);

    if (p == NULL)
        return ENOMEM;
    *out = p;
    return 0;
}

size_t malloc_usable_size(void *p)
{
    return p != NULL ? header_of(p)->size : 0;
}

#endif
