#include "node/internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/log.h"
#include "gw/nfs/portmap.h"
#include "host/address.h"
#include "host/loops.h"
#include "io/cgroup.h"

/* ---- Loops ---- */

static_assert(NODE_GATEWAYS_MAX - 1 <= (int)NBD_OTHERS_MAX, "");
static_assert(NODE_GATEWAYS_MAX - 1 <= (int)NVME_OTHERS_MAX, "");
static_assert(NODE_GATEWAYS_MAX - 1 <= (int)NFS_OTHERS_MAX, "");

/* Up to four, one for each CPU. Beyond that, half of the CPUs are left to OSDs and S3, and a small container
 * on a large host gets no more loops than it has memory for. */
static uint32_t gateways_wanted(void)
{
    enum { LOOPS_SMALL = 4 };
    const uint64_t memory_per_loop = UINT64_C(2) << 30;
    const uint32_t cpus = loops_cpus_allowed();
    const uint64_t affordable = cgroup_limit_memory(node_host_memory()) / memory_per_loop;
    const uint32_t loops = (uint32_t)MIN(MIN(cpus / 2, NODE_GATEWAYS_MAX), affordable);

    return MAX(loops, MIN(cpus, LOOPS_SMALL));
}

int node_gateways_start_threads(struct node *n)
{
    const uint32_t wanted = n->conf.loops != 0 ? n->conf.loops : gateways_wanted();

    for (uint32_t i = 0; i < wanted; i++) {
        struct gateway *g = &n->gateways[i];
        g->node = n;
        snprintf(g->name, sizeof(g->name), i == 0 ? "gateway" : "gateway.%u", i);
        int result = node_thread_start(&g->thread, n->conf.io, 1024, n->conf.busy_poll_ns, g->name);
        if (result < 0)
            return result;
        n->gateways_count++;
    }
    return node_s3_start_threads(n);
}

void node_gateways_end_threads(struct node *n)
{
    for (uint32_t i = 0; i < n->gateways_count; i++)
        node_thread_stop(&n->gateways[i].thread);
    node_s3_end_threads(n);
}

void node_gateways_destroy_threads(struct node *n)
{
    for (uint32_t i = 0; i < n->gateways_count; i++)
        node_thread_destroy(&n->gateways[i].thread);
    node_s3_destroy_threads(n);
}

void node_gateways_link(struct node *n, net_endpoint peer, struct net *to)
{
    for (uint32_t i = 0; i < n->gateways_count; i++)
        node_link(&n->gateways[i].thread, n->gateways[i].client.net, peer, to);
    node_s3_link(n, peer, to);
}

/* ---- Clients ---- */

net_endpoint node_client_endpoint(const struct node *n, uint32_t number)
{
    return net_endpoint_make(NET_CLIENT, (uint64_t)number << 48 | (uint64_t)n->identity.node << 24 |
                                             (n->incarnation & 0xffffff));
}

int node_client_open(struct node *n, struct loop *loop, uint32_t number,
                     const struct relay_config *relays, struct client_net *client,
                     struct volumes **volume_calls)
{
    struct net_config net = {.loop = loop,
                             .identity = n->net_identity,
                             .self = node_client_endpoint(n, number),
                             .incarnation = n->incarnation};
    int result = client_net_open(client, &net, meta_access(n->meta), n->identity.node);
    if (result < 0)
        return result;
    client_use_relays(client->client, relays);
    struct volumes_config volumes = {
        .loop = loop, .net = client->net, .client = client->client, .meta = meta_access(n->meta)};
    return volumes_open(&volumes, volume_calls);
}

/* The gateway loops are each other's network loops, so a busy image needs no further threads. All
 * their nets exist before a server takes the first request. */
static struct net *gateway_sibling(void *arg, uint32_t index)
{
    const struct gateway *g = arg;
    const struct node *n = g->node;

    return n->gateways[((uint32_t)(g - n->gateways) + 1 + index) % n->gateways_count].client.net;
}

struct gateway_opening {
    struct gateway *gateway;
    struct relay_config relays;
};

static int gateway_client_on_loop(void *arg)
{
    struct gateway_opening *o = arg;
    struct gateway *g = o->gateway;

    o->relays.sibling = gateway_sibling;
    o->relays.arg = g;
    return node_client_open(g->node, g->thread.loop, (uint32_t)(g - g->node->gateways), &o->relays,
                            &g->client, &g->volume_calls);
}

/* ---- Servers ---- */

uint64_t node_host_memory(void)
{
    const long pages = sysconf(_SC_PHYS_PAGES), size = sysconf(_SC_PAGESIZE);

    return pages > 0 && size > 0 ? (uint64_t)pages * (uint64_t)size : 0;
}

/* Connections may take this part of the machine's memory. */
enum { NBD_MEMORY_SHARE = 20 };

