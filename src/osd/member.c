#include "osd/member.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "osd/batch.h"
#include "osd/blocks.h"
#include "osd/ec/commit.h"
#include "osd/ec/ec.h"
#include "osd/ec/shards.h"
#include "osd/floor.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"
#include "osd/object_id.h"
#include "osd/pg.h"
#include "osd/purge.h"
#include "osd/recovery/copy.h"
#include "osd/recovery/pace.h"
#include "osd/scrub/unknown.h"
#include "osd/space.h"
#include "osd/split.h"
#include "osd/version.h"
#include "osd/wire.h"
#include "osd/write.h"

/*
 * What a member does for a primary, or for a candidate. Every handler here begins with the promise
 * (R3), and a write to the store is acknowledged only if the promise has not moved on meanwhile: a
 * new primary that has asked may rely on nothing of an older epoch being acknowledged behind its
 * back.
 *
 * Sub-writes of one object arrive in order on one connection, but may be sent again after it broke.
 * So each names the version that it goes on top of:
 *
 *   version <= W                      durable on all members, long ago: acknowledge, change nothing
 *   the object is unknown             refuse, until it is restored (restore.c)
 *   version <= the object's           we have it: acknowledge, once it is durable
 *   previous == the object's version  apply it
 *   previous < the object's version   the primary may have lost ours: refuse, and say so
 *   previous <= W, and no object      it may have lost a deletion: the same
 *   otherwise                         an earlier one is missing: refuse, it will be sent again
 *
 * An adoption that would be applied is also judged by its source (layers/adopt.c).
 *
 * A shard only prepares the version. It does so for an activation too, or takes one back (settle.c), unless
 * a later round has asked what it has.
 */

static void sub_step(struct task *task);
static void sub_step_change(struct osd_sub *s, bool fenced);

static struct osd_sub *sub_get(struct osd_pg *pg, struct rpc_request *req)
{
    struct osd_sub *s = pool_get(&pg->osd->subs_pool);

    if (s == NULL)
        return NULL;
    memset(s, 0, offsetof(struct osd_sub, sw));
    s->osd = pg->osd;
    s->pg = pg;
    s->req = req;
    task_init(&s->task, sub_step);
    list_init(&s->link);
    return s;
}

static void sub_finish(struct osd_sub *s, int status)
{
    struct rpc_request *req = s->req;

    if (s->change != NULL)
        osd_change_end(s);
    list_remove(&s->link);
    task_cancel(&s->task);
    pool_put(&s->osd->subs_pool, s);
    osd_reply(req, status);
}

static void sub_on_store(struct store_write *sw)
{
    struct osd_sub *s = container_of(sw, struct osd_sub, sw);

    osd_purge_see_write(s->pg, sw);
    osd_pg_store_done(s->pg);
    loop_wake(s->osd->loop, &s->task);
}

static void sub_step(struct task *task)
{
    struct osd_sub *s = container_of(task, struct osd_sub, task);
    bool fenced = s->req->epoch < s->pg->promised && RULE(fence);

    if (s->change != NULL && !s->change->is_added) {
        sub_step_change(s, fenced);
        return;
    }
    if (fenced) {
        MARK(sub_write_is_fenced_behind_the_store);
        s->osd->counters.epochs_refused_total++;
    }
    uint8_t body[WIRE_SPACE_SIZE]; /* a body this short is copied by rpc_reply() */
    if (!osd_is_batch_part(s->req) && osd_disk_report_is_due(s->osd, s->req->data_len))
        s->req->reply_body = wire_space_report_encode(osd_disk_report_make(s->osd), body);
    sub_finish(s, fenced ? -EAGAIN : s->sw.result);
}

/* ---- Sub-writes ---- */

static bool sub_is_change(const struct osd_sub *s)
{
    return s->message.kind == WIRE_SUB_CHANGE;
}

/* What only a shard may be asked, and what it may not. */
static bool sub_fits(const struct osd_pg *pg, const struct wire_sub_write *m)
{
    if (m->kind == WIRE_SUB_CHANGE &&
        (pg->code.k == 0 || m->shard <= pg->code.k || m->len == 0 || m->is_of_activation))
        return false;
    if (pg->code.k == 0)
        return m->shard == 0 && !m->is_of_activation && m->len > 0 && m->kind != WIRE_SUB_BACK;
    return m->shard > 0 && m->shard <= pg->code.n && m->version > 0 && m->kind != WIRE_SUB_COVER &&
           m->kind != WIRE_SUB_ADOPT && (m->kind != WIRE_SUB_DELETE || m->len == 0) &&
           (m->kind != WIRE_SUB_BACK || (m->is_of_activation && m->client == 0));
}

