/*
 * The two workers of the background scrub. One checks a group of slots against its checksums, and
 * the other finds the bad blocks in groups that failed. scrub.c sets their pace. Each step does a
 * limited amount of work, and starts at most one read.
 */

#ifndef STORE_SCRUB_SCRUB_H
#define STORE_SCRUB_SCRUB_H

#include "store/paged/space.h"

enum scrub_progress {
    SCRUB_WAITS,     /* the task will be woken; earlier steps do no harm */
    SCRUB_CONTINUES, /* take another step soon */
    SCRUB_ENDED,
};

/* ---- scrub_group.c: reads a group in disk order, and compares it with its sums ---- */

struct group_check *group_check_new(struct store *s, struct task *wake);
void group_check_free(struct group_check *c);
void group_check_begin(struct group_check *c, const struct space_group *group);
/* Adds the blocks that it has asked the device for. */
enum scrub_progress group_check_step(struct group_check *c, uint32_t *blocks);
/* After the end. False: something in the group is corrupt or unreadable. */
bool group_check_matches(const struct group_check *c);

/* ---- scrub_locate.c: finds and reports the bad blocks and pages of some groups, in one walk of the index ---- */

/* `groups` are slots divided by SLOTS_GROUP. They are freed with the search. */
struct locate *locate_new(struct store *s, struct task *wake, uint64_t *groups, uint64_t count);
void locate_free(struct locate *l); /* NULL is fine */
enum scrub_progress locate_step(struct locate *l, uint32_t *blocks);

#endif /* STORE_SCRUB_SCRUB_H */
