#include "tests/sim/faults/faults.h"

#include <errno.h>
#include <string.h>

#include "base/mark.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "store/internal.h"
#include "tests/sim/faults/atlas.h"
#include "tests/sim/cluster/disks.h"
#include "tests/sim/faults/logs.h"

/* What befalls disks: those of OSDs, and those of Raft. */

enum {
    ROTTEN_S = 2 * CLUSTER_SCRUB_S, /* scrub has found it by then, if its node was up */
    LIE_S = 2,                      /* for so long the next writes of a device may be lost */
    FRAIL_S = 6,                    /* ... and for so long their node may drop them at a start */
    MENDED_S = 5,
};

void fault_slow_disk(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint32_t i = faults_any_node(r, p);
    uint64_t ns = (500 + prng_below(p, 4000)) * NS_PER_MS;

    if (r->slow_disk_ns[i] != 0 || !atlas_allows(r, FAULT_SLOW_DISK))
        return;
    faults_begun(r, FAULT_SLOW_DISK, ns);
    if (r->has_busy_disks && prng_chance(p, 2, 3)) { /* writes are late, but keep completing */
        run_note(r, "overloaded disk of node, ms", i + 1, ns / NS_PER_MS);
        sim_disk_set_slow(r->cluster.nodes[i].host, 1, 1, (500 + prng_below(p, 500)) * NS_PER_MS);
        r->slow_disk_ns[i] = sim_now(r->sim) + ns;
        return;
    }
    if (prng_chance(p, 1, 3)) { /* all of it, and for so long that it is told from its peers */
        ns += 6 * NS_PER_S;
        run_note(r, "slow disk of node, always, ms", i + 1, ns / NS_PER_MS);
        sim_disk_set_slow(r->cluster.nodes[i].host, 1, 1, (100 + prng_below(p, 200)) * NS_PER_MS);
        r->slow_disk_ns[i] = sim_now(r->sim) + ns;
        return;
    }
    run_note(r, "slow disk of node, ms", i + 1, ns / NS_PER_MS);
    sim_disk_set_slow(r->cluster.nodes[i].host, 1, 2 + (uint32_t)prng_below(p, 20),
                      (1 + prng_below(p, 1500)) * NS_PER_MS);
    r->slow_disk_ns[i] = sim_now(r->sim) + ns;
}

void fault_rot(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint32_t i = faults_any_disk(r, p);
    struct store_id id;

    if (!atlas_allows(r, FAULT_ROT) || !disk_rot(&r->cluster.osds[i], p, &id))
        return;
    faults_begun(r, FAULT_ROT, 10 * NS_PER_S);
    run_note(r, "a bit of a block rots on osd, object", r->cluster.osds[i].id, id.object);
    r->rotten_ns = sim_now(r->sim) + ROTTEN_S * NS_PER_S;
}

void fault_read_error(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint32_t i = faults_any_disk(r, p);
    const struct cluster_osd *o = &r->cluster.osds[i];

    if (r->restart_ns[faults_node_of(i)] != 0 || o->object == NULL || !o->object->registered)
        return; /* while it opens its store, a read that fails stops it */
    faults_begun(r, FAULT_READ, 2 * NS_PER_S);
    run_note(r, "a read will fail on osd", o->id, 0);
    uint64_t after = prng_below(p, 4);
    if (prng_chance(p, 1, 4))
        sim_disk_lie(o->node->host, o->path, SIM_LIE_READ_SHORT, after);
    else
        sim_disk_fail(o->node->host, o->path, SIM_DISK_READ, after, sim_disk_failure(prng_next(p)),
                      true);
}

void fault_full(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint32_t i = faults_any_disk(r, p);
    uint64_t ns = (500 + prng_below(p, 8000)) * NS_PER_MS;
    uint32_t sixteenths = 3 + (uint32_t)prng_below(p, 12);

    if (r->full_ns[i] != 0 || !disk_fill(&r->cluster.osds[i], sixteenths))
        return;
    faults_begun(r, FAULT_FULL, ns);
    run_note(r, "full disk of osd, ms", r->cluster.osds[i].id, ns / NS_PER_MS);
    r->full_ns[i] = sim_now(r->sim) + ns;
}

