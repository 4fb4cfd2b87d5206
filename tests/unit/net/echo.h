/* An OSD's net that echoes data to a client's, over real sockets. One loop has both. */

#ifndef TESTS_UNIT_NET_ECHO_H
#define TESTS_UNIT_NET_ECHO_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/check.h"
#include "net/internal.h"

enum {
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

static inline int on_resolve(void *arg, net_endpoint peer, struct loop_addr *out)
{
    (void)peer;
    *out = ((const struct world *)arg)->addr;
    return 0;
}

static inline struct net *on_route(void *arg, net_endpoint target)
{
    (void)target;
    return ((struct world *)arg)->server;
}

static inline void on_request(void *arg, struct rpc_request *req)
{
    (void)arg;
    req->reply_data = req->data;
    req->reply_data_len = req->data_len;
    rpc_reply(req);
}

static inline void on_answer(struct rpc_call *call)
{
    loop_stop(container_of(call, struct world, call)->loop);
}

static inline void on_timer(struct loop_timer *timer)
{
    loop_stop(container_of(timer, struct world, timer)->loop);
}

static inline void world_open(struct world *w, bool encrypts)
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
    config.identity.advertise.port = 1; /* nodes share no memory */
    assert_int_equal(net_create(&config, &w->client), 0);
    struct net_acceptor_config acceptor = {
        .loop = w->loop, .identity = id, .route = on_route, .arg = w};
    assert_true(loop_addr_parse("127.0.0.1:0", &acceptor.listen));
    assert_int_equal(net_acceptor_create(&acceptor, &w->addr, &w->acceptor), 0);
    loop_timer_init(&w->timer, on_timer);
}

static inline void world_close(struct world *w)
{
    loop_halt(w->loop);
    net_acceptor_destroy(w->acceptor);
    net_destroy(w->server);
    net_destroy(w->client);
    loop_destroy(w->loop);
    net_tls_destroy(w->tls);
}

/* Over the connection with this number, which the first call opens. */
static inline void echo(struct world *w, uint32_t number, uint32_t len)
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

static inline void world_idle(struct world *w)
{
    loop_timer_start(w->loop, &w->timer, loop_now(w->loop) + LOOK_MS * NS_PER_MS);
    loop_run(w->loop);
}

#endif /* TESTS_UNIT_NET_ECHO_H */
