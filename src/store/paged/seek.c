#include "store/paged/seek.h"

#include <errno.h>
#include <stdlib.h>

#include "base/crc32c.h"
#include "store/index/lookup.h"
#include "store/paged/entry.h"

enum {
    SLEEP_NS = 50 * 1000 * 1000,
    GONE_MAX = 512, /* entries that a search with is_gone() passes over */
    ANSWERS_MIN = 8,
    ANSWERS_PER_CALLER = 4, /* a step of a listing may need three answers at once */
};

struct search {
    struct hash_link by_query;
    struct list link; /* in seeks.running or .answered */
    struct store *store;
    struct seek_query query;
    struct tree_seek seek;
    struct task task;
    struct list waiters;
    struct seek_answer answer;
    void *value; /* a copy of the answer's */
    int result;  /* -EAGAIN while it runs */
    uint32_t rejected;
    struct store_lanes *equal_lanes; /* a copy of the query's */
    uint64_t generation;             /* of the tree, in which it has come as far as seek.from */
    struct seek_answer newest;       /* of the runs of lanes before that */
};

struct waiter {
    struct hash_link by_task;
    struct list link;
    const struct list *queue;
    struct task *task;
};

struct seeks {
    struct store *store;
    struct hash searches, waiters;
    struct list running, answered; /* the least recently used first */
    struct list sleepers;
    struct loop_timer timer;
    struct search *spare;
    uint32_t running_count, running_peak;
};

/* ---- Waiters ---- */

static void waiter_add(struct seeks *k, struct list *queue, struct task *task)
{
    if (task == NULL)
        return;
    for (struct hash_link *l = hash_find(&k->waiters, (uintptr_t)task); l != NULL;
         l = hash_next(l)) {
        if (container_of(l, struct waiter, by_task)->queue == queue)
            return;
    }
    struct waiter *w = mem_zalloc(sizeof(*w));
    w->queue = queue;
    w->task = task;
    list_init(&w->link);
    list_push(queue, &w->link);
    hash_insert(&k->waiters, &w->by_task, (uintptr_t)task);
}

static void waiters_release(struct seeks *k, struct list *queue, bool wakes)
{
    for (struct list *l; (l = list_pop(queue)) != NULL;) {
        struct waiter *w = container_of(l, struct waiter, link);
        if (wakes)
            loop_wake(k->store->loop, w->task);
        hash_remove(&k->waiters, &w->by_task);
        free(w);
    }
}

void store_cancel_wake(struct store *s, struct task *wake)
{
    for (struct hash_link *l; (l = hash_find(&s->seeks->waiters, (uintptr_t)wake)) != NULL;) {
        struct waiter *w = container_of(l, struct waiter, by_task);
        hash_remove(&s->seeks->waiters, l);
        list_remove(&w->link);
        free(w);
    }
}

void seeks_sleep(struct store *s, struct task *wake)
{
    struct seeks *k = s->seeks;

    waiter_add(k, &k->sleepers, wake);
    if (wake != NULL && !loop_timer_is_running(&k->timer))
        loop_timer_start(s->loop, &k->timer, loop_now(s->loop) + SLEEP_NS);
}

static void seeks_on_timer(struct loop_timer *timer)
{
    struct seeks *k = container_of(timer, struct seeks, timer);

    waiters_release(k, &k->sleepers, true);
}

/* ---- The tree ---- */

/* A seek has met a bad page. 0: repeat it now. */
static int seek_await_loss(struct store *s, const struct tree_seek *seek)
{
    if (seek->is_blocking)
        return unknown_declare_losses(s) ? 0 : -EBADMSG;
    unknown_wake(s);
    seeks_sleep(s, seek->wake);
    return -EAGAIN;
}

int seek_step(struct store *s, struct tree_seek *seek, struct tree_item *out)
{
    const struct tree_key from = seek->from;
    int result;

    while ((result = tree_next(s->trees[TREE_OBJECTS], seek, out)) == -EBADMSG) {
        seek->from = from;
        result = seek_await_loss(s, seek);
        if (result != 0)
            break;
    }
    if (result == -EIO && s->loop != NULL) /* before a pin reports it */
        store_fail(s, -EIO, "read of the index");
    return result;
}

/* A hidden entry counts if the index has the same version, since that may be paged out at any time. */
static bool search_may_note(const struct search *h, const struct tree_key *key, uint64_t version)
{
    struct store *s = h->store;
    const struct store_id id = key_id(key);
    const struct object *o = object_find(s, &id);

    if (index_hides(s, &id) && (o == NULL || o->work != 0 || o->version != version))
        return false;
    return placement_pg(s, &id) == h->query.pg &&
           (h->query.is_gone == NULL || !h->query.is_gone(h->query.arg, id.image));
}

