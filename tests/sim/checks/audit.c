/* What must hold of a cluster that is whole and quiet. */

#include "meta/internal.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "store/internal.h"
#include "tests/sim/cluster/disks.h"
#include "tests/sim/run.h"

enum { SAME_LIMIT_S = 10 };

/* By the place of its OSD. */
static struct store *store_at(struct run *r, uint32_t place)
{
    return r->cluster.osds[place].object->store;
}

static uint32_t osd_id(const struct run *r, uint32_t place)
{
    return r->cluster.osds[place].id;
}

/* Its node was started. */
static bool is_there(const struct run *r, uint32_t place)
{
    return place < cluster_osds(&r->cluster) &&
           cluster_has_node(&r->cluster, place % CLUSTER_NODES);
}

/* ---- Replicas ---- */

static void compare_object(struct run *r, uint32_t first, uint32_t other,
                           const struct store_object *a)
{
    struct store_object b;
    uint32_t crc_a, crc_b;

    if (!store_lookup(store_at(r, other), &a->id, &b)) {
        run_fail(r, "osd.%u lacks object %llu", osd_id(r, other), (unsigned long long)a->id.object);
        return;
    }
    if (a->version != b.version || a->deleted != b.deleted ||
        memcmp(a->present, b.present, sizeof(b.present)) != 0) {
        run_fail(r, "object %llu is of version %llx on osd.%u, %llx on osd.%u",
                 (unsigned long long)a->id.object, (unsigned long long)a->version, osd_id(r, first),
                 (unsigned long long)b.version, osd_id(r, other));
        return;
    }
    for (uint32_t i = 0; i < STORE_BLOCKS_MAX && a->shard == 0; i++) {
        if (!store_block_crc(store_at(r, first), &a->id, i, &crc_a))
            continue;
        if (!store_block_crc(store_at(r, other), &a->id, i, &crc_b) || crc_a != crc_b)
            run_fail(r, "block %u of object %llu differs on osd.%u", i,
                     (unsigned long long)a->id.object, osd_id(r, other));
    }
}

/* A tombstone goes when it is not needed any more, on each member in its own time. */
static bool is_kept(const struct store_object *object)
{
    return object->version != 0 && !object->deleted;
}

static uint32_t count_objects(struct run *r, uint32_t place, uint64_t pg)
{
    struct store_cursor cursor = {.pg = pg};
    struct store_object object;
    struct view_walk walk = {.pg = pg};
    uint32_t count = 0, held = 0;

    while (store_list(store_at(r, place), pg, 0, &cursor, &object, 1) != 0)
        count += is_kept(&object);
    while (view_next(store_at(r, place), &walk, &object))
        held += is_kept(&object);
    if (count != held)
        run_fail(r, "osd.%u lists %u objects of pg %llx, and holds %u", osd_id(r, place), count,
                 (unsigned long long)pg, held);
    return count;
}

static bool is_member(const struct map_pg *pg, uint32_t osd)
{
    for (uint32_t i = 0; i < pg->set_count; i++) {
        if (pg->set[i] == osd)
            return true;
    }
    return false;
}

/* All members have what the first has, and nobody else has anything. */
static void compare_pg(struct run *r, const struct map_pg *pg)
{
    uint32_t first = cluster_find_osd(&r->cluster, pg->set[0]);
    struct store_cursor cursor = {.pg = pg->id};
    struct store_object object;

    while (store_list(store_at(r, first), pg->id, 0, &cursor, &object, 1) != 0) {
        for (uint32_t i = 1; is_kept(&object) && i < pg->set_count; i++)
            compare_object(r, first, cluster_find_osd(&r->cluster, pg->set[i]), &object);
        if (is_kept(&object) && pg->holders_count > 0)
            coded_audit(r, pg, &object);
    }
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        if (!is_there(r, i))
            continue;
        bool member = is_member(pg, osd_id(r, i));
        uint32_t count = count_objects(r, i, pg->id);
        if (count != (member ? count_objects(r, first, pg->id) : 0))
            run_fail(r, "pg %llx has %u objects on osd.%u, which is %s of it",
                     (unsigned long long)pg->id, count, osd_id(r, i),
                     member ? "a member" : "no member");
    }
}

