/*
 * The state of a recovery *session*, in which a primary brings one OSD (the *joiner*) up to date in
 * one PG. recovery.c shares it with window.c, queue.c, inherit.c, order.c and yield.c.
 */

#ifndef OSD_RECOVERY_SESSION_H
#define OSD_RECOVERY_SESSION_H

#include "osd/lane_match.h"
#include "osd/member.h"
#include "osd/object_id.h"
#include "osd/pin.h"
#include "osd/scrub/move_check.h"
#include "osd/scrub/unknown.h"
#include "osd/wire.h"

struct osd;
struct osd_pg;

enum recovery_state {
    RECOVERY_VETTING,
    RECOVERY_THEIRS,
    RECOVERY_OURS,
    RECOVERY_BELOW,
    RECOVERY_COPYING,
    RECOVERY_JOINING,
};

enum { RECOVERY_LIST_PER_STEP = 256, RECOVERY_RETRY_MS = 500 };

enum recovery_object_state {
    RECOVERY_OBJECT_DIFFERS, /* differs, as far as is known */
    RECOVERY_OBJECT_EQUAL,   /* the same on both sides, until it is written */
    RECOVERY_OBJECT_RUNNING, /* waits for its lock, or is being copied: what was written before the
                                lock is part of it */
    RECOVERY_OBJECT_COPIED,  /* on the member, which every write of it needs from now on */
};

struct recovery_object {
    struct osd_by_id by_id;
    struct list link; /* in todo if it differs, else in others */
    enum recovery_object_state state;
    uint64_t theirs, ours; /* as listed; ours only in a window */
    uint32_t bytes;        /* its part of bytes_left */
    uint16_t bad_reads;
    bool is_judged; /* by our own list, or by a write */
};

struct recovery_window {
    bool is_on;
    bool only_deletes;   /* the joiner is full, and may get space from later deletions */
    bool is_sampled;     /* our totals are estimates */
    uint64_t failing_ns; /* the first error since the last copy or chunk; 0: none */
    uint64_t retry_ns;   /* no copy starts before this */
    uint64_t own_count, own_bytes, their_count; /* of the first pass; the second counts ours down */
    uint64_t first_pass_ns;
    struct store_key merged, listed;
    struct store_cursor own;
    struct slice items;  /* the rest of the joiner's last chunk */
    struct list waiting; /* our objects after `merged` */
    bool is_matching;    /* the sums are being compared */
    struct osd_lane_match match;
};

/* Our unknown ranges. The session ends if they change. */
struct recovery_unknown {
    struct osd_ranges ranges;
    uint32_t sent;
    bool is_older; /* than the joiner's stale row */
    bool is_accepted, is_blocked;
};

/* A session without a copy slot, and its part of osd.recovery_queue. */
struct recovery_queued {
    bool is_on, is_opening;
    uint64_t objects;
};

struct osd_recovery {
    struct osd_pg *pg;
    struct list link; /* in osd.recoveries, or .recoveries_leaving */
    bool given_up, in_flight, failed;
    bool has_copied;      /* so the lists are compared, and no earlier push can arrive (I6) */
    int lapse;            /* not 0: we may have lost something that another one of S has */
    bool awaits_stand_in; /* it has failed, as a returner may not get one yet */
    bool activating;      /* R6e: before the PG is active, for an activation; there is no GROW */
    enum recovery_state state;
    uint32_t member, incarnation;
    uint32_t position; /* that it gets, of a coded PG */
    uint64_t bound;    /* w */
    uint64_t above;    /* what it is asked to list: w, or less in BELOW */
    uint64_t newest;   /* version that it has, of anything */
    uint64_t there;    /* highest not above w, tombstones too, of an image that is not gone ... */
    uint64_t there_image; /* ... and whose that is */
    bool has_later;       /* it has something above w, of an image that is not gone */
    uint64_t ours;        /* newest version above w that we have, of anything */
    uint64_t left;
    uint64_t bytes_left;        /* of objects that the member lacks altogether */
    uint64_t bytes_there;       /* … and of those that it has listed */
    uint64_t reserved_ns;       /* when it last reserved them; 0: never */
    bool lacks_space;           /* that is why it failed */
    uint32_t copies, weight;    /* under way */
    uint32_t copies_most;       /* that the member takes at once, as far as we know */
    uint64_t backlog_least;     /* the fewest objects that have waited for a copy */
    struct store_cursor cursor; /* theirs, then ours */
    struct osd_vet vet;
    struct rpc_call call;
    struct hash objects;
    struct list todo, others;
    uint64_t begun_ns;
    struct osd_pin pin; /* of the first object in `todo` */
    struct recovery_window window;
    struct recovery_unknown unknown;
    struct recovery_queued queued;
    uint8_t body[WIRE_LIST_SIZE_MAX];
    uint8_t answer[OSD_LIST_CHUNK];
};

