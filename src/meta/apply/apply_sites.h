/* Applies the rule for pools on two sites (meta/sites.h) to the changes that primaries propose. */

#ifndef META_APPLY_APPLY_SITES_H
#define META_APPLY_APPLY_SITES_H

#include "meta/sites.h"
#include "meta/state/state_internal.h"

/* The sites of the pool that a command has needed last. Begin with zeros, and end with sites_deinit(). */
struct apply_sites {
    bool has_sites;
    struct sites sites;
};

/* The member that is to lead in place of a SHRINK or ACTIVATE, if that fits otherwise. 0: none. */
uint32_t apply_sites_successor(struct meta_state *s, struct apply_sites *cache,
                               const struct map_pg *g, const struct meta_pg_change *c);

#endif /* META_APPLY_APPLY_SITES_H */
