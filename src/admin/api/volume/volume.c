/* Volumes, and who may mount them. */

#include "admin/internal.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "admin/api/fields.h"
#include "admin/json.h"
#include "base/text.h"
#include "meta/level.h"
#include "meta/ref.h"
#include "volume/bucket/bucket.h"
#include "volume/damage.h"
#include "volume/fs/fs.h"

enum {
    VOLUME_USE_MS = 1500,
    VOLUME_CHECK_MS = 180000,                      /* for a step */
    VOLUME_ASK_SIZE = FS_REQUEST_MAX + (16 << 10), /* the reply is a few numbers, or faults */
};

/* ---- Volumes ---- */

/* What the owner of a volume says of it. */
struct volume_facts {
    uint64_t files, bytes; /* or objects; bytes: not of a check */
    uint64_t freeing;      /* bytes of removed files or objects */
    struct fs_attr root;
    json_t *faults; /* of a check: a line for each */
};

static size_t volume_request(uint8_t kind, bool check, uint8_t *out)
{
    const struct fs_request files = {
        .op = check ? FS_CHECK : FS_STATFS, .file = FS_ROOT, .plus = !check};
    const struct bucket_request buckets = {.op = check ? BUCKET_CHECK : BUCKET_TOTALS};

    return kind == MAP_VOLUME_BUCKETS ? bucket_request_encode(&buckets, out, VOLUME_ASK_SIZE)
                                      : fs_request_encode(&files, out, VOLUME_ASK_SIZE);
}

void admin_volume_ask(struct admin_op *op, const struct map_volume *v, bool check,
                      uint64_t timeout_ms)
{
    size_t len = volume_request(v->kind, check, admin_memory(op, VOLUME_ASK_SIZE));
    admin_ask(op, v->id, len, VOLUME_ASK_SIZE, check ? ADMIN_ASK_CHECK : ADMIN_ASK_READ,
              timeout_ms);
}

static void volume_ask(struct admin_op *op, bool check, uint64_t timeout_ms)
{
    const struct map_volume *v = map_volume_by_name(op->admin->map, op->name);

    if (v == NULL)
        admin_answer_not_found(op, "volume");
    else
        admin_volume_ask(op, v, check, timeout_ms);
}

static int facts_of_files(struct slice reply, struct volume_facts *out)
{
    struct fs_reply r;
    int result = fs_reply_decode(reply, &r);

    if (result < 0 || r.status < 0)
        return result < 0 ? result : r.status;
    out->files = r.files_total - r.files_free;
    out->bytes = r.bytes_used;
    out->root = r.attr;
    out->freeing = r.bytes_freeing;
    const char *at = r.text.base, *end = at + r.text.len;
    for (const char *stop; (stop = memchr(at, '\n', (size_t)(end - at))) != NULL; at = stop + 1)
        json_array_append_new(out->faults, json_stringn(at, (size_t)(stop - at)));
    return 0;
}

static int facts_of_buckets(struct slice reply, struct volume_facts *out)
{
    struct bucket_reply r;
    struct bucket_entry e;
    int result = bucket_reply_decode(reply, &r);

    if (result < 0 || r.status < 0)
        return result < 0 ? result : r.status;
    out->files = r.number;
    out->bytes = r.object.size;
    out->freeing = r.bytes_freeing;
    for (size_t at = 0; bucket_entry_next(r.entries, &at, &e);)
        json_array_append_new(out->faults, json_stringn(e.name.base, e.name.len));
    return 0;
}

/* -ENOENT: the volume does not exist (any more); -EINPROGRESS: a check needs another step;
 * -ETIMEDOUT: it has no owner that answers. In any case, the faults belong to the caller. */
static int volume_facts(const struct admin_op *op, struct volume_facts *out)
{
    const struct volume_call *call = &op->u.ask.call;
    const struct map_volume *v = map_volume(op->admin->map, (uint32_t)call->volume);
    struct slice reply = {call->reply, call->reply_len};

    *out = (struct volume_facts){.faults = json_array()};
    if (call->result < 0 || v == NULL)
        return call->result < 0 ? call->result : -ENOENT;
    return v->kind == MAP_VOLUME_BUCKETS ? facts_of_buckets(reply, out)
                                         : facts_of_files(reply, out);
}

