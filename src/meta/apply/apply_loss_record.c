/*
 * Commands that write loss records (meta/map/map_loss.h), and what becomes of those records when a
 * PG is split, an OSD is removed or a pool is deleted.
 *
 * A command about a PG or pool that is gone succeeds, and stores nothing. So it does not matter
 * whether it is applied just before the deletion or just after it.
 */

#include "meta/apply/apply_loss_record.h"

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "meta/level5_records.h"
#include "meta/loss.h"
#include "meta/missed.h"

static_assert(META_OSDS_MAX < 1 << MISSED_OSD_BITS, "an OSD's ID fits into missed_id()");

static bool has_tables(const struct meta_state *s)
{
    return !level5_is_in_force(s->cluster.feature_level);
}

/* ---- Rows ---- */

bool apply_loss_record_get(struct meta_state *s, enum meta_table table, uint64_t key,
                           struct meta_row *out)
{
    if (has_tables(s))
        state_row_read(s, table, key, out);
    else
        apply_level5_read(s, table, key, out);
    return out->present;
}

/* Stand-ins are gone with their OSD. A hold concerns the other members too, so it outlives the OSD. */
static bool missed_has_subject(struct meta_state *s, const struct missed_record *r)
{
    struct map_pg g;

    return state_pg_get(s, r->pg, &g) && map_pg_position(&g, r->osd) < g.holders_count &&
           (r->hold.witnesses != 0 || state_osd_get(s, r->osd, &(struct map_osd){0}));
}

static bool has_subject(struct meta_state *s, const struct meta_row *row)
{
    if (row->table == META_TABLE_MISSED)
        return missed_has_subject(s, &row->missed);
    if (row->table == META_TABLE_ACCEPTANCE)
        return state_pool_get(s, (uint32_t)(row->key >> 32), &(struct map_pool){0});
    return state_pg_get(s, row->key, &(struct map_pg){0});
}

void apply_loss_record_store(struct meta_state *s, const struct meta_row *row)
{
    struct meta_row old;

    check(has_tables(s));
    if (row->present && has_subject(s, row))
        state_row_put(s, row->table, &row->node);
    else if (apply_loss_record_get(s, row->table, row->key, &old))
        state_row_delete(s, row->table, row->key);
}

void apply_loss_record_change(struct meta_state *s, const struct meta_row *row, uint64_t was,
                              struct meta_result *r)
{
    struct meta_row old;
    const bool replaces_missed =
        row->table == META_TABLE_MISSED && apply_loss_record_get(s, row->table, row->key, &old);

    if (was != missed_digest(replaces_missed ? &old.missed : NULL)) {
        meta_refuse(r, -ESTALE, REASON_CHANGED_MEANWHILE,
                    "the record of missed objects has changed meanwhile");
        return;
    }
    apply_loss_record_store(s, row);
    if (row->table == META_TABLE_ACCEPTANCE && has_subject(s, row))
        apply_loss_in_pool(s, (uint32_t)(row->key >> 32));
}

/* ---- Commands ---- */

void apply_doubt_set(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_doubt_set *a = &c->doubt_set;
    const struct meta_row row = {META_TABLE_DOUBT, a->pg, a->awaited != 0,
                                 .doubt = {a->pg, a->epoch, a->awaited}};

    apply_loss_record_change(s, &row, 0, r);
}

void apply_index_loss_set(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_index_loss_set *a = &c->index_loss_set;
    const struct meta_row row = {META_TABLE_INDEX_LOSS, a->pg, a->serial != 0,
                                 .index_loss = {a->pg, a->primary, a->serial, a->acceptance}};

    apply_loss_record_change(s, &row, 0, r);
}

void apply_missed_set(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_missed_set *a = &c->missed_set;
    const uint64_t id = missed_id(a->pg, a->osd);
    struct meta_row row = {META_TABLE_MISSED, id, !a->removes,
                           .missed = {.id = id,
                                      .pg = a->pg,
                                      .osd = a->osd,
                                      .epoch = a->epoch,
                                      .above = a->above,
                                      .acceptance = a->acceptance,
                                      .objects = a->objects,
                                      .hold = {a->hold_above, a->hold_epoch, a->hold_witnesses},
                                      .images_count = (uint8_t)a->images_count,
                                      .has_more_images = a->has_more_images}};

    check(a->images_count <= MISSED_IMAGES_MAX);
    for (uint32_t i = 0; i < a->images_count; i++)
        row.missed.images[i] = a->images[i].image;
    apply_loss_record_change(s, &row, a->was, r);
}

void apply_loss_accept(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    const struct meta_loss_accept *a = &c->loss_accept;
    const uint64_t id = acceptance_id(a->pool, a->kind);
    const struct meta_row row = {META_TABLE_ACCEPTANCE, id, true, .acceptance = {id, a->stamp}};

    apply_loss_record_change(s, &row, 0, r);
}

/* ---- Splits, removed OSDs and deleted pools ---- */

/*
 * The damage may lie in either half, so both get the record, and the OSDs delete a needless one. A PG
 * in doubt is not split, nor is one whose missed objects are still awaited.
 */
void apply_loss_records_split(struct meta_state *s, const struct map_pg *parent, uint64_t child)
{
    struct meta_row row;

    if (!has_tables(s))
        return;
    if (apply_loss_record_get(s, META_TABLE_INDEX_LOSS, parent->id, &row)) {
        row.key = row.index_loss.id = child;
        apply_loss_record_store(s, &row);
    }
    for (uint32_t p = 0; p < parent->holders_count; p++) {
        const uint32_t osd = parent->holders[p];
        if (!apply_loss_record_get(s, META_TABLE_MISSED, missed_id(parent->id, osd), &row))
            continue;
        row.key = row.missed.id = missed_id(child, osd);
        row.missed.pg = child;
        apply_loss_record_store(s, &row);
    }
}

/* The other reports are the primary's, and its successor replaces or deletes them. */
void apply_loss_records_forget_osd(struct meta_state *s, uint32_t osd)
{
    struct meta_row row;
    uint32_t count;

    if (!has_tables(s))
        return;
    uint64_t *ids = state_keys_between(s, META_TABLE_MISSED, 0, INT64_MAX, &count);
    for (uint32_t i = 0; i < count; i++) {
        if (missed_id_osd(ids[i]) == osd &&
            apply_loss_record_get(s, META_TABLE_MISSED, ids[i], &row) && !has_subject(s, &row))
            state_row_delete(s, META_TABLE_MISSED, ids[i]);
    }
    free(ids);
}

void apply_loss_records_forget_pool(struct meta_state *s, uint32_t pool)
{
    static const enum meta_table tables[] = {META_TABLE_DOUBT, META_TABLE_INDEX_LOSS,
                                             META_TABLE_MISSED, META_TABLE_ACCEPTANCE};
    const uint64_t first = (uint64_t)pool << 32;
    char name[META_NAME_MAX];
    struct map_setting losses;
    uint32_t count;

    if (!has_tables(s))
        return;
    for (size_t t = 0; t < COUNT_OF(tables); t++) {
        uint64_t *ids = state_keys_between(s, tables[t], first, first | UINT32_MAX, &count);
        for (uint32_t i = 0; i < count; i++)
            state_row_delete(s, tables[t], ids[i]);
        free(ids);
    }
    pool_loss_setting(pool, name);
    if (state_setting_by_name(s, name, &losses))
        state_setting_delete(s, losses.id);
}
