/* One host with one small store, for the tests of src/store/. */

#ifndef TEST_STORE_WORLD_H
#define TEST_STORE_WORLD_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include <errno.h>

#include "base/crc32c.h"
#include "base/place.h"
#include "io/sim/sim.h"
#include "store/index/lookup.h"
#include "test_store_audit.h"
#include "test_store_legacy.h"

#define WORLD_PATH   "osd"
#define WORLD_LOGDEV "logdev"

enum {
    WORLD_SIZE = 64 << 20,
    WORLD_BLOCKS = WORLD_SIZE / STORE_BLOCK,
    WORLD_RING = 512, /* blocks; what store_format() gives such a store */
    WORLD_OSD = 7,
    WORLD_TINY_MEMORY = 64 << 10, /* a few dozen objects cause a checkpoint */
};

struct world {
    struct sim *sim;
    struct sim_host *host;
    struct loop *loop;
    struct store_open open;
    struct store *store;
    bool opened;             /* the open came back */
    uint64_t memory;         /* 0: unlimited */
    uint32_t pg_count;       /* of pool 0, which is set when the store opens; 0: it is not */
    uint64_t ring;           /* its blocks, when it is formatted; 0: what suits its size */
    enum legacy_kind legacy; /* it is formatted as by an earlier release, and never encrypted */
    bool is_encrypted;
    const struct disk_key *key;
    bool pins; /* the test pins for itself; otherwise misses block */
    bool discards, discards_log, shares_loop;
    uint32_t node;                       /* 0: claims are ignored */
    uint32_t self_blocks;                /* it is formatted as its own log device */
    uint64_t scrub_period_s, scrub_rate; /* 0: no scrub */
    void (*scrub_bad)(void *arg, const struct store_id *id, uint64_t pg, uint32_t block, int error);
    uint32_t failed_count;
    int failed_error;
};

static const struct disk_key world_key = {{1, 2, 3}};

static inline struct key_slots world_slots(const char name[2])
{
    const uint8_t salt[KEY_SALT_SIZE] = {(uint8_t)name[0]};
    struct key_slots slots;

    key_slots_wrap(&slots, &world_key, &(struct kek){.name = {name[0]}}, salt);
    return slots;
}

static inline struct store_format world_format(void)
{
    struct store_format f = {.osd = WORLD_OSD, .size = WORLD_SIZE, .object_size = 128 << 10};

    memset(f.cluster, 0xc1, sizeof(f.cluster));
    memset(f.uuid, 0x1d, sizeof(f.uuid));
    return f;
}

static inline uint64_t env_number(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);

    return text != NULL ? strtoull(text, NULL, 0) : otherwise;
}

static inline uint32_t world_turn(const struct world *w)
{
    uint32_t turn = 1;

    while (turn < w->pg_count)
        turn *= 2;
    return turn;
}

/* Of an object of image 1, or without a pool its parity. With two PGs or more, even and odd objects never share one. */
static inline uint64_t world_pg(const struct world *w, uint64_t object)
{
    if (w == NULL || w->pg_count == 0)
        return object % 2;
    return place_pg(place_of(1, false, 0, object), 0, world_turn(w), w->pg_count);
}

static inline uint64_t world_on_split(void *arg, const struct store_id *id, uint64_t pg)
{
    return store_layer_root(id->image) == 1 ? world_pg(arg, id->object) : pg;
}

/* Splits pool 0 or undoes that, up to 16 PGs. */
static inline void world_set_pgs(struct world *w, uint32_t pg_count)
{
    w->pg_count = pg_count;
    store_set_pool(w->store, 0, world_turn(w), pg_count, 0);
    for (uint64_t pg = 0; pg < 16; pg++) {
        uint32_t place = 0, looks = UINT32_MAX;
        assert_true(store_split(w->store, pg, &place, &looks, world_on_split, w));
    }
}

/* What the setup of a group of tests has chosen for its stores. */
static struct {
    uint64_t memory;
    bool is_encrypted;
} world_group;

/* STORE_ENCRYPTED=1 encrypts all stores, and STORE_ASIDE=1 starts them as on a shared loop. */
static inline void world_create(struct world *w, const struct sim_config *config)
{
    *w = (struct world){.sim = sim_create(config), .key = &world_key, .pg_count = 2};
    w->memory = world_group.memory;
    w->is_encrypted = world_group.is_encrypted || env_number("STORE_ENCRYPTED", 0) != 0;
    w->shares_loop = env_number("STORE_ASIDE", 0) != 0;
    w->host = sim_host_create(w->sim, 1);
    w->loop = sim_loop_create(w->host);
}

