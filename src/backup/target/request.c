/*
 * Sends a backup target's S3 requests with libcurl.
 *
 * The S3 gateway's own code signs the requests, because libcurl's signatures are wrong in some of
 * its versions. No proxy, netrc file or redirect is followed: a request goes to the endpoint and
 * nowhere else.
 */

#include "backup/target/request.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <time.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"
#include "gw/s3/protocol/auth.h"
#include "gw/s3/protocol/xml.h"

enum {
    REPLY_MAX = S3_LIFECYCLE_MAX, /* what the XML parser takes */
    PAUSE_FIRST_MS = 500,
    ERROR_MAX = 4096, /* of a reply that may be data, so much is kept in case it is an error */
    PAUSE_MAX_MS = 8000,
    /* In bytes a second. Less counts as no progress: of one request, and of all together. */
    PROGRESS_MIN = 256,
    TOTAL_PROGRESS_MIN = 16 << 10,
};

/* The headers of a reply that matter. */
enum header { HEADER_RANGE, HEADER_ETAG, HEADER_CLUSTER, HEADERS };

/* A request as it is sent, and one attempt at it. */
struct exchange {
    struct endpoint *endpoint;
    struct request *request;
    CURL *curl;
    char path[S3_TARGET_MAX]; /* encoded, with the query */
    size_t path_len;
    char sha256[65], md5[S3_SUM_TEXT_SIZE], md5_hex[33];
    size_t sent;
    bool is_overlong; /* the reply was cut off by us */
    char error[CURL_ERROR_SIZE];
    char headers[HEADERS][128]; /* "" if the reply has none; cut, if longer than any valid one */

    /* The attempt's age, and the bytes that the whole target had moved, when its speed was last judged. */
    curl_off_t judged_us;
    uint64_t judged_bytes;
};

/* ---- What is sent ---- */

static void path_add(struct exchange *s, const char *mark, const char *text, bool is_param)
{
    s->path_len +=
        (size_t)snprintf(s->path + s->path_len, sizeof(s->path) - s->path_len, "%s", mark);
    check(s->path_len + 3 * strlen(text) < sizeof(s->path));
    s->path_len += s3_uri_encode(text_slice(text), is_param, s->path + s->path_len,
                                 sizeof(s->path) - s->path_len);
    s->path[s->path_len] = '\0';
}

static void path_build(struct exchange *s)
{
    const struct request *r = s->request;
    const char *mark = "?";

    path_add(s, "/", s->endpoint->bucket, false);
    if (r->name != NULL) {
        path_add(s, "/", s->endpoint->prefix, false);
        path_add(s, "", r->name, false);
    }
    for (size_t i = 0; i < REQUEST_PARAMS_MAX; i++) {
        if (r->params[i].value == NULL)
            continue;
        path_add(s, mark, r->params[i].name, true);
        path_add(s, "=", r->params[i].value, true);
        mark = "&";
    }
}

/* S3 wants Content-MD5 with whatever sets a lock, and so with any PUT to a bucket that has a default
 * retention. */
static void body_hash(struct exchange *s)
{
    const struct request *r = s->request;
    const bool has_md5 = strcmp(r->method, "PUT") == 0;
    uint8_t digest[S3_SUM_MAX];
    struct s3_sums sums;

    s3_sums_init(&sums, 1u << S3_SHA256 | (has_md5 ? 1u << S3_MD5 : 0));
    if (r->body.len > 0)
        s3_sums_add(&sums, r->body.base, r->body.len);
    s3_sums_end(&sums, S3_SHA256, digest);
    hex_encode(digest, 32, s->sha256, sizeof(s->sha256));
    if (has_md5) {
        s3_sums_end(&sums, S3_MD5, digest);
        s3_sum_put(S3_MD5, digest, s->md5);
        hex_encode(digest, 16, s->md5_hex, sizeof(s->md5_hex));
    }
    s3_sums_deinit(&sums);
}

