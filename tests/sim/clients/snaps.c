#include "tests/sim/clients/snaps.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/pool.h"
#include "tests/sim/checks/checks.h"

enum {
    SNAPS = 16, /* in a seed; and those of the end */
    SNAPS_LAST = 3,
    BLOCK = 4096,
    GAP_S = 3, /* between two, at most */
    TAKE_LIMIT_S = 4,
    ASK_LIMIT_S = 100,
};

/* Done at once in the end, when all is well: so each seed has a clone that is cut loose, a layer that
 * two are on, and a fold. */
static const enum meta_kind endings[] = {
    META_SNAPSHOT_BEGIN, META_IMAGE_CLONE,     META_IMAGE_FLATTEN,  META_SNAPSHOT_BEGIN,
    META_IMAGE_CLONE,    META_SNAPSHOT_DELETE, META_SNAPSHOT_BEGIN, META_SNAPSHOT_DELETE};

enum snaps_state {
    SNAPS_WAITING,
    SNAPS_TAKING,
    SNAPS_OPENING,
    SNAPS_READING,
    SNAPS_COMPARING,
    SNAPS_ASKING,
};

struct snap {
    char name[16];
    uint64_t call_ns, answer_ns;
    bool is_known;   /* it was read once */
    bool looked;     /* behind snaps_stop() */
    bool is_gone;    /* or going: somebody was asked to delete it */
    char clone[24];  /* an image that began with it; "": none */
    uint32_t clones; /* that were asked for. One that was never answered may have kept its name */
    bool is_flat;    /* … which was to be cut loose, once at least */
    uint64_t values[REGISTERS];
};

struct snaps {
    struct run *run;
    struct prng prng;
    bool stopping;
    bool deletes_more; /* at once, so that merges overlap */
    uint32_t ending;   /* the next of `endings` */
    enum snaps_state state;
    uint32_t node; /* index, where it is at work */
    uint64_t next_ns;
    uint32_t count, begun;
    struct snap all[SNAPS + SNAPS_LAST];
    struct client_snapshot taking;
    struct meta_call asking; /* to delete it, or for a clone */
    char image[META_NAME_MAX];
    struct snap *snap; /* that is taken, or read */
    struct client_handle *handle;
    bool is_clone; /* what is read: some registers are written again as they were */
    bool writes;
    bool compares;            /* it asks what has changed, and does not read */
    const struct snap *since; /* … since this one; NULL: what is there */
    uint64_t call_ns;
    uint8_t *extents;
    struct client_op op;
    bool busy;
    uint32_t next; /* register */
    uint8_t *buf;
};

static bool snaps_ends(const struct snaps *s)
{
    return s->ending < COUNT_OF(endings);
}

static void snaps_wait(struct snaps *s, uint64_t ms)
{
    s->state = SNAPS_WAITING;
    s->next_ns = sim_now(s->run->sim) + prng_below(&s->prng, ms) * NS_PER_MS;
}

/* ---- Taking ---- */

static void snaps_on_taken(struct client_snapshot *taking)
{
    struct snaps *s = container_of(taking, struct snaps, taking);

    run_note(s->run, "a snapshot was asked for, result", (uint64_t)-taking->result, s->begun);
    if (snaps_ends(s) && taking->result != 0)
        run_fail(s->run, "all is well, and no snapshot was taken: %d, %.100s", taking->result,
                 taking->message);
    s->ending += snaps_ends(s);
    if (taking->result != 0) {
        snaps_wait(s, 500);
        return;
    }
    s->snap->answer_ns = sim_now(s->run->sim);
    s->count++;
    s->state = SNAPS_OPENING;
}

static void snaps_take(struct snaps *s, struct cluster_node *n)
{
    s->compares = false;
    s->snap = &s->all[s->count];
    *s->snap = (struct snap){.call_ns = sim_now(s->run->sim)};
    snprintf(s->snap->name, sizeof(s->snap->name), "s%u", ++s->begun);
    s->taking = (struct client_snapshot){
        .name = s->snap->name,
        .images = "sim",
        .deadline_ns = loop_now(n->client_loop) + TAKE_LIMIT_S * NS_PER_S,
        .done = snaps_on_taken,
    };
    s->state = SNAPS_TAKING;
    client_snapshot_start(n->client, &s->taking);
}

/* ---- Reading ---- */

