/*
 * The threads of child loops (loop_child.h), for both real back ends.
 *
 * The child's thread creates its loop and halts it. Only that thread can cancel the operations of
 * its ring. And when a ring is closed, the kernel interrupts the blocking calls of the thread that
 * created it, which must not happen to a thread of libskerry's caller.
 */

#include "io/os.h"

#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdlib.h>

#include "base/pool.h"

enum { CHILD_ENTRIES = 128 };

struct os_child {
    struct os_end end;
    pthread_t thread;
    enum loop_kind kind;
    sem_t created; /* the child's thread has set the next two members */
    struct loop *loop;
    int error;
};

static void *child_main(void *arg)
{
    struct os_child *c = arg;
    const int error = loop_create(&c->loop, c->kind, CHILD_ENTRIES);

    c->error = error;
    sem_post(&c->created);
    if (error == 0) {
        loop_run(c->loop);
        loop_halt(c->loop);
    }
    return NULL;
}

/* Other signals are for the program's own threads. A fault must not be blocked: io/shared.c handles
 * the SIGBUS of truncated guest memory, on whichever thread computes its checksums. */
static int child_create_thread(struct os_child *c)
{
    static const int faults[] = {SIGBUS, SIGSEGV, SIGFPE, SIGILL};
    sigset_t blocked, before;

    sigfillset(&blocked);
    for (size_t i = 0; i < COUNT_OF(faults); i++)
        sigdelset(&blocked, faults[i]);
    pthread_sigmask(SIG_SETMASK, &blocked, &before);
    const int error = pthread_create(&c->thread, NULL, child_main, c);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return -error;
}

static int child_start(struct os_child *c)
{
    const int error = child_create_thread(c);

    if (error != 0)
        return error;
    while (sem_wait(&c->created) < 0)
        check(errno == EINTR);
    if (c->error != 0)
        pthread_join(c->thread, NULL);
    return c->error;
}

static void child_end(struct os_end *e)
{
    struct os_child *c = container_of(e, struct os_child, end);

    os_stop(c->loop);
    pthread_join(c->thread, NULL);
}

static void child_free(struct os_end *e)
{
    struct os_child *c = container_of(e, struct os_child, end);

    list_remove(&e->link);
    if (c->loop != NULL)
        loop_destroy(c->loop);
    sem_destroy(&c->created);
    free(c);
}

int os_child_start(struct loop *parent, const char *name, bool is_alike, struct loop **out)
{
    struct os_child *c = mem_zalloc(sizeof(*c));

    c->end = (struct os_end){.end = child_end, .free = child_free};
    c->kind = LOOP_AUTO;
    if (is_alike)
        check(loop_kind_parse(parent->backend->name, &c->kind));
    list_init(&c->end.link);
    sem_init(&c->created, 0, 0);
    const int error = child_start(c);
    if (error != 0) {
        c->loop = NULL;
        child_free(&c->end);
        return error;
    }
    pthread_setname_np(c->thread, name);
    list_push(&os_loop(parent)->ends, &c->end.link);
    *out = c->loop;
    return 0;
}

void os_child_end(struct loop *parent, struct loop *child)
{
    list_for_each (pos, &os_loop(parent)->ends) {
        struct os_end *e = container_of(pos, struct os_end, link);
        if (e->end != child_end || container_of(e, struct os_child, end)->loop != child)
            continue;
        child_end(e);
        child_free(e);
        return;
    }
    never("the loop is no child of this one");
}
