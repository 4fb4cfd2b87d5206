/* An image as a file system of this machine. Both functions return 0, or -1 with the problem. */

#ifndef ATTACH_MOUNT_H
#define ATTACH_MOUNT_H

#include "attach/mapping.h"

/* Maps the image if need be. `type`: the file system to make if the image is empty, or NULL. */
int mount_image(const struct target *t, const struct mapping_wish *wish, const char *dir,
                const char *type, struct problem *p);

/* Unmounts `dir`, and unmaps what was mounted there: `r`. */
int mount_release(const struct target *t, const char *dir, struct mapping_record *r,
                  struct problem *p);

#endif /* ATTACH_MOUNT_H */
