#include "io/uring.h"

#include <errno.h>
#include <limits.h>
#include <sched.h>
#include <stdlib.h>

#include "base/mutant.h"
#include "base/pool.h"

/*
 * The loop over io_uring. One turn, in run(), handles
 *
 *   messages, timers, results that are already known, a bounded number of tasks,
 *   then one system call. It hands over all entries that were prepared meanwhile and, if nothing is
 *   left to do, sleeps until a completion, the next timer, or a message.
 *
 * If a turn leaves more to do and has prepared nothing but receives, it skips the system call, a
 * few times in a row: receives lose nothing by waiting for their peers in the loop.
 *
 * A turn that starts many ops on one file hands them over in groups on the way. The kernel passes ops on
 * only when it has all of a call, and a device completes together what it got together. In one
 * piece, the device would rest while we work, and we would rest while it works.
 *
 * Threads. If the kernel supports it, the ring belongs to one thread (SINGLE_ISSUER, DEFER_TASKRUN:
 * it runs completions in batches, when we ask). It is created disabled and enabled by the first
 * loop_run(), so another thread may create it and start ops before that. After loop_run() has
 * returned, any thread may have to halt the ring; so run() leaves no file I/O in the kernel.
 */
enum { REAP_BATCH = 64, FILE_GROUP = 8, TURNS_ALONE = 4 };

/* No drive is faster with a deeper queue. It also bounds the kernel threads that a hung one takes. */
enum { FILE_SHARE_MAX = 256 };

/* user_data of entries that belong to no op */
enum { ENTRY_IGNORED = 0, ENTRY_WAKE = 1 };

/* ---- Operations ---- */

/* An error of the call itself is a momentary shortage: what was not handed over stays queued, and
 * goes with a later turn. */
static void ring_entered(int res)
{
    check(res >= 0 || res == -EINTR || res == -ETIME || res == -EAGAIN || res == -EBUSY);
}

static void ring_submit(struct uring_loop *l)
{
    l->is_urgent = false;
    ring_entered(io_uring_submit(&l->ring));
}

/* Counts one more prepared op of the file. The kernel moves the queue's head when it takes entries. */
static bool file_group_is_full(const struct uring_loop *l, struct os_file *f)
{
    const unsigned head = IO_URING_READ_ONCE(*l->ring.sq.khead);

    f->group_ops = f->group_head == head ? f->group_ops + 1 : 1;
    f->group_head = head;
    return f->group_ops >= FILE_GROUP;
}

static void op_submit(struct uring_loop *l, struct loop_op *op)
{
    struct uring_state *s = uring_state(op);
    bool is_file = uring_kind_is_file(s->kind);
    struct io_uring_sqe *sqe = io_uring_get_sqe(&l->ring);

    check(sqe != NULL);
    if (is_file) {
        uring_file_prepare(l, sqe, s);
        l->file_ops_inflight++;
        s->file->ops_busy++;
    } else {
        uring_net_prepare(sqe, &l->msgs[sqe - l->ring.sq.sqes], s);
    }
    io_uring_sqe_set_data(sqe, op);
    list_push(&l->inflight, &op->link);
    l->is_urgent = l->is_urgent || (s->kind != URING_RECV && s->kind != URING_WATCH);
    if (is_file && l->is_running && file_group_is_full(l, s->file))
        ring_submit(l);
}

static bool ring_has_room(struct uring_loop *l)
{
    return io_uring_sq_space_left(&l->ring) > 0;
}

void uring_start(struct uring_loop *l, struct loop_op *op)
{
    struct uring_state *s = uring_state(op);

    if (!uring_kind_is_file(s->kind)) {
        if (list_empty(&l->waiting_net) && ring_has_room(l))
            op_submit(l, op);
        else
            list_push(&l->waiting_net, &op->link);
    } else if (uring_is_in_memory(s)) {
        list_push(&l->in_memory, &op->link);
    } else if (list_empty(&s->file->waiting) &&
               (os_file_has_room(&l->os, s->file) || !RULE(share_of_ring)) && ring_has_room(l)) {
        op_submit(l, op);
    } else {
        os_file_queue(&l->os, s->file, op, false);
    }
}

