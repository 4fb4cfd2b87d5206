#include "client/internal.h"

#include <errno.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "client/journal.h"

/*
 * The write-back cache of an image (C11 to C14 in README.md). A write is acknowledged once it is in
 * the in-memory journal (journal.h). It is sent to the OSDs at once, unless an earlier overlapping
 * write is still in the journal. Every other operation bypasses the cache (it *passes*): it waits
 * for the overlapping writes that were in the journal when it arrived, and then runs as if there
 * were no cache. Only a read that lies within the newest of those writes is served from memory.
 *
 *     WRITING --our epoch or client ID has ended--> BROKEN --nobody else has written--> ASKING
 *        ^  ^----somebody may have: the writes are lost---+  ^-------refused--------------+ |
 *        +-------------------------the write lease is ours again----------------------------+
 *
 * A cache that finds writes of an earlier process in its journal starts as BROKEN.
 */

enum { CACHE_AGAIN_MS = 1000 };

enum cache_state { CACHE_WRITING, CACHE_BROKEN, CACHE_ASKING };

struct cache_send {
    struct client_op op;
    struct client_cache *cache;
    uint64_t number;
    uint32_t behind; /* earlier writes in the journal to its bytes */
    bool is_sent;
};

struct client_cache {
    struct client *client;
    struct list link; /* in client.caches */
    struct hash_link by_image;
    enum cache_state state;
    struct task task;
    struct loop_timer again; /* runs while the cluster refuses */
    int refusal;             /* … with this */
    bool has_told_refusal;

    struct kept memory;
    struct journal *journal;
    struct journal_span span;
    uint64_t found_end; /* numbers before it are of an earlier process */
    uint32_t losses;
    bool is_used;    /* by a handle; false: not known */
    bool is_watched; /* by a hold, until it is empty */

    struct client_handle *handle; /* its own: writes outlive that of their caller */
    struct client_pen_take take;
    struct list waiting, passing; /* client_op.cache_link */
    uint32_t sent_count;
    struct cache_send sends[JOURNAL_WRITES];
};

static bool cache_is_empty(const struct client_cache *k)
{
    return k->span.first == k->span.end;
}

static const struct map_image *cache_row(const struct client_cache *k)
{
    return map_image(k->client->map, k->handle->id);
}

static struct journal_pen pen_of(const struct map_image *row)
{
    return (struct journal_pen){row->pen, row->epoch};
}

static bool op_touches(const struct client_op *op, uint64_t offset, uint64_t len)
{
    const uint64_t span = op->kind == CLIENT_EXTENTS && op->reach > op->len ? op->reach : op->len;

    return op->kind == CLIENT_FLUSH || (op->offset < offset + len && offset < op->offset + span);
}

/* How many writes before `end` are to bytes of this operation. `last`: the newest of them. */
static uint32_t cache_count_before(const struct client_cache *k, const struct client_op *op,
                                   uint64_t end, const struct journal_write **last)
{
    uint32_t count = 0;

    for (uint64_t number = k->span.first; number < end; number++) {
        const struct journal_write *w = journal_find(k->journal, number);
        if (w != NULL && op_touches(op, w->offset, w->len)) {
            *last = w;
            count++;
        }
    }
    return count;
}

/* ---- From the journal to the cluster ---- */

static struct cache_send *send_of(struct client_cache *k, uint64_t number)
{
    return &k->sends[number % JOURNAL_WRITES];
}

static void send_on_done(struct client_op *op);

static void send_prepare(struct client_cache *k, uint64_t number)
{
    const struct journal_write *w = journal_find(k->journal, number), *last;
    struct cache_send *s = send_of(k, number);

    *s = (struct cache_send){.cache = k, .number = number};
    s->op = (struct client_op){.kind = CLIENT_WRITE,
                               .handle = k->handle,
                               .offset = w->offset,
                               .len = w->len,
                               .buf = k->journal->data + w->at,
                               .done = send_on_done};
    s->behind = cache_count_before(k, &s->op, number, &last);
}

static void send_if_free(struct client_cache *k, struct cache_send *s)
{
    if (k->state != CACHE_WRITING || k->refusal != 0 || s->is_sent ||
        (s->behind > 0 && RULE(order_in_cache)))
        return;
    s->is_sent = true;
    k->sent_count++;
    client_op_start(k->client, &s->op);
}

