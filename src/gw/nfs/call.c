#include <errno.h>

#include "base/crc32c.h"
#include "gw/nfs/internal.h"
#include "gw/nfs/nlm/nlm.h"
#include "gw/nfs/v4/v4.h"
#include "net/wire_osd.h"

/*
 * One call, from its first bytes to its reply; the states are in internal.h.
 *
 * READ asks for the size first and reads then: the other way round, a file that grows meanwhile
 * would show zeros where there are data. If it finds zeros it asks again: was the file cut? WRITE
 * is in write.c.
 *
 * Identity. What changes names or attributes is asked under (address and port of the client, xid,
 * sum of the arguments): a client that lost its connection comes from the same port with the same
 * xid, and gets the recorded reply; xids that return after a restart have other arguments. A WRITE
 * that is sent again is done again: its reports are not kept, or they would soon take the place of
 * all other replies.
 *
 * A COMPOUND of version 4.1 passes through here once for each procedure that it needs, under an
 * identity of its own (v4/v4.h).
 */

/* ---- Answering ---- */

void nfs_call_answer(struct nfs_call *call)
{
    struct nfs_conn *c = call->conn;

    check(call->state != NFS_CALL_ANSWERED);
    nfs_write_release(call);
    call->state = NFS_CALL_ANSWERED;
    onc_reply_end(&call->reply, xdr_padded(call->tail.len));
    list_push(&c->replies, &call->reply_link);
}

void nfs_call_answer_garbage(struct nfs_call *call)
{
    onc_reply_garbage(&call->reply, call->rpc.xid);
    nfs_call_answer(call);
}

static struct metric_times *call_times(enum nfs_procedure procedure, struct nfs_status *st)
{
    if (procedure == NFS_READ)
        return &st->read_times;
    if (procedure == NFS_WRITE)
        return &st->write_times;
    return nfs_changes(procedure) ? &st->change_times : &st->look_times;
}

static void call_count(struct nfs_call *call, enum nfs_error error)
{
    struct nfs_server *s = call->conn->server;
    const uint64_t now = loop_now(s->loop);
    enum nfs_procedure procedure = (enum nfs_procedure)call->rpc.procedure;

    s->status.calls_total[procedure]++;
    if (error != NFS_OK)
        s->status.errors_total[procedure]++;
    else
        metric_time(call_times(procedure, &s->status), now - call->timed_ns);
    call->timed_ns = now;
}

static void call_answer_nfs(struct nfs_call *call, struct nfs_result *r)
{
    struct fs_reply *reply = &call->meta.reply;

    r->procedure = (enum nfs_procedure)call->rpc.procedure;
    r->reply = reply;
    r->volume = call->volume;
    r->verifier = call->meta.owner_epoch;
    r->tail_len = call->tail.len;
    call_count(call, r->error);
    if (call->compound != NULL) {
        nfs4_compound_resume(call, r);
        return;
    }
    onc_reply_begin(&call->reply, call->rpc.xid);
    nfs_result_put(&call->reply, r);
    nfs_call_answer(call);
}

/* Without room, but removed files still take some: it comes back, and the client waits for it. */
void nfs_call_refuse(struct nfs_call *call, enum nfs_error error)
{
    if (error == NFS_NOSPC && call->meta.reply.bytes_free > 0)
        error = NFS_JUKEBOX;
    call_answer_nfs(call, &(struct nfs_result){.error = error});
}

/* Entries as they are sent, in the first part of the buffer; at least one, or the owner said that
 * none fits. */
