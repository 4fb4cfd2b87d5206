/* A self-test of this machine's library for erasure coding. */

#ifndef HOST_CODING_H
#define HOST_CODING_H

#include "admin/problem.h"

/* Before anything is computed from shards, or for them. */
int coding_check(struct problem *p);

#endif /* HOST_CODING_H */
