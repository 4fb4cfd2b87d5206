/*
 * The client against a world that is answered by hand: cutting, routing, retrying, names and the
 * window, fences.
 */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>

#include "tests/unit/client/client_world.h"

static uint8_t disk[WORLD_SIZE];

static void fill_disk(void)
{
    for (size_t i = 0; i < sizeof(disk); i++)
        disk[i] = (uint8_t)mix64(i);
}

static void op_is_cut_at_the_borders_of_objects(void **state)
{
    (void)state;
    struct world w;
    struct client_op op;

    world_init(&w);
    fill_disk();
    world_start(&w, &op, CLIENT_WRITE, WORLD_OBJECT - 5, 2 * WORLD_OBJECT, disk);
    assert_int_equal(w.calls_count, 3);
    static const uint32_t lens[] = {5, WORLD_OBJECT, WORLD_OBJECT - 5};
    uint32_t done = 0;
    for (uint32_t i = 0; i < 3; i++) {
        struct wire_osd_io io = world_io(w.calls[i]);
        world_check_write(w.calls[i]);
        assert_int_equal(io.object, i);
        assert_int_equal(io.offset, i == 0 ? WORLD_OBJECT - 5 : 0);
        assert_int_equal(io.len, lens[i]);
        assert_int_equal(io.seq, 1); /* each in its own PG */
        assert_int_equal(io.floor, 1);
        assert_int_equal(io.client, 1);
        assert_ptr_equal(w.calls[i]->data[0].iov_base, disk + done);
        done += lens[i];
        uint32_t pg = world_pg_number(i);
        assert_int_equal(w.calls[i]->pg, (uint64_t)1 << 32 | pg);
        assert_int_equal(w.calls[i]->to, net_endpoint_make(NET_OSD, w.pgs[pg].primary));
        assert_int_equal(w.calls[i]->epoch, 5);
        assert_int_equal(w.calls[i]->to_incarnation, 10);
    }
    world_answer(&w, 1, 0, true);
    world_answer(&w, 1, 0, true);
    assert_int_equal(w.done_count, 0);
    world_answer(&w, 0, 0, true);
    assert_int_equal(w.done_count, 1);
    assert_int_equal(op.result, 0);
    world_deinit(&w);
}

/* A file of a volume begins at its own number, has no end but that of the numbers, and a block
 * device has no files. */
static void zeros_of_whole_blocks_go_apart_from_parts_of_blocks(void **state)
{
    static const struct {
        uint32_t offset, len;
    } want[] = {{4096 + 1000, 3096}, {8192, WORLD_OBJECT - 8192}, {0, 8192}, {8192, 10}};
    struct world w;
    struct client_op op;

    (void)state;
    world_init(&w);
    world_start(&w, &op, CLIENT_ZERO, 4096 + 1000, WORLD_OBJECT - 4096 - 1000 + 8192 + 10, NULL);
    world_run(&w);
    assert_int_equal(w.calls_count, COUNT_OF(want));
    for (uint32_t i = 0; i < COUNT_OF(want); i++) {
        struct wire_osd_io io = world_io(w.calls[i]);
        assert_int_equal(io.offset, want[i].offset);
        assert_int_equal(io.len, want[i].len);
    }
    while (w.calls_count > 0)
        world_answer(&w, 0, 0, true);
    world_run(&w);
    assert_int_equal(op.result, 0);
    world_deinit(&w);
}

static void a_snapshot_stays_as_large_as_it_was(void **state)
{
    (void)state;
    struct map_snapshot monday = {
        .id = 1, .image = WORLD_IMAGE, .name = "monday", .root = WORLD_IMAGE, .size = WORLD_SIZE};
    struct client_handle *then;
    struct world w;

    world_init(&w);
    w.map.snapshots = &monday;
    w.map.snapshots_count = 1;
    assert_int_equal(client_image_open(w.client, "disk@monday", &then), 0);
    w.image.size = 2 * WORLD_SIZE;
    world_publish(&w);
    assert_int_equal(client_handle_size(w.disk), 2 * WORLD_SIZE);
    assert_int_equal(client_handle_size(then), WORLD_SIZE);
    client_handle_close(then);
    world_deinit(&w);
}

