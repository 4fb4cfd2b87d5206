#include "tests/sim/operators/absence_images.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/mark.h"
#include "base/text.h"
#include "client/internal.h"

enum { SNAPSHOT_LIMIT_S = 10 };

static struct client *client_of(const struct absence_images *a)
{
    return a->scene->run->cluster.nodes[a->node].client;
}

/* Returns the result's ID, once the client's map shows the change. */
static uint64_t command(struct absence_images *a, struct meta_command c)
{
    struct run *r = a->scene->run;
    struct meta_result result = {.id = 0};

    if (!scene_has_failed(a->scene) && !cluster_command(&r->cluster, a->node, &c, &result))
        run_fail(r, "a command of an absence is refused: %.100s", result.message);
    while (!scene_has_failed(a->scene) && client_map(client_of(a))->revision < result.revision)
        run_until(r, sim_now(r->sim) + NS_PER_MS);
    return result.id;
}

/* ---- Requests ---- */

static uint64_t offset_of(uint32_t block)
{
    static const uint32_t in_object[ABSENCE_OBJECT_BLOCKS] = {0, 1, 16, 31};

    return (uint64_t)(block / ABSENCE_OBJECT_BLOCKS) * CLUSTER_OBJECT +
           (uint64_t)in_object[block % ABSENCE_OBJECT_BLOCKS] * STORE_BLOCK;
}

static void request_on_done(struct client_op *op)
{
    container_of(op, struct scene_probe, op)->is_done = true;
    client_handle_close(op->handle);
}

static void request_start(struct absence_images *a, const struct absence_view *v, uint32_t block,
                          struct client_op op)
{
    struct scene_probe *p = &a->probes[v - a->views][block];

    *p = (struct scene_probe){.op = op};
    p->op.offset = offset_of(block);
    p->op.buf = op.kind != CLIENT_ZERO ? a->buffers[v - a->views][block] : NULL;
    p->op.done = request_on_done;
    check(client_image_open(client_of(a), v->name, &p->op.handle) == 0);
    client_op_start(client_of(a), &p->op);
}

/* Returns the request's result. */
static int request_await(struct absence_images *a, const struct absence_view *v, uint32_t block)
{
    const struct scene_probe *p = &a->probes[v - a->views][block];
    struct run *r = a->scene->run;
    const uint64_t limit = sim_now(r->sim) + a->scene->limit_s * NS_PER_S;

    while (!p->is_done && !scene_has_failed(a->scene) && sim_now(r->sim) < limit)
        scene_step(r);
    return p->is_done ? p->op.result : -ETIMEDOUT;
}

/* A `value` of 0 is a request for zeros. Only such a one may be longer than a block. */
static void change(struct absence_images *a, struct absence_view *v, uint32_t block, uint64_t len,
                   uint8_t value)
{
    if (scene_has_failed(a->scene))
        return;
    memset(a->buffers[v - a->views][block], value, STORE_BLOCK);
    request_start(a, v, block,
                  (struct client_op){.kind = value != 0 ? CLIENT_WRITE : CLIENT_ZERO, .len = len});
    const int result = request_await(a, v, block);
    if (result != 0)
        run_fail(a->scene->run, "a change of block %u of %s ends with %d", block, v->name, result);
    for (uint32_t i = block; i < ABSENCE_BLOCKS && offset_of(i) < offset_of(block) + len; i++)
        v->blocks[i] = (struct absence_block){value, value, false};
}

static uint8_t next_value(struct absence_images *a)
{
    a->last_value = (uint8_t)(a->last_value % (UINT8_MAX - 1) + 1);
    return a->last_value;
}

/* Changes one block in `den`. A quarter of the changes are zeros, which must hide what lies below. */
static void change_some(struct absence_images *a, struct absence_view *v, uint64_t den)
{
    struct prng *p = &a->scene->prng;

    for (uint32_t i = 0; i < ABSENCE_BLOCKS; i++) {
        if (prng_chance(p, 1, den))
            change(a, v, i, STORE_BLOCK, prng_chance(p, 1, 4) ? 0 : next_value(a));
    }
}

/* ---- Views ---- */

/* `origin` may be NULL. */
static struct absence_view *view_add(struct absence_images *a, const char *name,
                                     const struct absence_view *origin)
{
    check(a->views_count < ABSENCE_VIEWS_MAX);
    struct absence_view *v = &a->views[a->views_count++];

    str_copy(v->name, sizeof(v->name), name);
    if (origin != NULL)
        memcpy(v->blocks, origin->blocks, sizeof(v->blocks));
    return v;
}

