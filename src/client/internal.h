/*
 * What the files of client/ share. Three machines, each with one step function:
 *
 *   id    (client.c)  the client id under which our writes go
 *   op    (op.c)      a range of an image, cut into parts
 *   part  (part.c)    a range of one object: routed, sent, and sent again
 *
 * and two for image epochs: fence.c ends one, and pen.c says who writes in it. holes.c finds out
 * where zeros have nothing to do, and extents.c what is there and what has changed. cache.c answers
 * writes before they are done. rows.c reads from the shards of a coded object, and near.c from the
 * copy on our own node. join.c makes one request of small writes to a coded object.
 */

#ifndef CLIENT_INTERNAL_H
#define CLIENT_INTERNAL_H

#include "base/hash.h"
#include "base/pool.h"
#include "client/client.h"
#include "client/window.h"
#include "meta/map/layout.h"
#include "net/relay.h"
#include "net/wire_osd.h"

enum {
    CLIENT_PARTS_DEFAULT = 512,
    CLIENT_PARTS_LENDING = 1024, /* with network loops */
    CLIENT_STALLED_MAX = 16384,  /* parts of a lane that wait outside its budget */
    CLIENT_LINE_MS = 250,        /* who waits in line looks whether that has stalled (flow.c) */
    CLIENT_TRY_MS = 2000,        /* an attempt without an answer is given up, and made again */
    CLIENT_BACKOFF_MS_MIN = 5,   /* after a refusal ... */
    CLIENT_BACKOFF_MS_MAX = 200, /* ... doubling up to this, with jitter */
    CLIENT_PROBE_MS = 1000,      /* where the map shows nobody who serves */
    CLIENT_ID_RETRY_MS = 500,
    CLIENT_JOINED_MAX = NET_IOVS_MAX, /* writes in one request */
    CLIENT_STREAMS = 256,
    CLIENT_TRIES_QUICK = 8, /* then a PG that is down is only probed */
    CLIENT_TRIES_LOGGED = 16,
    CLIENT_TRIES_REVOKED = 32, /* about five seconds */
};

/* Where a client id stands. */
enum client_id_state {
    CLIENT_ID_ASKING,  /* waits for Raft to give one */
    CLIENT_ID_REFUSED, /* waits for a timer, then asks again */
    CLIENT_ID_VALID,   /* waits for nothing: writes go under it */
    CLIENT_ID_FENCED   /* waits until no write of it is in flight, then asks for a new one */
};

enum client_op_state {
    CLIENT_OP_HELD,     /* waits for writes in a cache */
    CLIENT_OP_QUEUED,   /* waits for a part, or a client id */
    CLIENT_OP_RUNNING,  /* all cut (or failed): waits for its parts */
    CLIENT_OP_FLUSHING, /* waits for the writes of its image that were started before it */
    CLIENT_OP_DONE
};

enum client_part_state {
    CLIENT_PART_WAITING, /* a newer map, or its timer */
    CLIENT_PART_SENT,    /* the answer to its call */
    CLIENT_PART_UNNAMED, /* a place in its window, or a new client id */
    CLIENT_PART_CARRIED, /* the end of the request that it has joined */
    CLIENT_PART_DONE
};

enum client_queue {
    CLIENT_QUEUE_READS,
    CLIENT_QUEUE_WRITES,
    CLIENT_QUEUE_ZEROS,   /* of many objects: they take turns, and nobody else waits for them */
    CLIENT_QUEUE_EXTENTS, /* each asks every PG: reads do not wait behind that */
    CLIENT_QUEUES
};

/* What becomes of an operation that is refused for lack of space. */
enum client_when_full { CLIENT_FULL_FAILS, CLIENT_FULL_WAITS, CLIENT_FULL_CANCELS };

/* An image's operations of one queue. */
struct client_backlog {
    struct list ops;       /* client_op.link, in order of arrival */
    struct list turn_link; /* in client_lane.turns, unless it is empty or over its share */
    uint32_t parts, stalled;
};

