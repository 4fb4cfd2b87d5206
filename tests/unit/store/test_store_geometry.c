/* The paged format on a running store: its second checksum, ring parity, migration and growth. */

#include "test_store_world.h"

#include "base/prng.h"
#include "store/paged/geometry.h"

enum { OBJECTS = 40000, DEPTH = 8, CRASHES_MAX = 4096, POOL = 1, BUDGET = 64 << 10 };

/* ---- A store, and a model of its objects: each write replaces all blocks of one ---- */

struct shape {
    uint64_t seed, size, ring;
    const char *mutant; /* the rule that harm_without() has left out, or NULL */
    uint32_t blocks;    /* of each object */
    bool is_paged, is_upgraded, has_logdev;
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

static bool sweep_is_full(void)
{
    const char *sweep = getenv("SWEEP");

    return sweep != NULL && strcmp(sweep, "full") == 0;
}

static struct rig *rig_format(struct shape shape)
{
    struct rig *r = mem_zalloc(sizeof(*r));
    struct store_format f = world_format();

    r->shape = shape;
    prng_init(&r->prng, shape.seed);
    world_create(&r->w, &(struct sim_config){.seed = shape.seed});
    f.size = shape.size != 0 ? shape.size : WORLD_SIZE;
    f.ring_blocks = shape.ring;
    f.is_paged = shape.is_paged;
    f.is_upgraded = shape.is_upgraded;
    f.self_blocks = shape.has_logdev ? 256 : 0;
    assert_int_equal(store_format(r->w.loop, WORLD_PATH, &f, false), 0);
    assert_int_equal(loop_dir_sync(r->w.loop, "."), 0);
    for (uint32_t i = 0; i < DEPTH; i++) {
        r->ops[i] = op_new(&r->w);
        r->ops[i]->done = true;
    }
    return r;
}

static int rig_open(struct rig *r)
{
    r->w.memory = r->shape.is_unlimited ? 0 : BUDGET;
    assert_int_not_equal(world_open(&r->w), -ETIMEDOUT);
    if (r->w.open.result == 0) {
        store_set_blocking(r->w.store, true);
        store_set_pool(r->w.store, POOL, 1, 1, 0);
    }
    return r->w.open.result;
}

static struct rig *rig_new(struct shape shape)
{
    struct rig *r = rig_format(shape);

