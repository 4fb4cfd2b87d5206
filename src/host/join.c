/*
 * Asks one contact after the other, again and again, until one gives us a number or time is up; or
 * until those that answer have known no leader for longer than an election takes. Each attempt is
 * one call of kind META_RPC_JOIN; the same join_id makes it harmless to repeat.
 */

#include "host/join.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/text.h"
#include "host/setup.h"
#include "meta/meta_join.h"
#include "net/tls.h"
#include "net/token.h"
#include "net/hosts.h"

enum {
    JOIN_TOTAL_MS = 15000,
    JOIN_ATTEMPT_MS = 4000,
    JOIN_ELECTION_MS = 3000,
    JOIN_PAUSE_MS = 100,
    JOIN_CLASH_MS = 6000,
    JOIN_CLASH_PAUSE_MS = 1000
};

struct join {
    struct identity *id;
    const uint8_t *seed;
    struct loop *loop;
    struct net *net;
    struct task task;
    struct loop_timer pause;
    struct rpc_call call;
    uint64_t end_ns;
    uint64_t no_leader_ns; /* when a contact first said that it knows no leader; 0: none has */
    uint64_t clash_ns;     /* when a contact first said that the address is taken; 0: none has */
    uint32_t contact;      /* whose turn it is */
    uint32_t attempts;
    bool under_way;
    bool lost;    /* the contact cannot be reached: the next one's turn */
    bool refused; /* the secret is wrong */
    bool has_other_version;
    int last_error;
    uint8_t request[META_JOIN_REQUEST_MAX];
    uint8_t answer_buf[META_JOIN_ANSWER_MAX];
    struct meta_join_answer answer;
};

static int join_resolve(void *arg, net_endpoint peer, struct loop_addr *out)
{
    struct join *j = arg;
    for (uint32_t i = 0; i < j->id->contacts_count; i++) {
        if (peer != meta_contact_endpoint(i))
            continue;
        *out = j->id->contacts[i].addr;
        return 0;
    }
    return -ENOENT;
}

static void join_handle(void *arg, struct rpc_request *req)
{
    (void)arg;
    rpc_reply_status(req, -EINVAL);
}

/* -EACCES: the two sides do not share the secret. No other contact will say otherwise. */
static void join_on_peer_lost(void *arg, net_endpoint peer, uint32_t incarnation, int why)
{
    struct join *j = arg;
    (void)peer;
    (void)incarnation;
    j->last_error = why;
    j->refused |= why == -EACCES;
    j->has_other_version |= why == -EPROTONOSUPPORT;
    j->lost |= why != -ETIMEDOUT;
    loop_wake(j->loop, &j->task);
}

static void join_on_done(struct rpc_call *c)
{
    struct join *j = container_of(c, struct join, call);
    j->under_way = false;
    loop_wake(j->loop, &j->task);
}

static void join_on_pause(struct loop_timer *t)
{
    struct join *j = container_of(t, struct join, pause);
    loop_wake(j->loop, &j->task);
}

static void join_ask(struct join *j)
{
    struct rpc_call *c = &j->call;
    uint64_t end = loop_now(j->loop) + JOIN_ATTEMPT_MS * NS_PER_MS;
    struct slice body = c->body;
    memset(c, 0, sizeof(*c));
    c->to = meta_contact_endpoint(j->contact);
    c->kind = META_RPC_JOIN;
    c->body = body;
    c->deadline_ns = end < j->end_ns ? end : j->end_ns;
    c->body_buf = j->answer_buf;
    c->body_buf_size = sizeof(j->answer_buf);
    c->done = join_on_done;
    j->under_way = true;
    j->lost = false;
    rpc_call_start(j->net, c);
}

/* Each contact was asked since, and none knew better. */
static bool join_has_no_leader(const struct join *j)
{
    return j->no_leader_ns != 0 && j->attempts >= j->id->contacts_count &&
           loop_now(j->loop) - j->no_leader_ns >= JOIN_ELECTION_MS * NS_PER_MS;
}

/* A node that has just died counts as running for some seconds, and its successor may already be joining. */
static bool join_awaits_address(struct join *j)
{
    const uint64_t now = loop_now(j->loop);

    if (j->answer.code != -EADDRINUSE)
        return false;
    if (j->clash_ns == 0)
        j->clash_ns = now;
    return now - j->clash_ns < JOIN_CLASH_MS * NS_PER_MS &&
           now + JOIN_ATTEMPT_MS * NS_PER_MS < j->end_ns;
}

