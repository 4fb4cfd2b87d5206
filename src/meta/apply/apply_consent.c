/*
 * Describes what a command would destroy (meta/consent.h), and refuses it unless its sender has
 * accepted that. This runs in the same step as the command, so nothing can change in between.
 *
 * A command whose subject is missing destroys nothing here: its own apply function refuses it.
 */

#include <errno.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/plural.h"
#include "base/pool.h"
#include "base/text.h"
#include "meta/consent.h"
#include "meta/property.h"
#include "meta/retention.h"
#include "meta/state/state_internal.h"

enum { SIZE_TEXT = 32, DAY_S = 24 * 3600 };

/* ---- Images ---- */

/* Returns the end of a sentence about a change that disconnects the image's clients. */
static const char *cover_image(struct meta_state *s, const struct map_image *i,
                               struct consent_loss *loss)
{
    uint32_t sessions = 0;

    free(state_sessions_of(s, i->id, SESSION_READ_ONLY, &sessions));
    loss->is_requested = true;
    consent_cover(loss, i->id);
    consent_cover(loss, i->size);
    consent_cover(loss, sessions > 0);
    return sessions > 0 ? ", although it is in use" : "";
}

static void describe_deletion(struct meta_state *s, const char *name, bool wants_trash,
                              struct consent_loss *loss)
{
    const uint64_t keep_ns = wants_trash ? apply_config(s, SETTING_TRASH_KEEP) : 0;
    const uint64_t day_ns = DAY_S * NS_PER_S;
    char keep[SETTING_TEXT_MAX];
    struct map_image i;

    if (!apply_image_subject(s, name, &i) || i.volume != 0)
        return;
    const char *in_use = cover_image(s, &i, loss);
    consent_cover(loss, keep_ns);
    if (keep_ns == 0) {
        consent_describe(loss, "deleting image %.64s destroys its data%s", i.name, in_use);
        return;
    }
    if (keep_ns % day_ns == 0)
        snprintf(keep, sizeof(keep), "%u %s", COUNTED((uint32_t)(keep_ns / day_ns), "day"));
    else
        setting_format(&settings[SETTING_TRASH_KEEP], keep_ns, keep, sizeof(keep));
    consent_describe(loss, "deleting image %.64s moves it to the trash for %s%s", i.name, keep,
                     in_use);
}

static void describe_shrink(struct meta_state *s, const struct meta_image_change *a,
                            struct consent_loss *loss)
{
    char before[SIZE_TEXT], after[SIZE_TEXT];
    struct map_image i;

    if (!a->may_shrink || !state_image_get(s, a->image, &i) || a->size == 0 || a->size >= i.size)
        return;
    const char *in_use = cover_image(s, &i, loss);
    consent_cover(loss, a->size);
    size_to_str(i.size, before, sizeof(before));
    size_to_str(a->size, after, sizeof(after));
    consent_describe(loss, "shrinking %.48s from %s to %s destroys the data beyond that%s", i.name,
                     before, after, in_use);
}

static void describe_rollback(struct meta_state *s, const struct meta_image_rollback *a,
                              struct consent_loss *loss)
{
    char before[SIZE_TEXT], after[SIZE_TEXT], resize[3 * SIZE_TEXT] = "";
    struct map_snapshot t;
    struct map_image i;

    if (a->snapshot > UINT32_MAX || !state_snapshot_get(s, (uint32_t)a->snapshot, &t) ||
        !state_image_get(s, t.image, &i))
        return;
    const char *in_use = cover_image(s, &i, loss);
    consent_cover(loss, t.id);
    size_to_str(i.size, before, sizeof(before));
    size_to_str(t.size, after, sizeof(after));
    if (t.size != i.size)
        snprintf(resize, sizeof(resize), ", and resizes the image from %s to %s", before, after);
    consent_describe(loss, "a rollback to %.32s destroys what was written since%s%s", t.name,
                     resize, in_use);
}

/* ---- Snapshot schedules ---- */

/* How far back a schedule's snapshots reach. */
static uint64_t schedule_span_s(const struct map_note *n)
{
    return (uint64_t)n->every_s * n->keep;
}

