#include "tests/sim/cluster/cluster.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "client/internal.h"
#include "meta/internal.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "store/internal.h"

static const struct disk_key disk_key = {{1}};

enum { SETUP_LIMIT_S = 60, PEERS_S = 5 };

static const char node_dir[] = "/node";
static const char raft_dir[] = "/node/raft";
static const char *const paths[] = {"/osd", "/second"}; /* of the devices of a node */
static const char *const log_paths[] = {"/osd.log", "/second.log"};

const char *cluster_site_name(uint32_t site)
{
    static const char *const names[CLUSTER_SITES] = {"east", "west", "third"};

    return names[site];
}

bool cluster_is_witness(const struct cluster *c, uint32_t index)
{
    return c->options.has_witness && index == CLUSTER_WITNESS;
}

static void node_locate(struct cluster *c, uint32_t index)
{
    struct cluster_node *n = &c->nodes[index];
    char name[sizeof(n->name)];

    memcpy(name, n->name, sizeof(name));
    if (c->options.has_sites)
        snprintf(n->location, sizeof(n->location), "%s/%s",
                 cluster_site_name(index % CLUSTER_SITES), name);
    else
        memcpy(n->location, name, sizeof(name));
}

/* ---- Wiring of one node ---- */

static struct net *node_route(void *arg, net_endpoint target)
{
    struct cluster_node *n = arg;

    if (meta_endpoint_is_control_of(target, n->id))
        return n->control_net;
    if (net_endpoint_kind(target) == NET_CONTROL && net_endpoint_id(target) == 0)
        return n->control_net;
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        const struct cluster_osd *o = &n->cluster->osds[i];
        if (o->node == n && o->net != NULL && target == net_endpoint_make(NET_OSD, o->id))
            return o->net;
    }
    if (n->volumes_net != NULL && target == net_endpoint_make(NET_VOLUMES, n->id))
        return n->volumes_net;
    for (uint32_t i = 0; i < n->guests_count; i++) {
        if (target == net_endpoint_make(NET_OSD, n->guests[i].osd))
            return n->guests[i].net;
    }
    return NULL;
}

static int control_resolve(void *arg, net_endpoint e, struct loop_addr *out)
{
    struct cluster_node *n = arg;

    return n->meta != NULL ? meta_resolve(n->meta, e, out) : -ENOENT;
}

static void control_handle(void *arg, struct rpc_request *req)
{
    struct cluster_node *n = arg;

    if (n->meta != NULL)
        meta_handle(n->meta, req);
    else
        rpc_reply_status(req, -EAGAIN);
}

static void control_peer_up(void *arg, net_endpoint e, uint32_t incarnation)
{
    struct cluster_node *n = arg;

    if (n->meta != NULL)
        meta_peer_up(n->meta, e, incarnation);
}

static void control_peer_lost(void *arg, net_endpoint e, uint32_t incarnation, int why)
{
    struct cluster_node *n = arg;

    if (n->meta != NULL)
        meta_peer_lost(n->meta, e, incarnation, why);
}

static int control_judge(void *arg, const struct net_claim *claim)
{
    struct cluster_node *n = arg;

    return n->meta != NULL ? meta_judge(n->meta, claim) : 0;
}

static int node_osd_resolve(void *arg, net_endpoint e, struct loop_addr *out)
{
    struct cluster_osd *o = arg;

    return o->object != NULL ? osd_resolve(o->object, e, out) : -ENOENT;
}

static uint32_t node_osd_node_of(void *arg, net_endpoint e)
{
    struct cluster_osd *o = arg;

    return o->object != NULL ? osd_node_of(o->object, e) : 0;
}

static void node_osd_handle(void *arg, struct rpc_request *req)
{
    struct cluster_osd *o = arg;

    if (o->object != NULL)
        osd_handle(o->object, req);
    else
        rpc_reply_status(req, -EAGAIN);
}

static void node_osd_peer_lost(void *arg, net_endpoint e, uint32_t incarnation, int why)
{
    struct cluster_osd *o = arg;

    if (o->object != NULL)
        osd_peer_lost(o->object, e, incarnation, why);
}

static int node_client_resolve(void *arg, net_endpoint e, struct loop_addr *out)
{
    struct cluster_node *n = arg;

    return n->client != NULL ? client_resolve(n->client, e, out) : -ENOENT;
}

static void node_client_handle(void *arg, struct rpc_request *req)
{
    (void)arg;
    rpc_reply_status(req, -EOPNOTSUPP);
}

static void node_client_peer_lost(void *arg, net_endpoint e, uint32_t incarnation, int why)
{
    struct cluster_node *n = arg;

    if (n->client != NULL)
        client_peer_lost(n->client, e, incarnation, why);
}

/* A node that stops by itself: its process is gone, as after a crash. It is cleared away when the
 * simulator gets round to it. */
static void node_fatal(void *arg, const char *what, int error)
{
    struct cluster_node *n = arg;

    n->stopped = true;
    snprintf(n->stopped_why, sizeof(n->stopped_why), "%s (%d)", what, error);
    sim_host_crash(n->host, false);
}

