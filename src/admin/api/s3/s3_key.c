/* Routes that create, import, show, change and delete the access keys of S3 users. */

#include "admin/internal.h"

#include <string.h>

#include "admin/json.h"
#include "base/date.h"
#include "base/text.h"
#include "gw/s3/s3.h"
#include "meta/s3_user.h"
#include "net/seal.h"
#include "volume/bucket/key_policy.h"

enum {
    /* As long as Amazon's: there are clients that look. */
    S3_ACCESS_LEN = 20,
    S3_SECRET_LEN = 40,
    S3_SECRET_LEN_MIN = 8, /* of an imported one */
};

static uint64_t now_ms(const struct admin_op *op)
{
    return s3_expiry_clock_ms(meta_access(op->admin->config.meta), op->admin->config.loop);
}

/* ---- Showing ---- */

/* Without its secret, and without its policy's text. */
static json_t *key_json(const struct admin_op *op, const struct map_s3_key *k)
{
    const char *preset = field_choice(KEY_POLICY_PRESETS, k->policy) >= 0 ? k->policy : "custom";

    return json_pack("{s:s, s:s, s:o, s:s, s:b, s:s, s:o?, s:b}", "id", k->access, "user", k->user,
                     "made", admin_json_time(k->made_ms / 1000), "buckets",
                     k->scope[0] != '\0' ? k->scope : "*", "read_only", k->read_only, "preset",
                     k->policy[0] != '\0' ? preset : "none", "expires",
                     k->expires_ms != 0 ? admin_json_time(k->expires_ms / 1000) : NULL, "expired",
                     k->expires_ms != 0 && k->expires_ms <= now_ms(op));
}

static void admin_s3_keys(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    json_t *list = json_array();

    for (uint32_t i = 0; i < m->s3_keys_count; i++)
        json_array_append_new(list, key_json(op, &m->s3_keys[i]));
    admin_answer(op, 200, list);
}

static void admin_s3_key(struct admin_op *op)
{
    const struct map_s3_key *k = map_s3_key_by_access(op->admin->map, op->name);
    const char *why;

    if (k == NULL) {
        admin_answer_not_found(op, "s3 key");
        return;
    }
    json_t *object = key_json(op, k), *policy = key_policy_parse(text_slice(k->policy), &why);
    json_object_set_new(object, "policy", policy != NULL ? policy : json_null());
    admin_answer(op, 200, object);
}

/* ---- A key's limits, from the request's body ---- */

static bool snapshot_is_readable(const struct map *m, const char *name, struct problem *p)
{
    const struct map_volume *v = map_volume_of_buckets(m);

    const struct map_snapshot *t = v != NULL ? map_snapshot_by_name(m, v->image, name) : NULL;
    if (t != NULL && strcmp(t->name, name) == 0) /* not by ID: the shards share only its name */
        return true;
    problem_set(p, PROBLEM_NOT_FOUND, "snapshot_not_found",
                "the buckets have no snapshot named \"%.100s\"", name);
    problem_action(p, "see skerry snapshot list");
    return false;
}

static bool scope_is_valid(const struct map *m, const char *buckets, struct problem *p)
{
    const size_t len = strspn(buckets, "abcdefghijklmnopqrstuvwxyz0123456789.-*,");

    if (len > 0 && strlen(buckets) < META_NAME_MAX && (buckets[len] == '\0' || buckets[len] == '@'))
        return buckets[len] == '\0' || snapshot_is_readable(m, buckets + len + 1, p);
    problem_set(p, PROBLEM_USAGE, "invalid_name", "\"%.100s\" is not a list of buckets", buckets);
    problem_why(p, "it has bucket names separated by commas, in at most %d characters",
                META_NAME_MAX - 1);
    problem_action(p, "use * for many buckets, as in logs-*,backup");
    return false;
}

static bool take_scope(const struct admin_op *op, struct map_s3_key *k, struct problem *p)
{
    const char *buckets = body_text(op->body, "buckets");

    if (buckets != NULL && !scope_is_valid(op->admin->map, buckets, p))
        return false;
    str_copy(k->scope, sizeof(k->scope), buckets != NULL ? buckets : "");
    k->read_only = body_flag(op->body, "read_only") || scope_snapshot(text_slice(k->scope)).len > 0;
    return true;
}