/* A shorter interval pushes old snapshots out, just as a lower number does. */
static void describe_schedule(struct meta_state *s, const struct meta_command *c,
                              struct consent_loss *loss)
{
    const struct meta_image_update *u = &c->image_update;
    char newest[META_NAME_MAX] = "";
    uint32_t count, newer = 0, lost = 0;
    struct map_note before;
    struct map_volume v;
    struct map_image i;

    if (!apply_image_subject(s, u->name, &i) || !state_note_get(s, i.id, &before))
        return;
    struct map_note after = before;
    for (uint32_t n = 0; n < u->properties_count; n++)
        property_set(&u->properties[n], &after);
    if (before.every_s == 0 || schedule_span_s(&after) == 0)
        return;
    const bool is_shorter = schedule_span_s(&after) < schedule_span_s(&before);
    uint64_t *ids = state_snapshots_list(s, i.id, &count);
    for (uint32_t n = count; n > 0; n--) {
        struct map_snapshot t;
        if (!state_snapshot_get(s, (uint32_t)ids[n - 1], &t) || !t.is_scheduled)
            continue;
        const bool is_surplus = ++newer > after.keep && after.keep < before.keep;
        const bool is_too_old = is_shorter && t.made_ms < c->time_ms &&
                                (c->time_ms - t.made_ms) / 1000 > schedule_span_s(&after);
        if (!is_surplus && !is_too_old)
            continue;
        if (lost++ == 0)
            str_copy(newest, sizeof(newest), t.name);
        consent_cover(loss, t.id);
    }
    free(ids);
    if (lost > 0)
        consent_describe(loss, "this schedule deletes %u scheduled %s of %.64s, up to %.32s",
                         COUNTED(lost, "snapshot"), apply_image_title(s, &i, &v), newest);
}

/* ---- Pools and settings ---- */

static void describe_replicas(struct meta_state *s, uint32_t pool, uint32_t replicas,
                              struct consent_loss *loss)
{
    struct map_pool p;

    if (replicas == 0 || !state_pool_get(s, pool, &p) || replicas >= p.replicas)
        return;
    loss->is_requested = state_images_of(s, p.id) == 0;
    consent_cover(loss, p.id);
    consent_cover(loss, p.replicas);
    consent_cover(loss, replicas);
    consent_describe(loss, "this deletes %u of the %u replicas of pool %.64s, which then %s",
                     p.replicas - replicas, p.replicas, p.name,
                     replicas == 1 ? "loses data with any disk" : "survives fewer failures");
}

static void describe_setting(struct meta_state *s, const struct meta_setting_set *a,
                             struct consent_loss *loss)
{
    uint64_t day_ns;

    if (!apply_sets_config(a->name, SETTING_S3_LIFECYCLE_DAY) ||
        !setting_parse(&settings[SETTING_S3_LIFECYCLE_DAY], a->value, &day_ns) ||
        day_ns >= apply_config(s, SETTING_S3_LIFECYCLE_DAY))
        return;
    consent_cover(loss, day_ns);
    consent_describe(loss,
                     "with a day of %.20s, the lifecycle rules of all buckets delete objects early",
                     a->value);
}

/* ---- The retention of backups ---- */

/* False: the job's specification has no rules, so it keeps every point. */
static bool retention_of_spec(const char *spec, struct retention *out)
{
    json_t *root = json_loads(spec, 0, NULL);
    const char *keep = json_string_value(json_object_get(root, "keep"));
    const bool has_rules = keep != NULL && retention_parse(keep, out) == NULL;

    json_decref(root);
    return has_rules;
}

/* Returns a flag for each point, which the caller frees. As when a worker prunes, the rules apply to
 * all points, and again to the intact ones. */
