#include "osd/batch.h"

#include <errno.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "osd/internal.h"
#include "osd/member.h"
#include "osd/wire.h"
#include "store/prefetch.h"

/*
 * The member's side of a batch. Its parts go through osd_handle() in order, and in one step, so
 * the store gets them together.
 *
 * The reply frees the parts' data, and therefore has to wait for the last of them. But a part may wait
 * for an index page, for a read, or for space that only the acknowledgement of another part can free.
 * So results that have waited for OSD_BATCH_PATIENCE_MS go ahead, in a call of their own (I13).
 */

enum {
    SERVED_MAX = 512,                     /* as many requests as the net admits from nodes */
    PARTS_MAX = OSD_SUBS_MAX - SERVED_MAX /* so that other requests always find a struct osd_sub */
};

struct served {
    struct osd *osd;
    struct rpc_request *req; /* NULL once answered */
    struct task task;
    struct loop_timer timer;
    uint64_t patience_ns;
    /* Parts that have not ended: now, by the last RESULTS that arrived, and by the one in flight. */
    uint32_t left, left_told, left_telling; /* left_telling 0: there is none */
    bool is_due;
    struct wire_results results;
    struct rpc_request parts[WIRE_BATCH_MAX];
    struct rpc_call call;
    uint8_t body[WIRE_RESULTS_SIZE_MAX];
};

static struct slice served_encode(struct served *s, uint8_t out[WIRE_RESULTS_SIZE_MAX])
{
    s->results.has_report = osd_disk_report_is_due(s->osd, s->req->data_len / s->results.count);
    if (s->results.has_report)
        s->results.report = osd_disk_report_make(s->osd);
    return wire_results_encode(&s->results, out);
}

/* ---- Results that go ahead ---- */

static void served_on_told(struct rpc_call *call)
{
    struct served *s = container_of(call, struct served, call);

    if (call->status == 0 || call->answered || MUTANT(results_are_sent_once))
        s->left_told = s->left_telling;
    else
        s->patience_ns *= 2; /* the primary may be gone */
    s->left_telling = 0;
    loop_wake(s->osd->loop, &s->task);
}

static void served_tell(struct served *s)
{
    struct osd *o = s->osd;

    s->is_due = false;
    s->left_telling = s->left;
    rpc_call_clear(&s->call);
    s->call.to = s->req->from;
    s->call.kind = WIRE_RESULTS;
    s->call.to_incarnation = s->req->from_incarnation;
    s->call.body = served_encode(s, s->body);
    s->call.deadline_ns = loop_now(o->loop) + o->subwrite_ns;
    s->call.done = served_on_told;
    rpc_call_start(o->net, &s->call);
}

static void served_on_timer(struct loop_timer *t)
{
    struct served *s = container_of(t, struct served, timer);

    s->is_due = true;
    loop_wake(s->osd->loop, &s->task);
}

/* ---- The batch ---- */

static void served_answer(struct served *s)
{
    uint8_t body[WIRE_RESULTS_SIZE_MAX]; /* a body this short is copied by rpc_reply() */

    s->req->reply_body = served_encode(s, body);
    rpc_reply_status(s->req, 0);
    s->req = NULL;
    if (loop_timer_is_running(&s->timer))
        loop_timer_stop(s->osd->loop, &s->timer);
    if (s->left_telling != 0)
        rpc_call_cancel(s->osd->net, &s->call);
}

/* It runs after the parts that have ended in the same turn, so the timer is seldom started. */
static void served_step(struct task *task)
{
    struct served *s = container_of(task, struct served, task);
    struct osd *o = s->osd;

    if (s->left == 0 && s->req != NULL)
        served_answer(s);
    if (s->left_telling != 0)
        return;
    if (s->req == NULL)
        pool_put(&o->batches.served_pool, s);
    else if (s->is_due)
        served_tell(s);
    else if (s->left < s->left_told && !loop_timer_is_running(&s->timer) && RULE(early_results))
        loop_timer_start(o->loop, &s->timer, loop_turn_ns(o->loop) + s->patience_ns);
}

void osd_batch_part_end(struct rpc_request *part, int status)
{
    struct served *s = part->user;
    uint16_t *error = &s->results.errors[part - s->parts];

    check(*error == WIRE_RESULT_PENDING && status <= 0 && status >= -WIRE_RESULT_MAX);
    *error = (uint16_t)-status;
    s->left--;
    s->osd->batches.parts--;
    loop_wake(s->osd->loop, &s->task);
}

static void served_prefetch(const struct served *s, const struct wire_batch *m)
{
    struct store_hint hints[COUNT_OF(m->parts)];
    uint32_t count = 0;

    for (const struct wire_batch_part *part = m->parts; part < m->parts + m->count; part++) {
        struct wire_sub_write w;
        if (wire_sub_write_decode((struct slice){part->body, part->body_len}, &w, NULL))
            hints[count++] = (struct store_hint){w.id, part->pg, w.client};
    }
    if (count > 0)
        store_prefetch(s->osd->store, hints, count);
}

static void served_start(struct served *s, const struct wire_batch *m)
{
    uint8_t *data = s->req->data;

    for (uint32_t i = 0; i < m->count; i++) {
        const struct wire_batch_part *from = &m->parts[i];
        struct rpc_request *part = &s->parts[i];
        *part = *s->req;
        part->kind = WIRE_SUB_WRITE;
        part->pg = from->pg;
        part->epoch = m->parts[MUTANT(batch_has_one_epoch) ? 0 : i].epoch;
        part->body = (struct slice){from->body, from->body_len};
        part->data_len = (uint32_t)from->blocks * STORE_BLOCK;
        part->data = from->blocks > 0 ? data : NULL;
        part->user = s;
        if (from->blocks > 0)
            data += part->data_len;
        s->results.errors[i] = WIRE_RESULT_PENDING;
        osd_handle(s->osd, part);
    }
}

void osd_batch_handle(struct osd *o, struct rpc_request *req)
{
    struct osd_batches *all = &o->batches;
    struct wire_batch m;

    if (!wire_batch_decode(req->body, req->data_len, &m)) {
        rpc_reply_status(req, -EINVAL);
        return;
    }
    struct served *s = all->parts + m.count <= PARTS_MAX || !RULE(limit_of_parts)
                           ? pool_get(&all->served_pool)
                           : NULL;
    if (s == NULL) {
        rpc_reply_status(req, -EBUSY); /* they come again alone, as the net admits them */
        return;
    }
    memset(s, 0, offsetof(struct served, parts));
    s->osd = o;
    s->req = req;
    task_init(&s->task, served_step);
    loop_timer_init(&s->timer, served_on_timer);
    s->patience_ns = OSD_BATCH_PATIENCE_MS * NS_PER_MS;
    s->left = s->left_told = m.count;
    s->results.number = m.number;
    s->results.count = (uint16_t)m.count;
    all->parts += m.count;
    served_prefetch(s, &m);
    served_start(s, &m);
}

/* ---- Life ---- */

void osd_batch_serve_open(struct osd *o)
{
    pool_init(&o->batches.served_pool, SERVED_MAX, sizeof(struct served), 64);
}

void osd_batch_serve_close(struct osd *o)
{
    pool_deinit(&o->batches.served_pool);
}
