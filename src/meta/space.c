#include "meta/space.h"

uint64_t space_kept_from_moves(const struct map *m, const struct map_osd *osd, uint64_t capacity)
{
    for (uint32_t i = 0; i < m->trash_count; i++) {
        const struct map_image *image = map_image(m, m->trash[i].id);
        const struct map_pool *pool = image != NULL ? map_pool(m, image->pool) : NULL;
        if (pool != NULL && !m->trash[i].is_hidden && map_pool_takes(pool, osd))
            return capacity / SPACE_TRASH_PART;
    }
    return 0;
}

bool space_is_withheld(const struct map *m)
{
    for (uint32_t i = 0; i < m->osds_count; i++) {
        if (m->osds[i].withheld != 0)
            return true;
    }
    return false;
}
