#include "raft/election.h"

#include "base/mark.h"

enum { PATIENCE_MAX = 4 };

/* ---- G7: A candidate whose term is too low is told the current one ---- */

/*
 * The core answers a pre-vote with the term that it was asked for. So a candidate that is two
 * terms or more behind never hears of it. It is refused for its term, and if its log is the
 * longest, it refuses everybody else for theirs, for ever.
 */
void raft_election_tell_term(const struct raft_guard *g, struct raft_request_vote_result *v)
{
    if (v->pre_vote != raft_tribool_true || v->vote_granted || v->term >= g->raft->current_term)
        return;
    MARK(candidate_is_told_the_term);
    v->term = g->raft->current_term;
}

/* ---- G10: A server votes even if it does not yet know that it is a voter ---- */

static struct raft_server *own_row(const struct raft_guard *g)
{
    const struct raft_configuration *conf = &g->raft->configuration;

    for (unsigned i = 0; i < conf->n; i++) {
        if (conf->servers[i].id == g->raft->id)
            return &conf->servers[i];
    }
    return NULL;
}

/* The core only votes if its own log says that it may. And who may not never forgets a leader. */
void raft_election_recv_vote(struct raft_guard *g, struct raft_message *m)
{
    struct raft_server *own = own_row(g);
    const int role = own != NULL ? own->role : RAFT_VOTER;

    if (role == RAFT_VOTER) {
        g->recv(&g->io, m);
        return;
    }
    raft_time silent_ms = g->inner->time(g->inner) - g->raft->election_timer_start;
    if (silent_ms >= g->raft->election_timeout)
        m->request_vote.disrupt_leader = true;
    MARK(who_is_no_voter_yet_is_asked_for_its_vote);
    own->role = RAFT_VOTER;
    g->recv(&g->io, m);
    own->role = role;
}

/* ---- G11: A sole voter starts a new term whenever it becomes leader ---- */

static unsigned count_voters(const struct raft *r)
{
    unsigned count = 0;

    for (unsigned i = 0; i < r->configuration.n; i++)
        count += r->configuration.servers[i].role == RAFT_VOTER;
    return count;
}

/* The core makes the only voter a leader without an election. Nothing was written or sent yet under
 * the term that is over, so it is not too late for one. */
int raft_election_of_only_voter(struct raft_guard *g)
{
    struct raft *r = g->raft;

    if (count_voters(r) != 1)
        return 0;
    int rv = g->io.set_term(&g->io, r->current_term + 1);
    if (rv == 0)
        rv = g->io.set_vote(&g->io, r->id);
    if (rv != 0)
        return rv;
    r->current_term++;
    r->voted_for = r->id;
    return 0;
}

/* ---- G12: Slow votes extend the election timeout ---- */

static void vote_took(struct raft_guard *g, raft_time ms)
{
    struct raft *r = g->raft;

    for (; r->election_timeout < 2 * ms && g->patience < PATIENCE_MAX; g->patience++)
        r->election_timeout *= 2;
    g->patient_commit = r->commit_index;
}

/* At the first tick after it. The time for an election begins when the vote is stored. */
void raft_election_see_own_vote(struct raft_guard *g)
{
    const raft_time now = g->inner->time(g->inner);

    if (g->has_voted && now - g->voted_ms > 2 * (raft_time)g->raft->heartbeat_timeout) {
        vote_took(g, now - g->voted_ms);
        g->raft->election_timer_start = now;
    }
    g->has_voted = false;
}

void raft_election_see_vote(struct raft_guard *g, const struct raft_request_vote_result *v)
{
    if (!v->vote_granted || v->pre_vote == raft_tribool_true ||
        raft_state(g->raft) != RAFT_CANDIDATE)
        return;
    vote_took(g, v->term < g->raft->current_term ? g->raft->election_timeout
                                                 : g->inner->time(g->inner) - g->voted_ms);
}

void raft_election_end_patience(struct raft_guard *g)
{
    struct raft *r = g->raft;

    r->election_timeout >>= g->patience;
    g->patience = 0;
    if (raft_state(r) == RAFT_FOLLOWER)
        r->follower_state.randomized_election_timeout = (unsigned)g->inner->random(
            g->inner, (int)r->election_timeout, 2 * (int)r->election_timeout);
}

/* ---- G13: One vote per term, and a leadership transfer ends when the leader steps down ---- */

/* The core would wait until it hears from its heir, and refuse every proposal if it is elected again. */
void raft_election_end_hand_over(struct raft *r)
{
    struct raft_transfer *offer = r->transfer;

    if (offer == NULL || raft_state(r) == RAFT_LEADER)
        return;
    r->transfer = NULL;
    if (offer->cb != NULL)
        offer->cb(offer);
}

/* While it hands over, the core grants its heir a vote that it has given to somebody else. */
bool raft_election_would_vote_twice(const struct raft *r, const struct raft_request_vote *v)
{
    return !v->pre_vote && v->term == r->current_term && r->voted_for != 0 &&
           r->voted_for != v->candidate_id;
}

/* ---- G14: A candidate repeats the pre-vote after a failed election ---- */

/* Before a tick, in which the core would begin the next term without asking anybody. */
void raft_election_ask_before_next_term(struct raft_guard *g)
{
    struct raft *r = g->raft;

    if (raft_state(r) != RAFT_CANDIDATE || g->inner->time(g->inner) - r->election_timer_start <
                                               r->candidate_state.randomized_election_timeout)
        return;
    r->candidate_state.in_pre_vote = r->pre_vote;
    r->candidate_state.disrupt_leader = false;
}
