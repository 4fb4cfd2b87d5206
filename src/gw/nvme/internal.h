/*
 * Types and functions that the sources of the NVMe/TCP target share: requests, queues, controllers
 * and the server. README.md describes each source.
 */

#ifndef GW_NVME_INTERNAL_H
#define GW_NVME_INTERNAL_H

#include "client/path.h"
#include "client/session.h"
#include "gw/nvme/command.h"
#include "gw/nvme/nvme.h"
#include "gw/nvme/pdu.h"
#include "gw/places.h"
#include "gw/server.h"
#include "gw/socket.h"
#include "gw/visitor.h"
#include "meta/map/map_nvme.h"

enum {
    NVME_IO_QUEUES_MAX = 4, /* one loop serves them all, so more would only cost connections */
    NVME_DEPTH_MAX = 128,
    NVME_TRANSFER_MAX = 4 << 20,
    NVME_ADMIN_CAPSULE_MAX = 8192,
    NVME_RX_SIZE = 64 << 10,
    NVME_TX_SIZE = 8 << 10,
    NVME_IOV_MAX = 160,
    NVME_HOST_SLOTS = 4096,
    NVME_READ_WINDOW = NVME_TRANSFER_MAX, /* so a lone command never waits */
    NVME_READ_WINDOW_MS = 10,
    /* Timeouts count ticks instead of reading the clock, so a pause of this node is not held against hosts. */
    NVME_TICK_MS = 250,
};

/* At most one buffer of a command's data. */
struct nvme_piece {
    struct client_op op;
    struct nvme_request *request;
    struct list link;          /* in request.pieces, then in queue.sending */
    struct list finished_link; /* in queue.finished */
    struct list window_link;   /* in queue.window */
    uint64_t started_ns;
    uint8_t *buf;
    enum gw_buffer_size size;
    uint32_t offset; /* in the command's data */
    uint32_t len, filled;
    bool is_read; /* it is ready to be sent */
};

struct nvme_request {
    struct nvme_queue *queue;
    struct list link;       /* in queue.requests */
    struct list reply_link; /* in queue.replies: it may have something to send */
    struct list pieces;     /* by offset */
    uint64_t offset;        /* in the image */
    uint32_t len, cut;      /* bytes in all, and given to pieces or dropped */
    uint32_t ranges_left;   /* of a Dataset Management command */
    uint64_t started_ns, result;
    uint16_t cid, status;
    uint8_t opcode;
    bool is_io, needs_r2t, has_page;
};

/*
 *     NEW --ICReq--> UNCONNECTED --Connect--> ROUTING <--> LOOKING
 *                                              |  |  +--admin queue--> PROMOTING
 *                                     REFUSED <+  +-----I/O queue--> READY <-+
 *
 * If the attachment has a secret, ROUTING first leads to AUTHENTICATING, and that back to ROUTING or to REFUSED.
 * A malformed PDU leads to TERMINATING, and any state to CLOSED.
 */
enum nvme_queue_state {
    NVME_QUEUE_NEW,
    NVME_QUEUE_UNCONNECTED,
    NVME_QUEUE_ROUTING,        /* waits for its socket to be idle, so that it can change loops */
    NVME_QUEUE_LOOKING,        /* for a current map */
    NVME_QUEUE_PROMOTING,      /* to learn whether its controller is the active path */
    NVME_QUEUE_AUTHENTICATING, /* for the host to prove that it has the secret */
    NVME_QUEUE_READY,
    NVME_QUEUE_REFUSED,     /* for the host to hang up */
    NVME_QUEUE_TERMINATING, /* for the termination request to be sent */
    NVME_QUEUE_CLOSED,      /* for its operations to come back */
};

/* A Connect command. */
struct nvme_connect {
    struct nvme_request *request; /* or the last command of the authentication */
    char subsystem_nqn[MAP_NQN_MAX], host_nqn[MAP_NQN_MAX];
    uint16_t controller;
    uint32_t keep_alive_ms;
    struct client_look look;
    bool is_looking, has_looked;
};

/* A TCP connection. */
struct nvme_queue {
    struct nvme_server *server;
    struct nvme_server *front; /* accepted it, and frees it */
    struct list link;          /* in server.queues */
    struct place place;        /* the front's; idle until an attachment admits the host */
    struct loop_msg moving;
    struct task task;
    enum nvme_queue_state state;
    enum nvme_fatal fatal;  /* still to be sent */
    struct nvme_auth *auth; /* an exchange that is under way */
    struct loop_addr peer;
    bool is_authenticated;
    bool predates_checks;   /* admitted during the upgrade, so its user needs no grant */
    uint32_t opening;       /* gw_server_opening() */
    bool is_discovery_only; /* it came to the discovery port */
    struct nvme_framing framing;
    struct nvme_connect connect;
    struct nvme_controller *controller; /* the admin queue owns it */
    uint16_t id, size, head;

