#include "net/trust.h"

#include "base/mutant.h"
#include "net/grant.h"
#include "net/hosts.h"

static bool is_enforced(struct net_tls *tls)
{
    return tls != NULL && net_tls_hosts(tls)->is_enforced;
}

uint32_t trust_host_of(const struct stage *stage, struct net_tls *tls)
{
    const struct stage_peer *peer = stage_peer(stage);

    if (peer == NULL || peer->has_grant)
        return 0;
    const uint32_t host = net_hosts_find(net_tls_hosts(tls), peer->key);
    return host_is_client(host) || peer->is_certified || !net_tls_has_ca(tls) ? host : 0;
}

/* Without TLS, the hello has proven it. */
bool trust_knows_secret(const struct shake *s)
{
    const struct stage_peer *peer = stage_peer(&s->stage);

    return peer == NULL || peer->is_certified;
}

/* ---- Servers ---- */

static bool joiner_is_honest(const struct hello *h, uint64_t id)
{
    return h->from == net_endpoint_make(NET_JOINER, id) &&
           net_endpoint_kind(h->target) == NET_CONTROL;
}

/* Over RDMA, it could read the buffers of other clients' requests. Without TLS, it would get shared memory. */
static bool client_host_may_connect(const struct hello *h)
{
    const enum net_kind target = net_endpoint_kind(h->target);

    return net_endpoint_kind(h->from) == NET_CLIENT && h->life == 0 &&
           (target == NET_CONTROL || target == NET_OSD) &&
           (h->features & (HELLO_RDMA | HELLO_PLAIN)) == 0;
}

static bool host_is_honest(const struct hello *h, uint32_t host)
{
    const enum net_kind kind = net_endpoint_kind(h->from);

    if (h->node != host)
        return false;
    if (host_is_client(host))
        return client_host_may_connect(h);
    return kind != NET_JOINER && (kind != NET_CONTROL || net_endpoint_id(h->from) == host);
}

/* The claim is unproven, but only decides how the refusal is worded. */
static enum hello_verdict refuse_stranger(const struct shake *s)
{
    const struct hello *h = &s->hello;
    const struct net_identity *own = &h->config.identity;

    if (net_removed_has(own->removed, h->node) ||
        net_hosts_is_removed_client(net_tls_hosts(own->tls), h->node))
        return HELLO_REMOVED;
    if (s->stage.tls == NULL)
        return HELLO_NEEDS_TLS;
    return net_endpoint_kind(h->from) == NET_JOINER ? HELLO_BAD_SECRET : HELLO_UNKNOWN_KEY;
}

enum hello_verdict trust_judge_client(const struct shake *s)
{
    const struct hello *h = &s->hello;
    const struct stage_peer *peer = stage_peer(&s->stage);
    bool is_honest;

    if (s->host != 0)
        is_honest = host_is_honest(h, s->host);
    else if (peer != NULL && peer->has_grant)
        is_honest = joiner_is_honest(h, GRANT_JOINER);
    else if (is_enforced(h->config.identity.tls) || (s->token == 0 && !trust_knows_secret(s)))
        return refuse_stranger(s);
    else if (s->token != 0)
        is_honest = joiner_is_honest(h, s->token);
    else
        is_honest = net_endpoint_kind(h->from) != NET_JOINER || net_endpoint_id(h->from) == 0;
    return is_honest ? HELLO_OK : HELLO_BAD_ENDPOINT;
}

/* ---- Clients ---- */

bool trust_accepts_server(const struct shake *s)
{
    const struct hello *h = &s->hello;

    if (s->host == 0)
        return !is_enforced(h->config.identity.tls);
    return !host_is_client(s->host) && (h->state != HELLO_WELCOMED || h->node == s->host);
}

/* ---- Channels ---- */

bool trust_may_name(const struct conn *c, net_endpoint caller)
{
    if (net_endpoint_kind(c->remote) == NET_OSD)
        return net_endpoint_kind(caller) == NET_OSD;
    return caller == c->remote || !RULE(own_name_only);
}

/* A new OSD may be ahead of our map. */
bool trust_may_call(const struct net *n, net_endpoint caller, uint32_t node)
{
    const struct net_config *config = &n->config;

    if (net_endpoint_kind(caller) != NET_OSD || config->node_of == NULL)
        return true;
    const uint32_t home = config->node_of(config->arg, caller);
    return home == 0 || home == node || !RULE(own_osds_only);
}

/* An opener has proven its node, but only claims its address. */
bool trust_leads_to(const struct conn *c, const struct net *n, net_endpoint callee)
{
    const struct net_config *config = &n->config;

    return c->is_opener || config->node_of == NULL ||
           config->node_of(config->arg, callee) == c->remote_node || !RULE(proof_of_callee);
}

/* ---- Open connections ---- */

static const char *review_keyless(const struct conn *c, struct net_hosts *hosts)
{
    struct loop_addr addr;

    if (hosts->is_enforced)
        return "the shared secret is no longer accepted";
    if (c->is_opener)
        return c->stage.tls == NULL && hosts->uses_key ? "reconnecting with host keys" : NULL;
    loop_conn_peer(c->stage.conn, &addr);
    net_hosts_note_keyless(hosts, &addr, loop_now(net_loop(c->net)));
    return NULL;
}

const char *trust_review(struct conn *c)
{
    struct net_tls *tls = c->net->config.identity.tls;

    if (net_removed_has(c->net->config.identity.removed, c->remote_node))
        return "its node was removed from the cluster";
    if (tls == NULL || net_endpoint_kind(c->remote) == NET_JOINER) /* each join is judged anew */
        return NULL;
    struct net_hosts *hosts = net_tls_hosts(tls);
    if (c->hosts_generation != hosts->generation) {
        c->hosts_generation = hosts->generation;
        const uint32_t host = trust_host_of(&c->stage, tls);
        if (c->remote_host == 0 && host == c->remote_node) /* it has registered since */
            c->remote_host = host;
        if (host != c->remote_host)
            return "its key was revoked";
    }
    return c->remote_host == 0 ? review_keyless(c, hosts) : NULL;
}
