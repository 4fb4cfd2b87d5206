/*
 * Recovers a large PG in bounded memory. Recovery compares the primary's object list with that of
 * the recovering OSD (the *joiner*), and keeps a table of the objects that differ. If that table
 * outgrows its limit, the *window*, the first pass over the lists keeps only their totals. A second
 * pass merges the lists in key order, a little ahead of the copying. That divides the keys into
 * three zones:
 *
 *   up to `merged`    as with a complete table: an object that is not in it is equal
 *   up to `listed`    our objects wait for the joiner's list, and whatever is written differs
 *   beyond            writes are not tracked, since our listing will find them
 *
 * A joiner without a stale row needs no first pass if we have the sums of our lanes (lane_match.h).
 * They give the totals, and both lists leave out the live objects of the lanes that are equal. Our
 * listing will not find those, so writes to such a lane are tracked from the moment it is found equal.
 *
 * A joiner with a row whose first list outgrows the window has resumed an interrupted recovery. The rest
 * of the first pass then leaves out the equal lanes too. Writes are not tracked during that pass, so the
 * second one compares the sums again.
 *
 * Only efficiency depends on the order of the joiner's list: an object that is in one list alone is
 * copied, or looked up in our store.
 *
 * An interruption costs a joiner with a stale row a new listing from the start, though no copy is
 * repeated. So timeouts and broken connections end the session only after PATIENCE_S without
 * progress. An object whose push or write is late is copied again, and so is whatever is written
 * until the joiner responds, so that clients do not wait for it.
 */

#include "osd/recovery/session.h"

#include <errno.h>
#include <string.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "osd/internal.h"
#include "osd/lane_match.h"
#include "osd/listed.h"
#include "osd/object.h"
#include "osd/pg.h"
#include "osd/wire.h"
#include "osd/write.h"

enum {
    WINDOW_OBJECTS = 8192,
    WINDOW_BATCH = 64,
    WRITTEN_SLACK = 2 * OSD_WRITES_MAX,
    PATIENCE_S = 10,     /* for errors without any progress */
    BAD_READS_MAX = 400, /* of one object: longer than stuck.c waits */
};

uint64_t window_size(const struct osd *o)
{
    const uint32_t size = o->config.recovery_window;

    return size != 0 ? size : WINDOW_OBJECTS;
}

static bool window_key(const struct osd_recovery *r, const struct store_id *id,
                       struct store_key *key)
{
    return store_key_of(r->pg->osd->store, r->pg->id, id, key);
}

static enum window_zone window_zone_of_key(const struct osd_recovery *r, const struct store_id *id)
{
    const struct recovery_window *w = &r->window;
    struct store_key key;

    if (!w->is_on)
        return WINDOW_MERGED;
    if (r->state < RECOVERY_COPYING)
        return WINDOW_AHEAD;
    if (!window_key(r, id, &key))
        return WINDOW_LISTED;
    if (osd_key_is_before(&w->listed, &key))
        return WINDOW_AHEAD;
    return osd_key_is_before(&w->merged, &key) ? WINDOW_LISTED : WINDOW_MERGED;
}

enum window_zone window_zone(const struct osd_recovery *r, const struct store_id *id)
{
    const struct osd_lane_match *m = &r->window.match;
    const enum window_zone zone = window_zone_of_key(r, id);

    if (zone != WINDOW_AHEAD || m->equal_count == 0 || MUTANT(equal_lane_is_ahead) ||
        !store_lanes_hold(r->pg->osd->store, r->pg->id, &m->equal, id))
        return zone;
    MARK(write_ahead_of_the_window_is_in_an_equal_lane);
    return WINDOW_LISTED;
}

/* ---- The limit ---- */

/* A copied object that is not being written is equal, like those that are not in the table. */
void window_prune(struct osd_recovery *r, uint64_t keep)
{
    for (uint32_t i = 0; i < WRITTEN_SLACK && i < r->objects.count; i++) {
        if (r->objects.count <= r->left + keep)
            return;
        struct recovery_object *object = container_of(r->others.next, struct recovery_object, link);
        if (object->state == RECOVERY_OBJECT_RUNNING ||
            (osd_object_is_written(r->pg->osd, &object->by_id.id) && RULE(written_stays_in_table)))
            list_push(&r->others, list_pop(&r->others));
        else
            recovery_remove(r, object);
    }
}