static void join_step(struct task *task)
{
    struct join *j = container_of(task, struct join, task);
    struct rpc_call *c = &j->call;
    if (j->under_way) {
        if (j->lost)
            rpc_call_cancel(j->net, c);
        return;
    }
    if (c->done != NULL) { /* an attempt has ended */
        bool understood =
            c->answered && c->status == 0 && meta_join_answer_get(c->reply_body, &j->answer) == 0;
        /* A call that has waited for the next connection says less than the end of the last one. */
        if (c->status != -ECANCELED && (c->status != -ETIMEDOUT || j->last_error == 0))
            j->last_error = c->status;
        j->attempts++;
        if (c->answered && c->status == -EAGAIN && j->no_leader_ns == 0)
            j->no_leader_ns = loop_now(j->loop);
        const bool awaits_address = understood && join_awaits_address(j);
        const uint64_t pause_ms = awaits_address ? JOIN_CLASH_PAUSE_MS : JOIN_PAUSE_MS;
        if ((understood && !awaits_address) || j->refused || join_has_no_leader(j) ||
            loop_now(j->loop) >= j->end_ns) {
            if (!understood)
                j->answer.code = -EAGAIN;
            loop_stop(j->loop);
            return;
        }
        c->done = NULL;
        j->contact = (j->contact + 1) % j->id->contacts_count;
        loop_timer_start(j->loop, &j->pause, loop_now(j->loop) + pause_ms * NS_PER_MS);
        return;
    }
    join_ask(j);
}

static int join_failed(const struct join *j, struct problem *p)
{
    char addr[LOOP_ADDR_STR];
    loop_addr_format(&j->id->contacts[0].addr, addr, sizeof(addr));
    uint64_t token = j->id->token;
    bool is_over = token != 0 && net_token_until(token) < loop_wall_ms(j->loop) / 1000;
    if (j->refused) {
        problem_set(p, PROBLEM_NOT_PERMITTED, "wrong_token", "the cluster at %s refuses this token",
                    addr);
        problem_why(
            p, is_over ? "the token has expired"
               : j->id->grant.len > 0
                   ? "it predates skerry ca rotate, its node was removed or rekeyed, it has "
                     "expired by that node's clock, or it belongs to another cluster"
               : token != 0
                   ? "it has expired by that node's clock, predates skerry ca rotate or skerry "
                     "host enforce, or belongs to another cluster"
                   : "it holds the secret of another cluster, or predates skerry host enforce");
        problem_action(p, "use a token that skerry token create prints on a node of that cluster");
    } else if (j->answer.code == -EACCES) {
        problem_set(p, PROBLEM_NOT_PERMITTED, "token_used", "%.150s", j->answer.message);
        problem_action(p, "get a new one with skerry token create on a node of the cluster");
    } else if (j->answer.code == -EEXIST) {
        problem_set(p, PROBLEM_EXISTS, "name_taken", "%.150s", j->answer.message);
        problem_action(p, "choose another name with --name NAME");
    } else if (j->answer.code == -EADDRINUSE) {
        problem_set(p, PROBLEM_EXISTS, "address_taken", "%.150s", j->answer.message);
        problem_action(p, "give this host an address of its own, or choose another with --listen");
    } else if (j->answer.code == -ENOTSUP) { /* release 0.5 holds it back (meta/migrate.h) */
        problem_before_upgrade(p);
    } else if (j->answer.code != -EAGAIN) {
        problem_set(p, problem_of_errno(j->answer.code), "refused",
                    "the cluster refuses this node: %.150s", j->answer.message);
    } else if (j->no_leader_ns != 0) {
        problem_set(p, PROBLEM_UNREACHABLE, "no_quorum",
                    "the cluster has no leader at the moment, so no node can join");
        problem_why(p, "its nodes answer, but a majority of its voters is not running");
        problem_action(p, "follow the advice of skerry status there, and run this command again");
    } else if (j->has_other_version) {
        problem_other_version(p);
    } else {
        problem_set(p, PROBLEM_UNREACHABLE, "unreachable",
                    "no node of the cluster answered in time (the first is %s)", addr);
        problem_why(p, "%s", j->last_error != 0 ? strerror(-j->last_error) : "there was no answer");
        problem_action(
            p, "start the node there (skerry node), and make sure that this machine can reach it");
    }
    return -1;
}

