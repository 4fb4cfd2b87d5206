/* A store under load whose geometry changes, a model of its objects, and the crashes that may hit it. */

#ifndef TEST_STORE_RIG_H
#define TEST_STORE_RIG_H

#include "test_store_world.h"

#include "base/prng.h"
#include "store/legacy/legacy.h"
#include "store/paged/geometry.h"

enum { OBJECTS = 40000, DEPTH = 8, CRASHES_MAX = 4096, POOL = 1, BUDGET = 64 << 10 };

/* ---- A store, and a model of its objects: each write replaces all blocks of one ---- */

struct shape {
    uint64_t seed, size, ring;
    const char *mutant;      /* the rule that harm_without() has left out, or NULL */
    uint32_t blocks;         /* of each object */
    enum legacy_kind legacy; /* rig_write_legacy() makes it such a disk */
    bool has_logdev;
    bool is_unlimited; /* its memory */
    bool covers;       /* the blocks are zeros, which fill only the log */
};

struct versions {
    uint32_t acked, submitted;
};

struct crash {
    struct sim_image *image;
    struct versions *model;
    uint32_t count;
};

struct rig {
    struct world w;
    struct shape shape;
    struct prng prng;
    struct op *ops[DEPTH];
    struct versions model[OBJECTS];
    struct crash crashes[CRASHES_MAX];
    uint32_t count, refused, crashes_count, calls, stride;
};

static inline bool sweep_is_full(void)
{
    const char *sweep = getenv("SWEEP");

    return sweep != NULL && strcmp(sweep, "full") == 0;
}

static inline struct rig *rig_format(struct shape shape)
{
    struct rig *r = mem_zalloc(sizeof(*r));
    struct store_format f = world_format();

    r->shape = shape;
    prng_init(&r->prng, shape.seed);
    world_create(&r->w, &(struct sim_config){.seed = shape.seed});
    f.size = shape.size != 0 ? shape.size : WORLD_SIZE;
    f.ring_blocks = shape.ring;
    r->w.pg_count = 0; /* it has a pool of its own */
    r->w.legacy = shape.legacy;
    r->w.self_blocks = shape.has_logdev ? 256 : 0;
    world_format_as(&r->w, f);
    for (uint32_t i = 0; i < DEPTH; i++) {
        r->ops[i] = op_new(&r->w);
        r->ops[i]->done = true;
    }
    return r;
}

static inline int rig_open(struct rig *r)
{
    r->w.memory = r->shape.is_unlimited ? 0 : BUDGET;
    assert_int_not_equal(world_open(&r->w), -ETIMEDOUT);
    if (r->w.open.result == 0) {
        store_set_blocking(r->w.store, true);
        store_set_pool(r->w.store, POOL, 1, 1, 0);
    }
    return r->w.open.result;
}

static inline struct rig *rig_new(struct shape shape)
{
    struct rig *r = rig_format(shape);

    assert_int_equal(rig_open(r), 0);
    return r;
}

static inline void rig_free(struct rig *r)
{
    world_deinit(&r->w);
    for (uint32_t i = 0; i < DEPTH; i++)
        op_free(r->ops[i]);
    free(r);
}

static inline uint64_t value_of(uint64_t object, uint64_t version)
{
    return object << 40 | version << 10;
}

/* Before the first open: so many objects, in a log that begins at block `first` and takes at least `used` blocks. */
static inline void rig_write_legacy(struct rig *r, uint32_t count, uint64_t first, uint64_t used)
{
    struct legacy_writer *old = legacy_begin(r->w.loop, WORLD_PATH, r->shape.legacy, first);

    for (r->count = 0; r->count < count; r->count++) {
        const struct record_head h = {
            .id = {1, r->count}, .pg = (uint64_t)POOL << 32, .version = 1};
        if (!r->shape.covers)
            op_fill(r->ops[0], r->count, 0, r->shape.blocks, value_of(r->count, 1));
        legacy_put_object(old, h, r->shape.blocks, r->shape.covers ? NULL : r->ops[0]->data);
        r->model[r->count] = (struct versions){1, 1};
    }
    while (old->head.seq + 1 < first + used)
        legacy_end_block(old);
    legacy_end(old);
}

static inline struct rig *rig_new_legacy(struct shape shape, uint32_t count, uint64_t first,
                                         uint64_t used)
{
    struct rig *r = rig_format(shape);

    rig_write_legacy(r, count, first, used);
    assert_int_equal(rig_open(r), 0);
    return r;
}

static inline void rig_on_written(struct store_write *w)
{
    struct op *op = container_of(w, struct op, w);
    struct rig *r = container_of(op->world, struct rig, w);

    op->done = true;
    r->refused += w->result != 0;
    if (w->result == 0)
        r->model[w->id.object].acked = (uint32_t)w->version;
    else
        assert_true(w->result == -ENOSPC || r->w.failed_count > 0);
}

static inline void rig_submit(struct rig *r, struct op *op, uint32_t object)
{
    assert_true(object < OBJECTS && world_wait(&r->w, &op->done, 60 * NS_PER_S));

    const uint32_t version = ++r->model[object].submitted;
    op_prepare_range(op, r->shape.covers ? STORE_COVER : STORE_WRITE, object, version, 0,
                     r->shape.blocks, value_of(object, version));
    op->w.pg = (uint64_t)POOL << 32;
    op->w.done = rig_on_written;
    store_write_start(r->w.store, &op->w);
}

static inline void rig_drain(struct rig *r)
{
    for (uint32_t i = 0; i < DEPTH; i++)
        assert_true(world_wait(&r->w, &r->ops[i]->done, 60 * NS_PER_S));
}

