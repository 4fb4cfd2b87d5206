#include "client/internal.h"

#include <errno.h>

#include "base/crc32c.h"
#include "base/log.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/state.h"
#include "client/access.h"

/*
 *        +--------timer, or the map names another route-------+
 *        v                                                    |
 *     WAITING --there is a primary--> SENT --not now----------+
 *      ^  |                           ^  |+--another route----> SENT
 *      |  |                           |  +---final answer-----> DONE
 *      |  +---fenced---+   +--fenced--|--+
 *      |               v   v          |
 *      +--a new id-- UNNAMED --a new id  (or DONE with -EPERM: it may have been executed)
 *
 * A part keeps its number (seq) on every attempt. So if an attempt was executed without our hearing
 * of it, the next one finds it (R10). `maybe_executed` records what attempts that ended in another
 * way may have done.
 *
 * A write whose window is full begins as UNNAMED.
 *
 * A write that another one takes along goes from WAITING to CARRIED. It ends with that one, or waits again (C18).
 */

static const uint32_t part_moves[] = {
    [CLIENT_PART_WAITING] = TO(CLIENT_PART_WAITING) | TO(CLIENT_PART_SENT) |
                            TO(CLIENT_PART_UNNAMED) | TO(CLIENT_PART_CARRIED) |
                            TO(CLIENT_PART_DONE),
    [CLIENT_PART_SENT] = TO(CLIENT_PART_WAITING) | TO(CLIENT_PART_SENT) | TO(CLIENT_PART_UNNAMED) |
                         TO(CLIENT_PART_DONE),
    [CLIENT_PART_UNNAMED] = TO(CLIENT_PART_WAITING) | TO(CLIENT_PART_SENT) | TO(CLIENT_PART_DONE),
    [CLIENT_PART_CARRIED] = TO(CLIENT_PART_WAITING) | TO(CLIENT_PART_DONE),
    [CLIENT_PART_DONE] = 0,
};

static bool part_is_write(const struct client_part *p)
{
    return client_op_is_write(p->op);
}

static void part_check(const struct client_part *p)
{
    switch (p->state) {
    case CLIENT_PART_WAITING:
    case CLIENT_PART_CARRIED:
        check(!part_is_write(p) || p->seq != 0);
        break;
    case CLIENT_PART_SENT:
        check(!part_is_write(p) || p->seq >= p->window->seqs.floor);
        check(!loop_timer_is_running(&p->timer));
        break;
    case CLIENT_PART_UNNAMED:
        check(part_is_write(p) && p->seq == 0 && !p->maybe_executed);
        break;
    case CLIENT_PART_DONE:
        check(p->seq == 0);
        break;
    }
}

static void part_move(struct client_part *p, enum client_part_state next)
{
    check(state_may_move(part_moves, p->state, next));

    p->state = next;
    part_check(p);
}

/* ---- Names: client id and seq ---- */

uint64_t client_part_new_seq(const struct client_part *p)
{
    struct client *c = p->client;

    check(c->id_state == CLIENT_ID_VALID);
    const uint64_t seq = seq_window_take(&p->window->seqs);
    check(seq != 0);
    c->named_count++;
    return seq;
}

static void part_wake_unnamed(struct client *c, const struct client_window *w)
{
    if (!list_empty(&w->waiting) && !seq_window_is_full(&w->seqs))
        loop_wake(c->loop, &container_of(w->waiting.next, struct client_part, window_link)->task);
}

/* False: it waits in line for a place in its window. */
static bool part_take_name(struct client_part *p)
{
    struct client_window *w = p->window;

    if (seq_window_is_full(&w->seqs) ||
        (!list_empty(&w->waiting) && w->waiting.next != &p->window_link)) {
        if (list_empty(&p->window_link))
            list_push(&w->waiting, &p->window_link);
        client_account_stall_part(p);
        return false;
    }
    list_remove(&p->window_link);
    p->seq = client_part_new_seq(p);
    part_wake_unnamed(p->client, w);
    return true;
}

