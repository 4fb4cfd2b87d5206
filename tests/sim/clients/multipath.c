#include "tests/sim/clients/multipath.h"

#include "base/mark.h"
#include "client/net.h"
#include "meta/map/map_nvme.h"
#include "tests/nvme_host.h"
#include "tests/sim/cluster/services.h"
#include "tests/sim/run.h"

#define IMAGE "multipath"

enum { MACHINE = 4420, HOSTS = 2, BLOCK = 4096, KEEP_ALIVE_MS = 1500, TIMEOUT_MS = 8000 };

static const char *const nqns[HOSTS] = {"nqn.2014-08.org.example:a", "nqn.2014-08.org.example:b"};

struct path {
    struct path *older;
    uint32_t host, controller;
    struct loop_addr target;
    struct host_queue admin, io;
    bool is_live, is_optimized, is_abandoned;
    uint64_t heard_ns, keep_alive_ns;
    uint64_t deliver_ns; /* the network holds back its I/O queue until then */
};

struct multipath {
    struct run *run;
    struct prng prng;
    struct sim_host *machine;
    struct loop *loop;
    char subsystems[HOSTS][MAP_NQN_MAX];
    uint32_t paths_wanted, writer, node;
    struct path *paths, *busy;
    uint64_t value; /* of the last write */
    bool is_writing, is_stopping, is_done;
    uint64_t next_ns, connect_ns;
    struct client_net driver; /* of the platform, which attaches the target of each migration */
    struct meta_call attach;
    bool is_attaching, has_migrated;
};

static uint64_t now_ns(const struct multipath *m)
{
    return sim_now(m->run->sim);
}

static uint64_t within_ms(struct multipath *m, uint64_t ms)
{
    return now_ns(m) + prng_below(&m->prng, ms) * NS_PER_MS;
}

static void path_open(struct multipath *m, uint32_t host)
{
    struct path *p = mem_zalloc(sizeof(*p));

    *p = (struct path){.older = m->paths, .host = host, .heard_ns = now_ns(m)};
    m->paths = p;
    if (prng_chance(&m->prng, 1, 3)) /* paths on one node share a cluster client, and so its pen */
        m->node = (uint32_t)prng_below(&m->prng, CLUSTER_FOUNDERS);
    sim_host_addr(m->run->cluster.nodes[m->node].host, SERVICES_NVME_PORT, &p->target);
    host_open(&p->admin, m->loop, &p->target);
    host_put_connect(&p->admin, m->subsystems[host], nqns[host], 0, KEEP_ALIVE_MS);
}

static void path_abandon(struct multipath *m, struct path *p)
{
    p->is_abandoned = true;
    if (m->busy == p)
        m->busy = NULL;
}

static void path_close(struct multipath *m, struct path *p)
{
    host_flush(&p->io);
    host_close(&p->admin);
    host_close(&p->io);
    path_abandon(m, p);
}

static void path_put_write(struct path *p, uint64_t value)
{
    uint8_t block[BLOCK] = {0};

    put_u64(block, value);
    host_put_io(&p->io, NVME_WRITE, 1, BLOCK, block);
}

static void path_watch_ana(struct path *p)
{
    host_put_admin(&p->admin, NVME_GET_LOG_PAGE, 15 << 16 | NVME_LOG_ANA, 0, 0);
    host_put_admin(&p->admin, NVME_ASYNC_EVENT, 0, 0, 0);
}

