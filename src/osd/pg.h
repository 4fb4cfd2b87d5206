/*
 * Inside the OSD: the structs that its files share, and what each file does for the others. The
 * README has a row for each file, with what is decided there. Each subfolder has a header like this one.
 *
 * Everything here runs on the OSD's loop.
 */

#ifndef OSD_PG_H
#define OSD_PG_H

#include "base/crc32c.h"
#include "base/log.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "base/prng.h"
#include "base/state.h"
#include "meta/loss_command.h"
#include "meta/map/map_coverage.h"
#include "meta/map/needs.h"
#include "meta/missed.h"
#include "net/wire_osd.h"
#include "osd/busy.h"
#include "osd/ec/code.h"
#include "osd/fresh.h"
#include "osd/gate.h"
#include "osd/listed.h"
#include "osd/osd.h"
#include "osd/park.h"
#include "osd/read_queue.h"
#include "osd/recovery/pace.h"
#include "osd/slow.h"
#include "osd/space.h"
#include "osd/wire.h"

enum {
    OSD_MEMBERS_MAX = META_MEMBERS_MAX + 1, /* S and one pending add */
    OSD_GRANTS_MAX = 8,
    OSD_WRITES_MAX = 512,
    OSD_READS_MAX = 512,
    OSD_NEAR_READS_MAX = 256,
    OSD_NEAR_OVERDUE_MS = 200,
    OSD_SUBS_MAX = 2048,
    OSD_OBJECTS_MAX = 4096,
    OSD_COPIES_OWN = 16,      /* copies under way: activation, repair, recovery of large objects */
    OSD_COPIES_RECOVERY = 64, /* … recovery of objects up to OSD_SMALL_MAX */
    OSD_COPIES_FETCH = 8,     /* … fetches and lists answered for others */
    OSD_COPIES_PUSH = 128,    /* … and pushes, */
    OSD_COPIES_PUSHED = 96,   /* of which recovery takes no more than these */
    OSD_COPIES_PER_PG = 4,    /* of the first kind, of one PG */
    OSD_SMALL_MAX = 128 << 10,
    OSD_MERGES_MAX = 64,       /* writes that do not cover whole blocks, at once */
    OSD_TRIMS = 1024,          /* objects of which parts of blocks were trimmed */
    OSD_BAD_MAX = 8,           /* objects of a PG that are remembered as lost */
    OSD_RETURN_S = 20,         /* … but not so soon after a member has left, who may have them */
    OSD_CATCH_UP_S = 120,      /* … and that is given longer if it is up */
    OSD_ROTTEN_MAX = 256,      /* objects that scrub found, to be mended */
    OSD_SESSIONS_MAX = 8,      /* PGs that are brought up to date at once, to be active */
    OSD_LONG_LISTINGS_MAX = 8, /* activations that gather long lists at once */
    OSD_BUSY_WRITE_S = 10,     /* for which a write waits for a member that makes progress */
    OSD_LEASE_WAITS = 3, /* of a lease's length one part is waited for an answer to a request */
    OSD_LEASE_RENEWALS = 6,
    OSD_SILENT = 2, /* requests for leases without an answer, and a member is not reached */
    OSD_REGISTER_RETRY_MS = 500,
    OSD_EPOCHS_CALM = 2,     /* of a PG in OSD_CALM_NS: with more, what can wait waits */
    OSD_SEQ_RENEW = 1 << 30, /* versions of one epoch; then a new epoch is asked for */
    OSD_DEDUPS_LIMIT = OSD_DEDUPS_MAX - OSD_WRITES_MAX, /* of an object; then its writes wait */
    OSD_LIST_CHUNK = 64 << 10,
    OSD_STATE_BYTES_MAX = WIRE_STATE_SIZE + 4 * STORE_BLOCKS_MAX + WIRE_DEDUP_SIZE * OSD_DEDUPS_MAX,
    /* A push; or a request to fetch an object, and the answer behind it. */
    OSD_COPY_BODY_MAX = WIRE_PUSH_HEAD + WIRE_FETCH_BLOCK_SIZE + OSD_STATE_BYTES_MAX,
};

static_assert(WIRE_PUSH_HEAD + OSD_STATE_BYTES_MAX <= NET_BODY_MAX,
              "an object's state fits a body");
static_assert(OSD_LIST_CHUNK <= OSD_COPY_BODY_MAX, "and so does a list");

/*
 * A state machine's _check() runs at each step, in every build. So it is cheap, and relies on nothing
 * that a peer, a disk or a map could make false. Its _audit() walks lists and tables, and runs only
 * in the simulator's build of these files (base/mark.h). Neither changes anything.
 */
#ifdef SKERRY_MARKS
enum { OSD_AUDITS = true };
#else
enum { OSD_AUDITS = false };
#endif

static const uint64_t OSD_CALM_NS = 10 * NS_PER_S;

/* An epoch has 2^32 versions, and none may come twice: of a busy PG that is weeks
 * (osd_pg_has_versions()). */
static inline uint64_t osd_version(uint32_t epoch, uint32_t seq)
{
    return (uint64_t)epoch << 32 | seq;
}

struct osd_pg;
struct osd_object;
struct osd_peering;
struct osd_recovery;
struct osd_stripe; /* shards.h */

/* ---- Objects by their ids ---- */

/* An entry of a hash table. */
struct osd_by_id {
    struct hash_link link;
    struct store_id id;
};

static inline bool osd_same_id(const struct store_id *a, const struct store_id *b)
{
    return a->image == b->image && a->object == b->object;
}

/* … or layers of one object. */
static inline bool osd_same_object(const struct store_id *a, const struct store_id *b)
{
    return store_layer_root(a->image) == store_layer_root(b->image) && a->object == b->object;
}

/* `present` has a bit for each block of an object that is there. */
static inline bool osd_has_block(const uint64_t *present, uint32_t block)
{
    return (present[block / 64] >> (block % 64) & 1) != 0;
}

/* The first one that is there, from `block` on. STORE_BLOCKS_MAX: none. */
static inline uint32_t osd_next_block(const uint64_t *present, uint32_t block)
{
    while (block < STORE_BLOCKS_MAX && !osd_has_block(present, block))
        block++;
    return block;
}

static inline uint32_t osd_count_blocks(const uint64_t present[STORE_BLOCKS_MAX / 64])
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < STORE_BLOCKS_MAX / 64; i++)
        count += (uint32_t)__builtin_popcountll(present[i]);
    return count;
}

/* ---- Who uses an object ---- */

/*
 * Anything that needs an object: a client's read or write, a copy of recovery.
 * Uses of one object begin in order of arrival; object.c says which may overlap.
 */
