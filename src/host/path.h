/* Makes a user's path absolute, and finds out what the device or file at a path already holds. */

#ifndef HOST_PATH_H
#define HOST_PATH_H

#include "meta/problem.h"
#include "io/disks.h"

int path_make_absolute(const char *path, char *dst, size_t dst_size, struct problem *p);

/* As disk_holds(). -1 with the problem. */
int device_holds(const char *path, char what[DISK_HOLDS_MAX], struct problem *p);

#endif /* HOST_PATH_H */