static void call_answer_readdir(struct nfs_call *call)
{
    struct nfs_server *s = call->conn->server;
    const struct fs_reply *reply = &call->meta.reply;
    struct xdr_out list = xdr_out(call->buf, NFS_LIST_SIZE);
    uint8_t handle[NFS_HANDLE_SIZE];
    struct fs_entry entry;
    uint64_t names = 0;
    size_t at = 0;
    bool is_cut = false;

    while (!is_cut && fs_entry_next(reply->entries, &at, &entry)) {
        names += 24 + xdr_padded(entry.name.len);
        is_cut = list.len > 0 && names > call->args.names_max;
        if (is_cut)
            break;
        if (entry.has_attr)
            nfs_handle_put(s, call->volume, entry.file, handle);
        nfs_entry_put(&list, &entry, call->volume, call->args.request.plus,
                      entry.has_attr ? handle : NULL);
    }
    nfs_entries_end(&list, reply->end && !is_cut);
    check(!list.is_full);
    call->tail = (struct slice){list.base, list.len};
    call_answer_nfs(call, &(struct nfs_result){.error = NFS_OK});
}

static void call_answer_read(struct nfs_call *call)
{
    const uint64_t size = call->meta.reply.wcc[0].after.size;

    call->tail = (struct slice){call->buf, call->count};
    call->conn->server->status.read_bytes_total += call->count;
    call_answer_nfs(call,
                    &(struct nfs_result){.count = call->count,
                                         .end = call->args.request.offset + call->count >= size});
}

static void call_answer_done(struct nfs_call *call)
{
    const struct fs_reply *reply = &call->meta.reply;
    struct nfs_result r = {.count = call->args.data_len};
    uint8_t handle[NFS_HANDLE_SIZE];

    if (call->rpc.procedure == NFS_READLINK)
        call->tail = reply->text;
    if (call->rpc.procedure == NFS_ACCESS && call->export.read_only)
        call->meta.reply.access &= 1 | 2 | 32; /* READ, LOOKUP, EXECUTE */
    if (reply->has_attr && call->compound == NULL) {
        nfs_handle_put(call->conn->server, call->volume, reply->attr.file, handle);
        r.handle = handle;
    }
    call_answer_nfs(call, &r);
}

void nfs_call_answer_written(struct nfs_call *call)
{
    call->conn->server->status.written_bytes_total += call->args.data_len;
    call_answer_done(call);
}

/* ---- The backend ---- */

void nfs_call_await(struct nfs_call *call, enum nfs_call_state state)
{
    call->state = state;
    call->is_lent = true;
    call->conn->ops_count++;
}

void nfs_call_finished(struct nfs_call *call)
{
    struct nfs_conn *c = call->conn;

    list_push(&c->finished, &call->finished_link);
    loop_wake(c->server->loop, &c->task);
}

void nfs_call_drop(struct nfs_call *call)
{
    nfs_call_await(call, NFS_CALL_DROPPED);
    nfs_call_finished(call);
}

static void call_on_meta(struct nfs_meta *m)
{
    nfs_call_finished(container_of(m, struct nfs_call, meta));
}

static void call_on_io(struct volume_io *io)
{
    struct nfs_call *call = container_of(io, struct nfs_call, io);

    nfs_call_finished(call);
}

static void call_on_look(struct loop_timer *timer)
{
    nfs_call_finished(container_of(timer, struct nfs_call, look));
}

bool nfs_call_look_again(struct nfs_call *call)
{
    struct loop *l = call->conn->server->loop;
    uint64_t now = loop_now(l);

    if (now >= call->started_ns + NFS_LOOK_MS_MAX * NS_PER_MS)
        return false;
    nfs_call_await(call, NFS_CALL_LOOKING);
    loop_timer_start(l, &call->look, now + NFS_LOOK_MS * NS_PER_MS);
    return true;
}

void nfs_call_ask(struct nfs_call *call, enum nfs_call_state state)
{
    struct nfs_server *s = call->conn->server;

    nfs_call_await(call, state);
    call->meta.done = call_on_meta;
    s->backend->ask(s->backend, &call->meta);
}

static void call_ask_first(struct nfs_call *call)
{
    struct nfs_meta *m = &call->meta;

    m->request.op = call->args.request.op;
    m->client_id = call->caller;
    m->call_id = call->identity;
    m->changes = call->identity != 0;
    m->repeats = false;
    nfs_call_ask(call, NFS_CALL_ASKING);
}

