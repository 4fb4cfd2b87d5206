#include "osd/ec/shards.h"

#include <errno.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/share.h"
#include "net/wire_osd.h"
#include "osd/account.h"
#include "osd/admit.h"
#include "osd/blocks.h"
#include "osd/ec/code.h"
#include "osd/ec/ec.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"
#include "osd/pg.h"
#include "osd/scrub/scrub.h"
#include "osd/space.h"
#include "osd/wire.h"
#include "osd/write.h"

/*
 * Translates clients' reads and writes of an erasure-coded object into rows of its shards, and back
 * (E1 in docs/design/DESIGN.md). A *row* is a stripe of one block on each shard.
 *
 * A write recomputes the parity of its rows. So it first fetches the blocks of those rows that it
 * does not replace (E6); whole rows and new rows need no read. A small write may instead fetch the
 * old data that it replaces, and send the parity shards a delta (E7). Every shard then prepares the
 * new version (E3), with the blocks that change on it, or with none. If a row is new in its
 * snapshot layer, all shards get it.
 *
 * A write of two or three blocks across a 16 KiB boundary fails if a row between theirs is lost.
 * Each of its blocks can be written separately.
 */

/* Writes that wait for a member keep their rows. So stalled PGs share half of the memory (account.c), and clients leave
 * some to the activations and recoveries that end such a wait. */
struct osd_stripe *osd_stripe_get_for_client(struct osd_pg *pg, uint64_t object,
                                             struct code_rows rows)
{
    struct osd_coder *c = pg->osd->coder;

    if (!share_allows(pg->stripe_pages - pg->rebuild_pages, (uint64_t)pg->code.n * rows.count,
                      c->pages.used - c->rebuild_pages, OSD_STRIPE_PAGES / 2) &&
        osd_pg_is_stalled(pg))
        return NULL;
    if (c->pages.used > OSD_STRIPE_PAGES / 4 * 3 || c->stripes.used > OSD_STRIPES_MAX / 4 * 3)
        return NULL;
    return osd_stripe_get(pg, object, rows);
}

static bool stripe_has_block(const struct osd_stripe *s, uint32_t block)
{
    const uint32_t row = code_row_of(&s->code, block);

    return row >= s->view.rows.first && row < s->view.rows.first + s->view.rows.count;
}

/* ---- Reads ---- */

static void read_on_gathered(struct osd_stripe *s)
{
    struct store_read *r = s->owner;
    const uint32_t first = r->offset / STORE_BLOCK;

    for (uint32_t i = 0; s->result == 0 && i < r->len / STORE_BLOCK; i++) {
        if (!stripe_has_block(s, first + i))
            continue;
        const uint32_t position = code_position_of(&s->code, first + i);
        const uint32_t row = code_row_of(&s->code, first + i);
        memcpy((uint8_t *)r->buf + (size_t)i * STORE_BLOCK, osd_stripe_at(s, position, row),
               STORE_BLOCK);
        r->crcs[i] = code_reseed(&s->pg->osd->coder->seeds, &r->id,
                                 *osd_stripe_crc(s, position, row), row, first + i);
    }
    r->result = s->result;
    r->bad_image = r->id.image;
    osd_stripe_put(s);
    r->done(r);
}

static uint32_t read_needs(const struct osd_stripe *s, uint32_t row)
{
    const struct store_read *r = s->owner;
    uint32_t positions = 0;

    for (uint32_t p = 0; p < s->code.k; p++) {
        const uint32_t at = code_block_at(&s->code, p, row) * STORE_BLOCK;
        positions |= (uint32_t)(at >= r->offset && at < r->offset + r->len) << p;
    }
    return positions;
}

static bool read_start(struct osd_pg *pg, struct store_read *r, struct code_rows rows,
                       uint32_t wanted)
{
    struct osd_stripe *s = osd_stripe_get_for_client(pg, r->id.object, rows);

    if (s == NULL)
        return false;
    if (osd_held_blocks(pg->osd, &r->id) ||
        !osd_view_see_own(pg->osd, &s->view, &r->id, r->below != NULL)) {
        osd_stripe_put(s);
        return false;
    }
    s->needs = read_needs;
    s->done = read_on_gathered;
    s->owner = r;
    osd_stripe_gather(s, r->id.image, wanted, 0);
    return true;
}