static bool search_accepts(struct tree_seek *seek, const struct tree_item *item)
{
    struct search *h = container_of(seek, struct search, seek);
    const struct entry e = entry_decode(item->value, NULL);

    if ((!e.deleted || e.version >= h->query.graves) && search_may_note(h, &item->key, e.version))
        return true;
    /* A deleted image may have millions of the newest entries. This ends the search with its best so far. */
    if (h->query.is_gone != NULL && ++h->rejected == GONE_MAX) {
        seek->version_min = UINT64_MAX;
        h->answer.is_truncated = true;
    }
    return false;
}

static int search_range(struct search *h)
{
    struct store *s = h->store;
    struct seek_answer *a = &h->answer;

    if (h->query.version_max == 0)
        return seek_step(s, &h->seek, &a->item);
    for (;;) {
        int result = tree_newest(s->trees[TREE_OBJECTS], &h->seek, h->query.version_max,
                                 &a->item.key, &a->version);
        if (result < 0 || !h->seek.has_bad_pages)
            return result;
        h->seek.has_bad_pages = false;
        result = seek_await_loss(s, &h->seek);
        if (result != 0)
            return result;
    }
}

/* Limits the seek to the run of equal lanes, or of others, at its position. Returns true if that is the last. */
static bool search_enter_run(struct search *h)
{
    const struct seek_query *q = &h->query;
    uint32_t lane = key_lane(&h->seek.from) - q->first_lane;

    check(lane < q->lanes_count);
    h->seek.wants_tombstones = store_lanes_have(q->equal_lanes, lane);
    while (lane < q->lanes_count &&
           store_lanes_have(q->equal_lanes, lane) == h->seek.wants_tombstones)
        lane++;
    const struct tree_key end = key_of_lane(key_pool(&q->from), q->first_lane + lane);
    const bool is_last = !tree_key_less(&end, &q->end);
    h->seek.end = is_last ? q->end : end;
    return is_last;
}

/* Searches one run after another. Like any seek, it starts over after a publication. */
static int search_runs(struct search *h)
{
    struct tree *t = h->store->trees[TREE_OBJECTS];

    if (h->generation != tree_generation(t)) {
        tree_cancel(t, &h->seek);
        h->generation = tree_generation(t);
        h->seek.from = h->query.from;
        h->seek.version_min = h->query.version_min;
        h->answer = h->newest = (struct seek_answer){0};
        h->rejected = 0;
    }
    for (bool is_last = false; !is_last; h->seek.from = h->seek.end) {
        is_last = search_enter_run(h);
        const int result = search_range(h);
        if (result < 0 || (result == 1 && h->query.version_max == 0))
            return result;
        if (result == 1)
            h->newest = h->answer;
        if (result == 1 && h->seek.version_min <= h->answer.version)
            h->seek.version_min = h->answer.version + 1;
    }
    h->newest.is_truncated = h->answer.is_truncated;
    h->answer = h->newest;
    return h->answer.version != 0;
}

static int search_run(struct search *h)
{
    const bool has_runs =
        h->query.equal_lanes != NULL && tree_key_less(&h->query.from, &h->query.end);

    return has_runs ? search_runs(h) : search_range(h);
}

/* ---- Searches ---- */

static uint64_t query_hash(const struct seek_query *q)
{
    return crc32c(0, &q->from, sizeof(q->from));
}

static bool query_equals(const struct seek_query *a, const struct seek_query *b)
{
    if (memcmp(a, b, offsetof(struct seek_query, equal_lanes)) != 0)
        return false;
    if (a->equal_lanes == NULL || b->equal_lanes == NULL)
        return a->equal_lanes == b->equal_lanes;
    return memcmp(a->equal_lanes, b->equal_lanes, sizeof(*a->equal_lanes)) == 0;
}

static void search_free(struct seeks *k, struct search *h)
{
    waiters_release(k, &h->waiters, false);
    store_cancel_wake(k->store, &h->task);
    task_cancel(&h->task);
    hash_remove(&k->searches, &h->by_query);
    list_remove(&h->link);
    free(h->equal_lanes);
    free(h->value);
    free(h);
}

static void searches_free(struct seeks *k, struct list *list)
{
    while (!list_empty(list))
        search_free(k, container_of(list_pop(list), struct search, link));
}