/* Returns why it is refused, or NULL. */
static const char *store_document(const json_t *document, struct map_s3_key *k)
{
    const char *why;

    if (json_dumpb(document, k->policy, BUCKET_KEY_POLICY_MAX, JSON_COMPACT) >
        BUCKET_KEY_POLICY_MAX)
        return "A key's policy can have 2,048 bytes, not counting white space.";
    json_t *policy = key_policy_parse(text_slice(k->policy), &why);
    if (policy != NULL)
        why = policy_fault_in(policy, (struct slice){0});
    json_decref(policy);
    return why;
}

static bool take_policy(const struct admin_op *op, struct map_s3_key *k, struct problem *p)
{
    const json_t *document = json_object_get(op->body, "policy");
    const char *preset = body_text(op->body, "preset"), *why = NULL;

    if (document != NULL)
        why = preset != NULL ? "A key has a preset or a policy, not both."
                             : store_document(document, k);
    else if (preset != NULL && strcmp(preset, "none") != 0)
        str_copy(k->policy, sizeof(k->policy), preset);
    if (why == NULL)
        return true;
    problem_set(p, PROBLEM_USAGE, "invalid_value", "the key's policy is not valid");
    problem_why(p, "%s", why);
    problem_action(p, "give a corrected one with --policy, or choose a --preset");
    return false;
}

static bool take_expiry(const struct admin_op *op, struct map_s3_key *k, struct problem *p)
{
    const char *text = body_text(op->body, "expires");
    const uint64_t now = now_ms(op);
    uint64_t lifetime_ns;
    int64_t date_ms;

    if (text == NULL || strcmp(text, "never") == 0)
        return true;
    if (str_to_ns(text, &lifetime_ns))
        k->expires_ms = now + lifetime_ns / NS_PER_MS;
    else if (date_parse(text_slice(text), &date_ms) && date_ms > 0)
        k->expires_ms = (uint64_t)date_ms;
    if (k->expires_ms > now)
        return true;
    problem_set(p, PROBLEM_USAGE, "invalid_time", "the expiry \"%.100s\" is %s", text,
                k->expires_ms != 0 ? "not a time in the future" : "not a lifetime or a valid date");
    problem_action(
        p,
        "use a lifetime such as 90d, a date such as 2035-01-31 or 2035-01-31T12:00:00Z, or never");
    return false;
}

/* ---- Creating and importing ---- */

/* The alphabet has 32 or 64 letters, so each is as likely as the others. */
static void random_text(struct loop *l, char *dst, size_t len, const char *alphabet)
{
    size_t letters = strlen(alphabet);

    check(letters == 32 || letters == 64);
    loop_random(l, dst, len);
    for (size_t i = 0; i < len; i++)
        dst[i] = alphabet[(uint8_t)dst[i] % letters];
    dst[len] = '\0';
}

static bool is_import(const struct admin_op *op)
{
    return body_text(op->body, "id") != NULL || body_text(op->body, "secret") != NULL;
}

static bool secret_is_valid(const char *secret)
{
    size_t len = 0;

    while ((uint8_t)secret[len] >= ' ' && secret[len] != 0x7f)
        len++;
    return secret[len] == '\0' && len >= S3_SECRET_LEN_MIN && len < META_S3_SECRET_MAX;
}

