/* What keeps the dead data of buckets from being freed: pins, or the timer (../README.md, Q5 to Q7). */

#include "volume/bucket/internal.h"

#include <errno.h>

#include "base/mutant.h"
#include "meta/level.h"
#include "volume/bucket/pins.h"

void buckets_set_pins(struct buckets *b, struct pins *pins)
{
    uint64_t last;

    b->pins = pins;
    if (bucket_number_last(b, &last) == 0 && last < pins->inherited_end)
        pins->inherited_end = RULE(inherited_pins) ? last + 1 : 1;
}

struct pins *bucket_pins(const struct buckets *b)
{
    return b->level >= META_LEVEL_PINS ? b->pins : NULL;
}

void bucket_pin_body(struct bucket_call *c, uint64_t body)
{
    if (bucket_pins(c->b) == NULL)
        return;
    if (RULE(pins))
        pins_add(c->b->pins, body, c->req->stamp_ns);
    c->reply->number = body;
}

/* A dead body loses its segments from the first on, so it is intact while it has that one. */
int bucket_pin(struct bucket_call *c)
{
    sqlite3_stmt *st =
        bucket_query(c->b, BUCKET_SEGMENT_FIRST, 1, (int64_t[]){(int64_t)c->req->body});
    bool found = false;
    const int rc = query_row(st, &found);
    const bool is_intact = rc == 0 && found && query_column(st, 0) == 0;

    sqlite3_reset(st);
    if (!is_intact)
        return rc != 0 ? rc : -ENOENT;
    bucket_pin_body(c, c->req->body);
    return 0;
}

/* Downloads from before feature level 4 rely on the timer. So `pins_since` goes from 0 to the time when
 * pins came into use, and to BUCKET_NO_WAIT once the timer has run out for those downloads. */
int bucket_holds_tick(struct buckets *b, struct ages ages, int64_t *stamp_ns)
{
    sqlite3_stmt *st = b->queries[BUCKET_PINS_SINCE_GET];
    bool found;

    *stamp_ns = ages.now_ns;
    if (bucket_pins(b) == NULL)
        return 0;
    pins_expire(b->pins, ages.now_ns);
    const int rc = query_row(st, &found);
    if (rc != 0 || !found)
        return rc != 0 ? rc : SQLITE_CORRUPT;
    const int64_t since_ns = sqlite3_column_int64(st, 0);
    sqlite3_reset(st);

    if (since_ns == 0)
        return bucket_run(b, BUCKET_PINS_SINCE_SET, (uint64_t)ages.now_ns);
    if (since_ns != BUCKET_NO_WAIT && !ages_is_older(ages, since_ns, BUCKET_GARBAGE_S))
        return 0;
    *stamp_ns = BUCKET_NO_WAIT;
    return since_ns == BUCKET_NO_WAIT
               ? 0
               : bucket_run(b, BUCKET_PINS_SINCE_SET, (uint64_t)BUCKET_NO_WAIT);
}