static void view_image_name(const struct absence_view *v, char *dst)
{
    snprintf(dst, sizeof(v->name), "%.*s", (int)strcspn(v->name, "@"), v->name);
}

/* The number of an image or a snapshot; 0 if the seed has failed. */
static uint64_t view_id(const struct absence_images *a, const struct absence_view *v)
{
    const struct map *map = client_map(client_of(a));
    char name[sizeof(v->name)];

    if (scene_has_failed(a->scene))
        return 0;
    view_image_name(v, name);
    const uint64_t image = map_image_by_name(map, name)->id;
    return v->is_snapshot ? map_snapshot_by_name(map, image, v->name + strlen(name) + 1)->id
                          : image;
}

static struct absence_view *image_create(struct absence_images *a, const char *name)
{
    command(a, (struct meta_command){
                   .kind = META_IMAGE_CREATE,
                   .image_create = {.name = name,
                                    .size = (uint64_t)ABSENCE_OBJECTS * CLUSTER_OBJECT,
                                    .pool = a->pool}});
    return view_add(a, name, NULL);
}

static void snapshot_on_done(struct client_snapshot *s)
{
    container_of(s, struct absence_images, snapshot)->has_snapshot_ended = true;
}

static struct absence_view *snapshot_take(struct absence_images *a,
                                          const struct absence_view *image, const char *name)
{
    struct run *r = a->scene->run;
    char full_name[sizeof(image->name)];

    snprintf(full_name, sizeof(full_name), "%.15s@%.15s", image->name, name);
    struct absence_view *v = view_add(a, full_name, image);
    v->is_snapshot = true;
    if (scene_has_failed(a->scene))
        return v;
    a->has_snapshot_ended = false;
    a->snapshot =
        (struct client_snapshot){.name = name,
                                 .images = image->name,
                                 .deadline_ns = loop_now(r->cluster.nodes[a->node].client_loop) +
                                                SNAPSHOT_LIMIT_S * NS_PER_S,
                                 .done = snapshot_on_done};
    client_snapshot_start(client_of(a), &a->snapshot);
    while (!a->has_snapshot_ended)
        scene_step(r);
    scene_step(r); /* for the client's map */
    if (a->snapshot.result != 0)
        run_fail(r, "%s was not taken: %.100s", full_name, a->snapshot.message);
    return v;
}

static void snapshot_delete(struct absence_images *a, struct absence_view *v)
{
    command(a, (struct meta_command){.kind = META_SNAPSHOT_DELETE,
                                     .snapshot_delete = {.snapshot = view_id(a, v)}});
    v->is_deleted = true;
}

/* The merge's lower layer may be the first one, and its upper layer may be the head. */
static void create_merged(struct absence_images *a)
{
    struct prng *p = &a->scene->prng;

    a->merged = image_create(a, "away.vm");
    a->merged->is_rewritten = true;
    if (prng_chance(p, 1, 2)) {
        change_some(a, a->merged, 2);
        snapshot_take(a, a->merged, "sunday");
    }
    change_some(a, a->merged, 2);
    a->doomed = snapshot_take(a, a->merged, "monday");
    change_some(a, a->merged, 2);
    if (prng_chance(p, 1, 2)) {
        snapshot_take(a, a->merged, "tuesday")->is_rewritten = true;
        change_some(a, a->merged, 4);
    }
}

/* The flatten fills the clone's head, or the layer of its snapshot. */
static void create_clone(struct absence_images *a)
{
    struct absence_view *template = image_create(a, "away.template");

    change_some(a, template, 1);
    const struct absence_view *gold = snapshot_take(a, template, "gold");
    command(a, (struct meta_command){
                   .kind = META_IMAGE_CLONE,
                   .image_clone = {.snapshot = view_id(a, gold), .name = "away.clone"}});
    a->clone = view_add(a, "away.clone", gold);
    a->clone->is_rewritten = true;
    change_some(a, a->clone, 4);
    if (prng_chance(&a->scene->prng, 1, 2)) {
        snapshot_take(a, a->clone, "first")->is_rewritten = true;
        change_some(a, a->clone, 4);
    }
}

void absence_images_create(struct absence_images *a)
{
    create_merged(a);
    create_clone(a);
}

void absence_images_start_merge(struct absence_images *a)
{
    snapshot_delete(a, a->doomed);
}

