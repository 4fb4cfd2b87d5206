#include "node/node.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/audit.h"
#include "base/log.h"
#include "base/text.h"
#include "gw/certificate.h"
#include "host/audit_spool.h"
#include "io/wait.h"
#include "node/disks/coding.h"
#include "host/io_flusher.h"
#include "host/service.h"
#include "host/setup.h"
#include "io/allocator.h"
#include "io/log_backlog.h"
#include "io/log_stderr.h"
#include "net/tls.h"
#include "node/config/contacts.h"
#include "node/internal.h"
#include "node/security/token_records.h"
#include "node/monitor/watchdog.h"

enum {
    NODE_PEERS_S = 5, /* how often it is looked who is there */
    NODE_STOP_GATEWAY_MS = 2500,
    NODE_STOP_VOLUMES_MS = 1000,
    NODE_STOP_OSD_MS = 2500,
    NODE_STOP_LAST_WORDS_MS = 300,
};

/* ---- Before anything runs ---- */

/* Clients must not take the descriptors that disks, Raft and other nodes need. */
static void node_share_descriptors(struct node *n)
{
    enum { RESERVE = 2048, ENOUGH = 4096 };
    const long protocols = n->conf.nvme_off ? 3 : 4;
    const long limit = sysconf(_SC_OPEN_MAX);
    const long share = (limit - (limit / 2 < RESERVE ? limit / 2 : RESERVE)) / protocols;

    n->connections_most = limit > 0 && share < UINT32_MAX ? (uint32_t)share : UINT32_MAX;
    if (n->connections_most < ENOUGH)
        log_warn(
            "node",
            "only %ld files may be open (ulimit -n): NBD, NFS and S3 take %ld connections each",
            limit, share);
}

/*
 * A node that has run, or has founded the cluster, has a term and a vote. Without them, it would
 * start as one that never promised anything, and vote a second time under the same number.
 */
static int node_check_log(const struct node *n, struct problem *p)
{
    char term[NODEDIR_PATH_MAX], ports[NODEDIR_PATH_MAX];
    struct stat st;

    if (n->history.is_adopting || !nodedir_path(n->conf.dir, "raft/term", term, sizeof(term)) ||
        !nodedir_path(n->conf.dir, "ports", ports, sizeof(ports)) || stat(term, &st) == 0 ||
        errno != ENOENT || (!n->identity.founder && stat(ports, &st) < 0))
        return 0;
    problem_set(p, PROBLEM_FAILED, "log_missing", "the cluster state in %.200s/raft is missing",
                n->conf.dir);
    problem_why(p, "this node has voted in elections, and no longer knows for whom");
    problem_action(p, "if it was moved, put it back; never use an older copy. Otherwise join again "
                      "with another --dir and another name: skerry join");
    return -1;
}

/* Creates the folder of the default admin socket. The folder of a socket that was named must
 * exist. */
static void node_make_admin_dir(const char *admin)
{
    char dir[512];
    struct problem ignored;
    char fallback[512];
    if (target_admin_default(fallback, sizeof(fallback), &ignored) < 0 ||
        strcmp(fallback, admin) != 0)
        return;
    str_copy(dir, sizeof(dir), admin);
    *strrchr(dir, '/') = '\0';
    mkdir(dir, 0755);
}

/* Does the directory of another node have the socket in it? */
static bool is_in_other_node(const struct node_conf *conf)
{
    char dir[sizeof(conf->admin) + 16], own[NODEDIR_PATH_MAX];
    struct stat theirs, ours;

    str_copy(dir, sizeof(dir), conf->admin);
    char *name = strrchr(dir, '/');
    if (name == NULL || !nodedir_path(conf->dir, "identity", own, sizeof(own)))
        return false;
    str_copy(name + 1, sizeof(dir) - (size_t)(name + 1 - dir), "identity");
    return stat(dir, &theirs) == 0 && stat(own, &ours) == 0 &&
           (theirs.st_ino != ours.st_ino || theirs.st_dev != ours.st_dev);
}

