#include "transfer/image_io.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"
#include "host/api.h"
#include "host/interrupt.h"
#include "host/setup.h"
#include "meta/copy.h"
#include "meta/loss.h"

enum {
    CONNECT_MS = 10000,
    LOOK_MS = 10000,
    COMMAND_MS = 30000,
    SNAPSHOT_MS = 4000, /* writes wait during a snapshot, and the cluster gives up after 5 s */
    SILENCE_MS = 8000,  /* longer than a failover takes */
    GIVE_UP_MS = 30000,
    TICK_MS = 200,     /* the longest delay until a signal is noticed */
    REVISION_MS = 256, /* a map that takes longer is asked for with a look */
    PIPE_MS = 20,
    PROGRESS_MS = 500,
    LEAVE_MS = 2000,
    LEAVE_SOON_MS = 200, /* replaces LEAVE_MS after an interrupt */
};

struct image_session {
    struct client_session session;
    struct image_session *next;
};

/* The request of one step. An array of them is allocated and freed as a whole. */
struct image_flight {
    struct image_io *io;
    struct image_step *step;   /* NULL: it is not awaited, or no longer */
    struct image_flight *next; /* of an array's first: the next array in io->abandoned */
    union {
        struct meta_call call;
        struct client_fence fence;
        struct client_snapshot snapshot;
    };
};

#define FENCE_REFUSAL "somebody else has changed the image meanwhile"

int image_io_interrupted(struct problem *p)
{
    return !interrupt_has_come()
               ? 0
               : problem_set(p, PROBLEM_INTERRUPTED, "interrupted", "interrupted");
}

/* ---- Running the event loop while the command waits ---- */

static void wake(struct image_io *io)
{
    io->is_woken = true;
    loop_stop(io->loop);
}

static void wake_on_reply(struct image_io *io)
{
    io->replies++;
    io->silent_ticks = 0;
    wake(io);
}

static void on_timer(struct loop_timer *t)
{
    wake(container_of(t, struct image_io, timer));
}

static void on_session(struct task *task)
{
    wake_on_reply(container_of(task, struct image_io, watcher));
}

static void wait_some(struct image_io *io, uint64_t ms)
{
    io->is_woken = false;
    loop_timer_start(io->loop, &io->timer, loop_now(io->loop) + ms * NS_PER_MS);
    while (!io->is_woken)
        loop_run(io->loop);
}

/* Waits for one tick. Like a guest, a command waits for I/O without a limit, but it prints a notice
 * after SILENCE_MS. The silence is counted in ticks, since the clock also runs while a slow file or
 * Ctrl-Z blocks this process. */
static void wait_for_cluster(struct image_io *io)
{
    wait_some(io, TICK_MS);
    if (++io->silent_ticks == SILENCE_MS / TICK_MS && !io->transfer->is_quiet)
        fprintf(stderr, "%swaiting: a request has got no answer for %d s (see skerry status)\n",
                io->printed_ns != 0 ? "\n" : "", SILENCE_MS / 1000);
}

static int may_wait(const struct image_io *io, struct problem *p)
{
    if (io->gives_up && io->silent_ticks >= GIVE_UP_MS / TICK_MS)
        return problem_set(p, PROBLEM_TIMED_OUT, "timed_out",
                           "no answer for %d s: see skerry status", GIVE_UP_MS / 1000);
    return cluster_check_member(&io->way, p) < 0 ? -1 : image_io_interrupted(p);
}

int image_io_await_file(struct image_io *io, int file, short events, struct problem *p)
{
    struct pollfd f = {.fd = file, .events = events};

    while (image_io_interrupted(p) == 0) {
        /* Also if the file is always ready: writing a large hole sends no request for minutes. */
        if (io != NULL && loop_now(io->loop) - io->loop_ran_ns >= PIPE_MS * NS_PER_MS) {
            io->loop_ran_ns = loop_now(io->loop);
            wait_some(io, 0);
        }
        if (poll(&f, 1, PIPE_MS) > 0)
            return 0;
    }
    return -1;
}

