/*
 * The memory budget of a store. It decides when a checkpoint is due, how fast writes may go
 * while one runs, and how much memory is left for the caches.
 *
 * A checkpoint moves the changes before its *cut*, a position in the log, into the on-disk tree.
 * The changes between two cuts are a *generation*. Memory and the log hold at most two generations,
 * so each gets half of what the budget allows. Only the memory that a generation has added counts,
 * so no write waits for memory that a checkpoint cannot release.
 */

#ifndef STORE_PAGED_BUDGET_H
#define STORE_PAGED_BUDGET_H

#include "store/store.h"

/* Data that is written and not acknowledged. A start may have to read it (S2). */
enum { BUDGET_WRITING_BLOCKS = (128 << 20) / STORE_BLOCK };

struct budget {
    uint64_t cost_max, blocks_max, records_max; /* of a generation */
    uint64_t old_cost;                   /* the part of budget_index_cost() from earlier ones */
    uint64_t first_block, first_record;  /* of this one, as if copies past the cut came first */
    int64_t slack;                       /* ring_slack() when the last checkpoint began or ended */
    uint64_t load_first;                 /* of this generation when pacing began */
    uint64_t clean_permille;             /* clean_urgency(), also by the limits of the budget */
    uint64_t review_head;                /* when the next review is due */
    uint64_t divided_head, divided_cost; /* when memory was last divided */
    uint64_t trickle_ns;                 /* when `trickle` is renewed */
    uint32_t trickle;                    /* writes that may pass although it is throttled */
    bool needs_trim;   /* more is released than will be reused, as after a migration */
    bool is_spent;     /* a checkpoint is due */
    bool is_throttled; /* writes wait for its progress */
};

/* After replay, and after any change of the budget or the ring. */
void budget_reset(struct store *s);
/* Sets `is_spent`, `is_throttled` and the caches' limit. */
void budget_review(struct store *s);
/* The memory that resident objects take, or will during their checkpoint. */
uint64_t budget_index_cost(const struct store *s);

/* Only the log has run out, and cleaning can keep up with the objects in the ring. */
bool budget_may_keep_objects(const struct store *s);
void budget_cut(struct store *s);
void budget_copied(struct store *s, uint64_t blocks, uint64_t records);
void budget_release(struct store *s, uint64_t cost);
void budget_end(struct store *s);

void budget_status(const struct store *s, struct store_status *out);

#endif /* STORE_PAGED_BUDGET_H */
