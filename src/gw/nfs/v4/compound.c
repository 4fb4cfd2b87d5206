/*
 * Executes an NFSv4 COMPOUND, from its RPC record to its reply. Its operations run in order until
 * one fails.
 *
 * Arguments and results are kept in struct nfs4_compound. call.buf holds only file data or a
 * listing, at the same offset as for version 3, so the data of a usual READ or WRITE is never
 * copied.
 */

#include "base/crc32c.h"
#include "base/mutant.h"
#include "gw/nfs/v4/internal.h"

enum {
    RESULT_HEADER = 8,  /* opcode and status */
    REPLY_RESERVE = 12, /* always left for the result of an operation that fails */
    MARK_SIZE = 4,
};
static_assert((int)NFS4_REPLY_SIZE <= (int)NFS_BACKEND_SIZE, "results fit behind a READ's data");

enum {
    SESSIONLESS = 1, /* may come alone, without SEQUENCE */
    ON_FILE = 2,     /* needs a current file handle */
    ON_SAVED = 4,
    CHANGES = 8, /* its reply is recorded by the volume's owner */
    WRITES = 16, /* it changes a file too, but has no recorded reply (X3) */
};

static const struct operation {
    nfs4_step_fn *run;
    unsigned flags;
} operations[NFS4_OPCODES] = {
    [NFS4_ACCESS] = {nfs4_access, ON_FILE},
    [NFS4_CLOSE] = {nfs4_close, ON_FILE},
    [NFS4_COMMIT] = {nfs4_commit, ON_FILE},
    [NFS4_CREATE] = {nfs4_make, ON_FILE | CHANGES},
    [NFS4_GETATTR] = {nfs4_getattr, ON_FILE},
    [NFS4_GETFH] = {nfs4_getfh, ON_FILE},
    [NFS4_LINK] = {nfs4_link, ON_FILE | ON_SAVED | CHANGES},
    [NFS4_LOCK] = {nfs4_lock, ON_FILE | CHANGES},
    [NFS4_LOCKT] = {nfs4_lockt, ON_FILE},
    [NFS4_LOCKU] = {nfs4_locku, ON_FILE | CHANGES},
    [NFS4_LOOKUP] = {nfs4_lookup, ON_FILE},
    [NFS4_LOOKUPP] = {nfs4_lookupp, ON_FILE},
    [NFS4_NVERIFY] = {nfs4_verify, ON_FILE},
    [NFS4_OPEN] = {nfs4_open, ON_FILE},
    [NFS4_OPEN_DOWNGRADE] = {nfs4_open_downgrade, ON_FILE},
    [NFS4_PUTFH] = {nfs4_putfh, 0},
    [NFS4_PUTPUBFH] = {nfs4_putrootfh, 0},
    [NFS4_PUTROOTFH] = {nfs4_putrootfh, 0},
    [NFS4_READ] = {nfs4_read, ON_FILE},
    [NFS4_READDIR] = {nfs4_readdir, ON_FILE},
    [NFS4_READLINK] = {nfs4_readlink, ON_FILE},
    [NFS4_REMOVE] = {nfs4_remove, ON_FILE | CHANGES},
    [NFS4_RENAME] = {nfs4_rename, ON_FILE | ON_SAVED | CHANGES},
    [NFS4_RESTOREFH] = {nfs4_restorefh, ON_SAVED},
    [NFS4_SAVEFH] = {nfs4_savefh, ON_FILE},
    [NFS4_SECINFO] = {nfs4_secinfo, ON_FILE},
    [NFS4_SETATTR] = {nfs4_setattr, ON_FILE | CHANGES},
    [NFS4_VERIFY] = {nfs4_verify, ON_FILE},
    [NFS4_WRITE] = {nfs4_write, ON_FILE | WRITES},
    [NFS4_BACKCHANNEL_CTL] = {nfs4_done, 0},
    [NFS4_BIND_CONN_TO_SESSION] = {nfs4_bind_conn, SESSIONLESS},
    [NFS4_EXCHANGE_ID] = {nfs4_exchange_id, SESSIONLESS},
    [NFS4_CREATE_SESSION] = {nfs4_create_session, SESSIONLESS},
    [NFS4_DESTROY_SESSION] = {nfs4_destroy_session, SESSIONLESS},
    [NFS4_FREE_STATEID] = {nfs4_free_stateid, CHANGES},
    [NFS4_SECINFO_NO_NAME] = {nfs4_secinfo_no_name, ON_FILE},
    [NFS4_SEQUENCE] = {nfs4_sequence, 0},
    [NFS4_TEST_STATEID] = {nfs4_test_stateid, 0},
    [NFS4_DESTROY_CLIENTID] = {nfs4_destroy_clientid, SESSIONLESS},
    [NFS4_RECLAIM_COMPLETE] = {nfs4_reclaim_complete, 0},
    [NFS4_ALLOCATE] = {nfs4_allocate, ON_FILE | CHANGES},
    [NFS4_COPY] = {nfs4_copy, ON_FILE | ON_SAVED | WRITES},
    [NFS4_DEALLOCATE] = {nfs4_deallocate, ON_FILE | WRITES},
    [NFS4_SEEK] = {nfs4_seek, ON_FILE},
    [NFS4_GETXATTR] = {nfs4_getxattr, ON_FILE},
    [NFS4_SETXATTR] = {nfs4_setxattr, ON_FILE | CHANGES},
    [NFS4_LISTXATTRS] = {nfs4_listxattrs, ON_FILE},
    [NFS4_REMOVEXATTR] = {nfs4_removexattr, ON_FILE | CHANGES},
};

