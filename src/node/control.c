#include "node/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"
#include "base/text.h"
#include "io/log_backlog.h"
#include "io/wait.h"
#include "meta/host_gate.h"
#include "meta/map/watch.h"
#include "net/shake_trip.h"

/* ---- The control net: on its loop ---- */

static int control_resolve(void *arg, net_endpoint peer, struct loop_addr *out)
{
    struct node *n = arg;
    return n->meta != NULL ? meta_resolve(n->meta, probes_target(peer), out) : -ENOENT;
}

static void control_handle(void *arg, struct rpc_request *req)
{
    struct node *n = arg;
    const int refusal = host_gate_judge_request(n->meta != NULL ? meta_map(n->meta) : NULL, req);
    if (refusal != 0) {
        rpc_reply_status(req, refusal);
        return;
    }
    if (n->meta != NULL &&
        (node_login_handle(n, req) || node_say_handle(n, req) || node_rotate_handle(n, req) ||
         node_key_watch_handle(n, req) || probes_handle(&n->health->probes, req) ||
         ident_service_handle(&n->ident_service, req)))
        return;
    if (n->meta != NULL)
        meta_handle(n->meta, req);
    else
        rpc_reply_status(req, -EAGAIN);
}

static void control_peer_up(void *arg, net_endpoint e, uint32_t incarnation)
{
    struct node *n = arg;
    if (n->meta != NULL)
        meta_peer_up(n->meta, e, incarnation);
}

static void control_peer_lost(void *arg, net_endpoint e, uint32_t incarnation, int why)
{
    struct node *n = arg;
    if (n->meta != NULL)
        meta_peer_lost(n->meta, e, incarnation, why);
}

static struct net *control_route(void *arg, net_endpoint target)
{
    struct node *n = arg;
    if (meta_endpoint_is_control_of(target, n->identity.node))
        return n->control_net;
    if (net_endpoint_kind(target) == NET_OSD)
        return node_osd_route(n, (uint32_t)net_endpoint_id(target));
    if (target == net_endpoint_make(NET_VOLUMES, n->identity.node))
        return n->volumes_route;
    return NULL;
}

bool node_is_up(void *arg, uint32_t node)
{
    struct node *n = arg;
    return node == n->identity.node || meta_node_is_up(n->meta, node);
}

/* Storage of the log failed, or the state differs from the leader's: this node must not say
 * anything any more. */
static void control_fatal(void *arg, const char *what, int error)
{
    const struct node *n = arg;
    struct problem p;

    log_error("node", "%s: this node exits error=%d (%s)", what, -error, strerror(-error));
    if (error == -ESTALE && nodedir_set_outdated(n->conf.dir, &p) < 0)
        log_error("node", "%s: %s", p.message, p.why);
    log_backlog_wait();
    _exit(1);
}

static int control_judge(void *arg, const struct net_claim *claim)
{
    struct node *n = arg;
    return n->meta != NULL ? meta_judge(n->meta, claim) : 0;
}

/* ---- Starting ---- */

static int control_start_meta(struct node *n)
{
    /* Half are for clients, and each that waits for news has one. */
    const uint32_t requests_max = 4 * WATCHERS_MAX;
    struct net_config net = {.loop = n->control.loop,
                             .identity = n->net_identity,
                             .self = net_endpoint_make(NET_CONTROL, n->identity.node),
                             .incarnation = n->incarnation,
                             .requests_max = requests_max,
                             .resolve = control_resolve,
                             .handle = control_handle,
                             .peer_up = control_peer_up,
                             .peer_lost = control_peer_lost,
                             .rival = node_history_on_rival,
                             .judge = control_judge,
                             .arg = n};
    int result = net_create(&net, &n->control_net);
    if (result < 0)
        return result;

    struct meta_config meta = {.loop = n->control.loop,
                               .net = n->control_net,
                               .dir = n->conf.dir,
                               .node = n->identity.node,
                               .node_incarnation = n->incarnation,
                               .node_life = n->net_identity.life,
                               .node_name = n->conf.name,
                               .location = n->conf.location,
                               .advertise = n->conf.advertise,
                               .nvme =
                                   n->conf.nvme_off ? (struct loop_addr){.port = 0} : n->conf.nvme,
                               .nvme_is_pending = node_listen_follows_setting(n, LISTEN_NVME),
                               .heartbeat_ms = n->conf.silence_ms / 5,
                               .down_after_ms = n->conf.silence_ms,
                               .election_ms = n->conf.election_ms,
                               .raft_heartbeat_ms = n->conf.election_ms / 5,
                               .refusals_ignored = n->conf.refusals_ignored,
                               .program = SKERRY_VERSION,
                               .fatal = control_fatal,
                               .removed = node_on_removed,
                               .arg = n};
    memcpy(meta.secret, n->identity.secret, sizeof(meta.secret));
    if (!n->identity.founder)
        memcpy(meta.join_id, n->identity.join_id, sizeof(meta.join_id));
    result = meta_open(&meta, &n->meta);
    if (result < 0)
        return result;
    n->health = node_health_open(n);
    node_key_watch_open(n);
    ident_service_init(&n->ident_service, n->control.loop);
    meta_set_keys(n->meta, &n->rotation.keys);
    node_host_keys_start(n);
    node_removal_start(n);
    node_state_copy_open(n);
    if (n->identity.founder)
        meta_init_cluster(n->meta, n->identity.cluster, n->identity.replicas);
    return 0;
}