static void objects_of_a_volume_say_which_file_they_are_of(void **state)
{
    (void)state;
    enum { FILE = 12345 };
    static const uint64_t end = (uint64_t)WORLD_OBJECT << META_FILE_SHIFT;
    struct map_volume volume = {.id = 3, .image = WORLD_IMAGE};
    struct world w;
    struct client_op op = {.kind = CLIENT_WRITE, .buf = disk, .len = 4096, .done = world_on_done};

    world_init(&w);
    fill_disk();
    op.handle = w.disk;
    op.file = 1;
    client_op_start(w.client, &op);
    world_run(&w);
    assert_int_equal(op.result, -EINVAL);

    client_handle_close(w.disk);
    w.image.volume = 3;
    strcpy(w.image.name, "@3");
    w.image.size = 0;
    w.map.volumes = &volume;
    w.map.volumes_count = 1;
    assert_int_equal(client_image_open(w.client, "disk", &w.disk), -ENOENT);
    assert_int_equal(client_volume_open(w.client, 4, &w.disk), -ENOENT);
    assert_int_equal(client_volume_open(w.client, 3, &w.disk), 0);
    assert_int_equal(client_handle_id(w.disk), WORLD_IMAGE);
    op.handle = w.disk;
    op.file = FILE;
    op.offset = end - 4096;
    client_op_start(w.client, &op);
    world_run(&w);
    assert_int_equal(w.calls_count, 1);
    struct wire_osd_io io = world_io(w.calls[0]);
    assert_int_equal(io.object, ((uint64_t)(FILE + 1) << META_FILE_SHIFT) - 1);
    assert_int_equal(io.offset, WORLD_OBJECT - 4096);
    assert_int_equal(w.calls[0]->pg, map_pg_of(&w.pool, &w.image, io.object));
    world_answer(&w, 0, 0, true);
    assert_int_equal(op.result, 0);

    op.offset++;
    client_op_start(w.client, &op);
    world_run(&w);
    assert_int_equal(op.result, -EINVAL);
    op.offset = 0;
    op.file = META_FILE_MAX + 1;
    client_op_start(w.client, &op);
    world_run(&w);
    assert_int_equal(op.result, -EINVAL);
    assert_int_equal(w.calls_count, 0);
    world_deinit(&w);
}

static void read_gives_the_bytes_and_no_name(void **state)
{
    (void)state;
    struct world w;
    struct client_op op;
    static uint8_t buf[3 * WORLD_OBJECT];

    world_init(&w);
    fill_disk();
    world_start(&w, &op, CLIENT_READ, 4097, sizeof(buf) - 9000, buf);
    while (w.calls_count > 0) {
        struct wire_osd_io io = world_io(w.calls[w.calls_count - 1]);
        assert_int_equal(io.client, 0);
        assert_int_equal(io.seq, 0);
        assert_int_equal(io.floor, 0);
        world_answer_read(&w, w.calls_count - 1, disk, 0);
    }
    assert_int_equal(op.result, 0);
    assert_memory_equal(buf, disk + 4097, sizeof(buf) - 9000);
    world_deinit(&w);
}

static void read_that_does_not_match_its_checksums_is_made_again(void **state)
{
    (void)state;
    struct world w;
    struct client_op op;
    struct client_status st;
    static uint8_t buf[WORLD_OBJECT];

    world_init(&w);
    fill_disk();
    for (uint32_t flip = 1; flip < WORLD_OBJECT; flip += 1111) {
        world_start(&w, &op, CLIENT_READ, 0, WORLD_OBJECT, buf);
        world_answer_read(&w, 0, disk, flip);
        assert_int_equal(w.calls_count, 0);
        world_pass(&w, 10);
        world_answer_read(&w, 0, disk, 0);
        assert_int_equal(op.result, 0);
        assert_memory_equal(buf, disk, WORLD_OBJECT);
    }
    client_status(w.client, &st);
    assert_int_equal(st.crc_errors_total, 15);
    world_deinit(&w);
}

static void retry_has_the_same_number_after_any_passing_error(void **state)
{
    (void)state;
    static const struct {
        int status;
        bool answered;
    } errors[] = {{-EAGAIN, true},     {-ESTALE, true}, {-EPIPE, false}, {-ECONNREFUSED, false},
                  {-ETIMEDOUT, false}, {-EBUSY, true},  {-EBUSY, false}, {-EBADMSG, true},
                  {-EIO, true},        {-EPROTO, false}};
    struct world w;
    struct client_op op;

    world_init(&w);
    world_start(&w, &op, CLIENT_WRITE, 0, 4096, disk);
    for (size_t i = 0; i < COUNT_OF(errors); i++) {
        assert_int_equal(world_io(w.calls[0]).seq, 1);
        world_check_write(w.calls[0]);
        world_answer(&w, 0, errors[i].status, errors[i].answered);
        assert_int_equal(w.calls_count, 0);
        world_pass(&w, 201);
        assert_int_equal(w.calls_count, 1);
    }
    world_answer(&w, 0, 0, true);
    assert_int_equal(op.result, 0);
    world_deinit(&w);
}

