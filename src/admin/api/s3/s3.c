/* The buckets of S3's users, and the master key. */

#include "admin/internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "admin/json.h"
#include "base/text.h"
#include "gw/s3/protocol/http.h"
#include "gw/s3/s3.h"
#include "meta/level.h"
#include "meta/s3.h"
#include "meta/s3_user.h"

enum {
    S3_ASK_MS = 20000,
    S3_JOBS_MS = 1000, /* the other jobs are shown even if the buckets are down */
    S3_ASK_SIZE = BUCKET_REQUEST_MAX + BUCKET_REPLY_MAX,
};

static json_t *other_master_keys(const struct admin *a, const struct s3_master *current)
{
    char digits[2 * MASTER_KEY_SIZE + 1];
    struct master_keyring ring = {NULL};
    json_t *all = json_array();

    master_keyring_update(&ring, a->map, a->config.keys, S3_MASTER_SETTING);
    for (const struct master_keyring_link *k = master_keyring_first(&ring); k != NULL;
         k = k->next) {
        hex_encode(k->key.bytes, MASTER_KEY_SIZE, digits, sizeof(digits));
        if (memcmp(k->key.bytes, current->key, MASTER_KEY_SIZE) != 0)
            json_array_append_new(all, json_string(digits));
    }
    master_keyring_free(&ring);
    return all;
}

static void admin_s3_master_key(struct admin_op *op)
{
    struct s3_master master;
    char digits[2 * sizeof(master.key) + 1];
    struct problem p;

    s3_master_get(op->admin->map, op->admin->config.keys, &master);
    if (!master.is_known) {
        problem_set(&p, PROBLEM_NOT_FOUND, "not_found", "there is no S3 master key yet");
        problem_why(&p, "it is created with the first access key, once all nodes are upgraded");
        problem_action(&p, "create a key: skerry s3 key create USER");
        admin_answer_problem(op, &p);
        return;
    }
    hex_encode(master.key, sizeof(master.key), digits, sizeof(digits));
    admin_answer(op, 200,
                 json_pack("{s:s, s:b, s:o}", "key", digits, "on_all_nodes", master.is_everywhere,
                           "other_keys", other_master_keys(op->admin, &master)));
}

/* ---- Buckets: asked of their owner, once the map is up to date ---- */

void admin_bucket_ask(struct admin_op *op, const struct map_volume *v,
                      const struct bucket_request *request, enum admin_ask_how how)
{
    size_t len = bucket_request_encode(request, admin_memory(op, S3_ASK_SIZE), S3_ASK_SIZE);

    admin_ask(op, v->id, len, S3_ASK_SIZE, how,
              request->op == BUCKET_SWEEPS ? S3_JOBS_MS : S3_ASK_MS);
}

int admin_bucket_reply(const struct admin_op *op, struct bucket_reply *out)
{
    const struct volume_call *call = &op->u.ask.call;
    int result = call->result;

    if (result == 0)
        result = bucket_reply_decode((struct slice){call->reply, call->reply_len}, out);
    return result < 0 ? result : out->status;
}

bool admin_bucket_follow(struct admin_op *op)
{
    struct bucket_reply r = {0};

    if (op->state != ADMIN_ASK || admin_bucket_reply(op, &r) != -EREMOTE)
        return false;
    if (++op->hops > MAP_BUCKET_VOLUMES_MAX) /* its name is on its way back to a volume */
        admin_answer_not_found(op, "bucket");
    else
        admin_ask_again(op, r.number);
    return true;
}

