#include "io/threads.h"

#include <errno.h>
#include <signal.h>
#include <time.h>

#include "base/check.h"

enum { STACK_BYTES = 256 << 10 }; /* jobs are little more than a system call */

static_assert(THREADS_IDLE_MS % 1000 == 0, "the deadline is computed in seconds");

struct idle_thread {
    struct list link; /* in threads.idle, until the thread is woken */
    pthread_cond_t woken;
    bool is_woken;
};

/* With the mutex. Returns false if the thread is to exit. */
static bool thread_wait(struct threads *t, struct idle_thread *self)
{
    struct timespec deadline;

    if (t->is_ending)
        return false;
    clock_gettime(CLOCK_MONOTONIC, &deadline);
    deadline.tv_sec += THREADS_IDLE_MS / 1000;
    self->is_woken = false;
    list_push_front(&t->idle, &self->link);
    while (!self->is_woken) {
        if (t->count == 1) {
            pthread_cond_wait(&self->woken, &t->mutex);
        } else if (pthread_cond_timedwait(&self->woken, &t->mutex, &deadline) == ETIMEDOUT &&
                   !self->is_woken && t->count > 1) {
            list_remove(&self->link);
            return false;
        }
    }
    return true;
}

static void *thread_main(void *arg)
{
    struct threads *t = arg;
    struct idle_thread self;
    pthread_condattr_t monotonic;

    pthread_setname_np(pthread_self(), t->name);
    pthread_condattr_init(&monotonic);
    pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
    pthread_cond_init(&self.woken, &monotonic);
    pthread_condattr_destroy(&monotonic);
    list_init(&self.link);

    pthread_mutex_lock(&t->mutex);
    do {
        while (!list_empty(&t->jobs)) {
            struct threads_job *job = container_of(list_pop(&t->jobs), struct threads_job, link);
            pthread_mutex_unlock(&t->mutex);
            job->run(job);
            pthread_mutex_lock(&t->mutex);
        }
    } while (thread_wait(t, &self));
    pthread_cond_destroy(&self.woken);
    if (--t->count == 0)
        pthread_cond_signal(&t->all_exited);
    pthread_mutex_unlock(&t->mutex);
    return NULL;
}

int threads_start_detached(void *(*run)(void *arg), void *arg, size_t stack_bytes)
{
    pthread_attr_t attributes;
    pthread_t thread;
    sigset_t all;

    /* The loop may run on a thread of libskerry's caller, whose signals must not come here. */
    sigfillset(&all);
    pthread_attr_init(&attributes);
    pthread_attr_setsigmask_np(&attributes, &all);
    pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
    if (stack_bytes > 0)
        pthread_attr_setstacksize(&attributes, stack_bytes);
    const int error = pthread_create(&thread, &attributes, run, arg);
    pthread_attr_destroy(&attributes);
    return -error;
}

/* With the mutex. 0, or -errno. */
static int thread_start(struct threads *t)
{
    const int result = threads_start_detached(thread_main, t, STACK_BYTES);

    t->count += result == 0;
    return result;
}

/* With the mutex. */
static void thread_wake(struct threads *t)
{
    struct idle_thread *idle = container_of(list_pop(&t->idle), struct idle_thread, link);

    idle->is_woken = true;
    pthread_cond_signal(&idle->woken);
}

int threads_submit(struct threads *t, struct threads_job *job)
{
    int error = 0;

    list_init(&job->link);
    pthread_mutex_lock(&t->mutex);
    check(!t->is_ending);
    if (!list_empty(&t->idle))
        thread_wake(t);
    else if (t->count < t->count_max)
        error = thread_start(t);
    const bool has_thread = t->count > 0;
    if (has_thread)
        list_push(&t->jobs, &job->link);
    pthread_mutex_unlock(&t->mutex);
    return has_thread ? 0 : error;
}

void threads_init(struct threads *t, uint32_t count_max, const char *name)
{
    check(count_max > 0);
    *t = (struct threads){.count_max = count_max, .name = name};
    pthread_mutex_init(&t->mutex, NULL);
    pthread_cond_init(&t->all_exited, NULL);
    list_init(&t->jobs);
    list_init(&t->idle);
}

void threads_deinit(struct threads *t)
{
    pthread_mutex_lock(&t->mutex);
    t->is_ending = true;
    while (!list_empty(&t->idle))
        thread_wake(t);
    while (t->count > 0)
        pthread_cond_wait(&t->all_exited, &t->mutex);
    check(list_empty(&t->jobs));
    pthread_mutex_unlock(&t->mutex);
    pthread_cond_destroy(&t->all_exited);
    pthread_mutex_destroy(&t->mutex);
}
