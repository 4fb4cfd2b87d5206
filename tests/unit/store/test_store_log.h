/* A store whose log gets damaged, and a model of its objects: each write replaces the one block of an object. */

#ifndef TEST_STORE_LOG_H
#define TEST_STORE_LOG_H

#include "test_store_world.h"

#include "store/inspect/inspect.h"

enum { OBJECTS = 4096 };

struct shape {
    uint64_t ring; /* blocks; 0: as formatted */
    uint64_t memory;
    uint32_t self_blocks;
    bool is_encrypted;
};

struct rig {
    struct world w;
    struct shape shape;
    uint32_t versions[OBJECTS];
};

static inline struct rig *rig_format(struct shape shape)
{
    struct rig *r = mem_zalloc(sizeof(*r));

    r->shape = shape;
    world_create(&r->w, &(struct sim_config){.seed = 1});
    r->w.memory = shape.memory;
    r->w.is_encrypted = shape.is_encrypted;
    r->w.self_blocks = shape.self_blocks;
    r->w.ring = shape.ring;
    world_format_store(&r->w);
    return r;
}

static inline struct rig *rig_new(struct shape shape)
{
    struct rig *r = rig_format(shape);

    assert_int_equal(world_open(&r->w), 0);
    return r;
}

/* With a disk as the image has it, which is not open. */
static inline struct rig *rig_copy(const struct rig *of, const struct sim_image *image)
{
    struct rig *r = rig_format(of->shape);

    assert_int_equal(sim_image_put(r->w.host, WORLD_PATH, image, NULL, true), 0);
    memcpy(r->versions, of->versions, sizeof(r->versions));
    return r;
}

static inline void rig_free(struct rig *r)
{
    world_deinit(&r->w);
    free(r);
}

static inline uint64_t value_of(uint64_t object, uint64_t version)
{
    return object << 32 | version;
}

static inline void rig_write(struct rig *r, uint32_t object)
{
    const uint32_t version = ++r->versions[object];

    assert_int_equal(world_write(&r->w, object, version, 0, 1, value_of(object, version)), 0);
}

/* One at a time, so that each takes a block of the log. */
static inline void rig_churn(struct rig *r, uint32_t writes, uint32_t first, uint32_t objects)
{
    for (uint32_t i = 0; i < writes; i++)
        rig_write(r, first + i % objects);
}

/* Long enough for a parity run, even without credit. */
static inline void rig_rest(struct rig *r)
{
    world_run(&r->w, 2 * NS_PER_S);
}

static inline bool rig_is_intact(struct rig *r)
{
    uint64_t value;

    for (uint32_t i = 0; i < OBJECTS; i++) {
        if (r->versions[i] != 0 &&
            (world_read(&r->w, i, 0, &value) != 0 || value != value_of(i, r->versions[i])))
            return false;
    }
    return true;
}

static inline void rig_zero_slot(struct rig *r, uint64_t slot)
{
    static const _Alignas(STORE_BLOCK) uint8_t zeros[STORE_BLOCK];
    struct loop_file *file;

    assert_int_equal(loop_file_open(r->w.loop, WORLD_PATH, LOOP_FILE_WRITE, &file), 0);
    assert_int_equal(loop_write_now(file, zeros, STORE_BLOCK, slot * STORE_BLOCK), STORE_BLOCK);
    assert_int_equal(loop_flush_now(file), 0);
    loop_file_close(file);
}

static inline void rig_zero_log(struct rig *r, const struct superblock *sb, uint64_t first,
                                uint64_t count)
{
    for (uint64_t n = first; n < first + count; n++)
        rig_zero_slot(r, ring_slot(sb, n));
}

static inline void ignore_finding(void *arg, const struct inspect_finding *f)
{
    (void)arg, (void)f;
}

/* What `store check` says of the closed disk. */
static inline struct inspect_report rig_check(struct rig *r)
{
    const struct inspect_config config = {
        .loop = r->w.loop, .path = WORLD_PATH, .key = r->w.key, .found = ignore_finding};
    char error[INSPECT_ERROR_MAX];
    struct inspect_report report;
    struct inspect *in;

    assert_int_equal(inspect_open(&config, &in, error), 0);
    assert_int_equal(inspect_check(in, &report, error), 0);
    inspect_close(in);
    return report;
}

#endif /* TEST_STORE_LOG_H */
