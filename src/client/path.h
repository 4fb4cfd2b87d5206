/*
 * One of an NVMe host's paths to an image (R17 in docs/design/DESIGN.md). The cluster keeps one of
 * the host's paths active at a time.
 *
 *     STANDBY --vacant--> CLAIMING --granted--> DRAINING --older writes are over--> ACTIVE
 *        ^----refused--------+                     +-------another was promoted-------+--> LOST
 *
 * Promise: once a path is ACTIVE, no write of the host's earlier paths takes effect. Its handle may
 * then read, and take the image's write lease. LOST is final.
 *
 * Threading: the client's loop. Memory: the caller's, until client_path_is_closed().
 */

#ifndef CLIENT_PATH_H
#define CLIENT_PATH_H

#include "client/client.h"

enum client_path_state {
    CLIENT_PATH_STANDBY,
    CLIENT_PATH_CLAIMING,
    CLIENT_PATH_DRAINING,
    CLIENT_PATH_ACTIVE,
    CLIENT_PATH_LOST,
};

struct client_path {
    enum client_path_state state;

    /* Private. */
    struct client_handle *handle;
    struct task task, *watcher;
    struct list link;
    struct meta_call call;
    struct client_fence drain;
    bool is_calling, is_draining, is_closing, needs_release;
};

/* `handle` is unused so far and outlives the path. `watcher` is woken for each new state and map. */
void client_path_open(struct client_path *p, struct client_handle *handle, uint32_t attachment,
                      struct task *watcher);
/* Gives the path up, so that a standby takes over. Writes may still be in flight. */
void client_path_close(struct client_path *p);
bool client_path_is_closed(const struct client_path *p);
/* It is closed or all zero; or its loop is dead, and its client still open. */
void client_path_deinit(struct client_path *p);

#endif /* CLIENT_PATH_H */