/* What is cut off becomes zeros, one object after the other and always up to the end of a block: a
 * READ that is under way must not show zeros that the file never had. */
static bool call_may_show_a_cut(const struct nfs_call *call)
{
    uint32_t end = WIRE_BLOCK - (uint32_t)(call->args.request.offset % WIRE_BLOCK);

    while (end < call->count && call->buf[end - 1] != 0)
        end += WIRE_BLOCK;
    return call->buf[(end < call->count ? end : call->count) - 1] == 0;
}

void nfs_call_move(struct nfs_call *call, enum client_op_kind kind, uint64_t len)
{
    struct nfs_server *s = call->conn->server;

    call->io.volume = call->volume;
    call->io.file = call->file;
    call->io.offset = call->args.request.offset;
    call->io.len = len;
    call->io.buf = call->buf;
    call->io.kind = kind;
    call->io.done = call_on_io;
    nfs_call_await(call, NFS_CALL_MOVING);
    s->backend->submit(s->backend, &call->io);
}

/* ---- Steps ---- */

/* What has changed meanwhile is asked anew, but not for ever: then the client sends it again. */
static void call_again(struct nfs_call *call)
{
    if (++call->tries == NFS_TRIES_MAX)
        call->conn->must_end = true;
    else
        call_ask_first(call);
}

static void call_read(struct nfs_call *call)
{
    const struct fs_request *r = &call->args.request;
    const uint64_t size = call->meta.reply.wcc[0].after.size;
    uint64_t len = r->offset < size ? size - r->offset : 0;

    if (len > r->len)
        len = r->len;
    if (len > NFS_DATA_MAX)
        len = NFS_DATA_MAX;
    call->count = (uint32_t)len;
    call->cuts = call->meta.reply.cuts;
    if (len == 0) {
        call_answer_read(call);
    } else if (call->meta.reply.text.len >= size) { /* an inline file */
        memcpy(call->buf, (const uint8_t *)call->meta.reply.text.base + r->offset, len);
        call_answer_read(call);
    } else {
        nfs_call_move(call, CLIENT_READ, call->count);
    }
}

/* Was the file cut while its bytes were read? */
static void call_take_second_look(struct nfs_call *call)
{
    const struct fs_reply *reply = &call->meta.reply;

    if (reply->status != 0)
        nfs_call_refuse(call, nfs_error_of(reply->status));
    else if (reply->cuts != call->cuts)
        call_again(call);
    else
        call_answer_read(call);
}

static void call_take_reply(struct nfs_call *call)
{
    const struct nfs_meta *m = &call->meta;

    if (m->result == -ENOENT) {
        memset(&call->meta.reply, 0, sizeof(m->reply));
        nfs_call_refuse(call, NFS_STALE);
    } else if (m->result != 0) {
        call->conn->must_end = true;
    } else if (call->state == NFS_CALL_REPORTING) {
        call_take_second_look(call);
    } else if (m->reply.status != 0) {
        nfs_call_refuse(call, nfs_error_of(m->reply.status));
    } else if (call->rpc.procedure == NFS_READ) {
        call_read(call);
    } else if (call->args.request.op == FS_READDIR && call->compound == NULL) {
        call_answer_readdir(call);
    } else {
        call_answer_done(call);
    }
}

static void call_take_bytes(struct nfs_call *call)
{
    const int result = call->io.result;

    if (result == -EKEYREVOKED)
        call_again(call);
    else if (result == -EPERM || result == -ECANCELED || result == -ETIMEDOUT)
        call->conn->must_end = true;
    else if (result != 0)
        nfs_call_refuse(call, result == -ENOENT ? NFS_STALE : NFS_IO);
    else if (call_may_show_a_cut(call))
        nfs_call_ask(call, NFS_CALL_REPORTING);
    else
        call_answer_read(call);
}

