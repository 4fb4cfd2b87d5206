/* Commits the versions that our shard has prepared, once W has passed them (commit.c). */

#ifndef OSD_EC_COMMIT_H
#define OSD_EC_COMMIT_H

#include "store/store.h"

struct osd_pg;

struct osd_prepared {
    struct store_id id;
    uint64_t version, due;
};

/* A queue, oldest first. */
struct osd_prepareds {
    struct osd_prepared *items;
    size_t first, end, capacity;
};

/* This version was prepared, and is committed once W has reached `due`. */
void osd_commit_note(struct osd_pg *pg, const struct store_id *id, uint64_t version, uint64_t due);
/* For a version that an activation brings: until ACTIVATE is committed, the next candidate may decide
 * otherwise (E9). */
uint64_t osd_commit_due_at_activation(uint32_t epoch);
void osd_commits_step(struct osd_pg *pg);

#endif /* OSD_EC_COMMIT_H */
