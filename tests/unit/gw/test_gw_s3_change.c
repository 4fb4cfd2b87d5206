/* Tickets of changes, as gateways draw and name them: gw/s3/backend/change.c and gw/s3/backend/volumes.c, before an
 * owner that is the test's. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "gw/s3/internal.h"
#include "io/sim/sim.h"
#include "volume/ticket.h"

struct client { /* nobody looks at its map */
    int unused;
};

const struct map *client_map(struct client *c)
{
    (void)c;
    return NULL;
}

const struct map *client_map_since_start(struct client *c)
{
    (void)c;
    return NULL;
}

void volume_io_start(struct volumes *v, struct volume_io *io)
{
    (void)v;
    (void)io;
    fail();
}

void volume_io_cancel(struct volume_io *io)
{
    (void)io;
    fail();
}

void volume_call_cancel(struct volume_call *c)
{
    (void)c;
    fail();
}

static struct volume_call *asked; /* and not answered yet */

void volume_call_start(struct volumes *v, struct volume_call *c)
{
    (void)v;
    assert_null(asked);
    assert_int_equal(c->request.len, 0);
    asked = c;
}

static void answer(int result, uint64_t number)
{
    struct volume_call *c = asked;

    assert_non_null(c);
    asked = NULL;
    c->result = result;
    c->reply_len = result == 0 ? 8 : 0;
    put_u64(c->reply, number);
    c->done(c);
}

static time_t suspended_s;

/* In place of the C library's: the host was suspended for a while. */
int clock_gettime(clockid_t clock, struct timespec *now)
{
    int result = (int)syscall(SYS_clock_gettime, clock, now);

    if (clock != CLOCK_MONOTONIC)
        now->tv_sec += suspended_s;
    return result;
}

struct world {
    struct sim *sim;
    struct s3_volumes_backend backend;
    struct s3_ticket tickets[4];
    uint32_t drawn;
};

static struct world *current;

static void on_ticket(struct s3_ticket *t)
{
    (void)t;
    current->drawn++;
}

static struct world *world_create(void)
{
    struct world *w = calloc(1, sizeof(*w));

    assert_non_null(w);
    current = w;
    w->sim = sim_create(&(struct sim_config){.seed = 1});
    struct loop *loop = sim_loop_create(sim_host_create(w->sim, 1));
    static const struct keys keys;
    s3_volumes_backend_init(&w->backend, loop, NULL, NULL, NULL, &keys);
    return w;
}

static void world_free(struct world *w)
{
    assert_null(asked);
    loop_destroy(w->backend.loop);
    sim_destroy(w->sim);
    free(w);
}

static void draw(struct world *w, uint32_t i, uint64_t volume)
{
    w->tickets[i] = (struct s3_ticket){.volume = volume, .done = on_ticket};
    w->backend.base.draw(&w->backend.base, &w->tickets[i]);
}

/* Who came when it was under way may have begun after it was answered. */
static void one_question_draws_for_all_who_came_before_it(void **state)
{
    (void)state;
    struct world *w = world_create();
    for (uint32_t i = 0; i < 3; i++)
        draw(w, i, 7);
    assert_int_equal(asked->ticket, 1);
    answer(0, 100);
    assert_int_equal(w->drawn, 1);
    assert_int_equal(w->tickets[0].number, 100);
    assert_int_equal(asked->ticket, 2);
    answer(0, 150);
    assert_int_equal(w->tickets[1].number, 150);
    assert_int_equal(w->tickets[2].number, 151);
    draw(w, 3, 7);
    assert_int_equal(w->tickets[3].before, 151);
    answer(0, 160);
    world_free(w);
}

static void each_volume_has_tickets_of_its_own(void **state)
{
    (void)state;
    struct world *w = world_create();
    draw(w, 2, 8);
    struct volume_call *hanging = asked; /* it delays no other volume */
    asked = NULL;
    draw(w, 0, 7);
    draw(w, 1, 7);
    draw(w, 3, 7);
    answer(0, 100);
    assert_int_equal(asked->volume, 7);
    assert_int_equal(asked->ticket, 2);
    answer(0, 101);
    assert_int_equal(w->tickets[3].number, 102);
    asked = hanging;
    assert_int_equal(asked->volume, 8);
    answer(0, 5);
    assert_int_equal(w->tickets[2].number, 5);
    world_free(w);
}