static void part_drop_name(struct client_part *p)
{
    struct client *c = p->client;

    if (p->seq == 0)
        return;
    seq_window_answer(&p->window->seqs, p->seq);
    part_wake_unnamed(c, p->window);
    p->seq = 0;
    c->named_count--;
    if (c->named_count == 0)
        loop_wake(c->loop, &c->id_task);
}

static void part_enter_window(struct client_part *p)
{
    p->window = client_lane_window(p->op->handle, p->object);
    p->window->parts++;
    list_init(&p->window_link);
}

static void part_leave_window(struct client_part *p)
{
    struct client_window *w = p->window;

    if (!list_empty(&p->window_link)) {
        list_remove(&p->window_link);
        part_wake_unnamed(p->client, w);
    }
    if (--w->parts == 0 && w->is_shared)
        client_lane_split_window(p->op->handle->lane, w);
}

/* ---- The route ---- */

/* 0; -ENOENT: the image is deleted; -EAGAIN: the map shows nobody to ask. */
static int part_find_route(const struct client_part *p, struct client_route *out)
{
    const struct map *map = p->client->map;
    const struct map_image *image = map_image(map, p->op->handle->id);

    memset(out, 0, sizeof(*out));
    if (image == NULL)
        return -ENOENT;
    const struct map_pool *pool = map_pool(map, image->pool);
    if (pool == NULL)
        return -ENOENT;
    out->pg = map_pg_of(pool, image, p->object);

    const struct map_pg *pg = map_pg(map, out->pg);
    if (pg == NULL || pg->primary == 0)
        return -EAGAIN;
    const struct map_osd *osd = map_osd(map, pg->primary);
    if (osd == NULL)
        return -EAGAIN;
    out->epoch = pg->epoch;
    out->primary = osd->id;
    out->incarnation = osd->incarnation;
    out->serves = osd->up && pg->active;
    out->is_coded = pool->data_shards != 0;
    /* Writes wait for a read-only image. Those of a read-only host go out, and are refused. */
    out->is_read_only =
        image->read_only && !access_host_is_read_only(p->client->map, p->client->config.home);
    return 0;
}

static bool part_route_is_same(const struct client_route *a, const struct client_route *b)
{
    return a->pg == b->pg && a->epoch == b->epoch && a->primary == b->primary &&
           a->incarnation == b->incarnation && a->serves == b->serves;
}

/* ---- One attempt ---- */

static void part_step(struct task *task);

static void part_on_answer(struct rpc_call *call)
{
    struct client_part *p = container_of(call, struct client_part, call);

    p->call_is_done = true;
    client_near_hear(p->client, call);
    loop_wake(p->client->loop, &p->task);
}

static void part_on_timer(struct loop_timer *timer)
{
    struct client_part *p = container_of(timer, struct client_part, timer);

    loop_wake(p->client->loop, &p->task);
}

/* Bytes of the piece that begins at `done` bytes into the part. */
static uint32_t part_piece_len(const struct client_part *p, uint32_t done)
{
    uint32_t len = WIRE_BLOCK - (p->offset + done) % WIRE_BLOCK;

    return len < p->len - done ? len : p->len - done;
}

/* The checksum of each piece of the part's data, as wire_osd.h has them, one u32 each. */
static void part_compute_crcs(const struct client_part *p, uint8_t *out)
{
    for (uint32_t done = 0; done < p->len; out += 4) {
        uint32_t len = part_piece_len(p, done);
        put_u32(out, crc32c_block(p->root, p->object, (p->offset + done) / WIRE_BLOCK,
                                  p->data + done, len));
        done += len;
    }
}

static uint32_t part_crcs_size(const struct client_part *p)
{
    return 4 * wire_pieces(p->offset, p->len);
}

