/*
 * Round trips of calls that carry data and a short body, over 127.0.0.1, the same encrypted, and in memory;
 * two loops on two threads. With the name of an RDMA device, only over it and over 127.0.0.1. The last line is JSON.
 *
 *   bench_net_rpc [SECONDS per case [DEVICE]]
 *   bench_net_rpc --tls [ROUNDS]
 *
 * With --tls: the processor time of both sides for 4 KiB and 4 MiB, without and with encryption, and of the
 * cipher alone. They take turns, a
 * quarter of a second each, so that what else the machine does meets both; the figures are medians.
 */

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "base/pool.h"
#include "io/verbs.h"
#include "net/rpc.h"
#include "net/tls.h"
#include "net/tls_record.h"

enum {
    DEPTH_MAX = 32,
    DATA_SMALL = 4096,
    DATA_OBJECT = 128 << 10,
    DATA_LARGE = 1 << 20,
    DATA_WRITE = 4 << 20,
    ROUNDS_MAX = 101,
    BODY = 60
};

enum path { PATH_TCP, PATH_TLS, PATH_LOCAL, PATH_RDMA };

static struct verbs *rdma;

struct world;

struct slot {
    struct rpc_call rpc;
    struct world *w;
    uint8_t body[BODY];
    struct iovec iov;
};

struct world {
    struct loop *server, *client;
    struct net_acceptor *acceptor;
    struct net *server_net, *client_net;
    struct loop_addr addr;
    struct loop_msg begin;
    struct loop_timer end;
    struct net_tls *tls;
    uint32_t depth, data_len;
    enum path path;
    bool stopping;
    uint64_t duration_ns, started_ns, ended_ns;
    uint64_t calls;
    uint32_t open;
    struct slot slots[DEPTH_MAX];
};

struct result {
    double per_second, cpu_us, latency_us;
};

static int on_resolve(void *arg, net_endpoint e, struct loop_addr *out)
{
    (void)e;
    *out = ((struct world *)arg)->addr;
    return 0;
}

/* What a write does: data in, a small answer back. */
static void on_request(void *arg, struct rpc_request *req)
{
    check(req->data_len == ((const struct world *)arg)->data_len);
    rpc_reply_status(req, 0);
}

static struct net *on_route(void *arg, net_endpoint target)
{
    (void)target;
    return ((struct world *)arg)->server_net;
}

static void slot_start(struct slot *s)
{
    s->rpc.deadline_ns = loop_now(s->w->client) + 10 * NS_PER_S;
    rpc_call_start(s->w->client_net, &s->rpc);
}

static void slot_done(struct rpc_call *c)
{
    struct slot *s = container_of(c, struct slot, rpc);
    struct world *w = s->w;

    check(c->status == 0);
    w->calls++;
    if (!w->stopping) {
        slot_start(s);
        return;
    }
    if (--w->open == 0) {
        w->ended_ns = loop_now(w->client);
        loop_stop(w->client);
    }
}

static void on_end(struct loop_timer *t)
{
    container_of(t, struct world, end)->stopping = true;
}

static void on_begin(struct loop_msg *msg)
{
    struct world *w = container_of(msg, struct world, begin);

    if (w->path == PATH_LOCAL)
        net_link(w->client_net, net_endpoint_make(NET_OSD, 1), w->server_net);
    w->started_ns = loop_now(w->client);
    loop_timer_init(&w->end, on_end);
    loop_timer_start(w->client, &w->end, w->started_ns + w->duration_ns);
    w->open = w->depth;
    for (uint32_t i = 0; i < w->depth; i++)
        slot_start(&w->slots[i]);
}

static void *run(void *arg)
{
    loop_run(arg);
    return NULL;
}

static uint64_t cpu_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &t);
    return (uint64_t)t.tv_sec * NS_PER_S + (uint64_t)t.tv_nsec;
}

static void world_create(struct world *w)
{
    struct net_identity identity = {.cluster = {1}, .secret = {2}};

    if (w->path == PATH_TLS) {
        check(net_tls_create(identity.cluster, identity.secret, true, &w->tls) == 0);
        net_tls_demand(w->tls);
        identity.tls = w->tls;
    }
    identity.rdma = w->path == PATH_RDMA ? rdma : NULL;
    struct net_config config = {
        .identity = identity,
        .self = net_endpoint_make(NET_OSD, 1),
        .incarnation = 1,
        .handle = on_request,
        .resolve = on_resolve,
        .arg = w,
    };
    struct net_acceptor_config acceptor = {.identity = identity, .route = on_route, .arg = w};

    check(loop_create(&w->server, LOOP_AUTO, 256) == 0 &&
          loop_create(&w->client, LOOP_AUTO, 256) == 0);
    config.loop = w->server;
    check(net_create(&config, &w->server_net) == 0);
    config.loop = w->client;
    config.self = net_endpoint_make(NET_CLIENT, 1);
    check(net_create(&config, &w->client_net) == 0);
    acceptor.loop = w->server;
    check(loop_addr_parse("127.0.0.1:0", &acceptor.listen));
    check(net_acceptor_create(&acceptor, &w->addr, &w->acceptor) == 0);
}

