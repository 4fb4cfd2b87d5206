/*
 * Builds the data structures that NVMe's Identify command returns. The comment after each offset
 * gives the field's name in the specification.
 */

#include <stdio.h>

#include "base/text.h"
#include "gw/nvme/internal.h"

enum {
    CNS_NAMESPACE = 0,
    CNS_CONTROLLER = 1,
    CNS_NAMESPACE_LIST = 2,
    CNS_DESCRIPTORS = 3,
    CNS_COMMAND_SET_LIMITS = 6,
};

void nvme_put_text(uint8_t *field, size_t size, const char *text)
{
    for (size_t i = 0; i < size; i++)
        field[i] = *text != '\0' ? (uint8_t)*text++ : ' ';
}

static void identify_io_controller(const struct nvme_controller *c, uint8_t *p)
{
    const uint32_t capsule = 64 + nvme_transfer_max(c->queues[0]);

    p[76] = 0x0b; /* CMIC: several ports and controllers, ANA */
    put_u32(p + 92, NVME_EVENT_NAMESPACE | NVME_EVENT_ANA); /* OAES */
    p[260] = 0x03;                                          /* FRMW: one read-only slot */
    p[342] = 10;                                            /* ANATT, in seconds */
    p[343] = 0x45;                   /* ANACAP: optimized, inaccessible, a fixed group */
    put_u32(p + 344, 1);             /* ANAGRPMAX */
    put_u32(p + 348, 1);             /* NANAGRPID */
    p[512] = 0x66;                   /* SQES */
    p[513] = 0x44;                   /* CQES */
    put_u32(p + 516, 1);             /* NN */
    put_u16(p + 520, 0x0c);          /* ONCS: Dataset Management, Write Zeroes */
    p[525] = 0x06;                   /* VWC: no volatile cache; Flush may name all namespaces */
    put_u32(p + 540, 1);             /* MNAN */
    put_u32(p + 1792, capsule / 16); /* IOCCSZ: no write needs an R2T */
    put_u32(p + 1796, 1);            /* IORCSZ */
    p[1803] = 1;                     /* MSDBD */
}

static void identify_controller(const struct nvme_controller *c, uint8_t *p)
{
    const struct nvme_queue *admin = c->queues[0];
    const bool is_discovery = c->handle == NULL;
    const struct throttle_limits limits = throttle_limits_of(&c->session.throttle);
    const uint32_t transfer_max = is_discovery ? GW_BLOCK_LARGE : nvme_transfer_max(admin);
    char serial[21];

    snprintf(serial, sizeof(serial), "%08x%04x%08x", be32toh(get_u32(c->uuid)),
             get_u16(c->uuid + 4), be32toh(get_u32(c->uuid + 12)));
    nvme_put_text(p + 4, 20, serial);                    /* SN */
    nvme_put_text(p + 24, 40, "Skerry");                 /* MN */
    nvme_put_text(p + 64, 8, c->server->config.version); /* FR */
    while ((uint32_t)NVME_PAGE_SIZE << p[77] < transfer_max)
        p[77]++;                   /* MDTS */
    put_u16(p + 78, c->id);        /* CNTLID */
    put_u32(p + 80, NVME_VERSION); /* VER */
    put_u32(p + 96, 1);            /* CTRATT: 128-bit host ids */
    p[111] = is_discovery ? 2 : 1; /* CNTRLTYPE */
    p[261] = 0x05;                 /* LPA: SMART by namespace, offsets in log pages */
    put_u16(p + 320, 10);          /* KAS, in units of 100 ms */
    put_u16(p + 514, nvme_backlog_depth(&limits)); /* MAXCMD */
    put_u32(p + 536, 0x300001);                    /* SGLS: in-capsule and transport data blocks */
    str_copy((char *)p + 768, 256, admin->connect.subsystem_nqn); /* SUBNQN */
    if (is_discovery)
        put_u32(p + 92, NVME_EVENT_DISCOVERY); /* OAES */
    else
        identify_io_controller(c, p);
}

/* Linux's physical block size is the smaller of NPWG and NAWUPF. */
static void identify_atomic_unit(uint8_t *p)
{
    const uint16_t unit = GW_BLOCK_SMALL / NVME_LBA_SIZE - 1;

    p[24] |= 0x02;         /* NSFEAT: the atomic sizes are valid */
    put_u16(p + 34, unit); /* NAWUN */
    put_u16(p + 36, unit); /* NAWUPF */
    put_u16(p + 40, unit); /* NABSN: not across two blocks */
    put_u16(p + 44, unit); /* NABSPF */
}

static void identify_namespace(const struct nvme_controller *c, uint8_t *p)
{
    put_u64(p, c->blocks);                         /* NSZE */
    put_u64(p + 8, c->blocks);                     /* NCAP */
    put_u64(p + 16, c->is_active ? c->blocks : 0); /* NUSE */
    p[24] = 0x10;                                  /* NSFEAT: the preferred sizes are valid */
    p[30] = 1;                                     /* NMIC: shared by controllers */
    for (size_t at = 64; at <= 72; at += 2)        /* NPWG, NPWA, NPDG, NPDA, NOWS */
        put_u16(p + at, GW_BLOCK_SMALL / NVME_LBA_SIZE - 1);
    put_u32(p + 92, 1);                                         /* ANAGRPID */
    p[99] = c->is_read_only;                                    /* NSATTR */
    p[130] = NVME_LBA_SHIFT;                                    /* LBADS of the only format */
    put_u16(p + 46, (uint16_t)(c->boundary >> NVME_LBA_SHIFT)); /* NOIOB */
    if (c->has_4k_blocks)
        identify_atomic_unit(p);
}

static void identify_descriptors(const struct nvme_controller *c, uint8_t *p)
{
    p[0] = 3; /* NIDT: UUID */
    p[1] = sizeof(c->uuid);
    memcpy(p + 4, c->uuid, sizeof(c->uuid));
}

uint16_t nvme_identify(const struct nvme_controller *c, const uint8_t *sqe, uint8_t *page)
{
    const uint8_t cns = sqe[SQE_CDW10];
    const uint32_t nsid = get_u32(sqe + SQE_NSID);

    if (c->handle == NULL && cns != CNS_CONTROLLER)
        return NVME_INVALID_FIELD;
    if ((cns == CNS_NAMESPACE || cns == CNS_DESCRIPTORS) && nsid != NVME_NSID)
        return NVME_INVALID_NAMESPACE;
    if (cns == CNS_CONTROLLER)
        identify_controller(c, page);
    else if (cns == CNS_NAMESPACE)
        identify_namespace(c, page);
    else if (cns == CNS_DESCRIPTORS)
        identify_descriptors(c, page);
    else if (cns == CNS_NAMESPACE_LIST)
        put_u32(page, nsid < NVME_NSID ? NVME_NSID : 0);
    else if (cns != CNS_COMMAND_SET_LIMITS) /* there are none */
        return NVME_INVALID_FIELD;
    return NVME_OK;
}
