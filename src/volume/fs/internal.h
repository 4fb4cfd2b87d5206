/*
 * Inside fs.h: rows of the database, and one request on its way through.
 *
 * Functions return 0, a refusal (-errno or FS_…, < 0) or an error of SQLite (> 0). If a row is
 * missing that must be there, that is SQLITE_CORRUPT. A refusal comes before the first change:
 * look, decide, write.
 */

#ifndef VOLUME_FS_INTERNAL_H
#define VOLUME_FS_INTERNAL_H

#include "base/hash.h"
#include "base/list.h"
#include "volume/fs/fs.h"
#include "volume/fs/leases.h"
#include "volume/fs/lock_rows.h"
#include "volume/query.h"

enum {
    FS_BLOCK_SIZE = 4096, /* what files take up is counted in these */
    FS_COOKIE_DOT = 1,    /* READDIR's cookie of "." */
    FS_COOKIE_DOTS = 2,   /* of ".."; those of entries are above */
    FS_ATTR_SIZE = 76,    /* bytes of an encoded fs_attr */
    FS_LOCK_SIZE = 80,    /* of an encoded fs_lock, without owner and name */
    FS_RESERVATIONS_MAX = 256,
    FS_DEPTH_MAX = 4096,   /* folders above one that another is moved into */
    FS_GARBAGE_FEW = 1000, /* removed files that are summed up for a refusal, and for a report */
    FS_GARBAGE_MANY = 100000,
    FS_READ = 4, /* rights, as in a mode */
    FS_WRITE = 2,
    FS_SEARCH = 1,
    FS_SETUID = 04000,
    FS_SETGID = 02000,
    FS_STICKY = 01000,
};

/* ---- rows.c: the tables ---- */

enum fs_query {
    FS_NODE_GET,
    FS_NODE_ADD,
    FS_NODE_SET,
    FS_NODE_DROP,
    FS_TEXT_GET,
    FS_ENTRY_GET,
    FS_ENTRY_ADD,
    FS_ENTRY_SET,
    FS_ENTRY_RENAME,
    FS_ENTRY_DROP,
    FS_ENTRY_ANY,
    FS_ENTRY_LIST,
    FS_ENTRY_LIST_PLUS,
    FS_HOLE_ADD,
    FS_HOLES_FROM,
    FS_HOLES_DROP,
    FS_TOTALS_GET,
    FS_TOTALS_SET,
    FS_GARBAGE_ADD,
    FS_GARBAGE_GET,
    FS_GARBAGE_SIZE,
    FS_GARBAGE_DROP,
    FS_TRIM_GET,
    FS_INLINE_GET,
    FS_INLINE_SET,
    FS_INLINE_DROP,
    FS_QUERY_OF_LEVEL_5, /* lower levels lack the tables of the others */
    FS_OPEN_SET = FS_QUERY_OF_LEVEL_5,
    FS_OPEN_DROP,
    FS_OPEN_DROP_CLIENT,
    FS_OPEN_OF_FILE,
    FS_OPEN_OF_LINEAGE,
    FS_OPEN_OF_CLIENT,
    FS_OPEN_FIRST_FILE,
    FS_OPEN_NEXT_CLIENT,
    FS_OPEN_COUNT,
    FS_XATTRS_FROM,
    FS_XATTRS_DROP,
    FS_XATTR_VALUE,
    FS_XATTR_REPLACE,
    FS_QUERY_COUNT
};

struct fs_tails {
    uint64_t file_last; /* later files were created in this epoch, and are clean */
    struct hash by_file;
    struct fs_tail *first;
};

struct fs_opens {
    struct hash by_file; /* those that are young (opens.c) */
    struct list young;
    uint64_t *closed;    /* hashes of those that were closed lately; may be NULL */
    uint64_t rows_bound; /* the table has no more rows than this, unless it is at the limit */
    int64_t swept[2];    /* the last lineage and client whose lease was looked at */
};

struct fs_reservation {
    uint64_t file, offset, bytes;
    int64_t stamp_ns;
};

struct fs {
    sqlite3 *db;
    uint32_t level; /* what may be stored (schema.h) */
    struct room_of_pool room;
    bool is_full;
    struct fs_tails tails;
    const struct hash *spills; /* fs_set_spills(); may be NULL */
    const uint64_t *written;   /* fs_set_written() */
    uint32_t written_count;
    sqlite3_stmt *queries[FS_QUERY_COUNT];
    struct fs_policy policy;
    struct lock_rows locks;
    struct leases leases;
    struct fs_opens opens;
    uint32_t reservations_count;
    struct fs_reservation reservations[FS_RESERVATIONS_MAX];
};

struct fs_node {
    struct fs_attr attr;
    uint64_t parent; /* of a folder; the root's is the root */
    bool exclusive;  /* created so, with this verifier, and unchanged since */
    uint64_t verifier;
    /* What is to be trimmed. If both are the same there is nothing to do now, but behind the end of
     * the file there may be bytes up to there, of writes that failed: the next cut takes them too.
     */
    uint64_t cuts, trim_from, trim_end;
};

