/* A new file that is called PATH.unready until all is there, so that nobody takes a part for a backup. */

#ifndef TRANSFER_PARTIAL_FILE_H
#define TRANSFER_PARTIAL_FILE_H

#include <limits.h>
#include <stdbool.h>

#include "meta/problem.h"

struct unready {
    const char *path; /* that it will have */
    char name[PATH_MAX];
    bool is_made; /* `name` is ours to remove */
};

/* Returns the descriptor, which the caller syncs and closes. -1 with the problem, also if either
 * name is taken. */
int unready_create(struct unready *u, const char *path, struct problem *p);
/* Gives it its name, durably. It stays whatever this returns: it may have taken hours. */
int unready_finish(struct unready *u, struct problem *p);
/* Removes it, if it was created and not finished. */
void unready_drop(struct unready *u);

#endif /* TRANSFER_PARTIAL_FILE_H */
