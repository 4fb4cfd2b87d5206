/* A disk in memory that fails or loses its power at a given call: of the writes of that call, each
 * 4 KiB block is then as before, new, or a mix of sectors. */

#ifndef TESTS_VOLUME_LOSSY_H
#define TESTS_VOLUME_LOSSY_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include <errno.h>

#include "base/check.h"
#include "base/hash.h"
#include "base/pool.h"
#include "base/prng.h"
#include "volume/vfs.h"

enum { SECTOR = 512 };

struct lossy_block {
    struct hash_link by_number;
    uint8_t data[VFS_BLOCK];
};

struct lossy {
    struct hash blocks;
    struct prng *p;
    uint64_t calls_left; /* then one fails; UINT64_MAX: none */
    bool failed;         /* nobody may come again */
    int error;           /* ... because of this */
    uint64_t reads, writes, blocks_read, blocks_written, blocks_freed, blocks_torn;
    uint64_t lost; /* number of a block that cannot be read until it is written; 0: none */
};

/* From the environment. */
static uint64_t number_from(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);
    return text != NULL ? strtoull(text, NULL, 10) : otherwise;
}

static uint8_t *lossy_at(struct lossy *d, uint64_t number)
{
    struct hash_link *l = hash_find(&d->blocks, number);

    if (l == NULL) {
        l = &((struct lossy_block *)mem_zalloc(sizeof(struct lossy_block)))->by_number;
        hash_insert(&d->blocks, l, number);
    }
    return container_of(l, struct lossy_block, by_number)->data;
}

/* With each of the results that a client does not cure by trying again (client/part.c). Who
 * reads a lost block may come again: that is `lost`. */
static bool lossy_fails(struct lossy *d, bool writes)
{
    static const int errors[] = {ENOENT, EKEYREVOKED, EREMCHG, ECANCELED, EINVAL, ENODATA, ENOSPC};

    assert_false(d->failed);
    d->failed = d->calls_left == 0;
    d->calls_left -= d->calls_left != UINT64_MAX;
    if (d->failed)
        d->error = -errors[prng_below(d->p, COUNT_OF(errors) - (writes ? 0 : 2))];
    return d->failed;
}

static int lossy_read(void *arg, void *buf, uint64_t offset, uint32_t len)
{
    struct lossy *d = arg;

    assert_int_equal(offset % VFS_BLOCK + len % VFS_BLOCK, 0);
    if (lossy_fails(d, false))
        return d->error;
    if (d->lost != 0 && d->lost >= offset / VFS_BLOCK && d->lost < (offset + len) / VFS_BLOCK)
        return -ENODATA;
    d->reads++;
    d->blocks_read += len / VFS_BLOCK;
    for (uint32_t i = 0; i < len / VFS_BLOCK; i++) {
        struct hash_link *l = hash_find(&d->blocks, offset / VFS_BLOCK + i);
        uint8_t *out = (uint8_t *)buf + (size_t)i * VFS_BLOCK;
        if (l == NULL)
            memset(out, 0, VFS_BLOCK);
        else
            memcpy(out, container_of(l, struct lossy_block, by_number)->data, VFS_BLOCK);
    }
    return 0;
}

/* `odds`: so many of 8 blocks are there whole. */
static void lossy_write_block(struct lossy *d, uint64_t number, const uint8_t *data, uint64_t odds)
{
    uint8_t *to = lossy_at(d, number);
    uint64_t how = prng_chance(d->p, odds, 8) ? 1 : 2 * prng_below(d->p, 2);

    if (how == 1 && number == d->lost)
        d->lost = 0;
    if (how == 1)
        memcpy(to, data, VFS_BLOCK);
    for (uint32_t i = 0; how == 2 && i < VFS_BLOCK; i += SECTOR) {
        if (prng_chance(d->p, 1, 2))
            memcpy(to + i, data + i, SECTOR);
    }
    d->blocks_torn += how == 2;
}

static int lossy_write(void *arg, const struct volume_write *writes, uint32_t count)
{
    struct lossy *d = arg;
    bool fails = lossy_fails(d, true);
    uint64_t odds = fails ? prng_below(d->p, 9) : 8;
    struct hash seen;

    assert_in_range(count, 1, VFS_WRITES_MAX);
    hash_init(&seen, 0);
    struct hash_link *links = mem_zalloc(VFS_WRITE_MAX / VFS_BLOCK * sizeof(*links));
    uint32_t used = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct volume_write *w = &writes[i];
        assert_int_equal(w->offset % VFS_BLOCK + w->len % VFS_BLOCK, 0);
        for (uint32_t at = 0; at < w->len; at += VFS_BLOCK) {
            uint64_t number = (w->offset + at) / VFS_BLOCK;
            assert_null(hash_find(&seen, number)); /* no two overlap */
            hash_insert(&seen, &links[used++], number);
            d->blocks_written++;
            d->blocks_freed += w->is_zero;
            lossy_write_block(d, number, (const uint8_t *)w->buf + at, odds);
        }
    }
    free(links);
    hash_deinit(&seen);
    d->writes++;
    return fails ? d->error : 0;
}

static void lossy_free(struct lossy *d)
{
    for (uint64_t i = 0; i <= d->blocks.mask; i++) {
        for (struct hash_link *l = d->blocks.buckets[i], *next; l != NULL; l = next) {
            next = l->next;
            free(container_of(l, struct lossy_block, by_number));
        }
    }
    hash_deinit(&d->blocks);
}

#endif /* TESTS_VOLUME_LOSSY_H */
