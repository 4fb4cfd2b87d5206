/*
 * Registration with the rpcbind of this host (RFC 1833, version 3), so that clients which ask it
 * find NFS, MOUNT, NLM and NSM. The rules are F6 in README.md.
 *
 * Threading: it has a thread of its own (io/errand.h), and touches nothing of the server.
 */

#ifndef GW_NFS_RPCBIND_H
#define GW_NFS_RPCBIND_H

#include "gw/nfs/proto.h"
#include "io/loop.h"

struct rpcbind;

/* Keeps `nfs` registered from now on. What keeps it from that is logged. -errno: no thread. */
int rpcbind_open(const struct loop_addr *nfs, bool has_udp, struct rpcbind **out);
/* From the next look on, another port of the same address; 0: none. */
void rpcbind_move(struct rpcbind *r, uint16_t port, bool has_udp);
void rpcbind_offer_v4(struct rpcbind *r, bool is_offered); /* for the next look */
void rpcbind_stop(struct rpcbind *r); /* begins to take the entries back; does not wait */
/* The same, and waits: ERRAND_RUN_MS after the stop at most. */
void rpcbind_close(struct rpcbind *r);

/* The host's own statd is registered, or has been. It gets the reboot notices of our clients. */
bool rpcbind_has_seen_statd(struct rpcbind *r);

/* ---- What rpcbind has; pure ---- */

/* An entry that we want, and what is in its place. */
struct rpcbind_entry {
    uint32_t program, version;
    struct loop_addr ours;
    bool is_udp, is_listed;
    struct loop_addr listed; /* port 0: an address that we cannot read */
};

/* Fills in what the result of DUMP has for these entries. -EBADMSG: that is no list; -ENOTSUP: it is
 * that of a portmapper without a socket for registrations, such as another node. */
int rpcbind_list_parse(struct xdr_in *list, struct rpcbind_entry *entries, uint32_t count);

#endif /* GW_NFS_RPCBIND_H */
