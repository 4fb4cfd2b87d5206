#include <errno.h>
#include <sys/param.h>

#include "base/crc32c.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "gw/nfs/internal.h"
#include "gw/nfs/v4/v4.h"
#include "net/wire_osd.h"
#include "volume/writes.h"

/*
 * Executes an NFS WRITE. The gateway asks the volume's *owner* (the node that runs its database)
 * for permission, writes the data straight to the OSDs, and reports to the owner, which then
 * updates the file's size. The data of an inline file, which is stored in the database, travels
 * with the report instead. A DEALLOCATE is a WRITE of any length that zeroes.
 *
 *   WAITING --no overlapping WRITE here--> ASKING --allowed--> MOVING --> REPORTING --> ANSWERED
 *                                          ^                    |            |
 *                                          +--its epoch has ended, or the file was truncated
 *
 * A late duplicate must never overwrite newer data. A client that has lost its connection resends
 * its WRITEs, here or through another gateway, and once they are acknowledged it writes newer data
 * to the same range. The original may still be in one of two states:
 *
 *   - Allowed, and not ended. The owner permits no overlapping WRITE, and if the original takes
 *     too long, ends the image epoch in which it was allowed. So data is written only under that
 *     epoch, and the end of each WRITE is reported even if its client has gone.
 *   - Not allowed yet. The owner knows whether a duplicate was executed, and when the connection
 *     that carried it began. If our connection is older (the client has left it), or if that is
 *     unknown, we close it without a reply. A client that is still there resends the WRITE on a
 *     new connection. In version 4.1, a duplicate of a WRITE that has ended is never written
 *     (v4/README.md, X3).
 *
 * The owner remembers WRITEs for two minutes. If a call has waited here or in the socket for so
 * long that its duplicate may be forgotten, we also close the connection (NFS_LATE_MS,
 * NFS_STILL_MS).
 */

/* ---- Those to the same bytes, one after the other, as they came ---- */

static bool write_overlaps(const struct nfs_call *a, const struct nfs_call *b)
{
    const uint64_t a_from = a->args.request.offset, b_from = b->args.request.offset;

    return a->file == b->file && a->volume == b->volume && a_from < b_from + b->args.request.len &&
           b_from < a_from + a->args.request.len;
}

/* Also for those that wait and came before: else a large one would wait as long as there are small
 * ones. */
static bool write_has_to_wait(const struct nfs_call *call)
{
    const struct nfs_server *s = call->conn->server;

    list_for_each (pos, &s->writes) {
        if (write_overlaps(call, container_of(pos, struct nfs_call, write_link)))
            return true;
    }
    list_for_each (pos, &s->writes_waiting) {
        if (pos == &call->write_link)
            return false;
        if (write_overlaps(call, container_of(pos, struct nfs_call, write_link)))
            return true;
    }
    return false;
}

/* Its turn has come: nobody else gets its bytes before its connection looks at it. */
static void write_stop_waiting(struct nfs_call *call)
{
    list_remove(&call->write_link);
    list_push(&call->conn->server->writes, &call->write_link);
    nfs_call_finished(call);
}

void nfs_writes_stop_waiting(struct nfs_conn *c)
{
    struct list *next;

    for (struct list *pos = c->server->writes_waiting.next; pos != &c->server->writes_waiting;
         pos = next) {
        struct nfs_call *call = container_of(pos, struct nfs_call, write_link);
        next = pos->next;
        if (call->conn == c)
            write_stop_waiting(call);
    }
}

void nfs_write_release(struct nfs_call *call)
{
    struct nfs_server *s = call->conn->server;
    struct list *next;

    if (list_empty(&call->write_link))
        return;
    list_remove(&call->write_link);
    for (struct list *pos = s->writes_waiting.next; pos != &s->writes_waiting; pos = next) {
        struct nfs_call *other = container_of(pos, struct nfs_call, write_link);
        next = pos->next;
        if (write_overlaps(call, other) && !write_has_to_wait(other))
            write_stop_waiting(other);
    }
}

/* ---- Questions and reports ---- */

/* Stands for this call of this client, through whichever gateway it comes. Not for its data: a
 * client may send newer ones under the same xid. */
static uint64_t write_identity(const struct nfs_call *call)
{
    uint8_t what[20];

    if (call->compound != NULL)
        return nfs4_operation_id(call->compound);
    put_u64(what, call->file);
    put_u64(what + 8, call->args.request.offset);
    put_u32(what + 16, call->args.data_len);
    return call->conn->host_id ^ ((uint64_t)call->rpc.xid << 32 | crc32c(NFS_WRITE, what, 20));
}

/* A session may resend by any of its connections, so their ages do not tell which copy is late. */
static bool write_is_once_only(const struct nfs_call *call)
{
    return call->compound != NULL && RULE(write_once);
}

