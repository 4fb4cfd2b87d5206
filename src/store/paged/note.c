#include "store/paged/note.h"

#include "store/internal.h"

void notes_init(struct notes *notes)
{
    list_init(&notes->urgent);
    list_init(&notes->waiting);
    list_init(&notes->in_flight);
    list_init(&notes->kept);
}

void note_init(struct note *n)
{
    check(n->encode != NULL && n->durable != NULL && n->bytes_max <= NOTE_BYTES_MAX);
    n->is_counted = false;
    list_init(&n->in_waiting);
    list_init(&n->in_flight);
    list_init(&n->in_kept);
}

void note_log(struct store *s, struct note *n)
{
    if (list_empty(&n->in_waiting))
        list_push(n->is_kept ? &s->notes.waiting : &s->notes.urgent, &n->in_waiting);
    store_wake(s);
}

/* The ring reserves space for the copy of a kept note, as for an object's. */
static void note_count(struct store *s, struct note *n, bool is_counted)
{
    const uint64_t bytes = n->bytes_max + 2 * PIECE_HEADER;
    const uint64_t change = is_counted * bytes - n->is_counted * bytes;

    s->live_bytes += change;
    s->ring_bytes += change;
    s->retained_bytes += change;
    n->is_counted = is_counted;
}

void note_drop(struct store *s, struct note *n)
{
    note_count(s, n, false);
    list_remove(&n->in_waiting);
    list_remove(&n->in_flight);
    list_remove(&n->in_kept);
}

void note_found(struct store *s, struct note *n, uint64_t block)
{
    check(n->is_kept);
    note_count(s, n, true);
    n->first_block = block;
    list_remove(&n->in_kept);
    list_push(&s->notes.kept, &n->in_kept);
}

/* The tail may pass the previous record at once: a start that finds that tail also finds this record. */
void note_composed(struct store *s, struct note *n, uint64_t first_block, uint64_t last_block)
{
    n->last_block = last_block;
    list_remove(&n->in_flight);
    list_push(&s->notes.in_flight, &n->in_flight);
    if (n->is_kept)
        note_found(s, n, first_block);
    else
        checkpoint_hold_tail(s, first_block);
}

void notes_acknowledge(struct store *s)
{
    while (!list_empty(&s->notes.in_flight)) {
        struct note *n = container_of(s->notes.in_flight.next, struct note, in_flight);
        if (n->last_block > s->head_durable)
            return;
        list_remove(&n->in_flight);
        n->durable(s, n);
    }
}

struct note *notes_oldest(const struct store *s, uint64_t before)
{
    if (list_empty(&s->notes.kept))
        return NULL;
    struct note *n = container_of(s->notes.kept.next, struct note, in_kept);
    return n->first_block < before ? n : NULL;
}
