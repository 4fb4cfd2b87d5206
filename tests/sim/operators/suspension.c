#include "tests/sim/operators/suspension.h"

#include <string.h>

#include "base/mark.h"
#include "tests/sim/checks/checks.h"
#include "tests/sim/operators/scene.h"
#include "volume/fs/fs.h"
#include "volume/volume.h"

/* A register is the first block of an object. Only the first group has data before the pause. */
enum {
    READ_FIRST = 0,
    EXTENTS_FIRST = 16,
    ZEROS_FIRST = 24,
    SWEPT_FIRST = 32, /* these are zeroed by one operation, which asks for holes */
    BLOCKS = 48,
    ATTRIBUTE = BLOCKS, /* the last register */
    OBJECTS = 96,
    ACCESSES_MAX = 256,
    PAUSE_MS_MIN = 6000, /* the others take over within that time */
    PAUSE_MS_SPREAD = 4000,
    LEASES_END_S = 4,
    VOLUME_CLIENT = 1000, /* the other clients of the volume have lower numbers */
};

#define IMAGE_NAME "suspension"

struct access {
    struct suspension *suspension;
    uint32_t first, count; /* registers */
    bool is_write;
    uint64_t value, call_ns;
    struct client_op op;
    struct volume_call call;
    uint8_t request[256], buf[STORE_BLOCK];
};

struct suspension {
    struct scene scene;
    struct cluster_node *paused, *other;
    uint32_t volume; /* 0: there is none */
    uint64_t value_last;
    struct history registers[ATTRIBUTE + 1];
    struct client_pen_take take;
    uint32_t busy, accesses_count;
    struct access accesses[ACCESSES_MAX];
};

/* ---- Single accesses ---- */

static struct access *access_begin(struct suspension *s, uint32_t first, uint32_t count)
{
    check(s->accesses_count < ACCESSES_MAX);
    struct access *a = &s->accesses[s->accesses_count++];

    a->suspension = s;
    a->first = first;
    a->count = count;
    a->call_ns = sim_now(s->scene.run->sim);
    s->busy++;
    return a;
}

/* `is_telling`: it has changed its registers, or has seen their value. */
static void access_end(struct access *a, int result, bool is_telling)
{
    struct suspension *s = a->suspension;
    const struct history_op op = {.write = a->is_write,
                                  .value = a->value,
                                  .call_ns = a->call_ns,
                                  .answer_ns = sim_now(s->scene.run->sim)};

    s->busy--;
    if (result != 0)
        run_fail(s->scene.run, "register %u of a suspension: error %d", a->first, result);
    for (uint32_t i = 0; result == 0 && is_telling && i < a->count; i++)
        history_add(&s->registers[a->first + i], &op);
}

static void block_on_done(struct client_op *op)
{
    struct access *a = container_of(op, struct access, op);
    const bool is_done = op->result == 0;

    if (is_done && op->kind == CLIENT_READ && !history_parse(a->buf, STORE_BLOCK, &a->value))
        run_fail(a->suspension->scene.run, "register %u of a suspension is a mixture", a->first);
    access_end(a, op->result,
               is_done &&
                   (op->kind != CLIENT_EXTENTS || !client_extents_next(op, op->offset).has_data));
}

static void block_start(struct access *a, struct cluster_node *n, struct client_handle *h,
                        enum client_op_kind kind, uint64_t len)
{
    a->is_write = kind == CLIENT_WRITE || kind == CLIENT_ZERO;
    a->value = kind == CLIENT_WRITE ? ++a->suspension->value_last : 0;
    for (uint32_t at = 0; at < STORE_BLOCK; at += 8)
        put_u64(a->buf + at, a->value);
    a->op = (struct client_op){.kind = kind,
                               .handle = h,
                               .offset = (uint64_t)a->first * CLUSTER_OBJECT,
                               .len = len,
                               .buf = kind == CLIENT_ZERO ? NULL : a->buf,
                               .done = block_on_done};
    client_op_start(n->client, &a->op);
}

static void blocks_start(struct suspension *s, struct cluster_node *n, struct client_handle *h,
                         enum client_op_kind kind, uint32_t first, uint32_t end)
{
    for (uint32_t i = first; i < end; i++)
        block_start(access_begin(s, i, 1), n, h, kind, STORE_BLOCK);
}

static void attribute_on_done(struct volume_call *call)
{
    struct access *a = container_of(call, struct access, call);
    struct fs_reply reply = {.status = 0};
    int result = call->result;

    if (result == 0)
        result = fs_reply_decode((struct slice){a->buf, call->reply_len}, &reply);
    a->value = (uint64_t)reply.attr.atime_ns;
    access_end(a, result != 0 ? result : reply.status, true);
}

