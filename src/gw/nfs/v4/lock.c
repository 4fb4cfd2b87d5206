/*
 * The NFSv4.1 operations on byte-range locks, which use the volume's lock table (volume/fs/lock.h).
 * A lock stateid names the volume and a *holder*: one lock owner's state on one file. Only the node
 * that runs the volume's database knows whether the stateid is still valid.
 */

#include <errno.h>

#include "gw/nfs/v4/internal.h"

static bool stateid_is_lock(struct nfs4_stateid stateid)
{
    return stateid.volume != 0 && stateid.volume < NFS4_OPEN_STATE && stateid.id != 0;
}

/* All zeros or all ones: I/O without an open. */
static bool stateid_is_anonymous(struct nfs4_stateid stateid)
{
    if (stateid.id == 0)
        return stateid.volume == 0 && stateid.seqid == 0;
    return stateid.id == UINT64_MAX && stateid.volume == UINT32_MAX && stateid.seqid == UINT32_MAX;
}

static enum nfs4_status use_holder(const struct nfs4_compound *c, const struct nfs4_file *f,
                                   struct nfs4_stateid stateid, struct fs_lock *lock)
{
    if (!stateid_is_lock(stateid) || stateid.volume != f->volume)
        return NFS4ERR_BAD_STATEID;
    lock->client = c->client;
    lock->holder = stateid.id;
    return NFS4_OK;
}

enum nfs4_status nfs4_use_stateid_of(const struct nfs4_compound *c, const struct nfs4_file *f,
                                     struct nfs4_stateid stateid, struct fs_request *request)
{
    if (stateid_is_anonymous(stateid) || nfs4_is_open_stateid_of(c, f, stateid))
        return NFS4_OK;
    return use_holder(c, f, stateid, &request->lock);
}

enum nfs4_status nfs4_use_stateid(struct nfs4_compound *c, struct fs_request *request)
{
    return nfs4_use_stateid_of(c, &c->current, c->op.stateid, request);
}

/* No procedure of version 3 matches these. */
static struct fs_lock *lock_request(struct nfs4_compound *c, enum fs_op code)
{
    const struct nfs4_op *op = &c->op;
    struct fs_request *r = nfs4_request(c, NFS_NULL);

    r->op = code;
    r->lock = (struct fs_lock){
        .client = c->client,
        .owner = op->owner,
        .first = op->offset,
        .last = op->len == UINT64_MAX ? UINT64_MAX : op->offset + op->len - 1,
        .is_exclusive = op->is_exclusive,
        .has_lease = true,
    };
    return &r->lock;
}

/* ---- LOCK, LOCKT and LOCKU ---- */

static bool result_get(const struct nfs4_compound *c, struct fs_lock *out)
{
    size_t at = 0;

    return fs_lock_next(c->result.reply->entries, &at, out);
}

static enum nfs4_status lock_put(struct nfs4_compound *c)
{
    struct fs_lock lock;

    if (!result_get(c, &lock))
        return NFS4ERR_SERVERFAULT;
    nfs4_put_stateid(
        c, (struct nfs4_stateid){lock.sequence, (uint32_t)c->current.volume, lock.holder});
    return NFS4_OK;
}

static enum nfs4_status lock_fail(struct nfs4_compound *c)
{
    struct fs_lock other;

    /* Version 4.1 has no error for too many locks, and clients would retry DELAY for ever. */
    if (c->result.reply->status == -ENOLCK)
        return NFS4ERR_NOSPC;
    if (c->result.reply->status != FS_LOCKED || !result_get(c, &other))
        return c->status;
    xdr_put_u64(c->out, other.first);
    xdr_put_u64(c->out, other.last == UINT64_MAX ? UINT64_MAX : other.last - other.first + 1);
    xdr_put_u32(c->out, other.is_exclusive ? NFS4_WRITE_LOCK : NFS4_READ_LOCK);
    /* Another client's ID would be enough to create a session in its name. */
    xdr_put_u64(c->out, other.client == c->client ? other.client : 0);
    xdr_put_opaque(c->out, other.owner.base, other.owner.len);
    return NFS4ERR_DENIED;
}

static enum nfs4_status lock_as_holder(struct nfs4_compound *c, enum fs_op code)
{
    const enum nfs4_status status =
        use_holder(c, &c->current, c->op.stateid, lock_request(c, code));

    return status != NFS4_OK ? status : nfs4_execute(c, lock_put, lock_fail);
}