/* The map is up to date. The owner of the volume is asked how much it holds, but does not have to
 * answer. */
static void admin_volume(struct admin_op *op)
{
    const struct map_volume *v = map_volume_by_name(op->admin->map, op->name);
    struct volume_facts f;

    if (op->state != ADMIN_ASK) {
        volume_ask(op, false, VOLUME_USE_MS);
    } else if (v == NULL) {
        admin_answer_not_found(op, "volume");
    } else {
        json_t *object = admin_json_volume(op->admin->map, v);
        bool known = volume_facts(op, &f) == 0;
        json_object_set_new(object, "files",
                            known ? json_integer((json_int_t)f.files) : json_null());
        json_object_set_new(object, "used_bytes",
                            known ? json_integer((json_int_t)f.bytes) : json_null());
        json_object_set_new(object, "freeing_bytes",
                            known ? json_integer((json_int_t)f.freeing) : json_null());
        json_object_set_new(object, "root",
                            f.root.file != 0 ? admin_json_root(&f.root) : json_null());
        json_decref(f.faults);
        admin_answer(op, 200, object);
    }
}

/* Its labels, and its schedule for snapshots. The rest is of images only. */
static void volume_set_note(struct admin_op *op)
{
    const struct map_volume *v = map_volume_by_name(op->admin->map, op->name);
    struct problem p;

    if (!admin_check_properties(op, &p))
        admin_answer_problem(op, &p);
    else if (v == NULL)
        admin_answer_not_found(op, "volume");
    else
        admin_submit_properties(op, MAP_VOLUME_PREFIX, 0, 0);
}

/* These keys are one command, and all others another. */
static size_t volume_count_changes(const json_t *body)
{
    return (size_t)(json_object_get(body, "name") != NULL) +
           (json_object_get(body, "size_bytes") != NULL) +
           (json_object_get(body, "max_files") != NULL);
}

static bool volume_parse_change(struct admin_op *op, json_t *body, struct problem *p)
{
    const char *name = body_text(body, "name");

    if (volume_count_changes(body) < json_object_size(body)) {
        problem_set(p, PROBLEM_USAGE, "invalid_body",
                    "a volume's name and limits cannot be changed together with anything else");
        problem_action(p, "send two requests");
        return false;
    }
    return name == NULL || admin_take_name(op, name, p);
}

static void volume_submit_change(struct admin_op *op)
{
    const char *ref = admin_take_path(op);

    op->u.call.command = (struct meta_command){
        .kind = META_VOLUME_CHANGE,
        .volume_change = {.name = ref,
                          .new_name = body_text(op->body, "name"),
                          .bytes_max = body_number(op->body, "size_bytes", META_QUOTA_KEPT),
                          .files_max = body_number(op->body, "max_files", META_QUOTA_KEPT)}};
    if (ref != NULL)
        admin_submit(op);
    else
        admin_answer_not_found(op, "volume");
}

static void admin_volume_set(struct admin_op *op)
{
    struct problem p;

    if (volume_count_changes(op->body) == 0)
        volume_set_note(op);
    else if (!volume_parse_change(op, op->body, &p))
        admin_answer_problem(op, &p);
    else
        volume_submit_change(op);
}

static void admin_volume_was_set(struct admin_op *op)
{
    const struct meta_call *call = &op->u.call;
    const struct map_volume *v =
        call->command.kind == META_VOLUME_CHANGE
            ? map_volume(op->admin->map, (uint32_t)call->result.id)
            : map_volume_by_name(op->admin->map, subject_ref(op, op->name));

    if (v == NULL)
        admin_answer_not_found(op, "volume");
    else
        admin_answer(op, 200, admin_json_volume(op->admin->map, v));
}

