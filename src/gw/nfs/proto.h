/*
 * The bytes of ONC RPC (RFC 5531), NFS version 3 and MOUNT version 3 (RFC 1813): calls in, replies
 * out.
 *
 * Pure: no socket, no memory of its own. Slices of what was parsed point into the call's bytes. A
 * reply begins with room for its record mark.
 */

#ifndef GW_NFS_PROTO_H
#define GW_NFS_PROTO_H

#include "gw/nfs/xdr.h"
#include "volume/fs/fs.h"

enum {
    NFS_HANDLE_SIZE = 32,
    NFS_DATA_MAX = 1 << 20,  /* bytes of a READ or WRITE */
    NFS_DIR_MAX = 64 << 10,  /* of a READDIR's reply */
    NFS_CALL_MAX = 8 << 10,  /* of a call without a WRITE's data */
    NFS_HEAD_SIZE = 1 << 10, /* a call's header and a WRITE's arguments fit in it: 928 */
    NFS_REPLY_SIZE = 512,    /* a reply without its last opaque part or list */
    NFS_NOBODY = 65534,
    NFS_PORT_PRIVILEGED = 1024, /* only root can use the ports below */
};

/* ---- RPC ---- */

enum onc_program {
    ONC_PORTMAP = 100000,
    ONC_NFS = 100003,
    ONC_MOUNT = 100005,
    ONC_NLM = 100021,
    ONC_NSM = 100024
};

enum onc_verdict {
    ONC_FINE,   /* header and procedure are known: its arguments follow */
    ONC_ANSWER, /* refused: the reply says why */
    ONC_BROKEN  /* that is no call */
};

struct onc_call {
    uint32_t xid, program, version, procedure;
    struct fs_cred cred; /* AUTH_NONE: nobody's */
    struct slice host;   /* the client's name for itself; may be empty */
    struct xdr_in args;
};

enum onc_verdict onc_call_parse(struct slice bytes, struct onc_call *out, struct xdr_out *reply);

/* The program has only these versions. Returns ONC_ANSWER. */
enum onc_verdict onc_reply_mismatch(struct xdr_out *reply, uint32_t xid, uint32_t low,
                                    uint32_t high);
/* The header of a reply that carries a result. */
void onc_reply_begin(struct xdr_out *reply, uint32_t xid);
void onc_reply_garbage(struct xdr_out *reply, uint32_t xid);
void onc_reply_unavailable(struct xdr_out *reply, uint32_t xid); /* the program */
/* Its record mark: `more` bytes follow those of `reply`. */
void onc_reply_end(struct xdr_out *reply, size_t more);

/* A call of our own, without credentials. Its arguments go between the two. */
void onc_call_begin(struct xdr_out *call, uint32_t xid, uint32_t program, uint32_t version,
                    uint32_t procedure);
void onc_call_end(struct xdr_out *call);
/* The reply to it, without the record mark. -EBADMSG: that is none; -EACCES, -ENOTSUP: refused. */
int onc_reply_parse(struct slice bytes, uint32_t xid, struct xdr_in *result);

/* ---- NFS ---- */

enum nfs_procedure {
    NFS_NULL,
    NFS_GETATTR,
    NFS_SETATTR,
    NFS_LOOKUP,
    NFS_ACCESS,
    NFS_READLINK,
    NFS_READ,
    NFS_WRITE,
    NFS_CREATE,
    NFS_MKDIR,
    NFS_SYMLINK,
    NFS_MKNOD,
    NFS_REMOVE,
    NFS_RMDIR,
    NFS_RENAME,
    NFS_LINK,
    NFS_READDIR,
    NFS_READDIRPLUS,
    NFS_FSSTAT,
    NFS_FSINFO,
    NFS_PATHCONF,
    NFS_COMMIT,
    NFS_PROCEDURES
};

enum { NFS4_COMPOUND = 1, NFS4_PROCEDURES };

