#include "meta/meta.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/log.h"
#include "base/pool.h"
#include "base/text.h"
#include "meta/internal.h"
#include "meta/level.h"

enum { OWN_RETRY_MS = 200, HEARTBEAT_MS = 500, DOWN_AFTER_MS = 2500, VOTER_DEAD_MS = 30000 };

static struct meta *meta_of(struct meta_access *a)
{
    return (struct meta *)a;
}

/* ---- The end of a node ---- */

/* What an operator needs to find out why replicas differ: our state as it is. */
static void write_evidence(struct meta *m)
{
    char path[META_PATH_MAX + 32];
    struct loop_file *f;
    void *buf;
    size_t len;

    if (meta_state_serialize(m->state, &buf, &len) < 0)
        return;
    snprintf(path, sizeof(path), "%s/state-that-differs.db", m->config.dir);
    if (loop_file_open(m->config.loop, path, LOOP_FILE_WRITE | LOOP_FILE_CREATE, &f) == 0) {
        loop_write_now(f, buf, len, 0);
        loop_flush_now(f);
        loop_file_close(f);
        log_error("meta", "the state was written down path=%s", path);
    }
    free(buf);
}

void meta_fatal(struct meta *m, const char *what, int error)
{
    if (m->stopped)
        return;
    m->stopped = true;
    log_error("meta", "%s error=%d", what, error);
    if (error == -EUCLEAN)
        write_evidence(m);
    m->config.fatal(m->config.arg, what, error);
}

static void on_fatal(void *arg, const char *what, int error)
{
    meta_fatal(arg, what, error);
}

/* ---- The state machine under Raft ---- */

static void on_applied(void *arg, const uint8_t request_id[16], const struct meta_result *result)
{
    struct meta *m = arg;

    m->commands_applied++;
    calls_applied(&m->calls, request_id, result);
}

static void fsm_apply(void *arg, uint64_t index, struct slice entry, void **result)
{
    struct meta *m = arg;

    *result = NULL; /* results find their calls by request id, on every node */
    meta_state_apply(m->state, index, entry);
    loop_wake(m->config.loop, &m->publish);
}

static int fsm_snapshot(void *arg, void **buf, size_t *len)
{
    struct meta *m = arg;
    return m->stopped ? -ECANCELED : meta_state_serialize(m->state, buf, len);
}

static int fsm_restore(void *arg, struct slice snapshot)
{
    struct meta *m = arg;
    int error = meta_state_restore(m->state, snapshot);

    if (error == -ENOTSUP)
        meta_fatal(m, "the state of the cluster needs a newer version of skerry", error);
    loop_wake(m->config.loop, &m->publish);
    return error;
}

static void fsm_leading(void *arg, bool leading)
{
    struct meta *m = arg;

    m->step_down_until_ns = 0;
    duties_lead(&m->duties, leading);
    meta_lead_want_peers(m);
    if (!leading)
        calls_unqueue(&m->calls);
    else
        net_kick(m->config.net); /* whose process is gone, now? */
    calls_kick(&m->calls);
    loop_wake(m->config.loop, &m->tick);
}

/* Whoever waits for a leader does not wait for the next tick. */
static void fsm_followed(void *arg, uint32_t leader)
{
    struct meta *m = arg;

    if (leader != 0)
        loop_wake(m->config.loop, &m->tick);
}

bool meta_leading(struct meta *m)
{
    struct raft_core_status s;

    raft_core_status(m->raft, &s);
    return s.leading;
}

/* ---- Maps ---- */

const struct map *meta_newest_map(struct meta *m)
{
    return m->migration.withheld != NULL ? m->migration.withheld : feeds_map(&m->feeds);
}

static const struct map *current_map(void *arg)
{
    return meta_newest_map(arg);
}

static void shut_out_removed(struct meta *m, const struct map *map)
{
    for (uint32_t id = 1; id <= map->node_last; id++) {
        if (map_node(map, id) == NULL)
            net_shut_out(m->config.net, id);
    }
}

static void take_map(struct meta *m, const struct map *map, struct slice rows, bool whole)
{
    const struct map *old = meta_newest_map(m);
    const bool is_first = feeds_map(&m->feeds) == NULL;
    const bool moved = old == NULL || old->nodes != map->nodes;
    const bool is_published = !migration_withholds(&m->migration, map);

    if (is_published) {
        watch_publish(&m->watch, map, rows, whole || is_first);
        feeds_publish(&m->feeds, map);
    }
    if (moved || (is_first && is_published)) {
        shut_out_removed(m, map);
        net_kick(m->config.net);
        follow_kick(&m->follow);
        meta_lead_want_peers(m);
    }
    loop_wake(m->config.loop, &m->tick);
}

