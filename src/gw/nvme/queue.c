/*
 * The state machine of an NVMe queue, which is one TCP connection run by one task. It receives
 * PDUs, validates them, and dispatches their commands. I/O completions only record their result and
 * wake the task; queue_step() makes all decisions.
 */

#include <stdlib.h>

#include "base/crc32c.h"
#include "base/log.h"
#include "gw/nvme/internal.h"

enum { HANDSHAKE_MS = 10 * 1000, HOST_STALL_MS = 60 * 1000 };

/* ---- Requests ---- */

struct nvme_request *nvme_request_create(struct nvme_queue *q, const uint8_t *sqe)
{
    struct nvme_request *r = pool_get(&q->requests_pool);

    check(r != NULL);
    *r =
        (struct nvme_request){.queue = q, .opcode = sqe[SQE_OPCODE], .cid = get_u16(sqe + SQE_CID)};
    list_init(&r->link);
    list_init(&r->reply_link);
    list_init(&r->pieces);
    list_push(&q->requests, &r->link);
    if (++q->head == q->size)
        q->head = 0;
    return r;
}

uint8_t *nvme_request_page(struct nvme_request *r, uint32_t len)
{
    check(r->queue->page == NULL);
    r->queue->page = mem_zalloc(len);
    r->has_page = true;
    r->len = r->cut = len;
    return r->queue->page;
}

void nvme_request_free(struct nvme_request *r)
{
    nvme_pieces_free(r->queue, &r->pieces);
    list_remove(&r->link);
    list_remove(&r->reply_link);
    pool_put(&r->queue->requests_pool, r);
}

/* ---- Receiving ---- */

static void queue_send_tx(struct nvme_queue *q, uint32_t len)
{
    q->iov[0] = (struct iovec){q->tx, len};
    gw_socket_send(&q->socket, q->iov, 1);
}

/* False: there is an error, and the connection ends. */
static bool queue_check(struct nvme_queue *q, enum nvme_fatal fatal)
{
    char peer[LOOP_ADDR_STR];

    if (fatal == NVME_FATAL_NONE)
        return true;
    loop_addr_format(&q->peer, peer, sizeof(peer));
    log_warn("nvme", "closing a connection after an invalid PDU peer=%s status=%d", peer, fatal);
    q->server->status.protocol_errors_total++;
    q->fatal = fatal;
    q->state = NVME_QUEUE_TERMINATING;
    return false;
}

static bool queue_is_for_io(const struct nvme_queue *q)
{
    return q->state == NVME_QUEUE_READY && q->id != 0;
}

static enum nvme_fatal queue_judge(const struct nvme_queue *q, const struct nvme_pdu *pdu)
{
    const bool is_for_io = queue_is_for_io(q) && !nvme_pdu_is_auth(pdu);

    if ((pdu->type == NVME_PDU_IC_REQUEST) != (q->state == NVME_QUEUE_NEW) ||
        (pdu->type == NVME_PDU_H2C_DATA && !is_for_io) ||
        (q->state == NVME_QUEUE_REFUSED && !(q->is_authenticated && nvme_pdu_is_auth(pdu))))
        return NVME_FATAL_SEQUENCE;
    if (pdu->data_len > (is_for_io ? nvme_transfer_max(q) : NVME_ADMIN_CAPSULE_MAX))
        return NVME_FATAL_DATA_LIMIT;
    return NVME_FATAL_NONE;
}

static bool queue_take_ic_request(struct nvme_queue *q, const struct nvme_pdu *pdu)
{
    if (!queue_check(q, nvme_pdu_get_framing(pdu, &q->framing)))
        return false;
    q->socket.rx_start += pdu->len;
    q->state = NVME_QUEUE_UNCONNECTED;
    queue_send_tx(q, nvme_pdu_put_ic_response(q->tx, &q->framing, nvme_transfer_max(q)));
    return true;
}

/* These need no shared buffer, so a Keep Alive never waits behind I/O. */
static bool queue_take_admin_command(struct nvme_queue *q, const struct nvme_pdu *pdu)
{
    struct gw_socket *s = &q->socket;
    const uint8_t *data = s->rx + s->rx_start + pdu->header_len;

    if (gw_socket_len(s) < pdu->len) {
        gw_socket_receive(s);
        return false;
    }
    struct nvme_request *r = nvme_request_create(q, pdu->fields);
    if (pdu->data_len > 0 && q->framing.has_data_digest &&
        get_u32(data + pdu->data_len) != crc32c(0, data, pdu->data_len)) {
        r->status = NVME_TRANSPORT_ERROR;
        nvme_request_reply(r);
    } else if (q->state == NVME_QUEUE_UNCONNECTED) {
        nvme_connect_start(r, pdu, data);
    } else if (q->state == NVME_QUEUE_AUTHENTICATING || nvme_pdu_is_auth(pdu)) {
        nvme_auth_execute(r, pdu, data);
    } else {
        nvme_admin_execute(r, pdu);
    }
    s->rx_start += pdu->len;
    return true;
}

