/*
 * Inside struct meta: one object on the control loop, in these files.
 *
 *   meta.c        life, maps, where commands go, entries, registration of this start
 *   meta_serve.c  requests of other nodes, of clients, of joiners
 *   meta_beat.c   heartbeats and reports to the leader
 *   meta_lead.c   the duties, while this node leads
 *   meta_copies.c who speaks for a node
 *   refusals.c    what a refused connection proves
 */

#ifndef META_INTERNAL_H
#define META_INTERNAL_H

#include "meta/calls.h"
#include "meta/clocks.h"
#include "meta/leader/duties.h"
#include "meta/leader/expiry.h"
#include "meta/leader/lives.h"
#include "meta/map/feeds.h"
#include "meta/map/follow.h"
#include "meta/map/watch.h"
#include "meta/meta.h"
#include "meta/migrate.h"
#include "meta/programs.h"
#include "meta/reach.h"
#include "meta/replies.h"
#include "meta/reports.h"
#include "meta/seeds.h"
#include "meta/state/state.h"
#include "meta/visits.h"
#include "net/keys.h"

enum {
    /* [node, incarnation, [[osd, incarnation]...], [nodes it does not reach], [nodes that reach it
     * and not the leader]] -> [leader, revision, [live nodes], [voters]].
     * At their ends follow: program, stamp of the programs it knows, how far its clock leads ->
     * programs (meta/programs.h), the leader's time in ms, its verdict on all clocks (meta/clocks.h),
     * a bit for each voter that is stuck. Release 0.5 leaves those out of its first heartbeat to a
     * node, and then they are left out of the answer. */
    META_RPC_HEARTBEAT = 121,
    META_RPC_LEADER = 125, /* one-way, no body: who sends it leads */

    META_CONTACTS_MAX = 64,
    META_HEARD_MAX = 64,
    META_OSDS_SERVED_MAX = 256,
    META_CALLS_MAX = 4096, /* beyond, requests of others are answered -EBUSY */
    META_PATH_MAX = 4096,
    META_BEAT_MAX = 16 << 10, /* bytes of a heartbeat, or of the nodes in its answer */
    META_BEAT_ANSWER_MAX = 256 << 10,
    META_TICK_MS = 100,
    META_STEP_DOWN_MS = 1000, /* then it is given up, and this node leads on */
    META_CALL_HOME_MS = 500, /* between rounds of calls to nodes that are there and do not report */
    /* After an attempt to reach a node has failed; the next one takes less, unless the node is only overloaded. */
    META_MISSED_MS = 6000,
    META_STRAY_MS = 3000,       /* after a node turned to us and not to the leader */
    META_LEADER_LOST_MS = 2000, /* a member that no leader answers for so long asks around */
};

struct meta_contact {
    struct loop_addr addr;
    uint32_t node;
    uint32_t incarnation; /* of who was heard */
};

/* A series of refusals from one node. */
struct meta_refusals {
    uint64_t first_ns, last_ns;
    bool is_blocked; /* it has run meanwhile */
};

/* An entry under way. */
struct meta_batch {
    struct meta *meta;
    struct raft_proposal proposal;
    uint32_t number;
    bool busy;
};

/* A command of the leader's duties. */
struct meta_duty {
    struct meta *meta;
    struct meta_call call;
    bool busy;
    uint64_t revision; /* its effect shows in maps from here on */
    uint64_t not_before_ns;
};

enum meta_grants_state { GRANTS_RECORDING, GRANTS_SETTLING, GRANTS_HANDING_OVER };

/* meta_grants.c */
struct meta_grants {
    enum meta_grants_state state;
    struct visits visits;
    _Atomic(struct visit_note *) inbox; /* from the gateways' threads */
    bool has_seen_upgrade;              /* this node has run while the level was lower */
    uint64_t settled_ns;
    uint64_t raisable_ns; /* while leading: since when the level could rise; 0: it cannot */
    struct meta_call call;
    bool is_calling;
    uint64_t revision; /* from which maps show the last call */
    const struct map_rule *rules_seen;
    uint32_t rules_seen_count;
    bool has_unclaimed;
};

enum meta_own_step { META_OWN_INIT, META_OWN_ADD, META_OWN_SET, META_OWN_DONE };

struct meta {
    struct meta_access access; /* First: an access pointer is a meta pointer. */
    struct meta_config config;
    char raft_dir[META_PATH_MAX];
    struct keys keys;
    bool stopped; /* fatal was called */
    struct raft_core *raft;
    struct meta_state *state;
    struct migration migration;
    struct feeds feeds;
    struct calls calls;
    struct watch watch;
    struct follow follow;
    struct replies replies;
    struct list served; /* requests being worked on (meta_serve.c) */
    struct task publish, propose, tick;
    struct loop_timer timer;
    uint64_t tick_ns;

    struct meta_batch batches[RAFT_IN_FLIGHT_MAX];
    uint32_t batch_last; /* number of the last entry */
    uint8_t *entry;
    uint64_t entries_proposed, commands_applied;
    uint64_t step_down_until_ns; /* handing the lead over; 0: not */
    uint32_t step_down_to;       /* 0: to whoever can */

