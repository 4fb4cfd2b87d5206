#include "gw/nfs/proto.h"

#include <errno.h>

#include "base/check.h"

#define NS_PER_SECOND 1000000000

enum {
    HANDLE_MAX = 64,
    ACCESS_BITS = 0x3f,

    /* FSINFO: hard and symbolic links, one answer to PATHCONF for all files, times can be set. */
    PROPERTIES = 1 | 2 | 8 | 16,
};

/* What a reply says beside its result: of what the call named first (wcc[0]) and second (wcc[1]).
 */
enum attributes { ATTR_NONE, ATTR_AFTER, ATTR_WCC, ATTR_WCC_TWICE, ATTR_LINK };

/* What is asked of the volume's owner, first or only. */
static const struct {
    enum fs_op op;
    enum attributes failed; /* what a refusal has beside its status */
    bool changes;
} procedures[NFS_PROCEDURES] = {
    [NFS_GETATTR] = {FS_GETATTR, ATTR_NONE, false},
    [NFS_SETATTR] = {FS_SETATTR, ATTR_WCC, true},
    [NFS_LOOKUP] = {FS_LOOKUP, ATTR_AFTER, false},
    [NFS_ACCESS] = {FS_ACCESS, ATTR_AFTER, false},
    [NFS_READLINK] = {FS_READLINK, ATTR_AFTER, false},
    [NFS_READ] = {FS_READ_CHECK, ATTR_AFTER, false},
    [NFS_WRITE] = {FS_WRITE_CHECK, ATTR_WCC, true},
    [NFS_CREATE] = {FS_CREATE, ATTR_WCC, true},
    [NFS_MKDIR] = {FS_MKDIR, ATTR_WCC, true},
    [NFS_SYMLINK] = {FS_SYMLINK, ATTR_WCC, true},
    [NFS_MKNOD] = {FS_MKNOD, ATTR_WCC, true},
    [NFS_REMOVE] = {FS_REMOVE, ATTR_WCC, true},
    [NFS_RMDIR] = {FS_RMDIR, ATTR_WCC, true},
    [NFS_RENAME] = {FS_RENAME, ATTR_WCC_TWICE, true},
    [NFS_LINK] = {FS_LINK_TO, ATTR_LINK, true},
    [NFS_READDIR] = {FS_READDIR, ATTR_AFTER, false},
    [NFS_READDIRPLUS] = {FS_READDIR, ATTR_AFTER, false},
    [NFS_FSSTAT] = {FS_STATFS, ATTR_AFTER, false},
    [NFS_FSINFO] = {FS_GETATTR, ATTR_AFTER, false},
    [NFS_PATHCONF] = {FS_GETATTR, ATTR_AFTER, false},
    [NFS_COMMIT] = {FS_GETATTR, ATTR_WCC, false},
};

bool nfs_changes(enum nfs_procedure procedure)
{
    return procedures[procedure].changes;
}

enum nfs_error nfs_error_of(int error)
{
    static const struct {
        int error;
        enum nfs_error nfs;
    } table[] = {
        {0, NFS_OK},
        {-EPERM, NFS_PERM},
        {-ENOENT, NFS_NOENT},
        {-EIO, NFS_IO},
        {-ENXIO, NFS_NXIO},
        {-EACCES, NFS_ACCES},
        {-EEXIST, NFS_EXIST},
        {-EXDEV, NFS_XDEV},
        {-ENODEV, NFS_NODEV},
        {-ENOTDIR, NFS_NOTDIR},
        {-EISDIR, NFS_ISDIR},
        {-EINVAL, NFS_INVAL},
        {-EFBIG, NFS_FBIG},
        {-ENOSPC, NFS_NOSPC},
        {-EROFS, NFS_ROFS},
        {-EMLINK, NFS_MLINK},
        {-ENAMETOOLONG, NFS_NAMETOOLONG},
        {-ENOTEMPTY, NFS_NOTEMPTY},
        {-EDQUOT, NFS_DQUOT},
        {-ESTALE, NFS_STALE},
        {-EOPNOTSUPP, NFS_NOTSUPP},
        {FS_NOT_SYNC, NFS_NOT_SYNC},
        {FS_BAD_COOKIE, NFS_BAD_COOKIE},
        {FS_TOO_SMALL, NFS_TOOSMALL},
        {FS_REVOKED, NFS_BAD_STATEID},
        {FS_NO_XATTR, NFS_NOXATTR},
        {FS_XATTR_TOO_BIG, NFS_XATTR2BIG},
    };

