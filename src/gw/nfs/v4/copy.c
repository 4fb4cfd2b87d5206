/*
 * COPY within a volume (RFC 7862, 15.2), from the saved file to the current one. The gateway runs the
 * READs and WRITEs that the client would have sent, one at a time, through the call's buffer.
 *
 * One COPY takes a hole of the source and some of the data behind it. Either may be empty. The
 * client asks again for the rest.
 *
 *   SEEK data --> SEEK hole --> GETATTR --> SETATTR --> WRITE zeros --> READ <--> WRITE --> the result
 *                 if sparse     |---------- for a hole -----------|
 *
 * The replies that decide on the ranges are recorded, so a retry makes the same WRITEs (X10).
 */

#include "gw/nfs/v4/internal.h"
#include "net/wire_osd.h"

static nfs4_step_fn copy_next;

/* ---- Requests and results ---- */

/* A snapshot records nothing, but always gives the same answer. */
static struct fs_request *copy_request(struct nfs4_compound *c, const struct nfs4_file *f,
                                       enum nfs_procedure procedure)
{
    struct fs_request *r = nfs4_request(c, procedure);

    c->call->args.handle.base = f->handle;
    c->copy.is_recorded =
        procedure != NFS_READ && procedure != NFS_WRITE && !nfs4_is_in_snapshot(f);
    c->part++;
    return r;
}

static enum nfs4_status copy_execute(struct nfs4_compound *c, const struct nfs4_file *f,
                                     nfs4_step_fn *on_success, nfs4_step_fn *on_failure)
{
    const struct nfs4_stateid stateid = f == &c->saved ? c->op.from_stateid : c->op.stateid;
    const enum nfs4_status status = nfs4_use_stateid_of(c, f, stateid, &c->call->args.request);

    return status != NFS4_OK ? status : nfs4_execute(c, on_success, on_failure);
}

/* Linux repeats the COPY until the COMMIT behind it gives the same verifier. */
static enum nfs4_status copy_put(struct nfs4_compound *c)
{
    xdr_put_u32(c->out, 0); /* no callback will follow */
    xdr_put_u64(c->out, c->copy.at);
    xdr_put_u32(c->out, NFS4_FILE_SYNC);
    xdr_put_u64(c->out, c->copy.verifier);
    xdr_put_u32(c->out, true); /* consecutive */
    xdr_put_u32(c->out, true); /* synchronous */
    return NFS4_OK;
}

static bool file_is_irregular(const struct nfs4_file *f)
{
    return f->has_attr && f->attr.type != FS_FILE;
}

/* As with write(2), the count of what was done comes first, and the next COPY meets the error. */
static enum nfs4_status copy_fail(struct nfs4_compound *c)
{
    const struct nfs4_copy *copy = &c->copy;

    if (copy->at > copy->hole_len)
        return copy_put(c);
    if (file_is_irregular(&c->saved) || file_is_irregular(&c->current))
        return NFS4ERR_WRONG_TYPE;
    return copy->read_status != NFS4_OK ? copy->read_status : c->status;
}

/* ---- The data ---- */

static uint32_t copy_piece_len(const struct nfs4_compound *c)
{
    return (uint32_t)MIN(c->copy.len - c->copy.at, nfs4_buffer_size(c->call));
}

static enum nfs4_status copy_on_written(struct nfs4_compound *c)
{
    c->copy.at += copy_piece_len(c);
    c->copy.read_status = NFS4_OK;
    return copy_next(c);
}

/* A piece that could not be read becomes a failed WRITE, or a late original might still write it. */
static enum nfs4_status copy_write(struct nfs4_compound *c)
{
    struct fs_request *r = copy_request(c, &c->current, NFS_WRITE);

    r->offset = c->op.offset + c->copy.at;
    r->len = c->call->args.data_len = copy_piece_len(c);
    if (c->copy.read_status != NFS4_OK)
        c->call->failure = NFS_IO;
    return copy_execute(c, &c->current, copy_on_written, copy_fail);
}

static enum nfs4_status copy_on_read(struct nfs4_compound *c)
{
    const bool has_shrunk = c->status == NFS4_OK && c->result.count < copy_piece_len(c);

    c->copy.read_status = has_shrunk ? NFS4ERR_INVAL : c->status;
    return copy_write(c);
}