/* ---- Bit rot ---- */

static bool pg_is_sound(struct run *r, const struct map_pg *pg, uint32_t place)
{
    struct view_walk walk = {.pg = pg->id};
    struct store_object object;

    while (view_next(store_at(r, place), &walk, &object)) {
        if (!disk_object_is_sound(&r->cluster.osds[place], &object.id))
            return false;
    }
    return true;
}

static bool all_is_sound(struct run *r)
{
    const struct map *map = r->cluster.osds[0].object->map;

    for (uint32_t i = 0; i < map->pgs_count; i++) {
        const struct map_pg *pg = &map->pgs[i];
        for (uint32_t k = 0; k < pg->set_count; k++) {
            if (!pg_is_sound(r, pg, cluster_find_osd(&r->cluster, pg->set[k])))
                return false;
        }
    }
    return true;
}

/* Nobody reads: scrub finds what has rotted, in a round that has begun or in the next one. */
void audit_rot(struct run *r)
{
    for (uint64_t i = 0; i < 3 * r->cluster.options.scrub_s; i++) {
        if (!paging_has_damage(r) && all_is_sound(r))
            return;
        r->result->scrub_s++;
        sim_run_until(r->sim, sim_now(r->sim) + NS_PER_S);
    }
    run_fail(r, "a rotten block or page was not mended by scrub");
}

/* ---- Space ---- */

static uint64_t count_blocks(struct run *r, uint32_t place)
{
    struct view_walk walk = {0};
    struct store_object object;
    struct layout l;
    uint64_t blocks = 0;

    while (view_next(store_at(r, place), &walk, &object)) {
        view_layout(store_at(r, place), &object.id, true, &l);
        for (uint32_t b = 0; b < l.count; b++)
            blocks += slot_is_real(l.slots[b]);
    }
    return blocks;
}

bool audit_finds_leak(struct run *r, uint32_t place)
{
    struct store_status st;

    if (!is_there(r, place) || !r->paging.disks[place].may_leak)
        return false;
    store_status(store_at(r, place), &st);
    return st.used_bytes > count_blocks(r, place) * STORE_BLOCK;
}

/* What the store says it uses is what its objects hold. */
static void check_space(struct run *r, uint32_t place, const struct map *map)
{
    struct store_status st;
    uint64_t blocks = count_blocks(r, place), image = 0;

    for (uint32_t i = 0; i < map->images_count; i++)
        image += store_image_blocks(store_at(r, place), map->images[i].id);
    for (uint32_t i = 0; i < map->layers_count; i++)
        image += store_image_blocks(store_at(r, place),
                                    store_layer(map->layers[i].root, map->layers[i].id));
    store_status(store_at(r, place), &st);
    if (image != blocks || st.used_bytes != blocks * STORE_BLOCK)
        run_fail(r, "osd.%u holds %llu blocks, the image has %llu, in use are %llu",
                 osd_id(r, place), (unsigned long long)blocks, (unsigned long long)image,
                 (unsigned long long)(st.used_bytes / STORE_BLOCK));
    if (st.used_bytes + st.free_bytes != st.data_bytes)
        run_fail(r, "osd.%u has %llu blocks in use and room for %llu, which is not its %llu",
                 osd_id(r, place), (unsigned long long)(st.used_bytes / STORE_BLOCK),
                 (unsigned long long)(st.free_bytes / STORE_BLOCK),
                 (unsigned long long)(st.data_bytes / STORE_BLOCK));
}

/* Not even a tombstone is left of a pool that has gone. */
static void check_gone_pools(struct run *r, uint32_t place, const struct map *map)
{
    uint64_t pg;

    for (uint32_t at = 0; store_next_pg(store_at(r, place), &at, &pg);) {
        struct store_cursor cursor = {.pg = pg};
        struct store_object object;
        if (map_pg(map, pg) == NULL &&
            store_list(store_at(r, place), pg, 0, &cursor, &object, 1) != 0)
            run_fail(r, "osd.%u has object %llu of pg %llx, whose pool has gone", osd_id(r, place),
                     (unsigned long long)object.id.object, (unsigned long long)pg);
    }
}

