/* What the hosts that want an image get of it: whether they may have it at all, and how much. */

#include "tests/unit/gw/nbd_world.h"

#include <stdio.h>

static struct {
    struct client_claim *asked[PEERS];
    uint32_t count, renames;
    struct gw_limits limits;
} world;

static int rig_open_alone(struct nbd_backend *b, const char *name, struct nbd_opened *out)
{
    out->claims = 7 + world.renames;
    return rig_open(b, name, out);
}

static bool rig_claim(struct nbd_backend *b, struct client_claim *claim, uint64_t deadline_ns)
{
    (void)b;
    (void)deadline_ns;
    assert_int_equal(claim->image, 7);
    world.asked[world.count++] = claim;
    return true;
}

static struct client_claim *answer(int code)
{
    assert_int_equal(world.count, 1);
    struct client_claim *claim = world.asked[0];

    world.count = 0;
    claim->call.result.code = code;
    snprintf(claim->call.result.message, sizeof(claim->call.result.message), "somebody has it");
    claim->done(claim);
    return claim;
}

static void rig_init_alone(struct rig *r)
{
    memset(&world, 0, sizeof(world));
    rig_init(r, 7, 0);
    r->backend.open = rig_open_alone;
    r->backend.claim = rig_claim;
}

static struct peer *peer_asks(struct rig *r, uint32_t i)
{
    struct peer *p = peer_connect(r, i);

    say_be(p, 3, 4);
    say_go(p, "disk");
    run(r, 100);
    assert_int_equal(heard(p), 18);
    return p;
}

static void a_host_has_an_image_until_its_last_connection_ends(void **state)
{
    struct rig r;

    (void)state;
    rig_init_alone(&r);
    struct peer *first = peer_asks(&r, 0);
    struct client_claim *claim = answer(0);
    uint64_t number = claim->number;
    assert_false(claim->ends);
    assert_true(claim->host[0] != 0);
    run(&r, 100);
    assert_int_equal(heard(first), 18 + 32 + 20);

    struct peer *second = peer_asks(&r, 1);
    assert_int_equal(answer(0)->number, number);
    run(&r, 100);
    peer_leave(first);
    run(&r, 200);
    assert_int_equal(world.count, 0);
    peer_leave(second);
    run(&r, 200);
    assert_true(world.asked[0]->ends);
    assert_int_equal(world.asked[0]->number, number);
    answer(-ETIMEDOUT); /* who knows: again */
    run(&r, 200);
    assert_true(answer(0)->ends);
    run(&r, 200);
    assert_int_equal(rig_status(&r).connections, 0);
    assert_int_equal(r.opens, r.closes);
    rig_deinit(&r);
}

static struct task *unsettled; /* the first connection that ends has writes in the cache */
static bool has_drained;

static bool settle_slowly(struct client_handle *handle, struct task *task)
{
    (void)handle;
    unsettled = unsettled != NULL ? unsettled : task;
    return has_drained || task != unsettled;
}

static void a_host_has_an_image_until_the_writes_of_all_connections_are_made(void **state)
{
    struct peer *peers[2];
    struct rig r;

    (void)state;
    rig_init_alone(&r);
    for (uint32_t i = 0; i < 2; i++) {
        peers[i] = peer_asks(&r, i);
        answer(0);
        run(&r, 100);
    }
    r.backend.settle = settle_slowly;
    for (uint32_t i = 0; i < 2; i++) {
        peer_leave(peers[i]);
        run(&r, 200);
    }
    assert_int_equal(world.count, 0);
    has_drained = true;
    loop_wake(r.server_loop, unsettled);
    run(&r, 200);
    assert_true(answer(0)->ends);
    run(&r, 200);
    assert_int_equal(rig_status(&r).connections, 0);
    rig_deinit(&r);
}

static void a_second_host_hears_who_has_the_image(void **state)
{
    static const char why[] = "somebody has it";
    struct rig r;

    (void)state;
    rig_init_alone(&r);
    struct peer *p = peer_asks(&r, 0);
    answer(-EBUSY);
    run(&r, 100);
    assert_int_equal(heard(p), 18 + 20 + strlen(why));
    assert_memory_equal(p->heard + 18 + 20, why, strlen(why));
    say_go(p, "disk"); /* it may ask again */
    run(&r, 100);
    answer(0);
    run(&r, 100);
    assert_int_equal(heard(p), 18 + 20 + strlen(why) + 32 + 20);
    peer_leave(p);
    run(&r, 200);
    assert_true(answer(0)->ends);
    run(&r, 200);
    assert_int_equal(rig_status(&r).connections, 0);
    rig_deinit(&r);
}

static void a_claim_does_not_count_for_who_has_got_the_name_meanwhile(void **state)
{
    struct rig r;

    (void)state;
    rig_init_alone(&r);
    const struct peer *p = peer_asks(&r, 0);
    world.renames++;
    answer(0);
    run(&r, 200);
    assert_true(p->is_closed);
    assert_true(answer(0)->ends);
    run(&r, 100);
    assert_int_equal(r.opens, r.closes);
    rig_deinit(&r);
}

