/* Carries requests from the admin API to the owners of volumes. They are made as gateways make
 * them, on the gateways' loop. */

#include "node/internal.h"

static void ask_on_control(struct loop_msg *msg)
{
    struct admin_ask *q = container_of(msg, struct admin_ask, msg);

    q->done(q);
}

static void ask_on_call(struct volume_call *call)
{
    struct admin_ask *q = container_of(call, struct admin_ask, call);
    struct node *n = q->node;

    q->msg.run = ask_on_control;
    loop_post(n->control.loop, &q->msg);
}

static void ask_on_gateway(struct loop_msg *msg)
{
    struct admin_ask *q = container_of(msg, struct admin_ask, msg);
    struct node *n = q->node;

    q->call.deadline_ns = loop_now(n->gateways[0].thread.loop) + q->timeout_ms * NS_PER_MS;
    q->call.done = ask_on_call;
    volume_call_start(n->gateways[0].volume_calls, &q->call);
}

void node_volume_ask(void *node, struct admin_ask *q)
{
    struct node *n = node;

    q->node = n;
    q->msg.run = ask_on_gateway;
    loop_post(n->gateways[0].thread.loop, &q->msg);
}