/* ---- recovery.c ---- */

uint64_t recovery_left(const struct osd_recovery *r); /* objects, with those under way */
struct recovery_object *recovery_find(const struct osd_recovery *r, const struct store_id *id);
struct recovery_object *recovery_add(struct osd_recovery *r, const struct store_id *id);
struct recovery_object *recovery_enter_theirs(struct osd_recovery *r, const struct osd_listed *l);
void recovery_object_move(struct osd_recovery *r, struct recovery_object *object,
                          enum recovery_object_state state);
void recovery_remove(struct osd_recovery *r, struct recovery_object *object);
void recovery_remove_all(struct osd_recovery *r);
void recovery_note_unlisted_writes(struct osd_recovery *r);
uint32_t recovery_allocated_bytes(struct osd *o, const struct store_object *own);
void recovery_ask(struct osd_recovery *r, uint32_t osd, uint16_t kind, struct slice body);
void recovery_ask_theirs(struct osd_recovery *r);

/* ---- window.c ---- */

enum window_zone { WINDOW_MERGED, WINDOW_LISTED, WINDOW_AHEAD };

uint64_t window_size(const struct osd *o); /* in objects */
/* Drops equal objects from the table, as long as it has more than `keep` of them. */
void window_prune(struct osd_recovery *r, uint64_t keep);
enum window_zone window_zone(const struct osd_recovery *r, const struct store_id *id);
void window_limit(struct osd_recovery *r); /* keeps the table small; call it at every step */
/* Estimates our totals from what is listed so far. False: that is too little. */
bool window_extrapolate(struct osd_recovery *r);
void window_begin(struct osd_recovery *r);
void window_begin_by_sums(struct osd_recovery *r);
/* Between the chunks of the joiner's first list. True: the sums are being compared, and the list must wait. */
bool window_matches_first(struct osd_recovery *r);
bool window_take_sums(struct osd_recovery *r, struct slice answer); /* false: it is malformed */
bool window_allows_copies(const struct osd_recovery *r);
bool window_step(struct osd_recovery *r); /* true: all that still differs is in the table */
/* After a failure. True: try again, and copies pause for a moment. */
bool window_tolerates(struct osd_recovery *r, int error);
bool window_retries_read(struct osd_recovery *r, struct recovery_object *object);

/* ---- queue.c ---- */

bool queue_admits(const struct osd_pg *pg, uint32_t joiner);
void queue_enter(struct osd_recovery *r); /* a new session gives its copy slot back */
void queue_leave(struct osd_recovery *r); /* it takes one, if it was queued */
bool queue_step(struct osd_recovery *r);  /* false: its table is too large, and it must end */

/* ---- inherit.c ---- */

void inherit_begin(struct osd_recovery *r);
/* The joiner has an object that is unknown to us. That may end the session. */
void inherit_judge(struct osd_recovery *r, const struct recovery_object *object);
bool inherit_step(struct osd_recovery *r); /* true: the joiner has all ranges that it needs */

/* ---- order.c ---- */

/* Its deletion must not reach a joiner that gets no data. */
bool order_needs_data_first(const struct osd_recovery *r, const struct recovery_object *object);
/* True: the object has gone to the end of `todo`, since the one in the layer below comes first. */
bool order_postpones(struct osd_recovery *r, struct recovery_object *object);

/* ---- yield.c ---- */

bool yield_is_due(const struct osd_recovery *r); /* clients have the disks now */
void yield_note_backlog(struct osd_recovery *r); /* after copies were started */

#endif /* OSD_RECOVERY_SESSION_H */
