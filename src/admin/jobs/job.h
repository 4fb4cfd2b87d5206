/*
 * Background jobs of every kind, in one form. README.md has the rules.
 *
 * Pure. Memory: a job is valid only while it is visited.
 */

#ifndef ADMIN_JOBS_JOB_H
#define ADMIN_JOBS_JOB_H

#include "admin/health/probes.h"
#include "volume/room.h"

/* In the order of `skerry jobs`. X(name) is `const struct job_kind job_kind_name`, in this folder. */
#define JOB_KIND_LIST(X) \
    X(recovery)          \
    X(drain_osd)         \
    X(drain_node)        \
    X(pool)              \
    X(convert)           \
    X(move)              \
    X(flatten)           \
    X(merge)             \
    X(copy)              \
    X(schedule)          \
    X(ca_rotation)       \
    X(rewrap)            \
    X(deletion)          \
    X(scrub)             \
    X(lifecycle)         \
    X(bucket_deletion)   \
    X(backup)            \
    X(backup_list)       \
    X(restore)           \
    X(standby)

/* What a node knows. Only `map` is required: with less, jobs are described in less detail. */
struct job_view {
    const struct map *map;
    struct room_table room;
    const struct probes *probes;
    bool (*node_is_up)(void *arg, uint32_t node);
    void *arg;
    struct slice sweeps; /* the entries of one answer to BUCKET_SWEEPS */
    uint64_t wall_ms;    /* since 1970 */
    bool clocks_differ;
};

enum { JOB_TEXT_MAX = 640, JOB_PERCENT_UNKNOWN = -1, JOB_PATIENCE_MS = 20000 };
#define JOB_ETA_UNKNOWN UINT64_MAX

struct job {
    const struct job_kind *kind;
    const char *name;     /* of its image, pool, disk, … */
    const char *image;    /* the temporary image that it fills; or NULL */
    const char *obstacle; /* why it cannot go on; NULL: nothing is known to be in its way */
    uint64_t eta_s;
    uint64_t paused_ms; /* since when; 0: it is not paused */

    uint64_t progress;    /* any figure that changes when it advances */
    uint64_t patience_ms; /* it is stalled after so long without progress; 0: never */
    uint64_t queue_ms;    /* … plus the time that the jobs ahead of it may need */
    uint64_t behind_ms;   /* it falls behind if it lasts longer than this; 0: never */

    uint32_t id;   /* the same for as long as it lasts, and unique in its kind; not 0 */
    uint32_t lane; /* a kind has one worker for each lane, such as a backup target; usually 0 */
    int percent;
    bool is_queued;    /* it is known to wait for its turn */
    bool is_idle;      /* it has nothing to do for now */
    bool needs_worker; /* the leader is to run its kind's worker */
    bool is_urgent;    /* clients wait for that worker: it goes first, even while paused */
    bool is_over;      /* not shown: its worker only has to clean up */
    char text[JOB_TEXT_MAX];
};

/* One pass through the jobs of a kind. */
struct job_list {
    const struct job_kind *kind;
    void (*visit)(void *arg, const struct job *job);
    void *arg;
    uint64_t paused_ms;
    uint32_t count;
};

/* What `skerry jobs cancel` does. In its messages, {} stands for the job's name. */
struct job_cancel {
    const char *route, *body; /* of a request: "DELETE images/{name}/flatten"; JSON or NULL */
    const char *done;         /* printed afterwards; NULL: the job cannot be cancelled, */
    const char *refusal, *why, *action; /* … and these, all optional, explain it */
    bool drops_image;                   /* instead of a request, job.image is deleted */
};

/* `skerry NOUN VERB NAME [FLAG]`, run by the leader for one job of each lane at a time. */
struct job_worker {
    const char *noun, *verb, *flag;
    /* The longest back-off before the job's next run, in seconds: after a failure, and after a run
     * that did what it could. */
    uint32_t failed_s, partial_s;
    /* Optional. The worker prints something whenever it advances, and is ended after `stuck_s`
     * without output. The job's next run then gets `stuck_flag`, and records that failure. */
    uint32_t stuck_s;
    const char *stuck_flag;
};

struct job_kind {
    const char *name;
    const char *title; /* stands before a job's name in health checks: "flatten of" */
    void (*list)(const struct job_view *view, struct job_list *list);
    /* `skerry jobs pause` takes this name, and stores "pause.NAME". NULL: it cannot be paused. */
    const char *pause;
    const char *paused_text; /* listed while it is paused and has no jobs; or NULL */
    const char *held_up_code, *held_up_text; /* a health check for any obstacle at once; or NULL */
    struct job_cancel cancel;
    struct job_worker worker; /* optional */
    uint32_t pause_level;     /* from this feature level all nodes obey the pause; 0: always */
};

#define X(name) extern const struct job_kind job_kind_##name;
JOB_KIND_LIST(X)
#undef X

#define X(name) JOB_KIND_##name,
enum { JOB_KIND_LIST(X) JOB_KINDS };
#undef X

extern const struct job_kind *const job_kinds[JOB_KINDS];

/* ---- For readers ---- */

const struct job_kind *job_kind_find(const char *name); /* NULL: there is none */
void job_kind_visit(const struct job_kind *kind, const struct job_view *view,
                    void (*visit)(void *arg, const struct job *job), void *arg);

/* Is it paused under its own name, and not together with another kind? */
bool job_kind_owns_pause(const struct job_kind *kind);
void job_kind_pause_setting(const struct job_kind *kind, char dst[META_NAME_MAX]);
uint64_t job_kind_paused_ms(const struct job_kind *kind, const struct map *m);

enum job_state { JOB_RUNNING, JOB_QUEUED, JOB_HELD_UP, JOB_STALLED, JOB_PAUSED, JOB_IDLE };
enum { JOB_STATES = JOB_IDLE + 1 };

enum job_state job_state(const struct job *job, bool is_stalled);
const char *job_state_name(enum job_state state);

/* ---- For kinds ---- */

/* A running job of which nothing else is known. Fill in the rest, and pass it to job_add(). */
struct job job_make(const struct job_list *list, uint32_t id, const char *name);
/* The format gives its text, to which the obstacle is appended. */
void job_add(struct job_list *list, struct job *job, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The same for a job whose text is complete. */
void job_add_described(struct job_list *list, const struct job *job);

bool job_view_has_obstacle(const struct job_view *view, enum obstacle_cause cause,
                           uint32_t subject);
/* For each pool of the map, what holds up all work in it, or NULL. The caller frees the array. */
const char **job_pool_obstacles(const struct map *m);

#endif /* ADMIN_JOBS_JOB_H */
