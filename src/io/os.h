/*
 * What the two back ends over a real system (loop_uring.c, loop_uv.c) share. They only differ in
 * how they wait and in how they move bytes.
 *   os_loop.c  messages between threads, clocks, finished ops, the end of a loop
 *   os_child.c the threads of child loops
 *   os_file.c  files, devices, names
 *   os_info.c  what the kernel tells about a device
 *   os_net.c   addresses, listeners, connections
 *   os_ident.c the user behind a connection
 *
 * The loop of a back end begins with struct os_loop. Files, listeners and connections are these
 * structs in both back ends.
 */

#ifndef IO_OS_H
#define IO_OS_H

#include <netinet/in.h>
#include <stdatomic.h>
#include <sys/socket.h>

#include "io/loop_internal.h"

struct luv_watch;

/* Something else that the kernel holds for this loop (io/verbs_device.c), or a child. When the loop ends, it is ended, and its
 * memory is freed with the loop. */
struct os_end {
    struct list link; /* os_loop.ends */
    void (*end)(struct os_end *e);
    void (*free)(struct os_end *e); /* takes it off the list */
};

struct os_loop {
    struct loop base;
    bool is_stopping;
    struct list finished; /* struct loop_op: the result is known; done() runs in os_deliver() */
    uint32_t finished_count;

    struct list files_waiting; /* struct os_file: those with ops in `waiting` */
    uint32_t file_share;       /* the most ops of one file in the kernel, or in libuv's pool */

    struct list files; /* struct os_file, and so on: for the end */
    struct list listeners;
    struct list conns;
    struct list ends;

    /* Touched by other threads. */
    _Atomic(struct loop_msg *) inbox;      /* newest first; or a mark, see os_loop.c */
    _Atomic(struct loop_msg *) moved_late; /* connections that came after the halt */
    atomic_bool stop_posted;
    struct loop_msg stop_msg;
    int wake_fd; /* an eventfd: whoever posts to a sleeping loop writes to it */
};

struct os_file {
    struct loop_file base;
    struct list link;
    int fd;
    int disk_fd; /* of a partition that is locked: of its disk, which has the lock; else -1 */
    bool is_device;
    bool is_direct;
    bool is_memory; /* its file system has no device: no transfer waits for one */
    bool is_fuse;
    bool has_no_discard_cmd; /* a device to which the ring's command for it means nothing */
    dev_t device;            /* its number */
    uint64_t size;           /* of a device */
    bool closes_aside;
    uint32_t ops_count;
    uint32_t ops_busy;        /* of them, in the kernel or in libuv's pool */
    struct list waiting;      /* struct loop_op, in order of start */
    struct list waiting_link; /* in os_loop.files_waiting */
    uint32_t group_ops;       /* io_uring: prepared, and not yet handed over */
    uint32_t group_head;      /* the submission queue's head when they were counted */
};

struct os_listener {
    struct loop_listener base;
    struct list link;
    int fd;
    bool is_closing;
    uint32_t ops_count;
    char *path;              /* of a unix socket, else NULL */
    struct luv_watch *watch; /* over libuv: see uv_internal.h */
};

struct os_conn {
    struct loop_conn base;
    struct list link;
    int fd;
    bool is_closing, is_local, has_tls;
    bool expects_wait; /* over io_uring: see recv_complete() */
    struct loop_op *recv;
    struct loop_op *send;
    struct loop_addr peer;
    struct loop_msg moved;
    struct luv_watch *watch; /* over libuv: see uv_internal.h */
};

/* How far a transfer has come in the caller's iovecs, which stay unchanged. */
struct os_iov {
    const struct iovec *iov;
    uint32_t count;
    uint32_t at;   /* the first iovec that is not all done, ... */
    uint64_t skip; /* ... and how much of it is */
    uint64_t total;
    uint64_t moved;
};

/* O_DIRECT moves whole sectors, so a transfer that ends inside a sector has reached the end of the
 * file. */
enum { OS_SECTOR = 512 };

enum { OS_BLOCK = 4096 }; /* what is asked of nobody to be able to do less than */

static inline struct os_loop *os_loop(struct loop *l)
{
    return (struct os_loop *)l;
}

static inline struct os_file *os_file(struct loop_file *f)
{
    return (struct os_file *)f;
}

static inline struct os_listener *os_listener(struct loop_listener *s)
{
    return (struct os_listener *)s;
}

static inline struct os_conn *os_conn(struct loop_conn *c)
{
    return (struct os_conn *)c;
}

/* ---- The loop: os_loop.c ---- */

int os_loop_init(struct os_loop *l, const struct loop_backend *backend);
void os_loop_deinit(struct os_loop *l); /* after os_loop_close(), or when nothing was opened */