/* ---- Open and close ---- */

static int await_map(struct image_io *io, struct problem *p)
{
    const uint64_t until = loop_now(io->loop) + CONNECT_MS * NS_PER_MS;

    while (client_map(io->way.net.client) == NULL) {
        if (image_io_interrupted(p) < 0 || cluster_check_member(&io->way, p) < 0)
            return -1;
        if (loop_now(io->loop) >= until)
            return cluster_fail_unreachable(&io->way, p);
        wait_some(io, 10);
    }
    return 0;
}

/* Checks that the admin socket, which takes the API requests, and the node directory, through which
 * the data moves, belong to one cluster. If either is unusable, the check passes: its first real
 * use reports the error. */
static int check_one_cluster(const struct transfer *t, const char *dir, struct problem *p)
{
    char admin[NODEDIR_PATH_MAX], own[NODEDIR_PATH_MAX], ours[UUID_TEXT];
    struct identity id;
    struct problem ignored;
    json_t *status;

    if ((t->target.dir != NULL && t->target.admin == NULL) || target_is_client_host(&t->target) ||
        target_admin_path(&t->target, admin, sizeof(admin), &ignored) < 0 ||
        (nodedir_running(dir) != 0 && nodedir_admin_path(dir, own, sizeof(own)) == 0 &&
         strcmp(own, admin) == 0) ||
        nodedir_read_identity(dir, &id, &ignored) < 0 ||
        api_call(admin, "GET", "status", NULL, LOOK_MS / 1000, &status, &ignored) < 0)
        return 0;
    const char *theirs = api_text_of(status, "cluster");
    uuid_encode(id.cluster, ours);
    /* A node without a map reports an empty or all-zero cluster ID. */
    const bool is_one = strcmp(ours, theirs) == 0 || theirs[strspn(theirs, "0-")] == '\0';
    json_decref(status);
    if (is_one)
        return 0;
    problem_set(p, PROBLEM_USAGE, "two_clusters", "%.100s and %.100s belong to different clusters",
                admin, dir);
    problem_action(p, "name the directory of that socket's node with --dir DIR");
    return -1;
}

int image_io_open(struct image_io *io, const struct transfer *t, const char *what,
                  struct problem *p)
{
    char dir[NODEDIR_PATH_MAX];

    *io = (struct image_io){.transfer = t, .what = what};
    loop_timer_init(&io->timer, on_timer);
    task_init(&io->watcher, on_session);
    if (t->target.connect != NULL) {
        problem_set(p, PROBLEM_USAGE, "runs_on_a_node", "this command must run on a node");
        problem_why(p, "image data does not pass through the admin API");
        problem_action(p, "run it there, without --connect, and transfer the data over ssh");
        return -1;
    }
    if (cluster_dir(&t->target, dir, p) < 0 || check_one_cluster(t, dir, p) < 0)
        return -1;
    int error = loop_create(&io->loop, LOOP_AUTO, 512);
    if (error != 0)
        return setup_no_loop(LOOP_AUTO, error, p);
    signal(SIGPIPE, SIG_IGN);
    interrupt_catch();
    if (cluster_open(&io->way, io->loop, dir, p) < 0 || await_map(io, p) < 0)
        return -1;
    io->begun_ns = loop_now(io->loop);
    return 0;
}

static void on_left(struct meta_call *call)
{
    wake(container_of(call, struct image_io, leave));
}

static void leave(struct image_io *io)
{
    const uint64_t ms = interrupt_has_come() ? LEAVE_SOON_MS : LEAVE_MS;

    io->leave = (struct meta_call){
        .loop = io->loop,
        .deadline_ns = loop_now(io->loop) + ms * NS_PER_MS,
        .done = on_left,
    };
    if (cluster_leave(&io->way, &io->leave))
        wait_some(io, ms);
}

