#include <errno.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/state.h"
#include "store/index/lookup.h"
#include "store/index/share.h"
#include "store/paged/pages.h"

/* Takes a write from its submission to its answer; internal.h has the picture. */

enum write_state { WRITE_NEW, WRITE_DEFERRED, WRITE_APPLIED, WRITE_FINISHED };

static const uint32_t write_moves[] = {
    [WRITE_NEW] = TO(WRITE_DEFERRED) | TO(WRITE_APPLIED) | TO(WRITE_FINISHED),
    [WRITE_DEFERRED] = TO(WRITE_APPLIED) | TO(WRITE_FINISHED),
    [WRITE_APPLIED] = TO(WRITE_FINISHED),
    [WRITE_FINISHED] = 0,
};

static void write_move(struct store_write *w, enum write_state next)
{
    check(state_may_move(write_moves, w->state, next));

    w->state = next;
    switch (next) {
    case WRITE_NEW:
        break;
    case WRITE_DEFERRED:
        check(w->object != NULL && w->room == NULL);
        break;
    case WRITE_APPLIED:
        check(w->object != NULL && w->room != NULL && w->record == NULL);
        check(w->data_written == (w->data_blocks == 0));
        break;
    case WRITE_FINISHED:
        check(w->room == NULL && w->data_ops == 0);
        check(list_empty(&w->object_link) && list_empty(&w->queue_link));
        check(list_empty(&w->data_link) && list_empty(&w->flush_link));
        break;
    }
}

/* ---- What a write needs, before anything changes ---- */

/* Of erasure coding: prepare, commit, roll back. */
static bool write_is_step(const struct store_write *w)
{
    return w->kind == STORE_PREPARE || w->kind == STORE_COMMIT || w->kind == STORE_ROLLBACK;
}

static bool block_is_zero(const uint8_t *block)
{
    return get_u64(block) == 0 && memcmp(block, block + 8, STORE_BLOCK - 8) == 0;
}

/* Which blocks of a copy are zeros that take no slot; returns how many. */
static uint32_t write_find_zeros(struct store_write *w)
{
    uint32_t count = 0;

    memset(w->covered, 0, sizeof(w->covered));
    for (uint32_t n = 0; n < w->blocks; n++) {
        if (!block_is_zero((const uint8_t *)w->data + (size_t)n * STORE_BLOCK))
            continue;
        bitmap_set(w->covered, n, 1);
        count++;
    }
    return count;
}

static void write_count_blocks(struct store_write *w)
{
    w->blocks = 0;
    if (w->kind == STORE_WRITE || w->kind == STORE_COVER || (w->kind == STORE_PREPARE && !w->zero))
        w->blocks = w->len / STORE_BLOCK;
    for (uint32_t i = 0; w->kind == STORE_REPLACE && i < COUNT_OF(w->present); i++)
        w->blocks += (uint32_t)__builtin_popcountll(w->present[i]);
    w->data_blocks = w->kind == STORE_COVER ? 0 : w->blocks;
    if ((w->kind == STORE_REPLACE || w->kind == STORE_PREPARE) && w->covers)
        w->data_blocks -= write_find_zeros(w);
}

/* Does block `n` of a copy's data get no slot? */
static bool write_covers(const struct store_write *w, uint32_t n)
{
    return w->data_blocks < w->blocks && bitmap_has(w->covered, n);
}

uint32_t write_dedups(const struct store_write *w)
{
    return w->client != 0 ? 1 : w->dedups_count;
}

/* Of an ADOPT. It is resident from the write's start until its record is acknowledged. */
static struct object *adopt_source(const struct store_write *w)
{
    return object_find(w->store, &(struct store_id){w->from, w->id.object});
}

/* The blocks that an ADOPT brings. */
static void adopt_read(const struct store_write *w, struct layout *out)
{
    object_read(lookup_object(w->store, &(struct store_id){w->from, w->id.object}), out);
    for (uint32_t b = bitmap_next(w->holes, 0); b < out->count; b = bitmap_next(w->holes, b + 1))
        out->slots[b] = 0;
}

struct growth {
    uint32_t blocks, slots;
};

/* As much as a copy: that reserves the slots which later overwrites of shared blocks need (S15). */
static struct growth adopt_growth(const struct store_write *w, const struct object *o)
{
    struct layout own, adopted;
    struct growth g = {0, 0};

    own.count = 0;
    if (o != NULL)
        object_read(o, &own);
    adopt_read(w, &adopted);
    for (uint32_t b = 0; b < adopted.count; b++) {
        g.blocks += adopted.slots[b] != 0 && layout_slot(&own, b) == 0;
        g.slots += slot_is_real(adopted.slots[b]) && !slot_is_real(layout_slot(&own, b));
    }
    return g;
}

/* By how much the index grows at most. What an object will hold is not known yet if a deferred
 * write may remove blocks. */
static struct growth write_growth(const struct store_write *w, const struct object *o,
                                  const struct work *x)
{
    const uint32_t first = w->offset / STORE_BLOCK;
    struct growth g = {w->blocks, w->data_blocks};

    if (w->kind == STORE_ADOPT)
        return adopt_growth(w, o);
    if (o == NULL || w->blocks == 0 || (x != NULL && x->deferred != x->deferred_plain))
        return g;
    if (w->kind == STORE_REPLACE) {
        uint32_t had = object_slots(o);
        g.blocks = g.blocks > o->blocks ? g.blocks - o->blocks : 0;
        g.slots = g.slots > had ? g.slots - had : 0;
    } else if (w->kind == STORE_WRITE || w->kind == STORE_COVER) {
        g.blocks -= map_count(o->map, o->runs, first, w->blocks, false);
        g.slots = w->kind == STORE_COVER ? 0 : g.blocks;
        if (w->kind == STORE_WRITE && map_has_zeros(o->map))
            g.slots += map_count(o->map, o->runs, first, w->blocks, true);
    }
    return g;
}