/* What an image has of its lane (account.c). */
struct client_account {
    struct client_backlog queues[CLIENT_QUEUES];
    struct hash_link by_image;
    uint32_t handles_count;
};

/* An image that somebody has open. */
struct client_handle {
    struct client *client;
    struct client_lane *lane;
    struct client_account *account;
    struct list link;
    struct list writes;  /* client_op.handle_link, in order of start */
    struct list flushes; /* client_op.handle_link, in order of start */
    uint64_t id, root, size;
    uint32_t snapshot; /* its number; 0: the image */
    uint32_t pool, object_size;
    uint32_t volume;     /* 0: a block device */
    uint32_t epoch;      /* R11: of when it was opened */
    uint32_t read_epoch; /* the newest, if only the pen was lost: then it may still read */
    uint32_t attachment; /* the number under which it takes the pen (R16); 0: none */
    uint64_t path;       /* … and its NVMe path (R17); 0: none */
    bool has_host;       /* … and for `host`, which the cluster then records (W1) */
    bool has_pen;
    bool shares_pen;   /* it writes, and nobody has the pen */
    bool is_cancelled; /* its user is gone, so it continues in no later epoch (C26) */
    bool has_tail;     /* it goes on to where its image ended before it was cut */
    uint32_t ops_count;
    enum client_when_full when_full;

    /* cache.c */
    bool has_sought_cache, has_no_cache;
    bool is_write_through;     /* until its session has a dirty record (C21) */
    bool is_beside_cache;      /* that another process has, or that could not be opened */
    int kept_error;            /* of the last try to open its journal */
    struct list settling_link; /* in client.settling */
    uint64_t cached_last;      /* number of its last write there */
    struct task *settling;     /* is woken when that is gone */
    bool is_owed_loss;         /* its writes may be among the lost, and no flush has said so */
    uint32_t loss_told;        /* 1 + how many losses there were when a flush said so, … */
    uint64_t loss_told_order;  /* … and the newest op when that flush ended */

    struct map_host host; /* as writer_host() gives it */
};

/* Who serves an object, by one map. */
struct client_route {
    uint64_t pg;
    uint32_t epoch, primary, incarnation;
    bool serves; /* the primary is up and its PG active */
    bool is_coded;
    bool is_read_only; /* the image: only then can it be frozen */
};

/* A question to one shard (rows.c), or for the primary's digest (confirm.c). */
struct client_leg {
    struct client_part *part;
    struct client_leg *next;
    uint32_t position;
    bool leads;
    uint8_t body[WIRE_ROWS_SIZE];
    struct rpc_call call;
};

/* Our writes to the coded objects that share this place (join.c). */
struct client_stream {
    struct client_part *last; /* the newest request, while it lasts */
    uint32_t requests;
};

struct client_joint {
    struct list carried; /* client_joint.link */
    struct list link;
    uint32_t count;     /* of writes, with its own */
    uint64_t spare_seq; /* for its own write alone */
    bool is_gathering;  /* it has not been sent, and waits for more */
};

/* Numbers the writes to a PG (lane.c). */
struct client_window {
    struct seq_window seqs;
    struct list waiting;         /* client_part.window_link, in order of arrival */
    struct client_window *older; /* of its lane */
    uint32_t parts;              /* that use it */
    bool is_shared;              /* with PGs that were split off */
};

struct client_part {
    struct client *client;
    struct client_op *op;
    struct list link; /* in client.parts_open */
    struct task task;
    struct loop_timer timer;
    enum client_part_state state;

    uint64_t root; /* the handle's, so that a network loop need not read that */
    uint64_t object;
    uint32_t offset, len;         /* in the object */
    uint32_t count;               /* EXTENTS: objects from this one on, a turn apart */
    uint8_t *data;                /* in the op's buffer; NULL for ZERO */
    uint64_t seq;                 /* 0: a read, or unnamed */
    struct client_window *window; /* of a write */
    struct list window_link;

