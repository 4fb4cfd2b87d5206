/*
 * What a node tells the leader: twice a second that it lives and which OSDs it serves, and at once
 * when an OSD cannot be reached. None of it goes through Raft. The leader's answer says who is
 * alive and who leads, so that every node can show it.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/log.h"
#include "base/mark.h"
#include "base/pool.h"
#include "base/text.h"
#include "meta/internal.h"
#include "meta/pack.h"

/* ---- Sending heartbeats ---- */

static void on_beat_reply(struct rpc_call *rpc)
{
    struct meta *m = container_of(rpc, struct meta, beat);

    m->beat_busy = false;
    m->beat_replied = true;
    m->beat_took_ns = loop_now(m->config.loop) - m->beat_sent_ns;
    loop_wake(m->config.loop, &m->tick);
}

static void pack_nodes(struct pack *p, const uint32_t *nodes, uint32_t count)
{
    pack_array(p, count);
    for (uint32_t i = 0; i < count; i++)
        pack_u64(p, nodes[i]);
}

static size_t beat_put(struct meta *m, uint64_t now)
{
    uint32_t nodes[REACH_MAX];
    struct pack p;

    pack_init(&p, m->beat_body, META_BEAT_MAX);
    pack_array(&p, 8);
    pack_u64(&p, m->config.node);
    pack_u64(&p, m->config.node_incarnation);
    pack_array(&p, m->osds_count);
    for (uint32_t i = 0; i < m->osds_count; i++) {
        pack_array(&p, 2);
        pack_u64(&p, m->osds[i].osd);
        pack_u64(&p, m->osds[i].incarnation);
    }
    pack_nodes(&p, nodes, reach_list(&m->missed, now, nodes));
    pack_nodes(&p, nodes, reach_list(&m->strays, now, nodes));
    pack_str(&p, m->config.program);
    pack_u64(&p, m->programs.stamp);
    clocks_lead_put(&m->clock, &p);
    check(!p.failed);
    return p.len;
}

static void beat_send(struct meta *m, uint32_t leader, uint64_t now)
{
    if (leader != m->beat_to) {
        m->beat_version = 0;
        m->clock.is_known = false; /* it leads another clock, or by another way */
    }
    m->beat_to = leader;
    m->beat_sent_ns = now;
    m->beat_wall_ms = loop_wall_ms(m->config.loop);
    m->beat = (struct rpc_call){
        .to = net_endpoint_make(NET_CONTROL, leader),
        .kind = META_RPC_HEARTBEAT,
        .body = {m->beat_body, beat_put(m, now)},
        .body_buf = m->beat_answer,
        .body_buf_size = META_BEAT_ANSWER_MAX,
        .deadline_ns = now + m->config.heartbeat_ms * NS_PER_MS,
        .done = on_beat_reply,
    };
    m->beat_busy = true;
    rpc_call_start(m->config.net, &m->beat);
}

static bool clocks_have_majority(struct meta *m)
{
    const struct map *map = meta_map(m);
    uint32_t up = 0;

    for (uint32_t i = 0; m->clocks_verdict.off_count > 0 && map != NULL && i < map->nodes_count;
         i++)
        up += meta_node_is_up(m, map->nodes[i].id);
    return m->clocks_verdict.middle != 0 && !clocks_are_tied(&m->clocks_verdict, up);
}

/* After each comparison. Until a new estimate counts, the last one runs on. */
static void agree_on_time(struct meta *m)
{
    const uint64_t now = loop_now(m->config.loop);
    const int64_t middle_ms =
        (int64_t)loop_wall_ms(m->config.loop) - clocks_ahead_ms(&m->clocks_verdict, &m->clock);
    const int64_t offset_ms =
        clocks_have_majority(m) && m->clock.is_known ? middle_ms - (int64_t)(now / NS_PER_MS) : 0;

    if (clocks_agree(&m->agreement, offset_ms, now, m->config.down_after_ms * NS_PER_MS))
        m->access.agreed_offset_ms = offset_ms;
}

static void take_clocks(struct meta *m, struct unpack *u)
{
    uint64_t leader_ms = unpack_u64(u, UINT64_MAX);

    clocks_verdict_get(&m->clocks_verdict, u);
    if (!u->failed)
        m->clock = clocks_lead_of(m->beat_wall_ms, m->beat_took_ns / NS_PER_MS, leader_ms);
    agree_on_time(m);
}

