#include "tests/sim/clients/rollbacks.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/pool.h"
#include "client/internal.h"
#include "tests/sim/checks/checks.h"

enum {
    BLOCK = 4096,
    SECTOR = 512,
    OBJECT = 128 << 10,
    REGS = 7,
    WRITERS_PER_NODE = 2,
    WRITERS = WRITERS_PER_NODE * CLUSTER_FOUNDERS,
    POINTS = 24, /* snapshots in a seed; and a last one */
    ERAS = 64,   /* and a last one */
    SIZE = 3 * OBJECT,
    SIZE_GROWN = 6 * OBJECT,
    SHORT_S = 5,
    LONG_S = 300,
};

#define IMAGE_NAME "rolled"

/* Two parts of a block, which is merged from several layers; blocks; and one that is only there when
 * the image has grown. */
static const struct place {
    uint32_t offset;
    uint32_t len;
} places[REGS] = {
    {3 * BLOCK, SECTOR}, {3 * BLOCK + SECTOR, SECTOR}, {4 * BLOCK, BLOCK},  {5 * BLOCK, BLOCK},
    {OBJECT, BLOCK},     {2 * OBJECT + BLOCK, BLOCK},  {5 * OBJECT, BLOCK},
};

struct op {
    bool write;
    uint32_t reg, epoch, worker;
    uint64_t value, call_ns, answer_ns;
};

struct writer {
    struct rollbacks *all;
    struct prng prng;
    uint32_t number, node, reg;
    struct loop_timer timer;
    struct client_op op;
    struct client_handle *image;
    bool busy;
    uint64_t value, call_ns;
    uint8_t *buf;
};

/* A snapshot. */
struct point {
    char name[16];
    uint32_t era;
    uint64_t call_ns, answer_ns;
    bool is_known, is_gone;
    uint64_t values[REGS];
};

struct era {
    uint32_t epoch;  /* its first */
    uint32_t from;   /* the snapshot that it begins with */
    uint64_t end_ns; /* by then all that is older was over; 0: not known, or a PG was not active */
};

/*
 * One thing at a time is asked for. If its node is lost, another one asks again, by the same
 * request, so that it is known what became of it.
 */
enum rollbacks_state { WAITING, TAKING, READING, ASKING, FENCING };

struct rollbacks {
    struct run *run;
    struct prng prng;
    struct writer writers[WRITERS];
    struct op *ops;
    size_t ops_count, ops_capacity;
    uint64_t value_last;
    bool stopping;
    bool ends;                  /* all is well: it goes back once more */
    uint32_t reader, read_next; /* the writer that reads everything; WRITERS: none */

    enum rollbacks_state state;
    bool busy, made;
    uint32_t node; /* index, of who is asked */
    uint64_t next_ns;
    struct point points[POINTS + 1];
    uint32_t points_count, begun, point; /* that it is about */
    struct era eras[ERAS + 1];
    uint32_t eras_count;
    uint64_t size;               /* that was last asked for */
    uint32_t epoch, epoch_asked; /* the newest that is known; that somebody wanted to end */
    struct client_snapshot taking;
    struct client_handle *handle; /* of a snapshot */
    struct client_op read;
    uint32_t read_reg;
    uint8_t *buf;
    struct meta_call call;
    uint8_t request_id[16];
    struct client_fence fence;
};

/* ---- Writers ---- */

static void writer_plan(struct writer *w, uint64_t delay_ns)
{
    struct loop *loop = w->all->run->cluster.nodes[w->node].client_loop;

    loop_timer_start(loop, &w->timer, loop_now(loop) + delay_ns);
}

static void writer_record(struct writer *w, bool known)
{
    struct rollbacks *b = w->all;
    bool write = w->op.kind != CLIENT_READ;

    if (!write && !known)
        return;
    if (b->ops_count == b->ops_capacity) {
        b->ops_capacity = b->ops_capacity == 0 ? 1024 : 2 * b->ops_capacity;
        b->ops = mem_realloc(b->ops, b->ops_capacity * sizeof(*b->ops));
    }
    b->ops[b->ops_count++] = (struct op){
        .write = write,
        .reg = w->reg,
        .epoch = client_handle_epoch(w->image),
        .worker = w->number,
        .value = w->value,
        .call_ns = w->call_ns,
        .answer_ns = known ? sim_now(b->run->sim) : HISTORY_NEVER,
    };
}

