/* The host's own uses of a mapped device: udev's probing, the processes and devices that hold it,
 * and its page cache. */

#ifndef ATTACH_DEVICE_HOST_H
#define ATTACH_DEVICE_HOST_H

#include <stdbool.h>
#include <stdint.h>

#include "meta/problem.h"

/* Creates or removes the mark file by which 59-skerry.rules keeps udev from probing the device.
 * Returns 0 or -errno. */
int device_set_unprobed(uint32_t index, bool is_unprobed);
bool device_is_unprobed(uint32_t index);

/* Returns the pid of a process that has the device or one of its partitions open, or 0 if none is
 * visible. */
long device_find_user(uint32_t index);

/* Returns true if a logical volume, a RAID array or the like is active on the device. */
bool device_has_stacked_device(uint32_t index);

/* Adds to the problem who holds the device, and how to release it. */
void device_explain_busy(uint32_t index, struct problem *p);

bool device_has_writes_in_flight(uint32_t index);

/* Writes the device's page cache back and empties it, so a process must be serving the device. A
 * write error is left for the next fsync() to report. Returns 0 or -errno. */
int device_drop_cache(uint32_t index);

#endif /* ATTACH_DEVICE_HOST_H */
