#include <string.h>

#include "store/index/lookup.h"
#include "store/index/share.h"
#include "store/paged/geometry.h"

/*
 * Turns changes of the index into ring blocks. An object gets one record per batch, with everything
 * that was written to it since its last one. A block is sealed with its batch and never written
 * again (S9).
 *
 * Order matters: the mark and the tail of a batch are taken before its records are numbered, so
 * that no block speaks about itself.
 */
enum {
    COMPOSE_PIECE_MIN = 128, /* less room than this at the end of a block stays empty */
    PUBLISH_BLOCKS = 4,      /* those of T6 and T7, and their parity */
    /* While a parity run is due, a batch of this size takes no more writes. Usual records leave space for the run. */
    BLOCKS_BEFORE_RUN = STORE_BATCH_BLOCKS - PARITY_RUN - 2,
};

struct composer {
    struct store *s;
    struct batch *b;
    uint8_t *block;         /* the last one of the batch, open; NULL before the first */
    struct block_head head; /* … its header: what the pieces fill in */
    uint64_t blocks_max;
    uint64_t bytes, copied; /* of records so far; of them, copies by cleaning */
    uint32_t flags;         /* of its blocks */
};

/* ---- Blocks ---- */

/* Adds what every block says of the store. */
static void compose_seal(struct store *s, uint8_t *block, struct block_head *h)
{
    h->nonce = ring_nonce(&s->super);
    h->boot = s->super.boot;
    h->prev_crc = s->head_crc;
    h->scrub_at = s->scrub_at;
    h->scrub_since = s->scrub_since;
    h->cut = s->checkpoint.cut;
    h->published = s->checkpoint.published;
    h->checkpoint = s->checkpoint.address;
    parity_seal(&s->parity, block, h);
    s->head_crc = h->crc;
}

static void composer_close_block(struct composer *c)
{
    struct block_head *h = &c->head;

    if (c->block == NULL)
        return;
    h->seq = c->b->first + c->b->count - 1;
    h->mark = c->b->mark;
    h->tail = c->b->tail;
    h->durable = c->b->durable;
    compose_seal(c->s, c->block, h);
    c->block = NULL;
}

static void composer_open_block(struct composer *c)
{
    if (c->flags == BLOCK_COPIES)
        c->head.flags |= BLOCK_CONTINUES;
    composer_close_block(c);
    check(c->b->count < STORE_BATCH_BLOCKS);
    c->block = c->b->buf + (size_t)c->b->count * STORE_BLOCK;
    c->b->count++;
    c->head = (struct block_head){.flags = c->flags};
}

/* What fits into the rest of the open block. */
static uint32_t composer_room(const struct composer *c)
{
    uint32_t free = c->block == NULL ? 0 : PAGED_BLOCK_PAYLOAD - c->head.used;

    return free < PIECE_HEADER + PIECE_ALIGN ? 0 : free - PIECE_HEADER;
}

/* Blocks to be opened for a record of `len` bytes. */
static uint32_t composer_new_blocks(const struct composer *c, uint32_t len)
{
    uint32_t room = composer_room(c);

    if (len <= room)
        return 0;
    if (room >= COMPOSE_PIECE_MIN)
        len -= room;
    return (len - 1) / PAGED_BLOCK_ROOM + 1;
}

static bool composer_fits(const struct composer *c, uint32_t len)
{
    uint64_t blocks = c->b->count + composer_new_blocks(c, len);

    return blocks < STORE_BATCH_BLOCKS && blocks <= c->blocks_max;
}

/* Returns the block its first piece lies in. */
static uint64_t composer_put(struct composer *c, uint64_t seq, const uint8_t *record, uint32_t len)
{
    uint64_t first = 0;

    for (uint32_t at = 0; at < len;) {
        uint32_t room = composer_room(c);
        if (room < len - at && room < COMPOSE_PIECE_MIN) {
            composer_open_block(c);
            room = composer_room(c);
        }
        struct piece p = {
            .seq = seq,
            .total = len,
            .offset = at,
            .len = len - at < room ? len - at : room,
            .bytes = record + at,
        };
        piece_put(c->block, &c->head, &p);
        if (at == 0)
            first = c->b->first + c->b->count - 1;
        at += p.len;
    }
    return first;
}

/* ---- One record, from the object and the writes that wait for it ---- */