    bool is_on_heap;  /* stalled parts had emptied the lane's pool */
    bool is_stalled;  /* it no longer counts against the lane's budget */
    bool saw_pg_down; /* when it last began to wait */
    bool call_is_done;
    /* While its call is lent, these two belong to the network loop, like `body` and `crcs`. */
    bool has_crcs;       /* a write: they are in `body` */
    bool is_verified;    /* a read: this attempt's reply has passed its checksums */
    bool maybe_executed; /* an attempt ended without saying that it was not */
    uint32_t tries;
    struct client_flow *flow; /* in which it waits, or is counted while it is SENT; or NULL */
    struct list flow_link;
    uint64_t flow_turn; /* its place in that line */
    uint64_t flies_since_ns;
    uint32_t flow_round;
    struct client_route route;  /* of the last look at the map */
    struct client_leg *legs;    /* that are sent in place of `call` */
    struct client_leg *confirm; /* that is sent beside a near `call`; or NULL */
    uint32_t legs_left;
    bool has_failed_leg;
    bool has_had_shortcut; /* legs, or the near copy */
    bool has_failed_crc;   /* an answer to this read did not match its checksums */
    uint32_t near;         /* the OSD that is asked in place of the primary; 0: none */
    uint32_t writes_begun; /* … and client_writing.begun at that moment */
    struct client_stream
        *stream; /* of a write to a coded object; else NULL, and `joint` is not set */
    struct code code;
    struct rpc_call call;
    struct iovec iov;
    uint8_t body[WIRE_OSD_IO_SIZE + 4 * WIRE_OSD_PIECES_MAX];
    struct client_joint joint;
    union {
        uint8_t crcs[4 * WIRE_OSD_PIECES_MAX]; /* of a read's answer */
        struct iovec iovs[CLIENT_JOINED_MAX];  /* of a write that carries others */
    };
};

/* The incarnation of an OSD in the map that its address was last taken from (client_peer_lost). */
struct client_osd {
    uint32_t osd, incarnation;
};

/* What is known of the next objects of the zeros whose turn it is (holes.c). */
struct client_holes {
    const struct client_op *op;         /* NULL: nobody's turn has begun */
    const struct client_handle *handle; /* that the last question was about; NULL: ask anew */
    uint64_t order;                     /* client_op.order when it was asked */
    uint64_t image;                     /* … whose image that was, */
    uint32_t epoch;                     /* … and in which epoch */
    uint64_t asked_ns, stay_ns;         /* until then it counts for what begins later, too */
    const struct client_handle *last;   /* the last op that has left, … */
    uint64_t last_end;                  /* … and the byte behind it */
    uint64_t first;                     /* object */
    uint32_t count;                     /* so many are asked about, */
    uint32_t known;                     /* … and so many were looked at */
    uint32_t gap;                       /* so many in a row are holes, perhaps far more */
    uint32_t cut;                       /* parts that this turn has got */
    uint32_t asks_count, asks_left;
    struct holes_ask *asks;              /* for each OSD of the map */
    uint8_t holes[WIRE_HOLES_MAX / 8];   /* a bit for each object: nothing is there, … */
    uint8_t written[WIRE_HOLES_MAX / 8]; /* … but we may have written to it since */
};

/* What the ops of one pool wait for together. So a pool that does not answer holds up no other one. */
struct client_lane {
    struct client *client;
    struct list link;
    uint32_t pool;
    struct hash accounts;
    struct list turns[CLIENT_QUEUES]; /* client_backlog.turn_link */
    struct task cut_task;
    struct pool parts;
    struct list flows;
    struct hash flows_by_osd;
    uint32_t parts_of[CLIENT_QUEUES]; /* in use by ops of each queue, unless stalled */
    uint32_t stalled_count;
    struct map_pool row;            /* of its pool, when the number of PGs last changed */
    struct client_window **windows; /* for each of these */
    struct client_window *newest_window;
    struct client_holes holes;
    struct client_stream streams[CLIENT_STREAMS];
};

