/* Write-back (C11 to C14), where the simulator's guest seldom comes; and the journal by itself. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "client/internal.h"
#include "client/journal.h"
#include "tests/unit/client/client_world.h"

enum { BLOCK = 4096 };

static struct map_note note = {.id = WORLD_IMAGE, .writes_back = true};
static uint8_t data[BLOCK];

/* Its handle has the pen. */
static void begin(struct world *w)
{
    world_init(w);
    w->map.notes = &note;
    w->map.notes_count = 1;
    w->image.pen = w->id_last;
    w->disk->has_pen = true;
    world_publish(w);
    client_cache_use(w->client, &keeper_of_process);
}

static void start(struct world *w, struct client_op *op, enum client_op_kind kind, uint64_t offset)
{
    *op = (struct client_op){.kind = kind,
                             .handle = w->disk,
                             .offset = offset,
                             .len = kind == CLIENT_FLUSH ? 0 : BLOCK,
                             .buf = data,
                             .may_cache = true,
                             .done = world_on_done};
    client_op_start(w->client, op);
    world_run(w);
}

static bool is_done(const struct client_op *op)
{
    return op->state == CLIENT_OP_DONE;
}

/* Else reads would get the second one from the cache, and then the first one from the OSDs. */
static void a_write_gives_way_to_one_that_is_under_way(void **state)
{
    struct client_op forced, same, other;
    struct world w;

    (void)state;
    begin(&w);
    world_start(&w, &forced, CLIENT_WRITE, 0, BLOCK, data);
    start(&w, &same, CLIENT_WRITE, 0);
    start(&w, &other, CLIENT_WRITE, BLOCK);
    assert_false(is_done(&same));
    assert_true(is_done(&other));
    world_deinit(&w);
}

static void what_finds_no_room_is_kept_and_flushes_say_so(void **state)
{
    struct client_op first, next, flush;
    struct world w;

    (void)state;
    begin(&w);
    start(&w, &first, CLIENT_WRITE, 0);
    start(&w, &flush, CLIENT_FLUSH, 0);
    assert_true(is_done(&first) && !is_done(&flush));
    world_answer(&w, 0, -ENOSPC, true);
    assert_true(is_done(&flush));
    assert_int_equal(flush.result, -ENOSPC);

    start(&w, &next, CLIENT_WRITE, BLOCK);
    assert_false(is_done(&next));
    world_answer(&w, 0, -ENOSPC, true);
    assert_int_equal(next.result, -ENOSPC);

    world_pass(&w, 1100);
    start(&w, &flush, CLIENT_FLUSH, 0);
    assert_int_equal(w.calls_count, 1);
    assert_int_equal(world_io(w.calls[0]).offset, 0);
    world_answer(&w, 0, 0, true);
    assert_true(is_done(&flush));
    assert_int_equal(flush.result, 0);
    world_deinit(&w);
}

/* It would never succeed, and would keep back the write that mends the block. */
static void a_write_into_a_lost_block_is_lost_and_no_other(void **state)
{
    struct client_op part, whole, flush;
    struct world w;

    (void)state;
    begin(&w);
    start(&w, &part, CLIENT_WRITE, 0);
    start(&w, &whole, CLIENT_WRITE, 0);
    start(&w, &flush, CLIENT_FLUSH, 0);
    world_answer(&w, 0, -ENODATA, true);
    assert_int_equal(w.calls_count, 1);
    world_answer(&w, 0, 0, true);
    assert_true(is_done(&flush));
    assert_int_equal(flush.result, -EIO);
    assert_int_equal(w.client->status.cache_losses_total, 1);
    assert_int_equal(w.notices_shown, 1);
    start(&w, &flush, CLIENT_FLUSH, 0);
    assert_true(is_done(&flush));
    assert_int_equal(flush.result, 0);
    world_deinit(&w);
}