void admin_bucket_refusal(struct admin_op *op, const char *name, int error)
{
    struct problem p;

    if (error == -EEXIST) {
        problem_set(&p, PROBLEM_EXISTS, "exists", "bucket %.64s already exists", name);
        problem_reason(&p, REASON_NAME_TAKEN);
        problem_why(&p, "names are unique in the whole cluster");
        problem_action(&p,
                       "choose another name; skerry bucket list shows who owns the existing one");
    } else if (error == -EREMOTE) {
        problem_set(&p, PROBLEM_EXISTS, "exists", "bucket %.64s cannot be created in this pool",
                    name);
        problem_why(&p, "its name has moved from this pool to another one");
        problem_action(&p, "try again when all nodes are upgraded, or choose another name");
    } else if (error == -ECANCELED) {
        problem_set(&p, PROBLEM_FAILED, "buckets_unreachable", "bucket %.64s was not created",
                    name);
        problem_why(&p, "the buckets were rolled back meanwhile");
        problem_action(&p, "try again");
    } else if (error == -ENOTEMPTY) {
        problem_set(&p, PROBLEM_EXISTS, "bucket_not_empty", "bucket %.64s is not empty", name);
        problem_why(
            &p, "a bucket can only be deleted once it has no objects, versions or delete markers");
        problem_action(&p, "to destroy them all: skerry bucket delete %.64s --force --yes", name);
    } else if (error == -ENOSPC || error == -EDQUOT) {
        problem_set(&p, PROBLEM_FAILED, "no_room", "no more buckets can be created");
        problem_why(&p, "disks are full, or the limit of %d buckets is reached",
                    BUCKET_BUCKETS_MAX);
        problem_action(&p, "check skerry status, and delete what is no longer needed");
    } else {
        problem_set(&p, problem_of_errno(error), "buckets_unreachable",
                    "the node that owns the buckets does not answer: %s", strerror(-error));
        problem_action(&p, "check skerry status, and try again");
    }
    admin_answer_problem(op, &p);
}

/* Adds them to op->rows. The last name is the subject then. */
static void bucket_list_take(struct admin_op *op, struct slice entries)
{
    struct bucket_entry e;

    for (size_t at = 0, place = 0; bucket_entry_next(entries, &at, &e);) {
        check(e.name.len < sizeof(op->subject));
        memcpy(op->subject, e.name.base, e.name.len);
        op->subject[e.name.len] = '\0';
        while (place < json_array_size(op->rows) &&
               strcmp(json_string_value(json_object_get(json_array_get(op->rows, place), "name")),
                      op->subject) < 0)
            place++;
        json_array_insert_new(op->rows, place, admin_json_bucket(&e));
    }
}

/* As many buckets as fit in a reply; then those behind them; then those of the next shard. */
static void admin_buckets(struct admin_op *op)
{
    const struct map_volume *v = map_volume_of_buckets(op->admin->map);
    struct bucket_reply r = {0};

    if (op->rows == NULL)
        op->rows = json_array();
    if (op->state == ADMIN_ASK) {
        int result = admin_bucket_reply(op, &r);
        if (result < 0) {
            admin_bucket_refusal(op, "", result);
            return;
        }
        bucket_list_take(op, r.entries);
        v = map_next_volume_of_buckets(op->admin->map, op->u.ask.call.volume - r.more);
        if (!r.more)
            op->subject[0] = '\0';
    }
    if (v == NULL) {
        admin_answer(op, 200, json_incref(op->rows));
        return;
    }
    struct bucket_request request = {.op = BUCKET_ALL, .after = {op->subject, strlen(op->subject)}};
    admin_bucket_ask(op, v, &request, ADMIN_ASK_READ);
}

/* Who is named, or the only user that has a key; NULL with the problem. */
static const char *bucket_user(const struct map *m, const char *name, struct problem *p)
{
    const struct map_s3_user *named = name != NULL ? map_s3_user_by_name(m, name) : NULL;
    const char *any = NULL;
    bool are_several = false;

    if (named != NULL && !named->is_deleted)
        return named->name;
    for (uint32_t i = 0; i < m->s3_keys_count; i++) {
        const char *user = m->s3_keys[i].user;
        if (name != NULL && strcmp(user, name) == 0)
            return user;
        are_several |= any != NULL && strcmp(user, any) != 0;
        any = user;
    }
    if (name != NULL) {
        problem_set(p, PROBLEM_NOT_FOUND, "user_not_found", "there is no S3 user \"%.100s\"", name);
        problem_why(p, "a user is created with its first key");
        problem_action(
            p, "create one with skerry s3 key create, or choose one that skerry s3 key list shows");
    } else if (any == NULL) {
        problem_set(p, PROBLEM_NOT_FOUND, "user_not_found", "no S3 user has a key");
        problem_why(p, "every bucket belongs to a user");
        problem_action(p, "create one: skerry s3 key create USER");
    } else if (are_several) {
        problem_set(p, PROBLEM_USAGE, "user_missing", "it is not clear who should own the bucket");
        problem_why(p, "there are several S3 users");
        problem_action(p, "name one that skerry s3 key list shows with --user USER");
    }
    return name == NULL && !are_several ? any : NULL;
}

