/*
 * History IDs. A *history* is one unbroken sequence of versions of the cluster's state. A cluster
 * begins in HISTORY_FIRST, and each `skerry recover` begins another. Revisions, log indexes and IDs
 * mean nothing outside their history, so the handshake keeps processes of different histories
 * apart.
 *
 * The upper 32 bits of the ID are the generation, which counts recoveries. The lower ones are
 * random, and tell apart two nodes that were both recovered from the same history.
 */

#ifndef NET_HISTORY_H
#define NET_HISTORY_H

#include <stdbool.h>
#include <stdint.h>

enum {
    HISTORY_NONE = 0, /* of a client that has not met a node yet */
    HISTORY_FIRST = 1,
};

/* Nodes of release 0.3 and earlier name no history. */
static inline uint64_t history_of_node(uint64_t named)
{
    return named != HISTORY_NONE ? named : HISTORY_FIRST;
}

static inline uint64_t history_next(uint64_t history, uint32_t random)
{
    return ((history >> 32) + 1) << 32 | random;
}

static inline bool history_is_newer(uint64_t a, uint64_t b)
{
    return a >> 32 > b >> 32;
}

#endif /* NET_HISTORY_H */
