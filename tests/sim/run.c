#include "tests/sim/run.h"

#include <sqlite3.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/mark.h"
#include "base/pool.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "tests/sim/faults/atlas.h"
#include "tests/sim/checks/checks.h"
#include "tests/sim/checks/core.h"
#include "tests/sim/cluster/disks.h"
#include "tests/sim/mutants.h"
#include "tests/sim/operators/absences.h"
#include "tests/sim/operators/crowding.h"
#include "tests/sim/operators/doubts.h"
#include "tests/sim/operators/outages.h"
#include "tests/sim/operators/owners.h"
#include "tests/sim/operators/shutdowns.h"
#include "tests/sim/operators/suspension.h"
#include "tests/sim/cluster/services.h"
#include "tests/sim/story.h"

enum {
    IMAGE_BYTES = 64 << 20,
    POOL_PGS = 16,
    STEP_MS = 20,
    HEAL_LIMIT_S = 60,
    GIVE_UP_S = 50, /* for recoveries to do without a lost block */
    ROTTEN_OBJECTS = 200,
    LEVEL_LIMIT_S = 5, /* for the feature level to rise, with all nodes there */
    QUIET_MS = 1000,
    LET_GO_MS = 3000, /* from its beginning */
    ATTEMPT_LIMIT_S = 10,
    VOTER_DEAD_MS = 8000
};

/* ---- What is said ---- */

struct sim_sink {
    struct log_sink sink;
    struct sim *sim;
};

static void sink_write(struct log_sink *sink, const char *line, uint32_t len)
{
    (void)sink;
    fwrite(line, 1, len, stderr);
}

static uint64_t sink_wall_us(struct log_sink *sink)
{
    struct sim_sink *s = container_of(sink, struct sim_sink, sink);

    return sim_now(s->sim) / 1000;
}

void run_fail(struct run *r, const char *format, ...)
{
    char text[sizeof(r->result->why)];
    va_list args;

    va_start(args, format);
    vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    run_note(r, text, 0, 0);
    if (r->result->why[0] == 0)
        memcpy(r->result->why, text, sizeof(text));
}

void run_options_init(struct run_options *o)
{
    *o = (struct run_options){.story = REGISTERS};
    memset(&o->knobs, 0xff, sizeof(o->knobs)); /* KNOB_UNSET */
}

uint64_t run_knob(const struct run *r, enum knob knob, uint64_t chosen)
{
    uint64_t set = r->options->knobs.own[knob];

    return set != KNOB_UNSET ? set : chosen;
}

static bool run_failed(const struct run *r)
{
    return r->result->why[0] != 0;
}

void run_note(struct run *r, const char *what, uint64_t a, uint64_t b)
{
    if (r->options->trace)
        fprintf(stderr, "-- %9.3f ms: %s %llu %llu\n", (double)sim_now(r->sim) / 1e6, what,
                (unsigned long long)a, (unsigned long long)b);
}

static bool run_watch(void *arg)
{
    struct run *r = arg;

    if (story_is_close(r->story))
        story_look(r->story);
    return r->trigger.pending;
}

void run_until(struct run *r, uint64_t ns)
{
    bool watched = story_is_close(r->story) || r->trigger.mark < MARKS_MAX;

    if (!watched)
        sim_run_until(r->sim, ns);
    while (watched && sim_now(r->sim) < ns) {
        uint64_t at = r->trigger.at_ns != 0 && r->trigger.at_ns < ns ? r->trigger.at_ns : ns;
        sim_run_until_true(r->sim, run_watch, r, at);
        if (r->trigger.pending || (r->trigger.at_ns != 0 && sim_now(r->sim) >= r->trigger.at_ns))
            faults_trigger(r);
    }
    story_step(r->story);
    upgrade_look(r);
    movers_step(r->movers);
    images_step(r->images);
    scatter_step(r->scatter);
    snaps_step(r->snaps);
    rollbacks_step(r->rollbacks);
    guest_step(r->guest);
    residents_step(r->residents);
    files_step(r->files);
    families_step(r->families);
    resizes_step(r->resizes);
    small_step(r->small);
    attachments_step(r->attachments);
    sparse_step(r->sparse);
    sessions_step(r->sessions);
    multipath_step(r->multipath);
    rivals_step(r->rivals);
    converts_step(r->converts);
    converted_step(r->converted);
    copiers_step(r->copiers);
}

static void dump_osds(const char *what, const uint32_t *osds, uint32_t count)
{
    fprintf(stderr, " %s", what);
    for (uint32_t i = 0; i < count; i++)
        fprintf(stderr, " %u", osds[i]);
}

