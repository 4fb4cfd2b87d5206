#include "backup/repo/delivery.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"

enum {
    BATCH_ITEMS = 4096,
    /* The larger a batch, the more of the chunks that one run has changed share a request. */
    BATCH_BYTES = 64 << 20,
    SPAN_MAX = 4 << 20,  /* so that even a single pack comes over several connections */
    GAP_MAX = 256 << 10, /* downloaded rather than making another request */
};

static_assert((int)BACKUP_EARLY_CHUNKS_MAX < (int)BATCH_ITEMS &&
                  BACKUP_EARLY_CHUNKS_MAX * BLOB_MAX < BATCH_BYTES,
              "an early read does not fill a batch");
static_assert(BACKUP_EARLY_CHUNKS_TOTAL * BACKUP_CHUNK <= BATCH_BYTES,
              "nor do all together exceed one");

/* One request: neighbours in a pack. */
struct span {
    struct file_id pack;
    uint32_t offset, len;
    size_t at; /* in the batch's buffer */
    bool is_started, is_retried;
    struct storage_read read;
};

struct item {
    enum backup_change_kind kind;
    uint64_t key, end;
    struct blob_place place;
    struct repo_hash hash;
    struct span *span;
};

struct batch {
    struct item items[BATCH_ITEMS];
    uint32_t count;
    size_t chunk_bytes;
    struct item *by_place[BATCH_ITEMS];
    struct span spans[BATCH_ITEMS];
    uint32_t spans_count;
    uint8_t *buffer;
};

struct delivery {
    struct backup_repo *repo;
    struct backup_sink sink;
    struct batch *filling, *loading;
    bool zeros_may_grow;

    const struct item *item; /* that is being decoded */
    size_t len;
    uint8_t chunk[BACKUP_CHUNK];
};

static struct batch *batch_new(void)
{
    struct batch *b = mem_realloc(NULL, sizeof(*b)); /* not zeroed: a small read touches little */

    b->count = b->spans_count = 0;
    b->chunk_bytes = 0;
    b->buffer = NULL;
    return b;
}

struct delivery *delivery_open(struct backup_repo *r, const struct backup_sink *sink)
{
    struct delivery *d = mem_zalloc(sizeof(*d));

    d->repo = r;
    d->sink = *sink;
    d->filling = batch_new();
    d->loading = batch_new();
    return d;
}

void delivery_close(struct delivery *d)
{
    struct batch *const batches[] = {d->filling, d->loading};
    struct storage *s = &d->repo->storage;
    struct problem ignored;

    for (size_t i = 0; i < COUNT_OF(batches); i++) {
        for (uint32_t k = 0; k < batches[i]->spans_count; k++)
            storage_withdraw(s, &batches[i]->spans[k].read.call);
    }
    for (size_t i = 0; i < COUNT_OF(batches); i++) {
        for (uint32_t k = 0; k < batches[i]->spans_count; k++)
            storage_wait(s, &batches[i]->spans[k].read.call, &ignored);
        free(batches[i]->buffer);
        free(batches[i]);
    }
    free(d);
}

/* ---- Downloading ---- */

static int compare_places(const void *a, const void *b)
{
    const struct blob_place *x = &(*(struct item *const *)a)->place;
    const struct blob_place *y = &(*(struct item *const *)b)->place;
    const int order = file_id_compare(x->pack, y->pack);

    return order != 0 ? order : (x->offset > y->offset) - (x->offset < y->offset);
}

/* The gaps together are no larger than the chunks. */
static void plan_spans(struct batch *b)
{
    size_t gaps_left = b->chunk_bytes, size = 0, count = 0;
    struct span *span = NULL;

    for (uint32_t i = 0; i < b->count; i++) {
        if (b->items[i].kind == BACKUP_DATA)
            b->by_place[count++] = &b->items[i];
    }
    qsort(b->by_place, count, sizeof(struct item *), compare_places);
    for (size_t i = 0; i < count; i++) {
        const struct blob_place *place = &b->by_place[i]->place;
        const bool follows = span != NULL && file_id_compare(span->pack, place->pack) == 0 &&
                             place->offset >= span->offset + span->len;
        uint32_t gap = follows ? place->offset - span->offset - span->len : 0;
        if (!follows || gap > lesser(GAP_MAX, gaps_left) || span->len >= SPAN_MAX) {
            span = &b->spans[b->spans_count++];
            *span = (struct span){.pack = place->pack, .offset = place->offset, .at = size};
            gap = 0;
        }
        gaps_left -= gap;
        span->len += gap + place->len;
        size += gap + place->len;
        b->by_place[i]->span = span;
    }
    b->buffer = mem_realloc(b->buffer, size);
}

/* In the order in which they are needed. */
static void start_spans(struct delivery *d, struct batch *b)
{
    for (const struct item *item = b->items; item < b->items + b->count; item++) {
        struct span *span = item->span;
        if (span == NULL || span->is_started)
            continue;
        span->is_started = true;
        storage_read_start(&d->repo->storage, &span->read, span->pack, span->offset, span->len,
                           b->buffer + span->at);
    }
}

/* ---- Delivering ---- */

