/* Dates in ISO 8601, such as 2030-01-01 or 2030-01-01T12:00:00.5+02:00. Without an offset, they are in UTC. */

#ifndef BASE_DATE_H
#define BASE_DATE_H

#include <stdbool.h>
#include <stdint.h>
#include <time.h>

#include "base/bytes.h"

/* In ms since 1970. It refuses days that do not exist. */
bool date_parse(struct slice text, int64_t *ms);

/* For stored documents, in which earlier releases accepted such days: 30 February is 2 March. */
bool date_parse_stored(struct slice text, int64_t *ms);

/* Does the month have that day? strptime() checks only that it is at most 31. */
bool date_day_exists(const struct tm *tm);

#endif /* BASE_DATE_H */