static void beat_take_answer(struct meta *m, uint64_t now)
{
    struct unpack u;

    if (!m->beat.answered)
        return;
    PROBE(heartbeat_is_answered, m);
    m->beat_version = m->beat.reply_version;
    unpack_init(&u, m->beat.reply_body);
    unpack_array_exact(&u, 8);
    uint32_t leader = unpack_u32(&u);
    uint64_t revision = unpack_u64(&u, UINT64_MAX);
    uint32_t count = unpack_array(&u, META_NODES_MAX);
    if (u.failed)
        return;
    if (m->beat.status != 0 && m->beat_to == m->hint)
        m->called_ns = 0; /* its call is out of date */
    meta_set_hint(m, leader);
    if (m->beat.status != 0)
        return;
    m->alive_revision = revision;
    memset(m->alive, 0, META_NODES_MAX + 1);
    for (uint32_t i = 0; i < count; i++)
        m->alive[unpack_u64(&u, META_NODES_MAX)] = 1;
    m->voters_count = unpack_array(&u, RAFT_SERVERS_MAX);
    for (uint32_t i = 0; i < m->voters_count; i++)
        m->voters[i] = unpack_u32(&u);
    programs_get(&m->programs, &u);
    take_clocks(m, &u);
    m->voters_stuck = unpack_u32(&u);
    m->alive_ns = now;
}

/* While we lead. Each node has to be heard first. */
static void judge_clocks(struct meta *m, uint64_t now)
{
    uint64_t period_ns = m->config.down_after_ms * NS_PER_MS;

    m->beat_to = 0;
    m->clock = (struct clock_lead){.is_known = true};
    clocks_hear(&m->clocks, m->config.node, &m->clock, now);
    m->clocks_verdict = (struct clocks_verdict){0};
    m->clocks.off_ms = (int64_t)(map_config(meta_map(m), SETTING_HEALTH_CLOCK_SKEW) / NS_PER_MS);
    if (m->duties.reign_ns != 0 && now - m->duties.reign_ns >= period_ns)
        clocks_judge(&m->clocks, now - period_ns, &m->clocks_verdict);
    agree_on_time(m);
}

static void log_clock(struct meta *m)
{
    int64_t ahead_ms = clocks_ahead_ms(&m->clocks_verdict, &m->clock);
    bool is_off =
        (uint64_t)llabs(ahead_ms) * NS_PER_MS > map_config(meta_map(m), SETTING_HEALTH_CLOCK_SKEW);
    char text[32];

    if (m->clocks_verdict.middle == 0 || !m->clock.is_known || is_off == m->clock_is_off)
        return;
    m->clock_is_off = is_off;
    ms_to_str((uint64_t)llabs(ahead_ms), text, sizeof(text));
    if (is_off)
        log_warn("meta", "the clock of this node is %s %s that of node.%u", text,
                 ahead_ms > 0 ? "ahead of" : "behind", m->clocks_verdict.middle);
    else
        log_info("meta", "the clock of this node is right again");
}

/* The leader; and in turn with it somebody else, when it does not answer: whoever reaches both of
 * us tells it. */
static uint32_t beat_to(struct meta *m, uint64_t now)
{
    const struct map *map = meta_map(m);
    uint32_t leader = meta_leader(m), turn = m->beats++;

    if (leader == m->config.node || map == NULL || map->nodes_count == 0 || turn % 2 == 0 ||
        now - m->leader_ns <= META_LEADER_LOST_MS * NS_PER_MS)
        return leader;
    uint32_t other = map->nodes[turn / 2 % map->nodes_count].id;
    return other == m->config.node ? leader : other;
}

void meta_beat_run(struct meta *m, uint64_t now)
{
    const struct map *map = meta_map(m);
    uint32_t missed[REACH_MAX];

    if (m->beat_replied) {
        m->beat_replied = false;
        beat_take_answer(m, now);
        log_clock(m);
    }
    if (now < m->beat_ns || m->beat_busy)
        return;
    programs_heard(&m->programs, m->config.node, m->config.level, m->config.program);
    uint32_t to = beat_to(m, now);
    if (to == 0)
        return;
    if (to != m->config.node) {
        beat_send(m, to, now);
    } else if (map != NULL) {
        duties_heartbeat(&m->duties, now, map, to, m->config.node_incarnation, m->osds,
                         m->osds_count);
        duties_missed(&m->duties, to, missed, reach_list(&m->missed, now, missed));
        judge_clocks(m, now);
        log_clock(m);
    }
    m->beat_ns = loop_period_end(m->config.loop, m->config.heartbeat_ms * NS_PER_MS);
}

void meta_serve_osd(struct meta *m, uint32_t osd, uint32_t incarnation, bool serving)
{
    uint32_t at = 0;

    while (at < m->osds_count && m->osds[at].osd != osd)
        at++;
    if (!serving) {
        if (at < m->osds_count && m->osds[at].incarnation == incarnation)
            m->osds[at] = m->osds[--m->osds_count];
        return;
    }
    check(at < META_OSDS_SERVED_MAX);
    m->osds[at] = (struct meta_osd_state){.osd = osd, .incarnation = incarnation};
    if (at == m->osds_count)
        m->osds_count++;
    m->beat_ns = loop_now(m->config.loop); /* the leader hears of it at once */
    loop_wake(m->config.loop, &m->tick);
}

