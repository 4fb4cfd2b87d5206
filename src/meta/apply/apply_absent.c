/*
 * Records which merges and flattens an absent disk has missed, and what is damaged if it inherits a
 * PG (meta/map/map_absent.h, and L11 in docs/design/DESIGN.md).
 *
 * A pool's `departures` is the clock for that. It advances when a member leaves a PG short of
 * members. A former member keeps the value at which it left, and a filled layer the value at which
 * its job ended, plus one. So an heir lacks exactly the layers with a higher value than its own.
 *
 * Nobody knows which blocks of such a layer the heir lacks, since it has purged their source. So
 * all of the layer counts as unreadable in that PG, and hides what is below (osd/layers/damage.c).
 * A damaged layer never changes again: writes go to a layer above it, and it takes no part in merges.
 */

#include "meta/apply/apply_absent.h"

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "meta/level.h"
#include "meta/map/map_absent.h"

static struct map_pool pool_of(struct meta_state *s, uint32_t id)
{
    struct map_pool p;
    const bool found = state_pool_get(s, id, &p);

    check(found);
    return p;
}

static void count_departure(struct meta_state *s, struct map_pool *p)
{
    p->departures++;
    state_pool_put(s, p);
}

/* ---- Former members ---- */

void apply_absent_remove(struct map_pg *g, uint32_t osd)
{
    uint8_t kept = 0;

    for (uint8_t i = 0; i < g->former_count; i++) {
        if (g->former[i].osd != osd)
            g->former[kept++] = g->former[i];
    }
    memset(&g->former[kept], 0, (size_t)(g->former_count - kept) * sizeof(g->former[0]));
    g->former_count = kept;
}

/* If the list is full, the one that left first goes: it is the least likely heir. */
static void former_add(struct map_pg *g, uint32_t osd, uint64_t departures)
{
    apply_absent_remove(g, osd);
    if (g->former_count == COUNT_OF(g->former))
        apply_absent_remove(g, g->former[0].osd);
    g->former[g->former_count].osd = osd;
    g->former[g->former_count++].version = departures;
}

void apply_absent_see_set(struct meta_state *s, struct map_pg *g, const struct map_pg *before)
{
    if (s->cluster.feature_level < META_LEVEL_ABSENT)
        return;
    for (uint8_t i = 0; i < g->set_count; i++)
        apply_absent_remove(g, g->set[i]);
    for (uint8_t i = 0; i < before->set_count; i++) {
        const uint32_t osd = before->set[i];
        if (map_pg_has(g, osd))
            continue;
        struct map_pool p = pool_of(s, (uint32_t)(g->id >> 32));
        if (g->set_count < p.replicas)
            count_departure(s, &p);
        if (g->holders_count == 0) /* without a row, it has lost writes of an unknown age */
            former_add(g, osd, map_pg_stale(g, osd) != NULL ? p.departures : 0);
    }
}

void apply_absent_forget_row(struct meta_state *s, struct map_pg *g, uint32_t osd)
{
    struct map_osd o;

    if (s->cluster.feature_level < META_LEVEL_ABSENT || g->holders_count > 0 ||
        map_pg_stale(g, osd) == NULL || !state_osd_get(s, osd, &o))
        return;
    if (o.up && !map_pg_is_target(g, osd) &&
        g->set_count >= pool_of(s, (uint32_t)(g->id >> 32)).replicas)
        apply_absent_remove(g, osd); /* it drops its data now (R9) */
    else if (map_pg_former(g, osd) == NULL)
        former_add(g, osd, map_pg_filled_on(g, osd));
}

/* A member had all that the recovered state knows as filled, unless it was in doubt. */
void apply_absent_see_rebuild(struct meta_state *s, struct map_pg *g, const struct map_pg *before)
{
    if (s->cluster.feature_level < META_LEVEL_ABSENT || g->holders_count > 0)
        return;
    for (uint8_t i = 0; i < before->stale_count; i++) {
        const uint32_t osd = before->stale[i].osd;
        if (map_pg_stale(g, osd) == NULL && map_pg_former(g, osd) == NULL)
            former_add(g, osd, 0);
    }
    for (uint8_t i = 0; i < before->set_count; i++) {
        const uint32_t osd = before->set[i];
        if (map_pg_has(g, osd) || map_pg_stale(before, osd) != NULL)
            continue;
        struct map_pool p = pool_of(s, (uint32_t)(g->id >> 32));
        count_departure(s, &p);
        former_add(g, osd, p.departures);
    }
}

