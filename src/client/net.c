#include "client/net.h"

#include <errno.h>

#include "client/internal.h"

static int on_resolve(void *arg, net_endpoint peer, struct loop_addr *out)
{
    struct client_net *n = arg;
    int error = n->client != NULL ? client_resolve(n->client, peer, out) : -ENOENT;

    return error != 0 && n->remote != NULL ? meta_remote_resolve(n->remote, peer, out) : error;
}

static void refuse_request(void *arg, struct rpc_request *req)
{
    (void)arg;
    rpc_reply_status(req, -EINVAL);
}

static void on_peer_lost(void *arg, net_endpoint peer, uint32_t incarnation, int why)
{
    struct client_net *n = arg;

    if (n->client != NULL)
        client_peer_lost(n->client, peer, incarnation, why);
}

static int create_net(struct client_net *n, const struct net_config *config)
{
    struct net_config own = *config;

    *n = (struct client_net){0};
    own.resolve = on_resolve;
    own.peer_lost = on_peer_lost;
    own.arg = n;
    if (own.handle == NULL)
        own.handle = refuse_request;
    return net_create(&own, &n->net);
}

static int open_client(struct client_net *n, struct loop *loop, struct meta_access *meta,
                       uint32_t node, uint32_t home)
{
    const struct client_config client = {
        .loop = loop, .net = n->net, .meta = meta, .node = node, .home = home};

    return client_open(&client, &n->client);
}

int client_net_open(struct client_net *n, const struct net_config *config, struct meta_access *meta,
                    uint32_t node)
{
    int error = create_net(n, config);

    return error != 0 ? error : open_client(n, config->loop, meta, node, node);
}

int client_net_open_remote(struct client_net *n, const struct net_config *config,
                           const struct loop_addr *contacts, uint32_t contacts_count, uint32_t home)
{
    int error = create_net(n, config);

    if (error != 0)
        return error;
    const struct meta_remote_config remote = {.loop = config->loop,
                                              .net = n->net,
                                              .contacts = contacts,
                                              .contacts_count = contacts_count};
    error = meta_remote_open(&remote, &n->remote);
    return error != 0 ? error
                      : open_client(n, config->loop, meta_remote_access(n->remote), 0, home);
}

/* Several threads complete more parts in the same time, so more have to be in flight. */
void client_use_relays(struct client *c, const struct relay_config *config)
{
    if (config->count == 0)
        return;
    relays_open(c->config.net, config);
    c->offer = relay_offer;
    c->offer_bytes_min = CLIENT_OFFER_BYTES;
    client_set_parts_max(c, CLIENT_PARTS_LENDING);
}

void client_net_close(struct client_net *n)
{
    if (n->remote != NULL)
        meta_remote_close(n->remote); /* first: it may hold a call of the client */
    if (n->client != NULL)
        client_close(n->client);
    if (n->net != NULL)
        net_destroy(n->net);
    *n = (struct client_net){0};
}
