/*
 * A bidirectional byte stream over an RDMA queue pair (io/verbs.h), with the contract of
 * loop_recv() and loop_send().
 *
 * Short data is copied into messages. Long data in registered memory (rdma_memory.h) is not: the
 * message gives its address, and the receiver fetches it by an RDMA read into its caller's buffer.
 * So a send completes when all of its data has been fetched, and a receiver that does not read
 * stalls the send, as a full socket does.
 *
 * Flow control is by credits. Each side has RDMA_SLOTS receive buffers, and reports in each message
 * how many of the peer's messages it has consumed. The last free buffer is reserved for messages
 * that carry only such a report. Each of those frees at least one buffer for the other side, so the
 * two sides never deadlock.
 *
 * Threading: one loop.
 */

#ifndef NET_RDMA_PIPE_H
#define NET_RDMA_PIPE_H

#include "net/rdma_memory.h"
#include "net/rdma_wire.h"

enum {
    RDMA_SLOTS = 16,
    RDMA_SPARE = 32 << 10,     /* through which pieces go whose place is not registered */
    RDMA_PIECE_MIN = 16 << 10, /* shorter ones are copied: to fetch them takes another round trip */
};

struct rdma_figures {
    uint64_t sent, received; /* bytes in messages: copied on both sides */
    uint64_t offered, fetched,
        fetched_spare; /* bytes in pieces; the last were copied by the receiver */
};

struct rdma_arrival {
    uint32_t slot, at;
    struct rdma_message m; /* what of it is left */
};

struct rdma_pipe {
    struct rdma_memory *memory;
    struct rdma_figures *figures;
    struct verbs_pair *pair;
    struct verbs_key key; /* of buffers */
    uint8_t *buffers;     /* slots to receive, slots to send, and the spare one */
    bool is_broken;

    struct loop_op *send; /* NULL: none */
    const struct iovec *send_iov;
    int send_count;
    size_t send_at; /* of the first iovec that is left */
    int64_t send_bytes;
    uint32_t sent, sent_taken;       /* messages, and what the other side has taken of them */
    uint32_t pieces, pieces_fetched; /* likewise */

    struct loop_op *receive; /* NULL: none */
    uint8_t *receive_buf;
    size_t receive_len;
    struct rdma_arrival arrived[RDMA_SLOTS]; /* not all taken */
    uint32_t arrived_first, arrived_count;
    uint32_t taken, taken_told, fetched, fetched_told;
    bool is_fetching, is_spare;
    uint32_t sent_before_fetch;
    uint32_t fetching_len;
};

/* `task` is woken for rdma_pipe_step(). -errno: nothing is open. */
int rdma_pipe_open(struct rdma_pipe *p, struct rdma_memory *memory, struct rdma_figures *figures,
                   struct loop *loop, struct task *task);
/* As verbs_pair_connect(). Once it has returned 0, the pipe may be stepped, and the peer may send. */
int rdma_pipe_connect(struct rdma_pipe *p, const struct verbs_address *peer);
/* Harmless when it is not open; its ops stay with the owner. */
void rdma_pipe_close(struct rdma_pipe *p);

/* One of each at a time. Followed by a step. */
void rdma_pipe_receive(struct rdma_pipe *p, struct loop_op *op, void *buf, size_t len);
void rdma_pipe_send(struct rdma_pipe *p, struct loop_op *op, const struct iovec *iov,
                    int iov_count);

/* Does what can be done, and calls done() of what has ended. False: the pair is broken, and what has not ended will
 * not. */
bool rdma_pipe_step(struct rdma_pipe *p);

#endif /* NET_RDMA_PIPE_H */
