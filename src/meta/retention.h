/* Which restore points a backup keeps: "last=3,hourly=24,daily=30". Periods are in UTC. Pure. */

#ifndef META_RETENTION_H
#define META_RETENTION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum retention_rule {
    RETENTION_LAST,
    RETENTION_HOURLY,
    RETENTION_DAILY,
    RETENTION_WEEKLY, /* from Monday on */
    RETENTION_MONTHLY,
    RETENTION_YEARLY,
    RETENTION_RULES
};

enum { RETENTION_POINTS_MAX = 900 }; /* all rules together */

struct retention {
    uint32_t counts[RETENTION_RULES];
};

/* Returns NULL, or what is wrong with the text. */
const char *retention_parse(const char *text, struct retention *out);

/*
 * `times_ms` are those of the points, in the order in which they were made. A rule keeps the newest
 * point of each of its last periods *that have one*, so neither a pause nor a clock that jumps expires
 * anything. Each rule keeps the newest point.
 */
void retention_select(const struct retention *r, const int64_t *times_ms, size_t count,
                      bool *is_kept);

#endif /* META_RETENTION_H */
