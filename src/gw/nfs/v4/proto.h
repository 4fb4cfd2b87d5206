/*
 * The bytes of NFS version 4.1 (RFC 8881, with the XDR of RFC 5662) and of what we have of version
 * 4.2 (RFC 7862 and 8276): operations and attributes.
 *
 * Pure. Slices of what was parsed point into the call's bytes.
 */

#ifndef GW_NFS_V4_PROTO_H
#define GW_NFS_V4_PROTO_H

#include "gw/nfs/proto.h"

enum {
    NFS4_OPAQUE_MAX = 1024,
    NFS4_SESSION_SIZE = 16,
    NFS4_STATEID_SIZE = 16,
    NFS4_BITMAP_WORDS = 3,
    /* What clients are told. Owners wait twice as long, so one renewal may die with its gateway. */
    NFS4_LEASE_S = FS_LEASE_S / 2,
};

/* Every enum nfs_error that a volume can cause has the same number here. */
enum nfs4_status {
    NFS4_OK = 0,
    NFS4ERR_PERM = 1,
    NFS4ERR_NOENT = 2,
    NFS4ERR_NXIO = 6,
    NFS4ERR_ACCESS = 13,
    NFS4ERR_EXIST = 17,
    NFS4ERR_XDEV = 18,
    NFS4ERR_NOTDIR = 20,
    NFS4ERR_ISDIR = 21,
    NFS4ERR_INVAL = 22,
    NFS4ERR_FBIG = 27,
    NFS4ERR_NOSPC = 28,
    NFS4ERR_ROFS = 30,
    NFS4ERR_NAMETOOLONG = 63,
    NFS4ERR_STALE = 70,
    NFS4ERR_BADHANDLE = 10001,
    NFS4ERR_BAD_COOKIE = 10003,
    NFS4ERR_NOTSUPP = 10004,
    NFS4ERR_TOOSMALL = 10005,
    NFS4ERR_SERVERFAULT = 10006,
    NFS4ERR_BADTYPE = 10007,
    NFS4ERR_DELAY = 10008,
    NFS4ERR_SAME = 10009,
    NFS4ERR_DENIED = 10010,
    NFS4ERR_GRACE = 10013,
    NFS4ERR_CLID_INUSE = 10017,
    NFS4ERR_NOFILEHANDLE = 10020,
    NFS4ERR_MINOR_VERS_MISMATCH = 10021,
    NFS4ERR_STALE_CLIENTID = 10022,
    NFS4ERR_OLD_STATEID = 10024,
    NFS4ERR_BAD_STATEID = 10025,
    NFS4ERR_NOT_SAME = 10027,
    NFS4ERR_SYMLINK = 10029,
    NFS4ERR_ATTRNOTSUPP = 10032,
    NFS4ERR_NO_GRACE = 10033,
    NFS4ERR_BADXDR = 10036,
    NFS4ERR_LOCKS_HELD = 10037,
    NFS4ERR_BADOWNER = 10039,
    NFS4ERR_BADCHAR = 10040,
    NFS4ERR_BADNAME = 10041,
    NFS4ERR_OP_ILLEGAL = 10044,
    NFS4ERR_BADSESSION = 10052,
    NFS4ERR_BADSLOT = 10053,
    NFS4ERR_COMPLETE_ALREADY = 10054,
    NFS4ERR_SEQ_MISORDERED = 10063,
    NFS4ERR_SEQUENCE_POS = 10064,
    NFS4ERR_REQ_TOO_BIG = 10065,
    NFS4ERR_REP_TOO_BIG = 10066,
    NFS4ERR_REP_TOO_BIG_TO_CACHE = 10067,
    NFS4ERR_TOO_MANY_OPS = 10070,
    NFS4ERR_OP_NOT_IN_SESSION = 10071,
    NFS4ERR_CLIENTID_BUSY = 10074,
    NFS4ERR_ENCR_ALG_UNSUPP = 10079,
    NFS4ERR_NOT_ONLY_OP = 10081,
    NFS4ERR_WRONG_TYPE = 10083,
    NFS4ERR_NOXATTR = 10095,
    NFS4ERR_XATTR2BIG = 10096,

    /* Never sent. The operation goes on after nfs_call_execute(), or after something that it has started. */
    NFS4_EXECUTE = 20000,
    NFS4_PENDING,
};

/* The numbers in between are of version 4.0, delegations, pNFS, named attributes and Kerberos;
 * and in version 4.2 of copies between servers or in the background, cloning, hints, READ_PLUS
 * and WRITE_SAME. */
