/* What the files of the NFS gateway share. README.md says what each of them decides. */

#ifndef GW_NFS_INTERNAL_H
#define GW_NFS_INTERNAL_H

#include <gnutls/crypto.h>
#include <stdatomic.h>

#include "gw/buffers.h"
#include "gw/nfs/clients.h"
#include "gw/nfs/nfs.h"
#include "gw/nfs/portmap.h"
#include "gw/nfs/proto.h"
#include "gw/server.h"
#include "io/datagrams.h"
#include "gw/socket.h"

enum {
    NFS_CONNECTIONS_DEFAULT = 4096,
    NFS_MEMORY_DEFAULT = 64 << 20,
    NFS_HOST_SLOTS = 1 << 16,
    NFS_DEPTH_MAX = 64, /* calls in flight for one connection and volume */
    NFS_HANDLES_CACHED = 16384,
    NFS_IOV_MAX = 96,
    NFS_SEND_MAX = 1 << 20, /* bytes of one send, about */
    NFS_TRIES_MAX = 10,     /* of a call whose volume moved, or whose file was cut, meanwhile */
    NFS_WATCH_MS = 10 * 1000,
    NFS_STUCK_MS = 60 * 1000, /* in the middle of a record, or of a reply, for so long: dropped */
    /* A record or a reply may take so long while others wait for its memory. */
    NFS_SLOW_MS = 20 * 1000,
    NFS_WRITE_MS = 60 * 1000,  /* a WRITE is allowed so long after it came, or never */
    NFS_UNREAD_MS = 30 * 1000, /* what may have been in a socket for longer is not read */
    /* After it has reached this machine, a change is let in for so long, and a WRITE allowed. */
    NFS_LATE_MS = NFS_UNREAD_MS + NFS_WRITE_MS,
    NFS_MOVE_MS = 2000, /* no client goes on elsewhere, is answered there and writes more sooner */
    NFS_TICK_MS = 250,
    NFS_STILL_MS = 20 * 1000, /* a timer is so late: we stood still */
    NFS_IDLE_MS = 360 * 1000, /* clients connect again when they need to */
    NFS_ROOM_MS = 5 * 1000,   /* so long a connection is idle before another takes its place */
    NFS_ROOM_RETRY_MS = 100,
    NFS_RX_SIZE = 16 << 10,
    NFS_LOOK_MS = 20, /* an export that was made a moment ago may be in the next map */
    NFS_LOOK_MS_MAX = 500,
    NFS_REFUSALS_MAX = 10,       /* mounts whose refusal is logged … */
    NFS_REFUSALS_MS = 60 * 1000, /* … in such a time */
};

/*
 * A call's buffer. First its arguments or data, then what the backend needs:
 *
 *   small   8 KiB   16 KiB
 *   large   1 MiB   16 KiB
 *
 * A READDIR has the list that it sends in the first 128 KiB of a large one, and what it is made
 * from in all the rest.
 */
enum {
    NFS_BACKEND_SIZE = 16 << 10,
    NFS_SMALL_SIZE = NFS_CALL_MAX + NFS_BACKEND_SIZE,
    NFS_LARGE_SIZE = NFS_DATA_MAX + NFS_BACKEND_SIZE,
    NFS_LIST_SIZE = 128 << 10,
};

/*
 *   RECEIVING --> ASKING --READ, WRITE--> MOVING ---------> REPORTING --> ANSWERED
 *       |            |  ^                    |                  |             ^
 *       +------------+--|--------------------+------------------+-------------+
 *                       +---- the volume moved, the file was cut meanwhile ---+ (up to then)
 */