static void final_errors_end_the_op(void **state)
{
    (void)state;
    static const int errors[] = {-ENOENT, -EINVAL, -ENOSPC, -ENODATA, -ECANCELED};
    struct world w;
    struct client_op op;

    world_init(&w);
    for (size_t i = 0; i < COUNT_OF(errors); i++) {
        world_start(&w, &op, CLIENT_WRITE, 0, 4096, disk);
        world_answer(&w, 0, errors[i], true);
        assert_int_equal(op.result, errors[i]);
    }
    assert_int_equal(w.done_count, COUNT_OF(errors));
    world_deinit(&w);
}

static void start_refused_writes(struct world *w, struct client_op ops[3])
{
    world_init(w);
    client_handle_wait_for_space(w->disk);
    for (uint64_t i = 0; i < 3; i++) {
        world_start(w, &ops[i], CLIENT_WRITE, i * 4096, 4096, disk);
        world_answer(w, 0, -ENOSPC, true);
    }
}

static void writes_that_wait_for_space_probe_in_turn_and_resume_together(void **state)
{
    (void)state;
    struct world w;
    struct client_op ops[3];

    start_refused_writes(&w, ops);
    for (uint32_t probe = 0; probe < 5; probe++) {
        world_pass(&w, 251);
        assert_int_equal(w.done_count, 0);
        assert_int_equal(w.calls_count, 1);
        assert_int_equal(world_io(w.calls[0]).offset, probe % 3 * 4096);
        assert_int_equal(world_io(w.calls[0]).seq, 4 + probe);
        world_answer(&w, 0, probe < 4 ? -ENOSPC : 0, true);
    }
    world_pass(&w, 251);
    assert_int_equal(w.calls_count, 2);
    world_answer(&w, 0, 0, true);
    world_answer(&w, 0, 0, true);
    assert_int_equal(w.done_count, 3);
    assert_int_equal(ops[0].result | ops[1].result | ops[2].result, 0);
    assert_true(w.notices_shown > 0 && w.notices_withdrawn == 0);
    world_pass(&w, 3000);
    assert_false(client_is_waiting_for_space(w.client));
    assert_int_equal(w.notices_withdrawn, 1);
    world_deinit(&w);
}

static void a_user_that_leaves_gets_back_its_parked_writes_and_its_probe(void **state)
{
    (void)state;
    struct world w;
    struct client_op ops[3];

    start_refused_writes(&w, ops);
    world_pass(&w, 251);
    client_handle_stop_waiting(w.disk);
    world_answer(&w, 0, -ENOSPC, true);
    assert_int_equal(w.done_count, 3);
    for (uint32_t i = 0; i < 3; i++)
        assert_int_equal(ops[i].result, -ECANCELED);
    world_pass(&w, 1000);
    assert_int_equal(w.calls_count, 0);
    world_deinit(&w);
}

static void backoff_grows_and_stays_below_its_bound(void **state)
{
    (void)state;
    struct world w;
    struct client_op op;

    world_init(&w);
    world_start(&w, &op, CLIENT_WRITE, 0, 4096, disk);
    for (uint32_t try = 0; try < 20; try++) {
        uint64_t start = w.now;
        world_answer(&w, 0, -EAGAIN, true);
        while (w.calls_count == 0)
            world_pass(&w, 1);
        uint64_t ms = (w.now - start) / NS_PER_MS, bound = try < 6 ? 5u <<
        try:
            200;
        assert_true(ms <= (bound < 200 ? bound : 200) + 1);
        assert_true(ms >= (bound < 200 ? bound : 200) / 2);
    }
    world_deinit(&w);
}