static void path_take_admin(struct multipath *m, struct path *p, const struct host_reply *reply)
{
    p->heard_ns = now_ns(m);
    if (reply->cid == 0) {
        p->controller = reply->result;
        host_put_admin(&p->admin, NVME_FABRICS, 0, NVME_CC, NVME_CC_ENABLE);
        host_put_admin(&p->admin, NVME_SET_FEATURES, NVME_FEATURE_EVENTS, NVME_EVENT_ANA, 0);
        path_watch_ana(p);
    } else if (reply->cid == NVME_FABRICS) {
        host_open(&p->io, m->loop, &p->target);
        host_put_connect(&p->io, m->subsystems[p->host], nqns[p->host], p->controller, 0);
    } else if (reply->cid == NVME_ASYNC_EVENT) {
        path_watch_ana(p);
    } else if (reply->cid == NVME_GET_LOG_PAGE) {
        p->is_optimized = reply->data[32] == NVME_ANA_OPTIMIZED;
    }
}

static struct meta_command attach_command(uint32_t host)
{
    return (struct meta_command){
        .kind = META_IMAGE_ATTACH,
        .image_attach = {
            .name = IMAGE, .nqn = nqns[host], .networks = "::/0", .others = META_OTHERS_KEEP}};
}

static void on_attached(struct meta_call *call)
{
    container_of(call, struct multipath, attach)->is_attaching = false;
}

/* The writer has been locked out since it was the source. */
static void attach_writer(struct multipath *m)
{
    struct meta_access *meta = meta_remote_access(m->driver.remote);

    m->is_attaching = m->has_migrated = true;
    m->attach = (struct meta_call){
        .loop = m->loop, .command = attach_command(m->writer), .done = on_attached};
    meta->submit(meta, &m->attach);
}

/* The source, which has just written, leaves one more write in the network. */
static void migrate(struct multipath *m, struct path *source)
{
    MARK(nvme_host_migrates);
    path_put_write(source, m->value++);
    source->deliver_ns = within_ms(m, KEEP_ALIVE_MS);
    path_abandon(m, source);
    m->writer = 1 - m->writer;
    attach_writer(m);
    m->is_writing = true;
}

static void path_take_io(struct multipath *m, struct path *p, const struct host_reply *reply)
{
    if (!p->is_live) {
        p->is_live = true;
        return;
    }
    m->busy = NULL;
    m->next_ns = within_ms(m, 100);
    if (m->is_writing) {
        m->is_writing = false;
        if (!m->is_stopping && prng_chance(&m->prng, 1, 8))
            migrate(m, p);
    } else if (get_u64(reply->data) != m->value) {
        run_fail(m->run, "an NVMe host reads write %llu after write %llu",
                 (unsigned long long)get_u64(reply->data), (unsigned long long)m->value);
    } else {
        m->is_done = m->is_stopping;
        m->is_writing = prng_chance(&m->prng, 1, 3);
        m->value += m->is_writing;
    }
}

static bool path_next_reply(struct multipath *m, struct path *p, struct host_queue *q,
                            struct host_reply *reply)
{
    if (p->is_abandoned || !host_take(q, reply))
        return false;
    /* Some seeds fill the disks. And a node may not have seen yet that the writer is attached again. */
    if (reply->status == NVME_CAPACITY_EXCEEDED ||
        (reply->status == NVME_WRITE_PROTECTED && m->has_migrated && m->busy == p)) {
        m->busy = NULL;
        m->next_ns = within_ms(m, 1000);
        return false;
    }
    if (reply->type != NVME_PDU_RESPONSE ||
        (reply->status != NVME_OK && (p->is_live || (reply->status & NVME_DNR) != 0)))
        run_fail(m->run, "an NVMe host gets PDU %d with status %#x", reply->type, reply->status);
    if (reply->status != NVME_OK)
        path_close(m, p);
    return reply->status == NVME_OK;
}

