/*
 * Images as byte ranges. Ranges are cut into objects and sent to the primary of each, for ever,
 * with the newest map. Gateways and tools use this.
 *
 * Promise: an op that ends with 0 is durable on every in-sync replica (writes), or returned the
 * newest data (reads). Ops on overlapping ranges that are in flight together have no order. An op
 * only ends with an error that retrying cannot cure:
 *
 *   -ENOENT      the image was deleted
 *   -EINVAL      out of range
 *   -ENOSPC      no space, unless the handle waits for it
 *   -ENODATA     no copy can be read
 *   -EROFS       it is a snapshot, or the image is read-only
 *   -EPERM       the client is fenced; a write that was under way may have been executed
 *   -EKEYREVOKED the image was fenced since its handle was opened; no part of the op that was not
 *                done before will ever be
 *   -EREMCHG     the same for a write, because another client has taken the pen
 *   -ECANCELED   the client is being closed, or the handle has stopped waiting for space
 *   -EINTR       it was cancelled; of a write, any part may be done, and the rest never will be
 *
 * Threading: one loop. Memory: an op and its buffer belong to the caller until done().
 */

#ifndef CLIENT_CLIENT_H
#define CLIENT_CLIENT_H

#include "base/metric.h"
#include "io/keeper.h"
#include "meta/meta.h"
#include "net/rpc.h"

struct client;
struct client_handle;

enum { CLIENT_IO_MAX = 32 << 20 }; /* bytes of one op; zeros may be of any length */

struct client_config {
    struct loop *loop;
    struct net *net; /* this loop's; its resolve answers from client_resolve() */
    struct meta_access *meta;
    uint32_t node; /* the node it runs in; 0: a separate process */
    uint32_t home; /* the node on its machine; 0: there is none */
    /* An image may have three quarters of so many object requests in flight for reads, as many for
     * writes, and a quarter for zeros over many objects. The rest queue. 0: 512. */
    uint32_t parts_max;
};

/* Registers a client id through Raft in the background; ops wait for it. */
int client_open(const struct client_config *config, struct client **out);
void client_close(struct client *c); /* its loop is dead, and so is the one of config.meta */
/* Its id is about to be given back, which ends its sessions: they are not recorded again. */
void client_retire(struct client *c);
int client_resolve(struct client *c, net_endpoint e,
                   struct loop_addr *out); /* NET_OSD/id -> its node's address, by the newest map */
void client_peer_lost(struct client *c, net_endpoint e, uint32_t incarnation,
                      int why); /* from the net: reports a refused OSD to the leader */

/* A node has said that this program's host was removed. Ops end with -EKEYREVOKED from then on. */
bool client_is_revoked(const struct client *c);

const struct map *client_map(struct client *c); /* NULL before the first */
/* See meta/visits.h. It does nothing outside a node. */
void client_report_visit(struct client *c, const struct visit *visit);
uint32_t client_home(const struct client *c); /* as configured */
/* NULL also while it may lack what was done before the client was opened: a node begins with the map of its last
 * snapshot. For those who refuse somebody by what a map does not have. */
const struct map *client_map_since_start(struct client *c);

/* When done() runs, the map shows everything that anybody was answered before this was started, or
 * the leader has not answered by the deadline. */
struct client_look {
    void (*done)(struct client_look *l);
    bool is_impatient; /* the map must have come by then, too */

    /* Private. */
    struct list link;
    struct client *client;
    struct meta_call call;
    struct loop_timer timer;
};
void client_look_start(struct client *c, struct client_look *l, uint64_t deadline_ns);
/* From done() on. false: the map may be old. */
bool client_look_was_answered(const struct client_look *l);

/* "IMAGE", or "IMAGE@SNAPSHOT", which can only be read. -ENOENT if the newest map has none, or it is
 * a copy that is being made; -EAGAIN while there is no map yet. A handle stays valid when the image is deleted. */
int client_image_open(struct client *c, const char *name, struct client_handle **out);
/* Any image, also a volume's, by its number; as in that snapshot of it, unless that is 0. */
int client_moment_open(struct client *c, uint64_t image, uint32_t snapshot,
                       struct client_handle **out);
