/*
 * Admission control for NFS calls, so that a stalled volume cannot block a connection (README.md,
 * F7).
 *
 * A connection has an *account* for each volume that it uses, which counts that volume's calls and
 * buffers. A call that exceeds its account's limits waits in the socket, and so do all calls behind
 * it. If those may be for other volumes, the call waits only briefly. After that, the account's
 * calls are *turned away* (refused with JUKEBOX, or dropped) until one fits again.
 */

#include <stdlib.h>
#include <sys/param.h>

#include "gw/nfs/internal.h"
#include "gw/nfs/v4/v4.h"

enum {
    SHARED_PATIENCE_MS = 1000, /* once the connection has been used for a second volume */
    PATIENCE_MS = 5000,        /* while it only could be: most failovers take less */
    CREDIT_MS = 50, /* for each admitted call: a volume that keeps this pace is busy, not slow */
    DEBT_MS_MAX = 2 * SHARED_PATIENCE_MS,
};

static struct nfs_account *account_create(struct nfs_conn *c, uint32_t pool, uint64_t volume)
{
    struct nfs_account *a = mem_zalloc(sizeof(*a));

    if (c->first_volume == 0)
        c->first_volume = volume;
    c->is_shared |= volume != 0 && volume != c->first_volume;
    if (volume != 0)
        nfs_volumes_used_add(&c->volumes_used, volume);
    a->volume = volume;
    a->pool = pool;
    gw_share_open(&a->share, &c->server->buffers, &c->task, pool, volume);
    list_init(&a->link);
    list_push_front(&c->accounts, &a->link);
    return a;
}

struct nfs_account *nfs_account_of(struct nfs_conn *c, uint32_t pool, uint64_t volume)
{
    list_for_each (pos, &c->accounts) {
        struct nfs_account *a = container_of(pos, struct nfs_account, link);
        if (a->volume == volume && a->pool == pool)
            return a;
    }
    return account_create(c, pool, volume);
}

static void account_close(struct nfs_account *a)
{
    gw_share_close(&a->share);
    list_remove(&a->link);
    free(a);
}

/* In version 4.1, the volumes also share the session's slots. */
static bool account_has_depth(const struct nfs_conn *c, const struct nfs_account *a)
{
    const uint32_t calls = a->share.held[GW_BUFFER_SMALL] + a->share.held[GW_BUFFER_LARGE];

    if (c->v4_client == 0 || calls == 0)
        return calls < NFS_DEPTH_MAX;
    return share_allows(calls, 1, c->calls_count, NFS_DEPTH_MAX);
}

void nfs_accounts_stop_waiting(struct nfs_conn *c)
{
    if (c->blocked != NULL)
        gw_buffer_stop_waiting(&c->blocked->share);
    c->blocked = NULL;
}

static void account_end_wait(struct nfs_account *a, enum gw_buffer_size size, uint64_t now)
{
    const uint64_t waited_ns = a->blocked_ns[size] != 0 ? now - a->blocked_ns[size] : 0;
    const uint64_t debt_ns = MIN(a->debt_ns[size] + waited_ns, DEBT_MS_MAX * NS_PER_MS);

    a->debt_ns[size] = debt_ns - MIN(debt_ns, CREDIT_MS * NS_PER_MS);
    a->blocked_ns[size] = 0;
}

void *nfs_account_admit(struct nfs_conn *c, struct nfs_account *a, enum gw_buffer_size size)
{
    const bool has_depth = account_has_depth(c, a);

    if (c->blocked != a || !has_depth)
        nfs_accounts_stop_waiting(c);
    void *buf = has_depth ? gw_buffer_get(&a->share, size) : NULL;
    a->is_used = true;
    if (buf != NULL) {
        if (a->blocked_ns[size] != 0 || a->debt_ns[size] != 0)
            account_end_wait(a, size, loop_now(c->server->loop));
        nfs_accounts_stop_waiting(c);
        return buf;
    }
    c->blocked = a;
    if (a->blocked_ns[size] == 0)
        a->blocked_ns[size] = loop_now(c->server->loop);
    if (has_depth)
        gw_buffer_wait(&a->share, size);
    return NULL;
}

bool nfs_call_is_in_demand(const struct nfs_call *call)
{
    return call->conn->blocked != NULL || gw_share_is_in_demand(&call->account->share, call->size);
}

void *nfs_call_spare_buffer(const struct nfs_call *call)
{
    if (nfs_call_is_in_demand(call) || !account_has_depth(call->conn, call->account))
        return NULL;
    return gw_buffer_get(&call->account->share, call->size);
}