enum nfs4_opcode {
    NFS4_ACCESS = 3,
    NFS4_CLOSE = 4,
    NFS4_COMMIT = 5,
    NFS4_CREATE = 6,
    NFS4_GETATTR = 9,
    NFS4_GETFH = 10,
    NFS4_LINK = 11,
    NFS4_LOCK = 12,
    NFS4_LOCKT = 13,
    NFS4_LOCKU = 14,
    NFS4_LOOKUP = 15,
    NFS4_LOOKUPP = 16,
    NFS4_NVERIFY = 17,
    NFS4_OPEN = 18,
    NFS4_OPEN_DOWNGRADE = 21,
    NFS4_PUTFH = 22,
    NFS4_PUTPUBFH = 23,
    NFS4_PUTROOTFH = 24,
    NFS4_READ = 25,
    NFS4_READDIR = 26,
    NFS4_READLINK = 27,
    NFS4_REMOVE = 28,
    NFS4_RENAME = 29,
    NFS4_RESTOREFH = 31,
    NFS4_SAVEFH = 32,
    NFS4_SECINFO = 33,
    NFS4_SETATTR = 34,
    NFS4_VERIFY = 37,
    NFS4_WRITE = 38,
    NFS4_BACKCHANNEL_CTL = 40,
    NFS4_BIND_CONN_TO_SESSION = 41,
    NFS4_EXCHANGE_ID = 42,
    NFS4_CREATE_SESSION = 43,
    NFS4_DESTROY_SESSION = 44,
    NFS4_FREE_STATEID = 45,
    NFS4_SECINFO_NO_NAME = 52,
    NFS4_SEQUENCE = 53,
    NFS4_TEST_STATEID = 55,
    NFS4_DESTROY_CLIENTID = 57,
    NFS4_RECLAIM_COMPLETE = 58,
    NFS4_ALLOCATE = 59, /* version 4.2 begins here */
    NFS4_COPY = 60,
    NFS4_DEALLOCATE = 62,
    NFS4_SEEK = 69,
    NFS4_GETXATTR = 72,
    NFS4_SETXATTR = 73,
    NFS4_LISTXATTRS = 74,
    NFS4_REMOVEXATTR = 75,
    NFS4_OPCODES,
    NFS4_ILLEGAL = 10044,
};

enum nfs4_attribute {
    FATTR4_SUPPORTED_ATTRS = 0,
    FATTR4_TYPE = 1,
    FATTR4_FH_EXPIRE_TYPE = 2,
    FATTR4_CHANGE = 3,
    FATTR4_SIZE = 4,
    FATTR4_LINK_SUPPORT = 5,
    FATTR4_SYMLINK_SUPPORT = 6,
    FATTR4_NAMED_ATTR = 7,
    FATTR4_FSID = 8,
    FATTR4_UNIQUE_HANDLES = 9,
    FATTR4_LEASE_TIME = 10,
    FATTR4_RDATTR_ERROR = 11,
    FATTR4_ACLSUPPORT = 13,
    FATTR4_CANSETTIME = 15,
    FATTR4_CASE_INSENSITIVE = 16,
    FATTR4_CASE_PRESERVING = 17,
    FATTR4_CHOWN_RESTRICTED = 18,
    FATTR4_FILEHANDLE = 19,
    FATTR4_FILEID = 20,
    FATTR4_FILES_AVAIL = 21,
    FATTR4_FILES_FREE = 22,
    FATTR4_FILES_TOTAL = 23,
    FATTR4_HOMOGENEOUS = 26,
    FATTR4_MAXFILESIZE = 27,
    FATTR4_MAXLINK = 28,
    FATTR4_MAXNAME = 29,
    FATTR4_MAXREAD = 30,
    FATTR4_MAXWRITE = 31,
    FATTR4_MODE = 33,
    FATTR4_NO_TRUNC = 34,
    FATTR4_NUMLINKS = 35,
    FATTR4_OWNER = 36,
    FATTR4_OWNER_GROUP = 37,
    FATTR4_RAWDEV = 41,
    FATTR4_SPACE_AVAIL = 42,
    FATTR4_SPACE_FREE = 43,
    FATTR4_SPACE_TOTAL = 44,
    FATTR4_SPACE_USED = 45,
    FATTR4_TIME_ACCESS = 47,
    FATTR4_TIME_ACCESS_SET = 48,
    FATTR4_TIME_DELTA = 51,
    FATTR4_TIME_METADATA = 52,
    FATTR4_TIME_MODIFY = 53,
    FATTR4_TIME_MODIFY_SET = 54,
    FATTR4_MOUNTED_ON_FILEID = 55,
    FATTR4_SUPPATTR_EXCLCREAT = 75,
    FATTR4_XATTR_SUPPORT = 82, /* only in version 4.2 */
};