/* The last look at posted messages: from now on, their owners may free them. */
void os_inbox_halt(struct os_loop *l);
void os_loop_close(struct os_loop *l); /* every descriptor of a handle */

/* How a turn begins: messages, timers that are due, known results, and a bounded number of
 * tasks. */
void os_turn(struct os_loop *l);

/* Nothing is left to do. */
bool os_is_idle(const struct os_loop *l);

/* How a turn ends. True: nothing is left to do, and from now on whoever posts writes to wake_fd. */
bool os_may_sleep(struct os_loop *l);

/* The op has its result; done() follows in the next turn. */
void os_finish(struct os_loop *l, struct loop_op *op, int64_t result);

/* The table's, as they stand. */
void os_stop(struct loop *l);
int os_child_start(struct loop *parent, const char *name, bool is_alike, struct loop **out);
void os_child_end(struct loop *parent, struct loop *child);
void os_post(struct loop *to, struct loop_msg *msg);
void os_woken(struct loop *l);
uint64_t os_now(struct loop *l);
uint64_t os_wall_ms(struct loop *l);
uint64_t os_cpu_ns(struct loop *l);
void os_random(struct loop *l, void *buf, size_t len);

/* Locked memory that can be done without takes at most half of what this process may lock. -ENOMEM: no more.
 * uring_mem.c. */
int os_lock_spare(uint64_t len);
void os_unlock_spare(uint64_t len);

/* ---- Files: os_file.c ---- */

void os_iov_init(struct os_iov *v, const struct iovec *iov, int iov_count);

/* Some of the bytes are done; true when all are. */
bool os_iov_advance(struct os_iov *v, uint64_t len);

/*
 * What goes into one call: the rest of a partly done iovec goes alone, then all whole ones
 * together. `part` holds the rest.
 */
const struct iovec *os_iov_next(const struct os_iov *v, struct iovec *part, int *count);

/*
 * The loop's own thread reads, writes and flushes files in memory (tmpfs): copying 4 KiB takes less
 * time than handing the op to a thread of the kernel or of libuv. For libuv, these do it at once;
 * over io_uring it happens after the turn's tasks. True: `op` has its result.
 */
bool os_read_memory(struct loop *l, struct loop_op *op, struct loop_file *f,
                    const struct iovec *iov, int iov_count, uint64_t offset);
bool os_write_memory(struct loop *l, struct loop_op *op, struct loop_file *f,
                     const struct iovec *iov, int iov_count, uint64_t offset);
bool os_flush_memory(struct loop *l, struct loop_op *op, struct loop_file *f);

/* Transfers everything, blocking; a read ends at the end of the file. Bytes or -errno. */
int64_t os_file_read(const struct os_file *f, struct os_iov *v, uint64_t offset);
int64_t os_file_write(const struct os_file *f, struct os_iov *v, uint64_t offset, bool is_durable);
int os_file_discard(const struct os_file *f, uint64_t offset, uint64_t len);

/* Each file has its own queue and its own share, so one that hangs holds up no other (L3). */
static inline bool os_file_has_room(const struct os_loop *l, const struct os_file *f)
{
    return f->ops_busy < l->file_share;
}

/* The op waits behind the file's others; one that is resumed, before them. */
void os_file_queue(struct os_loop *l, struct os_file *f, struct loop_op *op, bool is_resumed);
/* The next waiting op whose file has room, or NULL. Files take turns. */
struct loop_op *os_files_dequeue(struct os_loop *l);

int os_file_open(struct loop *l, const char *path, unsigned flags, struct loop_file **out);
void os_file_close(struct loop_file *f);
void os_file_end(struct os_file *f); /* closed, but still there for its owner */
void os_file_bring(struct loop *to, struct loop_file *f);
bool os_has_file_ops(struct loop *l);
uint64_t os_file_size(const struct loop_file *f);
void os_file_info(const struct loop_file *f, struct loop_file_info *out);
int os_file_resize(struct loop_file *f, uint64_t size, bool reserve);
int64_t os_read_now(struct loop_file *f, void *buf, size_t len, uint64_t offset);
int64_t os_write_now(struct loop_file *f, const void *buf, size_t len, uint64_t offset);
int os_flush_now(struct loop_file *f);
int os_dir_create(struct loop *l, const char *path);
int os_dir_sync(struct loop *l, const char *path);
int os_dir_list(struct loop *l, const char *path, void (*each)(void *arg, const char *name),
                void *arg);
int os_rename(struct loop *l, const char *from, const char *to);
int os_unlink(struct loop *l, const char *path);
int64_t os_disk_free(struct loop *l, const char *path);