static int node_default_admin(struct node_conf *conf, struct problem *p)
{
    return conf->admin[0] != '\0' ? 0 : target_admin_default(conf->admin, sizeof(conf->admin), p);
}

/* Whoever has exported SKERRY_ADMIN to ask a node may start another one there. That must not take the place of a
 * node that is down at the moment: a socket that is left over is another's if this node had one elsewhere. */
static int node_check_admin(const struct node_conf *conf, struct problem *p)
{
    char before[sizeof(conf->admin)];
    struct stat there, own;

    if (!conf->admin_of_env)
        return 0;
    bool is_taken = nodedir_admin_path(conf->dir, before, sizeof(before)) == 0 &&
                    stat(conf->admin, &there) == 0 &&
                    (stat(before, &own) < 0 || own.st_ino != there.st_ino);
    if (!is_taken && !is_in_other_node(conf))
        return 0;
    problem_set(p, PROBLEM_FAILED, "socket_in_use", "cannot listen on the admin socket %.200s",
                conf->admin);
    problem_why(p, "the environment variable SKERRY_ADMIN names it, and it is another node's");
    problem_action(p, "unset SKERRY_ADMIN, or name a socket for this node with --admin PATH");
    return -1;
}

static int node_identify(struct node *n, struct problem *p)
{
    struct net_identity *id = &n->net_identity;

    memcpy(id->cluster, n->identity.cluster, sizeof(id->cluster));
    memcpy(id->secret, n->identity.secret, sizeof(id->secret));
    id->node = n->identity.node;
    id->advertise = n->conf.advertise;
    id->removed = &n->removed;
    node_rdma_open(n);
    return node_encrypt_open(n, p) < 0 ? -1 : node_certificate_open(n, p);
}

static int node_prepare(struct node *n, const struct node_options *c, struct problem *p)
{
    if (node_conf_read(c, &n->conf, p) < 0 || node_default_admin(&n->conf, p) < 0 ||
        node_removal_check(n->conf.dir, p) < 0 ||
        nodedir_read_identity(n->conf.dir, &n->identity, p) < 0 ||
        nodedir_require_node(n->conf.dir, &n->identity, p) < 0 ||
        nodedir_lock(n->conf.dir, p) < 0 || node_check_admin(&n->conf, p) < 0 ||
        node_conf_complete(&n->conf, &n->identity, p) < 0)
        return -1;

    log_set(log_stderr(), n->conf.log_level, n->conf.name);
    audit_set_sink(log_stderr_unkept());
    /* Nothing before this search may write to the directory or the disks. */
    if (node_older_search(n, p) < 0 || node_check_space(n->conf.dir, p) < 0 ||
        node_history_open(n, p) < 0 || node_check_log(n, p) < 0)
        return -1;
    node_make_admin_dir(n->conf.admin);
    n->is_io_flusher = io_flusher_enable();
    if (n->conf.mistake[0] != '\0')
        log_warn("node", "%s", n->conf.mistake);
    if (n->conf.warning[0] != '\0')
        log_warn("node", "%s", n->conf.warning);
    if (n->conf.tls == CONF_TLS_OFF)
        setup_warn_open("the node", &n->conf.listen);
    if (!n->conf.nbd_off && n->conf.nbd_tls != NBD_TLS_REQUIRED)
        setup_warn_open("NBD", &n->conf.nbd);
    if (!n->conf.nvme_off)
        setup_warn_open("NVMe/TCP", &n->conf.nvme);
    if (!n->conf.nfs_off)
        setup_warn_open("NFS", &n->conf.nfs);
    if (!n->conf.s3_off && !n->conf.s3_tls)
        setup_warn_open("S3", &n->conf.s3);
    if (!n->conf.http_off && !n->conf.http_tls)
        setup_warn_open("HTTP", &n->conf.http);
    if (node_identify(n, p) < 0 || nodedir_count_start(n->conf.dir, &n->incarnation, p) < 0)
        return -1;
    nodedir_read_peers(n->conf.dir, &n->peers);
    node_console_init(n);
    node_listen_init(n);
    list_init(&n->surveys);
    list_init(&n->says_all);
    list_init(&n->fences);
    list_init(&n->snapshots);
    list_init(&n->usages);
    list_init(&n->blanks);
    list_init(&n->jobs);
    pthread_mutex_init(&n->osds_lock, NULL);
    return 0;
}