void image_io_close(struct image_io *io)
{
    if (io->way.net.client != NULL && client_map(io->way.net.client) != NULL)
        leave(io);
    if (io->loop != NULL)
        loop_halt(io->loop);
    cluster_close(&io->way);
    if (io->loop != NULL)
        loop_destroy(io->loop);
    io->loop = NULL;
    while (io->sessions != NULL) {
        struct image_session *s = io->sessions;
        io->sessions = s->next;
        free(s);
    }
    while (io->abandoned != NULL) {
        struct image_flight *flights = io->abandoned;
        io->abandoned = flights->next;
        free(flights);
    }
    if (io->single != NULL)
        free(io->single->op.buf);
    free(io->single);
}

/* ---- Images ---- */

/* A failed map refresh does not wake the command, so it is retried at the next tick. */
static void on_look(struct client_look *l)
{
    l->done = NULL;
    if (client_look_was_answered(l))
        wake_on_reply(container_of(l, struct image_io, look));
}

static int await_look(struct image_io *io, struct problem *p)
{
    while (io->look.done != NULL) {
        if (may_wait(io, p) < 0)
            return -1;
        wait_for_cluster(io);
    }
    return 0;
}

/* Callers need this after a change through the admin API, which this process's map may not show
 * yet. */
int image_io_look(struct image_io *io, struct problem *p)
{
    if (await_look(io, p) < 0) /* an interrupted refresh may still be in flight */
        return -1;
    do {
        io->look = (struct client_look){.done = on_look};
        client_look_start(io->way.net.client, &io->look, loop_now(io->loop) + LOOK_MS * NS_PER_MS);
        if (await_look(io, p) < 0)
            return -1;
    } while (!client_look_was_answered(&io->look));
    return 0;
}

/* A new map wakes nobody, so this polls. A look also makes the client leave a node that lags. */
int image_io_await_revision(struct image_io *io, uint64_t revision, struct problem *p)
{
    for (uint64_t ms = 1; client_map(io->way.net.client)->revision < revision; ms *= 2) {
        if (ms >= REVISION_MS)
            return image_io_look(io, p);
        if (image_io_rest(io, ms, p) < 0)
            return -1;
    }
    return 0;
}

int image_io_find(struct image_io *io, const char *name, struct client_handle **out,
                  struct problem *p)
{
    if (image_io_look(io, p) < 0)
        return -1;
    if (client_image_open(io->way.net.client, name, out) == 0)
        return 0;
    struct copy_order order;
    if (copy_order_of(client_map(io->way.net.client), name, &order) &&
        image_new_check_no_job(io, order.name, p) < 0)
        return -1;
    problem_set(p, PROBLEM_NOT_FOUND, "no_image", "there is no %s %.140s",
                strchr(name, '@') != NULL ? "snapshot" : "image", name);
    problem_action(p, "see skerry image list and skerry snapshot list");
    return -1;
}

int image_io_await_size(struct image_io *io, const struct client_handle *h, uint64_t size,
                        struct problem *p)
{
    if (image_io_look(io, p) < 0)
        return -1;
    return client_handle_size(h) >= size
               ? 0
               : problem_set(p, PROBLEM_FAILED, "deleted", "the image was deleted meanwhile");
}

/* ---- Sessions ---- */

static struct client_session *session_of(const struct image_io *io, const struct client_handle *h)
{
    for (struct image_session *s = io->sessions; s != NULL; s = s->next) {
        if (s->session.handle == h)
            return &s->session;
    }
    return NULL;
}

int image_io_use(struct image_io *io, struct client_handle *h, struct problem *p)
{
    const struct session_config config = {
        .handle = h, .watcher = &io->watcher, .via = SESSION_VIA_TOOL};

    if (session_of(io, h) != NULL)
        return 0;
    struct image_session *s = mem_zalloc(sizeof(*s));
    s->next = io->sessions;
    io->sessions = s;
    client_session_open(&s->session, io->way.net.client, &config);
    while (client_session_is_opening(&s->session)) {
        if (image_io_interrupted(p) < 0)
            return -1;
        wait_for_cluster(io);
    }
    if (s->session.result == 0)
        return 0;
    return problem_set(p, PROBLEM_FAILED, s->session.result == -ENOENT ? "deleted" : "refused",
                       "%s", s->session.why);
}

