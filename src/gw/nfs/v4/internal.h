/*
 * Types and functions that the sources of NFSv4.1 share: the cache of clients, sessions and opens,
 * the state of a running COMPOUND, and the operations. README.md describes each source.
 */

#ifndef GW_NFS_V4_INTERNAL_H
#define GW_NFS_V4_INTERNAL_H

#include <sys/param.h>

#include "base/hash.h"
#include "base/prng.h"
#include "gw/nfs/internal.h"
#include "gw/nfs/v4/proto.h"
#include "gw/nfs/v4/v4.h"

enum {
    NFS4_OPS_MAX = 64,
    NFS4_SLOTS_MAX = NFS_DEPTH_MAX,
    NFS4_RECORD_MAX = NFS_DATA_MAX + NFS_CALL_MAX,
    NFS4_REPLY_SIZE = 12 << 10, /* without the data of its last READ or READDIR */
    NFS4_ROOT_TREE = 0,         /* in place of a volume: the directories that lead to the volumes */
    NFS4_DOTS_COOKIE = 2,       /* entries have higher ones */

    /* Of one COPY, so that it soon frees its buffers, and its WRITEs stay within NFS_WRITE_MS. */
    NFS4_COPY_PIECES_MAX = 16, /* buffers of data */
    NFS4_COPY_CALLS_MAX = 8,   /* that carry one each at the same time */
    /* With its hole. The count must also fit into an int, or glibc 2.41 and 2.42 truncate it. */
    NFS4_COPY_LEN_MAX = 1 << 30,

    /* Beyond these, the least recently used are forgotten (X1). */
    NFS4_CLIENTS_MAX = 8192,
    NFS4_SESSIONS_MAX = 8192,
    NFS4_OPENS_MAX = 1 << 18, /* for all loops together */
};

enum {
    NFS4_MAY_READ = 1,
    NFS4_MAY_LOOKUP = 2,
    NFS4_MAY_MODIFY = 4,
    NFS4_MAY_EXECUTE = 32,
    NFS4_MAY_ALL = 63, /* that a volume knows; version 4.2 derives the others */
    NFS4_MAY_READ_XATTR = 64,
    NFS4_MAY_WRITE_XATTR = 128,
    NFS4_MAY_LIST_XATTRS = 256,
};

#define NFS4_OPEN_STATE (UINT32_MAX - 1) /* nfs4_stateid.volume of an open */
#define NFS4_NO_STATEID ((struct nfs4_stateid){.seqid = UINT32_MAX})

/* ---- state.c: what a gateway caches about its clients ---- */

/* The first member of a client, a session or an open. */
struct nfs4_entry {
    struct hash_link by_id;
    struct list link; /* in table.entries, the least recently used first */
};

struct nfs4_table {
    struct pool pool;
    struct hash ids;
    struct list entries;
};

enum nfs4_client_state { NFS4_UNCONFIRMED, NFS4_CONFIRMED, NFS4_DESTROYED };

struct nfs4_client {
    struct nfs4_entry entry;
    struct hash_link by_owner;
    enum nfs4_client_state state;
    uint64_t id, verifier, created_ns;
    uint32_t uid; /* who created it */
    uint32_t name_len;
    char name[FS_LOCK_TEXT_KEPT];
    struct list sessions; /* nfs4_session.link: those that are not destroyed */

    bool is_adopted; /* another gateway saw its last CREATE_SESSION; otherwise that was: */
    uint32_t sequence;
    uint8_t session[NFS4_SESSION_SIZE];

    bool has_reclaimed;
    uint64_t reclaim_operation;
    uint64_t visit; /* changes when it has been at another gateway: its cached opens are void */
    uint64_t arrived_ns;   /* before this, it may have been at another gateway */
    uint64_t dismissed_ns; /* nfs4_expect_reconnect(), or 0 */

    struct loop_addr address;
    bool may_hold_state; /* locks or open files */
    bool is_due;         /* the volumes must renew its lease or, if it has restarted, revoke it */
    bool has_restarted;
};

