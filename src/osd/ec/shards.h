/*
 * The OSD's internal types and functions for erasure-coded PGs. "Shards" in osd/README.md has the
 * correctness argument.
 *
 * Memory: all of it is allocated when the OSD sees the first such PG, and belongs to `osd.coder`.
 */

#ifndef OSD_EC_SHARDS_H
#define OSD_EC_SHARDS_H

#include "base/pool.h"
#include "net/arena.h"
#include "net/wire_osd.h"
#include "osd/ec/code.h"
#include "osd/member.h"
#include "osd/peering/decision.h"
#include "osd/peering/shards.h"
#include "osd/pin.h"
#include "osd/read.h"
#include "osd/recovery/copy.h"
#include "osd/space.h"
#include "osd/wire.h"
#include "osd/write.h"

struct osd;
struct osd_pg;

enum {
    OSD_STRIPES_MAX = 1024,
    OSD_STRIPE_PAGES = 8192, /* of all together */
    OSD_SHARD_READS_MAX = 512,
    OSD_VIEWS_MAX = 512,
    OSD_CHANGES_MAX = 256,
    OSD_COMMITS_MAX = 256,
    OSD_SETTLINGS_MAX = 16,
};

/* A round through the objects of the PGs that we lead (parity.c). */
struct osd_parity {
    bool is_busy;
    bool is_loading; /* its turn lasts until the store has read some pages */
    struct osd_pin pin;
    uint64_t pg; /* 0: it has not begun */
    struct store_cursor cursor;
    struct store_id id;
    uint64_t digest;
    uint32_t epoch;      /* of the PG, when its shards were asked */
    uint32_t looks_left; /* at this object */
    uint64_t looked_ns, pause_ns, paced_ns;
    uint64_t patient_ns; /* until then we stay at a PG that cannot be looked at */
};

struct osd_coder {
    struct osd_parity parity;
    struct arena pages;
    uint32_t rebuild_pages; /* of them */
    struct pool stripes, shard_reads, views, changes, commits, settlings;
    struct code_seeds seeds;
};

/* ---- shard.c: our own shard ---- */

void osd_coder_open(struct osd *o); /* if it is not */
void osd_coder_close(struct osd *o);
bool osd_coder_is_quiet(const struct osd *o);

/* Equal on all shards of one version: they have the same rows. */
uint64_t osd_shard_digest(uint64_t version, const uint64_t *rows);
/* Ours is of another position: nothing may be prepared on it (E2). */
bool osd_shard_is_misplaced(const struct osd_pg *pg, const struct store_id *id);

/* This layer has these rows, in this version. */
void osd_view_see(struct osd_view *v, uint64_t image, uint64_t version, const uint64_t *rows);
/* … what our own index says, from `top` down. False: it cannot tell just now. */
bool osd_view_see_own(struct osd *o, struct osd_view *v, const struct store_id *top,
                      bool looks_below);

/* Starts `r`, whose buf, crcs and done are set; or says why not. -EILSEQ: ours is another version, or
 * of another position. `view` lives until done(). */
int osd_shard_read(struct osd_pg *pg, const struct osd_view *view, uint32_t position,
                   struct store_read *r);
/* It has ended: 0, or why the rows are not there. */
int osd_shard_read_end(struct osd_pg *pg, const struct osd_view *view, uint32_t position,
                       const struct store_read *r);
void osd_shard_read_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req);

/* ---- rows.c: a client's read of our shard alone ---- */

/* r->sr is as for a whole copy, and becomes the read of our rows. If there are none, its len is 0 and nothing is started.
 * r->rows_reply becomes the answer. */
int osd_rows_start(struct osd_read *r);
int osd_rows_end(struct osd_read *r); /* the store has answered: 0, or why the rows are not there */

/* ---- change.c: a sub-write that is a change of parity ---- */

struct osd_change {
    struct osd_sub *sub;
    bool is_added;
    struct osd_pin pin;
    struct store_read sr;
};

