/*
 * The cluster state of one node: Raft, the state machine, maps, commands and,
 * on the leader, its duties (marking OSDs down, placement, membership).
 *
 * Threading: struct meta lives on the control loop. meta_submit(), meta_feed_add() and
 * meta_report_dead() may be called on any loop of the process.
 */

#ifndef META_META_H
#define META_META_H

#include "base/metric.h"
#include "meta/clocks.h"
#include "meta/command.h"
#include "net/keys.h"
#include "raft/core.h"

enum {
    META_RPC_KIND_FIRST =
        120, /* kinds 120..149 of the control endpoint are meta's; kinds 100..119 are raft's */
    META_RPC_KIND_LAST = 149,
};

/*
 * A contact is an address of which we do not know yet which node listens there: its endpoint is
 * the control endpoint of whoever it is. A node's acceptor routes these, as its own id, to its
 * control net.
 */
static inline net_endpoint meta_contact_endpoint(uint32_t place)
{
    return net_endpoint_make(NET_CONTROL, (1ull << 48) + place);
}

/* `node`: the id the acceptor's node has. */
static inline bool meta_endpoint_is_control_of(net_endpoint e, uint32_t node)
{
    return net_endpoint_kind(e) == NET_CONTROL &&
           (net_endpoint_id(e) == node || net_endpoint_id(e) >> 48 != 0);
}

/* ---- Access: the same for a gateway in a node and for a client process ---- */

struct meta_call {
    /* Set by the caller. */
    struct loop *loop;           /* done() runs there */
    struct meta_command command; /* what it points to is the caller's until done(). request_id all
                                    zero: one is made */
    uint64_t deadline_ns;        /* 0: for ever. Retried, with the same request id, until then */
    void (*done)(struct meta_call *c);
    /* Valid in done(). */
    struct meta_result result; /* code -ETIMEDOUT: outcome unknown */
    /* Private. */
    struct loop_msg msg;
    void *meta;
    struct list link, queued;
    struct hash_link by_request;
    uint8_t *encoded;
    size_t encoded_len;
    struct rpc_call rpc;
    struct loop_timer timer;
    struct task task;
    uint32_t state, attempts, batch, level;
    bool here, nowhere, urgent, answered, sent, retry;
};

struct visit;

struct meta_access {
    void (*submit)(struct meta_access *a, struct meta_call *c);
    void (*feed_add)(struct meta_access *a, struct map_feed *f);
    /* on the feed's own loop; after it returns on_map() is not called again */
    void (*feed_remove)(struct meta_access *a, struct map_feed *f);
    /* `osd` of `incarnation` cannot be reached: its address refused (it is certainly gone), or
     * nothing was heard of it. A hint to the leader. */
    void (*report)(struct meta_access *a, uint32_t osd, uint32_t incarnation, bool refused);
    /* A gateway has admitted a client that is to get a grant (meta/visits.h). NULL outside nodes. */
    void (*visit)(struct meta_access *a, const struct visit *visit);
    _Atomic int64_t agreed_offset_ms; /* from loop_now() to the cluster's time; 0: unknown */
    /* From then on, the map may lack a failover: it comes from another node, which has not confirmed it
     * since (meta/map/follow.h). 0: never. */
    _Atomic uint64_t map_doubt_ns;
};

/* From any thread. */
static inline bool meta_map_is_in_doubt(const struct meta_access *a, uint64_t now_ns)
{
    const uint64_t doubt_ns = a->map_doubt_ns;

    return doubt_ns != 0 && now_ns >= doubt_ns;
}

/* The time of most nodes' clocks, in ms since 1970, whatever this node's says. 0: they have not been
 * compared since it started, or this is not a node. From any thread. */
static inline int64_t meta_agreed_ms(const struct meta_access *a, uint64_t now_ns)
{
    const int64_t offset_ms = a->agreed_offset_ms;

    return offset_ms != 0 ? offset_ms + (int64_t)(now_ns / NS_PER_MS) : 0;
}

/* ---- A node's own ---- */

struct meta;
struct problem;

