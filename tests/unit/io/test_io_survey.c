/* One loop asks two others, of which one may hang. */

#include "io/survey.h"

#include <stdlib.h>

#include "base/pool.h"
#include "tests/unit/io/io_sim_world.h"

enum { WAIT_MS = 1000 };

struct office {
    struct world world;
    struct loop *others[2];
    struct list surveys;
    uint32_t asked[2], back[2];
    uint32_t done, released, silent;
};

struct round {
    struct survey survey;
    struct office *office;
    struct part {
        struct survey_question question;
        uint32_t *asked;
    } parts[2];
};

static void part_answer(struct survey_question *q)
{
    ++*container_of(q, struct part, question)->asked;
}

static void round_done(struct survey *s)
{
    const struct round *r = container_of(s, struct round, survey);

    r->office->done++;
    r->office->silent += s->silent;
    for (uint32_t i = 0; i < 2; i++)
        r->office->back[i] += r->parts[i].question.is_back;
}

static void round_release(struct survey *s)
{
    struct round *r = container_of(s, struct round, survey);

    r->office->released++;
    free(r);
}

static void ask_both(struct office *o, uint64_t then_ms)
{
    struct round *r = mem_zalloc(sizeof(*r));

    r->survey = (struct survey){.done = round_done, .release = round_release};
    r->office = o;
    survey_start(&r->survey, o->world.loop[0], &o->surveys, WAIT_MS);
    for (uint32_t i = 0; i < 2; i++) {
        r->parts[i].asked = &o->asked[i];
        survey_ask(&r->survey, &r->parts[i].question, o->others[i], part_answer);
    }
    world_rest(&o->world, then_ms * NS_PER_MS);
}

static void office_open(struct office *o)
{
    *o = (struct office){0};
    world_init(&o->world, 1);
    list_init(&o->surveys);
    for (uint32_t i = 0; i < 2; i++)
        o->others[i] = sim_loop_create(o->world.host[0]);
}

static void office_close(struct office *o)
{
    sim_host_crash(o->world.host[0], false);
    surveys_release(&o->surveys);
    for (uint32_t i = 0; i < 2; i++)
        loop_destroy(o->others[i]);
    world_deinit(&o->world);
}

static void a_survey_ends_as_soon_as_all_have_answered(void **state)
{
    struct office o;

    (void)state;
    office_open(&o);
    ask_both(&o, 10);
    assert_int_equal(o.back[0] + o.back[1], 2);
    assert_int_equal(o.silent, 0);
    assert_int_equal(o.released, 1);
    office_close(&o);
}

static void a_loop_that_hangs_holds_one_survey_and_is_asked_again_afterwards(void **state)
{
    struct office o;

    (void)state;
    office_open(&o);
    sim_loop_hold(o.others[1], 10 * NS_PER_S);
    ask_both(&o, WAIT_MS - 10);
    assert_int_equal(o.done, 0);
    world_rest(&o.world, 20 * NS_PER_MS);
    for (uint32_t i = 0; i < 100; i++)
        ask_both(&o, 10);
    assert_int_equal(o.done, 101);
    assert_int_equal(o.back[0], 101);
    assert_int_equal(o.silent, 101);
    assert_int_equal(o.released, 100);

    world_rest(&o.world, 10 * NS_PER_S);
    assert_int_equal(o.asked[1], 1);
    assert_int_equal(o.released, 101);
    ask_both(&o, 10);
    assert_int_equal(o.back[1], 1);
    office_close(&o);
}

static void what_never_comes_back_is_released_at_the_end(void **state)
{
    struct office o;

    (void)state;
    office_open(&o);
    sim_loop_hold(o.others[0], 10 * NS_PER_S);
    ask_both(&o, 10);
    office_close(&o);
    assert_int_equal(o.done, 0);
    assert_int_equal(o.released, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_survey_ends_as_soon_as_all_have_answered),
        cmocka_unit_test(a_loop_that_hangs_holds_one_survey_and_is_asked_again_afterwards),
        cmocka_unit_test(what_never_comes_back_is_released_at_the_end),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
