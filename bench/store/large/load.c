#include "bench/store/large/load.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/crc32c.h"
#include "store/index/placement.h"
#include "store/internal.h"
#include "store/paged/lane_count.h"

enum { CLIENT = 1 };

struct op {
    struct list link;
    struct request request;
    struct store_pin pin;
    struct store_write write;
    struct store_read read;
    uint8_t *block;
    uint64_t seq;
    uint32_t crcs[AGED_BLOCKS];
};

static struct {
    struct store_open open;
    struct store *store;
    struct op ops[LOAD_DEPTH_MAX];
    struct list idle, busy; /* the oldest first */
    uint64_t seq, version;
} load;

static void on_failed(void *arg, int error, const char *what)
{
    (void)arg;
    fprintf(stderr, "%s: %s\n", what, strerror(-error));
    exit(1);
}

static void on_opened(struct store_open *o)
{
    if (o->result < 0)
        on_failed(NULL, o->result, o->error);
    load.store = o->store;
    /* A computed disk has no sums of lanes. Counting them would disturb all phases but the one that measures it. */
    if (load.store->placement->is_uncounted) {
        lane_count_free(load.store);
        load.store->checkpoint.is_wanted = false;
    }
}

struct store *load_open(struct loop *loop, uint64_t memory, uint32_t depth, uint32_t *incarnation)
{
    list_init(&load.idle);
    list_init(&load.busy);
    for (struct op *op = load.ops; op < load.ops + depth; op++) {
        op->block = mem_alloc_aligned(STORE_BLOCK, STORE_BLOCK);
        list_init(&op->link);
        list_push(&load.idle, &op->link);
    }
    load.open = (struct store_open){.config = {loop, "disk", .failed = on_failed, .memory = memory},
                                    .done = on_opened};
    store_open_start(&load.open);
    while (load.store == NULL)
        disk_turn();
    store_set_pool(load.store, AGED_POOL, AGED_PGS, AGED_PGS, 0);
    *incarnation = load.open.incarnation;
    load.seq = load.version = (uint64_t)load.open.incarnation << 32;
    return load.store;
}

uint64_t load_pg(uint32_t number)
{
    return (uint64_t)AGED_POOL << 32 | number;
}

static void op_finish(struct op *op, int result)
{
    if (result < 0)
        on_failed(NULL, result, op->request.kind != 0 ? "a write" : "a read");
    store_unpin(load.store, &op->pin);
    list_remove(&op->link);
    list_push(&load.idle, &op->link);
}

static void on_written(struct store_write *w)
{
    op_finish(container_of(w, struct op, write), w->result);
}

static void on_read(struct store_read *r)
{
    op_finish(container_of(r, struct op, read), r->result);
}

static void op_write(struct op *op)
{
    const struct lanes *lanes = &disk_shape()->lanes;
    const struct request *r = &op->request;

    for (uint32_t i = 0; i < r->count; i++)
        op->crcs[i] =
            crc32c_block(r->id.image, r->id.object, r->first + i, disk_payload(), STORE_BLOCK);
    op->write = (struct store_write){
        .kind = r->kind,
        .id = r->id,
        .pg = lanes_pg(lanes, lanes_place(lanes, false, &r->id)),
        .version = ++load.version,
        .offset = r->first * STORE_BLOCK,
        .len = r->count * STORE_BLOCK,
        .data = disk_payload(),
        .crcs = op->crcs,
        .client = CLIENT,
        .seq = op->seq,
        .client_floor = container_of(load.busy.next, struct op, link)->seq,
        .done = on_written,
    };
    store_dedup_floor(load.store, op->write.pg, CLIENT, op->write.client_floor);
    store_write_start(load.store, &op->write);
}

static void op_read(struct op *op)
{
    store_read_clear(&op->read);
    op->read.id = op->request.id;
    op->read.offset = op->request.first * STORE_BLOCK;
    op->read.len = STORE_BLOCK;
    op->read.buf = op->block;
    op->read.done = on_read;
    store_read_start(load.store, &op->read);
}

static void on_pinned(struct store_pin *pin)
{
    struct op *op = container_of(pin, struct op, pin);

    if (pin->result < 0)
        op_finish(op, pin->result);
    else if (op->request.kind != 0)
        op_write(op);
    else
        op_read(op);
}

bool load_is_full(void)
{
    return list_empty(&load.idle);
}

void load_submit(struct request request)
{
    while (load_is_full())
        disk_turn();

    struct op *op = container_of(list_pop(&load.idle), struct op, link);
    list_push(&load.busy, &op->link);
    op->request = request;
    op->seq = ++load.seq;
    op->pin = (struct store_pin){.id = request.id, .done = on_pinned};
    op->pin.result = store_pin(load.store, &op->pin);
    if (op->pin.result != -EINPROGRESS)
        on_pinned(&op->pin);
}

void load_drain(void)
{
    while (!list_empty(&load.busy))
        disk_turn();
}

void load_checkpoint(void)
{
    load_drain();
    for (uint32_t i = 0; i < AGED_PGS; i++)
        store_dedup_floor(load.store, load_pg(i), CLIENT, load.seq + 1);
    checkpoint_want(load.store);
    while (!checkpoint_is_idle(load.store))
        disk_turn();
}