enum osd_use_kind {
    OSD_USE_READ,  /* not of a range with a write in flight */
    OSD_USE_WRITE, /* whole blocks: may be pipelined behind other writes */
    OSD_USE_PATCH, /* data for part of a block: a WRITE once it has the rest (edges.c) */
    OSD_USE_MERGE, /* zeros, or EC rows: it looks at what is there, then is a WRITE; or
                      a deletion, and stays alone */
    OSD_USE_COPY,  /* of one version: no write meanwhile */
};

struct osd_use {
    enum osd_use_kind kind;
    uint32_t offset, len;
    struct osd_object *object;
    struct list link; /* in object.waiting or object.active */
    bool begun;
    bool accepts_unknown; /* otherwise it is refused with -EBADMSG if a layer may be unknown */
    void (*begin)(struct osd_use *u);              /* its turn has come: wakes */
    void (*refuse)(struct osd_use *u, int status); /* the reign ended while it waited: wakes */
};

struct osd_object {
    struct osd_by_id by_id;
    struct osd_pg *pg;
    struct list waiting;
    struct list active;
    struct store_pin pin;
    int pin_result;
};

/* What client requests hold (account.c). */
struct osd_charge {
    uint32_t requests, bytes, merges;
};

/* ---- Client write at the primary ---- */

enum osd_write_state {
    OSD_WRITE_QUEUED,      /* its turn at the object */
    OSD_WRITE_MERGING,     /* the blocks it covers in part, from the store */
    OSD_WRITE_REPLICATING, /* its own store and every needed member */
    OSD_WRITE_LEAVING,     /* decided: legs and store that still hold its memory; the toll */
};

struct osd_leg {
    struct osd_write *write;
    uint32_t osd;
    bool acked, in_flight, refused, is_full;
    bool is_owed;          /* it counts in osd_peer.acks_owed */
    bool lacks_rows;       /* to add a change of parity to */
    bool is_misplaced;     /* its shard is of another position */
    bool has_newer;        /* than what the write goes on top of */
    bool has_newer_source; /* than an adoption names */
    bool is_unknown;       /* its index has lost the object */
    bool has_nothing;      /* although that is not above W */
    uint32_t bytes;        /* in flight */
    uint64_t sent_ns, took_ns;
    uint64_t retry_ns; /* 0: at once */
    struct rpc_call call;
};

/* What a merge writes to the lower object in place of data (layers/adopt.c). */
struct osd_adoption {
    struct wire_adoption source;
    uint32_t new_bytes; /* by which the lower object grows */
};

struct osd_write {
    struct osd *osd;
    struct osd_pg *pg;
    struct task task;
    struct osd_use use;
    struct list link; /* in pg.writes, in order of arrival; versions only grow along it */
    enum osd_write_state state;
    struct osd_charge charge; /* with that of its retry */
    struct rpc_request *req;  /* NULL once answered */
    struct rpc_request *retry;
    void (*own_done)(void *own, int status); /* of osd_write_own(): no client has sent it */
    void *own;
    struct wire_osd_io io;
    struct store_id id; /* in the layer that it goes to: final with its version */
    uint64_t revision;  /* of the map by which its image epoch was last looked at */
    bool zero, partial, local_started, local_done, refused;
    bool deletes; /* nothing of the object is left behind the zeros */
    bool covers;  /* the zeros hide what a layer below has */
    struct osd_space_grant space;
    int refuse_status;
    int merge_result;
    uint64_t merge_bad; /* … and whose block that was (store_read.bad_image) */
    uint32_t merges_left;
    bool lacks_edge[2];
    uint32_t block_offset, block_len; /* io's range in whole blocks */
    struct code_rows whole_rows;      /* osd_own_write.rows */
    uint32_t room;                    /* its part of osd.queued_bytes */
    uint32_t toll_weight;             /* 0: its answer waits for no merges (layers/fold_toll.c) */
    uint8_t *data;                    /* the request's, or merge */
    uint8_t *merge;
    const struct osd_adoption *adoption; /* osd_own_write.adoption */
    struct osd_stripe *stripe;           /* of a coded PG, from its turn on */
    uint64_t version, previous;
    uint64_t started_ns, sent_ns;
    uint64_t turn_ns, local_ns; /* when it got its version; what our own store took */
    uint32_t legs_count;
    struct iovec iov;
    struct store_read edge[2];
    struct store_write sw;
    uint32_t crcs[STORE_BLOCKS_MAX];
    uint32_t body_len;
    uint8_t body[WIRE_SUB_WRITE_SIZE + 4 * STORE_BLOCKS_MAX];
    struct osd_leg legs[OSD_MEMBERS_MAX]; /* last: most of them are never touched */
};

/* See layers/fold_toll.c. */
struct osd_toll {
    bool is_on;
    uint32_t credit;  /* merged objects that no write has used up */
    uint32_t weight;  /* of all writes */
    struct list line; /* osd_write.link: done, and not answered yet */
};

/* A request that had been executed, and was only answered now. */
struct osd_retry {
    const struct osd_pg *pg;
    struct store_id id;
    uint64_t version;
};

/* ---- Client read at the primary ---- */

struct osd_read {
    struct osd *osd;
    struct osd_pg *pg;
    struct task task;
    struct osd_use use;
    struct list link;        /* in pg.reads */
    struct rpc_request *req; /* NULL: it was given up, and only the device still has it */
    struct wire_osd_io io;
    uint64_t revision; /* of the map by which its image epoch was last looked at */
    uint8_t *buf;
    bool owns_buf;         /* of osd.near_pool; else it is the request's */
    struct osd_view *view; /* while rows of our shard are read (rows.c) */
    bool begun, refused, done;
    int refuse_status;
    struct osd_charge charge;
    uint64_t started_ns;
    struct store_read sr;
    struct osd_pin pin; /* while it has a view */
    struct wire_rows_reply rows_reply;
    uint32_t crcs[STORE_BLOCKS_MAX];
    uint8_t body[4 * WIRE_OSD_PIECES_MAX];
};

/* ---- Sub-write at a member ---- */

/* One chunk of a LIST, which may wait for pages. */
struct osd_listing {
    struct osd_list_question question;
    struct store_cursor cursor;
    struct loop_timer timer;
    bool is_overdue;
};

struct osd_sub {
    struct osd *osd;
    struct osd_pg *pg;
    struct task task;
    struct list link; /* in pg.subs */
    struct rpc_request *req;
    struct osd_change *change; /* of parity (change.c) */
    union {
        struct store_write sw;
        struct osd_listing listing;
    };
    struct wire_sub_write message;
    union {
        uint32_t crcs[STORE_BLOCKS_MAX];
        struct wire_adoption adoption;
    };
};

/* ---- Copies of objects (recovery/recovery.h) ---- */

