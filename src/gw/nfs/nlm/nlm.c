/*
 * Serves calls of NLM, the lock protocol of NFSv3. Each call becomes one request to the lock table
 * of its volume.
 */

#include "gw/nfs/nlm/nlm.h"

#include <errno.h>

#include "base/crc.h"
#include "base/crc32c.h"
#include "base/prng.h"

/* In the call's buffer, behind the arguments. */
enum { OWNER_AT = NLM_ARGS_MAX, RESULT_AT = OWNER_AT + FS_LOCK_TEXT_KEPT, OWNER_HASH = 8 };
static_assert(RESULT_AT + NLM_RESULT_MAX <= NFS_CALL_MAX, "they fit");

static uint64_t hash_of(const struct loop_addr *address, struct slice text)
{
    const uint64_t seed = mix64(crc_nvme(0, address->ip, sizeof(address->ip)));

    return text.len > 0 ? crc_nvme(seed, text.base, text.len) : seed;
}

/* Many hosts are called "localhost", and many share an address behind NAT. */
uint64_t nlm_client_id(const struct loop_addr *address, struct slice name)
{
    return mix64(hash_of(address, name)) | 1;
}

/* Linux numbers its owners from 0 for each server address. So two processes that reach a file through
 * different gateways may send the same owner, and only our address tells them apart. */
static struct slice owner_make(struct nfs_call *call, struct slice sent)
{
    enum { KEPT = FS_LOCK_TEXT_KEPT - OWNER_HASH };
    const size_t len = sent.len < KEPT ? sent.len : KEPT;
    uint8_t *owner = call->buf + OWNER_AT;

    put_u64(owner, hash_of(&call->conn->local, sent));
    memcpy(owner + OWNER_HASH, sent.base, len);
    return (struct slice){owner, OWNER_HASH + len};
}

static void call_answer(struct nfs_call *call, const struct nlm_args *args, enum nlm_status status)
{
    struct xdr_out result = xdr_out(call->buf + RESULT_AT, NLM_RESULT_MAX);
    struct fs_lock conflict = {0};

    fs_lock_next(call->meta.reply.entries, &(size_t){0}, &conflict);
    if (!conflict.has_lease && conflict.owner.len >= OWNER_HASH)
        conflict.owner = (struct slice){(const uint8_t *)conflict.owner.base + OWNER_HASH,
                                        conflict.owner.len - OWNER_HASH};
    nlm_result_put(&result, args, status, &conflict);
    if (!args->is_message)
        call->tail = (struct slice){result.base, result.len};
    else if (call->meta.volume != 0) /* strangers are not called back */
        nlm_message_send(call, (struct slice){result.base, result.len});
    nfs_call_answer(call);
}

static enum nlm_status call_check(struct nfs_call *call, const struct nlm_args *args)
{
    if (args->procedure == NLM_GRANTED) /* a gateway waits for nobody's locks */
        return NLM4_DENIED;
    if (!nfs_handle_get(call->conn->server, args->handle, &call->volume, &call->file))
        return NLM4_STALE_FH;
    const int found = nfs_export_find(call->conn, call->volume, &call->export);
    if (found == -EAGAIN)
        call->conn->must_end = true;
    if (found == -EACCES)
        nfs_export_audit_refusal(call, call->volume, "not_allowed");
    if (found != 0)
        return found == -ENOENT ? NLM4_STALE_FH : NLM4_FAILED;
    call->meta.volume = call->volume;
    return args->len > 0 && args->len - 1 > UINT64_MAX - args->offset ? NLM4_FBIG : NLM4_GRANTED;
}

static bool is_release(const struct nlm_args *args)
{
    return args->procedure == NLM_UNLOCK || args->procedure == NLM_CANCEL;
}

/* A _MSG call is known by its cookie: macOS resends it under a new xid, perhaps from a new port. */
static void call_identify(struct nfs_call *call, const struct nlm_args *args)
{
    const struct nfs_conn *c = call->conn;
    struct nfs_meta *m = &call->meta;

    if (args->is_message && args->cookie.len > 0) {
        m->client_id = c->host_id;
        m->call_id = hash_of(&c->local, (struct slice){call->buf, call->filled}) + args->procedure;
    } else {
        m->client_id = c->client_id;
        m->call_id =
            (uint64_t)call->rpc.xid << 32 | crc32c(args->procedure, call->buf, call->filled);
    }
}