/* Blocks that are there now and will not be: as long as nothing waits before it. */
static uint32_t write_lost_blocks(const struct store_write *w, const struct object *o,
                                  const struct work *x)
{
    if (o == NULL || (x != NULL && x->deferred != 0))
        return 0;
    if (w->kind == STORE_DELETE)
        return o->blocks;
    if (w->kind != STORE_ZERO)
        return 0;
    return map_count(o->map, o->runs, w->offset / STORE_BLOCK, w->len / STORE_BLOCK, false);
}

/* What second checksums add to `blocks` new ones. The first that an object gets takes space for all of its blocks. */
static inline uint32_t write_crcs2_blocks(const struct store_write *w, const struct object *o,
                                          uint32_t blocks)
{
    const bool brings_some = w->data_blocks > 0 || w->kind == STORE_ADOPT;

    return blocks_for_crcs2(o != NULL && brings_some && !map_has_crcs2(o->map) ? blocks + o->blocks
                                                                               : blocks);
}

/* By how much the object's full record grows at most. A write that removes blocks pays for the
 * record of its request with the space that these took in the index (R13). An object of the tree
 * frees nothing in the ring, so write_fits_into_index() may still refuse that record. */
static uint32_t write_new_bytes(const struct store_write *w, const struct object *o,
                                const struct work *x, uint32_t new_blocks)
{
    bool known = o != NULL && !o->gone && !o->trimmed;
    uint32_t blocks = new_blocks, lost = write_lost_blocks(w, o, x) * OBJECT_BLOCK_BYTES;

    if (w->kind == STORE_PURGE || w->kind == STORE_COMMIT || w->kind == STORE_ROLLBACK)
        return 0;
    if (w->kind == STORE_PREPARE)
        blocks = w->len / STORE_BLOCK + PREPARED_BLOCKS;
    blocks += write_crcs2_blocks(w, o, blocks);
    uint32_t bytes = (known ? 0 : (uint32_t)OBJECT_BYTES) + blocks * OBJECT_BLOCK_BYTES +
                     write_dedups(w) * RECORD_DEDUP;
    return known && bytes > lost ? bytes - lost : known ? 0 : bytes;
}

/* Of the TAKE that has to come first (T1). */
static inline uint32_t write_take_bytes(const struct store *s, const struct object *o)
{
    return o->state != OBJECT_RING ? object_bytes(s, o) + RECORD_PLACEMENT : 0;
}

static inline uint32_t write_takes_bytes(const struct store *s, const struct store_write *w,
                                         const struct object *o)
{
    return write_take_bytes(s, o) +
           (w->kind == STORE_ADOPT ? write_take_bytes(s, adopt_source(w)) : 0);
}

/* How much space in the ring composing the write takes at most: what it changes, or the whole
 * object with it. Steps that wait together, or with other writes, become one full record. */
static uint32_t write_record_bytes(const struct store *s, const struct store_write *w,
                                   const struct object *o, const struct work *x)
{
    bool range = w->kind == STORE_ZERO || w->kind == STORE_PREPARE;
    uint32_t blocks = range ? w->len / STORE_BLOCK : w->blocks;
    bool full = o->full_needed || o->trimmed || w->kind == STORE_REPLACE ||
                w->kind == STORE_ADOPT || x->next_dedups + write_dedups(w) > RECORD_DEDUPS_MAX ||
                x->steps_waiting > 0 || (write_is_step(w) && !list_empty(&x->waiting)) ||
                object_precedes_cut(s, o);

    if (w->kind == STORE_PREPARE)
        blocks += PREPARED_BLOCKS;
    blocks += write_crcs2_blocks(w, o, blocks);
    return (uint32_t)OBJECT_BYTES + blocks * OBJECT_BLOCK_BYTES + write_dedups(w) * RECORD_DEDUP +
           (full ? object_bytes(s, o) : 0) + write_takes_bytes(s, w, o);
}

static bool write_has_ring_room(const struct store *s, const struct store_write *w,
                                const struct object *o, const struct work *x)
{
    const uint32_t taken = write_takes_bytes(s, w, o);
    uint32_t bytes = w->promised_bytes;

    if (w->kind == STORE_ADOPT) /* no checkpoint releases the bases of linked objects */
        return ring_admits(s, write_record_bytes(s, w, o, x), bytes + taken, 0);
    if (bytes == 0 && taken != 0) /* a dedup record keeps the base in the ring */
        bytes = write_dedups(w) * RECORD_DEDUP;
    return ring_admits(s, write_record_bytes(s, w, o, x), bytes, taken);
}

/*
 * Writes that take no slots may use the last space of the ring or tree, so that deletes get through. So may
 * a copy that replaces an object: the OSD asks for space before it accepts one for recovery, and an
 * activation brings no more than what was in flight.
 */
uint64_t write_log_limit(uint64_t limit)
{
    return limit - limit / 16;
}

static inline bool write_exceeds(const struct store_write *w, uint64_t bytes, uint64_t limit)
{
    const bool grows = w->kind == STORE_WRITE || w->kind == STORE_COVER || w->kind == STORE_ADOPT ||
                       (w->kind == STORE_PREPARE && w->blocks > 0);

    return w->store->promised_bytes + bytes > (grows ? write_log_limit(limit) : limit);
}

