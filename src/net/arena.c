#include "net/arena.h"

#include <stdbool.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"

void arena_init(struct arena *a, uint32_t pages)
{
    check(pages > 0);
    *a = (struct arena){.pages = pages};
    a->memory = mem_alloc_aligned((size_t)pages * ARENA_PAGE, ARENA_PAGE);
    a->taken = mem_zalloc((pages + 63) / 64 * sizeof(uint64_t));
}

void arena_deinit(struct arena *a)
{
    free(a->memory);
    free(a->taken);
    *a = (struct arena){0};
}

/* The first page from `from` on whose bit is `taken`, or `end` if there is none before that. */
static uint32_t arena_find(const struct arena *a, uint32_t from, uint32_t end, bool taken)
{
    while (from < end) {
        uint64_t word = a->taken[from / 64];
        if (!taken)
            word = ~word;
        word >>= from % 64;
        if (word != 0) {
            uint32_t page = from + (uint32_t)__builtin_ctzll(word);
            return page < end ? page : end;
        }
        from = (from / 64 + 1) * 64;
    }
    return end;
}

static void arena_mark(struct arena *a, uint32_t first, uint32_t pages, bool taken)
{
    for (const uint32_t end = first + pages; first < end; first = (first / 64 + 1) * 64) {
        const uint64_t all = ~0ull, run = end - first < 64 ? ~(all << (end - first)) : all;
        const uint64_t bits = run << first % 64;
        check((a->taken[first / 64] & bits) == (taken ? 0 : bits));
        a->taken[first / 64] ^= bits;
    }
}

void *arena_get(struct arena *a, uint32_t pages)
{
    check(pages > 0);

    uint32_t first = arena_find(a, 0, a->pages, false);
    while (first + pages <= a->pages) {
        uint32_t end = arena_find(a, first, first + pages, true);
        if (end == first + pages) {
            arena_mark(a, first, pages, true);
            a->used += pages;
            return a->memory + (size_t)first * ARENA_PAGE;
        }
        first = arena_find(a, end, a->pages, false);
    }
    return NULL;
}

void arena_put(struct arena *a, void *run, uint32_t pages)
{
    size_t offset = (size_t)((uint8_t *)run - a->memory);

    check(offset % ARENA_PAGE == 0 && offset / ARENA_PAGE + pages <= a->pages);
    arena_mark(a, (uint32_t)(offset / ARENA_PAGE), pages, false);
    a->used -= pages;
}
