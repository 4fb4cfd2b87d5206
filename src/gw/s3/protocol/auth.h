/*
 * AWS Signature Version 4, as S3 has it: who sent this request, and is it the one that he signed?
 * Pure: the clock and the keys are given to it. (S3 API reference, "Authenticating Requests".)
 * A request may also be signed with version 2 (auth_v2.c).
 *
 * What is signed is what is used: the canonical request is made from the decoded target, from which
 * the operation is made too. A different spelling of the same target ("%7e" for "~") is therefore
 * accepted, a different target never.
 *
 * Required: `host` and every x-amz-... header of the request are signed; the clocks differ by at
 * most S3_SKEW_S; the date of the scope is that of the request; the service is "s3". A presigned
 * URL is valid from its date (less the skew) for X-Amz-Expires, 1 s to 7 days; one of version 2 until
 * Expires, whenever that is.
 */

#ifndef GW_S3_AUTH_H
#define GW_S3_AUTH_H

#include "gw/s3/protocol/http.h"

enum {
    S3_SKEW_S = 15 * 60,
    S3_EXPIRES_MAX_S = 7 * 24 * 3600,
    S3_ACCESS_KEY_SIZE = 129, /* with the terminator, as the next ones */
    S3_SECRET_SIZE = 129,
    S3_SCOPE_SIZE = 96,
};

/* What x-amz-content-sha256 says of the body. */
enum s3_payload {
    S3_PAYLOAD_UNSIGNED,         /* UNSIGNED-PAYLOAD: nothing */
    S3_PAYLOAD_HASHED,           /* its SHA-256 is `payload_sha256`: the caller must compare, and
                                    answers S3_CONTENT_SHA256_MISMATCH */
    S3_PAYLOAD_CHUNKS,           /* STREAMING-...: aws-chunked, for chunked.h, with signatures */
    S3_PAYLOAD_CHUNKS_TRAILER,   /* and a signed trailer */
    S3_PAYLOAD_UNSIGNED_TRAILER, /* aws-chunked with a trailer, without signatures */
};

/* What the signatures of chunks go on from: each is made with the one before it. */
struct s3_chain {
    uint8_t key[32];               /* the signing key of the day, region and service; secret */
    char date[S3_DATE_BASIC_SIZE]; /* 20130524T000000Z */
    char scope[S3_SCOPE_SIZE];
    char signature[65]; /* the last one */
};

struct s3_auth {
    bool is_anonymous; /* nothing is signed and nothing below is set, but payload */
    bool is_presigned;
    char access_key[S3_ACCESS_KEY_SIZE];
    enum s3_payload payload;
    uint8_t payload_sha256[32];
    struct s3_chain chain;
    const char *detail; /* with an error: a sentence more exact than the code's, or NULL */
};

struct s3_auth_config {
    int64_t now; /* seconds since 1970 */
    /* The region that clients must name; NULL: any. It says nothing about who somebody is, so a
     * cluster has no reason to insist. */
    const char *region;
    /* False: there is no such key. Called at most once, in s3_auth_check(). */
    bool (*find_secret)(void *arg, const char *access_key, char secret[S3_SECRET_SIZE]);
    void *arg;
};

/*
 * `target` as s3_target_parse() left it. A request with no sign of any signature is S3_OK and
 * anonymous; whether that is enough the caller decides. Errors, all of which refuse the request:
 * S3_ACCESS_DENIED (expired; not yet valid; unsigned headers; no date), S3_INVALID_ACCESS_KEY_ID,
 * S3_SIGNATURE_DOES_NOT_MATCH, S3_REQUEST_TIME_TOO_SKEWED, S3_AUTHORIZATION_HEADER_MALFORMED,
 * S3_AUTHORIZATION_QUERY_PARAMETERS_ERROR, S3_INVALID_REQUEST (no
 * x-amz-content-sha256), S3_INVALID_ARGUMENT (two kinds of signature; a payload hash that is none),
 * S3_INVALID_TOKEN (there are no temporary keys).
 */
enum s3_error s3_auth_check(const struct s3_auth_config *config, const char *method,
                            const struct s3_target *target, const struct s3_pairs *headers,
                            struct s3_auth *out);

/* The client's side. */
struct s3_signer {
    const char *access_key, *secret, *region;
};

enum { S3_AUTHORIZATION_SIZE = 768 };

/* The Authorization header that signs all of `headers`. These are few, in lower case and sorted, and
 * include x-amz-content-sha256 and x-amz-date. */
void s3_auth_sign(const struct s3_signer *signer, const char *method,
                  const struct s3_target *target, const struct s3_pairs *headers,
                  char out[S3_AUTHORIZATION_SIZE]);

/* Version 2, for s3_auth_check(): is the URL presigned with it? Is that, or the header, right? */
bool s3_auth_is_v2(const struct s3_target *target);
enum s3_error s3_auth_check_v2(const struct s3_auth_config *config, const char *method,
                               const struct s3_target *target, const struct s3_pairs *headers,
                               struct s3_auth *auth);

/* An HTML form signs its policy, with either version. First whose key it names, if any; then this. */
enum s3_error s3_auth_read_form(const struct s3_pairs *fields, struct s3_auth *out);
bool s3_auth_form_is_signed(const struct s3_pairs *fields, const char *secret);

/* The next signature of the chain: is it `claimed` (64 digits)? For chunked.c. The hashes are
 * those of the chunk's data, or of the trailer's lines. */
bool s3_chain_next_chunk(struct s3_chain *chain, const uint8_t data_sha256[32],
                         const char claimed[64]);
bool s3_chain_next_trailer(struct s3_chain *chain, const uint8_t lines_sha256[32],
                           const char claimed[64]);

#endif /* GW_S3_AUTH_H */
