/*
 * What the files of net/ share. Nobody else includes this.
 *
 *   net.c       creating a net, its identity, and what runs for the net as a whole
 *   call.c      a call from start to done()
 *   request.c   a request from admission to replied(); the limits
 *   hub.c       what the nets of one loop share
 *   conn.h      connections and their channels
 *   shake.c     moves the bytes of one handshake
 *   peer.c      our channels to endpoints, and back-off; attempt.c connects
 *   local.c     calls between nets of one process
 *   relay.c     which calls are lent to network loops; relay_loan.c carries them
 *   presence.c  what connections say about a node's process
 *   acceptor.c  the node's port
 */

#ifndef NET_INTERNAL_H
#define NET_INTERNAL_H

#include <stdatomic.h>

#include "base/pool.h"
#include "net/arena.h"
#include "net/conn.h"
#include "net/rdma.h"
#include "net/removed.h"
#include "net/rpc.h"
#include "net/shm.h"
#include "net/stage.h"
#include "net/tls.h"

#define NET_TICK_NS       (500 * NS_PER_MS) /* each connection looks at its clock this often */
#define NET_PING_NS       (1 * NS_PER_S)    /* nothing sent for this long: send a ping */
#define NET_SILENCE_NS    (3 * NS_PER_S)    /* nothing heard for this long: lost */
#define NET_STUCK_CALL_NS (1 * NS_PER_S)    /* a send may hold up an overdue call this long */
#define NET_STUCK_REPLY_NS \
    (3 * NS_PER_S) /* a client that takes no answers for this long is lost \
                    */
#define NET_FRAME_NS        (10 * NS_PER_S) /* from a frame's admission to its last byte */
#define NET_IDLE_NS         (60 * NS_PER_S) /* an unwanted connection without calls is closed */
#define NET_CONNECT_NS      (2 * NS_PER_S)
#define NET_SHAKE_NS        (2 * NS_PER_S) /* client: connected to welcomed */
#define NET_SHAKE_DOUBLINGS 2              /* of that, while an OSD is too late */
#define NET_TRIAL_DOUBLINGS 4              /* of the pause between attempts to return to RDMA */
#define NET_SHAKE_SERVER_NS (5 * NS_PER_S)
#define NET_BACKOFF_MIN_NS  (10 * NS_PER_MS)
#define NET_BACKOFF_MAX_NS  (1 * NS_PER_S)
#define NET_STEADY_NS       (1 * NS_PER_S) /* a connection that lived this long ends the back-off */

enum {
    NET_CALLS_MAX = 4096,   /* to one peer */
    NET_CONNS_MAX = 4096,   /* incoming, per net; and so many channels */
    NET_ATTEMPTS_MAX = 16,  /* connects to one peer that the kernel has not ended yet */
    NET_BUFFER = 128 << 10, /* what net_config.data_buffers counts */

    REQUEST_BODY_INLINE = 1536,
};

/* ---- Calls ---- */

/* A state is named after what the call awaits. */
enum call_state {
    CALL_IDLE,    /* nothing: never started, or done() has been called */
    CALL_WAITING, /* a connection */
    CALL_QUEUED,  /* its turn to be sent */
    CALL_SENT,    /* the answer (perhaps still in the socket's hands, or being received) */
    CALL_LENT,    /* the answer, from another net of this process, or by way of one */
    CALL_HELD,    /* it has ended; someone still works on its memory */
    CALL_ENDED,   /* its turn to call done() */
    CALL_STATES,
};

enum call_flag {
    CALL_IN_SEND = 1, /* its memory is in the socket's send */
    CALL_IN_RECV = 2, /* the socket's recv goes straight into its buffer */
    CALL_IS_LENT = 4, /* another loop uses its memory */
    CALL_OVERDUE = 8,
    CALL_RETURNED = 16, /* the other loop has answered */
    CALL_HASHED = 32,
    CALL_COUNTED = 64, /* in peer->calls */
};

/* The two halves of a start: the call is initialized and counted; it gets its deadline, and is sent. */
void call_open(struct net *n, struct rpc_call *c, struct peer *p);
void call_route(struct rpc_call *c);
/* End the call with `status`, now or as soon as nobody else uses its memory. Only the first end
 * counts. */
