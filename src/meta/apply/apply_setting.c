/*
 * Commands about settings, which are named text values for the whole cluster, and about the log of
 * recent events.
 *
 * Events are recorded after the fact, by the leader or by the node that handled the change. An
 * ongoing event has a name, so two leaders cannot record it twice.
 */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"
#include "meta/apply/apply_rule.h"
#include "meta/level5_records.h"
#include "meta/record_kind.h"
#include "meta/state/state_internal.h"

/* ---- Settings ---- */

uint64_t apply_config(struct meta_state *s, enum setting_id id)
{
    char name[META_NAME_MAX];
    struct map_setting t;
    uint64_t value;

    setting_key(id, name, sizeof(name));
    return state_setting_by_name(s, name, &t) && setting_parse(&settings[id], t.value, &value)
               ? value
               : settings[id].usual;
}

bool apply_sets_config(const char *setting, enum setting_id id)
{
    char name[META_NAME_MAX];

    setting_key(id, name, sizeof(name));
    return strcmp(setting, name) == 0;
}

static void forget_ended(struct meta_state *s, uint64_t time_ms)
{
    uint32_t count;
    uint64_t *ids = state_settings_ended(s, time_ms, &count);

    for (uint32_t i = 0; i < count; i++)
        state_setting_delete(s, (uint32_t)ids[i]);
    free(ids);
}

/* Each kind has its own quota, and expired records do not count. Names are counted up to their first
 * separator, so that unknown kinds have separate quotas too. */
static bool has_room(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_setting_set *a = &c->setting_set;
    const struct meta_record_kind *kind = meta_record_kind_of(a->name);
    char prefix[META_NAME_MAX];

    snprintf(prefix, sizeof(prefix), "%.*s", (int)strcspn(a->name, "./") + 1, a->name);
    if (state_settings_like(s, prefix, c->time_ms) < kind->max)
        return true;
    if (kind->ends == ENDS_WITH_IMAGE)
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED,
                    "images have at most %u rules in total, including those in the trash (skerry "
                    "trash purge)",
                    kind->max);
    else
        meta_refuse(r, -ENOSPC, REASON_LIMIT_REACHED,
                    "the limit on settings like %.60s has been reached", a->name);
    return false;
}

uint32_t apply_setting_put(struct meta_state *s, const struct meta_setting_set *a, uint64_t time_ms)
{
    struct map_setting t;

#ifdef SKERRY_MARKS /* In the simulator, no later release writes records. */
    check(meta_record_is_known(a->name));
#endif
    if (!state_setting_by_name(s, a->name, &t))
        t.id = state_setting_last(s) + 1;
    memset(t.name, 0, sizeof(t.name));
    memset(t.value, 0, sizeof(t.value));
    str_copy(t.name, sizeof(t.name), a->name);
    str_copy(t.value, sizeof(t.value), a->value);
    t.until_ms = a->until_ms;
    state_setting_put(s, &t);
    forget_ended(s, time_ms);
    return t.id;
}

/* The record would end with its image, which is already deleted, or was converted to another ID. */
static bool is_orphan(struct meta_state *s, const char *name)
{
    struct map_image i;

    return meta_record_kind_of(name)->ends == ENDS_WITH_IMAGE &&
           !state_image_get(s, meta_record_subject_id(name, SUBJECT_IMAGE), &i);
}

void apply_setting_set(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_setting_set *a = &c->setting_set;
    struct map_setting t;
    bool is_there = state_setting_by_name(s, a->name, &t);
    const char *slash = strchr(a->name, '/'); /* after the row's kind, as in user/ann */

    if (apply_rule_setting(s, c, r) || apply_level5_late_setting(s, c, r))
        return;
    if (!name_is_valid(a->name))
        meta_refuse(r, -EINVAL, REASON_NAME_NOT_VALID, "not a valid name for a setting");
    else if (!is_there && is_orphan(s, a->name))
        meta_refuse(r, -ENOENT, REASON_CHANGED_MEANWHILE,
                    "the image was deleted or has moved meanwhile");
    else if (!is_there && a->value[0] != '\0' && !has_room(s, c, r))
        return;
    else if (a->is_new && is_there && (t.until_ms == 0 || t.until_ms > c->time_ms))
        meta_refuse(r, -EEXIST, REASON_NAME_TAKEN, "%.100s already exists",
                    slash != NULL ? slash + 1 : a->name);
    else if (a->was[0] != '\0' && (!is_there || strcmp(t.value, a->was) != 0))
        meta_refuse(r, -ESTALE, REASON_CHANGED_MEANWHILE, "%.100s has changed meanwhile", a->name);
    if (r->code != 0 || !apply_copy_allows_setting(s, c, r))
        return;
    if (apply_sets_config(a->name, SETTING_TRASH_KEEP))
        apply_trash_keep_promises(s);
    if (a->value[0] == '\0') {
        r->id = is_there ? t.id : 0;
        if (is_there)
            state_setting_delete(s, t.id);
        forget_ended(s, c->time_ms);
    } else {
        r->id = apply_setting_put(s, a, c->time_ms);
        apply_scope_check_user(s, (uint32_t)r->id);
        apply_loss_report(s, a->name);
    }
}

/* ---- Events ---- */

static void forget_old(struct meta_state *s, bool is_everyday)
{
    uint32_t count;
    uint64_t *ids = state_events_old(s, is_everyday, META_EVENTS_KEPT, &count);

    for (uint32_t i = 0; i < count; i++)
        state_event_delete(s, (uint32_t)ids[i]);
    free(ids);
}

/* Two leaders, one after the other, may both say that something has begun. */
void apply_event_add(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_event_add *a = &c->event_add;
    struct map_event e;

    if (a->is_ongoing && state_event_open(s, a->name, &e)) {
        r->id = e.id;
        return;
    }
    e = (struct map_event){.id = state_event_last(s) + 1, .begun_ms = c->time_ms};
    e.ended_ms = a->is_ongoing ? 0 : c->time_ms;
    str_copy(e.name, sizeof(e.name), a->name);
    str_copy(e.text, sizeof(e.text), a->text);
    str_copy(e.by, sizeof(e.by), a->by);
    state_event_put(s, &e);
    forget_old(s, strcmp(e.name, META_EVENT_EVERYDAY) == 0);
    r->id = e.id;
}

void apply_event_end(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_event e;

    if (!state_event_open(s, c->event_end.name, &e))
        return;
    e.ended_ms = c->time_ms > e.begun_ms ? c->time_ms : e.begun_ms + 1;
    state_event_put(s, &e);
    r->id = e.id;
}
