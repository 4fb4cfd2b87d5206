/*
 * The block allocator: a bitmap of the *slots*, the 4 KiB blocks of a device, that are in use.
 * Slots form *groups* of SLOTS_GROUP, which are ranked by their free space. Pure, except for
 * malloc().
 *
 * A *zone* is a range of groups that is kept for index pages. To everything but
 * slots_next_in_zone(), those groups look full.
 */

#ifndef STORE_SPACE_SLOTS_H
#define STORE_SPACE_SLOTS_H

#include <stdbool.h>
#include <stdint.h>

enum {
    SLOTS_GROUP = 4096,
    SLOTS_RANK = 128, /* groups are ranked by their free slots, in steps of so many */
    SLOTS_RANKS = SLOTS_GROUP / SLOTS_RANK + 2, /* the first is for full groups */
    SLOTS_GROUP_WORDS = SLOTS_GROUP / 64,
};

struct slots {
    uint64_t *words;  /* a bit per block of the device: in use */
    uint16_t *groups; /* free slots per SLOTS_GROUP; 0 in a zone */
    uint64_t *zones;  /* a bit per group: it lies in a zone */
    uint64_t *freed;  /* a bit per group: a slot of it was freed since it was last looked at */
    uint64_t *crumbs; /* a bit per group: few of its slots are free */
    uint64_t *ranks;  /* for each rank, a bit per group: it has that rank */
    uint64_t ranks_count[SLOTS_RANKS];
    uint64_t crumbs_count, roomy_count;
    uint64_t count;
    uint64_t free; /* outside zones */
    uint64_t zone_free;
    uint64_t kept;              /* what pages have left of their quota (T10) */
    uint64_t next, crumbs_next; /* where to look first */
    uint64_t crumbs_from;       /* in the group crumbs_next all slots before this one are used */
    uint64_t row_next, row_end; /* what slots_take_in_row() has left of its group */
    uint32_t row_least;         /* … where it passes over shorter runs than this */
    bool has_arm;               /* the disk rotates */
    bool is_sparse;             /* a slot that was never written takes no room */
};

/* The free slots that writes, moves and discards may take. */
static inline uint64_t slots_for_data(const struct slots *sl)
{
    const uint64_t kept = sl->kept > sl->zone_free ? sl->kept - sl->zone_free : 0;

    return sl->free > kept ? sl->free - kept : 0;
}

void slots_init(struct slots *sl, uint64_t count);
void slots_deinit(struct slots *sl);
/* Up to `want` slots in a row; without an arm, prefers a run that holds them all. 0: there is none. */
uint32_t slots_take(struct slots *sl, uint32_t want, uint64_t *first);
/* The same from where long runs are, however few slots are wanted. 0: no group is roomy. */
uint32_t slots_take_long(struct slots *sl, uint32_t want, uint64_t *first);
/* One slot for a block that comes with others: if possible, the one behind that of the last call.
 * One must be free. */
uint64_t slots_take_in_row(struct slots *sl);
void slots_mark(struct slots *sl, uint64_t slot, bool used);          /* must change it */
void slots_mark_used(struct slots *sl, uint64_t first, uint64_t end); /* all must be free */
void slots_mark_free(struct slots *sl, uint64_t first, uint64_t end); /* all must be used */
/* Frees used slots, and notes their groups for slots_take_freed(). */
void slots_release(struct slots *sl, uint64_t first, uint64_t end);
bool slots_is_used(const struct slots *sl, uint64_t slot);
uint64_t slots_groups_count(const struct slots *sl);
/* Of the groups that have at least `least`, a multiple of SLOTS_RANK. Each is rounded down to one. */
uint64_t slots_free_in_groups(const struct slots *sl, uint32_t least);
/* First free slot from `from` on and before `end`, of a group that has at least so many; or `end`. */
uint64_t slots_next_free(const struct slots *sl, uint64_t from, uint64_t end, uint32_t least);
void slots_return(struct slots *sl, uint64_t slot);      /* it becomes free, and that is no news */
bool slots_take_freed(struct slots *sl, uint64_t group); /* was any slot of it? it is forgotten */
void slots_forget_freed(struct slots *sl);

/* The added slots are free. */
void slots_grow(struct slots *sl, uint64_t count);
/* How many bits of a group's bitmap are set. */
uint32_t slots_count_bits(const uint64_t bits[SLOTS_GROUP_WORDS]);
/* Clears the bits of these slots in the bitmap of `group`, as far as they lie in it. */
void slots_clear_bits(uint64_t bits[SLOTS_GROUP_WORDS], uint64_t group, uint64_t first,
                      uint64_t count);
/* Marks the `count` slots in `bits` as used. False: one is in use or beyond the end, and nothing has changed. */
bool slots_use_group(struct slots *sl, uint64_t group, const uint64_t bits[SLOTS_GROUP_WORDS],
                     uint32_t count);
/* Only the whole groups of the range. They may have used slots, or be in a zone already. */
void slots_make_zone(struct slots *sl, uint64_t first, uint64_t end);
/* The first free slot of any zone from `from` on; sl->count: none. */
uint64_t slots_next_in_zone(const struct slots *sl, uint64_t from);
uint64_t slots_bytes(const struct slots *sl); /* of memory */

#endif /* STORE_SPACE_SLOTS_H */
