#include "transfer/volume_read.h"

#include <stdlib.h>

#include "base/layer.h"
#include "base/pool.h"
#include "base/prng.h"
#include "meta/map/map_absent.h"

enum {
    SPANS_MAX = 1 << 20, /* the most spans in memory; any more need another listing */
    SPAN_GAP = 256,      /* objects of a file that are at most this far apart share a span */
    MERGE_WAIT_MS = 200,
};

static_assert(sizeof(struct client_objects) <= IMAGE_PIECE, "a page fits into a piece");

/* A range of object numbers within one file. */
struct span {
    uint64_t first, last;
};

struct listing {
    struct image_ring *ring;
    const struct volume_delta *delta;
    const struct volume_visitor *visitor;
    struct map_pool pool;
    uint32_t merges;   /* how many of the layers to be listed are being merged */
    uint64_t from, to; /* the object numbers to list; `to` is lowered if the spans do not fit */
    struct span *spans;
    uint32_t spans_count;
    uint64_t *cursors; /* one for each PG, by the index of the first run of objects in it */
};

static const uint64_t cursor_ended = UINT64_MAX;

static const struct map *map_of(const struct listing *l)
{
    return client_map(l->ring->io->way.net.client);
}

/* ---- Spans ---- */

static int compare_spans(const void *a, const void *b)
{
    const struct span *x = a, *y = b;

    return (x->first > y->first) - (x->first < y->first);
}

static void spans_merge(struct listing *l)
{
    uint32_t kept = 0;

    qsort(l->spans, l->spans_count, sizeof(*l->spans), compare_spans);
    for (const struct span *s = l->spans; s < l->spans + l->spans_count; s++) {
        struct span *before = kept > 0 ? &l->spans[kept - 1] : NULL;
        if (before == NULL || s->first >> META_FILE_SHIFT != before->last >> META_FILE_SHIFT ||
            (s->first > before->last && s->first - before->last > SPAN_GAP))
            l->spans[kept++] = *s;
        else if (s->last > before->last)
            before->last = s->last;
    }
    l->spans_count = kept;
}

static void spans_add(struct listing *l, uint64_t object)
{
    if (l->spans_count == SPANS_MAX) {
        spans_merge(l);
        if (l->spans_count > SPANS_MAX / 2) {
            l->spans_count = SPANS_MAX / 2;
            l->to = l->spans[l->spans_count].first - 1;
        }
    }
    if (object >= l->from && object <= l->to)
        l->spans[l->spans_count++] = (struct span){object, object};
}

/* ---- Listing the objects of the PGs ---- */

static int on_page(void *arg, struct image_piece *piece, struct problem *p)
{
    struct listing *l = arg;
    const struct client_objects *page = piece->op.buf;

    (void)p;
    for (uint32_t i = 0; i < page->count; i++)
        spans_add(l, page->numbers[i]);
    l->cursors[piece->op.offset / map_pool_run_size(&l->pool)] =
        page->cursor != 0 ? page->cursor : cursor_ended;
    return 0;
}

/* Fetches the next page from each PG that has more. Returns the number of pages, or -1. */
static int query_round(struct listing *l, struct problem *p)
{
    int queried = 0;

    for (uint32_t run = 0; run < map_pool_turn(&l->pool); run++) {
        if (l->cursors[run] == cursor_ended)
            continue;
        if (l->visitor->tick != NULL && l->visitor->tick(l->visitor->arg, p) < 0)
            return -1;
        struct image_piece *piece = image_ring_take(l->ring, p);
        if (piece == NULL)
            return -1;
        void *page = piece->buf;
        ((struct client_objects *)page)->cursor = l->cursors[run];
        image_ring_start(l->ring, piece, CLIENT_OBJECTS,
                         (uint64_t)run * map_pool_run_size(&l->pool), IMAGE_BLOCK);
        queried++;
    }
    return image_ring_drain(l->ring, p) < 0 ? -1 : queried;
}

static uint64_t layer_of(const struct map *m, const struct map_image *i, uint32_t snapshot)
{
    const struct map_snapshot *t = map_snapshot(m, snapshot);

    return store_layer(i->root, t != NULL ? t->layer : i->head);
}

/* Returns a hash of the PG count and of the layers to be listed, and sets l->merges. During a layer
 * merge or a PG split, an object may move from a place that a listing has not reached to one that
 * it has passed. So a listing counts only if this hash is the same before and after it. Returns 0
 * if the listing must wait for a merge. */