static void newer_map_with_another_primary_ends_the_wait(void **state)
{
    (void)state;
    struct world w;
    struct client_op op;

    world_init(&w);
    world_start(&w, &op, CLIENT_WRITE, 0, 4096, disk);
    struct map_pg *pg = &w.pgs[world_pg_number(0)];
    for (uint32_t i = 0; i < 10; i++) { /* long enough that the wait is long */
        world_answer(&w, 0, -EAGAIN, true);
        while (w.calls_count == 0)
            world_pass(&w, 1);
    }
    world_answer(&w, 0, -EPIPE, false);
    world_publish(&w); /* newer, and the same for this PG: goes on waiting */
    assert_int_equal(w.calls_count, 0);
    pg->primary = pg->primary % WORLD_OSDS + 1;
    pg->epoch++;
    pg->active = false;
    world_publish(&w); /* nobody serves yet */
    assert_int_equal(w.calls_count, 0);
    pg->active = true;
    world_publish(&w);
    assert_int_equal(w.calls_count, 1);
    assert_int_equal(w.calls[0]->to, net_endpoint_make(NET_OSD, pg->primary));
    assert_int_equal(w.calls[0]->epoch, 6);
    assert_int_equal(world_io(w.calls[0]).seq, 1);
    world_answer(&w, 0, 0, true);
    assert_int_equal(op.result, 0);
    world_deinit(&w);
}

static void call_to_a_deposed_primary_is_given_up_at_once(void **state)
{
    (void)state;
    struct world w;
    struct client_op op;

    world_init(&w);
    world_start(&w, &op, CLIENT_WRITE, 0, 4096, disk);
    struct map_pg *pg = &w.pgs[world_pg_number(0)];
    pg->epoch++;
    world_publish(&w); /* a shrink: the same primary goes on with it */
    assert_int_equal(w.calls_total, 1);
    pg->primary = pg->primary % WORLD_OSDS + 1;
    pg->epoch++;
    world_publish(&w);
    assert_int_equal(w.calls_total, 2);
    assert_int_equal(w.calls_count, 1);
    assert_int_equal(w.calls[0]->to, net_endpoint_make(NET_OSD, pg->primary));
    assert_int_equal(world_io(w.calls[0]).seq, 1);
    world_answer(&w, 0, 0, true);
    assert_int_equal(op.result, 0);
    world_deinit(&w);
}

static void whether_zeros_would_wait_is_known_before(void **state)
{
    struct world w;

    (void)state;
    world_init(&w);
    world_publish(&w);
    assert_int_equal(client_image_open(w.client, "disk", &w.disk), 0);
    struct client_op narrow = {.kind = CLIENT_ZERO, .handle = w.disk, .len = WORLD_OBJECT};
    struct client_op wide = narrow;
    wide.len = 40ull * WORLD_OBJECT;
    assert_true(client_op_is_served(&wide));
    w.pgs[world_pg_number(1)].active = false;
    world_publish(&w);
    assert_false(client_op_is_served(&wide));
    assert_true(client_op_is_served(&narrow));
    narrow.offset = 1;
    assert_false(client_op_is_served(&narrow));

    /* With too few left to go on without OSD 3, it stays active. */
    struct map_pg *pg = &w.pgs[world_pg_number(1)];
    pg->active = true;
    pg->set[pg->set_count++] = 3;
    assert_true(client_op_is_served(&narrow));
    w.osds[2].up = false;
    assert_false(client_op_is_served(&narrow));
    assert_false(client_op_is_served(&wide));
    world_deinit(&w);
}

static void inactive_pg_is_probed_once_a_second(void **state)
{
    (void)state;
    struct world w;
    struct client_op op;

    world_init(&w);
    w.pgs[world_pg_number(0)].active = false;
    world_publish(&w);
    world_start(&w, &op, CLIENT_READ, 0, 4096, disk);
    world_pass(&w, 990);
    assert_int_equal(w.calls_total, 0);
    world_pass(&w, 20);
    assert_int_equal(w.calls_total, 1);
    world_answer_read(&w, 0, disk, 0); /* it knew more than our map */
    assert_int_equal(op.result, 0);
    world_deinit(&w);
}

static void window_stops_writes_but_not_reads(void **state)
{
    (void)state;
    struct world w;
    struct client_op stuck, op;

    world_init(&w);
    world_start(&w, &stuck, CLIENT_WRITE, 0, 4096, disk);
    for (uint32_t i = 2; i <= WIRE_OSD_WINDOW; i++) {
        world_start(&w, &op, CLIENT_ZERO, 4096, 4096, NULL);
        assert_int_equal(world_io(w.calls[1]).seq, i);
        assert_int_equal(world_io(w.calls[1]).floor, 1);
        world_answer(&w, 1, 0, true);
    }
    assert_int_equal(w.done_count, WIRE_OSD_WINDOW - 1);
    world_start(&w, &op, CLIENT_WRITE, 4096, 4096, disk);
    assert_int_equal(w.calls_count, 1);

    struct client_op read;
    static uint8_t buf[4096];
    world_start(&w, &read, CLIENT_READ, 0, 4096, buf);
    assert_int_equal(w.calls_count, 2);
    world_answer_read(&w, 1, disk, 0);
    assert_int_equal(read.result, 0);

    world_answer(&w, 0, 0, true);
    assert_int_equal(stuck.result, 0);
    assert_int_equal(w.calls_count, 1);
    assert_int_equal(world_io(w.calls[0]).seq, WIRE_OSD_WINDOW + 1);
    assert_int_equal(world_io(w.calls[0]).floor, WIRE_OSD_WINDOW + 1);
    world_deinit(&w);
}

