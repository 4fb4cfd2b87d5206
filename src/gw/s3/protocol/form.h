/*
 * The body of an upload by HTML form (multipart/form-data), and the policy that comes with it.
 * Pure; fuzzed by tests/fuzz/fuzz_gw_s3_document.c.
 *
 * The fields come first, in at most S3_FORM_HEAD_MAX bytes. The field `file` is streamed. Whatever
 * follows it is ignored, as in S3.
 */

#ifndef GW_S3_FORM_H
#define GW_S3_FORM_H

#include "gw/s3/protocol/http.h"

enum { S3_FORM_HEAD_MAX = 20 << 10, S3_FORM_BOUNDARY_MAX = 70 };

struct s3_form {
    enum { S3_FORM_VALUE, S3_FORM_HEADERS, S3_FORM_FILE, S3_FORM_END } state;
    struct s3_pairs fields;

    /* Private. */
    struct slice filename;
    char delimiter[4 + S3_FORM_BOUNDARY_MAX];
    size_t delimiter_len;
    size_t matched;    /* bytes of the file that may be the start of the delimiter */
    struct slice held; /* … and that turned out not to be */
    struct slice name; /* of the field that is being read */
    size_t len, start; /* of `head`; where that field's headers or value begin */
    char head[S3_FORM_HEAD_MAX];
    char values[S3_FORM_HEAD_MAX]; /* of `fields`, once the file has begun */
};

enum s3_error s3_form_init(struct s3_form *f, struct slice content_type);

/* Takes bytes from `in` until the file begins: S3_FORM_FILE. Its name has then replaced
 * ${filename} in all fields. */
enum s3_error s3_form_read_fields(struct s3_form *f, struct slice *in);

/* The next bytes of the file: perhaps none, and never more than `in` has. */
struct slice s3_form_read_file(struct s3_form *f, struct slice *in);

struct s3_form_limits {
    uint64_t size_min, size_max;
    const char *why; /* with an error */
};

/* Do the fields meet the field `policy`, and does that cover each of them? */
enum s3_error s3_form_check_policy(const struct s3_pairs *fields, struct slice bucket,
                                   int64_t now_s, struct s3_form_limits *out);

#endif /* GW_S3_FORM_H */
