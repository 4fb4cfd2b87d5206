/* Checks that somebody knows about are muted for a while, in the whole cluster. */

#include <stdio.h>

#include "admin/body.h"
#include "admin/internal.h"
#include "admin/json.h"
#include "base/check.h"

enum { MUTE_S = 86400, MUTE_MIN_S = 60, MUTE_MAX_S = 366 * 86400 };

struct mute {
    uint64_t until_ms; /* 0: not muted any longer */
    bool is_submitted;
    char name[STATUS_MUTE_MAX], value[24];
};

/* The code in the path; NULL: the request is answered. */
static const struct health_code *take_code(struct admin_op *op)
{
    const struct health_code *code = health_code_find(op->name);
    struct problem p;

    if (code == NULL) {
        health_code_unknown(op->name, &p);
        admin_answer_problem(op, &p);
    }
    return code;
}

static void submit(struct admin_op *op, struct mute *m)
{
    m->is_submitted = true;
    op->u.call.command = (struct meta_command){
        .kind = META_SETTING_SET, .name = m->name, .value = m->value, .until = m->until_ms};
    admin_submit(op);
}

static bool take_seconds(struct admin_op *op, json_int_t *seconds, struct problem *p)
{
    static const struct admin_key keys[] = {{"seconds", JSON_INTEGER, false}};
    json_t *body = op->req->body != NULL ? admin_body(op, p) : json_object();

    *seconds = MUTE_S;
    if (body == NULL || !admin_body_fits(body, keys, COUNT_OF(keys), p)) {
        json_decref(body);
        return false;
    }
    if (json_object_get(body, "seconds") != NULL)
        *seconds = json_integer_value(json_object_get(body, "seconds"));
    json_decref(body);
    if (*seconds >= MUTE_MIN_S && *seconds <= MUTE_MAX_S)
        return true;
    problem_set(p, PROBLEM_USAGE, "invalid_time", "a check can be muted for a minute to 366 days");
    return false;
}

void admin_mute(struct admin_op *op)
{
    const struct health_code *code = take_code(op);
    struct problem p;
    json_int_t seconds;

    if (code == NULL)
        return;
    if (!take_seconds(op, &seconds, &p)) {
        admin_answer_problem(op, &p);
        return;
    }
    struct mute *m = admin_memory(op, sizeof(*m));
    m->until_ms = loop_wall_ms(op->admin->config.loop) + (uint64_t)seconds * 1000;
    status_mute_name(code->name, m->name);
    admin_ask_osds(op);
}

void admin_unmute(struct admin_op *op)
{
    const struct health_code *code = take_code(op);

    if (code == NULL)
        return;
    struct mute *m = admin_memory(op, sizeof(*m));
    status_mute_name(code->name, m->name);
    submit(op, m);
}

/* What is hidden is what there is now. If it comes later, any of it. */
static void note_count(struct admin_op *op, struct mute *m)
{
    struct raft_core_status raft;
    struct status_report report;
    const struct health_code *code = health_code_find(op->name);
    uint32_t count = 0;

    admin_report(op->admin, op->osds, op->admin->map, &raft, &report);
    for (uint32_t i = 0; i < report.checks_count; i++)
        count = health_code_find(report.checks[i].code) == code ? report.checks[i].count : count;
    snprintf(m->value, sizeof(m->value), "%u", count);
}

void admin_muted(struct admin_op *op)
{
    struct mute *m = op->memory;

    if (!m->is_submitted) {
        note_count(op, m);
        submit(op, m);
        return;
    }
    admin_answer(op, 200,
                 json_pack("{s:s, s:o}", "code", health_code_find(op->name)->name, "muted_until",
                           admin_json_time(m->until_ms / 1000)));
}
