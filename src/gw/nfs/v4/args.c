/* Decodes the arguments of NFSv4 operations from XDR into struct nfs4_op. */

#include "gw/nfs/v4/proto.h"

enum { HANDLE_MAX = 128, TIME_SIZE = 12, MACHINE_NAME_MAX = 255 };

struct parser {
    struct xdr_in *in;
    struct nfs4_op *op;
    uint32_t minor_version;
    enum nfs4_status status;
};

/* The first reason counts. */
static void refuse_if(struct parser *p, bool condition, enum nfs4_status status)
{
    if (condition && p->status == NFS4_OK)
        p->status = status;
}

/* ---- Parts ---- */

struct nfs4_stateid nfs4_stateid_get(struct xdr_in *in)
{
    struct nfs4_stateid stateid;

    stateid.seqid = xdr_get_u32(in);
    stateid.volume = xdr_get_u32(in);
    stateid.id = xdr_get_u64(in);
    return stateid;
}

void nfs4_stateid_put(struct xdr_out *out, struct nfs4_stateid stateid)
{
    xdr_put_u32(out, stateid.seqid);
    xdr_put_u32(out, stateid.volume);
    xdr_put_u64(out, stateid.id);
}

static struct slice get_text(struct xdr_in *in)
{
    return xdr_get_opaque(in, NFS_CALL_MAX);
}

static struct slice get_array(struct xdr_in *in, size_t item_size)
{
    return xdr_get_fixed(in, xdr_get_u32(in) * item_size);
}

/* Names need not be UTF-8, since those made over version 3 must stay in reach. */
static struct slice get_component(struct parser *p)
{
    const struct slice name = get_text(p->in);

    refuse_if(p, name.len == 0, NFS4ERR_INVAL);
    refuse_if(p, name.len > FS_NAME_MAX, NFS4ERR_NAMETOOLONG);
    refuse_if(p, name.len <= 2 && memcmp(name.base, "..", name.len) == 0, NFS4ERR_BADNAME);
    refuse_if(p, memchr(name.base, '/', name.len) != NULL || memchr(name.base, 0, name.len) != NULL,
              NFS4ERR_BADCHAR);
    return name;
}

static void parse_name(struct parser *p)
{
    p->op->name = get_component(p);
}

static void parse_flags(struct parser *p)
{
    p->op->flags = xdr_get_u32(p->in);
}

static void parse_stateid(struct parser *p)
{
    p->op->stateid = nfs4_stateid_get(p->in);
}

static void parse_client(struct parser *p)
{
    p->op->client = xdr_get_u64(p->in);
}

static void parse_owner(struct parser *p)
{
    parse_client(p);
    p->op->owner = xdr_get_opaque(p->in, NFS4_OPAQUE_MAX);
}

/* Sessions have replaced the sequence numbers of open owners and lock owners. */
static void skip_seqid(struct parser *p)
{
    xdr_get_u32(p->in);
}

static void parse_bitmap(struct parser *p)
{
    struct xdr_in words = xdr_in(get_array(p->in, 4));

    for (int i = 0; i < NFS4_BITMAP_WORDS; i++)
        p->op->attrs.words[i] = xdr_get_u32(&words);
    while (words.at < words.end)
        p->op->attrs.has_more |= xdr_get_u32(&words) != 0;
    nfs4_bitmap_limit(&p->op->attrs, p->minor_version);
}

static void parse_attrs(struct parser *p)
{
    parse_bitmap(p);
    p->op->values = get_text(p->in);
}

/* ---- Files and directories ---- */

static void parse_putfh(struct parser *p)
{
    p->op->bytes = xdr_get_opaque(p->in, HANDLE_MAX);
}

static void parse_getattr(struct parser *p)
{
    parse_bitmap(p);
    refuse_if(p, !nfs4_attrs_are_readable(&p->op->attrs), NFS4ERR_INVAL);
}

static void parse_setattr(struct parser *p)
{
    parse_stateid(p);
    parse_attrs(p);
}

static void parse_range(struct parser *p)
{
    p->op->offset = xdr_get_u64(p->in);
    p->op->len = xdr_get_u32(p->in);
}

static void parse_read(struct parser *p)
{
    parse_stateid(p);
    parse_range(p);
}

static void parse_write(struct parser *p)
{
    parse_stateid(p);
    p->op->offset = xdr_get_u64(p->in);
    refuse_if(p, xdr_get_u32(p->in) > NFS4_FILE_SYNC, NFS4ERR_BADXDR);
    p->op->len = xdr_get_u32(p->in);
    refuse_if(p, p->op->len > NFS_DATA_MAX, NFS4ERR_REQ_TOO_BIG);
}

