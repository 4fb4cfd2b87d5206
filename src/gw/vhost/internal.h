/*
 * Types and functions that the sources of the vhost-user gateway share: guest memory tables,
 * requests, queues, sessions and the server. README.md describes each source.
 */

#ifndef GW_VHOST_INTERNAL_H
#define GW_VHOST_INTERNAL_H

#include <errno.h>

#include "gw/buffers.h"
#include "gw/server.h"
#include "gw/vhost/block.h"
#include "gw/vhost/proto.h"
#include "gw/vhost/vhost.h"
#include "io/shared.h"

enum {
    VHOST_REQUESTS_MAX = 1024, /* under way; the rest stays in the queues */
    VHOST_SMALL_SIZE = 4096,
    VHOST_LARGE_SIZE = 128 << 10, /* an object */
    VHOST_MEMORY = 64 << 20,      /* for data that is written, and what is read in pieces */
    VHOST_TICK_MS = 250,          /* looks at the image's size, and at torn memory */
};

/* ---- The guest's memory: table.c ---- */

/* One region, which several tables may have. */
struct vhost_part {
    uint32_t refs;
    struct shared_memory memory;
};

/* It never changes: a request goes on with the table that it began with. */
struct vhost_table {
    struct list link; /* in session.tables */
    uint32_t refs;
    struct vhost_memory memory;
    struct vhost_part *parts[VHOST_REGIONS_MAX];
};

struct vhost_table *vhost_table_new(struct list *tables);
void vhost_table_put(struct vhost_table *t); /* one user less; NULL: nothing */
void vhost_tables_free(struct list *tables); /* whoever still uses them */
/* The descriptor stays the caller's. -errno. */
int vhost_table_add(struct vhost_table *t, const struct vhost_entry *e, int fd);
/* What `from` has, but for `without`. */
void vhost_table_copy(struct vhost_table *t, const struct vhost_table *from,
                      const struct vhost_entry *without);
bool vhost_table_is_torn(const struct vhost_table *t);

/* ---- Requests: request.c ---- */

struct vhost_request {
    struct vhost_queue *queue;
    struct vhost_table *table;
    struct list link; /* in session.uncut */
    struct vhost_command command;
    uint64_t cut;      /* bytes given to pieces */
    uint32_t iov_at;   /* … and the segment, … */
    uint64_t iov_skip; /* … and the place in it, where the next one begins */
    uint32_t pieces;   /* under way */
    bool has_to_flush; /* … and a piece without bytes is still to come */
    uint8_t status;
    struct vhost_chain chain;
};

/* What goes to the client library as one operation: a range of one object, if it has data. */
struct vhost_piece {
    struct client_op op;
    struct vhost_session *session;
    struct list link; /* in session.finished or .waiting */
    struct vhost_request *request;
    enum gw_buffer_size buffer; /* NONE: the guest's memory itself, or no data */
    uint32_t iov_at;
    uint64_t iov_skip;
};

/* ---- Queues ---- */

/* A descriptor that tells when there is something to do. It outlives its use until the loop gives it back. */
struct vhost_bell {
    struct vhost_session *session;
    struct vhost_queue *queue; /* NULL: the socket */
    struct list link;          /* in session.bells */
    struct loop_op watch;
    int fd;
    bool is_watched, has_rung, is_dropped;
};

struct vhost_queue {
    struct vhost_session *session;
    struct list link;            /* in session.awake: there may be requests, or answers to show */
    struct vhost_bell *kick;     /* NULL: none yet */
    struct loop_lookout lookout; /* in place of that, until the loop sleeps */
    int call;                    /* -1: the guest looks by itself */
    bool is_enabled;
    bool is_open;              /* its ring is: until GET_VRING_BASE */
    bool is_running;           /* … and new requests are begun */
    struct vhost_table *table; /* that the ring is in */
    bool has_addresses;
    uint64_t desc, used, avail; /* as the program around the guest sees them */
    uint16_t size, base;
    uint32_t requests; /* under way */
    struct vhost_ring ring;
};

