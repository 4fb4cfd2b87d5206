#include "tests/sim/faults/faults.h"

#include <string.h>

#include "tests/sim/faults/atlas.h"
#include "tests/sim/cluster/stops.h"
#include "tests/sim/operators/owners.h"

/*
 * The weather. Each seed has its own: which kinds of faults there are, and how often. A fault that
 * is over is judged a little later: did it hit something?
 */

enum {
    AFTERMATH_MS = 1500, /* what a fault did may show only when it is over */
    STEP_MS = 20,        /* how often faults_step() is called */
};

static const char *const names[FAULT_KINDS] = {
    [FAULT_CRASH] = "crashes",
    [FAULT_POWER] = "power_losses",
    [FAULT_ALL] = "blackouts",
    [FAULT_AGAIN] = "crashes_in_recovery",
    [FAULT_CUT] = "partitions",
    [FAULT_PAUSE] = "pauses",
    [FAULT_SLOW_NET] = "slow_nets",
    [FAULT_SLOW_DISK] = "slow_disks",
    [FAULT_SWITCH] = "primary_switches",
    [FAULT_DEPOSE] = "depositions",
    [FAULT_ROT] = "rotten_blocks",
    [FAULT_READ] = "read_errors",
    [FAULT_MOVE] = "moves",
    [FAULT_STUCK] = "stuck_disks",
    [FAULT_LIE] = "lost_writes",
    [FAULT_CLOCK] = "clock_jumps",
    [FAULT_LEADER] = "leader_losses",
    [FAULT_UNDO] = "disks_put_back",
    [FAULT_BACK] = "storage_cuts",
    [FAULT_DISK] = "failed_disks",
    [FAULT_BLANK] = "swapped_disks",
    [FAULT_RAFT_DISK] = "raft_disk_errors",
    [FAULT_EXCESS] = "excesses",
    [FAULT_TRIGGERED] = "triggered",
    [FAULT_FULL] = "full_disks",
    [FAULT_HOLD] = "old_maps",
    [FAULT_RESTART] = "orderly_restarts",
    [FAULT_LOG] = "damaged_logs",
    [FAULT_WIPE] = "wiped_nodes",
    [FAULT_ROOM] = "full_file_systems",
    [FAULT_LINK] = "site_links",
    [FAULT_SITE] = "site_losses",
    [FAULT_GAP] = "log_gaps",
};

const char *fault_name(enum fault_kind kind)
{
    check(kind < FAULT_KINDS);
    return names[kind];
}

/* Or one that will be. */
uint32_t faults_any_node(const struct run *r, struct prng *p)
{
    return (uint32_t)prng_below(p, r->nodes_count);
}

/* By its place in the cluster. */
uint32_t faults_any_disk(const struct run *r, struct prng *p)
{
    uint32_t node = faults_any_node(r, p);
    bool second = r->cluster.options.osds > 1 && prng_chance(p, 1, 2);

    if (cluster_is_witness(&r->cluster, node)) /* a new disk there would get data */
        node++;
    return node + (second ? CLUSTER_NODES : 0);
}

uint32_t faults_node_of(uint32_t disk)
{
    return disk % CLUSTER_NODES;
}

/* ---- Did it hit something? ---- */

static uint64_t retries_of(const struct cluster_node *n)
{
    struct client_status st = {0};

    if (n->running && n->client != NULL)
        client_status(n->client, &st);
    return st.retries_total;
}

static uint64_t impact_now(struct run *r)
{
    uint64_t impact = r->retries_gone + r->result->unknown, epochs = 0;

    for (uint32_t i = 0; i < r->nodes_count; i++) {
        impact += retries_of(&r->cluster.nodes[i]);
        uint64_t sum = cluster_epochs(&r->cluster, i);
        if (sum > epochs)
            epochs = sum;
    }
    return impact + epochs;
}

