/*
 * Backups in the cluster map: targets, jobs, and each target's restore points as a job last saw them.
 * meta/apply/apply_backup.c has the rules, and backup/cluster/ does the work. Pure.
 */

#ifndef META_MAP_MAP_BACKUP_H
#define META_MAP_MAP_BACKUP_H

#include "meta/map/map.h"

enum {
    MAP_BACKUP_TARGETS_MAX = 16,
    MAP_BACKUP_JOBS_MAX = 128,      /* the oldest finished one makes way for a new one */
    MAP_BACKUP_POINTS_MAX = 1000,   /* of one target */
    MAP_BACKUP_ORIGINS_BATCH = 256, /* in one command */
    MAP_BACKUP_DUE_NOW =
        1, /* the `due_ms` of a job that was just ordered, whatever the clocks say */

    /* Texts, with their terminators. */
    MAP_BACKUP_NAME_SIZE = 65,
    MAP_BACKUP_JSON_SIZE = 1024,
    MAP_BACKUP_SEALED_SIZE = 512,
    MAP_BACKUP_CODE_SIZE = 40,
    MAP_BACKUP_MESSAGE_SIZE = 400,
    MAP_BACKUP_ACTION_SIZE = 200,
    MAP_BACKUP_STATS_SIZE = 200,
    MAP_BACKUP_COPY_KEY_SIZE = 33,
    MAP_BACKUP_REPOSITORY_SIZE = 33,
    MAP_BACKUP_CLUSTER_SIZE = 40,
    MAP_BACKUP_REF_SIZE = 24,
};

struct map_backup_target {
    uint32_t id;
    char name[MAP_BACKUP_NAME_SIZE];
    char
        location[MAP_BACKUP_JSON_SIZE]; /* JSON: the keys of POST backup-targets, without secrets */
    char sealed[MAP_BACKUP_SEALED_SIZE]; /* net/seal.h: the key in hex, then the S3 secret */
    uint64_t listed_ms;    /* when its points were recorded; 0: it has never been opened */
    uint64_t stored_bytes; /* the packs that its points need, plus `extra_bytes` */
    bool is_foreign;       /* another cluster writes the repository */

    char repository[MAP_BACKUP_REPOSITORY_SIZE]; /* its ID in hex; "": not recorded yet */
    bool is_replaced;                            /* the last job found another repository there */

    /* As of the last pruning: */
    uint64_t extra_bytes;       /* in all other files, such as locked or undeletable ones */
    uint64_t refused_deletions; /* that no lock explains */

    /* A summary of the grants that were removed or narrowed (apply_revocation.c): */
    uint64_t revoked_images; /* a map_backup_image_bit() for each image or volume that lost one */
    uint32_t revoked_run;    /* `run_last` when that last happened */
    uint32_t run_last;       /* the highest run number that was given out */
};

/* `number` is that of the image's or volume's ref. Several may share a bit. */
static inline uint64_t map_backup_image_bit(uint32_t number, bool is_volume)
{
    return UINT64_C(1) << (is_volume ? 40 + number % 23 : number % 40);
}

#define MAP_QUARANTINE_PROPERTY "quarantine" /* the key of map_note.quarantine */

enum map_backup_job_kind {
    MAP_BACKUP_OPEN = 1, /* create or open the repository, and list its points */
    MAP_BACKUP_RUN,
    MAP_BACKUP_VERIFY,
    MAP_BACKUP_RESTORE,
    MAP_BACKUP_FOLLOW,
    MAP_BACKUP_PROMOTE, /* what a FOLLOW becomes */
    MAP_BACKUP_DEMOTE,
    MAP_BACKUP_PRUNE, /* this kind and the next need META_LEVEL_EVIDENCE */
    MAP_BACKUP_FORGET,
    MAP_BACKUP_KIND_LAST = MAP_BACKUP_FORGET
};

/* Work for the leader. A schedule is a *standing* job, which becomes due again and again. Times are
 * since 1970. */
struct map_backup_job {
    uint32_t id; /* never reused */
    uint32_t target;
    char spec[MAP_BACKUP_JSON_SIZE]; /* JSON: the body of the request that made it */
    uint32_t every_s;                /* 0: it is done once */
    uint32_t late_s;                 /* a standing job is late if `good_ms` is older than this */
    uint64_t made_ms;                /* of a standing job: when it was last set */
    uint64_t due_ms;                 /* of its next attempt; 0: it is over */
    uint8_t kind;

    /* The attempt that is under way, or was last. */
    bool is_running;
    uint8_t percent;
    uint32_t turn; /* counts the workers; only the newest is believed */
    uint64_t begun_ms, bytes;
    uint32_t aim; /* the point that its copies are filled with */

    /* What it has achieved. */
    uint32_t point;   /* that it has made, or that its copies have in full */
    uint64_t good_ms; /* the moment that its last success stands for */
    char published
        [MAP_BACKUP_COPY_KEY_SIZE]; /* the last copy, which may still lack exports or keys */
    bool has_waited;                /* an attempt has done all but publish what has a rival */

