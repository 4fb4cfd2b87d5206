/* A loop and the thread that runs it. The plain threads of a node (main and the worker) use this to
 * have something done on a loop, and to wait for it. */

#ifndef HOST_THREAD_H
#define HOST_THREAD_H

#include <pthread.h>
#include <semaphore.h>

#include "io/loop.h"

struct node_thread {
    struct loop *loop;
    pthread_t thread;
    bool running;
};

/* -errno. `busy_poll_ns`: see loop_busy_poll(). `name`: at most 15 letters, for ps. */
int node_thread_start(struct node_thread *t, enum loop_kind kind, uint32_t entries,
                      uint64_t busy_poll_ns, const char *name);

/* Run fn(arg) from the top of the loop's stack, and return its result. Never call it from a loop's
 * thread. */
int node_thread_call(struct node_thread *t, int (*fn)(void *arg), void *arg);

/* End the loop's run and join the thread. The loop stays, halted, until node_thread_destroy(). */
void node_thread_stop(struct node_thread *t);
void node_thread_destroy(struct node_thread *t);

/* Wait for sem_post() at most `ms`. False: it did not come. */
bool node_sem_wait(sem_t *sem, uint32_t ms);

#endif /* HOST_THREAD_H */
