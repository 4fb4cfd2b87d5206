/*
 * A *worker* is a process that makes one attempt at one backup job, such as a backup, a
 * verification or a restore. This header has its state, and the functions that this folder's files
 * share.
 *
 * The functions block, and return 0, or -1 with `p` set. Each may switch to a newer cluster map, so
 * a pointer into the map is not valid after a call.
 */

#ifndef BACKUP_CLUSTER_WORKER_H
#define BACKUP_CLUSTER_WORKER_H

#include "admin/body.h"
#include "backup/repo/read.h"
#include "backup/repo/run.h"
#include "meta/map/map_backup.h"
#include "transfer/image_io.h"

struct worker {
    struct transfer transfer;
    struct image_io io;
    struct image_ring from, pages, to;

    struct map_backup_job
        job; /* as it was when this turn began; but `aim` and `point` are kept up */
    json_t *spec;
    char owner[BACKUP_OWNER_SIZE]; /* this cluster, as repositories name it */
    struct backup_key key;
    char sealed[MAP_BACKUP_SEALED_SIZE]; /* identifies the settings that `target` was opened with */
    struct backup_target *target;
    struct backup_repo *repo; /* NULL until worker_open_repo() */

    /* Progress: so many of the steps are done, and this part of the next. */
    uint64_t steps_done, steps;
    double step_part;
    uint64_t reported_ns;
    bool is_dismissed; /* the job is cancelled, or another worker's */
    uint64_t reports;  /* of progress, so far */
    struct loop_timer heartbeat;
    uint64_t advanced;    /* a sum of counters, as of the last dot that the heartbeat printed */
    uint64_t patience_ms; /* for a target that moves no bytes; 0: its own deadlines apply */

    /* For the job's end. */
    char result[MAP_BACKUP_MESSAGE_SIZE];
    char remarks[MAP_BACKUP_MESSAGE_SIZE]; /* they follow the result, or the problem */
    uint64_t chunks;                       /* uploaded or downloaded */
    uint32_t point_made;
    bool retries, is_as_scheduled;
};

static inline const struct map *worker_map(const struct worker *w)
{
    return client_map(w->io.way.net.client);
}

/* The start of a worker's command. */
#define WORKER_TURN(w) .job = (w)->job.id, .turn = (w)->job.turn

/* Carries it out, and waits for a map that shows it. The result's id is in w->io.call. */
int worker_command(struct worker *w, struct meta_command command, struct problem *p);
/* The same for the steps of many images (image_io_together()). A step's own failure is only in its result. */
int worker_together(struct worker *w, struct image_step *steps, uint32_t count, struct problem *p);
int worker_report(struct worker *w, struct problem *p);
int worker_tick(struct worker *w, struct problem *p); /* reports now and then */
/* Adds a sentence to the job's final message. */
void worker_remark(struct worker *w, const char *format, ...) __attribute__((format(printf, 2, 3)));
struct backup_repo_config worker_repo_config(struct worker *w);
int worker_open_repo(struct worker *w, bool creates, struct problem *p);
int worker_record_points(struct worker *w, const struct backup_points *list, bool is_verified,
                         struct problem *p);
int worker_refresh_points(struct worker *w, struct problem *p);
/* Opens a target's repository outside any job, and calls use() with a worker that has no turn. */
int worker_inspect(const struct target *node, const char *target,
                   int (*use)(struct worker *w, void *arg, struct problem *p), void *arg,
                   struct problem *p);
/* Nothing more can be done in this attempt. */
bool worker_must_stop(const struct worker *w, const struct problem *p);

/* ---- damage.c: damage that a job has seen ---- */

/*
 * Lists the point as damaged, because the object of this number could not be read; 0 stands for the
 * point's own file. The next run checks that and repairs it. A failure to record it is ignored, as
 * the caller has the damage itself to report.
 */
void worker_record_damage(struct worker *w, uint64_t point, uint32_t object);

/* The repository says so, or a comparison with its source has (verify.c). */
bool damage_affects(const struct backup_retained *point);
/* Checks the points that only the cluster lists as damaged, and records the run's list of points. */
int damage_review(struct worker *w, struct backup_run *run, struct problem *p);
/* Saves what a verification has changed in the run's head, unless the target is full. */
int damage_save(struct backup_run *run, struct problem *p);
/* After a verification of everything. */
int damage_clear_suspects(struct worker *w, struct problem *p);

/* ---- prune.c: retention, and freeing space ---- */

/* A run that has evicted files is followed by another, as the target may take uploads again. */
enum { PRUNE_ATTEMPTS = 3 };