static bool sub_parse_adoption(struct osd_sub *s)
{
    const struct wire_sub_write *m = &s->message;

    wire_adoption_layout(wire_decoder(s->req->body.base), &s->adoption);
    return m->client == 0 && s->adoption.from != m->id.image &&
           store_layer_root(s->adoption.from) == store_layer_root(m->id.image);
}

static int sub_parse(const struct osd_pg *pg, struct rpc_request *req, struct osd_sub *s)
{
    static const enum store_write_kind kinds[] = {
        [WIRE_SUB_DATA] = STORE_WRITE,    [WIRE_SUB_ZERO] = STORE_ZERO,
        [WIRE_SUB_DELETE] = STORE_DELETE, [WIRE_SUB_COVER] = STORE_COVER,
        [WIRE_SUB_BACK] = STORE_ROLLBACK, [WIRE_SUB_CHANGE] = STORE_WRITE,
        [WIRE_SUB_ADOPT] = STORE_ADOPT,
    };
    struct wire_sub_write *m = &s->message;

    if (!wire_sub_write_decode(req->body, m, s->crcs) || !sub_fits(pg, m) ||
        req->data_len != wire_sub_write_blocks(m) * STORE_BLOCK ||
        (m->kind == WIRE_SUB_ADOPT && !sub_parse_adoption(s)))
        return -EINVAL;
    s->sw = (struct store_write){
        .kind = kinds[m->kind],
        .id = m->id,
        .pg = pg->id,
        .version = m->version,
        .offset = m->offset,
        .len = m->len,
        .client = m->client,
        .seq = m->seq,
        .client_floor = m->client_floor,
        .data = req->data,
        .crcs = s->crcs,
        .done = sub_on_store,
    };
    return 0;
}

static int sub_verify(const struct osd_sub *s)
{
    const struct store_write *w = &s->sw;

    for (uint32_t i = 0; w->kind == STORE_WRITE && i < w->len / STORE_BLOCK; i++) {
        const uint8_t *block = (const uint8_t *)w->data + (size_t)i * STORE_BLOCK;
        if (crc32c_block(w->id.image, w->id.object, w->offset / STORE_BLOCK + i, block,
                         STORE_BLOCK) != s->crcs[i])
            return -EBADMSG;
    }
    return 0;
}

/* Is a write of this object still on its way to our device? */
static bool sub_object_busy(const struct osd_pg *pg, const struct store_id *id)
{
    list_for_each (pos, &pg->subs) {
        const struct osd_sub *s = container_of(pos, struct osd_sub, link);
        if (osd_same_id(&s->sw.id, id))
            return true;
    }
    list_for_each (pos, &pg->copies) {
        const struct osd_copy *c = container_of(pos, struct osd_copy, link);
        if (c->restores && c->state == OSD_COPY_REPLACING && osd_same_id(&c->st.id, id))
            return true;
    }
    return false;
}

/* 1: apply it; 0: it is here and durable; -errno. */
static int sub_judge(struct osd_sub *s)
{
    struct store_object object;
    const uint64_t previous = s->message.previous;
    const struct store_write *w = &s->sw;

    /* The one it goes on top of may have been dropped already; its writer must come to its end. */
    if ((w->version <= s->pg->stable && RULE(write_age)) ||
        osd_image_is_gone(s->osd, w->id.image)) {
        MARK(sub_write_of_long_ago);
        return 0;
    }
    if (store_is_unknown(s->osd->store, &w->id)) {
        MARK(sub_write_meets_an_unknown_object);
        return MUTANT(unknown_is_acknowledged) ? 0 : -EUCLEAN;
    }
    bool known = store_lookup(s->osd->store, &w->id, &object);
    uint64_t have = known ? object.version : 0;
    if (MUTANT(change_made_twice) && w->version == have && sub_is_change(s))
        return 1;
    if (w->version <= have) {
        bool busy = sub_object_busy(s->pg, &w->id);
        MARK_IF(busy, sub_write_again_not_yet_durable);
        MARK_IF(!busy, sub_write_again);
        return busy && RULE(durable_retry) ? -EAGAIN : 0;
    }
    /* There is room: that was asked before it had a version, and the reserve is for it. */
    bool begins = known && object.deleted && (previous == 0 || MUTANT(any_write_after_deletion));
    const bool is_of_another_position =
        known && !object.deleted && object.shard != 0 && object.shard != s->message.shard;
    /* All its rows would get the new one (E2). */
    if (is_of_another_position && w->kind != STORE_DELETE)
        return -EILSEQ;
    if (have == previous || begins || MUTANT(order_unchecked))
        return 1;
    if (have > previous)
        return -EEXIST;
    if (!known && previous <= s->pg->stable)
        return -ENOENT;
    MARK(sub_write_lacks_its_predecessor);
    return -EAGAIN;
}