void uring_resume(struct uring_loop *l, struct loop_op *op)
{
    if (uring_kind_is_file(uring_state(op)->kind))
        os_file_queue(&l->os, uring_state(op)->file, op, true);
    else
        list_push_front(&l->waiting_net, &op->link);
}

/* For the few entries of the loop itself, which cannot wait in a list. Runs on the loop's
 * thread. */
static struct io_uring_sqe *entry_get(struct uring_loop *l)
{
    while (!ring_has_room(l))
        ring_submit(l);
    return io_uring_get_sqe(&l->ring);
}

/* A full queue is handed over at once. */
static bool ring_make_room(struct uring_loop *l)
{
    if (!ring_has_room(l))
        ring_submit(l);
    return ring_has_room(l);
}

/* Gives the free entries to waiting ops, in order. */
static void ops_submit_waiting(struct uring_loop *l)
{
    struct loop_op *op;

    while (!list_empty(&l->waiting_net) && ring_make_room(l)) {
        op = container_of(list_pop(&l->waiting_net), struct loop_op, link);
        if (uring_net_is_closing(uring_state(op)))
            uring_net_complete(l, op, -ECANCELED);
        else
            op_submit(l, op);
    }
    while (!list_empty(&l->os.files_waiting) && ring_make_room(l) &&
           (op = os_files_dequeue(&l->os)) != NULL)
        op_submit(l, op);
}

static void op_complete(struct uring_loop *l, struct loop_op *op, int res)
{
    list_remove(&op->link);
    if (uring_kind_is_file(uring_state(op)->kind)) {
        l->file_ops_inflight--;
        uring_state(op)->file->ops_busy--;
        uring_file_complete(l, op, res);
    } else {
        uring_net_complete(l, op, res);
    }
}

/* Ops that wait for no device are done here and now. But first, peers get what is meant for them,
 * so that they can work on it meanwhile. */
static void ops_run_in_memory(struct uring_loop *l)
{
    struct list *link;

    if (l->is_urgent && !list_empty(&l->in_memory))
        ring_submit(l);
    while ((link = list_pop(&l->in_memory)) != NULL)
        uring_file_run(l, container_of(link, struct loop_op, link));
}

/* ---- Messages ---- */

static void wake_arm(struct uring_loop *l)
{
    struct io_uring_sqe *sqe = entry_get(l);

    io_uring_prep_read(sqe, l->os.wake_fd, &l->wake_value, sizeof(l->wake_value), 0);
    io_uring_sqe_set_data64(sqe, ENTRY_WAKE);
    l->is_wake_armed = true;
}

static void wake_done(struct uring_loop *l)
{
    l->is_wake_armed = false;
    if (!l->is_halting)
        wake_arm(l);
}

/* ---- The turn ---- */

/*
 * Copies the entries out first, so that the kernel has space again before done() starts more ops.
 */
static void ring_reap(struct uring_loop *l)
{
    struct io_uring_cqe *cqes[REAP_BATCH];
    struct {
        uint64_t data;
        int res;
    } got[REAP_BATCH];
    unsigned count;

    do {
        count = io_uring_peek_batch_cqe(&l->ring, cqes, REAP_BATCH);
        for (unsigned i = 0; i < count; i++) {
            got[i].data = cqes[i]->user_data;
            got[i].res = cqes[i]->res;
        }
        io_uring_cq_advance(&l->ring, count);
        for (unsigned i = 0; i < count; i++) {
            if (got[i].data == ENTRY_WAKE)
                wake_done(l);
            else if (got[i].data != ENTRY_IGNORED)
                op_complete(l, (struct loop_op *)(uintptr_t)got[i].data, got[i].res);
        }
    } while (count == REAP_BATCH);
}

/* Hands over what is prepared, and sleeps at most until the next timer. */
static void ring_wait(struct uring_loop *l)
{
    struct io_uring_cqe *cqe;
    struct __kernel_timespec ts;
    uint64_t next = loop_timers_next(&l->os.base);

    if (next != UINT64_MAX) {
        uint64_t now = os_now(&l->os.base);
        uint64_t left = next > now ? next - now : 0;
        ts.tv_sec = (long long)(left / NS_PER_S);
        ts.tv_nsec = (long long)(left % NS_PER_S);
    }
    l->turns_alone = 0;
    l->is_urgent = false;
    ring_entered(
        io_uring_submit_and_wait_timeout(&l->ring, &cqe, 1, next == UINT64_MAX ? NULL : &ts, NULL));
}

