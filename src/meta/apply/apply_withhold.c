/* Records the steps that are withheld from disks which are nearly full (meta/leader/withhold.h). */

#include "meta/state/state_internal.h"

void apply_osds_withhold(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_withheld *first = c->osds_withhold.osds;
    const uint32_t count = c->osds_withhold.osds_count;
    struct map_osd o;

    for (uint32_t i = 0; i < count; i++) {
        if (!state_osd_get(s, first[i].osd, &o) || o.withheld != first[i].was)
            return;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (!state_osd_get(s, first[i].osd, &o) || o.withheld == first[i].steps)
            continue;
        o.withheld = (uint16_t)first[i].steps;
        state_osd_put(s, &o);
        r->id++;
    }
}
