/* The TLS stage in the simulator, as client and as server. Its peer is GnuTLS, driven by the test. */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/param.h>

#include <cmocka.h>
#include <gcrypt.h>

#include "base/prng.h"
#include "io/sim/sim.h"
#include "net/authority.h"
#include "net/tls_internal.h"

enum {
    STREAM = 400 << 10, /* in each direction: more than the stage's buffers hold */
    WIRE_MAX = 16 * STREAM,
    PIECES_MAX = 8,
    TURNS_MAX = 100000,
    SEEDS = 48,
};

#define TLS13(cipher) "NORMAL:-VERS-ALL:+VERS-TLS1.3:-CIPHER-ALL:+" cipher

struct transfer {
    struct loop_op op;
    bool is_busy, has_ended;
};

struct wire {
    uint8_t bytes[WIRE_MAX];
    size_t begin, end;
};

static struct world {
    struct prng prng;
    struct sim *sim;
    struct loop *loop;
    const char *priority;
    gnutls_certificate_credentials_t certificate;

    struct net_tls *tls;
    struct stage stage;
    struct transfer send, receive;
    struct iovec pieces[PIECES_MAX];
    size_t sent, received;

    gnutls_session_t peer;
    struct loop_conn *peer_conn;
    struct transfer peer_send, peer_receive;
    struct iovec peer_piece;
    size_t peer_sent, peer_received;
    unsigned peer_requests; /* for a new key */
} w;

static struct wire to_peer, from_peer;
static uint8_t stream[STREAM], received[STREAM];

static void on_ended(struct loop_op *op)
{
    struct transfer *t = container_of(op, struct transfer, op);

    t->is_busy = false;
    t->has_ended = true;
}

static struct loop_op *transfer_begin(struct transfer *t)
{
    *t = (struct transfer){.is_busy = true};
    loop_op_init(&t->op, on_ended);
    return &t->op;
}

/* What it has moved since the last look. */
static size_t transfer_take(struct transfer *t)
{
    if (!t->has_ended)
        return 0;
    t->has_ended = false;
    assert_true(t->op.result >= 0);
    return (size_t)t->op.result;
}

/* From 1 to `max`. Small sizes and those around a full record are likely. */
static size_t draw_size(size_t max)
{
    const size_t size = prng_chance(&w.prng, 1, 4)
                            ? TLS_CONTENT_MAX - 2 + prng_below(&w.prng, 5)
                            : 1 + prng_below(&w.prng, 1u << prng_below(&w.prng, 19));
    return MIN(size, max);
}

static ssize_t on_push(gnutls_transport_ptr_t arg, const void *bytes, size_t len)
{
    (void)arg;
    assert_true(from_peer.end + len <= WIRE_MAX);
    memcpy(from_peer.bytes + from_peer.end, bytes, len);
    from_peer.end += len;
    return (ssize_t)len;
}

static ssize_t on_pull(gnutls_transport_ptr_t arg, void *bytes, size_t len)
{
    (void)arg;
    len = MIN(len, to_peer.end - to_peer.begin);
    memcpy(bytes, to_peer.bytes + to_peer.begin, len);
    to_peer.begin += len;
    errno = EAGAIN;
    return len > 0 ? (ssize_t)len : -1;
}

static int prepare(void *arg, gnutls_session_t session)
{
    (void)arg;
    assert_int_equal(gnutls_priority_set_direct(session, w.priority, NULL), 0);
    return gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, w.certificate);
}

static void pass_time(void)
{
    sim_run_until(w.sim, sim_now(w.sim) + 10 * NS_PER_MS);
}

/* Moves the peer's bytes, in pieces that have nothing to do with its records. */
static void turn(void)
{
    to_peer.end += transfer_take(&w.peer_receive);
    if (!w.peer_receive.is_busy)
        loop_recv(w.loop, transfer_begin(&w.peer_receive), w.peer_conn, to_peer.bytes + to_peer.end,
                  WIRE_MAX - to_peer.end);
    from_peer.begin += transfer_take(&w.peer_send);
    if (!w.peer_send.is_busy && from_peer.begin < from_peer.end) {
        w.peer_piece = (struct iovec){from_peer.bytes + from_peer.begin,
                                      draw_size(from_peer.end - from_peer.begin)};
        loop_send(w.loop, transfer_begin(&w.peer_send), w.peer_conn, &w.peer_piece, 1);
    }
    pass_time();
}