static int take_lease(struct image_io *io, struct client_handle *h, enum session_take how,
                      struct problem *p)
{
    if (image_io_use(io, h, p) < 0)
        return -1;
    struct client_session *s = session_of(io, h);
    client_session_take_lease(s, how);
    while (s->lease == SESSION_LEASE_ASKED) {
        if (may_wait(io, p) < 0) {
            client_session_cancel_lease(s);
            return -1;
        }
        wait_for_cluster(io);
    }
    if (s->lease == SESSION_LEASE_HELD)
        return 0;
    if (s->take.result != -EBUSY)
        return problem_set(p, PROBLEM_FAILED, "no_pen",
                           "another client began to write to the image: %s",
                           strerror(-s->take.result));
    char name[2 * META_NAME_MAX] = "";
    client_session_name(s, name);
    return cluster_refuse_overwrite(name, s->why, p);
}

int image_io_take_lease(struct image_io *io, struct client_handle *h, struct problem *p)
{
    return take_lease(io, h, SESSION_TAKE_RESIDENT, p);
}

/* An image with many writers has no write lease, whose acquisition would wait for the writes of
 * earlier epochs. So this function waits for them itself. */
int image_io_take_alone(struct image_io *io, struct client_handle *h, struct problem *p)
{
    if (take_lease(io, h, SESSION_TAKE_ALONE, p) < 0)
        return -1;
    const struct map_image *row = map_image(client_map(io->way.net.client), client_handle_id(h));
    return row != NULL && row->many_writers ? image_io_drain(io, row, p) : 0;
}

bool image_io_is_alone(const struct image_io *io, const struct client_handle *h)
{
    return client_session_is_alone(session_of(io, h));
}

/* ---- Commands to the cluster state ---- */

static int command_problem(int code, const char *message, struct problem *p)
{
    if (code == 0)
        return 0;
    if (code == -ETIMEDOUT) {
        problem_set(p, PROBLEM_TIMED_OUT, "timed_out", "the cluster did not answer within %d s",
                    COMMAND_MS / 1000);
        problem_why(p, "a majority of the voters, or disks that hold the image, may be down");
        problem_action(p, "follow the advice of skerry status, and run the command again");
        return -1;
    }
    return problem_set(p, problem_of_errno(code), "refused", "%s",
                       message[0] != '\0' ? message : strerror(-code));
}

static void on_command(struct meta_call *call)
{
    call->done = NULL;
    wake_on_reply(container_of(call, struct image_io, call));
}

int image_io_command(struct image_io *io, const struct meta_command *command, struct problem *p)
{
    struct meta_access *meta = meta_remote_access(io->way.net.remote);

    io->call = (struct meta_call){.loop = io->loop,
                                  .command = *command,
                                  .deadline_ns = loop_now(io->loop) + COMMAND_MS * NS_PER_MS,
                                  .done = on_command};
    meta->submit(meta, &io->call);
    while (io->call.done != NULL)
        wait_for_cluster(io);
    if (command_problem(io->call.result.code, io->call.result.message, p) == 0)
        return 0;
    problem_reason(p, io->call.result.reason);
    return -1;
}

static void on_fenced(struct client_fence *f)
{
    f->done = NULL;
    wake_on_reply(container_of(f, struct image_io, fence));
}

static int run_fence(struct image_io *io, uint64_t image, uint32_t epoch, bool drains,
                     struct problem *p)
{
    io->fence = (struct client_fence){.image = image,
                                      .epoch = epoch,
                                      .drains = drains,
                                      .deadline_ns = loop_now(io->loop) + COMMAND_MS * NS_PER_MS,
                                      .done = on_fenced};
    client_fence_start(io->way.net.client, &io->fence);
    while (io->fence.done != NULL) {
        if (image_io_interrupted(p) < 0)
            return -1;
        wait_for_cluster(io);
    }
    return command_problem(io->fence.result, FENCE_REFUSAL, p);
}

