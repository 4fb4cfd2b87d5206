#include <errno.h>
#include <string.h>

#include "base/audit.h"
#include "base/log.h"
#include "gw/nbd/internal.h"
#include "meta/level.h"
#include "meta/ref.h"

/*
 *     NEGOTIATING --GO--> TRANSMITTING --DISC, stop--> ENDING --all answered--> CLOSING
 *          |                   |                          |                        ^
 *          +-------------------+--------- lost -----------+------------------------+
 *
 * A connection is one task. Completions (bytes came, bytes left, an op came back, a
 * timer fired) only record; conn_step() looks at all that was recorded and does
 * what can be done, until everything waits for something.
 *
 * Data of a large WRITE are received straight into the page-aligned buffers they will be sent on
 * from (gw/socket.h).
 */

/* ---- Completions ---- */

static void conn_wake(struct nbd_conn *c)
{
    loop_wake(c->server->loop, &c->task);
}

static void conn_on_deadline(struct loop_timer *timer)
{
    struct nbd_conn *c = container_of(timer, struct nbd_conn, deadline);

    c->is_late = true;
    conn_wake(c);
}

static void conn_on_lookup(struct loop_timer *timer)
{
    conn_wake(container_of(timer, struct nbd_conn, lookup));
}

/* ---- Refusals ---- */

static struct access_visitor conn_as_visitor(const struct nbd_conn *c)
{
    return (struct access_visitor){c->address, stage_key_name(&c->socket.stage), c->visitor.ident,
                                   c->predates_checks};
}

static void conn_audit(const struct nbd_conn *c, const char *action, const char *image,
                       const char *result, const char *detail)
{
    char from[LOOP_ADDR_STR];

    loop_addr_format(&c->address, from, sizeof(from));
    /* Without an image, TLS has not finished, and the key's name is unproven. */
    const char *key = image != NULL ? stage_key_name(&c->socket.stage) : NULL;
    audit_log(&(struct audit_record){.type = AUDIT_REFUSAL,
                                     .actor = {.via = "nbd", .user = key, .from = from},
                                     .action = action,
                                     .target = image,
                                     .result = result,
                                     .detail = detail});
}

void nbd_conn_audit_refusal(const struct nbd_conn *c, const char *action, const char *image,
                            const char *result)
{
    conn_audit(c, action, image, result, NULL);
}

static void conn_refuse_export(struct nbd_conn *c)
{
    struct nbd_backend *b = c->server->backend;
    const struct access_visitor v = conn_as_visitor(c);
    char command[ACCESS_ADVICE_MAX] = "";

    if (b->advise != NULL)
        b->advise(b, c->negotiation.name, &v, command);
    conn_audit(c, "open", c->negotiation.name, "not_allowed", command[0] != 0 ? command : NULL);
    nbd_negotiation_refused(&c->negotiation, command);
}

/* ---- The socket ---- */

/* Space may never come, so a connection that ends does not wait for it. */
static void conn_wind_down(struct nbd_conn *c, enum nbd_conn_state next)
{
    const struct nbd_backend *b = c->server->backend;

    gw_buffer_stop_waiting(&c->share);
    c->state = next;
    if (c->handle != NULL && b->stop_waiting != NULL)
        b->stop_waiting(c->handle);
}

static void conn_close_socket(struct nbd_conn *c)
{
    struct loop *l = c->server->loop;

    check(c->state != NBD_CONN_CLOSING);
    if (c->negotiation.was_told_to_encrypt && !c->negotiation.is_encrypted)
        nbd_conn_audit_refusal(c, "connect", NULL, "tls_required");
    if (c->export != NULL)
        nbd_changes_drop(c);
    /* After a DISC, the protocol wants all earlier requests carried out. */
    if (c->state == NBD_CONN_TRANSMITTING && c->server->backend->cancel != NULL)
        c->server->backend->cancel(c->handle);
    conn_wind_down(c, NBD_CONN_CLOSING);
    atomic_fetch_add(&c->front->closing, 1);
    if (c->server == c->front)
        place_set_busy(&c->place); /* it makes room already */
    loop_timer_stop(l, &c->deadline);
    loop_timer_stop(l, &c->lookup);
    visitor_stop(&c->visitor);
    gw_socket_close(&c->socket);
    conn_wake(c);
}

