#include "tests/sim/clients/families.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mark.h"
#include "base/pool.h"
#include "client/internal.h"
#include "tests/sim/checks/checks.h"

enum { MEMBERS_MAX = 5, BLOCKS = 4, BLOCK = 4096, SIZE = BLOCKS * BLOCK, CALL_LIMIT_S = 4 };

/* Each is repeated, through any node, until its result is known. */
enum action { NONE, CREATE, WRITE, READ, SNAPSHOT, CLONE, FLATTEN, DELETE };

struct member {
    uint64_t id;
    uint64_t image; /* of a snapshot; 0: it is an image itself */
    char name[24];
    uint8_t values[BLOCKS];
};

struct families {
    struct run *run;
    struct prng prng;
    struct member members[MEMBERS_MAX], *subject, child;
    uint32_t count, node, block, actions;
    uint64_t root, next_ns;
    enum action action;
    bool is_busy, is_stopping, keeps_snapshots;
    uint8_t *buf;
    struct client_handle *handle;
    struct meta_call call;
    struct client_snapshot snapshot;
    struct client_look look;
    struct client_pen_take take;
    struct client_op op;
};

static struct cluster_node *node_of(const struct families *f)
{
    return &f->run->cluster.nodes[f->node];
}

static uint64_t deadline(const struct families *f)
{
    return loop_now(node_of(f)->client_loop) + CALL_LIMIT_S * NS_PER_S;
}

static void end_attempt(struct families *f)
{
    if (f->handle != NULL)
        client_handle_close(f->handle);
    f->handle = NULL;
    f->is_busy = false;
    f->next_ns = sim_now(f->run->sim) + prng_below(&f->prng, 200) * NS_PER_MS;
}

/* ---- The model ---- */

static void forget_subject(struct families *f)
{
    const uint64_t id = f->subject->id;

    for (uint32_t n = f->count; n > 0; n--) {
        struct member *m = &f->members[n - 1];
        if (m->id == id || (m->image == id && !f->keeps_snapshots))
            *m = f->members[--f->count];
    }
}

static void succeed(struct families *f, uint64_t id)
{
    run_note(f->run, "a family has changed or was read: action, id", f->action, id);
    if (f->action == CREATE || f->action == CLONE || f->action == SNAPSHOT) {
        f->child.id = id;
        f->members[f->count++] = f->child;
    }
    if (f->action == CREATE)
        f->root = id;
    if (f->action == DELETE)
        forget_subject(f);
    f->action = NONE;
    end_attempt(f);
}

static void choose(struct families *f)
{
    static const enum action actions[] = {CLONE, DELETE,   WRITE, WRITE, WRITE,  READ,   READ,
                                          READ,  SNAPSHOT, CLONE, CLONE, DELETE, FLATTEN};

    f->child = (struct member){0};
    snprintf(f->child.name, sizeof(f->child.name), "family.%u", ++f->actions);
    f->subject = &f->members[f->count > 0 ? prng_below(&f->prng, f->count) : 0];
    f->action = CREATE;
    if (f->count == 0)
        return;
    f->action = actions[prng_below(&f->prng, f->subject->image != 0 ? 2 : COUNT_OF(actions))];
    if (f->is_stopping ||
        (f->count == MEMBERS_MAX && (f->action == CLONE || f->action == SNAPSHOT)))
        f->action = DELETE;
    f->keeps_snapshots = prng_chance(&f->prng, 1, 2);
    f->block = (uint32_t)prng_below(&f->prng, BLOCKS);
    f->child.image = f->action == SNAPSHOT ? f->subject->id : 0;
    memcpy(f->child.values, f->subject->values, BLOCKS);
    if (f->action == WRITE)
        f->subject->values[f->block] = (uint8_t)(f->actions % 255 + 1);
}

static void check_nothing_is_left(struct families *f, const struct map *m)
{
    bool is_left = map_image_of_root(m, f->root) != NULL;

    for (uint32_t n = 0; n < m->layers_count; n++)
        is_left = is_left || m->layers[n].root == f->root;
    if (is_left)
        run_fail(f->run, "family %llu is deleted, but a hidden parent or a layer is left",
                 (unsigned long long)f->root);
    f->root = 0;
}

/* ---- Commands ---- */

static void see_result(struct families *f, int code, uint64_t id, const char *message)
{
    if (code == 0 || (code == -EINVAL && f->action == FLATTEN)) /* it shares nothing */
        succeed(f, id);
    else if (code == -ETIMEDOUT)
        end_attempt(f);
    else
        run_fail(f->run, "action %d of a family is refused: %d %.100s", f->action, code, message);
}

static void on_answer(struct meta_call *call)
{
    see_result(container_of(call, struct families, call), call->result.code, call->result.id,
               call->result.message);
}

/* The next attempt finds a snapshot's id in the map. */
static void on_snapshot(struct client_snapshot *s)
{
    struct families *f = container_of(s, struct families, snapshot);

    if (s->clone != NULL && s->result == 0)
        succeed(f, s->cloned.id);
    else
        end_attempt(f);
}

static struct meta_command command_of(const struct families *f)
{
    const uint64_t subject = f->action == CREATE ? 0 : f->subject->id;
    const uint32_t flags =
        META_RETIRE_ANY_ORDER | (f->keeps_snapshots ? META_RETIRE_KEEP_SNAPSHOTS : 0);
    struct meta_command c;

