/*
 * A target in an S3 bucket, addressed by path.
 *
 * Listings ask for versions, whether or not the bucket has them, and objects are deleted and locked by
 * version. So pruning frees space in a versioned bucket too, and leaves no delete markers.
 */

#include "backup/target/request.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"
#include "gw/s3/protocol/xml.h"

#define LETTERS_AND_DIGITS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

enum {
    ATTEMPTS = 6,
    TIMEOUT_S = 60,
    PAGES_MAX = 100000, /* of one listing, so that a server cannot keep it going for ever */
};

static const char *given(const char *text)
{
    return is_given(text) ? text : NULL;
}

/* For requests whose reply is of no use. */
static int send_only(struct backup_target *t, struct request *r, struct problem *p)
{
    const int result = endpoint_send(endpoint_of(t), r, p);

    free(r->reply);
    return result;
}

/* ---- Objects ---- */

static int endpoint_prepare(struct backup_target *t, struct problem *p)
{
    (void)t, (void)p;
    return 0;
}

static int read_version(struct backup_target *t, struct backup_range *range, const char *version,
                        bool *is_denied, struct problem *p)
{
    struct request r = {.method = "GET",
                        .what = "read",
                        .permission = is_given(version) ? "s3:GetObjectVersion" : "s3:GetObject",
                        .name = range->name,
                        .params = {{"versionId", given(version)}},
                        .range = range};
    const int result = send_only(t, &r, p);

    *is_denied = result < 0 && r.status == 403 && strcmp(r.code, "AccessDenied") == 0;
    return result;
}

struct version_search {
    const struct backup_range *range;
    bool is_found;
    char version[BACKUP_VERSION_SIZE]; /* S3 lists the newest first */
};

static int find_version(void *arg, const struct backup_listed *object, struct problem *p)
{
    struct version_search *s = arg;

    (void)p;
    if (!s->is_found && strcmp(object->name, s->range->name) == 0 &&
        (!is_given(s->range->version) || strcmp(object->version, s->range->version) == 0))
        s->is_found = str_copy(s->version, sizeof(s->version), object->version);
    return 0;
}

/* Without s3:ListBucket, AWS answers 403 for an object that is missing or behind a delete marker. */
static int endpoint_get(struct backup_target *t, struct backup_range *range, struct problem *p)
{
    struct version_search search = {.range = range};
    const struct backup_listing listing = {
        .prefix = range->name, .each = find_version, .arg = &search};
    struct problem ignored;
    bool is_denied;

    if (read_version(t, range, range->version, &is_denied, p) == 0)
        return 0;
    if (!is_denied || backup_target_list(t, &listing, &ignored) < 0)
        return -1;
    if (!search.is_found) {
        range->was_refused = true;
        backup_fail(p, BACKUP_MISSING, "%s is missing in %.200s", range->name, t->url);
        problem_why(p, "the endpoint replied 403 AccessDenied, and does not list it");
        return -1;
    }
    if (is_given(range->version) || !is_given(search.version))
        return -1;
    return read_version(t, range, search.version, &is_denied, &ignored);
}

/* Returns 1 if the object has exactly these bytes, 0 if it is missing or has others, or -1. */
static int is_stored(struct backup_target *t, const char *name, struct slice data,
                     struct problem *p)
{
    struct backup_range range = {.name = name, .len = data.len + 1};
    int result;

    range.buf = mem_zalloc(range.len);
    if (endpoint_get(t, &range, p) < 0)
        result = backup_error_is(p, BACKUP_MISSING) ? 0 : -1;
    else
        result = range.received == data.len &&
                 (data.len == 0 || memcmp(range.buf, data.base, data.len) == 0);
    free(range.buf);
    return result;
}

/*
 * An ETag that is not the MD5 of the data means that other bytes were stored, or that this server's
 * ETags are no MD5s, as with some kinds of encryption. Reading the object back tells which.
 */
static int endpoint_put(struct backup_target *t, const char *name, struct slice data,
                        int64_t lock_until_s, struct problem *p)
{
    struct endpoint *e = endpoint_of(t);

    for (uint32_t count = 0; count < e->attempts; count++) {
        struct request r = {.method = "PUT",
                            .what = "write",
                            .permission = "s3:PutObject",
                            .name = name,
                            .body = data,
                            .lock_until_s = lock_until_s};
        if (send_only(t, &r, p) < 0)
            return lock_until_s != 0 ? endpoint_advise_lock(p) : -1;
        if (!r.has_other_etag || e->has_opaque_etags)
            return 0;
        const int stored = is_stored(t, name, data, p);
        if (stored < 0)
            return -1;
        if (stored == 1) {
            e->has_opaque_etags = true;
            return 0;
        }
    }
    backup_fail(p, BACKUP_UNREACHABLE, "cannot write %s in %.200s", name, t->url);
    problem_why(p, "the endpoint has accepted it, but does not have the bytes that were sent");
    return -1;
}

