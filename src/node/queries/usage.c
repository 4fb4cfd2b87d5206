/*
 * Asks the OSDs, for the admin API, how many blocks each layer uses. A layer is the data written to
 * an image between two snapshots. The request comes from the control loop, and the first gateway's
 * cluster client carries it out.
 */

#include "node/internal.h"

#include <stdlib.h>

#include "base/pool.h"

struct usage_job {
    struct node *node;
    struct list link; /* in node.usages, on the gateway's loop */
    struct loop_msg msg;
    struct client_usage usage;
    struct admin_usage *admin; /* the control loop's */
};

static void usage_on_control(struct loop_msg *msg)
{
    struct usage_job *j = container_of(msg, struct usage_job, msg);
    struct admin_usage *u = j->admin;

    u->result = j->usage.result;
    free(j);
    u->done(u);
}

static void usage_on_done(struct client_usage *usage)
{
    struct usage_job *j = container_of(usage, struct usage_job, usage);

    list_remove(&j->link);
    j->msg.run = usage_on_control;
    loop_post(j->node->control.loop, &j->msg);
}

static void usage_on_gateway(struct loop_msg *msg)
{
    struct usage_job *j = container_of(msg, struct usage_job, msg);
    struct node *n = j->node;

    list_push(&n->usages, &j->link);
    j->usage = (struct client_usage){
        .layers = j->admin->layers,
        .blocks = j->admin->blocks,
        .count = j->admin->count,
        .deadline_ns = loop_now(n->gateways[0].thread.loop) + j->admin->timeout_ms * NS_PER_MS,
        .done = usage_on_done,
    };
    client_usage_start(n->gateways[0].client.client, &j->usage);
}

void node_image_usage(void *node, struct admin_usage *u)
{
    struct node *n = node;
    struct usage_job *j = mem_zalloc(sizeof(*j));

    j->node = n;
    j->admin = u;
    list_init(&j->link);
    j->msg.run = usage_on_gateway;
    loop_post(n->gateways[0].thread.loop, &j->msg);
}

void node_usages_free(struct node *n)
{
    struct list *link;

    while ((link = list_pop(&n->usages)) != NULL)
        free(container_of(link, struct usage_job, link));
}
