/*
 * Health checks for backups: late backups or verifications, flawed targets, damaged restore points, a standby
 * cluster that lags, and demoted images. They use only the cluster map, so any node can run them.
 */

#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "admin/health/status.h"
#include "base/text.h"
#include "meta/map/map_backup_trial.h"

struct finding {
    uint32_t count;
    char names[STATUS_LIST_MAX];
    const char *first, *why; /* the first target, and its last error or NULL */
};

static void finding_add(struct finding *f, const struct map_backup_target *t, const char *why)
{
    status_list(f->names, t->name);
    if (f->count++ > 0)
        return;
    f->first = t->name;
    f->why = why;
}

static void finding_report(const struct finding *f, const char *code, const char *what,
                           const char *verb, struct status_report *r)
{
    if (f->count == 0)
        return;
    struct status_check *c = status_add(r, code, STATUS_WARN);
    c->count = f->count;
    snprintf(c->message, sizeof(c->message), "%.60s: %s", what, f->names);
    snprintf(c->action, sizeof(c->action), "see skerry backup %.12s %.64s%s%.140s", verb, f->first,
             f->why != NULL ? "; the last error: " : "", f->why != NULL ? f->why : "");
}

static bool has_damage(const struct map *m, const struct map_backup_target *t)
{
    uint32_t count;
    const struct map_backup_point *points = map_backup_points_of(m, t->id, &count);

    while (count > 0 && !points[count - 1].is_damaged)
        count--;
    return count > 0;
}

static void check_demoted(const struct map *m, struct status_report *r)
{
    char names[STATUS_LIST_MAX] = "", name[MAP_SUBJECT_MAX];
    uint32_t count = 0;

    for (uint32_t i = 0; i < m->notes_count; i++) {
        const struct map_image *image =
            m->notes[i].demoted != 0 ? map_image(m, m->notes[i].id) : NULL;
        if (image == NULL || map_image_is_deleted(image))
            continue;
        map_subject(m, image, name);
        status_list(names, name);
        count++;
    }
    if (count == 0)
        return;
    struct status_check *c = status_add(r, "DEMOTED", STATUS_WARN);
    c->count = count;
    snprintf(c->message, sizeof(c->message), "demoted, so nobody can write to: %s", names);
    str_copy(
        c->action, sizeof(c->action),
        "follow the other site with skerry standby follow, or undo it with skerry standby promote");
}

/* The flaws of the first voter that has found any. */
static uint32_t flaws_of(const struct status_input *in, const struct map_backup_target *t,
                         const struct map_node **voter)
{
    for (uint32_t i = 0; i < in->raft->members_count; i++) {
        const struct raft_core_member *member = &in->raft->members[i];
        const struct map_backup_trial *trial = map_backup_trial(in->map, t->id, member->id);
        const uint32_t flaws = trial != NULL ? trial->flaws & ((1u << BACKUP_FLAWS) - 1) : 0;
        *voter = map_node(in->map, member->id);
        if (flaws != 0 && *voter != NULL && member->role == RAFT_CORE_VOTER)
            return flaws;
    }
    return 0;
}

/* Names the first flaw that a voter has found, and the other targets that have any. */
static void check_trials(const struct status_input *in, struct status_report *r)
{
    const struct map *m = in->map;
    struct status_check *c = NULL;

    for (uint32_t i = 0; i < m->backup_targets_count; i++) {
        const struct map_backup_target *t = &m->backup_targets[i];
        const struct map_node *n;
        const uint32_t flaws = flaws_of(in, t, &n);
        if (flaws == 0)
            continue;
        if (c != NULL) {
            const size_t len = strlen(c->message);
            snprintf(c->message + len, sizeof(c->message) - len, "%s %s",
                     c->count++ == 1 ? "; other flawed targets:" : ",", t->name);
            continue;
        }
        const enum backup_flaw flaw = (enum backup_flaw)__builtin_ctz(flaws);
        json_t *location = json_loads(t->location, 0, NULL);
        const char *url = json_string_value(json_object_get(location, "url"));
        c = status_add(r, "BACKUP_TARGET_FLAWED", STATUS_WARN);
        c->count = 1;
        status_say(c->message, "backup target %s: %s %s", t->name, n->name,
                   backup_flaw_words[flaw].what);
        status_say(c->action, "it needs %s; see skerry backup target show %s",
                   backup_flaw_needs(flaw, url != NULL ? url : ""), t->name);
        json_decref(location);
    }
}

void status_check_backups(const struct status_input *in, struct status_report *r)
{
    const struct map *m = in->map;
    struct finding late = {0}, lagging = {0}, damaged = {0}, replaced = {0}, growing = {0};

    for (uint32_t i = 0; i < m->backup_jobs_count; i++) {
        const struct map_backup_job *j = &m->backup_jobs[i];
        const struct map_backup_target *t = map_backup_target(m, j->target);
        if (t != NULL && map_backup_job_is_late(j, in->now_ms))
            finding_add(j->kind == MAP_BACKUP_FOLLOW ? &lagging : &late, t,
                        j->failures > 0 ? j->message : NULL);
    }
    for (uint32_t i = 0; i < m->backup_targets_count; i++) {
        if (has_damage(m, &m->backup_targets[i]))
            finding_add(&damaged, &m->backup_targets[i], NULL);
        if (m->backup_targets[i].is_replaced)
            finding_add(&replaced, &m->backup_targets[i], NULL);
        if (m->backup_targets[i].refused_deletions > 0)
            finding_add(&growing, &m->backup_targets[i], NULL);
    }
    finding_report(&late, "BACKUP_LATE", "scheduled backups or verifications are late",
                   "target show", r);
    finding_report(&damaged, "BACKUP_DAMAGED", "restore points are damaged", "list", r);
    finding_report(&replaced, "BACKUP_REPLACED", "backup targets hold another repository now",
                   "target show", r);
    finding_report(&growing, "BACKUP_NOT_PRUNED", "backup targets refuse deletions, and only grow",
                   "target show", r);
    finding_report(&lagging, "STANDBY_LATE", "the standby is falling behind", "target show", r);
    check_trials(in, r);
    check_demoted(m, r);
}
