/*
 * A real target and client on a simulated loop, with as few buffers as possible. The cluster is a map with one
 * attached image, and one OSD in memory whose answers the test can hold back or turn into errors.
 */

#ifndef TESTS_NVME_WORLD_H
#define TESTS_NVME_WORLD_H

#include <errno.h>

#include "base/crc32c.h"
#include "gw/nvme/nvme.h"
#include "io/sim/sim.h"
#include "meta/level.h"
#include "meta/map/map_nvme.h"
#include "meta/map/map_writer.h"
#include "net/wire_osd.h"
#include "tests/nvme_host.h"

#define WORLD_HOST "nqn.2014-08.org.example:host"

enum {
    WORLD_OBJECT = 1 << 20,
    WORLD_SIZE = 2 * WORLD_OBJECT,
    WORLD_QUEUES = NVME_UNPROVEN_MAX + 1,
    WORLD_CALLS = 1024
};

struct world {
    struct sim *sim;
    struct loop *loop, *host_loop;
    struct loop_addr portal;
    struct client *client;
    struct gw_buffers buffers;
    struct nvme_server *server;
    char subsystem[MAP_NQN_MAX];
    struct host_queue queues[WORLD_QUEUES];
    uint32_t queues_count;

    struct meta_access meta;
    struct map_feed *feed;
    struct map map;
    struct map_node node;
    struct map_osd osd;
    struct map_pool pool;
    struct map_pg pg;
    struct map_image image;
    struct map_attachment attachment;
    struct map_session sessions[WORLD_QUEUES];
    struct map_writer writer;

    struct rpc_call *calls[WORLD_CALLS];
    uint32_t calls_count;
    bool is_held, refuses_fences;
    int error; /* of reads and writes in the second object */
};

static struct world world;
static uint8_t world_disk[WORLD_SIZE];

/* ---- In place of the net ---- */

void rpc_call_start(struct net *n, struct rpc_call *c)
{
    (void)n;
    check(world.calls_count < WORLD_CALLS);
    world.calls[world.calls_count++] = c;
}

void rpc_call_cancel(struct net *n, struct rpc_call *c)
{
    (void)n, (void)c; /* it is answered all the same */
}

void net_kick(struct net *n)
{
    (void)n;
}

void net_add_memory(struct net *n, void *base, size_t len)
{
    (void)n, (void)base, (void)len;
}

static int world_serve_io(struct rpc_call *c)
{
    struct wire_osd_io io;

    wire_osd_io_get(c->body.base, &io);
    check(io.object * WORLD_OBJECT + io.offset + io.len <= WORLD_SIZE);
    uint8_t *at = world_disk + io.object * WORLD_OBJECT + io.offset;
    if (io.object == 1 && world.error != 0)
        return world.error;
    for (int i = 0; i < c->data_count; at += c->data[i++].iov_len)
        memcpy(at, c->data[i].iov_base, c->data[i].iov_len);
    if (c->kind != WIRE_OSD_READ)
        return 0;
    memcpy(c->data_buf, at, io.len);
    c->reply_data_len = io.len;
    for (uint32_t done = 0, len; done < io.len; done += len, c->reply_body.len += 4) {
        len = WIRE_BLOCK - (io.offset + done) % WIRE_BLOCK;
        len = len < io.len - done ? len : io.len - done;
        put_u32((uint8_t *)c->body_buf + c->reply_body.len,
                crc32c_block(io.image, io.object, (io.offset + done) / WIRE_BLOCK, at + done, len));
    }
    return 0;
}

static void world_serve(struct rpc_call *c)
{
    const bool is_fence = c->kind == WIRE_OSD_FENCE;
    const char *drained_pgs = world.refuses_fences ? "" : "\1";

    c->answered = true;
    c->reply_revision = world.map.revision;
    c->reply_data_len = 0;
    c->reply_body = is_fence ? (struct slice){drained_pgs, 1} : (struct slice){c->body_buf, 0};
    c->status = is_fence ? 0 : world_serve_io(c);
    c->done(c);
}

/* ---- In place of the replicated state ---- */

static void world_publish(void)
{
    world.map.revision++;
    world.feed->on_map(world.feed, &world.map);
}

