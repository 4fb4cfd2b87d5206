/*
 * The leader's duties as pure functions: of the map, of what nodes reported, of the time. They
 * decide; meta.c submits what they ask for and tells them when it has its effect.
 *
 *   silence     an OSD that no heartbeat names for down_after is down
 *   refusal     a node whose address refuses connections twice, 20 ms apart, has no process: its
 *               OSDs are down and dead, so that nobody waits for their leases (R7). A refusal
 *               that another OSD or a client reports counts at once
 *   clients     of a node whose process is gone are fenced: nothing that it has sent, and that is
 *               still on its way, is carried out
 *   paths       the active NVMe paths of a silent node are vacated, so that standbys take over
 *   placement   new targets when OSDs or pools change
 *   doubling    PGs are split, one after the other, where a pool is to have more (meta/leader/doubling.h)
 *   volumes     one without an owner, or whose owner's node is silent or gone, gets the live node
 *               that owns the fewest. Otherwise their counts even out slowly (meta/leader/balance.h)
 *   cuts        where nodes do not reach each other, but reach us, PGs are led by members that
 *               reach more of them, so that nobody waits who reaches one side only
 *   sites       a pool on two sites keeps its primaries and volumes on the preferred one while they do
 *               not reach each other (meta/sites.h). Only a witness declares that site down
 *   primaries   each OSD leads as many PGs as want it first: handed over slowly, when all PGs have
 *               been complete and nothing else has changed for 10 s. But at once, after 1 s, if an
 *               OSD leads none, or more than twice as many: so it is after a start of all nodes.
 *               A pool's lead OSDs also get theirs after 1 s
 *   stale rows  of OSDs that will not be recovered soon are forgotten
 *   given up    an OSD that is down for SETTING_OSD_OUT_AFTER has its copies made elsewhere. Of
 *               all that the duties remember, this is also in the state: data moves for it
 *   members     1, 3 or 5 voters, up to two standbys (meta/leader/members.h)
 *   snapshots   an attempt at one that takes too long is given up, for nobody may write meanwhile;
 *               so is the move of a volume to another pool
 *   level       the cluster's feature level rises when every node knows a higher one
 *
 * What else they remember is in memory only. A new leader, and one that was paused, gives everyone a
 * full period. But since when an OSD is down, every node knows: it does not matter who leads.
 */

#ifndef META_LEADER_DUTIES_H
#define META_LEADER_DUTIES_H

#include "meta/command.h"
#include "meta/leader/balance.h"
#include "meta/leader/members.h"
#include "meta/reach.h"
#include "meta/sites.h"
#include "raft/core.h"

enum {
    DUTIES_DOWN_MAX = 256, /* OSDs of one command */
    DUTIES_TARGETS_MAX = 256,
    DUTIES_CHANGES_MAX = 64,
    DUTIES_SWITCHES = 4, /* primaries handed over at a time, if there is no haste */
    DUTIES_RECENT = 64,
    /* A node that is silent for so long does not keep the cluster at an old level. */
    DUTIES_LEVEL_S = 3600,
};

struct duty_node {
    bool alive;     /* a heartbeat came in this reign */
    uint32_t level; /* the highest that its program knows, in this incarnation of the node: */
    uint32_t incarnation;
    uint64_t seen_ns;    /* the last one; or when we began to wait for one */
    uint64_t cut_off_ns; /* since when it has more broken links than another node; 0: it has not */
    uint64_t refused_ns; /* the first refusal in a row; 0: none */
    bool refused_now;    /* not yet taken note of by duties_run() */
    uint64_t slow_until_ns; /* it has not caught up in time to become a voter */
    /* It was dead, and is trusted again once it has been heard until probation_end_ns. */
    bool was_dead;
    uint32_t deaths; /* that followed each other closely */
    uint64_t probation_end_ns;
    bool gone; /* refused twice */
    /* The last client id there was when it first refused, and when an OSD of it was found dead:
     * those of its clients up to there were of a process that is no more. */
    uint64_t refused_client, dead_client;
    /* Its last heartbeat said: it does not reach them; they reach it, and not the leader. */
    uint32_t missed_count, missed[REACH_MAX], strays_count, strays[REACH_MAX];
};

struct duty_osd {
    uint32_t incarnation; /* that the times below are about */
    uint64_t seen_ns;
    uint64_t starting_ns;          /* when its node last said that it starts */
    uint32_t refused_incarnation;  /* registered when its node first refused */
    uint32_t reported_incarnation; /* somebody was refused */
    uint64_t down_since_ns;        /* 0: up */
    uint32_t down_incarnation;     /* … and in which life */
};

struct duty_switch {
    uint64_t pg, at_ns;
};

struct duties {
    uint32_t self;
    uint64_t down_after_ns, voter_dead_ns;
    /* Set after duties_init(). A firewall may answer for a node that lives: only silence counts. */
    bool refusals_ignored;
    uint32_t level;    /* the highest that this program knows: set after duties_init() */
    bool changes_busy; /* set before duties_run(): the last changes are still on their way */
    uint64_t wall_ms;  /* likewise: the time since 1970 */

