#include "tests/sim/operators/owners.h"

#include <stdio.h>

#include "base/mark.h"
#include "tests/sim/operators/scene.h"
#include "volume/fs/fs.h"
#include "volume/volume.h"

enum { SPARE_VOLUMES = 5, EVEN_LIMIT_S = 100, STAY_S = 5 };

static const struct meta_command every_second = {
    .kind = META_SETTING_SET, .setting_set = {.name = "config.volume.balance", .value = "1s"}};

/* ---- Under faults ---- */

bool owners_setup(struct run *r)
{
    struct meta_result result;
    char name[16];
    const struct meta_command create = {
        .kind = META_VOLUME_CREATE,
        .volume_create = {.name = name, .kind = MAP_VOLUME_FILES, .pool = r->pool}};

    r->owners.is_on = run_knob(r, KNOB_OWNERS, 0) != 0;
    prng_init(&r->owners.prng, mix64(r->result->seed ^ 0x6f776e657273ULL));
    for (uint32_t i = 0; r->owners.is_on && i < SPARE_VOLUMES; i++) {
        snprintf(name, sizeof(name), "spare-%u", i);
        if (!cluster_command(&r->cluster, 0, &create, &result))
            return false;
    }
    return true;
}

static bool next_command(struct run *r, struct shares *s, const struct map *map,
                         struct meta_command *out)
{
    const struct map_volume *home = map_volume_by_name(map, "home");

    if (map_setting(map, every_second.setting_set.name) == NULL) {
        *out = every_second;
        return true;
    }
    if (s->is_over || home == NULL || run_knob(r, KNOB_OWNERS, 0) != 2)
        return false;
    const uint32_t node = map->nodes[prng_below(&s->prng, map->nodes_count)].id;
    *out = (struct meta_command){.kind = META_VOLUME_MOVE, .volume_move = {home->id, node}};
    run_note(r, "the operator moves a volume: from, to", home->owner, node);
    return true;
}

void owners_operate(struct run *r)
{
    shares_operate(r, &r->owners, next_command);
}

/* ---- The ending ---- */

static uint32_t count_owned(const struct map *map, uint32_t node)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < map->volumes_count; i++)
        count += map->volumes[i].owner == node;
    return count;
}

/* With sites, only the preferred one receives volumes. */
static bool is_even(struct run *r)
{
    const struct map *map = cluster_newest_map(&r->cluster);
    const uint32_t share = (map->volumes_count + 1) / 2;
    uint32_t most = 0, least = UINT32_MAX;

    for (const struct map_osd *o = map->osds; o < map->osds + map->osds_count; o++) {
        const uint32_t count = count_owned(map, o->node);
        most = count > most ? count : most;
        least = o->up && count < least ? count : least;
    }
    return r->layouts.kind == LAYOUT_FLAT ? most <= least + 1 : most <= share;
}

static uint64_t hash_of_owners(struct run *r)
{
    const struct map *map = cluster_newest_map(&r->cluster);
    uint64_t hash = 0;

    for (uint32_t i = 0; i < map->volumes_count; i++)
        hash = mix64(hash ^ map->volumes[i].owner);
    return hash;
}

static void expect_no_move(struct scene *s, const char *when)
{
    const uint64_t hash = hash_of_owners(s->run), end = sim_now(s->run->sim) + STAY_S * NS_PER_S;

    while (!scene_has_failed(s) && sim_now(s->run->sim) < end) {
        scene_step(s->run);
        if (hash_of_owners(s->run) != hash)
            run_fail(s->run, "a volume has moved %s", when);
    }
}

/* As failovers would. One that is refused has just been moved by the leader. */
static void pile_up(struct run *r)
{
    struct meta_result result;

    for (uint32_t i = 0; i < cluster_newest_map(&r->cluster)->volumes_count; i++) {
        const struct map_volume *v = &cluster_newest_map(&r->cluster)->volumes[i];
        const struct meta_command own = {
            .kind = META_VOLUME_OWN,
            .volume_own = {.volume = v->id, .was_owner = v->owner, .node = r->cluster.nodes[0].id}};
        cluster_command(&r->cluster, 0, &own, &result);
    }
}

static struct question {
    struct volume_call call;
    bool is_done;
    uint8_t request[FS_REQUEST_MAX], reply[FS_REQUEST_MAX];
} question;

static void question_on_done(struct volume_call *call)
{
    container_of(call, struct question, call)->is_done = true;
}

static bool question_is_done(void *arg)
{
    return ((const struct question *)arg)->is_done;
}

/* The node that answers for the volume; 0: none does. */
static uint32_t ask_owner(struct run *r, uint32_t volume)
{
    const struct cluster_node *n = &r->cluster.nodes[0];
    const struct fs_request root = {.op = FS_GETATTR, .file = FS_ROOT};
    struct question *q = &question;

    q->is_done = false;
    q->call = (struct volume_call){
        .volume = volume,
        .request = {q->request, fs_request_encode(&root, q->request, sizeof(q->request))},
        .reply = q->reply,
        .reply_size = sizeof(q->reply),
        .deadline_ns = loop_now(n->client_loop) + STAY_S * NS_PER_S,
        .done = question_on_done};
    volume_call_start(n->volumes, &q->call);
    check(sim_run_until_true(r->sim, question_is_done, q,
                             sim_now(r->sim) + SCENE_LIMIT_S * NS_PER_S));
    return q->call.result == 0 ? q->call.owner_node : 0;
}

/* To the node that has the most besides its owner, so that the counts become uneven. */
static void move_by_hand(struct scene *s)
{
    struct run *r = s->run;
    const struct map *map = cluster_newest_map(&r->cluster);
    const struct map_volume *home = map_volume_by_name(map, "home");
    struct meta_command move = {.kind = META_VOLUME_MOVE, .volume_move.volume = home->id};
    struct meta_result result;
    uint32_t *to = &move.volume_move.node;

    for (uint32_t i = 0; i < map->volumes_count; i++) {
        const uint32_t node = map->volumes[i].owner;
        if (node != home->owner && count_owned(map, node) > count_owned(map, *to))
            *to = node;
    }
    const uint64_t limit = sim_now(r->sim) + OWNERS_PAUSE_MS * NS_PER_MS;
    if (!cluster_command(&r->cluster, 0, &move, &result))
        run_fail(r, "a move was refused: %.100s", result.message);
    while (ask_owner(r, move.volume_move.volume) != *to && sim_now(r->sim) <= limit)
        continue;
    if (sim_now(r->sim) > limit)
        run_fail(r, "a planned move took over %d ms", OWNERS_PAUSE_MS);
    run_note(r, "a planned move is served: node, ms", *to,
             OWNERS_PAUSE_MS - (limit - sim_now(r->sim)) / NS_PER_MS);
    MARK(planned_move_is_served);
}

void owners_run(struct run *r)
{
    static struct scene s;

    if (!r->owners.is_on)
        return;
    scene_init(&s, r, 0x6f776e657273ULL, 0);
    s.limit_s = EVEN_LIMIT_S;
    pile_up(r);
    if (!scene_await(&s, is_even, "even owners"))
        return;
    if (r->layouts.kind == LAYOUT_FLAT)
        expect_no_move(&s, "although owners were even");
    move_by_hand(&s);
    expect_no_move(&s, "right after an operator's move");
}