    assert_int_equal(rig_open(r), 0);
    return r;
}

static void rig_free(struct rig *r)
{
    world_deinit(&r->w);
    for (uint32_t i = 0; i < DEPTH; i++)
        op_free(r->ops[i]);
    free(r);
}

static uint64_t value_of(uint64_t object, uint64_t version)
{
    return object << 40 | version << 10;
}

static void rig_on_written(struct store_write *w)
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

static void rig_submit(struct rig *r, struct op *op, uint32_t object)
{
    assert_true(object < OBJECTS && world_wait(&r->w, &op->done, 60 * NS_PER_S));

    const uint32_t version = ++r->model[object].submitted;
    op_prepare_range(op, r->shape.covers ? STORE_COVER : STORE_WRITE, object, version, 0,
                     r->shape.blocks, value_of(object, version));
    op->w.pg = (uint64_t)POOL << 32;
    op->w.done = rig_on_written;
    store_write_start(r->w.store, &op->w);
}

static void rig_drain(struct rig *r)
{
    for (uint32_t i = 0; i < DEPTH; i++)
        assert_true(world_wait(&r->w, &r->ops[i]->done, 60 * NS_PER_S));
}

/* Adds objects until there are so many, or one is refused. */
static void rig_fill(struct rig *r, uint32_t count)
{
    for (r->refused = 0; r->count < count && r->refused == 0;) {
        const uint32_t object = r->count++;
        rig_submit(r, r->ops[object % DEPTH], object);
    }
    rig_drain(r);
}

/* Overwrites some of the first `among` objects. */
static void rig_churn(struct rig *r, uint32_t writes, uint32_t depth, uint32_t among)
{
    r->refused = 0;
    for (uint32_t i = 0; i < writes; i++)
        rig_submit(r, r->ops[i % depth], (uint32_t)prng_below(&r->prng, among));
    rig_drain(r);
    assert_int_equal(r->refused, 0);
}

static bool rig_is_intact(struct rig *r)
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

static bool rig_survives_restart(struct rig *r)
{
    world_crash(&r->w, true);
    return rig_open(r) == 0 && rig_is_intact(r);
}

/* Under load. */
static void rig_migrate(struct rig *r)
{
    store_migrate(r->w.store);
    for (uint32_t round = 0; world_status(&r->w).is_migrating; round++) {
        assert_true(round < 2000);
        rig_churn(r, 4, 2, r->count / 2);
        if (r->w.store->geometry == NULL)
            world_run(&r->w, 20 * NS_PER_MS);
    }
}

static void assert_migrated(const struct store *s)
{
    assert_true(s->super.is_paged);
    assert_int_equal(s->super.ring_blocks, super_paged_ring(&s->super));
}

static void rig_grow(struct rig *r, uint64_t bytes)
{
    assert_int_equal(loop_file_resize(r->w.store->file, bytes, false), 0);
    while (store_grow(r->w.store, bytes) == -EINPROGRESS)
        rig_churn(r, 2, 2, r->count / 2);
    assert_int_equal(world_status(&r->w).size_bytes, bytes);
}

/* ---- Crashes ---- */

static void rig_note_crash(struct rig *r)
{
    const size_t size = r->count * sizeof(r->model[0]);

    assert_true(r->crashes_count < CRASHES_MAX);
    r->crashes[r->crashes_count++] = (struct crash){
        sim_image_take(r->w.host, WORLD_PATH), memcpy(mem_zalloc(size), r->model, size), r->count};
}

static void rig_on_call(void *arg, enum sim_disk_op op)
{
    struct rig *r = arg;
    const uint32_t stride = r->w.store->geometry != NULL ? (r->stride + 7) / 8 : r->stride;

    if (op != SIM_DISK_READ && r->calls++ % stride == 0)
        rig_note_crash(r);
}

/* Records a crash at one of so many calls, and more often while the superblocks change. */
static void rig_watch(struct rig *r, uint32_t stride, uint32_t stride_if_full)
{
    r->stride = sweep_is_full() ? stride_if_full : stride;
    sim_disk_watch(r->w.host, rig_on_call, r);
}

/* Each unflushed page is torn; or else it is old or new, at random. */
static bool crash_is_harmless(struct rig *of, const struct crash *c, bool tears)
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
        assert_migrated(r->w.store);
        world_audit(&r->w);
        is_harmless = rig_survives_restart(r);
    }
    rig_free(r);
    return is_harmless;
}

/* Returns how many of the recorded crashes do harm, and frees the rig. */
static uint32_t rig_sweep(struct rig *r)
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

/* ---- The second checksum ---- */

/* All such blocks have the same CRC-32C, as those of ext4's extent trees do. */
static void fill_with_own_crc(uint8_t *block, uint64_t value)
{
    block_fill(block, value);
    put_u32(block + STORE_BLOCK - 4, crc32c(0, block, STORE_BLOCK - 4));
}

static void write_with_own_crc(struct rig *r)
{
    struct op *op = r->ops[0];

    op_prepare_range(op, STORE_WRITE, 0, 1, 0, 1, 0);
    op->w.pg = (uint64_t)POOL << 32;
    fill_with_own_crc(op->data, 2);
    op->crcs[0] = crc32c_block(1, 0, 0, op->data, STORE_BLOCK);
    assert_int_equal(op_run(op), 0);
    r->count = 1;
}

static void plant_stale_block(struct rig *r, uint64_t slot)
{
    uint8_t *block = r->ops[1]->data;

    fill_with_own_crc(block, 1);
    assert_int_equal(loop_write_now(r->w.store->file, block, STORE_BLOCK, slot * STORE_BLOCK),
                     STORE_BLOCK);
    assert_int_equal(loop_flush_now(r->w.store->file), 0);
}

/* The write is lost, and its slot holds an earlier version. Then more objects are written, and the power fails. */
static int read_after_lost_write(bool is_paged, uint32_t objects)
{
    struct rig *r = rig_new((struct shape){.blocks = 1, .is_paged = is_paged});
    const struct store_id id = {1, 0};

    write_with_own_crc(r);
    plant_stale_block(r, map_run(object_find(r->w.store, &id)->map, 0).slot);
    assert_int_equal(op_read(r->ops[0], 0, 0, 1), is_paged ? -EBADMSG : 0);
    rig_fill(r, objects);
    world_crash(&r->w, true);
    assert_int_equal(rig_open(r), 0);
    assert_true(objects < 1000 || object_find(r->w.store, &id) == NULL);
    const int result = op_read(r->ops[0], 0, 0, 1);
    rig_free(r);
    return result;
}

