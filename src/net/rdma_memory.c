#include "net/rdma_memory.h"

#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/pool.h"

static size_t pool_chunks(const struct rdma_pool *p)
{
    return (p->len + RDMA_CHUNK - 1) / RDMA_CHUNK;
}

void rdma_memory_init(struct rdma_memory *m, struct loop *loop, struct verbs *device)
{
    *m = (struct rdma_memory){.loop = loop, .device = device};
}

void rdma_memory_deinit(struct rdma_memory *m)
{
    for (uint32_t i = 0; i < m->count; i++) {
        struct rdma_pool *p = &m->pools[i];
        for (size_t k = 0; k < pool_chunks(p); k++) {
            if (p->keys[k].memory != NULL)
                verbs_memory_remove(m->device, &p->keys[k]);
        }
        free(p->keys);
    }
    m->count = 0;
}

const struct rdma_pool *rdma_memory_pool(const struct rdma_memory *m, const void *at)
{
    for (uint32_t i = 0; i < m->count; i++) {
        if ((uintptr_t)at - (uintptr_t)m->pools[i].base < m->pools[i].len)
            return &m->pools[i];
    }
    return NULL;
}

void rdma_memory_add(struct rdma_memory *m, void *base, size_t len)
{
    if (m->device == NULL || len == 0 || m->count == RDMA_POOLS_MAX ||
        rdma_memory_pool(m, base) != NULL)
        return;
    struct rdma_pool *p = &m->pools[m->count++];
    *p = (struct rdma_pool){.base = base, .len = len};
    p->keys = mem_zalloc(pool_chunks(p) * sizeof(*p->keys));
}

static size_t chunk_len(const struct rdma_pool *p, size_t chunk)
{
    size_t rest = p->len - chunk * RDMA_CHUNK;

    return rest < RDMA_CHUNK ? rest : RDMA_CHUNK;
}

static bool chunk_register(struct rdma_memory *m, const struct rdma_pool *p, size_t chunk)
{
    const uint64_t now = loop_now(m->loop);

    if (now < m->paused_until_ns)
        return false;
    int error = verbs_memory_add(m->device, p->base + chunk * RDMA_CHUNK, chunk_len(p, chunk),
                                 VERBS_DATA, &p->keys[chunk]);
    if (error != 0 && m->paused_until_ns == 0)
        log_info("net",
                 "data over RDMA is partly copied: no more memory can be locked (ulimit -l): %s",
                 strerror(-error));
    m->paused_until_ns = error != 0 ? now + RDMA_REGISTER_PAUSE_NS : 0;
    return error == 0;
}

size_t rdma_memory_find(struct rdma_memory *m, const void *at, size_t len, struct verbs_key *key)
{
    const struct rdma_pool *p = rdma_memory_pool(m, at);

    if (p == NULL)
        return 0;
    size_t offset = (uintptr_t)at - (uintptr_t)p->base, chunk = offset / RDMA_CHUNK;
    if (p->keys[chunk].memory == NULL && !chunk_register(m, p, chunk))
        return 0;
    size_t rest = chunk_len(p, chunk) - offset % RDMA_CHUNK;
    *key = p->keys[chunk];
    return len < rest ? len : rest;
}