static bool call_is_write(const struct nfs_call *call)
{
    return call->rpc.program == ONC_NFS && call->rpc.procedure == NFS_WRITE &&
           (call->args.data_len > 0 || call->args.request.zeroes);
}

void nfs_call_take_result(struct nfs_call *call)
{
    if (call->state == NFS_CALL_DROPPED)
        nfs_call_free(call);
    else if (call->state == NFS_CALL_LOOKING && call->compound != NULL)
        nfs4_compound_resume(call, NULL);
    else if (call->state == NFS_CALL_LOOKING && call->rpc.program == ONC_NLM)
        nlm_call_run(call);
    else if (call->state == NFS_CALL_LOOKING)
        nfs_mount_run(call);
    else if (call->rpc.program == ONC_MOUNT)
        nfs_mount_take_result(call);
    else if (call->rpc.program == ONC_NLM)
        nlm_call_take_result(call);
    else if (call->rpc.program == ONC_NSM)
        nsm_call_continue(call);
    else if (call_is_write(call))
        nfs_write_take_result(call);
    else if (call->state == NFS_CALL_MOVING)
        call_take_bytes(call);
    else
        call_take_reply(call);
}

/* The owner must hear of the end of a WRITE that it has allowed (F4), and senders of locks and notices may not wait for replies. */
void nfs_call_cancel(struct nfs_call *call)
{
    const struct nfs_backend *b = call->conn->server->backend;
    const bool owes_report = call_is_write(call) && call->state != NFS_CALL_MOVING &&
                             (call->state == NFS_CALL_REPORTING || call->has_moved);

    if (b->cancel != NULL && !owes_report &&
        (call->rpc.program == ONC_NFS || call->rpc.program == ONC_MOUNT))
        b->cancel(&call->meta, &call->io);
}

void nfs_call_take_last(struct nfs_call *call)
{
    if (call_is_write(call))
        nfs_write_take_last(call);
}

/* ---- From the record to the first question ---- */

/* NFS_OK, or why the client may not do this. must_end: we cannot say yet. */
static enum nfs_error call_check(struct nfs_call *call)
{
    struct nfs_server *s = call->conn->server;
    const struct nfs_args *a = &call->args;
    struct fs_request *r = &call->meta.request;
    enum nfs_procedure procedure = (enum nfs_procedure)call->rpc.procedure;
    uint64_t to_volume = 0;

    if (!nfs_handle_get(s, a->handle, &call->volume, &call->file))
        return NFS_BADHANDLE;
    if (a->to_handle.len > 0 && !nfs_handle_get(s, a->to_handle, &to_volume, &r->to_folder))
        return NFS_BADHANDLE;
    int found = nfs_export_find(call->conn, call->volume, &call->export);
    if (found == -EAGAIN)
        call->conn->must_end = true;
    if (found == -EACCES && procedure == NFS_NULL && (r->op == FS_LOCK_CLOSE || r->op == FS_CLOSE))
        return NFS_OK; /* a client that has lost its export may still give up files and locks */
    if (found != 0)
        return found == -ENOENT ? NFS_STALE : NFS_ACCES;
    if (a->error != NFS_OK)
        return a->error;
    if (r->to_folder != 0 && to_volume != call->volume)
        return NFS_XDEV;
    if (call->export.read_only && nfs_changes(procedure))
        return NFS_ROFS;
    if (procedure == NFS_WRITE && r->offset > FS_SIZE_MAX - r->len)
        return NFS_FBIG;
    return NFS_OK;
}

/* The client counts the whole result; the owner counts entries. */
static enum nfs_error call_check_readdir(struct nfs_call *call)
{
    enum { AROUND = 4 + 84 + 8 + 4 + 4 }; /* attributes, verifier, ends of list and folder */
    static const uint8_t ours[8];
    struct fs_request *r = &call->meta.request;

