#include "meta/leader/members.h"

#include <string.h>

#include "base/check.h"
#include "meta/map/map.h"

static bool is_voter(const struct members_node *n)
{
    return n->member && n->role == RAFT_CORE_VOTER;
}

/* May be a voter: it is heard now, or it is one and not given up yet. */
static bool is_eligible(const struct members_node *n)
{
    return !n->leaving && (n->alive || (is_voter(n) && !n->dead));
}

/* Those that are being drained make three, but not five. */
static uint32_t size_for(uint32_t staying, uint32_t draining)
{
    if (staying >= 5)
        return 5;
    return staying + draining >= 3 ? 3 : 1;
}

static uint32_t voters_wanted(const struct members_node *nodes, uint32_t count)
{
    uint32_t voters = 0, eligible[2] = {0}, present[2] = {0}; /* [1]: being drained */

    for (uint32_t i = 0; i < count; i++) {
        if (nodes[i].leaving)
            continue;
        voters += is_voter(&nodes[i]);
        eligible[nodes[i].draining] += is_eligible(&nodes[i]);
        present[nodes[i].draining] += !nodes[i].dead;
    }
    uint32_t least = size_for(eligible[0], eligible[1]), most = size_for(present[0], present[1]);
    if (most < 3 && voters >= 3)
        most = 3;
    if (voters < least)
        return least;
    return voters > most ? most : voters;
}

/* ---- Who ---- */

/* The levels of a location, from the widest: its first part, its first two, and so on, then all of it. */
enum { LEVELS = MAP_DOMAIN_LAST - MAP_DOMAIN_PARTS + 2, VOTERS_MAX = 5, VOTERS_SPREAD_MIN = 3 };

struct choice {
    uint32_t count;
    struct members_node *voters[VOTERS_MAX];
};

/* For each level, how many of the chosen voters are in one domain with a node. */
struct crowd {
    uint8_t at[LEVELS];
};

static struct crowd crowd_around(const struct choice *c, const struct members_node *n)
{
    struct crowd crowd = {0};

    for (uint32_t i = 0; i < c->count; i++) {
        for (uint32_t level = 0; level < LEVELS; level++) {
            const uint32_t domain = level + 1 < LEVELS ? MAP_DOMAIN_PARTS + level : MAP_DOMAIN_HOST;
            if (!map_domain_is_same(c->voters[i]->location, n->location, domain))
                break;
            crowd.at[level]++;
        }
    }
    return crowd;
}

/* The number of levels at which the loss of one domain would end quorum. */
static uint32_t count_fatal_levels(const struct choice *c)
{
    uint32_t levels = 0;

    for (uint32_t i = 0; i < c->count; i++) {
        const struct crowd crowd = crowd_around(c, c->voters[i]);
        while (levels < LEVELS && 2 * crowd.at[levels] >= c->count)
            levels++;
    }
    return levels;
}

/* A higher tier goes first wherever it is. Negative: the node cannot be a voter. */
static int tier_of(const struct members_node *n, uint32_t self)
{
    if (n->leaving)
        return -1;
    if (!is_eligible(n))
        return is_voter(n) ? 0 : -1; /* a dead voter, when there is nobody else */
    const bool is_last_resort = (n->is_slow || n->is_unsteady) && !is_voter(n);
    const int tier = n->id == self ? 3 : is_last_resort ? 1 : 2;
    return n->draining ? tier : 3 + tier;
}

static int seniority_of(const struct members_node *n)
{
    if (is_voter(n))
        return n->alive ? 3 : 2;
    return n->member && n->role == RAFT_CORE_STANDBY;
}

struct candidate {
    struct members_node *node;
    int tier;
    struct crowd crowd;
};

static bool is_better(const struct candidate *a, const struct candidate *b)
{
    const int order = memcmp(a->crowd.at, b->crowd.at, LEVELS);

    if (a->tier != b->tier)
        return a->tier > b->tier;
    return order != 0 ? order < 0 : seniority_of(a->node) > seniority_of(b->node);
}

/* Adds the best of the nodes that are not wanted yet. False: there is none. */
static bool choose_next(struct choice *c, struct members_node *nodes, uint32_t count, uint32_t self)
{
    struct candidate best = {0};

    check(c->count < VOTERS_MAX);
    for (struct members_node *n = nodes; n < nodes + count; n++) {
        const int tier = tier_of(n, self);
        if (n->wanted || tier < best.tier)
            continue;
        const struct candidate next = {n, tier, crowd_around(c, n)};
        if (best.node == NULL || is_better(&next, &best))
            best = next;
    }
    if (best.node == NULL)
        return false;
    best.node->wanted = true;
    c->voters[c->count++] = best.node;
    return true;
}

static void choose(struct members_node *nodes, uint32_t count, uint32_t self)
{
    const uint32_t wanted = voters_wanted(nodes, count);
    struct choice all = {0};

    for (uint32_t i = 0; i < count; i++)
        nodes[i].wanted = false;
    while (all.count < wanted && choose_next(&all, nodes, count, self))
        ;
    if (all.count <= VOTERS_SPREAD_MIN)
        return;
    struct choice fewer = all;
    fewer.count = VOTERS_SPREAD_MIN;
    if (count_fatal_levels(&fewer) >= count_fatal_levels(&all))
        return;
    for (uint32_t i = fewer.count; i < all.count; i++)
        all.voters[i]->wanted = false;
}

/* ---- The next step ---- */