/* Each kind has a limit of its own, so that none has to wait for another. */
enum osd_copy_kind {
    OSD_COPY_OWN,      /* of any object */
    OSD_COPY_RECOVERY, /* of one in a pool of objects up to OSD_SMALL_MAX */
    OSD_COPY_FETCH,    /* answered */
    OSD_COPY_PUSH,     /* answered; its data is the request's */
    OSD_COPY_KINDS,
};

/* ---- Leases ---- */

struct osd_grant { /* given to others (R6a) */
    uint32_t osd, incarnation;
    uint32_t epoch;
    uint64_t end_ns; /* it has run out by whatever clock */
};

/* An object that no copy of S gave back so far (repair.c). */
struct osd_bad {
    struct store_id id;
    uint32_t tries;             /* since a repair of it went well; 0: none */
    bool is_said;               /* that it is lost */
    uint64_t tried_ns, version; /* of the last one */
};

/* An object that recoveries fail at, as it cannot be read (stuck.c). */
struct osd_stuck {
    struct store_id id;
    uint64_t since_ns, last_ns;
};

/* An object that scrub found a bad block in, until it is mended (repair.c). */
struct osd_rotten {
    struct store_id id;
    uint64_t pg;
    uint64_t next_ns;
    uint32_t tries, waits; /* turns in which a repair began; the last ones, in which none could */
    bool is_told;          /* that it is lost, since it was last found bad */
    bool is_overtaken;     /* a write has spoiled the last try */
};

/* Our store has lost pages of a PG's index (unknown.c, restore.c). */
struct osd_unknown {
    uint64_t lost;      /* store_unknown() when no member could repair it */
    uint64_t offered;   /* … when a joiner kept failing after its loss was accepted */
    uint64_t awaits_ns; /* until then, a former member may still return (inherit.c) */
    uint64_t retry_ns;
    uint32_t failures; /* passes in a row */
    bool is_changing;
    struct store_resolve change;
    struct rpc_request *req; /* that has asked for the change */
};

/* A record of missed objects that a candidate waits for (missed.c). */
struct osd_missed_wish {
    uint32_t osd, epoch;
    uint64_t above;
    struct missed_hold hold;
};

struct osd_lease { /* got from others (R7) */
    uint32_t osd;
    uint32_t number;  /* of the request that it answers (osd.lease_last) */
    uint64_t sent_ns; /* 0: none */
};

/* A member of S, in the life in which its copy was looked at. */
struct osd_member {
    uint32_t osd, incarnation;
};

/* ---- A PG ---- */

/* Versions that our shard has prepared, oldest first (commit.c). */
struct osd_prepared {
    struct store_id id;
    uint64_t version, due;
};

struct osd_prepareds {
    struct osd_prepared *items;
    size_t first, end, capacity;
};

/* Some of S and of the target, each once. */
struct osd_group {
    uint32_t count;
    uint32_t osds[2 * META_MEMBERS_MAX];
};

/* A member leaves because placement does not want it. */
struct osd_departure {
    const struct osd_pg *pg;
    uint32_t osd, successor; /* that takes its shard; 0: none */
};

struct layer_set {
    uint32_t *ids; /* ascending */
    uint32_t count, capacity;
};

struct osd_pg {
    struct osd *osd;
    struct hash_link by_id;
    struct list link;      /* in osd.pgs_list, by id */
    struct list ours_link; /* … and perhaps in osd.ours */
    uint64_t id;
    struct task task;

    /* What the cluster state says: the newest view. */
    struct map_pg view;
    uint64_t view_revision;
    uint32_t replicas, min_size, object_size;
    struct code code;
    struct map_coverage coverage;

    /* As a member. */
    uint64_t epochs_ns[OSD_EPOCHS_CALM + 1]; /* when the last ones came */
    uint32_t promised;                       /* R3: nothing of a lower epoch is started or acked */
    uint64_t stable;                         /* W as heard; osd_pg_known() adds what Raft says */
    uint32_t complete;   /* the epoch in which the primary has said that our copy is (C17) */
    uint32_t subs_heard; /* counts sub-writes, so that only some of them trim */
    uint64_t floor;      /* of tombstones, as the primary has said last */
    uint64_t trim_limit; /* … and what a restart would know to be stable (stable.c) */
    uint64_t push_last;  /* number of the last push applied, in this incarnation */
    uint64_t round;      /* the last one of an activation that has asked us, of a coded PG (E9) */
    struct osd_prepareds prepareds;
    struct osd_prepareds held;      /* … that were due, but held (E19) … */
    uint64_t held_revision;         /* … by this map */
    struct loop_timer walk;         /* osd_pg_walk_on() */
    uint32_t stripe_pages;          /* that it has of the coder's */
    uint32_t rebuild_pages;         /* of these */
    struct osd_group lapsed_shards; /* in S, since its activation could not do without (E10) */
    uint64_t lapsed_from;      /* … the lowest version that one of them may lack; at least 2 */
    uint64_t takes_changes_ns; /* of parity, from then on (change.c) */
    uint32_t store_busy;       /* writes of this PG in the own store, whoever they are for */
    bool foreign;              /* nothing of it belongs here any more: its objects go */
    uint32_t joins;            /* R9: highest epoch in which somebody was bringing us up to date */
    uint32_t purged;           /* highest epoch in which objects of it were dropped as foreign */
    /* R14 (split.c) */
    bool unsorted;           /* the store may list objects of others under its number */
    uint32_t split_place;    /* … how far it was gone through */
    uint64_t split_revision; /* our map had it when it told of the last split */
    struct list subs;
    struct list draining; /* struct osd_sub of a query or list: waits for store_busy == 0 */
    uint32_t grants_count;
    struct osd_grant grants[OSD_GRANTS_MAX];
    uint64_t grant_unknown_ns; /* the end of those that may have been given before boot, or did not
                                  fit; 0: none */