    /* How the last attempt has ended. */
    uint32_t failures; /* in a row */
    uint8_t problem;   /* enum problem_kind; 0: it succeeded */
    char code[MAP_BACKUP_CODE_SIZE];
    char message[MAP_BACKUP_MESSAGE_SIZE];
    char action[MAP_BACKUP_ACTION_SIZE];
    char stats[MAP_BACKUP_STATS_SIZE]; /* JSON: counters */
};

/* The code of such an attempt. */
#define MAP_BACKUP_CLASH_CODE "name_clash"

/* Other values of map_backup_point.suspect: several objects, and the point's own file. */
#define MAP_BACKUP_SUSPECT_ALL  UINT32_MAX
#define MAP_BACKUP_SUSPECT_FILE (UINT32_MAX - 1)

struct map_backup_point {
    uint64_t id; /* target << 32 | run */
    uint64_t time_ms;
    uint32_t objects;
    bool is_partial; /* a group failed, and has the contents of an earlier point */
    bool is_damaged;
    uint32_t suspect; /* the number of an object that a job could not read, until a run checks it */
};

/*
 * Which image or volume of another cluster an image continues, after a promotion or a restore of
 * everything. The row outlives the image, so that a failback learns of the deletion.
 */
struct map_backup_origin {
    uint64_t id; /* map_image_number() of the image, or of the volume's image */
    char cluster[MAP_BACKUP_CLUSTER_SIZE];
    char ref[MAP_BACKUP_REF_SIZE]; /* in that cluster (meta/ref.h) */
    uint32_t pending_job; /* the first restore from that cluster, until it has ended; or 0 */
};

const char *map_backup_kind_name(enum map_backup_job_kind kind);

const struct map_backup_target *map_backup_target(const struct map *m, uint32_t id);
const struct map_backup_target *map_backup_target_by_name(const struct map *m, const char *name);
const struct map_backup_job *map_backup_job(const struct map *m, uint32_t id);
/* The job of this kind that is not over: the standing one, or else any that is done once. */
const struct map_backup_job *map_backup_job_of(const struct map *m, uint32_t target,
                                               enum map_backup_job_kind kind, bool is_standing);
/* Oldest first. */
const struct map_backup_point *map_backup_points_of(const struct map *m, uint32_t target,
                                                    uint32_t *count);

/* A job's name is TARGET.ID. */
void map_backup_job_name(const struct map *m, const struct map_backup_job *j,
                         char dst[META_NAME_MAX]);
const struct map_backup_job *map_backup_job_by_name(const struct map *m, const char *name);

/* The age of what a standing job last achieved; before that, its own age. */
uint64_t map_backup_job_lag_ms(const struct map_backup_job *j, uint64_t now_ms);
bool map_backup_job_is_late(const struct map_backup_job *j, uint64_t now_ms);

/* ---- Snapshots ---- */

/* "~backup.TARGET.RUN": the base of a target's next diff. */
#define MAP_BACKUP_SNAPSHOT_PREFIX "~backup."
/* On a standby's copy: its last complete point. */
#define MAP_STANDBY_SNAPSHOT "~standby"
/* Before a job's id: what an image held when a standby took it over. Users see these. */
#define MAP_DIVERGED_SNAPSHOT_PREFIX "before-follow."

void map_backup_snapshot_name(uint32_t target, uint32_t run, char dst[META_NAME_MAX]);
bool map_backup_snapshot_parse(const char *name, uint32_t *target, uint32_t *run);
/* Is a run reading it, or about to? */
bool map_backup_snapshot_is_read(const struct map *m, const struct map_snapshot *t);

/* ---- Copies ---- */

/*
 * A restore fills hidden images named "@copy/backup.JOB.KEY". They begin like those of a pool
 * conversion, which clients of every release know to ignore.
 */
#define MAP_BACKUP_COPY_PREFIX "@copy/backup."
/* In place of its volume's number, which a copy gets when it is published. */
#define MAP_BACKUP_COPY_VOLUME UINT32_MAX
/* map_note.copy_done of a copy that has all of the point `copy_moment`. */
#define MAP_BACKUP_COPY_DONE UINT64_MAX

/* map_note.demoted: the image is read-only because of `standby demote`, and what it was before. */
enum { MAP_DEMOTED_WAS_WRITABLE = 1, MAP_DEMOTED_WAS_READ_ONLY };

void map_backup_copy_name(uint32_t job, const char *key, char dst[META_NAME_MAX]);
bool map_image_is_backup_copy(const struct map_image *i);
const struct map_image *map_backup_copy(const struct map *m, uint32_t job, const char *key);
/* The ids of a job's copies. */
const uint64_t *map_backup_copies_of(const struct map *m, uint32_t job, uint32_t *count);

#endif /* META_MAP_MAP_BACKUP_H */
