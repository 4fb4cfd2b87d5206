#include "osd/scrub/scrub.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/mark.h"
#include "base/pool.h"
#include "base/state.h"
#include "osd/ec/ec.h"
#include "osd/internal.h"
#include "osd/lane_match.h"
#include "osd/object.h"
#include "osd/object_id.h"
#include "osd/osd.h"
#include "osd/pg.h"
#include "osd/recovery/copy.h"
#include "osd/split.h"
#include "osd/wire.h"

/*
 * Scrub of the copies against each other. Each OSD reads its own blocks (store/scrub/scrub.c): that finds
 * what a device changed, not what it never wrote, nor a log whose end was lost without a trace.
 * Then a copy is sound, and old. So every member of S goes through its objects once a period and
 * tells another what it has: the primary tells all members, a member tells the primary. Only
 * versions and digests travel, which are in the index. What is being changed is left out, and so are
 * the lanes whose sums are equal (lane_match.h).
 *
 * The primary looks at what differs once more, with the object locked. Then nothing is in flight,
 * and all members of S must have the same (R2). If they do not, one is right and the others are
 * mended:
 *
 *   - If some have the object and some do not know of it, the majority is right: an object that was
 *     deleted must not come back, and one that is there must not be lost. If there are as many of
 *     both, nobody can tell: it is logged and left alone.
 *   - Otherwise the newest version is right: a version is given once, and acknowledged by all of S,
 *     so an older copy has missed it. Of one version, what most of them have is right, or our own
 *     if there are as many.
 *   - Of shards, k must have what is right, or the others cannot be made. Their digests tell version,
 *     rows and position, and nothing of the content.
 *
 * A mending push names what it replaces and changes nothing else: however late it comes, it does
 * not touch what clients wrote meanwhile (copy.c).
 *
 * A write can expose a stale primary sooner (write.c), because members report having a newer version
 * than the write's predecessor, or no object. One newer version is proof. If either side lacks the
 * object it takes two members, and with EC it takes k. If no member has accepted the write, the primary
 * then reports itself in doubt and hands over, and the next activation expels it. If it is deposed
 * before the report is recorded, its version is the newest and wins.
 *
 * After a restart, the comparison begins at a random position, and damage that was not yet repaired must
 * be found again. If a disk finds differences in several images while the cluster has no leader, some
 * are only logged.
 */

enum {
    SUSPECTS_MAX = 64, /* more are found again by the next round */
    SUSPECT_TRIES = 20,
    SUSPECT_RETRY_MS = 1000,
    STEP_MS_MIN = 20,
    STEP_MS_MAX = 10000,
    CALL_MS = 2000,
};

struct suspect {
    struct store_id id;
    uint64_t pg, next_ns;
    uint32_t tries;
};

struct compare_leg {
    struct osd_compare *compare;
    uint32_t osd;
    bool in_flight;
    int status;
    uint64_t version, digest, differs;
    struct rpc_call call;
};

/* Telling: some objects of one PG, to one or all. */
struct telling {
    uint64_t pg;
    uint32_t waits, legs_count;
    struct compare_leg legs[META_MEMBERS_MAX];
    struct osd_told told;
};

/* Matching: the lanes of that PG, with each listener in turn, before anything is told. */
struct matching {
    enum { MATCHING_DUE, MATCHING_RUNS, MATCHING_DONE } state;
    uint32_t osd;         /* the present listener; they go by rising ID */
    uint32_t equal_count; /* of `equal`: with all before it */
    uint64_t saved_ns;    /* that telling of those lanes would have taken */
    struct store_lanes equal;
    struct osd_lane_match match;
};

/* Judging: one object, locked. */
enum judge_state { JUDGE_IDLE, JUDGE_LOCKING, JUDGE_ASKING, JUDGE_MENDING };

struct judging {
    enum judge_state state;
    struct osd_pg *pg;
    uint32_t epoch, waits, legs_count, mends;
    struct suspect suspect;
    struct osd_use use;
    bool refused, failed;
    uint64_t version, digest; /* our own */
    struct compare_leg legs[META_MEMBERS_MAX];
    uint8_t body[WIRE_COMPARE_HEAD + WIRE_COMPARE_ITEM];
};

