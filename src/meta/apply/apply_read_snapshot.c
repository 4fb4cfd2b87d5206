/*
 * Ties each read snapshot (meta/read_snapshot.h) to its client. It is taken only for a live client
 * that can expire, and is deleted by the command that ends that client. So none outlives a command
 * that was killed.
 */

#include <stdlib.h>

#include "base/mutant.h"
#include "meta/level.h"
#include "meta/read_snapshot.h"
#include "meta/state/state_internal.h"

bool apply_read_snapshot_has_reader(struct meta_state *s, const char *name)
{
    const uint64_t id = read_snapshot_client(name);
    struct state_client client;

    return s->cluster.feature_level >= META_LEVEL_LINEAGE && state_client_get(s, id, &client) &&
           client.map.can_expire && !client.map.is_expired && !client.map.fenced;
}

void apply_read_snapshots_drop(struct meta_state *s, uint64_t client)
{
    struct map_snapshot t;
    uint32_t count;

    if (s->cluster.feature_level < META_LEVEL_LINEAGE || !RULE(read_snapshot_ends))
        return;
    uint64_t *ids = state_snapshots_like(s, READ_SNAPSHOT_PREFIX, &count);
    for (uint32_t n = 0; n < count; n++) {
        if (state_snapshot_get(s, (uint32_t)ids[n], &t) && read_snapshot_client(t.name) == client)
            apply_snapshot_delete(s, &(struct meta_command){.snapshot_delete.snapshot = t.id},
                                  &(struct meta_result){0});
    }
    free(ids);
}

bool apply_snapshots_are_at_limit(struct meta_state *s, const char *name)
{
    const uint32_t total = state_count(s, META_TABLE_SNAPSHOT);
    uint32_t exempt = 0;

    if (total >= META_SNAPSHOTS_MAX && read_snapshot_client(name) == 0)
        free(state_snapshots_like(s, READ_SNAPSHOT_PREFIX, &exempt));
    return total - exempt >= META_SNAPSHOTS_MAX;
}
