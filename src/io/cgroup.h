/*
 * Reads the limits of this process's container or service (its cgroup). The calls block, and are not
 * simulated.
 */

#ifndef IO_CGROUP_H
#define IO_CGROUP_H

#include <stdint.h>

/* The lowest memory limit of its control group and those above it, in version 1 or 2; at most `bytes`. */
uint64_t cgroup_limit_memory(uint64_t bytes);

/* Likewise the lowest CPU quota, rounded up to whole CPUs; at most `cpus`. */
uint32_t cgroup_limit_cpus(uint32_t cpus);

#endif /* IO_CGROUP_H */
