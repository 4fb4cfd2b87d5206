/*
 * Registers a loop's memory with an RDMA device. Only the buffer pools that hold the data anyway
 * are registered.
 *
 * A pool is registered chunk by chunk, when data is first sent from a chunk or fetched into it, and
 * stays registered. Pools hand out their lowest addresses first, so little of them is ever locked.
 * If the process reaches its limit of locked memory, the rest of a pool is not registered, and its
 * data is copied. After a failed registration, the next one is attempted RDMA_REGISTER_PAUSE_NS
 * later.
 *
 * Threading: one loop.
 */

#ifndef NET_RDMA_MEMORY_H
#define NET_RDMA_MEMORY_H

#include "io/verbs.h"

enum {
    RDMA_POOLS_MAX = 200, /* 64 OSDs may share a loop, and each has three */
    RDMA_CHUNK = 1 << 20,
};

#define RDMA_REGISTER_PAUSE_NS (10 * NS_PER_S)

struct rdma_pool {
    uint8_t *base;
    size_t len;
    struct verbs_key *keys; /* of each chunk; .memory NULL: not registered */
};

struct rdma_memory {
    struct loop *loop;
    struct verbs *device;
    struct rdma_pool pools[RDMA_POOLS_MAX];
    uint32_t count;
    uint64_t paused_until_ns; /* 0: the last registration succeeded */
};

void rdma_memory_init(struct rdma_memory *m, struct loop *loop, struct verbs *device);
void rdma_memory_deinit(struct rdma_memory *m); /* before the pools are freed */

/* Again is harmless. Beyond RDMA_POOLS_MAX pools, data of the others is copied. */
void rdma_memory_add(struct rdma_memory *m, void *base, size_t len);

/* NULL: it lies in none. Base and length of a pool never change. */
const struct rdma_pool *rdma_memory_pool(const struct rdma_memory *m, const void *at);

/* How many of these bytes, from the first on, the device may use by this key; 0: none. */
size_t rdma_memory_find(struct rdma_memory *m, const void *at, size_t len, struct verbs_key *key);

#endif /* NET_RDMA_MEMORY_H */