int image_io_fence(struct image_io *io, uint64_t image, uint32_t epoch, struct problem *p)
{
    return run_fence(io, image, epoch, false, p);
}

int image_io_drain(struct image_io *io, const struct map_image *i, struct problem *p)
{
    return run_fence(io, i->id, i->epoch - 1, true, p);
}

static void on_snapshot(struct client_snapshot *s)
{
    s->done = NULL;
    wake_on_reply(container_of(s, struct image_io, snapshot));
}

int image_io_snapshot(struct image_io *io, const char *name, const char *images, struct problem *p)
{
    io->snapshot =
        (struct client_snapshot){.name = name,
                                 .images = images,
                                 .deadline_ns = loop_now(io->loop) + SNAPSHOT_MS * NS_PER_MS,
                                 .done = on_snapshot};
    client_snapshot_start(io->way.net.client, &io->snapshot);
    while (io->snapshot.done != NULL)
        wait_for_cluster(io);
    return command_problem(io->snapshot.result, io->snapshot.message, p);
}

int image_io_rest(struct image_io *io, uint64_t ms, struct problem *p)
{
    wait_some(io, ms);
    return image_io_interrupted(p);
}

/* ---- One step for many images ---- */

static void flight_end(struct image_flight *f, const struct meta_result *result)
{
    if (f->step == NULL)
        return;
    f->step->result = *result;
    f->step = NULL;
    f->io->steps_awaited--;
    wake_on_reply(f->io);
}

static void flight_on_command(struct meta_call *call)
{
    flight_end(container_of(call, struct image_flight, call), &call->result);
}

static void flight_on_fence(struct client_fence *fence)
{
    struct meta_result result = {.code = fence->result, .id = fence->epoch_next};

    if (result.code != 0)
        str_copy(result.message, sizeof(result.message), FENCE_REFUSAL);
    flight_end(container_of(fence, struct image_flight, fence), &result);
}

static void flight_on_snapshot(struct client_snapshot *s)
{
    struct meta_result result = {.code = s->result, .reason = s->reason};

    str_copy(result.message, sizeof(result.message), s->message);
    flight_end(container_of(s, struct image_flight, snapshot), &result);
}

static void flight_start(struct image_flight *f, struct image_io *io, struct image_step *s)
{
    struct meta_access *meta = meta_remote_access(io->way.net.remote);
    const uint64_t ms = s->kind == IMAGE_STEP_SNAPSHOT ? SNAPSHOT_MS : COMMAND_MS;
    const uint64_t deadline_ns = loop_now(io->loop) + ms * NS_PER_MS;

    f->io = io;
    f->step = s;
    s->result = (struct meta_result){.code = -EINTR};
    io->steps_awaited++;
    if (s->kind == IMAGE_STEP_COMMAND) {
        f->call = (struct meta_call){.loop = io->loop,
                                     .command = s->command,
                                     .deadline_ns = deadline_ns,
                                     .done = flight_on_command};
        meta->submit(meta, &f->call);
    } else if (s->kind == IMAGE_STEP_SNAPSHOT) {
        f->snapshot = (struct client_snapshot){.name = s->name,
                                               .images = s->images,
                                               .deadline_ns = deadline_ns,
                                               .done = flight_on_snapshot};
        client_snapshot_start(io->way.net.client, &f->snapshot);
    } else {
        f->fence = (struct client_fence){.image = s->image,
                                         .epoch = s->epoch,
                                         .drains = s->kind == IMAGE_STEP_DRAIN,
                                         .deadline_ns = deadline_ns,
                                         .done = flight_on_fence};
        client_fence_start(io->way.net.client, &f->fence);
    }
}

