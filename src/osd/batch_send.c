#include "osd/batch.h"

#include <errno.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "meta/level.h"
#include "osd/internal.h"
#include "osd/wire.h"
#include "osd/write.h"

/*
 * The primary's side of a batch. A leg is queued until the tasks that were ready before it have run,
 * and so have added theirs. Then it goes one of two ways:
 *
 *   alone       its own call is started
 *   in a batch  it stays there until the batch's call ends, or a RESULTS names it
 *
 * A batch sends its legs' data in place. A leg may still leave at a RESULTS, although the call goes
 * on: the member has the whole frame by then, and a call is sent at most once.
 */

enum {
    SENT_MAX = 256, /* with none left, legs go alone */
    PART_BODY_MAX = WIRE_SUB_WRITE_SIZE + WIRE_ADOPTION_SIZE,
};

static_assert(WIRE_CRC_SIZE * (OSD_BATCH_BYTES / 2 / STORE_BLOCK) <= WIRE_ADOPTION_SIZE,
              "an adoption has the longest body of a part");
static_assert((int)WIRE_BATCH_MAX <= (int)NET_IOVS_MAX, "each part has its own buffer");

struct osd_batch {
    struct osd *osd;
    struct list link; /* in osd_batches.sent */
    uint64_t number;
    uint32_t member, count;
    uint32_t present, cancelled; /* a bit for each leg: it has not left; its write wants it back */
    bool is_late;                /* it counts in osd_peer.late_batches */
    struct loop_timer timer;     /* runs from the first cancel */
    struct osd_leg *legs[WIRE_BATCH_MAX];
    struct iovec data[WIRE_BATCH_MAX];
    struct rpc_call call;
    uint8_t body[WIRE_BATCH_HEAD + WIRE_BATCH_MAX * (WIRE_BATCH_PART_HEAD + PART_BODY_MAX)];
};

/* ---- Ends ---- */

static void leg_end(struct osd_leg *leg, int status, bool is_answered)
{
    leg->batch = NULL;
    leg->call.status = status;
    leg->call.answered = is_answered;
    leg->call.done(&leg->call);
}

/* A bit for each part that has ended; 0 if these are not the batch's results. */
static uint32_t batch_ended(const struct osd_batch *b, const struct wire_results *results)
{
    uint32_t ended = 0;

    if ((results->number != b->number && RULE(number_of_results)) || results->count != b->count)
        return 0;
    for (uint32_t i = 0; i < b->count; i++)
        ended |= (uint32_t)(results->errors[i] != WIRE_RESULT_PENDING) << i;
    return ended;
}

/* After a round trip the legs and their writes have left the CPU's cache. This way, their misses overlap. */
static inline __attribute__((always_inline)) void batch_prefetch(const struct osd_batch *b)
{
    for (uint32_t left = b->present; left != 0; left &= left - 1) {
        const struct osd_leg *leg = b->legs[__builtin_ctz(left)];
        __builtin_prefetch(&leg->call.status);
        __builtin_prefetch(leg->write);
        __builtin_prefetch(&leg->write->state);
        __builtin_prefetch(&leg->write->awaited);
    }
}

static void batch_take(struct osd_batch *b, const struct wire_results *results, uint32_t ended)
{
    batch_prefetch(b);
    if (results->has_report)
        osd_disk_report_take(b->osd, b->member, results->report);
    for (uint32_t left = b->present & ended; left != 0; left &= left - 1) {
        const int i = __builtin_ctz(left);
        leg_end(b->legs[i],
                MUTANT(batch_has_one_result) ? -results->errors[0] : -results->errors[i], true);
    }
    b->present &= ~ended;
}

/* To the legs that did not ask for it, a cancel is a lost connection: they are sent again at once. */
static void batch_fail(struct osd_batch *b, int status)
{
    for (uint32_t left = b->present; left != 0; left &= left - 1) {
        const int i = __builtin_ctz(left);
        const bool is_bystander = status == -ECANCELED && (b->cancelled >> i & 1) == 0;
        MARK_IF(is_bystander, batch_is_cancelled_for_another_write);
        leg_end(b->legs[i], is_bystander ? -EPIPE : status, b->call.answered);
    }
}

