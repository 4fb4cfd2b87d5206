/*
 * Runs a repository's calls to its target on a pool of threads (storage.h), in the order in which they
 * were started.
 *
 *     idle --storage_start()--> queued --a thread takes it--> running --> ended --is waited for--> idle
 *
 * The pool grows by one thread at a time, and only while calls are queued. So a small job or a fast
 * target needs few threads, and a server never gets a burst of new connections.
 */

#include "backup/repo/storage.h"

#include <errno.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/check.h"
#include "io/wait.h"

enum { GROWTH_PAUSE_MS = 2 };

/* ---- With the mutex held ---- */

static void end_call(struct storage *s, struct storage_call *call, int result)
{
    call->result = result;
    call->has_ended = true;
    pthread_cond_broadcast(&s->ended);
    if (call == s->awaited)
        check(eventfd_write(s->done, 1) == 0);
}

static void dequeue(struct storage *s, struct storage_call *call)
{
    *(call->previous != NULL ? &call->previous->next : &s->first) = call->next;
    *(call->next != NULL ? &call->next->previous : &s->last) = call->previous;
    call->is_queued = false;
}

static void fail_queued(struct storage *s, const struct problem *why)
{
    while (s->first != NULL) {
        struct storage_call *call = s->first;
        dequeue(s, call);
        call->problem = *why;
        end_call(s, call, -1);
    }
}

static void *added_thread_main(void *arg);

/* Two threads can do all the work. One cannot, since a sweep waits for the calls that it starts. */
static void grow(struct storage *s)
{
    struct problem problem;

    if (s->first == NULL || s->running < s->threads_count || s->threads_count == s->threads_max)
        return;
    if (backup_target_start_thread(&s->threads[s->threads_count], added_thread_main, s, &problem) ==
        0)
        s->threads_count++;
    else if (s->threads_count == 1)
        fail_queued(s, &problem);
}

static void run_call(struct storage *s, struct storage_call *call)
{
    s->running++;
    grow(s);
    pthread_mutex_unlock(&s->mutex);
    const int result = call->run(s->target, call->arg, &call->problem);
    pthread_mutex_lock(&s->mutex);
    s->running--;
    /* Otherwise the queued calls would wait for their deadlines one after another. */
    if (result < 0 && backup_error_is(&call->problem, BACKUP_UNREACHABLE))
        fail_queued(s, &call->problem);
    end_call(s, call, result);
}

/* ---- The threads ---- */

static void *thread_main(void *arg)
{
    struct storage *s = arg;

    pthread_mutex_lock(&s->mutex);
    while (!s->is_stopped) {
        struct storage_call *call = s->first;
        if (call == NULL) {
            pthread_cond_wait(&s->queued, &s->mutex);
            continue;
        }
        dequeue(s, call);
        run_call(s, call);
    }
    pthread_mutex_unlock(&s->mutex);
    return NULL;
}

static void *added_thread_main(void *arg)
{
    sleep_ms(GROWTH_PAUSE_MS);
    return thread_main(arg);
}

int storage_init(struct storage *s, const struct backup_repo_config *config, struct problem *p)
{
    const uint32_t calls_max = backup_target_calls_max(config->target);

    *s = (struct storage){.target = config->target,
                          .await = config->await,
                          .arg = config->arg,
                          .threads_max = calls_max > 2 ? calls_max : 2, /* a sweep takes two */
                          .mutex = PTHREAD_MUTEX_INITIALIZER,
                          .queued = PTHREAD_COND_INITIALIZER,
                          .ended = PTHREAD_COND_INITIALIZER};
    s->done = eventfd(0, EFD_CLOEXEC);
    if (s->done < 0)
        return problem_set(p, PROBLEM_FAILED, "no_thread", "cannot start a thread: %s",
                           strerror(errno));
    if (backup_target_start_thread(&s->threads[0], thread_main, s, p) < 0)
        return -1;
    s->threads_count = 1;
    return 0;
}

