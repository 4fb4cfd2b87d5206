/* Connections of the NBD gateway: who may come and stay, which errors are told, whose changes come
 * first, and that nobody locks up. */

#include "tests/unit/gw/nbd_world.h"

static void silent_client_is_dropped_after_ten_seconds(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    struct peer *p = peer_connect(&r, 0);
    say_be(p, 3, 4);
    run(&r, 9000);
    assert_false(p->is_closed);
    run(&r, 2000);
    assert_true(p->is_closed);
    assert_int_equal(rig_status(&r).connections, 0);
    rig_deinit(&r);
}

static void idle_client_is_kept_after_the_handshake(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    struct peer *p = peer_open(&r, 0);
    run(&r, 300 * 1000);
    assert_false(p->is_closed);
    rig_deinit(&r);
}

static void negotiation_waits_for_the_cluster(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    r.open_result = -EAGAIN;
    struct peer *p = peer_connect(&r, 0);
    say_be(p, 3, 4);
    say_go(p, "disk");
    run(&r, 5000);
    assert_int_equal(heard(p), 18);
    r.open_result = 0;
    run(&r, 100);
    assert_int_equal(heard(p), 18 + 32 + 20);
    rig_deinit(&r);
}

static void image_that_is_newer_than_our_map_is_found(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    r.open_result = -ENOENT;
    struct peer *p = peer_connect(&r, 0);
    say_be(p, 3, 4);
    say_go(p, "disk");
    run(&r, 100);
    r.open_result = 0;
    run(&r, 100);
    assert_int_equal(heard(p), 18 + 32 + 20);
    rig_deinit(&r);
}

static void long_list_comes_in_several_sends(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    struct peer *p = peer_connect(&r, 0);
    say_be(p, 3, 4);
    say(p, "IHAVEOPT\0\0\0\3\0\0\0\0", 16);
    run(&r, 500);
    assert_int_equal(heard(p), 18 + 100 * (20 + 4 + 100) + 20);
    rig_deinit(&r);
}

static void depth_is_bounded(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    struct peer *p = peer_open(&r, 0);
    for (uint64_t i = 0; i < 200; i++)
        say_command(p, NBD_READ, i, i * 4096, 4096);
    run(&r, 200);
    assert_int_equal(r.pending_count, 128);
    rig_answer(&r, 0, 0);
    run(&r, 100);
    assert_int_equal(r.pending_count, 128);
    while (r.pending_count > 0) {
        rig_answer(&r, 0, 0);
        run(&r, 5);
    }
    run(&r, 100);
    assert_int_equal(heard(p), 200 * (NBD_REPLY_SIZE + 4096));
    assert_int_equal(rig_status(&r).memory_bytes, 0);
    rig_deinit(&r);
}

static void errors_have_their_codes(void **state)
{
    (void)state;
    static const struct {
        int result;
        enum nbd_error error;
    } cases[] = {{-ENOENT, NBD_EIO}, {-ENOSPC, NBD_ENOSPC}, {-EINVAL, NBD_EINVAL}, {-EIO, NBD_EIO}};
    struct rig r;

    rig_init(&r, 1, 0);
    struct peer *p = peer_open(&r, 0);
    for (uint64_t i = 0; i < COUNT_OF(cases); i++) {
        say_command(p, NBD_READ, 2 * i, 0, 100);
        run(&r, 50);
        rig_answer(&r, 0, cases[i].result);
        say_command(p, NBD_WRITE, 2 * i + 1, 0, 300000);
        say(p, r.disk, 300000);
        run(&r, 100);
        assert_int_equal(r.pending_count, 3);
        rig_answer(&r, 1, cases[i].result);
        rig_answer(&r, 0, 0);
        rig_answer(&r, 0, 0);
        run(&r, 50);
        assert_int_equal(hear_reply(p, cases[i].error), 2 * i);
        assert_int_equal(hear_reply(p, cases[i].error), 2 * i + 1);
    }
    assert_int_equal(heard(p), 0);
    rig_deinit(&r);
}

/* The kernel can be told of a new size, and goes on with the same connection. */
static void what_has_grown_is_there_for_a_connection_from_before(void **state)
{
    struct rig r;

    rig_init(&r, 1, 0);
    size_now = SIZE / 2;
    r.backend.size = rig_size;
    r.is_automatic = true;
    struct peer *p = peer_open(&r, 0);
    say_command(p, NBD_READ, 1, SIZE / 2, 4096);
    run(&r, 100);
    assert_int_equal(hear_reply(p, NBD_EINVAL), 1);
    size_now = SIZE;
    say_command(p, NBD_READ, 2, SIZE / 2, 4096);
    run(&r, 100);
    assert_int_equal(hear_reply(p, NBD_OK), 2);
    assert_int_equal(heard(p), 4096);
    rig_deinit(&r);
    (void)state;
}

static void data_of_a_refused_write_is_dropped(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    r.is_automatic = true;
    struct peer *p = peer_open(&r, 0);
    say_command(p, NBD_WRITE, 1, SIZE - 4096, 2 << 20);
    say(p, r.disk, 2 << 20);
    say_command(p, NBD_WRITE, 2, SIZE - 4096, 4096);
    memset(p->said + p->said_end, 0x5a, 4096);
    p->said_end += 4096;
    peer_send(p);
    say_command(p, NBD_READ, 3, SIZE, 1);
    say_command(p, NBD_READ, 4, SIZE - 1, 1);
    run(&r, 500);
    assert_int_equal(hear_reply(p, NBD_ENOSPC), 1);
    /* the others in any order: take them by size */
    assert_int_equal(heard(p), 3 * NBD_REPLY_SIZE + 1);
    assert_int_equal(r.disk[SIZE - 1], 0x5a);
    rig_deinit(&r);
}