/* More waits for it than there are parts and numbers. */
static void a_pg_that_is_down_holds_up_no_other(void **state)
{
    enum { STUCK = WIRE_OSD_WINDOW + 2 * WORLD_PARTS };
    static uint8_t buf[4096];
    struct client_op *stuck = mem_zalloc(STUCK * sizeof(*stuck)), op;
    struct world w;

    (void)state;
    world_init(&w);
    w.pgs[world_pg_number(0)].active = false;
    world_publish(&w);
    for (uint32_t i = 0; i < STUCK; i++)
        world_start(&w, &stuck[i], CLIENT_WRITE, 0, 4096, buf);
    for (uint32_t i = 0; i <= WIRE_OSD_WINDOW; i++) {
        world_start(&w, &op, CLIENT_WRITE, WORLD_OBJECT, 4096, buf);
        assert_true(w.calls_count > 0);
        assert_int_equal(world_io(w.calls[w.calls_count - 1]).object, 1);
        world_answer(&w, w.calls_count - 1, 0, true);
    }

    w.done_count = 0;
    w.pgs[world_pg_number(0)].active = true;
    world_publish(&w);
    while (w.calls_count > 0) {
        const struct wire_osd_io io = world_io(w.calls[0]);
        assert_in_range(io.seq, io.floor, io.floor + WIRE_OSD_WINDOW - 1);
        world_answer(&w, 0, 0, true);
    }
    assert_int_equal(w.done_count, STUCK);
    world_deinit(&w);
    free(stuck);
}

/* Until then, an OSD's log may list a write under the PG that its object was in before. */
static void split_pgs_share_their_floor_until_earlier_writes_have_ended(void **state)
{
    const uint64_t sibling = (uint64_t)WORLD_PGS / 2 * WORLD_OBJECT;
    struct client_op stuck, op;
    struct world w;

    (void)state;
    world_init_without_map(&w, 1);
    w.pool.pg_count = WORLD_PGS / 2;
    world_publish(&w);
    world_give_id(&w);
    assert_int_equal(client_image_open(w.client, "disk", &w.disk), 0);
    world_start(&w, &stuck, CLIENT_WRITE, 0, 4096, disk);
    w.pool.pg_count = w.pool.pg_turn = WORLD_PGS;
    w.pool.pg_first = WORLD_PGS / 2;
    world_publish(&w);
    for (uint32_t seq = 2; seq <= 3; seq++) {
        world_start(&w, &op, CLIENT_WRITE, sibling, 4096, disk);
        assert_int_equal(world_io(w.calls[1]).seq, seq);
        assert_int_equal(world_io(w.calls[1]).floor, 1);
        world_answer(&w, 1, 0, true);
    }
    world_answer(&w, 0, 0, true);

    world_start(&w, &stuck, CLIENT_WRITE, 0, 4096, disk);
    assert_int_equal(world_io(w.calls[0]).seq, 4);
    for (uint32_t seq = 4; seq < 2 * WIRE_OSD_WINDOW; seq++) {
        world_start(&w, &op, CLIENT_WRITE, sibling, 4096, disk);
        assert_int_equal(w.calls_count, 2);
        assert_int_equal(world_io(w.calls[1]).floor, seq);
        world_answer(&w, 1, 0, true);
    }
    world_deinit(&w);
}

