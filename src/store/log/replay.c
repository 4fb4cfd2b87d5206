#include "store/log/replay.h"

#include <errno.h>
#include <stdlib.h>

#include "base/crc32c.h"
#include "store/index/lookup.h"
#include "store/lost.h"
#include "store/paged/stable.h"

/* ---- Sets ---- */

static void seqs_add(struct replay_seqs *q, uint64_t seq)
{
    if (q->count == q->capacity) {
        q->capacity = q->capacity == 0 ? 64 : 2 * q->capacity;
        q->items = mem_realloc(q->items, q->capacity * sizeof(*q->items));
    }
    q->items[q->count++] = seq;
}

static int seqs_compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return x < y ? -1 : x > y;
}

bool replay_seqs_has(const struct replay_seqs *q, uint64_t seq)
{
    return q->count > 0 &&
           bsearch(&seq, q->items, q->count, sizeof(*q->items), seqs_compare) != NULL;
}

static void replay_break(struct replay *r, struct object *o)
{
    if (r->broken_count == r->broken_capacity) {
        r->broken_capacity = r->broken_capacity == 0 ? 16 : 2 * r->broken_capacity;
        r->broken = mem_realloc(r->broken, r->broken_capacity * sizeof(struct object *));
    }
    r->broken[r->broken_count++] = o;
    o->broken = true;
}

void replay_deinit(struct replay *r)
{
    free(r->named.items);
    free(r->named_in.items);
    free(r->dropped.items);
    free(r->broken);
}

/* ---- Drops of earlier starts ---- */

/* Into its place in the sorted set, which is nearly always the last one. */
static void seqs_insert(struct replay_seqs *q, uint64_t seq)
{
    seqs_add(q, seq);
    for (uint64_t i = q->count - 1; i > 0 && q->items[i - 1] > seq; i--) {
        q->items[i] = q->items[i - 1];
        q->items[i - 1] = seq;
    }
}

static int replay_name(struct replay *r, uint64_t seq, uint64_t block)
{
    if (!r->begun) {
        seqs_add(&r->named, seq);
        seqs_add(&r->named_in, block);
        return 0;
    }
    if (replay_seqs_has(&r->named, seq))
        return 0;
    if (seq <= r->s->seq_last)
        return -EBADMSG;
    seqs_insert(&r->named, seq);
    return 0;
}

int replay_note_drops(struct replay *r, const uint8_t *block, const struct block_head *h)
{
    struct piece p;
    struct piece_at at = {0};
    int result;

    while ((result = piece_next(block, h, &at, &p)) == 1) {
        if (p.offset != 0 || p.len != p.total || p.len < sizeof(uint32_t) ||
            get_u32(p.bytes) != RECORD_DROPS)
            continue;
        int count = drops_decode(p.bytes, p.len);
        if (count < 0)
            return count;
        for (uint32_t i = 0; i < (uint32_t)count; i++) {
            if (replay_name(r, drops_get(p.bytes, i), h->seq) < 0)
                return -EBADMSG;
        }
    }
    return result;
}

void replay_begin(struct replay *r, uint64_t first, uint64_t last, uint64_t mark)
{
    uint64_t n = 0;

    r->mark = mark;
    r->begun = true;
    for (uint64_t i = 0; i < r->named.count; i++) {
        if (r->named_in.items[i] >= first && r->named_in.items[i] <= last)
            r->named.items[n++] = r->named.items[i];
    }
    r->named.count = n;
    if (r->named.count > 0)
        qsort(r->named.items, r->named.count, sizeof(*r->named.items), seqs_compare);
}

/* ---- Records out of pieces ---- */

int replay_add_piece(struct replay *r, const struct piece *p, uint64_t block_seq)
{
    if (p->offset == 0) {
        if (p->seq <= r->s->seq_last)
            return -EBADMSG;
        r->s->seq_last = p->seq;
        r->open = true;
        r->seq = p->seq;
        r->total = p->total;
        r->first_block = block_seq;
        r->len = 0;
    }
    if (!r->open)
        return 0;
    if (p->seq != r->seq || p->total != r->total || p->len > r->total - r->len)
        return -EBADMSG;
    memcpy(r->s->scratch + r->len, p->bytes, p->len);
    r->len += p->len;
    return r->len == r->total;
}

