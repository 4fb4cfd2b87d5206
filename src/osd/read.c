#include "osd/read.h"

#include <errno.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "base/prng.h"
#include "net/wire_osd.h"
#include "osd/account.h"
#include "osd/admit.h"
#include "osd/ec/ec.h"
#include "osd/ec/shards.h"
#include "osd/fence.h"
#include "osd/internal.h"
#include "osd/layers/layers.h"
#include "osd/lease.h"
#include "osd/object.h"
#include "osd/ops.h"
#include "osd/pg.h"
#include "osd/read_queue.h"
#include "osd/recovery/pace.h"
#include "osd/scrub/repair.h"
#include "osd/wire.h"

/*
 * A client's read at the primary (R7). First it waits for its turn at the object, so that no write
 * of the range is in flight. Then every member of `need` must have granted a lease: that is checked
 * after the request came and before the data is read. Then the store reads, and verifies.
 *
 * A primary that is deposed after that may still answer: at the moment of the check, no other OSD
 * could have acknowledged anything newer.
 *
 * A read of one shard's rows (rows.c) is the same at the primary. Other members skip turn and leases.
 * So does one that is read because it is near (C17). It answers only if what let the read in still holds
 * when the data is there. Its reader has others to ask, so it is not kept waiting for a slow device. For
 * that it reads into memory of its own: the request's is freed with the answer.
 *
 * A near read that is to be confirmed (C27) needs none of those conditions. The object's digest is taken in the
 * step in which the store decides what it reads. The primary takes its own in place of reading.
 */

static void read_step(struct task *task);

static void read_on_begin(struct osd_use *u)
{
    struct osd_read *r = container_of(u, struct osd_read, use);

    r->begun = true;
    loop_wake(r->osd->loop, &r->task);
}

static void read_on_refuse(struct osd_use *u, int status)
{
    struct osd_read *r = container_of(u, struct osd_read, use);

    r->refused = true;
    r->refuse_status = status;
    loop_wake(r->osd->loop, &r->task);
}

static void read_on_store(struct store_read *sr)
{
    struct osd_read *r = container_of(sr, struct osd_read, sr);

    r->done = true;
    loop_wake(r->osd->loop, &r->task);
}

static void read_free(struct osd_read *r)
{
    if (r->charge.requests > 0)
        osd_account_release(r->pg, &r->charge);
    if (r->owns_buf)
        pool_put(&r->osd->near_pool, r->buf);
    pool_put(&r->osd->reads_pool, r);
}

static void read_finish(struct osd_read *r, int status)
{
    struct rpc_request *req = r->req;

    list_remove(&r->link);
    if (r->use.object != NULL)
        osd_use_end(&r->use);
    task_cancel(&r->task);
    read_free(r);
    if (req != NULL)
        rpc_reply_status(req, status);
}

static void read_on_replied(struct rpc_request *req, void *arg)
{
    (void)req;
    read_free(arg);
}

/* One crc for each piece: the store's own for whole blocks, computed for the edges. */
static uint32_t read_encode_crcs(struct osd_read *r)
{
    uint32_t at = 0, count = 0;

    while (at < r->io.len) {
        uint32_t offset = r->io.offset + at;
        uint32_t block = offset / WIRE_BLOCK;
        uint32_t left = WIRE_BLOCK - offset % WIRE_BLOCK;
        uint32_t len = left < r->io.len - at ? left : r->io.len - at;
        uint32_t crc = r->crcs[block - r->sr.offset / WIRE_BLOCK];
        if (len != WIRE_BLOCK)
            crc = crc32c_block(r->sr.id.image, r->io.object, block,
                               r->buf + (offset - r->sr.offset), len);
        put_u32(r->body + 4 * (size_t)count++, crc);
        at += len;
    }
    return 4 * count;
}

static bool read_is_beside_primary(const struct osd_read *r)
{
    return r->req->kind == WIRE_OSD_ROWS && (r->io.flags & WIRE_OSD_LEADS) == 0;
}

