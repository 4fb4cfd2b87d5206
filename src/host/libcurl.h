/*
 * libcurl, for S3 backup targets and Kubernetes. It is loaded on demand, because it brings some
 * twenty libraries that would slow every command's start, and because its soname and its symbol
 * versions differ between distributions. It stays loaded.
 */

#ifndef HOST_LIBCURL_H
#define HOST_LIBCURL_H

#include <curl/curl.h>

#include "meta/problem.h"

/* All of them exist in libcurl 7.62. */
/* clang-format off */
#define LIBCURL_FUNCTIONS(X) \
    X(global_init) X(easy_init) X(easy_cleanup) X(easy_reset) X(easy_setopt) X(easy_getinfo) \
    X(easy_perform) X(easy_strerror) X(slist_append) X(slist_free_all) \
    X(url) X(url_set) X(url_cleanup)
/* clang-format on */

struct libcurl {
#define X(name) __typeof__(curl_##name) *(name);
    LIBCURL_FUNCTIONS(X)
#undef X
};

/* Valid once libcurl_load() has succeeded. */
extern struct libcurl libcurl;

/* Any thread may call it, also again after a failure. -1 with the problem. */
int libcurl_load(struct problem *p);

#endif /* HOST_LIBCURL_H */
