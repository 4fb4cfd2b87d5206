/* The stage of shared memory, in the simulator. There are no pings here, so a lost wake-up stops the stream. */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include <cmocka.h>

#include "net/shm_internal.h"
#include "net/tls.h"
#include "tests/unit/net/one_host.h"

#define MS NS_PER_MS

enum { STREAM = 3 * SHM_RING_SIZE, SEEDS = 12, PENDING = 1 << 30 };

struct side {
    struct sim_host *host;
    struct loop *loop;
    struct shm home;
    struct stage stage;
    struct loop_op send, receive;
    struct iovec iov;
    size_t sent, received;
    size_t send_until, receive_until; /* so far, done() starts the next op */
    bool closes_when_done;
    uint8_t buf[STREAM];
};

static struct sim *sim;
static struct side node, client;
static struct side *const sides[] = {&node, &client};
static uint8_t stream[STREAM];
static uint32_t files_before;

static uint32_t files_count(void)
{
    uint32_t count = 0;

    for (int fd = 0; fd < 64; fd++)
        count += lseek(fd, 0, SEEK_CUR) >= 0 || errno != EBADF;
    return count;
}

static void run(uint64_t ns)
{
    sim_run_until(sim, sim_now(sim) + ns);
}

static size_t some_of(size_t len)
{
    struct prng *p = sim_prng(sim);
    const size_t some = 1 + prng_below(p, (size_t)1 << (10 + prng_below(p, 12)));

    return MIN(len, some);
}

static void start_send(struct side *s, size_t len)
{
    s->iov = (struct iovec){stream + s->sent, len};
    s->send.result = PENDING;
    stage_send(&s->stage, &s->send, &s->iov, 1);
}

static void start_receive(struct side *s, size_t len)
{
    s->receive.result = PENDING;
    stage_recv(&s->stage, &s->receive, s->buf + s->received, len);
}

static void on_sent(struct loop_op *op)
{
    struct side *s = container_of(op, struct side, send);

    s->sent += (size_t)MAX(op->result, 0);
    if (s->closes_when_done)
        stage_close(&s->stage);
    if (op->result > 0 && s->sent < s->send_until)
        start_send(s, some_of(s->send_until - s->sent));
}

static void on_received(struct loop_op *op)
{
    struct side *s = container_of(op, struct side, receive);

    s->received += (size_t)MAX(op->result, 0);
    if (s->closes_when_done)
        stage_close(&s->stage);
    if (prng_chance(sim_prng(sim), 1, 8))
        sim_loop_hold(s->loop, prng_below(sim_prng(sim), 200000));
    if (op->result > 0 && s->received < s->receive_until)
        start_receive(s, some_of(s->receive_until - s->received));
}

static void on_connected(struct loop_op *op)
{
    assert_int_equal(op->result, 0);
}

static void world_connect(uint64_t seed)
{
    struct loop_listener *listener;
    struct loop_addr addr;
    struct loop_op ops[2];

    files_before = files_count();
    is_one_host = true;
    sim = sim_create(&(struct sim_config){.seed = seed});
    sim_use_descriptors(sim, &one_host);
    for (uint32_t i = 0; i < 2; i++) {
        struct side *s = sides[i];
        memset(s, 0, offsetof(struct side, buf));
        s->host = sim_host_create(sim, i + 1);
        s->loop = sim_loop_create(s->host);
        loop_busy_poll(s->loop, (seed >> i & 1) != 0 ? LOOP_BUSY_POLL_NS : 0);
        shm_init(&s->home);
        loop_op_init(&s->send, on_sent);
        loop_op_init(&s->receive, on_received);
        loop_op_init(&ops[i], on_connected);
    }
    sim_host_addr(node.host, 7400, &addr);
    assert_int_equal(loop_listen(node.loop, &addr, &listener, &addr), 0);
    loop_accept(node.loop, &ops[0], listener);
    loop_connect(client.loop, &ops[1], &addr);
    run(100 * MS);
    for (int i = 0; i < 2; i++)
        stage_plain_init(&sides[i]->stage, sides[i]->loop, ops[i].conn);
}