    if (memcmp(call->args.cookie_verifier, ours, sizeof(ours)) != 0)
        return NFS_BAD_COOKIE;
    if (r->count > NFS_DIR_MAX)
        r->count = NFS_DIR_MAX;
    if (r->count <= AROUND)
        return NFS_TOOSMALL;
    r->count -= AROUND;
    return NFS_OK;
}

/* Where the backend may work, beside the arguments or data. */
void nfs_call_lend_memory(struct nfs_call *call)
{
    const bool is_large = call->size == GW_BUFFER_LARGE;
    uint32_t from = is_large ? NFS_DATA_MAX : NFS_CALL_MAX;

    if (call->args.request.op == FS_READDIR && is_large)
        from = NFS_LIST_SIZE;
    call->meta.memory = call->buf + from;
    call->meta.memory_size = (is_large ? NFS_LARGE_SIZE : NFS_SMALL_SIZE) - from;
}

void nfs_call_reuse(struct nfs_call *call, enum nfs_procedure procedure)
{
    call->rpc.procedure = procedure;
    nfs_args_init(procedure, &call->args);
    call->identity = 0;
    call->tries = 0;
    call->has_moved = false;
    call->failure = NFS_OK;
    memset(&call->meta, 0, offsetof(struct nfs_meta, call));
    call->io.epoch = 0;
    call->tail = (struct slice){NULL, 0};
}

void nfs_call_execute(struct nfs_call *call)
{
    const enum nfs_procedure procedure = (enum nfs_procedure)call->rpc.procedure;
    struct nfs_meta *m = &call->meta;

    if (call->refused_by != NULL) {
        nfs_call_turn_away(call);
        return;
    }
    m->request = call->args.request;
    enum nfs_error error = call_check(call);
    if ((error == NFS_ACCES && !call->conn->must_end) || error == NFS_ROFS)
        nfs_export_audit_refusal(call, call->volume,
                                 error == NFS_ROFS ? "read_only" : "not_allowed");
    if (error == NFS_OK && m->request.op == FS_READDIR)
        error = call_check_readdir(call);
    if (error != NFS_OK) {
        nfs_call_refuse(call, error);
        return;
    }
    m->volume = call->volume;
    m->request.file = call->file;
    m->request.cred = call->rpc.cred;
    nfs_export_squash(&call->export, &m->request.cred);
    if (nfs_changes(procedure) && procedure != NFS_WRITE && call->compound == NULL)
        call->identity = (uint64_t)call->rpc.xid << 32 | crc32c(procedure, call->buf, call->filled);
    nfs_call_lend_memory(call);
    if (call_is_write(call))
        nfs_write_start(call);
    else
        call_ask_first(call);
}

/* Programs whose whole result is known at once. */
static void call_run_simple(struct nfs_call *call)
{
    struct xdr_out result = xdr_out(call->buf + NFS_CALL_MAX, NFS_BACKEND_SIZE);
    struct portmap portmap = call->conn->portmap;

    portmap.has_v4 = nfs_server_offers_v4(call->conn->server);
    if (!portmap_result_put(&portmap, &call->rpc, &result)) {
        nfs_call_answer_garbage(call);
        return;
    }
    onc_reply_begin(&call->reply, call->rpc.xid);
    call->tail = (struct slice){result.base, result.len};
    nfs_call_answer(call);
}