    /* As primary: the reign. */
    bool mine;             /* the view names this OSD, in this incarnation */
    bool acting;           /* activated by us and not deposed */
    uint64_t pen_stays_ns; /* the end of what the primary before us may have promised (pen.c) */
    uint64_t asking_ns;    /* since when those who are needed now are asked for leases */
    uint32_t seq;
    uint64_t version_last;
    struct list writes; /* struct osd_write, queued ones too */
    struct list reads;
    struct list copies;
    struct osd_charge charged;
    uint32_t toll_weight; /* of its writes */
    uint32_t push_counter;
    uint32_t lease_wanted; /* 1 + osd.lease_last when fresh.c last asked for its leases */
    uint32_t leases_count;
    struct osd_lease leases[OSD_MEMBERS_MAX];
    uint32_t members_count;
    struct osd_member members[OSD_MEMBERS_MAX]; /* in which lives S was found to be complete */
    uint32_t pending_add; /* OSD that has everything and is needed from now on; 0: none (R9) */
    struct osd_peering *peering;
    uint32_t lapsed; /* `activated` when we found that we had lost writes that are on all of S */
    struct osd_recovery *recovery;
    uint64_t recovery_retry_ns;
    uint64_t failing_ns;        /* since when recoveries fail, … */
    uint32_t recoveries_failed; /* … and how many */
    bool needs_exact_size;      /* a joiner had no space for the estimate */
    uint32_t
        passed_over; /* a bit for each index of the target: it cannot advance, so others go first */
    uint32_t courted, courted_epoch; /* who was last begun to be brought up to date, and when */
    uint32_t vetted_epoch;           /* in which our copy was compared for a move (move_check.h) */
    uint32_t unqueued_epoch;         /* in which a queued session outgrew its table (queue.c) */
    uint32_t repair_next;            /* whose turn it is to be asked for a good copy */
    struct osd_bad bad[OSD_BAD_MAX];
    struct osd_stuck stuck;
    struct osd_missed_wish missed_wish;
    uint32_t agreed;  /* the positions whose shards the activation has settled, so far */
    bool has_refuted; /* since the activation began, a joiner was left without a held version */
    struct osd_unknown unknown;
    uint64_t shrunk_ns; /* when we last saw a member leave S, or saw it first */
    /* When, in a pause of recovery, S was first found to lack a block since then. */
    uint64_t unreadable_ns;
    uint32_t folds_count;       /* objects that are being merged (fold.c) */
    struct layer_set folded;    /* layers that nothing is left of (fold.c) */
    struct layer_set flattened; /* … that lack nothing (flatten.c) */

    /* One proposal at a time. */
    struct meta_pg_change change;
    bool change_wanted, change_sent;
    uint64_t change_revision; /* our view must reach it before the next */
    uint64_t change_ns;
};

/* Floors of clients (R10), for as long as this OSD reigns over or serves the PG. */
struct osd_floor {
    struct hash_link by_key;
    struct list link;
    uint64_t pg, client, floor;
    uint64_t nothings[WIRE_OSD_WINDOW / 64]; /* bit seq % WIRE_OSD_WINDOW, from the floor on */
    uint64_t refusals[WIRE_OSD_WINDOW / 64]; /* the same, of what found no room, */
    uint64_t losses[WIRE_OSD_WINDOW / 64];   /* … and of what needed a block that is lost */
};

static_assert(WIRE_OSD_WINDOW % 64 == 0, "a bit for each seq");

/* The incarnation an OSD had in the map that its address was last taken from. */
struct osd_peer {
    struct osd_disk_space space;
    struct slow_gauge slow; /* how long it takes to make a write durable; our own store too */
    uint32_t incarnation;
    struct osd_lease_call *lease_call;         /* NULL: no PG of ours ever needed it */
    uint32_t down_incarnation;                 /* in which the map shows it down; 0: it is up */
    uint64_t down_ns;                          /* … since then (stuck.c) */
    uint64_t prompt_until_ns, probed_until_ns; /* account.c */
    uint64_t acked_ns, busy_ns; /* its last progress of each kind (busy.h); 0: none */
    uint64_t hung_ns;   /* since when its disk completes nothing, by its last report; 0: it does */
    uint32_t acks_owed; /* for our writes */
    bool has_clients;   /* by its last load report */
};

enum osd_rejoin_state {
    OSD_REJOIN_NONE,
    OSD_REJOIN_ENDING,   /* what this life has in flight, and a rest */
    OSD_REJOIN_RENEWING, /* the store: a new incarnation */
};

struct osd_rejoin {
    enum osd_rejoin_state state;
    uint32_t times;    /* lately: each rest is twice as long */
    uint64_t begun_ns; /* when this life was registered */
    uint64_t next_ns;  /* the end of the rest */
    bool renewed;
    struct store_renew renew;
};

/* How much of the disk each pool uses (room.c). */
struct osd_uses {
    struct store_images walk;
    struct needs needs; /* while there is a trash */
    uint32_t count, told_count;
    struct wire_room_pool now[WIRE_ROOM_POOLS_MAX], told[WIRE_ROOM_POOLS_MAX];
};

/* What was trimmed of an object in one go, and is still there (trim.c). */
struct osd_trim {
    uint64_t image, object, pg;
    uint32_t epoch; /* of the PG; 0: nothing */
    uint32_t image_epoch;
    uint32_t from, end;
};

struct osd_memory {
    uint64_t budget; /* 0: unlimited */
    uint64_t window_end_ns;
    uint64_t hits, misses;  /* when this window began */
    uint32_t bad_windows;   /* in a row */
    bool is_past_migration; /* or past the part of it that needs extra memory */
};

/* The last that took long. */
struct osd_slow_ops {
    struct osd_op ops[OSD_OPS_KEPT];
    uint64_t ended_ns[OSD_OPS_KEPT];
    uint32_t count; /* ever */
};

/* That the pen of an image stays with this client (pen.c). */
struct osd_promise {
    uint64_t image, pen;
    uint64_t end_ns;
};

enum { OSD_PROMISES_MAX = 256 };

/* The sessions that have no copy slot, and are not counted in osd.sessions (recovery/queue.c). */
struct osd_recovery_queue {
    uint32_t sessions, opening;
    uint64_t objects; /* in their tables */
};