static uint64_t layout_of(struct listing *l, const struct map_image *i)
{
    const struct map *m = map_of(l);
    uint64_t layout = mix64(map_pool(m, i->pool)->pg_count);
    uint64_t a = layer_of(m, i, l->delta->snapshot);
    uint64_t b = l->delta->since != 0 ? layer_of(m, i, l->delta->since) : 0;

    /* Merges may wait for an absent disk for days, so the listing goes on beside them. Most of them
     * have moved nothing yet, and the hash shows when one begins to. */
    const bool are_waiting = map_pool_awaited(m, i->pool) != 0;

    l->merges = 0;
    while (a != b) {
        uint64_t *higher = a > b ? &a : &b;
        const struct map_layer *layer = map_layer(m, store_layer_number(*higher));
        l->merges += layer != NULL && (are_waiting ? map_layer_moves_down(layer) : layer->folds);
        layout = mix64(layout ^ *higher) + l->merges;
        *higher = map_layer_below(m, *higher);
    }
    return l->merges > 0 && !l->visitor->ignores_merges && !are_waiting ? 0 : layout | 1;
}

static int refresh_layout(struct listing *l, uint64_t *layout, struct problem *p)
{
    if (image_io_look(l->ring->io, p) < 0)
        return -1;
    const struct map_image *i = map_image(map_of(l), l->delta->image);
    if (i == NULL)
        return problem_set(p, PROBLEM_FAILED, "deleted", "the volume was deleted meanwhile");
    l->pool = *map_pool(map_of(l), i->pool);
    *layout = layout_of(l, i);
    if (*layout == 0 && map_config(map_of(l), SETTING_PAUSE_MERGE) != 0)
        return problem_set(p, PROBLEM_FAILED, "paused",
                           "a volume waits for a merge, which is paused: skerry jobs resume merge");
    return 0;
}

/* Lists all PGs, with one extra pass for each merge in progress. A merge moves an object once, so
 * it can hide that object from only one pass. */
static int query_all_pgs(struct listing *l, struct problem *p)
{
    int queried = 0;

    l->spans_count = 0;
    l->to = UINT64_MAX;
    for (uint32_t pass = 0; pass <= l->merges && queried == 0; pass++) {
        free(l->cursors);
        l->cursors = mem_zalloc(map_pool_turn(&l->pool) * sizeof(*l->cursors));
        do {
            queried = query_round(l, p);
        } while (queried > 0);
    }
    spans_merge(l);
    return queried;
}

/* Fills l->spans so that they cover every changed object from l->from to l->to. Repeats the listing
 * until the layout stays the same during one. */
static int list(struct listing *l, struct problem *p)
{
    uint64_t before = 0, after = 0;

    while (refresh_layout(l, &after, p) == 0) {
        if (after != 0 && after == before)
            return 0;
        before = after;
        if ((after != 0 ? query_all_pgs(l, p) : image_io_rest(l->ring->io, MERGE_WAIT_MS, p)) < 0)
            return -1;
    }
    return -1;
}

static int visit_spans(const struct listing *l, struct problem *p)
{
    const uint64_t size = l->pool.object_size, index_mask = (1ull << META_FILE_SHIFT) - 1;

    for (const struct span *s = l->spans; s < l->spans + l->spans_count; s++) {
        if (l->visitor->visit(l->visitor->arg, s->first >> META_FILE_SHIFT,
                              (s->first & index_mask) * size, ((s->last & index_mask) + 1) * size,
                              p) < 0)
            return -1;
    }
    return 0;
}

int volume_list_from(struct image_ring *pages, const struct volume_delta *delta, uint64_t object,
                     const struct volume_visitor *visitor, struct problem *p)
{
    struct listing l = {.ring = pages, .delta = delta, .visitor = visitor, .from = object};
    int result;

    l.spans = mem_alloc_aligned(SPANS_MAX * sizeof(*l.spans), IMAGE_BLOCK);
    pages->since = delta->since;
    pages->retire = on_page;
    pages->arg = &l;
    do {
        result = list(&l, p) < 0 ? -1 : visit_spans(&l, p);
        l.from = l.to + 1;
    } while (result == 0 && l.to != UINT64_MAX);
    pages->arg = NULL;
    free(l.spans);
    free(l.cursors);
    return result;
}

/* ---- Reading ---- */

struct reading {
    struct image_ring *ring;
    uint32_t since;
};

static int read_span(void *arg, uint64_t file, uint64_t from, uint64_t end, struct problem *p)
{
    const struct reading *r = arg;

    r->ring->file = file;
    return image_read_range(r->ring, from, end, true, r->since, p);
}

int volume_read_from(struct image_ring *r, struct image_ring *pages,
                     const struct volume_delta *delta, uint64_t object, struct problem *p)
{
    struct reading reading = {r, delta->since};
    const struct volume_visitor visitor = {.visit = read_span, .arg = &reading};

    pages->handle = r->handle;
    return volume_list_from(pages, delta, object, &visitor, p) < 0 ? -1 : image_ring_drain(r, p);
}