/* After a mismatch the OSD must check the CRC-32C too, or it would never repair a damaged one. */
static bool part_accepts_stored_crcs(const struct client_part *p)
{
    return p->op->kind == CLIENT_READ && (!p->has_failed_crc || !RULE(full_check_after_mismatch));
}

/* Only before the first attempt (C28). If the caller changes the data later, the OSD has to notice. */
void client_part_checksum(struct client_part *p)
{
    if (p->has_crcs && RULE(single_checksum))
        return;
    part_compute_crcs(p, p->body + WIRE_OSD_IO_SIZE);
    p->has_crcs = true;
}

static bool part_read_is_intact(struct client_part *p)
{
    uint8_t expected[4 * WIRE_OSD_PIECES_MAX];
    const uint32_t size = part_crcs_size(p);
    const uint32_t body_len = size + (p->confirm != NULL ? WIRE_DIGEST_SIZE : 0);

    if (p->call.reply_data_len != p->len || p->call.reply_body.len != body_len)
        return false;
    part_compute_crcs(p, expected);
    return memcmp(expected, p->call.reply_body.base, size) == 0;
}

/* These two run on a network loop, unless that declines the call. */
static void part_prepare_write(struct rpc_call *call)
{
    client_part_checksum(container_of(call, struct client_part, call));
}

static void part_verify_read(struct rpc_call *call)
{
    struct client_part *p = container_of(call, struct client_part, call);

    p->is_verified = part_read_is_intact(p);
}

/* Reads and writes may be lent. The other calls carry no data. */
static void part_start_call(struct client_part *p)
{
    static const struct relay_work write_work = {.prepare = part_prepare_write};
    static const struct relay_work read_work = {.verify = part_verify_read};
    const bool is_write = p->op->kind == CLIENT_WRITE, is_read = p->op->kind == CLIENT_READ;

    if (RULE(fresh_verdict))
        p->is_verified = false;
    if ((is_write || is_read) && client_offer(p, &p->call, is_write ? &write_work : &read_work))
        return;
    if (is_write)
        client_part_checksum(p);
    rpc_call_start(p->client->config.net, &p->call);
}

static uint32_t part_flags(const struct client_part *p)
{
    return (p->op->reserve ? WIRE_OSD_RESERVE : 0) | (p->op->is_trim ? WIRE_OSD_TRIM : 0) |
           (p->near != 0 ? WIRE_OSD_NEAR : 0) | (p->confirm != NULL ? WIRE_OSD_DIGEST : 0) |
           (p->op->handle->has_tail ? WIRE_OSD_TAIL : 0) |
           (part_accepts_stored_crcs(p) ? WIRE_OSD_STORED_CRCS : 0);
}

/* The fixed part of the body; it differs between attempts in the floor. */
static void part_put_body(struct client_part *p)
{
    const struct client *c = p->client;
    struct wire_osd_io io = {
        .image = p->op->handle->id,
        .object = p->object,
        .image_epoch = part_is_write(p) ? p->op->handle->epoch : p->op->handle->read_epoch,
        .flags = part_flags(p),
        .offset = p->offset,
        .len = p->len,
    };

    if (part_is_write(p)) {
        io.client = c->id;
        io.seq = p->seq;
        io.floor = p->window->seqs.floor;
    } else {
        io.seq = p->op->handle->snapshot;
    }
    wire_osd_io_put(p->body, &io);
}

/* For a request that the primary may answer without its members. The body has been put. */
static void part_put_fresh_flag(struct client_part *p)
{
    uint8_t *flags = p->body + WIRE_OSD_FLAGS_AT;

    if (p->client->config.home != 0)
        put_u32(flags, get_u32(flags) | client_fresh_flag(p->op->handle, p->route.primary));
}

