/*
 * Gathers the members' lists for an activation (R6b), and decides how long to wait for them.
 *
 *   IDLE -> QUERIED   QUERY is sent: the peer promises the epoch, drains its writes, and tells its W
 *        -> LISTING   one LIST after another fetches its objects above that W, a chunk at a time
 *        -> LISTED
 *
 * A failure leads back to IDLE. Versions up to W are the same on all of S, so lists are usually
 * short (R8). They stay in memory until the decision, so an OSD has only a few *permits* for its
 * activations to gather long ones.
 */

#include "osd/peering/round.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "osd/internal.h"
#include "osd/listed.h"
#include "osd/member.h"
#include "osd/peering/decision.h"
#include "osd/pg.h"
#include "osd/recovery/session.h"
#include "osd/split.h"
#include "osd/version.h"
#include "osd/wire.h"

enum {
    /* After this time, silent members are left out if enough others have listed. */
    GATHERING_PATIENCE_MS = 1000,
    GATHERING_SLOWER = 4,   /* a growing list may take so many times as long as enough others */
    GATHERING_BUSY_S = 120, /* for so long, a member may be busy with the lists of other PGs */
    GATHERING_STALLED_ROUNDS = 2, /* then a stalled member is not asked for a while */
    GATHERING_PERMIT_SHARE = 4,   /* a list needs a permit if it exceeds 1/4 of recovery's window */
};

/* ---- One peer ---- */

void peer_drop_list(struct peer *peer)
{
    free(peer->list);
    peer->list = NULL;
    peer->list_len = peer->list_capacity = 0;
}

void peer_reset(struct peer *peer)
{
    const struct osd_pg *pg = peer->peering->pg;
    /* After a split, the peer has probably just not got the new map yet. */
    const uint64_t pause_ms = pg->view.split == pg->view.epoch ? 10 : 100;

    peer->state = PEER_IDLE;
    peer_drop_list(peer);
    peer->chunks = 0;
    peer->report.has_unknown = false;
    peer->retry_ns = loop_now(pg->osd->loop) + pause_ms * NS_PER_MS;
}

static void peer_append(struct peer *peer, struct slice items)
{
    if (items.len == 0)
        return;
    if (peer->list_len + items.len > peer->list_capacity) {
        peer->list_capacity = 2 * (peer->list_len + items.len);
        peer->list = mem_realloc(peer->list, peer->list_capacity);
    }
    memcpy(peer->list + peer->list_len, items.base, items.len);
    peer->list_len += items.len;
}

/* A chunk also reports on the objects that it has skipped. */
static void peer_note_chunk(struct peer *peer, const struct osd_list_chunk *chunk)
{
    struct member_report *report = &peer->report;

    report->has_unknown |= chunk->has_unknown && RULE(unknown_abstains);
    report->logs_stable = chunk->logs_stable;
    report->is_inexact = chunk->there_is_inexact;
    if (chunk->below > report->newest)
        report->newest = chunk->below;
    if (chunk->below > report->newest_stable &&
        !osd_image_is_gone(peer->peering->pg->osd, chunk->below_image)) {
        report->newest_stable = chunk->below;
        report->newest_stable_image = chunk->below_image;
    }
}

static void peer_take_chunk(struct peer *peer, struct slice reply)
{
    struct osd_list_chunk chunk;

    if (!osd_list_chunk_decode(reply, &peer->cursor, &chunk)) {
        peer_reset(peer);
        return;
    }
    peer_note_chunk(peer, &chunk);
    peer_append(peer, chunk.items);
    if (!chunk.has_more) {
        peer->state = PEER_LISTED;
    } else if (++peer->chunks > peer->chunks_most) {
        peer->chunks_most = peer->chunks;
        peer->progress_ns = loop_now(peer->peering->pg->osd->loop);
    }
}

/* False: the reply is malformed, or belongs to a request that has been given up. */
static bool peer_take_reply(struct peer *peer, const struct rpc_call *call)
{
    struct wire_query_reply reply;

    if (call->kind == WIRE_SUMS) {
        sums_take_reply(peer, call->reply_body);
    } else if (peer->state == PEER_QUERIED && wire_query_reply_decode(call->reply_body, &reply)) {
        peer->report.stable = reply.stable;
        peer->state = PEER_LISTING;
        peer->cursor = (struct store_cursor){.pg = peer->peering->pg->id};
    } else if (peer->state == PEER_LISTING) {
        peer->revision = call->reply_revision;
        peer_take_chunk(peer, call->reply_body);
    } else {
        return false;
    }
    return true;
}

