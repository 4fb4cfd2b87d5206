#include <errno.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/text.h"
#include "gw/nbd/internal.h"

/*
 * Orders writes between the NBD connections of one export. A client that loses a connection resends
 * its unacknowledged writes on a new one, and then writes newer data to the same range. The
 * original write must not land last, wherever it still is:
 *
 *   at another gateway      a connection's first write takes the image's write lease, which
 *                           fences the previous writer (the *pen*, see client/client.h)
 *   unread in a socket      a connection that has ended is closed, even while we do not read it
 *   at the backend          a write waits for overlapping writes of other connections
 *   in the network, or      once a newer connection writes, the older ones are *doubted*: their
 *   sent before a crash     writes wait until their clients show that they live (proof.c)
 *
 * A *change* is any request that modifies the image. Writes carry the image's *epoch*, a number
 * that rises when the lease moves, and OSDs refuse those of an earlier epoch. If the image allows
 * many writers, nobody holds the lease, and the result of taking it has `is_shared`.
 */

enum {
    REGION_SHIFT = 12,
    WATCH_MS = 100,
    /* In less time, no client can leave a connection and complete two requests on another one. */
    READ_GAP_US = 100,
    /* A client that disconnects cleanly and returns this soon has not written elsewhere. */
    RECONNECT_MS = 250,
    /* After this wait for the leader, the local map is used, so that readers need no quorum. */
    MAP_REFRESH_MS = 1000,
};

/* ---- Exports ---- */

static struct nbd_export *export_find(struct nbd_server *s, const char *name)
{
    list_for_each (pos, &s->exports) {
        struct nbd_export *e = container_of(pos, struct nbd_export, link);
        if (!e->has_lost_name && strcmp(e->name, name) == 0)
            return e;
    }
    return NULL;
}

/* Finds an export by image id and snapshot name, since the image may have been renamed. With a
 * backend that has no image ids (`image` is 0), the name decides. */
static struct nbd_export *export_find_image(struct nbd_server *s, uint64_t image, const char *name)
{
    if (image == 0)
        return export_find(s, name);
    list_for_each (pos, &s->exports) {
        struct nbd_export *e = container_of(pos, struct nbd_export, link);
        if (e->image == image && strcmp(strchrnul(e->name, '@'), strchrnul(name, '@')) == 0)
            return e;
    }
    return NULL;
}

static bool export_has_others(const struct nbd_export *e)
{
    return e->conns.next->next != &e->conns;
}

static void regions_count(struct nbd_export *e, const struct client_op *op, int by);

/* Starts to count changes in flight by region, which a sole connection does not need. The counts
 * begin with the changes that are already in flight. */
static void export_begin_counting(struct nbd_export *e)
{
    e->changes = mem_zalloc(NBD_REGIONS * sizeof(*e->changes));
    list_for_each (pos, &e->conns) {
        const struct nbd_conn *c = container_of(pos, struct nbd_conn, export_link);
        list_for_each (at, &c->requests) {
            const struct nbd_request *r = container_of(at, struct nbd_request, link);
            list_for_each (piece, &r->pieces) {
                const struct nbd_piece *p = container_of(piece, struct nbd_piece, link);
                if (nbd_request_changes(r) && p->state == NBD_PIECE_BUSY)
                    regions_count(e, &p->op, 1);
            }
        }
    }
}

static bool is_same_host(const struct loop_addr *a, const struct loop_addr *b)
{
    return memcmp(a->ip, b->ip, sizeof(a->ip)) == 0;
}

static bool export_was_left_now(const struct nbd_export *e, uint64_t now)
{
    return e->left_ns != 0 && now - e->left_ns < RECONNECT_MS * NS_PER_MS;
}

void nbd_export_free(struct nbd_export *e)
{
    list_remove(&e->link);
    free(e->changes);
    free(e);
}

/* Frees the exports without connections, unless their last writer may still reconnect. */
static void exports_sweep(struct nbd_server *s)
{
    uint64_t now = loop_now(s->loop);

    for (struct list *pos = s->exports.next, *next; pos != &s->exports; pos = next) {
        struct nbd_export *e = container_of(pos, struct nbd_export, link);
        next = pos->next;
        if (!list_empty(&e->conns) || export_was_left_now(e, now))
            continue;
        nbd_export_free(e);
    }
}