struct fs_totals {
    uint64_t files, bytes;           /* that exist */
    uint64_t file_last, cookie_last; /* ever given */
};

/* A query with its first parameters bound; the others are the caller's. */
sqlite3_stmt *fs_query(struct fs *fs, enum fs_query query, int count, const int64_t *values);

struct fs_attr fs_attr_of_row(sqlite3_stmt *st,
                              uint64_t file); /* it begins with a node's columns */
int fs_node_get(struct fs *fs, uint64_t file, struct fs_node *out); /* -ESTALE: there is none */
int fs_node_add(struct fs *fs, const struct fs_node *n, struct slice text);
int fs_node_set(struct fs *fs, const struct fs_node *n);
int fs_node_drop(struct fs *fs, uint64_t file);

int fs_entry_get(struct fs *fs, uint64_t folder, struct slice name, uint64_t *file); /* -ENOENT */
int fs_entry_add(struct fs *fs, uint64_t folder, struct slice name, uint64_t file, uint64_t cookie);
int fs_entry_set(struct fs *fs, uint64_t folder, struct slice name, uint64_t file);
int fs_entry_rename(struct fs *fs, uint64_t folder, struct slice name, struct slice to_name);
int fs_entry_drop(struct fs *fs, uint64_t folder, struct slice name);
int fs_entry_any(struct fs *fs, uint64_t folder, bool *any);

int fs_totals_get(struct fs *fs, struct fs_totals *out);
int fs_totals_set(struct fs *fs, const struct fs_totals *t);
int fs_totals_add(struct fs *fs, uint64_t bytes); /* modulo 2^64, so it also subtracts */
int fs_garbage_size(struct fs *fs, uint32_t files_max, uint64_t *size);
int fs_garbage_add(struct fs *fs, uint64_t file, uint64_t size, int64_t stamp_ns);

static inline uint64_t fs_used(uint64_t size)
{
    return (size + FS_BLOCK_SIZE - 1) / FS_BLOCK_SIZE * FS_BLOCK_SIZE;
}

static inline uint64_t fs_block_start(uint64_t offset)
{
    return offset / FS_BLOCK_SIZE * FS_BLOCK_SIZE;
}

/* ---- holes.c: sparse files. Changes update n->attr.used and the totals ---- */

bool fs_hole_is_recorded(uint64_t len, uint64_t file_size);
/* The file has just grown over this range without a write. */
int fs_hole_add(struct fs *fs, struct fs_node *n, uint64_t from, uint64_t end);
/* This range of the file was zeroed. */
int fs_hole_punch(struct fs *fs, struct fs_node *n, uint64_t from, uint64_t end);
/* The next hole or data from *offset on, or the file's size. */
int fs_holes_seek(struct fs *fs, const struct fs_node *n, bool wants_hole, uint64_t *offset);
/* Both concern every block that the range touches. */
int fs_holes_remove(struct fs *fs, struct fs_node *n, uint64_t from, uint64_t end);
int fs_holes_count(struct fs *fs, const struct fs_node *n, uint64_t from, uint64_t end,
                   uint64_t *bytes);

/* ---- quota.c: the volume's limits ---- */

int fs_quota_check(struct fs *fs, uint64_t bytes, uint64_t files); /* may these be added? */
int fs_quota_check_size(struct fs *fs, const struct fs_node *n, uint64_t size);
int fs_quota_check_allocation(struct fs *fs, const struct fs_node *n, uint64_t from, uint64_t end);
int fs_quota_reserve(struct fs *fs, const struct fs_request *req, const struct fs_node *n);
/* Ends the reservation of this WRITE. Returns the bytes that others still have. */
uint64_t fs_quota_release(struct fs *fs, const struct fs_request *req);
void fs_quota_report(const struct fs *fs, const struct fs_totals *t, struct fs_reply *reply);

/* ---- tails.c: bytes of earlier epochs behind the end of a file ---- */

bool fs_tail_is_clean(const struct fs *fs, const struct fs_node *n, uint64_t end);
/* May the file grow to `end`? 0, or FS_DIRTY_TAIL, which may have changed its row. */
int fs_tail_check(struct fs *fs, struct fs_node *n, uint64_t end);
void fs_tails_clear(struct fs *fs);

/* ---- fs.c: a request ---- */

struct fs_call {
    struct fs *fs;
    const struct fs_request *req;
    struct fs_reply *reply;
    uint8_t *memory;
    /* Whose state before and after goes into reply->wcc: what the request names, and to_folder. A
     * change is made here and written with fs_node_set(). Both may point to the same. */
    struct fs_node *at[2];
    struct fs_node nodes[2];
};

