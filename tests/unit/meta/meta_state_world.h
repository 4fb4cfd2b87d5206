/* The state machine by hand: commands go in as the log would bring them, rows come out. */

#ifndef TESTS_META_STATE_WORLD_H
#define TESTS_META_STATE_WORLD_H

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/check.h"
#include "meta/command_codec.h"
#include "meta/level.h"
#include "meta/state/state_internal.h"
#include "tests/unit/meta/known_records.h"

struct world {
    struct meta_state *state;
    struct meta_result result; /* of the last command */
    uint64_t index;
    uint32_t applied, fatals;
    int fatal_error;
    uint8_t request;
};

static inline void on_applied(void *arg, const uint8_t request_id[16],
                              const struct meta_result *result)
{
    struct world *w = arg;
    (void)request_id;
    w->applied++;
    w->result = *result;
}

static inline void on_fatal(void *arg, const char *what, int error)
{
    struct world *w = arg;
    (void)what;
    w->fatals++;
    w->fatal_error = error;
}

static inline void world_open(struct world *w)
{
    struct meta_state_env env = {on_applied, on_fatal, w, 0};

    memset(w, 0, sizeof(*w));
    assert_int_equal(meta_state_open(&env, &w->state), 0);
}

static inline void world_close(struct world *w)
{
    if (w->fatals == 0)
        expect_known_records(w->state);
    meta_state_close(w->state);
}

static inline void apply_bytes(struct world *w, const void *data, size_t len)
{
    meta_state_apply(w->state, ++w->index, (struct slice){data, len});
}

static inline struct meta_result *apply(struct world *w, const struct meta_command *c)
{
    static uint8_t buf[256 << 10];
    struct pack p;

    pack_init(&p, buf, sizeof(buf));
    meta_entry_begin(&p);
    meta_command_encode(&p, c);
    meta_entry_end(&p, 1);
    assert_false(p.failed);
    uint32_t applied = w->applied;
    apply_bytes(w, p.base, p.len);
    assert_int_equal(w->applied, applied + 1);
    return &w->result;
}

static inline void raise_level(struct world *w, uint32_t level)
{
    struct meta_command c = {.kind = META_LEVEL_RAISE, .level_raise = {.level = level}};
    assert_int_equal(apply(w, &c)->id, level);
}

static inline void init(struct world *w, uint32_t replicas)
{
    struct meta_command c = {.kind = META_CLUSTER_INIT,
                             .cluster_init = {.uuid = {7}, .default_replicas = replicas}};
    assert_int_equal(apply(w, &c)->code, 0);
    raise_level(w, META_LEVEL_LAST);
}

static inline uint32_t add_node(struct world *w, const char *name)
{
    struct meta_command c = {.kind = META_NODE_ADD,
                             .node_add = {.name = name, .join_id = {(uint8_t)name[0], 9}}};
    assert_int_equal(apply(w, &c)->code, 0);
    return (uint32_t)w->result.id;
}

static inline uint32_t add_osd(struct world *w, uint32_t node, uint8_t uuid)
{
    struct meta_command c = {.kind = META_OSD_ADD,
                             .osd_add = {.node = node, .store_uuid = {uuid}, .size = 10ull << 30}};
    assert_int_equal(apply(w, &c)->code, 0);
    return (uint32_t)w->result.id;
}

static inline int osd_up(struct world *w, uint32_t osd, uint32_t node, uint32_t incarnation)
{
    struct meta_command c = {
        .kind = META_OSD_UP,
        .osd_up = {.osd = osd, .node = node, .incarnation = incarnation, .size = 10ull << 30}};
    return apply(w, &c)->code;
}

static inline int osd_down(struct world *w, uint32_t osd, uint32_t incarnation, bool dead)
{
    struct meta_osd_state down = {osd, incarnation, dead};
    struct meta_command c = {.kind = META_OSD_DOWN, .osd_down = {.osds_count = 1, .osds = &down}};
    return apply(w, &c)->code;
}

static inline int create_pool(struct world *w, uint32_t replicas, uint32_t min_size, uint32_t pgs)
{
    struct meta_command c = {.kind = META_POOL_CREATE,
                             .pool_create = {.name = "default",
                                             .replicas = replicas,
                                             .min_size = min_size,
                                             .pg_count = pgs,
                                             .object_size = 131072}};
    return apply(w, &c)->code;
}

/* Nodes a, b, c, d with OSDs 1 to 4, all up as incarnation 1; a pool of one PG on three of them. */
static inline void world_with_pg(struct world *w)
{
    world_open(w);
    init(w, 7); /* so many hosts there are not: no pool is made by itself */
    static const char *const names[] = {"a", "b", "c", "d"};
    for (uint32_t i = 0; i < 4; i++) {
        assert_int_equal(add_node(w, names[i]), i + 1);
        assert_int_equal(add_osd(w, i + 1, (uint8_t)(i + 1)), i + 1);
        if (i < 3)
            assert_int_equal(osd_up(w, i + 1, i + 1, 1), 0);
    }
    assert_int_equal(create_pool(w, 3, 2, 1), 0);
    assert_int_equal(osd_up(w, 4, 4, 1), 0);
}

static const uint64_t PG = 1ull << 32;

static inline struct map_pg pg_now(struct world *w)
{
    struct map_pg g;
    assert_true(state_pg_get(w->state, PG, &g));
    return g;
}

static inline struct map_osd osd_now(struct world *w, uint32_t id)
{
    struct map_osd o;
    assert_true(state_osd_get(w->state, id, &o));
    return o;
}

/* A change as the present primary would send it. */
static inline struct meta_pg_change change_of(struct world *w, enum meta_pg_change_kind kind,
                                              uint8_t count, uint32_t a, uint32_t b, uint32_t c)
{
    struct map_pg g = pg_now(w);
    struct meta_pg_change change = {.kind = kind,
                                    .pg = PG,
                                    .epoch = g.epoch,
                                    .primary = g.primary,
                                    .set_count = count,
                                    .set = {a, b, c}};
    if (g.primary != 0)
        change.primary_incarnation = osd_now(w, g.primary).incarnation;
    return change;
}

/* 1 if it fitted. */
static inline uint64_t send_change(struct world *w, const struct meta_pg_change *change)
{
    struct meta_command c = {.kind = META_PG_CHANGE,
                             .pg_changes = {.changes_count = 1, .changes = change}};
    struct map_pg before = pg_now(w);

    assert_int_equal(apply(w, &c)->code, 0);
    if (w->result.id == 0) {
        struct map_pg after = pg_now(w);
        assert_memory_equal(&before, &after, sizeof(before));
    }
    return w->result.id;
}

static inline uint64_t activate_all(struct world *w)
{
    struct meta_pg_change c = change_of(w, META_PG_ACTIVATE, 3, 1, 2, 3);
    return send_change(w, &c);
}

static inline struct map *map_now(struct world *w)
{
    struct pack p;
    struct map *m;

    pack_init_growing(&p);
    meta_state_rows_all(w->state, &p);
    assert_int_equal(
        map_build(NULL, (struct slice){p.base, p.len}, meta_state_revision(w->state), &m), 0);
    pack_deinit(&p);
    return m;
}

#endif /* TESTS_META_STATE_WORLD_H */