static int join_take(const struct join *j, struct problem *p)
{
    struct identity *id = j->id;
    const struct meta_join_answer *a = &j->answer;
    if (a->code != 0)
        return join_failed(j, p);
    if (memcmp(a->cluster, id->cluster, sizeof(id->cluster)) != 0)
        return problem_set(p, PROBLEM_NOT_PERMITTED, "wrong_token",
                           "another cluster answers at the address in this token");
    const bool needs_secret = id->token != 0 || id->grant.len > 0;
    if (needs_secret && !a->has_secret)
        return problem_set(p, PROBLEM_FAILED, "no_secret", "the cluster did not send its secret");
    if (needs_secret)
        memcpy(id->secret, a->secret, sizeof(id->secret));
    if (needs_secret)
        memcpy(id->keys, a->keys, sizeof(id->keys));
    id->token = 0;
    id->node = a->node;
    id->contacts_count = 0;
    for (uint32_t i = 0; i < a->contacts_count && i < IDENTITY_CONTACTS_MAX; i++)
        id->contacts[id->contacts_count++] =
            (struct identity_contact){.node = a->contacts[i].node, .addr = a->contacts[i].addr};
    return 0;
}

static int join_create_tls(const struct join *j, struct net_tls **out)
{
    const struct identity *id = j->id;
    struct host_list contacts = {.is_enforced = true};

    if (id->grant.len == 0)
        return id->token != 0 ? net_tls_create_joiner(id->token, id->secret, out)
                              : net_tls_create(id->cluster, id->secret, false, out);
    const int result = net_tls_create_host(j->seed, &id->grant, out);
    if (result < 0)
        return result;
    for (uint32_t i = 0; i < id->contacts_count; i++)
        host_list_add(&contacts, id->contacts[i].node, id->contact_keys[i]);
    net_hosts_set(net_tls_hosts(*out), &contacts);
    host_list_free(&contacts);
    return 0;
}

/* The node that answered may not have seen our own row yet. */
static int join_take_nodes(struct join *j, const uint8_t *own, struct host_list *nodes,
                           struct problem *p)
{
    if (!host_list_parse(j->answer.node_keys, strlen(j->answer.node_keys), nodes))
        return problem_set(p, PROBLEM_FAILED, "newer_version",
                           "the cluster sent keys in a format that this version cannot read");
    if (j->id->node <= NET_NODES_MAX && host_list_find(nodes, own) == 0)
        host_list_add(nodes, j->id->node, own);
    return 0;
}

static int join_run(struct join *j, struct problem *p)
{
    struct net_config net = {
        .loop = j->loop,
        .self = net_endpoint_make(NET_JOINER, j->id->grant.len > 0 ? GRANT_JOINER : j->id->token),
        .resolve = join_resolve,
        .handle = join_handle,
        .peer_lost = join_on_peer_lost,
        .requests_max = 16,
        .data_buffers = 8,
        .arg = j};
    memcpy(net.identity.cluster, j->id->cluster, sizeof(net.identity.cluster));
    memcpy(net.identity.secret, j->id->secret, sizeof(net.identity.secret));
    int result = join_create_tls(j, &net.identity.tls);
    if (result == 0)
        result = net_create(&net, &j->net);
    if (result < 0)
        return problem_set(p, PROBLEM_FAILED, "no_net", "cannot open the network: %s",
                           strerror(-result));

    j->end_ns = loop_now(j->loop) + JOIN_TOTAL_MS * NS_PER_MS;
    task_init(&j->task, join_step);
    loop_timer_init(&j->pause, join_on_pause);
    loop_wake(j->loop, &j->task);
    loop_run(j->loop);
    loop_halt(j->loop);
    j->id->history = net_history(j->net);
    net_destroy(j->net);
    net_tls_destroy(net.identity.tls);
    return join_take(j, p);
}

int join_cluster(struct identity *id, const uint8_t seed[HOST_SEED], struct host_list *nodes,
                 struct problem *p)
{
    struct join j = {.id = id, .seed = seed};
    struct meta_join_request request = {.addr = id->listen, .grant = id->grant};
    host_key_fingerprint(seed, request.key);
    str_copy(request.name, sizeof(request.name), id->name);
    memcpy(request.join_id, id->join_id, sizeof(request.join_id));
    size_t len = meta_join_request_put(j.request, sizeof(j.request), &request);
    check(len > 0 && id->contacts_count > 0);
    j.call.body = (struct slice){.base = j.request, .len = len};

    int result = loop_create(&j.loop, LOOP_AUTO, 64);
    if (result < 0)
        return setup_no_loop(LOOP_AUTO, result, p);
    result = join_run(&j, p);
    loop_destroy(j.loop);
    return result == 0 && id->grant.len > 0 ? join_take_nodes(&j, request.key, nodes, p) : result;
}
