/* When recovery copies beside clients, and how much at once. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>

#include "meta/settings.h"
#include "osd/recovery/pace.h"

enum { US = 1000, MS = 1000 * US, STEP = 100 * MS };

struct world {
    struct pace p;
    uint64_t now;
};

static void world_init(struct world *w)
{
    pace_init(&w->p);
    w->p.slowdown_percent = (uint32_t)settings[SETTING_RECOVERY_SLOWDOWN].usual;
    w->now = STEP;
}

static void steps(struct world *w, uint32_t count, bool copying)
{
    while (count-- > 0) {
        w->now += STEP;
        pace_step(&w->p, w->now, copying);
    }
}

/* ---- The turn ---- */

static uint32_t turn_ms(const struct pace *p)
{
    uint32_t count = 0;

    for (uint64_t ms = 7000; ms < 8000; ms++)
        count += pace_is_turn(p, ms);
    return count;
}

static void a_trickle_of_requests_is_no_client_and_one_that_left_is_forgotten(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    for (uint32_t i = 0; i < 10; i++) {
        pace_request(&w.p);
        assert_false(pace_has_clients(&w.p));
        steps(&w, 5, true);
    }
    for (uint32_t i = 0; i < PACE_REQUESTS_MIN; i++)
        pace_request(&w.p);
    assert_true(pace_has_clients(&w.p));
    steps(&w, 10, true);
    assert_true(pace_has_clients(&w.p));
    steps(&w, 10, true);
    assert_false(pace_has_clients(&w.p));
}

static void the_turn_is_the_time_that_clients_may_lose(void **state)
{
    static const uint32_t percents[] = {10, 60, 100, 1000}, turns_ms[] = {90, 375, 500, 909};
    struct world w;
    (void)state;

    world_init(&w);
    for (size_t i = 0; i < sizeof(percents) / sizeof(percents[0]); i++) {
        w.p.slowdown_percent = percents[i];
        assert_int_equal(turn_ms(&w.p), turns_ms[i]);
    }
}

static void slow_copies_stop_sooner_but_always_get_a_turn(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    pace_copied(&w.p, 100ull * MS, true);
    assert_int_equal(turn_ms(&w.p), 275);
    pace_copied(&w.p, 1900ull * MS, true);
    assert_int_equal(turn_ms(&w.p), 50);
    for (uint32_t i = 0; i < 1000; i++)
        pace_copied(&w.p, MS, true);
    assert_int_equal(turn_ms(&w.p), 374);
}

/* ---- One disk, which serves a client and the copies of some senders in order of arrival ---- */

enum { SENDERS_MAX = 16, CLIENT = SENDERS_MAX, QUEUE_MAX = 512, RUN_S = 60, TICK = 20 * MS };
enum { WEIGHT = (128 << 10) / PACE_BYTES };

struct load {
    uint32_t senders, depth;
    uint32_t slowdown_percent; /* 0: the default */
    uint64_t copy_ns, request_ns;
    uint64_t skew_ms; /* from one sender's clock to the next */
};

struct disk {
    struct load load;
    struct world senders[SENDERS_MAX];
    uint32_t weights[SENDERS_MAX];
    struct job {
        uint32_t owner;
        uint64_t begun_ns;
    } queue[QUEUE_MAX];
    uint64_t first, end, now;
    uint64_t requests, copies;
};

static void disk_submit(struct disk *d, uint32_t owner)
{
    assert_true(d->end - d->first < QUEUE_MAX);
    d->queue[d->end++ % QUEUE_MAX] = (struct job){owner, d->now};
}

static void disk_send(struct disk *d, uint32_t sender)
{
    const struct pace *p = &d->senders[sender].p;

    if (!pace_is_turn(p, d->now / MS + sender * d->load.skew_ms))
        return;
    for (; d->weights[sender] + WEIGHT <= p->window; d->weights[sender] += WEIGHT)
        disk_submit(d, sender);
}

static void disk_serve(struct disk *d)
{
    const struct job job = d->queue[d->first++ % QUEUE_MAX];

    d->now += job.owner == CLIENT ? d->load.request_ns : d->load.copy_ns;
    if (job.owner == CLIENT) {
        d->requests++;
        disk_submit(d, CLIENT);
        return;
    }
    d->copies++;
    d->weights[job.owner] -= WEIGHT;
    pace_copied(&d->senders[job.owner].p, d->now - job.begun_ns, true);
    disk_send(d, job.owner);
}

struct shares {
    uint64_t client, recovery; /* percent of what each would do alone */
};

static struct shares share(struct load load)
{
    struct disk d = {.load = load};

    for (uint32_t i = 0; i < load.senders; i++) {
        world_init(&d.senders[i]);
        pace_op(&d.senders[i].p, load.depth * load.request_ns);
        if (load.slowdown_percent != 0)
            d.senders[i].p.slowdown_percent = load.slowdown_percent;
    }
    for (uint32_t i = 0; i < load.depth; i++)
        disk_submit(&d, CLIENT);
    for (uint64_t tick_ns = 0; d.now < RUN_S * 1000ull * MS; disk_serve(&d)) {
        if (d.now < tick_ns)
            continue;
        tick_ns += TICK;
        for (uint32_t i = 0; i < load.senders; i++) {
            pace_step(&d.senders[i].p, d.now, true);
            disk_send(&d, i);
        }
    }
    return (struct shares){100 * d.requests * load.request_ns / d.now,
                           100 * d.copies * load.copy_ns / d.now};
}

