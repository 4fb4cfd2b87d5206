/* The keys of a node's encrypted disks (store/crypt/README.md): making, unlocking and rewrapping them. */

#ifndef NODE_DISKS_DISK_KEY_H
#define NODE_DISKS_DISK_KEY_H

#include "admin/admin.h"
#include "host/kek_source.h"
#include "meta/recovery_key.h"
#include "store/store.h"

struct node;
struct node_osd;

/* Belongs to the OSD's loop. Only `master` is set before, on the control loop. */
struct osd_keys {
    struct master_key master; /* once it is unlocked: the one that wraps it, if any does */
    struct disk_key key;
    struct key_slots slots; /* that the superblocks have, or are about to get */
};

/* The control loop's. Any thread may read the keyring. */
struct disk_keys {
    struct master_keyring keyring;
    bool is_renewing;  /* the worker has a job that moves a disk to the current master key */
    uint32_t turn;     /* the place in the table of OSDs at which the next search begins */
    uint64_t retry_ns; /* after a failure */
};

/* ---- On the worker, with a current map ---- */

/* For a new disk. The slots stay unused unless the request or a default asks for encryption. */
int node_disk_key_create(struct node *n, const struct admin_disk *d, struct disk_key *key,
                         struct key_slots *slots, struct problem *p);
/* For a disk that returns: can this node open it, and is it what the request asks for? */
int node_disk_key_check(struct node *n, const struct admin_disk *d, const struct store_format *f,
                        struct problem *p);

/* ---- On the control loop ---- */

/* The current master key. It also brings the keyring up to date. */
void node_disk_master(struct node *n, struct master_key *out);
/* Rewraps the serving disks that have a former master key, one after the other, and tells the cluster.
 * Call it now and then. True: it is not done. */
bool node_disks_renew_keys(struct node *n);
/* admin's disk_rewrap: hands it to the worker. */
void node_disk_rewrap(void *node, struct admin_disk *d);

/* ---- Aside, before an OSD's store opens ---- */

/* Fills in `keys`, which has the current master key. */
int node_disk_unlock(struct node *n, const struct key_slots *slots, struct osd_keys *keys,
                     struct problem *p);

/* ---- On the OSD's loop ---- */

/* Lets this recovery key open the disk, if the cluster wrapped it. -EINPROGRESS: call again. */
int node_osd_escrow(struct node_osd *o, const uint8_t public_key[RECOVERY_KEY_SIZE]);

#endif /* NODE_DISKS_DISK_KEY_H */