static void header_add(struct s3_pairs *headers, const char *name, const char *value)
{
    if (value[0] != '\0')
        check(s3_pairs_add(headers, text_slice(name), text_slice(value)));
}

/* Signed now, because a retry may be long after the first attempt. */
static struct curl_slist *headers_build(const struct exchange *s)
{
    const struct endpoint *e = s->endpoint;
    const struct request *r = s->request;
    const struct s3_signer signer = {e->credentials.access_key, e->credentials.secret_key,
                                     e->region};
    char date[S3_DATE_BASIC_SIZE], until[S3_DATE_ISO_SIZE] = "", range[64] = "";
    char authorization[S3_AUTHORIZATION_SIZE], line[S3_AUTHORIZATION_SIZE + 64];
    struct s3_pairs headers = {0};
    struct s3_target target;
    struct curl_slist *list = NULL;

    s3_date_basic(time(NULL), date);
    if (r->lock_until_s != 0)
        s3_date_iso(r->lock_until_s * 1000000000, until);
    if (r->range != NULL)
        snprintf(range, sizeof(range), "bytes=%llu-%llu", (unsigned long long)r->range->offset,
                 (unsigned long long)(r->range->offset + r->range->len - 1));
    header_add(&headers, "content-md5", s->md5);
    header_add(&headers, "host", e->host);
    header_add(&headers, "range", range);
    header_add(&headers, "x-amz-content-sha256", s->sha256);
    header_add(&headers, "x-amz-date", date);
    header_add(&headers, "x-amz-object-lock-mode", r->lock_until_s != 0 ? "COMPLIANCE" : "");
    header_add(&headers, "x-amz-object-lock-retain-until-date", until);
    check(s3_target_parse(&target, text_slice(s->path), text_slice(e->host), NULL) == S3_OK);
    s3_auth_sign(&signer, r->method, &target, &headers, authorization);
    header_add(&headers, "authorization", authorization);
    for (const struct s3_pair *h = headers.at; h < headers.at + headers.count; h++) {
        snprintf(line, sizeof(line), "%s: %s", (const char *)h->name.base,
                 (const char *)h->value.base);
        list = libcurl.slist_append(list, line);
        check(list != NULL);
    }
    return list;
}

/* ---- libcurl's callbacks ---- */

static size_t on_send(char *buf, size_t size, size_t count, void *arg)
{
    struct exchange *s = arg;
    const struct slice body = s->request->body;
    const size_t len = body.len - s->sent < size * count ? body.len - s->sent : size * count;

    if (len > 0)
        memcpy(buf, (const uint8_t *)body.base + s->sent, len);
    s->sent += len;
    return target_sent(&s->endpoint->target, len) ? len : CURL_READFUNC_ABORT;
}

static size_t on_header(char *line, size_t size, size_t count, void *arg)
{
    static const char *const names[HEADERS] = {"Content-Range:", "ETag:", S3_CLUSTER_HEADER ":"};
    struct exchange *s = arg;
    size_t end = size * count;

    if (end >= strlen("HTTP/") && memcmp(line, "HTTP/", strlen("HTTP/")) == 0)
        memset(s->headers, 0, sizeof(s->headers)); /* An interim reply may have come before. */
    while (end > 0 && isspace((unsigned char)line[end - 1]))
        end--;
    for (size_t i = 0; i < HEADERS; i++) {
        size_t start = strlen(names[i]);
        if (end < start || strncasecmp(line, names[i], start) != 0 || s->headers[i][0] != '\0')
            continue;
        while (start < end && isblank((unsigned char)line[start]))
            start++;
        snprintf(s->headers[i], sizeof(s->headers[i]), "%.*s", (int)(end - start), line + start);
    }
    return size * count;
}

/* libcurl starts again by itself if a connection that it kept turns out to be closed. */
static int on_seek(void *arg, curl_off_t offset, int origin)
{
    struct exchange *s = arg;

    if (origin != SEEK_SET || offset != 0)
        return CURL_SEEKFUNC_CANTSEEK;
    s->sent = 0;
    return CURL_SEEKFUNC_OK;
}

