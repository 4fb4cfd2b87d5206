/*
 * Checks, opens and formats the log device of a disk. The operator names a partition, a file, or a
 * directory in which a file is then created.
 */

#ifndef HOST_LOG_DEVICE_H
#define HOST_LOG_DEVICE_H

#include "meta/problem.h"
#include "store/store.h"

struct log_device {
    char path[STORE_LOGDEV_PATH_MAX]; /* under which it is found again */
    struct loop_file *file;
    bool is_made; /* the file goes again unless it is attached */
};

/* Of a disk, too: 0, or -1 with the problem if the device does not take blocks of 4 KiB in any order. */
int device_must_fit(const struct loop_file *file, const char *name, struct problem *p);

/* The drive of a partition, or the member of an array, shows superblocks of the store `of` that is in it. -1 with the
 * problem if `file` is such a one. */
int device_must_be_the_store(struct loop_file *file, const char *name,
                             const struct store_format *of, struct problem *p);

/* As it was typed, to an absolute path or STORE_LOGDEV_SELF. */
int log_device_parse(const char *text, char *name, size_t size, struct problem *p);
/* Locks it, and refuses it if it holds something that is not `of` this store. `name` is absolute. Blocks.
 * Returns 0, or -1 with the problem; log_device_close() follows in both cases. */
int log_device_open(struct log_device *d, struct loop *loop, const char *name,
                    const struct loop_file *disk, const struct store_format *of, struct problem *p);
/* Makes it an empty log device, and names it in `f`. */
int log_device_format(struct log_device *d, struct loop *loop, struct store_format *f,
                      struct problem *p);
void log_device_close(struct log_device *d);

/* `path` holds the log device of this store. */
bool log_device_is_at(struct loop *loop, const char *path, const struct store_format *of);

#endif /* HOST_LOG_DEVICE_H */
