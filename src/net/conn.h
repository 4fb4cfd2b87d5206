/*
 * Connections between loops, and the channels in them. Only net/ includes this.
 *
 * A *channel* carries the calls of one endpoint, the *caller*, to one other, the *callee*, and the
 * replies. A *link* is a connection that carries any number of channels, and is always read. Any other
 * connection carries exactly one, from its opener, and is not read while a request waits for admission.
 *
 *   conn.c          a connection's life, and its timeouts
 *   conn_send.c     frames out
 *   conn_receive.c  frames in
 *   channel.c       a channel's life, its credit and its parked requests
 *   link.c          what only links say: rosters, and which channels there are
 */

#ifndef NET_CONN_H
#define NET_CONN_H

#include "net/credit.h"
#include "net/elastic.h"
#include "net/frame.h"
#include "net/hello.h"
#include "net/stage.h"

enum {
    CONN_RX_SIZE = 64 << 10,
    CONN_RX_DIRECT = 4096, /* a rest at least this long is received where it belongs */
    CONN_IOV_MAX = 256,
    CONN_BATCH_BYTES = 256 << 10, /* a send takes no further frame beyond this */
};

struct peer;
struct request;
struct shake;

/* A frame on the heap: a request that is not admitted yet, or a roster. */
struct parked {
    struct list link;
    struct frame frame;
    uint8_t bytes[]; /* body, then data */
};

static_assert(sizeof(struct parked) <= CREDIT_FRAME / 2, "the allocator needs some bytes too");

struct channel {
    struct conn *conn;
    struct net *net; /* of our end */
    net_endpoint remote;
    uint32_t number; /* the caller's choice; 0 unless it is in a link */
    struct hash_link by_number;
    struct list link;       /* conn->channels */
    struct list ready_link; /* conn->ready */
    struct list queue;      /* calls or replies that await their turn to be sent */
    struct list waiting;    /* calls that were sent, or requests that are being handled */

    /* At the caller. */
    struct peer *peer; /* NULL: we are the callee */
    struct credit_purse purse;
    uint64_t opened_ns, used_ns;

    /* At the callee. */
    struct intake *intake;
    struct list intake_link;
    struct task task; /* it may be its turn in one of the intake's lines */
    struct credit_account account;
    struct list parked;
    uint32_t requests;    /* admitted and not finished */
    uint32_t reply_pages; /* that these have */
};

enum conn_state { CONN_OPEN, CONN_CLOSING /* until the socket gave everything back */ };

/* What the next bytes are. */
enum rx_state { RX_HEADER, RX_ADMIT, RX_BODY, RX_DATA };

/* Encoded frames that belong to no call. */
struct notes {
    uint8_t *bytes;
    uint32_t len, size;
};

struct conn {
    struct net *net; /* that shook hands. Its siblings have the same identity */
    struct stage stage;
    struct list link; /* hub->conns */
    struct task task;
    enum conn_state state;

    bool is_opener, is_link;
    bool may_call, may_be_called; /* we, or the other side, may open channels */
    net_endpoint remote,
        target; /* that the handshake named: at the other end, and at the acceptor */
    uint32_t remote_node;
    uint32_t remote_host;      /* whose key was proven, or 0 */
    uint32_t hosts_generation; /* of the list that was last checked for it */
    uint64_t remote_life;
    struct loop_addr addr; /* that we have dialled, or that the opener advertises */
    uint16_t version;

    struct list channels;
    struct hash channels_by_number;
    uint32_t number_last;

    /* Links. */
    uint32_t ticks, ticks_empty;
    bool has_rival;            /* a better link may serve some of its channels */
    struct list callable_link; /* hub->callable */
    struct parked *roster;     /* the other side's; NULL: none has come */
    uint64_t rank;             /* the same at both ends */

    uint64_t trial_ns; /* when the next attempt to return to RDMA is due */
    uint32_t trials;
    uint32_t relay_ticket; /* chooses its relay; 0: none yet */
    uint32_t relays;       /* a bit for each relay that may be connected to the same loop */

    bool tick;
    struct loop_timer timer;
    uint64_t tick_due_ns;
    uint64_t opened_ns, sent_ns;
    uint64_t received_ns, heard_ns;      /* the second also moves when we did not listen */
    uint64_t rx_since_ns, send_since_ns; /* of what is under way */

