/*
 * Routes that set and show the recovery key, which opens the encrypted copies of the cluster's
 * state on the disks (rescue/README.md). The cluster gets only the public key, and shows only a
 * fingerprint.
 */

#include "meta/recovery_key.h"

#include "admin/internal.h"

static void recovery_key_show(struct admin_op *op)
{
    uint8_t key[RECOVERY_KEY_SIZE];
    char print[KEYS_PRINT];
    const bool is_set = recovery_key_get(op->admin->map, key);

    if (is_set)
        keys_print(key, print);
    admin_answer(op, 200, json_pack("{s:s?}", "fingerprint", is_set ? print : NULL));
}

static void recovery_key_set(struct admin_op *op)
{
    const char *text = body_text(op->body, "public_key");
    uint8_t key[RECOVERY_KEY_SIZE], old[RECOVERY_KEY_SIZE];
    struct problem p;

    if (admin_look_first(op))
        return;
    if (!hex_decode(text, key, sizeof(key))) {
        problem_set(&p, PROBLEM_USAGE, "invalid_key", "public_key must have 64 hexadecimal digits");
        admin_answer_problem(op, &p);
        return;
    }
    const bool has_key = recovery_key_get(op->admin->map, old);
    if (has_key && memcmp(key, old, sizeof(key)) != 0 && !body_flag(op->body, "replace")) {
        problem_set(&p, PROBLEM_SAFETY, "needs_yes", "the cluster already has a recovery key");
        problem_why(&p, "a new one makes the saved key useless for a recovery");
        problem_action(&p, "use --yes to replace it");
        admin_answer_problem(op, &p);
        return;
    }
    op->u.call.command = (struct meta_command){
        .kind = META_SETTING_SET,
        .setting_set = {.name = RECOVERY_KEY_SETTING, .value = text, .is_new = !has_key}};
    admin_submit(op);
}

static const struct field set_fields[] = {
    {"public_key", FIELD_STRING, .is_required = true,
     .text = "the public half of the key, in hex, as skerry recovery-key derives it"},
    {"replace", FIELD_BOOLEAN, .text = "replace the cluster's current key", .flag = "--yes"},
    {0},
};

const struct route recovery_key_routes[] = {
    {ROUTE(GET, "recovery-key", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "getRecoveryKey",
     .summary = "Get the recovery key's fingerprint", .returns = "RecoveryKey",
     .start = admin_catch_up, .finish = recovery_key_show},

    {ROUTE(POST, "recovery-key", ROLE_ADMIN, SCOPE_CLOSED, "set the recovery key"),
     .id = "setRecoveryKey", .summary = "Set the recovery key", .body = set_fields,
     .returns = "RecoveryKey", .start = recovery_key_set, .finish = recovery_key_show},
    {0},
};
