/*
 * Blocked NFSv3 lock requests. A *waiter* stands for a client that expects a callback. It polls the
 * volume's lock table until the lock is free, connects to the client, takes the lock as an *offer*,
 * and calls NLM_GRANTED. If the client refuses that call, the offer is withdrawn:
 *
 *   PAUSING --> TESTING --free--> CONNECTING --> OFFERING --taken--> CALLING --refused--> WITHDRAWING
 *      ^           |                                |
 *      +-----------+-------------locked-------------+
 *
 * A waiter also delivers the result of an asynchronous (_MSG) procedure, in the states CONNECTING
 * and CALLING. It may end in any state, because the client repeats its request after a while.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/prng.h"
#include "gw/nfs/nlm/callback.h"
#include "gw/nfs/nlm/nlm.h"

enum {
    PAUSE_MS_MIN = 5,
    PAUSE_MS_MAX = 1000,
    PAUSE_SHARE = 8,      /* a pause is this part of the time waited so far */
    OFFER_FRESH_MS = 250, /* less than a client needs to move to another gateway */
    TURN_MS = 200,        /* for which a waiter that found the lock free keeps others from trying */
};

enum waiter_state {
    WAITER_PAUSING,
    WAITER_TESTING,
    WAITER_CONNECTING,
    WAITER_OFFERING,
    WAITER_CALLING,
    WAITER_WITHDRAWING
};

struct waiter {
    struct nfs_server *server;
    struct list link; /* in server.lock_waiters, the oldest first */
    enum waiter_state state;
    struct task task;
    struct loop_timer pause;
    uint64_t host, since_ns, turn_ns, asked_ns;
    bool is_asking, is_cancelled;
    uint32_t procedure; /* of the callback */
    size_t args_len;
    struct nfs_meta meta; /* all zero for a _MSG result */
    struct nlm_callback callback;
    uint8_t owner[FS_LOCK_TEXT_KEPT], name[FS_LOCK_TEXT_KEPT];
    uint8_t args[NLM_ARGS_MAX];
    uint8_t memory[FS_REQUEST_MAX];
};

static bool waiter_is_on_file(const struct waiter *w, const struct nfs_meta *m)
{
    return w->meta.volume == m->volume && w->meta.request.file == m->request.file &&
           !w->is_cancelled;
}

static void waiter_on_pause(struct loop_timer *timer)
{
    struct waiter *w = container_of(timer, struct waiter, pause);

    loop_wake(w->server->loop, &w->task);
}

static void waiter_on_reply(struct nfs_meta *m)
{
    struct waiter *w = container_of(m, struct waiter, meta);

    w->is_asking = false;
    loop_wake(w->server->loop, &w->task);
}

/* ---- Steps: false ends the waiter ---- */

static bool waiter_pause(struct waiter *w)
{
    const uint64_t now = loop_now(w->server->loop);
    const uint64_t ms = PAUSE_MS_MIN + (now - w->since_ns) / NS_PER_MS / PAUSE_SHARE;

    w->state = WAITER_PAUSING;
    w->turn_ns = 0;
    nlm_callback_close(&w->callback);
    loop_timer_start(w->server->loop, &w->pause,
                     now + (ms < PAUSE_MS_MAX ? ms : PAUSE_MS_MAX) * NS_PER_MS);
    return true;
}

static bool waiter_ask(struct waiter *w, enum waiter_state state, enum fs_op op)
{
    w->state = state;
    w->is_asking = true;
    w->meta.request.op = op;
    w->meta.changes = op == FS_LOCK || op == FS_LOCK_CANCEL;
    w->asked_ns = loop_now(w->server->loop);
    w->server->backend->ask(w->server->backend, &w->meta);
    return true;
}

static int waiter_status(const struct waiter *w)
{
    return w->meta.result != 0 ? w->meta.result : w->meta.reply.status;
}

static bool waiter_is_wanted(const struct waiter *w)
{
    return !w->is_cancelled && !w->server->base.is_stopping;
}

static bool waiter_call(struct waiter *w)
{
    w->state = WAITER_CALLING;
    nlm_callback_send(&w->callback, w->procedure, (struct slice){w->args, w->args_len});
    return true;
}

/* Else all who wait for one exclusive lock would connect and commit each time it is released. */
static bool waiter_takes_turn(struct waiter *w)
{
    const uint64_t now = loop_now(w->server->loop);
    const struct fs_lock *ours = &w->meta.request.lock;

    list_for_each (pos, &w->server->lock_waiters) {
        const struct waiter *other = container_of(pos, struct waiter, link);
        const struct fs_lock *theirs = &other->meta.request.lock;
        if (other->turn_ns > now && waiter_is_on_file(other, &w->meta) && theirs->is_exclusive &&
            theirs->first <= ours->last && ours->first <= theirs->last)
            return false;
    }
    w->turn_ns = now + TURN_MS * NS_PER_MS;
    return true;
}

