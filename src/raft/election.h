/*
 * The rules for votes and leadership transfers of the *guard*, the layer that filters libraft's
 * input and output to correct its defects. They are G7 and G10 to G14 in README.md. Only guard.c
 * calls these functions.
 */

#ifndef RAFT_ELECTION_H
#define RAFT_ELECTION_H

#include "raft/guard.h"

/* Messages that come in. The last one gives the request to the core. */
bool raft_election_would_vote_twice(const struct raft *r, const struct raft_request_vote *v);
void raft_election_see_vote(struct raft_guard *g, const struct raft_request_vote_result *v);
void raft_election_recv_vote(struct raft_guard *g, struct raft_message *m);

/* An answer that goes out. */
void raft_election_tell_term(const struct raft_guard *g, struct raft_request_vote_result *v);

/* Before a tick, in this order. */
void raft_election_see_own_vote(struct raft_guard *g);
void raft_election_ask_before_next_term(struct raft_guard *g);

/* After a step of the core. */
void raft_election_end_hand_over(struct raft *r);
void raft_election_end_patience(struct raft_guard *g);
int raft_election_of_only_voter(
    struct raft_guard *g); /* it has begun to lead; 0, or an error of libraft */

#endif /* RAFT_ELECTION_H */
