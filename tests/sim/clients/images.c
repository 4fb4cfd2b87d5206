#include "tests/sim/clients/images.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/pool.h"
#include "tests/sim/checks/checks.h"

enum {
    IMAGES = 2, /* at once */
    OPS = 6,
    BLOCK = 4096,
    LEN_MAX = 16 * BLOCK,
    IMAGE_BYTES = 4 << 20,
    CALL_LIMIT_S = 100,
};

/*
 *   NONE --asked to make it--> MAKING --answered--> WRITING --asked to delete it--> DELETING --+
 *    ^                            |                                                           |
 *    +-- a late deletion took it -+            answered, and its operations have ended        |
 *    +----------------------------------------------------------------------------------------+
 */
enum image_state { IMAGE_NONE, IMAGE_MAKING, IMAGE_WRITING, IMAGE_DELETING };

struct image;

struct image_op {
    struct image *image;
    struct client_op op;
    uint8_t *buf;
};

struct image {
    struct images *images;
    char name[16];
    enum image_state state;
    uint32_t node, busy;
    struct meta_call call;
    bool calling;
    uint64_t id;  /* 0: whether it was made is unknown */
    bool is_late; /* a deletion by name whose asker is gone comes when it pleases */
    uint64_t next_ns;
    struct client_handle *handle;
    struct image_op ops[OPS];
};

struct images {
    struct run *run;
    struct prng prng;
    bool stopping;
    struct image all[IMAGES];
};

static void image_on_call(struct meta_call *c)
{
    container_of(c, struct image, call)->calling = false;
}

static void image_ask(struct image *m, struct cluster_node *n, enum meta_kind kind)
{
    struct meta_command command = {
        .kind = META_IMAGE_CREATE,
        .image_create = {.name = m->name, .size = IMAGE_BYTES, .pool = m->images->run->pool}};

    if (kind == META_IMAGE_DELETE)
        command = (struct meta_command){
            .kind = META_IMAGE_DELETE,
            .image_delete = {.name = m->name, .image = client_handle_id(m->handle)}};
    m->calling = true;
    m->call = (struct meta_call){
        .loop = n->control_loop,
        .command = command,
        .deadline_ns = loop_now(n->control_loop) + CALL_LIMIT_S * NS_PER_S,
        .done = image_on_call,
    };
    meta_access(n->meta)->submit(meta_access(n->meta), &m->call);
}

/* ---- Operations ---- */

/* Each block says whose it is. */
static void op_check_bytes(const struct image_op *o)
{
    uint64_t id = client_handle_id(o->image->handle);

    for (uint64_t at = 0; at < o->op.len; at += 8) {
        uint64_t found = get_u64(o->buf + at);
        if (found == 0 || found == id)
            continue;
        run_fail(o->image->images->run, "image %llu holds %llu, which is another one's",
                 (unsigned long long)id, (unsigned long long)found);
        return;
    }
}

static void op_on_done(struct client_op *op)
{
    struct image_op *o = container_of(op, struct image_op, op);
    struct image *m = o->image;

    m->busy--;
    if (op->result < 0 && op->result != -ENOENT)
        checks_see_error(m->images->run, op->result, op, "an image that comes and goes");
    if (op->kind == CLIENT_READ && op->result == 0)
        op_check_bytes(o);
    if (op->result == -ENOENT && m->state == IMAGE_WRITING && !m->is_late &&
        client_handle_id(m->handle) == m->id)
        run_fail(m->images->run, "image %llu is not there, and nobody has deleted it",
                 (unsigned long long)m->id);
}

static void op_start(struct image_op *o, struct client *client)
{
    static const enum client_op_kind kinds[] = {CLIENT_WRITE, CLIENT_WRITE, CLIENT_ZERO,
                                                CLIENT_READ};
    struct prng *p = &o->image->images->prng;
    uint64_t id = client_handle_id(o->image->handle);

    o->op = (struct client_op){
        .kind = kinds[prng_below(p, COUNT_OF(kinds))],
        .handle = o->image->handle,
        .offset = prng_below(p, (IMAGE_BYTES - LEN_MAX) / BLOCK) * BLOCK,
        .len = BLOCK * (1 + prng_below(p, LEN_MAX / BLOCK)),
        .buf = o->buf,
        .done = op_on_done,
    };
    for (uint64_t at = 0; at < LEN_MAX; at += 8)
        put_u64(o->buf + at, id);
    o->image->busy++;
    client_op_start(client, &o->op);
}

/* ---- Time ---- */

