/*
 * Withholding: how placement takes free space into account (DESIGN.md section 6). Pure.
 *
 * Each OSD has a number of *steps* in the state (map_osd.withheld). Each step takes an eighth off
 * the OSD's weight. Only differences count: a pool whose disks all have the same steps is placed
 * as if they had none. So one figure for each disk moves the pools that have somewhere emptier,
 * and leaves the others where they are.
 *
 * A *search* finds new steps. It works on a model of the cluster, in *trials*: each runs the
 * planner with candidate steps, and predicts how full every disk will be once the PGs have moved.
 * Moves that are under way therefore count as done, and so does a rebuild that waits for space.
 *
 *   W1  A disk gets a step only if it would be over WITHHOLD_HIGH, and a pool that uses it has a
 *       much emptier disk. Nothing moves between disks that are about equally full.
 *   W2  More steps are accepted only if they lower the *cost*: first the bytes that do not fit,
 *       then how far the disks of each pool's PGs are over WITHHOLD_HIGH. Unless more bytes
 *       fit, they must fill no disk beyond WITHHOLD_BRIM, and gain half as much again as they add
 *       elsewhere. Otherwise small swings of the data would move PGs back and forth.
 *   W3  A disk loses steps only if it then stays below WITHHOLD_LOW, no disk above that gains
 *       data, and the cost does not rise.
 *
 * Each decision lowers the cost, or else the sum of all steps. So while the data stays the same,
 * decisions end and no earlier state returns.
 */

#ifndef META_LEADER_WITHHOLD_H
#define META_LEADER_WITHHOLD_H

#include "meta/leader/placement.h"

enum {
    WITHHOLD_STEPS_EMPTY = 32, /* a disk with so many more than its substitutes gets no PG */
    WITHHOLD_STEPS_MAX = 96,
    /* In thousandths of a disk. Moves may leave a fifth free for the trash (meta/space.h). */
    WITHHOLD_BRIM = 950,
    WITHHOLD_HIGH = 800,
    WITHHOLD_LOW = 700,
};

/* Lowers the weights of one pool's OSDs by their steps[]. The pool keeps as many places as its rule needs. */
void withhold_weights(struct placement_osd *osds, const uint16_t *steps, uint32_t count,
                      const struct placement_rule *rule);

/* The part of its share that a disk with these steps loses, beside disks with none. */
uint32_t withhold_percent(uint32_t steps);

struct withhold_disk {
    uint32_t id;
    uint64_t capacity;  /* bytes that clients can write; 0: unknown */
    uint64_t other;     /* bytes in use that belong to no pool of the model */
    bool is_current;    /* otherwise its steps stay, and it counts as no place to move to */
    bool refuses_moves; /* it has no space for further PGs, whatever the model predicts */
};

/* The arrays by disk are in the order of the model's disks. */
struct withhold_pool {
    struct placement_rule rule;
    struct placement_osd *osds; /* by disk, with nothing withheld */
    uint32_t *held;             /* by disk: how many of the pool's PGs it has */
    uint64_t *used;             /* by disk: the bytes of those PGs */
    uint64_t pg_bytes;          /* what one more PG would add to a disk */
    struct placement_pg *pgs;   /* the current targets */
    uint32_t pgs_count;
};

/* Owns its arrays. Disks ascend by ID. */
struct withhold_model {
    struct withhold_disk *disks;
    uint16_t *steps; /* by disk, as in the state */
    uint32_t disks_count;
    struct withhold_pool *pools;
    uint32_t pools_count;
};

void withhold_model_free(struct withhold_model *m);

enum withhold_goal {
    WITHHOLD_RELIEVE, /* more steps for disks that are too full */
    WITHHOLD_RELEASE, /* fewer steps for disks that have space again */
};

struct withhold_search;

/* Returns NULL, without running the planner, if there is nothing to gain. The model must outlive the search. */
struct withhold_search *withhold_search_open(const struct withhold_model *m,
                                             enum withhold_goal goal);
/* Runs one trial, which plans every pool once. Returns false when the search has ended. */
bool withhold_search_step(struct withhold_search *s);
/* The new steps by disk, once the search has ended. NULL: it found nothing better. */
const uint16_t *withhold_search_result(const struct withhold_search *s);
void withhold_search_close(struct withhold_search *s);

#endif /* META_LEADER_WITHHOLD_H */