/* Not of the disk itself: nothing on it is lost, and it is opened again when there is room. */
void fault_room(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint32_t i = faults_any_disk(r, p);
    struct cluster_osd *o = &r->cluster.osds[i];
    uint64_t ns = (500 + prng_below(p, 4000)) * NS_PER_MS;

    if (r->restart_ns[faults_node_of(i)] != 0 || r->room_ns[i] != 0 || o->object == NULL ||
        !o->object->registered || faults_disk_is_lost(r, i) || !atlas_allows(r, FAULT_ROOM))
        return;
    faults_begun(r, FAULT_ROOM, ns);
    run_note(r, "no room for the file of osd, ms", o->id, ns / NS_PER_MS);
    o->is_cramped = true;
    sim_disk_fail(o->node->host, o->path, SIM_DISK_WRITE, prng_below(p, 6),
                  sim_disk_no_room(prng_next(p)), false);
    r->room_ns[i] = sim_now(r->sim) + ns;
}

/* What is under way at the end still fails, as late as a slow disk says so. */
static void room_look(struct run *r, uint32_t i, uint64_t now)
{
    struct cluster_osd *o = &r->cluster.osds[i];
    struct sim_host *host = o->node->host;

    if (r->room_ns[i] == 0 || now < r->room_ns[i])
        return;
    sim_disk_clear_faults(host);
    if (sim_disk_is_failing(host) || r->stuck_ns[faults_node_of(i)] != 0)
        return;
    if (now < r->room_ns[i] + NS_PER_S && !o->gave_up)
        return;
    r->room_ns[i] = 0;
    o->is_cramped = false;
    if (o->gave_up) /* the node is started again */
        faults_kill_node(r, faults_node_of(i), false, 100 * NS_PER_MS);
}

static void stick_all_disks(struct run *r, uint32_t node, uint64_t ns)
{
    run_note(r, "stuck disks of node, ms", node + 1, ns / NS_PER_MS);
    sim_disk_stick(r->cluster.nodes[node].host, ns);
}

/* Its neighbour on the loop and Raft go on. */
static void stick_one_disk(struct run *r, uint32_t node, uint64_t ns)
{
    const uint64_t nth = prng_below(sim_prng(r->sim), cluster_osds(&r->cluster) / CLUSTER_NODES);
    const struct cluster_osd *o = &r->cluster.osds[node + nth * CLUSTER_NODES];

    run_note(r, "stuck disk on a shared loop: osd, ms", o->id, ns / NS_PER_MS);
    sim_disk_stick_file(r->cluster.nodes[node].host, o->path + 1, ns);
}

/* What is asked of it is done at the end. */
void fault_stuck(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint32_t i = faults_any_node(r, p);
    uint64_t ns = (500 + prng_below(p, prng_chance(p, 1, 2) ? 3000 : 12000)) * NS_PER_MS;

    if (r->stuck_ns[i] != 0 || r->restart_ns[i] != 0 || !atlas_allows(r, FAULT_STUCK))
        return;
    faults_begun(r, FAULT_STUCK, ns);
    if (cluster_shares_loop(&r->cluster, i) && prng_chance(p, 2, 3))
        stick_one_disk(r, i, ns);
    else
        stick_all_disks(r, i, ns);
    r->stuck_ns[i] = sim_now(r->sim) + ns;
}

/*
 * A write of data that is said to be done. Such a copy is found out by its checksums and mended. Or
 * by a start, if the node falls before the log says that the data is there: that drops the write.
 */