/* What an image had behind its end before it was cut: to delete that (volume/cut.c). */
int client_tail_open(struct client *c, uint64_t image, struct client_handle **out);
/* The image of this volume: for ops with file numbers. */
int client_volume_open(struct client *c, uint32_t volume, struct client_handle **out);
void client_handle_close(struct client_handle *h); /* no op in flight */
/* Its ops wait until there is space, instead of ending with -ENOSPC. */
void client_handle_wait_for_space(struct client_handle *h);
/* Its user is leaving: ops that wait for space, now or later, end with -ECANCELED. */
void client_handle_stop_waiting(struct client_handle *h);
/* client_op_cancel() for all its ops. The handle stays behind when this client begins another epoch. */
void client_handle_cancel(struct client_handle *h);
bool client_is_waiting_for_space(const struct client *c); /* or was, a moment ago */
/* A handle writes under the attachment that its host had when it was opened (R16). That host is our
 * own machine, unless one of these is called before the pen is taken. */
void client_handle_set_host(struct client_handle *h, const struct map_host *host);
void client_handle_set_tool(struct client_handle *h);             /* MAP_ATTACHMENT_TOOL */
uint32_t client_handle_attachment(const struct client_handle *h); /* its number; 0: none */
uint32_t client_handle_snapshot(const struct client_handle *h);   /* its number; 0: the image */
/* By the newest map, the image was fenced or rolled back since the handle was opened. */
bool client_handle_is_fenced(const struct client_handle *h);
/* As if it was opened now. Nothing has been done with it yet. */
void client_handle_begin_anew(struct client_handle *h);
uint64_t client_handle_size(const struct client_handle *h); /* 0: a volume's */
uint64_t client_handle_id(const struct client_handle *h);
/* Zeros read nothing if they go from and to multiples of `unit` in an object, or to its end. */
struct client_grain {
    uint32_t object_size, unit;
};
struct client_grain client_handle_grain(const struct client_handle *h);
bool client_handle_is_snapshot(const struct client_handle *h);
/* Of one that was just opened. Not 0, and the same after a rename or a conversion; another for an image or snapshot
 * that only has the same name. */
uint64_t client_handle_identity(const struct client_handle *h);
/* By the newest map. NULL: there is none. */
const struct map_note *client_handle_note(const struct client_handle *h);
/* The image epoch in which the handle was opened, or first used for writing. All its ops go under
 * it (R11). */
uint32_t client_handle_epoch(const struct client_handle *h);

/*
 * End an image epoch (R11): all handles that were opened in it or earlier, anywhere, become
 * useless. If done() says 0, everything that they had under way is over: from then on, only newer
 * handles change what a newer handle reads. This is a compare-and-set: if two callers end the same
 * epoch, one succeeds.
 *
 * In done(), on the client's loop, the struct belongs to the caller again.
 */
struct client_fence {
    uint64_t image;
    uint32_t epoch;              /* that ends */
    bool takes_pen;              /* for this client */
    uint32_t attachment;         /* … under this number */
    uint64_t path;               /* … for this NVMe path */
    const struct map_host *host; /* … for this host (W1); NULL: for no host that is tracked */
    const char *name;            /* … which would reconnect by this name; or NULL */
    bool drains;                 /* `epoch` has already ended: only wait for its writes */
    bool shares;      /* no epoch ends. The image has many writers, and done() says that nobody
                               relies on a pen any more that it had before */
    uint32_t attempt; /* 0; or the epoch goes on, and all that has ended is what was under way
                               before this attempt at a snapshot (client_snapshot) */
    bool flattens;    /* `attempt` is a layer, which is to have all that is below it (flatten.c) */
    uint64_t deadline_ns;   /* must be set */
    uint8_t request_id[16]; /* the same again: the recorded new epoch is waited for. Zero: none */
    void *owner;            /* the caller's */
    void (*done)(struct client_fence *f);