static void node_osd_serving(void *arg, uint32_t osd, uint32_t incarnation)
{
    struct cluster_osd *o = arg;

    meta_serve_osd(o->node->meta, osd, incarnation, true);
}

static void fail_on_done(struct meta_call *call)
{
    (void)call;
}

/* As src/node/disks/osd.c does. */
static void node_disk_lost(struct cluster_osd *o, int error)
{
    struct meta *meta = o->node->meta;

    o->lost = true;
    if (o->object == NULL || o->object->incarnation == 0)
        return;
    meta_serve_osd(meta, o->id, o->object->incarnation, false);
    o->fail_call = (struct meta_call){
        .loop = o->node->control_loop,
        .command = {.kind = META_OSD_FAILED,
                    .osd_failed = {.osd = o->id, .incarnation = o->object->incarnation}},
        .done = fail_on_done,
    };
    if (error == -EIO)
        meta_access(meta)->submit(meta_access(meta), &o->fail_call);
}

static void node_osd_failed(void *arg, uint32_t osd, int error, const char *why)
{
    struct cluster_osd *o = arg;

    (void)osd;
    if (o->may_lose) {
        node_disk_lost(o, error);
        return;
    }
    if (o->gap_last != 0 && error == -EBADMSG && osd_can_discard_log(o->object)) {
        o->gave_up = true;
        return;
    }
    if (o->is_cramped && error == -ENOSPC) {
        o->gave_up = true;
        if (o->object != NULL && o->object->incarnation != 0)
            meta_serve_osd(o->node->meta, o->id, o->object->incarnation, false);
        return;
    }
    o->node->may_stop = error == -ESTALE || error == -ENODEV; /* the next start finds the disk */
    node_fatal(o->node, why, error);
}

static bool node_osd_unreadable(void *arg, uint64_t layer)
{
    const struct cluster_osd *o = arg;

    o->node->cluster->unreadable_layer = layer;
    return true;
}

struct net_identity cluster_identity(struct cluster_node *n)
{
    struct net_identity identity = n->cluster->identity;

    identity.node = n->id;
    identity.version = (uint16_t)n->level;
    identity.life = n->life;
    identity.removed = &n->removed;
    identity.rdma = n->rdma;
    sim_host_addr(n->host, CLUSTER_PORT, &identity.advertise);
    return identity;
}

static void node_make_nets(struct cluster_node *n)
{
    struct net_config config = {
        .loop = n->control_loop,
        .identity = cluster_identity(n),
        .self = net_endpoint_make(NET_CONTROL, n->id),
        .incarnation = n->starts,
        .resolve = control_resolve,
        .handle = control_handle,
        .peer_up = control_peer_up,
        .peer_lost = control_peer_lost,
        .judge = control_judge,
        .arg = n,
    };
    struct loop_addr bound;

    check(net_create(&config, &n->control_net) == 0);

    config.loop = n->client_loop;
    config.data_buffers = CLUSTER_BUFFERS;
    config.self = net_endpoint_make(NET_CLIENT, n->id);
    config.resolve = node_client_resolve;
    config.handle = node_client_handle;
    config.peer_up = NULL;
    config.judge = NULL;
    config.peer_lost = node_client_peer_lost;
    check(net_create(&config, &n->client_net) == 0);

    struct net_acceptor_config acceptor = {
        .loop = n->control_loop,
        .identity = config.identity,
        .incarnation = n->starts,
        .listen = config.identity.advertise,
        .route = node_route,
        .judge = control_judge,
        .arg = n,
    };
    check(net_acceptor_create(&acceptor, &bound, &n->acceptor) == 0);
}

/* All nets of a process know each other. */
static void node_link_osd(struct cluster_osd *o)
{
    struct cluster_node *n = o->node;
    net_endpoint self = net_endpoint_make(NET_OSD, o->id);

    net_link(n->client_net, self, o->net);
    if (n->volumes_net != NULL)
        net_link(n->volumes_net, self, o->net);
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        struct cluster_osd *other = &n->cluster->osds[i];
        if (other == o || other->node != n || other->net == NULL)
            continue;
        net_link(other->net, self, o->net);
        net_link(o->net, net_endpoint_make(NET_OSD, other->id), other->net);
    }
}

bool cluster_shares_loop(const struct cluster *c, uint32_t index)
{
    return (c->options.shared_loops >> index & 1) != 0;
}

static struct net *osd_sibling(const struct cluster_osd *o)
{
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        const struct cluster_osd *other = &o->node->cluster->osds[i];
        if (other->loop == o->loop && other->net != NULL)
            return other->net;
    }
    return NULL;
}

