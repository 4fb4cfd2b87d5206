#include "tests/sim/clients/machines.h"

#include "base/pool.h"
#include "gw/vhost/proto.h"
#include "io/shared.h"
#include "tests/sim/cluster/machine_server.h"
#include "tests/sim/run.h"
#include "tests/vhost_machine.h"

enum { HOST = 230, QUEUES = 2, SLOTS = 4, SECTOR = 512 };
enum { BLOCK = 4096, BLOCKS = 12, RANGE_MAX = 3, FIRST = CLUSTER_OBJECT - BLOCKS / 2 * BLOCK };
enum { REST_US_MAX = 60000, SOON_US_MAX = 1500, FAULT_DEN = 25, AT_ONCE_MS = 5 };

struct block {
    uint64_t value, written_ns;
    bool is_unknown; /* until it is written again */
    bool is_busy;
};

struct slot {
    bool is_busy;
    bool is_restless; /* a write of which a byte changes meanwhile, one that is not compared */
    uint32_t type, first, count;
    uint64_t value, begun_ns;
};

struct queue {
    struct machines *all;
    uint32_t number;
    struct loop_op bell;
    struct slot slots[SLOTS];
};

/*
 *   AWAY -> GREETING: the server's features -> RUNNING <-> HALTING: where a queue has stopped
 *
 * A connection that ends leads to AWAY from each.
 */
enum link_state { LINK_AWAY, LINK_GREETING, LINK_RUNNING, LINK_HALTING };

struct machines {
    struct run *run;
    struct prng prng;
    struct sim_host *host;
    struct machine_server *server;
    struct loop *host_loop; /* outlives both processes */
    struct loop_timer timer;
    bool is_fault_next, is_stopping, is_over;
    struct block blocks[BLOCKS];
    uint64_t value_last;
    uint64_t flushed_ns; /* what was answered before is durable */
    bool writes_back;
    uint32_t last_step; /* when it is stopping: 0 flushes, the next ones read a block each */

    /* The machine's process. */
    struct loop *loop;
    struct machine m;
    struct queue queues[QUEUES];
    enum link_state state;
    struct loop_op socket;
    uint32_t halting; /* the queue */
    bool has_more_memory;
    bool has_pen; /* for sure: a change was answered on this connection */
    uint64_t dialled_ns, running_ns;
};

/* ---- Requests ---- */

/* What a write of `value` leaves so many bytes behind the first block. */
static uint64_t word_at(uint64_t value, uint32_t at)
{
    return value == 0 ? 0 : (uint64_t)at << 32 | value;
}

static void slot_fill(const struct slot *s, uint8_t *data)
{
    for (uint32_t at = 0; at < s->count * BLOCK; at += 8)
        put_u64(data + at, word_at(s->value, s->first * BLOCK + at));
}

/* No two requests have the same block at a time: then it is not begun. */
static void slot_start(struct queue *q, uint32_t slot, uint32_t type, uint32_t first,
                       uint32_t count)
{
    struct machines *all = q->all;
    struct slot *s = &q->slots[slot];
    uint8_t *data = machine_data(&all->m, q->number, slot);
    const struct virtio_blk_discard_write_zeroes range = {(FIRST + first * BLOCK) / SECTOR,
                                                          count * BLOCK / SECTOR, 0};
    uint32_t len = type == VIRTIO_BLK_T_GET_ID ? VIRTIO_BLK_ID_BYTES : count * BLOCK;

    for (uint32_t i = first; i < first + count; i++) {
        if (all->blocks[i].is_busy)
            return;
    }
    for (uint32_t i = first; i < first + count; i++)
        all->blocks[i].is_busy = true;
    *s = (struct slot){.is_busy = true,
                       .is_restless = type == VIRTIO_BLK_T_OUT && prng_chance(&all->prng, 1, 20),
                       .type = type,
                       .first = first,
                       .count = count,
                       .value = type == VIRTIO_BLK_T_WRITE_ZEROES ? 0 : ++all->value_last,
                       .begun_ns = sim_now(all->run->sim)};
    slot_fill(s, data); /* a read that brings nothing finds a value that nobody wrote */
    if (type == VIRTIO_BLK_T_WRITE_ZEROES) {
        memcpy(data, &range, sizeof(range));
        len = sizeof(range);
    }
    machine_submit(&all->m, q->number, slot, type, range.sector, len,
                   1 + (uint32_t)prng_below(&all->prng, 3));
    machine_kick(&all->m.queues[q->number]);
}