struct nfs4_slot {
    uint64_t conn; /* by which its last request came; 0: unknown, as is its sequence */
    uint64_t used_ns;
    uint32_t sequence;
};

struct nfs4_session {
    struct nfs4_entry entry;
    struct list link;
    struct nfs4_client *client; /* NULL: it is destroyed */
    uint8_t id[NFS4_SESSION_SIZE];
    struct nfs4_channel limits;
    struct nfs4_slot slots[NFS4_SLOTS_MAX];
};

struct nfs4_open {
    struct nfs4_entry entry;
    struct hash_link by_owner;
    struct nfs4_stateid stateid;
    uint64_t operation; /* the last that changed it */
    uint64_t visit;     /* of its client, when it was made */
    bool is_for_writing, was_locked;
};

struct nfs4 {
    struct nfs_server *server;
    uint64_t instance; /* stands for this life of this gateway; 0: nobody has asked yet */
    struct pool compounds;
    struct nfs4_table clients, sessions, opens;
    struct hash client_owners, open_owners;
    struct nfs4_leases *leases;
};

extern const struct nfs4_channel nfs4_limits;

/* A pointer into the cache is good until the next entry is added: never across a wait. */
struct nfs4_client *nfs4_client_add(struct nfs4 *v4, uint64_t id, uint64_t owner);
struct nfs4_client *nfs4_client_find(struct nfs4 *v4, uint64_t id); /* NULL also if destroyed */
struct nfs4_client *nfs4_client_of_owner(struct nfs4 *v4, uint64_t owner,
                                         enum nfs4_client_state state);
void nfs4_client_destroy(struct nfs4 *v4, struct nfs4_client *client);

struct nfs4_session *nfs4_session_create(struct nfs4 *v4, struct nfs4_client *client,
                                         struct nfs4_channel limits);
/* Adopts a session of another gateway. NULL: it is forged or destroyed. */
struct nfs4_session *nfs4_session_find(struct nfs4 *v4, const uint8_t id[NFS4_SESSION_SIZE]);
void nfs4_session_destroy(struct nfs4_session *session);

struct nfs4_open *nfs4_open_add(struct nfs4 *v4, uint64_t id, uint64_t owner);
struct nfs4_open *nfs4_open_find(struct nfs4 *v4, uint64_t id);
struct nfs4_open *nfs4_open_of_owner(struct nfs4 *v4, uint64_t owner);
void nfs4_open_forget(struct nfs4 *v4, struct nfs4_open *open);

/* ---- leases.c ---- */

struct nfs4_leases *nfs4_leases_create(struct nfs4 *v4);
void nfs4_leases_note(struct nfs4_leases *l, struct nfs4_client *client); /* it becomes due */
void nfs4_leases_stop(struct nfs4_leases *l);
void nfs4_leases_free(struct nfs4_leases *l);

/* ---- compound.c ---- */

/* The current or the saved file handle, and what this COMPOUND has learnt about its file. */
struct nfs4_file {
    uint64_t volume, file; /* file 0: there is none */
    uint8_t handle[NFS_HANDLE_SIZE];
    struct nfs4_stateid stateid;
    bool has_attr, has_access;
    struct fs_attr attr;
    uint32_t access;
};

static inline bool nfs4_is_in_snapshot(const struct nfs4_file *f)
{
    return f->volume != NFS4_ROOT_TREE && f->file > VOLUME_FILES_MAX;
}

/* A COPY under way. Lengths count from the operation's offsets. */
struct nfs4_copy {
    uint64_t len; /* what it takes on: a hole, and then data */
    uint64_t hole_len;
    uint64_t punch_len; /* the part of the hole that must be zeroed in the target */
    uint64_t at;        /* where the next piece of data begins */
    uint64_t count;     /* where the first piece begins that was not written, or `len` */
    uint64_t verifier;
    enum nfs4_status status; /* of the first failure among the pieces */
    uint32_t parts_count, calls_count;
    struct list unwritten; /* nfs4_piece.link, in order: those whose WRITE has not begun */
};