/*
 * `touched`: the blocks that waiting writes changed, in the current and in the prepared version.
 * All others are durable if no record of the object is in flight.
 */
struct draft {
    struct record_head head;
    struct record_prepared prepared;
    uint64_t touched[STORE_BLOCKS_MAX / 64], touched_prepared[STORE_BLOCKS_MAX / 64];
    bool settled, settled_all;
    bool at_rest;              /* a copy of an object that nothing waits for: `is` is not needed */
    struct layout is, changes; /* where they lie; the prepared part where there is one */
    const uint64_t *named;     /* … and what it changes */
};

static void touched_join(struct draft *d)
{
    for (uint32_t i = 0; i < COUNT_OF(d->touched); i++) {
        d->touched[i] |= d->touched_prepared[i];
        d->touched_prepared[i] = 0;
    }
}

static void draft_add_prepare(struct draft *d, const struct store_write *w)
{
    if (d->prepared.version == w->version)
        memset(d->touched_prepared, 0, sizeof(d->touched_prepared));
    else
        touched_join(d); /* it commits what was prepared before */
    d->prepared.version = w->version;
    bitmap_set(d->touched_prepared, w->offset / STORE_BLOCK, w->len / STORE_BLOCK);
}

static void draft_add_write(struct draft *d, const struct store_write *w)
{
    switch (w->kind) {
    case STORE_WRITE:
    case STORE_ZERO:
    case STORE_COVER:
        bitmap_set(d->touched, w->offset / STORE_BLOCK, w->len / STORE_BLOCK);
        break;
    case STORE_REPLACE:
        for (uint32_t i = 0; i < COUNT_OF(d->touched); i++) /* unmoved blocks stay settled (S21) */
            d->touched[i] |=
                w->is_move && !MUTANT(store_move_unsettles) ? w->present[i] : UINT64_MAX;
        break;
    case STORE_DELETE:
    case STORE_PURGE:
        memset(d->touched, 0, sizeof(d->touched));
        d->head.flags |= RECORD_CLEAR;
        break;
    case STORE_PREPARE:
        draft_add_prepare(d, w);
        break;
    case STORE_COMMIT:
        if (!w->is_void)
            touched_join(d);
        break;
    case STORE_ROLLBACK:
    case STORE_DEDUP:
    case STORE_ADOPT: /* its data is durable already (S16) */
        break;
    }
    if (w->kind != STORE_DEDUP && !w->is_void)
        d->head.flags &= ~(uint32_t)RECORD_KEEP;
    d->head.dedups_count += write_dedups(w);
}

/* A delta of one step (DESIGN.md section 9): the write says it all. */
static void draft_step(struct draft *d, const struct work *x, const struct store_write *w)
{
    d->head.version = w->version;
    switch (w->kind) {
    case STORE_PREPARE:
        d->head.flags = RECORD_PREPARE | (w->deleted ? RECORD_CLEAR | RECORD_DELETED : 0u);
        prepared_changes(x->prepared, &d->is);
        memcpy(d->touched, d->touched_prepared, sizeof(d->touched));
        return;
    case STORE_COMMIT:
        d->head.flags = MUTANT(store_commit_unsaid) ? RECORD_KEEP : RECORD_COMMIT;
        break;
    case STORE_ROLLBACK:
        d->head.flags = RECORD_ROLLBACK;
        break;
    case STORE_WRITE:
    case STORE_ZERO:
    case STORE_COVER:
    case STORE_DELETE:
    case STORE_REPLACE:
    case STORE_DEDUP:
    case STORE_PURGE:
    case STORE_ADOPT:
        never("no step");
    }
    memset(d->touched, 0, sizeof(d->touched));
}

/* A delta names what is touched, and needs to know no more. */
static void draft_delta(struct draft *d, const struct object *o)
{
    uint32_t first = bitmap_next(d->touched, 0), end = bitmap_end(d->touched);

    d->is.count = end;
    if (first < end)
        map_read(o->map, o->runs, first, end - first, d->is.slots + first, d->is.crcs + first,
                 d->is.crcs2 + first);
    if (o->deleted && (d->head.flags & RECORD_KEEP) == 0)
        d->head.flags |= RECORD_DELETED;
}