/* Hands over what is prepared, and lets the kernel post its results; no call if there is
 * neither. */
static void ring_poll(struct uring_loop *l)
{
    unsigned flags = IO_URING_READ_ONCE(*l->ring.sq.kflags);

    l->turns_alone = 0;
    l->is_urgent = false;
    if (flags & (IORING_SQ_TASKRUN | IORING_SQ_CQ_OVERFLOW))
        ring_entered(io_uring_submit_and_get_events(&l->ring));
    else if (io_uring_sq_ready(&l->ring) > 0)
        ring_submit(l);
}

static bool ring_has_news(const struct uring_loop *l)
{
    unsigned flags = IO_URING_READ_ONCE(*l->ring.sq.kflags);

    return (flags & (IORING_SQ_TASKRUN | IORING_SQ_CQ_OVERFLOW)) != 0 ||
           io_uring_cq_ready(&l->ring) > 0;
}

/* A send ends as soon as it is handed over. That says nothing of when the next event will come. */
static bool ring_has_only_sent(struct uring_loop *l)
{
    struct io_uring_cqe *cqes[REAP_BATCH];
    const unsigned count =
        io_uring_cq_ready(&l->ring) > 0 ? io_uring_peek_batch_cqe(&l->ring, cqes, REAP_BATCH) : 0;

    for (unsigned i = 0; i < count; i++) {
        if (cqes[i]->user_data <= ENTRY_WAKE ||
            uring_state(io_uring_cqe_get_data(cqes[i]))->kind != URING_SEND)
            return false;
    }
    return count > 0;
}

/* Looks for events before sleeping, if that is due. Returns when the loop became idle, or 0 if it is
 * not idle or never looks. */
static uint64_t ring_busy_poll(struct uring_loop *l)
{
    struct busy_poll *p = &l->os.base.busy_poll;

    if (p->most_ns == 0 || !os_is_idle(&l->os))
        return 0;
    const uint64_t since = os_now(&l->os.base);
    if (!busy_poll_is_due(p, since, since))
        return since;
    ring_poll(l);
    uint64_t now = os_now(&l->os.base);
    while (!ring_has_news(l) && os_is_idle(&l->os) && busy_poll_is_due(p, since, now)) {
        const uint64_t before = now;
        sched_yield();
        now = os_now(&l->os.base);
        busy_poll_has_yielded(p, before, now);
        l->os.base.polled_ns += now - before;
        loop_lookouts_look(&l->os.base);
    }
    return since;
}

/* There is more to do, and nobody waits for what is prepared. */
static bool turn_needs_no_call(struct uring_loop *l)
{
    return !l->is_urgent && !os_is_idle(&l->os) && ++l->turns_alone < TURNS_ALONE;
}

/* Only results count: some kernels leave IORING_SQ_TASKRUN set when there is no work. */
static bool turn_may_sleep(struct uring_loop *l)
{
    if (io_uring_cq_ready(&l->ring) > 0 || !os_is_idle(&l->os))
        return false;
    loop_lookouts_end(&l->os.base);
    return os_may_sleep(&l->os);
}

static void loop_turn(struct uring_loop *l)
{
    os_turn(&l->os);
    ops_submit_waiting(l);
    ops_run_in_memory(l);
    loop_lookouts_look(&l->os.base);
    if (turn_needs_no_call(l))
        return;
    uint64_t idle_since = ring_busy_poll(l);
    const bool has_news = ring_has_news(l);
    if (has_news)
        ring_poll(l);
    if (turn_may_sleep(l))
        ring_wait(l);
    else if (!has_news)
        ring_poll(l);
    if (idle_since != 0 && !ring_has_only_sent(l))
        busy_poll_has_event(&l->os.base.busy_poll, idle_since, os_now(&l->os.base));
    ring_reap(l);
}