static void world_start(void)
{
    stage_shm_start(&node.stage, &node.home, &(struct hello){.is_server = true});
    stage_shm_start(&client.stage, &client.home, &(struct hello){0});
}

static void world_open(uint64_t seed)
{
    world_connect(seed);
    world_start();
    run(100 * MS);
    assert_true(stage_is_shared(&node.stage) && stage_is_shared(&client.stage));
}

/* Nothing is left once the stages are closed. */
static void world_close(void)
{
    stage_close(&node.stage);
    stage_close(&client.stage);
    run(100 * MS);
    for (int i = 0; i < 2; i++) {
        const struct side *s = sides[i];
        assert_true(s->send.result != PENDING && s->receive.result != PENDING);
        assert_true(list_empty(&s->home.conns) && s->home.conns_count == 0);
        assert_int_equal(s->home.touched, 0);
        loop_destroy(s->loop);
    }
    sim_destroy(sim);
    assert_int_equal(files_count(), files_before);
}

static void start_streams(size_t len)
{
    for (int i = 0; i < 2; i++) {
        sides[i]->send_until = sides[i]->receive_until = len;
        start_send(sides[i], some_of(len));
        start_receive(sides[i], some_of(len));
    }
}

/* Within less than SHM_TRIM_MS, since that timer would hide a lost wake-up. */
static void pass_streams(size_t len)
{
    start_streams(len);
    run(1000 * MS);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(sides[i]->received, len);
        assert_true(memcmp(sides[i]->buf, stream, len) == 0);
    }
}

static size_t resident_bytes(const struct side *s)
{
    const size_t page = (size_t)getpagesize();
    static uint8_t pages[SHM_MEMORY_SIZE / 4096];
    size_t bytes = 0;

    assert_int_equal(mincore(s->stage.shm->setup.pair.base, SHM_MEMORY_SIZE, pages), 0);
    for (size_t i = 0; i < SHM_MEMORY_SIZE / page; i++)
        bytes += (pages[i] & 1) * page;
    return bytes;
}

/* ---- The stream ---- */

static void streams_arrive_whole_whether_loops_poll_or_sleep(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        world_connect(seed);
        world_start();
        pass_streams(STREAM);
        assert_true(stage_is_shared(&node.stage) && stage_is_shared(&client.stage));
        world_close();
    }
}

static void a_full_ring_holds_a_send_until_it_is_read(void **state)
{
    (void)state;
    world_open(0);
    start_send(&node, STREAM);
    run(100 * MS);
    assert_int_equal(node.send.result, PENDING);
    client.receive_until = STREAM;
    start_receive(&client, STREAM);
    run(100 * MS);
    assert_int_equal(node.send.result, STREAM);
    world_close();
}

static void what_a_client_has_sent_before_its_end_is_received(void **state)
{
    (void)state;
    world_open(0);
    start_send(&client, 1000);
    run(10 * MS);
    stage_close(&client.stage);
    run(10 * MS);
    node.receive_until = STREAM;
    start_receive(&node, 100); /* its done() asks for the rest */
    start_send(&node, 1);
    run(10 * MS);
    assert_int_equal(node.received, 1000);
    assert_int_equal(node.receive.result, 0);
    assert_int_equal(node.send.result, -EPIPE);
    world_close();
}

static void a_frozen_client_keeps_no_pages_and_reads_no_zeros(void **state)
{
    (void)state;
    world_open(0);
    start_send(&node, STREAM);
    start_send(&client, STREAM);
    run(10 * MS);
    assert_true(resident_bytes(&client) > 2ul * SHM_RING_SIZE);
    stage_close(&node.stage);
    assert_int_equal(resident_bytes(&client), getpagesize());
    start_receive(&client, STREAM);
    run(10 * MS);
    assert_int_equal(client.receive.result, -ECONNRESET);
    world_close();
}

