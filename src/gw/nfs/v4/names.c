/* The NFSv4.1 operations on file handles, names and directories. */

#include "gw/nfs/v4/internal.h"

/* ---- File handles ---- */

enum nfs4_status nfs4_putfh(struct nfs4_compound *c)
{
    const uint8_t *handle = c->op.bytes.base;

    if (c->op.bytes.len != NFS_HANDLE_SIZE)
        return NFS4ERR_BADHANDLE;
    nfs4_set_current(c, get_u64(handle), get_u64(handle + 8));
    return gnutls_memcmp(c->current.handle, handle, NFS_HANDLE_SIZE) == 0 ? NFS4_OK
                                                                          : NFS4ERR_BADHANDLE;
}

enum nfs4_status nfs4_putrootfh(struct nfs4_compound *c)
{
    nfs4_set_current(c, NFS4_ROOT_TREE, FS_ROOT);
    return NFS4_OK;
}

enum nfs4_status nfs4_getfh(struct nfs4_compound *c)
{
    xdr_put_opaque(c->out, c->current.handle, NFS_HANDLE_SIZE);
    return NFS4_OK;
}

enum nfs4_status nfs4_savefh(struct nfs4_compound *c)
{
    c->saved = c->current;
    return NFS4_OK;
}

enum nfs4_status nfs4_restorefh(struct nfs4_compound *c)
{
    c->current = c->saved;
    return NFS4_OK;
}

/* ---- Finding names ---- */

static enum nfs4_status find(struct nfs4_compound *c, struct slice name, nfs4_step_fn *then)
{
    nfs4_request(c, NFS_LOOKUP)->name = name;
    return nfs4_execute(c, then, NULL);
}

static bool parent_is_in_root_tree(const struct nfs4_compound *c)
{
    return c->current.volume == NFS4_ROOT_TREE || c->current.file == FS_ROOT;
}

enum nfs4_status nfs4_lookup(struct nfs4_compound *c)
{
    if (c->current.volume == NFS4_ROOT_TREE)
        return nfs4_root_lookup(c, nfs4_done);
    return find(c, c->op.name, nfs4_enter_result);
}

enum nfs4_status nfs4_lookupp(struct nfs4_compound *c)
{
    if (parent_is_in_root_tree(c))
        return nfs4_root_parent(c, nfs4_done);
    return find(c, (struct slice){"..", 2}, nfs4_enter_result);
}

static enum nfs4_status secinfo_put(struct nfs4_compound *c)
{
    enum { AUTH_NONE = 0, AUTH_SYS = 1 };

    xdr_put_u32(c->out, 2);
    xdr_put_u32(c->out, AUTH_SYS);
    xdr_put_u32(c->out, AUTH_NONE);
    c->current.file = 0; /* SECINFO consumes the handle */
    return NFS4_OK;
}

enum nfs4_status nfs4_secinfo(struct nfs4_compound *c)
{
    if (c->current.volume == NFS4_ROOT_TREE)
        return nfs4_root_lookup(c, secinfo_put);
    return find(c, c->op.name, secinfo_put);
}

enum nfs4_status nfs4_secinfo_no_name(struct nfs4_compound *c)
{
    enum { OF_CURRENT, OF_PARENT };

    if (c->op.flags != OF_PARENT)
        return c->op.flags == OF_CURRENT ? secinfo_put(c) : NFS4ERR_INVAL;
    if (parent_is_in_root_tree(c))
        return nfs4_root_parent(c, secinfo_put);
    return find(c, (struct slice){"..", 2}, secinfo_put);
}

/* ---- Changing names ---- */

void nfs4_put_change(struct nfs4_compound *c, const struct fs_wcc *directory)
{
    xdr_put_u32(c->out, directory->has_before); /* atomic: both are from one transaction */
    xdr_put_u64(c->out, (uint64_t)directory->ctime_ns);
    xdr_put_u64(c->out, (uint64_t)directory->after.ctime_ns);
}

static enum nfs4_status make_put(struct nfs4_compound *c)
{
    nfs4_put_change(c, &c->result.reply->wcc[0]);
    nfs4_bitmap_put(c->out, &c->op.attrs);
    return nfs4_enter_result(c);
}

/* CREATE, which makes everything but regular files. */
enum nfs4_status nfs4_make(struct nfs4_compound *c)
{
    const struct nfs4_op *op = &c->op;
    struct fs_request *r = nfs4_request(c, op->type == FS_FOLDER ? NFS_MKDIR
                                           : op->type == FS_LINK ? NFS_SYMLINK
                                                                 : NFS_MKNOD);

    r->name = op->name;
    r->text = op->bytes;
    r->set =
        (struct fs_attr){.type = (enum fs_type)op->type, .major = op->major, .minor = op->minor};
    const enum nfs4_status status = nfs4_attrs_parse(op, r);
    return status != NFS4_OK ? status : nfs4_execute(c, make_put, NULL);
}

static enum nfs4_status remove_put(struct nfs4_compound *c)
{
    nfs4_put_change(c, &c->result.reply->wcc[0]);
    return NFS4_OK;
}

