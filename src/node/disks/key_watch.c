#include "node/disks/key_watch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/pool.h"
#include "base/text.h"
#include "node/internal.h"

enum {
    TRY_KEYS_KIND = 170, /* of the control endpoint; neither the request nor the reply has a body */
    FILE_PERIOD_S = 10,
    COMMAND_PERIOD_S = 300, /* a key server may log or charge for each request */
    COMMAND_RETRY_S = 30,
    COMMAND_TRUST_S = 30, /* for this long, a round in which all keys worked answers requests */
    REQUEST_MS = 4000,
    REQUEST_TRAVEL_MS = 500,
    POLL_MS = 10,
};

struct key_request {
    struct list link;
    uint64_t round, deadline_ns;
    struct admin_key_trial *trial; /* of this node's admin API; or */
    struct rpc_request *rpc;       /* of another node */
};

/* ---- On a round's thread ---- */

/* Tries the key of `first` on that disk, and on the later ones that name the same key. */
static void round_try_key(struct key_round *r, struct key_round_disk *first)
{
    struct disk_key key;
    struct problem p;
    struct kek kek;
    const bool is_found = kek_source_find(&r->source, first->slots.kek_name, &kek, &p) == 0;

    for (struct key_round_disk *d = first; d < r->disks + r->count; d++) {
        if (strcmp(d->slots.kek_name, first->slots.kek_name) != 0)
            continue;
        d->is_tried = true;
        d->key_works = is_found && key_slots_unwrap(&d->slots, &kek, &key);
        str_copy(d->why, sizeof(d->why), is_found ? "the key has changed" : p.why);
    }
    explicit_bzero(&key, sizeof(key));
    explicit_bzero(&kek, sizeof(kek));
}

static void *round_main(void *arg)
{
    struct key_round *r = arg;

    for (struct key_round_disk *d = r->disks; d < r->disks + r->count; d++) {
        if (!d->is_tried)
            round_try_key(r, d);
    }
    atomic_store(&r->has_ended, true);
    return NULL;
}

/* ---- Rounds ---- */

static bool is_trying(const struct key_watch *w)
{
    return w->rounds_begun != w->rounds_ended;
}

static void round_begin(struct node *n)
{
    struct key_watch *w = &n->key_watch;
    struct key_round *r = &w->round;
    struct disk_note note;
    pthread_t thread;

    r->count = 0;
    for (uint32_t i = 0; i < n->osds_count; i++) {
        node_disk_note_get(n->osds[i], &note);
        if (n->osds[i]->outcome == NODE_OSD_SERVING && key_slots_are_used(&note.slots))
            r->disks[r->count++] =
                (struct key_round_disk){.osd = n->osds[i]->id, .slots = note.slots};
    }
    atomic_store(&r->has_ended, r->count == 0);
    if (r->count > 0) {
        r->source = (struct kek_source){.dir = n->conf.key_dir, .command = n->conf.key_command};
        node_disk_master(n, &r->source.master);
        if (pthread_create(&thread, NULL, round_main, r) != 0)
            return; /* the round stays due */
        pthread_detach(thread);
    }
    w->rounds_begun++;
}

/* The cluster's own key cannot be lost. It is only missing from a map that is not complete yet. */
static bool has_lost_key(const struct key_round_disk *d)
{
    return !d->key_works && !kek_is_master(d->slots.kek_name);
}

static void note_outcome(struct node *n, const struct key_round_disk *d)
{
    struct node_osd *o = node_osd_find(n, d->osd);

    if (o == NULL || (!d->key_works && !has_lost_key(d)) ||
        !node_disk_note_trial(o, &d->slots, d->key_works))
        return;
    if (d->key_works)
        log_info("node", "the key %s opens osd.%u again", d->slots.kek_name, d->osd);
    else
        log_warn("node", "the key %s no longer opens osd.%u: %s", d->slots.kek_name, d->osd,
                 d->why);
}

static void round_end_if_over(struct node *n)
{
    struct key_watch *w = &n->key_watch;
    struct key_round *r = &w->round;
    const uint64_t now = loop_now(n->control.loop);
    uint64_t period_s = COMMAND_PERIOD_S;

    if (!is_trying(w) || !atomic_load(&r->has_ended))
        return;
    for (const struct key_round_disk *d = r->disks; d < r->disks + r->count; d++) {
        check(d->is_tried);
        note_outcome(n, d);
        if (has_lost_key(d))
            period_s = COMMAND_RETRY_S;
    }
    if (n->conf.key_command[0] == '\0')
        period_s = FILE_PERIOD_S;
    explicit_bzero(&r->source, sizeof(r->source));
    w->due_ns = now + period_s * NS_PER_S;
    w->trusted_until_ns =
        r->count > 0 && period_s == COMMAND_PERIOD_S ? now + COMMAND_TRUST_S * NS_PER_S : 0;
    w->rounds_ended++;
}

