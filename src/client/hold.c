#include "client/hold.h"

#include <stdlib.h>

#include "meta/read_snapshot.h"

enum { CALLS_MAX = 32, RENEWALS_PER_TIMEOUT = 4 };

/* ---- Throttles. One stays until its debt is paid, so reconnecting does not clear that. ---- */

struct image_throttle {
    struct throttle throttle;
    struct list link;
    struct hash_link by_image;
    uint32_t snapshot;
    bool is_shared;
};

static void throttle_follow(const struct client *c, struct image_throttle *t)
{
    const struct map_note *note = map_note(c->map, t->by_image.key);
    struct throttle_limits limits = {0};

    if (note != NULL)
        limits = (struct throttle_limits){
            .rate = note->rate, .iops = note->iops, .burst_s = note->burst_s};
    throttle_set(&t->throttle, limits);
}

struct throttle *hold_throttle(const struct client_hold *h)
{
    const bool is_shared = h->key.via != SESSION_VIA_LIBRARY && h->key.via != SESSION_VIA_NVME;
    struct client_holds *all = &h->client->holds;

    for (struct hash_link *l = hash_find(&all->throttles_by_image, h->key.image); l != NULL;
         l = hash_next(l)) {
        struct image_throttle *t = container_of(l, struct image_throttle, by_image);
        if (t->snapshot == h->key.snapshot && t->is_shared == is_shared &&
            (is_shared || throttle_is_idle(&t->throttle)))
            return &t->throttle;
    }
    struct image_throttle *t = mem_zalloc(sizeof(*t));
    t->snapshot = h->key.snapshot;
    t->is_shared = is_shared;
    throttle_init(&t->throttle, h->client->loop);
    list_init(&t->link);
    list_push(&all->throttles, &t->link);
    hash_insert(&all->throttles_by_image, &t->by_image, h->key.image);
    throttle_follow(h->client, t);
    return &t->throttle;
}

static void throttles_see_map(struct client *c)
{
    for (struct list *pos = c->holds.throttles.next, *next; pos != &c->holds.throttles;
         pos = next) {
        struct image_throttle *t = container_of(pos, struct image_throttle, link);
        next = pos->next;
        throttle_follow(c, t);
        if (!throttle_is_idle(&t->throttle))
            continue;
        list_remove(&t->link);
        hash_remove(&c->holds.throttles_by_image, &t->by_image);
        free(t);
    }
}

/* ---- Renewal (C22): one message for all sessions of a program ---- */

static void renewal_schedule(struct client *c)
{
    struct client_holds *all = &c->holds;
    const struct map_client *self = map_client(c->map, c->id);
    uint64_t period_ns = map_config(c->map, SETTING_SESSION_TIMEOUT) / RENEWALS_PER_TIMEOUT;

    if (period_ns == 0 && c->config.node == 0 && read_snapshot_of(c->map, c->id) != NULL)
        period_ns = READ_SNAPSHOT_TIMEOUT_NS / RENEWALS_PER_TIMEOUT;
    if (all->is_renewing || self == NULL || !self->can_expire || period_ns == 0)
        loop_timer_stop(c->loop, &all->renewal_timer);
    else
        loop_timer_start(c->loop, &all->renewal_timer, all->renewed_ns + period_ns);
}

static void renewal_on_answer(struct meta_call *call)
{
    struct client *c = container_of(call, struct client, holds.renewal);

    c->holds.is_renewing = false;
    renewal_schedule(c);
}

static void renewal_on_timer(struct loop_timer *timer)
{
    struct client *c = container_of(timer, struct client, holds.renewal_timer);

    c->holds.is_renewing = true;
    c->holds.renewed_ns = loop_now(c->loop);
    c->holds.renewal =
        (struct meta_call){.loop = c->loop,
                           .command = {.kind = META_CLIENT_RENEW, .client_renew = {c->id}},
                           .done = renewal_on_answer};
    c->config.meta->submit(c->config.meta, &c->holds.renewal);
}

/* ---- One hold ---- */

static void hold_on_answer(struct meta_call *call)
{
    struct client_hold *h = container_of(call, struct client_hold, call);
    struct client *c = h->client;

    if (call->command.kind == META_SESSION_SET || call->command.kind == META_SESSION_END)
        h->record.answer = call->result;
    else if (call->command.kind == META_WRITER_REPORT)
        h->writer.answer = call->result;
    else
        claim_take_answer(h);
    h->is_calling = false;
    c->holds.calls_count--;
    loop_wake(c->loop, &c->holds.queue_task);
    loop_wake(c->loop, &h->task);
}

/*
 * The record comes before the claim: only a program that has had one can expire. A host that has left may be
 * back at once, so that is reported first. But an NVMe host has left only when none of its records remains.
 */
static struct meta_command hold_command(struct client_hold *h)
{
    const bool writer_goes_first = h->writer.has_left && h->key.via != SESSION_VIA_NVME;

    if (writer_is_due(h) && (writer_goes_first || !record_is_due(h)))
        return writer_command(h);
    return record_is_due(h) ? record_command(h) : claim_command(h);
}

static void hold_call(struct client_hold *h)
{
    struct client *c = h->client;

    if (c->holds.calls_count == CALLS_MAX) {
        if (list_empty(&h->queue_link))
            list_push(&c->holds.queue, &h->queue_link);
        return;
    }
    c->holds.calls_count++;
    h->is_calling = true;
    h->called_ns = loop_now(c->loop);
    h->call =
        (struct meta_call){.loop = c->loop, .command = hold_command(h), .done = hold_on_answer};
    c->config.meta->submit(c->config.meta, &h->call);
}

