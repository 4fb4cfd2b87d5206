/*
 * The Helm chart's pre-delete hook. It refuses to uninstall while a Skerry volume is attached,
 * because no volume can be unmounted without the storage pods or the CSI node plugin.
 */

#include "kube/operator/internal.h"

#include <signal.h>
#include <unistd.h>

#define ATTACHMENTS "/apis/storage.k8s.io/v1/volumeattachments"

enum { PAGE = 500 };

/* Helm takes exit code 0 for permission, so a check that is cut short must fail. */
static void on_signal(int number)
{
    _exit(128 + number);
}

static int refuse(const json_t *attachment, struct problem *p)
{
    problem_set(p, PROBLEM_SAFETY, "in_use", "volume %s is still attached to %s",
                kobj_text(attachment, "spec.source.persistentVolumeName"),
                kobj_text(attachment, "spec.nodeName"));
    problem_why(p, "without Skerry, its pod and that worker could hang");
    problem_action(p, "stop the pods that use Skerry's volumes, and uninstall again; to keep "
                      "Skerry, run helm rollback with the current revision");
    return -1;
}

static int check_detached(struct pass *pass, const char *driver_name)
{
    const char *next = "";

    do {
        const char *path =
            pass_format(pass, ATTACHMENTS "?limit=%d&continue=%s", PAGE, pass_escape(pass, next));
        const json_t *page = pass_kube(pass, "GET", path, NULL);
        if (page == NULL)
            return -1;
        const json_t *ours = kobj_find(kobj_at(page, "items"), "spec.attacher", driver_name);
        if (ours != NULL)
            return refuse(ours, &pass->problem);
        next = kobj_text(page, "metadata.continue");
    } while (next[0] != '\0');
    return 0;
}

int operator_check_uninstall(const char *driver_name, struct problem *p)
{
    struct pass pass = {0};

    if (pass_init(&pass, "uninstall", p) < 0)
        return -1;
    signal(SIGTERM, on_signal);
    signal(SIGINT, on_signal);
    const int result = check_detached(&pass, driver_name);
    if (result < 0)
        *p = pass.problem;
    pass_deinit(&pass);
    return result;
}
