/* Records where an imported or copied snapshot came from (meta/lineage.h). */

#include <errno.h>

#include "meta/state/state_internal.h"

void apply_snapshot_inherit(struct meta_state *s, const struct meta_command *c,
                            struct meta_result *r)
{
    const struct meta_snapshot_inherit *a = &c->snapshot_inherit;
    struct map_snapshot t;

    if (!state_snapshot_get(s, a->snapshot, &t)) {
        meta_refuse(r, -ENOENT, REASON_SNAPSHOT_MISSING, "there is no snapshot with number %u",
                    a->snapshot);
        return;
    }
    t.lineage = a->lineage;
    t.has_known_origin = a->has_known_origin;
    state_snapshot_put(s, &t);
    r->id = t.id;
}
