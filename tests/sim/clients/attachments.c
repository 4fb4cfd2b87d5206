#include "tests/sim/clients/attachments.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mark.h"
#include "base/pool.h"
#include "client/internal.h"
#include "tests/sim/checks/checks.h"

#define IMAGE "attached"

enum { HOSTS = 2, OPERATOR = HOSTS, ACTORS, BLOCK = 4096, CALL_LIMIT_S = 10 };

/* The operator's, in this order, then again from JOIN. */
enum stage { CREATE, ATTACH, JOIN, DETACH, DRAIN, READ, READ_AGAIN };

struct actor {
    struct attachments *all;
    uint32_t index, node;
    bool is_busy;
    uint64_t next_ns;
    uint64_t sent, acknowledged; /* the values of a host's writes count up */
    struct client_handle *handle;
    struct client_look look;
    struct client_pen_take take;
    struct client_op op;
    uint8_t *buf;
};

struct attachments {
    struct run *run;
    struct prng prng;
    enum stage stage;
    bool is_stopping;
    uint32_t victim; /* the host that is detached next, or was last */
    bool takes_over; /* by an exclusive attach of the other host */
    uint64_t commands;
    uint64_t found; /* in the victim's block after the drain */
    struct meta_call call;
    struct client_fence drain;
    struct actor actors[ACTORS];
};

static struct cluster_node *node_of(const struct actor *a)
{
    return &a->all->run->cluster.nodes[a->node];
}

static uint64_t deadline_of(const struct actor *a)
{
    return loop_now(node_of(a)->client_loop) + CALL_LIMIT_S * NS_PER_S;
}

static struct map_host host_of(uint32_t index)
{
    return (struct map_host){.ip = {0xfd, [15] = (uint8_t)(1 + index)}};
}

static void rest(struct actor *a, uint64_t ms_max)
{
    a->is_busy = false;
    a->next_ns = sim_now(a->all->run->sim) + prng_below(&a->all->prng, ms_max) * NS_PER_MS;
}

static void disconnect(struct actor *a)
{
    if (a->handle != NULL)
        client_handle_close(a->handle);
    a->handle = NULL;
    a->node = (uint32_t)prng_below(&a->all->prng, CLUSTER_FOUNDERS);
}

static void on_looked(struct client_look *look)
{
    struct actor *a = container_of(look, struct actor, look);
    const struct map_host host = host_of(a->index);

    rest(a, a->index == OPERATOR ? 1 : 1500);
    if (client_look_was_answered(look) &&
        client_image_open(node_of(a)->client, IMAGE, &a->handle) == 0)
        client_handle_set_host(a->handle, &host);
    else
        disconnect(a);
}

static void io_start(struct actor *a, enum client_op_kind kind, uint32_t host,
                     void (*done)(struct client_op *op))
{
    a->op = (struct client_op){.kind = kind,
                               .handle = a->handle,
                               .offset = (uint64_t)host * CLUSTER_OBJECT,
                               .len = BLOCK,
                               .buf = a->buf,
                               .done = done};
    client_op_start(node_of(a)->client, &a->op);
}

/* ---- Hosts ---- */

static const struct map_attachment *attachment_of(const struct client_handle *h)
{
    return map_attachment(h->client->map, h->id, h->attachment);
}

static void on_taken(struct client_pen_take *take)
{
    struct actor *a = container_of(take, struct actor, take);
    const struct map_attachment *own = attachment_of(a->handle);

    rest(a, 1);
    if (take->result == 0)
        return;
    if (own != NULL && own->pen_epoch <= a->handle->epoch)
        run_fail(a->all->run, "an attached host is refused the pen: %d", take->result);
    disconnect(a);
}

static void on_written(struct client_op *op)
{
    struct actor *a = container_of(op, struct actor, op);
    const struct client_handle *h = a->handle;
    const struct map_image *row = map_image(h->client->map, h->id);

    rest(a, 300);
    if (op->result == 0) {
        a->acknowledged = a->sent;
    } else if (op->result == -EREMCHG || op->result == -EPERM) {
        if (attachment_of(h) != NULL && row->pen == 0 && row->epoch == h->epoch + 1)
            run_fail(a->all->run, "a writer is cut off by the detach of another host");
        disconnect(a);
    } else {
        checks_see_error(a->all->run, op->result, op, "an attached host");
    }
}

static void host_step(struct actor *a)
{
    if (a->handle->has_pen) {
        put_u64(a->buf, ++a->sent);
        io_start(a, CLIENT_WRITE, a->index, on_written);
    } else {
        a->take = (struct client_pen_take){.handle = a->handle, .has_come = true, .done = on_taken};
        client_pen_take(node_of(a)->client, &a->take);
    }
}

/* ---- The operator ---- */

static void on_answer(struct meta_call *call)
{
    struct attachments *s = container_of(call, struct attachments, call);

    rest(&s->actors[OPERATOR], s->stage == JOIN ? 3000 : 1);
    disconnect(&s->actors[OPERATOR]);
    if (call->result.code == -ETIMEDOUT) /* it is repeated under the same id */
        return;
    if (call->result.code != 0)
        run_fail(s->run, "an attachment is not changed: %.100s", call->result.message);
    if (s->stage == JOIN) {
        s->victim = (uint32_t)prng_below(&s->prng, HOSTS);
        s->takes_over = prng_chance(&s->prng, 1, 3);
    }
    s->commands++;
    s->stage++;
}

