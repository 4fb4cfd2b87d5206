/* Moving whole images: into and out of the cluster, and between its pools. Each function blocks
 * until it is done, and returns 0, or -1 with the problem. */

#ifndef TRANSFER_TRANSFER_H
#define TRANSFER_TRANSFER_H

#include "host/target.h"
#include "meta/map/map.h"

struct transfer {
    struct target target;
    const char *from, *to; /* an image, IMAGE@SNAPSHOT, a file, or "-" for a standard stream */
    const char *pool;      /* of a new image; NULL: the default one */
    const char *since;     /* export what has changed since this snapshot; or NULL */
    const char *manifest;  /* the file that an export writes and an import checks; or NULL */
    uint64_t size;         /* of an imported image; 0: that of its source */
    bool is_diff;
    bool is_raw;           /* import it even if it looks like another format */
    bool ignores_manifest; /* import it without checking FILE.manifest */
    bool overwrites;       /* export to a device that holds something */
    bool with_snapshots;
    bool is_quiet; /* show no progress */
};

struct transfer_result {
    uint64_t size;               /* of the image */
    uint64_t moved;              /* bytes that were read or written */
    const char *snapshot;        /* that an imported diff has created; or NULL */
    char unready[META_NAME_MAX]; /* the name of a background copy until it is complete */
    bool is_on_stdout;           /* an export, after which nothing else may be printed */
    bool is_verified;            /* an import matches its manifest */
    char warning[400];           /* what is not verified; may be empty */
};

int image_export(const struct transfer *t, struct transfer_result *out, struct problem *p);
int image_import(const struct transfer *t, struct transfer_result *out, struct problem *p);
int image_copy(const struct transfer *t, struct transfer_result *out, struct problem *p);

/* ---- Copies that are left to the cluster ---- */

int image_copy_in_background(const struct transfer *t, struct transfer_result *out,
                             struct problem *p);
/* Goes on with the job that makes the image `t->to`. */
int image_copy_run_job(const struct transfer *t, struct problem *p);
int image_copy_cancel(const struct transfer *t, const char *name, const char *unready,
                      struct problem *p);

/* ---- Between replicas and erasure coding ---- */

/* Exactly one of the first four is set. */
struct convert_options {
    const char *code; /* "K+M" */
    uint32_t replicas;
    bool cancels, resumes;
    bool flattens;      /* clones may lose what they share */
    bool is_unattended; /* a node runs it */
    bool is_dry, is_background;
};

struct convert_result {
    uint32_t moved; /* images */
    bool is_background;
    bool is_planned; /* by this call, so `needs` is known */
    uint64_t needs;  /* extra bytes on the disks, at most */
};

/* Converts the pool `t->from`. */
int pool_convert(const struct transfer *t, const struct convert_options *options,
                 struct convert_result *out, struct problem *p);

#endif /* TRANSFER_TRANSFER_H */