static bool bucket_name(const char *name, struct slice *out, struct problem *p)
{
    *out = (struct slice){name, strlen(name)};
    if (s3_bucket_name_is_valid(*out))
        return true;
    problem_set(p, PROBLEM_USAGE, "invalid_name", "\"%.100s\" is not a valid bucket name", name);
    problem_why(p,
                "a bucket name has 3 to %d of a-z 0-9 - and single dots, has a letter or digit at "
                "both ends and on both sides of each dot, and is not an IP address",
                BUCKET_NAME_MAX);
    problem_action(p, "choose another name");
    return false;
}

static bool is_in_pool(const struct admin_op *op, uint64_t volume)
{
    struct s3_volumes of_pool;

    s3_volumes_of(op->admin->map, op->pool, &of_pool);
    return s3_volumes_have(&of_pool, volume);
}

static bool bucket_place(struct admin_op *op, const char *name, struct bucket_request *q,
                         struct problem *p)
{
    const struct map *m = op->admin->map;
    const struct map_pool *pool = name != NULL ? admin_find_pool(m, name) : NULL;
    const struct map_volume *catalog = map_volume_of_buckets(m);
    struct s3_volumes among;

    if (catalog == NULL)
        return true; /* the caller says so */
    op->pool = pool != NULL ? pool->id : 0;
    s3_volumes_for_new(m, &among);
    q->shard = s3_volumes_pick(&among, q->bucket.base, q->bucket.len);
    if (!is_in_pool(op, q->shard)) {
        s3_volumes_of(m, op->pool, &among);
        q->shard = s3_volumes_have(&among, catalog->id)
                       ? 0
                       : s3_volumes_pick(&among, q->bucket.base, q->bucket.len);
    }
    bucket_make_aim(q, catalog->id, q->shard, m->level);
    q->action = ACTION_CREATE_BUCKET;
    if (name == NULL || (pool != NULL && among.count > 0))
        return true;
    problem_set(p, PROBLEM_NOT_FOUND, "volume_not_found",
                "there is no shard for buckets in a pool named %.64s", name);
    problem_why(p, "a bucket is stored in a volume, which belongs to a pool");
    problem_action(p, "create one: skerry volume create %.32s/%.32s --buckets --pool %.64s",
                   catalog->name, name, name);
    return false;
}

/* The name is forwarded until it reaches its shard. Below META_LEVEL_RIGHTS, which is without a turn,
 * any shard in the wanted pool will do, and it never returns to a volume that it has passed. */
static void bucket_create_at(struct admin_op *op, struct bucket_request *asked,
                             const struct bucket_reply *reply)
{
    const uint64_t volume = reply->number, wanted = asked->shard;
    uint8_t bytes[BUCKET_REQUEST_MAX];

    if (++op->hops > MAP_BUCKET_VOLUMES_MAX + 1 ||
        (asked->turn == 0 && wanted == 0 && !is_in_pool(op, volume))) {
        admin_bucket_refusal(op, op->subject, -EREMOTE);
        return;
    }
    bucket_make_follow(asked, reply, op->u.ask.call.volume, op->u.ask.call.owner_epoch);
    if (asked->turn == 0 && volume != wanted && !is_in_pool(op, volume))
        asked->shard = wanted;
    if (op->u.ask.call.client != 0) /* or a volume that is asked again would repeat its reply */
        op->u.ask.call.id++;
    const size_t len = bucket_request_encode(asked, bytes, sizeof(bytes));
    memcpy(op->memory, bytes, len);
    admin_ask_again(op, volume);
}