/* More waits for the first pool than there are parts and numbers. */
static void a_pool_that_is_down_holds_up_no_other(void **state)
{
    enum { STUCK = 600 };
    static uint8_t buf[4096];
    struct client_op *stuck = mem_zalloc(STUCK * sizeof(*stuck)), op;
    struct map_pg pgs[WORLD_PGS + 1];
    struct world w;

    (void)state;
    world_init(&w);
    struct map_pool pools[] = {w.pool, w.pool};
    struct map_image images[] = {w.image, w.image};
    images[1].pool = pools[1].id = 2;
    images[1].id = images[1].root = w.map.image_last = WORLD_IMAGE + 1;
    w.map.images = images;
    w.map.images_count = COUNT_OF(images);
    pools[1].pg_count = 1;
    memcpy(pgs, w.pgs, sizeof(w.pgs));
    pgs[WORLD_PGS] = pgs[0];
    pgs[WORLD_PGS].id = (uint64_t)2 << 32;
    for (uint32_t i = 0; i < WORLD_PGS; i++)
        pgs[i].primary = 0;
    w.map.pools = pools;
    w.map.pools_count = COUNT_OF(pools);
    w.map.pgs = pgs;
    w.map.pgs_count = COUNT_OF(pgs);
    world_publish(&w);
    for (uint32_t i = 0; i < STUCK; i++)
        world_start(&w, &stuck[i], i % 2 == 0 ? CLIENT_WRITE : CLIENT_READ, 0, 4096, buf);
    assert_int_equal(w.calls_count, 0);

    assert_int_equal(client_image_open_row(w.client, &images[1], &w.disk), 0);
    for (uint32_t i = 1; i <= 2 * WIRE_OSD_WINDOW; i++) {
        world_start(&w, &op, CLIENT_ZERO, 0, 4096, NULL);
        assert_int_equal(w.calls_count, 1);
        struct wire_osd_io io;
        wire_osd_io_get(w.calls[0]->body.base, &io);
        assert_int_equal(io.floor, i);
        world_answer(&w, 0, 0, true);
        assert_int_equal(op.result, 0);
    }
    world_deinit(&w);
    free(stuck);
}

static void parts_are_bounded_and_the_rest_queues(void **state)
{
    (void)state;
    struct world w;
    struct client_op ops[3];
    uint32_t answered = 0;

    world_init(&w);
    for (uint32_t i = 0; i < 3; i++)
        world_start(&w, &ops[i], CLIENT_WRITE, 0, WORLD_SIZE, disk);
    assert_int_equal(w.calls_count, WORLD_PARTS - WORLD_PARTS / 4);
    while (w.calls_count > 0) {
        world_answer(&w, w.calls_count - 1, 0, true);
        answered++;
    }
    assert_int_equal(answered, 3 * WORLD_SIZE / WORLD_OBJECT);
    assert_int_equal(w.done_count, 3);
    world_deinit(&w);
}

static void flush_waits_for_earlier_writes_of_its_image_only(void **state)
{
    (void)state;
    struct world w;
    struct client_op early, flush, late, idle;

    world_init(&w);
    world_start(&w, &idle, CLIENT_FLUSH, 0, 0, NULL);
    assert_int_equal(idle.result, 0);
    world_start(&w, &early, CLIENT_WRITE, 0, 4096, disk);
    world_start(&w, &flush, CLIENT_FLUSH, 0, 0, NULL);
    world_start(&w, &late, CLIENT_WRITE, 4096, 4096, disk);
    assert_int_equal(w.done_count, 1);
    world_answer(&w, 0, 0, true);
    assert_int_equal(w.done_count, 3);
    assert_int_equal(flush.result, 0);
    world_deinit(&w);
}

static void bad_ranges_and_nothing_to_do_are_answered_at_once(void **state)
{
    (void)state;
    struct world w;
    struct client_op op;

    world_init(&w);
    world_start(&w, &op, CLIENT_WRITE, WORLD_SIZE - 1, 2, disk);
    assert_int_equal(op.result, -EINVAL);
    world_start(&w, &op, CLIENT_READ, UINT64_MAX, 2, disk);
    assert_int_equal(op.result, -EINVAL);
    world_start(&w, &op, CLIENT_READ, 0, CLIENT_IO_MAX + 1, disk);
    assert_int_equal(op.result, -EINVAL);
    world_start(&w, &op, CLIENT_READ, WORLD_SIZE, 0, NULL);
    assert_int_equal(op.result, 0);
    assert_int_equal(w.calls_total, 0);
    assert_int_equal(w.done_count, 4);
    world_deinit(&w);
}