static void slot_start_any(struct queue *q, uint32_t slot)
{
    static const uint32_t types[] = {
        VIRTIO_BLK_T_OUT,    VIRTIO_BLK_T_OUT,   VIRTIO_BLK_T_OUT,         VIRTIO_BLK_T_IN,
        VIRTIO_BLK_T_IN,     VIRTIO_BLK_T_IN,    VIRTIO_BLK_T_IN,          VIRTIO_BLK_T_GET_ID,
        VIRTIO_BLK_T_GET_ID, VIRTIO_BLK_T_FLUSH, VIRTIO_BLK_T_WRITE_ZEROES};
    struct prng *p = &q->all->prng;
    const uint32_t type = types[prng_below(p, COUNT_OF(types))];
    const bool has_blocks = type != VIRTIO_BLK_T_GET_ID && type != VIRTIO_BLK_T_FLUSH;
    const uint32_t count = has_blocks ? 1 + (uint32_t)prng_below(p, RANGE_MAX) : 0;

    slot_start(q, slot, type, (uint32_t)prng_below(p, BLOCKS - count + 1), count);
}

static void slot_see_block(struct machines *all, const struct slot *s, uint32_t i,
                           const uint8_t *data)
{
    struct block *b = &all->blocks[i];

    b->is_busy = false;
    if (s->type != VIRTIO_BLK_T_IN) {
        b->value = s->value;
        b->written_ns = sim_now(all->run->sim);
        b->is_unknown = false;
        all->has_pen = true;
        return;
    }
    for (uint32_t at = 0; at < BLOCK && !b->is_unknown; at += SECTOR) {
        if (get_u64(data + at) != word_at(b->value, i * BLOCK + at))
            run_fail(all->run, "block %u of the machine reads %llu, and was written as %llu", i,
                     (unsigned long long)get_u32(data + at), (unsigned long long)b->value);
    }
}

static void slot_end(struct queue *q, uint32_t slot)
{
    struct machines *all = q->all;

    if (slot >= SLOTS || !q->slots[slot].is_busy) {
        run_fail(all->run, "the machine gets an answer to nothing that it waits for");
        return;
    }
    struct slot *s = &q->slots[slot];
    const uint8_t status = all->m.queues[q->number].slots[slot].status;
    const uint8_t *data = machine_data(&all->m, q->number, slot);
    sim_trace_note(all->run->sim, s->value ^ status);
    if (status != VIRTIO_BLK_S_OK)
        run_fail(all->run, "a request of the machine of type %u has status %u", s->type, status);
    for (uint32_t i = 0; i < s->count; i++)
        slot_see_block(all, s, s->first + i, data + (size_t)i * BLOCK);
    if (s->type == VIRTIO_BLK_T_FLUSH && s->begun_ns > all->flushed_ns)
        all->flushed_ns = s->begun_ns;
    s->is_busy = false;
}

/* The next requests come while the server is still awake, or just as it falls asleep. */
static void queue_on_bell(struct loop_op *op)
{
    struct queue *q = container_of(op, struct queue, bell);
    struct machines *all = q->all;
    struct machine_queue *ring = &all->m.queues[q->number];

    shared_bell_silence(ring->call);
    for (int slot; (slot = machine_take(ring)) >= 0;)
        slot_end(q, (uint32_t)slot);
    ring->avail->ring[MACHINE_SLOTS] = ring->seen; /* ring with the next one */
    for (uint32_t slot = 0; slot < SLOTS && !all->is_stopping; slot++) {
        if (!q->slots[slot].is_busy && prng_chance(&all->prng, 1, 6))
            slot_start_any(q, slot);
    }
    loop_watch(all->loop, op, ring->call);
}

static void queue_look_at_slots(struct queue *q)
{
    struct machines *all = q->all;
    const uint64_t now = sim_now(all->run->sim), calm = machine_server_calm_ns(all->server);
    const uint64_t long_ago = now - AT_ONCE_MS * NS_PER_MS;
    const bool is_served =
        all->state == LINK_RUNNING && all->running_ns < long_ago && calm < long_ago;

    for (uint32_t slot = 0; slot < SLOTS; slot++) {
        const struct slot *s = &q->slots[slot];
        if (s->is_busy && s->is_restless)
            machine_data(&all->m, q->number, slot)[SECTOR - 1]++;
        if (s->is_busy && s->type == VIRTIO_BLK_T_GET_ID && is_served && s->begun_ns < long_ago)
            run_fail(all->run, "a bell of the machine or of its server was not rung");
    }
}

/* ---- The connection ---- */

static void link_run(struct machines *all)
{
    all->state = LINK_RUNNING;
    all->running_ns = sim_now(all->run->sim);
}

