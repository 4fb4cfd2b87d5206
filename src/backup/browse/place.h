/*
 * A *place* is something in a restore point that users can name: an image, a volume or a bucket, or
 * a path in a volume or a bucket. Its name is NAME, volume:NAME or bucket:NAME. Its path is escaped
 * (escape.h).
 *
 * A path in a volume starts at its root, and follows no symbolic link. A path in a bucket is an
 * object's key if there is such an object and the path does not end with a slash. Otherwise it is a
 * prefix that ends with a slash.
 *
 * Errors never quote a path, because viewers can read the errors of jobs.
 */

#ifndef BACKUP_BROWSE_PLACE_H
#define BACKUP_BROWSE_PLACE_H

#include "backup/browse/volume.h"

enum { PLACE_PATH_SIZE = 4096 };

enum place_kind {
    PLACE_POINT, /* the whole point, which has the empty name */
    PLACE_IMAGE,
    PLACE_SHARD,  /* a volume of buckets */
    PLACE_NODE,   /* a file, directory or other node of a volume */
    PLACE_PREFIX, /* a bucket, or its keys that begin with `path` */
    PLACE_OBJECT,
};

struct place {
    struct backup_repo *repo;
    const struct backup_point *point;
    enum place_kind kind;
    const struct backup_object *object; /* that holds it; NULL: the whole point */
    struct point_volume *volume;        /* of that object, unless it is an image */
    char bucket[BUCKET_NAME_MAX + 1];
    char path[PLACE_PATH_SIZE];  /* unescaped; in a volume, without slashes at its ends */
    struct fs_attr attr;         /* of a node */
    struct bucket_object stored; /* of an object or a bucket, without headers */
};

/* Fails with the code not_in_backup if the point lacks it. Call place_close() in any case. */
int place_open(struct place *place, struct backup_repo *repo, const struct backup_point *point,
               const char *name, const char *path, struct problem *p);
void place_close(struct place *place);

bool place_is_absent(const struct problem *p); /* the code is not_in_backup */

/* Returns the time of the place's data if the point has carried it over from an earlier one, or 0. */
int64_t place_stale_ms(const struct place *place);

/* Makes a prefix's place that of the object with exactly this escaped key. */
int place_select_object(struct place *place, const char *key, struct problem *p);

/* Unescapes a path in a volume, and removes empty components and dots. It refuses "..". */
int place_parse_path(const char *text, char dst[PLACE_PATH_SIZE], struct problem *p);

/* Returns the name behind "bucket:", or NULL if `name` is not a bucket's. */
const char *place_bucket_of(const char *name);

#endif /* BACKUP_BROWSE_PLACE_H */
