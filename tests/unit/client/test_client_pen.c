/* Who may write to an image (R15): the pen, as a gateway's client takes it; the cluster, and the
 * clients of other gateways, are played by the test. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/client/client_world.h"

enum { OTHER = 99 };

static struct client_pen_take *taken;

static void on_taken(struct client_pen_take *t)
{
    assert_null(taken);
    taken = t;
}

/* The row changes as META_IMAGE_PEN changes it. */
static void row_take_pen(struct world *w, uint64_t client)
{
    if (w->image.pen_since == 0)
        w->image.pen_since = w->image.epoch;
    w->image.epoch++;
    w->image.pen = client;
}

static void another_takes_pen(struct world *w)
{
    row_take_pen(w, OTHER);
    world_publish(w);
}

static void ask(struct world *w, struct client_pen_take *t, struct client_handle *handle)
{
    taken = NULL;
    *t = (struct client_pen_take){.handle = handle, .done = on_taken, .result = 1};
    client_pen_take(w->client, t);
    world_run(w);
}

static void answer_command(struct world *w, int code)
{
    struct meta_call *call = w->fence_call;

    assert_non_null(call);
    assert_int_equal(call->command.kind, META_IMAGE_PEN);
    assert_int_equal(call->command.image_pen.client, w->id_last);
    if (code == 0) {
        assert_int_equal(call->command.image_pen.epoch, w->image.epoch);
        row_take_pen(w, w->id_last);
    }
    w->fence_call = NULL;
    call->result = (struct meta_result){.code = code, .id = code == 0 ? w->image.epoch : 0};
    call->done(call);
    world_run(w);
    world_publish(w);
}

/* All OSDs say that nothing older is under way. */
static void answer_fence(struct world *w)
{
    static const uint8_t all = 0xff;

    for (uint32_t i = 0; i < WORLD_OSDS && w->calls_count > 0; i++) {
        struct rpc_call *c = world_take_call(w, 0);
        struct wire_osd_fence body;
        assert_int_equal(c->kind, WIRE_OSD_FENCE);
        wire_osd_fence_get(c->body.base, &body);
        assert_int_equal(body.image_epoch, w->image.epoch);
        c->status = 0;
        c->answered = true;
        c->reply_revision = w->map.revision;
        c->reply_body = (struct slice){&all, 1};
        c->done(c);
        world_run(w);
    }
}

static void the_pen_is_taken_with_an_epoch_and_a_fence(void **state)
{
    (void)state;
    struct client_pen_take t;
    struct world w;
    world_init(&w);
    ask(&w, &t, w.disk);
    assert_null(taken);
    answer_command(&w, 0);
    assert_null(taken);
    answer_fence(&w);
    assert_ptr_equal(taken, &t);
    assert_int_equal(t.result, 0);
    assert_false(t.is_shared);
    assert_int_equal(client_handle_epoch(w.disk), 2);
    world_deinit(&w);
}

/* It may have promised that the pen stays (osd/pen.c), and so may the one before. */
static void the_word_of_who_serves_the_first_object_is_needed(void **state)
{
    (void)state;
    struct client_pen_take t;
    struct world w;
    world_init(&w);
    ask(&w, &t, w.disk);
    answer_command(&w, 0);
    for (uint32_t i = 0; i < WORLD_PGS; i++)
        w.pgs[i].active = false;
    world_publish(&w);
    assert_null(taken);
    for (uint32_t i = 0; i < WORLD_PGS; i++) {
        w.pgs[i].active = true;
        w.pgs[i].activated = w.pgs[i].epoch = 6;
    }
    world_publish(&w);
    assert_null(taken);
    world_pass(&w, 20);
    answer_fence(&w);
    assert_ptr_equal(taken, &t);
    assert_int_equal(t.result, 0);
    world_deinit(&w);
}