struct osd_compare {
    struct osd *osd;
    uint64_t next_ns;
    uint64_t at; /* id of the PG that is gone through; 0: begin with any */
    struct store_cursor cursor;
    struct matching matching;
    struct telling telling;
    struct judging judging;
    uint64_t untold; /* the layer of the last undecided object, until the cluster is told; or 0 */
    uint32_t suspects_count;
    struct suspect suspects[SUSPECTS_MAX];
};

static const uint32_t judge_moves[] = {
    [JUDGE_IDLE] = TO(JUDGE_LOCKING),
    [JUDGE_LOCKING] = TO(JUDGE_ASKING) | TO(JUDGE_IDLE),
    [JUDGE_ASKING] = TO(JUDGE_MENDING) | TO(JUDGE_IDLE),
    [JUDGE_MENDING] = TO(JUDGE_IDLE),
};

static void judge_move(struct judging *j, enum judge_state next)
{
    check(state_may_move(judge_moves, j->state, next));
    j->state = next;
}

/* ---- Suspects ---- */

static bool suspect_add(struct osd_compare *c, uint64_t pg, const struct store_id *id)
{
    for (uint32_t i = 0; i < c->suspects_count; i++) {
        if (osd_same_id(&c->suspects[i].id, id))
            return true;
    }
    if (c->judging.state != JUDGE_IDLE && osd_same_id(&c->judging.suspect.id, id))
        return true;
    if (c->suspects_count + (c->judging.state != JUDGE_IDLE) == SUSPECTS_MAX)
        return false; /* the one that is being judged may come back */
    c->suspects[c->suspects_count++] = (struct suspect){.id = *id, .pg = pg};
    loop_wake(c->osd->loop, &c->osd->task);
    return true;
}

bool osd_compare_suspect(struct osd_pg *pg, const struct store_id *id)
{
    return suspect_add(pg->osd->compare, pg->id, id);
}

bool osd_compare_has_suspects(const struct osd_pg *pg)
{
    const struct osd_compare *c = pg->osd->compare;

    for (uint32_t i = 0; i < c->suspects_count; i++) {
        if (c->suspects[i].pg == pg->id)
            return true;
    }
    return c->judging.state != JUDGE_IDLE && c->judging.suspect.pg == pg->id;
}

void osd_compare_forget(struct osd *o)
{
    o->compare->suspects_count = 0;
}

/* ---- What is here ---- */

/* Of what all members should have alike; else STORE_DIGEST_BUSY. */
static uint64_t settled_digest(struct osd_pg *pg, const struct store_id *id, uint64_t *version)
{
    struct osd *o = pg->osd;
    uint64_t digest = osd_digest(pg, id, version);
    uint64_t stable = osd_pg_settled(pg);

    if (osd_image_is_gone(o, id->image) || osd_object_is_written(o, id) || *version > stable)
        return STORE_DIGEST_BUSY;
    return digest;
}

/* An OSD that takes part: a member of S that nobody is about to depose. */
static bool pg_takes_part(const struct osd_pg *pg)
{
    if (pg->mine)
        return osd_pg_acting(pg);
    return pg->view.active && osd_pg_in_set(pg, pg->osd->config.id) && osd_pg_is_sorted(pg) &&
           pg->promised <= pg->view.epoch && pg->peering == NULL;
}

/* ---- A call ---- */

static void leg_take_answer(struct compare_leg *leg, bool single)
{
    struct wire_compare_reply reply;

    leg->in_flight = false;
    leg->status = leg->call.status;
    if (leg->status != 0)
        return;
    if (!wire_compare_reply_decode(leg->call.reply_body, single, &reply)) {
        leg->status = -EPROTO;
        return;
    }
    leg->differs = reply.differs;
    leg->version = reply.version;
    leg->digest = reply.digest;
}

static void leg_send(struct compare_leg *leg, const struct osd_pg *pg, uint16_t kind,
                     struct slice body, void (*done)(struct rpc_call *call))
{
    struct osd *o = pg->osd;

    leg->in_flight = true;
    leg->call = (struct rpc_call){
        .to = net_endpoint_make(NET_OSD, leg->osd),
        .kind = kind,
        .pg = pg->id,
        .epoch = pg->view.epoch,
        .to_incarnation = osd_incarnation_of(o, leg->osd),
        .revision = pg->view_revision,
        .body = body,
        .deadline_ns = loop_now(o->loop) + CALL_MS * NS_PER_MS,
        .done = done,
    };
    rpc_call_start(o->net, &leg->call);
}

/* ---- Telling ---- */