static void cache_send_all(struct client_cache *k)
{
    for (uint64_t number = k->span.first; number < k->span.end; number++) {
        if (journal_find(k->journal, number) != NULL)
            send_if_free(k, send_of(k, number));
    }
}

static void cache_tell_loss(struct client_cache *k, const char *why)
{
    const struct map_image *row = cache_row(k);
    const struct map_trashed *trashed = map_trashed(k->client->map, k->handle->id);
    const struct journal_head *head = &k->journal->head;

    if (row != NULL || trashed != NULL) { /* it may be restored */
        log_error("client",
                  "writes that were not flushed are lost, as %s: restart whoever had the image "
                  "here image=%s",
                  why, row != NULL ? row->name : trashed->name);
        k->client->status.cache_losses_total++;
        client_notice_set(k->client, CLIENT_NOTICE_LOSS, k->handle->id, true);
    }
    k->losses++;
    list_for_each (pos, &k->client->handles) {
        struct client_handle *h = container_of(pos, struct client_handle, link);
        if (h->id == k->handle->id &&
            (h->epoch <= head->held.epoch || h->epoch <= head->asked.epoch))
            h->is_owed_loss = true;
    }
}

static void send_remove(struct client_cache *k, const struct cache_send *s)
{
    journal_remove(k->journal, &k->span, s->number);
    for (uint64_t number = s->number + 1; number < k->span.end; number++) {
        struct cache_send *later = send_of(k, number);
        if (later->behind == 0 || journal_find(k->journal, number) == NULL ||
            !op_touches(&later->op, s->op.offset, s->op.len))
            continue;
        later->behind--;
        send_if_free(k, later);
    }
}

static void send_on_done(struct client_op *op)
{
    struct cache_send *s = container_of(op, struct cache_send, op);
    struct client_cache *k = s->cache;
    struct loop *l = k->client->loop;
    const struct map_image *row = cache_row(k);

    s->is_sent = false;
    k->sent_count--;
    if (row != NULL && row->many_writers) /* no OSD would refuse the next ones */
        k->state = CACHE_BROKEN;
    if (op->result == 0) {
        k->has_told_refusal = false;
        send_remove(k, s);
    } else if (op->result == -ENODATA) {
        cache_tell_loss(k, "no disk gives back the rest of their block");
        k->journal->head.has_lost = 1;
        send_remove(k, s);
    } else if (op->result == -EPERM || op->result == -EREMCHG || op->result == -EKEYREVOKED) {
        k->state = CACHE_BROKEN;
    } else if (k->refusal == 0) {
        MARK(cached_write_is_refused);
        if (!k->has_told_refusal)
            log_warn("client",
                     "writes that were not flushed stay in memory, as the cluster refuses them "
                     "image=%llu error=%d",
                     (unsigned long long)k->handle->id, op->result);
        k->has_told_refusal = true;
        k->refusal = op->result;
        loop_timer_start(l, &k->again, loop_now(l) + CACHE_AGAIN_MS * NS_PER_MS);
    }
    loop_wake(l, &k->task);
}

/* By our map. The OSDs look at the epoch only, which goes on when all may write. */
static bool cache_has_the_pen(const struct client_cache *k)
{
    const struct map_image *row = cache_row(k);

    return row != NULL && !row->read_only && !row->many_writers && row->epoch == k->handle->epoch;
}

static void cache_on_again(struct loop_timer *timer)
{
    struct client_cache *k = container_of(timer, struct client_cache, again);

    k->refusal = 0;
    if (k->state == CACHE_WRITING && !cache_has_the_pen(k))
        k->state = CACHE_BROKEN;
    cache_send_all(k);
    loop_wake(k->client->loop, &k->task);
}

/* ---- When the epoch has ended ---- */

static void cache_lose(struct client_cache *k)
{
    MARK(cached_writes_are_lost);
    cache_tell_loss(k, "this host may no longer make them");
    journal_lose(k->journal, &k->span);
    k->state = CACHE_WRITING;
}

static void cache_on_pen(struct client_pen_take *t)
{
    struct client_cache *k = container_of(t, struct client_cache, take);

    k->state = CACHE_BROKEN; /* then the map has changed, and is judged again */
    if (t->result == 0 && t->is_shared) {
        cache_lose(k);
    } else if (t->result == 0) {
        MARK(cached_writes_are_done_again);
        k->state = CACHE_WRITING;
        cache_send_all(k);
    }
    loop_wake(k->client->loop, &k->task);
}

