/* Routes that pause and resume a kind of background job in the whole cluster. */

#include <stdio.h>
#include <stdlib.h>

#include "admin/internal.h"
#include "admin/jobs/job.h"
#include "admin/json.h"

struct pause {
    char name[META_NAME_MAX], value[24];
};

static void refuse(struct admin_op *op)
{
    char names[STATUS_LIST_MAX] = "";
    struct problem p;

    for (uint32_t k = 0; k < JOB_KINDS; k++) {
        if (job_kind_owns_pause(job_kinds[k]))
            status_list(names, job_kinds[k]->name);
    }
    problem_set(&p, PROBLEM_USAGE, "not_possible", "\"%.100s\" cannot be paused", op->name);
    problem_why(&p, "only these can: %s; recovery includes drains", names);
    problem_action(&p, "pause one of those, or cancel the job with skerry jobs cancel");
    admin_answer_problem(op, &p);
}

static void set_paused(struct admin_op *op, bool is_paused)
{
    const struct job_kind *kind = job_kind_find(op->name);

    if (kind == NULL || !job_kind_owns_pause(kind)) {
        refuse(op);
        return;
    }
    if (!admin_has_level(op, kind->pause_level))
        return;
    struct pause *p = admin_memory(op, sizeof(*p));
    uint64_t since_ms = job_kind_paused_ms(kind, op->admin->map); /* a second pause keeps it */
    if (since_ms == 0)
        since_ms = loop_wall_ms(op->admin->config.loop);
    job_kind_pause_setting(kind, p->name);
    if (is_paused)
        snprintf(p->value, sizeof(p->value), "%llu", (unsigned long long)since_ms);
    op->u.call.command = (struct meta_command){.kind = META_SETTING_SET,
                                               .setting_set = {.name = p->name, .value = p->value}};
    admin_submit(op);
}

static void admin_job_pause(struct admin_op *op)
{
    set_paused(op, true);
}

static void admin_job_resume(struct admin_op *op)
{
    set_paused(op, false);
}

static void admin_job_was_set(struct admin_op *op)
{
    const struct pause *p = op->memory;
    uint64_t since_ms = strtoull(p->value, NULL, 10);

    admin_answer(op, 200,
                 json_pack("{s:s, s:o}", "name", op->name, "paused_since",
                           since_ms != 0 ? admin_json_time(since_ms / 1000) : json_null()));
}

/* ---- Routes ---- */

const struct route pause_routes[] = {
    {ROUTE(POST, "jobs/{name}/pause", ROLE_OPERATOR, SCOPE_CLOSED, "paused"), .id = "pauseJob",
     .summary = "Pause a job", .returns = "Paused", .start = admin_job_pause,
     .finish = admin_job_was_set},

    {ROUTE(POST, "jobs/{name}/resume", ROLE_OPERATOR, SCOPE_CLOSED, "resumed"), .id = "resumeJob",
     .summary = "Resume a job", .returns = "Paused", .start = admin_job_resume,
     .finish = admin_job_was_set},
    {0},
};