static void dump_pgs(const struct map *map)
{
    for (uint32_t i = 0; map != NULL && i < map->pgs_count; i++) {
        const struct map_pg *pg = &map->pgs[i];
        fprintf(stderr, "  pg %llx epoch %u primary %u%s", (unsigned long long)pg->id, pg->epoch,
                pg->primary, pg->active ? "" : " inactive");
        dump_osds("on", pg->set, pg->set_count);
        dump_osds("to", pg->target, pg->target_count);
        if (pg->holders_count > 0)
            dump_osds("by position", pg->holders, pg->holders_count);
        for (uint32_t k = 0; k < pg->stale_count; k++)
            fprintf(stderr, " stale %u:%llx", pg->stale[k].osd,
                    (unsigned long long)pg->stale[k].version);
        fprintf(stderr, "\n");
    }
}

static void dump_raft(const struct cluster_node *n)
{
    struct raft_core_status st;

    meta_raft_status(n->meta, &st);
    fprintf(stderr,
            "node %u: raft state %d term %llu leader %u last %llu commit %llu applied %llu "
            "snapshot %llu members",
            n->id, (int)st.state, (unsigned long long)st.term, st.leader,
            (unsigned long long)st.last_index, (unsigned long long)st.commit_index,
            (unsigned long long)st.applied_index, (unsigned long long)st.snapshot_index);
    for (uint32_t k = 0; k < st.members_count; k++)
        fprintf(stderr, " %u:%d", st.members[k].id, (int)st.members[k].role);
    fprintf(stderr, "\n");
}

/* Where everybody stands, for whoever reads the trace of a seed that failed. */
static void run_dump(struct run *r)
{
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++) {
        const struct cluster_osd *o = &r->cluster.osds[i];
        struct osd_status st;
        if (!o->node->running || o->object == NULL)
            continue;
        dump_raft(o->node);
        osd_status(o->object, &st);
        fprintf(stderr, "osd.%u incarnation %u registered %d primary %u active %u recovering %u\n",
                o->id, st.incarnation, st.registered, st.pgs_primary, st.pgs_active,
                st.pgs_recovering);
        dump_pgs(o->object->map);
    }
}

/* ---- The order of things ---- */

/* A third of the seeds have two to four loops. The first seeds have one, since the groups in tests.toml
 * rely on them to hit rare marks. */
static uint64_t draw_loops(uint64_t seed)
{
    const uint64_t draw = mix64(seed ^ 0x6c6f6f7073ull) % 9;

    return seed > 20 && draw < 3 ? 2 + draw : 1;
}

/* Likewise: on no node, on all, or on some, the disks share a loop. */
static uint64_t draw_shared_loops(const struct run *r)
{
    const uint64_t draw = mix64(r->result->seed ^ 0x736861726564ull),
                   all = (1 << CLUSTER_NODES) - 1;

    if (r->result->seed <= 20 || r->options->is_recorded || draw % 3 == 0)
        return 0;
    return draw % 3 == 1 ? all : draw / 3 & all;
}

static uint64_t draw_volume_pages(uint64_t seed)
{
    const uint64_t draw = mix64(seed ^ 0x7061676573ull);

    return draw % 2 == 0 ? 0 : 1 + draw / 2 % 12;
}

static struct cluster_options run_cluster_options(struct run *r)
{
    enum { CACHED_PAGE = 4500 }; /* bytes, with SQLite's headers */
    uint64_t snapshot = prng_chance(&r->tides, 1, 3) ? 64 + prng_below(&r->tides, 400) : 0;
    const bool draws_defrag = mix64(r->result->seed ^ 0x646566726167ull) % 6 == 0;
    const uint64_t defrag = run_knob(r, KNOB_DEFRAG, draws_defrag ? 2 : 0);
    r->has_defrag = defrag != 0;
    struct cluster_options options = {
        .lease_ms = (uint32_t)run_knob(r, KNOB_LEASE_MS, 0),
        .subwrite_ms = (uint32_t)run_knob(r, KNOB_SUBWRITE_MS, 0),
        .scrub_s = run_knob(r, KNOB_SCRUB_S, CLUSTER_SCRUB_S),
        .snapshot_entries =
            (uint32_t)run_knob(r, KNOB_SNAPSHOT, r->upgrade.is_on ? UPGRADE_SNAPSHOT : snapshot),
        .services_open = services_open,
        .services_close = services_close,
        .keeps_lost = r->options->beyond,
        .volumes = r->files != NULL,
        .volume_cache =
            run_knob(r, KNOB_VOLUME_PAGES, draw_volume_pages(r->result->seed)) * CACHED_PAGE,
        .nfs = r->sessions != NULL,
        .nvme = r->multipath != NULL,
        .gateways = r->movers != NULL,
        .rdma = run_knob(r, KNOB_RDMA, 0) != 0,
        .log_devices = run_knob(r, KNOB_LOG_DEVICES, 0) == 1,
        .own_log_devices = run_knob(r, KNOB_LOG_DEVICES, 0) == 2,
        .has_hdds = r->has_busy_disks,
        .defrags_all = defrag == 1,
        .defrags_reads = defrag == 2,
        .confirms_all = run_knob(r, KNOB_CONFIRMS, r->result->seed % 7 == 6) != 0,
        .relays = (uint32_t)run_knob(r, KNOB_LOOPS, draw_loops(r->result->seed)) - 1,
        .shared_loops = (uint32_t)run_knob(r, KNOB_SHARED_LOOPS, draw_shared_loops(r)),
        .nodes = r->nodes_count,
        .has_sites = r->layouts.kind != LAYOUT_FLAT,
        .osds = (uint32_t)run_knob(r, KNOB_DISKS, r->disks_count),
        .level = r->upgrade.is_on ? UPGRADE_OLD_LEVEL : 0,
        .voter_dead_ms = r->weights[FAULT_WIPE] != 0 ? VOTER_DEAD_MS : 0,
    };

