#include "admin/api/damage.h"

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

/* `names` is an object, so that each name is there once. */
static void add_missed(const struct map *m, const bool *is_lost, json_t *names)
{
    char name[READERS_NAME_MAX];
    struct missed_record r;

    for (uint32_t i = 0; i < m->settings_count; i++) {
        if (!missed_record_decode(&m->settings[i], &r) || !missed_is_open(m, &r) ||
            !loses_former_holder(m, map_pg(m, r.pg), is_lost))
            continue;
        for (uint32_t k = 0; k < r.images_count; k++) {
            readers_name(m, map_image(m, r.images[k]), name);
            if (name[0] != '\0')
                json_object_set_new(names, name, json_null());
        }
    }
}

static void add_readers(const struct map *m, const struct readers *r, json_t *names)
{
    char name[READERS_NAME_MAX], snapshot[READERS_NAME_MAX + META_NAME_MAX];

    for (uint32_t i = 0; i < r->count; i++) {
        readers_name(m, r->images[i], name);
        json_object_set_new(names, name, json_null());
    }
    for (uint32_t i = 0; i < r->snapshots_count; i++) {
        const struct map_snapshot *t = r->snapshots[i];
        if (map_snapshot_is_internal(t))
            continue;
        readers_name(m, map_image(m, t->image), name);
        snprintf(snapshot, sizeof(snapshot), "%s@%s", name, t->name);
        json_object_set_new(names, snapshot, json_null());
    }
}

json_t *admin_list_damage(const struct map *m, const bool *is_lost)
{
    json_t *names = json_object(), *list = json_array();
    uint32_t count;
    uint64_t *layers = map_layers_at_risk(m, is_lost, &count);
    struct readers readers = readers_find(m, layers, count);

    add_readers(m, &readers, names);
    add_missed(m, is_lost, names);
    for (void *at = json_object_iter(names); at != NULL; at = json_object_iter_next(names, at))
        json_array_append_new(list, json_string(json_object_iter_key(at)));
    json_decref(names);
    readers_free(&readers);
    free(layers);
    return list;
}

void admin_advise_on_damage(const struct map *m, uint32_t osd, struct problem *p)
{
    bool *is_lost = mem_zalloc(m->osds_count + (size_t)1);
    char names[NAMES_MAX] = "", more[40] = "";
    size_t shown = 0;

    for (uint32_t i = 0; i < m->osds_count; i++)
        is_lost[i] = m->osds[i].id == osd;
    json_t *list = admin_list_damage(m, is_lost);
    for (size_t len = 0; shown < json_array_size(list); shown++, len = strlen(names)) {
        const char *name = json_string_value(json_array_get(list, shown));
        if (len + strlen(name) + 2 >= sizeof(names))
            break;
        snprintf(names + len, sizeof(names) - len, "%s%s", shown > 0 ? ", " : "", name);
    }
    if (shown < json_array_size(list))
        snprintf(more, sizeof(more), " and %zu more", json_array_size(list) - shown);
    if (json_array_size(list) > 0)
        problem_why(p, "recent writes would be lost, and these would have unreadable data: %s%s",
                    names, more);
    json_decref(list);
    free(is_lost);
}