/* ---- What others read ---- */

static json_t *node_port_json(bool off, const struct loop_addr *addr)
{
    char text[LOOP_ADDR_STR];
    loop_addr_format(addr, text, sizeof(text));
    return off ? json_null() : json_string(text);
}

static int node_write_ports(struct node *n, struct problem *p)
{
    char listen[LOOP_ADDR_STR], advertise[LOOP_ADDR_STR];
    loop_addr_format(&n->conf.listen, listen, sizeof(listen));
    loop_addr_format(&n->conf.advertise, advertise, sizeof(advertise));
    json_t *ports = json_pack("{s:s, s:s, s:s}", "listen", listen, "advertise", advertise, "admin",
                              n->conf.admin);
    if (ports == NULL)
        return problem_set(p, PROBLEM_USAGE, "usage", "the admin socket's path is not valid UTF-8");
    json_object_set_new(ports, "nbd", node_port_json(n->conf.nbd_off, &n->conf.nbd));
    json_object_set_new(ports, "nvme", node_port_json(n->conf.nvme_off, &n->conf.nvme));
    json_object_set_new(ports, "nfs", node_port_json(n->conf.nfs_off, &n->conf.nfs));
    json_object_set_new(ports, "s3", node_port_json(n->conf.s3_off, &n->conf.s3));
    json_object_set_new(ports, "http", node_port_json(n->conf.http_off, &n->conf.http));
    if (n->conf.tls == CONF_TLS_ALWAYS) /* for tools of this host */
        json_object_set_new(ports, "tls_always", json_true());
    json_object_set_new(ports, NODE_PORTS_VERSION, json_integer(NET_VERSION));
    json_t *from_file = json_array();
    for (size_t i = 0; i < CONF_PORTS; i++) {
        if (n->conf.from_file[i])
            json_array_append_new(from_file, json_string(conf_port_names[i]));
    }
    json_object_set_new(ports, "from_file", from_file);
    char *text = json_dumps(ports, JSON_INDENT(2));
    json_decref(ports);
    int result = nodedir_write_file(n->conf.dir, "ports", text, p);
    free(text);
    return result;
}

/* Before it listens anywhere: the next start knows by this file that ports may be left. */
static int node_write_pid(const struct node *n, struct problem *p)
{
    char pid[24];

    snprintf(pid, sizeof(pid), "%d\n", (int)getpid());
    return nodedir_write_file(n->conf.dir, "pid", pid, p);
}

/* ---- Signals ---- */

static void node_signals(sigset_t *set)
{
    sigemptyset(set);
    sigaddset(set, SIGTERM);
    sigaddset(set, SIGINT);
    sigaddset(set, SIGHUP);
}

static void node_end_now(int sig)
{
    (void)sig;
    _exit(130);
}

/* From here on, a second signal ends the process at once. */
static void node_arm_end(const sigset_t *set)
{
    struct sigaction act = {.sa_handler = node_end_now};
    sigaction(SIGTERM, &act, NULL);
    sigaction(SIGINT, &act, NULL);
    signal(SIGHUP, SIG_IGN);
    sigprocmask(SIG_UNBLOCK, set, NULL);
}

