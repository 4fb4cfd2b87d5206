/*
 * One OSD: a store, its PGs and their protocol (DESIGN.md, section 7; the README says how the code
 * keeps its rules).
 *
 * Threading: it has a loop of its own, and all calls are made there, except osd_close().
 */

#ifndef OSD_OSD_H
#define OSD_OSD_H

#include "base/metric.h"
#include "meta/meta.h"
#include "meta/obstacles.h"
#include "net/rpc.h"
#include "store/store.h"

struct osd;

enum {
    OSD_LEASE_MS = 3000, /* the longest, too: so long is waited after a start (R6a) */
    OSD_SUBWRITE_MS = 1200,
};

struct osd_config {
    struct loop *loop;
    struct net *net; /* this loop's, self = NET_OSD/id; handle = osd_handle, peer_lost =
                        osd_peer_lost, resolve = osd_resolve */
    struct meta_access *meta;
    uint32_t id;
    uint32_t node;
    uint8_t cluster[16];
    const char *path; /* of its store */
    /* What its device is, for the map: hdd, ssd, nvme; empty or NULL: not known. */
    const char *class;
    uint32_t lease_ms; /* L; 0: OSD_LEASE_MS. More only if every OSD has the same, always */
    uint32_t subwrite_timeout_ms; /* a member silent this long in a write is shrunk out; 0:
                                     OSD_SUBWRITE_MS */
    /* An OSD much slower than its peers for 10 periods leaves S, if enough are left, and is let
     * back after a while (osd/slow.h); 0: 1000 ms, and the cluster's setting. */
    uint32_t slow_period_ms, slow_out_ms;
    uint32_t recovery_window; /* tests only: objects that a recovery keeps in memory */
    bool slow_stays;          /* it does not leave */
    uint64_t scrub_period_s;  /* of its store, as is the rest; 0: no scrub */
    bool scrub_by_cluster;    /* the cluster's setting says how long the period is */
    uint64_t scrub_rate;      /* 0: the cluster's setting */
    uint64_t host_memory;     /* for osd_memory_budget() */
    uint64_t memory;          /* the budget if that gives none; 0: unlimited */
    enum store_discard discard;
    const struct disk_key *key; /* as of the store */
    bool checks_pins;           /* tests only: as of the store */
    bool shares_loop;           /* as of the store */
    bool waits;                 /* with the store, for osd_proceed() */
    /* Optional, on the osd's loop: it serves (registered), or it failed for good (error, a
     * sentence; 0: it was removed from the cluster, or is of another node). */
    void (*serving)(void *arg, uint32_t osd, uint32_t incarnation);
    void (*failed)(void *arg, uint32_t osd, int error, const char *why);
    /* Optional, likewise: no member gives back an object of this layer. It may be said very often.
     * False: say it again later. */
    bool (*unreadable)(void *arg, uint64_t layer);
    /* The same, if copies or shards of an object do not agree, and it is not sure which are right. */
    bool (*differs)(void *arg, uint64_t layer);
    /* Optional: a lock that a node's disks hold to migrate. True: we have it now. failed() releases it too. */
    bool (*lock_migration)(void *arg, bool is_wanted);
    void *arg;
};

/* `disk.memory`, or else a share of `host_memory` for each disk of the node. `map` may be NULL. */
uint64_t osd_memory_budget(const struct map *map, uint32_t node, uint64_t host_memory);

/* Open the store, register its incarnation, then serve: all in the background. Call on its loop. */
int osd_open(const struct osd_config *config, struct osd **out);
/* Once, if it `waits`. With a `refusal`, it fails with `error`, and has not touched its store.
 * `memory` is the budget until its first map. */
void osd_proceed(struct osd *o, uint64_t memory, int error, const char *refusal);
/* True: the OSD is down, and every PG works without what its disk holds. `m` must be current. */
bool osd_is_dispensable(const struct map *m, uint32_t osd);
/* Before osd_proceed(), and only if it is dispensable: a log that cannot be rebuilt is discarded (S20). */
void osd_allow_log_discard(struct osd *o);
/* After it has failed: its log is damaged, and that would help. */
bool osd_can_discard_log(const struct osd *o);
/* Its loop has stopped or is dead, or osd_is_over(). */
void osd_close(struct osd *o);

