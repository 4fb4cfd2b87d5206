#include "osd/recovery/recovery.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "base/state.h"
#include "osd/blocks.h"
#include "osd/ec/shards.h"
#include "osd/internal.h"
#include "osd/lane_match.h"
#include "osd/lease.h"
#include "osd/listed.h"
#include "osd/min_size.h"
#include "osd/object_id.h"
#include "osd/peering/lapse.h"
#include "osd/peering/peering.h"
#include "osd/pg.h"
#include "osd/pin.h"
#include "osd/recovery/copy.h"
#include "osd/recovery/pace.h"
#include "osd/recovery/session.h"
#include "osd/recovery/stuck.h"
#include "osd/scrub/move_check.h"
#include "osd/scrub/repair.h"
#include "osd/scrub/scrub.h"
#include "osd/scrub/unknown.h"
#include "osd/space.h"
#include "osd/split.h"
#include "osd/wire.h"
#include "osd/write.h"

/*
 * Bringing one member back into S while clients write (R8, R9):
 *
 *   VETTING  of a move only: our copy is compared with another one of S (move_check.h)
 *   THEIRS   its list of what lies above w, the stable version at which it left S (0: everything)
 *   OURS     our own list of the same, some objects a turn; what differs is to be copied
 *   BELOW    if it has something newer than all that we have up to w: its list of what lies between
 *   COPYING  object by object, each write-locked while its copy is under way; from then on writes
 *            to it need the member. So do writes to what is equal, after the first copy. A write
 *            to any other object puts it on the list. Data is copied only into reserved space
 *   JOINING  nothing is left: the member is needed for every write, its lease is asked for, then
 *            GROW is proposed. It stays needed until the view tells what became of that
 *
 * An OSD outside S counts for nothing: our state replaces what differs, newer or older.
 *
 * In a move, S gains the new member, and then the unwanted one leaves; an unwanted primary first hands
 * over. map_coverage() says which members may leave, so a move within a host ends even while another
 * host is down. S cannot hold eight replicas, so with seven the old member leaves first. A PG recovers
 * one joiner at a time. Repairs go before moves, and interrupt them.
 *
 * window.c takes over the lists if they are long or sums can replace them, and inherit.c decides what our index has lost.
 * A session that has no copy slot yet stops after its first copy (queue.c).
 */

enum {
    RECOVERY_NO_SPACE_MS = 5000,          /* until a copy that did not fit is tried again */
    RECOVERY_RENEW_MS = 1000,             /* of its reservation */
    RECOVERY_ASK_AGAIN_MS = 50,           /* who has just come up has not heard of it yet */
    RECOVERY_TRIES = 10,                  /* then another joiner has its turn, … */
    RECOVERY_GRACE_MS = 4000,             /* … but a shard's holder gets at least this long */
    RECOVERY_BURST_NS = 50 * 1000 * 1000, /* longer than a tick, which goes on after a wait */
    RECOVERY_RANK_LAST = 0,               /* of a PG that is down to its last replica */
};

static const uint32_t recovery_moves[] = {
    [RECOVERY_VETTING] = TO(RECOVERY_THEIRS),
    [RECOVERY_THEIRS] = TO(RECOVERY_OURS) | TO(RECOVERY_COPYING),
    [RECOVERY_OURS] = TO(RECOVERY_BELOW) | TO(RECOVERY_COPYING),
    [RECOVERY_BELOW] = TO(RECOVERY_COPYING),
    [RECOVERY_COPYING] = TO(RECOVERY_JOINING),
    [RECOVERY_JOINING] = 0,
};

static const uint32_t recovery_object_moves[] = {
    [RECOVERY_OBJECT_DIFFERS] = TO(RECOVERY_OBJECT_EQUAL) | TO(RECOVERY_OBJECT_RUNNING),
    [RECOVERY_OBJECT_EQUAL] = TO(RECOVERY_OBJECT_DIFFERS) | TO(RECOVERY_OBJECT_COPIED),
    [RECOVERY_OBJECT_RUNNING] = TO(RECOVERY_OBJECT_DIFFERS) | TO(RECOVERY_OBJECT_COPIED),
    [RECOVERY_OBJECT_COPIED] = TO(RECOVERY_OBJECT_DIFFERS),
};

static void recovery_move(struct osd_recovery *r, enum recovery_state next)
{
    check(state_may_move(recovery_moves, r->state, next));
    r->state = next;
}

void recovery_remove(struct osd_recovery *r, struct recovery_object *object)
{
    list_remove(&object->link);
    hash_remove(&r->objects, &object->by_id.link);
    free(object);
}

void recovery_remove_all(struct osd_recovery *r)
{
    struct list *heads[] = {&r->todo, &r->others, &r->window.waiting};

    for (size_t i = 0; i < COUNT_OF(heads); i++) {
        for (struct list *l = list_pop(heads[i]); l != NULL; l = list_pop(heads[i]))
            recovery_remove(r, container_of(l, struct recovery_object, link));
    }
    r->left = 0;
}

static void recovery_free(struct osd_recovery *r)
{
    if (r->in_flight)
        return;
    recovery_remove_all(r);
    free(r->unknown.ranges.items);
    list_remove(&r->link);
    hash_deinit(&r->objects);
    free(r);
}

struct recovery_object *recovery_find(const struct osd_recovery *r, const struct store_id *id)
{
    struct osd_by_id *entry = osd_by_id_find(&r->objects, id);

    return entry != NULL ? container_of(entry, struct recovery_object, by_id) : NULL;
}

struct recovery_object *recovery_add(struct osd_recovery *r, const struct store_id *id)
{
    struct recovery_object *object = mem_zalloc(sizeof(*object));

    list_init(&object->link);
    list_push(&r->todo, &object->link);
    osd_by_id_add(&r->objects, &object->by_id, id);
    r->left++;
    return object;
}

void recovery_object_move(struct osd_recovery *r, struct recovery_object *object,
                          enum recovery_object_state state)
{
    bool was_left =
        object->state == RECOVERY_OBJECT_DIFFERS || object->state == RECOVERY_OBJECT_RUNNING;
    bool is_left = state == RECOVERY_OBJECT_DIFFERS || state == RECOVERY_OBJECT_RUNNING;

    check(state_may_move(recovery_object_moves, object->state, state));
    r->left = r->left - was_left + is_left;
    object->state = state;
    list_remove(&object->link);
    list_push(state == RECOVERY_OBJECT_DIFFERS ? &r->todo : &r->others, &object->link);
}

/* The joiner would only relieve a member, so repairs go first. */
static bool joins_as_move(const struct osd_pg *pg, uint32_t osd, uint32_t position)
{
    return pg->code.k != 0 ? osd_pg_in_set(pg, pg->view.holders[position])
                           : osd_pg_can_spare(pg, osd);
}

static bool recovery_is_move(const struct osd_pg *pg)
{
    return joins_as_move(pg, pg->recovery->member, pg->recovery->position);
}

/* ---- What others ask ---- */

uint32_t osd_recovery_member(const struct osd_pg *pg)
{
    return pg->recovery != NULL ? pg->recovery->member : 0;
}

uint32_t osd_recovery_position(const struct osd_pg *pg)
{
    return pg->recovery->position;
}

uint32_t osd_recovery_incarnation(const struct osd_pg *pg)
{
    return pg->recovery != NULL ? pg->recovery->incarnation : 0;
}

uint64_t osd_recovery_bound(const struct osd_pg *pg)
{
    return pg->recovery != NULL ? pg->recovery->bound : UINT64_MAX;
}

static bool recovery_wants(const struct osd_pg *pg, uint32_t osd)
{
    return osd != pg->osd->config.id && !osd_pg_in_set(pg, osd) && osd_is_up(pg->osd, osd) &&
           !(osd_is_left_out(pg->osd, osd) && pg->view.set_count >= pg->min_size &&
             pg->view.set_count > pg->code.k);
}

uint64_t recovery_left(const struct osd_recovery *r)
{
    return r->left + (r->window.is_on ? r->window.own_count : 0);
}