static void peer_on_reply(struct rpc_call *call)
{
    struct peer *peer = container_of(call, struct peer, call);
    struct osd_peering *p = peer->peering;

    peer->in_flight = false;
    if (p->is_stopped) {
        MARK(answer_to_an_activation_given_up);
        peering_free_if_idle(p);
        return;
    }
    const bool is_lost = call->status == -ETIMEDOUT || call->status == -EPIPE;
    if (call->status == -EBUSY || (is_lost && peer->chunks > 0)) {
        /* That is to be expected with many lists, or long ones: the list continues where it was. */
        const uint64_t now = loop_now(p->pg->osd->loop);
        peer->retry_ns = now + 10 * NS_PER_MS;
        if (call->status == -EBUSY && now < p->round_ns + GATHERING_BUSY_S * NS_PER_S)
            peer->progress_ns = now;
    } else if (call->status != 0 || !osd_pg_knows_split(p->pg, call) ||
               !peer_take_reply(peer, call)) {
        peer_reset(peer);
    }
    osd_pg_wake(p->pg);
}

void peer_call(struct peer *peer, uint16_t kind, struct slice body)
{
    struct osd_pg *pg = peer->peering->pg;

    peer->in_flight = true;
    peer->call = (struct rpc_call){
        .to = net_endpoint_make(NET_OSD, peer->osd),
        .kind = kind,
        .pg = pg->id,
        .epoch = peer->peering->epoch,
        .to_incarnation = peer->incarnation,
        .revision = pg->view_revision,
        .body = body,
        .deadline_ns = loop_now(pg->osd->loop) + NS_PER_S,
        .body_buf = peer->reply,
        .body_buf_size = OSD_LIST_CHUNK,
        .done = peer_on_reply,
    };
    rpc_call_start(pg->osd->net, &peer->call);
}

static void peer_send_query(struct peer *peer)
{
    const struct wire_query m = {.round = peer->peering->round};

    peer->state = PEER_QUERIED;
    peer->list_len = 0;
    peer->report.newest = peer->report.newest_stable = 0;
    peer->incarnation = osd_incarnation_of(peer->peering->pg->osd, peer->osd);
    peer_call(peer, WIRE_QUERY, wire_query_encode(m, peer->body));
}

static uint64_t peer_lists_above(const struct peer *peer)
{
    const struct osd_peering *p = peer->peering;

    if (p->lists == LISTS_PROBING)
        return UINT64_MAX - 1;
    return peer->report.stable < p->list_above ? peer->report.stable : p->list_above;
}

static void peer_send_list(struct peer *peer)
{
    const struct osd_peering *p = peer->peering;
    struct osd_list_question q = osd_list_question_at(&peer->cursor, peer_lists_above(peer));

    q.number = p->round != 0 ? p->round : osd_pg_push_number(p->pg);
    osd_list_question_skip(&q, p->lanes, &p->equal_lanes);
    peer_call(peer, WIRE_LIST, osd_list_question_encode(&q, peer->body));
}

/* The candidate lists as the others do: after draining its writes, and a chunk in each turn of the loop. */
static void peer_list_self(struct peer *peer)
{
    struct osd_pg *pg = peer->peering->pg;
    bool has_more;

    if (peer->state != PEER_LISTING) {
        if (pg->store_busy > 0 || !osd_pg_is_sorted(pg))
            return;
        peer->report.stable = osd_pg_known(pg);
        peer->report.newest = peer->report.newest_stable = 0;
        peer->cursor = osd_pg_cursor(pg);
        peer->cursor.wake = &pg->task;
        peer->state = PEER_LISTING;
    }
    const uint32_t len = osd_list_encode(pg, peer_lists_above(peer), osd_version(pg->view.epoch, 0),
                                         &peer->cursor, peer->reply, OSD_LIST_CHUNK, &has_more);
    peer_take_chunk(peer, (struct slice){peer->reply, len});
    if (has_more ? !peer->cursor.is_waiting : peer->peering->lists == LISTS_FILTERING)
        osd_pg_walk_on(pg);
}

/* ---- Permits ---- */

