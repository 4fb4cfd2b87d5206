#include "osd/ec/shards.h"

#include "base/log.h"
#include "base/mark.h"
#include "osd/ec/code.h"
#include "osd/ec/ec.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "osd/pin.h"
#include "osd/recovery/copy.h"
#include "osd/scrub/scrub.h"
#include "osd/wire.h"

/*
 * The parity scrub, which checks an object's shards against each other (E14 in
 * docs/design/DESIGN.md). Checksums and versions reveal every fault of a device. They do not reveal
 * a block that faulty memory or a faulty processor corrupted before it got its checksum.
 *
 * So once per scrub period, the primary asks each shard of each object for a weighted sum of its
 * blocks. The sums form a code word if every stripe does. With two parity shards they also identify
 * the wrong shard, which is then recomputed from the others.
 *
 * A data shard of a wide code, which uses parity deltas (E7), is never recomputed. If its wrong
 * block has been overwritten since, the error has gone into all parity shards, and the shard that
 * does not fit is the only correct one.
 *
 * The check locks nothing: each request names a version, and a shard with another version returns
 * nothing.
 *
 * So an object that is being written whenever its turn comes is never verified. A PG may miss its
 * turn if it has only k shards, or another primary, for 1 % of the period. With two wrong blocks in
 * one object, the check may blame the wrong shard.
 */

enum { LOOKS_MAX = 4, PAUSE_MS_MIN = 2, AGAIN_MS = 500, CATCH_UP_MS = 200, PATIENCE_PERCENT = 1 };

/* ---- Mending ---- */

static void parity_end(struct osd *o)
{
    o->coder->parity.is_busy = false;
    loop_wake(o->loop, &o->task);
}

/* Whatever came of it, the object is looked at again. */
static void parity_on_copy(struct osd_copy *c)
{
    struct osd *o = c->osd;

    o->counters.mended_objects_total += c->result == 0;
    osd_copy_put(c);
    parity_end(o);
}

/* False: not now. */
static bool parity_mend(struct osd_pg *pg, uint32_t position)
{
    const struct osd_parity *p = &pg->osd->coder->parity;
    const uint32_t osd = pg->view.holders[position];
    struct osd_copy *c = osd_copy_get(pg, OSD_COPY_OWN);

    if (c == NULL)
        return false;
    c->st.id = p->id;
    c->shard = (uint8_t)(position + 1);
    c->locked = c->mend = true;
    c->replace = c->repair = osd == pg->osd->config.id;
    c->st.dedup_above = c->repair ? UINT64_MAX : 0;
    c->how = c->repair ? WIRE_PUSH_RECOVERY : WIRE_PUSH_MEND;
    c->expect = p->digest;
    c->done = parity_on_copy;
    if (!c->repair)
        osd_copy_target(c, osd);
    osd_copy_start(c);
    return true;
}

/* ---- One object ---- */

/* True: a shard is being mended. */
static bool parity_judge(struct osd_pg *pg, int wrong)
{
    struct osd *o = pg->osd;
    struct osd_parity *p = &o->coder->parity;
    const unsigned long long image = p->id.image, object = p->id.object;
    const bool is_doubtful =
        wrong >= 0 && (uint32_t)wrong < pg->code.k && code_takes_changes(&pg->code);

    if (wrong < 0 || is_doubtful)
        p->looks_left = 0;
    if (wrong == CODE_FITS)
        return false;
    PROBE(copies_differ, &p->id);
    if (wrong == CODE_NOBODY_KNOWS || is_doubtful)
        osd_compare_tell_undecided(o, &p->id);
    if (wrong == CODE_NOBODY_KNOWS) {
        log_error(
            o->name,
            "shards do not fit together, and nobody can tell which is wrong object=%llu image=%llu",
            object, image);
        return false;
    }
    o->counters.differing_objects_total += !is_doubtful;
    log_error(o->name, "the shard of osd.%u does not fit the others%s object=%llu image=%llu",
              pg->view.holders[wrong], is_doubtful ? ", and is left as it is" : "", object, image);
    return !is_doubtful && parity_mend(pg, (uint32_t)wrong);
}

/* All of S must have answered, in this epoch: any k of them may be what a shard is made from. */
static void parity_on_sums(struct osd_stripe *s)
{
    struct osd_pg *pg = s->pg;
    struct osd *o = pg->osd;
    uint8_t *sums[CODE_SHARDS_MAX];
    bool mends = false;

    for (uint32_t position = 0; position < s->code.n; position++)
        sums[position] = osd_stripe_at(s, position, 0);
    if (s->have == s->wanted && osd_pg_acting(pg) && pg->view.epoch == o->coder->parity.epoch)
        mends = parity_judge(pg, code_find_wrong(&s->code, s->have, sums));
    osd_stripe_put(s);
    if (!mends)
        parity_end(o);
}