void nbd_conn_set_deadline(struct nbd_conn *c, uint64_t ms)
{
    struct loop *l = c->server->loop;

    loop_timer_start(l, &c->deadline, loop_now(l) + ms * NS_PER_MS);
}

/* False: the connection is lost, or the client ended it. */
static bool conn_take_received(struct nbd_conn *c)
{
    if (!gw_socket_has_received(&c->socket))
        return true;
    if (c->socket.receive.result <= 0) {
        if (c->state == NBD_CONN_NEGOTIATING && c->negotiation.is_encrypted &&
            (c->socket.receive.result == -EACCES || c->socket.receive.result == -EPIPE))
            nbd_conn_audit_refusal(c, "connect", NULL, "tls_failed");
        /* No network has failed, and no request has timed out: the client's process has ended. */
        if (c->state == NBD_CONN_TRANSMITTING && c->is_local && c->requests_count == 0)
            c->session.exit = SESSION_EXIT_ABRUPT;
        return false;
    }
    if (c->state == NBD_CONN_TRANSMITTING)
        c->progress_ns = nbd_conn_now(c);
    if (c->socket.is_direct)
        c->filling->filled += (uint32_t)c->socket.receive.result;
    return true;
}

/* ---- Negotiation ---- */

enum access_right nbd_conn_right(const struct nbd_conn *c, uint64_t image)
{
    struct nbd_backend *b = c->server->backend;
    const struct access_visitor v = conn_as_visitor(c);

    return b->right == NULL ? ACCESS_WRITE : b->right(b, image, &v);
}

/* Does "IMAGE@SNAPSHOT" name an image that the client may not open? Then it does not hear either
 * whether there is such a snapshot. */
static bool conn_may_not_know(const struct nbd_conn *c, const char *name)
{
    struct nbd_backend *b = c->server->backend;
    const bool is_snapshot = strchr(name, '@') != NULL && b->image_of != NULL;
    const uint64_t image = is_snapshot ? b->image_of(b, name) : 0;

    return image != 0 && nbd_conn_right(c, image) == ACCESS_NONE;
}

static void conn_tell_found(struct nbd_conn *c, struct nbd_opened *opened)
{
    struct nbd_negotiation *n = &c->negotiation;
    const enum access_right right = nbd_conn_right(c, opened->image);

    opened->terms.is_read_only |= right == ACCESS_READ;
    if (n->since[0] != 0 && opened->terms.has_extents &&
        (conn_may_not_know(c, n->since) ||
         c->server->backend->find_snapshot(opened->handle, n->since, &opened->terms.since) != 0))
        opened->terms.since = 0;
    if (right == ACCESS_NONE)
        conn_refuse_export(c);
    else
        nbd_negotiation_found(n, &opened->terms, opened->description);
}

static void conn_tell_admitted(const struct nbd_conn *c)
{
    struct nbd_backend *b = c->server->backend;
    const struct access_visitor v = conn_as_visitor(c);

    if (b->admitted != NULL)
        b->admitted(b, c->image, &v, c->terms.is_read_only ? ACCESS_READ : ACCESS_WRITE);
}

static void conn_take_image(struct nbd_conn *c)
{
    const struct nbd_backend *b = c->server->backend;
    struct nbd_negotiation *n = &c->negotiation;

    c->handle = c->opened.handle;
    if (b->size != NULL)
        c->opened.terms.size = b->size(c->handle);
    if (b->begin != NULL) /* the session may have thawed an image that was about to move */
        c->opened.terms.is_read_only &= c->session.is_read_only;
    conn_tell_found(c, &c->opened);
    if (n->ask != NBD_ASK_TRANSMIT) { /* it has lost its right just now */
        n->ask = NBD_ASK_CLOSE;
        return;
    }
    c->image = c->opened.image;
    gw_share_open(&c->share, &c->server->buffers, &c->task, c->opened.pool, c->image);
    c->terms = c->opened.terms;
    c->predates_checks = b->client != NULL && c->visitor.ident.kind == IDENT_REMOTE &&
                         client_map(b->client)->level < META_LEVEL_GRANTS;
    conn_tell_admitted(c);
    nbd_export_join(c, n->name);
}

