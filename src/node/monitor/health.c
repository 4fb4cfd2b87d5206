#include "node/monitor/health.h"

#include <stdlib.h>

#include "base/pool.h"
#include "node/internal.h"

enum { HEALTH_TICK_MS = 1000, HEALTH_PAUSE_MS = 5000, HEALTH_JOBS_MS = 2500 };

static void health_report_index(struct index_troubles *all, const struct admin_osd_row *row)
{
    const uint32_t wanted_mib = (uint32_t)((2 * row->index.budget_bytes - 1) >> 20) + 1;

    for (uint32_t kind = 0; kind < INDEX_TROUBLES; kind++) {
        if (!row->index.has_trouble[kind])
            continue;
        if (all->of[kind].count++ == 0)
            all->of[kind].osd = row->id;
        if ((kind == INDEX_BELOW_MINIMUM || kind == INDEX_THRASHING) &&
            wanted_mib > all->wanted_mib)
            all->wanted_mib = wanted_mib;
    }
}

static void health_report_obstacles(struct peer_report *own, const struct map *m,
                                    const struct obstacles *set)
{
    for (uint32_t i = 0; i < set->count; i++)
        obstacles_add(&own->obstacles, m, set->items[i]);
}

static void health_report_osds(struct peer_report *own, const struct map *m,
                               const struct admin_osds *q)
{
    own->layer_steps = 0;
    own->obstacles.count = 0;
    own->index = (struct index_troubles){0};
    for (const struct admin_osd_row *row = q->rows; row < q->rows + q->count; row++) {
        own->layer_steps += row->layer_steps;
        health_report_index(&own->index, row);
        health_report_obstacles(own, m, &row->obstacles);
    }
}

static void health_on_osds(struct admin_osds *q)
{
    container_of(q, struct node_health, osds)->query = HEALTH_QUERY_ANSWERED;
}

static void health_judge_jobs(struct node_health *h, const struct map *m, uint64_t now)
{
    struct clocks_verdict clocks;

    meta_clocks(h->node->meta, &clocks);
    const struct job_view view = {.map = m,
                                  .room = h->osds.room,
                                  .probes = &h->probes,
                                  .node_is_up = node_is_up,
                                  .arg = h->node,
                                  .wall_ms = loop_wall_ms(h->probes.loop),
                                  .clocks_differ = clocks.off_count > 0};
    job_watch_run(&h->jobs, &view, now / NS_PER_MS);
}

static void health_watch_jobs(struct node_health *h, const struct map *m, uint64_t now)
{
    if (h->query == HEALTH_QUERY_ANSWERED) {
        health_report_osds(&h->probes.own, m, &h->osds);
        health_report_obstacles(&h->probes.own, m, &h->volume_obstacles);
        health_judge_jobs(h, m, now);
        room_table_free(&h->osds.room);
        h->query = HEALTH_QUERY_NONE;
    } else if (h->query == HEALTH_QUERY_NONE && now >= h->jobs_due_ns) {
        h->query = HEALTH_QUERY_ASKED;
        h->jobs_due_ns = now + HEALTH_JOBS_MS * NS_PER_MS;
        node_osds_query(h->node, &h->osds);
    }
}

static void health_on_paths(struct admin_say *q)
{
    struct node_health *h = container_of(q, struct node_health, survey);
    const struct path_survey survey = {.map = meta_map(h->node->meta),
                                       .answers = q->nodes,
                                       .node_is_up = node_is_up,
                                       .arg = h->node,
                                       .now_ms = loop_now(h->probes.loop) / NS_PER_MS};

    path_watch_update(&h->paths, &survey);
    json_decref(q->nodes);
    q->nodes = NULL;
}

static void health_watch_paths(struct node_health *h, const struct map *m, uint64_t now)
{
    const uint64_t period_ms = m != NULL ? path_watch_period_ms(m) : 0;

    if (period_ms == 0)
        path_watch_clear(&h->paths);
    else if (h->survey.nodes == NULL && now / NS_PER_MS - h->paths.surveyed_ms >= period_ms)
        node_say(h->node, &h->survey);
}

static void health_on_volumes(struct loop_msg *msg)
{
    struct node_health *h = container_of(msg, struct node_health, volumes_msg);

    h->asks_volumes = false;
    h->probes.own.full_volumes = h->full_volumes;
    h->probes.own.strained = h->strained;
    h->volume_obstacles = h->found_obstacles;
}