static void who_leaves_before_the_answer_keeps_nothing(void **state)
{
    struct rig r;

    (void)state;
    rig_init_alone(&r);
    peer_leave(peer_asks(&r, 0));
    run(&r, 200);
    answer(0);
    run(&r, 100);
    assert_true(answer(0)->ends);
    run(&r, 100);
    assert_int_equal(rig_status(&r).connections, 0);
    rig_deinit(&r);
}

/* A request of the first connection hangs, so its end comes late. */
static void who_comes_again_meanwhile_gives_back_both(void **state)
{
    struct rig r;

    (void)state;
    rig_init_alone(&r);
    struct peer *first = peer_asks(&r, 0);
    const uint64_t number = answer(0)->number;
    run(&r, 100);
    say_command(first, NBD_READ, 1, 0, 512);
    run(&r, 100);
    peer_leave(first);
    run(&r, 100);

    struct peer *second = peer_asks(&r, 1);
    const uint64_t later = answer(0)->number;
    assert_int_not_equal(later, number);
    run(&r, 100);
    rig_answer(&r, 0, 0);
    run(&r, 100);
    const struct client_claim *over = answer(0);
    assert_true(over->ends && over->number == number);
    peer_leave(second);
    run(&r, 200);
    over = answer(0);
    assert_true(over->ends && over->number == later);
    run(&r, 200);
    assert_int_equal(rig_status(&r).connections, 0);
    rig_deinit(&r);
}

/* It may have been carried out. */
static void a_claim_without_an_answer_is_made_once_more(void **state)
{
    struct rig r;

    (void)state;
    rig_init_alone(&r);
    struct peer *p = peer_asks(&r, 0);
    const uint64_t number = answer(-ETIMEDOUT)->number;
    run(&r, 100);
    assert_int_equal(answer(0)->number, number);
    run(&r, 100);
    peer_leave(p);
    run(&r, 200);
    assert_int_equal(answer(0)->number, number);
    run(&r, 200);
    assert_int_equal(rig_status(&r).connections, 0);
    rig_deinit(&r);
}

/* ---- Limits ---- */

static void rig_limits(const struct client_handle *handle, struct gw_limits *out)
{
    assert_non_null(handle);
    *out = world.limits;
}

/* So many requests are answered in this time. */
static uint32_t answered(struct rig *r, struct peer *p, uint32_t requests, uint32_t len,
                         uint64_t ms)
{
    for (uint32_t i = 0; i < requests; i++)
        say_command(p, NBD_READ, i, 0, len);
    run(r, ms);
    uint32_t count = (uint32_t)(heard(p) / (NBD_REPLY_SIZE + len));
    p->heard_start = p->heard_end;
    return count;
}

static void requests_of_a_limited_image_take_their_time(void **state)
{
    struct rig r;

    (void)state;
    memset(&world, 0, sizeof(world));
    world.limits = (struct gw_limits){.iops = 100};
    rig_init(&r, 7, 0);
    r.is_automatic = true;
    r.backend.limits = rig_limits;
    struct peer *p = peer_open(&r, 0);
    uint32_t count = answered(&r, p, 300, 512, 1000);
    assert_in_range(count, 98, 103);
    world.limits = (struct gw_limits){.rate = 512ull * 50}; /* live */
    run(&r, 500);
    p->heard_start = p->heard_end;
    run(&r, 1000);
    count = (uint32_t)(heard(p) / (NBD_REPLY_SIZE + 512));
    assert_in_range(count, 48, 53);
    world.limits = (struct gw_limits){0};
    run(&r, 600);
    p->heard_start = p->heard_end;
    assert_int_equal(answered(&r, p, 1000, 512, 1000), 1000);
    peer_leave(p);
    run(&r, 100);
    rig_deinit(&r);
}

static void connections_of_a_limited_image_take_turns(void **state)
{
    struct rig r;

    (void)state;
    memset(&world, 0, sizeof(world));
    world.limits = (struct gw_limits){.iops = 100};
    rig_init(&r, 7, 0);
    r.is_automatic = true;
    r.backend.limits = rig_limits;
    struct peer *first = peer_open(&r, 0), *second = peer_open(&r, 1);
    answered(&r, first, 300, 512, 600);
    assert_int_equal(answered(&r, second, 5, 512, 200), 5);
    rig_deinit(&r);
}

