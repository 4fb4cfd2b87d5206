#include "node/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <dirent.h>
#include <unistd.h>

#include "base/log.h"
#include "base/pool.h"
#include "base/text.h"
#include "host/setup.h"
#include "io/allocator.h"
#include "io/cgroup.h"
#include "io/wait.h"

enum {
    OSD_GOES_MS = 1000,          /* a device that is pulled out is gone so soon after an error */
    OSD_MAP_MS = 5,              /* between two looks for a map that is on its way */
    OSD_SEAL_MS = 300,           /* for the last parity of the logs, at a stop */
    OSD_QUIET_S = 600,           /* an OSD that has served for so long begins anew … */
    OSD_FAILURES_MAX = 10,       /* … to count its failures, up to that */
    OSD_LOCKED_FAILURES_MAX = 4, /* so a missing key is looked for every 16 s */
};

/* ---- The net of an OSD: on its loop ---- */

static int osd_net_resolve(void *arg, net_endpoint peer, struct loop_addr *out)
{
    struct node_osd *o = arg;
    return o->osd != NULL ? osd_resolve(o->osd, peer, out) : -ENOENT;
}

static uint32_t osd_net_node_of(void *arg, net_endpoint peer)
{
    struct node_osd *o = arg;
    return o->osd != NULL ? osd_node_of(o->osd, peer) : 0;
}

static void osd_net_handle(void *arg, struct rpc_request *req)
{
    struct node_osd *o = arg;
    if (o->osd != NULL)
        osd_handle(o->osd, req);
    else
        rpc_reply_status(req, -EAGAIN);
}

static void osd_net_peer_lost(void *arg, net_endpoint peer, uint32_t incarnation, int why)
{
    struct node_osd *o = arg;
    if (o->osd != NULL)
        osd_peer_lost(o->osd, peer, incarnation, why);
}

/* ---- What becomes of it ---- */

static void osd_on_cluster_told(struct meta_call *c)
{
    struct node_osd *o = container_of(c, struct node_osd, call_failed);
    if (c->result.code != 0)
        log_warn("node", "cannot report to the cluster that the device of osd.%u failed: %s", o->id,
                 c->result.message);
}

/* A device that lost a write is never trusted again, whatever it says after a restart. One that had
 * no space is, since its file system may get some. */
static void osd_tell_cluster(struct node_osd *o)
{
    struct meta_access *access = meta_access(o->node->meta);
    o->call_failed = (struct meta_call){
        .loop = o->node->control.loop,
        .command = {.kind = META_OSD_FAILED,
                    .osd_failed = {.osd = o->id, .incarnation = o->incarnation}},
        .done = osd_on_cluster_told,
    };
    access->submit(access, &o->call_failed);
}

static void osd_has_come_to(struct node_osd *o, enum node_osd_outcome outcome)
{
    bool first = o->outcome == NODE_OSD_STARTING;
    o->outcome = outcome;
    o->is_locked = outcome == NODE_OSD_FAILED && o->error == -ENOKEY;
    meta_serve_osd(o->node->meta, o->id, o->incarnation, outcome == NODE_OSD_SERVING);
    if (first)
        sem_post(&o->settled);
}

static void osd_serves_on_control(struct loop_msg *msg)
{
    struct node_osd *o = container_of(msg, struct node_osd, msg_serving);
    atomic_store(&o->serving_posted, false);
    o->incarnation = atomic_load(&o->serving_incarnation);
    osd_has_come_to(o, NODE_OSD_SERVING);
}

/* A device that was pulled out fails writes, too. It may come back: what was answered is on it, as
 * after a crash. */
static void osd_on_broken(struct loop_timer *t)
{
    struct node_osd *o = container_of(t, struct node_osd, broken_timer);
    if (o->device.number == 0 || !disk_is_cut_off(&o->device)) {
        osd_tell_cluster(o);
        return;
    }
    log_warn("node", "the device of osd.%u is gone: it is served again when it is back", o->id);
    o->outcome = NODE_OSD_FAILED;
}

