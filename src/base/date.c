#include "base/date.h"

#include <ctype.h>
#include <string.h>

bool date_day_exists(const struct tm *tm)
{
    struct tm day = {.tm_year = tm->tm_year, .tm_mon = tm->tm_mon, .tm_mday = tm->tm_mday};

    (void)timegm(&day); /* normalizes it */
    return day.tm_mday == tm->tm_mday;
}

static bool parse(struct slice text, int64_t *ms, bool *day_exists)
{
    struct tm tm = {0}, zone = {0};
    int64_t fraction_ms = 0;
    char date[48] = "";

    if (text.len == 0 || text.len >= sizeof(date))
        return false;
    memcpy(date, text.base, text.len);
    const char *rest = strptime(date, "%Y-%m-%d", &tm);
    if (rest != NULL && *rest != '\0')
        rest = strptime(rest, "T%H:%M:%S", &tm);
    if (rest != NULL && *rest == '.') {
        for (int64_t unit = 100; isdigit((unsigned char)*++rest); unit /= 10)
            fraction_ms += (*rest - '0') * unit;
    }
    if (rest != NULL && *rest != '\0')
        rest = strptime(rest, "%z", &zone);
    if (rest != date + text.len)
        return false;
    *day_exists = date_day_exists(&tm);
    *ms = ((int64_t)timegm(&tm) - zone.tm_gmtoff) * 1000 + fraction_ms;
    return true;
}

bool date_parse(struct slice text, int64_t *ms)
{
    bool day_exists;

    return parse(text, ms, &day_exists) && day_exists;
}

bool date_parse_stored(struct slice text, int64_t *ms)
{
    bool day_exists;

    return parse(text, ms, &day_exists);
}
