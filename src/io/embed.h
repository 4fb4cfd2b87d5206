/*
 * Runs a loop inside another program's event loop, in place of loop_run(). That program polls one
 * descriptor, and whenever it is readable:
 *
 *     loop_resume(l);
 *     ... acts on what the loop has completed, and posts more work ...
 *     loop_pause(l);
 *
 * Neither call waits, and each runs a bounded number of turns. After loop_pause(), the descriptor is
 * readable whenever the loop has work: a completion, a due timer or a message. While the loop is
 * paused, give it work only with loop_post().
 *
 * An embedded loop always uses libuv, since an io_uring cannot wake another event loop well
 * (docs/decisions/embedded-loop.md).
 *
 * Threading: one thread at a time, which counts as the loop's own. It may change between calls.
 */

#ifndef IO_EMBED_H
#define IO_EMBED_H

#include "io/loop.h"

/* Creates a paused loop, like loop_create(). Returns its descriptor, which belongs to it, or -errno. */
int loop_create_embedded(struct loop **out, uint32_t entries);

/* Takes the kernel's events, and runs the callbacks and tasks that follow from them. */
void loop_resume(struct loop *l);

/* Runs what was added since loop_resume(), and hands all started operations to the kernel. */
void loop_pause(struct loop *l);

/* Makes the descriptor readable until the next loop_resume(). Any thread may call this. */
void loop_nudge(struct loop *l);

/* Undoes loop_nudge(). That may hide other work too, so loop_pause() must follow. */
void loop_clear_nudge(struct loop *l);

#endif /* IO_EMBED_H */