void nfs_call_run(struct nfs_call *call)
{
    struct xdr_in in = xdr_in((struct slice){call->buf, call->filled});

    if (call->state == NFS_CALL_ANSWERED)
        return;
    if (call->compound != NULL) {
        nfs4_compound_run(call);
        return;
    }
    if (call->refused_by != NULL) {
        nfs_call_turn_away(call);
        return;
    }
    if (call->rpc.program != ONC_NFS) {
        call->rpc.args = in;
        if (call->rpc.program == ONC_MOUNT)
            nfs_mount_run(call);
        else if (call->rpc.program == ONC_NLM)
            nlm_call_run(call);
        else if (call->rpc.program == ONC_NSM)
            nsm_call_run(call);
        else
            call_run_simple(call);
        return;
    }
    if (call->rpc.procedure == NFS_NULL) {
        onc_reply_begin(&call->reply, call->rpc.xid);
        nfs_call_answer(call);
        return;
    }
    bool is_good = call->rpc.procedure == NFS_WRITE
                       ? call->filled == call->args.data_len
                       : nfs_args_parse((enum nfs_procedure)call->rpc.procedure, &in, &call->args);
    if (!is_good) {
        nfs_call_answer_garbage(call);
        return;
    }
    nfs_call_execute(call);
}

/* ---- The first bytes ---- */

static bool call_is_list(const struct onc_call *rpc)
{
    return rpc->program == ONC_NFS
               ? rpc->procedure == NFS_READDIR || rpc->procedure == NFS_READDIRPLUS
               : rpc->program == ONC_MOUNT && rpc->procedure == MOUNT_EXPORT;
}

/* May it need much memory? Then all its arguments are in the first bytes. */
static bool call_may_be_large(const struct onc_call *rpc)
{
    return call_is_list(rpc) ||
           (rpc->program == ONC_NFS && (rpc->procedure == NFS_READ || rpc->procedure == NFS_WRITE));
}

/* The handle is not checked here: a forged one is answered at once, and so waits for no pool. */
static struct nfs_account *call_find_account(struct nfs_conn *c, struct slice handle)
{
    struct nfs_export export;

    if (handle.len != NFS_HANDLE_SIZE || nfs_export_find(c, get_u64(handle.base), &export) != 0)
        return nfs_account_of(c, 0, 0);
    return nfs_account_of(c, export.pool, get_u64(handle.base));
}

static struct slice call_first_handle(const struct onc_call *rpc)
{
    struct xdr_in in = rpc->args;
    struct slice handle = {NULL, 0};
    struct nlm_args lock;

    if (rpc->program == ONC_NFS && rpc->procedure != NFS_NULL)
        handle = xdr_get_opaque(&in, NFS_HANDLE_SIZE);
    else if (rpc->program == ONC_NLM && nlm_args_parse(rpc->procedure, in, &lock))
        handle = lock.handle;
    return handle;
}

/* call_check() says the same, and why. */
static bool call_has_genuine_handle(const struct nfs_conn *c, const struct nfs_args *args)
{
    uint64_t volume, file;

    return nfs_handle_get(c->server, args->handle, &volume, &file);
}

static enum gw_buffer_size call_size(const struct onc_call *rpc, const struct nfs_args *args)
{
    return call_is_list(rpc) || args->request.len > NFS_CALL_MAX ? GW_BUFFER_LARGE
                                                                 : GW_BUFFER_SMALL;
}

static struct nfs_call *call_create(struct nfs_conn *c, enum gw_buffer_size size,
                                    struct nfs_account *account, void *buf,
                                    const struct onc_call *rpc, const struct nfs_args *args)
{
    struct nfs_call *call = pool_get(&c->server->calls_pool);

    check(call != NULL); /* there are as many as buffers */
    memset(call, 0, offsetof(struct nfs_call, reply_bytes));
    call->conn = c;
    call->size = size;
    call->account = account;
    call->buf = buf;
    call->rpc = *rpc;
    call->args = *args;
    call->caller = c->client_id;
    call->started_ns = call->timed_ns = loop_now(c->server->loop);
    call->came_ns = c->came_ns;
    call->quiet = c->quiet;
    call->reply = xdr_out(call->reply_bytes, sizeof(call->reply_bytes));
    list_init(&call->link);
    loop_timer_init(&call->look, call_on_look);
    list_init(&call->finished_link);
    list_init(&call->write_link);
    list_init(&call->reply_link);
    list_push(&c->calls, &call->link);
    c->calls_count++;
    c->server->status.calls_in_flight++;
    return call;
}