/* Adds objects until there are so many, or one is refused. */
static inline void rig_fill(struct rig *r, uint32_t count)
{
    for (r->refused = 0; r->count < count && r->refused == 0;) {
        const uint32_t object = r->count++;
        rig_submit(r, r->ops[object % DEPTH], object);
    }
    rig_drain(r);
}

/* Overwrites some of the first `among` objects. */
static inline void rig_churn(struct rig *r, uint32_t writes, uint32_t depth, uint32_t among)
{
    r->refused = 0;
    for (uint32_t i = 0; i < writes; i++)
        rig_submit(r, r->ops[i % depth], (uint32_t)prng_below(&r->prng, among));
    rig_drain(r);
    assert_int_equal(r->refused, 0);
}

static inline bool rig_is_intact(struct rig *r)
{
    struct op *op = r->ops[0];

    for (uint32_t i = 0; i < r->count; i++) {
        const int result = op_read(op, i, 0, r->shape.covers ? 1 : r->shape.blocks);
        if (result == -ENOENT && r->model[i].acked == 0)
            continue;
        if (result != 0 || op->r.version < r->model[i].acked ||
            op->r.version > r->model[i].submitted ||
            block_value(op->data) != (r->shape.covers ? 0 : value_of(i, op->r.version)))
            return false;
    }
    return true;
}

static inline bool rig_survives_restart(struct rig *r)
{
    world_crash(&r->w, true);
    return rig_open(r) == 0 && rig_is_intact(r);
}

/* Under load. */
static inline void rig_migrate(struct rig *r)
{
    store_migrate(r->w.store);
    for (uint32_t round = 0; world_status(&r->w).is_migrating; round++) {
        assert_true(round < 2000);
        rig_churn(r, 4, 2, r->count / 2);
        if (r->w.store->geometry == NULL)
            world_run(&r->w, 20 * NS_PER_MS);
    }
}

static inline void assert_migrated(const struct store *s)
{
    assert_false(s->is_unmigrated);
    assert_int_equal(s->super.ring_blocks, super_paged_ring(&s->super));
}

static inline void rig_grow(struct rig *r, uint64_t bytes)
{
    assert_int_equal(loop_file_resize(r->w.store->file, bytes, false), 0);
    while (store_grow(r->w.store, bytes) == -EINPROGRESS)
        rig_churn(r, 2, 2, r->count / 2);
    assert_int_equal(world_status(&r->w).size_bytes, bytes);
}

/* ---- Crashes ---- */

static inline void rig_note_crash(struct rig *r)
{
    const size_t size = r->count * sizeof(r->model[0]);

    assert_true(r->crashes_count < CRASHES_MAX);
    r->crashes[r->crashes_count++] = (struct crash){
        sim_image_take(r->w.host, WORLD_PATH), memcpy(mem_zalloc(size), r->model, size), r->count};
}

static inline void rig_on_call(void *arg, enum sim_disk_op op)
{
    struct rig *r = arg;
    const uint32_t stride = r->w.store->geometry != NULL ? (r->stride + 7) / 8 : r->stride;

    if (op != SIM_DISK_READ && r->calls++ % stride == 0)
        rig_note_crash(r);
}

/* Records a crash at one of so many calls, and more often while the superblocks change. */
static inline void rig_watch(struct rig *r, uint32_t stride, uint32_t stride_if_full)
{
    r->stride = sweep_is_full() ? stride_if_full : stride;
    sim_disk_watch(r->w.host, rig_on_call, r);
}

/* Each unflushed page is torn; or else it is old or new, at random. */
static inline bool crash_is_harmless(struct rig *of, const struct crash *c, bool tears)
{
    struct rig *r = rig_format(of->shape);
    const uint32_t pages = sim_image_open_pages(c->image);
    struct sim_page_choice *choices = mem_zalloc((pages + 1) * sizeof(*choices));

    for (uint32_t i = 0; i < pages; i++) {
        const uint32_t contents = sim_image_contents(c->image, i);
        memset(choices[i].sectors, (int)(tears ? contents - 1 : prng_below(&of->prng, contents)),
               tears ? 4 : 8);
    }
    assert_int_equal(sim_image_put(r->w.host, WORLD_PATH, c->image, choices, true), 0);
    free(choices);
    r->count = c->count;
    memcpy(r->model, c->model, c->count * sizeof(*c->model));
    bool is_harmless = rig_open(r) == 0 && rig_is_intact(r);
    if (is_harmless && r->shape.mutant == NULL) {
        rig_migrate(r);
        if (!world_status(&r->w).cannot_migrate)
            assert_migrated(r->w.store);
        world_audit(&r->w);
        is_harmless = rig_survives_restart(r);
    }
    rig_free(r);
    return is_harmless;
}

/* Returns how many of the recorded crashes do harm, and frees the rig. */
static inline uint32_t rig_sweep(struct rig *r)
{
    uint32_t harmful = 0;

    sim_disk_watch(r->w.host, NULL, NULL);
    assert_true(r->crashes_count > 0);
    for (uint32_t i = 0; i < r->crashes_count; i++) {
        harmful += !crash_is_harmless(r, &r->crashes[i], i % 2 == 0);
        sim_image_free(r->crashes[i].image);
        free(r->crashes[i].model);
    }
    if (sweep_is_full())
        print_message("%u crashes, %u harmful\n", r->crashes_count, harmful);
    rig_free(r);
    return harmful;
}

static inline uint32_t harm_without(const char *mutant, uint32_t (*harm_of)(struct shape),
                                    struct shape shape)
{
    shape.mutant = mutant;
    assert_true(mutant_set(mutant, true));
    const uint32_t harm = harm_of(shape);
    mutant_set(mutant, false);
    return harm;
}

#endif /* TEST_STORE_RIG_H */
