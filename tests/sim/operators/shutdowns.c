#include "tests/sim/operators/shutdowns.h"

#include "base/mark.h"
#include "meta/loss_command.h"
#include "meta/missed.h"
#include "osd/pg.h"
#include "tests/sim/faults/faults.h"
#include "tests/sim/operators/scene.h"

enum load { LOAD_IDLE, LOAD_BETWEEN, LOAD_IN_FLIGHT, LOADS };

enum {
    OFFSET = 52 << 20,
    LIMIT_S = 240, /* a rebuild gives up a lost row only after a minute */
    AWAY_S = 30,   /* for which requests are watched while a node stays away */
    SETTLE_S = 3,  /* until all members have heard and logged W */
    OLD = 1,
    NEW = 2,
    LATE = 3,
};

struct shutdown {
    struct scene scene;
    struct scene tails; /* the last block of each probe's object, which is in another row */
    enum load load;
    uint32_t nodes_count, nodes[CLUSTER_NODES]; /* indexes, in the order of stopping */
    uint8_t values[SCENE_PROBES];               /* as last acknowledged */
    uint32_t written;         /* probes that a stopped node has missed, a bit for each */
    uint32_t in_flight;       /* … whose write of LATE got no answer */
    uint32_t tails_in_flight; /* … whose object had another change that got none */
};

static void pause_ms(struct scene *s, uint64_t ms)
{
    for (; ms >= SCENE_STEP_MS && !scene_has_failed(s); ms -= SCENE_STEP_MS)
        scene_step(s->run);
}

/* ---- What the cluster reports ---- */

static bool goes_on(struct run *r)
{
    const struct map *map = cluster_newest_map(&r->cluster);

    for (uint32_t i = 0; map != NULL && i < map->pgs_count; i++) {
        if (!map->pgs[i].active || doubt_members_down(map, &map->pgs[i]) != 0)
            return false;
    }
    return map != NULL;
}

static bool has_no_records(struct run *r)
{
    const struct map *map = cluster_newest_map(&r->cluster);

    return map->missed_count == 0 && map->doubts_count == 0;
}

/* ---- The shutdown ---- */

static bool probe_change(struct shutdown *d, uint32_t index, uint32_t node, uint8_t value)
{
    scene_probe_start(&d->scene, index, node, value != 0 ? CLIENT_WRITE : CLIENT_ZERO, value);
    d->values[index] = value;
    return scene_probe_wait(&d->scene, index);
}

static void stop_node(struct shutdown *d, uint32_t node)
{
    struct run *r = d->scene.run;

    faults_restart_node(r, node);
    r->stop_outage_ns[node] = UINT64_MAX / 2;
    while (r->cluster.nodes[node].running && !scene_has_failed(&d->scene))
        scene_step(r);
}

static void write_between(struct shutdown *d)
{
    struct scene *s = &d->scene;

    for (uint32_t i = 0; i < SCENE_PROBES && !scene_has_failed(s); i++) {
        const uint64_t draw = prng_below(&s->prng, 6);
        if (draw < 3)
            probe_change(d, i, d->nodes[d->nodes_count - 1], draw == 0 ? 0 : NEW);
        d->written |= (uint32_t)(draw == 1 || draw == 2) << i; /* a deletion needs no shards */
    }
    if (d->load == LOAD_BETWEEN)
        pause_ms(s, SETTLE_S * UINT64_C(1000));
}

/* They overwrite rows, add some, and make holes of some. Every fourth object is left alone. */
static void start_late_writes(struct shutdown *d, uint32_t node)
{
    for (uint32_t i = 0; i < SCENE_PROBES; i += 4) {
        scene_probe_start(&d->scene, i, node, CLIENT_WRITE, LATE);
        scene_probe_start(&d->tails, i + 1, node, CLIENT_WRITE, LATE);
        scene_probe_start(&d->tails, i + 2, node, CLIENT_ZERO, 0);
        d->in_flight |= 1u << i;
        d->tails_in_flight |= 3u << (i + 1);
    }
    pause_ms(&d->scene, 200);
}