int64_t meta_clocks(struct meta *m, struct clocks_verdict *out)
{
    uint64_t told_ns = loop_now(m->config.loop) - m->alive_ns;

    if (!meta_leading(m) && (m->alive_ns == 0 || told_ns > m->config.down_after_ms * NS_PER_MS))
        *out = (struct clocks_verdict){0};
    else
        *out = m->clocks_verdict;
    return clocks_ahead_ms(out, &m->clock);
}

uint32_t meta_node_program(struct meta *m, uint32_t node, const char **version)
{
    const struct program *p = programs_of(&m->programs, node);
    /* A leader reports the level of its connection to each node, which is never above its own. */
    const bool is_capped = !meta_leading(m) && m->beat_version != 0 &&
                           m->beat_version < m->config.level && p->level == m->beat_version &&
                           node != m->beat_to;

    *version = p->name;
    if (!is_capped)
        return p->level;
    return node == m->config.node ? m->config.level : 0;
}

bool meta_node_is_up(struct meta *m, uint32_t node)
{
    uint64_t now = loop_now(m->config.loop);

    if (node == m->config.node)
        return true;
    if (meta_leading(m))
        return duties_node_is_alive(&m->duties, node, now);
    if (node > META_NODES_MAX)
        return false;
    bool told = m->alive_ns != 0 && now - m->alive_ns <= m->config.down_after_ms * NS_PER_MS;
    return told ? m->alive[node] != 0 : m->linked[node] != 0;
}

/* ---- Receiving them, as the leader ---- */

/* Returns a bit for each of them that is stuck. */
static uint32_t put_voters(struct meta *m, struct pack *p)
{
    struct raft_core_status s;
    uint32_t count = 0, stuck = 0;

    raft_core_status(m->raft, &s);
    size_t place = pack_array_begin(p);
    for (uint32_t i = 0; i < s.members_count; i++) {
        if (s.members[i].role != RAFT_CORE_VOTER)
            continue;
        pack_u64(p, s.members[i].id);
        stuck |= (uint32_t)s.members[i].is_stuck << count++;
    }
    pack_array_end(p, place, count);
    return stuck;
}

/* `known`: the stamp of the programs that the asker has; NULL: it is not told of any. */
static void beat_answer(struct meta *m, struct rpc_request *req, int status, const uint64_t *known)
{
    const struct map *map = meta_map(m);
    uint32_t count = 0;
    struct pack p;

    pack_init_growing(&p);
    pack_array(&p, known != NULL ? 8 : 4);
    pack_u64(&p, meta_leader(m));
    pack_u64(&p, map == NULL ? 0 : map->revision);
    size_t place = pack_array_begin(&p);
    for (uint32_t i = 0; status == 0 && map != NULL && i < map->nodes_count; i++) {
        uint32_t id = map->nodes[i].id;
        if (p.len + 64 > META_BEAT_MAX || !meta_node_is_up(m, id))
            continue;
        pack_u64(&p, id);
        count++;
    }
    pack_array_end(&p, place, count);
    const uint32_t stuck = put_voters(m, &p);
    if (known != NULL) {
        programs_put(&m->programs, *known, &p,
                     META_BEAT_ANSWER_MAX - CLOCKS_PACKED_MAX - 1 - sizeof(stuck));
        pack_u64(&p, loop_wall_ms(m->config.loop));
        clocks_verdict_put(&m->clocks_verdict, &p);
        pack_u64(&p, stuck);
    }
    replies_send(&m->replies, req, status, (struct slice){p.base, p.len});
    pack_deinit(&p);
}

static uint32_t unpack_nodes(struct unpack *u, uint32_t nodes[REACH_MAX])
{
    uint32_t count = unpack_array(u, REACH_MAX);

    for (uint32_t i = 0; i < count; i++)
        nodes[i] = unpack_u32(u);
    return count;
}