    paging_init(r, &options);
    return options;
}

/* With so few PGs, sessions are queued only if there is a single copy slot. */
static bool run_limit_recovery(struct run *r)
{
    const struct meta_command set = {
        .kind = META_SETTING_SET,
        .setting_set = {.name = "config.recovery.groups_max", .value = "1"}};
    struct meta_result result;

    return !r->has_busy_disks || cluster_command(&r->cluster, 0, &set, &result);
}

static bool run_setup(struct run *r)
{
    struct meta_result result;
    struct meta_command image = {.kind = META_IMAGE_CREATE,
                                 .image_create = {.name = "sim", .size = IMAGE_BYTES, .pool = 1}};
    struct meta_command pool = {
        .kind = META_POOL_CREATE,
        .pool_create = {.name = "sim",
                        .replicas = CLUSTER_FOUNDERS,
                        .min_size = 2,
                        .pg_count = (uint32_t)run_knob(r, KNOB_PGS, r->splits.pgs),
                        .object_size = (uint32_t)run_knob(r, KNOB_OBJECT_KIB, CLUSTER_OBJECT >> 10)
                                       << 10}};
    const struct cluster_options options = run_cluster_options(r);

    if (!cluster_create(&r->cluster, r->sim, &options) || !run_limit_recovery(r)) {
        run_fail(r, "the cluster did not come up");
        return false;
    }
    const bool is_for_all =
        r->coded.k != 0 || pool.pool_create.object_size != CLUSTER_OBJECT || options.has_sites;
    coded_shape_pool(r, &pool);
    if (is_for_all && pool.pool_create.pg_count == 0)
        pool.pool_create.pg_count = POOL_PGS;
    if (options.has_sites && !layouts_setup(r, &pool))
        return false;
    if (options.has_sites || pool.pool_create.pg_count != 0) {
        if (!cluster_command(&r->cluster, 0, &pool, &result)) {
            run_fail(r, "the pool was not created: %.100s", result.message);
            return false;
        }
        image.image_create.pool = (uint32_t)result.id;
    }
    r->pool = is_for_all ? image.image_create.pool : 1;
    if (!cluster_command(&r->cluster, 0, &image, &result)) {
        run_fail(r, "the image was not created: %.100s", result.message);
        return false;
    }
    image.image_create.name = FENCES_IMAGE;
    if (!cluster_command(&r->cluster, 0, &image, &result)) {
        run_fail(r, "the image to be fenced was not created: %.100s", result.message);
        return false;
    }
    const uint32_t pool_of_files = r->converts != NULL ? converts_setup(r->converts) : r->pool;
    if (!movers_setup(r->movers) || pool_of_files == 0 || !owners_setup(r) ||
        !files_setup(r->files, pool_of_files) || !sessions_setup(r->sessions) ||
        !multipath_setup(r->multipath) || !converted_setup(r->converted, pool_of_files) ||
        !residents_setup(r->residents) || !machines_setup(r->machines) ||
        !scatter_setup(r->scatter)) {
        run_fail(r, "an image or a volume was not created");
        return false;
    }
    copiers_setup(r->copiers);
    for (uint32_t i = 0; i < CLUSTER_FOUNDERS; i++)
        workers_start(r, i);
    return true;
}

static bool run_counts(const struct run *r)
{
    return r->result->contended >= RUN_OPS_MIN && r->result->hits >= RUN_HITS_MIN;
}

/* Of what it needs, by far: then fewer bursts do, and the seed costs less. */
static bool run_is_ahead(const struct run *r, uint64_t begin)
{
    uint64_t passed_s = (sim_now(r->sim) - begin) / NS_PER_S;

    return r->result->contended > (passed_s + 1) * 2 * RUN_OPS_MIN / RUN_S_MIN;
}

/* A burst begins with a chance of one in so many steps: best while somebody is being recovered,
 * or deposed. */
static uint64_t run_burst_den(const struct run *r, uint64_t begin)
{
    if (sim_now(r->sim) < r->busy_ns)
        return 4;
    return run_knob(r, KNOB_BURST_DEN, run_is_ahead(r, begin) ? 80 : 25);
}

