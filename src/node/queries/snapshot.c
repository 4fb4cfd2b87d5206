/*
 * Takes snapshots for the admin API. The request comes from the control loop, and the first
 * gateway's cluster client carries it out.
 */

#include "node/internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/pool.h"
#include "base/text.h"

struct snapshot_job {
    struct node *node;
    struct list link; /* in node.snapshots, on the gateway's loop */
    struct loop_msg msg;
    struct client_snapshot snapshot;
    struct admin_snapshot *admin; /* the control loop's */
};

static void snapshot_on_control(struct loop_msg *msg)
{
    struct snapshot_job *j = container_of(msg, struct snapshot_job, msg);
    struct admin_snapshot *s = j->admin;

    s->result = j->snapshot.result;
    s->reason = j->snapshot.reason;
    s->cloned = j->snapshot.cloned;
    str_copy(s->message, sizeof(s->message), j->snapshot.message);
    free(j);
    s->done(s);
}

static void snapshot_on_done(struct client_snapshot *snapshot)
{
    struct snapshot_job *j = container_of(snapshot, struct snapshot_job, snapshot);

    list_remove(&j->link);
    j->msg.run = snapshot_on_control;
    loop_post(j->node->control.loop, &j->msg);
}

static void snapshot_on_gateway(struct loop_msg *msg)
{
    struct snapshot_job *j = container_of(msg, struct snapshot_job, msg);
    struct node *n = j->node;

    list_push(&n->snapshots, &j->link);
    j->snapshot = (struct client_snapshot){
        .name = j->admin->name,
        .images = j->admin->images,
        .clone = j->admin->clone,
        .origin = j->admin->origin,
        .deadline_ns = loop_now(n->gateways[0].thread.loop) + j->admin->timeout_ms * NS_PER_MS,
        .done = snapshot_on_done,
    };
    client_snapshot_start(n->gateways[0].client.client, &j->snapshot);
}

void node_image_snapshot(void *node, struct admin_snapshot *s)
{
    struct node *n = node;
    struct snapshot_job *j = mem_zalloc(sizeof(*j));

    j->node = n;
    j->admin = s;
    list_init(&j->link);
    j->msg.run = snapshot_on_gateway;
    loop_post(n->gateways[0].thread.loop, &j->msg);
}

void node_snapshots_free(struct node *n)
{
    struct list *link;

    while ((link = list_pop(&n->snapshots)) != NULL)
        free(container_of(link, struct snapshot_job, link));
}