static uint32_t gateway_nbd_connections(void)
{
    return nbd_connections_of(node_host_memory() / NBD_MEMORY_SHARE);
}

/* The first loop listens. The others take over the connections of their images, so they have to be there before. */
static int gateway_nbd_on_loop(void *arg)
{
    struct gateway *g = arg;
    struct node *n = g->node;
    struct nbd_server *others[NODE_GATEWAYS_MAX - 1];
    struct loop_addr none;
    const bool listens = g == &n->gateways[0];

    for (uint32_t i = 1; i < n->gateways_count; i++)
        others[i - 1] = n->gateways[i].nbd;
    client_cache_use(g->client.client, &keeper_of_machine);
    /* Each loop takes the images whose connections it gets (gw/nbd/move.c). */
    client_cache_resume(g->client.client, (uint32_t)(g - n->gateways), n->gateways_count);
    nbd_images_backend_init(&g->nbd_backend, g->client.client);
    struct nbd_server_config nbd = {
        .loop = g->thread.loop,
        .backend = &g->nbd_backend.base,
        .net = g->client.net,
        .others = others,
        .others_count = listens ? n->gateways_count - 1 : 0,
        .sharers = n->gateways_count,
        .no_port = n->conf.nbd_off || !listens,
        .listen = n->conf.nbd,
        .unix_path = n->conf.nbd_socket[0] != '\0' && listens ? n->conf.nbd_socket : NULL,
        .connections_max = gateway_nbd_connections(),
        .tls = n->nbd_tls,
        .tls_required = n->conf.nbd_tls == NBD_TLS_REQUIRED,
    };
    return nbd_server_create(&nbd, &g->nbd, listens ? &n->nbd_bound : &none);
}

static int gateway_nvme_on_loop(void *arg)
{
    struct gateway *g = arg;
    const struct node *n = g->node;
    const bool listens = g == &n->gateways[0];
    struct nvme_server_config nvme = {
        .loop = g->thread.loop,
        .client = g->client.client,
        .net = g->client.net,
        .buffers = g->nbd != NULL ? nbd_server_buffers(g->nbd) : &g->nvme_buffers,
        .node = n->identity.node,
        .keys = n->rotation.keys,
        .version = SKERRY_VERSION,
        .listen = listens && !n->conf.nvme_off ? &n->conf.nvme : NULL,
    };

    if (g->nbd == NULL) {
        gw_block_buffers_init(nvme.buffers, nvme.loop, 0, n->gateways_count);
        gw_buffers_tell(nvme.buffers, g->client.net);
    }
    for (uint32_t i = 1; listens && i < n->gateways_count; i++)
        nvme.others[nvme.others_count++] = n->gateways[i].nvme;
    return nvme_server_create(&nvme, &g->nvme);
}

struct loop_addr node_nvme_discovery_address(const struct node_conf *conf,
                                             const struct loop_addr *nvme)
{
    enum { DISCOVERY_PORT = 8009 };
    const bool has_discovery = conf->nvme_discovery &&
                               nvme->port == listen_protocols[LISTEN_NVME].usual_port &&
                               conf->http.port != DISCOVERY_PORT;
    struct loop_addr at = *nvme;

    at.port = has_discovery ? DISCOVERY_PORT : 0;
    return at;
}

/* It is only a help, so another service may have the port. */
static int gateway_discovery_on_loop(void *arg)
{
    const struct gateway *g = arg;
    const struct node_conf *conf = &g->node->conf;
    const struct loop_addr at = node_nvme_discovery_address(conf, &conf->nvme);

    if (conf->nvme_off || at.port == 0)
        return 0;
    const int result = nvme_server_listen_for_discovery(g->nvme, &at);
    if (result < 0)
        log_info("node", "no NVMe discovery on port %u, so hosts have to name port %u: %s", at.port,
                 conf->nvme.port, strerror(-result));
    return 0;
}

static int gateway_start_on_all_loops(struct node *n, int (*start)(void *gateway))
{
    int result = 0;

    for (uint32_t i = n->gateways_count; i-- > 0 && result == 0;)
        result = node_thread_call(&n->gateways[i].thread, start, &n->gateways[i]);
    return result;
}

static int gateway_nfs_on_loop(void *arg)
{
    struct gateway *g = arg;
    struct node *n = g->node;
    struct loop_addr bound;
    nfs_volumes_backend_init(&g->nfs_backend, g->thread.loop, g->client.client, g->volume_calls);
    struct nfs_server_config nfs = {.loop = g->thread.loop,
                                    .backend = &g->nfs_backend.base,
                                    .net = g->client.net,
                                    .listen = n->conf.nfs,
                                    .node = n->identity.node,
                                    .no_port = g != &n->gateways[0],
                                    .sharers = n->gateways_count,
                                    .is_local = n->conf.nfs_hairpin ? address_is_local : NULL};
    for (uint32_t i = 1; !nfs.no_port && i < n->gateways_count; i++)
        nfs.others[nfs.others_count++] = n->gateways[i].nfs;
    memcpy(nfs.secret, n->identity.secret, sizeof(nfs.secret));
    return nfs_server_create(&nfs, &g->nfs, &bound);
}