static void osd_failed_on_control(struct loop_msg *msg)
{
    struct node_osd *o = container_of(msg, struct node_osd, msg_failed);
    struct loop *l = o->node->control.loop;
    bool broken = o->error == -EIO && o->incarnation != 0;
    if (o->incarnation != 0 && loop_now(l) - o->started_ns >= OSD_QUIET_S * NS_PER_S)
        o->failures = 0;
    if (o->failures < (o->error == -ENOKEY ? OSD_LOCKED_FAILURES_MAX : OSD_FAILURES_MAX))
        o->failures++;
    osd_has_come_to(o, broken ? NODE_OSD_BROKEN : NODE_OSD_FAILED);
    if (broken) /* the kernel fails writes to a device before it takes it away */
        loop_timer_start(l, &o->broken_timer,
                         loop_now(l) + (o->device.number != 0 ? OSD_GOES_MS * NS_PER_MS : 0));
}

static void osd_on_serving(void *arg, uint32_t id, uint32_t incarnation)
{
    struct node_osd *o = arg;
    struct osd_status status;
    char sub[24];
    snprintf(sub, sizeof(sub), "osd.%u", id);
    log_info(sub, "serving path=%s incarnation=%u thread=%s", o->path, incarnation, o->loop->name);
    osd_status(o->osd, &status);
    atomic_store(&o->index_on_hdd, status.store.index_lacks_ssd);
    atomic_store(&o->serving_incarnation, incarnation);
    if (!atomic_exchange(&o->serving_posted, true))
        loop_post(o->node->control.loop, &o->msg_serving);
}

static bool osd_lock_migration(void *arg, bool is_wanted)
{
    struct node_osd *o = arg;
    unsigned holder = is_wanted ? 0 : o->id;

    atomic_compare_exchange_strong(&o->node->migrating_osd, &holder, is_wanted ? o->id : 0);
    return atomic_load(&o->node->migrating_osd) == o->id;
}

static void osd_on_failed(void *arg, uint32_t id, int error, const char *why)
{
    struct node_osd *o = arg;
    struct osd_status status;
    char sub[24];
    snprintf(sub, sizeof(sub), "osd.%u", id);
    if (error == 0 || error == -ENOKEY)
        snprintf(o->why, sizeof(o->why), "%s", why);
    else
        snprintf(o->why, sizeof(o->why), "%s: %s", why, strerror(-error));
    if (error != 0)
        log_error(sub, "%s path=%s", o->why, o->path);
    o->error = error;
    o->can_discard_log = osd_can_discard_log(o->osd);
    osd_lock_migration(o, false);
    osd_status(o->osd, &status);
    o->refused = error == -ESTALE ? status.incarnation : 0;
    net_withdraw(o->net); /* the disk may be in another node now */
    loop_post(o->node->control.loop, &o->msg_failed);
}

/* ---- Whose it is ----
 *
 * Opening a store writes to it. On shared storage another node may serve it by now, and our map may
 * be as old as our last run: so we wait for one that shows all that the cluster has agreed to.
 */

static void osd_proceed_on_loop(struct loop_msg *msg)
{
    struct node_osd *o = container_of(msg, struct node_osd, msg_proceed);

    if (o->is_dispensable)
        osd_allow_log_discard(o->osd);
    if (!o->is_ours)
        osd_proceed(o->osd, o->memory, 0, "the cluster does not list it as a disk of this node");
    else
        node_osd_probe_and_open(o);
}

static void osd_on_looked(struct meta_call *c)
{
    struct node_osd *o = container_of(c, struct node_osd, call_look);
    uint64_t pause_ns = c->result.code != 0 ? NS_PER_S : 0;

    loop_timer_start(c->loop, &o->look_timer, loop_now(c->loop) + pause_ns);
}

static int osd_look_on_control(void *arg)
{
    struct node_osd *o = arg;
    struct meta_access *access = meta_access(o->node->meta);

    o->call_look = (struct meta_call){
        .loop = o->node->control.loop, .command = {.kind = META_LOOK}, .done = osd_on_looked};
    access->submit(access, &o->call_look);
    return 0;
}

static void osd_on_look_timer(struct loop_timer *t)
{
    struct node_osd *o = container_of(t, struct node_osd, look_timer);
    struct loop *l = o->node->control.loop;
    const struct map *map = meta_map(o->node->meta);

    if (o->call_look.result.code != 0) {
        osd_look_on_control(o);
    } else if (map == NULL || map->revision < o->call_look.result.revision) {
        loop_timer_start(l, t, loop_now(l) + OSD_MAP_MS * NS_PER_MS);
    } else {
        const struct map_osd *row = map_osd(map, o->id);
        o->is_ours = row != NULL && row->node == o->node->identity.node;
        o->is_dispensable = osd_is_dispensable(map, o->id);
        node_disk_master(o->node, &o->keys.master);
        o->memory = osd_memory_budget(map, o->node->identity.node, o->host_memory);
        loop_post(o->loop->thread.loop, &o->msg_proceed);
    }
}