/* `near`: who is asked in place of the primary, or NULL. */
static void part_address(struct client_part *p, const struct map_osd *near)
{
    const struct client *c = p->client;
    struct rpc_call *call = &p->call;

    rpc_call_clear(call);
    call->to = net_endpoint_make(NET_OSD, near != NULL ? near->id : p->route.primary);
    call->pg = p->route.pg;
    call->epoch = p->route.epoch;
    call->to_incarnation = near != NULL ? near->incarnation : p->route.incarnation;
    call->revision = client_near_revision(p);
    call->body = (struct slice){p->body, WIRE_OSD_IO_SIZE};
    call->deadline_ns = loop_turn_ns(c->loop) + CLIENT_TRY_MS * NS_PER_MS;
    call->done = part_on_answer;
}

static bool part_may_cut_short(const struct client_part *p)
{
    return p->op->kind == CLIENT_READ && !p->has_had_shortcut;
}

static void part_send(struct client_part *p, const struct map_osd *near)
{
    struct client *c = p->client;
    struct rpc_call *call = &p->call;

    part_put_body(p);
    p->call_is_done = false;
    loop_timer_stop(c->loop, &p->timer);
    part_move(p, CLIENT_PART_SENT);
    if (p->route.is_coded && part_may_cut_short(p) && client_rows_ask(p))
        return;
    part_address(p, near);
    switch (p->op->kind) {
    case CLIENT_WRITE:
        call->kind = WIRE_OSD_WRITE;
        call->body.len += part_crcs_size(p);
        p->iov = (struct iovec){p->data, p->len};
        call->data = client_part_carries(p) ? p->iovs : &p->iov;
        call->data_count = client_part_carries(p) ? (int)p->joint.count : 1;
        break;
    case CLIENT_READ:
        part_put_fresh_flag(p);
        call->kind = WIRE_OSD_READ;
        call->body_buf = p->crcs;
        call->body_buf_size = sizeof(p->crcs);
        call->data_buf = p->data;
        call->data_buf_size = p->len;
        if (p->confirm != NULL)
            client_confirm_ask(p);
        break;
    case CLIENT_ZERO:
        if (RULE(fresh_local_zeros))
            part_put_fresh_flag(p);
        call->kind = WIRE_OSD_ZERO;
        break;
    case CLIENT_EXTENTS:
        if (RULE(fresh_local_extents))
            part_put_fresh_flag(p);
        client_extents_ask(p);
        break;
    case CLIENT_OBJECTS:
        part_put_fresh_flag(p);
        client_objects_ask(p);
        break;
    case CLIENT_FLUSH:
        never("a flush has no parts");
    }
    part_start_call(p);
}

/*
 * The epoch of a block device's handle is over. A newer map, which comes soon, tells who ended it.
 * If it does not come, it was most likely another client.
 */
static int part_judge_revoked(const struct client_part *p)
{
    const struct client_handle *handle = p->op->handle;

    if (handle->volume != 0 || client_handle_is_fenced(handle))
        return -EKEYREVOKED;
    if (!part_is_write(p) || client_pen_goes_on(handle))
        return -EAGAIN;
    return client_handle_lost_pen(handle) || p->tries >= CLIENT_TRIES_REVOKED ? -EREMCHG : -EAGAIN;
}

/* The result of the attempt. If an OSD that has not seen our map says -ENOENT, it means "not yet",
 * not "not any more". */
static int part_judge_answer(struct client_part *p)
{
    struct client *c = p->client;
    int status = p->call.status;

    if (status == 0 && p->op->kind == CLIENT_READ && !p->is_verified && !part_read_is_intact(p)) {
        c->status.crc_errors_total++;
        p->has_failed_crc = true;
        log_warn("client", "read failed its checksums osd=%u pg=%u.%x object=%llu",
                 (uint32_t)net_endpoint_id(p->call.to), (uint32_t)(p->route.pg >> 32),
                 (uint32_t)p->route.pg, (unsigned long long)p->object);
        return -EBADMSG;
    }
    if (status == 0 && p->op->kind == CLIENT_EXTENTS)
        return client_extents_take(p);
    if (status == 0 && p->op->kind == CLIENT_OBJECTS)
        return client_objects_take(p);
    if (status == -ENOENT && p->call.reply_revision < c->map->revision &&
        map_image(c->map, p->op->handle->id) != NULL)
        return -EAGAIN;
    if (status == -EKEYREVOKED)
        return part_judge_revoked(p);
    if (status == -ECANCELED && !p->call.answered)
        return -EAGAIN; /* we gave the attempt up ourselves: the map names another primary */
    return status;
}