static int gateway_portmapper_on_loop(void *arg)
{
    struct gateway *g = arg;
    return nfs_server_map_ports(g->nfs, &g->node->conf.portmapper);
}

static int gateway_register_on_loop(void *arg)
{
    struct gateway *g = arg;
    return nfs_server_register(g->nfs);
}

/* Where clients look for NFS if they are given no port. Unless the node file names an address, it is
 * only a help for them: another service may have the port, or only root may use it. Then the host's
 * rpcbind is asked to say it. That speaks for the whole host, so it is not told of a node that other
 * hosts cannot reach, such as those of a demo. */
static int gateway_start_portmapper(struct node *n, struct problem *p)
{
    struct gateway *g = &n->gateways[0];
    struct loop_addr *at = &n->conf.portmapper;
    char text[LOOP_ADDR_STR];
    int result = 0;

    if (n->conf.portmapper_off)
        return 0;
    if (!n->conf.portmapper_given) {
        *at = n->conf.nfs;
        at->port = PORTMAP_OWN_PORT;
    }
    if (n->conf.portmapper_given || n->conf.nfs.port == PORTMAP_NFS_PORT) {
        result = node_thread_call(&g->thread, gateway_portmapper_on_loop, g);
        if (result == 0)
            return 0;
    }
    if (n->conf.portmapper_given)
        return node_cannot_listen_at(result, at, "for the portmapper", "[nfs] portmapper", p);
    if (!loop_addr_is_loopback(&n->conf.nfs))
        result = node_thread_call(&g->thread, gateway_register_on_loop, g);
    if (result == 0)
        return 0;
    loop_addr_format(at, text, sizeof(text));
    log_info("node", "no portmapper: NFS clients have to name the port addr=%s: %s", text,
             strerror(-result));
    return 0;
}

static int gateway_s3_on_loop(void *arg)
{
    struct gateway *first = arg;

    return node_s3_listen(first->node, &first->s3);
}

static int nbd_cannot_listen(struct node *n, int error, struct problem *p)
{
    bool is_socket = n->conf.nbd_off || n->nbd_bound.port != 0;
    return is_socket ? node_cannot_listen(error, n->conf.nbd_socket, "for NBD clients", "--nbd", p)
                     : node_cannot_listen_at(error, &n->conf.nbd, "for NBD clients", "--nbd", p);
}

/* ---- Starting ---- */

static int gateway_open_nbd_tls(struct node *n, struct problem *p)
{
    const char *keys = n->conf.nbd_keys[0] != '\0' ? n->conf.nbd_keys : NULL;
    const int result = n->conf.nbd_tls == NBD_TLS_OFF ? 0 : nbd_tls_open(keys, &n->nbd_tls);

    if (result == 0)
        return 0;
    return problem_set(p, PROBLEM_FAILED, "nbd_tls_failed",
                       "NBD clients cannot be served with TLS: %s", strerror(-result));
}

static int gateway_start_clients(struct node *n, struct problem *p)
{
    struct gateway_opening o;

    if (loops_choose_relays(&o.relays, p) < 0)
        return -1;
    int result = node_s3_start_clients(n, &o.relays);
    o.relays.count = MIN(o.relays.count, n->gateways_count - 1);
    for (uint32_t i = 0; i < n->gateways_count && result == 0; i++) {
        o.gateway = &n->gateways[i];
        result = node_thread_call(&o.gateway->thread, gateway_client_on_loop, &o);
    }
    if (result == 0)
        return 0;
    problem_set(p, PROBLEM_FAILED, "gateway_failed", "the gateway cannot be started");
    problem_why(p, "%s", strerror(-result));
    return -1;
}