/* Until the lists are compared, a newcomer is taken to lack everything. Of one that comes back nothing is known. */
static uint64_t recovery_left_for(const struct osd_pg *pg, uint32_t osd)
{
    const struct osd_recovery *r = pg->recovery;

    if (r != NULL && r->member == osd && (r->bound != 0 || r->state > RECOVERY_OURS))
        return recovery_left(r);
    if (pg->mine && recovery_wants(pg, osd) && osd_pg_stale_of(pg, osd) == 0)
        return store_count(pg->osd->store, pg->id);
    return 0;
}

uint64_t osd_recovery_left(const struct osd_pg *pg)
{
    uint64_t left = 0;

    if (pg->recovery != NULL && !osd_pg_is_target(pg, pg->recovery->member))
        left = recovery_left(pg->recovery);
    for (uint32_t i = 0; i < pg->view.target_count; i++)
        left += recovery_left_for(pg, pg->view.target[i]);
    return left;
}

bool osd_recovery_has(const struct osd_pg *pg, const struct store_id *id)
{
    if (pg->recovery == NULL)
        return false;
    const struct recovery_object *object = recovery_find(pg->recovery, id);
    return object != NULL && object->state == RECOVERY_OBJECT_COPIED;
}

/* Not if clients wait for another member: to write at all, or for a block that only it may have. */
static bool recovery_is_paused(const struct osd_pg *pg)
{
    const bool lacks_block =
        pg->unreadable_ns != 0 && pg->coverage.missing > 0 &&
        loop_now(pg->osd->loop) < pg->unreadable_ns + OSD_CATCH_UP_S * NS_PER_S;

    return pg->osd->recovery_is_paused && !lacks_block && !osd_pg_writes_await_shard(pg) &&
           !osd_pg_is_read_only(pg);
}

/*
 * What is equal stays so if the member gets its writes: else each first write to an object would cost a copy of
 * it, and clients could add to the list faster than it is worked off. Only copies ask whether the member has
 * room: so all go that way while there are no copies, and those that grow always do. A new one may also have
 * dedup records of an earlier life, which only a copy brings.
 */
static bool recovery_keeps_equal(const struct osd_recovery *r, const struct recovery_object *object,
                                 bool grows)
{
    return (object == NULL || object->state == RECOVERY_OBJECT_EQUAL) && !grows &&
           (r->has_copied || MUTANT(equal_before_a_copy)) && !recovery_is_paused(r->pg) &&
           !r->window.only_deletes && r->window.failing_ns == 0;
}

/* The joiner may be unreachable, so clients must wait neither for it nor for a copy to it. */
static void recovery_postpone(struct osd_recovery *r, struct recovery_object *object)
{
    if (object->state == RECOVERY_OBJECT_COPIED) {
        recovery_object_move(r, object, RECOVERY_OBJECT_DIFFERS);
        object->is_judged = true;
        object->bytes = 0;
    } else if (object->state == RECOVERY_OBJECT_DIFFERS) {
        list_remove(&object->link);
        list_push(&r->todo, &object->link);
    }
}

void osd_recovery_written(struct osd_pg *pg, const struct store_id *id, bool grows)
{
    struct osd_recovery *r = pg->recovery;

    if (r == NULL || r->state == RECOVERY_JOINING ||
        (MUTANT(queued_session_ignores_writes) && r->queued.is_on))
        return;
    struct recovery_object *object = recovery_find(r, id);
    const enum window_zone zone = window_zone(r, id);
    MARK_IF(zone == WINDOW_AHEAD, write_is_ahead_of_the_window);
    if (object == NULL &&
        (zone == WINDOW_AHEAD || (r->window.is_on && !RULE(writes_behind_window))))
        return;
    if (zone == WINDOW_MERGED && recovery_keeps_equal(r, object, grows)) {
        MARK(write_in_recovery_keeps_an_object_equal);
        MARK_IF(r->queued.is_on, queued_joiner_gets_a_write);
        if (object == NULL)
            recovery_object_move(r, object = recovery_add(r, id), RECOVERY_OBJECT_EQUAL);
        recovery_object_move(r, object, RECOVERY_OBJECT_COPIED);
        return;
    }
    MARK_IF(object == NULL, write_in_recovery_adds_an_object);
    MARK_IF(object != NULL && object->state == RECOVERY_OBJECT_COPIED,
            write_in_recovery_needs_joiner);
    if (object == NULL)
        object = recovery_add(r, id);
    else if (object->state == RECOVERY_OBJECT_EQUAL)
        recovery_object_move(r, object, RECOVERY_OBJECT_DIFFERS);
    if (RULE(written_differs)) /* our store may still show the version that the member has */
        object->is_judged = true;
    if (r->window.failing_ns != 0) {
        recovery_postpone(r, object);
    } else if (object->state == RECOVERY_OBJECT_DIFFERS) {
        list_remove(&object->link);
        list_push_front(&r->todo, &object->link); /* so that its writes soon reach the joiner */
    }
}

/* If the write still arrives, the next copy replaces it, or has made it a duplicate. */
void osd_recovery_write_is_late(struct osd_pg *pg, const struct store_id *id)
{
    struct osd_recovery *r = pg->recovery;

    if (window_tolerates(r, -ETIMEDOUT))
        recovery_postpone(r, recovery_find(r, id));
    else
        osd_recovery_stop(pg);
    osd_pg_wake_writes(pg);
}

/* A shard that waits for room does not list its write yet. */
void recovery_note_unlisted_writes(struct osd_recovery *r)
{
    list_for_each (pos, &r->pg->writes) {
        const struct osd_write *w = container_of(pos, struct osd_write, link);
        if (w->stripe != NULL && w->version != 0 && RULE(writes_before_recovery))
            osd_recovery_written(r->pg, &w->id, true);
    }
}

/* ---- Lists ---- */

static void recovery_note_there(struct osd_recovery *r, uint64_t version, uint64_t image)
{
    if (version <= r->there || osd_image_is_gone(r->pg->osd, image))
        return;
    r->there = version;
    r->there_image = image;
}

/* A shard of another position is equal to nothing, whatever its version (E2). */
static uint64_t recovery_counted(const struct osd_recovery *r, const struct osd_listed *l)
{
    const bool fits = r->pg->code.k == 0 || l->is_deleted || l->shard == r->position + 1 ||
                      !RULE(position_of_leftover);

    MARK_IF(!fits, leftover_is_of_another_position);
    return fits ? l->version : UINT64_MAX;
}

struct recovery_object *recovery_enter_theirs(struct osd_recovery *r, const struct osd_listed *l)
{
    struct recovery_object *object = recovery_find(r, &l->id);

    if (object == NULL)
        object = recovery_add(r, &l->id);
    object->theirs = recovery_counted(r, l);
    return object;
}

static void recovery_note_theirs(struct osd_recovery *r, const struct osd_listed *l)
{
    if (!r->window.is_on)
        recovery_enter_theirs(r, l);
    r->window.their_count++;
    if (l->version > r->newest)
        r->newest = l->version;
    if (l->version <= r->bound)
        recovery_note_there(r, l->version, l->id.image);
    else if (!osd_image_is_gone(r->pg->osd, l->id.image))
        r->has_later = true;
}

static void recovery_begin_copying(struct osd_recovery *r)
{
    window_limit(r);
    if (r->window.is_on)
        window_begin(r);
    recovery_move(r, RECOVERY_COPYING);
}

