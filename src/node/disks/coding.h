/* A self-test of this machine's library for erasure coding. */

#ifndef NODE_DISKS_CODING_H
#define NODE_DISKS_CODING_H

#include "meta/problem.h"

/* Before anything is computed from shards, or for them. */
int coding_check(struct problem *p);

#endif /* NODE_DISKS_CODING_H */
