/* A paged store beside a model of its objects. It is used as an OSD would: with pins, and without blocking. */

#ifndef TEST_STORE_MODEL_H
#define TEST_STORE_MODEL_H

#include "base/place.h"
#include "store/index/lookup.h"
#include "test_store_world.h"

enum {
    MODEL_POOL = 3,
    MODEL_VOLUME = 2, /* root 1 is a small image, and root 3 a huge one */
    MODEL_ROOTS = 3,
    MODEL_LAYERS = 2,
    MODEL_IMAGES = MODEL_ROOTS * MODEL_LAYERS,
    MODEL_BATCH = 64,
};

struct expected {
    struct store_id id;
    uint64_t version; /* 0: absent */
    uint64_t value;   /* of block 0; 0: it has no slot */
    uint64_t changed; /* model.clock at its last change */
    bool is_deleted, is_unknown;
};

struct model_write {
    struct model *model;
    struct store_pin pin;
    struct store_write write;
    uint32_t crc;
};

struct model {
    struct world w;
    struct prng prng;
    struct expected *objects;
    uint64_t memory, spacing;
    uint64_t clock, floor; /* tombstones up to the floor may be gone */
    uint64_t gone_image;
    uint64_t (*below)(const void *arg, uint64_t image); /* as in store_config */
    enum store_reach write_reach;
    struct task wake;
    struct model_write writes[MODEL_BATCH];
    uint8_t *data;
    uint32_t count, turn, pg_count;
    uint32_t started, pending, losses;
    bool is_idle, is_woken, lacks_map, trusts_pins, rebuilds;
};

/* ---- Placement ---- */

static inline uint64_t model_pg(const struct model *m, const struct store_id *id)
{
    const uint64_t root = store_layer_root(id->image);

    return place_pg(place_of(root, root == MODEL_VOLUME, 0, id->object), MODEL_POOL, m->turn,
                    m->pg_count);
}

static inline uint64_t model_first_object(uint64_t image)
{
    return store_layer_root(image) == 1 ? 0 : (uint64_t)5 << STORE_FILE_SHIFT;
}

/* NULL: the model never uses this object. */
static inline struct expected *model_find(const struct model *m, const struct store_id *id)
{
    const uint64_t offset = id->object - model_first_object(id->image);
    const uint64_t index = offset / m->spacing * MODEL_IMAGES +
                           (store_layer_root(id->image) - 1) * MODEL_LAYERS +
                           store_layer_number(id->image);

    return offset % m->spacing == 0 && index < m->count ? &m->objects[index] : NULL;
}

static inline struct expected *model_pick(struct model *m)
{
    return &m->objects[prng_below(&m->prng, m->count)];
}

static inline uint64_t model_pg_of(void *arg, const struct store_id *id, uint64_t pg)
{
    (void)pg;
    return model_pg(arg, id);
}

/* A split, or its undoing. */
static inline void model_set_pgs(struct model *m, uint32_t turn, uint32_t pg_count)
{
    uint64_t pg;

    m->turn = turn;
    m->pg_count = pg_count;
    store_set_pool(m->w.store, MODEL_POOL, turn, pg_count, 0);
    for (uint32_t at = 0; store_next_pg(m->w.store, &at, &pg);) {
        for (uint32_t place = 0, looks = 7;
             !store_split(m->w.store, pg, &place, &looks, model_pg_of, m);)
            looks = 7;
    }
}

/* ---- Lives ---- */

static inline enum store_root_kind model_root_kind(void *arg, uint64_t image)
{
    if (container_of(arg, struct model, w)->lacks_map)
        return STORE_ROOT_UNKNOWN;
    return store_layer_root(image) == MODEL_VOLUME ? STORE_ROOT_VOLUME : STORE_ROOT_IMAGE;
}

static inline bool model_is_gone(const void *arg, uint64_t image)
{
    return image == container_of(arg, struct model, w)->gone_image;
}

