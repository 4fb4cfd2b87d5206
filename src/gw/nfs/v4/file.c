/* The NFSv4 operations on a file's attributes and data. */

#include <errno.h>

#include "gw/nfs/v4/internal.h"

/* ---- Attributes ---- */

enum nfs4_status nfs4_with_access(struct nfs4_compound *c, nfs4_step_fn *then)
{
    if (c->current.has_access)
        return then(c);
    nfs4_request(c, NFS_ACCESS)->access = NFS4_MAY_ALL;
    return nfs4_execute(c, then, NULL);
}

static enum nfs4_status access_put(struct nfs4_compound *c)
{
    const uint32_t may = c->current.access;
    const uint32_t may_xattrs = (may & NFS4_MAY_READ ? NFS4_MAY_READ_XATTR : 0) |
                                (may & NFS4_MAY_MODIFY ? NFS4_MAY_WRITE_XATTR : 0) |
                                NFS4_MAY_LIST_XATTRS;
    const uint32_t known =
        c->op.flags & (c->minor_version < 2 ? NFS4_MAY_ALL : 2 * NFS4_MAY_LIST_XATTRS - 1);

    xdr_put_u32(c->out, known);
    xdr_put_u32(c->out, known & (may | may_xattrs));
    return NFS4_OK;
}

enum nfs4_status nfs4_access(struct nfs4_compound *c)
{
    return nfs4_with_access(c, access_put);
}

static enum nfs4_status with_attrs(struct nfs4_compound *c, nfs4_step_fn *then)
{
    const bool needs_space =
        c->current.volume != NFS4_ROOT_TREE && nfs4_attrs_need_space(&c->op.attrs);

    if (c->current.has_attr && !needs_space)
        return then(c);
    if (needs_space || c->op.code != NFS4_GETATTR || !nfs4_close_ahead(c))
        nfs4_request(c, needs_space ? NFS_FSSTAT : NFS_GETATTR);
    return nfs4_execute(c, then, NULL);
}

static struct nfs4_object current_object(const struct nfs4_compound *c)
{
    static const struct fs_reply no_space;
    const struct nfs4_file *f = &c->current;

    return (struct nfs4_object){
        f->volume, f->file,
        &f->attr,  f->volume == NFS4_ROOT_TREE ? &no_space : &c->call->meta.reply,
        f->handle, c->minor_version};
}

static enum nfs4_status getattr_put(struct nfs4_compound *c)
{
    const struct nfs4_object object = current_object(c);

    nfs4_attrs_put(c->out, &c->op.attrs, &object);
    return NFS4_OK;
}

enum nfs4_status nfs4_getattr(struct nfs4_compound *c)
{
    return with_attrs(c, getattr_put);
}

static enum nfs4_status verify_compare(struct nfs4_compound *c)
{
    const struct nfs4_object object = current_object(c);
    const enum nfs4_status status = nfs4_attrs_compare(&c->op, &object);

    return status == (c->op.code == NFS4_VERIFY ? NFS4ERR_SAME : NFS4ERR_NOT_SAME) ? NFS4_OK
                                                                                   : status;
}

/* NVERIFY, too. */
enum nfs4_status nfs4_verify(struct nfs4_compound *c)
{
    return with_attrs(c, verify_compare);
}

enum nfs4_status nfs4_require_regular(enum fs_type type)
{
    if (type == FS_FILE)
        return NFS4_OK;
    if (type == FS_FOLDER)
        return NFS4ERR_ISDIR;
    return type == FS_LINK ? NFS4ERR_SYMLINK : NFS4ERR_WRONG_TYPE;
}

/* Version 3 has a single error for I/O on anything but a regular file. */
static enum nfs4_status io_fail(struct nfs4_compound *c)
{
    const struct nfs4_file *f = &c->current;

    if (c->status == NFS4ERR_INVAL && f->has_attr && f->attr.type != FS_FILE)
        return nfs4_require_regular(f->attr.type);
    return c->status;
}

static enum nfs4_status io_execute(struct nfs4_compound *c, nfs4_step_fn *then)
{
    const enum nfs4_status status = nfs4_use_stateid(c, &c->call->args.request);

    return status != NFS4_OK ? status : nfs4_execute(c, then, io_fail);
}

static enum nfs4_status setattr_put(struct nfs4_compound *c)
{
    nfs4_bitmap_put(c->out, &c->op.attrs);
    return NFS4_OK;
}

static enum nfs4_status setattr_execute(struct nfs4_compound *c)
{
    struct fs_request *r = nfs4_request(c, NFS_SETATTR);
    const enum nfs4_status status = nfs4_attrs_parse(&c->op, r);

    if (status != NFS4_OK)
        return status;
    return r->set_mask & FS_SET_SIZE ? io_execute(c, setattr_put)
                                     : nfs4_execute(c, setattr_put, NULL);
}

static enum nfs4_status setattr_if_writable(struct nfs4_compound *c)
{
    if (c->call->export.read_only || nfs4_is_in_snapshot(&c->current))
        return NFS4ERR_ROFS;
    return (c->current.access & NFS4_MAY_MODIFY) != 0 ? setattr_execute(c) : NFS4ERR_ACCESS;
}

/* The volume lets a file's owner truncate it whatever its mode, assuming that it is open for writing.
 * Linux leaves it to us to refuse O_RDONLY | O_TRUNC. */
