/*
 * Keeps the data of deleted or replaced S3 objects from being freed while downloads may read it
 * (../README.md, Q5 to Q8). A download *pins* its object's *body*, the list of its data segments
 * (pins.h). Downloads from a database below SCHEMA_LEVEL_PINS have no pins, and rely on a timer
 * that delays freeing by BUCKET_GARBAGE_S.
 */

#include "volume/bucket/internal.h"

#include <errno.h>

#include "base/mutant.h"
#include "volume/schema.h"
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
    return b->level >= SCHEMA_LEVEL_PINS ? b->pins : NULL;
}

void bucket_pin_body(struct bucket_call *c, uint64_t body)
{
    if (bucket_pins(c->b) == NULL)
        return;
    if (RULE(pins))
        pins_add(c->b->pins, body, c->req->stamp_ns);
    c->reply->number = body;
}

/* -ENOENT: its data may have been freed without a commit. */
static int body_check_stranded(struct buckets *b, uint64_t body)
{
    bool is_alive;

    if (b->pins == NULL || body >= b->pins->stranded_end || pins_has(b->pins, body))
        return 0;
    sqlite3_stmt *st = bucket_query(b, BUCKET_BODY_GET, 1, (int64_t[]){(int64_t)body});
    const int rc = query_row(st, &is_alive);
    sqlite3_reset(st);
    return rc != 0 || is_alive ? rc : -ENOENT;
}

/* Otherwise a dead body loses its segments from the first on, so it is intact while it has that one. */
int bucket_pin(struct bucket_call *c)
{
    sqlite3_stmt *st =
        bucket_query(c->b, BUCKET_SEGMENT_FIRST, 1, (int64_t[]){(int64_t)c->req->body});
    bool found = false;
    int rc = query_row(st, &found);
    const bool is_intact = rc == 0 && found && query_column(st, 0) == 0;

    sqlite3_reset(st);
    if (!is_intact)
        return rc != 0 ? rc : -ENOENT;
    rc = body_check_stranded(c->b, c->req->body);
    if (rc == 0)
        bucket_pin_body(c, c->req->body);
    return rc;
}

/* Downloads from before SCHEMA_LEVEL_PINS rely on the timer. So `pins_since` goes from 0 to the time when
 * pins came into use, and to BUCKET_NO_WAIT once the timer has run out for those downloads. */
static bool timer_has_run_out(struct ages ages, int64_t since_ns)
{
    return since_ns == BUCKET_NO_WAIT ||
           (since_ns != 0 && ages_is_older(ages, since_ns, BUCKET_GARBAGE_S));
}

/* These two are not prepared in advance, because lower levels lack the column. */
static int pins_since_get(struct buckets *b, int64_t *since_ns)
{
    sqlite3_stmt *st;
    bool found = false;
    int rc = sqlite3_prepare_v2(b->db, "SELECT pins_since FROM total", -1, &st, NULL);

    if (rc == SQLITE_OK)
        rc = query_row(st, &found);
    *since_ns = found ? sqlite3_column_int64(st, 0) : 0;
    sqlite3_finalize(st);
    return rc == 0 && !found ? SQLITE_CORRUPT : rc;
}

int bucket_pins_since_set(struct buckets *b, int64_t since_ns)
{
    char sql[64];

    sqlite3_snprintf(sizeof(sql), sql, "UPDATE total SET pins_since = %lld", (long long)since_ns);
    return sqlite3_exec(b->db, sql, NULL, NULL, NULL);
}

bool bucket_relies_on_pins(struct buckets *b, struct ages ages)
{
    int64_t since_ns;

    return bucket_pins(b) != NULL && pins_since_get(b, &since_ns) == 0 &&
           timer_has_run_out(ages, since_ns);
}

int bucket_holds_tick(struct buckets *b, struct ages ages, int64_t *stamp_ns)
{
    int64_t since_ns;

    *stamp_ns = ages.now_ns;
    if (bucket_pins(b) == NULL)
        return 0;
    pins_expire(b->pins, ages.now_ns);
    const int rc = pins_since_get(b, &since_ns);
    if (rc != 0)
        return rc;
    if (since_ns == 0)
        return bucket_pins_since_set(b, ages.now_ns);
    if (!timer_has_run_out(ages, since_ns))
        return 0;
    *stamp_ns = BUCKET_NO_WAIT;
    return since_ns == BUCKET_NO_WAIT ? 0 : bucket_pins_since_set(b, BUCKET_NO_WAIT);
}