static inline void model_on_lost(void *arg)
{
    container_of(arg, struct model, w)->losses++;
}

static inline void model_on_wake(struct task *task)
{
    container_of(task, struct model, wake)->is_woken = true;
}

static inline void model_wait(struct model *m, bool *flag)
{
    assert_true(world_wait(&m->w, flag, 60 * NS_PER_S));
}

static inline void model_await_wake(struct model *m)
{
    m->is_woken = false;
    model_wait(m, &m->is_woken);
}

static inline int model_open(struct model *m)
{
    struct world *w = &m->w;

    task_init(&m->wake, model_on_wake);
    w->opened = false;
    w->open = (struct store_open){
        .config = {.loop = w->loop,
                   .path = WORLD_PATH,
                   .osd = WORLD_OSD,
                   .failed = world_on_failed,
                   .arg = w,
                   .is_gone = model_is_gone,
                   .root_kind = model_root_kind,
                   .below = m->below,
                   .lost = model_on_lost,
                   .memory = m->memory,
                   .discard = STORE_DISCARD_OFF,
                   .rebuilds_space = m->rebuilds,
                   .checks_pins = !m->trusts_pins},
        .done = world_on_opened,
    };
    memcpy(w->open.config.cluster, world_format().cluster, sizeof(w->open.config.cluster));
    store_open_start(&w->open);
    model_wait(m, &w->opened);
    if (w->open.result == 0)
        model_set_pgs(m, m->turn, m->pg_count);
    return w->open.result;
}

/* The caller has set count, turn and memory, and perhaps spacing. */
static inline void model_init(struct model *m, uint64_t seed)
{
    struct store_format f = world_format();

    m->pg_count = m->turn;
    m->spacing = m->spacing != 0 ? m->spacing : 1;
    m->is_idle = true;
    m->data = mem_alloc_aligned((size_t)MODEL_BATCH * STORE_BLOCK, STORE_BLOCK);
    m->objects = mem_zalloc(m->count * sizeof(*m->objects));
    for (uint32_t i = 0; i < m->count; i++) {
        const uint64_t image = store_layer(1 + i % MODEL_IMAGES / MODEL_LAYERS, i % MODEL_LAYERS);
        m->objects[i].id =
            (struct store_id){image, model_first_object(image) + i / MODEL_IMAGES * m->spacing};
    }
    prng_init(&m->prng, seed);
    world_create(&m->w, &(struct sim_config){.seed = seed});
    m->w.pins = true;
    f.size *= 1 + m->count / 1000;
    assert_int_equal(store_format(m->w.loop, WORLD_PATH, &f, false), 0);
    assert_int_equal(loop_dir_sync(m->w.loop, "."), 0);
    assert_int_equal(model_open(m), 0);
}

static inline void model_deinit(struct model *m)
{
    task_cancel(&m->wake);
    world_deinit(&m->w);
    free(m->objects);
    free(m->data);
}

static inline void model_crash(struct model *m)
{
    task_cancel(&m->wake);
    world_crash(&m->w, true);
}

static inline void model_restart(struct model *m)
{
    model_crash(m);
    assert_int_equal(model_open(m), 0);
}

/* ---- Writes ---- */

static inline void model_on_written(struct store_write *w)
{
    struct model *m = container_of(w, struct model_write, write)->model;

    assert_int_equal(w->result, 0);
    m->is_idle = --m->pending == 0;
}

static inline void model_on_write_pinned(struct store_pin *pin)
{
    struct model_write *op = container_of(pin, struct model_write, pin);

    store_write_start(op->model->w.store, &op->write);
    store_unpin(op->model->w.store, pin);
}

static inline void model_drain(struct model *m)
{
    model_wait(m, &m->is_idle);
    m->started = 0;
}