/* A client that names an id asks for each step itself. */
static void admin_volume_check(struct admin_op *op)
{
    op->check_id = body_number(op->body, "id", 0);
    op->is_one_step = op->check_id != 0;
    if (!op->is_one_step)
        op->check_id = loop_random_u64(op->admin->config.loop);
    volume_ask(op, true, VOLUME_CHECK_MS);
}

static void volume_check_failed(struct admin_op *op, int error)
{
    struct problem p;

    if (error == -ENOBUFS) {
        problem_set(&p, PROBLEM_FAILED, "check_unfinished",
                    "volume %.128s changed too much during the check", op->name);
        problem_why(&p, "a check keeps the pages that are overwritten meanwhile in memory");
        problem_action(&p, "try again at a quieter time, or raise the setting volume.cache");
    } else {
        problem_set(&p, problem_of_errno(error), "check_unfinished",
                    "volume %.128s was not checked: %s", op->name, strerror(-error));
        problem_why(&p, "the node that owns it did not answer");
        problem_action(&p, "check skerry status, and try again");
    }
    admin_answer_problem(op, &p);
}

static void admin_volume_checked(struct admin_op *op)
{
    struct volume_facts f;
    int result = volume_facts(op, &f);

    op->is_unchanged = result == -EINPROGRESS;
    if (damage_explains(result)) {
        json_array_append_new(f.faults,
                              json_string("its database has an unreadable or malformed page, or a "
                                          "salvage was interrupted"));
        result = 0;
    }
    if (result == 0)
        admin_answer(op, 200,
                     json_pack("{s:s, s:I, s:b, s:O}", "name", op->name, "files",
                               (json_int_t)f.files, "sound", json_array_size(f.faults) == 0,
                               "faults", f.faults));
    else if (result == -EINPROGRESS && op->is_one_step)
        admin_answer(op, 202, json_pack("{s:b}", "running", true));
    else if (result == -EINPROGRESS)
        admin_ask_again(op, op->u.ask.call.volume);
    else if (result == -ENOENT)
        admin_answer_not_found(op, "volume");
    else
        volume_check_failed(op, result);
    json_decref(f.faults);
}

static bool volume_parse(struct admin_op *op, json_t *body, struct problem *p)
{
    op->exist_ok = body_flag(body, "exist_ok");
    op->u.call.command = (struct meta_command){
        .kind = META_IMAGE_PROVISION,
        .image_provision = {.name = op->subject,
                            .labels = op->tags,
                            .volume_kind =
                                body_flag(body, "buckets") ? MAP_VOLUME_BUCKETS : MAP_VOLUME_FILES,
                            .bytes_max = body_number(body, "size_bytes", 0),
                            .files_max = body_number(body, "max_files", 0)}};
    return admin_take_name(op, body_text(body, "name"), p) &&
           admin_take_pool(op, body_text(body, "pool"), &op->u.call.command.image_provision.pool,
                           p) &&
           admin_take_note(op, p);
}

static void admin_volume_create(struct admin_op *op)
{
    struct problem p;

    if (!volume_parse(op, op->body, &p))
        admin_answer_problem(op, &p);
    else if (!admin_answer_existing(op, true, ""))
        admin_submit(op);
}

void admin_volume_created(struct admin_op *op)
{
    uint32_t id = (uint32_t)op->u.call.result.id;
    const struct map_volume *v = map_volume(op->admin->map, id);

    if (v == NULL && admin_shows_result(op)) {
        admin_answer_deleted(op, "volume");
        return;
    }
    admin_answer(op, 201,
                 v != NULL ? admin_json_volume(op->admin->map, v)
                           : json_pack("{s:i, s:s}", "id", (int)id, "name", op->subject));
}

static void admin_volume_delete(struct admin_op *op)
{
    const char *ref = admin_take_path(op);

    op->u.call.command =
        (struct meta_command){.kind = META_VOLUME_DELETE, .volume_delete = {.name = ref}};
    if (ref != NULL)
        admin_submit(op);
    else
        admin_answer_not_found(op, "volume");
}