static struct result measure(uint32_t depth, uint32_t data_len, enum path path,
                             uint64_t duration_ns)
{
    struct world *w = mem_zalloc(sizeof(*w));
    uint8_t *data = mem_alloc_aligned(data_len, 4096);
    pthread_t server, client;

    memset(data, 1, data_len);
    w->depth = depth;
    w->data_len = data_len;
    w->path = path;
    w->duration_ns = duration_ns;
    world_create(w);
    net_add_memory(w->client_net, data, data_len);
    for (uint32_t i = 0; i < depth; i++) {
        struct slot *s = &w->slots[i];
        s->w = w;
        s->iov = (struct iovec){data, data_len};
        s->rpc.to = net_endpoint_make(NET_OSD, 1);
        s->rpc.body = (struct slice){s->body, BODY};
        s->rpc.data = &s->iov;
        s->rpc.data_count = 1;
        s->rpc.done = slot_done;
    }
    uint64_t cpu = cpu_ns();
    w->begin.run = on_begin;
    loop_post(w->client, &w->begin);
    check(pthread_create(&server, NULL, run, w->server) == 0);
    check(pthread_create(&client, NULL, run, w->client) == 0);
    pthread_join(client, NULL);
    cpu = cpu_ns() - cpu;
    loop_stop(w->server);
    pthread_join(server, NULL);

    double seconds = (double)(w->ended_ns - w->started_ns) / 1e9;
    struct result r = {
        .per_second = (double)w->calls / seconds,
        .cpu_us = (double)cpu / 1e3 / (double)w->calls,
        .latency_us = seconds * 1e6 * depth / (double)w->calls,
    };
    loop_halt(w->server);
    loop_halt(w->client);
    net_acceptor_destroy(w->acceptor);
    net_destroy(w->server_net);
    net_destroy(w->client_net);
    loop_destroy(w->server);
    loop_destroy(w->client);
    net_tls_destroy(w->tls);
    free(data);
    free(w);
    return r;
}

/* ---- What encryption costs ---- */

static int by_value(const void *a, const void *b)
{
    double x = *(const double *)a, y = *(const double *)b;

    return (x > y) - (x < y);
}

static double median(double *values, uint32_t count)
{
    qsort(values, count, sizeof(*values), by_value);
    return values[count / 2];
}

/* CPU time to encrypt and decrypt `len` bytes in records, with everything in the cache. */
static double cipher_us(uint32_t len)
{
    enum { TIMES = 2000 };
    static uint8_t plain[TLS_CONTENT_MAX], sealed[TLS_CONTENT_MAX + TLS_SEAL_EXTRA];
    const uint32_t record = len < TLS_CONTENT_MAX ? len : TLS_CONTENT_MAX;
    const struct iovec content = {plain, record};
    /* With the same secret in both directions, it opens its own records. */
    struct tls_records *records = tls_records_create(&(struct tls_records_config){
        .cipher = GNUTLS_CIPHER_AES_128_GCM, .key_bytes_max = TLS_KEY_BYTES_MAX});

    check(records != NULL);
    const clock_t begin = clock();
    for (int i = 0; i < TIMES; i++) {
        struct tls_source source = tls_source_make(&content, 1);
        struct iovec wire = {sealed, tls_records_seal(records, &source, sealed)};
        check(tls_records_open(records, &wire, plain, record) == record);
    }
    tls_records_destroy(records);
    return (double)(clock() - begin) * 1e6 / CLOCKS_PER_SEC / TIMES * len / record;
}

