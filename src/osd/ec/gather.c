#include "osd/ec/shards.h"

#include <errno.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/mark.h"
#include "base/pool.h"
#include "osd/ec/code.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/recovery/recovery.h"
#include "osd/scrub/repair.h"
#include "osd/scrub/scrub.h"
#include "osd/wire.h"
#include "osd/write.h"

/*
 * Fetches rows of an erasure-coded object from the OSDs that hold its shards. A *row* is a stripe
 * of one block on each shard. If the OSD of a wanted shard is down or returns nothing, others are
 * asked until k shards are there, and the missing one is computed (E8 in docs/design/DESIGN.md).
 *
 * A shard returns all requested rows or none. If too few shards do, and the caller has said which
 * shards it needs of each row, the rows are fetched one by one. So a lost block fails only the
 * requests that need it.
 *
 * The caller either keeps writes away from the object, or accepts an error if one intervenes.
 */

enum { ANSWER_MS = 1000 };

static void gather_step(struct task *task);

static uint32_t count_of_bits(uint32_t bits)
{
    return (uint32_t)__builtin_popcount(bits);
}

struct osd_stripe *osd_stripe_get(struct osd_pg *pg, uint64_t object, struct code_rows rows)
{
    struct osd_coder *c = pg->osd->coder;
    const bool fits = pg->code.k != 0 && rows.first + rows.count <= CODE_ROWS_MAX;
    struct osd_stripe *s = fits ? pool_get(&c->stripes) : NULL;

    check(rows.count > 0);
    if (s == NULL)
        return NULL;
    memset(s, 0, offsetof(struct osd_stripe, view.layers));
    s->data = arena_get(&c->pages, pg->code.n * rows.count);
    if (s->data == NULL) {
        pool_put(&c->stripes, s);
        return NULL;
    }
    for (uint32_t p = 0; p < pg->code.n; p++)
        s->shards[p] = s->data + (size_t)p * rows.count * STORE_BLOCK;
    pg->stripe_pages += pg->code.n * rows.count;
    s->pg = pg;
    s->code = pg->code;
    s->view.object = object;
    s->view.rows = rows;
    task_init(&s->task, gather_step);
    return s;
}

void osd_stripe_put(struct osd_stripe *s)
{
    struct osd_coder *c = s->pg->osd->coder;

    check(s->waits == 0);
    if (s->anew != NULL)
        osd_stripe_put(s->anew);
    task_cancel(&s->task);
    s->pg->stripe_pages -= s->code.n * s->view.rows.count;
    arena_put(&c->pages, s->data, s->code.n * s->view.rows.count);
    pool_put(&c->stripes, s);
}

/* ---- Asking ---- */

static uint32_t stripe_bytes(const struct osd_stripe *s)
{
    return s->view.rows.count * STORE_BLOCK;
}

/* A fold or a flatten writes beside reads, as it changes nothing that they see. */
static bool gather_meets_a_write(const struct osd_stripe *s)
{
    list_for_each (pos, &s->pg->writes) {
        const struct osd_write *w = container_of(pos, struct osd_write, link);
        if (w->own_done != NULL && w != s->owner && w->id.object == s->view.object)
            return true;
    }
    return false;
}

/* A shard has another version than we name: one of us is wrong, and is to be mended. Only a primary
 * knows that no write has come between. */
static int gather_doubt(const struct osd_stripe *s)
{
    if (s->is_of_sums || !s->pg->mine || gather_meets_a_write(s))
        return -EAGAIN;
    for (uint32_t i = 0; i < s->view.count && osd_pg_acting(s->pg); i++)
        osd_compare_suspect(s->pg, &(struct store_id){s->view.layers[i].image, s->view.object});
    return -EBADMSG;
}

static void gather_record(struct osd_stripe *s, uint32_t position, int result)
{
    if (result == -EILSEQ)
        result = (s->returners >> position & 1) != 0 ? -EBADMSG : gather_doubt(s);
    if (result == 0)
        s->have |= 1u << position;
    else
        s->failed |= 1u << position;
    s->may_pass = s->may_pass || (result != 0 && !osd_is_unreadable(result));
    s->was_busy = s->was_busy || result == -EBUSY;
    s->waits--;
    loop_wake(s->pg->osd->loop, &s->task);
}

static void gather_on_own(struct store_read *r)
{
    struct osd_stripe *s = container_of(r, struct osd_stripe, own);

    gather_record(s, s->own_position, osd_shard_read_end(s->pg, &s->view, s->own_position, r));
}