void nbd_export_join(struct nbd_conn *c, const char *name)
{
    struct nbd_server *s = c->server;

    exports_sweep(s);
    struct nbd_export *e = export_find_image(s, c->image, name), *named = export_find(s, name);

    /* The name now means another image, so this client is not returning to the one that it left. */
    if (named != NULL && named != e) {
        named->has_lost_name = true;
        c->is_back = false;
    }
    if (e == NULL) {
        e = mem_zalloc(sizeof(*e));
        e->image = c->image;
        list_init(&e->conns);
        list_init(&e->waiting);
        list_init(&e->link);
        list_push(&s->exports, &e->link);
    }
    str_copy(e->name, sizeof(e->name), name);
    e->has_lost_name = false;
    c->export = e;
    list_push(&e->conns, &c->export_link);
    nbd_proof_init(c);
    if (e->changes == NULL && export_has_others(e))
        export_begin_counting(e);
}

void nbd_export_leave(struct nbd_conn *c)
{
    list_remove(&c->export_link);
    c->export = NULL;
}

/* ---- Connections that are not read ---- */

static bool conn_is_paused(const struct nbd_conn *c)
{
    return c->state == NBD_CONN_TRANSMITTING && !c->socket.is_receiving;
}

static bool conn_awaits_data(const struct nbd_conn *c)
{
    return c->writing != NULL && c->socket.is_receiving;
}

/* Does the timer have to poll this connection? It does if no read would report the socket's close,
 * or if a WRITE's data may time out. */
static bool conn_is_watched(const struct nbd_conn *c)
{
    return conn_is_paused(c) || conn_awaits_data(c);
}

static void watch_start(struct nbd_server *s)
{
    loop_timer_start(s->loop, &s->watch, loop_now(s->loop) + WATCH_MS * NS_PER_MS);
}

void nbd_watch_on_timer(struct loop_timer *timer)
{
    struct nbd_server *s = container_of(timer, struct nbd_server, watch);
    bool is_needed = false;

    list_for_each (pos, &s->conns) {
        struct nbd_conn *c = container_of(pos, struct nbd_conn, link);
        if (c->state == NBD_CONN_CLOSING || !conn_is_watched(c))
            continue;
        is_needed = true;
        if (conn_awaits_data(c) && loop_now(s->loop) > c->awaits_data_ns + NBD_SEND_MS * NS_PER_MS)
            c->is_late = true;
        /* A connection that is receiving sees the close by itself, after the remaining data. */
        if (!conn_awaits_data(c))
            c->is_over = loop_conn_is_over(c->socket.conn);
        /* `share` is the connection's quota of buffers, for which it may be waiting. */
        if (c->is_late || c->is_over || gw_share_is_waiting(&c->share))
            loop_wake(s->loop, &c->task);
    }
    if (is_needed)
        watch_start(s);
}

void nbd_conn_watch(struct nbd_conn *c)
{
    if (conn_is_watched(c) && !loop_timer_is_running(&c->server->watch))
        watch_start(c->server);
}

/* Has the client closed this connection while it was not read? The client may then have continued
 * on another connection, so the unread requests must not start. */
bool nbd_conn_was_left(struct nbd_conn *c)
{
    return export_has_others(c->export) &&
           nbd_conn_now(c) - c->progress_ns >= READ_GAP_US * 1000ull &&
           loop_conn_is_over(c->socket.conn);
}

/* ---- Refreshing the map for a new connection ---- */

static void look_on_done(struct client_look *l)
{
    struct nbd_conn *c = container_of(l, struct nbd_conn, looking);

    c->look = NBD_LOOK_DONE;
    loop_wake(c->server->loop, &c->task);
}

/*
 * Refreshes the map before the image is opened. Returns false until that is done.
 *
 * A connection belongs to the epoch that its image has before negotiation ends. So our map knows
 * every earlier writer, and this client's old writes cannot follow those of a later lease holder.
 * A client that reconnects at once (`is_back`) needs the refresh too: it may have fenced, shrunk or
 * rolled back the image through another node in between.
 */
