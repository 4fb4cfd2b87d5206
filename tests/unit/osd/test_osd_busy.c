/* For how long a primary waits for a member that holds up a write (R5), and what a member reports. */

#include "tests/unit/osd/osd_world.h"

#include "osd/write.h"

enum { STEP_MS = 100, LIMIT_MS = OSD_BUSY_WRITE_S * 1000 };

/* ---- At the primary. OSD 3 never answers the first write. ---- */

struct member {
    uint32_t acks_ms;    /* for so long, it acknowledges other writes */
    uint32_t reports_ms; /* … and reports a busy disk */
};

/* The caller may still answer the call. */
static struct rpc_call *hold_first_write(void)
{
    activate();
    grant_leases();
    client_write(1);
    answer_store(0, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    return call_to(WIRE_SUB_WRITE, 3);
}

static void answer_call(struct rpc_call *call, int status)
{
    for (size_t i = 0; i < world->calls_count; i++) {
        if (world->calls[i] == call)
            world->calls[i] = NULL;
    }
    call->status = status;
    call->answered = true;
    call->done(call);
    world_run(1);
}

static void complete_another_write(void)
{
    const size_t index = world->writes_count;

    client_write(index + 1);
    answer_store(index, 0);
    answer(WIRE_SUB_WRITE, 2, 0, NULL, 0);
    size_t newest = world->calls_count - 1;
    while (world->calls[newest] == NULL || world->calls[newest]->kind != WIRE_SUB_WRITE)
        newest--;
    answer_call(world->calls[newest], 0);
}

static void answer_leases(uint8_t busy_age)
{
    const uint8_t grant[] = {1, 0, 0, 8, 0, (uint8_t)(busy_age << WIRE_LOAD_AGE_SHIFT)};

    if (call_to(WIRE_LEASE, 2) != NULL)
        answer_lease(2, 1);
    if (call_to(WIRE_LEASE, 3) != NULL)
        answer(WIRE_LEASE, 3, 0, grant, sizeof(grant));
}

static uint32_t ms_since(uint64_t then_ns)
{
    return (uint32_t)((loop_now(world->loop) - then_ns) / NS_PER_MS);
}

static uint32_t ms_until_dropped(struct member m)
{
    const uint64_t sent_ns = loop_now(world->loop);

    while (world->proposal == NULL && ms_since(sent_ns) < LIMIT_MS + 1000) {
        const uint32_t ms = ms_since(sent_ns);
        if (ms < m.acks_ms)
            complete_another_write();
        answer_leases(ms < m.reports_ms);
        world_run(STEP_MS);
    }
    assert_int_equal(proposed()->kind, META_PG_SHRINK);
    assert_true(proposed()->set_count == 2 && proposed()->set[1] == 2);
    return ms_since(sent_ns);
}

static void a_hung_member_leaves_after_the_write_timeout(void **state)
{
    (void)state;
    hold_first_write();
    assert_in_range(ms_until_dropped((struct member){0}), OSD_SUBWRITE_MS - STEP_MS,
                    OSD_SUBWRITE_MS + 2 * STEP_MS);
}

static void the_write_timeout_counts_from_the_last_acknowledgement(void **state)
{
    (void)state;
    hold_first_write();
    assert_in_range(ms_until_dropped((struct member){.acks_ms = 3000}),
                    3000 + OSD_SUBWRITE_MS - STEP_MS, 3000 + OSD_SUBWRITE_MS + 2 * STEP_MS);
}

/* Reports come with the leases, twice a second. */
static void the_write_timeout_counts_from_the_last_report_of_a_busy_disk(void **state)
{
    (void)state;
    hold_first_write();
    assert_in_range(ms_until_dropped((struct member){.reports_ms = 3000}), 2400 + OSD_SUBWRITE_MS,
                    3000 + OSD_SUBWRITE_MS + 2 * STEP_MS);
}

static void a_member_that_never_answers_one_write_leaves_after_ten_seconds(void **state)
{
    (void)state;
    const struct rpc_call *call = hold_first_write();
    assert_true(call->deadline_ns - loop_now(world->loop) > (LIMIT_MS - STEP_MS) * NS_PER_MS);
    assert_in_range(ms_until_dropped((struct member){UINT32_MAX, UINT32_MAX}), LIMIT_MS - STEP_MS,
                    LIMIT_MS + 2 * STEP_MS);
}

static void progress_does_not_excuse_a_refused_write(void **state)
{
    (void)state;
    answer_call(hold_first_write(), -EUCLEAN);
    world_run(30);
    assert_true(ms_until_dropped((struct member){UINT32_MAX, UINT32_MAX}) <=
                OSD_SUBWRITE_MS + 2 * STEP_MS);
}

/* The client gives each attempt 2 s. */
static void a_retry_is_answered_when_the_busy_member_has_the_write(void **state)
{
    (void)state;
    struct rpc_call *call = hold_first_write();
    for (uint32_t ms = 0; ms < 2000; ms += STEP_MS) {
        answer_leases(1);
        world_run(STEP_MS);
    }
    const struct request *retry = client_write(1);
    assert_false(retry->answered);
    answer_call(call, 0);
    assert_true(retry->answered && retry->status == 0);
    assert_true(world->writes_count == 1 && world->proposal == NULL);
}

/* Returns the time that the next request gets. */
static uint64_t time_out_a_lease_request(bool acknowledges)
{
    while (call_to(WIRE_LEASE, 3) == NULL)
        world_run(10);
    for (uint32_t ms = 0; ms < 1000; ms += STEP_MS) {
        if (acknowledges)
            complete_another_write();
        world_run(STEP_MS);
    }
    answer(WIRE_LEASE, 3, -ETIMEDOUT, NULL, 0);
    while (call_to(WIRE_LEASE, 3) == NULL)
        world_run(10);
    return call_to(WIRE_LEASE, 3)->deadline_ns - loop_now(world->loop);
}

static void a_lease_request_behind_writes_gets_more_time(void **state)
{
    (void)state;
    activate();
    grant_leases();
    assert_true(time_out_a_lease_request(true) > 2 * NS_PER_S);
    answer_lease(3, 1);
    assert_true(time_out_a_lease_request(false) <= NS_PER_S);
}

/* ---- At the member ---- */

struct disk {
    bool is_flash, writes_hang;
    uint32_t queued, completions_per_s;
};

/* After three seconds of such work. Returns the reported age in ms; 0: it is not busy. */
static uint32_t report_of(struct disk d)
{
    const uint64_t first = world->activity.completions;

    world->activity.is_rotating = !d.is_flash;
    world->activity.queued = d.queued;
    for (uint32_t ms = 0; ms < 3000; ms += 10) {
        world->activity.completions = first + (uint64_t)d.completions_per_s * ms / 1000;
        if (!d.writes_hang)
            world->activity.written_ns = loop_now(world->loop);
        osd_tick_soon(world->osd); /* as each request does */
        world_run(10);
    }
    const uint32_t load = ask_for_lease(1000, 0)->answer[1 + WIRE_SPACE_SIZE];
    return (load >> WIRE_LOAD_AGE_SHIFT) * WIRE_LOAD_AGE_MS;
}

static void only_an_hdd_that_works_through_a_queue_is_busy(void **state)
{
    const struct disk busy = {.queued = 32, .completions_per_s = 100};

    (void)state;
    follow_osd_2();
    assert_in_range(report_of(busy), 1, 150);
    assert_int_equal(report_of((struct disk){.queued = 32}), 0);
    assert_int_equal(report_of((struct disk){.queued = 32, .completions_per_s = 10}), 0);
    assert_int_equal(report_of((struct disk){.queued = 2, .completions_per_s = 100}), 0);
    assert_int_equal(
        report_of((struct disk){.is_flash = true, .queued = 32, .completions_per_s = 100}), 0);
    assert_int_equal(
        report_of((struct disk){.writes_hang = true, .queued = 32, .completions_per_s = 100}), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_hung_member_leaves_after_the_write_timeout),
        TEST(the_write_timeout_counts_from_the_last_acknowledgement),
        TEST(the_write_timeout_counts_from_the_last_report_of_a_busy_disk),
        TEST(a_member_that_never_answers_one_write_leaves_after_ten_seconds),
        TEST(progress_does_not_excuse_a_refused_write),
        TEST(a_retry_is_answered_when_the_busy_member_has_the_write),
        TEST(a_lease_request_behind_writes_gets_more_time),
        TEST(only_an_hdd_that_works_through_a_queue_is_busy),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
