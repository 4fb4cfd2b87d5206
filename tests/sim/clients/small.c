#include "tests/sim/clients/small.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mark.h"
#include "base/pool.h"
#include "tests/sim/checks/checks.h"
#include "volume/fs/fs.h"
#include "volume/volume.h"

enum { CLIENT = 150, FILES = 4, FILE_MAX = 2 * FS_INLINE_MAX, CALL_LIMIT_S = 10 };

/* A round. Each stage is done for all files before the next; file 0 is never removed. */
enum stage {
    CREATE,
    WRITE,
    VERIFY,
    CHANGE,
    VERIFY_AGAIN,
    REMOVE,
    AWAIT_FREEING,
    VERIFY_FREED,
    CHECK
};

struct small_file {
    uint64_t number, size;
    uint8_t bytes[FILE_MAX];
};

struct small {
    struct run *run;
    struct prng prng;
    enum stage stage;
    uint32_t index; /* of the file */
    bool is_busy, is_stopping;
    bool moves; /* the file's objects are next */
    uint32_t node, number;
    uint64_t began_ns, next_ns;
    struct fs_request request;
    struct volume_call call;
    struct volume_io io;
    struct small_file files[FILES];
    uint8_t buf[FILE_MAX], encoded[FS_REQUEST_MAX], reply[FILE_MAX];
};

/* ---- What comes next ---- */

static bool is_write(enum fs_op op)
{
    return op == FS_WRITE_CHECK || op == FS_WRITTEN || op == FS_NOT_WRITTEN;
}

static void restart(struct small *s)
{
    s->moves = s->stage == VERIFY_FREED;
    s->number++;
    s->began_ns = sim_now(s->run->sim);
    s->next_ns =
        s->began_ns + prng_below(&s->prng, s->stage == AWAIT_FREEING ? 800 : 50) * NS_PER_MS;
    s->request.text.len = 0;
    if (is_write(s->request.op))
        s->request.op = FS_WRITE_CHECK;
}

static void plan_change(struct small *s, struct fs_request *q)
{
    const uint64_t end = 1 + prng_below(&s->prng, s->stage == WRITE ? FS_INLINE_MAX : FILE_MAX);

    if (s->stage == CHANGE && prng_chance(&s->prng, 1, 3)) {
        q->op = FS_SETATTR;
        q->set_mask = FS_SET_SIZE;
        q->set.size = prng_chance(&s->prng, 1, 3) ? 0 : end;
        return;
    }
    q->op = FS_WRITE_CHECK;
    q->cookie = (uint64_t)CLIENT << 32 | s->number;
    q->offset = prng_below(&s->prng, end);
    q->len = end - q->offset;
    memset(s->buf, (int)(s->number % 255 + 1), FILE_MAX);
}

static void plan(struct small *s)
{
    static const char names[FILES + 1] = "abcd";
    const struct small_file *f = &s->files[s->index];
    struct fs_request *q = &s->request;

    *q = (struct fs_request){.op = FS_READ_CHECK, .file = f->number, .plus = true};
    if (s->stage == CREATE || s->stage == REMOVE)
        *q = (struct fs_request){.op = s->stage == CREATE ? FS_CREATE : FS_REMOVE,
                                 .file = FS_ROOT,
                                 .name = {names + s->index, 1}};
    else if (s->stage == AWAIT_FREEING || s->stage == CHECK)
        *q = (struct fs_request){
            .op = s->stage == CHECK ? FS_CHECK : FS_STATFS, .file = FS_ROOT, .plus = true};
    else if (s->stage == WRITE || s->stage == CHANGE)
        plan_change(s, q);
    else
        q->len = f->size;
    s->node = (uint32_t)prng_below(&s->prng, CLUSTER_FOUNDERS);
    restart(s);
}

static void advance(struct small *s)
{
    if (++s->index == FILES || s->stage == AWAIT_FREEING || s->stage == CHECK) {
        s->stage = s->stage == CHECK ? CREATE : s->stage + 1;
        s->index = s->stage == REMOVE || s->stage == VERIFY_FREED;
    }
    plan(s);
}

static void verify(struct small *s, struct slice found)
{
    struct small_file *f = &s->files[s->index];

    if (found.len != f->size || memcmp(found.base, f->bytes, found.len) != 0)
        run_fail(s->run, "small file %llu %s", (unsigned long long)f->number,
                 s->stage == VERIFY_FREED ? "was forgotten, but not freed" : "has wrong bytes");
    MARK_IF(s->stage == VERIFY_FREED, removed_file_is_found_freed);
    if (s->stage == VERIFY_FREED)
        f->size = 0;
    advance(s);
}

/* ---- Requests to the owner ---- */

static void take_change(struct small *s, const struct fs_reply *reply)
{
    const struct fs_request *q = &s->request;
    struct small_file *f = &s->files[s->index];

    if (q->op == FS_CREATE)
        f->number = reply->attr.file;
    if (q->op == FS_SETATTR)
        f->size = q->set.size;
    if (f->size < q->offset + q->len)
        f->size = q->offset + q->len;
    memcpy(f->bytes + q->offset, s->buf, q->len);
    const uint64_t kept = q->op == FS_REMOVE ? 0 : f->size;
    memset(f->bytes + kept, 0, FILE_MAX - kept);
    if (q->op != FS_REMOVE && reply->attr.size != f->size)
        run_fail(s->run, "small file %llu has a wrong size", (unsigned long long)f->number);
    advance(s);
}

