/*
 * Following the state from afar: rows from another node (meta/map/watch.h), put together to maps.
 *
 * Promise: on_map() comes with whole states only, each as of one revision, never older than the
 * last. How: rows of a pass over several chunks may mix revisions; they are kept aside, and another
 * pass from the first chunk's revision on follows, until a pass sees one revision only.
 *
 * A source that is paused tells of no failover, not even its own. So an answer confirms the map only
 * for FOLLOW_TRUST_MS from when it was requested, and only if it names a leader.
 *
 * Threading: the control loop. Every wait ends: the request has a deadline, then `upstream` is
 * asked for a node.
 */

#ifndef META_MAP_FOLLOW_H
#define META_MAP_FOLLOW_H

#include "meta/map/watch.h"

/* Longer than two answers without news take, and shorter than a failover with the default timers. */
enum { FOLLOW_TRUST_MS = 2 * WATCH_WAIT_MS + 250 };

struct follow {
    /* Set by the owner. */
    struct loop *loop;
    struct net *net;
    /* Whom to ask: any number is somebody, the next one usually somebody else. False: nobody. */
    bool (*upstream)(void *arg, uint32_t place, uint32_t failures, net_endpoint *out);
    /* True: others are tried at leisure. May be NULL. */
    bool (*is_second_best)(void *arg, net_endpoint e);
    const struct map *(*base)(void *arg); /* what we have, or NULL */
    void (*on_map)(void *arg, const struct map *map, struct slice rows, bool whole);
    void (*leader)(void *arg, uint32_t leader);
    void *arg;
    /* A revision that the leader has named: who has no news below it is left. 0: unknown. */
    uint64_t exists;
    _Atomic uint64_t *doubt_ns; /* gets the time at which the confirmation ends. May be NULL */

    bool
        has_met_other_version; /* a node shares no protocol version with us; for the owner to read */

    /* Private. */
    bool running, sent;
    uint32_t attempt;      /* failures in a row */
    uint32_t idle;         /* answers of an older program in a row that had no news */
    uint32_t place;        /* of the next one to be tried */
    net_endpoint to;       /* whom we ask, for as long as that is of use; 0: nobody yet */
    net_endpoint way_back; /* one that answers, while another is tried; 0: none */
    uint64_t owed;         /* `exists`, when the request went out */
    uint64_t sent_ns;      /* when that was */
    bool whole;            /* the pass replaces everything */
    uint64_t since;        /* of this pass */
    uint64_t first;        /* revision of its first chunk; 0: none came yet */
    uint64_t newest;       /* revision of any row that was gathered */
    uint32_t table;
    uint64_t key;
    struct pack rows; /* gathered */
    struct rpc_call rpc;
    uint8_t body[64];
    uint8_t *buf;
    struct loop_timer timer;
    struct task task;
};

void follow_init(struct follow *f);
void follow_deinit(struct follow *f);

/* Idempotent. A stopped one finishes its request and goes no further. */
void follow_run(struct follow *f, bool run);
void follow_kick(struct follow *f); /* new nodes to ask */

#endif /* META_MAP_FOLLOW_H */
