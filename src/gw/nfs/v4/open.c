/*
 * OPEN and CLOSE. An open grants nothing (X4). The gateway caches it because clients expect the same
 * stateid, with the next seqid, when they open a file twice.
 *
 *   CREATE or LOOKUP, if by name --> ACCESS --> SETATTR, if the size must change --> the result
 *
 * The volume is told of each open and of its end, so that it keeps a removed file (X9). That usually
 * rides on the ACCESS, and on the GETATTR before the CLOSE.
 *
 * The upper half of a stateid's ID comes from the OPEN that made it, and the lower half ties that to
 * the client and the file.
 */

#include "gw/nfs/v4/internal.h"

/* ---- Stateids ---- */

static uint64_t file_key(const struct nfs4_compound *c, const struct nfs4_file *f)
{
    return mix64(mix64(c->client ^ f->volume) ^ f->file);
}

static uint64_t stateid_make(const struct nfs4_compound *c, const struct nfs4_file *f,
                             uint64_t from)
{
    return from >> 32 << 32 | (uint32_t)mix64(file_key(c, f) ^ from >> 32);
}

bool nfs4_is_open_stateid_of(const struct nfs4_compound *c, const struct nfs4_file *f,
                             struct nfs4_stateid stateid)
{
    return stateid.volume == NFS4_OPEN_STATE && stateid.id == stateid_make(c, f, stateid.id);
}

bool nfs4_is_open_stateid(const struct nfs4_compound *c)
{
    return nfs4_is_open_stateid_of(c, &c->current, c->op.stateid);
}

bool nfs4_may_be_open_for_writing(const struct nfs4_compound *c)
{
    if (!nfs4_is_open_stateid(c))
        return c->op.stateid.id != 0 && c->op.stateid.id != UINT64_MAX;
    const struct nfs4_open *open = nfs4_open_find(c->v4, c->op.stateid.id);
    return open == NULL || open->is_for_writing;
}

void nfs4_put_stateid(struct nfs4_compound *c, struct nfs4_stateid stateid)
{
    c->current.stateid = stateid;
    nfs4_stateid_put(c->out, stateid);
}

static struct nfs4_stateid open_advance(const struct nfs4_compound *c, struct nfs4_open *open)
{
    if (open->operation != nfs4_operation_id(c))
        open->stateid.seqid = open->stateid.seqid % UINT32_MAX + 1; /* never 0 */
    open->operation = nfs4_operation_id(c);
    open->is_for_writing =
        (c->op.flags & NFS4_SHARE_WRITE) != 0 || (c->op.code == NFS4_OPEN && open->is_for_writing);
    return open->stateid;
}

static uint64_t client_visit(const struct nfs4_compound *c)
{
    const struct nfs4_client *client = nfs4_client_find(c->v4, c->client);

    return client != NULL ? client->visit : 0;
}

static uint64_t owner_key(const struct nfs4_compound *c)
{
    return c->open_owner ^ file_key(c, &c->current) ^ client_visit(c);
}

/* The ID that open_record() would return now. */
static uint64_t open_id(const struct nfs4_compound *c)
{
    const struct nfs4_open *open = nfs4_open_of_owner(c->v4, owner_key(c));

    return open != NULL ? open->stateid.id : stateid_make(c, &c->current, nfs4_operation_id(c));
}

static struct nfs4_stateid open_record(struct nfs4_compound *c)
{
    struct nfs4_open *open = nfs4_open_of_owner(c->v4, owner_key(c));

    if (open == NULL)
        open = nfs4_open_add(c->v4, open_id(c), owner_key(c));
    open->visit = client_visit(c);
    return open_advance(c, open);
}

/* ---- Telling the volume (X9) ---- */

static bool volume_keeps_opens(const struct nfs4_compound *c)
{
    return c->current.volume != NFS4_ROOT_TREE && !nfs4_is_in_snapshot(&c->current);
}