/* Returns NULL if it has to wait; the connection is woken when that may be over. */
static struct nfs_call *call_new(struct nfs_conn *c, enum gw_buffer_size size,
                                 struct nfs_account *account, const struct onc_call *rpc,
                                 const struct nfs_args *args)
{
    void *buf = nfs_account_admit(c, account, size);

    return buf != NULL ? call_create(c, size, account, buf, rpc, args) : NULL;
}

/* It is as old as the request, since that decides whether its WRITEs may be late (F4). */
struct nfs_call *nfs_call_add_helper(const struct nfs_call *call)
{
    void *buf = nfs_call_spare_buffer(call);

    if (buf == NULL)
        return NULL;
    struct nfs_call *helper =
        call_create(call->conn, call->size, call->account, buf, &call->rpc, &call->args);
    helper->started_ns = call->started_ns;
    helper->came_ns = call->came_ns;
    helper->quiet = call->quiet;
    return helper;
}

/* As call_new(). Turning a call away takes a small buffer, which is charged to no volume. */
static struct nfs_call *call_admit(struct nfs_conn *c, enum gw_buffer_size size,
                                   struct nfs_account *account, const struct onc_call *rpc,
                                   const struct nfs_args *args)
{
    /* If it queues for that buffer already, it keeps its place. */
    const bool is_refused = c->blocked != NULL && c->blocked->pool == NFS_REFUSALS_POOL;
    struct nfs_call *call = is_refused ? NULL : call_new(c, size, account, rpc, args);

    if (call != NULL || (!is_refused && !nfs_account_must_give_way(c, account, size, rpc)))
        return call;
    call = call_new(c, GW_BUFFER_SMALL, nfs_account_of(c, NFS_REFUSALS_POOL, 0), rpc, args);
    if (call != NULL) {
        call->refused_by = account;
        call->refused_size = size;
        account->refused_count++;
    }
    return call;
}

/* Arguments, or a WRITE's data: what of them is here. The rest follows them in the buffer. */
static void call_take_head(struct nfs_call *call)
{
    const struct xdr_in *in = &call->rpc.args;
    const size_t len = (size_t)(in->end - in->at);
    bool is_write = call->rpc.program == ONC_NFS && call->rpc.procedure == NFS_WRITE;

    call->need = is_write ? call->args.data_len : NFS_CALL_MAX;
    call->filled = len < call->need ? (uint32_t)len : call->need;
    if (!is_write && call_may_be_large(&call->rpc))
        call->need = call->filled;
    memcpy(call->buf, in->at, call->filled);
}

/* Its client may have sent it elsewhere meanwhile, and the owner forgotten that. Else it comes again. */
static bool call_is_late(const struct nfs_conn *c, const struct onc_call *rpc)
{
    return loop_now(c->server->loop) - c->came_ns > NFS_LATE_MS * NS_PER_MS &&
           (rpc->program == ONC_NLM || rpc->program == ONC_NSM ||
            (rpc->program == ONC_NFS &&
             (rpc->version == 4 || nfs_changes((enum nfs_procedure)rpc->procedure))));
}

/* It gets the buffer that its first READ, WRITE or READDIR would get in version 3. A COPY counts as a READ. */
static struct nfs_call *call_start_compound(struct nfs_conn *c, struct onc_call *rpc)
{
    struct nfs4_head head;

    nfs4_head_parse(rpc->args, &head);
    rpc->procedure = head.procedure;
    const struct nfs_args args = {.handle = head.handle,
                                  .request = {.offset = head.offset, .len = head.len}};
    const bool has_handle = head.handle.len > 0;
    struct nfs_account *account = call_find_account(c, head.handle);
    const bool is_exported = account->volume != 0;
    const bool is_large =
        call_size(rpc, &args) == GW_BUFFER_LARGE &&
        (has_handle ? is_exported && call_has_genuine_handle(c, &args) : nfs4_root_has_exports(c));
    struct nfs_call *call =
        call_admit(c, is_large ? GW_BUFFER_LARGE : GW_BUFFER_SMALL, account, rpc, &args);
    if (call == NULL)
        return NULL;
    if (call_is_late(c, rpc)) {
        c->must_end = true;
        nfs_call_free(call);
        return NULL;
    }
    nfs4_compound_start(call, &head);
    return call;
}

