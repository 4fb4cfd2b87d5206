/*
 * Reads the memory limit of this process's container or service (its cgroup). The call blocks, and
 * is not simulated.
 */

#ifndef IO_CGROUP_H
#define IO_CGROUP_H

#include <stdint.h>

/* The lowest memory limit of its control group and those above it, in version 1 or 2; at most `bytes`. */
uint64_t cgroup_limit_memory(uint64_t bytes);

#endif /* IO_CGROUP_H */
