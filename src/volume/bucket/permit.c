#include "volume/bucket/permit.h"

#include "volume/bucket/bucket.h"
#include "volume/bucket/policy.h"

static const struct action {
    const char *name;
    bool only_reads;
    uint8_t bucket_grant, object_grant; /* that allows it */
    const char *version_name;           /* if the request names a version */
} actions[ACTION_COUNT] = {
    [ACTION_LIST_BUCKETS] = {.name = "s3:ListAllMyBuckets", .only_reads = true},
    [ACTION_CREATE_BUCKET] = {.name = "s3:CreateBucket"},
    [ACTION_DELETE_BUCKET] = {.name = "s3:DeleteBucket"},
    [ACTION_LIST] = {.name = "s3:ListBucket", .only_reads = true, .bucket_grant = ACL_READ},
    [ACTION_LIST_VERSIONS] = {.name = "s3:ListBucketVersions",
                              .only_reads = true,
                              .bucket_grant = ACL_READ},
    [ACTION_LIST_UPLOADS] = {.name = "s3:ListBucketMultipartUploads",
                             .only_reads = true,
                             .bucket_grant = ACL_READ},
    [ACTION_GET_LOCATION] = {.name = "s3:GetBucketLocation", .only_reads = true},
    [ACTION_GET_BUCKET_ACL] = {.name = "s3:GetBucketAcl",
                               .only_reads = true,
                               .bucket_grant = ACL_READ_ACP},
    [ACTION_PUT_BUCKET_ACL] = {.name = "s3:PutBucketAcl", .bucket_grant = ACL_WRITE_ACP},
    [ACTION_GET_BLOCK] = {.name = "s3:GetBucketPublicAccessBlock", .only_reads = true},
    [ACTION_PUT_BLOCK] = {.name = "s3:PutBucketPublicAccessBlock"},
    [ACTION_GET_OWNERSHIP] = {.name = "s3:GetBucketOwnershipControls", .only_reads = true},
    [ACTION_PUT_OWNERSHIP] = {.name = "s3:PutBucketOwnershipControls"},
    [ACTION_GET_CORS] = {.name = "s3:GetBucketCORS", .only_reads = true},
    [ACTION_PUT_CORS] = {.name = "s3:PutBucketCORS"},
    [ACTION_GET_POLICY] = {.name = "s3:GetBucketPolicy", .only_reads = true},
    [ACTION_PUT_POLICY] = {.name = "s3:PutBucketPolicy"},
    [ACTION_DELETE_POLICY] = {.name = "s3:DeleteBucketPolicy"},
    [ACTION_GET_POLICY_STATUS] = {.name = "s3:GetBucketPolicyStatus", .only_reads = true},
    [ACTION_GET_VERSIONING] = {.name = "s3:GetBucketVersioning", .only_reads = true},
    [ACTION_PUT_VERSIONING] = {.name = "s3:PutBucketVersioning"},
    [ACTION_GET_LOCK] = {.name = "s3:GetBucketObjectLockConfiguration", .only_reads = true},
    [ACTION_PUT_LOCK] = {.name = "s3:PutBucketObjectLockConfiguration"},
    [ACTION_GET_LIFECYCLE] = {.name = "s3:GetLifecycleConfiguration", .only_reads = true},
    [ACTION_PUT_LIFECYCLE] = {.name = "s3:PutLifecycleConfiguration"},
    [ACTION_GET_ENCRYPTION] = {.name = "s3:GetEncryptionConfiguration", .only_reads = true},
    [ACTION_PUT_ENCRYPTION] = {.name = "s3:PutEncryptionConfiguration"},
    [ACTION_GET_BUCKET_TAGS] = {.name = "s3:GetBucketTagging", .only_reads = true},
    [ACTION_PUT_BUCKET_TAGS] = {.name = "s3:PutBucketTagging"},
    [ACTION_GET_UNSUPPORTED] = {.name = "s3:GetBucketWebsite", .only_reads = true},
    [ACTION_GET] = {.name = "s3:GetObject",
                    .only_reads = true,
                    .object_grant = ACL_READ,
                    "s3:GetObjectVersion"},
    [ACTION_PUT] = {.name = "s3:PutObject", .bucket_grant = ACL_WRITE},
    [ACTION_DELETE] = {.name = "s3:DeleteObject",
                       .bucket_grant = ACL_WRITE,
                       .version_name = "s3:DeleteObjectVersion"},
    [ACTION_ABORT] = {.name = "s3:AbortMultipartUpload", .bucket_grant = ACL_WRITE},
    [ACTION_LIST_PARTS] = {.name = "s3:ListMultipartUploadParts",
                           .only_reads = true,
                           .bucket_grant = ACL_WRITE},
    [ACTION_GET_ACL] = {.name = "s3:GetObjectAcl",
                        .only_reads = true,
                        .object_grant = ACL_READ_ACP,
                        "s3:GetObjectVersionAcl"},
    [ACTION_PUT_ACL] = {.name = "s3:PutObjectAcl",
                        .object_grant = ACL_WRITE_ACP,
                        "s3:PutObjectVersionAcl"},
    [ACTION_GET_TAGS] = {.name = "s3:GetObjectTagging",
                         .only_reads = true,
                         .version_name = "s3:GetObjectVersionTagging"},
    [ACTION_PUT_TAGS] = {.name = "s3:PutObjectTagging",
                         .version_name = "s3:PutObjectVersionTagging"},
    [ACTION_DELETE_TAGS] = {.name = "s3:DeleteObjectTagging",
                            .version_name = "s3:DeleteObjectVersionTagging"},
    [ACTION_GET_RETENTION] = {.name = "s3:GetObjectRetention", .only_reads = true},
    [ACTION_PUT_RETENTION] = {.name = "s3:PutObjectRetention"},
    [ACTION_GET_HOLD] = {.name = "s3:GetObjectLegalHold", .only_reads = true},
    [ACTION_PUT_HOLD] = {.name = "s3:PutObjectLegalHold"},
    [ACTION_BYPASS_GOVERNANCE] = {.name = "s3:BypassGovernanceRetention"},
};

