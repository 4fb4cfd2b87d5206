/*
 * Reads from a Kubernetes Node object what matters when its host is drained: whether the host still
 * uses Skerry's volumes, and whether it has a taint that the storage pod does not tolerate.
 */

#include "kube/operator/internal.h"

#include <string.h>

/* The kubelet lists a volume from before it stages it until it has unstaged it. Unlike the
 * VolumeAttachment, that entry goes away even if the drain has evicted the CSI controller. */
bool worker_has_mounts(struct pass *pass, const json_t *worker, const char *driver_name)
{
    const char *prefix = pass_format(pass, "kubernetes.io/csi/%s^", driver_name);
    const json_t *volumes = kobj_at(worker, "status.volumesInUse");

    for (size_t i = 0; i < json_array_size(volumes); i++) {
        const char *name = json_string_value(json_array_get(volumes, i));
        if (name != NULL && strncmp(name, prefix, strlen(prefix)) == 0)
            return true;
    }
    return false;
}

static bool is_empty_or_same(const json_t *toleration, const json_t *taint, const char *field)
{
    return kobj_is(toleration, field, "") || kobj_is(toleration, field, kobj_text(taint, field));
}

static bool tolerates(const json_t *pod, const json_t *taint)
{
    const json_t *all = kobj_at(pod, "spec.tolerations");

    for (size_t i = 0; i < json_array_size(all); i++) {
        const json_t *t = json_array_get(all, i);
        if (is_empty_or_same(t, taint, "key") && is_empty_or_same(t, taint, "effect") &&
            (kobj_is(t, "operator", "Exists") || kobj_is(t, "value", kobj_text(taint, "value"))))
            return true;
    }
    return false;
}

const char *worker_taint_against(const json_t *worker, const json_t *pod)
{
    const json_t *taints = kobj_at(worker, "spec.taints");

    for (size_t i = 0; i < json_array_size(taints); i++) {
        const json_t *taint = json_array_get(taints, i);
        if (kobj_is(taint, "effect", "NoSchedule") && !tolerates(pod, taint))
            return kobj_text(taint, "key");
    }
    return NULL;
}
