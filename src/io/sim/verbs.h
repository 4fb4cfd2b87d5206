/*
 * RDMA between simulated hosts (io/verbs.h), in virtual time and from the world's seed.
 *
 * Fault model: messages and reads take a random time, and arrive in the order in which they were
 * posted. A network partition delays them for a second, and then the queue pair breaks. A pair also
 * breaks if its peer is closed, dead or broken. A process may lock only a limited amount of memory.
 * A device may lose its link, or fail permanently. If a buffer is not registered, where a real
 * device would corrupt memory, the simulator aborts.
 */

#ifndef IO_SIM_VERBS_H
#define IO_SIM_VERBS_H

#include "io/sim/sim.h"
#include "io/verbs.h"

struct sim_fabric;

struct sim_fabric *sim_fabric_create(struct sim *s);
void sim_fabric_destroy(struct sim_fabric *f); /* its devices are closed */

/* Devices reach nobody, though their hosts do. */
void sim_fabric_cut(struct sim_fabric *f, bool cut);
/* Only what has at most `len` bytes comes through, as with too small an MTU. 0: all does. */
void sim_fabric_narrow(struct sim_fabric *f, uint32_t len);

/* A device for a process of the host; verbs_close() frees it. */
struct verbs *sim_verbs_create(struct sim_fabric *f, struct sim_host *h);
void sim_verbs_limit(struct verbs *v, uint64_t locked_bytes_max);
void sim_verbs_set_link(struct verbs *v, bool is_up);
void sim_verbs_delay_connects(struct verbs *v, uint64_t ns);
void sim_verbs_fail(struct verbs *v); /* all that it has breaks, and nothing new is made */
uint64_t sim_verbs_bytes_read(const struct verbs *v);     /* into its process, by verbs_read() */
uint64_t sim_verbs_bytes_received(const struct verbs *v); /* in messages */

#endif /* IO_SIM_VERBS_H */
