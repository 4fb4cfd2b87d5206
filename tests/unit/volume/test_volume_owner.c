/* Who owns a volume, and what becomes of requests when that changes: owner.c, calls.c and disk.c
 * together. */

#include "tests/unit/volume/volume_world.h"

#include <stdio.h>

#include "meta/level.h"
#include "volume/db.h"
#include "volume/admit.h"
#include "volume/bucket/bucket.h"
#include "volume/cache.h"
#include "volume/ticket.h"

static struct question question; /* it is large */

static int make_folder(struct world *w, const char *name)
{
    struct fs_request request = {
        .op = FS_MKDIR, .file = FS_ROOT, .name = {name, strlen(name)}, .set_mask = FS_SET_MODE};

    request.set.mode = 0755;
    question_start(w, &question, &request, true);
    question_wait(w, &question);
    assert_int_equal(question.call.result, 0);
    return question.reply.status;
}

static void look_up(struct world *w, const char *name)
{
    struct fs_request request = {.op = FS_LOOKUP, .file = FS_ROOT, .name = {name, strlen(name)}};

    question_start(w, &question, &request, false);
}

static uint32_t root_links(struct world *w)
{
    struct fs_request request = {.op = FS_GETATTR, .file = FS_ROOT};

    question_start(w, &question, &request, false);
    question_wait(w, &question);
    assert_int_equal(question.call.result, 0);
    assert_int_equal(question.reply.status, 0);
    return question.reply.attr.links;
}

static void tell_all(struct world *w)
{
    for (uint32_t i = 0; i < PARTIES; i++)
        world_tell(w, i);
}

static void the_next_owner_has_what_the_last_one_answered(void **state)
{
    (void)state;
    struct world *w = world_create(1);
    assert_int_equal(make_folder(w, "one"), 0);
    assert_int_equal(question.call.owner_epoch, 2);
    node_kill(w, 1);
    w->owner = 2;
    tell_all(w);
    assert_int_equal(make_folder(w, "one"), -EEXIST);
    assert_int_equal(question.call.owner_epoch, 3);
    assert_int_equal(make_folder(w, "two"), 0);
    assert_int_equal(root_links(w), 4);
    world_free(w);
}

static void a_lost_answer_is_given_again(void **state)
{
    (void)state;
    struct world *w = world_create(2);
    assert_int_equal(make_folder(w, "one"), 0);
    w->lost_answers = 2;
    assert_int_equal(make_folder(w, "two"), 0);
    assert_int_equal(w->lost_answers, 0);
    assert_int_equal(w->parties[1].answered_count, 4);
    assert_int_equal(root_links(w), 4);
    world_free(w);
}

static struct bucket_reply ask_buckets(struct world *w, enum bucket_op op, const char *bytes)
{
    struct bucket_request request = {.op = op,
                                     .bucket = {"b", 1},
                                     .key = {"key", 3},
                                     .object = {.size = strlen(bytes)},
                                     .bytes = {bytes, strlen(bytes)},
                                     .if_absent = true};
    struct bucket_reply reply;
    size_t len = bucket_request_encode(&request, question.request, sizeof(question.request));

    question_send(w, &question, len, op != BUCKET_GET);
    question_wait(w, &question);
    assert_int_equal(question.call.result, 0);
    struct slice answer = {question.answer, question.call.reply_len};
    assert_int_equal(bucket_reply_decode(answer, &reply), 0);
    return reply;
}

static void buckets_are_handed_over_as_files_are(void **state)
{
    (void)state;
    struct world *w = world_create_of(MAP_VOLUME_BUCKETS, 3);
    struct bucket_segment s;
    size_t at = 0;
    assert_int_equal(ask_buckets(w, BUCKET_MAKE, "").status, 0);
    w->lost_answers = 2;
    assert_int_equal(ask_buckets(w, BUCKET_PUT, "bytes").status, 0);
    assert_int_equal(w->lost_answers, 0);
    node_kill(w, 1);
    w->owner = 2;
    tell_all(w);
    assert_int_equal(ask_buckets(w, BUCKET_PUT, "other").status, -ECANCELED);
    struct bucket_reply reply = ask_buckets(w, BUCKET_GET, "");
    assert_int_equal(reply.status, 0);
    assert_true(bucket_segment_next(reply.segments, &at, &s));
    assert_int_equal(s.len, 5);
    assert_memory_equal(s.bytes.base, "bytes", 5);
    world_free(w);
}

/* The first of so many. */
static uint64_t draw(struct world *w, uint64_t count)
{
    question.is_done = false;
    question.call = (struct volume_call){
        .volume = VOLUME,
        .ticket = count,
        .reply = question.answer,
        .reply_size = sizeof(question.answer),
        .deadline_ns = loop_now(w->parties[GATEWAY].loop) + 60 * NS_PER_S,
        .done = question_on_done,
    };
    volume_call_start(w->volumes, &question.call);
    question_wait(w, &question);
    assert_int_equal(question.call.result, 0);
    assert_int_equal(question.call.reply_len, 8);
    return get_u64(question.answer);
}

static int put_with_ticket(struct world *w, uint64_t ticket, const char *bytes)
{
    struct bucket_request request = {.op = BUCKET_PUT,
                                     .bucket = {"b", 1},
                                     .key = {"key", 3},
                                     .object = {.size = strlen(bytes)},
                                     .bytes = {bytes, strlen(bytes)}};
    struct bucket_reply reply;
    size_t len = bucket_request_encode(&request, question.request, sizeof(question.request));

    question_prepare(w, &question, len, true);
    question.call.ticket = ticket;
    volume_call_start(w->volumes, &question.call);
    question_wait(w, &question);
    struct slice answer = {question.answer, question.call.reply_len};
    assert_int_equal(bucket_reply_decode(answer, &reply), 0);
    return reply.status;
}

static void assert_size(struct world *w, uint64_t size)
{
    assert_int_equal(ask_buckets(w, BUCKET_GET, "").object.size, size);
}

/* As from the kernel of a gateway that is dead. */
static void what_comes_late_undoes_nothing_newer(void **state)
{
    (void)state;
    struct world *w = world_create_of(MAP_VOLUME_BUCKETS, 13);
    assert_int_equal(ask_buckets(w, BUCKET_MAKE, "").status, 0);
    const uint64_t late = draw(w, 1), others = draw(w, 2);
    assert_true(late < others);
    assert_int_equal(put_with_ticket(w, others, "1"), 0);
    assert_int_equal(put_with_ticket(w, others + 1, "22"), 0);
    assert_int_equal(put_with_ticket(w, late, "1"), 0);
    assert_size(w, 2);
    assert_true(draw(w, 1) > others + 1);
    /* An older gateway has no ticket, and is behind nothing. */
    assert_int_equal(put_with_ticket(w, 0, "333"), 0);
    assert_size(w, 3);
    assert_int_equal(put_with_ticket(w, others + 1, "22"), -EBUSY);
    assert_size(w, 3);
    node_kill(w, 1);
    w->owner = 2;
    tell_all(w);
    assert_int_equal(put_with_ticket(w, late, "1"), -EBUSY);
    assert_size(w, 3);
    const uint64_t next = draw(w, 1);
    assert_false(ticket_is_of_same_owner(late, next));
    assert_int_equal(put_with_ticket(w, next, "4444"), 0);
    assert_int_equal(put_with_ticket(w, late, "1"), -EBUSY);
    assert_size(w, 4);
    world_free(w);
}

/* Completing uploads may take long each, and any user may ask for many at once. */
static void who_asks_for_little_does_not_wait_for_all_long_requests(void **state)
{
    enum { LONG = 200 };
    (void)state;
    struct world *w = world_create_of(MAP_VOLUME_BUCKETS, 3);
    struct question *q = mem_zalloc((LONG + 1) * sizeof(*q));
    assert_int_equal(ask_buckets(w, BUCKET_MAKE, "").status, 0);
    for (uint32_t i = 0; i <= LONG; i++) {
        struct bucket_request request = {
            .op = i < LONG ? BUCKET_COMPLETE : BUCKET_HEAD, .bucket = {"b", 1}, .key = {"key", 3}};
        size_t len = bucket_request_encode(&request, q[i].request, sizeof(q[i].request));
        question_send(w, &q[i], len, true);
    }
    question_wait(w, &q[LONG]);
    assert_false(q[LONG - 1].is_done);
    assert_true(q[0].is_done); /* nor do those for ever */
    question_wait(w, &q[LONG - 1]);
    free(q);
    world_free(w);
}