void image_io_together(struct image_io *io, struct image_step *steps, uint32_t count)
{
    struct image_flight *flights = mem_zalloc((count + 1) * sizeof(*flights));
    bool must_end = false; /* commands and snapshots point to the caller's memory */
    bool is_abandoned = false;

    check(io->steps_awaited == 0);
    for (uint32_t i = 0; i < count; i++) {
        must_end |= steps[i].kind == IMAGE_STEP_COMMAND || steps[i].kind == IMAGE_STEP_SNAPSHOT;
        if (steps[i].kind != IMAGE_STEP_NONE)
            flight_start(&flights[i], io, &steps[i]);
    }
    while (io->steps_awaited > 0 && (must_end || !interrupt_has_come()))
        wait_for_cluster(io);
    io->steps_awaited = 0;
    for (uint32_t i = 0; i < count; i++) {
        is_abandoned |= flights[i].step != NULL;
        flights[i].step = NULL;
    }
    if (!is_abandoned) {
        free(flights);
        return;
    }
    flights->next = io->abandoned;
    io->abandoned = flights;
}

int image_io_together_shown(struct image_io *io, struct image_step *steps, uint32_t count,
                            struct problem *p)
{
    uint64_t revision = 0;

    image_io_together(io, steps, count);
    for (const struct image_step *s = steps; s < steps + count; s++) {
        if (s->kind == IMAGE_STEP_SNAPSHOT) /* it names no revision */
            return image_io_look(io, p);
        if (s->kind == IMAGE_STEP_COMMAND && s->result.code == 0 && s->result.revision > revision)
            revision = s->result.revision;
    }
    return image_io_await_revision(io, revision, p);
}

int image_step_check(const struct image_step *s, struct problem *p)
{
    if (s->result.code == -EINTR && image_io_interrupted(p) < 0)
        return -1;
    if (command_problem(s->result.code, s->result.message, p) == 0)
        return 0;
    problem_reason(p, s->result.reason);
    return -1;
}

/* ---- Operations ---- */

static int op_problem(const struct client_op *op, struct problem *p)
{
    const bool writes = op->kind == CLIENT_WRITE || op->kind == CLIENT_ZERO;
    char what[40] = "the image";

    if (op->result == 0)
        return 0;
    if (op->file != 0)
        snprintf(what, sizeof(what), "file number %" PRIu64, op->file);
    problem_set(p, PROBLEM_FAILED, writes ? "write_failed" : "read_failed",
                "%s cannot be %s at byte %" PRIu64 ": %s", what, writes ? "written" : "read",
                op->offset,
                op->result == -EKEYREVOKED ? "its clients were cut off"
                : op->result == -ENODATA   ? "no disk can read it"
                                           : strerror(-op->result));
    problem_reason(p, op->result == -ENODATA ? REASON_DATA_UNREADABLE : REASON_NONE);
    if (op->result == -ENODATA)
        problem_action(p, "see skerry health explain DATA_UNREADABLE");
    else if (op->result == -ENOSPC)
        problem_action(p, "see skerry df; delete what is not needed, or add disks");
    else if (op->result == -EREMCHG)
        problem_why(p, "another client has started writing to it");
    else if (op->result == -ENOENT)
        problem_why(p, "it was deleted meanwhile, or `pool convert` has moved it");
    else if (op->result == -EKEYREVOKED)
        problem_why(p, "it was fenced or rolled back meanwhile, or `pool convert` is moving it");
    else if (op->result == -EINVAL)
        problem_why(p, "it was shrunk meanwhile");
    if (op->result == -ENOENT || op->result == -EKEYREVOKED)
        problem_action(p, "if skerry image list shows it, run the command again");
    return -1;
}

static void on_piece(struct client_op *op)
{
    struct image_piece *piece = container_of(op, struct image_piece, op);

    piece->is_busy = false;
    wake_on_reply(piece->io);
}

static void start_piece(struct image_piece *piece)
{
    piece->op.done = on_piece;
    piece->is_busy = true;
    client_op_start(piece->io->way.net.client, &piece->op);
}

static int await_piece(struct image_io *io, const struct image_piece *piece, struct problem *p)
{
    while (piece->is_busy) {
        if (may_wait(io, p) < 0)
            return -1;
        wait_for_cluster(io);
    }
    return op_problem(&piece->op, p);
}