/* Makes the call an ACCESS that also opens the file, if the user may have it for `share`. */
static void open_announce(struct nfs4_compound *c, uint32_t share)
{
    static_assert((int)NFS4_SHARE_READ == FS_FOR_READING && (int)NFS4_SHARE_WRITE == FS_FOR_WRITING,
                  "the same bits");
    struct nfs4_client *client = nfs4_client_find(c->v4, c->client);
    struct fs_request *r = nfs4_request(c, NFS_ACCESS);

    if (client != NULL)
        client->may_hold_state = true;
    c->announced = open_id(c);
    r->op = FS_OPEN;
    r->access = NFS4_MAY_ALL;
    r->count = share;
    r->cookie = c->open_owner;
    r->lock = (struct fs_lock){.client = c->client, .open = c->announced};
}

/* Nobody closes an open that was refused, so nothing but the file's mode may still refuse it. */
static bool open_may_announce_early(const struct nfs4_compound *c)
{
    struct nfs_export export;

    if (!volume_keeps_opens(c) || c->index < c->last_change ||
        nfs4_bitmap_has(&c->op.attrs, FATTR4_SIZE))
        return false;
    return (c->op.flags & NFS4_SHARE_WRITE) == 0 ||
           (nfs_export_find(c->call->conn, c->current.volume, &export) == 0 && !export.read_only);
}

/* ---- OPEN ---- */

static void put_no_delegation(struct nfs4_compound *c)
{
    enum { NONE = 0, NONE_BECAUSE = 3 };
    enum { WANT_MASK = 0xff00, WANT_NONE = 0x400, WANT_CANCEL = 0x500 };
    enum { NOT_WANTED = 0, NOT_SUPPORTED = 3, CANCELLED = 7 };
    const uint32_t want = c->op.flags & WANT_MASK;

    xdr_put_u32(c->out, want == 0 ? NONE : NONE_BECAUSE);
    if (want == WANT_NONE)
        xdr_put_u32(c->out, NOT_WANTED);
    else if (want != 0)
        xdr_put_u32(c->out, want == WANT_CANCEL ? CANCELLED : NOT_SUPPORTED);
}

static enum nfs4_status open_put(struct nfs4_compound *c)
{
    enum { POSIX_LOCKS = 4 };
    const struct nfs4_bitmap size = {.words = {c->has_resized ? 1U << FATTR4_SIZE : 0}};

    nfs4_put_stateid(c, open_record(c));
    nfs4_put_change(c, &c->directory);
    xdr_put_u32(c->out, POSIX_LOCKS);
    nfs4_bitmap_put(c->out, c->has_created ? &c->op.attrs : &size);
    put_no_delegation(c);
    return NFS4_OK;
}

static nfs4_step_fn open_finish;

/* It was opened before it was removed. */
static enum nfs4_status open_finish_if_stale(struct nfs4_compound *c)
{
    return c->status == NFS4ERR_STALE ? open_put(c) : c->status;
}

/* Another OPEN or CLOSE of the same owner may have changed the stateid since it was announced. */
static enum nfs4_status open_finish(struct nfs4_compound *c)
{
    if (!volume_keeps_opens(c) || c->announced == open_id(c))
        return open_put(c);
    open_announce(c, 0);
    return nfs4_execute(c, open_finish, open_finish_if_stale);
}

/* A new file gets any size; an existing one can only be emptied. */
static enum nfs4_status open_resize(struct nfs4_compound *c)
{
    struct fs_request *r = nfs4_request(c, NFS_SETATTR);

    check(nfs4_attrs_parse(&c->op, r) == NFS4_OK);
    r->set_mask &= FS_SET_SIZE;
    c->has_resized = r->set_mask != 0 && c->has_created == (r->set.size != 0);
    if (!c->has_resized)
        return open_finish(c);
    if (!c->has_created && (c->current.access & NFS4_MAY_MODIFY) == 0)
        return NFS4ERR_ACCESS;
    return nfs4_execute(c, open_finish, NULL);
}

static enum nfs4_status open_check(struct nfs4_compound *c)
{
    const struct nfs4_file *f = &c->current;
    const bool is_read_only = c->call->export.read_only || nfs4_is_in_snapshot(f);

