/*
 * Creates the node directory of the first node of a cluster that is recovered from its data disks:
 * the node's identity, its keys and the rebuilt cluster state. That step is the *founding*.
 */

#ifndef RESCUE_FOUND_H
#define RESCUE_FOUND_H

#include "host/nodedir.h"
#include "rescue/plan.h"

struct founding {
    struct identity id;
    struct keys keys;
    uint8_t seed[HOST_SEED];
    uint64_t history;
    struct rebuild rebuild; /* the caller sets `kept` and `arg` */
    void *state;            /* to free() */
    size_t state_len;
};

/* All: 0, or -1 with the problem. */

/* In memory. This host becomes the node that had the first of its disks. `listen` NULL: at that node's address. */
int founding_prepare(struct founding *f, const struct rescue_plan *plan,
                     const struct rescue_scan *scan, const char *listen, struct problem *p);

/* It writes to no disk of the cluster. The identity comes last, so an interrupted attempt leaves no node. */
int founding_write(const struct founding *f, const struct rescue_plan *plan, const char *dir,
                   struct problem *p);

#endif /* RESCUE_FOUND_H */