/* Results are kept for the next run; see the top of this file. */
static void files_drain(struct uring_loop *l)
{
    ops_run_in_memory(l);
    while (l->file_ops_inflight > 0) {
        ring_entered(io_uring_submit_and_wait(&l->ring, 1));
        ring_reap(l);
    }
}

/*
 * Flushes, and transfers that cannot start at once, block a thread of the kernel each. By default a
 * ring has four for each CPU, which one hung disk would use up. The files' shares are limit enough.
 * Linux before 5.15 refuses this.
 */
static void ring_lift_thread_limit(struct uring_loop *l)
{
    unsigned limits[2] = {INT_MAX, 0}; /* for files; for sockets, unchanged */

    (void)io_uring_register_iowq_max_workers(&l->ring, limits);
}

static void uring_run(struct loop *base)
{
    struct uring_loop *l = uring_loop(base);

    if (l->must_enable) {
        check(io_uring_register((unsigned)l->ring.ring_fd, IORING_REGISTER_ENABLE_RINGS, NULL, 0) ==
              0);
        l->must_enable = false;
    }
    if (!l->has_run && RULE(lifting_of_thread_limit))
        ring_lift_thread_limit(l);
    l->thread = pthread_self();
    l->has_run = true;
    bool is_registered = io_uring_register_ring_fd(&l->ring) == 1; /* saves a look-up per call */

    l->is_running = true;
    while (!l->os.is_stopping)
        loop_turn(l);
    l->is_running = false;
    l->os.is_stopping = false;

    files_drain(l);
    if (is_registered)
        io_uring_unregister_ring_fd(&l->ring);
}

/* ---- Life ---- */

static void cancel_submit(struct uring_loop *l, uint64_t entry)
{
    struct io_uring_sqe *sqe = entry_get(l);

    io_uring_prep_cancel64(sqe, entry, 0);
    io_uring_sqe_set_data64(sqe, ENTRY_IGNORED);
}

void uring_cancel(struct uring_loop *l, const struct loop_op *op)
{
    cancel_submit(l, (uint64_t)(uintptr_t)op);
    l->is_urgent = true;
}

/*
 * Ops on sockets wait for peers and must be told to end. Another thread than the ring's own cannot
 * ask the ring for that. But then the ring's thread is gone, and no op of a thread that is gone
 * touches memory: the kernel has cancelled them, or will do so without running them.
 */
static void uring_halt(struct loop *base)
{
    struct uring_loop *l = uring_loop(base);

    l->is_halting = true;
    os_inbox_halt(&l->os);
    if (l->has_run && pthread_equal(l->thread, pthread_self())) {
        list_for_each (pos, &l->inflight)
            cancel_submit(l, (uint64_t)(uintptr_t)container_of(pos, struct loop_op, link));
        cancel_submit(l, ENTRY_WAKE);
        while (!list_empty(&l->inflight) || l->is_wake_armed) {
            ring_entered(io_uring_submit_and_wait(&l->ring, 1));
            ring_reap(l);
        }
    }
    uring_net_end(l);
    os_loop_close(&l->os);
    io_uring_queue_exit(&l->ring);
    uring_buffers_end(l);
}

static void uring_destroy(struct loop *base)
{
    struct uring_loop *l = uring_loop(base);

    os_loop_deinit(&l->os);
    free(l->msgs);
    free(l);
}

static const struct loop_backend uring_backend = {
    .name = "uring",
    OS_BACKEND,
    .has_lookouts = true,
    .run = uring_run,
    .halt = uring_halt,
    .destroy = uring_destroy,
    .file_info = uring_file_info,
    .readv = uring_readv,
    .writev = uring_writev,
    .discard = uring_discard,
    .flush = uring_flush,
    .buffers_register = uring_buffers_register,
    .buffers_unregister = uring_buffers_unregister,
    .listener_close = uring_listener_close,
    .accept = uring_accept,
    .connect = uring_connect,
    .recv = uring_recv,
    .send = uring_send,
    .conn_close = uring_conn_close,
    .conn_move = os_conn_move,
    .watch = uring_watch,
    .watch_end = uring_watch_end,
};