static bool read_is_near(const struct osd_read *r)
{
    return (r->io.flags & (WIRE_OSD_NEAR | WIRE_OSD_LEADS)) == WIRE_OSD_NEAR;
}

static bool read_has_digest(const struct osd_read *r)
{
    return (r->io.flags & WIRE_OSD_DIGEST) != 0;
}

/* The checksum of a partial block is computed here, and a coded object's data is decoded here: both need verified input. */
static bool read_leaves_crc_to_client(const struct osd_read *r)
{
    return (r->io.flags & WIRE_OSD_STORED_CRCS) != 0 && r->pg->code.k == 0 &&
           ((r->io.offset | r->io.len) % WIRE_BLOCK == 0 || !RULE(crc_of_partial_blocks));
}

/* What has let a near read in holds still. */
static bool read_holds(const struct osd_read *r)
{
    const bool holds = !read_is_near(r) || read_has_digest(r) ||
                       (r->revision == r->osd->map->revision && osd_admit_is_near(r->pg, r->req));

    MARK_IF(!holds, near_read_is_overtaken_by_a_map);
    return holds || !RULE(near_at_its_end);
}

static void read_count(struct osd_read *r)
{
    uint64_t took_ns = loop_now(r->osd->loop) - r->started_ns;

    if (r->buf != NULL)
        pace_op(&r->osd->pace, took_ns);
    if (took_ns > r->osd->slow_op_ns)
        osd_note_slow_read(r);
    if (read_is_beside_primary(r) && !read_is_near(r))
        return;
    metric_time(&r->osd->counters.read_times, took_ns);
    r->osd->counters.reads_total++;
    r->osd->counters.read_bytes_total += r->io.len;
}

/* The answer is built in the read's own memory, which lives until the net has let go of it. */
static void read_answer(struct osd_read *r)
{
    struct rpc_request *req = r->req;

    list_remove(&r->link);
    if (r->use.object != NULL)
        osd_use_end(&r->use);
    task_cancel(&r->task);
    read_count(r);
    req->status = 0;
    req->reply_body =
        (struct slice){r->body, read_encode_crcs(r) + (read_has_digest(r) ? WIRE_DIGEST_SIZE : 0)};
    req->reply_data = r->buf + (r->io.offset - r->sr.offset);
    req->reply_data_len = r->io.len;
    req->replied = read_on_replied;
    req->replied_arg = r;
    rpc_reply(req);
}

static void read_finish_rows(struct osd_read *r, int status)
{
    struct rpc_request *req = r->req;
    uint8_t body[WIRE_ROWS_ANSWER]; /* so short, it is copied */

    if (status == 0) {
        read_count(r);
        req->reply_body = wire_rows_reply_encode(r->rows_reply, body);
        req->reply_data = r->buf;
        req->reply_data_len = r->sr.len;
    }
    read_finish(r, status);
}

static void read_start_rows(struct osd_read *r)
{
    const int result = osd_rows_start(r);

    if (result != 0 || r->sr.len == 0)
        read_finish_rows(r, result);
}

/* Of all layers that a read may look at. False: one of them is being changed. */
static bool read_put_digest(const struct osd_read *r, uint8_t *out)
{
    uint64_t digest = 0, version;

    for (struct store_id id = r->sr.id; id.image != 0;
         id.image = r->sr.below != NULL && RULE(digest_of_layers)
                        ? osd_layer_below(r->osd, id.image)
                        : 0) {
        const uint64_t own = store_digest(r->osd->store, &id, &version);
        if (own == STORE_DIGEST_BUSY && RULE(digest_at_rest))
            return false;
        if (own != STORE_DIGEST_NOTHING)
            digest = mix64(mix64(digest ^ id.image) ^ own);
    }
    put_u64(out, digest);
    return true;
}

