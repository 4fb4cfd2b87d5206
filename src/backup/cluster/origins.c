#include "backup/cluster/origins.h"

#include <stdio.h>

#include "backup/cluster/remarks.h"
#include "host/api.h"
#include "meta/convert.h"
#include "meta/level.h"
#include "meta/ref.h"

#define BY_NAME_MARK '~' /* before a cluster's ID, in the origins of a restore by name */

/* ---- At the site that takes over ---- */

json_t *origins_by_name(const struct map *m, const char *owner)
{
    json_t *numbers = json_object();

    for (uint32_t n = 0; n < m->backup_origins_count; n++) {
        const struct map_backup_origin *o = &m->backup_origins[n];
        if (o->cluster[0] == BY_NAME_MARK && strcmp(o->cluster + 1, owner) == 0)
            json_object_set_new(numbers, o->ref, json_integer((json_int_t)o->id));
    }
    return numbers;
}

/* Leaves out the items whose refs are keys of `known`, which may be NULL. */
static int record(struct worker *w, const struct plan *plan, const char *cluster,
                  const json_t *known, struct problem *p)
{
    struct meta_backup_origin batch[MAP_BACKUP_ORIGINS_BATCH];

    for (uint32_t i = 0; i < plan->count;) {
        const bool is_first = i == 0 && plan->is_everything;
        uint32_t count = 0;
        for (; i < plan->count && count < COUNT_OF(batch); i++) {
            const char *ref = body_text(plan->items[i].info, "ref");
            if (ref != NULL && strlen(ref) < MAP_BACKUP_REF_SIZE &&
                json_object_get(known, ref) == NULL)
                batch[count++] = (struct meta_backup_origin){plan->items[i].key, ref};
        }
        const struct meta_command command = {
            .kind = META_BACKUP_ORIGINS,
            .backup_origins = {WORKER_TURN(w), cluster, batch, count, is_first}};
        if (worker_command(w, command, p) < 0)
            return -1;
    }
    return 0;
}

/* Only an object's first restore is recorded, so that repeated ones do not fill the table. */
static int record_by_name(struct worker *w, const struct plan *plan, const char *owner,
                          struct problem *p)
{
    char cluster[MAP_BACKUP_CLUSTER_SIZE];

    if (worker_map(w)->level < META_LEVEL_REVIVAL || plan->is_renamed ||
        snprintf(cluster, sizeof(cluster), "%c%s", BY_NAME_MARK, owner) >= (int)sizeof(cluster))
        return 0;
    json_t *known = origins_by_name(worker_map(w), owner);
    const int result = record(w, plan, cluster, known, p);
    json_decref(known);
    return result;
}

int origins_record(struct worker *w, const struct plan *plan, struct problem *p)
{
    const char *owner = body_text(plan->manifest, "owner");

    if (owner == NULL && w->repo != NULL)
        owner = backup_repo_owner(w->repo);
    if (plan->point == 0 || owner == NULL || strlen(owner) >= MAP_BACKUP_CLUSTER_SIZE ||
        strcmp(owner, w->owner) == 0)
        return 0;
    return plan->is_everything ? record(w, plan, owner, NULL, p)
                               : record_by_name(w, plan, owner, p);
}

json_t *origins_describe(const struct map *m)
{
    json_t *all = m->backup_origins_count > 0 ? json_object() : NULL;
    char ref[REF_MAX];

    for (uint32_t n = 0; n < m->backup_origins_count; n++) {
        const struct map_backup_origin *o = &m->backup_origins[n];
        if (o->cluster[0] == BY_NAME_MARK)
            continue;
        const struct map_image *i = map_image_by_ref(m, (uint32_t)o->id);
        const bool exists = i != NULL && !map_image_is_deleted(i);
        if (exists)
            map_image_ref(m, i->id, ref);
        if (json_object_get(all, o->cluster) == NULL)
            json_object_set_new(all, o->cluster, json_object());
        json_object_set_new(json_object_get(all, o->cluster), o->ref,
                            exists ? json_string(ref) : json_null());
    }
    return all;
}

/* ---- At the site that fails back ---- */

/* Returns the other site's ref for one of this cluster's images; JSON's null; or NULL. */
static const json_t *successor_of(const struct worker *w, const struct plan *theirs,
                                  const struct map_image *i)
{
    char ref[REF_MAX];

    if (!convert_moves(i))
        return NULL;
    map_image_ref(worker_map(w), i->id, ref);
    return json_object_get(json_object_get(json_object_get(theirs->config, "origins"), w->owner),
                           ref);
}