void cluster_open_osd(struct cluster_osd *o)
{
    struct cluster_node *n = o->node;
    const struct cluster_options *options = &n->cluster->options;
    struct net_config config = {
        .loop = o->loop,
        .identity = cluster_identity(n),
        .self = net_endpoint_make(NET_OSD, o->id),
        .sibling = osd_sibling(o),
        .resolve = node_osd_resolve,
        .node_of = node_osd_node_of,
        .handle = node_osd_handle,
        .peer_lost = node_osd_peer_lost,
        .arg = o,
    };
    struct osd_config osd = {
        .loop = o->loop,
        .meta = meta_access(n->meta),
        .id = o->id,
        .node = n->id,
        .path = o->path,
        .class = options->has_hdds ? "hdd" : NULL,
        .key = &disk_key,
        .shares_loop = cluster_shares_loop(n->cluster, (uint32_t)(n - n->cluster->nodes)),
        .serving = node_osd_serving,
        .failed = node_osd_failed,
        .unreadable = node_osd_unreadable,
        .arg = o,
        .lease_ms = options->lease_ms,
        .subwrite_timeout_ms = options->subwrite_ms,
        .memory = options->memory,
        .checks_pins = options->checks_pins,
        .recovery_window = options->recovery_window,
        .slow_period_ms = 250,
        .slow_out_ms = 2000,
        .scrub_period_s = options->scrub_s,
        .discard = options->bare ? STORE_DISCARD_OFF : STORE_DISCARD_AUTO,
    };

    check(net_create(&config, &o->net) == 0);
    node_link_osd(o);
    osd.net = o->net;
    memcpy(osd.cluster, n->cluster->identity.cluster, sizeof(osd.cluster));
    check(osd_open(&osd, &o->object) == 0);
    o->object->opening.store->config.defrags_all = options->defrags_all;
    o->object->opening.store->config.defrags_reads = options->defrags_reads;
    o->object->opening.store->config.rebuilds_space = o->rebuilds_space;
    o->object->opening.store->config.discards_log = o->discards_log;
    o->rebuilds_space = o->discards_log = false;
}

/* What `skerry init` and `skerry join` leave behind, durably. */
static void make_dirs(struct loop *loop)
{
    check(loop_dir_create(loop, node_dir) == 0);
    check(loop_dir_create(loop, raft_dir) == 0);
    check(loop_dir_sync(loop, node_dir) == 0);
    check(loop_dir_sync(loop, "/") == 0);
}

/* As src/node/control.c does. */
static void node_remember_peers(struct loop_timer *t)
{
    struct cluster_node *n = container_of(t, struct cluster_node, peers_timer);
    struct meta_peer now[RAFT_SERVERS_MAX];
    uint32_t count = meta_peers(n->meta, now);

    if (count > 0) {
        memcpy(n->peers, now, sizeof(now[0]) * count);
        n->peers_count = count;
    }
    loop_timer_start(n->control_loop, t, loop_now(n->control_loop) + PEERS_S * NS_PER_S);
}

static void node_add_contacts(struct cluster_node *n)
{
    struct loop_addr addr;

    for (uint32_t i = 0; i < n->peers_count; i++)
        meta_add_contact(n->meta, &n->peers[i].addr, n->peers[i].node);
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) { /* who was there when it joined */
        const struct cluster_node *other = &n->cluster->nodes[i];
        if (other->id == 0 || other->id >= n->id)
            continue;
        sim_host_addr(other->host, CLUSTER_PORT, &addr);
        meta_add_contact(n->meta, &addr, other->id);
    }
    loop_timer_init(&n->peers_timer, node_remember_peers);
    node_remember_peers(&n->peers_timer);
}

/* The workloads are shallow, so all but a lone request are lent, and more parts would only take memory. */
static void use_relays(const struct cluster *c, struct client *client)
{
    client_use_relays(client, &(struct relay_config){.count = c->options.relays, .is_eager = true});
    client->offer_bytes_min = 0;
    client_set_parts_max(client, CLIENT_PARTS_DEFAULT);
}

static void osd_loops_create(struct cluster *c, uint32_t index)
{
    for (uint32_t i = index; i < cluster_osds(c); i += CLUSTER_NODES)
        c->osds[i].loop = i != index && cluster_shares_loop(c, index)
                              ? c->osds[index].loop
                              : sim_loop_create(c->nodes[index].host);
}

static void osd_loops_destroy(struct cluster *c, uint32_t index)
{
    for (uint32_t i = index; i < cluster_osds(c); i += CLUSTER_NODES) {
        if (i == index || !cluster_shares_loop(c, index))
            loop_destroy(c->osds[i].loop);
        c->osds[i].loop = NULL;
    }
}