/* Eight pieces at a time, from odd bytes to odd bytes, into memory that held other data before. */
static void zeros_that_leave_no_hole_are_written(void **state)
{
    (void)state;
    enum { FROM = 4095, LEN = (20 << 20) + 3 };
    struct rig r;

    rig_init(&r, 1, 0);
    r.is_automatic = true;
    memset(r.disk, 0x5a, SIZE);
    struct peer *p = peer_open(&r, 0);
    say_command(p, NBD_READ, 1, 0, 2 << 20);
    run(&r, 500);
    p->heard_start = p->heard_end;
    r.is_automatic = false;
    say_command_with(p, NBD_WRITE_ZEROES, NBD_NO_HOLE, 2, FROM, LEN);
    run(&r, 100);
    assert_int_equal(r.pending_count, 8);
    for (uint32_t pieces = 0; r.pending_count > 0; pieces++) {
        assert_int_equal(r.pending[0]->kind, CLIENT_WRITE);
        assert_true(r.pending_count <= 8 && r.pending[0]->len <= 128 << 10 && heard(p) == 0);
        rig_answer(&r, 0, 0);
        run(&r, 5);
    }
    run(&r, 100);
    assert_int_equal(hear_reply(p, NBD_OK), 2);
    for (uint32_t i = 0; i < LEN; i++)
        assert_int_equal(r.disk[FROM + i], 0);
    assert_int_equal(r.disk[FROM - 1], 0x5a);
    assert_int_equal(r.disk[FROM + LEN], 0x5a);
    assert_int_equal(rig_status(&r).memory_bytes, 0);
    rig_deinit(&r);
}

static void fenced_or_closing_client_drops_the_connection(void **state)
{
    (void)state;
    static const int results[] = {-EPERM, -ECANCELED};

    for (size_t i = 0; i < COUNT_OF(results); i++) {
        struct rig r;

        rig_init(&r, 1, 0);
        struct peer *p = peer_open(&r, 0);
        say_command(p, NBD_WRITE, 1, 0, 4096);
        say(p, r.disk, 4096);
        run(&r, 100);
        rig_answer(&r, 0, results[i]);
        run(&r, 100);
        assert_true(p->is_closed);
        assert_int_equal(heard(p), 0);
        assert_int_equal(r.opens, r.closes);
        rig_deinit(&r);
    }
}

static void late_error_of_a_long_read_drops_the_connection(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    struct peer *p = peer_open(&r, 0);
    say_command(p, NBD_READ, 1, 0, 2 << 20);
    run(&r, 100);
    assert_int_equal(r.pending_count, 8);
    while (r.pending_count > 0)
        rig_answer(&r, 0, 0);
    run(&r, 1000);
    assert_int_equal(r.pending_count, 8);
    while (r.pending_count > 0)
        rig_answer(&r, 0, -ENOENT);
    run(&r, 1000);
    assert_true(p->is_closed);
    assert_int_equal(rig_status(&r).memory_bytes, 0);
    rig_deinit(&r);
}

static void only_the_read_that_is_being_sent_takes_a_second_window(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    struct peer *p = peer_open(&r, 0);
    say_command(p, NBD_READ, 1, 0, 4 << 20);
    say_command(p, NBD_READ, 2, 4 << 20, 4 << 20);
    run(&r, 100);
    assert_int_equal(r.pending_count, 16);
    while (r.pending_count > 0)
        rig_answer(&r, 0, 0);
    run(&r, 1000);
    assert_int_equal(r.pending_count, 16);
    assert_int_equal(rig_status(&r).memory_bytes, (16 + 8) * (128 << 10));
    r.is_automatic = true;
    while (r.pending_count > 0)
        rig_answer(&r, 0, 0);
    run(&r, 3000);
    assert_int_equal(heard(p), 2 * (NBD_REPLY_SIZE + (4 << 20)));
    assert_int_equal(rig_status(&r).memory_bytes, 0);
    rig_deinit(&r);
}

static void client_that_vanishes_gives_everything_back(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    struct peer *p = peer_open(&r, 0);
    say_command(p, NBD_TRIM, 1, 0, SIZE);
    say_command(p, NBD_READ, 2, 0, 4 << 20);
    say_command(p, NBD_WRITE, 3, 0, 4 << 20);
    say(p, r.disk, 3 << 20);
    run(&r, 300);
    uint32_t pending = r.pending_count;
    assert_true(pending > 8);
    loop_conn_close(p->conn);
    p->is_closed = true;
    run(&r, 300);
    assert_int_equal(rig_status(&r).connections, 1); /* until the backend has answered */
    assert_int_equal(r.closes, 0);
    for (uint32_t i = 0; i < 100 && r.pending_count > 0; i++) {
        rig_answer(&r, 0, 0);
        run(&r, 20);
    }
    assert_int_equal(r.pending_count, 0); /* and little of what was left was begun */
    assert_int_equal(rig_status(&r).connections, 0);
    assert_int_equal(rig_status(&r).memory_bytes, 0);
    assert_int_equal(r.closes, 1);
    rig_deinit(&r);
}

