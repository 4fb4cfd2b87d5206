/* What shm.c, the stage, shares with shm_pipe.c, which moves its bytes through the rings. */

#ifndef NET_SHM_INTERNAL_H
#define NET_SHM_INTERNAL_H

#include "net/hello.h"
#include "net/shm.h"
#include "net/shm_ring.h"
#include "net/shm_setup.h"

enum shm_state {
    SHM_SETUP, /* the owner's ops wait */
    SHM_OPEN,
    SHM_DECLINED, /* the owner's ops went to `under`, and its next call removes this stage */
};

/* The *owner* is the code that sends and receives through this stage. */
struct shm_conn {
    struct shm *home;
    struct list link; /* home->conns */
    struct stage under;
    struct task task;
    enum shm_state state;
    int error;
    bool is_server, is_closed;
    bool is_over; /* the peer has ended the TCP connection */
    struct stage_wanted receive, send;

    /* On `under`: the setup's messages, and then a receive that awaits the end. */
    struct loop_op op;
    struct iovec op_iov;
    bool op_busy, op_came, op_sends;
    uint32_t message_len; /* received so far, or to be sent */
    uint8_t message[HELLO_SIZE + SHM_MESSAGE_SIZE];
    struct shm_setup setup;

    /* The pipe. */
    struct shm_ring in, out;
    struct shm_source source; /* of `send` */
    int64_t sent;
    struct loop_timer trim;
    struct loop_lookout lookout;
    struct loop_op watch;
    uint32_t touched; /* of `out` */
    uint32_t looks;   /* in vain */
    bool is_trim_due, is_watching;
};

void shm_pipe_init(struct shm_conn *c);
void shm_pipe_open(struct shm_conn *c);
void shm_pipe_step(struct shm_conn *c); /* the owner may close the stage meanwhile */
/* Arranges for the task to run when one of the owner's ops can continue. */
void shm_pipe_await(struct shm_conn *c);
void shm_pipe_close(struct shm_conn *c); /* `watch` may still come back */

#endif /* NET_SHM_INTERNAL_H */