void cluster_start_node(struct cluster *c, uint32_t index)
{
    struct cluster_node *n = &c->nodes[index];
    struct meta_config meta = {.dir = node_dir, .level = n->level};

    check(!n->running);
    n->running = true;
    n->stopped = n->may_stop = false;
    n->starts++;
    n->control_loop = sim_loop_create(n->host);
    osd_loops_create(c, index);
    n->client_loop = sim_loop_create(n->host);
    sim_loop_set_client(n->client_loop);
    make_dirs(n->control_loop);
    n->life = loop_random_u64(n->control_loop);
    memset(&n->removed, 0, sizeof(n->removed));
    n->rdma = c->options.rdma ? sim_verbs_create(c->fabric, n->host) : NULL;
    node_make_nets(n);

    meta.raft.segment_size = CLUSTER_RAFT_SEGMENT;
    meta.raft.snapshot_entries = c->options.snapshot_entries;
    meta.raft.trailing_entries = c->options.snapshot_entries / 4;
    meta.loop = n->control_loop;
    meta.net = n->control_net;
    meta.node = n->id;
    meta.node_incarnation = n->starts;
    meta.node_life = n->life;
    meta.voter_dead_ms = c->options.voter_dead_ms;
    meta.node_name = c->nodes[index].name;
    meta.location = n->location;
    meta.fatal = node_fatal;
    meta.arg = n;
    sim_host_addr(n->host, CLUSTER_PORT, &meta.advertise);
    int error = meta_open(&meta, &n->meta);
    if (error < 0 && n->level != 0) /* a later program was here */
        node_fatal(n, "what the node has is not understood", error);
    check(error == 0 || n->stopped);
    if (n->stopped)
        return;
    if (n->id == 1)
        meta_init_cluster(n->meta, c->identity.cluster,
                          c->options.bare ? META_REPLICAS_MAX : CLUSTER_FOUNDERS);
    node_add_contacts(n);

    struct client_config client = {
        .loop = n->client_loop,
        .net = n->client_net,
        .meta = meta_access(n->meta),
        .node = n->id,
        .home = n->id,
    };
    check(client_open(&client, &n->client) == 0);
    n->client->near.confirms_all = c->options.confirms_all;
    use_relays(c, n->client);
    if (c->options.services_open != NULL)
        c->options.services_open(n);
    for (uint32_t i = index; i < CLUSTER_OSDS; i += CLUSTER_NODES) {
        if (c->osds[i].id != 0)
            cluster_open_osd(&c->osds[i]);
    }
}

static void osd_end(struct cluster_osd *o)
{
    if (o->object != NULL)
        osd_close(o->object);
    if (o->net != NULL)
        net_destroy(o->net);
    o->object = NULL;
    o->net = NULL;
    o->ballast = 0; /* it was its store's, which is closed */
    o->gave_up = false;
    o->swap_calling = o->has_stopped = false;
}

void cluster_crash_node(struct cluster *c, uint32_t index, bool power_loss)
{
    struct cluster_node *n = &c->nodes[index];

    check(n->running);
    n->running = false;
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        if (c->nodes[i].join_at == index)
            c->nodes[i].joining = false; /* nobody will answer */
    }
    if (!n->stopped || power_loss)
        sim_host_crash(n->host, power_loss);
    if (n->meta != NULL)
        meta_close(n->meta); /* first: it holds calls and feeds of the others */
    if (c->options.services_close != NULL)
        c->options.services_close(n);
    if (n->client != NULL)
        client_close(n->client);
    net_acceptor_destroy(n->acceptor);
    for (uint32_t i = index; i < CLUSTER_OSDS; i += CLUSTER_NODES)
        osd_end(&c->osds[i]);
    osd_loops_destroy(c, index);
    net_destroy(n->client_net);
    net_destroy(n->control_net);
    if (n->rdma != NULL)
        verbs_close(n->rdma);
    loop_destroy(n->control_loop);
    loop_destroy(n->client_loop);
    n->client = NULL;
    n->meta = NULL;
    n->client_net = n->control_net = NULL;
    n->acceptor = NULL;
    n->switching = n->moving = n->condemning = false;
    memset(&n->stop, 0, sizeof(n->stop));
}

const struct map *cluster_newest_map(const struct cluster *c)
{
    const struct map *map = NULL;

    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        const struct cluster_node *n = &c->nodes[i];
        const struct map *m = n->running && !n->stopped ? meta_map(n->meta) : NULL;
        if (m != NULL && (map == NULL || m->revision > map->revision))
            map = m;
    }
    return map;
}

/* ---- Commands ---- */

static void command_on_done(struct meta_call *call)
{
    call->loop = NULL; /* what cluster_command() waits for */
}

static bool command_is_done(void *arg)
{
    return ((struct meta_call *)arg)->loop == NULL;
}

bool cluster_command(struct cluster *c, uint32_t index, const struct meta_command *command,
                     struct meta_result *result)
{
    struct cluster_node *n = &c->nodes[index];
    struct meta_access *access = meta_access(n->meta);
    struct meta_call call = {
        .loop = n->control_loop,
        .command = *command,
        .deadline_ns = loop_now(n->control_loop) + 20 * NS_PER_S,
        .done = command_on_done,
    };

    access->submit(access, &call);
    check(sim_run_until_true(c->sim, command_is_done, &call,
                             sim_now(c->sim) + SETUP_LIMIT_S * NS_PER_S));
    *result = call.result;
    return call.result.code == 0;
}

/* ---- Setting up ---- */

static bool first_is_registered(void *arg)
{
    return meta_is_registered(((struct cluster_node *)arg)->meta);
}

static bool setup_first_node(struct cluster *c)
{
    struct cluster_node *n = &c->nodes[0];
    struct loop *loop = sim_loop_create(n->host);

    make_dirs(loop);
    check(raft_core_bootstrap_sized(loop, raft_dir, 1, CLUSTER_RAFT_SEGMENT) == 0);
    loop_destroy(loop);
    cluster_start_node(c, 0);
    return sim_run_until_true(c->sim, first_is_registered, &c->nodes[0],
                              sim_now(c->sim) + SETUP_LIMIT_S * NS_PER_S);
}