static void world_connect(void)
{
    struct sim_host *host = sim_host_create(w.sim, 1);
    struct loop_listener *listener;
    struct loop_addr addr;

    w.loop = sim_loop_create(host);
    sim_host_addr(host, 7400, &addr);
    assert_int_equal(loop_listen(w.loop, &addr, &listener, &addr), 0);
    loop_accept(w.loop, transfer_begin(&w.receive), listener);
    loop_connect(w.loop, transfer_begin(&w.send), &addr);
    while (w.receive.is_busy || w.send.is_busy)
        pass_time();
    assert_int_equal(transfer_take(&w.receive) + transfer_take(&w.send), 0);
    stage_plain_init(&w.stage, w.loop, w.receive.op.conn);
    w.peer_conn = w.send.op.conn;
}

static void world_open(uint64_t seed, const char *priority, bool is_server)
{
    struct authority own;

    w = (struct world){.sim = sim_create(&(struct sim_config){.seed = seed}), .priority = priority};
    to_peer.begin = to_peer.end = from_peer.begin = from_peer.end = 0;
    prng_init(&w.prng, seed);
    world_connect();
    assert_int_equal(authority_write(NULL, &(struct authority_leaf){.name = "test"}, &own), 0);
    assert_int_equal(gnutls_certificate_allocate_credentials(&w.certificate), 0);
    assert_true(gnutls_certificate_set_x509_key(w.certificate, &own.certificate, 1, own.key) >= 0);
    authority_free(&own);

    /* GnuTLS accepts eight new keys a second: these, and the answers to three requests. */
    w.tls = net_tls_create_server(prepare, NULL);
    net_tls_limit_records(w.tls, STREAM / 4);
    assert_int_equal(stage_tls_start(&w.stage, w.tls, is_server), 0);

    assert_int_equal(
        gnutls_init(&w.peer, GNUTLS_NONBLOCK | (is_server ? GNUTLS_CLIENT : GNUTLS_SERVER)), 0);
    assert_int_equal(prepare(NULL, w.peer), 0);
    gnutls_transport_set_push_function(w.peer, on_push);
    gnutls_transport_set_pull_function(w.peer, on_pull);
    gnutls_handshake_set_timeout(w.peer, 0);
}

static void world_close(void)
{
    loop_halt(w.loop);
    loop_destroy(w.loop);
    net_tls_destroy(w.tls);
    gnutls_deinit(w.peer);
    gnutls_certificate_free_credentials(w.certificate);
    sim_destroy(w.sim);
}

static void peer_shake(void)
{
    int result = GNUTLS_E_AGAIN;

    for (int i = 0; i < TURNS_MAX && result == GNUTLS_E_AGAIN; i++) {
        turn();
        result = gnutls_handshake(w.peer);
    }
    assert_int_equal(result, 0);
}

/* A receive is left in flight. A client's Finished is not sent yet, so that its data can arrive with it. */
static void shake(void)
{
    stage_recv(&w.stage, transfer_begin(&w.receive), received, draw_size(STREAM));
    peer_shake();
}

static void owner_step(void)
{
    w.received += transfer_take(&w.receive);
    if (!w.receive.is_busy && w.received < STREAM)
        stage_recv(&w.stage, transfer_begin(&w.receive), received + w.received,
                   draw_size(STREAM - w.received));
    w.sent += transfer_take(&w.send);
    if (w.send.is_busy || w.sent == STREAM)
        return;
    const int count = 1 + (int)prng_below(&w.prng, PIECES_MAX);
    size_t at = w.sent;
    for (int i = 0; i < count; i++) {
        w.pieces[i] =
            (struct iovec){stream + at, prng_chance(&w.prng, 1, 8) ? 0 : draw_size(STREAM - at)};
        at += w.pieces[i].iov_len;
    }
    stage_send(&w.stage, transfer_begin(&w.send), w.pieces, count);
}

static void peer_write(void)
{
    const bool is_tls13 = gnutls_protocol_get_version(w.peer) == GNUTLS_TLS1_3;
    const bool pads = is_tls13 && prng_chance(&w.prng, 1, 3);
    const size_t len = pads && prng_chance(&w.prng, 1, 4)
                           ? 0
                           : draw_size(MIN(STREAM - w.peer_sent, TLS_CONTENT_MAX));
    const size_t padding_max =
        gnutls_record_get_max_size(w.peer) - gnutls_record_overhead_size(w.peer);
    const size_t padding = pads ? draw_size(MIN(padding_max, TLS_CONTENT_MAX - len)) : 0;

    /* A stage that has left its records to GnuTLS has that limit of eight keys too. */
    if (is_tls13 && w.stage.tls->records != NULL && prng_chance(&w.prng, 1, 10)) {
        const bool requests = prng_chance(&w.prng, 1, 2) && w.peer_requests++ < 3;
        assert_int_equal(gnutls_session_key_update(w.peer, requests ? GNUTLS_KU_PEER : 0), 0);
    }
    const ssize_t sent = gnutls_record_send2(w.peer, stream + w.peer_sent, len, padding, 0);
    assert_true(sent >= 0);
    w.peer_sent += (size_t)sent;
}