/* The same for a shard, whose store shows a version only when its turn has come. */
static int sub_judge_shard(struct osd_sub *s)
{
    struct store_write *w = &s->sw;
    const bool activates = s->message.is_of_activation;

    if (activates && s->message.round < s->pg->round && RULE(end_of_round_of_shards)) {
        MARK(earlier_round_is_refused);
        return -EAGAIN;
    }
    if (sub_object_busy(s->pg, &w->id))
        return -EAGAIN;
    if (w->kind == STORE_ROLLBACK)
        return 1;
    const int result = sub_judge(s);
    if ((result == -EAGAIN || result == -EEXIST || result == -ENOENT || result == -EUCLEAN) &&
        activates)
        return -EILSEQ; /* nobody will send what it goes on top of */
    if (result == 1)
        osd_write_as_shard(w, s->message.shard);
    if (result == 1 && !sub_is_change(s))
        osd_commit_note(s->pg, &w->id, w->version,
                        activates ? osd_commit_due_at_activation(s->req->epoch) : w->version);
    return result;
}

/* The read counts as work of the store, so no candidate is answered meanwhile. But the image may be gone by now. */
static void sub_step_change(struct osd_sub *s, bool fenced)
{
    struct osd_pg *pg = s->pg;

    list_remove(&s->link);
    const int verdict = fenced ? -EAGAIN : sub_judge(s);
    const int result = verdict == 1 ? osd_change_add(s) : verdict;
    if (!s->change->is_added) {
        sub_finish(s, result);
        osd_pg_store_done(pg);
        return;
    }
    list_push(&pg->subs, &s->link);
    osd_commit_note(pg, &s->sw.id, s->sw.version, s->sw.version);
    store_write_start(s->osd->store, &s->sw);
    osd_commits_step(pg);
}

void osd_sub_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req)
{
    struct osd_sub *s = sub_get(pg, req);

    if (s == NULL) {
        osd_reply(req, -EBUSY);
        return;
    }
    int result = sub_parse(pg, req, s);
    if (result == 0)
        result = sub_verify(s);
    if (result == 0) {
        const struct wire_sub_write *m = &s->message;
        if (!m->is_of_activation)
            osd_pg_hear_with_write(pg, m->stable, m->tombstone_floor);
        if (m->client != 0) { /* merges and flattens are not clients */
            pace_request(&o->pace);
            osd_floor(o, pg->id, m->client, m->client_floor);
        }
        result = pg->code.k != 0 ? sub_judge_shard(s) : sub_judge(s);
    }
    if (result == 1 && s->message.kind == WIRE_SUB_ADOPT) {
        const int refusal = osd_adoption_judge(pg, &s->sw.id, &s->adoption);
        result = refusal == 0 ? 1 : refusal;
        if (refusal == 0)
            osd_adoption_describe(o, &s->adoption, &s->sw);
    }
    if (result == 1 && sub_is_change(s)) {
        const int started = osd_change_start(s);
        result = started == 0 ? 1 : started;
    }
    if (result <= 0) {
        sub_finish(s, result);
        return;
    }
    list_push(&pg->subs, &s->link);
    pg->store_busy++;
    o->counters.subwrites_total++;
    if (s->change != NULL)
        return;
    store_write_start(o->store, &s->sw);
    if (pg->code.k != 0)
        osd_commits_step(pg);
}

