#include <errno.h>
#include <stdio.h>

#include "base/audit.h"
#include "base/log.h"
#include "gw/nfs/internal.h"

/*
 * MOUNT gives out the handle of a volume's root folder, or of a folder in it: /VOLUME/FOLDER/….
 * Whether a client may use it is judged at each of its calls again: nothing has to be remembered of
 * who mounted what.
 *
 * The folders on the way are looked up one by one, as the user whom the export makes of the client:
 * so a mount opens no way that is closed to that user in the mounted volume.
 */

enum { AUTH_NONE = 0, AUTH_SYS = 1, PATH_SHOWN = 100 };

int nfs_export_find(const struct nfs_conn *c, uint64_t volume, struct nfs_export *out)
{
    struct nfs_backend *b = c->server->backend;
    int found = b->find_export(b, volume, &c->address, out);

    if (found == 0 && !out->any_port && c->address.port >= NFS_PORT_PRIVILEGED)
        return -EACCES;
    return found;
}

static void audit_refusal(const struct nfs_call *call, struct audit_record r)
{
    char from[LOOP_ADDR_STR], uid[16];

    loop_addr_format(&call->conn->address, from, sizeof(from));
    snprintf(uid, sizeof(uid), "uid:%u", call->rpc.cred.uid);
    r.type = AUDIT_REFUSAL;
    r.actor = (struct audit_actor){.via = "nfs", .claim = uid, .from = from};
    audit_log(&r);
}

void nfs_export_audit_refusal(const struct nfs_call *call, uint64_t volume, const char *result)
{
    struct nfs_backend *b = call->conn->server->backend;
    char name[META_NAME_MAX];
    uint64_t next = volume - 1;
    const bool is_known = b->next(b, &next, name) && next == volume;

    audit_refusal(call, (struct audit_record){.action = "request",
                                              .target = is_known ? name : NULL,
                                              .result = result});
}

void nfs_export_squash(const struct nfs_export *e, struct fs_cred *cred)
{
    const uint32_t gid = e->has_anon ? e->anon_gid : NFS_NOBODY;

    cred->wants_groups = e->server_groups && cred->uid != 0;
    cred->keeps_root_group = e->squash == NFS_SQUASH_NONE;
    if (e->squash == NFS_SQUASH_NONE)
        return;
    if (e->squash == NFS_SQUASH_ALL || cred->uid == 0) {
        *cred = (struct fs_cred){.uid = e->has_anon ? e->anon_uid : NFS_NOBODY, .gid = gid};
        return;
    }
    if (cred->gid == 0)
        cred->gid = gid;
    for (uint32_t i = 0; i < cred->groups_count; i++) {
        if (cred->groups[i] == 0)
            cred->groups[i] = gid;
    }
}

/* ---- Refusals ---- */

/* Few lines a minute: no client may fill a disk with them. */
static bool mount_may_log(struct nfs_server *s, uint32_t *left_out)
{
    struct nfs_refusals *r = &s->refusals;
    const uint64_t now = loop_now(s->loop);

    if (r->count == 0 || now - r->since_ns >= NFS_REFUSALS_MS * NS_PER_MS) {
        r->since_ns = now;
        r->count = 0;
    }
    if (r->count == NFS_REFUSALS_MAX) {
        r->left_out++;
        return false;
    }
    r->count++;
    *left_out = r->left_out;
    r->left_out = 0;
    return true;
}

static void mount_log(struct nfs_call *call, struct slice path, const char *why)
{
    const char *text = path.base;
    char shown[PATH_SHOWN + 1] = "", client[LOOP_ADDR_STR];
    uint32_t left_out;

    for (size_t i = 0; i < path.len && i < PATH_SHOWN; i++)
        shown[i] = text[i] > ' ' && text[i] < 127 && text[i] != '"' ? text[i] : '?';
    audit_refusal(call,
                  (struct audit_record){
                      .action = "mount", .target = shown, .result = "refused", .detail = why});
    if (!mount_may_log(call->conn->server, &left_out))
        return;
    loop_addr_format(&call->conn->address, client, sizeof(client));
    log_warn("nfs", "mount refused: %s path=%s client=%s left_out=%u", why, shown, client,
             left_out);
}

static void mount_refuse(struct nfs_call *call, int error, const char *why)
{
    struct xdr_in args = call->rpc.args;

    mount_log(call, xdr_get_opaque(&args, MOUNT_PATH_MAX), why);
    xdr_put_u32(&call->reply, nfs_error_of(error)); /* mountstat3 has the same numbers */
    nfs_call_answer(call);
}

static const char *mount_why_not_exported(const struct nfs_call *call, int found)
{
    struct nfs_backend *b = call->conn->server->backend;
    struct nfs_export export;

    if (found == -ENOENT)
        return "no volume has this name";
    return b->find_export(b, call->volume, &call->conn->address, &export) == 0
               ? "the client's port is not below 1024, and the export lacks --any-port"
               : "the volume is not exported to this address";
}

void nfs_mount_log_refusal(struct nfs_call *call, struct slice path, int found)
{
    mount_log(call, path, mount_why_not_exported(call, found));
}

void nfs_mount_log_old_version(struct nfs_call *call)
{
    mount_log(call, (struct slice){"/", 1},
              "NFSv4.0 is not supported, so mount with 'nfsvers=4.1'");
}

/* ---- MNT ---- */

/* "/volume/folder", with or without the first slash: the volume with the longest name that fits.
 * `path` becomes what follows it. 0: no volume has this name. */