static void a_lost_write_of_a_block_that_ends_in_its_own_crc_is_detected(void **state)
{
    (void)state;
    assert_int_equal(read_after_lost_write(false, 1), 0);
    assert_int_equal(read_after_lost_write(true, 1), -ENOENT);     /* S2 drops it */
    assert_int_equal(read_after_lost_write(true, 20), -EBADMSG);   /* from the log */
    assert_int_equal(read_after_lost_write(true, 1000), -EBADMSG); /* from the tree */
}

static int read_for_checking_reader(struct op *op)
{
    op->done = false;
    op->r = (struct store_read){.id = {1, 0},
                                .len = STORE_BLOCK,
                                .buf = op->data,
                                .crcs = op->crcs,
                                .leaves_crc_to_reader = true,
                                .done = op_on_read};
    store_read_start(op->world->store, &op->r);
    assert_true(world_wait(op->world, &op->done, 60 * NS_PER_S));
    return op->r.result;
}

/* Without a second checksum, the store must still compute the CRC-32C. */
static void a_read_that_leaves_the_crc_to_its_reader_is_still_checked(void **state)
{
    (void)state;
    for (int is_paged = 0; is_paged < 2; is_paged++) {
        struct rig *r = rig_new((struct shape){.blocks = 1, .is_paged = is_paged});
        struct op *op = r->ops[0];
        write_with_own_crc(r);
        const uint32_t crc = op->crcs[0];
        const uint64_t slot =
            map_run(object_find(r->w.store, &(struct store_id){1, 0})->map, 0).slot;
        op->crcs[0] = 0;
        assert_int_equal(read_for_checking_reader(op), 0);
        assert_int_equal(op->crcs[0], crc);
        assert_int_equal(sim_disk_flip(r->w.host, WORLD_PATH, slot * STORE_BLOCK * 8), 0);
        assert_int_equal(read_for_checking_reader(op), -EBADMSG);
        rig_free(r);
    }
}

static void a_move_onto_an_earlier_version_is_checked_too(void **state)
{
    struct rig *r = rig_new((struct shape){.blocks = 1, .is_paged = true});
    struct store *s = r->w.store;
    (void)state;

    write_with_own_crc(r);
    world_settle(&r->w);
    for (uint64_t slot = 0; slot < WORLD_BLOCKS; slot++) {
        if (!slots_is_used(&s->slots, slot))
            plant_stale_block(r, slot);
    }
    world_run(&r->w, 60 * NS_PER_S); /* the time that those calls take */
    sim_disk_lie(r->w.host, WORLD_PATH, SIM_LIE_WRITE_DROPPED, 0);
    s->config.defrags_all = true;
    store_defrag_set(s, 100);
    world_run(&r->w, 2 * NS_PER_S);
    assert_int_equal(world_status(&r->w).crc_errors_total, 1);
    assert_int_equal(op_read(r->ops[0], 0, 0, 1), 0);
    assert_int_equal(block_value(r->ops[0]->data), 2);
    rig_free(r);
}

/* ---- Parity ---- */

/* Returns how many blocks were rebuilt, or the start's error. */
static int start_with_flips(struct rig *of, const struct sim_image *image, uint64_t first,
                            uint32_t count, uint32_t apart)
{
    struct rig *r = rig_format(of->shape);

    assert_int_equal(sim_image_put(r->w.host, WORLD_PATH, image, NULL, true), 0);
    for (uint64_t i = 0; i < count; i++) {
        const uint64_t at = ring_slot(&of->w.store->super, first + i * apart) * STORE_BLOCK;
        const uint64_t byte =
            prng_below(&of->prng, first % 2 == 0 ? PAGED_BLOCK_HEADER : STORE_BLOCK);
        assert_int_equal(sim_disk_flip(r->w.host, WORLD_PATH, (at + byte) * 8), 0);
    }
    r->count = of->count;
    memcpy(r->model, of->model, sizeof(r->model));
    int result = rig_open(r);
    if (result == 0) {
        assert_true(rig_is_intact(r));
        world_settle(&r->w);
        result = (int)world_status(&r->w).log_repairs_total;
        assert_true(result == 0 || r->w.store->tail_durable > first);
    }
    rig_free(r);
    return result;
}

