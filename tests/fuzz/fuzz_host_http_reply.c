/* A reply means the same however it is divided, and its body has the length that it states. */

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/check.h"
#include "host/http_reply.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void parse(struct http_reply *r, const char *start, const char *text, size_t len,
                  size_t step)
{
    *r = (struct http_reply){0};
    http_reply_take(r, start, strlen(start));
    for (size_t at = 0; at < len; at += step)
        http_reply_take(r, text + at, MIN(step, len - at));
    http_reply_end(r);
    check(http_reply_is_over(r) && r->body_len <= len);
    check((r->stage == HTTP_REPLY_BROKEN) == (r->why != NULL));
}

/* The input continues each of these, which mutations would rarely spell. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char *const starts[] = {
        "",
        "HTTP/1.1 ",
        "HTTP/1.1 100 Continue\r\n",
        "HTTP/1.1 200 OK\r\n",
        "HTTP/1.1 200 OK\r\nContent-Length: ",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n",
    };
    static struct http_reply a, b;

    for (size_t i = 0; i < COUNT_OF(starts); i++) {
        parse(&a, starts[i], (const char *)data, size, size);
        parse(&b, starts[i], (const char *)data, size, 1 + size % 3);
        check(a.stage == b.stage && a.status == b.status && a.body_len == b.body_len);
        check(a.body_len == 0 || memcmp(a.body, b.body, a.body_len) == 0);
        free(a.body);
        free(b.body);
    }
    parse(&a, "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n", (const char *)data, size, 2);
    check((a.stage == HTTP_REPLY_WHOLE) == (size >= 9) && a.body_len == MIN(size, 9));
    free(a.body);
    return 0;
}