void fault_lie(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint32_t i = faults_any_disk(r, p);
    bool astray = prng_chance(p, 1, 2);
    uint64_t after = prng_below(p, 20);

    if (!atlas_allows(r, FAULT_LIE) || r->restart_ns[faults_node_of(i)] != 0 ||
        !disk_lie(&r->cluster.osds[i], astray, after))
        return;
    faults_begun(r, FAULT_LIE, LIE_S * NS_PER_S);
    run_note(r, astray ? "a write goes astray on osd, after" : "a write is lost on osd, after",
             r->cluster.osds[i].id, after);
    r->liar = i;
    paging_expect_damage(r, i);
    r->rotten_ns = sim_now(r->sim) + ROTTEN_S * NS_PER_S;
    r->lie_ns = sim_now(r->sim) + LIE_S * NS_PER_S;
    r->frail_ns = sim_now(r->sim) + FRAIL_S * NS_PER_S;
    r->lie_outage_ns = prng_chance(p, 1, 2) ? faults_outage_ns(p) : 0;
}

/* Its log does not say yet that the data is there: the start finds that it is not. A slow device
 * says so late. */
void faults_look_at_lie(struct run *r)
{
    uint64_t outage = r->lie_outage_ns;
    uint32_t node = faults_node_of(r->liar);

    if (atlas_is_frail(r, node) && (r->slow_disk_ns[node] != 0 || r->stuck_ns[node] != 0))
        r->frail_ns = sim_now(r->sim) + FRAIL_S * NS_PER_S;
    if (r->lie_ns == 0 || outage == 0 || sim_disk_will_lie(r->cluster.nodes[node].host))
        return;
    r->lie_outage_ns = 0;
    faults_kill_node(r, node, outage / NS_PER_MS % 2 == 0, outage);
}

/*
 * A disk is put back to what it was, as that of a virtual machine is by its snapshot: what it has
 * acknowledged since is lost on it, and nobody is told. Only when all members of S have everything:
 * then two copies are left.
 */
static void images_forget(struct run *r, uint32_t i);
static bool disk_may_go(const struct run *r, enum fault_kind kind, uint32_t i);

void fault_put_back(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint32_t i = faults_any_disk(r, p);
    struct cluster_osd *o = &r->cluster.osds[i];

    if (!disk_may_go(r, FAULT_UNDO, i) || o->node->stopped || o->kept == NULL ||
        !cluster_is_whole(&r->cluster) || !disk_can_be_spared(o) || !disk_is_matched(o))
        return;
    faults_begun(r, FAULT_UNDO, 10 * NS_PER_S);
    bool unseen = prng_chance(p, 1, 2); /* it is back before anybody misses it */
    faults_kill_node(r, faults_node_of(i), prng_chance(p, 1, 2),
                     (1 + prng_below(p, unseen ? 5 : 3000)) * NS_PER_MS);
    run_note(r, "the disk is put back to what it was, of osd", o->id, 0);
    check(disk_put_back(o));
    r->disk_lies[i] = true;
    r->put_back = true;
    r->put_back_ns = sim_now(r->sim);
    images_forget(r, i); /* they may be newer now */
}

/* Until the cluster was whole for a while, that copy may lack what it says it has: no other one can
 * be spared. */
void faults_look_at_put_back(struct run *r, uint64_t now)
{
    if (!r->put_back)
        return;
    if (!cluster_is_whole(&r->cluster)) {
        r->put_back_ns = now;
    } else if (now - r->put_back_ns > MENDED_S * NS_PER_S) {
        r->put_back = false;
        memset(r->disk_lies, 0, sizeof(r->disk_lies)); /* what it lacked was brought */
    }
}

/* Now and then a disk is remembered, to be put back some time. */
void faults_keep_disk(struct run *r)
{
    struct prng own;

    if (r->weights[FAULT_UNDO] == 0 || sim_now(r->sim) < r->keep_ns)
        return;
    prng_init(&own, mix64(r->result->seed ^ 0x6b656570ull) + sim_now(r->sim));
    uint32_t i = faults_any_disk(r, &own);
    r->keep_ns = sim_now(r->sim) + (500 + prng_below(&own, 5000)) * NS_PER_MS;
    if (r->cluster.osds[i].object != NULL && !faults_disk_is_lost(r, i))
        disk_keep(&r->cluster.osds[i]);
}

/* ---- Disks that are lost ---- */

