/*
 * Checks for the admin API whether an image holds any data. The request comes from the control
 * loop, and the first gateway's cluster client answers it from the extents that the primary OSDs
 * report. That is as reliable as reading the whole image.
 *
 *   LOOK (for a current map) --> EXTENTS (of each range, until one has data) --> answered
 *
 * A client's op cannot be cancelled, so a job that has timed out stays until its op ends.
 */

#include "node/internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/pool.h"

enum { BLANK_JOBS_MAX = 64, BLANK_MS = 8000 };

struct blank_job {
    struct node *node;
    struct admin_blank *ask; /* NULL once answered */
    struct list link;        /* in node.blanks */
    struct task task;
    struct loop_timer timer;
    struct client_look look;
    struct client_op op; /* without a handle during LOOK */
};

static void blank_on_control(struct loop_msg *msg)
{
    struct admin_blank *ask = container_of(msg, struct admin_blank, msg);

    ask->done(ask);
}

static void blank_answer(struct blank_job *j, int result)
{
    if (j->ask == NULL)
        return;
    j->ask->result = result;
    j->ask->msg.run = blank_on_control;
    loop_post(j->node->control.loop, &j->ask->msg);
    j->ask = NULL;
}

static void blank_free(struct blank_job *j)
{
    free(j->op.buf);
    free(j);
}

static void blank_end(struct blank_job *j, int result)
{
    blank_answer(j, result);
    loop_timer_stop(j->node->gateways[0].thread.loop, &j->timer);
    if (j->op.handle != NULL)
        client_handle_close(j->op.handle);
    list_remove(&j->link);
    blank_free(j);
}

static void blank_on_timer(struct loop_timer *t)
{
    blank_answer(container_of(t, struct blank_job, timer), -ETIMEDOUT);
}

static void blank_on_look(struct client_look *look)
{
    struct blank_job *j = container_of(look, struct blank_job, look);

    loop_wake(j->node->gateways[0].thread.loop, &j->task);
}

static void blank_on_extents(struct client_op *op)
{
    struct blank_job *j = container_of(op, struct blank_job, op);

    loop_wake(j->node->gateways[0].thread.loop, &j->task);
}

static int blank_open(struct blank_job *j, struct client *c)
{
    if (!client_look_was_answered(&j->look) || client_map(c) == NULL)
        return -ETIMEDOUT;
    const struct map_image *i = map_image(client_map(c), j->ask->image);
    if (i != NULL && !map_pool_is_served(client_map(c), i->pool))
        return -EAGAIN;
    return client_moment_open(c, j->ask->image, 0, &j->op.handle);
}

static int blank_judge(const struct client_op *op)
{
    for (uint64_t at = op->offset; op->result == 0 && at < op->offset + op->len;) {
        const struct client_extent run = client_extents_next(op, at);
        if (run.has_data)
            return -ENOTEMPTY;
        at += run.len;
    }
    return op->result;
}

static void blank_step(struct task *task)
{
    struct blank_job *j = container_of(task, struct blank_job, task);
    struct client *c = j->node->gateways[0].client.client;
    const int result = j->ask == NULL         ? -ETIMEDOUT
                       : j->op.handle == NULL ? blank_open(j, c)
                                              : blank_judge(&j->op);
    struct client_handle *h = j->op.handle;
    const uint64_t at = j->op.offset + j->op.len;

    if (result < 0 || at >= client_handle_size(h)) {
        blank_end(j, result);
        return;
    }
    const uint64_t left = client_handle_size(h) - at;
    free(j->op.buf);
    j->op = (struct client_op){.kind = CLIENT_EXTENTS,
                               .handle = h,
                               .offset = at,
                               .len = left < CLIENT_EXTENTS_MAX ? left : CLIENT_EXTENTS_MAX,
                               .reach = left,
                               .done = blank_on_extents};
    j->op.buf = mem_zalloc(client_extents_size(h, at, j->op.len));
    client_op_start(c, &j->op);
}

static void blank_on_gateway(struct loop_msg *msg)
{
    struct admin_blank *ask = container_of(msg, struct admin_blank, msg);
    struct node *n = ask->node;
    struct blank_job *j = mem_zalloc(sizeof(*j));
    const uint64_t deadline_ns = loop_now(n->gateways[0].thread.loop) + BLANK_MS * NS_PER_MS;
    uint32_t count = 0;

    j->node = n;
    j->ask = ask;
    j->look.done = blank_on_look;
    list_init(&j->link);
    task_init(&j->task, blank_step);
    loop_timer_init(&j->timer, blank_on_timer);
    list_for_each (link, &n->blanks)
        count++;
    if (count == BLANK_JOBS_MAX) {
        blank_end(j, -EAGAIN);
        return;
    }
    list_push(&n->blanks, &j->link);
    loop_timer_start(n->gateways[0].thread.loop, &j->timer, deadline_ns);
    client_look_start(n->gateways[0].client.client, &j->look, deadline_ns);
}

void node_image_blank(void *node, struct admin_blank *ask)
{
    struct node *n = node;

    ask->node = n;
    ask->msg.run = blank_on_gateway;
    loop_post(n->gateways[0].thread.loop, &ask->msg);
}

void node_blanks_free(struct node *n)
{
    struct list *link;

    while ((link = list_pop(&n->blanks)) != NULL)
        blank_free(container_of(link, struct blank_job, link));
}