void call_end(struct rpc_call *c, int status, bool answered);
/* One of the CALL_IN_ or CALL_IS_LENT holds is over. */
void call_unhold(struct rpc_call *c, uint32_t hold);
bool call_is_over(const struct rpc_call *c); /* held or ended */
void call_move(struct rpc_call *c, enum call_state next);

static inline uint32_t call_data_len(const struct rpc_call *c)
{
    size_t len = 0;

    for (int i = 0; i < c->data_count; i++)
        len += c->data[i].iov_len;
    return (uint32_t)len;
}

/* ---- Requests ---- */

enum request_state {
    REQUEST_RECEIVING, /* the rest of its frame */
    REQUEST_HANDLING,  /* rpc_reply() */
    REQUEST_QUEUED,    /* its answer's turn to be sent */
    REQUEST_SENDING,   /* the socket */
    REQUEST_FINISHED,  /* its turn to call replied() */
    REQUEST_STATES,
};

struct request {
    struct rpc_request pub; /* first: the handler's pointer is ours */
    enum request_state state;
    struct net *net;
    struct intake *intake;
    struct channel *channel; /* NULL: in-process, or it was closed */
    struct loan *loan;       /* in-process, until it is answered */
    struct list link;        /* in its channel's waiting or queue, or in a send */
    struct task task;
    uint64_t id;
    uint32_t to_incarnation;
    uint8_t *body; /* where it is received */
    void *run;     /* of intake's arena: data, then a body too long for body_inline */
    uint32_t run_pages;
    void *reply_run; /* of the net's arena for answers */
    uint32_t reply_pages;
    uint8_t header[FRAME_HEADER];
    uint8_t reply_inline[NET_BODY_INLINE];
    uint8_t body_inline[REQUEST_BODY_INLINE];
};

/*
 * There are two classes of requests, each with its own memory: those of clients, and those of
 * nodes. Handling a client's request may wait for requests of nodes, so these must not wait for
 * clients.
 *
 * Each class has three lines. Within a line it is first come, first served, and the lines take
 * turns. The last free request struct is reserved for the line whose turn it is. Otherwise, a
 * request that needs no pages may pass one that waits for pages.
 */
enum intake_line {
    LINE_LOCALS, /* struct loan.link: lent to us and not admitted yet */
    LINE_SMALL,  /* struct channel.intake_link: the next request needs no pages */
    LINE_LARGE,  /* struct channel.intake_link: it needs some */
    LINE_COUNT,
};

struct intake {
    struct net *net;
    struct pool requests;
    struct arena arena;
    struct list lines[LINE_COUNT];
    enum intake_line served; /* in turn, last */
    uint32_t channel_requests_max;
    struct credit_pool credit; /* bounds what is parked for it */
};

enum { INTAKE_CLIENTS, INTAKE_NODES, INTAKE_COUNT };

struct intake *intake_of(struct net *n, net_endpoint from);

/* Admit a request with `pages` of memory; NULL: not now. Then its channel stands in line and is
 * woken later. If ch is NULL, the request is the first one in LINE_LOCALS. */
struct request *intake_admit(struct intake *in, struct channel *ch, uint32_t pages);
/* … one in LINE_LOCALS that needs no pages, out of turn. */
struct request *intake_pass(struct intake *in);
void intake_leave(struct channel *ch); /* no more in line */
void intake_wake(struct intake *in);   /* something was given back, or the line moved */

/* The request has arrived completely: hand it to the handler, or refuse it if it is meant for
 * another incarnation. */
void request_handle(struct request *r);
void request_sending(struct request *r);
void request_leave_channel(struct request *r); /* it stays on its list */
void request_finish(struct request *r); /* replied() and request_free(), from the run queue */
void request_free(struct request *r);   /* at once; nobody has seen it, or all is done */

/* ---- Handshakes ---- */

/* May whoever has proven the secret take part? -ENOENT: its node was removed. Otherwise what `judge` says, which
 * may be NULL; 0 if it is no node's control endpoint. */
int hello_ask(const struct hello *h, net_endpoint who,
              int (*judge)(void *, const struct net_claim *), void *arg);

