/*
 * One seed: three nodes of production code in virtual time, clients that contend for a few blocks,
 * and faults. In some seeds a fourth node joins in the middle, and PGs move to it and about. run.c
 * has the order of things, workers.c the clients, faults.c the weather, cluster.c the nodes,
 * audit.c what must hold at the end.
 *
 * Checked:
 *   - what is of an image epoch that was ended is over (fences.h);
 *   - every register is linearizable, so no acknowledged write is lost and no read is stale;
 *   - after healing every operation ends and the cluster is whole, in bounded time;
 *   - then each replica in turn is made primary of everything, and every register is read from it;
 *   - every PG is where placement wants it; its members hold the same objects, versions and
 *     checksums, and nobody else anything of it; space is accounted exactly; the nodes' cluster
 *     states have the same hash; no node stopped by itself.
 *
 * A seed runs under faults for 60 s, or for 15 s if a knob chooses its ending. It is *weak* if it
 * acknowledged fewer than 2,000 operations on contended registers, or had fewer than 5 faults that hit
 * something, and goes on until it is not (for at most RUN_S_MAX). A fault hit something if, between
 * its beginning and shortly after its end, a client had to try again, an operation's fate became
 * unknown, or a PG got a new epoch.
 */

#ifndef TESTS_SIM_RUN_H
#define TESTS_SIM_RUN_H

#include "tests/sim/checks/coded.h"
#include "tests/sim/checks/history.h"
#include "tests/sim/clients/attachments.h"
#include "tests/sim/clients/converted.h"
#include "tests/sim/clients/fences.h"
#include "tests/sim/clients/files.h"
#include "tests/sim/clients/families.h"
#include "tests/sim/clients/resizes.h"
#include "tests/sim/clients/small.h"
#include "tests/sim/clients/sparse.h"
#include "tests/sim/clients/guest.h"
#include "tests/sim/clients/images.h"
#include "tests/sim/clients/machines.h"
#include "tests/sim/clients/movers.h"
#include "tests/sim/clients/multipath.h"
#include "tests/sim/clients/residents.h"
#include "tests/sim/clients/resizes.h"
#include "tests/sim/clients/rivals.h"
#include "tests/sim/clients/rollbacks.h"
#include "tests/sim/clients/scatter.h"
#include "tests/sim/clients/sessions.h"
#include "tests/sim/clients/snaps.h"
#include "tests/sim/clients/sparse.h"
#include "tests/sim/cluster/cluster.h"
#include "tests/sim/cluster/fabric.h"
#include "tests/sim/marks.h"
#include "tests/sim/operators/converts.h"
#include "tests/sim/operators/copiers.h"
#include "tests/sim/operators/layouts.h"
#include "tests/sim/operators/paging.h"
#include "tests/sim/operators/shares.h"
#include "tests/sim/operators/splits.h"
#include "tests/sim/operators/upgrade.h"

enum {
    RUN_S_MIN = 60,
    RUN_S_BEFORE_ENDING = 15, /* instead, if a knob chooses the ending */
    RUN_S_MAX = 240,
    RUN_S_CALM = 180, /* a seed that is still weak then has its faults further apart */
    RUN_CALM_GAP_MS = 4000,
    RUN_OPS_MIN = 2000,
    RUN_HITS_MIN = 5,

    SPAN_MAX = 4,
    STREAM_MAX = 8,  /* writes of a block each that a worker starts at once */
    ZEROED_MAX = 16, /* registers that zeros may cover at once */
    WORKERS_PER_NODE = 4,
    WORKERS = WORKERS_PER_NODE * CLUSTER_FOUNDERS,
    HOT = 16,             /* blocks around the border of two objects */
    SPREAD = 4,           /* one block each of other objects */
    SECTORS = 16,         /* 512 bytes each, in two blocks: eight on each side of their border */
    WATCHED_PER_NODE = 2, /* blocks that its reader watches and others write */
    WATCHED = WATCHED_PER_NODE * CLUSTER_FOUNDERS,
    CONTENDED = HOT + SPREAD + SECTORS + WATCHED,
    REGISTERS = CONTENDED + WORKERS, /* and a block for each worker alone */
    FAULTS_MAX = 32,
    ACKED_MAX = 256, /* objects of which the newest answered write is known */

    /* Numbers of faults: the one that ends a seed, then so many for each step of time. */
    FAULT_LAST = 1,
    FAULT_BY_MARK = 2, /* all those that a mark triggers */
    FAULT_FIRST = 4,
    FAULTS_AT_ONCE = 4,
    FAULTS_LISTED_MAX = 512,
};