struct osd {
    struct osd_config config;
    struct loop *loop;
    struct net *net;
    struct store *store;
    struct store_open opening;
    struct map_feed feed;
    bool feed_is_removed; /* at the end */
    const struct map *map;
    uint64_t revision_heard; /* of the newest map by which another OSD has asked for something */
    char name[24];
    uint32_t incarnation;
    uint64_t life; /* random: tells us from another process that came to the same incarnation */
    bool opened, registering, registered, failed, stopping;
    bool has_grown;                     /* the map may show too small a size */
    bool has_refused;                   /* any write, for lack of room */
    uint64_t register_next_ns;          /* not before */
    uint64_t drops_told, drops_telling; /* of opening.drops (doubt.c) */
    bool is_behind_told;
    struct osd_rejoin rejoin;
    uint64_t boot_ns;
    uint64_t lease_ns, subwrite_ns;
    uint64_t subwrite_max_ns; /* for a member that makes progress */
    uint64_t image_last_seen, images_count_seen;
    uint64_t pools_seen;  /* how many, and the last one's number */
    uint64_t splits_seen; /* stands for the PGs of pools that have split some */
    uint32_t unsorted;    /* PGs that are */
    uint64_t client_last_seen, clients_count_seen;
    bool forget_wanted; /* clients may have ended whose records are here */
    uint64_t forget_at;
    size_t floors_unseen; /* at the head of floors_list, since a client has ended */
    bool purge_wanted, purge_again;
    bool purges_moved; /* the pass under way has met a PG that has moved away */
    uint64_t clients_ended_seen;
    struct loop_timer walk; /* osd_walk_on() */
    struct osd_uses uses;
    /* Pools that had reached their quota, which may be more by now. */
    struct wire_room_over over[WIRE_ROOM_POOLS_MAX];
    uint32_t over_count;
    uint64_t queued_bytes; /* of writes that were let in and are not in the store yet */
    bool checks_contents;  /* it has damage or held versions: see osd_admit_contents() */
    bool has_damage;       /* it has seen a damaged PG (layers/damage.c) */
    bool writes_held;      /* some wait until a snapshot was taken */
    struct osd_rotten rotten[OSD_ROTTEN_MAX];
    uint32_t rotten_count, repairs; /* … of them, under way */
    struct hash pgs;
    struct list pgs_list, ours;
    struct hash objects;
    struct hash floors;
    struct list floors_list;
    struct pool writes_pool, reads_pool, subs_pool, objects_pool, copies_pool, merges_pool;
    struct pool near_pool, copy_data_pool, copy_body_pool, copy_small_pool;
    uint32_t copies[OSD_COPY_KINDS];       /* in use */
    uint32_t sessions, joinings;           /* recoveries: of active PGs, and before an activation */
    struct pace pace;                      /* of recovery behind clients */
    bool has_proposals;                    /* false: no PG has change_wanted */
    uint64_t session_last;                 /* the PG that got one last */
    uint32_t recovery_copies;              /* under way, for sessions, in PACE_BYTES each */
    uint32_t worst_copying, worst_waiting; /* osd_recovery_rank() of those that need it most */
    struct osd_peer *peers;                /* by OSD id */
    uint32_t peers_count;
    uint64_t slow_next_ns;
    struct osd_busy busy;
    struct task task;
    struct loop_timer tick;
    uint64_t tick_ns;    /* when the next tick is due */
    uint64_t resumed_ns; /* the last one that found that we had stood still */
    bool is_trimming, logs_stable;
    uint64_t trim_next_ns, trim_until_ns, tombstones; /* osd_trim_in_haste() */
    uint64_t lease_next_ns;                           /* then a new period begins */
    bool leases_wanted;                               /* somebody is to be asked for some */
    uint32_t lease_last; /* numbers our lease requests, and wraps around */
    struct osd_lease_call *lease_calls;
    struct list releases;
    uint32_t long_listings; /* activations that have a turn to gather long lists */
    struct list peerings_leaving;
    struct list recoveries, recoveries_leaving;
    struct osd_recovery_queue recovery_queue;
    struct meta_call register_call;
    struct meta_call hung_call;
    struct meta_osd_state hung_state;
    uint32_t hung_ticks; /* in a row in which the device answered nothing for too long */
    bool hung_calling;
    struct meta_call propose_call;
    struct meta_pg_change *changes;
    uint32_t changes_count;
    bool proposing;
    struct {
        struct loss_command_memory memory; /* of the report being sent */
        uint64_t next_ns, revision;        /* the next one waits for this time, and this map */
    } doubts;
    struct osd_missed *missed;
    struct osd_purge *purge;
    struct osd_keeper *keeper;
    struct osd_parking *parking;
    struct osd_prefetcher *prefetcher;
    struct osd_parked *resumed; /* the request that is being handled, if it was parked */
    struct osd_read_queue read_queue;
    struct osd_fresh fresh;
    struct osd_memory memory;
    struct osd_bookmarks *bookmarks; /* of clients' listings (extents.c); NULL: there was none */
    uint8_t *list_scratch;           /* OSD_LIST_CHUNK */
    struct osd_compare *compare;
    struct osd_holds *holds;
    struct osd_restore *restore;
    uint64_t stable_next_ns;
    struct osd_charge charged, stall_budget; /* of all PGs */
    struct osd_coder *coder;                 /* NULL: there is no coded PG */
    struct osd_trim *trims;                  /* each object has one place */
    bool has_trims;                          /* or had some */
    uint32_t client_writes;                  /* in writes_pool */
    struct osd_toll toll;
    struct osd_folder *folder;
    struct osd_flattener *flattener;
    struct osd_promise promises[OSD_PROMISES_MAX];
    uint32_t promises_count;
    struct loop *stop_to;
    struct loop_msg *stop_msg;
    struct osd_status counters;
    struct osd_slow_ops slow_ops;
    struct osd_disk_space space; /* as of the last osd_disk_tiers_now() */
    struct osd_reservation reservations[OSD_RESERVATIONS_MAX];
    uint64_t refuses_moves_ns; /* until then, it reports that a copy did not fit */

    /* As the cluster has set them (settings.c). */
    uint64_t slow_op_ns, slow_out_ns; /* slow_out_ns 0: a slow OSD is not left out */
    uint32_t reserve_percent;
    uint32_t sessions_max, moves_max;
    uint64_t recovery_rate;    /* bytes a second; 0: any */
    uint64_t recovery_paid_ns; /* until then, what was copied is as much as there may be */
    bool recovery_is_paused, flatten_is_paused;
    uint64_t scrub_period_s; /* 0: off */
    struct osd_gate gate;
};

/* Of the request that is being handled. */
static inline uint64_t osd_arrival_ns(const struct osd *o)
{
    if (o->read_queue.starting.req != NULL)
        return o->read_queue.starting.arrival_ns;
    return o->resumed != NULL ? o->resumed->arrival_ns : loop_turn_ns(o->loop);
}

/* ---- memory.c ---- */

void osd_memory_see_map(struct osd *o);
void osd_migration_step(struct osd *o);
void osd_memory_tick(struct osd *o, uint64_t now);
void osd_memory_status(const struct osd *o, struct osd_status *out); /* out->store is filled in */

/* ---- purge.c ---- */

void osd_purge_open(struct osd *o);
void osd_purge_close(struct osd *o);
void osd_purge_step(struct osd *o);
void osd_want_purge(struct osd *o);
/* `w` is done. A PREPARE does not show while it waits for room, so a purge may have gone past it. */
void osd_purge_see_write(struct osd_pg *pg, const struct store_write *w);

/* ---- settings.c ---- */

/* When there is a new map, and before the first. */
void osd_take_settings(struct osd *o);

/* ---- ops.c ---- */

void osd_note_slow_write(const struct osd_write *w);
void osd_note_slow_read(const struct osd_read *r);

/* ---- osd.c ---- */