static void attribute_start(struct suspension *s, struct cluster_node *n, bool is_write)
{
    if (s->volume == 0)
        return;
    struct access *a = access_begin(s, ATTRIBUTE, 1);
    struct fs_request q = {.op = is_write ? FS_SETATTR : FS_GETATTR, .file = FS_ROOT};

    a->is_write = is_write;
    if (is_write) {
        q.set_mask = FS_SET_ATIME;
        q.set.atime_ns = (int64_t)++s->value_last;
    }
    a->call = (struct volume_call){
        .volume = s->volume,
        .request = {a->request, fs_request_encode(&q, a->request, sizeof(a->request))},
        .changes = is_write,
        .client = is_write ? VOLUME_CLIENT : 0,
        .id = is_write ? s->value_last : 0,
        .reply = a->buf,
        .reply_size = sizeof(a->buf),
        .deadline_ns = loop_now(n->client_loop) + SCENE_LIMIT_S * NS_PER_S,
        .done = attribute_on_done,
    };
    check(a->call.request.len > 0);
    volume_call_start(n->volumes, &a->call);
}

static void pen_on_taken(struct client_pen_take *t)
{
    struct suspension *s = container_of(t, struct suspension, take);

    s->busy--;
    if (t->result != 0)
        run_fail(s->scene.run, "the write lease of a suspension is refused: %d", t->result);
}

static void pen_start(struct suspension *s, struct cluster_node *n, struct client_handle *h)
{
    s->take = (struct client_pen_take){.handle = h, .has_come = true, .done = pen_on_taken};
    s->busy++;
    client_pen_take(n->client, &s->take);
}

/* ---- Waiting ---- */

static bool is_idle(void *suspension)
{
    return ((const struct suspension *)suspension)->busy == 0;
}

/* Returns at the moment of the last answer. False: the seed has failed. */
static bool await_answers(struct suspension *s)
{
    struct run *r = s->scene.run;

    if (!sim_run_until_true(r->sim, is_idle, s, sim_now(r->sim) + SCENE_LIMIT_S * NS_PER_S))
        run_fail(r, "%u operations of a suspension hang", s->busy);
    return !scene_has_failed(&s->scene);
}

static bool nodes_know_image(struct run *r)
{
    for (const struct cluster_node *n = r->cluster.nodes; n < r->cluster.nodes + CLUSTER_NODES;
         n++) {
        const struct map *map = n->running && !n->stopped ? client_map(n->client) : NULL;
        if (map != NULL && map_image_by_name(map, IMAGE_NAME) == NULL)
            return false;
    }
    return scene_is_whole(r);
}

/* ---- The scene ---- */

/* The owner of the volume is paused, if there is one. */
static void choose_nodes(struct suspension *s)
{
    struct run *r = s->scene.run;
    const struct map *map = cluster_newest_map(&r->cluster);
    const struct map_volume *home = r->files != NULL ? map_volume_by_name(map, "home") : NULL;
    uint32_t index = (uint32_t)prng_below(&s->scene.prng, CLUSTER_FOUNDERS);

    for (uint32_t i = 0; home != NULL && i < CLUSTER_FOUNDERS; i++) {
        if (r->cluster.nodes[i].id == home->owner)
            index = i;
    }
    s->volume = home != NULL ? home->id : 0;
    s->paused = &r->cluster.nodes[index];
    s->other = &r->cluster.nodes[(index + 1) % CLUSTER_FOUNDERS];
}

static struct client_handle *image_open(struct cluster_node *n)
{
    struct client_handle *h = NULL;

    check(client_image_open(n->client, IMAGE_NAME, &h) == 0);
    return h;
}

/* Leaves the node with every lease that it can have. */
static bool prepare(struct suspension *s, struct client_handle *writer, bool has_pens)
{
    if (has_pens)
        pen_start(s, s->paused, writer);
    if (!await_answers(s))
        return false;
    blocks_start(s, s->paused, writer, CLIENT_WRITE, READ_FIRST, EXTENTS_FIRST);
    attribute_start(s, s->paused, true);
    if (!await_answers(s))
        return false;
    blocks_start(s, s->paused, writer, CLIENT_READ, READ_FIRST, EXTENTS_FIRST);
    attribute_start(s, s->paused, false);
    return await_answers(s);
}

