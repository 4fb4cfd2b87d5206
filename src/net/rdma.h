/*
 * The stage that goes over an RDMA device (net/stage.h).
 *
 * A connection begins over TCP as every other one, with TLS if that is due. If both hellos have said that they can
 * (HELLO_RDMA), both sides put this stage on top. Then the two agree, over that connection:
 *
 *     client                                       server
 *       offer: where its pair is, a secret      ->
 *                       <-  offer: likewise; or no
 *       the server's secret, over the pair     =>
 *                       <=  the client's secret, over the pair
 *       offer: yes, or no                       ->
 *
 * From version 3 of the protocols on, each secret is padded to a message of the full size, so that a path that drops large
 * packets fails here.
 *
 * After "yes" all goes over the pair. The TCP connection stays: its end is the end of the peer's process, which no
 * device would tell. After "no", or if any of it fails or takes longer than RDMA_TRY_NS, the connection goes on over
 * TCP as if nothing had been. So a path that does not work costs time once, and then none for RDMA_AVOID_NS. After that, peer.c
 * tries again on a second connection.
 *
 * Data over a pair is not encrypted. Each side can read the data pools that the other one has registered, as long as they
 * are connected.
 *
 * Threading: one loop.
 */

#ifndef NET_RDMA_H
#define NET_RDMA_H

#include "net/rdma_pipe.h"
#include "net/stage.h"

#define RDMA_TRY_NS    (500 * NS_PER_MS)
#define RDMA_AVOID_NS  (60 * NS_PER_S)
#define RDMA_STEADY_NS (10 * NS_PER_S)

/* What a net has of it. */
struct rdma {
    struct loop *loop;
    struct rdma_memory memory;
    struct rdma_figures figures;
    struct list conns;
    uint64_t told_ns; /* the last line in the log about a connection that stays with TCP; 0: none */
};

void rdma_init(struct rdma *r, struct loop *loop, struct verbs *device); /* NULL: there is none */
void rdma_deinit(struct rdma *r); /* the loop is dead; before its pools are freed */

/*
 * The connection has been welcomed, and no op is in flight. For a server, the first send is the welcome itself.
 * `avoid_until`: set if it failed; of a client, who asks rdma_is_wise() before the next hello.
 */
void stage_rdma_start(struct stage *s, struct rdma *r, bool is_server, uint16_t version,
                      uint64_t *avoid_until);

bool rdma_is_wise(const struct rdma *r, uint64_t avoid_until);

/* Are the two sides still deciding between RDMA and TCP? */
bool stage_is_negotiating(const struct stage *s);

/* Does it go over a pair now? */
bool stage_is_rdma(const struct stage *s);

#endif /* NET_RDMA_H */