/* Our writes to the objects that share this place (near.c). */
struct client_writing {
    uint32_t open, begun;
};

enum { CLIENT_WRITING_PLACES = 4096 };

/* The promise that a pen stays with us (near.c). */
struct client_stay {
    struct client *client;
    uint32_t epoch; /* of the image */
    uint64_t end_ns;
    bool is_asking;
    uint64_t asked_ns;
    struct rpc_call call;
    uint8_t body[WIRE_PEN_SIZE];
};

/* What a client's sessions share (hold.c). */
struct client_holds {
    struct list all, throttles;
    struct hash by_image, throttles_by_image;
    uint64_t serial_last; /* of holds and claims */
    struct list queue;    /* holds that wait for their turn to send a command */
    struct task queue_task;
    uint32_t calls_count;
    bool is_retired, is_renewing;
    uint64_t renewed_ns;
    struct loop_timer renewal_timer;
    struct meta_call renewal;
};

struct client {
    struct client_config config;
    struct loop *loop;

    struct map_feed feed;
    const struct map *map;
    struct task map_task;
    uint64_t addresses_hash;
    struct client_osd *osds; /* sorted by OSD id */
    uint32_t osds_count;

    bool is_revoked;
    enum client_id_state id_state;
    uint64_t id;
    uint32_t named_count; /* parts that carry a number of `id` */
    struct task id_task;
    struct loop_timer id_timer;
    struct meta_call id_call;
    bool id_call_is_done;
    uint64_t start_revision; /* of the first answer to it; 0: none has come */

    struct list handles;
    struct list fences;
    struct list snapshots;
    struct list usages;
    struct client_flatten {
        struct client_fence fence;
        struct meta_call call;
        struct loop_timer timer;
        bool is_busy;
        struct meta_merge_step step; /* names the layer that was asked about last */
        char event[160];             /* for when it was flattened */
        uint32_t pool;
        uint64_t departures; /* the pool's, when the primaries were first asked */
    } flatten;
    struct merge_batch *merges; /* NULL: no map has had a layer */
    struct list pens;
    struct list paths;
    struct keeper *keeper; /* NULL: there are no caches */
    struct list caches;
    struct hash pens_by_image, caches_by_image;
    struct client_awaited {
        uint64_t image, end; /* writes before this number, in the journal of another process */
        uint64_t since_ns, looked_ns;
    } awaited[16];
    struct list notices; /* that are on their way */
    struct list space_waits;
    struct client_resume {
        struct client_look look;
        struct loop_timer timer;
        uint32_t share, shares;
    } resume;
    struct client_frozen {
        struct client_look look;
        bool is_looking;
        uint64_t asked, sure; /* the newest op before that look, and before the last answered one */
    } frozen;
    struct list settling;
    struct loop_timer settling_timer;
    struct list looks; /* whose answer came before the map that shows it */
    struct list ops_open;
    struct list lanes;
    struct task cancel_task;
    struct pool legs;
    uint64_t legs_paused_ns; /* until then */
    struct list parts_open;
    uint32_t parts_of_max[CLIENT_QUEUES]; /* of an image: no kind can keep the others out */
    uint64_t order_last;                  /* of an op */
    struct client_near {
        uint64_t revision;   /* of the newest map by which an OSD has answered us */
        uint64_t paused_ns;  /* until then */
        uint32_t copy_reads; /* under way */
        bool confirms_all;   /* tests only: C27 for reads of any image and length */
        struct client_writing writing[CLIENT_WRITING_PLACES];
    } near;

    /* relay_offer(), or a test's. NULL: there are no network loops. */
    bool (*offer)(struct net *n, struct rpc_call *call, const struct relay_work *work);
    uint32_t offer_bytes_min; /* see client_offer() */

    struct client_status status;
    struct client_holds holds;
};

void client_set_parts_max(struct client *c, uint32_t parts_max); /* before any image is opened */

enum { CLIENT_OFFER_BYTES = 64 << 10, CLIENT_OFFER_WEIGHT_MIN = 16 << 10 };