static void read_answer_digest(struct osd_read *r)
{
    uint8_t body[WIRE_DIGEST_SIZE]; /* so short, it is copied */
    const bool is_at_rest = read_put_digest(r, body);

    if (is_at_rest)
        r->req->reply_body = (struct slice){body, sizeof(body)};
    read_finish(r, is_at_rest ? 0 : -EAGAIN);
}

static void read_start_store(struct osd_read *r)
{
    uint32_t first = r->io.offset / STORE_BLOCK * STORE_BLOCK;

    struct store_id id;
    int result = osd_read_id(r->osd, &r->io, &id);
    if (result != 0) {
        read_finish(r, result);
        return;
    }
    store_read_clear(&r->sr);
    r->sr.id = id;
    r->sr.offset = first;
    r->sr.len = wire_pieces(r->io.offset, r->io.len) * STORE_BLOCK;
    r->sr.crcs = r->crcs;
    r->sr.leaves_crc_to_reader = read_leaves_crc_to_client(r);
    r->sr.prompts_defrag = true;
    r->sr.below = store_layer_number(id.image) != 0 ? osd_layer_below : NULL;
    r->sr.below_arg = r->osd;
    r->sr.done = read_on_store;
    if (r->req->kind == WIRE_OSD_ROWS) {
        read_start_rows(r);
        return;
    }
    if (read_has_digest(r) && !read_is_near(r)) {
        read_answer_digest(r);
        return;
    }
    if (read_has_digest(r) &&
        !read_put_digest(r, r->body + 4 * (size_t)(r->sr.len / STORE_BLOCK))) {
        read_finish(r, -EAGAIN);
        return;
    }
    r->buf = read_is_near(r) ? pool_get(&r->osd->near_pool) : rpc_reply_buffer(r->req, r->sr.len);
    r->owns_buf = read_is_near(r) && r->buf != NULL;
    if (r->buf == NULL) {
        read_finish(r, -EBUSY);
        return;
    }
    r->sr.buf = r->buf;
    if (r->owns_buf)
        osd_read_queue_note_start(r->osd, r->sr.len);
    if (!osd_read_blocks(r->pg, &r->sr))
        read_finish(r, -EBUSY);
}

/* Our device does not give it back: another member has it (repair.c). */
static void read_repair(struct osd_read *r)
{
    struct osd_pg *pg = r->pg;
    struct store_id id = {r->sr.bad_image, r->sr.id.object};
    int result = -EAGAIN;

    if (osd_is_unreadable(r->sr.result) && osd_pg_acting(pg))
        result = osd_repair_start(pg, &id);
    read_finish(r, result);
}

/* Others may lead by the time its turn comes, or the image be fenced. */
static void read_step_queued(struct osd_read *r)
{
    int result = r->refused ? r->refuse_status : 0;

    MARK_IF(r->begun && osd_pg_acting(r->pg) && !osd_leased(r->pg), lease_ran_out_in_the_queue);
    MARK_IF(r->refused, read_is_refused_while_queued);
    if (result == 0 && (!osd_pg_acting(r->pg) || !osd_leased(r->pg)) && RULE(lease_at_its_turn))
        result = -EAGAIN;
    if (result == 0)
        result = osd_fence_check_again(r->pg, r->req, &r->io, &r->revision);
    if (result != 0)
        read_finish(r, result);
    else if (r->begun)
        read_start_store(r);
}

static void read_end_near(struct osd_read *r)
{
    osd_read_queue_note_end(r->osd, r->sr.len);
    if (osd_is_unreadable(r->sr.result))
        osd_repair_note(r->osd, &(struct store_id){r->sr.bad_image, r->sr.id.object}, r->pg->id);
    if ((r->sr.result == 0 || r->sr.result == -ENOENT) && r->req != NULL && read_holds(r))
        read_answer(r);
    else
        read_finish(r, -EAGAIN);
}

