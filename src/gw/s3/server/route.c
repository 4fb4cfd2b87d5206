#include "gw/s3/internal.h"

/* The first that fits. Those with a parameter come before the one without. */

/* clang-format off */
static const struct s3_route routes[] = {
    {"GET", S3_OF_ALL, NULL, ACTION_LIST_BUCKETS, .op = &s3_op_list_buckets},

    {"GET", S3_OF_BUCKET, "versions", ACTION_LIST_VERSIONS, .op = &s3_op_list_versions},
    {"GET", S3_OF_BUCKET, "uploads", ACTION_LIST_UPLOADS, .op = &s3_op_list_uploads},
    {"POST", S3_OF_BUCKET, "delete", ACTION_DELETE, .op = &s3_op_delete_many},

    {"GET", S3_OF_BUCKET, "acl", ACTION_GET_BUCKET_ACL, .op = &s3_op_bucket_setting},
    {"PUT", S3_OF_BUCKET, "acl", ACTION_PUT_BUCKET_ACL, .op = &s3_op_put_acl,
     .root = "AccessControlPolicy"},
    {"GET", S3_OF_BUCKET, "publicAccessBlock", ACTION_GET_BLOCK, .op = &s3_op_get_block},
    {"PUT", S3_OF_BUCKET, "publicAccessBlock", ACTION_PUT_BLOCK, .op = &s3_op_put_block},
    {"DELETE", S3_OF_BUCKET, "publicAccessBlock", ACTION_PUT_BLOCK, .op = &s3_op_drop_block},
    {"GET", S3_OF_BUCKET, "ownershipControls", ACTION_GET_OWNERSHIP, .op = &s3_op_get_ownership},
    {"PUT", S3_OF_BUCKET, "ownershipControls", ACTION_PUT_OWNERSHIP, .op = &s3_op_put_ownership},
    {"DELETE", S3_OF_BUCKET, "ownershipControls", ACTION_PUT_OWNERSHIP, .op = &s3_op_drop_ownership},
    {"GET", S3_OF_BUCKET, "policyStatus", ACTION_GET_POLICY_STATUS, .op = &s3_op_policy_status},
    {"GET", S3_OF_BUCKET, "cors", ACTION_GET_CORS, .op = &s3_op_get_cors},
    {"PUT", S3_OF_BUCKET, "cors", ACTION_PUT_CORS, .op = &s3_op_put_cors},
    {"DELETE", S3_OF_BUCKET, "cors", ACTION_PUT_CORS, .op = &s3_op_drop_cors},

    {"GET", S3_OF_BUCKET, "location", ACTION_GET_LOCATION, .op = &s3_op_get_setting,
     BUCKET_LOCATION, "LocationConstraint"},
    {"GET", S3_OF_BUCKET, "versioning", ACTION_GET_VERSIONING, .op = &s3_op_get_setting,
     BUCKET_VERSIONING, "VersioningConfiguration"},
    {"PUT", S3_OF_BUCKET, "versioning", ACTION_PUT_VERSIONING, .op = &s3_op_put_setting,
     BUCKET_VERSIONING, "VersioningConfiguration"},
    {"GET", S3_OF_BUCKET, "object-lock", ACTION_GET_LOCK, .op = &s3_op_get_setting,
     BUCKET_LOCK, "ObjectLockConfiguration"},
    {"PUT", S3_OF_BUCKET, "object-lock", ACTION_PUT_LOCK, .op = &s3_op_put_setting,
     BUCKET_LOCK, "ObjectLockConfiguration"},
    {"GET", S3_OF_BUCKET, "policy", ACTION_GET_POLICY, .op = &s3_op_get_setting, BUCKET_POLICY},
    {"PUT", S3_OF_BUCKET, "policy", ACTION_PUT_POLICY, .op = &s3_op_put_setting, BUCKET_POLICY},
    {"DELETE", S3_OF_BUCKET, "policy", ACTION_DELETE_POLICY, .op = &s3_op_drop_setting, BUCKET_POLICY},
    {"GET", S3_OF_BUCKET, "lifecycle", ACTION_GET_LIFECYCLE, .op = &s3_op_get_setting,
     BUCKET_LIFECYCLE, "LifecycleConfiguration"},
    {"PUT", S3_OF_BUCKET, "lifecycle", ACTION_PUT_LIFECYCLE, .op = &s3_op_put_setting,
     BUCKET_LIFECYCLE, "LifecycleConfiguration BucketLifecycleConfiguration"},
    {"DELETE", S3_OF_BUCKET, "lifecycle", ACTION_PUT_LIFECYCLE, .op = &s3_op_drop_setting,
     BUCKET_LIFECYCLE},
    {"GET", S3_OF_BUCKET, "encryption", ACTION_GET_ENCRYPTION, .op = &s3_op_get_setting,
     BUCKET_ENCRYPTION, "ServerSideEncryptionConfiguration"},
    {"PUT", S3_OF_BUCKET, "encryption", ACTION_PUT_ENCRYPTION, .op = &s3_op_put_setting,
     BUCKET_ENCRYPTION, "ServerSideEncryptionConfiguration"},
    {"DELETE", S3_OF_BUCKET, "encryption", ACTION_PUT_ENCRYPTION, .op = &s3_op_drop_setting,
     BUCKET_ENCRYPTION},
    {"GET", S3_OF_BUCKET, "tagging", ACTION_GET_BUCKET_TAGS, .op = &s3_op_get_setting,
     BUCKET_TAGS, "Tagging"},
    {"PUT", S3_OF_BUCKET, "tagging", ACTION_PUT_BUCKET_TAGS, .op = &s3_op_put_setting,
     BUCKET_TAGS, "Tagging"},
    {"DELETE", S3_OF_BUCKET, "tagging", ACTION_PUT_BUCKET_TAGS, .op = &s3_op_drop_setting, BUCKET_TAGS},

    /* What a bucket has no settings for: the answer that says "none". */
    {"GET", S3_OF_BUCKET, "logging", ACTION_GET_UNSUPPORTED, .op = &s3_op_bucket_setting,
     .root = "BucketLoggingStatus"},
    {"GET", S3_OF_BUCKET, "notification", ACTION_GET_UNSUPPORTED, .op = &s3_op_bucket_setting,
     .root = "NotificationConfiguration"},
    {"GET", S3_OF_BUCKET, "accelerate", ACTION_GET_UNSUPPORTED, .op = &s3_op_bucket_setting,
     .root = "AccelerateConfiguration"},
    {"GET", S3_OF_BUCKET, "requestPayment", ACTION_GET_UNSUPPORTED, .op = &s3_op_bucket_setting,
     .root = "RequestPaymentConfiguration",
     .element = "Payer", .value = "BucketOwner"},
    {"GET", S3_OF_BUCKET, "replication", ACTION_GET_UNSUPPORTED, .op = &s3_op_bucket_setting,
     .error = S3_NO_REPLICATION},
    {"GET", S3_OF_BUCKET, "website", ACTION_GET_UNSUPPORTED, .op = &s3_op_bucket_setting,
     .error = S3_NO_WEBSITE},
    {"GET", S3_OF_BUCKET, "analytics", ACTION_GET_UNSUPPORTED, .op = &s3_op_bucket_setting,
     .root = "ListBucketAnalyticsConfigurationResult", .element = "IsTruncated", .value = "false"},
    {"GET", S3_OF_BUCKET, "inventory", ACTION_GET_UNSUPPORTED, .op = &s3_op_bucket_setting,
     .root = "ListInventoryConfigurationsResult",
     .element = "IsTruncated", .value = "false"},
    {"GET", S3_OF_BUCKET, "metrics", ACTION_GET_UNSUPPORTED, .op = &s3_op_bucket_setting,
     .root = "ListMetricsConfigurationsResult",
     .element = "IsTruncated", .value = "false"},
    {"GET", S3_OF_BUCKET, "intelligent-tiering", ACTION_GET_UNSUPPORTED, .op = &s3_op_bucket_setting,
     .root = "ListBucketIntelligentTieringConfigurationsOutput", .element = "IsTruncated", .value = "false"},
    {"PUT", S3_OF_BUCKET, "logging", ACTION_GET_UNSUPPORTED, .op = &s3_op_put_nothing,
     .element = "BucketLoggingStatus"},
    {"PUT", S3_OF_BUCKET, "notification", ACTION_GET_UNSUPPORTED, .op = &s3_op_put_nothing,
     .element = "NotificationConfiguration"},
    {"DELETE", S3_OF_BUCKET, "replication", ACTION_GET_UNSUPPORTED, .op = &s3_op_bucket_setting},
    {"DELETE", S3_OF_BUCKET, "website", ACTION_GET_UNSUPPORTED, .op = &s3_op_bucket_setting},

    {"GET", S3_OF_BUCKET, NULL, ACTION_LIST, .op = &s3_op_list},
    {"HEAD", S3_OF_BUCKET, NULL, ACTION_LIST, .op = &s3_op_head_bucket},
    {"PUT", S3_OF_BUCKET, NULL, ACTION_CREATE_BUCKET, .op = &s3_op_make_bucket,
     .root = "CreateBucketConfiguration"},
    {"DELETE", S3_OF_BUCKET, NULL, ACTION_DELETE_BUCKET, .op = &s3_op_drop_bucket},
    {"POST", S3_OF_BUCKET, NULL, ACTION_PUT, .op = &s3_op_post},

    {"POST", S3_OF_OBJECT, "uploads", ACTION_PUT, .op = &s3_op_upload},
    {"GET", S3_OF_OBJECT, "uploadId", ACTION_LIST_PARTS, .op = &s3_op_list_parts},
    {"PUT", S3_OF_OBJECT, "uploadId", ACTION_PUT, .op = &s3_op_put_part},
    {"POST", S3_OF_OBJECT, "uploadId", ACTION_PUT, .op = &s3_op_complete},
    {"DELETE", S3_OF_OBJECT, "uploadId", ACTION_ABORT, .op = &s3_op_abort},
    {"GET", S3_OF_OBJECT, "attributes", ACTION_GET, .op = &s3_op_attributes},

    {"GET", S3_OF_OBJECT, "acl", ACTION_GET_ACL, .op = &s3_op_get_attr},
    {"PUT", S3_OF_OBJECT, "acl", ACTION_PUT_ACL, .op = &s3_op_put_acl, .root = "AccessControlPolicy"},
    {"GET", S3_OF_OBJECT, "tagging", ACTION_GET_TAGS, .op = &s3_op_get_attr, .root = "Tagging"},
    {"PUT", S3_OF_OBJECT, "tagging", ACTION_PUT_TAGS, .op = &s3_op_put_attr, .root = "Tagging"},
    {"DELETE", S3_OF_OBJECT, "tagging", ACTION_DELETE_TAGS, .op = &s3_op_drop_tags},
    {"GET", S3_OF_OBJECT, "retention", ACTION_GET_RETENTION, .op = &s3_op_get_attr,
     .root = "Retention"},
    {"PUT", S3_OF_OBJECT, "retention", ACTION_PUT_RETENTION, .op = &s3_op_put_attr,
     .root = "Retention ObjectLockRetention"},
    {"GET", S3_OF_OBJECT, "legal-hold", ACTION_GET_HOLD, .op = &s3_op_get_attr, .root = "LegalHold"},
    {"PUT", S3_OF_OBJECT, "legal-hold", ACTION_PUT_HOLD, .op = &s3_op_put_attr,
     .root = "LegalHold ObjectLockLegalHold"},

    {"GET", S3_OF_OBJECT, NULL, ACTION_GET, .op = &s3_op_get},
    {"HEAD", S3_OF_OBJECT, NULL, ACTION_GET, .op = &s3_op_head},
    {"PUT", S3_OF_OBJECT, NULL, ACTION_PUT, .op = &s3_op_put},
    {"DELETE", S3_OF_OBJECT, NULL, ACTION_DELETE, .op = &s3_op_delete},
};