void faults_begun(struct run *r, enum fault_kind kind, uint64_t lasts_ns)
{
    r->result->faults++;
    r->result->by_kind[kind]++;
    run_note(r, names[kind], r->fault_number, lasts_ns / NS_PER_MS);
    for (uint32_t i = 0; i < FAULTS_MAX; i++) {
        struct fault *f = &r->faults[i];
        if (f->open)
            continue;
        *f = (struct fault){
            .open = true,
            .kind = kind,
            .impact = impact_now(r),
            .over_ns = sim_now(r->sim) + lasts_ns + AFTERMATH_MS * NS_PER_MS,
        };
        return;
    }
}

static void faults_judge(struct run *r)
{
    for (uint32_t i = 0; i < FAULTS_MAX; i++) {
        struct fault *f = &r->faults[i];
        if (!f->open || sim_now(r->sim) < f->over_ns)
            continue;
        f->open = false;
        r->result->hits += impact_now(r) > f->impact;
    }
}

/* ---- Processes ---- */

uint64_t faults_outage_ns(struct prng *p)
{
    static const uint32_t ms[] = {20, 60, 200, 700, 1500, 3500, 6000};

    return (ms[prng_below(p, COUNT_OF(ms))] + prng_below(p, 100)) * NS_PER_MS;
}

void faults_end_node(struct run *r, uint32_t i, bool power, uint64_t back_ns)
{
    struct cluster_node *n = &r->cluster.nodes[i];

    r->retries_gone += retries_of(n);
    workers_lost(r, i);
    if (atlas_is_frail(r, i)) {
        r->put_back = true;
        r->put_back_ns = sim_now(r->sim);
    }
    sim_disk_clear_faults(n->host);
    cluster_crash_node(&r->cluster, i, power);
    guest_lost(r->guest, i, power);
    r->restart_ns[i] = back_ns;
    r->raft_disk_ns[i] = r->hold_ns[i] = 0;
}

void faults_kill_node(struct run *r, uint32_t i, bool power, uint64_t outage)
{
    if (r->restart_ns[i] != 0 || r->cluster.nodes[i].stopped)
        return;
    run_note(r, power ? "power loss of node, back in ms" : "crash of node, back in ms", i + 1,
             outage / NS_PER_MS);
    faults_end_node(r, i, power, sim_now(r->sim) + outage);
}

static void begin_crash(struct run *r, uint32_t i, bool power)
{
    uint64_t outage = faults_outage_ns(sim_prng(r->sim));

    if (r->restart_ns[i] != 0 || !atlas_allows(r, power ? FAULT_POWER : FAULT_CRASH))
        return;
    faults_begun(r, power ? FAULT_POWER : FAULT_CRASH, outage);
    faults_kill_node(r, i, power, outage);
}

/* Its process ends when that is done, or at once if something else happens to it. */
void faults_restart_node(struct run *r, uint32_t i)
{
    struct cluster_node *n = &r->cluster.nodes[i];

    if (r->restart_ns[i] != 0 || n->stopped || n->stop.state != STOP_NONE)
        return;
    r->stop_outage_ns[i] = faults_outage_ns(sim_prng(r->sim)) / 2;
    faults_begun(r, FAULT_RESTART, 2 * NS_PER_S + r->stop_outage_ns[i]);
    run_note(r, "stops in order: node", i + 1, 0);
    stop_begin(n);
}

static void begin_blackout(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    bool power = prng_chance(p, 2, 3);

    faults_begun(r, FAULT_ALL, 3 * NS_PER_S);
    for (uint32_t i = 0; i < r->nodes_count; i++)
        faults_kill_node(r, i, power, (20 + prng_below(p, 1500)) * NS_PER_MS);
}

/* The next restart is followed by a crash of somebody, early enough to meet recovery. */
static void plan_crash_again(struct run *r)
{
    if (r->again_ns == 0)
        r->again_ns = UINT64_MAX;
}

static void crash_again(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint32_t i = faults_any_node(r, p);
    uint64_t outage = faults_outage_ns(p) / 4;

    r->again_ns = 0;
    if (r->restart_ns[i] != 0)
        return;
    faults_begun(r, FAULT_AGAIN, outage);
    faults_kill_node(r, i, prng_chance(p, 1, 2), outage);
}