/* A whole record. 1: it is an object's; 0: it has been dealt with; -EBADMSG. */
static int replay_decode(struct replay *r, const struct block_head *h)
{
    struct store *s = r->s;
    const enum record_kind kind = record_kind_of(s->scratch);

    if (r->len >= sizeof(uint32_t) && get_u32(s->scratch) == RECORD_DROPS)
        return 0;
    if (kind >= RECORD_TAKE && !block_is_paged(h))
        return -EBADMSG;
    if (kind == RECORD_STABLE)
        return stable_replay(s, s->scratch, r->len, r->first_block);
    if (kind == RECORD_LOST) {
        checkpoint_hold_tail(s, r->first_block);
        return unknown_replay(s, s->scratch, r->len);
    }
    if (record_decode(s->scratch, r->len, s->super.blocks, &r->head) < 0 ||
        (r->head.has_zeros && block_version(h) < BLOCK_VERSION_ZEROS))
        return -EBADMSG;
    return 1;
}

int replay_next(struct replay *r, const uint8_t *block, const struct block_head *h,
                struct piece_at *at)
{
    struct piece p;
    int result;

    if (h->seq == r->s->checkpoint.cut && r->s->checkpoint.state == CHECKPOINT_IDLE)
        checkpoint_begin(r->s);
    while ((result = piece_next(block, h, at, &p)) == 1) {
        if (r->s->seq_last == 0 && p.offset == 0)
            r->s->budget.first_record = p.seq - 1;
        r->has_changes |= p.seq > r->mark && (h->flags & BLOCK_COPIES) == 0;
        result = replay_add_piece(r, &p, h->seq);
        if (result < 0)
            return result;
        if (result == 0)
            continue;
        r->open = false;
        r->boot = h->boot;
        result = replay_decode(r, h);
        if (result != 0)
            return result;
    }
    return result;
}

/* ---- Does it count? ---- */

static bool replay_is_dropped(const struct replay *r)
{
    const struct object *o = object_find(r->s, &r->head.id);

    return o != NULL && o->broken && !MUTANT(store_no_drop_chain);
}

bool replay_must_verify(const struct replay *r)
{
    bool beyond = r->seq > r->mark || MUTANT(store_check_all);

    return beyond && !MUTANT(store_trust_all) && !replay_seqs_has(&r->named, r->seq) &&
           !replay_is_dropped(r);
}

bool replay_matches(const struct replay *r, const uint8_t *slots, struct replay_mismatch *out)
{
    const struct record_head *h = &r->head;
    uint32_t n = 0;

    for (uint32_t i = 0; i < h->runs_count; i++) {
        struct record_run run;
        record_run_get(r->s->scratch, i, &run);
        for (uint32_t k = 0; run.slot != 0 && k < run.count; k++, n++) {
            if (run.settled)
                continue;
            const uint8_t *data = slots + (size_t)n * STORE_BLOCK;
            uint32_t crc =
                crc32c_block(h->id.image, h->id.object, run.first + k, data, STORE_BLOCK);
            uint32_t expected = record_crc_get(r->s->scratch, h, n);
            if ((crc == expected &&
                 block_crc2_matches(data, record_crc2_get(r->s->scratch, h, n))) ||
                store_is_lost(data, &h->id, run.first + k, expected))
                continue;
            if (out != NULL)
                *out = (struct replay_mismatch){run.first + k, run.slot + k, expected, crc};
            return false;
        }
    }
    return true;
}

/* ---- Into the index ---- */

/* What the record's runs say, of what is or of the prepared part, into `l`; and which blocks. */
static void replay_runs(const struct replay *r, bool prepared, struct layout *l, uint64_t *touched)
{
    const uint8_t *record = r->s->scratch;
    uint32_t n = 0;

    for (uint32_t i = 0; i < r->head.runs_count; i++) {
        struct record_run run;
        record_run_get(record, i, &run);
        uint64_t step = slot_step(run.slot);
        for (uint32_t k = 0; k < run.count; k++) {
            uint32_t crc2 = run.slot == 0 ? 0 : record_crc2_get(record, &r->head, n);
            uint32_t crc = run.slot == 0 ? 0 : record_crc_get(record, &r->head, n++);
            if (run.prepared != prepared)
                continue;
            layout_set(l, run.first + k, run.slot + k * step, crc, crc2);
        }
        if (run.prepared == prepared)
            bitmap_set(touched, run.first, run.count);
    }
}