static int endpoint_remove(struct backup_target *t, const char *name, const char *version,
                           struct problem *p)
{
    struct request r = {.method = "DELETE",
                        .what = "delete",
                        .permission =
                            is_given(version) ? "s3:DeleteObjectVersion" : "s3:DeleteObject",
                        .name = name,
                        .params = {{"versionId", given(version)}}};

    return send_only(t, &r, p) == 0 || backup_error_is(p, BACKUP_MISSING) ? 0 : -1;
}

/* ---- Listings ---- */

/* Some servers answer 501. Google Cloud Storage sends another kind of listing, with its generations. */
static bool knows_no_versions(const struct request *r)
{
    enum { ROOT_WITHIN = 128 };
    static const char root[] = "<ListBucketResult";
    const size_t len = r->reply_len < ROOT_WITHIN ? r->reply_len : ROOT_WITHIN;

    return r->status == 501 ||
           (r->status == 200 && len > 0 && memmem(r->reply, len, root, strlen(root)) != NULL);
}

static int list_page(struct endpoint *e, const char *prefix, const struct backup_listing *l,
                     struct marker *marker, struct problem *p)
{
    struct request versions = {.method = "GET",
                               .what = "list the versions in",
                               .permission = "s3:ListBucketVersions",
                               .params = {{"key-marker", given(marker->key)},
                                          {"prefix", prefix},
                                          {"version-id-marker", given(marker->token)},
                                          {"versions", ""}}};
    struct request objects = {.method = "GET",
                              .what = "list",
                              .permission = "s3:ListBucket",
                              .params = {{"continuation-token", given(marker->token)},
                                         {"list-type", "2"},
                                         {"prefix", prefix},
                                         {"start-after", given(marker->key)}}};
    struct request *r = e->lists_no_versions ? &objects : &versions;
    int result = endpoint_send(e, r, p);

    if (r == &versions && knows_no_versions(r)) {
        e->lists_no_versions = true;
        result = 0;
    } else if (result == 0) {
        result = endpoint_parse_listing(e, (struct slice){r->reply, r->reply_len}, l, marker, p);
    }
    free(r->reply);
    return result;
}

static int endpoint_list(struct backup_target *t, const struct backup_listing *l, struct problem *p)
{
    struct endpoint *e = endpoint_of(t);
    char prefix[sizeof(e->prefix) + BACKUP_FILE_SIZE];
    struct marker marker = {0};

    snprintf(prefix, sizeof(prefix), "%s%s", e->prefix, l->prefix);
    if (l->after != NULL)
        snprintf(marker.key, sizeof(marker.key), "%s%s", e->prefix, l->after);
    for (uint32_t pages = 0; !marker.is_at_end; pages++) {
        if (pages == PAGES_MAX)
            return backup_fail(p, BACKUP_LIMIT, "the listing of %.200s does not end", t->url);
        if (list_page(e, prefix, l, &marker, p) < 0)
            return -1;
    }
    return 0;
}

/* ---- Opening ---- */

static bool has_only(const char *text, const char *allowed)
{
    return text[0] != '\0' && text[strspn(text, allowed)] == '\0';
}

static int refuse(const char *what, const char *text, const char *rule, struct problem *p)
{
    problem_set(p, PROBLEM_USAGE, "usage", "\"%.200s\" is not a valid %s", text, what);
    problem_why(p, "%s", rule);
    return -1;
}

static bool prefix_is_valid(struct slice prefix)
{
    const uint8_t *bytes = prefix.base;

    if (prefix.len > ENDPOINT_PREFIX_MAX || !s3_slice_is_text(prefix))
        return false;
    for (size_t i = 0; i < prefix.len; i++) {
        if (bytes[i] < ' ')
            return false;
    }
    while (prefix.base != NULL) {
        const struct slice part = s3_slice_cut(&prefix, '/');
        if (part.len == 0 || s3_slice_is(part, ".") || s3_slice_is(part, ".."))
            return false;
    }
    return true;
}

static struct slice without_last_slash(const char *text)
{
    const size_t len = strlen(text);

    return (struct slice){text, len > 0 && text[len - 1] == '/' ? len - 1 : len};
}

static int parse_url(struct endpoint *e, const char *url, struct problem *p)
{
    struct slice prefix = without_last_slash(url + strlen("s3://"));

    if (!s3_slice_copy(s3_slice_cut(&prefix, '/'), e->bucket, sizeof(e->bucket)) ||
        !has_only(e->bucket, LETTERS_AND_DIGITS ".-_") || e->bucket[0] == '.')
        return refuse("S3 URL", url, "it must begin with s3:// and a bucket's name", p);
    if (prefix.base == NULL)
        return 0;
    if (!prefix_is_valid(prefix))
        return refuse("S3 URL", url,
                      "the prefix must be text of at most 200 bytes, without //, /./ or /../", p);
    snprintf(e->prefix, sizeof(e->prefix), "%.*s/", (int)prefix.len, (const char *)prefix.base);
    return 0;
}

