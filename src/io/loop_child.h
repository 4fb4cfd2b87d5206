/*
 * Child loops, which take work from their parent, and the CPU time by which the parent decides
 * whether it needs them.
 *
 * A child is a loop (LOOP_AUTO) that runs on a thread of its own. It belongs to the parent:
 * halting the parent first halts its children, and destroying it destroys them. So once the parent is
 * dead, its children touch no buffer either (L8), and owners need no step of their own to end them.
 */

#ifndef IO_LOOP_CHILD_H
#define IO_LOOP_CHILD_H

#include "io/loop.h"

/*
 * Starts a child, and blocks until its thread has made the loop. Call it on the parent's thread, and
 * reach the child by loop_post(). The thread takes no signals except those of its own faults.
 * `name` has at most 15 letters. Returns 0 or -errno.
 */
int loop_child_start(struct loop *parent, const char *name, struct loop **out);

/* The CPU time of the loop's thread without its busy polling. Call it on that thread. It costs a
 * system call, and may go back a little. */
int64_t loop_work_ns(struct loop *l);

#endif /* IO_LOOP_CHILD_H */
