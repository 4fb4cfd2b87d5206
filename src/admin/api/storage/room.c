/*
 * Formats the capacity and free space of pools, and of the disks of all nodes, for the admin API.
 */

#include "admin/api/storage/room.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"

static json_t *json_bytes(uint64_t bytes)
{
    return json_integer((json_int_t)bytes);
}

void admin_room_of_osd(json_t *object, const struct room_table *t, uint32_t osd,
                       const uint64_t *used_here)
{
    const struct wire_osd_room *r = room_of_osd(t, osd);
    const uint64_t *used = used_here != NULL ? used_here : r != NULL ? &r->used : NULL;

    json_object_set_new(object, "taken_bytes", used != NULL ? json_bytes(*used) : json_null());
    json_object_set_new(object, "free_bytes", r != NULL ? json_bytes(room_usable(r)) : json_null());
}

void admin_room_of_pool(json_t *object, const struct room_table *t, const struct map *m,
                        uint32_t pool)
{
    struct room_of_pool r;
    bool is_known = room_of_pool(t, m, pool, &r);

    json_object_set_new(object, "size_bytes", is_known ? json_bytes(r.total) : json_null());
    json_object_set_new(object, "free_bytes", is_known ? json_bytes(r.usable) : json_null());
    json_object_set_new(object, "freeing_bytes", is_known ? json_bytes(r.freeing) : json_null());
    json_object_set_new(object, "used_bytes", is_known ? json_bytes(r.used) : json_null());
    json_object_set_new(object, "stored_bytes", is_known ? json_bytes(r.stored) : json_null());
    json_object_set_new(object, "trash_bytes", is_known ? json_bytes(r.trashed) : json_null());
}

json_t *admin_room_of_pools(const struct room_table *t, const struct map *m)
{
    json_t *list = json_array();

    for (uint32_t i = 0; i < m->pools_count; i++) {
        json_t *pool = json_pack("{s:s}", "name", m->pools[i].name);
        admin_room_of_pool(pool, t, m, m->pools[i].id);
        json_array_append_new(list, pool);
    }
    return list;
}

json_t *admin_room_of_disks(const struct room_table *t, const struct map *m)
{
    uint64_t size = 0, used = 0;

    for (uint32_t i = 0; i < m->osds_count; i++) {
        const struct wire_osd_room *r = room_of_osd(t, m->osds[i].id);
        if (r == NULL || !status_osd_is_up(&m->osds[i]))
            continue;
        size += r->size;
        used += r->used;
    }
    return json_pack("{s:o, s:o}", "size_bytes", size > 0 ? json_bytes(size) : json_null(),
                     "used_bytes", size > 0 ? json_bytes(used) : json_null());
}

json_t *admin_room_warning(const struct room_table *t, const struct map *m,
                           const struct map_image *image)
{
    struct room_of_pool r;
    char text[160], size[32];

    if (!room_of_pool(t, m, image->pool, &r) || image->size <= r.total)
        return json_null();
    size_to_str(r.total, size, sizeof(size));
    snprintf(text, sizeof(text), "it is larger than its pool, which has a capacity of %s", size);
    return json_string(text);
}

static int by_osd(const void *a, const void *b)
{
    const struct status_use *x = a, *y = b;

    return x->osd < y->osd ? -1 : x->osd > y->osd;
}

void admin_room_uses(const struct room_table *t, const struct map *m, struct status_use *uses,
                     uint32_t *count)
{
    const uint32_t local = *count;

    for (uint32_t i = 0; i < m->osds_count; i++) {
        const struct map_osd *o = &m->osds[i];
        const struct wire_osd_room *r = room_of_osd(t, o->id);
        uint32_t at = 0;
        while (at < local && uses[at].osd != o->id)
            at++;
        if (r == NULL || !status_osd_is_up(o))
            continue;
        if (at == local) {
            at = (*count)++;
            uses[at] = (struct status_use){.osd = o->id,
                                           .is_remote = true,
                                           .full = r->left == 0,
                                           .data_bytes = r->size,
                                           .free_bytes = r->size - r->used};
        }
        if (r->left > 0 && room_usable(r) == 0)
            uses[at].full = true;
        uses[at].reserve_bytes = r->size > r->total ? r->size - r->total : 0;
        uses[at].small_total = r->small_total;
        uses[at].small_left = r->small_left;
    }
    qsort(uses, *count, sizeof(*uses), by_osd); /* every node says the same */
}
