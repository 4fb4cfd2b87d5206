/*
 * Shortens an activation's lists by comparing the sums of the PG's lanes first (R20, lane_match.h).
 *
 * After `skerry recover`, no member has a W since the last activation, so the lists may hold most of
 * the PG. Once the candidate's own list grows long, a new round gathers in three steps:
 *
 *   PROBING     as usual, but the lists are empty. They fence earlier rounds, and tell each member's
 *               newest version
 *   MATCHING    those who would now be the participants compare their sums with the candidate's
 *   FILTERING   they list again, without the live objects of the lanes in which all of them are equal
 *
 * What is left out counts for nobody's `newest_stable`, since finding that would read every changed
 * leaf. It is the same on all, so it shows no lapse. The equal lanes hold only for these members, so
 * no other is asked meanwhile. They also hold for any subset, so a member that fails lists again or is
 * left out, as with whole lists.
 */

#include "osd/peering/round.h"

#include <string.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "osd/internal.h"
#include "osd/lane_match.h"
#include "osd/pg.h"
#include "osd/recovery/session.h"
#include "osd/split.h"
#include "osd/version.h"
#include "osd/wire.h"

enum {
    SUMS_LONG_SHARE = 32,  /* a list is long if it exceeds 1/32 of recovery's window */
    SUMS_FAILURES_MAX = 3, /* then the activation uses whole lists */
};

/* Only lists that begin at the last activation are long. Held versions (E19) need whole lists. */
static bool peer_suits_sums(const struct peer *peer)
{
    const struct osd_peering *p = peer->peering;

    return peer->report.stable == osd_version(p->pg->view.activated, 0) &&
           peer->report.stable <= p->held_above;
}

bool sums_are_wanted(const struct osd_peering *p)
{
    const struct osd *o = p->pg->osd;
    const struct peer *self = &p->peers[peering_index_of(p, o->config.id)];

    return p->lists == LISTS_WHOLE && p->sums_failures < SUMS_FAILURES_MAX &&
           self->list_len / WIRE_LIST_ITEM > window_size(o) / SUMS_LONG_SHARE &&
           peer_suits_sums(self) && osd_sums_pay(p->pg);
}

void sums_fail(struct osd_peering *p)
{
    p->sums_failures++;
    peering_restart(p);
}

static void sums_give_up(struct osd_peering *p)
{
    p->sums_failures = SUMS_FAILURES_MAX;
    peering_restart(p);
}

/* ---- FILTERING ---- */

/* The peer keeps `newest` from its probe, which stands for the objects that it now leaves out. */
static void peer_begin_filtered_list(struct peer *peer)
{
    struct osd_peering *p = peer->peering;

    peer->state = PEER_LISTING;
    peer->cursor = osd_pg_cursor(p->pg);
    peer->cursor.wake = &p->pg->task;
    peer->cursor.equal_lanes = &p->equal_lanes;
    peer->list_len = peer->chunks = 0;
    peer->report.newest = RULE(newest_of_probe) ? peer->report.newest : 0;
    peer->report.newest_stable = 0;
}

static void sums_begin_filtering(struct osd_peering *p, uint64_t now)
{
    MARK(activation_skips_equal_lanes);
    p->lists = LISTS_FILTERING;
    p->lanes = store_pg_lanes(p->pg->osd->store, p->pg->id);
    for (struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        if (!peer->is_matched)
            continue;
        peer_begin_filtered_list(peer);
        peer->chunks_most = 0;
        peer->progress_ns = now;
    }
    osd_pg_wake(p->pg);
}

/* ---- MATCHING ---- */

void sums_begin_matching(struct osd_peering *p, uint64_t now)
{
    p->lists = LISTS_MATCHING;
    p->joiners_count = 0;
    for (struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        peer->is_matched = peer->state == PEER_LISTED;
        if (!peer->is_matched) {
            peer_reset(peer); /* so that no late reply counts */
            continue;
        }
        if (!peer_suits_sums(peer)) {
            sums_give_up(p);
            return;
        }
        if (peer->match == NULL)
            peer->match = mem_zalloc(sizeof(*peer->match));
        osd_match_init(peer->match, p->pg, OSD_MATCH_NOW, peer_position(peer));
        peer->progress_ns = now;
    }
    osd_pg_wake(p->pg);
}

void sums_take_reply(struct peer *peer, struct slice reply)
{
    const struct osd_peering *p = peer->peering;

    if (p->lists == LISTS_MATCHING && osd_match_take(peer->match, p->pg, reply))
        peer->progress_ns = loop_now(p->pg->osd->loop);
    else
        peer_reset(peer);
}

static void sums_match(struct osd_peering *p, uint64_t now)
{
    uint32_t equal_count = store_pg_lanes(p->pg->osd->store, p->pg->id);
    bool is_done = true;
    struct slice body;

    memset(&p->equal_lanes, UINT8_MAX, sizeof(p->equal_lanes));
    for (struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        if (!peer->is_matched || peer_is_self(peer))
            continue;
        const enum osd_match_next next = peer->in_flight || now < peer->retry_ns
                                             ? OSD_MATCH_WAIT
                                             : osd_match_step(peer->match, p->pg, &body);
        if (next == OSD_MATCH_ASK) {
            peer_call(peer, WIRE_SUMS, body);
        } else if (next == OSD_MATCH_DONE) {
            equal_count = osd_match_intersect(peer->match, &p->equal_lanes);
            peer->progress_ns = now;
        }
        is_done &= next == OSD_MATCH_DONE;
    }
    if (is_done && equal_count == 0) /* whole lists are no longer, and let any member take part */
        sums_give_up(p);
    else if (is_done)
        sums_begin_filtering(p, now);
}

/* ---- Both ---- */

static bool peer_is_silent(const struct peer *peer, uint64_t now)
{
    return !peer_is_self(peer) &&
           (now >= peer->progress_ns + PEERING_ROTATE_MS * NS_PER_MS || !peer_is_up(peer));
}

bool sums_step(struct osd_peering *p, uint64_t now)
{
    bool has_listed = p->lists == LISTS_FILTERING;

    for (struct peer *peer = p->peers; peer < p->peers + p->peers_count; peer++) {
        if (!peer->is_matched)
            continue;
        const bool has_failed = peer->state < PEER_LISTING, is_silent = peer_is_silent(peer, now);
        if (peer->report.has_unknown || (p->lists == LISTS_MATCHING && (has_failed || is_silent))) {
            sums_fail(p);
            return false;
        }
        if (has_failed)
            peer_begin_filtered_list(peer);
        has_listed &= peer->state == PEER_LISTED || is_silent;
    }
    if (p->lists == LISTS_MATCHING)
        sums_match(p, now);
    else if (!has_listed)
        gathering_ask(p, now);
    return has_listed;
}
