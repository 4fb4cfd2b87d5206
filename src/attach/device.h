/*
 * The kernel's NBD client: an image as /dev/nbdN, over a connection that a process of ours serves.
 *
 * The kernel keeps the device when that process ends, and lets requests wait for the next one. What
 * was in flight it sends again. So nobody who uses the device sees an error, unless the process is
 * away for longer than DEVICE_WAIT_S.
 *
 * All of it blocks. One thread at a time uses a struct device.
 */

#ifndef ATTACH_DEVICE_H
#define ATTACH_DEVICE_H

#include <stdbool.h>
#include <stdint.h>

#include "meta/problem.h"
#include "io/disks.h"

struct nl_sock;

enum { DEVICE_WAIT_S = 600, DEVICE_IMAGE_MAX = 260 };

#define DEVICE_NONE UINT32_MAX

struct device {
    /* "IMAGE@SNAPSHOT"; the kernel refuses to go on with another one. */
    char image[DEVICE_IMAGE_MAX];
    char socket[108];
    bool is_read_only, is_unprobed;
    uint32_t index; /* /dev/nbdN; DEVICE_NONE: not yet */
    uint64_t size;
    char refusal[160]; /* what the server said, if device_attach() returned -EACCES */

    /* Private. */
    struct nl_sock *netlink, *news;
    int family;
};

/* May this process use the kernel's client, and is there one? Loads it if necessary. -1 with the
 * problem; device_close() frees what there is. */
int device_open(struct device *d, struct problem *p);
void device_close(struct device *d);

/* Give the kernel a new connection to `socket`: for d->index if that is still there, else for a
 * device that is free. -errno; -ENOENT: the server has no such image; -EACCES: it refuses us. */
int device_attach(struct device *d);

/* Is it still this image's device? Not if somebody has detached it, whoever has it by now. Linux
 * before 5.14 only tells whether it is attached. */
bool device_is_there(uint32_t index, const char *image);

int device_resize(struct device *d, uint64_t size);
int device_detach(struct device *d);

/* Wait until the kernel says that it has lost the connection, or `stop_fd` can be read (both true),
 * or for `ms` (false). */
bool device_wait(struct device *d, int stop_fd, int ms);

/* ---- The other end ---- */

/* Connect to an NBD server's unix socket, and negotiate as far as the kernel needs it. -errno; see `refusal`. */
int device_hello(struct device *d, int *fd, uint64_t *size, uint16_t *flags);

#endif /* ATTACH_DEVICE_H */