/* Reads the old rows, and wakes `s`. -errno: it has not begun. */
int osd_change_start(struct osd_sub *s);
int osd_change_add(struct osd_sub *s); /* 0: s->sw has the new rows */
void osd_change_end(struct osd_sub *s);
/* At the primary, while a write waits: makes stripe->anew, if a shard needs that. */
void osd_change_help(struct osd_write *w);
bool osd_change_waits(const struct osd_write *w); /* … for a member that it is to be made from */
void osd_changes_pause(struct osd_pg *pg); /* a row may be lost: its writers are to hear that */

/* ---- position.c ---- */

/* Of a member of S, or of who is brought up to date. */
uint32_t osd_position_of(const struct osd_pg *pg, uint32_t osd);
/* The one that this OSD would get, but for those of `taken`; code.n: there is none. */
uint32_t osd_position_for(const struct osd_pg *pg, uint32_t osd, uint32_t taken);
uint32_t osd_positions_of_set(const struct osd_pg *pg); /* a bit for each member's */
/* Who can be asked for it now; 0: nobody. */
uint32_t osd_position_source(const struct osd_pg *pg, uint32_t position);

/* ---- gather.c: some rows of an object, on all positions ---- */

struct osd_stripe_leg {
    struct osd_stripe *stripe;
    struct rpc_call call;
    /* What a write changes here; count 0: the version alone. */
    struct code_rows rows;
    struct iovec iov;
    uint32_t body_len;
    uint8_t body[WIRE_SHARD_READ_HEAD + WIRE_SHARD_READ_ITEM * CODE_ROWS_MAX]; /* or a SUB_WRITE */
};

struct osd_stripe {
    struct osd_pg *pg;
    struct code code;
    struct task task;
    uint8_t *data;
    uint32_t wanted, avoided, asked, failed, have; /* a bit for each position */
    uint32_t returners; /* … whose holder has left S, and may lack the version */
    uint32_t waits;
    bool may_pass;           /* what has failed may go well next time */
    bool ignores_absent;     /* … but not because a member of S may come back */
    bool was_busy;           /* … somebody had too much to do */
    bool is_measured;        /* all old data is fetched, for osd_stripe_growth() */
    bool is_of_sums;         /* the one row stands for all that a shard has (parity.c) */
    uint64_t changes_in;     /* the layer whose parity gets a change; 0: it is made anew */
    struct osd_stripe *anew; /* … whole parity, for shards that could not add it */
    uint32_t anew_tries;
    uint64_t proven_in; /* the only layer that the write may go to (proof.c); 0: any */
    /* The positions that the owner needs of one row; NULL: all that it wants. */
    uint32_t (*needs)(const struct osd_stripe *s, uint32_t row);
    struct osd_stripe *whole; /* whose row this is, if that is gathered row by row */
    /* 0; -EAGAIN; -EBADMSG: fewer than k shards give it back. */
    int result;
    void (*done)(struct osd_stripe *s);
    void *owner;

    struct osd_view view;
    uint32_t crcs[CODE_SHARDS_MAX][CODE_ROWS_MAX];
    /* In `data`, one behind the other. Before it gathers, the owner may put in memory of its own. */
    uint8_t *shards[CODE_SHARDS_MAX];
    uint32_t own_position;
    struct store_read own;
    struct wire_sub_write sub_write; /* of a write with a version, as it would be for a replica */
    struct osd_stripe_leg legs[CODE_SHARDS_MAX];
};

/* It sees no layer yet. NULL: too much is under way. */
struct osd_stripe *osd_stripe_get(struct osd_pg *pg, uint64_t object, struct code_rows rows);
void osd_stripe_put(struct osd_stripe *s);
/* Fills the rows and crcs of `wanted`; the shards of `avoided` are not asked. done() and owner are set. */
void osd_stripe_gather(struct osd_stripe *s, uint64_t image, uint32_t wanted, uint32_t avoided);
/* The crcs of what lies in these positions. */
void osd_stripe_sum(struct osd_stripe *s, uint64_t image, uint32_t positions);
/* Computes the rows of `want`, and their crcs. */
void osd_stripe_restore(struct osd_stripe *s, uint64_t image, uint32_t have, uint32_t want);