/* The host may have left in order just now, through another gateway, so the refusal waits a little. */
static void conn_refuse_lockout(struct nbd_conn *c)
{
    struct loop *l = c->server->loop;

    if (loop_now(l) < c->came_ns + NBD_UNKNOWN_MS * NS_PER_MS) {
        loop_timer_start(l, &c->lookup, c->came_ns + NBD_UNKNOWN_MS * NS_PER_MS);
        return;
    }
    nbd_conn_audit_refusal(c, "open", c->negotiation.name, "locked_out");
    nbd_negotiation_busy(&c->negotiation, c->session.why);
}

/* True: the negotiation goes on. If the image went away meanwhile, its name is looked up again. */
static bool conn_await_session(struct nbd_conn *c)
{
    struct loop *l = c->server->loop;

    if (client_session_is_opening(&c->session))
        return false;
    c->is_beginning = false;
    if (c->session.result == 0)
        conn_take_image(c);
    else if (c->session.was_locked_out)
        conn_refuse_lockout(c);
    else if (c->session.result == -EACCES)
        conn_refuse_export(c);
    else if (c->session.result == -ENOENT)
        loop_timer_start(l, &c->lookup, loop_now(l) + NBD_LOOKUP_MS * NS_PER_MS);
    else
        nbd_negotiation_busy(&c->negotiation, c->session.why);
    return true;
}

static enum access_right conn_session_right(void *conn, uint64_t image)
{
    return nbd_conn_right(conn, image);
}

/* What it opened, or why not, goes to the client. True: the negotiation goes on. */
static bool conn_answer_found(struct nbd_conn *c, struct nbd_opened *opened)
{
    struct nbd_backend *b = c->server->backend;

    if (nbd_conn_has_to_move(c, opened->image)) {
        b->close(b, opened->handle);
        return false;
    }
    if (!nbd_negotiation_begins(&c->negotiation) ||
        nbd_conn_right(c, opened->image) == ACCESS_NONE) {
        conn_tell_found(c, opened);
        b->close(b, opened->handle);
        return true;
    }
    const bool is_by_ref = strncmp(c->negotiation.name, REF_PREFIX, strlen(REF_PREFIX)) == 0;
    const struct session_config config = {.handle = opened->handle,
                                          .is_by_name = !is_by_ref,
                                          .watcher = &c->task,
                                          .right = conn_session_right,
                                          .arg = c,
                                          .peer = c->address,
                                          .is_hurried = b->look != NULL &&
                                                        !client_look_was_answered(&c->looking)};
    c->opened = *opened;
    c->is_beginning = true;
    if (b->begin != NULL)
        b->begin(b, &c->session, config);
    return true;
}

/* True: the negotiation goes on. */
static bool conn_find_export(struct nbd_conn *c)
{
    struct nbd_server *s = c->server;
    struct nbd_negotiation *n = &c->negotiation;
    uint64_t now = loop_now(s->loop);
    struct nbd_opened opened = {.handle = NULL};

    if (loop_timer_is_running(&c->lookup) || nbd_conn_has_to_move_at_once(c) ||
        !nbd_conn_look(c, n->name))
        return false;
    int found = s->backend->open(s->backend, n->name, &opened);
    if (found == -ENOENT && conn_may_not_know(c, n->name)) {
        conn_refuse_export(c);
        return true;
    }
    if (found == -ENOENT && c->unknown_until_ns == 0)
        c->unknown_until_ns = now + NBD_UNKNOWN_MS * NS_PER_MS;
    if (found == -EAGAIN || (found == -ENOENT && now < c->unknown_until_ns)) {
        loop_timer_start(s->loop, &c->lookup, now + NBD_LOOKUP_MS * NS_PER_MS);
        return false;
    }
    c->unknown_until_ns = 0;
    if (found == 0)
        return conn_answer_found(c, &opened);
    nbd_negotiation_not_found(n);
    return true;
}

