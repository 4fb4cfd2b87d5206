/*
 * The event loop, and the only door to clock, disk, network and randomness.
 *
 * Three back ends fulfil one contract (tests/unit/io/io_contract.h runs against each):
 *   loop_uring.c  io_uring; one loop is one thread
 *   loop_uv.c     libuv, for machines that refuse io_uring
 *   sim/sim.c     virtual time, simulated devices and connections, from a seed (sim/sim.h)
 *
 * Operations. The caller embeds a struct loop_op, sets done, calls a start function, and gets the
 * op back in done(): exactly once, never before the start function has returned, and from the top
 * of the loop's stack. Until then, the op and every buffer and iovec that it names belong to the
 * loop. done() records and wakes; it does not decide (DESIGN.md section 4). Any number of ops may
 * be in flight; if the kernel's queue is full, they wait in the loop, in order.
 *
 * Threading. A loop may only be called on its own thread, except for loop_post() and loop_stop(),
 * which any thread may call. A file, listener or connection belongs to the loop it was opened on.
 *
 * Errors are -errno. Nothing here retries a failed write or flush.
 */

#ifndef IO_LOOP_H
#define IO_LOOP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/uio.h>

#include "base/heap.h"
#include "base/metric.h"
#include "base/task.h"

struct loop;

enum { LOOP_IOV_MAX = 1024 };

/* ---- Running ---- */

enum loop_kind {
    LOOP_AUTO, /* io_uring if this process may use it, otherwise libuv. Decided once per process,
                * and logged if it is libuv. */
    LOOP_URING,
    LOOP_UV,
};

/*
 * Create a loop of this process; it runs on the thread that calls loop_run(). Returns -errno; if
 * the system refuses io_uring, that is -EPERM, -ENOSYS or the like. `entries`: how many ops of
 * each file may be in the kernel at once, up to 256 (over libuv, by default up to 16).
 */
int loop_create(struct loop **out, enum loop_kind kind, uint32_t entries);

/* "auto", "uring", "uv". */
bool loop_kind_parse(const char *s, enum loop_kind *out);

/* Run until loop_stop(). Ops in flight stay in flight. Always call it on the same thread. */
void loop_run(struct loop *l);
void loop_stop(struct loop *l);

/*
 * How long the loop may look for new events before it sleeps. It only does so if it expects one
 * within that time, and while nobody else wants the processor (io/busy_poll.h). This avoids waking an
 * idle processor, and costs the time of one. With 0, the default, the loop sleeps at once; over libuv
 * it always does.
 */
enum { LOOP_BUSY_POLL_NS = 100000 }; /* for loops that clients' requests pass */
void loop_busy_poll(struct loop *l, uint64_t ns);

/*
 * Memory that another process writes to is looked at as long as the loop is awake, so that the other need
 * not wake it meanwhile. look() is called in each turn and while the loop looks for events; it may wake
 * tasks, and nothing else. Before the loop sleeps, it is called once with `is_last`, and the lookout is over.
 */
struct loop_lookout {
    struct list link;
    void (*look)(struct loop_lookout *o, bool is_last);
};

void loop_lookout_init(struct loop_lookout *o, void (*look)(struct loop_lookout *o, bool is_last));
/* It may have been started already. False: this loop sleeps at once, and does not look. */
bool loop_lookout_start(struct loop *l, struct loop_lookout *o);
void loop_lookout_stop(struct loop_lookout *o); /* without a last look; it may be over */

/* What it has cost so far. On its own thread. */
struct loop_usage {
    uint64_t turns;
    uint64_t cpu_ns; /* of its thread; 0: simulated */
};
void loop_usage(struct loop *l, struct loop_usage *out);

extern const struct metric_table loop_metrics; /* of struct loop_usage */

/*
 * To be called after loop_run() has returned: ends what the kernel still holds. Then the loop is
 * dead. It calls nobody any more, ops in flight never come back, and loop.h calls on it and its
 * handles do nothing (those with a result return -ECANCELED). Messages that were or still are
 * posted to it are dropped unread. So owners may free their components in any order.
 */
void loop_halt(struct loop *l);

/* Calls loop_halt() if that has not been done, then frees the loop and its handles. */
void loop_destroy(struct loop *l);

/* ---- Tasks, time, randomness ---- */

/* Make `task` run on this loop soon. Only from the loop's own thread. */
void loop_wake(struct loop *l, struct task *task);