static bool recovery_take_theirs(struct osd_recovery *r, struct slice answer)
{
    struct osd_list_chunk chunk;
    struct osd_listed l;

    if (!osd_list_chunk_decode(answer, &r->cursor, &chunk))
        return false;
    if (r->state == RECOVERY_COPYING) {
        r->window.items = chunk.items;
        r->cursor.ended = !chunk.has_more;
        return true;
    }
    if (chunk.below > r->newest)
        r->newest = chunk.below;
    recovery_note_there(r, chunk.below, chunk.below_image);
    for (size_t at = 0; osd_listed_next(chunk.items, &at, &l);) {
        if (r->state == RECOVERY_THEIRS)
            recovery_note_theirs(r, &l);
        else if (!r->window.is_on && !osd_image_is_gone(r->pg->osd, l.id.image))
            recovery_enter_theirs(r, &l);
    }
    /* Without a row there is no lapse to find, and the first chunk has fenced earlier pushes (I6). */
    if (r->bound == 0 && !r->pg->needs_exact_size && osd_sums_pay(r->pg)) {
        r->window.their_count += chunk.has_more;
        window_begin_by_sums(r);
        recovery_move(r, RECOVERY_COPYING);
        return true;
    }
    if (chunk.has_more)
        return true;
    if (r->state == RECOVERY_BELOW) {
        recovery_begin_copying(r);
    } else {
        recovery_move(r, RECOVERY_OURS);
        r->cursor = osd_pg_cursor(r->pg);
        r->cursor.wake = &r->pg->task;
    }
    return true;
}

static bool recovery_take(struct osd_recovery *r, struct slice answer)
{
    if (r->call.kind == WIRE_INHERIT) {
        r->unknown.sent++;
        return true;
    }
    if (r->window.is_matching)
        return window_take_sums(r, answer);
    return r->state == RECOVERY_VETTING ? osd_vet_take(&r->vet, r->pg, answer)
                                        : recovery_take_theirs(r, answer);
}

/* A joiner refuses to list if it has dropped what its row promises (I9), so no refusal is retried, nor
 * a first question, whose lost answer may have been one. */
static bool recovery_may_ask_again(struct osd_recovery *r, int error)
{
    if (error == -EBUSY || r->state == RECOVERY_VETTING)
        return true;
    return error != -EAGAIN && (r->state != RECOVERY_THEIRS || r->cursor.started) &&
           window_tolerates(r, error);
}

static void recovery_on_answer(struct rpc_call *call)
{
    struct osd_recovery *r = container_of(call, struct osd_recovery, call);

    r->in_flight = false;
    if (r->given_up) {
        MARK(answer_to_a_recovery_given_up);
        recovery_free(r);
        return;
    }
    if (call->status != 0 ? recovery_may_ask_again(r, call->status)
                          : !osd_pg_knows_split(r->pg, call))
        return; /* the tick asks again */
    r->window.failing_ns = 0;
    if (call->status != 0 || !recovery_take(r, call->reply_body))
        r->failed = true;
    osd_pg_wake(r->pg);
}

/* With a complete table, deletions have gone first. A window has yet to look for them. */
static void recovery_fail_data(struct osd_recovery *r, int error)
{
    r->lacks_space = error == -ENOSPC;
    if (r->lacks_space && r->window.is_on && r->window.their_count + r->bound > 0 &&
        RULE(deletions_beyond_window))
        r->window.only_deletes = true;
    else
        r->failed = true;
}

static void recovery_on_reserved(struct rpc_call *call)
{
    struct osd_recovery *r = container_of(call, struct osd_recovery, call);

    r->in_flight = false;
    if (r->given_up) {
        recovery_free(r);
        return;
    }
    MARK_IF(call->status == -ENOSPC, move_finds_no_space);
    r->lacks_space = call->status == -ENOSPC && !r->window.is_sampled;
    if (call->status == 0)
        r->reserved_ns = loop_now(r->pg->osd->loop);
    else if (call->status == -ENOSPC && r->window.is_sampled)
        r->failed = r->pg->needs_exact_size = true;
    else if (!list_empty(&r->todo) && !window_tolerates(r, call->status))
        recovery_fail_data(r, call->status);
    osd_pg_wake(r->pg);
}

void recovery_ask(struct osd_recovery *r, uint32_t osd, uint16_t kind, struct slice body)
{
    struct osd *o = r->pg->osd;

    r->in_flight = true;
    r->call = (struct rpc_call){
        .to = net_endpoint_make(NET_OSD, osd),
        .kind = kind,
        .pg = r->pg->id,
        .epoch = r->pg->view.epoch,
        .to_incarnation = osd_incarnation_of(o, osd),
        .revision = r->pg->view_revision,
        .body = body,
        .deadline_ns = loop_now(o->loop) + 2 * NS_PER_S,
        .body_buf = r->answer,
        .body_buf_size = kind == WIRE_RESERVE ? 0 : sizeof(r->answer),
        .done = kind == WIRE_RESERVE ? recovery_on_reserved : recovery_on_answer,
    };
    rpc_call_start(o->net, &r->call);
}

void recovery_ask_theirs(struct osd_recovery *r)
{
    struct osd_list_question q = osd_list_question_at(&r->cursor, r->above);

    q.joins = true;
    osd_list_question_skip(&q, r->window.match.lanes, &r->window.match.equal);
    if (q.above == 0 && r->bound != 0)
        q.above = 1; /* 0 promises it all that it lacks */
    if (!q.goes_on) {
        q.number = osd_pg_push_number(r->pg);
        q.stable = r->activating ? 0 : osd_pg_stable(r->pg);
    }
    recovery_ask(r, r->member, WIRE_LIST, osd_list_question_encode(&q, r->body));
}

static void recovery_vet(struct osd_recovery *r)
{
    struct osd_vet_question q;

    if (recovery_is_paused(r->pg)) {
        osd_vet_pause(&r->vet);
        return;
    }
    /* If a copy has been lost meanwhile, it is made at once. */
    switch (recovery_is_move(r->pg) ? osd_vet_step(&r->vet, r->pg, &q) : OSD_VET_DONE) {
    case OSD_VET_ASK:
        recovery_ask(r, r->vet.witness, q.kind, q.body);
        return;
    case OSD_VET_WAIT:
        return;
    case OSD_VET_DONE:
        r->pg->vetted_epoch = r->pg->view.epoch;
        recovery_move(r, RECOVERY_THEIRS);
        recovery_ask_theirs(r);
        return;
    case OSD_VET_FAILED:
        r->failed = true;
        return;
    }
}

/*
 * Its row says that it has everything up to w. Then the newest thing that it has is no older than
 * anything that we have and that is not newer than w: else its device has lost the end of what it
 * had, as one that was put back to an earlier state has, and everything is to be compared.
 */
static bool recovery_member_has_lapsed(const struct osd_recovery *r)
{
    return r->bound > 0 && r->newest < r->cursor.there && lapses_are_detected();
}

/* w was given to a write of this PG. So all of S had something as new, though its image may be gone by now. */
static bool recovery_row_is_of_a_write(const struct osd_recovery *r)
{
    return (uint32_t)r->bound != 0 && r->bound >= osd_pg_graves(r->pg) && lapses_are_detected() &&
           RULE(row_is_a_write);
}

/*
 * The same, by what is left of an image or layer that is gone. The member may only have dropped that
 * sooner, or never got it. But the last tombstone of a fold lets the one before it go, and nothing
 * else may show that the member still has what the fold has deleted. Or by the write of its row, if we have overwritten that.
 */
static bool recovery_member_may_have_lapsed(const struct osd_recovery *r)
{
    if (r->newest < r->bound && recovery_row_is_of_a_write(r))
        return true;
    return r->bound > 0 && r->newest < r->cursor.below && lapses_are_detected();
}

/* And the other way round: what it has up to w was on all of S, so on us. */
static bool recovery_we_have_lapsed(const struct osd_recovery *r)
{
    return r->bound > 0 && r->ours < r->there && r->cursor.below < r->there &&
           lapses_are_detected();
}

/*
 * A write above w may have overwritten all that would show that. But w was given to a write, and we have nothing as new.
 * That proves nothing, as its image may be gone: so it only counts while another one of S may be asked, and nobody has
 * looked at our copy since we started.
 */
static bool recovery_we_may_have_lapsed(const struct osd_recovery *r)
{
    const struct osd_pg *pg = r->pg;

    if (!r->activating || pg->view.set_count == 1 || !osd_peering_is_alone(pg) ||
        pg->complete != 0 || pg->version_last != 0)
        return false;
    return r->has_later && r->ours == 0 && r->cursor.below < r->bound &&
           recovery_row_is_of_a_write(r);
}