static void begin_pause(struct run *r)
{
    static const uint32_t ms[] = {150, 600, 1500, 3200, 5000}; /* a lease is 3 s */
    struct prng *p = sim_prng(r->sim);
    uint32_t i = faults_any_node(r, p);
    uint64_t ns = (ms[prng_below(p, COUNT_OF(ms))] + prng_below(p, 200)) * NS_PER_MS;

    if (r->restart_ns[i] != 0)
        return;
    faults_begun(r, FAULT_PAUSE, ns);
    run_note(r, "pause of node, ms", i + 1, ns / NS_PER_MS);
    sim_host_pause(r->cluster.nodes[i].host, ns);
}

/*
 * What a node hears of the cluster's state, and says of itself, stops; its OSD and its clients go
 * on by what they know. Others take it for dead, or its primaries are given away meanwhile.
 */
static void node_hold(struct run *r, uint32_t i, uint64_t ns)
{
    const struct cluster_node *n = &r->cluster.nodes[i];

    if (!n->running || n->stopped)
        return;
    run_note(r, "control thread stands still on node, ms", i + 1, ns / NS_PER_MS);
    sim_loop_hold(n->control_loop, ns);
    r->hold_ns[i] = sim_now(r->sim) + ns;
}

static void begin_hold(struct run *r)
{
    static const uint32_t ms[] = {300, 1500, 5000, 9000}; /* a lease is 3 s */
    struct prng *p = sim_prng(r->sim);
    uint32_t i = prng_chance(p, 1, 2) ? faults_busiest_primary(r) : faults_any_node(r, p);
    uint64_t ns = (ms[prng_below(p, COUNT_OF(ms))] + prng_below(p, 1000)) * NS_PER_MS;
    uint32_t to = (i + 1 + (uint32_t)prng_below(p, 2)) % CLUSTER_FOUNDERS;

    if (r->restart_ns[i] != 0 || r->hold_ns[i] != 0)
        return;
    faults_begun(r, FAULT_HOLD, ns);
    node_hold(r, i, ns);
    if (r->depose_ns != 0 || i >= CLUSTER_FOUNDERS || r->restart_ns[to] != 0 ||
        prng_chance(p, 1, 2))
        return;
    r->depose_ns = sim_now(r->sim) + prng_below(p, 300) * NS_PER_MS;
    r->busy_ns = sim_now(r->sim) + ns;
    r->depose_to = to;
    r->depose_at = to;
}

/* ---- Network ---- */

void faults_cut_pair(struct run *r, uint32_t a, uint32_t b, uint32_t ways)
{
    if ((ways & 1) != 0)
        sim_net_cut(r->sim, a, b, true);
    if ((ways & 2) != 0)
        sim_net_cut(r->sim, b, a, true);
}

/* A founder from both others, from one, or everybody from everybody; both ways, or only one. The
 * others are on one of the sides. */
void faults_cut_as(struct run *r, enum fault_kind as)
{
    struct prng *p = sim_prng(r->sim);
    uint32_t a = 1 + (uint32_t)prng_below(p, CLUSTER_FOUNDERS);
    uint32_t b = a % CLUSTER_FOUNDERS + 1, c = b % CLUSTER_FOUNDERS + 1;
    uint32_t ways = prng_chance(p, 1, 2) ? 3 : 1 + (uint32_t)prng_below(p, 2);
    uint32_t kind = (uint32_t)prng_below(p, 8);
    uint64_t ns = (200 + prng_below(p, prng_chance(p, 1, 2) ? 1500 : 6000)) * NS_PER_MS;

    if (r->cut_ns != 0)
        return;
    faults_begun(r, as, ns);
    run_note(r, "partition of node, kind", a, kind << 4 | ways);
    faults_cut_pair(r, a, b, ways);
    if (kind < 5)
        faults_cut_pair(r, a, c, prng_chance(p, 1, 4) ? 3 : ways);
    if (kind == 0)
        faults_cut_pair(r, b, c, 3);
    for (uint32_t i = CLUSTER_FOUNDERS; i < r->nodes_count; i++) {
        if (cluster_has_node(&r->cluster, i) && prng_chance(p, 3, 4))
            faults_cut_pair(r, prng_chance(p, 1, 3) ? b : a, i + 1, ways);
    }
    r->cut_ns = sim_now(r->sim) + ns;
}