/* Of block 0. A STORE_DEDUP changes nothing, but takes the object out of the tree. */
static inline void model_write(struct model *m, struct expected *e, enum store_write_kind kind)
{
    if (m->started == MODEL_BATCH)
        model_drain(m);
    uint8_t *block = m->data + (size_t)m->started * STORE_BLOCK;
    struct model_write *op = &m->writes[m->started++];
    const bool has_data = kind == STORE_WRITE || kind == STORE_REPLACE;
    if (kind != STORE_DEDUP) {
        const uint64_t now = ++m->clock;
        *e = (struct expected){e->id, kind == STORE_PURGE ? 0 : now, has_data ? now : 0, now,
                               .is_deleted = kind == STORE_DELETE};
    }
    *op = (struct model_write){
        .model = m,
        .pin = {.id = e->id, .done = model_on_write_pinned, .reach = (uint8_t)m->write_reach},
        .write = {.kind = kind,
                  .id = e->id,
                  .pg = model_pg(m, &e->id),
                  .version = e->version,
                  .len = STORE_BLOCK,
                  .data = block,
                  .crcs = &op->crc,
                  .present = {kind == STORE_REPLACE},
                  .done = model_on_written},
    };
    if (has_data) {
        block_fill(block, e->value);
        op->crc = crc32c_block(e->id.image, e->id.object, 0, block, STORE_BLOCK);
    }
    m->pending++;
    m->is_idle = false;
    if (store_pin(m->w.store, &op->pin) != -EINPROGRESS)
        model_on_write_pinned(&op->pin);
}

static inline void model_checkpoint(struct model *m)
{
    model_drain(m);
    world_checkpoint(&m->w);
}

static inline void model_fill(struct model *m, enum store_write_kind kind)
{
    for (uint32_t i = 0; i < m->count; i++)
        model_write(m, &m->objects[i], kind);
    model_checkpoint(m);
}

/* ---- Look-ups and reads ---- */

struct model_pin {
    struct store_pin pin;
    bool is_done;
};

static inline void model_on_pinned(struct store_pin *pin)
{
    container_of(pin, struct model_pin, pin)->is_done = true;
}

static inline int model_pin(struct model *m, struct model_pin *p, const struct store_id *id)
{
    *p = (struct model_pin){.pin = {.id = *id, .done = model_on_pinned}};
    const int result = store_pin(m->w.store, &p->pin);
    if (result != -EINPROGRESS)
        return result;
    model_wait(m, &p->is_done);
    return p->pin.result;
}

static inline bool model_requires(const struct model *m, const struct expected *e)
{
    return e->version != 0 && !e->is_unknown && (!e->is_deleted || e->version > m->floor);
}

static inline uint64_t model_layer_below(const void *arg, uint64_t image)
{
    (void)arg;
    return store_layer_number(image) > 0 ? store_layer_root(image) : 0;
}

/* Of a pinned object, into model.data. */
static inline int model_read(struct model *m, const struct store_id *id, uint32_t block,
                             bool goes_below)
{
    struct op op = {.r = {.id = *id,
                          .offset = block * STORE_BLOCK,
                          .len = STORE_BLOCK,
                          .buf = m->data,
                          .below = goes_below ? model_layer_below : NULL,
                          .done = op_on_read}};

    store_read_start(m->w.store, &op.r);
    model_wait(m, &op.done);
    return op.r.result;
}

/* It is as expected, or else unknown, which is noted and returned. */
static inline bool model_verify(struct model *m, struct expected *e)
{
    struct store *s = m->w.store;
    struct store_object o;
    struct model_pin p;

    const int pinned = model_pin(m, &p, &e->id);
    e->is_unknown = store_is_unknown(s, &e->id);
    if (e->is_unknown) {
        assert_int_equal(pinned, -EBADMSG);
        assert_int_equal(model_read(m, &e->id, 0, false), -EBADMSG);
        assert_int_not_equal(store_unknown(s, model_pg(m, &e->id)), 0);
    } else if (store_lookup(s, &e->id, &o)) {
        assert_true(e->version != 0 && o.deleted == e->is_deleted);
        assert_int_equal(o.version, e->version);
        assert_int_equal(o.pg, model_pg(m, &e->id));
        assert_int_equal(model_read(m, &e->id, 0, false), 0);
        assert_int_equal(block_value(m->data), e->value);
    } else {
        assert_false(model_requires(m, e));
    }
    store_unpin(s, &p.pin);
    return e->is_unknown;
}