static const struct s3_route copy = {"PUT", S3_OF_OBJECT, NULL, ACTION_PUT, .op = &s3_op_copy};
static const struct s3_route copy_part = {"PUT", S3_OF_OBJECT, "uploadId", ACTION_PUT, .op = &s3_op_copy_part};
static const struct s3_route preflight = {"OPTIONS", S3_OF_ALL, .op = &s3_op_preflight};
/* clang-format on */

static bool has_subresource(const struct s3_request *r)
{
    for (uint32_t i = 0; i < r->target.params.count; i++) {
        if (s3_param_is_subresource(r->target.params.at[i].name))
            return true;
    }
    return false;
}

static enum s3_step check_names(struct s3_request *r)
{
    if (r->target.bucket.len > 0 && !s3_bucket_name_is_valid(r->target.bucket))
        return s3_refuse(r, S3_INVALID_BUCKET_NAME, NULL);
    return S3_GO_ON;
}

static bool route_fits(const struct s3_route *route, const struct s3_request *r, int of)
{
    if ((int)route->of != of || strcmp(route->method, r->method) != 0)
        return false;
    return route->param != NULL ? s3_param(&r->target.params, route->param).base != NULL
                                : !has_subresource(r);
}

const struct s3_route *s3_route_find(struct s3_request *r)
{
    int of = r->target.key.len > 0      ? S3_OF_OBJECT
             : r->target.bucket.len > 0 ? S3_OF_BUCKET
                                        : S3_OF_ALL;
    bool is_copy = s3_header(&r->headers, "x-amz-copy-source").base != NULL;

    if (s3_cors_is_preflight(r))
        return &preflight; /* whatever else the request names */
    if (check_names(r) == S3_REFUSED)
        return NULL;
    for (size_t i = 0; i < COUNT_OF(routes); i++) {
        if (!route_fits(&routes[i], r, of))
            continue;
        if (is_copy && routes[i].op == &s3_op_put)
            return &copy;
        return is_copy && routes[i].op == &s3_op_put_part ? &copy_part : &routes[i];
    }
    const bool is_iam = of == S3_OF_ALL && strcmp(r->method, "POST") == 0; /* or STS */
    s3_refuse(r, has_subresource(r) || is_iam ? S3_NOT_IMPLEMENTED : S3_METHOD_NOT_ALLOWED, NULL);
    return NULL;
}