/* Moves the bytes of one handshake, one op at a time. Wakes the owner's task when an op is done. */
struct shake {
    struct stage stage;
    struct hello hello;
    struct loop_op op;
    struct iovec iov;
    struct net_tls *tls;  /* server: if the client begins with it */
    uint64_t token;       /* server: that the client has shown (net/token.h); 0: none */
    uint32_t host;        /* whose key the peer has proven, or 0 */
    const uint8_t *first; /* where the bytes come that are received */
    bool busy, came, sending, has_received;
    int error;
    struct task *task;
};

/* `tls`: for a server, or NULL. A client that is to begin with TLS calls stage_tls_start(). */
void shake_init(struct shake *s, struct loop *loop, struct loop_conn *conn, struct net_tls *tls,
                struct task *task);
/* Continue; not while busy. True: there is nothing more to move, and hello's state, or error, says
 * why. */
bool shake_step(struct shake *s);

/* ---- Peers ---- */

enum peer_state {
    PEER_IDLE,       /* anybody to want it */
    PEER_UNKNOWN,    /* an address: net_kick() */
    PEER_BACKOFF,    /* its time */
    PEER_CONNECTING, /* the attempt */
    PEER_UP,         /* nothing; until its channel is closed */
    PEER_STATES,
};

struct attempt;

/* The last refused handshake in the log. A refused client tries again every second, and would fill
 * the log. */
struct refusal {
    net_endpoint from, target;
    enum hello_verdict verdict;
    uint64_t told_ns; /* 0: none */
};

/* Is it to be told? The same again once a minute only. */
bool refusal_is_news(struct refusal *last, const struct hello *h, uint64_t now);

struct presence {
    uint64_t closed_ns,
        reset_ns; /* when the other end last did that; 0: not since one was opened */
    uint32_t conns;
};

void presence_add(const struct conn *c);
void presence_note_end(const struct conn *c, int64_t result); /* of its last send or receive */
void presence_remove(const struct conn *c);

/* What net/relay.c knows of a peer. */
struct peer_lending {
    uint64_t paused_until_ns;    /* owner: after a loan was declined */
    struct loop_addr owner_addr; /* relay: where the owner has reached it */
};

struct peer {
    struct net *net;
    net_endpoint endpoint;
    struct hash_link by_endpoint;
    struct list link; /* net->peers, in order of first use */
    struct task task;
    enum peer_state state;
    bool wanted, kicked;
    bool is_wanted_once; /* until the next attempt ends */
    struct net *linked;  /* see peer_local() */
    uint32_t calls;
    uint32_t loans_recalled; /* that it has not returned yet */
    struct list waiting;     /* calls */
    struct channel *channel;
    int lost; /* why, until peer_step() has seen it */
    uint32_t incarnation;
    struct attempt *attempt;
    uint32_t attempts; /* in the kernel, abandoned ones too */
    struct loop_timer timer;
    uint32_t shakes_late; /* handshakes in a row that took too long */
    bool needs_tls;       /* it has refused a plain hello: a local node that enforces host keys */
    uint64_t backoff_ns;
    uint64_t not_before_ns;
    struct refusal refusal;
    struct presence presence;
    struct peer_lending lending;

    /* The way to a better connection, in PEER_UP. */
    struct attempt *trial;
    struct channel
        *second; /* takes no new calls: on that connection, or the one that it has replaced */
};

/* The peer has sent this frame. */
static inline void peer_hear(struct peer *p, const struct frame *f)
{
    if (f->from_incarnation != 0)
        p->incarnation = f->from_incarnation;
}

struct peer *peer_get(struct net *n, net_endpoint e); /* makes it at first use */
struct net *peer_local(const struct peer *p);         /* in this process: never connected to */
void peer_send_call(struct peer *p, struct rpc_call *c);
void peer_channel_lost(struct peer *p, const struct channel *ch, int why);
void peer_tick(struct peer *p, struct channel *ch, uint64_t now); /* may close `ch` */
void peer_kick(struct peer *p);
void peer_connect_once(struct peer *p); /* although no call waits; unless it is connected */
void peer_give_up(struct peer *p);      /* it is not wanted, and its handshakes are abandoned */
void peer_destroy(struct peer *p);      /* memory only */

/* ---- Hubs ---- */