static void read_step_stored(struct osd_read *r)
{
    if (r->view != NULL) {
        const int result = osd_rows_end(r);
        read_finish_rows(r, result == 0 && !read_holds(r) ? -EAGAIN : result);
    } else if (read_is_near(r)) {
        read_end_near(r);
    } else if (r->sr.below != NULL && osd_image_is_gone(r->osd, r->sr.id.image)) {
        read_finish(r, -EAGAIN); /* if it had to wait, it began anew there, with nothing below */
    } else if (r->sr.result == 0 || r->sr.result == -ENOENT) {
        MARK_IF(!osd_pg_acting(r->pg), read_is_answered_by_who_was_deposed);
        PROBE(read_is_answered, r);
        read_answer(r);
    } else {
        MARK(read_meets_a_bad_block);
        read_repair(r);
    }
}

static void read_step(struct task *task)
{
    struct osd_read *r = container_of(task, struct osd_read, task);

    if (r->buf == NULL)
        read_step_queued(r);
    else if (r->done)
        read_step_stored(r);
}

/* A read that waits only for our own disk is free: no PG is worse off than another there. */
static bool read_charge(struct osd_read *r)
{
    const bool gathers = r->pg->code.k != 0 && r->req->kind == WIRE_OSD_READ;
    const struct osd_charge charge = {.requests = 1, .bytes = gathers ? r->io.len : 0};

    return (r->begun && !gathers) || osd_account_charge(r->pg, &r->charge, charge, false);
}

void osd_read_handle(struct osd_pg *pg, struct rpc_request *req)
{
    struct osd *o = pg->osd;
    struct wire_osd_io io;
    int result = osd_admit_read(pg, req, &io);

    if (result == 0)
        result = osd_admit_object(pg, req, &io);
    if (result == 0)
        result = osd_admit_contents(o, pg, &io);
    struct osd_read *r = result == 0 ? pool_get(&o->reads_pool) : NULL;

    if (r == NULL) {
        rpc_reply_status(req, result == 0 ? -EBUSY : result);
        return;
    }

    memset(r, 0, offsetof(struct osd_read, sr));
    r->osd = o;
    r->pg = pg;
    r->req = req;
    r->io = io;
    r->revision = o->map->revision;
    r->started_ns = osd_arrival_ns(o);
    task_init(&r->task, read_step);
    list_init(&r->link);
    list_push(&pg->reads, &r->link);
    if (read_is_beside_primary(r) || read_is_near(r)) {
        r->begun = true;
        read_start_store(r);
        return;
    }
    r->use = (struct osd_use){
        .kind = OSD_USE_READ,
        .offset = pg->code.k != 0 ? 0 : io.offset, /* all shards are to have one version (E5) */
        .len = pg->code.k != 0 ? STORE_OBJECT_MAX : io.len,
        .is_resident = true,
        .begin = read_on_begin,
        .refuse = read_on_refuse,
    };
    if (osd_use_start(pg, &(struct store_id){io.head, io.object}, &r->use) != 0 ||
        !read_charge(r)) {
        read_finish(r, -EBUSY);
    } else if (r->begun) { /* its turn is now, so what admission has checked still holds */
        task_cancel(&r->task);
        read_start_store(r);
    } else {
        MARK(read_waits_for_a_write);
    }
}

void osd_reads_reset(struct osd_pg *pg)
{
    list_for_each (pos, &pg->reads)
        loop_wake(pg->osd->loop, &container_of(pos, struct osd_read, link)->task);
}

void osd_reads_tick(struct osd_pg *pg, uint64_t now)
{
    list_for_each (pos, &pg->reads) {
        struct osd_read *r = container_of(pos, struct osd_read, link);
        struct rpc_request *req = r->req;
        if (!r->owns_buf || req == NULL || now < r->started_ns + OSD_NEAR_OVERDUE_MS * NS_PER_MS)
            continue;
        MARK(near_read_is_given_up);
        r->req = NULL;
        rpc_reply_status(req, -ETIMEDOUT);
    }
}