/* As machine_start(), but nobody waits. */
static void link_hear_greeting(struct machines *all)
{
    struct machine *m = &all->m;

    machine_hear(m, &m->features, sizeof(m->features));
    if (m->inflight_fd < 0)
        machine_hear_inflight(m);
    machine_say_number(m, VHOST_SET_FEATURES, m->features, -1);
    machine_say_inflight(m);
    machine_say_memory(m, false);
    all->has_more_memory = all->has_pen = false;
    for (uint32_t i = 0; i < QUEUES; i++)
        machine_start_queue(m, i, m->queues[i].used->idx);
    link_run(all);
}

static void link_hear_halt(struct machines *all)
{
    uint32_t state[2] = {0};

    machine_hear(&all->m, state, sizeof(state));
    machine_start_queue(&all->m, all->halting, (uint16_t)state[1]);
    link_run(all);
}

static void link_on_socket(struct loop_op *op)
{
    struct machines *all = container_of(op, struct machines, socket);
    const bool was_greeting = all->state == LINK_GREETING;

    if (was_greeting)
        link_hear_greeting(all);
    else if (all->state == LINK_HALTING)
        link_hear_halt(all);
    else
        all->m.has_failed = true;
    if (!all->m.has_failed) {
        loop_watch(all->loop, op, all->m.socket);
        return;
    }
    run_note(all->run, "the machine has lost its connection", 0, 0);
    /* A dead server's request for the pen may come late, and be first. */
    if (machine_server_up_ns(all->server) <= all->dialled_ns && (was_greeting || all->has_pen))
        run_fail(all->run, "a server that lives has refused the machine, or dropped it");
    machine_hang_up(&all->m);
    all->state = LINK_AWAY;
}

static void link_dial(struct machines *all)
{
    struct machine *m = &all->m;
    const int socket = machine_server_dial(all->server);

    if (socket < 0)
        return;
    all->dialled_ns = sim_now(all->run->sim);
    m->socket = socket;
    m->has_failed = false;
    machine_say(m, VHOST_GET_FEATURES, NULL, 0, -1, false);
    if (m->inflight_fd < 0)
        machine_say_inflight(m);
    all->state = LINK_GREETING;
    loop_op_init(&all->socket, link_on_socket);
    loop_watch(all->loop, &all->socket, m->socket);
}

static void link_halt(struct machines *all)
{
    const uint32_t state[2] = {(uint32_t)prng_below(&all->prng, QUEUES), 0};

    run_note(all->run, "the machine stops a queue", state[0], 0);
    all->halting = state[0];
    all->state = LINK_HALTING;
    machine_say(&all->m, VHOST_GET_VRING_BASE, state, sizeof(state), -1, false);
}

/* Memory is plugged in, or out, under requests. */
static void link_change_memory(struct machines *all)
{
    const uint64_t region[5] = {0, 0, BLOCK, 0, 0};

    all->has_more_memory = !all->has_more_memory;
    machine_say(&all->m, all->has_more_memory ? VHOST_ADD_MEM_REG : VHOST_REM_MEM_REG, region,
                sizeof(region), all->m.memory_fd, false);
}

/* ---- The machine's process ---- */

/* The numbers of its queues soon come round. */
static void machine_boot(struct machines *all)
{
    machine_init(&all->m, NULL, QUEUES, (size_t)RANGE_MAX * BLOCK);
    all->m.may_fail = true;
    all->loop = sim_loop_create(all->host);
    all->state = LINK_AWAY;
    for (uint32_t i = 0; i < QUEUES; i++) {
        struct machine_queue *ring = &all->m.queues[i];
        const uint16_t first = (uint16_t)(UINT16_MAX - prng_below(&all->prng, 200));
        ring->avail->idx = ring->used->idx = ring->told = ring->seen = first;
        ring->avail->ring[MACHINE_SLOTS] = first;
        all->queues[i] = (struct queue){.all = all, .number = i};
        loop_op_init(&all->queues[i].bell, queue_on_bell);
        loop_watch(all->loop, &all->queues[i].bell, ring->call);
    }
}

static void machine_kill(struct machines *all)
{
    run_note(all->run, "the machine is killed", 0, 0);
    loop_destroy(all->loop);
    if (all->state != LINK_AWAY)
        machine_hang_up(&all->m);
    machine_deinit(&all->m);
    for (uint32_t i = 0; i < QUEUES * SLOTS; i++) {
        const struct slot *s = &all->queues[i / SLOTS].slots[i % SLOTS];
        for (uint32_t b = s->first; s->is_busy && b < s->first + s->count; b++) {
            all->blocks[b].is_busy = false;
            all->blocks[b].is_unknown = all->blocks[b].is_unknown || s->type != VIRTIO_BLK_T_IN;
        }
    }
}

/* Now and then it is killed again while it connects. */
static void machine_restart(struct machines *all)
{
    do {
        machine_kill(all);
        machine_boot(all);
        link_dial(all);
    } while (prng_chance(&all->prng, 1, 2));
}

