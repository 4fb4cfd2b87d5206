/*
 * The structs of the libuv back end, shared by its parts (the prefix is luv_, since uv_ is
 * libuv's):
 *   loop_uv.c  the turn of the loop, and its life
 *   uv_file.c  operations on files, in the loop's thread pool
 *   uv_net.c   operations on listeners and connections, by readiness
 * os.h has what it shares with the io_uring back end.
 *
 * What an operation waits for:
 *
 *     file:   start --> WAITING --> POOL --> finished --> done()
 *     socket: start --> POLLED -------------> finished --> done()
 *                  `-- a send that goes at once --^
 *
 *   WAITING  its file has its share of ops in the pool
 *   POOL     a thread of the pool does the whole op
 *   POLLED   the connection or listener names the op; nothing of it is in the kernel, so it can be
 *            ended at any time
 */

#ifndef IO_UV_INTERNAL_H
#define IO_UV_INTERNAL_H

#include <uv.h>

#include "io/os.h"
#include "io/threads.h"

/* One op in the thread pool. */
struct luv_work {
    struct threads_job job;
    struct list link;           /* in works_free */
    struct luv_work *next_done; /* in works_done */
    struct luv_loop *loop;
    struct loop_op *op;
    int64_t result;
};

struct luv_loop {
    struct os_loop os;
    uv_loop_t uv;
    uv_poll_t wake;  /* os.wake_fd */
    uv_poll_t timer; /* timer_fd */
    int timer_fd;
    uint64_t timer_at; /* what timer_fd is set to; UINT64_MAX: nothing */

    struct list works_free;
    _Atomic(struct luv_work *) works_done; /* pushed by the threads; the newest first */
    struct threads threads;
    uint32_t works_busy;

    uv_poll_t watches; /* watches_fd */
    int watches_fd;    /* an epoll for descriptors of the caller; -1 before the first */
};

/* What libuv knows about a socket. It outlives the connection or listener by one turn. */
struct luv_watch {
    uv_poll_t poll; /* first: libuv's callbacks find the rest */
    int events;     /* polled for: events that are waited for, and some that were (see uv_net.c) */
    struct os_conn *conn;
    struct os_listener *listener;
    struct list accepts; /* struct loop_op */
};

enum luv_kind {
    LUV_READ,
    LUV_WRITE,
    LUV_WRITE_DURABLE,
    LUV_DISCARD,
    LUV_FLUSH,
    LUV_ACCEPT,
    LUV_CONNECT,
    LUV_RECV,
    LUV_SEND,
    LUV_WATCH
};

/* What the back end keeps in loop_op.priv[0..7]. */
struct luv_state {
    enum luv_kind kind;
    union {
        struct { /* read, write, discard, flush, send */
            struct os_file *file;
            union {
                struct os_iov v;
                uint64_t discard_len;
            };
            uint64_t offset;
        };
        struct { /* receive */
            void *buf;
            size_t len;
        };
        struct { /* connect */
            struct sockaddr_in6 addr;
        };
        int watched_fd; /* -1: it is done */
    };
} __attribute__((may_alias));

static_assert(sizeof(struct luv_state) <= LOOP_PRIV_IOV * sizeof(uint64_t), "fits into priv");

static inline struct luv_loop *luv_loop(struct loop *l)
{
    return (struct luv_loop *)l;
}

static inline struct luv_state *luv_state(struct loop_op *op)
{
    return (struct luv_state *)op->priv;
}

void luv_works_init(struct luv_loop *l, uint32_t entries);
void luv_works_free(struct luv_loop *l); /* after luv_works_drain() */

/* Clears wake_fd, and takes the results of the pool's threads. It never blocks. */
void luv_wake_take(struct luv_loop *l);

/* Makes timer_fd readable when the next timer is due, or earlier. */
void luv_timer_set(struct luv_loop *l);

/* Hands waiting ops to the pool, as far as each file's share of it allows. */
void luv_works_submit(struct luv_loop *l);

/* Finishes the ops that the pool has done. Call it after reading os.wake_fd. */
void luv_works_reap(struct luv_loop *l);

/* Waits for the ops that are in the pool. Their results are kept for the next run. */
void luv_works_drain(struct luv_loop *l);

/* Let libuv forget the socket; its descriptor may be closed at once. */
void luv_watch_close(struct luv_watch **watch);

/* Ends all watches of the caller's descriptors, without results. */
void luv_watches_close(struct luv_loop *l);

/* The back end's table, by part. */
void luv_readv(struct loop *l, struct loop_op *op, struct loop_file *f, const struct iovec *iov,
               int iov_count, uint64_t offset);
void luv_writev(struct loop *l, struct loop_op *op, struct loop_file *f, const struct iovec *iov,
                int iov_count, uint64_t offset, bool is_durable);
void luv_discard(struct loop *l, struct loop_op *op, struct loop_file *f, uint64_t offset,
                 uint64_t len);
void luv_flush(struct loop *l, struct loop_op *op, struct loop_file *f);
void luv_listener_close(struct loop_listener *s);
void luv_accept(struct loop *l, struct loop_op *op, struct loop_listener *s);
void luv_connect(struct loop *l, struct loop_op *op, const struct loop_addr *from,
                 const struct loop_addr *addr);
void luv_recv(struct loop *l, struct loop_op *op, struct loop_conn *c, void *buf, size_t len);
void luv_send(struct loop *l, struct loop_op *op, struct loop_conn *c, const struct iovec *iov,
              int iov_count);
void luv_conn_close(struct loop_conn *c);
void luv_conn_move(struct loop_conn *c, struct loop *to);
void luv_watch(struct loop *l, struct loop_op *op, int fd);
void luv_watch_end(struct loop *l, struct loop_op *op);

/* uv_init.c: like uv_loop_init(), but libuv gets no io_uring. */
int luv_init(uv_loop_t *loop);

#endif /* IO_UV_INTERNAL_H */
