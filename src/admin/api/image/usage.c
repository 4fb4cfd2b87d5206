/*
 * Computes the space that images and snapshots use, from their layers. A layer is the data written
 * to an image between two snapshots (osd/layers/layers.c), and the OSDs count the blocks of each.
 *
 * A layer counts towards used_bytes of every image that reads through it, or has a snapshot that
 * does. If there is only one such image, the layer also counts towards its own_bytes: the space
 * that is freed with the image.
 *
 * A snapshot's own_bytes is the data written between the previous snapshot and this one.
 */

#include "admin/internal.h"

#include <errno.h>
#include <stdlib.h>

#include "admin/json.h"
#include "base/layer.h"
#include "base/pool.h"
#include "net/wire_osd.h"

enum { USAGE_MS = 2000 };

struct usage_layer {
    uint64_t id;
    uint64_t reader;  /* image */
    bool is_shared;   /* there are more */
    bool is_snapshot; /* one begins with it */
    bool has_writer;  /* claim_written() */
    uint64_t walk;    /* that met it last */
};

struct usage {
    struct admin_usage ask;
    struct admin_op *op;
    struct usage_layer *layers; /* sorted, as ask.layers */
    bool is_marked;
    uint64_t *hidden;                      /* blocks, at the places of the map's trash */
    const struct map_snapshot **snapshots; /* by image */
    uint32_t snapshots_count;
    uint64_t walk;      /* each_layer() */
    uint64_t used, own; /* blocks, add_blocks() */
    uint32_t pool;      /* bytes_of() */
    uint64_t copies;    /* … of its PGs */
};

/* ---- Asking ---- */

