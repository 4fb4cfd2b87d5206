/*
 * The loops of the S3 gateway. They serve nothing else, so that S3's parsing, hashing and TLS never
 * delay a block request. Each is a client of the cluster, as a gateway loop is.
 */

#include "node/internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/pool.h"
#include "net/relay.h"

/* ---- Loops ---- */

int node_s3_start_threads(struct node *n)
{
    const uint32_t wanted =
        MIN(n->conf.s3_workers != 0 ? n->conf.s3_workers : n->gateways_count, S3_LOOPS_MAX);

    if (n->conf.s3_off)
        return 0;
    n->s3_loops = mem_zalloc(wanted * sizeof(*n->s3_loops));
    for (uint32_t i = 0; i < wanted; i++) {
        struct node_s3_loop *l = &n->s3_loops[i];
        l->node = n;
        snprintf(l->name, sizeof(l->name), i == 0 ? "s3" : "s3.%u", i);
        int result = node_thread_start(&l->thread, n->conf.io, 1024, 0, l->name);
        if (result < 0)
            return result;
        n->s3_loops_count++;
    }
    return 0;
}

void node_s3_end_threads(struct node *n)
{
    for (uint32_t i = 0; i < n->s3_loops_count; i++)
        node_thread_stop(&n->s3_loops[i].thread);
}

void node_s3_destroy_threads(struct node *n)
{
    for (uint32_t i = 0; i < n->s3_loops_count; i++)
        node_thread_destroy(&n->s3_loops[i].thread);
    free(n->s3_loops);
}

void node_s3_link(struct node *n, net_endpoint peer, struct net *to)
{
    for (uint32_t i = 0; i < n->s3_loops_count; i++)
        node_link(&n->s3_loops[i].thread, n->s3_loops[i].client.net, peer, to);
}

/* ---- Starting ---- */

/* They are each other's network loops. All their nets exist before the server takes a request. */
static struct net *s3_sibling(void *arg, uint32_t index)
{
    const struct node_s3_loop *l = arg;
    const struct node *n = l->node;

    return n->s3_loops[((uint32_t)(l - n->s3_loops) + 1 + index) % n->s3_loops_count].client.net;
}

struct s3_opening {
    struct node_s3_loop *loop;
    struct relay_config relays;
};

/* As clients, they are numbered after the loops of the gateways and of the volumes. */
static int s3_client_on_loop(void *arg)
{
    struct s3_opening *o = arg;
    struct node_s3_loop *l = o->loop;
    struct node *n = l->node;
    const uint32_t number = NODE_GATEWAYS_MAX + OWNERS_LOOPS_MAX + (uint32_t)(l - n->s3_loops);

    o->relays.arg = l;
    const int result =
        node_client_open(n, l->thread.loop, number, &o->relays, &l->client, &l->volume_calls);
    if (result == 0)
        s3_volumes_backend_init(&l->backend, l->thread.loop, l->client.client, l->volume_calls,
                                meta_access(n->meta), &n->rotation.keys);
    return result;
}

int node_s3_start_clients(struct node *n, const struct relay_config *relays)
{
    struct s3_opening o = {.relays = *relays};
    int result = 0;

    o.relays.sibling = s3_sibling;
    for (uint32_t i = 0; i < n->s3_loops_count && result == 0; i++) {
        o.loop = &n->s3_loops[i];
        o.relays.count = MIN(relays->count, n->s3_loops_count - 1);
        result = node_thread_call(&o.loop->thread, s3_client_on_loop, &o);
    }
    return result;
}

int node_s3_listen(struct node *n, struct s3_server **out)
{
    struct loop_addr bound;
    struct s3_server_config s3 = {.loops_count = n->s3_loops_count,
                                  .listen = n->conf.s3,
                                  .is_https = n->conf.s3_tls,
                                  .is_private = n->conf.s3_private,
                                  .domains = n->conf.s3_domains};

    uuid_encode(n->identity.cluster, s3.cluster);
    for (uint32_t i = 0; i < n->s3_loops_count; i++)
        s3.loops[i] = (struct s3_loop){n->s3_loops[i].thread.loop, &n->s3_loops[i].backend.base};
    return s3_server_create(&s3, out, &bound);
}

/* ---- Stopping ---- */

void node_s3_free(struct node *n)
{
    for (uint32_t i = 0; i < n->s3_loops_count; i++) {
        struct node_s3_loop *l = &n->s3_loops[i];
        if (l->volume_calls != NULL)
            volumes_close(l->volume_calls);
        client_net_close(&l->client);
        s3_volumes_backend_deinit(&l->backend);
    }
}