/* As they are when each takes seconds: nobody is to wait for an answer that is there. */
static void a_long_request_that_is_asked_again_keeps_its_place(void **state)
{
    enum { LONG = 200 };
    (void)state;
    struct world *w = world_create_of(MAP_VOLUME_BUCKETS, 3);
    struct question *q = mem_zalloc(LONG * sizeof(*q));
    assert_int_equal(ask_buckets(w, BUCKET_MAKE, "").status, 0);
    uint32_t answered = w->parties[1].answered_count;
    w->parties[1].is_cut = true;
    for (uint32_t i = 0; i < LONG; i++) {
        struct bucket_request request = {
            .op = BUCKET_COMPLETE, .bucket = {"b", 1}, .key = {"key", 3}};
        size_t len = bucket_request_encode(&request, q[i].request, sizeof(q[i].request));
        question_send(w, &q[i], len, true);
    }
    world_pass(w, 7000);
    w->parties[1].is_cut = false;
    question_wait(w, &q[0]);
    assert_in_range(w->parties[1].answered_count - answered, 2, LONG - 1);
    question_wait(w, &q[LONG - 1]);
    assert_int_equal(w->parties[1].answered_count - answered, 2 * LONG);
    free(q);
    world_free(w);
}

static void ignore_call(struct volume_call *call)
{
    (void)call;
}

/* Each request takes a place in the net, which all volumes share. */
static void a_volume_that_stalls_holds_only_its_share(void **state)
{
    enum { ASKED = 2 * OWNERS_REQUESTS_MAX };
    (void)state;
    struct world *w = world_create_of(MAP_VOLUME_BUCKETS, 3);
    struct question *q = mem_zalloc(ASKED * sizeof(*q));
    assert_int_equal(ask_buckets(w, BUCKET_MAKE, "").status, 0);
    w->parties[1].is_cut = true;
    for (uint32_t i = 0; i < ASKED; i++) {
        struct bucket_request request = {
            .op = i % 2 ? BUCKET_COMPLETE : BUCKET_HEAD, .bucket = {"b", 1}, .key = {"key", 3}};
        size_t len = bucket_request_encode(&request, q[i].request, sizeof(q[i].request));
        question_send(w, &q[i], len, true);
    }
    world_pass(w, 7000);
    uint32_t held = 0;
    list_for_each (pos, &w->parcels)
        held++;
    assert_in_range(held, 1, OWNERS_REQUESTS_MAX * 3 / 4); /* with those on their way just now */
    struct volume_call other = q[0].call;
    other.volume = VOLUME + 1;
    other.done = ignore_call;
    volume_call_start(w->volumes, &other);
    world_pass(w, 1);
    assert_int_equal(other.result, -ENOENT); /* it has not queued behind them */
    volume_call_cancel(&q[0].call);          /* a change that was sent goes on */
    volume_call_cancel(&q[ASKED - 1].call);
    w->parties[1].is_cut = false;
    for (uint32_t i = 0; i < ASKED; i++) {
        question_wait(w, &q[i]);
        assert_int_equal(q[i].call.result, i < ASKED - 1 ? 0 : -EINTR);
    }
    free(q);
    world_free(w);
}

static bool answer_was_lost(void *world)
{
    return ((struct world *)world)->lost_answers == 0;
}

static void the_next_owner_gives_a_lost_answer_too(void **state)
{
    (void)state;
    struct world *w = world_create(3);
    struct fs_request request = {.op = FS_MKDIR, .file = FS_ROOT, .name = {"one", 3}};
    assert_int_equal(root_links(w), 2);
    w->lost_answers = 1;
    question_start(w, &question, &request, true);
    assert_true(sim_run_until_true(w->sim, answer_was_lost, w, sim_now(w->sim) + NS_PER_S));
    node_kill(w, 1);
    w->owner = 2;
    tell_all(w);
    question_wait(w, &question);
    assert_int_equal(question.call.result, 0);
    assert_int_equal(question.reply.status, 0); /* not: it is there already */
    assert_int_equal(root_links(w), 3);
    world_free(w);
}

/* It reaches the OSDs, and the gateway reaches it: only the state does not. */
static void an_owner_with_an_old_map_answers_nothing(void **state)
{
    (void)state;
    struct world *w = world_create(4);
    assert_int_equal(make_folder(w, "one"), 0);
    w->owner = 2;
    world_tell(w, 2);
    world_tell(w, GATEWAY);
    assert_int_equal(make_folder(w, "two"), 0);
    uint32_t answered = w->parties[1].answered_count;
    w->parties[GATEWAY].volume.owner = 1;
    look_up(w, "two"); /* which is not in its cache */
    world_pass(w, 2000);
    assert_false(question.is_done);
    assert_int_equal(w->parties[1].answered_count, answered);
    world_tell(w, GATEWAY);
    question_wait(w, &question);
    assert_int_equal(question.reply.status, 0);
    /* And it does not take the volume back. */
    assert_int_equal(question.call.owner_epoch, w->epoch);
    assert_int_equal(w->epoch, 3);
    world_free(w);
}

/* The epoch that its map shows is somebody else's: two would write in it. */
static void an_owner_whose_epoch_has_ended_begins_again(void **state)
{
    (void)state;
    struct world *w = world_create(4);
    w->ends_next_epoch = true;
    assert_int_equal(make_folder(w, "one"), 0);
    assert_false(w->ends_next_epoch);
    assert_int_equal(question.call.owner_epoch, 4); /* 2 was ended, 3 is not its own */
    world_free(w);
}

static void an_owner_that_reaches_no_osd_answers_nothing(void **state)
{
    (void)state;
    struct world *w = world_create(5);
    assert_int_equal(make_folder(w, "one"), 0);
    w->parties[1].is_cut = true;
    world_pass(w, DB_LEASE_MS);
    look_up(w, "one"); /* in its cache */
    world_pass(w, 2000);
    assert_false(question.is_done);
    w->owner = 2;
    world_tell(w, 2);
    world_tell(w, GATEWAY);
    question_wait(w, &question);
    assert_int_equal(question.reply.status, 0);
    assert_int_equal(question.call.owner_epoch, 3);
    w->parties[1].is_cut = false; /* what it had begun comes to nothing */
    world_pass(w, 1000);
    assert_int_equal(make_folder(w, "two"), 0);
    assert_int_equal(w->epoch, 3);
    world_free(w);
}

/* A reply is to be deleted after ten minutes, and that fails again and again. */
static void a_volume_without_room_to_clean_is_read_all_the_same(void **state)
{
    (void)state;
    struct world *w = world_create(5);
    assert_int_equal(make_folder(w, "one"), 0);
    w->has_no_room = true;
    for (int minute = 0; minute < 14; minute++) {
        world_pass(w, 60000);
        for (int i = 0; i < 10; i++)
            assert_int_equal(root_links(w), 3);
    }
    assert_in_range(w->epoch, 3, 15);
    world_free(w);
}

/* Its host lost power: the net hears of that later than the map, or not before the call's time is
 * over. */
static void nobody_waits_for_who_is_no_more_the_owner(void **state)
{
    (void)state;
    struct world *w = world_create(5);
    assert_int_equal(make_folder(w, "one"), 0);
    w->parties[1].is_cut = true;
    world_pass(w, DB_LEASE_MS);
    look_up(w, "one");
    world_pass(w, 1000);
    w->owner = 2;
    world_tell(w, 2);
    world_tell(w, GATEWAY);
    world_pass(w, 500);
    assert_true(question.is_done);
    assert_int_equal(question.reply.status, 0);
    assert_int_equal(question.call.owner_epoch, 3);
    world_free(w);
}

/* Each attempt is a new epoch, which the whole cluster hears of. */
static void a_database_that_is_broken_is_not_opened_all_the_time(void **state)
{
    (void)state;
    struct world *w = world_create(12);
    assert_int_equal(root_links(w), 2);
    node_kill(w, 1);
    memset(world_block(w, 0, 0), 'x', VFS_BLOCK);
    memset(world_block(w, 0, 1), 'x', VFS_BLOCK);
    w->owner = 2;
    world_tell(w, 2);
    world_pass(w, 30000);
    assert_in_range(w->epoch, 5, 15);
    assert_true(w->commands > 0); /* it reports the damage */
    world_free(w);
}

static void who_is_not_the_owner_says_so(void **state)
{
    (void)state;
    struct world *w = world_create(6);
    assert_int_equal(root_links(w), 2);
    w->parties[GATEWAY].volume.owner = 2;
    look_up(w, "one");
    world_pass(w, 500);
    assert_false(question.is_done);
    assert_int_equal(w->parties[2].answered_count, 0);
    world_tell(w, GATEWAY);
    question_wait(w, &question);
    assert_int_equal(question.reply.status, -ENOENT);
    world_free(w);
}