/*
 * ---- Queries and lists: R6b, R8 ----
 *
 * The promise is made; what was under way in the store finishes first, for it may still be
 * lost, and what is not durable does not count as held.
 */

static void list_begin(struct osd_sub *s);

static void query_answer(struct osd_sub *s)
{
    uint8_t body[WIRE_QUERY_SIZE];
    struct rpc_request *req = s->req;
    bool fenced = req->epoch < s->pg->promised;

    MARK_IF(fenced, query_is_fenced_while_it_waits);
    if (!fenced)
        req->reply_body =
            wire_query_reply_encode((struct wire_query_reply){osd_pg_known(s->pg)}, body);
    sub_finish(s, fenced ? -EAGAIN : 0); /* a body this short is copied by rpc_reply() */
}

static void drained_answer(struct osd_sub *s)
{
    if (s->req->kind == WIRE_QUERY)
        query_answer(s);
    else
        list_begin(s);
}

static void drain(struct osd_pg *pg, struct rpc_request *req, bool waits)
{
    struct osd_sub *s = sub_get(pg, req);

    if (s == NULL)
        rpc_reply_status(req, -EBUSY);
    else if (pg->store_busy == 0 || !waits)
        drained_answer(s);
    else {
        MARK(query_waits_for_the_store);
        list_push(&pg->draining, &s->link);
    }
}

void osd_query_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req)
{
    const struct wire_query query = wire_query_decode(req->body);

    (void)o;
    if (query.round > pg->round)
        pg->round = query.round;
    drain(pg, req, true);
}

void osd_queries_drained(struct osd_pg *pg)
{
    for (struct list *l = list_pop(&pg->draining); l != NULL; l = list_pop(&pg->draining))
        drained_answer(container_of(l, struct osd_sub, link));
}

/* ---- Lists ---- */

static int compare_newest(const void *a, const void *b)
{
    const struct store_dedup *x = a, *y = b;

    return x->version > y->version ? -1 : x->version < y->version;
}

/*
 * Where there are more than fit, the oldest are left out: what members of S may differ in are the
 * writes that were in flight (at most OSD_WRITES_MAX), and these are the newest.
 */
uint32_t osd_dedups_newest(struct osd *o, const struct store_id *id, uint64_t above,
                           struct store_dedup *out, uint32_t max)
{
    uint32_t total = store_dedup_list(o->store, id, above, out, max);

    if (total <= max)
        return total;
    struct store_dedup *all = mem_zalloc((size_t)total * sizeof(*all));
    store_dedup_list(o->store, id, above, all, total);
    qsort(all, total, sizeof(*all), compare_newest);
    memcpy(out, all, (size_t)max * sizeof(*out));
    free(all);
    return max;
}

/* What the version would go back to, and what it changes. */
static void list_describe_prepared(struct osd *o, const struct store_object *object,
                                   struct osd_listed *l)
{
    struct store_object committed;

    store_lookup_committed(o->store, &object->id, &committed);
    store_prepared_range(o->store, &object->id, &l->rows.first, &l->rows.count);
    l->committed = committed.version;
    l->was_deleted = committed.deleted;
    l->makes_holes = l->rows.count > 0 && !osd_has_block(object->present, l->rows.first);
}

static uint8_t *list_put_object(struct osd *o, const struct store_object *object, uint64_t above,
                                uint8_t *p, const uint8_t *end)
{
    static_assert(OSD_LIST_CHUNK > WIRE_LIST_HEAD + 2 * WIRE_LIST_ITEM, "an object fits");
    struct store_dedup dedups[2 * OSD_WRITES_MAX];
    struct osd_listed l = {
        .id = object->id,
        .version = object->version,
        .is_deleted = object->deleted,
        .shard = object->shard,
        .is_prepared = object->prepared != 0,
        .dedups_count = osd_dedups_newest(o, &object->id, above, dedups, COUNT_OF(dedups)),
    };

    if ((size_t)(end - p) < osd_listed_size(&l))
        return NULL;
    if (l.is_prepared)
        list_describe_prepared(o, object, &l);
    osd_listed_encode(l, dedups, p);
    return p + osd_listed_size(&l);
}

/* If the newest thing that is not above is of an image that is gone, it says nothing of what others
 * must have. So the newest of the others is listed, too. */