/* True: the negotiation goes on. What the client may not see takes time, too, so it goes by turns. */
static bool conn_list_exports(struct nbd_conn *c)
{
    struct nbd_backend *b = c->server->backend;

    for (uint32_t looked = 0; looked < NBD_LIST_TURN; looked++) {
        struct nbd_listed *l = &c->listed;
        if (l->name[0] == 0 && !b->next(b, &c->list_cursor, l)) {
            if (nbd_negotiation_list_end(&c->negotiation))
                c->list_cursor = 0;
            return true;
        }
        if (nbd_conn_right(c, l->image) != ACCESS_NONE &&
            !nbd_negotiation_list_name(&c->negotiation, l->name, l->description))
            return true;
        l->name[0] = 0;
    }
    conn_wake(c);
    return false;
}

static void conn_list_snapshots(struct nbd_conn *c)
{
    struct nbd_backend *b = c->server->backend;
    char name[META_NAME_MAX];

    for (uint32_t cursor = c->snapshot_cursor;
         b->next_snapshot(b, c->negotiation.name, &cursor, name); c->snapshot_cursor = cursor) {
        if (!nbd_negotiation_snapshot(&c->negotiation, name))
            return;
    }
    if (nbd_negotiation_list_end(&c->negotiation))
        c->snapshot_cursor = 0;
}

/* True: it took something and may be able to take more. */
static bool conn_feed(struct nbd_conn *c)
{
    struct gw_socket *s = &c->socket;
    size_t used = nbd_negotiation_feed(&c->negotiation, s->rx + s->rx_start, gw_socket_len(s));

    s->rx_start += (uint32_t)used;
    if (used > 0)
        return true;
    gw_socket_receive(s);
    return false;
}

/* False: the connection is over. */
static bool conn_encrypt(struct nbd_conn *c)
{
    /* What came before the client's first encrypted byte may be from somebody in between. */
    if (gw_socket_len(&c->socket) > 0 ||
        gw_socket_encrypt(&c->socket, nbd_tls_sessions(c->server->tls)) < 0) {
        conn_close_socket(c);
        return false;
    }
    nbd_negotiation_encrypted(&c->negotiation);
    return true;
}

/* If the client's node has only now named its user, that user may have fewer rights, or earn a grant. */
static void conn_on_visitor(struct visitor *v)
{
    struct nbd_conn *c = container_of(v, struct nbd_conn, visitor);

    if (c->state == NBD_CONN_TRANSMITTING)
        nbd_conn_check_right(c);
    if (c->state == NBD_CONN_TRANSMITTING)
        conn_tell_admitted(c);
    conn_wake(c);
}

static struct visitor_config conn_visitor_config(const struct nbd_conn *c)
{
    return (struct visitor_config){.loop = c->server->loop,
                                   .conn = c->socket.conn,
                                   .client = c->server->backend->client,
                                   .net = c->server->net,
                                   .changed = conn_on_visitor};
}

static void conn_identify(struct nbd_conn *c)
{
    const struct visitor_config config = conn_visitor_config(c);

    if (config.client != NULL)
        visitor_start(&c->visitor, &config);
    else
        c->visitor.is_identified = true;
}

static void conn_start_transmission(struct nbd_conn *c)
{
    const struct visitor_config config = conn_visitor_config(c);

    visitor_watch(&c->visitor, &config);
    loop_timer_stop(c->server->loop, &c->deadline);
    c->state = NBD_CONN_TRANSMITTING;
    c->progress_ns = nbd_conn_now(c);
}

