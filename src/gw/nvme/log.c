/*
 * Builds the pages that NVMe's Get Log Page command returns. The comment after each offset gives
 * the field's name in the specification.
 */

#include "base/prng.h"
#include "gw/nvme/internal.h"

enum { RECORD_SIZE = 1024, SMART_UNIT = 1000 * 512, ROOM_KELVIN = 293 };

/* The part of a log that the host has asked for. */
struct window {
    uint8_t *buf;
    uint64_t start, end;
};

static bool window_shows(const struct window *w, uint64_t index)
{
    return index * RECORD_SIZE < w->end && w->start < (index + 1) * RECORD_SIZE;
}

static void window_put(const struct window *w, uint64_t index, const uint8_t record[RECORD_SIZE])
{
    const uint64_t at = index * RECORD_SIZE;
    const uint64_t start = at > w->start ? at : w->start;
    const uint64_t end = at + RECORD_SIZE < w->end ? at + RECORD_SIZE : w->end;

    if (start < end)
        memcpy(w->buf + (start - w->start), record + (start - at), end - start);
}

static void discovery_put_entry(const struct window *w, uint64_t index, const struct map *m,
                                struct map_subsystem subsystem, const struct map_node *node)
{
    const bool is_v4 = loop_addr_is_v4(&node->nvme);
    uint8_t p[RECORD_SIZE] = {0};
    char address[LOOP_ADDR_STR];

    loop_addr_format(&node->nvme, address, sizeof(address));
    char *colon = strrchr(address, ':');
    colon[is_v4 ? 0 : -1] = '\0';
    p[0] = 3;                                                   /* TRTYPE: TCP */
    p[1] = is_v4 ? 1 : 2;                                       /* ADRFAM */
    p[2] = 2;                                                   /* SUBTYPE: NVM */
    put_u16(p + 4, (uint16_t)node->id);                         /* PORTID */
    put_u16(p + 6, 0xffff);                                     /* CNTLID: dynamic */
    put_u16(p + 8, NVME_DEPTH_MAX);                             /* ASQSZ */
    nvme_put_text(p + 32, 32, colon + 1);                       /* TRSVCID */
    map_subsystem_nqn(m->cluster, subsystem, (char *)p + 256);  /* SUBNQN */
    nvme_put_text(p + 512, 256, is_v4 ? address : address + 1); /* TRADDR */
    window_put(w, index, p);
}

/* Hosts read in chunks and start again if the generation changes, so it depends on their entries only. */
static void log_discovery(const struct nvme_queue *q, const struct window *w, uint8_t *header)
{
    const struct map *m = client_map(q->server->client);
    const struct map_node *portals[MAP_PORTALS_MAX];
    uint64_t generation = 0, entries = 0;

    for (uint32_t n = 0; n < m->attachments_count; n++) {
        const struct map_attachment *a = &m->attachments[n];
        if (!map_attachment_admits(a, q->connect.host_nqn, &q->peer) ||
            !nvme_connect_admits_user(q, a))
            continue;
        const struct map_subsystem subsystem = map_subsystem_of(m, a);
        const uint32_t count = map_subsystem_portals(m, subsystem, NULL, NULL, portals);
        for (uint32_t i = 0; i < count; i++) {
            generation = mix64(generation ^ a->id) + nvme_portal_digest(portals[i]);
            if (window_shows(w, ++entries))
                discovery_put_entry(w, entries, m, subsystem, portals[i]);
        }
    }
    put_u64(header, (uint32_t)generation); /* GENCTR */
    put_u64(header + 8, entries);          /* NUMREC */
}

static void log_ana(struct nvme_controller *c, bool has_namespaces, uint8_t *p)
{
    const uint64_t changes = c->is_retired ? 3 : 1u + c->is_active;

    put_u64(p, changes);
    put_u16(p + 8, 1);               /* groups */
    put_u32(p + 16, 1);              /* ANAGRPID */
    put_u32(p + 20, has_namespaces); /* NNSIDS */
    put_u64(p + 24, changes);
    p[32] = c->is_active ? NVME_ANA_OPTIMIZED : NVME_ANA_INACCESSIBLE;
    put_u32(p + 48, has_namespaces ? NVME_NSID : 0);
}

static void log_smart(const struct gw_counts *counts, uint8_t *p)
{
    put_u16(p + 1, ROOM_KELVIN);
    p[3] = 100; /* available spare, in per cent */
    put_u64(p + 32, (counts->read_bytes + SMART_UNIT - 1) / SMART_UNIT);
    put_u64(p + 48, (counts->written_bytes + SMART_UNIT - 1) / SMART_UNIT);
    put_u64(p + 64, counts->reads);
    put_u64(p + 80, counts->writes);
}

/* Reading a log cancels no pending event: the reader may be a tool, and not the host's driver. */
uint16_t nvme_log_read(struct nvme_controller *c, const uint8_t *sqe, uint8_t *buf, uint32_t len)
{
    const uint64_t offset = get_u64(sqe + SQE_CDW12);
    const uint8_t log = sqe[SQE_CDW10];
    const bool wants_groups_only = (sqe[SQE_CDW10 + 1] & 1) != 0;
    struct window w = {.start = offset, .end = offset + len};
    uint8_t first[RECORD_SIZE] = {0};

    w.buf = buf;
    if (offset % 4 != 0 || offset > UINT32_MAX)
        return NVME_INVALID_FIELD;
    if ((log == NVME_LOG_DISCOVERY) != (c->handle == NULL))
        return NVME_INVALID_LOG_PAGE;
    switch (log) {
    case NVME_LOG_DISCOVERY:
        log_discovery(c->queues[0], &w, first);
        break;
    case NVME_LOG_ANA:
        log_ana(c, !wants_groups_only, first);
        break;
    case NVME_LOG_CHANGED_NAMESPACES:
        put_u32(first, c->has_namespace_changed ? NVME_NSID : 0);
        c->has_namespace_changed = false;
        break;
    case NVME_LOG_SMART:
        log_smart(&c->counts, first);
        break;
    case NVME_LOG_FIRMWARE:
        first[0] = 1; /* the active slot */
        nvme_put_text(first + 8, 8, c->server->config.version);
        break;
    case NVME_LOG_ERRORS:
        break;
    default:
        return NVME_INVALID_LOG_PAGE;
    }
    window_put(&w, 0, first);
    return NVME_OK;
}