/* A group's setup, to repeat its tests with a budget so tiny that objects are paged out. */
static inline int world_page_all(void **state)
{
    (void)state;
    world_group.memory = WORLD_TINY_MEMORY;
    return 0;
}

static inline int world_encrypt_all(void **state)
{
    world_group.is_encrypted = true;
    return world_page_all(state);
}

static inline int world_end_group(void **state)
{
    (void)state;
    memset(&world_group, 0, sizeof(world_group));
    return 0;
}

static inline void world_format_as(struct world *w, struct store_format f)
{
    f.self_blocks = w->self_blocks;
    f.key = w->key;
    if (w->is_encrypted && w->legacy == LEGACY_NONE)
        f.slots = world_slots("a");
    assert_int_equal(store_format(w->loop, WORLD_PATH, &f, false), 0);
    assert_int_equal(loop_dir_sync(w->loop, "."), 0);
}

/* A ring longer than WORLD_RING is a quarter of its area, and that at most a quarter of the disk. Up to 0.3, it was the whole area. */
static inline void world_format_store(struct world *w)
{
    const bool fills_area = w->legacy != LEGACY_NONE && w->legacy != LEGACY_0_4;
    struct store_format f = world_format();

    f.ring_blocks = w->ring <= WORLD_RING || fills_area ? w->ring : 4 * w->ring;
    if (f.ring_blocks > WORLD_BLOCKS / 4)
        f.size = 4 * f.ring_blocks * STORE_BLOCK;
    world_format_as(w, f);
    if (w->legacy != LEGACY_NONE)
        legacy_end(legacy_begin(w->loop, WORLD_PATH, w->legacy, 1));
}

static inline int world_probe(struct world *w, struct store_format *out)
{
    struct loop_file *file;

    assert_int_equal(loop_file_open(w->loop, WORLD_PATH, LOOP_FILE_DIRECT, &file), 0);
    int result = store_probe(file, out);
    loop_file_close(file);
    return result;
}

/* Of a store that is not open. */
static inline void world_attach_logdev(struct world *w, uint32_t blocks)
{
    struct loop_file *file, *logdev;

    assert_int_equal(loop_file_open(w->loop, WORLD_PATH, LOOP_FILE_WRITE, &file), 0);
    assert_int_equal(
        loop_file_open(w->loop, WORLD_LOGDEV, LOOP_FILE_WRITE | LOOP_FILE_CREATE, &logdev), 0);
    assert_int_equal(loop_file_resize(logdev, (uint64_t)blocks * STORE_BLOCK, false), 0);
    assert_int_equal(loop_dir_sync(w->loop, "."), 0);
    struct store_format f = {.boots = 0};
    assert_int_equal(store_format_logdev(w->loop, logdev, WORLD_LOGDEV, blocks, &f), 0);
    assert_int_equal(store_attach_logdev(file, &f), 0);
    loop_file_close(logdev);
    loop_file_close(file);
}

static inline void world_on_failed(void *arg, int error, const char *what)
{
    struct world *w = arg;

    assert_non_null(what);
    w->failed_count++;
    w->failed_error = error;
}

static inline void world_on_opened(struct store_open *o)
{
    struct world *w = container_of(o, struct world, open);

    w->opened = true;
    w->store = o->store;
    if (w->store == NULL)
        return;
    store_set_blocking(w->store, !w->pins);
    if (w->pg_count != 0)
        store_set_pool(w->store, 0, world_turn(w), w->pg_count, 0);
}

static inline void world_open_start(struct world *w)
{
    struct store_format f = world_format();

    w->opened = false;
    w->failed_count = 0;
    w->open = (struct store_open){
        .config = {.loop = w->loop,
                   .path = WORLD_PATH,
                   .osd = f.osd,
                   .node = w->node,
                   .key = w->key,
                   .failed = world_on_failed,
                   .arg = w,
                   .scrub_period_s = w->scrub_period_s,
                   .scrub_rate = w->scrub_rate,
                   .scrub_bad = w->scrub_bad,
                   .discard = w->discards ? STORE_DISCARD_AUTO : STORE_DISCARD_OFF,
                   .discards_log = w->discards_log,
                   .shares_loop = w->shares_loop,
                   .memory = w->memory,
                   .checks_pins = w->pins},
        .done = world_on_opened,
    };
    memcpy(w->open.config.cluster, f.cluster, sizeof(f.cluster));
    store_open_start(&w->open);
    w->store = w->open.store;
}