static bool setup_node_row(struct cluster *c, uint32_t index)
{
    struct meta_result result;
    struct meta_command add = {.kind = META_NODE_ADD,
                               .node_add = {.name = c->nodes[index].name,
                                            .location = c->nodes[index].location,
                                            .join_id = {1, (uint8_t)index}}};

    sim_host_addr(c->nodes[index].host, CLUSTER_PORT, &add.node_add.addr);
    return cluster_command(c, 0, &add, &result) && result.id == c->nodes[index].id;
}

static uint64_t osd_bytes(const struct cluster *c)
{
    return c->options.osd_bytes != 0 ? c->options.osd_bytes : CLUSTER_OSD_BYTES;
}

static void format_log_device(struct loop *loop, const char *path, uint64_t blocks,
                              struct store_format *format)
{
    struct loop_file *file;

    check(loop_file_open(loop, path, LOOP_FILE_WRITE | LOOP_FILE_CREATE, &file) == 0);
    check(loop_file_resize(file, blocks * STORE_BLOCK, false) == 0);
    check(store_format_logdev(loop, file, path, CLUSTER_LOG_BLOCKS, format) == 0);
    loop_file_close(file);
}

void cluster_format_devices(const struct cluster_osd *o, struct loop *loop, const uint8_t uuid[16])
{
    const struct cluster *c = o->node->cluster;
    struct store_format format = {
        .osd = o->id, .size = osd_bytes(c), .object_size = CLUSTER_OBJECT};

    memcpy(format.cluster, c->identity.cluster, sizeof(format.cluster));
    memcpy(format.uuid, uuid, sizeof(format.uuid));
    format.key = &disk_key;
    if (c->options.encrypts)
        key_slots_wrap(&format.slots, &disk_key, &(struct kek){.name = "sim"},
                       (const uint8_t[KEY_SALT_SIZE]){0});
    format.self_blocks = c->options.own_log_devices ? CLUSTER_LOG_BLOCKS : 0;
    if (o->log_path != NULL)
        format_log_device(loop, o->log_path,
                          CLUSTER_LOG_BLOCKS * (c->options.log_device_pages ? 4u : 1u), &format);
    check(store_format(loop, o->path, &format, false) == 0 && loop_dir_sync(loop, "/") == 0);
}

void cluster_make_store(struct cluster_osd *o, const uint8_t uuid[16])
{
    struct loop *loop = sim_loop_create(o->node->host);

    cluster_format_devices(o, loop, uuid);
    loop_destroy(loop);
}

static bool setup_osd(struct cluster *c, uint32_t index)
{
    struct cluster_osd *o = &c->osds[index];
    struct meta_result result;
    struct meta_command add = {
        .kind = META_OSD_ADD,
        .osd_add = {.node = o->node->id, .store_uuid = {7, (uint8_t)index}, .size = osd_bytes(c)}};

    if (!cluster_command(c, 0, &add, &result))
        return false;
    o->id = (uint32_t)result.id;
    cluster_make_store(o, add.osd_add.store_uuid);
    if (o->node->running)
        cluster_open_osd(o);
    return true;
}

static bool whole_now(void *arg)
{
    return cluster_is_whole(arg);
}

bool cluster_create(struct cluster *c, struct sim *sim, const struct cluster_options *options)
{
    memset(c, 0, sizeof(*c));
    c->sim = sim;
    c->fabric = sim_fabric_create(sim);
    c->options = *options;
    memset(c->identity.cluster, 0xc1, sizeof(c->identity.cluster));
    memset(c->identity.secret, 0x5e, sizeof(c->identity.secret));
    if (c->options.nodes == 0)
        c->options.nodes = CLUSTER_NODES_USUAL;
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        c->osds[i].node = &c->nodes[i % CLUSTER_NODES];
        c->osds[i].path = paths[i / CLUSTER_NODES];
        c->osds[i].log_path = options->log_devices ? log_paths[i / CLUSTER_NODES] : NULL;
    }
    for (uint32_t i = 0; i < c->options.nodes; i++) {
        c->nodes[i].cluster = c;
        c->nodes[i].id = i + 1;
        c->nodes[i].level = options->level;
        snprintf(c->nodes[i].name, sizeof(c->nodes[i].name), "n%u", i + 1);
        node_locate(c, i);
        c->nodes[i].host = sim_host_create(sim, i + 1);
    }
    if (!setup_first_node(c))
        return false;
    for (uint32_t i = 1; i < c->options.nodes; i++) {
        if (!setup_node_row(c, i))
            return false;
        if (i < CLUSTER_FOUNDERS)
            cluster_start_node(c, i);
    }
    for (uint32_t i = 0; i < cluster_osds(c); i++) {
        if (i % CLUSTER_NODES < c->options.nodes && !setup_osd(c, i))
            return false;
    }
    return c->options.bare ||
           sim_run_until_true(sim, whole_now, c, sim_now(sim) + SETUP_LIMIT_S * NS_PER_S);
}

void cluster_forget_kept(struct cluster_osd *o)
{
    if (o->kept != NULL)
        sim_image_free(o->kept);
    if (o->kept_log != NULL)
        sim_image_free(o->kept_log);
    o->kept = o->kept_log = NULL;
}

