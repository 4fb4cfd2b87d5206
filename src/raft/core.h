/*
 * Consensus behind a narrow door: the core of libraft (Debian's 0.15), with our guard and our own
 * I/O underneath. Nothing outside src/raft/ includes raft.h.
 *
 * Threading: everything runs on the control loop. Memory: a proposal belongs to the caller until
 * done(). Failure: a failed write of the log, the term, the vote or a snapshot calls `fatal`, and
 * nothing is answered after that; the node must exit. README.md has the rules of the guard (G1 ...)
 * and of the log, with their arguments.
 */

#ifndef RAFT_CORE_H
#define RAFT_CORE_H

#include "base/bytes.h"
#include "net/rpc.h"

struct raft_core;

enum {
    RAFT_SERVERS_MAX = 7,
    RAFT_ENTRY_MAX = 256 << 10,
    RAFT_IN_FLIGHT_MAX = 4,
    RAFT_WAITING_MAX = 256,    /* proposals that wait for one of those places; more: -EAGAIN */
    RAFT_RPC_KIND_FIRST = 100, /* kinds 100..119 of the control endpoint are raft's */
    RAFT_RPC_KIND_LAST = 119,
};

enum raft_core_role { RAFT_CORE_SPARE, RAFT_CORE_STANDBY, RAFT_CORE_VOTER };
enum raft_core_state { RAFT_CORE_DOWN, RAFT_CORE_FOLLOWER, RAFT_CORE_CANDIDATE, RAFT_CORE_LEADER };

/* The replicated state machine. Plain functions, called on the control loop. */
struct raft_core_fsm {
    /* Entry `index` is committed. Must be deterministic, and never fails. If the proposal was ours,
     * its done() gets `result`. */
    void (*apply)(void *arg, uint64_t index, struct slice entry, void **result);
    /* The whole state as of the last applied entry; the core free()s it. */
    int (*snapshot)(void *arg, void **buf, size_t *len);
    /* Replace the state. -EINVAL if the snapshot cannot be understood. */
    int (*restore)(void *arg, struct slice snapshot);
    /* Optional. True: we became leader, and the barrier of this term is applied. False: we lead no
     * longer. */
    void (*leading)(void *arg, bool leading);
    /* Optional: this server now follows another leader, or none. */
    void (*followed)(void *arg, uint32_t leader);
    void *arg;
};

struct raft_core_config {
    struct loop *loop;
    struct net *net;           /* the control loop's; peers are endpoints NET_CONTROL/id */
    const char *dir;           /* holds term, log/, snap/ (DESIGN.md section 17) */
    uint32_t id;               /* node id, never reused */
    uint32_t election_ms;      /* 0: 600 */
    uint32_t heartbeat_ms;     /* 0: 120 */
    uint32_t snapshot_entries; /* entries between snapshots; 0: 20,000 plus a jitter by id */
    uint32_t trailing_entries; /* kept behind a snapshot; 0: 8,192 */
    struct raft_core_fsm fsm;
    void (*fatal)(void *arg, const char *what,
                  int error); /* storage failed or the log is corrupt: the node must stop. Called
                                 once, with fsm.arg; nothing is answered after it */
    uint64_t segment_size;    /* of the log's files, when dir is made; 0: 8 MiB */
    bool is_look; /* it is closed again before its loop runs, and writes no term and no entry */
    bool accepts_short_log; /* entries in deleted segments are given up for good */
    bool is_alone; /* the other members are lost for good, and not asked any more (raft/alone.c) */
};

/* Create a cluster whose only voter is `id`, in an empty dir. Blocks. */
int raft_core_bootstrap(struct loop *loop, const char *dir, uint32_t id);
/* The same with raft_core_config.segment_size. */
int raft_core_bootstrap_sized(struct loop *loop, const char *dir, uint32_t id,
                              uint64_t segment_size);

/*
 * After the loss of a majority: makes server `id` the only member, whatever the others had agreed
 * to without it. Blocks; no node may run there. *out: the group as it was, and how far this server's
 * log goes. With `is_look` it only looks. `fsm`, if it is not NULL, gets the whole state.
 * The loop is of no use afterwards.
 */