static void admin_volume_deleted(struct admin_op *op)
{
    admin_answer(op, 200, json_pack("{s:s, s:b}", "name", op->subject, "deleted", true));
}

/* ---- Exports ---- */

static void admin_exports(struct admin_op *op)
{
    const struct map *m = op->admin->map;
    json_t *list = json_array();

    for (uint32_t i = 0; i < m->volumes_count; i++)
        admin_json_exports(m, &m->volumes[i], list);
    admin_answer(op, 200, list);
}

static bool export_network(const char *text, struct map_network *n, struct problem *p)
{
    const char *why = map_network_parse(text, n);
    char meant[MAP_NETWORK_STR];

    if (why == NULL)
        return true;
    problem_set(p, PROBLEM_USAGE, "invalid_network", "\"%.100s\" is not a valid network", text);
    problem_why(p, "%s", why);
    map_network_format(n, meant, sizeof(meant));
    if (n->bits != 0)
        problem_action(p, "use %s", meant);
    else
        problem_action(p, "use a network such as 10.0.0.0/8 or fd00::/8, or a single address");
    return false;
}

static uint32_t export_squash(const char *text)
{
    for (uint32_t squash = MAP_SQUASH_NONE; text != NULL && squash <= MAP_SQUASH_ALL; squash++)
        if (strcmp(text, admin_squash_name(squash)) == 0)
            return squash;
    return MAP_SQUASH_ROOT;
}

static bool export_volume(struct admin_op *op, const char *name, struct meta_export_set *a,
                          struct problem *p)
{
    if (ref_is_valid(name))
        str_copy(op->subject, sizeof(op->subject), name);
    else if (!admin_take_name(op, name, p))
        return false;
    a->volume = subject_ref(op, op->subject);
    return true;
}

static void export_identities(struct meta_export_set *a, const json_t *body)
{
    a->anon_uid = (uint32_t)body_number(body, "anon_uid", MAP_NOBODY);
    a->anon_gid = (uint32_t)body_number(body, "anon_gid", MAP_NOBODY);
    if (a->anon_uid != MAP_NOBODY || a->anon_gid != MAP_NOBODY)
        a->flags |= META_EXPORT_ANON;
    if (body_flag(body, "server_groups"))
        a->flags |= META_EXPORT_SERVER_GROUPS;
}

static bool export_parse(struct admin_op *op, json_t *body, struct meta_export_set *a,
                         struct problem *p)
{
    a->read_only = body_flag(body, "read_only");
    a->any_port = body_flag(body, "any_port");
    a->squash = export_squash(body_text(body, "squash"));
    export_identities(a, body);
    return export_volume(op, body_text(body, "volume"), a, p) &&
           export_network(body_text(body, "network"), &a->network, p);
}

/* Adding an export again lifts only the restrictions that the request names. */
static struct meta_command export_keeping_restrictions(const struct meta_export_set *a,
                                                       const json_t *body)
{
    struct meta_export_add add = {.volume = a->volume,
                                  .bits = a->network.bits,
                                  .squash = a->squash,
                                  .anon_uid = a->anon_uid,
                                  .anon_gid = a->anon_gid,
                                  .read_only = a->read_only,
                                  .any_port = a->any_port,
                                  .server_groups = body_flag(body, "server_groups"),
                                  .keeps_read_only = json_object_get(body, "read_only") == NULL,
                                  .keeps_server_groups =
                                      json_object_get(body, "server_groups") == NULL,
                                  .keeps_squash_all = json_object_get(body, "squash") == NULL};
    memcpy(add.ip, a->network.ip, sizeof(add.ip));
    return (struct meta_command){.kind = META_EXPORT_ADD, .export_add = add};
}