/* The data that one call of a COPY is carrying. */
struct nfs4_piece {
    struct nfs4_compound *leader; /* which has the nfs4_copy, and answers the client */
    struct list link;
    uint64_t at;
    uint32_t len;
    enum nfs4_status read_status; /* or NFS4_PENDING */
};

/* An operation, or a later step of it. It appends its result to `out`, and returns its status. */
typedef enum nfs4_status nfs4_step_fn(struct nfs4_compound *c);

struct nfs4_compound {
    struct nfs4 *v4;
    struct nfs_call *call;
    struct xdr_in in;
    struct xdr_out *out;
    uint32_t minor_version, ops_count, index;
    uint32_t last_change; /* the index of the last operation that changes a volume, or 0 */
    uint32_t checksum;    /* of the arguments after the first operation */
    uint32_t request_len; /* UINT32_MAX: more than fits */

    /* A WRITE whose data was received straight into call.buf, and is missing from `args`. */
    uint32_t data_at, data_len;
    bool has_data;
    /* The data of a READ or READDIR, which stays in call.buf and is missing from `reply`. */
    size_t tail_at, tail_len;
    size_t status_at, count_at, result_at; /* in `reply` */

    /* From SEQUENCE. */
    uint64_t client, session;
    uint32_t slot, sequence;
    uint32_t reply_max, cached_max;
    bool is_new; /* it is no retry (X8) */

    struct nfs4_file current, saved;

    /* The operation under way. */
    struct nfs4_op op;
    struct nfs4_copy copy;
    struct nfs4_piece piece;
    nfs4_step_fn *on_success, *on_failure;
    uint32_t part;           /* tells the requests of a COPY apart; otherwise 0 */
    enum nfs4_status status; /* of what it has asked for */
    struct nfs_result result;
    struct fs_wcc directory; /* of an OPEN */
    bool has_created, has_resized;
    uint64_t open_owner;                  /* of an OPEN: a hash */
    uint64_t announced;                   /* … and the stateid that the volume was told, or 0 */
    bool has_closed;                      /* a GETATTR has done the CLOSE that follows it */
    uint8_t root_handle[NFS_HANDLE_SIZE]; /* for an operation that names only a volume */
    char client_name[FS_LOCK_TEXT_KEPT];  /* for a LOCK */
    size_t client_name_len;

    uint8_t args[NFS_CALL_MAX], reply[NFS4_REPLY_SIZE];
};

/* Makes the call a `procedure` on the current file. The caller adds the other arguments. */
struct fs_request *nfs4_request(struct nfs4_compound *c, enum nfs_procedure procedure);
/* Return this to run it. `on_failure` NULL: the operation fails with the same status. */
enum nfs4_status nfs4_execute(struct nfs4_compound *c, nfs4_step_fn *on_success,
                              nfs4_step_fn *on_failure);
/* Goes on as if a step had returned `status`. It is for a step that has returned NFS4_PENDING. */
void nfs4_continue(struct nfs4_compound *c, enum nfs4_status status);
/* A duplicate with a call of its own (nfs_call_add_helper()), or NULL. It has no reply, so its steps
 * must return NFS4_EXECUTE or NFS4_PENDING. */
struct nfs4_compound *nfs4_add_helper(const struct nfs4_compound *c);
enum nfs4_status nfs4_done(struct nfs4_compound *c); /* a step with nothing to do */
enum nfs4_status
nfs4_disconnect(struct nfs4_compound *c); /* the client must send the request again */

void nfs4_set_current(struct nfs4_compound *c, uint64_t volume, uint64_t file);
nfs4_step_fn nfs4_enter_result; /* the file that was found or made becomes the current one */

