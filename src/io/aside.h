/*
 * Work that is done *aside*: on a loop and a thread of its own, which exist only for it. There it may
 * block or compute for long, and its *home* loop keeps turning. Unlike a worker's job (worker.h), it
 * has all of loop.h, so a state machine can begin aside and go on at home.
 *
 *     home:   aside_start()                                 done()
 *     side:                `--> run() ... aside_end() --idle--'
 *
 * The side loop is a child of its home (loop_child.h), and has the same back end. So halting the home
 * waits for a call that blocks aside.
 */

#ifndef IO_ASIDE_H
#define IO_ASIDE_H

#include "io/loop.h"

struct aside {
    /* Set by the caller. */
    void (*run)(struct aside *a);  /* on the side loop */
    void (*done)(struct aside *a); /* at home; it may free `a`, or start it again */

    struct loop *loop; /* the side loop, from aside_start() until done() begins; else NULL */

    /* Private. */
    struct loop *home;
    struct loop_msg msg;
    struct task task;
    struct loop_timer timer;
    struct heap timers; /* on their way home */
};

/* At home. `name` has at most 15 letters, for ps. -errno: the system refuses a thread or a loop. */
int aside_start(struct aside *a, struct loop *home, const char *name);

/* On the side loop. done() follows once that has no task and no operation left. Timers that still run
 * then fire at home. */
void aside_end(struct aside *a);

/*
 * In done(), for each file that the work has left open: it belongs to `home` from now on. Closing
 * a file may block as well, so loop_file_close() leaves this one to another thread. Until that
 * has finished, this process waits when it opens the file again with LOOP_FILE_LOCK.
 */
void aside_bring_file(struct loop *home, struct loop_file *f);

/* Has dispose(arg) called on a thread that nobody waits for. It may not use a loop. It is called at once if
 * `home` is dead or simulated, or if the system refuses a thread. */
void aside_dispose(struct loop *home, void *(*dispose)(void *arg), void *arg);

/* The home is dead, or `a` is not under way. Call it before the work's timers are stopped. */
void aside_deinit(struct aside *a);

#endif /* IO_ASIDE_H */