    /* Private. */
    bool leading;
    uint64_t watched_ns; /* last call of duties_watch() */
    uint64_t reign_ns, last_run_ns;
    uint64_t level_news_ns;  /* when a node last told another level than before */
    struct duty_node *nodes; /* by id */
    uint32_t nodes_size;
    struct duty_osd *osds; /* by id */
    uint32_t osds_size;
    uint64_t signature;             /* of what placement depends on */
    uint64_t signature_ns;          /* since when it has been so */
    bool placed;                    /* targets[] are for this signature */
    struct meta_pg_target *targets; /* sorted by PG */
    uint32_t targets_count;
    uint64_t scanned_revision, scanned_ns;
    uint64_t unrest;   /* of what must not have changed lately when primaries are handed over */
    uint64_t quiet_ns; /* since when it has been so */
    bool in_haste;     /* primaries were lopsided since, and are not even yet */
    uint64_t switched_ns;
    uint32_t led_by_leads; /* PGs whose primary was a lead OSD at the last scan */
    uint64_t yielded_ns;   /* when such a primary last handed over in this quiet time; 0: never */
    uint64_t handed_ns;    /* when the lead was last offered to who reaches more */
    uint64_t cut_ns;       /* when nodes last did not reach each other; 0: never */
    uint64_t fading_ns;    /* since when a witness has been due to take over; 0: none is */
    struct sites *sites;   /* of the pools that have sites, as of this revision: */
    uint32_t sites_count;
    uint64_t sites_revision;
    struct balance balance;
    struct duty_switch recent[DUTIES_RECENT];
    uint32_t recent_next;
    struct members_node *members; /* of the last run */
    const struct map_image *images_seen;
    uint64_t images_seen_ns;
    uint32_t attempt;      /* at a snapshot: the oldest that is under way; 0: none */
    uint32_t attempt_last; /* … up to this one, all had begun by attempt_ns */
    uint64_t attempt_ns;
    uint64_t held, held_ns; /* the image of a volume, and since when; 0: none */
};

/* A volume gets another owner. */
struct duty_own {
    uint32_t volume; /* 0: none does */
    uint32_t owner;  /* that it has now; 0: none */
    uint32_t node;   /* that it gets */
};

/* What to do now. Each list is one command. */
struct duties_out {
    uint32_t down_count;
    struct meta_osd_state down[DUTIES_DOWN_MAX];
    uint32_t given_up_count; /* down for too long */
    struct meta_osd_state given_up[DUTIES_DOWN_MAX];
    uint32_t targets_count;
    struct meta_pg_target targets[DUTIES_TARGETS_MAX];
    uint32_t changes_count;
    struct meta_pg_change changes[DUTIES_CHANGES_MAX];
    uint32_t late_attempt;                /* at a snapshot; 0: none */
    uint64_t late_held;                   /* the image of a volume that is to be thawed; 0: none */
    uint32_t settled_pool;                /* that has the copies for a higher min_size; 0: none */
    uint32_t split_pool;                  /* whose next PG is to be split; 0: none */
    uint32_t split_count;                 /* … how many it has */
    struct meta_pool_regrouped regrouped; /* whose new teams are written; pool 0: none */
    struct duty_own own;
    uint64_t client;        /* that is no more; 0: none */
    uint64_t silent_client; /* its NVMe paths are to be vacated; 0: none */
    struct members_step member;
    uint32_t level;   /* that every node knows, above the cluster's; 0: none is */
    uint32_t hand_to; /* a voter that should lead, for it reaches more; 0: nobody */
    bool kick;        /* look again at once whether nodes that refused still do */
    uint64_t next_ns; /* run again at this time at the latest */
};

void duties_init(struct duties *d, uint32_t self, uint32_t down_after_ms, uint32_t voter_dead_ms);
void duties_deinit(struct duties *d);

/* We lead from now on, or no more. */
void duties_lead(struct duties *d, bool leading);

/* At least once a second, also while we do not lead: so the next leader knows since when who is down. */
void duties_watch(struct duties *d, uint64_t now, const struct map *map);

void duties_heartbeat(struct duties *d, uint64_t now, const struct map *map, uint32_t node,
                      uint32_t incarnation, const struct meta_osd_state *osds, uint32_t count);
/* … and the highest feature level that its program knows. */
void duties_level(struct duties *d, uint32_t node, uint32_t level);
/* … and which nodes it does not reach; which others reach it, and not the leader. */
void duties_missed(struct duties *d, uint32_t node, const uint32_t *missed, uint32_t count);
void duties_strays(struct duties *d, uint32_t node, const uint32_t *strays, uint32_t count);
void duties_promotion_failed(struct duties *d, uint64_t now, uint32_t node);
void duties_peer_up(struct duties *d, uint32_t node);
void duties_peer_lost(struct duties *d, uint64_t now, uint32_t node, int why);
void duties_report(struct duties *d, uint32_t osd, uint32_t incarnation, bool refused);

bool duties_node_is_alive(const struct duties *d, uint32_t node, uint64_t now);

void duties_run(struct duties *d, uint64_t now, const struct map *map,
                const struct raft_core_status *raft, struct duties_out *out);

#endif /* META_LEADER_DUTIES_H */