static void draft_full(struct draft *d, const struct object *o, const struct work *x)
{
    if (!d->at_rest)
        object_read(o, &d->is);
    d->head.kind = RECORD_FULL;
    d->head.flags = o->deleted && !MUTANT(store_lose_tombstone) ? RECORD_DELETED : 0;
    d->head.dedups_count = dedups_applied(x);
    if (x->prepared == NULL || MUTANT(store_lose_prepared))
        return;
    d->head.flags |= RECORD_BOTH;
    d->prepared = (struct record_prepared){
        .version = x->prepared->version,
        .clear = x->prepared->clear,
        .deleted = x->prepared->deleted,
    };
    prepared_changes(x->prepared, &d->changes);
}

static bool draft_is_too_long(const struct work *x)
{
    return x->next_dedups > RECORD_DEDUPS_MAX && !MUTANT(store_dedups_grow);
}

/*
 * Decides which kind of record the waiting writes make, and what it must name. Steps that do not
 * come alone make a full record. Dedup records that a floor has dropped from memory are still in
 * the ring, so a full record must come before a restart could find more of them than a record
 * holds. The first record after a cut is a full one, too (T3).
 */
static void draft_init(struct draft *d, const struct store *s, const struct object *o,
                       const struct work *x, bool copy)
{
    bool alone = x->waiting.next->next == &x->waiting;

    d->settled = list_empty(&x->records) && !MUTANT(store_unsettled);
    d->settled_all = MUTANT(store_settled_all);
    d->at_rest = copy && d->settled && list_empty(&x->waiting) && x->prepared == NULL;
    memset(d->touched, 0, sizeof(d->touched));
    memset(d->touched_prepared, 0, sizeof(d->touched_prepared));
    d->prepared = (struct record_prepared){0};
    d->head = (struct record_head){
        .kind = RECORD_DELTA,
        .flags = RECORD_KEEP,
        .has_crcs2 =
            map_has_crcs2(o->map) || (x->prepared != NULL && map_has_crcs2(x->prepared->map)),
        .id = o->id,
        .pg = object_pg(s, o),
        .shard = (uint8_t)o->shard,
        .version = o->version,
    };
    d->is.count = 0;
    list_for_each (l, &x->waiting)
        draft_add_write(d, container_of(l, struct store_write, object_link));
    if (o->gone) {
        d->head.kind = RECORD_PURGE;
        d->head.flags = 0;
        d->head.version = 0;
        d->head.dedups_count = 0;
    } else if (o->full_needed || copy || draft_is_too_long(x) ||
               (object_precedes_cut(s, o) && !MUTANT(store_paged_freeze_written)) ||
               (x->steps_waiting > 0 && !alone)) {
        draft_full(d, o, x);
    } else if (x->steps_waiting > 0) {
        draft_step(d, x, container_of(x->waiting.next, struct store_write, object_link));
    } else {
        draft_delta(d, o);
    }
}

/* Is `block` named by the record? With `settled` as the run has it. */
static bool draft_names(const struct draft *d, bool prepared, uint32_t block, bool *settled)
{
    const struct layout *l = prepared ? &d->changes : &d->is;
    bool touched = bitmap_has(prepared ? d->touched_prepared : d->touched, block);

    *settled = ((d->settled && !touched) || d->settled_all) && layout_slot(l, block) != 0;
    if (prepared)
        return bitmap_has(d->named, block);
    switch (d->head.kind) {
    case RECORD_FULL:
        return layout_slot(l, block) != 0;
    case RECORD_DELTA:
        return touched && (layout_slot(l, block) != 0 || (d->head.flags & RECORD_CLEAR) == 0);
    case RECORD_PURGE:
    case RECORD_TAKE:
    case RECORD_STABLE:
    case RECORD_LOST:
    case RECORD_DROPS:
        break;
    }
    return false;
}

/* The longest run from `first` on, below `end`; false: `first` is not named. */
static bool draft_run(const struct draft *d, bool prepared, uint32_t first, uint32_t end,
                      struct record_run *run)
{
    const struct layout *l = prepared ? &d->changes : &d->is;
    uint64_t slot = layout_slot(l, first), step = slot_step(slot);
    bool settled;