/* He may have sent something by another gateway meanwhile, which waits for the pen there. */
static void who_comes_back_begins_a_new_epoch(void **state)
{
    (void)state;
    struct client_pen_take t, late;
    struct client_handle *second;
    struct world w;
    world_init(&w);
    ask(&w, &t, w.disk);
    answer_command(&w, 0);
    answer_fence(&w);
    assert_int_equal(client_image_open(w.client, "disk", &second), 0);
    ask(&w, &t, second);
    assert_int_equal(t.result, 0);

    taken = NULL;
    t = (struct client_pen_take){.handle = second, .has_come = true, .done = on_taken};
    client_pen_take(w.client, &t);
    world_run(&w);
    assert_null(taken);
    answer_command(&w, 0);
    late = (struct client_pen_take){.handle = second, .has_come = true, .done = on_taken};
    client_pen_take(w.client, &late); /* the epoch that is under way may be older than he is */
    answer_fence(&w);
    assert_ptr_equal(taken, &t);
    assert_int_equal(client_handle_epoch(second), 3);
    taken = NULL;
    answer_command(&w, 0);
    answer_fence(&w);
    assert_ptr_equal(taken, &late);
    assert_int_equal(client_handle_epoch(second), 4);
    world_deinit(&w);
}

static void another_handle_gets_it_for_nothing(void **state)
{
    (void)state;
    struct client_pen_take t;
    struct client_handle *second;
    struct world w;
    world_init(&w);
    assert_int_equal(client_image_open(w.client, "disk", &second), 0);
    ask(&w, &t, w.disk);
    answer_command(&w, 0);
    answer_fence(&w);
    ask(&w, &t, second);
    assert_ptr_equal(taken, &t);
    assert_int_equal(t.result, 0);
    assert_null(w.fence_call);
    assert_int_equal(client_handle_epoch(second), 2);
    world_deinit(&w);
}

/* What it is about to write may have been sent before the other client wrote newer data. */
static void a_handle_that_is_older_than_the_pen_is_refused(void **state)
{
    (void)state;
    struct client_pen_take t;
    struct world w;
    world_init(&w);
    another_takes_pen(&w);
    ask(&w, &t, w.disk);
    assert_ptr_equal(taken, &t);
    assert_int_equal(t.result, -EREMCHG);
    assert_null(w.fence_call);
    world_deinit(&w);
}

/* Others here write on, in the new epoch. */
static void handles_that_write_go_on_when_another_comes(void **state)
{
    (void)state;
    static uint8_t buf[4096];
    struct client_pen_take t, next;
    struct client_handle *second;
    struct client_op op;
    struct world w;
    world_init(&w);
    assert_int_equal(client_image_open(w.client, "disk", &second), 0);
    ask(&w, &t, w.disk);
    answer_command(&w, 0);
    answer_fence(&w);

    taken = NULL;
    next = (struct client_pen_take){.handle = second, .has_come = true, .done = on_taken};
    client_pen_take(w.client, &next);
    world_run(&w);
    world_start(&w, &op, CLIENT_WRITE, 0, sizeof(buf), buf);
    answer_command(&w, 0);
    world_answer(&w, 0, -EKEYREVOKED, true); /* the OSD knows of it first */
    assert_int_equal(w.done_count, 0);
    answer_fence(&w);
    assert_ptr_equal(taken, &next);
    assert_int_equal(client_handle_epoch(w.disk), 3);
    world_pass(&w, 10);
    assert_int_equal(world_io(w.calls[0]).image_epoch, 3);
    world_answer(&w, 0, 0, true);
    assert_int_equal(op.result, 0);
    world_deinit(&w);
}

static void who_writes_goes_on_if_another_has_come_and_left(void **state)
{
    (void)state;
    struct client_pen_take t, next;
    struct client_handle *second;
    struct world w;
    world_init(&w);
    assert_int_equal(client_image_open(w.client, "disk", &second), 0);
    ask(&w, &t, w.disk);
    answer_command(&w, 0);
    answer_fence(&w);

    next = (struct client_pen_take){.handle = second, .has_come = true, .done = on_taken};
    client_pen_take(w.client, &next);
    world_run(&w);
    answer_command(&w, 0);
    client_pen_leave(&next);
    world_pass(&w, 10100); /* no OSD confirms the fence */
    assert_int_equal(client_handle_epoch(w.disk), 3);
    world_deinit(&w);
}