static void parse_create(struct parser *p)
{
    struct nfs4_op *op = p->op;

    op->type = xdr_get_u32(p->in);
    refuse_if(p, op->type <= FS_FILE || op->type > FS_FIFO, NFS4ERR_BADTYPE);
    if (op->type == FS_LINK)
        op->bytes = get_text(p->in);
    if (op->type == FS_BLOCK || op->type == FS_CHAR) {
        op->major = xdr_get_u32(p->in);
        op->minor = xdr_get_u32(p->in);
    }
    parse_name(p);
    parse_attrs(p);
}

static void parse_rename(struct parser *p)
{
    parse_name(p);
    p->op->to_name = get_component(p);
}

static void parse_readdir(struct parser *p)
{
    struct nfs4_op *op = p->op;

    op->offset = xdr_get_u64(p->in);
    op->verifier = xdr_get_u64(p->in);
    xdr_get_u32(p->in); /* dircount, a hint */
    op->len = xdr_get_u32(p->in);
    parse_getattr(p);
    refuse_if(p, op->offset == 1 || op->offset == 2, NFS4ERR_BAD_COOKIE);
    refuse_if(p, op->offset != 0 && op->verifier != 0, NFS4ERR_NOT_SAME);
}

/* ---- Holes, copies and extended attributes ---- */

static void parse_allocate(struct parser *p)
{
    parse_stateid(p);
    p->op->offset = xdr_get_u64(p->in);
    p->op->len = xdr_get_u64(p->in);
    refuse_if(p, p->op->len == 0, NFS4ERR_INVAL);
    refuse_if(p, p->op->offset >= FS_SIZE_MAX, NFS4ERR_FBIG);
}

static void parse_seek(struct parser *p)
{
    parse_stateid(p);
    p->op->offset = xdr_get_u64(p->in);
    parse_flags(p);
    refuse_if(p, p->op->flags > NFS4_CONTENT_HOLE, NFS4ERR_INVAL);
}

/* Every copy is consecutive and synchronous, which a client that asks for less must accept too. */
static void parse_copy(struct parser *p)
{
    struct nfs4_op *op = p->op;

    op->from_stateid = nfs4_stateid_get(p->in);
    parse_stateid(p);
    op->from_offset = xdr_get_u64(p->in);
    op->offset = xdr_get_u64(p->in);
    op->len = xdr_get_u64(p->in);
    xdr_get_bool(p->in);
    xdr_get_bool(p->in);
    refuse_if(p, xdr_get_u32(p->in) != 0, NFS4ERR_NOTSUPP); /* the source is on other servers */
}

static void parse_key(struct parser *p)
{
    const struct slice name = p->op->name = get_text(p->in);

    refuse_if(p, name.len == 0, NFS4ERR_INVAL);
    refuse_if(p, name.len > FS_NAME_MAX, NFS4ERR_NAMETOOLONG);
    refuse_if(p, memchr(name.base, 0, name.len) != NULL, NFS4ERR_BADCHAR);
}

/* A value that is too long may not be here in full. */
static void parse_setxattr(struct parser *p)
{
    parse_flags(p);
    parse_key(p);
    const uint32_t len = xdr_get_u32(p->in);
    if (len > FS_XATTR_VALUE_MAX)
        p->status = NFS4ERR_XATTR2BIG;
    else
        p->op->bytes = xdr_get_fixed(p->in, len);
    refuse_if(p, p->op->flags > NFS4_XATTR_REPLACE, NFS4ERR_INVAL);
}

/* ---- Opens and locks ---- */

static void parse_share(struct parser *p)
{
    parse_flags(p);
    const uint32_t access = p->op->flags & UINT8_MAX; /* the other bits are about delegations */
    const uint32_t deny = xdr_get_u32(p->in);

    refuse_if(p, access == 0 || access > NFS4_SHARE_BOTH || deny > NFS4_SHARE_BOTH, NFS4ERR_INVAL);
    refuse_if(p, deny != 0, NFS4ERR_NOTSUPP);
}

static void parse_create_mode(struct parser *p)
{
    enum { EXCLUSIVE_WITH_ATTRS = FS_EXCLUSIVE + 1 };
    const uint32_t mode = xdr_get_u32(p->in);

    refuse_if(p, mode > EXCLUSIVE_WITH_ATTRS, NFS4ERR_BADXDR);
    p->op->how = mode < FS_EXCLUSIVE ? (enum fs_create_how)mode : FS_EXCLUSIVE;
    if (p->op->how == FS_EXCLUSIVE)
        p->op->verifier = xdr_get_u64(p->in);
    if (mode != FS_EXCLUSIVE)
        parse_attrs(p);
}

