/*
 * A copy that is not what it should be though its device gives back what it holds: an object is
 * missing on one member of S, or an older one, or another one of the same version (a shard: of another
 * position). Nobody reads or
 * writes; the members find out by comparing (osd/scrub/compare.c), and put it right.
 */

#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/pool.h"
#include "osd/ec/ec.h"
#include "osd/pg.h"
#include "tests/sim/cluster/view.h"
#include "tests/sim/run.h"

enum damage { DAMAGE_LOST, DAMAGE_OLDER, DAMAGE_OTHER, DAMAGE_KINDS };

static struct store *store_at(struct run *r, uint32_t place)
{
    return r->cluster.osds[place].object->store;
}

static void write_on_done(struct store_write *w)
{
    *(bool *)w->priv = true;
}

static bool is_set(void *flag)
{
    return *(bool *)flag;
}

/* Behind the back of its OSD. */
static void copy_damage(struct run *r, uint32_t place, const struct map_pg *pg,
                        const struct store_object *object, enum damage damage)
{
    uint8_t *data = mem_alloc_aligned(STORE_BLOCK, STORE_BLOCK);
    bool done = false;
    uint32_t crc;
    struct store_write w = {
        .kind = damage == DAMAGE_LOST ? STORE_PURGE : STORE_REPLACE,
        .id = object->id,
        .pg = pg->id,
        .version = object->version - (damage == DAMAGE_OLDER),
        .data = data,
        .crcs = &crc,
        .present = {1},
        .shard = (uint8_t)(damage == DAMAGE_OTHER && object->shard != 0
                               ? object->shard % pg->holders_count + 1
                               : object->shard),
        .dedup_above = UINT64_MAX,
        .done = write_on_done,
        .priv = &done,
    };

    memset(data, 0x5a, STORE_BLOCK);
    crc = crc32c_block(object->id.image, object->id.object, 0, data, STORE_BLOCK);
    run_note(r, "a copy is made another one: osd, object", r->cluster.osds[place].id,
             object->id.object);
    store_set_blocking(store_at(r, place), true);
    store_write_start(store_at(r, place), &w);
    store_set_blocking(store_at(r, place), false);
    if (!sim_run_until_true(r->sim, is_set, &done, sim_now(r->sim) + 10 * NS_PER_S))
        run_fail(r, "a copy could not be damaged");
    free(data);
}

static bool is_moving(const struct map_pg *pg)
{
    for (uint32_t k = 0; k < pg->target_count; k++) {
        if (!map_pg_has(pg, pg->target[k]))
            return true;
    }
    return false;
}

/* The n-th object that is there, of all PGs that stay where they are. */
static const struct map_pg *pick_object(struct run *r, uint32_t place, uint64_t n,
                                        struct store_object *out)
{
    const struct map *map = r->cluster.osds[place].object->map;

    for (uint32_t i = 0; i < map->pgs_count; i++) {
        const struct map_pg *pg = &map->pgs[i];
        struct view_walk walk = {.pg = pg->id};
        bool is_member = false;
        for (uint32_t k = 0; k < pg->set_count; k++)
            is_member = is_member || pg->set[k] == r->cluster.osds[place].id;
        while (is_member && pg->set_count >= 3 && !is_moving(pg) &&
               view_next(store_at(r, place), &walk, out)) {
            if (!out->deleted && out->version != 0 && n-- == 0)
                return pg;
        }
    }
    return NULL;
}

/* On the members there are now: a move may have changed them since. */
static bool copies_are_equal(struct run *r, uint64_t pg_id, const struct store_id *id)
{
    const struct map_pg *pg = map_pg(r->cluster.osds[0].object->map, pg_id);
    uint64_t first = 0, version;

    for (uint32_t k = 0; k < pg->set_count; k++) {
        uint32_t place = cluster_find_osd(&r->cluster, pg->set[k]);
        store_set_blocking(store_at(r, place), true);
        uint64_t digest =
            osd_digest(osd_pg_find(r->cluster.osds[place].object, pg_id), id, &version);
        store_set_blocking(store_at(r, place), false);
        if (digest == STORE_DIGEST_BUSY || (k > 0 && digest != first))
            return false;
        first = digest;
    }
    return true;
}

static void damage_and_wait(struct run *r, bool moves)
{
    struct prng *p = sim_prng(r->sim);
    uint32_t place = faults_any_disk(r, p);
    struct store_object object;

    if (!cluster_has_node(&r->cluster, place % CLUSTER_NODES))
        place = 0;
    const struct map_pg *row = pick_object(r, place, prng_below(p, 6), &object);
    if (row == NULL)
        return;
    const uint64_t pg = row->id;
    const uint32_t other = row->set[row->set[0] == row->primary];
    if (moves) {
        const struct store_id id = object.id;
        place = cluster_find_osd(&r->cluster, row->primary);
        view_lookup(store_at(r, place), &id, &object);
    }
    r->damaging = true;
    copy_damage(r, place, row, &object, (enum damage)prng_below(p, DAMAGE_KINDS));
    if (moves)
        shares_take_out(r, other);
    for (uint64_t i = 0; i < 4 * r->cluster.options.scrub_s; i++) {
        if (r->result->why[0] != 0 || copies_are_equal(r, pg, &object.id))
            return;
        r->result->scrub_s++;
        sim_run_until(r->sim, sim_now(r->sim) + NS_PER_S);
    }
    run_fail(r, "a copy that is another one was not mended: object %llu",
             (unsigned long long)object.id.object);
}

void copies_damage_one(struct run *r)
{
    damage_and_wait(r, false);
}

void copies_damage_and_move(struct run *r)
{
    damage_and_wait(r, true);
}
