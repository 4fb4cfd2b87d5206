/*
 * Credit: how many bytes of requests a caller may send on a channel before they are admitted.
 *
 * A link is always read, so a request that its endpoint cannot admit yet is parked on the heap.
 * Credit bounds that memory. A request spends its cost when it is sent, and the callee gives that
 * back once it has admitted the request.
 *
 * Every channel has a *window* of CREDIT_BASE bytes. A caller that runs out asks for more, which
 * comes from one of the two halves of the callee's pool:
 *
 *   standing   The window grows while there is room, and stays so for as long as it is used.
 *   lent       What one request lacks, in order of asking. It returns with the next admission,
 *              so windows that have grown cannot starve anybody.
 *
 * At each review, a caller returns what it has not needed since the last one.
 *
 * This code is pure. Its owner carries the numbers, and keeps their order in each direction.
 */

#ifndef NET_CREDIT_H
#define NET_CREDIT_H

#include <stdint.h>

#include "base/list.h"
#include "net/rpc.h"

enum {
    CREDIT_BASE = 144 << 10, /* a write of 128 KiB need not ask */
    CREDIT_FRAME = 256,      /* covers what a parked request takes besides its body and data */
    CREDIT_COST_MAX = CREDIT_FRAME + NET_BODY_MAX + NET_DATA_MAX,
    CREDIT_LOAN_REVIEWS = 5, /* an honest caller returns an unused loan by its second review */
};

static inline uint32_t credit_cost(uint32_t body_len, uint32_t data_len)
{
    return CREDIT_FRAME + body_len + data_len;
}

/* ---- The caller ---- */

struct credit_purse {
    uint32_t left;
    uint32_t least; /* that was left since the last review */
    uint32_t asked; /* the cost that the callee knows us to wait for; 0: none */
};

void credit_purse_init(struct credit_purse *p);

/* False: the request has to wait. */
static inline bool credit_spend(struct credit_purse *p, uint32_t cost)
{
    if (cost > p->left)
        return false;
    p->left -= cost;
    p->least = p->left < p->least ? p->left : p->least;
    p->asked = 0;
    return true;
}

/* After credit_spend() has refused: must the callee be told of this cost? */
bool credit_ask(struct credit_purse *p, uint32_t cost);

/* False: no callee has that much to give. */
bool credit_receive(struct credit_purse *p, uint32_t bytes);

/* Returns what the callee is to get back. A request that waits must then ask again. */
uint32_t credit_purse_review(struct credit_purse *p);

/* ---- The callee ---- */

struct credit_pool {
    uint32_t half; /* the limit of each of the next two */
    uint32_t standing, lent;
    struct list line; /* accounts that wait for a loan */
};

/* granted + held + owed == CREDIT_BASE + standing + lent */
struct credit_account {
    struct credit_pool *pool;
    uint32_t granted; /* the caller has it, or it is on its way in either direction */
    uint32_t held;    /* by requests that have arrived, and are not admitted */
    uint32_t owed;    /* until credit_collect() */
    uint32_t standing, lent;
    uint32_t wanted;       /* the cost of the request that waits at the caller; 0: none */
    uint32_t loan_reviews; /* that have found the loan unused */
    struct list link;
};

void credit_pool_init(struct credit_pool *pool, uint32_t half);
void credit_open(struct credit_account *a, struct credit_pool *pool);
void credit_close(struct credit_account *a);

/* What the caller does. These return false if it has broken the rules. */
bool credit_arrive(struct credit_account *a, uint32_t cost);
bool credit_want(struct credit_account *a, uint32_t cost);
bool credit_return(struct credit_account *a, uint32_t bytes);
bool credit_review(struct credit_account *a);

void credit_admit(struct credit_account *a, uint32_t cost);

/*
 * Can the request that waits be sent now? Then the caller must get credit_collect() at once. Ask this
 * of an account, and of credit_next(), after any of the above.
 */
bool credit_serve(struct credit_account *a);
struct credit_account *credit_next(const struct credit_pool *pool); /* in line; NULL: none */

static inline bool credit_is_mostly_owed(const struct credit_account *a)
{
    return a->owed > a->granted;
}

/* What the caller is to get. It may be called at any time. */
static inline uint32_t credit_collect(struct credit_account *a)
{
    const uint32_t owed = a->owed;

    a->granted += owed;
    a->owed = 0;
    return owed;
}

#endif /* NET_CREDIT_H */