static uint8_t *list_put_there(struct osd *o, const struct store_cursor *cursor, uint64_t above,
                               uint8_t *p, const uint8_t *end)
{
    struct store_object object = {.id = cursor->there_id, .version = cursor->there};

    if (cursor->there == cursor->below || cursor->there == 0)
        return NULL;
    /* Only its version matters, so it is not worth a miss. */
    if (store_peek(o->store, &object.id) == 0 &&
        (!store_lookup(o->store, &cursor->there_id, &object) || object.version != cursor->there))
        return NULL;
    return list_put_object(o, &object, above, p, end);
}

/* We have seen what a lost page held, so its loss must not look like a lapse. False: the list is complete. */
static bool list_note_unknown(const struct osd_pg *pg, struct store_cursor *cursor)
{
    const struct osd_ranges ranges = osd_ranges_get(pg);
    const bool has_unknown =
        cursor->within != NULL ? osd_ranges_overlap(&ranges, cursor->within) : ranges.count > 0;

    MARK_IF(has_unknown, list_has_an_unknown_range);
    if (cursor->ended && ranges.newest > cursor->below) {
        cursor->below = ranges.newest;
        cursor->below_image = 0;
    }
    free(ranges.items);
    return has_unknown;
}

uint32_t osd_list_encode(struct osd_pg *pg, uint64_t above, uint64_t due,
                         struct store_cursor *cursor, uint8_t *out, uint32_t out_max, bool *more)
{
    struct osd *o = pg->osd;
    uint8_t *const items = out + WIRE_LIST_HEAD;
    uint8_t *p = items;
    uint32_t count = 0;

    *more = false;
    if (!cursor->started) /* all that is prepared is listed */
        pg->prepareds.first = pg->prepareds.end = pg->held.end = 0;
    for (;;) {
        struct store_cursor before = *cursor;
        struct store_object object;
        if (store_list(o->store, pg->id, above, cursor, &object, 1) == 0) {
            *more = !cursor->ended;
            break;
        }
        uint8_t *next = list_put_object(o, &object, above, p, out + out_max - WIRE_LIST_ITEM);
        if (next == NULL) {
            *cursor = before;
            *more = true;
            break;
        }
        if (object.prepared != 0)
            osd_commit_note(pg, &object.id, object.prepared,
                            due > object.prepared ? due : object.prepared);
        p = next;
        count++;
    }
    const bool has_unknown = list_note_unknown(pg, cursor);
    uint8_t *next = list_put_there(o, cursor, above, p, out + out_max);
    if (next != NULL) {
        p = next;
        count++;
    }
    const struct osd_list_chunk chunk = {
        .count = count,
        .has_more = *more,
        .has_unknown = has_unknown,
        .logs_stable = o->logs_stable,
        .there_is_inexact = cursor->there_is_inexact,
        .position = {cursor->position[0], cursor->position[1]},
        .below = cursor->below,
        .below_image = cursor->below_image,
        .items = {items, (size_t)(p - items)},
    };
    return (uint32_t)osd_list_chunk_encode(chunk, out).len;
}

static void list_on_replied(struct rpc_request *req, void *arg)
{
    struct osd_copy *c = arg;

    (void)req;
    osd_copy_put(c);
}

/* Most lists are short, for not much is above W: they take no memory. After a failure there is one
 * of each PG at the same time. */
static int list_set_reply(struct osd_sub *s, uint32_t len)
{
    struct rpc_request *req = s->req;
    const uint8_t *chunk = s->osd->list_scratch;

    if (len > NET_BODY_INLINE) {
        struct osd_copy *c = osd_copy_get(s->pg, OSD_COPY_FETCH);
        if (c == NULL)
            return -EBUSY;
        chunk = memcpy(c->body, chunk, len);
        req->replied = list_on_replied;
        req->replied_arg = c;
    }
    req->reply_body = (struct slice){chunk, len};
    return 0;
}