/* Results that no retry can cure. After any other result of an OSD or the network, we try again. */
static bool part_is_final(int status)
{
    switch (status) {
    case 0:
    case -ENOENT:
    case -EINVAL:
    case -ENOSPC:
    case -EROFS:
    case -ENODATA:
    case -EKEYREVOKED:
    case -EREMCHG:
    case -ECANCELED:
        return true;
    default:
        return false;
    }
}

/* Does the answer say that this attempt was not executed and never will be? */
static bool part_is_surely_not_executed(const struct client_part *p, int status)
{
    if (!p->call.answered)
        return status == -ECONNREFUSED || status == -EBUSY;
    return status == -EPERM || status == -EBUSY || status == -EBADMSG ||
           p->call.status == -EKEYREVOKED;
}

/* ---- Waiting ---- */

static uint64_t part_backoff_ns(const struct client_part *p)
{
    uint64_t ms = CLIENT_BACKOFF_MS_MIN;

    for (uint32_t i = 1; i < p->tries && ms < CLIENT_BACKOFF_MS_MAX; i++)
        ms *= 2;
    if (ms > CLIENT_BACKOFF_MS_MAX)
        ms = CLIENT_BACKOFF_MS_MAX;
    uint64_t half_ns = ms * NS_PER_MS / 2;
    return half_ns + loop_random_u64(p->client->loop) % half_ns;
}

static bool part_pg_is_down(const struct client_part *p)
{
    const struct map_pg *pg = map_pg(p->client->map, p->route.pg);

    return pg == NULL || !map_pg_is_served(p->client->map, pg);
}

/* With those that it carries. */
static void part_stall(struct client_part *p)
{
    client_account_stall_part(p);
    if (!client_part_carries(p))
        return;
    list_for_each (pos, &p->joint.carried)
        client_account_stall_part(container_of(pos, struct client_part, joint.link));
}

static void part_wait(struct client_part *p, uint64_t delay_ns)
{
    struct loop *l = p->client->loop;

    p->saw_pg_down = part_pg_is_down(p);
    if (p->saw_pg_down)
        part_stall(p);
    part_move(p, CLIENT_PART_WAITING);
    loop_timer_start(l, &p->timer, loop_now(l) + delay_ns);
}

/* Not now: wait for a newer map that names another route, or a while. */
static void part_back_off(struct client_part *p, int status)
{
    p->tries++;
    if (p->tries == CLIENT_TRIES_LOGGED)
        log_warn("client", "still no answer for an object pg=%u.%x osd=%u epoch=%u status=%d",
                 (uint32_t)(p->route.pg >> 32), (uint32_t)p->route.pg, p->route.primary,
                 p->route.epoch, status);
    const bool only_probes = p->tries >= CLIENT_TRIES_QUICK && part_pg_is_down(p);
    part_wait(p, only_probes ? CLIENT_PROBE_MS * NS_PER_MS : part_backoff_ns(p));
}

/* `p` is gone after. */
static void part_end(struct client_part *p, int result)
{
    struct client *c = p->client;
    struct client_op *op = p->op;

    loop_timer_stop(c->loop, &p->timer);
    client_flow_leave(p);
    part_drop_name(p);
    if (part_is_write(p)) {
        client_near_write_ends(p);
        part_leave_window(p);
    }
    part_move(p, CLIENT_PART_DONE);
    list_remove(&p->link);
    task_cancel(&p->task);
    client_account_put_part(p);
    client_op_part_done(op, result);
    client_backlog_wake(op);
}

