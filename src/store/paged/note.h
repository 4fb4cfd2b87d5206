/*
 * *Notes* are log records that belong to no object, such as STABLE (stable.h) and LOST (unknown.h).
 * Startup drops a record only if its data is not intact (rule S2 in
 * ../README.md). A note has no data, so it is never dropped.
 *
 * The owner embeds the note, and may free it after note_drop() or when the store closes.
 */

#ifndef STORE_PAGED_NOTE_H
#define STORE_PAGED_NOTE_H

#include <stdint.h>

#include "base/list.h"

struct store;

enum { NOTE_BYTES_MAX = 3072 };

struct note {
    /* Writes the owner's current state, and returns its length. That record is then certain to be composed. */
    uint32_t (*encode)(struct store *s, struct note *n, uint8_t *record);
    /* The last record that was encoded is durable. May call note_log() or note_drop(). */
    void (*durable)(struct store *s, struct note *n);
    uint32_t bytes_max;
    /* True: it stays in the log like an object, and is encoded again when the tail has to pass it.
     * False: it holds the tail (T2), and the first checkpoint whose cut follows it must store what it says. */
    bool is_kept;

    /* Private. */
    bool is_counted;
    uint64_t first_block, last_block;
    struct list in_waiting, in_flight, in_kept;
};

struct notes {
    struct list urgent;    /* waiting, and not kept: no write may begin meanwhile */
    struct list waiting;   /* for space in the ring */
    struct list in_flight; /* by last_block */
    struct list kept;      /* by first_block */
};

/* After the owner has set its fields. */
void note_init(struct note *n);
/* Logs it soon; unless it is kept, before any write that is not applied yet. Repeated calls before encode() make one record. */
void note_log(struct store *s, struct note *n);
/* No callback follows. A start may still find its records. */
void note_drop(struct store *s, struct note *n);
/* During replay: a kept note has content from a record that begins in this block. The last call counts. */
void note_found(struct store *s, struct note *n, uint64_t block);

/* For the ring. */
static inline bool notes_are_waiting(const struct notes *notes)
{
    return !list_empty(&notes->urgent) || !list_empty(&notes->waiting);
}

void notes_init(struct notes *notes);
void note_composed(struct store *s, struct note *n, uint64_t first_block, uint64_t last_block);
void notes_acknowledge(struct store *s);
/* The oldest kept note, if it begins before this block; otherwise NULL. */
struct note *notes_oldest(const struct store *s, uint64_t before);

#endif /* STORE_PAGED_NOTE_H */