static int control_start_on_loop(void *arg)
{
    struct node *n = arg;
    return control_start_meta(n);
}

static int control_listen_on_loop(void *arg)
{
    struct node *n = arg;
    struct loop_addr bound;
    n->net_identity.life = loop_random_u64(n->control.loop); /* before all nets, which copy it */
    struct net_acceptor_config acceptor = {.loop = n->control.loop,
                                           .identity = n->net_identity,
                                           .incarnation = n->incarnation,
                                           .listen = n->conf.listen,
                                           .is_closed = true,
                                           .route = control_route,
                                           .rival = node_history_on_rival,
                                           .older = node_older_on_refused,
                                           .judge = control_judge,
                                           .arg = n};
    return net_acceptor_create(&acceptor, &bound, &n->acceptor);
}

int node_cannot_listen(int error, const char *where, const char *whom, const char *option,
                       struct problem *p)
{
    problem_set(p, PROBLEM_FAILED, error == -EADDRINUSE ? "port_in_use" : "listen_failed",
                "cannot listen on %.200s %s", where, whom);
    problem_why(p, "%s",
                error == -EADDRINUSE      ? "another process already listens there"
                : error == -EADDRNOTAVAIL ? "no network interface of this machine has that address"
                                          : strerror(-error));
    problem_action(p, "%schoose another address with %s ADDR",
                   error == -EADDRINUSE ? "stop that process, or " : "", option);
    return -1;
}

int node_cannot_listen_at(int error, const struct loop_addr *addr, const char *whom,
                          const char *option, struct problem *p)
{
    char where[LOOP_ADDR_STR];
    loop_addr_format(addr, where, sizeof(where));
    return node_cannot_listen(error, where, whom, option, p);
}

static int control_no_log(const struct node *n, int error, struct problem *p)
{
    problem_set(p, PROBLEM_FAILED,
                error == -EBADMSG   ? "log_corrupt"
                : error == -ENOTSUP ? "newer_version"
                                    : "log_failed",
                "the cluster state in %.200s/raft cannot be loaded", n->conf.dir);
    problem_why(p, "%s",
                error == -EBADMSG   ? "it is damaged, and the node cannot repair it"
                : error == -ENOTSUP ? "a newer version of skerry wrote it"
                                    : strerror(-error));
    problem_action(p, error == -ENOTSUP
                          ? "start the node with that version"
                          : "read the log above. If the state is lost, " NODEDIR_REJOIN_ADVICE);
    return -1;
}

int node_control_start(struct node *n, struct problem *p)
{
    int result = node_thread_call(&n->control, control_listen_on_loop, n);
    if (result < 0)
        return node_cannot_listen_at(result, &n->conf.listen, "for the other nodes", "--listen", p);
    result = node_thread_call(&n->control, control_start_on_loop, n);
    return result == 0 ? node_history_commit(n, p) : control_no_log(n, result, p);
}

static int admin_open_on_loop(void *arg)
{
    struct node *n = arg;
    struct admin_config config = {.loop = n->control.loop,
                                  .meta = n->meta,
                                  .dir = n->conf.dir,
                                  .unix_path = n->conf.admin,
                                  .node = n->identity.node,
                                  .node_name = n->conf.name,
                                  .cluster = n->identity.cluster,
                                  .keys = &n->rotation.keys,
                                  .probes = &n->health->probes,
                                  .jobs = &n->health->jobs,
                                  .paths = &n->health->paths,
                                  .disk_add = node_disk_add,
                                  .disk_grow = node_disk_grow,
                                  .disk_rewrap = node_disk_rewrap,
                                  .recovery_key_is_stored = node_recovery_key_is_stored,
                                  .try_keys = node_try_keys,
                                  .disks = node_disks_list,
                                  .image_fence = node_image_fence,
                                  .image_snapshot = node_image_snapshot,
                                  .image_usage = node_image_usage,
                                  .image_blank = node_image_blank,
                                  .volume_ask = node_volume_ask,
                                  .osds = node_osds_query,
                                  .say = node_say,
                                  .node_is_up = node_is_up,
                                  .arg = n};
    int result = admin_open(&config, &n->admin);
    if (result == 0)
        node_listen_tell_admin(n);
    if (result == 0 && n->metrics != NULL && n->conf.http_api)
        metrics_set_api(n->metrics, n->admin);
    return result;
}