static void any_one_block_of_the_log_may_be_damaged(void **state)
{
    struct rig *r = rig_new((struct shape){.blocks = 1, .is_paged = true, .is_unlimited = true});
    (void)state;

    rig_fill(r, 20);
    rig_churn(r, 40, 1, 10);
    assert_true(rig_survives_restart(r)); /* in the middle of a group */
    rig_churn(r, 30, 2, 10);
    world_settle(&r->w);

    const struct store *s = r->w.store;
    struct sim_image *image = sim_image_take(r->w.host, WORLD_PATH);
    assert_true(s->head - s->tail > PARITY_OLD_GROUP + 20);
    for (uint64_t n = s->tail; n <= s->head; n++) /* the last two are empty, and count as torn */
        assert_int_equal(start_with_flips(r, image, n, 1, 0), n + 2 <= s->head);
    assert_int_equal(start_with_flips(r, image, s->tail, 2, PARITY_OLD_GROUP + 8), 2);
    assert_int_equal(start_with_flips(r, image, s->tail, 2, 2), -EBADMSG);
    sim_image_free(image);
    rig_free(r);
}

static void an_unreadable_block_is_rebuilt_in_a_ring_that_has_wrapped(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < (sweep_is_full() ? 40u : 2u); seed++) {
        struct rig *r =
            rig_new((struct shape){.seed = seed, .blocks = 1, .is_paged = true, .ring = 256});
        rig_fill(r, seed % 2 == 0 ? 20 : 500);
        rig_churn(r, 300 + (uint32_t)seed * 7, 1, r->count);
        world_settle(&r->w);
        const uint64_t slot = ring_slot(&r->w.store->super, r->w.store->tail);
        sim_disk_scratch(r->w.host, WORLD_PATH, slot * STORE_BLOCK, 512);
        assert_true(rig_survives_restart(r));
        rig_free(r);
    }
}

/* ---- Migration ---- */

static void a_shorter_ring_keeps_the_places_of_the_live_blocks(void **state)
{
    struct prng p;
    uint32_t again = 0;
    (void)state;

    prng_init(&p, 1);
    for (uint64_t start = 1; start < 5000; start += 7) {
        struct superblock sb = {.ring_first = 1, .ring_blocks = 2400};
        for (uint64_t tail = start, blocks = 1200; blocks >= 600;
             blocks /= 2, tail += prng_below(&p, 3000)) {
            const struct superblock old = sb;
            const uint64_t head = tail + prng_below(&p, 200);
            if (!migration_find_window(&sb, blocks, tail, head)) {
                assert_true(blocks == 600);
                break;
            }
            again += blocks == 600;
            assert_true(superblock_window_is_valid(&sb) && ring_area(&sb) == 2400);
            assert_true(sb.window_base <= tail && head < sb.window_base + blocks);
            for (uint64_t n = sb.window_base; n < sb.window_base + blocks; n++)
                assert_true(ring_slot(&sb, n) == ring_slot(&old, n));
        }
    }
    assert_true(again > 600);
}

static void migration_survives_a_crash_at_any_point(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < (sweep_is_full() ? 4u : 2u); seed++) {
        struct rig *r = rig_new(
            (struct shape){.seed = seed, .ring = 800, .blocks = 1, .has_logdev = seed % 2 != 0});
        rig_fill(r, 200);
        rig_churn(r, 600 + (uint32_t)seed * 60, 1, r->count); /* the window will wrap */
        const uint64_t capacity = world_status(&r->w).data_bytes;
        rig_watch(r, 40, 1);
        rig_migrate(r);
        rig_churn(r, 10, 2, r->count);
        assert_migrated(r->w.store);
        assert_int_equal(world_status(&r->w).data_bytes, capacity);
        assert_int_equal(rig_sweep(r), 0);
    }
}

static void migrate_when_full(struct shape shape)
{
    struct rig *r = rig_new(shape);

    rig_fill(r, OBJECTS);
    assert_true(r->refused > 0);
    rig_churn(r, 300, 1, r->count / 2);
    rig_watch(r, 4000, shape.covers ? 100 : 2);
    rig_migrate(r);
    assert_migrated(r->w.store);
    assert_true(rig_is_intact(r));
    assert_int_equal(rig_sweep(r), 0);
}

static void a_full_disk_migrates(void **state)
{
    (void)state;
    migrate_when_full((struct shape){.blocks = 8});
}

static void a_full_log_migrates(void **state)
{
    (void)state;
    migrate_when_full((struct shape){.blocks = 4, .covers = true, .size = 256 << 20});
}