static int parse_endpoint(struct endpoint *e, const char *endpoint, struct problem *p)
{
    if (!is_given(endpoint))
        return problem_set(p, PROBLEM_USAGE, "usage", "an S3 target needs --endpoint URL");
    e->scheme = strncasecmp(endpoint, "http://", strlen("http://")) == 0 ? "http://" : "https://";
    const size_t len = strlen(e->scheme);
    CURLU *parsed = libcurl.url();
    const bool is_valid =
        strncasecmp(endpoint, e->scheme, len) == 0 &&
        s3_slice_copy(without_last_slash(endpoint + len), e->host, sizeof(e->host)) &&
        has_only(e->host, LETTERS_AND_DIGITS ".-_:[]") &&
        libcurl.url_set(parsed, CURLUPART_URL, endpoint, 0) == CURLUE_OK;
    libcurl.url_cleanup(parsed);
    if (is_valid)
        return 0;
    /* It is not repeated, since it may have a password in it. */
    return problem_set(
        p, PROBLEM_USAGE, "usage",
        "the endpoint must be https://HOST[:PORT] or http://HOST[:PORT], without a path");
}

static int parse_identity(struct endpoint *e, const struct backup_target_config *config,
                          struct problem *p)
{
    const char *region = is_given(config->region) ? config->region : "us-east-1";

    if (!has_only(region, LETTERS_AND_DIGITS ".-_") ||
        !str_copy(e->region, sizeof(e->region), region))
        return refuse("region", region, "it has up to 64 letters, digits and hyphens", p);
    e->credentials = config->credentials;
    if (!is_given(e->credentials.access_key) || !is_given(e->credentials.secret_key))
        return problem_set(p, PROBLEM_USAGE, "usage", "an S3 target needs --credentials FILE");
    if (!has_only(e->credentials.access_key, LETTERS_AND_DIGITS ".-_+@:$=~"))
        return problem_set(p, PROBLEM_USAGE, "bad_credentials",
                           "the access key has a character that S3 does not allow");
    return 0;
}

/* libcurl with GnuTLS takes certificates only from a file. */
static int keep_ca(struct endpoint *e, const char *pem, struct problem *p)
{
    if (!is_given(pem))
        return 0;
    if (strstr(pem, "-----BEGIN CERTIFICATE-----") == NULL)
        return problem_set(p, PROBLEM_USAGE, "usage", "the CA file has no certificate in PEM form");
    e->ca_file = memfd_create("ca", MFD_CLOEXEC);
    if (e->ca_file < 0 || write(e->ca_file, pem, strlen(pem)) != (ssize_t)strlen(pem))
        return problem_set(p, PROBLEM_FAILED, "no_file", "cannot keep the CA's certificate: %s",
                           strerror(errno));
    return 0;
}

static void endpoint_close(struct backup_target *t)
{
    struct endpoint *e = endpoint_of(t);

    for (size_t i = 0; i < BACKUP_CALLS_MAX; i++)
        if (e->idle[i] != NULL)
            libcurl.easy_cleanup(e->idle[i]);
    if (e->ca_file >= 0)
        close(e->ca_file);
    explicit_bzero(&e->credentials, sizeof(e->credentials));
    free(e);
}

int target_open_endpoint(const struct backup_target_config *config, struct backup_target **out,
                         struct problem *p)
{
    static const struct backup_target_ops ops = {
        .prepare = endpoint_prepare,
        .put = endpoint_put,
        .get = endpoint_get,
        .list = endpoint_list,
        .remove = endpoint_remove,
        .lock = endpoint_lock,
        .read_lock = endpoint_read_lock,
        .close = endpoint_close,
    };
    struct endpoint *e = mem_zalloc(sizeof(*e));

    e->target.ops = &ops;
    e->ca_file = -1;
    str_copy(e->cluster, sizeof(e->cluster), is_given(config->cluster) ? config->cluster : "");
    e->attempts = config->attempts != 0 ? config->attempts : ATTEMPTS;
    e->timeout_s = config->timeout_s != 0 ? config->timeout_s : TIMEOUT_S;
    if (parse_url(e, config->url, p) < 0 || libcurl_load(p) < 0 ||
        parse_endpoint(e, config->endpoint, p) < 0 || parse_identity(e, config, p) < 0 ||
        keep_ca(e, config->ca_pem, p) < 0) {
        endpoint_close(&e->target);
        return -1;
    }
    *out = &e->target;
    return 0;
}
