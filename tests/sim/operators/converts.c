#include "tests/sim/operators/converts.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mark.h"
#include "base/pool.h"
#include "cli/cli.h"
#include "meta/convert.h"
#include "meta/level.h"
#include "tests/sim/run.h"
#include "tests/sim/cluster/tools.h"
#include "transfer/image_io.h"

#define POOL_NAME "converted"

enum {
    TOOLS = 2,
    FIRST_HOST = 200,
    PGS = 4,
    GAP_MS = 2000,       /* between two commands, at most */
    RIVAL_DEN = 300,     /* a second one begins in one of so many steps, … */
    MISHAP_DEN = 150,    /* … and one is killed or paused */
    PAUSE_MS_MAX = 4000, /* mostly; else for longer than a volume is held */
};

struct converts {
    struct run *run;
    struct prng prng;
    struct tool *tools[TOOLS];
    char code[8];
    char destinations[TOOLS][12]; /* of each tool's order: a pool's number */
    uint64_t next_ns;
    bool is_set_up, stopping;
};

/* NULL: no node knows. */
static const struct map_pool *pool_of(const struct converts *v)
{
    const struct map *map = cluster_newest_map(&v->run->cluster);

    for (uint32_t i = 0; map != NULL && i < map->pools_count; i++) {
        if (strcmp(map->pools[i].name, POOL_NAME) == 0)
            return &map->pools[i];
    }
    return NULL;
}

static bool is_under_way(const struct map_pool *pool)
{
    return pool->converts_to != 0 || pool->converts_from != 0;
}

/* ---- Moves of the single image ---- */

static const struct map_image *image_of(const struct converts *v)
{
    const struct map *map = cluster_newest_map(&v->run->cluster);

    return map != NULL ? map_image_by_name(map, CONVERTED_IMAGE) : NULL;
}

static bool is_moving(const struct converts *v)
{
    const struct map_image *i = image_of(v);
    const struct map_note *note =
        i != NULL ? map_note(cluster_newest_map(&v->run->cluster), i->id) : NULL;

    return note != NULL && note->move.pool != 0;
}

/* Stands in for the admin API. The second argument is the destination's number, or 0 to cancel. */
static int order_move(struct cli *c, struct problem *p)
{
    const struct transfer transfer = {.is_quiet = true};
    const struct meta_command order = {
        .kind = META_IMAGE_MOVE,
        .image_move = {c->args[0], (uint32_t)strtoul(c->args[1], NULL, 10)}};
    struct image_io io;

    const int result =
        image_io_open(&io, &transfer, "", p) < 0 ? -1 : image_io_command(&io, &order, p);
    image_io_close(&io);
    return result;
}

static void start_order(struct converts *v, struct tool *t, uint32_t pool)
{
    char *destination = v->destinations[t == v->tools[1]];

    snprintf(destination, sizeof(v->destinations[0]), "%u", pool);
    run_note(v->run, "image move", pool, t == v->tools[1]);
    tool_start(t, order_move, &(struct cli){.args = {CONVERTED_IMAGE, destination}});
}

/* Returns false if it is a conversion's turn. Now and then an order races with a conversion. */
static bool start_move(struct converts *v, struct tool *t, const struct map_pool *pool)
{
    const struct map_image *i = image_of(v);
    struct cli worker = {.args = {CONVERTED_IMAGE}, .args_count = 1, .given_count = 1};

    if (is_moving(v) && !v->stopping && prng_chance(&v->prng, 1, 6)) {
        MARK(move_is_cancelled);
        start_order(v, t, 0);
    } else if (is_moving(v)) {
        worker.given[0].name = "--unattended";
        worker.given[0].value = "";
        run_note(v->run, "the worker of a move", 0, t == v->tools[1]);
        tool_start(t, cli_image_move, &worker);
    } else if (i != NULL && !v->stopping &&
               cluster_newest_map(&v->run->cluster)->level >= META_LEVEL_IMAGE_MOVE &&
               prng_chance(&v->prng,
                           i->pool == v->run->pool ? 6
                           : is_under_way(pool)    ? 1
                                                   : 3,
                           9)) {
        start_order(v, t, i->pool == v->run->pool ? pool->id : v->run->pool);
    } else {
        return false;
    }
    return true;
}

/* ---- Conversions ---- */

static void start_command(struct converts *v, struct tool *t, const struct map_pool *pool)
{
    struct cli words = {.args = {POOL_NAME}, .args_count = 1, .given_count = 1};
    const bool gives_up = pool->converts_to != 0 && !v->stopping && prng_chance(&v->prng, 1, 6);

    MARK_IF(gives_up, conversion_is_given_up);
    if (gives_up || pool->converts_from != 0) {
        words.given[0].name = "--cancel";
        words.given[0].value = "";
    } else if (pool->data_shards == 0) {
        words.given[0].name = "--ec";
        words.given[0].value = v->code;
    } else {
        words.given[0].name = "--replicas";
        words.given[0].value = "3";
    }
    run_note(v->run, words.given[0].name, pool->id, t == v->tools[1]);
    tool_start(t, cli_pool_convert, &words);
}

