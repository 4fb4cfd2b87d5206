/*
 * Makes long runs of free slots on nearly full flash, where overwrites have left none. It is kept
 * only in memory.
 *
 * The *window* is a set of the emptiest groups. Nothing maps a slot to its object, so a *pass* goes
 * through the whole index. Of each object it moves only the short runs that lie in the window (S21),
 * to the free slots of the fullest groups. Long runs stay, since moving them would scatter their
 * objects. Queued objects then fill the window from its beginning to its end.
 */

#ifndef STORE_DEFRAG_DEFRAG_CLEAR_H
#define STORE_DEFRAG_DEFRAG_CLEAR_H

#include "store/internal.h"

enum { CLEAR_GROUPS_MAX = 2048 }; /* as much as the queue holds of objects of the default size */

/* All zeros: there is no window. */
struct defrag_clear {
    uint32_t count;
    uint64_t groups[CLEAR_GROUPS_MAX]; /* rising */

    /* Private. */
    uint64_t out_next; /* where to look for a slot outside the window, … */
    uint32_t out_free; /* … in a group with fewer free slots than this */
    uint32_t in_group; /* where to look for a run in the window: a place in `groups`, … */
    uint32_t in_next;  /* … and one in that group */
};

/* How many groups a pass should clear for objects with so many slots. 0: too little space is free. */
uint32_t defrag_clear_width(const struct slots *sl, uint64_t wanted);
/* Chooses a window of at most that many groups. */
void defrag_clear_begin(struct defrag_clear *c, const struct slots *sl, uint32_t width);
/* Sets a bit for each block of the object that has to leave the window. False: there is none. */
bool defrag_clear_select(const struct defrag_clear *c, const struct object *o,
                         uint64_t blocks[STORE_BLOCKS_MAX / 64]);
/* After a pass: whether the window has enough long runs to have been worth it. */
bool defrag_clear_has_gained(const struct defrag_clear *c, const struct slots *sl);

/* Both take a new slot for each real one of `l`: outside the window, or in long runs inside it.
 * False: there are too few, and none is taken. */
bool defrag_clear_evict(struct defrag_clear *c, struct slots *sl, struct layout *l);
bool defrag_clear_rejoin(struct defrag_clear *c, struct slots *sl, struct layout *l);

#endif /* STORE_DEFRAG_DEFRAG_CLEAR_H */
