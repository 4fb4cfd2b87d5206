/*
 * XDR encoding of the NFSv3 lock protocol, NLM version 4 (RFC 1813, appendix II), and of its status
 * monitor protocol, NSM. Pure; slices point into the call.
 */

#ifndef GW_NFS_NLM_CODEC_H
#define GW_NFS_NLM_CODEC_H

#include "gw/nfs/proto.h"

enum {
    NLM_VERSION = 4,
    NLM_TEXT_MAX = 1024, /* of a cookie, name, handle or owner */
    NLM_FIXED_MAX = 64,  /* bytes for a message's numbers, flags and lengths */
    NLM_ARGS_MAX = 4 * NLM_TEXT_MAX + NLM_FIXED_MAX,
    NLM_RESULT_MAX = NLM_TEXT_MAX + FS_LOCK_TEXT_KEPT + NLM_FIXED_MAX,
};

enum nlm_status {
    NLM4_GRANTED = 0,
    NLM4_DENIED = 1,
    NLM4_DENIED_NOLOCKS = 2,
    NLM4_BLOCKED = 3,
    NLM4_STALE_FH = 7,
    NLM4_FBIG = 8,
    NLM4_FAILED = 9,
};

struct nlm_args {
    enum nlm_procedure procedure; /* of a _MSG form: the ordinary one */
    bool is_message;              /* the result goes back as a call */
    bool blocks, is_exclusive;
    struct slice cookie, name, handle, owner;
    uint32_t pid, boot;
    uint64_t offset, len; /* len 0: to the end */
};

static inline uint32_t nlm_version_of(uint32_t program)
{
    return program == ONC_NLM ? NLM_VERSION : 1;
}

/* Of any procedure but NULL. False: GARBAGE_ARGS. */
bool nlm_args_parse(uint32_t procedure, struct xdr_in in, struct nlm_args *out);

/* `conflict` is used only if a TEST is denied. */
void nlm_result_put(struct xdr_out *out, const struct nlm_args *args, enum nlm_status status,
                    const struct fs_lock *conflict);

/* The arguments of the GRANTED call for a blocked LOCK, and the status in its result or -EBADMSG. */
void nlm_granted_put(struct xdr_out *out, const struct nlm_args *args);
int nlm_status_parse(struct xdr_in in);

/* Asks a client's portmapper for ONC_NLM or ONC_NSM: the whole call; the port in the result, or 0. */
void nlm_port_call_put(struct xdr_out *out, uint32_t xid, uint32_t program, bool is_ipv4);
uint16_t nlm_port_parse(struct xdr_in in, bool is_ipv4);

/* The state number in the result of NSM_STAT, or 0. */
uint32_t nsm_state_parse(struct xdr_in in);

struct nsm_notice {
    struct slice name;
    uint32_t boot; /* NSM's "state" */
};

/* Writes the reply to a call of ONC_NSM. True: it is a NOTIFY. */
bool nsm_call_parse(struct onc_call call, bool is_local, struct xdr_out *reply,
                    struct nsm_notice *out);

#endif /* GW_NFS_NLM_CODEC_H */