bool faults_hears_leader(struct run *r, uint32_t i)
{
    struct raft_core_status st;
    const struct cluster_node *n = &r->cluster.nodes[i];

    if (!n->running || n->stopped)
        return false;
    meta_raft_status(n->meta, &st);
    return st.leader != 0;
}

bool faults_disk_is_lost(const struct run *r, uint32_t i)
{
    const struct cluster_osd *o = &r->cluster.osds[i];

    return o->may_lose || o->lost || o->swap != SWAP_NONE || o->gap_last != 0;
}

static bool disk_may_go(const struct run *r, enum fault_kind kind, uint32_t i)
{
    return atlas_allows(r, kind) && r->restart_ns[faults_node_of(i)] == 0 &&
           r->cluster.osds[i].gone_count < CLUSTER_GONE_MAX;
}

void fault_disk(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint32_t i = faults_any_disk(r, p);
    bool flush = prng_chance(p, 1, 2);
    uint64_t ns = (500 + prng_below(p, 6000)) * NS_PER_MS;

    uint64_t after = prng_below(p, 6);
    if (!disk_may_go(r, FAULT_DISK, i) ||
        !disk_break(&r->cluster.osds[i], flush, after,
                    flush ? sim_disk_error(prng_next(p)) : sim_disk_failure(prng_next(p))))
        return;
    faults_begun(r, FAULT_DISK, ns);
    run_note(r, flush ? "flushes fail on osd" : "writes fail on osd", r->cluster.osds[i].id,
             ns / NS_PER_MS);
    r->disk_ns[i] = sim_now(r->sim) + ns;
    r->disk_is_well[i] = false;
}

/* Of its log: a process whose term cannot be written ends within that call, which a world of many
 * processes in one cannot show. */
void fault_raft_disk(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint32_t i = faults_any_node(r, p);
    bool flush = prng_chance(p, 1, 2);
    uint64_t ns = (500 + prng_below(p, 3000)) * NS_PER_MS, after = prng_below(p, 4);

    if (r->restart_ns[i] != 0 || r->raft_disk_ns[i] != 0 || !atlas_allows(r, FAULT_RAFT_DISK) ||
        !faults_hears_leader(r, i))
        return;
    bool names = prng_chance(p, 1, 4), snapshots = prng_chance(p, 1, 4);
    enum sim_disk_op op = names ? SIM_DISK_NAME : flush ? SIM_DISK_FLUSH : SIM_DISK_WRITE;
    faults_begun(r, FAULT_RAFT_DISK, ns);
    run_note(r,
             snapshots ? "Raft's snapshots fail on node, call" : "Raft's log fails on node, call",
             i + 1, op);
    sim_disk_fail(r->cluster.nodes[i].host, snapshots ? "node/raft/snap" : "node/raft/log", op,
                  after, sim_disk_error(prng_next(p)), false);
    r->raft_disk_ns[i] = sim_now(r->sim) + ns;
}

/* As the founder is until its first promotion ends. No peer need have what it has committed. */
static bool is_only_voter(struct run *r, uint32_t i)
{
    struct raft_core_status st;
    uint32_t voters = 0;

    meta_raft_status(r->cluster.nodes[i].meta, &st);
    for (uint32_t k = 0; k < st.members_count; k++)
        voters += st.members[k].role == RAFT_CORE_VOTER;
    return st.leading && voters == 1;
}

/* The next start meets it. */
void fault_log(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint32_t i = faults_any_node(r, p);
    uint64_t outage = faults_outage_ns(p);
    bool power = prng_chance(p, 1, 2);

    if (r->restart_ns[i] != 0 || r->raft_disk_ns[i] != 0 || !atlas_allows(r, FAULT_LOG) ||
        !faults_hears_leader(r, i) || is_only_voter(r, i))
        return;
    faults_begun(r, FAULT_LOG, outage);
    faults_kill_node(r, i, power, outage);
    r->log_is_bad[i] = cluster_damage_log(&r->cluster, i, p);
    run_note(r, "what Raft keeps is damaged: node", i + 1, r->log_is_bad[i]);
}

