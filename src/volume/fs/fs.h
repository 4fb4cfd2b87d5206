/*
 * The metadata of a file system: what one request does to the database of a volume.
 *
 * Plain, synchronous functions: state and request in, reply out. The owner of the volume calls them
 * on its worker, many requests in one transaction (volume/owner.h); gateways send it requests as
 * bytes. The only I/O here is SQLite's, through the connection that is given. Nothing of the
 * database is remembered between calls, since a transaction may be rolled back at any time.
 *
 * The bytes of files are not here. They are objects of the volume's image under the file's number,
 * which is never used again. A gateway writes them itself, and then says FS_WRITTEN; it reads as
 * far as the size from FS_GETATTR allows.
 *
 * Only small files are *inline*, for gateways that set `plus` in READ_CHECK and WRITE_CHECK. The reply
 * to READ_CHECK then has the whole file as its text. If that to WRITE_CHECK `wants_bytes`, they are
 * the text of FS_WRITTEN, whose `count` is the epoch of that reply.
 *
 * Permissions are checked here, in the transaction that acts on them (RFC 1813, 4.4). `cred` is the
 * user who asks, after squashing.
 */

#ifndef VOLUME_FS_FS_H
#define VOLUME_FS_FS_H

#include <stdbool.h>

#include "base/bytes.h"
#include "volume/ages.h"
#include "volume/extent.h"
#include "volume/fs/lock.h"
#include "volume/room.h"

#define FS_SIZE_MAX         (UINT64_C(16) << 40) /* bytes of a file */
#define FS_FOLDER_LINKS_MAX UINT32_MAX           /* 2, and one for each folder in it */

enum {
    FS_NAME_MAX = 255,
    FS_LINK_MAX = 4095,       /* bytes of a symbolic link's text */
    FS_GROUPS_MAX = 16,       /* of AUTH_SYS */
    FS_MORE_GROUPS_MAX = 256, /* that a gateway has looked up */
    FS_INLINE_MAX = 4096,     /* bytes of an inline file */
    FS_LINKS_MAX = 65000,     /* hard links to a file */
    FS_XATTRS_MAX = 128, /* extended attributes of a file; their names are as long as a file's */
    FS_XATTR_VALUE_MAX = 4096,
    FS_XATTR_BYTES_MAX = 64 << 10, /* of a file's names and values together */
    FS_REQUEST_MAX = 8 << 10,      /* bytes of an encoded request; of an encoded reply: */
    FS_REPLY_MAX = 256 << 10,
    FS_ROOT = 1,        /* the root folder's number */
    FS_GARBAGE_S = 120, /* after which no write to a removed file is under way */
};

enum fs_type {
    FS_FILE = 1,
    FS_FOLDER,
    FS_BLOCK,
    FS_CHAR,
    FS_LINK,
    FS_SOCKET,
    FS_FIFO
}; /* ftype3 */

struct fs_attr {
    uint64_t file; /* its number */
    enum fs_type type;
    uint32_t mode; /* 07777 */
    uint32_t links, uid, gid;
    uint64_t size, used; /* bytes */
    uint32_t major, minor;
    int64_t atime_ns, mtime_ns, ctime_ns; /* since 1970 */
};

struct fs_cred {
    uint32_t uid, gid, groups_count;
    uint32_t groups[FS_GROUPS_MAX];
    /* The gateway replaces them by those it looks up, with or without group 0. These do not travel. */
    bool wants_groups, keeps_root_group;
    struct slice more_groups; /* little-endian u32 */
};