static void conn_negotiate(struct nbd_conn *c)
{
    struct nbd_negotiation *n = &c->negotiation;

    for (bool goes_on = c->visitor.is_identified; goes_on;) {
        if (c->socket.is_sending || c->socket.is_receiving)
            return;
        if (n->out_len > 0) {
            c->iov[0] = (struct iovec){n->out, n->out_len};
            gw_socket_send(&c->socket, c->iov, 1);
            return;
        }
        switch (n->ask) {
        case NBD_ASK_MORE:
            goes_on = conn_feed(c);
            break;
        case NBD_ASK_EXPORT:
            goes_on = c->is_beginning ? conn_await_session(c) : conn_find_export(c);
            break;
        case NBD_ASK_LIST:
            goes_on = conn_list_exports(c);
            break;
        case NBD_ASK_SNAPSHOTS:
            conn_list_snapshots(c);
            break;
        case NBD_ASK_ENCRYPT:
            goes_on = conn_encrypt(c);
            break;
        case NBD_ASK_TRANSMIT:
            conn_start_transmission(c);
            return;
        case NBD_ASK_CLOSE:
            conn_close_socket(c);
            return;
        }
    }
}

/* ---- Requests in ---- */

/* True when all data of the WRITE has come. */
static bool conn_take_data(struct nbd_conn *c)
{
    struct nbd_request *r = c->writing;

    for (;;) {
        if (c->filling != NULL && c->filling->filled == c->filling->len) {
            struct nbd_piece *full = c->filling;
            c->filling = NULL;
            nbd_request_piece_is_filled(r, full);
        }
        if (r->cut == r->cmd.len && c->filling == NULL)
            return true;
        if (c->filling == NULL)
            c->filling = nbd_request_next_piece(r);
        if (c->filling == NULL)
            return false; /* until one comes back */

        struct nbd_piece *p = c->filling;
        p->filled += gw_socket_take(&c->socket, p->buf + p->filled, p->len - p->filled);
        if (p->filled == p->len)
            continue;
        c->awaits_data_ns = nbd_conn_now(c);
        if (p->len - p->filled > GW_RX_DIRECT)
            gw_socket_receive_to(&c->socket, p->buf + p->filled, p->len - p->filled);
        else
            gw_socket_receive(&c->socket);
        return false;
    }
}

/* Zeros may be gigabytes, and nothing else would be answered while their time lasts. */
static uint64_t charged_bytes(const struct nbd_command *cmd)
{
    if (cmd->type != NBD_READ && cmd->type != NBD_WRITE && !nbd_command_makes_zeros(cmd))
        return 0;
    return cmd->len < NBD_LEN_MAX ? cmd->len : NBD_LEN_MAX;
}

/* False: there is no memory for it now. */
static bool conn_start_request(struct nbd_conn *c, const struct nbd_command *cmd)
{
    const struct nbd_backend *b = c->server->backend;
    const struct nbd_fault *fault = nbd_command_check(cmd, &c->terms);

    if (fault != NULL && b->size != NULL) { /* it may have grown */
        c->terms.size = b->size(c->handle);
        fault = nbd_command_check(cmd, &c->terms);
    }
    if (fault == NULL && !c->is_admitted && !throttle_admits(&c->session.throttle))
        return false;
    struct nbd_request *r = nbd_request_start(c, cmd, fault);
    c->is_admitted = r == NULL;
    if (r == NULL)
        return false;
    if (fault == NULL && c->session.throttle.is_limited)
        throttle_charge(&c->session.throttle, 1, charged_bytes(cmd));
    c->socket.rx_start += NBD_REQUEST_SIZE;
    c->progress_ns = nbd_conn_now(c);
    if (cmd->type == NBD_WRITE && cmd->len > 0)
        c->writing = r;
    return true;
}