/* Its system disk is lost: it joins under a new id, and its OSD lives on. */
void fault_wipe(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint32_t i = faults_any_node(r, p);
    uint64_t outage = faults_outage_ns(p);

    if (r->restart_ns[i] != 0 || r->raft_disk_ns[i] != 0 || !atlas_allows(r, FAULT_WIPE) ||
        !faults_hears_leader(r, i) || !cluster_raft_is_whole(&r->cluster))
        return;
    if (!upgrade_is_over(r) && !r->leavers.is_on) /* the level waits until its old id is removed */
        return;
    faults_begun(r, FAULT_WIPE, outage);
    run_note(r, "wiped, and to join again: node", i + 1, 0);
    faults_kill_node(r, i, true, outage);
    cluster_wipe_node(&r->cluster, i);
    r->wiped = true;
}

/* It must be refused, whatever it says it has. */
void fault_blank(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    uint32_t i = faults_any_disk(r, p);
    bool old = r->disks[i][0] != NULL && prng_chance(p, 2, 3);
    bool power = prng_chance(p, 1, 2);
    uint64_t outage = faults_outage_ns(p);

    if (!disk_may_go(r, FAULT_BLANK, i) || !disk_can_be_spared(&r->cluster.osds[i]))
        return;
    faults_begun(r, FAULT_BLANK, outage);
    run_note(r, old ? "to be rolled back: disk of osd" : "to be blank: disk of osd",
             r->cluster.osds[i].id, 0);
    faults_kill_node(r, faults_node_of(i), power, outage);
    r->next_disk[i] = old ? DISK_IS_OLD : DISK_IS_BLANK;
}

/* The next start rebuilds the gap, or a later one discards the log (S19, S20). No checker excuses the disk. */
void fault_gap(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    const uint32_t i = faults_any_disk(r, p);
    struct cluster_osd *o = &r->cluster.osds[i];
    const uint64_t outage = faults_outage_ns(p);

    if (!disk_may_go(r, FAULT_GAP, i) || !cluster_is_whole(&r->cluster) || !disk_can_be_spared(o) ||
        !disk_is_matched(o) || !disk_damage_log(o, p, 1 + prng_below(p, 3ull * PARITY_RUN)))
        return;
    faults_begun(r, FAULT_GAP, outage);
    run_note(r, "a gap in the log of osd, up to block", o->id, o->gap_last);
    faults_kill_node(r, faults_node_of(i), prng_chance(p, 1, 2), outage);
}

static bool disk_is_dispensable(struct run *r, const struct cluster_osd *o)
{
    const struct map *map = cluster_newest_map(&r->cluster);

    return map != NULL && osd_is_dispensable(map, o->id);
}

/* As src/node/disks/find.c does, but with a restart of the node. */
static void gap_look(struct run *r, uint32_t i, uint64_t now)
{
    struct cluster_osd *o = &r->cluster.osds[i];

    if (o->gap_last == 0)
        return;
    if (o->gave_up && disk_is_dispensable(r, o))
        faults_kill_node(r, faults_node_of(i), false, 100 * NS_PER_MS);
    if (!disk_serves(o) || o->object->store->tail_durable <= o->gap_last)
        return;
    const bool is_discarded = o->object->store->super.log_first > o->gap_last;
    MARK_IF(is_discarded, log_is_discarded);
    MARK_IF(!is_discarded, gap_in_the_log_is_rebuilt);
    if (is_discarded) /* moved objects have lost their slots */
        r->rotten_ns = now + ROTTEN_S * NS_PER_S;
    o->gap_last = 0;
    cluster_forget_kept(o); /* an image may have the gap */
    images_forget(r, i);
}

static void images_forget(struct run *r, uint32_t i)
{
    for (uint32_t k = 0; k < 2; k++) {
        if (r->disks[i][k] != NULL)
            sim_image_free(r->disks[i][k]);
        r->disks[i][k] = NULL;
    }
}