static void parity_ask(struct osd_pg *pg)
{
    struct osd *o = pg->osd;
    struct osd_parity *p = &o->coder->parity;
    struct store_object own;
    uint64_t version;
    uint32_t members = 0;

    if (p->pin.result != 0 || !store_lookup(o->store, &p->id, &own) || own.deleted ||
        own.pg != pg->id || osd_image_is_gone(o, p->id.image)) {
        p->looks_left = 0;
        return;
    }
    p->digest = osd_digest(pg, &p->id, &version);
    if (p->digest == STORE_DIGEST_BUSY)
        return;
    struct osd_stripe *s = osd_stripe_get(pg, p->id.object, (struct code_rows){0, 1});
    if (s == NULL)
        return;
    for (uint32_t i = 0; i < pg->view.set_count; i++)
        members |= 1u << map_pg_position(&pg->view, pg->view.set[i]);
    MARK(shards_are_summed);
    p->is_busy = true;
    p->epoch = pg->view.epoch;
    s->is_of_sums = true;
    s->done = parity_on_sums;
    osd_view_see(&s->view, p->id.image, own.version, own.present);
    osd_stripe_gather(s, p->id.image, members, 0);
}

/* ---- The round ---- */

static bool pg_is_ours(const struct osd_pg *pg)
{
    return pg != NULL && pg->code.k != 0 && osd_pg_acting(pg) && pg->view.set_count > pg->code.k;
}

/* So long that a round takes a period. Going on to another PG is a turn, too. */
static uint64_t parity_pause_ns(const struct osd *o)
{
    uint64_t turns = 1;

    list_for_each (pos, &o->pgs_list) {
        const struct osd_pg *pg = container_of(pos, struct osd_pg, link);
        turns += pg_is_ours(pg) ? 2 + store_count(o->store, pg->id) : 0;
    }
    const uint64_t ms = o->scrub_period_s * 1000 / turns;
    return (ms < PAUSE_MS_MIN ? PAUSE_MS_MIN : ms) * NS_PER_MS;
}

/* We are not woken for each turn, so those of the last moments are made up for. */
static bool parity_takes_turn(struct osd *o)
{
    struct osd_parity *p = &o->coder->parity;
    const uint64_t now = loop_now(o->loop);

    if (p->pause_ns == 0 || now >= p->paced_ns + NS_PER_S) {
        p->looked_ns = p->pause_ns == 0 ? now : p->looked_ns;
        p->pause_ns = parity_pause_ns(o);
        p->paced_ns = now;
    }
    const uint64_t due = p->looked_ns + (p->looks_left > 0 ? AGAIN_MS * NS_PER_MS : p->pause_ns);
    osd_tick_by(o, due);
    if (now < due)
        return false;
    p->looked_ns = now - due < CATCH_UP_MS * NS_PER_MS ? due : now;
    return true;
}

/* The first one is any, so that a node that never runs for a whole period gets round all the same. So is its first object. */
static void parity_next_pg(struct osd *o)
{
    struct osd_parity *p = &o->coder->parity;
    uint64_t first = 0, next = 0, seen = 0;

    list_for_each (pos, &o->pgs_list) {
        const struct osd_pg *pg = container_of(pos, struct osd_pg, link);
        if (!pg_is_ours(pg))
            continue;
        first = first != 0 ? first : pg->id;
        if (p->pg == 0 ? loop_random_u64(o->loop) % ++seen == 0 : next == 0 && pg->id > p->pg)
            next = pg->id;
    }
    const uint16_t skip = p->pg == 0 && next != 0 ? (uint16_t)loop_random_u64(o->loop) : 0;
    p->pg = next != 0 ? next : first;
    p->cursor = (struct store_cursor){.pg = p->pg, .wake = &o->task, .skip = skip};
    p->looks_left = 0;
}

static bool parity_is_through(const struct osd_parity *p)
{
    return p->looks_left == 0 && p->cursor.ended;
}

/* A member that restarts must not cost the rest of the PG its turn in this period. */
static bool parity_waits_for(struct osd *o, const struct osd_pg *pg)
{
    struct osd_parity *p = &o->coder->parity;
    const uint64_t now = loop_now(o->loop);

    if (pg == NULL || pg_is_ours(pg) || parity_is_through(p)) {
        p->patient_ns = 0;
        return false;
    }
    if (p->patient_ns == 0)
        p->patient_ns = now + o->scrub_period_s * (NS_PER_S / 100) * PATIENCE_PERCENT;
    return now < p->patient_ns;
}

/* False: the store has to read a page first. */
static bool parity_advance(struct osd *o)
{
    struct osd_parity *p = &o->coder->parity;
    struct osd_pg *pg = osd_pg_find(o, p->pg);
    struct store_object object;

    if (parity_waits_for(o, pg))
        return true;
    if (!pg_is_ours(pg) || parity_is_through(p)) {
        parity_next_pg(o);
        return true;
    }
    if (p->looks_left == 0) {
        if (store_list(o->store, pg->id, 0, &p->cursor, &object, 1) == 0)
            return !p->cursor.is_waiting;
        p->id = object.id;
        p->looks_left = LOOKS_MAX;
    }
    if (osd_pin(o, &p->pin, &p->id, OSD_PIN_BACKGROUND, &o->task) == -EINPROGRESS)
        return false;
    p->looks_left--;
    parity_ask(pg);
    return true;
}

void osd_parity_step(struct osd *o)
{
    if (o->coder == NULL || o->coder->parity.is_busy)
        return;
    struct osd_parity *p = &o->coder->parity;
    if (!p->is_loading && (o->scrub_period_s == 0 || !parity_takes_turn(o)))
        return;
    p->is_loading = !parity_advance(o);
    if (!p->is_loading)
        osd_unpin(&p->pin);
}
