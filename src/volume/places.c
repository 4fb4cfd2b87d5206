#include "volume/places.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/pool.h"

uint32_t places_loop_of(const struct places *p, uint32_t volume)
{
    for (uint32_t i = 0; i < p->count; i++) {
        if (p->list[i].volume == volume)
            return p->list[i].loop;
    }
    return PLACES_NONE;
}

bool places_update(struct places *p, const struct map *map, uint32_t node, uint32_t loops_count)
{
    uint32_t owned[PLACES_LOOPS_MAX] = {0}, kept = 0;

    check(loops_count >= 1 && loops_count <= PLACES_LOOPS_MAX);
    for (uint32_t i = 0; i < p->count; i++) {
        const struct map_volume *row = map_volume(map, p->list[i].volume);
        if (row == NULL)
            continue;
        owned[p->list[i].loop] += row->owner == node;
        p->list[kept++] = p->list[i];
    }
    p->count = kept;

    for (uint32_t i = 0; i < map->volumes_count; i++) {
        const struct map_volume *row = &map->volumes[i];
        if (row->owner != node || places_loop_of(p, row->id) != PLACES_NONE)
            continue;
        uint32_t least = 0;
        for (uint32_t loop = 1; loop < loops_count; loop++)
            least = owned[loop] < owned[least] ? loop : least;
        owned[least]++;
        p->list = mem_realloc(p->list, (p->count + 1) * sizeof(*p->list));
        p->list[p->count++] = (struct place){row->id, least};
    }
    return p->count > kept;
}

void places_copy(struct places *to, const struct places *from)
{
    const size_t size = from->count * sizeof(*from->list);

    *to = (struct places){mem_zalloc(size + 1), from->count};
    if (size > 0)
        memcpy(to->list, from->list, size);
}

void places_free(struct places *p)
{
    free(p->list);
    *p = (struct places){0};
}