static uint64_t mount_find(struct nfs_backend *b, struct slice *path)
{
    const char *text = path->base;
    size_t len = path->len, longest = 0;
    char name[META_NAME_MAX];
    uint64_t volume = 0, found = 0;

    if (len > 0 && text[0] == '/') {
        text++;
        len--;
    }
    while (b->next(b, &volume, name)) {
        const size_t n = strlen(name);
        if (n <= longest || n > len || memcmp(name, text, n) != 0 || (n < len && text[n] != '/'))
            continue;
        longest = n;
        found = volume;
    }
    *path = (struct slice){text + longest, len - longest};
    return found;
}

/* The first name in what is left of a path, which loses it. Empty: there is none. */
static struct slice mount_next_name(struct slice *path)
{
    const char *at = path->base, *end = at + path->len;

    while (at < end && *at == '/')
        at++;
    const char *name = at;
    while (at < end && *at != '/')
        at++;
    *path = (struct slice){at, (size_t)(end - at)};
    return (struct slice){name, (size_t)(at - name)};
}

static void mount_answer_handle(struct nfs_call *call)
{
    uint8_t handle[NFS_HANDLE_SIZE];

    nfs_handle_put(call->conn->server, call->volume, call->file, handle);
    xdr_put_u32(&call->reply, NFS_OK);
    xdr_put_opaque(&call->reply, handle, sizeof(handle));
    xdr_put_u32(&call->reply, 2); /* ways to say who one is */
    xdr_put_u32(&call->reply, AUTH_SYS);
    xdr_put_u32(&call->reply, AUTH_NONE);
    nfs_call_answer(call);
}

/* call.file is the folder that was reached. */
static void mount_walk(struct nfs_call *call)
{
    struct fs_request *r = &call->meta.request;
    struct slice name = mount_next_name(&call->path);

    if (name.len == 0) {
        mount_answer_handle(call);
        return;
    }
    *r = (struct fs_request){
        .op = FS_LOOKUP, .file = call->file, .name = name, .cred = call->rpc.cred};
    nfs_export_squash(&call->export, &r->cred);
    call->meta.volume = call->volume;
    nfs_call_lend_memory(call);
    nfs_call_ask(call, NFS_CALL_ASKING);
}

void nfs_mount_take_result(struct nfs_call *call)
{
    const struct nfs_meta *m = &call->meta;
    const int error = m->result != 0 ? m->result : m->reply.status;

    if (m->result != 0 && m->result != -ENOENT) {
        call->conn->must_end = true;
    } else if (error == -EACCES) {
        mount_refuse(call, error, "the client's user may not enter a parent directory");
    } else if (error != 0 && error != -ENOTDIR) {
        mount_refuse(call, error == -ESTALE ? -ENOENT : error, "the volume has no such directory");
    } else if (error != 0 || m->reply.attr.type != FS_FOLDER) {
        mount_refuse(call, -ENOTDIR, "this is not a directory");
    } else {
        call->file = m->reply.attr.file;
        mount_walk(call);
    }
}

static void mount_mnt(struct nfs_call *call)
{
    struct xdr_in args = call->rpc.args; /* they may be read again */

    call->path = xdr_get_opaque(&args, MOUNT_PATH_MAX);
    if (args.is_bad) {
        onc_reply_garbage(&call->reply, call->rpc.xid);
        nfs_call_answer(call);
        return;
    }
    call->volume = mount_find(call->conn->server->backend, &call->path);
    call->file = FS_ROOT;
    int found = nfs_export_find(call->conn, call->volume, &call->export);
    if (found == 0)
        mount_walk(call);
    else if (nfs_call_look_again(call))
        return;
    else if (found == -EAGAIN)
        call->conn->must_end = true;
    else
        mount_refuse(call, found, mount_why_not_exported(call, found));
}

/* ---- The others ---- */

/* What this client's address may mount: `showmount` is often run by a user, from any port. Those
 * that do not fit are not listed. */
static void mount_export(struct nfs_call *call)
{
    struct nfs_backend *b = call->conn->server->backend;
    struct xdr_out list = xdr_out(call->buf, NFS_LIST_SIZE);
    char path[META_NAME_MAX + 1] = "/", network[MAP_NETWORK_STR];
    uint64_t volume = 0;

    while (list.size - list.len > 8 * 4 + sizeof(path) + sizeof(network) &&
           b->next(b, &volume, path + 1)) {
        if (b->find_export(b, volume, &call->conn->address, &call->export) != 0)
            continue;
        xdr_put_u32(&list, 1);
        xdr_put_opaque(&list, path, strlen(path));
        if (call->export.network.bits > 0) { /* an empty list means everyone */
            map_network_format(&call->export.network, network, sizeof(network));
            xdr_put_u32(&list, 1);
            xdr_put_opaque(&list, network, strlen(network));
        }
        xdr_put_u32(&list, 0);
    }
    xdr_put_u32(&list, 0);
    call->tail = (struct slice){list.base, list.len};
}

void nfs_mount_run(struct nfs_call *call)
{
    onc_reply_begin(&call->reply, call->rpc.xid);
    switch ((enum mount_procedure)call->rpc.procedure) {
    case MOUNT_MNT:
        mount_mnt(call);
        return;
    case MOUNT_DUMP:
        xdr_put_u32(&call->reply, 0); /* nobody keeps a list */
        break;
    case MOUNT_EXPORT:
        mount_export(call);
        break;
    case MOUNT_NULL:
    case MOUNT_UMNT:
    case MOUNT_UMNTALL:
    case MOUNT_PROCEDURES:
        break;
    }
    nfs_call_answer(call);
}