/* One request. True: there may be another one. */
static bool conn_take_request(struct nbd_conn *c)
{
    struct gw_socket *s = &c->socket;
    struct nbd_command cmd;

    if (c->requests_count == NBD_DEPTH_MAX)
        return false;
    if (gw_socket_len(s) < NBD_REQUEST_SIZE) {
        gw_socket_receive(s);
        return false;
    }
    nbd_conn_asks(c);
    bool is_request = nbd_command_parse(s->rx + s->rx_start, &cmd);
    if (!is_request || (cmd.type == NBD_WRITE && cmd.len > NBD_LEN_MAX)) {
        log_warn("nbd", "a client broke the protocol: dropped");
        conn_close_socket(c);
        return false;
    }
    if (cmd.type == NBD_DISC) {
        c->session.exit = SESSION_EXIT_ORDERLY;
        conn_wind_down(c, NBD_CONN_ENDING);
        return false;
    }
    return conn_start_request(c, &cmd);
}

static void conn_take_requests(struct nbd_conn *c)
{
    if (!c->socket.is_receiving && nbd_conn_was_left(c)) {
        conn_close_socket(c);
        return;
    }
    while (c->state == NBD_CONN_TRANSMITTING && !c->socket.is_receiving) {
        if (c->writing != NULL) {
            if (!conn_take_data(c))
                return;
            c->writing = NULL;
        }
        if (!conn_take_request(c))
            return;
    }
}

/* ---- Replies out ---- */

static bool conn_replies(const struct nbd_conn *c)
{
    return c->state == NBD_CONN_TRANSMITTING || c->state == NBD_CONN_ENDING;
}

/* False: the connection is lost. */
static bool conn_take_sent(struct nbd_conn *c)
{
    if (!gw_socket_has_sent(&c->socket))
        return true;
    if (c->socket.send.result < 0)
        return false;
    if (c->state == NBD_CONN_NEGOTIATING) {
        c->negotiation.out_len = 0;
        return true;
    }
    loop_timer_stop(c->server->loop, &c->deadline);
    if (nbd_conn_is_doubted(c))
        nbd_proof_see_sent(c);
    nbd_replies_have_left(c);
    return true;
}

/* ---- The machine ---- */

/* False: a result that only an end of the connection can tell. */
static bool conn_take_results(struct nbd_conn *c)
{
    bool is_well = true;
    struct list *link;

    while ((link = list_pop(&c->finished)) != NULL) {
        struct nbd_piece *p = container_of(link, struct nbd_piece, finished_link);
        is_well &= nbd_request_take_result(p->request, p);
    }
    return is_well;
}

/* What is still to be answered; a WRITE whose data has not all come will not be. */
static bool conn_is_answered(const struct nbd_conn *c)
{
    return c->requests_count == (c->writing != NULL ? 1 : 0);
}

/* A write that was sent may hang for long, and must not keep the buffers of other requests. */
static void conn_free_idle_requests(struct nbd_conn *c)
{
    for (struct list *pos = c->requests.next, *next; pos != &c->requests; pos = next) {
        struct nbd_request *r = container_of(pos, struct nbd_request, link);
        next = pos->next;
        if (r->busy == 0)
            nbd_request_free(r);
    }
}

/* It may have to wait for its session, which wakes it. */
static void conn_free(struct nbd_conn *c)
{
    struct nbd_backend *b = c->server->backend;

    check(list_empty(&c->requests));
    gw_share_close(&c->share);
    if (b->end != NULL && !b->end(&c->session))
        return;
    if (b->end == NULL && c->handle != NULL)
        b->close(b, c->handle);
    if (c->export != NULL)
        nbd_export_leave(c);
    task_cancel(&c->task);
    list_remove(&c->link);
    nbd_conn_give_back(c);
}

/* Everything that is lent out must come back first. */
static bool conn_can_be_freed(const struct nbd_conn *c)
{
    return gw_socket_is_over(&c->socket) && c->ops_count == 0 && c->look != NBD_LOOK_ASKED &&
           visitor_is_idle(&c->visitor);
}

/* Record what has happened. False: nothing more can be done with this socket. */
static bool conn_take_events(struct nbd_conn *c)
{
    bool is_well = conn_take_results(c);

    return conn_take_received(c) && conn_take_sent(c) && nbd_pen_look(c) && is_well &&
           !c->is_late && !c->is_over;
}