/* As onc_call_parse(), which takes version 4 for granted. Until we know, its clients get no answer. */
static enum onc_verdict call_parse(const struct nfs_conn *c, struct slice head,
                                   struct onc_call *rpc, struct xdr_out *reply)
{
    struct nfs_backend *b = c->server->backend;
    const enum onc_verdict verdict = onc_call_parse(head, rpc, reply);

    if (verdict == ONC_BROKEN || rpc->program != ONC_NFS || rpc->version == 3)
        return verdict;
    const int offered = b->check_v4 != NULL ? b->check_v4(b) : -ENOTSUP;
    if (offered == -EAGAIN)
        return ONC_BROKEN;
    return offered == 0 ? verdict : onc_reply_mismatch(reply, rpc->xid, 3, 3);
}

struct nfs_call *nfs_call_start(struct nfs_conn *c, struct slice head)
{
    uint8_t refusal[64];
    struct xdr_out reply = xdr_out(refusal, sizeof(refusal));
    struct onc_call rpc;
    struct nfs_args args = {.handle = {0}};
    bool is_good = true, is_welcome = true;

    enum onc_verdict verdict = call_parse(c, head, &rpc, &reply);
    if (verdict == ONC_BROKEN) {
        c->must_end = true;
        return NULL;
    }
    if (verdict == ONC_FINE && rpc.program == ONC_NFS && rpc.version == 4 &&
        rpc.procedure != NFS_NULL)
        return call_start_compound(c, &rpc);
    struct nfs_account *account = call_find_account(
        c, verdict == ONC_FINE ? call_first_handle(&rpc) : (struct slice){NULL, 0});
    if (verdict == ONC_FINE && rpc.program == ONC_NFS && call_may_be_large(&rpc)) {
        struct xdr_in in = rpc.args;
        is_good = nfs_args_parse((enum nfs_procedure)rpc.procedure, &in, &args);
        if (rpc.procedure == NFS_WRITE)
            rpc.args = in; /* what follows are the data */
        is_welcome = is_good && account->volume != 0 && call_has_genuine_handle(c, &args);
    }
    struct nfs_call *call =
        call_admit(c, is_welcome ? call_size(&rpc, &args) : GW_BUFFER_SMALL, account, &rpc, &args);
    if (call == NULL)
        return NULL;
    /* Only now: while it waits for a pool, each new connection would take another share of the buffers. */
    if (verdict == ONC_FINE && call_is_late(c, &rpc)) {
        c->must_end = true;
        nfs_call_free(call);
        return NULL;
    }
    if (verdict == ONC_ANSWER) {
        xdr_put_fixed(&call->reply, refusal, reply.len);
        nfs_call_answer(call);
    } else if (!is_good) {
        nfs_call_answer_garbage(call);
    } else if (call->refused_by != NULL) {
        call->need = 0; /* the rest of its record is skipped */
    } else if (!is_welcome) {
        nfs_call_execute(call);
    } else {
        call_take_head(call);
    }
    return call;
}

void nfs_call_free(struct nfs_call *call)
{
    struct nfs_conn *c = call->conn;

    if (call->compound != NULL)
        nfs4_compound_free(call);
    list_remove(&call->link);
    list_remove(&call->reply_link);
    c->calls_count--;
    c->server->status.calls_in_flight--;
    if (call->refused_by != NULL)
        call->refused_by->refused_count--;
    gw_buffer_put(&call->account->share, call->size, call->buf);
    pool_put(&c->server->calls_pool, call);
}