enum fault_kind {
    FAULT_CRASH,
    FAULT_POWER,
    FAULT_ALL,   /* every process at about the same time */
    FAULT_AGAIN, /* a crash soon after a restart: in the middle of recovery */
    FAULT_CUT,
    FAULT_PAUSE,
    FAULT_SLOW_NET,
    FAULT_SLOW_DISK,
    FAULT_SWITCH,    /* another primary, by command: the one before lives on */
    FAULT_DEPOSE,    /* a node is cut off, and its primaries are given to others by command */
    FAULT_ROT,       /* a block of one replica is not what was written */
    FAULT_READ,      /* one read of a store's device fails */
    FAULT_MOVE,      /* PGs are wanted elsewhere, until the leader has its way again */
    FAULT_STUCK,     /* a disk answers nothing for many seconds, and then all of it */
    FAULT_LIE,       /* a store's write is lost, or goes astray, and the device says it is done */
    FAULT_CLOCK,     /* a wall clock jumps, and the host's clock has another rate */
    FAULT_LEADER,    /* who leads Raft crashes or is paused */
    FAULT_UNDO,      /* a disk is what it was some time ago */
    FAULT_BACK,      /* nodes are cut off from each other, and clients reach all of them */
    FAULT_DISK,      /* writes of a device fail, or flushes: the OSD fails, and gets another disk */
    FAULT_BLANK,     /* a node comes back with a blank disk, or with an older state of its own */
    FAULT_RAFT_DISK, /* Raft's writes or flushes fail: the node ends, and starts again */
    FAULT_EXCESS,    /* beyond tolerance, once in a seed of --beyond. Has no weight */
    FAULT_TRIGGERED, /* by a mark: what is done to whoever was there. Has no weight */
    FAULT_FULL,      /* a store has room for little more than it holds */
    FAULT_HOLD,      /* a node's control thread stands still: its OSD goes by an old map */
    FAULT_WIPE,      /* a node has lost all but its OSD's disk, and joins again */
    FAULT_RESTART,   /* a node is stopped in order, and started again */
    FAULT_LOG,       /* Raft's log, term or snapshot is damaged on a node that is down */
    FAULT_ROOM, /* the file system below an OSD's file is full: the OSD fails, and comes back */
    FAULT_LINK, /* two sites do not reach each other, and both reach the third */
    FAULT_SITE, /* all nodes of a site crash, or are cut off from the rest */
    FAULT_GAP,  /* adjacent blocks of a store's log go bad, and its node crashes */
    FAULT_KINDS
};

enum fault_disk { DISK_STAYS, DISK_IS_BLANK, DISK_IS_OLD };

/* What may be set by hand (knobs.c has their names); the rest is the seed's choice. */
enum knob {
    KNOB_GAP_MS,
    KNOB_LEASE_MS,
    KNOB_SUBWRITE_MS,
    KNOB_PGS,
    KNOB_SCRUB_S,
    KNOB_SNAPSHOT,
    KNOB_JOIN_S,
    KNOB_BURST_DEN,
    KNOB_STREAMS,
    KNOB_WIDE_DEN,
    KNOB_CORE,
    KNOB_REST,
    KNOB_LAST,
    KNOB_NET_US,
    KNOB_DISK_US,
    KNOB_TRIGGER,
    KNOB_REACTION,
    KNOB_ONLY,
    KNOB_ATTACHMENTS,
    KNOB_MOVERS,
    KNOB_SWEEPS,
    KNOB_SILENT,
    KNOB_IMAGES,
    KNOB_FILES,
    KNOB_VOLUME_PAGES,
    KNOB_FIVE,
    KNOB_UPGRADE,
    KNOB_DISKS,
    KNOB_SHARES,
    KNOB_CLASSES,
    KNOB_LEAVERS,
    KNOB_SPLITS,
    KNOB_SNAPS,
    KNOB_ROLLBACKS,
    KNOB_RDMA,
    KNOB_CACHED,
    KNOB_NEAR,
    KNOB_CONFIRMS,
    KNOB_LOOPS,
    KNOB_SHARED_LOOPS,
    KNOB_NFS4,
    KNOB_RIVALS,
    KNOB_NVME,
    KNOB_LOG_DEVICES,
    KNOB_DEFRAG,
    KNOB_BUSY,
    KNOB_CODED,
    KNOB_CONVERTS,
    KNOB_COPIES,
    KNOB_VHOST,
    KNOB_SALVAGE,
    KNOB_WRONG_MOVE,
    KNOB_DOUBT,
    KNOB_OBJECT_KIB,
    KNOB_FAMILIES,
    KNOB_MEMORY_KIB,
    KNOB_WINDOW,
    KNOB_GROWTH,
    KNOB_ENCRYPTED,
    KNOB_SCATTER,
    KNOB_PAGE_ROT_MS,
    KNOB_SHUTDOWN,
    KNOB_ABSENCE,
    KNOB_LAYOUT,
    KNOB_TEAMS,
    KNOB_LEAD,
    KNOB_OUTAGE,
    KNOB_SUSPENSION,
    KNOB_CROWDING,
    KNOB_OWNERS,
    KNOBS
};