static void what_is_lost_of_an_image_in_the_trash_is_counted(void **state)
{
    struct client_op write, flush;
    struct world w;

    (void)state;
    begin(&w);
    struct map_trashed trashed = {.id = w.image.id, .name = "disk"};
    start(&w, &write, CLIENT_WRITE, 0);
    start(&w, &flush, CLIENT_FLUSH, 0);
    w.map.images_count = 0;
    w.map.trash = &trashed;
    w.map.trash_count = 1;
    world_publish(&w);
    world_pass(&w, 2000);
    assert_true(is_done(&flush));
    assert_int_equal(w.client->status.cache_losses_total, 1);
    world_deinit(&w);
}

/* The first answer may have gone to a connection that was just ending. */
static void a_loss_is_told_until_who_heard_it_flushes_again(void **state)
{
    struct client_op write, flush, together;
    struct world w;

    (void)state;
    begin(&w);
    start(&w, &write, CLIENT_WRITE, 0);
    start(&w, &flush, CLIENT_FLUSH, 0);
    start(&w, &together, CLIENT_FLUSH, 0);
    w.image.pen_since = w.image.epoch++;
    w.image.pen = 99;
    world_publish(&w);
    world_answer(&w, 0, -EKEYREVOKED, true);
    assert_int_equal(flush.result, -EIO);
    assert_int_equal(together.result, -EIO);

    assert_int_equal(client_image_open(w.client, "disk", &w.disk), 0);
    for (uint32_t i = 0; i < 3; i++) { /* who only reads ends nothing */
        start(&w, &flush, CLIENT_FLUSH, 0);
        assert_int_equal(flush.result, -EIO);
    }
    w.disk->has_pen = true;
    start(&w, &flush, CLIENT_FLUSH, 0);
    assert_true(is_done(&flush));
    assert_int_equal(flush.result, 0);
    world_deinit(&w);
}

static void lose_writes_to_a_successor(bool was_renewed)
{
    struct client_op write, flush;
    struct world w;

    begin(&w);
    struct client_handle *former = w.disk;
    start(&w, &write, CLIENT_WRITE, 0);
    if (was_renewed) { /* as when another handle of this client takes the pen */
        client_cache_see_taking(w.client, &w.image);
        client_handle_set_epoch(former, ++w.image.epoch);
    }
    w.image.pen_since = w.image.epoch++;
    w.image.pen = 99;
    world_publish(&w);
    world_answer(&w, 0, -EKEYREVOKED, true);

    assert_int_equal(client_image_open(w.client, "disk", &w.disk), 0);
    w.disk->has_pen = true;
    start(&w, &flush, CLIENT_FLUSH, 0);
    assert_int_equal(flush.result, -EIO);
    start(&w, &flush, CLIENT_FLUSH, 0);
    assert_int_equal(flush.result, 0);
    w.disk = former;
    start(&w, &flush, CLIENT_FLUSH, 0);
    assert_int_equal(flush.result, -EIO);
    world_deinit(&w);
}

static void who_has_lost_writes_hears_of_it_though_its_successor_has_ended_the_error(void **state)
{
    (void)state;
    lose_writes_to_a_successor(false);
    lose_writes_to_a_successor(true);
}

static void flushes_that_come_together_all_hear_of_a_loss(void **state)
{
    struct client_op write, flushes[2];
    struct world w;

    (void)state;
    begin(&w);
    start(&w, &write, CLIENT_WRITE, 0);
    world_answer(&w, 0, -ENODATA, true);
    for (uint32_t i = 0; i < 2; i++) {
        flushes[i] = (struct client_op){
            .kind = CLIENT_FLUSH, .handle = w.disk, .may_cache = true, .done = world_on_done};
        client_op_start(w.client, &flushes[i]);
    }
    world_run(&w);
    assert_int_equal(flushes[0].result, -EIO);
    assert_int_equal(flushes[1].result, -EIO);
    start(&w, &flushes[0], CLIENT_FLUSH, 0);
    assert_int_equal(flushes[0].result, 0);
    world_deinit(&w);
}