static void write_ask(struct nfs_call *call)
{
    struct nfs_server *s = call->conn->server;
    struct nfs_meta *m = &call->meta;

    s->write_last += s->write_last == UINT32_MAX ? 2 : 1; /* never 0 */
    m->request.op = FS_WRITE_CHECK;
    m->request.text.len = 0;
    m->request.cookie = write_identity(call);
    m->request.how = write_is_once_only(call) ? FS_EXCLUSIVE : FS_UNCHECKED;
    m->write = s->write_last;
    m->conn_ns = call->conn->began_ns;
    m->copy_ms = m->known_ms = UINT32_MAX;
    m->repeats = false;
    nfs_call_ask(call, NFS_CALL_ASKING);
}

/* FS_WRITTEN; FS_NOT_WRITTEN, if some of its bytes may be there; FS_GETATTR, if none are: then only
 * that it is over. */
static void write_report(struct nfs_call *call, enum fs_op op)
{
    struct nfs_meta *m = &call->meta;

    m->request.op = op;
    if (op != FS_WRITTEN)
        m->request.text.len = 0;
    m->request.cuts = call->cuts;
    m->repeats = op != FS_GETATTR;
    nfs_call_ask(call, NFS_CALL_REPORTING);
}

static void write_report_failure(struct nfs_call *call, enum nfs_error failure)
{
    call->failure = failure;
    write_report(call, FS_NOT_WRITTEN);
}

/* Nobody can say what became of it, or will: the client sends it again. */
static void write_drop(struct nfs_call *call)
{
    call->conn->must_end = true;
    nfs_write_release(call);
}

/* It was allowed, or has left bytes somewhere, and is not done by this connection any more. */
static void write_give_up(struct nfs_call *call)
{
    call->conn->must_end = true;
    write_report(call, call->has_moved ? FS_NOT_WRITTEN : FS_GETATTR);
}

static void write_again(struct nfs_call *call)
{
    if (++call->tries == NFS_TRIES_MAX)
        write_give_up(call);
    else
        write_ask(call);
}

/* ---- Steps ---- */

void nfs_write_start(struct nfs_call *call)
{
    struct nfs_server *s = call->conn->server;

    if (write_has_to_wait(call)) {
        nfs_call_await(call, NFS_CALL_WAITING);
        list_push(&s->writes_waiting, &call->write_link);
    } else {
        list_push(&s->writes, &call->write_link);
        write_ask(call);
    }
}

/* Nothing had come since, and then it came: the network may have held it up. */
static bool write_may_have_been_sent_before(const struct nfs_call *call, uint64_t now, uint64_t ago)
{
    return now - call->quiet.to_ns <= ago && now - call->quiet.from_ns > ago;
}

/* Before the owner's memory begins: then it may have been under way for long enough for its client
 * to go on elsewhere, or the client is known to have left. */
static bool write_may_have_been_done_before(const struct nfs_call *call, uint64_t now)
{
    const uint64_t came_ago = now - call->came_ns, known_ago = call->meta.known_ms * NS_PER_MS;
    const uint64_t moved_ago = known_ago + NFS_MOVE_MS * NS_PER_MS;

    return came_ago > moved_ago || write_may_have_been_sent_before(call, now, moved_ago) ||
           (came_ago > known_ago && loop_conn_is_over(call->conn->socket.conn));
}

/* May a copy of it have been done that came by a newer connection? */
static bool write_may_be_late(const struct nfs_call *call)
{
    const uint64_t now = loop_now(call->conn->server->loop);
    const uint64_t ago_ns = call->meta.copy_ms * NS_PER_MS;

    if (now - call->started_ns > NFS_WRITE_MS * NS_PER_MS ||
        now - call->came_ns > NFS_LATE_MS * NS_PER_MS)
        return true;
    if (call->meta.known_ms != UINT32_MAX && write_may_have_been_done_before(call, now))
        return true;
    /* Counted by the owner's clock: up to 2 % slower or faster than ours. */
    return call->meta.copy_ms != UINT32_MAX && now - call->conn->began_ns >= ago_ns - ago_ns / 50;
}

/* Another copy has ended, so this one writes nothing. If that failed, the client starts a new WRITE. */
static void write_skip(struct nfs_call *call)
{
    MARK(copy_of_a_write_is_skipped);
    call->failure = call->meta.copy_ms == WRITES_COPY_WRITTEN ? NFS_OK : NFS_JUKEBOX;
    write_report(call, call->has_moved ? FS_NOT_WRITTEN : FS_GETATTR);
}