void fault_slow_net(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint64_t ns = (500 + prng_below(p, 4000)) * NS_PER_MS;

    if (r->slow_net_ns != 0)
        return;
    faults_begun(r, FAULT_SLOW_NET, ns);
    run_note(r, "slow network, ms", ns / NS_PER_MS, 0);
    sim_net_set_slow(r->sim, 1, 5 + (uint32_t)prng_below(p, 50),
                     (1 + prng_below(p, 800)) * NS_PER_MS);
    r->slow_net_ns = sim_now(r->sim) + ns;
    if (prng_chance(p, 1, 2)) /* with leases whose answers were slow */
        r->depose_next_ns = r->slow_net_ns;
}

/* ---- Time ---- */

bool faults_is_due(uint64_t *at, uint64_t now)
{
    if (*at == 0 || *at == UINT64_MAX || now < *at)
        return false;
    *at = 0;
    return true;
}

static void begin_any_crash(struct run *r)
{
    begin_crash(r, faults_any_node(r, sim_prng(r->sim)), false);
}

static void begin_power_loss(struct run *r)
{
    begin_crash(r, faults_any_node(r, sim_prng(r->sim)), true);
}

static void begin_restart(struct run *r)
{
    faults_restart_node(r, faults_any_node(r, sim_prng(r->sim)));
}

static void begin_cut(struct run *r)
{
    faults_cut_as(r, FAULT_CUT);
}

/* Each of them maybe in vain: the atlas forbids it, or there is such a fault already. */
static void (*const kinds[FAULT_KINDS])(struct run *r) = {
    [FAULT_CRASH] = begin_any_crash,   [FAULT_POWER] = begin_power_loss,
    [FAULT_ALL] = begin_blackout,      [FAULT_AGAIN] = plan_crash_again,
    [FAULT_CUT] = begin_cut,           [FAULT_PAUSE] = begin_pause,
    [FAULT_SLOW_NET] = fault_slow_net, [FAULT_SLOW_DISK] = fault_slow_disk,
    [FAULT_SWITCH] = fault_switch,     [FAULT_DEPOSE] = fault_depose,
    [FAULT_ROT] = fault_rot,           [FAULT_READ] = fault_read_error,
    [FAULT_MOVE] = fault_move,         [FAULT_STUCK] = fault_stuck,
    [FAULT_LIE] = fault_lie,           [FAULT_CLOCK] = fault_clock,
    [FAULT_LEADER] = fault_leader,     [FAULT_UNDO] = fault_put_back,
    [FAULT_BACK] = fault_back,         [FAULT_DISK] = fault_disk,
    [FAULT_BLANK] = fault_blank,       [FAULT_RAFT_DISK] = fault_raft_disk,
    [FAULT_FULL] = fault_full,         [FAULT_HOLD] = begin_hold,
    [FAULT_RESTART] = begin_restart,   [FAULT_LOG] = fault_log,
    [FAULT_WIPE] = fault_wipe,         [FAULT_ROOM] = fault_room,
    [FAULT_LINK] = fault_link,         [FAULT_SITE] = fault_site,
    [FAULT_GAP] = fault_gap,
};

