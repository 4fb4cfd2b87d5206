/* Maintains /dev/skerry/NAME: a symbolic link to the image's /dev/nbdN, which has the same path on
 * every host. */

#ifndef ATTACH_DEVICE_LINK_H
#define ATTACH_DEVICE_LINK_H

#include "attach/device.h"

enum { DEVICE_LINK_MAX = DEVICE_IMAGE_MAX + 16 };

/* Builds the link's path. A slash in the name becomes a plus sign, which no name contains. */
void device_link_path(const char *name, char dst[DEVICE_LINK_MAX]);
bool device_link_points_to(const char *name, uint32_t index);
/* Creates or atomically replaces the link. Returns 0 or -errno. */
int device_link_set(const char *name, uint32_t index);
/* Removes the link, unless it now points to another device. */
void device_link_remove(const char *name, uint32_t index);
/* Removes every link to this device, except that of `kept`, which may be NULL. */
void device_links_remove(uint32_t index, const char *kept);

#endif /* ATTACH_DEVICE_LINK_H */
