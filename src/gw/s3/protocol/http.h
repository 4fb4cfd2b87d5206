/*
 * What an S3 request says before its body: bucket, key, parameters, range, conditions. Pure: text
 * in, values out, nothing allocated; fuzzed by tests/fuzz/fuzz_gw_s3_request.c.
 *
 * Slices that are given back point into the request's own text or into the struct that was filled
 * in, so they live as long as both. They are not terminated. A slice whose base is NULL says that
 * there is no such thing; one with len 0 says that it is empty.
 */

#ifndef GW_S3_HTTP_H
#define GW_S3_HTTP_H

#include <stdbool.h>

#include "base/bytes.h"
#include "gw/s3/protocol/error.h"
#include "volume/bucket/bucket.h" /* bucket_etag and the limits of names, nothing else */

enum {
    S3_TARGET_MAX = 16 << 10, /* bytes: a list has three keys in its parameters, each byte as %XX */
    S3_PAIRS_MAX = 128,
    S3_ETAG_SIZE = 42,      /* "32 digits-10000" in quotes, and the terminator */
    S3_DATE_HTTP_SIZE = 30, /* Fri, 24 May 2013 00:00:00 GMT */
    S3_DATE_BASIC_SIZE = 17,
    S3_DATE_ISO_SIZE = 25, /* 2013-05-24T00:00:00.000Z */
};

/* ---- Slices ---- */

bool s3_slice_is(struct slice s, const char *text);

/* The whole slice is a decimal number that fits. */
bool s3_slice_to_u64(struct slice s, uint64_t *out);

/* Without the spaces and tabs around it. */
struct slice s3_slice_trim(struct slice s);
struct slice s3_slice_unquote(struct slice s); /* … the double quotes, if it has them */

bool s3_slice_is_text(struct slice s); /* UTF-8 without zeros */

/* What is before the first `mark` is given back, what is behind it stays in `rest`. Without a mark
 * everything is before it, and nothing (base NULL) behind. */
struct slice s3_slice_cut(struct slice *rest, char mark);

/* Terminated; false: it does not fit. */
bool s3_slice_copy(struct slice s, char *dst, size_t size);

/* ---- Headers and parameters ---- */

struct s3_pair {
    struct slice name, value;
};

/* In the order of the request; a name may come more than once. */
struct s3_pairs {
    uint32_t count;
    struct s3_pair at[S3_PAIRS_MAX];
};

bool s3_pairs_add(struct s3_pairs *pairs, struct slice name, struct slice value); /* false: full */

/* In XML replies to signed requests: the cluster's ID. By it, a backup recognises its own cluster. */
#define S3_CLUSTER_HEADER "x-skerry-cluster"

/* The first of this name. Names of headers have no case (give them in lower case), those of
 * parameters do. */
struct slice s3_header(const struct s3_pairs *headers, const char *name);
uint32_t s3_header_count(const struct s3_pairs *headers, const char *name);
bool s3_header_is_true(const struct s3_pairs *headers, const char *name);
struct slice s3_param(const struct s3_pairs *params, const char *name);

/* ---- The request target ---- */

struct s3_target {
    struct slice bucket;    /* len 0: none, the request is about all buckets */
    struct slice key;       /* len 0: none. Any UTF-8 without zeros, at most BUCKET_KEY_MAX bytes */
    struct slice path;      /* decoded: what was signed, so with virtual hosts without the bucket */
    struct slice sent_path; /* the same as it came, as version 2 signs it */
    struct s3_pairs params; /* decoded; "?acl" has an empty value */
    bool is_virtual;        /* the host names the bucket */
    char host_bucket[BUCKET_NAME_MAX + 1];
    char memory[S3_TARGET_MAX];
};

/*
 * `target` as it came in the request line, nothing decoded. `host`: the Host header. `domains`:
 * names with commas between them, or NULL. With "s3.example.org", "bucket.s3.example.org" names the
 * bucket, and everything else means path style. Names of buckets are not judged here: see
 * s3_bucket_name_is_valid().
 *
 * Decoding is done once: "//", "." and ".." are parts of keys. '+' is a space in parameters only.
 * S3_INVALID_URI: no path, a percent sign without two digits, a zero, what is not UTF-8, too long,
 * too many parameters. S3_KEY_TOO_LONG.
 */
enum s3_error s3_target_parse(struct s3_target *t, struct slice target, struct slice host,
                              const char *domains);

bool s3_query_parse(struct s3_target *t, struct slice query); /* only t->params */

