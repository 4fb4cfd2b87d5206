/*
 * Repairs a member's *unknown ranges*, the keys that it has lost with pages of its index. The
 * member stays in the in-sync set, and repairs one PG at a time. In a pass, it lists each range on
 * another member, the source, and copies the objects that are unknown here. If the source has
 * damage there too, or fails, the next member is tried. When all ranges are complete, they are
 * *resolved*: the store treats them as known again. So are ranges that no member knows, once their
 * images are deleted or their loss is accepted.
 *
 * No lock is needed. We refuse writes to an unknown object, so none is acknowledged during the
 * pass, which ends with the PG's epoch.
 *
 * A PG's ranges are resolved together, so ranges that no member knows stay until the images of all
 * of them are deleted. A range that some member knows is repaired even then, which brings back its
 * tombstones. After PASSES_BEFORE_GIVING_UP failed passes, stand-ins are accepted for bad blocks.
 * The in-sync set does not change, so no OSD drops a good copy because of that.
 */

#include "osd/scrub/scrub.h"

#include <errno.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "osd/internal.h"
#include "osd/listed.h"
#include "osd/member.h"
#include "osd/pg.h"
#include "osd/pin.h"
#include "osd/recovery/copy.h"
#include "osd/recovery/recovery.h"
#include "osd/scrub/repair.h"
#include "osd/scrub/unknown.h"
#include "osd/space.h"
#include "osd/wire.h"

enum {
    RETRY_MS = 100, /* times the number of failed passes */
    RETRY_MS_MAX = 5000,
    PASSES_BEFORE_SWITCH = 5,
    PASSES_BEFORE_GIVING_UP = 30,
    OBJECTS_PER_STEP = 256,
};

/* One range, from one source. */
struct attempt {
    uint32_t source, incarnation;
    struct store_cursor cursor;
    struct slice items; /* the rest of the last chunk */
    bool is_damaged;    /* the source, in this range */
    bool has_failed, has_unreadable;
};

struct pass {
    struct osd_pg *pg; /* NULL: there is none */
    struct osd_ranges ranges;
    struct attempt attempt;
    uint32_t epoch;
    uint32_t range, tried; /* the index of the current one, and how many sources it has had */
    uint32_t repaired;     /* ranges */
    uint32_t intact;       /* a source that knows a range which we could not copy; 0: none */
    bool has_hope;         /* some member has not had its say */
};

struct osd_restore {
    struct osd *osd;
    struct pass pass;
    uint64_t search_ns; /* when to look for a damaged PG */
    uint32_t copies;
    bool in_flight, has_damage;
    struct osd_pin pin;
    struct rpc_call call;
    uint8_t body[WIRE_LIST_RANGE_SIZE];
    uint8_t answer[OSD_LIST_CHUNK];
};

/* ---- An attempt ---- */

static void attempt_on_list(struct rpc_call *call)
{
    struct osd_restore *r = container_of(call, struct osd_restore, call);
    struct attempt *a = &r->pass.attempt;
    struct osd_list_chunk chunk;

    r->in_flight = false;
    loop_wake(r->osd->loop, &r->osd->task);
    if (call->status != 0 || !osd_list_chunk_decode(call->reply_body, &a->cursor, &chunk)) {
        a->has_failed = a->cursor.ended = true;
        return;
    }
    a->items = chunk.items;
    a->cursor.ended = !chunk.has_more;
    a->is_damaged = a->is_damaged || (chunk.has_unknown && RULE(intact_source));
}

static void attempt_ask(struct osd_restore *r)
{
    const struct pass *p = &r->pass;
    struct osd_list_question q = osd_list_question_at(&p->attempt.cursor, 0);

    q.goes_on = q.has_range = true;
    q.range = p->ranges.items[p->range];
    r->in_flight = true;
    r->call = (struct rpc_call){
        .to = net_endpoint_make(NET_OSD, p->attempt.source),
        .kind = WIRE_LIST,
        .pg = p->pg->id,
        .epoch = p->epoch,
        .to_incarnation = p->attempt.incarnation,
        .revision = p->pg->view_revision,
        .body = osd_list_question_encode(&q, r->body),
        .deadline_ns = loop_now(r->osd->loop) + NS_PER_S,
        .body_buf = r->answer,
        .body_buf_size = sizeof(r->answer),
        .done = attempt_on_list,
    };
    rpc_call_start(r->osd->net, &r->call);
}