static void who_has_heard_of_a_loss_ends_it_though_flushes_overlap(void **state)
{
    struct client_op write, first, second, third;
    struct world w;

    (void)state;
    begin(&w);
    start(&w, &write, CLIENT_WRITE, 0);
    start(&w, &first, CLIENT_FLUSH, 0);
    start(&w, &write, CLIENT_WRITE, BLOCK);
    start(&w, &second, CLIENT_FLUSH, 0);
    world_answer(&w, 0, -ENODATA, true);
    assert_int_equal(first.result, -EIO);
    start(&w, &write, CLIENT_WRITE, 2ull * BLOCK);
    start(&w, &third, CLIENT_FLUSH, 0);
    world_answer(&w, 0, 0, true);
    assert_int_equal(second.result, -EIO);
    world_answer(&w, 0, 0, true);
    assert_true(is_done(&third) && third.result == 0);
    world_deinit(&w);
}

/* That begins no epoch, and others may have written the block since. */
static void what_was_refused_is_not_sent_again_when_all_may_write(void **state)
{
    struct client_op write, flush;
    struct world w;

    (void)state;
    begin(&w);
    start(&w, &write, CLIENT_WRITE, 0);
    world_answer(&w, 0, -ENOSPC, true);
    w.image.many_writers = true;
    w.image.pen = 0;
    world_publish(&w);
    world_pass(&w, 1100);
    assert_int_equal(w.calls_count, 0);
    start(&w, &flush, CLIENT_FLUSH, 0);
    assert_int_equal(flush.result, -EIO);
    world_deinit(&w);
}

static void what_waits_for_its_turn_is_not_sent_when_all_may_write(void **state)
{
    struct client_op first, second, flush;
    struct world w;

    (void)state;
    begin(&w);
    start(&w, &first, CLIENT_WRITE, 0);
    start(&w, &second, CLIENT_WRITE, 0);
    w.image.many_writers = true;
    w.image.pen = 0;
    world_publish(&w);
    world_answer(&w, 0, 0, true);
    assert_int_equal(w.calls_count, 0);
    start(&w, &flush, CLIENT_FLUSH, 0);
    assert_int_equal(flush.result, -EIO);
    world_deinit(&w);
}

static void nothing_is_read_from_the_journal_when_another_has_the_pen(void **state)
{
    struct client_op write, read;
    struct world w;

    (void)state;
    begin(&w);
    start(&w, &write, CLIENT_WRITE, 0);
    world_answer(&w, 0, -ENOSPC, true);
    w.image.pen_since = w.image.epoch++;
    w.image.pen = 99;
    world_publish(&w);
    start(&w, &read, CLIENT_READ, 0);
    assert_false(is_done(&read));
    world_deinit(&w);
}

static uint32_t sought;

static int seek_in_vain(struct keeper *k, const char *name, size_t len, bool makes,
                        struct kept *out)
{
    (void)k, (void)name, (void)len, (void)out;
    assert_false(makes);
    sought++;
    return -ENOENT;
}

/* Client 50 had the pen, and the last id that was given is 60. */
static bool start_seeks_journal(uint64_t claimer, uint32_t share, bool one_host)
{
    struct map_note claimed = {.id = WORLD_IMAGE, .claims_count = 1, .claims = {{claimer, 1}}};
    struct keeper keeper = {.open = seek_in_vain};
    struct world w;

    world_init(&w);
    w.map.notes = &claimed;
    w.map.notes_count = 1;
    w.map.client_last = 60;
    w.image.pen = 50;
    w.image.one_host = one_host;
    world_publish(&w);
    sought = 0;
    client_cache_use(w.client, &keeper);
    client_cache_resume(w.client, share, 2);
    world_pass(&w, 1);
    world_deinit(&w);
    return sought > 0;
}

static void a_start_leaves_alone_what_a_living_client_has_claimed(void **state)
{
    const uint32_t share = WORLD_IMAGE % 2;

    (void)state;
    assert_true(start_seeks_journal(50, share, true));
    assert_false(start_seeks_journal(50, share, false)); /* another host may have it open */
    assert_false(start_seeks_journal(50, 1 - share, true));
    assert_true(start_seeks_journal(49, share, true)); /* it is gone */
    assert_false(start_seeks_journal(61, share, true));
}