/*
 * Offers a part's call to a network loop (C28). Returns false if the caller has to start it. A hop to
 * another thread only pays in batches, so four small operations must be in flight, or two of 32 KiB.
 */
static inline bool client_offer(const struct client_part *p, struct rpc_call *call,
                                const struct relay_work *work)
{
    const struct client *c = p->client;
    const uint32_t ops = c->status.ops_in_flight;
    const uint64_t weight =
        p->op->len > CLIENT_OFFER_WEIGHT_MIN ? p->op->len : CLIENT_OFFER_WEIGHT_MIN;

    return c->offer != NULL && ops > 1 && ops * weight >= c->offer_bytes_min &&
           c->offer(c->config.net, call, work);
}

/* Our id is fenced, as an OSD or the map says. May be called repeatedly. */
void client_set_fenced(struct client *c);

/* Another one of the same image, in the same epoch, without the pen. */
struct client_handle *client_handle_copy(const struct client_handle *like);

int client_image_open_row(struct client *c, const struct map_image *row,
                          struct client_handle **out);

/* cache.c */
void client_cache_seek(struct client_handle *h); /* its journal, unless another process has it */
/* True: client_op_go() or client_op_answer() was called, or will be. */
bool client_cache_take(struct client_op *op);
void client_cache_see_taking(struct client *c, const struct map_image *row); /* of its pen */
void client_caches_wake(struct client *c,
                        uint64_t left); /* a handle of this image; 0: a map came */
void client_caches_close(struct client *c);
/* True: the image's journal has writes, and client_holds_see_drained() follows when it has none. */
bool client_cache_watch(struct client *c, uint64_t image);

/* hold.c */
void client_holds_init(struct client *c);
void client_holds_deinit(struct client *c);
void client_holds_wake(struct client *c); /* there is a new map or client id */
void client_holds_see_drained(struct client *c, uint64_t image);
bool client_holds_allow_replay(struct client *c,
                               uint64_t image); /* false: its cache is woken later */

/* kept.c */
/* Removes what dead processes have left of images that are gone: nobody will open these. */
void client_kept_sweep(struct client *c);
bool client_kept_open(struct client_handle *h, bool makes, struct kept *out);
/* After that has failed: there may be writes of an earlier process all the same. */
bool client_kept_has_to_wait(struct client_handle *h);
bool client_kept_fails_flush(const struct client_op *op); /* for the journal of another process */
/* False: it has to fail. `losses`: how many there were before. */
bool client_flush_knows_loss(const struct client_op *op, uint32_t losses);
void client_settling_begin(struct client_handle *h, struct task *task);
void client_settling_end(struct client_handle *h);

/* lane.c */
struct client_lane *client_lane_of(struct client *c, uint32_t pool);
struct client_window *client_lane_window(const struct client_handle *h, uint64_t object);
void client_lane_split_window(struct client_lane *l,
                              struct client_window *w); /* shared and unused */
void client_lanes_see_id(struct client *c);             /* a new one */
void client_lanes_see_map(struct client *c);
void client_lanes_free(struct client *c);
uint32_t client_lanes_count_parts(const struct client *c);

static inline void client_lane_wake(struct client_lane *l)
{
    loop_wake(l->client->loop, &l->cut_task);
}

/* account.c */
struct client_account *client_account_open(struct client_lane *l, uint64_t image);
void client_account_close(struct client_lane *l, struct client_account *a);
enum client_grant {
    CLIENT_GRANT_PART,
    CLIENT_GRANT_OTHERS, /* its image is over its share */
    CLIENT_GRANT_NOBODY, /* it keeps its turn */
};
enum client_grant client_account_grant(const struct client_op *op);
struct client_part *client_account_get_part(struct client_op *op);
void client_account_stall_part(struct client_part *p);
void client_account_put_part(struct client_part *p);

static inline struct client_backlog *client_backlog_of(const struct client_op *op)
{
    return &op->handle->account->queues[op->queue];
}