/* The write's outcome is unknown, and its PG is down. */
static void a_cancelled_write_ends_with_the_next_fence_and_no_sooner(void **state)
{
    (void)state;
    static uint8_t buf[4096];
    struct client_pen_take t, next;
    struct client_handle *second;
    struct client_op op;
    struct world w;
    world_init(&w);
    assert_int_equal(client_image_open(w.client, "disk", &second), 0);
    ask(&w, &t, w.disk);
    answer_command(&w, 0);
    answer_fence(&w);

    uint64_t object = 1;
    while (map_pg_of(&w.pool, &w.image, object) == map_pg_of(&w.pool, &w.image, 0))
        object++;
    world_start(&w, &op, CLIENT_WRITE, object * w.pool.object_size, sizeof(buf), buf);
    w.pgs[(uint32_t)w.calls[0]->pg].active = false;
    world_publish(&w);
    world_answer(&w, 0, -ETIMEDOUT, false);
    client_handle_cancel(w.disk);

    taken = NULL;
    next = (struct client_pen_take){.handle = second, .has_come = true, .done = on_taken};
    client_pen_take(w.client, &next);
    world_run(&w);
    answer_command(&w, 0);
    assert_int_equal(w.done_count, 0);
    answer_fence(&w);
    assert_ptr_equal(taken, &next);
    assert_int_equal(w.done_count, 1);
    assert_int_equal(op.result, -EINTR);
    assert_int_equal(client_handle_epoch(w.disk), 2);
    assert_int_equal(client_handle_epoch(second), 3);
    world_deinit(&w);
}

static void a_fence_is_no_change_of_writers(void **state)
{
    (void)state;
    struct client_pen_take t;
    struct world w;
    world_init(&w);
    another_takes_pen(&w);
    w.image.epoch++;
    w.image.pen = w.image.pen_since = 0;
    world_publish(&w);
    ask(&w, &t, w.disk);
    assert_ptr_equal(taken, &t);
    assert_int_equal(t.result, -EKEYREVOKED);
    another_takes_pen(&w); /* and stays so */
    ask(&w, &t, w.disk);
    assert_int_equal(t.result, -EKEYREVOKED);
    world_deinit(&w);
}

static void an_image_with_many_writers_has_no_pen(void **state)
{
    (void)state;
    struct client_pen_take t;
    struct world w;
    world_init(&w);
    row_take_pen(&w, 0); /* by somebody, before the image was set to that */
    w.image.many_writers = true;
    world_publish(&w);
    ask(&w, &t, w.disk);
    answer_fence(&w);
    assert_ptr_equal(taken, &t);
    assert_int_equal(t.result, 0);
    assert_true(t.is_shared);
    assert_null(w.fence_call);
    assert_int_equal(client_handle_epoch(w.disk), 2);
    world_deinit(&w);
}

/* Who had the pen a moment ago may still skip zeros where nothing was (osd/pen.c). */
static void the_second_writer_waits_for_what_the_pen_was_promised(void **state)
{
    (void)state;
    static const uint8_t all = 0xff, none;
    struct client_pen_take t;
    struct world w;
    world_init(&w);
    row_take_pen(&w, OTHER);
    world_publish(&w);
    w.image.pen = 0;
    w.image.many_writers = true;
    world_publish(&w);
    ask(&w, &t, w.disk);
    const struct {
        uint64_t revision;
        const uint8_t *bits;
    } answers[] = {{w.map.revision, &none},    /* it stays a little */
                   {w.map.revision - 1, &all}, /* it may promise more: it has not heard of this */
                   {w.map.revision, &all}};
    for (uint32_t i = 0; i < COUNT_OF(answers); i++) {
        assert_null(taken);
        assert_int_equal(w.calls_count, 1); /* the others have nothing to say */
        struct rpc_call *c = world_take_call(&w, 0);
        assert_int_equal(c->kind, WIRE_OSD_FENCE);
        c->status = 0;
        c->answered = true;
        c->reply_revision = answers[i].revision;
        c->reply_body = (struct slice){answers[i].bits, 1};
        c->done(c);
        world_pass(&w, 10);
    }
    assert_ptr_equal(taken, &t);
    assert_int_equal(t.result, 0);
    assert_true(t.is_shared);
    world_deinit(&w);
}