/* 0 if an entry gets through a ring with these flags, otherwise -errno. */
static int flags_try(unsigned flags)
{
    struct io_uring ring;
    struct io_uring_cqe *cqe;
    int err = io_uring_queue_init(4, &ring, flags);

    if (err != 0)
        return err;
    struct io_uring_sqe *sqe = io_uring_get_sqe(&ring);
    io_uring_prep_nop(sqe);
    io_uring_sqe_set_data64(sqe, ENTRY_IGNORED);
    err = io_uring_submit_and_wait(&ring, 1);
    if (err >= 0)
        err = io_uring_peek_cqe(&ring, &cqe) == 0 ? cqe->res : -EIO;
    io_uring_queue_exit(&ring);
    return err;
}

/* Kernels differ in which flags they accept, and in which of them work. Chooses the best set that
 * gets an entry through; -errno if none does. */
static int flags_choose(unsigned *out)
{
    static const unsigned sets[] = {
        IORING_SETUP_SINGLE_ISSUER | IORING_SETUP_DEFER_TASKRUN | IORING_SETUP_TASKRUN_FLAG |
            IORING_SETUP_SUBMIT_ALL,
        IORING_SETUP_COOP_TASKRUN | IORING_SETUP_TASKRUN_FLAG | IORING_SETUP_SUBMIT_ALL,
        0,
    };
    int err = 0;

    for (unsigned i = 0; i < COUNT_OF(sets); i++) {
        err = flags_try(sets[i]);
        *out = sets[i];
        if (err == 0)
            return 0;
    }
    return err;
}

/* What a kernel that lacks it could not do correctly. */
enum {
    FEATURES_NEEDED = IORING_FEAT_NODROP |        /* completions are never lost */
                      IORING_FEAT_SUBMIT_STABLE | /* a msghdr is free after the call */
                      IORING_FEAT_FAST_POLL |     /* sockets wait without a thread */
                      IORING_FEAT_EXT_ARG         /* sleep with a timeout */
};

/* Finds out about operations that a kernel may lack or refuse, and that the contract can do
 * without. */
static void ring_probe(struct uring_loop *l)
{
    struct io_uring_probe *probe = io_uring_get_probe_ring(&l->ring);

    if (probe == NULL)
        return;
    l->has_uring_cmd = io_uring_opcode_supported(probe, IORING_OP_URING_CMD);
    l->has_fallocate = io_uring_opcode_supported(probe, IORING_OP_FALLOCATE);
    io_uring_free_probe(probe);
}

static int ring_create(struct uring_loop *l, uint32_t entries)
{
    struct io_uring_params params = {0};
    int err = flags_choose(&params.flags);

    if (err != 0)
        return err;
    l->must_enable = (params.flags & IORING_SETUP_SINGLE_ISSUER) != 0;
    l->has_poll_first = l->must_enable; /* it is older than SINGLE_ISSUER */
    if (l->must_enable)
        params.flags |= IORING_SETUP_R_DISABLED;
    params.flags |= IORING_SETUP_CQSIZE;
    params.cq_entries = 4 * entries < 1024 ? 1024 : 4 * entries;

    err = io_uring_queue_init_params(entries, &l->ring, &params);
    if (err != 0)
        return err;
    if ((params.features & FEATURES_NEEDED) != FEATURES_NEEDED) {
        io_uring_queue_exit(&l->ring);
        return -ENOSYS;
    }
    ring_probe(l);
    l->os.file_share = entries < FILE_SHARE_MAX ? entries : FILE_SHARE_MAX;
    l->msgs = mem_zalloc(params.sq_entries * sizeof(struct msghdr));
    return 0;
}

int loop_uring_create(struct loop **out, uint32_t entries)
{
    check(entries >= 1 && entries <= 4096);

    struct uring_loop *l = mem_zalloc(sizeof(*l));
    *out = NULL;
    int err = os_loop_init(&l->os, &uring_backend);
    if (err == 0 && (err = ring_create(l, entries)) != 0) {
        loop_base_kill(&l->os.base);
        os_loop_deinit(&l->os);
    }
    if (err != 0) {
        free(l);
        return err;
    }

    list_init(&l->waiting_net);
    list_init(&l->inflight);
    list_init(&l->in_memory);
    wake_arm(l);
    *out = &l->os.base;
    return 0;
}
