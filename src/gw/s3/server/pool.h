/*
 * A pool that several threads take from and give back to, without a lock: base/pool.h belongs to
 * one loop.
 *
 * A stack of the free items' numbers. Its top carries a count of all changes, so that one who was
 * interrupted does not take a top that went and came back with another item below it.
 */

#ifndef GW_S3_POOL_H
#define GW_S3_POOL_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct s3_pool {
    _Atomic uint64_t top;   /* changes << 32 | number of the first free item + 1 */
    _Atomic uint32_t *next; /* of each free item: that of the one below it, + 1 */
    void *allocated;
    uint8_t *memory;
    size_t item_size;
    uint32_t count;
    _Atomic uint32_t used;
};

/* Memory is zero, and not touched, before its first use. `align`: a power of two. */
void s3_pool_init(struct s3_pool *p, uint32_t count, size_t item_size, size_t align);
void s3_pool_deinit(struct s3_pool *p);
void *s3_pool_get(struct s3_pool *p); /* NULL: all are taken */
/* Who has no key leaves the rest to those who have one. */
static inline bool s3_pool_is_half_taken(const struct s3_pool *p)
{
    return atomic_load(&p->used) > p->count / 2;
}
void s3_pool_put(struct s3_pool *p, void *item);

#endif /* GW_S3_POOL_H */