static void a_disk_keeps_its_format_until_its_tree_would_fit(void **state)
{
    struct rig *r = rig_new((struct shape){.blocks = 32, .covers = true});
    (void)state;

    rig_fill(r, OBJECTS);
    store_migrate(r->w.store);
    world_settle(&r->w);
    assert_true(world_status(&r->w).cannot_migrate && !world_status(&r->w).is_paged);
    for (const uint32_t kept = r->count * 3 / 4; r->count > kept;)
        assert_int_equal(world_change(&r->w, STORE_PURGE, --r->count, 0, 0, 0), 0);
    world_run(&r->w, 3 * NS_PER_S);
    assert_migrated(r->w.store);
    assert_true(rig_survives_restart(r));
    rig_free(r);
}

/* Its log is shorter than the distance between probes, and the rest of the window is from the old ring. */
static void a_start_finds_the_log_in_a_large_new_window(void **state)
{
    struct rig *r = rig_new((struct shape){.size = 256 << 20, .ring = 10000, .blocks = 1});
    (void)state;

    rig_fill(r, 10);
    rig_churn(r, 3000, 1, r->count);
    rig_migrate(r);
    assert_migrated(r->w.store);
    assert_true(rig_survives_restart(r));
    rig_free(r);
}

static bool has_checkpointed(void *arg)
{
    const struct store *s = arg;

    return s->checkpoint.published != 0 && checkpoint_is_idle(s);
}

static bool is_shrinking(void *arg)
{
    const struct store *s = arg;

    return s->geometry != NULL && s->geometry->next.ring_spare > 0;
}

static uint32_t harm_without(const char *mutant, uint32_t (*harm_of)(struct shape),
                             struct shape shape)
{
    shape.mutant = mutant;
    assert_true(mutant_set(mutant, true));
    const uint32_t harm = harm_of(shape);
    mutant_set(mutant, false);
    return harm;
}

/* A superblock's write hangs, while more is written than the new ring holds. */
static uint32_t harm_of_a_slow_change(struct shape shape)
{
    struct rig *r = rig_new(shape);

    rig_fill(r, 10);
    store_migrate(r->w.store);
    assert_true(sim_run_until_true(r->w.sim, has_checkpointed, r->w.store, 60 * NS_PER_S));
    sim_disk_set_slow(r->w.host, 1, 1, 20 * NS_PER_S);
    assert_true(sim_run_until_true(r->w.sim, is_shrinking, r->w.store, 60 * NS_PER_S));
    world_run(&r->w, 1000);
    sim_disk_clear_faults(r->w.host);
    rig_churn(r, 600, 1, r->count);
    assert_int_equal(is_shrinking(r->w.store),
                     shape.mutant != NULL); /* or the writes have waited */
    rig_note_crash(r);
    rig_watch(r, 1, 1);
    world_run(&r->w, 21 * NS_PER_S);
    rig_note_crash(r);
    return rig_sweep(r);
}

static void the_head_stays_in_both_rings_until_the_change_is_durable(void **state)
{
    const struct shape shape = {.ring = 2048, .blocks = 1};
    (void)state;

    assert_int_equal(harm_of_a_slow_change(shape), 0);
    assert_true(harm_without("store_paged_window_unheld", harm_of_a_slow_change, shape) > 0);
    assert_true(harm_without("store_paged_geometry_early", harm_of_a_slow_change, shape) > 0);
}

/* ---- The upgrade ---- */

static void rig_upgrade(struct rig *r)
{
    for (uint32_t round = 0; !store_is_upgraded(r->w.store); round++) {
        assert_true(round < 2000);
        store_upgrade(r->w.store);
        rig_churn(r, 2, 2, r->count / 2);
    }
}

/* After each crash, the disk also migrates. */
static void an_upgrade_survives_a_crash_at_any_point(void **state)
{
    (void)state;
    for (uint32_t kind = 0; kind < 4; kind++) {
        struct rig *r = rig_new(
            (struct shape){.blocks = 1, .is_paged = kind % 2 != 0, .has_logdev = kind / 2 != 0});
        rig_fill(r, 20);
        rig_watch(r, 16, 1);
        rig_upgrade(r);
        rig_note_crash(r);
        assert_int_equal(rig_sweep(r), 0);
    }
}

static bool is_changing(void *arg)
{
    return ((const struct store *)arg)->geometry != NULL;
}

