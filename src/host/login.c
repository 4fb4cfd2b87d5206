#include "host/login.h"

#include <errno.h>
#include <stdlib.h>

#include "base/pool.h"
#include "host/cluster.h"
#include "host/setup.h"
#include "meta/host_gate.h"

/* One more contact is asked at each tick, so a silent node costs a tick and not a timeout. */
enum { LOGIN_MS = 10000, LOGIN_TICK_MS = 100, LOGIN_GRACE_MS = 2000 };

struct attempt {
    struct search *search;
    struct rpc_call call;
    void *data; /* for the reply */
    bool is_pending;
};

struct search {
    struct loop *loop;
    struct net *net;
    struct task task;
    struct loop_timer tick;
    struct nodedir_contacts contacts;
    struct attempt attempts[NODEDIR_CONTACTS_MAX];
    uint32_t turn;
    uint64_t begun_ns;
    struct login_reply reply;
    bool is_found;
    bool is_off, has_no_leader, is_refused, is_removed,
        has_other_version; /* as some node has said */
};

static int on_resolve(void *arg, net_endpoint peer, struct loop_addr *out)
{
    const struct search *s = arg;

    for (uint32_t n = 0; n < s->contacts.count; n++) {
        if (peer == meta_contact_endpoint(n)) {
            *out = s->contacts.list[n].addr;
            return 0;
        }
    }
    return -ENOENT;
}

static void on_request(void *arg, struct rpc_request *req)
{
    (void)arg;
    rpc_reply_status(req, -EINVAL);
}

static void on_peer_lost(void *arg, net_endpoint peer, uint32_t incarnation, int why)
{
    struct search *s = arg;

    (void)peer, (void)incarnation;
    s->has_other_version |= why == -EPROTONOSUPPORT;
    s->is_removed |= why == -ENOENT;
    s->is_refused |= why == -EACCES || why == -ENOENT;
}

/* A URL on loopback is only of use if that node is on this machine. */
static void take_reply(struct search *s, const struct attempt *a)
{
    s->is_found = login_reply_get((struct slice){a->data, a->call.reply_data_len}, &s->reply) &&
                  (s->reply.login.pin[0] != '\0' ||
                   loop_addr_is_loopback(&s->contacts.list[a - s->attempts].addr));
    if (!s->is_found)
        host_list_free(&s->reply.nodes);
}

static void on_answer(struct rpc_call *call)
{
    struct attempt *a = container_of(call, struct attempt, call);
    struct search *s = a->search;

    a->is_pending = false;
    if (call->status == 0 && !s->is_found)
        take_reply(s, a);
    s->is_off |= call->status == -ENOTSUP;
    s->has_no_leader |= call->status == -EAGAIN;
    loop_wake(s->loop, &s->task);
}

static void on_tick(struct loop_timer *timer)
{
    struct search *s = container_of(timer, struct search, tick);

    loop_wake(s->loop, &s->task);
}

static void ask(struct search *s, uint32_t contact)
{
    struct attempt *a = &s->attempts[contact];

    if (a->is_pending)
        return;
    if (a->data == NULL)
        a->data = mem_zalloc(NET_DATA_MAX);
    a->search = s;
    a->is_pending = true;
    a->call = (struct rpc_call){.to = meta_contact_endpoint(contact),
                                .kind = META_RPC_LOGIN,
                                .deadline_ns = s->begun_ns + LOGIN_MS * NS_PER_MS,
                                .data_buf = a->data,
                                .data_buf_size = NET_DATA_MAX,
                                .done = on_answer};
    rpc_call_start(s->net, &a->call);
}

static void search_step(struct task *task)
{
    struct search *s = container_of(task, struct search, task);
    const uint64_t now = loop_now(s->loop);
    const bool is_hopeless = (s->is_off || s->is_refused) && !s->has_no_leader;
    const uint64_t patience_ms = is_hopeless ? LOGIN_GRACE_MS : LOGIN_MS;

    if (s->is_found || s->contacts.count == 0 || now >= s->begun_ns + patience_ms * NS_PER_MS) {
        loop_stop(s->loop);
    } else if (!loop_timer_is_running(&s->tick)) {
        ask(s, s->turn++ % s->contacts.count);
        loop_timer_start(s->loop, &s->tick, now + LOGIN_TICK_MS * NS_PER_MS);
    }
}

static int say_why_not(const struct search *s, const struct cluster_way *way, struct problem *p)
{
    if (s->has_no_leader) {
        problem_set(p, PROBLEM_UNREACHABLE, "no_quorum", "the cluster has no leader at the moment");
        problem_action(p, "check skerry status on a node");
    } else if (s->is_off) {
        problem_set(p, PROBLEM_UNREACHABLE, "api_off", "no node serves the admin API to this host");
        problem_action(p, "turn it on by running `skerry console on` on a node");
    } else if (s->is_refused) {
        problem_set(p, PROBLEM_NOT_PERMITTED, "not_allowed", "the cluster refuses this host's key");
        if (s->is_removed) {
            problem_why(p, "%.128s was removed from the cluster", way->id.name);
            cluster_advise_rejoin(way->dir, &way->id, p);
        } else {
            problem_action(p, "check skerry host list on a node; a removed host has to join again");
        }
    } else if (s->has_other_version) {
        problem_other_version(p);
    } else {
        cluster_fail_unreachable(way, p);
    }
    return -1;
}

static int search_run(struct search *s, struct cluster_way *way, const char *dir, struct problem *p)
{
    struct net_config net;

    if (cluster_prepare(way, s->loop, dir, &net, &s->contacts, p) < 0)
        return -1;
    net.resolve = on_resolve;
    net.handle = on_request;
    net.peer_lost = on_peer_lost;
    net.arg = s;
    net.requests_max = 16;
    net.data_buffers = 8;
    const int error = net_create(&net, &s->net);
    if (error != 0)
        return problem_set(p, PROBLEM_FAILED, "no_net", "cannot open the network: %s",
                           strerror(-error));
    s->begun_ns = loop_now(s->loop);
    s->turn = (uint16_t)loop_random_u64(s->loop); /* spreads many hosts over the nodes */
    task_init(&s->task, search_step);
    loop_timer_init(&s->tick, on_tick);
    loop_wake(s->loop, &s->task);
    loop_run(s->loop);
    return s->is_found ? 0 : say_why_not(s, way, p);
}

int login_fetch(const char *dir, struct login *out, struct problem *p)
{
    struct cluster_way way;
    struct search s = {0};
    int result = loop_create(&s.loop, LOOP_AUTO, 64);

    if (result != 0)
        return setup_no_loop(LOOP_AUTO, result, p);
    result = search_run(&s, &way, dir, p);
    if (s.is_found) {
        *out = s.reply.login;
        cluster_learn_nodes(&way, &s.reply.nodes, &s.reply.contacts);
    }
    loop_halt(s.loop);
    if (s.net != NULL)
        net_destroy(s.net);
    cluster_close(&way);
    loop_destroy(s.loop);
    for (uint32_t i = 0; i < s.contacts.count; i++)
        free(s.attempts[i].data);
    return result;
}