static void a_volume_that_is_gone_is_no_more_asked_for(void **state)
{
    (void)state;
    struct world *w = world_create(7);
    assert_int_equal(root_links(w), 2);
    w->is_deleted = true;
    tell_all(w);
    look_up(w, "one");
    question_wait(w, &question);
    assert_int_equal(question.call.result, -ENOENT);
    world_pass(w, 1000);
    assert_true(list_empty(&w->parties[1].images)); /* its owner has let go */
    world_free(w);
}

static void without_an_owner_a_call_ends_at_its_deadline(void **state)
{
    (void)state;
    struct world *w = world_create(8);
    w->owner = 0;
    tell_all(w);
    look_up(w, "one");
    uint64_t began = sim_now(w->sim);
    question_wait(w, &question);
    assert_int_equal(question.call.result, -ETIMEDOUT);
    assert_in_range(sim_now(w->sim) - began, 59 * NS_PER_S, 61 * NS_PER_S);
    world_free(w);
}

static bool request_is_under_way(void *world)
{
    return !list_empty(&((struct world *)world)->parcels);
}

static void who_finishes_answers_what_he_has_and_takes_no_more(void **state)
{
    (void)state;
    struct world *w = world_create(9);
    assert_int_equal(root_links(w), 2);
    world_pass(w, DB_LEASE_MS); /* or the loop answers at once */
    look_up(w, "one");
    assert_true(sim_run_until_true(w->sim, request_is_under_way, w, sim_now(w->sim) + NS_PER_S));
    assert_false(owners_finish(w->parties[1].owners));
    question_wait(w, &question);
    assert_true(owners_finish(w->parties[1].owners));
    uint32_t answered = w->parties[1].answered_count;
    look_up(w, "one");
    world_pass(w, 500);
    assert_false(question.is_done);
    assert_int_equal(w->parties[1].answered_count, answered);
    w->owner = 2;
    tell_all(w);
    question_wait(w, &question);
    assert_int_equal(question.reply.status, -ENOENT);
    world_free(w);
}

static void bytes_that_were_cut_off_are_zeroed_soon(void **state)
{
    (void)state;
    struct world *w = world_create(10);
    struct fs_request request = {.op = FS_CREATE, .file = FS_ROOT, .name = {"one", 3}};
    question_start(w, &question, &request, true);
    question_wait(w, &question);
    assert_int_equal(question.reply.status, 0);
    request = (struct fs_request){
        .op = FS_SETATTR, .file = question.reply.attr.file, .set_mask = FS_SET_SIZE};
    request.set.size = 3ull * CLIENT_IO_MAX + VFS_BLOCK;
    question_start(w, &question, &request, true);
    question_wait(w, &question);
    assert_int_equal(question.reply.status, 0);
    request.set.size = 0;
    question_start(w, &question, &request, true);
    question_wait(w, &question);
    assert_int_equal(question.reply.status, 0);
    world_pass(w, 2000);
    assert_int_equal(w->freed_bytes, 3ull * CLIENT_IO_MAX + VFS_BLOCK);
    world_free(w);
}

struct move {
    struct volume_io io;
    bool is_done;
};

static void move_on_done(struct volume_io *io)
{
    container_of(io, struct move, io)->is_done = true;
}

static int move_block(struct world *w, enum client_op_kind kind, uint8_t block[VFS_BLOCK])
{
    struct move m = {.io = {.volume = VOLUME,
                            .file = 5,
                            .offset = VFS_BLOCK,
                            .len = VFS_BLOCK,
                            .buf = block,
                            .kind = kind,
                            .done = move_on_done}};
    volume_io_start(w->volumes, &m.io);
    assert_false(m.is_done);
    world_pass(w, 10);
    assert_true(m.is_done);
    assert_true(list_empty(&w->parties[GATEWAY].images)); /* the handle went with its last op */
    return m.io.result;
}

static void bytes_go_under_the_epoch_that_the_gateway_knows(void **state)
{
    (void)state;
    struct world *w = world_create(11);
    uint8_t block[VFS_BLOCK] = "new", found[VFS_BLOCK] = "";
    assert_int_equal(root_links(w), 2);
    assert_int_equal(move_block(w, CLIENT_WRITE, block), -EKEYREVOKED);
    world_tell(w, GATEWAY);
    assert_int_equal(move_block(w, CLIENT_WRITE, block), 0);
    node_kill(w, 1);
    w->owner = 2;
    world_tell(w, 2);
    world_pass(w, 500);
    assert_int_equal(w->epoch, 3);
    assert_int_equal(move_block(w, CLIENT_WRITE, block), -EKEYREVOKED);
    world_tell(w, GATEWAY);
    assert_int_equal(move_block(w, CLIENT_READ, found), 0);
    assert_string_equal((char *)found, "new");
    w->is_deleted = true;
    world_tell(w, GATEWAY);
    assert_int_equal(move_block(w, CLIENT_READ, found), -ENOENT);
    world_free(w);
}

/* ---- WRITEs of files, through two gateways ---- */

struct writer {
    struct volumes *gateway;
    struct question question;
    uint32_t number;
    uint64_t call, conn_ns, offset;
    uint32_t len;      /* 0: a block */
    const char *bytes; /* not NULL: it offers to send them inline */
    uint64_t cuts;
    uint32_t epoch;
};

static struct writer one, other;

static uint64_t gateway_now(struct world *w)
{
    return loop_now(w->parties[GATEWAY].loop);
}

/* Both have a connection of their client's; the other's is the newer one. */
static uint64_t writers_start(struct world *w)
{
    struct fs_request request = {.op = FS_CREATE, .file = FS_ROOT, .name = {"one", 3}};

    question_start(w, &question, &request, true);
    question_wait(w, &question);
    one = (struct writer){.gateway = w->volumes, .number = 1, .conn_ns = gateway_now(w)};
    world_pass(w, 1000);
    other = (struct writer){.gateway = w->others, .number = 1, .conn_ns = gateway_now(w)};
    one.call = other.call = 77;
    return question.reply.attr.file;
}

static void writer_ask(struct world *w, struct writer *g, enum fs_op op, uint64_t file)
{
    struct question *q = &g->question;
    const struct fs_request request = {
        .op = op,
        .file = file,
        .offset = g->offset,
        .len = g->len != 0 ? g->len : VFS_BLOCK,
        .cookie = g->call,
        .plus = g->bytes != NULL,
        .cuts = g->cuts,
        .count = g->epoch,
        .text = {g->bytes, g->bytes != NULL && op == FS_WRITTEN ? g->len : 0}};

    q->is_done = false;
    q->call = (struct volume_call){
        .volume = VOLUME,
        .request = {q->request, fs_request_encode(&request, q->request, sizeof(q->request))},
        .repeats = op != FS_WRITE_CHECK,
        .write = g->number,
        .conn_ns = g->conn_ns,
        .reply = q->answer,
        .reply_size = sizeof(q->answer),
        .deadline_ns = gateway_now(w) + 60 * NS_PER_S,
        .done = question_on_done,
    };
    volume_call_start(g->gateway, &q->call);
}

static void writer_wait(struct world *w, struct writer *g)
{
    question_wait(w, &g->question);
    assert_int_equal(g->question.call.result, 0);
    assert_int_equal(g->question.reply.status, 0);
}

static void writer_do(struct world *w, struct writer *g, enum fs_op op, uint64_t file)
{
    writer_ask(w, g, op, file);
    writer_wait(w, g);
}

static void who_writes_to_the_same_bytes_waits(void **state)
{
    (void)state;
    struct world *w = world_create(13);
    uint64_t file = writers_start(w);
    writer_do(w, &one, FS_WRITE_CHECK, file);
    writer_ask(w, &other, FS_WRITE_CHECK, file);
    world_pass(w, 700);
    assert_false(other.question.is_done);
    writer_do(w, &one, FS_WRITTEN, file);
    world_pass(w, 150);
    assert_true(other.question.is_done);
    assert_int_equal(w->epoch, 2);
    world_free(w);
}

static int write_in(struct world *w, uint32_t epoch)
{
    uint8_t block[VFS_BLOCK] = "";
    struct move m = {.io = {.volume = VOLUME,
                            .file = 5,
                            .len = VFS_BLOCK,
                            .epoch = epoch,
                            .buf = block,
                            .kind = CLIENT_WRITE,
                            .done = move_on_done}};

    volume_io_start(w->volumes, &m.io);
    world_pass(w, 10);
    assert_true(m.is_done);
    return m.io.result;
}

