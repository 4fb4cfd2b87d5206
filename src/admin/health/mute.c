/* Routes that mute a health check in the whole cluster for a limited time, and unmute it. */

#include <stdio.h>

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
        .kind = META_SETTING_SET,
        .setting_set = {.name = m->name, .value = m->value, .until_ms = m->until_ms}};
    admin_submit(op);
}

static void admin_mute(struct admin_op *op)
{
    const struct health_code *code = take_code(op);

    if (code == NULL)
        return;
    struct mute *m = admin_memory(op, sizeof(*m));
    m->until_ms =
        loop_wall_ms(op->admin->config.loop) + body_number(op->body, "seconds", MUTE_S) * 1000;
    status_mute_name(code->name, m->name);
    admin_ask_osds(op);
}

static void admin_unmute(struct admin_op *op)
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

static void admin_muted(struct admin_op *op)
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

/* ---- Routes ---- */

static const struct field mute_fields[] = {
    {"seconds", FIELD_INTEGER, .min = MUTE_MIN_S, .max = MUTE_MAX_S,
     .text = "duration (default: a day)", .code = "invalid_time",
     .message = "a check can be muted for a minute to 366 days", .flag = "--for", .value = "TIME",
     .form = FLAG_TIME, .example = "90min, 2h or 7d",
     .help = "duration, such as 90min, 2h or 7d (default 1d)"},
    {0},
};

const struct route mute_routes[] = {
    {ROUTE(POST, "health/{name}/mute", ROLE_OPERATOR, SCOPE_CLOSED, "muted"),
     .id = "muteHealthCheck", .summary = "Mute a health check", .body = mute_fields,
     .body_is_optional = true, .returns = "Muted", .start = admin_mute, .finish = admin_muted},

    {ROUTE(POST, "health/{name}/unmute", ROLE_OPERATOR, SCOPE_CLOSED, "unmuted"),
     .id = "unmuteHealthCheck", .summary = "Unmute a health check", .returns = "Muted",
     .start = admin_unmute, .finish = admin_muted},
    {0},
};