enum nfs_call_state {
    NFS_CALL_RECEIVING, /* the rest of its record */
    NFS_CALL_LOOKING,   /* for an export, or the end of a callback; then it runs again */
    NFS_CALL_WAITING,   /* a WRITE, for others to the same bytes */
    NFS_CALL_ASKING,    /* the owner of the volume */
    NFS_CALL_MOVING,    /* a file's bytes */
    NFS_CALL_REPORTING, /* the owner is told of bytes that were written; or asked again if those
                           that were read may have been cut off meanwhile */
    NFS_CALL_DROPPED,   /* to be freed: it gets no reply */
    NFS_CALL_ANSWERED   /* its turn to be sent, or being sent */
};

/* Nothing came by a connection for NFS_MOVE_MS or more. What came then may have been sent at any
 * time since. */
struct nfs_quiet {
    uint64_t from_ns, to_ns;
};

/* What a read has left in the socket. */
struct nfs_backlog {
    uint32_t len;               /* bytes of it that are still there */
    uint64_t came_ns, noted_ns; /* not before which they came; nor what is behind them */
};

/* What a connection has in flight for one volume; for volume 0, the calls that name none. */
struct nfs_account {
    struct list link; /* in conn.accounts */
    struct gw_share share;
    uint64_t volume;
    uint64_t blocked_ns[GW_BUFFER_SIZES]; /* since when no such call has fitted, or 0 */
    uint64_t debt_ns[GW_BUFFER_SIZES];    /* earlier waits that admissions have not made up for */
    uint32_t pool;
    uint32_t refused_count; /* calls that name it as refused_by */
    bool has_dropped[GW_BUFFER_SIZES];
    bool is_used; /* since the last review */
};

#define NFS_REFUSALS_POOL UINT32_MAX /* of the account that pays for turning calls away */

struct nfs_call {
    struct nfs_conn *conn;
    struct list link;          /* in conn.calls: all of them */
    struct list finished_link; /* in conn.finished: the backend is done, nobody has looked at it */
    struct list write_link;    /* in server.writes, or before its turn in server.writes_waiting */
    struct list reply_link;    /* in conn.replies */
    enum nfs_call_state state;
    struct onc_call rpc;
    struct nfs_account *account;    /* to which its buffer is charged */
    struct nfs_account *refused_by; /* not NULL: it is only here to be turned away */
    enum gw_buffer_size size, refused_size;
    uint8_t *buf;
    uint32_t filled, need; /* bytes of its record in buf; at most */
    uint64_t started_ns;
    uint64_t timed_ns;      /* its latency counts from here: in a COMPOUND, for each procedure */
    uint64_t came_ns;       /* not before this did it reach this machine */
    struct nfs_quiet quiet; /* the connection's last one then */

    struct nfs_args args;
    struct nfs_export export;
    uint64_t volume, file;
    uint64_t caller, identity;      /* under which its reply is recorded, unless identity is 0 */
    struct nfs4_compound *compound; /* NULL: it is not of version 4.1 */
    struct slice path;              /* of a MOUNT: what is not looked up yet */
    uint32_t tries;
    uint32_t count;         /* bytes of a READ that there are */
    uint64_t cuts;          /* of the file of a READ or WRITE, when it was first asked for */
    bool is_lent;           /* it is counted in conn.ops_count */
    bool has_moved;         /* some bytes of a WRITE may be on the disks */
    enum nfs_error failure; /* of a WRITE or a reboot notice, kept until its last step */
    struct nfs_meta meta;
    struct volume_io io;
    struct loop_timer look;

    struct xdr_out reply;
    struct slice tail; /* follows the reply */
    uint8_t reply_bytes[NFS_REPLY_SIZE];
};

enum nfs_conn_state {
    NFS_CONN_OPEN,
    NFS_CONN_ENDING, /* reads no more; waits for its calls to be answered */
    NFS_CONN_CLOSING /* its socket is closed; waits for what it lent out to come back */
};

enum nfs_input {
    NFS_INPUT_HEAD, /* of a record: enough to know what it is */
    NFS_INPUT_BODY, /* into conn.receiving */
    NFS_INPUT_REST  /* of no interest, up to the record's end */
};

