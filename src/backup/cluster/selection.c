#include "backup/cluster/selection.h"

#include <stdio.h>
#include <stdlib.h>

#include "admin/body.h"
#include "base/pool.h"
#include "meta/convert.h"
#include "meta/copy.h"
#include "meta/level.h"

static bool is_wanted(const struct map *m, const json_t *spec, const struct map_image *i)
{
    const json_t *names = json_object_get(spec, "names");
    const char *label = body_text(spec, "label");
    const struct map_note *note = map_note(m, i->id);
    char name[MAP_SUBJECT_MAX], wanted[META_LABELS_MAX];

    if (label != NULL)
        return note != NULL && map_labels_parse(label, META_LEVEL_LAST, wanted) &&
               map_labels_match(note->labels, wanted);
    map_subject(m, i, name);
    for (size_t n = 0; n < json_array_size(names); n++) {
        const char *text = json_string_value(json_array_get(names, n));
        if (text != NULL && strcmp(text, name) == 0)
            return true;
    }
    return json_array_size(names) == 0;
}

static bool are_buckets_wanted(const struct map *m, const json_t *spec)
{
    const struct map_volume *v = map_volume_of_buckets(m);

    while (v != NULL && !is_wanted(m, spec, map_image(m, v->image)))
        v = map_next_volume_of_buckets(m, v->id);
    return v != NULL;
}

static void find_group(const json_t *spec, const struct map_note *note, char dst[META_NAME_MAX])
{
    const char *key = body_text(spec, "group_by_label");
    char labels[META_LABELS_MAX];

    if (body_flag(spec, "together"))
        str_copy(dst, META_NAME_MAX, "all");
    if (dst[0] != '\0' || key == NULL || note == NULL)
        return;
    memcpy(labels, note->labels, sizeof(labels));
    for (char *rest = labels; rest != NULL;) {
        const char *label = strsep(&rest, ",");
        if (strcspn(label, "=") == strlen(key) && strncmp(label, key, strlen(key)) == 0)
            snprintf(dst, META_NAME_MAX, "%.128s", label);
    }
}

static int by_group(const void *a, const void *b)
{
    const struct selected *x = a, *y = b;
    const int order = strcmp(x->group, y->group);

    return order != 0 ? order : strcmp(x->name, y->name);
}

void selection_make(const struct map *m, const json_t *spec, struct selection *out)
{
    const struct map_volume *catalog = map_volume_of_buckets(m);
    struct copy_order order;

    *out = (struct selection){.items = mem_zalloc((m->images_count + 1) * sizeof(*out->items))};
    for (const struct map_image *i = m->images; i < m->images + m->images_count; i++) {
        const struct map_volume *v = map_volume(m, i->volume);
        const bool is_buckets = v != NULL && v->kind == MAP_VOLUME_BUCKETS;
        if (!convert_moves(i) || (v == NULL && copy_order_of(m, i->name, &order)) ||
            !(is_buckets ? v == catalog && are_buckets_wanted(m, spec) : is_wanted(m, spec, i)))
            continue;
        struct selected *s = &out->items[out->count++];
        map_subject(m, i, s->name);
        map_image_ref(m, i->id, s->ref);
        find_group(spec, map_note(m, i->id), s->group);
        s->image = i->id;
        s->is_catalog = is_buckets;
    }
    qsort(out->items, out->count, sizeof(*out->items), by_group);
}

void selection_free(struct selection *s)
{
    free(s->items);
    *s = (struct selection){0};
}

json_t *selection_index(const struct map *m, const json_t *spec)
{
    json_t *index = json_object();
    struct selection all;

    selection_make(m, spec, &all);
    for (const struct selected *s = all.items; s < all.items + all.count; s++) {
        json_object_set_new(index, s->name, json_string(s->name));
        json_object_set_new(index, s->ref, json_string(s->name));
    }
    selection_free(&all);
    return index;
}

bool selected_exists(const struct map *m, const char *subject)
{
    const size_t prefix = strlen(MAP_VOLUME_PREFIX);

    return strncmp(subject, MAP_VOLUME_PREFIX, prefix) == 0
               ? map_volume_by_name(m, subject + prefix) != NULL
               : map_image_by_name(m, subject) != NULL;
}

static bool image_is_served(const struct map *m, const struct map_image *i)
{
    if (i == NULL || map_pool_is_served(m, i->pool))
        return true;
    const struct map_pool *pool = map_pool(m, i->pool);
    if (i->volume != 0 || i->size / pool->object_size >= map_pool_period(pool))
        return false;
    for (uint64_t object = 0; object * pool->object_size < i->size; object++) {
        const struct map_pg *pg = map_pg(m, map_pg_of(pool, i, object));
        if (pg == NULL || !map_pg_is_served(m, pg))
            return false;
    }
    return true;
}

bool selection_is_served(const struct map *m, const struct selected *group, uint32_t size)
{
    for (const struct selected *s = group; s < group + size; s++) {
        if (!image_is_served(m, map_image(m, s->image)))
            return false;
        for (const struct map_volume *v = s->is_catalog ? map_volume_of_buckets(m) : NULL;
             v != NULL; v = map_next_volume_of_buckets(m, v->id)) {
            if (!image_is_served(m, map_image(m, v->image)))
                return false;
        }
    }
    return true;
}

bool selection_defer(const struct map *m, struct selection *s, uint32_t place, uint32_t size)
{
    struct selected *group = &s->items[place];

    if (group->is_deferred || selection_is_served(m, group, size))
        return false;
    struct selected *moved = mem_zalloc(size * sizeof(*moved));
    memcpy(moved, group, size * sizeof(*moved));
    moved->is_deferred = true;
    memmove(group, group + size, (s->count - place - size) * sizeof(*group));
    memcpy(&s->items[s->count - size], moved, size * sizeof(*moved));
    free(moved);
    return true;
}

uint32_t selection_group_size(const struct selection *s, uint32_t place)
{
    const char *group = s->items[place].group;
    uint32_t size = 1;

    while (group[0] != '\0' && place + size < s->count &&
           strcmp(s->items[place + size].group, group) == 0)
        size++;
    return size;
}