static struct meta_command command_of_stage(const struct attachments *s)
{
    const bool is_exclusive = s->stage == ATTACH || (s->stage == DETACH && s->takes_over);
    const struct map_host host = host_of(is_exclusive ? 1 - s->victim : s->victim);
    struct loop_addr addr = {0};

    if (s->stage == CREATE)
        return (struct meta_command){.kind = META_IMAGE_CREATE,
                                     .image_create = {.name = IMAGE,
                                                      .size = (uint64_t)HOSTS * CLUSTER_OBJECT,
                                                      .pool = s->run->pool}};
    memcpy(addr.ip, host.ip, sizeof(host.ip));
    if (!is_exclusive && s->stage != JOIN)
        return (struct meta_command){.kind = META_IMAGE_DETACH,
                                     .image_detach = {.name = IMAGE, .host_addr = addr}};
    return (struct meta_command){
        .kind = META_IMAGE_ATTACH,
        .image_attach = {.name = IMAGE,
                         .host_addr = addr,
                         .others = is_exclusive ? META_OTHERS_DETACH : META_OTHERS_KEEP}};
}

static void command_start(struct actor *a)
{
    struct attachments *s = a->all;
    struct meta_access *meta = meta_access(node_of(a)->meta);

    s->call = (struct meta_call){.loop = node_of(a)->client_loop,
                                 .command = command_of_stage(s),
                                 .deadline_ns = deadline_of(a),
                                 .done = on_answer};
    memcpy(s->call.command.request_id, IMAGE, sizeof(IMAGE));
    put_u64(s->call.command.request_id + 8, s->commands);
    meta->submit(meta, &s->call);
}

static void on_drained(struct client_fence *f)
{
    struct attachments *s = container_of(f, struct attachments, drain);

    rest(&s->actors[OPERATOR], 1);
    if (f->result == 0)
        s->stage = READ;
}

static void on_read(struct client_op *op)
{
    struct actor *a = container_of(op, struct actor, op);
    struct attachments *s = a->all;
    const uint64_t found = get_u64(a->buf);

    rest(a, s->stage == READ ? 3000 : 1);
    if (op->result != 0) {
        checks_see_error(s->run, op->result, op, "the block of a detached host");
        return;
    }
    if (s->stage == READ_AGAIN && found != s->found)
        run_fail(s->run, "host %u has written after its detach", s->victim);
    if (found < s->actors[s->victim].acknowledged)
        run_fail(s->run, "an acknowledged write of detached host %u is missing", s->victim);
    MARK_IF(s->stage == READ_AGAIN && found != 0, detached_host_stays_fenced);
    s->found = found;
    s->stage = s->stage == READ ? READ_AGAIN : JOIN;
}

/* ---- The run ---- */

static void actor_start(struct actor *a)
{
    struct attachments *s = a->all;

    a->is_busy = true;
    if (a->index == OPERATOR && s->stage < DRAIN) {
        command_start(a);
    } else if (a->handle == NULL) {
        a->look = (struct client_look){.done = on_looked};
        client_look_start(node_of(a)->client, &a->look, deadline_of(a));
    } else if (a->index != OPERATOR) {
        host_step(a);
    } else if (s->stage == DRAIN) {
        s->drain = (struct client_fence){.image = a->handle->id,
                                         .epoch = a->handle->epoch - 1,
                                         .drains = true,
                                         .deadline_ns = deadline_of(a),
                                         .done = on_drained};
        client_fence_start(node_of(a)->client, &s->drain);
    } else {
        io_start(a, CLIENT_READ, s->victim, on_read);
    }
}

void attachments_step(struct attachments *s)
{
    for (uint32_t i = 0; s != NULL && i < ACTORS; i++) {
        struct actor *a = &s->actors[i];
        const struct cluster_node *n = node_of(a);
        if (a->is_busy || sim_now(s->run->sim) < a->next_ns)
            continue;
        const struct map *map = n->running && !n->stopped ? client_map(n->client) : NULL;
        if (map == NULL && a->handle != NULL)
            continue; /* attachments_lost() is about to be called */
        if (map == NULL || s->is_stopping)
            disconnect(a);
        else
            actor_start(a);
    }
}

void attachments_lost(struct attachments *s, uint32_t node)
{
    for (uint32_t i = 0; s != NULL && i < ACTORS; i++) {
        if (s->actors[i].node == node) {
            s->actors[i].handle = NULL;
            s->actors[i].is_busy = false;
        }
    }
}

void attachments_stop(struct attachments *s)
{
    if (s != NULL)
        s->is_stopping = true;
}

bool attachments_idle(const struct attachments *s)
{
    for (uint32_t i = 0; s != NULL && i < ACTORS; i++) {
        if (s->actors[i].is_busy || s->actors[i].handle != NULL)
            return false;
    }
    return true;
}

struct attachments *attachments_create(struct run *r)
{
    struct attachments *s = mem_zalloc(sizeof(*s));

    s->run = r;
    prng_init(&s->prng, mix64(r->result->seed ^ 0x617474616368ull));
    for (uint32_t i = 0; i < ACTORS; i++) {
        s->actors[i] = (struct actor){.all = s, .index = i, .buf = mem_alloc_aligned(BLOCK, BLOCK)};
        memset(s->actors[i].buf, 0, BLOCK);
    }
    return s;
}

void attachments_free(struct attachments *s)
{
    for (uint32_t i = 0; s != NULL && i < ACTORS; i++)
        free(s->actors[i].buf);
    free(s);
}
