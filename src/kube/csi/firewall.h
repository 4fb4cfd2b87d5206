/*
 * Keeps pods from using their worker's address at Skerry's NVMe and NFS ports.
 *
 * Skerry admits a worker by its address, which its pods share: most through masquerading, which
 * even keeps a source port privileged, and some by using the host's network. So the nftables table
 * `inet skerry` drops two kinds of packets to those ports, whatever their destination address:
 *
 *   - those that the worker forwards with a translated source address;
 *   - those from a local socket that is not root's, except from a high port to a portmapper.
 *
 * Its chain runs after source NAT, not at the forward hook. So it also sees what IPVS sends, and
 * lets through what keeps its own address, such as a mount of an NFS server that runs in a pod.
 *
 * The table outlives the plugin, as attachments and exports do. Any thread may call these.
 */

#ifndef KUBE_CSI_FIREWALL_H
#define KUBE_CSI_FIREWALL_H

#include "kube/csi/call.h"

/* Takes the driver's options. INVALID_ARGUMENT: one of them is wrong. */
int csi_firewall_configure(struct csi_call *c);
/* Adds a port to those that the next csi_firewall_ensure() guards. Ignores what is not a port. */
void csi_firewall_add_port(long long port);
/* Writes the table, unless it is known to be in place. FAILED_PRECONDITION: that is impossible. */
int csi_firewall_ensure(struct csi_call *c);

/* Restores a table that was flushed, and logs when it cannot. To be called every few seconds. */
csi_handler csi_firewall_keep;

#endif /* KUBE_CSI_FIREWALL_H */