void faults_init(struct run *r)
{
    static const uint32_t most[FAULT_KINDS] = {
        [FAULT_CRASH] = 4,     [FAULT_POWER] = 4,  [FAULT_ALL] = 1,      [FAULT_AGAIN] = 3,
        [FAULT_CUT] = 8,       [FAULT_PAUSE] = 5,  [FAULT_SLOW_NET] = 3, [FAULT_SLOW_DISK] = 3,
        [FAULT_SWITCH] = 5,    [FAULT_DEPOSE] = 8, [FAULT_ROT] = 2,      [FAULT_READ] = 1,
        [FAULT_MOVE] = 6,      [FAULT_STUCK] = 2,  [FAULT_LIE] = 2,      [FAULT_CLOCK] = 1,
        [FAULT_LEADER] = 3,    [FAULT_BACK] = 4,   [FAULT_DISK] = 1,     [FAULT_BLANK] = 1,
        [FAULT_RAFT_DISK] = 1, [FAULT_UNDO] = 3,
    };
    static const uint32_t gaps_ms[] = {1000, 1800, 3000};
    struct prng *p = sim_prng(r->sim), full;

    for (uint32_t k = 0; k < FAULT_FULL; k++)
        r->weights[k] = (uint32_t)prng_below(p, most[k] + 1);
    prng_init(&full,
              mix64(r->result->seed ^ 0x66756c6cull)); /* seeds without it stay as they are */
    r->weights[FAULT_FULL] = prng_chance(&full, 1, 5) ? 2 : 0;
    r->weights[FAULT_HOLD] = prng_chance(&full, 1, 3) ? 3 : 0;
    r->weights[FAULT_LOG] = prng_chance(&full, 1, 4) ? 4 : 0;
    r->weights[FAULT_WIPE] = prng_chance(&full, 1, 6) ? 3 : 0;
    bool five = run_knob(r, KNOB_FIVE, prng_chance(&full, 1, 8)) != 0;
    r->weights[FAULT_RESTART] = prng_chance(&full, 1, 3) ? 4 : 0;
    r->weights[FAULT_ROOM] = prng_chance(&full, 1, 5) ? 3 : 0;
    r->weights[FAULT_GAP] = r->result->seed > 20 && prng_chance(&full, 1, 8) ? 10 : 0;
    if (r->layouts.kind != LAYOUT_FLAT) {
        five = true;
        r->weights[FAULT_LINK] = 8;
        r->weights[FAULT_SITE] = 4;
    }
    r->nodes_count = five ? CLUSTER_NODES : CLUSTER_NODES_USUAL;
    r->weights[FAULT_CUT]++; /* no seed is without any */
    r->weights[FAULT_DEPOSE] += 2;
    r->weights[FAULT_MOVE]++;
    bool moves = prng_chance(p, 1, 6); /* most of the time: what moves leave is met rarely */
    bool joins = moves || prng_chance(p, 1, 2); /* somebody does, at some time */
    uint64_t join_s = joins ? 5 + prng_below(p, 20) : 0;
    join_s = run_knob(r, KNOB_JOIN_S, five ? 3 : join_s); /* then there are five voters soon */
    for (uint32_t i = CLUSTER_FOUNDERS; i < CLUSTER_NODES; i++)
        r->restart_ns[i] = join_s != 0 && i < r->nodes_count ? join_s * NS_PER_S : UINT64_MAX;
    r->fault_gap_ms = run_knob(r, KNOB_GAP_MS, gaps_ms[prng_below(p, COUNT_OF(gaps_ms))]);
    r->weights[FAULT_MOVE] += moves ? 30 : 0;
    if (prng_chance(p, 1, 2)) { /* or else the windows between processes are met too rarely */
        for (uint32_t k = FAULT_STUCK; k < FAULT_KINDS; k++)
            r->weights[k] =
                k == FAULT_UNDO || k == FAULT_BACK || k >= FAULT_FULL ? r->weights[k] : 0;
    }
    const bool draws_busy = r->result->seed > 20 && mix64(r->result->seed ^ 0x62757379ull) % 6 == 0;
    r->has_busy_disks = run_knob(r, KNOB_BUSY, draws_busy) != 0;
    r->weights[FAULT_SLOW_DISK] += r->has_busy_disks ? 8 : 0;
    faults_trigger_init(r);
    if (r->files != NULL) /* their owners look at clocks */
        r->weights[FAULT_CLOCK] += 2;
    bool only = run_knob(r, KNOB_ONLY, 0) != 0;
    for (uint32_t k = 0; k < FAULT_KINDS; k++) {
        if (only)
            r->weights[k] = 0;
        if (r->options->knobs.weights[k] != KNOB_UNSET)
            r->weights[k] = (uint32_t)r->options->knobs.weights[k];
        if (atlas_takes_data((enum fault_kind)k) && !coded_spares_data(r) && !only)
            r->weights[k] = 0;
        if (atlas_takes_data((enum fault_kind)k) && !coded_spares_data(r) && r->weights[k] > 0)
            r->trigger.mark = MARKS_MAX; /* a node that falls would be one loss too many */
        r->weights_sum += r->weights[k];
    }
}

