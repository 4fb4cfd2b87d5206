#include "net/credit.h"

#include <sys/param.h>

#include "base/mark.h"
#include "base/mutant.h"

enum { STANDING_SHARES = 4 }; /* one account gets at most this part of the standing half */

/* ---- The caller ---- */

void credit_purse_init(struct credit_purse *p)
{
    *p = (struct credit_purse){.left = CREDIT_BASE, .least = CREDIT_BASE};
}

bool credit_ask(struct credit_purse *p, uint32_t cost)
{
    if (cost <= p->asked)
        return false;
    p->asked = cost;
    return true;
}

bool credit_receive(struct credit_purse *p, uint32_t bytes)
{
    if (bytes > UINT32_MAX - p->left)
        return false;
    p->left += bytes;
    if (p->left >= p->asked)
        p->asked = 0;
    return true;
}

uint32_t credit_purse_review(struct credit_purse *p)
{
    const uint32_t unused = p->least > CREDIT_BASE ? p->least - CREDIT_BASE : 0;

    p->left -= unused;
    p->least = p->left;
    /* The callee may have served the request already, counting on what it now gets back. */
    if (unused > 0 && RULE(asking_after_return))
        p->asked = 0;
    return unused;
}

/* ---- The callee ---- */

void credit_pool_init(struct credit_pool *pool, uint32_t half)
{
    check(half >= CREDIT_COST_MAX - CREDIT_BASE);

    *pool = (struct credit_pool){.half = half};
    list_init(&pool->line);
}

void credit_open(struct credit_account *a, struct credit_pool *pool)
{
    *a = (struct credit_account){.pool = pool, .granted = CREDIT_BASE};
    list_init(&a->link);
}

void credit_close(struct credit_account *a)
{
    a->pool->standing -= a->standing;
    a->pool->lent -= a->lent;
    list_remove(&a->link);
}

static void account_stop_waiting(struct credit_account *a)
{
    a->wanted = 0;
    list_remove(&a->link);
}

/* Repays the loan from `bytes`, and returns the rest of them. */
static uint32_t account_repay(struct credit_account *a, uint32_t bytes)
{
    const uint32_t repaid = MIN(bytes, a->lent);

    a->lent -= repaid;
    a->pool->lent -= repaid;
    if (a->lent == 0)
        a->loan_reviews = 0;
    return bytes - repaid;
}

bool credit_arrive(struct credit_account *a, uint32_t cost)
{
    if (cost > a->granted && RULE(credit_limit))
        return false;
    a->granted -= cost;
    a->held += cost;
    if (a->wanted != 0)
        account_stop_waiting(a);
    return true;
}

void credit_admit(struct credit_account *a, uint32_t cost)
{
    check(cost <= a->held);

    a->held -= cost;
    a->owed += a->lent > 0 ? account_repay(a, cost) : cost;
}

/* While requests are parked, a larger window would only park more of them. */
bool credit_want(struct credit_account *a, uint32_t cost)
{
    struct credit_pool *pool = a->pool;

    if (cost == 0 || cost > CREDIT_COST_MAX)
        return false;
    a->wanted = cost;
    if (a->held > 0)
        return true;
    const uint32_t room =
        MIN(pool->half - pool->standing, pool->half / STANDING_SHARES - a->standing);
    const uint32_t more =
        MUTANT(window_ignores_pool) ? cost : MIN(room, MAX(CREDIT_BASE + a->standing, 2 * cost));
    a->standing += more;
    pool->standing += more;
    a->owed += account_repay(a, more);
    return true;
}

bool credit_return(struct credit_account *a, uint32_t bytes)
{
    if ((a->granted < CREDIT_BASE || bytes > a->granted - CREDIT_BASE) && RULE(limit_of_return))
        return false;
    const uint32_t standing = account_repay(a, bytes);
    a->granted -= bytes;
    a->standing -= standing;
    a->pool->standing -= standing;
    return true;
}

bool credit_review(struct credit_account *a)
{
    a->loan_reviews += a->lent > 0 && a->held == 0;
    return a->loan_reviews <= CREDIT_LOAN_REVIEWS || !RULE(term_of_loan);
}

/* False: not yet. An account that holds requests gets its own credit back first. */
static bool account_borrow(struct credit_account *a, uint32_t bytes)
{
    struct credit_pool *pool = a->pool;

    if (a->held > 0)
        return false;
    if (list_empty(&a->link))
        list_push(&pool->line, &a->link);
    if (credit_next(pool) != a || (bytes > pool->half - pool->lent && RULE(limit_of_loans)))
        return false;
    MARK(credit_is_lent);
    a->lent += bytes;
    pool->lent += bytes;
    a->owed += bytes;
    return true;
}

bool credit_serve(struct credit_account *a)
{
    const uint32_t at_hand = a->granted + a->owed;

    if (a->wanted == 0 || (at_hand < a->wanted && !account_borrow(a, a->wanted - at_hand)))
        return false;
    account_stop_waiting(a);
    return true;
}

struct credit_account *credit_next(const struct credit_pool *pool)
{
    return list_empty(&pool->line) ? NULL
                                   : container_of(pool->line.next, struct credit_account, link);
}