/* Returns the ID of the session's row, which is added if there is none. Ended rows are reused. */
static uint64_t world_session_id(uint64_t client, uint64_t serial)
{
    uint32_t at = world.map.sessions_count;

    for (uint32_t i = 0; i < world.map.sessions_count; i++) {
        if (world.sessions[i].serial == serial)
            return world.sessions[i].id;
        if (world.sessions[i].serial == 0)
            at = i;
    }
    check(at < WORLD_QUEUES);
    world.map.sessions_count += at == world.map.sessions_count;
    world.sessions[at] =
        (struct map_session){.id = world.image.id << 32 | at, .client = client, .serial = serial};
    return world.sessions[at].id;
}

/* The one host keeps its row from its first write on, until it leaves. Nobody is locked out. */
static void world_set_writer(uint64_t client, uint32_t attachment, bool has_left)
{
    world.writer = (struct map_writer){.id = world.image.id << 32,
                                       .key.attachment = attachment,
                                       .client = client,
                                       .has_written = true};
    world.map.writers_count = !has_left;
}

/* A client repeats these commands until its map shows their effect. */
static void world_apply_records(const struct meta_command *c, struct meta_result *result)
{
    if (c->kind == META_SESSION_SET) {
        result->id = world_session_id(c->session_set.client, c->session_set.serial);
    } else if (c->kind == META_SESSION_END) {
        const uint64_t id = world_session_id(c->session_end.client, c->session_end.serial);
        world.sessions[(uint32_t)id] = (struct map_session){.id = id};
    } else if (c->kind == META_WRITER_REPORT) {
        world_set_writer(c->writer_report.client, c->writer_report.attachment,
                         c->writer_report.news == META_WRITER_LEFT);
    } else if (c->kind == META_IMAGE_LEASE) {
        world_set_writer(c->image_lease.client, c->image_lease.attachment, false);
        world.image.pen = c->image_lease.client;
        world.image.pen_attachment = c->image_lease.attachment;
        result->id = ++world.image.epoch;
    }
}

static void world_apply(struct loop_msg *msg)
{
    struct meta_call *call = container_of(msg, struct meta_call, msg);
    const struct meta_command *c = &call->command;
    const struct meta_image_path *path = &c->image_path;

    call->result = (struct meta_result){.id = 1, .revision = world.map.revision + 1};
    if (c->kind == META_IMAGE_PEN) {
        world.image.pen = c->image_pen.client;
        world.image.pen_attachment = c->image_pen.attachment;
        call->result.id = ++world.image.epoch;
    } else if (c->kind == META_IMAGE_PATH &&
               world.attachment.path == (path->client != 0 ? path->was_path : path->path)) {
        world.attachment.path = path->path;
        world.attachment.path_client = path->client;
    }
    world_apply_records(c, &call->result);
    world_publish();
    call->done(call);
}

static void world_submit(struct meta_access *a, struct meta_call *call)
{
    (void)a;
    call->msg.run = world_apply;
    loop_post(world.loop, &call->msg);
}

static void world_feed_add(struct meta_access *a, struct map_feed *f)
{
    (void)a;
    world.feed = f;
}

static void world_make_map(struct world *w)
{
    w->node = (struct map_node){.id = 1, .nvme = w->portal};
    w->osd = (struct map_osd){.id = 1, .node = 1, .incarnation = 1, .up = true};
    w->pool = (struct map_pool){.id = 1, .replicas = 1, .pg_count = 1, .object_size = WORLD_OBJECT};
    w->pg = (struct map_pg){.id = UINT64_C(1) << 32, .epoch = 1, .primary = 1, .active = true};
    w->image = (struct map_image){.id = 1,
                                  .root = 1,
                                  .name = "disk",
                                  .size = WORLD_SIZE,
                                  .pool = 1,
                                  .epoch = 2,
                                  .pen_since = 1};
    w->attachment =
        (struct map_attachment){.id = UINT64_C(1) << 32 | 2, .nqn = WORLD_HOST, .networks = "::/0"};
    w->map = (struct map){.nodes = &w->node,
                          .osds = &w->osd,
                          .pools = &w->pool,
                          .pgs = &w->pg,
                          .images = &w->image,
                          .attachments = &w->attachment,
                          .sessions = w->sessions,
                          .writers = &w->writer,
                          .level = META_LEVEL_LAST};
    w->map.nodes_count = w->map.osds_count = w->map.pools_count = w->map.pgs_count = 1;
    w->map.images_count = w->map.attachments_count = 1;
    map_subsystem_nqn(w->map.cluster, map_subsystem_of(&w->map, &w->attachment), w->subsystem);
}

