/*
 * An errand is a periodic call to another service of this host. A thread of its own calls run(),
 * which may block on that service, over one connection at a time. So a service that hangs blocks no
 * event loop.
 *
 * All waits of one run share a deadline of ERRAND_RUN_MS, after which they fail with -ETIMEDOUT.
 * Errors are -errno.
 */

#ifndef IO_ERRAND_H
#define IO_ERRAND_H

#include "io/loop.h"

enum { ERRAND_RUN_MS = 2000 };

struct errand;

/* run() is called at once, and again after as many milliseconds as it returns. */
int errand_open(uint32_t (*run)(struct errand *e, void *arg, bool is_last), void *arg,
                struct errand **out);

/* Does not wait. The waits of a run that is under way end with -ECANCELED; the last run follows. */
void errand_stop(struct errand *e);
void errand_close(struct errand *e); /* stops it, and waits for the last run */

/* ---- For run() ---- */

/* The connection lasts until the next one, or the end of the run. */
int errand_connect(struct errand *e, const struct loop_addr *addr);
int errand_connect_unix(struct errand *e, const char *path);

/* All bytes, or an error. -ECONNRESET: the other side has ended its stream. */
int errand_send(struct errand *e, const void *buf, size_t len);
int errand_receive(struct errand *e, void *buf, size_t len);

/* True if it is certain that no server of this host listens there; for 0.0.0.0 or ::, at no
 * address of that family. Sends nothing, and does not wait. */
bool errand_addr_is_free(const struct loop_addr *addr, bool is_udp);

#endif /* IO_ERRAND_H */
