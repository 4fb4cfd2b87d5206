/*
 * The root tree (the pseudo file system of RFC 8881, 7.3): read-only directories that lead to the
 * volumes that a client may mount. The volume `team/home` is the entry `home` of the directory `team`.
 *
 * Nothing is stored. A directory is a prefix of volume names, and its file number a hash of that.
 */

#include <errno.h>

#include "gw/nfs/v4/internal.h"
#include "meta/state/state.h"

struct path {
    char text[META_NAME_MAX + FS_NAME_MAX + 1];
    size_t len; /* a directory's ends with a slash, but the root's is empty */
};

static uint64_t directory_number(const char *path, size_t len)
{
    uint64_t number = FS_ROOT;

    for (size_t i = 0; i < len; i++)
        number = mix64(number ^ (uint8_t)path[i]);
    return number;
}

static bool volume_next(const struct nfs_conn *conn, uint64_t *volume, char name[META_NAME_MAX])
{
    return conn->server->backend->next(conn->server->backend, volume, name);
}

static bool export_next(const struct nfs_conn *conn, uint64_t *volume, char name[META_NAME_MAX])
{
    struct nfs_export export;

    while (volume_next(conn, volume, name)) {
        if (nfs_export_find(conn, *volume, &export) == 0)
            return true;
    }
    return false;
}

bool nfs4_root_has_exports(const struct nfs_conn *conn)
{
    char name[META_NAME_MAX];
    uint64_t volume = 0;

    return export_next(conn, &volume, name);
}

/* Of the current directory, or of the current volume. False: it is gone. */
static bool path_find(const struct nfs4_compound *c, struct path *out)
{
    const struct nfs4_file *f = &c->current;
    uint64_t volume = 0;

    out->len = 0;
    if (f->volume == NFS4_ROOT_TREE && f->file == FS_ROOT)
        return true;
    while (volume_next(c->call->conn, &volume, out->text)) {
        for (out->len = 0; out->text[out->len] != '\0';) {
            if (out->text[out->len++] == '/' && directory_number(out->text, out->len) == f->file)
                return true;
        }
        if (volume == f->volume)
            return true;
    }
    return false;
}

/* Its times are always now, since exports come and go without a trace. */
void nfs4_root_describe(const struct nfs4_compound *c, struct nfs4_file *directory)
{
    const int64_t now_ns = (int64_t)(loop_wall_ms(c->v4->server->loop) * NS_PER_MS);

    directory->has_attr = directory->has_access = true;
    directory->access = NFS4_MAY_READ | NFS4_MAY_LOOKUP;
    directory->attr = (struct fs_attr){.file = directory->file,
                                       .type = FS_FOLDER,
                                       .mode = 0555,
                                       .links = 1,
                                       .atime_ns = now_ns,
                                       .mtime_ns = now_ns,
                                       .ctime_ns = now_ns};
}

/* 0: `path` names an exported *volume, or leads to one and *volume is the root tree. Otherwise as
 * nfs_export_find(), for *volume. */
static int path_resolve(const struct nfs_conn *conn, const struct path *path, uint64_t *volume)
{
    struct nfs_export export;
    char name[META_NAME_MAX];
    int result = -ENOENT;

    for (uint64_t id = 0; volume_next(conn, &id, name);) {
        if (strncmp(name, path->text, path->len) != 0)
            continue;
        const bool is_volume = name[path->len] == '\0';
        if (!is_volume && name[path->len] != '/')
            continue;
        const int found = nfs_export_find(conn, id, &export);
        if (found != 0 && result == 0)
            continue;
        result = found;
        *volume = is_volume || found != 0 ? id : NFS4_ROOT_TREE;
        if (is_volume && found == 0)
            break;
    }
    return result;
}

enum nfs4_status nfs4_root_lookup(struct nfs4_compound *c, nfs4_step_fn *then)
{
    struct nfs_call *call = c->call;
    struct path path;

    if (!path_find(c, &path))
        return NFS4ERR_STALE;
    memcpy(path.text + path.len, c->op.name.base, c->op.name.len);
    path.len += c->op.name.len;
    const int found = path_resolve(call->conn, &path, &call->volume);
    if (found != 0) {
        if (nfs_call_look_again(call))
            return NFS4_PENDING;
        nfs_mount_log_refusal(call, (struct slice){path.text, path.len}, found);
        return found == -ENOENT ? NFS4ERR_NOENT : NFS4ERR_ACCESS;
    }
    path.text[path.len++] = '/';
    nfs4_set_current(c, call->volume,
                     call->volume == NFS4_ROOT_TREE ? directory_number(path.text, path.len)
                                                    : FS_ROOT);
    return then(c);
}

enum nfs4_status nfs4_root_parent(struct nfs4_compound *c, nfs4_step_fn *then)
{
    struct path path;

    if (!path_find(c, &path))
        return NFS4ERR_STALE;
    if (path.len == 0)
        return NFS4ERR_NOENT;
    do
        path.len--;
    while (path.len > 0 && path.text[path.len - 1] != '/');
    nfs4_set_current(c, NFS4_ROOT_TREE, directory_number(path.text, path.len));
    return then(c);
}

struct names_seen {
    uint64_t hashes[META_VOLUMES_MAX];
    size_t count;
};

/* False: it was there already. */
static bool names_add(struct names_seen *seen, struct slice name)
{
    const uint64_t hash = directory_number(name.base, name.len);

    for (size_t i = 0; i < seen->count; i++) {
        if (seen->hashes[i] == hash)
            return false;
    }
    if (seen->count < COUNT_OF(seen->hashes))
        seen->hashes[seen->count++] = hash;
    return true;
}

/* An entry's cookie comes from the first volume that it leads to. */
enum nfs4_status nfs4_root_list(struct nfs4_compound *c, struct xdr_out *list, bool *is_end)
{
    struct names_seen seen = {.count = 0};
    char name[META_NAME_MAX];
    struct path path;

    if (!path_find(c, &path))
        return NFS4ERR_STALE;
    *is_end = true;
    for (uint64_t volume = 0; *is_end && export_next(c->call->conn, &volume, name);) {
        if (strncmp(name, path.text, path.len) != 0)
            continue;
        const char *rest = name + path.len;
        const size_t len = strcspn(rest, "/");
        const struct fs_entry entry = {
            .file =
                rest[len] == '/' ? directory_number(name, path.len + len + 1) : FS_ROOT + volume,
            .cookie = NFS4_DOTS_COOKIE + volume,
            .name = {rest, len},
        };
        const bool is_name = len > 2 || strncmp(rest, "..", len) != 0;
        if (is_name && names_add(&seen, entry.name) && entry.cookie > c->op.offset)
            *is_end = nfs4_put_entry(c, list, &entry);
    }
    return NFS4_OK;
}