/* Returns GNUTLS_E_AGAIN, or why nothing more will come. */
static ssize_t peer_read(void)
{
    uint8_t data[TLS_CONTENT_MAX];

    while (to_peer.begin < to_peer.end) {
        const ssize_t len = gnutls_record_recv(w.peer, data, sizeof(data));
        if (len == GNUTLS_E_AGAIN)
            continue;
        if (len <= 0)
            return len;
        assert_true(w.peer_received + (size_t)len <= STREAM);
        assert_memory_equal(data, stream + w.peer_received, (size_t)len);
        w.peer_received += (size_t)len;
    }
    return GNUTLS_E_AGAIN;
}

static void exchange_streams(void)
{
    memset(received, 0, sizeof(received));
    shake();
    for (int i = 0; w.received < STREAM || w.peer_received < STREAM; i++) {
        assert_true(i < TURNS_MAX);
        for (uint64_t n = prng_below(&w.prng, 4); n > 0 && w.peer_sent < STREAM; n--)
            peer_write();
        turn();
        owner_step();
        assert_int_equal(peer_read(), GNUTLS_E_AGAIN);
    }
    assert_memory_equal(received, stream, STREAM);
}

/* The result of the receive that is in flight, or else of a new one. */
static int64_t receive(void)
{
    if (!w.receive.is_busy)
        stage_recv(&w.stage, transfer_begin(&w.receive), received, STREAM);
    for (int i = 0; i < TURNS_MAX && w.receive.is_busy; i++)
        turn();
    assert_false(w.receive.is_busy);
    return w.receive.op.result;
}

static void streams_survive_any_division_padding_and_new_keys(void **state)
{
    static const char *const priorities[] = {TLS13("AES-128-GCM"), TLS13("AES-256-GCM"),
                                             TLS13("CHACHA20-POLY1305")};

    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        print_message("seed %u\n", (unsigned)seed);
        world_open(seed, priorities[seed % 3], seed % 2);
        exchange_streams();
        assert_int_equal(w.stage.tls->session != NULL, gcry_fips_mode_active());
        assert_int_equal(gnutls_bye(w.peer, GNUTLS_SHUT_WR), 0);
        assert_int_equal(receive(), 0);
        world_close();
    }
}

static void gnutls_keeps_the_records_of_other_versions_and_ciphers(void **state)
{
    static const char *const priorities[] = {
        "NORMAL:-VERS-ALL:+VERS-TLS1.2:-CIPHER-ALL:+AES-128-GCM", TLS13("AES-128-CCM")};

    (void)state;
    for (size_t i = 0; i < COUNT_OF(priorities); i++) {
        world_open(i, priorities[i], true);
        exchange_streams();
        assert_null(w.stage.tls->records);
        world_close();
    }
}

static void a_client_that_wants_short_records_gets_them(void **state)
{
    static const size_t limits[] = {512, 5000, TLS_CONTENT_MAX - 1};

    (void)state;
    for (size_t i = 0; i < COUNT_OF(limits); i++) {
        world_open(i, TLS13("AES-128-GCM"), true);
        assert_int_equal(gnutls_record_set_max_recv_size(w.peer, limits[i]), 0);
        exchange_streams();
        assert_null(w.stage.tls->records);
        world_close();
    }
}

static void a_damaged_record_ends_the_connection_after_the_data_before_it(void **state)
{
    (void)state;
    for (int is_server = 0; is_server <= 1; is_server++) {
        world_open(1, TLS13("AES-128-GCM"), is_server);
        memset(received, 0, 2);
        shake();
        assert_int_equal(gnutls_record_send(w.peer, "a", 1), 1);
        assert_int_equal(gnutls_record_send(w.peer, "b", 1), 1);
        from_peer.bytes[from_peer.end - 1] ^= 1;
        assert_int_equal(receive(), 1);
        assert_int_equal(receive(), -EPIPE);
        assert_null(memchr(received, 'b', 2));
        stage_send(&w.stage, transfer_begin(&w.send), &(struct iovec){stream, 1}, 1);
        turn();
        turn();
        assert_int_equal(w.send.op.result, -EPIPE);
        if (!gcry_fips_mode_active()) {
            assert_int_equal(peer_read(), GNUTLS_E_FATAL_ALERT_RECEIVED);
            assert_int_equal(gnutls_alert_get(w.peer), GNUTLS_A_BAD_RECORD_MAC);
        }
        world_close();
    }
}

