/*
 * *Spills* an inline file, whose data is a database row: writes the data to the file's first block,
 * and then deletes the row. The volume does not wait for that block's PG (README.md, F20).
 *
 * A spill *holds* its file from the start of the write until the write has failed, or the row's
 * deletion was committed. The tables neither change nor free a held file, so the write can land on
 * nothing newer.
 *
 * Functions return 0, an error of SQLite (> 0), or an -errno after which the volume must be given
 * up.
 *
 * Threading: the volume's worker.
 */

#ifndef VOLUME_SPILL_H
#define VOLUME_SPILL_H

#include "base/hash.h"
#include "base/list.h"
#include "volume/fs/fs.h"
#include "volume/vfs.h"

enum spill_state { SPILL_WRITING, SPILL_WRITTEN, SPILL_FAILED, SPILL_STATES };

struct spills {
    /* Kept up to date by the caller. */
    const struct volume_disk *disk;
    struct fs *files;

    struct hash held; /* by file, for fs_set_spills() */

    /* Private. */
    struct list in_state[SPILL_STATES];
    struct zero_batch batch;
};

void spills_init(struct spills *s);
void spills_deinit(struct spills *s);

/*
 * Starts the file's write unless it has one, and gives that a moment. *outcome is 0 if the file is written or not
 * inline, -EINPROGRESS if it is still held, or why the write failed, as in zero_must_wait(). A failure that
 * no request has recently waited for becomes -EAGAIN, and the next call starts a new write.
 */
int spills_advance(struct spills *s, uint64_t file, uint64_t now_ns, int *outcome);

/* Takes the results that have arrived, and forgets failures that no request came back for. */
int spills_collect(struct spills *s, uint64_t now_ns);

/* In a transaction: deletes the rows of written files. Without `may_write` they stay, and hide the block. */
int spills_record(struct spills *s, bool may_write);

static inline bool spills_have_written(const struct spills *s)
{
    return !list_empty(&s->in_state[SPILL_WRITTEN]);
}

#endif /* VOLUME_SPILL_H */
