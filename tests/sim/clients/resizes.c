#include "tests/sim/clients/resizes.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mark.h"
#include "base/pool.h"
#include "client/internal.h"
#include "tests/sim/checks/checks.h"

#define IMAGE "resized"

enum {
    PROBE_AT = 64 << 10, /* the range that is checked straddles the smaller end */
    PROBE_LEN = 8192,
    PROBE_KEPT = 512,
    SIZE_SMALL = PROBE_AT + PROBE_KEPT,
    SIZE_LARGE = 512 << 10,
    CALL_LIMIT_S = 10,
};

/* In this order, then again from FILL. WRITE and GROW alternate until the tail is deleted. */
enum stage { CREATE, FILL, CHECK_FILLED, SHRINK, WRITE, GROW, CHECK_GROWN };

struct resizes {
    struct run *run;
    struct prng prng;
    enum stage stage;
    bool is_busy, is_stopping;
    bool has_rival; /* a lost connection's request for the write lease may still arrive */
    uint32_t node;
    uint64_t image, commands, next_ns;
    uint64_t fenced_total; /* of the node's client, when we connected */
    uint8_t value, *buf;
    struct client_handle *handle;
    struct meta_call call;
    struct client_look look;
    struct client_pen_take take;
    struct client_op op;
};

static struct cluster_node *node_of(const struct resizes *s)
{
    return &s->run->cluster.nodes[s->node];
}

/* ---- The connection ---- */

static void disconnect(struct resizes *s)
{
    if (s->handle != NULL)
        client_handle_close(s->handle);
    s->handle = NULL;
    s->node = (uint32_t)prng_below(&s->prng, CLUSTER_FOUNDERS);
}

static void see_cut_off(struct resizes *s, int result)
{
    s->has_rival = s->has_rival || node_of(s)->client->status.fenced_total != s->fenced_total;
    if (!s->has_rival)
        run_fail(s->run, "a writer that connected after a shrink is cut off with %d", result);
    disconnect(s);
}

static void on_taken(struct client_pen_take *take)
{
    struct resizes *s = container_of(take, struct resizes, take);

    s->is_busy = false;
    if (take->result != 0)
        see_cut_off(s, take->result);
}

static void on_looked(struct client_look *look)
{
    struct resizes *s = container_of(look, struct resizes, look);
    struct client *client = node_of(s)->client;

    s->is_busy =
        client_look_was_answered(look) && client_image_open(client, IMAGE, &s->handle) == 0;
    if (!s->is_busy)
        return;
    const struct map_note *note = client_handle_note(s->handle);
    MARK_IF(note != NULL && note->tail != 0, writer_connects_before_a_tail_is_deleted);
    s->fenced_total = client->status.fenced_total;
    s->take = (struct client_pen_take){.handle = s->handle, .has_come = true, .done = on_taken};
    client_pen_take(client, &s->take);
}

static void connect_start(struct resizes *s, struct cluster_node *n)
{
    s->is_busy = true;
    s->look = (struct client_look){.done = on_looked};
    client_look_start(n->client, &s->look, loop_now(n->client_loop) + CALL_LIMIT_S * NS_PER_S);
}

/* ---- Commands ---- */

static void on_answer(struct meta_call *call)
{
    struct resizes *s = container_of(call, struct resizes, call);
    const int code = call->result.code;

    s->is_busy = false;
    if (code == -ETIMEDOUT) /* it is repeated under the same id */
        return;
    s->commands++;
    if (code == -EBUSY && s->stage == GROW) {
        s->stage = WRITE;
        return;
    }
    if (code != 0)
        run_fail(s->run, "an image is not resized: %d %.100s", code, call->result.message);
    if (s->stage == SHRINK) {
        disconnect(s);
        s->has_rival = false;
    }
    s->image = call->result.id;
    s->stage++;
}

