/*
 * What only links do (conn.h): they say which OSDs their loop serves, open and close channels, and
 * agree on their end.
 *
 * Two loops may connect to each other at the same time. Both links then work, but new channels go to
 * the better one, and peer.c moves the old ones. A link without channels is closed.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mark.h"
#include "base/mutant.h"
#include "net/internal.h"
#include "net/trust.h"

enum {
    REVIEW_TICKS = 4, /* between two reviews of credit */
    EMPTY_TICKS = 3,  /* without channels, before we say that we will open none */

    /* More unsent notes than these mean that the peer does not read. */
    NOTES_PER_LINK = 2048,
    NOTES_PER_CHANNEL = 4,
};

void link_start(struct conn *c, const struct hello *h)
{
    const net_endpoint opener = c->is_opener ? c->net->config.self : c->remote;
    const bool is_two_way = net_endpoint_kind(opener) == NET_OSD;

    c->is_link = true;
    c->may_call = c->is_opener || is_two_way;
    c->may_be_called = !c->is_opener || is_two_way;
    c->rank = get_u64(hello_client_nonce(h));
    if (c->may_call)
        list_push(&c->net->hub->callable, &c->callable_link);
    link_send_roster(c);
}

/* ---- Rosters ---- */

static uint32_t roster_count(const struct conn *c)
{
    return c->roster != NULL ? c->roster->frame.body_len / FRAME_ROSTER_ENTRY : 0;
}

static net_endpoint roster_entry(const struct conn *c, uint32_t index)
{
    return net_endpoint_make(NET_OSD,
                             get_u32(c->roster->bytes + (size_t)index * FRAME_ROSTER_ENTRY));
}

bool link_serves(const struct conn *c, net_endpoint e)
{
    for (uint32_t i = 0; i < roster_count(c); i++) {
        if (roster_entry(c, i) == e)
            return true;
    }
    return false;
}

void link_send_roster(struct conn *c)
{
    uint8_t body[NET_SIBLINGS_MAX * FRAME_ROSTER_ENTRY];
    struct frame f = {.type = FRAME_ROSTER};

    if (!c->is_link || !c->may_be_called || c->state != CONN_OPEN)
        return;
    list_for_each (pos, &c->net->hub->nets) {
        const struct net *n = container_of(pos, struct net, hub_link);
        put_u32(body + f.body_len, (uint32_t)net_endpoint_id(n->config.self));
        f.body_len += FRAME_ROSTER_ENTRY;
    }
    conn_note(c, &f, body);
}

/* A roster follows the negotiation of RDMA, so it is known by now which link is better. */
void link_take_roster(struct conn *c, struct parked *roster)
{
    struct hub *hub = c->net->hub;

    free(c->roster);
    c->roster = roster;
    list_for_each (pos, &hub->callable) {
        struct conn *other = container_of(pos, struct conn, callable_link);
        if (other == c || roster_count(c) == 0 || !loop_addr_equal(&other->addr, &c->addr) ||
            !link_serves(other, roster_entry(c, 0)))
            continue;
        MARK(links_have_crossed);
        (conn_is_better(c, other) ? other : c)->has_rival = RULE(one_link_remains);
    }
    attempts_see_roster(hub, &c->addr);
}

/* ---- Choosing one ---- */

bool conn_is_better(const struct conn *a, const struct conn *b)
{
    if (stage_is_negotiating(&a->stage))
        return false;
    if (stage_is_rdma(&a->stage) != stage_is_rdma(&b->stage))
        return stage_is_rdma(&a->stage);
    return a->rank > b->rank;
}

struct conn *link_find(const struct net *n, net_endpoint e, const struct loop_addr *addr)
{
    struct conn *best = NULL;

    list_for_each (pos, &n->hub->callable) {
        struct conn *c = container_of(pos, struct conn, callable_link);
        if ((loop_addr_equal(&c->addr, addr) || !RULE(link_by_address)) && link_serves(c, e) &&
            trust_leads_to(c, n, e) && (best == NULL || conn_is_better(c, best)))
            best = c;
    }
    return best;
}

/* ---- Notes ---- */

