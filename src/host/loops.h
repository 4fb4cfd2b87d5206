/* How many event loops may serve one client: its own, and its network loops (net/relay.h). */

#ifndef HOST_LOOPS_H
#define HOST_LOOPS_H

#include "meta/problem.h"
#include "net/relay.h"

/*
 * Sets the limits, and `is_eager`. If SKERRY_LOOPS is a number, so many loops are used whenever the queue
 * is deep. Otherwise the load decides, up to half of the CPUs that this process may use. Reads the
 * cgroup's files. Returns -1 with the problem if the variable is malformed.
 */
int loops_choose_relays(struct relay_config *out, struct problem *p);

/* The CPUs on which this thread may run. */
uint32_t loops_cpus_allowed(void);

#endif /* HOST_LOOPS_H */