bool nbd_conn_look(struct nbd_conn *c, const char *name)
{
    struct nbd_server *s = c->server;
    const struct nbd_export *e = export_find(s, name);

    if (c->look != NBD_LOOK_NONE)
        return c->look == NBD_LOOK_DONE;
    c->came_ns = loop_now(s->loop);
    c->is_back =
        e != NULL && export_was_left_now(e, c->came_ns) && is_same_host(&e->left_by, &c->address);
    if (s->backend->look == NULL)
        return true;
    c->look = NBD_LOOK_ASKED;
    c->looking.done = look_on_done;
    s->backend->look(s->backend, &c->looking, c->came_ns + MAP_REFRESH_MS * NS_PER_MS);
    return false;
}

/* ---- The write lease (pen) ---- */

static void changes_retry(struct nbd_export *e, const struct client_op *ended);

/* What `other` has still to read may be older than what `c` writes from now on. */
static bool conn_is_succeeded(const struct nbd_conn *other, const struct nbd_conn *c)
{
    if (other->state != NBD_CONN_TRANSMITTING && other->state != NBD_CONN_ENDING)
        return false;
    if (conn_is_paused(other) && loop_conn_is_over(other->socket.conn))
        return true;
    return other->pen == NBD_PEN_HELD && other->session.take.result == 0 &&
           !c->session.take.is_shared && !client_session_is_locked_out(&other->session) &&
           !is_same_host(&other->address, &c->address);
}

/* Marks the connection and its changes in flight as *outlived*: another host writes now, and all
 * new changes wait for these. Hosts at this gateway share one lease, so no OSD refuses the earlier
 * host's writes. They are cancelled even after a clean disconnect (DISC), as they would be fenced
 * if the next host had come through another gateway. */
static void conn_outlive(struct nbd_conn *c)
{
    const struct nbd_backend *b = c->server->backend;
    const uint32_t before = c->export->outlived;

    c->is_outlived = true;
    list_for_each (at, &c->requests) {
        const struct nbd_request *r = container_of(at, struct nbd_request, link);
        list_for_each (pos, &r->pieces) {
            struct nbd_piece *p = container_of(pos, struct nbd_piece, link);
            if (nbd_request_changes(r) && p->state == NBD_PIECE_BUSY && !p->is_outlived) {
                p->is_outlived = true;
                c->export->outlived++;
            }
        }
    }
    if (c->export->outlived > before && b->cancel != NULL)
        b->cancel(c->handle);
}

/* Called when `c` has got the lease: closes or doubts the export's other connections. Other hosts
 * are outlived, unless the image has many writers, or is attached to `c`'s host (`is_attached`).
 * An attached host has an epoch of its own, so the OSDs fence the others. */
static void export_succeed(struct nbd_conn *c)
{
    list_for_each (pos, &c->export->conns) {
        struct nbd_conn *other = container_of(pos, struct nbd_conn, export_link);
        if (!c->session.take.is_shared && !c->session.is_attached &&
            !is_same_host(&other->address, &c->address))
            conn_outlive(other);
        if (other != c && conn_is_succeeded(other, c)) {
            nbd_pen_say_lost(other);
            nbd_conn_drop(other);
        } else {
            nbd_proof_demand(other, c);
        }
    }
}

void nbd_pen_say_lost(struct nbd_conn *c)
{
    if (!c->has_said_lost && c->export != NULL && c->state != NBD_CONN_CLOSING)
        log_warn("nbd",
                 "another client writes to an image now: %s export=%s (--writers many allows both)",
                 client_session_is_locked_out(&c->session) ? "a host is locked out"
                                                           : "a connection is closed",
                 c->export->name);
    c->has_said_lost = true;
}