static uint32_t may_be_missed(const struct shutdown *d)
{
    return d->scene.run->coded.k != 0 ? d->written | d->in_flight | d->tails_in_flight : 0;
}

static void shut_down(struct shutdown *d)
{
    struct scene *s = &d->scene;

    for (uint32_t i = 0; i < d->nodes_count && !scene_has_failed(s); i++) {
        if (d->load == LOAD_IN_FLIGHT && i == d->nodes_count - 1)
            start_late_writes(d, d->nodes[i]);
        stop_node(d, d->nodes[i]);
        if (d->load != LOAD_IDLE && i == 0)
            write_between(d);
        if (d->load != LOAD_IN_FLIGHT)
            pause_ms(s, prng_below(&s->prng, 3000));
    }
}

/* Starts all nodes but `away`, and waits until the state has heard of them. Returns one that runs. */
static uint32_t power_on(struct shutdown *d, uint32_t away)
{
    struct scene *s = &d->scene;

    for (uint32_t i = 0; i < d->nodes_count; i++) {
        if (d->nodes[i] != away)
            s->run->restart_ns[d->nodes[i]] =
                sim_now(s->run->sim) + prng_below(&s->prng, 3000) * NS_PER_MS;
    }
    pause_ms(s, 10000);
    return d->nodes[0] != away ? d->nodes[0] : d->nodes[1];
}

/* ---- Reading ---- */

static void reads_start(struct shutdown *d, uint32_t node)
{
    for (uint32_t i = 0; i < SCENE_PROBES; i++)
        scene_probe_start(&d->scene, i, node, CLIENT_READ, UINT8_MAX);
}

/* Probes outside `may_wait` must be answered, and those outside `may_fail` with their data. */
static void reads_check(struct shutdown *d, uint32_t may_wait, uint32_t may_fail)
{
    for (uint32_t i = 0; i < SCENE_PROBES; i++) {
        const struct scene_probe *p = &d->scene.probes[i];
        const uint8_t value = d->scene.blocks[i][0];
        MARK_IF(!p->is_done, read_of_a_missed_object_waits);
        MARK_IF(p->is_done && p->op.result != 0, read_of_a_given_up_object_fails);
        if (!p->is_done || p->op.result != 0) {
            if (((p->is_done ? may_fail : may_wait) >> i & 1) == 0)
                run_fail(d->scene.run, "after a shutdown, probe %u %s", i,
                         p->is_done ? "fails" : "hangs");
        } else if (value != d->values[i] && (value != LATE || (d->in_flight >> i & 1) == 0)) {
            run_fail(d->scene.run, "after a shutdown, probe %u reads %u, not %u", i, value,
                     d->values[i]);
        }
    }
}

static void probes_await(struct scene *s)
{
    uint32_t ms = 0;

    for (uint32_t i = 0; i < SCENE_PROBES; i++) {
        for (; !s->probes[i].is_done && ms < LIMIT_S * 1000; ms += SCENE_STEP_MS)
            scene_step(s->run);
    }
}

/* ---- Writing beside the probes ---- */

/* Most go to a new row, so they need none of their object's data. */
static void tails_start(struct shutdown *d, uint32_t node)
{
    for (uint32_t i = 0; i < SCENE_PROBES; i++)
        scene_probe_start(&d->tails, i, node, CLIENT_WRITE, LATE);
}

static void tails_check(struct shutdown *d, uint32_t may_wait)
{
    for (uint32_t i = 0; i < SCENE_PROBES; i++) {
        const struct scene_probe *p = &d->tails.probes[i];
        if (p->is_done ? p->op.result != 0 : (may_wait >> i & 1) == 0)
            run_fail(d->scene.run, "after a shutdown, a write beside probe %u %s", i,
                     p->is_done ? "fails" : "hangs");
    }
}

/* ---- Endings ---- */