uint32_t nfs4_buffer_size(const struct nfs_call *call)
{
    return call->size == GW_BUFFER_LARGE ? NFS_DATA_MAX : NFS_CALL_MAX;
}

/* ---- The current file ---- */

void nfs4_set_current(struct nfs4_compound *c, uint64_t volume, uint64_t file)
{
    c->current = (struct nfs4_file){.volume = volume, .file = file, .stateid = NFS4_NO_STATEID};
    nfs_handle_put(c->v4->server, volume, file, c->current.handle);
    if (volume == NFS4_ROOT_TREE)
        nfs4_root_describe(c, &c->current);
}

/* Replies bring attributes, so the GETATTR that follows most operations costs no request. */
static void file_learn(struct nfs4_file *f, const struct nfs_call *call)
{
    const struct fs_reply *reply = &call->meta.reply;
    const struct fs_attr *const attrs[] = {reply->has_attr ? &reply->attr : NULL,
                                           reply->wcc[0].has_after ? &reply->wcc[0].after : NULL,
                                           reply->wcc[1].has_after ? &reply->wcc[1].after : NULL};

    if (f->volume != call->volume)
        return;
    if (nfs_changes((enum nfs_procedure)call->rpc.procedure))
        f->has_attr = f->has_access = false;
    for (size_t i = 0; i < COUNT_OF(attrs); i++) {
        if (attrs[i] != NULL && attrs[i]->file == f->file) {
            f->attr = *attrs[i];
            f->has_attr = true;
        }
    }
    if (call->rpc.procedure == NFS_ACCESS && reply->has_attr && call->file == f->file) {
        f->access = reply->access;
        f->has_access = true;
    }
}

enum nfs4_status nfs4_enter_result(struct nfs4_compound *c)
{
    nfs4_set_current(c, c->call->volume, c->call->meta.reply.attr.file);
    file_learn(&c->current, c->call);
    return NFS4_OK;
}

/* ---- Asking the volume ---- */

uint64_t nfs4_operation_id(const struct nfs4_compound *c)
{
    const uint64_t session = RULE(identity_by_session) ? c->session : c->call->conn->client_id;

    return session ^ mix64((uint64_t)c->sequence << 32 | c->slot << 16 | c->part << 8 | c->index);
}