/* A snapshot never changes, so its locks are granted without a record, under the open's stateid. */
static enum nfs4_status lock_in_snapshot(struct nfs4_compound *c)
{
    c->op.stateid.seqid++;
    nfs4_put_stateid(c, c->op.stateid);
    return nfs4_is_open_stateid(c) ? NFS4_OK : NFS4ERR_BAD_STATEID;
}

/* The host name in the credentials comes first: only one gateway has seen the name in EXCHANGE_ID. */
static struct slice client_name(struct nfs4_compound *c, const struct nfs4_client *client)
{
    if (c->client_name_len == 0 && client != NULL) {
        c->client_name_len = client->name_len;
        memcpy(c->client_name, client->name, client->name_len);
    }
    return (struct slice){c->client_name, c->client_name_len};
}

enum nfs4_status nfs4_lock(struct nfs4_compound *c)
{
    if (nfs4_is_in_snapshot(&c->current))
        return lock_in_snapshot(c);
    if (!c->op.is_new_owner)
        return lock_as_holder(c, FS_LOCK);
    if (!nfs4_is_open_stateid(c))
        return NFS4ERR_BAD_STATEID;
    struct nfs4_client *client = nfs4_client_find(c->v4, c->client);
    struct fs_lock *lock = lock_request(c, FS_LOCK);
    memcpy(lock->address, c->call->conn->address.ip, sizeof(lock->address));
    lock->open = nfs4_open_note_lock(c);
    lock->name = client_name(c, client);
    if (client != NULL)
        client->may_hold_state = true;
    return nfs4_execute(c, lock_put, lock_fail);
}

enum nfs4_status nfs4_lockt(struct nfs4_compound *c)
{
    if (nfs4_is_in_snapshot(&c->current))
        return NFS4_OK;
    lock_request(c, FS_LOCK_TEST);
    return nfs4_execute(c, nfs4_done, lock_fail);
}

enum nfs4_status nfs4_locku(struct nfs4_compound *c)
{
    return nfs4_is_in_snapshot(&c->current) ? lock_in_snapshot(c) : lock_as_holder(c, FS_UNLOCK);
}

/* ---- TEST_STATEID and FREE_STATEID, which have no file handle ---- */

/* False: it is no lock stateid of a volume that the client may use. */
static bool holder_request(struct nfs4_compound *c, enum fs_op code, struct nfs4_stateid stateid)
{
    if (!stateid_is_lock(stateid) ||
        nfs_export_find(c->call->conn, stateid.volume, &c->call->export) != 0)
        return false;
    lock_request(c, code)->holder = stateid.id;
    nfs_handle_put(c->v4->server, stateid.volume, FS_ROOT, c->root_handle);
    c->call->args.handle.base = c->root_handle;
    return true;
}

static nfs4_step_fn test_put;

static enum nfs4_status test_next(struct nfs4_compound *c)
{
    while (c->op.bytes.len > 0) {
        struct xdr_in in = xdr_in(c->op.bytes);
        const struct nfs4_stateid stateid = nfs4_stateid_get(&in);
        c->op.bytes = (struct slice){in.at, c->op.bytes.len - NFS4_STATEID_SIZE};
        if (holder_request(c, FS_LOCK_STATE, stateid))
            return nfs4_execute(c, test_put, test_put);
        xdr_put_u32(c->out, stateid.volume == NFS4_OPEN_STATE ? NFS4_OK : NFS4ERR_BAD_STATEID);
    }
    return NFS4_OK;
}

static enum nfs4_status test_put(struct nfs4_compound *c)
{
    xdr_put_u32(c->out, c->status == NFS4_OK ? NFS4_OK : NFS4ERR_BAD_STATEID);
    return test_next(c);
}

enum nfs4_status nfs4_test_stateid(struct nfs4_compound *c)
{
    xdr_put_u32(c->out, (uint32_t)(c->op.bytes.len / NFS4_STATEID_SIZE));
    return test_next(c);
}

static enum nfs4_status free_fail(struct nfs4_compound *c)
{
    return c->result.reply->status == FS_LOCKED ? NFS4ERR_LOCKS_HELD : c->status;
}

enum nfs4_status nfs4_free_stateid(struct nfs4_compound *c)
{
    if (holder_request(c, FS_LOCK_FREE, c->op.stateid))
        return nfs4_execute(c, nfs4_done, free_fail);
    return c->op.stateid.volume == NFS4_OPEN_STATE ? NFS4ERR_LOCKS_HELD : NFS4ERR_BAD_STATEID;
}