    for (size_t i = 0; i < COUNT_OF(table); i++) {
        if (table[i].error == error)
            return table[i].nfs;
    }
    return NFS_SERVERFAULT;
}

/* ---- Arguments ---- */

static struct slice get_handle(struct xdr_in *in)
{
    return xdr_get_opaque(in, HANDLE_MAX);
}

/* What is too long for a name is refused by the volume, not garbage. */
static struct slice get_text(struct xdr_in *in)
{
    return xdr_get_opaque(in, NFS_CALL_MAX);
}

/* A value that decodes but is out of range gets the procedure's own error, not GARBAGE_ARGS. */
static void require(struct nfs_args *a, bool is_valid)
{
    if (!is_valid)
        a->error = NFS_INVAL;
}

static int64_t get_time(struct xdr_in *in, struct nfs_args *a)
{
    uint32_t seconds = xdr_get_u32(in);
    uint32_t ns = xdr_get_u32(in);

    require(a, ns < NS_PER_SECOND);
    return (int64_t)seconds * NS_PER_SECOND + ns;
}

/* 0: leave it; 1: now, by the server's clock; 2: this time. */
static void get_set_time(struct xdr_in *in, struct nfs_args *a, uint32_t at, uint32_t now,
                         int64_t *out)
{
    uint32_t how = xdr_get_u32(in);

    require(a, how <= 2);
    if (how == 1)
        a->request.set_mask |= now;
    if (how == 2) {
        a->request.set_mask |= at;
        *out = get_time(in, a);
    }
}

static void get_set(struct xdr_in *in, struct nfs_args *a)
{
    struct fs_request *r = &a->request;

    if (xdr_get_bool(in)) {
        r->set_mask |= FS_SET_MODE;
        r->set.mode = xdr_get_u32(in) & 07777;
    }
    if (xdr_get_bool(in)) {
        r->set_mask |= FS_SET_UID;
        r->set.uid = xdr_get_u32(in);
    }
    if (xdr_get_bool(in)) {
        r->set_mask |= FS_SET_GID;
        r->set.gid = xdr_get_u32(in);
    }
    if (xdr_get_bool(in)) {
        r->set_mask |= FS_SET_SIZE;
        r->set.size = xdr_get_u64(in);
    }
    get_set_time(in, a, FS_SET_ATIME, FS_SET_ATIME_NOW, &r->set.atime_ns);
    get_set_time(in, a, FS_SET_MTIME, FS_SET_MTIME_NOW, &r->set.mtime_ns);
}

static void get_create(struct xdr_in *in, struct nfs_args *a)
{
    struct fs_request *r = &a->request;
    uint32_t how = xdr_get_u32(in);

    in->is_bad |= how > FS_EXCLUSIVE;
    r->how = (enum fs_create_how)how;
    if (how != FS_EXCLUSIVE) {
        get_set(in, a);
        return;
    }
    struct slice verifier = xdr_get_fixed(in, sizeof(r->verifier));
    memcpy(r->verifier, verifier.base, verifier.len);
}

static void get_mknod(struct xdr_in *in, struct nfs_args *a)
{
    struct fs_request *r = &a->request;
    uint32_t type = xdr_get_u32(in);

    r->set.type = (enum fs_type)type;
    if (type < FS_BLOCK || type == FS_LINK || type > FS_FIFO) {
        a->error = NFS_BADTYPE;
        return;
    }
    get_set(in, a);
    if (type == FS_BLOCK || type == FS_CHAR) {
        r->set.major = xdr_get_u32(in);
        r->set.minor = xdr_get_u32(in);
    }
}

