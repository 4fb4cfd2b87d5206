#include "osd/local_pgs.h"

#include <string.h>

#include "osd/ec/shards.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/purge.h"

/*
 * Maintains `osd.ours`, the list of the PGs that concern this OSD: those whose row in the map names
 * it, and those in which it still has work in progress. An OSD knows all PGs of the cluster, but in
 * a large cluster takes part in few. So each tick visits only the listed PGs, and each new map only
 * those and the PGs whose row has changed.
 */

static bool row_names_us(const struct osd_pg *pg)
{
    const uint32_t self = pg->osd->config.id;

    return osd_pg_in_set(pg, self) || osd_pg_is_target(pg, self) ||
           map_pg_stale(&pg->view, self) != NULL;
}

static bool is_ours(const struct osd_pg *pg)
{
    return row_names_us(pg) || !list_empty(&pg->writes) || !list_empty(&pg->reads) ||
           !list_empty(&pg->copies) || pg->prepareds.first != pg->prepareds.end;
}

void osd_ours_note(struct osd_pg *pg)
{
    struct list *head = &pg->osd->ours, *at = head;

    if (!list_empty(&pg->ours_link) || !is_ours(pg))
        return;
    while (at->prev != head && container_of(at->prev, struct osd_pg, ours_link)->id > pg->id)
        at = at->prev;
    list_push(at, &pg->ours_link);
}

void osd_ours_prune(struct osd *o)
{
    for (struct list *pos = o->ours.next, *next; pos != &o->ours; pos = next) {
        next = pos->next;
        if (!is_ours(container_of(pos, struct osd_pg, ours_link)))
            list_remove(pos);
    }
}

static void see_row(struct osd *o, const struct map_pg *row)
{
    const struct map_pool *pool = map_pool(o->map, (uint32_t)(row->id >> 32));

    if (pool == NULL)
        return;
    if (pool->data_shards != 0)
        osd_coder_open(o);
    struct osd_pg *pg = osd_pg_of_row(o, row);
    const bool was_foreign = pg->foreign;
    osd_pg_view(pg, row, pool, o->map->revision);
    if (pg->foreign && !was_foreign)
        osd_want_purge(o);
}

/* Maps share the tables that are the same in both. */
static bool row_is_as_before(const struct map *map, const struct map *before, uint32_t i)
{
    if (before == NULL || before->pools != map->pools || before->pgs_count != map->pgs_count)
        return false;
    /* As bytes: padding can only make a row seem new. */
    const void *was = &before->pgs[i], *is = &map->pgs[i];
    return was == is || memcmp(was, is, sizeof(map->pgs[i])) == 0;
}

void osd_see_rows(struct osd *o, const struct map *before)
{
    struct list *next = o->ours.next;

    for (uint32_t i = 0; i < o->map->pgs_count && !o->failed; i++) {
        const struct map_pg *row = &o->map->pgs[i];
        while (next != &o->ours && container_of(next, struct osd_pg, ours_link)->id < row->id)
            next = next->next;
        const bool was_ours =
            next != &o->ours && container_of(next, struct osd_pg, ours_link)->id == row->id;
        if (was_ours || !row_is_as_before(o->map, before, i))
            see_row(o, row);
    }
}