    if (!draft_names(d, prepared, first, &settled))
        return false;
    *run = (struct record_run){first, 1, slot, settled, prepared};
    for (uint32_t b = first + 1; b < end; b++, run->count++) {
        slot += step;
        if (!draft_names(d, prepared, b, &settled) || layout_slot(l, b) != slot ||
            settled != run->settled)
            break;
    }
    run->settled = run->settled || run->slot == SLOT_ZEROS;
    return true;
}

static void draft_write_runs(struct draft *d, bool prepared, uint8_t *buf)
{
    bool is_full = !prepared && d->head.kind == RECORD_FULL;
    const uint64_t *named = prepared ? d->named : d->touched;
    uint32_t end = is_full ? d->is.count : bitmap_end(named);
    struct record_run run;

    for (uint32_t b = is_full ? 0 : bitmap_next(named, 0); b < end;) {
        if (!draft_run(d, prepared, b, end, &run)) {
            b = is_full ? b + 1 : bitmap_next(named, b + 1);
            continue;
        }
        record_run_put(buf, d->head.runs_count++, &run);
        d->head.crcs_count += run.slot != 0 ? run.count : 0;
        b += run.count;
    }
}

/* TAKEs and most copies: all blocks are settled, and their runs are those of the map. */
static void record_put_map(uint8_t *buf, struct record_head *h, const struct object *o)
{
    h->runs_count = o->runs;
    h->crcs_count = o->blocks;
    for (uint32_t i = 0; i < o->runs; i++) {
        struct map_run run = map_run(o->map, i);
        record_run_put(buf, i, &(struct record_run){run.first, run.count, run.slot, true, false});
    }
    if (o->map == NULL)
        return;
    const uint32_t *from = map_checksums(o->map, o->runs);
    const size_t size = (size_t)o->blocks * RECORD_CRC;
    const bool has_crcs2 = h->has_crcs2;
    uint8_t *crcs = buf + record_crcs_at(h), *crcs2 = buf + record_crcs2_at(h);

    check(has_crcs2 == map_has_crcs2(o->map));
    for (size_t at = 0; at < size; at += RECORD_CRC) {
        put_u32(crcs + at, *from++);
        if (has_crcs2)
            put_u32(crcs2 + at, *from++);
    }
}

static void draft_write_crcs(const struct draft *d, uint8_t *buf)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < d->head.runs_count; i++) {
        struct record_run run;
        record_run_get(buf, i, &run);
        const struct layout *l = run.prepared ? &d->changes : &d->is;
        for (uint32_t k = 0; run.slot != 0 && k < run.count; k++, n++) {
            record_crc_put(buf, &d->head, n, l->crcs[run.first + k]);
            record_crc2_put(buf, &d->head, n, l->crcs2[run.first + k]);
        }
    }
    check(n == d->head.crcs_count);
}

static void draft_write_dedup(const struct draft *d, struct store *s, uint32_t i, uint64_t client,
                              uint64_t seq, uint64_t version)
{
    struct store_dedup dedup = {client, seq, version};

    record_dedup_put(s->scratch, &d->head, i, &dedup);
    record_floor_put(s->scratch, &d->head, i, dedup_floor_of(s, d->head.pg, client, seq));
}

static void draft_write_dedups(const struct draft *d, struct store *s, const struct work *x)
{
    uint32_t n = 0;

    if (d->head.kind == RECORD_FULL) {
        list_for_each (l, &x->dedups) {
            const struct dedup *o = container_of(l, struct dedup, in_object);
            if (!o->deferred)
                draft_write_dedup(d, s, n++, o->client->id, o->seq, o->version);
        }
    } else if (d->head.kind == RECORD_DELTA) {
        list_for_each (l, &x->waiting) {
            const struct store_write *w = container_of(l, struct store_write, object_link);
            if (w->client != 0)
                draft_write_dedup(d, s, n++, w->client, w->seq, w->version);
            for (uint32_t i = 0; i < w->dedups_count; i++)
                draft_write_dedup(d, s, n++, w->dedups[i].client, w->dedups[i].seq,
                                  w->dedups[i].version);
        }
    }
    check(n == d->head.dedups_count);
}