static void parse_open(struct parser *p)
{
    enum { CLAIM_NULL = 0, CLAIM_PREVIOUS = 1, CLAIM_FH = 4 };
    struct nfs4_op *op = p->op;

    skip_seqid(p);
    parse_share(p);
    parse_owner(p);
    op->creates = xdr_get_bool(p->in);
    if (op->creates)
        parse_create_mode(p);
    const uint32_t claim = xdr_get_u32(p->in);
    if (claim == CLAIM_NULL) {
        parse_name(p);
        return;
    }
    op->is_by_handle = true;
    refuse_if(p, claim == CLAIM_PREVIOUS, NFS4ERR_NO_GRACE);
    refuse_if(p, claim != CLAIM_FH, NFS4ERR_NOTSUPP);
    refuse_if(p, op->creates, NFS4ERR_INVAL);
}

static void parse_downgrade(struct parser *p)
{
    parse_stateid(p);
    skip_seqid(p);
    parse_share(p);
}

static void parse_close(struct parser *p)
{
    skip_seqid(p);
    parse_stateid(p);
}

static void parse_lock_type(struct parser *p)
{
    const uint32_t type = xdr_get_u32(p->in);

    refuse_if(p, type < NFS4_READ_LOCK || type > NFS4_WRITE_LOCK_WAIT, NFS4ERR_BADXDR);
    p->op->is_exclusive = type == NFS4_WRITE_LOCK || type == NFS4_WRITE_LOCK_WAIT;
}

static void parse_lock_range(struct parser *p)
{
    struct nfs4_op *op = p->op;

    op->offset = xdr_get_u64(p->in);
    op->len = xdr_get_u64(p->in);
    refuse_if(p, op->len == 0 || (op->len != UINT64_MAX && op->len > UINT64_MAX - op->offset),
              NFS4ERR_INVAL);
}

static void parse_lock(struct parser *p)
{
    parse_lock_type(p);
    refuse_if(p, xdr_get_bool(p->in), NFS4ERR_NO_GRACE); /* a reclaim */
    parse_lock_range(p);
    p->op->is_new_owner = xdr_get_bool(p->in);
    if (p->op->is_new_owner)
        skip_seqid(p);
    parse_stateid(p);
    skip_seqid(p);
    if (p->op->is_new_owner)
        parse_owner(p);
}

static void parse_lockt(struct parser *p)
{
    parse_lock_type(p);
    parse_lock_range(p);
    parse_owner(p);
}

static void parse_locku(struct parser *p)
{
    parse_lock_type(p);
    skip_seqid(p);
    parse_stateid(p);
    parse_lock_range(p);
}

static void parse_stateids(struct parser *p)
{
    p->op->bytes = get_array(p->in, NFS4_STATEID_SIZE);
}

/* ---- Clients and sessions ---- */

static void parse_exchange_id(struct parser *p)
{
    enum { SP4_NONE, SP4_MACH_CRED };

    p->op->verifier = xdr_get_u64(p->in);
    p->op->owner = xdr_get_opaque(p->in, NFS4_OPAQUE_MAX);
    parse_flags(p);
    const uint32_t protection = xdr_get_u32(p->in); /* any needs Kerberos */
    refuse_if(p, protection == SP4_MACH_CRED, NFS4ERR_INVAL);
    refuse_if(p, protection != SP4_NONE, NFS4ERR_ENCR_ALG_UNSUPP);
    if (protection == SP4_NONE &&
        xdr_get_bool(p->in)) { /* the implementation's domain, name and date */
        get_text(p->in);
        get_text(p->in);
        xdr_get_fixed(p->in, TIME_SIZE);
    }
}

static void get_channel(struct xdr_in *in, struct nfs4_channel *out)
{
    xdr_get_u32(in); /* header padding */
    out->request_max = xdr_get_u32(in);
    out->reply_max = xdr_get_u32(in);
    out->cached_max = xdr_get_u32(in);
    out->ops_max = xdr_get_u32(in);
    out->slots = xdr_get_u32(in);
    if (xdr_get_bool(in)) /* for RDMA */
        xdr_get_u32(in);
}

/* The program and credentials for callbacks, which we never make. */
static void skip_callback(struct parser *p)
{
    enum { AUTH_NONE = 0, AUTH_SYS = 1, RPCSEC_GSS = 6 };
    struct xdr_in *in = p->in;

    xdr_get_u32(in);
    for (uint32_t left = xdr_get_u32(in); left > 0 && !in->is_bad; left--) {
        const uint32_t flavor = xdr_get_u32(in);
        if (flavor == AUTH_SYS) {
            xdr_get_u32(in);
            xdr_get_opaque(in, MACHINE_NAME_MAX);
            xdr_get_u64(in);
            get_array(in, 4);
        } else if (flavor == RPCSEC_GSS) {
            xdr_get_u32(in);
            get_text(in);
            get_text(in);
        } else if (flavor != AUTH_NONE) {
            in->is_bad = true;
        }
    }
}

