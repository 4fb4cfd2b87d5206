/*
 * Teams, a part of the planner (placement.h). A *team* is a set of OSDs that hold the same PGs.
 *
 * With few teams an OSD has few partners, so its messages share sends, and few combinations of
 * failed disks lose data. But a rebuild reads only from the lost disk's partners, so each OSD is
 * meant to be in a certain number of teams, of about equal size.
 *
 * Teams are not stored: they are whatever PGs have equal targets. Small changes split them, since
 * every OSD has to give or take a little. They have *drifted* when that has gone too far.
 */

#ifndef META_LEADER_TEAMS_H
#define META_LEADER_TEAMS_H

#include "meta/leader/placement_internal.h"

/* ---- Which teams there are (teams.c) ---- */

struct team {
    uint64_t key;   /* the sum of its members' hashes */
    uint32_t size;  /* PGs; 0: it has lost them all */
    uint32_t first; /* of these, which has its members; the others follow by `next` */
};

struct teams {
    struct placement *p;
    struct team *all;
    uint32_t count, size;
    uint32_t *next;  /* by PG */
    uint32_t *slots; /* a hash table of twice `size`: indexes into all[], plus 1 */
};

/* Groups the PGs as they are, also those that lack members. */
void teams_init(struct teams *t, struct placement *p);
void teams_deinit(struct teams *t);
/* PGs in the team with this key, if there is one. */
uint32_t teams_size_of(const struct teams *t, uint64_t key);
/* In `pgs` PGs of all[team], `osd` joins in place of `leaver` (NONE: in addition). */
void teams_move(struct teams *t, uint32_t team, uint32_t pgs, uint32_t osd, int32_t leaver);

struct teams_shape {
    uint32_t count;
    uint32_t
        largest; /* the largest team of any OSD, in percent of what one of its teams should be */
};

struct teams_shape teams_measure(struct placement *p);
/* Would `fresh` be a clear improvement? */
bool teams_are_worse(struct teams_shape now, struct teams_shape fresh);
/* Is it worth moving data for that, unasked? The second is a cheap test that comes first. */
bool teams_have_drifted(const struct layout *l, struct teams_shape now, struct teams_shape fresh);
bool teams_may_have_drifted(const struct layout *l, struct teams_shape now);

/* ---- Changing them ---- */

/* Replaces all teams, keeping large ones where it can. A few PGs may be left without members (teams_form.c). */
void teams_form(struct placement *p);

/* Fills gaps and brings OSDs into their bands, as far as direct moves of groups of PGs can (teams_adjust.c). */
void teams_adjust(struct placement *p);

#endif /* META_LEADER_TEAMS_H */
