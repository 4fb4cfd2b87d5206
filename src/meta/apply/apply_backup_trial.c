/*
 * Records what the voters find when they try a backup target (meta/map/map_backup_trial.h), and
 * decides when each tries again.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/text.h"
#include "meta/state/state_internal.h"

enum { RETRY_FIRST_S = 30, RETRY_DOUBLINGS_MAX = 5 };

void apply_backup_forget_trials(struct meta_state *s, uint32_t target)
{
    uint32_t count;
    uint64_t *ids = state_backup_ids(s, META_TABLE_BACKUP_TRIAL, &count);

    for (uint32_t n = 0; n < count; n++) {
        if (ids[n] >> 32 == target)
            state_backup_delete(s, META_TABLE_BACKUP_TRIAL, ids[n]);
    }
    free(ids);
}

/* Drops the trials of removed nodes. A flaw that is `cured` for one node is likely cured for all,
 * so the others that have it try again at once. */
static void review_trials(struct meta_state *s, uint32_t target, uint32_t cured)
{
    uint32_t count;
    uint64_t *ids = state_backup_ids(s, META_TABLE_BACKUP_TRIAL, &count);
    struct map_backup_trial trial;
    struct state_node node;

    for (uint32_t n = 0; n < count; n++) {
        if (ids[n] >> 32 != target || !state_backup_trial_get(s, ids[n], &trial))
            continue;
        if (!state_node_get(s, (uint32_t)trial.id, &node)) {
            state_backup_delete(s, META_TABLE_BACKUP_TRIAL, trial.id);
        } else if ((trial.flaws & cured) != 0) {
            trial.due_ms = MAP_BACKUP_DUE_NOW;
            state_backup_put(s, META_TABLE_BACKUP_TRIAL, &trial);
        }
    }
    free(ids);
}

void apply_backup_tried(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_backup_tried *a = &c->backup_tried;
    struct map_backup_trial was = {0}, trial = {.id = map_backup_trial_id(a->target, a->node),
                                                .tried_ms = c->time_ms,
                                                .flaws = a->flaws,
                                                .with_lock = a->with_lock};
    struct map_backup_target t;

    if (!state_backup_target_get(s, a->target, &t) || strcmp(t.sealed, a->sealed) != 0) {
        meta_refuse(r, -ESTALE, REASON_CHANGED_MEANWHILE,
                    "the backup target was changed or removed during its trial");
        return;
    }
    const bool is_repeated = state_backup_trial_get(s, trial.id, &was);
    if (trial.flaws != 0) {
        const uint32_t before = is_repeated ? was.failures : 0;
        const uint32_t doublings = before < RETRY_DOUBLINGS_MAX ? before : RETRY_DOUBLINGS_MAX;
        trial.failures = before + 1;
        trial.due_ms = c->time_ms + (RETRY_FIRST_S * UINT64_C(1000) << doublings);
    }
    const uint32_t cured = is_repeated ? was.flaws & ~trial.flaws : 0;
    /* If a job has made this trial, the node's own scratch file is yet to be deleted. */
    if ((cured & 1u << BACKUP_FLAW_DELETE) != 0)
        trial.due_ms = MAP_BACKUP_DUE_NOW;
    str_copy(trial.message, sizeof(trial.message), a->message);
    state_backup_put(s, META_TABLE_BACKUP_TRIAL, &trial);
    review_trials(s, t.id, cured);
}