static bool bucket_parse(struct admin_op *op, json_t *body, struct bucket_request *out,
                         char user_id[META_NAME_MAX], struct problem *p)
{
    if (!bucket_name(body_text(body, "name"), &out->bucket, p))
        return false;
    const char *user = bucket_user(op->admin->map, body_text(body, "user"), p);
    if (user == NULL)
        return false;
    const struct map_s3_user *row = map_s3_user_by_name(op->admin->map, user);
    s3_user_id(user, row != NULL ? row->generation : 1, user_id);
    out->user = text_slice(user_id);
    out->keeps_keys =
        op->admin->map->level >= META_LEVEL_RIGHTS && body_flag(op->query.values, "keep_keys");
    return bucket_place(op, body_text(body, "pool"), out, p);
}

static void bucket_begin(struct admin_op *op)
{
    const struct map_volume *v = map_volume_of_buckets(op->admin->map);
    struct bucket_request request = {.op = BUCKET_MAKE,
                                     .access = s3_default_ownership(op->admin->map)};
    struct problem p;
    char user_id[META_NAME_MAX];
    bool is_good = bucket_parse(op, op->body, &request, user_id, &p);

    if (is_good && v == NULL) {
        problem_set(&p, PROBLEM_NOT_FOUND, "volume_not_found",
                    "there is no volume for buckets any more");
        problem_why(&p, "somebody has deleted it, together with all buckets");
        problem_action(&p, "create another one: skerry volume create NAME --buckets");
    }
    if (is_good && v != NULL)
        admin_bucket_ask(op, v, &request, ADMIN_ASK_CHANGE);
    else
        admin_answer_problem(op, &p);
}

/* What the owner says may be the reply to an earlier copy of this request: is its bucket there? */
static void bucket_look(struct admin_op *op, const struct bucket_request *made, uint64_t number)
{
    const struct map_volume *v = map_volume(op->admin->map, (uint32_t)op->u.ask.call.volume);
    struct bucket_request request = {.op = BUCKET_HEAD,
                                     .bucket = {op->subject, strlen(op->subject)}};
    char user[META_NAME_MAX];

    map_s3_user_title(op->admin->map, made->user, user);
    op->made = number;
    op->rows = json_pack("{s:s, s:s}", "name", op->subject, "user", user);
    if (v != NULL)
        admin_bucket_ask(op, v, &request, ADMIN_ASK_READ);
    else
        admin_answer_deleted(op, "bucket");
}

static void admin_bucket_create(struct admin_op *op)
{
    struct bucket_request asked;
    struct bucket_reply r;

    if (op->state != ADMIN_ASK) {
        bucket_begin(op);
        return;
    }
    int result = admin_bucket_reply(op, &r),
        error = bucket_request_decode(op->u.ask.call.request, &asked);
    check(error == 0); /* it is ours */
    snprintf(op->subject, sizeof(op->subject), "%.*s", (int)asked.bucket.len,
             (const char *)asked.bucket.base);
    if (asked.op == BUCKET_MAKE && result == -EREMOTE)
        bucket_create_at(op, &asked, &r);
    else if (asked.op == BUCKET_MAKE && result < 0)
        admin_bucket_refusal(op, op->subject, result);
    else if (asked.op == BUCKET_MAKE)
        bucket_look(op, &asked, r.number);
    else if (result == -ENXIO || (result == 0 && op->made != 0 && r.object.id != op->made))
        admin_answer_deleted(op, "bucket");
    else
        admin_answer(op, 201, json_incref(op->rows));
}