/* Nanoseconds of CLOCK_BOOTTIME: continues through suspend and never steps. Each call reads the
 * clock anew. Its rate is off by less than 1 %. */
uint64_t loop_now(struct loop *l);

/* The same clock as it was when this turn began, which costs no reading; on the loop's own thread. It may be earlier than
 * what loop_now() has said, by any time. So it is for patience and figures, never for whether a lease still holds. */
uint64_t loop_turn_ns(struct loop *l);

/* Milliseconds since 1970, UTC. May step, so no guarantee may rest on it. */
uint64_t loop_wall_ms(struct loop *l);

/* Random bytes fit for secrets (from the seed in the simulator). */
void loop_random(struct loop *l, void *buf, size_t len);
uint64_t loop_random_u64(struct loop *l);

#define NS_PER_MS 1000000ull
#define NS_PER_S  1000000000ull

struct loop_timer {
    struct heap_node node;
    void (*fire)(struct loop_timer *t); /* A completion: records and wakes. */
};

void loop_timer_init(struct loop_timer *t, void (*fire)(struct loop_timer *t));

/* Fire once, as soon as loop_now() >= at_ns. A timer that is already running is moved. */
void loop_timer_start(struct loop *l, struct loop_timer *t, uint64_t at_ns);
void loop_timer_stop(struct loop *l, struct loop_timer *t);
/* The next multiple of the period. Periodic timers that are set to it share their wakeups. */
uint64_t loop_period_end(struct loop *l, uint64_t period_ns);
static inline bool loop_timer_is_running(const struct loop_timer *t)
{
    return heap_has(&t->node);
}

/* ---- Messages between loops ---- */

/* Embedded by the sender. run() is called once, from the top of the receiving loop's stack; it may
 * free the message or post it again. */
struct loop_msg {
    struct loop_msg *next;
    void (*run)(struct loop_msg *msg);
};

/*
 * From any thread (also the loop's own). Messages of one sender arrive in order.
 * The caller must know that the loop still exists.
 */
void loop_post(struct loop *to, struct loop_msg *msg);

/* ---- Operations ---- */

struct loop_conn;

struct loop_op {
    void (*done)(struct loop_op *op);
    int64_t result;         /* bytes, 0, or -errno */
    struct loop_conn *conn; /* the new connection, of accept and connect that succeeded */

    /* Private to the back end. */
    struct list link;
    struct loop *loop;
    uint64_t priv[10];
};

/* Set `done`; start functions initialise the rest. */
static inline void loop_op_init(struct loop_op *op, void (*done)(struct loop_op *op))
{
    op->done = done;
    list_init(&op->link);
}

/* ---- Files and block devices ---- */

struct loop_file;

enum loop_file_flags {
    LOOP_FILE_WRITE = 1,     /* else read-only */
    LOOP_FILE_CREATE = 2,    /* make it if missing, mode 0600 */
    LOOP_FILE_EXCLUSIVE = 4, /* with CREATE: -EEXIST if there is one */
    /* O_DIRECT if the file system supports it: buffers, offsets and lengths are then multiples of
     * 4 KiB. */
    LOOP_FILE_DIRECT = 8,
    /* Take an exclusive advisory lock until close; -EWOULDBLOCK if somebody else has it. A device
     * is not opened while it is mounted or otherwise in use: -EBUSY. */
    LOOP_FILE_LOCK = 16,
    /* With LOCK, for what is open for as long as it is in use, and not to be changed from the
     * ground up: udev may look at the device meanwhile. */
    LOOP_FILE_STAYS = 32,
};

/* Open a regular file or a block device. Blocks: only for start-up and the control plane. */
int loop_file_open(struct loop *l, const char *path, unsigned flags, struct loop_file **out);
void loop_file_close(struct loop_file *f); /* no op on it may be in flight */
uint64_t loop_file_size(const struct loop_file *f);

/*
 * What a file lies on. Where that cannot be found out, the answer is the careful one: volatile,
 * without FUA, without discard.
 */
