/*
 * The volumes that this node owns. They are taken over when the map says so, served, and given up
 * when the map names another owner, or after the first error.
 *
 * Promise: an answer of 0 means that the change is durable. A reply tells what was true while the
 * request was under way, whoever owns the volume by then (README.md). -EAGAIN: the request may come
 * again, here or elsewhere, and is done once all the same.
 *
 * Threading: a node has one of these on each of a few loops. A volume belongs to one of them
 * (places.h), and has a worker for its database. The first loop takes all requests, lends them to the
 * volume's loop, and sends the answers. It also does what a node does once: it asks for the room of
 * the disks, and looks after the trash and the snapshots.
 */

#ifndef VOLUME_OWNER_H
#define VOLUME_OWNER_H

#include "base/metric.h"
#include "client/client.h"
#include "meta/obstacles.h"
#include "volume/fullness.h"
#include "volume/places.h"
#include "volume/room.h"
#include "volume/strain.h"

enum { OWNERS_LOOPS_MAX = PLACES_LOOPS_MAX };

struct keys;
struct owners;

enum {
    OWNERS_REQUESTS_MAX = 1024, /* shared by a node's volumes (base/ledger.h) */
    /* The net gives one connection a quarter. It knows no volumes, so it must not run out first. */
    OWNERS_NET_REQUESTS = 4 * OWNERS_REQUESTS_MAX,
};

struct owners_config {
    struct loop *loop;
    struct client *client;
    struct meta_access *meta;
    uint32_t node;
    const struct keys *keys; /* that open the S3 master keys; only this loop changes them */
    struct net *net;         /* of this loop; the first one's takes the requests */
    uint64_t host_memory;    /* bytes, for the setting volume.cache */
    uint64_t cache_bytes;    /* in tests: of each volume, whatever that says; or 0 */

    /* Which loop this is, and how many there are beside the first. Those are opened before the
     * first, which is told of them. */
    uint32_t index, others_count;
    struct owners *others[OWNERS_LOOPS_MAX - 1];
};

int owners_open(const struct owners_config *config, struct owners **out);

/* All their loops are dead, and their client is closed. The first comes last, and before the nets
 * whose requests it has. */
void owners_close(struct owners *o);

/* On the first loop: a request to the endpoint NET_VOLUMES (wire.h). */
void owners_handle(struct owners *o, struct rpc_request *req);

/* On the first loop: what the disks have left. */
const struct room *owners_room(const struct owners *o);

extern const struct metric_table volume_metrics; /* a row for each volume that is ours */

/* On their loop. */
void owners_metrics(const struct owners *o, struct list *rows);
void owners_add_full_volumes(const struct owners *o, struct full_volumes *full);
void owners_add_strained_volumes(const struct owners *o, struct strained_volumes *all);
void owners_add_obstacles(const struct owners *o, struct obstacles *set);

/* On the first loop: take no more requests. True: none is left, on any loop. */
bool owners_finish(struct owners *o);

#endif /* VOLUME_OWNER_H */