static void admin_export_add(struct admin_op *op)
{
    struct meta_export_set *a = admin_memory(op, sizeof(*a));
    struct problem p;

    if (!export_parse(op, op->body, a, &p)) {
        admin_answer_problem(op, &p);
        return;
    }
    if (op->admin->map->level >= META_LEVEL_CONSENT)
        op->u.call.command = export_keeping_restrictions(a, op->body);
    else
        op->u.call.command = (struct meta_command){.kind = META_EXPORT_SET, .export_set = *a};
    admin_submit(op);
}

/* … and where this node serves it. */
static json_t *json_new_export(const struct admin_op *op, const struct map_export *e)
{
    const struct admin_endpoints *endpoints = &op->admin->endpoints;
    struct loop_addr client = {0};

    memcpy(client.ip, e->network.ip, sizeof(client.ip));
    const struct loop_addr *nfs =
        loop_addr_is_loopback(&client) ? &endpoints->nfs_loopback : &endpoints->nfs;
    const struct map_volume *v = map_volume(op->admin->map, e->volume); /* NFS takes no ref */
    json_t *object = admin_json_export(v != NULL ? v->name : op->subject, e);
    char addr[LOOP_ADDR_STR];

    loop_addr_format(nfs, addr, sizeof(addr));
    json_object_set_new(object, "nfs", nfs->port != 0 ? json_string(addr) : json_null());
    return object;
}

static void admin_export_added(struct admin_op *op)
{
    const struct meta_export_set *a = op->memory;
    const struct map_export asked = {.network = a->network,
                                     .squash = (uint8_t)a->squash,
                                     .read_only = a->read_only,
                                     .any_port = a->any_port,
                                     .server_groups = (a->flags & META_EXPORT_SERVER_GROUPS) != 0,
                                     .has_anon = true,
                                     .anon_uid = a->anon_uid,
                                     .anon_gid = a->anon_gid};
    const struct map_export *e = map_export(op->admin->map, (uint32_t)op->u.call.result.id);

    if (e == NULL && admin_shows_result(op))
        admin_answer_deleted(op, "an export of volume");
    else
        admin_answer(op, 201, json_new_export(op, e != NULL ? e : &asked));
}

/* The colon in VOLUME:NETWORK. A ref has one of its own, and a volume may be named "id". */
char *admin_export_colon(struct admin_op *op)
{
    char *first = strchr(op->name, ':'), *second = first != NULL ? strchr(first + 1, ':') : NULL;
    struct map_network network;

    if (second == NULL || strncmp(op->name, REF_PREFIX, strlen(REF_PREFIX)) != 0)
        return first;
    /* scope_admit() has always put a ref there. */
    return !op->is_in_scope && map_volume_by_name(op->admin->map, "id") != NULL &&
                   map_network_parse(first + 1, &network) == NULL
               ? first
               : second;
}

bool admin_export_parse(struct admin_op *op, char volume[sizeof(op->name)],
                        struct map_network *network)
{
    const char *colon = admin_export_colon(op);

    if (colon == NULL || map_network_parse(colon + 1, network) != NULL)
        return false;
    snprintf(volume, sizeof(op->name), "%.*s", (int)(colon - op->name), op->name);
    return true;
}

/* Reads the volume's reference and the network from the path. False: the request has been answered. */
static bool export_take_path(struct admin_op *op, const char **volume, struct map_network *network)
{
    char *colon = admin_export_colon(op);
    struct problem p;

    if (colon == NULL) {
        admin_answer_not_found(op, "export");
        return false;
    }
    *colon = '\0';
    *volume = admin_take_path(op);
    if (*volume == NULL)
        admin_answer_not_found(op, "volume");
    else if (!export_network(colon + 1, network, &p))
        admin_answer_problem(op, &p);
    else
        return true;
    return false;
}

