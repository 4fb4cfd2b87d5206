/*
 * Merges an object's changes into its index, and leaves the result as the object's draft (run.h). A
 * chunk is uploaded only if its hash differs from the index's. A run has one writer at a time.
 *
 *                               on_draft  full_from
 *     a diff since the object   false     BACKUP_KEY_END
 *     everything                true      0                 reuses whatever was uploaded before
 *     resume a diff             true      BACKUP_KEY_END    give the changes from draft->next_key on
 *     resume a full pass        true      draft->next_key   give everything from there on
 *     a diff since the draft    true      BACKUP_KEY_END    if the draft is finished
 *
 * Keys must ascend from call to call. After a failure the writer can only be closed; the run goes on,
 * and the draft is that of the last checkpoint. After BACKUP_DAMAGED or BACKUP_MISSING, a full pass
 * repairs the object.
 */

#ifndef BACKUP_REPO_WRITER_H
#define BACKUP_REPO_WRITER_H

#include "backup/repo/run.h"

struct backup_writer_config {
    const char *name;
    struct backup_description description; /* `info` is copied, and may be NULL */
    bool on_draft; /* start from the draft if there is one; false: discard it */
    uint64_t
        full_from; /* from this key on, chunks that are not given are zeros; below, they stay */

    /*
     * backup_writer_finish() does not wait for the last uploads, so they overlap with the next writers.
     * If one of them fails, a later call reports it, and the run can write no further head.
     */
    bool overlaps;

    /*
     * Reads a chunk of the source into `data`, which holds BACKUP_CHUNK zeros. It is called from within
     * the writer's functions, for unchanged chunks that have to leave a half-dead pack. NULL: only the
     * chunks that are given are moved.
     */
    int (*fetch)(void *arg, uint64_t key, uint8_t *data, struct problem *p);
    void *arg;
};

/* The object or its draft uses a damaged pack. Only a full pass from key 0 repairs that; it may be
 * resumed. */
bool backup_run_needs_full_pass(const struct backup_run *run, const char *name);

/* A writer of this object will be opened soon: see backup_index_prefetch() in read.h. */
void backup_writer_prefetch(struct backup_run *run, const char *name);

struct backup_writer;

int backup_writer_open(struct backup_run *run, const struct backup_writer_config *config,
                       struct backup_writer **out, struct problem *p);
void backup_writer_close(struct backup_writer *w); /* finished or not; NULL is fine */

/* A whole chunk: `len` bytes, at most BACKUP_CHUNK, and zeros after them. It may be all zeros. */
int backup_writer_put(struct backup_writer *w, uint64_t key, const void *data, size_t len,
                      struct problem *p);

/* The chunks from `key` to before `end` are zeros. After a shrink, zero up to BACKUP_KEY_END. */
int backup_writer_zero(struct backup_writer *w, uint64_t key, uint64_t end, struct problem *p);

/* Replaces the `info` of the description with a copy of this one. It may be called from `fetch`. */
void backup_writer_describe(struct backup_writer *w, const json_t *info);

/* All below `next_key` was given. Saves an unfinished draft and the run, and goes on. It costs about
 * six requests, so call it every few minutes. */
int backup_writer_checkpoint(struct backup_writer *w, uint64_t next_key, struct problem *p);

/* Uploads the rest. The draft is finished. */
int backup_writer_finish(struct backup_writer *w, struct problem *p);

#endif /* BACKUP_REPO_WRITER_H */