static void batch_on_reply(struct rpc_call *call)
{
    struct osd_batch *b = container_of(call, struct osd_batch, call);
    struct osd *o = b->osd;
    struct wire_results results;

    if (call->status == 0 && wire_results_decode(call->reply_body, &results))
        batch_take(b, &results, batch_ended(b, &results));
    batch_fail(b, call->status != 0 ? call->status : -EPROTO);
    o->peers[b->member].late_batches -= b->is_late;
    if (b->cancelled != 0)
        loop_timer_stop(o->loop, &b->timer);
    list_remove(&b->link);
    pool_put(&o->batches.sent_pool, b);
}

static void batch_on_timer(struct loop_timer *t)
{
    struct osd_batch *b = container_of(t, struct osd_batch, timer);

    if ((b->present & b->cancelled) != 0)
        rpc_call_cancel(b->osd->net, &b->call);
}

/* I14. A sound member answers soon, and that spares the other legs a second trip. */
void osd_batch_cancel(struct osd *o, struct osd_leg *leg)
{
    struct osd_batch *b = leg->batch;

    if (!list_empty(&leg->link)) {
        list_remove(&leg->link);
        leg_end(leg, -ECANCELED, false);
        return;
    }
    if (b == NULL) {
        rpc_call_cancel(o->net, &leg->call);
        return;
    }
    b->cancelled |= 1u << leg->part;
    if (MUTANT(cancel_leaves_batch)) {
        b->present &= ~b->cancelled;
        leg_end(leg, -ECANCELED, false);
    }
    if ((b->present & ~b->cancelled) == 0)
        rpc_call_cancel(o->net, &b->call);
    else if (!loop_timer_is_running(&b->timer) && RULE(limit_for_cancelled_leg))
        loop_timer_start(o->loop, &b->timer, loop_now(o->loop) + OSD_BATCH_PATIENCE_MS * NS_PER_MS);
}

static struct osd_batch *batch_find(struct osd *o, const struct rpc_request *req, uint64_t number)
{
    list_for_each (pos, &o->batches.sent) {
        struct osd_batch *b = container_of(pos, struct osd_batch, link);
        const bool is_from_member =
            b->call.to == req->from && b->call.to_incarnation == req->from_incarnation;
        if (b->number == number && (is_from_member || !RULE(sender_of_results)))
            return b;
    }
    return NULL;
}

static int results_take(struct osd *o, const struct rpc_request *req)
{
    struct wire_results results;

    if (!wire_results_decode(req->body, &results))
        return -EINVAL;
    struct osd_batch *b = batch_find(o, req, results.number);
    if (b == NULL)
        return -ENOENT;
    const uint32_t ended = batch_ended(b, &results);
    if (ended == 0 || (b->present & ~ended) == 0) /* only its call ends a batch */
        return -EINVAL;
    MARK(batch_is_answered_in_part);
    o->peers[b->member].late_batches += !b->is_late;
    b->is_late = true;
    batch_take(b, &results, ended);
    return 0;
}

void osd_results_handle(struct osd *o, struct rpc_request *req)
{
    rpc_reply_status(req, results_take(o, req));
}

/* ---- Sending ---- */

/* I15, I16. */
static bool leg_may_share(const struct osd *o, const struct osd_leg *leg)
{
    return leg->bytes <= OSD_BATCH_BYTES / 2 && (!leg->has_ended || !RULE(resend_alone)) &&
           (o->peers[leg->osd].late_batches == 0 || !RULE(pause_of_batches));
}

/* Takes from the queue the legs that go with the first. None passes an earlier one to its member (I12). */
static uint32_t batch_gather(struct osd *o, struct osd_leg *legs[WIRE_BATCH_MAX])
{
    struct list *queue = &o->batches.queue;
    const struct osd_leg *first = legs[0];
    uint32_t count = 1, bytes = first->bytes;

    for (struct list *pos = queue->next; pos != queue && count < WIRE_BATCH_MAX;) {
        struct osd_leg *leg = container_of(pos, struct osd_leg, link);
        pos = pos->next;
        if (leg->osd != first->osd)
            continue;
        if (!leg_may_share(o, leg) ||
            (bytes + leg->bytes > OSD_BATCH_BYTES && RULE(limit_of_batch)) ||
            leg->call.to_incarnation != first->call.to_incarnation) {
            if (MUTANT(batch_overtakes))
                continue;
            break;
        }
        list_remove(&leg->link);
        legs[count++] = leg;
        bytes += leg->bytes;
    }
    return count;
}

