/*
 * Answers datagrams: a thread of its own receives one, calls answer(), and sends what that gives
 * back from the address that was asked. For small protocols whose answers need no state.
 */

#ifndef IO_DATAGRAMS_H
#define IO_DATAGRAMS_H

#include "base/bytes.h"
#include "io/loop.h"

enum { DATAGRAM_MAX = 1024 }; /* longer ones are cut */

struct datagrams;

/* -errno: cannot listen there. answer() is called on the thread; 0: there is no answer. */
int datagrams_open(const struct loop_addr *addr,
                   size_t (*answer)(void *arg, const struct loop_addr *from, struct slice in,
                                    uint8_t *out, size_t size),
                   void *arg, struct datagrams **out);
void datagrams_close(struct datagrams *d); /* waits for the thread */

#endif /* IO_DATAGRAMS_H */