void cluster_destroy(struct cluster *c)
{
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        if (c->nodes[i].running)
            cluster_crash_node(c, i, false);
    }
    sim_fabric_destroy(c->fabric);
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++)
        cluster_forget_kept(&c->osds[i]);
}

/* ---- A node that joins again ---- */

struct folder {
    struct loop *loop;
    const char *path;
};

static void folder_remove_one(void *arg, const char *name)
{
    const struct folder *f = arg;
    char path[128];

    snprintf(path, sizeof(path), "%s/%s", f->path, name);
    (void)loop_unlink(f->loop, path); /* folders stay */
}

void cluster_wipe_node(struct cluster *c, uint32_t index)
{
    static const char *const folders[] = {"/node/raft/log", "/node/raft/snap", raft_dir, node_dir};
    struct cluster_node *n = &c->nodes[index];
    struct loop *loop = sim_loop_create(n->host);

    check(!n->running);
    for (size_t i = 0; i < COUNT_OF(folders); i++) {
        struct folder f = {loop, folders[i]};
        (void)loop_dir_list(loop, f.path, folder_remove_one, &f);
        (void)loop_dir_sync(loop, f.path);
    }
    loop_destroy(loop);
    n->id = 0;
    n->peers_count = 0;
    n->wipes++;
    snprintf(n->name, sizeof(n->name), "n%u.%u", index + 1, n->wipes);
    node_locate(c, index);
}

static void join_on_done(struct meta_call *call)
{
    struct cluster_node *n = container_of(call, struct cluster_node, join_call);

    n->joining = false;
    if (call->result.code == 0)
        n->id = (uint32_t)call->result.id;
}

bool cluster_node_may_start(struct cluster *c, uint32_t index)
{
    struct cluster_node *n = &c->nodes[index];
    uint32_t at = (index + 1) % CLUSTER_FOUNDERS;

    if (n->id != 0 || n->joining)
        return n->id != 0;
    if (!c->nodes[at].running || c->nodes[at].stopped)
        at = (at + 1) % CLUSTER_FOUNDERS;
    struct cluster_node *other = &c->nodes[at];
    if (!other->running || other->stopped || at == index)
        return false;
    n->joining = true;
    n->join_at = at;
    n->join_call = (struct meta_call){
        .loop = other->control_loop,
        .command = {.kind = META_NODE_ADD,
                    .node_add = {.name = n->name,
                                 .location = n->location,
                                 .join_id = {1, (uint8_t)index, (uint8_t)n->wipes}}},
        .deadline_ns = loop_now(other->control_loop) + 5 * NS_PER_S,
        .done = join_on_done,
    };
    sim_host_addr(n->host, CLUSTER_PORT, &n->join_call.command.node_add.addr);
    meta_access(other->meta)->submit(meta_access(other->meta), &n->join_call);
    return false;
}

static bool voter_is_well(struct cluster *c, uint32_t id)
{
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        struct cluster_node *n = &c->nodes[i];
        struct raft_core_status st;
        if (n->id != id || !n->running || n->stopped)
            continue;
        meta_raft_status(n->meta, &st);
        return st.leader != 0;
    }
    return false;
}

bool cluster_raft_is_whole(struct cluster *c)
{
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        struct cluster_node *n = &c->nodes[i];
        struct raft_core_status st;
        uint32_t voters = 0;
        if (!n->running || n->stopped)
            continue;
        meta_raft_status(n->meta, &st);
        if (!st.leading)
            continue;
        for (uint32_t k = 0; k < st.members_count; k++) {
            if (st.members[k].role != RAFT_CORE_VOTER)
                continue;
            if (!voter_is_well(c, st.members[k].id))
                return false;
            voters++;
        }
        return voters >= CLUSTER_FOUNDERS;
    }
    return false;
}

/* ---- Looking at it ---- */

bool cluster_has_node(const struct cluster *c, uint32_t index)
{
    return c->nodes[index].starts > 0;
}

static bool had_id(const struct cluster_osd *o, uint32_t id)
{
    for (uint32_t i = 0; i < o->gone_count; i++) {
        if (o->gone[i] == id)
            return true;
    }
    return false;
}

uint32_t cluster_osds(const struct cluster *c)
{
    return c->options.osds > 1 ? CLUSTER_OSDS : CLUSTER_NODES;
}

uint32_t cluster_find_osd(const struct cluster *c, uint32_t id)
{
    uint32_t i = 0;

    while (i < CLUSTER_OSDS && c->osds[i].id != id && !had_id(&c->osds[i], id))
        i++;
    check(i < CLUSTER_OSDS);
    return i;
}

/* A move that only evens out gives up no block, so one that is lost holds it up for good (stuck.c). */
static bool move_needs_a_lost_block(const struct cluster *c, const struct map_pg *pg)
{
    for (uint32_t i = 0; i < cluster_osds(c) && c->unreadable_layer != 0; i++) {
        const struct cluster_osd *o = &c->osds[i];
        if (o->id != pg->primary || o->object == NULL)
            continue;
        const struct osd_pg *own = osd_pg_find(o->object, pg->id);
        return own != NULL && own->stuck.last_ns != 0;
    }
    return false;
}

