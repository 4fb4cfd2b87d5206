#include <errno.h>

#include "gw/nbd/internal.h"

/*
 * Images that one host has at a time.
 *
 *   NONE --it wants to begin--> ASKED --> ANSWERED --> HELD --closed, the last of its host--> ENDING --> OVER
 *     ^--------------another host has it----+
 *
 * All connections of a host to an image share the number of their claim, so the last one of them
 * gives the image back. If the host comes again meanwhile, that is another claim, which stays.
 */

enum { CLAIM_MS = 5000 };

static bool is_same_holder(const struct nbd_conn *c, const struct nbd_conn *other)
{
    return other != c && other->claim >= NBD_CLAIM_ASKED && other->claim <= NBD_CLAIM_HELD &&
           other->claiming.image == c->claiming.image &&
           memcmp(other->address.ip, c->address.ip, sizeof(c->address.ip)) == 0;
}

static const struct nbd_conn *find_same_holder(const struct nbd_conn *c)
{
    list_for_each (pos, &c->server->conns) {
        const struct nbd_conn *other = container_of(pos, struct nbd_conn, link);
        if (other->state != NBD_CONN_CLOSING && is_same_holder(c, other))
            return other;
    }
    return NULL;
}

static void claim_on_done(struct client_claim *claiming)
{
    struct nbd_conn *c = container_of(claiming, struct nbd_conn, claiming);

    if (!claiming->ends)
        c->claim = NBD_CLAIM_ANSWERED;
    else /* it may not have been given back: ask again */
        c->claim = claiming->call.result.code == -ETIMEDOUT ? NBD_CLAIM_HELD : NBD_CLAIM_OVER;
    loop_wake(c->server->loop, &c->task);
}

/* One that is closing counts: its writes may still be on their way. Has the host come again after we began to close, that is
 * another claim. */
static bool is_shared(const struct nbd_conn *c)
{
    bool is_shared = false;

    list_for_each (pos, &c->server->conns) {
        const struct nbd_conn *other = container_of(pos, struct nbd_conn, link);
        is_shared |= is_same_holder(c, other) && other->claiming.number == c->claiming.number;
    }
    return is_shared;
}

/* False: not yet. */
static bool claim_ask(struct nbd_conn *c, bool ends)
{
    struct nbd_backend *b = c->server->backend;

    c->claiming.ends = ends;
    c->claiming.done = claim_on_done;
    if (!b->claim(b, &c->claiming, loop_now(c->server->loop) + CLAIM_MS * NS_PER_MS))
        return false;
    c->claim = ends ? NBD_CLAIM_ENDING : NBD_CLAIM_ASKED;
    return true;
}

static void claim_name(struct nbd_conn *c, uint64_t image)
{
    struct map_network host = {.bits = 128};

    memcpy(host.ip, c->address.ip, sizeof(host.ip));
    c->claiming.image = image;
    c->claiming.host[0] = '\0';
    if (!c->is_local) /* each host is 127.0.0.1 to its own node */
        map_network_format(&host, c->claiming.host, sizeof(c->claiming.host));
    const struct nbd_conn *other = find_same_holder(c);
    c->claiming.number = other != NULL ? other->claiming.number : ++c->server->claims;
}

int nbd_claim_look(struct nbd_conn *c, uint64_t image)
{
    if (c->claim == NBD_CLAIM_HELD)
        return 0;
    if (c->claim == NBD_CLAIM_ANSWERED) {
        int code = c->claiming.call.result.code;
        c->claim = code == 0 ? NBD_CLAIM_HELD : NBD_CLAIM_NONE;
        if (code == 0 || code == -EBUSY)
            return code;
    }
    if (c->claim == NBD_CLAIM_NONE) {
        const bool is_unknown =
            c->claiming.call.result.code == -ETIMEDOUT; /* it may be ours already */
        if (!is_unknown || c->claiming.image != image)
            claim_name(c, image);
        claim_ask(c, false);
    }
    return -EAGAIN;
}

bool nbd_claim_is_over(struct nbd_conn *c)
{
    if (c->claim == NBD_CLAIM_ANSWERED)
        c->claim = c->claiming.call.result.code == -EBUSY ? NBD_CLAIM_NONE : NBD_CLAIM_HELD;
    if (c->claim == NBD_CLAIM_HELD && (is_shared(c) || !claim_ask(c, true)))
        return true; /* without a client id, the claim is over too */
    return c->claim == NBD_CLAIM_NONE || c->claim == NBD_CLAIM_OVER;
}