static void parse_create_session(struct parser *p)
{
    parse_client(p);
    p->op->sequence = xdr_get_u32(p->in);
    parse_flags(p);
    get_channel(p->in, &p->op->fore);
    get_channel(p->in, &p->op->back);
    skip_callback(p);
}

static void parse_session(struct parser *p)
{
    p->op->bytes = xdr_get_fixed(p->in, NFS4_SESSION_SIZE);
}

static void parse_bind(struct parser *p)
{
    parse_session(p);
    parse_flags(p);
    xdr_get_bool(p->in); /* RDMA */
}

static void parse_sequence(struct parser *p)
{
    parse_session(p);
    p->op->sequence = xdr_get_u32(p->in);
    p->op->slot = xdr_get_u32(p->in);
    xdr_get_u32(p->in); /* the highest slot in use */
    p->op->wants_cache = xdr_get_bool(p->in);
}

/* ---- Any operation ---- */

static void parse_nothing(struct parser *p)
{
    (void)p;
}

static void (*const parsers[NFS4_OPCODES])(struct parser *p) = {
    [NFS4_ACCESS] = parse_flags,
    [NFS4_CLOSE] = parse_close,
    [NFS4_COMMIT] = parse_range,
    [NFS4_CREATE] = parse_create,
    [NFS4_GETATTR] = parse_getattr,
    [NFS4_GETFH] = parse_nothing,
    [NFS4_LINK] = parse_name,
    [NFS4_LOCK] = parse_lock,
    [NFS4_LOCKT] = parse_lockt,
    [NFS4_LOCKU] = parse_locku,
    [NFS4_LOOKUP] = parse_name,
    [NFS4_LOOKUPP] = parse_nothing,
    [NFS4_NVERIFY] = parse_attrs,
    [NFS4_OPEN] = parse_open,
    [NFS4_OPEN_DOWNGRADE] = parse_downgrade,
    [NFS4_PUTFH] = parse_putfh,
    [NFS4_PUTPUBFH] = parse_nothing,
    [NFS4_PUTROOTFH] = parse_nothing,
    [NFS4_READ] = parse_read,
    [NFS4_READDIR] = parse_readdir,
    [NFS4_READLINK] = parse_nothing,
    [NFS4_REMOVE] = parse_name,
    [NFS4_RENAME] = parse_rename,
    [NFS4_RESTOREFH] = parse_nothing,
    [NFS4_SAVEFH] = parse_nothing,
    [NFS4_SECINFO] = parse_name,
    [NFS4_SETATTR] = parse_setattr,
    [NFS4_VERIFY] = parse_attrs,
    [NFS4_WRITE] = parse_write,
    [NFS4_BACKCHANNEL_CTL] = skip_callback,
    [NFS4_BIND_CONN_TO_SESSION] = parse_bind,
    [NFS4_EXCHANGE_ID] = parse_exchange_id,
    [NFS4_CREATE_SESSION] = parse_create_session,
    [NFS4_DESTROY_SESSION] = parse_session,
    [NFS4_FREE_STATEID] = parse_stateid,
    [NFS4_SECINFO_NO_NAME] = parse_flags,
    [NFS4_SEQUENCE] = parse_sequence,
    [NFS4_TEST_STATEID] = parse_stateids,
    [NFS4_DESTROY_CLIENTID] = parse_client,
    [NFS4_RECLAIM_COMPLETE] = parse_flags,
    [NFS4_ALLOCATE] = parse_allocate,
    [NFS4_COPY] = parse_copy,
    [NFS4_DEALLOCATE] = parse_allocate,
    [NFS4_SEEK] = parse_seek,
    [NFS4_GETXATTR] = parse_key,
    [NFS4_SETXATTR] = parse_setxattr,
    [NFS4_LISTXATTRS] = parse_range,
    [NFS4_REMOVEXATTR] = parse_key,
};

enum nfs4_status nfs4_op_parse(struct xdr_in *in, uint32_t minor_version, struct nfs4_op *out)
{
    struct parser p = {in, out, minor_version, NFS4_OK};
    const uint32_t end = minor_version < 2 ? NFS4_ALLOCATE : NFS4_OPCODES;

    *out = (struct nfs4_op){.code = xdr_get_u32(in)};
    if (out->code < NFS4_ACCESS || out->code >= end) {
        out->code = NFS4_ILLEGAL;
        p.status = NFS4ERR_OP_ILLEGAL;
    } else if (parsers[out->code] == NULL) {
        p.status = NFS4ERR_NOTSUPP;
    } else {
        parsers[out->code](&p);
    }
    return in->is_bad ? NFS4ERR_BADXDR : p.status;
}