bool osd_stripe_read(struct osd_pg *pg, struct store_read *r)
{
    struct code_rows of[CODE_SHARDS_MAX];
    const struct code_rows rows =
        code_rows_of(&pg->code, r->offset / STORE_BLOCK, r->len / STORE_BLOCK, of);
    uint32_t wanted = 0;

    for (uint32_t p = 0; p < pg->code.k; p++)
        wanted |= (uint32_t)(of[p].count > 0) << p;
    return read_start(pg, r, rows, wanted);
}

bool osd_stripe_read_rows(struct osd_pg *pg, struct store_read *r, struct code_rows rows)
{
    return read_start(pg, r, rows, code_data_positions(&pg->code));
}

/* ---- Writes: what is needed ---- */

/* Nothing of the block stays as it is, or it is none of the object's. */
static bool io_replaces(const struct wire_osd_io *io, const struct code *code, uint32_t block)
{
    return block >= code->blocks ||
           (block * STORE_BLOCK >= io->offset && (block + 1) * STORE_BLOCK <= io->offset + io->len);
}

/* Data positions of which it leaves something, in its rows. */
static uint32_t io_leaves(const struct wire_osd_io *io, const struct code *code,
                          struct code_rows rows)
{
    uint32_t positions = 0;

    for (uint32_t p = 0; p < code->k; p++) {
        for (uint32_t row = rows.first; row < rows.first + rows.count; row++)
            positions |= (uint32_t)!io_replaces(io, code, code_block_at(code, p, row)) << p;
    }
    return positions;
}

/* It is over all that the object has. */
static bool io_spans_object(struct osd *o, const struct store_id *id, const struct wire_osd_io *io)
{
    struct store_object object;

    return !osd_io_is_partial(io) &&
           (!osd_look(o, id, &object) ||
            osd_count_blocks(object.present) == osd_blocks_there(&object, io));
}

struct code_rows osd_stripe_rows(const struct osd_pg *pg, const struct wire_osd_io *io,
                                 struct code_rows of[CODE_SHARDS_MAX])
{
    return code_rows_of(&pg->code, io->offset / STORE_BLOCK, wire_pieces(io->offset, io->len), of);
}

bool osd_stripe_only_frees(const struct osd_pg *pg, const struct store_id *id,
                           const struct wire_osd_io *io)
{
    struct code_rows of[CODE_SHARDS_MAX];

    return io_leaves(io, &pg->code, osd_stripe_rows(pg, io, of)) == 0 ||
           io_spans_object(pg->osd, id, io);
}

static uint32_t count_rows(struct osd *o, const struct store_id *id, struct code_rows rows)
{
    struct store_object own;
    uint32_t count = 0;

    if (!store_lookup(o->store, id, &own))
        return 0;
    for (uint32_t row = rows.first; row < rows.first + rows.count; row++)
        count += osd_has_block(own.present, row);
    return count;
}

static bool rows_are_below(struct osd *o, const struct store_id *top, struct code_rows rows)
{
    for (struct store_id id = *top; (id.image = osd_layer_below(o, id.image)) != 0;) {
        if (count_rows(o, &id, rows) > 0)
            return true;
    }
    return false;
}

/* The positions that it writes to, if fewer other OSDs have their old data than what it leaves of its rows; else 0. Zeros
 * may empty a row, and a row that is new in its layer goes to all shards: these need all of it. */
static uint32_t write_old_parts(const struct osd_write *w, uint32_t left)
{
    const struct osd_stripe *s = w->stripe;
    const uint32_t own = map_pg_position(&w->pg->view, w->osd->config.id), others = ~(1u << own);
    uint32_t parts = 0;

    check(s->code.k <= META_DATA_SHARDS_MAX);
    for (uint32_t p = 0; p < s->code.k; p++)
        parts |= (uint32_t)(s->legs[p].rows.count > 0) << p;
    if (w->zero || !code_takes_changes(&s->code) || w->pg->view.set_count <= s->code.k ||
        loop_now(w->osd->loop) < w->pg->takes_changes_ns || own >= s->code.k ||
        __builtin_popcount(parts & others) >= __builtin_popcount(left & others))
        return 0;
    return count_rows(w->osd, &w->id, s->view.rows) == s->view.rows.count ? parts : 0;
}