static void get_readdir(struct xdr_in *in, struct nfs_args *a, bool plus)
{
    struct fs_request *r = &a->request;

    r->plus = plus;
    r->cookie = xdr_get_u64(in);
    struct slice verifier = xdr_get_fixed(in, 8);
    memcpy(a->cookie_verifier, verifier.base, verifier.len);
    a->names_max = plus ? xdr_get_u32(in) : UINT32_MAX;
    r->count = xdr_get_u32(in);
}

static void get_write(struct xdr_in *in, struct nfs_args *a)
{
    a->request.offset = xdr_get_u64(in);
    a->request.len = xdr_get_u32(in);
    require(a, xdr_get_u32(in) <= 2); /* how stable: all that we answer is */
    a->data_len = xdr_get_u32(in);
    require(a, a->data_len == a->request.len && a->data_len <= NFS_DATA_MAX);
    if (a->error != NFS_OK)
        a->request.len = a->data_len = 0; /* its data are skipped */
}

/* What follows the first handle and, where there is one, the name in that folder. */
static void get_rest(enum nfs_procedure procedure, struct xdr_in *in, struct nfs_args *a)
{
    struct fs_request *r = &a->request;

    switch (procedure) {
    case NFS_SETATTR:
        get_set(in, a);
        r->has_guard = xdr_get_bool(in);
        r->guard_ctime_ns = r->has_guard ? get_time(in, a) : 0;
        break;
    case NFS_ACCESS:
        r->access = xdr_get_u32(in) & ACCESS_BITS;
        break;
    case NFS_READ:
    case NFS_COMMIT:
        r->offset = xdr_get_u64(in);
        r->len = xdr_get_u32(in);
        break;
    case NFS_WRITE:
        get_write(in, a);
        break;
    case NFS_CREATE:
        get_create(in, a);
        break;
    case NFS_MKDIR:
        get_set(in, a);
        break;
    case NFS_SYMLINK:
        get_set(in, a);
        r->text = get_text(in);
        break;
    case NFS_MKNOD:
        get_mknod(in, a);
        break;
    case NFS_RENAME:
    case NFS_LINK:
        a->to_handle = get_handle(in);
        r->to_name = get_text(in);
        break;
    case NFS_READDIR:
    case NFS_READDIRPLUS:
        get_readdir(in, a, procedure == NFS_READDIRPLUS);
        break;
    case NFS_NULL:
    case NFS_GETATTR:
    case NFS_LOOKUP:
    case NFS_READLINK:
    case NFS_REMOVE:
    case NFS_RMDIR:
    case NFS_FSSTAT:
    case NFS_FSINFO:
    case NFS_PATHCONF:
    case NFS_PROCEDURES:
        break;
    }
}

static bool has_name(enum nfs_procedure procedure)
{
    return procedure == NFS_LOOKUP || (procedure >= NFS_CREATE && procedure <= NFS_RENAME);
}

void nfs_args_init(enum nfs_procedure procedure, struct nfs_args *out)
{
    memset(out, 0, sizeof(*out));
    out->request.op = procedures[procedure].op;
}

bool nfs_args_parse(enum nfs_procedure procedure, struct xdr_in *in, struct nfs_args *out)
{
    check(procedure > NFS_NULL && procedure < NFS_PROCEDURES);

    nfs_args_init(procedure, out);
    out->handle = get_handle(in);
    if (has_name(procedure))
        out->request.name = get_text(in);
    get_rest(procedure, in, out);
    return !in->is_bad;
}

/* ---- Results ---- */