int image_io_do(struct image_io *io, struct client_op *op, struct problem *p)
{
    struct image_piece *piece = mem_zalloc(sizeof(*piece));

    *piece = (struct image_piece){.op = *op, .io = io};
    start_piece(piece);
    if (await_piece(io, piece, p) < 0 && piece->is_busy) {
        io->single = piece; /* keeps its buffer, which the client may still fill */
        op->buf = NULL;
        return -1;
    }
    *op = piece->op;
    free(piece);
    return op->result == 0 ? 0 : -1;
}

/* ---- Rings ---- */

static uint64_t ring_pool_losses(const struct image_ring *r)
{
    const struct map *m = client_map(r->io->way.net.client);
    const struct map_image *image = map_image(m, client_handle_id(r->handle));

    return image != NULL ? pool_loss_count(m, image->pool) : 0;
}

void image_ring_open(struct image_ring *r, struct image_io *io, struct client_handle *h)
{
    *r = (struct image_ring){.io = io, .handle = h};
    for (uint32_t i = 0; i < IMAGE_PIECES; i++) {
        r->pieces[i].io = io;
        r->pieces[i].buf = mem_alloc_aligned(IMAGE_PIECE, IMAGE_BLOCK);
    }
    r->pool_losses = h != NULL ? ring_pool_losses(r) : 0;
}

int image_ring_check_no_loss(struct image_ring *r, struct problem *p)
{
    if (image_io_look(r->io, p) < 0)
        return -1;
    if (ring_pool_losses(r) <= r->pool_losses)
        return 0;
    problem_set(p, PROBLEM_FAILED, "data_lost", POOL_LOSS_TEXT " meanwhile");
    problem_why(p, "osd remove --lost or pool accept-loss may have discarded what was written");
    problem_action(p, "run the command again");
    return -1;
}

void image_ring_close(struct image_ring *r)
{
    for (uint32_t i = 0; i < IMAGE_PIECES; i++)
        free(r->pieces[i].buf);
}

/* After a read failed with -ENODATA, rereads its range block by block, so that the error names the
 * exact block: users may overwrite the block that it names. Always returns -1. */
static int name_lost_block(struct image_piece *piece, struct problem *p)
{
    const struct client_op read = piece->op;

    for (uint64_t at = read.offset; at < read.offset + read.len; at += piece->op.len) {
        const uint64_t left = read.offset + read.len - at,
                       in_block = IMAGE_BLOCK - at % IMAGE_BLOCK;
        piece->op = (struct client_op){.kind = CLIENT_READ,
                                       .handle = read.handle,
                                       .file = read.file,
                                       .offset = at,
                                       .len = left < in_block ? left : in_block,
                                       .buf = piece->buf};
        start_piece(piece);
        if (await_piece(piece->io, piece, p) < 0)
            return -1;
    }
    problem_set(p, PROBLEM_FAILED, "read_failed", "a read failed, but succeeded a moment later");
    problem_action(p, "see skerry status, and run the command again");
    return -1;
}

static int retire(struct image_ring *r, struct image_piece *piece, struct problem *p)
{
    if (!piece->is_used)
        return 0;
    if (await_piece(r->io, piece, p) < 0) {
        if (piece->is_busy || piece->op.kind != CLIENT_READ || piece->op.result != -ENODATA)
            return -1;
        if (!r->retires_lost)
            return name_lost_block(piece, p);
    }
    piece->is_used = false;
    return r->retire != NULL ? r->retire(r->arg, piece, p) : 0;
}

struct image_piece *image_ring_take(struct image_ring *r, struct problem *p)
{
    struct image_piece *piece = &r->pieces[r->next];

    if (retire(r, piece, p) < 0)
        return NULL;
    r->next = (r->next + 1) % IMAGE_PIECES;
    return piece;
}