/* ---- Starting ---- */

static int osd_make_net_on_loop(void *arg)
{
    struct node_osd *o = arg;
    struct node *n = o->node;
    struct net_config net = {.loop = o->loop->thread.loop,
                             .identity = n->net_identity,
                             .self = net_endpoint_make(NET_OSD, o->id),
                             .resolve = osd_net_resolve,
                             .node_of = osd_net_node_of,
                             .handle = osd_net_handle,
                             .peer_lost = osd_net_peer_lost,
                             .sibling = o->loop->nets[0],
                             .arg = o};
    const int result = net_create(&net, &o->net);

    o->loop->nets[o->loop->nets_count++] = o->net;
    return result;
}

static int osd_open_on_loop(void *arg)
{
    struct node_osd *o = arg;
    struct node *n = o->node;
    struct osd_config config = {.loop = o->loop->thread.loop,
                                .net = o->net,
                                .meta = &o->relay.access,
                                .id = o->id,
                                .node = n->identity.node,
                                .path = o->path,
                                .class = o->class,
                                .lease_ms = n->conf.lease_ms,
                                .subwrite_timeout_ms = n->conf.write_ms,
                                .scrub_period_s = n->conf.scrub_period_s,
                                .scrub_by_cluster = !n->conf.scrub_period_given,
                                .scrub_rate = n->conf.scrub_rate,
                                .host_memory = o->host_memory,
                                .discard = n->conf.discard,
                                .key = &o->keys.key,
                                .shares_loop = true,
                                .waits = true,
                                .serving = osd_on_serving,
                                .failed = osd_on_failed,
                                .unreadable = node_osd_on_unreadable,
                                .differs = node_osd_on_differs,
                                .lock_migration = osd_lock_migration,
                                .arg = o};
    memcpy(config.cluster, n->identity.cluster, sizeof(config.cluster));
    net_serve_again(o->net);
    return osd_open(&config, &o->osd);
}

struct link_call {
    struct net *from, *to;
    net_endpoint peer;
};

static int link_on_loop(void *arg)
{
    struct link_call *l = arg;
    net_link(l->from, l->peer, l->to);
    return 0;
}

void node_link(struct node_thread *thread, struct net *from, net_endpoint peer, struct net *to)
{
    struct link_call l = {.from = from, .to = to, .peer = peer};
    node_thread_call(thread, link_on_loop, &l);
}

/* All nets of the process know each other, so a request to a neighbour needs no socket. */
static void osd_link_all(struct node_osd *o)
{
    struct node *n = o->node;
    net_endpoint self = net_endpoint_make(NET_OSD, o->id);

    node_gateways_link(n, self, o->net);
    node_volumes_link(n, self, o->net);
    node_link(&n->control, n->control_net, self, o->net);
    node_link(&o->loop->thread, o->net, net_endpoint_make(NET_CONTROL, n->identity.node),
              n->control_net);
    for (uint32_t i = 0; i < n->osds_count; i++) {
        struct node_osd *other = n->osds[i];
        if (other == o)
            continue;
        node_link(&other->loop->thread, other->net, self, o->net);
        node_link(&o->loop->thread, o->net, net_endpoint_make(NET_OSD, other->id), other->net);
    }
}

static int osd_enter_on_control(void *arg)
{
    struct node_osd *o = arg;
    o->node->osds[o->node->osds_count++] = o;
    node_state_copy_add(o);
    return 0;
}

static int osd_is_gone_on_control(void *arg)
{
    const struct node_osd *o = arg;

    return o->outcome == NODE_OSD_GONE;
}

/* The place of an OSD that has left this node and closed its disk: on `loop`, or with NULL on any. */
static struct node_osd *osd_find_vacancy(struct node *n, const struct disk_loop *loop)
{
    for (uint32_t i = 0; i < n->osds_count; i++) {
        struct node_osd *o = n->osds[i];
        if ((loop == NULL || o->loop == loop) &&
            node_thread_call(&n->control, osd_is_gone_on_control, o) && node_osd_let_go(o))
            return o;
    }
    return NULL;
}

