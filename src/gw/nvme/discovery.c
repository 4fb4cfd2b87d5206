/*
 * Notifies the host of a persistent NVMe discovery controller when its discovery log may have
 * changed.
 *
 * Building every host's log for every cluster map would cost hosts x attachments. Instead, one pass
 * over the map computes a digest of the portals (the nodes' NVMe addresses), and digests of the
 * attachments, grouped by a hash of their host. A changed digest causes an event, and a needless
 * event is harmless.
 */

#include "base/crc32c.h"
#include "base/prng.h"
#include "gw/nvme/internal.h"

enum {
    CHECK_MS = 1000,
    REPEAT_MS = 10 * 1000, /* a node is in the map before it listens, and hosts try only once */
};

static uint32_t host_slot(const char *nqn)
{
    return crc32c(0, nqn, strlen(nqn)) % NVME_HOST_SLOTS;
}

/* A restart counts: a host that could not connect to the node should try again. */
uint32_t nvme_portal_digest(const struct map_node *n)
{
    const uint32_t fields[] = {n->id, n->incarnation, n->leaving, n->nvme.port};

    return (uint32_t)mix64(
        crc32c(crc32c(0, fields, sizeof(fields)), n->nvme.ip, sizeof(n->nvme.ip)));
}

static void digests_refresh(struct nvme_server *s)
{
    const struct map *m = client_map(s->client);
    struct nvme_digests *d = &s->digests;

    if (d->revision == m->revision)
        return;
    *d = (struct nvme_digests){.revision = m->revision, .made_ns = loop_now(s->loop)};
    for (uint32_t n = 0; n < m->nodes_count; n++) {
        if (m->nodes[n].nvme.port != 0)
            d->portals ^= nvme_portal_digest(&m->nodes[n]);
    }
    for (uint32_t n = 0; n < m->attachments_count; n++) {
        const struct map_attachment *a = &m->attachments[n];
        if (map_attachment_is_nvme(a))
            d->hosts[host_slot(a->nqn)] ^=
                (uint32_t)mix64(mix64(a->id) ^ crc32c(0, a->networks, strlen(a->networks)));
    }
}

void nvme_discovery_start(struct nvme_controller *c)
{
    const struct nvme_digests *d = &c->server->digests;

    digests_refresh(c->server);
    c->announced.portals = d->portals;
    c->announced.attachments = d->hosts[host_slot(c->queues[0]->connect.host_nqn)];
}

void nvme_discovery_tick(struct nvme_controller *c)
{
    const struct nvme_digests *d = &c->server->digests;
    const uint64_t now = loop_now(c->server->loop);

    if (now - d->made_ns >= CHECK_MS * NS_PER_MS)
        digests_refresh(c->server);
    const uint32_t attachments = d->hosts[host_slot(c->queues[0]->connect.host_nqn)];
    if (c->announced.portals != d->portals)
        c->announced.repeat_ns = now + REPEAT_MS * NS_PER_MS;
    else if (c->announced.repeat_ns != 0 && now >= c->announced.repeat_ns)
        c->announced.repeat_ns = 0;
    else if (c->announced.attachments == attachments)
        return;
    c->announced.portals = d->portals;
    c->announced.attachments = attachments;
    c->events_pending |= NVME_EVENT_DISCOVERY;
    nvme_queue_wake(c->queues[0]);
}
