/*
 * Reconciles SkerryBucket resources. Each gets a bucket, and a Secret with a key for that bucket
 * only. The bucket's S3 user is named after the resource, so only a resource of the same namespace
 * and name gets a retained bucket back.
 */

#include "kube/operator/internal.h"

#include <string.h>

#define USER_PREFIX "k8s/"

enum { RECHECK_PASSES = 10 }; /* how often the Secret and quota of a ready bucket are checked */

struct claim {
    const json_t *resource;
    const char *name, *path, *user, *secret;
    const char *secrets;        /* the collection in its namespace */
    const json_t *bucket, *key; /* Skerry's rows */
};

static const char *user_of(struct pass *pass, const json_t *resource)
{
    return pass_format(pass, USER_PREFIX "%s/%s", kobj_text(resource, "metadata.namespace"),
                       kobj_name(resource));
}

static struct claim claim_of(struct pass *pass, const json_t *resource)
{
    const char *namespace = kobj_text(resource, "metadata.namespace");
    struct claim b = {.resource = resource,
                      .name = kobj_text(resource, "spec.bucketName"),
                      .user = user_of(pass, resource),
                      .secret = kobj_text(resource, "spec.secretName"),
                      .secrets = pass_format(pass, "/api/v1/namespaces/%s/secrets", namespace)};

    if (b.name[0] == '\0')
        b.name = pass_format(pass, "%s-%s", namespace, kobj_name(resource));
    if (b.secret[0] == '\0')
        b.secret = kobj_name(resource);
    b.path = pass_format(pass, "buckets/%s", b.name);
    return b;
}

static json_t *secret_manifest(struct pass *pass, const struct claim *b, const json_t *key)
{
    json_t *fields = json_pack("{s:{s:s, s:s, s:s, s:s, s:s}}", "stringData", "AWS_ACCESS_KEY_ID",
                               kobj_text(key, "id"), "AWS_SECRET_ACCESS_KEY",
                               kobj_text(key, "secret"), "AWS_ENDPOINT_URL",
                               pass_format(pass, "http://skerry-s3.%s.svc:9000", pass->namespace),
                               "AWS_REGION", "us-east-1", "BUCKET_NAME", b->name);

    /* Its key is revoked with the resource, and we may not replace a Secret that was restored. */
    json_object_set_new(fields, "metadata",
                        json_pack("{s:{s:s}}", "labels", "velero.io/exclude-from-backup", "true"));
    return kobj_new("v1", "Secret", b->secret, b->resource, fields);
}

/* Without a preset in the spec, the key stays as it is. */
static const char *preset_of(const struct claim *b)
{
    return json_string_value(kobj_at(b->resource, "spec.keyPreset"));
}

static bool preset_differs(const struct claim *b)
{
    return b->key != NULL && preset_of(b) != NULL && !kobj_is(b->key, "preset", preset_of(b));
}

/* We may not read applications' Secrets, but a dry run tells whether one exists. */
static int observe_details(struct controller *c, const struct claim *b, struct plan_resource *r)
{
    struct pass *pass = &c->pass;
    const struct rest_request dry_run = {.method = "POST",
                                         .path = pass_format(pass, "%s?dryRun=All", b->secrets),
                                         .body = secret_manifest(pass, b, NULL)};

    r->has_secret = pass_request(pass, &pass->kube, dry_run) == NULL;
    if (r->has_secret && pass->status != 409 && !resource_is_ready(b->resource))
        return -1;
    if (!r->exists)
        return 0;
    const json_t *details = pass_skerry(pass, &c->leader, "GET", b->path, NULL);
    r->differs = kobj_number(details, "quota_bytes") != kobj_bytes(b->resource, "spec.quota");
    return details != NULL ? 0 : -1;
}

static json_t *delete_key(struct controller *c, const json_t *key)
{
    return pass_skerry(&c->pass, &c->leader, "DELETE",
                       pass_format(&c->pass, "s3-keys/%s", kobj_text(key, "id")), NULL);
}

static json_t *issue_key(struct controller *c, const struct claim *b)
{
    struct pass *pass = &c->pass;
    const json_t *key = pass_skerry(
        pass, &c->leader, "POST", "s3-keys?existing_user=true",
        json_pack("{s:s, s:s, s:s*}", "user", b->user, "buckets", b->name, "preset", preset_of(b)));

    return key != NULL ? pass_kube(pass, "POST", b->secrets, secret_manifest(pass, b, key)) : NULL;
}

