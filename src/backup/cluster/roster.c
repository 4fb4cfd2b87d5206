#include "backup/cluster/roster.h"

#include "backup/cluster/selection.h"
#include "base/text.h"
#include "host/api.h"

static bool has(const json_t *set, const char *key)
{
    return json_object_get(set, key) != NULL;
}

static const char *ref_of(const struct backup_object *o)
{
    return api_text_of(o->description.info, "ref");
}

/* Calls `each` for every object, and every draft without one. It may drop the one that it is given. */
static void visit(const struct roster *r,
                  void (*each)(const struct roster *, const struct backup_object *, json_t *),
                  json_t *arg)
{
    const struct backup_point *point = backup_run_point(r->run);
    const struct backup_point *drafts = backup_run_drafts(r->run);

    for (size_t i = drafts->objects_count; i > 0; i--) {
        if (backup_point_find(point, drafts->objects[i - 1].name) == NULL)
            each(r, &drafts->objects[i - 1], arg);
    }
    for (size_t i = point->objects_count; i > 0; i--)
        each(r, &point->objects[i - 1], arg);
}

/* The names of what a standby has taken over. Their objects stay, as bases for after its promotion. */
static json_t *find_adopted(const struct map *m)
{
    json_t *names = json_object();

    for (const struct map_note *n = m->notes; n < m->notes + m->notes_count; n++) {
        const struct map_image *i = n->description[0] != '\0' ? map_image(m, n->id) : NULL;
        if (i == NULL || !map_image_is_backup_copy(i))
            continue;
        json_t *name =
            json_sprintf("%s%s", i->volume != 0 ? MAP_VOLUME_PREFIX : "", n->description + 1);
        json_object_set_new(names, json_string_value(name), json_true());
        json_decref(name);
    }
    return names;
}

/* ---- When the run begins ---- */

/* One whose name has passed to another selected image is no stray: it was replaced. */
static void find_strays(struct roster *r)
{
    const struct backup_point *last = backup_run_point(r->run);
    const json_t *before = json_object_get(last->config, "schedule");

    if (r->schedule == NULL || body_number(before, "set_ms", 0) != r->schedule_ms)
        return;
    for (size_t i = 0; i < last->objects_count; i++) {
        const char *ref = ref_of(&last->objects[i]);
        if (has(json_object_get(before, "refs"), ref) && has(r->all, ref) &&
            !has(r->scheduled, ref) && !has(r->scheduled, last->objects[i].name))
            json_object_set(r->strays, ref, json_object_get(r->all, ref));
    }
}

static const json_t *wanted(const struct roster *r)
{
    return r->w->is_as_scheduled ? r->scheduled : r->all;
}

static bool spec_names(const json_t *spec, const char *name)
{
    const json_t *names = json_object_get(spec, "names");

    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *named = json_string_value(json_array_get(names, i));
        if (named != NULL && strcmp(named, name) == 0)
            return true;
    }
    return false;
}

/* As the base of the image that replaced it, or because only that name keeps it in the point. */
static bool needs_old_name(const struct roster *r, const struct backup_object *o)
{
    const bool is_named = spec_names(r->schedule, o->name) || spec_names(r->scope, o->name);

    return has(wanted(r), o->name) || (is_named && !has(r->strays, ref_of(o)));
}

static void note_rename(const struct roster *r, const struct backup_object *o, json_t *old_names)
{
    const char *ref = ref_of(o), *name = body_text(r->all, ref);

    if (name != NULL && strcmp(name, o->name) != 0 &&
        (has(wanted(r), ref) || !needs_old_name(r, o)))
        json_object_set_new(old_names, ref, json_string(o->name));
}

/* Names may have been swapped, so each object goes by way of its ref, which is nobody's name. */
static void follow_renames(struct roster *r)
{
    json_t *old_names = json_object(), *name;
    const char *ref;

    visit(r, note_rename, old_names);
    json_object_foreach(old_names, ref, name)
    {
        backup_run_rename(r->run, json_string_value(name), ref);
    }
    json_object_foreach(old_names, ref, name)
    {
        backup_run_rename(r->run, ref, body_text(r->all, ref));
    }
    json_decref(old_names);
}

void roster_open(struct roster *r)
{
    const struct map *m = worker_map(r->w);

    r->all = selection_index(m, NULL);
    r->scheduled = r->schedule != NULL ? selection_index(m, r->schedule) : json_object();
    r->strays = json_object();
    find_strays(r);
    follow_renames(r);
}

void roster_close(struct roster *r)
{
    json_decref(r->all);
    json_decref(r->scheduled);
    json_decref(r->strays);
}

/* Shards are in no selection, but cannot be renamed. */
void roster_name(const struct roster *r, const struct map_image *i, char dst[MAP_SUBJECT_MAX])
{
    char ref[REF_MAX];

    map_image_ref(worker_map(r->w), i->id, ref);
    if (has(r->all, ref))
        str_copy(dst, MAP_SUBJECT_MAX, body_text(r->all, ref));
    else
        map_subject(worker_map(r->w), i, dst);
}

/* ---- What is missing ---- */

bool roster_has_adopted(const struct roster *r)
{
    const struct backup_point *point = backup_run_point(r->run);
    json_t *adopted = find_adopted(worker_map(r->w));
    size_t i = 0;

    while (i < point->objects_count && !has(adopted, point->objects[i].name))
        i++;
    json_decref(adopted);
    return i < point->objects_count;
}

