/*
 * COPY within a volume (RFC 7862, 15.2), from the saved file to the current one. The gateway runs the
 * READs and WRITEs that the client would have sent.
 *
 * One COPY takes a hole of the source and some of the data behind it. Either may be empty. The
 * client asks again for the rest.
 *
 *   SEEK data --> SEEK hole --> GETATTR --> SETATTR --> WRITE zeros --> READ <--> WRITE --> the result
 *                 if sparse     |---------- for a hole -----------|     in several calls
 *
 * The data is cut into *pieces* of a buffer each. The COPY's own call, the *leader*, gets *helpers*
 * if buffers are spare, and each call takes the next piece when it has written its last. Once the
 * connection has ended, no step runs, so the calls may be freed in any order.
 *
 * The replies that decide on the ranges are recorded, so a retry makes the same WRITEs (X10).
 */

#include "gw/nfs/v4/internal.h"
#include "net/wire_osd.h"

static_assert(NFS4_COPY_PIECES_MAX + 5 <= UINT8_MAX, "a part takes a byte of an identity");

static nfs4_step_fn piece_read;

/* ---- Requests and results ---- */

/* Every run of a COPY makes its requests in the same order, except for the READs. */
static struct fs_request *copy_request(struct nfs4_compound *c, const struct nfs4_file *f,
                                       enum nfs_procedure procedure)
{
    const struct nfs4_stateid stateid = f == &c->saved ? c->op.from_stateid : c->op.stateid;
    struct fs_request *r = nfs4_request(c, procedure);

    c->call->args.handle.base = f->handle;
    check(nfs4_use_stateid_of(c, f, stateid, r) == NFS4_OK);
    if (procedure != NFS_READ)
        c->part = ++c->piece.leader->copy.parts_count;
    return r;
}

static bool file_is_irregular(const struct nfs4_file *f)
{
    return f->has_attr && f->attr.type != FS_FILE;
}

static enum nfs4_status copy_status(struct nfs4_compound *c)
{
    return file_is_irregular(&c->saved) || file_is_irregular(&c->current) ? NFS4ERR_WRONG_TYPE
                                                                          : c->status;
}

/* As with write(2), the count of what was done comes first, and the next COPY meets the error. */
static enum nfs4_status copy_put(struct nfs4_compound *c)
{
    const struct nfs4_copy *copy = &c->copy;

    if (copy->status != NFS4_OK && copy->count == copy->hole_len)
        return copy->status;
    /* A helper may have written last. */
    c->current.has_attr = false;
    xdr_put_u32(c->out, 0); /* no callback will follow */
    xdr_put_u64(c->out, copy->count);
    xdr_put_u32(c->out, NFS4_FILE_SYNC);
    /* Linux repeats the COPY until the COMMIT behind it gives the same verifier. */
    xdr_put_u64(c->out, copy->verifier);
    xdr_put_u32(c->out, true); /* consecutive */
    xdr_put_u32(c->out, true); /* synchronous */
    return NFS4_OK;
}

/* ---- The data ---- */

static enum nfs4_status piece_on_written(struct nfs4_compound *c)
{
    struct nfs4_copy *copy = &c->piece.leader->copy;

    if (c->status == NFS4_OK)
        copy->verifier = c->result.verifier;
    else
        copy->count = MIN(copy->count, c->piece.at);
    if (copy->status == NFS4_OK)
        copy->status = copy_status(c);
    return piece_read(c);
}

/* From the first failure on, each piece becomes a failed WRITE, or a late original might write it. */
static enum nfs4_status piece_write(struct nfs4_compound *c)
{
    struct nfs4_copy *copy = &c->piece.leader->copy;
    struct fs_request *r = copy_request(c, &c->current, NFS_WRITE);

    r->offset = c->op.offset + c->piece.at;
    r->len = c->call->args.data_len = c->piece.len;
    if (copy->status == NFS4_OK)
        copy->status = c->piece.read_status;
    if (copy->status != NFS4_OK)
        c->call->failure = NFS_IO;
    return nfs4_execute(c, piece_on_written, piece_on_written);
}

