/* The end of an image epoch (R11), as whoever asks for it sees it; the cluster is played by the
 * test. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "meta/convert.h"
#include "tests/unit/client/client_world.h"

struct fence_world {
    struct world w;
    struct client_fence fence;
    bool done;
};

static void fence_on_done(struct client_fence *f)
{
    container_of(f, struct fence_world, fence)->done = true;
}

static void fence_start(struct fence_world *f)
{
    memset(f, 0, sizeof(*f));
    world_init(&f->w);
    f->fence = (struct client_fence){.image = WORLD_IMAGE,
                                     .epoch = 1,
                                     .deadline_ns = f->w.now + 5 * NS_PER_S,
                                     .done = fence_on_done};
    client_fence_start(f->w.client, &f->fence);
    world_run(&f->w);
}

static void fence_answer_bump(struct fence_world *f, int code)
{
    struct meta_call *call = f->w.fence_call;

    assert_non_null(call);
    assert_int_equal(call->command.image_fence.image, WORLD_IMAGE);
    assert_int_equal(call->command.image_fence.epoch, 1);
    f->w.fence_call = NULL;
    call->result = (struct meta_result){.code = code, .id = code == 0 ? 2 : 0};
    call->done(call);
    world_run(&f->w);
}

/* The new epoch is in the state, and the map here shows it. */
static void fence_begin(struct fence_world *f)
{
    fence_start(f);
    fence_answer_bump(f, 0);
    f->w.image.epoch = 2;
    world_publish(&f->w);
}

static struct rpc_call *fence_call_to(struct fence_world *f, uint32_t osd, uint32_t *place)
{
    for (uint32_t i = 0; i < f->w.calls_count; i++) {
        if (f->w.calls[i]->to == net_endpoint_make(NET_OSD, osd)) {
            *place = i;
            return f->w.calls[i];
        }
    }
    return NULL;
}

static void fence_answer(struct fence_world *f, uint32_t osd, int status, uint8_t bits)
{
    uint32_t place;
    struct rpc_call *c = fence_call_to(f, osd, &place);
    struct wire_osd_fence body;

    assert_non_null(c);
    assert_int_equal(c->kind, WIRE_OSD_FENCE);
    assert_int_equal(c->body.len, WIRE_FENCE_SIZE);
    wire_osd_fence_get(c->body.base, &body);
    assert_int_equal(body.image, WORLD_IMAGE);
    assert_int_equal(body.image_epoch, f->fence.epoch_next);
    assert_int_equal(body.first + body.count, WORLD_PGS);
    c->inline_body[0] = (uint8_t)(bits >> body.first);
    c->reply_body = (struct slice){c->inline_body, status == 0 ? (body.count + 7) / 8 : 0};
    world_take_call(&f->w, place);
    c->status = status;
    c->answered = true;
    c->done(c);
    world_run(&f->w);
}

static void it_is_done_when_every_primary_has_said_so(void **state)
{
    (void)state;
    struct fence_world f;
    fence_begin(&f);
    assert_int_equal(f.w.calls_count, 3); /* one message for each, whatever it serves */
    fence_answer(&f, 1, 0, 0x9);          /* PGs 0 and 3 */
    fence_answer(&f, 2, 0, 0x2);
    assert_false(f.done);
    fence_answer(&f, 3, 0, 0x0); /* it waits for a write */
    assert_int_equal(f.w.calls_count, 0);
    world_pass(&f.w, 50);
    assert_int_equal(f.w.calls_count, 1); /* and is asked again, it alone */
    assert_false(f.done);
    fence_answer(&f, 3, 0, 0x4);
    assert_true(f.done);
    assert_int_equal(f.fence.result, 0);
    assert_int_equal(f.fence.epoch_next, 2);
    assert_int_equal(f.fence.pgs_left, 0);
    world_deinit(&f.w);
}

static void nobody_is_asked_before_the_map_shows_the_new_epoch(void **state)
{
    (void)state;
    struct fence_world f;
    fence_start(&f);
    f.w.pgs[0].active = false; /* by an older state: that says nothing */
    world_publish(&f.w);
    fence_answer_bump(&f, 0);
    world_pass(&f.w, 100);
    assert_int_equal(f.w.calls_count, 0);
    f.w.pgs[0].active = true;
    f.w.image.epoch = 2;
    world_publish(&f.w);
    assert_int_equal(f.w.calls_count, 3);
    fence_answer(&f, 1, 0, 0xf);
    assert_true(f.done); /* it has spoken for all, whoever the map names */
    world_deinit(&f.w);
}

static void a_pg_that_nobody_serves_needs_no_answer_and_one_activated_since_neither(void **state)
{
    (void)state;
    struct fence_world f;
    fence_begin(&f);
    fence_answer(&f, 1, 0, 0x9);
    f.w.pgs[1].active = false; /* OSD 2's */
    world_publish(&f.w);
    assert_false(f.done);
    f.w.pgs[2].activated = 6; /* OSD 3's: it was not active, and is again, before we saw it */
    f.w.pgs[2].epoch = 6;
    world_publish(&f.w);
    assert_true(f.done); /* the calls in flight are given up */
    assert_int_equal(f.fence.result, 0);
    world_deinit(&f.w);
}

