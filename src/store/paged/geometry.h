/*
 * Changes the *geometry* of an open store, as its superblocks describe it: the extent
 * of the log (the *ring*), the size, or the key slots (rule T14 in src/store/paged/README.md).
 *
 * The superblocks are rewritten one at a time. A crash meanwhile may leave either geometry, so
 * until the last copy is durable, the store does only what is correct in both.
 */

#ifndef STORE_PAGED_GEOMETRY_H
#define STORE_PAGED_GEOMETRY_H

#include "store/format.h"

/* For each copy: READY --> WRITING --> WRITTEN --> FLUSHING --> READY. */
enum geometry_state { GEOMETRY_READY, GEOMETRY_WRITING, GEOMETRY_WRITTEN, GEOMETRY_FLUSHING };

struct geometry {
    struct store *store;
    struct superblock next;
    struct loop_op op;
    uint8_t *block;
    uint64_t device_blocks; /* when the change began */
    uint32_t copies_left;
    uint32_t retired_left; /* copies at former ends of the device; a rewrap starts with them */
    enum geometry_state state;
};

/* store.geometry is NULL unless a change is under way. */

bool geometry_may_change(const struct store *s);
void geometry_change(struct store *s, const struct superblock *next);
/* True: another batch might leave the coming window, where the two geometries disagree about its place. */
bool geometry_holds_head(const struct store *s);
bool geometry_is_flushing(const struct store *s);
void geometry_step(struct store *s);
void geometry_free(struct store *s);

#endif /* STORE_PAGED_GEOMETRY_H */