/* The row goes first: what is copied from here on would hide what is missing. */
static void recovery_forget_row(struct osd_recovery *r)
{
    struct meta_pg_change c;

    osd_pg_change_fill(r->pg, META_PG_FORGET_STALE, &c);
    c.set_count = 1;
    c.set[0] = r->member;
    osd_pg_propose(r->pg, &c);
    r->failed = true;
}

static void recovery_mend_lapse(struct osd_recovery *r, uint32_t lapsed)
{
    log_warn(r->pg->osd->name, "osd.%u has lost writes of pg %u.%x: all of it is compared", lapsed,
             (uint32_t)(r->pg->id >> 32), (uint32_t)r->pg->id);
    recovery_forget_row(r);
}

/*
 * Before the PG is active, another one of S may have everything: it is to lead. Else there is none:
 * an activation has compared all of S, so what we lack is lost to S, and copies are to be the same.
 */
static void recovery_admit_lapse(struct osd_recovery *r)
{
    MARK(primary_has_lost_what_a_row_promises);
    if (r->activating && r->pg->view.set_count > 1)
        r->lapse = -ESTALE;
    else
        recovery_mend_lapse(r, r->pg->osd->config.id);
}

/*
 * What it has between our newest version up to w, and w, we have overwritten since; or we never had
 * it. A disk that was put back may bring a leftover back that an earlier recovery had removed, and if
 * all that it lacks was overwritten, nothing else shows that.
 */
static void recovery_look_below(struct osd_recovery *r)
{
    /* If equal lanes were left out, it may be inexact only for that reason. */
    const bool is_hidden = r->cursor.there_is_inexact && r->cursor.equal_lanes == NULL;
    const bool looks =
        r->above != 0 && r->there > r->cursor.there && !is_hidden && RULE(list_below_row);

    if (looks)
        r->above = r->cursor.there;
    if (!looks || r->window.is_on) {
        recovery_begin_copying(r);
        return;
    }
    r->cursor = (struct store_cursor){.pg = r->pg->id};
    recovery_move(r, RECOVERY_BELOW);
}

/* Both lists are complete. */
static void recovery_compare(struct osd_recovery *r)
{
    const struct osd *o = r->pg->osd;

    if (r->unknown.ranges.newest > r->ours) /* a lost page is no lapse */
        r->ours = r->unknown.ranges.newest;
    if ((r->there != 0 && osd_image_is_gone(o, r->there_image)) ||
        (r->cursor.there != 0 && osd_image_is_gone(o, r->cursor.there_id.image))) {
        r->failed = true; /* since it was listed: what else there is counts */
    } else if (recovery_member_has_lapsed(r)) {
        MARK(member_has_lost_what_its_row_promises);
        recovery_mend_lapse(r, r->member);
    } else if (recovery_we_have_lapsed(r)) {
        recovery_admit_lapse(r);
    } else if (recovery_we_may_have_lapsed(r)) {
        MARK(candidate_lacks_the_write_of_a_row);
        r->lapse = -EUCLEAN;
    } else if (recovery_member_may_have_lapsed(r)) {
        MARK(member_lacks_what_is_gone);
        recovery_forget_row(r);
    } else {
        recovery_look_below(r);
    }
}

/* Deletions go first, and so does what we do not have at all: the member may need their room for the rest. */
static void recovery_line_up(struct osd_recovery *r, struct recovery_object *object,
                             bool is_deleted)
{
    list_remove(&object->link);
    if (is_deleted)
        list_push_front(&r->todo, &object->link);
    else
        list_push(&r->todo, &object->link);
}

/* Our shard stands for the member's, whose zeros may lie elsewhere. */
uint32_t recovery_allocated_bytes(struct osd *o, const struct store_object *own)
{
    uint64_t blocks[STORE_BLOCKS_MAX / 64];

    store_zeros(o->store, &own->id, blocks);
    for (uint32_t i = 0; i < COUNT_OF(blocks); i++)
        blocks[i] = own->present[i] & ~blocks[i];
    return osd_count_blocks(blocks) * STORE_BLOCK;
}

static void recovery_enter_ours(struct osd_recovery *r, const struct store_object *own,
                                uint32_t bytes)
{
    struct recovery_object *object = recovery_find(r, &own->id);

    if (object == NULL)
        object = recovery_add(r, &own->id);
    else if (!object->is_judged && own->version != 0 &&
             (object->theirs == own->version ||
              (object->theirs > own->version && MUTANT(leftovers_stay))))
        recovery_object_move(r, object, RECOVERY_OBJECT_EQUAL);
    object->is_judged = true;
    if (object->state == RECOVERY_OBJECT_DIFFERS)
        recovery_line_up(r, object, own->deleted);
    if (object->theirs != 0) {
        r->bytes_there += bytes;
    } else if (object->bytes == 0) {
        object->bytes = bytes;
        r->bytes_left += object->bytes;
    }
}

/* Without a row there is no lapse to find, so our first pass only sizes the reservation. A move has time for that. */
static bool recovery_may_sample(const struct osd_recovery *r)
{
    return r->bound == 0 && !r->pg->needs_exact_size && (r->activating || !recovery_is_move(r->pg));
}

static void recovery_list_ours(struct osd_recovery *r)
{
    struct osd *o = r->pg->osd;
    struct store_object own;

    for (uint32_t i = 0; i < RECOVERY_LIST_PER_STEP; i++) {
        if (store_list(o->store, r->pg->id, r->bound, &r->cursor, &own, 1) == 0) {
            if (r->cursor.ended)
                recovery_compare(r);
            break;
        }
        if (own.version > r->ours)
            r->ours = own.version;
        /* Only an object above the row shows that we have not lapsed, whatever else is left out. */
        if (r->window.match.lanes != 0 && r->ours > r->bound)
            r->cursor.equal_lanes = &r->window.match.equal;
        const uint32_t bytes = recovery_allocated_bytes(o, &own);
        r->window.own_count++;
        r->window.own_bytes += bytes;
        if (!r->window.is_on)
            recovery_enter_ours(r, &own, bytes);
    }
    if (r->state == RECOVERY_OURS && !r->cursor.ended && recovery_may_sample(r) &&
        window_extrapolate(r))
        recovery_begin_copying(r);
    if (r->state != RECOVERY_OURS || r->cursor.ended)
        osd_pg_wake(r->pg);
    else if (!r->cursor.is_waiting)
        osd_pg_walk_on(r->pg);
}

/* ---- Copies ---- */

static bool recovery_is_of_small(const struct osd_pg *pg)
{
    if (pg->code.k != 0)
        return (code_row_of(&pg->code, pg->code.blocks - 1) + 1) * STORE_BLOCK <= OSD_SMALL_MAX;
    return pg->object_size <= OSD_SMALL_MAX;
}

/* What a copy counts: an object with much in it is several at once, so that bytes are limited too.
 * Where objects may be large, others need the few copies that have room for them. */
static uint32_t recovery_weight(const struct osd_pg *pg, const struct store_id *id, uint32_t *bytes)
{
    uint32_t least = recovery_is_of_small(pg) ? 1 : 2 * PACE_WINDOW_MAX / OSD_COPIES_OWN;
    struct store_object own = {.version = 0};

    store_lookup(pg->osd->store, id, &own);
    *bytes = osd_count_blocks(own.present) * STORE_BLOCK;
    uint32_t weight = *bytes / PACE_BYTES;
    return weight > least ? weight : least;
}

/* The member has its hands full, and has done nothing: fewer at once, and this one again. */
static void recovery_copy_again(struct osd_recovery *r, struct recovery_object *object)
{
    MARK(joiner_has_its_hands_full);
    recovery_object_move(r, object, RECOVERY_OBJECT_DIFFERS);
    r->copies_most = r->copies / 2 > 0 ? r->copies / 2 : 1;
}