static bool waiter_step_pausing(struct waiter *w)
{
    return waiter_is_wanted(w) &&
           (loop_timer_is_running(&w->pause) || waiter_ask(w, WAITER_TESTING, FS_LOCK_TEST));
}

static bool waiter_step_testing(struct waiter *w)
{
    const int status = waiter_status(w);

    if (!waiter_is_wanted(w) || (status != 0 && status != FS_LOCKED))
        return false;
    if (status == FS_LOCKED || !waiter_takes_turn(w))
        return waiter_pause(w);
    w->state = WAITER_CONNECTING;
    nlm_callback_open(&w->callback);
    return true;
}

static bool waiter_step_connecting(struct waiter *w)
{
    const int result = nlm_callback_poll(&w->callback);

    if (result != 0)
        return result == -EINPROGRESS;
    if (w->procedure != NLM_GRANTED)
        return waiter_call(w);
    return waiter_is_wanted(w) && waiter_ask(w, WAITER_OFFERING, FS_LOCK);
}

static bool waiter_step_offering(struct waiter *w)
{
    struct fs_lock offer;

    if (waiter_status(w) == FS_LOCKED)
        return waiter_pause(w);
    if (waiter_status(w) != 0 || !fs_lock_next(w->meta.reply.entries, &(size_t){0}, &offer))
        return false;
    w->meta.request.lock.holder = offer.holder;
    w->turn_ns = 0;
    if (w->is_cancelled)
        return waiter_ask(w, WAITER_WITHDRAWING, FS_LOCK_CANCEL);
    if (loop_now(w->server->loop) - w->asked_ns > OFFER_FRESH_MS * NS_PER_MS)
        return waiter_ask(w, WAITER_OFFERING, FS_LOCK_STATE);
    return waiter_call(w);
}

/* Without an answer the offer stays: the client may be using the lock. */
static bool waiter_step_calling(struct waiter *w)
{
    int result = nlm_callback_poll(&w->callback);

    if (result == -EINPROGRESS || w->procedure != NLM_GRANTED)
        return result == -EINPROGRESS;
    if (result == 0)
        result = nlm_status_parse(w->callback.result);
    const bool is_refused = result > NLM4_GRANTED || result == -EACCES || result == -ENOTSUP;
    return is_refused && waiter_ask(w, WAITER_WITHDRAWING, FS_LOCK_CANCEL);
}

static void waiter_step(struct task *task)
{
    static bool (*const steps[])(struct waiter * w) = {
        [WAITER_PAUSING] = waiter_step_pausing,       [WAITER_TESTING] = waiter_step_testing,
        [WAITER_CONNECTING] = waiter_step_connecting, [WAITER_OFFERING] = waiter_step_offering,
        [WAITER_CALLING] = waiter_step_calling,
    };
    struct waiter *w = container_of(task, struct waiter, task);

    if (w->is_asking || (w->state != WAITER_WITHDRAWING && steps[w->state](w)))
        return;
    nlm_callback_close(&w->callback);
    loop_timer_stop(w->server->loop, &w->pause);
    task_cancel(&w->task);
    list_remove(&w->link);
    atomic_fetch_sub(&w->server->loops->lock_waiters_count, 1);
    free(w);
}

/* ---- All of them ---- */

/* NULL: there are too many. */
static struct waiter *waiter_new(const struct nfs_conn *c, uint32_t procedure)
{
    struct nfs_server *s = c->server;
    uint32_t of_host = 0;

    list_for_each (pos, &s->lock_waiters)
        of_host += container_of(pos, struct waiter, link)->host == c->host_id;
    if (of_host >= NLM_HOST_WAITERS_MAX ||
        !nfs_loops_count_up(&s->loops->lock_waiters_count, NLM_WAITERS_MAX))
        return NULL;
    struct waiter *w = mem_zalloc(sizeof(*w));
    w->server = s;
    w->host = c->host_id;
    w->since_ns = loop_now(s->loop);
    w->procedure = procedure;
    task_init(&w->task, waiter_step);
    loop_timer_init(&w->pause, waiter_on_pause);
    nlm_callback_init(&w->callback, s->loop, &w->task, ONC_NLM, &c->local, &c->address);
    list_init(&w->link);
    list_push(&s->lock_waiters, &w->link);
    return w;
}

/* One that has called already is of an earlier request for the same lock. */
static struct waiter *waiter_find(const struct nfs_call *call)
{
    const struct fs_lock *a = &call->meta.request.lock;

    list_for_each (pos, &call->conn->server->lock_waiters) {
        struct waiter *w = container_of(pos, struct waiter, link);
        const struct fs_lock *b = &w->meta.request.lock;
        if (w->state < WAITER_CALLING && waiter_is_on_file(w, &call->meta) &&
            a->client == b->client && a->pid == b->pid && a->first == b->first &&
            a->last == b->last && a->is_exclusive == b->is_exclusive &&
            a->owner.len == b->owner.len && memcmp(a->owner.base, w->owner, a->owner.len) == 0)
            return w;
    }
    return NULL;
}

