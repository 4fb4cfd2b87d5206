/*
 * The state of an activation, which the files of this folder share. decision.h defines the terms.
 *
 * An activation works in *rounds*. Each gathers the members' lists, makes a decision and carries it
 * out. Any failure begins a new round, for which nothing that an earlier one has listed or copied
 * counts. A *peer* is a member as the candidate sees it, and the candidate is one of them.
 */

#ifndef OSD_PEERING_ROUND_H
#define OSD_PEERING_ROUND_H

#include "base/bytes.h"
#include "base/list.h"
#include "meta/map/map.h"
#include "net/rpc.h"
#include "osd/internal.h"
#include "osd/peering/decision.h"
#include "osd/pg.h"
#include "osd/wire.h"
#include "store/store.h"

struct osd_lane_match;

enum peering_state {
    PEERING_WAITING,
    PEERING_GATHERING,
    PEERING_RECONCILING,
    PEERING_JOINING,
    PEERING_ACTIVATING,
};

/* How a round gathers its lists (sums.c). */
enum lists_state { LISTS_WHOLE, LISTS_PROBING, LISTS_MATCHING, LISTS_FILTERING };

enum peer_state { PEER_IDLE, PEER_QUERIED, PEER_LISTING, PEER_LISTED };

/* After so long without progress, another member should try to lead. */
enum { PEERING_ROTATE_MS = 2500 };

struct peer {
    struct osd_peering *peering;
    uint32_t osd;
    enum peer_state state;
    uint32_t incarnation; /* that was asked */
    struct member_report report;
    uint64_t revision; /* of the map under which it has listed */

    bool in_flight; /* `call` */
    struct rpc_call call;
    uint8_t body[WIRE_LIST_SIZE_MAX];
    uint8_t *reply;    /* OSD_LIST_CHUNK bytes */
    uint64_t retry_ns; /* it is not asked before then */

    struct store_cursor cursor;
    uint8_t *list; /* the items of all its chunks, until the decision */
    size_t list_len, list_capacity;
    uint32_t chunks, chunks_most; /* so far; in the longest attempt of this round */
    uint64_t progress_ns;         /* when it last got further than that, or had to queue */

    struct osd_lane_match *match; /* NULL until it is first needed */
    bool is_matched;              /* its sums count in this round */

    bool is_stalled;              /* in this round (osd_peering_is_stall()) */
    uint32_t stalled_rounds;      /* in a row, before this one */
    uint32_t decided_incarnation; /* by the map, at the decision; 0: it was down */
};

/* An OSD outside S that is brought fully up to date before the PG is activated (R6e). */
struct joiner {
    uint32_t osd;
    uint32_t position;    /* that it gets in an EC PG */
    uint32_t incarnation; /* in which it was brought up to date */
};

/* How that went in earlier rounds. */
struct joiner_history {
    uint32_t osd, failed_rounds;
    bool is_full;
};

struct osd_peering {
    struct osd_pg *pg;
    struct list link; /* in osd.peerings_leaving, once it is stopped */
    bool is_stopped;  /* it is freed when its last call returns */
    enum peering_state state;
    uint32_t epoch;
    uint64_t round; /* its number in an EC PG, whose members refuse earlier rounds; otherwise 0 */
    uint64_t round_ns;  /* when it began */
    uint64_t rotate_ns; /* no other candidate is asked for before then */
    uint32_t peers_count;
    struct peer peers[META_MEMBERS_MAX]; /* in the order of S */

    /* gathering.c */
    uint64_t enough_ns;  /* when enough members had listed in this round; 0: not yet */
    uint64_t growing_ns; /* since when some list has been growing; 0: none is */
    bool wants_more;     /* the last round could not decide without the absent members */
    bool has_permit;     /* to gather long lists; it counts in osd.long_listings */

    /* sums.c */
    enum lists_state lists;
    uint32_t sums_failures;
    uint32_t lanes; /* of the PG, with LISTS_FILTERING; otherwise 0 */
    struct store_lanes equal_lanes;

    /* The last decision, and what the next one inherits (struct decision_input). */
    struct decision decision;
    uint64_t list_above, held_above;
    uint32_t lapsed_shards, full_shards;

    /* expel.c */
    bool has_lapsed;        /* we have, so only another member can have everything */
    uint32_t awaited;       /* the absent peers that could settle a doubt */
    uint64_t awaited_up_ns; /* since when one of them has been up; 0: none is */
    uint64_t recheck_ns;    /* while all of them are down, no round begins before then */
    uint64_t grace_end_ns;  /* of the wait before a ROLLBACK_WITNESSED; 0: it has not begun */
    uint64_t
        map_behind_ns; /* since when each round has failed for our old map; 0: the last did not */

