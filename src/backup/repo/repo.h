/*
 * A backup repository: restore points of named objects, on a target. It knows nothing of a cluster.
 *
 *   point.h   finding and loading restore points
 *   run.h     making one, and pruning
 *   writer.h  an object's data, on its way in
 *   read.h    … and out
 *   verify.h  finding damage
 *
 * An object is a sparse array of chunks. A chunk's key is `file << 28 | offset / BACKUP_CHUNK`; for an
 * image, which has no files, it is `offset / BACKUP_CHUNK`. Chunks of zeros are not stored.
 *
 * Calls block, and return 0, or -1 with a problem (target/error.h). A repository and all that is
 * opened from it belong to one thread. The target is called on others, which the repository starts,
 * so the caller can keep its event loop running: see `await`.
 */

#ifndef BACKUP_REPO_REPO_H
#define BACKUP_REPO_REPO_H

#include "host/backup_key.h"
#include "backup/target/target.h"

enum {
    BACKUP_CHUNK = 64 << 10,
    BACKUP_FILE_SHIFT = 28,
    BACKUP_OWNER_SIZE = 64, /* with the terminator */
    BACKUP_ID_SIZE = 16,
};

#define BACKUP_KEY_END UINT64_MAX /* above every chunk's key */

struct backup_repo_config {
    struct backup_target *target; /* the caller closes it, after the repository */
    struct backup_key key;

    /*
     * Optional: returns when `fd` is readable, as image_io_await_file() does. All waiting for the
     * target happens in here, and it is called for every request, however quick. It must not call the repository. If it returns -1, the call in
     * progress fails with its problem, and the repository can only be closed.
     */
    int (*await)(void *arg, int fd, struct problem *p);
    void *arg;

    /* The pause before files of runs that seem lost are listed and read again; 0: none. */
    uint32_t doubt_ms;

    /* Smaller packs and index pages, for tests; 0: the default. */
    uint32_t pack_size, page_entries;
};

struct backup_repo;

/*
 * Makes a new repository, and opens it. Only runs of `owner` (a cluster's ID) may write to it.
 * PROBLEM_EXISTS: the target has a repository, or the remains of one.
 */
int backup_repo_create(const struct backup_repo_config *config, const char *owner,
                       struct backup_repo **out, struct problem *p);

/* One request, unless the marker is lost and its copy is read. BACKUP_NO_REPOSITORY, BACKUP_WRONG_KEY,
 * BACKUP_NEWER_FORMAT, BACKUP_DAMAGED. */
int backup_repo_open(const struct backup_repo_config *config, struct backup_repo **out,
                     struct problem *p);

/* Close its runs, writers and comparisons first. NULL is fine. */
void backup_repo_close(struct backup_repo *r);

const char *backup_repo_owner(const struct backup_repo *r);
const uint8_t *backup_repo_id(const struct backup_repo *r); /* BACKUP_ID_SIZE random bytes */

#endif /* BACKUP_REPO_REPO_H */
