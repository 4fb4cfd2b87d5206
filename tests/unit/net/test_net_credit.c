/* Credit between callers and one callee, whose messages take any time. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/prng.h"
#include "net/credit.h"

enum { CALLERS = 8, RING = 4096, HALF = 2 << 20, SEEDS = 200, STEPS = 3000 };

enum word { REQUEST, WANT, RETURN, CREDIT };

struct ring {
    struct message {
        enum word word;
        uint32_t bytes;
    } items[RING];
    uint32_t head, tail;
};

struct caller {
    struct credit_purse purse;
    uint32_t next; /* the cost of the request that it wants to send; 0: none */
    struct ring out, back, parked;
    struct credit_account account;
};

static struct credit_pool pool;
static struct caller callers[CALLERS];

static void put(struct ring *r, enum word word, uint32_t bytes)
{
    assert_true(r->tail - r->head < RING);
    r->items[r->tail++ % RING] = (struct message){word, bytes};
}

static bool get(struct ring *r, struct message *out)
{
    if (r->head == r->tail)
        return false;
    *out = r->items[r->head++ % RING];
    return true;
}

static void begin(void)
{
    credit_pool_init(&pool, HALF);
    for (struct caller *c = callers; c < callers + CALLERS; c++) {
        c->next = 0;
        c->out.head = c->out.tail;
        c->back.head = c->back.tail;
        c->parked.head = c->parked.tail;
        credit_purse_init(&c->purse);
        credit_open(&c->account, &pool);
    }
}

static void settle(struct caller *c)
{
    if (credit_serve(&c->account))
        put(&c->back, CREDIT, credit_collect(&c->account));
    for (struct credit_account *a; (a = credit_next(&pool)) != NULL && credit_serve(a);)
        put(&container_of(a, struct caller, account)->back, CREDIT, credit_collect(a));
}

static void try_to_send(struct caller *c)
{
    if (c->next == 0)
        return;
    if (credit_spend(&c->purse, c->next)) {
        put(&c->out, REQUEST, c->next);
        c->next = 0;
    } else if (credit_ask(&c->purse, c->next)) {
        put(&c->out, WANT, c->next);
    }
}

static bool deliver_out(struct caller *c)
{
    struct message m;

    if (!get(&c->out, &m))
        return false;
    if (m.word == REQUEST)
        put(&c->parked, REQUEST, m.bytes);
    assert_true((m.word == REQUEST ? credit_arrive
                 : m.word == WANT  ? credit_want
                                   : credit_return)(&c->account, m.bytes));
    settle(c);
    return true;
}

static bool deliver_back(struct caller *c)
{
    struct message m;

    if (!get(&c->back, &m))
        return false;
    assert_true(credit_receive(&c->purse, m.bytes));
    try_to_send(c);
    return true;
}

static bool admit(struct caller *c)
{
    struct message m;

    if (!get(&c->parked, &m))
        return false;
    credit_admit(&c->account, m.bytes);
    settle(c);
    return true;
}

static void review(struct caller *c)
{
    const uint32_t unused = credit_purse_review(&c->purse);

    if (unused > 0)
        put(&c->out, RETURN, unused);
    try_to_send(c);
}

static void check_sums(void)
{
    uint32_t standing = 0, lent = 0, held = 0;

    for (const struct caller *c = callers; c < callers + CALLERS; c++) {
        const struct credit_account *a = &c->account;
        assert_int_equal(a->granted + a->held + a->owed, CREDIT_BASE + a->standing + a->lent);
        assert_true(c->purse.left <= a->granted);
        standing += a->standing;
        lent += a->lent;
        held += a->held;
    }
    assert_int_equal(standing, pool.standing);
    assert_int_equal(lent, pool.lent);
    assert_true(standing <= HALF && lent <= HALF && held <= CALLERS * CREDIT_BASE + 2 * HALF);
}

static void take_a_step(struct prng *p)
{
    struct caller *c = &callers[prng_below(p, CALLERS)];
    const uint32_t most = prng_chance(p, 1, 2) ? CREDIT_COST_MAX - CREDIT_FRAME : 50000;
    const uint64_t what = prng_below(p, 20);

    if (what < 4) { /* the request that has waited so far is cancelled */
        c->next = what == 0 ? 0 : credit_cost(0, (uint32_t)prng_below(p, most + 1));
        try_to_send(c);
    } else if (what < 10) {
        deliver_out(c);
    } else if (what < 15) {
        deliver_back(c);
    } else if (what < 17) {
        admit(c);
    } else if (what < 18) { /* a reply */
        put(&c->back, CREDIT, credit_collect(&c->account));
    } else {
        review(c);
    }
}

static void run_until_quiet(void)
{
    for (bool moves = true; moves;) {
        moves = false;
        for (struct caller *c = callers; c < callers + CALLERS; c++) {
            while (deliver_out(c) || deliver_back(c) || admit(c))
                moves = true;
        }
    }
}

static void memory_is_bounded_and_every_request_gets_through(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct prng p;
        prng_init(&p, seed);
        begin();
        for (int i = 0; i < STEPS; i++) {
            take_a_step(&p);
            check_sums();
        }
        /* Each cancelled request may have left a loan that the next in line has to wait for. */
        for (int round = 0; round < 2 * CALLERS + 3; round++) {
            run_until_quiet();
            for (struct caller *c = callers; c < callers + CALLERS; c++) {
                put(&c->back, CREDIT, c->next == 0 ? credit_collect(&c->account) : 0);
                review(c);
            }
        }
        for (const struct caller *c = callers; c < callers + CALLERS; c++) {
            if (c->next != 0 || c->account.lent != 0 || c->account.standing != 0)
                fail_msg("seed %lu", (unsigned long)seed);
        }
    }
}

static void a_window_that_has_grown_needs_no_more_asking(void **state)
{
    enum { COST = 200000 };
    struct caller *c = &callers[0];

    (void)state;
    begin();
    c->next = COST;
    try_to_send(c);
    run_until_quiet();
    for (int i = 0; i < 20; i++) {
        put(&c->back, CREDIT, credit_collect(&c->account));
        run_until_quiet();
        c->next = COST;
        review(c);
        assert_int_equal(c->next, 0);
        run_until_quiet();
    }
}

/* The callee counts on credit that is on its way back, and grants too little. */
static void a_caller_that_returns_credit_asks_again(void **state)
{
    struct caller *c = &callers[0];

    (void)state;
    begin();
    c->next = CREDIT_BASE + 1;
    try_to_send(c);
    c->next = 0;
    run_until_quiet();
    review(c);
    c->next = CREDIT_COST_MAX;
    try_to_send(c);
    review(c);
    run_until_quiet();
    assert_int_equal(c->next, 0);
}

static void absurd_numbers_are_refused(void **state)
{
    struct caller *c = &callers[0];

    (void)state;
    begin();
    assert_false(credit_arrive(&c->account, CREDIT_BASE + 1));
    assert_false(credit_want(&c->account, 0));
    assert_false(credit_want(&c->account, CREDIT_COST_MAX + 1));
    assert_false(credit_return(&c->account, 1));
    assert_false(credit_receive(&c->purse, UINT32_MAX));
    check_sums();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(memory_is_bounded_and_every_request_gets_through),
        cmocka_unit_test(a_window_that_has_grown_needs_no_more_asking),
        cmocka_unit_test(a_caller_that_returns_credit_asks_again),
        cmocka_unit_test(absurd_numbers_are_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