/* Returns how many are unknown. */
static inline uint32_t model_verify_all(struct model *m)
{
    uint32_t unknown = 0;

    for (uint32_t i = 0; i < m->count; i++)
        unknown += model_verify(m, &m->objects[i]);
    return unknown;
}

/* ---- Listings ---- */

struct model_listing {
    uint64_t pg, above;
    struct store_cursor cursor;
    void (*disturb)(struct model *m); /* between two calls */
};

static inline bool model_is_left_out(struct model *m, const struct model_listing *l,
                                     const struct expected *e)
{
    return l->cursor.equal_lanes != NULL && !e->is_deleted &&
           store_lanes_hold(m->w.store, l->pg, l->cursor.equal_lanes, &e->id);
}

static inline bool model_lists(struct model *m, const struct model_listing *l,
                               const struct expected *e)
{
    const struct store_range *within = l->cursor.within;
    struct store_key key;

    if (e->version <= l->above || model_pg(m, &e->id) != l->pg ||
        (l->cursor.image != 0 && l->cursor.image != e->id.image))
        return false;
    if (model_is_left_out(m, l, e))
        return false;
    assert_true(store_key_of(m->w.store, l->pg, &e->id, &key));
    return within == NULL || (memcmp(&key, &within->first, sizeof(key)) >= 0 &&
                              memcmp(&key, &within->end, sizeof(key)) < 0);
}

/* Objects that were changed or trimmed meanwhile may or may not count. */
static inline void model_check_notes(struct model *m, const struct model_listing *l, uint64_t began)
{
    const struct store_cursor *c = &l->cursor;
    bool has_below = c->below == 0, has_there = c->there == 0;

    for (const struct expected *e = m->objects; e < m->objects + m->count; e++) {
        if (e->version > l->above || model_pg(m, &e->id) != l->pg ||
            (e->is_deleted && e->version < c->graves) || model_is_left_out(m, l, e))
            continue;
        const bool is_there = e->id.image != m->gone_image;
        has_below = has_below || (e->version == c->below && e->id.image == c->below_image);
        has_there =
            has_there || (e->version == c->there && is_there && e == model_find(m, &c->there_id));
        if (model_requires(m, e) && e->changed <= began)
            assert_true(c->below >= e->version && (!is_there || c->there >= e->version));
    }
    assert_true(c->below <= l->above && (m->clock > began || (has_below && has_there)));
}

/* Returns how many were listed. */
static inline uint32_t model_list(struct model *m, struct model_listing l)
{
    const uint64_t began = m->clock;
    bool *seen = mem_zalloc(m->count);
    struct store_key last = {0}, key;
    struct store_object some[3], again;
    uint32_t total = 0;

    l.cursor.wake = &m->wake;
    l.cursor.is_gone = model_is_gone;
    l.cursor.arg = &m->w;
    while (!l.cursor.ended) {
        const uint32_t count =
            store_list(m->w.store, l.pg, l.above, &l.cursor, some, 1 + total % 3);
        for (const struct store_object *o = some; o < some + count; o++, total++, last = key) {
            const struct expected *e = model_find(m, &o->id);
            check(e != NULL);
            assert_true(model_lists(m, &l, e) && o->version == e->version && o->pg == l.pg);
            assert_true(store_lookup(m->w.store, &o->id, &again) && again.deleted == e->is_deleted);
            assert_true(store_key_of(m->w.store, l.pg, &o->id, &key));
            assert_true(memcmp(&last, &key, sizeof(key)) < 0);
            seen[e - m->objects] = true;
        }
        if (l.cursor.is_waiting)
            model_await_wake(m);
        if (l.disturb != NULL && prng_chance(&m->prng, 1, 8))
            l.disturb(m);
    }
    for (uint32_t i = 0; i < m->count; i++) {
        const struct expected *e = &m->objects[i];
        assert_true(seen[i] || e->changed > began || !model_requires(m, e) ||
                    !model_lists(m, &l, e));
    }
    if (l.cursor.image == 0 && l.cursor.within == NULL)
        model_check_notes(m, &l, began);
    free(seen);
    return total;
}