static void a_write_that_does_not_end_loses_its_epoch(void **state)
{
    (void)state;
    struct world *w = world_create(14);
    uint64_t file = writers_start(w);
    w->gateways_end = -ETIMEDOUT;
    world_pass(w, 130000);
    writer_do(w, &one, FS_WRITE_CHECK, file);
    assert_int_equal(one.question.call.owner_epoch, 2);
    uint64_t began = sim_now(w->sim);
    writer_do(w, &other, FS_WRITE_CHECK, file);
    assert_in_range(sim_now(w->sim) - began, 990 * NS_PER_MS, 1300 * NS_PER_MS);
    assert_int_equal(other.question.call.owner_epoch, 3);
    assert_int_equal(other.question.call.known_ms, UINT32_MAX); /* it has forgotten nothing */
    tell_all(w);
    assert_int_equal(write_in(w, 2), -EKEYREVOKED); /* whatever its gateway knows by now */
    assert_int_equal(write_in(w, 3), 0);
    writer_do(w, &other, FS_WRITTEN, file);
    assert_int_equal(root_links(w), 2);
    assert_int_equal(w->epoch, 3);
    world_free(w);
}

static void a_dead_gateway_is_not_waited_for(void **state)
{
    (void)state;
    struct world *w = world_create(15);
    uint64_t file = writers_start(w);
    writer_do(w, &one, FS_WRITE_CHECK, file);
    w->gateway_starts = 2;
    tell_all(w);
    writer_ask(w, &other, FS_WRITE_CHECK, file);
    world_pass(w, 200);
    assert_true(other.question.is_done);
    assert_int_equal(w->epoch, 3);
    world_free(w);
}

/* No map says so yet. */
static void a_gateway_where_nobody_listens_is_dead(void **state)
{
    (void)state;
    struct world *w = world_create(30);
    uint64_t file = writers_start(w);
    writer_do(w, &one, FS_WRITE_CHECK, file);
    w->gateways_end = -ECONNREFUSED;
    writer_ask(w, &other, FS_WRITE_CHECK, file);
    world_pass(w, 500);
    assert_true(other.question.is_done);
    assert_int_equal(w->epoch, 3);
    world_free(w);
}

static void a_gateway_that_was_refused_once_lives_when_it_answers(void **state)
{
    (void)state;
    struct world *w = world_create(30);
    uint64_t file = writers_start(w);
    writer_do(w, &one, FS_WRITE_CHECK, file);
    w->gateways_end = -ECONNREFUSED;
    writer_ask(w, &other, FS_WRITE_CHECK, file);
    world_pass(w, 500);
    w->gateways_end = 0;
    writer_ask(w, &one, FS_WRITE_CHECK, file);
    world_pass(w, 500);
    const uint32_t epoch = w->epoch;
    writer_ask(w, &other, FS_WRITE_CHECK, file);
    world_pass(w, 500);
    assert_int_equal(w->epoch, epoch);
    world_free(w);
}

/* Nothing reaches the disks, which would say so. */
static void a_write_of_an_epoch_that_a_conversion_has_ended_is_in_nobodys_way(void **state)
{
    (void)state;
    struct world *w = world_create(31);
    uint64_t file = writers_start(w);
    writer_do(w, &one, FS_WRITE_CHECK, file);
    w->epoch++;
    tell_all(w);
    writer_ask(w, &other, FS_WRITE_CHECK, file);
    world_pass(w, 1500);
    assert_true(other.question.is_done);
    world_free(w);
}

static void bytes_wait_for_the_map_of_their_epoch(void **state)
{
    (void)state;
    struct world *w = world_create(16);
    uint8_t block[VFS_BLOCK] = "";
    struct move m = {.io = {.volume = VOLUME,
                            .file = 5,
                            .len = VFS_BLOCK,
                            .epoch = 2,
                            .buf = block,
                            .kind = CLIENT_WRITE,
                            .done = move_on_done}};
    assert_int_equal(root_links(w), 2);
    volume_io_start(w->volumes, &m.io);
    world_pass(w, 100);
    assert_false(m.is_done);
    world_tell(w, GATEWAY);
    world_pass(w, 10);
    assert_true(m.is_done);
    assert_int_equal(m.io.result, 0);
    world_free(w);
}

static void bytes_are_not_cut_off_under_a_write(void **state)
{
    (void)state;
    struct world *w = world_create(17);
    uint64_t file = writers_start(w);
    struct fs_request request = {.op = FS_SETATTR, .file = file, .set_mask = FS_SET_SIZE};
    writer_do(w, &one, FS_WRITE_CHECK, file);
    question_start(w, &question, &request, true);
    world_pass(w, 700);
    assert_false(question.is_done);
    writer_do(w, &one, FS_WRITTEN, file);
    question_wait(w, &question);
    assert_int_equal(question.reply.status, 0);
    assert_int_equal(question.reply.attr.size, 0);
    assert_int_equal(w->epoch, 2);
    world_free(w);
}

static void a_report_that_comes_twice_changes_no_time(void **state)
{
    (void)state;
    struct world *w = world_create(18);
    uint64_t file = writers_start(w);
    struct fs_request request = {.op = FS_SETATTR, .file = file, .set_mask = FS_SET_MTIME};
    writer_do(w, &one, FS_WRITE_CHECK, file);
    writer_do(w, &one, FS_WRITTEN, file);
    assert_int_equal(one.question.reply.attr.size, VFS_BLOCK);
    request.set.mtime_ns = 12345;
    question_start(w, &question, &request, true);
    question_wait(w, &question);
    writer_do(w, &one, FS_WRITTEN, file);
    assert_int_equal(one.question.reply.attr.mtime_ns, 12345);
    one.number++; /* another WRITE under the same name */
    writer_do(w, &one, FS_WRITE_CHECK, file);
    writer_do(w, &one, FS_WRITTEN, file);
    assert_int_not_equal(one.question.reply.attr.mtime_ns, 12345);
    world_free(w);
}

/* By clocks that are not quite the same, and an answer takes a moment. */
static void is_since(struct world *w, uint32_t ms, uint64_t since_ns)
{
    uint64_t elapsed_ms = (gateway_now(w) - since_ns) / NS_PER_MS;

    assert_in_range(ms, elapsed_ms > 1500 ? elapsed_ms - 1500 : 0, elapsed_ms + 1500);
}

static void a_copy_is_known_and_by_which_connection_it_came(void **state)
{
    (void)state;
    struct world *w = world_create(19);
    uint64_t file = writers_start(w);
    world_pass(w, 130000);
    writer_do(w, &other, FS_WRITE_CHECK, file);
    assert_int_equal(other.question.call.copy_ms, UINT32_MAX);
    writer_do(w, &other, FS_WRITTEN, file);
    writer_do(w, &one, FS_WRITE_CHECK, file);
    is_since(w, one.question.call.copy_ms, other.conn_ns);
    writer_do(w, &one, FS_GETATTR, file);

    node_kill(w, 1); /* the next owner knows nothing, and says so */
    w->owner = 2;
    tell_all(w);
    uint64_t killed_ns = gateway_now(w);
    one.number++;
    one.call++;
    writer_do(w, &one, FS_WRITE_CHECK, file);
    is_since(w, one.question.call.known_ms, killed_ns);
    writer_do(w, &one, FS_GETATTR, file);
    world_pass(w, 130000);
    one.number++;
    writer_do(w, &one, FS_WRITE_CHECK, file);
    assert_int_equal(one.question.call.known_ms, UINT32_MAX);
    world_free(w);
}

static void a_copy_that_has_failed_or_was_refused_is_known_too(void **state)
{
    (void)state;
    struct world *w = world_create(19);
    uint64_t file = writers_start(w);
    writer_do(w, &other, FS_WRITE_CHECK, file);
    writer_do(w, &other, FS_NOT_WRITTEN, file);
    writer_do(w, &one, FS_WRITE_CHECK, file);
    is_since(w, one.question.call.copy_ms, other.conn_ns);
    writer_do(w, &one, FS_GETATTR, file);

    one.call = ++other.call;
    one.number = ++other.number;
    writer_ask(w, &other, FS_WRITE_CHECK, file + 1);
    question_wait(w, &other.question);
    assert_int_not_equal(other.question.reply.status, 0);
    writer_do(w, &one, FS_WRITE_CHECK, file);
    is_since(w, one.question.call.copy_ms, other.conn_ns);
    world_free(w);
}

/* It has not heard of the other one, whose WRITEs it cannot know. */
static void who_owns_it_again_has_forgotten_all(void **state)
{
    (void)state;
    struct world *w = world_create(20);
    uint64_t file = writers_start(w);
    world_pass(w, 130000);
    w->owner = 2;
    world_tell(w, 2);
    world_tell(w, GATEWAY);
    writer_do(w, &other, FS_WRITE_CHECK, file);
    writer_do(w, &other, FS_WRITTEN, file);
    w->owner = 1;
    tell_all(w);
    uint64_t told_ns = gateway_now(w);
    writer_do(w, &one, FS_WRITE_CHECK, file);
    is_since(w, one.question.call.known_ms, told_ns);
    world_free(w);
}

