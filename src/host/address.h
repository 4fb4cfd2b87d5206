/* Chooses and checks the network address at which other nodes can reach this machine. */

#ifndef HOST_ADDRESS_H
#define HOST_ADDRESS_H

#include "meta/problem.h"
#include "io/loop.h"

enum { ADDRESS_PORT = 7400 };

/*
 * What somebody says to --listen: IP:PORT, an IP alone (then the usual port), or `auto`, which is
 * the address of the only network that this machine is in. NULL: 127.0.0.1:7400. -1 with the
 * problem.
 */
int address_of(const char *text, struct loop_addr *out, struct problem *p);

/* The address that this machine would be seen under at `peer`; nothing is sent. False: there is no
 * way there. */
bool address_towards(const struct loop_addr *peer, struct loop_addr *out);

/* Is it the primary address of one of this machine's networks? */
bool address_is_local(const struct loop_addr *address);

#endif /* HOST_ADDRESS_H */