    if (f->action == FLATTEN)
        c = (struct meta_command){.kind = META_IMAGE_FLATTEN, .image_flatten = {.image = subject}};
    else if (f->action == DELETE && f->subject->image != 0)
        c = (struct meta_command){.kind = META_SNAPSHOT_DELETE,
                                  .snapshot_delete = {.snapshot = subject}};
    else if (f->action == DELETE)
        c = (struct meta_command){
            .kind = META_IMAGE_RETIRE,
            .image_retire = {.name = f->subject->name, .image = subject, .flags = flags}};
    else
        c = (struct meta_command){.kind = META_IMAGE_PROVISION,
                                  .image_provision = {.name = f->child.name,
                                                      .size = SIZE,
                                                      .pool = f->run->pool,
                                                      .labels = "kin=yes",
                                                      .source = subject}};
    memcpy(c.request_id, "family", sizeof("family"));
    put_u64(c.request_id + 8, f->actions);
    return c;
}

static void command_start(struct families *f, struct cluster_node *n)
{
    f->call = (struct meta_call){.loop = n->client_loop,
                                 .command = command_of(f),
                                 .deadline_ns = deadline(f),
                                 .done = on_answer};
    f->snapshot = (struct client_snapshot){.name = f->child.name,
                                           .images = f->subject->name,
                                           .clone = f->action == CLONE ? &f->call.command : NULL,
                                           .deadline_ns = deadline(f),
                                           .done = on_snapshot};
    if (f->action == SNAPSHOT || (f->action == CLONE && f->subject->image == 0))
        client_snapshot_start(n->client, &f->snapshot);
    else
        meta_access(n->meta)->submit(meta_access(n->meta), &f->call);
}

/* ---- Reads and writes ---- */

static void on_io(struct client_op *op)
{
    struct families *f = container_of(op, struct families, op);

    if (op->result != 0) {
        if (op->result != -EREMCHG && op->result != -EKEYREVOKED && op->result != -EPERM)
            checks_see_error(f->run, op->result, op, "a member of a family");
        end_attempt(f);
        return;
    }
    for (uint32_t at = 0; op->kind == CLIENT_READ && at < SIZE; at++) {
        if (f->buf[at] != f->subject->values[at / BLOCK]) {
            run_fail(f->run, "byte %u of %s is %u, not %u", at, f->subject->name, f->buf[at],
                     f->subject->values[at / BLOCK]);
            break;
        }
    }
    MARK_IF(op->kind == CLIENT_READ && map_hidden(client_map(node_of(f)->client), f->root) != NULL,
            clone_of_a_hidden_parent_is_read);
    succeed(f, f->subject->id);
}

static void on_taken(struct client_pen_take *take)
{
    struct families *f = container_of(take, struct families, take);

    if (take->result != 0) {
        end_attempt(f);
        return;
    }
    memset(f->buf, f->subject->values[f->block], SIZE);
    f->op = (struct client_op){.kind = f->action == WRITE ? CLIENT_WRITE : CLIENT_READ,
                               .handle = f->handle,
                               .offset = f->action == WRITE ? f->block * BLOCK : 0,
                               .len = f->action == WRITE ? BLOCK : SIZE,
                               .buf = f->buf,
                               .done = on_io};
    client_op_start(node_of(f)->client, &f->op);
}

static void io_start(struct families *f, struct client *client)
{
    if (client_image_open(client, f->subject->name, &f->handle) != 0) {
        end_attempt(f);
        return;
    }
    f->take = (struct client_pen_take){.handle = f->handle, .has_come = true, .done = on_taken};
    client_pen_take(client, &f->take);
}

/* ---- The run ---- */

static void on_looked(struct client_look *look)
{
    struct families *f = container_of(look, struct families, look);
    struct cluster_node *n = node_of(f);
    const struct map *m = client_map(n->client);

    if (!client_look_was_answered(look)) {
        end_attempt(f);
        return;
    }
    if (f->count == 0 && f->root != 0) {
        check_nothing_is_left(f, m);
        end_attempt(f);
        return;
    }
    if (f->action == NONE)
        choose(f);
    const struct map_snapshot *taken = map_snapshot_by_name(m, f->subject->id, f->child.name);
    if (taken != NULL)
        succeed(f, taken->id);
    else if (f->action == READ || f->action == WRITE)
        io_start(f, n->client);
    else
        command_start(f, n);
}

void families_step(struct families *f)
{
    if (families_idle(f) || f->is_busy || sim_now(f->run->sim) < f->next_ns)
        return;
    f->node = (uint32_t)prng_below(&f->prng, CLUSTER_FOUNDERS);
    struct cluster_node *n = node_of(f);
    const struct map *m = n->running && !n->stopped ? client_map(n->client) : NULL;
    if (m == NULL)
        return;
    f->is_busy = true;
    f->look = (struct client_look){.done = on_looked};
    client_look_start(n->client, &f->look, deadline(f));
}

void families_lost(struct families *f, uint32_t node)
{
    if (f == NULL || f->node != node)
        return;
    f->handle = NULL;
    f->is_busy = false;
}

void families_stop(struct families *f)
{
    if (f != NULL)
        f->is_stopping = true;
}

bool families_idle(const struct families *f)
{
    return f == NULL || (f->is_stopping && !f->is_busy && f->action == NONE && f->root == 0);
}

struct families *families_create(struct run *r)
{
    struct families *f = mem_zalloc(sizeof(*f));

    f->run = r;
    f->buf = mem_alloc_aligned(SIZE, BLOCK);
    prng_init(&f->prng, mix64(r->result->seed ^ 0x66616d696c79ull));
    return f;
}

void families_free(struct families *f)
{
    if (f != NULL)
        free(f->buf);
    free(f);
}