enum nfs_error {
    NFS_OK = 0,
    NFS_PERM = 1,
    NFS_NOENT = 2,
    NFS_IO = 5,
    NFS_NXIO = 6,
    NFS_ACCES = 13,
    NFS_EXIST = 17,
    NFS_XDEV = 18,
    NFS_NODEV = 19,
    NFS_NOTDIR = 20,
    NFS_ISDIR = 21,
    NFS_INVAL = 22,
    NFS_FBIG = 27,
    NFS_NOSPC = 28,
    NFS_ROFS = 30,
    NFS_MLINK = 31,
    NFS_NAMETOOLONG = 63,
    NFS_NOTEMPTY = 66,
    NFS_DQUOT = 69,
    NFS_STALE = 70,
    NFS_BADHANDLE = 10001,
    NFS_NOT_SYNC = 10002,
    NFS_BAD_COOKIE = 10003,
    NFS_NOTSUPP = 10004,
    NFS_TOOSMALL = 10005,
    NFS_SERVERFAULT = 10006,
    NFS_BADTYPE = 10007,
    NFS_JUKEBOX = 10008,     /* not now: the client tries again */
    NFS_BAD_STATEID = 10025, /* this and the others are only in version 4 */
    NFS_NOXATTR = 10095,
    NFS_XATTR2BIG = 10096,
};

enum nfs_error nfs_error_of(int error); /* a struct fs_reply's status */

/* The arguments of any procedure but NULL. `request` has all but cred and numbers of files. */
struct nfs_args {
    struct slice handle, to_handle; /* as the client sent them; to_handle: RENAME, LINK */
    struct fs_request request;
    uint32_t data_len;          /* WRITE: of the opaque data, which begin at `in->at` */
    uint32_t names_max;         /* READDIRPLUS: bytes of names and cookies */
    enum nfs_error error;       /* not NFS_OK: arguments that can only be refused so */
    uint8_t cookie_verifier[8]; /* READDIR */
};

void nfs_args_init(enum nfs_procedure procedure, struct nfs_args *out); /* none yet */
/* False: GARBAGE_ARGS. */
bool nfs_args_parse(enum nfs_procedure procedure, struct xdr_in *in, struct nfs_args *out);

bool nfs_changes(enum nfs_procedure procedure); /* the file system: for read-only exports */

/* What a result is made of. */
struct nfs_result {
    enum nfs_procedure procedure;
    enum nfs_error error;
    const struct fs_reply *reply; /* all zero if nobody was asked */
    uint64_t volume;              /* fsid */
    uint64_t verifier;            /* of WRITE and COMMIT */
    uint32_t count;               /* READ, WRITE */
    bool end;                     /* READ */
    /* LOOKUP and what creates: the object's. */
    const uint8_t *handle;
    /* READLINK, READ, READDIR: bytes that follow `out`, as they are. */
    size_t tail_len;
};

/* All but the tail: a READ's data, a READLINK's text, a READDIR's list. */
void nfs_result_put(struct xdr_out *out, const struct nfs_result *r);

/* One entry of a READDIR or (`plus`) READDIRPLUS. `handle` NULL: the client may not have it. */
void nfs_entry_put(struct xdr_out *out, const struct fs_entry *entry, uint64_t volume, bool plus,
                   const uint8_t *handle);
/* The list's end. */
void nfs_entries_end(struct xdr_out *out, bool is_last);

/* ---- MOUNT ---- */

enum mount_procedure {
    MOUNT_NULL,
    MOUNT_MNT,
    MOUNT_DUMP,
    MOUNT_UMNT,
    MOUNT_UMNTALL,
    MOUNT_EXPORT,
    MOUNT_PROCEDURES
};

enum { MOUNT_PATH_MAX = 1024 };

/* ---- Locks (NLM version 4) ---- */

enum nlm_procedure {
    NLM_NULL,
    NLM_TEST,
    NLM_LOCK,
    NLM_CANCEL,
    NLM_UNLOCK,
    NLM_GRANTED,
    NLM_TEST_MSG,
    NLM_LOCK_MSG,
    NLM_CANCEL_MSG,
    NLM_UNLOCK_MSG,
    NLM_PROCEDURES, /* that we serve */
    NLM_TEST_RES    /* the other results follow in the same order */
};

enum nsm_procedure { NSM_NULL, NSM_STAT, NSM_NOTIFY = 6, NSM_PROCEDURES };

/* ---- Portmapper ---- */

enum portmap_procedure {
    PORTMAP_NULL,
    PORTMAP_SET,
    PORTMAP_UNSET,
    PORTMAP_GET, /* GETPORT; from version 3 on GETADDR */
    PORTMAP_DUMP,
    PORTMAP_PROCEDURES /* that we have */
};

#endif /* GW_NFS_PROTO_H */
