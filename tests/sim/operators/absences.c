#include "tests/sim/operators/absences.h"

#include <stdlib.h>
#include <string.h>

#include "base/mark.h"
#include "base/pool.h"
#include "meta/map/map_absent.h"
#include "meta/map/readers.h"
#include "meta/loss_command.h"
#include "meta/missed.h"
#include "tests/sim/faults/faults.h"
#include "tests/sim/operators/absence_images.h"

enum ending { ENDING_NONE, ENDING_RETURN, ENDING_LOSS, ENDING_SPACE, ENDING_REMOVAL };

enum {
    POOL_PGS = 4,
    LIMIT_S = 240,    /* a rebuild gives up a lost row only after a minute */
    SETTLE_MS = 3000, /* until all members have heard and logged W */
    AWAY_MS = 8000,   /* far longer than jobs take that do not wait */
    RACE_US = 12000,  /* about as long as they take */
    CATCH_UP_US = 60000,
    HASTE_MS = 1500, /* in which jobs that have waited go on */
    STEADY_S = 3,    /* after which a report of missed objects is taken as complete */
};

static const char pool_name[] = "away";

struct absence {
    struct absence_images images;
    struct scene scene;
    enum ending ending;
    uint32_t absent, victim; /* places of two disks that share a PG, on different nodes */
    bool may_lose;           /* data of the pool, by what has happened so far */
    bool left_during_jobs;
    uint64_t missed_objects; /* as last reported … */
    uint32_t steady_s;       /* … for so long */
};

static struct absence absence;

static void pause_ms(struct scene *s, uint64_t ms)
{
    for (; ms >= SCENE_STEP_MS && !scene_has_failed(s); ms -= SCENE_STEP_MS)
        scene_step(s->run);
}

/* Waits for the condition in fine steps, and then for up to `most_us` more. */
static void await_moment(struct scene *s, bool (*holds)(struct run *r), uint64_t most_us)
{
    struct run *r = s->run;
    const uint64_t limit = sim_now(r->sim) + SCENE_LIMIT_S * NS_PER_S;

    while (!scene_has_failed(s) && !holds(r)) {
        run_until(r, sim_now(r->sim) + NS_PER_MS);
        faults_due(r);
        if (sim_now(r->sim) > limit)
            run_fail(r, "a moment of an absence has not come in %d s", SCENE_LIMIT_S);
    }
    run_until(r, sim_now(r->sim) + prng_below(&s->prng, most_us) * 1000);
}

/* ---- What the cluster reports ---- */

static const struct map *map_of(const struct run *r)
{
    return cluster_newest_map(&r->cluster);
}

static const struct map_pg *pool_pg(const struct run *r, uint32_t number)
{
    return map_pg(map_of(r), (uint64_t)absence.images.pool << 32 | number);
}

static bool has_no_jobs(struct run *r)
{
    const struct map *map = map_of(r);

    for (const struct map_layer *l = map->layers; l < map->layers + map->layers_count; l++) {
        if (l->pool == absence.images.pool && (l->folds || l->flattens != 0))
            return false;
    }
    return true;
}

static bool has_checked_lower_layers(struct run *r)
{
    const struct map *map = map_of(r);

    for (const struct map_layer *l = map->layers; l < map->layers + map->layers_count; l++) {
        if (l->pool == absence.images.pool && l->folds && !map_layer_moves_down(l))
            return false;
    }
    return true;
}

static bool goes_on_without_node(struct run *r)
{
    for (uint32_t number = 0; number < POOL_PGS; number++) {
        const struct map_pg *pg = pool_pg(r, number);
        for (uint32_t i = 0; i < pg->set_count; i++) {
            if (!pg->active || scene_node_of(r, pg->set[i]) == faults_node_of(absence.absent))
                return false;
        }
    }
    return true;
}

static bool absent_disk_is_up(struct run *r)
{
    return map_osd(map_of(r), r->cluster.osds[absence.absent].id)->up;
}

static bool has_missed_records(struct run *r)
{
    return map_of(r)->missed_count > 0;
}

static bool has_recovered(struct run *r)
{
    return !has_missed_records(r) && scene_is_whole(r);
}