/* True: there may be another one. */
static bool queue_take_pdu(struct nvme_queue *q)
{
    struct gw_socket *s = &q->socket;
    struct nvme_pdu pdu;

    if (!queue_check(q, nvme_pdu_parse(&q->framing, s->rx + s->rx_start, gw_socket_len(s), &pdu)))
        return false;
    if (pdu.header_len == 0) {
        gw_socket_receive(s);
        return false;
    }
    if (!queue_check(q, queue_judge(q, &pdu)))
        return false;
    if (pdu.type == NVME_PDU_IC_REQUEST)
        return queue_take_ic_request(q, &pdu);
    if (pdu.type == NVME_PDU_H2C_DATA)
        return queue_check(q, nvme_io_start_data(q, &pdu));
    if (q->requests_pool.used == NVME_DEPTH_MAX || q->page != NULL)
        return false;
    if (nvme_pdu_is_auth(&pdu))
        return !nvme_auth_is_busy(q) && queue_take_admin_command(q, &pdu);
    return queue_is_for_io(q) ? nvme_io_start(q, &pdu) : queue_take_admin_command(q, &pdu);
}

static bool queue_is_connecting(const struct nvme_queue *q)
{
    return q->state >= NVME_QUEUE_ROUTING && q->state <= NVME_QUEUE_PROMOTING;
}

/* Routing needs an idle socket, and may follow any message of the first exchange. */
static bool queue_may_receive(const struct nvme_queue *q)
{
    if (q->state == NVME_QUEUE_AUTHENTICATING)
        return !nvme_auth_is_busy(q);
    return !queue_is_connecting(q) && q->state < NVME_QUEUE_TERMINATING;
}

static void queue_receive(struct nvme_queue *q)
{
    bool goes_on = !q->socket.is_receiving;

    while (goes_on && queue_may_receive(q))
        goes_on = q->current != NULL ? nvme_io_continue(q) : queue_take_pdu(q);
}

/* ---- Changing loops, and the end ---- */

static void queue_on_arrival(struct loop_msg *msg)
{
    struct nvme_queue *q = container_of(msg, struct nvme_queue, moving);

    nvme_server_adopt(q->server, q);
}

static void queue_on_return(struct loop_msg *msg)
{
    struct nvme_queue *q = container_of(msg, struct nvme_queue, moving);

    gw_server_conn_gone(&q->front->base);
    nvme_queue_free(q);
}

static void queue_post(struct nvme_queue *q, struct nvme_server *to, void (*run)(struct loop_msg *))
{
    task_cancel(&q->task);
    list_remove(&q->link);
    q->server = to;
    q->moving.run = run;
    loop_post(to->loop, &q->moving);
}

void nvme_queue_move(struct nvme_queue *q, struct nvme_server *to)
{
    gw_socket_move(&q->socket, to->loop);
    queue_post(q, to, queue_on_arrival);
}

void nvme_queue_close(struct nvme_queue *q)
{
    if (q->state == NVME_QUEUE_CLOSED)
        return;
    q->state = NVME_QUEUE_CLOSED;
    if (q->server == q->front)
        place_set_busy(&q->place);
    nvme_auth_abandon(q);
    visitor_stop(&q->visitor);
    gw_buffer_stop_waiting(&q->share);
    loop_timer_stop(q->server->loop, &q->window_timer);
    gw_socket_close(&q->socket);
    nvme_queue_wake(q);
}

/* A write that was sent may hang for long, and must not keep the other buffers. */
static void queue_free_idle_pieces(struct nvme_queue *q)
{
    nvme_replies_release(q);
    if (q->filling != NULL)
        nvme_piece_free(q, q->filling);
    q->filling = NULL;
    list_for_each (at, &q->requests) {
        struct list *pieces = &container_of(at, struct nvme_request, link)->pieces;
        for (struct list *pos = pieces->next, *next; pos != pieces; pos = next) {
            struct nvme_piece *p = container_of(pos, struct nvme_piece, link);
            next = pos->next;
            if (p->is_read)
                nvme_piece_free(q, p);
        }
    }
}

/* A controller does not outlive any of its queues: the host retries their commands elsewhere. */
static void queue_step_closed(struct nvme_queue *q)
{
    if (q->controller != NULL)
        nvme_controller_retire(q->controller);
    if (!gw_socket_is_over(&q->socket))
        return;
    queue_free_idle_pieces(q);
    if (q->ops_count > 0 || q->connect.is_looking || nvme_auth_is_busy(q) ||
        !visitor_is_idle(&q->visitor))
        return;
    while (!list_empty(&q->requests))
        nvme_request_free(container_of(q->requests.next, struct nvme_request, link));
    gw_share_close(&q->share);
    if (q->controller == NULL || nvme_controller_leave(q))
        queue_post(q, q->front, queue_on_return);
}