static void who_had_the_pen_caches_nothing_when_all_may_write(void **state)
{
    struct client_op write;
    struct world w;

    (void)state;
    begin(&w);
    w.image.many_writers = true;
    w.image.pen = 0;
    world_publish(&w);
    start(&w, &write, CLIENT_WRITE, 0);
    assert_false(is_done(&write));
    world_deinit(&w);
}

static void what_an_image_that_is_read_only_refuses_is_lost(void **state)
{
    struct client_op write, flush;
    struct world w;

    (void)state;
    begin(&w);
    start(&w, &write, CLIENT_WRITE, 0);
    w.image.read_only = true;
    world_publish(&w);
    world_answer(&w, 0, -EROFS, true);
    world_pass(&w, 1100);
    assert_int_equal(w.calls_count, 0);
    start(&w, &flush, CLIENT_FLUSH, 0);
    assert_int_equal(flush.result, -EIO);
    world_deinit(&w);
}

/* ---- Another process has the journal ---- */

static struct journal_head theirs;
static int peek_error;

static int busy_open(struct keeper *k, const char *name, size_t len, bool makes, struct kept *out)
{
    (void)k, (void)name, (void)len, (void)makes, (void)out;
    return -EBUSY;
}

static int busy_peek(struct keeper *k, const char *name, void *dst, size_t len)
{
    (void)k, (void)name;
    memcpy(dst, &theirs, len);
    return peek_error;
}

static void on_settled(struct task *task)
{
    (void)task;
    world_current->done_count++;
}

static void what_another_process_does_again_is_waited_for_and_its_loss_told(void **state)
{
    struct keeper busy = {.open = busy_open, .peek = busy_peek};
    struct client_op flush;
    struct task task;
    struct world w;

    (void)state;
    begin(&w);
    client_cache_use(w.client, &busy);
    task_init(&task, on_settled);
    theirs.held = (struct journal_pen){w.image.pen, w.image.epoch};
    theirs.writes[1].number = 1;
    assert_false(client_cache_settle(w.disk, &task));
    theirs.writes[1].number = 1 + JOURNAL_WRITES; /* one of its own */
    world_pass(&w, 100);
    assert_int_equal(w.done_count, 1);
    assert_true(client_cache_settle(w.disk, &task));
    start(&w, &flush, CLIENT_FLUSH, 0);
    assert_int_equal(flush.result, 0);

    peek_error = -EMFILE;
    start(&w, &flush, CLIENT_FLUSH, 0);
    assert_int_equal(flush.result, -EIO);
    peek_error = 0;
    theirs.held.client = 99; /* it has not heard yet that the pen is gone */
    start(&w, &flush, CLIENT_FLUSH, 0);
    assert_int_equal(flush.result, -EIO);
    theirs.writes[1].number = 0;
    theirs.has_lost = 1;
    assert_int_equal(client_image_open(w.client, "disk", &w.disk), 0);
    assert_true(client_cache_settle(w.disk, &task));
    start(&w, &flush, CLIENT_FLUSH, 0);
    assert_int_equal(flush.result, -EIO);
    world_deinit(&w);
}

/* ---- The journal ---- */

static struct journal journal;

static void expect_whole(uint64_t number)
{
    const struct journal_write *found = journal_find(&journal, number);

    for (uint32_t at = 0; found != NULL && at < found->len; at += 511)
        assert_int_equal(journal.data[found->at + at], (uint8_t)number);
}