static void put_time(struct xdr_out *out, int64_t ns)
{
    int64_t seconds = ns / NS_PER_SECOND, rest = ns % NS_PER_SECOND;

    if (rest < 0) {
        seconds--;
        rest += NS_PER_SECOND;
    }
    xdr_put_u32(out, (uint32_t)seconds);
    xdr_put_u32(out, (uint32_t)rest);
}

static void put_attr(struct xdr_out *out, const struct fs_attr *a, uint64_t volume)
{
    xdr_put_u32(out, a->type);
    xdr_put_u32(out, a->mode);
    xdr_put_u32(out, a->links);
    xdr_put_u32(out, a->uid);
    xdr_put_u32(out, a->gid);
    xdr_put_u64(out, a->size);
    xdr_put_u64(out, a->used);
    xdr_put_u32(out, a->major);
    xdr_put_u32(out, a->minor);
    xdr_put_u64(out, volume);
    xdr_put_u64(out, a->file);
    put_time(out, a->atime_ns);
    put_time(out, a->mtime_ns);
    put_time(out, a->ctime_ns);
}

static void put_attr_if(struct xdr_out *out, bool has, const struct fs_attr *a, uint64_t volume)
{
    xdr_put_u32(out, has);
    if (has)
        put_attr(out, a, volume);
}

static void put_wcc(struct xdr_out *out, const struct fs_wcc *w, uint64_t volume)
{
    xdr_put_u32(out, w->has_before);
    if (w->has_before) {
        xdr_put_u64(out, w->size);
        put_time(out, w->mtime_ns);
        put_time(out, w->ctime_ns);
    }
    put_attr_if(out, w->has_after, &w->after, volume);
}

static void put_attributes(struct xdr_out *out, const struct nfs_result *r, enum attributes which)
{
    const struct fs_reply *p = r->reply;

    switch (which) {
    case ATTR_NONE:
        break;
    case ATTR_AFTER:
        put_attr_if(out, p->wcc[0].has_after, &p->wcc[0].after, r->volume);
        break;
    case ATTR_WCC:
        put_wcc(out, &p->wcc[0], r->volume);
        break;
    case ATTR_WCC_TWICE:
        put_wcc(out, &p->wcc[0], r->volume);
        put_wcc(out, &p->wcc[1], r->volume);
        break;
    case ATTR_LINK:
        put_attr_if(out, p->wcc[0].has_after, &p->wcc[0].after, r->volume);
        put_wcc(out, &p->wcc[1], r->volume);
        break;
    }
}

static void put_created(struct xdr_out *out, const struct nfs_result *r)
{
    xdr_put_u32(out, 1);
    xdr_put_opaque(out, r->handle, NFS_HANDLE_SIZE);
    put_attr_if(out, r->reply->has_attr, &r->reply->attr, r->volume);
    put_attributes(out, r, ATTR_WCC);
}

static void put_fsstat(struct xdr_out *out, const struct fs_reply *p)
{
    xdr_put_u64(out, p->bytes_total);
    xdr_put_u64(out, p->bytes_free);
    xdr_put_u64(out, p->bytes_free);
    xdr_put_u64(out, p->files_total);
    xdr_put_u64(out, p->files_free);
    xdr_put_u64(out, p->files_free);
    xdr_put_u32(out, 0); /* seconds for which this holds: who knows */
}

static void put_fsinfo(struct xdr_out *out)
{
    for (uint32_t i = 0; i < 2; i++) { /* READ, WRITE: at most, preferred, best a multiple of */
        xdr_put_u32(out, NFS_DATA_MAX);
        xdr_put_u32(out, NFS_DATA_MAX);
        xdr_put_u32(out, 4096);
    }
    xdr_put_u32(out, NFS_DIR_MAX);
    xdr_put_u64(out, FS_SIZE_MAX);
    xdr_put_u32(out, 0); /* times are exact to 1 ns */
    xdr_put_u32(out, 1);
    xdr_put_u32(out, PROPERTIES);
}

