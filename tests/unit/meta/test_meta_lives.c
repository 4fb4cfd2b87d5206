/* Two processes say that they are the same node. */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "meta/leader/lives.h"

enum { NODE = 3 };

static struct lives lives;
static uint64_t now;

static int setup(void **state)
{
    (void)state;
    lives_init(&lives);
    now = 100 * NS_PER_S;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    lives_deinit(&lives);
    return 0;
}

/* `known`: the last start in the state. */
static int judge(uint32_t starts, uint64_t life, uint32_t known, enum lives_sign sign)
{
    struct net_claim claim = {.node = NODE, .starts = starts, .life = life};

    return lives_judge(&lives, &claim, known, sign, now);
}

static void an_old_copy_is_known_by_the_count_of_its_starts(void **state)
{
    (void)state;
    assert_int_equal(judge(4, 40, 5, LIVES_SILENT), -ESTALE);
    assert_int_equal(judge(5, 50, 5, LIVES_SILENT), 0);
    /* Before it is in the state. */
    assert_int_equal(judge(6, 60, 5, LIVES_SILENT), 0);
    assert_int_equal(judge(5, 50, 5, LIVES_SILENT), -ESTALE);
}

static void of_two_copies_of_one_the_second_is_refused(void **state)
{
    (void)state;
    assert_int_equal(judge(5, 50, 4, LIVES_SILENT), 0);
    assert_int_equal(judge(5, 51, 4, LIVES_SILENT), -ESTALE);
    assert_int_equal(judge(5, 51, 5, LIVES_SILENT), -ESTALE);
    assert_int_equal(judge(5, 50, 5, LIVES_CONNECTED), 0);
}

static void a_node_is_back_when_its_old_connections_are_gone(void **state)
{
    (void)state;
    assert_int_equal(judge(5, 50, 5, LIVES_SILENT), 0);
    for (int i = 0; i < 3; i++, now += NS_PER_S)
        assert_int_equal(judge(6, 60, 5, LIVES_CONNECTED), -EAGAIN);
    assert_int_equal(judge(6, 60, 5, LIVES_SILENT), 0);
    assert_int_equal(judge(6, 60, 5, LIVES_CONNECTED), 0);
}

static void who_comes_while_the_node_lives_on_is_a_copy(void **state)
{
    (void)state;
    assert_int_equal(judge(5, 50, 5, LIVES_SILENT), 0);
    for (int i = 0; i < 5; i++, now += NS_PER_S)
        assert_int_equal(judge(6, 60, 5, LIVES_CONNECTED), -EAGAIN);
    assert_int_equal(judge(6, 60, 5, LIVES_CONNECTED), -ESTALE);
    assert_int_equal(judge(5, 50, 5, LIVES_CONNECTED), 0);
}

/* What it tried long ago proves nothing, nor does another start. */
static void only_who_tries_all_the_time_is_found_to_be_a_copy(void **state)
{
    (void)state;
    assert_int_equal(judge(5, 50, 5, LIVES_SILENT), 0);
    assert_int_equal(judge(6, 60, 5, LIVES_CONNECTED), -EAGAIN);
    now += 60 * NS_PER_S;
    assert_int_equal(judge(6, 60, 5, LIVES_CONNECTED), -EAGAIN);
    now += 2 * NS_PER_S;
    assert_int_equal(judge(7, 70, 5, LIVES_CONNECTED), -EAGAIN);
    now += 3 * NS_PER_S;
    assert_int_equal(judge(7, 70, 5, LIVES_CONNECTED), -EAGAIN);
}

/* Whoever leads has let it in: it does not have to prove it to each. */
static void a_start_that_is_in_the_state_is_let_in(void **state)
{
    (void)state;
    assert_int_equal(judge(5, 50, 5, LIVES_SILENT), 0);
    assert_int_equal(judge(6, 60, 6, LIVES_CONNECTED), 0);
    assert_int_equal(judge(5, 50, 6, LIVES_CONNECTED), -ESTALE);
}

/* The leader has let it in, and cannot commit that. */
static void what_the_leader_hears_makes_nobody_a_copy(void **state)
{
    (void)state;
    assert_int_equal(judge(5, 50, 5, LIVES_SILENT), 0);
    for (int i = 0; i < 20; i++, now += NS_PER_S)
        assert_int_equal(judge(6, 60, 5, LIVES_TOLD), -EAGAIN);
    assert_int_equal(judge(6, 60, 6, LIVES_TOLD), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_old_copy_is_known_by_the_count_of_its_starts),
        TEST(of_two_copies_of_one_the_second_is_refused),
        TEST(a_node_is_back_when_its_old_connections_are_gone),
        TEST(what_the_leader_hears_makes_nobody_a_copy),
        TEST(who_comes_while_the_node_lives_on_is_a_copy),
        TEST(only_who_tries_all_the_time_is_found_to_be_a_copy),
        TEST(a_start_that_is_in_the_state_is_let_in),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