    /* reconcile.c */
    uint32_t actions_count; /* under way */
    bool has_failed;        /* an action of this round */
    bool found_doubt;       /* an action of this round could lose an acknowledged write */
    uint32_t failed_rounds; /* in a row */
    /* 1 + the index of the peer that alone has an object's newest version, and cannot read it; 0: none. */
    uint32_t unreadable_peer;
    uint32_t unreadable_rounds;

    /* joiners.c */
    uint32_t joiners_count, joiners_done;
    struct joiner joiners[META_MEMBERS_MAX];
    struct joiner_history histories[META_MEMBERS_MAX];
    uint32_t pauses;   /* after which a joiner was given up, to ask the absent members again */
    bool is_read_only; /* this round continues below min_size, as all possible joiners are full */
};

/* ---- peering.c ---- */

uint32_t peering_index_of(const struct osd_peering *p, uint32_t osd); /* of a member of S */
uint32_t peering_count_listed(const struct osd_peering *p);
bool peering_all_listed(const struct osd_peering *p); /* that are up */
void peering_restart(struct osd_peering *p);          /* begins the next round */
/* Asks for another candidate, if we have lapsed or got nowhere for long, and another member is up. */
void peering_rotate_if_due(struct osd_peering *p, uint64_t now);
void peering_free_if_idle(struct osd_peering *p); /* once it is stopped */

static inline bool peer_is_self(const struct peer *peer)
{
    return peer->osd == peer->peering->pg->osd->config.id;
}

static inline bool peer_is_up(const struct peer *peer)
{
    return osd_is_up(peer->peering->pg->osd, peer->osd);
}

static inline uint32_t peer_position(const struct peer *peer)
{
    return map_pg_position(&peer->peering->pg->view, peer->osd);
}

/* ---- gathering.c ---- */

void gathering_restart(struct osd_peering *p);
/* True: the peers that have listed are enough, with the joiners chosen, and the rest are not waited for. */
bool gathering_step(struct osd_peering *p, uint64_t now);
void gathering_ask(struct osd_peering *p, uint64_t now); /* each peer whose next request is due */
void gathering_return_permit(struct osd_peering *p);
void peer_call(struct peer *peer, uint16_t kind, struct slice body);
void peer_reset(struct peer *peer); /* it is asked from the beginning, after a short pause */
void peer_drop_list(struct peer *peer);

/* ---- sums.c ---- */

bool sums_are_wanted(const struct osd_peering *p);
void sums_begin_matching(struct osd_peering *p, uint64_t now);
/* From LISTS_MATCHING on. True: each peer whose sums count has listed, or is silent. */
bool sums_step(struct osd_peering *p, uint64_t now);
void sums_take_reply(struct peer *peer, struct slice reply);
void sums_fail(struct osd_peering *p); /* begins the next round */

/* ---- expel.c ---- */

/* Acts on the decision's outcome. True: its actions may be carried out. */
bool expel_apply_outcome(struct osd_peering *p, uint64_t now);
void expel_member(struct osd_peering *p, uint32_t index);
bool doubt_can_wait(const struct osd_peering *p, uint64_t now);
/* Continuing could lose an acknowledged write. False: no member is absent, so waiting cannot help. */
bool doubt_await_absent(struct osd_peering *p, uint64_t now);
bool doubt_pauses_rounds(struct osd_peering *p, uint64_t now);
/* True: we may lack acknowledged writes ourselves, and those who have listed cannot make up for that. */
bool doubt_bars_candidate(struct osd_peering *p, uint64_t now);

/* ---- reconcile.c ---- */

bool reconcile_step(struct osd_peering *p, uint64_t now); /* true: all actions are durable */

/* ---- joiners.c ---- */

/* The peers that have listed may be the new S by themselves. */
bool joiners_are_needless(const struct osd_peering *p);
/* As many as it takes, or none if they are full and the PG may be read-only. False: there are too few. */
bool joiners_choose(struct osd_peering *p, uint64_t now);
bool joiners_allow_read_only(const struct osd_peering *p);
/* True: a participant with a better index was asked to lead, and to fill the joiners. */
bool joiners_hand_over(struct osd_peering *p);
bool joiners_step(struct osd_peering *p); /* true: all of them are up to date */

#endif /* OSD_PEERING_ROUND_H */
