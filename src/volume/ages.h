/*
 * Measures the age of rows in a volume's database. Times that users see (mtime) come from the wall
 * clock, which may be set at any time. Ages are instead differences of *stamps*. The stamps of an
 * owner (the node that runs the database) start from the wall clock when it opens the volume, and
 * then follow the monotonic clock.
 *
 * Stamps of different owners cannot be compared. A row that was written before the volume was
 * opened counts as written at the opening, so its real age may be higher, but never lower. There is
 * one exception: if an earlier owner's clock was ahead by less than the age in question, its stamp
 * is taken for this owner's, and the row counts as younger than it is.
 */

#ifndef VOLUME_AGES_H
#define VOLUME_AGES_H

#include <stdbool.h>
#include <stdint.h>

struct ages {
    int64_t opened_ns, now_ns; /* stamps */
};

/* Stamps from … to, both included. */
struct ages_range {
    int64_t from_ns, to_ns;
};

/* A row whose stamp lies outside this range is older than `seconds`. */
static inline struct ages_range ages_younger(struct ages a, int64_t seconds)
{
    int64_t from_ns = a.now_ns - seconds * 1000000000;

    if (from_ns < a.opened_ns)
        return (struct ages_range){INT64_MIN, INT64_MAX};
    return (struct ages_range){from_ns, a.now_ns};
}

static inline bool ages_is_older(struct ages a, int64_t stamp_ns, int64_t seconds)
{
    struct ages_range younger = ages_younger(a, seconds);
    return stamp_ns < younger.from_ns || stamp_ns > younger.to_ns;
}

#endif /* VOLUME_AGES_H */