/* Its owner sees that the device is gone: it fails now, not at its next write. */
void osd_device_gone(struct osd *o);

/* As store_grow(), but it returns 0 only when the map shows the new capacity, too. -ENODEV: it is not serving. */
int osd_grow(struct osd *o, uint64_t bytes);
/* As store_rewrap(). -ENODEV: its store is not open. */
int osd_rewrap(struct osd *o, const struct key_slots *slots);

/* After failed(): has everybody let go of its memory? Then it may be closed although its loop runs,
 * and another one opened there. Ask again now and then: this also begins the end. */
bool osd_is_over(struct osd *o);

void osd_handle(void *osd, struct rpc_request *req);
int osd_resolve(void *osd, net_endpoint e, struct loop_addr *out);
uint32_t osd_node_of(void *osd, net_endpoint e);
void osd_peer_lost(void *osd, net_endpoint e, uint32_t incarnation, int why);

/* Stop in order: serve nothing from now on, and give leases back. `done_msg` is posted to `to` when
 * nothing is in flight. */
void osd_stop(struct osd *o, struct loop *to, struct loop_msg *done_msg);
/* After that: store_seal_log(). */
bool osd_seal_log(struct osd *o);

struct osd_status {
    uint32_t id, incarnation;
    bool registered, failed;
    bool full; /* refuses what is new; what takes the place of what is there goes on */
    bool memory_is_below_minimum; /* the budget does not cover the store's fixed costs */
    bool memory_is_too_small;     /* for the load of the last minutes */
    uint32_t pgs_primary, pgs_active, pgs_recovering;
    uint32_t pgs_damaged;                          /* in which it has unknown objects */
    uint64_t index_hits_total, index_misses_total; /* of clients' I/O, while the store may miss */
    /* Copies compared with others'; found to be another thing; mended; of which nobody can tell
     * which is right. */
    uint64_t computed_shards_total;
    uint64_t compared_objects_total, differing_objects_total, mended_objects_total,
        undecided_objects_total;
    uint64_t compare_rounds_total;
    uint64_t layer_steps; /* rises while merges and flattens make progress; retries do not count */
    struct obstacles obstacles;
    /* Left out of S by this primary because it is slow; 0: none, or it may come back. */
    uint32_t slow_osd;
    uint64_t slow_mean_ns, slow_usual_ns;
    uint64_t state_copy_bytes;
    uint64_t recovery_objects_left;
    uint64_t recovery_rate_milli; /* thousandths of an object a second, lately; 0: none */
    uint64_t recovery_eta_s;      /* at that rate; METRIC_NEVER: nothing is copied just now */
    /* What clients asked of this OSD as a primary, and was done: from when it came until it was
     * answered. Zeroing is a write without bytes. */
    struct metric_times read_times, write_times;
    uint64_t read_bytes_total, written_bytes_total;
    uint32_t reads_in_flight, writes_in_flight, subwrites_in_flight;
    uint64_t queued_bytes; /* of writes that are not in the store yet */
    uint64_t writes_total, reads_total, subwrites_total, recovered_objects_total,
        repaired_objects_total, epochs_refused_total;
    struct store_status store;
};
void osd_status(struct osd *o, struct osd_status *out); /* on its loop */

/* What a client's operation waits for, or waited for if it took long (ops.c). */
enum osd_op_kind { OSD_OP_READ, OSD_OP_WRITE, OSD_OP_ZERO };
enum { OSD_OP_WAITS_MAX = 8, OSD_OPS_KEPT = 32 };

struct osd_op {
    enum osd_op_kind kind;
    uint64_t pg, image, object;
    uint32_t offset, len;
    bool is_done;
    uint64_t age_ns, ago_ns; /* since it came, or how long it took; since when it is done */
    uint64_t queued_ns;      /* … of that, until it had its turn at the object */
    uint32_t waits_count;
    struct osd_op_wait {
        uint32_t osd; /* whose disk; ours too */
        bool is_done;
        uint64_t ns;
    } waits[OSD_OP_WAITS_MAX];
};
/* How many: the last slow ones, then those under way. */
uint32_t osd_ops(struct osd *o, struct osd_op *out, uint32_t max);

extern const struct metric_table osd_metrics; /* of struct osd_status */

#endif /* OSD_OSD_H */