/* What this one leaves of the window is for others. */
static void recovery_wake_others(const struct osd_recovery *r)
{
    list_for_each (pos, &r->pg->osd->recoveries)
        osd_pg_wake(container_of(pos, struct osd_recovery, link)->pg);
}

/* If its push still arrives, the next one replaces it, or has fenced it (I6). */
static void recovery_copy_failed(struct osd_recovery *r, struct recovery_object *object,
                                 const struct osd_copy *c)
{
    const bool is_unreadable = osd_is_unreadable(c->result);

    r->awaits_stand_in = r->awaits_stand_in || c->result == -EINPROGRESS;
    recovery_object_move(r, object, RECOVERY_OBJECT_DIFFERS);
    if (is_unreadable ? window_retries_read(r, object) : window_tolerates(r, c->result)) {
        list_remove(&object->link);
        list_push_front(&r->todo, &object->link);
    } else {
        recovery_fail_data(r, c->result);
        r->failed = r->failed || c->st.blocks == 0;
    }
}

static bool recovery_refutes(const struct osd_recovery *r, const struct recovery_object *object)
{
    return osd_held_is_refuted(r->pg, &object->by_id.id, r->member, object->theirs, r->above);
}

/* E19: the joiner keeps the version below the held one, and an activation takes the others back to that. */
static void recovery_spare(struct osd_recovery *r, struct recovery_object *object)
{
    MARK(witness_lacks_a_held_version);
    r->pg->has_refuted = true;
    recovery_object_move(r, object, RECOVERY_OBJECT_DIFFERS);
    recovery_object_move(r, object, RECOVERY_OBJECT_EQUAL);
}

static void recovery_on_copy(struct osd_copy *c)
{
    struct osd_recovery *r = c->owner;
    struct recovery_object *object = recovery_find(r, &c->st.id);

    check(object != NULL);
    r->copies--;
    r->weight -= c->weight;
    r->pg->osd->recovery_copies -= c->weight;
    pace_copied(&r->pg->osd->pace, loop_now(r->pg->osd->loop) - c->begun_ns, c->result == 0);
    if (c->result == 0) {
        recovery_object_move(r, object, RECOVERY_OBJECT_COPIED);
        r->pg->osd->counters.recovered_objects_total++;
        r->copies_most++;
        r->has_copied = true;
        r->window.failing_ns = 0;
        r->bytes_left -= object->bytes < r->bytes_left ? object->bytes : r->bytes_left;
    } else if (c->result == -EBUSY) {
        recovery_copy_again(r, object);
    } else if (c->result == -EBADMSG && recovery_refutes(r, object)) {
        recovery_spare(r, object);
        c->result = 0;
    } else {
        recovery_copy_failed(r, object, c);
    }
    osd_stuck_note(r->pg, &object->by_id.id, c->result);
    if (osd_is_unreadable(c->result))
        osd_repair_start(r->pg, &object->by_id.id);
    if (c->result != -EBUSY) /* else another copy's end, or the tick */
        osd_pg_wake(r->pg);
    if (list_empty(&r->todo))
        recovery_wake_others(r);
    osd_copy_put(c);
}

static bool recovery_lacks_redundancy(const struct osd_pg *pg)
{
    return pg->coverage.places <= (pg->code.k != 0 ? pg->code.k : 1);
}

uint32_t osd_recovery_rank(const struct osd_pg *pg)
{
    if (recovery_lacks_redundancy(pg) && pg->coverage.missing > 0)
        return RECOVERY_RANK_LAST;
    return 1 + (pg->coverage.places <= pg->min_size ? 0 : pg->coverage.places - pg->min_size);
}

bool osd_recovery_is_copying(const struct osd_pg *pg)
{
    const struct osd_recovery *r = pg->recovery;

    return r != NULL && r->state == RECOVERY_COPYING && !r->queued.is_on &&
           (r->copies > 0 || !list_empty(&r->todo));
}

/* As many as the window holds, half of them at least for those that need it most. A PG that
 * cannot be active without it waits for nobody. */
static bool recovery_may_copy(const struct osd_recovery *r, uint32_t weight)
{
    const struct osd *o = r->pg->osd;
    uint32_t window = o->pace.window;

    if (r->activating)
        return true;
    if (recovery_is_paused(r->pg) || o->recovery_paid_ns > loop_now(o->loop) + RECOVERY_BURST_NS)
        return false;
    if (r->queued.is_on) /* its only copy: the sessions that have slots keep the window full */
        return true;
    if (osd_recovery_rank(r->pg) > o->worst_copying || recovery_is_move(r->pg))
        window /= 2;
    return o->recovery_copies + weight <= window || o->recovery_copies == 0;
}

/* Of the bytes that there may be in a second. What was not used in time is gone. */
static void recovery_pay(const struct osd_recovery *r, uint32_t bytes)
{
    struct osd *o = r->pg->osd;
    uint64_t now = loop_now(o->loop);

    if (r->activating || o->recovery_rate == 0)
        return;
    if (o->recovery_paid_ns < now)
        o->recovery_paid_ns = now;
    o->recovery_paid_ns += (bytes + STORE_BLOCK) * NS_PER_S / o->recovery_rate;
}

/* To fill a joiner may take hours. Meanwhile repairs and activations need copies, and clients wait for these. */
static bool recovery_leaves_copies(const struct osd *o)
{
    return o->copies[OSD_COPY_OWN] < OSD_COPIES_OWN / 4 * 3;
}

/* Otherwise the pool is taken to have been given more replicas. */
static bool recovery_follows_loss(const struct osd_pg *pg)
{
    const struct map *m = pg->osd->map;
    const struct map_pool *pool = map_pool(m, (uint32_t)(pg->id >> 32));

    for (uint32_t i = 0; pool != NULL && i < m->osds_count; i++) {
        if (!m->osds[i].up && map_pool_takes(pool, &m->osds[i]))
            return true;
    }
    return pg->code.k != 0 || pg->view.stale_count > 0;
}

static uint8_t recovery_priority(const struct osd_recovery *r)
{
    const struct osd_pg *pg = r->pg;
    const bool is_last = recovery_lacks_redundancy(pg);

    if (r->activating || osd_pg_is_read_only(pg) || osd_pg_writes_await_shard(pg))
        return WIRE_RESERVE_BLOCKED;
    return is_last && !recovery_is_move(pg) && recovery_follows_loss(pg) ? WIRE_RESERVE_LAST
                                                                         : WIRE_RESERVE_ROUTINE;
}

/* It has a stale row, or lacked little from the start. */
static bool recovery_is_return(const struct osd_recovery *r)
{
    return r->bound != 0 || (r->reserved_ns == 0 && r->bytes_left < r->bytes_there / 4);
}

/* R13. A member that returns reserves nothing: it only gets the writes that it missed, most of them in place. */
static bool recovery_reserve(struct osd_recovery *r)
{
    const struct osd *o = r->pg->osd;
    const uint64_t age_ns = r->reserved_ns != 0 ? loop_now(o->loop) - r->reserved_ns : UINT64_MAX;
    const bool is_move = !r->activating && recovery_is_move(r->pg);

    if (!is_move && recovery_is_return(r))
        return true;
    if (age_ns >= RECOVERY_RENEW_MS * NS_PER_MS && !r->in_flight) {
        const struct wire_reserve m = {.bytes = r->bytes_left, .priority = recovery_priority(r)};
        recovery_ask(r, r->member, WIRE_RESERVE, wire_reserve_encode(m, r->body));
    }
    return age_ns < OSD_RESERVATION_S * NS_PER_S / 2;
}

/* What only they have listed is compared now: it may be a leftover of a write that never was. */
static bool recovery_needs_copy(struct osd_recovery *r, struct recovery_object *object)
{
    struct store *store = r->pg->osd->store;
    struct store_object own = {.version = 0};

    if (store_is_unknown(store, &object->by_id.id)) {
        inherit_judge(r, object);
        return false;
    }
    const bool is_here = store_lookup(store, &object->by_id.id, &own);
    if (!object->is_judged &&
        ((is_here && own.version == object->theirs) || MUTANT(leftovers_stay)))
        return false;
    MARK_IF(!object->is_judged && object->theirs != 0 && object->theirs <= r->bound,
            leftover_is_below_the_row);
    object->is_judged = true;
    return !r->window.only_deletes ||
           (osd_count_blocks(own.present) == 0 && !order_needs_data_first(r, object));
}