void window_limit(struct osd_recovery *r)
{
    if (r->objects.count <= window_size(r->pg->osd))
        return;
    if (r->state < RECOVERY_COPYING) {
        MARK(recovery_needs_a_window);
        r->window.is_on = true;
        recovery_remove_all(r);
        return;
    }
    window_prune(r, window_size(r->pg->osd) / 2);
    /* Clients add objects faster than they are copied. The next session will find them by listing. */
    if (r->left > 2 * window_size(r->pg->osd) + WRITTEN_SLACK)
        r->failed = true;
}

/* ---- Errors. A new session would have to list what is left again. ---- */

static void window_pause(struct osd_recovery *r)
{
    r->window.retry_ns = loop_now(r->pg->osd->loop) + RECOVERY_RETRY_MS * NS_PER_MS;
}

bool window_tolerates(struct osd_recovery *r, int error)
{
    struct recovery_window *w = &r->window;
    const uint64_t now = loop_now(r->pg->osd->loop);

    if (!w->is_on || (error != -ETIMEDOUT && error != -EPIPE && error != -EAGAIN))
        return false;
    if (w->failing_ns == 0)
        w->failing_ns = now;
    window_pause(r);
    return now < w->failing_ns + PATIENCE_S * NS_PER_S;
}

bool window_retries_read(struct osd_recovery *r, struct recovery_object *object)
{
    if (!r->window.is_on || object->bad_reads == BAD_READS_MAX)
        return false;
    object->bad_reads++;
    window_pause(r);
    return true;
}

/* ---- The second pass ---- */

bool window_extrapolate(struct osd_recovery *r)
{
    struct recovery_window *w = &r->window;

    if (!w->is_on || w->own_count < window_size(r->pg->osd) || w->own_count < WINDOW_BATCH)
        return false;
    const uint64_t mean = w->own_bytes / w->own_count;
    w->own_count = store_count(r->pg->osd->store, r->pg->id);
    w->own_bytes = mean * w->own_count;
    w->is_sampled = true;
    return true;
}

static void window_begin_matching(struct osd_recovery *r)
{
    struct recovery_window *w = &r->window;

    recovery_remove_all(r);
    w->is_on = w->is_matching = true;
    w->own.equal_lanes = &w->match.equal;
    osd_match_init(&w->match, r->pg, OSD_MATCH_NOW, r->position);
}

void window_begin(struct osd_recovery *r)
{
    struct recovery_window *w = &r->window;
    const uint64_t common = w->their_count < w->own_count ? w->their_count : w->own_count;

    r->bytes_there = common > 0 ? w->own_bytes / w->own_count * common : 0;
    r->bytes_left = w->own_bytes - r->bytes_there;
    r->cursor = (struct store_cursor){.pg = r->pg->id};
    w->own = (struct store_cursor){.pg = r->pg->id, .wake = &r->pg->task};
    w->first_pass_ns = loop_now(r->pg->osd->loop) - r->begun_ns;
    if (w->match.lanes != 0)
        window_begin_matching(r);
}

void window_begin_by_sums(struct osd_recovery *r)
{
    window_begin(r);
    window_begin_matching(r);
    r->window.own_count = store_count(r->pg->osd->store, r->pg->id);
}

bool window_take_sums(struct osd_recovery *r, struct slice answer)
{
    if (!osd_match_take(&r->window.match, r->pg, answer))
        return false;
    recovery_note_unlisted_writes(r);
    return true;
}

/* Lanes are slices of a hash, so those whose sums we lack are taken to be of the mean size. */
static void window_end_matching(struct osd_recovery *r)
{
    struct recovery_window *w = &r->window;
    const struct osd_lane_match *m = &w->match;

    MARK_IF(m->equal_slots > 0, joiner_has_equal_lanes);
    if (r->bound != 0) { /* its first pass gives the totals */
        MARK_IF(m->equal_slots > 0, resumed_recovery_skips_equal_lanes);
        w->is_matching = false;
        return;
    }
    if (m->known_count == 0) {
        r->failed = r->pg->needs_exact_size = true;
        return;
    }
    const uint64_t slots = m->slots + m->slots * (m->lanes - m->known_count) / m->known_count;
    w->is_matching = false;
    w->is_sampled = m->is_inexact || m->lanes == 1; /* other PGs may add to its size */
    w->own_bytes = slots * STORE_BLOCK;
    if (slots > 0)
        w->own_count -= (uint64_t)((double)w->own_count * (double)m->equal_slots / (double)slots);
    r->bytes_there = m->common_slots * STORE_BLOCK;
    r->bytes_left = w->own_bytes - r->bytes_there;
}

