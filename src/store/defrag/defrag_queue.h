/*
 * The objects that wait for defragmentation on flash, oldest first. Pure, and of a fixed size.
 *
 * Readers go through an image in order, so one entry has a bit for each of 64 consecutive objects. A full
 * queue forgets its oldest entry. Now and then, an object that is added twice also comes out twice.
 */

#ifndef STORE_DEFRAG_DEFRAG_QUEUE_H
#define STORE_DEFRAG_DEFRAG_QUEUE_H

#include "store/store.h"

enum { DEFRAG_SPANS = 4096, DEFRAG_SPAN_OBJECTS = 64 };

struct defrag_span {
    struct store_id first;
    uint64_t bits; /* 0: the entry is unused */
};

/* All zeros is an empty queue. */
struct defrag_queue {
    uint64_t objects;
    uint64_t dropped_total;

    /* Private. */
    struct defrag_span leaving; /* nothing is added to it, so that no object holds up the others */
    uint32_t first, count;
    struct defrag_span spans[DEFRAG_SPANS];
    uint16_t places[2 * DEFRAG_SPANS]; /* by hash: where such a span was put last */
};

void defrag_queue_add(struct defrag_queue *q, const struct store_id *id);
bool defrag_queue_pop(struct defrag_queue *q, struct store_id *out); /* false: it is empty */
void defrag_queue_drop_all(struct defrag_queue *q);

#endif /* STORE_DEFRAG_DEFRAG_QUEUE_H */