/* The node is down and about to start. */
void faults_prepare_disk(struct run *r, uint32_t i, uint64_t now)
{
    struct cluster_osd *o = &r->cluster.osds[i];
    enum fault_disk next = r->next_disk[i];

    r->next_disk[i] = DISK_STAYS;
    bool wrong = r->disk_is_wrong[i];
    r->disk_is_wrong[i] = next != DISK_STAYS && !wrong;
    if (o->lost || wrong) { /* whoever asked for this start, and if it was found out or not */
        disk_swap(o);
        images_forget(r, i);
        r->disk_ns[i] = 0;
        return;
    }
    o->may_lose = false; /* it did not come to that */
    o->discards_log = o->gap_last != 0 && disk_is_dispensable(r, o);
    if (next == DISK_IS_BLANK)
        disk_blank(o);
    else if (next == DISK_IS_OLD)
        disk_roll_back(o, r->disks[i][0]);
    if (next != DISK_STAYS) {
        r->disk_ns[i] = now + (500 + prng_below(sim_prng(r->sim), 4000)) * NS_PER_MS;
        return;
    }
    if (o->id == 0)
        return;
    if (r->disks[i][0] != NULL)
        sim_image_free(r->disks[i][0]);
    r->disks[i][0] = r->disks[i][1];
    r->disks[i][1] = sim_image_take(o->node->host, o->path);
}

static void disk_look(struct run *r, uint32_t i, uint64_t now)
{
    struct cluster_osd *o = &r->cluster.osds[i];
    const struct cluster_node *n = o->node;

    disk_swap_step(o);
    if (o->pgs_lost > 0 && !r->exceeded)
        run_fail(r, "%llu PGs had nobody but a lost disk", (unsigned long long)o->pgs_lost);
    if (o->lost && r->disk_ns[i] == 0)
        r->disk_ns[i] = now + 500 * NS_PER_MS;
    if (!faults_is_due(&r->disk_ns[i], now) || !n->running || n->stopped)
        return;
    if (o->lost && !disk_let_go(o)) {
        r->disk_ns[i] = now + 100 * NS_PER_MS;
        if (++r->disk_tries[i] == 600)
            run_fail(r, "osd.%u does not let go of the disk that it lost", o->id);
    } else if (o->lost) {
        r->disk_tries[i] = 0;
        faults_kill_node(r, faults_node_of(i), false, 100 * NS_PER_MS);
    } else if (o->object != NULL && o->object->registered && r->disk_is_wrong[i]) {
        run_fail(r, "osd.%u serves with a disk that is not what it was", o->id);
    } else if (o->object == NULL || !o->object->registered) {
        r->disk_ns[i] = now + 100 * NS_PER_MS; /* nobody has said no so far */
    } else if (r->stuck_ns[faults_node_of(i)] != 0 ||
               (r->disk_is_well[i] && sim_disk_is_failing(n->host))) {
        r->disk_ns[i] = now + NS_PER_S; /* that what is under way has failed is told at its end */
    } else if (!r->disk_is_well[i]) {   /* nothing was written; what is under way may still fail */
        sim_disk_clear_faults(n->host);
        r->disk_is_well[i] = true;
        r->disk_ns[i] = now + NS_PER_S;
    } else {
        o->may_lose = false;
    }
}

void faults_look_at_disks(struct run *r, uint32_t node, uint64_t now)
{
    for (uint32_t i = node; i < cluster_osds(&r->cluster); i += CLUSTER_NODES) {
        if (faults_is_due(&r->full_ns[i], now))
            disk_empty(&r->cluster.osds[i]);
        room_look(r, i, now);
        gap_look(r, i, now);
        disk_look(r, i, now);
    }
}

/* What is under way when it ends still fails. */
void faults_look_at_raft(struct run *r, uint32_t i, uint64_t now)
{
    struct sim_host *host = r->cluster.nodes[i].host;
    uint64_t *end = &r->raft_disk_ns[i];

    if (*end == 0 || now < *end)
        return;
    sim_disk_clear_faults(host);
    if (sim_disk_is_failing(host))
        *end = now;
    else if (now >= *end + NS_PER_S)
        *end = 0;
}

void faults_deinit(struct run *r)
{
    for (uint32_t i = 0; i < CLUSTER_OSDS; i++)
        images_forget(r, i);
}