uint64_t nbd_conn_now(struct nbd_conn *c)
{
    if (c->now_ns == 0)
        c->now_ns = loop_now(c->server->loop);
    return c->now_ns;
}

static void conn_step(struct task *task)
{
    struct nbd_conn *c = container_of(task, struct nbd_conn, task);

    c->now_ns = 0;
    if (c->state == NBD_CONN_CLOSING) {
        conn_take_results(c);
        if (gw_socket_is_over(&c->socket))
            conn_free_idle_requests(c);
        if (conn_can_be_freed(c))
            conn_free(c);
        return;
    }
    if (!conn_take_events(c)) {
        conn_close_socket(c);
        return;
    }
    if (c->state == NBD_CONN_NEGOTIATING && c->moves_to == NULL)
        conn_negotiate(c);
    if (c->moves_to != NULL && c->state == NBD_CONN_NEGOTIATING) {
        nbd_conn_move(c);
        return;
    }
    if (c->state == NBD_CONN_TRANSMITTING)
        conn_take_requests(c);
    if (conn_replies(c) && nbd_conn_is_doubted(c) && !nbd_proof_step(c))
        conn_close_socket(c);
    if (conn_replies(c))
        nbd_replies_send(c);
    if (c->state == NBD_CONN_ENDING && conn_is_answered(c))
        conn_close_socket(c);
    nbd_conn_watch(c);
}

/* Nobody listens within this machine. */
static enum nbd_tls_rule conn_tls_rule(const struct nbd_conn *c)
{
    if (c->server->tls == NULL)
        return NBD_TLS_OFF;
    return c->server->tls_required && !c->is_local ? NBD_TLS_REQUIRED : NBD_TLS_OFFERED;
}

struct nbd_conn *nbd_conn_start(struct nbd_server *s, struct loop_conn *socket)
{
    struct nbd_conn *c = pool_get(&s->conns_pool);

    check(c != NULL); /* we accept only when there is room */
    memset(c, 0, offsetof(struct nbd_conn, iov));
    c->server = c->front = s;
    c->state = NBD_CONN_NEGOTIATING;
    task_init(&c->task, conn_step);
    list_init(&c->link);
    list_init(&c->requests);
    list_init(&c->replies);
    list_init(&c->finished);
    list_init(&c->export_link);
    loop_conn_peer(socket, &c->address);
    c->opening = gw_server_opening(&s->base);
    c->is_local = c->address.port == 0 || loop_addr_is_loopback(&c->address);
    gw_socket_init(&c->socket, s->loop, socket, &c->task, c->rx, sizeof(c->rx));
    loop_timer_init(&c->deadline, conn_on_deadline);
    loop_timer_init(&c->lookup, conn_on_lookup);
    list_push(&s->conns, &c->link);
    place_enter(&s->places, &c->place, c->address.ip);
    c->opened_ns = loop_now(s->loop);
    conn_identify(c);
    nbd_negotiation_init(&c->negotiation);
    c->negotiation.tls = conn_tls_rule(c);
    nbd_conn_set_deadline(c, NBD_HANDSHAKE_MS);
    conn_wake(c);
    return c;
}

void nbd_conn_refuse(struct nbd_conn *c, const char *why)
{
    c->negotiation.refusal = why;
    place_set_busy(&c->place); /* it makes room by itself */
    nbd_conn_set_deadline(c, NBD_REFUSE_MS);
}

void nbd_conn_drop(struct nbd_conn *c)
{
    if (c->state != NBD_CONN_CLOSING)
        conn_close_socket(c);
}

void nbd_conn_end(struct nbd_conn *c)
{
    if (c->state == NBD_CONN_NEGOTIATING)
        conn_close_socket(c);
    else if (c->state == NBD_CONN_TRANSMITTING)
        conn_wind_down(c, NBD_CONN_ENDING);
    conn_wake(c);
}
