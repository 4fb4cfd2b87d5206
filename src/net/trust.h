/*
 * Authorizes the peer of a connection: compares the credentials that it has proven in TLS with the
 * identity that it claims in its HELLO. A *joiner* is a machine that asks to join the cluster.
 *
 *   the peer has                                   it may claim to be
 *   a node's key, and a certificate of the CA      that node, or a program on it
 *   a client host's key                            a client, of control endpoints and OSDs
 *   a grant (net/grant.h)                          a joiner
 *   only the shared secret                         anybody, until host keys are enforced
 *   only a token from it (net/token.h)             a joiner, until host keys are enforced
 *
 * Client hosts and joiners do not know the CA, and recognize nodes by their keys alone.
 */

#ifndef NET_TRUST_H
#define NET_TRUST_H

#include "net/internal.h"

/* For a server, in HELLO_AWAIT_ROUTE. */
enum hello_verdict trust_judge_client(const struct shake *s);
/* For a client, after the last message. If not, the server's verdict means nothing either. */
bool trust_accepts_server(const struct shake *s);

/* Whose key the peer has proven, or 0. */
uint32_t trust_host_of(const struct stage *stage, struct net_tls *tls);
bool trust_knows_secret(const struct shake *s);

/* May the other side of a link open a channel in this name? An OSD speaks for those of its loop, and anybody else
 * for itself alone. */
bool trust_may_name(const struct conn *c, net_endpoint caller);
/* Is the caller not known to be on another node than the one that it calls from? */
bool trust_may_call(const struct net *n, net_endpoint caller, uint32_t node);
/* May `n` believe a link whose roster has this callee? */
bool trust_leads_to(const struct conn *c, const struct net *n, net_endpoint callee);

/* At each tick. Returns why the connection must end, or NULL. */
const char *trust_review(struct conn *c);

#endif /* NET_TRUST_H */