static void snaps_open(struct snaps *s, struct cluster_node *n)
{
    s->is_clone = s->snap->clone[0] != '\0' && (s->snap->is_gone || prng_chance(&s->prng, 1, 2));
    if (s->compares && prng_chance(&s->prng, 1, 2))
        snprintf(s->image, sizeof(s->image), "sim"); /* that everybody writes to */
    else if (s->is_clone)
        snprintf(s->image, sizeof(s->image), "%s", s->snap->clone);
    else
        snprintf(s->image, sizeof(s->image), "sim@%s", s->snap->name);
    if (client_image_open(n->client, s->image, &s->handle) != 0)
        return; /* its map is older */
    s->next = 0;
    s->writes = false;
    s->state = s->compares ? SNAPS_COMPARING : SNAPS_READING;
}

/* As if each register had been read while the snapshot was taken. */
static void snap_is_read(struct snaps *s)
{
    struct snap *t = s->snap;

    for (uint32_t i = 0; i < REGISTERS && !t->is_known; i++)
        history_add(&s->run->regs[i].history, &(struct history_op){.worker = WORKERS,
                                                                   .value = t->values[i],
                                                                   .call_ns = t->call_ns,
                                                                   .answer_ns = t->answer_ns});
    t->is_known = true;
    t->looked = s->stopping;
    client_handle_close(s->handle);
    s->handle = NULL;
    snaps_wait(s, s->stopping ? 1 : 600);
}

static void snaps_on_read(struct client_op *op)
{
    struct snaps *s = container_of(op, struct snaps, op);
    struct snap *t = s->snap;

    s->busy = false;
    if (op->result != 0) {
        checks_see_error(s->run, op->result, op, "a snapshot");
        return;
    }
    if (op->kind == CLIENT_WRITE) {
        s->writes = false;
        s->next++;
        return;
    }
    uint64_t value = get_u64(s->buf);
    for (uint64_t at = 8; at < op->len; at += 8) {
        if (get_u64(s->buf + at) != value)
            run_fail(s->run, "register %u of snapshot %s is a mixture of two writes", s->next,
                     t->name);
    }
    if (t->is_known && t->values[s->next] != value)
        run_fail(s->run, "register %u of snapshot %s was %llu, and reads %llu now", s->next,
                 t->name, (unsigned long long)t->values[s->next], (unsigned long long)value);
    t->values[s->next] = value;
    s->writes = s->is_clone && !s->stopping && prng_chance(&s->prng, 1, 2);
    s->next += !s->writes;
}

static void snaps_read(struct snaps *s, struct cluster_node *n)
{
    if (s->next == REGISTERS) {
        snap_is_read(s);
        return;
    }
    const struct reg *g = &s->run->regs[s->next];
    s->op = (struct client_op){.kind = s->writes ? CLIENT_WRITE : CLIENT_READ,
                               .handle = s->handle,
                               .offset = g->offset,
                               .len = g->len,
                               .buf = s->buf,
                               .done = snaps_on_read};
    s->busy = true;
    client_op_start(n->client, &s->op);
}

/* ---- What is there, and what has changed ---- */

/* What is said of a register is as good as a read of it. */
static void snaps_see_value(struct snaps *s, uint32_t reg, uint64_t value)
{
    const struct snap *t = s->snap;

    if (strcmp(s->image, "sim") == 0)
        history_add(&s->run->regs[reg].history,
                    &(struct history_op){.worker = WORKERS,
                                         .value = value,
                                         .call_ns = s->call_ns,
                                         .answer_ns = sim_now(s->run->sim)});
    else if (t->values[reg] != value)
        run_fail(s->run, "register %u of %s is %llu, and was said to be %llu, as in %s", reg,
                 s->image, (unsigned long long)t->values[reg], (unsigned long long)value,
                 s->since != NULL ? s->since->name : "the beginning");
}

static void snaps_on_compared(struct client_op *op)
{
    struct snaps *s = container_of(op, struct snaps, op);

    s->busy = false;
    for (uint32_t i = 0; i < REGISTERS && op->result == 0; i++) {
        const struct client_extent e = client_extents_next(op, s->run->regs[i].offset);
        if (!e.has_data)
            snaps_see_value(s, i, 0);
        if (!e.has_changed)
            snaps_see_value(s, i, s->since != NULL ? s->since->values[i] : 0);
    }
    if (op->result != 0)
        checks_see_error(s->run, op->result, op, "a comparison");
    free(s->extents);
    s->extents = NULL;
    client_handle_close(s->handle);
    s->handle = NULL;
    snaps_wait(s, 300);
}