/* ---- Layers ---- */

void apply_layer_filled(struct meta_state *s, uint64_t root, uint32_t number)
{
    struct map_layer l;
    struct map_image i;

    if (s->cluster.feature_level < META_LEVEL_ABSENT)
        return;
    if (number != 0 && state_layer_get(s, number, &l)) {
        l.fill.filled = pool_of(s, l.pool).departures + 1;
        state_layer_put(s, &l);
    } else if (number == 0 && state_image_get(s, root, &i)) {
        i.first_fill.filled = pool_of(s, i.pool).departures + 1;
        state_image_put(s, &i);
    }
}

void apply_root_filled(struct meta_state *s, uint64_t root)
{
    uint32_t count;
    uint64_t *ids = state_layers_of(s, root, &count);

    apply_layer_filled(s, root, 0);
    for (uint32_t n = 0; n < count; n++)
        apply_layer_filled(s, root, (uint32_t)ids[n]);
    free(ids);
}

bool apply_layer_is_damaged(struct meta_state *s, uint64_t root, uint32_t number)
{
    struct map_layer l;
    struct map_image i;

    if (number == 0)
        return state_image_get(s, root, &i) && i.first_fill.is_damaged;
    return state_layer_get(s, number, &l) && l.fill.is_damaged;
}

bool apply_layer_lies_on_damage(struct meta_state *s, const struct map_layer *l)
{
    struct map_layer below = *l;

    while (below.parent != 0) {
        if (below.parent == MAP_NO_LAYER || !state_layer_get(s, below.parent, &below))
            return false;
        if (below.fill.is_damaged)
            return true;
    }
    return apply_layer_is_damaged(s, l->root, 0);
}

void apply_pool_shortage(struct meta_state *s, const struct meta_command *c, struct meta_result *r)
{
    struct map_pool p;

    if (!state_pool_get(s, c->pool_shortage.pool, &p)) {
        meta_refuse(r, -ENOENT, REASON_POOL_MISSING, "there is no pool with number %u",
                    c->pool_shortage.pool);
        return;
    }
    r->id = p.needs_space != c->pool_shortage.needs_space;
    p.needs_space = c->pool_shortage.needs_space;
    state_pool_put(s, &p);
}

/* ---- Damage ---- */

/* The images of one pool, and the layers of all. */
struct contents {
    uint32_t pool;
    uint64_t *images, *layers;
    uint32_t images_count, layers_count;
    struct map_fill any; /* the highest `filled`, and whether any layer is damaged */
};

static void contents_note(struct contents *c, struct map_fill fill)
{
    c->any.filled = fill.filled > c->any.filled ? fill.filled : c->any.filled;
    c->any.is_damaged |= fill.is_damaged;
}

static bool contents_layer(struct meta_state *s, const struct contents *c, uint32_t index,
                           struct map_layer *out)
{
    return state_layer_get(s, (uint32_t)c->layers[index], out) && out->pool == c->pool;
}

static struct contents contents_list(struct meta_state *s, uint32_t pool)
{
    struct contents c = {.pool = pool};
    struct map_layer l;
    struct map_image i;

    c.images = state_images_in(s, pool, &c.images_count);
    c.layers = state_backup_ids(s, META_TABLE_LAYER, &c.layers_count);
    for (uint32_t n = 0; n < c.images_count; n++) {
        if (state_image_get(s, c.images[n], &i))
            contents_note(&c, i.first_fill);
    }
    for (uint32_t n = 0; n < c.layers_count; n++) {
        if (contents_layer(s, &c, n, &l))
            contents_note(&c, l.fill);
    }
    return c;
}