/* The error repeats neither, because they may have been swapped. */
static bool take_credentials(const struct admin_op *op, struct map_s3_key *k, struct problem *p)
{
    static const char access_letters[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
    static const char secret_letters[] =
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    const char *access = body_text(op->body, "id"), *secret = body_text(op->body, "secret");

    if (!is_import(op)) {
        random_text(op->admin->config.loop, k->access, S3_ACCESS_LEN, access_letters);
        random_text(op->admin->config.loop, k->secret, S3_SECRET_LEN, secret_letters);
        return true;
    }
    const bool has_access = access != NULL && map_s3_access_is_valid(access);
    if (has_access && secret != NULL && secret_is_valid(secret)) {
        str_copy(k->access, sizeof(k->access), access);
        str_copy(k->secret, sizeof(k->secret), secret);
        return true;
    }
    problem_set(p, PROBLEM_USAGE, "invalid_value", "this key cannot be imported");
    problem_why(p, has_access
                       ? "its secret must have 8 to 128 bytes, and no control characters"
                       : "its ID must have 3 to 64 of A-Z a-z 0-9 . _ - @ +, and not begin with -");
    problem_action(p, "give the application a new key: skerry s3 key create USER");
    return false;
}

static void key_seal(struct admin *a, struct map_s3_key *k)
{
    uint8_t nonce[SEAL_NONCE];
    char sealed[SEAL_LONG_TEXT] = "";

    loop_random(a->config.loop, nonce, sizeof(nonce));
    check(seal_close_long(keys_shown(a->config.keys), k->access, nonce, k->secret, sealed));
    memcpy(k->secret, sealed, sizeof(sealed));
}

/* A user without keys may have left, and the new key may be meant for somebody else of that name. */
static bool user_is_meant(const struct admin_op *op, struct problem *p)
{
    const struct map *m = op->admin->map;
    const struct map_s3_user *user = map_s3_user_by_name(m, op->subject);

    if (user == NULL || user->is_deleted || body_flag(op->query.values, "existing_user"))
        return true;
    for (uint32_t i = 0; i < m->s3_keys_count; i++) {
        if (strcmp(m->s3_keys[i].user, user->name) == 0)
            return true;
    }
    problem_set(p, PROBLEM_EXISTS, "s3_user_exists", "the S3 user %.128s exists, but has no key",
                user->name);
    problem_reason(p, REASON_NAME_TAKEN);
    problem_why(p, "a new key would open all buckets that this user owns or was granted");
    problem_action(p, "if the key is for the same user, add --existing-user; otherwise choose "
                      "another name, or first run skerry s3 user delete");
    return false;
}

static void admin_s3_key_create(struct admin_op *op)
{
    if (admin_look_first(op))
        return;
    struct map_s3_key *k = admin_memory(op, sizeof(*k));
    struct problem p;

    if (!take_scope(op, k, &p) || !admin_take_name(op, body_text(op->body, "user"), &p) ||
        !take_policy(op, k, &p) || !take_expiry(op, k, &p) || !take_credentials(op, k, &p)) {
        admin_answer_problem(op, &p);
        return;
    }
    if (!user_is_meant(op, &p)) {
        admin_submit_missing(op, META_S3_KEY_ADD, &p);
        return;
    }
    key_seal(op->admin, k);
    op->u.call.command = (struct meta_command){.kind = META_S3_KEY_ADD,
                                               .s3_key_add = {.access_key = k->access,
                                                              .sealed = k->secret,
                                                              .user = op->subject,
                                                              .scope = k->scope,
                                                              .policy = k->policy,
                                                              .read_only = k->read_only,
                                                              .expires_ms = k->expires_ms}};
    admin_submit(op);
}

/* The answer comes from the map. A repeated request gets the result of the first one, and so the
 * key of that one, not the one that was generated now. */
static void admin_s3_key_created(struct admin_op *op)
{
    const struct map_s3_key *k = map_s3_key(op->admin->map, (uint32_t)op->u.call.result.id);
    const char *url = op->admin->endpoints.s3;
    char secret[META_S3_SECRET_MAX];
    struct problem p;

    if (k == NULL && admin_shows_result(op)) {
        admin_answer_deleted(op, "a key for");
        return;
    }
    if (k != NULL &&
        !seal_open(op->admin->config.keys, k->access, k->secret, secret, sizeof(secret))) {
        problem_set(&p, PROBLEM_FAILED, "key_not_readable",
                    "the secret of the key %s cannot be read", k->access);
        problem_why(&p, "it is not encrypted with this cluster's secret");
        problem_action(&p, "delete the key, and create another one");
        admin_answer_problem(op, &p);
        return;
    }
    if (k == NULL) {
        problem_set(&p, PROBLEM_TIMED_OUT, "key_not_seen",
                    "a key was created for %.128s, but this node cannot show it", op->subject);
        problem_why(&p, "this node has not heard of the change yet");
        problem_action(&p,
                       "if skerry s3 key list shows the key, delete it; then create another one");
        admin_answer_problem(op, &p);
        return;
    }
    json_t *object = key_json(op, k);
    if (!is_import(op))
        json_object_set_new(object, "secret", json_string(secret));
    json_object_set_new(object, "s3", url != NULL ? json_string(url) : json_null());
    admin_answer(op, 201, object);
}

/* ---- Changing and deleting ---- */

/* The key in the path becomes the subject. False: the request is answered. */
static bool take_path(struct admin_op *op)
{
    if (map_s3_access_is_valid(op->name) && str_copy(op->subject, sizeof(op->subject), op->name))
        return true;
    admin_answer_not_found(op, "s3 key");
    return false;
}

static void admin_s3_key_set(struct admin_op *op)
{
    struct map_s3_key *k = admin_memory(op, sizeof(*k));
    struct problem p;

    if (json_object_size(op->body) == 0) {
        problem_set(&p, PROBLEM_USAGE, "usage", "there is nothing to change");
        problem_action(&p, "give a preset, a policy or an expiry");
        admin_answer_problem(op, &p);
    } else if (!take_policy(op, k, &p) || !take_expiry(op, k, &p)) {
        admin_answer_problem(op, &p);
    } else if (take_path(op)) {
        op->u.call.command = (struct meta_command){
            .kind = META_S3_KEY_SET,
            .s3_key_set = {.access_key = op->subject,
                           .policy = k->policy,
                           .expires_ms = k->expires_ms,
                           .sets_policy =
                               k->policy[0] != '\0' || body_text(op->body, "preset") != NULL,
                           .sets_expiry = body_text(op->body, "expires") != NULL}};
        admin_submit(op);
    }
}

static void admin_s3_key_delete(struct admin_op *op)
{
    op->u.call.command = (struct meta_command){.kind = META_S3_KEY_DELETE,
                                               .s3_key_delete = {.access_key = op->subject}};
    if (take_path(op))
        admin_submit(op);
}

static void admin_s3_key_deleted(struct admin_op *op)
{
    admin_answer(op, 200, json_pack("{s:s, s:b}", "id", op->subject, "deleted", true));
}

/* ---- Routes ---- */

/* clang-format off */
#define LIMIT_FIELDS \
    {"preset", FIELD_STRING, .choices = KEY_POLICY_PRESETS "|none", .flag = "--preset", .value = "NAME", \
     .text = "a built-in policy: objects-only, read-only or append-only; none: all rights of its user"}, \
    {"policy", FIELD_OBJECT, .flag = "--policy", .value = "JSON", \
     .text = "limit it to what this IAM policy allows", \
     .help = "limit it to what this IAM policy allows: the text, or a file"}, \
    {"expires", FIELD_STRING, .example = "90d", .flag = "--expires", .value = "WHEN", \
     .text = "a lifetime such as 90d, a date such as 2035-01-31 (UTC), or never"}
/* clang-format on */

static const struct field set_fields[] = {LIMIT_FIELDS, {0}};

static const struct field key_fields[] = {
    {"user", FIELD_STRING, .is_required = true, .text = "a new or existing S3 user"},
    {"buckets", FIELD_STRING,
     .text = "limit it to these buckets, separated by commas; * matches any text; NAMES@SNAPSHOT "
             "reads a snapshot of them",
     .flag = "--bucket", .value = "NAMES"},
    {"read_only", FIELD_BOOLEAN, .text = "limit it to reading and listing", .flag = "--read-only"},
    LIMIT_FIELDS,
    {"id", FIELD_STRING, .text = "the access key ID of a key to import"},
    {"secret", FIELD_STRING, .text = "the secret of a key to import"},
    {0},
};

static const struct field create_options[] = {
    {"existing_user", FIELD_BOOLEAN, .flag = "--existing-user",
     .text = "let the key have the buckets and grants of a user that has no key left"},
    {0},
};

const struct route s3_key_routes[] = {
    {ROUTE(GET, "s3-keys", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "listS3Keys",
     .summary = "List S3 keys", .lists = "S3Key", .start = admin_catch_up, .finish = admin_s3_keys},

    {ROUTE(POST, "s3-keys", ROLE_OPERATOR, SCOPE_CLOSED, "created an S3 key for"),
     .id = "createS3Key", .summary = "Create an S3 key", .body = key_fields,
     .query = create_options, .returns = "S3Key", .creates = true, .start = admin_s3_key_create,
     .finish = admin_s3_key_created},

    {ROUTE(DELETE, "s3-keys/{name}", ROLE_OPERATOR, SCOPE_CLOSED, "deleted the S3 key"),
     .id = "deleteS3Key", .summary = "Delete an S3 key", .returns = "S3KeyDeleted",
     .start = admin_s3_key_delete, .finish = admin_s3_key_deleted},

    {ROUTE(GET, "s3-keys/{name}", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "getS3Key",
     .summary = "Show an S3 key and its policy", .returns = "S3Key", .start = admin_catch_up,
     .finish = admin_s3_key},

    {ROUTE(PATCH, "s3-keys/{name}", ROLE_OPERATOR, SCOPE_CLOSED, "changed the S3 key"),
     .event_flags = EVENT_BODY, .id = "setS3Key", .summary = "Change an S3 key's policy or expiry",
     .body = set_fields, .returns = "S3Key", .start = admin_s3_key_set, .finish = admin_s3_key},
    {0},
};