static void pen_take(struct nbd_conn *c)
{
    struct nbd_backend *b = c->server->backend;

    bool was_here = c->is_back && nbd_conn_now(c) - c->came_ns < RECONNECT_MS * NS_PER_MS;
    c->pen = NBD_PEN_ASKED;
    if (b->take_lease != NULL) {
        /* RESIDENT keeps the epoch if the lease is here. ARRIVED begins a new one, which fences
         * what the client may have sent through another gateway. */
        b->take_lease(&c->session, was_here ? SESSION_TAKE_RESIDENT : SESSION_TAKE_ARRIVED);
        return;
    }
    c->session.lease = SESSION_LEASE_HELD;
    loop_wake(c->server->loop, &c->task);
}

/*
 * The previous host's writes have continued in the epoch that `c` began, and one to a PG that is down would never
 * end. Their connections are closed now, so another epoch leaves them behind, and its fence ends them.
 */
static bool pen_take_again(struct nbd_conn *c)
{
    struct nbd_backend *b = c->server->backend;

    if (c->export->outlived == 0 || c->has_taken_again || b->take_lease == NULL ||
        c->session.take.result != 0 || c->session.take.is_shared)
        return false;
    c->has_taken_again = true;
    c->pen = NBD_PEN_ASKED;
    b->take_lease(&c->session, SESSION_TAKE_ARRIVED);
    return true;
}

/* Handles the answer to a request for the lease. Returns false if the connection must
 * close. -EREMCHG means that another client has taken the lease since the connection was opened. */
bool nbd_pen_look(struct nbd_conn *c)
{
    if (c->pen != NBD_PEN_ASKED || c->session.lease == SESSION_LEASE_ASKED)
        return true;
    if (c->session.take.result == 0 && c->is_outlived && !c->session.take.is_shared)
        c->session.take.result = -EREMCHG;
    if (c->session.take.result == -EREMCHG)
        nbd_pen_say_lost(c);
    if ((c->session.take.result == -EREMCHG && !client_session_is_locked_out(&c->session)) ||
        (c->state == NBD_CONN_TRANSMITTING && loop_conn_is_over(c->socket.conn)))
        return false;      /* for its client has gone on elsewhere */
    c->pen = NBD_PEN_HELD; /* after a fence, deletion or lockout, the write will say so */
    if (c->session.take.result == 0)
        export_succeed(c);
    if (!pen_take_again(c))
        changes_retry(c->export, NULL);
    return true;
}

/* ---- Changes of the same bytes ---- */

/* Returns the region after the op's last one. Regions share counters modulo NBD_REGIONS, so the
 * range is capped to count each counter only once. */
static uint64_t regions_end(const struct client_op *op)
{
    uint64_t first = op->offset >> REGION_SHIFT;
    uint64_t end = ((op->offset + op->len - 1) >> REGION_SHIFT) + 1;

    return end - first < NBD_REGIONS ? end : first + NBD_REGIONS;
}

static bool regions_are_free(const struct nbd_export *e, const struct client_op *op)
{
    for (uint64_t i = op->offset >> REGION_SHIFT; i < regions_end(op); i++) {
        if (e->changes[i % NBD_REGIONS] > 0)
            return false;
    }
    return true;
}

static void regions_count(struct nbd_export *e, const struct client_op *op, int by)
{
    if (e->changes == NULL)
        return;
    for (uint64_t i = op->offset >> REGION_SHIFT; i < regions_end(op); i++)
        e->changes[i % NBD_REGIONS] += (uint32_t)by;
}

static bool op_overlaps(const struct client_op *a, const struct client_op *b)
{
    return a->offset < b->offset + b->len && b->offset < a->offset + a->len;
}

static bool request_overlaps(const struct nbd_request *r, const struct client_op *op)
{
    list_for_each (pos, &r->pieces) {
        const struct nbd_piece *p = container_of(pos, struct nbd_piece, link);
        if (p->state == NBD_PIECE_BUSY && op_overlaps(&p->op, op))
            return true;
    }
    return false;
}

static bool conn_overlaps(const struct nbd_conn *c, const struct client_op *op)
{
    list_for_each (pos, &c->requests) {
        const struct nbd_request *r = container_of(pos, struct nbd_request, link);
        if (nbd_request_changes(r) && request_overlaps(r, op))
            return true;
    }
    return false;
}

static bool conn_may_change(const struct nbd_conn *c)
{
    return c->pen == NBD_PEN_HELD && !nbd_conn_is_doubted(c);
}