static uint32_t write_needs(const struct osd_stripe *s, uint32_t row)
{
    const struct osd_write *w = s->owner;

    return io_leaves(&w->io, &s->code, (struct code_rows){row, 1});
}

void osd_stripe_note_gathered(struct osd_write *w, int result)
{
    if (w->merge_result == 0)
        w->merge_result = result;
    w->merge_bad = w->id.image;
    w->merges_left--;
    loop_wake(w->osd->loop, &w->task);
}

static void write_on_gathered(struct osd_stripe *s)
{
    struct osd_write *w = s->owner;

    /* What is lost can still be overwritten. */
    if (s->result == -EBADMSG && (s->changes_in != 0 || s->is_measured)) {
        s->is_measured = false;
        s->changes_in = 0;
        s->needs = write_needs;
        osd_stripe_gather(s, w->id.image, io_leaves(&w->io, &s->code, s->view.rows), 0);
        return;
    }
    osd_stripe_note_gathered(w, s->result);
}

int osd_stripe_open(struct osd_write *w)
{
    const struct code *code = &w->pg->code;
    struct code_rows of[CODE_SHARDS_MAX];
    const bool is_whole = w->whole_rows.count > 0;
    const struct code_rows rows = is_whole ? w->whole_rows : osd_stripe_rows(w->pg, &w->io, of);

    if (osd_pg_writes_await_shard(w->pg) || osd_held_blocks(w->osd, &w->id))
        return -EAGAIN;
    w->deletes = w->zero && !w->covers && !is_whole && io_spans_object(w->osd, &w->id, &w->io);
    if (!w->deletes && osd_shard_is_misplaced(w->pg, &w->id)) {
        osd_compare_suspect(w->pg, &w->id);
        return -EAGAIN;
    }
    struct osd_stripe *s = w->stripe = osd_stripe_get_for_client(w->pg, w->id.object, rows);
    if (s == NULL)
        return -EBUSY;
    if (!osd_view_see_own(s->pg->osd, &s->view, &w->id, store_layer_number(w->id.image) != 0))
        return -EAGAIN;
    for (uint32_t p = 0; p < code->n; p++)
        s->legs[p].rows = p < code->k && !is_whole ? of[p] : rows;
    s->done = write_on_gathered;
    s->owner = w;
    s->wanted = w->deletes || is_whole ? 0 : io_leaves(&w->io, code, rows);
    s->is_measured = w->space.is_exact && !w->zero;
    if (s->is_measured)
        s->wanted = code_data_positions(code);
    const uint32_t old_parts = s->is_measured ? 0 : write_old_parts(w, s->wanted);
    if (old_parts != 0) {
        s->wanted = old_parts;
        s->changes_in = w->id.image;
    }
    s->needs = old_parts == 0 && !s->is_measured ? write_needs : NULL;
    const int refusal = osd_proof_start(w);
    if (refusal != 0 || s->wanted == 0)
        return refusal;
    w->merges_left++;
    osd_stripe_gather(s, w->id.image, s->wanted, 0);
    return 0;
}

bool osd_stripe_is_outdated(const struct osd_write *w)
{
    if (w->stripe->proven_in != 0 && w->stripe->proven_in != w->id.image)
        return true;
    if (w->stripe->changes_in != 0)
        return w->stripe->changes_in != w->id.image;
    return osd_shard_is_misplaced(w->pg, &w->id); /* in the layer that it goes to now */
}

/* ---- Writes: what they allocate ---- */

struct osd_cost osd_stripe_cost(const struct osd_pg *pg, const struct store_id *id,
                                const struct wire_osd_io *io, bool is_zeros)
{
    struct code_rows of[CODE_SHARDS_MAX];
    const struct code_rows rows = osd_stripe_rows(pg, io, of);
    const struct osd_cost all = {OSD_ALLOCATES, OSD_ALLOCATES};
    struct osd_cost cost = {is_zeros ? OSD_FREE : OSD_BORROWS, OSD_BORROWS};
    struct store_object own;

    if (is_zeros && !osd_layers_have(pg->osd, id, io) && osd_stripe_only_frees(pg, id, io))
        return (struct osd_cost){OSD_FREE, OSD_FREE};
    if (!is_zeros && (!osd_look(pg->osd, id, &own) ||
                      osd_blocks_there(&own, io) < wire_pieces(io->offset, io->len)))
        return all;
    const bool exists = store_lookup(pg->osd->store, id, &own);
    for (struct code_rows row = {rows.first, 1}; row.first < rows.first + rows.count; row.first++) {
        const bool is_new = !exists || !osd_has_block(own.present, row.first);
        if (is_new)
            cost.log = OSD_ALLOCATES;
        if (io_leaves(io, &pg->code, row) == 0)
            continue;
        if (is_new && rows_are_below(pg->osd, id, row))
            return all; /* the rest of the row is copied up */
        cost.blocks = OSD_BORROWS;
    }
    return cost;
}

