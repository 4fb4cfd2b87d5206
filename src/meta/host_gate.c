#include "meta/host_gate.h"

#include <errno.h>

#include "meta/audit.h"
#include "meta/calls.h"
#include "meta/map/watch.h"
#include "meta/reports.h"

int host_gate_judge_request(const struct map *m, struct rpc_request *req)
{
    if (!host_is_client(req->from_host))
        return 0;
    if (m == NULL || map_host_key(m, req->from_host) == NULL)
        return -EAGAIN; /* our map is old, or its connection is about to be closed */
    if (req->kind == META_RPC_SUBMIT || req->kind == META_RPC_WATCH ||
        req->kind == META_RPC_REPORT || req->kind == META_RPC_LOGIN)
        return 0;
    meta_audit_refusal(m, req, NULL, "out_of_scope");
    return -EACCES;
}

/* A renewal never reaches the log, so it is checked here. */
static bool renews_another(const struct map *m, uint32_t host, const struct meta_command *c)
{
    const struct map_client *client =
        c->kind == META_CLIENT_RENEW ? map_client(m, c->client_renew.client) : NULL;

    return client != NULL && client->host != host;
}

bool host_gate_admit_command(const struct map *m, struct rpc_request *req, uint64_t now_ms,
                             struct meta_command *c, struct meta_result *r)
{
    if (host_rule_of(c->kind) != HOST_RULE_IN_SCOPE || renews_another(m, req->from_host, c)) {
        meta_audit_refusal(m, req, meta_kind_name(c->kind), "out_of_scope");
        meta_refuse(r, -EACCES, REASON_NOT_PERMITTED,
                    "a client host may not do this: run it on a node");
        return false;
    }
    c->time_ms = now_ms; /* a time in the future would expire other people's settings */
    put_u32(c->request_id, req->from_host); /* or it could read, or preempt, their results */
    return true;
}