static void attempt_on_copy(struct osd_copy *c)
{
    struct osd_restore *r = c->owner;
    struct attempt *a = &r->pass.attempt;

    MARK_IF(c->result == 0 && c->shard == 0, unknown_object_is_copied);
    MARK_IF(c->result == 0 && c->shard != 0, unknown_shard_is_rebuilt);
    if (c->result == 0)
        r->osd->counters.repaired_objects_total++;
    else if (osd_is_unreadable(c->result))
        a->has_unreadable = true;
    else
        a->has_failed = true;
    if (c->result == 0 && c->gives_up && osd_copy_has_stand_in(c))
        osd_repair_note(r->osd, &c->st.id, c->pg->id);
    if (c->result == -ETIMEDOUT) { /* so would all the others */
        a->items.len = 0;
        a->cursor.ended = true;
    }
    r->copies--;
    osd_copy_put(c);
    loop_wake(r->osd->loop, &r->osd->task);
}

/* False: too many copies are under way. */
static bool attempt_copy(struct osd_restore *r, const struct osd_listed *object)
{
    struct osd_pg *pg = r->pass.pg;

    if (!object->is_deleted && !osd_disk_has_space(r->osd, OSD_TIER_REPAIR)) {
        r->pass.attempt.has_failed = true;
        r->pass.intact = r->pass.attempt.source;
        return true;
    }
    struct osd_copy *c = r->copies < OSD_COPIES_PER_PG ? osd_copy_get(pg, OSD_COPY_OWN) : NULL;
    if (c == NULL)
        return false;
    c->st.id = object->id;
    c->from = r->pass.attempt.source;
    c->epoch = r->pass.epoch;
    c->expect = r->pass.ranges.serial;
    c->how = WIRE_PUSH_RECOVERY;
    c->replace = c->mend = c->restores = true;
    if (pg->code.k != 0)
        c->shard = (uint8_t)(1 + map_pg_position(&pg->view, r->osd->config.id));
    c->gives_up = pg->unknown.failures >= PASSES_BEFORE_GIVING_UP;
    c->done = attempt_on_copy;
    c->owner = r;
    r->copies++;
    osd_copy_start(c);
    return true;
}

/* True: it is over. */
static bool attempt_step(struct osd_restore *r)
{
    struct osd *o = r->osd;
    struct attempt *a = &r->pass.attempt;
    struct osd_listed l;

    if (a->incarnation == 0 || a->incarnation != osd_incarnation_of(o, a->source)) {
        a->has_failed = a->cursor.ended = true;
        a->items.len = 0;
    }
    for (size_t size = 0, count = 0; osd_listed_next(a->items, &size, &l); size = 0) {
        if (++count > OBJECTS_PER_STEP) {
            osd_walk_on(o);
            return false;
        }
        if (!osd_pin_is_loaded(osd_pin(o, &r->pin, &l.id, OSD_PIN_CLIENT, &o->task)))
            return false;
        const bool is_needed = store_is_unknown(o->store, &l.id) &&
                               (l.is_deleted || !osd_image_is_gone(o, l.id.image));
        if (is_needed && RULE(copy_before_resolve) && !attempt_copy(r, &l))
            return false;
        osd_listed_skip(&a->items, size);
    }
    osd_unpin(&r->pin);
    if (!a->cursor.ended)
        attempt_ask(r);
    return a->cursor.ended && r->copies == 0;
}

/* ---- A pass ---- */

/* False: no range has a source left. */
static bool pass_next_attempt(struct pass *p)
{
    const struct osd_pg *pg = p->pg;
    const uint32_t members = pg->view.set_count;

    for (; p->range < p->ranges.count; p->range++, p->tried = 0) {
        while (p->tried < members) {
            const uint32_t osd = pg->view.set[(pg->unknown.failures + p->tried++) % members];
            p->attempt =
                (struct attempt){.source = osd, .incarnation = osd_incarnation_of(pg->osd, osd)};
            if (osd != pg->osd->config.id)
                return true;
        }
    }
    return false;
}

static void pass_judge_attempt(struct pass *p)
{
    const struct attempt *a = &p->attempt;

    MARK_IF(a->is_damaged, source_has_the_same_unknown_range);
    if (a->has_failed) {
        p->has_hope = true;
    } else if (!a->is_damaged && a->has_unreadable) {
        p->intact = a->source;
    } else if (!a->is_damaged) {
        p->repaired++;
        p->range++;
        p->tried = 0;
    }
}

/* An absent OSD may keep objects in the ranges that S will lack, so it must be compared in full. False: not yet. */
static bool pg_forget_rows(struct osd_pg *pg)
{
    struct meta_pg_change c;

    for (uint32_t i = 0; i < pg->view.stale_count; i++) {
        if (osd_pg_in_set(pg, pg->view.stale[i].osd))
            continue;
        osd_pg_change_fill(pg, META_PG_FORGET_STALE, &c);
        c.set[c.set_count++] = pg->view.stale[i].osd;
        osd_pg_propose(pg, &c);
        return false;
    }
    return true;
}