void nvme_queue_free(struct nvme_queue *q)
{
    place_leave(&q->front->places, &q->place);
    pool_deinit(&q->requests_pool);
    if (q->id == 0 && q->controller != NULL) {
        client_path_deinit(&q->controller->path);
        free(q->controller);
    }
    nvme_auth_free(q);
    free(q->page);
    free(q);
}

/* ---- The machine ---- */

/* False: the connection is lost. */
static bool queue_take_socket_events(struct nvme_queue *q)
{
    struct gw_socket *s = &q->socket;

    if (gw_socket_has_received(s)) {
        if (s->receive.result <= 0)
            return false;
        if (s->is_direct)
            q->filling->filled += (uint32_t)s->receive.result;
        if (q->controller != NULL)
            q->controller->silent_ms = 0;
    }
    if (gw_socket_has_sent(s)) {
        q->sending_ms = 0;
        nvme_replies_release(q);
        return s->send.result >= 0;
    }
    return true;
}

static void queue_send(struct nvme_queue *q)
{
    if (q->state != NVME_QUEUE_TERMINATING) {
        nvme_replies_send(q);
    } else if (q->fatal != NVME_FATAL_NONE) {
        queue_send_tx(q, nvme_pdu_put_terminate(q->tx, q->fatal));
        q->fatal = NVME_FATAL_NONE;
    } else {
        nvme_queue_close(q);
    }
}

static void queue_step(struct task *task)
{
    struct nvme_queue *q = container_of(task, struct nvme_queue, task);

    q->now_ns = 0;
    nvme_io_take_results(q);
    if (q->state != NVME_QUEUE_CLOSED && !queue_take_socket_events(q))
        nvme_queue_close(q);
    if (q->state != NVME_QUEUE_CLOSED && q->id == 0 && q->controller != NULL)
        nvme_controller_step(q->controller);
    if (q->auth != NULL)
        nvme_auth_step(q);
    if (queue_is_connecting(q) && !nvme_connect_step(q))
        return;
    queue_receive(q);
    if (q->state == NVME_QUEUE_CLOSED)
        queue_step_closed(q);
    else if (!q->socket.is_sending)
        queue_send(q);
}

static uint32_t count_while(bool condition, uint32_t ms)
{
    return condition ? ms + NVME_TICK_MS : 0;
}

void nvme_queue_tick(struct nvme_queue *q)
{
    const bool awaits_buffer = gw_share_is_waiting(&q->share);
    const bool awaits_pen =
        queue_is_for_io(q) && q->controller->session.lease == SESSION_LEASE_ASKED;

    if (q->state == NVME_QUEUE_CLOSED)
        return;
    q->unready_ms = count_while(q->state != NVME_QUEUE_READY, q->unready_ms);
    q->sending_ms = count_while(q->socket.is_sending, q->sending_ms);
    q->filling_ms = count_while(q->filling != NULL, q->filling_ms);
    q->stalled_ms = count_while(q->ops_count > 0 || awaits_buffer || awaits_pen, q->stalled_ms);
    if (q->unready_ms > HANDSHAKE_MS || q->sending_ms > HOST_STALL_MS ||
        q->filling_ms > HOST_STALL_MS ||
        (!q->socket.is_receiving && loop_conn_is_over(q->socket.conn)))
        nvme_queue_close(q);
    else if (awaits_buffer || queue_is_connecting(q))
        nvme_queue_wake(q);
    if (q->id == 0 && q->controller != NULL)
        nvme_controller_tick(q->controller);
}

static void queue_on_window_timer(struct loop_timer *t)
{
    nvme_queue_wake(container_of(t, struct nvme_queue, window_timer));
}

struct nvme_queue *nvme_queue_create(struct nvme_server *s, struct loop_conn *socket)
{
    struct nvme_queue *q = mem_realloc(NULL, sizeof(*q));

    memset(q, 0, offsetof(struct nvme_queue, iov)); /* an idle queue touches little of the rest */
    q->server = q->front = s;
    task_init(&q->task, queue_step);
    list_init(&q->link);
    list_init(&q->requests);
    list_init(&q->replies);
    list_init(&q->finished);
    list_init(&q->sending);
    list_init(&q->window);
    loop_timer_init(&q->window_timer, queue_on_window_timer);
    pool_init(&q->requests_pool, NVME_DEPTH_MAX, sizeof(struct nvme_request), 64);
    loop_conn_peer(socket, &q->peer);
    gw_socket_init(&q->socket, s->loop, socket, &q->task, q->rx, sizeof(q->rx));
    place_enter(&s->places, &q->place, q->peer.ip);
    nvme_connect_identify(q);
    nvme_server_adopt(s, q);
    return q;
}