static void take_reply(struct small *s, const struct fs_reply *reply)
{
    struct fs_request *q = &s->request;

    q->cuts = reply->cuts;
    if (q->op == FS_WRITE_CHECK && reply->wants_bytes) {
        q->op = FS_WRITTEN;
        q->text = (struct slice){s->buf, q->len};
        q->count = (uint32_t)s->call.owner_epoch;
    } else if (q->op == FS_READ_CHECK && reply->text.len > 0) {
        verify(s, reply->text);
    } else if (q->op == FS_WRITE_CHECK || q->op == FS_READ_CHECK) {
        s->moves = true;
    } else if (q->op == FS_CHECK && reply->text.len > 0) {
        run_fail(s->run, "volume check: %.*s", (int)reply->text.len,
                 (const char *)reply->text.base);
    } else if (q->op == FS_STATFS && reply->bytes_freeing > 0) {
        restart(s);
    } else if (q->op == FS_STATFS || q->op == FS_CHECK) {
        advance(s);
    } else {
        take_change(s, reply);
    }
}

static void on_answer(struct volume_call *call)
{
    struct small *s = container_of(call, struct small, call);
    const enum fs_op op = s->request.op;
    struct fs_reply reply;

    s->is_busy = false;
    if (call->result == -ETIMEDOUT) /* it is repeated under the same number */
        return;
    if (call->result != 0 ||
        fs_reply_decode((struct slice){s->reply, call->reply_len}, &reply) != 0) {
        run_fail(s->run, "operation %u on a small file ends with %d", op, call->result);
    } else if (op == FS_NOT_WRITTEN || (op == FS_WRITTEN && reply.status == -EAGAIN)) {
        restart(s);
    } else if (reply.status != 0) {
        checks_see_answer(s->run, reply.status, s->began_ns, "a small file");
        restart(s);
    } else {
        take_reply(s, &reply);
    }
}

static void call_start(struct small *s, struct cluster_node *n, uint32_t volume)
{
    const enum fs_op op = s->request.op;
    const bool changes = op == FS_CREATE || op == FS_SETATTR || op == FS_REMOVE;

    s->call = (struct volume_call){
        .volume = volume,
        .request = {s->encoded, fs_request_encode(&s->request, s->encoded, sizeof(s->encoded))},
        .changes = changes,
        .repeats = op == FS_WRITTEN || op == FS_NOT_WRITTEN,
        .client = changes ? CLIENT : 0,
        .id = changes ? s->number : 0,
        .write = is_write(op) ? s->number : 0,
        .conn_ns = loop_now(n->client_loop),
        .reply = s->reply,
        .reply_size = sizeof(s->reply),
        .deadline_ns = loop_now(n->client_loop) + CALL_LIMIT_S * NS_PER_S,
        .done = on_answer,
    };
    volume_call_start(n->volumes, &s->call);
}

/* ---- Objects ---- */

static void on_io(struct volume_io *io)
{
    struct small *s = container_of(io, struct small, io);

    s->is_busy = s->moves = false;
    if (io->kind == CLIENT_WRITE && (io->result == -ENOSPC || io->result == -EAGAIN)) {
        s->request.op = FS_NOT_WRITTEN;
    } else if (io->result != 0) {
        if (io->result != -EKEYREVOKED && io->result != -EPERM)
            checks_see_answer(s->run, io->result, s->began_ns, "a small file");
        restart(s);
    } else if (io->kind == CLIENT_READ) {
        verify(s, (struct slice){s->buf, io->len});
    } else {
        s->request.op = FS_WRITTEN;
    }
}

static void io_start(struct small *s, struct cluster_node *n, uint32_t volume)
{
    const bool writes = is_write(s->request.op);

    s->io = (struct volume_io){
        .volume = volume,
        .file = s->request.file,
        .offset = s->request.offset,
        .len = s->request.len,
        .epoch = writes ? (uint32_t)s->call.owner_epoch : 0,
        .buf = s->buf,
        .kind = writes ? CLIENT_WRITE : CLIENT_READ,
        .done = on_io,
    };
    volume_io_start(n->volumes, &s->io);
}

/* ---- The run ---- */

void small_step(struct small *s)
{
    if (s == NULL || s->is_busy || s->is_stopping || sim_now(s->run->sim) < s->next_ns)
        return;
    struct cluster_node *n = &s->run->cluster.nodes[s->node];
    const struct map *map = n->running && !n->stopped ? client_map(n->client) : NULL;
    const struct map_volume *volume = map != NULL ? map_volume_by_name(map, "home") : NULL;
    if (volume == NULL) {
        small_lost(s, s->node);
        return;
    }
    s->is_busy = true;
    if (s->moves)
        io_start(s, n, volume->id);
    else
        call_start(s, n, volume->id);
}

void small_lost(struct small *s, uint32_t node)
{
    if (s == NULL || s->node != node)
        return;
    s->is_busy = false;
    s->node = (node + 1) % CLUSTER_FOUNDERS;
    if (is_write(s->request.op))
        restart(s);
}

void small_stop(struct small *s)
{
    if (s != NULL)
        s->is_stopping = true;
}

bool small_idle(const struct small *s)
{
    return s == NULL || !s->is_busy;
}

struct small *small_create(struct run *r)
{
    struct small *s = mem_zalloc(sizeof(*s));

    s->run = r;
    s->number = CLIENT << 20; /* other clients write through the same gateways */
    s->request = (struct fs_request){.op = FS_CREATE, .file = FS_ROOT, .name = {"a", 1}};
    prng_init(&s->prng, mix64(r->result->seed ^ 0x736d616c6cULL));
    return s;
}

void small_free(struct small *s)
{
    free(s);
}
