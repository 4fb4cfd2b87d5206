#include <stdlib.h>
#include <string.h>

#include "store/inspect/inspect_internal.h"

/* The log block by block. */

const char *inspect_place_name(enum inspect_place_state state)
{
    static const char *const names[] = {
        [INSPECT_PLACE_VALID] = "valid",           [INSPECT_PLACE_EMPTY] = "empty",
        [INSPECT_PLACE_OTHER] = "other",           [INSPECT_PLACE_BROKEN] = "broken",
        [INSPECT_PLACE_MISPLACED] = "misplaced",   [INSPECT_PLACE_NEWER] = "newer",
        [INSPECT_PLACE_UNREADABLE] = "unreadable",
    };

    return names[state];
}

/* ---- The log ---- */

struct walker {
    struct inspect *in;
    const struct inspect_walk *walk;
    struct replay replay; /* puts records together; its store has no more than that takes */
    struct store *s;
};

static int walk_decode(const struct inspect *in, struct inspect_record *r)
{
    const uint32_t kind = r->len >= sizeof(uint32_t) ? get_u32(r->bytes) : 0;
    struct record_lost lost;
    uint64_t history;
    int count;

    if (kind == RECORD_DROPS) {
        count = drops_decode(r->bytes, r->len);
    } else if (kind == RECORD_STABLE) {
        count = stable_decode(r->bytes, r->len, &history);
    } else if (kind == RECORD_LOST) {
        count = lost_decode(r->bytes, r->len, &lost);
    } else {
        const int result = record_decode(r->bytes, r->len, in->report.super.blocks, &r->head);
        r->is_of_object = result == 0;
        return result;
    }
    r->head.kind = (enum record_kind)kind;
    r->head.dedups_count = count < 0 ? 0 : (uint32_t)count;
    return count;
}

static void walk_record(struct walker *w, uint64_t block_seq)
{
    const struct inspect *in = w->in;
    struct inspect_record r = {
        .seq = w->replay.seq,
        .block_first = w->replay.first_block,
        .block_last = block_seq,
        .len = w->replay.len,
        .bytes = w->s->scratch,
        .is_beyond_mark = in->report.has_state && w->replay.seq > in->report.mark,
    };

    r.is_bad = walk_decode(in, &r) < 0;
    r.is_dropped =
        replay_seqs_has(&in->replay.dropped, r.seq) || replay_seqs_has(&in->replay.named, r.seq);
    w->walk->record(w->walk->arg, &r);
}

/* What cannot be put together is left out; check has said so. */
static void walk_records(struct walker *w, const uint8_t *block, const struct block_head *h)
{
    struct piece_at at = {0};
    struct piece p;
    int result;

    while ((result = piece_next(block, h, &at, &p)) == 1) {
        result = replay_add_piece(&w->replay, &p, h->seq);
        if (result < 0)
            break;
        if (result == 0)
            continue;
        w->replay.open = false;
        walk_record(w, h->seq);
    }
    if (result < 0) {
        w->replay.open = false;
        w->s->seq_last = 0;
    }
}

static void walk_block(struct walker *w, uint64_t n)
{
    const struct inspect_report *rep = &w->in->report;
    uint64_t place = n % rep->super.ring_blocks;
    const uint8_t *block;
    struct inspect_block b = {
        .seq = n,
        .place = inspect_ring_place(w->in, n),
        .is_needed = rep->has_state && n >= rep->tail && n <= rep->end,
    };

    b.state = inspect_place(w->in, place, &b.head, &block);
    if (w->walk->block != NULL)
        w->walk->block(w->walk->arg, &b);
    if (w->walk->record == NULL)
        return;
    if (b.state != INSPECT_PLACE_VALID || b.head.seq != n)
        block = b.is_needed ? inspect_log_block(w->in, n, &b.head) : NULL;
    if (block != NULL)
        walk_records(w, block, &b.head);
    else
        w->replay.open = false;
}

void inspect_walk(struct inspect *in, const struct inspect_walk *walk)
{
    const struct inspect_report *rep = &in->report;
    uint64_t ring = rep->super.ring_blocks, last = rep->highest;
    uint64_t lowest = last >= ring ? last - ring + 1 : 1;
    uint64_t from = walk->from != 0 ? walk->from : rep->has_state ? rep->tail : lowest;
    struct walker w = {.in = in, .walk = walk};

    if (in->s == NULL)
        return;
    if (from < lowest)
        from = lowest;
    w.s = mem_zalloc(sizeof(*w.s));
    w.s->scratch = mem_alloc_aligned(RECORD_BYTES_MAX, 64);
    w.replay.s = w.s;
    in->chunk_count = 0;
    for (uint64_t n = from; n <= last && (walk->count == 0 || n - from < walk->count); n++)
        walk_block(&w, n);
    free(w.s->scratch);
    free(w.s);
}