enum fs_op {
    FS_GETATTR = 1,
    FS_SETATTR, /* file, set, guard */
    FS_LOOKUP,  /* file: the folder; name */
    FS_ACCESS,  /* file, access: which of these bits? */
    FS_READLINK,
    FS_CREATE,  /* folder, name, set, how, verifier */
    FS_MKDIR,   /* folder, name, set */
    FS_SYMLINK, /* folder, name, set, text */
    FS_MKNOD,   /* folder, name, set, type, major, minor */
    FS_REMOVE,  /* folder, name: not a folder */
    FS_RMDIR,   /* folder, name */
    FS_RENAME,  /* folder, name, to_folder, to_name */
    FS_LINK_TO, /* file, to_folder, to_name */
    FS_READDIR, /* folder, cookie, count, plus */
    FS_STATFS,
    FS_WRITE_CHECK, /* file: may `cred` write it? before its bytes are written */
    FS_READ_CHECK,  /* file: may `cred` read it? and its size */
    FS_WRITTEN,     /* file, offset, len: bytes were written there; size and times follow */
    FS_NOT_WRITTEN, /* file, offset, len: a write there failed, and may have left some of its bytes;
                       the file may be gone */
    FS_CHECK, /* does it all fit together? text: a line for each fault; files_total: files that
                 there are. Not for NFS: it reads everything */
    FS_LOCK,  /* these are described in lock.h */
    FS_LOCK_TEST,
    FS_UNLOCK,
    FS_LOCK_CANCEL,
    FS_LOCK_STATE,
    FS_LOCK_FREE,
    FS_LOCK_RENEW,
    FS_LOCK_REVOKE,
    FS_LOCK_LIST,
    FS_LOCK_CLOSE,
    FS_LOCK_BREAK,
    FS_LOCK_CLIENTS,
    FS_LOCK_OBSERVE,
    /* Both name an open by lock.client and the upper half of lock.open. */
    FS_OPEN,  /* as FS_ACCESS, and the file is open if `cred` may have it for all that `count` says.
                 cookie: stands for the open's owner. -ESTALE: it has no name, and count is not 0 */
    FS_CLOSE, /* as FS_GETATTR, and the open ends */
    FS_SEEK, /* file, offset; plus: for a hole, else for data. offset: the next, or the file's size.
                -ENXIO: it is not within the file */
    FS_XATTR_GET, /* file, name. text: the value */
    FS_XATTR_SET, /* file, name, text. With FS_GUARDED it must be new, and with `plus` must not */
    FS_XATTR_REMOVE, /* file, name */
    FS_XATTR_LIST,   /* file, cookie; count: bytes of the names as XDR at most. text: names, for
                        fs_xattr_next(); offset: the next cookie; end */
    FS_OP_LAST = FS_XATTR_LIST
};

enum { FS_FOR_READING = 1, FS_FOR_WRITING = 2 }; /* `count` of FS_OPEN */

enum fs_create_how { FS_UNCHECKED, FS_GUARDED, FS_EXCLUSIVE };

/* Which of `set` count. */
enum fs_set {
    FS_SET_MODE = 1,
    FS_SET_UID = 2,
    FS_SET_GID = 4,
    FS_SET_SIZE = 8,
    FS_SET_ATIME = 16, /* to set.atime_ns … */
    FS_SET_MTIME = 32,
    FS_SET_ATIME_NOW = 64, /* … or to the request's time */
    FS_SET_MTIME_NOW = 128,
    /* In a SETATTR with only FS_SET_SIZE besides: the range from `offset` to set.size
     * counts as written, and the file does not shrink. */
    FS_SET_ALLOCATED = 256,
};

struct fs_request {
    enum fs_op op;
    struct fs_cred cred;
    int64_t now_ns;   /* the owner's clocks, set by the owner: what users see, and … */
    int64_t stamp_ns; /* … for ages (ages.h) */
    uint64_t file;    /* or the folder */
    struct slice name;
    uint64_t to_folder;
    struct slice to_name;
    uint32_t set_mask; /* enum fs_set */
    struct fs_attr set;
    bool has_guard;
    int64_t
        guard_ctime_ns; /* SETATTR: only if ctime is this: else -ESTALE's kin, status FS_NOT_SYNC */
    /* WRITE_CHECK with FS_EXCLUSIVE: in place of a copy's age, the owner says writes_copy_outcome(). */
    enum fs_create_how how;
    uint8_t verifier[8];
    struct slice text; /* of a symbolic link */
    /* READDIR: behind this entry; 0: from the beginning. WRITE_CHECK, WRITTEN: which call of which
     * client it is, the same through any gateway (writes.h) */
    uint64_t cookie;
    uint32_t count;  /* READDIR: bytes of the entries at most, as NFS sends them: 24 + name, with
                        `plus` 152 + name (handles of 32 bytes), the name padded to 4 */
    bool plus;       /* READDIR: attributes too. STATFS of the root: bytes_freeing too */
    uint32_t access; /* ACCESS3_* bits */
    uint64_t offset, len;
    /* The WRITE is of any length, and punches a hole. It zeroes only within the file's
     * blocks. FS_WRITTEN says in set.size up to where, and has the epoch as for inline data. */
    bool zeroes;
    /* WRITTEN: what WRITE_CHECK's reply had; 0: not looked at. Status -EAGAIN: the file was cut
     * since then, and the bytes may be gone: check and write them again. */
    uint64_t cuts;
    struct fs_lock lock;
    /* CREATE may find a file that is there, and resize it. If `asks_to_cut`, it does so only to
     * `may_cut`; for another file it changes nothing, and the reply has -EAGAIN and attr.file.
     * So does a LOCK that has to wait for open WRITEs. These do not travel. */
    bool asks_to_cut;
    uint64_t may_cut;
};