struct loop_file_info {
    bool is_device;
    /* A completed write may still be lost in a power failure; only a flush or loop_write_durable()
     * makes it durable. False only for devices that say "write through", and for files in memory
     * (tmpfs), which a power failure erases in any case. */
    bool is_volatile;
    bool is_zoned; /* it only takes writes in sequence: host-managed SMR, ZNS */
    bool has_fua;  /* the device can make one write durable without flushing its whole cache */
    /* A file system that cannot punch holes only says so when asked. So this is true for a file
     * until the first loop_discard() has failed with -EOPNOTSUPP. */
    bool can_discard;
    bool is_sparse; /* the file has less space than its size: a write may fail with -ENOSPC */
    /* With LOOP_FILE_DIRECT, buffers, offsets and lengths must be multiples of this. If it is more
     * than 4096, the device can be opened, but transfers of 4 KiB fail. */
    uint32_t io_align;
    uint64_t discard_align; /* only whole aligned runs of this size are given back; 0: cannot */
};

/* Blocking: for start-up and the control plane. */
void loop_file_info(const struct loop_file *f, struct loop_file_info *out);

/* Change the size of a file, not of a device. With `reserve`, all of its space is allocated now, or
 * the result is -ENOSPC. */
int loop_file_resize(struct loop_file *f, uint64_t size, bool reserve);

/* A read past the end returns fewer bytes. A write is never short: it writes everything or
 * fails. */
void loop_read(struct loop *l, struct loop_op *op, struct loop_file *f, void *buf, size_t len,
               uint64_t offset);
void loop_readv(struct loop *l, struct loop_op *op, struct loop_file *f, const struct iovec *iov,
                int iov_count, uint64_t offset);
void loop_writev(struct loop *l, struct loop_op *op, struct loop_file *f, const struct iovec *iov,
                 int iov_count, uint64_t offset);
void loop_write(struct loop *l, struct loop_op *op, struct loop_file *f, const void *buf,
                size_t len, uint64_t offset);

/* Like loop_write(); but when done() reports success, the bytes and everything needed to find them
 * are durable. Says nothing about other writes. */
void loop_write_durable(struct loop *l, struct loop_op *op, struct loop_file *f, const void *buf,
                        size_t len, uint64_t offset);
/* From now on loop_write() and loop_writev() are so too. Linux asks no more of a device without a cache. */
void loop_file_write_through(struct loop_file *f);

/*
 * Give back the space of a range that is no longer needed. Reads of it then find zeros or anything
 * else, including the old data. Both numbers must be multiples of 4096, and the range must lie
 * within the file. This takes time; start later writes to the range after done(). The result is 0,
 * or -EOPNOTSUPP if discarding is not supported; then nothing has changed. Space that was reserved
 * for a file is given back, too, so a later write there may fail with -ENOSPC.
 */
void loop_discard(struct loop *l, struct loop_op *op, struct loop_file *f, uint64_t offset,
                  uint64_t len);

/* fdatasync(): covers all writes whose done() ran before the flush was started, and no others. */
void loop_flush(struct loop *l, struct loop_op *op, struct loop_file *f);

/* The same operations, blocking, for libraft's synchronous calls and for start-up. They return 0 or
 * the number of bytes, or -errno. */
int64_t loop_read_now(struct loop_file *f, void *buf, size_t len, uint64_t offset);
int64_t loop_write_now(struct loop_file *f, const void *buf, size_t len, uint64_t offset);
int loop_flush_now(struct loop_file *f);

/*
 * Tell the loop where the caller's I/O buffers are: transfers of a single buffer that lies
 * completely in such a region cost less CPU. This is only advice, and its result changes nothing
 * else: 0, or -ENOTSUP if the back end has no use for it, -ENOSPC if it already has
 * LOOP_BUFFERS_MAX regions, or another error if it may not lock that much memory (where that is
 * limited, half of it is left for loops). Unregister the region, or halt the loop, before the
 * memory is freed, and with no op on it in flight.
 */
enum { LOOP_BUFFERS_MAX = 64 }; /* one for each disk that may share the loop */
int loop_buffers_register(struct loop *l, void *base, size_t len);
int loop_buffers_unregister(struct loop *l, void *base); /* -ENOENT: was not registered */

/* Names. All of these block. Paths are the host's. A rename or unlink is durable after
 * loop_dir_sync() of its folder. */
int loop_dir_create(struct loop *l, const char *path); /* 0700; 0 if it is there already */
int loop_dir_sync(struct loop *l, const char *path);
int loop_dir_list(struct loop *l, const char *path, void (*each)(void *arg, const char *name),
                  void *arg); /* names without . and .., in no order */
