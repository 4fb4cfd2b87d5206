/* Extended attributes (RFC 8276). Linux sends only those named user.*, without that prefix. */

#include "gw/nfs/v4/internal.h"

enum { LIST_FIXED_SIZE = 16 }; /* a listing's cookie, count and end */

/* Version 3 has no such procedures, so they count as those for other attributes. */
static struct fs_request *xattr_request(struct nfs4_compound *c, enum nfs_procedure procedure,
                                        enum fs_op op)
{
    struct fs_request *r = nfs4_request(c, procedure);

    r->op = op;
    r->name = c->op.name;
    return r;
}

static enum nfs4_status value_put(struct nfs4_compound *c)
{
    xdr_put_opaque(c->out, c->result.reply->text.base, c->result.reply->text.len);
    return NFS4_OK;
}

enum nfs4_status nfs4_getxattr(struct nfs4_compound *c)
{
    if (c->current.volume == NFS4_ROOT_TREE)
        return NFS4ERR_NOXATTR;
    xattr_request(c, NFS_GETATTR, FS_XATTR_GET);
    return nfs4_execute(c, value_put, NULL);
}

static enum nfs4_status change_put(struct nfs4_compound *c)
{
    nfs4_put_change(c, &c->result.reply->wcc[0]);
    return NFS4_OK;
}

enum nfs4_status nfs4_setxattr(struct nfs4_compound *c)
{
    struct fs_request *r = xattr_request(c, NFS_SETATTR, FS_XATTR_SET);

    r->text = c->op.bytes;
    r->how = c->op.flags == NFS4_XATTR_CREATE ? FS_GUARDED : FS_UNCHECKED;
    r->plus = c->op.flags == NFS4_XATTR_REPLACE;
    return nfs4_execute(c, change_put, NULL);
}

enum nfs4_status nfs4_removexattr(struct nfs4_compound *c)
{
    xattr_request(c, NFS_SETATTR, FS_XATTR_REMOVE);
    return nfs4_execute(c, change_put, NULL);
}

static enum nfs4_status list_put_reply(struct nfs4_compound *c, const struct fs_reply *reply)
{
    struct slice name;
    uint32_t count = 0;

    for (size_t at = 0; fs_xattr_next(reply->text, &at, &name);)
        count++;
    xdr_put_u64(c->out, reply->offset);
    xdr_put_u32(c->out, count);
    for (size_t at = 0; fs_xattr_next(reply->text, &at, &name);)
        xdr_put_opaque(c->out, name.base, name.len);
    xdr_put_u32(c->out, reply->end);
    return NFS4_OK;
}

static enum nfs4_status list_put(struct nfs4_compound *c)
{
    return list_put_reply(c, c->result.reply);
}

enum nfs4_status nfs4_listxattrs(struct nfs4_compound *c)
{
    if (c->op.len < LIST_FIXED_SIZE)
        return NFS4ERR_TOOSMALL;
    if (c->current.volume == NFS4_ROOT_TREE)
        return list_put_reply(c, &(struct fs_reply){.end = true});
    struct fs_request *r = xattr_request(c, NFS_GETATTR, FS_XATTR_LIST);
    r->cookie = c->op.offset;
    r->count = (uint32_t)c->op.len - LIST_FIXED_SIZE;
    return nfs4_execute(c, list_put, NULL);
}