enum who {
    DEAD_VOTER,
    NEW_VOTER,
    WANTED_MEMBER,
    SILENT_VOTER,
    EXTRA_VOTER,
    DEAD_STANDBY,
    NEW_STANDBY,
    PLACE_HOLDER,
    LEFT_SPARE
};

static bool is_one(const struct members_node *n, enum who who)
{
    if (n->leaving)
        return false;
    switch (who) {
    case DEAD_VOTER:
        return is_voter(n) && !n->wanted && !is_eligible(n);
    case NEW_VOTER:
        return !is_voter(n) && n->wanted;
    case WANTED_MEMBER:
        return !is_voter(n) && n->wanted && n->member;
    case SILENT_VOTER:
        return is_voter(n) && n->wanted && !n->alive;
    case EXTRA_VOTER:
        return is_voter(n) && !n->wanted && !n->draining;
    case DEAD_STANDBY:
        return n->member && n->role == RAFT_CORE_STANDBY && n->dead;
    case NEW_STANDBY:
        return n->alive && !n->wanted && !n->draining && (!n->member || n->role == RAFT_CORE_SPARE);
    case PLACE_HOLDER:
        return n->member && n->role != RAFT_CORE_VOTER && !n->wanted;
    case LEFT_SPARE: /* a leader has added it, and gone before it got a role */
        return n->member && n->role == RAFT_CORE_SPARE && !n->wanted;
    }
    return false;
}

static const struct members_node *find(const struct members_node *nodes, uint32_t count,
                                       enum who who)
{
    for (uint32_t i = 0; i < count; i++) {
        if (is_one(&nodes[i], who))
            return &nodes[i];
    }
    return NULL;
}

/* A majority of the voters that are left would be alive. Who is gone from the cluster ends soon. */
static bool can_go(const struct members_node *nodes, uint32_t count, const struct members_node *n)
{
    uint32_t voters = 0, alive = 0;

    for (uint32_t i = 0; i < count; i++) {
        if (&nodes[i] == n || !is_voter(&nodes[i]))
            continue;
        voters++;
        alive += nodes[i].alive && !nodes[i].leaving;
    }
    return !is_voter(n) || 2 * alive > voters;
}

/* Not the leader: it leaves when another leads. */
static const struct members_node *find_leaver(const struct members_node *nodes, uint32_t count,
                                              uint32_t self)
{
    for (uint32_t i = 0; i < count; i++) {
        const struct members_node *n = &nodes[i];
        if ((n->leaving || (n->draining && !n->wanted)) && n->member && n->id != self &&
            can_go(nodes, count, n))
            return n;
    }
    return NULL;
}

static struct members_step step_to(enum members_change change, const struct members_node *n,
                                   enum raft_core_role role)
{
    return (struct members_step){change, n->id, role};
}

/* A member, or a new one when there is a place for it; else somebody who only stands by goes
 * first. */
static struct members_step step_in(const struct members_node *nodes, uint32_t count,
                                   const struct members_node *n, enum raft_core_role role,
                                   uint32_t members)
{
    const struct members_node *holder =
        find(nodes, count, role == RAFT_CORE_VOTER ? PLACE_HOLDER : LEFT_SPARE);

    if (n->member || members < RAFT_SERVERS_MAX)
        return step_to(MEMBERS_ASSIGN, n, role);
    if (holder != NULL)
        return step_to(MEMBERS_REMOVE, holder, RAFT_CORE_SPARE);
    return (struct members_step){MEMBERS_NONE, 0, RAFT_CORE_SPARE};
}

void members_next(struct members_node *nodes, uint32_t count, uint32_t self, bool settled,
                  struct members_step *out)
{
    const struct members_node *n, *other;
    uint32_t members = 0, standbys = 0, voters = 0;

    memset(out, 0, sizeof(*out));
    choose(nodes, count, self);
    for (uint32_t i = 0; i < count; i++) {
        members += nodes[i].member;
        voters += is_voter(&nodes[i]);
        standbys += nodes[i].member && nodes[i].role == RAFT_CORE_STANDBY;
    }
    check(members <= RAFT_SERVERS_MAX);
    if ((n = find(nodes, count, DEAD_VOTER)) != NULL)
        *out = step_to(MEMBERS_REMOVE, n, RAFT_CORE_SPARE);
    else if ((n = find(nodes, count, WANTED_MEMBER)) != NULL)
        *out = step_to(MEMBERS_ASSIGN, n, RAFT_CORE_VOTER);
    else if (voters < RAFT_SERVERS_MAX && (n = find(nodes, count, NEW_VOTER)) != NULL)
        *out = step_in(nodes, count, n, RAFT_CORE_VOTER, members);
    else if ((n = find_leaver(nodes, count, self)) != NULL)
        *out = step_to(MEMBERS_REMOVE, n, RAFT_CORE_SPARE);
    else if (settled && find(nodes, count, SILENT_VOTER) == NULL &&
             (n = find(nodes, count, EXTRA_VOTER)) != NULL)
        *out = step_to(MEMBERS_REMOVE, n, RAFT_CORE_SPARE);
    else if ((other = find(nodes, count, NEW_STANDBY)) == NULL)
        return;
    else if (standbys < MEMBERS_STANDBYS_MAX)
        *out = step_in(nodes, count, other, RAFT_CORE_STANDBY, members);
    else if ((n = find(nodes, count, DEAD_STANDBY)) != NULL)
        *out = step_to(MEMBERS_REMOVE, n, RAFT_CORE_SPARE);
}
