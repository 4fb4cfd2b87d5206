/*
 * Messages between endpoints: requests and answers with deadlines, over one TCP port per node, or
 * in memory within a process.
 *
 * An *endpoint* is a party that runs on a loop: a node's control loop, an OSD, a client. Each has one
 * struct net. A connection leads from one loop to another, so a frame arrives on the loop that must
 * handle it, and crosses no other thread. The node's acceptor (struct net_acceptor, on the control
 * loop) does the handshake and moves the connection to that loop. The OSDs of a loop share their
 * connections, but to each endpoint it looks as if it had one of its own to each peer.
 *
 * Delivery. Each rpc_call_start() sends its call at most once. The call ends exactly once, with
 *
 *   the answer's status
 *   -ECONNREFUSED     the peer's machine answered that nobody listens: it was not executed
 *   -EACCES or -EPROTONOSUPPORT
 *                     the handshake was refused (another cluster or secret, or no common version;
 *                     the log says which): it was not executed
 *   -EBUSY            too many calls to this peer are in flight: it was not executed
 *   -EPIPE            the connection was lost or could not be made: it may have been executed
 *   -ETIMEDOUT        its deadline has passed: it may have been executed
 *
 * An answer after that is dropped. Calls have no order, not even on one connection; a message that
 * needs order must say so itself.
 *
 * If the socket, or the other loop of an in-process call, still works on the call's memory, done()
 * may come later than the deadline or the cancel. README.md says how much later.
 *
 * Memory: a call and all that it points to belong to the caller until done(). A request belongs to
 * the net until its replied(). Limits: NET_BODY_MAX, NET_DATA_MAX, requests in flight per
 * connection and in all (the rest waits at its sender), calls per peer (-EBUSY), and connections
 * per net.
 *
 * frame.h has the format on the wire.
 */

#ifndef NET_RPC_H
#define NET_RPC_H

#include <stddef.h>
#include <string.h>

#include "base/bytes.h"
#include "base/hash.h"
#include "io/loop.h"
#include "net/history.h"
#include "net/host_id.h"

enum {
    NET_BODY_MAX = 512 << 10, /* bytes of a frame's body */
    NET_DATA_MAX = 1 << 20,   /* bytes of a frame's data; a multiple of 4 KiB is not required */
    NET_IOVS_MAX = 64,        /* iovecs of a call's data */
    NET_BODY_INLINE = 512,    /* the body of an answer up to this size needs no buffer of the
                               * caller */
    NET_SIBLINGS_MAX = 256,   /* nets that share their connections */
    /* Of the protocols: what calls and answers may say. Connections use the highest that both sides
     * know. Version N is that of release 0.N, and the handshake refuses those before the previous one. */
    NET_VERSION_OLDEST = 5,
    NET_VERSION = 6,
};

/* ---- Endpoints ---- */

enum net_kind {
    NET_CONTROL = 1,
    NET_OSD = 2,
    NET_CLIENT = 3,
    NET_JOINER = 4, /* has no id yet */
    NET_VOLUMES = 5 /* a node's, for the volumes it owns */
};

typedef uint64_t net_endpoint; /* kind << 56 | id */

static inline net_endpoint net_endpoint_make(enum net_kind kind, uint64_t id)
{
    return (uint64_t)kind << 56 | id;
}
static inline enum net_kind net_endpoint_kind(net_endpoint e)
{
    return (enum net_kind)(e >> 56);
}
static inline uint64_t net_endpoint_id(net_endpoint e)
{
    return e & ((1ull << 56) - 1);
}

/* ---- One net per endpoint ---- */

struct net;
struct rpc_request;

/* What all connections of a process have in common. It is copied. */
struct net_identity {
    uint8_t cluster[16];
    uint8_t secret[32];          /* each hello proves it by HMAC-SHA256 over both nonces */
    uint32_t node;               /* 0: none yet */
    struct loop_addr advertise;  /* told to peers in the hello; all zero: not a server */
    uint64_t life;               /* random, of this process; 0: it is no node */
    uint64_t history;            /* HISTORY_NONE: that of the first node that it meets */
    uint16_t version;            /* the highest that it knows; 0: NET_VERSION */
    struct net_tls *tls;         /* net/tls.h; NULL: nothing is encrypted */
    struct net_removed *removed; /* net/removed.h; NULL: nobody was */
    struct verbs *rdma;          /* io/verbs.h; NULL: all goes over TCP */
};