/* Ordinary seeds draw these endings too, after the full time. */
static uint64_t run_seconds(const struct run *r)
{
    static const enum knob endings[] = {KNOB_ABSENCE,  KNOB_CROWDING,   KNOB_DOUBT,     KNOB_OUTAGE,
                                        KNOB_SHUTDOWN, KNOB_SUSPENSION, KNOB_WRONG_MOVE};

    if (r->options->seconds != 0)
        return r->options->seconds;
    for (size_t i = 0; i < COUNT_OF(endings); i++) {
        const uint64_t set = r->options->knobs.own[endings[i]];
        if (set != KNOB_UNSET && (set != 0 || endings[i] == KNOB_OUTAGE)) /* 0 is an outage too */
            return RUN_S_BEFORE_ENDING;
    }
    return RUN_S_MIN;
}

static void run_under_faults(struct run *r)
{
    struct prng *p = &r->tides;
    uint64_t begin = sim_now(r->sim);
    uint64_t end = begin + run_seconds(r) * NS_PER_S;
    uint64_t limit = r->options->listed_only ? end : begin + RUN_S_MAX * NS_PER_S;
    uint32_t burst_left = 0;

    while (!run_failed(r) &&
           (sim_now(r->sim) < end || (!run_counts(r) && sim_now(r->sim) < limit))) {
        if (!run_counts(r) && sim_now(r->sim) >= begin + RUN_S_CALM * NS_PER_S)
            r->fault_gap_ms = run_knob(r, KNOB_GAP_MS, RUN_CALM_GAP_MS);
        if (burst_left > 0)
            burst_left--;
        else if (prng_chance(p, 1, run_burst_den(r, begin)))
            burst_left = 1 + (uint32_t)prng_below(p, 3);
        workers_burst(r, burst_left > 0);
        run_until(r, sim_now(r->sim) + STEP_MS * NS_PER_MS);
        checks_step(r);
        fences_step(r->fences);
        faults_step(r);
        fabric_step(r);
    }
    workers_burst(r, false);
    fabric_end(r);
    r->upgrade.has_regretted = true; /* the endings expect no crash but their own */
    r->result->weak = !run_counts(r);
    r->result->simulated_ms = (sim_now(r->sim) - begin) / NS_PER_MS;
}

/* Also without those that are drained still: but the operator takes them back. */
bool run_is_whole(struct run *r)
{
    return cluster_is_whole(&r->cluster) && shares_nodes_are_settled(r) && layouts_are_settled(r);
}

static void run_wait_idle(struct run *r, const char *what)
{
    uint64_t limit = sim_now(r->sim) + HEAL_LIMIT_S * NS_PER_S;

    while (!run_failed(r) && !workers_idle(r) && sim_now(r->sim) < limit)
        run_until(r, sim_now(r->sim) + STEP_MS * NS_PER_MS);
    if (!run_failed(r) && !workers_idle(r))
        run_fail(r, "%s had not ended %d s after healing", what, HEAL_LIMIT_S);
}

static void run_wait_whole(struct run *r, const char *when)
{
    uint64_t limit = sim_now(r->sim) + HEAL_LIMIT_S * NS_PER_S;

    while (!run_failed(r) && !run_is_whole(r) && sim_now(r->sim) < limit) {
        run_until(r, sim_now(r->sim) + STEP_MS * NS_PER_MS);
        checks_step(r);
        faults_due(r);
    }
    if (!run_failed(r) && !run_is_whole(r))
        run_fail(r, "the cluster was not whole %d s after %s", HEAL_LIMIT_S, when);
}

static void run_for(struct run *r, uint64_t ns)
{
    uint64_t end = sim_now(r->sim) + ns;

    while (!run_failed(r) && sim_now(r->sim) < end) {
        run_until(r, sim_now(r->sim) + STEP_MS * NS_PER_MS);
        checks_step(r);
        faults_due(r);
    }
}

/* A last fault while much is in flight, and no write after it that could cover up what it left. */
static void run_end(struct run *r)
{
    struct prng *p = &r->tides;

    workers_burst(r, true);
    run_until(r, sim_now(r->sim) + (2 + prng_below(p, 20)) * NS_PER_MS);
    faults_last(r);
    run_until(r, sim_now(r->sim) + prng_below(p, 3) * NS_PER_MS);
    workers_stop(r);
    run_for(r, prng_below(p, 4000) * NS_PER_MS);
}

/* Or everybody writes on while who was gone is being recovered, and stops in the middle of it. */
static void run_end_in_recovery(struct run *r)
{
    struct prng *p = &r->tides;

    workers_burst(r, true);
    faults_last(r);
    run_for(r, (100 + prng_below(p, 300)) * NS_PER_MS);
    faults_heal(r);
    run_for(r, (100 + prng_below(p, 1200)) * NS_PER_MS);
    workers_stop(r);
}