static void reply_append(struct request *r, const char *data, size_t len, size_t max)
{
    len = len < max - r->reply_len ? len : max - r->reply_len;
    if (len == 0)
        return;
    r->reply = mem_realloc(r->reply, r->reply_len + len);
    memcpy(r->reply + r->reply_len, data, len);
    r->reply_len += len;
}

static size_t on_receive(char *data, size_t size, size_t count, void *arg)
{
    struct exchange *s = arg;
    struct request *r = s->request;
    size_t len = size * count;

    libcurl.easy_getinfo(s->curl, CURLINFO_RESPONSE_CODE, &r->status);
    const bool is_data = r->range != NULL && r->status / 100 == 2;
    const size_t space = is_data ? r->range->len - r->range->received : REPLY_MAX - r->reply_len;
    s->is_overlong = len > space;
    reply_append(r, data, len, is_data ? ERROR_MAX : REPLY_MAX);
    len = s->is_overlong ? space : len;
    if (is_data) {
        memcpy((uint8_t *)r->range->buf + r->range->received, data, len);
        r->range->received += len;
    }
    return target_received(&s->endpoint->target, len) ? len : 0;
}

static uint64_t bytes_moved(const struct endpoint *e)
{
    return e->target.bytes_sent + e->target.bytes_received;
}

/* Ends an attempt at a server that only trickles. Requests share the link, so all their bytes count. */
static int on_progress(void *arg, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
    struct exchange *s = arg;
    const struct endpoint *e = s->endpoint;
    curl_off_t age_us = 0;

    (void)a, (void)b, (void)c, (void)d;
    libcurl.easy_getinfo(s->curl, CURLINFO_TOTAL_TIME_T, &age_us);
    if (age_us - s->judged_us > (curl_off_t)e->timeout_s * 1000000) {
        const uint64_t moved = bytes_moved(e);
        if (moved - s->judged_bytes < (uint64_t)e->timeout_s * TOTAL_PROGRESS_MIN)
            return 1;
        s->judged_us = age_us;
        s->judged_bytes = moved;
    }
    return e->target.is_cancelled;
}

/* ---- One attempt ---- */