struct fs_request *nfs4_request(struct nfs4_compound *c, enum nfs_procedure procedure)
{
    nfs_call_reuse(c->call, procedure);
    c->call->args.handle = (struct slice){c->current.handle, NFS_HANDLE_SIZE};
    return &c->call->args.request;
}

/* What leads up to a change is recorded with it, so that a retry takes the same path (X2). */
static bool request_is_recorded(const struct nfs4_compound *c)
{
    const enum nfs_procedure procedure = (enum nfs_procedure)c->call->rpc.procedure;

    if (c->op.code == NFS4_COPY)
        return procedure != NFS_READ && procedure != NFS_WRITE &&
               !nfs4_is_in_snapshot(c->call->args.request.op == FS_SEEK ? &c->saved : &c->current);
    if (c->call->args.request.op == FS_OPEN) /* a new owner has to hear of it again */
        return false;
    if (procedure == NFS_LOOKUP || procedure == NFS_GETATTR || procedure == NFS_ACCESS)
        return c->index < c->last_change && !nfs4_is_in_snapshot(&c->current);
    return (operations[c->op.code].flags & CHANGES) != 0 || c->op.creates;
}

enum nfs4_status nfs4_execute(struct nfs4_compound *c, nfs4_step_fn *on_success,
                              nfs4_step_fn *on_failure)
{
    struct nfs_call *call = c->call;

    if (get_u64(call->args.handle.base) == NFS4_ROOT_TREE)
        return nfs_changes((enum nfs_procedure)call->rpc.procedure) ? NFS4ERR_ROFS : NFS4ERR_ISDIR;
    if (request_is_recorded(c)) {
        /* A slot's replies stay together in the owner's index. */
        call->caller = c->session ^ ((uint64_t)c->part << 24 | c->slot << 16 | c->index << 8 |
                                     call->args.request.op);
        call->identity = (uint64_t)c->sequence << 32 | c->checksum | 1;
    }
    c->on_success = on_success;
    c->on_failure = on_failure;
    return NFS4_EXECUTE;
}

enum nfs4_status nfs4_done(struct nfs4_compound *c)
{
    (void)c;
    return NFS4_OK;
}

enum nfs4_status nfs4_disconnect(struct nfs4_compound *c)
{
    c->call->conn->must_end = true;
    return NFS4_PENDING;
}

static enum nfs4_status status_of(const struct nfs4_compound *c, enum nfs_error error)
{
    if (error == NFS_NOTDIR && c->current.has_attr && c->current.attr.type == FS_LINK)
        return NFS4ERR_SYMLINK;
    return (enum nfs4_status)error;
}

/* ---- The reply ---- */

static void reply_patch(struct nfs4_compound *c, size_t at, uint32_t value)
{
    struct xdr_out word = xdr_out(c->reply + at, sizeof(value));

    xdr_put_u32(&word, value);
}

static size_t reply_len(const struct nfs4_compound *c)
{
    return c->out->len - MARK_SIZE + c->tail_len;
}

bool nfs4_claim_buffer(struct nfs4_compound *c)
{
    uint8_t *gap = c->reply + c->tail_at;

    if (c->tail_len > c->out->size - c->out->len)
        return false;
    memmove(gap + c->tail_len, gap, c->out->len - c->tail_at);
    memcpy(gap, c->call->buf, c->tail_len);
    c->out->len += c->tail_len;
    c->result_at += c->tail_len;
    c->tail_len = 0;
    return true;
}

uint32_t nfs4_tail_max(const struct nfs4_compound *c)
{
    const size_t used = reply_len(c) + 8; /* the words before the tail */
    const uint32_t left = c->reply_max > used ? (uint32_t)(c->reply_max - used) & ~3U : 0;

    return MIN(left, nfs4_buffer_size(c->call));
}

void nfs4_put_tail(struct nfs4_compound *c, struct slice data)
{
    check(c->tail_len == 0 && data.len <= nfs4_buffer_size(c->call));

    c->tail_at = c->out->len;
    c->tail_len = xdr_padded(data.len);
    if (data.len > 0 && data.base != c->call->buf)
        memmove(c->call->buf, data.base, data.len);
    memset(c->call->buf + data.len, 0, c->tail_len - data.len);
}