/* Whoever still has the old program is upgraded. Then the feature level rises by itself. */
static void run_upgrade(struct run *r)
{
    uint64_t limit = sim_now(r->sim) + HEAL_LIMIT_S * NS_PER_S;

    while (!run_failed(r) && !upgrade_has_all(r) && sim_now(r->sim) < limit) {
        r->upgrade.all_ns = r->upgrade.next_ns = 0;
        upgrade_step(r);
        run_for(r, STEP_MS * NS_PER_MS);
    }
    run_wait_whole(r, "an upgrade");
    limit = sim_now(r->sim) + LEVEL_LIMIT_S * NS_PER_S;
    while (!run_failed(r) && !upgrade_is_over(r) && sim_now(r->sim) < limit)
        run_for(r, STEP_MS * NS_PER_MS);
    if (!run_failed(r) && !upgrade_is_over(r))
        run_fail(r, "the feature level has not risen %d s after an upgrade", LEVEL_LIMIT_S);
}

static void run_settle_disks(struct run *r)
{
    const uint64_t limit = sim_now(r->sim) + HEAL_LIMIT_S * NS_PER_S;

    while (!run_failed(r) && !paging_settle(r) && sim_now(r->sim) < limit)
        run_for(r, STEP_MS * NS_PER_MS);
    if (!run_failed(r) && !paging_settle(r))
        run_fail(r, "a disk was still growing %d s after healing", HEAL_LIMIT_S);
    if (r->paging.grows)
        run_wait_whole(r, "a disk has grown");
}

/* The audits want disks at rest. A drawn seed may have been degraded whenever something was read. */
static void run_end_defrag(struct run *r)
{
    run_until(r, sim_now(r->sim) + QUIET_MS * NS_PER_MS);
    if (disks_end_defrag(&r->cluster) == 0 && run_knob(r, KNOB_DEFRAG, 0) != 0 && !run_failed(r))
        run_fail(r, "no disk has moved an object");
}

/* After healing every operation ends, and the cluster is whole, both in bounded time. */
static void run_heal(struct run *r)
{
    uint64_t begin = sim_now(r->sim);

    run_note(r, "healing", 0, 0);
    faults_heal(r);
    while (!run_failed(r) && !checks_all_active(r) &&
           sim_now(r->sim) < begin + ACTIVE_LIMIT_S * NS_PER_S) {
        run_for(r, STEP_MS * NS_PER_MS);
        doubts_operate(r, CLUSTER_NODES);
    }
    if (!run_failed(r) && !checks_all_active(r))
        run_fail(r, "a PG was not active %d s after healing", ACTIVE_LIMIT_S);
    r->result->active_ms = (sim_now(r->sim) - begin) / NS_PER_MS;
    run_wait_whole(r, "healing");
    r->result->whole_ms = (sim_now(r->sim) - begin) / NS_PER_MS;
    crowding_await_release(r);
    if (r->has_defrag)
        run_end_defrag(r);
    run_wait_idle(r, "an operation");
    if (!upgrade_is_over(r))
        run_upgrade(r);
    run_settle_disks(r);
    run_until(r, sim_now(r->sim) + QUIET_MS * NS_PER_MS);
    if (!run_failed(r))
        audit_rot(r);
    if (!run_failed(r) && run_knob(r, KNOB_WRONG_MOVE, 0) != 0) {
        copies_damage_and_move(r);
        run_until(r, sim_now(r->sim) + QUIET_MS * NS_PER_MS);
        run_wait_whole(r, "a move");
    } else if (!run_failed(r) && prng_chance(sim_prng(r->sim), 1, 2)) {
        copies_damage_one(r);
    }
}

/* Whoever was taking one may be gone, and the leader gives it up. */
static void run_wait_for_snapshot(struct run *r)
{
    uint64_t limit = sim_now(r->sim) + ATTEMPT_LIMIT_S * NS_PER_S;

    while (!run_failed(r) && checks_takes_snapshot(r) && sim_now(r->sim) < limit)
        run_for(r, STEP_MS * NS_PER_MS);
    if (!run_failed(r) && checks_takes_snapshot(r))
        run_fail(r, "a snapshot was still being taken %d s after healing", ATTEMPT_LIMIT_S);
}

/* The leader evens out primaries still, a few each second: it may have begun with some just now. */
static void run_wait_quiet(struct run *r)
{
    uint64_t limit = sim_now(r->sim) + LET_GO_MS * NS_PER_MS;

    run_until(r, sim_now(r->sim) + QUIET_MS * NS_PER_MS);
    while (!run_failed(r) && !checks_is_quiet(r) && sim_now(r->sim) < limit)
        run_until(r, sim_now(r->sim) + STEP_MS * NS_PER_MS);
    if (!run_failed(r))
        checks_quiet(r);
}

