#include "io/aside.h"

#include <errno.h>

#include "base/mutant.h"
#include "io/filter.h"
#include "io/loop_internal.h"
#include "io/threads.h"

enum { IDLE_POLL_NS = 200000 };

/* ---- On the side loop ---- */

static void aside_on_side(struct loop_msg *msg)
{
    struct aside *a = container_of(msg, struct aside, msg);

    a->run(a);
}

static void aside_on_timer(struct loop_timer *t)
{
    struct aside *a = container_of(t, struct aside, timer);

    loop_wake(a->loop, &a->task);
}

static void aside_on_home(struct loop_msg *msg);

/* Without tasks, operations and timers, the side loop calls nobody. So the home may then take its files. */
static void aside_step(struct task *task)
{
    struct aside *a = container_of(task, struct aside, task);
    struct loop *side = a->loop;

    if (loop_has_tasks(side) || (side->backend->has_file_ops(side) && RULE(wait_for_ops_aside))) {
        loop_timer_start(side, &a->timer, loop_now(side) + IDLE_POLL_NS);
        return;
    }
    a->timers = side->timers;
    heap_init(&side->timers);
    a->msg.run = aside_on_home;
    loop_post(a->home, &a->msg);
}

void aside_end(struct aside *a)
{
    loop_wake(a->loop, &a->task);
}

/* ---- At home ---- */

static void aside_on_home(struct loop_msg *msg)
{
    struct aside *a = container_of(msg, struct aside, msg);
    struct loop *home = a->home, *side = a->loop;

    for (struct heap_node *n; (n = heap_min(&a->timers)) != NULL;) {
        heap_remove(&a->timers, n);
        if (RULE(timers_go_home))
            loop_timer_start(home, container_of(n, struct loop_timer, node), n->key);
    }
    heap_deinit(&a->timers);
    a->loop = NULL;
    a->done(a);
    if (!home->dead)
        home->backend->child_end(home, side);
}

int aside_start(struct aside *a, struct loop *home, const char *name)
{
    struct loop *side;

    check(a->run != NULL && a->done != NULL && a->loop == NULL);
    const int result =
        home->dead ? -ECANCELED : home->backend->child_start(home, name, true, &side);
    if (result < 0)
        return result;
    a->home = home;
    a->loop = side;
    task_init(&a->task, aside_step);
    loop_timer_init(&a->timer, aside_on_timer);
    a->msg.run = aside_on_side;
    loop_post(side, &a->msg);
    return 0;
}

void aside_bring_file(struct loop *home, struct loop_file *f)
{
    struct loop_file *raw = loop_file_raw(f);

    check(f->loop->backend == home->backend);
    home->backend->file_bring(home, raw);
    f->loop = raw->loop = home;
    if (f->filter != NULL)
        f->filter->loop = home;
}

void aside_dispose(struct loop *home, void *(*dispose)(void *arg), void *arg)
{
    if (home->dead || home->backend->is_simulated || threads_start_detached(dispose, arg, 0) != 0)
        dispose(arg);
}

void aside_deinit(struct aside *a)
{
    check(a->loop == NULL || a->home->dead);
    for (struct heap_node *n; (n = heap_min(&a->timers)) != NULL;)
        heap_remove(&a->timers, n);
    heap_deinit(&a->timers);
}