    /* Valid in done(). -ESTALE: it is not the image's current epoch; -ENOENT: the image does not
     * exist (any more); -ETIMEDOUT: not known to be done. With epoch_next, pgs_left PGs have not
     * confirmed it; without, it may not even have begun. */
    int result;
    uint32_t epoch_next; /* the one that followed; 0: none that is known of */
    uint32_t pgs_left;

    /* Private. */
    struct client *client;
    struct list link;
    struct task task;
    struct loop_timer timer;
    struct meta_call call, look;
    uint64_t revision; /* of the map that we began with */
    bool call_is_done, is_looking;
    uint32_t state, pgs_count, asks_count;
    uint32_t pg_first; /* of the image's first object */
    uint64_t bumped_ns;
    struct fence_pg *pgs;
    struct fence_ask *asks;
};

void client_fence_start(struct client *c, struct client_fence *f);

/*
 * Take a snapshot of one image, or of several at one moment: all that was answered before this was
 * started is in it, and nothing that is sent after done(). Writes wait meanwhile. Snapshots of
 * one image take turns, and the wait for a turn does not count against the deadline.
 *
 * In done(), on the client's loop, the struct belongs to the caller again.
 */
struct client_snapshot {
    const char *name;
    const char *images;   /* names, one a line */
    uint64_t deadline_ns; /* must be set. The cluster gives up after 5 s */
    bool is_scheduled;    /* nobody asked for it: so it may be deleted when there are newer ones */
    /* Optional: a META_IMAGE_PROVISION that clones the one image at that moment. No snapshot is kept. */
    const struct meta_command *clone;
    struct meta_origin origin; /* optional: of its commands */
    void (*done)(struct client_snapshot *s);

    /* Valid in done(). -EAGAIN: a write could not be carried through, or a PG is not active.
     * -EALREADY: other snapshots left it no turn. */
    int result;
    enum reason reason;
    char message[160];
    struct meta_result cloned; /* of `clone`, if the result is 0 */

    /* Private. */
    struct client *client;
    struct list link;
    struct meta_call call;
    struct client_look look;
    struct loop_timer turn;
    uint64_t timeout_ns, patience_end_ns;
    uint32_t attempt, fences_left;
    struct client_fence *fences;
};

void client_snapshot_start(struct client *c, struct client_snapshot *s);

/*
 * How many blocks of some layers the OSDs have, all copies together. Each OSD that is up must say it.
 *
 * In done(), on the client's loop, the struct belongs to the caller again.
 */
struct client_usage {
    const uint64_t *layers; /* as the store names them (store_layer()) */
    uint64_t *blocks;       /* … of each: the answer, if the result is 0 */
    uint32_t count;
    uint64_t deadline_ns; /* must be set */
    void (*done)(struct client_usage *u);

    int result;

    /* Private. */
    struct client *client;
    struct list link;
    struct task task;
    uint32_t begun, asks_left;
    struct usage_ask *asks; /* of each OSD */
    uint32_t asks_count;
};

void client_usage_start(struct client *c, struct client_usage *u);

/*
 * The pen of a block device (R15) says which client writes. A write goes under the epoch of the
 * connection that it came by. A client that continues elsewhere begins a new epoch, so that nothing
 * still on its way from its old place can undo what it writes now.
 *
 * Before a handle writes for the first time, take the pen for it. That costs an entry in the
 * cluster's log and a fence, or nothing if the pen is already here and nobody has come. If done()
 * says 0, the handle belongs to the pen's epoch. -EREMCHG: another client has taken the pen since
 * the handle was opened, so the data to be written may be older than what that client wrote;
 * also if the image is closed, and the handle's attachment does not let it write (any more), or
 * if its host is locked out;
 * -EKEYREVOKED: the image was fenced; -ENOENT: it was deleted. Until one of these is certain, it
 * waits, for ever if necessary.
 */