static void call_ask(struct nfs_call *call, const struct nlm_args *args)
{
    static const enum fs_op ops[] = {[NLM_TEST] = FS_LOCK_TEST,
                                     [NLM_LOCK] = FS_LOCK,
                                     [NLM_CANCEL] = FS_LOCK_CANCEL,
                                     [NLM_UNLOCK] = FS_UNLOCK};
    const struct nfs_conn *c = call->conn;
    struct nfs_meta *m = &call->meta;

    m->changes = args->procedure != NLM_TEST;
    call_identify(call, args);
    m->request = (struct fs_request){
        .op = ops[args->procedure],
        .file = call->file,
        .cred = call->rpc.cred,
        .lock = {.client = nlm_client_id(&c->address, args->name),
                 .first = args->offset,
                 .last = args->len == 0 ? UINT64_MAX : args->offset + args->len - 1,
                 .boot = args->boot,
                 .owner = owner_make(call, args->owner),
                 .name = args->name,
                 .pid = args->pid,
                 .is_exclusive = args->is_exclusive}};
    memcpy(m->request.lock.address, c->address.ip, sizeof(c->address.ip));
    nfs_export_squash(&call->export, &m->request.cred);
    if (args->procedure == NLM_CANCEL)
        nlm_waiter_cancel(call);
    nfs_call_lend_memory(call);
    if (!is_release(args) || !nlm_waiter_is_calling(call))
        nfs_call_ask(call, NFS_CALL_ASKING);
    else if (!nfs_call_look_again(call))
        call->conn->must_end = true;
}

void nlm_call_run(struct nfs_call *call)
{
    struct nlm_args args;

    onc_reply_begin(&call->reply, call->rpc.xid);
    if (call->rpc.procedure == NLM_NULL) {
        nfs_call_answer(call);
        return;
    }
    if (!nlm_args_parse(call->rpc.procedure, call->rpc.args, &args)) {
        onc_reply_garbage(&call->reply, call->rpc.xid);
        nfs_call_answer(call);
        return;
    }
    const enum nlm_status status = call_check(call, &args);
    /* A file in a snapshot never changes, so everybody may lock it. */
    if (status != NLM4_GRANTED || call->file > VOLUME_FILES_MAX)
        call_answer(call, &args, status);
    else
        call_ask(call, &args);
}

static enum nlm_status status_of(int error, const struct nlm_args *args)
{
    switch (error) {
    case 0:
        return NLM4_GRANTED;
    case FS_LOCKED:
        return args->blocks ? NLM4_BLOCKED : NLM4_DENIED;
    case -EPROTO: /* the volume's owner runs a release without locks */
        return is_release(args) ? NLM4_GRANTED : NLM4_DENIED_NOLOCKS;
    case -ENOLCK:
        return NLM4_DENIED_NOLOCKS;
    case -ENOENT:
    case -ESTALE:
        return NLM4_STALE_FH;
    default:
        return NLM4_FAILED;
    }
}

void nlm_call_take_result(struct nfs_call *call)
{
    const struct nfs_meta *m = &call->meta;
    struct nlm_args args;

    if (m->result != 0 && m->result != -ENOENT && m->result != -EPROTO) {
        call->conn->must_end = true;
        return;
    }
    check(nlm_args_parse(call->rpc.procedure, call->rpc.args, &args));
    const enum nlm_status status = status_of(m->result != 0 ? m->result : m->reply.status, &args);
    if (args.procedure == NLM_LOCK && (status == NLM4_GRANTED || status == NLM4_BLOCKED))
        nlm_monitor_add(call);
    if (status == NLM4_BLOCKED)
        nlm_waiter_add(call, &args);
    else if (args.procedure == NLM_LOCK && status == NLM4_GRANTED)
        nlm_waiter_cancel(call);
    else if (args.procedure == NLM_UNLOCK)
        nlm_waiters_wake(call);
    call_answer(call, &args, status);
}