static struct load on_flash(uint32_t senders, uint32_t depth)
{
    return (struct load){
        .senders = senders, .depth = depth, .copy_ns = 300ull * US, .request_ns = 50ull * US};
}

static struct load on_hdd(uint32_t senders, uint32_t depth)
{
    return (struct load){
        .senders = senders, .depth = depth, .copy_ns = 9ull * MS, .request_ns = 8ull * MS};
}

static void expect_the_aim(struct load load)
{
    const struct shares shares = share(load);

    assert_in_range(shares.client, 60, 100);
    assert_in_range(shares.recovery, 25, 100);
}

static void clients_keep_three_fifths_and_recovery_a_quarter(void **state)
{
    (void)state;
    expect_the_aim(on_flash(1, 1));
    expect_the_aim(on_flash(1, 32));
    expect_the_aim(on_hdd(1, 1));
    expect_the_aim(on_hdd(1, 4));
}

static void many_senders_to_one_disk_pause_together(void **state)
{
    struct load skewed = on_flash(SENDERS_MAX, 1);
    (void)state;

    skewed.skew_ms = 1;
    expect_the_aim(skewed);
    expect_the_aim(on_flash(SENDERS_MAX, 32));
    for (uint32_t senders = 2; senders <= SENDERS_MAX; senders *= 2)
        expect_the_aim(on_hdd(senders, 1));
    expect_the_aim(on_hdd(4, 32));
}

/* One window of copies waits for so many requests that no second fits into the turn. */
static void recovery_goes_on_behind_a_long_queue_of_requests(void **state)
{
    (void)state;
    assert_in_range(share(on_hdd(1, 32)).recovery, 14, 40);
}

static void clients_are_as_much_slower_as_is_set(void **state)
{
    struct load load = on_flash(2, 1);
    (void)state;

    load.slowdown_percent = 10;
    assert_in_range(share(load).client, 90, 93);
    load.slowdown_percent = 100;
    assert_in_range(share(load).client, 49, 52);
    load.slowdown_percent = 1000;
    assert_in_range(share(load).client, 9, 12);
}

/* ---- The window ---- */

static void it_copies_as_many_at_once_as_is_set(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    steps(&w, 1, true);
    assert_int_equal(w.p.window, PACE_WINDOW_START);
    steps(&w, 1, true);
    assert_int_equal(w.p.window, PACE_WINDOW_MAX);
    w.p.window_max = 8;
    steps(&w, 1, true);
    assert_int_equal(w.p.window, 8);
}

static void copies_that_take_long_are_fewer_also_without_clients(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    steps(&w, 2, true);
    pace_copied(&w.p, 4 * STEP, false);
    steps(&w, 3, true);
    assert_int_equal(w.p.window, PACE_WINDOW_MAX / 2);
    pace_copied(&w.p, STEP, true);
    steps(&w, 1, true);
    assert_int_equal(w.p.window, PACE_WINDOW_MAX / 2 + PACE_WINDOW_STEP);
    steps(&w, 600, true);
    assert_int_equal(w.p.window, PACE_WINDOW_MAX);
}

static void copies_may_take_long_where_operations_do(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    pace_op(&w.p, 2ull * STEP);
    steps(&w, 2, true);
    pace_copied(&w.p, 4ull * STEP, true);
    steps(&w, 1, true);
    assert_int_equal(w.p.window, PACE_WINDOW_MAX);
}

static void the_rest_is_estimated_from_the_rate_over_turns_and_pauses(void **state)
{
    struct world w;
    (void)state;

    world_init(&w);
    assert_true(pace_eta_s(&w.p, 10) == UINT64_MAX);
    assert_int_equal(pace_eta_s(&w.p, 0), 0);
    steps(&w, 1, true);
    for (uint32_t i = 0; i < 300; i++) {
        for (uint32_t k = 0; k < 50 && i % 10 < 4; k++)
            pace_copied(&w.p, 1000, true);
        steps(&w, 1, true);
        if (i >= 50)
            assert_in_range(pace_eta_s(&w.p, 20000), 89, 111); /* 200 a second */
    }
    steps(&w, 1, false);
    assert_true(pace_eta_s(&w.p, 10) == UINT64_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_trickle_of_requests_is_no_client_and_one_that_left_is_forgotten),
        cmocka_unit_test(the_turn_is_the_time_that_clients_may_lose),
        cmocka_unit_test(slow_copies_stop_sooner_but_always_get_a_turn),
        cmocka_unit_test(clients_keep_three_fifths_and_recovery_a_quarter),
        cmocka_unit_test(many_senders_to_one_disk_pause_together),
        cmocka_unit_test(recovery_goes_on_behind_a_long_queue_of_requests),
        cmocka_unit_test(clients_are_as_much_slower_as_is_set),
        cmocka_unit_test(it_copies_as_many_at_once_as_is_set),
        cmocka_unit_test(copies_that_take_long_are_fewer_also_without_clients),
        cmocka_unit_test(copies_may_take_long_where_operations_do),
        cmocka_unit_test(the_rest_is_estimated_from_the_rate_over_turns_and_pauses),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