/* Whole entries, as many as were applied since, make one map. */
static void publish_step(struct task *task)
{
    struct meta *m = container_of(task, struct meta, publish);
    const struct map *old = meta_newest_map(m);
    uint64_t revision = meta_state_revision(m->state);
    struct map *map;
    struct pack rows;

    if (!m->stopped && meta_state_level(m->state) >= META_LEVEL_OLDEST)
        raft_core_anchor_log(m->raft);
    if (m->stopped || revision == 0 || (old != NULL && revision <= old->revision))
        return;
    pack_init_growing(&rows);
    bool whole = old == NULL || !meta_state_rows_since(m->state, old->revision, &rows);
    if (whole) {
        rows.len = 0;
        meta_state_rows_all(m->state, &rows);
    }
    struct slice bytes = {rows.base, rows.len};
    int error = map_build(whole ? NULL : old, bytes, revision, &map);
    check(error == 0); /* they are our own rows */
    take_map(m, map, bytes, whole);
    pack_deinit(&rows);
}

static void follow_on_map(void *arg, const struct map *map, struct slice rows, bool whole)
{
    take_map(arg, map, rows, whole);
}

const struct map *meta_map(struct meta *m)
{
    return feeds_map(&m->feeds);
}

/* ---- Who leads, and where nodes are ---- */

uint32_t meta_leader(struct meta *m)
{
    struct raft_core_status s;

    raft_core_status(m->raft, &s);
    if (s.leader == m->config.node && !s.leading)
        return 0;
    return s.leader != 0 ? s.leader : m->hint;
}

static void take_hint(struct meta *m, uint32_t leader)
{
    if (leader == 0 || leader == m->config.node || leader == m->hint)
        return;
    m->hint = leader;
    loop_wake(m->config.loop, &m->tick);
}

void meta_leader_has_called(struct meta *m, uint32_t leader)
{
    m->called_ns = loop_now(m->config.loop);
    take_hint(m, leader);
}

/* Others may go on naming the last one for a while. */
void meta_set_hint(struct meta *m, uint32_t leader)
{
    if (m->called_ns == 0 ||
        loop_now(m->config.loop) - m->called_ns > META_LEADER_LOST_MS * NS_PER_MS)
        take_hint(m, leader);
}

static void on_leader(void *arg, uint32_t leader)
{
    meta_set_hint(arg, leader);
}

/* The place-th of all nodes we could ask: contacts, those of the map, and those who have spoken to us:
 * all that we knew may be gone. */
static bool any_node(struct meta *m, uint32_t place, net_endpoint *out)
{
    const struct map *map = meta_newest_map(m);
    uint32_t nodes = map == NULL ? 0 : map->nodes_count;
    uint32_t heard = m->heard_next < META_HEARD_MAX ? m->heard_next : META_HEARD_MAX;
    uint32_t count = m->contacts_count + nodes + heard;

    /* Every third is a seed: a round through many outdated addresses takes minutes. */
    if (m->seeds.count > 0) {
        if (place % 3 == 0) {
            *out = meta_contact_endpoint(META_CONTACTS_MAX + place / 3 % m->seeds.count);
            return true;
        }
        place -= place / 3;
    }
    for (uint32_t i = 0; i < count; i++) {
        uint32_t at = (place + i) % count, id;
        if (at < m->contacts_count)
            id = m->contacts[at].node;
        else if (at < m->contacts_count + nodes)
            id = map->nodes[at - m->contacts_count].id;
        else
            id = m->heard[at - m->contacts_count - nodes].node;
        if (id == m->config.node)
            continue;
        *out = id != 0 ? net_endpoint_make(NET_CONTROL, id) : meta_contact_endpoint(at);
        return true;
    }
    return false;
}

/* Whom Raft knows, if a leader has answered lately. Else by turns that one, whom others named, and
 * anybody (0). */
static uint32_t leader_to_try(const struct meta *m, uint32_t known, uint32_t attempts)
{
    uint64_t silent_ns = loop_now(m->config.loop) - m->alive_ns;

    if (known != 0 && (silent_ns <= META_LEADER_LOST_MS * NS_PER_MS || attempts % 3 == 0))
        return known;
    return attempts % 2 == 0 ? m->hint : 0;
}

static enum calls_route route(void *arg, uint32_t attempts, net_endpoint *to)
{
    struct meta *m = arg;
    struct raft_core_status s;

    raft_core_status(m->raft, &s);
    if (m->stopped)
        return CALLS_NOWHERE;
    if (s.leading)
        return CALLS_HERE;
    if (s.leader == m->config.node)
        return CALLS_NOWHERE; /* about to lead */
    uint32_t leader = leader_to_try(m, s.leader, attempts);
    if (leader != 0) {
        *to = net_endpoint_make(NET_CONTROL, leader);
        return CALLS_THERE;
    }
    return any_node(m, m->config.node + attempts, to) ? CALLS_THERE : CALLS_NOWHERE;
}

