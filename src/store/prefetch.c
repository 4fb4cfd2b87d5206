#include "store/prefetch.h"

#include "base/prefetch.h"
#include "store/internal.h"

enum {
    PREFETCH_GROUP = 16,      /* a CPU cannot wait for more lines at once */
    PREFETCH_MAP_BYTES = 512, /* all of the map of a 128 KiB object */
};

static void prefetch_parts(const struct store *s, const struct object *o, size_t map_len)
{
    prefetch_range(object_work(s, o), sizeof(struct work));
    prefetch_range(o->map, map_len);
}

/* Each loop reads only what the one before has asked for. */
static void prefetch_group(struct store *s, const struct store_hint *hints, uint32_t count)
{
    const struct dedup *oldest[PREFETCH_GROUP];

    for (uint32_t i = 0; i < count; i++) {
        __builtin_prefetch(object_first_in_bucket(s, &hints[i].id));
        oldest[i] = dedup_oldest(s, hints[i].pg, hints[i].client);
        prefetch_range(oldest[i], sizeof(*oldest[i]));
    }
    for (uint32_t i = 0; i < count; i++) {
        const struct object *o = object_find(s, &hints[i].id);
        if (o != NULL)
            prefetch_parts(s, o,
                           least_of(sizeof(uint64_t) * (o->runs + o->blocks), PREFETCH_MAP_BYTES));
        if (oldest[i] != NULL)
            __builtin_prefetch(oldest[i]->object);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (oldest[i] != NULL)
            prefetch_parts(s, oldest[i]->object, 1);
    }
}

void writes_prefetch(struct store_write *const *writes, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        prefetch_range(writes[i], sizeof(*writes[i]));
    for (uint32_t i = 0; i < count; i++) {
        prefetch_range(writes[i]->record, sizeof(struct record));
        __builtin_prefetch(writes[i]->object);
        __builtin_prefetch(writes[i]->room);
    }
}

void store_prefetch(struct store *s, const struct store_hint *hints, uint32_t count)
{
    for (uint32_t i = 0; i < count; i += PREFETCH_GROUP)
        prefetch_group(s, hints + i, (uint32_t)least_of(count - i, PREFETCH_GROUP));
}
