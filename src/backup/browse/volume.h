/*
 * Reads a volume of a restore point without restoring it. The volume's database is opened as that
 * of a snapshot is (volume/reader.h), on a read-only disk that downloads the chunks it is asked
 * for. It answers the same requests as a live volume, so this folder knows nothing of its tables.
 *
 * The functions block, and return 0, or -1 with `p` set. A database that is malformed, or that
 * contradicts itself, fails with BACKUP_DAMAGED.
 */

#ifndef BACKUP_BROWSE_VOLUME_H
#define BACKUP_BROWSE_VOLUME_H

#include "backup/repo/read.h"
#include "volume/bucket/bucket.h"
#include "volume/fs/fs.h"

struct point_volume;

bool point_object_has_files(const struct backup_object *object);
bool point_object_has_buckets(const struct backup_object *object);

/* Borrows the repository and the object until it is closed. */
int point_volume_open(struct backup_repo *repo, const struct backup_object *object,
                      struct point_volume **out, struct problem *p);
void point_volume_close(struct point_volume *v); /* accepts NULL */

/* Sets BACKUP_DAMAGED, and returns -1. */
int point_volume_damaged(const struct point_volume *v, struct problem *p);

/* A reply and the memory that its slices point into. Zero it before its first use, and free()
 * `memory` after its last. */
struct files_answer {
    struct fs_reply reply;
    uint8_t *memory;
};

struct buckets_answer {
    struct bucket_reply reply;
    uint8_t *memory;
};

/* These succeed with a status of 0, or one that says that a name does not exist: -ENOENT, -ENOTDIR
 * and -ENAMETOOLONG from FS_LOOKUP, and -ENOENT, -ENXIO and -EREMOTE from buckets. */
int point_volume_query_files(struct point_volume *v, const struct fs_request *request,
                             struct files_answer *out, struct problem *p);
int point_volume_query_buckets(struct point_volume *v, const struct bucket_request *request,
                               struct buckets_answer *out, struct problem *p);

/* Bytes of a file, or of a content of an S3 object. */
struct point_range {
    uint64_t file, offset, len;
};

struct point_sink {
    /* Gets parts of ranges[index] in ascending order. The parts that are left out are zeros. It
     * must not call the volume or the repository. `data` is NULL for a part that is lost. */
    int (*take)(void *arg, size_t index, uint64_t offset, const uint8_t *data, uint64_t len,
                struct problem *p);
    void *arg;
    bool salvages; /* deliver lost parts instead of failing */
};

/* The ranges are of different files, in ascending order, and none is empty. */
int point_volume_read(struct point_volume *v, const struct point_range *ranges, size_t count,
                      const struct point_sink *sink, struct problem *p);

/* Whether it may have read blocks that the backup itself could not read (../cluster/holes.h). */
bool point_volume_has_read_holes(const struct point_volume *v);

#endif /* BACKUP_BROWSE_VOLUME_H */