/* ---- The beginning ---- */

static bool pool_is_active(struct run *r)
{
    for (uint32_t number = 0; number < POOL_PGS; number++) {
        if (pool_pg(r, number) == NULL || !pool_pg(r, number)->active)
            return false;
    }
    return scene_is_whole(r);
}

static bool pool_create(struct absence *a)
{
    struct run *r = a->scene.run;
    const bool is_coded = a->images.is_coded;
    const struct meta_command create = {.kind = META_POOL_CREATE,
                                        .pool_create = {.name = pool_name,
                                                        .replicas = is_coded ? 3 : 2,
                                                        .min_size = is_coded ? 2 : 1,
                                                        .data_shards = is_coded ? 2 : 0,
                                                        .domain = MAP_DOMAIN_HOST,
                                                        .class = "",
                                                        .tags = "",
                                                        .pg_count = POOL_PGS,
                                                        .object_size = CLUSTER_OBJECT}};
    struct meta_result result;

    if (!cluster_command(&r->cluster, 0, &create, &result))
        run_fail(r, "the pool of an absence was not created: %.100s", result.message);
    a->images.pool = (uint32_t)result.id;
    pause_ms(&a->scene, SETTLE_MS);
    return scene_await(&a->scene, pool_is_active, "the pool of an absence");
}

static void draw_disks(struct absence *a)
{
    struct run *r = a->scene.run;
    const struct map_pg *pg = pool_pg(r, (uint32_t)prng_below(&a->scene.prng, POOL_PGS));
    const uint64_t first = prng_below(&a->scene.prng, pg->set_count);
    uint32_t node = 0;

    a->absent = cluster_find_osd(&r->cluster, pg->set[first]);
    a->victim = cluster_find_osd(&r->cluster, pg->set[(first + 1) % pg->set_count]);
    while (node == faults_node_of(a->absent) || node == faults_node_of(a->victim))
        node++;
    a->images.node = node;
}

static void node_leave(struct absence *a, bool crashes)
{
    struct run *r = a->scene.run;
    const uint32_t node = faults_node_of(a->absent);

    run_note(r, "away is osd, crashed", r->cluster.osds[a->absent].id, crashes);
    if (crashes) {
        faults_end_node(r, node, false, UINT64_MAX / 2);
    } else {
        faults_restart_node(r, node);
        r->stop_outage_ns[node] = UINT64_MAX / 2;
    }
    while (r->cluster.nodes[node].running && !scene_has_failed(&a->scene))
        scene_step(r);
    scene_await(&a->scene, goes_on_without_node, "the pool to go on without a node");
}

static void jobs_start_after_node_leaves(struct absence *a)
{
    node_leave(a, prng_chance(&a->scene.prng, 1, 2));
    absence_images_start_merge(&a->images);
    absence_images_start_flatten(&a->images);
}

/* An EC write that is in flight completes without the shard, so its object may be missed. */
static void jobs_start_before_node_leaves(struct absence *a)
{
    absence_images_start_merge(&a->images);
    await_moment(&a->scene, has_checked_lower_layers, 1);
    absence_images_start_flatten(&a->images);
    await_moment(&a->scene, has_checked_lower_layers, RACE_US);
    MARK_IF(!has_no_jobs(a->scene.run), node_leaves_during_a_layer_job);
    node_leave(a, true);
    a->left_during_jobs = true;
    a->may_lose = a->images.is_coded && a->ending == ENDING_LOSS;
}

/* ---- Endings ---- */

static void node_return(struct absence *a)
{
    a->scene.run->restart_ns[faults_node_of(a->absent)] = 1;
}

static bool absent_disk_is_removed(struct run *r)
{
    const struct meta_command remove = {
        .kind = META_OSD_REMOVE,
        .osd_remove = {.osd = r->cluster.osds[absence.absent].id, .is_lost = true}};
    struct meta_result result;

    return cluster_command(&r->cluster, absence.images.node, &remove, &result);
}

