/*
 * The names of a repository's files, and the calls that read, write and list them on the backup
 * target (a directory or an S3 bucket).
 *
 * Calls run on other threads (calls.c), up to BACKUP_CALLS_MAX at once, while the caller compresses
 * the next pack, delivers chunks, or waits in its `await` callback (repo.h). They take effect in any
 * order, so a call that depends on another is started only after that one was waited for.
 */

#ifndef BACKUP_REPO_STORAGE_H
#define BACKUP_REPO_STORAGE_H

#include <pthread.h>

#include "backup/repo/codec.h"

#define MARKER_NAME  "skerry-backup"
#define PACKS_FOLDER "packs/"
#define RUNS_FOLDER  "runs/"

/* ---- Names ---- */

/* A file in `runs/`: a run's claim, then its checkpoints from step 1 on, then its point. Names sort as
 * ranks do. */
struct rank {
    uint64_t run;
    uint32_t step;
};

#define STEP_CLAIM 0u
#define STEP_POINT UINT32_MAX

int rank_compare(struct rank a, struct rank b);

void storage_name_rank(struct rank rank, char name[BACKUP_FILE_SIZE]);
void storage_name_pack(struct file_id pack, char name[BACKUP_FILE_SIZE]);

enum name_kind { NAME_FOREIGN, NAME_PARTIAL, NAME_WHOLE };
enum name_kind storage_parse_rank(const char *name, struct rank *out);
enum name_kind storage_parse_pack(const char *name, struct file_id *out);

/* ---- Calls ---- */

struct storage_call {
    int (*run)(struct backup_target *t, void *arg, struct problem *p); /* on another thread */
    void *arg;
    bool is_pending; /* it was started, and not waited for yet */
    /* Private. */
    bool is_queued, has_ended;
    struct storage_call *previous, *next;
    int result;
    struct problem problem;
};

struct storage {
    struct backup_target *target;
    int (*await)(void *arg, int fd, struct problem *p);
    void *arg;

    /* Private, and guarded by the mutex. */
    pthread_mutex_t mutex;
    pthread_cond_t queued, ended;
    struct storage_call *first, *last; /* the queue */
    pthread_t threads[BACKUP_CALLS_MAX];
    uint32_t threads_count, threads_max, running;
    const struct storage_call *awaited; /* its end makes `done` readable; or NULL */
    int done;                           /* an eventfd, for `await` */
    bool is_stopped;
    struct problem interruption;
};

int storage_init(struct storage *s, const struct backup_repo_config *config, struct problem *p);
void storage_deinit(struct storage *s); /* cancels the calls that are still pending */

/*
 * Queues the call, and never waits: the caller limits how many it starts. When a call finds the target
 * unreachable, those that are still queued fail with it.
 */
void storage_start(struct storage *s, struct storage_call *call);
/* When it returns, the call has ended. One that is all zeros has succeeded. */
int storage_wait(struct storage *s, struct storage_call *call, struct problem *p);
/* The same without `await`, for a call that has started other calls. */
int storage_join(struct storage *s, struct storage_call *call, struct problem *p);
/* Waiting for it would take no time. */
bool storage_has_ended(struct storage *s, const struct storage_call *call);
/* If the call has not begun, it fails instead. It must still be waited for. */
void storage_withdraw(struct storage *s, struct storage_call *call);
/* Starts a call, and waits for it. */
int storage_do(struct storage *s, int (*run)(struct backup_target *t, void *arg, struct problem *p),
               void *arg, struct problem *p);

int storage_put(struct storage *s, const char *name, struct slice data, int64_t lock_until_s,
                struct problem *p);
int storage_get(struct storage *s, struct backup_range *range, struct problem *p);
/* The listing's callback runs on another thread, while the caller waits. */
int storage_list(struct storage *s, struct backup_listing *listing, struct problem *p);

/* A download from a pack, which goes on while the caller does something else. */
struct storage_read {
    struct storage_call call;
    struct backup_range range;
    char name[BACKUP_FILE_SIZE];
};

void storage_read_start(struct storage *s, struct storage_read *read, struct file_id pack,
                        uint64_t offset, size_t len, void *buf);

/* ---- Listings in memory, and reading past a bad version ---- */

struct stored_file {
    char name[BACKUP_FILE_SIZE];
    char *version;
    uint64_t size;
    int64_t written_s;
};

struct stored_files {
    struct stored_file *at; /* by name */
    size_t count, capacity;
};

int storage_collect(struct storage *s, const char *prefix, const char *after,
                    struct stored_files *out, struct problem *p);
void storage_forget(struct stored_files *files);

/* Says whether range->buf has what it should; -1 with the problem. */
typedef int storage_judge(void *arg, const struct backup_range *range, struct problem *p);

/*
 * After a read found a loss, which is in `p`: reads the range again, from each version of the file,
 * until the judge is content. So a download that went wrong is not taken for damage, and a locked file is
 * still found under whatever was written over it.
 */
int storage_recover(struct storage *s, struct backup_range *range, storage_judge *judge, void *arg,
                    struct problem *p);

/* Waits for a read that was started, judges it, and calls storage_recover() if need be. */
int storage_read_judged(struct storage *s, struct storage_read *read, storage_judge *judge,
                        void *arg, struct problem *p);

/* A read, its judgement, and storage_recover() if need be. */
int storage_get_judged(struct storage *s, struct backup_range *range, storage_judge *judge,
                       void *arg, struct problem *p);

/* "NAME in URL is damaged". Returns -1. */
int storage_damaged(const struct storage *s, const char *name, const char *why, struct problem *p);

#endif /* BACKUP_REPO_STORAGE_H */