/* Does the piece overlap a waiting change of another connection that may write? Only changes
 * before `end` in the waiting list count: they came earlier, and go first. */
static bool waiting_overlap(const struct nbd_piece *of, const struct list *end)
{
    const struct nbd_conn *c = of->request->conn;

    for (const struct list *pos = c->export->waiting.next; pos != end; pos = pos->next) {
        const struct nbd_piece *p = container_of(pos, struct nbd_piece, finished_link);
        const struct nbd_conn *other = p->request->conn;
        if (other != c && conn_may_change(other) && op_overlaps(&p->op, &of->op))
            return true;
    }
    return false;
}

/* Does the op overlap another connection's change in flight? The region counts usually rule that
 * out without a search. */
static bool busy_overlap(const struct nbd_conn *c, const struct client_op *op)
{
    if (!export_has_others(c->export) || regions_are_free(c->export, op))
        return false;
    list_for_each (pos, &c->export->conns) {
        const struct nbd_conn *other = container_of(pos, struct nbd_conn, export_link);
        if (other != c && conn_overlaps(other, op))
            return true;
    }
    return false;
}

static bool change_has_to_wait(const struct nbd_piece *p, const struct list *end)
{
    const struct nbd_conn *c = p->request->conn;

    return !conn_may_change(c) || c->export->outlived > 0 || waiting_overlap(p, end) ||
           busy_overlap(c, &p->op);
}

static void change_begin(struct nbd_piece *p)
{
    p->state = NBD_PIECE_BUSY;
    regions_count(p->request->conn->export, &p->op, 1);
    nbd_piece_submit(p);
}

void nbd_change_start(struct nbd_piece *p)
{
    struct nbd_conn *c = p->request->conn;

    if (!change_has_to_wait(p, &c->export->waiting)) {
        change_begin(p);
        return;
    }
    p->state = NBD_PIECE_WAITING;
    list_push(&c->export->waiting, &p->finished_link);
    if (c->pen == NBD_PEN_NONE)
        pen_take(c);
}

/* Starts the waiting changes that can run now. Only those that overlap `ended`, a change that has
 * just completed, are tried; all of them if it is NULL. */
static void changes_retry(struct nbd_export *e, const struct client_op *ended)
{
    for (struct list *pos = e->waiting.next, *next; pos != &e->waiting; pos = next) {
        struct nbd_piece *p = container_of(pos, struct nbd_piece, finished_link);
        next = pos->next;
        if ((ended != NULL && !op_overlaps(&p->op, ended)) || change_has_to_wait(p, pos))
            continue;
        list_remove(pos);
        change_begin(p);
    }
}

void nbd_changes_retry(struct nbd_export *e)
{
    changes_retry(e, NULL);
}

void nbd_change_end(struct nbd_piece *p)
{
    struct nbd_export *e = p->request->conn->export;

    regions_count(e, &p->op, -1);
    const bool was_last = p->is_outlived && --e->outlived == 0;
    p->is_outlived = false;
    changes_retry(e, was_last ? NULL : &p->op);
}

/* ---- A connection that is closed ---- */

void nbd_changes_drop(struct nbd_conn *c)
{
    struct nbd_backend *b = c->server->backend;

    if (c->pen == NBD_PEN_HELD && c->state == NBD_CONN_ENDING && c->requests_count == 0) {
        c->export->left_ns = loop_now(c->server->loop);
        c->export->left_by = c->address;
    }
    if (c->session.lease == SESSION_LEASE_ASKED)
        b->cancel_lease(&c->session);
    c->pen = NBD_PEN_HELD; /* leaves no request for nbd_pen_look() to handle */
    nbd_proof_stop(c);
    for (struct list *pos = c->export->waiting.next, *next; pos != &c->export->waiting;
         pos = next) {
        struct nbd_piece *p = container_of(pos, struct nbd_piece, finished_link);
        next = pos->next;
        if (p->request->conn != c)
            continue;
        list_remove(&p->finished_link);
        p->state = NBD_PIECE_DONE;
        p->request->busy--;
    }
    changes_retry(c->export, NULL);
}
