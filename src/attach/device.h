/*
 * Controls the kernel's NBD client, which shows an image as /dev/nbdN. A mapping process serves the
 * device's connection.
 *
 * When that process ends, the kernel keeps the device, holds new requests for the next process, and
 * resends those that were in flight. So the device's users see no error, unless no process serves
 * it for longer than DEVICE_WAIT_S.
 *
 * All functions block. Only one thread at a time may use a struct device.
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
    /* The export's name, such as "IMAGE@SNAPSHOT". The kernel refuses to reconnect under
     * another. */
    char image[DEVICE_IMAGE_MAX];
    char socket[108];
    bool is_read_only, is_unprobed;
    uint32_t index; /* the N of /dev/nbdN; DEVICE_NONE: no device yet */
    uint64_t size;
    char refusal[160]; /* the server's message, if device_attach() returned -EACCES */

    /* Private. */
    struct nl_sock *netlink, *events;
    int family;
};

/* Checks that this process may use the kernel's NBD client, loads its module if necessary, and
 * opens netlink. Returns 0, or -1 with the problem. Call device_close() in either case. */
int device_open(struct device *d, struct problem *p);
void device_close(struct device *d);

/* Gives the kernel a new connection to d->socket: for the device d->index if that still exists,
 * else for a free device. Returns 0 or -errno: -ENOENT if the server has no such image, and -EACCES
 * if it refuses this host. */
int device_attach(struct device *d);

/* Returns true if /dev/nbdN still belongs to this image, and false if it was detached, even if it
 * has been reused since. Linux before 5.14 only reports whether it is attached at all. */
bool device_is_there(uint32_t index, const char *image);

int device_resize(struct device *d, uint64_t size);
int device_detach(struct device *d);

/* Waits for up to `ms`. Returns true if the kernel reports that it has lost the device's
 * connection, or if `stop_fd` is readable. */
bool device_wait(struct device *d, int stop_fd, int ms);

/* ---- The NBD handshake (device_hello.c) ---- */

/* Connects to an NBD server's unix socket, and negotiates up to the transmission phase. Returns 0
 * or -errno; with -EACCES, d->refusal has the server's message. */
int device_hello(struct device *d, int *fd, uint64_t *size, uint16_t *flags);

#endif /* ATTACH_DEVICE_H */