struct nfs_conn {
    struct nfs_server *server;
    struct list link;           /* in server.conns */
    struct loop_msg moving;     /* to its server, and at its end back to the front */
    struct loop_conn *accepted; /* on the way there */
    uint32_t opening;           /* gw_server_opening() */
    struct portmap portmap;     /* the front's, when it was accepted */
    struct task task;
    enum nfs_conn_state state;
    struct loop_addr address; /* the client's */
    uint64_t client_id;       /* stands for it, at every gateway */
    uint64_t host_id;         /* … and for it without the port */
    struct loop_addr local;   /* ours, as the client has addressed us */
    uint64_t v4_client;       /* of its last SEQUENCE, or 0 */
    uint64_t began_ns;
    bool must_end; /* a call has nothing to say to its client */

    uint64_t receive_since, send_since; /* ns */
    uint64_t received_ns;               /* the last time that something was read */
    uint64_t came_ns;                   /* … and had not reached this machine before */
    struct nfs_backlog backlog;
    struct nfs_quiet quiet;  /* the last one */
    struct loop_timer watch; /* looks at them now and then */
    uint64_t watch_ns;       /* when it is due */
    bool watch_is_due;

    enum nfs_input input;
    struct nfs_call *receiving;
    uint32_t fragment_left;
    bool is_last_fragment;

    struct list calls, finished, replies;
    uint32_t calls_count;
    uint32_t ops_count; /* with the backend */
    uint32_t sending_count;

    struct list accounts;
    struct nfs_account *blocked; /* for which its next call waits, or NULL */
    uint64_t first_volume;
    struct nfs_volumes_used volumes_used;
    uint32_t exports_seen; /* up to 2; 0: not looked up */
    bool is_shared;        /* it has been used for several volumes */
    bool has_turned_away;

    uint32_t head_len;
    int iov_count;
    struct iovec iov[NFS_IOV_MAX];
    uint8_t head[NFS_HEAD_SIZE];
    struct gw_socket socket;
    uint8_t rx[NFS_RX_SIZE];
};

/* Refused mounts, for the log. */
struct nfs_refusals {
    uint64_t since_ns;
    uint32_t count, left_out; /* lines since then; refusals without one since the last line */
};

/* What the servers of a gateway share (loops.c). */
struct nfs_loops {
    struct nfs_server *servers[NFS_OTHERS_MAX + 1]; /* the front is first */
    uint32_t count;
    _Atomic uint32_t turn;
    /* By a hash of the address: the index of its server + 1, or 0. */
    _Atomic uint8_t hosts[NFS_HOST_SLOTS];
    _Atomic uint32_t lock_waiters_count, lock_monitors_count;
    struct rpcbind *_Atomic rpcbind; /* the front's; may be NULL */
};

datagrams_answer_fn nfs_on_portmap; /* its argument is a struct portmap */

/* port.c */
struct nfs_port {
    struct portmap portmap;
    struct datagrams *datagrams; /* for the portmapper; may be NULL */
    struct nlm_udp *udp;         /* may be NULL */
};
void nfs_port_free(struct nfs_port *p); /* the loops are dead */

