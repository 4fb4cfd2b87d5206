#include "admin/api/storage/damage.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/pool.h"
#include "meta/map/map_absent.h"
#include "meta/map/readers.h"
#include "meta/missed.h"

enum { NAMES_MAX = 240 }; /* leaves space for the rest of a problem's `why` */

static bool loses_former_holder(const struct map *m, const struct map_pg *g, const bool *is_lost)
{
    for (uint32_t i = 0; g != NULL && i < g->holders_count; i++) {
        const struct map_osd *o = map_osd(m, g->holders[i]);
        if (o != NULL && is_lost[o - m->osds] && !map_pg_has(g, o->id))
            return true;
    }
    return false;
}

/* Objects that are used as sets, so that each name is there once. */
struct names {
    json_t *certain, *possible;
    uint32_t pool; /* the last one whose images have all been added as possible */
};

static void add_image(const struct map *m, const struct map_image *image, json_t *names)
{
    char name[READERS_NAME_MAX];

    readers_name(m, image, name);
    if (name[0] != '\0')
        json_object_set_new(names, name, json_null());
}

/* If the record had no space for all its images, any other image of the pool may be one. */
static void add_record(const struct map *m, const struct missed_record *r, struct names *names)
{
    for (uint32_t i = 0; i < r->images_count; i++)
        add_image(m, map_image(m, r->images[i]), names->certain);
    if (!r->has_more_images || r->pg >> 32 == names->pool)
        return;
    names->pool = (uint32_t)(r->pg >> 32);
    for (uint32_t i = 0; i < m->images_count; i++) {
        if (m->images[i].pool == names->pool)
            add_image(m, &m->images[i], names->possible);
    }
}

static void add_missed(const struct map *m, const bool *is_lost, struct names *names)
{
    for (uint32_t i = 0; i < m->missed_count; i++) {
        const struct missed_record *r = &m->missed[i];
        if (missed_is_open(m, r) && loses_former_holder(m, map_pg(m, r->pg), is_lost))
            add_record(m, r, names);
    }
}

static void add_readers(const struct map *m, const struct readers *r, json_t *names)
{
    char name[READERS_NAME_MAX], snapshot[READERS_NAME_MAX + META_NAME_MAX];

    for (uint32_t i = 0; i < r->count; i++)
        add_image(m, r->images[i], names);
    for (uint32_t i = 0; i < r->snapshots_count; i++) {
        const struct map_snapshot *t = r->snapshots[i];
        if (map_snapshot_is_internal(t))
            continue;
        readers_name(m, map_image(m, t->image), name);
        snprintf(snapshot, sizeof(snapshot), "%s@%s", name, t->name);
        json_object_set_new(names, snapshot, json_null());
    }
}

/* Frees the sets. */
static struct damage_lists lists_of(struct names names)
{
    const struct damage_lists lists = {json_array(), json_array()};
    const char *name;
    json_t *unused;

    json_object_foreach(names.certain, name, unused)
    {
        json_array_append_new(lists.certain, json_string(name));
        json_object_del(names.possible, name);
    }
    json_object_foreach(names.possible, name, unused)
    {
        json_array_append_new(lists.possible, json_string(name));
    }
    json_decref(names.certain);
    json_decref(names.possible);
    return lists;
}

struct damage_lists admin_list_damage(const struct map *m, const bool *is_lost)
{
    struct names names = {.certain = json_object(), .possible = json_object()};
    uint32_t count;
    uint64_t *layers = map_layers_at_risk(m, is_lost, &count);
    struct readers readers = readers_find(m, layers, count);

    add_readers(m, &readers, names.certain);
    add_missed(m, is_lost, &names);
    readers_free(&readers);
    free(layers);
    return lists_of(names);
}

struct damage_lists admin_list_missed(const struct map *m, uint32_t pool)
{
    struct names names = {.certain = json_object(), .possible = json_object()};

    for (uint32_t i = 0; i < m->missed_count; i++) {
        const struct missed_record *r = &m->missed[i];
        if (r->pg >> 32 == pool && missed_is_open(m, r))
            add_record(m, r, &names);
    }
    return lists_of(names);
}

void admin_advise_on_damage(const struct map *m, uint32_t osd, struct problem *p)
{
    bool *is_lost = mem_zalloc(m->osds_count + (size_t)1);
    char names[NAMES_MAX] = "", more[40] = "";
    size_t shown = 0;

    for (uint32_t i = 0; i < m->osds_count; i++)
        is_lost[i] = m->osds[i].id == osd;
    const struct damage_lists lists = admin_list_damage(m, is_lost);
    const json_t *list = lists.certain;
    for (size_t len = 0; shown < json_array_size(list); shown++, len = strlen(names)) {
        const char *name = json_string_value(json_array_get(list, shown));
        if (len + strlen(name) + 2 >= sizeof(names))
            break;
        snprintf(names + len, sizeof(names) - len, "%s%s", shown > 0 ? ", " : "", name);
    }
    if (json_array_size(lists.possible) > 0)
        snprintf(more, sizeof(more), " and more");
    else if (shown < json_array_size(list))
        snprintf(more, sizeof(more), " and %zu more", json_array_size(list) - shown);
    if (json_array_size(list) > 0)
        problem_why(p, "recent writes would be lost, and these would have unreadable data: %s%s",
                    names, more);
    json_decref(lists.certain);
    json_decref(lists.possible);
    free(is_lost);
}