/* What a hello says of the node that it comes from. */
struct net_claim {
    uint32_t node;
    uint32_t starts; /* how often it was started: the incarnation of its control endpoint */
    uint64_t life;   /* of its process; 0: it is no node */
    struct loop_addr advertise;
};

/* A process that knows the cluster's secret, but is of another history. */
struct net_rival {
    uint64_t history;
    uint32_t node; /* 0: it is a client */
    struct loop_addr addr;
    bool is_unlisted; /* we do not know its key: it is reported, but never followed */
};

/* A process that was refused because its version is below NET_VERSION_OLDEST. */
struct net_older {
    uint16_t version;
    uint32_t node; /* that it runs on; 0: unknown */
    net_endpoint from, target;
    uint64_t life;
    struct loop_addr addr;
};

struct net_config {
    struct loop *loop;
    struct net_identity identity;
    net_endpoint self;
    uint32_t incarnation;  /* sent in the hello and in every frame; clients may use 0 */
    uint32_t requests_max; /* requests that are handled at once, for all peers together; 0: 1024 */
    uint32_t data_buffers; /* page-aligned NET_DATA_MAX is cut from these 128 KiB buffers; 0: 256 */

    /* Optional, for an OSD: any net of an OSD on the same loop, whose connections this one shares.
     * net_create() is then called on that loop. */
    struct net *sibling;

    /* Where an endpoint is now: 0, or -ENOENT if that is not known yet. Then the call waits for
     * net_kick() or its deadline. */
    int (*resolve)(void *arg, net_endpoint peer, struct loop_addr *out);

    /* Optional: the node that has this OSD, or 0 if that is not known. No other may speak for it. */
    uint32_t (*node_of)(void *arg, net_endpoint osd);

    /* Called on this loop for each request that has arrived complete and intact. */
    void (*handle)(void *arg, struct rpc_request *req);

    /*
     * Optional. Our connection to `peer` came up; or it was lost (why: -EPIPE, or -ETIMEDOUT after
     * 3 s of silence), or an attempt to connect failed (-ECONNREFUSED: nobody listens, which for an OSD was so after resolve() was
     * last asked for it; -ETIMEDOUT:
     * its host is not reached; -EPIPE, -EACCES or -EPROTONOSUPPORT: the handshake failed; -ESTALE or -ENOENT:
     * the peer says that another process is this node, or that this node was removed).
     * `incarnation` is the last one heard from that endpoint, 0 if none. They record and wake.
     */
    void (*peer_up)(void *arg, net_endpoint peer, uint32_t incarnation);
    void (*peer_lost)(void *arg, net_endpoint peer, uint32_t incarnation, int why);

    /* Optional: is a control endpoint that we have connected to who it says? Otherwise the
     * connection is closed. See the acceptor's. */
    int (*judge)(void *arg, const struct net_claim *claim);
    void (*rival)(void *arg, const struct net_rival *rival); /* optional: one has refused us */
    void (*older)(void *arg, const struct net_older *older); /* optional: likewise; unproven */
    void *arg;
};

int net_create(const struct net_config *config, struct net **out);
void net_destroy(struct net *n); /* its loop is dead, and so are those linked with it */

/* Set the incarnation of this endpoint once it is known. An OSD learns its own when it has opened
 * its store. */
void net_set_incarnation(struct net *n, uint32_t incarnation);

/*
 * Tell `n` that `peer` lives in this process and is served by `other`: calls from n to it are
 * handed over in memory, by loop_post(). Called on n's loop. The loop of `other` must outlive its
 * use by n, so call net_unlink() first.
 */
void net_link(struct net *n, net_endpoint peer, struct net *other);
void net_unlink(struct net *n, net_endpoint peer);

/*
 * `n` no longer serves its endpoint, and somebody else may. Nets that are or will be linked with it
 * use the endpoint's address from their next call on. May be called on any thread.
 */
