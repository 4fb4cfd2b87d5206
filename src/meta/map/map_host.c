/*
 * Looks up hosts (nodes, client hosts and other machines) in the cluster map, finds a host's
 * attachment to an image, and says whether an attachment may write.
 */

#include "meta/map/map.h"

#include <string.h>

const struct map_host_key *map_client_host(const struct map *m, uint32_t id)
{
    return host_is_client(id) ? map_host_key(m, id) : NULL;
}

const struct map_host_key *map_client_host_by_name(const struct map *m, const char *name)
{
    for (uint32_t n = 0; n < m->hosts_count; n++) {
        if (host_is_client(m->hosts[n].id) && strcmp(m->hosts[n].name, name) == 0)
            return &m->hosts[n];
    }
    return NULL;
}

const char *map_host_title(const struct map *m, uint32_t id)
{
    const struct map_node *node = map_node(m, id);
    const struct map_host_key *client = map_client_host(m, id);

    return node != NULL ? node->name : client != NULL ? client->name : NULL;
}

struct map_host map_host_of_node(const struct map *m, uint32_t node)
{
    const struct map_node *row = map_node(m, node);
    const struct map_host_key *client = map_client_host(m, node);
    struct map_host host = {.node = node};

    if (row != NULL)
        memcpy(host.ip, row->addr.ip, sizeof(host.ip));
    else if (client != NULL)
        memcpy(host.ip, client->ip, sizeof(host.ip));
    return host;
}

struct map_host map_host_of_peer(const struct map *m, uint32_t node, const struct loop_addr *peer)
{
    struct map_host host = {0};

    if (peer->port == 0 || loop_addr_is_loopback(peer))
        return map_host_of_node(m, node);
    memcpy(host.ip, peer->ip, sizeof(host.ip));
    return host;
}

bool map_host_is_same(const struct map_host *a, const struct map_host *b)
{
    /* A client host is known by its key alone: its address may be shared, or long out of date. */
    if ((a->node != 0 && b->node != 0) || host_is_client(a->node) || host_is_client(b->node))
        return a->node == b->node;
    return memcmp(a->ip, b->ip, sizeof(a->ip)) == 0;
}

struct map_host map_attachment_host(const struct map *m, const struct map_attachment *a)
{
    struct map_host host = a->host;

    if (map_node(m, host.node) != NULL)
        return map_host_of_node(m, host.node);
    if (!host_is_client(host.node))
        host.node = 0;
    return host;
}

const struct map_attachment *map_attachment_for(const struct map *m, uint64_t image,
                                                const struct map_host *host)
{
    uint32_t count;
    const struct map_attachment *all = map_attachments_of(m, image, &count);

    for (uint32_t n = 0; n < count; n++) {
        const struct map_host attached = map_attachment_host(m, &all[n]);
        if (!map_attachment_is_nvme(&all[n]) && map_host_is_same(&attached, host))
            return &all[n];
    }
    return NULL;
}

bool map_attachment_may_write(const struct map *m, const struct map_image *i, uint32_t number)
{
    uint32_t count;
    const struct map_attachment *all = map_attachments_of(m, i->id, &count);

    return map_attachments_allow_pen(i, all, count, number);
}

bool map_attachments_allow_pen(const struct map_image *i, const struct map_attachment *all,
                               uint32_t count, uint32_t number)
{
    bool has_writer = false;

    for (uint32_t n = 0; n < count; n++) {
        if ((uint32_t)all[n].id == number)
            return !all[n].read_only;
        has_writer |= !all[n].read_only;
    }
    return number == MAP_ATTACHMENT_TOOL ? !has_writer : number == 0 && !i->is_closed;
}
