/*
 * Fences an image for the admin API: ends an image epoch, so that every OSD refuses that epoch's
 * requests. The request comes from the control loop, and the first gateway's cluster client carries
 * it out.
 */

#include "node/internal.h"

#include <stdlib.h>
#include <string.h>

#include "base/pool.h"

struct fence_job {
    struct node *node;
    struct list link; /* in node.fences, on the gateway's loop */
    struct loop_msg msg;
    struct client_fence fence;
    struct admin_fence *admin; /* the control loop's */
};

static void fence_on_control(struct loop_msg *msg)
{
    struct fence_job *j = container_of(msg, struct fence_job, msg);
    struct admin_fence *f = j->admin;

    f->result = j->fence.result;
    f->epoch_next = j->fence.epoch_next;
    f->pgs_left = j->fence.pgs_left;
    free(j);
    f->done(f);
}

static void fence_on_done(struct client_fence *fence)
{
    struct fence_job *j = container_of(fence, struct fence_job, fence);

    list_remove(&j->link);
    j->msg.run = fence_on_control;
    loop_post(j->node->control.loop, &j->msg);
}

static void fence_on_gateway(struct loop_msg *msg)
{
    struct fence_job *j = container_of(msg, struct fence_job, msg);
    struct node *n = j->node;

    list_push(&n->fences, &j->link);
    j->fence.deadline_ns = loop_now(n->gateways[0].thread.loop) + j->admin->timeout_ms * NS_PER_MS;
    j->fence.done = fence_on_done;
    client_fence_start(n->gateways[0].client.client, &j->fence);
}

void node_image_fence(void *node, struct admin_fence *f)
{
    struct node *n = node;
    struct fence_job *j = mem_zalloc(sizeof(*j));

    j->node = n;
    j->admin = f;
    j->fence.image = f->image;
    j->fence.epoch = f->epoch;
    j->fence.drains = f->drains;
    memcpy(j->fence.request_id, f->request_id, sizeof(j->fence.request_id));
    list_init(&j->link);
    j->msg.run = fence_on_gateway;
    loop_post(n->gateways[0].thread.loop, &j->msg);
}

void node_fences_free(struct node *n)
{
    struct list *link;

    while ((link = list_pop(&n->fences)) != NULL)
        free(container_of(link, struct fence_job, link));
}