/* The ring limits only what no checkpoint can release. The page quota limits the rest (T10). */
static bool write_fits_into_index(const struct store *s, const struct store_write *w,
                                  const struct object *o, const struct work *x, uint32_t new_blocks,
                                  uint32_t bytes)
{
    if (s->is_unmigrated)
        return bytes == 0 || !write_exceeds(w, s->live_bytes + bytes, s->live_limit);
    if (bytes > 0 && (new_blocks > 0 || o == NULL || !object_needs_entry(o)) &&
        write_exceeds(w, s->charge + bytes, pages_charge_limit(s)))
        return false;
    const bool is_retained = o != NULL && (x != NULL ? x->bytes_retained != 0 : o->is_stranded);
    if (o != NULL && !is_retained && (write_dedups(w) > 0 || w->kind == STORE_PREPARE))
        bytes += w->kind == STORE_DELETE ? OBJECT_BYTES + RECORD_DEDUP : object_bytes(s, o);
    return bytes == 0 || !write_exceeds(w, s->retained_bytes + bytes, s->live_limit);
}

static bool write_seqs_ok(const struct store_write *w)
{
    bool ok = w->client == 0 || w->seq < STORE_SEQ_MAX;

    for (uint32_t i = 0; i < w->dedups_count; i++)
        ok = ok && w->dedups[i].seq < STORE_SEQ_MAX;
    return ok;
}

static int write_admit(struct store *s, struct store_write *w, const struct object *o)
{
    const struct work *x = o == NULL ? NULL : object_work(s, o);
    struct growth g = write_growth(w, o, x);
    uint32_t bytes = write_new_bytes(w, o, x, g.blocks);
    uint32_t dedups = write_dedups(w), had = x == NULL ? 0 : x->dedups_count + x->promised_dedups;

    if (s->failed != 0)
        return -EIO;
    if (!write_seqs_ok(w))
        return -EINVAL;
    if (g.slots > 0 && s->slots_live + s->promised_slots + g.slots > s->slots_capacity)
        return -ENOSPC;
    if (!write_fits_into_index(s, w, o, x, g.blocks, bytes))
        return -ENOSPC;
    if (o == NULL && s->objects.count >= OBJECTS_MAX)
        return -ENOSPC;
    if (dedups > RECORD_DEDUPS_MAX || (dedups > 0 && had + dedups > RECORD_DEDUPS_MAX))
        return -ENOSPC;
    w->promised_slots = g.slots;
    w->promised_bytes = bytes;
    return 0;
}

/* Comes before write_admit(), which needs the source and the number of blocks. */
static int adopt_admit(struct store *s, struct store_write *w)
{
    struct layout adopted;

    check(w->dedups_count == 0);
    if (!store_can_adopt(s, &w->id, w->from))
        return s->failed != 0 ? -EIO : -EBUSY;
    adopt_read(w, &adopted);
    for (uint32_t b = 0; b < adopted.count; b++)
        w->blocks += adopted.slots[b] != 0;
    return 0;
}

/* When its turn has come: does it fit what is? An error changes nothing. */
static int write_order(struct store_write *w, const struct object *o, const struct work *x)
{
    const struct prepared *p = x->prepared;

    switch (w->kind) {
    case STORE_WRITE:
    case STORE_ZERO:
    case STORE_COVER:
    case STORE_DELETE:
        return p != NULL ? -EBUSY : 0;
    case STORE_PREPARE:
        return w->version <= o->version || (p != NULL && w->version < p->version) ? -ESTALE : 0;
    case STORE_COMMIT:
        w->is_void = p == NULL || p->version != w->version;
        return w->is_void && w->version > o->version ? -ENOENT : 0;
    case STORE_ROLLBACK:
        w->is_void = p == NULL || p->version != w->version;
        return w->is_void && w->version <= o->version ? -ESTALE : 0;
    case STORE_REPLACE:
    case STORE_DEDUP:
    case STORE_PURGE:
    case STORE_ADOPT: /* neither layer has changed since its start (S17) */
        break;
    }
    return 0;
}

/* ---- Into the index ---- */

/* The n-th block of its data becomes block `b` of the object. */
static inline void write_sum_slot(struct store *s, const struct store_write *w, uint32_t n,
                                  uint32_t b, uint64_t slot)
{
    const struct room *room = w->room;

    sums_add(&s->sums, slot, w->crcs[n] ^ room->seed ^ sums_block_seed(b), room->crcs2[n]);
}

static void write_free_slot(struct store *s, struct store_write *w, uint32_t b,
                            struct map_block old)
{
    struct room *room = w->room;
    const uint64_t slot = old.slot;

    if (!slot_is_real(slot))
        return;
    if (room->is_linked && share_has_slot(s, w->object, b, slot)) {
        s->slots_shared--;
        if (!MUTANT(store_share_slot_is_freed))
            return;
    }
    sums_remove(&s->sums, slot, old.crc ^ room->seed ^ sums_block_seed(b), old.crc2);
    if (MUTANT(store_reuse_now)) {
        slots_mark(&s->slots, slot, false);
        return;
    }
    struct slot_run *last = w->freed_count == 0 ? NULL : &room->freed[w->freed_count - 1];
    if (last != NULL && slot_run_first(*last) + slot_run_count(*last) == slot)
        *last = slot_run_make(slot_run_first(*last), slot_run_count(*last) + 1);
    else
        room->freed[w->freed_count++] = slot_run_make(slot, 1);
}

static inline void write_free_block(struct store *s, struct store_write *w, const struct layout *l,
                                    uint32_t b)
{
    if (layout_slot(l, b) != 0)
        write_free_slot(s, w, b, (struct map_block){l->slots[b], l->crcs[b], l->crcs2[b]});
}

static void write_clear(struct store *s, struct store_write *w, struct layout *l, uint32_t first,
                        uint32_t count)
{
    for (uint32_t b = first; b < first + count && b < l->count; b++) {
        write_free_block(s, w, l, b);
        l->slots[b] = 0;
    }
}

