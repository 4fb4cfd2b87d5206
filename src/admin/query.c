#include "admin/query.h"

#include <string.h>

#include "base/check.h"
#include "base/text.h"

bool url_decode(const char *text, size_t text_len, char *dst, size_t dst_size)
{
    size_t len = 0;

    for (const char *end = text + text_len; text < end; text++) {
        uint8_t c = (uint8_t)*text;
        if (len + 1 >= dst_size)
            return false;
        if (c == '%') {
            if (end - text < 3 || !hex_decode((char[]){text[1], text[2], '\0'}, &c, 1) || c == '\0')
                return false;
            text += 2;
        }
        dst[len++] = (char)c;
    }
    dst[len] = '\0';
    return true;
}

static bool refuse(const char *text, size_t len, struct problem *p)
{
    problem_set(p, PROBLEM_USAGE, "invalid_query", "the query has an invalid part: \"%.*s\"",
                len < 100 ? (int)len : 100, text);
    problem_why(p, "a parameter is repeated or too long, or its value is out of range");
    problem_action(p,
                   "use prefix, search, label, pool, image, snapshot, after, limit (1 to %d) or "
                   "usage (true or false)",
                   QUERY_LIMIT_MAX);
    return false;
}

bool query_parse(const char *text, struct query *out, struct problem *p)
{
    char limit[24] = "", usage[8] = "";
    const struct {
        const char *key;
        char *value;
        size_t size;
    } known[] = {
        {"prefix=", out->prefix, sizeof(out->prefix)},
        {"pool=", out->pool, sizeof(out->pool)},
        {"label=", out->label, sizeof(out->label)},
        {"search=", out->search, sizeof(out->search)},
        {"image=", out->image, sizeof(out->image)},
        {"snapshot=", out->snapshot, sizeof(out->snapshot)},
        {"after=", out->after, sizeof(out->after)},
        {"limit=", limit, sizeof(limit)},
        {"usage=", usage, sizeof(usage)},
    };
    uint64_t number = UINT32_MAX;

    *out = (struct query){0};
    for (size_t len = 0; *text != '\0'; text += len + (text[len] == '&')) {
        len = strcspn(text, "&");
        const size_t key_len = strcspn(text, "=") + 1;
        size_t i = 0;
        while (i < COUNT_OF(known) && strncmp(text, known[i].key, key_len) != 0)
            i++;
        if (i == COUNT_OF(known))
            continue; /* programs written for earlier releases may send anything */
        if (known[i].value[0] != '\0' ||
            !url_decode(text + key_len, len - key_len, known[i].value, known[i].size))
            return refuse(text, len, p);
        out->is_given = true;
    }
    if (limit[0] != '\0' &&
        (!str_to_u64(limit, &number) || number == 0 || number > QUERY_LIMIT_MAX))
        return refuse(limit, strlen(limit), p);
    if (usage[0] != '\0' && strcmp(usage, "true") != 0 && strcmp(usage, "false") != 0)
        return refuse(usage, strlen(usage), p);
    out->limit = (uint32_t)number;
    out->with_usage = usage[0] != '\0' ? strcmp(usage, "true") == 0 : limit[0] == '\0';
    return true;
}
