/*
 * The index builder (builder.h). Each level of the tree collects entries for a page and a half
 * before it writes a page, so that the level's last page is never tiny.
 */

#include "backup/repo/builder.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"

static uint32_t page_entries(const struct index_builder *b)
{
    return b->packer->repo->page_entries;
}

static uint32_t capacity(const struct index_builder *b)
{
    return page_entries(b) + page_entries(b) / 2;
}

void index_builder_deinit(struct index_builder *b)
{
    for (size_t level = 0; level < PAGE_LEVELS; level++)
        free(b->pending[level]);
}

/* Makes a page of the level's first entries. */
static int write_page(struct index_builder *b, uint32_t level, uint32_t count,
                      struct page_entry *out, struct problem *p)
{
    struct page_entry *entries = b->pending[level];
    uint8_t bytes[PAGE_BYTES_MAX];
    const struct slice page = {bytes, index_page_encode(level, entries, count, bytes)};

    if (level + 1 == PAGE_LEVELS)
        return backup_fail(p, BACKUP_LIMIT, "an index has more than %d levels", PAGE_LEVELS - 1);
    *out = index_page_summary(entries, count);
    b->counts[level] -= count;
    memmove(entries, entries + count, b->counts[level] * sizeof(*entries));
    return packer_add(b->packer, BLOB_PAGE, b->object, page,
                      codec_hash(&b->packer->repo->codec, page), &out->place, p);
}

static int append(struct index_builder *b, uint32_t level, struct page_entry entry,
                  struct problem *p)
{
    for (;; level++) {
        if (b->pending[level] == NULL)
            b->pending[level] = mem_realloc(NULL, capacity(b) * sizeof(entry));
        b->pending[level][b->counts[level]++] = entry;
        if (b->counts[level] < capacity(b))
            return 0;
        if (write_page(b, level, page_entries(b), &entry, p) < 0)
            return -1;
    }
}

static int flush_level(struct index_builder *b, uint32_t level, struct problem *p)
{
    struct page_entry entry;

    while (b->counts[level] > 0) {
        const uint32_t count = b->counts[level];
        if (write_page(b, level, count > page_entries(b) ? count / 2 : count, &entry, p) < 0 ||
            append(b, level + 1, entry, p) < 0)
            return -1;
    }
    return 0;
}

int index_builder_add(struct index_builder *b, uint32_t level, const struct page_entry *entry,
                      struct problem *p)
{
    for (uint32_t below = 0; below < level; below++) {
        if (flush_level(b, below, p) < 0)
            return -1;
    }
    return append(b, level, *entry, p);
}

bool index_builder_is_short(const struct index_builder *b, uint32_t level)
{
    uint32_t count = 0;

    for (uint32_t below = 0; below < level; below++) {
        count = b->counts[below] + (count > 0); /* with the page that the level below it makes */
        if (count > 0 && count < page_entries(b) / 4)
            return true;
    }
    return false;
}

static uint32_t pending_from(const struct index_builder *b, uint32_t level)
{
    uint32_t count = 0;

    for (; level < PAGE_LEVELS; level++)
        count += b->counts[level];
    return count;
}

int index_builder_finish(struct index_builder *b, struct backup_index *out, struct problem *p)
{
    *out = (struct backup_index){0};
    for (uint32_t level = 0; pending_from(b, level) > 0; level++) {
        if (level > 0 && b->counts[level] == 1 && pending_from(b, level) == 1) {
            index_page_encode(level, b->pending[level], 1, out->root);
            b->counts[level] = 0;
        } else if (flush_level(b, level, p) < 0) {
            return -1;
        }
    }
    return 0;
}