static uint64_t value_of(struct run *r, const uint8_t *buf, uint32_t reg)
{
    uint64_t value;

    if (!history_parse(buf, places[reg].len, &value))
        run_fail(r, "register %u of the image that is rolled back is a mixture", reg);
    return value;
}

/* By an older epoch, or behind the end of an image that is small again. */
static bool writer_was_refused(struct writer *w, int result)
{
    struct rollbacks *b = w->all;

    if (result != -EKEYREVOKED && result != -EREMCHG &&
        (result != -EINVAL || places[w->reg].offset < SIZE))
        return false;
    if (client_handle_epoch(w->image) > b->epoch_asked)
        run_fail(b->run, "an operation of epoch %u was refused, and nobody rolled the image back",
                 client_handle_epoch(w->image));
    client_handle_close(w->image);
    w->image = NULL;
    return true;
}

static void writer_on_done(struct client_op *op)
{
    struct writer *w = container_of(op, struct writer, op);
    struct rollbacks *b = w->all;

    w->busy = false;
    if (op->result == 0 && op->kind == CLIENT_READ)
        w->value = value_of(b->run, w->buf, w->reg);
    writer_record(w, op->result == 0);
    sim_trace_note(b->run->sim, w->value ^ (uint64_t)op->result);
    if (op->result != 0 && !writer_was_refused(w, op->result))
        checks_see_error(b->run, op->result, op, "the image that is rolled back");
    if (b->reader == w->number)
        b->read_next += op->result == 0; /* else again, by a newer handle */
    if (!b->stopping || b->reader == w->number)
        writer_plan(
            w, b->stopping ? 0 : prng_below(&w->prng, (b->run->bursting ? 20 : 400) * NS_PER_MS));
}

static void writer_choose(struct writer *w)
{
    struct rollbacks *b = w->all;
    struct prng *p = &w->prng;
    bool reads = b->reader == w->number || prng_chance(p, 1, 3);
    uint32_t count = client_handle_size(w->image) > SIZE ? REGS : REGS - 1;

    w->reg = b->reader == w->number ? b->read_next : (uint32_t)prng_below(p, count);
    bool zeroes = !reads && prng_chance(p, 1, 4);
    w->value = reads || zeroes ? 0 : ++b->value_last;
    for (uint32_t i = 0; i < places[w->reg].len && !reads; i += 8)
        put_u64(w->buf + i, w->value);
    w->op = (struct client_op){
        .kind = reads    ? CLIENT_READ
                : zeroes ? CLIENT_ZERO
                         : CLIENT_WRITE,
        .handle = w->image,
        .offset = places[w->reg].offset,
        .len = places[w->reg].len,
        .buf = w->buf,
        .done = writer_on_done,
    };
}

static void writer_on_timer(struct loop_timer *t)
{
    struct writer *w = container_of(t, struct writer, timer);
    struct rollbacks *b = w->all;
    struct client *client = b->run->cluster.nodes[w->node].client;

    if (w->busy || (b->stopping && b->reader != w->number))
        return;
    if (!b->made || (w->image == NULL && client_image_open(client, IMAGE_NAME, &w->image) != 0)) {
        w->image = NULL;
        writer_plan(w, 20 * NS_PER_MS);
        return;
    }
    if (client_handle_epoch(w->image) > b->epoch)
        b->epoch = client_handle_epoch(w->image);
    if (b->reader == w->number && b->read_next < REGS &&
        places[b->read_next].offset >= client_handle_size(w->image))
        b->read_next = REGS;
    if (b->reader == w->number && b->read_next == REGS)
        return;
    writer_choose(w);
    w->busy = true;
    w->call_ns = sim_now(b->run->sim);
    client_op_start(client, &w->op);
}