/* ---- A virtual machine that is connected ---- */

enum vhost_session_state {
    VHOST_OPENING, /* its image */
    VHOST_SERVING,
    VHOST_ENDING, /* its socket is closed: what is lent out must come back */
};

struct vhost_session {
    struct vhost_server *server;
    enum vhost_session_state state;
    struct task task;
    bool is_stopping; /* begins nothing more */
    uint32_t tears;   /* of shared memory, before it started */
    uint64_t started_ns;

    /* The image: image.c. */
    struct client_session image;
    struct vhost_terms terms;
    uint64_t size_given;    /* to the machine, when it last asked; 0: not in this session */
    uint64_t ticks_running; /* in a row, at which a queue ran */

    /* Messages: session.c. */
    struct vhost_bell *socket;
    struct list bells;
    uint32_t got; /* bytes of the message that is being received */
    uint8_t head[VHOST_HEAD_SIZE];
    struct vhost_message message;
    int fds[SHARED_FDS_MAX];
    uint32_t fds_count;
    struct vhost_queue *draining; /* the answer to GET_VRING_BASE waits for its requests */
    int back;                     /* for messages of ours; -1: none */
    uint64_t features, protocol_features;
    uint64_t identity; /* of its image */
    struct shared_memory inflight;
    uint16_t inflight_queues;

    /* Requests: request.c. */
    struct vhost_table *table;
    struct list tables;   /* that one, and older ones that are still used */
    struct list awake;    /* struct vhost_queue */
    struct list uncut;    /* struct vhost_request, in order: waits for buffers */
    struct list finished; /* struct vhost_piece: its operation came back */
    struct list waiting;  /* … for the pen */
    struct gw_share share;
    uint32_t requests, ops;
    bool has_said_error;
    uint32_t queues_count; /* that have been named */
    struct vhost_queue queues[VHOST_QUEUES_MAX];
};

struct vhost_server {
    struct gw_server base;
    struct loop *loop;
    struct client *client;
    char *image, *ref;
    enum access_right (*right)(void *arg, uint64_t image);
    void *arg;
    bool is_read_only;
    struct vhost_session *session;
    struct loop_conn *next; /* begins when the session is over */
    struct loop_timer tick;
    struct pool requests, pieces;
    struct gw_buffers buffers;
    struct vhost_status status;
};

/* vhost.c */
void vhost_server_session_gone(struct vhost_server *s);

/* session.c */
struct vhost_session *vhost_session_start(struct vhost_server *s, int socket);
/* The machine is told nothing more. It may connect again, and what was under way is done then. */
void vhost_session_end(struct vhost_session *s);
void vhost_session_free(struct vhost_session *s); /* over, or its loop is dead */
void vhost_session_tick(struct vhost_session *s);

/* What it has taken from the guest may be zeros (V6): nothing is begun or answered, and the tick ends it. */
static inline bool vhost_session_is_torn(const struct vhost_session *s)
{
    return shared_memory_tears() != s->tears;
}

/* image.c */
void vhost_image_open(struct vhost_session *s);
bool vhost_image_take(
    struct vhost_session *s); /* once it is not opening. False: the log says why not */
bool vhost_image_may_change(struct vhost_session *s); /* else session.waiting is taken up later */
/* Does this result of a write or of the lease mean that the machine has to connect again? */
static inline bool vhost_image_must_reopen(const struct vhost_session *s, int result)
{
    return result == -EREMCHG && !client_session_is_locked_out(&s->image);
}

void vhost_image_see_hangup(struct vhost_session *s); /* the machine has closed its socket */

/* request.c */
/* What the guest asks by this queue is begun, as far as there is room. */
void vhost_requests_begin(struct vhost_queue *q);
void vhost_requests_go_on(struct vhost_session *s); /* those that are not all cut */
void vhost_requests_finish(struct vhost_session *s);
void vhost_pieces_submit(struct vhost_session *s); /* those that waited for the pen */
void vhost_pieces_drop(struct vhost_session *s);   /* those that nobody has begun */

#endif /* GW_VHOST_INTERNAL_H */