static void have_mishap(struct converts *v, struct tool *t)
{
    const uint64_t most_ms = prng_chance(&v->prng, 1, 4) ? 2 * CONVERT_HOLD_S * 1000 : PAUSE_MS_MAX;

    if (prng_chance(&v->prng, 1, 2)) {
        MARK(conversion_is_killed);
        tool_kill(t, prng_chance(&v->prng, 1, 2));
    } else {
        MARK(conversion_is_paused);
        tool_pause(t, prng_below(&v->prng, most_ms) * NS_PER_MS);
    }
}

static uint32_t count_running(const struct converts *v)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < TOOLS; i++)
        count += tool_runs(v->tools[i]);
    return count;
}

void converts_step(struct converts *v)
{
    if (v == NULL || !v->is_set_up)
        return;
    struct tool *t = v->tools[prng_below(&v->prng, TOOLS)];
    const struct map_pool *pool = pool_of(v);
    const uint64_t now = sim_now(v->run->sim);
    const bool is_alone = count_running(v) == 0;

    if (!is_alone)
        v->next_ns = now + prng_below(&v->prng, GAP_MS) * NS_PER_MS;
    if (tool_runs(t)) {
        if (!v->stopping && prng_chance(&v->prng, 1, MISHAP_DEN))
            have_mishap(v, t);
    } else if (pool != NULL && (!v->stopping || is_under_way(pool) || is_moving(v)) &&
               (is_alone ? now >= v->next_ns
                         : !v->stopping && prng_chance(&v->prng, 1, RIVAL_DEN))) {
        MARK_IF(!is_alone, conversion_has_a_rival);
        v->next_ns = now + prng_below(&v->prng, GAP_MS) * NS_PER_MS;
        if (!start_move(v, t, pool))
            start_command(v, t, pool);
    }
}

void converts_stop(struct converts *v)
{
    if (v != NULL)
        v->stopping = true;
}

bool converts_idle(const struct converts *v)
{
    const struct map_pool *pool = v != NULL ? pool_of(v) : NULL;

    return v == NULL ||
           (pool != NULL && !is_under_way(pool) && !is_moving(v) && count_running(v) == 0);
}

void converts_check(struct converts *v)
{
    const struct map *map =
        v != NULL && !v->run->exceeded ? cluster_newest_map(&v->run->cluster) : NULL;

    for (uint32_t i = 0; map != NULL && i < map->images_count; i++) {
        const struct map_image *image = &map->images[i];
        if (convert_is_copy(image) || image->read_only)
            run_fail(v->run, "a conversion has left %.40s as a copy, or read-only", image->name);
    }
    for (uint32_t i = 0; map != NULL && i < map->snapshots_count; i++) {
        if (convert_owns_snapshot(map->snapshots[i].name))
            run_fail(v->run, "a conversion has left its snapshot %.40s", map->snapshots[i].name);
    }
}

struct converts *converts_create(struct run *r)
{
    struct converts *v = mem_zalloc(sizeof(*v));

    v->run = r;
    prng_init(&v->prng, mix64(r->result->seed ^ 0x636f6e76657274ull));
    return v;
}

uint32_t converts_setup(struct converts *v)
{
    struct run *r = v->run;
    struct meta_result result;
    const struct meta_command pool = {
        .kind = META_POOL_CREATE,
        .pool_create = {.name = POOL_NAME,
                        .replicas = CLUSTER_FOUNDERS,
                        .min_size = 2,
                        .pg_count = PGS,
                        .object_size = (uint32_t)run_knob(r, KNOB_OBJECT_KIB, CLUSTER_OBJECT >> 10)
                                       << 10,
                        .domain = coded_spares_a_node(r) ? MAP_DOMAIN_HOST : MAP_DOMAIN_OSD,
                        .class = "",
                        .tags = ""}};

    snprintf(v->code, sizeof(v->code), "%u+%u", r->coded.k, r->coded.m);
    for (uint32_t i = 0; i < TOOLS; i++)
        v->tools[i] = tool_create(r, FIRST_HOST + 2 * i);
    v->is_set_up = cluster_command(&r->cluster, 0, &pool, &result);
    return v->is_set_up ? (uint32_t)result.id : 0;
}

void converts_free(struct converts *v)
{
    for (uint32_t i = 0; v != NULL && i < TOOLS; i++)
        tool_free(v->tools[i]);
    free(v);
}
