/*
 * The journal of the write-back cache (cache.c): the layout of cached writes in memory that may
 * outlive the process (io/keeper.h). A process may be killed between any two stores to that memory,
 * and the next process finds each write whole or not at all.
 *
 * Writes are numbered in the order of their arrival. Their space is freed in that order too.
 */

#ifndef CLIENT_JOURNAL_H
#define CLIENT_JOURNAL_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    JOURNAL_WRITES = 256,
    JOURNAL_BYTES = 4 << 20,
    JOURNAL_WRITE_MAX = 1 << 20,
    JOURNAL_BLOCK = 4096,
};

/* Who had the pen of the image, in which epoch. */
struct journal_pen {
    uint64_t client, epoch;
};

struct journal_write {
    _Atomic uint64_t number; /* 0: none. Set last */
    uint64_t offset;         /* in the image */
    uint32_t len, at;        /* in `data` */
};

struct journal_head {
    _Atomic uint32_t format;
    _Atomic uint32_t has_lost; /* and nobody is known to have heard of it */
    /* While the image's row shows one of these, nobody else has written since our writes. */
    struct journal_pen held, asked;
    struct journal_write writes[JOURNAL_WRITES]; /* by number, round and round */
};

/* Zeros are an empty one. */
struct journal {
    struct journal_head head;
    _Alignas(JOURNAL_BLOCK) uint8_t data[JOURNAL_BYTES];
};

/* The numbers from `first` to before `end`; some in between may be gone. */
struct journal_span {
    uint64_t first, end;
    uint32_t at; /* where the next data goes */
};

/* What an earlier process has left. If that makes no sense, it is lost. Add nothing to what was found
 * until it is all gone. */
struct journal_span journal_open(struct journal *j);

bool journal_has_room(const struct journal *j, const struct journal_span *s, uint32_t len);
/* Its number; 0: there is no room. */
uint64_t journal_add(struct journal *j, struct journal_span *s, uint64_t offset, const void *data,
                     uint32_t len);
void journal_remove(struct journal *j, struct journal_span *s, uint64_t number);
void journal_lose(struct journal *j, struct journal_span *s); /* all */

/* NULL: it is gone. */
static inline const struct journal_write *journal_find(const struct journal *j, uint64_t number)
{
    const struct journal_write *w = &j->head.writes[number % JOURNAL_WRITES];

    return atomic_load_explicit(&w->number, memory_order_relaxed) == number ? w : NULL;
}

uint64_t journal_end(const struct journal_head *head); /* behind the highest number */
bool journal_has_before(const struct journal_head *head, uint64_t end);

bool journal_knows_pen(const struct journal_head *head, struct journal_pen pen);
void journal_hold_pen(struct journal *j, struct journal_pen pen);
/* `client` is about to take it from `pen`. */
void journal_ask_pen(struct journal *j, struct journal_pen pen, uint64_t client);

#endif /* CLIENT_JOURNAL_H */