static void deleted_image_ends_ops_but_a_late_osd_does_not(void **state)
{
    (void)state;
    struct world w;
    struct client_op op;

    world_init(&w);
    world_start(&w, &op, CLIENT_WRITE, 0, 4096, disk);
    struct rpc_call *c = world_take_call(&w, 0);
    c->status = -ENOENT; /* from an OSD that has not heard of the image yet */
    c->answered = true;
    c->reply_revision = w.map.revision - 1;
    c->done(c);
    world_pass(&w, 10);
    assert_int_equal(w.calls_count, 1);
    world_answer(&w, 0, -EAGAIN, true);

    w.map.images_count = 0;
    world_publish(&w);
    assert_int_equal(w.done_count, 1);
    assert_int_equal(op.result, -ENOENT);
    world_start(&w, &op, CLIENT_READ, 0, 4096, disk);
    assert_int_equal(op.result, -ENOENT);
    world_deinit(&w);
}

static void writes_wait_for_the_client_id_and_reads_do_not(void **state)
{
    (void)state;
    struct world w;
    struct client_op write, read;

    world_init_without_id(&w, 1);
    world_start(&w, &write, CLIENT_WRITE, 0, 4096, disk);
    assert_int_equal(w.calls_count, 0);
    world_start(&w, &read, CLIENT_READ, 0, 4096, disk);
    assert_int_equal(w.calls_count, 1);

    struct meta_call *call = w.id_call; /* refused: asks again later */
    w.id_call = NULL;
    call->result.code = -ETIMEDOUT;
    call->done(call);
    world_pass(&w, 501);
    world_give_id(&w);
    assert_int_equal(w.calls_count, 2);
    world_deinit(&w);
}

static void fenced_write_that_was_never_executed_goes_on_under_a_new_id(void **state)
{
    (void)state;
    struct world w;
    struct client_op fresh, other;

    world_init(&w);
    world_start(&w, &other, CLIENT_WRITE, WORLD_OBJECT, 4096, disk);
    world_start(&w, &fresh, CLIENT_WRITE, 0, 4096, disk);
    world_answer(&w, 1, -EPERM, true);
    assert_int_equal(w.done_count, 0);
    assert_null(w.id_call); /* the other one still goes under the old id */
    world_answer(&w, 0, 0, true);
    assert_int_equal(other.result, 0);

    world_give_id(&w);
    assert_int_equal(w.calls_count, 1);
    assert_int_equal(world_io(w.calls[0]).client, 2);
    assert_int_equal(world_io(w.calls[0]).seq, 1);
    world_check_write(w.calls[0]);
    world_answer(&w, 0, 0, true);
    assert_int_equal(fresh.result, 0);
    world_deinit(&w);
}

/* The map without its id may come before the answer to giving that back. */
static void a_retired_client_asks_for_no_new_id(void **state)
{
    (void)state;
    struct world w;

    world_init(&w);
    client_retire(w.client);
    client_set_fenced(w.client);
    world_run(&w);
    assert_null(w.id_call);
    world_deinit(&w);
}

static void fenced_write_that_may_have_been_executed_ends(void **state)
{
    (void)state;
    struct world w;
    struct client_op op, next;

    world_init(&w);
    world_start(&w, &op, CLIENT_WRITE, 0, 4096, disk);
    world_answer(&w, 0, -EPIPE, false);
    world_pass(&w, 10);
    world_answer(&w, 0, -EPERM, true);
    assert_int_equal(w.done_count, 1);
    assert_int_equal(op.result, -EPERM);
    world_start(&w, &next, CLIENT_WRITE, 0, 4096, disk);
    world_give_id(&w);
    assert_int_equal(world_io(w.calls[0]).client, 2);
    world_deinit(&w);
}

static void fence_in_the_map_ends_writes_that_wait(void **state)
{
    (void)state;
    struct world w;
    struct client_op waiting, sent;

    world_init(&w);
    world_start(&w, &waiting, CLIENT_WRITE, 0, 4096, disk);
    world_answer(&w, 0, -ETIMEDOUT, false);
    world_start(&w, &sent, CLIENT_WRITE, WORLD_OBJECT, 4096, disk);
    w.map.client_last = 1; /* and it is not among the clients */
    world_publish(&w);
    assert_int_equal(waiting.result, -EPERM);
    assert_int_equal(w.done_count, 1);
    assert_null(w.id_call);
    world_answer(&w, 0, -ETIMEDOUT, false);
    assert_int_equal(sent.result, -EPERM);
    world_give_id(&w);
    struct client_status st;
    client_status(w.client, &st);
    assert_int_equal(st.id, 2);
    assert_int_equal(st.fenced_total, 1);
    world_deinit(&w);
}