/* ---- Ordinary load: WRITEs that all end, and who waits for them ---- */

/* Asks for a range, holds it for hold_ms, reports; again if its epoch was ended meanwhile. */
struct actor {
    struct writer g;
    uint64_t until_ns;
    uint32_t hold_ms, epoch, done;
    enum { ACTOR_IDLE, ACTOR_ASKS, ACTOR_WRITES, ACTOR_REPORTS } state;
};

static void actor_step(struct world *w, struct actor *a, uint64_t file)
{
    const uint64_t now = sim_now(w->sim);
    const struct question *q = &a->g.question;

    if (a->state == ACTOR_IDLE) {
        a->g.number++;
        writer_ask(w, &a->g, FS_WRITE_CHECK, file);
        a->state = ACTOR_ASKS;
    } else if (a->state == ACTOR_ASKS && q->is_done) {
        assert_int_equal(q->call.result, 0);
        a->epoch = (uint32_t)q->call.owner_epoch;
        a->until_ns = now + a->hold_ms * NS_PER_MS;
        a->state = ACTOR_WRITES;
    } else if (a->state == ACTOR_WRITES && w->epoch != a->epoch) {
        a->state = ACTOR_IDLE; /* -EKEYREVOKED: gw/nfs/write.c asks again, under a new number */
    } else if (a->state == ACTOR_WRITES && now >= a->until_ns) {
        writer_ask(w, &a->g, FS_WRITTEN, file);
        a->state = ACTOR_REPORTS;
    } else if (a->state == ACTOR_REPORTS && q->is_done) {
        a->done++;
        a->g.call++;
        a->state = ACTOR_IDLE;
    }
}

static struct actor actors[2];

/* Two clients write to places of their own, each WRITE for 20 ms; a third truncates the file. */
static void who_cuts_a_file_comes_to_its_turn(void **state)
{
    (void)state;
    struct world *w = world_create(21);
    uint64_t file = writers_start(w);
    struct fs_request request = {.op = FS_SETATTR, .file = file, .set_mask = FS_SET_SIZE};
    for (uint32_t i = 0; i < 2; i++) {
        actors[i] = (struct actor){.g = i == 0 ? one : other, .hold_ms = 20};
        actors[i].g.call = 1000 * (i + 1);
        actors[i].g.offset = i * VFS_BLOCK;
    }
    for (uint32_t ms = 0; ms < 50000; ms++) {
        if (ms == 100)
            question_start(w, &question, &request, true);
        if (ms > 100 && question.is_done)
            break;
        actor_step(w, &actors[0], file);
        if (ms > 10)
            actor_step(w, &actors[1], file);
        world_pass(w, 1);
    }
    assert_true(question.is_done);
    world_free(w);
}

/* Disks that are busy. Two gateways, which live, write to one block. */
static void slow_writes_to_the_same_bytes_are_done_one_day(void **state)
{
    (void)state;
    static const struct {
        uint32_t hold_ms, ms, done, epoch;
    } cases[] = {{1500, 60000, 30, 2}, {30000, 200000, 4, 3}};

    for (uint32_t c = 0; c < 2; c++) {
        struct world *w = world_create(22);
        uint64_t file = writers_start(w);
        for (uint32_t i = 0; i < 2; i++) {
            actors[i] = (struct actor){.g = i == 0 ? one : other, .hold_ms = cases[c].hold_ms};
            actors[i].g.call = 1000 * (i + 1);
        }
        for (uint32_t ms = 0; ms < cases[c].ms; ms++) {
            actor_step(w, &actors[0], file);
            actor_step(w, &actors[1], file);
            tell_all(w);
            world_pass(w, 1);
        }
        assert_in_range(actors[0].done + actors[1].done, cases[c].done, UINT32_MAX);
        assert_int_equal(w->epoch, cases[c].epoch);
        world_free(w);
    }
}

/* The first WRITE of each of two gateways, of one call: its client lost the first one's answer. The
 * file was truncated in between. */
static void a_write_through_another_gateway_is_not_the_same_report(void **state)
{
    (void)state;
    struct world *w = world_create(23);
    uint64_t file = writers_start(w);
    struct fs_request request = {.op = FS_SETATTR, .file = file, .set_mask = FS_SET_SIZE};
    writer_do(w, &one, FS_WRITE_CHECK, file);
    writer_do(w, &one, FS_WRITTEN, file);
    question_start(w, &question, &request, true);
    question_wait(w, &question);
    assert_int_equal(question.reply.attr.size, 0);
    writer_do(w, &other, FS_WRITE_CHECK, file);
    writer_do(w, &other, FS_WRITTEN, file);
    assert_int_equal(other.question.reply.attr.size, VFS_BLOCK);
    world_free(w);
}

/* A question comes twice, since a connection broke. The first copy is refused (a cut is being
 * zeroed), and then the second is allowed. */
static void what_is_allowed_is_open(void **state)
{
    (void)state;
    struct writes writes;
    uint8_t bytes[2][512], reply[512];
    const struct fs_request check_ = {.op = FS_WRITE_CHECK, .file = 5, .len = 10, .cookie = 7};
    const struct fs_reply fine = {.status = 0};
    const struct volumes_head head = {.client = 1, .write = 1}, next = {.client = 2, .write = 1};
    struct admit first = {0}, second = {0}, others = {0};
    uint32_t ms[2];
    struct slice request = {bytes[0], fs_request_encode(&check_, bytes[0], 512)};
    struct slice answer = {reply, fs_reply_encode(&fine, reply, sizeof(reply))};

    writes_init(&writes, NS_PER_S);
    assert_null(admit_request(&writes, &head, 1, 1, 2 * NS_PER_S, &request, &first));
    assert_null(admit_request(&writes, &head, 1, 1, 2 * NS_PER_S, &request, &second));
    admit_answer(&writes, &first, -EAGAIN, (struct slice){0}, 2 * NS_PER_S, ms);
    admit_answer(&writes, &second, 0, answer, 2 * NS_PER_S, ms); /* now it writes */
    const struct write *open = admit_request(&writes, &next, 2, 1, 2 * NS_PER_S, &request, &others);
    writes_deinit(&writes);
    assert_non_null(open);
}

/* As bytes_are_not_cut_off_under_a_write(): open() with O_CREAT | O_TRUNC. */
static void create_does_not_cut_under_a_write_either(void **state)
{
    (void)state;
    struct world *w = world_create(24);
    uint64_t file = writers_start(w);
    struct fs_request request = {
        .op = FS_CREATE, .file = FS_ROOT, .name = {"one", 3}, .set_mask = FS_SET_SIZE};
    writer_do(w, &one, FS_WRITE_CHECK, file);
    writer_do(w, &one, FS_WRITTEN, file);
    one.number++;
    writer_do(w, &one, FS_WRITE_CHECK, file);
    question_start(w, &question, &request, true);
    world_pass(w, 700);
    assert_false(question.is_done);
    writer_do(w, &one, FS_WRITTEN, file);
    question_wait(w, &question);
    assert_int_equal(question.reply.status, 0);
    assert_int_equal(question.reply.attr.file, file);
    assert_int_equal(question.reply.attr.size, 0);
    assert_int_equal(w->epoch, 2);
    one.number++;
    writer_do(w, &one, FS_WRITE_CHECK, file); /* the cut has let go of the file */
    world_free(w);
}

/* The gateway's node lives; its only disk is being replaced. WRITEs take 20 ms. */
static void gateway_without_disks_is_not_dead(void **state)
{
    (void)state;
    struct world *w = world_create(26);
    uint64_t file = writers_start(w);
    w->gateway_lost_its_disk = true;
    tell_all(w);
    for (uint32_t i = 0; i < 2; i++) {
        actors[i] = (struct actor){.g = i == 0 ? one : other, .hold_ms = 20};
        actors[i].g.call = 1000 * (i + 1);
    }
    for (uint32_t ms = 0; ms < 10000; ms++) {
        actor_step(w, &actors[0], file);
        actor_step(w, &actors[1], file);
        tell_all(w);
        world_pass(w, 1);
    }
    assert_int_equal(w->epoch, 2);
    world_free(w);
}

/* Nothing is slow or dead: two hosts write to one block for 30 s, 20 ms each time. */
static void two_gateways_take_turns(void **state)
{
    (void)state;
    struct world *w = world_create(27);
    uint64_t file = writers_start(w);
    for (uint32_t i = 0; i < 2; i++) {
        actors[i] = (struct actor){.g = i == 0 ? one : other, .hold_ms = 20};
        actors[i].g.call = 1000 * (i + 1);
    }
    for (uint32_t ms = 0; ms < 30000; ms++) {
        actor_step(w, &actors[0], file);
        actor_step(w, &actors[1], file);
        world_pass(w, 1);
    }
    assert_true(actors[0].done * 10 > actors[1].done && actors[1].done * 10 > actors[0].done);
    world_free(w);
}

