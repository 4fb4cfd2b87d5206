/* Reads one HTTP/1.1 reply (RFC 9112) from bytes that arrive in any portions. It does no I/O. */

#ifndef HOST_HTTP_REPLY_H
#define HOST_HTTP_REPLY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum { HTTP_REPLY_MAX = 256 << 20, HTTP_REPLY_LINE_MAX = 16 << 10 };

enum http_reply_stage {
    HTTP_REPLY_STATUS,
    HTTP_REPLY_HEADER,
    HTTP_REPLY_BODY,
    HTTP_REPLY_CHUNK_SIZE,
    HTTP_REPLY_CHUNK_END,
    HTTP_REPLY_WHOLE,
    HTTP_REPLY_BROKEN,
};

/* It begins as zeroes. The caller frees `body`. */
struct http_reply {
    enum http_reply_stage stage;
    const char *why; /* it is broken */
    unsigned status;
    char *body;
    size_t body_len, body_size;

    bool has_length, is_chunked; /* neither: the body ends with the connection */
    uint64_t left;               /* of the body or the chunk */
    size_t line_len;
    char line[HTTP_REPLY_LINE_MAX];
};

/* It is whole or broken. Whatever arrives after that is ignored. */
bool http_reply_is_over(const struct http_reply *r);

void http_reply_take(struct http_reply *r, const char *bytes, size_t len);

/* The server has closed the connection in good order. The reply is over afterwards. */
void http_reply_end(struct http_reply *r);

#endif /* HOST_HTTP_REPLY_H */
