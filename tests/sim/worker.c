/*
 * io/worker.h without threads, in place of io/worker.c. A simulated loop waits for its worker anyway, so
 * the two can take turns on one thread, which spares the kernel's scheduler. The run is the same.
 * ASan and TSan cannot follow a change of stacks, so their builds have the threads.
 */

#include "io/worker.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>

#include "base/pool.h"
#include "io/loop_internal.h"
#include "tests/sim/memory.h"

#ifndef MEMORY_IS_SANITIZED

enum { STACK_BYTES = 8 << 20, GUARD_BYTES = 64 << 10 };

struct worker {
    struct loop *loop;
    ucontext_t own, of_loop;
    void *stack;
    struct list jobs; /* that have not begun */
    bool has_job;     /* one has begun and not ended */
    bool is_ending;
};

static struct worker *roused; /* makecontext() passes no pointers */

/* ---- The worker's side ---- */

static void worker_rest(struct worker *w)
{
    check(swapcontext(&w->own, &w->of_loop) == 0);
}

static void job_on_done(struct loop_msg *msg)
{
    struct worker_job *job = container_of(msg, struct worker_job, msg);

    job->done(job);
}

static void worker_main(void)
{
    for (struct worker *w = roused;; worker_rest(w)) {
        while (!w->is_ending && !list_empty(&w->jobs)) {
            struct worker_job *job = container_of(list_pop(&w->jobs), struct worker_job, link);
            w->has_job = true;
            job->run(job);
            w->has_job = false;
            job->msg.run = job_on_done;
            loop_post(w->loop, &job->msg);
        }
    }
}

static void ask_on_loop(struct loop_msg *msg)
{
    struct worker_ask *ask = container_of(msg, struct worker_ask, msg);

    ask->start(ask);
}

int worker_ask(struct worker *w, struct worker_ask *ask)
{
    ask->worker = w;
    ask->answered = false;
    ask->msg.run = ask_on_loop;
    if (!w->is_ending)
        loop_post(w->loop, &ask->msg);
    while (!ask->answered && !w->is_ending)
        worker_rest(w);
    return ask->answered ? 0 : -ECANCELED;
}

/* ---- The loop's side ---- */

static void worker_rouse(struct worker *w)
{
    roused = w;
    check(swapcontext(&w->of_loop, &w->own) == 0);
}

void worker_answer(struct worker_ask *ask)
{
    ask->answered = true;
    worker_rouse(ask->worker);
}

void worker_start(struct worker *w, struct worker_job *job)
{
    check(job->run != NULL && job->done != NULL);

    list_init(&job->link);
    list_push(&w->jobs, &job->link);
    if (!w->has_job)
        worker_rouse(w);
}

int worker_create(struct loop *loop, const char *name, struct worker **out)
{
    struct worker *w = mem_zalloc(sizeof(*w));

    (void)name;
    check(loop->backend->is_simulated);
    w->loop = loop;
    list_init(&w->jobs);
    w->stack = mmap(NULL, STACK_BYTES, PROT_READ | PROT_WRITE,
                    MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    check(w->stack != MAP_FAILED && mprotect(w->stack, GUARD_BYTES, PROT_NONE) == 0);
    check(getcontext(&w->own) == 0);
    w->own.uc_stack = (stack_t){.ss_sp = w->stack, .ss_size = STACK_BYTES};
    makecontext(&w->own, worker_main, 0);
    *out = w;
    return 0;
}

void worker_destroy(struct worker *w)
{
    check(w->loop->dead || (!w->has_job && list_empty(&w->jobs)));
    w->is_ending = true;
    if (w->has_job)
        worker_rouse(w);
    munmap(w->stack, STACK_BYTES);
    free(w);
}

#endif
