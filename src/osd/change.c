#include "osd/shards.h"

#include <errno.h>
#include <string.h>

/*
 * A change of parity, at the shard that has it (E7): its old rows are read, and the change is added. What comes of it
 * is an ordinary PREPARE on top of one version, so one that comes twice is not added twice (I1).
 *
 * The write has a version, and others have prepared it: it must go on. So a row that we cannot read stays a bad block, now
 * with a checksum that does not fit, until a repair makes it anew. The primary sends changes only while k others are there.
 */

static uint32_t change_rows(const struct osd_change *c)
{
    return c->sub->sw.len / STORE_BLOCK;
}

static void block_add(uint8_t *restrict sum, const uint8_t *restrict more)
{
    for (uint32_t i = 0; i < STORE_BLOCK; i++)
        sum[i] ^= more[i];
}

/* Row `i` of the change is read, or cannot be. */
static void change_add(struct osd_change *c, uint32_t i, bool is_bad)
{
    struct osd_sub *s = c->sub;
    uint8_t *row = c->rows + (size_t)i * STORE_BLOCK;

    if (is_bad)
        memset(row, UINT8_MAX, STORE_BLOCK);
    else
        block_add(row, (const uint8_t *)s->req->data + (size_t)i * STORE_BLOCK);
    const uint32_t crc = crc32c_block(s->sw.id.image, s->sw.id.object,
                                      s->sw.offset / STORE_BLOCK + i, row, STORE_BLOCK);
    s->crcs[i] = is_bad ? ~crc : crc;
    c->has_bad_row = c->has_bad_row || is_bad;
}

/* After a failure each row is read by itself, so that the others are not lost with a bad one. */
static void change_on_read(struct store_read *r)
{
    struct osd_change *c = container_of(r, struct osd_change, sr);
    const uint32_t count = r->len / STORE_BLOCK;

    if (r->result != 0 && count > 1) {
        c->goes_by_rows = true;
    } else {
        for (uint32_t i = 0; i < count; i++)
            change_add(c, c->rows_done++, r->result != 0);
    }
    loop_wake(c->sub->osd->loop, &c->sub->task);
}

static void change_read(struct osd_change *c)
{
    const struct store_write *w = &c->sub->sw;
    struct store_read *r = &c->sr;

    r->id = w->id;
    r->offset = w->offset + c->rows_done * STORE_BLOCK;
    r->len = c->goes_by_rows ? STORE_BLOCK : w->len;
    r->buf = c->rows + (size_t)c->rows_done * STORE_BLOCK;
    r->crcs = NULL;
    r->prepared = false;
    r->newest = true;
    r->below = NULL;
    r->done = change_on_read;
    store_read_start(c->sub->osd->store, r);
}

/* A hole would be read as zeros, and a shard of another position as ours. */
static bool change_has_its_rows(const struct osd_sub *s)
{
    const struct store_write *w = &s->sw;
    struct store_object own;

    if (!store_lookup(s->osd->store, &w->id, &own) || own.shard != w->shard)
        return false;
    for (uint32_t i = 0; i < w->len / STORE_BLOCK; i++) {
        if (!osd_has_block(own.present, w->offset / STORE_BLOCK + i))
            return false;
    }
    return true;
}

int osd_change_start(struct osd_sub *s)
{
    struct osd_coder *coder = s->osd->coder;

    if (!change_has_its_rows(s))
        return -EAGAIN;
    struct osd_change *c = pool_get(&coder->changes);
    if (c == NULL)
        return -EBUSY;
    memset(c, 0, offsetof(struct osd_change, sr));
    c->sub = s;
    c->rows = arena_get(&coder->pages, change_rows(c));
    if (c->rows == NULL) {
        pool_put(&coder->changes, c);
        return -EBUSY;
    }
    s->change = c;
    s->sw.data = c->rows;
    change_read(c);
    return 0;
}

bool osd_change_goes_on(struct osd_sub *s)
{
    if (s->change->rows_done == change_rows(s->change))
        return false;
    change_read(s->change);
    return true;
}

void osd_change_end(struct osd_sub *s)
{
    struct osd_change *c = s->change;

    MARK_IF(c->has_bad_row, parity_to_change_is_bad);
    if (c->has_bad_row)
        osd_repair_note(s->osd, &s->sw.id, s->pg->id);
    arena_put(&s->osd->coder->pages, c->rows, change_rows(c));
    pool_put(&s->osd->coder->changes, c);
}