struct nfs_server {
    struct gw_server base;
    struct loop *loop;
    struct nfs_loops *loops; /* the front owns it */
    struct nfs_backend *backend;
    bool (*is_local)(const struct loop_addr *client); /* as in nfs_server_config */
    uint32_t node;                                    /* likewise */
    struct nfs4 *v4;
    gnutls_hmac_hd_t key;
    uint8_t handles[NFS_HANDLES_CACHED][NFS_HANDLE_SIZE]; /* signed lately; file 0: none */
    uint64_t idle_ns;                                     /* a silent connection is closed then */
    struct list conns;
    struct loop_timer tick;     /* does this loop turn? */
    uint64_t tick_ns, tock_ns;  /* the last time that it fired, and the one before */
    uint32_t write_last;        /* the number of the newest that the owner was asked about */
    struct list writes;         /* nfs_call.write_link: that are under way */
    struct list writes_waiting; /* … and that wait for one of these */
    struct pool conns_pool, calls_pool;
    struct gw_buffers buffers;
    struct nfs_refusals refusals;
    struct portmap portmap;
    struct datagrams *datagrams; /* for the portmapper; may be NULL */
    struct nlm_udp *udp;         /* may be NULL */
    struct nfs_port port;
    struct list lock_waiters, lock_monitors, lock_scans, lock_revocations;
    uint32_t lock_probes_count;
    uint64_t sweep_volume, sweep_at_ns; /* nlm/sweep.c: the last one begun; the next round */
    struct rpcbind *rpcbind;            /* may be NULL */
    struct list exchanges;              /* nlm/udp.c: those that run */
    struct nfs_status status;           /* what is counted elsewhere comes when it is asked for */

    /* For other loops. */
    struct loop_msg stop, evict, unlock;
    _Atomic uint64_t idle_since_ns; /* at the last tick; UINT64_MAX: no connection may be evicted */
    _Atomic uint64_t unlocked; /* nlm/waiter.c: a bit for each file; not 0: `unlock` is posted */
    _Atomic bool evict_is_posted;
};

/* nfs.c */
bool nfs_server_offers_v4(const struct nfs_server *s);

/* loops.c */
void nfs_loops_create(struct nfs_server *front, const struct nfs_server_config *config);
/* On any thread. `client`: the peer's address, which becomes the one that it counts as. */
struct nfs_server *nfs_loops_route(struct nfs_loops *l, struct loop_addr *client,
                                   const struct loop_addr *local);
void nfs_loops_hand_over(struct nfs_server *front, struct loop_conn *socket);
void nfs_loops_give_back(struct nfs_conn *c);
void nfs_loops_make_room(struct nfs_server *front);
/* The connection that has been idle longest, or NULL. Sets idle_since_ns. */
struct nfs_conn *nfs_loops_find_idle(struct nfs_server *s);
/* Adds one to a count of all loops. False: it is at `max`. */
bool nfs_loops_count_up(_Atomic uint32_t *count, uint32_t max);

/* conn.c */
/* All that its calls need, of a zeroed `c` with `address` and `local`. */
void nfs_conn_init(struct nfs_conn *c, struct nfs_server *s, void (*step)(struct task *task));
void nfs_conn_start(struct nfs_conn *c);             /* the same, with `server` and `accepted` */
void nfs_conn_end(struct nfs_conn *c);               /* answer what is in flight, then close */
uint64_t nfs_conn_idle_ns(const struct nfs_conn *c); /* 0: it is not */

/* account.c */
struct nfs_account *nfs_account_of(struct nfs_conn *c, uint32_t pool, uint64_t volume);
/* A buffer for one more call. NULL: none now; the connection is woken when there may be. */
void *nfs_account_admit(struct nfs_conn *c, struct nfs_account *a, enum gw_buffer_size size);
/* After that has failed: has the call held up the connection for long enough? */
bool nfs_account_must_give_way(struct nfs_conn *c, const struct nfs_account *a,
                               enum gw_buffer_size size, const struct onc_call *rpc);
void nfs_call_turn_away(struct nfs_call *call);
bool nfs_call_is_in_demand(const struct nfs_call *call);  /* others may be waiting for its buffer */
void *nfs_call_spare_buffer(const struct nfs_call *call); /* another like it, or NULL */
bool nfs_accounts_have_dropped(
    const struct nfs_conn *c); /* calls for which its client still waits */
void nfs_accounts_stop_waiting(struct nfs_conn *c);
/* Now and then. Sets must_end if calls were dropped that would fit now: the client then resends them. */
void nfs_accounts_review(struct nfs_conn *c);
void nfs_accounts_close(struct nfs_conn *c); /* it has no calls */
void nfs_accounts_free(struct nfs_conn *c);  /* its loop is dead */