/* What a net shares with its siblings. Each net has one, even if it has no siblings. */
struct hub {
    struct loop *loop;
    struct list nets;
    uint32_t nets_count;
    struct list conns;
    struct list callable; /* the links on which we may open channels */
    struct list sites;    /* attempt.h */
    struct rdma rdma;
    struct shm shm;
};

void hub_join(struct net *n);
/* The loop is dead. The first net to leave frees the connections, and the last one the hub. */
void hub_leave(struct net *n);
void hub_announce(struct hub *hub);                       /* its nets have changed */
void hub_close_channels(struct hub *hub, struct net *of); /* in both directions */
void hub_tell_incarnation(struct hub *hub, const struct net *of);

void attempts_see_roster(struct hub *hub, const struct loop_addr *addr);
uint64_t *attempts_rdma_pause(struct hub *hub, const struct loop_addr *addr); /* until when */
void attempts_destroy(struct hub *hub);                                       /* memory only */

/* ---- In-process ---- */

void local_init(struct net *n);
void local_deinit(struct net *n);
void local_lend(struct rpc_call *c, struct net *to);
void local_recall(
    struct rpc_call *c); /* clears CALL_IS_LENT, unless the receiver is using the call */
void *local_reply_buffer(const struct loan *l, uint32_t len); /* the caller's own, or NULL */
void local_serve(struct net *n);                              /* admit what has been handed over */
void local_reply(struct request *r);

/* ---- Network loops ---- */

void relay_recall(struct rpc_call *c);    /* it has ended; it stays held until its loan is back */
void relays_forget(const struct conn *c); /* it is lost */
void relays_close(struct net *owner);     /* memory only */

/* ---- The net ---- */

/* A handshake that the acceptor has finished. Its memory belongs to the acceptor and is lent by
 * loop_post(). */
struct arrival {
    struct loop_msg msg;
    struct list link;
    struct net *net;
    struct shake *shake;
    struct loop *home;
    bool refused; /* the net has no room for it: the connection is moved back */
    void (*returned)(struct loop_msg *msg); /* on home */
};

void net_arrive(struct net *n, struct arrival *a);

struct net {
    /* Other nets lend it nothing until then (N6). They read this for each call, so it lies beside
     * members that hardly change. */
    _Atomic uint64_t lends_until_ns;
    struct net_config config;
    struct hub *hub;
    struct list hub_link;
    struct task task;
    struct list peers;
    struct hash peers_by_endpoint;
    struct hash calls_by_id;
    uint64_t id_last;
    uint32_t conns_incoming, channels_incoming;
    struct list arrivals;
    struct list loans, loans_free; /* for our in-process calls */
    uint32_t local_reply_pages;    /* held by in-process requests */
    struct intake intakes[INTAKE_COUNT];
    struct arena replies;
    uint64_t sent[STAGE_MEDIA], received[STAGE_MEDIA]; /* bytes */
    struct relays *relays;                             /* NULL: it lends no calls */
    uint64_t lent;                                     /* calls that they have made */
    atomic_bool withdrawn;                             /* whoever is linked with it reads this */
    _Atomic net_endpoint renamed; /* and this: its endpoint since net_rename(), or 0 */
    char name[32];                /* for log lines */
};

static inline uint16_t net_version_of(const struct net_identity *i)
{
    return i->version != 0 ? i->version : NET_VERSION;
}

/* The lowest version of its peers. Only a test gives an identity a version below that. */
static inline uint16_t net_oldest_of(const struct net_identity *i)
{
    return net_version_of(i) < NET_VERSION_OLDEST ? net_version_of(i) : NET_VERSION_OLDEST;
}

/* Has the net served this endpoint before net_rename(), rather than now? On any thread. */
static inline bool net_has_left(const struct net *n, net_endpoint e)
{
    const net_endpoint renamed = atomic_load(&n->renamed);

    return renamed != 0 && renamed != e;
}

static inline struct loop *net_loop(const struct net *n)
{
    return n->config.loop;
}

static inline bool net_serves_disk(const struct net *n)
{
    return net_endpoint_kind(n->config.self) == NET_OSD;
}

enum { NET_ENDPOINT_STR = 32 };
const char *net_endpoint_str(net_endpoint e, char dst[NET_ENDPOINT_STR]); /* "osd.3" */

#endif /* NET_INTERNAL_H */
