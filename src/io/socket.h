/*
 * Kernel features of a TCP connection: telling whether its peer is on this host, and kernel TLS.
 * Simulated connections have neither.
 */

#ifndef IO_SOCKET_H
#define IO_SOCKET_H

#include "io/loop.h"

/* Are both ends on this host? They are if the peer has a loopback address, or the same address as our end. */
bool loop_conn_is_local(const struct loop_conn *c);

/* One direction of a TLS 1.3 session with AES-128-GCM. */
struct loop_tls_key {
    uint8_t key[16], iv[12];
    uint8_t sequence[8]; /* of the next record, big-endian */
};

/*
 * Kernel TLS: from now on, loop_send() and loop_recv() take and give plaintext. A record that is not
 * application data fails the receive. No op may be in flight, and no record partly read.
 *
 * -ENOTSUP: nothing has changed, because the kernel has no TLS or SKERRY_KERNEL_TLS is "off". After any other
 * error the connection is shut down.
 */
int loop_conn_offload_tls(struct loop_conn *c, const struct loop_tls_key *send,
                          const struct loop_tls_key *receive);

#endif /* IO_SOCKET_H */