/* Only this host's clients write to its memory. */
static bool is_locked_out(const struct client_cache *k, const struct map_image *row)
{
    const struct map_note *note = client_handle_note(k->handle);
    char host[META_NAME_MAX];

    if (!map_attachment_may_write(k->client->map, row, k->handle->attachment) ||
        client_handle_is_locked_out(k->handle))
        return true;
    map_host_name(k->client->map, k->client->config.home, host);
    return note != NULL && note->is_reserved && strcmp(note->holder, host) != 0;
}

/* A new epoch ends what the earlier process or id had under way. */
static void cache_judge(struct client_cache *k)
{
    const struct map_image *row = cache_row(k);
    const struct map_host home = map_host_of_node(k->client->map, k->client->config.home);

    client_handle_set_host(k->handle, &home); /* after a detach, the journal's pen is gone */
    if (cache_is_empty(k)) {
        k->state = CACHE_WRITING;
    } else if (row != NULL && row->epoch < k->journal->head.held.epoch) {
        return; /* our map is older than the writes */
    } else if (row == NULL || row->read_only || is_locked_out(k, row) ||
               (!journal_knows_pen(&k->journal->head, pen_of(row)) && RULE(pen_of_cache))) {
        cache_lose(k);
    } else if (client_holds_allow_replay(k->client, row->id)) {
        k->state = CACHE_ASKING;
        k->handle->has_pen = false;
        client_handle_set_epoch(k->handle, row->epoch);
        k->take =
            (struct client_pen_take){.handle = k->handle, .has_come = true, .done = cache_on_pen};
        client_pen_take(k->client, &k->take);
    }
}

/* ---- What passes ---- */

static int cache_flush_result(struct client_cache *k, const struct client_op *op)
{
    const bool is_owed = op->handle->is_owed_loss;

    if (!op->may_cache || MUTANT(loss_is_not_told))
        return 0;
    op->handle->is_owed_loss = false;
    if (k->journal->head.has_lost == 0)
        return is_owed ? -EIO : 0;
    if (!client_flush_knows_loss(op, k->losses))
        return -EIO;
    k->journal->head.has_lost = 0;
    return 0;
}

/* False: it has to wait. */
static bool cache_let_pass(struct client_cache *k, struct client_op *op)
{
    const struct journal_write *last = NULL;
    const bool is_behind = cache_count_before(k, op, op->cache_end, &last) > 0 &&
                           (op->kind != CLIENT_FLUSH || RULE(flush_of_cache));

    if (is_behind && op->kind == CLIENT_READ && k->state == CACHE_WRITING &&
        op->handle->epoch == k->handle->epoch && last->offset <= op->offset &&
        op->offset + op->len <= last->offset + last->len && cache_has_the_pen(k)) {
        memcpy(op->buf, k->journal->data + last->at + (op->offset - last->offset), op->len);
        list_remove(&op->cache_link);
        client_op_answer(op, 0);
        return true;
    }
    if (is_behind && (k->refusal == 0 || op->kind == CLIENT_READ || op->kind == CLIENT_EXTENTS))
        return false;

    list_remove(&op->cache_link);
    const int result = is_behind                  ? k->refusal
                       : op->kind == CLIENT_FLUSH ? cache_flush_result(k, op)
                                                  : 0;
    if (result != 0) {
        client_op_answer(op, result);
        return true;
    }
    if (client_op_is_write(op))
        list_push(&k->passing, &op->cache_link);
    client_op_go(op);
    return true;
}

static bool list_changes(const struct list *ops, const struct client_op *op)
{
    list_for_each (pos, ops) {
        const struct client_op *other = container_of(pos, struct client_op, cache_link);
        if (client_op_is_write(other) && op_touches(other, op->offset, op->len))
            return true;
    }
    return false;
}

/* ---- Open and close ---- */

static void cache_step(struct task *task);

static struct client_cache *cache_find(struct client *c, uint64_t image)
{
    struct hash_link *l =
        c->caches_by_image.count > 0 ? hash_find(&c->caches_by_image, image) : NULL;

    return l != NULL ? container_of(l, struct client_cache, by_image) : NULL;
}

/* What is under way already passes. */
static void cache_see_writes(struct client_cache *k)
{
    list_for_each (pos, &k->client->ops_open) {
        struct client_op *op = container_of(pos, struct client_op, open_link);
        if (op->handle->id == k->handle->id && client_op_is_write(op) &&
            op->state != CLIENT_OP_HELD)
            list_push(&k->passing, &op->cache_link);
    }
}

