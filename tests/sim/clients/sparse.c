#include "tests/sim/clients/sparse.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mark.h"
#include "base/pool.h"
#include "tests/sim/checks/checks.h"
#include "volume/fs/fs.h"
#include "volume/volume.h"

enum { CLIENT = 100, LEN_MAX = 8192, FILE_MAX = 4 * LEN_MAX, CALL_LIMIT_S = 10 };

enum { WRITE_FIRST = CLIENT << 20 }; /* the node's NFS server numbers its WRITEs from 1 */

/* In this order, then again from APPEND. END_EPOCH is sometimes skipped. */
enum stage { CREATE, APPEND, ABANDON, END_EPOCH, GROW, VERIFY, TRUNCATE };

struct sparse {
    struct run *run;
    struct prng prng;
    enum stage stage;
    bool is_busy, is_stopping;
    bool moves; /* the owner has allowed the request: its bytes are next */
    uint32_t node, abandoned_node;
    uint32_t number; /* of the request, or of the WRITE */
    uint64_t file, size, began_ns, next_ns;
    struct fs_request request;
    struct volume_call call;
    struct volume_io io;
    struct meta_call fence;
    uint8_t *buf;
    uint8_t expected[FILE_MAX], encoded[FS_REQUEST_MAX], reply[4096];
};

/* ---- What comes next ---- */

static bool is_write(enum fs_op op)
{
    return op == FS_WRITE_CHECK || op == FS_WRITTEN || op == FS_NOT_WRITTEN;
}

static void restart_stage(struct sparse *s)
{
    s->moves = false;
    s->number++;
    s->began_ns = sim_now(s->run->sim);
    s->next_ns = s->began_ns + prng_below(&s->prng, 400) * NS_PER_MS;
    if (is_write(s->request.op))
        s->request.op = FS_WRITE_CHECK;
}

static void plan_write(struct sparse *s, uint64_t offset)
{
    s->request = (struct fs_request){.op = FS_WRITE_CHECK,
                                     .file = s->file,
                                     .cookie = s->number,
                                     .offset = offset,
                                     .len = 1 + prng_below(&s->prng, LEN_MAX)};
    memset(s->buf, (int)(s->number % 255 + 1), LEN_MAX);
}

static void plan_resize(struct sparse *s, uint64_t size)
{
    s->request = (struct fs_request){
        .op = FS_SETATTR, .file = s->file, .set_mask = FS_SET_SIZE, .set = {.size = size}};
}

static void next_stage(struct sparse *s)
{
    s->stage = s->stage == TRUNCATE ? APPEND : s->stage + 1;
    if (s->stage == END_EPOCH && prng_chance(&s->prng, 1, 3))
        s->stage = GROW;
    if (s->stage == APPEND || s->stage == ABANDON)
        plan_write(s, s->size);
    else if (s->stage == GROW && prng_chance(&s->prng, 1, 2))
        plan_write(s, s->size + LEN_MAX);
    else if (s->stage == GROW)
        plan_resize(s, s->size + LEN_MAX);
    else if (s->stage == VERIFY)
        s->request = (struct fs_request){.op = FS_READ_CHECK, .file = s->file, .len = s->size};
    else if (s->stage == TRUNCATE)
        plan_resize(s, prng_below(&s->prng, LEN_MAX));
    s->node = (uint32_t)prng_below(&s->prng, CLUSTER_FOUNDERS);
    restart_stage(s);
}

/* ---- Requests to the owner ---- */

static void take_change(struct sparse *s, const struct fs_reply *reply)
{
    const struct fs_request *q = &s->request;

    s->file = reply->attr.file;
    s->size = q->op == FS_WRITTEN ? q->offset + q->len : q->set.size;
    if (reply->attr.size != s->size)
        run_fail(s->run, "a file has %llu bytes, not %llu", (unsigned long long)reply->attr.size,
                 (unsigned long long)s->size);
    memcpy(s->expected + q->offset, s->buf, q->len);
    memset(s->expected + s->size, 0, FILE_MAX - s->size);
    next_stage(s);
}

static void on_answer(struct volume_call *call)
{
    struct sparse *s = container_of(call, struct sparse, call);
    const enum fs_op op = s->request.op;
    struct fs_reply reply;

    s->is_busy = false;
    if (call->result == -ETIMEDOUT) /* it is repeated under the same number */
        return;
    if (call->result != 0 ||
        fs_reply_decode((struct slice){s->reply, call->reply_len}, &reply) != 0) {
        run_fail(s->run, "operation %u on a sparse file ends with %d", op, call->result);
    } else if (op == FS_NOT_WRITTEN || (op == FS_WRITTEN && reply.status == -EAGAIN)) {
        restart_stage(s);
    } else if (reply.status != 0) {
        checks_see_answer(s->run, reply.status, s->began_ns, "a sparse file");
        restart_stage(s);
    } else if (op == FS_WRITE_CHECK || op == FS_READ_CHECK) {
        s->request.cuts = reply.cuts;
        s->moves = true;
    } else {
        take_change(s, &reply);
    }
}

