/* Reconciles SkerryPool resources. Each gets a pool and, if enabled, a StorageClass. */

#include "kube/operator/internal.h"

#include "base/check.h"

#define CLASSES "/apis/storage.k8s.io/v1/storageclasses"

/* The settings in which the pool, which may be NULL, differs. What the spec omits is left alone, except the quota. */
static json_t *changed_settings(const json_t *spec, const json_t *pool)
{
    static const struct {
        const char *field, *key, *shown;
    } settings[] = {
        {"replicas", "replicas", "replicas"},
        {"erasureCoding", "ec", "ec"},
        {"minSize", "min_size", "min_size_wanted"},
        {"failureDomain", "domain", "domain"},
        {"deviceClass", "class", "class"},
        {"perDomain", "per_domain", "per_domain"},
        {"teams", "teams", "teams"},
        {"lead", "lead", "lead"},
    };
    json_t *changes = json_object();
    const json_int_t quota = kobj_bytes(spec, "quota");

    for (size_t i = 0; i < COUNT_OF(settings); i++) {
        json_t *value = kobj_at(spec, settings[i].field);
        if (value != NULL && !json_equal(value, kobj_at(pool, settings[i].shown)))
            json_object_set(changes, settings[i].key, value);
    }
    if (quota != kobj_number(pool, "quota_bytes"))
        json_object_set_new(changes, "quota_bytes", json_integer(quota));
    return changes;
}

/* NULL: it has none. */
static json_t *class_manifest(struct controller *c, const json_t *resource)
{
    const json_t *spec = kobj_at(resource, "spec.storageClass");
    const char *name = kobj_text(spec, "name");

    if (!kobj_flag(spec, "enabled"))
        return NULL;
    if (name[0] == '\0')
        name = pass_format(&c->pass, "skerry-%s", kobj_name(resource));
    json_t *fields = json_pack(
        "{s:s, s:b, s:{s:s}, s:O*, s:O*, s:O*, s:{s:{s:s*}}}", "provisioner",
        c->options->driver_name, "allowVolumeExpansion", true, "parameters", "pool",
        kobj_name(resource), "reclaimPolicy", kobj_at(spec, "reclaimPolicy"), "volumeBindingMode",
        kobj_at(spec, "volumeBindingMode"), "mountOptions", kobj_at(spec, "mountOptions"),
        "metadata", "annotations", "storageclass.kubernetes.io/is-default-class",
        kobj_flag(spec, "default") ? "true" : NULL);
    json_object_update_missing(kobj_at(fields, "parameters"), kobj_at(spec, "parameters"));
    json_t *manifest = kobj_new("storage.k8s.io/v1", "StorageClass", name, resource, fields);
    kobj_set_hash(manifest);
    return pass_keep(&c->pass, manifest);
}

static const json_t *find_class(const json_t *classes, const json_t *resource)
{
    json_t *class;
    size_t i;

    json_array_foreach(classes, i, class)
    {
        if (kobj_find(kobj_at(class, "metadata.ownerReferences"), "uid",
                      kobj_text(resource, "metadata.uid")) != NULL)
            return class;
    }
    return NULL;
}

/* Our own class, restored from a backup without its owner. A copy under another name is the user's. */
static const json_t *find_orphan(const json_t *classes, const json_t *wanted)
{
    const json_t *class = kobj_find(classes, "metadata.name", kobj_name(wanted));
    const bool is_ours =
        kobj_contains(kobj_at(class, "metadata.labels"), kobj_at(wanted, "metadata.labels")) &&
        kobj_is(class, "provisioner", kobj_text(wanted, "provisioner")) &&
        kobj_is(class, "parameters.pool", kobj_text(wanted, "parameters.pool"));

    return is_ours ? class : NULL;
}

static json_t *pool_status(struct pass *pass, const json_t *pool, const json_t *class)
{
    const char *ec = kobj_text(pool, "ec");

    if (pool == NULL)
        return json_object();
    return json_pack("{s:s, s:O*, s:o*, s:o*}", "redundancy",
                     ec[0] != '\0' ? ec : pass_format(pass, "%lldx", kobj_number(pool, "replicas")),
                     "storageClass", kobj_at(class, "metadata.name"), "stored",
                     kobj_size_text(kobj_at(pool, "stored_bytes")), "free",
                     kobj_size_text(kobj_at(pool, "free_bytes")));
}

/* `pools` is NULL without a quorum. */
static void reconcile(struct controller *c, const json_t *resource, const json_t *pools,
                      const json_t *classes)
{
    struct pass *pass = &c->pass;
    const char *name = kobj_name(resource), *path = pass_format(pass, "pools/%s", name);
    const json_t *pool = kobj_find(pools, "name", name), *class = find_class(classes, resource);
    json_t *changes = pass_keep(pass, changed_settings(kobj_at(resource, "spec"), pool));
    json_t *wanted = class_manifest(c, resource);
    const json_t *outdated = class == NULL                       ? find_orphan(classes, wanted)
                             : kobj_has_same_hash(class, wanted) ? NULL
                                                                 : class;
    struct plan_resource r = resource_observe(resource, pools != NULL);
    const json_t *reply = resource;

    r.exists = pool != NULL;
    r.is_foreign = r.exists && kobj_at(changes, "ec") != NULL;
    r.differs = json_object_size(changes) > 0;
    r.has_class = class != NULL || wanted == NULL;
    r.has_old_class = outdated != NULL;
    const enum resource_action action = plan_pool(&r);

    if (action == RESOURCE_CREATE) {
        json_object_set_new(changes, "name", json_string(name));
        reply = pass_skerry(pass, &c->leader, "POST", "pools", json_incref(changes));
    } else if (action == RESOURCE_UPDATE) {
        /* Whoever lowers spec.replicas has confirmed that. */
        reply = pass_skerry(pass, &c->leader, "PATCH", pass_format(pass, "%s?yes=true", path),
                            json_incref(changes));
    } else if (action == RESOURCE_DELETE) {
        reply = pass_skerry(pass, &c->leader, "DELETE", path, NULL);
    } else if (action == RESOURCE_PUBLISH) {
        reply = pass_kube(pass, "POST", CLASSES, json_incref(wanted));
    } else if (action == RESOURCE_UNPUBLISH) { /* a StorageClass cannot be updated */
        reply = pass_delete(pass, CLASSES, outdated);
    }
    const char *failure = reply == NULL ? pass_error(pass) : NULL;
    if (action == RESOURCE_CONFLICT)
        failure = "the pool exists with other redundancy: change erasureCoding to match, or run "
                  "`skerry pool convert`";
    resource_finish(pass, resource, action, failure, pool_status(pass, pool, class));
}

int pools_reconcile(struct controller *c, bool has_quorum)
{
    struct pass *pass = &c->pass;
    json_t *list, *classes, *resource;
    size_t i;

    if ((list = pass_kube(pass, "GET", CRD_PATH "/skerrypools", NULL)) == NULL ||
        (classes = pass_kube(pass, "GET", CLASSES, NULL)) == NULL)
        return -1;
    const json_t *pools = has_quorum ? pass_skerry(pass, &c->leader, "GET", "pools", NULL) : NULL;
    json_array_foreach(kobj_at(list, "items"), i, resource)
    {
        reconcile(c, resource, pools, kobj_at(classes, "items"));
    }
    return 0;
}
