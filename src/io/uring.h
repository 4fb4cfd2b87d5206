/*
 * The structs of the io_uring back end, shared by its parts:
 *   loop_uring.c  the ring, the turn of the loop, the life of an operation
 *   uring_file.c  operations on files
 *   uring_mem.c   memory that the kernel holds for transfers
 *   uring_net.c   operations on listeners and connections
 * os.h has what it shares with the libuv back end.
 *
 * An operation moves between lists of the loop through loop_op.link:
 *
 *     start --> WAITING --> INFLIGHT --> FINISHED --> done()
 *                  ^            |
 *                  +---short----+
 *
 *   WAITING   no entry of the submission queue is free (or its file has its share in the kernel)
 *   INFLIGHT  an entry names the op; the turn's system call hands it to the kernel
 *   FINISHED  the result is known; done() runs when the turn delivers
 *
 * Transfers of files in memory wait in a list of their own. The loop does them itself after the
 * turn's tasks have run.
 */

#ifndef IO_URING_H
#define IO_URING_H

#include <liburing.h>
#include <pthread.h>

#include "io/os.h"

/* One place of the ring's table of buffers. */
struct uring_region {
    uintptr_t base; /* or one of the marks below */
    size_t len;     /* 0 then */
};

#define URING_REGION_EMPTY ((uintptr_t)0)
#define URING_REGION_LOST  (~(uintptr_t)0) /* the kernel did not give it back */

struct uring_loop {
    struct os_loop os;
    struct io_uring ring;
    struct msghdr *msgs; /* one for each entry of the submission queue */
    bool must_enable; /* the ring was created disabled: the first run enables it for its thread */
    bool has_run;
    bool is_running;
    bool is_halting;
    bool is_wake_armed;
    bool has_uring_cmd; /* the kernel knows this operation */
    bool has_fallocate;
    bool has_poll_first;
    bool is_urgent;       /* among the prepared is more than receives */
    uint32_t turns_alone; /* since the last system call */
    pthread_t thread;     /* of the last run */
    uint64_t wake_value;  /* what the ring reads from wake_fd */

    uint32_t file_ops_inflight;
    bool has_buffers;     /* the ring has its table */
    uint32_t regions_end; /* places from here on are empty */
    struct uring_region regions[LOOP_BUFFERS_MAX];

    struct list waiting_net; /* struct loop_op, in order of start; each file has its own */
    struct list inflight;
    struct list in_memory; /* on files that have no device: the loop does them itself */
};

enum uring_kind {
    URING_READ,
    URING_WRITE,
    URING_WRITE_DURABLE,
    URING_DISCARD,
    URING_FLUSH,
    URING_ACCEPT,
    URING_CONNECT,
    URING_RECV,
    URING_SEND,
    URING_WATCH,
};

enum uring_discard_way { URING_BY_HOLE, URING_BY_COMMAND, URING_BY_THREAD, URING_BY_NOBODY };

/* What the back end keeps in loop_op.priv[0..7]. */
struct uring_state {
    enum uring_kind kind;
    int fd; /* of the file, the listener, the connection; or being connected */
    union {
        struct os_file *file;
        struct os_listener *listener;
        struct os_conn *conn;
    };
    union {
        struct { /* read, write, send */
            struct os_iov v;
            uint64_t offset;
        };
        struct {
            void *buf;
            size_t len;
        };
        struct { /* discard */
            uint64_t discard_from;
            uint64_t discard_len;
            enum uring_discard_way discard_way;
            int discard_ended_fd, discard_result; /* of the thread */
            pthread_t discard_thread;
        };
        struct { /* accept, connect */
            struct sockaddr_in6 addr;
            socklen_t addr_len;
        };
        bool is_ending; /* watch */
    };
} __attribute__((may_alias));

static_assert(sizeof(struct uring_state) <= LOOP_PRIV_IOV * sizeof(uint64_t), "fits into priv");

static inline struct uring_loop *uring_loop(struct loop *l)
{
    return (struct uring_loop *)l;
}

static inline struct uring_state *uring_state(struct loop_op *op)
{
    return (struct uring_state *)op->priv;
}

static inline bool uring_kind_is_file(enum uring_kind kind)
{
    return kind <= URING_FLUSH;
}

/* The op waits for no device. (Only discards may take time.) */
static inline bool uring_is_in_memory(const struct uring_state *s)
{
    return (s->kind <= URING_WRITE_DURABLE || s->kind == URING_FLUSH) && s->file->is_memory;
}

/* The state is set: bring the op under way. */
void uring_start(struct uring_loop *l, struct loop_op *op);

/* The kernel gives the op back, if it has it. */
void uring_cancel(struct uring_loop *l, const struct loop_op *op);

/* Not all is done: the op waits to go on. */
void uring_resume(struct uring_loop *l, struct loop_op *op);

/* One entry for what remains; and what the kernel answered. */
void uring_file_prepare(struct uring_loop *l, struct io_uring_sqe *sqe, struct uring_state *s);
void uring_file_complete(struct uring_loop *l, struct loop_op *op, int res);
void uring_file_run(struct uring_loop *l, struct loop_op *op); /* without the kernel's queue */
void uring_net_prepare(struct io_uring_sqe *sqe, struct msghdr *msg, struct uring_state *s);
void uring_net_complete(struct uring_loop *l, struct loop_op *op, int res);

/* Where in the table the buffer lies wholly; -1: nowhere. */
static inline int uring_region_find(const struct uring_loop *l, const void *buf, size_t len)
{
    uintptr_t at = (uintptr_t)buf;

    for (uint32_t i = 0; i < l->regions_end; i++) {
        const struct uring_region *r = &l->regions[i];
        if (at >= r->base && at - r->base < r->len && len <= r->len - (at - r->base))
            return (int)i;
    }
    return -1;
}

/* The handle it is for was closed while the op was waiting. */
bool uring_net_is_closing(struct uring_state *s);

/* The ring is gone, and its regions with it. */
void uring_buffers_end(struct uring_loop *l);

/* Close the sockets that are no connection yet. */
void uring_net_end(struct uring_loop *l);

/* The back end's table, by part. */
int uring_buffers_register(struct loop *l, void *base, size_t len);
int uring_buffers_unregister(struct loop *l, void *base);
void uring_file_info(const struct loop_file *f, struct loop_file_info *out);
void uring_readv(struct loop *l, struct loop_op *op, struct loop_file *f, const struct iovec *iov,
                 int iov_count, uint64_t offset);
void uring_writev(struct loop *l, struct loop_op *op, struct loop_file *f, const struct iovec *iov,
                  int iov_count, uint64_t offset, bool is_durable);
void uring_discard(struct loop *l, struct loop_op *op, struct loop_file *f, uint64_t offset,
                   uint64_t len);
void uring_flush(struct loop *l, struct loop_op *op, struct loop_file *f);
void uring_listener_close(struct loop_listener *s);
void uring_accept(struct loop *l, struct loop_op *op, struct loop_listener *s);
void uring_connect(struct loop *l, struct loop_op *op, const struct loop_addr *from,
                   const struct loop_addr *addr);
void uring_recv(struct loop *l, struct loop_op *op, struct loop_conn *c, void *buf, size_t len);
void uring_send(struct loop *l, struct loop_op *op, struct loop_conn *c, const struct iovec *iov,
                int iov_count);
void uring_conn_close(struct loop_conn *c);
void uring_watch(struct loop *l, struct loop_op *op, int fd);
void uring_watch_end(struct loop *l, struct loop_op *op);

#endif /* IO_URING_H */