/* The slots of lost objects stay in use until a start recounts them. Then space must be exact again. */
static void run_reclaim_leaks(struct run *r)
{
    for (uint32_t i = 0; i < CLUSTER_OSDS && !run_failed(r); i++) {
        if (!audit_finds_leak(r, i))
            continue;
        MARK(space_of_lost_objects_is_reclaimed);
        r->cluster.osds[i].rebuilds_space = true;
        faults_end_node(r, i % CLUSTER_NODES, false, 1);
        run_for(r, LET_GO_MS * NS_PER_MS);
        run_wait_whole(r, "a rebuild of space");
        run_wait_quiet(r);
    }
}

/* Every replica has its turn as primary of everything, and every register is read from it. */
static void run_read_all(struct run *r)
{
    run_wait_for_snapshot(r);
    snaps_take_last(r->snaps);
    rollbacks_go_back(r->rollbacks);
    for (uint32_t i = 0; i < CLUSTER_NODES && !run_failed(r); i++) {
        if (!cluster_has_node(&r->cluster, i))
            continue;
        workers_audit(r, (i + 1) % CLUSTER_FOUNDERS);
        fences_read_all(r->fences, (i + 2) % CLUSTER_FOUNDERS);
        rollbacks_read_all(r->rollbacks, i % CLUSTER_FOUNDERS);
        snaps_read_all(r->snaps);
        run_wait_idle(r, "a read");
        if (!run_failed(r) && cluster_switch_primaries(&r->cluster, i, i) < 0)
            run_fail(r, "no switch of primaries could be asked for");
        run_until(r, sim_now(r->sim) + QUIET_MS * NS_PER_MS);
        run_wait_whole(r, "a switch of primaries");
    }
    if (run_failed(r))
        return;
    workers_audit(r, 0);
    scatter_read_all(r->scatter);
    run_wait_idle(r, "a read");
    run_wait_quiet(r);
    run_reclaim_leaks(r);
}

/* What is still under way may have been done, and read: beyond tolerance, or in a seed that has
 * failed, some of it never ends. */
static void run_record_rest(struct run *r)
{
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        if (r->cluster.nodes[i].running)
            workers_lost(r, i);
    }
}

static void run_check_registers(struct run *r)
{
    uint64_t a, b;

    for (uint32_t i = 0; i < REGISTERS; i++) {
        const char *why = history_check(&r->regs[i].history, &a, &b);
        if (why == NULL)
            continue;
        run_fail(r, "register %u: %s (%llu, %llu)", i, why, (unsigned long long)a,
                 (unsigned long long)b);
        if (r->result->bad_register != REGISTERS)
            continue;
        r->result->bad_register = i;
        r->result->bad_a = a;
        r->result->bad_b = b;
    }
}

static void run_check(struct run *r)
{
    run_record_rest(r);
    run_check_registers(r);
    fences_check(r->fences);
    scatter_check(r->scatter);
    snaps_check(r->snaps);
    rollbacks_check(r->rollbacks);
    residents_check(r->residents);
    files_check(r->files);
    converted_check(r->converted);
    converts_check(r->converts);
    if (!run_failed(r) && !r->exceeded)
        audit_cluster(r);
}

/*
 * Beyond tolerance there is no liveness, and data may be lost: but what is read is what was
 * written last, and nodes agree. Clients go on, new disks come, and nothing else happens any more.
 */
static void run_beyond(struct run *r)
{
    faults_exceed(r);
    run_for(r, prng_below(&r->tides, 4000) * NS_PER_MS);
    faults_heal(r);
    workers_burst(r, true);
    run_for(r, 25 * NS_PER_S);
    workers_stop(r);
    run_for(r, 2 * NS_PER_S);
    r->result->weak = false;
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        if (cluster_has_node(&r->cluster, i) && !r->cluster.nodes[i].running)
            run_fail(r, "node %u does not run", i + 1);
    }
    if (!run_failed(r))
        audit_states(r);
}

/* Under load, no copy of some objects is whole. Nobody is to notice. */
static void run_rot_apart(struct run *r)
{
    faults_heal(r);
    run_wait_whole(r, "healing");
    if (!upgrade_is_over(r))
        run_upgrade(r);
    for (uint32_t i = 0; i < 3 && !run_failed(r); i++) {
        run_note(r, "blocks rot on all copies but one, in objects",
                 disks_rot_apart(&r->cluster, &r->tides, ROTTEN_OBJECTS), 0);
        r->rotten_ns = sim_now(r->sim) + 2 * NS_PER_S * CLUSTER_SCRUB_S;
        run_for(r, 5 * NS_PER_S);
    }
    workers_stop(r);
}

static void run_remove_gone_disks(struct run *r)
{
    for (const struct cluster_osd *o = r->cluster.osds; o < r->cluster.osds + CLUSTER_OSDS; o++) {
        for (uint32_t i = 0; i < o->gone_count; i++) {
            struct meta_command remove = {
                .kind = META_OSD_REMOVE,
                .osd_remove = {.osd = o->gone[i], .is_lost = true, .may_lose_data = true}};
            struct meta_result result;
            cluster_command(&r->cluster, 0, &remove, &result); /* some are removed already */
        }
    }
}