/*
 * Who hears the leader chooses a voter: a circle of followers would show only when there are news.
 * After every third failure it is the leader itself, for that may be the only one in reach.
 */
static bool follow_upstream(void *arg, uint32_t place, uint32_t failures, net_endpoint *out)
{
    struct meta *m = arg;
    struct loop_addr addr;

    if (!meta_hears_leader(m) || m->voters_count == 0 || meta_leading(m))
        return any_node(m, m->config.node + place, out);
    *out = net_endpoint_make(NET_CONTROL, meta_leader(m));
    for (uint32_t i = 0; i < m->voters_count && failures % 3 != 2; i++) {
        const uint32_t id = m->voters[(m->config.node + place + i) % m->voters_count];
        const net_endpoint voter = net_endpoint_make(NET_CONTROL, id);
        if (id != m->config.node && meta_node_is_up(m, id) && meta_resolve(m, voter, &addr) == 0) {
            *out = voter;
            break;
        }
    }
    return true;
}

static bool follow_is_second_best(void *arg, net_endpoint e)
{
    struct meta *m = arg;

    for (uint32_t i = 0; i < m->voters_count; i++) {
        if (m->voters[i] == net_endpoint_id(e))
            return false;
    }
    return meta_hears_leader(m);
}

/* Of nodes that were started since the map was made, or are not in it: they may be elsewhere now,
 * and their registration may wait for us to answer them there. */
void meta_heard(struct meta *m, uint32_t node, uint32_t incarnation, const struct loop_addr *addr)
{
    const struct map *map = meta_newest_map(m);
    const struct map_node *n = map == NULL ? NULL : map_node(map, node);
    struct meta_contact *c = NULL;

    if (node == 0 || node == m->config.node || addr->port == 0 ||
        (n != NULL && n->incarnation >= incarnation))
        return;
    for (uint32_t i = 0; i < META_HEARD_MAX && c == NULL; i++) {
        if (m->heard[i].node == node)
            c = &m->heard[i];
    }
    if (c == NULL)
        c = &m->heard[m->heard_next++ % META_HEARD_MAX];
    bool moved = c->node != node || !loop_addr_equal(&c->addr, addr);
    *c = (struct meta_contact){*addr, node, incarnation};
    if (moved)
        net_kick(m->config.net);
}

void meta_add_contact(struct meta *m, const struct loop_addr *addr, uint32_t node)
{
    if (m->contacts_count == META_CONTACTS_MAX || node == m->config.node)
        return;
    m->contacts[m->contacts_count++] = (struct meta_contact){.addr = *addr, .node = node};
    net_kick(m->config.net);
    follow_kick(&m->follow);
}

void meta_set_seeds(struct meta *m, const struct meta_seeds *seeds)
{
    m->seeds = *seeds;
}

static int resolve_control(struct meta *m, uint64_t id, struct loop_addr *out)
{
    const struct map *map = meta_newest_map(m);
    const struct map_node *n = map == NULL ? NULL : map_node(map, (uint32_t)id);
    uint64_t place = id - (net_endpoint_id(meta_contact_endpoint(0)));

    if (id >> 48 != 0 && place < m->contacts_count) {
        *out = m->contacts[place].addr;
        return 0;
    }
    if (id >> 48 != 0 && place - META_CONTACTS_MAX < m->seeds.count) {
        *out = m->seeds.addrs[place - META_CONTACTS_MAX];
        return 0;
    }
    for (uint32_t i = 0; i < META_HEARD_MAX; i++) {
        if (m->heard[i].node != 0 && m->heard[i].node == id &&
            (n == NULL || n->incarnation < m->heard[i].incarnation)) {
            *out = m->heard[i].addr;
            return 0;
        }
    }
    if (id <= UINT32_MAX && n != NULL && n->addr.port != 0) {
        *out = n->addr;
        return 0;
    }
    for (uint32_t i = 0; i < m->contacts_count; i++) {
        if (m->contacts[i].node != 0 && m->contacts[i].node == id) {
            *out = m->contacts[i].addr;
            return 0;
        }
    }
    return -ENOENT;
}

int meta_resolve(struct meta *m, net_endpoint e, struct loop_addr *out)
{
    const struct map *map = feeds_map(&m->feeds);

    if (net_endpoint_kind(e) == NET_CONTROL)
        return resolve_control(m, net_endpoint_id(e), out);
    if (net_endpoint_kind(e) != NET_OSD || map == NULL)
        return -ENOENT;
    const struct map_osd *o = map_osd(map, (uint32_t)net_endpoint_id(e));
    return o == NULL ? -ENOENT : resolve_control(m, o->node, out);
}

static const char outdated[] = "this node runs from an old copy of its directory: a process from "
                               "another copy of its directory runs, or has run since";

static void end_as_removed(struct meta *m)
{
    if (!m->stopped && m->config.removed != NULL)
        m->config.removed(m->config.arg);
    meta_fatal(m,
               "this node was removed from the cluster; to add this host again, give it a new node "
               "directory and `skerry join`",
               -ENOENT);
}

