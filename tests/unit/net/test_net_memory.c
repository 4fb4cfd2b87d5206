/*
 * What an idle connection keeps on the heap, GnuTLS's share included. The sockets are real, because
 * simulated ones are on the heap too. One loop has both ends of every connection.
 */

#include <malloc.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/check.h"
#include "net/internal.h"

enum {
    IDLE_BYTES_MAX = 32 << 10, /* at each end */
    CONNS = 16,
    DATA = 300 << 10, /* more than any buffer holds */
    LOOK_MS = 100,
    PATIENCE_S = 30,
};

struct world {
    struct loop *loop;
    struct net_tls *tls;
    struct net_acceptor *acceptor;
    struct net *server, *client;
    struct loop_addr addr;
    struct rpc_call call;
    struct iovec iov;
    struct loop_timer timer;
    uint8_t sent[DATA], received[DATA];
};

/* A sanitizer has its own allocator. */
size_t sanitizer_heap_bytes(void) __asm__("__sanitizer_get_current_allocated_bytes")
    __attribute__((weak));

static size_t heap_bytes(void)
{
    if (sanitizer_heap_bytes != NULL)
        return sanitizer_heap_bytes();
    const struct mallinfo2 info = mallinfo2();
    return info.uordblks + info.hblkhd;
}

static int on_resolve(void *arg, net_endpoint peer, struct loop_addr *out)
{
    (void)peer;
    *out = ((const struct world *)arg)->addr;
    return 0;
}

static struct net *on_route(void *arg, net_endpoint target)
{
    (void)target;
    return ((struct world *)arg)->server;
}

static void on_request(void *arg, struct rpc_request *req)
{
    (void)arg;
    req->reply_data = req->data;
    req->reply_data_len = req->data_len;
    rpc_reply(req);
}

static void on_answer(struct rpc_call *call)
{
    loop_stop(container_of(call, struct world, call)->loop);
}

static void on_timer(struct loop_timer *timer)
{
    loop_stop(container_of(timer, struct world, timer)->loop);
}

static void world_open(struct world *w, bool encrypts)
{
    struct net_identity id = {.cluster = {1}, .secret = {2}};

    w->tls = NULL;
    if (encrypts)
        assert_int_equal(net_tls_create(id.cluster, id.secret, true, &w->tls), 0);
    net_tls_demand(w->tls);
    id.tls = w->tls;
    assert_int_equal(loop_create(&w->loop, LOOP_AUTO, 256), 0);
    struct net_config config = {.loop = w->loop,
                                .identity = id,
                                .self = net_endpoint_make(NET_OSD, 1),
                                .handle = on_request,
                                .resolve = on_resolve,
                                .arg = w};
    assert_int_equal(net_create(&config, &w->server), 0);
    config.self = net_endpoint_make(NET_CLIENT, 1);
    assert_int_equal(net_create(&config, &w->client), 0);
    struct net_acceptor_config acceptor = {
        .loop = w->loop, .identity = id, .route = on_route, .arg = w};
    assert_true(loop_addr_parse("127.0.0.1:0", &acceptor.listen));
    assert_int_equal(net_acceptor_create(&acceptor, &w->addr, &w->acceptor), 0);
    loop_timer_init(&w->timer, on_timer);
}

static void world_close(struct world *w)
{
    loop_halt(w->loop);
    net_acceptor_destroy(w->acceptor);
    net_destroy(w->server);
    net_destroy(w->client);
    loop_destroy(w->loop);
    net_tls_destroy(w->tls);
}

/* Over the connection with this number, which the first call opens. */
static void echo(struct world *w, uint32_t number, uint32_t len)
{
    loop_random(w->loop, w->sent, len);
    w->iov = (struct iovec){w->sent, len};
    w->call = (struct rpc_call){.to = net_endpoint_make(NET_OSD, number),
                                .kind = 1,
                                .data = &w->iov,
                                .data_count = 1,
                                .data_buf = w->received,
                                .data_buf_size = DATA,
                                .deadline_ns = loop_now(w->loop) + PATIENCE_S * NS_PER_S,
                                .done = on_answer};
    rpc_call_start(w->client, &w->call);
    loop_run(w->loop);
    assert_int_equal(w->call.status, 0);
    assert_int_equal(w->call.reply_data_len, len);
    assert_memory_equal(w->received, w->sent, len);
}

static bool is_quiet(const struct net *n)
{
    list_for_each (pos, &n->conns) {
        if (container_of(pos, struct conn, link)->rx_buf.size > ELASTIC_SIZE_MIN)
            return false;
    }
    return true;
}

static void check_idle_bytes(bool encrypts)
{
    static struct world w;
    struct net_figures figures;

    world_open(&w, encrypts);
    const size_t before = heap_bytes();
    const size_t ends = 2 * (size_t)CONNS;
    for (uint32_t i = 1; i <= CONNS; i++)
        echo(&w, i, DATA);
    const uint64_t end_ns = loop_now(w.loop) + PATIENCE_S * NS_PER_S;
    size_t bytes = 0;
    do {
        loop_timer_start(w.loop, &w.timer, loop_now(w.loop) + LOOK_MS * NS_PER_MS);
        loop_run(w.loop);
        bytes = (heap_bytes() - before) / ends;
    } while ((bytes > IDLE_BYTES_MAX || !is_quiet(w.server) || !is_quiet(w.client)) &&
             loop_now(w.loop) < end_ns);
    print_message("%zu bytes at each end\n", bytes);
    assert_in_range(bytes, sizeof(struct conn), IDLE_BYTES_MAX);
    net_figures(w.server, &figures);
    assert_int_equal(figures.tcp, CONNS);

    /* Around the size of a buffer that has shrunk, and far beyond it. */
    for (uint32_t i = 1; i <= CONNS; i++) {
        echo(&w, i, ELASTIC_SIZE_MIN - FRAME_HEADER - 24 + 2 * i);
        echo(&w, i, DATA);
    }
    world_close(&w);
}

static void a_connection_that_goes_idle_keeps_at_most_32_kib(void **state)
{
    (void)state;
    check_idle_bytes(false);
}

static void an_encrypted_connection_that_goes_idle_keeps_at_most_32_kib(void **state)
{
    (void)state;
    check_idle_bytes(true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_connection_that_goes_idle_keeps_at_most_32_kib),
        cmocka_unit_test(an_encrypted_connection_that_goes_idle_keeps_at_most_32_kib),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