enum { NFS4_SHARE_READ = 1, NFS4_SHARE_WRITE = 2, NFS4_SHARE_BOTH = 3 };
enum { NFS4_READ_LOCK = 1, NFS4_WRITE_LOCK, NFS4_READ_LOCK_WAIT, NFS4_WRITE_LOCK_WAIT };
enum { NFS4_FILE_SYNC = 2 };
enum { NFS4_CONTENT_DATA, NFS4_CONTENT_HOLE };
enum { NFS4_XATTR_EITHER, NFS4_XATTR_CREATE, NFS4_XATTR_REPLACE };

/* ---- args.c ---- */

struct nfs4_bitmap {
    uint32_t words[NFS4_BITMAP_WORDS];
    bool has_more; /* bits beyond these */
};

struct nfs4_stateid {
    uint32_t seqid;
    uint32_t volume; /* of a lock; other stateids have a number here that no volume has */
    uint64_t id;
};

struct nfs4_channel {
    uint32_t request_max, reply_max, cached_max; /* bytes */
    uint32_t ops_max, slots;
};

/* The arguments of any operation. What it does not have is zero. */
struct nfs4_op {
    uint32_t code;
    struct slice name, to_name;
    struct slice owner; /* of a client ID, an open or a lock */
    struct slice bytes; /* a handle, a session ID, a link's text, a value, a list of stateids */
    struct nfs4_stateid stateid;
    struct nfs4_bitmap attrs;
    struct slice values; /* of `attrs` */
    uint64_t client, verifier;
    uint64_t offset, len; /* READDIR: the cookie, and the size of the result at most */
    uint32_t flags; /* also access bits, a channel's direction, what to seek, and other options */
    uint32_t type, major, minor;
    uint32_t sequence, slot;
    struct nfs4_stateid from_stateid; /* COPY: `stateid` and `offset` are the target's */
    uint64_t from_offset;
    struct nfs4_channel fore, back;
    enum fs_create_how how;
    bool creates, is_by_handle;      /* OPEN */
    bool is_exclusive, is_new_owner; /* LOCK */
    bool wants_cache;                /* SEQUENCE */
};

/* Returns the error if the arguments alone decide on one; nothing can be parsed after that. A
 * WRITE's `len` bytes of data are left in `in`. */
enum nfs4_status nfs4_op_parse(struct xdr_in *in, uint32_t minor_version, struct nfs4_op *out);

struct nfs4_stateid nfs4_stateid_get(struct xdr_in *in);
void nfs4_stateid_put(struct xdr_out *out, struct nfs4_stateid stateid);

/* ---- attr.c ---- */

/* What attributes are made from. */
struct nfs4_object {
    uint64_t volume, file;
    const struct fs_attr *attr;   /* NULL: only its number is known */
    const struct fs_reply *space; /* of FS_STATFS; NULL: those attributes are left out */
    const uint8_t *handle;
    uint32_t minor_version;
};

static inline bool nfs4_bitmap_has(const struct nfs4_bitmap *b, uint32_t bit)
{
    return (b->words[bit / 32] >> bit % 32 & 1) != 0;
}

/* Makes the bits that this version does not have count as unknown ones. */
void nfs4_bitmap_limit(struct nfs4_bitmap *b, uint32_t minor_version);
void nfs4_bitmap_put(struct xdr_out *out, const struct nfs4_bitmap *b);
bool nfs4_attrs_are_readable(const struct nfs4_bitmap *b);
bool nfs4_attrs_need_file(const struct nfs4_bitmap *b); /* more than its number */
bool nfs4_attrs_need_space(const struct nfs4_bitmap *b);
/* An fattr4 with those of `wanted` that we have. */
void nfs4_attrs_put(struct xdr_out *out, const struct nfs4_bitmap *wanted,
                    const struct nfs4_object *object);
/* NFS4ERR_SAME, NFS4ERR_NOT_SAME, or why the operation's attributes cannot be compared. */
enum nfs4_status nfs4_attrs_compare(const struct nfs4_op *op, const struct nfs4_object *object);
/* Into `set` and `set_mask`. */
enum nfs4_status nfs4_attrs_parse(const struct nfs4_op *op, struct fs_request *out);

#endif /* GW_NFS_V4_PROTO_H */