static inline uint32_t model_list_all(struct model *m, uint64_t above, uint64_t image)
{
    uint32_t total = 0;
    uint64_t pg;

    for (uint32_t at = 0; store_next_pg(m->w.store, &at, &pg);)
        total += model_list(m, (struct model_listing){pg, above, .cursor.image = image});
    return total;
}

/* ---- Holes ---- */

static inline void model_find_run(struct model *m, struct store_run *run)
{
    run->wake = &m->wake;
    run->lookups = run->count;
    while (!store_find_empty_run(m->w.store, run))
        model_await_wake(m);
}

/* Consecutive objects of one layer, of all PGs. */
static inline void model_check_gap(struct model *m, struct store_id first, bool is_exact)
{
    const uint32_t count = 20000, count_min = 1 + (uint32_t)(first.object % 3);
    struct store_run run = {first, 1, count, .is_one_layer = true, .count_min = count_min};

    model_find_run(m, &run);
    bool may_end = !is_exact || run.count == count;
    for (uint32_t i = 0; i <= run.count || i < count_min; i++) {
        const struct expected *e = model_find(m, &(struct store_id){first.image, first.object + i});
        assert_true(i >= run.count || e == NULL || !(model_requires(m, e) || e->is_unknown));
        may_end = may_end || (i >= run.count && e != NULL && e->version != 0);
    }
    assert_true(may_end);
}

/* Forwards in a gap that is known by then, and back. A purged object ends one until the next checkpoint. */
static inline void model_check_gaps(struct model *m, struct store_id first, bool is_exact)
{
    for (uint64_t i = 1; i <= 6; i++)
        model_check_gap(m, (struct store_id){first.image, first.object + i % 6}, is_exact);
}

/* From this object on, as a bitmap of its layer and as a run of all layers. */
static inline void model_check_holes(struct model *m, struct store_id first)
{
    uint64_t bits[2] = {0};
    const uint32_t count = 64 * COUNT_OF(bits);
    struct store_run layer = {first, m->turn, count, .is_one_layer = true, .bits = bits};
    struct store_run all = {first, m->turn, count, .is_one_layer = false};

    model_find_run(m, &layer);
    model_find_run(m, &all);
    /* The marker of a lost object stays. */
    const bool is_exact = m->losses == 0 && store_unknown(m->w.store, model_pg(m, &first)) == 0;
    for (uint32_t i = 0; i < count; i++) {
        bool may_exist = !is_exact;
        for (uint32_t k = 0; k < MODEL_LAYERS; k++) {
            const struct store_id id = {store_layer(store_layer_root(first.image), k),
                                        first.object + (uint64_t)i * m->turn};
            const struct expected *e = model_find(m, &id);
            const bool must = e != NULL && (model_requires(m, e) || e->is_unknown);
            const bool may = !is_exact || (e != NULL && e->version != 0);
            assert_true(!must || all.count <= i);
            assert_true(id.image != first.image || (bitmap_has(bits, i) ? may : !must));
            may_exist = may_exist || may;
        }
        assert_true(may_exist || all.count != i);
    }
    model_check_gaps(m, first, false);
}

#endif /* TEST_STORE_MODEL_H */