const char *action_name(enum bucket_action action, bool names_version)
{
    const struct action *a = &actions[action];

    return names_version && a->version_name != NULL ? a->version_name : a->name;
}

bool action_is_on_object(enum bucket_action action)
{
    return action >= ACTION_GET && action <= ACTION_BYPASS_GOVERNANCE;
}

struct slice scope_snapshot(struct slice scope)
{
    const char *p = scope.base, *at = scope.len > 0 ? memchr(p, '@', scope.len) : NULL;

    return at != NULL ? (struct slice){at + 1, scope.len - (size_t)(at + 1 - p)}
                      : (struct slice){0};
}

enum scope_match scope_match(struct slice scope, struct slice bucket)
{
    enum scope_match match = SCOPE_MATCH_NONE;
    const char *p = scope.base;
    const size_t snapshot_len = scope_snapshot(scope).len;

    scope.len -= snapshot_len > 0 ? snapshot_len + 1 : 0;
    for (size_t from = 0, end = 0; from < scope.len; from = ++end) {
        while (end < scope.len && p[end] != ',')
            end++;
        if (slice_equals((struct slice){p + from, end - from}, bucket))
            match = SCOPE_MATCH_NAME;
        else if (wildcard_matches((struct slice){p + from, end - from}, bucket, false))
            return SCOPE_MATCH_PATTERN;
    }
    return scope.len == 0 ? SCOPE_MATCH_PATTERN : match;
}

bool scope_covers(struct slice scope, struct slice bucket)
{
    return scope_match(scope, bucket) != SCOPE_MATCH_NONE;
}

/* ---- ACLs ---- */

static bool is(struct slice s, const char *text)
{
    return slice_equals(s, text_slice(text));
}

struct slice acl_effective(uint8_t access, struct slice stored)
{
    static const char private[] = "\6\0\1\0" ACL_OWNER "\17";
    static const char public[] = "\11\0\1\0" ACL_EVERYONE "\1\6\0\1\0" ACL_OWNER "\17";

    if (stored.len > 0)
        return stored;
    return access & BUCKET_PUBLIC_READ ? (struct slice){public, sizeof(public) - 1}
                                       : (struct slice){private, sizeof(private) - 1};
}

bool acl_is_public(struct slice acl)
{
    return pairs_find(acl, text_slice(ACL_EVERYONE)).base != NULL ||
           pairs_find(acl, text_slice(ACL_AUTHENTICATED)).base != NULL;
}