/* Returns just before the node resumes. Where the others cannot take over, their writes go on then. */
static void overwrite_during_pause(struct suspension *s, struct client_handle *successor,
                                   bool has_pens)
{
    struct run *r = s->scene.run;
    const uint32_t host = (uint32_t)(s->paused - r->cluster.nodes) + 1;
    const uint64_t ms = PAUSE_MS_MIN + prng_below(&s->scene.prng, PAUSE_MS_SPREAD);
    const uint64_t last_ns = sim_now(r->sim) + ms * NS_PER_MS - 1;

    run_note(r, "pause of node with its clock, ms", host, ms);
    r->suspended = s->paused;
    sim_host_suspend(s->paused->host, ms * NS_PER_MS);
    for (uint32_t other = 1; other <= CLUSTER_NODES; other++) {
        sim_net_cut(r->sim, host, other, true);
        sim_net_cut(r->sim, other, host, true);
    }
    if (has_pens)
        pen_start(s, s->other, successor);
    if (sim_run_until_true(r->sim, is_idle, s, last_ns)) {
        blocks_start(s, s->other, successor, CLIENT_WRITE, READ_FIRST, BLOCKS);
        attribute_start(s, s->other, true);
    }
    run_until(r, last_ns);
    run_note(r, "the node resumes; operations of the others that are left", s->busy, 0);
    sim_net_heal_all(r->sim);
}

static void look_after_pause(struct suspension *s, struct client_handle *reader, bool has_pens)
{
    blocks_start(s, s->paused, reader, CLIENT_READ, READ_FIRST, EXTENTS_FIRST);
    blocks_start(s, s->paused, reader, CLIENT_EXTENTS, EXTENTS_FIRST, ZEROS_FIRST);
    attribute_start(s, s->paused, false);
    if (has_pens) /* the reader may not write */
        return;
    blocks_start(s, s->paused, reader, CLIENT_ZERO, ZEROS_FIRST, SWEPT_FIRST);
    block_start(access_begin(s, SWEPT_FIRST, BLOCKS - SWEPT_FIRST), s->paused, reader, CLIENT_ZERO,
                (uint64_t)(OBJECTS - SWEPT_FIRST) * CLUSTER_OBJECT);
}

static void registers_check(struct suspension *s)
{
    uint64_t a, b;

    for (uint32_t i = 0; i < COUNT_OF(s->registers); i++) {
        const char *why = history_check(&s->registers[i], &a, &b);
        if (why != NULL)
            run_fail(s->scene.run, "register %u of a suspension: %s (%llu, %llu)", i, why,
                     (unsigned long long)a, (unsigned long long)b);
    }
}

/* The handles go with their clients. */
static void play(struct suspension *s)
{
    const bool has_pens = prng_chance(&s->scene.prng, 1, 2);
    struct client_handle *writer = image_open(s->paused);

    if (!prepare(s, writer, has_pens))
        return;
    struct client_handle *reader = image_open(s->paused), *successor = image_open(s->other);
    overwrite_during_pause(s, successor, has_pens);
    look_after_pause(s, reader, has_pens);
    if (!await_answers(s))
        return;
    blocks_start(s, s->other, successor, CLIENT_READ, READ_FIRST, BLOCKS);
    if (await_answers(s))
        registers_check(s);
}

void suspension_run(struct run *r)
{
    static struct suspension s; /* an operation that hangs outlives the scene */
    const struct meta_command create = {.kind = META_IMAGE_CREATE,
                                        .image_create = {.name = IMAGE_NAME,
                                                         .size = (uint64_t)OBJECTS * CLUSTER_OBJECT,
                                                         .pool = r->pool}};
    struct meta_result result;

    memset(&s, 0, sizeof(s));
    scene_init(&s.scene, r, 0x73757370656e64ULL, 0);
    const bool is_drawn = prng_chance(&s.scene.prng, 1, 2) && scene_is_ordinary(r);
    if (run_knob(r, KNOB_SUSPENSION, is_drawn) == 0 ||
        !scene_await(&s.scene, scene_is_whole, "a whole cluster"))
        return;
    if (!cluster_command(&r->cluster, 0, &create, &result))
        run_fail(r, "the image of a suspension was not created: %.100s", result.message);
    if (!scene_await(&s.scene, nodes_know_image, "the image of a suspension"))
        return;
    for (uint32_t i = 0; i < COUNT_OF(s.registers); i++)
        history_init(&s.registers[i]);
    choose_nodes(&s);
    play(&s);
    for (uint32_t i = 0; i < COUNT_OF(s.registers); i++)
        history_deinit(&s.registers[i]);
    run_until(r, sim_now(r->sim) + LEASES_END_S * NS_PER_S);
    r->suspended = NULL;
    if (scene_await(&s.scene, scene_is_whole, "a whole cluster after a suspension"))
        MARK_IF(r->files != NULL, cluster_with_a_volume_returns_from_a_suspension);
}