static void telling_on_answer(struct rpc_call *call)
{
    struct compare_leg *leg = container_of(call, struct compare_leg, call);
    struct osd_compare *c = leg->compare;
    struct telling *t = &c->telling;
    const struct osd_pg *pg = osd_pg_find(c->osd, t->pg);

    leg_take_answer(leg, false);
    t->waits--;
    for (uint32_t i = 0; leg->status == 0 && pg != NULL && pg->mine && i < t->told.request.count;
         i++) {
        if ((leg->differs >> i & 1) != 0)
            suspect_add(c, t->pg, &t->told.request.items[i].id);
    }
    loop_wake(c->osd->loop, &c->osd->task);
}

void osd_told_fill(struct osd_told *t, struct osd_pg *pg, struct store_cursor *cursor)
{
    struct wire_compare *m = &t->request;
    struct store_object object;

    if (!cursor->is_waiting)
        m->count = 0;
    for (uint32_t i = m->count; i < WIRE_COMPARE_MAX; i++) {
        if (store_list(pg->osd->store, pg->id, 0, cursor, &object, 1) == 0)
            break;
        uint64_t version, digest = settled_digest(pg, &object.id, &version);
        if (digest == STORE_DIGEST_BUSY)
            continue;
        m->items[m->count++] = (struct wire_compare_item){object.id, version, digest};
    }
    if (!cursor->is_waiting)
        pg->osd->counters.compared_objects_total += m->count;
}

struct slice osd_told_body(struct osd_told *t)
{
    return wire_compare_encode(&t->request, t->body);
}

static bool telling_reaches(const struct osd_pg *pg, uint32_t osd)
{
    return osd != pg->osd->config.id && (pg->mine || osd == pg->view.primary) &&
           osd_is_up(pg->osd, osd);
}

static void telling_send(struct osd_compare *c, struct osd_pg *pg)
{
    struct telling *t = &c->telling;
    const struct slice body = osd_told_body(&t->told);

    t->pg = pg->id;
    t->legs_count = 0;
    for (uint32_t i = 0; i < pg->view.set_count; i++) {
        uint32_t osd = pg->view.set[i];
        if (!telling_reaches(pg, osd))
            continue;
        struct compare_leg *leg = &t->legs[t->legs_count++];
        leg->compare = c;
        leg->osd = osd;
        t->waits++;
    }
    for (uint32_t i = 0; i < t->legs_count; i++)
        leg_send(&t->legs[i], pg, WIRE_COMPARE, body, telling_on_answer);
}

/* The next PG by id; from the last one to the first: a round is over. */
static void compare_next_pg(struct osd_compare *c)
{
    struct osd *o = c->osd;
    const struct osd_pg *at = osd_pg_find(o, c->at);
    const struct list *link = at != NULL ? at->link.next : o->pgs_list.next;

    c->next_ns += c->matching.saved_ns;
    c->matching.saved_ns = 0;
    c->matching.state = MATCHING_DUE;
    if (link == &o->pgs_list) {
        o->counters.compare_rounds_total++;
        c->at = 0;
        c->cursor.is_waiting = false;
        return;
    }
    c->at = container_of(link, const struct osd_pg, link)->id;
    c->cursor = (struct store_cursor){.pg = c->at, .wake = &o->task};
}

/* A node that never runs for a whole period gets round all the same, in time. */
static void compare_begin_anywhere(struct osd_compare *c, uint64_t now)
{
    uint64_t pgs = 0, skip;

    list_for_each (pos, &c->osd->pgs_list)
        pgs++;
    skip = pgs > 0 ? loop_random_u64(c->osd->loop) % pgs : 0;
    for (uint64_t i = 0; i < skip; i++)
        compare_next_pg(c);
    c->cursor.ended = true;
    c->next_ns = now + loop_random_u64(c->osd->loop) % (NS_PER_S / 10) + 1;
}

/* So often that a round takes a period. */
static uint64_t compare_pause_ns(const struct osd_compare *c)
{
    struct store_status st;
    const uint64_t pgs = c->osd->pgs.count + 1;

    store_status(c->osd->store, &st);
    uint64_t steps = st.objects / WIRE_COMPARE_MAX + 2 * pgs;
    uint64_t ms = c->osd->scrub_period_s * 1000 / steps;
    ms = ms < STEP_MS_MIN ? STEP_MS_MIN : ms > STEP_MS_MAX ? STEP_MS_MAX : ms;
    return ms * NS_PER_MS;
}