#define KNOB_UNSET UINT64_MAX

struct knobs {
    uint64_t own[KNOBS];
    uint64_t weights[FAULT_KINDS];
};

struct run_options {
    uint64_t seconds; /* under faults, at least; 0: the usual time */
    uint32_t mutant;  /* the rule that is left out (mutants.h); 0: none */
    bool beyond;      /* more is lost than may be: it must not lie, and need not go on */
    bool is_recorded; /* it has found a bug once, and so draws no layout, teams or lead */
    bool trace;       /* what happens, on stderr */
    uint32_t story;   /* the register whose story is told; REGISTERS: of none */
    bool listed_only; /* only these faults begin, and the seed is no longer than `seconds` */
    uint32_t listed_count, listed[FAULTS_LISTED_MAX];
    struct knobs knobs;
};

/* What became of a seed; of plain memory, so that it can go through a pipe. */
struct run_result {
    uint64_t seed, hash;
    uint64_t contended, ops, unknown, errors; /* operations */
    uint64_t faults, hits;
    uint64_t by_kind[FAULT_KINDS];
    uint64_t scrub_s;                /* that the end had to wait for scrub to mend what rotted */
    uint64_t simulated_ms, total_ms; /* under faults; and all of it */
    uint64_t whole_ms;               /* from healing until the cluster was */
    uint64_t events;
    uint64_t memory_mib_max, op_ms_max; /* the longest an operation took, as far as was seen */
    uint64_t losses;                    /* looks at what power loss would leave */
    uint64_t fences, fenced_ops;        /* that were done; operations that were refused */
    uint64_t moves, moved_ops; /* of clients, to another gateway; what they were answered */
    uint64_t images;           /* that came and went */
    uint64_t rollbacks;
    uint64_t file_ops;
    uint64_t cores, core_ms; /* a core was healed first; and served so long after */
    uint64_t active_ms;      /* from healing until every PG was active */
    uint32_t begun_count, begun[FAULTS_LISTED_MAX]; /* numbers of faults that were tried */
    uint32_t marks[MARKS_MAX];
    uint32_t bad_register; /* whose check failed; REGISTERS: none */
    uint64_t bad_a, bad_b; /* the values that it is about */
    bool held, weak;
    char why[160];
};

struct reg {
    uint64_t offset;
    uint32_t len;
    struct history history;
};

struct run;
struct story;

struct worker {
    struct run *run;
    struct prng prng;      /* its own, whatever the others do */
    uint32_t number, node; /* index */
    struct loop_timer timer;
    struct client_op op;
    struct client_handle *image;
    bool busy;
    uint32_t first, span;
    uint64_t values[ZEROED_MAX];
    uint64_t call_ns;
    bool has_trimmed;          /* what it zeroes now */
    uint64_t answered_call_ns; /* when the last one that was answered was called */
    uint8_t *buf;              /* STREAM_MAX blocks, page-aligned */
    struct worker_piece {
        struct worker *worker; /* NULL: it is not under way */
        struct client_op op;
    } pieces[STREAM_MAX]; /* in place of `op` */
    uint32_t pieces_left;
};

/* A mark that something is done about at once: to the node that was at it, or to another one. */
enum reaction {
    REACTION_CRASH,
    REACTION_POWER,
    REACTION_PAUSE,
    REACTION_CUT,   /* off from all others */
    REACTION_OTHER, /* another node crashes */
    REACTION_ANY,   /* each time another of these */
    REACTIONS
};

struct trigger {
    uint32_t mark; /* MARKS_MAX: none */
    enum reaction reaction;
    struct prng prng;
    uint32_t node;    /* index, of who was at it; its turn has just ended */
    bool pending;     /* nothing else happens before it is acted upon */
    uint64_t at_ns;   /* when it is, if not at once; else 0 */
    uint64_t next_ns; /* until then it is let be */
};

/* The newest write of an object that was answered, and in which epoch of its PG. */
struct acked {
    uint64_t image, object, version;
    uint32_t epoch;
};

