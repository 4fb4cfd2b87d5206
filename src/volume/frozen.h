/* A frozen view of a live database's disk: the old contents of the blocks that were overwritten since
 * it began. The writer saves a block before it overwrites it. The reader reads the disk, and then lays
 * the saved blocks over what it got. So it sees what a crash at that moment would have left.
 *
 * Threading: one loop. */

#ifndef VOLUME_FROZEN_H
#define VOLUME_FROZEN_H

#include "base/hash.h"
#include "volume/vfs.h"

struct frozen {
    struct vfs_range range; /* that the reader may still need; at first all */
    int error; /* the view is lost. -ENOBUFS: too much was overwritten; or why a block was not read */
    /* Private. */
    uint32_t holders;
    uint64_t blocks_max;
    struct hash blocks;
    struct frozen_block *first;
};

/* No write is in flight. Writer and reader each release it once; after the first it is empty and lost. */
struct frozen *frozen_create(uint64_t bytes_max);
void frozen_release(struct frozen *f);

/* All in whole blocks. */
bool frozen_lacks(const struct frozen *f, uint64_t offset, uint64_t len);
void frozen_save(struct frozen *f, const uint8_t *old, uint64_t offset, uint64_t len);
void frozen_restore(const struct frozen *f, uint8_t *buf, uint64_t offset, uint64_t len);

#endif /* VOLUME_FROZEN_H */