static void random_bytes_in_the_memory_end_the_connection(void **state)
{
    (void)state;
    world_open(0);
    memcpy(client.stage.shm->setup.pair.base, stream, SHM_MEMORY_SIZE);
    start_streams(STREAM);
    run(10 * MS);
    assert_int_equal(node.receive.result, -EPROTO);
    assert_int_equal(node.send.result, -EPROTO);
    world_close();
}

static void either_side_may_close_at_any_moment(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 100; seed++) {
        struct side *closer = sides[seed >> 2 & 1], *other = sides[~seed >> 2 & 1];

        world_connect(seed);
        world_start();
        start_streams(10000);
        other->receive_until = STREAM;
        run(prng_below(sim_prng(sim), 4 * MS));
        closer->send_until = closer->receive_until = 0;
        stage_close(&closer->stage);
        run(100 * MS);
        assert_true(other->receive.result <= 0);
        assert_true(memcmp(other->buf, stream, other->received) == 0);
        world_close();
    }
}

static void a_close_inside_done_cancels_the_other_op(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 4; seed++) {
        const bool send_ends_first = seed < 2;

        world_open(seed);
        start_send(&client, 1000);
        run(10 * MS);
        node.closes_when_done = true;
        start_send(&node, send_ends_first ? 1 : STREAM);
        start_receive(&node, STREAM);
        run(10 * MS);
        assert_int_equal(node.send.result, send_ends_first ? 1 : -ECANCELED);
        assert_int_equal(node.receive.result, send_ends_first ? -ECANCELED : 1000);
        world_close();
    }
}

/* ---- Memory ---- */

static void an_idle_connection_keeps_three_pages(void **state)
{
    (void)state;
    world_open(0);
    pass_streams(STREAM);
    assert_true(resident_bytes(&node) > SHM_RING_SIZE);
    for (int i = 0; i < 6; i++) {
        node.sent = node.received = client.sent = client.received = 0;
        pass_streams(80); /* pings */
    }
    assert_int_equal(resident_bytes(&node), 3 * getpagesize());
    assert_in_range(node.home.touched, 1, 80);
    world_close();
}

static void unread_bytes_outlast_the_trimming(void **state)
{
    (void)state;
    world_open(0);
    start_send(&node, SHM_RING_SIZE);
    run(MS * 3 * SHM_TRIM_MS);
    start_receive(&client, STREAM);
    run(10 * MS);
    assert_int_equal(client.received, SHM_RING_SIZE);
    assert_true(memcmp(client.buf, stream, SHM_RING_SIZE) == 0);
    world_close();
}

static void beyond_the_budget_a_ring_stays_small_and_works(void **state)
{
    (void)state;
    world_open(1);
    node.home.touched = client.home.touched = SHM_BUDGET;
    pass_streams(STREAM);
    assert_in_range(resident_bytes(&node), 1, 2 * SHM_REACH_MIN + getpagesize());
    node.home.touched -= SHM_BUDGET;
    client.home.touched -= SHM_BUDGET;
    world_close();
}

/* ---- Staying on TCP ---- */

static void assert_tcp_is_used(void)
{
    pass_streams(100000);
    assert_false(stage_is_shared(&node.stage) || stage_is_shared(&client.stage));
}

static void a_client_of_another_host_gets_none(void **state)
{
    (void)state;
    world_connect(0);
    is_one_host = false;
    world_start();
    assert_tcp_is_used();
    world_close();
}

static void a_client_behind_a_proxy_declines(void **state)
{
    (void)state;
    world_connect(0);
    world_start();
    client.stage.shm->setup.client.port++;
    assert_tcp_is_used();
    world_close();
}

static void a_client_beyond_the_limit_gets_none(void **state)
{
    (void)state;
    world_connect(0);
    node.home.conns_count = SHM_CONNS_MAX;
    world_start();
    assert_tcp_is_used();
    node.home.conns_count -= SHM_CONNS_MAX;
    world_close();
}

