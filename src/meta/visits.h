/*
 * Remembers who has which image open during the upgrade to META_LEVEL_GRANTS, so that each gets a
 * *kept grant* (meta/map/map_rule.h). Nothing new can be stored below that level, so every node
 * keeps this in memory, and *hands it over* once the level is reached (meta_grants.c).
 *
 * G1 A *visit* is a client that this node's gateway has admitted. If it runs on a node of release
 *    0.5, its user gets a grant only once that node is upgraded, and names it.
 * G2 A *departure* is a session that has ended, perhaps at a gateway of release 0.5. It is seen in
 *    the Raft log, which a node replays when it starts: so even a single node learns whom its own
 *    stop has cut off. Only the host of a session is known, and not the user.
 * G3 A remote NBD host gets a grant for a departure that was cut off, or that came after our start.
 * G4 A node's client that was cut off and has not returned may be an idle guest, which reconnects
 *    only for its next request. So the node's *next user* gets the grant. The first unprivileged
 *    user to open the image claims it. It ends unclaimed if a privileged one uses the image in
 *    earnest, or after VISITS_CLAIM_DAYS.
 * G5 The leader delays the level for up to VISITS_RETURN_S while such a client is missing, so that
 *    busy clients return before there is anything for a stranger to claim.
 * G6 No grant gives more than the image's rules give the client's host at the handover.
 *
 * Pure. Threading: the control loop.
 */

#ifndef META_VISITS_H
#define META_VISITS_H

#include "meta/args/rule.h"
#include "meta/map/map_session.h"

enum {
    VISITS_RETURN_S = 20, /* QEMU waits up to 16 s between two attempts */
    VISITS_CLAIM_DAYS = 7,
    VISITS_MAX = 2 * META_SESSIONS_MAX, /* and as many departures */
};

/* Compared as bytes, so it has no padding. */
struct visit_key {
    uint64_t image;
    uint8_t ip[16];
    uint32_t node, uid;
    uint64_t kind; /* enum rule_kind */
};

struct visit {
    struct visit_key key;
    uint8_t right; /* enum access_right */
    bool is_claim; /* it replaces the grant of its node's next user */
};

/* Sorted items that begin with a struct visit_key. */
struct visit_set {
    uint8_t *items;
    uint32_t count, capacity;
};

struct visits {
    uint64_t since_ms; /* since 1970: when this process started */
    struct visit_set pending, departures;
};

void visits_deinit(struct visits *v);

void visits_add(struct visits *v, const struct visit *visit);
/* Removes any one. False: there is none. */
bool visits_take(struct visits *v, struct visit *out);

/* `is_cut_off`: the session has ended because its gateway was fenced. */
void visits_see_session_end(struct visits *v, const struct map_session *t, uint64_t time_ms,
                            bool is_cut_off);
/* A gateway that stops ends its sessions itself, just before this sign. */
void visits_see_node_stop(struct visits *v, uint32_t node, uint64_t time_ms);

/* Is a node's client cut off, and not back yet? */
bool visits_miss_client(const struct visits *v, const struct map *m, uint64_t now_ms);
/* Turns the departures from this gateway, or with 0 from all, into visits. */
void visits_resolve(struct visits *v, const struct map *m, uint32_t gateway, uint64_t now_ms);
void visits_forget_departures(struct visits *v);

/* The changes that give a visit its kept grant. Returns their number: 0 if it needs none, or may have none. */
enum { VISIT_CHANGES_MAX = 2 };
uint32_t visits_changes(const struct map *m, const struct visit *visit,
                        struct meta_rule_set out[VISIT_CHANGES_MAX]);
/* Has this grant of a next user waited long enough? */
bool visits_claim_has_lapsed(const struct map *m, const struct map_rule *r, uint64_t now_ms);

#endif /* META_VISITS_H */