int node_gateway_start(struct node *n, struct problem *p)
{
    struct gateway *first = &n->gateways[0];
    const bool has_nbd = !n->conf.nbd_off || n->conf.nbd_socket[0] != '\0';
    int result = 0;

    if (gateway_start_clients(n, p) < 0)
        return -1;
    if (has_nbd && gateway_open_nbd_tls(n, p) < 0)
        return -1;
    if (has_nbd)
        result = gateway_start_on_all_loops(n, gateway_nbd_on_loop);
    if (result < 0)
        return nbd_cannot_listen(n, result, p);
    if (!n->conf.nvme_off || node_listen_follows_setting(n, LISTEN_NVME))
        result = gateway_start_on_all_loops(n, gateway_nvme_on_loop);
    if (result < 0)
        return node_cannot_listen_at(result, &n->conf.nvme, "for NVMe hosts", "--nvme", p);
    if (!n->conf.nfs_off)
        result = gateway_start_on_all_loops(n, gateway_nfs_on_loop);
    if (result < 0)
        return node_cannot_listen_at(result, &n->conf.nfs, "for NFS clients", "--nfs", p);
    if (first->nfs != NULL && gateway_start_portmapper(n, p) < 0)
        return -1;
    if (!n->conf.s3_off)
        result = node_thread_call(&first->thread, gateway_s3_on_loop, first);
    if (result < 0)
        return node_cannot_listen_at(result, &n->conf.s3, "for S3 clients", "--s3", p);
    return node_thread_call(&first->thread, gateway_discovery_on_loop, first);
}

/* ---- Stopping ---- */

static void gateway_server_stopped(struct node *n)
{
    if (--n->servers_left == 0)
        sem_post(&n->servers_stopped);
}

static void nbd_stopped_on_control(struct loop_msg *msg)
{
    gateway_server_stopped(container_of(msg, struct node, msg_nbd_stopped));
}

static void nvme_stopped_on_control(struct loop_msg *msg)
{
    gateway_server_stopped(container_of(msg, struct node, msg_nvme_stopped));
}

static void nfs_stopped_on_control(struct loop_msg *msg)
{
    gateway_server_stopped(container_of(msg, struct node, msg_nfs_stopped));
}

static void s3_stopped_on_control(struct loop_msg *msg)
{
    gateway_server_stopped(container_of(msg, struct node, msg_s3_stopped));
}

/* The servers that listen end the connections of the others, too. */
static int gateway_stop_on_loop(void *arg)
{
    struct gateway *g = arg;
    struct node *n = g->node;

    n->listen.is_stopped = true;
    if (g->nbd != NULL)
        nbd_server_stop(g->nbd, n->control.loop, &n->msg_nbd_stopped);
    if (g->nvme != NULL)
        nvme_server_stop(g->nvme, n->control.loop, &n->msg_nvme_stopped);
    if (g->nfs != NULL)
        nfs_server_stop(g->nfs, n->control.loop, &n->msg_nfs_stopped);
    if (g->s3 != NULL)
        s3_server_stop(g->s3, n->control.loop, &n->msg_s3_stopped);
    return 0;
}

void node_gateway_stop(struct node *n, uint32_t ms)
{
    if (n->gateways_count == 0)
        return;
    n->servers_left =
        (n->gateways[0].nbd != NULL ? 1u : 0u) + (n->gateways[0].nvme != NULL ? 1u : 0u) +
        (n->gateways[0].nfs != NULL ? 1u : 0u) + (n->gateways[0].s3 != NULL ? 1u : 0u);
    if (n->servers_left == 0)
        return;
    n->msg_nbd_stopped.run = nbd_stopped_on_control;
    n->msg_nvme_stopped.run = nvme_stopped_on_control;
    n->msg_nfs_stopped.run = nfs_stopped_on_control;
    n->msg_s3_stopped.run = s3_stopped_on_control;
    sem_init(&n->servers_stopped, 0, 0);
    node_thread_call(&n->gateways[0].thread, gateway_stop_on_loop, &n->gateways[0]);
    if (!node_sem_wait(&n->servers_stopped, ms))
        log_warn("node", "stopped although requests of clients were still in flight");
}

static void gateway_free(struct gateway *g)
{
    const struct gateway *first = &g->node->gateways[0];

    if (g->nfs != NULL && (g == first || first->nfs == NULL)) /* else it has gone with that one */
        nfs_server_close(g->nfs);
    if (g->nfs_backend.loop != NULL)
        nfs_volumes_backend_deinit(&g->nfs_backend);
    if (g->s3 != NULL)
        s3_server_close(g->s3);
    if (g->volume_calls != NULL)
        volumes_close(g->volume_calls);
    if (g->nvme_buffers.loop != NULL)
        gw_buffers_deinit(&g->nvme_buffers);
    client_net_close(&g->client);
}

void node_gateway_free(struct node *n)
{
    for (uint32_t i = 0; i < n->gateways_count; i++) {
        if (n->gateways[i].nbd != NULL)
            nbd_server_close(n->gateways[i].nbd);
        if (n->gateways[i].nvme != NULL)
            nvme_server_close(n->gateways[i].nvme);
    }
    nbd_tls_close(n->nbd_tls);
    for (uint32_t i = 0; i < n->gateways_count; i++)
        gateway_free(&n->gateways[i]);
    node_s3_free(n);
    node_fences_free(n);
    node_snapshots_free(n);
    node_usages_free(n);
    node_blanks_free(n);
}
