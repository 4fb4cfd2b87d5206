#include "osd/scrub/move_check.h"

#include "base/log.h"
#include "base/mark.h"
#include "osd/internal.h"
#include "osd/lane_match.h"
#include "osd/listed.h"
#include "osd/pg.h"
#include "osd/pin.h"
#include "osd/scrub/scrub.h"
#include "osd/wire.h"

/*
 * If the comparison ends in a tie, the new replica matches the primary. So an object that only the
 * departing disk has is dropped.
 */

enum { PATIENCE_S = 15 }; /* a copy that cannot be mended may be why the PG has to move */

/* One that stays, if possible: the disk that is to leave may be a bad one. */
bool osd_vet_init(struct osd_vet *v, const struct osd_pg *pg)
{
    *v = (struct osd_vet){.cursor = {.pg = pg->id}};
    for (uint32_t i = 0; i < pg->view.set_count; i++) {
        const uint32_t osd = pg->view.set[i];
        if (osd != pg->osd->config.id && osd_is_up(pg->osd, osd) &&
            (v->witness == 0 || osd_pg_is_target(pg, osd)))
            v->witness = osd;
    }
    if (v->witness != 0 && osd_sums_pay(pg))
        osd_match_init(&v->match, pg, OSD_MATCH_EVER, map_pg_position(&pg->view, v->witness));
    return v->witness != 0;
}

static bool vet_take_verdicts(struct osd_vet *v, struct slice answer)
{
    struct wire_compare_reply reply;

    if (!wire_compare_reply_decode(answer, false, &reply))
        return false;
    v->has_question = false;
    v->differs = reply.differs & UINT64_MAX >> (64 - v->told.request.count);
    return true;
}

static bool vet_take_list(struct osd_vet *v, struct slice answer)
{
    struct osd_list_chunk chunk;

    if (!osd_list_chunk_decode(answer, &v->cursor, &chunk))
        return false;
    v->cursor.ended = !chunk.has_more;
    v->list = chunk.items;
    return true;
}

bool osd_vet_take(struct osd_vet *v, const struct osd_pg *pg, struct slice answer)
{
    v->waits_since_ns = 0;
    if (!v->has_matched)
        return osd_match_take(&v->match, pg, answer);
    return v->has_told_all ? vet_take_list(v, answer) : vet_take_verdicts(v, answer);
}

static bool vet_lacks(struct osd_pg *pg, const struct osd_listed *theirs)
{
    struct store_object own;

    if (theirs->is_deleted || theirs->version == 0 || theirs->version > osd_pg_stable(pg) ||
        osd_image_is_gone(pg->osd, theirs->id.image) ||
        store_is_unknown(pg->osd->store, &theirs->id))
        return false;
    return !store_lookup(pg->osd->store, &theirs->id, &own);
}

/* What the last answer has shown. False: a page is being read, or compare.c has no room for all of it yet. */
static bool vet_hand_over(struct osd_vet *v, struct osd_pg *pg)
{
    struct osd_listed theirs;

    for (; v->differs != 0; v->differs &= v->differs - 1) {
        if (!osd_compare_suspect(pg, &v->told.request.items[__builtin_ctzll(v->differs)].id))
            return false;
    }
    for (size_t size = 0; osd_listed_next(v->list, &size, &theirs); size = 0) {
        if (!osd_pin_is_loaded(
                osd_pin(pg->osd, &v->pin, &theirs.id, OSD_PIN_BACKGROUND, &pg->task))) {
            osd_vet_pause(v);
            return false;
        }
        if (vet_lacks(pg, &theirs) && !osd_compare_suspect(pg, &theirs.id))
            return false;
        osd_listed_skip(&v->list, size);
    }
    osd_unpin(&v->pin);
    return true;
}

/* Also the first chunk is asked for as a later one: so the witness fences nothing, and waits for no write. */
static struct osd_vet_question vet_ask_for_list(struct osd_vet *v)
{
    struct osd_list_question q = osd_list_question_at(&v->cursor, 0);

