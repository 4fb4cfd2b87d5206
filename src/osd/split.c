#include "osd/split.h"

#include <stdlib.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "base/prng.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/purge.h"
#include "osd/scrub/scrub.h"

/*
 * Carries out a PG split on this OSD (R14 in docs/design/DESIGN.md): some of the parent PG's
 * objects belong to a new PG from now on. An object's PG follows from its number (map_pg_of()), so
 * nothing is written. But the store lists objects by PG, and its log may name a PG from before the
 * split. So this file reassigns (*sorts*) the objects in memory, and does so again after a restart.
 *
 * Until then neither PG does anything on this OSD, for other OSDs or for its own activation:
 *
 * 1. When the map shows the split, both PGs promise their new epochs at once. So a message of the
 *    parent's old epoch is refused, whichever of the two is asked first.
 * 2. The disk I/O that was begun under the parent drains.
 * 3. The objects are reassigned. The PGs are then as if they had always been two.
 *
 * What is known of the parent holds for both: the leases that were granted, and the stable version.
 */

enum { SPLIT_LOOKS = 4096 }; /* objects in one turn of the loop */

/* ---- The map tells ---- */

static void split_want(struct osd_pg *pg)
{
    pg->osd->unsorted += !pg->unsorted;
    pg->unsorted = true;
    pg->split_place = 0;
}

/* W may be that of the old PG alone, from an epoch that we have not seen yet. */
static void split_inherit(struct osd_pg *pg, struct osd_pg *old)
{
    if (osd_pg_acting(old) && osd_pg_stable(old) > old->stable)
        old->stable = osd_pg_stable(old);
    if (old->stable > pg->stable && (old->stable >> 32 <= old->view.epoch || !RULE(split_stable)))
        pg->stable = old->stable;
    pg->joins = old->joins;
    pg->purged = old->purged;
    pg->push_last = old->push_last;
    if (!RULE(split_grants))
        return;
    pg->grants_count = old->grants_count;
    memcpy(pg->grants, old->grants, sizeof(pg->grants));
    pg->grant_unknown_ns = old->grant_unknown_ns;
}

static void split_look_at(struct osd *o, const struct map_pool *p)
{
    const uint64_t pool = (uint64_t)p->id << 32;
    const bool is_first = osd_pg_find(o, pool) == NULL;

    for (uint32_t i = 0; i < p->pg_count; i++) {
        const struct map_pg *row = map_pg(o->map, pool | i);
        uint32_t number = i, turn = p->pg_turn;
        if (row == NULL || osd_pg_find(o, row->id) != NULL)
            continue;
        struct osd_pg *pg = osd_pg_of_row(o, row);
        if (is_first) { /* our life has just begun */
            split_want(pg);
        } else if (map_pg_parent(p, &number, &turn)) {
            struct osd_pg *old = osd_pg_find(o, pool | number);
            MARK(split_is_seen);
            MARK_IF(old->store_busy > 0, split_meets_writes_in_the_store);
            MARK_IF(old->acting && !list_empty(&old->writes), split_meets_writes_of_clients);
            MARK_IF(old->recovery != NULL, split_meets_a_recovery);
            split_inherit(pg, old);
            split_want(old);
        }
    }
}

/* Before the PGs see their new rows. */
void osd_split_see_map(struct osd *o)
{
    const struct map *map = o->map;
    uint64_t seen = 0;

    for (uint32_t i = 0; i < map->pools_count; i++) {
        const struct map_pool *p = &map->pools[i];
        store_set_pool(o->store, p->id, map_pool_turn(p), p->pg_count, p->run_shift);
        if (p->pg_turn != 0)
            seen = mix64(seen ^ ((uint64_t)p->id << 32 | p->pg_count));
    }
    if (seen == o->splits_seen)
        return;
    o->splits_seen = seen;
    for (uint32_t i = 0; i < map->pools_count; i++) {
        if (map->pools[i].pg_turn != 0)
            split_look_at(o, &map->pools[i]);
    }
    loop_wake(o->loop, &o->task);
}

/* Some image that is placed like the layer, perhaps in `place`. NULL: the map knows none. */
static const struct map_image *placed_like(const struct map *map, uint64_t layer,
                                           struct map_image *place)
{
    return map_layer_place(map, layer, place) ? place : map_image_of_root(map, place->root);
}

enum store_root_kind osd_root_kind(void *osd, uint64_t layer)
{
    const struct map *map = ((const struct osd *)osd)->map;
    struct map_image place;

    if (map == NULL || store_layer_root(layer) > map->image_last)
        return STORE_ROOT_UNKNOWN;
    const struct map_image *image = placed_like(map, layer, &place);
    return image != NULL && image->volume == 0 ? STORE_ROOT_IMAGE : STORE_ROOT_VOLUME;
}

bool osd_pool_of(void *osd, uint64_t layer, uint32_t *pool)
{
    const struct map *map = ((const struct osd *)osd)->map;
    struct map_image place;
    const struct map_image *image = map != NULL ? placed_like(map, layer, &place) : NULL;

    if (image != NULL)
        *pool = image->pool;
    return image != NULL;
}

/* ---- All in its place ---- */