/* Into store.scratch; returns its length. Changes nothing else. */
static uint32_t draft_write(struct draft *d, struct store *s, const struct work *x)
{
    bool both = d->head.kind == RECORD_FULL && (d->head.flags & RECORD_BOTH) != 0;

    if (d->at_rest) {
        record_put_map(s->scratch, &d->head, x->object);
    } else {
        draft_write_runs(d, false, s->scratch);
        if (both) {
            d->named = x->prepared->touched;
            draft_write_runs(d, true, s->scratch);
        }
        draft_write_crcs(d, s->scratch);
    }
    draft_write_dedups(d, s, x);
    record_head_encode(s->scratch, &d->head);
    if (both)
        record_prepared_put(s->scratch, &d->head, &d->prepared);
    return record_length(&d->head);
}

/* ---- Its place in the books ---- */

static void record_take_writes(struct store *s, struct record *r, struct work *x)
{
    while (!list_empty(&x->waiting)) {
        struct list *l = list_pop(&x->waiting);
        struct store_write *w = container_of(l, struct store_write, object_link);
        const struct room *room = w->room;
        list_remove(&w->queue_link);
        list_push(&r->writes, &w->object_link);
        w->record = r;
        s->queued_bytes -= w->queued_bytes;
        s->queued_count--;
        r->unwritten += !w->data_written;
        r->undurable += !w->data_durable;
        for (uint32_t i = 0; i < w->freed_count; i++) {
            struct freed f = {r->seq, s->read_number, room->freed[i]};
            freed_push(&s->freed, &f);
        }
    }
    x->steps_waiting = 0;
}

/* Until it is acked, the one that is acked holds the tail (S6). */
static void object_has_new_full(struct store *s, struct object *o, struct work *x,
                                const struct record *r)
{
    uint64_t full = object_full(s, o);

    if (full != 0 && !heap_has(&x->held) && !MUTANT(store_full_in_flight))
        heap_insert(&s->held, &x->held, full);
    object_set_full(s, o, r->full ? r->first_block : 0);
}

static void object_has_full(struct store *s, struct object *o, struct work *x, uint32_t dedups)
{
    o->full_needed = false;
    x->next_blocks = object_blocks(s, o);
    x->next_dedups = dedups;
    if (x->ring_dedups < dedups)
        x->ring_dedups = dedups;
    object_account_ring(s, x);
}

static bool compose_take(struct composer *c, struct object *o, struct work *x);

/* The source of an ADOPT leaves the tree before the log names its slots (T16). False: it does not fit. */
static bool compose_source_take(struct composer *c, const struct object *o)
{
    for (struct object *other = NULL; (other = share_next(c->s, o, other)) != NULL;) {
        struct work *x = object_work(c->s, other);
        if (x->base != NULL && !compose_take(c, other, x))
            return false;
    }
    return true;
}

/* False: it does not fit, and nothing of this object has changed. */
static bool compose_record(struct composer *c, struct object *o, bool copy)
{
    struct store *s = c->s;
    struct work *x = object_work(s, o);
    struct draft d;

    if (x->is_linked && !list_empty(&x->waiting) && !compose_source_take(c, o))
        return false;
    draft_init(&d, s, o, x, copy);
    uint32_t len = draft_write(&d, s, x);
    if (!composer_fits(c, len) || s->records_pool.used == s->records_pool.count)
        return false;

    struct record *r = pool_get(&s->records_pool);
    *r = (struct record){.object = o, .seq = ++s->seq_last};
    r->full = d.head.kind == RECORD_FULL;
    r->purge = d.head.kind == RECORD_PURGE;
    r->first_block = composer_put(c, r->seq, s->scratch, len);
    c->bytes += len;
    r->last_block = c->b->first + c->b->count - 1;
    list_init(&r->in_flight);
    list_init(&r->in_undurable);
    list_init(&r->in_object);
    list_init(&r->writes);
    list_push(&s->records, &r->in_flight);
    list_push(&x->records, &r->in_object);
    record_take_writes(s, r, x);
    if (r->undurable > 0)
        list_push(&s->undurable, &r->in_undurable);
    list_remove(&x->in_wanted);
    if (r->full || r->purge)
        object_has_new_full(s, o, x, r);
    if (r->full)
        object_has_full(s, o, x, d.head.dedups_count);
    if (r->purge)
        x->next_blocks = x->next_dedups = 0;
    s->counters.cleaned_total += copy;
    s->head_records = r->last_block;
    return true;
}

/* ---- Records that no write waits for. A start drops none, so they need no struct record. ---- */