enum nfs4_status nfs4_setattr(struct nfs4_compound *c)
{
    if (nfs4_bitmap_has(&c->op.attrs, FATTR4_SIZE) && !nfs4_may_be_open_for_writing(c))
        return nfs4_with_access(c, setattr_if_writable);
    return setattr_execute(c);
}

/* ---- Data ---- */

static enum nfs4_status readlink_put(struct nfs4_compound *c)
{
    xdr_put_opaque(c->out, c->call->tail.base, c->call->tail.len);
    return NFS4_OK;
}

enum nfs4_status nfs4_readlink(struct nfs4_compound *c)
{
    nfs4_request(c, NFS_READLINK);
    return nfs4_execute(c, readlink_put, NULL);
}

static enum nfs4_status read_put(struct nfs4_compound *c)
{
    xdr_put_u32(c->out, c->result.end);
    xdr_put_u32(c->out, c->result.count);
    nfs4_put_tail(c, c->call->tail);
    return NFS4_OK;
}

enum nfs4_status nfs4_read(struct nfs4_compound *c)
{
    if (!nfs4_claim_buffer(c) || nfs4_tail_max(c) == 0)
        return NFS4ERR_REP_TOO_BIG;
    struct fs_request *r = nfs4_request(c, NFS_READ);
    r->offset = c->op.offset;
    r->len = MIN(c->op.len, nfs4_tail_max(c));
    return io_execute(c, read_put);
}

static enum nfs4_status write_put(struct nfs4_compound *c)
{
    xdr_put_u32(c->out, c->result.count);
    xdr_put_u32(c->out, NFS4_FILE_SYNC);
    xdr_put_u64(c->out, c->result.verifier);
    return NFS4_OK;
}

/* The client had no export when the record began, so its data was dropped. */
static enum nfs4_status write_refuse(struct nfs4_compound *c)
{
    const int found = nfs_export_find(c->call->conn, c->current.volume, &c->call->export);

    if (found == -ENOENT)
        return NFS4ERR_STALE;
    if (found == -EACCES)
        nfs_export_audit_refusal(c->call, c->current.volume, "not_allowed");
    return found == -EACCES ? NFS4ERR_ACCESS : nfs4_disconnect(c);
}

enum nfs4_status nfs4_write(struct nfs4_compound *c)
{
    if (!c->has_data && c->call->refused_by == NULL)
        return write_refuse(c);
    if (c->op.bytes.len > 0) {
        if (!nfs4_claim_buffer(c))
            return NFS4ERR_REP_TOO_BIG;
        memcpy(c->call->buf, c->op.bytes.base, c->op.bytes.len);
    }
    struct fs_request *r = nfs4_request(c, NFS_WRITE);
    r->offset = c->op.offset;
    r->len = c->call->args.data_len = (uint32_t)c->op.len;
    return io_execute(c, write_put);
}

static enum nfs4_status commit_put(struct nfs4_compound *c)
{
    xdr_put_u64(c->out, c->result.verifier);
    return nfs4_require_regular(c->current.attr.type);
}

enum nfs4_status nfs4_commit(struct nfs4_compound *c)
{
    nfs4_request(c, NFS_COMMIT);
    return nfs4_execute(c, commit_put, NULL);
}

/* ---- Holes (RFC 7862) ---- */

static enum nfs4_status seek_put(struct nfs4_compound *c)
{
    const struct fs_reply *reply = c->result.reply;

    xdr_put_u32(c->out, reply->offset >= reply->attr.size);
    xdr_put_u64(c->out, reply->offset);
    return NFS4_OK;
}

enum nfs4_status nfs4_seek(struct nfs4_compound *c)
{
    struct fs_request *r = nfs4_request(c, NFS_GETATTR);

    r->op = FS_SEEK;
    r->offset = c->op.offset;
    r->plus = c->op.flags == NFS4_CONTENT_HOLE;
    return io_execute(c, seek_put);
}

static enum nfs4_status space_fail(struct nfs4_compound *c)
{
    return io_fail(c) != c->status ? NFS4ERR_WRONG_TYPE : c->status;
}

static enum nfs4_status space_execute(struct nfs4_compound *c)
{
    const enum nfs4_status status = nfs4_use_stateid(c, &c->call->args.request);

    return status != NFS4_OK ? status : nfs4_execute(c, nfs4_done, space_fail);
}

enum nfs4_status nfs4_allocate(struct nfs4_compound *c)
{
    if (c->op.len > FS_SIZE_MAX - c->op.offset)
        return NFS4ERR_FBIG;
    struct fs_request *r = nfs4_request(c, NFS_SETATTR);
    r->set_mask = FS_SET_SIZE | FS_SET_ALLOCATED;
    r->offset = c->op.offset;
    r->set.size = c->op.offset + c->op.len;
    return space_execute(c);
}

/* One WRITE, whose range does not depend on the file's size: every copy of it must have the same (X3). */
enum nfs4_status nfs4_deallocate(struct nfs4_compound *c)
{
    struct fs_request *r = nfs4_request(c, NFS_WRITE);

    r->zeroes = true;
    r->offset = c->op.offset;
    r->len = MIN(c->op.len, FS_SIZE_MAX - c->op.offset);
    return space_execute(c);
}