/* ---- More clients than places: there are four, three of them for one address ---- */

static void ask(struct peer *p)
{
    say_command(p, NBD_READ, 1, 0, 512);
    run(p->rig, 100);
    assert_int_equal(hear_reply(p, NBD_OK), 1);
    p->heard_start = p->heard_end;
}

/* A VM that has a disk and does nothing with it. */
static struct peer *peer_open_idle(struct rig *r, uint32_t i)
{
    struct peer *p = peer_open(r, i);

    ask(p);
    return p;
}

static void who_never_asked_for_anything_makes_room(void **state)
{
    (void)state;
    struct rig r;

    rig_init_places(&r, 1, 0, PLACES);
    r.is_automatic = true;
    struct peer *idle = peer_open_idle(&r, 0);
    struct peer *silent = peer_open(&r, 1);
    struct peer *mute = peer_connect(&r, 2);
    run(&r, 2000);
    rig_change_host(&r);
    struct peer *fourth = peer_open_idle(&r, 3);
    assert_true(silent->is_closed);
    assert_false(mute->is_closed);
    struct peer *fifth = peer_open_idle(&r, 4);
    assert_true(mute->is_closed);
    run(&r, 3600 * 1000);
    ask(idle);
    ask(fourth);
    ask(fifth);
    rig_deinit(&r);
}

static void who_has_just_come_has_a_second_to_ask(void **state)
{
    (void)state;
    struct rig r;

    rig_init_places(&r, 1, 0, PLACES);
    r.is_automatic = true;
    for (uint32_t i = 0; i < PLACES; i++) {
        if (i == PLACES - 1)
            rig_change_host(&r);
        peer_connect(&r, i);
    }
    struct peer *late = peer_connect(&r, 4);
    run(&r, 500);
    assert_int_equal(rig_status(&r).connections, PLACES);
    assert_int_equal(heard(late), 0);
    run(&r, 2000);
    assert_true(r.peers[0].is_closed);
    assert_int_equal(heard(late), NBD_GREETING_SIZE);
    rig_deinit(&r);
}

/* One too many is told so, and its connection ends. */
static void hear_refusal(struct peer *p, const char *text)
{
    say_be(p, 3, 4);
    say_go(p, "disk");
    run(p->rig, 100);
    assert_non_null(memmem(p->heard, p->heard_end, text, strlen(text)));
    run(p->rig, 2000);
    assert_true(p->is_closed);
}

static void idle_clients_that_have_asked_keep_their_places(void **state)
{
    (void)state;
    struct rig r;

    rig_init_places(&r, 1, 0, PLACES);
    r.is_automatic = true;
    for (uint32_t i = 0; i < PLACES; i++) {
        if (i == PLACES - 1)
            rig_change_host(&r);
        peer_open_idle(&r, i);
    }
    run(&r, 1000); /* the last one might not have asked anything */
    hear_refusal(peer_connect(&r, 4), "use another node");
    struct peer *silent = peer_connect(&r, 5);
    run(&r, 600 * 1000);
    assert_true(silent->is_closed); /* it had its time to ask */
    for (uint32_t i = 0; i < PLACES; i++)
        ask(&r.peers[i]);
    peer_leave(&r.peers[1]);
    run(&r, 100);
    peer_open_idle(&r, 6);
    rig_deinit(&r);
}

static void one_address_has_three_quarters_of_the_places(void **state)
{
    (void)state;
    struct rig r;

    rig_init_places(&r, 1, 0, PLACES);
    r.is_automatic = true;
    struct peer *silent = peer_open(&r, 0);
    peer_open_idle(&r, 1);
    peer_open_idle(&r, 2);
    run(&r, 2000);
    peer_open_idle(&r, 3); /* in the place of the one that never asked */
    assert_true(silent->is_closed);
    hear_refusal(peer_connect(&r, 4), "for your address");
    rig_change_host(&r);
    peer_open_idle(&r, 5);
    for (uint32_t i = 1; i < 4; i++)
        ask(&r.peers[i]);
    rig_deinit(&r);
}

/* ---- A client that goes on by another connection ---- */

static void say_write(struct peer *p, uint64_t cookie, uint64_t offset, uint8_t value)
{
    uint8_t block[4096];

    memset(block, value, sizeof(block));
    say_command(p, NBD_WRITE, cookie, offset, sizeof(block));
    say(p, block, sizeof(block));
}

static void a_write_that_waits_goes_on_when_its_connection_is_doubted(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    struct peer *first = peer_open(&r, 0);
    say_write(first, 1, 0, 1);
    run(&r, 100);
    struct peer *waiter = peer_open(&r, 1);
    say_write(waiter, 1, 0, 2);
    run(&r, 100);
    say_write(peer_open(&r, 2), 1, 8192, 3);
    run(&r, 100);
    r.is_automatic = true;
    while (r.pending_count > 0)
        rig_answer(&r, 0, 0);
    run(&r, 1000);
    assert_int_equal(heard(waiter), NBD_REPLY_SIZE);
    rig_deinit(&r);
}

/* It would keep buffers that others need. */
static void who_stops_in_the_middle_of_a_write_is_dropped(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    r.is_automatic = true;
    struct peer *p = peer_open(&r, 0);
    say_command(p, NBD_WRITE, 1, 0, 8192);
    for (uint32_t i = 0; i < 2; i++) {
        say(p, "x", 1);
        run(&r, 50000);
        assert_false(p->is_closed);
    }
    run(&r, 11000);
    assert_true(p->is_closed);
    rig_deinit(&r);
}

