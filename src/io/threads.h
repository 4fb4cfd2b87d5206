/*
 * A pool of threads for blocking calls that may hang. Threads start on demand, so a job waits behind
 * others only once the pool has its maximum. All but the last one exit after THREADS_IDLE_MS without a job.
 *
 * Threads inherit the signal mask of the caller of threads_submit(). Jobs report their own completion.
 */

#ifndef IO_THREADS_H
#define IO_THREADS_H

#include <pthread.h>
#include <stdint.h>

#include "base/list.h"

enum { THREADS_IDLE_MS = 2000 };

struct threads_job {
    void (*run)(struct threads_job *job); /* may free the job */
    struct list link;
};

struct threads {
    pthread_mutex_t mutex;
    pthread_cond_t all_exited;
    struct list jobs; /* that have not begun */
    struct list idle; /* the most recent first, so that surplus threads stay idle and exit */
    uint32_t count, count_max;
    bool is_ending;
    const char *name;
};

/* `name` is for ps: a literal of at most 15 characters. */
void threads_init(struct threads *t, uint32_t count_max, const char *name);

/* Waits for all jobs and threads. */
void threads_deinit(struct threads *t);

/* 0, or -errno if the pool has no thread and the system refuses one. The job is then not queued. */
int threads_submit(struct threads *t, struct threads_job *job);

/* Starts a thread outside any pool, which takes no signals. `stack_bytes` 0: the default. Returns 0 or -errno. */
int threads_start_detached(void *(*run)(void *arg), void *arg, size_t stack_bytes);

#endif /* IO_THREADS_H */
