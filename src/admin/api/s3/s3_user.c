/* Routes that list, show, delete and restore S3 users (meta/s3_user.h). Keys create them. */

#include "admin/internal.h"

#include <stdio.h>
#include <string.h>

#include "admin/json.h"
#include "base/text.h"
#include "meta/level.h"
#include "meta/s3_user.h"
#include "volume/bucket/bucket.h"

/* ---- Showing ---- */

/* The IDs of each user's keys, by its name. */
static json_t *index_keys(const struct map *m)
{
    json_t *index = json_object();

    for (uint32_t i = 0; i < m->s3_keys_count; i++) {
        const struct map_s3_key *k = &m->s3_keys[i];
        if (json_object_get(index, k->user) == NULL)
            json_object_set_new(index, k->user, json_array());
        json_array_append_new(json_object_get(index, k->user), json_string(k->access));
    }
    return index;
}

static json_t *user_json(const struct map_s3_user *u, const json_t *keys_by_user)
{
    json_t *keys = json_object_get(keys_by_user, u->name);
    char id[META_NAME_MAX];

    s3_user_id(u->name, u->generation, id);
    return json_pack("{s:s, s:s, s:o, s:o}", "name", u->name, "id", id, "made",
                     admin_json_time(u->made_ms / 1000), "keys",
                     keys != NULL ? json_incref(keys) : json_array());
}

static void list_users(struct admin_op *op)
{
    const struct map *m = op->admin->map;

    if (!admin_has_level(op, META_LEVEL_RIGHTS))
        return;
    json_t *list = json_array(), *keys = index_keys(m);
    for (uint32_t i = 0; i < m->s3_users_count; i++) {
        if (!m->s3_users[i].is_deleted)
            json_array_append_new(list, user_json(&m->s3_users[i], keys));
    }
    json_decref(keys);
    admin_answer(op, 200, list);
}

/* The living user that the path names, or NULL. */
static const struct map_s3_user *find_user(const struct admin_op *op)
{
    const struct map_s3_user *u = map_s3_user_by_name(op->admin->map, op->name);

    return u != NULL && !u->is_deleted ? u : NULL;
}

/* Adds a page's names to op->rows. The last name is the subject then. */
static void take_buckets(struct admin_op *op, struct slice entries)
{
    struct bucket_entry e;

    for (size_t at = 0; bucket_entry_next(entries, &at, &e);) {
        snprintf(op->subject, sizeof(op->subject), "%.*s", (int)e.name.len,
                 (const char *)e.name.base);
        json_array_append_new(op->rows, json_string(op->subject));
    }
}

/* True once op->rows has the names of all the user's buckets, and op->made the generation for which
 * they were listed. Otherwise the request is answered, or the next volume is being asked. */
static bool has_buckets(struct admin_op *op, const struct map_s3_user *u)
{
    const struct map_volume *v = map_volume_of_buckets(op->admin->map);
    struct bucket_reply r = {0};
    char id[META_NAME_MAX];

    if (op->rows == NULL) {
        op->rows = json_array();
        op->made = u->generation;
    } else {
        const int result = admin_bucket_reply(op, &r);
        if (result < 0) {
            admin_bucket_refusal(op, "", result);
            return false;
        }
        take_buckets(op, r.entries);
        v = map_next_volume_of_buckets(op->admin->map, op->u.ask.call.volume - r.more);
    }
    if (v == NULL)
        return true;
    s3_user_id(u->name, (uint32_t)op->made, id);
    const struct bucket_request request = {
        .op = BUCKET_ALL, .user = text_slice(id), .after = text_slice(r.more ? op->subject : "")};
    admin_bucket_ask(op, v, &request, ADMIN_ASK_READ);
    return false;
}

static void answer_user(struct admin_op *op, const struct map_s3_user *u, json_t *buckets)
{
    json_t *keys = index_keys(op->admin->map), *object = user_json(u, keys);

    json_decref(keys);
    if (buckets != NULL)
        json_object_set(object, "buckets", buckets);
    admin_answer(op, 200, object);
}