static void snaps_compare(struct snaps *s, struct cluster_node *n)
{
    const struct snap *since = &s->all[prng_below(&s->prng, s->count)];
    char name[META_NAME_MAX];
    uint32_t number = 0;

    snprintf(name, sizeof(name), "sim@%s", since->name);
    if (!since->is_known || since->is_gone || client_snapshot_find(s->handle, name, &number) != 0)
        since = NULL;
    s->since = since;
    s->op = (struct client_op){.kind = CLIENT_EXTENTS,
                               .handle = s->handle,
                               .len = client_handle_size(s->handle),
                               .since = number,
                               .done = snaps_on_compared};
    s->op.buf = s->extents = mem_alloc_aligned(client_extents_size(s->handle, 0, s->op.len), BLOCK);
    s->call_ns = sim_now(s->run->sim);
    s->busy = true;
    client_op_start(n->client, &s->op);
}

/* ---- Deleting, and clones ---- */

/* A clone may have all it needs before it is given up, or asked for again. */
static bool is_refused(const struct meta_call *call)
{
    const int code = call->result.code;

    if (call->command.kind == META_IMAGE_FLATTEN && (code == -ENOENT || code == -EINVAL))
        return false;
    return code != 0 && code != -ETIMEDOUT;
}

static void snaps_on_asked(struct meta_call *call)
{
    struct snaps *s = container_of(call, struct snaps, asking);

    run_note(s->run, "a snapshot was deleted, cloned or flattened, result",
             (uint64_t)-call->result.code, (uint64_t)call->command.kind);
    if (is_refused(call))
        run_fail(s->run, "snapshot %s was not deleted, cloned or flattened: %d, %.100s",
                 s->snap->name, call->result.code, call->result.message);
    if (call->command.kind == META_IMAGE_CLONE && call->result.code != 0)
        s->snap->clone[0] = '\0';
    s->ending += snaps_ends(s) && call->result.code == 0;
    s->deletes_more = call->command.kind == META_SNAPSHOT_DELETE && prng_chance(&s->prng, 2, 3);
    snaps_wait(s, snaps_ends(s) || s->deletes_more ? 1 : 2000);
}

/* The number of what is asked about; 0: this node does not know it yet. */
static uint64_t snaps_number(const struct snaps *s, const struct map *map, enum meta_kind kind)
{
    const struct map_image *image = map != NULL ? map_image_by_name(map, "sim") : NULL;

    if (image != NULL && kind == META_IMAGE_FLATTEN) {
        image = map_image_by_name(map, s->snap->clone);
        return image != NULL ? image->id : 0;
    }
    const struct map_snapshot *t =
        image != NULL ? map_snapshot_by_name(map, image->id, s->snap->name) : NULL;
    return t != NULL ? t->id : 0;
}

static struct meta_command snaps_command(const struct snaps *s, enum meta_kind kind,
                                         uint64_t number, bool gives_up)
{
    if (kind == META_SNAPSHOT_DELETE)
        return (struct meta_command){.kind = META_SNAPSHOT_DELETE,
                                     .snapshot_delete = {.snapshot = number}};
    if (kind == META_IMAGE_CLONE)
        return (struct meta_command){.kind = META_IMAGE_CLONE,
                                     .image_clone = {.snapshot = number, .name = s->snap->clone}};
    return (struct meta_command){.kind = META_IMAGE_FLATTEN,
                                 .image_flatten = {.image = number, .cancel = gives_up}};
}

/* The clone is there whatever becomes of the snapshot; and the room of a deleted one is given back,
 * whatever is above or below it. */