static bool is_zero(const uint8_t *data, size_t len)
{
    return data[0] == 0 && memcmp(data, data + 1, len - 1) == 0;
}

uint32_t osd_stripe_growth(struct osd_write *w)
{
    struct osd_stripe *s = w->stripe;
    const struct code *code = &s->code;
    int32_t blocks[CODE_SHARDS_MAX] = {0};
    uint32_t growing = 0;

    osd_stripe_restore(s, w->id.image, code_data_positions(code), code_parity_positions(code));
    for (uint32_t at = 0, len; at < w->io.len; at += len) {
        const uint32_t block = (w->io.offset + at) / STORE_BLOCK;
        const uint32_t position = code_position_of(code, block), row = code_row_of(code, block);
        const bool was_zero = is_zero(osd_stripe_at(s, position, row), STORE_BLOCK);
        len = STORE_BLOCK - (w->io.offset + at) % STORE_BLOCK;
        len = len < w->io.len - at ? len : w->io.len - at;
        if (is_zero(w->data + at, len)) {
            blocks[position] -= !was_zero && len == STORE_BLOCK;
            continue;
        }
        blocks[position] += was_zero;
        for (uint32_t p = code->k; p < code->n; p++)
            blocks[p] += is_zero(osd_stripe_at(s, p, row), STORE_BLOCK);
    }
    for (uint32_t p = 0; p < code->n; p++)
        growing |= (uint32_t)(blocks[p] > 0) << p;
    return growing;
}

/* ---- Writes: what becomes of the rows ---- */

static void write_block(struct osd_write *w, uint32_t block)
{
    struct osd_stripe *s = w->stripe;
    const uint32_t position = code_position_of(&s->code, block), row = code_row_of(&s->code, block);
    const uint32_t begin = block * STORE_BLOCK, io_end = w->io.offset + w->io.len;
    const uint32_t from = begin > w->io.offset ? begin : w->io.offset;
    const uint32_t len = (begin + STORE_BLOCK < io_end ? begin + STORE_BLOCK : io_end) - from;
    uint8_t *at = osd_stripe_at(s, position, row);
    uint32_t *crc = osd_stripe_crc(s, position, row);

    if (w->zero)
        memset(at + (from - begin), 0, len);
    else
        memcpy(at + (from - begin), w->data + (from - w->io.offset), len);
    if (w->zero || len < STORE_BLOCK)
        *crc = crc32c_block(w->id.image, w->id.object, row, at, STORE_BLOCK);
    else
        *crc = code_reseed(&w->osd->coder->seeds, &w->id,
                           w->crcs[block - w->block_offset / STORE_BLOCK], block, row);
}

static void write_add_to_parity(struct osd_stripe *s, uint32_t block)
{
    const uint32_t position = code_position_of(&s->code, block), row = code_row_of(&s->code, block);
    uint8_t *parities[META_PARITIES_MAX];

    for (uint32_t p = s->code.k; p < s->code.n; p++)
        parities[p - s->code.k] = osd_stripe_at(s, p, row);
    code_add_to_parity(&s->code, position, osd_stripe_at(s, position, row), parities, STORE_BLOCK);
}

static void write_change_parity(struct osd_write *w)
{
    struct osd_stripe *s = w->stripe;
    const uint32_t first = w->block_offset / STORE_BLOCK;

    MARK(parity_is_changed);
    memset(osd_stripe_at(s, s->code.k, s->view.rows.first), 0,
           (size_t)(s->code.n - s->code.k) * s->view.rows.count * STORE_BLOCK);
    for (uint32_t block = first; block < first + w->block_len / STORE_BLOCK; block++) {
        write_add_to_parity(s, block);
        write_block(w, block);
        write_add_to_parity(s, block);
    }
    osd_stripe_sum(s, w->id.image, code_parity_positions(&s->code));
}

