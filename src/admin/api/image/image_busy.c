/*
 * Writes the advice for an image or volume that cannot be deleted because it has snapshots or
 * clones: the command that removes them.
 */

#include "admin/internal.h"

#include <stdio.h>
#include <string.h>

enum { DELETED_AT_ONCE = 16 }; /* as the command takes them */

/* "skerry snapshot delete vm@a vm@b", with as many as fit. */
void admin_advise_on_snapshots(const struct map *m, const struct map_image *i, struct problem *p)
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
}

/* The clone that is in the way, in the trash or not. */
void admin_advise_on_clone(const struct admin_op *op, const struct map_image *i, struct problem *p)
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