/* ---- Layers ---- */

static bool layer_is_named(const struct map *map, uint64_t root, uint32_t layer)
{
    bool is_named = false;

    for (uint32_t i = 0; i < map->images_count; i++)
        is_named = is_named || (map->images[i].root == root && map->images[i].head == layer);
    for (uint32_t i = 0; i < map->snapshots_count; i++)
        is_named = is_named || (map->snapshots[i].root == root && map->snapshots[i].layer == layer);
    return is_named;
}

/* One that no image or snapshot names is there for those above it, and there are at least two.
 * Only an empty first layer stays under one. */
static void check_layer(struct run *r, const struct map *map, uint64_t root, uint32_t layer)
{
    uint32_t above = 0;
    bool is_empty = false;

    for (uint32_t i = 0; i < map->layers_count; i++) {
        if (map->layers[i].root != root || map->layers[i].parent != layer)
            continue;
        above++;
        is_empty = layer == 0 && map->layers[i].lower == MAP_LOWER_EMPTY;
    }
    if (above < 2 && !is_empty && !layer_is_named(map, root, layer))
        run_fail(r, "layer %u of image %llu has %u on top, and nothing names it", layer,
                 (unsigned long long)root, above);
}

static void check_layers(struct run *r, const struct map *map)
{
    for (uint32_t i = 0; i < map->layers_count; i++) {
        check_layer(r, map, map->layers[i].root, map->layers[i].id);
        if (map_image(map, map->layers[i].root) != NULL)
            check_layer(r, map, map->layers[i].root, 0);
        if (map->layers[i].folds || map->layers[i].flattens != 0)
            run_fail(r, "layer %u still folds, or is flattened", map->layers[i].id);
    }
    for (uint32_t i = 0; i < map->images_count; i++) {
        if (map->images[i].pending != 0)
            run_fail(r, "a snapshot of image %llu is still being taken",
                     (unsigned long long)map->images[i].id);
    }
}

/* ---- The cluster state ---- */

static void check_nodes(struct run *r, const struct map *map)
{
    for (uint32_t i = 0; i < map->nodes_count && r->leavers.is_on; i++) {
        if (map->nodes[i].leaving || shares_node_is_gone(r, map, &map->nodes[i]))
            run_fail(r, "node %u is still leaving, or gone", map->nodes[i].id);
    }
}

static bool states_are_at_one(void *arg)
{
    struct run *r = arg;
    uint64_t first = meta_state_applied_index(r->cluster.nodes[0].meta->state);

    for (uint32_t i = 1; i < CLUSTER_NODES; i++) {
        if (!cluster_has_node(&r->cluster, i))
            continue;
        if (meta_state_applied_index(r->cluster.nodes[i].meta->state) != first)
            return false;
    }
    return true;
}

void audit_states(struct run *r)
{
    if (!sim_run_until_true(r->sim, states_are_at_one, r,
                            sim_now(r->sim) + SAME_LIMIT_S * NS_PER_S)) {
        run_fail(r, "nodes had not applied the same entries after %d s", SAME_LIMIT_S);
        return;
    }
    uint64_t first = meta_state_hash(r->cluster.nodes[0].meta->state);
    for (uint32_t i = 1; i < CLUSTER_NODES; i++) {
        if (cluster_has_node(&r->cluster, i) &&
            meta_state_hash(r->cluster.nodes[i].meta->state) != first)
            run_fail(r, "the cluster state of node %u has another hash", i + 1);
    }
}

static void set_blocking(struct run *r, bool is_blocking)
{
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        if (is_there(r, i))
            store_set_blocking(store_at(r, i), is_blocking);
    }
}

void audit_cluster(struct run *r)
{
    audit_states(r); /* time passes: there may be a newer map */
    const struct map *map = r->cluster.osds[0].object->map;
    check_layers(r, map);
    check_nodes(r, map);
    set_blocking(r, true);
    for (uint32_t i = 0; i < map->pgs_count; i++)
        compare_pg(r, &map->pgs[i]);
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        if (!is_there(r, i))
            continue;
        check_space(r, i, map);
        check_gone_pools(r, i, map);
    }
    set_blocking(r, false);
}