/* The next one to copy, which is pinned. NULL: none for now. */
static struct recovery_object *recovery_next(struct osd_recovery *r)
{
    struct osd_pg *pg = r->pg;

    for (uint32_t i = 0; i < RECOVERY_LIST_PER_STEP; i++) {
        if (list_empty(&r->todo) || r->failed || loop_now(pg->osd->loop) < r->window.retry_ns) {
            osd_unpin(&r->pin);
            return NULL;
        }
        struct recovery_object *object = container_of(r->todo.next, struct recovery_object, link);
        if (!osd_pin_is_loaded(
                osd_pin(pg->osd, &r->pin, &object->by_id.id, OSD_PIN_BACKGROUND, &pg->task)))
            return NULL;
        if (!recovery_needs_copy(r, object))
            recovery_object_move(r, object, RECOVERY_OBJECT_EQUAL);
        else if (!order_postpones(r, object))
            return object;
    }
    osd_pg_walk_on(pg);
    return NULL;
}

static void recovery_copy_some(struct osd_recovery *r)
{
    enum osd_copy_kind kind =
        recovery_is_of_small(r->pg) && !r->queued.is_on ? OSD_COPY_RECOVERY : OSD_COPY_OWN;
    uint32_t most = kind == OSD_COPY_OWN ? OSD_COPIES_PER_PG : OSD_COPIES_RECOVERY;

    if (most > r->copies_most)
        most = r->copies_most;
    if (r->window.failing_ns != 0) /* each copy blocks its object's writes until it times out */
        most = 1;
    if (r->queued.is_on)
        most = r->has_copied ? 0 : 1;
    for (struct recovery_object *object; r->copies < most && (object = recovery_next(r)) != NULL;) {
        uint32_t bytes, weight = recovery_weight(r->pg, &object->by_id.id, &bytes);
        if (bytes > 0 && !recovery_reserve(r)) /* deletions go first, and may make the space */
            return;
        if (yield_is_due(r) && recovery_priority(r) == WIRE_RESERVE_ROUTINE &&
            osd_recovery_rank(r->pg) != RECOVERY_RANK_LAST)
            return; /* the tick finds the next turn */
        if (!recovery_may_copy(r, weight) ||
            (kind == OSD_COPY_OWN && !recovery_leaves_copies(r->pg->osd)))
            return;
        struct osd_copy *c = osd_copy_get(r->pg, kind);
        if (c == NULL)
            return; /* the tick tries again */
        recovery_object_move(r, object, RECOVERY_OBJECT_RUNNING);
        recovery_pay(r, bytes);
        c->weight = weight;
        c->begun_ns = loop_now(r->pg->osd->loop);
        r->copies++;
        r->weight += weight;
        r->pg->osd->recovery_copies += weight;
        c->st.id = object->by_id.id;
        c->st.dedup_above = r->bound;
        c->how = WIRE_PUSH_RECOVERY;
        c->shard = r->pg->code.k != 0 ? (uint8_t)(r->position + 1) : 0;
        c->locked = true;
        c->gives_up = osd_stuck_is_due(r->pg);
        c->salvages = c->gives_up && osd_can_salvage(r->pg);
        c->returns = osd_peering_is_short(r->pg) && r->pg->view.holders[r->position] == r->member &&
                     !recovery_refutes(r, object);
        c->done = recovery_on_copy;
        c->owner = r;
        osd_copy_target(c, r->member);
        osd_copy_start(c);
    }
}

/* ---- Joining ---- */

static bool recovery_member_leased(const struct osd_recovery *r)
{
    for (uint32_t i = 0; i < r->pg->leases_count; i++) {
        const struct osd_lease *l = &r->pg->leases[i];
        if (l->osd == r->member && l->sent_ns != 0 &&
            loop_now(r->pg->osd->loop) < l->sent_ns + r->pg->osd->lease_ns)
            return true;
    }
    return false;
}

static void recovery_join(struct osd_recovery *r)
{
    struct osd_pg *pg = r->pg;
    struct meta_pg_change c;

    if (pg->pending_add == 0) {
        MARK(joiner_has_everything);
        pg->pending_add = r->member;
        pg->asking_ns = loop_now(pg->osd->loop);
        /* A lease of an earlier membership says nothing now. */
        for (uint32_t i = 0; i < pg->leases_count; i++) {
            if (pg->leases[i].osd == r->member)
                pg->leases[i].sent_ns = 0;
        }
        osd_lease_want(pg);
        osd_pg_wake_writes(pg);
    }
    if (!recovery_member_leased(r) && RULE(lease_before_grow))
        return;
    osd_pg_change_fill(pg, META_PG_GROW, &c);
    c.set_count = 1;
    c.set[0] = r->member;
    c.osd_incarnation = r->incarnation;
    if (pg->code.k != 0) {
        c.positions[c.positions_count++] = r->position;
        PROBE(member_departs,
              (&(const struct osd_departure){pg, pg->view.holders[r->position], r->member}));
    }
    osd_pg_propose(pg, &c);
}

static uint32_t target_bit(const struct osd_pg *pg, uint32_t osd)
{
    for (uint32_t i = 0; i < pg->view.target_count; i++) {
        if (pg->view.target[i] == osd)
            return 1u << i;
    }
    return 0;
}

/* A joiner that is full, or keeps failing, must not keep out one that could advance. */
static void recovery_note_failure(const struct osd_recovery *r)
{
    struct osd_pg *pg = r->pg;
    const uint64_t now = loop_now(pg->osd->loop);

    if (pg->recoveries_failed++ == 0)
        pg->failing_ns = now;
    const bool may_lose_position = map_pg_position(&pg->view, r->member) < pg->code.n;
    const bool has_grace =
        may_lose_position && now < pg->failing_ns + RECOVERY_GRACE_MS * NS_PER_MS;
    if (r->lacks_space || r->unknown.is_blocked ||
        (pg->recoveries_failed >= RECOVERY_TRIES && !has_grace)) {
        pg->passed_over |= target_bit(pg, r->member);
        pg->recoveries_failed = 0;
        if (r->unknown.is_accepted)
            pg->unknown.offered = r->unknown.ranges.serial;
    }
}

/*
 * The member is lost. Once it is needed (a GROW may be on its way), the way out is an epoch of the
 * same S, which kills a late GROW (R9); before that it is enough to stop.
 */
static void recovery_give_up(struct osd_recovery *r)
{
    struct osd_pg *pg = r->pg;

    if (MUTANT(grow_not_killed))
        pg->pending_add = 0;
    if (pg->pending_add != 0) {
        MARK(grow_of_unknown_outcome_is_killed);
        osd_pg_shrink(pg, NULL);
        return;
    }
    MARK(recovery_is_given_up);
    recovery_note_failure(r);
    uint64_t pause_ms = r->state == RECOVERY_THEIRS ? RECOVERY_ASK_AGAIN_MS : RECOVERY_RETRY_MS;
    if ((r->unknown.is_blocked && r->state == RECOVERY_COPYING) ||
        (r->lacks_space && recovery_priority(r) != WIRE_RESERVE_BLOCKED))
        pause_ms = RECOVERY_NO_SPACE_MS + r->window.first_pass_ns / NS_PER_MS;
    pg->recovery_retry_ns = loop_now(pg->osd->loop) + pause_ms * NS_PER_MS;
    osd_recovery_stop(pg);
    osd_pg_wake_writes(pg);
}

/* ---- The machine ---- */

/* In rising order of priority. A shard's former holder goes before anybody who might take its position. */
enum joiner_rank { JOINER_NONE, JOINER_PASSED_OVER, JOINER_MOVES, JOINER_REPAIRS, JOINER_RETURNS };