int node_osd_check_place(struct node *n, struct problem *p)
{
    if (n->osds_count < NODE_OSDS_MAX || osd_find_vacancy(n, NULL) != NULL)
        return 0;
    problem_set(p, PROBLEM_FAILED, "too_many_disks", "a node can serve at most %d disks",
                NODE_OSDS_MAX);
    problem_action(p, "add the disk to another node, or first remove one from this node");
    return -1;
}

struct node_osd *node_osd_find(struct node *n, uint32_t id)
{
    for (uint32_t i = 0; i < n->osds_count; i++)
        if (n->osds[i]->id == id)
            return n->osds[i];
    return NULL;
}

struct succession {
    struct node_osd *osd;
    uint32_t id;
    bool is_hdd;
};

static int osd_succeed_on_loop(void *arg)
{
    const struct succession *s = arg;
    struct node_osd *o = s->osd;

    net_rename(o->net, net_endpoint_make(NET_OSD, s->id));
    memset(&o->keys.slots, 0, sizeof(o->keys.slots));
    node_disk_note_clear(o);
    o->error = 0;
    o->why[0] = '\0';
    return 0;
}

static int osd_succeed_on_control(void *arg)
{
    const struct succession *s = arg;
    struct node_osd *o = s->osd;

    check(o->outcome == NODE_OSD_GONE);
    loop_timer_stop(o->node->control.loop, &o->broken_timer);
    o->id = s->id;
    o->is_hdd = s->is_hdd;
    o->is_locked = false;
    o->failures = o->refused = 0;
    return 0;
}

/* Gives the net of an OSD that is gone to OSD `id`. */
static void osd_succeed(struct node_osd *o, uint32_t id, bool is_hdd)
{
    struct succession s = {o, id, is_hdd};

    node_thread_call(&o->loop->thread, osd_succeed_on_loop, &s);
    node_thread_call(&o->node->control, osd_succeed_on_control, &s);
    osd_link_all(o);
}

static struct node_osd *osd_create(struct node *n, uint32_t id, struct disk_loop *loop, bool is_hdd)
{
    struct node_osd *o = mem_zalloc(sizeof(*o));

    o->loop = loop;
    o->is_hdd = is_hdd;
    o->node = n;
    o->id = id;
    o->outcome = NODE_OSD_FAILED; /* until it is opened */
    o->is_closed = true;
    o->msg_proceed.run = osd_proceed_on_loop;
    o->msg_serving.run = osd_serves_on_control;
    o->msg_failed.run = osd_failed_on_control;
    loop_timer_init(&o->broken_timer, osd_on_broken);
    loop_timer_init(&o->look_timer, osd_on_look_timer);
    sem_init(&o->settled, 0, 0);
    sem_init(&o->stopped, 0, 0);
    const int result = node_thread_call(&o->loop->thread, osd_make_net_on_loop, o);
    check(result == 0);
    node_thread_call(&n->control, osd_enter_on_control, o);
    osd_link_all(o);
    return o;
}

/* A net cannot change its loop. So only a full table gives a disk a place on another loop than the plan's. */
static struct node_osd *osd_place(struct node *n, uint32_t id, bool is_hdd, struct problem *p)
{
    if (node_osd_check_place(n, p) < 0)
        return NULL;
    struct disk_loop *loop = disk_loops_choose(n, is_hdd, p);
    if (loop == NULL)
        return NULL;
    struct node_osd *o = osd_find_vacancy(n, loop);
    if (o == NULL && n->osds_count < NODE_OSDS_MAX)
        return osd_create(n, id, loop, is_hdd);
    if (o == NULL)
        o = osd_find_vacancy(n, NULL);
    check(o != NULL);
    osd_succeed(o, id, is_hdd);
    return o;
}

static int osd_begin_on_control(void *arg)
{
    struct node_osd *o = arg;
    check(o->outcome == NODE_OSD_FAILED || o->outcome == NODE_OSD_GONE);
    o->started_ns = loop_now(o->node->control.loop);
    o->outcome = NODE_OSD_STARTING;
    o->memory = osd_memory_budget(meta_map(o->node->meta), o->node->identity.node, o->host_memory);
    o->incarnation = 0;
    node_disk_master(o->node, &o->keys.master);
    meta_serve_osd(o->node->meta, o->id, 0, true);
    while (sem_trywait(&o->settled) == 0)
        ; /* of an earlier life, for which nobody waited */
    return 0;
}

