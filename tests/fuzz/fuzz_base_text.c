/* What people type: durations, dates, saved keys, and text that may hold a secret. */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/date.h"
#include "base/key_text.h"
#include "base/pool.h"
#include "base/redact.h"
#include "base/text.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define DIGITS "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"

/* Whatever precedes a token, it is masked. */
static void check_redaction(const char *before)
{
    const size_t size = strlen(before) + sizeof(" skerry_" DIGITS);
    char *text = mem_zalloc(size);

    snprintf(text, size, "%s skerry_" DIGITS, before);
    redact(text);
    const size_t len = strlen(text);
    check(len < size && strcmp(text + len - strlen(" skerry_***"), " skerry_***") == 0);
    free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = memcpy(mem_zalloc(size + 1), data, size);
    const struct slice bytes = {data, size};
    int64_t ms, stored_ms;
    uint64_t ns, minutes_ns;

    if (date_parse(bytes, &ms))
        check(date_parse_stored(bytes, &stored_ms) && stored_ms == ms);
    if (str_to_ns(text, &ns) && str_may_mean_months(text)) {
        *strchr(text, 'M') = 'm';
        check(str_to_ns(text, &minutes_ns) && minutes_ns == ns);
    }
    check_redaction(text);
    (void)redact_may_have_key(text);
    const size_t len = key_text_strip(text, size);
    check(len <= size && strlen(text) == len && strpbrk(text, " \t\r\n") == NULL);
    free(text);
    return 0;
}