/* ---- Snapshots ---- */

static void rollbacks_wait(struct rollbacks *b, uint64_t ms)
{
    b->busy = false;
    b->state = WAITING;
    b->next_ns = sim_now(b->run->sim) + prng_below(&b->prng, ms) * NS_PER_MS;
}

static void on_taken(struct client_snapshot *taking)
{
    struct rollbacks *b = container_of(taking, struct rollbacks, taking);

    if (taking->result == 0) {
        b->points[b->points_count].answer_ns = sim_now(b->run->sim);
        b->point = b->points_count++;
    }
    rollbacks_wait(b, 500);
}

static void take(struct rollbacks *b, struct cluster_node *n)
{
    struct point *t = &b->points[b->points_count];

    *t = (struct point){.era = b->eras_count - 1, .call_ns = sim_now(b->run->sim)};
    snprintf(t->name, sizeof(t->name), "p%u", ++b->begun);
    b->taking = (struct client_snapshot){
        .name = t->name,
        .images = IMAGE_NAME,
        .deadline_ns = loop_now(n->client_loop) + SHORT_S * NS_PER_S,
        .done = on_taken,
    };
    b->busy = true;
    b->state = TAKING;
    client_snapshot_start(n->client, &b->taking);
}

static void on_read(struct client_op *op)
{
    struct rollbacks *b = container_of(op, struct rollbacks, read);
    struct point *t = &b->points[b->point];

    b->busy = false;
    if (op->result != 0) {
        checks_see_error(b->run, op->result, op, "a snapshot to go back to");
        return;
    }
    t->values[b->read_reg] = value_of(b->run, b->buf, b->read_reg);
    b->read_reg++;
}

static void read_next(struct rollbacks *b, struct cluster_node *n)
{
    struct point *t = &b->points[b->point];
    char name[40];

    snprintf(name, sizeof(name), "%s@%s", IMAGE_NAME, t->name);
    if (b->handle == NULL && client_image_open(n->client, name, &b->handle) != 0) {
        b->handle = NULL; /* its map is older */
        return;
    }
    while (b->read_reg < REGS && places[b->read_reg].offset >= client_handle_size(b->handle))
        t->values[b->read_reg++] = 0;
    if (b->read_reg == REGS) {
        t->is_known = true;
        client_handle_close(b->handle);
        b->handle = NULL;
        rollbacks_wait(b, 1000);
        return;
    }
    b->read = (struct client_op){.kind = CLIENT_READ,
                                 .handle = b->handle,
                                 .offset = places[b->read_reg].offset,
                                 .len = places[b->read_reg].len,
                                 .buf = b->buf,
                                 .done = on_read};
    b->busy = true;
    client_op_start(n->client, &b->read);
}

/* ---- Rollbacks, and what else the state is asked for ---- */

static void on_answer(struct meta_call *call)
{
    struct rollbacks *b = container_of(call, struct rollbacks, call);
    const struct meta_result *result = &call->result;
    const enum meta_kind kind = call->command.kind;

    b->busy = false;
    if (result->code == -ETIMEDOUT)
        return; /* again: somebody knows what became of it */
    run_note(b->run, "the image that is rolled back: command, result", (uint64_t)kind,
             (uint64_t)-result->code);
    /* A snapshot may be under way whose node is lost. */
    if (result->code != 0 && (kind != META_IMAGE_ROLLBACK || result->code != -EBUSY))
        run_fail(b->run, "the image that is rolled back: command %d ended with %d, %.100s",
                 (int)kind, result->code, result->message);
    b->made = b->made || kind == META_IMAGE_CREATE;
    if (kind == META_SNAPSHOT_DELETE && result->code == 0)
        b->points[b->point].is_gone = true;
    if (kind != META_IMAGE_ROLLBACK || result->code != 0) {
        rollbacks_wait(b, 1000);
        return;
    }
    b->epoch = (uint32_t)result->id;
    b->eras[b->eras_count++] = (struct era){.epoch = b->epoch, .from = b->point};
    b->state = FENCING;
}