static void show_user(struct admin_op *op)
{
    const struct map_s3_user *u = find_user(op);

    if (!admin_has_level(op, META_LEVEL_RIGHTS))
        return;
    if (u == NULL)
        admin_answer_not_found(op, "s3 user");
    else if (has_buckets(op, u))
        answer_user(op, u, op->rows);
}

/* ---- Deleting ---- */

static void refuse_owner(struct admin_op *op)
{
    const size_t count = json_array_size(op->rows);
    const char *first = json_string_value(json_array_get(op->rows, 0));
    struct problem p;

    problem_set(&p, PROBLEM_EXISTS, "s3_user_has_buckets", "the S3 user %.128s owns %zu %s",
                op->name, count, count == 1 ? "bucket" : "buckets");
    problem_reason(&p, REASON_NOT_EMPTY);
    problem_why(&p, "nobody could use them without their owner");
    problem_action(&p,
                   "delete each one that skerry s3 user show lists, as with skerry bucket delete "
                   "%.64s; or only delete the user's keys",
                   first);
    admin_answer_problem(op, &p);
}

/* A missing user is submitted too, with the generation 0: this may be the repetition of the request
 * that deleted it. */
static void submit_deletion(struct admin_op *op, uint32_t generation)
{
    if (!name_is_valid(op->name) || !str_copy(op->subject, sizeof(op->subject), op->name)) {
        admin_answer_not_found(op, "s3 user");
        return;
    }
    op->u.call = (struct meta_call){
        .command = {.kind = META_S3_USER_DELETE, .s3_user_delete = {op->subject, generation}}};
    admin_submit(op);
}

static void delete_user(struct admin_op *op)
{
    if (op->state != ADMIN_START && op->state != ADMIN_ASK) {
        admin_answer(op, 200, json_pack("{s:s, s:b}", "name", op->name, "deleted", true));
        return;
    }
    if (admin_look_first(op) || !admin_has_level(op, META_LEVEL_RIGHTS))
        return;
    const struct map_s3_user *u = find_user(op);
    if (u == NULL)
        submit_deletion(op, 0);
    else if (!has_buckets(op, u))
        return;
    else if (json_array_size(op->rows) > 0)
        refuse_owner(op);
    else
        submit_deletion(op, (uint32_t)op->made);
}

/* ---- Restoring ---- */

static void restore_user(struct admin_op *op)
{
    struct s3_user_ref user;

    if (!s3_user_parse(text_slice(op->name), &user)) {
        admin_answer_not_found(op, "s3 user");
    } else if (admin_has_level(op, META_LEVEL_RIGHTS)) {
        str_copy(op->subject, sizeof(op->subject), user.name);
        op->u.call.command = (struct meta_command){
            .kind = META_S3_USER_RESTORE, .s3_user_restore = {op->subject, user.generation}};
        admin_submit(op);
    }
}

static void user_restored(struct admin_op *op)
{
    const struct map_s3_user *u = map_s3_user_by_name(op->admin->map, op->subject);

    if (u != NULL && !u->is_deleted)
        answer_user(op, u, NULL);
    else
        admin_answer_deleted(op, "the S3 user");
}

/* ---- Routes ---- */

const struct route s3_user_routes[] = {
    {ROUTE(GET, "s3-users", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "listS3Users",
     .summary = "List S3 users", .lists = "S3User", .start = admin_catch_up, .finish = list_users},

    {ROUTE(GET, "s3-users/{name}", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "getS3User",
     .summary = "Show an S3 user with its buckets", .returns = "S3User", .start = admin_catch_up,
     .finish = show_user},

    {ROUTE(DELETE, "s3-users/{name}", ROLE_OPERATOR, SCOPE_CLOSED, "deleted the S3 user"),
     .id = "deleteS3User", .summary = "Delete an S3 user and its keys", .returns = "Deleted",
     .start = delete_user, .finish = delete_user},

    {ROUTE(POST, "s3-users/{name}/restore", ROLE_OPERATOR, SCOPE_CLOSED, "restored the S3 user"),
     .id = "restoreS3User", .summary = "Bring a deleted S3 user back, without its keys",
     .returns = "S3User", .start = restore_user, .finish = user_restored},
    {0},
};
