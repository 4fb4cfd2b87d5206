/*
 * One HTTP/1.1 request on a connection of its own: what a command needs to call the admin API without
 * loading libcurl. It follows no proxy and no redirect. The call blocks, and any thread may make it.
 */

#ifndef HOST_HTTP_H
#define HOST_HTTP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum http_result {
    HTTP_ANSWERED,
    HTTP_FAILED,
    HTTP_NOT_TRUSTED,
    HTTP_TIMED_OUT,
    HTTP_INTERRUPTED,
};

struct http_call {
    const char *server; /* a unix socket's path, or http[s]://HOST[:PORT][/PREFIX] */
    const char *method;
    const char *path;    /* with its first slash, already encoded */
    const char *headers; /* each line ends with CRLF */
    const char *body;    /* NULL: none */
    const char *ca_file; /* the only CAs that are trusted; NULL: the system's */
    const char *pin;     /* "sha256//" and Base64: only the key counts, not CA or name; or NULL */
    uint32_t timeout_s;  /* for all of it */
    bool (*is_interrupted)(void); /* asked once a second, and after a signal; or NULL */

    unsigned status;
    char *reply; /* the body. The caller frees it, also after a failure */
    size_t reply_len;
    int os_error;    /* after a failure: an errno, or 0 */
    const char *why; /* after a failure */
};

bool http_is_url(const char *server);

enum http_result http_call(struct http_call *call);

#endif /* HOST_HTTP_H */
