/*
 * A hub has the connections of one net and its siblings (struct net_config). Everything else stays
 * with each net: its peers, its memory and its incarnation.
 */

#include <stdlib.h>

#include "base/mutant.h"
#include "net/internal.h"

static struct hub *hub_create(const struct net_config *config)
{
    struct hub *hub = mem_zalloc(sizeof(*hub));

    hub->loop = config->loop;
    list_init(&hub->nets);
    list_init(&hub->conns);
    list_init(&hub->callable);
    list_init(&hub->sites);
    shm_init(&hub->shm);
    rdma_init(&hub->rdma, config->loop, rdma_permitted_device(&config->identity));
    return hub;
}

void hub_join(struct net *n)
{
    const struct net *sibling = n->config.sibling;

    check(sibling == NULL ||
          (net_loop(sibling) == net_loop(n) && net_serves_disk(sibling) && net_serves_disk(n)));
    n->hub = sibling != NULL ? sibling->hub : hub_create(&n->config);
    check(n->hub->nets_count < NET_SIBLINGS_MAX);
    n->hub->nets_count++;
    list_init(&n->hub_link);
    list_push(&n->hub->nets, &n->hub_link);
    hub_announce(n->hub);
}

/* RDMA must let go of a net's memory before that is freed, so it cannot wait for the last one. */
void hub_leave(struct net *n)
{
    struct hub *hub = n->hub;

    if (hub->loop != NULL) {
        for (struct list *link; (link = list_pop(&hub->conns)) != NULL;)
            conn_destroy(container_of(link, struct conn, link));
        attempts_destroy(hub);
        shm_deinit(&hub->shm);
        rdma_deinit(&hub->rdma);
        hub->loop = NULL;
    }
    list_remove(&n->hub_link);
    if (--hub->nets_count == 0)
        free(hub);
}

void hub_announce(struct hub *hub)
{
    list_for_each (pos, &hub->conns)
        link_send_roster(container_of(pos, struct conn, link));
}

void hub_close_channels(struct hub *hub, struct net *of)
{
    list_for_each (at, &hub->conns) {
        struct conn *c = container_of(at, struct conn, link);
        for (struct list *pos = c->channels.next; pos != &c->channels;) {
            struct channel *ch = container_of(pos, struct channel, link);
            pos = pos->next;
            if (ch->net == of && (ch->peer != NULL || RULE(reset_at_rename)))
                channel_close(ch, 0, true);
        }
    }
}

/* A link's pings speak for no endpoint. */
void hub_tell_incarnation(struct hub *hub, const struct net *of)
{
    list_for_each (at, &hub->conns) {
        const struct conn *c = container_of(at, struct conn, link);
        list_for_each (pos, &c->channels) {
            struct channel *ch = container_of(pos, struct channel, link);
            if (c->is_link && ch->net == of && ch->peer == NULL && RULE(notice_of_incarnation))
                channel_note(ch, FRAME_CREDIT, 0);
        }
    }
}
