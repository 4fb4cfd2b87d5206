/* A small set of OSDs. */

#ifndef OSD_GROUP_H
#define OSD_GROUP_H

#include "base/check.h"
#include "meta/map/map.h"

/* It can hold a PG's in-sync set and its target together. */
struct osd_group {
    uint32_t count;
    uint32_t osds[2 * META_MEMBERS_MAX];
};

static inline bool osd_group_has(const struct osd_group *g, uint32_t osd)
{
    for (uint32_t i = 0; i < g->count; i++) {
        if (g->osds[i] == osd)
            return true;
    }
    return false;
}

static inline void osd_group_add(struct osd_group *g, uint32_t osd)
{
    if (osd_group_has(g, osd))
        return;
    check(g->count < COUNT_OF(g->osds));
    g->osds[g->count++] = osd;
}

#endif /* OSD_GROUP_H */
