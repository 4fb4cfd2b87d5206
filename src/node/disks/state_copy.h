/*
 * Relays cluster maps to this node's OSDs. Once the cluster has a recovery key, an OSD gets a map
 * only after a sealed (encrypted) copy of that map is on its disk (rescue/README.md).
 *
 *   a map --> sealed, on a thread --> written, on each OSD's loop --> relayed to that OSD
 *
 * Each stage takes the newest map when it is free, so a slow disk holds up only its own OSD.
 *
 * Threading: the control loop.
 */

#ifndef NODE_DISKS_STATE_COPY_H
#define NODE_DISKS_STATE_COPY_H

#include "meta/map/feeds.h"
#include "meta/meta.h"
#include "osd/keep.h"

struct node;
struct node_osd;
struct edition;

/* An OSD's access to the state. */
struct osd_relay {
    struct meta_access access;
    struct feeds feeds;
    uint64_t serial;         /* of the last edition that it was offered */
    struct edition *writing; /* until then, the rest is the OSD loop's */
    struct osd_keep keep;
    struct loop_timer escrow_timer; /* on the OSD's loop */
    struct loop_msg msg;
    bool lacks_space;
};

void node_state_copy_open(struct node *n);    /* once meta is there */
void node_state_copy_add(struct node_osd *o); /* once it is in the table */
void node_state_copy_free(struct node *n); /* the loops are halted; OSDs and meta are still there */

#endif /* NODE_DISKS_STATE_COPY_H */
