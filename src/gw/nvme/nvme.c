#include "gw/nvme/nvme.h"

#include <stdlib.h>

#include "base/mark.h"
#include "gw/nvme/internal.h"
#include "io/worker.h"
#include "net/removed.h"

enum {
    STRANGER_MS = 1000, /* an attached host has sent its Connect by then */
    STALL_MS = 2000,
    PROBE_MS = 3000,
};

/* ---- Accepting ---- */

/* Closes a connection that no attachment has admitted, unless it is new. */
static bool evict(struct place *idle)
{
    struct nvme_queue *q = idle != NULL ? container_of(idle, struct nvme_queue, place) : NULL;

    if (q == NULL || (q->state < NVME_QUEUE_READY && q->unready_ms < STRANGER_MS))
        return false;
    nvme_queue_close(q);
    return true;
}

static bool server_make_room(struct gw_server *base)
{
    struct place *idle = places_first_idle(&container_of(base, struct nvme_server, base)->places);

    evict(idle);
    return idle != NULL;
}

static void server_accept(struct gw_server *base, struct loop_conn *socket)
{
    struct nvme_server *s = container_of(base, struct nvme_server, base);
    struct nvme_queue *q = nvme_queue_create(s, socket);

    q->is_discovery_only = base->accepted_by != 0 && base->accepted_by != GW_PORT_MAIN;
    q->opening = gw_server_opening(base);
    if (places_address_is_full(&s->places, &q->place) &&
        !evict(places_first_idle_of_address(&s->places, &q->place))) {
        s->status.refused_total++;
        nvme_queue_close(q);
    }
}

static void server_refuse(struct gw_server *base, struct loop_conn *socket)
{
    container_of(base, struct nvme_server, base)->status.refused_total++;
    loop_conn_close(socket);
    gw_server_conn_gone(base);
}

static const struct gw_protocol protocol = {.name = "nvme",
                                            .start = server_accept,
                                            .refuse = server_refuse,
                                            .make_room = server_make_room,
                                            .room_ms = NVME_TICK_MS};

/* ---- Timeouts ---- */

static void server_on_tick(struct loop_timer *timer)
{
    struct nvme_server *s = container_of(timer, struct nvme_server, tick);

    loop_wake(s->loop, &s->task);
}

static void server_on_probed(struct client_look *probe)
{
    struct nvme_server *s = container_of(probe, struct nvme_server, probe);

    s->is_probing = false;
    s->has_probed = true;
}

static void server_keep_ticking(struct nvme_server *s)
{
    if (!loop_timer_is_running(&s->tick) && !list_empty(&s->queues))
        loop_timer_start(s->loop, &s->tick, loop_now(s->loop) + NVME_TICK_MS * NS_PER_MS);
}

/* A node that is cut off from the cluster still answers Keep Alives. Unless it closes its stalled
 * controllers, their hosts wait for the I/O timeout before they fail over. */
static void server_step(struct task *task)
{
    struct nvme_server *s = container_of(task, struct nvme_server, task);
    const bool is_cut_off = s->has_probed && !client_look_was_answered(&s->probe);
    bool has_stalled = false;

    s->has_probed = false;
    list_for_each (pos, &s->queues) {
        struct nvme_queue *q = container_of(pos, struct nvme_queue, link);
        nvme_queue_tick(q);
        if (q->state != NVME_QUEUE_READY || q->stalled_ms < STALL_MS)
            continue;
        has_stalled = true;
        MARK_IF(is_cut_off, nvme_node_is_cut_off);
        if (is_cut_off)
            nvme_controller_close(q->controller, "this node cannot reach the cluster");
    }
    if (has_stalled && !s->is_probing) {
        s->is_probing = true;
        s->probe = (struct client_look){.done = server_on_probed, .is_impatient = true};
        client_look_start(s->client, &s->probe, loop_now(s->loop) + PROBE_MS * NS_PER_MS);
    }
    server_keep_ticking(s);
}

void nvme_server_adopt(struct nvme_server *s, struct nvme_queue *q)
{
    list_push(&s->queues, &q->link);
    server_keep_ticking(s);
    nvme_queue_wake(q);
    if (s->base.is_stopping)
        nvme_queue_close(q);
}

/* ---- Create, stop, close ---- */

static void server_on_stop(struct loop_msg *msg)
{
    struct nvme_server *s = container_of(msg, struct nvme_server, stop);

    s->base.is_stopping = true;
    list_for_each (pos, &s->queues)
        nvme_queue_close(container_of(pos, struct nvme_queue, link));
}

int nvme_server_create(const struct nvme_server_config *config, struct nvme_server **out)
{
    struct nvme_server *s = mem_zalloc(sizeof(*s));
    struct loop_addr bound;

    check(config->node > 0 && config->node <= NET_NODES_MAX &&
          config->others_count <= NVME_OTHERS_MAX);
    gw_server_init(&s->base, config->loop, &protocol, NVME_CONNECTIONS_MAX);
    const int error = gw_server_listen(&s->base, config->listen, NULL, &bound);
    if (error != 0) {
        free(s);
        return error;
    }
    s->config = *config;
    s->loop = config->loop;
    s->client = config->client;
    s->stop.run = server_on_stop;
    places_init(&s->places, NVME_CONNECTIONS_MAX);
    list_init(&s->queues);
    list_init(&s->controllers);
    task_init(&s->task, server_step);
    loop_timer_init(&s->tick, server_on_tick);
    pool_init(&s->pieces_pool, gw_buffers_count(config->buffers), sizeof(struct nvme_piece), 64);
    *out = s;
    return 0;
}

int nvme_server_listen_for_discovery(struct nvme_server *s, const struct loop_addr *addr)
{
    struct loop_addr bound;

    check(s->base.listeners_count == 1);
    return gw_server_listen(&s->base, addr, NULL, &bound);
}

void nvme_server_set_keys(struct nvme_server *s, const struct keys *keys)
{
    s->config.keys = *keys;
}

void nvme_server_limit(struct nvme_server *s, uint32_t connections_max)
{
    gw_server_limit(&s->base, connections_max);
    s->places.address_max = s->base.connections_max - s->base.connections_max / 4;
}

void nvme_server_stop(struct nvme_server *s, struct loop *to, struct loop_msg *done_msg)
{
    gw_server_stop(&s->base, to, done_msg);
    loop_post(s->loop, &s->stop);
    for (uint32_t i = 0; i < s->config.others_count; i++)
        loop_post(s->config.others[i]->loop, &s->config.others[i]->stop);
}

static void server_end_worker(struct nvme_server *s)
{
    if (s->worker != NULL)
        worker_destroy(s->worker);
    s->worker = NULL;
}

/* The listener frees the queues of all loops, so no worker may still be computing for one. */
void nvme_server_close(struct nvme_server *s)
{
    server_end_worker(s);
    for (uint32_t i = 0; i < s->config.others_count; i++)
        server_end_worker(s->config.others[i]);
    gw_server_deinit(&s->base);
    while (!list_empty(&s->places.all))
        nvme_queue_free(container_of(s->places.all.next, struct nvme_queue, place.link));
    pool_deinit(&s->pieces_pool);
    free(s);
}