static void command_start(struct resizes *s, struct cluster_node *n)
{
    const struct meta_command create = {
        .kind = META_IMAGE_CREATE,
        .image_create = {.name = IMAGE, .size = SIZE_LARGE, .pool = s->run->pool}};
    const struct meta_command resize = {
        .kind = META_IMAGE_CHANGE,
        .image_change = {.image = s->image,
                         .new_name = "",
                         .size = s->stage == SHRINK ? SIZE_SMALL : SIZE_LARGE,
                         .may_shrink = true}};

    s->is_busy = true;
    s->call = (struct meta_call){
        .loop = n->client_loop,
        .command = s->stage == CREATE ? create : resize,
        .deadline_ns = loop_now(n->client_loop) + CALL_LIMIT_S * NS_PER_S,
        .done = on_answer,
    };
    memcpy(s->call.command.request_id, IMAGE, sizeof(IMAGE));
    put_u64(s->call.command.request_id + 8, s->commands);
    meta_access(n->meta)->submit(meta_access(n->meta), &s->call);
}

/* ---- Reads and writes ---- */

static void check_probe(struct resizes *s)
{
    for (uint32_t i = 0; i < PROBE_LEN; i++) {
        const uint8_t expected = s->stage == CHECK_FILLED || i < PROBE_KEPT ? s->value : 0;
        if (s->buf[i] != expected) {
            run_fail(s->run, "byte %u of a resized image is %u, not %u", PROBE_AT + i, s->buf[i],
                     expected);
            return;
        }
    }
}

static void on_io(struct client_op *op)
{
    struct resizes *s = container_of(op, struct resizes, op);

    s->is_busy = false;
    s->next_ns = sim_now(s->run->sim) + prng_below(&s->prng, 1000) * NS_PER_MS;
    if (op->result == -EREMCHG || op->result == -EKEYREVOKED || op->result == -EPERM) {
        see_cut_off(s, op->result);
    } else if (op->result != 0) {
        checks_see_error(s->run, op->result, op, "an image that is resized");
    } else {
        if (op->kind == CLIENT_READ)
            check_probe(s);
        s->stage = s->stage == CHECK_GROWN ? FILL : s->stage + 1;
    }
}

static void io_start(struct resizes *s, struct cluster_node *n)
{
    if (s->stage == FILL)
        s->value = (uint8_t)(s->value % 255 + 1);
    memset(s->buf, s->value, PROBE_LEN);
    s->is_busy = true;
    s->op = (struct client_op){
        .kind = s->stage == FILL || s->stage == WRITE ? CLIENT_WRITE : CLIENT_READ,
        .handle = s->handle,
        .offset = s->stage == WRITE ? 0 : PROBE_AT,
        .len = PROBE_LEN,
        .buf = s->buf,
        .done = on_io,
    };
    client_op_start(n->client, &s->op);
}

/* ---- The run ---- */

/* No tail is left to delete, and none is about to be. */
static bool may_stop(const struct resizes *s)
{
    return s->is_stopping && !s->is_busy && s->stage < SHRINK;
}

void resizes_step(struct resizes *s)
{
    if (s == NULL || s->is_busy || sim_now(s->run->sim) < s->next_ns)
        return;
    struct cluster_node *n = node_of(s);
    const struct map *map = n->running && !n->stopped ? client_map(n->client) : NULL;
    if (map == NULL && s->handle != NULL)
        return; /* resizes_lost() is about to be called */
    if (map == NULL || may_stop(s))
        disconnect(s);
    else if (s->stage == CREATE || s->stage == SHRINK || s->stage == GROW)
        command_start(s, n);
    else if (s->handle == NULL)
        connect_start(s, n);
    else if (s->stage == WRITE || client_handle_size(s->handle) == SIZE_LARGE)
        io_start(s, n);
}

void resizes_lost(struct resizes *s, uint32_t node)
{
    if (s == NULL || s->node != node)
        return;
    s->has_rival = s->has_rival || s->handle != NULL;
    s->handle = NULL;
    s->is_busy = false;
}

void resizes_stop(struct resizes *s)
{
    if (s != NULL)
        s->is_stopping = true;
}

bool resizes_idle(const struct resizes *s)
{
    return s == NULL || (may_stop(s) && s->handle == NULL);
}

struct resizes *resizes_create(struct run *r)
{
    struct resizes *s = mem_zalloc(sizeof(*s));

    s->run = r;
    s->buf = mem_alloc_aligned(PROBE_LEN, 4096);
    prng_init(&s->prng, mix64(r->result->seed ^ 0x726573697a65ull));
    return s;
}

void resizes_free(struct resizes *s)
{
    if (s != NULL)
        free(s->buf);
    free(s);
}
