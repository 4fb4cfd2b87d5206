/*
 * Builds an object's index, a B+ tree of its chunks (page.h), in ascending order of keys: out of
 * single chunks, and of whole subtrees of an older index. The builder holds only the unfinished
 * page of each level.
 */

#ifndef BACKUP_REPO_BUILDER_H
#define BACKUP_REPO_BUILDER_H

#include "backup/repo/packer.h"
#include "backup/repo/page.h"

struct index_builder {
    struct packer *packer;
    uint32_t object;
    struct page_entry *pending[PAGE_LEVELS]; /* those of higher levels have lower keys */
    uint32_t counts[PAGE_LEVELS];
};

void index_builder_deinit(struct index_builder *b);

/* Its keys are above all that were added. */
int index_builder_add(struct index_builder *b, uint32_t level, const struct page_entry *entry,
                      struct problem *p);

/* Adding an entry of this level would leave a page below it less than a quarter full. The caller adds
 * the entry's children instead. */
bool index_builder_is_short(const struct index_builder *b, uint32_t level);

/* Afterwards it is empty, and can build another. */
int index_builder_finish(struct index_builder *b, struct backup_index *out, struct problem *p);

#endif /* BACKUP_REPO_BUILDER_H */