struct fault {
    bool open;
    enum fault_kind kind;
    uint64_t impact;  /* when it began */
    uint64_t over_ns; /* a while after its end */
};

enum { REIGNS_MAX = 256 };

struct reign {
    uint64_t term;
    uint32_t leader;
};

struct run {
    struct sim *sim;
    struct cluster cluster;
    const struct run_options *options;
    struct run_result *result;
    struct story *story;
    struct fences *fences;
    struct attachments *attachments; /* NULL in most seeds */
    struct movers *movers;           /* these three: NULL in some seeds */
    struct images *images;
    struct scatter *scatter;
    struct snaps *snaps;
    struct guest *guest;
    const struct cluster_node *suspended; /* its clock overrates its leases; NULL: nobody's does */
    struct residents *residents;
    struct rollbacks *rollbacks;
    struct files *files;
    struct families *families;
    struct resizes *resizes;
    struct small *small;
    struct sparse *sparse;
    struct sessions *sessions;
    struct multipath *multipath;
    struct rivals *rivals;
    struct converts *converts;
    struct converted *converted;
    struct copiers *copiers;
    struct machines *machines;
    struct reg regs[REGISTERS];
    struct worker workers[WORKERS];
    uint64_t value_last;
    bool bursting, stopping;
    uint32_t
        auditor; /* index of the node whose first worker reads everything; else CLUSTER_FOUNDERS */
    uint32_t audit_next;

    struct fabric fabric;
    struct coded coded;
    uint32_t pool;        /* of all but the images of the workers and the fences */
    uint32_t disks_count; /* of each node */
    uint32_t nodes_count; /* that there are, or may be later */
    uint32_t weights[FAULT_KINDS], weights_sum;
    uint64_t fault_gap_ms;
    uint32_t fault_step, fault_number; /* the number of the one that begins now */
    struct prng tides;                 /* when clients come in bursts, and how a seed ends */
    uint64_t retries_gone;             /* of clients that are no more */

    /* checks.c */
    uint32_t checks_count;
    bool has_defrag;
    bool has_busy_disks;
    struct run_commit {
        struct store_id id;
        uint64_t version;
    } commits[4096];            /* of coded objects: the highest, at a hash of the id */
    uint64_t sets_checked[256]; /* of coded PGs: a hash of the last, at a hash of its id */
    struct acked acked[ACKED_MAX];
    struct reign reigns[REIGNS_MAX]; /* the latest, by term */
    uint64_t loss_ns;                /* when power loss is tried next */
    uint64_t calm_ns;                /* until then there was a reason to wait: */
    const char *reason;
    uint64_t full_seen_ns;             /* when a disk was full last */
    uint64_t fenced_ns[CLUSTER_NODES]; /* when its client was, last, by its own clock */
    uint64_t fenced_times[CLUSTER_NODES];
    bool disk_lies[CLUSTER_OSDS]; /* its device has not kept what it said it would, nor has it all
                                      again */

    struct fault faults[FAULTS_MAX];
    struct trigger trigger;
    /* When a crashed node comes back, or one joins; 0: it runs; UINT64_MAX: it never joins. */
    uint64_t restart_ns[CLUSTER_NODES];
    uint64_t again_ns;       /* when a node is crashed in the middle of recovery */
    uint64_t busy_ns;        /* until then bursts are likely: somebody recovers, or is deposed */
    uint64_t depose_next_ns; /* when a node is deposed, at the end of a slow network */
    uint64_t depose_ns;      /* when the primaries of a node that is cut off move ... */
    uint32_t depose_to, depose_at; /* ... to this node, asked at that one */
    uint64_t dead_ns;              /* when it is declared dead, too, while it lives ... */
    uint32_t dead_node;            /* ... that node */
    uint64_t rotten_ns;            /* until then a block may be rotten, whose other copies count */
    uint64_t keep_ns;              /* when a disk is kept as it is, to be put back some time */
    uint64_t move_ns;              /* until then PGs are moved about */
    uint64_t cut_ns, slow_net_ns, slow_disk_ns[CLUSTER_NODES]; /* when that ends; 0: it is not */
    uint64_t stuck_ns[CLUSTER_NODES];
    struct overdue {
        uint64_t turns;  /* of the node's client loop, at the last check */
        uint32_t checks; /* in a row that found a local call past its deadline */
    } overdue[CLUSTER_NODES];
    uint64_t full_ns[CLUSTER_OSDS], room_ns[CLUSTER_OSDS];
    uint64_t hold_ns[CLUSTER_NODES];
    uint64_t stop_outage_ns[CLUSTER_NODES]; /* for so long who stops in order is gone then */
    struct upgrade upgrade;
    struct paging paging;
    struct shares shares, classes, leavers, owners;
    struct splits splits;
    struct layouts layouts;
    bool damaging; /* a copy is made another one (copies.c) */
    bool exceeded; /* more was lost than may be */
    bool
        put_back; /* a disk was, or a start may drop what it had, and not all are whole since ... */
    uint64_t put_back_ns;                 /* ... or only since then */
    uint64_t raft_disk_ns[CLUSTER_NODES]; /* until then Raft's disk fails; the node may end */
    uint64_t disk_ns[CLUSTER_OSDS];       /* when who has lost its disk gets a new one */
    uint32_t disk_tries[CLUSTER_OSDS];    /* so often it did not let go of the lost one */
    bool log_is_bad[CLUSTER_NODES];       /* Raft's, and it was not heard of since */
    bool wiped;                           /* a voter, which another one has not replaced so far */
    enum fault_disk next_disk[CLUSTER_OSDS];  /* what is done to it while the node is down */
    bool disk_is_well[CLUSTER_OSDS];          /* it was to fail, and fails no more */
    bool disk_is_wrong[CLUSTER_OSDS];         /* it is blank or an older one: it must be refused */
    struct sim_image *disks[CLUSTER_OSDS][2]; /* of its last two starts, the older one first */
    uint64_t lie_ns;                          /* until then a device may lie, ... */
    uint64_t frail_ns; /* ... and until then a start of its node may drop what it was to write */
    uint32_t liar;     /* the disk, by its place */
    uint64_t lie_outage_ns; /* for so long it is gone when its device has lied; 0: it lives on */
};

