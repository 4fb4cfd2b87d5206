#include "meta/doubt.h"

uint32_t doubt_members_down(const struct map *m, const struct map_pg *pg)
{
    uint32_t down = 0;

    for (uint32_t i = 0; i < pg->set_count; i++) {
        const struct map_osd *osd = map_osd(m, pg->set[i]);
        down |= (uint32_t)(osd == NULL || !osd->up) << i;
    }
    return down;
}

const struct map_pg *doubt_next(const struct map *m, uint32_t *cursor)
{
    while (*cursor < m->doubts_count) {
        const struct map_doubt *report = &m->doubts[(*cursor)++];
        const struct map_pg *pg = map_pg(m, report->id);
        if (pg != NULL && !pg->active && pg->primary != 0 && report->epoch == pg->epoch &&
            report->awaited == doubt_members_down(m, pg))
            return pg;
    }
    return NULL;
}

uint32_t doubt_accept_loss(const struct map *m, const struct map_pg *pg,
                           struct meta_pg_change changes[META_MEMBERS_MAX])
{
    uint32_t count = 0;

    for (uint32_t down = doubt_members_down(m, pg); down != 0; down &= down - 1, count++) {
        changes[count] = (struct meta_pg_change){
            .kind = META_PG_EXPEL,
            .pg = pg->id,
            .epoch = pg->epoch + count, /* each one starts a new epoch */
            .primary = pg->primary,
            .primary_incarnation = map_osd(m, pg->primary)->incarnation,
            .set_count = 1,
            .set = {pg->set[__builtin_ctz(down)]},
        };
    }
    return count;
}