int roster_check_empty(const struct roster *r, struct problem *p)
{
    const struct backup_point *last = backup_run_point(r->run);
    json_t *adopted = find_adopted(worker_map(r->w));
    size_t i = 0;

    while (i < last->objects_count && has(adopted, last->objects[i].name))
        i++;
    json_decref(adopted);
    if (i == last->objects_count)
        return 0;
    problem_set(p, PROBLEM_NOT_FOUND, "nothing_selected",
                "no image or volume is selected, but the last restore point has %.140s",
                last->objects[i].name);
    problem_action(p, "check the names or labels, or end the schedule with --every none");
    return -1;
}

static uint32_t count_missing_names(const struct roster *r, struct problem *first)
{
    const json_t *names = json_object_get(r->scope, "names");
    json_t *adopted = find_adopted(worker_map(r->w));
    uint32_t count = 0;

    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));
        if (name == NULL || selected_exists(worker_map(r->w), name) || has(adopted, name) ||
            count++ > 0)
            continue;
        problem_set(first, PROBLEM_NOT_FOUND, "image_not_found", "%.140s was renamed or deleted",
                    name);
        problem_action(first, "name what to back up again, with skerry backup schedule");
    }
    json_decref(adopted);
    return count;
}

/* A rename makes both a missing name and a stray, which must not count twice. */
uint32_t roster_count_missing(const struct roster *r, struct problem *first)
{
    const uint32_t count = count_missing_names(r, first);

    if (count > 0 || !r->w->is_as_scheduled || json_object_size(r->strays) == 0)
        return count;
    problem_set(first, PROBLEM_NOT_FOUND, "not_selected", "the schedule no longer selects %.140s",
                json_string_value(json_object_iter_value(json_object_iter(r->strays))));
    problem_action(first, "give it its label or name back; to stop backing it up, end the "
                          "schedule with --every none, and set it again");
    return (uint32_t)json_object_size(r->strays);
}

/* ---- Dropping ---- */

static void drop_bucket_object(const struct roster *r, const struct backup_object *o, json_t *kept)
{
    if (describes_buckets(o->description.info) && !has(kept, o->name))
        backup_run_drop(r->run, o->name);
}

static void drop_other_object(const struct roster *r, const struct backup_object *o, json_t *kept)
{
    if (!describes_buckets(o->description.info) && !has(kept, o->name) && !has(kept, ref_of(o)))
        backup_run_drop(r->run, o->name);
}

void roster_drop_buckets(struct roster *r, json_t *kept)
{
    json_t *spared = find_adopted(worker_map(r->w));

    json_object_update(spared, kept);
    visit(r, drop_bucket_object, spared);
    json_decref(spared);
}

/* What a spec names stays even if it is gone. */
static void keep_named(const json_t *spec, json_t *kept)
{
    const json_t *names = json_object_get(spec, "names");

    for (size_t i = 0; i < json_array_size(names); i++)
        json_object_set_new(kept, json_string_value(json_array_get(names, i)), json_true());
}

/* The names and refs that the point is to have. */
static json_t *find_kept(const struct roster *r)
{
    json_t *kept = selection_index(worker_map(r->w), NULL), *name;
    const char *key;
    void *next;

    json_object_foreach_safe(kept, next, key, name)
    {
        if (!has(wanted(r), key) && !has(r->strays, key))
            json_object_del(kept, key);
    }
    keep_named(r->schedule, kept);
    keep_named(r->scope, kept);
    return kept;
}

/* Their volumes stay together or not at all. */
static bool keeps_buckets(const struct backup_point *list, const json_t *kept)
{
    for (size_t i = 0; i < list->objects_count; i++) {
        const struct backup_object *o = &list->objects[i];
        if (describes_buckets(o->description.info) && (has(kept, o->name) || has(kept, ref_of(o))))
            return true;
    }
    return false;
}

static void note_scheduled(const struct roster *r, const struct backup_object *o, json_t *refs)
{
    if (has(r->scheduled, ref_of(o)) || has(r->strays, ref_of(o)))
        json_object_set_new(refs, ref_of(o), json_true());
}

/* An object that the run has carried over must not keep a grant that was removed since. */
static void renew_grants(const struct roster *r, const struct backup_object *o, json_t *unused)
{
    const struct map_image *i = described_image(worker_map(r->w), ref_of(o));

    (void)unused;
    if (i != NULL)
        describe_grants(r->w, i, o->description.info);
}

void roster_finish(struct roster *r, json_t *config)
{
    json_t *kept = find_kept(r);
    const bool has_buckets = keeps_buckets(backup_run_point(r->run), kept) ||
                             keeps_buckets(backup_run_drafts(r->run), kept);

    json_object_update_new(kept, find_adopted(worker_map(r->w)));
    visit(r, drop_other_object, kept);
    if (!has_buckets)
        visit(r, drop_bucket_object, kept);
    json_decref(kept);
    visit(r, renew_grants, NULL);
    if (roster_has_adopted(r))
        json_object_set_new(config, ROSTER_OUTDATED, json_true());
    if (r->schedule == NULL)
        return;
    json_t *refs = json_object();
    visit(r, note_scheduled, refs);
    json_object_set_new(
        config, "schedule",
        json_pack("{s:I, s:o}", "set_ms", (json_int_t)r->schedule_ms, "refs", refs));
}