    uint64_t now_ns;                 /* of this turn; 0: not read yet */
    uint32_t unready_ms;             /* spent in other states than READY */
    uint32_t sending_ms, filling_ms; /* waiting for the host */
    uint32_t stalled_ms;             /* waiting for the cluster */

    struct pool requests_pool;
    struct list requests, replies, finished, sending;
    struct list window; /* the pieces of reads that began recently, oldest first */
    struct loop_timer window_timer;
    uint32_t window_bytes;
    uint32_t ops_count;
    uint64_t admitted_end; /* of the last command, in the image */
    struct gw_share share;
    struct nvme_request *current; /* is being cut into pieces; the next PDU waits for that */
    uint32_t current_end;         /* up to this offset in its data */
    bool is_inbound;              /* the socket fills them */
    bool is_sending_page;
    struct nvme_piece *filling;
    uint8_t *page; /* the data of an admin command; the next one waits until it is sent */

    struct visitor visitor; /* is identified before its Connect is routed */
    struct gw_socket socket;
    uint32_t iov_count, tx_len, batch_len;
    struct iovec iov[NVME_IOV_MAX];
    uint8_t tx[NVME_TX_SIZE]; /* the headers of the batch that is being sent */
    uint8_t rx[NVME_RX_SIZE];
};

/* One path of a host to a subsystem. It runs in the task of its admin queue. */
struct nvme_controller {
    struct nvme_server *server;
    struct list link;                                  /* in server.controllers */
    struct nvme_queue *queues[1 + NVME_IO_QUEUES_MAX]; /* by id */
    uint16_t id;
    uint32_t configuration; /* the property CC */
    uint32_t keep_alive_ms;
    uint64_t silent_ms, draining_ms, retired_ms, created_ns;
    bool is_retired; /* it serves no more I/O, but the host may still shut it down */

    struct nvme_request *event_request;
    uint32_t events_enabled, events_pending;
    bool has_namespace_changed;
    struct {
        uint32_t portals, attachments; /* as in nvme_digests */
        uint64_t repeat_ns;            /* 0: no event is to be repeated */
    } announced;                       /* by a discovery controller */

    struct client_handle *handle; /* the session's; NULL: a discovery controller */
    struct client_path path;
    uint8_t uuid[16];
    uint64_t image, blocks;
    uint32_t pool;
    bool is_active, is_read_only;
    bool has_4k_blocks;
    uint32_t boundary;     /* bytes at which the host should split commands; 0: none */
    uint32_t boundary_min; /* the smallest so far; 0: none */
    struct client_session session;
    bool has_waiting_io;    /* for the write lease or the throttle */
    uint32_t last_admitted; /* a queue's id */
    struct gw_counts counts;
};

/* Of what the discovery logs are made from. */
struct nvme_digests {
    uint64_t revision, made_ns;
    uint32_t portals;
    uint32_t hosts[NVME_HOST_SLOTS]; /* their attachments, by a hash of the NQN */
};

struct nvme_server {
    struct gw_server base;
    struct nvme_server_config config;
    struct loop *loop;
    struct client *client;
    struct places places;
    struct list queues, controllers;
    struct pool pieces_pool;
    uint32_t controllers_total;
    struct worker *worker; /* started by the first authentication */
    struct task task;
    struct loop_timer tick;
    struct client_look probe; /* can this node reach the cluster? */
    bool is_probing, has_probed;
    struct loop_msg stop;
    struct nvme_status status;
    struct nvme_digests digests;
};

/* Data is verified before it is written, so with a data digest a command must fit into one buffer. */
static inline uint32_t nvme_transfer_max(const struct nvme_queue *q)
{
    return q->framing.has_data_digest ? GW_BLOCK_LARGE : NVME_TRANSFER_MAX;
}

static inline bool nvme_pdu_is_auth(const struct nvme_pdu *pdu)
{
    const uint8_t *sqe = pdu->fields;

    return pdu->type == NVME_PDU_COMMAND && sqe[SQE_OPCODE] == NVME_FABRICS &&
           (sqe[SQE_FCTYPE] == NVME_AUTH_SEND || sqe[SQE_FCTYPE] == NVME_AUTH_RECEIVE);
}

static inline bool nvme_queue_must_authenticate(const struct nvme_queue *q,
                                                const struct map_attachment *a)
{
    return a != NULL && map_attachment_has_secret(a) && !q->is_authenticated;
}

static inline void nvme_queue_wake(struct nvme_queue *q)
{
    loop_wake(q->server->loop, &q->task);
}

static inline uint64_t nvme_queue_now(struct nvme_queue *q)
{
    if (q->now_ns == 0)
        q->now_ns = loop_now(q->server->loop);
    return q->now_ns;
}

/* The request may have something to send. */
static inline void nvme_request_reply(struct nvme_request *r)
{
    if (list_empty(&r->reply_link))
        list_push(&r->queue->replies, &r->reply_link);
}

/* nvme.c */
void nvme_server_adopt(struct nvme_server *s, struct nvme_queue *q);

