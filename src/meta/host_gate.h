/*
 * Restricts the requests that a client host, which maps images but runs no node, may send to a
 * node's control endpoint and to Raft. Whatever is not listed is refused.
 *
 * The node that receives a command refuses the kinds that only nodes may submit, and stamps the
 * others with the sending host. Whether their image is in the host's scope is checked when they are
 * applied (apply/apply_scope.c), so no rename can race with that check.
 */

#ifndef META_HOST_GATE_H
#define META_HOST_GATE_H

#include "meta/command.h"
#include "net/rpc.h"

enum {
    META_RPC_LOGIN = 149, /* host/login.h */
    /* So that one host cannot fill the cluster's tables: */
    META_HOST_CLIENTS_MAX = 2048,
    META_HOST_SESSIONS_MAX = 8192,
};

/* For any request to a control endpoint: 0, or the status to answer with. `m` may be NULL. */
int host_gate_judge_request(const struct map *m, struct rpc_request *req);

/* For a command from a client host. False: it is refused, and `r` says why. */
bool host_gate_admit_command(const struct map *m, struct rpc_request *req, uint64_t now_ms,
                             struct meta_command *c, struct meta_result *r);

enum host_rule { HOST_RULE_UNCLASSIFIED, HOST_RULE_NEVER, HOST_RULE_IN_SCOPE };

enum host_rule host_rule_of(enum meta_kind kind); /* apply/apply_scope.c */

#endif /* META_HOST_GATE_H */