/* WRITEs begin in order, so the target does not grow beyond a piece that cannot be read. */
static enum nfs4_status piece_on_read(struct nfs4_compound *c)
{
    const bool has_shrunk = c->status == NFS4_OK && c->result.count < c->piece.len;
    struct list *unwritten = &c->piece.leader->copy.unwritten;

    c->piece.read_status = has_shrunk ? NFS4ERR_INVAL : copy_status(c);
    while (!list_empty(unwritten)) {
        struct nfs4_compound *first =
            container_of(unwritten->next, struct nfs4_compound, piece.link);
        if (first->piece.read_status == NFS4_PENDING)
            break;
        list_remove(&first->piece.link);
        nfs4_continue(first, piece_write(first));
    }
    return NFS4_PENDING;
}

/* This call takes no more pieces. The last to leave ends the COPY. */
static enum nfs4_status copy_leave(struct nfs4_compound *c)
{
    struct nfs4_compound *leader = c->piece.leader;

    if (c != leader)
        nfs_call_drop(c->call);
    if (--leader->copy.calls_count == 0)
        nfs4_continue(leader, copy_put(leader));
    return NFS4_PENDING;
}

static enum nfs4_status piece_read(struct nfs4_compound *c)
{
    struct nfs4_piece *piece = &c->piece;
    struct nfs4_copy *copy = &piece->leader->copy;

    if (copy->at == copy->len || (c != piece->leader && nfs_call_is_in_demand(c->call)))
        return copy_leave(c);
    piece->at = copy->at;
    piece->len = (uint32_t)MIN(copy->len - copy->at, nfs4_buffer_size(c->call));
    piece->read_status = NFS4_PENDING;
    copy->at += piece->len;
    list_init(&piece->link);
    list_push(&copy->unwritten, &piece->link);
    struct fs_request *r = copy_request(c, &c->saved, NFS_READ);
    r->offset = c->op.from_offset + piece->at;
    r->len = piece->len;
    return nfs4_execute(c, piece_on_read, piece_on_read);
}

static enum nfs4_status copy_data(struct nfs4_compound *c)
{
    struct nfs4_copy *copy = &c->copy;

    copy->at = copy->hole_len;
    copy->count = copy->len;
    copy->verifier = c->result.verifier;
    copy->calls_count = 1;
    list_init(&copy->unwritten);
    while (copy->calls_count < NFS4_COPY_CALLS_MAX &&
           copy->len - copy->at > nfs4_buffer_size(c->call)) {
        struct nfs4_compound *helper = nfs4_add_helper(c);
        if (helper == NULL)
            break;
        copy->calls_count++;
        nfs4_continue(helper, piece_read(helper));
    }
    return piece_read(c);
}

/* ---- The hole ---- */

static enum nfs4_status copy_punch(struct nfs4_compound *c)
{
    if (c->copy.punch_len == 0)
        return copy_data(c);
    struct fs_request *r = copy_request(c, &c->current, NFS_WRITE);
    r->zeroes = true;
    r->offset = c->op.offset;
    r->len = c->copy.punch_len;
    return nfs4_execute(c, copy_data, copy_status);
}

/* Somebody else may have made the file longer. A WRITE of the hole's last byte cannot truncate it. */
static enum nfs4_status copy_on_not_extended(struct nfs4_compound *c)
{
    if (c->result.error != NFS_NOT_SYNC)
        return copy_status(c);
    c->copy.hole_len--;
    return copy_punch(c);
}

/* Only what the target already has needs zeroing, up to the end of its last block. */
static enum nfs4_status copy_on_target(struct nfs4_compound *c)
{
    struct nfs4_copy *copy = &c->copy;
    const struct fs_attr target = c->result.reply->attr;
    const uint64_t old_len = target.size - MIN(target.size, c->op.offset);

    copy->punch_len = old_len > 0 ? MIN(copy->hole_len, old_len + WIRE_BLOCK) : 0;
    if (copy->hole_len < copy->len || copy->len <= old_len)
        return copy_punch(c);
    struct fs_request *r = copy_request(c, &c->current, NFS_SETATTR);
    r->set_mask = FS_SET_SIZE;
    r->set.size = c->op.offset + copy->len;
    r->has_guard = true;
    r->guard_ctime_ns = target.ctime_ns;
    return nfs4_execute(c, copy_punch, copy_on_not_extended);
}