static void what_a_lost_connection_had_begun_comes_first(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    struct peer *p = peer_open(&r, 0);
    say_write(p, 1, 0, 1);
    run(&r, 300);
    assert_int_equal(r.pending_count, 1);
    peer_leave(p);

    struct peer *next = peer_open(&r, 1);
    say_write(next, 1, 0, 1);
    say_write(next, 2, 2 * 4096, 2);
    run(&r, 300);
    assert_int_equal(r.pending_count, 2); /* the one to other bytes does not wait */
    assert_int_equal(r.pending[1]->offset, 2 * 4096);
    rig_answer(&r, 0, 0);
    run(&r, 100);
    assert_int_equal(r.pending_count, 2);
    rig_answer(&r, 0, 0);
    rig_answer(&r, 0, 0);
    run(&r, 100);
    assert_int_equal(heard(next), 2 * NBD_REPLY_SIZE);
    rig_deinit(&r);
}

static void changes_of_the_same_bytes_by_two_connections_take_turns(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    struct peer *a = peer_open(&r, 0), *b = peer_open(&r, 1);
    say_write(a, 1, 4096, 1);
    run(&r, 100);
    say_command(b, NBD_WRITE_ZEROES, 1, 0, 32 << 20);
    say_write(b, 2, 40 << 20, 2);
    run(&r, 100);
    assert_int_equal(r.pending_count, 2);
    rig_answer(&r, 0, 0);
    run(&r, 100);
    assert_int_equal(r.pending_count, 2); /* the zeros follow */
    assert_int_equal(heard(a), NBD_REPLY_SIZE);
    rig_answer(&r, 0, 0);
    rig_answer(&r, 0, 0);
    run(&r, 100);
    assert_int_equal(heard(b), 2 * NBD_REPLY_SIZE);
    rig_deinit(&r);
}

/* Its first requests wait for a disk, and what it sent behind them was never read. */
static void what_was_not_read_of_a_lost_connection_is_never_begun(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    struct peer *p = peer_open(&r, 0);
    for (uint64_t i = 0; i < 148; i++)
        say_write(p, i, i * 4096, 1);
    run(&r, 300);
    assert_int_equal(r.pending_count, 128);
    peer_leave(p);

    struct peer *next = peer_open(&r, 1);
    say_write(next, 1, 140 * 4096, 2);
    run(&r, 100);
    assert_int_equal(r.pending_count, 129);
    while (r.pending_count > 0) {
        rig_answer(&r, 0, 0);
        run(&r, 5);
    }
    assert_int_equal(r.disk[127 * 4096], 1);
    assert_int_equal(r.disk[128 * 4096], 0);
    assert_int_equal(r.disk[140 * 4096], 2);
    assert_int_equal(rig_status(&r).connections, 1);
    rig_deinit(&r);
}

/* A host that is gone says no goodbye. */
static void another_host_that_writes_ends_the_connections_of_the_first(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    r.is_automatic = true;
    struct peer *writer = peer_open(&r, 0), *reader = peer_open(&r, 1);
    say_write(writer, 1, 0, 1);
    run(&r, 100);
    rig_change_host(&r);
    struct peer *next = peer_open(&r, 2);
    say_command(next, NBD_READ, 1, 0, 4096);
    run(&r, 100);
    assert_false(writer->is_closed);
    say_write(next, 2, 0, 2);
    run(&r, 100);
    assert_true(writer->is_closed);
    assert_false(reader->is_closed);
    assert_int_equal(r.disk[0], 2);
    say_write(reader, 1, 0, 3); /* it may have been held up in the network */
    run(&r, 100);
    assert_true(reader->is_closed);
    assert_false(next->is_closed);
    assert_int_equal(r.disk[0], 2);
    rig_deinit(&r);
}

static void another_host_writes_when_nothing_of_the_first_is_under_way(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    say_write(peer_open(&r, 0), 1, 0, 1);
    run(&r, 100);
    rig_change_host(&r);
    say_write(peer_open(&r, 1), 1, 65536, 2);
    run(&r, 100);
    assert_int_equal(r.pending_count, 1);
    rig_answer(&r, 0, 0);
    run(&r, 100);
    rig_answer(&r, 0, 0);
    assert_int_equal(r.disk[65536], 2);
    rig_deinit(&r);
}

static uint64_t next_image; /* whatever it is called */

static int open_next_image(struct nbd_backend *b, const char *name, struct nbd_opened *out)
{
    (void)name;
    out->image = next_image;
    return rig_open(b, "disk", out);
}

/* One host writes to image 7 as "disk", and then another one to that image under that name. */
static bool is_succeeded_by(uint64_t image, const char *name)
{
    struct gw_traffic traffic[2];
    struct rig r;

    rig_init(&r, 1, 0);
    r.is_automatic = true;
    r.backend.open = open_next_image;
    next_image = 7;
    struct peer *writer = peer_open(&r, 0);
    say_write(writer, 1, 0, 1);
    run(&r, 100);
    rig_change_host(&r);
    next_image = image;
    struct peer *next = peer_connect(&r, 1);
    say_be(next, 3, 4);
    say_go(next, name);
    say_write(next, 2, 0, 2);
    run(&r, 200);
    assert_int_equal(r.disk[0], 2);
    const bool is_closed = writer->is_closed;
    assert_int_equal(nbd_server_traffic(r.server, traffic, 2), 1);
    assert_string_equal(traffic[0].image, name);
    rig_deinit(&r);
    return is_closed;
}