static int compare_tls(uint64_t rounds)
{
    /* No frame has 4 MiB. Such a write is a call for each object that it touches, all at once: of the
     * usual size, or of the greatest. */
    static const struct {
        const char *name;
        uint32_t depth, data_len, calls;
    } cases[] = {
        {"4k_depth_1", 1, DATA_SMALL, 1},
        {"4k_depth_32", 32, DATA_SMALL, 1},
        {"4m_of_128k", DATA_WRITE / DATA_OBJECT, DATA_OBJECT, DATA_WRITE / DATA_OBJECT},
        {"4m_of_1m", DATA_WRITE / DATA_LARGE, DATA_LARGE, DATA_WRITE / DATA_LARGE},
    };
    static const enum path paths[] = {PATH_TCP, PATH_TLS};
    double cpu_us[COUNT_OF(cases)][COUNT_OF(paths)][ROUNDS_MAX],
        alone_us[COUNT_OF(cases)][ROUNDS_MAX];

    if (rounds < 1 || rounds > ROUNDS_MAX) {
        fprintf(stderr, "1 to %d rounds\n", ROUNDS_MAX);
        return 2;
    }
    for (uint32_t round = 0; round < rounds; round++) {
        for (size_t i = 0; i < COUNT_OF(cases); i++) {
            alone_us[i][round] = cipher_us(cases[i].data_len * cases[i].calls);
            for (size_t k = 0; k < COUNT_OF(paths); k++) {
                struct result r =
                    measure(cases[i].depth, cases[i].data_len, paths[k], NS_PER_S / 4);
                cpu_us[i][k][round] = r.cpu_us * cases[i].calls;
            }
        }
    }
    double plain[COUNT_OF(cases)], tls[COUNT_OF(cases)];
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        plain[i] = median(cpu_us[i][0], (uint32_t)rounds);
        tls[i] = median(cpu_us[i][1], (uint32_t)rounds);
        printf("%-12s us CPU each: plain %7.1f (%.1f to %.1f), TLS %7.1f (%.1f to %.1f), cipher "
               "%.1f\n",
               cases[i].name, plain[i], cpu_us[i][0][0], cpu_us[i][0][rounds - 1], tls[i],
               cpu_us[i][1][0], cpu_us[i][1][rounds - 1], median(alone_us[i], (uint32_t)rounds));
    }
    printf("{\"bench\": \"net_rpc_tls\", \"rounds\": %u", (unsigned)rounds);
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        printf(", \"%s\": {\"plain_cpu_us\": %.2f, \"tls_cpu_us\": %.2f}", cases[i].name, plain[i],
               tls[i]);
    printf("}\n");
    return 0;
}

/* ---- All paths ---- */

static int compare_paths(int argc, char **argv)
{
    static const struct {
        const char *name;
        uint32_t depth, data_len;
        enum path path;
    } cases[] = {
        {"tcp_depth_1", 1, DATA_SMALL, PATH_TCP},
        {"rdma_depth_1", 1, DATA_SMALL, PATH_RDMA},
        {"tls_depth_1", 1, DATA_SMALL, PATH_TLS},
        {"tcp_depth_32", 32, DATA_SMALL, PATH_TCP},
        {"rdma_depth_32", 32, DATA_SMALL, PATH_RDMA},
        {"tcp_object", 4, DATA_OBJECT, PATH_TCP},
        {"rdma_object", 4, DATA_OBJECT, PATH_RDMA},
        {"tls_depth_32", 32, DATA_SMALL, PATH_TLS},
        {"tcp_large", 4, DATA_LARGE, PATH_TCP},
        {"tls_large", 4, DATA_LARGE, PATH_TLS},
        {"local_depth_1", 1, DATA_SMALL, PATH_LOCAL},
        {"local_depth_32", 32, DATA_SMALL, PATH_LOCAL},
    };
    uint64_t seconds = argc > 1 ? strtoull(argv[1], NULL, 10) : 2;
    struct result results[COUNT_OF(cases)];
    bool is_left_out[COUNT_OF(cases)];

    check(argc <= 2 || verbs_open(argv[2], NULL, &rdma) == 0);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        is_left_out[i] = rdma == NULL ? cases[i].path == PATH_RDMA
                                      : cases[i].path != PATH_RDMA && cases[i].path != PATH_TCP;
        if (is_left_out[i])
            continue;
        results[i] = measure(cases[i].depth, cases[i].data_len, cases[i].path, seconds * NS_PER_S);
        printf("%-16s %9.0f calls/s  %6.2f us CPU each  %7.1f us round trip\n", cases[i].name,
               results[i].per_second, results[i].cpu_us, results[i].latency_us);
    }
    printf("{\"bench\": \"net_rpc\", \"data_bytes\": %d", DATA_SMALL);
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        if (is_left_out[i])
            continue;
        printf(", \"%s\": {\"calls_per_second\": %.0f, \"cpu_us\": %.2f, \"latency_us\": %.1f}",
               cases[i].name, results[i].per_second, results[i].cpu_us, results[i].latency_us);
    }
    printf("}\n");
    return 0;
}

int main(int argc, char **argv)
{
    if (argc > 1 && strcmp(argv[1], "--tls") == 0)
        return compare_tls(argc > 2 ? strtoull(argv[2], NULL, 10) : 21);
    return compare_paths(argc, argv);
}
