#include "admin/query.h"

#include <stdio.h>
#include <string.h>

#include "admin/body.h"
#include "admin/http.h"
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

static bool refuse(const char *text, size_t len, const struct field *fields, struct problem *p)
{
    problem_set(p, PROBLEM_USAGE, "invalid_query", "the query has an invalid part: \"%.*s\"",
                len < 100 ? (int)len : 100, text);
    problem_why(p, "a parameter is repeated or too long, or its value is out of range");
    for (const struct field *f = fields; f->name != NULL; f++) {
        const char *before = f[1].name != NULL ? "," : " or";
        const size_t used = strlen(p->action);
        char range[64] = "";

        if (f->type == FIELD_INTEGER && f->max != 0)
            snprintf(range, sizeof(range), " (%lld to %lld)", (long long)f->min, (long long)f->max);
        if (f->choices != NULL)
            snprintf(range, sizeof(range), " (%.60s)", f->choices);
        snprintf(p->action + used, sizeof(p->action) - used, "%s %s%s",
                 f == fields ? "use" : before, f->name,
                 f->type == FIELD_BOOLEAN ? " (true or false)" : range);
    }
    return false;
}

/* NULL: the field does not accept it. */
static json_t *parse_value(const struct field *f, const char *text)
{
    uint64_t number;

    if (f->type == FIELD_BOOLEAN)
        return field_choice("true|false", text) >= 0 ? json_boolean(text[0] == 't') : NULL;
    if (f->type == FIELD_STRING)
        return f->choices == NULL || field_choice(f->choices, text) >= 0 ? json_string_nocheck(text)
                                                                         : NULL;
    if (!str_to_u64(text, &number) || number > INT64_MAX || !field_is_in_range(f, (int64_t)number))
        return NULL;
    return json_integer((json_int_t)number);
}

/* KEY=VALUE. An empty value is like none. */
static bool parse_part(const char *text, size_t len, const struct field *fields, struct query *out,
                       struct problem *p)
{
    const size_t key_len = strcspn(text, "=&");
    char key[META_NAME_MAX], value[HTTP_QUERY_MAX];

    snprintf(key, sizeof(key), "%.*s", (int)key_len, text);
    const struct field *f = field_find(fields, key);
    if (f == NULL || key_len == len)
        return true; /* programs written for earlier releases may send anything */
    if (json_object_get(out->values, key) != NULL ||
        !url_decode(text + key_len + 1, len - key_len - 1, value,
                    f->type == FIELD_STRING && f->max >= META_LABELS_MAX ? sizeof(value)
                                                                         : META_LABELS_MAX) ||
        (f->type == FIELD_STRING && !field_is_in_range(f, (int64_t)strlen(value))))
        return refuse(text, len, fields, p);
    out->is_given = true;
    return value[0] == '\0' || json_object_set_new(out->values, key, parse_value(f, value)) == 0 ||
           refuse(value, strlen(value), fields, p);
}

static const char *filter_of(const struct query *q, const char *key)
{
    const char *text = body_text(q->values, key);

    return text != NULL ? text : "";
}

bool query_parse(const char *text, const struct field *fields, struct query *out, struct problem *p)
{
    *out = (struct query){.values = json_object()};
    for (size_t len = 0; *text != '\0'; text += len + (text[len] == '&')) {
        len = strcspn(text, "&");
        if (!parse_part(text, len, fields, out, p))
            return false;
    }
    out->prefix = filter_of(out, "prefix");
    out->pool = filter_of(out, "pool");
    out->label = filter_of(out, "label");
    out->search = filter_of(out, "search");
    out->image = filter_of(out, "image");
    out->snapshot = filter_of(out, "snapshot");
    out->after = filter_of(out, "after");
    out->limit = (uint32_t)body_number(out->values, "limit", UINT32_MAX);
    const json_t *usage = json_object_get(out->values, "usage");
    out->with_usage = usage != NULL ? json_is_true(usage) : out->limit == UINT32_MAX;
    return true;
}