/* A parameter that makes something else of a request than what it is without it. */
bool s3_param_is_subresource(struct slice name);

/* The bucket that a Host header names; len 0: none. */
struct slice s3_host_bucket(struct slice host, const char *domains);
/* One name or more: not empty, and no addresses. */
bool s3_domains_are_valid(const char *domains);

/* The header x-amz-copy-source: "bucket/key" or "/bucket/key", encoded as a target, with
 * "?versionId=" behind it or not. S3_INVALID_ARGUMENT: it does not name an object. */
enum s3_error s3_copy_source_parse(struct s3_target *t, struct slice header);

/* For new buckets: 3 to 63 of [a-z0-9.-], each label between dots begins and ends with a letter or
 * digit, and it does not look like an IPv4 address (S3 User Guide, "Bucket naming rules"). */
bool s3_bucket_name_is_valid(struct slice name);

/* `s` with every byte but A-Z a-z 0-9 - . _ ~ (and '/', unless encode_slash) as %XX: the form that
 * signatures are made of, and the names in lists with encoding-type=url. Returns the length, which
 * may be more than `size`: then only `size` bytes were written. No terminator. */
size_t s3_uri_encode(struct slice s, bool encode_slash, char *out, size_t size);

/* ---- Range ---- */

enum s3_range {
    S3_RANGE_NONE, /* no header, or one that is to be ignored (RFC 9110 14.2; also several ranges,
                      as in S3): 200, all of the object */
    S3_RANGE_PART, /* 206: `len` > 0 bytes from `from` on, within the object */
    S3_RANGE_BAD,  /* 416, S3_INVALID_RANGE: no byte of the object is in it */
};

enum s3_range s3_range_parse(struct slice header, uint64_t size, uint64_t *from, uint64_t *len);

/* x-amz-copy-source-range: exactly "bytes=FIRST-LAST" (else S3_INVALID_ARGUMENT), within the source
 * (else S3_INVALID_RANGE). */
enum s3_error s3_copy_range_parse(struct slice header, uint64_t size, uint64_t *from,
                                  uint64_t *len);

/* ---- Dates ---- */

/* Seconds since 1970. Any of the three forms of RFC 9110 5.6.7; false: none of them. */
bool s3_date_parse(struct slice text, int64_t *seconds);

/* 20130524T000000Z, the form of x-amz-date. */
bool s3_date_parse_basic(struct slice text, int64_t *seconds);
void s3_date_basic(int64_t seconds, char out[S3_DATE_BASIC_SIZE]);

void s3_date_http(int64_t seconds, char out[S3_DATE_HTTP_SIZE]);
void s3_date_iso(int64_t ns, char out[S3_DATE_ISO_SIZE]); /* for XML; milliseconds */

/* ---- ETags and conditions ---- */

/* With its quotes: "9b2cf535f27731c974343645a3985328" or "...-12". */
void s3_etag_put(const struct bucket_etag *etag, char out[S3_ETAG_SIZE]);

/* One tag, in quotes or, as S3 allows, without. False: no object can have it. */
bool s3_etag_parse(struct slice text, struct bucket_etag *out);

/* What stands for a tag that no object has: who names one may ask for something that is not there,
 * which is another error. */
extern const struct bucket_etag s3_etag_of_nothing;

bool s3_etag_is_equal(const struct bucket_etag *a, const struct bucket_etag *b);

enum s3_verdict {
    S3_PROCEED,
    S3_NOT_MODIFIED, /* 304 */
    S3_FAILED,       /* 412, S3_PRECONDITION_FAILED */
};

/* The conditions of a GET or HEAD on an object that is there, in the order of RFC 9110 13.2.2.
 * Dates that cannot be read are ignored. */
enum s3_verdict s3_conditions_judge(const struct s3_pairs *headers, const struct bucket_etag *etag,
                                    int64_t modified_ns);

/* The same for x-amz-copy-source-if-...; what would be 304 fails. */
enum s3_verdict s3_copy_conditions_judge(const struct s3_pairs *headers,
                                         const struct bucket_etag *etag, int64_t modified_ns);

/* Does the Range of a GET count? Not if If-Range names another object than this one: who goes on
 * with a download would put the ends of two together (RFC 9110 13.1.5). */
bool s3_range_counts(const struct s3_pairs *headers, const struct bucket_etag *etag,
                     int64_t modified_ns);

#endif /* GW_S3_HTTP_H */