static enum joiner_rank joiner_rank(const struct osd_pg *pg, uint32_t osd)
{
    if (!recovery_wants(pg, osd))
        return JOINER_NONE;
    const uint32_t position = osd_position_for(pg, osd, 0);
    if (pg->code.k != 0 && position == pg->code.n)
        return JOINER_NONE;
    if ((pg->passed_over & target_bit(pg, osd)) != 0)
        return JOINER_PASSED_OVER;
    if (joins_as_move(pg, osd, position))
        return JOINER_MOVES;
    return map_pg_position(&pg->view, osd) < pg->code.n ? JOINER_RETURNS : JOINER_REPAIRS;
}

/*
 * Where placement wants the PG, is up, and is not in S. A full S takes one more than it needs: the
 * member whose place that is leaves when the newcomer has everything (pg.c), so that a move never
 * costs redundancy.
 */
uint32_t osd_recovery_candidate(const struct osd_pg *pg)
{
    enum joiner_rank best = JOINER_NONE;
    uint32_t joiner = 0;

    if (pg->coverage.arriving == 0 || pg->coverage.surplus != 0 ||
        (pg->code.k == 0 && pg->view.set_count == META_REPLICAS_MAX))
        return 0;
    for (uint32_t i = 0; i < pg->view.target_count; i++) {
        const enum joiner_rank rank = joiner_rank(pg, pg->view.target[i]);
        if (rank > best) {
            best = rank;
            joiner = pg->view.target[i];
        }
    }
    return joiner;
}

static void recovery_start(struct osd_pg *pg, uint32_t member, uint32_t position, bool activating)
{
    struct osd_recovery *r = mem_zalloc(sizeof(*r));

    pg->recovery = r;
    *(activating ? &pg->osd->joinings : &pg->osd->sessions) += 1;
    r->pg = pg;
    r->member = member;
    r->position = position;
    r->state = RECOVERY_THEIRS;
    if (!activating && recovery_is_move(pg) && pg->vetted_epoch != pg->view.epoch &&
        RULE(vetting) && osd_vet_init(&r->vet, pg))
        r->state = RECOVERY_VETTING;
    r->activating = activating;
    r->incarnation = osd_incarnation_of(pg->osd, member);
    r->bound = r->above = osd_pg_stale_of(pg, member);
    MARK_IF(r->bound == 0, recovery_compares_everything);
    MARK_IF(r->bound != 0, recovery_compares_what_is_newer);
    MARK_IF(recovery_is_move(pg), move_begins);
    pg->courted = member;
    pg->courted_epoch = pg->view.epoch;
    r->cursor = (struct store_cursor){.pg = pg->id};
    r->copies_most = OSD_COPIES_RECOVERY;
    r->backlog_least = UINT64_MAX;
    list_init(&r->link);
    list_push(&pg->osd->recoveries, &r->link);
    list_init(&r->todo);
    list_init(&r->others);
    hash_init(&r->objects, 64);
    list_init(&r->window.waiting);
    r->begun_ns = loop_now(pg->osd->loop);
    inherit_begin(r);
    recovery_note_unlisted_writes(r);
}

static bool recovery_step_copying(struct osd_recovery *r)
{
    if (window_allows_copies(r))
        recovery_copy_some(r);
    yield_note_backlog(r);
    if (r->failed || !window_step(r) || r->copies > 0 || !list_empty(&r->todo))
        return false;
    if (r->window.only_deletes)
        r->failed = r->lacks_space = true;
    return !r->failed && inherit_step(r);
}

static void recovery_count_objects(const struct list *objects,
                                   uint64_t counts[RECOVERY_OBJECT_COPIED + 1])
{
    list_for_each (pos, objects)
        counts[container_of(pos, struct recovery_object, link)->state]++;
}

/* Each object that differs is queued or being copied, so the member cannot join without it (R9). */
static void recovery_audit_objects(const struct osd_recovery *r)
{
    uint64_t queued[RECOVERY_OBJECT_COPIED + 1] = {0}, others[RECOVERY_OBJECT_COPIED + 1] = {0};

    recovery_count_objects(&r->todo, queued);
    recovery_count_objects(&r->window.waiting, queued);
    recovery_count_objects(&r->others, others);
    check(queued[RECOVERY_OBJECT_EQUAL] + queued[RECOVERY_OBJECT_RUNNING] +
              queued[RECOVERY_OBJECT_COPIED] ==
          0);
    check(others[RECOVERY_OBJECT_DIFFERS] == 0 && others[RECOVERY_OBJECT_RUNNING] == r->copies);
    check(r->left == queued[RECOVERY_OBJECT_DIFFERS] + r->copies);
    check(r->objects.count ==
          r->left + others[RECOVERY_OBJECT_EQUAL] + others[RECOVERY_OBJECT_COPIED]);
    /* I6: writes go to the member only once a copy has shown that earlier pushes are fenced. */
    check(others[RECOVERY_OBJECT_COPIED] == 0 || r->has_copied || MUTANT(equal_before_a_copy));
}

/* I3: each copy goes to the member alone, and has its object's lock from the read to the reply. */
static void recovery_audit_copies(const struct osd_recovery *r)
{
    uint32_t copies = 0, weight = 0;

    list_for_each (pos, &r->pg->copies) {
        const struct osd_copy *c = container_of(pos, struct osd_copy, link);
        if (c->owner != r)
            continue;
        const struct recovery_object *object = recovery_find(r, &c->st.id);
        check(object != NULL && object->state == RECOVERY_OBJECT_RUNNING);
        check(c->legs_count == 1 && c->legs[0].osd == r->member);
        check(c->state == OSD_COPY_LOCKING || (c->use.object != NULL && c->use.begun) ||
              !RULE(copy_lock));
        copies++;
        weight += c->weight;
    }
    check(copies == r->copies && weight == r->weight);
}

static void recovery_audit(const struct osd_recovery *r)
{
    check(!osd_pg_in_set(r->pg, r->member));
    check(r->above <= r->bound); /* R8: all that is above its stale row is compared */
    recovery_audit_objects(r);
    recovery_audit_copies(r);
}

/* What is true of a recovery in each state. */
static void recovery_check(const struct osd_recovery *r)
{
    const struct osd_pg *pg = r->pg;
    const struct recovery_window *w = &r->window;

    check(!r->given_up && r->activating == (pg->peering != NULL));
    check(!r->queued.is_on || (!r->activating && r->bound != 0 && r->copies <= 1));
    check(r->copies <= r->left && r->left <= r->objects.count);
    check(r->copies <= r->weight && r->weight <= pg->osd->recovery_copies);
    /* R9: all writes need the member from when it has everything, and not before. */
    check(pg->pending_add == (r->state == RECOVERY_JOINING ? r->member : 0));
    /* I6: nothing is pushed before its list has fenced the pushes of earlier sessions. */
    if (r->state < RECOVERY_COPYING)
        check(r->copies == 0 && !r->has_copied && list_empty(&w->waiting));
    switch (r->state) {
    case RECOVERY_VETTING:
        check(!r->activating && r->vet.witness != 0);
        break;
    case RECOVERY_THEIRS:
        break;
    case RECOVERY_OURS: /* its list is complete */
        check(!r->in_flight);
        break;
    case RECOVERY_BELOW:
        check(r->bound != 0);
        break;
    case RECOVERY_COPYING:
        check(w->is_on || (list_empty(&w->waiting) && !w->only_deletes));
        check(!osd_key_is_before(&w->listed, &w->merged));
        check(w->match.lanes == 0 || w->is_on);
        check(!w->is_matching || (r->copies == 0 && !r->has_copied));
        break;
    case RECOVERY_JOINING: /* R9: GROW is proposed only for a member that lacks nothing */
        check(!r->activating && r->left == 0 && list_empty(&r->todo));
        check(!w->is_on || (w->own.ended && !w->only_deletes));
        break;
    }
    if (OSD_AUDITS)
        recovery_audit(r);
}

