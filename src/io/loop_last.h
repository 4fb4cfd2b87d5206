/* Tasks that run at the end of a turn, to do at once what the turn's other tasks have asked for. */

#ifndef IO_LOOP_LAST_H
#define IO_LOOP_LAST_H

#include "io/loop.h"

/* As loop_wake(), but `task` runs when no other is ready, and in this turn even if some always are.
 * It must not wake itself this way. */
void loop_wake_last(struct loop *l, struct task *task);

/* The same for a task that sends. It goes ahead of the other last tasks, so that peers get their work before our own devices do. */
void loop_wake_to_send(struct loop *l, struct task *task);

#endif /* IO_LOOP_LAST_H */