static void writers_meet_at_an_image_whatever_it_is_called(void **state)
{
    (void)state;
    assert_true(is_succeeded_by(7, "renamed"));
    assert_false(is_succeeded_by(8, "disk"));
}

/* ---- The pen ---- */

static void rig_take_pen(struct client_session *s, enum session_take how)
{
    struct rig *r = s->config.arg;

    assert_null(r->take);
    s->lease = SESSION_LEASE_ASKED;
    s->take.has_come = how == SESSION_TAKE_ARRIVED;
    r->take = s;
    r->takes++;
}

static void rig_leave_pen(struct client_session *s)
{
    struct rig *r = s->config.arg;

    assert_ptr_equal(r->take, s);
    r->take = NULL;
}

static void rig_give_pen(struct rig *r, int result)
{
    struct client_session *s = r->take;

    r->take = NULL;
    s->take.result = result;
    s->lease = result == 0 ? SESSION_LEASE_HELD : SESSION_LEASE_REFUSED;
    loop_wake(r->server_loop, s->config.watcher);
    run(r, 100);
}

static void rig_init_with_pen(struct rig *r)
{
    rig_init(r, 1, 0);
    r->backend.take_lease = rig_take_pen;
    r->backend.cancel_lease = rig_leave_pen;
}

static void the_first_change_takes_the_pen(void **state)
{
    (void)state;
    struct rig r;

    rig_init_with_pen(&r);
    struct peer *p = peer_open(&r, 0);
    say_command(p, NBD_READ, 1, 0, 4096);
    run(&r, 100);
    assert_int_equal(r.pending_count, 1);
    assert_int_equal(r.takes, 0);
    rig_answer(&r, 0, 0);
    say_write(p, 2, 0, 1);
    say_command(p, NBD_TRIM, 3, 8192, 4096);
    run(&r, 100);
    assert_int_equal(r.takes, 1);
    assert_true(r.take->take.has_come);
    assert_int_equal(r.pending_count, 0);
    rig_give_pen(&r, 0);
    assert_int_equal(r.pending_count, 2);
    rig_answer(&r, 0, 0);
    rig_answer(&r, 0, 0);
    say_write(p, 4, 0, 2);
    run(&r, 100);
    assert_int_equal(r.takes, 1);
    assert_int_equal(r.pending_count, 1);
    rig_answer(&r, 0, 0);
    run(&r, 100);
    say_command(p, NBD_DISC, 5, 0, 0);
    run(&r, 20);
    struct peer *next = peer_open(&r, 1); /* it is back at once */
    say_write(next, 1, 0, 1);
    run(&r, 20);
    assert_false(r.take->take.has_come);
    rig_give_pen(&r, 0);
    rig_answer(&r, 0, 0);
    run(&r, 100);
    peer_leave(next); /* without a word */
    next = peer_open(&r, 2);
    say_write(next, 1, 0, 1);
    run(&r, 20);
    assert_true(r.take->take.has_come);
    rig_deinit(&r);
}

/* The first host is still connected, or has said goodbye without waiting for its reply. */
static void a_host_that_takes_over_fences_the_writes_that_are_left(void **state)
{
    (void)state;
    for (uint32_t says_goodbye = 0; says_goodbye < 2; says_goodbye++) {
        struct rig r;
        rig_init_with_pen(&r);
        struct peer *first = peer_open(&r, 0);
        say_write(first, 1, 0, 1);
        if (says_goodbye)
            say_command(first, NBD_DISC, 2, 0, 0);
        run(&r, 100);
        rig_give_pen(&r, 0);
        rig_change_host(&r);
        say_write(peer_open(&r, 1), 1, 65536, 2);
        run(&r, 100);
        rig_give_pen(&r, 0);
        assert_true(first->is_closed);
        assert_int_equal(r.takes, 3);
        assert_true(r.take->take.has_come);
        rig_give_pen(&r, 0);
        assert_int_equal(r.pending_count, 1);
        rig_answer(&r, 0, -EINTR);
        run(&r, 100);
        rig_answer(&r, 0, 0);
        assert_int_equal(r.disk[65536], 2);
        assert_int_equal(r.takes, 3);
        rig_deinit(&r);
    }
}

/* The network held back what the client had sent by one connection, until it had gone on by
 * another. */
static void what_comes_late_by_an_older_connection_is_not_done(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    r.is_automatic = true;
    struct peer *old = peer_open(&r, 0), *live = peer_open(&r, 1);
    say_write(old, 1, 0, 1);
    say_write(live, 1, 8192, 1);
    run(&r, 100);
    struct peer *next = peer_open(&r, 2);
    say_write(next, 1, 0, 2);
    run(&r, 100);
    assert_int_equal(r.disk[0], 2);

    sim_net_cut(r.sim, 1, 2, true); /* its client acknowledges nothing any more */
    say_write(old, 2, 0, 3);
    say_write(live, 2, 8192, 4);
    run(&r, 30);
    peer_leave(old); /* its end comes behind it */
    assert_int_equal(r.disk[8192], 1);
    sim_net_heal_all(r.sim);
    run(&r, 400);
    assert_int_equal(r.disk[0], 2);
    assert_int_equal(r.disk[8192], 4);
    assert_int_equal(heard(live), 2 * NBD_REPLY_SIZE);
    say_write(live, 3, 8192, 5); /* and is not doubted again */
    run(&r, 20);
    assert_int_equal(r.disk[8192], 5);

    struct peer *last = peer_open(&r, 3);
    say_write(last, 1, 16384, 1);
    run(&r, 100);
    say_write(live, 4, 8192, 6);
    say_command(live, NBD_DISC, 5, 0, 0);
    run(&r, 400);
    assert_int_equal(r.disk[8192], 6);
    assert_true(live->is_closed);
    rig_deinit(&r);
}

