/*
 * Updates the state when data is lost. If a pool has lost data, unfinished copies, restores and
 * conversions into it are no longer trusted. If cached writes were lost, an earlier mute of that
 * health warning ends.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "meta/apply/apply_loss_record.h"
#include "meta/level_replay.h"
#include "meta/loss.h"
#include "meta/missed.h"
#include "meta/record_kind.h"
#include "meta/state/state_internal.h"

void apply_loss_in_pool(struct meta_state *s, uint32_t pool)
{
    char name[META_NAME_MAX], value[24];
    struct map_setting t;

    apply_convert_data_is_lost(s, pool);
    apply_move_data_is_lost(s, pool);
    if (s->cluster.feature_level < META_LEVEL_JOBS)
        return;
    apply_copy_data_is_lost(s, pool);
    apply_restore_data_is_lost(s, pool);
    pool_loss_setting(pool, name);
    snprintf(value, sizeof(value), "%llu",
             state_setting_by_name(s, name, &t) ? strtoull(t.value, NULL, 10) + 1 : 1);
    apply_setting_put(s, &(struct meta_setting_set){.name = name, .value = value}, 0);
}

/* Primaries expel members that have answered. Only `pool accept-loss` expels one that a PG in doubt waits for. */
void apply_loss_by_expulsion(struct meta_state *s, const struct map_pg *g, uint32_t expelled)
{
    struct meta_row report;
    struct map_osd o;

    if (s->cluster.feature_level >= META_LEVEL_JOBS && state_osd_get(s, expelled, &o) && !o.up &&
        apply_loss_record_get(s, META_TABLE_DOUBT, g->id, &report))
        apply_loss_in_pool(s, (uint32_t)(g->id >> 32));
}

bool apply_has_missed_objects(struct meta_state *s, const struct map_pg *g)
{
    const uint64_t accepted = acceptance_id((uint32_t)(g->id >> 32), LOSS_OF_MISSED);
    struct meta_row row;

    if (s->cluster.feature_level < META_LEVEL_RETURNS || g->holders_count == 0)
        return false;
    const uint64_t acceptance =
        apply_loss_record_get(s, META_TABLE_ACCEPTANCE, accepted, &row) ? row.acceptance.stamp : 0;
    for (uint8_t i = 0; i < g->holders_count; i++) {
        const struct missed_record *r = &row.missed;
        if (apply_loss_record_get(s, META_TABLE_MISSED, missed_id(g->id, g->holders[i]), &row) &&
            (map_pg_has(g, r->osd) || r->hold.witnesses != 0) && !missed_is_accepted(r, acceptance))
            return true;
    }
    return false;
}

/* A mute that was set while there was nothing to hide has the count 0, and is meant for what comes. */
static void unmute_writes_lost(struct meta_state *s)
{
    struct map_setting mute;

    if (state_setting_by_name(s, MUTE_SETTING_PREFIX "WRITES_LOST", &mute) &&
        strcmp(mute.value, "0") != 0)
        state_setting_delete(s, mute.id);
}

void apply_loss_report(struct meta_state *s, const char *name)
{
    const struct meta_record_kind *kind = meta_record_kind_of(name);
    const uint32_t pool = (uint32_t)meta_record_subject_id(name, SUBJECT_POOL);

    if (s->cluster.feature_level < kind->trigger_level)
        return;
    if (kind->trigger == TRIGGER_POOL_LOSS && pool != 0)
        apply_loss_in_pool(s, pool);
    else if (kind->trigger == TRIGGER_UNMUTE_WRITES_LOST)
        unmute_writes_lost(s);
}