static void batch_add(struct osd_batch *b, struct osd_leg *leg, struct wire_batch_part *part)
{
    const struct rpc_call *own = &leg->call;

    check(own->body.len <= PART_BODY_MAX && leg->bytes % STORE_BLOCK == 0);
    *part = (struct wire_batch_part){.pg = own->pg,
                                     .epoch = own->epoch,
                                     .body_len = (uint16_t)own->body.len,
                                     .blocks = (uint16_t)(leg->bytes / STORE_BLOCK),
                                     .body = own->body.base};
    if (leg->bytes > 0)
        b->data[b->call.data_count++] = *own->data;
    if (own->revision > b->call.revision) /* a member only notes the newest that it hears of */
        b->call.revision = own->revision;
    leg->batch = b;
    leg->part = (uint8_t)b->count;
    b->legs[b->count++] = leg;
}

static void batch_send(struct osd *o, struct osd_leg *const *legs, uint32_t count)
{
    struct osd_batch *b = pool_get(&o->batches.sent_pool);
    struct wire_batch m;

    MARK(sub_writes_share_a_call);
    memset(b, 0, offsetof(struct osd_batch, legs));
    b->osd = o;
    b->member = legs[0]->osd;
    b->number = m.number = ++o->batches.number_last;
    b->present = (1u << count) - 1;
    loop_timer_init(&b->timer, batch_on_timer);
    list_init(&b->link);
    list_push(&o->batches.sent, &b->link);
    rpc_call_clear(&b->call);
    for (m.count = 0; m.count < count; m.count++)
        batch_add(b, legs[m.count], &m.parts[m.count]);
    b->call.to = legs[0]->call.to;
    b->call.kind = WIRE_BATCH;
    b->call.to_incarnation = legs[0]->call.to_incarnation;
    b->call.body = wire_batch_encode(&m, b->body);
    b->call.data = b->data;
    b->call.deadline_ns = legs[0]->call.deadline_ns;
    b->call.done = batch_on_reply;
    rpc_call_start(o->net, &b->call);
}

static void batches_step(struct task *task)
{
    struct osd *o = container_of(task, struct osd, batches.task);
    struct osd_batches *all = &o->batches;

    for (struct list *l; (l = list_pop(&all->queue)) != NULL;) {
        struct osd_leg *legs[WIRE_BATCH_MAX];
        uint32_t count = 1;
        legs[0] = container_of(l, struct osd_leg, link);
        if ((o->map->level >= META_LEVEL_BATCHES || !RULE(level_of_batches)) &&
            all->sent_pool.used < SENT_MAX && leg_may_share(o, legs[0]))
            count = batch_gather(o, legs);
        if (count == 1)
            rpc_call_start(o->net, &legs[0]->call);
        else
            batch_send(o, legs, count);
    }
}

void osd_batch_start(struct osd *o, struct osd_leg *leg)
{
    if (list_empty(&o->batches.queue))
        loop_wake(o->loop, &o->batches.task);
    list_push(&o->batches.queue, &leg->link);
}

/* ---- Life ---- */

void osd_batch_send_open(struct osd *o)
{
    list_init(&o->batches.queue);
    list_init(&o->batches.sent);
    task_init(&o->batches.task, batches_step);
    pool_init(&o->batches.sent_pool, SENT_MAX, sizeof(struct osd_batch), 64);
    /* A disk that has reverted repeats an incarnation, and a RESULTS may be late. */
    o->batches.number_last = o->life;
}

void osd_batch_send_close(struct osd *o)
{
    task_cancel(&o->batches.task);
    pool_deinit(&o->batches.sent_pool);
}