static void who_is_refused_the_pen_is_told_nothing(void **state)
{
    (void)state;
    struct rig r;

    rig_init_with_pen(&r);
    struct peer *p = peer_open(&r, 0);
    say_write(p, 1, 0, 1);
    run(&r, 100);
    rig_give_pen(&r, -EREMCHG);
    assert_true(p->is_closed);
    assert_int_equal(heard(p), 0);
    assert_int_equal(rig_status(&r).connections, 0);
    assert_int_equal(rig_status(&r).memory_bytes, 0);

    struct peer *next = peer_open(&r, 1); /* it leaves before there is an answer */
    say_write(next, 1, 0, 1);
    run(&r, 100);
    assert_non_null(r.take);
    peer_leave(next);
    run(&r, 200);
    assert_null(r.take);
    assert_int_equal(rig_status(&r).connections, 0);
    rig_deinit(&r);
}

static void who_is_fenced_does_not_end_the_writer(void **state)
{
    (void)state;
    struct rig r;

    rig_init_with_pen(&r);
    r.is_automatic = true;
    struct peer *fenced = peer_open(&r, 0);
    rig_change_host(&r);
    struct peer *writer = peer_open(&r, 1);
    say_write(writer, 1, 0, 1);
    run(&r, 100);
    rig_give_pen(&r, 0);
    say_write(fenced, 1, 4096, 2);
    run(&r, 100);
    rig_give_pen(&r, -EKEYREVOKED);
    assert_false(writer->is_closed);
    rig_deinit(&r);
}

static void who_has_lost_the_pen_is_told_nothing(void **state)
{
    (void)state;
    struct rig r;

    rig_init_with_pen(&r);
    struct peer *p = peer_open(&r, 0);
    say_write(p, 1, 0, 1);
    run(&r, 100);
    rig_give_pen(&r, 0);
    rig_answer(&r, 0, 0);
    say_write(p, 2, 0, 2);
    run(&r, 100);
    assert_int_equal(heard(p), NBD_REPLY_SIZE);
    rig_answer(&r, 0, -EREMCHG);
    run(&r, 100);
    assert_true(p->is_closed);
    assert_int_equal(heard(p), NBD_REPLY_SIZE);
    rig_deinit(&r);
}

/* The pen comes when the client has given the connection up: it may have gone on elsewhere. */
static void who_has_left_gets_no_pen(void **state)
{
    (void)state;
    struct rig r;

    rig_init_with_pen(&r);
    struct peer *p = peer_open(&r, 0);
    for (uint64_t i = 0; i < 150; i++)
        say_write(p, i, i * 4096, 1);
    run(&r, 50);
    peer_leave(p);
    run(&r, 20);
    assert_non_null(r.take);
    rig_give_pen(&r, 0);
    run(&r, 100);
    assert_int_equal(r.pending_count, 0);
    assert_int_equal(rig_status(&r).connections, 0);
    rig_deinit(&r);
}

/* 64 KiB of zeros, and another connection that always has two small writes there. */
static void a_long_change_has_its_turn(void **state)
{
    (void)state;
    struct rig r;
    uint32_t turns = 0;

    rig_init(&r, 1, 0);
    struct peer *a = peer_open(&r, 0), *b = peer_open(&r, 1);
    say_write(a, 0, 0, 1);
    say_write(a, 1, 4096, 1);
    run(&r, 100);
    say_command(b, NBD_WRITE_ZEROES, 1, 0, 64 << 10);
    run(&r, 100);
    for (; turns < 100 && heard(b) == 0; turns++) {
        say_write(a, 2 + turns, turns % 16 * 4096, 1);
        run(&r, 5);
        rig_answer(&r, 0, 0);
        run(&r, 5);
    }
    assert_true(turns < 100);
    rig_deinit(&r);
}

static void on_stopped(struct loop_msg *msg)
{
    container_of(msg, struct rig, stopped_msg)->is_stopped = true;
}

static void stop_answers_what_is_in_flight_then_drops(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    struct peer *p = peer_open(&r, 0), *half = peer_open(&r, 1), *shy = peer_connect(&r, 2);
    say_command(p, NBD_WRITE, 1, 0, 4096);
    say(p, r.disk, 4096);
    say_command(half, NBD_WRITE, 2, 8192, 8192);
    say(half, r.disk, 5000);
    run(&r, 100);
    r.stopped_msg.run = on_stopped;
    nbd_server_stop(r.server, r.server_loop, &r.stopped_msg);
    run(&r, 100);
    assert_true(shy->is_closed && half->is_closed);
    assert_int_equal(heard(half), 0);
    assert_false(p->is_closed || r.is_stopped);
    /* Not taken any more. In one piece: what is unread at the close makes a reset, which may overtake the reply. */
    const uint8_t read[NBD_REQUEST_SIZE] = {0x25, 0x60, 0x95, 0x13, [26] = 4096 >> 8};
    say(p, read, sizeof(read));
    run(&r, 100);
    assert_int_equal(r.pending_count, 1);
    rig_answer(&r, 0, 0);
    run(&r, 100);
    assert_int_equal(hear_reply(p, NBD_OK), 1);
    assert_true(p->is_closed && r.is_stopped);
    assert_int_equal(heard(p), 0);
    assert_int_equal(r.opens, r.closes);
    rig_deinit(&r);
}