static int gather_verify(struct osd_stripe *s, uint32_t position, const struct rpc_call *call)
{
    const struct osd_view *v = &s->view;
    uint32_t crcs[CODE_ROWS_MAX];
    struct wire_shard_reply reply = {.rows = v->rows.count, .crcs = crcs};

    if (!wire_shard_reply_decode(call->reply_body, &reply) ||
        call->reply_data_len != stripe_bytes(s))
        return -EPROTO;
    osd_stripe_sum(s, v->layers[0].image, 1u << position);
    return memcmp(s->crcs[position], crcs, reply.rows * sizeof(crcs[0])) == 0 ? 0 : -EPROTO;
}

static void gather_on_answer(struct rpc_call *call)
{
    struct osd_stripe_leg *leg = container_of(call, struct osd_stripe_leg, call);
    struct osd_stripe *s = leg->stripe;
    const uint32_t position = (uint32_t)(leg - s->legs);

    gather_record(s, position, call->status != 0 ? call->status : gather_verify(s, position, call));
}

static void gather_ask_self(struct osd_stripe *s, uint32_t position)
{
    s->own_position = position;
    store_read_clear(&s->own);
    s->own.buf = s->shards[position];
    s->own.crcs = s->crcs[position];
    s->own.prompts_defrag = true;
    s->own.done = gather_on_own;
    const int result = osd_shard_read(s->pg, &s->view, position, &s->own);
    if (result != 0)
        gather_record(s, position, result);
}

static void gather_ask(struct osd_stripe *s, uint32_t position)
{
    struct osd_pg *pg = s->pg;
    struct osd *o = pg->osd;
    struct osd_stripe_leg *leg = &s->legs[position];
    const uint32_t osd = pg->view.holders[position];

    s->asked |= 1u << position;
    s->waits++;
    if (osd == o->config.id && !s->is_of_sums) {
        gather_ask_self(s, position);
        return;
    }
    leg->stripe = s;
    rpc_call_clear(&leg->call);
    leg->call.to = net_endpoint_make(NET_OSD, osd);
    leg->call.kind = s->is_of_sums ? WIRE_SHARD_SUM : WIRE_SHARD_READ;
    leg->call.pg = pg->id;
    leg->call.epoch = pg->view.epoch;
    leg->call.to_incarnation = osd_incarnation_of(o, osd);
    leg->call.revision = pg->view_revision;
    leg->call.body =
        wire_shard_read_encode((struct wire_shard_read){position, &s->view}, leg->body);
    leg->call.data_buf = s->shards[position];
    leg->call.data_buf_size = stripe_bytes(s);
    leg->call.deadline_ns = loop_now(o->loop) + ANSWER_MS * NS_PER_MS;
    leg->call.done = gather_on_answer;
    rpc_call_start(o->net, &leg->call);
}

/* Positions that were not asked yet, and can be. */
static uint32_t gather_open(struct osd_stripe *s)
{
    uint32_t open = 0;

    for (uint32_t p = 0; p < s->code.n && s->pg->code.k != 0; p++) {
        if (((s->asked | s->failed) >> p & 1) != 0)
            continue;
        if (osd_position_source(s->pg, p) != 0)
            open |= 1u << p;
        else if (!s->ignores_absent) /* it may come back, unless S has done without it */
            s->may_pass = s->may_pass || osd_pg_in_set(s->pg, s->pg->view.holders[p]);
    }
    return open;
}

/* Those that are wanted if all of them may still come, else as many as make k: our own first. */
static void gather_ask_more(struct osd_stripe *s)
{
    const uint32_t own = 1u << map_pg_position(&s->pg->view, s->pg->osd->config.id);
    const uint32_t coming = s->asked & ~s->failed;
    uint32_t open = gather_open(s);

    if (count_of_bits(coming | open) < s->code.k && !s->is_of_sums) { /* the last resort (E18) */
        const uint32_t returners = osd_returns_sources(s->pg) & ~(s->asked | s->failed);
        s->returners |= returners;
        open |= returners;
    }
    uint32_t next = s->wanted & open;
    if ((s->wanted & ~(coming | next)) != 0) {
        if (count_of_bits(coming | open) < s->code.k)
            return;
        while (count_of_bits(coming | next) < s->code.k) {
            open &= ~next;
            next |= (open & own) != 0 ? own : open & -open;
        }
    }
    for (; next != 0; next &= next - 1)
        gather_ask(s, (uint32_t)__builtin_ctz(next));
}

