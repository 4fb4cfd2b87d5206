/*
 * Answers OSD_MERGES (net/wire_osd.h): reports on a batch of merges, for the PGs that the question
 * names. client/merge.c combines the reports of all primaries, and commits them.
 *
 * Both reports that end a merge stay true, so it does not matter how late they are committed (L9 in
 * docs/design/DESIGN.md):
 *
 * - The upper layer is empty: this primary and all later ones create nothing in it (fold.c).
 * - The lower layer is empty: nobody writes to it until the cluster state has heard that it is not.
 */

#include "osd/layers/fold.h"

#include <errno.h>

#include "base/mutant.h"
#include "net/wire_osd.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"
#include "osd/pg.h"

/* NULL unless this OSD is its active primary. */
static const struct osd_pg *led_pg(struct osd *o, const struct wire_osd_merges *q, uint32_t index)
{
    const struct osd_pg *pg = osd_pg_find(o, (uint64_t)q->pool << 32 | wire_merges_pg(q, index));

    return pg != NULL && osd_pg_acting(pg) ? pg : NULL;
}

/* The store counts the objects of all PGs together, so this may call an empty layer used. */
static enum wire_merge_report report_lower(struct osd *o, const struct wire_osd_merges *q,
                                           uint64_t lower)
{
    if (store_image_objects(o->store, lower) > 0 && RULE(lower_layer_is_counted))
        return WIRE_MERGE_LOWER_USED;
    for (uint32_t i = 0; i < q->pgs_count; i++) {
        const struct osd_pg *pg = led_pg(o, q, i);
        if (pg == NULL)
            return WIRE_MERGE_PENDING;
        if ((store_unknown_in(o->store, pg->id, lower) && RULE(unknown_lower_layer_is_used)) ||
            (fold_layer_is_written(pg, lower) && RULE(written_lower_layer_is_used)))
            return WIRE_MERGE_LOWER_USED;
    }
    return WIRE_MERGE_LOWER_EMPTY;
}

static enum wire_merge_report report_upper(struct osd *o, const struct wire_osd_merges *q,
                                           uint32_t upper)
{
    for (uint32_t i = 0; i < q->pgs_count; i++) {
        const struct osd_pg *pg = led_pg(o, q, i);
        if (pg == NULL || !osd_pg_has_folded(pg, upper))
            return WIRE_MERGE_PENDING;
    }
    return WIRE_MERGE_UPPER_EMPTY;
}

static enum wire_merge_report report(struct osd *o, const struct wire_osd_merges *q,
                                     struct wire_merge merge)
{
    const struct map_layer *l = map_layer(o->map, merge.upper);

    if (l == NULL || !l->folds || l->pool != q->pool ||
        (l->parent != merge.lower && RULE(report_names_lower_layer)))
        return WIRE_MERGE_PENDING;
    if (l->lower == MAP_LOWER_UNCHECKED)
        return report_lower(o, q, store_layer(l->root, l->parent));
    return report_upper(o, q, l->id);
}

void osd_merges_handle(struct osd *o, struct rpc_request *req)
{
    uint8_t reports[WIRE_MERGES_MAX];
    struct wire_osd_merges q;

    static_assert(sizeof(reports) <= NET_BODY_INLINE, "the reply is copied");
    if (req->data_len != 0 || !wire_osd_merges_get(req->body, &q)) {
        rpc_reply_status(req, -EINVAL);
        return;
    }
    /* After a split, a PG's number stands for only a part of what it did before. */
    const struct map_pool *pool = map_pool(o->map, q.pool);
    if (pool == NULL || (pool->pg_count != q.pg_count && RULE(report_of_same_pgs))) {
        rpc_reply_status(req, -EAGAIN);
        return;
    }
    for (uint32_t i = 0; i < q.merges_count; i++)
        reports[i] = (uint8_t)report(o, &q, wire_merges_item(&q, i));
    req->status = 0;
    req->reply_body = (struct slice){reports, q.merges_count};
    rpc_reply(req);
}