static bool pg_is_home(const struct cluster *c, const struct map *map, const struct map_pg *pg)
{
    const uint32_t members = map_pool(map, (uint32_t)(pg->id >> 32))->replicas;
    bool home = pg->active && pg->set_count == members && pg->stale_count == 0 &&
                pg->target_count == pg->set_count;

    for (uint32_t i = 0; home && i < pg->target_count; i++)
        home = map_pg_has(pg, pg->target[i]) || move_needs_a_lost_block(c, pg);
    return home;
}

/* A disk gets less if others have grown. */
static uint64_t share_by_size(const struct map *map, uint32_t id, uint32_t share)
{
    const struct map_osd *own = map_osd(map, id);
    uint64_t largest = 0;

    for (uint32_t i = 0; i < map->osds_count; i++)
        largest = map->osds[i].size > largest ? map->osds[i].size : largest;
    return own != NULL && largest > CLUSTER_OSD_BYTES ? share * own->size / largest : share;
}

/* Who joined has a part of the PGs, and not for the time being; so has each disk of several,
 * unless its share is withheld. */
static bool pgs_are_spread(const struct cluster *c, const struct map *map)
{
    uint32_t share = map->pgs_count / 3 * CLUSTER_NODES / cluster_osds(c);
    const bool of_all = c->options.osds > 1 || c->options.has_witness;

    for (uint32_t k = of_all ? 0 : CLUSTER_FOUNDERS; k < cluster_osds(c); k++) {
        const struct map_osd *o = map_osd(map, c->osds[k].id);
        uint32_t count = 0;
        for (uint32_t i = 0; i < map->pgs_count; i++)
            count += map_pg_has(&map->pgs[i], c->osds[k].id);
        if (cluster_is_witness(c, k % CLUSTER_NODES)) {
            if (count > 0)
                return false;
        } else if (cluster_has_node(c, k % CLUSTER_NODES) && (o == NULL || o->withheld == 0) &&
                   count <= share_by_size(map, c->osds[k].id, share)) {
            return false;
        }
    }
    return true;
}

bool cluster_is_whole(struct cluster *c)
{
    for (uint32_t i = 0; i < cluster_osds(c); i++) {
        const struct cluster_osd *o = &c->osds[i];
        if (!cluster_has_node(c, i % CLUSTER_NODES))
            continue;
        if (!o->node->running || o->node->stopped || o->object == NULL)
            return false;
        const struct map *map = o->object->map;
        if (map == NULL || map->pgs_count == 0 || !o->object->registered)
            return false;
        for (uint32_t k = 0; k < map->pgs_count; k++) {
            if (!pg_is_home(c, map, &map->pgs[k]))
                return false;
        }
        if (!pgs_are_spread(c, map))
            return false;
    }
    return true;
}

/* As its first OSD has it; NULL: nothing can be asked there now. */
static const struct map *map_at(const struct cluster *c, uint32_t index)
{
    const struct cluster_osd *o = &c->osds[index];

    return o->node->running && !o->node->stopped && o->object != NULL ? o->object->map : NULL;
}

uint64_t cluster_epochs(struct cluster *c, uint32_t index)
{
    const struct osd *o = c->osds[index].object;
    uint64_t sum = 0;

    if (o == NULL || o->map == NULL)
        return 0;
    for (uint32_t i = 0; i < o->map->pgs_count; i++)
        sum += o->map->pgs[i].epoch;
    return sum;
}

/* ---- Switching primaries ---- */

static void switch_on_done(struct meta_call *call)
{
    struct cluster_node *n = container_of(call, struct cluster_node, switch_call);

    n->switching = false;
}

/* The OSD of the node that is in S, and does not lead; 0: there is none, or another one leads. */
static uint32_t follower_on(const struct cluster *c, const struct map_pg *pg, uint32_t node)
{
    uint32_t found = 0;

    for (uint32_t i = node; i < CLUSTER_OSDS; i += CLUSTER_NODES) {
        if (c->osds[i].id == pg->primary && pg->primary != 0)
            return 0;
        if (map_pg_has(pg, c->osds[i].id))
            found = c->osds[i].id;
    }
    return found;
}

int cluster_switch_primaries(struct cluster *c, uint32_t index, uint32_t to)
{
    struct cluster_node *n = &c->nodes[index];
    const struct map *map = map_at(c, index);
    uint32_t count = 0;

    if (map == NULL || n->switching)
        return -1;
    for (uint32_t i = 0; i < map->pgs_count && count < META_LIST_MAX; i++) {
        const struct map_pg *pg = &map->pgs[i];
        uint32_t osd = follower_on(c, pg, to);
        if (osd == 0)
            continue;
        n->switches[count++] = (struct meta_pg_change){
            .kind = META_PG_SWITCH,
            .pg = pg->id,
            .epoch = pg->epoch,
            .primary = pg->primary,
            .set_count = 1,
            .set = {osd},
        };
    }
    if (count == 0)
        return 0;
    n->switching = true;
    n->switch_call = (struct meta_call){
        .loop = n->control_loop,
        .command = {.kind = META_PG_CHANGE,
                    .pg_changes = {.changes_count = count, .changes = n->switches}},
        .deadline_ns = loop_now(n->control_loop) + 5 * NS_PER_S,
        .done = switch_on_done,
    };
    meta_access(n->meta)->submit(meta_access(n->meta), &n->switch_call);
    return (int)count;
}