uint32_t osd_incarnation_of(const struct osd *o, uint32_t osd); /* by the map; 0: not up */
bool osd_is_up(const struct osd *o, uint32_t osd);
struct osd_pg *osd_pg_find(struct osd *o, uint64_t id);
/* local_pgs.c. `before`: the map that all PGs have seen last, or NULL. */
void osd_see_rows(struct osd *o, const struct map *before);
void osd_ours_note(struct osd_pg *pg); /* it may have become ours */
void osd_ours_prune(struct osd *o);
struct osd_pg *osd_pg_of_row(struct osd *o, const struct map_pg *row); /* made, if it is new */
/* It was deleted: whatever there is of it is going, and nobody will ask for it again. */
bool osd_image_is_gone(const void *osd, uint64_t image);
/* Its task has more objects to look at: after a pause for clients. */
void osd_walk_on(struct osd *o);
/* An idle OSD ticks only to renew its leases. Work that waits for time asks for each tick that it needs: … */
void osd_tick_by(struct osd *o, uint64_t at_ns);
void osd_tick_soon(struct osd *o); /* … or for the earliest one, within 20 ms */
/* Always, but in mutants: in one that it would cover up, too. */
bool osd_sees_lapses(void);
/* The device is of no use any more: serve nothing, tell the node. */
void osd_fail(struct osd *o, int error, const char *why);
void osd_reset_all(struct osd *o); /* every reign, or attempt at one, is over */
bool osd_is_idle(struct osd *o);   /* the store and the cluster were asked for nothing */
/* No device and no other OSD has to do with anything that this life began or was asked for. */
bool osd_is_quiet(struct osd *o);
/* Ask the cluster state for o->changes, all in one entry; one call at a time (o->proposing). */
void osd_send_changes(struct osd *o, void (*done)(struct meta_call *c));
/* R10. The highest floor heard; raises it to `floor`. */
uint64_t osd_floor(struct osd *o, uint64_t pg, uint64_t client, uint64_t floor);
/* R10, of what was answered without a version: there was nothing to do. Of this reign only, as is
 * any request that may come twice (I7). Not of a seq beyond the window. */
void osd_note_nothing(struct osd *o, uint64_t pg, uint64_t client, uint64_t seq);
bool osd_was_nothing(struct osd *o, uint64_t pg, uint64_t client, uint64_t seq);
/* The same of -ENOSPC and -ENODATA, which are final: an earlier try may still be on its way. */
void osd_note_refusal(struct osd *o, uint64_t pg, const struct wire_osd_io *io, int error);
int osd_refusal_of(struct osd *o, uint64_t pg,
                   const struct wire_osd_io *io); /* 0: there was none */

/* ---- pg.c ---- */

struct osd_pg *osd_pg_create(struct osd *o, uint64_t id);
void osd_pg_free(struct osd_pg *pg);
void osd_pg_view(struct osd_pg *pg, const struct map_pg *view, const struct map_pool *pool,
                 uint64_t revision);
/* R3. False: the epoch is below the promise. True: it is promised now. */
bool osd_pg_promise(struct osd_pg *pg, uint32_t epoch);
/* We are primary, activated, and nothing newer was promised. */
bool osd_pg_acting(const struct osd_pg *pg);
/* Acting, without a break since it was activated in this epoch. */
bool osd_pg_is_in_reign(const struct osd_pg *pg, uint32_t activated);
/* The highest version known to be stable: W (R8). */
uint64_t osd_pg_known(const struct osd_pg *pg);
/* W as the primary knows it. */
uint64_t osd_pg_stable(const struct osd_pg *pg);
uint64_t osd_pg_settled(const struct osd_pg *pg); /* whichever of the two applies */
uint64_t osd_pg_tombstone_floor(const struct osd_pg *pg);
uint64_t osd_pg_known_floor(const struct osd_pg *pg); /* the same, also where we do not lead */
void osd_pg_hear(struct osd_pg *pg, uint64_t stable, uint64_t floor);
void osd_pg_hear_with_write(struct osd_pg *pg, uint64_t stable, uint64_t floor);
/* Members that writes to this object need (id NULL: that leases need), without ourselves. */
uint32_t osd_pg_need(const struct osd_pg *pg, const struct store_id *id,
                     uint32_t need[OSD_MEMBERS_MAX]);
bool osd_pg_in_set(const struct osd_pg *pg, uint32_t osd);
uint64_t osd_pg_stale_of(const struct osd_pg *pg, uint32_t osd); /* 0: no row */
/* A version for each write that may be let in; else a new epoch is on its way. */
bool osd_pg_has_versions(const struct osd_pg *pg);
/* Somebody brings us up to date in this epoch: what we have counts again. */
void osd_pg_joins(struct osd_pg *pg, uint32_t epoch);
bool osd_pg_vouches_for(const struct osd_pg *pg, uint32_t osd); /* its copy is complete */
bool osd_pg_is_complete(const struct osd_pg *pg); /* ours is, apart from unknown ranges */
/* It is back from a restart, and what it has was not looked at since. */
bool osd_pg_is_restarted(const struct osd_pg *pg, uint32_t osd);
/* Its copy is complete in this life. */
void osd_pg_admit(struct osd_pg *pg, uint32_t osd, uint32_t incarnation);
bool osd_pg_is_target(const struct osd_pg *pg, uint32_t osd);
void osd_pg_wake(struct osd_pg *pg);
void osd_pg_walk_on(struct osd_pg *pg); /* … in the next turn of the loop */
/* Something has ended that an activation or a recovery may wait for. */
void osd_pg_wake_if_busy(struct osd_pg *pg);
void osd_pg_wake_proposers(struct osd *o);
/* The reign, or the attempt at one, is over: from here on none of it is answered with success. */
void osd_pg_reset(struct osd_pg *pg);
void osd_pg_wake_writes(struct osd_pg *pg);
/* A store write of this PG ended. */
void osd_pg_store_done(struct osd_pg *pg);
/* Ask Raft for a change; the answer is a newer view. */
void osd_pg_propose(struct osd_pg *pg, const struct meta_pg_change *change);
/* `out` may be NULL: nobody leaves, and a GROW that is under way fails. */
void osd_pg_shrink(struct osd_pg *pg, const struct osd_group *out);
/* Ask for an epoch that begins with an activation. */
void osd_pg_rotate(struct osd_pg *pg);
void osd_pg_switch(struct osd_pg *pg, uint32_t osd); /* … by this member */
void osd_pg_change_fill(const struct osd_pg *pg, enum meta_pg_change_kind kind,
                        struct meta_pg_change *c);
uint64_t osd_pg_push_number(struct osd_pg *pg);
/*
 * So few epochs came lately that one more does no harm: what is not needed to go on (GROW, a move,
 * another primary) waits for that. A member that comes and goes makes four epochs in 10 s at most.
 */
bool osd_pg_is_calm(const struct osd_pg *pg);
/* This OSD or another member has served clients in the last second or two (recovery/yield.c). */
bool osd_pg_has_clients(const struct osd_pg *pg);
/* The OSD is left out because it is slow. */
bool osd_is_left_out(const struct osd *o, uint32_t osd);
struct osd_peer *osd_peer(struct osd *o, uint32_t id); /* until another one is asked for */
/* It has made a write durable, in so long a time. */
void osd_peer_took(struct osd *o, uint32_t osd, uint64_t ns);