/* ---- What this COPY takes ---- */

static enum nfs4_status copy_begin(struct nfs4_compound *c, uint64_t data_len)
{
    struct nfs4_copy *copy = &c->copy;
    const uint64_t data_max = (uint64_t)NFS4_COPY_PIECES_MAX * nfs4_buffer_size(c->call);

    copy->len = MIN(copy->len, copy->hole_len + MIN(data_len, data_max));
    if (copy->hole_len == 0)
        return copy_data(c);
    copy_request(c, &c->current, NFS_GETATTR);
    return nfs4_execute(c, copy_on_target, copy_status);
}

static enum nfs4_status copy_seek(struct nfs4_compound *c, bool wants_hole, nfs4_step_fn *then)
{
    struct fs_request *r = copy_request(c, &c->saved, NFS_GETATTR);

    r->op = FS_SEEK;
    r->offset = c->op.from_offset + c->copy.hole_len;
    r->plus = wants_hole;
    return nfs4_execute(c, then, then);
}

/* The data may have been punched since it was found. Clients take a count of 0 for the file's end. */
static enum nfs4_status copy_on_hole_found(struct nfs4_compound *c)
{
    if (c->status != NFS4_OK)
        return c->status == NFS4ERR_NXIO ? NFS4ERR_INVAL : copy_status(c);
    const uint64_t data_len = c->result.reply->offset - c->op.from_offset - c->copy.hole_len;
    return copy_begin(c, MAX(data_len, 1));
}

static enum nfs4_status copy_on_data_found(struct nfs4_compound *c)
{
    struct nfs4_copy *copy = &c->copy;
    const struct fs_reply *reply = c->result.reply;
    const uint64_t from = c->op.from_offset, size = reply->attr.size;

    if (c->status != NFS4_OK && c->status != NFS4ERR_NXIO)
        return copy_status(c);
    if (from > size || c->op.len > size - from)
        return NFS4ERR_INVAL;
    copy->len = MIN(c->op.len != 0 ? c->op.len : size - from, NFS4_COPY_LEN_MAX);
    if (c->op.offset > FS_SIZE_MAX - copy->len)
        return NFS4ERR_FBIG;
    if (copy->len == 0) { /* an empty WRITE checks the target */
        copy_request(c, &c->current, NFS_WRITE);
        return nfs4_execute(c, copy_data, copy_status);
    }
    copy->hole_len = MIN(copy->len, reply->offset - from);
    if (copy->hole_len < copy->len && reply->attr.used < size)
        return copy_seek(c, true, copy_on_hole_found);
    return copy_begin(c, copy->len);
}

/* A call is charged to one volume, and must not wait for another (F7). After XDEV, Linux copies the
 * data itself. After NOTSUPP, it would also send no more COPYs for that mount. */
enum nfs4_status nfs4_copy(struct nfs4_compound *c)
{
    struct fs_request unused;

    if (c->saved.volume == NFS4_ROOT_TREE || c->current.volume == NFS4_ROOT_TREE)
        return NFS4ERR_WRONG_TYPE;
    if (c->saved.volume != c->current.volume)
        return NFS4ERR_XDEV;
    if (c->saved.file == c->current.file)
        return NFS4ERR_INVAL;
    if (nfs4_use_stateid_of(c, &c->saved, c->op.from_stateid, &unused) != NFS4_OK ||
        nfs4_use_stateid(c, &unused) != NFS4_OK)
        return NFS4ERR_BAD_STATEID;
    if (!nfs4_claim_buffer(c))
        return NFS4ERR_REP_TOO_BIG;
    c->copy = (struct nfs4_copy){.len = c->op.len};
    c->piece.leader = c;
    if (c->op.len != 0 && c->op.len <= nfs4_buffer_size(c->call))
        return copy_data(c); /* its holes are not worth the commit of a SEEK */
    return copy_seek(c, false, copy_on_data_found);
}