static void admin_export_hold(struct admin_op *op)
{
    const char *holders = body_text(op->body, "holders");
    struct meta_export_hold hold = {.holders = holders};
    struct map_network network;
    struct problem p;

    if (strlen(holders) >= MAP_HOLDERS_MAX) {
        problem_set(&p, PROBLEM_USAGE, "invalid_value",
                    "the names of an export's holders must fit in %d bytes", MAP_HOLDERS_MAX - 1);
        admin_answer_problem(op, &p);
    } else if (export_take_path(op, &hold.volume, &network)) {
        hold.bits = network.bits;
        memcpy(hold.ip, network.ip, sizeof(hold.ip));
        op->u.call.command = (struct meta_command){.kind = META_EXPORT_HOLD, .export_hold = hold};
        admin_submit(op);
    }
}

static void admin_export_held(struct admin_op *op)
{
    const struct map_export *e = map_export(op->admin->map, (uint32_t)op->u.call.result.id);

    if (e == NULL)
        admin_answer_not_found(op, "export");
    else
        admin_answer(op, 200, json_new_export(op, e));
}

static void admin_export_remove(struct admin_op *op)
{
    struct meta_export_remove *a = &op->u.call.command.export_remove;

    op->u.call.command = (struct meta_command){.kind = META_EXPORT_REMOVE};
    if (export_take_path(op, &a->volume, &a->network))
        admin_submit(op);
}

static void admin_export_removed(struct admin_op *op)
{
    char network[MAP_NETWORK_STR];

    map_network_format(&op->u.call.command.export_remove.network, network, sizeof(network));
    admin_answer(
        op, 200,
        json_pack("{s:s, s:s, s:b}", "volume", op->subject, "network", network, "deleted", true));
}

/* ---- Routes ---- */

#define SIZE_FIELD                                                                          \
    "size_bytes", FIELD_INTEGER, .max = INT64_MAX, .text = "space quota; 0: no limit",      \
                                 .flag = "--size", .value = "SIZE|none", .form = FLAG_SIZE, \
                                 .none = "none", .help = "space quota", .is_byte_limit = true

#define MAX_FILES_FIELD                                                                         \
    "max_files", FIELD_INTEGER, .max = INT64_MAX, .text = "files and directories; 0: no limit", \
                                .flag = "--max-files", .value = "N|none", .none = "none",       \
                                .flag_max = INT64_MAX, .help = "limit on files and directories"

static const struct field create_fields[] = {
    {"name", FIELD_STRING, .is_required = true, .text = "the volume's name"},
    {SIZE_FIELD},
    {MAX_FILES_FIELD},
    {POOL_FIELD},
    {"buckets", FIELD_BOOLEAN,
     .text = "hold S3 buckets instead of files; without such a volume, the first S3 key creates "
             "`s3` in the default pool",
     .flag = "--buckets"},
    {LABELS_FIELD, .value = "LABELS"},
    {EXIST_OK_FIELD},
    {0},
};

static const struct field set_fields[] = {
    {"name", FIELD_STRING,
     .text = "a new name; send it and the limits apart from labels and the schedule"},
    {SIZE_FIELD},
    {MAX_FILES_FIELD},
    {LABELS_FIELD, .value = "A,B=C", .help = "replace its labels"},
    {SNAPSHOT_EVERY_FIELD},
    {SNAPSHOTS_KEPT_FIELD},
    {0},
};

static const struct field check_fields[] = {
    {"id", FIELD_INTEGER, .text = "a random number other than 0, to run the check step by step"},
    {0},
};

static const struct field export_fields[] = {
    {"volume", FIELD_STRING, .is_required = true, .text = "its name or ref"},
    {"network", FIELD_STRING, .is_required = true,
     .text = "an address, or a network such as 10.0.0.0/8"},
    {"squash", FIELD_STRING, .choices = "none|root|all",
     .text = "which users to treat as nobody: none, only root, or all (default root)",
     .code = "invalid_squash",
     .why = "it says which users are treated as nobody: none, only root, or all",
     .action = "use one of the three, or leave it out for root", .flag = "--squash",
     .value = "none|root|all"},
    {"read_only", FIELD_BOOLEAN, .text = "refuse writes", .flag = "--read-only"},
    {"any_port", FIELD_BOOLEAN, .text = "accept unprivileged source ports (above 1023)",
     .flag = "--any-port", .form = FLAG_ALWAYS},
    {"server_groups", FIELD_BOOLEAN,
     .text = "look up users' groups on the node, instead of using the 16 that a client can send",
     .flag = "--server-groups"},
    {"anon_uid", FIELD_INTEGER, .max = UINT32_MAX - 1,
     .text = "the user that squashed users become (default 65534)", .flag = "--anon-uid",
     .value = "UID"},
    {"anon_gid", FIELD_INTEGER, .max = UINT32_MAX - 1, .text = "their group (default 65534)",
     .flag = "--anon-gid", .value = "GID"},
    {0},
};