static void path_step(struct multipath *m, struct path *p)
{
    struct host_reply reply;

    while (path_next_reply(m, p, &p->admin, &reply))
        path_take_admin(m, p, &reply);
    while (path_next_reply(m, p, &p->io, &reply))
        path_take_io(m, p, &reply);
    if (now_ns(m) >= p->deliver_ns)
        host_flush(&p->io);
    if (p->is_abandoned && !m->is_done)
        return;
    if (m->is_done || p->admin.is_closed || p->io.is_closed ||
        now_ns(m) - p->heard_ns > TIMEOUT_MS * NS_PER_MS) {
        path_close(m, p);
    } else if (p->is_live && now_ns(m) >= p->keep_alive_ns) {
        host_put_admin(&p->admin, NVME_KEEP_ALIVE, 0, 0, 0);
        p->keep_alive_ns = now_ns(m) + KEEP_ALIVE_MS / 2 * NS_PER_MS;
    }
    host_flush(&p->admin);
}

static void io_start(struct multipath *m, struct path *p)
{
    m->busy = p;
    if (!m->is_writing) {
        host_put_io(&p->io, NVME_READ, 1, BLOCK, NULL);
        return;
    }
    path_put_write(p, m->value);
    if (m->is_stopping || !prng_chance(&m->prng, 1, 4))
        return;
    if (prng_chance(&m->prng, 1, 4)) {
        p->deliver_ns = within_ms(m, 3000);
        path_abandon(m, p);
    } else {
        path_close(m, p);
    }
}

void multipath_step(struct multipath *m)
{
    uint32_t counts[HOSTS] = {0};

    if (m == NULL || m->paths_wanted == 0)
        return;
    for (struct path *p = m->paths; p != NULL; p = p->older) {
        if (m->busy == NULL && !m->is_done && !m->is_attaching && now_ns(m) >= m->next_ns &&
            p->host == m->writer && p->is_live && p->is_optimized && !p->is_abandoned)
            io_start(m, p);
        path_step(m, p);
        counts[p->host] += !p->is_abandoned;
    }
    if (m->is_done || now_ns(m) < m->connect_ns)
        return;
    m->connect_ns = within_ms(m, 1000);
    for (uint32_t host = 0; host < HOSTS; host++) {
        if (counts[host] < m->paths_wanted)
            path_open(m, host);
    }
}

bool multipath_setup(struct multipath *m)
{
    struct meta_result result;

    if (m == NULL)
        return true;
    struct cluster *c = &m->run->cluster;
    const struct meta_command create = {
        .kind = META_IMAGE_CREATE,
        .image_create = {.name = IMAGE, .size = CLUSTER_OBJECT, .pool = m->run->pool}};
    if (!cluster_command(c, 0, &create, &result))
        return false;
    for (uint32_t host = 0; host < HOSTS; host++) {
        const struct meta_command attach = attach_command(host);
        if (!cluster_command(c, 0, &attach, &result) || result.code != 0)
            return false;
        const struct map_subsystem subsystem = {(uint32_t)(result.id >> 32), (uint32_t)result.id};
        map_subsystem_nqn(cluster_newest_map(c)->cluster, subsystem, m->subsystems[host]);
    }
    cluster_open_client(c, m->loop, 0, &m->driver);
    m->paths_wanted = 1 + (uint32_t)prng_below(&m->prng, 3);
    return true;
}

void multipath_stop(struct multipath *m)
{
    if (m != NULL)
        m->is_stopping = true;
}

bool multipath_idle(const struct multipath *m)
{
    return m == NULL || m->is_done;
}

struct multipath *multipath_create(struct run *r)
{
    struct multipath *m = mem_zalloc(sizeof(*m));

    m->run = r;
    m->machine = sim_host_create(r->sim, MACHINE);
    m->loop = sim_loop_create(m->machine);
    prng_init(&m->prng, mix64(r->result->seed ^ 0x6e766d65));
    return m;
}

void multipath_free(struct multipath *m)
{
    if (m == NULL)
        return;
    sim_host_crash(m->machine, false);
    if (m->driver.remote != NULL)
        client_net_close(&m->driver);
    loop_destroy(m->loop);
    while (m->paths != NULL) {
        struct path *p = m->paths;
        m->paths = p->older;
        host_deinit(&p->admin);
        host_deinit(&p->io);
        free(p);
    }
    free(m);
}