/* BUCKET_DROP, BUCKET_PURGE_STOP, or BUCKET_PURGE, which first asks for the bucket's number. */
static void bucket_end(struct admin_op *op, enum bucket_op how)
{
    const struct map_volume *v = map_volume_of_buckets(op->admin->map);
    struct bucket_request request = {.op = how, .bucket = {op->name, strlen(op->name)}};
    struct bucket_reply r = {0};
    int result = op->state == ADMIN_ASK ? admin_bucket_reply(op, &r) : 0;

    if (admin_bucket_follow(op))
        return;
    /* A missing bucket is asked for too: this may be the repetition of the request that deleted it. */
    if (v != NULL && op->state == ADMIN_ASK && !op->u.ask.call.changes &&
        (result == 0 || result == -ENXIO)) {
        request.id = r.object.id;
        admin_bucket_ask(op, v, &request, ADMIN_ASK_CHANGE);
    } else if (v == NULL || !s3_bucket_name_is_valid(request.bucket) || result == -ENXIO) {
        admin_answer_not_found(op, "bucket");
    } else if (result < 0) {
        admin_bucket_refusal(op, op->name, result);
    } else if (op->state == ADMIN_ASK) {
        const bool is_deleted = how != BUCKET_PURGE_STOP && !r.more;
        admin_answer(op, 200, json_pack("{s:s, s:b}", "name", op->name, "deleted", is_deleted));
    } else if (how == BUCKET_PURGE) {
        request.op = BUCKET_HEAD;
        admin_bucket_ask(op, v, &request, ADMIN_ASK_READ);
    } else {
        admin_bucket_ask(op, v, &request, ADMIN_ASK_CHANGE);
    }
}

static void admin_bucket_delete(struct admin_op *op)
{
    bucket_end(op, BUCKET_DROP);
}

static void admin_bucket_purge(struct admin_op *op)
{
    bucket_end(op, BUCKET_PURGE);
}

static void admin_bucket_purge_stop(struct admin_op *op)
{
    bucket_end(op, BUCKET_PURGE_STOP);
}

/* ---- Routes ---- */

static const struct field bucket_fields[] = {
    {"name", FIELD_STRING, .is_required = true, .text = "the bucket's name"},
    {"user", FIELD_STRING, .text = "bucket owner (default: the only user with a key)",
     .flag = "--user", .value = "USER"},
    {"pool", FIELD_STRING,
     .text = "pool to store it in, which needs a shard (volume create s3/NAME --buckets)",
     .flag = "--pool", .value = "POOL"},
    {0},
};

static const struct field create_options[] = {
    {"keep_keys", FIELD_BOOLEAN, .flag = "--keep-keys",
     .text = "let keys that were limited to a deleted bucket of this name use the new one"},
    {0},
};

const struct route s3_routes[] = {
    {ROUTE(GET, "buckets", ROLE_VIEWER, SCOPE_CLOSED, NO_EVENT), .id = "listBuckets",
     .summary = "List buckets", .lists = "Bucket", .start = admin_catch_up,
     .finish = admin_buckets},

    {ROUTE(POST, "buckets", ROLE_OPERATOR, SCOPE_CLOSED, "created bucket"),
     .event_flags = EVENT_EVERYDAY, .id = "createBucket", .summary = "Create a bucket",
     .body = bucket_fields, .query = create_options, .returns = "BucketCreated", .creates = true,
     .start = admin_catch_up, .finish = admin_bucket_create},

    {ROUTE(GET, "s3-master-key", ROLE_ADMIN, SCOPE_CLOSED, NO_EVENT), .id = "getS3MasterKey",
     .summary = "Export the master key of S3 encryption", .tag = "s3-keys",
     .returns = "S3MasterKey", .start = admin_catch_up, .finish = admin_s3_master_key},

    {ROUTE(DELETE, "buckets/{name}", ROLE_OPERATOR, SCOPE_CLOSED, "deleted bucket"),
     .event_flags = EVENT_EVERYDAY, .id = "deleteBucket", .summary = "Delete a bucket",
     .returns = "Deleted", .start = admin_catch_up, .finish = admin_bucket_delete},

    {ROUTE(POST, "buckets/{name}/deletion", ROLE_OPERATOR, SCOPE_CLOSED,
           "forced the deletion of bucket"),
     .id = "startBucketDeletion", .summary = "Delete a bucket with all its objects, as a job",
     .returns = "Deleted", .start = admin_catch_up, .finish = admin_bucket_purge},

    {ROUTE(DELETE, "buckets/{name}/deletion", ROLE_OPERATOR, SCOPE_CLOSED,
           "cancelled the deletion of bucket"),
     .id = "cancelBucketDeletion", .summary = "Cancel that job, and keep the objects that are left",
     .returns = "Deleted", .start = admin_catch_up, .finish = admin_bucket_purge_stop},
    {0},
};