/* Looked up at most once between two calls of nfs_accounts_review(). */
static bool conn_has_several_exports(struct nfs_conn *c)
{
    struct nfs_backend *b = c->server->backend;
    struct nfs_export export;
    char name[META_NAME_MAX];

    if (c->exports_seen == 0) {
        for (uint64_t volume = 0; c->exports_seen < 2 && b->next(b, &volume, name);)
            c->exports_seen += nfs_export_find(c, volume, &export) == 0;
    }
    return c->exports_seen > 1;
}

/* Dropping a call costs a reconnect, which a slow volume would cause again and again. */
static bool call_would_be_dropped(const struct onc_call *rpc)
{
    return rpc->program != ONC_NFS ||
           (rpc->version == 3 && nfs_changes((enum nfs_procedure)rpc->procedure));
}

bool nfs_account_must_give_way(struct nfs_conn *c, const struct nfs_account *a,
                               enum gw_buffer_size size, const struct onc_call *rpc)
{
    const uint64_t waited_ms = (loop_now(c->server->loop) - a->blocked_ns[size]) / NS_PER_MS;

    if (a->volume == 0)
        return false;
    const uint64_t debt_ms = call_would_be_dropped(rpc) ? 0 : a->debt_ns[size] / NS_PER_MS;
    return c->is_shared ? waited_ms + debt_ms >= SHARED_PATIENCE_MS
                        : waited_ms >= PATIENCE_MS && conn_has_several_exports(c);
}

/* A client retries after JUKEBOX under a new identity, so a change that may have run before gets no reply (F2, F4).
 * Nor does a client of version 3 that uses only one volume: libnfs would report JUKEBOX as an error. */
void nfs_call_turn_away(struct nfs_call *call)
{
    const bool may_delay = call->compound != NULL
                               ? nfs4_compound_may_delay(call)
                               : call->conn->is_shared && call->rpc.program == ONC_NFS &&
                                     !nfs_changes((enum nfs_procedure)call->rpc.procedure);

    call->conn->has_turned_away = true;
    if (may_delay) {
        nfs_call_refuse(call, NFS_JUKEBOX);
        return;
    }
    call->refused_by->has_dropped[call->refused_size] = true;
    nfs_call_drop(call);
}

bool nfs_accounts_have_dropped(const struct nfs_conn *c)
{
    list_for_each (pos, &c->accounts) {
        const struct nfs_account *a = container_of(pos, struct nfs_account, link);
        if (a->has_dropped[GW_BUFFER_SMALL] || a->has_dropped[GW_BUFFER_LARGE])
            return true;
    }
    return false;
}

static bool account_wants_resend(const struct nfs_conn *c, const struct nfs_account *a,
                                 enum gw_buffer_size size)
{
    return a->has_dropped[size] && (a->blocked_ns[size] == 0 ||
                                    (account_has_depth(c, a) && gw_share_allows(&a->share, size)));
}

static bool account_is_idle(const struct nfs_account *a, enum gw_buffer_size size)
{
    return !a->is_used && a->share.held[size] == 0 && !a->has_dropped[size];
}

void nfs_accounts_review(struct nfs_conn *c)
{
    c->exports_seen = 0;
    for (struct list *pos = c->accounts.next, *next; pos != &c->accounts; pos = next) {
        struct nfs_account *a = container_of(pos, struct nfs_account, link);
        next = pos->next;
        c->must_end |= account_wants_resend(c, a, GW_BUFFER_SMALL) ||
                       account_wants_resend(c, a, GW_BUFFER_LARGE);
        if (account_is_idle(a, GW_BUFFER_SMALL) && account_is_idle(a, GW_BUFFER_LARGE) &&
            a != c->blocked && a->refused_count == 0)
            account_close(a);
        else
            a->is_used = false;
    }
}

void nfs_accounts_close(struct nfs_conn *c)
{
    nfs_volumes_used_clear(&c->volumes_used);
    for (struct list *pos = c->accounts.next, *next; pos != &c->accounts; pos = next) {
        next = pos->next;
        account_close(container_of(pos, struct nfs_account, link));
    }
}

void nfs_accounts_free(struct nfs_conn *c)
{
    nfs_volumes_used_clear(&c->volumes_used);
    for (struct list *pos = c->accounts.next, *next; pos != &c->accounts; pos = next) {
        next = pos->next;
        free(container_of(pos, struct nfs_account, link));
    }
}