/* From store.scratch. Returns its first block. */
static uint64_t compose_scratch(struct composer *c, uint32_t len)
{
    const uint64_t first = composer_put(c, ++c->s->seq_last, c->s->scratch, len);

    c->bytes += len;
    c->s->head_records = c->b->first + c->b->count - 1;
    return first;
}

/* It carries the placement, which the published catalog may lack if the object was only frozen (T9). */
static bool compose_take(struct composer *c, struct object *o, struct work *x)
{
    struct store *s = c->s;
    struct record_head h = {
        .kind = MUTANT(store_paged_no_take) ? RECORD_FULL : RECORD_TAKE,
        .flags = x->base->deleted ? RECORD_DELETED : 0,
        .has_crcs2 = map_has_crcs2(x->base->map),
        .id = o->id,
        .pg = object_pg(s, o),
        .shard = (uint8_t)x->base->shard,
        .version = x->base->version,
    };

    check(list_empty(&x->records));
    record_put_map(s->scratch, &h, x->base);
    record_head_encode(s->scratch, &h);
    placement_put(s, &o->id, s->scratch + record_prepared_at(&h));
    if (!composer_fits(c, record_length(&h)))
        return false;
    changes_log_take(s, o, x->base, compose_scratch(c, record_length(&h)));
    object_copy_free(s, x->base);
    x->base = NULL;
    return true;
}

static bool compose_note(struct composer *c, struct note *n)
{
    if (!composer_fits(c, n->bytes_max))
        return false;
    list_remove(&n->in_waiting);
    const uint32_t len = n->encode(c->s, n, c->s->scratch);
    check(len > 0 && len <= n->bytes_max);
    const uint64_t first = compose_scratch(c, len);
    note_composed(c->s, n, first, c->s->head_records);
    return true;
}

/* ---- Batches ---- */

static void composer_begin(struct composer *c, struct store *s, struct batch *b)
{
    *c = (struct composer){.s = s, .b = b};
    b->first = s->head + 1;
    b->count = 0;
    b->mark = ring_mark(s);
    b->tail = ring_tail(s, b->first);
    b->durable = s->head_durable;
}

static uint64_t compose_free(const struct store *s, uint64_t reserve)
{
    const uint64_t kept = ring_used(s) + reserve;

    return kept < s->ring_limit ? s->ring_limit - kept : 0;
}

/* Blocks that ordinary records may fill in this batch. A cut waits for the queue, so where cleaning cannot
 * help, admission alone keeps the reserve. */
static uint64_t compose_room(const struct store *s)
{
    return compose_free(s, clean_may_hurry(s) ? clean_reserve(s->ring_bytes) : PUBLISH_BLOCKS);
}

/* Of a wanted object. False: it does not fit. */
static bool compose_copy(struct composer *c, struct object *o)
{
    const bool trimmed = o->trimmed, full_needed = o->full_needed;

    if (trimmed && MUTANT(store_trim_unsaid)) {
        list_remove(&object_work(c->s, o)->in_wanted);
        object_set_full(c->s, o, 0);
        return true;
    }
    if (trimmed)
        object_forget(o);
    if (compose_record(c, o, true))
        return true;
    if (trimmed) { /* nothing says yet that it is forgotten */
        o->trimmed = true;
        o->gone = false;
        o->full_needed = full_needed;
    }
    return false;
}

/* In haste, copies may use the space that is kept for them; clean.c argues that it is enough.
 * Otherwise they go along with ordinary records, and get no block or flush of their own. */
static void compose_copies(struct composer *c)
{
    struct store *s = c->s;
    const bool is_optional = !s->cleaning;

    if (s->checkpoint.cut != 0 || !clean_is_ready(s) || (!s->cleaning && list_empty(&s->queue)))
        return;
    c->blocks_max = s->cleaning ? compose_free(s, STORE_START_RESERVE) : compose_room(s);
    while (!list_empty(&s->wanted)) {
        struct object *o = container_of(s->wanted.next, struct work, in_wanted)->object;
        if (is_optional && !ring_admits(s, c->bytes + OBJECT_BYTES + object_bytes(s, o), 0, 0)) {
            clean_abandon(s);
        } else if (!compose_copy(c, o)) {
            s->copies_blocked = c->b->count == 0;
            return;
        }
    }
}