bool faults_is_listed(const struct run *r, uint32_t number)
{
    for (uint32_t i = 0; i < r->options->listed_count; i++) {
        if (r->options->listed[i] == number)
            return true;
    }
    return false;
}

/*
 * The number of a fault is that of its moment, and its randomness is its own: so it is the same
 * fault whether or not others begin, and a list of some of them says what the weather is.
 */
static bool fault_begin_numbered(struct run *r, uint32_t number, uint64_t num, uint64_t den)
{
    struct prng *p = sim_prng(r->sim), saved = *p, own;

    prng_init(&own, mix64(r->result->seed ^ 0x6661756c74ull) + number);
    bool begins = prng_chance(&own, num, den) && r->weights_sum > 0;
    if (r->options->listed_only)
        begins = faults_is_listed(r, number) && r->weights_sum > 0;
    if (!begins)
        return false;
    uint32_t at = (uint32_t)prng_below(&own, r->weights_sum), kind = 0;
    while (at >= r->weights[kind])
        at -= r->weights[kind++];
    if (r->result->begun_count < FAULTS_LISTED_MAX)
        r->result->begun[r->result->begun_count++] = number;
    r->fault_number = number;
    *p = own;
    if (kinds[kind] != NULL) /* the others have no weight, if nobody has set one */
        kinds[kind](r);
    *p = saved;
    r->fault_number = 0;
    return true;
}

/* A simulated turn takes microseconds. Only behind a long one do requests pile up, and form batches. */
static void loops_fall_behind(struct run *r)
{
    enum { TURN_MS_MAX = 12 };

    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        const struct cluster_osd *o = &r->cluster.osds[i];
        const uint64_t draw = mix64(r->result->seed ^ ((uint64_t)r->fault_step << 8 | i));
        if (o->object != NULL && !sim_loop_is_dead(o->loop))
            sim_loop_hold(o->loop, draw % (TURN_MS_MAX * NS_PER_MS));
    }
}

static void faults_begin_some(struct run *r)
{
    uint32_t more = r->bursting ? 3 : 1; /* best while much is in flight */
    uint32_t number = FAULT_FIRST + FAULTS_AT_ONCE * r->fault_step++;

    if (r->has_busy_disks)
        loops_fall_behind(r);
    if (!fault_begin_numbered(r, number, more * STEP_MS, r->fault_gap_ms) &&
        !r->options->listed_only)
        return;
    for (uint32_t i = 1; i < FAULTS_AT_ONCE; i++) { /* some come together */
        if (!fault_begin_numbered(r, number + i, 1, 20) && !r->options->listed_only)
            return;
    }
}

static void node_look(struct run *r, uint32_t i, uint64_t now)
{
    struct cluster_node *n = &r->cluster.nodes[i];

    if (!n->stopped && stop_step(n))
        faults_end_node(r, i, false, now + r->stop_outage_ns[i]);
    if (n->running && n->stopped) {
        if (!n->may_stop && r->raft_disk_ns[i] == 0 && !upgrade_takes_stop(r, i))
            run_fail(r, "node %u stopped: %.100s", i + 1, n->stopped_why);
        run_note(r, "node stopped by itself", i + 1, 0);
        faults_end_node(r, i, false, now + 500 * NS_PER_MS);
    }
    if (!faults_is_due(&r->restart_ns[i], now))
        return;
    if (!cluster_node_may_start(&r->cluster, i)) {
        r->restart_ns[i] = now + STEP_MS * NS_PER_MS;
        return;
    }
    run_note(r, "start of node", i + 1, 0);
    for (uint32_t disk = i; disk < cluster_osds(&r->cluster); disk += CLUSTER_NODES)
        faults_prepare_disk(r, disk, now);
    upgrade_install(r, i);
    cluster_start_node(&r->cluster, i);
    workers_start(r, i);
    r->busy_ns = now + 800 * NS_PER_MS;
    if (r->again_ns == UINT64_MAX)
        r->again_ns = now + (50 + prng_below(sim_prng(r->sim), 1500)) * NS_PER_MS;
}

