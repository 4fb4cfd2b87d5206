#include "node/cluster_stop.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "admin/api/cluster/shutdown.h"
#include "admin/health/probes.h"
#include "base/log.h"
#include "base/pool.h"
#include "io/wait.h"
#include "node/internal.h"

enum {
    COMMAND_MS = 5000, /* allows for an election */
    WAITS_MS = 12000,  /* for both phases together */
    EXITS_MS = 12000,
    RESTART_MS = 4000, /* systemd has restarted a crashed node by then (RestartSec=) */
    PROBE_MS = 1500,   /* longer than the net's back-off */
    POLL_MS = 20,
    PROBE_PAUSE_MS = 100,
};

static_assert(WAITS_MS + COMMAND_MS + EXITS_MS + 2 * PROBE_MS < CLUSTER_STOP_EXTRA_S * 1000,
              "the watchdog must not end a stop that is still waiting");

/* ---- Stopping in step with the other nodes ---- */

void cluster_stop_see_map(struct node *n, const struct map *m)
{
    const enum stop_phase phase = stop_phase_of(m, n->identity.node, n->incarnation);

    if (phase != n->cluster_stop.seen && phase != STOP_NONE && phase <= STOP_ACCEPTED)
        kill(getpid(), SIGHUP);
    n->cluster_stop.seen = phase;
}

static int phase_on_control(void *arg)
{
    const struct node *n = arg;

    return (int)n->cluster_stop.seen;
}

static bool submit_phase(struct node *n, enum stop_phase phase)
{
    const struct meta_command command = {.kind = META_NODE_STOP,
                                         .node_stop = {n->identity.node, n->incarnation, phase}};
    struct meta_result result;

    node_command(n, &command, COMMAND_MS, &result);
    return result.code == 0;
}

/* An acceptance that timed out may be committed later. Then the map shows it. */
bool cluster_stop_accept(struct node *n)
{
    const int phase = node_thread_call(&n->control, phase_on_control, n);

    if (phase == STOP_NONE || (phase == STOP_ORDERED && !submit_phase(n, STOP_ACCEPTED)))
        return false;
    log_info("node", "the whole cluster is stopping: this node exits, and stays stopped");
    n->cluster_stop.is_accepted = true;
    n->cluster_stop.waits_end_ms = monotonic_ms() + WAITS_MS;
    return true;
}

struct barrier {
    struct node *node;
    enum stop_phase phase;
};

/* This node may not hear that its own report was committed, since the others can then exit. And a new
 * leader has not heard from anybody yet, so a connection counts too. */
static bool is_other_node_up(void *arg, uint32_t node)
{
    struct node *n = arg;

    return node != n->identity.node &&
           (node_is_up(n, node) || net_presence(n->control_net, node) == NET_CONNECTED);
}

static int all_reached_on_control(void *arg)
{
    const struct barrier *b = arg;

    return stop_all_reached(meta_map(b->node->meta), b->phase, is_other_node_up, b->node);
}

void cluster_stop_reach(struct node *n, enum stop_phase phase)
{
    struct barrier barrier = {n, phase};

    if (!n->cluster_stop.is_accepted)
        return;
    submit_phase(n, phase);
    while (!node_thread_call(&n->control, all_reached_on_control, &barrier)) {
        if (monotonic_ms() >= n->cluster_stop.waits_end_ms) {
            log_warn("node", "another node is late in stopping: this one goes on");
            return;
        }
        sleep_ms(POLL_MS);
    }
}

/* ---- Checking that the other nodes have exited ---- */

/* One probe of each other node, all at the same time. */
struct round {
    struct node *node;
    sem_t call_ended;
    uint32_t count;
    struct round_call {
        struct round *round;
        struct rpc_call call;
    } * calls;
    struct shutdown_node *results; /* in the same order */
    uint64_t begin_ms;             /* of the first round */
    bool is_final;                 /* no node is on its way out, or may be about to restart */
};

static void round_on_call(struct rpc_call *call)
{
    sem_post(&container_of(call, struct round_call, call)->round->call_ended);
}

static int round_start_on_control(void *arg)
{
    struct round *r = arg;
    struct node *n = r->node;
    const struct map *m = meta_map(n->meta);

    r->count = 0;
    r->calls = mem_realloc(r->calls, (m->nodes_count + 1) * sizeof(*r->calls));
    r->results = mem_realloc(r->results, (m->nodes_count + 1) * sizeof(*r->results));
    net_kick(n->control_net);
    for (const struct map_node *other = m->nodes; other < m->nodes + m->nodes_count; other++) {
        if (other->id == n->identity.node)
            continue;
        struct round_call *c = &r->calls[r->count];
        r->results[r->count++] = (struct shutdown_node){.id = other->id};
        *c = (struct round_call){
            .round = r,
            .call = {.to = net_endpoint_make(NET_CONTROL, other->id),
                     .kind = PROBE_KIND_PADDING,
                     .pg = other->id,
                     .deadline_ns = loop_now(n->control.loop) + PROBE_MS * NS_PER_MS,
                     .done = round_on_call}};
        rpc_call_start(n->control_net, &c->call);
    }
    return 0;
}

static int round_judge_on_control(void *arg)
{
    struct round *r = arg;
    struct node *n = r->node;

    r->is_final = true;
    for (uint32_t i = 0; i < r->count; i++) {
        struct shutdown_node *result = &r->results[i];
        const struct rpc_call *call = &r->calls[i].call;
        const struct map_node *row = map_node(meta_map(n->meta), result->id);
        const enum stop_phase phase = row != NULL ? (enum stop_phase)row->stop_phase : STOP_NONE;
        const struct stop_probe probe = {.is_answered = call->answered,
                                         .is_refused = call->status == -ECONNREFUSED,
                                         .presence = net_presence(n->control_net, result->id),
                                         .may_be_firewall = n->conf.refusals_ignored};

        result->verdict = stop_judge(phase, &probe);
        if ((phase >= STOP_ACCEPTED && !stop_is_confirmed(result->verdict)) ||
            (result->verdict == STOP_VERDICT_DOWN && monotonic_ms() < r->begin_ms + RESTART_MS))
            r->is_final = false;
    }
    return 0;
}

static int is_awaited_on_control(void *arg)
{
    const struct node *n = arg;

    return shutdown_is_awaited(n->admin);
}

static int answer_on_control(void *arg)
{
    const struct round *r = arg;

    shutdown_answer(r->node->admin, r->results, r->count);
    return 0;
}

/* Every round asks all nodes again, since a service manager restarts one that has crashed. */
void cluster_stop_report(struct node *n)
{
    struct round r = {.node = n, .begin_ms = monotonic_ms()};

    if (!node_thread_call(&n->control, is_awaited_on_control, n))
        return;
    sem_init(&r.call_ended, 0, 0);
    do {
        sleep_ms(PROBE_PAUSE_MS);
        node_thread_call(&n->control, round_start_on_control, &r);
        for (uint32_t ended = 0; ended < r.count;)
            ended += node_sem_wait(&r.call_ended, PROBE_MS);
        node_thread_call(&n->control, round_judge_on_control, &r);
    } while (!r.is_final && monotonic_ms() < r.begin_ms + EXITS_MS);
    node_thread_call(&n->control, answer_on_control, &r);
    sem_destroy(&r.call_ended);
    free(r.calls);
    free(r.results);
}
