/*
 * A UDP server on a thread of its own. The thread receives a datagram, calls answer(), and sends
 * the reply from the local address at which the request arrived. A reply that takes time is sent
 * later, with datagrams_send().
 */

#ifndef IO_DATAGRAMS_H
#define IO_DATAGRAMS_H

#include "base/bytes.h"
#include "io/loop.h"

enum { DATAGRAM_MAX = 5120 }; /* longer ones are cut */

struct datagrams;

/* Where a datagram came from, and so how its answer goes back. It may be copied. */
struct datagram_path {
    struct loop_addr peer, local;
    /* Private. */
    uint64_t name[4], control[16];
    uint32_t name_len, control_len;
};

/* Called on the thread. Returns the length of the answer; 0: there is none, or it comes later. */
typedef size_t datagrams_answer_fn(void *arg, const struct datagram_path *path, struct slice in,
                                   uint8_t *out, size_t size);

/* -errno: cannot listen there. */
int datagrams_open(const struct loop_addr *addr, datagrams_answer_fn *answer, void *arg,
                   struct datagrams **out);
/* From any thread. It never blocks, and may lose the answer. */
void datagrams_send(struct datagrams *d, struct datagram_path *path, struct iovec *iov,
                    size_t count);
/* Listens at `addr` instead; NULL, or after -errno: nowhere. It waits for the thread, and may run beside datagrams_send(). */
int datagrams_move(struct datagrams *d, const struct loop_addr *addr);
void datagrams_close(struct datagrams *d); /* waits for the thread */

#endif /* IO_DATAGRAMS_H */