/* call.c */

/* `head`: the first bytes of a record, all there are or as many as fit. NULL: no memory now, or
 * c->must_end. */
struct nfs_call *nfs_call_start(struct nfs_conn *c, struct slice head);
/* Another call for the same request, which must end by nfs_call_drop(). NULL: no buffer is spare. */
struct nfs_call *nfs_call_add_helper(const struct nfs_call *call);
void nfs_call_drop(struct nfs_call *call); /* it is freed soon, without a reply */
void nfs_call_run(struct nfs_call *call);  /* all of its record is here, or `need` bytes of it */
void nfs_call_reuse(struct nfs_call *call, enum nfs_procedure procedure); /* for one more of them */
void nfs_call_execute(struct nfs_call *call); /* its procedure, with call.args */
void nfs_call_take_result(struct nfs_call *call);
void nfs_call_take_last(struct nfs_call *call); /* the same, when the connection has ended */
void nfs_call_cancel(struct nfs_call *call);    /* its connection has ended */
/* It waits in this state, until nfs_call_finished(). */
void nfs_call_await(struct nfs_call *call, enum nfs_call_state state);
void nfs_call_free(struct nfs_call *call);
/* For an export: the call runs again in a moment. False: it was looked for long enough. */
bool nfs_call_look_again(struct nfs_call *call);
void nfs_call_answer(struct nfs_call *call); /* call.reply and call.tail are the reply */
void nfs_call_answer_garbage(struct nfs_call *call);
void nfs_call_answer_written(struct nfs_call *call);
void nfs_call_refuse(struct nfs_call *call, enum nfs_error error);
void nfs_call_lend_memory(struct nfs_call *call);                    /* to call.meta */
void nfs_call_ask(struct nfs_call *call, enum nfs_call_state state); /* what call.meta says */
void nfs_call_move(struct nfs_call *call, enum client_op_kind kind, uint64_t len);
void nfs_call_finished(struct nfs_call *call); /* a completion: records and wakes */

/* write.c */
void nfs_write_start(struct nfs_call *call);
void nfs_write_take_result(struct nfs_call *call);
void nfs_write_take_last(struct nfs_call *call);
void nfs_write_release(struct nfs_call *call);    /* others may write to its bytes */
void nfs_writes_stop_waiting(struct nfs_conn *c); /* its socket is closed */

/* mount.c */
/* `found`: what nfs_export_find() has said of call.volume. */
void nfs_mount_log_refusal(struct nfs_call *call, struct slice path, int found);
void nfs_mount_log_old_version(struct nfs_call *call); /* its client has tried version 4.0 */
void nfs_mount_run(struct nfs_call *call);
void nfs_mount_take_result(struct nfs_call *call);
/* -ENOENT, -EACCES, -EAGAIN: as nfs_backend.find_export(). */
int nfs_export_find(const struct nfs_conn *c, uint64_t volume, struct nfs_export *out);
void nfs_export_squash(const struct nfs_export *e, struct fs_cred *cred);
void nfs_export_audit_refusal(const struct nfs_call *call, uint64_t volume, const char *result);

/* handle.c */
void nfs_key_init(struct nfs_server *s, const uint8_t secret[32]);
void nfs_key_deinit(struct nfs_server *s);
/* The same at every gateway, and unpredictable to clients. */
uint64_t nfs_key_hash(struct nfs_server *s, const char label[16], struct slice data);
uint64_t nfs_client_id(struct nfs_server *s, const struct loop_addr *address);
void nfs_handle_put(struct nfs_server *s, uint64_t volume, uint64_t file,
                    uint8_t out[NFS_HANDLE_SIZE]);
bool nfs_handle_get(struct nfs_server *s, struct slice handle, uint64_t *volume, uint64_t *file);

#endif /* GW_NFS_INTERNAL_H */
