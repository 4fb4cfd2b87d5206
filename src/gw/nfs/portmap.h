/*
 * A minimal portmapper (RFC 1833, versions 2 to 4), which tells clients where NFS and MOUNT listen.
 * Clients query it on port 111 unless their user names a port. It lists only this process's
 * services, and accepts no registrations.
 *
 * Pure, so that any thread may call it.
 */

#ifndef GW_NFS_PORTMAP_H
#define GW_NFS_PORTMAP_H

#include "gw/nfs/proto.h"
#include "io/loop.h"

enum { PORTMAP_OWN_PORT = 111, PORTMAP_NFS_PORT = 2049 };

struct portmap {
    struct loop_addr nfs; /* MOUNT, NLM and NSM, too */
    struct loop_addr own; /* port 0: nowhere but at that one */
    struct loop_addr udp; /* of NLM and NSM; port 0: not served */
    bool has_v4;
};

/* The result of a call of ONC_PORTMAP, without the reply's header. False: GARBAGE_ARGS. */
bool portmap_result_put(const struct portmap *m, const struct onc_call *call, struct xdr_out *out);

/* A whole call as a datagram. The reply's length; 0: there is none. */
size_t portmap_answer(void *portmap, struct slice call, uint8_t *reply, size_t size);

/* Universal addresses: "10.0.0.1.8.1" is port 2049 of 10.0.0.1. False: that is none. */
void portmap_uaddr_put(struct xdr_out *out, const struct loop_addr *addr);
bool portmap_uaddr_parse(struct slice uaddr, struct loop_addr *out);

#endif /* GW_NFS_PORTMAP_H */
