#include "meta/index_loss.h"

struct map_index_loss index_loss_report(const struct map *m, const struct map_pg *pg,
                                        uint64_t serial)
{
    return (struct map_index_loss){pg->id, pg->primary, serial,
                                   map_acceptance(m, (uint32_t)(pg->id >> 32), LOSS_OF_INDEX)};
}

enum index_loss_state index_loss_state(const struct map *m, const struct map_pg *pg,
                                       uint64_t serial)
{
    const struct map_index_loss current = index_loss_report(m, pg, serial);
    const struct map_index_loss *stored = map_index_loss(m, pg->id);

    if (stored == NULL || stored->primary != current.primary || stored->serial != current.serial)
        return INDEX_LOSS_UNREPORTED;
    return stored->acceptance == current.acceptance ? INDEX_LOSS_REPORTED : INDEX_LOSS_ACCEPTED;
}

const struct map_pg *index_loss_next(const struct map *m, uint32_t *cursor)
{
    while (*cursor < m->index_losses_count) {
        const struct map_pg *pg = map_pg(m, m->index_losses[(*cursor)++].id);
        if (pg != NULL)
            return pg;
    }
    return NULL;
}
