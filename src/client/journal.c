#include "client/journal.h"

#include <string.h>

#include "base/check.h"

enum { JOURNAL_FORMAT = 1 };

static bool write_makes_sense(const struct journal_write *w, uint32_t place)
{
    return w->number % JOURNAL_WRITES == place && w->number <= INT64_MAX && w->len > 0 &&
           w->len <= JOURNAL_WRITE_MAX && w->at <= JOURNAL_BYTES - w->len && w->offset <= INT64_MAX;
}

struct journal_span journal_open(struct journal *j)
{
    struct journal_span s = {.first = UINT64_MAX, .end = journal_end(&j->head)};
    bool makes_sense = j->head.format <= JOURNAL_FORMAT;

    for (uint32_t place = 0; place < JOURNAL_WRITES; place++) {
        const uint64_t number = j->head.writes[place].number;
        if (number == 0)
            continue;
        makes_sense = makes_sense && write_makes_sense(&j->head.writes[place], place);
        s.first = number < s.first ? number : s.first;
    }
    s.first = s.first < s.end ? s.first : s.end;
    if (!makes_sense || s.end - s.first > JOURNAL_WRITES) {
        s.end = 1;
        journal_lose(j, &s);
    }
    j->head.format = JOURNAL_FORMAT;
    return s;
}

/* Data is in one piece, and never reaches that of the first write. -1: there is no room. */
static int64_t journal_place(const struct journal *j, const struct journal_span *s, uint32_t len)
{
    if (s->first == s->end)
        return 0;
    const uint32_t first_at = journal_find(j, s->first)->at;
    if (s->at <= first_at)
        return len <= first_at - s->at ? (int64_t)s->at : -1;
    if (len <= JOURNAL_BYTES - s->at)
        return s->at;
    return len <= first_at ? 0 : -1;
}

static uint32_t journal_room(uint32_t len)
{
    return (len + JOURNAL_BLOCK - 1) / JOURNAL_BLOCK * JOURNAL_BLOCK;
}

/* -1: all numbers are in use, or the data has no place. */
static int64_t journal_place_next(const struct journal *j, const struct journal_span *s,
                                  uint32_t len)
{
    return s->end - s->first < JOURNAL_WRITES ? journal_place(j, s, journal_room(len)) : -1;
}

bool journal_has_room(const struct journal *j, const struct journal_span *s, uint32_t len)
{
    return journal_place_next(j, s, len) >= 0;
}

uint64_t journal_add(struct journal *j, struct journal_span *s, uint64_t offset, const void *data,
                     uint32_t len)
{
    check(len > 0 && len <= JOURNAL_WRITE_MAX);

    const int64_t at = journal_place_next(j, s, len);
    if (at < 0)
        return 0;

    struct journal_write *w = &j->head.writes[s->end % JOURNAL_WRITES];
    memcpy(j->data + at, data, len);
    w->offset = offset;
    w->len = len;
    w->at = (uint32_t)at;
    atomic_store(&w->number, s->end);
    s->at = (uint32_t)at + journal_room(len);
    return s->end++;
}

void journal_remove(struct journal *j, struct journal_span *s, uint64_t number)
{
    check(journal_find(j, number) != NULL);

    atomic_store(&j->head.writes[number % JOURNAL_WRITES].number, 0);
    while (s->first < s->end && journal_find(j, s->first) == NULL)
        s->first++;
}

void journal_lose(struct journal *j, struct journal_span *s)
{
    atomic_store(&j->head.has_lost, 1);
    for (uint32_t place = 0; place < JOURNAL_WRITES; place++)
        atomic_store(&j->head.writes[place].number, 0);
    s->first = s->end;
}

uint64_t journal_end(const struct journal_head *head)
{
    uint64_t end = 1;

    for (uint32_t place = 0; place < JOURNAL_WRITES; place++) {
        if (head->writes[place].number >= end)
            end = head->writes[place].number + 1;
    }
    return end;
}

bool journal_has_before(const struct journal_head *head, uint64_t end)
{
    for (uint32_t place = 0; place < JOURNAL_WRITES; place++) {
        if (head->writes[place].number != 0 && head->writes[place].number < end)
            return true;
    }
    return false;
}

/* ---- The pen ---- */

static bool pen_is(struct journal_pen a, struct journal_pen b)
{
    return a.client == b.client && a.epoch == b.epoch;
}

bool journal_knows_pen(const struct journal_head *head, struct journal_pen pen)
{
    return pen.client != 0 && (pen_is(pen, head->held) || pen_is(pen, head->asked));
}

/* Half of a change would name a pen that we may never have had. */
static void pen_set(struct journal_pen *to, struct journal_pen pen)
{
    if (pen_is(*to, pen))
        return;
    to->client = 0;
    atomic_signal_fence(memory_order_seq_cst);
    to->epoch = pen.epoch;
    atomic_signal_fence(memory_order_seq_cst);
    to->client = pen.client;
    atomic_signal_fence(memory_order_seq_cst);
}

void journal_hold_pen(struct journal *j, struct journal_pen pen)
{
    pen_set(&j->head.held, pen);
}

void journal_ask_pen(struct journal *j, struct journal_pen pen, uint64_t client)
{
    pen_set(&j->head.held, pen);
    pen_set(&j->head.asked, (struct journal_pen){client, pen.epoch + 1});
}