/* Twice what an honest peer has, which leaves room for endpoints that were renamed. */
static uint32_t link_channels_max(const struct conn *c)
{
    const bool is_two_way = net_endpoint_kind(c->remote) == NET_OSD;
    const uint32_t for_each_net = is_two_way ? 2 * NET_SIBLINGS_MAX : 1;

    return 2 * for_each_net * c->net->hub->nets_count;
}

/* The acceptor has chosen the net for the handshake's target. NULL: it is not served here. */
static struct net *link_callee(const struct conn *c, net_endpoint e)
{
    if (!c->is_opener && e == c->target && !net_has_left(c->net, e))
        return c->net;
    list_for_each (pos, &c->net->hub->nets) {
        struct net *n = container_of(pos, struct net, hub_link);
        if (n->config.self == e)
            return n;
    }
    return NULL;
}

/* The first credit is empty. It tells the caller our incarnation. */
static const char *link_take_open(struct conn *c, const struct frame *f)
{
    if (!c->may_be_called || channel_find(c, f->channel, false) != NULL ||
        (c->channels_by_number.count >= link_channels_max(c) && RULE(limit_of_channels)))
        return "it opened a channel against the rules";
    if (!trust_may_name(c, f->caller))
        return "it spoke for another endpoint";

    struct net *n = link_callee(c, f->callee);
    if (n != NULL && n->config.handle != NULL && n->channels_incoming < NET_CONNS_MAX &&
        trust_may_call(n, f->caller, c->remote_node))
        channel_note(channel_accept(c, n, f->caller, f->channel), FRAME_CREDIT, 0);
    else
        conn_note(c, &(struct frame){.type = FRAME_RESET, .channel = f->channel}, NULL);
    return NULL;
}

/* False: it breaks the rules of credit. */
static bool link_take_from_caller(struct channel *ch, const struct frame *f)
{
    if (f->type == FRAME_CLOSE) {
        channel_close(ch, 0, false);
        return true;
    }
    if (!(f->type == FRAME_WANT ? credit_want : credit_return)(&ch->account, f->credit))
        return false;
    channel_settle(ch);
    return true;
}

static bool link_take_from_callee(struct channel *ch, const struct frame *f)
{
    if (f->type == FRAME_RESET) {
        channel_close(ch, -EPIPE, false);
        return true;
    }
    peer_hear(ch->peer, f);
    return channel_take_credit(ch, f);
}

const char *link_take_note(struct conn *c, const struct frame *f)
{
    if (c->notes.len / FRAME_HEADER > NOTES_PER_LINK + NOTES_PER_CHANNEL * link_channels_max(c) &&
        RULE(limit_of_notes))
        return "the peer has stopped reading";
    if (f->type == FRAME_OPEN)
        return link_take_open(c, f);
    if (f->type == FRAME_BYE) {
        c->may_be_called = false;
        if (list_empty(&c->channels))
            conn_lose(c, 0, NULL);
        return NULL;
    }
    const bool is_ours = f->type == FRAME_CREDIT || f->type == FRAME_RESET;
    struct channel *ch = channel_find(c, f->channel, is_ours);
    if (ch == NULL || (is_ours ? link_take_from_callee(ch, f) : link_take_from_caller(ch, f)))
        return NULL;
    return "it broke the rules of credit";
}

/* ---- Time ---- */

/* The other side may be opening a channel right now. So it is the one to close the link. */
static void link_say_bye(struct conn *c)
{
    if (!RULE(bye_before_close)) {
        conn_lose(c, 0, NULL);
        return;
    }
    c->may_call = false;
    list_remove(&c->callable_link);
    conn_note(c, &(struct frame){.type = FRAME_BYE}, NULL);
}

const char *link_tick(struct conn *c)
{
    const bool is_empty = list_empty(&c->channels) && !stage_is_negotiating(&c->stage);

    c->ticks_empty = is_empty ? c->ticks_empty + 1 : 0;
    if (c->ticks_empty >= EMPTY_TICKS && c->may_call)
        link_say_bye(c);
    if (++c->ticks % REVIEW_TICKS != 0)
        return NULL;
    list_for_each (pos, &c->channels) {
        if (!channel_review(container_of(pos, struct channel, link)))
            return "it keeps credit that others need";
    }
    return NULL;
}