/* True when the member has everything and nothing is under way. */
static bool recovery_advance(struct osd_recovery *r)
{
    recovery_check(r);
    if (r->state != RECOVERY_JOINING && osd_pg_unknown(r->pg) != r->unknown.ranges.serial &&
        RULE(end_at_new_damage)) {
        MARK(unknown_ranges_change_in_a_recovery);
        r->failed = true;
        return false;
    }
    window_limit(r);
    switch (r->state) {
    case RECOVERY_VETTING:
        if (!r->in_flight)
            recovery_vet(r);
        return false;
    case RECOVERY_THEIRS:
        if (!r->in_flight && !window_matches_first(r))
            recovery_ask_theirs(r);
        return false;
    case RECOVERY_BELOW:
        if (!r->in_flight)
            recovery_ask_theirs(r);
        return false;
    case RECOVERY_OURS:
        recovery_list_ours(r);
        return false;
    case RECOVERY_COPYING:
        if (r->activating && MUTANT(joiner_gets_nothing))
            return true;
        return recovery_step_copying(r);
    case RECOVERY_JOINING:
        return true;
    }
    return false;
}

int osd_recovery_for_activation(struct osd_pg *pg, uint32_t member, uint32_t position)
{
    if (pg->recovery == NULL && pg->osd->joinings == OSD_SESSIONS_MAX) {
        MARK(joiner_waits_for_a_session);
        return 0;
    }
    if (pg->recovery == NULL)
        recovery_start(pg, member, position, true);
    struct osd_recovery *r = pg->recovery;
    if (r->failed || osd_incarnation_of(pg->osd, member) != r->incarnation) {
        const int error = r->awaits_stand_in ? -EINPROGRESS : r->lacks_space ? -ENOSPC : -EAGAIN;
        osd_recovery_stop(pg);
        return error;
    }
    const bool done = recovery_advance(r);
    const int lapse = r->lapse;
    if (!done && lapse == 0)
        return 0;
    osd_recovery_stop(pg);
    return lapse != 0 ? lapse : 1;
}

/*
 * Sessions may take hours, so a last replica ends the newest one that can wait. It does so once in
 * an epoch, or one that keeps failing would let no other finish.
 */
static bool recovery_take_session(const struct osd_pg *pg)
{
    struct osd_pg *victim = NULL;

    if (osd_recovery_rank(pg) != RECOVERY_RANK_LAST || pg->courted_epoch == pg->view.epoch)
        return false;
    list_for_each (pos, &pg->osd->recoveries) {
        const struct osd_recovery *r = container_of(pos, struct osd_recovery, link);
        if (r->pg->pending_add == 0 && !r->queued.is_on &&
            recovery_priority(r) == WIRE_RESERVE_ROUTINE &&
            osd_recovery_rank(r->pg) != RECOVERY_RANK_LAST)
            victim = r->pg;
    }
    if (victim == NULL)
        return false;
    osd_recovery_stop(victim);
    osd_pg_wake_writes(victim);
    return true;
}

/* A copy slot is free for this PG, or was made so. */
static bool recovery_finds_slot(const struct osd_pg *pg, bool is_move)
{
    const struct osd *o = pg->osd;
    const bool is_worst = osd_recovery_rank(pg) <= o->worst_waiting;
    const bool takes_fewer = !is_worst && o->moves_max < o->sessions_max;
    uint32_t most = is_move || takes_fewer ? o->moves_max : o->sessions_max;

    if (o->recovery_is_paused) /* those that stand still keep their sessions */
        most = o->sessions_max + OSD_SESSIONS_MAX;
    return o->sessions < most || (!is_move && recovery_take_session(pg));
}

static void recovery_start_next(struct osd_pg *pg)
{
    struct osd *o = pg->osd;
    uint32_t member = osd_recovery_candidate(pg);

    if (member == 0 || recovery_is_paused(pg) || loop_now(o->loop) < pg->recovery_retry_ns)
        return;
    if (osd_pg_unknown(pg) != 0 && pg->unknown.failures == 0) /* its repair is usually quick */
        return;
    if (joiner_rank(pg, member) == JOINER_PASSED_OVER) { /* all were, so a new round begins */
        pg->passed_over = 0;
        member = osd_recovery_candidate(pg);
    }
    const uint32_t position = osd_position_for(pg, member, 0);
    const bool is_move = joins_as_move(pg, member, position);
    const bool has_slot = recovery_finds_slot(pg, is_move);
    if (is_move ? !has_slot || !osd_pg_is_calm(pg) : !has_slot && !queue_admits(pg, member))
        return;
    recovery_start(pg, member, position, false);
    if (has_slot)
        o->session_last = pg->id;
    else
        queue_enter(pg->recovery);
}

static void recovery_step_queued(struct osd_pg *pg)
{
    struct osd_recovery *r = pg->recovery;

    if (r->state != RECOVERY_JOINING && !recovery_is_paused(pg) &&
        recovery_finds_slot(pg, recovery_is_move(pg))) {
        MARK(queued_session_gets_a_slot);
        queue_leave(r);
        pg->courted_epoch = pg->view.epoch;
        pg->osd->session_last = pg->id;
    } else if (!queue_step(r)) {
        osd_recovery_stop(pg);
        osd_pg_wake_writes(pg);
    }
}

/* A move may take hours. What it has copied stays for its next turn. */
static bool recovery_delays_repair(const struct osd_pg *pg)
{
    if (pg->coverage.vacant == 0 || pg->pending_add != 0 || !recovery_is_move(pg))
        return false;
    const uint32_t next = osd_recovery_candidate(pg);
    return next != pg->recovery->member && joiner_rank(pg, next) >= JOINER_REPAIRS;
}

void osd_recovery_step(struct osd_pg *pg)
{
    struct osd *o = pg->osd;

    if (pg->recovery != NULL && recovery_delays_repair(pg)) {
        MARK(move_yields_to_a_repair);
        osd_recovery_stop(pg);
        osd_pg_wake_writes(pg);
    }
    if (pg->recovery == NULL)
        recovery_start_next(pg);
    else if (pg->recovery->queued.is_on)
        recovery_step_queued(pg);
    struct osd_recovery *r = pg->recovery;
    if (r == NULL)
        return;
    bool is_silent = pg->pending_add != 0 && osd_pg_unanswered(pg, r->member) == OSD_SILENT;
    MARK_IF(is_silent, joiner_is_not_reached);
    if (r->failed || is_silent || osd_incarnation_of(o, r->member) != r->incarnation ||
        !osd_pg_is_target(pg, r->member)) {
        recovery_give_up(r);
    } else if (recovery_advance(r)) {
        if (r->state == RECOVERY_COPYING && !osd_pg_is_calm(pg)) {
            MARK(grow_waits_for_calm);
            return;
        }
        if (r->state == RECOVERY_COPYING)
            recovery_move(r, RECOVERY_JOINING);
        recovery_join(r);
    }
}

void osd_recovery_stop(struct osd_pg *pg)
{
    struct osd_recovery *r = pg->recovery;

    if (r == NULL)
        return;
    pg->recovery = NULL;
    queue_leave(r);
    *(r->activating ? &pg->osd->joinings : &pg->osd->sessions) -= 1;
    pg->osd->recovery_copies -= r->weight; /* nobody hears of them any more */
    r->given_up = true;
    osd_unpin(&r->pin);
    osd_unpin(&r->vet.pin);
    osd_copies_reset(pg, false);
    list_remove(&r->link);
    list_push(&pg->osd->recoveries_leaving, &r->link);
    if (r->in_flight)
        rpc_call_cancel(pg->osd->net, &r->call);
    recovery_free(r);
}

void osd_recoveries_free(struct osd *o)
{
    for (struct list *l = list_pop(&o->recoveries_leaving); l != NULL;
         l = list_pop(&o->recoveries_leaving)) {
        struct osd_recovery *r = container_of(l, struct osd_recovery, link);
        r->in_flight = false;
        recovery_free(r);
    }
}