/* Blocks are lost on every copy, and then a disk. The cluster becomes whole all the same, and nobody reads what is wrong. */
static void run_lose_blocks(struct run *r)
{
    audit_cluster(r); /* afterwards it is excused */
    faults_lose_blocks(r);
    run_for(r, 20 * NS_PER_S);
    run_remove_gone_disks(r); /* or they would be awaited for an hour */
    run_for(r, GIVE_UP_S * NS_PER_S);
    run_wait_whole(r, "blocks and a disk were lost");
    workers_audit(r, 0);
    run_for(r, 5 * NS_PER_S);
}

/* Every register must read as before, although its PG has moved away and back. */
static void run_crowding(struct run *r)
{
    if (!crowding_run(r) || run_failed(r))
        return;
    run_for(r, LET_GO_MS * NS_PER_MS);
    run_wait_whole(r, "a disk was full");
    workers_audit(r, 0);
    run_wait_idle(r, "a read");
    run_wait_quiet(r);
    run_reclaim_leaks(r);
    run_check_registers(r);
    if (!run_failed(r))
        audit_cluster(r);
}

/* After the audit, so that its restarts hide nothing from that. */
static void run_doubts(struct run *r)
{
    if (!doubts_run(r) || run_failed(r))
        return;
    run_for(r, LET_GO_MS * NS_PER_MS);
    run_wait_whole(r, "a power cut");
    run_wait_quiet(r);
    run_reclaim_leaks(r);
    if (!run_failed(r))
        audit_cluster(r);
}

/* These endings come last, since they may give up data. If one has not, every register still reads as it must. */
static void run_risky_ending(struct run *r, bool (*ending)(struct run *r), const char *what)
{
    if (!ending(r) || run_failed(r) || r->exceeded)
        return;
    run_for(r, LET_GO_MS * NS_PER_MS);
    run_wait_whole(r, what);
    workers_audit(r, 0);
    run_wait_idle(r, "a read");
    run_wait_quiet(r);
    run_reclaim_leaks(r);
    run_check_registers(r);
    if (!run_failed(r))
        audit_cluster(r);
}

/* ---- One seed ---- */

static void run_deinit(struct run *r)
{
    converts_free(r->converts);
    copiers_free(r->copiers);
    machines_free(r->machines);
    cluster_destroy(&r->cluster);
    movers_free(r->movers);
    sessions_free(r->sessions);
    multipath_free(r->multipath);
    rivals_free(r->rivals);
    faults_deinit(r);
    sim_destroy(r->sim);
    workers_deinit(r);
    fences_free(r->fences);
    images_free(r->images);
    scatter_free(r->scatter);
    snaps_free(r->snaps);
    rollbacks_free(r->rollbacks);
    guest_free(r->guest);
    residents_free(r->residents);
    files_free(r->files);
    families_free(r->families);
    resizes_free(r->resizes);
    small_free(r->small);
    attachments_free(r->attachments);
    sparse_free(r->sparse);
    converted_free(r->converted);
    free(r);
}

/* Who there is besides the workers: most in a part of the seeds. */
static void run_invite(struct run *r)
{
    struct prng p;

    prng_init(&p, mix64(r->result->seed ^ 0x677565737473ull));
    r->fences = fences_create(r);
    if (run_knob(r, KNOB_MOVERS, prng_chance(&p, 1, 3)) != 0)
        r->movers = movers_create(r);
    if (run_knob(r, KNOB_IMAGES, prng_chance(&p, 1, 3)) != 0)
        r->images = images_create(r);
    if (run_knob(r, KNOB_CONVERTS, 0) != 0) {
        r->converts = converts_create(r);
        r->converted = converted_create(r);
    }
    if (run_knob(r, KNOB_COPIES, 0) != 0)
        r->copiers = copiers_create(r);
    const enum sessions_kind sessions = (enum sessions_kind)run_knob(r, KNOB_NFS4, 0);
    if (sessions != 0)
        r->sessions = sessions_create(r, sessions);
    if (run_knob(r, KNOB_NVME, 0) != 0)
        r->multipath = multipath_create(r);
    if (run_knob(r, KNOB_RIVALS, 0) != 0)
        r->rivals = rivals_create(r);
    if (run_knob(r, KNOB_FILES, prng_chance(&p, 1, 4) || r->converts != NULL) != 0 ||
        r->sessions != NULL || run_knob(r, KNOB_OWNERS, 0) != 0)
        r->files = files_create(r);
    if (r->files != NULL && r->converts == NULL) { /* both need the loop of the volumes */
        r->resizes = resizes_create(r);
        r->small = small_create(r);
        r->sparse = sparse_create(r);
    }
    r->disks_count = prng_chance(&p, 1, 6) ? 2 : 1;
    if (run_knob(r, KNOB_SNAPS, 1) != 0)
        r->snaps = snaps_create(r);
    if (run_knob(r, KNOB_FAMILIES, 0) != 0)
        r->families = families_create(r);
    if (run_knob(r, KNOB_ROLLBACKS, 1) != 0)
        r->rollbacks = rollbacks_create(r);
    if (run_knob(r, KNOB_ATTACHMENTS, r->result->seed % 4 == 0) != 0)
        r->attachments = attachments_create(r);
    if (run_knob(r, KNOB_CACHED, 0) != 0)
        r->guest = guest_create(r);
    if (run_knob(r, KNOB_VHOST, 0) != 0)
        r->machines = machines_create(r);
    if (run_knob(r, KNOB_NEAR, 0) != 0)
        r->residents = residents_create(r);
}

