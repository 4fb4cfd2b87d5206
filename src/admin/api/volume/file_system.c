/*
 * Routes that change the root directory of a file system, and list and break its file locks. They
 * are forwarded to the volume's owner, the node that runs its metadata database.
 */

#include "admin/internal.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/text.h"
#include "volume/fs/fs.h"

enum {
    ASK_MS = 15000,
    PAGE_BYTES = 64 << 10,
    ASK_SIZE = FS_REQUEST_MAX + PAGE_BYTES,
    LOCKS_SHOWN_MAX = 10000,
};

/* The first request of an op finds the volume; later ones stay with it. */
static void owner_ask(struct admin_op *op, const struct fs_request *request, enum admin_ask_how how)
{
    const struct map *m = op->admin->map;
    const struct map_volume *v = op->state == ADMIN_ASK
                                     ? map_volume(m, (uint32_t)op->u.ask.call.volume)
                                     : map_volume_by_name(m, op->name);
    struct problem p;

    if (v == NULL) {
        admin_answer_not_found(op, "volume");
    } else if (v->kind != MAP_VOLUME_FILES) {
        problem_set(&p, PROBLEM_USAGE, "invalid", "volume %s holds buckets, not files", v->name);
        admin_answer_problem(op, &p);
    } else {
        const size_t len = fs_request_encode(request, admin_memory(op, ASK_SIZE), ASK_SIZE);
        admin_ask(op, v->id, len, ASK_SIZE, how, ASK_MS);
    }
}

/* False: the op was answered with the error. */
static bool owner_reply(struct admin_op *op, struct fs_reply *out)
{
    const struct volume_call *call = &op->u.ask.call;
    int result = call->result;
    struct problem p;

    if (result == 0)
        result = fs_reply_decode((struct slice){call->reply, call->reply_len}, out);
    if (result == 0)
        result = out->status;
    if (result == -ENOENT) {
        admin_answer_not_found(op, "volume");
    } else if (result != 0) {
        problem_set(&p, problem_of_errno(result), result == -ETIMEDOUT ? "timed_out" : "refused",
                    "the node that owns volume %.128s failed: %s", op->name, strerror(-result));
        problem_action(&p, "check skerry status, and try again");
        admin_answer_problem(op, &p);
    }
    return result == 0;
}

/* ---- The root directory ---- */

json_t *admin_json_root(const struct fs_attr *attr)
{
    return json_pack("{s:I, s:I, s:o}", "uid", (json_int_t)attr->uid, "gid", (json_int_t)attr->gid,
                     "mode", json_sprintf("%04o", attr->mode));
}

static bool root_parse(json_t *body, struct fs_request *r, struct problem *p)
{
    const char *mode = body_text(body, "mode");
    const uint64_t uid = body_number(body, "uid", META_KEPT);
    const uint64_t gid = body_number(body, "gid", META_KEPT);

    r->set.uid = (uint32_t)uid;
    r->set.gid = (uint32_t)gid;
    r->set_mask = (uid != META_KEPT ? FS_SET_UID : 0U) | (gid != META_KEPT ? FS_SET_GID : 0U) |
                  (mode != NULL ? FS_SET_MODE : 0U);
    if (mode == NULL || str_to_mode(mode, &r->set.mode))
        return true;
    problem_set(p, PROBLEM_USAGE, "invalid_value", "mode must be octal, from 0 to 7777");
    return false;
}

static void admin_volume_root_set(struct admin_op *op)
{
    struct fs_request request = {.op = FS_SETATTR, .file = FS_ROOT};
    struct problem p;

    if (!root_parse(op->body, &request, &p))
        admin_answer_problem(op, &p);
    else
        owner_ask(op, &request, ADMIN_ASK_CHANGE);
}

static void admin_volume_root_was_set(struct admin_op *op)
{
    struct fs_reply reply;

    if (owner_reply(op, &reply))
        admin_answer(op, 200, admin_json_root(&reply.attr));
}

/* ---- Listing locks ---- */

struct client_names {
    char id[17], host[FS_LOCK_TEXT_KEPT + 1], address[INET6_ADDRSTRLEN];
};

/* Release 0.3 stored, showed and accepted Linux's client owner: "Linux NFSv4.1 [UNIQUIFIER/]HOST". */
static const char *host_name_in(const char *name)
{
    static const char prefix[] = "Linux NFSv4.1 ";
    const char *slash = strrchr(name, '/');

    if (strncmp(name, prefix, strlen(prefix)) != 0)
        return name;
    return slash != NULL ? slash + 1 : name + strlen(prefix);
}

