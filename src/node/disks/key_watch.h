/*
 * Tries the keys of this node's running disks, now and then and on request. A running OSD has its disk's own
 * key in memory. So if the wrapping key is lost, `osd rewrap` can save the disk until the node restarts.
 *
 *     IDLE --due, or requested--> TRYING --the thread has ended--> IDLE, with the outcomes in the notes
 *
 * A round fetches each key once, on a thread of its own, since a key command or a mount may hang. That thread
 * touches only `round`, and the control loop polls for its end. So a node can stop without waiting for it.
 * A request is answered when the current or the next round has ended, and the cluster has recorded its
 * outcome (disk_record.h). With a key command, a round that has just succeeded answers it instead.
 */

#ifndef NODE_DISKS_KEY_WATCH_H
#define NODE_DISKS_KEY_WATCH_H

#include <stdatomic.h>

#include "admin/admin.h"
#include "host/kek_source.h"

struct node;

struct key_round {
    struct kek_source source;
    uint32_t count;
    struct key_round_disk {
        uint32_t osd;
        struct key_slots slots;
        bool is_tried, key_works;
        char why[PROBLEM_TEXT_MAX]; /* the key does not work */
    } disks[ADMIN_OSDS_MAX];
    atomic_bool has_ended; /* until then, the rest is the thread's */
};

/* The control loop's. It must be in static storage, which a round's thread cannot outlive. */
struct key_watch {
    struct task task;
    struct loop_timer timer; /* runs while there are requests */
    struct list requests;
    uint64_t rounds_begun, rounds_ended; /* TRYING while they differ */
    uint64_t due_ns;
    uint64_t trusted_until_ns; /* until then, requests start no round */
    struct key_round round;
};

void node_key_watch_open(struct node *n);
/* Once a second. Also keeps the records of the disks up to date. */
void node_key_watch_tick(struct node *n);
/* admin's try_keys. */
void node_try_keys(void *node, struct admin_key_trial *t);
/* Returns false for a request of another kind. */
bool node_key_watch_handle(struct node *n, struct rpc_request *req);
void node_key_watch_close(struct node *n); /* the loops are halted */

#endif /* NODE_DISKS_KEY_WATCH_H */
