#include "meta/retention.h"

#include <string.h>
#include <time.h>

#include "base/text.h"

enum { HOUR_S = 3600, DAY_S = 24 * HOUR_S, EPOCH_WEEKDAY = 3 }; /* 1970 began on a Thursday */

static const char *const rule_names[RETENTION_RULES] = {"last",   "hourly",  "daily",
                                                        "weekly", "monthly", "yearly"};

const char *retention_parse(const char *text, struct retention *out)
{
    char copy[128];
    uint64_t total = 0, count;

    *out = (struct retention){0};
    if (!str_copy(copy, sizeof(copy), text))
        return "it is too long";
    for (char *rest = copy; rest != NULL;) {
        char *number = strsep(&rest, ",");
        const char *name = strsep(&number, "=");
        uint32_t rule = 0;

        while (rule < RETENTION_RULES && strcmp(name, rule_names[rule]) != 0)
            rule++;
        if (rule == RETENTION_RULES)
            return "the rules are last, hourly, daily, weekly, monthly and yearly";
        if (out->counts[rule] != 0)
            return "it has a rule twice";
        if (number == NULL || !str_to_u64(number, &count) || count == 0)
            return "each rule needs a number above 0";
        if (count > RETENTION_POINTS_MAX - total)
            return "the rules may keep at most 900 points together";
        out->counts[rule] = (uint32_t)count;
        total += count;
    }
    return NULL;
}

static int64_t period_of(enum retention_rule rule, int64_t time_ms, size_t place)
{
    const time_t seconds = time_ms / 1000;
    struct tm date = {0};

    gmtime_r(&seconds, &date);
    const int64_t periods[RETENTION_RULES] = {
        [RETENTION_LAST] = (int64_t)place,
        [RETENTION_HOURLY] = seconds / HOUR_S,
        [RETENTION_DAILY] = seconds / DAY_S,
        [RETENTION_WEEKLY] = (seconds / DAY_S + EPOCH_WEEKDAY) / 7,
        [RETENTION_MONTHLY] = date.tm_year * INT64_C(12) + date.tm_mon,
        [RETENTION_YEARLY] = date.tm_year,
    };
    return periods[rule];
}

void retention_select(const struct retention *r, const int64_t *times_ms, size_t count,
                      bool *is_kept)
{
    memset(is_kept, 0, count * sizeof(*is_kept));
    for (enum retention_rule rule = 0; rule < RETENTION_RULES; rule++) {
        uint32_t left = r->counts[rule];
        int64_t previous = 0;

        for (size_t i = count; i > 0 && left > 0; i--) {
            const int64_t period = period_of(rule, times_ms[i - 1], i);
            if (i < count && period == previous)
                continue;
            is_kept[i - 1] = true;
            previous = period;
            left--;
        }
    }
}