/* Two hosts write 4 KiB each, for 20 ms; through a third gateway comes one WRITE to both blocks. */
static void a_large_write_comes_to_its_turn(void **state)
{
    (void)state;
    struct world *w = world_create(28);
    uint64_t file = writers_start(w);
    static struct writer large;
    large = other;
    large.number = 1u << 30;
    large.call = 1;
    large.len = 2 * VFS_BLOCK;
    for (uint32_t i = 0; i < 2; i++) {
        actors[i] = (struct actor){.g = i == 0 ? one : other, .hold_ms = 20};
        actors[i].g.call = 1000 * (i + 1);
        actors[i].g.offset = i * VFS_BLOCK;
    }
    for (uint32_t ms = 0; ms < 50000 && (ms <= 100 || !large.question.is_done); ms++) {
        if (ms == 100)
            writer_ask(w, &large, FS_WRITE_CHECK, file);
        actor_step(w, &actors[0], file);
        if (ms > 10)
            actor_step(w, &actors[1], file);
        world_pass(w, 1);
    }
    assert_true(large.question.is_done);
    world_free(w);
}

/* One disk has hung in the middle of a WRITE for 15 s. Its client, or another, writes there too.
 * The database is on other disks. */
static void a_disk_that_hangs_does_not_stop_the_volume(void **state)
{
    (void)state;
    struct world *w = world_create(29);
    uint64_t file = writers_start(w);
    uint64_t longest_ms = 0;
    w->disk_hangs = true;
    writer_do(w, &one, FS_WRITE_CHECK, file);
    writer_ask(w, &other, FS_WRITE_CHECK, file);
    for (uint64_t began = sim_now(w->sim); sim_now(w->sim) < began + 15 * NS_PER_S;) {
        uint64_t asked = sim_now(w->sim);
        look_up(w, "one");
        while (!question.is_done) {
            w->disk_hangs = sim_now(w->sim) < began + 15 * NS_PER_S;
            world_pass(w, 10);
        }
        uint64_t ms = (sim_now(w->sim) - asked) / NS_PER_MS;
        longest_ms = ms > longest_ms ? ms : longest_ms;
        world_pass(w, 100);
    }
    assert_in_range(longest_ms, 0, 1000);
    world_free(w);
}

/* ---- Everything at once ---- */

enum { SEEDS = 30, CALLERS = 6, FOLDERS = 200, TROUBLES = 2000 };

/* What happens to those who serve, and who hears of it. */
static void trouble(struct world *w)
{
    struct prng *p = sim_prng(w->sim);
    uint32_t node = 1 + (uint32_t)prng_below(p, 2);
    struct client *c = &w->parties[node];

    if (prng_chance(p, 1, 20))
        w->owner = node;
    if (prng_chance(p, 1, 10))
        w->lost_answers++;
    if (prng_chance(p, 1, 40)) {
        node_kill(w, node);
        party_start(w, node);
    }
    if (prng_chance(p, 1, 20))
        c->is_cut = !c->is_cut;
    for (uint32_t i = 0; i < PARTIES; i++) {
        if (prng_chance(p, 1, 10))
            world_tell(w, i);
    }
}

/* Everybody reaches the OSDs, and hears of the newest state. */
static void peace(struct world *w)
{
    w->lost_answers = 0;
    for (uint32_t i = 0; i < PARTIES; i++) {
        w->parties[i].is_cut = false;
        world_tell(w, i);
    }
}

static void start_folder(struct world *w, struct question *q, uint32_t number)
{
    char name[16];
    struct fs_request request = {.op = FS_MKDIR, .file = FS_ROOT, .name = {name, 0}};

    request.name.len = (size_t)snprintf(name, sizeof(name), "%u", number);
    question_start(w, q, &request, true);
}

/* Whether there is no question, or it has been answered well. */
static bool is_answered(const struct question *q)
{
    if (q->is_done) {
        assert_int_equal(q->call.result, 0);
        assert_int_equal(q->reply.status, 0); /* done twice, it would be there already */
    }
    return q->is_done;
}

static void make_folders(struct world *w, struct question callers[CALLERS])
{
    uint32_t started = 0, answered = 0;

    for (uint32_t i = 0; i < CALLERS; i++)
        start_folder(w, &callers[i], started++);
    for (uint32_t turn = 0; answered < FOLDERS; turn++) {
        if (turn < TROUBLES)
            trouble(w);
        else
            peace(w);
        world_pass(w, 5);
        answered = started;
        for (uint32_t i = 0; i < CALLERS; i++) {
            if (!is_answered(&callers[i]))
                answered--;
            else if (started < FOLDERS)
                start_folder(w, &callers[i], started++);
        }
    }
}

static void each_call_is_done_once_whoever_owns_the_volume(void **state)
{
    struct question *callers = mem_zalloc(CALLERS * sizeof(*callers));
    uint32_t owners = 0;

    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct world *w = world_create(seed);
        make_folders(w, callers);
        peace(w);
        world_pass(w, 10); /* a fence that was under way makes another map */
        peace(w);
        owners += w->epoch;
        assert_int_equal(root_links(w), 2 + FOLDERS);
        world_free(w);
    }
    free(callers);
    assert_true(owners > 5 * SEEDS);
}

static void a_copy_is_known_also_by_a_connection_of_fifty_days(void **state)
{
    (void)state;
    struct world *w = world_create(19);
    uint64_t file = writers_start(w);
    world_pass(w, 130000);
    other.conn_ns = gateway_now(w) - 50ull * 86400 * NS_PER_S;
    writer_do(w, &other, FS_WRITE_CHECK, file);
    writer_do(w, &other, FS_WRITTEN, file);
    writer_do(w, &one, FS_WRITE_CHECK, file);
    assert_int_equal(one.question.call.copy_ms, UINT32_MAX - 1);
    world_free(w);
}

/* ---- Leases, inline files, checks ---- */

static struct world *world_create_at(uint32_t level)
{
    struct world *w = world_create(1);

    w->level = level;
    tell_all(w);
    return w;
}

static void look_ups_share_one_read(void **state)
{
    (void)state;
    struct world *w = world_create_at(META_LEVEL_LAST);
    assert_int_equal(make_folder(w, "one"), 0);
    world_pass(w, 100);
    w->reads = 0;
    for (int i = 0; i < 20; i++)
        assert_int_equal(root_links(w), 3);
    assert_int_equal(w->reads, 1);
    world_free(w);
}

static void the_lease_does_not_serve_a_gateway_whose_map_is_in_doubt(void **state)
{
    (void)state;
    for (uint32_t level = META_LEVEL_FRESH_READS - 1; level <= META_LEVEL_FRESH_READS; level++) {
        struct world *w = world_create_at(level);
        assert_int_equal(make_folder(w, "one"), 0);
        world_pass(w, 100);
        w->parties[GATEWAY].meta.map_doubt_ns = 1;
        w->reads = 0;
        for (int i = 0; i < 20; i++)
            assert_int_equal(root_links(w), 3);
        assert_int_equal(w->reads, level == META_LEVEL_FRESH_READS ? 20 : 1);
        world_free(w);
    }
}

static void a_lease_ends_before_the_next_owner_serves(void **state)
{
    (void)state;
    struct world *w = world_create_at(META_LEVEL_LAST);
    assert_int_equal(root_links(w), 2);
    w->owner = 2;
    world_tell(w, 2);
    world_tell(w, GATEWAY);
    assert_int_equal(make_folder(w, "new"), 0);
    w->parties[GATEWAY].volume.owner = 1;
    look_up(w, "new");
    world_pass(w, 200);
    world_tell(w, GATEWAY);
    question_wait(w, &question);
    assert_int_equal(question.reply.status, 0);
    world_free(w);
}

static void writer_begin(struct world *w, struct writer *g, uint64_t file, const char *bytes)
{
    g->number++;
    g->bytes = bytes;
    g->len = bytes != NULL ? (uint32_t)strlen(bytes) : 0;
    writer_do(w, g, FS_WRITE_CHECK, file);
    assert_int_equal(g->question.reply.wants_bytes, bytes != NULL);
    g->cuts = g->question.reply.cuts;
    g->epoch = (uint32_t)g->question.call.owner_epoch;
}

static int writer_report(struct world *w, struct writer *g, uint64_t file)
{
    writer_ask(w, g, FS_WRITTEN, file);
    question_wait(w, &g->question);
    return g->question.reply.status;
}