    q.goes_on = true;
    osd_list_question_skip(&q, v->match.lanes, &v->match.equal);
    return (struct osd_vet_question){WIRE_LIST, osd_list_question_encode(&q, v->body)};
}

static enum osd_vet_next vet_tell(struct osd_vet *v, struct osd_pg *pg,
                                  struct osd_vet_question *out)
{
    v->cursor.wake = &pg->task;
    if (!v->has_question)
        osd_told_fill(&v->told, pg, &v->cursor);
    if (v->cursor.is_waiting) {
        osd_vet_pause(v);
        return OSD_VET_WAIT;
    }
    v->has_question = v->told.request.count > 0;
    if (!v->has_question) {
        osd_pg_walk_on(pg);
        return OSD_VET_WAIT;
    }
    *out = (struct osd_vet_question){WIRE_COMPARE, osd_told_body(&v->told)};
    return OSD_VET_ASK;
}

static enum osd_vet_next vet_match(struct osd_vet *v, struct osd_pg *pg,
                                   struct osd_vet_question *out)
{
    const struct osd_lane_match *m = &v->match;

    out->kind = WIRE_SUMS;
    switch (osd_match_step(&v->match, pg, &out->body)) {
    case OSD_MATCH_ASK:
        return OSD_VET_ASK;
    case OSD_MATCH_WAIT:
        return OSD_VET_WAIT;
    case OSD_MATCH_DONE:
        break;
    }
    MARK_IF(m->equal_count > 0, move_check_skips_equal_lanes);
    v->has_matched = true;
    v->cursor.equal_lanes = m->lanes != 0 ? &m->equal : NULL;
    v->has_told_all = v->cursor.ended = m->lanes != 0 && m->equal_count == m->lanes;
    return OSD_VET_DONE;
}

void osd_vet_pause(struct osd_vet *v)
{
    v->waits_since_ns = 0;
}

/* Time counts that has brought no answer, since the last mend. That may be of any PG: all wait in one line (compare.c). */
static bool vet_is_stuck(struct osd_vet *v, const struct osd *o)
{
    const uint64_t now = loop_now(o->loop);

    v->waited_ns += v->waits_since_ns != 0 ? now - v->waits_since_ns : 0;
    v->waits_since_ns = now;
    if (v->mended != o->counters.mended_objects_total)
        v->waited_ns = 0;
    v->mended = o->counters.mended_objects_total;
    return v->waited_ns >= PATIENCE_S * NS_PER_S;
}

enum osd_vet_next osd_vet_step(struct osd_vet *v, struct osd_pg *pg, struct osd_vet_question *out)
{
    /* A shard commits what it has listed (commit.c), so only one that was checked in this life is asked. */
    if (!osd_pg_in_set(pg, v->witness) || !osd_is_up(pg->osd, v->witness) ||
        osd_pg_is_restarted(pg, v->witness))
        return OSD_VET_FAILED;
    if (vet_is_stuck(v, pg->osd)) {
        log_warn(pg->osd->name,
                 "pg %u.%x moves, though its replicas could not all be compared and repaired",
                 (uint32_t)(pg->id >> 32), (uint32_t)pg->id);
        return OSD_VET_DONE;
    }
    const enum osd_vet_next next = v->has_matched ? OSD_VET_DONE : vet_match(v, pg, out);
    if (next != OSD_VET_DONE)
        return next;
    if (!vet_hand_over(v, pg))
        return OSD_VET_WAIT;
    if (!v->has_told_all) {
        if (v->has_question || !v->cursor.ended)
            return vet_tell(v, pg, out);
        v->has_told_all = true;
        v->cursor = (struct store_cursor){.pg = pg->id};
    }
    if (!v->cursor.ended) {
        *out = vet_ask_for_list(v);
        return OSD_VET_ASK;
    }
    MARK_IF(osd_compare_has_suspects(pg), move_waits_for_a_mend);
    return osd_compare_has_suspects(pg) ? OSD_VET_WAIT : OSD_VET_DONE;
}
