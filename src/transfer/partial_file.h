/* A new file that is named PATH.unready until it is complete, so that nobody mistakes a partial
 * export for a backup. */

#ifndef TRANSFER_PARTIAL_FILE_H
#define TRANSFER_PARTIAL_FILE_H

#include <limits.h>
#include <stdbool.h>

#include "meta/problem.h"

struct partial_file {
    const char *path; /* the final path */
    char name[PATH_MAX];
    bool is_made; /* the temporary file `name` is ours to remove */
};

/* Creates the temporary file, and returns its descriptor, which the caller syncs and closes.
 * Returns -1 with the problem on an error, or if either name is taken. */
int partial_file_create(struct partial_file *f, const char *path, struct problem *p);
/* Renames the file to its final path, durably. The file is kept even if this fails, since writing
 * it may have taken hours. */
int partial_file_finish(struct partial_file *f, struct problem *p);
/* Removes the file, if it was created and not finished. */
void partial_file_drop(struct partial_file *f);

#endif /* TRANSFER_PARTIAL_FILE_H */