static void matching_on_answer(struct rpc_call *call)
{
    struct osd_compare *c = container_of(call, struct compare_leg, call)->compare;
    const struct osd_pg *pg = osd_pg_find(c->osd, c->at);

    c->telling.waits--;
    if (pg == NULL || call->status != 0 ||
        !osd_match_take(&c->matching.match, pg, call->reply_body))
        osd_match_fail(&c->matching.match);
    loop_wake(c->osd->loop, &c->osd->task);
}

/* False: all listeners have had their turn. */
static bool matching_next_listener(struct matching *m, const struct osd_pg *pg)
{
    const uint32_t last = m->osd;

    m->osd = 0;
    for (const uint32_t *osd = pg->view.set; osd < pg->view.set + pg->view.set_count; osd++) {
        if (*osd > last && (m->osd == 0 || *osd < m->osd) && telling_reaches(pg, *osd))
            m->osd = *osd;
    }
    if (m->osd != 0)
        osd_match_init(&m->match, pg, OSD_MATCH_EVER, map_pg_position(&pg->view, m->osd));
    return m->osd != 0;
}

/* The objects of equal lanes count as compared, and keep their share of the period. */
static void matching_end(struct osd_compare *c, const struct osd_pg *pg)
{
    struct matching *m = &c->matching;
    const uint64_t objects =
        (uint64_t)store_count(c->osd->store, pg->id) * m->equal_count / m->match.lanes;

    MARK_IF(m->equal_count > 0, scrub_skips_equal_lanes);
    m->state = MATCHING_DONE;
    m->saved_ns = objects / WIRE_COMPARE_MAX * compare_pause_ns(c);
    c->osd->counters.compared_objects_total += objects;
    c->cursor.equal_lanes = &m->equal;
    c->cursor.ended = m->equal_count == m->match.lanes;
}

static void matching_step(struct osd_compare *c, const struct osd_pg *pg)
{
    struct matching *m = &c->matching;
    struct compare_leg *leg = &c->telling.legs[0];
    enum osd_match_next next;
    struct slice body;

    while ((next = osd_match_step(&m->match, pg, &body)) == OSD_MATCH_DONE) {
        m->equal_count = osd_match_intersect(&m->match, &m->equal);
        if (m->equal_count == 0) {
            m->state = MATCHING_DONE;
            return;
        }
        if (!matching_next_listener(m, pg)) {
            matching_end(c, pg);
            return;
        }
    }
    if (next == OSD_MATCH_WAIT) {
        osd_tick_by(c->osd, m->match.resume_ns);
        return;
    }
    *leg = (struct compare_leg){.compare = c, .osd = m->osd};
    c->telling.waits++;
    leg_send(leg, pg, WIRE_SUMS, body, matching_on_answer);
}

static void matching_begin(struct matching *m, const struct osd_pg *pg)
{
    m->osd = 0;
    m->state = osd_sums_pay(pg) && matching_next_listener(m, pg) ? MATCHING_RUNS : MATCHING_DONE;
    memset(&m->equal, UINT8_MAX, sizeof(m->equal));
}

static void telling_step(struct osd_compare *c, uint64_t now)
{
    const bool continues = c->cursor.is_waiting || c->matching.state == MATCHING_RUNS;

    if (c->telling.waits > 0 || (now < c->next_ns && !continues))
        return;
    if (!continues)
        c->next_ns = now + compare_pause_ns(c);
    struct osd_pg *pg = c->at != 0 ? osd_pg_find(c->osd, c->at) : NULL;
    if (pg == NULL || c->cursor.ended || !pg_takes_part(pg)) {
        compare_next_pg(c);
        return;
    }
    if (c->matching.state == MATCHING_DUE)
        matching_begin(&c->matching, pg);
    if (c->matching.state == MATCHING_RUNS)
        matching_step(c, pg);
    if (c->matching.state == MATCHING_RUNS || c->cursor.ended)
        return;
    osd_told_fill(&c->telling.told, pg, &c->cursor);
    if (c->telling.told.request.count > 0 && !c->cursor.is_waiting)
        telling_send(c, pg);
}

/* ---- Being told ---- */