static void put_pathconf(struct xdr_out *out)
{
    xdr_put_u32(out, FS_LINKS_MAX);
    xdr_put_u32(out, FS_NAME_MAX);
    xdr_put_u32(out, true);  /* longer names are refused, not cut */
    xdr_put_u32(out, true);  /* only root gives files away */
    xdr_put_u32(out, false); /* case does not matter */
    xdr_put_u32(out, true);  /* case is kept */
}

static void put_done(struct xdr_out *out, const struct nfs_result *r)
{
    switch (r->procedure) {
    case NFS_GETATTR:
        put_attr(out, &r->reply->attr, r->volume);
        break;
    case NFS_LOOKUP:
        xdr_put_opaque(out, r->handle, NFS_HANDLE_SIZE);
        put_attr_if(out, r->reply->has_attr, &r->reply->attr, r->volume);
        put_attributes(out, r, ATTR_AFTER);
        break;
    case NFS_CREATE:
    case NFS_MKDIR:
    case NFS_SYMLINK:
    case NFS_MKNOD:
        put_created(out, r);
        break;
    case NFS_ACCESS:
        put_attributes(out, r, ATTR_AFTER);
        xdr_put_u32(out, r->reply->access);
        break;
    case NFS_READLINK:
        put_attributes(out, r, ATTR_AFTER);
        xdr_put_u32(out, (uint32_t)r->tail_len);
        break;
    case NFS_READ:
        put_attributes(out, r, ATTR_AFTER);
        xdr_put_u32(out, r->count);
        xdr_put_u32(out, r->end);
        xdr_put_u32(out, r->count);
        break;
    case NFS_WRITE:
        put_attributes(out, r, ATTR_WCC);
        xdr_put_u32(out, r->count);
        xdr_put_u32(out, 2); /* FILE_SYNC: what is answered is durable */
        xdr_put_u64(out, r->verifier);
        break;
    case NFS_COMMIT:
        put_attributes(out, r, ATTR_WCC);
        xdr_put_u64(out, r->verifier);
        break;
    case NFS_READDIR:
    case NFS_READDIRPLUS:
        put_attributes(out, r, ATTR_AFTER);
        xdr_put_u64(out, 0); /* cookies are good for ever */
        break;
    case NFS_FSSTAT:
        put_attributes(out, r, ATTR_AFTER);
        put_fsstat(out, r->reply);
        break;
    case NFS_FSINFO:
        put_attributes(out, r, ATTR_AFTER);
        put_fsinfo(out);
        break;
    case NFS_PATHCONF:
        put_attributes(out, r, ATTR_AFTER);
        put_pathconf(out);
        break;
    case NFS_SETATTR:
    case NFS_REMOVE:
    case NFS_RMDIR:
    case NFS_RENAME:
    case NFS_LINK:
        put_attributes(out, r, procedures[r->procedure].failed);
        break;
    case NFS_NULL:
    case NFS_PROCEDURES:
        never("a result of no procedure");
    }
}

void nfs_result_put(struct xdr_out *out, const struct nfs_result *r)
{
    xdr_put_u32(out, r->error);
    if (r->error == NFS_OK)
        put_done(out, r);
    else
        put_attributes(out, r, procedures[r->procedure].failed);
}

void nfs_entry_put(struct xdr_out *out, const struct fs_entry *entry, uint64_t volume, bool plus,
                   const uint8_t *handle)
{
    xdr_put_u32(out, 1);
    xdr_put_u64(out, entry->file);
    xdr_put_opaque(out, entry->name.base, entry->name.len);
    xdr_put_u64(out, entry->cookie);
    if (!plus)
        return;
    put_attr_if(out, entry->has_attr, &entry->attr, volume);
    xdr_put_u32(out, handle != NULL);
    if (handle != NULL)
        xdr_put_opaque(out, handle, NFS_HANDLE_SIZE);
}

void nfs_entries_end(struct xdr_out *out, bool is_last)
{
    xdr_put_u32(out, 0);
    xdr_put_u32(out, is_last);
}