/* Takes one if the list needs it. True: none is free. */
static bool peer_awaits_permit(struct peer *peer)
{
    struct osd_peering *p = peer->peering;
    struct osd *o = p->pg->osd;

    if (p->has_permit || peer->list_len / WIRE_LIST_ITEM <= window_size(o) / GATHERING_PERMIT_SHARE)
        return false;
    if (o->long_listings == OSD_LONG_LISTINGS_MAX)
        return true;
    o->long_listings++;
    p->has_permit = true;
    return false;
}

void gathering_return_permit(struct osd_peering *p)
{
    p->pg->osd->long_listings -= p->has_permit;
    p->has_permit = false;
}

/* ---- All peers ---- */

void gathering_restart(struct osd_peering *p)
{
    p->lists = LISTS_WHOLE;
    p->lanes = 0;
    p->enough_ns = p->growing_ns = 0;
    for (struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        peer_reset(peer);
        peer->is_matched = false;
        peer->chunks_most = 0;
        peer->progress_ns = 0;
        peer->stalled_rounds = peer->is_stalled ? peer->stalled_rounds + 1 : 0;
        peer->is_stalled = false;
        if (peer->stalled_rounds >= GATHERING_STALLED_ROUNDS)
            peer->retry_ns += PEERING_ROTATE_MS * NS_PER_MS;
    }
}

void gathering_ask(struct osd_peering *p, uint64_t now)
{
    for (struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        if (peer->in_flight || peer->state == PEER_LISTED || now < peer->retry_ns ||
            (p->lists == LISTS_FILTERING && !peer->is_matched))
            continue;
        if (peer_awaits_permit(peer))
            peer->progress_ns = now;
        else if (peer_is_self(peer))
            peer_list_self(peer);
        else if (peer->state == PEER_LISTING)
            peer_send_list(peer);
        else if (peer_is_up(peer))
            peer_send_query(peer);
    }
}

static bool gathering_has_own_list(const struct osd_peering *p)
{
    return p->peers[peering_index_of(p, p->pg->osd->config.id)].state == PEER_LISTED;
}

static bool gathering_has_growing_list(const struct osd_peering *p, uint64_t now)
{
    for (const struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        if (peer->state == PEER_LISTING && peer->progress_ns != 0 && peer_is_up(peer) &&
            now < peer->progress_ns + PEERING_ROTATE_MS * NS_PER_MS)
            return true;
    }
    return false;
}

/* Listing a large PG takes longer than we wait for a silent member, and would for the next candidate
 * too. But a member that is much slower than enough others does not hold the PG up. */
static bool gathering_waits_for_growing_lists(struct osd_peering *p, uint64_t now)
{
    if (p->enough_ns == 0 && gathering_has_own_list(p) && joiners_are_needless(p))
        p->enough_ns = now;
    if (!gathering_has_growing_list(p, now)) {
        p->growing_ns = 0;
        return false;
    }
    if (p->growing_ns == 0)
        p->growing_ns = now;
    if (p->enough_ns == 0 || p->wants_more)
        return true;
    return p->enough_ns > p->growing_ns &&
           now - p->growing_ns < GATHERING_SLOWER * (p->enough_ns - p->growing_ns);
}

/* True: the peers that have listed may proceed without the others. */
static bool gathering_lists(struct osd_peering *p, uint64_t now)
{
    if (p->lists >= LISTS_MATCHING && !sums_step(p, now))
        return false;
    gathering_ask(p, now);
    if (sums_are_wanted(p)) {
        peering_restart(p);
        p->lists = LISTS_PROBING;
        return false;
    }
    if (gathering_waits_for_growing_lists(p, now))
        return false;
    const bool is_patient = now < p->round_ns + GATHERING_PATIENCE_MS * NS_PER_MS;
    if (gathering_has_own_list(p) && (peering_all_listed(p) || !is_patient) &&
        (joiners_are_needless(p) || joiners_choose(p, now)) && !doubt_bars_candidate(p, now))
        return true;
    p->joiners_count = 0;
    peering_rotate_if_due(p, now);
    if (p->lists == LISTS_FILTERING) /* the missing members are not asked in this round */
        sums_fail(p);
    return false;
}

bool gathering_step(struct osd_peering *p, uint64_t now)
{
    const bool has_lists = !doubt_pauses_rounds(p, now) && gathering_lists(p, now);

    /* The wait for an absent member may last for days, and must not hold a permit. */
    if (has_lists || !gathering_has_growing_list(p, now))
        gathering_return_permit(p);
    if (has_lists && p->lists == LISTS_PROBING) {
        sums_begin_matching(p, now);
        return false;
    }
    return has_lists;
}