void osd_compare_handle(struct osd *o, struct osd_pg *pg, struct rpc_request *req)
{
    struct wire_compare m;
    struct wire_compare_reply reply = {0};
    uint8_t body[WIRE_COMPARE_REPLY_SIZE];

    if (!wire_compare_decode(req->body, &m)) {
        rpc_reply_status(req, -EINVAL);
        return;
    }
    bool mine = osd_pg_acting(pg);
    if (!mine && (pg->mine || !osd_pg_in_set(pg, o->config.id) || req->epoch != pg->view.epoch)) {
        rpc_reply_status(req, -EAGAIN);
        return;
    }
    for (uint32_t i = 0; i < m.count; i++) {
        const struct wire_compare_item *theirs = &m.items[i];
        uint64_t version, digest = settled_digest(pg, &theirs->id, &version);
        if (m.count == 1) {
            reply.version = version;
            reply.digest = digest;
        }
        if (digest == STORE_DIGEST_BUSY || digest == theirs->digest)
            continue;
        reply.differs |= 1ull << i;
        if (mine && theirs->version <= osd_pg_stable(pg))
            suspect_add(o->compare, pg->id, &theirs->id);
    }
    req->status = 0;
    req->reply_body = wire_compare_reply_encode(reply, body); /* so short, it is copied */
    rpc_reply(req);
}

/* ---- Judging ---- */

static void judge_on_begin(struct osd_use *u)
{
    struct judging *j = container_of(u, struct judging, use);

    loop_wake(j->pg->osd->loop, &j->pg->osd->task);
}

static void judge_on_refuse(struct osd_use *u, int status)
{
    struct judging *j = container_of(u, struct judging, use);

    (void)status;
    j->refused = true;
    loop_wake(j->pg->osd->loop, &j->pg->osd->task);
}

static void judge_on_answer(struct rpc_call *call)
{
    struct compare_leg *leg = container_of(call, struct compare_leg, call);
    struct osd_compare *c = leg->compare;

    leg_take_answer(leg, true);
    c->judging.waits--;
    loop_wake(c->osd->loop, &c->osd->task);
}

static void judge_ask(struct osd_compare *c)
{
    struct judging *j = &c->judging;
    struct osd_pg *pg = j->pg;
    struct osd *o = c->osd;

    judge_move(j, JUDGE_ASKING);
    j->legs_count = 0;
    j->digest = osd_digest(pg, &j->suspect.id, &j->version);
    struct wire_compare m = {.count = 1, .items = {{j->suspect.id, j->version, j->digest}}};
    const struct slice body = wire_compare_encode(&m, j->body);
    for (uint32_t i = 0; i < pg->view.set_count; i++) {
        if (pg->view.set[i] == o->config.id)
            continue;
        struct compare_leg *leg = &j->legs[j->legs_count++];
        leg->compare = c;
        leg->osd = pg->view.set[i];
        j->waits++;
    }
    for (uint32_t i = 0; i < j->legs_count; i++)
        leg_send(&j->legs[i], pg, WIRE_COMPARE, body, judge_on_answer);
}

/* How many have the same as leg `k` (legs_count: we), or have something at all. */
static uint32_t judge_votes(const struct judging *j, uint64_t digest)
{
    uint32_t votes = j->digest == digest;

    for (uint32_t i = 0; i < j->legs_count; i++)
        votes += j->legs[i].digest == digest;
    return votes;
}

/*
 * Who is right: legs_count: we are; else a leg. -EAGAIN: not all have answered; -ENODATA: nobody
 * can tell.
 */
static int judge_decide(const struct judging *j)
{
    uint32_t all = j->legs_count + 1;
    int best = (int)j->legs_count;
    uint64_t version = j->version, digest = j->digest;

    if (j->digest == STORE_DIGEST_BUSY)
        return -EAGAIN;
    for (uint32_t i = 0; i < j->legs_count; i++) {
        if (j->legs[i].status != 0 || j->legs[i].digest == STORE_DIGEST_BUSY)
            return -EAGAIN;
    }
    bool knows = version != 0;
    for (uint32_t i = 0; i < j->legs_count; i++)
        knows = knows && j->legs[i].version != 0;
    uint32_t nothing = judge_votes(j, STORE_DIGEST_NOTHING);
    if (!knows && nothing * 2 == all)
        return -ENODATA;
    bool want_nothing = !knows && nothing * 2 > all;
    for (uint32_t i = 0; i < j->legs_count; i++) {
        const struct compare_leg *leg = &j->legs[i];
        bool fits = (leg->digest == STORE_DIGEST_NOTHING) == want_nothing || knows;
        bool had = (digest == STORE_DIGEST_NOTHING) == want_nothing || knows;
        bool newer = leg->version > version;
        bool more = leg->version == version && judge_votes(j, leg->digest) > judge_votes(j, digest);
        if (fits && (!had || newer || more)) {
            best = (int)i;
            version = leg->version;
            digest = leg->digest;
        }
    }
    return digest == STORE_DIGEST_NOTHING || judge_votes(j, digest) >= j->pg->code.k ? best
                                                                                     : -ENODATA;
}