static void compound_answer(struct nfs4_compound *c, enum nfs4_status status)
{
    struct nfs_call *call = c->call;

    reply_patch(c, c->status_at, status);
    reply_patch(c, c->count_at, c->index);
    call->tail = (struct slice){call->buf, c->tail_len};
    if (c->tail_len > 0) {
        memcpy(call->buf + c->tail_len, c->reply + c->tail_at, c->out->len - c->tail_at);
        call->tail.len += c->out->len - c->tail_at;
        c->out->len = c->tail_at;
    }
    c->v4->server->status.compounds_total++;
    nfs_call_answer(call);
}

/* ---- One operation after the other ---- */

/* A WRITE's data becomes op.bytes, unless it is in call.buf already. */
static enum nfs4_status op_parse(const struct nfs4_compound *c, struct xdr_in *in,
                                 struct nfs4_op *op)
{
    const enum nfs4_status status = nfs4_op_parse(in, c->minor_version, op);

    if (status != NFS4_OK || op->code != NFS4_WRITE || in->at == c->args + c->data_at)
        return status;
    op->bytes = xdr_get_fixed(in, op->len);
    return in->is_bad ? NFS4ERR_BADXDR : NFS4_OK;
}

static enum nfs4_status op_check_place(const struct nfs4_compound *c)
{
    const unsigned flags = operations[c->op.code].flags;

    if (c->op.code == NFS4_SEQUENCE)
        return c->index == 0 ? NFS4_OK : NFS4ERR_SEQUENCE_POS;
    if (c->index == 0 && (flags & SESSIONLESS) == 0)
        return NFS4ERR_OP_NOT_IN_SESSION;
    if (c->index == 0 && c->ops_count > 1)
        return NFS4ERR_NOT_ONLY_OP;
    if (((flags & ON_FILE) != 0 && c->current.file == 0) ||
        ((flags & ON_SAVED) != 0 && c->saved.file == 0))
        return NFS4ERR_NOFILEHANDLE;
    return NFS4_OK;
}

/* RFC 8881, 16.2.3.1.2 */
static void stateid_resolve(struct nfs4_stateid *stateid, const struct nfs4_file *f)
{
    if (stateid->seqid == 1 && stateid->volume == 0 && stateid->id == 0)
        *stateid = f->stateid;
}

static enum nfs4_status op_begin(struct nfs4_compound *c)
{
    const enum nfs4_status parsed = op_parse(c, &c->in, &c->op);

    c->part = 0;
    c->result_at = c->out->len;
    xdr_put_u32(c->out, c->op.code);
    xdr_put_u32(c->out, NFS4_OK);
    if (c->op.code == NFS4_ILLEGAL)
        return parsed;
    const enum nfs4_status placed = op_check_place(c);
    if (placed != NFS4_OK || parsed != NFS4_OK)
        return placed != NFS4_OK ? placed : parsed;
    stateid_resolve(&c->op.stateid, &c->current);
    stateid_resolve(&c->op.from_stateid, &c->saved);
    return operations[c->op.code].run(c);
}

static enum nfs4_status op_end(struct nfs4_compound *c, enum nfs4_status status)
{
    if (c->out->is_full || c->out->size - c->out->len < REPLY_RESERVE ||
        reply_len(c) > c->reply_max)
        status = NFS4ERR_REP_TOO_BIG;
    else if (reply_len(c) > c->cached_max)
        status = NFS4ERR_REP_TOO_BIG_TO_CACHE;
    c->index++;
    reply_patch(c, c->result_at + 4, status);
    if (status == NFS4_OK || status == NFS4ERR_DENIED)
        return status;
    c->out->len = c->result_at + RESULT_HEADER;
    c->out->is_full = false;
    if (c->tail_at > c->result_at)
        c->tail_len = 0;
    if (c->op.code == NFS4_SETATTR)
        xdr_put_u32(c->out, 0); /* no attribute was set */
    return status;
}

