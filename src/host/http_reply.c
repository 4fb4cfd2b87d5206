#include "host/http_reply.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"

static void reply_break(struct http_reply *r, const char *why)
{
    r->stage = HTTP_REPLY_BROKEN;
    r->why = why;
}

static bool reply_take_status(struct http_reply *r, const char *line)
{
    static const char digits[] = "0123456789";

    if (strncmp(line, "HTTP/1.", 7) != 0 || strspn(line + 7, digits) != 1 || line[8] != ' ' ||
        strspn(line + 9, digits) != 3 || (line[12] != ' ' && line[12] != '\0'))
        return false;
    r->status = (unsigned)strtoul(line + 9, NULL, 10);
    r->has_length = r->is_chunked = false; /* An interim reply may have come before. */
    r->stage = HTTP_REPLY_HEADER;
    return true;
}

/* NULL: the line is another header. */
static const char *reply_value_of(const char *line, const char *name)
{
    const size_t len = strlen(name);

    if (strncasecmp(line, name, len) != 0 || line[len] != ':')
        return NULL;
    return line + len + 1 + strspn(line + len + 1, " \t");
}

static bool reply_take_header(struct http_reply *r, const char *line)
{
    const char *value;
    uint64_t len;

    /* A node states the length, but a reverse proxy may not. No other coding was asked for. */
    if ((value = reply_value_of(line, "Transfer-Encoding")) != NULL) {
        if (r->is_chunked || strcasecmp(value, "chunked") != 0)
            return false;
        r->is_chunked = true;
    } else if ((value = reply_value_of(line, "Content-Length")) != NULL) {
        if (!str_to_u64(value, &len) || (r->has_length && len != r->left))
            return false;
        r->has_length = true;
        r->left = len;
    }
    return true;
}

static enum http_reply_stage reply_stage_after_headers(const struct http_reply *r)
{
    if (r->status / 100 == 1)
        return HTTP_REPLY_STATUS;
    if (r->status == 204 || r->status == 304)
        return HTTP_REPLY_WHOLE;
    if (r->is_chunked)
        return HTTP_REPLY_CHUNK_SIZE;
    return r->has_length && r->left == 0 ? HTTP_REPLY_WHOLE : HTTP_REPLY_BODY;
}

/* Trailers are not awaited, since the connection is not used again. */
static bool reply_take_chunk_size(struct http_reply *r, const char *line)
{
    const char *end = line + strspn(line, "0123456789abcdefABCDEF");
    const char next = end[strspn(end, " \t")];

    if (end == line || (next != '\0' && next != ';'))
        return false;
    r->left = strtoull(line, NULL, 16); /* One that overflows is too long in any case. */
    r->stage = r->left == 0 ? HTTP_REPLY_WHOLE : HTTP_REPLY_BODY;
    return true;
}

static bool reply_take_line(struct http_reply *r, char *line, size_t len)
{
    len -= len > 0 && line[len - 1] == '\r';
    const bool is_empty = len == 0;

    if (memchr(line, '\0', len) != NULL || memchr(line, '\r', len) != NULL)
        return false;
    while (len > 0 && (line[len - 1] == ' ' || line[len - 1] == '\t'))
        len--;
    line[len] = '\0';
    if (r->stage == HTTP_REPLY_STATUS)
        return reply_take_status(r, line);
    if (r->stage == HTTP_REPLY_CHUNK_SIZE)
        return reply_take_chunk_size(r, line);
    if (!is_empty)
        return r->stage == HTTP_REPLY_HEADER && reply_take_header(r, line);
    r->stage = r->stage == HTTP_REPLY_HEADER ? reply_stage_after_headers(r) : HTTP_REPLY_CHUNK_SIZE;
    return true;
}

static void reply_take_text(struct http_reply *r, char c)
{
    if (c != '\n' && r->line_len + 1 < sizeof(r->line)) {
        r->line[r->line_len++] = c;
        return;
    }
    if (c != '\n' || !reply_take_line(r, r->line, r->line_len))
        reply_break(r, "the reply is not valid HTTP");
    r->line_len = 0;
}

/* Returns how many of the bytes belong to the body or the chunk. */
static size_t reply_take_body(struct http_reply *r, const char *bytes, size_t len)
{
    const bool is_counted = r->has_length || r->is_chunked;
    const uint64_t expected = is_counted ? r->left : len;

    if (expected > HTTP_REPLY_MAX - r->body_len) {
        reply_break(r, "the reply is too long");
        return 0;
    }
    len = (size_t)MIN(len, expected);
    check(len > 0);
    if (r->body_len + len > r->body_size) {
        r->body_size = MIN(2 * (r->body_len + len), (size_t)HTTP_REPLY_MAX);
        r->body = mem_realloc(r->body, r->body_size);
    }
    memcpy(r->body + r->body_len, bytes, len);
    r->body_len += len;
    if (is_counted && (r->left -= len) == 0)
        r->stage = r->is_chunked ? HTTP_REPLY_CHUNK_END : HTTP_REPLY_WHOLE;
    return len;
}

bool http_reply_is_over(const struct http_reply *r)
{
    return r->stage == HTTP_REPLY_WHOLE || r->stage == HTTP_REPLY_BROKEN;
}

void http_reply_take(struct http_reply *r, const char *bytes, size_t len)
{
    for (size_t at = 0; at < len && !http_reply_is_over(r);) {
        if (r->stage == HTTP_REPLY_BODY)
            at += reply_take_body(r, bytes + at, len - at);
        else
            reply_take_text(r, bytes[at++]);
    }
}

void http_reply_end(struct http_reply *r)
{
    if (r->stage == HTTP_REPLY_BODY && !r->has_length && !r->is_chunked)
        r->stage = HTTP_REPLY_WHOLE;
    else if (!http_reply_is_over(r))
        reply_break(r, "the connection was closed before the reply was complete");
}
