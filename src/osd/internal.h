/*
 * The state of one OSD, which all of its files share, and what osd.c does for them. Each subject has
 * a header of its own, and README.md has the map.
 *
 * Everything here runs on the OSD's loop.
 */

#ifndef OSD_INTERNAL_H
#define OSD_INTERNAL_H

#include "base/hash.h"
#include "base/list.h"
#include "base/pool.h"
#include "io/loop.h"
#include "meta/loss_command.h"
#include "meta/map/map.h"
#include "meta/meta.h"
#include "net/wire_osd.h"
#include "osd/account.h"
#include "osd/batch.h"
#include "osd/busy.h"
#include "osd/fresh.h"
#include "osd/gate.h"
#include "osd/layers/fold_toll.h"
#include "osd/memory.h"
#include "osd/ops.h"
#include "osd/osd.h"
#include "osd/park.h"
#include "osd/pen.h"
#include "osd/pg.h"
#include "osd/read_queue.h"
#include "osd/recovery/copy.h"
#include "osd/recovery/pace.h"
#include "osd/recovery/queue.h"
#include "osd/recovery/rejoin.h"
#include "osd/room.h"
#include "osd/scrub/repair.h"
#include "osd/slow.h"
#include "osd/space.h"
#include "osd/trim.h"
#include "osd/wire.h"
#include "store/store.h"

enum {
    OSD_REGISTER_RETRY_MS = 500,
    OSD_SESSIONS_MAX = 8,      /* recoveries at once that activations wait for */
    OSD_LONG_LISTINGS_MAX = 8, /* activations that gather long lists at once */
};

/*
 * A state machine's _check() runs at each step, in every build. So it is cheap, and relies on nothing
 * that a peer, a disk or a map could make false. Its _audit() walks lists and tables, and runs only
 * in the simulator's build of these files (base/mark.h). Neither changes anything.
 */
#ifdef SKERRY_MARKS
enum { OSD_AUDITS = true };
#else
enum { OSD_AUDITS = false };
#endif

/* What we know of another OSD. */
struct osd_peer {
    struct osd_disk_space space;
    struct slow_gauge slow; /* how long it takes to make a write durable; our own store too */
    uint32_t incarnation;   /* in the map from which its address was last taken */
    struct osd_lease_call *lease_call;         /* NULL: no PG of ours ever needed it */
    uint32_t down_incarnation;                 /* in which the map shows it down; 0: it is up */
    uint64_t down_ns;                          /* since when (recovery/stuck.c) */
    uint64_t prompt_until_ns, probed_until_ns; /* account.c */
    uint64_t acked_ns, busy_ns; /* its last progress of each kind (busy.h); 0: none */
    uint64_t hung_ns;   /* since when its disk completes nothing, by its last report; 0: it does */
    uint32_t acks_owed; /* for our writes */
    uint32_t late_batches; /* ours, that it has answered only in part */
    bool has_clients;      /* by its last load report */
};

