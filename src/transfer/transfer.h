/* Moves whole images into and out of the cluster, and between its pools. Each function blocks until
 * it is done, and returns 0, or -1 with the error in `p`. */

#ifndef TRANSFER_TRANSFER_H
#define TRANSFER_TRANSFER_H

#include "host/target.h"
#include "meta/map/map.h"

struct transfer {
    struct target target;
    const char *from, *to; /* an image, IMAGE@SNAPSHOT, a file, or "-" for a standard stream */
    const char *pool;      /* the pool of a new image; NULL: the default pool */
    const char *since;     /* export only the changes since this snapshot; or NULL */
    const char *manifest;  /* the file that an export writes and an import checks; or NULL */
    uint64_t size;         /* the size of an imported image; 0: that of its source */
    bool is_diff;
    bool is_raw;           /* import the source even if it looks like another format */
    bool ignores_manifest; /* import without checking FILE.manifest */
    bool trusts_base;      /* apply a diff to a snapshot of another lineage (meta/lineage.h) */
    bool overwrites;       /* export even to a device that holds data */
    bool with_snapshots;
    bool is_quiet; /* show no progress */
};

struct transfer_result {
    uint64_t size;                 /* the image's size */
    uint64_t moved;                /* bytes that were read or written */
    const char *snapshot;          /* the snapshot that an imported diff created; or NULL */
    char temp_name[META_NAME_MAX]; /* a background copy's name until it is complete */
    bool is_on_stdout;             /* the export went to stdout, so nothing else may be printed */
    bool is_verified;              /* the import matches its manifest */
    char warning[400];             /* what could not be verified; may be empty */
};

int image_export(const struct transfer *t, struct transfer_result *out, struct problem *p);
int image_import(const struct transfer *t, struct transfer_result *out, struct problem *p);
int image_copy(const struct transfer *t, struct transfer_result *out, struct problem *p);

/* ---- Background copies, which the cluster runs ---- */

/* Creates the job and its empty image, and returns without copying. */
int image_copy_in_background(const struct transfer *t, struct transfer_result *out,
                             struct problem *p);
/* Runs or resumes the job that creates the image `t->to`. */
int image_copy_run_job(const struct transfer *t, struct problem *p);
/* Ends the job that creates the image `name`, and deletes its partial image `temp_name`. */
int image_copy_cancel(const struct transfer *t, const char *name, const char *temp_name,
                      struct problem *p);

/* ---- Moves of single images, which the cluster runs ---- */

/* Works on the move of the image `t->from`, if it has one. PROBLEM_PARTIAL: it is copied, but open. */
int image_move_run_job(const struct transfer *t, struct problem *p);

/* ---- Conversion between replicas and erasure coding ---- */

/* Exactly one of `code`, `replicas`, `cancels` and `resumes` is set. */
struct convert_options {
    const char *code; /* "K+M" */
    uint32_t replicas;
    bool cancels, resumes;
    bool flattens;      /* clones may stop sharing data with their originals */
    bool is_unattended; /* a node runs this call, as a background job */
    bool is_dry, is_background;
};

struct convert_result {
    uint32_t moved; /* the number of images that moved */
    bool is_background;
    bool is_planned; /* this call planned the conversion, so `needs` is set */
    uint64_t needs;  /* the most extra disk space that it needs, in bytes */
};

/* Converts the pool `t->from`. */
int pool_convert(const struct transfer *t, const struct convert_options *options,
                 struct convert_result *out, struct problem *p);

#endif /* TRANSFER_TRANSFER_H */
