/*
 * Asks the kernel which user owns an established TCP socket of this network namespace. A socket
 * that is closed or closing has no owner: the kernel would report uid 0 for it.
 */

#ifndef IO_TCP_OWNER_H
#define IO_TCP_OWNER_H

#include "io/loop.h"

/* One lookup in the kernel's table, by sock_diag, which does not block. It misses a socket that is
 * bound to a device, and finds nothing if the kernel lacks that interface. */
bool tcp_owner_find(const struct loop_addr *from, const struct loop_addr *to, uint32_t *uid);

/* Reads the whole table from /proc, which misses neither, but is too slow for an event loop. */
bool tcp_owner_search(const struct loop_addr *from, const struct loop_addr *to, uint32_t *uid);

#endif /* IO_TCP_OWNER_H */