/* A chunk ends at a page that has to be read. An empty one waits for it, but not as long as the asker. */
static int list_fill(struct osd_sub *s)
{
    struct osd *o = s->osd;
    struct osd_listing *l = &s->listing;
    const struct osd_list_question *q = &l->question;
    const uint32_t epoch = s->req->epoch;
    struct store_lanes equal;
    bool more;

    if ((epoch < s->pg->promised && RULE(fence)) || !osd_pg_is_sorted(s->pg) || o->failed ||
        (q->lanes != 0 && q->lanes != store_pg_lanes(o->store, s->pg->id)) ||
        (q->has_range && (epoch != s->pg->view.epoch || !osd_pg_is_complete(s->pg))))
        return -EAGAIN;
    if (q->goes_on && o->copies[OSD_COPY_FETCH] == OSD_COPIES_FETCH) /* it is no short one */
        return -EBUSY;
    if (q->lanes != 0) {
        osd_list_question_lanes(s->req->body, &equal);
        l->cursor.equal_lanes = &equal;
    }
    const uint32_t len = osd_list_encode(s->pg, q->above, q->joins ? 0 : osd_version(epoch, 0),
                                         &l->cursor, o->list_scratch, OSD_LIST_CHUNK, &more);
    l->cursor.equal_lanes = NULL;
    struct osd_listed first;
    size_t at = WIRE_LIST_HEAD;
    const bool has_news = osd_listed_next((struct slice){o->list_scratch, len}, &at, &first) &&
                          (first.version != l->cursor.there || first.version == 0);
    if (has_news || !l->cursor.is_waiting || l->is_overdue)
        return list_set_reply(s, len);
    MARK(list_waits_for_a_page);
    return -EINPROGRESS;
}

static void list_step(struct task *task)
{
    struct osd_sub *s = container_of(task, struct osd_sub, task);
    const int result = list_fill(s);

    if (result == -EINPROGRESS)
        return;
    loop_timer_stop(s->osd->loop, &s->listing.timer);
    store_cancel_wake(s->osd->store, task);
    sub_finish(s, result);
}

static void list_on_overdue(struct loop_timer *t)
{
    struct osd_sub *s = container_of(t, struct osd_sub, listing.timer);

    s->listing.is_overdue = true;
    loop_wake(s->osd->loop, &s->task);
}

static void list_begin(struct osd_sub *s)
{
    enum { PATIENCE_MS = 500 };
    struct osd_listing *l = &s->listing;

    *l = (struct osd_listing){.cursor = osd_pg_cursor(s->pg)};
    const bool is_sound = osd_list_question_decode(s->req->body, &l->question);
    check(is_sound);
    memcpy(l->cursor.position, l->question.position, sizeof(l->cursor.position));
    l->cursor.started = l->question.goes_on;
    l->cursor.within = l->question.has_range ? &l->question.range : NULL;
    l->cursor.wake = &s->task;
    task_init(&s->task, list_step);
    loop_timer_init(&l->timer, list_on_overdue);
    loop_timer_start(s->osd->loop, &l->timer, loop_now(s->osd->loop) + PATIENCE_MS * NS_PER_MS);
    list_step(&s->task);
}

/* The first chunk waits for what is on its way; whatever begins later is of the asker's epoch, and
 * its own doing. */
void osd_list_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req)
{
    struct osd_list_question q;

    if (!osd_list_question_decode(req->body, &q)) {
        rpc_reply_status(req, -EINVAL);
        return;
    }
    /* We may have dropped what the asker, whose map is old, takes us to have. */
    if (q.joins && q.above > 0 && req->epoch <= pg->purged && RULE(purge_memory)) {
        MARK(recovery_by_a_row_meets_a_purge);
        rpc_reply_status(req, -EAGAIN);
        return;
    }
    if (q.joins)
        osd_pg_joins(pg, req->epoch);
    if (q.goes_on) {
        drain(pg, req, false);
        return;
    }
    if (q.joins) /* a sub-write of an earlier session may still come */
        osd_pg_hear(pg, q.stable, 0);
    if (q.joins && q.above == 0 && (q.lanes == 0 || MUTANT(equal_lane_discards_unknown)) &&
        q.number > pg->push_last && req->epoch == pg->view.epoch &&
        !osd_pg_in_set(pg, o->config.id) && osd_pg_stale_of(pg, o->config.id) == 0)
        osd_unknown_discard(pg); /* we will get whatever we lack */
    const uint64_t number = RULE(fence_by_list) ? q.number : 0;
    pg->push_last = number > pg->push_last ? number : pg->push_last;
    pg->round = number > pg->round ? number : pg->round;
    drain(pg, req, true);
}