/* A batch of their own, which takes in no write: so a crash cannot waste the reserve (T9). */
static void compose_past_cut(struct composer *c)
{
    struct store *s = c->s;
    const uint64_t seq = s->seq_last;
    struct note *note;

    c->flags = MUTANT(store_paged_torn_copies_stay) ? 0 : BLOCK_COPIES;
    c->blocks_max = compose_free(s, PUBLISH_BLOCKS);
    while (!list_empty(&s->wanted)) {
        struct work *x = container_of(s->wanted.next, struct work, in_wanted);
        const uint32_t bytes = x->bytes_ring;
        if (!list_empty(&x->waiting))
            list_remove(&x->in_wanted);
        else if (compose_copy(c, x->object))
            checkpoint_copied(s, bytes);
        else
            break;
    }
    while ((note = notes_oldest(s, s->checkpoint.cut)) != NULL && compose_note(c, note))
        continue;
    budget_copied(s, c->b->count, s->seq_last - seq);
    s->checkpoint.has_copies = c->b->count == 0 && (!list_empty(&s->wanted) || note != NULL);
    if (c->b->count == 0)
        c->flags = 0;
}

static void compose_notes(struct composer *c, struct list *notes)
{
    struct store *s = c->s;

    while (!list_empty(notes) && !s->notes_blocked) {
        struct note *n = container_of(notes->next, struct note, in_waiting);
        s->notes_blocked = !ring_admits(s, c->bytes + n->bytes_max,
                                        n->is_kept && !n->is_counted ? n->bytes_max : 0, 0);
        c->blocks_max = compose_room(s);
        if (s->notes_blocked || !compose_note(c, n))
            return;
    }
}

/* The record of an ADOPT, or the first after a cut, is a full one. Its old blocks are only settled if nothing is in flight (S7). */
static bool compose_must_wait(const struct store *s, const struct object *o, const struct work *x)
{
    if (x->is_linked && !list_empty(&x->records) &&
        container_of(x->waiting.next, struct store_write, object_link)->kind == STORE_ADOPT &&
        !MUTANT(store_share_unsettled))
        return true;
    if (s->checkpoint.cut != 0)
        return !list_empty(&x->records) && object_precedes_cut(s, o);
    return !list_empty(&x->in_wanted);
}

static void compose_prefetch_next(const struct store *s, const struct store_write *w)
{
    if (w->queue_link.next == &s->queue)
        return;
    struct store_write *next = container_of(w->queue_link.next, struct store_write, queue_link);
    writes_prefetch(&next, 1);
}

/* Composes all but `leave` of the queued writes. Objects that cleaning wants wait for it: their
 * writes go with the copy. */
static void compose_queue(struct composer *c, uint32_t leave)
{
    struct store *s = c->s;
    struct list passed;

    list_init(&passed);
    while (!list_empty(&s->queue) && s->queued_count > leave) {
        struct store_write *w = container_of(s->queue.next, struct store_write, queue_link);
        struct object *o = w->object;
        struct work *x = object_work(s, o);
        compose_prefetch_next(s, w);
        if (c->b->count >= BLOCKS_BEFORE_RUN && ring_run_is_due(s))
            break;
        if (compose_must_wait(s, o, x)) {
            list_remove(&w->queue_link);
            list_push(&passed, &w->queue_link);
            continue;
        }
        c->blocks_max = compose_room(s);
        if ((x->base != NULL && !compose_take(c, o, x)) || !compose_record(c, o, false)) {
            s->queue_blocked = c->b->count == 0;
            break;
        }
    }
    while (!list_empty(&passed)) {
        struct list *l = passed.prev;
        list_remove(l);
        list_push_front(&s->queue, l);
    }
}

static struct batch *compose_free_batch(struct store *s)
{
    for (uint32_t i = 0; i < STORE_BATCHES; i++) {
        if (s->batches_all[i].state == BATCH_FREE)
            return &s->batches_all[i];
    }
    return NULL;
}

/*
 * Writes that came together because they were answered together would stay in step: all would wait
 * for the device, then for one flush, while the device has nothing to do. So the first half of them
 * becomes a batch of its own, and the other half is written during its flush.
 */
static uint32_t compose_leave(const struct store *s)
{
    bool in_step = list_empty(&s->batches) && s->queued_count >= STORE_SPLIT_WRITES;

    return in_step && s->sync != SYNC_NONE ? s->queued_count / 2 : 0;
}