static void part_take_spare_name(struct client_part *p)
{
    part_drop_name(p);
    p->seq = p->joint.spare_seq;
}

/* With those that it carries. */
static void part_finish(struct client_part *p, int result)
{
    if (client_part_carries(p))
        part_take_spare_name(p);
    while (client_part_carries(p)) {
        struct client_part *carried = client_join_unload(p);
        client_join_leave(carried);
        part_end(carried, result);
    }
    if (p->stream != NULL)
        client_join_leave(p);
    part_end(p, result);
}

/* The request was not executed, and never will be. Each of its writes goes on by itself. */
static void part_take_apart(struct client_part *p)
{
    MARK(joined_writes_are_taken_apart);
    part_take_spare_name(p);
    p->maybe_executed = false;
    while (client_part_carries(p)) {
        struct client_part *carried = client_join_unload(p);
        part_move(carried, CLIENT_PART_WAITING);
        loop_wake(p->client->loop, &carried->task);
    }
    part_compute_crcs(p, p->body + WIRE_OSD_IO_SIZE); /* its last block may have been shared */
}

/* The id is fenced. A write that may have been executed must not be sent under another id. */
static void part_lose_name(struct client_part *p)
{
    if (p->maybe_executed) {
        MARK(fenced_write_of_unknown_fate);
        part_finish(p, -EPERM);
        return;
    }
    if (client_part_carries(p))
        part_take_apart(p);
    loop_timer_stop(p->client->loop, &p->timer);
    client_flow_leave(p);
    part_drop_name(p);
    part_move(p, CLIENT_PART_UNNAMED);
}

/* Nobody waits for the outcome of this write, and no attempt of it can land after a newer write (C26). */
static bool part_is_fenced_off(const struct client_part *p)
{
    return p->op->is_cancelled && part_is_write(p) && client_pen_has_fenced(p->op->handle);
}

/* An attempt in flight is left to end by itself, since aborting it can cost the connection. */
static bool part_can_be_cancelled(const struct client_part *p)
{
    return (p->client->is_revoked ||
            (p->op->is_cancelled && (!p->maybe_executed || part_is_fenced_off(p)))) &&
           (p->state == CLIENT_PART_WAITING || p->state == CLIENT_PART_UNNAMED);
}

static void part_cancel(struct client_part *p)
{
    MARK_IF(p->maybe_executed && part_is_fenced_off(p), fence_ends_a_cancelled_write);
    if (client_part_carries(p))
        part_take_apart(p);
    part_finish(p, p->client->is_revoked ? -EKEYREVOKED : -EINTR);
}

/* ---- The machine ---- */

/* Of a write to a coded object. True: it is not sent now. */
static bool part_waits_to_join(struct client_part *p)
{
    const enum client_join join = client_join_enter(p);

    if (join == CLIENT_JOIN_GATHERS)
        part_wait(p, CLIENT_LINE_MS * NS_PER_MS);
    if (join == CLIENT_JOIN_IS_CARRIED) {
        loop_timer_stop(p->client->loop, &p->timer);
        part_move(p, CLIENT_PART_CARRIED);
    }
    return join != CLIENT_JOIN_GOES;
}

/*
 * Send the part if somebody serves its PG. If the map shows nobody, wait for the next map. But a
 * map may be late (the node of a client process may be cut off), so the primary, if there is one,
 * is asked now and then all the same.
 */
