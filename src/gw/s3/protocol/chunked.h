/*
 * The body of an upload as SDKs stream it (Content-Encoding: aws-chunked):
 *
 *   SIZE in hex [;chunk-signature=SIGNATURE] CRLF  SIZE bytes CRLF     any number of times
 *   0 [;chunk-signature=SIGNATURE] CRLF
 *   [NAME:VALUE CRLF ...  [x-amz-trailer-signature:SIGNATURE CRLF]]  CRLF
 *
 * HTTP's own chunked coding may be around it, and is off already. Pure; what it holds is this
 * struct and a hash of GnuTLS, whatever is sent; fuzzed by tests/fuzz/fuzz_gw_s3_chunked.c.
 *
 * Bytes are given out before their chunk's signature was seen, or else a chunk would have to be
 * held. So nothing may come of them until s3_chunked_end() has said S3_OK.
 */

#ifndef GW_S3_CHUNKED_H
#define GW_S3_CHUNKED_H

#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>

#include "gw/s3/protocol/auth.h"
#include "gw/s3/protocol/sum.h"

enum { S3_LINE_MAX = 256, S3_TRAILERS_MAX = 4 };

enum s3_chunked_state {
    S3_CHUNK_SIZE,     /* in the line before a chunk */
    S3_CHUNK_DATA,     /* `left` bytes to come */
    S3_CHUNK_DATA_END, /* in the line end behind them */
    S3_CHUNK_TRAILER,  /* in the lines behind the last chunk */
    S3_CHUNK_DONE,
};

/* Private, but for `decoded_len`. */
struct s3_chunked {
    uint64_t decoded_len; /* what x-amz-decoded-content-length says: the size of the object */
    enum s3_chunked_state state;
    enum s3_payload payload;
    struct s3_chain chain;
    gnutls_hash_hd_t sha256; /* of the chunk under way, or the trailer; NULL without signatures */
    uint64_t given, left;
    char signature[64]; /* that the chunk under way claims */
    bool is_trailer_signed, has_ended_twice;
    uint32_t line_len;
    char line[S3_LINE_MAX];
    uint32_t trailers_count; /* those that x-amz-trailer announces */
    struct {
        char name[40], value[S3_SUM_TEXT_SIZE];
        bool is_there;
    } trailers[S3_TRAILERS_MAX];
    enum s3_error error; /* once there is one, it stays */
};

/*
 * Only for the S3_PAYLOAD_... that are chunked. S3_MISSING_CONTENT_LENGTH: no
 * x-amz-decoded-content-length; S3_INVALID_ARGUMENT: it is no number; S3_INVALID_REQUEST: an
 * x-amz-trailer we cannot take. _deinit() is due after any result, and may be called twice.
 */
enum s3_error s3_chunked_init(struct s3_chunked *c, const struct s3_auth *auth,
                              const struct s3_pairs *headers);
void s3_chunked_deinit(struct s3_chunked *c);

/*
 * Take bytes off the front of `in`, up to and with the next piece of the object's data, which is
 * `out` and lies within what was taken. Call it until in->len is 0; out->len is 0 when there was
 * none. Any cut of the body does.
 *
 * S3_SIGNATURE_DOES_NOT_MATCH: of a chunk or the trailer. S3_INCOMPLETE_BODY: more or fewer bytes
 * than announced. S3_MALFORMED_TRAILER: a trailer that was not announced, or is missing, or too
 * long. S3_INVALID_REQUEST: this is not aws-chunked, or goes on behind its end.
 */
enum s3_error s3_chunked_feed(struct s3_chunked *c, struct slice *in, struct slice *out);

/* The body has ended. S3_INCOMPLETE_BODY: too early. */
enum s3_error s3_chunked_end(struct s3_chunked *c);

/* Once _end() was S3_OK: the value of an announced trailer ("x-amz-checksum-crc32"); base NULL: it
 * was not announced. */
struct slice s3_chunked_trailer(const struct s3_chunked *c, const char *name);

/* Is it announced? Before the body comes, to know which sums to run. */
bool s3_chunked_expects(const struct s3_chunked *c, const char *name);

#endif /* GW_S3_CHUNKED_H */
