#include "osd/lane_match.h"

#include <errno.h>

#include "base/bitmap.h"
#include "base/mutant.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/recovery/session.h"
#include "osd/wire.h"

/*
 * Equal replicas may seem to differ if a disk has several PGs of one lane, since their sums are
 * added together. From 8,192 PGs on, each PG is a single lane.
 */

enum { ROUNDS = 8, ROUND_PAUSE_MS = 100 }; /* of OSD_MATCH_EVER */

bool osd_sums_pay(const struct osd_pg *pg)
{
    struct osd *o = pg->osd;

    return store_has_sums(o->store, pg->id) && (store_has_paged_out(o->store, pg->id) ||
                                                store_count(o->store, pg->id) > window_size(o));
}

static uint16_t shard_at(const struct osd_pg *pg, uint32_t position)
{
    return (uint16_t)(pg->code.k != 0 ? position + 1 : 0);
}

/* As store_lane_sums(), with digests that compare with those of other shards. */
static uint32_t sums_read(const struct osd_pg *pg, uint32_t shard, uint32_t first, uint32_t count,
                          struct store_lane_sum *out)
{
    count = store_lane_sums(pg->osd->store, pg->id, first, out, count);
    for (uint32_t i = 0; i < count; i++)
        out[i].digest = store_digest_without_shard(out[i].digest, shard);
    return count;
}

static uint32_t sums_read_own(const struct osd_pg *pg, uint32_t first, uint32_t count,
                              struct store_lane_sum *out)
{
    return sums_read(pg, shard_at(pg, map_pg_position(&pg->view, pg->osd->config.id)), first, count,
                     out);
}

static bool sum_equals(const struct store_lane_sum *own, const struct wire_sums_item *other,
                       bool is_strict)
{
    if (!own->is_known || other->slots == WIRE_SUMS_UNKNOWN)
        return MUTANT(unknown_sum_is_equal);
    return own->digest == other->digest && !(is_strict && own->has_prepared);
}

/* ---- Being asked ---- */

void osd_sums_handle(struct osd_pg *pg, struct rpc_request *req)
{
    struct store_lane_sum own[WIRE_SUMS_MAX];
    struct wire_sums_reply reply = {0};
    uint8_t body[WIRE_SUMS_REPLY_SIZE];
    struct wire_sums m;

    if (!wire_sums_decode(req->body, &m)) {
        rpc_reply_status(req, -EINVAL);
        return;
    }
    if (m.lanes != store_pg_lanes(pg->osd->store, pg->id)) {
        rpc_reply_status(req, -EAGAIN);
        return;
    }
    reply.count = sums_read(pg, m.shard, m.first, m.count, own);
    for (uint32_t i = 0; i < reply.count; i++) {
        reply.equal[i / 64] |= (uint64_t)sum_equals(&own[i], &m.items[i], m.is_strict) << i % 64;
        reply.unknown += !own[i].is_known;
        if (m.items[i].slots != WIRE_SUMS_UNKNOWN)
            reply.common_slots += own[i].slots < m.items[i].slots ? own[i].slots : m.items[i].slots;
    }
    req->status = 0;
    req->reply_body = wire_sums_reply_encode(reply, body); /* so short, it is copied */
    rpc_reply(req);
}

/* ---- Asking ---- */

void osd_match_init(struct osd_lane_match *m, const struct osd_pg *pg, enum osd_match_kind kind,
                    uint32_t position)
{
    memset(m, 0, offsetof(struct osd_lane_match, body));
    m->lanes = store_pg_lanes(pg->osd->store, pg->id);
    m->kind = kind;
    m->rounds_left = kind == OSD_MATCH_EVER ? ROUNDS - 1 : 0;
    m->shard = shard_at(pg, position);
}

static enum osd_match_next match_ask(struct osd_lane_match *m, const struct osd_pg *pg,
                                     struct slice *body)
{
    struct store_lane_sum own[WIRE_SUMS_MAX];
    struct wire_sums q = {m->lanes, m->next, m->lanes - m->next, m->shard,
                          .is_strict = m->kind == OSD_MATCH_NOW};

