/*
 * What must hold at every moment, not only in the end:
 *
 *   durability   when a write is answered, every member of S has it: in its store's index; and now
 *                and then what its device would show after the worst loss of power is opened, in
 *                a world of its own, and looked at
 *   one serves   of each PG at most one OSD acts and holds the leases it needs: looked at when it
 *                answers, and at every step
 *   one leads    a term of Raft has one leader
 *   limits       no pool, queue or list is longer than it may be, and memory stays within bounds;
 *                in a quiet cluster they are empty
 *   deadlines    hold for calls to an OSD of the client's own node, even if its disk hangs
 *   no op waits without a reason: older than OP_AGE_S, and nothing has been wrong all the while
 */

#ifndef TESTS_SIM_CHECKS_H
#define TESTS_SIM_CHECKS_H

#include "tests/sim/run.h"

void checks_init(struct run *r);
void checks_deinit(struct run *r);
void checks_step(struct run *r);
/* Nothing is under way in an OSD now. */
bool checks_is_quiet(struct run *r);
/* The cluster is quiet: fails, with a sentence, where something is. */
void checks_quiet(struct run *r);

/* A client was told that something failed: for want of room, and a disk was full since it asked, or
 * just before; or because it was taken for dead while a write was on its way (-EPERM). No other error
 * may reach anybody, except beyond tolerance. */
void checks_see_error(struct run *r, int error, const struct client_op *op, const char *whose);

/* The same of somebody who asks a gateway, and never hears that one was fenced. */
void checks_see_answer(struct run *r, int error, uint64_t asked_ns, const char *whose);

/* By the newest map: every PG is active, and its primary says so too. */
bool checks_all_active(const struct run *r);

/* By the same map: a snapshot of an image is being taken, if only by somebody who is gone. */
bool checks_takes_snapshot(const struct run *r);

#endif /* TESTS_SIM_CHECKS_H */