static void health_on_volumes_loop(struct loop_msg *msg)
{
    struct node_health *h = container_of(msg, struct node_health, volumes_msg);
    struct node *n = h->node;

    owners_add_full_volumes(n->volumes[h->volumes_loop].owners, &h->full_volumes);
    owners_add_strained_volumes(n->volumes[h->volumes_loop].owners, &h->strained);
    owners_add_obstacles(n->volumes[h->volumes_loop].owners, &h->found_obstacles);
    if (++h->volumes_loop < n->volumes_count) {
        loop_post(n->volumes[h->volumes_loop].thread.loop, msg);
    } else {
        msg->run = health_on_volumes;
        loop_post(n->control.loop, msg);
    }
}

static void health_ask_volumes(struct node_health *h, const struct map *m)
{
    if (m == NULL || m->volumes_count == 0) {
        h->probes.own.full_volumes = (struct full_volumes){0};
        h->probes.own.strained = (struct strained_volumes){0};
        h->volume_obstacles.count = 0;
    } else if (!h->asks_volumes) {
        h->asks_volumes = true;
        h->volumes_loop = 0;
        h->full_volumes = (struct full_volumes){0};
        h->strained = (struct strained_volumes){0};
        h->found_obstacles.count = 0;
        h->volumes_msg.run = health_on_volumes_loop;
        loop_post(h->node->volumes[0].thread.loop, &h->volumes_msg);
    }
}

static void health_step(struct task *task)
{
    struct node_health *h = container_of(task, struct node_health, task);
    struct node *n = h->node;
    const struct map *m = meta_map(n->meta);
    const uint64_t now = loop_now(n->control.loop);

    h->probes.own.dir_size = atomic_load(&n->dir_size);
    h->probes.own.dir_free = atomic_load(&n->dir_free);
    h->probes.own.risks = node_host_risks(n, m);
    h->probes.own.rdma_obstacle = (uint8_t)n->rdma_obstacle;
    h->probes.own.loop_remedy = (uint8_t)disk_loops_remedy(n);
    node_key_watch_tick(n);
    health_ask_volumes(h, m);
    probes_run(&h->probes);
    /* Time in which this node was paused or cut off counts against no job. */
    if (meta_map_shows_start(n->meta, m) && meta_hears_leader(n->meta) &&
        now - h->ran_ns < HEALTH_PAUSE_MS * NS_PER_MS)
        health_watch_jobs(h, m, now);
    else
        job_watch_clear(&h->jobs);
    health_watch_paths(h, m, now);
    h->ran_ns = now;
    loop_timer_start(n->control.loop, &h->timer,
                     loop_period_end(n->control.loop, HEALTH_TICK_MS * NS_PER_MS));
}

static void health_on_timer(struct loop_timer *timer)
{
    struct node_health *h = container_of(timer, struct node_health, timer);

    loop_wake(h->probes.loop, &h->task);
}

struct node_health *node_health_open(struct node *n)
{
    struct node_health *h = mem_zalloc(sizeof(*h));

    h->node = n;
    h->osds.done = health_on_osds;
    h->survey = (struct admin_say){.what = ADMIN_SAY_PATHS, .done = health_on_paths};
    h->probes.loop = n->control.loop;
    h->probes.net = n->control_net;
    h->probes.meta = n->meta;
    h->probes.history = n->net_identity.history;
    h->probes.silence_ns = n->conf.silence_ms * NS_PER_MS;
    h->probes.own.node = n->identity.node;
    peer_report_set_dir(&h->probes.own, n->conf.dir);
    task_init(&h->task, health_step);
    loop_timer_init(&h->timer, health_on_timer);
    return h;
}

void node_health_start(struct node_health *h)
{
    loop_wake(h->probes.loop, &h->task);
}

void node_health_stop(struct node_health *h)
{
    loop_timer_stop(h->probes.loop, &h->timer);
    task_cancel(&h->task);
}

void node_health_close(struct node_health *h)
{
    probes_close(&h->probes);
    job_watch_clear(&h->jobs);
    if (h->query == HEALTH_QUERY_ANSWERED)
        room_table_free(&h->osds.room);
    path_watch_clear(&h->paths);
    json_decref(h->survey.nodes);
    free(h);
}