int node_osd_start(struct node *n, uint32_t id, const char *path, struct node_osd **added,
                   struct problem *p)
{
    struct node_osd *o = node_osd_find(n, id);
    if (o == NULL && (o = osd_place(n, id, disk_loops_is_hdd(path), p)) == NULL)
        return -1;
    check(o->is_closed);
    o->is_closed = false;
    o->is_ours = added != NULL;
    o->is_dispensable = false;
    o->host_memory = cgroup_limit_memory(node_host_memory());
    str_copy(o->path, sizeof(o->path), path);
    node_thread_call(&n->control, osd_begin_on_control, o);
    int result = node_thread_call(&o->loop->thread, osd_open_on_loop, o);
    check(result == 0);
    if (added != NULL) {
        loop_post(o->loop->thread.loop, &o->msg_proceed);
        *added = o;
        return 0;
    }
    log_info("node", "asking the cluster whether osd.%u is still of this node", id);
    node_thread_call(&n->control, osd_look_on_control, o);
    return 0;
}

static int osd_device_gone_on_loop(void *arg)
{
    struct node_osd *o = arg;
    if (o->osd != NULL)
        osd_device_gone(o->osd);
    return 0;
}

void node_osd_device_gone(struct node_osd *o)
{
    node_thread_call(&o->loop->thread, osd_device_gone_on_loop, o);
}

static int osd_let_go_on_loop(void *arg)
{
    struct node_osd *o = arg;
    if (o->osd != NULL && !osd_is_over(o->osd))
        return -EBUSY;
    if (o->osd != NULL) {
        osd_close(o->osd);
        allocator_request_trim();
    }
    o->osd = NULL;
    explicit_bzero(&o->keys.key, sizeof(o->keys.key));
    return 0;
}

bool node_osd_let_go(struct node_osd *o)
{
    o->is_closed = o->is_closed || node_thread_call(&o->loop->thread, osd_let_go_on_loop, o) == 0;
    return o->is_closed;
}

static int osd_compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

/* Without `takes_hdds`, it leaves these out. */
static void osds_start_listed(struct node *n, const uint64_t *ids, uint32_t count, bool takes_hdds)
{
    char path[NODEDIR_PATH_MAX];
    struct problem p;

    for (uint32_t i = 0; i < count; i++) {
        const uint32_t id = (uint32_t)ids[i];
        node_disk_last_path(n, id, path);
        if (node_osd_find(n, id) == NULL && (takes_hdds || !disk_loops_is_hdd(path)) &&
            node_osd_start(n, id, path, NULL, &p) < 0)
            log_error("node", "%s: %s", p.message, p.why);
    }
}

int node_osds_start_all(struct node *n, struct problem *p)
{
    char dir[NODEDIR_PATH_MAX];
    uint64_t ids[NODE_OSDS_MAX];
    uint32_t count = 0;
    nodedir_path(n->conf.dir, "osd", dir, sizeof(dir));
    DIR *d = opendir(dir);
    if (d == NULL) {
        problem_set(p, PROBLEM_FAILED, "directory_failed", "cannot read %.200s", dir);
        problem_why(p, "%s", strerror(errno));
        return -1;
    }
    for (struct dirent *e; (e = readdir(d)) != NULL && count < NODE_OSDS_MAX;)
        if (str_to_u64(e->d_name, &ids[count]) && ids[count] > 0 && ids[count] <= UINT32_MAX)
            count++;
    closedir(d);
    qsort(ids, count, sizeof(ids[0]), osd_compare);

    disk_loops_init(n);
    osds_start_listed(n, ids, count, false); /* flash first: see loop_plan.h */
    osds_start_listed(n, ids, count, true);
    return 0;
}

/* ---- Stopping ---- */

static void osd_stopped_on_control(struct loop_msg *msg)
{
    struct node_osd *o = container_of(msg, struct node_osd, msg_stopped);
    sem_post(&o->stopped);
}

static void osd_stop_on_loop(struct loop_msg *msg)
{
    struct node_osd *o = container_of(msg, struct node_osd, msg_stop);
    o->msg_stopped.run = osd_stopped_on_control;
    if (o->osd != NULL)
        osd_stop(o->osd, o->node->control.loop, &o->msg_stopped);
    else
        loop_post(o->node->control.loop, &o->msg_stopped);
}