static enum nfs4_status remove_directory(struct nfs4_compound *c)
{
    if (c->status != NFS4ERR_ISDIR)
        return c->status;
    nfs4_request(c, NFS_RMDIR)->name = c->op.name;
    return nfs4_execute(c, remove_put, NULL);
}

enum nfs4_status nfs4_remove(struct nfs4_compound *c)
{
    nfs4_request(c, NFS_REMOVE)->name = c->op.name;
    return nfs4_execute(c, remove_put, remove_directory);
}

/* From the saved file or directory to the current directory. */
static struct fs_request *request_between(struct nfs4_compound *c, enum nfs_procedure procedure)
{
    struct fs_request *r = nfs4_request(c, procedure);

    c->call->args.to_handle = c->call->args.handle;
    c->call->args.handle.base = c->saved.handle;
    return r;
}

static enum nfs4_status link_put(struct nfs4_compound *c)
{
    nfs4_put_change(c, &c->result.reply->wcc[1]);
    return NFS4_OK;
}

enum nfs4_status nfs4_link(struct nfs4_compound *c)
{
    request_between(c, NFS_LINK)->to_name = c->op.name;
    return nfs4_execute(c, link_put, NULL);
}

static enum nfs4_status rename_put(struct nfs4_compound *c)
{
    nfs4_put_change(c, &c->result.reply->wcc[0]);
    nfs4_put_change(c, &c->result.reply->wcc[1]);
    return NFS4_OK;
}

enum nfs4_status nfs4_rename(struct nfs4_compound *c)
{
    struct fs_request *r = request_between(c, NFS_RENAME);

    r->name = c->op.name;
    r->to_name = c->op.to_name;
    return nfs4_execute(c, rename_put, NULL);
}

/* ---- READDIR ---- */

enum {
    VERIFIER_SIZE = 8,
    LIST_END_SIZE = 8,
    ASKED_MIN = 1024, /* bytes in which version 3 fits any one entry */
};

bool nfs4_put_entry(struct nfs4_compound *c, struct xdr_out *list, const struct fs_entry *entry)
{
    uint8_t handle[NFS_HANDLE_SIZE];
    const struct nfs4_object object = {
        c->current.volume, entry->file, entry->has_attr ? &entry->attr : NULL, NULL, handle,
        c->minor_version};
    struct xdr_out longer = *list;

    if (entry->has_attr && nfs4_bitmap_has(&c->op.attrs, FATTR4_FILEHANDLE))
        nfs_handle_put(c->v4->server, object.volume, object.file, handle);
    xdr_put_u32(&longer, true);
    xdr_put_u64(&longer, entry->cookie);
    xdr_put_opaque(&longer, entry->name.base, entry->name.len);
    nfs4_attrs_put(&longer, &c->op.attrs, &object);
    if (longer.is_full || longer.size - longer.len < LIST_END_SIZE)
        return false;
    *list = longer;
    return true;
}

static struct xdr_out list_begin(const struct nfs4_compound *c)
{
    const uint64_t asked = MIN(c->op.len - VERIFIER_SIZE, (uint64_t)NFS_DIR_MAX);

    return xdr_out(c->call->buf, MIN(asked, nfs4_tail_max(c)));
}

static enum nfs4_status list_end(struct nfs4_compound *c, struct xdr_out *list, bool is_end)
{
    const bool is_stuck = list->len == 0 && !is_end;

    nfs_entries_end(list, is_end);
    if (is_stuck || list->is_full)
        return NFS4ERR_TOOSMALL;
    xdr_put_u64(c->out, 0); /* the verifier: cookies never expire */
    nfs4_put_tail(c, (struct slice){list->base, list->len});
    return NFS4_OK;
}

static enum nfs4_status readdir_put(struct nfs4_compound *c)
{
    struct xdr_out list = list_begin(c);
    struct fs_entry entry;
    size_t at = 0;
    bool fits = true;

    while (fits && fs_entry_next(c->result.reply->entries, &at, &entry))
        fits = nfs4_put_entry(c, &list, &entry);
    return list_end(c, &list, fits && c->result.reply->end);
}

enum nfs4_status nfs4_readdir(struct nfs4_compound *c)
{
    if (c->op.len < VERIFIER_SIZE + LIST_END_SIZE)
        return NFS4ERR_TOOSMALL;
    if (!nfs4_claim_buffer(c))
        return NFS4ERR_REP_TOO_BIG;
    struct xdr_out list = list_begin(c);
    if (c->current.volume == NFS4_ROOT_TREE) {
        bool is_end = false;
        const enum nfs4_status status = nfs4_root_list(c, &list, &is_end);
        return status != NFS4_OK ? status : list_end(c, &list, is_end);
    }
    const bool plus = nfs4_attrs_need_file(&c->op.attrs);
    struct fs_request *r = nfs4_request(c, plus ? NFS_READDIRPLUS : NFS_READDIR);
    r->plus = plus;
    r->cookie = c->op.offset != 0 ? c->op.offset : NFS4_DOTS_COOKIE;
    r->count = (uint32_t)MAX(list.size, (size_t)ASKED_MIN);
    return nfs4_execute(c, readdir_put, NULL);
}