static void search_step(struct task *task)
{
    struct search *h = container_of(task, struct search, task);
    struct seeks *k = h->store->seeks;
    struct slice *value = &h->answer.item.value;

    if (h->result != -EAGAIN)
        return;
    h->result = search_run(h);
    if (h->result == -EAGAIN)
        return;
    if (h->result == 1 && value->len > 0) {
        h->value = memcpy(mem_zalloc(value->len), value->base, value->len);
        value->base = h->value;
    }
    k->running_count--;
    list_remove(&h->link);
    list_push(&k->answered, &h->link);
    waiters_release(k, &h->waiters, true);
    if (k->searches.count - k->running_count >
        ANSWERS_MIN + (uint64_t)ANSWERS_PER_CALLER * k->running_peak)
        search_free(k, container_of(list_pop(&k->answered), struct search, link));
}

static struct search *search_find(struct seeks *k, const struct seek_query *q)
{
    for (struct hash_link *l = hash_find(&k->searches, query_hash(q)); l != NULL;
         l = hash_next(l)) {
        struct search *h = container_of(l, struct search, by_query);
        if (!query_equals(&h->query, q))
            continue;
        if (h->result == 1 && q->version_max != 0 &&
            !search_may_note(h, &h->answer.item.key, h->answer.version)) {
            search_free(k, h);
            break;
        }
        if (h->result != -EAGAIN) {
            list_remove(&h->link);
            list_push(&k->answered, &h->link);
        }
        return h;
    }
    return NULL;
}

/* It is only kept if it has to wait. */
static struct search *search_start(struct seeks *k, const struct seek_query *q)
{
    if (k->spare == NULL)
        k->spare = mem_zalloc(sizeof(*k->spare));
    struct search *h = k->spare;
    *h = (struct search){.store = k->store, .query = *q};
    h->seek = (struct tree_seek){
        .from = q->from,
        .end = q->end,
        .version_min = q->version_min,
        .accepts = q->version_max != 0 ? search_accepts : NULL,
        .wake = &h->task,
        .read_ahead = q->read_ahead,
        .is_background = q->is_background != 0,
        .is_blocking = k->store->is_blocking,
    };
    task_init(&h->task, search_step);
    list_init(&h->waiters);
    list_init(&h->link);
    h->result = search_run(h);
    if (h->result != -EAGAIN)
        return h;
    k->spare = NULL;
    if (q->equal_lanes != NULL) {
        h->equal_lanes = mem_zalloc(sizeof(*h->equal_lanes));
        *h->equal_lanes = *q->equal_lanes;
        h->query.equal_lanes = h->equal_lanes;
    }
    hash_insert(&k->searches, &h->by_query, query_hash(q));
    list_push(&k->running, &h->link);
    if (++k->running_count > k->running_peak)
        k->running_peak = k->running_count;
    return h;
}

int seek_ask(struct store *s, const struct seek_query *query, struct task *wake,
             struct seek_answer *out)
{
    const uint64_t losses = s->counters.bad_pages_total;
    struct search *h = s->is_blocking ? NULL : search_find(s->seeks, query);

    if (h == NULL)
        h = search_start(s->seeks, query);
    if (s->counters.bad_pages_total != losses)
        return -EINTR;
    if (h->result == -EAGAIN)
        waiter_add(s->seeks, &h->waiters, wake);
    *out = h->answer;
    return h->result;
}

void seeks_invalidate(struct store *s)
{
    struct seeks *k = s->seeks;

    searches_free(k, &k->answered);
    k->running_peak = k->running_count;
    waiters_release(k, &k->sleepers, true);
}

void seeks_init(struct store *s)
{
    struct seeks *k = mem_zalloc(sizeof(*k));

    k->store = s;
    hash_init(&k->searches, 16);
    hash_init(&k->waiters, 16);
    list_init(&k->running);
    list_init(&k->answered);
    list_init(&k->sleepers);
    loop_timer_init(&k->timer, seeks_on_timer);
    s->seeks = k;
}

void seeks_halt(struct store *s)
{
    struct seeks *k = s->seeks;

    loop_timer_stop(s->loop, &k->timer);
    searches_free(k, &k->running);
    searches_free(k, &k->answered);
}

void seeks_free(struct store *s)
{
    struct seeks *k = s->seeks;

    searches_free(k, &k->running);
    searches_free(k, &k->answered);
    waiters_release(k, &k->sleepers, false);
    hash_deinit(&k->searches);
    hash_deinit(&k->waiters);
    free(k->spare);
    free(k);
}