static void set_connection(const struct exchange *s)
{
    const struct endpoint *e = s->endpoint;
    char ca_path[64];

    libcurl.easy_setopt(s->curl, CURLOPT_PROXY, "");
    libcurl.easy_setopt(s->curl, CURLOPT_NOSIGNAL, 1L);
    libcurl.easy_setopt(s->curl, CURLOPT_PATH_AS_IS, 1L);
    libcurl.easy_setopt(s->curl, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    libcurl.easy_setopt(s->curl, CURLOPT_USERAGENT, "skerry/" SKERRY_VERSION);
    libcurl.easy_setopt(s->curl, CURLOPT_CONNECTTIMEOUT, (long)e->timeout_s);
    libcurl.easy_setopt(s->curl, CURLOPT_LOW_SPEED_TIME, (long)e->timeout_s);
    libcurl.easy_setopt(s->curl, CURLOPT_LOW_SPEED_LIMIT, (long)PROGRESS_MIN);
    libcurl.easy_setopt(s->curl, CURLOPT_BUFFERSIZE, 64L << 10);
    if (e->ca_file >= 0) {
        snprintf(ca_path, sizeof(ca_path), "/proc/self/fd/%d", e->ca_file);
        libcurl.easy_setopt(s->curl, CURLOPT_CAINFO, ca_path);
        libcurl.easy_setopt(s->curl, CURLOPT_CAPATH, NULL);
    }
}

static CURLcode perform(struct exchange *s)
{
    struct endpoint *e = s->endpoint;
    struct request *r = s->request;
    struct curl_slist *headers = headers_build(s);
    char url[sizeof("https://") + sizeof(e->host) + sizeof(s->path)];

    snprintf(url, sizeof(url), "%s%s%s", e->scheme, e->host, s->path);
    libcurl.easy_reset(s->curl);
    set_connection(s);
    libcurl.easy_setopt(s->curl, CURLOPT_URL, url);
    libcurl.easy_setopt(s->curl, CURLOPT_CUSTOMREQUEST, r->method);
    libcurl.easy_setopt(s->curl, CURLOPT_HTTPHEADER, headers);
    libcurl.easy_setopt(s->curl, CURLOPT_ERRORBUFFER, s->error);
    libcurl.easy_setopt(s->curl, CURLOPT_HEADERFUNCTION, on_header);
    libcurl.easy_setopt(s->curl, CURLOPT_HEADERDATA, s);
    libcurl.easy_setopt(s->curl, CURLOPT_WRITEFUNCTION, on_receive);
    libcurl.easy_setopt(s->curl, CURLOPT_WRITEDATA, s);
    libcurl.easy_setopt(s->curl, CURLOPT_XFERINFOFUNCTION, on_progress);
    libcurl.easy_setopt(s->curl, CURLOPT_XFERINFODATA, s);
    libcurl.easy_setopt(s->curl, CURLOPT_NOPROGRESS, 0L);
    if (strcmp(r->method, "PUT") == 0) {
        libcurl.easy_setopt(s->curl, CURLOPT_UPLOAD, 1L);
        libcurl.easy_setopt(s->curl, CURLOPT_INFILESIZE_LARGE, (curl_off_t)r->body.len);
        libcurl.easy_setopt(s->curl, CURLOPT_READFUNCTION, on_send);
        libcurl.easy_setopt(s->curl, CURLOPT_READDATA, s);
        libcurl.easy_setopt(s->curl, CURLOPT_SEEKFUNCTION, on_seek);
        libcurl.easy_setopt(s->curl, CURLOPT_SEEKDATA, s);
    }
    e->target.requests++;
    s->judged_us = 0;
    s->judged_bytes = bytes_moved(e);
    const CURLcode code = libcurl.easy_perform(s->curl);
    libcurl.easy_getinfo(s->curl, CURLINFO_RESPONSE_CODE, &r->status);
    libcurl.easy_setopt(s->curl, CURLOPT_ERRORBUFFER, NULL);
    libcurl.slist_free_all(headers);
    return code;
}

/* The reply says that it has the bytes that were asked for, or ends where the object does. */
static bool has_content_range(const struct exchange *s)
{
    const struct backup_range *range = s->request->range;
    const uint64_t end = range->offset + range->received;
    const char *stated = s->headers[HEADER_RANGE];
    char expected[96];
    uint64_t size;

    const int len = snprintf(expected, sizeof(expected), "bytes %llu-%llu/",
                             (unsigned long long)range->offset, (unsigned long long)end - 1);
    return strncmp(stated, expected, (size_t)len) == 0 &&
           (range->received == range->len || (str_to_u64(stated + len, &size) && size == end));
}

/* A server may ignore the range. That does no harm if the range begins with the object. */
static bool is_whole_object(const struct exchange *s)
{
    const struct request *r = s->request;

    return r->status == 200 && r->range->offset == 0 && s->headers[HEADER_RANGE][0] == '\0';
}

static bool has_other_etag(const struct exchange *s)
{
    const char *etag = s->headers[HEADER_ETAG];

    etag += etag[0] == '"';
    return s->md5_hex[0] != '\0' && strspn(etag, "0123456789abcdefABCDEF") == 32 &&
           (etag[32] == '"' || etag[32] == '\0') && strncasecmp(etag, s->md5_hex, 32) != 0;
}

static int unreachable(const struct exchange *s, const char *why, struct problem *p)
{
    backup_fail(p, BACKUP_UNREACHABLE, "no usable reply from %s%s", s->endpoint->scheme,
                s->endpoint->host);
    problem_why(p, "%s", why);
    return -1;
}

/* Wrong bytes that passed for data would be taken for damage. */
static int judge_reply(struct exchange *s, bool *may_retry, struct problem *p)
{
    struct endpoint *e = s->endpoint;
    struct request *r = s->request;
    const bool is_success = r->status / 100 == 2;

    if (r->range != NULL && r->status == 416) /* it begins past the end */
        return 0;
    /* This is data with any 2xx, as rclone sends 200, and even if an intruder made it look like an error. */
    if (r->range != NULL && is_success && has_content_range(s))
        return 0;
    if (!is_success || endpoint_reply_is_error((struct slice){r->reply, r->reply_len})) {
        *may_retry = endpoint_explain(e, r, p);
        return -1;
    }
    if (r->range != NULL && !is_whole_object(s))
        return unreachable(s, "it sent the wrong range", p);
    r->has_other_etag = has_other_etag(s);
    if (e->cluster[0] != '\0' && strcmp(s->headers[HEADER_CLUSTER], e->cluster) == 0)
        e->target.is_own = true;
    return 0;
}

static int attempt(struct exchange *s, bool *may_retry, struct problem *p)
{
    struct request *r = s->request;

    s->sent = r->reply_len = 0;
    s->is_overlong = false;
    s->error[0] = r->code[0] = '\0';
    if (r->range != NULL)
        r->range->received = 0;
    const CURLcode code = perform(s);
    *may_retry = code != CURLE_PEER_FAILED_VERIFICATION && code != CURLE_SSL_CACERT_BADFILE;
    if (s->endpoint->target.is_cancelled)
        return target_cancelled(p);
    if (code == CURLE_ABORTED_BY_CALLBACK)
        snprintf(s->error, sizeof(s->error), "less than %d KiB a second were transferred for %u s",
                 TOTAL_PROGRESS_MIN >> 10, s->endpoint->timeout_s);
    const char *why = s->error[0] != '\0' ? s->error : libcurl.easy_strerror(code);
    if (!*may_retry) {
        unreachable(s, why, p);
        problem_action(p, "check the endpoint's name, or give the certificate of its CA");
        return -1;
    }
    if (code == CURLE_SSL_CONNECT_ERROR) {
        unreachable(s, why, p);
        problem_action(p, "check the network; if the endpoint has no TLS, begin it with http://");
        return -1;
    }
    if (code != CURLE_OK && !s->is_overlong)
        return unreachable(s, why, p);
    return judge_reply(s, may_retry, p);
}

static int retry(struct exchange *s, struct problem *p)
{
    struct endpoint *e = s->endpoint;
    uint64_t pause_ms = PAUSE_FIRST_MS;
    bool may_retry;

    for (uint32_t count = 1; attempt(s, &may_retry, p) < 0; count++) {
        if (!may_retry || count >= e->attempts)
            return -1;
        if (!target_sleep(&e->target, pause_ms))
            return target_cancelled(p);
        pause_ms = pause_ms < PAUSE_MAX_MS ? pause_ms * 2 : pause_ms;
    }
    return 0;
}

/* ---- Connections ---- */

static CURL *handle_take(struct endpoint *e)
{
    CURL *curl = NULL;

    for (size_t i = 0; i < BACKUP_CALLS_MAX && curl == NULL; i++)
        curl = atomic_exchange(&e->idle[i], NULL);
    curl = curl != NULL ? curl : libcurl.easy_init();
    check(curl != NULL);
    return curl;
}

static void handle_return(struct endpoint *e, CURL *curl)
{
    libcurl.easy_reset(curl); /* Its callbacks point into the finished exchange. */
    for (size_t i = 0; i < BACKUP_CALLS_MAX && curl != NULL; i++)
        curl = atomic_exchange(&e->idle[i], curl);
    libcurl.easy_cleanup(curl);
}

int endpoint_send(struct endpoint *e, struct request *r, struct problem *p)
{
    struct exchange s = {.endpoint = e, .request = r};

    path_build(&s);
    body_hash(&s);
    s.curl = handle_take(e);
    const int result = retry(&s, p);
    handle_return(e, s.curl);
    return result;
}