static void replay_dedups(struct replay *r, struct object *o)
{
    for (uint32_t i = 0; i < r->head.dedups_count; i++) {
        struct store_dedup d;
        record_dedup_get(r->s->scratch, &r->head, i, &d);
        dedup_add(r->s, o, &d)->deferred = false;
    }
}

/* The last thing to do with a record: the objects that lose one of theirs may be this one. */
static void replay_floors(struct replay *r)
{
    for (uint32_t i = 0; i < r->head.dedups_count; i++) {
        uint64_t floor = record_floor_get(r->s->scratch, &r->head, i);
        struct store_dedup d;
        record_dedup_get(r->s->scratch, &r->head, i, &d);
        if (floor != 0)
            dedup_replay_floor(r->s, r->head.pg, d.client, floor);
    }
}

static void replay_set_headless(struct replay *r, struct object *o, bool headless)
{
    r->headless_count = r->headless_count + headless - o->headless;
    o->headless = headless;
}

static void replay_drop_prepared(struct store *s, struct object *o)
{
    if (object_work(s, o)->prepared != NULL)
        prepared_free(s, o);
}

static void replay_full(struct replay *r, struct object *o)
{
    struct store *s = r->s;
    struct layout l = {.count = 0};
    uint64_t touched[STORE_BLOCKS_MAX / 64] = {0};

    replay_set_headless(r, o, false);
    replay_drop_prepared(s, o);
    dedup_drop_above(s, o, 0, true);
    o->gone = false;
    o->full_needed = false;
    o->version = r->head.version;
    o->deleted = (r->head.flags & RECORD_DELETED) != 0;
    object_set_full(s, o, r->first_block);
    replay_runs(r, false, &l, touched);
    object_write(s, o, &l);
    if (!MUTANT(store_lose_dedups))
        replay_dedups(r, o);
    if ((r->head.flags & RECORD_BOTH) == 0)
        return;

    struct record_prepared both;
    l.count = 0;
    memset(touched, 0, sizeof(touched));
    record_prepared_get(s->scratch, &r->head, &both);
    replay_runs(r, true, &l, touched);
    struct prepared *p = prepared_make(s, o, both.version, &l, touched);
    p->clear = both.clear;
    p->deleted = both.deleted;
}

/* ---- Steps of erasure coding: as write.c takes them ---- */

static void replay_commit(struct store *s, struct object *o)
{
    const struct prepared *p = object_work(s, o)->prepared;
    struct layout now;

    prepared_read(o, p, &now);
    o->version = p->version;
    o->deleted = p->deleted;
    object_write(s, o, &now);
    prepared_free(s, o);
}

static void replay_prepare(struct replay *r, struct object *o)
{
    struct store *s = r->s;
    const struct prepared *before = object_work(s, o)->prepared;
    struct layout l = {.count = 0};
    uint64_t touched[STORE_BLOCKS_MAX / 64] = {0};

    if (before != NULL && before->version == r->head.version)
        prepared_free(s, o);
    else if (before != NULL)
        replay_commit(s, o);
    replay_runs(r, false, &l, touched);
    struct prepared *p = prepared_make(s, o, r->head.version, &l, touched);
    p->clear = (r->head.flags & RECORD_CLEAR) != 0;
    p->deleted = (r->head.flags & RECORD_DELETED) != 0;
}

/* -EBADMSG: the step names a version that was not prepared. */
static int replay_step(struct replay *r, struct object *o)
{
    struct store *s = r->s;
    const struct prepared *p = object_work(s, o)->prepared;

    if ((r->head.flags & RECORD_PREPARE) != 0) {
        replay_prepare(r, o);
        return 0;
    }
    if (p == NULL || p->version != r->head.version)
        return -EBADMSG;
    if ((r->head.flags & RECORD_COMMIT) != 0) {
        replay_commit(s, o);
    } else {
        prepared_free(s, o);
        dedup_drop_version(s, o, r->head.version);
    }
    return 0;
}

/* Most deltas overwrite one block. False: this one takes the whole layout. */
static bool replay_move_block(const struct replay *r, struct object *o)
{
    const uint8_t *record = r->s->scratch;
    struct record_run run;

    if (r->head.runs_count != 1 || r->head.crcs_count != 1 || (r->head.flags & RECORD_CLEAR) != 0)
        return false;
    record_run_get(record, 0, &run);
    const struct map_block to = {run.slot, record_crc_get(record, &r->head, 0),
                                 record_crc2_get(record, &r->head, 0)};
    return slot_is_real(run.slot) && object_move_block(r->s, o, run.first, to).slot != 0;
}

