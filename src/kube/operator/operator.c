#include "kube/operator/internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "base/log.h"

/* A *pass* is one iteration of the control loop: it reconciles the cluster, its pools and its
 * buckets with their resources. `pass` owns the replies, and has the last request's HTTP status. */
static void run_pass(struct controller *c)
{
    struct pass *pass = &c->pass;
    struct cluster_view v = {.resource =
                                 pass_kube(pass, "GET", CRD_PATH "/skerryclusters/skerry", NULL)};

    if (v.resource == NULL && pass->status != 404) {
        log_warn("cluster", "%s", pass_error(pass));
        return;
    }
    const bool has_cluster = v.resource != NULL && !kobj_is_deleted(v.resource);
    if (has_cluster && (observe_cluster(c, &v) < 0 || cluster_reconcile(c, &v) < 0)) {
        v.error = pass_error(pass);
        log_warn("cluster", "%s", v.error);
    }
    const bool has_quorum = v.status != NULL; /* Skerry's status is missing without a quorum */
    if (pools_reconcile(c, has_quorum) < 0)
        log_warn("pool", "%s", pass_error(pass));
    if (buckets_reconcile(c, has_quorum) < 0)
        log_warn("bucket", "%s", pass_error(pass));
    if (has_cluster)
        cluster_write_status(pass, &v);
    free(v.hosts);
    free(v.plan.hosts);
}

int operator_main(const struct operator_options *options, struct problem *p)
{
    struct controller c = {.options = options,
                           .host = getenv("HOST_NAME"),
                           .ca_fd = memfd_create("ca.crt", MFD_CLOEXEC)};

    if (c.ca_fd < 0)
        return problem_set(p, PROBLEM_FAILED, "failed", "cannot create a file in memory: %s",
                           strerror(errno));
    if (pass_init(&c.pass, "operator", p) < 0)
        return -1;
    snprintf(c.ca_path, sizeof(c.ca_path), "/proc/self/fd/%d", c.ca_fd);
    c.any_node.ca_file = c.leader.ca_file = c.ca_path;
    c.pass.changes_left = options->changes_max;
    for (;;) {
        run_pass(&c);
        pass_end(&c.pass);
    }
}