static const struct field hold_fields[] = {
    {"holders", FIELD_STRING, .is_required = true,
     .text = "who needs the export: names separated by commas, at most 255 bytes"},
    {0},
};

const struct route volume_routes[] = {
    {ROUTE(GET, "volumes/{name}", ROLE_VIEWER, SCOPE_VOLUME, NO_EVENT), .id = "getVolume",
     .summary = "Get a volume", .returns = "Volume", .start = admin_catch_up,
     .finish = admin_volume},

    {ROUTE(POST, "volumes", ROLE_OPERATOR, SCOPE_NEW_NAME, "created volume"),
     .event_flags = EVENT_EVERYDAY, .id = "createVolume", .summary = "Create a volume",
     .body = create_fields, .returns = "Volume", .creates = true, .start = admin_volume_create,
     .finish = admin_volume_created},

    {ROUTE(PATCH, "volumes/{name}", ROLE_OPERATOR, SCOPE_VOLUME, "changed volume"),
     .event_flags = EVENT_EVERYDAY | EVENT_BODY, .id = "changeVolume", .query = consent_fields,
     .summary = "Change a volume", .body = set_fields, .returns = "Volume",
     .start = admin_volume_set, .finish = admin_volume_was_set},

    {ROUTE(POST, "volumes/{name}/check", ROLE_OPERATOR, SCOPE_CLOSED, "checked volume"),
     .event_flags = EVENT_EVERYDAY, .id = "checkVolume", .summary = "Check a volume",
     .body = check_fields, .body_is_optional = true, .pending = "CheckRunning",
     .returns = "VolumeCheck", .start = admin_volume_check, .finish = admin_volume_checked},

    {ROUTE(DELETE, "volumes/{name}", ROLE_OPERATOR, SCOPE_VOLUME, "deleted volume"),
     .event_flags = EVENT_EVERYDAY, .destroys = true, .id = "deleteVolume",
     .summary = "Delete a volume", .returns = "Deleted", .start = admin_volume_delete,
     .finish = admin_volume_deleted},

    {ROUTE(GET, "exports", ROLE_VIEWER, SCOPE_VOLUME_ROWS, NO_EVENT), .id = "listExports",
     .summary = "List exports", .lists = "Export", .start = admin_catch_up,
     .finish = admin_exports},

    {ROUTE(POST, "exports", ROLE_OPERATOR, SCOPE_NEW_EXPORT, "exported volume"),
     .event_flags = EVENT_BODY, .id = "addExport", .summary = "Add an export",
     .body = export_fields, .returns = "Export", .creates = true, .start = admin_export_add,
     .finish = admin_export_added},

    {ROUTE(PATCH, "exports/{name}", ROLE_OPERATOR, SCOPE_EXPORT, "changed the export"),
     .event_flags = EVENT_EVERYDAY | EVENT_BODY, .id = "changeExport",
     .summary = "Set an export's holders", .body = hold_fields, .returns = "Export",
     .start = admin_export_hold, .finish = admin_export_held},

    {ROUTE(DELETE, "exports/{name}", ROLE_OPERATOR, SCOPE_EXPORT, "ended the export"),
     .id = "removeExport", .summary = "Remove an export", .returns = "ExportRemoved",
     .start = admin_export_remove, .finish = admin_export_removed},
    {0},
};