static void judge_end(struct osd_compare *c, bool settled)
{
    struct judging *j = &c->judging;
    struct suspect s = j->suspect;

    if (j->use.object != NULL)
        osd_use_end(&j->use);
    judge_move(j, JUDGE_IDLE);
    loop_wake(c->osd->loop, &c->osd->task); /* for the next one */
    if (settled || ++s.tries == SUSPECT_TRIES)
        return;
    check(c->suspects_count < SUSPECTS_MAX);
    s.next_ns = loop_now(c->osd->loop) + SUSPECT_RETRY_MS * NS_PER_MS;
    c->suspects[c->suspects_count++] = s;
}

static void judge_on_copy(struct osd_copy *copy)
{
    struct osd_compare *c = copy->owner;
    struct judging *j = &c->judging;

    if (copy->result == 0)
        c->osd->counters.mended_objects_total++;
    else
        j->failed = true;
    j->mends--;
    osd_copy_put(copy);
    loop_wake(c->osd->loop, &c->osd->task);
}

/* From an OSD to us, or from us to one. */
static void judge_mend(struct osd_compare *c, uint32_t from, uint32_t to, uint64_t expect)
{
    struct judging *j = &c->judging;
    struct osd_copy *copy = osd_copy_get(j->pg, OSD_COPY_OWN);

    if (copy == NULL) {
        j->failed = true;
        return;
    }
    copy->st.id = j->suspect.id;
    copy->st.dedup_above = 0;
    copy->locked = copy->mend = true;
    copy->from = from;
    if (j->pg->code.k != 0)
        copy->shard =
            (uint8_t)(1 + map_pg_position(&j->pg->view, to != 0 ? to : c->osd->config.id));
    copy->replace = from != 0;
    copy->how = from != 0 ? WIRE_PUSH_RECOVERY : WIRE_PUSH_MEND;
    copy->expect = expect;
    copy->done = judge_on_copy;
    copy->owner = c;
    if (to != 0)
        osd_copy_target(copy, to);
    j->mends++;
    osd_copy_start(copy);
}

/* If we are wrong, we are put right first, and the others when it is tried again. */
static void judge_sentence(struct osd_compare *c, int right)
{
    struct judging *j = &c->judging;
    uint64_t digest = right == (int)j->legs_count ? j->digest : j->legs[right].digest;
    uint32_t wrong = 0;

    osd_use_end(&j->use); /* a copy takes the lock itself */
    judge_move(j, JUDGE_MENDING);
    if (j->digest != digest) {
        PROBE(copies_differ, &j->suspect.id);
        log_error(c->osd->name, "our copy is another one object=%llu image=%llu right=osd.%u",
                  (unsigned long long)j->suspect.id.object, (unsigned long long)j->suspect.id.image,
                  j->legs[right].osd);
        judge_mend(c, j->legs[right].osd, 0, j->digest);
        MARK(own_copy_is_mended);
        j->failed = true; /* once more: is all well now? */
        return;
    }
    for (uint32_t i = 0; i < j->legs_count; i++) {
        if (j->legs[i].digest == digest)
            continue;
        wrong++;
        PROBE(copies_differ, &j->suspect.id);
        log_error(c->osd->name, "the copy of osd.%u is another one object=%llu image=%llu",
                  j->legs[i].osd, (unsigned long long)j->suspect.id.object,
                  (unsigned long long)j->suspect.id.image);
        MARK(copy_of_a_member_is_mended);
        judge_mend(c, 0, j->legs[i].osd, j->legs[i].digest);
    }
    c->osd->counters.differing_objects_total += wrong > 0;
}

static void compare_tell_cluster(struct osd_compare *c)
{
    const struct osd_config *config = &c->osd->config;

    if (c->untold != 0 && (config->differs == NULL || config->differs(config->arg, c->untold)))
        c->untold = 0;
}

void osd_compare_tell_undecided(struct osd *o, const struct store_id *id)
{
    o->counters.undecided_objects_total++;
    o->compare->untold = id->image;
    compare_tell_cluster(o->compare);
}