/* What waits for the absent node must outlast this, and so must a repair or rollback that has begun. */
static void restart_another(struct shutdown *d, uint32_t reader, uint64_t within_ms)
{
    struct scene *s = &d->scene;
    const uint32_t node = d->nodes[prng_below(&s->prng, d->nodes_count)];

    pause_ms(s, prng_below(&s->prng, within_ms));
    if (d->load != LOAD_IN_FLIGHT || node == reader || !s->run->cluster.nodes[node].running)
        return;
    stop_node(d, node);
    if (!scene_has_failed(s))
        s->run->restart_ns[node] = 1;
}

static void end_with_return(struct shutdown *d, uint32_t away)
{
    struct scene *s = &d->scene;
    struct run *r = s->run;
    const uint32_t node = power_on(d, away);

    if (!scene_await(s, goes_on, "the PGs to go on after a shutdown"))
        return;
    const uint32_t missed = may_be_missed(d);
    reads_start(d, node);
    tails_start(d, node);
    pause_ms(s, AWAY_S * UINT64_C(1000));
    reads_check(d, missed, 0);
    tails_check(d, missed);
    restart_another(d, node, 1000);
    pause_ms(s, 5000);
    r->restart_ns[away] = 1;
    restart_another(d, node, 3000);
    probes_await(s);
    reads_check(d, 0, 0);
    probes_await(&d->tails);
    tails_check(d, 0);
}

static void operator_accepts(struct shutdown *d, uint32_t node)
{
    struct run *r = d->scene.run;
    const struct map *map = cluster_newest_map(&r->cluster);
    const struct missed_summary missed = missed_summarize(map, 0);
    struct meta_result result;

    if (missed.pool == NULL)
        return;
    if ((d->load == LOAD_IDLE && r->files == NULL) || r->coded.k == 0)
        run_fail(r, "a loss is reported after a shutdown, though no shard has missed a write");
    r->exceeded = true;
    struct loss_command_memory memory;
    const struct meta_command accepts =
        loss_command_accept(map, missed.pool->id, LOSS_OF_MISSED, &memory);
    run_note(r, "the operator gives up missed objects", missed.objects, 0);
    MARK(operator_gives_up_missed_objects);
    cluster_command(&r->cluster, node, &accepts, &result);
}

static void end_with_replacement(struct shutdown *d, uint32_t place)
{
    struct scene *s = &d->scene;
    struct run *r = s->run;
    struct cluster_osd *dead = &r->cluster.osds[place];
    const struct meta_command remove = {.kind = META_OSD_REMOVE,
                                        .osd_remove = {.osd = dead->id, .is_lost = true}};
    struct meta_result result;

    run_note(r, "dead at power-on is osd", dead->id, 0);
    dead->lost = true;
    faults_prepare_disk(r, place, sim_now(r->sim));
    const uint32_t node = power_on(d, CLUSTER_NODES);
    for (uint32_t seconds = 0; seconds < LIMIT_S && !scene_has_failed(s); seconds++) {
        if (scene_is_whole(r) && has_no_records(r))
            break;
        operator_accepts(d, node);
        if (map_osd(cluster_newest_map(&r->cluster), remove.osd_remove.osd) != NULL)
            cluster_command(&r->cluster, node, &remove,
                            &result); /* refused while it may hold data */
        pause_ms(s, 1000);
    }
    if (!scene_await(s, scene_is_whole, "a whole cluster after a shutdown with a dead disk"))
        return;
    reads_start(d, node);
    probes_await(s);
    reads_check(d, 0, r->exceeded ? may_be_missed(d) : 0);
}

/* ---- The draw ---- */

/* The most shards or replicas of one PG on one node. 0: some PG could not take writes without that node. */
static uint32_t most_on_one_node(struct run *r)
{
    const struct map *map = cluster_newest_map(&r->cluster);
    uint32_t most = 0;

    for (const struct map_pg *pg = map->pgs; pg < map->pgs + map->pgs_count; pg++) {
        const struct map_pool *pool = map_pool(map, (uint32_t)(pg->id >> 32));
        uint32_t counts[CLUSTER_NODES] = {0};
        for (uint32_t i = 0; i < pg->set_count; i++) {
            const uint32_t count = ++counts[scene_node_of(r, pg->set[i])];
            if (pg->set_count < pool->min_size + count)
                return 0;
            most = count > most ? count : most;
        }
    }
    return most;
}