/* Somebody forgot a letter behind the number. */
static void a_higher_limit_counts_at_once(void **state)
{
    struct rig r;

    (void)state;
    memset(&world, 0, sizeof(world));
    world.limits = (struct gw_limits){.rate = 1};
    rig_init(&r, 7, 0);
    r.is_automatic = true;
    r.backend.limits = rig_limits;
    struct peer *p = peer_open(&r, 0);
    assert_int_equal(answered(&r, p, 100, 512, 1000), 1); /* it takes 512 s */
    world.limits.rate = 1 << 20;
    run(&r, 1000);
    assert_int_equal(heard(p) / (NBD_REPLY_SIZE + 512), 99);
    peer_leave(p);
    run(&r, 100);
    rig_deinit(&r);
}

static void who_connects_again_finds_its_debt(void **state)
{
    struct rig r;

    (void)state;
    memset(&world, 0, sizeof(world));
    world.limits = (struct gw_limits){.rate = 16};
    rig_init(&r, 7, 0);
    r.is_automatic = true;
    r.backend.limits = rig_limits;
    struct peer *p = peer_open(&r, 0);
    assert_int_equal(answered(&r, p, 1, 512, 100), 1); /* it takes 32 s */
    peer_leave(p);
    run(&r, 20000);
    p = peer_open(&r, 1);
    assert_int_equal(answered(&r, p, 1, 512, 5000), 0);
    run(&r, 8000);
    assert_int_equal(heard(p), NBD_REPLY_SIZE + 512);
    peer_leave(p);
    run(&r, 100);
    rig_deinit(&r);
}

/* But not as more than the largest write. */
static void zeros_count_as_bytes_if_they_take_room(void **state)
{
    (void)state;
    for (uint32_t takes_room = 0; takes_room < 2; takes_room++) {
        struct rig r;
        memset(&world, 0, sizeof(world));
        world.limits = (struct gw_limits){.rate = NBD_LEN_MAX / 4};
        rig_init(&r, 7, 0);
        r.is_automatic = true;
        r.backend.limits = rig_limits;
        struct peer *p = peer_open(&r, 0);
        for (uint32_t i = 0; i < 2; i++)
            say_command_with(p, NBD_WRITE_ZEROES, takes_room ? NBD_NO_HOLE : 0, i, 0, SIZE);
        run(&r, 1000);
        assert_int_equal(heard(p) / NBD_REPLY_SIZE, takes_room ? 1 : 2);
        run(&r, 4000);
        assert_int_equal(heard(p) / NBD_REPLY_SIZE, 2);
        peer_leave(p);
        run(&r, 100);
        rig_deinit(&r);
    }
}

static void what_was_not_used_can_be_saved_up(void **state)
{
    struct rig r;

    (void)state;
    memset(&world, 0, sizeof(world));
    world.limits = (struct gw_limits){.iops = 10, .burst_s = 5};
    rig_init(&r, 7, 0);
    r.is_automatic = true;
    r.backend.limits = rig_limits;
    struct peer *p = peer_open(&r, 0);
    run(&r, 20000);
    assert_in_range(answered(&r, p, 100, 512, 100), 50, 53);
    run(&r, 10000);
    peer_leave(p);
    run(&r, 100);
    rig_deinit(&r);
}

/* The second read is looked at when a part of the first is there, but has no memory yet. */
static void a_request_that_waits_for_memory_counts_once(void **state)
{
    struct rig r;

    (void)state;
    memset(&world, 0, sizeof(world));
    world.limits = (struct gw_limits){.iops = 10};
    rig_init(&r, 7, 4 << 20);
    r.backend.limits = rig_limits;
    struct peer *p = peer_open(&r, 0);
    say_command(p, NBD_READ, 1, 0, 1 << 20);
    say_command(p, NBD_READ, 2, 0, 1 << 20);
    run(&r, 600);
    assert_int_equal(r.pending_count, 8);
    rig_answer(&r, 0, 0);
    run(&r, 5);
    while (r.pending_count > 0)
        rig_answer(&r, 0, 0);
    run(&r, 50);
    assert_int_equal(r.pending_count, 8);
    rig_deinit(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_host_has_an_image_until_its_last_connection_ends),
        cmocka_unit_test(a_host_has_an_image_until_the_writes_of_all_connections_are_made),
        cmocka_unit_test(a_second_host_hears_who_has_the_image),
        cmocka_unit_test(a_claim_does_not_count_for_who_has_got_the_name_meanwhile),
        cmocka_unit_test(who_leaves_before_the_answer_keeps_nothing),
        cmocka_unit_test(who_comes_again_meanwhile_gives_back_both),
        cmocka_unit_test(a_claim_without_an_answer_is_made_once_more),
        cmocka_unit_test(requests_of_a_limited_image_take_their_time),
        cmocka_unit_test(connections_of_a_limited_image_take_turns),
        cmocka_unit_test(a_higher_limit_counts_at_once),
        cmocka_unit_test(who_connects_again_finds_its_debt),
        cmocka_unit_test(zeros_count_as_bytes_if_they_take_room),
        cmocka_unit_test(what_was_not_used_can_be_saved_up),
        cmocka_unit_test(a_request_that_waits_for_memory_counts_once),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