static void an_older_owner_has_none(void **state)
{
    (void)state;
    struct world *w = world_create();
    draw(w, 0, 7);
    answer(-EPROTO, 0);
    assert_int_equal(w->tickets[0].result, 0);
    assert_int_equal(w->tickets[0].number, 0);
    world_free(w);
}

/* Its host lost power, and nobody hears of that for seconds. */
static void an_owner_that_is_silent_is_asked_again_soon(void **state)
{
    (void)state;
    struct world *w = world_create();
    const uint64_t began = loop_now(w->backend.loop);
    for (uint32_t i = 0; i < 3; i++) {
        draw(w, i, 7);
        assert_in_range(asked->deadline_ns - began, 1, NS_PER_S);
    }
    answer(-ETIMEDOUT, 0);
    assert_int_equal(w->drawn, 0);
    assert_int_equal(asked->ticket, 3); /* also for who came meanwhile */
    answer(0, 100);
    assert_int_equal(w->drawn, 3);
    for (uint32_t i = 0; i < 3; i++)
        assert_int_equal(w->tickets[i].number, 100 + i);
    world_free(w);
}

static void without_an_owner_a_change_does_not_go(void **state)
{
    (void)state;
    struct world *w = world_create();
    draw(w, 0, 7);
    sim_run_until(w->sim, sim_now(w->sim) + 50 * NS_PER_S);
    draw(w, 1, 7);
    sim_run_until(w->sim, sim_now(w->sim) + 20 * NS_PER_S);
    answer(-ETIMEDOUT, 0);
    assert_int_equal(w->drawn, 1);
    assert_int_equal(w->tickets[0].result, -EAGAIN);
    answer(0, 100);
    assert_int_equal(w->tickets[1].result, 0);
    assert_int_equal(w->tickets[1].number, 100);
    world_free(w);
}

static void a_ticket_that_came_late_does_not_say_when_the_client_asked(void **state)
{
    static struct s3_request request;
    struct s3_request *r = &request;

    (void)state;
    r->change.ticket.number = 9;
    r->change.ticket.before = 5;
    r->change.heard_ms = 10000;
    r->change.drawn_ms = 10001;
    assert_int_equal(s3_change_ticket(r), 9);
    r->change.drawn_ms = 20000;
    assert_true(s3_change_ticket(r) == (5 | TICKET_AT_LEAST));
    r->change.heard_ms = 30000; /* his upload went on */
    assert_int_equal(s3_change_ticket(r), 9);
}

static void connect_to_us(int fds[2])
{
    struct sockaddr_in addr = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t len = sizeof(addr);
    int listener = socket(AF_INET, SOCK_STREAM, 0);

    assert_return_code(bind(listener, (struct sockaddr *)&addr, len), errno);
    assert_return_code(listen(listener, 1), errno);
    assert_return_code(getsockname(listener, (struct sockaddr *)&addr, &len), errno);
    fds[0] = socket(AF_INET, SOCK_STREAM, 0);
    assert_return_code(connect(fds[0], (struct sockaddr *)&addr, len), errno);
    fds[1] = accept(listener, NULL, NULL);
    assert_return_code(fds[1], errno);
    close(listener);
}

/* He sends nothing while he waits for a new owner of the buckets. */
static void a_client_whose_host_answers_is_there(void **state)
{
    static struct s3_request request;
    struct s3_request *r = &request;
    int fds[2];

    (void)state;
    connect_to_us(fds);
    r->fd = fds[1];
    r->change.suspended_ms = s3_suspended_ms();
    const uint64_t now_ms = s3_clock_ms();
    assert_in_range(s3_change_probed_ms(r), now_ms - 1000, now_ms + 1000);
    r->change.ticket.number = 9;
    r->change.ticket.before = 5;
    r->change.heard_ms = now_ms - 10000;
    r->change.drawn_ms = now_ms;
    r->change.probed_ms = s3_change_probed_ms(r);
    assert_int_equal(s3_change_ticket(r), 9);
    suspended_s = 600; /* the kernel did not count that time */
    assert_int_equal(s3_change_probed_ms(r), 0);
    suspended_s = 0;
    close(fds[0]);
    close(fds[1]);
}

/* He may have gone on elsewhere: no new ticket makes his change the newest. */
static void who_was_silent_for_long_gets_no_new_ticket(void **state)
{
    static struct s3_request request; /* without a server: nothing can be sent */

    (void)state;
    request.fd = -1;
    request.meta.reply.status = -EBUSY;
    request.change.heard_ms = s3_clock_ms() - 10000;
    assert_false(s3_change_again(&request));
}