/* Wide codes have two shards on a node, and only at min_size k do both leave S. */
static void lower_min_size(struct scene *s)
{
    struct run *r = s->run;
    const struct map_pool *pool = map_pool(cluster_newest_map(&r->cluster), r->pool);
    const struct meta_command set = {.kind = META_POOL_SET,
                                     .pool_set = {.pool = pool->id,
                                                  .replicas = pool->replicas,
                                                  .min_size = pool->data_shards,
                                                  .domain = pool->domain,
                                                  .class = META_TEXT_KEPT,
                                                  .tags = META_TEXT_KEPT,
                                                  .quota = pool->quota}};
    struct meta_result result;

    if (pool->data_shards == 0 || pool->min_size == pool->data_shards)
        return;
    if (!cluster_command(&r->cluster, 0, &set, &result))
        run_fail(r, "min_size was not lowered: %.100s", result.message);
    pause_ms(s, 1000);
}

static void draw_order(struct shutdown *d)
{
    for (uint32_t node = 0; node < CLUSTER_NODES; node++) {
        if (!d->scene.run->cluster.nodes[node].running)
            continue;
        const uint64_t at = prng_below(&d->scene.prng, d->nodes_count + 1);
        d->nodes[d->nodes_count++] = d->nodes[at];
        d->nodes[at] = node;
    }
}

/* The node that stopped first is seldom the one: no PG depends on it. Nor is a witness, whose new disk would get data. */
static uint32_t draw_dead_node(struct shutdown *d)
{
    struct prng *p = &d->scene.prng;
    const uint32_t node =
        d->nodes[prng_chance(p, 1, 8) ? 0 : 1 + prng_below(p, d->nodes_count - 1)];

    return cluster_is_witness(&d->scene.run->cluster, node) ? node + 1 : node;
}

bool shutdowns_run(struct run *r)
{
    static struct shutdown d;
    struct scene *s = &d.scene;

    d = (struct shutdown){.nodes_count = 0};
    scene_init(s, r, 0x73687574646f776eull, OFFSET);
    scene_init(&d.tails, r, 0, OFFSET + CLUSTER_OBJECT - STORE_BLOCK);
    d.tails.zero_len = STORE_BLOCK;
    s->limit_s = LIMIT_S;
    const bool is_drawn = prng_chance(&s->prng, r->coded.k != 0 ? 6 : 1, 8) && scene_is_ordinary(r);
    const uint64_t kind =
        run_knob(r, KNOB_SHUTDOWN, is_drawn ? 1 + prng_below(&s->prng, UINT64_C(2) * LOADS) : 0);
    if (kind == 0 || run_knob(r, KNOB_OBJECT_KIB, 0) != 0 || !cluster_raft_is_whole(&r->cluster))
        return false;
    if (!scene_remove_dead_disks(s))
        return true;
    lower_min_size(s);
    const uint32_t most = most_on_one_node(r);
    if (most == 0)
        return false;
    d.load = (enum load)((kind - 1) % LOADS);
    draw_order(&d);
    for (uint32_t i = 0; i < SCENE_PROBES && !scene_has_failed(s); i++)
        probe_change(&d, i, d.nodes[0], OLD);
    for (uint32_t i = 2; i < SCENE_PROBES && !scene_has_failed(s); i += 4) {
        scene_probe_start(&d.tails, i, d.nodes[0], CLIENT_WRITE, OLD);
        scene_probe_wait(&d.tails, i);
    }
    shut_down(&d);
    if (scene_has_failed(s))
        return true;
    const uint32_t dead = draw_dead_node(&d);
    if (kind <= LOADS && (r->coded.k == 0 || most < r->coded.k)) /* else no member may be left */
        end_with_return(&d, dead);
    else
        end_with_replacement(&d, dead);
    scene_await(s, scene_is_whole, "a whole cluster after a shutdown");
    if (scene_await(s, has_no_records, "the records of missed objects to be withdrawn"))
        MARK(cluster_returns_from_a_shutdown);
    return true;
}
