/*
 * What only the disks of earlier releases need. Today's store formats none of them, and writes only
 * today's log blocks; format.c and log/parity.c still read the older ones.
 *
 *     release     superblock            log blocks                 index
 *     0.1 - 0.3   2 to 4                2 and 3: no parity         all in the log, and in memory
 *     0.4         5                     4: one parity block        paged
 *     0.5         6                     5: runs of parity blocks   paged
 *
 * A disk that 0.4 or 0.5 could not migrate still has the first kind of log. 0.5 opens every state
 * that this code leaves.
 *
 * A start raises the superblocks to today's version. The disk is *unmigrated* (store.is_unmigrated)
 * until its index begins to move into the tree. Meanwhile it works as it did: its checkpoints copy
 * every object and freeze none, so the log limits its objects, and no memory budget applies.
 */

#ifndef STORE_LEGACY_LEGACY_H
#define STORE_LEGACY_LEGACY_H

#include "store/format.h"

/* ---- open.c ---- */

/* Before a start writes the superblocks with its boot number. */
void legacy_raise_version(struct superblock *sb);
/* For each block of the log that a start reads. */
void legacy_note_block(struct store *s, const struct block_head *h);
/* After the replay: finds out whether the disk is unmigrated. */
void legacy_note_index(struct store *s);
/* Its ring (the log) is longer than a paged index needs. */
bool legacy_has_long_ring(const struct superblock *sb);

/* ---- migrate.c: store.migration is NULL unless one is under way ---- */

/* Pure. Shortens the ring to `blocks`, so that the blocks tail .. head keep their places. False: no such window exists now. */
bool migration_find_window(struct superblock *sb, uint64_t blocks, uint64_t tail, uint64_t head);
void migration_status(const struct store *s, struct store_status *out);
void migration_free(struct store *s);

#endif /* STORE_LEGACY_LEGACY_H */