/* The queue of `op` has got an operation, or may be allowed another part. */
static inline void client_backlog_wake(const struct client_op *op)
{
    struct client_backlog *b = client_backlog_of(op);
    struct client_lane *l = op->handle->lane;

    if (!list_empty(&b->ops) && list_empty(&b->turn_link))
        list_push(&l->turns[op->queue], &b->turn_link);
    if (!list_empty(&l->turns[op->queue]))
        client_lane_wake(l);
}

/* notice.c */
enum client_notice { CLIENT_NOTICE_LOSS, CLIENT_NOTICE_SPACE };
/* Publishes or withdraws it. False: the last one is still pending. */
bool client_notice_set(struct client *c, enum client_notice kind, uint64_t image, bool is_shown);
bool client_notice_is_pending(const struct client *c, enum client_notice kind, uint64_t image);
bool client_notice_is_shown(const struct client *c, enum client_notice kind, uint64_t image);
void client_notices_free(struct client *c);

/* space.c */
bool client_space_park(struct client_op *op); /* it ended with -ENOSPC. True: it will start again */
void client_space_waits_free(struct client *c);

/* fence.c */

struct fence_pg {
    bool done;
    bool inactive;      /* … because nobody serves it; for the simulator, which asks since when */
    uint32_t activated; /* by the first map that knew the new epoch */
};

void client_fence_see_map(struct client *c);
void client_fence_free(struct client_fence *f); /* what it has allocated */

/* flatten.c */
void client_flattens_open(struct client *c);
void client_flattens_see_map(struct client *c);

/* merge.c */
/* The pool's merges and flattens must not end now, for the sake of an absent disk (L10). */
bool client_layers_wait(const struct client *c, uint32_t pool);
void client_merges_see_map(struct client *c);
void client_merges_free(struct client *c);

/* snapshot.c */
void client_snapshots_free(struct client *c);

/* usage.c */
void client_usages_free(struct client *c);

/* pen.c */
void client_pens_see_map(struct client *c);
void client_pens_close(struct client *c);
void client_paths_wake(struct client *c); /* there is a new map or client id */
/* A new epoch of the image began here, and the handle will belong to it in a moment. */
bool client_pen_goes_on(const struct client_handle *h);
/* The handle is cancelled, and a fence of this client has settled all of its writes. */
bool client_pen_has_fenced(const struct client_handle *h);
/* The handle has lost the pen, or would be refused it. */
bool client_pen_is_beyond(const struct client_handle *h, const struct map_image *row);
/* NULL: we do not hold the pen in the row's epoch. */
struct client_stay *client_pen_stay(struct client *c, const struct map_image *row);
/* The handle takes the pen for this host from now on. */
void client_handle_set_writer(struct client_handle *h, struct map_host host);
/* By the newest map. False for a handle that has no host. */
bool client_handle_is_locked_out(const struct client_handle *h);

void client_handle_set_epoch(struct client_handle *h, uint32_t epoch);
/* By the newest map, the handle's epoch was ended by a client that took the pen. */
bool client_handle_lost_pen(const struct client_handle *h);

/* op.c */
static inline bool client_op_is_write(const struct client_op *op)
{
    return op->kind == CLIENT_WRITE || op->kind == CLIENT_ZERO;
}

void client_op_go(struct client_op *op);                 /* it is held no longer */
void client_op_answer(struct client_op *op, int result); /* … and needs no OSD */
void client_cut_step(struct task *task);                 /* of a lane */
/* `p` is done and gone. */
void client_op_part_done(struct client_op *op, int result);

/* holes.c */
bool client_op_is_wide(const struct client_op *op); /* zeros of many objects */
enum client_turn {
    CLIENT_TURN_CUT,  /* op.cut has passed what holds nothing */
    CLIENT_TURN_WAIT, /* the OSDs are being asked: client_lane_wake() follows */
    CLIENT_TURN_OVER, /* for now: others may be next */
};
enum client_turn client_holes_pass(struct client_lane *l, struct client_op *op);
void client_holes_leave(struct client_lane *l, const struct client_op *op);     /* the queue */
void client_holes_see_write(struct client_lane *l, const struct client_op *op); /* data, of ours */
void client_holes_forget(struct client_lane *l, const struct client_handle *handle);
void client_holes_see_map(struct client_lane *l);
void client_holes_free(struct client_lane *l);