void net_withdraw(struct net *n);
void net_serve_again(struct net *n);

/*
 * Gives a net that is withdrawn, and has no calls, another endpoint. Its connections are closed, and
 * nothing that was addressed to the old endpoint reaches the handler any more. Called on n's loop.
 */
void net_rename(struct net *n, net_endpoint self);

/* Data of calls lives here: an RDMA device may use this memory where it is. It is freed after the net's loop is dead. */
void net_add_memory(struct net *n, void *base, size_t len);

/* Addresses may have changed: calls that waited for one try again, and back-off ends early. */
void net_kick(struct net *n);

/* Keep a connection to `peer` up from now on, to save latency and to hear peer_lost; or stop doing
 * so. */
void net_want(struct net *n, net_endpoint peer, bool wanted);

/* Closes our connection to `peer`, if there is one, so that the next call needs a new one. */
void net_disconnect(struct net *n, net_endpoint peer);

uint64_t net_history(const struct net *n);

/* Of a node's control endpoint, whoever began the connections. */
enum net_presence {
    NET_ABSENT,    /* it has closed them, they have timed out, or there never were any */
    NET_CONNECTED, /* one is open */
    NET_RESET,     /* they were reset, and none was closed in order: a firewall may have done it */
};
enum net_presence net_presence(struct net *n, uint32_t node);

/* That node was removed from the cluster: no net of this process talks with it any more. */
void net_shut_out(struct net *n, uint32_t node);

/* What goes over sockets, encrypted or not, and over an RDMA device. */
struct net_figures {
    uint32_t tcp, rdma; /* connections */
    uint64_t sent_tcp, sent_rdma, received_tcp, received_rdma;
    uint64_t placed; /* bytes that a device has written where they belong */
    uint64_t shared; /* bytes of replies that went through shared memory */
    uint64_t lent;   /* calls that network loops have made for this net */
};
void net_figures(const struct net *n, struct net_figures *out);

extern const struct metric_table net_metrics; /* of struct net_figures */

/* For how long nothing has come from it, whoever began the connection. UINT64_MAX: there is none. */
uint64_t net_silent_ns(const struct net *n, net_endpoint peer);

/* ---- Calls ---- */

struct rpc_call {
    /* Set by the caller. */
    net_endpoint to;
    uint16_t kind; /* the receiver dispatches on it; see the header of each service */
    uint64_t pg;   /* header fields that most storage messages carry; 0 if unused */
    uint32_t epoch;
    uint32_t to_incarnation;  /* 0: any; otherwise a receiver with another incarnation answers
                               * -ESTALE */
    uint64_t revision;        /* of the cluster state this was decided at */
    struct slice body;        /* NET_BODY_MAX at most */
    const struct iovec *data; /* NET_IOVS_MAX at most, NET_DATA_MAX in all */
    int data_count;
    uint64_t deadline_ns; /* loop_now() based; always set */
    void *body_buf;       /* room for the answer's body; NULL: inline_body serves */
    uint32_t body_buf_size;
    void *data_buf; /* where the answer's data is received; NULL: none is expected */
    uint32_t data_buf_size;
    void (*done)(struct rpc_call *c);

    /* Valid in done(). */
    int status;              /* 0 or -errno: the answer's status, or what ended the call */
    bool answered;           /* true: status came from the receiver's rpc_reply() */
    struct slice reply_body; /* in body_buf or inline_body */
    uint32_t reply_data_len; /* bytes in data_buf. If the answer does not fit, the status is
                              * -EPROTO */
    uint64_t reply_revision;
    uint32_t reply_incarnation;
    uint16_t reply_version; /* that both sides know */

    /* Private. */
    uint8_t inline_body[NET_BODY_INLINE];
    struct list link;
    struct hash_link by_id;
    struct loop_timer timer;
    struct task task;
    struct net *net;
    struct loan *loan;             /* in-process, while the receiver has the call */
    struct relay_loan *relay_loan; /* while a network loop has it */
    void *peer;
    void *conn;
    uint8_t header[80];
    uint64_t id;
    uint32_t state;
    uint32_t flags;
    uint32_t from_incarnation;
    int end_status;
    bool oneway;
    bool lent_answered;
};