#define FS_NOT_SYNC      (-1002) /* the guard did not match: NFS3ERR_NOT_SYNC */
#define FS_BAD_COOKIE    (-1003) /* NFS3ERR_BAD_COOKIE */
#define FS_TOO_SMALL     (-1004) /* READDIR: not one entry fits: NFS3ERR_TOOSMALL */
#define FS_DIRTY_TAIL    (-1005) /* never sent: see fs_tail_next() */
#define FS_MUST_SPILL    (-1006) /* never sent: see fs_inline_get() */
#define FS_NO_XATTR      (-1007)
#define FS_XATTR_TOO_BIG (-1008) /* a limit of extended attributes is reached */

/* What a file or folder was before, and is after: exact, since both are of the same transaction. */
struct fs_wcc {
    bool has_before, has_after;
    uint64_t size;
    int64_t mtime_ns, ctime_ns;
    struct fs_attr after;
};

struct fs_reply {
    int status; /* 0, -errno, or one of the above */
    bool has_attr;
    struct fs_attr attr;  /* of the object that the request is about, or that it made or found */
    struct fs_wcc wcc[2]; /* of the folder or file; of to_folder */
    uint32_t access;
    struct slice text;    /* of a symbolic link */
    struct slice entries; /* READDIR: fs_entry_next() takes them apart */
    union {               /* the same place on the wire */
        bool end;         /* READDIR: there are no more */
        bool wants_bytes; /* WRITE_CHECK */
    };
    /* STATFS. If there was no room (-ENOSPC, or NOT_WRITTEN), bytes_free is what removed files still
     * take, and will give back soon. */
    uint64_t bytes_free, files_total, files_free;
    union { /* the same place on the wire */
        uint64_t bytes_total;
        uint64_t offset; /* SEEK, XATTR_LIST */
    };
    /* trim_file is not 0: its bytes trim_from … trim_end - 1 were cut off and are still on the
     * disks. Whoever owns the volume zeroes them when this is durable, and calls fs_trim_done(). */
    uint64_t trim_file, trim_from;
    union { /* the same place on the wire */
        uint64_t trim_end;
        uint64_t bytes_freeing; /* STATFS: size of the dead extents */
    };
    union {                  /* the same place on the wire */
        uint64_t cuts;       /* WRITE_CHECK: how often the file was cut, for WRITTEN */
        uint64_t bytes_used; /* STATFS: by files of this volume */
    };
};

struct fs_entry {
    uint64_t file, cookie;
    struct slice name;
    bool has_attr;
    struct fs_attr attr;
};

/* Entries on their way into fs_reply.entries. They take no more memory than `left` allows. */
struct fs_listing {
    uint8_t *bytes;
    size_t len;
    uint32_t left; /* as fs_request.count, and ... */
    bool plus;     /* ... as its `plus` */
};
bool fs_listing_add(struct fs_listing *l, const struct fs_entry *e); /* false: it does not fit */

/* False: there is none. `at` begins at 0. */
bool fs_entry_next(struct slice entries, size_t *at, struct fs_entry *out);
bool fs_xattr_next(struct slice names, size_t *at, struct slice *out); /* a zero follows each */

struct sqlite3;
struct fs; /* the prepared statements of a connection */

/* Everything below returns 0, an -errno where it says so, or what SQLite said (> 0; the volume is
 * given up then). The caller has begun a transaction, except for fs_open() and fs_close(). */

/* Tables and the root folder, in an empty database. */
int fs_format(struct sqlite3 *db, int64_t now_ns, uint32_t root_mode);

/* -ENOENT: not formatted yet. -EPROTONOSUPPORT: by another version. -ENOMEM. */
int fs_open(struct sqlite3 *db, struct fs **out);
void fs_close(struct fs *fs);                          /* before sqlite3_close(); may be NULL */
int fs_upgrade(struct fs *fs, uint32_t cluster_level); /* see schema_upgrade() */

/* For STATFS. room->left UINT64_MAX: as if nothing but this volume were there. Full: what would add
 * a name is refused. */
void fs_set_room(struct fs *fs, const struct room_of_pool *room, bool is_full);

/* What the cluster's state says about the volume. Beyond a limit, requests get -EDQUOT. */
struct fs_policy {
    uint64_t lineage;              /* differs in a clone */
    uint64_t bytes_max, files_max; /* 0: no limit */
};
void fs_set_policy(struct fs *fs, const struct fs_policy *policy);

