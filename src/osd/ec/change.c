#include "osd/ec/shards.h"

#include <errno.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "osd/blocks.h"
#include "osd/ec/code.h"
#include "osd/internal.h"
#include "osd/member.h"
#include "osd/pg.h"
#include "osd/pin.h"
#include "osd/scrub/repair.h"
#include "osd/write.h"

/*
 * Parity deltas, which the code calls *changes* (E7 in docs/design/DESIGN.md). For a small write,
 * the primary sends each parity shard a delta, and the shard reads its old blocks and adds the
 * delta to them. The result is an ordinary PREPARE on top of one named version, so a delta that
 * arrives twice is not added twice (I1 in osd/README.md).
 *
 * A shard that cannot read its old blocks changes nothing, and replies -ENODATA. The write has a
 * version by then. So the primary waits until the other shards have that version, recomputes the
 * parity from them, and sends whole blocks. If too few shards can be read for that, only an
 * activation (peering) can roll the version back (E9).
 */

enum { ANEW_TRIES = 3, WITHOUT_CHANGES_S = 60 };

/* ---- At the shard of parity ---- */

static void change_on_read(struct store_read *r)
{
    struct osd_sub *s = container_of(r, struct osd_change, sr)->sub;

    loop_wake(s->osd->loop, &s->task);
}

/* A hole would be read as zeros, and what waits for room not at all. */
static int change_check(const struct osd_sub *s)
{
    const struct store_write *w = &s->sw;
    struct store_object own;

    if (!store_lookup(s->osd->store, &w->id, &own) || own.waits)
        return -EAGAIN;
    for (uint32_t i = 0; i < w->len / STORE_BLOCK; i++) {
        if (!osd_has_block(own.present, w->offset / STORE_BLOCK + i))
            return -ENODATA;
    }
    return 0;
}

int osd_change_start(struct osd_sub *s)
{
    struct osd_coder *coder = s->osd->coder;
    const int result = change_check(s);
    struct osd_change *c = result == 0 ? pool_get(&coder->changes) : NULL;

    if (c == NULL)
        return result != 0 ? result : -EBUSY;
    struct store_read *r = &c->sr;
    store_read_clear(r);
    r->buf = arena_get(&coder->pages, s->sw.len / STORE_BLOCK);
    if (r->buf == NULL) {
        pool_put(&coder->changes, c);
        return -EBUSY;
    }
    c->sub = s;
    c->is_added = false;
    s->change = c;
    osd_pin_resident(s->osd, &c->pin, &s->sw.id);
    r->id = s->sw.id;
    r->offset = s->sw.offset;
    r->len = s->sw.len;
    r->newest = true;
    r->done = change_on_read;
    store_read_start(s->osd->store, r);
    return 0;
}

static void block_add(uint8_t *restrict sum, const uint8_t *restrict more)
{
    for (uint32_t i = 0; i < STORE_BLOCK; i++)
        sum[i] ^= more[i];
}

int osd_change_add(struct osd_sub *s)
{
    const struct store_read *r = &s->change->sr;
    struct store_write *w = &s->sw;

    if (osd_is_unreadable(r->result))
        osd_repair_note(s->osd, &w->id, s->pg->id);
    const int result = r->result != 0 && RULE(old_parity_read) ? -ENODATA : change_check(s);
    if (result != 0)
        return result;
    for (uint32_t i = 0; i < w->len / STORE_BLOCK; i++) {
        uint8_t *row = (uint8_t *)r->buf + (size_t)i * STORE_BLOCK;
        block_add(row, (const uint8_t *)w->data + (size_t)i * STORE_BLOCK);
        s->crcs[i] =
            crc32c_block(w->id.image, w->id.object, w->offset / STORE_BLOCK + i, row, STORE_BLOCK);
    }
    w->data = r->buf;
    s->change->is_added = true;
    return 0;
}

void osd_change_end(struct osd_sub *s)
{
    struct osd_coder *coder = s->osd->coder;

    arena_put(&coder->pages, s->change->sr.buf, s->change->sr.len / STORE_BLOCK);
    osd_unpin(&s->change->pin);
    pool_put(&coder->changes, s->change);
}

/* ---- At the primary ---- */

void osd_changes_pause(struct osd_pg *pg)
{
    pg->takes_changes_ns = loop_now(pg->osd->loop) + WITHOUT_CHANGES_S * NS_PER_S;
}

static void change_give_up(struct osd_pg *pg)
{
    MARK(change_of_parity_is_given_up);
    osd_pg_rotate(pg);
}

static void change_on_gathered(struct osd_stripe *s)
{
    struct osd_write *w = s->owner;

    w->merges_left = 0;
    loop_wake(w->osd->loop, &w->task);
    if (s->result == 0) {
        MARK(changed_parity_is_made_anew);
        osd_stripe_restore(s, w->id.image, code_data_positions(&s->code),
                           code_parity_positions(&s->code));
        for (uint32_t p = s->code.k; p < s->code.n; p++) {
            s->legs[p].rows = s->view.rows;
            osd_stripe_address(s, p, &w->stripe->sub_write);
        }
        w->stripe->anew = s;
        return;
    }
    w->stripe->anew_tries += s->result == -EBADMSG;
    if (w->stripe->anew_tries >= ANEW_TRIES)
        osd_changes_pause(w->pg);
    for (uint32_t i = 0; i < w->legs_count; i++)
        w->legs[i].lacks_rows = false; /* until it says so again */
    osd_stripe_put(s);
}

bool osd_change_waits(const struct osd_write *w)
{
    for (const struct osd_leg *leg = w->legs; leg < w->legs + w->legs_count; leg++) {
        if (!leg->acked && !leg->lacks_rows && osd_pg_in_set(w->pg, leg->osd))
            return true;
    }
    return false;
}

void osd_change_help(struct osd_write *w)
{
    struct osd_pg *pg = w->pg;
    uint32_t avoided = 0;
    bool is_wanted = false;

    if (!w->local_done || w->merges_left > 0 || w->stripe->anew != NULL || osd_change_waits(w))
        return;
    for (const struct osd_leg *leg = w->legs; leg < w->legs + w->legs_count; leg++) {
        is_wanted = is_wanted || (!leg->acked && leg->lacks_rows);
        if (!leg->acked && osd_pg_in_set(pg, leg->osd))
            avoided |= 1u << map_pg_position(&pg->view, leg->osd);
    }
    if (is_wanted && avoided != 0 && w->stripe->anew_tries >= ANEW_TRIES)
        change_give_up(pg);
    if (!is_wanted || w->stripe->anew_tries >= ANEW_TRIES)
        return;
    struct osd_stripe *s = osd_stripe_get(pg, w->id.object, w->stripe->view.rows);
    if (s == NULL)
        return;
    if (!osd_view_see_own(w->osd, &s->view, &w->id, false)) {
        osd_stripe_put(s);
        return;
    }
    s->done = change_on_gathered;
    s->owner = w;
    w->merges_left = 1;
    osd_stripe_gather(s, w->id.image, code_data_positions(&s->code), avoided);
}