void meta_peer_up(struct meta *m, net_endpoint e, uint32_t incarnation)
{
    (void)incarnation;
    if (net_endpoint_kind(e) != NET_CONTROL || net_endpoint_id(e) > META_NODES_MAX)
        return;
    m->linked[net_endpoint_id(e)] = 1;
    m->refusals[net_endpoint_id(e)] = (struct meta_refusals){0};
    duties_peer_up(&m->duties, (uint32_t)net_endpoint_id(e));
}

void meta_peer_lost(struct meta *m, net_endpoint e, uint32_t incarnation, int why)
{
    uint64_t now = loop_now(m->config.loop);

    (void)incarnation;
    if (why == -ESTALE)
        meta_fatal(m, outdated, why);
    if (why == -ENOENT)
        end_as_removed(m);
    if (net_endpoint_kind(e) != NET_CONTROL || net_endpoint_id(e) > META_NODES_MAX)
        return;
    m->linked[net_endpoint_id(e)] = 0;
    const uint32_t node = (uint32_t)net_endpoint_id(e);
    if (why == -ECONNREFUSED)
        meta_note_refusal(m, node);
    if (meta_may_have_exited(m, node))
        duties_peer_lost(&m->duties, now, node, why);
    if (why == -ETIMEDOUT && reach_has(&m->missed, node, now))
        meta_miss(m, node, now);
    if (why == -ECONNREFUSED)
        raft_core_peer_refused(m->raft, node);
    else if (why != 0 && node == m->leader)
        net_kick(m->config.net); /* is its process still there? */
    loop_wake(m->config.loop, &m->tick);
}

/* ---- Entries ---- */

static void on_proposed(struct raft_proposal *p)
{
    struct meta_batch *b = container_of(p, struct meta_batch, proposal);
    struct meta *m = b->meta;

    b->busy = false;
    calls_batch_done(&m->calls, b->number, p->result);
    loop_wake(m->config.loop, &m->propose);
}

static struct meta_batch *free_batch(struct meta *m)
{
    for (uint32_t i = 0; i < RAFT_IN_FLIGHT_MAX; i++) {
        if (!m->batches[i].busy)
            return &m->batches[i];
    }
    return NULL;
}

/*
 * The successor refuses the lead while it writes (raft/README.md, G4). So nothing new is proposed,
 * and when nothing is under way any more the lead is offered, again with each tick. Commands that
 * wait go to the next leader, or here when that fails.
 */
static void step_down_run(struct meta *m, uint64_t now)
{
    if (m->step_down_until_ns == 0)
        return;
    for (uint32_t i = 0; i < RAFT_IN_FLIGHT_MAX; i++) {
        if (m->batches[i].busy && now < m->step_down_until_ns)
            return;
    }
    int error =
        now < m->step_down_until_ns ? raft_core_transfer(m->raft, m->step_down_to) : -ETIMEDOUT;
    if (error == 0 || error == -EBUSY)
        return;
    m->step_down_until_ns = 0;
    loop_wake(m->config.loop, &m->propose);
    if (error != -EAGAIN) /* which says that another node leads */
        log_info("meta", "leadership was not handed over error=%d", error);
}

/* What came while all entries were under way travels together in the next. */
static void propose_step(struct task *task)
{
    struct meta *m = container_of(task, struct meta, propose);
    struct meta_batch *b;
    struct pack entry;

    step_down_run(m, loop_now(m->config.loop));
    while (m->step_down_until_ns == 0 && !list_empty(&m->calls.queue) &&
           (b = free_batch(m)) != NULL) {
        pack_init(&entry, m->entry, RAFT_ENTRY_MAX);
        uint32_t count = calls_take_batch(&m->calls, &entry, ++m->batch_last);
        check(count > 0);
        b->busy = true;
        b->number = m->batch_last;
        b->proposal =
            (struct raft_proposal){.entry = entry.base, .len = entry.len, .done = on_proposed};
        m->entries_proposed++;
        raft_core_propose(m->raft, &b->proposal);
    }
}

static void on_queued(void *arg)
{
    struct meta *m = arg;
    loop_wake(m->config.loop, &m->propose);
}

/* ---- Registration of this start: [CLUSTER_INIT, NODE_ADD,] NODE_SET ---- */

static bool may_send(void *arg)
{
    struct meta *m = arg;
    return m->own_step == META_OWN_DONE;
}

static uint32_t cluster_level(void *arg)
{
    struct meta *m = arg;
    return meta_state_level(m->state);
}

static int64_t ahead_ms(void *arg)
{
    struct clocks_verdict v;

    return meta_clocks(arg, &v);
}

static bool own_can_tell_life(struct meta *m)
{
    return m->config.node_life != 0 && meta_map(m) != NULL;
}