/* ---- stable.c ---- */

void osd_stable_load(struct osd_pg *pg);
void osd_stable_forget(struct osd_pg *pg);
void osd_stable_step(struct osd *o, uint64_t now); /* with each renewal of the leases */

static inline void osd_pg_trim(struct osd_pg *pg, uint64_t floor)
{
    store_trim(pg->osd->store, pg->id, floor < pg->trim_limit ? floor : pg->trim_limit);
}

/* ---- min_size.c ---- */

static inline bool osd_group_has(const struct osd_group *g, uint32_t osd)
{
    for (uint32_t i = 0; i < g->count; i++) {
        if (g->osds[i] == osd)
            return true;
    }
    return false;
}

static inline void osd_group_add(struct osd_group *g, uint32_t osd)
{
    if (osd_group_has(g, osd))
        return;
    check(g->count < COUNT_OF(g->osds));
    g->osds[g->count++] = osd;
}

/* It was activated below min_size, because no disk had space for another member (R13). */
static inline bool osd_pg_is_read_only(const struct osd_pg *pg)
{
    return pg->view.set_count < pg->min_size && !MUTANT(min_size_ignored);
}

/* We have found that we lack something, and no activation has mended that since. */
static inline bool osd_pg_has_lapsed(const struct osd_pg *pg)
{
    return pg->lapsed != 0 && pg->lapsed == pg->view.activated;
}

/* A shard that has lapsed would refuse some versions for ever. After any other it would seem to have everything. */
static inline bool osd_pg_writes_await_shard(const struct osd_pg *pg)
{
    return pg->lapsed_shards.count > 0;
}

/* `out` may be NULL: nobody. */
struct osd_group osd_pg_set_without(const struct osd_pg *pg, const struct osd_group *out);
/* They may be S. */
bool osd_pg_are_enough(const struct osd_pg *pg, const struct osd_group *g);
/* map_adds_place() and map_pg_are_rivals(), for this PG. */
bool osd_pg_adds_place(const struct osd_pg *pg, const struct osd_group *g, uint32_t osd);
bool osd_pg_are_rivals(const struct osd_pg *pg, uint32_t member, uint32_t osd);
/* S has no vacancy that this non-member would fill. */
bool osd_pg_can_spare(const struct osd_pg *pg, uint32_t osd);

/* ---- account.c ---- */

void osd_accounts_init(struct osd *o);
/* Adds `more` to a request's charge, and to its PG's. False: the request is to be refused. */
bool osd_account_charge(struct osd_pg *pg, struct osd_charge *holder, struct osd_charge more,
                        bool is_write);
void osd_account_release(struct osd_pg *pg, const struct osd_charge *holder);
void osd_account_see_ack(struct osd_peer *peer, uint64_t took_ns, uint64_t now);
/* A request that is admitted now may have to wait for long. */
bool osd_pg_is_stalled(const struct osd_pg *pg);
/* Requests hold more than stalled PGs are allowed to take. */
bool osd_accounts_are_overdrawn(const struct osd *o);

/* ---- split.c ---- */

void osd_split_see_map(struct osd *o);
/* For the store's configuration. */
enum store_root_kind osd_root_kind(void *osd, uint64_t layer);
bool osd_pool_of(void *osd, uint64_t layer, uint32_t *pool);
/* The state was recovered from a node that never heard of this PG: its objects return to where they were. */
void osd_split_take_back(struct osd *o, uint64_t pg);
void osd_split_step(struct osd *o);
/* False: a split has given it to another PG. */
bool osd_object_belongs(const struct osd_pg *pg, const struct store_id *id);
/* What the store lists under its number is all there is of it, and nothing else. Until then nobody
 * may write to it, nor be told what there is. */
bool osd_pg_is_sorted(const struct osd_pg *pg);
/* Whoever answered has the map that tells of the split: what it lists is not that of both. */
static inline bool osd_pg_knows_split(const struct osd_pg *pg, const struct rpc_call *answered)
{
    return answered->reply_revision >= pg->split_revision || !RULE(split_revision);
}
/*
 * Only tombstones from this version on say what a copy must have seen. The newest tombstone of a PG
 * is kept for that (store_trim()); but the newest one from before a split is in one of the two.
 */
static inline uint64_t osd_pg_graves(const struct osd_pg *pg)
{
    return RULE(split_graves) ? osd_version(pg->view.split, 0) : 0;
}
/* To list what there is of a PG, and what that says of the rest of it. Each member drops what is of
 * an image that is gone, in its own time: that says nothing of what another one must have. */
static inline struct store_cursor osd_pg_cursor(const struct osd_pg *pg)
{
    return (struct store_cursor){
        .pg = pg->id,
        .graves = osd_pg_graves(pg),
        .is_gone = osd_image_is_gone,
        .arg = pg->osd,
    };
}

/* ---- object.c ---- */

struct osd_by_id *osd_by_id_find(const struct hash *table, const struct store_id *id);
void osd_by_id_add(struct hash *table, struct osd_by_id *entry, const struct store_id *id);
/* Queue a use. begin() or refuse() is called once, maybe before this returns; begin() of a PATCH again
 * whenever an earlier use of its blocks gets its version or ends. -EBUSY: too many objects in use. */
int osd_use_start(struct osd_pg *pg, const struct store_id *id, struct osd_use *u);
/* From here on it is a WRITE in flight, and lets later writes in. */
void osd_use_has_version(struct osd_use *u);
void osd_use_end(struct osd_use *u);
/* The reign ended: refuse everything that waits. */
void osd_uses_refuse(struct osd_pg *pg, int status);
/* Is anybody using it, or waiting to? */
struct osd_object *osd_object_find(struct osd *o, const struct store_id *id);
/* Something other than a read is under way. */
bool osd_object_is_written(struct osd *o, const struct store_id *id);

/* ---- edges.c ---- */

void osd_edges_start(struct osd_write *w);
/* True: both edges are in `merge`, unless `merge_result` says otherwise, and it may get its version. */
bool osd_edges_step(struct osd_write *w);
/* Makes it a write of whole blocks. */
void osd_edges_apply(struct osd_write *w);

/* ---- admit.c ---- */