void faults_due(struct run *r)
{
    uint64_t now = sim_now(r->sim);

    if (faults_is_due(&r->dead_ns, now))
        faults_declare_dead(r);
    if (faults_is_due(&r->cut_ns, now)) {
        run_note(r, "the partition ends", 0, 0);
        r->dead_ns = 0;
        sim_net_heal_all(r->sim);
    }
    if (!faults_is_due(&r->move_ns, now))
        faults_move_some(r);
    faults_look_at_lie(r);
    if (faults_is_due(&r->lie_ns, now))
        sim_disk_clear_lies(r->cluster.nodes[faults_node_of(r->liar)].host);
    if (faults_is_due(&r->slow_net_ns, now))
        sim_net_set_slow(r->sim, 0, 1, 0);
    for (uint32_t i = 0; i < r->nodes_count; i++) {
        faults_is_due(&r->stuck_ns[i], now);
        faults_is_due(&r->hold_ns[i], now);
        faults_look_at_disks(r, i, now);
        faults_look_at_raft(r, i, now);
        r->log_is_bad[i] = r->log_is_bad[i] && !faults_hears_leader(r, i);
        if (faults_is_due(&r->slow_disk_ns[i], now))
            sim_disk_set_slow(r->cluster.nodes[i].host, 0, 1, 0);
        node_look(r, i, now);
    }
    if (faults_is_due(&r->again_ns, now))
        crash_again(r);
    if (faults_is_due(&r->depose_next_ns, now))
        fault_depose(r);
    if (faults_is_due(&r->depose_ns, now))
        faults_depose(r);
    shares_step(r);
    owners_operate(r);
    splits_step(r);
    layouts_step(r);
    r->wiped = r->wiped && !cluster_raft_is_whole(&r->cluster);
    faults_judge(r);
}

void faults_step(struct run *r)
{
    upgrade_step(r);
    paging_step(r);
    faults_due(r);
    faults_keep_disk(r);
    faults_look_at_put_back(r, sim_now(r->sim));
    faults_begin_some(r);
}

/* Everything ends at once, but for pauses, which are over soon. */
void faults_heal(struct run *r)
{
    shares_heal(r);
    r->owners.is_over = true;
    splits_heal(r);
    layouts_heal(r);
    r->again_ns = r->depose_ns = r->depose_next_ns = r->dead_ns = 0;
    r->cut_ns = r->slow_net_ns = r->move_ns = r->lie_ns = 1;
    for (uint32_t i = 0; i < r->nodes_count; i++) {
        if (r->cluster.nodes[i].stop.state != STOP_NONE)
            faults_end_node(r, i, false, 1);
        r->slow_disk_ns[i] = 1;
        if (r->raft_disk_ns[i] > sim_now(r->sim))
            r->raft_disk_ns[i] = sim_now(r->sim);
        if (r->restart_ns[i] != 0 && r->restart_ns[i] != UINT64_MAX)
            r->restart_ns[i] = 1;
    }
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        r->full_ns[i] = r->full_ns[i] != 0;
        r->room_ns[i] = r->room_ns[i] != 0;
        r->disk_ns[i] = r->disk_ns[i] != 0;
    }
    faults_due(r);
}

void faults_last(struct run *r)
{
    struct prng *p = sim_prng(r->sim);

    if (r->options->listed_only && !faults_is_listed(r, FAULT_LAST))
        return;
    r->fault_number = FAULT_LAST;
    if (r->result->begun_count < FAULTS_LISTED_MAX)
        r->result->begun[r->result->begun_count++] = FAULT_LAST;
    if (prng_chance(p, 3, 4)) { /* much is on one device and not yet on the others */
        sim_net_set_slow(r->sim, 1, 2, 500 * NS_PER_MS);
        r->slow_net_ns = sim_now(r->sim) + 200 * NS_PER_MS;
        sim_run_until(r->sim, sim_now(r->sim) + (1 + prng_below(p, 8)) * NS_PER_MS);
    }
    switch (prng_below(p, 4)) {
    case 0:
        begin_blackout(r);
        return;
    case 1:
        fault_depose(r);
        return;
    default:
        begin_crash(r, faults_busiest_primary(r), prng_chance(p, 1, 2));
        return;
    }
}