/* A node without a location is where its name says, and only the state knows that name: it may have
 * been renamed. NULL: it has a location, is there already, or does not know yet. */
static const char *own_name_to_move_to(struct meta *m)
{
    const struct map *map = feeds_map(&m->feeds);

    if (m->config.location[0] != '\0' || map == NULL || map->revision < m->own_revision)
        return NULL;
    const struct map_node *n = map_node(map, m->config.node);
    return n != NULL && strcmp(n->location, n->name) != 0 ? n->name : NULL;
}

/* A target that listens on all addresses is reached at the advertised one. */
static struct loop_addr own_portal(const struct meta *m)
{
    static const uint8_t any_v6[16], any_v4[16] = {[10] = 0xff, [11] = 0xff};
    struct loop_addr portal = m->config.nvme;

    if (portal.port == 0)
        return (struct loop_addr){0};
    if (memcmp(portal.ip, any_v4, 16) == 0 || memcmp(portal.ip, any_v6, 16) == 0)
        memcpy(portal.ip, m->config.advertise.ip, sizeof(portal.ip));
    return portal;
}

static bool own_portal_is_outdated(struct meta *m)
{
    const struct map *map = feeds_map(&m->feeds);

    if (map == NULL || map->revision < m->own_revision || m->config.nvme_is_pending)
        return false;
    const struct map_node *n = map_node(map, m->config.node);
    const struct loop_addr portal = own_portal(m);
    return n != NULL && !loop_addr_equal(&n->nvme, &portal);
}

void meta_set_portal(struct meta *m, const struct loop_addr *nvme)
{
    m->config.nvme = *nvme;
    m->config.nvme_is_pending = false;
}

static void own_publish_portal(struct meta *m)
{
    m->own.command =
        (struct meta_command){.kind = META_NODE_PORTAL,
                              .node_portal = {.node = m->config.node,
                                              .incarnation = m->config.node_incarnation,
                                              .addr = own_portal(m)}};
    m->own_busy = true;
    calls_start(&m->calls, &m->own, true);
}

static struct meta_command own_registration(const struct meta *m)
{
    struct meta_command c = {.kind = META_NODE_SET,
                             .node_set = {.node = m->config.node,
                                          .incarnation = m->config.node_incarnation,
                                          .location = m->config.location,
                                          .addr = m->config.advertise}};

    memcpy(c.node_set.join_id, m->config.join_id, sizeof(c.node_set.join_id));
    return c;
}

static void own_begin(struct meta *m)
{
    struct meta_command *c = &m->own.command;
    const char *name = own_name_to_move_to(m);

    switch (m->own_step) {
    case META_OWN_INIT:
        *c = (struct meta_command){.kind = META_CLUSTER_INIT,
                                   .cluster_init = {.default_replicas = m->replicas}};
        memcpy(c->cluster_init.uuid, m->cluster, sizeof(m->cluster));
        break;
    case META_OWN_ADD:
        *c = (struct meta_command){.kind = META_NODE_ADD,
                                   .node_add = {.name = m->config.node_name,
                                                .location = m->config.location,
                                                .addr = m->config.advertise}};
        memcpy(c->node_add.join_id, m->cluster, sizeof(m->cluster));
        break;
    case META_OWN_SET:
        *c = own_registration(m);
        break;
    case META_OWN_DONE: /* once more, with what was not known to all, or to us, at first */
        *c = own_registration(m);
        c->node_set.life = own_can_tell_life(m) ? m->config.node_life : 0;
        if (name != NULL && str_copy(m->own_location, sizeof(m->own_location), name))
            c->node_set.location = m->own_location;
        break;
    }
    m->own_busy = true;
    calls_start(&m->calls, &m->own, true);
}

static void own_done(struct meta_call *call)
{
    struct meta *m = container_of(call, struct meta, own);
    int code = call->result.code;

    m->own_busy = false;
    m->own_not_before_ns = loop_now(m->config.loop) + (code == 0 ? 0 : OWN_RETRY_MS * NS_PER_MS);
    loop_wake(m->config.loop, &m->tick);
    if (code == 0 && m->own_step == META_OWN_ADD && call->result.id != m->config.node)
        meta_fatal(m, "this node's number is another's in the cluster", -EEXIST);
    else if (code == 0 && m->own_step == META_OWN_SET)
        log_debug("meta", "registered node=%u incarnation=%u", m->config.node,
                  m->config.node_incarnation);
    else if (code == -ESTALE)
        meta_fatal(m, outdated, code);
    else if (code == -ENOENT)
        end_as_removed(m);
    else if (code == -EEXIST || code == -EINVAL)
        meta_fatal(m, call->result.message, code);
    if (code == 0 && m->own_step == META_OWN_DONE)
        m->own_life_told |= call->command.kind == META_NODE_SET && call->command.node_set.life != 0;
    else if (code == 0)
        m->own_step++;
    if (code == 0)
        m->own_revision = call->result.revision;
    if (m->own_step == META_OWN_DONE)
        calls_kick(&m->calls);
}