static void ask(struct rollbacks *b, struct cluster_node *n)
{
    b->call.loop = n->control_loop;
    b->call.deadline_ns = loop_now(n->control_loop) + SHORT_S * NS_PER_S;
    b->call.done = on_answer;
    memcpy(b->call.command.request_id, b->request_id, sizeof(b->request_id));
    b->busy = true;
    b->state = ASKING;
    meta_access(n->meta)->submit(meta_access(n->meta), &b->call);
}

static void ask_for(struct rollbacks *b, struct cluster_node *n, struct meta_command command)
{
    b->call = (struct meta_call){.command = command};
    for (size_t i = 0; i < sizeof(b->request_id); i += 8)
        put_u64(b->request_id + i, prng_next(&b->prng) | 1);
    if (command.kind == META_IMAGE_ROLLBACK)
        b->epoch_asked = b->epoch;
    ask(b, n);
}

static void on_fenced(struct client_fence *f)
{
    struct rollbacks *b = container_of(f, struct rollbacks, fence);
    bool is_whole = true;

    b->busy = false;
    if (f->result == -ESTALE) /* one whose node is lost has begun, and the map is older */
        return;
    if (f->result != 0)
        run_fail(b->run, "the fence behind a rollback ended with %d", f->result);
    if (f->epoch_next > b->epoch)
        b->epoch = f->epoch_next;
    for (uint32_t i = 0; i < f->pgs_count; i++)
        is_whole = is_whole && !f->pgs[i].inactive;
    if (is_whole)
        b->eras[b->eras_count - 1].end_ns = sim_now(b->run->sim);
    b->run->result->rollbacks++;
    b->ends = false;
    rollbacks_wait(b, 3000);
}

static void fence(struct rollbacks *b, struct cluster_node *n)
{
    const struct map *map = client_map(n->client);
    const struct map_image *image = map != NULL ? map_image_by_name(map, IMAGE_NAME) : NULL;

    if (image == NULL || image->epoch < b->eras[b->eras_count - 1].epoch)
        return;
    if (image->epoch > b->epoch_asked)
        b->epoch_asked = image->epoch;
    b->busy = true;
    b->fence = (struct client_fence){
        .image = image->id,
        .epoch = image->epoch,
        .deadline_ns = loop_now(n->client_loop) + LONG_S * NS_PER_S,
        .done = on_fenced,
    };
    client_fence_start(n->client, &b->fence);
}

/* ---- What to do next ---- */

/* The map may be older than the last time. */
static void grow(struct rollbacks *b, struct cluster_node *n, const struct map_image *image)
{
    uint64_t least = image->size > b->size ? image->size : b->size;

    b->size = least + OBJECT > SIZE_GROWN ? least + OBJECT : SIZE_GROWN;
    ask_for(b, n,
            (struct meta_command){
                .kind = META_IMAGE_CHANGE,
                .image_change = {.image = image->id, .new_name = "", .size = b->size}});
}

static void choose_about(struct rollbacks *b, struct cluster_node *n, const struct map_image *image)
{
    struct point *t = &b->points[b->point];
    const struct map_snapshot *snapshot =
        map_snapshot_by_name(client_map(n->client), image->id, t->name);
    uint64_t what = prng_below(&b->prng, 8);

    if (snapshot == NULL)
        rollbacks_wait(b, 500);
    else if (what < 5 && b->eras_count < ERAS)
        ask_for(b, n,
                (struct meta_command){.kind = META_IMAGE_ROLLBACK,
                                      .image_rollback = {.snapshot = snapshot->id}});
    else if (what == 5)
        ask_for(b, n,
                (struct meta_command){.kind = META_SNAPSHOT_DELETE,
                                      .snapshot_delete = {.snapshot = snapshot->id}});
    else
        grow(b, n, image);
}

