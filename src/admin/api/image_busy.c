/*
 * Chooses the advice in the error for a command that was refused because of an image's state: for
 * example, the image is protected or locked, or has snapshots or clones.
 */

#include "admin/internal.h"

#include <stdio.h>
#include <string.h>

#include "meta/map/map_session.h"

enum { DELETED_AT_ONCE = 16 }; /* as the command takes them */

/* A snapshot's number stands for its image. */
static const struct map_image *image_of_command(const struct admin_op *op,
                                                const struct meta_command *c)
{
    const struct map *m = op->admin->map;

    if (c->kind == META_IMAGE_ROLLBACK) {
        const struct map_snapshot *t = map_snapshot(m, (uint32_t)c->image);
        return t != NULL ? map_image(m, t->image) : NULL;
    }
    return c->image != 0 ? map_image(m, c->image) : map_image_by_name(m, op->name);
}

/* "skerry snapshot delete vm@a vm@b", with as many as fit. False: it has none. */
static bool say_snapshots(const struct map *m, const struct map_image *i, struct problem *p)
{
    const struct map_note *note = map_note(m, i->id);
    const bool is_scheduled = note != NULL && note->every_s != 0;
    char text[PROBLEM_TEXT_MAX - 40], name[MAP_SUBJECT_MAX];
    uint32_t more = 0, said = 0;
    int len = 0;

    map_subject(m, i, name);
    if (is_scheduled)
        len = snprintf(text, sizeof(text), "skerry snapshot schedule %s --every none && ", name);
    len += snprintf(text + len, sizeof(text) - (size_t)len, "skerry snapshot delete");
    for (uint32_t n = 0; n < m->snapshots_count; n++) {
        const struct map_snapshot *t = &m->snapshots[n];
        if (t->image != i->id || map_snapshot_is_internal(t))
            continue;
        const size_t size = strlen(name) + strlen(t->name) + 2;
        if (said == DELETED_AT_ONCE || more > 0 || (size_t)len + size >= sizeof(text)) {
            more++;
            continue;
        }
        len += snprintf(text + len, sizeof(text) - (size_t)len, " %s@%s", name, t->name);
        said++;
    }
    if (more > 0)
        problem_action(p, "%s, and %u more", text, more);
    else if (said > 0)
        problem_action(p, "%s", text);
    return said + more > 0;
}

/* The clone that is in the way, in the trash or not. */
static void say_clone(const struct admin_op *op, const struct map_image *i, struct problem *p)
{
    const struct map *m = op->admin->map;
    const struct map_image *clone = map_clone_of(m, i->id);
    char name[MAP_SUBJECT_MAX];

    if (!scope_has_image(&op->scope, m, clone))
        return;
    map_subject(m, clone, name);
    if (map_hidden(m, clone->id) != NULL)
        problem_action(p, "delete these snapshots (skerry snapshot list), or use --any-order");
    else if (map_trashed(m, clone->id) != NULL)
        problem_action(p, "skerry trash purge %llu --yes", (unsigned long long)clone->id);
    else if (map_image_flattens(m, clone->id) != NULL)
        problem_action(p, "it is being flattened: wait until skerry jobs no longer shows it");
    else
        problem_action(p, "skerry image flatten %s, and wait until that is done", name);
}

void admin_say_busy_volume(const struct admin_op *op, struct problem *p)
{
    const struct map *m = op->admin->map;
    const struct map_volume *v = map_volume_by_name(m, op->name);
    const struct map_image *i = v != NULL ? map_image(m, v->image) : NULL;

    problem_action(p, "see skerry snapshot list and skerry volume list");
    if (i != NULL && !say_snapshots(m, i, p))
        say_clone(op, i, p);
}

void admin_say_busy_image(const struct admin_op *op, const struct meta_command *c,
                          struct problem *p)
{
    const struct map *m = op->admin->map;
    const struct map_image *i = image_of_command(op, c);
    const bool is_deleted =
        c->kind == META_IMAGE_DELETE || c->kind == META_IMAGE_TRASH || c->kind == META_IMAGE_RETIRE;
    const bool is_set = c->kind == META_IMAGE_SET || c->kind == META_IMAGE_UPDATE;
    const bool is_changed = c->kind == META_IMAGE_CHANGE || c->kind == META_IMAGE_ROLLBACK;

    if (problem_has_reason(p, REASON_NONE)) /* probably a shrink or a snapshot is in progress */
        problem_action(p, "try again in a moment");
    else
        problem_action(p, "see skerry image show and skerry snapshot list");
    if (i == NULL)
        return;
    if (c->kind == META_IMAGE_LOCK)
        problem_action(p, "skerry image unlock %s", i->name);
    else if (i->is_protected && (is_deleted || is_changed))
        problem_action(p, "skerry image set %s --protect off", i->name);
    else if (i->read_only && is_changed)
        problem_action(p, "skerry image set %s --access write", i->name);
    else if (is_set && map_session_preventing(m, i, SESSION_THREAT_UNCACHE) != NULL)
        problem_action(p, "see skerry health explain WRITES_STRANDED");
    else if (c->kind == META_IMAGE_RETIRE)
        problem_action(p, "stop its clients; --any-order deletes it despite snapshots and clones");
    else if ((is_deleted || c->kind == META_IMAGE_PURGE) &&
             (c->kind != META_IMAGE_DELETE || !say_snapshots(m, i, p)))
        say_clone(op, i, p);
}
