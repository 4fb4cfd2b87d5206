/*
 * Chooses which objects defragmentation moves, and their new slots. A *slot* is a 4 KiB block of
 * the disk, and a *group* is 4,096 consecutive slots. The plan is kept only in memory.
 *
 * On an HDD, a *pass* goes through all objects, and selects two kinds:
 *
 *   - objects that lie in many groups, since each group costs their readers a seek;
 *   - while less than half of the free space is in empty groups: objects that lie among holes in
 *     the *window*. That is the part of the disk with the most holes, a sixteenth at most. This
 *     empties the window's groups, which then take the objects that the next pass moves.
 *
 * Objects go to the emptiest group outside the window, one after the other.
 *
 * On flash, distance costs nothing, but each *break* costs a transfer. A break is a block that does
 * not directly follow the object's previous block on the disk. An object goes where a large write
 * would go, if that removes most of its breaks. Where no such place is left, defrag_clear.h makes one.
 */

#ifndef STORE_DEFRAG_DEFRAG_PLAN_H
#define STORE_DEFRAG_DEFRAG_PLAN_H

#include "store/internal.h"

enum {
    DEFRAG_EMPTY_MIN = SLOTS_GROUP - SLOTS_RANK
}; /* free slots of a group that counts as empty */

struct defrag_plan {
    uint64_t window, window_end; /* groups; equal: there is none */
    uint64_t empty_groups;       /* when the pass began */
    uint64_t next, end;          /* slots that are left of the group that is being filled */
};

uint32_t defrag_layout_slots(const struct layout *l); /* the real ones */
/* Gives the real blocks of `l` the slots of these taken runs. False: they are too few, and are free again. */
bool defrag_layout_assign(struct slots *sl, struct layout *l, const struct slot_run *runs,
                          uint32_t count);

/* ---- HDDs ---- */

void defrag_plan_pass(struct defrag_plan *p, const struct slots *sl);
bool defrag_plan_wants(const struct defrag_plan *p, const struct slots *sl, const struct object *o);
/* Takes a new slot for each real one of `l`. False: no group has room, and nothing has changed. */
bool defrag_plan_place(struct defrag_plan *p, struct slots *sl, struct layout *l);

/* ---- Flash ---- */

/* Whether it is worth a move for a client that reads these blocks. With `is_frugal`, only the worst objects are. */
bool defrag_plan_is_scattered(const struct object *o, uint32_t first, uint32_t count,
                              bool is_frugal);
/* As defrag_plan_place(). False: long runs are too scarce. */
bool defrag_plan_rejoin(struct slots *sl, struct layout *l);

#endif /* STORE_DEFRAG_DEFRAG_PLAN_H */