static void disconnect_answers_what_came_before(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    struct peer *p = peer_open(&r, 0);
    say_command(p, NBD_FLUSH, 1, 0, 0);
    say_command(p, NBD_WRITE_ZEROES, 2, 0, SIZE);
    say_command(p, NBD_DISC, 3, 0, 0);
    run(&r, 100);
    assert_false(p->is_closed);
    r.is_automatic = true;
    loop_wake(r.server_loop, &r.task);
    run(&r, 500);
    assert_int_equal(heard(p), 2 * NBD_REPLY_SIZE);
    assert_true(p->is_closed);
    rig_deinit(&r);
}

static void broken_protocol_and_giant_write_end_the_connection(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 2; i++) {
        struct rig r;

        rig_init(&r, 1, 0);
        struct peer *p = peer_open(&r, 0);
        if (i == 0)
            say(p, "GET / HTTP/1.1\r\nHost: storage\r\n\r\n", 33);
        else
            say_command(p, NBD_WRITE, 1, 0, NBD_LEN_MAX + 1);
        run(&r, 200);
        assert_true(p->is_closed);
        rig_deinit(&r);
    }
}

/* Two of them do not take what they asked for; the others must not suffer for ever. */
static void memory_is_bounded_and_nobody_locks_up(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 4 << 20);
    r.is_automatic = true;
    for (uint32_t i = 0; i < PEERS; i++) {
        struct peer *p = peer_open(&r, i);
        for (uint64_t j = 0; j < 8; j++) {
            say_command(p, NBD_READ, j, j << 20, 3 << 20);
            say_command(p, NBD_WRITE, 100 + j, 24 << 20, 600000);
            say(p, r.disk, 600000);
        }
    }
    for (uint32_t i = 0; i < 2000; i++) {
        run(&r, 5);
        struct nbd_status st = rig_status(&r);
        assert_true(st.memory_bytes <= st.memory_bytes_max);
        assert_true(st.memory_bytes_max <= 4 << 20);
    }
    for (uint32_t i = 0; i < PEERS; i++)
        assert_int_equal(heard(&r.peers[i]), 8 * ((3 << 20) + 2 * NBD_REPLY_SIZE));
    assert_int_equal(rig_status(&r).memory_bytes, 0);
    rig_deinit(&r);
}

/* One request after the other, all kinds, any place and length, checked against a copy. */
static void random_requests_do_what_they_say(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 8; seed++) {
        struct rig r;
        uint8_t *model = calloc(1, SIZE);

        check(model != NULL);
        rig_init(&r, seed, 2 << 20);
        r.is_automatic = true;
        struct peer *p = peer_open(&r, 0);
        struct prng prng;
        prng_init(&prng, seed);
        for (uint64_t i = 0; i < 40; i++) {
            uint32_t len = (uint32_t)prng_below(&prng, prng_chance(&prng, 1, 2) ? 9000 : 2500000);
            uint64_t offset = prng_below(&prng, (4 << 20) - len);
            uint64_t kind = prng_below(&prng, 4);
            static const enum nbd_command_type types[] = {NBD_READ, NBD_WRITE, NBD_TRIM,
                                                          NBD_WRITE_ZEROES};
            say_command_with(p, types[kind], kind == 3 ? NBD_NO_HOLE : 0, i, offset, len);
            if (kind == 1) {
                memset(model + offset, (int)(i + 1), len);
                say(p, model + offset, len);
            } else if (kind >= 2) {
                memset(model + offset, 0, len);
            }
            for (uint32_t turns = 0; turns < 5000; turns++) {
                run(&r, 5);
                if (heard(p) == NBD_REPLY_SIZE + (kind == 0 ? len : 0))
                    break;
            }
            assert_int_equal(hear_reply(p, NBD_OK), i);
            if (kind == 0) {
                assert_memory_equal(p->heard + p->heard_start, model + offset, len);
                p->heard_start += len;
            }
        }
        assert_memory_equal(r.disk, model, SIZE);
        rig_deinit(&r);
        free(model);
    }
}

/* ---- Rules ---- */

static enum access_right right_now;
static uint32_t rights_asked;

static enum access_right rig_right(struct nbd_backend *b, uint64_t image,
                                   const struct access_visitor *v)
{
    (void)b;
    (void)image;
    (void)v;
    rights_asked++;
    return right_now;
}

/* The rule changes when the server has agreed, and the client has not heard it yet. */
static void rule_counts_for_who_is_just_coming(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    r.backend.right = rig_right;
    right_now = ACCESS_WRITE;
    struct peer *p = peer_connect(&r, 0);
    say_be(p, 3, 4);
    say_go(p, "disk");
    while (r.opens == 0)
        sim_run_until(r.sim, sim_now(r.sim) + 1000);
    right_now = ACCESS_NONE;
    nbd_server_look_at_rights(r.server);
    run(&r, 100);
    assert_true(p->is_closed);
    rig_deinit(&r);
}