static struct client_names names_of(const struct fs_lock *l)
{
    struct client_names names = {.host = ""};
    struct loop_addr address = {.port = 0};
    const char *host = l->name.base;

    snprintf(names.id, sizeof(names.id), "%016llx", (unsigned long long)l->client);
    for (size_t i = 0; i < l->name.len && i < FS_LOCK_TEXT_KEPT; i++)
        names.host[i] = (char)(host[i] >= ' ' && host[i] <= '~' ? host[i] : '?');
    memcpy(address.ip, l->address, sizeof(address.ip));
    if (loop_addr_is_v4(&address))
        inet_ntop(AF_INET, address.ip + 12, names.address, sizeof(names.address));
    else
        inet_ntop(AF_INET6, address.ip, names.address, sizeof(names.address));
    return names;
}

static json_t *json_lock(const struct fs_lock *l)
{
    const struct client_names names = names_of(l);

    return json_pack("{s:I, s:s, s:I, s:o, s:s, s:s, s:s, s:s, s:b, s:o}", "inode",
                     (json_int_t)l->file, "type", l->is_exclusive ? "write" : "read", "first_byte",
                     (json_int_t)(l->first < INT64_MAX ? l->first : INT64_MAX), "last_byte",
                     l->last < INT64_MAX ? json_integer((json_int_t)l->last) : json_null(), "host",
                     host_name_in(names.host), "address", names.address, "client", names.id,
                     "nfs_version", l->has_lease ? "4.1" : "3", "expired", l->is_expired, "id",
                     json_sprintf("%016llx", (unsigned long long)l->holder));
}

static void ask_for_locks_after(struct admin_op *op, const struct fs_lock *l)
{
    const struct fs_request request = {
        .op = FS_LOCK_LIST, .cookie = l->holder, .offset = l->last, .count = PAGE_BYTES};

    owner_ask(op, &request, ADMIN_ASK_READ);
}

static void admin_volume_locks(struct admin_op *op)
{
    ask_for_locks_after(op, &(struct fs_lock){0});
}

static void admin_volume_locks_listed(struct admin_op *op)
{
    struct fs_reply reply;
    struct fs_lock l = {0};

    if (!owner_reply(op, &reply))
        return;
    if (op->rows == NULL)
        op->rows = json_array();
    for (size_t at = 0; fs_lock_next(reply.entries, &at, &l);)
        json_array_append_new(op->rows, json_lock(&l));
    if (reply.end || json_array_size(op->rows) >= LOCKS_SHOWN_MAX)
        admin_answer(op, 200, json_pack("{s:O, s:b}", "locks", op->rows, "truncated", !reply.end));
    else
        ask_for_locks_after(op, &l);
}

/* ---- Breaking locks. For a host, the whole list is read first; op.rows maps matching clients to addresses ---- */

static void break_one(struct admin_op *op, const char *id)
{
    uint8_t bytes[sizeof(uint64_t)];
    struct problem p;

    if (hex_decode(id, bytes, sizeof(bytes))) {
        const struct fs_request request = {.op = FS_LOCK_BREAK, .cookie = strtoull(id, NULL, 16)};
        owner_ask(op, &request, ADMIN_ASK_STEP);
        return;
    }
    problem_set(&p, PROBLEM_USAGE, "invalid_value", "a lock's id has 16 hexadecimal digits");
    problem_action(&p, "list the locks: skerry volume locks %.128s", op->name);
    admin_answer_problem(op, &p);
}

static void admin_volume_locks_break(struct admin_op *op)
{
    struct problem p;
    const char *host = body_text(op->body, "host");
    const char *id = body_text(op->body, "id");

    if ((id == NULL) == (host == NULL)) {
        problem_set(&p, PROBLEM_USAGE, "invalid_body", "name either a host or one lock, not both");
        admin_answer_problem(op, &p);
    } else if (id != NULL) {
        break_one(op, id);
    } else {
        str_copy(op->subject, sizeof(op->subject), host);
        admin_volume_locks(op);
    }
}

/* A client owner stands for its host name only where an NFSv4.1 lock has no owner to compare. */
static bool name_matches(const char *asked, const char *stored, bool is_v4)
{
    return strcmp(asked, stored) == 0 || strcmp(asked, host_name_in(stored)) == 0 ||
           (is_v4 && stored[0] != '\0' && strcmp(host_name_in(asked), stored) == 0);
}

