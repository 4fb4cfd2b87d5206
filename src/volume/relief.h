/*
 * Relieves disks that are nearly full: searches for new steps (meta/leader/withhold.h), and records
 * them in the state, where placement reads them.
 *
 * Every node polls the disks (room.h), so the search needs no reports of its own. It runs on one
 * node, that of the first OSD which is up. All that it decides by is in the map and the polls, so
 * another node can take over at any time. If two nodes search at once, the state takes only the
 * steps of the first.
 *
 *     IDLE -> SEARCHING -> RECORDING -> IDLE
 *                 '---------------------^    nothing better was found
 *
 * Threading: the first loop of the volumes. A search pauses between its trials.
 */

#ifndef VOLUME_RELIEF_H
#define VOLUME_RELIEF_H

#include "meta/leader/withhold.h"
#include "meta/meta.h"
#include "volume/room.h"

enum relief_state { RELIEF_IDLE, RELIEF_SEARCHING, RELIEF_RECORDING };

struct relief {
    const struct room *room;
    struct meta_access *meta;
    uint32_t node;

    /* Private. */
    enum relief_state state;
    struct loop_timer timer;
    struct withhold_model model;
    struct withhold_search *search;
    enum withhold_goal goal;
    bool was_crowded;    /* the last look found a disk to relieve */
    uint32_t failures;   /* searches in a row that relieved no disk */
    uint32_t relapses;   /* how often disks had to be relieved again after a release */
    uint64_t relieve_ns; /* no search with that goal begins earlier */
    uint64_t release_ns;
    uint64_t released_ns; /* when the last decision was made, if it was a release; else 0 */
    uint64_t relapsed_ns;
    struct meta_call call;
    struct meta_withheld *changes;
    uint32_t changes_count, changes_sent;
};

void relief_open(struct relief *r, const struct room *room, struct meta_access *meta,
                 uint32_t node);
void relief_close(struct relief *r); /* its loop is dead */

/* ---- The model (relief_model.c). Pure. ---- */

/* False if no disk is nearly full and no PG is moving, so that a model would show nothing to relieve. */
bool relief_may_be_needed(const struct room_table *t, const struct map *map);
void relief_model(const struct room_table *t, const struct map *map, struct withhold_model *out);

#endif /* VOLUME_RELIEF_H */