    q.count = q.count < WIRE_SUMS_MAX ? q.count : WIRE_SUMS_MAX;
    while (store_lanes_have(&m->equal, q.first + q.count - 1))
        q.count--;
    q.count = sums_read_own(pg, q.first, q.count, own);
    if (q.count == 0)
        return OSD_MATCH_WAIT;
    for (uint32_t i = 0; i < q.count; i++)
        q.items[i] = (struct wire_sums_item){own[i].digest,
                                             own[i].is_known ? own[i].slots : WIRE_SUMS_UNKNOWN};
    *body = wire_sums_encode(&q, m->body);
    m->body_len = body->len;
    return OSD_MATCH_ASK;
}

enum osd_match_next osd_match_step(struct osd_lane_match *m, const struct osd_pg *pg,
                                   struct slice *body)
{
    const uint64_t now = loop_now(pg->osd->loop);

    if (m->lanes != store_pg_lanes(pg->osd->store, pg->id)) /* it was split */
        memset(m, 0, offsetof(struct osd_lane_match, body));
    while (m->next < m->lanes && store_lanes_have(&m->equal, m->next))
        m->next++;
    if (m->next < m->lanes)
        return now < m->resume_ns ? OSD_MATCH_WAIT : match_ask(m, pg, body);
    if (m->equal_count == m->lanes || m->rounds_left == 0)
        return OSD_MATCH_DONE;
    m->rounds_left--;
    m->next = 0;
    m->resume_ns = now + ROUND_PAUSE_MS * NS_PER_MS;
    return OSD_MATCH_WAIT;
}

/* We may have written since we asked. Only lanes whose sums have stayed are equal now. */
static void match_confirm(const struct osd_pg *pg, const struct wire_sums *q,
                          struct wire_sums_reply *reply)
{
    struct store_lane_sum own[WIRE_SUMS_MAX];

    for (uint32_t i = 0, known = 0; i < reply->count; i++) {
        if (!bitmap_has(reply->equal, i))
            continue;
        if (i >= known)
            known = i + sums_read_own(pg, q->first + i, reply->count - i, &own[i]);
        if (i >= known || !sum_equals(&own[i], &q->items[i], true))
            reply->equal[i / 64] &= ~((uint64_t)1 << i % 64);
    }
}

bool osd_match_take(struct osd_lane_match *m, const struct osd_pg *pg, struct slice answer)
{
    struct wire_sums_reply reply;
    struct wire_sums q;

    if (!wire_sums_decode((struct slice){m->body, m->body_len}, &q) ||
        !wire_sums_reply_decode(answer, &reply) || reply.count > q.count)
        return false;
    if (m->kind == OSD_MATCH_NOW && RULE(sum_confirmation))
        match_confirm(pg, &q, &reply);
    uint64_t slots = 0;
    for (uint32_t i = 0; i < reply.count; i++) {
        const bool is_known = q.items[i].slots != WIRE_SUMS_UNKNOWN;
        m->known_count += is_known;
        m->is_inexact |= !is_known;
        slots += is_known ? q.items[i].slots : 0;
        if (!bitmap_has(reply.equal, i) || store_lanes_have(&m->equal, q.first + i))
            continue;
        store_lanes_add(&m->equal, q.first + i);
        m->equal_count++;
        m->equal_slots += is_known ? q.items[i].slots : 0;
    }
    m->slots += slots;
    m->common_slots += reply.common_slots < slots ? reply.common_slots : slots;
    m->is_inexact |= reply.unknown > 0;
    m->next = q.first + reply.count;
    return true;
}

void osd_match_fail(struct osd_lane_match *m)
{
    m->next = m->lanes;
}

uint32_t osd_match_intersect(const struct osd_lane_match *m, struct store_lanes *lanes)
{
    uint32_t count = 0;

    for (size_t i = 0; i < COUNT_OF(lanes->words); i++) {
        lanes->words[i] &= m->equal.words[i];
        count += (uint32_t)__builtin_popcountll(lanes->words[i]);
    }
    return count;
}
