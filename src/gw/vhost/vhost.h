/*
 * The vhost-user gateway, which serves an image as the disk of a virtual machine on this host. It
 * takes requests from the guest's shared memory, and puts read data there.
 *
 * Promise: as with the NBD gateway, a request that completes without an error has been executed,
 * and is durable on all in-sync replicas. Faults in the cluster make requests wait. If this process
 * ends, the next one replays the requests that were in flight.
 *
 * Threading: one loop. One virtual machine at a time.
 */

#ifndef GW_VHOST_VHOST_H
#define GW_VHOST_VHOST_H

#include "client/session.h"

struct vhost_server;

struct vhost_server_config {
    struct loop *loop;
    struct client *client;
    const char *image;     /* or IMAGE@SNAPSHOT */
    const char *ref;       /* what is opened (meta/ref.h); NULL: `image` */
    const char *unix_path; /* of the socket */
    enum access_right (*right)(void *arg, uint64_t image); /* as in struct session_config */
    void *arg;
    bool is_read_only;
};

/* -errno of the listener. */
int vhost_server_create(const struct vhost_server_config *config, struct vhost_server **out);

/* The rules may have changed. Whoever may do less than before is disconnected. */
void vhost_server_look_at_rights(struct vhost_server *s);

/* Accept nobody, begin nothing, answer what is under way; then `done_msg` is posted to `to`. It takes as
 * long as the cluster needs: the caller may close without it. */
void vhost_server_stop(struct vhost_server *s, struct loop *to, struct loop_msg *done_msg);

void vhost_server_close(struct vhost_server *s); /* stopped, or its loop is dead */

struct vhost_status {
    bool is_connected, has_pen;
    enum session_health health;
    uint64_t age_ns; /* of the connection; what follows is since the server began */
    uint64_t reads, writes, read_bytes, written_bytes;
};
void vhost_server_status(const struct vhost_server *s, struct vhost_status *out);

#endif /* GW_VHOST_VHOST_H */
