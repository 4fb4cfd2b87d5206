/*
 * MIGRATION: only the states that releases 0.1 to 0.4 have left need this, and the first entries of
 * every log. It is the gate between them and everything that serves.
 *
 * The state machine replays all feature levels, but the rest of the program knows only those from
 * META_LEVEL_OLDEST on. So a map of a lower level is *withheld*: no feed and no follower gets it,
 * and meta_map() stays NULL. A node uses it only to find the other nodes.
 *
 * A leader that withholds its map raises the level at once. It waits for no node: those that it
 * is connected to support META_LEVEL_OLDEST, or the handshake would have refused them, and the
 * others have to come back with such a program. What each level once began still follows, since it
 * depends on the map alone: TLS, host keys, sealed secrets and the migration of disks.
 *
 * A leader of release 0.5 does wait for the others. Until it stops waiting, the cluster is *held*,
 * and this program can only say so.
 *
 * Threading: the loop that owns the maps.
 */

#ifndef META_MIGRATE_H
#define META_MIGRATE_H

#include "meta/map/map.h"
#include "meta/problem.h"

/* A zeroed one is ready for use. */
struct migration {
    const struct map *withheld; /* the newest such map; NULL: none, or a later one was published */
    uint32_t held_level;        /* at which the cluster is known to be held; 0: it is not */
    uint64_t warn_ns;           /* when the log may say that again */
};

void migration_deinit(struct migration *g);

/* Every new map passes here. True: it must not be published, and its reference is taken over. */
bool migration_withholds(struct migration *g, const struct map *map);

/* The level that a leader with a withheld map raises the cluster to: META_LEVEL_OLDEST, or
 * `level_max` if the cluster is new. 0: the map is older than the state's `revision`. */
uint32_t migration_next_level(const struct migration *g, uint64_t revision, uint32_t level_max);

/* The withheld map is current, and its leader will not raise the level at once. Warns in the log. */
void migration_note_held(struct migration *g, uint64_t now);

/* False: the cluster is not held. True: `p` says what the operator has to do. */
bool migration_is_held(const struct migration *g, struct problem *p);

#endif /* META_MIGRATE_H */
