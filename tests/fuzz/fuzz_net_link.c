/*
 * A peer that has been welcomed sends any frames over its link, as a client or as an OSD. Others are
 * still served, and once it has gone, nothing of it is left.
 */

#include "tests/unit/net/link_world.h"

enum { WORD = 4, FRAMES_MAX = 48, LEN_UNIT = 256 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void add_frame(net_endpoint self, const uint8_t word[WORD])
{
    struct frame f = {.type = (enum frame_type)(1 + word[0] % FRAME_BYE),
                      .channel = word[1] % 4,
                      .credit = (uint32_t)word[2] << word[3] % 25};
    const uint32_t callee = 20 + word[2] % 3;

    if (f.type <= FRAME_REPLY) {
        f.id = 1 + word[3] % 4;
        f.data_len = (uint32_t)word[2] * LEN_UNIT;
    } else if (f.type == FRAME_OPEN) {
        f.caller = word[3] < 200 ? self : osd(word[3] - 200u);
        f.callee = osd(callee);
    }
    if (raw.len + FRAME_HEADER + f.data_len <= RAW_BYTES)
        raw_add(f, NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    const bool is_osd = (data[0] & 1) != 0;
    const net_endpoint self = is_osd ? osd(30) : net_endpoint_make(NET_CLIENT, 7);

    world_open((struct layout){.seed = 1, .osds = 2});
    end_of(20)->hangs = (data[0] & 2) != 0;
    raw_open(self, &w.nodes[is_osd ? 3 : 0].identity, 20);
    for (size_t i = 0; i < FRAMES_MAX && 1 + (i + 1) * WORD <= size; i++)
        add_frame(self, data + 1 + i * WORD);
    if (raw.len > 0)
        raw_send();
    check(call(10, 21, 4096) == 0);

    stage_close(&raw.shake.stage);
    pass(10 * MS);
    recover(end_of(20));
    pass(10 * MS);
    check(end_of(20)->net->channels_incoming == 0);
    for (uint32_t id = 20; id <= 21; id++) {
        const struct intake *intakes = end_of(id)->net->intakes;
        for (const struct intake *in = intakes; in < intakes + INTAKE_COUNT; in++)
            check(in->requests.used + in->arena.used + in->credit.standing + in->credit.lent == 0);
    }
    world_close();
    return 0;
}