/* What counts against those limits. */
struct fs_usage {
    uint64_t bytes, files; /* files 0: unknown, since there is always the root */
};
int fs_usage_get(struct fs *fs, struct fs_usage *out);

/* Call it about once a second while requests are served: only that time counts for leases. */
int fs_tick(struct fs *fs, int64_t stamp_ns);

/* Call it as often, and again soon if it sets *has_more. It stores opens that last, and ends those of
 * silent clients. The policy must be set. */
int fs_opens_tend(struct fs *fs, int64_t stamp_ns, bool *has_more);
bool fs_close_is_lookup(struct fs *fs, const struct fs_request *req); /* it changes no row */

/* One request. A refusal is a reply, and changes nothing. What the reply's slices point to is in
 * `memory` (FS_REPLY_MAX bytes). */
int fs_execute(struct fs *fs, const struct fs_request *req, struct fs_reply *reply,
               uint8_t *memory);

/* The files that have open WRITEs; the array is borrowed until the next call. NULL, as at first: any may. */
void fs_set_written(struct fs *fs, const uint64_t *files, uint32_t count);

/* The dead extent of the first file from this one on that has one. A removed file is held while it has an
 * open WRITE, for at most FS_GARBAGE_S. done(): all bytes of a removed file are freed. */
int fs_garbage_from(struct fs *fs, struct ages ages, uint64_t file, struct dead_extent *out);
int fs_garbage_done(struct fs *fs, uint64_t file);

/* What was cut off and is no zeroes yet: any of it, or file 0. done(): these bytes, from its
 * beginning on, are zeroes. */
struct fs_trim {
    uint64_t file, from, end;
};
int fs_trim_next(struct fs *fs, struct fs_trim *out);
int fs_trim_done(struct fs *fs, const struct fs_trim *trim);

/* In a snapshot nobody will zero them. Files that have grown over such bytes, which no client has been
 * told yet, end before them instead. */
int fs_trims_abandon(struct fs *fs);

/* Until then old bytes could be seen, or new ones be zeroed: `req` has to wait until its file is
 * zeroed up to *end, unless that is 0. */
int fs_trim_holds(struct fs *fs, const struct fs_request *req, uint64_t *end);

/*
 * WRITEs of earlier epochs may have left bytes behind the end of any file. A request that would grow
 * attr.file over such a range gets FS_DIRTY_TAIL. When that transaction is durable, the caller zeroes
 * the file from where next() says (-ESTALE: it is gone), tells done() how far, and repeats the
 * request. Call prepare() before each batch, outside these steps.
 */
void fs_tails_prepare(struct fs *fs, bool is_new_epoch);
bool fs_tail_is_known(const struct fs *fs, uint64_t file); /* then a WRITE_CHECK changes no row */
int fs_tail_next(struct fs *fs, uint64_t file, uint64_t *from);
void fs_tail_done(struct fs *fs, const struct fs_trim *zeroed);

/*
 * A request that needs the inline attr.file in its objects gets FS_MUST_SPILL. After that transaction,
 * the caller writes what get() yields (padded with zeros; *len 0: it is not inline) to the file's first
 * block, commits drop(), and repeats the request. Meanwhile it keeps the file's number in `held`. Requests that
 * would change such a file's bytes or size get FS_MUST_SPILL too, and its garbage is held.
 */
struct hash;
void fs_set_spills(struct fs *fs, const struct hash *held);
int fs_inline_get(struct fs *fs, uint64_t file, uint8_t out[FS_INLINE_MAX], size_t *len);
int fs_inline_drop(struct fs *fs, uint64_t file);

/* Reads everything (seconds for a million files) and changes nothing. -ENOMEM. */
enum { FS_FAULTS_MAX = 32 };
struct fs_faults {
    uint64_t files; /* that were looked at */
    uint64_t count; /* 0: all is well */
    struct {
        const char *what;
        uint64_t file;
    } first[FS_FAULTS_MAX];
};
int fs_check(struct fs *fs, struct fs_faults *out);

/* Between gateway and owner: fixed little-endian, every length checked. Encode returns the bytes
 * used, 0 if `size` does not do. Decode: -EPROTO: bytes that are no request (reply); slices point
 * into `bytes`. now_ns and stamp_ns do not travel. */
size_t fs_request_encode(const struct fs_request *req, uint8_t *out, size_t size);
int fs_request_decode(struct slice bytes, struct fs_request *out);
size_t fs_reply_encode(const struct fs_reply *reply, uint8_t *out, size_t size);
int fs_reply_decode(struct slice bytes, struct fs_reply *out);

#endif /* VOLUME_FS_FS_H */
