/* Following the state by passes of several answers (M15). The test plays whoever is asked. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "io/sim/sim.h"
#include "meta/map/follow.h"

static struct sim *sim;
static struct follow follow;
static const struct map *map;
static struct rpc_call *asked;
static uint32_t leader_named;
static struct meta_access meta;

void rpc_call_start(struct net *n, struct rpc_call *c)
{
    (void)n;
    asked = c;
}

static bool upstream(void *arg, uint32_t place, uint32_t failures, net_endpoint *out)
{
    (void)arg, (void)failures;
    *out = net_endpoint_make(NET_CONTROL, 1 + place);
    return true;
}

static const struct map *base(void *arg)
{
    (void)arg;
    return map;
}

static void on_map(void *arg, const struct map *next, struct slice rows, bool whole)
{
    (void)arg, (void)rows, (void)whole;
    map_free(map);
    map = next;
}

static void on_leader(void *arg, uint32_t leader)
{
    (void)arg, (void)leader;
}

static void run(void)
{
    sim_run_until(sim, sim_now(sim) + NS_PER_S);
}

/* A chunk without rows. The follower has not looked at it yet. */
static void deliver(uint64_t revision, bool more, uint16_t version)
{
    struct pack p;

    pack_init(&p, asked->body_buf, asked->body_buf_size);
    pack_array(&p, 6);
    pack_u64(&p, leader_named);
    pack_u64(&p, revision);
    pack_bool(&p, false);
    pack_bool(&p, more);
    pack_u64(&p, 1);
    pack_u64(&p, 1);
    asked->reply_body = (struct slice){p.base, p.len};
    asked->reply_version = version;
    asked->done(asked);
}

static void answer(uint64_t revision, bool more)
{
    deliver(revision, more, NET_VERSION);
    run();
}

static int setup(void **state)
{
    struct map *first;

    (void)state;
    leader_named = 1;
    sim = sim_create(&(struct sim_config){.seed = 1});
    assert_int_equal(map_build(NULL, (struct slice){0}, 5, &first), 0);
    first->level = NET_VERSION;
    map = first;
    follow = (struct follow){.loop = sim_loop_create(sim_host_create(sim, 1)),
                             .upstream = upstream,
                             .base = base,
                             .on_map = on_map,
                             .leader = on_leader,
                             .doubt_ns = &meta.map_doubt_ns};
    follow_init(&follow);
    follow_run(&follow, true);
    run();
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    loop_destroy(follow.loop);
    sim_destroy(sim);
    follow_deinit(&follow);
    map_free(map);
    return 0;
}

static void a_pass_ends_no_earlier_than_its_newest_row(void **state)
{
    (void)state;
    answer(10, true);
    answer(20, false);
    answer(15, false); /* by another node */
    assert_int_equal(map->revision, 5);
    answer(20, false);
    assert_int_equal(map->revision, 20);
}

static void a_chunk_that_waits_is_not_taken_for_the_first(void **state)
{
    (void)state;
    answer(10, true);
    follow_run(&follow, false);
    deliver(20, false, NET_VERSION);
    follow_run(&follow, true);
    run();
    assert_int_equal(map->revision, 5); /* what changed since 10 is still to be asked for */
}

static void expect_asked(uint32_t node)
{
    assert_int_equal(net_endpoint_id(asked->to), node);
}

static void who_hears_no_leader_is_left_only_for_one_that_answers(void **state)
{
    (void)state;
    leader_named = 0;
    answer(6, true);
    expect_asked(1);
    answer(6, false);
    assert_int_equal(map->revision, 6);
    for (uint32_t other = 2; other <= 4; other++) {
        expect_asked(1);
        answer(6, false);
        expect_asked(other);
        asked->status = -1;
        asked->done(asked);
        run();
    }
    answer(6, false);
    leader_named = 1;
    answer(6, false);
    expect_asked(5);
}

static bool is_the_first(void *arg, net_endpoint e)
{
    (void)arg;
    return net_endpoint_id(e) == 1;
}

static void who_is_second_best_is_left_when_it_has_no_news(void **state)
{
    (void)state;
    follow.is_second_best = is_the_first;
    answer(6, false);
    expect_asked(1);
    for (uint32_t i = 0; i < 2; i++) {
        answer(6, false);
        expect_asked(2);
    }
}

static void a_program_below_the_level_is_not_followed(void **state)
{
    (void)state;
    deliver(10, false, NET_VERSION - 1);
    run();
    assert_int_equal(map->revision, 5);
}

static void a_level_above_ours_is_followed(void **state)
{
    struct map *later;

    (void)state;
    assert_int_equal(map_build(map, (struct slice){0}, 5, &later), 0);
    later->level = NET_VERSION + 1;
    on_map(NULL, later, (struct slice){0}, false);
    answer(10, false);
    assert_int_equal(map->revision, 10);
}

static bool is_in_doubt(void)
{
    return meta_map_is_in_doubt(&meta, loop_now(follow.loop));
}

/* After each answer a second passes, which is how long a request waits if there is no news. */
static void an_answer_confirms_the_map_from_when_it_was_requested(void **state)
{
    (void)state;
    answer(5, false);
    assert_false(is_in_doubt());
    run();
    assert_true(is_in_doubt());
    answer(5, false); /* its source was paused meanwhile */
    assert_true(is_in_doubt());
    answer(5, false);
    assert_false(is_in_doubt());
    leader_named = 0;
    answer(5, false);
    assert_true(is_in_doubt());
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_pass_ends_no_earlier_than_its_newest_row),
        TEST(a_chunk_that_waits_is_not_taken_for_the_first),
        TEST(who_hears_no_leader_is_left_only_for_one_that_answers),
        TEST(who_is_second_best_is_left_when_it_has_no_news),
        TEST(a_program_below_the_level_is_not_followed),
        TEST(a_level_above_ours_is_followed),
        TEST(an_answer_confirms_the_map_from_when_it_was_requested),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