static int judge_chunk(void *arg, const struct backup_range *range, struct problem *p)
{
    struct delivery *d = arg;
    struct codec *codec = &d->repo->codec;
    const struct blob_place *place = &d->item->place;
    const size_t at = place->offset - range->offset;

    if (at + place->len > range->received)
        return storage_damaged(&d->repo->storage, range->name, "it is too short", p);
    codec_select(codec, FILE_PACK, place->pack);
    d->len = codec_open(codec, place->offset,
                        (struct slice){(const uint8_t *)range->buf + at, place->len}, d->chunk,
                        sizeof(d->chunk));
    if (d->len == 0 ||
        !hash_equals(codec_hash(codec, (struct slice){d->chunk, d->len}), d->item->hash))
        return storage_damaged(&d->repo->storage, range->name, "a chunk fails authentication", p);
    memset(d->chunk + d->len, 0, sizeof(d->chunk) - d->len);
    return 0;
}

/* A lost file shows as a span that is too short. A span is read again only for its first bad chunk. */
static int decode(struct delivery *d, const struct item *item, struct problem *p)
{
    struct storage *s = &d->repo->storage;
    struct storage_read *read = &item->span->read;

    if (read->call.is_pending && storage_wait(s, &read->call, p) < 0 && !backup_error_is_loss(p))
        return -1;
    d->item = item;
    if (judge_chunk(d, &read->range, p) == 0)
        return 0;
    if (item->span->is_retried)
        return -1;
    item->span->is_retried = true;
    return storage_get_judged(s, &read->range, judge_chunk, d, p);
}

static int deliver(struct delivery *d, struct batch *b, struct problem *p)
{
    for (const struct item *item = b->items; item < b->items + b->count; item++) {
        struct backup_change change = {.kind = item->kind, .key = item->key, .end = item->end};
        if (item->kind == BACKUP_DATA && !d->sink.skips_data) {
            if (decode(d, item, p) == 0) {
                change.data = d->chunk;
                change.len = d->len;
            } else if (d->sink.salvages && backup_error_is_loss(p)) {
                change.kind = BACKUP_LOST;
            } else {
                return -1;
            }
        }
        if (d->sink.take(d->sink.arg, &change, p) < 0)
            return -1;
    }
    b->count = b->spans_count = 0;
    b->chunk_bytes = 0;
    return 0;
}

/* Starts to download the batch that was filled, and delivers the one before. */
static int turn(struct delivery *d, struct problem *p)
{
    struct batch *filled = d->filling, *loaded = d->loading;

    d->filling = loaded;
    d->loading = filled;
    d->zeros_may_grow = false;
    if (filled->chunk_bytes > 0) {
        plan_spans(filled);
        start_spans(d, filled);
    }
    return deliver(d, loaded, p);
}

int delivery_finish(struct delivery *d, struct problem *p)
{
    return turn(d, p) < 0 ? -1 : turn(d, p);
}

void delivery_start_early(struct delivery *d)
{
    if (d->filling->chunk_bytes == 0)
        return;
    plan_spans(d->filling);
    start_spans(d, d->filling);
}

int delivery_finish_early(struct delivery *d, const struct backup_sink *sink, struct problem *p)
{
    d->sink = *sink;
    return deliver(d, d->filling, p);
}

/* ---- Adding ---- */

static int add(struct delivery *d, const struct item *item, struct problem *p)
{
    struct batch *b = d->filling;

    b->items[b->count++] = *item;
    b->chunk_bytes += d->sink.skips_data ? 0 : item->place.len;
    d->zeros_may_grow = item->kind == BACKUP_ZEROS;
    return b->count == BATCH_ITEMS || b->chunk_bytes >= BATCH_BYTES ? turn(d, p) : 0;
}

int delivery_add_chunk(struct delivery *d, const struct page_entry *chunk, struct problem *p)
{
    const struct item item = {.kind = BACKUP_DATA,
                              .key = chunk->key,
                              .end = chunk->key + 1,
                              .place = chunk->place,
                              .hash = chunk->hash};

    return add(d, &item, p);
}

int delivery_add_zeros(struct delivery *d, uint64_t key, struct problem *p)
{
    struct item *last = d->zeros_may_grow ? &d->filling->items[d->filling->count - 1] : NULL;

    if (last == NULL || last->key >> BACKUP_FILE_SHIFT != key >> BACKUP_FILE_SHIFT)
        return add(d, &(struct item){.kind = BACKUP_ZEROS, .key = key, .end = key + 1}, p);
    last->end = key + 1;
    return 0;
}

void delivery_add_same(struct delivery *d)
{
    d->zeros_may_grow = false;
}

int delivery_enter(struct delivery *d, struct index_cursor *c, struct problem *p)
{
    const struct page_entry *e = cursor_entry(c);

    if (cursor_enter(c, p) == 0)
        return 0;
    if (!d->sink.salvages || !backup_error_is_loss(p))
        return -1;
    const struct item lost = {
        .kind = BACKUP_LOST, .key = greater(e->key, c->from), .end = lesser(e->last + 1, c->end)};
    c->from = lost.end;
    return add(d, &lost, p);
}