    /* Not WRONG_TYPE: after these two, Linux looks a FIFO or device up and opens it itself. */
    if (f->attr.type != FS_FILE)
        return f->attr.type == FS_FOLDER ? NFS4ERR_ISDIR : NFS4ERR_SYMLINK;
    if ((c->op.flags & NFS4_SHARE_WRITE) != 0 && c->call->export.read_only)
        nfs_export_audit_refusal(c->call, f->volume, "read_only");
    if ((c->op.flags & NFS4_SHARE_WRITE) != 0 && (f->access & NFS4_MAY_MODIFY) == 0)
        return is_read_only ? NFS4ERR_ROFS : NFS4ERR_ACCESS;
    if ((c->op.flags & NFS4_SHARE_READ) != 0 &&
        (f->access & (NFS4_MAY_READ | NFS4_MAY_EXECUTE)) == 0)
        return NFS4ERR_ACCESS;
    return open_resize(c);
}

static enum nfs4_status open_existing(struct nfs4_compound *c)
{
    if (!open_may_announce_early(c))
        return nfs4_with_access(c, open_check);
    open_announce(c, c->op.flags & NFS4_SHARE_BOTH);
    return nfs4_execute(c, open_check, NULL);
}

/* Whoever creates a file may open it, whatever its mode. */
static enum nfs4_status open_enter(struct nfs4_compound *c)
{
    c->directory = c->result.reply->wcc[0];
    c->has_created =
        c->call->rpc.procedure == NFS_CREATE &&
        (c->op.how != FS_UNCHECKED || c->directory.ctime_ns != c->directory.after.ctime_ns);
    nfs4_enter_result(c);
    return c->has_created ? open_resize(c) : open_existing(c);
}

static enum nfs4_status open_find(struct nfs4_compound *c, nfs4_step_fn *on_failure)
{
    nfs4_request(c, NFS_LOOKUP)->name = c->op.name;
    return nfs4_execute(c, open_enter, on_failure);
}

static enum nfs4_status open_fail_read_only(struct nfs4_compound *c)
{
    return c->status == NFS4ERR_NOENT ? NFS4ERR_ROFS : c->status;
}

/* The name may exist all the same: in a read-only export, or as something other than a file. */
static enum nfs4_status open_not_created(struct nfs4_compound *c)
{
    if (c->op.how != FS_UNCHECKED || (c->status != NFS4ERR_ROFS && c->status != NFS4ERR_EXIST))
        return c->status;
    return open_find(c, c->status == NFS4ERR_ROFS ? open_fail_read_only : NULL);
}

static enum nfs4_status open_create(struct nfs4_compound *c)
{
    struct fs_request *r = nfs4_request(c, NFS_CREATE);
    const enum nfs4_status status = nfs4_attrs_parse(&c->op, r);

    r->name = c->op.name;
    r->how = c->op.how;
    r->set_mask &= ~(uint32_t)FS_SET_SIZE; /* not before the permission is checked */
    put_u64(r->verifier, c->op.verifier);
    return status != NFS4_OK ? status : nfs4_execute(c, open_enter, open_not_created);
}

enum nfs4_status nfs4_open(struct nfs4_compound *c)
{
    const struct nfs4_client *client = nfs4_client_find(c->v4, c->client);

    /* A client that may hold state may also have sent RECLAIM_COMPLETE to another gateway. */
    if (client != NULL && !client->has_reclaimed && !client->may_hold_state)
        return NFS4ERR_GRACE;
    c->has_created = false;
    c->directory = (struct fs_wcc){.has_before = false};
    c->open_owner = nfs_key_hash(c->v4->server, "skerry nfs open", c->op.owner);
    c->announced = 0;
    if (c->op.is_by_handle)
        return open_existing(c);
    return c->op.creates ? open_create(c) : open_find(c, NULL);
}

/* ---- The locks of an open (X6) ---- */

/* As fs_lock.open. `current` takes the place of seqid 0. */
static uint64_t open_for_locks(const struct nfs4_compound *c, uint32_t current)
{
    const struct nfs4_stateid *stateid = &c->op.stateid;

    if (nfs4_is_in_snapshot(&c->current))
        return 0;
    return stateid->id >> 32 << 32 | (stateid->seqid != 0 ? stateid->seqid : current);
}

