/*
 * Finds the path of a volume's file, or the bucket and key of an S3 object, by the number under which
 * its data is stored. It queries the database of the snapshot that chunks_read() is reading, so it
 * works only within that function's callbacks. Each query scans a table: use it for errors only.
 */

#ifndef BACKUP_CLUSTER_FILE_PATH_H
#define BACKUP_CLUSTER_FILE_PATH_H

#include "backup/cluster/worker.h"

enum { FILE_PATH_SIZE = 384 };

/* Set `w` and `kind`, and zero the rest. */
struct file_paths {
    struct worker *w;
    uint32_t kind;             /* enum map_volume_kind */
    uint64_t file;             /* that was last looked for */
    char path[FILE_PATH_SIZE]; /* its path, or the end of that; empty: none was found */

    /* Private. */
    struct vfs *database;
    struct problem failure; /* of a read */
};

/* Sets f->path. A damaged database is no error, but a cluster that does not answer is. */
int file_paths_find(struct file_paths *f, uint64_t file, struct problem *p);
void file_paths_close(struct file_paths *f);

#endif /* BACKUP_CLUSTER_FILE_PATH_H */