/* Recorded holes are zeroed too, since a WRITE that was never reported may have left data in them. */
static void write_zeros(struct nfs_call *call)
{
    struct fs_request *r = &call->meta.request;
    const uint64_t blocks = (call->meta.reply.attr.size + WIRE_BLOCK - 1) / WIRE_BLOCK;
    const uint64_t end = MIN(r->offset + r->len, blocks * WIRE_BLOCK);

    call->cuts = call->meta.reply.cuts;
    call->io.epoch = r->count = (uint32_t)call->meta.owner_epoch;
    r->set.size = end;
    if (end <= r->offset) {
        write_report(call, FS_WRITTEN);
        return;
    }
    call->has_moved = true;
    nfs_call_move(call, CLIENT_ZERO, end - r->offset);
}

static void write_take_permission(struct nfs_call *call)
{
    const struct nfs_meta *m = &call->meta;

    if (m->result == -ENOENT) {
        nfs_call_refuse(call, NFS_STALE);
    } else if (m->result != 0) {
        write_drop(call);
    } else if (m->reply.status != 0 && call->has_moved) {
        write_report_failure(call, nfs_error_of(m->reply.status));
    } else if (m->reply.status != 0) {
        nfs_call_refuse(call, nfs_error_of(m->reply.status));
    } else if (write_is_once_only(call) && m->copy_ms != WRITES_COPY_NONE) {
        write_skip(call);
    } else if (write_may_be_late(call)) {
        write_give_up(call);
    } else if (call->failure != NFS_OK) { /* a COPY has no data for it (v4/README.md, X10) */
        write_report(call, FS_NOT_WRITTEN);
    } else if (m->request.zeroes) {
        write_zeros(call);
    } else if (m->reply.wants_bytes) {
        call->cuts = m->reply.cuts;
        call->meta.request.text = (struct slice){call->buf, call->args.data_len};
        call->meta.request.count = (uint32_t)m->owner_epoch;
        write_report(call, FS_WRITTEN);
    } else {
        call->cuts = m->reply.cuts;
        call->has_moved = true;
        call->io.epoch = (uint32_t)m->owner_epoch;
        nfs_call_move(call, CLIENT_WRITE, call->args.data_len);
    }
}

/* A fenced client and one that is being closed say nothing about a write: it may still be under
 * way, and nobody must hear that it is over. */
static bool write_is_unknown(const struct nfs_call *call)
{
    const int result = call->io.result;

    return result == -EPERM || result == -ECANCELED || result == -ETIMEDOUT;
}

static void write_take_bytes(struct nfs_call *call)
{
    const int result = call->io.result;

    if (result == 0)
        write_report(call, FS_WRITTEN);
    else if (result == -EKEYREVOKED)
        write_again(call);
    else if (result == -EAGAIN) /* our map is late; the client sends it again */
        write_give_up(call);
    else if (write_is_unknown(call))
        write_drop(call);
    else if (result == -ENOENT)
        nfs_call_refuse(call, NFS_STALE);
    else
        write_report_failure(call, result == -ENOSPC ? NFS_NOSPC : NFS_IO);
}

static void write_take_answer(struct nfs_call *call)
{
    const struct nfs_meta *m = &call->meta;

    if (m->result == -ENOENT)
        nfs_call_refuse(call, NFS_STALE);
    else if (m->result != 0)
        write_drop(call);
    else if (call->failure != NFS_OK)
        nfs_call_refuse(call, call->failure);
    else if (m->reply.status == -EAGAIN)
        write_again(call);
    else if (m->reply.status == -ESTALE)
        write_report_failure(call, NFS_STALE);
    else if (m->reply.status != 0)
        nfs_call_refuse(call, nfs_error_of(m->reply.status));
    else
        nfs_call_answer_written(call);
}

void nfs_write_take_result(struct nfs_call *call)
{
    if (call->state == NFS_CALL_WAITING)
        write_ask(call);
    else if (call->state == NFS_CALL_ASKING)
        write_take_permission(call);
    else if (call->state == NFS_CALL_MOVING)
        write_take_bytes(call);
    else
        write_take_answer(call);
}

/* ---- When the client has gone ---- */

/* What the owner has to hear yet. False: nothing. */
static bool write_last_report(const struct nfs_call *call, enum fs_op *op)
{
    const struct nfs_meta *m = &call->meta;
    const bool is_answered = m->result == 0;

    *op = call->has_moved ? FS_NOT_WRITTEN : FS_GETATTR;
    if (call->state == NFS_CALL_ASKING)
        return is_answered && (m->reply.status == 0 || call->has_moved);
    if (call->state == NFS_CALL_MOVING) {
        *op = call->io.result == 0 ? FS_WRITTEN : FS_NOT_WRITTEN;
        return !write_is_unknown(call);
    }
    return call->state == NFS_CALL_REPORTING && m->request.op == FS_WRITTEN && is_answered &&
           (m->reply.status == -EAGAIN || m->reply.status == -ESTALE);
}

void nfs_write_take_last(struct nfs_call *call)
{
    enum fs_op op;

    if (write_last_report(call, &op))
        write_report(call, op);
    else
        nfs_write_release(call);
}
