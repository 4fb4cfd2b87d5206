/*
 * The RDMA transport of a connection. It is a *stage*: a layer between the socket and the frames
 * (net/stage.h).
 *
 * A connection begins over TCP like any other, with TLS if that is required. If both sides announce
 * RDMA in the handshake (HELLO_RDMA), both put this stage on top, and negotiate over that
 * connection. "Pair" is the RDMA queue pair:
 *
 *     client                                       server
 *       offer: its pair's address, a secret     ->
 *                       <-  offer: likewise; or no
 *       the server's secret, over the pair     =>
 *                       <=  the client's secret, over the pair
 *       offer: yes, or no                       ->
 *
 * Each secret is padded to a message of the full size, so that a path that drops large packets
 * fails here.
 *
 * After "yes", all traffic goes over the pair. The TCP connection stays open, because its end shows
 * that the peer's process has exited, which no RDMA device reports. After "no", or if a step fails
 * or the negotiation takes longer than RDMA_TRY_NS, the connection continues over TCP. So a path
 * that does not work costs time once, and is then avoided for RDMA_AVOID_NS. After that, peer.c
 * tries again on a second connection.
 *
 * Data over a pair is not encrypted. While the two sides are connected, each can read the data
 * pools that the other has registered. So a process announces RDMA only if its TLS is turned off.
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

struct net_identity;

/* The device that a process with this identity may use, as a client or a server; NULL: none. */
struct verbs *rdma_permitted_device(const struct net_identity *identity);

void rdma_init(struct rdma *r, struct loop *loop, struct verbs *device); /* NULL: there is none */
void rdma_deinit(struct rdma *r); /* the loop is dead; before its pools are freed */

/*
 * The connection has been welcomed, and no op is in flight. For a server, the first send is the welcome itself.
 * `avoid_until`: set if it failed; of a client, who asks rdma_is_wise() before the next hello.
 */
void stage_rdma_start(struct stage *s, struct rdma *r, bool is_server, uint64_t *avoid_until);

bool rdma_is_wise(const struct rdma *r, uint64_t avoid_until);

/* Are the two sides still deciding between RDMA and TCP? */
bool stage_is_negotiating(const struct stage *s);

/* Does it go over a pair now? */
bool stage_is_rdma(const struct stage *s);

#endif /* NET_RDMA_H */