/* False: the name is ambiguous, and the op was answered. */
static bool break_consider(struct admin_op *op, const struct fs_lock *l)
{
    const struct client_names names = names_of(l);
    const char *earlier = json_string_value(json_object_iter_value(json_object_iter(op->rows)));
    const char *host = op->subject;
    /* A uniquifier means one client of a host. */
    const bool means_one = strchr(host, '/') != NULL;
    struct problem p;

    if (host[0] == '\0' || (!name_matches(host, names.host, l->has_lease) &&
                            strcmp(host, names.address) != 0 && strcmp(host, names.id) != 0))
        return true;
    if (earlier == NULL || (means_one ? json_object_get(op->rows, names.id) != NULL
                                      : strcmp(earlier, names.address) == 0)) {
        json_object_set_new(op->rows, names.id, json_string(names.address));
        return true;
    }
    problem_set(&p, PROBLEM_USAGE, "invalid", "both %s and %s call themselves \"%s\"", earlier,
                names.address, host);
    problem_action(&p, "name the host by its address or client id");
    admin_answer_problem(op, &p);
    return false;
}

static void admin_volume_locks_broken(struct admin_op *op)
{
    struct fs_request asked;
    struct fs_reply reply;
    struct fs_lock l = {0};

    if (!owner_reply(op, &reply))
        return;
    if (op->rows == NULL)
        op->rows = json_object();
    for (size_t at = 0; fs_lock_next(reply.entries, &at, &l);) {
        if (!break_consider(op, &l))
            return;
    }
    op->made += reply.files_total;
    check(fs_request_decode(op->u.ask.call.request, &asked) == 0);
    const char *client = json_object_iter_key(json_object_iter(op->rows));
    if (asked.op == FS_LOCK_LIST && !reply.end) {
        ask_for_locks_after(op, &l);
    } else if (client != NULL) {
        const struct fs_request revoke = {.op = FS_LOCK_REVOKE,
                                          .lock.client = strtoull(client, NULL, 16)};
        json_object_del(op->rows, client);
        owner_ask(op, &revoke, ADMIN_ASK_STEP);
    } else {
        op->is_unchanged = op->made == 0;
        admin_answer(op, 200, json_pack("{s:I}", "broken", (json_int_t)op->made));
    }
}

/* ---- Routes ---- */

static const struct field root_fields[] = {
    {"uid", FIELD_INTEGER, .max = META_KEPT - 1, .text = "the owner of its root directory",
     .flag = "--uid", .value = "UID"},
    {"gid", FIELD_INTEGER, .max = META_KEPT - 1, .text = "the group of its root directory",
     .flag = "--gid", .value = "GID"},
    {"mode", FIELD_STRING, .text = "its permissions, in octal", .flag = "--mode", .value = "OCTAL",
     .help = "the permissions of its root directory"},
    {0},
};

static const struct field break_fields[] = {
    {"host", FIELD_STRING, .text = "release all locks of this host name, address or client id",
     .flag = "--break", .value = "HOST"},
    {"id", FIELD_STRING,
     .text = "release only what is listed with this ID: one process's locks on one file",
     .flag = "--break-lock", .value = "ID"},
    {0},
};

const struct route file_system_routes[] = {
    {ROUTE(PATCH, "volumes/{name}/root", ROLE_OPERATOR, SCOPE_VOLUME,
           "changed the root directory of volume"),
     .event_flags = EVENT_EVERYDAY | EVENT_BODY, .id = "changeVolumeRoot",
     .summary = "Set the owner and mode of a volume's root directory", .body = root_fields,
     .returns = "VolumeRoot", .start = admin_volume_root_set, .finish = admin_volume_root_was_set},

    {ROUTE(GET, "volumes/{name}/locks", ROLE_VIEWER, SCOPE_VOLUME, NO_EVENT),
     .id = "listVolumeLocks", .summary = "List file locks", .returns = "VolumeLocks",
     .start = admin_volume_locks, .finish = admin_volume_locks_listed},

    {ROUTE(POST, "volumes/{name}/break-locks", ROLE_OPERATOR, SCOPE_VOLUME,
           "broke locks in volume"),
     .event_flags = EVENT_EVERYDAY | EVENT_BODY, .id = "breakVolumeLocks",
     .summary = "Break file locks, either by host or by id", .body = break_fields,
     .returns = "LocksBroken", .start = admin_volume_locks_break,
     .finish = admin_volume_locks_broken},
    {0},
};