struct client_pen_take {
    struct client_handle *handle; /* none of its writes is in flight */
    /* The client behind this handle was not connected here all the time. What it has sent elsewhere
     * meanwhile must end, too, so a new epoch begins even if the pen is ours. */
    bool has_come;
    const char *name; /* by which it would reconnect (W4); or NULL */
    void (*done)(struct client_pen_take *t);
    /* Valid in done(). */
    int result;
    bool is_shared; /* the image has many writers: nobody has it */

    /* Private. */
    struct list link;
    uint32_t after;
};

void client_pen_take(struct client *c, struct client_pen_take *t);
void client_pen_leave(struct client_pen_take *t); /* done() will not be called */

/*
 * Write-back, for images that have it set: from now on, a write that `may_cache` is answered when it is in
 * memory of this keeper. Callers have to end with that memory: so it is the machine's, if they are other
 * processes of this machine, and nobody on another machine may cache.
 */
void client_cache_use(struct client *c, struct keeper *keeper);

/*
 * Once, after that: as soon as the cluster answers, what earlier processes have left with the keeper is
 * written to it, or found to be lost. Only for images whose id leaves `share` when divided by `shares`.
 */
void client_cache_resume(struct client *c, uint32_t share, uint32_t shares);

/*
 * Ask this when a handle is opened, before its image is claimed, and again before it is given back or
 * closed. False: writes are still in memory, of an earlier process or of this handle. `task`, unless NULL, is
 * woken when they are done, lost, or refused for now.
 */
bool client_cache_settle(struct client_handle *h, struct task *task);

/* False: what was answered is durable, and a flush has nothing to tell. */
bool client_cache_is_there(const struct client_handle *h);

enum client_op_kind {
    CLIENT_READ = 1,
    CLIENT_WRITE,
    CLIENT_ZERO,
    CLIENT_FLUSH, /* waits for its handle's earlier writes, but not for large zeroings */
    CLIENT_EXTENTS,
    CLIENT_OBJECTS
};

struct client_op {
    enum client_op_kind kind;
    struct client_handle *handle;
    uint64_t file;   /* of a volume; 0: its database, and block devices */
    uint64_t offset; /* any bytes */
    uint64_t len;
    uint32_t since; /* EXTENTS, OBJECTS: a snapshot (client_snapshot_find); 0: there was nothing */
    bool reserve;   /* WRITE, ZERO: may take the room that is kept back, since it frees some */
    bool is_trim;   /* ZERO: only to free room. What is read there until it is written again may be
                     zeros, or what was there */
    bool only_changes; /* EXTENTS: `has_data` matters only where it has changed, which is cheaper */
    /* EXTENTS: an object with any data may be called all data and changed, if that saves an HDD seeks. */
    bool may_be_coarse;
    bool may_cache; /* WRITE: the caller flushes what has to be durable. FLUSH: of such a caller. It
                      ends with -EIO if such writes were lost, until a handle with the pen flushes again */
    void *buf;      /* READ, WRITE; any alignment (page-aligned is faster). EXTENTS: see below */
    /* ZERO: end early, when so many objects were met that may hold something, or fewer after a long
     * way. `len` then says how far it came. 0: go on to the end. */
    uint32_t work_max;
    /* EXTENTS: if the whole range is empty and unchanged, `len` grows as far as that holds, up to this. */
    uint64_t reach;
    void (*done)(struct client_op *op);
    int result;

    /* Private. */
    bool is_cancelled;
    struct client *client;
    struct list link;        /* on a queue, until it is cut */
    struct list open_link;   /* on the client's list of ops that are not done */
    struct list handle_link; /* writes and flushes: on the handle's list, in order of start */
    struct list cache_link;  /* it waits for a cache, or is a write that has passed it */
    uint64_t cache_end;      /* … what came before it there */
    struct task task;
    uint32_t parts_left;
    uint64_t cut; /* bytes already given to parts, or known to hold nothing */
    uint32_t state, queue;
    uint32_t work; /* of work_max; EXTENTS: objects that cutting has passed */
    uint32_t turn; /* EXTENTS: from one object to the next one of its PG */
    uint64_t
        empty_end; /* EXTENTS: by the answers so far, all before this offset is empty and unchanged */
    uint64_t scout_revision; /* EXTENTS: of the map whose primaries are asked; 0: PGs are */
    uint32_t passed;         /* ZERO: objects, if its last turn had its fill of parts; else 0 */
    uint64_t order;          /* of its start */
    uint64_t started_ns;
};

