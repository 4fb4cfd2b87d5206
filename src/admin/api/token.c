/* Tokens for one join are made without asking the cluster; it only keeps which ones are no good any more. */

#include <stdio.h>
#include <string.h>

#include "admin/internal.h"
#include "net/token.h"

struct revoked {
    char name[META_NAME_MAX];
    bool was_used;
};

static void admin_token_revoke(struct admin_op *op)
{
    uint64_t token = net_token_of_name(op->name);
    struct problem p;

    if (token == 0) {
        problem_set(&p, PROBLEM_NOT_FOUND, "token_not_found", "\"%.100s\" is not a token ID",
                    op->name);
        admin_answer_problem(op, &p);
        return;
    }
    if (admin_look_first(op))
        return;
    struct revoked *r = admin_memory(op, sizeof(*r));
    meta_token_setting(op->name, r->name);
    const struct map_setting *before = map_setting(op->admin->map, r->name);
    r->was_used = before != NULL && strcmp(before->value, "revoked") != 0;
    op->u.call.command = (struct meta_command){.kind = META_SETTING_SET,
                                               .name = r->name,
                                               .value = r->was_used ? "used" : "revoked",
                                               .until = meta_token_kept_ms(token)};
    admin_submit(op);
}

static void admin_token_revoked(struct admin_op *op)
{
    const struct revoked *r = op->memory;

    admin_answer(op, 200, json_pack("{s:s, s:b}", "token", op->name, "was_used", r->was_used));
}

/* ---- Routes ---- */

const struct route token_routes[] = {
    {ROUTE(DELETE, "tokens/{name}", ROLE_ADMIN, SCOPE_CLOSED, "revoked a join token"),
     .event_flags = EVENT_NO_NAME, .id = "revokeJoinToken", .summary = "Revoke a join token",
     .returns = "TokenRevoked", .start = admin_token_revoke, .finish = admin_token_revoked},
    {0},
};
