/*
 * Lists a running `skerry ca rotate` as a background job. The leader drives the rotation
 * (node/security/rotate.c), and each step needs every node.
 */

#include "admin/jobs/job.h"

#include <stdio.h>

#include "admin/api/cluster/authority.h"
#include "admin/health/status.h"

enum { PATIENCE_MS = 60000 };

static void list_rotation(const struct job_view *view, struct job_list *list)
{
    const struct map *m = view->map;
    char down[STATUS_LIST_MAX] = "", obstacle[STATUS_TEXT_MAX];
    struct authority_state s;

    if (!authority_get(m, &s) || s.step == AUTHORITY_SETTLED)
        return;
    for (uint32_t i = 0; view->node_is_up != NULL && i < m->nodes_count; i++) {
        if (!view->node_is_up(view->arg, m->nodes[i].id))
            status_list(down, m->nodes[i].name);
    }
    snprintf(obstacle, sizeof(obstacle), "nodes are down: %s", down);
    struct job job = job_make(list, 1, "ca");
    job.obstacle = down[0] != '\0' ? obstacle : NULL;
    job.percent = 100 * (int)s.step / AUTHORITY_SETTLED;
    job.progress = s.step;
    job.patience_ms = PATIENCE_MS;
    job_add(list, &job, "certificates are being replaced, and no node can join meanwhile");
}

const struct job_kind job_kind_ca_rotation = {
    .name = "ca_rotation",
    .title = "rotation of the",
    .list = list_rotation,
    .cancel = {.route = "DELETE authority",
               .done =
                   "The rotation is cancelled. The old certificates and join tokens stay valid."},
};