/* Somebody removed us while we run. */
static bool own_is_gone(struct meta *m)
{
    const struct map *map = feeds_map(&m->feeds);

    return m->own_step == META_OWN_DONE && map != NULL && map->revision >= m->own_revision &&
           map_node(map, m->config.node) == NULL;
}

static bool own_is_all_told(struct meta *m)
{
    return m->own_step == META_OWN_DONE && (m->own_life_told || !own_can_tell_life(m)) &&
           own_name_to_move_to(m) == NULL;
}

static void own_run(struct meta *m, uint64_t now)
{
    if (own_is_gone(m) && !m->stopped)
        end_as_removed(m);
    if (m->own_busy || m->stopped || now < m->own_not_before_ns)
        return;
    if (own_is_all_told(m)) {
        if (own_portal_is_outdated(m))
            own_publish_portal(m);
        return;
    }
    if (m->own_step == META_OWN_SET && m->founder) {
        m->founder = false;
        m->own_step = META_OWN_INIT;
    }
    if (m->own_step == META_OWN_ADD && meta_map(m) == NULL)
        return; /* a new cluster gets its level first */
    own_begin(m);
}

void meta_init_cluster(struct meta *m, const uint8_t cluster[16], uint32_t replicas)
{
    memcpy(m->cluster, cluster, sizeof(m->cluster));
    m->replicas = replicas;
    m->founder = true; /* before the next NODE_SET goes out */
    loop_wake(m->config.loop, &m->tick);
}

bool meta_is_registered(const struct meta *m)
{
    return m->own_step == META_OWN_DONE;
}

bool meta_map_shows_start(const struct meta *m, const struct map *map)
{
    const struct map_node *self = map != NULL ? map_node(map, m->config.node) : NULL;

    return self != NULL && self->incarnation >= m->config.node_incarnation;
}

bool meta_is_held(const struct meta *m, struct problem *p)
{
    return migration_is_held(&m->migration, p);
}

/* ---- The tick ---- */

static bool is_behind(const struct meta *m)
{
    return loop_now(m->config.loop) - m->level_ns > META_LEADER_LOST_MS * NS_PER_MS;
}

/* Our own copy of the log is the state, unless we have none, or it falls behind what the leader
 * says: Raft does not tell who was away that he was taken out. */
static bool is_member(struct meta *m, const struct raft_core_status *s)
{
    for (uint32_t i = 0; i < s->members_count; i++) {
        if (s->members[i].id == m->config.node)
            return s->members[i].role != RAFT_CORE_SPARE && !is_behind(m);
    }
    return false;
}

static void look_at_raft(struct meta *m, uint64_t now)
{
    struct raft_core_status s;
    uint32_t leader;

    raft_core_status(m->raft, &s);
    if (s.leader == m->config.node || now - m->alive_ns <= META_LEADER_LOST_MS * NS_PER_MS)
        m->leader_ns = now;
    if (s.leader == m->config.node || meta_state_revision(m->state) >= m->alive_revision)
        m->level_ns = now;
    m->follow.exists = m->alive_revision;
    const bool has_log = is_member(m, &s); /* then a new leader tells us of a failover by itself */
    m->follow.doubt_ns = has_log ? NULL : &m->access.map_doubt_ns;
    if (has_log)
        m->access.map_doubt_ns = 0;
    follow_run(&m->follow, /* also when we hear of nobody who would tell us what is new */
               !has_log || s.leader == 0 || now - m->leader_ns > META_LEADER_LOST_MS * NS_PER_MS);
    leader = meta_leader(m);
    /* Who follows us looks for another node if we name none. */
    watch_set_leader(&m->watch, meta_hears_leader(m) ? leader : 0);
    if (leader == m->leader)
        return;
    m->leader = leader;
    m->beat_ns = now;                            /* a new leader hears from us at once */
    if (leader != 0 && leader != m->config.node) /* that its end is noticed at once */
        net_want(m->config.net, net_endpoint_make(NET_CONTROL, leader), true);
    calls_kick(&m->calls);
}

static void look_at_migration(struct meta *m, uint64_t now)
{
    const struct map *withheld = m->migration.withheld;
    const bool is_leader_older = !meta_leading(m) && meta_hears_leader(m) && m->beat_version != 0 &&
                                 m->beat_version < m->config.level;

    if (withheld != NULL && is_leader_older && withheld->revision >= m->alive_revision)
        migration_note_held(&m->migration, now);
}