void meta_beat_handle(struct meta *m, struct rpc_request *req)
{
    struct meta_osd_state osds[META_OSDS_SERVED_MAX];
    uint32_t missed[REACH_MAX], strays[REACH_MAX];
    const struct map *map = meta_map(m);
    uint64_t now = loop_now(m->config.loop), known = 0;
    char program[PROGRAM_NAME_MAX] = "";
    struct clock_lead clock = {0};
    struct unpack u;

    unpack_init(&u, req->body);
    bool is_long = unpack_array(&u, 8) == 8;
    uint32_t node = unpack_u32(&u);
    uint32_t incarnation = unpack_u32(&u);
    uint32_t count = unpack_array(&u, META_OSDS_SERVED_MAX);
    for (uint32_t i = 0; i < count; i++) {
        unpack_array_exact(&u, 2);
        osds[i] = (struct meta_osd_state){.osd = unpack_u32(&u)};
        osds[i].incarnation = unpack_u32(&u);
    }
    uint32_t missed_count = unpack_nodes(&u, missed), strays_count = unpack_nodes(&u, strays);
    if (is_long) {
        unpack_text(&u, program, sizeof(program));
        known = unpack_u64(&u, UINT64_MAX);
        clocks_lead_get(&clock, &u);
    }
    if (u.failed || unpack_left(&u) > 0 || node != net_endpoint_id(req->from)) {
        rpc_reply_status(req, -EPROTO);
        return;
    }
    bool leading = meta_leading(m);
    if (leading && map != NULL) {
        duties_heartbeat(&m->duties, now, map, node, incarnation, osds, count);
        duties_missed(&m->duties, node, missed, missed_count);
        duties_strays(&m->duties, node, strays, strays_count);
        duties_level(&m->duties, node, req->version);
        programs_heard(&m->programs, node, req->version, program);
        clocks_hear(&m->clocks, node, &clock, now);
    } else if (!leading) {
        reach_note(&m->strays, node, now + META_STRAY_MS * NS_PER_MS);
    }
    beat_answer(m, req, leading ? 0 : -EAGAIN, is_long ? &known : NULL);
}

/*
 * The leader hears of it with every heartbeat, for as long as it lasts. Whoever found out may not
 * try again, since others serve in its place by then: so this loop goes on trying.
 */
void meta_miss(struct meta *m, uint32_t node, uint64_t now)
{
    if (node == 0 || node == m->config.node)
        return;
    MARK_IF(!reach_has(&m->missed, node, now), node_is_not_reached);
    reach_note(&m->missed, node, now + META_MISSED_MS * NS_PER_MS);
    net_want(m->config.net, net_endpoint_make(NET_CONTROL, node), true);
}

/* ---- Reports ---- */

/* 0: the OSD is unknown. */
static uint32_t node_of_osd(struct meta *m, uint32_t id)
{
    const struct map_osd *osd = meta_map(m) != NULL ? map_osd(meta_map(m), id) : NULL;

    return osd != NULL ? osd->node : 0;
}

static uint32_t report_receiver(void *arg, const struct report *r)
{
    struct meta *m = arg;
    uint32_t leader = meta_leader(m);
    const uint32_t node = node_of_osd(m, r->osd);

    if (!r->refused) {
        meta_miss(m, node, loop_now(m->config.loop));
        return 0;
    }
    meta_note_refusal(m, node);
    if (!meta_may_have_exited(m, node))
        return 0;
    if (leader != 0 && leader != m->config.node)
        return leader;
    duties_report(&m->duties, r->osd, r->incarnation, r->refused);
    loop_wake(m->config.loop, &m->tick);
    return 0;
}

void meta_report_handle(struct meta *m, struct rpc_request *req)
{
    struct unpack u;

    unpack_init(&u, req->body);
    unpack_array_exact(&u, 3);
    uint32_t osd = unpack_u32(&u);
    uint32_t incarnation = unpack_u32(&u);
    bool refused = unpack_bool(&u);
    if (u.failed || unpack_left(&u) > 0) {
        rpc_reply_status(req, -EPROTO);
        return;
    }
    if (meta_may_have_exited(m, node_of_osd(m, osd))) {
        if (host_is_client(req->from_host))
            net_kick(m->config.net); /* its word is no proof, so we try that node ourselves */
        else
            duties_report(&m->duties, osd, incarnation, refused);
    }
    loop_wake(m->config.loop, &m->tick);
    rpc_reply_status(req, 0);
}

void meta_beat_open(struct meta *m)
{
    m->beat_body = mem_zalloc(META_BEAT_MAX);
    m->beat_answer = mem_zalloc(META_BEAT_ANSWER_MAX);
    uint64_t stamp;
    loop_random(m->config.loop, &stamp, sizeof(stamp));
    programs_init(&m->programs, stamp);
    clocks_init(&m->clocks);
    m->alive = mem_zalloc(META_NODES_MAX + 1);
    m->linked = mem_zalloc(META_NODES_MAX + 1);
    m->reports.loop = m->config.loop;
    m->reports.net = m->config.net;
    m->reports.receiver = report_receiver;
    m->reports.arg = m;
}

void meta_beat_close(struct meta *m)
{
    free(m->beat_body);
    free(m->beat_answer);
    programs_deinit(&m->programs);
    clocks_deinit(&m->clocks);
    free(m->alive);
    free(m->linked);
}