/* How much of its data goes to the device in a row, from `*n` on or behind what gets no slot. */
static uint32_t write_stretch(const struct store_write *w, uint32_t *n)
{
    uint32_t count = 0;

    while (write_covers(w, *n))
        ++*n;
    while (*n + count < w->blocks && !write_covers(w, *n + count))
        count++;
    return count;
}

static void write_take_slots(struct store *s, struct store_write *w)
{
    struct room *room = w->room;
    uint32_t have = 0, n = 0;

    if (w->data_blocks == 1 && s->writes_count > (s->sync == SYNC_FUA ? STORE_FUA_WRITES : 1)) {
        room->slots[w->slots_count++] = slot_run_make(slots_take_in_row(&s->slots), 1);
        return;
    }
    while (have < w->data_blocks) {
        uint64_t first;
        uint32_t want = w->data_blocks - have;
        if (w->data_blocks < w->blocks)
            want = write_stretch(w, &n);
        uint32_t run = slots_take(&s->slots, want, &first);
        check(run > 0);
        room->slots[w->slots_count++] = slot_run_make(first, run);
        have += run;
        n += run;
    }
}

static void write_compute_crcs2(struct store_write *w)
{
    struct room *room = w->room;
    const uint8_t *data = w->data;

    for (uint32_t n = 0; w->data_blocks > 0 && n < w->blocks; n++, data += STORE_BLOCK)
        room->crcs2[n] = block_crc2(data);
}

/* Its data, in order, to the blocks from `first` on. */
static void write_place_data(struct store *s, struct store_write *w, struct layout *l,
                             uint32_t first)
{
    const struct room *room = w->room;
    uint32_t b = first;

    for (uint32_t i = 0; i < w->slots_count; i++) {
        for (uint32_t k = 0; k < slot_run_count(room->slots[i]); k++, b++) {
            write_free_block(s, w, l, b);
            layout_set(l, b, slot_run_first(room->slots[i]) + k, w->crcs[b - first],
                       room->crcs2[b - first]);
            write_sum_slot(s, w, b - first, b, l->slots[b]);
        }
    }
}

/* Its data, in order, to these blocks, where nothing is. */
static void write_place_at(const struct store_write *w, const uint64_t *blocks, struct layout *l)
{
    const struct room *room = w->room;
    uint32_t b = bitmap_next(blocks, 0), run = 0, k = 0;

    for (uint32_t n = 0; n < w->blocks; n++, b = bitmap_next(blocks, b + 1)) {
        if (write_covers(w, n)) {
            layout_set(l, b, SLOT_ZEROS, w->crcs[n], 0);
            continue;
        }
        layout_set(l, b, slot_run_first(room->slots[run]) + k, w->crcs[n], room->crcs2[n]);
        write_sum_slot(w->store, w, n, b, l->slots[b]);
        if (++k == slot_run_count(room->slots[run])) {
            run++;
            k = 0;
        }
    }
}

static void write_place_zeros(struct store *s, struct store_write *w, struct layout *l)
{
    static const uint8_t zeros[STORE_BLOCK];
    uint32_t first = w->offset / STORE_BLOCK;

    for (uint32_t b = first; b < first + w->blocks; b++) {
        if (!MUTANT(store_cover_keeps))
            write_free_block(s, w, l, b);
        layout_set(l, b, MUTANT(store_cover_clears) ? 0 : SLOT_ZEROS,
                   crc32c_block(w->id.image, w->id.object, b, zeros, STORE_BLOCK), 0);
    }
}

/* A repeated ADOPT finds some slots in place. */
static void write_place_adopted(struct store *s, struct store_write *w, struct layout *l)
{
    struct layout adopted;

    for (uint32_t b = bitmap_next(w->holes, 0); b < l->count; b = bitmap_next(w->holes, b + 1))
        write_clear(s, w, l, b, 1);
    adopt_read(w, &adopted);
    for (uint32_t b = 0; b < adopted.count; b++) {
        if (adopted.slots[b] == 0 || adopted.slots[b] == layout_slot(l, b))
            continue;
        write_free_block(s, w, l, b);
        layout_set(l, b, adopted.slots[b], adopted.crcs[b], adopted.crcs2[b]);
        s->slots_shared += slot_is_real(adopted.slots[b]) && !MUTANT(store_share_uncounted);
    }
}

static void write_add_dedups(struct store *s, struct store_write *w, struct object *o)
{
    if (w->client != 0) {
        struct store_dedup own = {w->client, w->seq, w->version};
        struct dedup *d = dedup_add(s, o, &own);
        d->deferred = false;
        dedup_hear_floor(d, w->client_floor);
    }
    for (uint32_t i = 0; i < w->dedups_count; i++)
        dedup_add(s, o, &w->dedups[i])->deferred = false;
}

/* Until its turn has come. A request that was executed already keeps its record. */
static void write_promise_dedup(struct store *s, const struct store_write *w, struct object *o)
{
    struct store_dedup own = {w->client, w->seq, w->version};

    if (w->client != 0 && dedup_find_in(s, o, w->client, w->seq) == NULL)
        dedup_add(s, o, &own)->deferred = true;
}

/* ---- The prepared version ---- */

/* A small write changes one block of a shard, or none. False: it takes commit_map_anew(). */
static bool commit_move_block(struct store *s, struct store_write *w, struct object *o,
                              const struct prepared *p)
{
    if (p->clear || p->touched_count > 1 || prepared_slots(p) != p->touched_count)
        return false;
    if (p->touched_count == 0)
        return true;
    const struct map_run run = map_run(p->map, 0);
    const struct map_block before = object_move_block(
        s, o, run.first,
        (struct map_block){run.slot, map_crc(p->map, 1, 0), map_crc2(p->map, 1, 0)});
    write_free_slot(s, w, run.first, before);
    return before.slot != 0;
}