static void tick_step(struct task *task)
{
    struct meta *m = container_of(task, struct meta, tick);
    uint64_t now = loop_now(m->config.loop);
    uint64_t next = loop_period_end(m->config.loop, META_TICK_MS * NS_PER_MS);

    look_at_raft(m, now);
    own_run(m, now);
    meta_beat_run(m, now);
    look_at_migration(m, now);
    meta_s3_run(m, now);
    meta_grants_run(m);
    meta_lead_run(m, now, &next);
    step_down_run(m, now);
    loop_timer_start(m->config.loop, &m->timer, next);
}

static void on_timer(struct loop_timer *t)
{
    struct meta *m = container_of(t, struct meta, timer);
    loop_wake(m->config.loop, &m->tick);
}

/* ---- Access ---- */

static void access_submit(struct meta_access *a, struct meta_call *c)
{
    calls_submit(&meta_of(a)->calls, c);
}

static void access_feed_add(struct meta_access *a, struct map_feed *f)
{
    feeds_add(&meta_of(a)->feeds, f);
}

static void access_feed_remove(struct meta_access *a, struct map_feed *f)
{
    feeds_remove(&meta_of(a)->feeds, f);
}

static void access_report(struct meta_access *a, uint32_t osd, uint32_t incarnation, bool refused)
{
    reports_send(&meta_of(a)->reports, osd, incarnation, refused);
}

void meta_set_keys(struct meta *m, const struct keys *keys)
{
    m->keys = *keys;
}

struct meta_access *meta_access(struct meta *m)
{
    return &m->access;
}

/* ---- Life ---- */

static void on_renew(void *arg, uint64_t client)
{
    struct meta *m = arg;

    expiry_renew(&m->expiry, client, loop_now(m->config.loop));
}

static void open_parts(struct meta *m)
{
    struct loop *l = m->config.loop;

    m->access = (struct meta_access){.submit = access_submit,
                                     access_feed_add,
                                     access_feed_remove,
                                     access_report,
                                     meta_grants_visit};
    feeds_init(&m->feeds, l);
    watch_init(&m->watch, l);
    replies_init(&m->replies);
    list_init(&m->served);
    m->calls = (struct calls){.loop = l,
                              .net = m->config.net,
                              .route = route,
                              .queued = on_queued,
                              .leader = on_leader,
                              .may_send = may_send,
                              .level = cluster_level,
                              .ahead_ms = ahead_ms,
                              .renew = on_renew,
                              .arg = m};
    calls_init(&m->calls);
    m->follow = (struct follow){.loop = l,
                                .net = m->config.net,
                                .upstream = follow_upstream,
                                .is_second_best = follow_is_second_best,
                                .base = current_map,
                                .on_map = follow_on_map,
                                .leader = on_leader,
                                .arg = m};
    follow_init(&m->follow);
    duties_init(&m->duties, m->config.node, m->config.down_after_ms, m->config.voter_dead_ms);
    m->duties.refusals_ignored = m->config.refusals_ignored;
    m->duties.level = m->config.level;
    for (uint32_t i = 0; i < RAFT_IN_FLIGHT_MAX; i++)
        m->batches[i].meta = m;
    m->entry = mem_zalloc(RAFT_ENTRY_MAX);
    m->own.loop = l;
    m->own.done = own_done;
    m->own_step = META_OWN_SET;
    task_init(&m->publish, publish_step);
    task_init(&m->propose, propose_step);
    task_init(&m->tick, tick_step);
    loop_timer_init(&m->timer, on_timer);
    lives_init(&m->lives);
    meta_beat_open(m);
    meta_lead_open(m);
}

static int open_raft(struct meta *m)
{
    struct raft_core_config c = {
        .loop = m->config.loop,
        .net = m->config.net,
        .dir = m->raft_dir,
        .id = m->config.node,
        .election_ms = m->config.election_ms,
        .heartbeat_ms = m->config.raft_heartbeat_ms,
        .snapshot_entries = m->config.raft.snapshot_entries,
        .trailing_entries = m->config.raft.trailing_entries,
        .segment_size = m->config.raft.segment_size,
        .fsm = {fsm_apply, fsm_snapshot, fsm_restore, fsm_leading, fsm_followed, m},
        .fatal = on_fatal,
    };
    return raft_core_open(&c, &m->raft);
}