static void an_encrypted_connection_gets_none(void **state)
{
    const uint8_t cluster[16] = {1}, secret[32] = {2};
    struct net_tls *tls;

    (void)state;
    assert_int_equal(net_tls_create(cluster, secret, true, &tls), 0);
    world_connect(0);
    assert_int_equal(stage_tls_start(&client.stage, tls, false), 0);
    start_send(&client, 1);
    start_receive(&node, 1);
    run(100 * MS);
    assert_int_equal(stage_tls_start(&node.stage, tls, true), 0);
    start_receive(&node, 1);
    run(100 * MS);
    client.sent = node.received = 0;
    world_start();
    assert_tcp_is_used();
    world_close();
    net_tls_destroy(tls);
}

/* Both sides are in this process, so the shortage hits one or the other, after any number of steps. */
static void a_shortage_of_descriptors_at_any_step_leaves_tcp(void **state)
{
    uint32_t declined_at[SHM_CONFIRM + 1] = {0};
    struct rlimit files;

    (void)state;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &files), 0);
    const struct rlimit none = {0, files.rlim_max};
    for (uint64_t seed = 0; seed < 60; seed++) {
        world_connect(seed);
        if (seed > 0) {
            world_start();
            run(prng_below(sim_prng(sim), 2 * MS));
        }
        assert_int_equal(setrlimit(RLIMIT_NOFILE, &none), 0);
        if (seed == 0)
            world_start();
        run(100 * MS);
        assert_int_equal(setrlimit(RLIMIT_NOFILE, &files), 0);
        const struct shm_message last = node.stage.shm->setup.last;
        declined_at[last.step] += !last.is_yes;
        pass_streams(10000);
        assert_int_equal(stage_is_shared(&client.stage), last.is_yes);
        world_close();
    }
    for (int step = SHM_OFFER; step <= SHM_CONFIRM; step++)
        assert_true(declined_at[step] > 0);
}

static void a_message_out_of_turn_ends_the_connection(void **state)
{
    uint8_t message[SHM_MESSAGE_SIZE];

    (void)state;
    world_connect(0);
    stage_shm_start(&node.stage, &node.home, &(struct hello){.is_server = true});
    shm_message_encode(&(struct shm_message){.step = SHM_CONFIRM, .is_yes = true}, message);
    stage_send(&client.stage, &client.send, &(struct iovec){message, sizeof(message)}, 1);
    start_receive(&node, 1);
    run(100 * MS);
    assert_int_equal(node.receive.result, -EPROTO);
    world_close();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(streams_arrive_whole_whether_loops_poll_or_sleep),
        cmocka_unit_test(a_full_ring_holds_a_send_until_it_is_read),
        cmocka_unit_test(what_a_client_has_sent_before_its_end_is_received),
        cmocka_unit_test(a_frozen_client_keeps_no_pages_and_reads_no_zeros),
        cmocka_unit_test(random_bytes_in_the_memory_end_the_connection),
        cmocka_unit_test(either_side_may_close_at_any_moment),
        cmocka_unit_test(a_close_inside_done_cancels_the_other_op),
        cmocka_unit_test(an_idle_connection_keeps_three_pages),
        cmocka_unit_test(unread_bytes_outlast_the_trimming),
        cmocka_unit_test(beyond_the_budget_a_ring_stays_small_and_works),
        cmocka_unit_test(a_client_of_another_host_gets_none),
        cmocka_unit_test(a_client_behind_a_proxy_declines),
        cmocka_unit_test(a_client_beyond_the_limit_gets_none),
        cmocka_unit_test(an_encrypted_connection_gets_none),
        cmocka_unit_test(a_shortage_of_descriptors_at_any_step_leaves_tcp),
        cmocka_unit_test(a_message_out_of_turn_ends_the_connection),
    };

    for (size_t i = 0; i < STREAM; i++)
        stream[i] = (uint8_t)mix64(i);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
