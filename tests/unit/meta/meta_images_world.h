/* A state machine with one disk and one pool, for tests of commands about images. */

#ifndef TESTS_META_IMAGES_WORLD_H
#define TESTS_META_IMAGES_WORLD_H

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/check.h"
#include "meta/command_codec.h"
#include "meta/level.h"
#include "meta/state/state_internal.h"
#include "tests/unit/meta/known_records.h"
#include "tests/unit/meta/command_keys.h"

struct world {
    struct meta_state *state;
    struct meta_result result; /* of the last command */
    uint64_t index;
};

static inline void on_applied(void *arg, const uint8_t request_id[16],
                              const struct meta_result *result)
{
    struct world *w = arg;
    (void)request_id;
    w->result = *result;
}

static inline void on_fatal(void *arg, const char *what, int error)
{
    (void)arg;
    fail_msg("%s: %d", what, error);
}

static inline int apply(struct world *w, const struct meta_command *c)
{
    static uint8_t buf[64 << 10];
    struct pack p;

    pack_init(&p, buf, sizeof(buf));
    meta_entry_begin(&p);
    meta_command_encode(&p, c);
    meta_entry_end(&p, 1);
    assert_false(p.failed);
    meta_state_apply(w->state, ++w->index, (struct slice){p.base, p.len});
    return w->result.code;
}

static inline int image_create(struct world *w, const char *name)
{
    return apply(
        w, &(struct meta_command){.kind = META_IMAGE_CREATE,
                                  .image_create = {.name = name, .size = 1 << 20, .pool = 1}});
}

static inline void world_open_at(struct world *w, uint32_t level)
{
    struct meta_state_env env = {on_applied, on_fatal, w, 0};

    memset(w, 0, sizeof(*w));
    assert_int_equal(meta_state_open(&env, &w->state), 0);
    assert_int_equal(
        apply(w, &(struct meta_command){.kind = META_CLUSTER_INIT,
                                        .cluster_init = {.uuid = {7}, .default_replicas = 1}}),
        0);
    assert_int_equal(
        apply(w, &(struct meta_command){.kind = META_LEVEL_RAISE, .level_raise = {.level = level}}),
        0);
    assert_int_equal(apply(w, &(struct meta_command){.kind = META_NODE_ADD,
                                                     .node_add = {.name = "n", .join_id = {1}}}),
                     0);
    assert_int_equal(
        apply(w,
              &(struct meta_command){
                  .kind = META_NODE_SET,
                  .node_set = {.node = 1, .incarnation = 1, .join_id = {1}, .location = ""}}),
        0);
    assert_int_equal(
        apply(w,
              &(struct meta_command){.kind = META_OSD_ADD,
                                     .osd_add = {.node = 1, .store_uuid = {1}, .size = 1 << 30}}),
        0);
    assert_int_equal(apply(w,
                           &(struct meta_command){
                               .kind = META_OSD_UP,
                               .osd_up = {.osd = 1, .node = 1, .incarnation = 1, .size = 1 << 30}}),
                     0);
    assert_int_equal(apply(w, &(struct meta_command){.kind = META_POOL_CREATE,
                                                     .pool_create = {.name = "p",
                                                                     .replicas = 1,
                                                                     .min_size = 1,
                                                                     .pg_count = 8,
                                                                     .object_size = 131072}}),
                     0);
}

static inline void world_open(struct world *w)
{
    world_open_at(w, META_LEVEL_LAST);
}

static inline void world_close(struct world *w)
{
    expect_known_records(w->state);
    meta_state_close(w->state);
}

static inline struct map_image image(struct world *w, const char *name)
{
    struct map_image i;

    assert_true(state_image_by_name(w->state, name, &i));
    return i;
}

static inline int begin(struct world *w, const char *name, const char *images)
{
    return apply(w, &(struct meta_command){.kind = META_SNAPSHOT_BEGIN,
                                           .snapshot_begin = {.name = name, .images = images}});
}

static inline int end(struct world *w, const char *name, uint64_t attempt, bool lost)
{
    return apply(w, &(struct meta_command){
                        .kind = META_SNAPSHOT_END,
                        .snapshot_end = {.name = name, .attempt = attempt, .cancel = lost}});
}

static inline uint32_t take(struct world *w, const char *name, const char *images)
{
    struct map_snapshot t;

    assert_int_equal(begin(w, name, images), 0);
    assert_int_equal(end(w, name, w->result.id, false), 0);
    char first[META_NAME_MAX];
    snprintf(first, sizeof(first), "%.*s", (int)strcspn(images, "\n"), images);
    assert_true(state_snapshot_by_name(w->state, image(w, first).id, name, &t));
    return t.id;
}

static inline int command(struct world *w, enum meta_kind kind, uint64_t number, const char *name)
{
    struct meta_command c = {.kind = kind};

    command_put_number(&c, "image", number);
    command_put_text(&c, "name", name);
    return apply(w, &c);
}

static inline int image_delete(struct world *w, const char *name)
{
    return apply(w,
                 &(struct meta_command){.kind = META_IMAGE_DELETE, .image_delete = {.name = name}});
}

/* Returns whether the step was taken. */
static inline bool merge_step(struct world *w, uint32_t upper, uint32_t lower, uint32_t finding)
{
    const struct meta_merge_step step = {upper, lower, finding};

    assert_int_equal(
        apply(w, &(struct meta_command){.kind = META_MERGES_ADVANCE, .merges_advance = {&step, 1}}),
        0);
    return w->result.id == 1;
}

/* Every fold ends, in any order; returns how many there were. */
static inline uint32_t fold_all(struct world *w, uint64_t root)
{
    uint32_t folds = 0;

    for (bool more = true; more;) {
        uint32_t count;
        uint64_t *ids = state_layers_of(w->state, root, &count);
        struct map_layer l;
        more = false;
        for (uint32_t i = 0; i < count && !more; i++) {
            assert_true(state_layer_get(w->state, (uint32_t)ids[i], &l));
            more = l.folds;
        }
        free(ids);
        if (more && l.lower == MAP_LOWER_UNCHECKED)
            assert_true(merge_step(w, l.id, l.parent, META_MERGE_LOWER_USED));
        if (more)
            assert_int_equal(command(w, META_LAYER_FOLDED, l.id, NULL), 0);
        folds += more;
    }
    return folds;
}

/* Whatever is being flattened has all that it lacked; returns how many layers these were. */
static inline uint32_t flatten_all(struct world *w, uint64_t root)
{
    uint32_t count, done = 0;
    uint64_t *ids = state_layers_of(w->state, root, &count);
    struct map_layer l;

    for (uint32_t i = 0; i < count; i++) {
        if (!state_layer_get(w->state, (uint32_t)ids[i], &l) || l.flattens == 0)
            continue;
        assert_int_equal(command(w, META_LAYER_FLATTENED, l.id, NULL), 0);
        done++;
    }
    free(ids);
    return done;
}

static inline uint32_t layers(struct world *w, uint64_t root)
{
    uint32_t count;

    free(state_layers_of(w->state, root, &count));
    return count;
}

#endif /* TESTS_META_IMAGES_WORLD_H */