struct meta_config {
    struct loop *loop;
    struct net *net; /* the control loop's */
    const char *dir; /* the node directory; raft lives in dir/raft */
    uint32_t node;
    uint32_t node_incarnation;
    uint8_t secret[32]; /* the cluster's, for who joins with a token */
    uint64_t node_life; /* random, of this start; 0: none, and nobody notices copies */
    const char *node_name;
    const char *location; /* NULL or empty: the name that the node has in the state */
    uint8_t join_id[16];  /* of the join that gave the number; zero: it is not compared */
    struct loop_addr advertise;
    struct loop_addr nvme;  /* where the NVMe/TCP target listens; port 0: nowhere */
    bool nvme_is_pending;   /* the portal in the state stays until meta_set_portal() */
    uint32_t heartbeat_ms;  /* node -> leader; 0: 500 */
    uint32_t down_after_ms; /* silent this long: its OSDs are down; 0: 2,500 */
    uint32_t voter_dead_ms; /* silent this long: replaced as a voter; 0: 30,000, or twice
down_after_ms */
    uint32_t election_ms, raft_heartbeat_ms; /* 0: raft's defaults */
    bool refusals_ignored;                   /* duties.h */
    uint32_t level; /* the highest that this program knows, from META_LEVEL_OLDEST; 0: the last */
    const char *program;          /* its version, for people; NULL: it does not say */
    struct raft_core_config raft; /* only the tunables snapshot_entries, trailing_entries and
                                     segment_size are taken */
    void (*fatal)(void *arg, const char *what, int error); /* the node must stop */
    /* Optional, just before `fatal`: the cluster's state, or a node that has proven its key, says
     * that this node was removed. */
    void (*removed)(void *arg);
    void *arg;
};

/* Opens raft, restores the state. A bootstrapped node proposes CLUSTER_INIT and NODE_ADD of itself
 * by `meta_init_cluster`. */
int meta_open(const struct meta_config *config, struct meta **out);
void meta_close(struct meta *m); /* its loop has stopped or is dead */

struct meta_access *meta_access(struct meta *m);

/* Who joins with a token is told these besides the secret, and the leader seals with them (net/seal.h). On the
 * control loop. */
void meta_set_keys(struct meta *m, const struct keys *keys);
/* Replaces meta_config.nvme. On the control loop. */
void meta_set_portal(struct meta *m, const struct loop_addr *nvme);

/*
 * At each start of the node that began the cluster (node 1, after raft_core_bootstrap()): makes
 * sure that CLUSTER_INIT and NODE_ADD of itself are in the log. Repeating it changes nothing.
 * `fatal` if this is another cluster.
 */
void meta_init_cluster(struct meta *m, const uint8_t cluster[16], uint32_t replicas);

/* The control net's peer_up and peer_lost must be passed on: a refused connection to a node is how
 * the leader learns within milliseconds that its process is gone. */
void meta_peer_up(struct meta *m, net_endpoint e, uint32_t incarnation);
void meta_peer_lost(struct meta *m, net_endpoint e, uint32_t incarnation, int why);

/* Our link to that node does not work. While this is repeated every few seconds, the leader keeps
 * primaries and volumes on the nodes with the fewest such links. */
void meta_miss(struct meta *m, uint32_t node, uint64_t now);

/* For `judge` of the control net and of the acceptor (lives.h). If somebody runs from a copy, the
 * whole cluster is told by the setting META_COPY_SETTING. */
int meta_judge(struct meta *m, const struct net_claim *claim);

/* True once this start of the node is in the state; only then do its commands go out. */
bool meta_is_registered(const struct meta *m);
/* Then the map shows all that was done before. Until then it may be that of our last snapshot, weeks old. It may be NULL. */
bool meta_map_shows_start(const struct meta *m, const struct map *map);
/* True: an older leader holds the cluster at a level that this program does not serve at, so there
 * is no map. `p` says what to do (meta/migrate.h). */
bool meta_is_held(const struct meta *m, struct problem *p);
/* The program that a node runs, as the leader last said: its version ("" if it has not said yet),
 * and the highest feature level that it knows; 0: nothing is known. */