static void node_wait_signal(struct node *n, const struct node_options *c, const sigset_t *set)
{
    struct node_contact contacts[NODE_CONTACTS_MAX] = {0};
    int sig;
    do {
        const bool has_targets = node_trials_step(n);
        const bool has_jobs = node_jobs_step(n) || has_targets;
        const bool seeks = node_contacts_refresh(n, c, contacts);
        const struct timespec period = {.tv_sec =
                                            node_rotate(n) || has_jobs || seeks ? 1 : NODE_PEERS_S};
        node_remember_peers(n);
        node_demand_tls(n);
        node_host_keys_reload(n);
        node_measure_dir(n);
        node_check_kernel_clients(n);
        node_store_token_records(n);
        audit_spool_drain(n->conf.dir);
        audit_tick();
        allocator_trim_if_requested();
        sig = sigtimedwait(set, NULL, &period);
    } while (sig != SIGTERM && sig != SIGINT && !node_history_step(n) && !cluster_stop_accept(n));
    node_jobs_close(n);
    node_trials_close(n);
    node_contacts_stop(contacts);
}

/* ---- Start and stop ---- */

static int node_start_threads(struct node *n, struct problem *p)
{
    int result = node_thread_start(&n->control, n->conf.io, 1024, 0, "control");
    if (result == 0)
        result = node_gateways_start_threads(n);
    if (result == 0)
        result = node_volumes_start_threads(n);
    return result < 0 ? setup_no_loop(n->conf.io, result, p) : 0;
}

static int refuse_on_control(void *arg)
{
    struct node *n = arg;
    if (n->health != NULL)
        node_health_stop(n->health);
    if (n->admin != NULL)
        admin_refuse(n->admin, n->cluster_stop.is_accepted);
    if (n->metrics != NULL)
        metrics_refuse(n->metrics);
    node_console_stop(n);
    return 0;
}

static int refuse_rest_on_control(void *arg)
{
    struct node *n = arg;
    admin_refuse(n->admin, false);
    return 0;
}

static int worker_idle_on_control(void *arg)
{
    struct node *n = arg;
    return list_empty(&n->jobs);
}

/* Nothing that only plain threads or libmicrohttpd hold is left on the control loop. */
static int idle_on_control(void *arg)
{
    struct node *n = arg;
    return (n->admin == NULL || admin_idle(n->admin)) && n->console.http == NULL &&
           (n->metrics == NULL || metrics_idle(n->metrics)) && list_empty(&n->jobs);
}

/* Only a leader has a lead to hand over. */
static int step_down_on_control(void *arg)
{
    struct node *n = arg;
    struct raft_core_status raft;
    meta_group(n->meta, &raft);
    if (raft.leader == n->identity.node)
        meta_step_down(n->meta);
    return 0;
}

static int has_handed_over_on_control(void *arg)
{
    struct node *n = arg;
    struct raft_core_status raft;
    meta_group(n->meta, &raft);
    /* It names no leader while it hands over. */
    return raft.state != RAFT_CORE_LEADER || !meta_hands_over(n->meta);
}

static int close_listener_on_control(void *arg)
{
    struct node *n = arg;
    net_acceptor_close_listener(n->acceptor);
    return 0;
}

static void node_await(struct node *n, int (*condition_on_control)(void *node))
{
    while (!node_thread_call(&n->control, condition_on_control, n))
        sleep_ms(10);
}

static void node_stop_serving(struct node *n)
{
    const bool is_cluster_stop = n->cluster_stop.is_accepted;
    log_info("node", "stopping");
    /* This starts systemd's stop timeout, after which it would kill the node, and restart it as failed. */
    if (!n->history.wants_restart && !is_cluster_stop)
        service_notify("STOPPING=1");
    node_thread_call(&n->control, refuse_on_control, n);
    node_await(n, is_cluster_stop ? worker_idle_on_control : idle_on_control);
    node_finder_stop(n);
    node_gateway_stop(n, NODE_STOP_GATEWAY_MS);
    cluster_stop_reach(n, STOP_GATEWAYS_DONE);
    node_volumes_stop(n, NODE_STOP_VOLUMES_MS);
    cluster_stop_reach(n, STOP_VOLUMES_DONE);
    node_osds_stop(n, NODE_STOP_OSD_MS);
    if (n->meta != NULL) {
        node_thread_call(&n->control, step_down_on_control, n);
        node_await(n, has_handed_over_on_control);
        sleep_ms(NODE_STOP_LAST_WORDS_MS); /* they are on their way */
    }
    if (is_cluster_stop) {
        cluster_stop_report(n);
        node_thread_call(&n->control, refuse_rest_on_control, n);
        node_await(n, idle_on_control);
    }
    if (n->acceptor != NULL)
        node_thread_call(&n->control, close_listener_on_control, n);
}

