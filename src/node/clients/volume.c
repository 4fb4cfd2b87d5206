#include "node/internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "io/cgroup.h"
#include "io/wait.h"

/* ---- Loops ---- */

/* As many as the gateways have, up to a limit. */
int node_volumes_start_threads(struct node *n)
{
    for (uint32_t i = 0; i < n->gateways_count && i < OWNERS_LOOPS_MAX; i++) {
        struct volumes_loop *v = &n->volumes[i];
        v->node = n;
        snprintf(v->name, sizeof(v->name), i == 0 ? "volumes" : "volumes.%u", i);
        int result = node_thread_start(&v->thread, n->conf.io, 1024, 0, v->name);
        if (result < 0)
            return result;
        n->volumes_count++;
    }
    return 0;
}

void node_volumes_end_threads(struct node *n)
{
    for (uint32_t i = 0; i < n->volumes_count; i++)
        node_thread_stop(&n->volumes[i].thread);
}

void node_volumes_destroy_threads(struct node *n)
{
    for (uint32_t i = 0; i < n->volumes_count; i++)
        node_thread_destroy(&n->volumes[i].thread);
}

void node_volumes_link(struct node *n, net_endpoint peer, struct net *to)
{
    for (uint32_t i = 0; i < n->volumes_count; i++)
        node_link(&n->volumes[i].thread, n->volumes[i].client.net, peer, to);
}

/* ---- Starting ---- */

static void volumes_handle(void *arg, struct rpc_request *req)
{
    struct volumes_loop *v = container_of(arg, struct volumes_loop, client);
    if (v->owners != NULL)
        owners_handle(v->owners, req);
    else
        rpc_reply_status(req, -EAGAIN);
}

/* To the rest of the cluster, the first loop is the node's volumes. The others are clients, numbered
 * as the gateways' are, and after them. */
static net_endpoint volumes_endpoint(const struct node *n, uint32_t index)
{
    return index == 0 ? net_endpoint_make(NET_VOLUMES, n->identity.node)
                      : node_client_endpoint(n, NODE_GATEWAYS_MAX + index);
}

static int volumes_open_on_loop(void *arg)
{
    struct volumes_loop *v = arg;
    struct node *n = v->node;
    const uint32_t index = (uint32_t)(v - n->volumes);
    struct net_config net = {.loop = v->thread.loop,
                             .identity = n->net_identity,
                             .self = volumes_endpoint(n, index),
                             .incarnation = n->incarnation,
                             .requests_max = OWNERS_NET_REQUESTS,
                             .handle = index == 0 ? volumes_handle : NULL};
    int result = client_net_open(&v->client, &net, meta_access(n->meta), n->identity.node);
    if (result < 0)
        return result;
    v->keys = n->rotation.keys; /* main changes those, and waits for this call */
    struct owners_config owners = {.loop = v->thread.loop,
                                   .keys = &v->keys,
                                   .client = v->client.client,
                                   .meta = meta_access(n->meta),
                                   .node = n->identity.node,
                                   .net = v->client.net,
                                   .host_memory = cgroup_limit_memory(node_host_memory()),
                                   .index = index,
                                   .others_count = n->volumes_count - 1};
    for (uint32_t i = 1; index == 0 && i < n->volumes_count; i++)
        owners.others[i - 1] = n->volumes[i].owners;
    return owners_open(&owners, &v->owners);
}

static int volumes_enter_on_control(void *arg)
{
    struct node *n = arg;
    n->volumes_route = n->volumes[0].client.net;
    return 0;
}

int node_volumes_start(struct node *n, struct problem *p)
{
    int result = 0;

    for (uint32_t i = n->volumes_count; i-- > 0 && result == 0;)
        result = node_thread_call(&n->volumes[i].thread, volumes_open_on_loop, &n->volumes[i]);
    if (result < 0) {
        problem_set(p, PROBLEM_FAILED, "volumes_failed", "volumes cannot be served");
        problem_why(p, "%s", strerror(-result));
        return -1;
    }
    node_gateways_link(n, net_endpoint_make(NET_VOLUMES, n->identity.node),
                       n->volumes[0].client.net);
    node_thread_call(&n->control, volumes_enter_on_control, n);
    return 0;
}

/* ---- Stopping ---- */

static int volumes_finish_on_loop(void *arg)
{
    struct node *n = arg;
    return owners_finish(n->volumes[0].owners);
}

void node_volumes_stop(struct node *n, uint32_t ms)
{
    const struct poller poller = poller_start(10, ms);
    if (n->volumes[0].owners == NULL)
        return;
    while (!node_thread_call(&n->volumes[0].thread, volumes_finish_on_loop, n)) {
        if (!poller_wait(&poller)) {
            log_warn("volume", "stopped although requests were still in flight");
            return;
        }
    }
}

/* The first loop comes last: the threads of the others may still read a request, which is its own
 * and its net's. */
void node_volumes_free(struct node *n)
{
    for (uint32_t i = n->volumes_count; i-- > 0;) {
        struct volumes_loop *v = &n->volumes[i];
        if (v->client.client != NULL) /* first: it lets go of fences, whose memory is the owners' */
            client_close(v->client.client);
        v->client.client = NULL;
        if (v->owners != NULL)
            owners_close(v->owners);
        client_net_close(&v->client);
    }
}