static int64_t receive_alert(const char *priority, gnutls_alert_description_t alert)
{
    world_open(1, priority, false);
    shake();
    assert_int_equal(gnutls_alert_send(w.peer, GNUTLS_AL_FATAL, alert), 0);
    const int64_t result = receive();
    world_close();
    return result;
}

static void an_alert_tells_a_refusal_from_damage(void **state)
{
    static const char *const priorities[] = {TLS13("AES-128-GCM"), TLS13("AES-128-CCM")};

    (void)state;
    for (size_t i = 0; i < COUNT_OF(priorities); i++) {
        assert_int_equal(receive_alert(priorities[i], GNUTLS_A_BAD_CERTIFICATE), -EACCES);
        assert_int_equal(receive_alert(priorities[i], GNUTLS_A_BAD_RECORD_MAC), -EPIPE);
    }
}

static void a_record_that_is_cut_short_gives_no_data(void **state)
{
    (void)state;
    world_open(1, TLS13("AES-128-GCM"), true);
    shake();
    assert_int_equal(gnutls_record_send(w.peer, stream, 5000), 5000);
    from_peer.end--;
    while (from_peer.begin < from_peer.end)
        turn();
    loop_conn_close(w.peer_conn);
    while (w.receive.is_busy)
        pass_time();
    assert_true(w.receive.op.result <= 0);
    world_close();
}

static void no_record_is_sealed_with_a_secret_that_gnutls_has_not_given(void **state)
{
    (void)state;
    world_open(1, TLS13("AES-128-GCM"), false);
    gnutls_handshake_set_secret_function(w.stage.tls->session, NULL);
    exchange_streams();
    assert_null(w.stage.tls->records);
    world_close();
}

static void on_withheld(struct loop_op *op)
{
    (void)op;
}

static void the_handshake_is_all_sent_though_an_earlier_send_completes_late(void **state)
{
    (void)state;
    world_open(1, TLS13("AES-128-GCM"), false);
    struct tls_conn *c = w.stage.tls;
    void (*const on_sent)(struct loop_op *) = c->tx.done;
    c->tx.done = on_withheld;
    stage_recv(&w.stage, transfer_begin(&w.receive), received, STREAM);
    while (c->state == TLS_SHAKING) {
        turn();
        assert_int_equal(gnutls_handshake(w.peer), GNUTLS_E_AGAIN);
        assert_int_equal(c->error, 0);
    }
    c->tx.done = on_sent;
    on_sent(&c->tx);
    peer_shake();
    world_close();
}

static void no_alert_is_added_to_a_send_that_is_under_way(void **state)
{
    (void)state;
    world_open(1, TLS13("AES-128-GCM"), true);
    shake();
    assert_int_equal(gnutls_record_send(w.peer, "a", 1), 1);
    assert_int_equal(receive(), 1);
    struct tls_conn *c = w.stage.tls;
    void (*const on_sent)(struct loop_op *) = c->tx.done;
    c->tx.done = on_withheld;
    stage_send(&w.stage, transfer_begin(&w.send), &(struct iovec){stream, 1}, 1);
    const uint32_t sealed = c->out_end;
    assert_int_equal(gnutls_record_send(w.peer, "b", 1), 1);
    from_peer.bytes[from_peer.end - 1] ^= 1;
    stage_recv(&w.stage, transfer_begin(&w.receive), received, STREAM);
    for (int i = 0; i < TURNS_MAX && c->error == 0; i++)
        turn();
    assert_int_equal(c->out_end, sealed);
    c->tx.done = on_sent;
    on_sent(&c->tx);
    assert_int_equal(receive(), -EPIPE);
    world_close();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(streams_survive_any_division_padding_and_new_keys),
        cmocka_unit_test(gnutls_keeps_the_records_of_other_versions_and_ciphers),
        cmocka_unit_test(a_client_that_wants_short_records_gets_them),
        cmocka_unit_test(a_damaged_record_ends_the_connection_after_the_data_before_it),
        cmocka_unit_test(an_alert_tells_a_refusal_from_damage),
        cmocka_unit_test(a_record_that_is_cut_short_gives_no_data),
        cmocka_unit_test(no_record_is_sealed_with_a_secret_that_gnutls_has_not_given),
        cmocka_unit_test(the_handshake_is_all_sent_though_an_earlier_send_completes_late),
        cmocka_unit_test(no_alert_is_added_to_a_send_that_is_under_way),
    };

    for (size_t i = 0; i < STREAM; i++) /* with runs of zeros, which look like padding */
        stream[i] = i % 5 < 2 ? 0 : (uint8_t)mix64(i);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