static void image_begin(struct image *m)
{
    struct images *ms = m->images;
    uint32_t node = (uint32_t)prng_below(&ms->prng, CLUSTER_FOUNDERS);
    struct cluster_node *n = &ms->run->cluster.nodes[node];

    if (ms->stopping || !n->running || n->stopped)
        return;
    m->node = node;
    m->state = IMAGE_MAKING;
    image_ask(m, n, META_IMAGE_CREATE);
}

/* It was there already, and a late deletion took it; or the new one, if it only says the name. Then
 * the map that tells of it never comes, only one from which it is gone again. */
static bool image_is_gone(const struct image *m, struct cluster_node *n)
{
    const struct map *map = client_map(n->client);

    return map != NULL && map->revision >= m->call.result.revision &&
           map_image_by_name(map, m->name) == NULL;
}

static void image_write(struct image *m, struct cluster_node *n, uint64_t now)
{
    struct prng *p = &m->images->prng;

    m->id = m->call.result.code == 0 ? m->call.result.id : 0;
    if (client_image_open(n->client, m->name, &m->handle) != 0) {
        if (!image_is_gone(m, n))
            return;
        if (m->id != 0 && !m->is_late)
            run_fail(m->images->run, "image %llu is gone, and nobody has deleted it",
                     (unsigned long long)m->id);
        m->state = IMAGE_NONE;
        return;
    }
    m->state = IMAGE_WRITING;
    m->next_ns = now + prng_below(p, prng_chance(p, 1, 2) ? 5 : 2000) * NS_PER_MS;
    for (uint32_t i = 0; i < OPS; i++)
        op_start(&m->ops[i], n->client);
}

static void image_end(struct image *m, uint64_t now)
{
    client_handle_close(m->handle);
    m->handle = NULL;
    m->state = IMAGE_NONE;
    m->images->run->result->images += m->call.result.code == 0;
    m->next_ns = now + prng_below(&m->images->prng, 1500) * NS_PER_MS;
}

static void image_step(struct image *m, uint64_t now)
{
    struct cluster_node *n = &m->images->run->cluster.nodes[m->node];

    if (m->calling || (now < m->next_ns && !m->images->stopping))
        return;
    if (m->state == IMAGE_NONE) {
        image_begin(m);
    } else if (!n->running || n->stopped) {
        return; /* images_lost() is about to be called */
    } else if (m->state == IMAGE_MAKING) {
        image_write(m, n, now);
    } else if (m->state == IMAGE_WRITING) {
        m->state = IMAGE_DELETING;
        image_ask(m, n, META_IMAGE_DELETE);
    } else if (m->busy == 0) {
        image_end(m, now);
    }
}

void images_step(struct images *ms)
{
    for (uint32_t i = 0; ms != NULL && i < IMAGES; i++)
        image_step(&ms->all[i], sim_now(ms->run->sim));
}

/* Whatever was asked there may have been done: the next one of that name begins with what is. */
void images_lost(struct images *ms, uint32_t node)
{
    for (uint32_t i = 0; ms != NULL && i < IMAGES; i++) {
        struct image *m = &ms->all[i];
        if (m->state == IMAGE_NONE || m->node != node)
            continue;
        m->is_late = m->is_late || (m->calling && m->call.command.kind == META_IMAGE_DELETE &&
                                    m->call.command.image_delete.image == 0);
        m->state = IMAGE_NONE;
        m->calling = false;
        m->busy = 0;
        m->handle = NULL;
    }
}

void images_stop(struct images *ms)
{
    if (ms != NULL)
        ms->stopping = true;
}

bool images_idle(const struct images *ms)
{
    for (uint32_t i = 0; ms != NULL && i < IMAGES; i++) {
        if (ms->all[i].state != IMAGE_NONE)
            return false;
    }
    return true;
}

/* ---- All of them ---- */

struct images *images_create(struct run *r)
{
    struct images *ms = mem_zalloc(sizeof(*ms));

    ms->run = r;
    prng_init(&ms->prng, mix64(r->result->seed ^ 0x696d61676573ull));
    for (uint32_t i = 0; i < IMAGES; i++) {
        struct image *m = &ms->all[i];
        m->images = ms;
        snprintf(m->name, sizeof(m->name), "passing.%u", i);
        for (uint32_t k = 0; k < OPS; k++) {
            m->ops[k].image = m;
            m->ops[k].buf = mem_alloc_aligned(LEN_MAX, BLOCK);
        }
    }
    return ms;
}

void images_free(struct images *ms)
{
    if (ms == NULL)
        return;
    for (uint32_t i = 0; i < IMAGES; i++) {
        for (uint32_t k = 0; k < OPS; k++)
            free(ms->all[i].ops[k].buf);
    }
    free(ms);
}
