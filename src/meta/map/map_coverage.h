/*
 * Measures how redundant a PG is, in places (map_domains.c) and shard positions. Recovery, drains
 * and health checks all decide by map_coverage().
 *
 * The functions that apply commands (meta/apply/) must not use it: every release has to judge a
 * command alike, and earlier releases count members.
 */

#ifndef META_MAP_MAP_COVERAGE_H
#define META_MAP_MAP_COVERAGE_H

#include "meta/map/map.h"

struct map_coverage {
    uint32_t up, down; /* members */
    uint32_t places;   /* that members which are up fill */
    uint32_t missing;  /* places, of the one per replica or shard that the pool asks for */
    uint32_t vacant;   /* replicas or shard positions without a member, up or down */
    uint32_t arriving; /* targets that are not members yet, and are up */
    uint32_t awaited;  /* … and are down */
    uint32_t surplus;  /* a bit for each index of S: unwanted members, of which any one may leave */
};

struct map_coverage map_coverage(const struct map *m, const struct map_pool *pool,
                                 const struct map_pg *g);

/* This non-member would add nothing: members fill its place, and any shard position that it had. */
bool map_pg_supersedes(const struct map *m, const struct map_pool *pool, const struct map_pg *g,
                       uint32_t osd);

/* It serves with all its replicas or shards, wherever they are. That is all that a split or a change of primary needs. */
bool map_pg_is_complete(const struct map *m, const struct map_pool *pool, const struct map_pg *g);

#endif /* META_MAP_MAP_COVERAGE_H */