/* A member that does not lead may answer this read by its present map (C17). */
bool osd_admit_is_near(const struct osd_pg *pg, const struct rpc_request *req);
/* 0: it may be started; -errno: it is refused. */
int osd_admit_read(const struct osd_pg *pg, const struct rpc_request *req, struct wire_osd_io *io);
/* The same of a request whose `io` is known: a look at what is there. */
int osd_admit_look(const struct osd_pg *pg, const struct rpc_request *req, struct wire_osd_io *io);
/* 0: it may be looked up. A request for an unknown object is always parked first. */
int osd_admit_parked_object(struct osd_pg *pg, const struct wire_osd_io *io);
static inline int osd_admit_object(struct osd_pg *pg, const struct wire_osd_io *io)
{
    return pg->osd->resumed != NULL ? osd_admit_parked_object(pg, io) : 0;
}
/* The object has a held version in this layer or one below, so its contents are undecided (E19). */
bool osd_held_blocks(const struct osd *o, const struct store_id *top);
static inline bool osd_admit_is_held(const struct osd_pg *pg, const struct wire_osd_io *io)
{
    return pg->code.k != 0 && osd_held_blocks(pg->osd, &(struct store_id){io->head, io->object});
}
/* -ENODATA: the read needs a damaged layer (layers/damage.c). */
int osd_damage_check_read(struct osd *o, const struct wire_osd_io *io);
/* 0: the blocks that a read asks for are neither undecided nor damaged. */
static inline int osd_admit_contents(struct osd *o, const struct osd_pg *pg,
                                     const struct wire_osd_io *io)
{
    if (!o->checks_contents)
        return 0;
    if (pg->view.is_damaged)
        return osd_damage_check_read(o, io);
    return osd_admit_is_held(pg, io) ? -EAGAIN : 0;
}
/* 1: it came before, or has nothing to do, and this took care of its answer. */
int osd_admit_write(struct osd_pg *pg, struct rpc_request *req, struct wire_osd_io *io,
                    struct osd_space_grant *space);

/* Of parts of blocks: what else these hold is read and written again, even if it writes zeros. */
static inline bool osd_io_is_partial(const struct wire_osd_io *io)
{
    return io->offset % STORE_BLOCK != 0 || io->len % STORE_BLOCK != 0;
}

/* ---- trim.c ---- */

/* Parts of blocks are trimmed. True: that is noted, and there is nothing else to do now. Otherwise
 * whole blocks have been trimmed by now, and `io` is about them. */
bool osd_trim_note(struct osd_pg *pg, struct wire_osd_io *io);
/* It is written. */
void osd_trim_end(struct osd_pg *pg, const struct wire_osd_io *io);

/* ---- write.c, read.c, member.c, lease.c, fence.c, holes.c, pen.c ---- */

void osd_write_handle(struct osd_pg *pg, struct rpc_request *req);
/* Whole blocks, or zeros (`data` NULL), written by ourselves. Whoever asks has the object's turn.
 * False: too much is under way. */
struct osd_own_write {
    struct store_id id;
    uint32_t offset, len;
    /* Optional, with erasure coding: exactly these rows are replaced. They lie within the range,
     * whose other blocks are ignored. */
    struct code_rows rows;
    uint8_t *data;
    const uint32_t *crcs;
    /* Optional, in place of data or zeros. It must come from osd_adoption_plan() in this turn of the
     * loop, and stay until done(). */
    const struct osd_adoption *adoption;
    bool covers;    /* the zeros hide what is below */
    bool has_space; /* the caller has checked that; otherwise it may end with -ENOSPC */
    void (*done)(void *arg, int status); /* it has ended, and lets its data go */
    void *arg;
};
bool osd_write_own(struct osd_pg *pg, const struct osd_own_write *own);
void osd_writes_reset(struct osd_pg *pg);
void osd_writes_continue(struct osd_pg *pg);
void osd_writes_tick(struct osd_pg *pg, uint64_t now);
uint64_t osd_writes_lowest(const struct osd_pg *pg); /* version in flight; 0: none */

void osd_read_handle(struct osd_pg *pg, struct rpc_request *req);
void osd_reads_reset(struct osd_pg *pg);
void osd_reads_tick(struct osd_pg *pg, uint64_t now);

/* 0; -EKEYREVOKED: its image epoch is over; -EAGAIN: not known here yet; -ENOENT. */
int osd_fence_check(const struct osd *o, const struct wire_osd_io *io);
/* The same of what was looked at by the map of *revision, and waited since. */
int osd_fence_check_again(const struct osd *o, struct wire_osd_io *io, uint64_t *revision);
void osd_fence_handle(struct osd *o, struct rpc_request *req);
void osd_holes_handle(struct osd *o, struct rpc_request *req);

void osd_sub_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req);
void osd_query_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req);
void osd_list_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req);
void osd_queries_drained(struct osd_pg *pg);
/* The newest dedup records of an object above a version, at most `max`; returns how many. */
uint32_t osd_dedups_newest(struct osd *o, const struct store_id *id, uint64_t above,
                           struct store_dedup *out, uint32_t max);
/* One chunk of LIST's answer from the own store. Returns its length. What it lists as prepared is
 * committed when W has come to `due`, and to its version. */
uint32_t osd_list_encode(struct osd_pg *pg, uint64_t above, uint64_t due,
                         struct store_cursor *cursor, uint8_t *out, uint32_t out_max, bool *more);

/* Asks all members for the leases of this PG soon, beside those that are renewed. */
void osd_lease_want(const struct osd_pg *pg);
/* A new period: those of all PGs that we lead are to be asked for. */
void osd_leases_renew(struct osd *o);
/* Sends what is wanted, to each OSD that has answered what it was asked before. */
void osd_leases_request(struct osd *o);
void osd_lease_handle(struct osd *o, struct rpc_request *req);
void osd_release_handle(struct osd *o, struct rpc_request *req);
void osd_lease_release(struct osd_pg *pg);
bool osd_leased(const struct osd_pg *pg);
/* Every needed member has granted a request that is later than the one with this number. */
bool osd_leased_since(const struct osd_pg *pg, uint32_t number);
/* Requests for leases in a row that it has not answered, at most OSD_SILENT: it is not reached. */
uint32_t osd_pg_unanswered(const struct osd_pg *pg, uint32_t osd);
/* It has granted a lease that was asked for then, or later. */
bool osd_pg_has_heard(const struct osd_pg *pg, uint32_t osd, uint64_t since_ns);
void osd_leases_free(struct osd *o);
bool osd_leases_are_quiet(const struct osd *o); /* nobody was asked for one, or given one back */
/* When a lease that is given now has run out by whatever clock; the longest that is given. */
uint64_t osd_lease_end(uint64_t now, uint64_t lease_ns);
uint64_t osd_lease_longest(const struct osd *o);
/* When the last lease given for this PG has surely run out (R6a); 0: no wait. */
uint64_t osd_grants_end(const struct osd_pg *pg);
/* There is a new view. */
void osd_grants_settle(struct osd_pg *pg);

void osd_pen_handle(struct osd *o, struct rpc_request *req);
bool osd_pen_promise(struct osd *o, const struct map_image *image); /* false: we cannot */
void osd_pen_see_reign(struct osd_pg *pg);                          /* that begins */
/* For now, nobody may hear from this PG that an epoch of the image is over. */
bool osd_pen_stays(const struct osd_pg *pg, const struct map_image *image);

#endif /* OSD_PG_H */