/* What a mutant does (S9): the last block is written again, with more in it. It is the last one of
 * `b`, where that had `count` blocks from `first` on. */
static void composer_reopen(struct composer *c, uint64_t first, uint32_t count)
{
    struct store *s = c->s;

    if (count == 0 || first + count - 1 != s->head || list_empty(&s->queue) ||
        !list_empty(&s->batches))
        return;
    memmove(c->b->buf, c->b->buf + (size_t)(count - 1) * STORE_BLOCK, STORE_BLOCK);
    check(block_open(c->b->buf, ring_nonce(&s->super), &c->head) == 0);
    c->block = c->b->buf;
    c->b->first = s->head--;
    c->b->count = 1;
    c->b->durable = s->head;
    s->head_durable = s->head;
    s->head_crc = c->head.prev_crc;
}

/* Without space, the group goes on. */
static bool compose_ends_group(struct composer *c)
{
    struct store *s = c->s;
    const bool has_records = c->head.used > 0;

    if (s->parity.count <= c->b->count)
        ring_begin_group(s);
    return (!has_records || ring_run_is_due(s)) && ring_takes_run(s, c->b->count, has_records);
}

/* After the batch's last block is sealed. */
static void compose_parity(struct composer *c)
{
    struct store *s = c->s;

    if (!compose_ends_group(c))
        return;
    check(c->b->count + PARITY_RUN <= STORE_BATCH_BLOCKS);
    parity_end_group(&s->parity, c->b->buf + (size_t)c->b->count * STORE_BLOCK, &c->head);
    c->b->count += PARITY_RUN;
    s->head_crc = c->head.crc;
    if (s->copied_last)
        budget_copied(s, PARITY_RUN, 0);
}

/* True: a batch went to the device. */
static bool compose_batch(struct store *s, struct batch *b)
{
    struct composer c;
    uint64_t first = b->first;
    uint32_t count = b->count;

    if (s->geometry != NULL && geometry_holds_head(s))
        return false;
    composer_begin(&c, s, b);
    if (MUTANT(store_rewrite))
        composer_reopen(&c, first, count);
    /* A checkpoint's copies and the writes take turns. */
    if (s->checkpoint.has_copies && (!s->copied_last || list_empty(&s->queue)))
        compose_past_cut(&c);
    s->copied_last = b->count > 0 && s->checkpoint.cut != 0;
    if (!s->copied_last) {
        compose_copies(&c);
        if (notes_are_waiting(&s->notes)) {
            compose_notes(&c, &s->notes.urgent);
            compose_notes(&c, &s->notes.waiting);
        }
        c.copied = c.bytes;
        compose_queue(&c, compose_leave(s));
        clean_pay(s, c.bytes - c.copied);
    }
    if (b->count == 0 && ring_wants_empty(s))
        composer_open_block(&c);
    if (b->count == 0)
        return false;
    composer_close_block(&c);
    compose_parity(&c);
    s->head += b->count;
    s->tail = b->tail;
    s->counters.blocks_total += b->count;
    s->idle_due = false;
    ring_submit(s, b);
    return true;
}

static bool compose_is_due(struct store *s)
{
    return !list_empty(&s->queue) || !list_empty(&s->wanted) || s->clean_credit > 0 ||
           notes_are_waiting(&s->notes) || s->checkpoint.has_copies || ring_wants_empty(s);
}

void compose(struct store *s)
{
    struct batch *b;

    s->queue_blocked = false;
    s->notes_blocked = false;
    s->copies_blocked = false;
    while (compose_is_due(s) && (b = compose_free_batch(s)) != NULL && compose_batch(s, b))
        ;
}

void compose_start_block(struct store *s, uint8_t *block, const uint64_t *drops, uint32_t count,
                         bool raise_mark)
{
    uint8_t record[8 + 8 * RECORD_DROPS_MAX];
    struct block_head h = {
        .seq = ++s->head,
        .tail = s->tail,
        .durable = s->head_durable,
    };

    if (count > 0) {
        struct piece p = {.seq = ++s->seq_last, .total = drops_size(count), .bytes = record};
        p.len = p.total;
        drops_encode(record, drops, count);
        piece_put(block, &h, &p);
    }
    h.mark = raise_mark ? s->seq_last : s->mark_durable;
    compose_seal(s, block, &h);
}
