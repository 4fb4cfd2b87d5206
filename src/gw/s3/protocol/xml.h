/*
 * The XML bodies of S3, both ways.
 *
 * In: pushed through expat in any pieces, and only what the operation needs is kept. A body is at
 * most S3_XML_BODY_MAX bytes, elements are nested at most S3_XML_DEPTH_MAX deep, texts are at most
 * a key long; document types are refused, so there are no entities but XML's own five. Elements
 * that we do not know are skipped, as newer clients send new ones. Fuzzed by
 * tests/fuzz/fuzz_gw_s3_xml.c.
 *
 * Out: escaped text into a buffer that grows up to its limit.
 */

#ifndef GW_S3_XML_H
#define GW_S3_XML_H

#include "gw/s3/protocol/cors_rules.h"
#include "gw/s3/protocol/sum.h"
#include "volume/bucket/document.h"

enum {
    S3_XML_BODY_MAX = 4 << 20,
    S3_XML_DEPTH_MAX = 8,
    S3_DOCUMENT_MAX = 128 << 10, /* a body that is read as a whole */
    S3_LIFECYCLE_MAX = 1 << 20,  /* … if it has lifecycle rules */
    S3_DELETE_MAX = 1000,        /* keys in one request */
    S3_GRANTS_MAX = 100,         /* in an ACL */
    S3_XML_BYTE_MAX = 6,         /* bytes that one takes when it is escaped: &quot; &#x1f; */
};

/* ---- In ---- */

enum s3_xml_body {
    S3_XML_COMPLETE,  /* CompleteMultipartUpload */
    S3_XML_DELETE,    /* Delete */
    S3_XML_BLOCK,     /* PublicAccessBlockConfiguration */
    S3_XML_OWNERSHIP, /* OwnershipControls */
    S3_XML_CORS,      /* CORSConfiguration */
};

/* What they call bits of enum bucket_access. */
struct s3_xml_bits {
    const char *name;
    uint8_t bits;
};
extern const struct s3_xml_bits s3_xml_blocks[4], s3_xml_ownerships[3];

struct s3_xml_part {
    uint32_t number; /* 1 to BUCKET_PARTS_MAX, each higher than the one before */
    struct bucket_etag etag;
    bool has_sum;
    enum s3_sum_kind sum_kind; /* S3_SUM_COUNT: it is malformed, so no part has it */
    uint8_t sum[S3_SUM_MAX];
};

struct s3_xml_key {
    struct slice key;     /* 1 to BUCKET_KEY_MAX bytes */
    struct slice version; /* base NULL: none given */
    bool has_etag;        /* delete only this one */
    bool is_any;          /* … which is "*" */
    struct bucket_etag etag;
};

/* What a body said. */
struct s3_xml_said {
    uint32_t count;            /* of parts, or keys: at least one */
    struct s3_xml_part *parts; /* S3_XML_COMPLETE */
    struct s3_xml_key *keys;   /* S3_XML_DELETE */
    bool is_quiet;             /* S3_XML_DELETE: answer errors only */
    uint8_t access;            /* S3_XML_BLOCK, S3_XML_OWNERSHIP: enum bucket_access */
    struct s3_cors_rules cors; /* S3_XML_CORS */
};

struct s3_xml_in;

struct s3_xml_in *s3_xml_open(enum s3_xml_body body);
void s3_xml_close(struct s3_xml_in *in); /* and what it said is gone; NULL is fine */

/* S3_MALFORMED_XML; S3_MESSAGE_TOO_LONG: the body; S3_INVALID_PART: a number that no part
 * has; S3_INVALID_PART_ORDER; S3_KEY_TOO_LONG. It may be told later than the byte that it is
 * about; once there is an error, it stays. */
enum s3_error s3_xml_feed(struct s3_xml_in *in, const void *data, size_t len);

/* The body has ended. *said points into `in`. An empty body is malformed. */
enum s3_error s3_xml_end(struct s3_xml_in *in, const struct s3_xml_said **said);

/* A whole document, as the members of its root, which has one of the names in `root`. The caller
 * releases it with json_decref(). NULL: it is malformed. */
json_t *s3_xml_tree(struct slice text, const char *root);
/* The same where other elements repeat, as in a server's listing. */
json_t *s3_xml_tree_repeating(struct slice text, const char *root, const char *repeating);

/* ---- Out ---- */

struct s3_xml_out {
    char *text;
    size_t len, size, max;
    bool is_full; /* it would have become longer than max: what is there is of no use */
};

/* Begins with the XML declaration and <root xmlns="http://s3.amazonaws.com/doc/2006-03-01/">. */
void s3_xml_out_init(struct s3_xml_out *out, size_t max, const char *root);
void s3_xml_out_init_plain(struct s3_xml_out *out, size_t max, const char *root); /* no xmlns */
void s3_xml_out_deinit(struct s3_xml_out *out); /* frees the text; may be called twice */

void s3_xml_begin(struct s3_xml_out *out, const char *element);
void s3_xml_finish(struct s3_xml_out *out, const char *element);

/* <element>text</element>. Bytes that XML 1.0 cannot hold are written as S3 does, &#x1; and the
 * like: readers that want to read such keys ask for encoding-type=url. */
void s3_xml_put(struct s3_xml_out *out, const char *element, struct slice text);
void s3_xml_put_text(struct s3_xml_out *out, struct slice text); /* without an element */
void s3_xml_put_str(struct s3_xml_out *out, const char *element, const char *text);
void s3_xml_put_u64(struct s3_xml_out *out, const char *element, uint64_t value);
void s3_xml_put_bool(struct s3_xml_out *out, const char *element, bool value);

void s3_xml_put_tree(struct s3_xml_out *out, json_t *object); /* the reverse of s3_xml_tree() */

/* A key, prefix, delimiter or marker: with `is_url`, percent-encoded (encoding-type=url). */
void s3_xml_put_key(struct s3_xml_out *out, const char *element, struct slice key, bool is_url);

/* Finish the root. The text, terminated, is the caller's to free; NULL: is_full. `out` is as after
 * _deinit(). */
char *s3_xml_out_take(struct s3_xml_out *out, const char *root, size_t *len);

/* The whole body of an error; there is always one. `detail`: a sentence that replaces the code's
 * own, or NULL. `resource`: any bytes; of a long one only the beginning is told. */
char *s3_xml_error(enum s3_error error, const char *detail, struct slice resource,
                   const char *request_id, size_t *len);

#endif /* GW_S3_XML_H */
