#include "meta/trash.h"

#include <stdlib.h>
#include <string.h>

#include "base/text.h"

const struct map_trashed *map_trashed_by_name(const struct map *m, const char *name)
{
    const struct map_trashed *best = NULL;
    uint64_t number;

    if (strncmp(name, "id:", 3) == 0)
        return str_to_u64(name + 3, &number) ? map_trashed(m, number) : NULL;
    for (uint32_t i = 0; i < m->trash_count; i++) {
        if (strcmp(m->trash[i].name, name) == 0 &&
            (best == NULL || m->trash[i].deleted_ms >= best->deleted_ms))
            best = &m->trash[i];
    }
    return best == NULL && str_to_u64(name, &number) ? map_trashed(m, number) : best;
}

const struct map_trashed *map_trash_oldest(const struct map *m, uint32_t pool)
{
    const struct map_trashed *best = NULL;

    for (uint32_t i = 0; i < m->trash_count; i++) {
        const struct map_trashed *t = &m->trash[i];
        const struct map_image *image = map_image(m, t->id);
        if (image != NULL && (pool == 0 || image->pool == pool) &&
            (best == NULL || t->deleted_ms < best->deleted_ms) && map_clone_of(m, t->id) == NULL)
            best = t;
    }
    return best;
}

uint64_t trash_due(const struct map *m, uint64_t wall_ms)
{
    const struct map_trashed *t = m->trash_count > 0 ? map_trash_oldest(m, 0) : NULL;
    uint64_t keep_ms = map_config(m, SETTING_TRASH_KEEP) / NS_PER_MS;

    return t != NULL && wall_ms >= t->deleted_ms && wall_ms - t->deleted_ms >= keep_ms ? t->id : 0;
}