/* To the last snapshot, or a new one. */
static void go_back(struct rollbacks *b, struct cluster_node *n, const struct map_image *image)
{
    b->point = b->points_count > 0 ? b->points_count - 1 : 0;
    const struct point *t = &b->points[b->point];
    const struct map_snapshot *snapshot =
        map_snapshot_by_name(client_map(n->client), image->id, t->name);

    if (b->points_count == 0 || t->is_gone) {
        take(b, n);
    } else if (!t->is_known) {
        b->state = READING;
        b->read_reg = 0;
    } else if (snapshot != NULL) {
        ask_for(b, n,
                (struct meta_command){.kind = META_IMAGE_ROLLBACK,
                                      .image_rollback = {.snapshot = snapshot->id}});
    }
}

static void choose(struct rollbacks *b, struct cluster_node *n)
{
    const struct map *map = client_map(n->client);
    const struct map_image *image = map != NULL ? map_image_by_name(map, IMAGE_NAME) : NULL;

    if (!b->made) {
        ask_for(b, n,
                (struct meta_command){
                    .kind = META_IMAGE_CREATE,
                    .image_create = {.name = IMAGE_NAME, .size = SIZE, .pool = b->run->pool}});
        return;
    }
    if (image == NULL)
        return;
    if (b->ends) {
        go_back(b, n, image);
        return;
    }
    bool is_new = b->points_count < POINTS && prng_chance(&b->prng, 1, 2);
    if (b->points_count > 0)
        b->point = (uint32_t)prng_below(&b->prng, b->points_count);
    struct point *t = &b->points[b->point];
    if (is_new || b->points_count == 0) {
        take(b, n);
    } else if (t->is_gone) {
        rollbacks_wait(b, 500);
    } else if (!t->is_known) {
        b->state = READING;
        b->read_reg = 0;
    } else {
        choose_about(b, n, image);
    }
}

void rollbacks_step(struct rollbacks *b)
{
    if (b == NULL || b->busy || sim_now(b->run->sim) < b->next_ns ||
        (b->stopping && b->state == WAITING && !b->ends))
        return;
    if (b->state != READING)
        b->node = (uint32_t)prng_below(&b->prng, CLUSTER_FOUNDERS);
    struct cluster_node *n = &b->run->cluster.nodes[b->node];
    if (!n->running || n->stopped)
        return;
    if (b->state == WAITING)
        choose(b, n);
    else if (b->state == READING)
        read_next(b, n);
    else if (b->state == ASKING)
        ask(b, n);
    else if (b->state == FENCING)
        fence(b, n);
}

/* ---- All of them ---- */

struct rollbacks *rollbacks_create(struct run *r)
{
    struct rollbacks *b = mem_zalloc(sizeof(*b));

    b->run = r;
    b->reader = WRITERS;
    b->eras_count = 1;
    b->buf = mem_alloc_aligned(BLOCK, BLOCK);
    prng_init(&b->prng, mix64(r->result->seed ^ 0x726f6c6c6564ull));
    for (uint32_t i = 0; i < WRITERS; i++) {
        struct writer *w = &b->writers[i];
        w->all = b;
        w->number = i;
        w->node = i / WRITERS_PER_NODE;
        w->buf = mem_alloc_aligned(BLOCK, BLOCK);
        prng_init(&w->prng, mix64(r->result->seed ^ 0x726f6c6c7765ull) + i);
        loop_timer_init(&w->timer, writer_on_timer);
    }
    return b;
}

void rollbacks_free(struct rollbacks *b)
{
    if (b == NULL)
        return;
    for (uint32_t i = 0; i < WRITERS; i++)
        free(b->writers[i].buf);
    free(b->buf);
    free(b->ops);
    free(b);
}

void rollbacks_start(struct rollbacks *b, uint32_t node)
{
    for (uint32_t i = 0; b != NULL && i < WRITERS; i++) {
        struct writer *w = &b->writers[i];
        if (w->node != node)
            continue;
        w->image = NULL;
        w->busy = false;
        loop_timer_init(&w->timer, writer_on_timer);
        writer_plan(w, prng_below(&w->prng, 20 * NS_PER_MS));
    }
}