static void call_start(struct sparse *s, struct cluster_node *n, uint32_t volume)
{
    const enum fs_op op = s->request.op;
    const bool changes = op == FS_CREATE || op == FS_SETATTR;

    s->call = (struct volume_call){
        .volume = volume,
        .request = {s->encoded, fs_request_encode(&s->request, s->encoded, sizeof(s->encoded))},
        .changes = changes,
        .repeats = op == FS_WRITTEN || op == FS_NOT_WRITTEN,
        .client = changes ? CLIENT : 0,
        .id = changes ? s->number : 0,
        .write = is_write(op) ? WRITE_FIRST + s->number : 0,
        .conn_ns = loop_now(n->client_loop),
        .reply = s->reply,
        .reply_size = sizeof(s->reply),
        .deadline_ns = loop_now(n->client_loop) + CALL_LIMIT_S * NS_PER_S,
        .done = on_answer,
    };
    volume_call_start(n->volumes, &s->call);
}

/* ---- Bytes ---- */

static void verify(struct sparse *s)
{
    MARK(file_has_grown_over_an_unreported_write);
    for (uint32_t i = 0; i < s->size; i++) {
        if (s->buf[i] != s->expected[i]) {
            run_fail(s->run, "byte %u of a sparse file is %u, not %u", i, s->buf[i],
                     s->expected[i]);
            return;
        }
    }
}

static void on_io(struct volume_io *io)
{
    struct sparse *s = container_of(io, struct sparse, io);

    s->is_busy = s->moves = false;
    if (io->kind == CLIENT_WRITE && (io->result == -ENOSPC || io->result == -EAGAIN)) {
        s->request.op = FS_NOT_WRITTEN;
    } else if (io->result != 0) {
        if (io->result != -EKEYREVOKED && io->result != -EPERM)
            checks_see_answer(s->run, io->result, s->began_ns, "a sparse file");
        restart_stage(s);
    } else if (s->stage == VERIFY) {
        verify(s);
        next_stage(s);
    } else if (s->stage == ABANDON) {
        s->abandoned_node = s->node;
        next_stage(s);
    } else {
        s->request.op = FS_WRITTEN;
    }
}

static void io_start(struct sparse *s, struct cluster_node *n, uint32_t volume)
{
    s->io = (struct volume_io){
        .volume = volume,
        .file = s->file,
        .offset = s->request.offset,
        .len = s->request.len,
        .epoch = s->stage == VERIFY ? 0 : (uint32_t)s->call.owner_epoch,
        .buf = s->buf,
        .kind = s->stage == VERIFY ? CLIENT_READ : CLIENT_WRITE,
        .done = on_io,
    };
    volume_io_start(n->volumes, &s->io);
}

/* ---- A new epoch: the owner then knows as little as that of a clone ---- */

static void on_fenced(struct meta_call *call)
{
    struct sparse *s = container_of(call, struct sparse, fence);

    s->is_busy = false;
    next_stage(s);
}

static void fence_start(struct sparse *s, struct cluster_node *n, const struct map_image *image)
{
    s->fence = (struct meta_call){
        .loop = n->client_loop,
        .command = {.kind = META_IMAGE_FENCE,
                    .image_fence = {.image = image->id, .epoch = image->epoch}},
        .deadline_ns = loop_now(n->client_loop) + CALL_LIMIT_S * NS_PER_S,
        .done = on_fenced,
    };
    meta_access(n->meta)->submit(meta_access(n->meta), &s->fence);
}

/* ---- The run ---- */

void sparse_step(struct sparse *s)
{
    if (s == NULL || s->is_busy || s->is_stopping || sim_now(s->run->sim) < s->next_ns)
        return;
    struct cluster_node *n = &s->run->cluster.nodes[s->node];
    const struct map *map = n->running && !n->stopped ? client_map(n->client) : NULL;
    const struct map_volume *volume = map != NULL ? map_volume_by_name(map, "home") : NULL;
    /* A gateway that abandons a WRITE plays dead. */
    if (volume == NULL || (s->stage == GROW && s->node == s->abandoned_node)) {
        sparse_lost(s, s->node);
        return;
    }
    s->is_busy = true;
    if (s->stage == END_EPOCH)
        fence_start(s, n, map_image(map, volume->image));
    else if (s->moves)
        io_start(s, n, volume->id);
    else
        call_start(s, n, volume->id);
}

void sparse_lost(struct sparse *s, uint32_t node)
{
    if (s == NULL || s->node != node)
        return;
    s->is_busy = false;
    s->node = (node + 1) % CLUSTER_FOUNDERS;
    if (is_write(s->request.op))
        restart_stage(s);
}

void sparse_stop(struct sparse *s)
{
    if (s != NULL)
        s->is_stopping = true;
}

bool sparse_idle(const struct sparse *s)
{
    return s == NULL || !s->is_busy;
}

struct sparse *sparse_create(struct run *r)
{
    struct sparse *s = mem_zalloc(sizeof(*s));

    s->run = r;
    s->number = 1;
    s->request = (struct fs_request){.op = FS_CREATE, .file = FS_ROOT, .name = {"sparse", 6}};
    s->buf = mem_alloc_aligned(FILE_MAX, 4096);
    prng_init(&s->prng, mix64(r->result->seed ^ 0x737061727365ull));
    return s;
}

void sparse_free(struct sparse *s)
{
    if (s != NULL)
        free(s->buf);
    free(s);
}