void nfs4_continue(struct nfs4_compound *c, enum nfs4_status status)
{
    while (status != NFS4_EXECUTE && status != NFS4_PENDING) {
        status = op_end(c, status);
        if (status != NFS4_OK || c->index == c->ops_count) {
            compound_answer(c, status);
            return;
        }
        status = op_begin(c);
    }
    if (status == NFS4_EXECUTE)
        nfs_call_execute(c->call);
}

void nfs4_compound_resume(struct nfs_call *call, const struct nfs_result *result)
{
    struct nfs4_compound *c = call->compound;

    if (result == NULL) {
        nfs4_continue(c, operations[c->op.code].run(c));
        return;
    }
    nfs_write_release(call);
    file_learn(&c->current, call);
    file_learn(&c->saved, call);
    c->result = *result;
    c->status = status_of(c, result->error);
    nfs4_step_fn *next = c->status == NFS4_OK ? c->on_success : c->on_failure;
    nfs4_continue(c, next != NULL ? next(c) : c->status);
}

/* ---- The record ---- */

void nfs4_head_parse(struct xdr_in args, struct nfs4_head *out)
{
    static const enum nfs_procedure procedures[NFS4_OPCODES] = {[NFS4_READ] = NFS_READ,
                                                                [NFS4_WRITE] = NFS_WRITE,
                                                                [NFS4_READDIR] = NFS_READDIR,
                                                                [NFS4_COPY] = NFS_READ};
    const uint8_t *start = args.at;
    struct nfs4_op op;

    *out = (struct nfs4_head){.procedure = NFS_NULL};
    xdr_get_opaque(&args, NFS4_OPAQUE_MAX);
    const uint32_t minor_version = xdr_get_u32(&args);
    for (uint32_t left = xdr_get_u32(&args);
         left > 0 && nfs4_op_parse(&args, minor_version, &op) == NFS4_OK; left--) {
        if (op.code == NFS4_PUTFH && op.bytes.len == NFS_HANDLE_SIZE &&
            get_u64(op.bytes.base) != NFS4_ROOT_TREE)
            out->handle = op.bytes;
        if (procedures[op.code] == NFS_NULL)
            continue;
        out->procedure = procedures[op.code];
        out->offset = op.offset;
        out->len = (uint32_t)op.len;
        if (op.code == NFS4_COPY && (op.len == 0 || op.len > NFS_DATA_MAX)) /* 0: to the end */
            out->len = NFS_DATA_MAX;
        out->data_at = op.code == NFS4_WRITE ? (uint32_t)(args.at - start) : 0;
        return;
    }
}

void nfs4_compound_start(struct nfs_call *call, const struct nfs4_head *head)
{
    struct nfs4 *v4 = call->conn->server->v4;
    struct nfs4_compound *c = pool_get(&v4->compounds);
    const struct xdr_in *in = &call->rpc.args;

    check(c != NULL); /* there are as many as calls */
    memset(c, 0, offsetof(struct nfs4_compound, args));
    c->v4 = v4;
    c->call = call;
    c->out = &call->reply;
    c->reply_max = c->cached_max = NFS4_RECORD_MAX;
    c->request_len = (uint32_t)(in->at - call->conn->head) + head->data_at;
    c->data_at = head->data_at;
    c->data_len = head->data_at != 0 ? (uint32_t)xdr_padded(head->len) : 0;
    c->has_data = c->data_len <= nfs4_buffer_size(call);
    memcpy(c->args, in->at, c->data_at);
    c->client_name_len = MIN(call->rpc.host.len, sizeof(c->client_name));
    memcpy(c->client_name, call->rpc.host.base, c->client_name_len);
    call->compound = c;
    call->reply = xdr_out(c->reply, sizeof(c->reply));
    if (!c->has_data)
        return; /* the client may not write, or not now: the rest of its record is dropped */
    call->filled = (uint32_t)(in->end - in->at) - c->data_at;
    call->need = c->data_len + NFS_CALL_MAX - c->data_at + 1; /* the last byte is one too many */
    memcpy(call->buf, in->at + c->data_at, call->filled);
}

