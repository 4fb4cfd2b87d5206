#include "tests/sim/operators/crowding.h"

#include <stdlib.h>

#include "base/mark.h"
#include "meta/leader/plan.h"
#include "meta/leader/withhold.h"
#include "meta/space.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "tests/sim/cluster/disks.h"
#include "tests/sim/operators/scene.h"

enum {
    OFFSET = 56 << 20, /* in the workers' image, beyond their registers */
    DECISION_S = 4,    /* from a report to the steps that follow from it */
    WATCH_S = 25,      /* longer than the pause before a release */
    RELEASE_S = 200,   /* that pause doubles with each relapse */
};

static void wait_s(struct run *r, uint32_t seconds)
{
    for (uint32_t ms = 0; ms < seconds * 1000; ms += SCENE_STEP_MS)
        scene_step(r);
}

static bool is_released(struct run *r)
{
    const struct map *map = cluster_newest_map(&r->cluster);

    return map != NULL && !space_is_withheld(map);
}

void crowding_await_release(struct run *r)
{
    static struct scene s;

    if (r->files == NULL || r->full_seen_ns == 0)
        return;
    scene_init(&s, r, 0, OFFSET);
    s.limit_s = RELEASE_S;
    wait_s(r, DECISION_S);
    if (is_released(r) || !scene_await(&s, is_released, "disks to get their shares back"))
        return;
    wait_s(r, DECISION_S);
    scene_await(&s, scene_is_whole, "a whole cluster after a release");
}

static struct cluster_osd *full_disk(struct run *r)
{
    uint32_t i = 0;

    while (r->full_ns[i] == 0)
        i++;
    return &r->cluster.osds[i];
}

static bool can_spare(const struct map *map, const struct map_pool *pool, uint32_t osd)
{
    struct placement_osd *osds = plan_osds(map, pool, NULL);

    osds[map_osd(map, osd) - map->osds].weight = 0;
    const uint32_t places = placement_places(osds, map->osds_count, map_pool_per_domain(pool));
    free(osds);
    return places >= pool->replicas;
}

/* Has every pool left the full disk that can, unless that has space again without? */
static bool is_relieved(struct run *r)
{
    const struct map *map = cluster_newest_map(&r->cluster);
    const struct cluster_osd *o = full_disk(r);
    const struct store_space space = store_space(o->object->store);
    const uint64_t kept = osd_disk_floor(o->object, &space, OSD_TIER_CLIENT);

    if ((space.data_bytes - space.free_bytes) * 1000 / (space.data_bytes - kept) <= WITHHOLD_HIGH)
        return true;
    for (const struct map_pg *g = map->pgs; g < map->pgs + map->pgs_count; g++) {
        if (map_pg_has(g, o->id) && can_spare(map, map_pool(map, (uint32_t)(g->id >> 32)), o->id))
            return false;
    }
    return true;
}

static void expect_writes(struct scene *s)
{
    const struct map *map = cluster_newest_map(&s->run->cluster);
    const struct map_pool *pool = map_pool(map, map_image_by_name(map, "sim")->pool);

    if (!can_spare(map, pool, full_disk(s->run)->id))
        return;
    for (uint32_t i = 0; i < SCENE_PROBES; i++) {
        scene_probe_start(s, i, 0, CLIENT_WRITE, 1);
        if (!scene_probe_wait(s, i))
            return;
    }
    MARK(pool_takes_writes_beside_a_full_disk);
}

static uint64_t steps_hash(struct run *r)
{
    const struct map *map = cluster_newest_map(&r->cluster);
    uint64_t h = 0;

    for (uint32_t i = 0; i < map->osds_count; i++)
        h = mix64(h ^ map->osds[i].withheld);
    return h;
}

/* A restart of the full disk's own node would empty it. */
static void expect_no_change(struct scene *s)
{
    struct run *r = s->run;
    const uint32_t node = (uint32_t)prng_below(&s->prng, CLUSTER_FOUNDERS);
    const uint64_t before = steps_hash(r);

    if (node != scene_node_of(r, full_disk(r)->id) && cluster_raft_is_whole(&r->cluster))
        faults_end_node(r, node, false, DECISION_S * NS_PER_S);
    for (uint32_t i = 0; i < WATCH_S && !scene_has_failed(s); i++) {
        wait_s(r, 1);
        if (steps_hash(r) != before)
            run_fail(r, "what is withheld from disks has changed, although their data has not");
    }
}

static bool has_pool_to_move(struct run *r)
{
    const struct map *map = cluster_newest_map(&r->cluster);

    for (uint32_t i = 0; i < map->pools_count; i++) {
        if (can_spare(map, &map->pools[i], full_disk(r)->id))
            return true;
    }
    return false;
}

bool crowding_run(struct run *r)
{
    static struct scene s;

    scene_init(&s, r, 0x63726f7764ull, OFFSET);
    const bool is_drawn = prng_chance(&s.prng, 1, 2) && scene_is_ordinary(r);
    const uint32_t disk = faults_any_disk(r, &s.prng);
    if (run_knob(r, KNOB_CROWDING, is_drawn) == 0 || r->files == NULL ||
        run_knob(r, KNOB_OBJECT_KIB, 0) != 0 || !scene_is_whole(r) ||
        !disk_fill(&r->cluster.osds[disk], 8))
        return false;
    run_note(r, "a disk stays full: osd", r->cluster.osds[disk].id, 0);
    r->full_ns[disk] = UINT64_MAX;
    wait_s(r, DECISION_S);
    if (!has_pool_to_move(r) && !is_released(r))
        run_fail(r, "a disk's share is withheld, although no pool can do without it");
    if (has_pool_to_move(r) && scene_await(&s, is_relieved, "pools to leave a full disk") &&
        scene_await(&s, scene_is_whole, "a whole cluster beside a full disk")) {
        expect_writes(&s);
        wait_s(r, DECISION_S);
        expect_no_change(&s);
    }
    r->full_ns[disk] = 1;
    faults_due(r);
    crowding_await_release(r);
    return true;
}