    /* Who leads, and whom else to ask. */
    uint32_t leader;    /* as last known by any way; 0: none */
    uint32_t hint;      /* as others said */
    uint64_t leader_ns; /* when one was last heard, or we led */
    uint64_t level_ns;  /* when our log was last as new as the leader said its own was */
    struct meta_contact contacts[META_CONTACTS_MAX];
    uint32_t contacts_count;
    struct meta_seeds seeds; /* their endpoints follow those of all possible contacts */
    struct meta_contact heard[META_HEARD_MAX];
    uint32_t heard_next;

    /* Registration of this start. */
    struct meta_call own;
    enum meta_own_step own_step;
    bool own_busy, founder;
    bool own_life_told;    /* after META_OWN_DONE: node_life */
    uint64_t own_revision; /* from here on, maps have this node */
    uint64_t own_not_before_ns;
    char own_location[META_NAME_MAX]; /* of `own`, which outlives a map */
    uint8_t cluster[16];
    uint32_t replicas;

    /* Heartbeat. */
    struct meta_osd_state osds[META_OSDS_SERVED_MAX];
    uint32_t osds_count;
    struct rpc_call beat;
    bool beat_busy, beat_replied;
    uint64_t beat_ns; /* when the next is due */
    uint8_t *beat_body, *beat_answer;
    uint32_t beat_to;      /* whom the last one went to */
    uint16_t beat_version; /* what both know, by its last answer; 0: none has come */
    struct programs programs;
    uint64_t beat_sent_ns, beat_took_ns, beat_wall_ms; /* the last one's; its time by our clock */
    struct clocks clocks;                              /* as heard while leading */
    struct clock_lead clock;                           /* ours */
    struct clocks_verdict clocks_verdict;              /* as the leader said */
    int64_t wall_offset_ms;  /* while we lead: from loop_now() to the wall clock, … */
    uint64_t wall_steady_ns; /* … and since when that has not jumped */
    struct clocks_agreement agreement;
    struct meta_duty s3;
    bool clock_is_off; /* and the log says so */
    uint8_t *alive;    /* by node id, as the leader said */
    uint64_t alive_ns;
    uint32_t voters_count, voters[RAFT_SERVERS_MAX]; /* as the leader said */
    uint32_t voters_stuck;                           /* a bit for each of these */
    uint8_t *linked; /* by node id: we are connected; what there is to go by without a leader */
    uint64_t alive_revision; /* the leader's then */
    struct meta_grants grants;
    struct reports reports;
    struct meta_refusals refusals[META_NODES_MAX + 1]; /* by node id */
    struct lives lives;
    struct meta_call copied; /* tells the cluster of a copy */
    bool copied_busy;
    uint64_t copied_ns; /* when it was told last */
    char copied_name[24], copied_at[LOOP_ADDR_STR];
    struct reach missed; /* we do not reach them */
    struct reach strays; /* they reach us, and not the leader, for all we know */
    uint32_t beats;      /* that were sent: whose turn it is when no leader answers */

    /* Leading. */
    struct duties duties;
    struct duties_out duties_out;
    struct meta_duty down, given_up, target, change, own_volume, client, hash, level, settle, seal,
        split, cancel, purge, expire;
    struct expiry expiry;
    uint64_t hash_index; /* the last one that was proposed */
    struct raft_proposal member;
    bool member_busy;
    struct rpc_call home;
    uint32_t home_last;       /* the node that is being called; 0: no round is under way */
    uint64_t home_ns;         /* when the next round may begin */
    uint32_t member_promoted; /* by the change of members under way; 0: none is */
    uint64_t called_ns;       /* when a leader last said itself that it leads */
};

/* meta.c */
void meta_fatal(struct meta *m, const char *what, int error);
bool meta_leading(struct meta *m);
/* Like meta_map(), but it may be withheld (meta/migrate.h): only its nodes may be used. */
const struct map *meta_newest_map(struct meta *m);
uint32_t meta_leader(struct meta *m);                /* 0: none known */
void meta_set_hint(struct meta *m, uint32_t leader); /* as somebody has said */
void meta_leader_has_called(struct meta *m, uint32_t leader);
void meta_heard(struct meta *m, uint32_t node, uint32_t incarnation, const struct loop_addr *addr);

/* To `node`; 0: to whoever can. */
void meta_hand_over(struct meta *m, uint32_t node);

/* meta_grants.c */
void meta_grants_open(struct meta *m); /* before the state applies its log */
void meta_grants_close(struct meta *m);
void meta_grants_visit(struct meta_access *a, const struct visit *visit); /* from any thread */
void meta_grants_run(struct meta *m);
/* On the leader, at each tick. `level` is what the cluster could rise to, or 0. */
bool meta_grants_delay_level(struct meta *m, const struct map *map, uint32_t level, uint64_t now);

/* meta_serve.c */
void meta_serve_close(struct meta *m);

/* meta_beat.c */
void meta_beat_open(struct meta *m);
void meta_beat_close(struct meta *m);
void meta_s3_run(struct meta *m, uint64_t now); /* s3.c */
void meta_beat_run(struct meta *m, uint64_t now);
void meta_beat_handle(struct meta *m, struct rpc_request *req);
void meta_report_handle(struct meta *m, struct rpc_request *req);

/* refusals.c */
bool meta_may_have_exited(struct meta *m, uint32_t node);
void meta_note_refusal(struct meta *m, uint32_t node); /* of a connection from this process */

/* meta_lead.c */
void meta_lead_open(struct meta *m);
void meta_lead_run(struct meta *m, uint64_t now, uint64_t *next_ns);
void meta_lead_want_peers(struct meta *m);

#endif /* META_INTERNAL_H */
