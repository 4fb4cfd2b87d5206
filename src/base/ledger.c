#include "base/ledger.h"

#include <stdlib.h>

#include "base/pool.h"

enum { LEDGER_UNUSED_KEPT = 64 };

void ledger_init(struct ledger *l, uint32_t total)
{
    *l = (struct ledger){.total = total, .sweep_at = LEDGER_UNUSED_KEPT};
    hash_init(&l->by_id, 0);
    list_init(&l->accounts);
    list_init(&l->waiting);
}

void ledger_deinit(struct ledger *l)
{
    if (l->total == 0)
        return;
    for (struct list *pos = l->accounts.next, *next; pos != &l->accounts; pos = next) {
        next = pos->next;
        free(container_of(pos, struct account, link));
    }
    hash_deinit(&l->by_id);
}

/* ---- Accounts ---- */

static void ledger_sweep(struct ledger *l)
{
    for (struct list *pos = l->accounts.next, *next; pos != &l->accounts; pos = next) {
        struct account *a = container_of(pos, struct account, link);
        next = pos->next;
        if (a->held > 0 || a->pins > 0 || !list_empty(&a->waiting))
            continue;
        if (a->pool != NULL)
            a->pool->pins--;
        hash_remove(&l->by_id, &a->by_id);
        list_remove(&a->link);
        free(a);
    }
    l->sweep_at = 2 * l->by_id.count + LEDGER_UNUSED_KEPT;
}

static struct account *account_get(struct ledger *l, struct account *pool, uint64_t id)
{
    for (struct hash_link *h = hash_find(&l->by_id, id); h != NULL; h = hash_next(h)) {
        struct account *found = container_of(h, struct account, by_id);
        if (found->pool == pool)
            return found;
    }
    struct account *a = mem_zalloc(sizeof(*a));
    a->ledger = l;
    a->pool = pool;
    if (pool != NULL)
        pool->pins++;
    list_init(&a->waiting);
    list_init(&a->turn_link);
    list_init(&a->link);
    list_push_front(&l->accounts, &a->link);
    hash_insert(&l->by_id, &a->by_id, id);
    return a;
}

struct account *ledger_account(struct ledger *l, uint32_t pool, uint64_t id)
{
    if (l->by_id.count >= l->sweep_at)
        ledger_sweep(l);
    return account_get(l, account_get(l, NULL, pool), id);
}

/* ---- Waiting ---- */

void ledger_wait(struct ledger_waiter *w, struct account *a)
{
    check(w->account == NULL);

    w->account = a;
    list_init(&w->link);
    list_push(&a->waiting, &w->link);
    if (list_empty(&a->turn_link))
        list_push(&a->pool->waiting, &a->turn_link);
    if (list_empty(&a->pool->turn_link))
        list_push(&a->ledger->waiting, &a->pool->turn_link);
    a->pool->refused_at = UINT32_MAX;
}

static void account_end_turn(struct account *a, struct list *turns)
{
    list_remove(&a->turn_link);
    if (!list_empty(&a->waiting))
        list_push(turns, &a->turn_link);
}

void ledger_stop_waiting(struct ledger_waiter *w)
{
    struct account *a = w->account;

    w->account = NULL;
    list_remove(&w->link);
    account_end_turn(a, &a->pool->waiting);
    account_end_turn(a->pool, &a->ledger->waiting);
}

/* A refusal is remembered, so a dead pool costs the others nothing however many of its members wait. */
static struct ledger_waiter *pool_next_waiter(struct account *pool)
{
    if (pool->ledger->used >= pool->refused_at)
        return NULL;
    list_for_each (pos, &pool->waiting) {
        const struct account *a = container_of(pos, struct account, turn_link);
        if (account_allows(a, 1))
            return container_of(a->waiting.next, struct ledger_waiter, link);
    }
    pool->refused_at = pool->ledger->used;
    return NULL;
}

struct ledger_waiter *ledger_next(struct ledger *l)
{
    list_for_each (pos, &l->waiting) {
        struct ledger_waiter *w = pool_next_waiter(container_of(pos, struct account, turn_link));
        if (w != NULL)
            return w;
    }
    return NULL;
}