static void waiter_cancel(struct waiter *w)
{
    w->is_cancelled = true;
    loop_wake(w->server->loop, &w->task);
}

static struct slice text_keep(struct slice text, uint8_t copy[FS_LOCK_TEXT_KEPT])
{
    const size_t len = text.len < FS_LOCK_TEXT_KEPT ? text.len : FS_LOCK_TEXT_KEPT;

    memcpy(copy, text.base, len);
    return (struct slice){copy, len};
}

void nlm_waiter_add(const struct nfs_call *call, const struct nlm_args *args)
{
    nlm_waiters_cancel_rebooted(call->conn->server, call->meta.request.lock.client, args->boot);
    struct waiter *w = waiter_find(call) == NULL ? waiter_new(call->conn, NLM_GRANTED) : NULL;
    if (w == NULL)
        return;
    struct xdr_out granted = xdr_out(w->args, sizeof(w->args));
    nlm_granted_put(&granted, args);
    w->args_len = granted.len;
    w->meta = (struct nfs_meta){.volume = call->volume,
                                .request = call->meta.request,
                                .memory = w->memory,
                                .memory_size = sizeof(w->memory),
                                .done = waiter_on_reply};
    struct fs_lock *l = &w->meta.request.lock;
    l->owner = text_keep(l->owner, w->owner);
    l->name = text_keep(l->name, w->name);
    l->is_offer = true;
    waiter_pause(w);
}

void nlm_waiter_cancel(const struct nfs_call *call)
{
    struct waiter *w = waiter_find(call);

    if (w != NULL)
        waiter_cancel(w);
}

bool nlm_waiter_is_calling(const struct nfs_call *call)
{
    const struct fs_request *a = &call->meta.request;

    list_for_each (pos, &call->conn->server->lock_waiters) {
        const struct waiter *w = container_of(pos, struct waiter, link);
        const struct fs_request *b = &w->meta.request;
        if (w->state == WAITER_CALLING && w->meta.volume == call->volume && a->file == b->file &&
            a->lock.client == b->lock.client && a->lock.pid == b->lock.pid)
            return true;
    }
    return false;
}

void nlm_waiters_cancel_rebooted(struct nfs_server *s, uint64_t client, uint64_t boot)
{
    list_for_each (pos, &s->lock_waiters) {
        struct waiter *w = container_of(pos, struct waiter, link);
        if (w->meta.request.lock.client == client && w->meta.request.lock.boot != boot)
            waiter_cancel(w);
    }
}

/* Files that share a bit only cost a needless test. */
static uint64_t file_bit(const struct nfs_meta *m)
{
    return UINT64_C(1) << (mix64(m->volume) + m->request.file) % 64;
}

static void waiter_end_pause(struct waiter *w)
{
    if (w->state != WAITER_PAUSING)
        return;
    loop_timer_stop(w->server->loop, &w->pause);
    loop_wake(w->server->loop, &w->task);
}

void nlm_waiters_on_unlock(struct loop_msg *msg)
{
    struct nfs_server *s = container_of(msg, struct nfs_server, unlock);
    const uint64_t files = atomic_exchange(&s->unlocked, 0);

    list_for_each (pos, &s->lock_waiters) {
        struct waiter *w = container_of(pos, struct waiter, link);
        if ((files & file_bit(&w->meta)) != 0)
            waiter_end_pause(w);
    }
}

void nlm_waiters_wake(const struct nfs_call *call)
{
    struct nfs_server *s = call->conn->server;

    if (atomic_load(&s->loops->lock_waiters_count) == 0)
        return;
    list_for_each (pos, &s->lock_waiters) {
        struct waiter *w = container_of(pos, struct waiter, link);
        if (waiter_is_on_file(w, &call->meta))
            waiter_end_pause(w);
    }
    for (uint32_t i = 0; i < s->loops->count; i++) {
        struct nfs_server *other = s->loops->servers[i];
        if (other != s && atomic_fetch_or(&other->unlocked, file_bit(&call->meta)) == 0)
            loop_post(other->loop, &other->unlock);
    }
}

void nlm_message_send(const struct nfs_call *call, struct slice result)
{
    struct waiter *w = waiter_new(call->conn, call->rpc.procedure - NLM_TEST_MSG + NLM_TEST_RES);

    if (w == NULL)
        return;
    memcpy(w->args, result.base, result.len);
    w->args_len = result.len;
    w->state = WAITER_CONNECTING;
    nlm_callback_open(&w->callback);
}

void nlm_waiters_free(struct nfs_server *s)
{
    struct list *link;

    while ((link = list_pop(&s->lock_waiters)) != NULL)
        free(container_of(link, struct waiter, link));
}
