/*
 * The wire formats of the RDMA transport: the offers that negotiate it, and the messages that carry
 * its byte stream.
 *
 * An *offer* (RDMA_OFFER_SIZE bytes) goes over the TCP connection after the handshake, once in each
 * direction. A last one from the client has the decision (rdma.h):
 *
 *    0 u32 magic "SKRD"      4 u16 1: yes, 0: no       6 u16 0          8 u8[16] gid
 *   24 u32 pair             28 u32 first packet       32 u32 mtu       36 u8[16] secret
 *   52 u32 0, u32 0         60 u32 crc32c of bytes 0..59
 *
 * A *message* goes over the queue pair, and has at most RDMA_MESSAGE_MAX bytes. It carries the next
 * bytes of the stream, and may name a *piece* that follows them: bytes that the receiver fetches
 * from the sender's memory by an RDMA read.
 *
 *    0 u32 bytes that follow this header              4 u32 messages consumed so far
 *    8 u32 pieces fetched so far                     12 u32 length of the piece, 0: none
 *   16 u64 the piece's address                       24 u32 its key       28 u32 0
 *
 * This code is pure.
 */

#ifndef NET_RDMA_WIRE_H
#define NET_RDMA_WIRE_H

#include "io/verbs.h"

enum {
    RDMA_OFFER_SIZE = 64,
    RDMA_SECRET = 16,
    RDMA_MESSAGE_HEADER = 32,
    RDMA_MESSAGE_MAX = 8192,
    RDMA_MESSAGE_BYTES = RDMA_MESSAGE_MAX - RDMA_MESSAGE_HEADER,
    RDMA_PIECE_MAX = 1 << 20,
};

struct rdma_offer {
    bool is_yes;
    struct verbs_address address;
    uint8_t secret[RDMA_SECRET]; /* what the other side must say first, over the pair */
};

void rdma_offer_encode(const struct rdma_offer *o, uint8_t dst[RDMA_OFFER_SIZE]);
int rdma_offer_decode(const uint8_t src[RDMA_OFFER_SIZE],
                      struct rdma_offer *out); /* 0 or -EBADMSG */

struct rdma_message {
    uint32_t bytes;
    uint32_t taken, fetched;
    uint32_t piece_len;
    uint64_t piece;
    uint32_t piece_key;
};

void rdma_message_encode(const struct rdma_message *m, uint8_t dst[RDMA_MESSAGE_HEADER]);
/* `len`: of all that came. 0 or -EBADMSG. */
int rdma_message_decode(const uint8_t *src, uint32_t len, struct rdma_message *out);

#endif /* NET_RDMA_WIRE_H */