static void end_with_removal(struct absence *a)
{
    struct run *r = a->scene.run;

    if (!scene_await(&a->scene, absent_disk_is_removed, "the removal of an absent disk") ||
        !scene_await(&a->scene, has_no_jobs, "jobs to end after the absent disk's removal"))
        return;
    MARK(layer_jobs_end_after_a_removal);
    r->cluster.osds[a->absent].lost = true;
    node_return(a);
}

static void report_shortage(struct absence *a, bool needs_space)
{
    const struct meta_command shortage = {.kind = META_POOL_SHORTAGE,
                                          .pool_shortage = {a->images.pool, needs_space}};
    struct meta_result result;

    if (!cluster_command(&a->scene.run->cluster, a->images.node, &shortage, &result))
        run_fail(a->scene.run, "a shortage was not recorded: %.100s", result.message);
}

/* The node that watches a pool's space runs only in seeds with volumes, so the operator stands in for it. */
static void give_up_waiting(struct absence *a)
{
    struct scene *s = &a->scene;

    a->may_lose = true;
    report_shortage(a, true);
    if (prng_chance(&s->prng, 1, 3)) { /* the jobs may be half done when the disk is lost */
        pause_ms(s, prng_below(&s->prng, HASTE_MS));
    } else if (scene_await(s, has_no_jobs, "jobs to end in a pool that needs space")) {
        MARK(layer_jobs_end_for_space);
        absence_images_check(&a->images, "after jobs without a node");
    }
    report_shortage(a, false);
}

/* The volumes of other pools are written when their owner changes. */
static void operator_accept(struct absence *a)
{
    struct run *r = a->scene.run;
    const struct missed_summary missed = missed_summarize(map_of(r), 0);
    struct meta_result result;

    a->steady_s = missed.objects == a->missed_objects ? a->steady_s + 1 : 0;
    a->missed_objects = missed.objects;
    if (missed.pool == NULL || a->steady_s < STEADY_S)
        return;
    absence_images_note_warning(&a->images, missed.names);
    if (missed.pool->id == a->images.pool && !r->exceeded)
        run_fail(r, "objects of %s are missing, though nobody wrote to them", missed.names);
    r->exceeded = true;
    struct loss_command_memory memory;
    const struct meta_command accept =
        loss_command_accept(map_of(r), missed.pool->id, LOSS_OF_MISSED, &memory);
    cluster_command(&r->cluster, a->images.node, &accept, &result);
}

/* Like `osd remove --lost`, it first names what will be damaged. It is refused until enough shards are up. */
static void operator_remove(struct absence *a, uint32_t osd)
{
    struct run *r = a->scene.run;
    const struct map *map = map_of(r);
    const struct meta_command remove = {
        .kind = META_OSD_REMOVE,
        .osd_remove = {.osd = osd, .is_lost = true, .may_lose_data = true}};
    bool *is_lost = mem_zalloc(map->osds_count);
    struct meta_result result;
    uint32_t count;

    is_lost[map_osd(map, osd) - map->osds] = true;
    uint64_t *layers = map_layers_at_risk(map, is_lost, &count);
    struct readers readers = readers_find(map, layers, count);
    for (uint32_t i = 0; i < readers.count; i++)
        absence_images_note_warning(&a->images, readers.images[i]->name);
    readers_free(&readers);
    free(layers);
    free(is_lost);
    if (cluster_command(&r->cluster, a->images.node, &remove, &result))
        MARK_IF(result.id > 0, last_disk_is_lost_after_an_absence);
}

static void end_with_loss(struct absence *a)
{
    struct scene *s = &a->scene;
    struct run *r = s->run;
    struct cluster_osd *victim = &r->cluster.osds[a->victim];
    const uint32_t osd = victim->id;
    const bool returns_first = prng_chance(&s->prng, 1, 3);

    if (a->may_lose)
        absence_images_allow_damage(&a->images);
    r->exceeded = r->exceeded || a->may_lose;
    if (returns_first) {
        node_return(a);
        await_moment(s, absent_disk_is_up, CATCH_UP_US);
    }
    /* The jobs' writes in flight were answered without the absent disk. As an heir it may lack them,
     * since the jobs start over (L10). The images' contents are checked all the same. */
    if (a->left_during_jobs)
        memset(r->acked, 0, sizeof(r->acked));
    run_note(r, "during an absence, lost is osd", osd, 0);
    r->cluster.options.keeps_lost = true; /* only the operator removes it */
    victim->lost = true;
    faults_end_node(r, faults_node_of(a->victim), false, 1);
    if (!returns_first)
        node_return(a);
    for (uint32_t seconds = 0; seconds < LIMIT_S && !scene_has_failed(s); seconds++) {
        pause_ms(s, 1000);
        operator_accept(a);
        const bool is_removed = map_osd(map_of(r), osd) == NULL;
        if (is_removed && has_recovered(r))
            return;
        /* A removal gives up missed objects, which the checks excuse only after `exceeded` is set. */
        if (!is_removed && (r->exceeded || !has_missed_records(r)))
            operator_remove(a, osd);
    }
}

