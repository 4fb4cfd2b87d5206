/*
 * The arguments of the commands about backups. Those with `job` and `turn` come from
 * a job's worker. `turn` numbers the job's workers, and a command is refused with -ECANCELED unless
 * it comes from the newest.
 */

#ifndef META_ARGS_BACKUP_H
#define META_ARGS_BACKUP_H

#include <stdbool.h>
#include <stdint.h>

/* Adds a target and the job that opens it. The result's id is the job's. */
struct meta_backup_target_add {
    const char *name, *location, *sealed;
    const char *spec;
};

struct meta_backup_target_set {
    const char *name, *location, *sealed;
    const char *was_sealed; /* -ESTALE if it is another by now */
};

/* With its jobs, snapshots and copies. The repository is not touched. */
struct meta_backup_target_remove {
    const char *name;
    bool discards_standby;
};

/* A node has tried a target (meta/map/map_backup_trial.h). */
struct meta_backup_tried {
    uint32_t target, node;
    const char
        *sealed; /* the target's, which every change renews; -ESTALE if it is another by now */
    uint32_t flaws;
    bool with_lock;
    const char *message;
};

/* A standing job replaces the settings of the target's one of that kind. The result's id is the job's. */
struct meta_backup_job_add {
    const char *target;
    uint32_t kind;
    const char *spec;
    uint32_t every_s, late_s;
};

struct meta_backup_job_remove {
    uint32_t job;
};

/* The result's id is the worker's turn. */
struct meta_backup_begin {
    uint32_t job;
};

struct meta_backup_progress {
    uint32_t job, turn;
    uint32_t percent, aim;
    uint64_t bytes;
};

struct meta_backup_end {
    uint32_t job, turn;
    uint32_t problem; /* this and the texts: as in struct map_backup_job */
    const char *code, *message, *action, *stats;
    uint32_t point;       /* that it has made; 0: none */
    bool retries;         /* a job that is done once is not over yet */
    bool is_as_scheduled; /* so it counts for the target's standing job, too */
};

/* The result's id is a new run number of the target, above this one. */
struct meta_backup_number {
    uint32_t job, turn;
    uint32_t above;
};

struct meta_backup_listed {
    uint32_t run, objects;
    uint64_t time_ms;
    bool is_partial, is_damaged;
};

/* Replaces the target's points. */
struct meta_backup_list {
    uint32_t job, turn;
    const struct meta_backup_listed *points; /* by run */
    uint32_t points_count;
    uint64_t stored_bytes;
    bool is_foreign;
    bool is_verified; /* all was just read: without this, a point that was damaged stays so */
};

/* The ID of the repository that the worker has opened. The first one is recorded as the target's. */
struct meta_backup_identify {
    uint32_t job, turn;
    const char *repository;
};

/* An object of a point could not be read; or, with `is_reviewed`, that report has been checked. */
struct meta_backup_damage {
    uint32_t job, turn;
    uint32_t point;
    uint32_t object; /* as map_backup_point.suspect */
    bool is_reviewed;
};

/* The outcome of pruning. The members are those of struct map_backup_target. */
struct meta_backup_pruned {
    uint32_t job, turn;
    uint64_t extra_bytes, refused_deletions;
};

/* Makes an image or a volume read-only for a demotion, or ends that. The result's id is its epoch. */
struct meta_backup_freeze {
    uint32_t job, turn;
    uint64_t image;
    bool thaws;
};

/* Prepares the job's copy of this key for a point. The result's id is a ticket (meta/convert.h). */
struct meta_backup_aim {
    uint32_t job, turn;
    const char *key;
    uint32_t point; /* 0: it only returns to its last complete one, or is deleted if it has none */
    uint32_t pool;
    bool is_volume;
    uint64_t size;
};

struct meta_backup_copied {
    uint32_t job, turn;
    const char *key;
    uint64_t done; /* all chunks below this key are there; or MAP_BACKUP_COPY_DONE, and … */
    uint64_t size; /* … this is its size */
};

struct meta_backup_drop {
    uint32_t job, turn;
    const char *key;
};

struct meta_backup_adopted {
    const char *key;
    uint64_t image;
};

/* An image, a volume or all volumes of buckets become the job's copies of these keys. */
struct meta_backup_adopt {
    uint32_t job, turn;
    const struct meta_backup_adopted *images;
    uint32_t images_count;
};

/* The job's copies have all of this point. */
struct meta_backup_settle {
    uint32_t job, turn;
    uint32_t point;
    uint64_t point_ms;
};

struct meta_backup_origin {
    const char *key; /* of a copy */
    const char *ref; /* of its source, in the other cluster */
};

/* Records where the job's copies come from (struct map_backup_origin). */
struct meta_backup_origins {
    uint32_t job, turn;
    const char *cluster;
    const struct meta_backup_origin *origins;
    uint32_t origins_count;
    bool is_first; /* of the job's batches: that cluster's earlier rows are deleted */
};

struct meta_backup_part {
    const char *key, *name;
    uint32_t epoch; /* that its source had reached */
    /* Of a volume: */
    uint32_t source_id, first_id;
    uint64_t bytes_max, files_max;
};

/* A copy becomes an image or a volume; or several become the buckets, the catalog first. */
struct meta_backup_publish {
    uint32_t job, turn;
    uint32_t volume_kind; /* 0: an image */
    const struct meta_backup_part *parts;
    uint32_t parts_count;
    /* Of the first part: */
    uint32_t flags; /* enum meta_image_flag */
    bool has_4k_blocks;
    const struct meta_property *properties;
    uint32_t properties_count;
    /* Of buckets (meta/s3.h); both may be empty: */
    const char *master_key; /* sealed */
    uint64_t retained_until_ms;
};

#endif /* META_ARGS_BACKUP_H */
