/*
 * A ledger shares one bounded resource among accounts. It tracks how much each account holds, and
 * queues the requests that wait for more.
 *
 * Each image or volume has an account, which is a member of its storage pool's account. The limit
 * of base/share.h is applied to the sum of the two. So a lone account gets two thirds of the
 * resource, and a thousand accounts of a dead pool together get hardly more. A few stuck accounts
 * must not starve the other accounts in their pool. So an account that holds little is limited
 * instead by n, the number of the pool's accounts that hold anything. It gets about 1/n^2 as much,
 * which adds up to little.
 *
 * Waiters are served in order of arrival within an account. Accounts take turns, as do pools.
 *
 * Threading: one thread at a time. Memory: an account is allocated at its first use. An account
 * that holds nothing, has no waiter and is not pinned may be freed by the next ledger_account().
 */

#ifndef BASE_LEDGER_H
#define BASE_LEDGER_H

#include "base/hash.h"
#include "base/list.h"
#include "base/share.h"

struct ledger {
    uint32_t total, used;
    struct hash by_id;
    struct list accounts; /* account.link; a pool comes after its members */
    struct list waiting;  /* account.turn_link, of pools */
    uint64_t sweep_at;    /* with so many accounts, the unused ones are freed */
};

struct account {
    struct ledger *ledger;
    struct account *pool; /* NULL: it is a pool's */
    uint32_t held, pins;
    uint32_t holders;    /* of a pool: members that hold something */
    uint32_t refused_at; /* of a pool: no waiter is allowed while ledger.used is at least this */
    struct list waiting; /* ledger_waiter.link; of a pool, its members' turn_link */
    struct list turn_link, link;
    struct hash_link by_id;
};

/* Waits for one unit. All zero: it does not wait. */
struct ledger_waiter {
    struct account *account;
    struct list link;
};

void ledger_init(struct ledger *l, uint32_t total);
void ledger_deinit(struct ledger *l); /* harmless if it is all zero */
struct account *ledger_account(struct ledger *l, uint32_t pool, uint64_t id);

/* Until then, everybody is allowed one more unit. */
static inline bool ledger_is_contended(const struct ledger *l)
{
    return l->used >= l->total / 2;
}

static inline bool account_allows(const struct account *a, uint32_t amount)
{
    const struct ledger *l = a->ledger;

    if (share_allows(a->held + a->pool->held, amount, l->used, l->total))
        return true;
    const uint64_t n = a->pool->holders;
    return share_allows(a->held == 0 ? n : 2 * n * n * a->held, amount, l->used, l->total);
}

static inline void account_charge(struct account *a, uint32_t amount)
{
    a->pool->holders += a->held == 0;
    a->held += amount;
    a->pool->held += amount;
    a->ledger->used += amount;
}

static inline void account_refund(struct account *a, uint32_t amount)
{
    check(a->held >= amount);

    a->held -= amount;
    a->pool->holders -= a->held == 0;
    a->pool->held -= amount;
    a->pool->refused_at = UINT32_MAX;
    a->ledger->used -= amount;
}

static inline bool ledger_has_waiters(const struct ledger *l)
{
    return !list_empty(&l->waiting);
}

void ledger_wait(struct ledger_waiter *w, struct account *a);
void ledger_stop_waiting(struct ledger_waiter *w); /* ends the turn of its account and its pool */
/* Whose turn it is, among those that are allowed a unit; or NULL. It stays in the queue. */
struct ledger_waiter *ledger_next(struct ledger *l);

#endif /* BASE_LEDGER_H */
