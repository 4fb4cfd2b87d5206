/*
 * Marks the node's process as an I/O flusher (PR_SET_IO_FLUSHER), and checks whether this host
 * needs that.
 *
 * When a host's kernel is a client of the cluster, it frees memory by writing dirty pages to the
 * node. If the node's own allocations wait for that writeback, both hang. The allocations of an I/O
 * flusher do not wait for it.
 */

#ifndef HOST_IO_FLUSHER_H
#define HOST_IO_FLUSHER_H

#include "io/loop.h"

/* Call it before any thread starts: threads inherit the state. False: CAP_SYS_RESOURCE is missing.
 * Unless the process is root's, it then gives that capability up. */
bool io_flusher_enable(void);

/* Does the kernel have a mapped image, an NVMe controller of this cluster, or an NFS mount from an
 * address that `is_node` accepts? Reads only sysfs and procfs. */
bool io_flusher_is_needed(const uint8_t cluster[16],
                          bool (*is_node)(void *arg, const struct loop_addr *server), void *arg);

#endif /* HOST_IO_FLUSHER_H */