static void mark_layers(struct meta_state *s, const struct contents *c, uint64_t heirs_have)
{
    struct map_layer l;
    struct map_image i;

    for (uint32_t n = 0; n < c->images_count; n++) {
        if (state_image_get(s, c->images[n], &i) && i.first_fill.filled > heirs_have) {
            i.first_fill.is_damaged = true;
            state_image_put(s, &i);
        }
    }
    for (uint32_t n = 0; n < c->layers_count; n++) {
        if (contents_layer(s, c, n, &l) && l.fill.filled > heirs_have) {
            l.fill.is_damaged = true;
            state_layer_put(s, &l);
        }
    }
}

/* A merge may stop at any point (L6), and so may a flatten (L8). */
static void isolate_damage(struct meta_state *s, const struct contents *c)
{
    struct map_layer l;
    struct map_image i;

    for (uint32_t n = 0; n < c->layers_count; n++) {
        if (!contents_layer(s, c, n, &l))
            continue;
        if (l.folds && (l.fill.is_damaged || apply_layer_is_damaged(s, l.root, l.parent))) {
            l.folds = false;
            state_layer_put(s, &l);
        }
        if (l.flattens != 0 && apply_layer_lies_on_damage(s, &l) &&
            state_image_get(s, l.flattens, &i))
            apply_flatten_end(s, &i);
    }
    for (uint32_t n = 0; n < c->images_count; n++) {
        if (state_image_get(s, c->images[n], &i) && apply_layer_is_damaged(s, i.root, i.head) &&
            !apply_is_hidden(s, i.id) && apply_has_numbers(s, 1, &(struct meta_result){0}))
            apply_head_replace(s, &i, i.head);
    }
}

struct loss {
    uint32_t osd;
    const struct map_osd *osds;
    const bool *is_lost;
    uint32_t osds_count;
};

/* False: the PG gets no heir. */
static bool heir_has(const struct map_pg *g, const struct loss *loss, uint64_t *filled)
{
    if (g->set_count != 1 || g->set[0] != loss->osd)
        return false;
    *filled = map_pg_filled_on(g, map_pg_heir(g, loss->osds, loss->is_lost, loss->osds_count));
    return true;
}

/* A PG's mark from an earlier loss is void once all layers that were damaged then are gone. */
static void mark_pgs(struct meta_state *s, const struct map_pool *p, const struct loss *loss,
                     struct map_fill any)
{
    struct map_pg g;
    uint64_t has;

    for (uint32_t n = 0; n < p->pg_count && state_pg_get(s, (uint64_t)p->id << 32 | n, &g); n++) {
        const bool is_damaged =
            (g.is_damaged && any.is_damaged) || (heir_has(&g, loss, &has) && any.filled > has);
        if (is_damaged != g.is_damaged) {
            g.is_damaged = is_damaged;
            state_pg_put(s, &g);
        }
    }
}

static void damage_pool(struct meta_state *s, struct map_pool *p, const struct loss *loss)
{
    uint64_t heirs_have = UINT64_MAX, has;
    bool has_heirs = false;
    struct map_pg g;

    for (uint32_t n = 0; n < p->pg_count && state_pg_get(s, (uint64_t)p->id << 32 | n, &g); n++) {
        if (heir_has(&g, loss, &has)) {
            has_heirs = true;
            heirs_have = has < heirs_have ? has : heirs_have;
        }
    }
    if (!has_heirs)
        return;
    count_departure(s, p); /* what the lost primaries have reported is void */
    const struct contents c = contents_list(s, p->id);
    if (c.any.filled > heirs_have && RULE(heir_is_damaged)) {
        MARK(heir_lacks_a_filled_layer);
        mark_pgs(s, p, loss, c.any);
        mark_layers(s, &c, heirs_have);
        isolate_damage(s, &c);
    }
    free(c.images);
    free(c.layers);
}

void apply_damage_of_heirs(struct meta_state *s, uint32_t lost, const struct map_osd *osds,
                           const bool *is_lost, uint32_t osds_count)
{
    const struct loss loss = {lost, osds, is_lost, osds_count};
    uint32_t count;

    if (s->cluster.feature_level < META_LEVEL_ABSENT)
        return;
    uint64_t *pools = state_backup_ids(s, META_TABLE_POOL, &count);
    for (uint32_t n = 0; n < count; n++) {
        struct map_pool p = pool_of(s, (uint32_t)pools[n]);
        if (p.data_shards == 0)
            damage_pool(s, &p, &loss);
    }
    free(pools);
}
