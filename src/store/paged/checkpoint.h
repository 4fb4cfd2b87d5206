/*
 * A checkpoint moves objects from the log (the *ring*) into the on-disk B+tree. Writes continue
 * meanwhile. It begins at a log block, its *cut*, and *freezes* objects that have not changed since
 * then: it makes them immutable until the tree has them. It then writes the new pages, and
 * *publishes* them with a log block that points to them. T1 to T16 are rules in
 * src/store/paged/README.md.
 *
 *     IDLE --the queue is empty: cut--> FREEZING --> OBJECTS --> SPACE --> CATALOG --> PAGE --> FLUSHING
 *       ^                                  ^                                                       |
 *       |                        a start finds a cut (T9)                                      publication
 *       +------------------------------------------------------------------------- RELEASING <-----+
 *
 * Any error fails the store. Until the publication is durable, nothing on the disk points to the
 * new pages.
 */

#ifndef STORE_PAGED_CHECKPOINT_H
#define STORE_PAGED_CHECKPOINT_H

#include "store/paged/space.h"
#include "store/tree/tree.h"

enum { CHECKPOINT_STEP = 512 }; /* objects that it handles before it yields */

enum checkpoint_state {
    CHECKPOINT_IDLE,
    CHECKPOINT_FREEZING,  /* or copying, each object whose full record precedes the cut (T3) */
    CHECKPOINT_OBJECTS,   /* writes the object tree (T4) */
    CHECKPOINT_SPACE,     /* the space rows (T5) */
    CHECKPOINT_CATALOG,   /* the catalog, which points to them */
    CHECKPOINT_PAGE,      /* the page with both roots, and then its mirror */
    CHECKPOINT_FLUSHING,  /* also waits for the copies (T6), and for restarted look-ups (T8) */
    CHECKPOINT_RELEASING, /* memory, and then the replaced pages (T7) */
};

struct checkpoint {
    /* Every ring block carries these three. */
    uint64_t cut;                /* 0: none, or it is published */
    uint64_t published;          /* the first block that names `address` */
    struct tree_address address; /* of the page with `roots`; slot 0: both trees are empty */
    struct tree_root roots[TREE_COUNT];

    uint64_t
        held; /* the first TAKE or LOST since the last cut begins in this block (T2); 0: none */
    uint64_t uncopied_bytes; /* what a start may still have to copy past the cut (T11) */
    uint64_t retained_bytes; /* store.retained_bytes at the last cut */
    enum checkpoint_state state;
    uint32_t futile;        /* checkpoints in a row that have left a record without space */
    bool is_wanted;         /* by checkpoint_want() */
    bool has_stranded;      /* some object had no placement, or did not fit into the quota */
    bool keeps_objects;     /* it freezes none, so a small working set needs no further TAKE */
    bool has_copies;        /* store.wanted is a complete group */
    bool is_waiting;        /* for one of the operations below */
    bool has_space_rows;    /* CATALOG: more may come */
    uint32_t pages_written; /* PAGE */
    uint64_t work_done, work_total; /* in this state */

    struct tree_root next_roots[TREE_COUNT];
    struct tree_address next_address;
    struct tree_update update;
    struct space_op space_op;
    struct loop_op op;
    struct loop_timer timer;
    uint8_t *page;
};

void checkpoint_init(struct checkpoint *c);
void checkpoint_deinit(struct store *s);

/* Asks for a checkpoint whose cut follows this call. */
void checkpoint_want(struct store *s);
/* A placement has appeared or the quota has grown, so stranded objects may be frozen now. */
void checkpoint_retry(struct store *s);
bool checkpoint_is_idle(const struct store *s); /* none runs or is wanted */
bool checkpoint_is_releasing(const struct store *s);
double checkpoint_progress(const struct store *s); /* from 0 to 1 */

/* After replay, a rebuild (T13) passes every item of the object tree, to correct charge, counters and markers. */
void checkpoint_recount_begin(struct store *s);
void checkpoint_recount(struct store *s, const struct tree_item *item);

/* The tail stays at or before this block until the next checkpoint is published (T2). */
void checkpoint_hold_tail(struct store *s, uint64_t block);
/* An object with so many bytes in store.ring_bytes has a record after the cut that no start drops. */
void checkpoint_copied(struct store *s, uint32_t bytes);
/* Waiting for further checkpoints would give the blocked record no space. */
bool checkpoint_is_futile(const struct store *s);
/* At the cut: a new one, or the one that replay has reached (T9). */
void checkpoint_begin(struct store *s);
/* Part of the store's step, after compose(). */
void checkpoint_step(struct store *s);

#endif /* STORE_PAGED_CHECKPOINT_H */
