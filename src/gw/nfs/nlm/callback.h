/*
 * One RPC call over TCP to an NFS client's lock manager (NLM) or status monitor (statd). Its source
 * address is the one that the client mounted, because Linux's lock manager ignores any other. For a
 * statd, `from` may be NULL.
 *
 * The caller's task is woken after each event, and then calls nlm_callback_poll().
 */

#ifndef GW_NFS_NLM_CALLBACK_H
#define GW_NFS_NLM_CALLBACK_H

#include "gw/nfs/nlm/codec.h"
#include "io/loop.h"

/*
 *   IDLE --open--> CONNECTING --> SENDING --> RECEIVING --> CONNECTING --> IDLE   (the portmapper first)
 *   IDLE --send--> SENDING [--> RECEIVING] --> IDLE
 */
enum nlm_callback_state {
    NLM_CALLBACK_IDLE,
    NLM_CALLBACK_CONNECTING,
    NLM_CALLBACK_SENDING,
    NLM_CALLBACK_RECEIVING
};

struct nlm_callback {
    struct xdr_in result; /* of a call that was answered */
    struct loop_addr from, to;
    /* Private. */
    struct loop *loop;
    struct task *task;
    enum nlm_callback_state state;
    bool has_from, has_port, wants_reply, is_op_done;
    uint32_t program, xid;
    struct loop_conn *conn;
    struct loop_op op;
    struct loop_timer deadline;
    struct iovec iov;
    size_t received;
    uint8_t bytes[NLM_ARGS_MAX + 64];
};

void nlm_callback_init(struct nlm_callback *c, struct loop *loop, struct task *task,
                       uint32_t program, const struct loop_addr *from,
                       const struct loop_addr *client);
void nlm_callback_open(struct nlm_callback *c);
/* When it is open. Of NLM, only NLM_GRANTED is answered. */
void nlm_callback_send(struct nlm_callback *c, uint32_t procedure, struct slice args);

/* -EINPROGRESS, or how open or send ended. -EACCES, -ENOTSUP: the client refused the call. */
int nlm_callback_poll(struct nlm_callback *c);
void nlm_callback_close(struct nlm_callback *c); /* what is in progress must still be polled */

#endif /* GW_NFS_NLM_CALLBACK_H */