int loop_rename(struct loop *l, const char *from, const char *to);
int loop_unlink(struct loop *l, const char *path);
int64_t loop_disk_free(struct loop *l, const char *path); /* bytes free to us on its file system */

/* ---- Byte-stream connections ---- */

struct loop_listener;

/* IPv4 or IPv6 (v4 as ::ffff:a.b.c.d). All zeros: no address. In the simulator, ip holds the number
 * of the host. */
struct loop_addr {
    uint8_t ip[16];
    uint16_t port;
};

/* "127.0.0.1:7400" or "[::1]:7400". The string needs LOOP_ADDR_STR bytes. Host names are not
 * resolved. */
enum { LOOP_ADDR_STR = 64 };
bool loop_addr_parse(const char *s, struct loop_addr *out);
void loop_addr_format(const struct loop_addr *a, char *dst, size_t dst_size);
bool loop_addr_is_v4(const struct loop_addr *a);
bool loop_addr_is_loopback(const struct loop_addr *a);
bool loop_addr_equal(const struct loop_addr *a, const struct loop_addr *b);

/* Port 0 stands for any free one; `bound` is the address in use. -EADDRINUSE if another process
 * listens there. */
int loop_listen(struct loop *l, const struct loop_addr *addr, struct loop_listener **out,
                struct loop_addr *bound);
/* Listen on the path of a unix socket. A socket file that a dead process
 * left behind is removed first. */
int loop_listen_unix(struct loop *l, const char *path, struct loop_listener **out);
void loop_listener_close(struct loop_listener *s); /* a pending accept ends with -ECANCELED */

void loop_accept(struct loop *l, struct loop_op *op, struct loop_listener *s);
/* -ECONNREFUSED: the peer's host says that nobody listens. -EHOSTUNREACH: something else refuses, such
 * as a firewall, unless it answers with a reset as that host would. */
void loop_connect(struct loop *l, struct loop_op *op, const struct loop_addr *addr);
/* The same, from this address of ours; NULL: from any. */
void loop_connect_from(struct loop *l, struct loop_op *op, const struct loop_addr *from,
                       const struct loop_addr *addr);

/* Receive up to len bytes as they come; 0: the peer has ended its stream. Only one recv at a
 * time. */
void loop_recv(struct loop *l, struct loop_op *op, struct loop_conn *c, void *buf, size_t len);

/* Send all bytes of the iovecs, or fail with -errno. Only one send at a time. TCP_NODELAY is on. */
void loop_send(struct loop *l, struct loop_op *op, struct loop_conn *c, const struct iovec *iov,
               int iov_count);

/* End the connection. Ops in flight on it come back with -ECANCELED (or the result they already
 * had); then its memory is freed. */
void loop_conn_close(struct loop_conn *c);

void loop_conn_peer(const struct loop_conn *c, struct loop_addr *out);
void loop_conn_local(const struct loop_conn *c, struct loop_addr *out);

/* Has the peer ended its stream, or is the connection lost? This is what loop_recv() would say
 * after the bytes that are still to be read, for callers that do not read on. Costs a call to the
 * kernel. */
bool loop_conn_is_over(const struct loop_conn *c);

/* Bytes that have come and are not read yet. Costs a call to the kernel. */
uint32_t loop_conn_unread(const struct loop_conn *c);

/* Bytes that were sent over TCP, and that the peer has not acknowledged. Costs a call to the kernel. */
uint32_t loop_conn_unacknowledged(const struct loop_conn *c);

/* How long ago the peer made a connection that was just accepted. That is before the accept if
 * nobody was accepting, or if the whole process stood still. */
uint64_t loop_conn_age_ns(const struct loop_conn *c);

/* Give an idle connection (with no op in flight) to another loop. That loop may use it as soon as a
 * later loop_post() tells it to. */
void loop_conn_move(struct loop_conn *c, struct loop *to);

/* ---- Descriptors of the caller (io/shared.h) ---- */

/* An idle connection becomes a descriptor, which the caller closes. */
int loop_conn_release(struct loop_conn *c);

/* Done with 0 when there is something to read from `fd`, or its other end is gone. */
void loop_watch(struct loop *l, struct loop_op *op, int fd);

/* End the watch: done() follows, with -ECANCELED if nothing came before. `fd` may be closed after that. */
void loop_watch_end(struct loop *l, struct loop_op *op);

#endif /* IO_LOOP_H */