/* Once the loss is accepted, a joiner's old objects are better than none. */
static bool pg_awaits_joiner(const struct osd_pg *pg, uint64_t serial)
{
    return pg->recovery != NULL ||
           (osd_recovery_candidate(pg) != 0 && pg->unknown.offered != serial);
}

static void pass_conclude(struct pass *p)
{
    struct osd_pg *pg = p->pg;
    struct osd_unknown *u = &pg->unknown;
    const uint64_t serial = p->ranges.serial;
    const bool is_whole = p->repaired == p->ranges.count;
    const bool is_lost = !is_whole && !p->has_hope && p->intact == 0;
    const bool is_accepted = osd_unknown_is_accepted(pg);
    const bool is_obsolete = is_lost && osd_ranges_are_obsolete(&p->ranges, pg);
    const bool is_over =
        is_whole || is_obsolete || (is_lost && is_accepted && !pg_awaits_joiner(pg, serial));

    if (is_over && (!is_accepted || pg_forget_rows(pg))) {
        MARK_IF(is_whole, unknown_range_is_repaired);
        log_warn(pg->osd->name, "%s the lost part of the index of pg %u.%x",
                 is_whole ? "repaired" : "gave up", (uint32_t)(pg->id >> 32), (uint32_t)pg->id);
        u->failures = 0;
        osd_unknown_resolve(pg, serial);
        return;
    }
    MARK_IF(is_lost, no_member_knows_a_range);
    u->lost = is_lost ? serial : u->lost;
    const uint64_t pause_ms = (uint64_t)++u->failures * RETRY_MS;
    u->retry_ns =
        loop_now(pg->osd->loop) + (pause_ms < RETRY_MS_MAX ? pause_ms : RETRY_MS_MAX) * NS_PER_MS;
    if (pg->mine && p->intact != 0 && u->failures >= PASSES_BEFORE_SWITCH && osd_pg_is_calm(pg))
        osd_pg_switch(pg, p->intact);
}

static void pass_end(struct osd_restore *r)
{
    osd_unpin(&r->pin);
    free(r->pass.ranges.items);
    r->pass = (struct pass){0};
    osd_restore_wake(r->osd);
}

static void pass_step(struct osd_restore *r)
{
    struct pass *p = &r->pass;

    if (r->in_flight)
        return;
    if (!osd_restore_holds(p->pg, p->epoch, p->ranges.serial)) {
        if (r->copies == 0)
            pass_end(r);
        return;
    }
    while (p->attempt.source != 0 || pass_next_attempt(p)) {
        if (!attempt_step(r))
            return;
        pass_judge_attempt(p);
        p->attempt.source = 0;
    }
    pass_conclude(p);
    pass_end(r);
}

/* The one that has waited longest; NULL: none is due. */
static struct osd_pg *restore_find_pg(struct osd_restore *r, uint64_t now)
{
    struct osd_pg *next = NULL;

    r->search_ns = now + NS_PER_S;
    r->has_damage = false;
    list_for_each (pos, &r->osd->ours) {
        struct osd_pg *pg = container_of(pos, struct osd_pg, ours_link);
        if (osd_pg_unknown(pg) == 0)
            continue;
        r->search_ns = now + RETRY_MS * NS_PER_MS;
        r->has_damage = true;
        if (pg->unknown.retry_ns <= now && !pg->unknown.is_changing && osd_pg_is_complete(pg) &&
            (next == NULL || pg->unknown.retry_ns < next->unknown.retry_ns))
            next = pg;
    }
    return next;
}

/* ---- For the OSD ---- */

bool osd_restore_holds(const struct osd_pg *pg, uint32_t epoch, uint64_t serial)
{
    return (pg->view.epoch == epoch || !RULE(epoch_of_restore)) && osd_pg_is_complete(pg) &&
           osd_pg_unknown(pg) == serial;
}

void osd_restore_wake(struct osd *o)
{
    o->restore->search_ns = 0;
    loop_wake(o->loop, &o->task);
}

void osd_restore_step(struct osd *o, uint64_t now)
{
    struct osd_restore *r = o->restore;

    if (r->pass.pg == NULL) {
        struct osd_pg *pg = now >= r->search_ns ? restore_find_pg(r, now) : NULL;
        if (r->has_damage)
            osd_tick_by(o, r->search_ns);
        if (pg == NULL)
            return;
        r->pass = (struct pass){.pg = pg, .ranges = osd_ranges_get(pg), .epoch = pg->view.epoch};
    }
    osd_tick_soon(o);
    pass_step(r);
}

bool osd_restore_is_quiet(const struct osd *o)
{
    return !o->restore->in_flight;
}

void osd_restore_open(struct osd *o)
{
    o->restore = mem_zalloc(sizeof(*o->restore));
    o->restore->osd = o;
}

void osd_restore_close(struct osd *o)
{
    free(o->restore->pass.ranges.items);
    free(o->restore);
}