/* ---- What happens when ---- */

static bool machine_is_busy(const struct machines *all)
{
    for (uint32_t i = 0; i < QUEUES * SLOTS; i++) {
        if (all->queues[i / SLOTS].slots[i % SLOTS].is_busy)
            return true;
    }
    return false;
}

static void machines_work(struct machines *all)
{
    for (uint32_t i = 0; i < QUEUES * SLOTS; i++) {
        struct queue *q = &all->queues[i / SLOTS];
        if (!q->slots[i % SLOTS].is_busy && prng_chance(&all->prng, 1, 4))
            slot_start_any(q, i % SLOTS);
    }
}

static void machines_lose_power(struct machines *all)
{
    machine_server_lose_power(all->server);
    for (struct block *b = all->blocks; b < all->blocks + BLOCKS && all->writes_back; b++)
        b->is_unknown = b->is_unknown || b->written_ns >= all->flushed_ns;
}

static void machines_upset(struct machines *all)
{
    const uint64_t what = prng_below(&all->prng, 7);

    if (what == 0) {
        if (prng_chance(&all->prng, 1, 2))
            machines_lose_power(all);
        machine_restart(all);
    } else if (what == 1 && all->state == LINK_RUNNING) {
        link_halt(all);
    } else if (what == 2 && all->state == LINK_RUNNING) {
        link_change_memory(all);
    } else {
        machine_server_upset(all->server);
    }
}

static void machines_finish(struct machines *all)
{
    if (machine_is_busy(all))
        return;
    if (all->last_step > BLOCKS)
        all->is_over = machine_server_end(all->server);
    else if (all->last_step++ == 0)
        slot_start(&all->queues[0], 0, VIRTIO_BLK_T_FLUSH, 0, 0);
    else
        slot_start(&all->queues[0], 0, VIRTIO_BLK_T_IN, all->last_step - 2, 1);
}

/* A fault comes soon after requests. */
static void machines_on_timer(struct loop_timer *timer)
{
    struct machines *all = container_of(timer, struct machines, timer);

    if (all->is_stopping)
        machines_finish(all);
    else if (all->is_fault_next)
        machines_upset(all);
    else
        machines_work(all);
    machine_server_step(all->server);
    if (all->state == LINK_AWAY)
        link_dial(all);
    for (uint32_t i = 0; i < QUEUES; i++)
        queue_look_at_slots(&all->queues[i]);
    all->is_fault_next = prng_chance(&all->prng, 1, all->is_fault_next ? 4 : FAULT_DEN);
    const bool is_soon = all->is_fault_next || prng_chance(&all->prng, 1, 4);
    const uint64_t us = prng_below(&all->prng, is_soon ? SOON_US_MAX : REST_US_MAX);
    if (!all->is_over)
        loop_timer_start(all->host_loop, timer, loop_now(all->host_loop) + us * 1000);
}

struct machines *machines_create(struct run *r)
{
    struct machines *all = mem_zalloc(sizeof(*all));

    all->run = r;
    all->writes_back = run_knob(r, KNOB_VHOST, 0) == 2;
    prng_init(&all->prng, mix64(r->result->seed ^ 0x6d616368696e65ull));
    all->host = sim_host_create(r->sim, HOST);
    all->host_loop = sim_loop_create(all->host);
    all->server = machine_server_create(r);
    loop_timer_init(&all->timer, machines_on_timer);
    machine_boot(all);
    return all;
}

bool machines_setup(struct machines *all)
{
    struct meta_result result;

    if (all == NULL)
        return true;
    const struct meta_command create = {
        .kind = META_IMAGE_CREATE,
        .image_create = {.name = MACHINE_IMAGE, .size = 1 << 20, .pool = all->run->pool}};
    const struct meta_command write_back = {.kind = META_IMAGE_SET,
                                            .image_set = {.name = MACHINE_IMAGE,
                                                          .set = META_IMAGE_WRITES_BACK,
                                                          .labels = META_TEXT_KEPT,
                                                          .description = META_TEXT_KEPT}};
    if (!cluster_command(&all->run->cluster, 0, &create, &result) ||
        (all->writes_back && !cluster_command(&all->run->cluster, 0, &write_back, &result)))
        return false;
    loop_timer_start(all->host_loop, &all->timer, loop_now(all->host_loop));
    return true;
}

void machines_free(struct machines *all)
{
    if (all == NULL)
        return;
    machine_kill(all);
    machine_server_free(all->server);
    loop_destroy(all->host_loop);
    free(all);
}

void machines_stop(struct machines *all)
{
    if (all != NULL)
        all->is_stopping = true;
}

bool machines_idle(const struct machines *all)
{
    return all == NULL || all->is_over;
}