uint32_t meta_node_program(struct meta *m, uint32_t node, const char **version);
/* By what the leader last said; when none is heard, by whom we are connected to. */
bool meta_node_is_up(struct meta *m, uint32_t node);

/* Which clocks are wrong, as far as the leader can tell; and how far ahead this node's surely is. */
int64_t meta_clocks(struct meta *m, struct clocks_verdict *out);

/* An rpc of kind META_RPC_KIND_* or RAFT_RPC_KIND_* came in on the control net. */
void meta_handle(struct meta *m, struct rpc_request *req);
/* For a request of kind META_RPC_JOIN that is not to come that far. */
void meta_refuse_to_join(struct meta *m, struct rpc_request *req, int code, const char *why);

/* The control net's resolve: address of an endpoint by the current state, else by what peers said
 * in their hellos. */
int meta_resolve(struct meta *m, net_endpoint e, struct loop_addr *out);
/* Initial contacts of a node that has no state yet (from its join). */
void meta_add_contact(struct meta *m, const struct loop_addr *addr, uint32_t node);

/* The OSDs this node serves, for its heartbeat: the leader keeps them up as long as it comes. Incarnation 0:
 * it is starting. */
void meta_serve_osd(struct meta *m, uint32_t osd, uint32_t incarnation, bool serving);

const struct map *meta_map(struct meta *m); /* on the control loop; valid until its next turn */
void meta_raft_status(struct meta *m, struct raft_core_status *out);
/* The same for people, on any node: the leader is 0 unless it was heard lately, and who is no
 * member shows the voters that the leader named. */
void meta_group(struct meta *m, struct raft_core_status *out);
bool meta_hears_leader(struct meta *m);

/* Who else is in the Raft group, and where. Whoever starts the node gives the next start these as
 * contacts: it may reach nobody whom it knows otherwise. 0: nobody is known yet. */
struct meta_peer {
    uint32_t node;
    struct loop_addr addr;
};
uint32_t meta_peers(struct meta *m, struct meta_peer out[RAFT_SERVERS_MAX]);

/* Orderly stop: hand leadership over, if this node has it. Best effort, for a second. */
void meta_step_down(struct meta *m);

/* Whether it has yet to come to an end, which it does within a second. */
bool meta_hands_over(const struct meta *m);

/* The whole state as JSON text (malloc'd), table by table: `skerry meta dump`. */
char *meta_dump_json(struct meta *m);

/* For metrics and `skerry debug`. */
struct meta_status {
    uint64_t revision;
    uint32_t leader;   /* 0: none known */
    bool leading;      /* this node leads and runs the duties */
    bool member;       /* the state is our own copy of the log, not another node's rows */
    uint32_t calls;    /* commands waiting for their result here */
    uint32_t watchers; /* requests for rows that wait here for news */
    uint64_t entries_proposed, commands_applied, rows_sent;
    uint64_t clock_off_ms; /* ahead or behind */
};
void meta_status(struct meta *m, struct meta_status *out);

extern const struct metric_table raft_metrics; /* of struct raft_core_status */
extern const struct metric_table meta_metrics; /* of struct meta_status */

/* ---- A client process: no raft, subscribes to any node ---- */

struct meta_remote;
struct meta_remote_config {
    struct loop *loop;
    struct net *net;
    const struct loop_addr *contacts; /* nodes to try; copied */
    uint32_t contacts_count;
};
int meta_remote_open(const struct meta_remote_config *config, struct meta_remote **out);
/* What its commands claim in the audit log. Both are copied. */
void meta_remote_introduce(struct meta_remote *m, const char *user, const char *tool);
void meta_remote_close(struct meta_remote *m);
struct meta_access *meta_remote_access(struct meta_remote *m);
/* True: there is no map because of the nodes' version, and `p` says what to do. */
bool meta_remote_has_version_problem(const struct meta_remote *m, struct problem *p);
int meta_remote_resolve(struct meta_remote *m, net_endpoint e, struct loop_addr *out);

#endif /* META_META_H */
