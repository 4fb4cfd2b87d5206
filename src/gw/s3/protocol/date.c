#include <stdio.h>
#include <time.h>

#include "base/check.h"
#include "base/date.h"
#include "gw/s3/protocol/http.h"

/* The program never leaves the locale "C", in which strptime() and strftime() speak HTTP. */

/* Years have four digits, here and where a date is written again. A leap second may lead out. */
static const int64_t FIRST = -62167219200, LAST = 253402300799;

static bool date_parse_as(const char *text, const char *format, int64_t *seconds)
{
    struct tm tm = {0};
    const char *end = strptime(text, format, &tm);

    if (end == NULL || *end != '\0' || !date_day_exists(&tm))
        return false;
    *seconds = timegm(&tm);
    return *seconds >= FIRST && *seconds <= LAST;
}

static bool date_copy(struct slice text, char dst[40])
{
    if (text.len == 0 || text.len >= 40)
        return false;
    memcpy(dst, text.base, text.len);
    dst[text.len] = '\0';
    return true;
}

bool s3_date_parse(struct slice text, int64_t *seconds)
{
    char date[40];

    return date_copy(text, date) && (date_parse_as(date, "%a, %d %b %Y %H:%M:%S GMT", seconds) ||
                                     date_parse_as(date, "%a, %d %b %Y %H:%M:%S +0000", seconds) ||
                                     date_parse_as(date, "%a, %d %b %Y %H:%M:%S -0000", seconds) ||
                                     date_parse_as(date, "%A, %d-%b-%y %H:%M:%S GMT", seconds) ||
                                     date_parse_as(date, "%a %b %e %H:%M:%S %Y", seconds));
}

bool s3_date_parse_basic(struct slice text, int64_t *seconds)
{
    static const char form[] = "########T######Z";
    char date[40];

    if (text.len != sizeof(form) - 1 || !date_copy(text, date))
        return false;
    for (size_t i = 0; i < text.len; i++) {
        if (form[i] == '#' ? date[i] < '0' || date[i] > '9' : date[i] != form[i])
            return false;
    }
    return date_parse_as(date, "%Y%m%dT%H%M%SZ", seconds);
}

static struct tm date_split(int64_t seconds)
{
    struct tm tm;
    time_t t = seconds;

    check(gmtime_r(&t, &tm) != NULL);
    return tm;
}

void s3_date_basic(int64_t seconds, char out[S3_DATE_BASIC_SIZE])
{
    struct tm tm = date_split(seconds);

    check(strftime(out, S3_DATE_BASIC_SIZE, "%Y%m%dT%H%M%SZ", &tm) > 0);
}

void s3_date_http(int64_t seconds, char out[S3_DATE_HTTP_SIZE])
{
    struct tm tm = date_split(seconds);

    check(strftime(out, S3_DATE_HTTP_SIZE, "%a, %d %b %Y %H:%M:%S GMT", &tm) > 0);
}

void s3_date_iso(int64_t ns, char out[S3_DATE_ISO_SIZE])
{
    const int64_t second = 1000000000;
    int64_t rest = ns % second < 0 ? ns % second + second : ns % second;
    struct tm tm = date_split((ns - rest) / second);
    char date[20];

    check(strftime(date, sizeof(date), "%Y-%m-%dT%H:%M:%S", &tm) > 0);
    snprintf(out, S3_DATE_ISO_SIZE, "%s.%03uZ", date, (unsigned)(rest / 1000000) % 1000);
}