static inline uint8_t *osd_stripe_at(const struct osd_stripe *s, uint32_t position, uint32_t row)
{
    return s->shards[position] + (size_t)(row - s->view.rows.first) * STORE_BLOCK;
}

static inline uint32_t *osd_stripe_crc(struct osd_stripe *s, uint32_t position, uint32_t row)
{
    return &s->crcs[position][row - s->view.rows.first];
}

/* ---- rebuild.c ---- */

/* Does for c->sr what the store would, with the shard that c->shard names. -errno: it has not begun. */
int osd_rebuild_start(struct osd_copy *c);

/* ---- proof.c ---- */

/* If the PG has missed objects, reads the object from every member. -errno: not now. */
int osd_proof_start(struct osd_write *w);

/* ---- stripe.c: blocks of clients as rows ---- */

/* As osd_stripe_get(), within the clients' share of the memory. */
struct osd_stripe *osd_stripe_get_for_client(struct osd_pg *pg, uint64_t object,
                                             struct code_rows rows);
/* The rows that a write lies in: of all, and of each data position. */
struct code_rows osd_stripe_rows(const struct osd_pg *pg, const struct wire_osd_io *io,
                                 struct code_rows of[CODE_SHARDS_MAX]);
/* Zeros over this range, with nothing below, take no slot on any shard. */
bool osd_stripe_only_frees(const struct osd_pg *pg, const struct store_id *id,
                           const struct wire_osd_io *io);
/* As far as our own index tells. An overwrite only borrows, unless osd_stripe_growth() finds more. */
struct osd_cost osd_stripe_cost(const struct osd_pg *pg, const struct store_id *id,
                                const struct wire_osd_io *io, bool is_zeros);
/* The positions on which a write of data may allocate more than it frees. */
uint32_t osd_stripe_growth(struct osd_write *w);
/* The write has its turn. Fetches what it leaves of its rows, and then wakes it. -errno: not now. */
int osd_stripe_open(struct osd_write *w);
void osd_stripe_note_gathered(struct osd_write *w, int result); /* one of w->merges_left */
/* A snapshot has come between: what was fetched is not enough for rows in a new layer. */
bool osd_stripe_is_outdated(const struct osd_write *w);
/* That is there: what becomes of the rows? Sets `zero` and `deletes`, of whole rows. */
void osd_stripe_change(struct osd_write *w);
/* Makes the body and the data of a position's SUB_WRITE. `whole` is the message as for a replica. */
void osd_stripe_address(struct osd_stripe *s, uint32_t position,
                        const struct wire_sub_write *whole);
/* … and the same for our own store: `sw` is as for a whole copy. */
void osd_stripe_prepare(struct osd_stripe *s, uint32_t position, struct store_write *sw);

/* ---- settle.c: versions that were in flight, in an activation (E9, E10) ---- */

/* A version that is being rolled forward or back. */
struct osd_settling {
    struct osd_pg *pg;
    struct task task;
    uint64_t round;
    struct shard_object of;
    struct osd_pin pin;
    bool rolls_forward, has_data, is_sent;
    uint32_t tries;   /* to compute the shards */
    uint32_t lapsed;  /* positions that lack the version below */
    uint32_t stalled; /* positions that have not taken it: osd_peering_is_stall() */
    uint32_t waits;
    int result;
    struct osd_stripe *stripe;
    struct store_write sw;
};

/* osd_peering_settled() follows. False: too much is under way. */
bool osd_settle_start(struct osd_pg *pg, const struct shard_object *c, enum object_action action,
                      uint64_t round);

#endif /* OSD_EC_SHARDS_H */