static void commit_map_anew(struct store *s, struct store_write *w, struct object *o,
                            const struct prepared *p)
{
    struct layout before, now;

    object_read(o, &before);
    prepared_read(o, p, &now);
    for (uint32_t b = 0; b < before.count; b++) {
        if (before.slots[b] != layout_slot(&now, b))
            write_free_block(s, w, &before, b);
    }
    object_write(s, o, &now);
}

static void write_commit(struct store *s, struct store_write *w, struct object *o, struct work *x)
{
    const struct prepared *p = x->prepared;

    if (!commit_move_block(s, w, o, p))
        commit_map_anew(s, w, o, p);
    o->version = p->version;
    o->deleted = p->deleted;
    prepared_free(s, o);
}

static void write_rollback(struct store *s, struct store_write *w, struct object *o, struct work *x)
{
    struct layout l;

    if (x->prepared == NULL)
        return;
    prepared_changes(x->prepared, &l);
    write_clear(s, w, &l, 0, STORE_BLOCKS_MAX);
    prepared_free(s, o);
}

static void write_prepare(struct store *s, struct store_write *w, struct object *o, struct work *x)
{
    uint64_t touched[STORE_BLOCKS_MAX / 64] = {0};
    struct layout l;

    l.count = 0;
    if (x->prepared != NULL && x->prepared->version == w->version)
        write_rollback(s, w, o, x);
    else if (x->prepared != NULL)
        write_commit(s, w, o, x);
    bitmap_set(touched, w->offset / STORE_BLOCK, w->len / STORE_BLOCK);
    write_place_at(w, touched, &l);
    struct prepared *p = prepared_make(s, o, w->version, &l, touched);
    p->clear = w->deleted;
    p->deleted = w->deleted;
    if (MUTANT(store_prepare_frees)) {
        object_read(o, &l);
        write_clear(s, w, &l, w->offset / STORE_BLOCK, w->len / STORE_BLOCK);
    }
}

/* ---- All kinds ---- */

static void write_purge(struct store *s, struct store_write *w, struct object *o, struct work *x)
{
    struct layout l;

    write_rollback(s, w, o, x);
    object_read(o, &l);
    write_clear(s, w, &l, 0, STORE_BLOCKS_MAX);
    object_write(s, o, &l);
    dedup_drop_above(s, o, 0, true);
    o->gone = true;
    o->full_needed = true;
    o->version = 0;
    o->deleted = true;
}

/* Whoever asks again was not answered: its request counts as never seen. */
static void write_undo(struct store *s, struct store_write *w, struct object *o, struct work *x)
{
    write_rollback(s, w, o, x);
    if (!MUTANT(store_rollback_keeps))
        dedup_drop_version(s, o, w->version);
    if (o->version == 0 && dedups_applied(x) == 0) /* it was never more than prepared */
        write_purge(s, w, o, x);
}

static void write_step(struct store *s, struct store_write *w, struct object *o, struct work *x)
{
    if (w->kind == STORE_PREPARE)
        write_prepare(s, w, o, x);
    else if (w->is_void)
        return;
    else if (w->kind == STORE_COMMIT)
        write_commit(s, w, o, x);
    else
        write_undo(s, w, o, x);
}

/* False: it is no write of one block, or the map needs other runs for it. */
static bool write_move_block(struct store *s, struct store_write *w, struct object *o)
{
    const struct room *room = w->room;

    if (w->kind != STORE_WRITE || w->blocks != 1)
        return false;
    const struct map_block before = object_move_block(
        s, o, w->offset / STORE_BLOCK,
        (struct map_block){slot_run_first(room->slots[0]), w->crcs[0], room->crcs2[0]});
    if (before.slot == 0)
        return false;
    write_free_slot(s, w, w->offset / STORE_BLOCK, before);
    write_sum_slot(s, w, 0, w->offset / STORE_BLOCK, slot_run_first(room->slots[0]));
    return true;
}

static void write_map_anew(struct store *s, struct store_write *w, struct object *o)
{
    struct layout l;

    object_read(o, &l);
    switch (w->kind) {
    case STORE_WRITE:
        write_place_data(s, w, &l, w->offset / STORE_BLOCK);
        break;
    case STORE_COVER:
        write_place_zeros(s, w, &l);
        break;
    case STORE_ZERO:
        write_clear(s, w, &l, w->offset / STORE_BLOCK, w->len / STORE_BLOCK);
        break;
    case STORE_DELETE:
    case STORE_REPLACE:
        write_clear(s, w, &l, 0, STORE_BLOCKS_MAX);
        write_place_at(w, w->present, &l);
        break;
    case STORE_ADOPT:
        write_place_adopted(s, w, &l);
        break;
    case STORE_DEDUP:
    case STORE_PURGE:
    case STORE_PREPARE:
    case STORE_COMMIT:
    case STORE_ROLLBACK:
        never("changes no blocks of what is");
    }
    object_write(s, o, &l);
}

static void write_change_blocks(struct store *s, struct store_write *w, struct object *o)
{
    if (!write_move_block(s, w, o))
        write_map_anew(s, w, o);
    o->version = w->version;
    o->deleted = w->kind == STORE_DELETE || (w->kind == STORE_REPLACE && w->deleted);
}

static void write_change_object(struct store *s, struct store_write *w, struct object *o,
                                struct work *x)
{
    bool was_gone = o->gone || o->trimmed;