static void late_inline_bytes_undo_nothing(void **state)
{
    (void)state;
    struct world *w = world_create_at(META_LEVEL_LAST);
    const uint64_t file = writers_start(w);
    writer_begin(w, &one, file, "1st");
    assert_int_equal(writer_report(w, &one, file), 0);
    writer_begin(w, &one, file, "old");
    w->gateways_end = -ETIMEDOUT;
    writer_begin(w, &other, file, "new");
    assert_int_equal(writer_report(w, &other, file), 0);
    assert_int_equal(writer_report(w, &one, file), -EAGAIN);
    writer_do(w, &one, FS_WRITE_CHECK, file); /* a late copy of its question opens it again */
    assert_int_equal(writer_report(w, &one, file), -EAGAIN);
    question_start(w, &question,
                   &(struct fs_request){.op = FS_READ_CHECK, .file = file, .plus = true}, false);
    question_wait(w, &question);
    assert_int_equal(question.reply.text.len, 3);
    assert_memory_equal(question.reply.text.base, "new", 3);
    world_free(w);
}

static void a_write_that_a_spill_may_have_wiped_is_done_again(void **state)
{
    (void)state;
    struct world *w = world_create_at(META_LEVEL_LAST);
    const uint64_t file = writers_start(w);
    other.gateway = one.gateway;
    other.number = 100;
    other.offset = 100;
    writer_begin(w, &other, file, NULL);
    writer_begin(w, &one, file, "head");
    assert_int_equal(writer_report(w, &one, file), 0);
    one.offset = 1 << 20;
    writer_begin(w, &one, file, NULL);
    assert_string_equal((const char *)world_block(w, file, 0), "head");
    assert_int_equal(writer_report(w, &other, file), -EAGAIN);
    world_free(w);
}

/* The file has "head" inline. The other gateway's WRITE has begun its spill, to a PG that hangs. */
static uint64_t spill_hangs(struct world *w)
{
    const uint64_t file = writers_start(w);

    writer_begin(w, &one, file, "head");
    assert_int_equal(writer_report(w, &one, file), 0);
    writer_begin(w, &one, file, "late");
    w->outage = (struct outage){.file = file};
    other.offset = 8;
    other.call++;
    writer_ask(w, &other, FS_WRITE_CHECK, file);
    world_pass(w, 300);
    assert_false(other.question.is_done);
    return file;
}

static struct slice inline_bytes(struct world *w, uint64_t file)
{
    question_start(w, &question,
                   &(struct fs_request){.op = FS_READ_CHECK, .file = file, .plus = true}, false);
    question_wait(w, &question);
    return question.reply.text;
}

static void a_spill_that_hangs_holds_only_the_writers_of_its_file(void **state)
{
    (void)state;
    struct world *w = world_create_at(META_LEVEL_LAST);
    const uint64_t file = spill_hangs(w), began_ns = gateway_now(w);
    assert_int_equal(make_folder(w, "meanwhile"), 0);
    assert_memory_equal(inline_bytes(w, file).base, "head", 4);
    assert_in_range(gateway_now(w) - began_ns, 0, 50 * NS_PER_MS);
    writer_ask(w, &one, FS_WRITTEN, file);
    world_pass(w, 3000);
    assert_false(one.question.is_done);

    w->outage.file = 0;
    writer_wait(w, &other);
    question_wait(w, &one.question);
    assert_int_equal(one.question.reply.status, -EAGAIN);
    assert_int_equal(inline_bytes(w, file).len, 0);
    assert_string_equal((const char *)world_block(w, file, 0), "head");
    world_free(w);
}

/* Its block would land after the zeros, or on the file's next data. */
static void a_file_is_neither_truncated_nor_freed_during_its_spill(void **state)
{
    (void)state;
    struct world *w = world_create_at(META_LEVEL_LAST);
    const uint64_t file = writers_start(w);
    writer_begin(w, &one, file, "head");
    assert_int_equal(writer_report(w, &one, file), 0);
    w->outage = (struct outage){.file = file, .spares_zeros = true};
    struct fs_request resize = {.op = FS_SETATTR, .file = file, .set_mask = FS_SET_SIZE};
    resize.set.size = 1 << 20;
    question_prepare(w, &one.question,
                     fs_request_encode(&resize, one.question.request, FS_REQUEST_MAX), true);
    one.question.call.deadline_ns = gateway_now(w) + 300 * NS_PER_MS; /* then it gives up */
    volume_call_start(w->volumes, &one.question.call);
    question_wait(w, &one.question);

    resize.set.size = 0;
    question_start(w, &other.question, &resize, true);
    world_pass(w, 3000);
    assert_false(other.question.is_done);
    question_start(w, &question,
                   &(struct fs_request){.op = FS_REMOVE, .file = FS_ROOT, .name = {"one", 3}},
                   true);
    question_wait(w, &question);
    assert_int_equal(question.reply.status, 0);
    world_pass(w, 5000);
    assert_int_equal(w->freed_bytes, 0);
    w->outage.file = 0;
    world_pass(w, 5000);
    assert_int_equal(w->freed_bytes, VFS_BLOCK);
    world_free(w);
}

/* The last owner lives on, and its write is still under way. A READ without `plus` needs the block. */
static void a_spill_of_the_last_owner_lands_on_nothing_newer(void **state)
{
    (void)state;
    struct world *w = world_create_at(META_LEVEL_LAST);
    const uint64_t file = writers_start(w);
    writer_begin(w, &one, file, "head");
    assert_int_equal(writer_report(w, &one, file), 0);
    w->outage = (struct outage){.file = file};
    question_start(w, &question, &(struct fs_request){.op = FS_READ_CHECK, .file = file}, false);
    world_pass(w, 300);
    w->parties[1].is_cut = true;
    w->outage.file = 0;
    w->owner = 2;
    tell_all(w);
    question_wait(w, &question);
    assert_string_equal((const char *)world_block(w, file, 0), "head");
    memcpy(world_block(w, file, 0), "new!", 4);
    w->parties[1].is_cut = false;
    world_pass(w, 3000);
    assert_string_equal((const char *)world_block(w, file, 0), "new!");
    world_free(w);
}

static void a_spill_without_space_fails_only_the_write_that_needed_it(void **state)
{
    (void)state;
    struct world *w = world_create_at(META_LEVEL_LAST);
    const uint64_t file = spill_hangs(w);
    writer_ask(w, &one, FS_WRITTEN, file);
    w->has_no_room_for_files = true;
    w->outage.file = 0;
    question_wait(w, &other.question);
    assert_int_equal(other.question.reply.status, -ENOSPC);
    question_wait(w, &one.question);
    assert_int_equal(one.question.reply.status, 0);
    assert_memory_equal(inline_bytes(w, file).base, "late", 4);
    world_free(w);
}

/* The volume is full for a while, so its cleaning rests, and does not collect the failed spill. */
static void a_spill_that_failed_long_ago_fails_no_later_write(void **state)
{
    (void)state;
    struct world *w = world_create_at(META_LEVEL_LAST);
    assert_int_equal(make_folder(w, "old"), 0);
    w->has_no_room = true;
    for (const uint32_t epoch = w->epoch; w->epoch == epoch;)
        world_pass(w, 1000); /* until a recorded reply is due for deletion */
    w->has_no_room = false;
    const uint64_t file = writers_start(w);
    writer_begin(w, &one, file, "head");
    assert_int_equal(writer_report(w, &one, file), 0);

    w->outage = (struct outage){.file = file};
    const struct fs_request write = {.op = FS_WRITE_CHECK, .file = file, .len = 2 * VFS_BLOCK};
    question_prepare(w, &one.question,
                     fs_request_encode(&write, one.question.request, FS_REQUEST_MAX), false);
    one.question.call.deadline_ns = gateway_now(w) + 300 * NS_PER_MS; /* then it gives up */
    volume_call_start(w->volumes, &one.question.call);
    question_wait(w, &one.question);
    w->has_no_room_for_files = true;
    w->outage.file = 0;
    world_pass(w, 1000);
    w->has_no_room_for_files = false;
    world_pass(w, 5000);

    question_start(w, &question, &write, false);
    question_wait(w, &question);
    assert_int_equal(question.reply.status, 0);
    assert_string_equal((const char *)world_block(w, file, 0), "head");
    world_free(w);
}

static void fill_root(struct world *w, uint32_t first, uint32_t count)
{
    char name[128];

    for (uint32_t i = first; i < first + count; i++) {
        snprintf(name, sizeof(name), "%0100u", i * 2654435761U);
        assert_int_equal(make_folder(w, name), 0);
    }
}

