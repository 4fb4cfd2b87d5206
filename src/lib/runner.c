/*
 * Runs libskerry's event loop, in one of two modes: on a thread of the library, or embedded in the
 * application's event loop (SKERRY_CALLER_LOOP).
 *
 * The other files do not know the mode. They post messages to the loop, and wait for semaphores that
 * it posts. An embedded loop is run by skerry_run(), and by every thread that waits for it. They take
 * turns under `loop_lock`, which is never held while sleeping or during the application's callbacks.
 */

#include "lib/internal.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "io/embed.h"

enum {
    ENTRIES = 8, /* the size of the kernel's queue for file I/O, which the library does not use */
    WAIT_MS = 1,
};

/* ---- Signalling finished requests ---- */

/* Signals the eventfd once for all requests that finish together. It runs without the lock, which
 * the woken thread needs at once. */
static void announce_step(struct task *task)
{
    eventfd_write(container_of(task, struct skerry, announce)->fd, 1);
}

void lib_runner_announce(struct skerry *s)
{
    if (!s->is_embedded)
        loop_wake(s->thread.loop, &s->announce);
}

/* ---- Running an embedded loop ---- */

void lib_runner_resume(struct skerry *s)
{
    pthread_mutex_lock(&s->loop_lock);
    loop_resume(s->thread.loop);
    pthread_mutex_unlock(&s->loop_lock);
}

/* A loop that is not paused reports no messages or timers. Yet a callback may start a request and
 * poll for it, and so may another thread meanwhile. */
void lib_runner_begin_callbacks(struct skerry *s)
{
    loop_nudge(s->thread.loop);
}

void lib_runner_end_callbacks(struct skerry *s)
{
    pthread_mutex_lock(&s->loop_lock);
    loop_clear_nudge(s->thread.loop);
    pthread_mutex_unlock(&s->loop_lock);
}

bool lib_runner_pause(struct skerry *s)
{
    pthread_mutex_lock(&s->loop_lock);
    loop_pause(s->thread.loop);
    pthread_mutex_unlock(&s->loop_lock);

    pthread_mutex_lock(&s->lock);
    const bool has_ready = !list_empty(&s->ready);
    pthread_mutex_unlock(&s->lock);
    if (has_ready)
        loop_nudge(s->thread.loop);
    return has_ready;
}

/* ---- Waiting for the loop ---- */

/* This cannot rely on the descriptor alone. Another thread may take the awaited event from it, and
 * while finished requests wait for skerry_run(), it is always readable. */
static void run_until_posted(struct skerry *s, sem_t *done)
{
    for (;;) {
        lib_runner_resume(s);
        const bool has_ready = lib_runner_pause(s);
        if (sem_trywait(done) == 0)
            return;
        poll(&(struct pollfd){.fd = has_ready ? -1 : s->fd, .events = POLLIN}, 1, WAIT_MS);
    }
}

void lib_wait(struct skerry *s, sem_t *done)
{
    if (s->is_embedded) {
        run_until_posted(s, done);
    } else {
        while (sem_wait(done) < 0)
            check(errno == EINTR);
    }
    sem_destroy(done);
}

struct call {
    struct loop_msg msg;
    int (*fn)(void *arg);
    void *arg;
    int result;
    sem_t done;
};

static void call_on_loop(struct loop_msg *msg)
{
    struct call *c = container_of(msg, struct call, msg);

    c->result = c->fn(c->arg);
    sem_post(&c->done);
}

int lib_call(struct skerry *s, int (*fn)(void *arg), void *arg)
{
    struct call c = {.msg.run = call_on_loop, .fn = fn, .arg = arg};

    sem_init(&c.done, 0, 0);
    loop_post(s->thread.loop, &c.msg);
    lib_wait(s, &c.done);
    return c.result;
}

/* ---- Start and stop ---- */

struct start {
    struct skerry *s;
    int error;
};

static void *start_main(void *arg)
{
    struct start *t = arg;

    t->error = node_thread_start(&t->s->thread, LOOP_AUTO, ENTRIES, LOOP_BUSY_POLL_NS, "skerry");
    return NULL;
}

/* Starts the loop's thread with all signals blocked, since signals are for the application's
 * threads. A temporary thread creates the loop: when an io_uring is closed, the kernel interrupts
 * the blocking calls of the thread that created it. */
static int start_thread(struct skerry *s)
{
    struct start t = {.s = s};
    sigset_t all, before;
    pthread_t maker;

    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int error = -pthread_create(&maker, NULL, start_main, &t);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (error != 0)
        return error;
    pthread_join(maker, NULL);
    return t.error;
}

int lib_runner_start(struct skerry *s, bool is_embedded)
{
    s->is_embedded = is_embedded;
    pthread_mutex_init(&s->loop_lock, NULL);
    task_init(&s->announce, announce_step);
    if (is_embedded) {
        s->fd = loop_create_embedded(&s->thread.loop, ENTRIES);
        return s->fd < 0 ? s->fd : 0;
    }
    s->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    return s->fd < 0 ? -errno : start_thread(s);
}

void lib_runner_stop(struct skerry *s)
{
    node_thread_stop(&s->thread);
    if (s->thread.loop != NULL)
        loop_halt(s->thread.loop);
    if (!s->is_embedded && s->fd >= 0)
        close(s->fd);
    pthread_mutex_destroy(&s->loop_lock);
}