static void a_full_disk_is_upgraded_before_or_during_its_migration(void **state)
{
    (void)state;
    for (int is_migrating = 0; is_migrating < 2; is_migrating++) {
        struct rig *r = rig_new((struct shape){.blocks = 32});
        struct store_format found;
        rig_fill(r, OBJECTS);
        if (is_migrating) {
            store_migrate(r->w.store);
            assert_true(sim_run_until_true(r->w.sim, is_changing, r->w.store,
                                           sim_now(r->w.sim) + NS_PER_S));
        }
        rig_upgrade(r);
        rig_migrate(r);
        world_crash(&r->w, true);
        assert_true(world_probe(&r->w, &found) == 0 && found.is_paged && found.is_upgraded);
        assert_true(rig_open(r) == 0 && rig_is_intact(r) && store_is_upgraded(r->w.store));
        rig_free(r);
    }
}

/* ---- Growth ---- */

static uint32_t harm_of_growth(struct shape shape)
{
    struct rig *r = rig_new(shape);

    rig_fill(r, 40);
    world_settle(&r->w);
    rig_watch(r, 16, 1);
    assert_int_equal(loop_file_resize(r->w.store->file, 80 << 20, false), 0);
    assert_int_equal(store_grow(r->w.store, 72 << 20), -EINPROGRESS);
    world_settle(&r->w);
    rig_note_crash(r);
    rig_note_crash(r);
    rig_grow(r, 96 << 20);
    return rig_sweep(r);
}

static void growth_survives_a_crash_at_any_point(void **state)
{
    struct shape shape = {.blocks = 1, .is_paged = true, .has_logdev = true};
    (void)state;

    assert_int_equal(harm_of_growth(shape), 0);
    shape.has_logdev = false;
    assert_int_equal(harm_of_growth(shape), 0);
    assert_true(harm_without("store_paged_geometry_at_once", harm_of_growth, shape) > 0);
}

static void a_full_disk_takes_more_after_it_has_grown(void **state)
{
    struct rig *r = rig_new((struct shape){.blocks = 32, .is_paged = true});
    (void)state;

    rig_fill(r, OBJECTS);
    const uint64_t before = world_status(&r->w).objects;
    rig_grow(r, 72 << 20);
    rig_grow(r, 80 << 20);
    rig_fill(r, OBJECTS);
    const struct store_status grown = world_status(&r->w);
    assert_in_range(grown.objects - before, 115, 128);
    assert_int_equal(sim_disk_flip(r->w.host, WORLD_PATH, 100),
                     0); /* the fourth superblock is left */
    assert_true(rig_survives_restart(r));
    assert_int_equal(world_status(&r->w).data_bytes, grown.data_bytes);
    rig_free(r);
}

static void on_renewed(struct store_renew *n)
{
    assert_int_equal(n->result, 0);
}

static void growth_and_a_new_incarnation_take_turns(void **state)
{
    struct rig *r = rig_new((struct shape){.blocks = 1, .is_paged = true});
    struct store_renew renew = {.done = on_renewed};
    (void)state;

    rig_fill(r, 10);
    store_renew_start(r->w.store, &renew);
    rig_grow(r, 72 << 20);
    assert_int_equal(loop_file_resize(r->w.store->file, 80 << 20, false), 0);
    assert_int_equal(store_grow(r->w.store, 80 << 20), -EINPROGRESS);
    store_renew_start(r->w.store, &renew);
    world_settle(&r->w);
    assert_true(renew.incarnation == 3 && rig_survives_restart(r));
    assert_true(r->w.open.incarnation == 4 && world_status(&r->w).size_bytes == 80 << 20);
    rig_free(r);
}

static void a_device_error_during_growth_loses_nothing(void **state)
{
    (void)state;
    for (uint32_t call = 0; call < 2 * (SUPER_COPIES + 1); call++) {
        struct rig *r = rig_new((struct shape){.blocks = 1, .is_paged = true});
        rig_fill(r, 10);
        world_settle(&r->w);
        assert_int_equal(loop_file_resize(r->w.store->file, 80 << 20, false), 0);
        sim_disk_fail(r->w.host, WORLD_PATH, call % 2 == 0 ? SIM_DISK_WRITE : SIM_DISK_FLUSH,
                      call / 2, -EIO, true);
        assert_int_equal(store_grow(r->w.store, 80 << 20), -EINPROGRESS);
        world_settle(&r->w);
        assert_int_equal(store_grow(r->w.store, 80 << 20), -EIO);
        assert_true(store_is_quiet(r->w.store) && rig_survives_restart(r));
        rig_grow(r, 80 << 20);
        rig_free(r);
    }
}