/* As many have something else under the same version. They are made equal all the same, or reads would differ. */
static bool judge_is_tied(const struct judging *j, int right)
{
    const bool is_ours = right == (int)j->legs_count;
    const uint64_t version = is_ours ? j->version : j->legs[right].version;
    const uint64_t digest = is_ours ? j->digest : j->legs[right].digest;

    for (const struct compare_leg *leg = j->legs; leg < j->legs + j->legs_count; leg++) {
        if (leg->version == version && leg->digest != digest &&
            judge_votes(j, leg->digest) == judge_votes(j, digest))
            return true;
    }
    return false;
}

static void judge_answers(struct osd_compare *c)
{
    struct judging *j = &c->judging;
    int right = judge_decide(j);

    if (right == -ENODATA || (right >= 0 && judge_is_tied(j, right))) {
        PROBE(copies_differ, &j->suspect.id);
        osd_compare_tell_undecided(c->osd, &j->suspect.id);
        log_error(c->osd->name,
                  "copies differ, and nobody can tell which is right object=%llu image=%llu",
                  (unsigned long long)j->suspect.id.object,
                  (unsigned long long)j->suspect.id.image);
    }
    if (right < 0)
        judge_end(c, right == -ENODATA);
    else
        judge_sentence(c, right);
}

static void judge_begin(struct osd_compare *c, struct osd_pg *pg, const struct suspect *s)
{
    struct judging *j = &c->judging;

    *j = (struct judging){.pg = pg, .suspect = *s};
    judge_move(j, JUDGE_LOCKING);
    j->epoch = pg->view.epoch;
    j->use = (struct osd_use){
        .kind = OSD_USE_COPY,
        .len = STORE_OBJECT_MAX,
        .begin = judge_on_begin,
        .refuse = judge_on_refuse,
    };
    if (osd_use_start(pg, &s->id, &j->use) != 0)
        j->refused = true;
}

static void judge_next(struct osd_compare *c, uint64_t now)
{
    for (uint32_t i = 0; i < c->suspects_count; i++) {
        struct suspect s = c->suspects[i];
        if (now < s.next_ns)
            continue;
        c->suspects[i] = c->suspects[--c->suspects_count];
        struct osd_pg *pg = osd_pg_find(c->osd, s.pg);
        if (pg != NULL && osd_pg_acting(pg) && !osd_image_is_gone(c->osd, s.id.image) &&
            osd_object_belongs(pg, &s.id))
            judge_begin(c, pg, &s);
        return; /* else whoever leads now finds it again */
    }
}

static void judge_step(struct osd_compare *c, uint64_t now)
{
    struct judging *j = &c->judging;

    if (j->state != JUDGE_IDLE && j->waits == 0 && j->mends == 0 &&
        (j->refused || !osd_pg_acting(j->pg) || j->epoch != j->pg->view.epoch)) {
        judge_end(c, false);
        return;
    }
    switch (j->state) {
    case JUDGE_IDLE:
        judge_next(c, now);
        return;
    case JUDGE_LOCKING:
        if (j->use.begun)
            judge_ask(c);
        return;
    case JUDGE_ASKING:
        if (j->waits == 0)
            judge_answers(c);
        return;
    case JUDGE_MENDING:
        if (j->mends == 0)
            judge_end(c, !j->failed);
        return;
    }
}

/* ---- For the OSD ---- */

void osd_compare_open(struct osd *o)
{
    o->compare = mem_zalloc(sizeof(*o->compare));
    o->compare->osd = o;
}

void osd_compare_close(struct osd *o)
{
    free(o->compare);
}

bool osd_compare_is_quiet(const struct osd *o)
{
    const struct osd_compare *c = o->compare;

    return c->telling.waits == 0 && c->judging.waits == 0 && c->judging.mends == 0;
}

void osd_compare_step(struct osd *o)
{
    struct osd_compare *c = o->compare;
    uint64_t now = loop_now(o->loop);

    /* Also without scrub: it may hold an object, and clients' reads find suspects too. */
    judge_step(c, now);
    compare_tell_cluster(c);
    if (c->judging.state != JUDGE_IDLE || c->suspects_count > 0)
        osd_tick_soon(o);
    if (o->scrub_period_s == 0)
        return;
    if (c->next_ns == 0)
        compare_begin_anywhere(c, now);
    telling_step(c, now);
    osd_tick_by(o, c->next_ns);
}