static void refused_connection_is_reported_for_the_incarnation_we_tried(void **state)
{
    (void)state;
    struct world w;
    struct loop_addr addr;
    net_endpoint osd = net_endpoint_make(NET_OSD, 2);

    world_init(&w);
    assert_int_equal(client_resolve(w.client, osd, &addr), 0);
    assert_int_equal(addr.port, 7401);
    assert_int_equal(client_resolve(w.client, net_endpoint_make(NET_OSD, 9), &addr), -ENOENT);
    uint32_t kicks = w.kicks;
    w.osds[1].incarnation = 11; /* it came back elsewhere while we tried the old address */
    w.nodes[1].addr.port = 9999;
    world_publish(&w);
    assert_int_equal(w.kicks, kicks + 1);
    client_peer_lost(w.client, osd, 0, -EPIPE);
    assert_int_equal(w.reports, 0);
    client_peer_lost(w.client, osd, 11, -ECONNREFUSED);
    assert_int_equal(w.reports, 1);
    assert_int_equal(w.report_osd, 2);
    assert_int_equal(w.report_incarnation, 10);
    world_deinit(&w);
}

static void on_look(struct client_look *l)
{
    (void)l;
    world_current->done_count++;
}

/* The leader's answer and the map come by different connections. */
static void a_look_waits_for_the_first_map_until_its_deadline(void **state)
{
    (void)state;
    struct client_look patient = {.done = on_look}, hasty = {.done = on_look};
    struct world w;
    world_init_without_map(&w, 1);
    client_look_start(w.client, &patient, w.now + NS_PER_S);
    client_look_start(w.client, &hasty, w.now + 10 * NS_PER_MS);
    world_pass(&w, 9);
    assert_int_equal(w.done_count, 0);
    world_pass(&w, 1);
    assert_int_equal(w.done_count, 1);
    world_publish(&w);
    assert_int_equal(w.done_count, 2);
    world_pass(&w, 1000);
    assert_int_equal(w.done_count, 2);
    world_deinit(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_look_waits_for_the_first_map_until_its_deadline),
        cmocka_unit_test(op_is_cut_at_the_borders_of_objects),
        cmocka_unit_test(zeros_of_whole_blocks_go_apart_from_parts_of_blocks),
        cmocka_unit_test(a_snapshot_stays_as_large_as_it_was),
        cmocka_unit_test(objects_of_a_volume_say_which_file_they_are_of),
        cmocka_unit_test(read_gives_the_bytes_and_no_name),
        cmocka_unit_test(read_that_does_not_match_its_checksums_is_made_again),
        cmocka_unit_test(retry_has_the_same_number_after_any_passing_error),
        cmocka_unit_test(final_errors_end_the_op),
        cmocka_unit_test(writes_that_wait_for_space_probe_in_turn_and_resume_together),
        cmocka_unit_test(a_user_that_leaves_gets_back_its_parked_writes_and_its_probe),
        cmocka_unit_test(backoff_grows_and_stays_below_its_bound),
        cmocka_unit_test(newer_map_with_another_primary_ends_the_wait),
        cmocka_unit_test(call_to_a_deposed_primary_is_given_up_at_once),
        cmocka_unit_test(inactive_pg_is_probed_once_a_second),
        cmocka_unit_test(whether_zeros_would_wait_is_known_before),
        cmocka_unit_test(a_pg_that_is_down_holds_up_no_other),
        cmocka_unit_test(split_pgs_share_their_floor_until_earlier_writes_have_ended),
        cmocka_unit_test(window_stops_writes_but_not_reads),
        cmocka_unit_test(a_pool_that_is_down_holds_up_no_other),
        cmocka_unit_test(parts_are_bounded_and_the_rest_queues),
        cmocka_unit_test(flush_waits_for_earlier_writes_of_its_image_only),
        cmocka_unit_test(bad_ranges_and_nothing_to_do_are_answered_at_once),
        cmocka_unit_test(deleted_image_ends_ops_but_a_late_osd_does_not),
        cmocka_unit_test(writes_wait_for_the_client_id_and_reads_do_not),
        cmocka_unit_test(fenced_write_that_was_never_executed_goes_on_under_a_new_id),
        cmocka_unit_test(a_retired_client_asks_for_no_new_id),
        cmocka_unit_test(fenced_write_that_may_have_been_executed_ends),
        cmocka_unit_test(fence_in_the_map_ends_writes_that_wait),
        cmocka_unit_test(refused_connection_is_reported_for_the_incarnation_we_tried),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