/* The check hangs before it has read the WAL, and then among the pages. */
static void a_check_sees_one_moment_and_stops_nobody(void **state)
{
    enum { NAMES = 300 }; /* more than one checkpoint */
    const uint64_t places[] = {1, (1025 << 20) + 30 * VFS_BLOCK};
    struct question *checking = &one.question;

    (void)state;
    struct world *w = world_create_at(META_LEVEL_LAST);
    fill_root(w, 0, NAMES);
    for (uint32_t i = 1; i <= COUNT_OF(places); i++) {
        w->hangs_from = places[i - 1];
        question_start(w, checking, &(struct fs_request){.op = FS_CHECK, .file = FS_ROOT}, false);
        world_pass(w, 100);
        fill_root(w, i * NAMES, NAMES);
        assert_false(checking->is_done);
        w->hangs_from = UINT64_MAX;
        question_wait(w, checking);
        assert_true(checking->call.result == 0 && checking->reply.status == 0);
        assert_int_equal(checking->reply.text.len, 0);
        assert_int_equal(checking->reply.files_total, 1 + i * NAMES);
    }
    world_free(w);
}

/* The disks hang for its first `slow_ms`. Returns the number of files, or -errno. */
static int check_one_step(struct world *w, uint64_t id, uint64_t slow_ms)
{
    const struct fs_request request = {.op = FS_CHECK, .file = FS_ROOT};
    struct question *q = &one.question;

    question_prepare(w, q, fs_request_encode(&request, q->request, sizeof(q->request)), false);
    q->call.id = id;
    q->call.slow = true;
    volume_call_start(w->volumes, &q->call);
    w->hangs_from = 1;
    world_pass(w, slow_ms);
    w->hangs_from = UINT64_MAX;
    question_wait(w, q);
    if (q->call.result < 0)
        return q->call.result;
    assert_true(q->reply.status == 0 && q->reply.text.len == 0);
    return (int)q->reply.files_total;
}

static void a_long_check_runs_in_steps_while_it_is_wanted(void **state)
{
    enum { NAMES = 1000, SLOW_MS = 1500 };

    (void)state;
    struct world *w = world_create_at(META_LEVEL_LAST);
    fill_root(w, 1, NAMES - 1);
    assert_int_equal(check_one_step(w, 0, SLOW_MS), NAMES); /* as release 0.2 asks */
    assert_int_equal(check_one_step(w, 1, SLOW_MS), -EINPROGRESS);
    assert_int_equal(make_folder(w, "between two steps"), 0);
    world_pass(w, 5000);
    assert_int_equal(check_one_step(w, 1, 0), NAMES);

    assert_int_equal(check_one_step(w, 2, SLOW_MS), -EINPROGRESS);
    assert_int_equal(make_folder(w, "after it was abandoned"), 0);
    assert_int_equal(check_one_step(w, 3, 0), NAMES + 2);

    assert_int_equal(check_one_step(w, 4, SLOW_MS), -EINPROGRESS);
    node_kill(w, 1);
    w->owner = 2;
    tell_all(w);
    assert_int_equal(check_one_step(w, 4, 0), NAMES + 2);
    world_free(w);
}

static void busy_volumes_get_more_of_the_cache(void **state)
{
    const uint64_t total = 800 << 20;
    struct cache_budget budget = {0};
    struct cache_share shares[4];

    (void)state;
    for (size_t i = 0; i < COUNT_OF(shares); i++)
        cache_share_init(&shares[i], &budget);
    shares[0].used_ns = shares[1].used_ns = 1;
    assert_int_equal(cache_share_update(&shares[0], total, 1), 500 << 20);
    assert_int_equal(cache_share_update(&shares[1], total, 1), 300 << 20);
    assert_int_equal(cache_share_update(&shares[1], total, 2 * NS_PER_S * CACHE_BUSY_S), 100 << 20);
    for (size_t i = 1; i < COUNT_OF(shares); i++)
        cache_share_deinit(&shares[i]);
    assert_int_equal(cache_share_update(&shares[0], total, 1), total);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(look_ups_share_one_read),
        cmocka_unit_test(the_lease_does_not_serve_a_gateway_whose_map_is_in_doubt),
        cmocka_unit_test(a_lease_ends_before_the_next_owner_serves),
        cmocka_unit_test(late_inline_bytes_undo_nothing),
        cmocka_unit_test(a_write_that_a_spill_may_have_wiped_is_done_again),
        cmocka_unit_test(a_spill_that_hangs_holds_only_the_writers_of_its_file),
        cmocka_unit_test(a_file_is_neither_truncated_nor_freed_during_its_spill),
        cmocka_unit_test(a_spill_of_the_last_owner_lands_on_nothing_newer),
        cmocka_unit_test(a_spill_without_space_fails_only_the_write_that_needed_it),
        cmocka_unit_test(a_spill_that_failed_long_ago_fails_no_later_write),
        cmocka_unit_test(a_check_sees_one_moment_and_stops_nobody),
        cmocka_unit_test(a_long_check_runs_in_steps_while_it_is_wanted),
        cmocka_unit_test(busy_volumes_get_more_of_the_cache),
        cmocka_unit_test(the_next_owner_has_what_the_last_one_answered),
        cmocka_unit_test(a_lost_answer_is_given_again),
        cmocka_unit_test(buckets_are_handed_over_as_files_are),
        cmocka_unit_test(what_comes_late_undoes_nothing_newer),
        cmocka_unit_test(who_asks_for_little_does_not_wait_for_all_long_requests),
        cmocka_unit_test(a_long_request_that_is_asked_again_keeps_its_place),
        cmocka_unit_test(a_volume_that_stalls_holds_only_its_share),
        cmocka_unit_test(the_next_owner_gives_a_lost_answer_too),
        cmocka_unit_test(an_owner_with_an_old_map_answers_nothing),
        cmocka_unit_test(an_owner_whose_epoch_has_ended_begins_again),
        cmocka_unit_test(an_owner_that_reaches_no_osd_answers_nothing),
        cmocka_unit_test(a_volume_without_room_to_clean_is_read_all_the_same),
        cmocka_unit_test(nobody_waits_for_who_is_no_more_the_owner),
        cmocka_unit_test(a_database_that_is_broken_is_not_opened_all_the_time),
        cmocka_unit_test(who_is_not_the_owner_says_so),
        cmocka_unit_test(a_volume_that_is_gone_is_no_more_asked_for),
        cmocka_unit_test(without_an_owner_a_call_ends_at_its_deadline),
        cmocka_unit_test(who_finishes_answers_what_he_has_and_takes_no_more),
        cmocka_unit_test(bytes_that_were_cut_off_are_zeroed_soon),
        cmocka_unit_test(bytes_go_under_the_epoch_that_the_gateway_knows),
        cmocka_unit_test(who_writes_to_the_same_bytes_waits),
        cmocka_unit_test(a_write_that_does_not_end_loses_its_epoch),
        cmocka_unit_test(a_dead_gateway_is_not_waited_for),
        cmocka_unit_test(a_gateway_where_nobody_listens_is_dead),
        cmocka_unit_test(a_gateway_that_was_refused_once_lives_when_it_answers),
        cmocka_unit_test(a_write_of_an_epoch_that_a_conversion_has_ended_is_in_nobodys_way),
        cmocka_unit_test(bytes_wait_for_the_map_of_their_epoch),
        cmocka_unit_test(bytes_are_not_cut_off_under_a_write),
        cmocka_unit_test(a_report_that_comes_twice_changes_no_time),
        cmocka_unit_test(a_copy_is_known_and_by_which_connection_it_came),
        cmocka_unit_test(a_copy_that_has_failed_or_was_refused_is_known_too),
        cmocka_unit_test(who_owns_it_again_has_forgotten_all),
        cmocka_unit_test(who_cuts_a_file_comes_to_its_turn),
        cmocka_unit_test(slow_writes_to_the_same_bytes_are_done_one_day),
        cmocka_unit_test(a_write_through_another_gateway_is_not_the_same_report),
        cmocka_unit_test(what_is_allowed_is_open),
        cmocka_unit_test(create_does_not_cut_under_a_write_either),
        cmocka_unit_test(gateway_without_disks_is_not_dead),
        cmocka_unit_test(two_gateways_take_turns),
        cmocka_unit_test(a_large_write_comes_to_its_turn),
        cmocka_unit_test(a_disk_that_hangs_does_not_stop_the_volume),
        cmocka_unit_test(each_call_is_done_once_whoever_owns_the_volume),
        cmocka_unit_test(a_copy_is_known_also_by_a_connection_of_fifty_days),
    };
    int failed = cmocka_run_group_tests_name("one loop", tests, NULL, NULL);

    world_lends = true;
    return failed + cmocka_run_group_tests_name("the volume is on another loop", tests, NULL, NULL);
}
