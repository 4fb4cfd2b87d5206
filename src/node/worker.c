/*
 * The node's worker thread, which runs tasks that may block for long, such as adding a disk, one at
 * a time.
 */

#include "node/internal.h"

#include <string.h>

#include "host/setup.h"

static void *worker_main(void *arg)
{
    struct node_job *j = arg;
    struct node *n = j->node;
    int result = loop_create(&j->loop, n->conf.io, 16);
    if (result < 0) {
        setup_no_loop(n->conf.io, result, &j->problem);
    } else {
        j->run(j);
        loop_destroy(j->loop);
    }
    loop_post(n->control.loop, &n->msg_worker_done);
    return NULL;
}

static void worker_begin(struct node *n)
{
    struct node_job *j = container_of(n->jobs.next, struct node_job, link);
    int result = pthread_create(&n->worker, NULL, worker_main, j);
    n->worker_started = result == 0;
    if (result == 0)
        return;
    problem_set(&j->problem, PROBLEM_FAILED, "no_thread",
                "the system refuses to start a thread: %s", strerror(result));
    loop_post(n->control.loop, &n->msg_worker_done);
}

static void worker_on_done(struct loop_msg *msg)
{
    struct node *n = container_of(msg, struct node, msg_worker_done);
    struct node_job *j = container_of(list_pop(&n->jobs), struct node_job, link);
    if (n->worker_started)
        pthread_join(n->worker, NULL);
    if (!list_empty(&n->jobs))
        worker_begin(n);
    j->done(j);
}

void node_job_start(struct node *n, struct node_job *j)
{
    bool is_first = list_empty(&n->jobs);
    j->node = n;
    list_init(&j->link);
    list_push(&n->jobs, &j->link);
    n->msg_worker_done.run = worker_on_done;
    if (is_first)
        worker_begin(n);
}
