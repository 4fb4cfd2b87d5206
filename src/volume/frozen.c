#include "volume/frozen.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/list.h"
#include "base/mutant.h"
#include "base/pool.h"

struct frozen_block {
    struct hash_link by_number;
    struct frozen_block *next;
    uint8_t data[VFS_BLOCK];
};

struct frozen *frozen_create(uint64_t bytes_max)
{
    struct frozen *f = mem_zalloc(sizeof(*f));

    f->range.end = UINT64_MAX;
    f->holders = 2;
    f->blocks_max = bytes_max / VFS_BLOCK;
    hash_init(&f->blocks, 0);
    return f;
}

void frozen_release(struct frozen *f)
{
    f->error = -ECANCELED;
    while (f->first != NULL) {
        struct frozen_block *b = f->first;
        f->first = b->next;
        hash_remove(&f->blocks, &b->by_number);
        free(b);
    }
    if (--f->holders > 0)
        return;
    hash_deinit(&f->blocks);
    free(f);
}

bool frozen_lacks(const struct frozen *f, uint64_t offset, uint64_t len)
{
    for (uint64_t at = offset; at < offset + len && f->error == 0; at += VFS_BLOCK) {
        if (at >= f->range.from && at < f->range.end &&
            hash_find(&f->blocks, at / VFS_BLOCK) == NULL)
            return true;
    }
    return false;
}

void frozen_save(struct frozen *f, const uint8_t *old, uint64_t offset, uint64_t len)
{
    for (uint64_t at = 0; at < len; at += VFS_BLOCK) {
        if (!frozen_lacks(f, offset + at, VFS_BLOCK))
            continue;
        if (f->blocks.count == f->blocks_max) {
            f->error = -ENOBUFS;
            return;
        }
        struct frozen_block *b = mem_zalloc(sizeof(*b));
        memcpy(b->data, old + at, VFS_BLOCK);
        b->next = f->first;
        f->first = b;
        hash_insert(&f->blocks, &b->by_number, (offset + at) / VFS_BLOCK);
    }
}

void frozen_restore(const struct frozen *f, uint8_t *buf, uint64_t offset, uint64_t len)
{
    for (uint64_t at = 0; at < len && RULE(frozen_view); at += VFS_BLOCK) {
        struct hash_link *l = hash_find(&f->blocks, (offset + at) / VFS_BLOCK);
        if (l != NULL)
            memcpy(buf + at, container_of(l, struct frozen_block, by_number)->data, VFS_BLOCK);
    }
}
