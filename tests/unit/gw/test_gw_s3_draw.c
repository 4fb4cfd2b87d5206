/* On which loop an S3 change draws its ticket (gw/s3/README.md, S10). */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdlib.h>

#include "base/pool.h"
#include "gw/s3/internal.h"
#include "io/sim/sim.h"

enum { LOOPS = 2, REQUESTS = 3 };

struct queue {
    struct s3_backend backend;
    struct list tickets;
};

struct world {
    struct sim *sim;
    struct s3_server server;
    struct queue queues[LOOPS];
    uint64_t ticket_last;
};

static struct s3_request requests[REQUESTS];

static void queue_draw(struct s3_backend *b, struct s3_ticket *t)
{
    list_init(&t->link);
    list_push(&container_of(b, struct queue, backend)->tickets, &t->link);
}

static void queue_cancel(struct s3_ticket *t)
{
    list_remove(&t->link);
    t->result = -EAGAIN;
    t->done(t);
}

static int world_open(void **state)
{
    struct world *w = *state = mem_zalloc(sizeof(*w));

    w->sim = sim_create(&(struct sim_config){.seed = 1});
    struct sim_host *host = sim_host_create(w->sim, 1);
    pthread_mutex_init(&w->server.paths_lock, NULL);
    for (uint32_t i = 0; i < LOOPS; i++) {
        w->queues[i].backend = (struct s3_backend){.draw = queue_draw, .cancel_draw = queue_cancel};
        list_init(&w->queues[i].tickets);
        w->server.carriers[i].loop = sim_loop_create(host);
        w->server.carriers[i].backend = &w->queues[i].backend;
    }
    return 0;
}

static int world_close(void **state)
{
    struct world *w = *state;

    for (size_t i = 0; i < COUNT_OF(w->server.paths); i++)
        assert_int_equal(w->server.paths[i].count, 0);
    for (uint32_t i = 0; i < LOOPS; i++)
        loop_destroy(w->server.carriers[i].loop);
    sim_destroy(w->sim);
    pthread_mutex_destroy(&w->server.paths_lock);
    free(w);
    return 0;
}

static void settle(struct world *w)
{
    sim_run_until(w->sim, sim_now(w->sim) + 10 * NS_PER_MS);
}

/* `state` counts the calls. */
static void on_ticket(struct s3_request *r)
{
    r->state++;
}

static struct s3_request *draw(struct world *w, uint32_t index, uint32_t loop, const char *method,
                               const char *uri)
{
    struct s3_request *r = memset(&requests[index], 0, sizeof(*r));

    r->server = &w->server;
    r->carrier = &w->server.carriers[loop];
    r->draw.path = s3_path_of(&w->server, method, uri);
    s3_draw_start(r, on_ticket);
    return r;
}

/* The owner answers this loop. Returns how many tickets it wanted. */
static uint32_t give(struct world *w, uint32_t loop)
{
    uint32_t count = 0;

    for (struct list *link; (link = list_pop(&w->queues[loop].tickets)) != NULL; count++) {
        struct s3_ticket *t = container_of(link, struct s3_ticket, link);
        t->number = ++w->ticket_last;
        t->done(t);
    }
    return count;
}

static void changes_of_a_path_get_tickets_in_order_whichever_loop_is_answered_first(void **state)
{
    struct world *w = *state;

    draw(w, 0, 0, "PUT", "/bucket/key");
    draw(w, 1, 1, "DELETE", "/bucket/key");
    draw(w, 2, 1, "POST", "/bucket/key?uploadId=7");
    settle(w);
    assert_int_equal(give(w, 1), 0);
    assert_int_equal(give(w, 0), REQUESTS);
    settle(w);
    for (uint32_t i = 0; i < REQUESTS; i++) {
        assert_int_equal(requests[i].state, 1);
        assert_int_equal(requests[i].draw.ticket.number, i + 1);
    }
}

static void a_change_that_waits_for_no_other_stays_on_its_loop(void **state)
{
    struct world *w = *state;

    draw(w, 0, 0, "PUT", "/bucket/key");
    draw(w, 1, 1, "PUT", "/bucket/other");
    draw(w, 2, 1, "PUT", "/bucket/key?uploadId=7&partNumber=2");
    assert_int_equal(give(w, 1), 2);
    assert_int_equal(give(w, 0), 1);
    draw(w, 1, 1, "PUT", "/bucket/key");
    assert_int_equal(give(w, 1), 1);
    for (uint32_t i = 0; i < REQUESTS; i++)
        assert_int_equal(requests[i].state, 1);
}

static void a_cancelled_draw_ends_once_and_the_others_keep_their_place(void **state)
{
    struct world *w = *state;
    struct s3_request *first = draw(w, 0, 0, "PUT", "/bucket/key");
    struct s3_request *second = draw(w, 1, 1, "PUT", "/bucket/key");
    struct s3_request *third = draw(w, 2, 1, "PUT", "/bucket/key");

    s3_draw_cancel(first);
    assert_int_equal(first->state, 1);
    s3_draw_cancel(second);
    s3_draw_cancel(second);
    settle(w);
    assert_int_equal(second->state, 1);
    assert_int_equal(second->draw.ticket.result, -EAGAIN);
    first = draw(w, 0, 1, "PUT", "/bucket/key");
    settle(w);
    assert_int_equal(give(w, 0), 2);
    settle(w);
    assert_int_equal(third->draw.ticket.number, 1);
    assert_int_equal(first->draw.ticket.number, 2);
}

static void a_cancellation_may_cross_the_ticket(void **state)
{
    struct world *w = *state;

    draw(w, 0, 0, "PUT", "/bucket/key");
    struct s3_request *r = draw(w, 1, 1, "PUT", "/bucket/key");
    settle(w);
    assert_int_equal(give(w, 0), 2);
    s3_draw_cancel(r);
    settle(w);
    assert_int_equal(r->state, 1);
    assert_int_equal(r->draw.away, 0);
    assert_int_equal(r->draw.ticket.result, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, world_open, world_close)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(changes_of_a_path_get_tickets_in_order_whichever_loop_is_answered_first),
        TEST(a_change_that_waits_for_no_other_stays_on_its_loop),
        TEST(a_cancelled_draw_ends_once_and_the_others_keep_their_place),
        TEST(a_cancellation_may_cross_the_ticket),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