/* ---- Requests ---- */

static void request_add(struct node *n, struct admin_key_trial *trial, struct rpc_request *rpc)
{
    struct key_watch *w = &n->key_watch;
    struct key_request *q = mem_zalloc(sizeof(*q));

    round_end_if_over(n);
    const uint64_t now = loop_now(n->control.loop);
    const bool needs_round = is_trying(w) || now >= w->trusted_until_ns;
    if (needs_round && !is_trying(w))
        w->due_ns = 0;
    *q = (struct key_request){.round = w->rounds_ended + needs_round,
                              .deadline_ns = now + REQUEST_MS * NS_PER_MS,
                              .trial = trial,
                              .rpc = rpc};
    list_init(&q->link);
    list_push(&w->requests, &q->link);
    loop_wake(n->control.loop, &w->task);
}

static void request_answer(struct key_request *q, bool is_recorded)
{
    if (q->rpc != NULL) {
        rpc_reply_status(q->rpc, is_recorded ? 0 : -ETIMEDOUT);
    } else {
        q->trial->is_recorded = is_recorded;
        q->trial->done(q->trial);
    }
    free(q);
}

static void trial_on_reply(struct rpc_call *call)
{
    struct admin_key_trial *t = container_of(call, struct admin_key_trial, call);

    t->is_recorded = call->status == 0;
    t->done(t);
}

void node_try_keys(void *node, struct admin_key_trial *t)
{
    struct node *n = node;

    if (t->node == n->identity.node) {
        request_add(n, t, NULL);
        return;
    }
    t->call = (struct rpc_call){.to = net_endpoint_make(NET_CONTROL, t->node),
                                .kind = TRY_KEYS_KIND,
                                .deadline_ns = loop_now(n->control.loop) +
                                               (REQUEST_MS + REQUEST_TRAVEL_MS) * NS_PER_MS,
                                .done = trial_on_reply};
    rpc_call_start(n->control_net, &t->call);
}

bool node_key_watch_handle(struct node *n, struct rpc_request *req)
{
    if (req->kind != TRY_KEYS_KIND || net_endpoint_kind(req->from) != NET_CONTROL)
        return false;
    request_add(n, NULL, req);
    return true;
}

/* ---- The machine ---- */

static void key_watch_step(struct task *task)
{
    struct node *n = container_of(task, struct node, key_watch.task);
    struct key_watch *w = &n->key_watch;
    const uint64_t now = loop_now(n->control.loop);

    check(w->rounds_begun - w->rounds_ended <= 1);
    if (!is_trying(w) && now >= w->due_ns)
        round_begin(n);
    round_end_if_over(n);
    const bool is_synced = node_disk_records_sync(n);
    while (!list_empty(&w->requests)) { /* in the order of their rounds and deadlines */
        const struct key_request *q = container_of(w->requests.next, struct key_request, link);
        const bool is_recorded = is_synced && w->rounds_ended >= q->round;
        if (!is_recorded && now < q->deadline_ns) {
            loop_timer_start(n->control.loop, &w->timer, now + POLL_MS * NS_PER_MS);
            return;
        }
        request_answer(container_of(list_pop(&w->requests), struct key_request, link), is_recorded);
    }
}

void node_key_watch_tick(struct node *n)
{
    loop_wake(n->control.loop, &n->key_watch.task);
}

static void key_watch_on_timer(struct loop_timer *t)
{
    node_key_watch_tick(container_of(t, struct node, key_watch.timer));
}

void node_key_watch_open(struct node *n)
{
    pthread_mutex_init(&n->disk_records.lock, NULL);
    task_init(&n->key_watch.task, key_watch_step);
    loop_timer_init(&n->key_watch.timer, key_watch_on_timer);
    list_init(&n->key_watch.requests);
}

void node_key_watch_close(struct node *n)
{
    struct key_watch *w = &n->key_watch;
    struct list *link;

    while ((link = list_pop(&w->requests)) != NULL)
        free(container_of(link, struct key_request, link));
    loop_timer_stop(n->control.loop, &w->timer);
    task_cancel(&w->task);
}