/* ---- Taken for dead ---- */

static void dead_on_done(struct meta_call *call)
{
    container_of(call, struct cluster_node, dead_call)->condemning = false;
}

/* It is down by the map, and lives. */
static bool osd_is_missed(const struct cluster_osd *o, const struct map *map)
{
    const struct map_osd *row = map_osd(map, o->id);

    return row != NULL && !row->up && o->object != NULL &&
           o->object->incarnation == row->incarnation;
}

bool cluster_declare_dead(struct cluster *c, uint32_t at, uint32_t index, uint64_t deadline_ns)
{
    struct cluster_node *n = &c->nodes[at];
    const struct map *map = n->running && !n->stopped ? meta_map(n->meta) : NULL;
    uint32_t count = 0;

    if (n->condemning || map == NULL)
        return false;
    for (uint32_t i = index; i < CLUSTER_OSDS; i += CLUSTER_NODES) {
        const struct cluster_osd *o = &c->osds[i];
        if (osd_is_missed(o, map))
            n->dead_states[count++] = (struct meta_osd_state){
                .osd = o->id, .incarnation = o->object->incarnation, .dead = true};
    }
    if (count == 0)
        return false;
    n->condemning = true;
    n->dead_call = (struct meta_call){
        .loop = n->control_loop,
        .command = {.kind = META_OSD_DOWN,
                    .osd_down = {.osds_count = count, .osds = n->dead_states}},
        .deadline_ns = loop_now(n->control_loop) + deadline_ns,
        .done = dead_on_done,
    };
    meta_access(n->meta)->submit(meta_access(n->meta), &n->dead_call);
    return true;
}

/* ---- Moving PGs ---- */

static void move_on_done(struct meta_call *call)
{
    container_of(call, struct cluster_node, move_call)->moving = false;
}

static uint32_t site_of_place(uint32_t place)
{
    return place % CLUSTER_NODES % CLUSTER_SITES;
}

/* No other copy would be on the same node, also on a disk that was swapped, and the copy would stay in its site. */
static bool may_take_place(const struct cluster *c, const struct map_pg *pg, uint32_t place,
                           uint32_t osd)
{
    if (c->options.has_sites &&
        site_of_place(osd) != site_of_place(cluster_find_osd(c, pg->target[place])))
        return false;
    for (uint32_t i = 0; i < pg->target_count; i++) {
        const uint32_t node = cluster_find_osd(c, pg->target[i]) % CLUSTER_NODES;
        if (pg->target[i] == c->osds[osd].id || (i != place && node == osd % CLUSTER_NODES))
            return false;
    }
    return true;
}

static void move_one(struct cluster *c, const struct map_pg *pg, struct meta_pg_target *t)
{
    uint32_t out = (uint32_t)prng_below(sim_prng(c->sim), pg->target_count);

    *t = (struct meta_pg_target){.pg = pg->id, .count = pg->target_count};
    memcpy(t->osds, pg->target, sizeof(t->osds));
    for (uint32_t i = 0; i < cluster_osds(c); i++) {
        if (may_take_place(c, pg, out, i) &&
            (c->options.osds <= 1 || prng_chance(sim_prng(c->sim), 1, 2)))
            t->osds[out] = c->osds[i].id;
    }
}

int cluster_move_pgs(struct cluster *c, uint32_t index)
{
    struct cluster_node *n = &c->nodes[index];
    const struct map *map = map_at(c, index);
    uint32_t count = 0;

    if (map == NULL || n->moving)
        return -1;
    for (uint32_t i = 0; i < map->pgs_count && count < META_LIST_MAX; i++) {
        if (map->pgs[i].target_count > 0 && prng_chance(sim_prng(c->sim), 1, 2))
            move_one(c, &map->pgs[i], &n->moves[count++]);
    }
    if (count == 0)
        return 0;
    n->moving = true;
    n->move_call = (struct meta_call){
        .loop = n->control_loop,
        .command = {.kind = META_PG_TARGET,
                    .pg_targets = {.targets_count = count, .targets = n->moves}},
        .deadline_ns = loop_now(n->control_loop) + 5 * NS_PER_S,
        .done = move_on_done,
    };
    meta_access(n->meta)->submit(meta_access(n->meta), &n->move_call);
    return (int)count;
}

void cluster_open_client(const struct cluster *c, struct loop *loop, uint32_t home,
                         struct client_net *out)
{
    const struct net_config net = {
        .loop = loop,
        .identity = c->identity,
        .self = net_endpoint_make(NET_CLIENT, loop_random_u64(loop) >> 8),
        .data_buffers = CLUSTER_BUFFERS,
    };
    struct loop_addr contacts[CLUSTER_FOUNDERS];

    for (uint32_t i = 0; i < CLUSTER_FOUNDERS; i++)
        sim_host_addr(c->nodes[i].host, CLUSTER_PORT, &contacts[i]);
    const int error = client_net_open_remote(out, &net, contacts, CLUSTER_FOUNDERS, home);
    check(error == 0);
    use_relays(c, out->client);
}