/* ---- The world ---- */

/* The OSD answers the newest call first. */
static void world_run(uint32_t ms)
{
    for (uint32_t n = 0; n < ms; n++) {
        for (uint32_t i = 0; i < world.queues_count; i++)
            host_flush(&world.queues[i]);
        while (world.calls_count > 0 && !world.is_held)
            world_serve(world.calls[--world.calls_count]);
        sim_run_until(world.sim, sim_now(world.sim) + NS_PER_MS);
    }
}

/* `memory` is for the buffers. */
static void world_open_with(uint64_t memory)
{
    struct world *w = memset(&world, 0, sizeof(world));

    w->sim = sim_create(&(struct sim_config){.seed = 1, .net_ns_min = 1000, .net_ns_max = 20000});
    struct sim_host *node = sim_host_create(w->sim, 1);
    w->loop = sim_loop_create(node);
    w->host_loop = sim_loop_create(sim_host_create(w->sim, 2));
    sim_host_addr(node, 4420, &w->portal);
    world_make_map(w);
    w->meta.submit = world_submit;
    w->meta.feed_add = world_feed_add;
    const struct client_config client = {.loop = w->loop, .net = (struct net *)w, .meta = &w->meta};
    check(client_open(&client, &w->client) == 0);
    gw_block_buffers_init(&w->buffers, w->loop, memory, 1);
    const struct nvme_server_config target = {.loop = w->loop,
                                              .client = w->client,
                                              .buffers = &w->buffers,
                                              .node = 1,
                                              .version = "test",
                                              .listen = &w->portal};
    check(nvme_server_create(&target, &w->server) == 0);
}

static inline void world_open(void)
{
    world_open_with(1);
}

static struct host_queue *world_dial(void)
{
    check(world.queues_count < WORLD_QUEUES);
    host_open(&world.queues[world.queues_count], world.host_loop, &world.portal);
    return &world.queues[world.queues_count++];
}

static struct host_reply world_await(struct host_queue *q)
{
    struct host_reply reply;

    for (uint32_t ms = 0; !host_take(q, &reply); ms++) {
        check(ms < 100 * 1000);
        world_run(1);
    }
    return reply;
}

/* Returns a new controller's I/O queue. Its admin queue is the one before. */
static inline struct host_queue *world_connect(void)
{
    struct host_queue *admin = world_dial();

    host_put_connect(admin, world.subsystem, WORLD_HOST, 0, 0);
    host_put_admin(admin, NVME_FABRICS, 0, NVME_CC, NVME_CC_ENABLE);
    const uint32_t controller = world_await(admin).result;
    check(world_await(admin).status == NVME_OK);
    struct host_queue *io = world_dial();
    host_put_connect(io, world.subsystem, WORLD_HOST, controller, 0);
    check(world_await(io).status == NVME_OK);
    return io;
}

/* Whatever has happened: once the host has hung up, the target gives everything back. */
static void world_close(void)
{
    struct nvme_status status = {.connections = 1};

    world.is_held = world.refuses_fences = false;
    for (uint32_t i = 0; i < world.queues_count; i++)
        host_close(&world.queues[i]);
    for (uint32_t ms = 0; status.connections > 0; ms += 2) {
        check(ms < 100 * 1000);
        world_run(2);
        nvme_server_status(world.server, &status);
    }
    check(gw_buffers_bytes(&world.buffers) == 0 && world.attachment.path_client == 0);
    loop_halt(world.loop);
    loop_halt(world.host_loop);
    nvme_server_close(world.server);
    client_close(world.client);
    gw_buffers_deinit(&world.buffers);
    for (uint32_t i = 0; i < world.queues_count; i++)
        host_deinit(&world.queues[i]);
    loop_destroy(world.loop);
    loop_destroy(world.host_loop);
    sim_destroy(world.sim);
}

#endif /* TESTS_NVME_WORLD_H */