/* Owners count the ages of what was deleted by a clock that goes on. */
static void the_clock_goes_on_while_the_host_is_suspended(void **state)
{
    (void)state;
    uint64_t before_ms = s3_clock_ms();
    suspended_s = 600;
    uint64_t passed_ms = s3_clock_ms() - before_ms;
    suspended_s = 0;
    assert_in_range(passed_ms, 600 * 1000, 700 * 1000);
}

static void read_slowly(struct s3_backend *b, struct volume_io *io)
{
    (void)b;
    suspended_s += (time_t)io->len;
    io->result = 0;
    io->done(io);
}

static void a_read_that_outlasts_garbage_is_not_believed(void **state)
{
    static struct s3_backend backend = {.submit = read_slowly};
    static struct s3_server server;
    static struct s3_carrier carrier = {.backend = &backend};
    static struct s3_request request = {.server = &server, .carrier = &carrier, .busy = 1};
    struct s3_piece *piece = &request.pieces[0];
    struct world *w = world_create();

    (void)state;
    carrier.loop = w->backend.loop;
    piece->request = &request;
    piece->named_ms = s3_clock_ms();
    piece->len = BUCKET_GARBAGE_S / 2; /* seconds */
    for (uint32_t i = 0; i < 2; i++) {
        s3_piece_move(piece, CLIENT_READ);
        sim_run_until(w->sim, sim_now(w->sim) + NS_PER_MS);
        assert_int_equal(piece->result, i == 0 ? 0 : -ESTALE);
    }
    world_free(w);
}

static struct s3_meta *renewal;

static void take_renewal(struct s3_backend *b, struct s3_meta *m)
{
    (void)b;
    assert_int_equal(m->request.op, BUCKET_PIN);
    renewal = m;
}

static void zeros_that_outlast_their_pin_need_the_owners_word(void **state)
{
    static const struct {
        uint32_t seconds, byte, is_asked;
        int status, result;
    } reads[] = {{1, 0, false, 0, 0},
                 {BUCKET_PIN_S, 1, false, 0, 0},
                 {BUCKET_PIN_S, 0, true, 0, 0},
                 {BUCKET_PIN_S, 0, true, -ENOENT, -ESTALE}};
    static struct s3_backend backend = {.ask = take_renewal, .submit = read_slowly};
    static struct s3_server server;
    static struct s3_carrier carrier = {.backend = &backend};
    static struct s3_request request = {.server = &server, .carrier = &carrier, .busy = 1};
    struct s3_piece *piece = &request.pieces[0];
    struct world *w = world_create();

    (void)state;
    carrier.loop = w->backend.loop;
    list_init(&carrier.renewals);
    *piece = (struct s3_piece){
        .request = &request, .buf = request.own, .body = 5, .named_ms = s3_clock_ms()};
    for (size_t i = 0; i < COUNT_OF(reads); i++) {
        renewal = NULL;
        piece->len = reads[i].seconds;
        piece->buf[0] = (uint8_t)reads[i].byte;
        s3_piece_move(piece, CLIENT_READ);
        sim_run_until(w->sim, sim_now(w->sim) + NS_PER_MS);
        assert_int_equal(renewal != NULL, reads[i].is_asked);
        if (renewal != NULL) {
            assert_true(piece->is_moving);
            renewal->reply.status = reads[i].status;
            renewal->done(renewal);
        }
        assert_false(piece->is_moving);
        assert_int_equal(piece->result, reads[i].result);
    }
    s3_pin_release(&request);
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_question_draws_for_all_who_came_before_it),
        cmocka_unit_test(each_volume_has_tickets_of_its_own),
        cmocka_unit_test(an_older_owner_has_none),
        cmocka_unit_test(an_owner_that_is_silent_is_asked_again_soon),
        cmocka_unit_test(without_an_owner_a_change_does_not_go),
        cmocka_unit_test(a_client_whose_host_answers_is_there),
        cmocka_unit_test(a_ticket_that_came_late_does_not_say_when_the_client_asked),
        cmocka_unit_test(who_was_silent_for_long_gets_no_new_ticket),
        cmocka_unit_test(the_clock_goes_on_while_the_host_is_suspended),
        cmocka_unit_test(a_read_that_outlasts_garbage_is_not_believed),
        cmocka_unit_test(zeros_that_outlast_their_pin_need_the_owners_word),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