/* The cluster has given us the epoch, and the fence took too long. */
static void an_unfinished_fence_is_made_again(void **state)
{
    (void)state;
    struct client_pen_take t;
    struct world w;
    world_init(&w);
    ask(&w, &t, w.disk);
    answer_command(&w, 0);
    world_pass(&w, 10100);
    assert_null(taken);
    while (w.calls_count > 0)
        world_take_call(&w, 0);
    answer_command(&w, 0);
    answer_fence(&w);
    assert_ptr_equal(taken, &t);
    assert_int_equal(t.result, 0);
    assert_int_equal(client_handle_epoch(w.disk), 3);
    world_deinit(&w);
}

static void a_second_attempt_that_times_out_refuses_nobody(void **state)
{
    (void)state;
    struct client_pen_take t;
    struct world w;
    world_init(&w);
    ask(&w, &t, w.disk);
    answer_command(&w, 0);
    world_pass(&w, 10100);
    while (w.calls_count > 0)
        world_take_call(&w, 0);
    answer_command(&w, -ETIMEDOUT);
    world_pass(&w, 100);
    assert_null(taken);
    answer_command(&w, 0);
    answer_fence(&w);
    assert_ptr_equal(taken, &t);
    assert_int_equal(t.result, 0);
    world_deinit(&w);
}

static void a_deleted_image_has_none(void **state)
{
    (void)state;
    struct client_pen_take t;
    struct world w;
    world_init(&w);
    w.map.images_count = 0;
    world_publish(&w);
    ask(&w, &t, w.disk);
    assert_ptr_equal(taken, &t);
    assert_int_equal(t.result, -ENOENT);
    world_deinit(&w);
}

static void whoever_leaves_hears_nothing(void **state)
{
    (void)state;
    struct client_pen_take t;
    struct world w;
    world_init(&w);
    ask(&w, &t, w.disk);
    client_pen_leave(&t);
    answer_command(&w, 0);
    answer_fence(&w);
    assert_null(taken);
    world_deinit(&w);
}

static void who_has_lost_the_pen_writes_no_more_and_reads_on(void **state)
{
    (void)state;
    static uint8_t buf[4096], disk[WORLD_SIZE];
    struct client_op op;
    struct world w;
    world_init(&w);
    world_start(&w, &op, CLIENT_WRITE, 0, sizeof(buf), buf);
    world_answer(&w, 0, -EKEYREVOKED, true); /* the OSD knows, and we do not */
    assert_int_equal(w.done_count, 0);
    another_takes_pen(&w);
    world_pass(&w, 10);
    world_answer(&w, 0, -EKEYREVOKED, true);
    assert_int_equal(op.result, -EREMCHG);

    world_start(&w, &op, CLIENT_READ, 0, sizeof(buf), buf);
    assert_int_equal(world_io(w.calls[0]).image_epoch, 2);
    world_answer_read(&w, 0, disk, 0);
    assert_int_equal(op.result, 0);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_pen_is_taken_with_an_epoch_and_a_fence),
        cmocka_unit_test(the_word_of_who_serves_the_first_object_is_needed),
        cmocka_unit_test(who_comes_back_begins_a_new_epoch),
        cmocka_unit_test(another_handle_gets_it_for_nothing),
        cmocka_unit_test(a_handle_that_is_older_than_the_pen_is_refused),
        cmocka_unit_test(handles_that_write_go_on_when_another_comes),
        cmocka_unit_test(who_writes_goes_on_if_another_has_come_and_left),
        cmocka_unit_test(a_cancelled_write_ends_with_the_next_fence_and_no_sooner),
        cmocka_unit_test(a_fence_is_no_change_of_writers),
        cmocka_unit_test(an_image_with_many_writers_has_no_pen),
        cmocka_unit_test(the_second_writer_waits_for_what_the_pen_was_promised),
        cmocka_unit_test(an_unfinished_fence_is_made_again),
        cmocka_unit_test(a_second_attempt_that_times_out_refuses_nobody),
        cmocka_unit_test(a_deleted_image_has_none),
        cmocka_unit_test(whoever_leaves_hears_nothing),
        cmocka_unit_test(who_has_lost_the_pen_writes_no_more_and_reads_on),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