static int compare_ids(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

/* All layers that there are, and the first one of each tree, which has no row. */
static void usage_list_layers(struct usage *u, const struct map *m)
{
    const size_t most = (size_t)m->images_count + m->layers_count + m->snapshots_count;
    uint64_t *ids = mem_zalloc((most + 1) * sizeof(*ids));
    uint32_t count = 0, kept = 0;

    for (uint32_t i = 0; i < m->images_count; i++) {
        if (m->images[i].volume == 0 || map_image_is_deleted(&m->images[i]))
            ids[count++] = m->images[i].root;
    }
    for (uint32_t i = 0; i < m->layers_count; i++)
        ids[count++] = store_layer(m->layers[i].root, m->layers[i].id);
    for (uint32_t i = 0; i < m->snapshots_count; i++)
        ids[count++] = m->snapshots[i].root;
    qsort(ids, count, sizeof(*ids), compare_ids);
    for (uint32_t i = 0; i < count; i++) {
        if (kept == 0 || ids[kept - 1] != ids[i])
            ids[kept++] = ids[i];
    }
    u->ask.layers = ids;
    u->ask.count = kept;
    u->ask.blocks = mem_zalloc((kept + 1) * sizeof(uint64_t));
    u->layers = mem_zalloc((kept + 1) * sizeof(*u->layers));
    for (uint32_t i = 0; i < kept; i++)
        u->layers[i].id = ids[i];
}

static void usage_on_done(struct admin_usage *ask)
{
    struct admin_op *op = container_of(ask, struct usage, ask)->op;

    op->busy = false;
    loop_wake(op->admin->config.loop, &op->task);
}

bool admin_has_usage(struct admin_op *op)
{
    if (op->usage != NULL)
        return true;
    op->usage = mem_zalloc(sizeof(*op->usage));
    if (!op->query.with_usage) {
        op->usage->ask.result = -ECANCELED;
        return true;
    }
    op->usage->op = op;
    op->usage->ask.timeout_ms = USAGE_MS;
    op->usage->ask.done = usage_on_done;
    usage_list_layers(op->usage, op->admin->map);
    op->state = ADMIN_OSDS;
    op->busy = true;
    op->admin->config.image_usage(op->admin->config.arg, &op->usage->ask);
    return false;
}

void admin_usage_free(struct usage *u)
{
    if (u == NULL)
        return;
    free(u->ask.layers);
    free(u->ask.blocks);
    free(u->layers);
    free(u->hidden);
    free(u->snapshots);
    free(u);
}

/* ---- Who reads through what ---- */

/* NULL: it has come since. */
static struct usage_layer *find_layer(const struct usage *u, uint64_t id)
{
    return bsearch(&id, u->layers, u->ask.count, sizeof(*u->layers), compare_ids);
}

static int compare_by_image(const void *a, const void *b)
{
    const struct map_snapshot *x = *(const struct map_snapshot *const *)a;
    const struct map_snapshot *y = *(const struct map_snapshot *const *)b;

    return (x->image > y->image) - (x->image < y->image);
}

/* The first one of an image in u->snapshots, or where it would be. */
static uint32_t first_snapshot(const struct usage *u, uint64_t image)
{
    uint32_t low = 0, high = u->snapshots_count;

    while (low < high) {
        const uint32_t mid = low + (high - low) / 2;
        if (u->snapshots[mid]->image < image)
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

/* Every layer that the image or one of its snapshots reads through, once. False: some have come
 * since. */
static bool each_layer(struct usage *u, const struct map *m, const struct map_image *i,
                       void (*each)(struct usage *u, struct usage_layer *l, uint64_t image))
{
    uint64_t layer = store_layer(i->root, i->head);
    uint32_t next = first_snapshot(u, i->id);

    u->walk++;
    for (;;) {
        for (; layer != 0; layer = map_layer_below(m, layer)) {
            struct usage_layer *l = find_layer(u, layer);
            if (l == NULL)
                return false;
            if (l->walk == u->walk)
                break; /* and all below it */
            l->walk = u->walk;
            each(u, l, i->id);
        }
        if (next == u->snapshots_count || u->snapshots[next]->image != i->id)
            return true;
        layer = store_layer(u->snapshots[next]->root, u->snapshots[next]->layer);
        next++;
    }
}

static void mark_reader(struct usage *u, struct usage_layer *l, uint64_t image)
{
    (void)u;
    l->is_shared = l->reader != 0;
    l->reader = image;
}

static void usage_mark(struct usage *u, const struct map *m)
{
    u->is_marked = true;
    u->snapshots = mem_zalloc(((size_t)m->snapshots_count + 1) * sizeof(struct map_snapshot *));
    u->snapshots_count = m->snapshots_count;
    for (uint32_t i = 0; i < m->snapshots_count; i++) {
        const struct map_snapshot *t = &m->snapshots[i];
        struct usage_layer *l = find_layer(u, store_layer(t->root, t->layer));
        u->snapshots[i] = t;
        if (l != NULL)
            l->is_snapshot = true;
    }
    qsort(u->snapshots, u->snapshots_count, sizeof(struct map_snapshot *), compare_by_image);
    for (uint32_t i = 0; i < m->images_count; i++) {
        if (m->images[i].volume == 0)
            each_layer(u, m, &m->images[i], mark_reader);
    }
}

/* ---- Bytes ---- */

/* An OSD that is down does not say what it has. So it is counted how many copies the others have. */
static json_t *bytes_of(struct usage *u, const struct map *m, uint32_t pool, uint64_t blocks)
{
    const struct map_pool *p = map_pool(m, pool);

    if (u->pool != pool && p != NULL) {
        u->pool = pool;
        u->copies = 0;
        for (uint32_t i = 0; i < p->pg_count; i++) {
            const struct map_pg *pg = map_pg(m, (uint64_t)pool << 32 | i);
            for (uint32_t k = 0; pg != NULL && k < pg->set_count; k++) {
                const struct map_osd *o = map_osd(m, pg->set[k]);
                u->copies += o != NULL && o->up;
            }
        }
    }
    if (p == NULL || u->copies == 0)
        return json_null();
    /* Exact if every PG has as many copies. */
    const uint64_t whole = blocks / u->copies, rest = blocks % u->copies;
    const uint64_t stored = whole * p->pg_count + rest * p->pg_count / u->copies;
    const uint64_t bytes = stored * map_pool_parts(p) * WIRE_BLOCK;
    return json_integer((json_int_t)bytes);
}

static void add_blocks(struct usage *u, struct usage_layer *l, uint64_t image)
{
    const uint64_t blocks = u->ask.blocks[l - u->layers];

    (void)image;
    u->used += blocks;
    if (!l->is_shared)
        u->own += blocks;
}

static bool usage_is_known(struct usage *u, const struct map *m)
{
    if (u->ask.result == 0 && !u->is_marked)
        usage_mark(u, m);
    return u->ask.result == 0;
}

void admin_put_image_usage(const struct admin_op *op, const struct map_image *i, json_t *object)
{
    const struct map *m = op->admin->map;
    struct usage *u = op->usage;

    u->used = u->own = 0;
    const bool is_known = usage_is_known(u, m) && each_layer(u, m, i, add_blocks);
    json_object_set_new(object, "used_bytes",
                        is_known ? bytes_of(u, m, i->pool, u->used) : json_null());
    json_object_set_new(object, "own_bytes",
                        is_known ? bytes_of(u, m, i->pool, u->own) : json_null());
}

/* Layers below that no snapshot has are what a deleted one has left. */
void admin_put_snapshot_usage(const struct admin_op *op, const struct map_snapshot *t,
                              json_t *object)
{
    const struct map *m = op->admin->map;
    const struct map_image *i = map_image(m, t->image);
    struct usage *u = op->usage;
    const struct usage_layer *l = NULL;
    uint64_t layer = store_layer(t->root, t->layer), blocks = 0;
    bool is_known = i != NULL && usage_is_known(u, m);

    for (; is_known && layer != 0; layer = map_layer_below(m, layer)) {
        const bool is_first = l == NULL;
        l = find_layer(u, layer);
        if (l == NULL || (l->is_snapshot && !is_first))
            break;
        blocks += u->ask.blocks[l - u->layers];
    }
    is_known = is_known && l != NULL;
    json_object_set_new(object, "own_bytes",
                        is_known ? bytes_of(u, m, i->pool, blocks) : json_null());
}

/* ---- Hidden parents ---- */

/* Marks the layers that the image has written, from `top` down, and returns their blocks. Those of the
 * image that it was cloned from have lower numbers than itself. */
static uint64_t claim_written(struct usage *u, const struct map *m, const struct map_image *i,
                              uint32_t top)
{
    uint64_t blocks = 0;

    for (uint64_t at = store_layer(i->root, top); at != 0; at = map_layer_below(m, at)) {
        struct usage_layer *l = find_layer(u, at);
        const uint32_t number = store_layer_number(at);
        if (l == NULL || l->has_writer || (i->root != i->id && number != top && number < i->id))
            break;
        l->has_writer = true;
        blocks += u->ask.blocks[l - u->layers];
    }
    return blocks;
}

static void add_if_hidden(struct usage *u, const struct map *m, uint64_t image, uint64_t blocks)
{
    const struct map_trashed *t = map_hidden(m, image);

    if (t != NULL)
        u->hidden[t - m->trash] += blocks;
}

/* What no remaining image or snapshot has written counts for the root of its tree. */
static void count_hidden(struct usage *u, const struct map *m)
{
    u->hidden = mem_zalloc(m->trash_count * sizeof(*u->hidden));
    for (uint32_t n = 0; n < m->snapshots_count; n++) {
        const struct map_snapshot *t = &m->snapshots[n];
        add_if_hidden(u, m, t->image, claim_written(u, m, map_image(m, t->image), t->layer));
    }
    for (uint32_t n = 0; n < m->images_count; n++)
        claim_written(u, m, &m->images[n], m->images[n].head);
    for (uint32_t n = 0; n < u->ask.count; n++) {
        if (!u->layers[n].has_writer)
            add_if_hidden(u, m, store_layer_root(u->layers[n].id), u->ask.blocks[n]);
    }
}

void admin_put_hidden_usage(const struct admin_op *op, const struct map_image *i, json_t *object)
{
    const struct map *m = op->admin->map;
    struct usage *u = op->usage;

    if (u->hidden == NULL) {
        usage_mark(u, m);
        count_hidden(u, m);
    }
    const uint64_t blocks = u->hidden[map_hidden(m, i->id) - m->trash];
    json_object_set_new(object, "snapshots",
                        json_integer(first_snapshot(u, i->id + 1) - first_snapshot(u, i->id)));
    json_object_set_new(object, "used_bytes",
                        u->ask.result == 0 ? bytes_of(u, m, i->pool, blocks) : json_null());
}
