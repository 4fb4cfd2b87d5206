/* The state machine's handling of loss records as release 0.5 stores them (meta/level5_records.h). */

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "meta/apply/apply_loss_record.h"
#include "meta/level5_records.h"
#include "meta/missed.h"
#include "meta/record_kind.h"

void apply_level5_read(struct meta_state *s, enum meta_table table, uint64_t key,
                       struct meta_row *out)
{
    const struct meta_row absent = {.table = table, .key = key};
    const struct map_setting named = level5_encode(&absent);
    struct map_setting t;

    if (!state_setting_by_name(s, named.name, &t) || !level5_decode(t.name, t.value, out))
        *out = absent;
}

/* A pool's count of losses stays a setting, but from now on it ends with the pool too. */
static bool is_orphaned_count(struct meta_state *s, const char *name)
{
    const uint32_t pool = (uint32_t)meta_record_subject_id(name, SUBJECT_POOL);

    return meta_record_kind_of(name)->ends == ENDS_WITH_POOL &&
           !state_pool_get(s, pool, &(struct map_pool){0});
}

void apply_level5_convert(struct meta_state *s)
{
    struct meta_row setting, record;
    uint32_t count;
    uint64_t *ids = state_keys_between(s, META_TABLE_SETTING, 0, UINT32_MAX, &count);

    for (uint32_t i = 0; i < count; i++) {
        const struct map_setting *t = &setting.setting;
        state_row_read(s, META_TABLE_SETTING, ids[i], &setting);
        check(setting.present);
        if (level5_decode(t->name, t->value, &record))
            apply_loss_record_store(s, &record);
        if (level5_is_record(t->name) || is_orphaned_count(s, t->name))
            state_setting_delete(s, t->id);
    }
    free(ids);
}

bool apply_level5_late_setting(struct meta_state *s, const struct meta_command *c,
                               struct meta_result *r)
{
    const struct meta_setting_set *a = &c->setting_set;
    struct meta_row record, was;

    if (level5_is_in_force(s->cluster.feature_level) || !level5_is_record(a->name))
        return false;
    if (!level5_decode(a->name, a->value, &record) || !level5_decode(a->name, a->was, &was))
        meta_refuse(r, -EINVAL, REASON_ARGUMENT_NOT_VALID, "not a valid record of lost data");
    else
        apply_loss_record_change(
            s, &record,
            missed_digest(was.table == META_TABLE_MISSED && was.present ? &was.missed : NULL), r);
    return true;
}