/* The last rows of an object may have more room than it has blocks. */
static void write_fill(struct osd_write *w)
{
    struct osd_stripe *s = w->stripe;
    const struct code_rows rows = s->view.rows;

    for (uint32_t p = 0; p < s->code.k; p++) {
        for (uint32_t row = rows.first + rows.count;
             row-- > rows.first && code_block_at(&s->code, p, row) >= s->code.blocks;) {
            uint8_t *at = memset(osd_stripe_at(s, p, row), 0, STORE_BLOCK);
            *osd_stripe_crc(s, p, row) =
                crc32c_block(w->id.image, w->id.object, row, at, STORE_BLOCK);
        }
    }
}

/* Zeros have left nothing but zeros in the rows, and these hide nothing. */
static bool write_empties_rows(const struct osd_write *w)
{
    const struct osd_stripe *s = w->stripe;
    const size_t len = (size_t)s->code.k * s->view.rows.count * STORE_BLOCK;

    if (!w->zero || !is_zero(s->data, len))
        return false;
    return !rows_are_below(w->osd, &w->id, s->view.rows) || !RULE(zeros_hide);
}

static void write_make_holes(struct osd_write *w)
{
    struct osd_stripe *s = w->stripe;
    const uint32_t all = count_rows(w->osd, &w->id, (struct code_rows){0, CODE_ROWS_MAX});

    w->deletes = w->deletes || all == count_rows(w->osd, &w->id, s->view.rows);
    w->covers = false;
    for (uint32_t p = 0; p < s->code.n; p++)
        s->legs[p].rows = w->deletes ? (struct code_rows){0, 0} : s->view.rows;
}

void osd_stripe_change(struct osd_write *w)
{
    struct osd_stripe *s = w->stripe;
    const uint32_t first = w->block_offset / STORE_BLOCK;

    if (w->deletes || (w->zero && !w->partial && !w->covers && s->wanted == 0)) {
        write_make_holes(w);
        return;
    }
    if (s->changes_in != 0) {
        write_change_parity(w);
        return;
    }
    for (uint32_t block = first; block < first + w->block_len / STORE_BLOCK; block++) {
        if (stripe_has_block(s, block))
            write_block(w, block);
    }
    write_fill(w);
    if (write_empties_rows(w)) {
        MARK(zeros_empty_rows);
        write_make_holes(w);
        return;
    }
    osd_stripe_restore(s, w->id.image, code_data_positions(&s->code),
                       code_parity_positions(&s->code));
    w->zero = w->covers = false;
    if (count_rows(w->osd, &w->id, s->view.rows) == s->view.rows.count || !RULE(rows_on_all))
        return;
    for (uint32_t p = 0; p < s->code.k; p++)
        s->legs[p].rows = s->view.rows;
}

/* ---- To the shards ---- */

void osd_stripe_address(struct osd_stripe *s, uint32_t position, const struct wire_sub_write *whole)
{
    struct osd_stripe_leg *leg = &s->legs[position];
    const struct code_rows rows = leg->rows;
    struct wire_sub_write m = *whole;
    uint32_t *crcs = s->crcs[position];

    m.offset = rows.first * STORE_BLOCK;
    m.len = rows.count * STORE_BLOCK;
    m.shard = (uint8_t)(position + 1);
    if (s->changes_in != 0 && position >= s->code.k)
        m.kind = WIRE_SUB_CHANGE;
    leg->iov = (struct iovec){NULL, 0};
    if (wire_sub_write_blocks(&m) > 0) {
        leg->iov = (struct iovec){osd_stripe_at(s, position, rows.first), m.len};
        crcs = osd_stripe_crc(s, position, rows.first);
    }
    leg->body_len = wire_sub_write_encode(m, crcs, leg->body);
}

void osd_stripe_prepare(struct osd_stripe *s, uint32_t position, struct store_write *sw)
{
    const struct osd_stripe_leg *leg = &s->legs[position];

    sw->offset = leg->rows.first * STORE_BLOCK;
    sw->len = leg->rows.count * STORE_BLOCK;
    sw->data = leg->iov.iov_base;
    sw->crcs = sw->data != NULL ? osd_stripe_crc(s, position, leg->rows.first) : NULL;
    osd_write_as_shard(sw, position + 1);
}
