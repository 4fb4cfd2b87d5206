/* Copies an object's whole state between OSDs, for activation, recovery and repair (copy.c). */

#ifndef OSD_RECOVERY_COPY_H
#define OSD_RECOVERY_COPY_H

#include "base/list.h"
#include "net/rpc.h"
#include "osd/ec/code.h"
#include "osd/member.h"
#include "osd/object.h"
#include "osd/pg.h"
#include "osd/pin.h"
#include "osd/wire.h"
#include "store/store.h"

struct osd;

/* Each kind has a limit of its own, so that none has to wait for another. */
enum osd_copy_kind {
    OSD_COPY_OWN,      /* for our activation or repair, or our recovery of a large object */
    OSD_COPY_RECOVERY, /* for our recovery in a pool of objects up to OSD_SMALL_MAX */
    OSD_COPY_FETCH,    /* serves a FETCH or a LIST */
    OSD_COPY_PUSH,     /* serves a PUSH; its data is the request's */
    OSD_COPY_KINDS,
};

enum {
    OSD_COPIES_OWN = 16,
    OSD_COPIES_PER_PG = 4, /* of those */
    OSD_COPIES_RECOVERY = 64,
    OSD_COPIES_FETCH = 8,
    OSD_COPIES_PUSH = 128,
    OSD_COPIES_PUSHED = 96, /* of those, for recovery */
    OSD_SMALL_MAX = 128 << 10,
    OSD_STATE_BYTES_MAX = WIRE_STATE_SIZE + 4 * STORE_BLOCKS_MAX + WIRE_DEDUP_SIZE * OSD_DEDUPS_MAX,
    /* A PUSH; or a FETCH, and its reply behind it. */
    OSD_COPY_BODY_MAX = WIRE_PUSH_HEAD + WIRE_FETCH_BLOCK_SIZE + OSD_STATE_BYTES_MAX,
};

static_assert(WIRE_PUSH_HEAD + OSD_STATE_BYTES_MAX <= NET_BODY_MAX,
              "an object's state fits a body");
static_assert((int)OSD_LIST_CHUNK <= (int)OSD_COPY_BODY_MAX, "a copy's body holds a list's chunk");

enum osd_copy_state {
    OSD_COPY_LOCKING,   /* its pin, and its turn at the object (recovery) */
    OSD_COPY_FETCHING,  /* the state from another OSD */
    OSD_COPY_READING,   /* the blocks from the own store */
    OSD_COPY_SALVAGING, /* … or one by one, from whoever has them */
    OSD_COPY_REPLACING, /* the own store, to hold the state */
    OSD_COPY_PUSHING,   /* every target, to hold the state */
    OSD_COPY_ANSWERING, /* the net, to be done with the answer */
    OSD_COPY_DONE,
};

struct osd_copy_leg {
    struct osd_copy *copy;
    uint32_t osd;
    int result; /* 1 while in flight */
    struct rpc_call call;
};

/* Of the block that is looked for (salvage.c). */
struct osd_salvage {
    uint32_t block, round;
    uint32_t source; /* who was asked for it last; 0: the own store */
    int silence;     /* the error of somebody who may still give it */
    bool is_spared;  /* somebody may have it, in another version */
};

/* The prepared version that follows in a second push (held.c). */
struct osd_copy_held {
    uint64_t version; /* 0: none does */
    struct code_rows
        rows; /* that it changes in our shard; a push that is received sets only these */
    bool makes_holes;
    struct store_dedup request; /* client 0: none */
};

struct osd_copy {
    struct osd *osd;
    struct osd_pg *pg;
    struct task task;
    struct osd_use use;
    struct osd_pin pin;
    struct list link; /* in pg.copies */
    enum osd_copy_state state;
    enum osd_copy_kind kind;
    bool serving;  /* for another OSD (a fetch or a push); else for our own peering or recovery */
    bool locked;   /* uses the object alone */
    bool replace;  /* the own store lacks it */
    bool repair;   /* the own store cannot read it (repair.c) */
    bool mend;     /* copies differ (compare.c) */
    bool scrubbed; /* … as scrub found out */
    bool restores; /* … or the object is unknown here (restore.c) */
    bool refused;
    bool is_of_records; /* activation: all have its version, so no blocks go with it */
    bool is_fetching;
    bool salvages; /* if no disk gives all blocks back */
    bool gives_up; /* recovery: a block that nobody has goes to the joiner as a bad one */
    bool returns;  /* … to a returner, which may get stand-ins (returns.c) */
    uint8_t shard; /* of a coded PG: 1 + the position that is made; 0: the state alone is copied */
    uint8_t row_tries; /* … and how often the row that it is at could not be */
    uint32_t from;     /* OSD to fetch from; 0: the own store has it */
    uint32_t how;      /* WIRE_PUSH_* */
    uint64_t expect;   /* … MEND: digest of what it replaces; to restore: store_unknown() */
    uint32_t epoch;    /* it was started in */
    uint32_t weight;   /* recovery: its part of osd.recovery_copies */
    uint64_t begun_ns; /* … and since when */
    uint32_t only;     /* a fetch that is answered: 1 + the block that is asked for; 0: all */
    struct osd_salvage salvage;
    struct osd_copy_held held;
    int result;
    uint32_t waits;
    uint32_t legs_count;
    struct osd_copy_leg legs[OSD_MEMBERS_MAX];
    struct rpc_request *req;
    struct rpc_call fetch;
    struct store_read sr;
    struct store_write sw;
    struct iovec iov;
    void (*done)(struct osd_copy *c); /* wakes; the copy is the owner's to osd_copy_put() */
    void *owner;
    const struct store_dedup *add; /* dedup records that the state must have too (activation) */
    uint32_t add_count;
    struct osd_state st;
    uint8_t *data;
    uint32_t data_size;
    uint8_t *body; /* room for any state of an object that fits `data` */
};

/* NULL: all of the kind are in use. */
struct osd_copy *osd_copy_get(struct osd_pg *pg, enum osd_copy_kind kind);
void osd_copy_put(struct osd_copy *c);
void osd_copy_start(struct osd_copy *c); /* st.id, from, replace, how, locked, legs set */
void osd_copy_target(struct osd_copy *c, uint32_t osd);
bool osd_copy_has_stand_in(const struct osd_copy *c); /* for a bad block, once it has succeeded */
/* To its place in c->data. The answer is c->fetch's, and wakes the copy. */
void osd_copy_fetch_block(struct osd_copy *c, uint32_t osd, uint32_t block);
void osd_fetch_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req);
void osd_push_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req);
/* What peering or recovery started; with the reign, repairs too. */
void osd_copies_reset(struct osd_pg *pg, bool reign_is_over);

#endif /* OSD_RECOVERY_COPY_H */