bool acl_grants_others(struct slice acl, struct slice owner)
{
    struct slice who, what;

    for (size_t at = 0; pairs_next(acl, &at, &who, &what);) {
        if (!is(who, ACL_OWNER) && !is(who, ACL_BUCKET_OWNER) && !slice_equals(who, owner))
            return true;
    }
    return false;
}

static bool is_grantee(const struct permit_question *q, struct slice who)
{
    const bool is_signed = !is(q->user, BUCKET_STRANGER);

    if (is(who, ACL_EVERYONE) || (is_signed && is(who, ACL_AUTHENTICATED)))
        return q->allows_public && !(q->bucket_access & BUCKET_IGNORES_PUBLIC);
    return is_signed && slice_equals(q->user, is(who, ACL_BUCKET_OWNER) ? q->bucket_owner : who);
}

static bool acl_grants(const struct permit_question *q, struct slice acl, uint8_t permission)
{
    struct slice who, what;

    for (size_t at = 0; pairs_next(acl, &at, &who, &what);) {
        if (what.len == 1 && (*(const uint8_t *)what.base & permission) && is_grantee(q, who))
            return true;
    }
    return false;
}

static uint8_t bucket_grant(const struct permit_question *q)
{
    if (q->is_upload && (q->action == ACTION_PUT_ACL || q->action == ACTION_PUT_TAGS))
        return ACL_WRITE;
    if (q->action == ACTION_DELETE && q->version != 0)
        return 0; /* WRITE does not destroy history */
    return actions[q->action].bucket_grant;
}

/* ---- The decision ---- */

/* A policy that lets a user upload gives no rights over the objects, unless the bucket's owner has
 * chosen that by ownership controls. A WRITE grant does, for as long as it lasts. */
static bool uploader_has_rights(const struct permit_question *q)
{
    return (q->bucket_access & BUCKET_OWNERSHIP) || acl_grants(q, q->bucket_acl, ACL_WRITE);
}

static bool user_may(const struct permit_question *q)
{
    const struct action *a = &actions[q->action];
    const bool has_acls = (q->bucket_access & BUCKET_OWNERSHIP) != BUCKET_OWNER_ENFORCED;
    const bool is_objects = has_acls && a->object_grant != 0 && q->object_owner.len > 0;
    const struct slice owner = is_objects ? q->object_owner : q->bucket_owner;

    if (q->action >= ACTION_GET_POLICY && q->action <= ACTION_DELETE_POLICY)
        return slice_equals(q->user, owner);
    const enum policy_effect effect = policy_evaluate(POLICY_OF_BUCKET, q);
    if (effect == POLICY_DENY)
        return false;
    if (q->is_initiator && (q->action == ACTION_ABORT || q->action == ACTION_LIST_PARTS))
        return true;
    /* A policy speaks for the bucket's owner, who cannot give away what belongs to others. */
    const bool is_buckets =
        slice_equals(owner, q->bucket_owner) || !(q->bucket_access & BUCKET_OWNERSHIP);
    if ((slice_equals(q->user, owner) && uploader_has_rights(q)) ||
        (is_buckets && (effect == POLICY_ALLOW || slice_equals(q->user, q->bucket_owner))))
        return true;
    return has_acls && (acl_grants(q, q->bucket_acl, bucket_grant(q)) ||
                        acl_grants(q, q->object_acl, a->object_grant));
}

static enum policy_effect key_effect(const struct permit_question *q)
{
    const enum scope_match match = scope_match(q->scope, q->bucket);

    if ((q->is_read_only && !actions[q->action].only_reads) || match == SCOPE_MATCH_NONE ||
        (match == SCOPE_MATCH_NAME && q->is_after_key))
        return POLICY_DENY;
    return q->key_policy != NULL ? policy_evaluate(POLICY_OF_KEY, q) : POLICY_ALLOW;
}

/* Users see their own buckets, and those whose objects they may list, unless everybody may. */
static bool is_listed(const struct permit_question *q)
{
    const enum policy_effect effect = key_effect(q);
    struct permit_question list = *q;

    if (effect == POLICY_ALLOW && slice_equals(q->user, q->bucket_owner))
        return true;
    list.action = ACTION_LIST;
    list.allows_public = false;
    return effect != POLICY_DENY && key_effect(&list) == POLICY_ALLOW && user_may(&list);
}

bool permit(const struct permit_question *q)
{
    if (q->action == ACTION_LIST_BUCKETS)
        return is_listed(q);
    return key_effect(q) == POLICY_ALLOW && user_may(q);
}