static void no_write_takes_the_room_of_another(void **state)
{
    static uint8_t bytes[JOURNAL_WRITE_MAX];
    struct journal_span span = journal_open(&journal);
    uint32_t refusals = 0;
    struct prng prng;

    (void)state;
    prng_init(&prng, 1);
    for (uint32_t i = 0; i < 6000; i++) {
        const uint32_t len = 1 + (uint32_t)prng_below(&prng, i / 1500 % 2 ? 8192 : 300000);
        const uint64_t number = span.first + prng_below(&prng, 3);
        memset(bytes, (uint8_t)span.end, len);
        if (prng_chance(&prng, 2, 3))
            refusals += journal_add(&journal, &span, i, bytes, len) == 0;
        expect_whole(number);
        if (number < span.end && journal_find(&journal, number) != NULL)
            journal_remove(&journal, &span, number);
    }
    assert_in_range(refusals, 100, 3000);

    const struct journal_span found = journal_open(&journal);
    assert_int_equal(found.first, span.first);
    assert_int_equal(found.end, span.end);
    assert_int_equal(journal.head.has_lost, 0);
}

static void a_journal_that_makes_no_sense_is_a_loss(void **state)
{
    const struct journal_write bad[] = {{.number = 2, .len = BLOCK},
                                        {.number = 1},
                                        {.number = 1, .len = BLOCK, .at = JOURNAL_BYTES - 1},
                                        {.number = 1 + 2 * JOURNAL_WRITES, .len = BLOCK}};

    (void)state;
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        memset(&journal, 0, offsetof(struct journal, data));
        memcpy(&journal.head.writes[1], &bad[i], sizeof(bad[i]));
        journal.head.writes[3].number = 3;
        journal.head.writes[3].len = BLOCK;
        const struct journal_span span = journal_open(&journal);
        assert_int_equal(span.first, span.end);
        assert_int_equal(journal.head.has_lost, 1);
    }
}

/* Otherwise it would report a hole where an acknowledged write is. */
static void block_status_waits_for_cached_writes_within_its_reach(void **state)
{
    struct client_op write;
    struct world w;

    (void)state;
    begin(&w);
    start(&w, &write, CLIENT_WRITE, WORLD_SIZE - BLOCK);
    assert_true(is_done(&write));
    struct client_op status = {.kind = CLIENT_EXTENTS,
                               .handle = w.disk,
                               .len = WORLD_SIZE / 2,
                               .reach = WORLD_SIZE,
                               .buf = data,
                               .done = world_on_done};
    client_op_start(w.client, &status);
    world_run(&w);
    assert_int_equal(status.state, CLIENT_OP_HELD);
    world_answer(&w, 0, 0, true);
    assert_int_not_equal(status.state, CLIENT_OP_HELD);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(block_status_waits_for_cached_writes_within_its_reach),
        cmocka_unit_test(a_write_gives_way_to_one_that_is_under_way),
        cmocka_unit_test(what_waits_for_its_turn_is_not_sent_when_all_may_write),
        cmocka_unit_test(what_finds_no_room_is_kept_and_flushes_say_so),
        cmocka_unit_test(a_write_into_a_lost_block_is_lost_and_no_other),
        cmocka_unit_test(what_is_lost_of_an_image_in_the_trash_is_counted),
        cmocka_unit_test(a_loss_is_told_until_who_heard_it_flushes_again),
        cmocka_unit_test(who_has_lost_writes_hears_of_it_though_its_successor_has_ended_the_error),
        cmocka_unit_test(flushes_that_come_together_all_hear_of_a_loss),
        cmocka_unit_test(who_has_heard_of_a_loss_ends_it_though_flushes_overlap),
        cmocka_unit_test(what_was_refused_is_not_sent_again_when_all_may_write),
        cmocka_unit_test(nothing_is_read_from_the_journal_when_another_has_the_pen),
        cmocka_unit_test(a_start_leaves_alone_what_a_living_client_has_claimed),
        cmocka_unit_test(who_had_the_pen_caches_nothing_when_all_may_write),
        cmocka_unit_test(what_an_image_that_is_read_only_refuses_is_lost),
        cmocka_unit_test(what_another_process_does_again_is_waited_for_and_its_loss_told),
        cmocka_unit_test(no_write_takes_the_room_of_another),
        cmocka_unit_test(a_journal_that_makes_no_sense_is_a_loss),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