int fs_call_open(struct fs_call *c, int which, uint64_t file);
int fs_call_open_folder(struct fs_call *c, int which, uint64_t file); /* … that may be searched */
void fs_call_found(struct fs_call *c, const struct fs_node *n);       /* into reply->attr */

/* ctime, always later than before, so that a guard or a cached mtime never misses a change. Returns the
 * time for an mtime. */
int64_t fs_node_touch(struct fs_node *n, int64_t now_ns);
/* … and mtime. */
void fs_node_modify(struct fs_node *n, int64_t now_ns);

/* ---- attr.c: rights and attributes ---- */

bool fs_may(const struct fs_cred *cred, const struct fs_attr *attr, unsigned rights);
bool fs_is_member(const struct fs_cred *cred, uint32_t gid);
/* Sets the size, keeps the totals, and notes what is to be trimmed. */
int fs_resize(struct fs *fs, struct fs_node *n, uint64_t size);
void fs_set_times(const struct fs_request *req, struct fs_attr *attr, int64_t now_ns);

/* SETATTR of a file that is open already. */
int fs_setattr_of(struct fs *fs, const struct fs_request *req, struct fs_node *n);

int fs_getattr(struct fs_call *c);
int fs_setattr(struct fs_call *c);
int fs_access(struct fs_call *c);
int fs_readlink(struct fs_call *c);
int fs_statfs(struct fs_call *c);
int fs_check_call(struct fs_call *c);
int fs_write_check(struct fs_call *c);
int fs_read_check(struct fs_call *c);
int fs_seek(struct fs_call *c);
int fs_written(struct fs_call *c);
int fs_not_written(struct fs_call *c);

/* ---- inline.c: the last steps of READ_CHECK, WRITE_CHECK, WRITTEN and a change of size that may
 * refuse. The size is still the old one. ---- */

bool fs_is_spilling(const struct fs *fs, uint64_t file);
int fs_inline_read(struct fs_call *c);
int fs_inline_offer(struct fs_call *c);
int fs_inline_write(struct fs_call *c);
int fs_inline_resize(struct fs *fs, const struct fs_node *n, uint64_t size);

/* ---- make.c, name.c, list.c ---- */

int fs_name_check(struct slice name);
bool fs_name_is_dots(struct slice name); /* "." or ".." */
/* -ENOENT, as a rule. "." and ".." are there. */
int fs_find(struct fs *fs, const struct fs_node *folder, struct slice name, struct fs_node *out);

/* It has no name and is not open: its rows go, and its bytes are garbage. */
int fs_node_destroy(struct fs *fs, struct fs_node *n, int64_t stamp_ns);

int fs_lookup(struct fs_call *c);
int fs_create(struct fs_call *c);
int fs_make(struct fs_call *c); /* MKDIR, SYMLINK, MKNOD */
int fs_link(struct fs_call *c);
int fs_remove(struct fs_call *c); /* RMDIR too */
int fs_rename(struct fs_call *c);
int fs_readdir(struct fs_call *c);

/* ---- opens.c ---- */

void fs_opens_init(struct fs_opens *o);
void fs_opens_deinit(struct fs_opens *o);
/* The file has no name any more. If it is open, a row says so afterwards. */
int fs_opens_keep(struct fs *fs, uint64_t file, bool *is_open);
int fs_opens_have_row(struct fs *fs, uint64_t file, bool *found); /* of any lineage */
int fs_opens_end(struct fs *fs, const struct fs_request *req);
int fs_open_file(struct fs_call *c);
int fs_close_file(struct fs_call *c);

/* ---- xattr.c ---- */

int fs_xattrs_drop(struct fs *fs, uint64_t file); /* all, and their bytes from the totals */
int fs_xattr_get(struct fs_call *c);
int fs_xattr_set(struct fs_call *c);
int fs_xattr_remove(struct fs_call *c);
int fs_xattr_list(struct fs_call *c);

/* ---- lock.c ---- */

int fs_lock_admit(struct fs_call *c); /* first, for any request that names a lock's client */
int fs_lock(struct fs_call *c);
int fs_lock_test(struct fs_call *c);
int fs_unlock(struct fs_call *c);
int fs_lock_cancel(struct fs_call *c);
int fs_lock_state(struct fs_call *c);
int fs_lock_free(struct fs_call *c);
int fs_lock_renew(struct fs_call *c);
int fs_lock_revoke(struct fs_call *c);
int fs_lock_close(struct fs_call *c);
int fs_lock_break(struct fs_call *c);
int fs_lock_list(struct fs_call *c);
int fs_lock_clients(struct fs_call *c);
int fs_lock_observe(struct fs_call *c);

/* ---- codec.c ---- */

size_t fs_lock_put(uint8_t *out, const struct fs_lock *l);
void fs_attr_put(uint8_t out[FS_ATTR_SIZE], const struct fs_attr *a);
bool fs_attr_get(const uint8_t in[FS_ATTR_SIZE], struct fs_attr *a); /* false: no type */

#endif /* VOLUME_FS_INTERNAL_H */
