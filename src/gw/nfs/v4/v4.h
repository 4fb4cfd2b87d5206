/*
 * NFS version 4.1 (RFC 8881), as the rest of the gateway sees it. README.md has the argument.
 *
 * A COMPOUND is one nfs_call. Each of its operations that needs a volume fills in the call as the
 * matching procedure of version 3 would, and runs through nfs_call_execute().
 *
 * Threading: the gateway's loop. Memory: reserved by nfs4_create(), except for lease renewals.
 */

#ifndef GW_NFS_V4_V4_H
#define GW_NFS_V4_V4_H

#include "gw/nfs/proto.h"

struct nfs_call;
struct nfs_conn;
struct nfs_server;
struct nfs4;
struct nfs4_compound;

struct nfs4 *nfs4_create(struct nfs_server *server, uint32_t sharers);
void nfs4_stop(struct nfs4 *v4);
void nfs4_free(struct nfs4 *v4);

/* What the first kilobyte of a COMPOUND says about the buffer that it needs. */
struct nfs4_head {
    enum nfs_procedure procedure; /* of its first READ, WRITE, COPY or READDIR, or NFS_NULL */
    struct slice handle;          /* of the last PUTFH before that, unless of the root tree */
    uint64_t offset;
    uint32_t len;
    uint32_t data_at; /* where a WRITE's data begins in the arguments; else 0 */
};
void nfs4_head_parse(struct xdr_in args, struct nfs4_head *out);

/* May this client mount anything at all? */
bool nfs4_root_has_exports(const struct nfs_conn *conn);

/* Takes the arguments that have arrived, and sets call.filled and call.need for the rest. */
void nfs4_compound_start(struct nfs_call *call, const struct nfs4_head *head);
void nfs4_compound_run(struct nfs_call *call); /* the record is complete */
/* nfs_call_execute() has ended; or nfs_call_look_again(), if `result` is NULL. */
void nfs4_compound_resume(struct nfs_call *call, const struct nfs_result *result);
/* May its client be told to send it again under a new identity (X8)? */
bool nfs4_compound_may_delay(const struct nfs_call *call);
void nfs4_expect_reconnect(const struct nfs_conn *c); /* we are closing it while its client waits */
void nfs4_compound_free(struct nfs_call *call);

/* Stands for the current operation of this request, at every gateway. */
uint64_t nfs4_operation_id(const struct nfs4_compound *c);

#endif /* GW_NFS_V4_V4_H */