int node_admin_start(struct node *n, struct problem *p)
{
    int result = node_thread_call(&n->control, admin_open_on_loop, n);
    if (result == 0)
        return 0;
    problem_set(p, result == -ENAMETOOLONG ? PROBLEM_USAGE : PROBLEM_FAILED,
                result == -EADDRINUSE     ? "socket_in_use"
                : result == -ENAMETOOLONG ? "path_too_long"
                                          : "listen_failed",
                "cannot listen on the admin socket %.200s", n->conf.admin);
    problem_why(p, "%s",
                result == -EADDRINUSE     ? "another node already uses it"
                : result == -ENAMETOOLONG ? "the path of a socket can have at most 107 bytes"
                                          : strerror(-result));
    problem_action(p, "%schoose another path with --admin PATH",
                   n->conf.admin_of_env ? "unset SKERRY_ADMIN, which names it, or " : "");
    return -1;
}

static int meet_on_control(void *arg)
{
    struct node *n = arg;
    for (uint32_t i = 0; i < n->peers.count; i++) /* first: those of the join are older */
        meta_add_contact(n->meta, &n->peers.list[i].addr, n->peers.list[i].node);
    for (uint32_t i = 0; i < n->identity.contacts_count; i++)
        if (n->identity.contacts[i].node != n->identity.node)
            meta_add_contact(n->meta, &n->identity.contacts[i].addr, n->identity.contacts[i].node);
    for (uint32_t i = 0; i < n->gateways_count; i++)
        net_acceptor_add_helper(n->acceptor, n->gateways[i].thread.loop);
    net_acceptor_open(n->acceptor);
    node_health_start(n->health);
    return 0;
}

void node_control_meet(struct node *n)
{
    node_thread_call(&n->control, meet_on_control, n);
}

/* ---- Commands from plain threads ---- */

struct control_command {
    struct node *node;
    struct meta_call call;
    uint32_t ms;
    sem_t done;
};

static void command_on_done(struct meta_call *c)
{
    struct control_command *command = container_of(c, struct control_command, call);
    sem_post(&command->done);
}

static int command_on_loop(void *arg)
{
    struct control_command *c = arg;
    struct meta_access *access = meta_access(c->node->meta);
    c->call.loop = c->node->control.loop;
    c->call.deadline_ns = loop_now(c->call.loop) + c->ms * NS_PER_MS;
    c->call.done = command_on_done;
    access->submit(access, &c->call);
    return 0;
}

void node_command(struct node *n, const struct meta_command *command, uint32_t ms,
                  struct meta_result *result)
{
    struct control_command c = {.node = n, .call = {.command = *command}, .ms = ms};
    sem_init(&c.done, 0, 0);
    node_thread_call(&n->control, command_on_loop, &c);
    while (!node_sem_wait(&c.done, 1000)) /* its deadline ends it */
        ;
    *result = c.call.result;
    sem_destroy(&c.done);
}

struct control_look {
    struct node *node;
    struct meta_result result;
};

static int has_caught_up(void *arg)
{
    const struct control_look *look = arg;
    const struct map *map = meta_map(look->node->meta);

    return map != NULL && map->revision >= look->result.revision;
}

bool node_catch_up(struct node *n)
{
    enum { LOOK_MS = 4000, MAP_MS = 2000, PAUSE_MS = 10 }; /* a stop waits for both */
    struct control_look look = {.node = n};

    node_command(n, &(struct meta_command){.kind = META_LOOK}, LOOK_MS, &look.result);
    if (look.result.code != 0)
        return false;
    const struct poller poller = poller_start(PAUSE_MS, MAP_MS);
    while (!node_thread_call(&n->control, has_caught_up, &look)) {
        if (!poller_wait(&poller))
            return false;
    }
    return true;
}

/* ---- Whom the next start can ask ---- */

struct control_peers {
    struct node *node;
    struct nodedir_peers now;
};

static int peers_on_control(void *arg)
{
    struct control_peers *c = arg;
    struct meta_peer peers[RAFT_SERVERS_MAX];
    c->now.count = meta_peers(c->node->meta, peers);
    for (uint32_t i = 0; i < c->now.count; i++)
        c->now.list[i] = (struct identity_contact){peers[i].node, peers[i].addr};
    return 0;
}

void node_remember_peers(struct node *n)
{
    struct control_peers c = {.node = n};
    struct problem p;
    static_assert((int)RAFT_SERVERS_MAX <= (int)IDENTITY_CONTACTS_MAX, "the group fits");
    node_thread_call(&n->control, peers_on_control, &c);
    if (c.now.count == 0 || nodedir_peers_are_same(&c.now, &n->peers))
        return;
    n->peers = c.now;
    if (nodedir_write_peers(n->conf.dir, &c.now, &p) < 0)
        log_warn("node", "%s: %s", p.message, p.why);
}

/* ---- The end ---- */

void node_control_free(struct node *n)
{
    if (n->metrics != NULL)
        metrics_close(n->metrics);
    if (n->admin != NULL)
        admin_close(n->admin);
    if (n->meta != NULL)
        node_key_watch_close(n);
    ident_service_deinit(&n->ident_service);
    if (n->meta != NULL)
        meta_close(n->meta);
    if (n->acceptor != NULL)
        net_acceptor_destroy(n->acceptor);
    if (n->control_net != NULL)
        net_destroy(n->control_net);
    if (n->health != NULL)
        node_health_close(n->health);
    master_keyring_free(&n->disk_keys.keyring);
}