static void run_to_its_end(struct run *r)
{
    const bool is_beyond = r->options->beyond, salvages = run_knob(r, KNOB_SALVAGE, 0) != 0;
    if (is_beyond && !run_failed(r))
        run_beyond(r);
    bool core = run_knob(r, KNOB_CORE, prng_chance(&r->tides, 1, 3)) != 0 && !is_beyond;
    core = core && coded_spares_a_node(r) && !paging_has_damage(r);
    core = core && !atlas_log_is_away(r); /* with two of three it could not serve */
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++)
        core = core && !faults_disk_is_lost(r, i) && r->next_disk[i] == DISK_STAYS;
    if (!run_failed(r) && core)
        core_run(r);
    if (!run_failed(r) && !is_beyond)
        outages_run(r);
    const bool in_recovery = run_knob(r, KNOB_LAST, prng_chance(&r->tides, 1, 2)) != 0;
    if (run_failed(r) || is_beyond)
        return;
    if (salvages)
        run_rot_apart(r);
    else if (in_recovery)
        run_end_in_recovery(r);
    else
        run_end(r);
    if (!run_failed(r))
        run_heal(r);
    if (!run_failed(r))
        run_read_all(r);
    if (!run_failed(r) && salvages)
        run_lose_blocks(r);
}

void run_seed(const struct run_options *o, uint64_t seed, struct run_result *out)
{
    struct sim_config config = {.seed = seed};
    struct sim_sink sink = {.sink = {sink_write, sink_wall_us}};
    struct run *r = mem_zalloc(sizeof(*r));

    memset(out, 0, sizeof(*out));
    out->seed = seed;
    out->bad_register = REGISTERS;
    r->options = o;
    r->result = out;
    config.net_ns_max = run_knob(r, KNOB_NET_US, 0) * 1000;
    config.disk_ns_max = run_knob(r, KNOB_DISK_US, 0) * 1000;
    r->sim = sink.sim = sim_create(&config);
    r->story = story_create(r);
    marks_clear();
    mutants_leave_out(o->mutant);
    log_set(o->trace ? &sink.sink : NULL, LOG_INFO, "sim");
    sqlite3_test_control(SQLITE_TESTCTRL_PRNG_SEED, (int)(seed | 1), NULL); /* salts of a WAL */
    prng_init(&r->tides, mix64(seed ^ 0x7469646573ull));
    workers_init(r);
    run_invite(r);
    layouts_init(r);
    coded_init(r);
    fabric_begin(r);
    upgrade_init(r);
    shares_init(r);
    splits_init(r);
    faults_init(r);
    if (run_setup(r)) {
        checks_init(r);
        story_begin(r->story);
        faults_trigger_begin(r);
        run_under_faults(r);
        faults_trigger_end(r);
        run_to_its_end(r);
        run_check(r);
        if (!run_failed(r) && !r->exceeded)
            owners_run(r);
        if (!run_failed(r) && !r->exceeded)
            run_crowding(r);
        if (!run_failed(r) && !r->exceeded)
            run_doubts(r);
        if (!run_failed(r) && !r->exceeded)
            run_risky_ending(r, shutdowns_run, "a shutdown");
        if (!run_failed(r) && !r->exceeded && !o->beyond)
            suspension_run(r);
        if (!run_failed(r) && !r->exceeded)
            run_risky_ending(r, absences_run, "an absence");
    }
    out->hash = sim_trace_hash(r->sim);
    out->events = sim_events_count(r->sim);
    out->total_ms = sim_now(r->sim) / NS_PER_MS;
    marks_take(out->marks);
    out->held = !run_failed(r);
    if (o->trace)
        run_dump(r);
    if (o->story != REGISTERS)
        story_tell(r->story, out->bad_a, out->bad_b);
    log_set(NULL, LOG_INFO, "sim");
    checks_deinit(r);
    story_end(r->story);
    story_free(r->story);
    run_deinit(r);
}