static enum nfs4_status copy_next(struct nfs4_compound *c)
{
    c->copy.verifier = c->result.verifier;
    if (c->copy.at == c->copy.len)
        return copy_put(c);
    struct fs_request *r = copy_request(c, &c->saved, NFS_READ);
    r->offset = c->op.from_offset + c->copy.at;
    r->len = copy_piece_len(c);
    return copy_execute(c, &c->saved, copy_on_read, copy_on_read);
}

/* ---- The hole ---- */

static enum nfs4_status copy_punch(struct nfs4_compound *c)
{
    c->copy.at = c->copy.hole_len;
    if (c->copy.punch_len == 0)
        return copy_next(c);
    struct fs_request *r = copy_request(c, &c->current, NFS_WRITE);
    r->zeroes = true;
    r->offset = c->op.offset;
    r->len = c->copy.punch_len;
    return copy_execute(c, &c->current, copy_next, copy_fail);
}

/* Somebody else may have made the file longer. A WRITE of the hole's last byte cannot truncate it. */
static enum nfs4_status copy_on_not_extended(struct nfs4_compound *c)
{
    if (c->result.error != NFS_NOT_SYNC)
        return copy_fail(c);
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
    return copy_execute(c, &c->current, copy_punch, copy_on_not_extended);
}

/* ---- What this COPY takes ---- */

static enum nfs4_status copy_begin(struct nfs4_compound *c, uint64_t data_len)
{
    struct nfs4_copy *copy = &c->copy;
    const uint64_t data_max = (uint64_t)NFS4_COPY_PIECES_MAX * nfs4_buffer_size(c->call);

    copy->len = MIN(copy->len, copy->hole_len + MIN(data_len, data_max));
    if (copy->hole_len == 0)
        return copy_next(c);
    copy_request(c, &c->current, NFS_GETATTR);
    return nfs4_execute(c, copy_on_target, copy_fail);
}

static enum nfs4_status copy_seek(struct nfs4_compound *c, bool wants_hole, nfs4_step_fn *then)
{
    struct fs_request *r = copy_request(c, &c->saved, NFS_GETATTR);

    r->op = FS_SEEK;
    r->offset = c->op.from_offset + c->copy.hole_len;
    r->plus = wants_hole;
    return copy_execute(c, &c->saved, then, then);
}

/* The data may have been punched since it was found. Clients take a count of 0 for the file's end. */
static enum nfs4_status copy_on_hole_found(struct nfs4_compound *c)
{
    if (c->status != NFS4_OK)
        return c->status == NFS4ERR_NXIO ? NFS4ERR_INVAL : copy_fail(c);
    const uint64_t data_len = c->result.reply->offset - c->op.from_offset - c->copy.hole_len;
    return copy_begin(c, MAX(data_len, 1));
}

static enum nfs4_status copy_on_data_found(struct nfs4_compound *c)
{
    struct nfs4_copy *copy = &c->copy;
    const struct fs_reply *reply = c->result.reply;
    const uint64_t from = c->op.from_offset, size = reply->attr.size;

    if (c->status != NFS4_OK && c->status != NFS4ERR_NXIO)
        return copy_fail(c);
    if (from > size || c->op.len > size - from)
        return NFS4ERR_INVAL;
    copy->len = MIN(c->op.len != 0 ? c->op.len : size - from, NFS4_COPY_LEN_MAX);
    if (c->op.offset > FS_SIZE_MAX - copy->len)
        return NFS4ERR_FBIG;
    if (copy->len == 0) /* an empty WRITE checks the target */
        return copy_write(c);
    copy->hole_len = MIN(copy->len, reply->offset - from);
    if (copy->hole_len < copy->len && reply->attr.used < size)
        return copy_seek(c, true, copy_on_hole_found);
    return copy_begin(c, copy->len);
}

/* A call is charged to one volume, and must not wait for another (F7). After XDEV, Linux copies the
 * data itself. After NOTSUPP, it would also send no more COPYs for that mount. */
enum nfs4_status nfs4_copy(struct nfs4_compound *c)
{
    if (c->saved.volume == NFS4_ROOT_TREE || c->current.volume == NFS4_ROOT_TREE)
        return NFS4ERR_WRONG_TYPE;
    if (c->saved.volume != c->current.volume)
        return NFS4ERR_XDEV;
    if (c->saved.file == c->current.file)
        return NFS4ERR_INVAL;
    if (!nfs4_claim_buffer(c))
        return NFS4ERR_REP_TOO_BIG;
    c->copy = (struct nfs4_copy){.read_status = NFS4_OK};
    return copy_seek(c, false, copy_on_data_found);
}