/* NULL: the handle does without. */
static struct client_cache *cache_open(struct client_handle *h, bool makes)
{
    struct client *c = h->client;
    struct kept memory;

    if (!client_kept_open(h, makes, &memory))
        return NULL;

    struct client_cache *k = mem_zalloc(sizeof(*k));
    k->client = c;
    k->memory = memory;
    k->journal = memory.base;
    k->span = journal_open(k->journal);
    /* It was damaged, or its process may have died too soon. */
    if (k->journal->head.has_lost != 0 && !client_notice_is_shown(c, CLIENT_NOTICE_LOSS, h->id))
        client_notice_set(c, CLIENT_NOTICE_LOSS, h->id, true);
    k->found_end = k->span.end;
    k->state = cache_is_empty(k) ? CACHE_WRITING : CACHE_BROKEN;
    k->handle = client_handle_copy(h);
    client_handle_set_writer(k->handle, map_host_of_node(c->map, c->config.home));
    task_init(&k->task, cache_step);
    loop_timer_init(&k->again, cache_on_again);
    list_init(&k->waiting);
    list_init(&k->passing);
    list_init(&k->link);
    list_push(&c->caches, &k->link);
    hash_insert(&c->caches_by_image, &k->by_image, h->id);
    for (uint64_t number = k->span.first; number < k->span.end; number++) {
        if (journal_find(k->journal, number) != NULL)
            send_prepare(k, number);
    }
    cache_see_writes(k);
    loop_wake(c->loop, &k->task);
    return k;
}

static void cache_free(struct client_cache *k, bool is_wanted)
{
    struct client *c = k->client;

    c->keeper->close(c->keeper, &k->memory,
                     !is_wanted || (cache_is_empty(k) && k->journal->head.has_lost == 0));
    list_remove(&k->link);
    hash_remove(&c->caches_by_image, &k->by_image);
    free(k);
}

void client_caches_close(struct client *c)
{
    while (!list_empty(&c->caches)) {
        struct client_cache *k = container_of(c->caches.next, struct client_cache, link);
        if (!cache_is_empty(k))
            log_warn("client", "writes that were not flushed have not reached the cluster");
        cache_free(k, true);
    }
    hash_deinit(&c->caches_by_image);
}

static bool cache_has_settled(const struct client_cache *k, const struct client_handle *h)
{
    return k->refusal != 0 || (k->span.first >= k->found_end && k->span.first > h->cached_last);
}

static void cache_wake_settled(struct client_cache *k)
{
    struct client *c = k->client;

    for (struct list *pos = c->settling.next, *next; pos != &c->settling; pos = next) {
        struct client_handle *h = container_of(pos, struct client_handle, settling_link);
        next = pos->next;
        if (h->id == k->handle->id && cache_has_settled(k, h))
            client_settling_end(h);
    }
}

static bool cache_has_users(struct client_cache *k)
{
    list_for_each (pos, &k->client->handles) {
        const struct client_handle *h = container_of(pos, struct client_handle, link);
        if (k->is_used)
            break;
        k->is_used = h != k->handle && h->id == k->handle->id && h->snapshot == 0;
    }
    return k->is_used;
}

static void cache_step(struct task *task)
{
    struct client_cache *k = container_of(task, struct client_cache, task);

    if (k->state == CACHE_BROKEN && k->sent_count == 0)
        cache_judge(k);
    for (struct list *pos = k->waiting.next, *next; pos != &k->waiting; pos = next) {
        next = pos->next;
        cache_let_pass(k, container_of(pos, struct client_op, cache_link));
    }
    if (k->is_watched && cache_is_empty(k)) {
        k->is_watched = false;
        client_holds_see_drained(k->client, k->handle->id);
    }
    cache_wake_settled(k);
    if (!cache_is_empty(k) || k->state != CACHE_WRITING || cache_has_users(k))
        return;

    struct client_handle *own = k->handle;
    loop_timer_stop(k->client->loop, &k->again);
    task_cancel(&k->task);
    cache_free(k, cache_row(k) != NULL || map_trashed(k->client->map, own->id) != NULL);
    client_handle_close(own);
}

/* ---- What the client asks ---- */