void image_ring_start(struct image_ring *r, struct image_piece *piece, enum client_op_kind kind,
                      uint64_t offset, uint64_t len)
{
    piece->op = (struct client_op){.kind = kind,
                                   .handle = r->handle,
                                   .file = r->file,
                                   .since = r->since,
                                   .offset = offset,
                                   .len = len,
                                   .buf = piece->buf};
    piece->is_used = true;
    if (kind == 0)
        return;
    if (kind == CLIENT_READ || kind == CLIENT_WRITE)
        r->io->moved += len;
    start_piece(piece);
}

int image_ring_drain(struct image_ring *r, struct problem *p)
{
    for (uint32_t i = 0; i < IMAGE_PIECES; i++) {
        if (image_ring_take(r, p) == NULL)
            return -1;
    }
    return 0;
}

int image_ring_abandon(struct image_ring *r, struct problem *p)
{
    struct image_io *io = r->io;

    if (r->handle != NULL)
        client_handle_cancel(r->handle);
    for (uint32_t i = 0; i < IMAGE_PIECES; i++) {
        while (r->pieces[i].is_busy || (io->single != NULL && io->single->is_busy)) {
            if (image_io_interrupted(p) < 0)
                return -1;
            wait_some(io, TICK_MS);
        }
        r->pieces[i].is_used = false;
    }
    if (io->single != NULL)
        free(io->single->op.buf);
    free(io->single);
    io->single = NULL;
    io->silent_ticks = 0;
    return 0;
}

/* ---- Zeros ---- */

enum { RUN_MIN = 32 << 10 }; /* shorter runs of zeros are treated as data */

static size_t zeros_at(const uint8_t *data, size_t len)
{
    size_t at = 0;

    while (at < len) {
        const size_t block = len - at < IMAGE_BLOCK ? len - at : IMAGE_BLOCK;
        if (data[at] != 0 || memcmp(data + at, data + at + 1, block - 1) != 0)
            break;
        at += block;
    }
    return at;
}

size_t image_run(const uint8_t *data, size_t len, bool *is_zero)
{
    size_t at = zeros_at(data, len);

    *is_zero = at > 0;
    while (!*is_zero && at < len) {
        const size_t zeros = zeros_at(data + at, len - at);
        if (zeros >= RUN_MIN || (zeros > 0 && at + zeros == len))
            break;
        at += zeros > 0 ? zeros : IMAGE_BLOCK;
    }
    return at < len ? at : len;
}

/* ---- Progress ---- */

/* A save is due once the unsaved bytes are an eighth of all bytes moved, but at least 16 MiB and at
 * most 2 GiB. */
bool image_io_note_is_due(struct image_io *io)
{
    const uint64_t bytes_min = 16ull << 20, bytes_max = 2ull << 30;
    const uint64_t moved = io->moved - io->noted;

    if (moved < bytes_min || (moved < io->moved / 8 && moved < bytes_max))
        return false;
    io->noted = io->moved;
    return true;
}

static void print_progress(struct image_io *io, uint64_t done, const char *end)
{
    const uint64_t ns = loop_now(io->loop) - io->begun_ns;
    char size[32], total[40] = "";

    size_to_str(done >> 20 << 20, size, sizeof(size));
    if (io->total > 0)
        snprintf(total, sizeof(total), ", %d %%", (int)((double)done / (double)io->total * 100));
    fprintf(stderr, "\r%s %s%s, %.0f MB/s of data\033[K%s", io->what, size, total,
            (double)io->moved / 1e6 / ((double)ns / 1e9 + 1e-3), end);
    io->printed_ns = loop_now(io->loop);
}

static bool is_shown(const struct image_io *io)
{
    return !io->transfer->is_quiet && isatty(STDERR_FILENO);
}

void image_io_progress(struct image_io *io, uint64_t done)
{
    if (loop_now(io->loop) - io->printed_ns >= PROGRESS_MS * NS_PER_MS && is_shown(io))
        print_progress(io, done, "");
}

void image_io_progress_end(struct image_io *io)
{
    if (is_shown(io))
        print_progress(io, io->total, "\n");
    io->printed_ns = 0;
}