static void snaps_ask(struct snaps *s, struct cluster_node *n, enum meta_kind kind)
{
    const uint64_t number = snaps_number(s, client_map(n->client), kind);
    bool gives_up = false;

    if (number == 0) {
        snaps_wait(s, 500);
        return;
    }
    if (kind == META_SNAPSHOT_DELETE)
        s->snap->is_gone = true;
    else if (kind == META_IMAGE_CLONE)
        snprintf(s->snap->clone, sizeof(s->snap->clone), "%c.%s",
                 'c' + (int)(s->snap->clones++ % 24), s->snap->name);
    else if (s->snap->is_flat)
        gives_up = prng_chance(&s->prng, 1, 2);
    else
        s->snap->is_flat = true;
    s->state = SNAPS_ASKING;
    s->asking = (struct meta_call){
        .loop = n->control_loop,
        .command = snaps_command(s, kind, number, gives_up),
        .deadline_ns = loop_now(n->control_loop) + ASK_LIMIT_S * NS_PER_S,
        .done = snaps_on_asked,
    };
    meta_access(n->meta)->submit(meta_access(n->meta), &s->asking);
}

/* ---- Time ---- */

static bool snap_is_there(const struct snap *t)
{
    return !t->is_gone || t->clone[0] != '\0';
}

/* One that was not read at the end, or any. */
static struct snap *snaps_choose(struct snaps *s)
{
    struct snap *t = s->count == 0 ? NULL : &s->all[prng_below(&s->prng, s->count)];

    for (uint32_t i = 0; s->stopping && i < s->count; i++) {
        if (!s->all[i].looked && snap_is_there(&s->all[i]))
            return &s->all[i];
    }
    return s->stopping || t == NULL || !snap_is_there(t) ? NULL : t;
}

static void snaps_end(struct snaps *s, struct cluster_node *n)
{
    if (endings[s->ending] == META_SNAPSHOT_BEGIN) {
        snaps_take(s, n);
        return;
    }
    s->snap = &s->all[s->count - 1];
    snaps_ask(s, n, endings[s->ending]);
}

/* What becomes of the snapshot, or of its clone; 0: it is read. */
static enum meta_kind snaps_next_wish(struct snaps *s)
{
    if (s->stopping || !s->snap->is_known || !prng_chance(&s->prng, 1, 3))
        return 0;
    if (s->snap->clone[0] != '\0' && (s->snap->is_gone || prng_chance(&s->prng, 1, 2)))
        return META_IMAGE_FLATTEN;
    if (s->snap->is_gone)
        return 0;
    return s->snap->clone[0] == '\0' && prng_chance(&s->prng, 1, 3) ? META_IMAGE_CLONE
                                                                    : META_SNAPSHOT_DELETE;
}

/* Returns false if the burst of deletions is over. */
static bool snaps_delete_another(struct snaps *s, struct cluster_node *n)
{
    const uint32_t first = s->count > 0 ? (uint32_t)prng_below(&s->prng, s->count) : 0;

    s->deletes_more = false;
    for (uint32_t i = 0; i < s->count && !s->stopping; i++) {
        s->snap = &s->all[(first + i) % s->count];
        if (s->snap->is_known && !s->snap->is_gone) {
            snaps_ask(s, n, META_SNAPSHOT_DELETE);
            return true;
        }
    }
    return false;
}

static void snaps_begin(struct snaps *s)
{
    struct run *r = s->run;
    bool is_new = !s->stopping && s->count < SNAPS && prng_chance(&s->prng, 1, 3);

    s->node = (uint32_t)prng_below(&s->prng, CLUSTER_FOUNDERS);
    struct cluster_node *n = &r->cluster.nodes[s->node];
    if (!n->running || n->stopped)
        return;
    if (snaps_ends(s)) {
        snaps_end(s, n);
    } else if (s->deletes_more && snaps_delete_another(s, n)) {
        return;
    } else if (is_new) {
        snaps_take(s, n);
    } else if ((s->snap = snaps_choose(s)) != NULL) {
        enum meta_kind kind = snaps_next_wish(s);
        if (kind != 0)
            snaps_ask(s, n, kind);
        else
            s->state = SNAPS_OPENING;
        s->compares = !s->stopping && s->snap->is_known && prng_chance(&s->prng, 1, 2);
    } else {
        snaps_wait(s, GAP_S * 1000ull);
    }
}

void snaps_step(struct snaps *s)
{
    if (s == NULL || s->busy || s->state == SNAPS_TAKING || s->state == SNAPS_ASKING ||
        sim_now(s->run->sim) < s->next_ns)
        return;
    struct cluster_node *n = &s->run->cluster.nodes[s->node];
    if (s->state == SNAPS_WAITING)
        snaps_begin(s);
    else if (!n->running || n->stopped)
        return; /* snaps_lost() is about to be called */
    else if (s->state == SNAPS_OPENING)
        snaps_open(s, n);
    else if (s->state == SNAPS_COMPARING)
        snaps_compare(s, n);
    else
        snaps_read(s, n);
}

