/* Looks up a route in the kernel's routing table. Nothing is sent, and nothing blocks. */

#ifndef IO_ROUTE_H
#define IO_ROUTE_H

#include "io/loop.h"

/* The largest IP packet that this host would send to `addr`; 0: unknown. */
uint32_t route_mtu(const struct loop_addr *addr);

/* Is this an address of this host, on any interface? Also true if the process lacks the descriptor or
 * the memory to find out. */
bool route_may_be_local(const struct loop_addr *addr);

#endif /* IO_ROUTE_H */