/* queue.c */
struct nvme_queue *nvme_queue_create(struct nvme_server *s, struct loop_conn *socket);
void nvme_queue_move(struct nvme_queue *q, struct nvme_server *to); /* do not touch it afterwards */
void nvme_queue_tick(struct nvme_queue *q);
void nvme_queue_close(struct nvme_queue *q); /* it may be closed already */
void nvme_queue_free(struct nvme_queue *q);  /* on the front's loop, or when all are dead */
struct nvme_request *nvme_request_create(struct nvme_queue *q, const uint8_t *sqe);
uint8_t *nvme_request_page(struct nvme_request *r, uint32_t len); /* zeroed; it goes to the host */
void nvme_request_free(struct nvme_request *r);

/* connect.c */
void nvme_connect_start(struct nvme_request *r, const struct nvme_pdu *pdu, const uint8_t *data);
bool nvme_connect_step(struct nvme_queue *q); /* false: it has moved to another loop */
/* Goes on after the authentication, and completes its last command. */
void nvme_connect_resume(struct nvme_request *r, bool is_authenticated);
const struct map_attachment *nvme_connect_attachment(const struct nvme_queue *q); /* or NULL */
void nvme_connect_identify(struct nvme_queue *q);
/* Given that the attachment admits the queue's NQN and address: does it admit its user? */
bool nvme_connect_admits_user(const struct nvme_queue *q, const struct map_attachment *a);
void nvme_connect_log_refusal(const struct nvme_queue *q, const char *code, const char *why);

/* auth.c */
bool nvme_auth_begin(struct nvme_queue *q, const struct map_attachment *attachment);
void nvme_auth_execute(struct nvme_request *r, const struct nvme_pdu *pdu, const uint8_t *data);
void nvme_auth_step(struct nvme_queue *q);
bool nvme_auth_is_busy(const struct nvme_queue *q); /* the worker has its exchange */
void nvme_auth_abandon(struct nvme_queue *q);
void nvme_auth_free(struct nvme_queue *q);

/* controller.c. `a` is NULL for discovery. */
/* It reserves nothing. 0: the host has too many controllers here. */
uint16_t nvme_controller_choose_id(struct nvme_server *s, const struct map_attachment *a);
/* False: the id has been taken since, or the image cannot be opened. */
bool nvme_controller_create(struct nvme_queue *admin, const struct map_attachment *a, uint16_t id);
struct nvme_controller *nvme_controller_find(const struct nvme_server *s,
                                             const struct map_attachment *a, uint16_t id);
void nvme_controller_step(struct nvme_controller *c);
void nvme_controller_tick(struct nvme_controller *c);
/* May this queue start a command? If not, it is woken when it may. */
bool nvme_controller_admits(struct nvme_queue *q, bool is_change, uint64_t offset, uint32_t bytes);
void nvme_controller_retire(struct nvme_controller *c);
void nvme_controller_close(struct nvme_controller *c, const char *why);
/* For a closed queue with nothing in flight. False: it owns the controller, which is still busy. */
bool nvme_controller_leave(struct nvme_queue *q);

/* discovery.c */
void nvme_discovery_start(struct nvme_controller *c);
void nvme_discovery_tick(struct nvme_controller *c);
uint32_t nvme_portal_digest(const struct map_node *n);

/* backlog.c */
uint32_t nvme_backlog_boundary(const struct throttle_limits *limits, uint32_t previous);
uint16_t nvme_backlog_depth(const struct throttle_limits *limits);
/* Does a transfer continue the previous one, at a boundary that no longer applies? */
bool nvme_backlog_is_fragment(const struct nvme_queue *q, uint64_t offset);

/* admin.c */
void nvme_admin_execute(struct nvme_request *r, const struct nvme_pdu *pdu);

/* identify.c, log.c: fill a zeroed buffer and return a status. */
uint16_t nvme_identify(const struct nvme_controller *c, const uint8_t *sqe, uint8_t *page);
uint16_t nvme_log_read(struct nvme_controller *c, const uint8_t *sqe, uint8_t *buf, uint32_t len);
void nvme_put_text(uint8_t *field, size_t size, const char *text); /* padded with spaces */

/* io.c */
bool nvme_io_start(struct nvme_queue *q, const struct nvme_pdu *pdu); /* false: not yet */
enum nvme_fatal nvme_io_start_data(struct nvme_queue *q, const struct nvme_pdu *pdu);
bool nvme_io_continue(struct nvme_queue *q); /* with queue.current; false: it has to wait */
void nvme_io_take_results(struct nvme_queue *q);
void nvme_io_count(const struct nvme_request *r);
void nvme_piece_free(struct nvme_queue *q, struct nvme_piece *p);
void nvme_pieces_free(struct nvme_queue *q, struct list *pieces);

/* reply.c */
void nvme_replies_send(struct nvme_queue *q);
void nvme_replies_release(struct nvme_queue *q); /* the batch has left */

#endif /* GW_NVME_INTERNAL_H */