static bool next_of_many(struct nbd_backend *b, uint64_t *cursor, struct nbd_listed *out)
{
    (void)b;
    snprintf(out->name, sizeof(out->name), "image-%u", (unsigned)*cursor);
    return (*cursor)++ < 100000;
}

/* Somebody else on the loop, who always has something to do. */
struct other {
    struct task task;
    struct loop *loop;
    uint32_t seen, most; /* rights_asked, and by how many it grew between two turns */
};

static void other_step(struct task *task)
{
    struct other *o = container_of(task, struct other, task);

    if (rights_asked - o->seen > o->most)
        o->most = rights_asked - o->seen;
    o->seen = rights_asked;
    if (rights_asked < 100000)
        loop_wake(o->loop, &o->task);
}

static void long_list_of_what_is_hidden_takes_many_turns(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    struct other o = {.loop = r.server_loop};
    task_init(&o.task, other_step);
    r.backend.right = rig_right;
    r.backend.next = next_of_many;
    right_now = ACCESS_NONE;
    rights_asked = 0;
    struct peer *p = peer_connect(&r, 0);
    say_be(p, 3, 4);
    say_option(p, 3);
    loop_wake(r.server_loop, &o.task);
    run(&r, 1000);
    assert_int_equal(heard(p), 18 + 20);
    assert_int_equal(rights_asked, 100000);
    assert_in_range(o.most, 1, 1000);
    rig_deinit(&r);
}

static void a_host_that_came_earlier_does_not_write_over_who_began_since(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    r.is_automatic = true;
    say_write(peer_open(&r, 2), 1, 0, 3); /* the host that writes again below */
    run(&r, 100);
    rig_change_host(&r);
    struct peer *earlier = peer_open(&r, 0);
    rig_change_host(&r);
    struct peer *writer = peer_open(&r, 1);
    say_write(writer, 1, 0, 2);
    run(&r, 100);
    say_write(earlier, 1, 0, 1);
    run(&r, 100);
    assert_true(earlier->is_closed);
    assert_false(writer->is_closed);
    assert_int_equal(r.disk[0], 2);
    rig_deinit(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(silent_client_is_dropped_after_ten_seconds),
        cmocka_unit_test(idle_client_is_kept_after_the_handshake),
        cmocka_unit_test(negotiation_waits_for_the_cluster),
        cmocka_unit_test(image_that_is_newer_than_our_map_is_found),
        cmocka_unit_test(long_list_comes_in_several_sends),
        cmocka_unit_test(depth_is_bounded),
        cmocka_unit_test(errors_have_their_codes),
        cmocka_unit_test(what_has_grown_is_there_for_a_connection_from_before),
        cmocka_unit_test(data_of_a_refused_write_is_dropped),
        cmocka_unit_test(zeros_that_leave_no_hole_are_written),
        cmocka_unit_test(fenced_or_closing_client_drops_the_connection),
        cmocka_unit_test(late_error_of_a_long_read_drops_the_connection),
        cmocka_unit_test(only_the_read_that_is_being_sent_takes_a_second_window),
        cmocka_unit_test(client_that_vanishes_gives_everything_back),
        cmocka_unit_test(who_never_asked_for_anything_makes_room),
        cmocka_unit_test(who_has_just_come_has_a_second_to_ask),
        cmocka_unit_test(idle_clients_that_have_asked_keep_their_places),
        cmocka_unit_test(one_address_has_three_quarters_of_the_places),
        cmocka_unit_test(what_a_lost_connection_had_begun_comes_first),
        cmocka_unit_test(a_write_that_waits_goes_on_when_its_connection_is_doubted),
        cmocka_unit_test(who_stops_in_the_middle_of_a_write_is_dropped),
        cmocka_unit_test(changes_of_the_same_bytes_by_two_connections_take_turns),
        cmocka_unit_test(what_was_not_read_of_a_lost_connection_is_never_begun),
        cmocka_unit_test(another_host_that_writes_ends_the_connections_of_the_first),
        cmocka_unit_test(writers_meet_at_an_image_whatever_it_is_called),
        cmocka_unit_test(the_first_change_takes_the_pen),
        cmocka_unit_test(a_host_that_takes_over_fences_the_writes_that_are_left),
        cmocka_unit_test(what_comes_late_by_an_older_connection_is_not_done),
        cmocka_unit_test(who_is_refused_the_pen_is_told_nothing),
        cmocka_unit_test(who_is_fenced_does_not_end_the_writer),
        cmocka_unit_test(another_host_writes_when_nothing_of_the_first_is_under_way),
        cmocka_unit_test(who_has_lost_the_pen_is_told_nothing),
        cmocka_unit_test(who_has_left_gets_no_pen),
        cmocka_unit_test(a_long_change_has_its_turn),
        cmocka_unit_test(stop_answers_what_is_in_flight_then_drops),
        cmocka_unit_test(disconnect_answers_what_came_before),
        cmocka_unit_test(broken_protocol_and_giant_write_end_the_connection),
        cmocka_unit_test(memory_is_bounded_and_nobody_locks_up),
        cmocka_unit_test(random_requests_do_what_they_say),
        cmocka_unit_test(rule_counts_for_who_is_just_coming),
        cmocka_unit_test(long_list_of_what_is_hidden_takes_many_turns),
        cmocka_unit_test(a_host_that_came_earlier_does_not_write_over_who_began_since),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
