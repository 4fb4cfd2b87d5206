#include "admin/api/cluster/authority.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "admin/internal.h"
#include "admin/json.h"
#include "base/check.h"
#include "base/text.h"
#include "meta/level.h"
#include "meta/s3.h"

enum { OVERLAP_MAX_S = 366 * 86400 };

static const char *const words[AUTHORITY_STEPS] = {"wanted", "spread", "use", "only", "settled"};

bool authority_get(const struct map *map, struct authority_state *out)
{
    const struct map_setting *t = map != NULL ? map_setting(map, AUTHORITY_SETTING) : NULL;
    char word[16], number[24];

    if (t == NULL || sscanf(t->value, "%15s %32s %23s", word, out->print, number) != 3 ||
        !str_to_u64(number, &out->seconds))
        return false;
    out->text = t->value;
    for (int step = 0; step < AUTHORITY_STEPS; step++) {
        if (strcmp(words[step], word) == 0) {
            out->step = (enum authority_step)step;
            return true;
        }
    }
    return false;
}

void authority_put(enum authority_step step, const char *print, uint64_t seconds,
                   char dst[META_NAME_MAX])
{
    check(step < AUTHORITY_STEPS);
    snprintf(dst, META_NAME_MAX, "%s %s %llu", words[step], print, (unsigned long long)seconds);
}

/* ---- Handlers ---- */

/* What a master key from before the last rotation may still open. */
static json_t *describe_rewrap(const struct map *m)
{
    json_t *disks = json_array(), *volumes = json_array();
    char name[24];

    for (const struct map_osd *o = m->osds; o < m->osds + m->osds_count; o++) {
        snprintf(name, sizeof(name), "osd.%u", o->id);
        if (o->has_old_key)
            json_array_append_new(disks, json_pack("{s:s, s:b}", "name", name, "up", o->up));
    }
    for (uint32_t i = 0; i < m->volumes_count; i++) {
        if (master_key_former_opens(m, &m->volumes[i]))
            json_array_append_new(volumes, json_string(m->volumes[i].name));
    }
    return json_pack("{s:o, s:o}", "disks", disks, "volumes", volumes);
}

/* A node that is down, or was never started, keeps the cluster at its step: it would be shut out. */
static void admin_authority(struct admin_op *op)
{
    static const char *const states[AUTHORITY_STEPS] = {"preparing", "preparing", "both_accepted",
                                                        "finishing", "settled"};
    struct admin *a = op->admin;
    const struct map *m = a->map;
    struct authority_state s;
    bool is_known = authority_get(m, &s);
    bool is_overlap =
        is_known && s.step >= AUTHORITY_USE && s.seconds > loop_wall_ms(a->config.loop) / 1000;
    json_t *waits = json_array();

    for (uint32_t i = 0; is_known && s.step != AUTHORITY_SETTLED && i < m->nodes_count; i++) {
        if (!a->config.node_is_up(a->config.arg, m->nodes[i].id))
            json_array_append_new(waits, json_string(m->nodes[i].name));
    }
    enum authority_step step = is_known ? s.step : AUTHORITY_SETTLED;
    if (!op->looks && !admin_shows_result(op))
        step = AUTHORITY_WANTED; /* this map is from before it began */
    const bool is_stored =
        a->config.recovery_key_is_stored != NULL && a->config.recovery_key_is_stored(a->config.arg);
    admin_answer(op, 200,
                 json_pack("{s:s, s:o, s:o, s:b, s:o?, s:b}", "state", states[step], "until",
                           admin_json_time(is_overlap ? s.seconds : 0), "waits_for", waits,
                           "cancelled", is_known && step == s.step && authority_is_cancelled(&s),
                           "old_keys",
                           m != NULL && m->level >= META_LEVEL_NEW_KEYS ? describe_rewrap(m) : NULL,
                           "recovery_key_is_backup_key", is_stored));
}

struct authority_change {
    char value[META_NAME_MAX], was[META_NAME_MAX];
};