uint64_t nfs4_open_note_lock(struct nfs4_compound *c)
{
    struct nfs4_open *open = nfs4_open_find(c->v4, c->op.stateid.id);

    if (open != NULL)
        open->was_locked = true;
    return open_for_locks(c, open != NULL ? open->stateid.seqid : 1);
}

/* Most files are never locked, and their CLOSE is only a look-up. `open` may be NULL. */
static bool open_may_have_locks(const struct nfs4_compound *c, const struct nfs4_open *open)
{
    const struct nfs4_client *client = nfs4_client_find(c->v4, c->client);

    return open == NULL || open->was_locked || client == NULL || client->visit != open->visit;
}

/* ---- OPEN_DOWNGRADE and CLOSE ---- */

/* `open` may be NULL. An old seqid means that an OPEN has overtaken this operation. */
static enum nfs4_status open_check_stateid(const struct nfs4_compound *c,
                                           const struct nfs4_open *open)
{
    const uint32_t seqid = c->op.stateid.seqid;

    if (!nfs4_is_open_stateid(c))
        return NFS4ERR_BAD_STATEID;
    if (open == NULL || seqid == 0 || open->operation == nfs4_operation_id(c))
        return NFS4_OK;
    return (int32_t)(seqid - open->stateid.seqid) < 0 ? NFS4ERR_OLD_STATEID : NFS4_OK;
}

enum nfs4_status nfs4_open_downgrade(struct nfs4_compound *c)
{
    struct nfs4_open *open = nfs4_open_find(c->v4, c->op.stateid.id);
    struct nfs4_open uncached = {.stateid = c->op.stateid};
    const enum nfs4_status status = open_check_stateid(c, open);

    if (status == NFS4_OK)
        nfs4_put_stateid(c, open_advance(c, open != NULL ? open : &uncached));
    return status;
}

static enum nfs4_status close_put(struct nfs4_compound *c)
{
    nfs4_put_stateid(c, NFS4_NO_STATEID);
    return NFS4_OK;
}

static enum nfs4_status close_put_if_stale(struct nfs4_compound *c)
{
    return c->status == NFS4ERR_STALE ? close_put(c) : c->status;
}

static void close_request(struct nfs4_compound *c, enum nfs_procedure procedure, enum fs_op op)
{
    struct fs_request *r = nfs4_request(c, procedure);

    r->op = op;
    r->lock = (struct fs_lock){.client = c->client, .open = open_for_locks(c, UINT32_MAX)};
}

bool nfs4_close_ahead(struct nfs4_compound *c)
{
    struct xdr_in in = c->in;
    struct nfs4_op next;

    if (c->index + 1 == c->ops_count || c->index < c->last_change || !volume_keeps_opens(c) ||
        nfs4_op_parse(&in, c->minor_version, &next) != NFS4_OK || next.code != NFS4_CLOSE)
        return false;
    c->op.stateid = next.stateid;
    struct nfs4_open *open = nfs4_open_find(c->v4, next.stateid.id);
    if (open_check_stateid(c, open) != NFS4_OK || open_may_have_locks(c, open))
        return false;
    nfs4_open_forget(c->v4, open);
    close_request(c, NFS_GETATTR, FS_CLOSE);
    c->has_closed = true;
    return true;
}

enum nfs4_status nfs4_close(struct nfs4_compound *c)
{
    if (c->has_closed) {
        c->has_closed = false;
        return close_put(c);
    }
    struct nfs4_open *open = nfs4_open_find(c->v4, c->op.stateid.id);
    const enum nfs4_status status = open_check_stateid(c, open);
    if (status != NFS4_OK)
        return status;
    const bool has_locks = open_may_have_locks(c, open) && open_for_locks(c, UINT32_MAX) != 0;
    if (open != NULL)
        nfs4_open_forget(c->v4, open);
    if (!has_locks && !volume_keeps_opens(c))
        return close_put(c);
    close_request(c, NFS_NULL, has_locks ? FS_LOCK_CLOSE : FS_CLOSE);
    return nfs4_execute(c, close_put, close_put_if_stale);
}