static void hold_tell_sessions(struct client_hold *h)
{
    const bool may_cache = record_allows_cache(h);

    list_for_each (pos, &h->sessions) {
        struct client_session *s = container_of(pos, struct client_session, link);
        s->handle->is_write_through = !may_cache;
        if (s->state != SESSION_OPEN || s->lease == SESSION_LEASE_ASKED)
            loop_wake(h->client->loop, &s->task);
    }
}

static void hold_free(struct client_hold *h)
{
    loop_timer_stop(h->client->loop, &h->timer);
    task_cancel(&h->task);
    list_remove(&h->link);
    list_remove(&h->queue_link);
    hash_remove(&h->client->holds.by_image, &h->by_image);
    free(h);
}

static void hold_step(struct task *task)
{
    struct client_hold *h = container_of(task, struct client_hold, task);
    struct client *c = h->client;
    const bool was_recorded = h->is_recorded;

    record_review(h);
    h->is_settled = !h->is_calling && !record_is_due(h) && !claim_is_due(h) && !writer_is_due(h);
    if (!h->is_settled && !h->is_calling && c->id_state == CLIENT_ID_VALID && !c->holds.is_retired)
        hold_call(h);
    h->is_recorded = record_is_sufficient(h);
    hold_tell_sessions(h);
    if (h->key.via == SESSION_VIA_REPLAY && h->is_recorded && !was_recorded)
        client_caches_wake(c, h->key.image);
    if (h->record.changes > 0)
        loop_timer_start(c->loop, &h->timer, record_next_review_ns(h));
    else if (h->is_settled && list_empty(&h->sessions) && !h->record.wanted.is_open)
        hold_free(h);
}

static void hold_on_timer(struct loop_timer *timer)
{
    struct client_hold *h = container_of(timer, struct client_hold, timer);

    loop_wake(h->client->loop, &h->task);
}

void hold_touch(struct client_hold *h)
{
    h->is_recorded = h->is_settled = false;
    h->touched_ns = loop_now(h->client->loop);
    loop_wake(h->client->loop, &h->task);
}

static bool key_is_same(const struct hold_key *a, const struct hold_key *b)
{
    return a->snapshot == b->snapshot && a->attachment == b->attachment && a->via == b->via &&
           a->host.node == b->host.node && map_host_is_same(&a->host, &b->host);
}

struct client_hold *hold_get(struct client *c, const struct hold_key *key)
{
    for (struct hash_link *l = hash_find(&c->holds.by_image, key->image); l != NULL;
         l = hash_next(l)) {
        struct client_hold *h = container_of(l, struct client_hold, by_image);
        if (key_is_same(&h->key, key))
            return h;
    }
    struct client_hold *h = mem_zalloc(sizeof(*h));
    h->client = c;
    h->key = *key;
    h->serial = ++c->holds.serial_last;
    list_init(&h->link);
    list_init(&h->queue_link);
    list_init(&h->sessions);
    task_init(&h->task, hold_step);
    loop_timer_init(&h->timer, hold_on_timer);
    list_push(&c->holds.all, &h->link);
    hash_insert(&c->holds.by_image, &h->by_image, key->image);
    return h;
}

/* ---- All holds of a client ---- */

static void queue_step(struct task *task)
{
    struct client_holds *all = container_of(task, struct client_holds, queue_task);

    while (all->calls_count < CALLS_MAX && !list_empty(&all->queue))
        hold_step(&container_of(list_pop(&all->queue), struct client_hold, queue_link)->task);
}

bool client_holds_allow_replay(struct client *c, uint64_t image)
{
    const struct hold_key key = {.image = image,
                                 .host = map_host_of_node(c->map, c->config.home),
                                 .via = SESSION_VIA_REPLAY};
    struct client_hold *h = hold_get(c, &key);

    if (!h->record.has_cached)
        hold_touch(h);
    h->record.has_cached = true;
    return h->is_recorded;
}

void client_holds_see_drained(struct client *c, uint64_t image)
{
    for (struct hash_link *l = hash_find(&c->holds.by_image, image); l != NULL; l = hash_next(l))
        hold_touch(container_of(l, struct client_hold, by_image));
}

void client_holds_wake(struct client *c)
{
    if (c->map == NULL)
        return;
    list_for_each (pos, &c->holds.all)
        loop_wake(c->loop, &container_of(pos, struct client_hold, link)->task);
    throttles_see_map(c);
    renewal_schedule(c);
}

void client_retire(struct client *c)
{
    c->holds.is_retired = true;
}

void client_holds_init(struct client *c)
{
    struct client_holds *all = &c->holds;

    list_init(&all->all);
    list_init(&all->queue);
    list_init(&all->throttles);
    hash_init(&all->by_image, 0);
    hash_init(&all->throttles_by_image, 0);
    task_init(&all->queue_task, queue_step);
    loop_timer_init(&all->renewal_timer, renewal_on_timer);
    all->renewed_ns = loop_now(c->loop);
}

void client_holds_deinit(struct client *c)
{
    struct list *link;

    while ((link = list_pop(&c->holds.all)) != NULL)
        free(container_of(link, struct client_hold, link));
    while ((link = list_pop(&c->holds.throttles)) != NULL)
        free(container_of(link, struct image_throttle, link));
    hash_deinit(&c->holds.by_image);
    hash_deinit(&c->holds.throttles_by_image);
}