struct nfs4_compound *nfs4_add_helper(const struct nfs4_compound *c)
{
    struct nfs_call *call = nfs_call_add_helper(c->call);

    if (call == NULL)
        return NULL;
    struct nfs4_compound *helper = pool_get(&c->v4->compounds);
    check(helper != NULL);
    memcpy(helper, c, offsetof(struct nfs4_compound, args));
    helper->call = call;
    helper->out = NULL;
    call->compound = helper;
    return helper;
}

/* Joins the arguments before and after a WRITE's data. False: the record ends within the data. */
static bool compound_gather(struct nfs4_compound *c)
{
    const struct nfs_call *call = c->call;
    uint32_t len = 0;

    if (c->has_data) {
        if (call->filled < c->data_len)
            return false;
        len = MIN(call->filled, call->need - 1) - c->data_len;
        memcpy(c->args + c->data_at, call->buf + c->data_len, len);
        c->request_len = call->filled < call->need ? c->request_len + call->filled : UINT32_MAX;
    }
    c->in = xdr_in((struct slice){c->args, c->data_at + len});
    return true;
}

/* The checksum leaves out SEQUENCE, whose hints may differ in a retry. */
static void compound_survey(struct nfs4_compound *c)
{
    struct xdr_in in = c->in;
    struct nfs4_op op;
    enum nfs4_status status = NFS4_OK;

    for (uint32_t i = 0; i < c->ops_count && (status = op_parse(c, &in, &op)) == NFS4_OK; i++) {
        if (i == 0)
            c->checksum = crc32c(c->call->rpc.cred.uid, in.at, (size_t)(in.end - in.at));
        if ((operations[op.code].flags & (CHANGES | WRITES)) != 0 || op.creates)
            c->last_change = i;
    }
    /* The session allows such a request, so it is for SETXATTR to refuse, and not for SEQUENCE. */
    if (status == NFS4ERR_XATTR2BIG && c->request_len == UINT32_MAX)
        c->request_len = NFS_CALL_MAX;
}

/* Clients try the highest version first, so only 4.0 ends a mount. */
static void compound_refuse_version(struct nfs4_compound *c)
{
    compound_answer(c, NFS4ERR_MINOR_VERS_MISMATCH);
    if (c->minor_version == 0)
        nfs_mount_log_old_version(c->call);
}

void nfs4_compound_run(struct nfs_call *call)
{
    struct nfs4_compound *c = call->compound;

    if (!compound_gather(c)) {
        nfs_call_answer_garbage(call);
        return;
    }
    const struct slice tag = xdr_get_opaque(&c->in, NFS4_OPAQUE_MAX);
    c->minor_version = xdr_get_u32(&c->in);
    c->ops_count = xdr_get_u32(&c->in);
    if (c->in.is_bad) {
        nfs_call_answer_garbage(call);
        return;
    }
    onc_reply_begin(c->out, call->rpc.xid);
    c->status_at = c->out->len;
    xdr_put_u32(c->out, 0);
    xdr_put_opaque(c->out, tag.base, tag.len);
    c->count_at = c->out->len;
    xdr_put_u32(c->out, 0);
    if (c->minor_version != 1 && c->minor_version != 2) {
        compound_refuse_version(c);
    } else if (c->ops_count == 0) {
        compound_answer(c, NFS4_OK);
    } else {
        compound_survey(c);
        nfs4_continue(c, op_begin(c));
    }
}

bool nfs4_compound_may_delay(const struct nfs_call *call)
{
    return call->compound->last_change == 0 || call->compound->is_new;
}

void nfs4_compound_free(struct nfs_call *call)
{
    pool_put(&call->compound->v4->compounds, call->compound);
}