/* Whoever led it last may have writes under way that would be in the snapshot, or not. */
static void a_snapshot_waits_for_a_pg_that_nobody_serves(void **state)
{
    (void)state;
    struct fence_world f = {0};
    world_init(&f.w);
    f.w.image.pending = 8;
    f.w.pgs[1].active = false;
    world_publish(&f.w);
    f.fence = (struct client_fence){.image = WORLD_IMAGE,
                                    .attempt = 8,
                                    .deadline_ns = f.w.now + 5 * NS_PER_S,
                                    .done = fence_on_done};
    client_fence_start(f.w.client, &f.fence);
    world_run(&f.w);
    fence_answer(&f, 1, 0, 0x9);
    fence_answer(&f, 3, 0, 0x4);
    assert_false(f.done);
    f.w.pgs[1].active = true; /* its new primary settled them, or gives up what is older */
    f.w.pgs[1].activated = f.w.pgs[1].epoch = 6;
    world_publish(&f.w);
    assert_true(f.done);
    assert_int_equal(f.fence.result, 0);
    world_deinit(&f.w);
}

static void a_snapshot_waits_for_a_pg_that_is_split_off_meanwhile(void **state)
{
    (void)state;
    struct fence_world f = {0};
    world_init(&f.w);
    f.w.image.pending = 8;
    f.w.pool.pg_count = 3;
    world_publish(&f.w);
    f.fence = (struct client_fence){.image = WORLD_IMAGE,
                                    .attempt = 8,
                                    .deadline_ns = f.w.now + 5 * NS_PER_S,
                                    .done = fence_on_done};
    client_fence_start(f.w.client, &f.fence);
    world_run(&f.w);
    f.w.pool.pg_count = 4;
    f.w.pgs[3].active = false;
    for (uint32_t i = 0; i < 3; i++)
        f.w.pgs[i].activated = f.w.pgs[i].epoch = 6;
    world_publish(&f.w);
    assert_false(f.done);
    f.w.pgs[3].active = true;
    f.w.pgs[3].activated = f.w.pgs[3].epoch = 6;
    world_publish(&f.w);
    assert_true(f.done && f.fence.result == 0);
    world_deinit(&f.w);
}

static void snapshot_on_done(struct client_snapshot *s)
{
    s->done = NULL;
}

static void snapshot_answer(struct fence_world *f, enum meta_kind kind, bool lost, int code)
{
    struct meta_call *call = f->w.fence_call;

    assert_non_null(call);
    assert_int_equal(call->command.kind, kind);
    assert_int_equal(kind == META_SNAPSHOT_END && call->command.snapshot_end.cancel, lost);
    f->w.fence_call = NULL;
    call->result = (struct meta_result){.code = code, .id = 8};
    call->done(call);
    world_run(&f->w);
}

/* Else writes would wait until the leader gives it up. */
static void a_snapshot_that_is_refused_at_its_end_is_given_up(void **state)
{
    (void)state;
    struct fence_world f = {0};
    struct client_snapshot s = {.name = "s", .images = "disk", .done = snapshot_on_done};
    world_init(&f.w);
    s.deadline_ns = f.w.now + 5 * NS_PER_S;
    client_snapshot_start(f.w.client, &s);
    f.w.image.pending = 8;
    world_publish(&f.w);
    snapshot_answer(&f, META_SNAPSHOT_BEGIN, false, 0);
    fence_answer(&f, 1, 0, 0x9);
    fence_answer(&f, 2, 0, 0x2);
    fence_answer(&f, 3, 0, 0x4);
    snapshot_answer(&f, META_SNAPSHOT_END, false, -EINVAL);
    snapshot_answer(&f, META_SNAPSHOT_END, true, 0);
    assert_null(s.done);
    assert_int_equal(s.result, -EINVAL);
    world_deinit(&f.w);
}

static void a_snapshot_waits_for_its_turn_but_not_for_ever(void **state)
{
    (void)state;
    struct fence_world f = {0};
    struct client_snapshot s = {.name = "s", .images = "disk", .done = snapshot_on_done};
    world_init(&f.w);
    const uint64_t begin = f.w.now;
    s.deadline_ns = begin + 5 * NS_PER_S;
    client_snapshot_start(f.w.client, &s);
    while (s.done != NULL && f.w.now < begin + 60 * NS_PER_S) {
        assert_true(s.deadline_ns > f.w.now + 4 * NS_PER_S);
        snapshot_answer(&f, META_SNAPSHOT_BEGIN, false, -EBUSY);
        world_pass(&f.w, 100);
    }
    assert_int_equal(s.result, -EALREADY);
    assert_int_equal((f.w.now - begin) / NS_PER_S, 15);
    world_deinit(&f.w);
}

static void a_map_that_is_late_is_no_answer(void **state)
{
    (void)state;
    struct fence_world f;
    fence_begin(&f);
    fence_answer(&f, 1, -EAGAIN, 0);
    fence_answer(&f, 2, -EAGAIN, 0);
    fence_answer(&f, 3, -EPIPE, 0);
    assert_false(f.done);
    world_pass(&f.w, 20);
    assert_int_equal(f.w.calls_count, 3);
    world_deinit(&f.w); /* the loop dies in the middle of it */
}