struct raft_core_status;
struct raft_core_alone {
    struct loop *loop;
    struct net *net;
    const char *dir;
    uint32_t id;
    bool is_look;
    const struct raft_core_fsm *fsm; /* apply and restore are called */
    /* Optional: an entry that is added to that state, unless it is empty. Gets the argument of `fsm`. An error
     * leaves the members as they are. */
    int (*entry)(void *arg, struct slice *out);
};
int raft_core_stand_alone(const struct raft_core_alone *how, struct raft_core_status *out);

/*
 * Load and check dir, restore the newest snapshot, replay the log, and start. An empty dir becomes
 * a server that belongs to no cluster yet. fsm.restore, and for a single voter fsm.apply, may be
 * called before this returns.
 *
 * If the log is corrupt and peers may help, this returns 0 with the state RAFT_CORE_DOWN. The
 * server asks its peers until the log is whole, which may never happen, and only then restores the
 * snapshot. -EBADMSG, with a line in the log: nothing can help; wipe this server and let it join
 * under a new id. -ENOTSUP: a newer version wrote the data.
 */
int raft_core_open(const struct raft_core_config *config, struct raft_core **out);
void raft_core_close(struct raft_core *r); /* its loop has stopped or is dead: frees memory only */

/* From now on, raft_core_open() refuses this log if its newest files are missing (L6). Release 0.3
 * does not keep that record up to date, so it must not run here again. May block. */
void raft_core_anchor_log(struct raft_core *r);

/* A request of kind RAFT_RPC_KIND_FIRST..LAST came in. */
void raft_core_handle(struct raft_core *r, struct rpc_request *req);

struct raft_proposal {
    /* Set by the caller. */
    const void *entry; /* copied before propose returns */
    size_t len;        /* 1 .. RAFT_ENTRY_MAX */
    void (*done)(struct raft_proposal *p);
    /* Valid in done(). */
    int result; /* 0: committed and applied here; -EAGAIN: was not proposed or certainly lost;
                   -EINPROGRESS: unknown (leadership lost) */
    void *apply_result;
    /* Private. */
    struct raft_core *core;
    struct task task;
    struct list link;
    bool is_barrier;
};

/* Propose an entry. Refusals come through done(), too: -EAGAIN if this server is not the leader. */
void raft_core_propose(struct raft_core *r, struct raft_proposal *p);

/* Like a proposal, but of nothing. If it is done with 0, everything that was committed before the
 * call is applied here, and we led at some moment since. */
void raft_core_barrier(struct raft_core *r, struct raft_proposal *p);

/* Change one member. done() comes when the change and a barrier behind it are committed. -EBUSY
 * while another change is under way. Only on the leader. -EINVAL: a voter gets no lower role, and the
 * leader is not removed (README.md). */
void raft_core_assign(struct raft_core *r, struct raft_proposal *p, uint32_t id,
                      enum raft_core_role role); /* adds the server if it is not a member */
void raft_core_remove(struct raft_core *r, struct raft_proposal *p, uint32_t id);

/* Hand leadership to `id` (0: any voter that is up to date). Best effort. */
int raft_core_transfer(struct raft_core *r, uint32_t id);

/*
 * The address of `id` refuses connections, so its process is gone. If `id` is the leader that this
 * server follows, an election begins without waiting for the election timeout; voters with higher
 * ids begin a little later. An election is safe at any time (G4 holds), so a wrong hint costs
 * nothing else.
 */
void raft_core_peer_refused(struct raft_core *r, uint32_t id);

struct raft_core_member {
    uint32_t id;
    enum raft_core_role role;
    bool is_stuck; /* its log lacks entries, and has taken none for 10 s; only the leader knows */
};

struct raft_core_status {
    enum raft_core_state state;
    uint64_t term;
    uint32_t leader;  /* 0: none known */
    bool leading;     /* leader, and this term's barrier is applied */
    bool log_is_hung; /* an append has been waiting for the disk for seconds (G8) */
    uint64_t last_term,
        last_index; /* of the last entry: whose are higher has all that was committed */
    uint64_t commit_index, applied_index, snapshot_index;
    uint32_t members_count;
    struct raft_core_member members[RAFT_SERVERS_MAX];
    uint64_t guard_dropped, guard_capped, guard_commit_capped, guard_ticks_skipped;
};

void raft_core_status(struct raft_core *r, struct raft_core_status *out);

#endif /* RAFT_CORE_H */
