/* Asks the CPU to fetch memory into its caches, for code that knows what it will touch next. */

#ifndef BASE_PREFETCH_H
#define BASE_PREFETCH_H

#include <stddef.h>

enum { PREFETCH_LINE = 64 };

/* `base` may be NULL. */
static inline void prefetch_range(const void *base, size_t len)
{
    if (base == NULL || len == 0)
        return;
    for (size_t at = 0; at < len; at += PREFETCH_LINE)
        __builtin_prefetch((const char *)base + at);
    __builtin_prefetch((const char *)base + len - 1);
    __asm__ volatile(""); /* or gcc drops the calls of a function that only prefetches */
}

/* What free() reads of a block from malloc(): its header, and that of the block after it. */
static inline void prefetch_for_free(const void *block, size_t len)
{
    prefetch_range((const char *)block - sizeof(size_t), 3 * sizeof(size_t));
    prefetch_range((const char *)block + len, 6 * sizeof(size_t));
}

#endif /* BASE_PREFETCH_H */