static void who_comes_second_is_told(void **state)
{
    (void)state;
    struct fence_world f;
    fence_start(&f);
    fence_answer_bump(&f, -ESTALE);
    assert_true(f.done);
    assert_int_equal(f.fence.result, -ESTALE);
    assert_int_equal(f.fence.epoch_next, 0);
    world_deinit(&f.w);
}

static void an_image_that_is_deleted_meanwhile_ends_it(void **state)
{
    (void)state;
    struct fence_world f;
    fence_begin(&f);
    f.w.map.images_count = 0;
    world_publish(&f.w);
    assert_true(f.done);
    assert_int_equal(f.fence.result, -ENOENT);
    world_deinit(&f.w);
}

static void at_its_deadline_it_says_how_many_are_left(void **state)
{
    (void)state;
    struct fence_world f;
    fence_begin(&f);
    fence_answer(&f, 1, 0, 0x9);
    world_pass(&f.w, 5100);
    assert_true(f.done);
    assert_int_equal(f.fence.result, -ETIMEDOUT);
    assert_int_equal(f.fence.epoch_next, 2);
    assert_int_equal(f.fence.pgs_left, 2);
    world_deinit(&f.w);
}

/* Ops go under the epoch of their handle, whatever the map says by now. */
static void a_handle_keeps_its_epoch(void **state)
{
    (void)state;
    struct fence_world f;
    struct client_op op;
    struct client_handle *newer;
    static uint8_t buf[4096];
    fence_begin(&f);
    while (f.w.calls_count > 0)
        world_answer(&f.w, 0, -EPIPE, false);
    world_start(&f.w, &op, CLIENT_WRITE, 0, sizeof(buf), buf);
    assert_int_equal(world_io(f.w.calls[0]).image_epoch, 1);
    world_answer(&f.w, 0, -EKEYREVOKED, true);
    assert_int_equal(op.result, -EKEYREVOKED);
    assert_int_equal(client_image_open(f.w.client, "disk", &newer), 0);
    assert_int_equal(client_handle_epoch(f.w.disk), 1);
    assert_int_equal(client_handle_epoch(newer), 2);
    world_deinit(&f.w);
}

static void answer_look(struct world *w, int code, uint64_t revision)
{
    struct meta_call *call = w->look_call;

    assert_non_null(call);
    w->look_call = NULL;
    call->result = (struct meta_result){.code = code, .revision = revision};
    call->done(call);
    world_run(w);
}

static void a_frozen_image_is_only_read_if_it_has_not_moved(void **state)
{
    (void)state;
    static const uint8_t disk[WORLD_SIZE];
    struct map_note note = {.id = WORLD_IMAGE, .frozen = CONVERT_WAS_WRITABLE};
    struct client_op first, second;
    uint8_t buf[512];
    struct world w;

    world_init(&w);
    w.holds_looks = w.image.read_only = true;
    w.map.notes = &note;
    w.map.notes_count = 1;
    world_publish(&w);
    world_start(&w, &first, CLIENT_READ, 0, sizeof(buf), buf);
    assert_int_equal(w.calls_count, 0);
    answer_look(&w, -ETIMEDOUT, 0);
    world_pass(&w, CLIENT_PROBE_MS);
    assert_int_equal(w.calls_count, 0);

    /* That look began too early for the second one. */
    world_start(&w, &second, CLIENT_READ, 0, sizeof(buf), buf);
    answer_look(&w, 0, w.map.revision);
    assert_int_equal(w.calls_count, 1);
    world_answer_read(&w, 0, disk, 0);
    assert_int_equal(first.result, 0);
    answer_look(&w, 0, w.map.revision + 1);
    assert_int_equal(w.calls_count, 0);
    w.map.images_count = 0;
    world_publish(&w);
    assert_int_equal(w.done_count, 2);
    assert_int_equal(second.result, -ENOENT);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_is_done_when_every_primary_has_said_so),
        cmocka_unit_test(nobody_is_asked_before_the_map_shows_the_new_epoch),
        cmocka_unit_test(a_pg_that_nobody_serves_needs_no_answer_and_one_activated_since_neither),
        cmocka_unit_test(a_snapshot_waits_for_a_pg_that_nobody_serves),
        cmocka_unit_test(a_snapshot_waits_for_a_pg_that_is_split_off_meanwhile),
        cmocka_unit_test(a_map_that_is_late_is_no_answer),
        cmocka_unit_test(a_snapshot_waits_for_its_turn_but_not_for_ever),
        cmocka_unit_test(a_snapshot_that_is_refused_at_its_end_is_given_up),
        cmocka_unit_test(who_comes_second_is_told),
        cmocka_unit_test(an_image_that_is_deleted_meanwhile_ends_it),
        cmocka_unit_test(at_its_deadline_it_says_how_many_are_left),
        cmocka_unit_test(a_handle_keeps_its_epoch),
        cmocka_unit_test(a_frozen_image_is_only_read_if_it_has_not_moved),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