void run_options_init(struct run_options *o);
void run_seed(const struct run_options *o, uint64_t seed, struct run_result *out);
const char *fault_name(enum fault_kind kind);

/* The first thing that went wrong. */
void run_fail(struct run *r, const char *format, ...) __attribute__((format(printf, 2, 3)));
void run_note(struct run *r, const char *what, uint64_t a, uint64_t b);
/* Time passes; everybody who watches sees it. */
void run_until(struct run *r, uint64_t ns);
/* Every PG is where it is to stay, and no operator has anything left to do. */
bool run_is_whole(struct run *r);
/* What was set by hand, or else what the seed chose. */
uint64_t run_knob(const struct run *r, enum knob knob, uint64_t chosen);

/* ---- workers.c ---- */

void workers_init(struct run *r);
void workers_deinit(struct run *r);
void workers_start(struct run *r, uint32_t node);
/* Nothing new is begun; what is under way goes on. */
void workers_stop(struct run *r);
/* The node's process is gone, and nobody will ever know what became of what it was asked. */
void workers_lost(struct run *r, uint32_t node);
bool workers_idle(const struct run *r);
void workers_burst(struct run *r, bool on);
/* Read every register through this node, one by one; workers_idle() when it is done. */
void workers_audit(struct run *r, uint32_t node);

/* ---- faults.c ---- */

void faults_init(struct run *r);
/* Maybe one begins; what is due ends; nodes come back. */
void faults_step(struct run *r);
void faults_due(struct run *r);
void faults_heal(struct run *r);
/* The node's process is gone, and nothing brings it back before `back_ns`. */
void faults_end_node(struct run *r, uint32_t node, bool power, uint64_t back_ns);
/* It is stopped in order, and comes back soon. */
void faults_restart_node(struct run *r, uint32_t node);
/* The mark was hit, and it is time to do something about it. */
void faults_trigger(struct run *r);
void faults_trigger_begin(struct run *r);
void faults_trigger_end(struct run *r);
/* The last one: in the middle of much that is in flight. */
void faults_last(struct run *r);
/* More than the cluster survives, at once. */
void faults_exceed(struct run *r);
void faults_lose_blocks(struct run *r); /* … and a disk, whose copies are then made without them */
/* Of a node that there is, or will be. */
uint32_t faults_any_disk(const struct run *r, struct prng *p);
bool faults_disk_is_lost(const struct run *r, uint32_t place); /* of cluster.osds */
void faults_deinit(struct run *r);

/* ---- audit.c ---- */

/* Everything that must hold of a whole and quiet cluster. */
void audit_rot(struct run *r); /* mended without a reader */
/* One is made another one; its members find out. */
void copies_damage_one(struct run *r);
/* The same to a primary, whose PG is then to leave another member. */
void copies_damage_and_move(struct run *r);
bool audit_finds_leak(struct run *r, uint32_t place); /* that a lost page may explain */
void audit_states(struct run *r);
void audit_cluster(struct run *r);

#endif /* TESTS_SIM_RUN_H */