/* Returns the places of the plan's items, by their refs. */
static json_t *index_refs(const struct plan *plan)
{
    json_t *places = json_object();

    for (uint32_t i = 0; i < plan->count; i++)
        json_object_set_new(places, api_text_of(plan->items[i].info, "ref"), json_integer(i));
    return places;
}

static bool holds_buckets(const struct map *m, const struct map_image *i)
{
    const struct map_volume *v = map_volume(m, i->volume);

    return v != NULL && v->kind == MAP_VOLUME_BUCKETS;
}

struct matching {
    const struct worker *w;
    const struct map *m;
    const struct plan *theirs;
    json_t *objects; /* the result */
    json_t *taken;   /* the keys of the items that have a match */
};

/* `item` may be NULL. The first match of an image counts, and so does the first of an item. */
static void add(struct matching *x, const struct map_image *i, const struct plan_item *item)
{
    char name[MAP_SUBJECT_MAX], index[2 * BACKUP_ROOT_SIZE + 1] = "";

    map_subject(x->m, i, name);
    if (json_object_get(x->objects, name) != NULL)
        return;
    memset(index, '0', sizeof(index) - 1);
    json_t *object = json_pack("{s:I, s:s, s:o}", "size", (json_int_t)i->size, "index", index,
                               "info", describe_image(x->m, i));
    if (item != NULL && json_object_get(x->taken, item->key) == NULL &&
        (item->volume_kind != 0) == (i->volume != 0)) {
        json_object_set_new(x->taken, item->key, json_true());
        json_object_set_new(object, "number", json_integer(item->number));
    }
    json_object_set_new(x->objects, name, object);
}

/* Volumes of buckets cannot be renamed, and go together or not at all. */
static void match_buckets(struct matching *x)
{
    const struct map_volume *v = map_volume_of_buckets(x->m);

    if (v == NULL || (x->theirs->buckets_count == 0 &&
                      !json_is_null(successor_of(x->w, x->theirs, map_image(x->m, v->image)))))
        return;
    for (; v != NULL; v = map_next_volume_of_buckets(x->m, v->id)) {
        const struct plan_item *same = NULL;
        for (uint32_t i = 0; i < x->theirs->buckets_count; i++)
            same = strcmp(x->theirs->items[i].name, v->name) == 0 ? &x->theirs->items[i] : same;
        add(x, map_image(x->m, v->image), same);
    }
}

static void match_origins(struct matching *x)
{
    json_t *places = index_refs(x->theirs);

    for (const struct map_image *i = x->m->images; i < x->m->images + x->m->images_count; i++) {
        const char *ref = json_string_value(successor_of(x->w, x->theirs, i));
        const json_t *place = ref != NULL ? json_object_get(places, ref) : NULL;
        if (place != NULL && !holds_buckets(x->m, i))
            add(x, i, &x->theirs->items[json_integer_value(place)]);
    }
    json_decref(places);
}

json_t *origins_find_replaced(const struct worker *w, const struct plan *theirs)
{
    const struct map *m = worker_map(w);
    struct matching x = {w, m, theirs, json_object(), json_object()};

    match_buckets(&x);
    match_origins(&x);
    for (const struct plan_item *item = theirs->items; item < theirs->items + theirs->count;
         item++) {
        const struct map_image *rival = plan_rival(m, item);
        if (rival != NULL && !holds_buckets(m, rival))
            add(&x, rival, item);
    }
    for (const struct map_image *i = m->images; i < m->images + m->images_count; i++) {
        if (json_is_null(successor_of(w, theirs, i)) && !holds_buckets(m, i))
            add(&x, i, NULL);
    }
    json_decref(x.taken);
    return x.objects;
}

void origins_remark(struct worker *w, const struct plan *theirs)
{
    const struct map *m = worker_map(w);
    json_t *places = index_refs(theirs);
    struct remark_names outdated = {0};
    char name[MAP_SUBJECT_MAX];

    for (const struct map_image *i = m->images; i < m->images + m->images_count; i++) {
        const json_t *successor = successor_of(w, theirs, i);
        const char *ref = json_string_value(successor);
        if (successor == NULL || (ref != NULL && json_object_get(places, ref) != NULL))
            continue;
        map_subject(m, i, name);
        if (json_object_get(json_object_get(theirs->manifest, "objects"), name) == NULL)
            remark_names_add(&outdated, name);
    }
    json_decref(places);
    remark_names(w, "Outdated here, and missing from the other site's backup", &outdated);
}