static void window_match(struct osd_recovery *r)
{
    struct slice body;

    if (r->in_flight)
        return;
    switch (osd_match_step(&r->window.match, r->pg, &body)) {
    case OSD_MATCH_ASK:
        recovery_ask(r, r->member, WIRE_SUMS, body);
        return;
    case OSD_MATCH_WAIT:
        return;
    case OSD_MATCH_DONE:
        window_end_matching(r);
        osd_pg_walk_on(r->pg);
        return;
    }
}

/* With an object above its row, the joiner cannot seem to have lapsed, whatever else is left out. */
bool window_matches_first(struct osd_recovery *r)
{
    struct recovery_window *w = &r->window;

    if (w->is_on && w->match.lanes == 0 && w->their_count > window_size(r->pg->osd) &&
        r->bound != 0 && r->newest > r->bound && store_has_sums(r->pg->osd->store, r->pg->id)) {
        w->their_count = 0;
        window_begin_matching(r);
    }
    if (!w->is_matching)
        return false;
    window_match(r);
    return true;
}

/* The first chunk of the second pass fences earlier pushes (I6), so none of ours may be under way. */
bool window_allows_copies(const struct osd_recovery *r)
{
    return !r->window.is_on || r->cursor.started;
}

static void window_list_ours(struct osd_recovery *r)
{
    struct recovery_window *w = &r->window;
    struct osd *o = r->pg->osd;
    struct store_object own;

    for (uint32_t i = 0; i < WINDOW_BATCH && i < window_size(r->pg->osd); i++) {
        if (store_list(o->store, r->pg->id, r->bound, &w->own, &own, 1) == 0)
            break;
        w->own_count -= w->own_count > 0;
        if (recovery_find(r, &own.id) != NULL)
            continue;
        struct recovery_object *object = recovery_add(r, &own.id);
        object->ours = own.version;
        object->bytes = recovery_allocated_bytes(o, &own);
        list_remove(&object->link);
        list_push(&w->waiting, &object->link);
    }
    const struct store_id last = {w->own.position[0], w->own.position[1]};
    if (w->own.ended) {
        memset(&w->listed, UINT8_MAX, sizeof(w->listed));
        w->own_count = 0;
    } else if (last.image != 0) {
        struct store_key key = w->listed;
        r->failed = r->failed || !window_key(r, &last, &key);
        w->listed = osd_key_is_before(&w->listed, &key) ? key : w->listed;
    }
    recovery_note_unlisted_writes(r);
}

static void window_settle(struct osd_recovery *r)
{
    struct recovery_window *w = &r->window;

    w->merged = w->listed;
    while (!list_empty(&w->waiting)) {
        struct recovery_object *object =
            container_of(list_pop(&w->waiting), struct recovery_object, link);
        object->is_judged = true;
        list_push(&r->todo, &object->link);
        if (object->ours != 0 && (object->ours == object->theirs ||
                                  (object->theirs != 0 && MUTANT(window_ignores_versions))))
            recovery_object_move(r, object, RECOVERY_OBJECT_EQUAL);
    }
}

/* Takes some of the joiner's objects. True: all up to `listed` are taken. */
static bool window_take_theirs(struct osd_recovery *r)
{
    struct recovery_window *w = &r->window;
    struct osd_listed l;

    for (size_t size = 0, count = 0; osd_listed_next(w->items, &size, &l); size = 0) {
        /* Disks may disagree on the keys of an image that is gone. */
        const bool is_gone = osd_image_is_gone(r->pg->osd, l.id.image);
        if (!is_gone && window_zone_of_key(r, &l.id) == WINDOW_AHEAD)
            return true;
        if (++count > RECOVERY_LIST_PER_STEP)
            return false;
        recovery_enter_theirs(r, &l)->bytes = 0;
        osd_listed_skip(&w->items, size);
    }
    return r->cursor.ended;
}

static bool window_is_merged(const struct recovery_window *w)
{
    return !osd_key_is_before(&w->merged, &w->listed) && list_empty(&w->waiting);
}

bool window_step(struct osd_recovery *r)
{
    struct recovery_window *w = &r->window;

    if (!w->is_on || (w->own.ended && window_is_merged(w)))
        return true;
    if (w->is_matching) {
        window_match(r);
        return false;
    }
    if (r->left >= window_size(r->pg->osd) && !list_empty(&r->todo) && window_allows_copies(r))
        return false;
    if (w->items.len == 0 && !r->cursor.ended) {
        if (!r->in_flight)
            recovery_ask_theirs(r);
        return false;
    }
    if (window_is_merged(w)) {
        window_list_ours(r);
        if (w->own.is_waiting && window_is_merged(w))
            return false;
    }
    if (window_take_theirs(r))
        window_settle(r);
    osd_pg_walk_on(r->pg);
    return false;
}
