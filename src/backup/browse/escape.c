#include "backup/browse/escape.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/pool.h"
#include "base/text.h"

/* Controls, line separators, and the marks, overrides and isolates of bidirectional text. */
static bool is_printable(uint32_t c)
{
    return c >= ' ' && !(c >= 0x7f && c <= 0x9f) && c != 0x61c && c != 0x200e && c != 0x200f &&
           !(c >= 0x2028 && c <= 0x202e) && !(c >= 0x2066 && c <= 0x2069);
}

/* Returns the length of the printable UTF-8 character at `p`, or 0 if there is none. */
static size_t printable_len(const uint8_t *p, size_t left)
{
    static const uint32_t lowest[] = {0, 0, 0x80, 0x800, 0x10000};
    const size_t len = *p < 0x80 ? 1 : *p < 0xc0 ? 0 : *p < 0xe0 ? 2 : *p < 0xf0 ? 3 : 4;
    uint32_t c = len == 1 ? *p : *p & (0xffu >> len);

    if (len == 0 || len > left)
        return 0;
    for (size_t i = 1; i < len; i++) {
        if ((p[i] & 0xc0) != 0x80)
            return 0;
        c = c << 6 | (p[i] & 0x3fu);
    }
    const bool is_valid = c >= lowest[len] && c <= 0x10ffff && !(c >= 0xd800 && c <= 0xdfff);
    return is_valid && is_printable(c) ? len : 0;
}

json_t *escape_name(struct slice name)
{
    const uint8_t *bytes = name.base;
    char *text = mem_zalloc(4 * name.len + 1), *end = text;

    for (size_t at = 0; at < name.len;) {
        const size_t len = printable_len(bytes + at, name.len - at);
        if (bytes[at] == '\\')
            *end++ = '\\';
        if (len > 0)
            end = mempcpy(end, bytes + at, len);
        else
            end += snprintf(end, sizeof("\\xNN"), "\\x%02x", bytes[at]);
        at += len > 0 ? len : 1;
    }
    json_t *string = json_string(text);
    free(text);
    return string;
}

bool unescape_name(const char *text, char *dst, size_t dst_size)
{
    size_t len = 0;

    for (; *text != '\0'; text++) {
        uint8_t byte = (uint8_t)*text;
        if (byte == '\\' && text[1] == '\\') {
            text++;
        } else if (byte == '\\') {
            if (text[1] != 'x' || text[2] == '\0' ||
                !hex_decode((char[]){text[2], text[3], '\0'}, &byte, 1))
                return false;
            text += 3;
        }
        if (byte == 0 || len + 1 >= dst_size)
            return false;
        dst[len++] = (char)byte;
    }
    dst[len] = '\0';
    return true;
}
