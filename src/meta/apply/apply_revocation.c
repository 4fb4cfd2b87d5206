/*
 * Remembers that the grants of an image or a volume have changed, for longer than it exists. A
 * restore of one that was deleted since can then tell whether the access rules or exports in a
 * restore point were still in force (backup/cluster/rights.h).
 *
 * Each backup target has a summary of constant size: a bit that the image shares with others, and
 * the target's last run. So the summary may accuse an image wrongly, but it misses none.
 */

#include <stdlib.h>
#include <string.h>

#include "base/mutant.h"
#include "meta/level.h"
#include "meta/state/state_internal.h"

static void record(struct meta_state *s, uint64_t bit)
{
    struct map_backup_target t;
    uint32_t count;

    if (s->cluster.feature_level < META_LEVEL_REVIVAL || !RULE(revocations_are_recorded))
        return;
    uint64_t *ids = state_backup_ids(s, META_TABLE_BACKUP_TARGET, &count);
    for (uint32_t n = 0; n < count && state_backup_target_get(s, (uint32_t)ids[n], &t); n++) {
        if (t.run_last == 0 || ((t.revoked_images & bit) != 0 && t.revoked_run == t.run_last))
            continue;
        t.revoked_images |= bit;
        t.revoked_run = t.run_last;
        state_backup_put(s, META_TABLE_BACKUP_TARGET, &t);
    }
    free(ids);
}

void apply_revocation_note(struct meta_state *s, uint64_t image)
{
    struct map_image i;
    struct map_note n;

    if (!state_image_get(s, image, &i) || map_image_is_backup_copy(&i))
        return;
    state_note_get(s, image, &n);
    const uint32_t number = (uint32_t)(n.first_id != 0 ? n.first_id : image);
    record(s, map_backup_image_bit(i.volume != 0 ? i.volume : number, i.volume != 0));
}

static bool is_overruled(const struct map_export *old, const struct map_export *e)
{
    return old->id == e->id ? !map_exports_are_alike(old, e) : old->network.bits < e->network.bits;
}

void apply_revocation_note_export(struct meta_state *s, const struct map_export *e, bool is_removed)
{
    uint32_t count;
    uint64_t *ids = state_exports_of(s, e->volume, &count);
    struct map_export old;
    bool is_revocation = is_removed;

    for (uint32_t n = 0; n < count && !is_revocation; n++)
        is_revocation = state_export_get(s, (uint32_t)ids[n], &old) && is_overruled(&old, e);
    free(ids);
    if (is_revocation)
        record(s, map_backup_image_bit(e->volume, true));
}