/* ---- The draw ---- */

static enum ending draw_ending(struct scene *s)
{
    static const enum ending endings[] = {ENDING_RETURN, ENDING_REMOVAL, ENDING_LOSS, ENDING_LOSS,
                                          ENDING_LOSS,   ENDING_SPACE,   ENDING_SPACE};
    const struct run *r = s->run;
    const enum ending drawn = endings[prng_below(&s->prng, COUNT_OF(endings))];
    const bool is_drawn = prng_chance(&s->prng, r->coded.k == 2 ? 4 : 1, 4) && scene_is_ordinary(r);
    const uint64_t ending = run_knob(r, KNOB_ABSENCE, is_drawn ? drawn : ENDING_NONE);

    /* The jobs would go on waiting for the node's other disk. */
    if (ending == ENDING_REMOVAL && r->cluster.options.osds > 1)
        return ENDING_RETURN;
    return (enum ending)ending;
}

static void stay_away(struct absence *a)
{
    struct scene *s = &a->scene;
    const bool loses_disk = a->ending == ENDING_LOSS || a->ending == ENDING_SPACE;

    if (prng_chance(&s->prng, 1, 3))
        jobs_start_before_node_leaves(a);
    else
        jobs_start_after_node_leaves(a);
    pause_ms(s, AWAY_MS);
    if (prng_chance(&s->prng, 1, 3)) {
        absence_images_write(&a->images, loses_disk);
        s->run->exceeded = loses_disk;
        pause_ms(s, SETTLE_MS);
    }
    absence_images_check(&a->images, "while a node is away");
}

static void end(struct absence *a)
{
    if (a->ending == ENDING_SPACE)
        give_up_waiting(a);
    if (scene_has_failed(&a->scene))
        return;
    if (a->ending == ENDING_RETURN)
        node_return(a);
    else if (a->ending == ENDING_REMOVAL)
        end_with_removal(a);
    else
        end_with_loss(a);
}

bool absences_run(struct run *r)
{
    struct absence *a = &absence;
    struct scene *s = &a->scene;

    memset(a, 0, sizeof(*a));
    scene_init(s, r, 0x616273656e6365ull, 0);
    s->limit_s = LIMIT_S;
    a->ending = draw_ending(s);
    if (a->ending == ENDING_NONE || !cluster_raft_is_whole(&r->cluster))
        return false;
    a->images.scene = s;
    a->images.is_coded = r->coded.k == 2;
    if (!scene_remove_dead_disks(s) || !pool_create(a))
        return true;
    draw_disks(a);
    absence_images_create(&a->images);
    pause_ms(s, SETTLE_MS);
    if (!scene_has_failed(s))
        stay_away(a);
    end(a);
    scene_await(s, has_recovered, "a whole cluster after an absence");
    absence_images_check(&a->images, "after an absence");

    /* A merge cannot move an EC object that was given up. */
    const bool jobs_must_end = !a->images.is_coded || !r->exceeded;
    if (jobs_must_end)
        scene_await(s, has_no_jobs, "jobs to end after an absence");
    absence_images_carry_on(&a->images);
    pause_ms(s, AWAY_MS);
    if (jobs_must_end)
        scene_await(s, has_no_jobs, "later merges to end");
    absence_images_check(&a->images, "after later merges");
    MARK_IF(!scene_has_failed(s), cluster_returns_from_an_absence);
    return true;
}