static int osd_unserve_on_control(void *arg)
{
    struct node_osd *o = arg;
    if (o->outcome == NODE_OSD_SERVING)
        meta_serve_osd(o->node->meta, o->id, o->incarnation, false);
    return 0;
}

/* If an OSD says itself that it has stopped, the cluster does not have to wait for its leases. */
static void osds_tell_down(struct node *n)
{
    struct meta_osd_state states[NODE_OSDS_MAX];
    struct meta_command command = {.kind = META_OSD_DOWN, .osd_down = {.osds = states}};
    struct meta_result result;
    for (uint32_t i = 0; i < n->osds_count; i++)
        if (n->osds[i]->outcome == NODE_OSD_SERVING)
            states[command.osd_down.osds_count++] = (struct meta_osd_state){
                .osd = n->osds[i]->id, .incarnation = n->osds[i]->incarnation, .dead = true};
    if (command.osd_down.osds_count > 0)
        node_command(n, &command, NODE_STOP_COMMAND_MS, &result);
}

static int osd_seal_on_loop(void *arg)
{
    struct node_osd *o = arg;

    return o->osd == NULL || osd_seal_log(o->osd);
}

/* A disk may now lie unused for long, and no scrub watches its log. */
static void osds_seal_logs(struct node *n)
{
    for (uint32_t waited_ms = 0; waited_ms < OSD_SEAL_MS; waited_ms++) {
        uint32_t sealed = 0;
        for (uint32_t i = 0; i < n->osds_count; i++)
            sealed +=
                node_thread_call(&n->osds[i]->loop->thread, osd_seal_on_loop, n->osds[i]) != 0;
        if (sealed == n->osds_count)
            return;
        sleep_ms(1);
    }
}

void node_osds_stop(struct node *n, uint32_t ms)
{
    bool all = true;
    for (uint32_t i = 0; i < n->osds_count; i++) {
        n->osds[i]->msg_stop.run = osd_stop_on_loop;
        loop_post(n->osds[i]->loop->thread.loop, &n->osds[i]->msg_stop);
    }
    for (uint32_t i = 0; i < n->osds_count; i++) {
        /* Once one is late, the others have had that time too. */
        all = all && node_sem_wait(&n->osds[i]->stopped, ms);
        node_thread_call(&n->control, osd_unserve_on_control, n->osds[i]);
    }
    if (!all) {
        log_warn("node", "stopped although an OSD still had work in flight");
        return;
    }
    osds_tell_down(n);
    osds_seal_logs(n);
}

/* ---- On the control loop ---- */

struct net *node_osd_route(struct node *n, uint32_t id)
{
    const struct node_osd *o = node_osd_find(n, id);
    return o != NULL ? o->net : NULL;
}

struct node_osd *node_osd_serving(struct node *n, uint32_t id, struct problem *p)
{
    const struct map *map = meta_map(n->meta);
    const struct map_osd *row = map_osd(map, id);
    const struct map_node *owner = row != NULL ? map_node(map, row->node) : NULL;
    struct node_osd *o = node_osd_find(n, id);

    if (owner != NULL && owner->id != n->identity.node) {
        problem_set(p, PROBLEM_FAILED, "refused", "osd.%u is on another node", id);
        problem_action(p, "run the command on %s", owner->name);
        return NULL;
    }
    if (o != NULL && o->outcome == NODE_OSD_SERVING)
        return o;
    problem_set(p, PROBLEM_FAILED, "osd_failed", "osd.%u is not serving", id);
    problem_action(p, "see why with skerry status, and try again when it is up");
    return NULL;
}

/* ---- The end ---- */

void node_osds_free(struct node *n)
{
    for (uint32_t i = 0; i < n->osds_count; i++) {
        struct node_osd *o = n->osds[i];
        if (o->osd != NULL)
            osd_close(o->osd);
        net_destroy(o->net);
        aside_deinit(&o->probe.aside);
    }
    disk_loops_destroy(n);
    for (uint32_t i = 0; i < n->osds_count; i++) {
        struct node_osd *o = n->osds[i];
        sem_destroy(&o->settled);
        sem_destroy(&o->stopped);
        free(o);
    }
    n->osds_count = 0;
}
