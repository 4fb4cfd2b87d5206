/*
 * S3's errors: code, HTTP status, and the usual sentence. Clients act on the code, so it is S3's
 * own spelling (API reference, "List of error codes").
 *
 * S3_OK is 0, so that `if (error != S3_OK)` and `if (error)` read the same.
 */

#ifndef GW_S3_ERROR_H
#define GW_S3_ERROR_H

enum s3_error {
    S3_OK = 0,
    /* Who asks. */
    S3_ACCESS_DENIED,
    S3_AUTHORIZATION_HEADER_MALFORMED,
    S3_AUTHORIZATION_QUERY_PARAMETERS_ERROR,
    S3_INVALID_ACCESS_KEY_ID,
    S3_INVALID_TOKEN,
    S3_REQUEST_TIME_TOO_SKEWED,
    S3_SIGNATURE_DOES_NOT_MATCH,
    /* What is asked. */
    S3_INVALID_ARGUMENT,
    S3_INVALID_BUCKET_NAME,
    S3_INVALID_RANGE,
    S3_INVALID_REQUEST,
    S3_INVALID_STORAGE_CLASS,
    S3_INVALID_URI,
    S3_KEY_TOO_LONG,
    S3_LOCATION_CONSTRAINT,
    S3_METADATA_TOO_LARGE,
    S3_METHOD_NOT_ALLOWED,
    S3_MISSING_SECURITY_HEADER,
    S3_NOT_IMPLEMENTED,
    /* The body. */
    S3_BAD_DIGEST,
    S3_UNKNOWN_CHECKSUM,
    S3_CONTENT_SHA256_MISMATCH,
    S3_ENTITY_TOO_LARGE,
    S3_ENTITY_TOO_SMALL,
    S3_INCOMPLETE_BODY,
    S3_INVALID_DIGEST,
    S3_MALFORMED_ACL,
    S3_MALFORMED_TRAILER,
    S3_MALFORMED_XML,
    S3_MESSAGE_TOO_LONG,
    S3_MISSING_CONTENT_LENGTH,
    S3_REQUEST_TIMEOUT,
    S3_CLIENT_GONE,
    /* CORS: the rules, and what a browser asks for a page. */
    S3_CORS_BAD_EXPOSED,
    S3_CORS_BAD_METHOD,
    S3_CORS_TOO_LONG,
    S3_CORS_WILDCARDS,
    S3_CORS_NO_WISH,
    S3_CORS_DISABLED,
    S3_CORS_REFUSED,
    /* What is there. */
    S3_ACL_NOT_SUPPORTED,
    S3_ACL_WITH_OWNERSHIP,
    S3_BUCKET_ALREADY_EXISTS,
    S3_BUCKET_ALREADY_OWNED_BY_YOU,
    S3_BUCKET_NOT_EMPTY,
    S3_INVALID_PART,
    S3_INVALID_PART_ORDER,
    S3_NO_SUCH_BUCKET,
    S3_NO_SUCH_KEY,
    S3_NO_SUCH_UPLOAD,
    S3_NO_SUCH_VERSION,
    S3_OPERATION_ABORTED,
    S3_PRECONDITION_FAILED,
    S3_TOO_MANY_BUCKETS,
    /* Settings that a bucket does not have: clients ask for them, and take these for "none". */
    S3_NO_BUCKET_POLICY,
    S3_NO_CONFIGURATION,
    S3_NO_CORS,
    S3_NO_ENCRYPTION,
    S3_NO_LIFECYCLE,
    S3_NO_OBJECT_LOCK,
    S3_NO_OWNERSHIP_CONTROLS,
    S3_NO_PUBLIC_ACCESS_BLOCK,
    S3_NO_REPLICATION,
    S3_NO_TAGS,
    S3_NO_WEBSITE,
    S3_NO_RETENTION,
    /* Grants, policies, tags, locks, forms and quotas. */
    S3_INVALID_CANNED_ACL,
    S3_INVALID_GRANTEE,
    S3_UNRESOLVABLE_GRANT,
    S3_MALFORMED_POLICY,
    S3_INVALID_TAG,
    S3_BUCKET_WITHOUT_LOCK,
    S3_INVALID_BUCKET_STATE,
    S3_INVALID_RETENTION_PERIOD,
    S3_RETENTION_IN_PAST,
    S3_RETENTION_TOO_LONG,
    S3_LOCKED,
    S3_MALFORMED_POST,
    S3_POST_FIELDS_TOO_LONG,
    S3_INVALID_POLICY_DOCUMENT,
    S3_QUOTA_EXCEEDED,
    /* Us. */
    S3_INTERNAL_ERROR,
    S3_SERVICE_UNAVAILABLE,
    S3_SLOW_DOWN,
    S3_STORAGE_FULL,
    S3_ERROR_COUNT
};

struct s3_error_text {
    unsigned status; /* of HTTP */
    const char *code, *message;
};

const struct s3_error_text *s3_error_text(enum s3_error error); /* not of S3_OK */

#endif /* GW_S3_ERROR_H */