static void part_try(struct client_part *p, bool waited)
{
    struct client_route route;
    int found = part_find_route(p, &route);

    if (found == -ENOENT) {
        part_finish(p, -ENOENT);
        return;
    }
    if (!part_route_is_same(&route, &p->route)) {
        p->tries = 0;
        waited = false;
    }
    p->route = route;
    if (found != 0 || (!route.serves && !waited) ||
        (route.is_read_only && !client_frozen_lets_pass(p->op))) {
        client_flow_leave(p);
        part_wait(p, CLIENT_PROBE_MS * NS_PER_MS);
        return;
    }
    if (route.is_coded && p->op->kind == CLIENT_WRITE && part_waits_to_join(p))
        return;
    const struct map_osd *near =
        part_may_cut_short(p) && !route.is_coded ? client_near_begin_copy(p) : NULL;
    if (near != NULL)
        client_flow_leave(p);
    if (near != NULL || client_flow_enter(p))
        part_send(p, near);
    else
        part_wait(p, CLIENT_LINE_MS * NS_PER_MS);
}

static void part_take_answer(struct client_part *p)
{
    int status = part_judge_answer(p);

    /* These may be about some of the blocks only (C18). */
    if ((status == -ENOSPC || status == -ENODATA) && client_part_carries(p)) {
        part_take_apart(p);
        part_wait(p, 0);
        return;
    }
    if (part_is_final(status)) {
        part_finish(p, status);
        return;
    }
    if (part_is_write(p)) {
        MARK_IF(p->maybe_executed, write_is_sent_a_third_time);
        if (!part_is_surely_not_executed(p, status))
            p->maybe_executed = true;
        else if (MUTANT(refusal_excuses_all))
            p->maybe_executed = false;
        if (status == -EPERM)
            client_set_fenced(p->client);
        if (p->client->id_state != CLIENT_ID_VALID) {
            part_lose_name(p);
            return;
        }
        if (part_is_fenced_off(p)) {
            part_cancel(p);
            return;
        }
    }
    if (status == -EINPROGRESS) {
        part_try(p, false);
        return;
    }
    struct client_route route;
    p->client->status.retries_total++;
    if (part_find_route(p, &route) != 0 || !part_route_is_same(&route, &p->route))
        part_try(p, false);
    else
        part_back_off(p, status);
}

static void part_take_near(struct client_part *p)
{
    if (p->confirm != NULL && p->legs_left > 0)
        return;
    const bool was_fully_checked = !part_accepts_stored_crcs(p);
    const int status = part_judge_answer(p);
    /* A replica whose stored CRC-32C does not match is asked once more, so that it repairs its copy. */
    p->has_had_shortcut = was_fully_checked || !p->has_failed_crc || !RULE(second_try_of_near_copy);
    if (client_near_end(p, status))
        part_finish(p, 0);
    else
        part_try(p, false);
}

static void part_take_legs(struct client_part *p)
{
    if (p->legs_left > 0) {
        if (p->has_failed_leg)
            client_rows_cancel(p);
        return;
    }
    p->has_had_shortcut = true;
    if (client_rows_take(p))
        part_finish(p, 0);
    else
        part_try(p, false);
}

static void part_step(struct task *task)
{
    struct client_part *p = container_of(task, struct client_part, task);
    struct client *c = p->client;

    if (part_can_be_cancelled(p)) {
        part_cancel(p);
        return;
    }
    switch (p->state) {
    case CLIENT_PART_WAITING:
        if (part_is_write(p) && c->id_state != CLIENT_ID_VALID)
            part_lose_name(p);
        else
            part_try(p, !loop_timer_is_running(&p->timer) || p->flow != NULL);
        return;

    case CLIENT_PART_SENT:
        if (p->flow != NULL && (p->call_is_done || (p->legs != NULL && p->legs_left == 0)))
            client_flow_land(p);
        if (p->call_is_done && p->near != 0)
            part_take_near(p);
        else if (p->call_is_done)
            part_take_answer(p);
        else if (p->legs != NULL)
            part_take_legs(p);
        return;

    case CLIENT_PART_UNNAMED: /* woken before anybody else may take a number of the new id */
        if (p->window != client_lane_window(p->op->handle, p->object)) { /* a split was undone */
            part_leave_window(p);
            part_enter_window(p);
        }
        if (c->id_state == CLIENT_ID_VALID && part_take_name(p))
            part_try(p, false);
        return;

    case CLIENT_PART_CARRIED:
    case CLIENT_PART_DONE:
        never("a part that is carried or finished was woken");
    }
}