static bool is_flushing(void *arg)
{
    return ((const struct store *)arg)->geometry->state == GEOMETRY_FLUSHING;
}

/* Linux reports a failed write-back to one flush only, so a concurrent one proves nothing. */
static void no_flush_overtakes_that_of_a_superblock(void **state)
{
    (void)state;
    for (int has_logdev = 0; has_logdev <= 1; has_logdev++) {
        struct rig *r =
            rig_new((struct shape){.blocks = 128, .is_paged = true, .has_logdev = has_logdev});
        struct store *s = r->w.store;
        assert_int_equal(loop_file_resize(s->file, 80 << 20, false), 0);
        world_run(&r->w, 60 * NS_PER_S);
        const uint64_t tail = has_logdev ? s->logdev->tail : 0;
        sim_disk_set_slow(r->w.host, 1, 1, 20 * NS_PER_S);
        sim_disk_fail(r->w.host, WORLD_PATH, SIM_DISK_FLUSH, 0, -EIO, true);
        assert_int_equal(store_grow(s, 80 << 20), -EINPROGRESS);
        assert_true(sim_run_until_true(r->w.sim, is_flushing, s, 100 * NS_PER_S));
        sim_disk_clear_faults(r->w.host);
        rig_fill(r, 1);
        world_run(&r->w, 21 * NS_PER_S);
        assert_int_equal(r->w.failed_count, 1);
        assert_true(has_logdev ? s->logdev->tail == tail : r->refused == 1);
        rig_free(r);
    }
}

static void growth_has_limits(void **state)
{
    struct rig *r = rig_new((struct shape){.blocks = 1});
    (void)state;

    rig_fill(r, 10);
    assert_int_equal(store_grow(r->w.store, 80 << 20), -ENOTSUP);
    rig_migrate(r);
    assert_int_equal(store_grow(r->w.store, 80 << 20), -ERANGE);
    assert_int_equal(store_grow(r->w.store, 32 << 20), 0);
    for (uint64_t i = 1; i <= STORE_GROWTHS_MAX; i++) {
        const uint64_t capacity = world_status(&r->w).data_bytes;
        rig_grow(r, WORLD_SIZE + i * i * STORE_BLOCK);
        assert_true(world_status(&r->w).data_bytes >= capacity);
    }
    assert_int_equal(loop_file_resize(r->w.store->file, 256 << 20, false), 0);
    assert_int_equal(store_grow(r->w.store, 256 << 20), -E2BIG);
    assert_true(rig_survives_restart(r));
    rig_free(r);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lost_write_of_a_block_that_ends_in_its_own_crc_is_detected),
        cmocka_unit_test(a_read_that_leaves_the_crc_to_its_reader_is_still_checked),
        cmocka_unit_test(a_move_onto_an_earlier_version_is_checked_too),
        cmocka_unit_test(any_one_block_of_the_log_may_be_damaged),
        cmocka_unit_test(an_unreadable_block_is_rebuilt_in_a_ring_that_has_wrapped),
        cmocka_unit_test(a_shorter_ring_keeps_the_places_of_the_live_blocks),
        cmocka_unit_test(migration_survives_a_crash_at_any_point),
        cmocka_unit_test(a_full_disk_migrates),
        cmocka_unit_test(a_full_log_migrates),
        cmocka_unit_test(a_disk_keeps_its_format_until_its_tree_would_fit),
        cmocka_unit_test(a_start_finds_the_log_in_a_large_new_window),
        cmocka_unit_test(the_head_stays_in_both_rings_until_the_change_is_durable),
        cmocka_unit_test(an_upgrade_survives_a_crash_at_any_point),
        cmocka_unit_test(a_full_disk_is_upgraded_before_or_during_its_migration),
        cmocka_unit_test(growth_survives_a_crash_at_any_point),
        cmocka_unit_test(a_full_disk_takes_more_after_it_has_grown),
        cmocka_unit_test(growth_and_a_new_incarnation_take_turns),
        cmocka_unit_test(a_device_error_during_growth_loses_nothing),
        cmocka_unit_test(no_flush_overtakes_that_of_a_superblock),
        cmocka_unit_test(growth_has_limits),
    };

    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