    if (w->kind == STORE_PURGE) {
        write_purge(s, w, o, x);
        return;
    }
    if (was_gone && w->is_void) { /* it stays away: the record says so once more */
        if (o->trimmed)
            object_forget(o);
        return;
    }
    o->gone = false;
    o->trimmed = false;
    o->full_needed =
        o->full_needed || was_gone || w->kind == STORE_REPLACE || w->kind == STORE_ADOPT;
    if (w->kind == STORE_REPLACE)
        write_rollback(s, w, o, x);
    if (w->kind == STORE_REPLACE || w->kind == STORE_PREPARE)
        o->shard = w->shard & 0x1fu;
    if (write_is_step(w))
        write_step(s, w, o, x);
    else if (w->kind != STORE_DEDUP)
        write_change_blocks(s, w, o);
    if (w->kind == STORE_REPLACE)
        dedup_drop_above(s, o, w->dedup_above, false);
    if (!o->gone)
        write_add_dedups(s, w, o);
}

/* ---- Data to the device ---- */

/* The next run of slots of the first write that waits, if it goes on where `t` ends. */
static bool transfer_add_run(struct store *s, struct transfer *t, uint64_t *end)
{
    struct store_write *w = container_of(s->unsent.next, struct store_write, flush_link);
    struct slot_run run = ((const struct room *)w->room)->slots[w->slots_next];

    if (t->writes_count > 0 && (slot_run_first(run) != *end || w->fua || t->writes[0]->fua))
        return false;
    while (write_covers(w, w->data_next))
        w->data_next++;
    t->writes[t->writes_count] = w;
    t->parts[t->writes_count] = (struct iovec){
        .iov_base = (uint8_t *)(uintptr_t)w->data + (size_t)w->data_next * STORE_BLOCK,
        .iov_len = (size_t)slot_run_count(run) * STORE_BLOCK,
    };
    t->writes_count++;
    *end = slot_run_first(run) + slot_run_count(run);
    w->data_ops++;
    w->data_next += slot_run_count(run);
    w->slots_next++;
    if (w->slots_next == w->slots_count)
        list_remove(&w->flush_link);
    s->counters.blocks_total += slot_run_count(run);
    return true;
}

/*
 * All that came in this turn, in order. What lies in a row on the device goes as one write;
 * but what is durable by itself goes alone.
 */
void writes_submit(struct store *s)
{
    struct transfer *t;

    while (!list_empty(&s->unsent) && s->transfers_writing < STORE_TRANSFERS_WRITING &&
           (t = transfer_get(s, DEVICE_WRITES)) != NULL) {
        const struct store_write *w = container_of(s->unsent.next, struct store_write, flush_link);
        uint64_t first = slot_run_first(((const struct room *)w->room)->slots[w->slots_next]);
        uint64_t end = first;

        while (t->writes_count < STORE_GATHER && !list_empty(&s->unsent) &&
               transfer_add_run(s, t, &end))
            ;
        s->transfers_writing++;
        s->counters.data_transfers_total++;
        loop_op_init(&t->op, transfer_write_done);
        device_write(s, &t->op, t->parts, t->writes_count, first, w->fua);
    }
}

/* A completion: all data of `w` is on the device, and durable with the next flush. */
void write_data_done(struct store_write *w)
{
    struct store *s = w->store;
    struct record *record = w->record;

    w->data_written = true;
    list_remove(&w->data_link);
    if (record != NULL)
        record->unwritten--;
    if (!w->fua && !MUTANT(store_no_flush)) {
        list_push(&s->written, &w->flush_link);
        return;
    }
    w->data_durable = true;
    if (record != NULL)
        record_write_durable(record);
}

/* What comes with a full record of its own, or on top of one in flight, adds nothing to what a
 * restart may find below it. */
static void write_count_dedups(const struct store_write *w, struct work *x)
{
    if (w->kind != STORE_REPLACE && w->kind != STORE_PURGE)
        x->next_dedups += write_dedups(w);
    else if (x->next_dedups < dedups_applied(x)) /* it falls when the record is composed */
        x->next_dedups = dedups_applied(x);
    if (x->ring_dedups < x->next_dedups)
        x->ring_dedups = x->next_dedups;
}

/* Brings an object that has work from the tree into the ring (T1). */
static inline void write_take(struct store *s, struct object *o)
{
    if (o->state == OBJECT_RING)
        return;
    object_work(s, o)->base = object_copy(s, o);
    changes_take(s, o);
}

static inline void write_take_room(struct store *s, struct store_write *w, const struct object *o,
                                   const struct work *x)
{
    struct room *room = w->room = pool_get(&s->rooms_pool);

    room->seed = sums_object_seed(&o->id);
    room->is_linked = x->is_linked;
    room->crcs2 = (uint32_t *)(room->slots + w->data_blocks);
    room->freed = room->slots + w->data_blocks + (w->blocks + 1) / 2;
}

/* Before the index changes … */
static inline void write_enter(struct store *s, struct store_write *w, struct object *o,
                               struct work *x)
{
    list_push(&s->writes, &w->link);
    s->writes_count++;
    s->queued_count++;
    write_take_room(s, w, o, x);
    w->queued_bytes = write_record_bytes(s, w, o, x);
    s->queued_bytes += w->queued_bytes;
    s->writing_blocks += w->data_blocks;
    s->checkpoint.futile = 0;
    s->budget.trickle -= s->budget.trickle > 0;
    write_take(s, o);
    if (w->kind == STORE_ADOPT && !MUTANT(store_share_paged_source_stays))
        write_take(s, adopt_source(w));
}

/* … and after. */
static inline void write_queue(struct store *s, struct store_write *w, struct object *o,
                               struct work *x)
{
    write_count_dedups(w, x);
    object_account(s, o);
    list_push(&x->waiting, &w->object_link);
    x->steps_waiting += write_is_step(w) && !w->is_void;
    list_push(&s->queue, &w->queue_link);
    w->fua = s->sync == SYNC_FUA && s->writes_count <= STORE_FUA_WRITES;
    if (w->data_blocks > 0) {
        list_push(&x->writing, &w->data_link);
        list_push(&s->unsent, &w->flush_link);
    } else {
        w->data_written = true;
        w->data_durable = true;
    }
    write_move(w, WRITE_APPLIED);
}