/* ---- Row by row ---- */

static void row_on_gathered(struct osd_stripe *one);

/* Asks for the next row of which something is needed, or ends. */
static void gather_rows_from(struct osd_stripe *s, uint32_t row)
{
    const uint32_t end = s->view.rows.first + s->view.rows.count;

    while (row < end && s->needs(s, row) == 0)
        row++;
    const struct code_rows rows = {row, 1};
    struct osd_stripe *one = row < end ? osd_stripe_get(s->pg, s->view.object, rows) : NULL;
    if (one == NULL) {
        s->result = row < end ? -EAGAIN : 0;
        s->done(s);
        return;
    }
    one->view = s->view;
    one->view.rows = rows;
    for (uint32_t p = 0; p < s->code.n; p++)
        one->shards[p] = osd_stripe_at(s, p, row);
    one->whole = s;
    one->owner = s->owner;
    one->ignores_absent = s->ignores_absent;
    one->done = row_on_gathered;
    s->waits++;
    osd_stripe_gather(one, s->view.layers[0].image, s->needs(s, row), s->avoided);
}

static void row_on_gathered(struct osd_stripe *one)
{
    struct osd_stripe *s = one->whole;
    const uint32_t row = one->view.rows.first;

    s->waits--;
    s->result = one->result;
    for (uint32_t left = s->result == 0 ? one->wanted : 0; left != 0; left &= left - 1) {
        const uint32_t p = (uint32_t)__builtin_ctz(left);
        *osd_stripe_crc(s, p, row) = *osd_stripe_crc(one, p, row);
    }
    osd_stripe_put(one);
    if (s->result == 0)
        gather_rows_from(s, row + 1);
    else
        s->done(s);
}

/* ---- The end ---- */

void osd_stripe_sum(struct osd_stripe *s, uint64_t image, uint32_t positions)
{
    const struct code_rows rows = s->view.rows;

    for (; positions != 0; positions &= positions - 1) {
        const uint32_t p = (uint32_t)__builtin_ctz(positions);
        for (uint32_t row = rows.first; row < rows.first + rows.count; row++)
            *osd_stripe_crc(s, p, row) =
                crc32c_block(image, s->view.object, row, osd_stripe_at(s, p, row), STORE_BLOCK);
    }
}

void osd_stripe_restore(struct osd_stripe *s, uint64_t image, uint32_t have, uint32_t want)
{
    code_restore(&s->code, have, want, s->shards, stripe_bytes(s));
    osd_stripe_sum(s, image, want);
}

static void gather_step(struct task *task)
{
    struct osd_stripe *s = container_of(task, struct osd_stripe, task);
    const uint32_t missing = s->wanted & ~s->have;
    const uint32_t asked = s->asked;

    if (missing != 0 && count_of_bits(s->have) < s->code.k)
        gather_ask_more(s);
    if (s->waits > 0 || s->asked != asked)
        return;
    if (missing == 0) {
        s->result = 0;
    } else if (count_of_bits(s->have) >= s->code.k) {
        MARK(shard_is_computed);
        s->pg->osd->counters.computed_shards_total++;
        osd_stripe_restore(s, s->view.layers[0].image, s->have, missing);
        s->result = 0;
    } else {
        MARK(too_few_shards_answer);
        s->result = s->may_pass ? -EAGAIN : -EBADMSG;
    }
    if (s->result == -EBADMSG && s->needs != NULL && s->view.rows.count > 1)
        gather_rows_from(s, s->view.rows.first);
    else
        s->done(s);
}

void osd_stripe_gather(struct osd_stripe *s, uint64_t image, uint32_t wanted, uint32_t avoided)
{
    s->wanted = wanted;
    s->failed = s->avoided = avoided;
    s->asked = s->have = s->returners = 0;
    s->may_pass = s->was_busy = false;
    if (s->view.count == 0) { /* no layer has any of these rows */
        for (uint32_t left = wanted; left != 0; left &= left - 1)
            memset(s->shards[__builtin_ctz(left)], 0, stripe_bytes(s));
        osd_stripe_sum(s, image, wanted);
        s->have = wanted;
    } else if (wanted != 0) {
        gather_ask_more(s);
    }
    if (s->waits == 0)
        loop_wake(s->pg->osd->loop, &s->task);
}