static inline bool world_is(void *arg)
{
    return *(bool *)arg;
}

/* Run until *flag; false if that takes more than `ns`. */
static inline bool world_wait(struct world *w, bool *flag, uint64_t ns)
{
    return *flag || sim_run_until_true(w->sim, world_is, flag, sim_now(w->sim) + ns);
}

static inline void world_run(struct world *w, uint64_t ns)
{
    sim_run_until(w->sim, sim_now(w->sim) + ns);
}

/* Open it, and to the end. */
static inline int world_open(struct world *w)
{
    world_open_start(w);
    if (!world_wait(w, &w->opened, 60 * NS_PER_S))
        return -ETIMEDOUT;
    return w->open.result;
}

/* The process ends; another one begins, with no store open. */
static inline void world_crash(struct world *w, bool power_loss)
{
    sim_host_crash(w->host, power_loss);
    if (w->store != NULL)
        store_close(w->store);
    w->store = NULL;
    loop_destroy(w->loop);
    w->loop = sim_loop_create(w->host);
}

static inline void world_deinit(struct world *w)
{
    sim_host_crash(w->host, false);
    if (w->store != NULL)
        store_close(w->store);
    loop_destroy(w->loop);
    sim_destroy(w->sim);
}

static inline void world_init(struct world *w, uint64_t seed)
{
    world_create(w, &(struct sim_config){.seed = seed});
    world_format_store(w);
    assert_int_equal(world_open(w), 0);
}

/* The store cannot place its objects then. They stay in its ring, in the PGs that their writes name. */
static inline void world_init_without_pool(struct world *w, uint64_t seed)
{
    world_create(w, &(struct sim_config){.seed = seed});
    w->pg_count = 0;
    world_format_store(w);
    assert_int_equal(world_open(w), 0);
}

static inline int world_restart(struct world *w, bool power_loss)
{
    world_crash(w, power_loss);
    sim_disk_clear_faults(w->host);
    return world_open(w);
}

/* ---- Content ---- */

/* Every value fills a block in its own way; 0 is a hole, and COVERED zeros that are there. */
#define COVERED UINT64_MAX

static inline void block_fill(uint8_t *block, uint64_t value)
{
    if (value == COVERED)
        value = 0;
    for (uint32_t i = 0; i < STORE_BLOCK / sizeof(uint64_t); i++)
        put_u64(block + i * sizeof(uint64_t), value * (2 * i + 1));
}

static inline uint64_t block_value(const uint8_t *block)
{
    return get_u64(block);
}

static inline bool block_is(const uint8_t *block, uint64_t value)
{
    if (value == COVERED)
        value = 0;
    for (uint32_t i = 0; i < STORE_BLOCK / sizeof(uint64_t); i++) {
        if (get_u64(block + i * sizeof(uint64_t)) != value * (2 * i + 1))
            return false;
    }
    return true;
}

/* ---- A write and its memory ---- */

struct op {
    struct store_write w;
    struct store_read r;
    uint32_t crcs[STORE_BLOCKS_MAX];
    uint8_t *data;
    bool done;
    uint32_t layer; /* of image 1, that it writes and reads */
    struct world *world;
};

static inline void op_on_written(struct store_write *w)
{
    struct op *op = container_of(w, struct op, w);

    assert_false(op->done);
    op->done = true;
}

static inline void op_on_read(struct store_read *r)
{
    struct op *op = container_of(r, struct op, r);

    assert_false(op->done);
    op->done = true;
}

static inline struct op *op_new(struct world *w)
{
    struct op *op = mem_zalloc(sizeof(*op));

    op->world = w;
    op->data = mem_alloc_aligned(STORE_OBJECT_MAX, STORE_BLOCK);
    return op;
}

static inline void op_free(struct op *op)
{
    free(op->data);
    free(op);
}

/* Block i of the write holds value + i. */
static inline void op_fill(struct op *op, uint64_t object, uint32_t first, uint32_t count,
                           uint64_t value)
{
    for (uint32_t i = 0; i < count; i++) {
        uint8_t *block = op->data + (size_t)i * STORE_BLOCK;
        block_fill(block, value + i);
        op->crcs[i] = crc32c_block(1, object, first + i, block, STORE_BLOCK);
    }
}