void absence_images_start_flatten(struct absence_images *a)
{
    command(a, (struct meta_command){.kind = META_IMAGE_FLATTEN,
                                     .image_flatten = {.image = view_id(a, a->clone)}});
}

/* ---- What may be lost ---- */

/* A shard that has missed a write is of no use for any block of that object. */
static void write_at_risk(struct absence_images *a, struct absence_view *v, uint32_t block)
{
    const uint8_t old_value = v->blocks[block].old_value;
    const uint32_t first = block - block % ABSENCE_OBJECT_BLOCKS;

    change(a, v, block, STORE_BLOCK, next_value(a));
    v->blocks[block].old_value = a->is_coded ? v->blocks[block].value : old_value;
    for (uint32_t i = first; a->is_coded && i < first + ABSENCE_OBJECT_BLOCKS; i++)
        v->blocks[i].may_fail = true;
}

void absence_images_write(struct absence_images *a, bool may_be_lost)
{
    struct absence_view *const images[] = {a->merged, a->clone};

    for (size_t i = 0; i < 2 * COUNT_OF(images); i++) {
        const uint32_t block = (uint32_t)prng_below(&a->scene->prng, ABSENCE_BLOCKS);
        if (may_be_lost)
            write_at_risk(a, images[i / 2], block);
        else
            change(a, images[i / 2], block, STORE_BLOCK, next_value(a));
    }
}

void absence_images_allow_damage(struct absence_images *a)
{
    for (struct absence_view *v = a->views; v < a->views + a->views_count; v++) {
        for (uint32_t i = 0; v->is_rewritten && i < ABSENCE_BLOCKS; i++)
            v->blocks[i].may_fail = true;
    }
}

void absence_images_note_warning(struct absence_images *a, const char *names)
{
    char image[sizeof(a->views->name)];

    for (struct absence_view *v = a->views; v < a->views + a->views_count; v++) {
        view_image_name(v, image);
        v->is_named = v->is_named || strstr(names, image) != NULL;
    }
}

/* A part of an EC row cannot be written while the rest of it is lost. */
static void overwrite_parts(struct absence_images *a, struct absence_view *v)
{
    for (uint32_t first = 0; first < ABSENCE_BLOCKS; first += ABSENCE_OBJECT_BLOCKS) {
        if (prng_chance(&a->scene->prng, 1, 4))
            change(a, v, first, CLUSTER_OBJECT, 0);
    }
    if (!a->is_coded)
        change_some(a, v, 4);
}

void absence_images_carry_on(struct absence_images *a)
{
    overwrite_parts(a, a->merged);
    overwrite_parts(a, a->clone);
    for (struct absence_view *v = a->views; v < a->views + a->views_count; v++) {
        if (v->is_snapshot && v->is_rewritten)
            snapshot_delete(a, v);
    }
}

/* ---- Reading ---- */

static void check_block(struct absence_images *a, struct absence_view *v, uint32_t block,
                        const char *when)
{
    const int result = request_await(a, v, block);
    const uint8_t *data = a->buffers[v - a->views][block];
    const struct absence_block *b = &v->blocks[block];

    if (result == -ENODATA && b->may_fail) {
        MARK(read_fails_after_an_absence);
        if (!v->is_named)
            run_fail(a->scene->run, "%s, %s is damaged, but no warning named it", when, v->name);
    } else if (result != 0) {
        run_fail(a->scene->run, "%s, a read of block %u of %s ends with %d", when, block, v->name,
                 result);
    } else if ((data[0] != b->value && data[0] != b->old_value) ||
               memcmp(data, data + 1, STORE_BLOCK - 1) != 0) {
        run_fail(a->scene->run, "%s, block %u of %s reads %u, not %u", when, block, v->name,
                 data[0], b->value);
    }
}

void absence_images_check(struct absence_images *a, const char *when)
{
    if (scene_has_failed(a->scene))
        return;
    memset(a->buffers, UINT8_MAX, sizeof(a->buffers));
    for (const struct absence_view *v = a->views; v < a->views + a->views_count; v++) {
        for (uint32_t i = 0; !v->is_deleted && i < ABSENCE_BLOCKS; i++)
            request_start(a, v, i, (struct client_op){.kind = CLIENT_READ, .len = STORE_BLOCK});
    }
    for (struct absence_view *v = a->views; v < a->views + a->views_count; v++) {
        for (uint32_t i = 0; !v->is_deleted && i < ABSENCE_BLOCKS && !scene_has_failed(a->scene);
             i++)
            check_block(a, v, i, when);
    }
}