uint32_t nfs4_buffer_size(const struct nfs_call *call); /* for data */
/* Frees call.buf for other data. False: what is in it does not fit into the reply. */
bool nfs4_claim_buffer(struct nfs4_compound *c);
uint32_t nfs4_tail_max(const struct nfs4_compound *c);
void nfs4_put_tail(struct nfs4_compound *c, struct slice data);

/* ---- The operations ---- */

/* session.c */
nfs4_step_fn nfs4_exchange_id, nfs4_create_session, nfs4_destroy_session, nfs4_destroy_clientid,
    nfs4_bind_conn, nfs4_sequence, nfs4_reclaim_complete;

/* names.c */
nfs4_step_fn nfs4_putfh, nfs4_putrootfh, nfs4_getfh, nfs4_savefh, nfs4_restorefh, nfs4_lookup,
    nfs4_lookupp, nfs4_secinfo, nfs4_secinfo_no_name, nfs4_make, nfs4_link, nfs4_remove,
    nfs4_rename, nfs4_readdir;
void nfs4_put_change(struct nfs4_compound *c, const struct fs_wcc *directory);
/* Appends an entry to a READDIR's list. False: it does not fit. */
bool nfs4_put_entry(struct nfs4_compound *c, struct xdr_out *list, const struct fs_entry *entry);

/* root.c */
enum nfs4_status nfs4_root_lookup(struct nfs4_compound *c, nfs4_step_fn *then);
enum nfs4_status nfs4_root_parent(struct nfs4_compound *c, nfs4_step_fn *then);
enum nfs4_status nfs4_root_list(struct nfs4_compound *c, struct xdr_out *list, bool *is_end);
void nfs4_root_describe(const struct nfs4_compound *c, struct nfs4_file *directory);

/* file.c */
nfs4_step_fn nfs4_access, nfs4_getattr, nfs4_verify, nfs4_setattr, nfs4_readlink, nfs4_read,
    nfs4_write, nfs4_commit, nfs4_seek, nfs4_allocate, nfs4_deallocate;
enum nfs4_status nfs4_with_access(struct nfs4_compound *c, nfs4_step_fn *then);
enum nfs4_status nfs4_require_regular(enum fs_type type);

/* copy.c */
nfs4_step_fn nfs4_copy;

/* xattr.c */
nfs4_step_fn nfs4_getxattr, nfs4_setxattr, nfs4_listxattrs, nfs4_removexattr;

/* open.c */
nfs4_step_fn nfs4_open, nfs4_open_downgrade, nfs4_close;
/* For a GETATTR. True: the call is now a request that also does the CLOSE behind it. */
bool nfs4_close_ahead(struct nfs4_compound *c);
/* For a LOCK under the operation's open stateid: returns fs_lock.open. */
uint64_t nfs4_open_note_lock(struct nfs4_compound *c);
/* False: the operation's stateid is anonymous, or known to be open only for reading. */
bool nfs4_may_be_open_for_writing(const struct nfs4_compound *c);
bool nfs4_is_open_stateid(
    const struct nfs4_compound *c); /* the operation's, for the current file */
bool nfs4_is_open_stateid_of(const struct nfs4_compound *c, const struct nfs4_file *f,
                             struct nfs4_stateid stateid);
void nfs4_put_stateid(struct nfs4_compound *c,
                      struct nfs4_stateid stateid); /* and makes it current */

/* lock.c */
nfs4_step_fn nfs4_lock, nfs4_lockt, nfs4_locku, nfs4_test_stateid, nfs4_free_stateid;
/* For I/O under the operation's stateid. If that is a lock's, the volume's owner will check it. */
enum nfs4_status nfs4_use_stateid(struct nfs4_compound *c, struct fs_request *request);
enum nfs4_status nfs4_use_stateid_of(const struct nfs4_compound *c, const struct nfs4_file *f,
                                     struct nfs4_stateid stateid, struct fs_request *request);

#endif /* GW_NFS_V4_INTERNAL_H */