static inline void op_prepare(struct op *op, enum store_write_kind kind, uint64_t object,
                              uint64_t version)
{
    op->done = false;
    op->w = (struct store_write){
        .kind = kind,
        .id = {store_layer(1, op->layer), object},
        .pg = world_pg(op->world, object),
        .version = version,
        .data = op->data,
        .crcs = op->crcs,
        .done = op_on_written,
    };
}

/* Blocks first .. first + count - 1 of object (1, object). */
static inline void op_prepare_range(struct op *op, enum store_write_kind kind, uint64_t object,
                                    uint64_t version, uint32_t first, uint32_t count,
                                    uint64_t value)
{
    op_prepare(op, kind, object, version);
    op->w.offset = first * STORE_BLOCK;
    op->w.len = count * STORE_BLOCK;
    if (kind == STORE_WRITE)
        op_fill(op, object, first, count, value);
}

static inline int op_run(struct op *op)
{
    store_write_start(op->world->store, &op->w);
    assert_true(world_wait(op->world, &op->done, 60 * NS_PER_S));
    return op->w.result;
}

static inline void op_read_start(struct op *op, uint64_t object, uint32_t first, uint32_t count)
{
    op->done = false;
    memset(op->data, 0x5a, (size_t)count * STORE_BLOCK);
    op->r = (struct store_read){
        .id = {store_layer(1, op->layer), object},
        .offset = first * STORE_BLOCK,
        .len = count * STORE_BLOCK,
        .buf = op->data,
        .crcs = op->crcs,
        .done = op_on_read,
    };
    store_read_start(op->world->store, &op->r);
}

static inline int op_read(struct op *op, uint64_t object, uint32_t first, uint32_t count)
{
    op_read_start(op, object, first, count);
    assert_true(world_wait(op->world, &op->done, 60 * NS_PER_S));
    return op->r.result;
}

/* ---- In one line ---- */

static inline int world_write(struct world *w, uint64_t object, uint64_t version, uint32_t first,
                              uint32_t count, uint64_t value)
{
    struct op *op = op_new(w);

    op_prepare_range(op, STORE_WRITE, object, version, first, count, value);
    int result = op_run(op);
    op_free(op);
    return result;
}

static inline int world_change(struct world *w, enum store_write_kind kind, uint64_t object,
                               uint64_t version, uint32_t first, uint32_t count)
{
    struct op *op = op_new(w);

    op_prepare_range(op, kind, object, version, first, count, 0);
    int result = op_run(op);
    op_free(op);
    return result;
}

/* 0 and the value of one block, 0 for a hole; or the error. */
static inline int world_read(struct world *w, uint64_t object, uint32_t block, uint64_t *value)
{
    struct op *op = op_new(w);
    int result = op_read(op, object, block, 1);

    *value = block_value(op->data);
    if (result == 0)
        assert_true(block_is(op->data, *value));
    op_free(op);
    return result;
}

/* Of image 1, wherever it is. Valid until the loop runs. */
static inline const struct object *world_object(struct world *w, uint64_t object)
{
    const struct store_id id = {1, object};
    const bool was_blocking = store_set_blocking(w->store, true);

    assert_true(store_lookup(w->store, &id, &(struct store_object){0}));
    store_set_blocking(w->store, was_blocking);
    return lookup_object(w->store, &id);
}

static inline struct store_status world_status(struct world *w)
{
    struct store_status st;

    store_status(w->store, &st);
    return st;
}

/* Long enough that a quiet store has said everything. */
static inline void world_settle(struct world *w)
{
    world_run(w, 400 * NS_PER_MS);
}

static inline void world_init_with_memory(struct world *w, uint64_t seed, uint64_t memory)
{
    world_create(w, &(struct sim_config){.seed = seed});
    w->memory = memory;
    world_format_store(w);
    assert_int_equal(world_open(w), 0);
}

static inline bool world_has_no_checkpoint(void *arg)
{
    return checkpoint_is_idle(((struct world *)arg)->store);
}

/* Moves all that it can into the tree. */
static inline void world_checkpoint(struct world *w)
{
    checkpoint_want(w->store);
    assert_true(
        sim_run_until_true(w->sim, world_has_no_checkpoint, w, sim_now(w->sim) + 60 * NS_PER_S));
}

static inline void world_audit(struct world *w)
{
    const char *error = store_audit(w->store, 0);

    if (error != NULL)
        fail_msg("%s", error);
}

#endif /* TEST_STORE_WORLD_H */