static void node_free(struct node *n)
{
    disk_loops_halt(n);
    node_gateways_end_threads(n);
    node_volumes_end_threads(n);
    node_thread_stop(&n->control);
    node_state_copy_free(n);
    node_osds_free(n);
    surveys_release(&n->surveys);
    node_says_free(n);
    node_volumes_free(n); /* first: their workers may still read what the gateways have lent */
    node_gateway_free(n);
    node_control_free(n);
    node_gateways_destroy_threads(n);
    node_volumes_destroy_threads(n);
    node_thread_destroy(&n->control);
}

static int node_run(struct node *n, const struct node_options *c, const sigset_t *set,
                    struct problem *p)
{
    if (node_start_threads(n, p) < 0)
        return -1;
    node_await_leftovers(n);
    if (node_write_pid(n, p) < 0 || node_control_start(n, p) < 0 || node_gateway_start(n, p) < 0 ||
        node_volumes_start(n, p) < 0 || node_osds_start_all(n, p) < 0 ||
        node_finder_start(n, p) < 0 || node_metrics_start(n, p) < 0 || node_admin_start(n, p) < 0 ||
        node_write_ports(n, p) < 0)
        return -1;
    watchdog_watch(n);
    node_settings_start(n);
    node_control_meet(n);
    log_info("node", "ready node=%u incarnation=%u", n->identity.node, n->incarnation);
    service_notify("READY=1");
    node_wait_signal(n, c, set);
    return node_older_result(n, p);
}

int node_main(const struct node_options *c, struct problem *p)
{
    static struct node node;
    struct node *n = &node;
    char pid[NODEDIR_PATH_MAX];
    sigset_t set;

    const char *file = c->check;
    if (file != NULL && (node_conf_check(file, c->is_json ? NULL : stdout, &n->conf, p) < 0 ||
                         node_encrypt_check(&n->conf, p) < 0))
        return -1;
    if (file != NULL)
        return printf("%s is right.\n", file) < 0 ? -1 : 0;
    signal(SIGPIPE, SIG_IGN);
    allocator_configure();
    if (coding_check(p) < 0 || node_prepare(n, c, p) < 0)
        return -1;
    node_share_descriptors(n);
    node_signals(&set);
    sigprocmask(SIG_BLOCK, &set, NULL); /* before the threads, which inherit it */
    signal(SIGINT, SIG_DFL); /* behind a shell's `&` it is ignored: then it would never be seen */
    signal(SIGTERM, SIG_DFL);

    if (log_backlog_start() < 0)
        log_warn("node", "cannot start the log's thread: a slow journal will delay this node");
    if (watchdog_start(p) < 0)
        return -1;
    int result = node_run(n, c, &set, p);
    watchdog_expect_exit(result < 0 ? problem_exit_code(p->kind) : 0,
                         n->cluster_stop.is_accepted ? CLUSTER_STOP_EXTRA_S : 0);
    /* After `cluster stop`, a host that shuts down meanwhile sends the first signal. */
    if (!n->cluster_stop.is_accepted)
        node_arm_end(&set);
    if (n->control.running)
        node_stop_serving(n);
    node_free(n);
    audit_spool_drain(n->conf.dir);
    audit_flush();
    net_tls_destroy(n->net_identity.tls);
    host_list_free(&n->host_keys.saved);
    node_rdma_close(n);
    certificate_close();
    if (nodedir_path(n->conf.dir, "pid", pid, sizeof(pid)))
        unlink(pid);
    if (result == 0)
        log_info("node", "stopped");
    log_backlog_wait();
    watchdog_stop();
    return n->history.wants_restart ? node_history_restart(p) : result;
}
