#include "gw/nbd/internal.h"

/*
 * Moves an NBD connection to the event loop that serves its image.
 *
 * A node with several processors runs several servers, each with its own loop and cluster client.
 * The first server, the *front*, listens. The image's id chooses the server for all its
 * connections, so that only one cluster client writes to the image:
 *
 *   the front accepts and negotiates --GO--> the image's server serves --closed--> the front frees
 *
 * The front owns a connection's memory and its *place* (its slot under the connection limits) for
 * the connection's whole life. So the limits apply to the whole node, and only the front's loop
 * touches a place. All other state belongs to the server that has the connection. A message hands
 * the connection over, at a time when it has no operation in flight.
 *
 * A stale map may send a connection to the wrong server. That server queries the image's epoch
 * again, notices the mistake, and passes the connection on.
 */

/* ---- To the server of its image ---- */

static struct nbd_server *server_of_image(struct nbd_server *front, uint64_t image)
{
    const uint32_t i = gw_block_loop_of(image, front->others_count);

    return i == 0 ? front : front->others[i - 1];
}

bool nbd_conn_has_to_move(struct nbd_conn *c, uint64_t image)
{
    struct nbd_server *to = server_of_image(c->front, image);

    if (to == c->server || !nbd_negotiation_begins(&c->negotiation))
        return false;
    c->moves_to = to;
    return true;
}

bool nbd_conn_has_to_move_at_once(struct nbd_conn *c)
{
    struct nbd_backend *b = c->server->backend;
    struct nbd_opened opened = {.handle = NULL};

    if (c->front->others_count == 0 || c->has_moved || c->look != NBD_LOOK_NONE ||
        b->open(b, c->negotiation.name, &opened) != 0)
        return false;
    b->close(b, opened.handle);
    return nbd_conn_has_to_move(c, opened.image);
}

static void conn_on_arrival(struct loop_msg *msg)
{
    struct nbd_conn *c = container_of(msg, struct nbd_conn, moving);
    struct nbd_server *s = c->server;

    if (s == c->front)
        c->is_lent = false;
    list_push(&s->conns, &c->link);
    loop_timer_start(s->loop, &c->deadline, c->opened_ns + NBD_HANDSHAKE_MS * NS_PER_MS);
    if (s->base.is_stopping || atomic_load(&c->makes_room) ||
        gw_server_has_closed(&c->front->base, c->opening))
        nbd_conn_drop(c);
    loop_wake(s->loop, &c->task);
}

void nbd_conn_move(struct nbd_conn *c)
{
    struct nbd_server *to = c->moves_to;

    if (!gw_socket_can_move(&c->socket)) { /* TLS has something to say */
        loop_timer_start(c->server->loop, &c->lookup,
                         loop_now(c->server->loop) + NBD_LOOKUP_MS * NS_PER_MS);
        return;
    }
    if (c->server == c->front)
        c->is_lent = true;
    loop_timer_stop(c->server->loop, &c->deadline);
    loop_timer_stop(c->server->loop, &c->lookup);
    task_cancel(&c->task);
    list_remove(&c->link);
    c->look = NBD_LOOK_NONE;
    c->is_back = false;
    c->unknown_until_ns = 0;
    c->has_moved = true;
    c->moves_to = NULL;
    c->server = to;
    gw_socket_move(&c->socket, to->loop);
    c->moving.run = conn_on_arrival;
    loop_post(to->loop, &c->moving);
}

/* ---- Its place, which is the front's ---- */

static void conn_on_asked(struct loop_msg *msg)
{
    place_set_busy(&container_of(msg, struct nbd_conn, asked)->place);
}

void nbd_conn_asks(struct nbd_conn *c)
{
    if (c->has_asked)
        return;
    c->has_asked = true;
    c->asked.run = conn_on_asked;
    if (c->server == c->front)
        place_set_busy(&c->place);
    else
        loop_post(c->front->loop, &c->asked);
}

/* On the loop of a server that is not the front: some of its connections may have to end. */
static void server_on_look(struct loop_msg *msg)
{
    struct nbd_server *s = container_of(msg, struct nbd_server, look);

    atomic_store(&s->look_is_posted, false);
    list_for_each (pos, &s->conns) {
        struct nbd_conn *c = container_of(pos, struct nbd_conn, link);
        if (atomic_load(&c->makes_room) && !c->has_asked)
            nbd_conn_drop(c);
    }
}

void nbd_conn_make_room(struct nbd_conn *c)
{
    const struct nbd_server *front = c->front;

    if (!c->is_lent) {
        nbd_conn_drop(c);
        return;
    }
    place_set_busy(&c->place);
    atomic_store(&c->makes_room, true);
    for (uint32_t i = 0; i < front->others_count; i++) {
        struct nbd_server *s = front->others[i];
        if (!atomic_exchange(&s->look_is_posted, true))
            loop_post(s->loop, &s->look);
    }
}

static void front_take_back(struct nbd_conn *c)
{
    struct nbd_server *front = c->front;

    place_leave(&front->places, &c->place);
    atomic_fetch_sub(&front->closing, 1);
    pool_put(&front->conns_pool, c);
    gw_server_conn_gone(&front->base);
}

static void conn_on_back(struct loop_msg *msg)
{
    front_take_back(container_of(msg, struct nbd_conn, moving));
}

void nbd_conn_give_back(struct nbd_conn *c)
{
    if (c->server == c->front) {
        front_take_back(c);
        return;
    }
    c->moving.run = conn_on_back;
    loop_post(c->front->loop, &c->moving);
}

/* ---- Stopping ---- */

static void server_on_stop(struct loop_msg *msg)
{
    struct nbd_server *s = container_of(msg, struct nbd_server, stop);

    s->base.is_stopping = true;
    nbd_server_end_conns(s);
}

void nbd_others_init(struct nbd_server *s, const struct nbd_server_config *config)
{
    check(config->others_count <= NBD_OTHERS_MAX);

    s->look.run = server_on_look;
    s->stop.run = server_on_stop;
    s->others_count = config->others_count;
    for (uint32_t i = 0; i < config->others_count; i++)
        s->others[i] = config->others[i];
}

void nbd_others_stop(struct nbd_server *front)
{
    for (uint32_t i = 0; i < front->others_count; i++)
        loop_post(front->others[i]->loop, &front->others[i]->stop);
}