static bool *points_kept(const char *spec, const struct map_backup_point *points, uint32_t count)
{
    bool *is_kept = mem_zalloc(count * sizeof(*is_kept));
    bool *is_kept_intact = mem_zalloc(count * sizeof(*is_kept_intact));
    int64_t *times = mem_zalloc(count * sizeof(*times));
    struct retention rules = {.counts[RETENTION_LAST] = count}, parsed;
    uint32_t intact = 0;

    if (retention_of_spec(spec, &parsed))
        rules = parsed;
    for (uint32_t n = 0; n < count; n++)
        times[n] = (int64_t)points[n].time_ms;
    retention_select(&rules, times, count, is_kept);
    for (uint32_t n = 0; n < count; n++) {
        if (!points[n].is_damaged)
            times[intact++] = times[n];
    }
    retention_select(&rules, times, intact, is_kept_intact);
    for (uint32_t n = 0, k = 0; n < count; n++) {
        if (!points[n].is_damaged)
            is_kept[n] |= is_kept_intact[k++];
    }
    free(times);
    free(is_kept_intact);
    return is_kept;
}

/* A new schedule makes a point at once, and then deletes those that its rules do not keep. */
static void describe_retention(struct meta_state *s, const struct meta_command *c,
                               struct consent_loss *loss)
{
    const struct meta_backup_job_add *a = &c->backup_job_add;
    uint32_t all, count = 0, lost = 0, newest = 0;
    struct map_backup_target t;
    struct map_backup_job j;

    if (a->kind != MAP_BACKUP_RUN || a->every_s == 0 || !apply_backup_target(s, a->target, &t))
        return;
    uint64_t *ids = state_backup_ids(s, META_TABLE_BACKUP_POINT, &all);
    struct map_backup_point *points = mem_zalloc((all + 1) * sizeof(*points));
    for (uint32_t n = 0; n < all; n++)
        count += ids[n] >> 32 == t.id && state_backup_point_get(s, ids[n], &points[count]);
    points[count] = (struct map_backup_point){.time_ms = c->time_ms};
    bool *before =
        points_kept(apply_backup_schedule(s, t.id, &j) ? j.spec : "{}", points, count + 1);
    bool *after = points_kept(a->spec, points, count + 1);
    for (uint32_t n = 0; n < count; n++) {
        if (!before[n] || after[n])
            continue;
        lost++;
        newest = (uint32_t)points[n].id;
        consent_cover(loss, points[n].id);
    }
    if (lost > 0)
        consent_describe(loss,
                         "this schedule deletes %u of the %u restore %s of %.64s, up to point %u",
                         lost, COUNTED(count, "point"), t.name, newest);
    free(after);
    free(before);
    free(points);
    free(ids);
}

/* ---- The decision ---- */

static void describe(struct meta_state *s, const struct meta_command *c, struct consent_loss *loss)
{
    if (c->kind == META_IMAGE_TRASH)
        describe_deletion(s, c->image_trash.name, true, loss);
    else if (c->kind == META_IMAGE_DELETE)
        describe_deletion(s, c->image_delete.name, false, loss);
    else if (c->kind == META_IMAGE_RETIRE) /* a hidden parent cannot be restored */
        describe_deletion(s, c->image_retire.name,
                          (c->image_retire.flags &
                           (META_RETIRE_TO_TRASH | META_RETIRE_ANY_ORDER)) == META_RETIRE_TO_TRASH,
                          loss);
    else if (c->kind == META_IMAGE_CHANGE)
        describe_shrink(s, &c->image_change, loss);
    else if (c->kind == META_IMAGE_ROLLBACK)
        describe_rollback(s, &c->image_rollback, loss);
    else if (c->kind == META_IMAGE_UPDATE)
        describe_schedule(s, c, loss);
    else if (c->kind == META_POOL_SET)
        describe_replicas(s, c->pool_set.pool, c->pool_set.replicas, loss);
    else if (c->kind == META_POOL_DEFINE)
        describe_replicas(s, c->pool_define.pool, c->pool_define.replicas, loss);
    else if (c->kind == META_SETTING_SET)
        describe_setting(s, &c->setting_set, loss);
    else if (c->kind == META_BACKUP_JOB_ADD)
        describe_retention(s, c, loss);
}

bool apply_has_consent(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct consent_loss loss = {0};

    if (c->consent == CONSENT_ANY)
        return true;
    describe(s, c, &loss);
    if (consent_allows(c->consent, &loss))
        return true;
    meta_refuse(r, -ENOTRECOVERABLE, REASON_NEEDS_CONSENT, "%s", loss.text);
    r->id = consent_code(&loss);
    return false;
}