static void admin_authority_rotate(struct admin_op *op)
{
    struct authority_change *c = admin_memory(op, sizeof(*c));
    struct authority_state s;
    struct problem p;
    const uint64_t seconds = body_number(op->body, "overlap_seconds", 0);

    bool is_known = authority_get(op->admin->map, &s);
    if (is_known && (s.step == AUTHORITY_USE || s.step == AUTHORITY_ONLY)) {
        problem_set(&p, PROBLEM_EXISTS, "under_way", "a CA rotation is already under way");
        problem_action(&p, "wait until that is done");
        admin_answer_problem(op, &p);
        return;
    }
    if (is_known)
        str_copy(c->was, sizeof(c->was), s.text);
    authority_put(AUTHORITY_WANTED, "-", seconds, c->value);
    op->u.call.command = (struct meta_command){
        .kind = META_SETTING_SET,
        .setting_set = {
            .name = AUTHORITY_SETTING, .value = c->value, .was = c->was, .is_new = !is_known}};
    admin_submit(op);
}

static bool may_cancel(const struct map *m, struct authority_state *s, struct problem *p)
{
    if (!authority_get(m, s) || s->step == AUTHORITY_SETTLED) {
        problem_set(p, PROBLEM_NOT_FOUND, "job_not_found", "no CA rotation is under way");
        return false;
    }
    if (s->step < AUTHORITY_USE)
        return true;
    problem_set(p, PROBLEM_USAGE, "not_possible", "the CA rotation can no longer be cancelled");
    problem_why(p, "nodes already use the new certificates, and would be locked out");
    problem_action(p, "start or remove the nodes that skerry jobs names");
    return false;
}

/* The leader's next step is a compare-and-set too, so only one of the two succeeds. */
static void admin_authority_cancel(struct admin_op *op)
{
    struct authority_state s;
    struct problem p;

    if (admin_look_first(op))
        return;
    struct authority_change *c = admin_memory(op, sizeof(*c));
    if (!may_cancel(op->admin->map, &s, &p)) {
        admin_answer_problem(op, &p);
        return;
    }
    str_copy(c->was, sizeof(c->was), s.text);
    authority_put(AUTHORITY_SETTLED, "-", op->admin->config.keys->overlap_s, c->value);
    op->u.call.command = (struct meta_command){
        .kind = META_SETTING_SET,
        .setting_set = {.name = AUTHORITY_SETTING, .value = c->value, .was = c->was}};
    admin_submit(op);
}

/* ---- Routes ---- */

static const struct field rotate_fields[] = {
    {"overlap_seconds", FIELD_INTEGER, .max = OVERLAP_MAX_S,
     .text = "keep serving the old certificate to HTTPS clients this long", .code = "invalid_time",
     .message = "HTTPS clients can be served the old certificate for at most 366 days",
     .flag = "--overlap", .value = "TIME", .form = FLAG_TIME, .example = "12h or 7d",
     .help = "keep serving the old certificate to HTTPS clients this long, such as 7d; nodes "
             "switch at once (default: no overlap)"},
    {0},
};

const struct route authority_routes[] = {
    {ROUTE(GET, "authority", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "getCaRotation",
     .summary = "Get the CA rotation", .returns = "Authority", .start = admin_catch_up,
     .finish = admin_authority},

    {ROUTE(POST, "authority", ROLE_ADMIN, SCOPE_CLOSED,
           "began to replace the cluster's certificates"),
     .id = "rotateCa", .summary = "Rotate the CA", .body = rotate_fields, .body_is_optional = true,
     .returns = "Authority", .start = admin_authority_rotate, .finish = admin_authority},

    {ROUTE(DELETE, "authority", ROLE_ADMIN, SCOPE_CLOSED, "cancelled the CA rotation"),
     .id = "cancelCaRotation", .summary = "Cancel the CA rotation", .returns = "Authority",
     .start = admin_authority_cancel, .finish = admin_authority},
    {0},
};