static void replay_change_blocks(const struct replay *r, struct object *o)
{
    struct layout l;
    uint64_t touched[STORE_BLOCKS_MAX / 64] = {0};

    if (replay_move_block(r, o))
        return;
    l.count = 0;
    if ((r->head.flags & RECORD_CLEAR) == 0)
        object_read(o, &l);
    replay_runs(r, false, &l, touched);
    object_write(r->s, o, &l);
}

/* A delta whose full record lies before the tail: a later full record stands for both. */
static int replay_delta(struct replay *r, struct object *o)
{
    int result = 0;

    if (o->gone) {
        replay_set_headless(r, o, true);
        return 0;
    }
    if ((r->head.flags & (RECORD_PREPARE | RECORD_COMMIT | RECORD_ROLLBACK)) != 0) {
        result = replay_step(r, o);
    } else {
        if ((r->head.flags & RECORD_KEEP) == 0) {
            o->version = r->head.version;
            o->deleted = (r->head.flags & RECORD_DELETED) != 0;
        }
        replay_change_blocks(r, o);
    }
    replay_dedups(r, o);
    return result;
}

static void replay_purge(struct replay *r, struct object *o)
{
    struct layout l = {.count = 0};

    replay_set_headless(r, o, false);
    replay_drop_prepared(r->s, o);
    object_write(r->s, o, &l);
    dedup_drop_above(r->s, o, 0, true);
    object_set_full(r->s, o, 0);
    o->gone = true;
    o->full_needed = true;
    o->version = 0;
    o->deleted = true;
}

/*
 * The record does not count. It may have taken in several writes, each with its request. Requests
 * that the object has from an earlier record are no loss, and neither is a copy of what is there
 * anyway.
 */
static void replay_note_drop(struct replay *r)
{
    const struct object *o = object_find(r->s, &r->head.id);
    const struct work *x = o != NULL ? object_work(r->s, o) : NULL;
    const uint64_t had = x != NULL && x->prepared != NULL ? x->prepared->version
                         : o != NULL                      ? o->version
                                                          : 0;
    uint64_t first = r->head.version;
    struct record_prepared both;

    if ((r->head.flags & RECORD_BOTH) != 0 && first <= had) {
        record_prepared_get(r->s->scratch, &r->head, &both);
        first = both.version;
    }
    if (first == had || first == 0 || (r->head.shard != 0 && first < had))
        return;
    for (uint32_t i = 0; i < r->head.dedups_count; i++) {
        struct store_dedup d;
        record_dedup_get(r->s->scratch, &r->head, i, &d);
        if (d.version > had && d.version < first)
            first = d.version;
    }
    replay_add_drop(r->s, (struct store_drop){r->head.pg, first, r->boot});
}

void replay_add_drop(struct store *s, struct store_drop drop)
{
    const uint64_t count = s->drops_count++;

    if ((count & (count - 1)) == 0)
        s->drops = mem_realloc(s->drops, (2 * count + 1) * sizeof(*s->drops));
    s->drops[count] = drop;
}

static int drops_compare(const void *a, const void *b)
{
    const struct store_drop *x = a, *y = b;

    if (x->pg != y->pg)
        return x->pg < y->pg ? -1 : 1;
    return x->version < y->version ? -1 : x->version > y->version;
}

/* None of its later records counts. */
static void replay_lose(struct replay *r)
{
    struct object *o = object_find(r->s, &r->head.id);

    if (o == NULL)
        o = object_get(r->s, &r->head.id, r->head.pg);
    if (!o->broken)
        replay_break(r, o);
}

/* What was found so far is what a restart would find. */
static void replay_account(struct store *s, struct object *o)
{
    struct work *x = object_work(s, o);

    x->ring_blocks = x->next_blocks = object_blocks(s, o);
    x->ring_dedups = x->next_dedups = x->dedups_count;
    object_account(s, o);
    object_rest(s, o);
}

/* ---- TAKE ---- */

static bool replay_has_same_state(const struct object *a, const struct object *b)
{
    return a->version == b->version && a->deleted == b->deleted && a->runs == b->runs &&
           a->blocks == b->blocks;
}

