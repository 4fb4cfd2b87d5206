/* Mounts and unmounts the file system on an image. Both functions return 0, or -1 with the
 * problem. */

#ifndef ATTACH_MOUNT_H
#define ATTACH_MOUNT_H

#include "attach/mapping.h"

/* Maps the image if necessary, and mounts it at `dir`. `type` is the file system to create if the
 * image is empty, or NULL. */
int mount_image(const struct target *t, const struct mapping_options *options, const char *dir,
                const char *type, struct problem *p);

/* Unmounts `dir`, and unmaps its image. Sets `r` to the record that the mapping had. */
int mount_release(const struct target *t, const char *dir, struct mapping_record *r,
                  struct problem *p);

#endif /* ATTACH_MOUNT_H */
