#include "meta/obstacles.h"

static bool is_of_layer(struct obstacle o)
{
    return o.cause != OBSTACLE_MOVE_NO_SPACE && o.cause != OBSTACLE_CLEANING_FAILS;
}

/* set->count: it is not there. */
static uint32_t index_of(const struct obstacles *set, struct obstacle o)
{
    uint32_t i = 0;

    while (i < set->count && (set->items[i].subject != o.subject || set->items[i].cause != o.cause))
        i++;
    return i;
}

bool obstacles_has(const struct obstacles *set, struct obstacle o)
{
    return index_of(set, o) < set->count;
}

void obstacles_add(struct obstacles *set, const struct map *m, struct obstacle o)
{
    for (uint32_t i = set->count; i-- > 0;) {
        const struct obstacle old = set->items[i];
        if (is_of_layer(old) && !layer_has_job(map_layer(m, old.subject)))
            obstacles_remove(set, old);
    }
    if (set->count < OBSTACLES_MAX && !obstacles_has(set, o))
        set->items[set->count++] = o;
}

void obstacles_remove(struct obstacles *set, struct obstacle o)
{
    const uint32_t i = index_of(set, o);

    if (i < set->count)
        set->items[i] = set->items[--set->count];
}
