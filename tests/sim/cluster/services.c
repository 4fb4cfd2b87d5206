#include "tests/sim/cluster/services.h"

#include <errno.h>
#include <stdlib.h>

#include "base/pool.h"
#include "gw/nbd/nbd.h"
#include "gw/nfs/nfs.h"
#include "gw/nvme/nvme.h"
#include "volume/owner.h"
#include "volume/volume.h"

static int volumes_resolve(void *arg, net_endpoint e, struct loop_addr *out)
{
    struct cluster_node *n = arg;

    return n->volumes_client != NULL ? client_resolve(n->volumes_client, e, out) : -ENOENT;
}

static void volumes_handle(void *arg, struct rpc_request *req)
{
    struct cluster_node *n = arg;

    if (n->owners != NULL)
        owners_handle(n->owners, req);
    else
        rpc_reply_status(req, -EAGAIN);
}

static void volumes_peer_lost(void *arg, net_endpoint e, uint32_t incarnation, int why)
{
    struct cluster_node *n = arg;

    if (n->volumes_client != NULL)
        client_peer_lost(n->volumes_client, e, incarnation, why);
}

static void volumes_make_net(struct cluster_node *n)
{
    struct net_config config = {
        .loop = n->volumes_loop,
        .identity = cluster_identity(n),
        .self = net_endpoint_make(NET_VOLUMES, n->id),
        .incarnation = n->starts,
        .data_buffers = CLUSTER_BUFFERS,
        .resolve = volumes_resolve,
        .handle = volumes_handle,
        .peer_lost = volumes_peer_lost,
        .arg = n,
    };

    check(net_create(&config, &n->volumes_net) == 0);
    net_link(n->client_net, config.self, n->volumes_net);
}

/* ---- Volumes ---- */

static void volumes_start(struct cluster_node *n)
{
    n->volumes_loop = sim_loop_create(n->host);
    sim_loop_set_client(n->volumes_loop);
    volumes_make_net(n);

    struct client_config client = {
        .loop = n->volumes_loop,
        .net = n->volumes_net,
        .meta = meta_access(n->meta),
        .node = n->id,
        .home = n->id,
    };
    check(client_open(&client, &n->volumes_client) == 0);

    struct owners_config owners = {
        .loop = n->volumes_loop,
        .client = n->volumes_client,
        .meta = client.meta,
        .node = n->id,
        .net = n->volumes_net,
        .cache_bytes = n->cluster->options.volume_cache,
    };
    check(owners_open(&owners, &n->owners) == 0);

    struct volumes_config volumes = {
        .loop = n->client_loop,
        .net = n->client_net,
        .client = n->client,
        .meta = client.meta,
    };
    check(volumes_open(&volumes, &n->volumes) == 0);
}

static void volumes_end(struct cluster_node *n)
{
    if (n->volumes_loop == NULL)
        return;
    client_close(n->volumes_client); /* first: it lets go of fences, whose memory is the owners' */
    owners_close(n->owners);
    volumes_close(n->volumes);
    net_destroy(n->volumes_net);
    loop_destroy(n->volumes_loop);
    n->owners = NULL;
    n->volumes_client = NULL;
    n->volumes = NULL;
    n->volumes_net = NULL;
    n->volumes_loop = NULL;
}

/* ---- Block devices ---- */

static void gateway_start(struct cluster_node *n)
{
    struct nbd_images_backend *backend = mem_zalloc(sizeof(*backend));
    struct nbd_server_config config = {
        .loop = n->client_loop,
        .backend = &backend->base,
        .connections_max = 32,
        .memory_max = 1 << 20,
    };
    struct loop_addr bound;

    nbd_images_backend_init(backend, n->client);
    sim_host_addr(n->host, SERVICES_NBD_PORT, &config.listen);
    check(nbd_server_create(&config, &n->nbd, &bound) == 0);
    n->nbd_backend = backend;
}

static void gateway_end(struct cluster_node *n)
{
    if (n->nbd == NULL)
        return;
    nbd_server_close(n->nbd);
    free(n->nbd_backend);
    n->nbd = NULL;
    n->nbd_backend = NULL;
}

static void nvme_start(struct cluster_node *n)
{
    struct loop_addr portal;
    const struct nvme_server_config config = {.loop = n->client_loop,
                                              .client = n->client,
                                              .buffers = mem_zalloc(sizeof(struct gw_buffers)),
                                              .node = n->id,
                                              .version = "sim",
                                              .listen = &portal};

    n->nvme_buffers = config.buffers;
    gw_block_buffers_init(config.buffers, config.loop, 1, 1);
    sim_host_addr(n->host, SERVICES_NVME_PORT, &portal);
    check(nvme_server_create(&config, &n->nvme) == 0);
}

static void nvme_end(struct cluster_node *n)
{
    if (n->nvme == NULL)
        return;
    nvme_server_close(n->nvme);
    gw_buffers_deinit(n->nvme_buffers);
    free(n->nvme_buffers);
    n->nvme = NULL;
}

/* ---- NFS ---- */

static void nfs_start(struct cluster_node *n)
{
    struct nfs_volumes_backend *backend = mem_zalloc(sizeof(*backend));
    struct nfs_server_config config = {
        .loop = n->client_loop, .backend = &backend->base, .connections_max = 64, .memory_max = 1};
    struct loop_addr bound;

    nfs_volumes_backend_init(backend, n->client_loop, n->client, n->volumes);
    sim_host_addr(n->host, SERVICES_NFS_PORT, &config.listen);
    check(nfs_server_create(&config, &n->nfs, &bound) == 0);
    n->nfs_backend = backend;
}

static void nfs_end(struct cluster_node *n)
{
    if (n->nfs == NULL)
        return;
    nfs_server_close(n->nfs);
    nfs_volumes_backend_deinit(n->nfs_backend);
    free(n->nfs_backend);
    n->nfs = NULL;
    n->nfs_backend = NULL;
}

/* ---- All of them ---- */

void services_open(struct cluster_node *n)
{
    if (n->cluster->options.volumes)
        volumes_start(n);
    if (n->cluster->options.gateways)
        gateway_start(n);
    if (n->cluster->options.nfs)
        nfs_start(n);
    if (n->cluster->options.nvme)
        nvme_start(n);
}

void services_close(struct cluster_node *n)
{
    nfs_end(n);
    nvme_end(n);
    gateway_end(n);
    volumes_end(n);
}