/* NOLINTNEXTLINE(clang-analyzer-optin.performance.Padding): its fields are grouped by subject. */
struct osd {
    struct osd_config config;
    struct loop *loop;
    struct net *net;
    struct store *store;
    struct store_open opening;
    struct map_feed feed;
    bool feed_is_removed; /* at the end */
    const struct map *map;
    uint64_t revision_heard; /* of the newest map by which another OSD has asked for something */
    char name[24];
    uint32_t incarnation;
    uint64_t life; /* random: tells us from another process with the same incarnation */
    bool opened, registering, registered, failed, stopping;
    bool has_grown;                     /* the map may show too small a size */
    bool has_refused;                   /* any write, for lack of space */
    uint64_t register_next_ns;          /* not before */
    uint64_t drops_told, drops_telling; /* of opening.drops (doubt.c) */
    bool is_behind_told;
    struct osd_rejoin rejoin;
    uint64_t boot_ns;
    uint64_t lease_ns, subwrite_ns;
    uint64_t subwrite_max_ns; /* for a member that makes progress */
    uint64_t image_last_seen, images_count_seen;
    uint64_t pools_seen;  /* their count, and the last one's ID */
    uint64_t splits_seen; /* changes when a pool splits PGs */
    uint32_t unsorted;    /* how many PGs are */
    uint64_t client_last_seen, clients_count_seen;
    bool forget_wanted; /* we may have dedup records of clients that have ended */
    uint64_t forget_at;
    size_t floors_unseen; /* at the head of floors_list, since a client has ended */
    bool purge_wanted, purge_again;
    bool purges_moved; /* the pass under way has met a PG that has moved away */
    uint64_t clients_ended_seen;
    struct loop_timer walk; /* for osd_walk_on() */
    struct osd_uses uses;
    /* Pools that had reached their quota, which may be more by now. */
    struct wire_room_over over[WIRE_ROOM_POOLS_MAX];
    uint32_t over_count;
    uint64_t queued_bytes; /* of writes that were admitted, and are not in the store yet */
    bool checks_contents;  /* it has damage or held versions: see osd_admit_contents() */
    bool has_damage;       /* it has seen a damaged PG (layers/damage.c) */
    bool writes_held;      /* some wait until a snapshot was taken */
    struct osd_rotten rotten[OSD_ROTTEN_MAX];
    uint32_t rotten_count, repairs; /* `repairs` of them are under way */
    struct hash pgs;
    struct list pgs_list, ours;
    struct hash objects;
    struct hash floors;
    struct list floors_list;
    struct pool writes_pool, reads_pool, subs_pool, objects_pool, copies_pool, merges_pool;
    struct pool near_pool, copy_data_pool, copy_body_pool, copy_small_pool;
    uint32_t copies[OSD_COPY_KINDS];       /* in use */
    uint32_t sessions, joinings;           /* recoveries: of active PGs, and before an activation */
    struct pace pace;                      /* of recovery behind clients */
    bool has_proposals;                    /* false: no PG has change_wanted */
    uint64_t session_last;                 /* the PG that got a session last */
    uint32_t recovery_copies;              /* under way, for sessions, in PACE_BYTES each */
    uint32_t worst_copying, worst_waiting; /* osd_recovery_rank() of those that need it most */
    struct osd_peer *peers;                /* by OSD id */
    uint32_t peers_count;
    uint64_t slow_next_ns;
    struct osd_busy busy;
    struct osd_batches batches;
    struct task task;
    struct loop_timer tick;
    uint64_t tick_ns;    /* when the next tick is due */
    uint64_t resumed_ns; /* the last tick which found that the process had been paused */
    bool is_trimming, logs_stable;
    uint64_t trim_next_ns, trim_until_ns, tombstones; /* osd_trim_in_haste() */
    uint64_t lease_next_ns;                           /* then a new period begins */
    bool leases_wanted;                               /* some OSD is to be asked for leases */
    uint32_t lease_last; /* numbers our lease requests, and wraps around */
    struct osd_lease_call *lease_calls;
    struct list releases;
    uint32_t long_listings; /* activations with a permit to gather long lists */
    struct list peerings_leaving;
    struct list recoveries, recoveries_leaving;
    struct osd_recovery_queue recovery_queue;
    struct meta_call register_call;
    struct meta_call hung_call;
    struct meta_osd_state hung_state;
    uint32_t hung_ticks; /* in a row in which the device answered nothing for too long */
    bool hung_calling;
    struct meta_call propose_call;
    struct meta_pg_change *changes;
    uint32_t changes_count;
    bool proposing;
    struct {
        struct loss_command_memory memory; /* of the report being sent */
        uint64_t next_ns, revision;        /* the next one waits for this time, and this map */
    } doubts;
    struct osd_missed *missed;
    struct osd_purge *purge;
    struct osd_keeper *keeper;
    struct osd_parking *parking;
    struct osd_prefetcher *prefetcher;
    struct osd_parked *resumed; /* the request that is being handled, if it was parked */
    struct osd_read_queue read_queue;
    struct osd_fresh fresh;
    struct osd_memory memory;
    struct osd_bookmarks *bookmarks; /* of clients' listings (layers/extents.c); NULL: none yet */
    uint8_t *list_scratch;           /* OSD_LIST_CHUNK */
    struct osd_compare *compare;
    struct osd_holds *holds;
    struct osd_restore *restore;
    uint64_t stable_next_ns;
    struct osd_charge charged, stall_budget; /* of all PGs */
    struct osd_coder *coder;                 /* NULL: there is no EC PG */
    struct osd_trim *trims;                  /* OSD_TRIMS, indexed by a hash of the object */
    bool has_trims;                          /* now, or ever */
    uint32_t client_writes;                  /* in writes_pool */
    struct osd_toll toll;
    struct osd_folder *folder;
    struct osd_flattener *flattener;
    struct osd_promise promises[OSD_PROMISES_MAX];
    uint32_t promises_count;
    struct loop *stop_to;
    struct loop_msg *stop_msg;
    struct osd_status counters;
    struct osd_slow_ops slow_ops;
    struct osd_disk_space space; /* as of the last osd_disk_tiers_now() */
    struct osd_reservation reservations[OSD_RESERVATIONS_MAX];
    uint64_t refuses_moves_ns; /* until then, it reports that a PG did not fit */