/* By the row, the handle's epoch goes on: so that pen is the one under which the write is made. */
static const struct map_image *op_cached_in(const struct client_op *op)
{
    const struct client_handle *h = op->handle;

    if (op->kind != CLIENT_WRITE || !op->may_cache || !h->has_pen || h->has_no_cache ||
        h->is_write_through || op->len == 0 || op->len > JOURNAL_WRITE_MAX)
        return NULL;
    const struct map_note *note = client_handle_note(h);
    const struct map_image *row =
        note != NULL && note->writes_back ? map_image(h->client->map, h->id) : NULL;
    return row != NULL && row->epoch == h->epoch && row->pen != 0 && !row->read_only ? row : NULL;
}

static bool cache_add(struct client_cache *k, struct client_op *op, const struct map_image *row)
{
    if (k->state != CACHE_WRITING || k->refusal != 0 || k->span.first < k->found_end ||
        (!cache_is_empty(k) && k->handle->epoch != row->epoch) ||
        !journal_has_room(k->journal, &k->span, (uint32_t)op->len) || /* then the lists are long */
        ((list_changes(&k->passing, op) || list_changes(&k->waiting, op)) && RULE(cache_gives_way)))
        return false;
    k->handle->has_pen = true;
    k->handle->attachment = op->handle->attachment;
    client_handle_set_epoch(k->handle, row->epoch);
    journal_hold_pen(k->journal, pen_of(row));

    const uint64_t number =
        journal_add(k->journal, &k->span, op->offset, op->buf, (uint32_t)op->len);
    op->handle->cached_last = number;
    k->client->status.cached_writes_total++;
    send_prepare(k, number);
    client_op_answer(op, 0);
    send_if_free(k, send_of(k, number));
    return true;
}

bool client_cache_take(struct client_op *op)
{
    struct client_handle *h = op->handle;
    struct client_cache *k = h->snapshot == 0 ? cache_find(h->client, h->id) : NULL;

    if (k != NULL && h == k->handle)
        return false;
    const struct map_image *row = op_cached_in(op);
    if (k == NULL && row != NULL)
        k = cache_open(h, true);
    if (k == NULL && client_kept_fails_flush(op)) {
        client_op_answer(op, -EIO);
        return true;
    }
    if (k == NULL)
        return false;
    if (row != NULL && cache_add(k, op, row))
        return true;
    op->cache_end = k->span.end;
    if (op->kind == CLIENT_FLUSH && !list_empty(&k->waiting)) /* it is for these, too */
        loop_wake(h->client->loop, &k->task);
    else if (cache_let_pass(k, op))
        return true;
    list_push(&k->waiting, &op->cache_link);
    return true;
}

bool client_cache_is_there(const struct client_handle *h)
{
    return h->is_beside_cache || cache_find(h->client, h->id) != NULL;
}

bool client_cache_watch(struct client *c, uint64_t image)
{
    struct client_cache *k = cache_find(c, image);

    if (k == NULL || cache_is_empty(k))
        return false;
    k->is_watched = true;
    return true;
}

void client_cache_seek(struct client_handle *h)
{
    if (cache_find(h->client, h->id) == NULL)
        cache_open(h, false);
}

bool client_cache_settle(struct client_handle *h, struct task *task)
{
    if (h->client->keeper == NULL || h->snapshot != 0)
        return true;

    struct client_cache *k = cache_find(h->client, h->id);
    if (k == NULL && !h->has_sought_cache && RULE(journal_of_cache))
        k = cache_open(h, false);
    h->has_sought_cache = k != NULL || h->has_sought_cache || !client_kept_has_to_wait(h);
    if (k != NULL ? cache_has_settled(k, h) : h->has_sought_cache)
        return true;
    client_settling_begin(h, task);
    return false;
}

void client_cache_see_taking(struct client *c, const struct map_image *row)
{
    struct client_cache *k = cache_find(c, row->id);

    if (k != NULL && (cache_is_empty(k) || journal_knows_pen(&k->journal->head, pen_of(row))))
        journal_ask_pen(k->journal, pen_of(row), c->id);
}

void client_caches_wake(struct client *c, uint64_t left)
{
    list_for_each (pos, &c->caches) {
        struct client_cache *k = container_of(pos, struct client_cache, link);
        k->is_used = k->is_used && k->handle->id != left;
        if (left == 0 || k->handle->id == left)
            loop_wake(c->loop, &k->task);
    }
}