int meta_open(const struct meta_config *config, struct meta **out)
{
    struct meta *m = mem_zalloc(sizeof(*m));
    struct meta_state_env env = {on_applied, on_fatal, m, config->level};

    check(config->loop != NULL && config->net != NULL && config->fatal != NULL);
    m->config = *config;
    keys_init(&m->keys, config->secret);
    if (m->config.level == 0)
        m->config.level = META_LEVEL_LAST;
    check(m->config.level >= META_LEVEL_OLDEST);
    if (m->config.heartbeat_ms == 0)
        m->config.heartbeat_ms = HEARTBEAT_MS;
    if (m->config.location == NULL)
        m->config.location = "";
    if (m->config.down_after_ms == 0)
        m->config.down_after_ms = DOWN_AFTER_MS;
    if (m->config.voter_dead_ms == 0)
        m->config.voter_dead_ms = VOTER_DEAD_MS > 2 * m->config.down_after_ms
                                      ? VOTER_DEAD_MS
                                      : 2 * m->config.down_after_ms;
    snprintf(m->raft_dir, sizeof(m->raft_dir), "%s/raft", config->dir);
    open_parts(m);
    m->leader_ns = m->level_ns = loop_now(config->loop);
    int error = meta_state_open(&env, &m->state);
    if (error == 0) {
        meta_grants_open(m);
        error = open_raft(m);
    }
    if (error < 0) {
        task_cancel(&m->publish); /* the loop lives on */
        task_cancel(&m->propose);
        task_cancel(&m->tick);
        meta_close(m);
        return error;
    }
    loop_wake(config->loop, &m->publish);
    loop_wake(config->loop, &m->tick);
    *out = m;
    return 0;
}

/* Memory only, and our own only: the loop is dead, and others may have gone before. */
void meta_close(struct meta *m)
{
    if (m->raft != NULL)
        raft_core_close(m->raft);
    if (m->state != NULL)
        meta_state_close(m->state);
    meta_serve_close(m);
    meta_beat_close(m);
    meta_grants_close(m);
    lives_deinit(&m->lives);
    duties_deinit(&m->duties);
    expiry_deinit(&m->expiry);
    follow_deinit(&m->follow);
    calls_deinit(&m->calls);
    watch_deinit(&m->watch);
    replies_deinit(&m->replies);
    feeds_deinit(&m->feeds);
    migration_deinit(&m->migration);
    free(m->entry);
    free(m);
}

void meta_raft_status(struct meta *m, struct raft_core_status *out)
{
    raft_core_status(m->raft, out);
}

bool meta_hears_leader(struct meta *m)
{
    uint64_t silent_ns = loop_now(m->config.loop) - m->alive_ns;

    return meta_leading(m) || (meta_leader(m) != 0 && m->alive_ns != 0 &&
                               silent_ns <= META_LEADER_LOST_MS * NS_PER_MS);
}

static bool is_told_stuck(const struct meta *m, uint32_t node)
{
    for (uint32_t i = 0; i < m->voters_count; i++) {
        if (m->voters[i] == node)
            return (m->voters_stuck >> i & 1) != 0;
    }
    return false;
}

void meta_group(struct meta *m, struct raft_core_status *out)
{
    raft_core_status(m->raft, out);
    if (out->leading)
        return;
    out->leader = meta_hears_leader(m) ? meta_leader(m) : 0;
    if (!is_member(m, out) && m->voters_count > 0) {
        out->members_count = m->voters_count;
        for (uint32_t i = 0; i < m->voters_count; i++)
            out->members[i] =
                (struct raft_core_member){.id = m->voters[i], .role = RAFT_CORE_VOTER};
    }
    for (uint32_t i = 0; out->leader != 0 && i < out->members_count; i++)
        out->members[i].is_stuck = is_told_stuck(m, out->members[i].id);
}

uint32_t meta_peers(struct meta *m, struct meta_peer out[RAFT_SERVERS_MAX])
{
    const struct map *map = feeds_map(&m->feeds);
    struct raft_core_status group;
    uint32_t count = 0;

    meta_group(m, &group);
    for (uint32_t i = 0; map != NULL && i < group.members_count; i++) {
        const struct map_node *peer = map_node(map, group.members[i].id);
        if (peer != NULL && peer->id != m->config.node && peer->addr.port != 0)
            out[count++] = (struct meta_peer){peer->id, peer->addr};
    }
    return count;
}

void meta_step_down(struct meta *m)
{
    meta_hand_over(m, 0);
}

void meta_hand_over(struct meta *m, uint32_t node)
{
    m->step_down_to = node;
    m->step_down_until_ns = loop_now(m->config.loop) + META_STEP_DOWN_MS * NS_PER_MS;
    loop_wake(m->config.loop, &m->propose);
}

bool meta_hands_over(const struct meta *m)
{
    return m->step_down_until_ns != 0;
}

void meta_status(struct meta *m, struct meta_status *out)
{
    struct raft_core_status s;
    struct clocks_verdict clocks;
    const struct map *map = feeds_map(&m->feeds);

    raft_core_status(m->raft, &s);
    *out = (struct meta_status){
        .revision = map == NULL ? 0 : map->revision,
        .leader = meta_leader(m),
        .leading = s.leading,
        .member = is_member(m, &s),
        .calls = m->calls.count,
        .watchers = m->watch.waiting_count,
        .entries_proposed = m->entries_proposed,
        .commands_applied = m->commands_applied,
        .rows_sent = m->watch.rows_sent,
        .clock_off_ms = (uint64_t)llabs(meta_clocks(m, &clocks)),
    };
}
