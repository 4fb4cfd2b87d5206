/*
 * Keeps a pool that spans two sites on one of them when the link between them fails (R18 in
 * docs/design/DESIGN.md).
 *
 * A pool *has sites* if its disks lie in exactly two failure domains, and one domain alone holds
 * min_size members of a PG. Either site could then continue each PG without the other. An image needs
 * all PGs, so they must all choose alike. The *preferred site* is a function of the cluster state:
 *
 *   1. the site that could not serve fewer PGs, even with the targets that are up;
 *   2. else the site with fewer PGs that need such a target to catch up first;
 *   3. else the site with more of the pool's lead disks;
 *   4. else the first by name.
 *
 * A PG that has left one site counts against that site, so the first such PG settles the choice until
 * it is complete again. Nothing has to be recorded or revoked.
 *
 * Apply decides by these functions, so changing a result needs a new feature level (M20 in README.md).
 *
 * Pure. Threading: any. Memory: sites_deinit() frees what sites_init() allocates.
 */

#ifndef META_SITES_H
#define META_SITES_H

#include "meta/map/map.h"

enum {
    SITES = 2,
    SITE_NONE = SITES, /* of a witness */
    /* The preferred site gets a PG this often between two activations. Then the other site may serve it. */
    SITES_TURNS_MAX = 3,
};

struct sites {
    uint32_t pool, min_size, domain;
    struct site {
        char location[META_NAME_MAX]; /* of one of its nodes */
        uint32_t lead_osds;
        uint32_t pgs_unserved, pgs_behind;
    } site[SITES];
    struct sites_osd {
        uint32_t node;
        uint32_t site; /* SITE_NONE also if it is down */
    } * osds;          /* by ID */
    uint32_t osds_size;
};

/* A cheap test that every pool with sites passes. */
bool sites_are_possible(const struct map_pool *pool);

/* Reads only the nodes and OSDs of `map`. False: the pool has no sites, and nothing is to be freed. */
bool sites_init(struct sites *s, const struct map *map, const struct map_pool *pool);
void sites_deinit(struct sites *s);

/* Call this for each PG of the pool, before sites_preferred() or sites_successor(). */
void sites_count_pg(struct sites *s, const struct map_pg *g);

uint32_t sites_preferred(const struct sites *s);
uint32_t sites_find(const struct sites *s, const char *location);
uint32_t sites_of_osd(const struct sites *s, uint32_t osd);

/* The primary of `g` proposes `set` as the in-sync set. Returns a member in the preferred site that is
 * to lead instead, or 0 if the proposal may stand. */
uint32_t sites_successor(const struct sites *s, const struct map_pg *g, const uint32_t *set,
                         uint32_t count);

#endif /* META_SITES_H */