    /* Receiving. */
    struct loop_op recv;
    bool recv_busy, recv_came, recv_direct;
    enum rx_state rx;
    struct elastic rx_buf;     /* of up to CONN_RX_SIZE */
    uint32_t rx_begin, rx_end; /* bytes in rx_buf not yet taken */
    struct frame rx_frame;
    uint8_t *rx_dst; /* where the rest of this part goes; NULL: nowhere */
    uint32_t rx_left;
    uint32_t rx_large_head;     /* header and body of the last large frame */
    uint32_t rx_large_within;   /* bytes of other frames within which another is expected */
    struct channel *rx_channel; /* of a request; NULL: it was closed meanwhile */
    /* At most one of these has the frame's memory. */
    struct rpc_call *rx_call;
    struct request *rx_request;
    struct parked *rx_parked;

    /* Sending. */
    struct loop_op send;
    struct task send_task;
    bool send_busy, send_came;
    uint32_t preface_len;
    uint8_t preface[HELLO_WELCOME_SIZE]; /* the acceptor's last word of the handshake */
    struct list ready;                   /* channels that may have something to send */
    struct list sending_calls, sending_replies;
    struct notes notes, sending_notes;
    struct iovec iov[CONN_IOV_MAX];
};

/* ---- conn.c ---- */

/* `dialled` is NULL at the acceptor, whose hello holds the welcome that is to be sent. */
struct conn *conn_create(struct net *n, const struct shake *s, const struct loop_addr *dialled);
/* `why` is reported for each channel from here; 0: nothing is. `reason` is for the log; NULL: no line. */
void conn_lose(struct conn *c, int why, const char *reason);
void conn_broke(struct conn *c, int64_t result, const char *reason); /* by a send or a receive */
void conn_destroy(struct conn *c);                                   /* memory only */

/* ---- conn_send.c ---- */

void conn_send_init(struct conn *c);
void conn_sent(struct conn *c);
void conn_flush(struct conn *c); /* what is queued goes out at the end of this turn */
/* A note overtakes the queued frames, but no frame that has been taken for a send. */
void conn_note(struct conn *c, const struct frame *f, const void *body);

/* ---- conn_receive.c ---- */

void conn_receive_init(struct conn *c);
void conn_received(struct conn *c);
void conn_parse(struct conn *c); /* takes the frames that are there; handlers run in here */
void conn_receive(struct conn *c);
void conn_forget_call(struct conn *c, struct rpc_call *call); /* it is ending */

/* ---- channel.c ---- */

struct channel *channel_open(struct conn *c, struct peer *p);
struct channel *channel_accept(struct conn *c, struct net *n, net_endpoint caller, uint32_t number);
/* Of a frame that the other side has sent; NULL: it was closed. */
struct channel *channel_find(const struct conn *c, uint32_t number, bool is_ours);
/* Frees it. `why` is as for conn_lose(). */
void channel_close(struct channel *ch, int why, bool tells_other_side);
void channel_destroy(struct channel *ch); /* memory only */

void channel_send_call(struct channel *ch, struct rpc_call *call);
void channel_send_reply(struct channel *ch, struct request *r);
void channel_make_ready(struct channel *ch);
bool channel_has_calls(const struct channel *ch);
struct channel *channel_of_call(const struct rpc_call *call); /* that is queued or sent */

/* Admits a request, which then lacks only its body and data. NULL: not now. */
struct request *channel_admit(struct channel *ch, const struct frame *f);
void channel_park(struct channel *ch, struct parked *request);

/* Credit, in links. */
void channel_note(struct channel *ch, enum frame_type type, uint32_t credit);
bool channel_take_credit(struct channel *ch, const struct frame *f); /* false: it is absurd */
void channel_settle(struct channel *ch); /* after its account has changed */
bool channel_review(struct channel *ch); /* false: the caller sits on a loan */

/* ---- link.c ---- */

void link_start(struct conn *c, const struct hello *h);
void link_send_roster(struct conn *c);
void link_take_roster(struct conn *c, struct parked *roster);
bool link_serves(const struct conn *c, net_endpoint e);
/* The best link by which `n` may call `e`, which is at `addr`; NULL: there is none. */
struct conn *link_find(const struct net *n, net_endpoint e, const struct loop_addr *addr);
/* Of two connections to the same loop. Both ends of a link come to the same result. */
bool conn_is_better(const struct conn *a, const struct conn *b);

/* These return why the link must end, or NULL. */
const char *link_take_note(struct conn *c, const struct frame *f);
const char *link_tick(struct conn *c);

#endif /* NET_CONN_H */