void rollbacks_lost(struct rollbacks *b, uint32_t node)
{
    for (uint32_t i = 0; b != NULL && i < WRITERS; i++) {
        struct writer *w = &b->writers[i];
        if (w->node != node)
            continue;
        if (w->busy)
            writer_record(w, false);
        w->image = NULL; /* it goes with its client */
        w->busy = false;
    }
    if (b == NULL || b->node != node)
        return;
    b->busy = false;
    b->handle = NULL;
    if (b->state == TAKING || b->state == READING) /* it may be there: nobody asks for it */
        rollbacks_wait(b, 1000);
}

void rollbacks_stop(struct rollbacks *b)
{
    if (b != NULL)
        b->stopping = true;
}

bool rollbacks_idle(const struct rollbacks *b)
{
    for (uint32_t i = 0; b != NULL && i < WRITERS; i++) {
        if (b->writers[i].busy)
            return false;
    }
    return b == NULL ||
           (b->state == WAITING && !b->ends && (b->reader == WRITERS || b->read_next == REGS));
}

void rollbacks_go_back(struct rollbacks *b)
{
    if (b != NULL)
        b->ends = true;
}

void rollbacks_read_all(struct rollbacks *b, uint32_t node)
{
    if (b == NULL || !b->made)
        return;
    b->reader = node * WRITERS_PER_NODE;
    b->read_next = 0;
    writer_plan(&b->writers[b->reader], 0);
}

/* ---- What must hold ---- */

static uint32_t era_of(const struct rollbacks *b, uint32_t epoch)
{
    uint32_t era = 0;

    while (era + 1 < b->eras_count && b->eras[era + 1].epoch <= epoch)
        era++;
    return era;
}

static void check_op(struct rollbacks *b, const struct op *op)
{
    for (uint32_t i = era_of(b, op->epoch) + 1; i < b->eras_count; i++) {
        if (op->answer_ns != HISTORY_NEVER && b->eras[i].end_ns != 0 &&
            op->call_ns > b->eras[i].end_ns)
            run_fail(b->run, "a %s of epoch %u was done after a rollback had ended that",
                     op->write ? "write" : "read", op->epoch);
    }
}

static void check_register(struct rollbacks *b, uint32_t reg, uint32_t era)
{
    uint64_t begins_with = era == 0 ? 0 : b->points[b->eras[era].from].values[reg];
    uint64_t value_a, value_b;
    struct history h;

    history_init(&h);
    if (begins_with != 0)
        history_add(&h,
                    &(struct history_op){
                        .write = true, .worker = WRITERS, .value = begins_with, .answer_ns = 1});
    for (size_t i = 0; i < b->ops_count; i++) {
        const struct op *op = &b->ops[i];
        if (op->reg == reg && era_of(b, op->epoch) == era)
            history_add(&h, &(struct history_op){.write = op->write,
                                                 .worker = op->worker,
                                                 .value = op->value,
                                                 .call_ns = op->call_ns,
                                                 .answer_ns = op->answer_ns});
    }
    for (uint32_t i = 0; i < b->points_count; i++) {
        const struct point *t = &b->points[i];
        if (t->is_known && t->era == era)
            history_add(&h, &(struct history_op){.worker = WRITERS,
                                                 .value = t->values[reg],
                                                 .call_ns = t->call_ns,
                                                 .answer_ns = t->answer_ns});
    }
    const char *why = history_check(&h, &value_a, &value_b);
    if (why != NULL)
        run_fail(b->run, "register %u of an image after %u rollbacks: %s (%llu, %llu)", reg, era,
                 why, (unsigned long long)value_a, (unsigned long long)value_b);
    history_deinit(&h);
}

void rollbacks_check(struct rollbacks *b)
{
    for (size_t i = 0; b != NULL && i < b->ops_count; i++)
        check_op(b, &b->ops[i]);
    for (uint32_t era = 0; b != NULL && era < b->eras_count; era++) {
        for (uint32_t reg = 0; reg < REGS; reg++)
            check_register(b, reg, era);
    }
}