/* Forgets the points that the schedule does not keep, and returns their number. new_ms: the time of
 * the point that is about to be made; or 0. */
size_t prune_expire(const struct worker *w, struct backup_run *run, const json_t *schedule,
                    int64_t new_ms);
/* Drops the objects that only failed runs have had, unless their refs are keys of `wanted`, which
 * may be NULL. Returns how many. */
size_t prune_unpublished(struct backup_run *run, const json_t *wanted);
/* backup_run_free_space() and backup_run_prune(), with their outcome recorded in the cluster. */
int prune_free_space(struct worker *w, struct backup_run *run, struct problem *p);
int prune_after_commit(struct worker *w, struct backup_run *run, struct problem *p);

/* ---- chunks.c: reading an image or a volume as a repository sees it ---- */

struct chunk_source {
    uint64_t image;
    uint32_t snapshot; /* 0: the image itself, to which nobody writes */
    uint32_t since;    /* only what has changed since this snapshot; 0: all that it has */
    uint64_t from_key;

    /* In ascending order of keys. `zero` is optional, and is only called with `since`. */
    int (*put)(void *arg, uint64_t key, const void *data, size_t len, struct problem *p);
    int (*zero)(void *arg, uint64_t key, uint64_t end, struct problem *p);
    /* Optional: without it, an unreadable block ends the read. It is called before the chunk is
     * passed on, with a bit for each of its lost 4 KiB blocks. Those are zeros; it may fill them. */
    int (*lost)(void *arg, uint64_t key, uint32_t blocks, uint8_t *data, struct problem *p);
    void *arg;
};

int chunks_read(struct worker *w, const struct chunk_source *source, struct problem *p);
/* One chunk, into BACKUP_CHUNK zeros. Only from the callbacks of chunks_read(), or of its `last`. */
int chunks_fetch(struct worker *w, uint64_t key, uint8_t *data, struct problem *p);
/* The same as chunks_read(), and then last(source->arg), in which chunks may still be fetched. */
int chunks_read_then(struct worker *w, const struct chunk_source *source,
                     int (*last)(void *arg, struct problem *p), struct problem *p);

/* ---- describe.c: what a point says besides data (docs/reference/backup.md) ---- */

enum { DESCRIPTION_VERSION = 1 };

struct described_flag {
    const char *name;
    uint32_t flag; /* enum meta_image_flag */
};
extern const struct described_flag described_flags[]; /* ends with {0} */
extern const char *const described_kinds[];           /* by enum map_volume_kind; 0: an image */

json_t *describe_image(const struct map *m, const struct map_image *i);
/* Sets the rules or exports in an image's description for a point of this worker's run, and says as of
 * which run they are. */
void describe_grants(const struct worker *w, const struct map_image *i, json_t *info);
/* The image or volume with this name or ref, as a point has it; or NULL. */
const struct map_image *described_image(const struct map *m, const char *subject);
int describe_cluster(struct worker *w, json_t **out, struct problem *p);
bool describes_buckets(const json_t *info);
/* Opens a secret of a point's configuration. */
bool described_secret(const struct worker *w, const char *name, const char *sealed, char *dst,
                      size_t size);
/* Seals a secret with this key. */
void describe_seal(const uint8_t key[32], const char *name, const char *plain, char *dst);

/* ---- trial.c: trying the target. The first two fail if the job must not go on. ---- */

int trial_before_creation(struct worker *w, struct problem *p);
int trial_before_run(struct worker *w, struct problem *p); /* once the repository is open */
/* `opening`: why this node cannot open the target; or NULL. */
int trial_by_voter(struct worker *w, const struct problem *opening, struct problem *p);

/* ---- The jobs ---- */

/* Begins a run with a new number. On a full target it may lack its claim. The caller closes *out even
 * after a failure. */
int run_begin(struct worker *w, uint64_t lock_s, bool makes_point, struct backup_run **out,
              struct problem *p);
/* The snapshot that an object's `info` names under this key, if it still exists; or 0. */
uint32_t run_snapshot_of(const struct worker *w, const json_t *info, const char *key);
/* Makes it read-only, and ends what its clients have under way. */
int run_freeze(struct worker *w, uint64_t image, struct problem *p);

int job_run(struct worker *w, struct problem *p);   /* also a demotion */
int job_prune(struct worker *w, struct problem *p); /* also to forget a point */
int job_verify(struct worker *w, struct problem *p);
int job_restore(struct worker *w, struct problem *p);
int job_follow(struct worker *w, struct problem *p);
int job_promote(struct worker *w, struct problem *p);

#endif /* BACKUP_CLUSTER_WORKER_H */
