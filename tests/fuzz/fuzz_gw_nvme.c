/*
 * The whole NVMe/TCP target. The input is a script for four connections: a controller's two queues, a
 * discovery controller, and a fresh one. It sends raw bytes, or well-formed PDUs that it may then spoil.
 */

#include "base/log.h"
#include "tests/nvme_world.h"

enum { STEP = 8, STEPS_MAX = 64 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void put_command(struct host_queue *q, const uint8_t *p, const uint8_t *payload)
{
    static const uint8_t opcodes[] = {0, 1, 2, 6, 8, 9, 10, 12, 0x18, 0x7f};
    const uint32_t blocks = (p[4] + 1u) << (p[5] % 3), log_len = (p[3] + 1u) * 4;
    const uint32_t lens[] = {blocks * NVME_LBA_SIZE, 0, NVME_PAGE_SIZE, log_len};

    host_put(q, (struct host_command){.opcode = opcodes[p[1] % COUNT_OF(opcodes)],
                                      .cid = p[5] >> 6,
                                      .nsid = (p[6] & 7u) ^ 1,
                                      .dwords = {p[2] | (uint32_t)p[3] << 16, p[7], blocks - 1},
                                      .len = lens[p[6] >> 6],
                                      .data = (p[6] & 8) != 0 ? payload : NULL});
}

static void run_step(const uint8_t p[STEP])
{
    static const uint8_t payload[WORLD_OBJECT] = {[4] = 9};
    struct host_queue *q = &world.queues[p[0] % 4];

    switch (p[0] / 4 % 12) {
    case 0:
        memcpy(host_append(&q->out, STEP - 1), p + 1, STEP - 1);
        break;
    case 1:
        if (q->out.len > 0)
            q->out.base[get_u16(p + 1) % q->out.len] = p[3];
        break;
    case 2:
        host_put_data(q, p[1] % 4, (uint32_t)p[2] * NVME_LBA_SIZE, payload,
                      (p[3] + 1u) * NVME_LBA_SIZE);
        break;
    case 3:
        host_put_connect(q, world.subsystem, WORLD_HOST, p[1] % 32, p[2]);
        break;
    case 4:
        host_close(q);
        break;
    case 5:
    case 6:
        world.is_held = p[1] % 4 == 1;
        world.error = p[2] % 4 == 1 ? -ENOSPC : 0;
        world_run(p[3] % 16);
        break;
    default:
        put_command(q, p, payload);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    log_set_level(LOG_ERROR);
    world_open();
    world_connect();
    struct host_queue *discovery = world_dial();
    host_put_connect(discovery, NVME_DISCOVERY_NQN, WORLD_HOST, 0, 0);
    host_put_admin(discovery, NVME_FABRICS, 0, NVME_CC, NVME_CC_ENABLE);
    world_dial();
    for (size_t i = 0; i < size / STEP && i < STEPS_MAX; i++)
        run_step(data + i * STEP);
    world_run(10);
    world_close();
    return 0;
}