/* ---- Devices: os_info.c ---- */

/* Opens the disk that a device is a partition of. -1: it is none, or its disk cannot be opened. */
int os_partition_disk(dev_t device);

/* Reads the sysfs folder of a device. For a partition, it reads the queue of its parent. Sets all
 * of *out except is_device and is_sparse. */
void os_device_info(const char *sysfs_dir, struct loop_file_info *out);

/* ---- Connections: os_net.c ---- */

void os_addr(const struct sockaddr_in6 *sa, struct loop_addr *out);

/* Create a socket that is to be connected to `addr`, or fail with -errno. `flags`: SOCK_NONBLOCK or
 * 0. */
socklen_t os_sockaddr(const struct loop_addr *a, struct sockaddr_in6 *out); /* or sockaddr_in */
int os_connect_socket(const struct loop_addr *from, const struct loop_addr *addr, int flags,
                      struct sockaddr_in6 *sa, socklen_t *sa_len);

/*
 * What the result of connect() means. -ECONNREFUSED is only left for what the peer's own kernel
 * says: that nobody listens. A firewall that rejects is -EHOSTUNREACH, unless it answers with a
 * reset as that kernel does. A connection to a free port of this machine can connect to itself:
 * nobody listens there either.
 */
int os_connect_result(int fd, const struct sockaddr_in6 *peer, int result);

struct os_conn *os_conn_new(struct os_loop *l, int fd, const struct sockaddr_in6 *peer);
void os_conn_free(struct os_conn *c); /* closes it */
void os_listener_free(struct os_listener *s);

int os_listen(struct loop *l, const struct loop_addr *addr, struct loop_listener **out,
              struct loop_addr *bound);
int os_listen_unix(struct loop *l, const char *path, struct loop_listener **out);
void os_conn_local(const struct loop_conn *c, struct loop_addr *out);
void os_conn_peer(const struct loop_conn *c, struct loop_addr *out);
bool os_conn_is_over(const struct loop_conn *c);
bool os_conn_is_local(const struct loop_conn *base);
int os_conn_offload_tls(struct loop_conn *base, const struct loop_tls_key *send,
                        const struct loop_tls_key *receive);
uint32_t os_conn_unread(const struct loop_conn *c);
uint32_t os_conn_unacknowledged(const struct loop_conn *c);
uint64_t os_conn_age_ns(const struct loop_conn *c);
void os_conn_move(struct loop_conn *c, struct loop *to);
int os_conn_release(struct loop_conn *c);

/* Is this a connection on its way to another loop? (The message is in that loop's inbox.) */
bool os_conn_is_moved(const struct loop_msg *msg);
void os_conn_take_moved(struct loop_msg *msg);
void os_conn_end_moved(struct loop_msg *msg); /* close and free it */

/* Shut down and close: this frees the port at once, whatever still refers to the socket. */
void os_socket_end(int fd);

/* ---- The user behind a connection: os_ident.c ---- */

void os_ident_unix(struct ident_lookup *q, const struct loop_conn *c);
void os_ident_tcp(struct ident_lookup *q, struct loop *l, const struct loop_addr *from,
                  const struct loop_addr *to);

/* What both tables have. */
#define OS_BACKEND                                                                                 \
    .stop = os_stop, .woken = os_woken, .now = os_now, .wall_ms = os_wall_ms, .cpu_ns = os_cpu_ns, \
    .random = os_random, .post = os_post, .file_open = os_file_open, .file_close = os_file_close,  \
    .file_size = os_file_size, .file_resize = os_file_resize, .read_now = os_read_now,             \
    .write_now = os_write_now, .flush_now = os_flush_now, .dir_create = os_dir_create,             \
    .dir_sync = os_dir_sync, .dir_list = os_dir_list, .rename = os_rename, .unlink = os_unlink,    \
    .disk_free = os_disk_free, .listen = os_listen, .listen_unix = os_listen_unix,                 \
    .conn_peer = os_conn_peer, .conn_is_over = os_conn_is_over, .conn_age_ns = os_conn_age_ns,     \
    .conn_unread = os_conn_unread, .conn_release = os_conn_release, .conn_local = os_conn_local,   \
    .conn_is_local = os_conn_is_local, .conn_offload_tls = os_conn_offload_tls,                    \
    .conn_unacknowledged = os_conn_unacknowledged, .child_start = os_child_start,                  \
    .ident_unix = os_ident_unix, .ident_tcp = os_ident_tcp, .child_end = os_child_end,             \
    .file_bring = os_file_bring, .has_file_ops = os_has_file_ops

#endif /* IO_OS_H */