void client_op_start(struct client *c, struct client_op *op);
/* False: by the map, it would wait for a PG that is not served. A wide one is taken to need all. */
bool client_op_is_served(const struct client_op *op);
/* Nobody wants its result. It ends soon, unless it is a flush, or a write that an OSD may have executed (C26). */
void client_op_cancel(struct client_op *op);

/*
 * CLIENT_EXTENTS: what is there in a range of an image or snapshot, and what has changed `since`? No
 * data is read. As sure as a read is that nothing is there, and that nothing has changed. What is
 * called data, or changed, may be anything: where somebody writes just then, or if the cluster
 * still has nodes that do not know the question, all of it is.
 *
 * Without `since`, all data has changed, and so may have what was discarded after a snapshot.
 * `since` may also be of an image that this one began with, or that began with the same snapshot;
 * -EINVAL: of another; -ENOENT: it was deleted.
 *
 * The op needs a buffer of client_extents_size(). When it is done, client_extents_next() tells the
 * runs, one after the other.
 */
#define CLIENT_EXTENTS_MAX ((uint64_t)4 << 30) /* bytes of one op */

struct client_extent {
    uint64_t offset, len; /* in whole blocks of 4 KiB, but for the ends of the range */
    bool has_data;        /* else it reads as zeros */
    bool has_changed;     /* else it reads as `since` */
};

size_t client_extents_size(const struct client_handle *h, uint64_t offset, uint64_t len);
/* The run that begins at `offset`, in the range of the op; its neighbours differ from it. */
struct client_extent client_extents_next(const struct client_op *op, uint64_t offset);

/*
 * CLIENT_OBJECTS: which objects are worth asking about with CLIENT_EXTENTS? The op's range lies in one
 * object, and only names its PG. Its buffer is a page of that PG's answer.
 *
 * All pages together name each object of the PG that has changed `since`, and perhaps others. That is sure
 * if nobody writes to what the handle shows, no layer of it folds, and the PG is not split meanwhile.
 */
enum { CLIENT_OBJECTS_MAX = 4096 };

struct client_objects {
    uint64_t numbers[CLIENT_OBJECTS_MAX]; /* file << META_FILE_SHIFT | index */
    uint32_t count;
    uint64_t cursor; /* 0 for the first page. The op leaves that of the next; 0: there is none */
};

/* "SNAPSHOT" of the handle's image, or "IMAGE@SNAPSHOT". -ENOENT if the newest map has none. */
int client_snapshot_find(const struct client_handle *h, const char *name, uint32_t *out);

struct client_status {
    uint64_t id;
    uint64_t ops_total, parts_total, retries_total, joined_writes_total;
    uint64_t stall_ns_max; /* longest op since the last call */
    uint32_t ops_in_flight, parts_in_flight;
    uint64_t crc_errors_total; /* answers to reads that did not match their checksums */
    uint64_t shard_reads_total, shard_reads_in_vain_total;
    uint64_t near_reads_total, near_reads_in_vain_total;
    uint64_t cached_writes_total, cache_losses_total;
    uint64_t fenced_total; /* times this client lost its id */
};
void client_status(struct client *c, struct client_status *out);

/* A part of an operation that is under way. */
struct client_wait {
    enum client_op_kind kind;
    uint64_t image, object, len;
    uint64_t age_ns; /* of its operation */
    uint32_t osd;    /* that it was sent to, or is to be; 0: nobody leads its PG */
    uint32_t tries;
    bool is_in_line; /* behind others for that OSD, which is slow */
};
uint32_t client_waits(struct client *c, struct client_wait *out, uint32_t max); /* how many */

extern const struct metric_table client_metrics; /* of struct client_status */

#endif /* CLIENT_CLIENT_H */