    /* The cluster's settings (settings.c). */
    uint64_t slow_op_ns, slow_out_ns; /* slow_out_ns 0: a slow OSD is not left out */
    uint32_t reserve_percent;
    uint32_t sessions_max, moves_max;
    uint64_t recovery_rate;    /* bytes a second; 0: unlimited */
    uint64_t recovery_paid_ns; /* until then, the copies so far use up that rate */
    bool recovery_is_paused, flatten_is_paused;
    uint64_t scrub_period_s; /* 0: off */
    struct osd_gate gate;
};

/* When the request that is being handled arrived. */
static inline uint64_t osd_arrival_ns(const struct osd *o)
{
    if (o->read_queue.starting.req != NULL)
        return o->read_queue.starting.arrival_ns;
    return o->resumed != NULL ? o->resumed->arrival_ns : loop_turn_ns(o->loop);
}

/* ---- Looking things up ---- */

uint32_t osd_incarnation_of(const struct osd *o, uint32_t osd); /* by the map; 0: not up */
bool osd_is_up(const struct osd *o, uint32_t osd);
/* The OSD is left out of its PGs because it is slow. */
bool osd_is_left_out(const struct osd *o, uint32_t osd);
struct osd_pg *osd_pg_find(struct osd *o, uint64_t id);
struct osd_pg *osd_pg_of_row(struct osd *o, const struct map_pg *row); /* creates it if it is new */
/* The image or layer was deleted: its objects are being purged, and nobody will ask for them again. */
bool osd_image_is_gone(const void *osd, uint64_t image);

/* ---- Peers ---- */

void osd_peers_grow(struct osd *o, uint32_t id);

/* The result is valid until the next call. */
static inline struct osd_peer *osd_peer(struct osd *o, uint32_t id)
{
    if (id >= o->peers_count)
        osd_peers_grow(o, id);
    return &o->peers[id];
}

/* The OSD has taken so long to make a write durable. */
static inline void osd_peer_took(struct osd *o, uint32_t osd, uint64_t ns)
{
    slow_note(&osd_peer(o, osd)->slow, ns);
}

/* ---- Time ---- */

/* The OSD's task has more objects to visit, and continues after a pause for clients. */
void osd_walk_on(struct osd *o);
/* An idle OSD ticks only to renew its leases. Work that waits for a time asks for each tick that it needs. */
void osd_tick_by(struct osd *o, uint64_t at_ns);
void osd_tick_soon(struct osd *o); /* within 20 ms */

/* ---- The whole OSD ---- */

/* The device is useless: the OSD stops serving, and tells its node. */
void osd_fail(struct osd *o, int error, const char *why);
void osd_reset_all(struct osd *o); /* ends every reign and activation */
bool osd_is_idle(struct osd *o);   /* no request to the store or to the cluster is in flight */
/* No device and no other OSD still works on anything that this incarnation began or was asked for. */
bool osd_is_quiet(struct osd *o);
/* Proposes all of o->changes in one Raft entry. Only one such call is in flight (o->proposing). */
void osd_send_changes(struct osd *o, void (*done)(struct meta_call *c));

#endif /* OSD_INTERNAL_H */