/* Returns why it failed, or NULL. */
static const char *act(struct controller *c, const struct claim *b, const struct plan_resource *r,
                       enum resource_action action)
{
    struct pass *pass = &c->pass;
    const json_int_t quota = kobj_bytes(b->resource, "spec.quota");
    const json_t *reply = b->resource;

    if (action == RESOURCE_CONFLICT && r->is_foreign)
        return pass_format(pass, "bucket %s belongs to someone else: use another bucketName",
                           b->name);
    if (action == RESOURCE_CONFLICT)
        return pass_format(
            pass, "Secret %s exists and has no valid key: delete it, or set secretName", b->secret);
    if (action == RESOURCE_CREATE) /* the resource's key comes first, and may outlive a bucket */
        reply = pass_skerry(pass, &c->leader, "POST", "buckets?keep_keys=true",
                            json_pack("{s:s, s:s}", "name", b->name, "user", b->user));
    else if (action == RESOURCE_UPDATE && preset_differs(b))
        reply = pass_skerry(pass, &c->leader, "PATCH",
                            pass_format(pass, "s3-keys/%s", kobj_text(b->key, "id")),
                            json_pack("{s:s}", "preset", preset_of(b)));
    else if (action == RESOURCE_UPDATE)
        reply =
            pass_skerry(pass, &c->leader, "PATCH", b->path,
                        json_pack("{s:o?}", "quota_bytes", quota > 0 ? json_integer(quota) : NULL));
    else if (action == RESOURCE_DELETE)
        reply = pass_skerry(pass, &c->leader, "DELETE", b->path, NULL);
    else if (action == RESOURCE_PUBLISH)
        reply = issue_key(c, b);
    else if (action == RESOURCE_UNPUBLISH)
        reply = delete_key(c, b->key);
    return reply == NULL ? pass_error(pass) : NULL;
}

static void reconcile(struct controller *c, const struct claim *b, bool has_quorum, bool is_due)
{
    struct pass *pass = &c->pass;
    struct plan_resource r = resource_observe(b->resource, has_quorum);
    json_t *status = json_pack("{s:s, s:s}", "bucketName", b->name, "secretName", b->secret);

    r.exists = b->bucket != NULL;
    r.is_foreign = r.exists && !kobj_is(b->bucket, "user", b->user);
    r.has_key = r.has_secret = b->key != NULL;
    r.has_old_key = r.has_key && !kobj_is(b->key, "buckets", b->name);
    if (has_quorum && !r.is_deleted && !r.is_foreign &&
        (is_due || !r.has_key || !resource_is_ready(b->resource)) &&
        observe_details(c, b, &r) < 0) {
        resource_finish(pass, b->resource, RESOURCE_WAIT, pass_error(pass), status);
        return;
    }
    r.differs = r.differs || preset_differs(b);
    const enum resource_action action = plan_bucket(&r);
    resource_finish(pass, b->resource, action, act(c, b, &r, action), status);
}

int buckets_reconcile(struct controller *c, bool has_quorum)
{
    struct pass *pass = &c->pass;
    const json_t *keys = has_quorum ? pass_skerry(pass, &c->leader, "GET", "s3-keys", NULL) : NULL;
    const json_t *list = pass_kube(pass, "GET", CRD_PATH "/skerrybuckets", NULL), *buckets = NULL;
    json_t *unclaimed = pass_index(pass, keys, "user"), *item;
    const char *user;
    size_t i;

    if (list == NULL)
        return -1;
    if (keys != NULL && json_array_size(kobj_at(list, "items")) > 0)
        buckets = pass_skerry(pass, &c->leader, "GET", "buckets", NULL);
    const json_t *bucket_of = pass_index(pass, buckets, "name");
    json_array_foreach(kobj_at(list, "items"), i, item)
    {
        struct claim b = claim_of(pass, item);
        b.bucket = json_object_get(bucket_of, b.name);
        b.key = json_object_get(unclaimed, b.user);
        reconcile(c, &b, buckets != NULL, pass->number % RECHECK_PASSES == 0);
        json_object_del(unclaimed, b.user);
    }
    json_object_foreach(unclaimed, user, item)
    {
        if (strncmp(user, USER_PREFIX, strlen(USER_PREFIX)) == 0 && delete_key(c, item) == NULL)
            return -1;
    }
    return 0;
}