/* The unpublished checkpoint had frozen it, so floors had passed its dedup records (T9). */
static int replay_refreeze(struct store *s, struct object *o, const struct object *base)
{
    if (s->checkpoint.state != CHECKPOINT_FREEZING || !object_precedes_cut(s, o) || o->broken ||
        !object_is_at_rest(s, o) || !replay_has_same_state(o, base))
        return -EBADMSG;
    dedup_drop_above(s, o, 0, true);
    changes_freeze(s, o);
    return 0;
}

static int replay_take_base(struct replay *r, const struct object *base)
{
    struct store *s = r->s;
    struct object *o = object_find(s, &base->id);

    if (placement_replay(s, &base->id, s->scratch + record_prepared_at(&r->head)) < 0)
        return -EBADMSG;
    if (o != NULL && MUTANT(store_paged_no_refreeze)) {
        object_set_full(s, o, r->first_block);
        return 0;
    }
    if (o != NULL ? replay_refreeze(s, o, base) < 0
                  : index_hides(s, &base->id) || s->checkpoint.address.slot == 0)
        return -EBADMSG;
    if (o == NULL)
        o = object_load(s, base, r->head.pg);
    object_set_pg(s, o, r->head.pg);
    object_work_make(s, o);
    changes_take(s, o);
    changes_log_take(s, o, base, r->first_block);
    object_rest(s, o);
    return 0;
}

static int replay_take(struct replay *r)
{
    struct layout l;
    uint64_t touched[STORE_BLOCKS_MAX / 64] = {0};
    uint32_t runs = 0, blocks = 0;

    l.count = 0;
    replay_runs(r, false, &l, touched);
    struct map *map = map_pack(NULL, &runs, &blocks, &l);
    const int result = replay_take_base(r, &(struct object){
                                               .id = r->head.id,
                                               .version = r->head.version,
                                               .map = map,
                                               .shard = r->head.shard & 0x1fu,
                                               .runs = runs & 0x1ff,
                                               .blocks = blocks & 0x1ff,
                                               .deleted = (r->head.flags & RECORD_DELETED) != 0,
                                           });
    free(map);
    return result;
}

/* ---- Any record of an object ---- */

int replay_apply(struct replay *r, bool matches)
{
    struct store *s = r->s;
    int result = 0;

    if (r->head.kind == RECORD_TAKE)
        return replay_take(r);
    if (replay_seqs_has(&r->named, r->seq)) {
        replay_note_drop(r);
        /* Beyond the mark: the start that named it was cut off, and may have had more records of
         * this object to name. */
        if (r->seq > r->mark && !MUTANT(store_revive))
            replay_lose(r);
        return 0;
    }
    if (!matches || replay_is_dropped(r)) {
        replay_note_drop(r);
        replay_lose(r);
        seqs_add(&r->dropped, r->seq);
        return 0;
    }
    struct object *o = object_get(s, &r->head.id, r->head.pg);
    o->shard = r->head.shard & 0x1fu;
    const struct work *x = object_work_make(s, o);
    if (s->checkpoint.state == CHECKPOINT_FREEZING && object_precedes_cut(s, o))
        checkpoint_copied(s, x->bytes_ring);
    switch (r->head.kind) {
    case RECORD_FULL:
        replay_full(r, o);
        break;
    case RECORD_DELTA:
        result = replay_delta(r, o);
        break;
    case RECORD_PURGE:
        replay_purge(r, o);
        break;
    case RECORD_TAKE:
    case RECORD_STABLE:
    case RECORD_LOST:
    case RECORD_DROPS:
        never("not a record of an object");
    }
    replay_account(s, o);
    replay_floors(r);
    return result;
}

/* ---- The end ---- */

int replay_end(struct replay *r)
{
    struct store *s = r->s;

    for (uint64_t i = 0; i < r->broken_count; i++) {
        struct object *o = r->broken[i];
        o->broken = false;
        object_rest(s, o);
    }
    r->broken_count = 0;
    if (s->drops_count > 0)
        qsort(s->drops, s->drops_count, sizeof(*s->drops), drops_compare);
    if (r->headless_count > 0 || (s->checkpoint.cut != 0 && s->checkpoint.state == CHECKPOINT_IDLE))
        return -EBADMSG;
    if (s->seq_last == 0)
        s->budget.first_record = r->mark;
    if (s->seq_last < r->mark) /* the last records lie before the tail */
        s->seq_last = r->mark;
    return space_mark_ring(s);
}
