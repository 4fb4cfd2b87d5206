/*
 * Every node probes every other one. Heartbeats cannot do that: they are small, and only go to the
 * leader, so they pass both an inbound firewall and a switch port whose MTU is too low.
 *
 * A round is three calls, each sent when the one before is answered:
 *
 *   IDLE --due--> REPORT --> ONE_PACKET --> FULL_PACKET --> IDLE
 *
 *   REPORT       small; exchanges reports (peer_report.h). Unanswered: LINK_UNREACHABLE.
 *   ONE_PACKET   just below the MTU. A Linux bridge forwards longer, offloaded sends unchecked.
 *   FULL_PACKET  fills a packet to the last byte. Either unanswered: LINK_DROPS_LARGE.
 *
 * Any answer counts, so releases that do not know these calls are probed too. Reports travel both
 * ways, so a node behind a firewall learns of it. Probes have their own connection, because a lost
 * one blocks everything behind it. A link that drops large packets is reported to the leader as broken.
 *
 * A firewall may spare established connections. So at most once a second, we *knock* at one node: a TCP
 * connect, which its kernel answers however busy the node is. If that fails, the probes' connection is
 * closed, and the next rounds show whether a new one can be made.
 *
 * Threading: the control loop. Memory: about 2 KiB for each node.
 */

#ifndef ADMIN_HEALTH_PROBES_H
#define ADMIN_HEALTH_PROBES_H

#include "admin/health/peer_report.h"
#include "admin/health/rivals.h"
#include "meta/meta.h"
#include "net/removed.h"

/* Requests of the control endpoint. Their `pg` is the node that is meant. */
enum {
    PROBE_KIND_REPORT = 152,  /* a report -> a report */
    PROBE_KIND_PADDING = 153, /* any bytes -> nothing */
};

struct probes {
    /* Set by the owner; the rest begins as zero. */
    struct loop *loop;
    struct net *net;
    struct meta *meta;
    uint64_t silence_ns;    /* after which the leader takes a node for down */
    struct peer_report own; /* except for its links */
    uint64_t history;
    struct rivals rivals; /* the owner adds to them */

    /* As of probes_run(). */
    const struct peer_report *reports[NET_NODES_MAX]; /* recent ones and ours, ordered by node */
    uint32_t reports_count;
    bool all_report;      /* every node that is up is among them */
    bool links_verified;  /* we reach every node that is up, and those that probe reach us */
    uint64_t layer_steps; /* the sum of the last reports, however old */
    uint64_t period_ns;   /* between rounds */

    /* Private. */
    uint64_t runs;
    struct probe_peer *peers[NET_NODES_MAX + 1]; /* by node */
};

void probes_run(struct probes *p);   /* once a second */
void probes_close(struct probes *p); /* the loop is dead */

/* The directory that a node last reported, however long ago. Empty: it is not known. */
const char *probes_dir_of(const struct probes *p, uint32_t node);

/* Has either node reported that it cannot reach the other? `p` may be NULL. */
bool probes_link_is_broken(const struct probes *p, uint32_t node, uint32_t other);

bool probes_handle(struct probes *p, struct rpc_request *req); /* false: it is not a probe */
/* For the net's resolve(): whose address a connection to `e` takes. */
net_endpoint probes_target(net_endpoint e);

#endif /* ADMIN_HEALTH_PROBES_H */
