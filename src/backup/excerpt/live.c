#include "backup/excerpt/live.h"

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"
#include "host/interrupt.h"

enum { CALL_MS = 60000, WAIT_MS = 100 };

struct live *live_open(struct worker *w)
{
    const struct client_net *net = &w->io.way.net;
    const struct volumes_config config = {.loop = w->io.loop,
                                          .net = net->net,
                                          .client = net->client,
                                          .meta = meta_remote_access(net->remote)};
    struct live *l = mem_zalloc(sizeof(*l));

    l->w = w;
    l->data = mem_alloc_aligned(IMAGE_PIECE, IMAGE_BLOCK);
    check(volumes_open(&config, &l->volumes) == 0);
    return l;
}

void live_close(struct live *l)
{
    volumes_close(l->volumes);
    free(l->data);
    free(l);
}

int live_fail(const struct live *l, int error, struct problem *p)
{
    const struct map_volume *v = map_volume(worker_map(l->w), l->volume);

    if (!l->is_tidying && image_io_interrupted(p) < 0)
        return -1;
    if (v == NULL)
        return problem_set(p, PROBLEM_FAILED, "deleted", "the volume was deleted meanwhile");
    if (error == -ETIMEDOUT || error == -EAGAIN)
        return problem_set(p, PROBLEM_TIMED_OUT, "timed_out",
                           "volume %s does not answer: see skerry status", v->name);
    if (error == -ESTALE || error == -ECANCELED)
        return problem_set(p, PROBLEM_FAILED, "changed",
                           "the restored data in volume %s was changed meanwhile", v->name);
    problem_set(p, PROBLEM_FAILED, "write_failed", "cannot write to volume %s: %s", v->name,
                strerror(-error));
    if (error == -ENOSPC || error == -EDQUOT)
        problem_action(p, "see skerry df, and the limits in skerry volume show %s", v->name);
    return -1;
}

/* ---- Requests ---- */

static void wake(struct live *l)
{
    l->w->io.replies++; /* so that the worker does not count as stuck */
    l->w->io.is_woken = true;
    loop_stop(l->w->io.loop);
}

static void on_answer(struct volume_call *call)
{
    call->done = NULL;
    wake(container_of(call, struct live, call));
}

/* Runs the loop for a moment. Returns whether the request in flight should be cancelled. */
static bool wait_or_cancel(struct live *l, uint64_t deadline_ns)
{
    struct problem ignored;
    const bool is_interrupted = image_io_rest(&l->w->io, WAIT_MS, &ignored) < 0;

    return (is_interrupted && !l->is_tidying) || loop_now(l->w->io.loop) >= deadline_ns;
}

/* Even an interrupt waits for the call, which borrows our buffers. */
static int call(struct live *l, struct volume_call call, size_t len, struct problem *p)
{
    if (!l->is_tidying && (image_io_interrupted(p) < 0 || worker_tick(l->w, p) < 0))
        return -1;
    if (len == 0)
        return live_fail(l, -EINVAL, p);
    l->call = call;
    l->call.volume = l->volume;
    l->call.request = (struct slice){l->request, len};
    l->call.reply = l->reply;
    l->call.reply_size = sizeof(l->reply);
    l->call.conn_ns = loop_now(l->w->io.loop);
    l->call.deadline_ns = l->call.conn_ns + CALL_MS * NS_PER_MS;
    l->call.done = on_answer;
    volume_call_start(l->volumes, &l->call);
    while (l->call.done != NULL) {
        if (wait_or_cancel(l, UINT64_MAX))
            volume_call_cancel(&l->call);
    }
    return l->call.result == 0 ? 0 : live_fail(l, l->call.result, p);
}

int live_query_files(struct live *l, const struct fs_request *request, uint32_t write,
                     struct fs_reply *reply, struct problem *p)
{
    const enum fs_op op = request->op;
    const bool reads = op == FS_GETATTR || op == FS_LOOKUP || op == FS_READDIR;
    const struct volume_call how = {.changes = !reads && write == 0,
                                    .repeats = op == FS_WRITTEN || op == FS_NOT_WRITTEN,
                                    .write = write};

    if (call(l, how, fs_request_encode(request, l->request, sizeof(l->request)), p) < 0)
        return -1;
    const int error = fs_reply_decode((struct slice){l->reply, l->call.reply_len}, reply);
    return error == 0 ? 0 : live_fail(l, error, p);
}

int live_query_buckets(struct live *l, const struct bucket_request *request,
                       struct bucket_reply *reply, struct problem *p)
{
    const enum bucket_op op = request->op;
    const struct volume_call how = {.changes = op != BUCKET_GET && op != BUCKET_LIST &&
                                               op != BUCKET_UPLOADS && op != BUCKET_CONFIGURATION};

    if (call(l, how, bucket_request_encode(request, l->request, sizeof(l->request)), p) < 0)
        return -1;
    const int error = bucket_reply_decode((struct slice){l->reply, l->call.reply_len}, reply);
    return error == 0 ? 0 : live_fail(l, error, p);
}

static void on_written(struct volume_io *io)
{
    io->done = NULL;
    wake(container_of(io, struct live, io));
}

int live_write(struct live *l, uint64_t file, uint32_t epoch, uint32_t named_epoch)
{
    const uint64_t deadline_ns = loop_now(l->w->io.loop) + CALL_MS * NS_PER_MS;
    bool is_cancelled = false;

    l->io = (struct volume_io){.volume = l->volume,
                               .file = file,
                               .offset = l->data_offset,
                               .len = l->data_len,
                               .epoch = epoch,
                               .named_epoch = named_epoch,
                               .buf = l->data,
                               .kind = CLIENT_WRITE,
                               .done = on_written};
    volume_io_start(l->volumes, &l->io);
    while (l->io.done != NULL) {
        if (wait_or_cancel(l, deadline_ns) && l->io.done != NULL && !is_cancelled) {
            is_cancelled = true;
            volume_io_cancel(&l->io);
        }
    }
    return is_cancelled && l->io.result != 0 ? -ETIMEDOUT : l->io.result;
}

/* ---- The job ---- */

int live_settle(struct live *l, const struct backup_point *point, struct problem *p)
{
    const struct meta_command settle = {
        .kind = META_BACKUP_SETTLE,
        .backup_settle = {WORKER_TURN(l->w), (uint32_t)point->run, (uint64_t)point->time_ms}};

    return worker_command(l->w, settle, p);
}

/* A job that is newer than ours may be missing only because our map is old. */
bool live_job_is_over(const struct live *l, uint64_t job)
{
    if (job > l->w->job.id)
        return false;
    const struct map_backup_job *j = map_backup_job(worker_map(l->w), (uint32_t)job);
    return j == NULL || j->due_ms == 0;
}

bool live_gives_up(struct live *l, const struct problem *p)
{
    struct worker *w = l->w;
    struct problem ignored;

    w->retries = p->kind == PROBLEM_TIMED_OUT || p->kind == PROBLEM_UNREACHABLE ||
                 strcmp(p->code, "changed") == 0;
    /* The report proves that the job is still this worker's. */
    if (!w->retries && !worker_must_stop(w, p) && worker_report(w, &ignored) == 0)
        return true;
    image_io_rest(&w->io, WAIT_MS, &ignored); /* for the map that shows a cancellation */
    return live_job_is_over(l, w->job.id);
}
