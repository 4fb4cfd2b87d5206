/*
 * A *sweep* lists a folder of the repository, and makes a request for each file that the caller
 * chooses, such as a deletion or the extension of a lock. Many of these requests are in flight while
 * the listing goes on, and memory does not depend on the number of files.
 */

#ifndef BACKUP_REPO_SWEEP_H
#define BACKUP_REPO_SWEEP_H

#include "backup/repo/storage.h"

enum sweep_choice { SWEEP_SKIP, SWEEP_REQUEST, SWEEP_STOP };

/* `choose` and `ended` run on the listing's thread, one at a time, while the caller waits. */
struct sweep {
    const char *prefix, *after; /* as in a listing */
    enum sweep_choice (*choose)(void *arg, const struct backup_listed *file);
    /* On many threads at once, so it may only read what `arg` points to. */
    int (*request)(struct backup_target *t, void *arg, const struct backup_listed *file,
                   struct problem *p);
    /*
     * Once for each chosen file, in their order. `failure` is NULL if its request has succeeded. After
     * false, no more files are chosen, and the sweep fails with that failure.
     */
    bool (*ended)(void *arg, const struct backup_listed *file, const struct problem *failure);
    void *arg;
};

/* When it returns, all requests have ended. A sweep that `choose` has stopped has succeeded. */
int sweep_run(struct storage *s, const struct sweep *sweep, struct problem *p);
/* The same over a listing that was made before, instead of `prefix` and `after`. */
int sweep_files(struct storage *s, const struct sweep *sweep, const struct stored_files *files,
                struct problem *p);

#endif /* BACKUP_REPO_SWEEP_H */