/* Before the caller sets its fields. The private ones are large, and need not be cleared. */
static inline void rpc_call_clear(struct rpc_call *c)
{
    memset(c, 0, offsetof(struct rpc_call, inline_body));
}

void rpc_call_start(struct net *n, struct rpc_call *c);

/* End the call at once with -ECANCELED (done() comes later). Harmless if it has already ended. */
void rpc_call_cancel(struct net *n, struct rpc_call *c);

/* Send a message that gets no answer. It uses the same struct; done() means that the message was
 * handed to the socket, or could not be. */
void rpc_send_start(struct net *n, struct rpc_call *c);

/* ---- Requests ---- */

struct rpc_request {
    net_endpoint from; /* as proven in the hello */
    uint32_t from_node;
    uint32_t from_host; /* whose key was proven; 0: in-process, a joiner, or the shared secret */
    uint32_t from_incarnation;
    struct loop_addr from_advertise; /* where that node says it listens */
    uint16_t version;                /* that both sides know */
    uint16_t kind;
    bool oneway; /* rpc_reply() must still be called; nothing is sent */
    uint64_t pg;
    uint32_t epoch;
    uint64_t revision;
    struct slice body;
    void *data; /* page-aligned, contiguous; NULL if data_len is 0 */
    uint32_t data_len;

    /* Set before rpc_reply(). */
    int status;
    uint64_t reply_revision;
    struct slice reply_body; /* copied up to NET_BODY_INLINE, otherwise it must live until
                              * replied() */
    const void *reply_data;  /* must live until replied() */
    uint32_t reply_data_len;
    void (*replied)(
        struct rpc_request *req,
        void *arg); /* optional: answer left (or could not); reply memory is the handler's again */
    void *replied_arg;

    void *user; /* for the handler */
    /* Private to net/ follows in net/net.c's own struct. */
};

/*
 * A page-aligned buffer of `len` bytes in which to build the answer's data. It comes from the pool, and
 * returns there after the answer; a handler other than an OSD may get the data_buf of an in-process
 * caller instead. NULL: the pool is empty; answer -EBUSY.
 */
void *rpc_reply_buffer(struct rpc_request *req, uint32_t len);

/* The sender's address, for logs. Empty if it is in this process, or its connection has ended. */
void rpc_request_address(struct rpc_request *req, char dst[LOOP_ADDR_STR]);

/* Answer a request: exactly once, on its own loop. This never fails; a lost peer just does not hear
 * it. */
void rpc_reply(struct rpc_request *req);

static inline void rpc_reply_status(struct rpc_request *req, int status)
{
    req->status = status;
    rpc_reply(req);
}

/* ---- The node's port ---- */

struct net_acceptor;

struct net_acceptor_config {
    struct loop *loop;
    struct net_identity identity;
    uint32_t incarnation;
    struct loop_addr listen;
    uint32_t handshakes_max; /* at once; each has 5 s; 0: 64 */
    bool is_closed;          /* connections wait until net_acceptor_open() */

    /* Which local net serves `target`; NULL refuses with -ENOENT. Called on the acceptor's loop. */
    struct net *(*route)(void *arg, net_endpoint target);

    /* Optional: may this control endpoint take part? 0; -ESTALE: no, another process is that node;
     * -EAGAIN: not yet. */
    int (*judge)(void *arg, const struct net_claim *claim);
    void (*rival)(void *arg, const struct net_rival *rival); /* optional: we have refused one */
    void (*older)(void *arg,
                  const struct net_older *older); /* optional: likewise; it is a member */
    void *arg;
};

int net_acceptor_create(const struct net_acceptor_config *config, struct loop_addr *bound,
                        struct net_acceptor **out);
void net_acceptor_open(struct net_acceptor *a);
/* Close the listener: from now on, connections are refused. A node does this last (R7). */
void net_acceptor_close_listener(struct net_acceptor *a);
void net_acceptor_destroy(struct net_acceptor *a); /* its loop is dead, those routed to as well */

#endif /* NET_RPC_H */