static void write_apply(struct store *s, struct store_write *w, struct object *o, struct work *x)
{
    write_enter(s, w, o, x);
    write_take_slots(s, w);
    write_compute_crcs2(w);
    write_change_object(s, w, o, x);
    write_queue(s, w, o, x);
}

/* ---- Starting ---- */

static void write_check(const struct store_write *w)
{
    check(w->done != NULL && w->kind >= STORE_WRITE && w->kind <= STORE_ADOPT);
    if (w->kind == STORE_WRITE || w->kind == STORE_ZERO || w->kind == STORE_COVER ||
        w->kind == STORE_PREPARE) {
        check(w->len > 0 || w->kind == STORE_PREPARE);
        check(w->len % STORE_BLOCK == 0 && w->offset % STORE_BLOCK == 0);
        check(w->offset <= STORE_OBJECT_MAX && w->len <= STORE_OBJECT_MAX - w->offset);
        check(w->dedups_count == 0);
    } else if (w->kind != STORE_DELETE) {
        check(w->client == 0);
    }
    check(w->kind != STORE_PREPARE || !w->deleted || w->len == 0);
    check(w->kind != STORE_PREPARE || !w->covers || w->shard != 0);
    check(w->shard <= STORE_SHARD_MAX);
    check(!write_is_step(w) || w->version > 0);
    check(w->kind != STORE_REPLACE || !w->deleted || w->blocks == 0);
}

static void write_init(struct store *s, struct store_write *w)
{
    w->state = WRITE_NEW;
    w->result = 0;
    w->store = s;
    w->object = NULL;
    w->record = NULL;
    list_init(&w->link);
    list_init(&w->object_link);
    list_init(&w->queue_link);
    list_init(&w->data_link);
    list_init(&w->flush_link);
    write_count_blocks(w);
    w->data_next = 0;
    w->data_ops = 0;
    w->queued_bytes = 0;
    w->room = NULL;
    w->slots_count = 0;
    w->slots_next = 0;
    w->freed_count = 0;
    w->is_void = false;
    w->is_move = false;
    w->data_written = false;
    w->data_durable = false;
}

static bool write_shows_early(const struct store_write *w)
{
    return !write_is_step(w) && w->kind != STORE_DEDUP;
}

static void write_defer(struct store *s, struct store_write *w, struct object *o, struct work *x)
{
    write_move(w, WRITE_DEFERRED);
    x->deferred++;
    x->deferred_plain += w->kind == STORE_WRITE;
    x->deferred_states += write_shows_early(w);
    s->promised_slots += w->promised_slots;
    s->promised_bytes += w->promised_bytes;
    x->promised_dedups += w->dedups_count;
    if (!write_is_step(w)) {
        bool purged = w->kind == STORE_PURGE;
        x->gone_visible = purged;
        if (w->kind != STORE_DEDUP) {
            x->version_visible = purged ? 0 : w->version;
            x->deleted_visible =
                purged || w->kind == STORE_DELETE || (w->kind == STORE_REPLACE && w->deleted);
        }
    }
    write_promise_dedup(s, w, o);
    object_account_retained(s, o, x);
    s->counters.throttled_total += s->budget.is_throttled;
    list_push(&s->deferred, &w->link);
}

/* Apart from space in the ring. */
static inline bool write_lacks_resources(const struct store *s, const struct store_write *w)
{
    return s->writes_count == STORE_WRITES_MAX || slots_for_data(&s->slots) < w->data_blocks ||
           (s->budget.is_throttled && s->budget.trickle == 0) || !list_empty(&s->notes.urgent) ||
           s->deferred_blocked || s->writing_blocks + w->data_blocks > BUDGET_WRITING_BLOCKS;
}

static bool write_must_wait(struct store *s, const struct store_write *w, const struct object *o,
                            const struct work *x)
{
    bool after = x->deferred > 0 && !MUTANT(store_overtake);

    if (x->is_linked && !MUTANT(store_share_overtake)) /* S17 */
        after = after || share_has_queued(s, o) || share_has_deferred(s, o);
    return after || write_lacks_resources(s, w) || !write_has_ring_room(s, w, o, x) ||
           (w->data_blocks > 0 && !list_empty(&s->deferred));
}

/* Its done() comes at the end of the step. */
void write_finish(struct store *s, struct store_write *w, int result)
{
    if (w->room != NULL)
        pool_put(&s->rooms_pool, w->room);
    w->room = NULL;
    w->result = result;
    write_move(w, WRITE_FINISHED);
    list_push(&s->finished, &w->link);
}

static void adopt_link(struct store *s, const struct store_write *w, struct object *o)
{
    struct object *source = adopt_source(w);

    if (source == NULL)
        source = object_load(s, cache_find(s, &(struct store_id){w->from, w->id.object}), w->pg);
    share_link(s, source);
    share_link(s, o);
}

static void write_begin(struct store *s, struct store_write *w)
{
    int result = s->may_miss ? cache_admit(s, w) : 0;
    struct object *o = object_find(s, &w->id);

    write_init(s, w);
    write_check(w);
    s->counters.writes_total++;

    if (result == 0 && w->kind == STORE_ADOPT)
        result = adopt_admit(s, w);
    const struct object *found = o == NULL && s->may_miss ? cache_find(s, &w->id) : o;
    if (result == 0)
        result = write_admit(s, w, found);
    if (result != 0 || (found == NULL && (w->kind == STORE_COMMIT || w->kind == STORE_ROLLBACK))) {
        write_finish(s, w, result == 0 && w->kind == STORE_COMMIT ? -ENOENT : result);
        return;
    }
    if (o == NULL)
        o = found != NULL ? object_load(s, found, w->pg) : object_get(s, &w->id, w->pg);
    struct work *x = object_work_make(s, o);
    if (w->kind == STORE_ADOPT)
        adopt_link(s, w, o);
    bool wait = write_must_wait(s, w, o, x);
    result = wait ? 0 : write_order(w, o, x);
    if (result != 0) {
        object_rest(s, o);
        write_finish(s, w, result);
        return;
    }
    object_set_pg(s, o, w->pg);
    w->object = o;
    if (wait)
        write_defer(s, w, o, x);
    else
        write_apply(s, w, o, x);
}

