/*
 * A guest that costs as little as a guest can, to load the server of `skerry vhost`: it fills the queue as
 * Linux does, and sleeps until the server rings. There is no hypervisor, whose interrupts cost more.
 *
 *   bench_gw_vhost_load --unix PATH [options: bench/block/load.h]
 *
 * It writes what it likes over the image.
 */

#define MACHINE_SLOTS 256 /* as QEMU's queues have by default */

#include "base/check.h"
#include "bench/block/load.h"
#include "tests/vhost_machine.h"

struct load {
    struct load_plan plan;
    struct machine machine;
    uint64_t started_ns[MACHINE_SLOTS];
};

static void submit(struct load *l, uint32_t slot, uint64_t now)
{
    l->started_ns[slot] = now;
    machine_submit(&l->machine, 0, slot, l->plan.is_write ? VIRTIO_BLK_T_OUT : VIRTIO_BLK_T_IN,
                   load_next(&l->plan) / 512, (uint32_t)l->plan.size, 1);
}

static void take_answers(struct load *l, struct machine_queue *q)
{
    const uint64_t now = load_now(CLOCK_MONOTONIC);
    int slot;

    while ((slot = machine_take(q)) >= 0) {
        if (q->slots[slot].status != VIRTIO_BLK_S_OK) {
            errno = EIO;
            machine_fail(&l->machine, "a request");
        }
        load_done(&l->plan, l->started_ns[slot], now);
        submit(l, (uint32_t)slot, now);
    }
    machine_kick(q);
}

static void write_first(struct load *l)
{
    struct machine_queue *q = &l->machine.queues[0];

    machine_submit(&l->machine, 0, 0, VIRTIO_BLK_T_OUT, 0, (uint32_t)l->plan.size, 1);
    machine_kick(q);
    for (uint32_t waits = 0; machine_take(q) < 0; waits++) {
        errno = ETIMEDOUT;
        if (!machine_wait(q, 1000) && waits == 60)
            machine_fail(&l->machine, "no answer to the first write");
    }
}

static void run(struct load *l)
{
    struct machine_queue *q = &l->machine.queues[0];

    for (uint32_t i = 0; i < l->plan.depth; i++)
        submit(l, i, l->plan.begin_ns);
    machine_kick(q);
    while (load_now(CLOCK_MONOTONIC) < l->plan.end_ns) {
        if (machine_wait(q, 1000))
            take_answers(l, q);
    }
    if (!load_end(&l->plan)) {
        errno = ETIMEDOUT;
        machine_fail(&l->machine, "no answer");
    }
}

int main(int argc, char **argv)
{
    static struct load l = {.plan = LOAD_PLAN(8 << 20, MACHINE_SLOTS)};
    const char *path = NULL;
    struct virtio_blk_config config;
    bool is_good = argc % 2 == 1;

    for (int i = 1; i + 1 < argc && is_good; i += 2) {
        if (strcmp(argv[i], "--unix") == 0)
            path = argv[i + 1];
        else
            is_good = load_option(&l.plan, argv[i], argv[i + 1]);
    }
    if (!is_good || path == NULL) {
        fprintf(stderr, "usage: see the top of bench/block/bench_gw_vhost_load.c\n");
        return 2;
    }
    machine_init(&l.machine, path, 1, l.plan.size);
    if (!machine_dial(&l.machine))
        machine_fail(&l.machine, "cannot connect");
    machine_start(&l.machine);
    machine_config(&l.machine, &config);
    const uint64_t data = l.plan.depth * l.plan.size;
    memset(l.machine.memory + l.machine.memory_size - data, 0x5a, data);
    write_first(&l);
    check(load_begin(&l.plan, config.capacity * 512));
    run(&l);
    return 0;
}