void client_part_start(struct client *c, struct client_op *op, struct client_part *p)
{
    p->client = c;
    p->op = op;
    p->root = op->handle->root;
    p->has_crcs = false;
    p->is_verified = false;
    p->state = CLIENT_PART_WAITING;
    p->seq = 0;
    p->call_is_done = false;
    p->maybe_executed = false;
    p->legs = NULL;
    p->confirm = NULL;
    p->near = 0;
    p->has_had_shortcut = false;
    p->has_failed_crc = false;
    p->saw_pg_down = false;
    p->tries = 0;
    p->flow = NULL;
    p->stream = NULL;
    memset(&p->route, 0, sizeof(p->route));
    task_init(&p->task, part_step);
    loop_timer_init(&p->timer, part_on_timer);
    list_init(&p->link);
    list_push(&c->parts_open, &p->link);
    c->status.parts_total++;

    check(wire_pieces(p->offset, p->len) <= WIRE_OSD_PIECES_MAX);
    if (part_is_write(p)) {
        part_enter_window(p);
        if (!part_take_name(p))
            p->state = CLIENT_PART_UNNAMED;
        client_near_write_begins(p);
    }
    part_check(p);
    loop_wake(c->loop, &p->task);
}

/*
 * There is a newer map. A waiting part continues if its route has changed; otherwise its timer
 * decides. A part that is in flight to an OSD that is no longer the primary is given up at once: a
 * silent host would hold it until its deadline.
 */
void client_part_see_map(struct client_part *p)
{
    struct client *c = p->client;
    struct client_route route;

    if (p->state != CLIENT_PART_WAITING && p->state != CLIENT_PART_SENT)
        return;
    int found = part_find_route(p, &route);
    if (p->state == CLIENT_PART_WAITING) {
        if (found == -ENOENT || !part_route_is_same(&route, &p->route) ||
            (p->saw_pg_down && !part_pg_is_down(p)))
            loop_wake(c->loop, &p->task);
    } else if (p->legs != NULL) {
        if (!part_route_is_same(&route, &p->route))
            client_rows_cancel(p);
    } else if (p->near != 0) {
        if (part_route_is_same(&route, &p->route))
            return;
        rpc_call_cancel(c->config.net, &p->call);
        if (p->confirm != NULL)
            rpc_call_cancel(c->config.net, &p->confirm->call);
    } else if (route.primary != p->route.primary || route.incarnation != p->route.incarnation) {
        rpc_call_cancel(c->config.net, &p->call);
    }
}

void client_part_see_look(struct client_part *p)
{
    if (p->state == CLIENT_PART_WAITING && !part_is_write(p))
        loop_wake(p->client->loop, &p->task);
}

void client_parts_see_cancel(struct task *task)
{
    struct client *c = container_of(task, struct client, cancel_task);

    list_for_each (pos, &c->parts_open) {
        struct client_part *p = container_of(pos, struct client_part, link);
        if (part_can_be_cancelled(p))
            loop_wake(c->loop, &p->task);
        else if (p->state == CLIENT_PART_SENT && part_is_fenced_off(p) && part_pg_is_down(p))
            rpc_call_cancel(c->config.net, &p->call); /* a silent host would hold it */
    }
}

/* The client's id was fenced, or there is a new one. */
void client_part_see_id(struct client_part *p)
{
    bool wants_id = p->state == CLIENT_PART_UNNAMED;
    bool loses_id = p->state == CLIENT_PART_WAITING && p->seq != 0;

    if (wants_id || loses_id)
        loop_wake(p->client->loop, &p->task);
}
