/*
 * Who may do what. permit() is the one function that decides, and it is pure. In this order:
 *
 *   1. An access key never exceeds its scope, or what its own policy allows.
 *   2. The bucket's owner, and nobody else, may read, replace and delete the policy.
 *   3. A Deny in the policy refuses.
 *   4. The owner of the bucket or object, an Allow in the policy, or a grant in the ACL permits.
 *      Whoever started a multipart upload may list its parts and abort it.
 *
 * ACTION_LIST_BUCKETS is asked for each bucket: does it appear in the user's list?
 */

#ifndef VOLUME_BUCKET_PERMIT_H
#define VOLUME_BUCKET_PERMIT_H

#include "volume/bucket/pairs.h"

/* These numbers travel between nodes: append only. */
enum bucket_action {
    ACTION_NONE,
    ACTION_LIST_BUCKETS,
    ACTION_CREATE_BUCKET,
    ACTION_DELETE_BUCKET,
    ACTION_LIST,
    ACTION_LIST_VERSIONS,
    ACTION_LIST_UPLOADS,
    ACTION_GET_LOCATION,
    ACTION_GET_BUCKET_ACL,
    ACTION_PUT_BUCKET_ACL,
    ACTION_GET_BLOCK,
    ACTION_PUT_BLOCK,
    ACTION_GET_OWNERSHIP,
    ACTION_PUT_OWNERSHIP,
    ACTION_GET_CORS,
    ACTION_PUT_CORS,
    ACTION_GET_POLICY,
    ACTION_PUT_POLICY,
    ACTION_DELETE_POLICY,
    ACTION_GET_POLICY_STATUS,
    ACTION_GET_VERSIONING,
    ACTION_PUT_VERSIONING,
    ACTION_GET_LOCK,
    ACTION_PUT_LOCK,
    ACTION_GET_LIFECYCLE,
    ACTION_PUT_LIFECYCLE,
    ACTION_GET_ENCRYPTION,
    ACTION_PUT_ENCRYPTION,
    ACTION_GET_BUCKET_TAGS,
    ACTION_PUT_BUCKET_TAGS,
    ACTION_GET_UNSUPPORTED, /* a setting that no bucket has here */
    ACTION_GET,
    ACTION_PUT,
    ACTION_DELETE,
    ACTION_ABORT,
    ACTION_LIST_PARTS,
    ACTION_GET_ACL,
    ACTION_PUT_ACL,
    ACTION_GET_TAGS,
    ACTION_PUT_TAGS,
    ACTION_DELETE_TAGS,
    ACTION_GET_RETENTION,
    ACTION_PUT_RETENTION,
    ACTION_GET_HOLD,
    ACTION_PUT_HOLD,
    ACTION_BYPASS_GOVERNANCE,
    ACTION_COUNT
};

/* An ACL is a list of pairs: a grantee, and one byte of these. */
enum acl_permission {
    ACL_READ = 1,
    ACL_WRITE = 2,
    ACL_READ_ACP = 4,
    ACL_WRITE_ACP = 8,
    ACL_FULL_CONTROL = 15,
};

/* Grantees other than users, whose names never begin with @. */
#define ACL_OWNER         "@owner"
#define ACL_BUCKET_OWNER  "@bucket-owner"
#define ACL_EVERYONE      "@everyone"
#define ACL_AUTHENTICATED "@authenticated"
#define ACL_LOG_DELIVERY  "@log"

/* `private` and `public-read` are stored as a bit of `access`, with an empty list. */
struct slice acl_effective(uint8_t access, struct slice stored);
bool acl_is_public(struct slice acl);
bool acl_grants_others(struct slice acl, struct slice owner);

/* Is the name among a key's buckets: patterns, separated by commas? Empty: all are. */
bool scope_covers(struct slice scope, struct slice bucket);
/* How it is. A pattern with a wildcard counts before the exact name. */
enum scope_match { SCOPE_MATCH_NONE, SCOPE_MATCH_NAME, SCOPE_MATCH_PATTERN };
enum scope_match scope_match(struct slice scope, struct slice bucket);
/* A scope may end with @SNAPSHOT: the key reads that instead. Empty: it does not. */
struct slice scope_snapshot(struct slice scope);

/* The only name in a request's context if its condition keys did not fit. */
#define CONTEXT_TOO_LONG "!"
/* A copy's source as BUCKET/KEY, not encoded; and with ?versionId=ID, if it names a version. */
#define CONTEXT_SOURCE         "s3:x-amz-copy-source"
#define CONTEXT_SOURCE_VERSION "source-version"

struct json_t;

struct permit_question {
    enum bucket_action action;
    bool is_read_only;  /* the key */
    bool allows_public; /* the gateway */
    bool is_after_key;  /* the bucket: its exact name in the scope means an earlier one */
    struct slice user, scope;
    struct json_t *key_policy; /* from key_policy_parse(), or NULL */
    uint64_t version;          /* that the request names, or 0 */
    bool is_upload;            /* the action comes with a new object */
    bool is_initiator;         /* of the multipart upload */
    /* So its headers are unknown, and conditions on them count for the user, who can change nothing. */
    bool upload_is_gone;
    uint8_t retention, hold;            /* that the request sets, as in bucket_attrs */
    struct slice context, request_tags; /* pairs; condition keys are in lower case */
    int64_t now_ms;
    int64_t until_ms; /* of that retention */

    struct slice bucket, bucket_owner, bucket_acl;
    uint8_t bucket_access; /* enum bucket_access */
    struct json_t *policy; /* from policy_parse(), or NULL */

    struct slice key;
    struct slice object_owner, object_acl, object_tags; /* empty if there is no object */
    bool object_exists; /* in any version. Of uploads, only known if the key's policy asks */
};

bool permit(const struct permit_question *q);

/* For policy.c. */
const char *action_name(enum bucket_action action, bool names_version);
bool action_is_on_object(enum bucket_action action);

#endif /* VOLUME_BUCKET_PERMIT_H */