/* A snapshot that was being taken there may be there or not: nobody asks for it. */
void snaps_lost(struct snaps *s, uint32_t node)
{
    if (s == NULL || s->state == SNAPS_WAITING || s->node != node)
        return;
    if (s->state == SNAPS_ASKING && s->asking.command.kind == META_IMAGE_CLONE)
        /* perhaps there is one: nobody uses it */
        s->snap->clone[0] = '\0';
    s->busy = false;
    s->writes = false;
    s->handle = NULL;
    free(s->extents);
    s->extents = NULL;
    snaps_wait(s, 1000);
}

void snaps_stop(struct snaps *s)
{
    if (s != NULL)
        s->stopping = true;
}

void snaps_take_last(struct snaps *s)
{
    if (s != NULL)
        s->ending = 0;
}

void snaps_read_all(struct snaps *s)
{
    for (uint32_t i = 0; s != NULL && i < s->count; i++)
        s->all[i].looked = false;
}

/* Somebody knows of a layer that has not become one with another yet. */
static bool is_folding(const struct run *r)
{
    for (uint32_t i = 0; i < CLUSTER_FOUNDERS; i++) {
        const struct cluster_node *n = &r->cluster.nodes[i];
        const struct map *map = n->running && !n->stopped ? client_map(n->client) : NULL;
        for (uint32_t k = 0; map != NULL && k < map->layers_count; k++) {
            if (map->layers[k].folds || map->layers[k].flattens != 0)
                return true;
        }
    }
    return false;
}

bool snaps_idle(const struct snaps *s)
{
    if (s == NULL)
        return true;
    for (uint32_t i = 0; i < s->count; i++) {
        if (!s->all[i].looked && snap_is_there(&s->all[i]))
            return false;
    }
    return s->state == SNAPS_WAITING && !snaps_ends(s) && !is_folding(s->run);
}

/* ---- A cut ---- */

/* When the value of a register was surely not there yet, and when it was surely gone. */
static void reg_bounds(const struct history *h, uint64_t value, uint64_t *from, uint64_t *to)
{
    const struct history_op *write = NULL;

    for (size_t i = 0; i < h->count && write == NULL; i++) {
        if (h->ops[i].write && h->ops[i].value == value)
            write = &h->ops[i];
    }
    *from = write != NULL ? write->call_ns : 0;
    *to = HISTORY_NEVER;
    for (size_t i = 0; write != NULL && i < h->count; i++) {
        const struct history_op *op = &h->ops[i];
        if (op->write && op->call_ns > write->answer_ns && op->answer_ns < *to)
            *to = op->answer_ns;
    }
}

static void snap_check(struct snaps *s, const struct snap *t)
{
    uint64_t latest = 0, earliest = HISTORY_NEVER;
    uint32_t late = 0, early = 0;

    for (uint32_t i = 0; i < REGISTERS; i++) {
        uint64_t from, to;
        if (t->values[i] == 0) /* many may have written that */
            continue;
        reg_bounds(&s->run->regs[i].history, t->values[i], &from, &to);
        if (from > latest) {
            latest = from;
            late = i;
        }
        if (to < earliest) {
            earliest = to;
            early = i;
        }
    }
    if (latest > earliest)
        run_fail(
            s->run,
            "snapshot %s is no cut: it has a write to register %u that began after what it has "
            "of register %u was over",
            t->name, late, early);
}

void snaps_check(struct snaps *s)
{
    for (uint32_t i = 0; s != NULL && i < s->count; i++) {
        if (s->all[i].is_known)
            snap_check(s, &s->all[i]);
    }
}

/* ---- All of them ---- */

struct snaps *snaps_create(struct run *r)
{
    struct snaps *s = mem_zalloc(sizeof(*s));

    s->run = r;
    s->ending = COUNT_OF(endings);
    prng_init(&s->prng, mix64(r->result->seed ^ 0x736e617073ull));
    s->buf = mem_alloc_aligned(BLOCK, BLOCK);
    return s;
}

void snaps_free(struct snaps *s)
{
    if (s == NULL)
        return;
    free(s->extents);
    free(s->buf);
    free(s);
}