void store_write_start(struct store *s, struct store_write *w)
{
    write_begin(s, w);
    if (w->state == WRITE_APPLIED)
        store_wake_submit(s);
    else
        store_wake(s);
}

/* To the log it is a copy, whose data is written and waits for a flush. */
bool write_relocate(struct store *s, struct store_write *w, const struct object *found,
                    const struct layout *to)
{
    struct object *o = object_find(s, &found->id);

    if (o == NULL)
        o = object_load(s, found, object_pg(s, found));
    struct work *x = object_work_make(s, o);
    struct layout l;

    check(object_is_at_rest(s, o));
    *w = (struct store_write){.kind = STORE_REPLACE, .id = o->id, .done = w->done};
    write_init(s, w);
    if (write_must_wait(s, w, o, x)) {
        object_rest(s, o);
        return false;
    }
    w->object = o;
    write_enter(s, w, o, x);
    w->is_move = true;
    object_read(o, &l);
    for (uint32_t b = 0; b < to->count; b++) {
        if (to->slots[b] != 0 || MUTANT(store_move_frees_unmoved))
            write_free_block(s, w, &l, b);
        if (to->slots[b] == 0)
            continue;
        check(slot_is_real(to->slots[b]) && slot_is_real(layout_slot(&l, b)));
        l.slots[b] = to->slots[b];
        bitmap_set(w->present, b, 1);
    }
    sums_add_layout(&s->sums, &o->id, to);
    object_write(s, o, &l);
    o->full_needed = true;
    write_queue(s, w, o, x);
    w->fua = MUTANT(store_move_unflushed);
    w->data_durable = false;
    write_data_done(w);
    return true;
}

/* Its turn has come, or it is refused. */
static void write_undefer(struct store *s, struct store_write *w, struct object *o, struct work *x,
                          int refusal)
{
    list_remove(&w->link);
    x->deferred--;
    x->deferred_plain -= w->kind == STORE_WRITE;
    x->deferred_states -= write_shows_early(w);
    s->promised_slots -= w->promised_slots;
    s->promised_bytes -= w->promised_bytes;
    x->promised_dedups -= w->dedups_count;
    int result = refusal != 0 ? refusal : write_order(w, o, x);
    if (result == 0) {
        write_apply(s, w, o, x);
        return;
    }
    if (w->client != 0)
        dedup_undo(s, o, w->client, w->seq);
    object_account(s, o);
    object_rest(s, o);
    write_finish(s, w, result);
}

/* Objects that turned out to be stranded fill the ring. Later writes of the object go too, since they build on this one. */
static void writes_refuse_deferred(struct store *s, struct object *o, struct work *x)
{
    struct list *l = s->deferred.next;

    for (uint32_t left = x->deferred; left > 0;) {
        struct store_write *w = container_of(l, struct store_write, link);
        l = l->next;
        if (w->object != o)
            continue;
        left--;
        write_undefer(s, w, o, x, -ENOSPC);
    }
}

/* In order; each finds its slots once those that wait have returned, and its room in the ring once
 * a checkpoint has made some. */
void writes_run_deferred(struct store *s)
{
    s->deferred_blocked = false;
    while (!list_empty(&s->deferred)) {
        struct store_write *w = container_of(s->deferred.next, struct store_write, link);
        struct object *o = w->object;
        struct work *x = object_work(s, o);
        const bool lacks = write_lacks_resources(s, w);
        /* Even if it lacks slots: they return by a block of the log, which may need a checkpoint. */
        const bool has_room = write_has_ring_room(s, w, o, x);
        if (!has_room && checkpoint_is_futile(s)) {
            writes_refuse_deferred(s, o, x);
            continue;
        }
        s->deferred_blocked = !has_room;
        if (lacks || !has_room)
            return;
        /* S17. The other layer's deferred writes stand behind this one, and the batch with its record wakes the store. */
        if (x->is_linked && share_has_queued(s, o) && !MUTANT(store_share_deferred_overtake))
            return;
        write_undefer(s, w, o, x, 0);
    }
}

/* ---- Finishing ---- */

static void write_fail(struct store *s, struct store_write *w)
{
    list_remove(&w->link);
    list_remove(&w->object_link);
    list_remove(&w->queue_link);
    list_remove(&w->data_link);
    list_remove(&w->flush_link);
    write_finish(s, w, -EIO);
}

/* Whose data the device still holds must wait for it. */
void writes_fail_all(struct store *s)
{
    struct list *lists[] = {&s->writes, &s->deferred};

    for (uint32_t i = 0; i < COUNT_OF(lists); i++) {
        for (struct list *l = lists[i]->next, *next; l != lists[i]; l = next) {
            struct store_write *w = container_of(l, struct store_write, link);
            next = l->next;
            if (w->data_ops == 0)
                write_fail(s, w);
        }
    }
}

/* done() may start further writes, those refused at once included: they come with the next step. */
void writes_finish(struct store *s)
{
    struct list ready;

    list_init(&ready);
    while (!list_empty(&s->finished))
        list_push(&ready, list_pop(&s->finished));
    while (!list_empty(&ready)) {
        struct store_write *w = container_of(list_pop(&ready), struct store_write, link);
        w->done(w);
    }
}
