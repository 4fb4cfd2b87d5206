#include "base/key_text.h"

#include <string.h>

#include "base/check.h"

size_t key_text_filler(const char *text, size_t len)
{
    static const char *const fillers[] = {
        "\xef\xbb\xbf", /* byte order marks: UTF-8, and UTF-16 in both orders */
        "\xff\xfe",     "\xfe\xff", "\xc2\xa0", /* no-break space */
        "\xc2\xad",                             /* soft hyphen */
        "\xe2\x80\x8b",                         /* zero-width space */
        "\xe2\x80\xa8",                         /* line separator */
        "\xe2\x80\xaf",                         /* narrow no-break space */
        "\x1a",                                 /* the end of a DOS file */
    };

    if (text[0] == '\0' || text[0] == ' ' || (text[0] >= '\t' && text[0] <= '\r'))
        return 1;
    for (size_t i = 0; i < COUNT_OF(fillers); i++) {
        const size_t filler_len = strlen(fillers[i]);
        if (filler_len <= len && memcmp(text, fillers[i], filler_len) == 0)
            return filler_len;
    }
    return 0;
}

size_t key_text_strip(char *text, size_t len)
{
    size_t kept = 0;

    for (size_t at = 0; at < len;) {
        const size_t filler_len = key_text_filler(text + at, len - at);
        if (filler_len == 0)
            text[kept++] = text[at++];
        at += filler_len;
    }
    memset(text + kept, 0, len - kept + 1);
    return kept;
}
