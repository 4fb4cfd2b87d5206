#include "store/defrag/defrag_queue.h"

#include "base/check.h"
#include "base/prng.h"

static_assert(DEFRAG_SPANS <= UINT16_MAX, "a place has 16 bits");

static struct defrag_span queue_shift(struct defrag_queue *q)
{
    const struct defrag_span oldest = q->spans[q->first];

    check(q->count > 0 && oldest.bits != 0);
    q->spans[q->first].bits = 0;
    q->first = (q->first + 1) % DEFRAG_SPANS;
    q->count--;
    return oldest;
}

static void queue_drop(struct defrag_queue *q, struct defrag_span span)
{
    const uint64_t objects = (uint64_t)__builtin_popcountll(span.bits);

    q->objects -= objects;
    q->dropped_total += objects;
}

static struct defrag_span *queue_span_of(struct defrag_queue *q, struct store_id first)
{
    uint16_t *place = &q->places[mix64(mix64(first.image) ^ first.object) % COUNT_OF(q->places)];
    struct defrag_span *span = &q->spans[*place];

    if (span->bits != 0 && span->first.image == first.image && span->first.object == first.object)
        return span;
    if (q->count == DEFRAG_SPANS)
        queue_drop(q, queue_shift(q));
    *place = (uint16_t)((q->first + q->count++) % DEFRAG_SPANS);
    q->spans[*place].first = first;
    return &q->spans[*place];
}

void defrag_queue_add(struct defrag_queue *q, const struct store_id *id)
{
    const uint64_t index = id->object % DEFRAG_SPAN_OBJECTS, bit = (uint64_t)1 << index;
    struct defrag_span *span = queue_span_of(q, (struct store_id){id->image, id->object - index});

    q->objects += (span->bits & bit) == 0;
    span->bits |= bit;
}

bool defrag_queue_pop(struct defrag_queue *q, struct store_id *out)
{
    if (q->objects == 0)
        return false;
    if (q->leaving.bits == 0)
        q->leaving = queue_shift(q);
    *out = q->leaving.first;
    out->object += (uint64_t)__builtin_ctzll(q->leaving.bits);
    q->leaving.bits &= q->leaving.bits - 1;
    q->objects--;
    return true;
}

void defrag_queue_drop_all(struct defrag_queue *q)
{
    queue_drop(q, q->leaving);
    q->leaving.bits = 0;
    while (q->count > 0)
        queue_drop(q, queue_shift(q));
    check(q->objects == 0);
}