/* Ends all calls and all threads. Later calls fail with this problem. */
static void stop(struct storage *s, const struct problem *why)
{
    if (s->is_stopped)
        return;
    pthread_mutex_lock(&s->mutex);
    const bool cancels = s->running > 0;
    s->is_stopped = true;
    s->interruption = *why;
    fail_queued(s, why);
    pthread_cond_broadcast(&s->queued);
    pthread_mutex_unlock(&s->mutex);
    if (cancels)
        backup_target_cancel(s->target, true);
    for (uint32_t i = 0; i < s->threads_count; i++)
        pthread_join(s->threads[i], NULL);
    if (cancels)
        backup_target_cancel(s->target, false);
}

void storage_deinit(struct storage *s)
{
    stop(s, &(struct problem){.kind = PROBLEM_INTERRUPTED});
    if (s->done >= 0)
        close(s->done);
    pthread_cond_destroy(&s->queued);
    pthread_cond_destroy(&s->ended);
    pthread_mutex_destroy(&s->mutex);
}

/* ---- Calls ---- */

void storage_start(struct storage *s, struct storage_call *call)
{
    check(!call->is_pending);
    pthread_mutex_lock(&s->mutex);
    call->is_pending = call->is_queued = true;
    call->has_ended = false;
    call->next = NULL;
    call->previous = s->last;
    *(s->last != NULL ? &s->last->next : &s->first) = call;
    s->last = call;
    if (s->is_stopped)
        fail_queued(s, &s->interruption);
    grow(s);
    pthread_cond_signal(&s->queued);
    pthread_mutex_unlock(&s->mutex);
}

bool storage_has_ended(struct storage *s, const struct storage_call *call)
{
    pthread_mutex_lock(&s->mutex);
    const bool has_ended = !call->is_pending || call->has_ended;
    pthread_mutex_unlock(&s->mutex);
    return has_ended;
}

int storage_join(struct storage *s, struct storage_call *call, struct problem *p)
{
    pthread_mutex_lock(&s->mutex);
    while (call->is_pending && !call->has_ended)
        pthread_cond_wait(&s->ended, &s->mutex);
    pthread_mutex_unlock(&s->mutex);
    call->is_pending = false;
    if (call->result < 0)
        *p = call->problem;
    return call->result;
}

/* The callback runs even if the call has ended, since the caller's event loop must keep turning. */
static void await_call(struct storage *s, struct storage_call *call)
{
    struct problem interruption;
    eventfd_t count;

    pthread_mutex_lock(&s->mutex);
    s->awaited = call;
    if (call->has_ended)
        check(eventfd_write(s->done, 1) == 0);
    pthread_mutex_unlock(&s->mutex);
    if (s->await(s->arg, s->done, &interruption) < 0)
        stop(s, &interruption);
    pthread_mutex_lock(&s->mutex);
    while (!call->has_ended)
        pthread_cond_wait(&s->ended, &s->mutex);
    s->awaited = NULL;
    pthread_mutex_unlock(&s->mutex);
    check(eventfd_read(s->done, &count) == 0);
}

int storage_wait(struct storage *s, struct storage_call *call, struct problem *p)
{
    if (call->is_pending && s->await != NULL && !s->is_stopped)
        await_call(s, call);
    const int result = storage_join(s, call, p);
    if (!s->is_stopped)
        return result;
    *p = s->interruption;
    return -1;
}

void storage_withdraw(struct storage *s, struct storage_call *call)
{
    pthread_mutex_lock(&s->mutex);
    if (call->is_queued) {
        dequeue(s, call);
        end_call(s, call,
                 problem_set(&call->problem, PROBLEM_INTERRUPTED, "interrupted", "interrupted"));
    }
    pthread_mutex_unlock(&s->mutex);
}

int storage_do(struct storage *s, int (*run)(struct backup_target *t, void *arg, struct problem *p),
               void *arg, struct problem *p)
{
    struct storage_call call = {.run = run, .arg = arg};

    storage_start(s, &call);
    return storage_wait(s, &call, p);
}