/* objects.c */
void client_objects_ask(struct client_part *p); /* fills in the call */
int client_objects_take(struct client_part *p);

/* extents.c */
void client_extents_begin(struct client *c, struct client_op *op);
/* The next part; op.cut is at the end with the last one. */
void client_extents_cut(struct client_op *op, struct client_part *p);
void client_extents_ask(struct client_part *p); /* fills in the call */
/* 0: all is known; -EINPROGRESS: the part is about the rest now; -EBADMSG */
int client_extents_take(struct client_part *p);
/* All parts are done. True: they were scouts, and the op has to be cut once more. */
bool client_extents_begin_again(struct client_op *op);
void client_extents_end(struct client_op *op);

/* rows.c */
struct pool *client_legs(struct client *c);  /* made at first use */
bool client_rows_ask(struct client_part *p); /* false: this one is not read so */
void client_rows_cancel(struct client_part *p);
bool client_rows_take(struct client_part *p); /* no leg is left. False: it is not read yet */

/* confirm.c */
bool client_confirm_begin(struct client_part *p); /* false: the primary is to send the data */
void client_confirm_ask(struct client_part *p);
/* Both calls are over. `is_read`: the replica's answer is intact. False: it does not count. */
bool client_confirm_end(struct client_part *p, bool is_read);

/* near.c */
void client_near_write_begins(const struct client_part *p);
void client_near_write_ends(const struct client_part *p);
void client_near_hear(struct client *c, const struct rpc_call *call); /* that has ended */
/* WIRE_OSD_FRESH if the handle needs it in what it asks this primary; else 0. */
uint32_t client_fresh_flag(const struct client_handle *h, uint32_t primary);
/* From this member, which does not lead. False: this one is not read so. */
bool client_near_begin(struct client_part *p, const struct map_osd *osd);
const struct map_osd *client_near_begin_copy(struct client_part *p); /* on our node; or NULL */
uint64_t client_near_revision(const struct client_part *p);          /* that its call names */
bool client_near_end(struct client_part *p, int status);             /* false: it is not read yet */

/* flow.c */
bool client_flow_enter(struct client_part *p); /* false: it is woken when it may be sent */
void client_flow_leave(struct client_part *p); /* it does not wait any more */
void client_flow_land(struct client_part *p);  /* its attempt has ended */
void client_flows_free(struct client_lane *l);

/* join.c */
enum client_join {
    CLIENT_JOIN_GOES,
    CLIENT_JOIN_GATHERS, /* it is woken when a write before it has ended */
    CLIENT_JOIN_IS_CARRIED,
};
enum client_join client_join_enter(struct client_part *p); /* before each attempt */
/* One of those that it carries. It may not be sent again before all are out. */
struct client_part *client_join_unload(struct client_part *carrier);
void client_join_leave(struct client_part *p);

static inline bool client_part_carries(const struct client_part *p)
{
    return p->stream != NULL && p->joint.count > 1;
}

/* part.c */
uint64_t client_part_new_seq(const struct client_part *p);
void client_part_checksum(struct client_part *p); /* of a write, unless it has its checksums */
void client_part_start(struct client *c, struct client_op *op, struct client_part *p);
void client_part_see_map(struct client_part *p);
void client_part_see_id(struct client_part *p);
void client_part_see_look(struct client_part *p);
void client_parts_see_cancel(struct task *task); /* client.cancel_task */

/* frozen.c */
/* Of a read-only image. False: not yet, and client_part_see_look() follows if the cluster answers. */
bool client_frozen_lets_pass(const struct client_op *op);

#endif /* CLIENT_INTERNAL_H */
