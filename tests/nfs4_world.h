/* Two NFS gateways on one volume in memory, in simulated time, and a connection to each. */

#ifndef TESTS_NFS4_WORLD_H
#define TESTS_NFS4_WORLD_H

#include "io/sim/sim.h"
#include "meta/level.h"
#include "tests/nfs4_client.h"
#include "tests/nfs_memory.h"

enum { GATEWAYS = 2, V4_DISCONNECTED = V4_RPC_REFUSED + 1 };

struct world {
    struct sim *sim;
    struct loop *server_loop, *client_loop;
    struct nfs_memory *memory;
    struct nfs_server *servers[GATEWAYS];
    struct v4_link links[GATEWAYS];
    struct v4_link *link; /* the one in use */
    struct xdr_in results;
};

/* A client with one open file. */
struct user {
    struct v4_client c;
    uint8_t file[NFS_HANDLE_SIZE];
    struct nfs4_stateid open, lock;
};

static inline struct world *world_create(void)
{
    struct world *w = mem_zalloc(sizeof(*w));

    w->sim = sim_create(&(struct sim_config){.seed = 1});
    struct sim_host *server = sim_host_create(w->sim, 1);
    w->server_loop = sim_loop_create(server);
    w->client_loop = sim_loop_create(sim_host_create(w->sim, 2));
    w->memory = nfs_memory_create(w->server_loop);
    for (int i = 0; i < GATEWAYS; i++) {
        struct nfs_server_config config = {.loop = w->server_loop,
                                           .backend = &w->memory->backend,
                                           .connections_max = 2,
                                           .memory_max = 1};
        struct loop_addr addr;
        sim_host_addr(server, (uint16_t)(2049 + i), &config.listen);
        check(nfs_server_create(&config, &w->servers[i], &addr) == 0);
        v4_link_open(&w->links[i], w->client_loop, &addr);
    }
    w->link = &w->links[0];
    return w;
}

static inline void world_run(struct world *w, uint64_t ms)
{
    sim_run_until(w->sim, sim_now(w->sim) + ms * NS_PER_MS);
}

static inline void world_free(struct world *w)
{
    world_run(w, 1000);
    loop_halt(w->server_loop);
    loop_halt(w->client_loop);
    for (int i = 0; i < GATEWAYS; i++) {
        struct nfs_status status;
        nfs_server_status(w->servers[i], &status);
        check(status.calls_in_flight == 0 && status.memory_bytes == 0);
        nfs_server_close(w->servers[i]);
    }
    nfs_memory_free(w->memory);
    loop_destroy(w->server_loop);
    loop_destroy(w->client_loop);
    sim_destroy(w->sim);
    free(w);
}

/* Sends the client's request, perhaps once more, and returns its status. */
static inline uint32_t world_ask(struct world *w, struct v4_client *c)
{
    v4_link_load(w->link, c);
    v4_link_send(w->link);
    for (int ms = 0; !v4_link_has_reply(w->link); ms++) {
        if (w->link->is_lost)
            return V4_DISCONNECTED;
        check(ms < 5000);
        world_run(w, 1);
    }
    return v4_status(w->link, &w->results);
}

static inline void world_mount(struct world *w, struct v4_client *c, const char *host,
                               uint32_t boot)
{
    v4_exchange_id(c, host, boot);
    check(world_ask(w, c) == NFS4_OK);
    c->id = xdr_get_u64(v4_result(&w->results, NFS4_EXCHANGE_ID));
    v4_create_session(c);
    check(world_ask(w, c) == NFS4_OK);
    v4_take_session(c, &w->results);
    v4_begin(c, NULL);
    V4_OP(c, NFS4_RECLAIM_COMPLETE, false);
    check(world_ask(w, c) == NFS4_OK);
}

static inline uint32_t world_open(struct world *w, struct user *u, const char *name, uint32_t mode)
{
    v4_begin_in(&u->c, "files");
    v4_open(&u->c, name, FS_UNCHECKED, mode);
    const uint32_t status = world_ask(w, &u->c);
    if (status == NFS4_OK)
        u->open = v4_take_open(&w->results, u->file);
    return status;
}

static inline uint32_t world_lock(struct world *w, struct user *u)
{
    v4_begin(&u->c, u->file);
    v4_lock(&u->c, u->open);
    const uint32_t status = world_ask(w, &u->c);
    if (status == NFS4_OK)
        u->lock = nfs4_stateid_get(v4_result(&w->results, NFS4_LOCK));
    return status;
}

#endif /* TESTS_NFS4_WORLD_H */