/* Nor is anything of it left in a PG that it may have been split off from. */
bool osd_pg_is_sorted(const struct osd_pg *pg)
{
    struct osd *o = pg->osd;

    if (o->unsorted == 0 || !RULE(split_wait))
        return true;
    const struct map_pool *p = map_pool(o->map, (uint32_t)(pg->id >> 32));
    uint32_t number = (uint32_t)pg->id, turn = p != NULL ? p->pg_turn : 0;
    bool is_sorted = !pg->unsorted;
    while (is_sorted && p != NULL && map_pg_parent(p, &number, &turn)) {
        const struct osd_pg *old = osd_pg_find(o, pg->id >> 32 << 32 | number);
        is_sorted = old == NULL || !old->unsorted;
    }
    MARK_IF(!is_sorted, split_is_waited_for);
    return is_sorted;
}

struct split_clone {
    uint64_t root;
    const struct map_image *image;
};

struct split_places {
    const struct map *map;
    struct split_clone *clones; /* by their roots; NULL: nobody has asked yet */
    uint32_t clones_count;
};

static int clone_compare(const void *a, const void *b)
{
    const struct split_clone *x = a, *y = b;

    return (x->root > y->root) - (x->root < y->root);
}

/* There may be a hundred thousand, so they are sorted once for all that a step looks at. */
static const struct map_image *split_clone_of(struct split_places *s, uint64_t root)
{
    const struct split_clone key = {.root = root};
    const struct map *m = s->map;

    if (s->clones == NULL) {
        s->clones = mem_zalloc((m->images_count + 1) * sizeof(s->clones[0]));
        for (uint32_t i = 0; i < m->images_count; i++) {
            if (m->images[i].root != m->images[i].id)
                s->clones[s->clones_count++] =
                    (struct split_clone){m->images[i].root, &m->images[i]};
        }
        qsort(s->clones, s->clones_count, sizeof(s->clones[0]), clone_compare);
    }
    const struct split_clone *found =
        bsearch(&key, s->clones, s->clones_count, sizeof(s->clones[0]), clone_compare);
    return found != NULL ? found->image : NULL;
}

/*
 * A layer that is gone has left tombstones, and they have the records of requests. If its root is gone
 * too, since a clone was cut loose from it, the clone says where they belong.
 */
static bool split_place_of(struct split_places *s, uint64_t layer, struct map_image *out)
{
    if (map_layer_place(s->map, layer, out))
        return true;
    const struct map_image *clone = split_clone_of(s, out->root);
    if (clone == NULL)
        return false;
    MARK(split_moves_what_is_left_of_a_layer);
    *out = *clone;
    return true;
}

/* Of an image that is gone, or that this map does not know yet: it stays. */
static uint64_t split_pg_of(void *arg, const struct store_id *id, uint64_t pg)
{
    struct split_places *s = arg;
    struct map_image image;
    const struct map_pool *p =
        split_place_of(s, id->image, &image) ? map_pool(s->map, image.pool) : NULL;

    return p == NULL || p->id != pg >> 32 ? pg : map_pg_of(p, &image, id->object);
}

bool osd_object_belongs(const struct osd_pg *pg, const struct store_id *id)
{
    struct split_places places = {.map = pg->osd->map};
    const bool belongs = split_pg_of(&places, id, pg->id) == pg->id;

    free(places.clones);
    return belongs;
}

/* What is of images that are gone has to be in some PG, to be purged. */
static uint64_t split_pg_before(void *arg, const struct store_id *id, uint64_t pg)
{
    const uint64_t before = split_pg_of(arg, id, pg);

    return before != pg ? before : pg >> 32 << 32;
}

void osd_split_take_back(struct osd *o, uint64_t pg)
{
    struct split_places places = {.map = o->map};
    uint32_t place = 0, looks;

    do
        looks = SPLIT_LOOKS;
    while (!store_split(o->store, pg, &place, &looks, split_pg_before, &places));
    free(places.clones);
}

static void split_end(struct osd *o, struct split_places *places)
{
    for (uint32_t i = 0; i < o->rotten_count; i++)
        o->rotten[i].pg = split_pg_of(places, &o->rotten[i].id, o->rotten[i].pg);
    osd_compare_forget(o);
    osd_want_purge(o);
    list_for_each (pos, &o->pgs_list)
        osd_pg_wake_if_busy(container_of(pos, struct osd_pg, link));
}

void osd_split_step(struct osd *o)
{
    struct split_places places = {.map = o->map};
    uint32_t looks = SPLIT_LOOKS, before = o->unsorted;

    if (o->unsorted == 0)
        return;
    list_for_each (pos, &o->pgs_list) {
        struct osd_pg *pg = container_of(pos, struct osd_pg, link);
        if (!pg->unsorted || (pg->store_busy > 0 && RULE(split_drain)))
            continue;
        if (!store_split(o->store, pg->id, &pg->split_place, &looks, split_pg_of, &places)) {
            if (o->registered)
                osd_walk_on(o);
            else /* no client is served yet */
                loop_wake(o->loop, &o->task);
            break;
        }
        pg->unsorted = false;
        o->unsorted--;
    }
    if (o->unsorted < before)
        split_end(o, &places);
    free(places.clones);
}
