#include "tests/sim/operators/doubts.h"

#include <string.h>

#include "base/mark.h"
#include "meta/doubt.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "tests/sim/cluster/disks.h"
#include "tests/sim/operators/scene.h"

enum ending { ENDING_NONE, ENDING_RETURN, ENDING_ACCEPT, ENDING_POWER_CUT };

enum {
    HOLD_S = 25,       /* for which a PG in doubt is watched */
    OFFSET = 48 << 20, /* in the workers' image, beyond their registers */
    OLD = 1,
    NEW = 2,
};

/* ---- The operator ---- */

static struct cluster_osd *osd_of(struct run *r, uint32_t id)
{
    return &r->cluster.osds[cluster_find_osd(&r->cluster, id)];
}

static bool waits_in_vain(struct run *r, const struct map *map, const struct map_pg *pg,
                          uint32_t dead)
{
    const uint32_t down = doubt_members_down(map, pg);

    for (uint32_t i = 0; i < pg->set_count; i++) {
        const struct cluster_osd *o = osd_of(r, pg->set[i]);
        const bool is_gone = o->id != pg->set[i] || scene_node_of(r, pg->set[i]) == dead;
        const bool is_down = (down >> i & 1) != 0;
        if (is_down != is_gone || (!is_down && (!o->node->running || o->node->stopped)))
            return false;
    }
    return true;
}

void doubts_operate(struct run *r, uint32_t dead)
{
    const struct map *map = cluster_newest_map(&r->cluster);
    const struct map_pg *pg;

    if (map == NULL || r->exceeded || (r->put_back && dead != CLUSTER_NODES))
        return;
    for (uint32_t cursor = 0; (pg = doubt_next(map, &cursor)) != NULL;) {
        if (waits_in_vain(r, map, pg, dead)) {
            scene_accept_doubt(r, map, pg);
            return; /* the map is outdated now */
        }
    }
}

/* ---- Waiting ---- */

/* The PG of the first probe. */
static const struct map_pg *probed_pg(struct run *r)
{
    const struct map *map = cluster_newest_map(&r->cluster);
    const struct map_image *image = map_image_by_name(map, "sim");

    return map_pg(map, map_pg_of(map_pool(map, image->pool), image, OFFSET / CLUSTER_OBJECT));
}

static bool is_in_doubt(struct run *r)
{
    const struct map *map = cluster_newest_map(&r->cluster);
    const struct map_pg *pg;

    for (uint32_t cursor = 0; map != NULL && (pg = doubt_next(map, &cursor)) != NULL;) {
        if (pg == probed_pg(r))
            return true;
    }
    return false;
}

static bool has_no_reports(struct run *r)
{
    return cluster_newest_map(&r->cluster)->doubts_count == 0;
}

/* ---- Probes ---- */

static bool write_block(struct scene *s, uint32_t node, uint8_t value)
{
    scene_probe_start(s, 0, node, CLIENT_WRITE, value);
    return scene_probe_wait(s, 0);
}

static void expect_block(struct scene *s, uint32_t index, uint8_t value)
{
    if (scene_has_failed(s))
        return;
    scene_probe_start(s, index, scene_node_of(s->run, probed_pg(s->run)->primary), CLIENT_READ, 0);
    if (scene_probe_wait(s, index) && s->blocks[index][0] != value)
        run_fail(s->run, "probe %u reads %u, not %u", index, s->blocks[index][0], value);
}

/* ---- Endings ---- */

/* All nodes lose power, and all but `dead` start again. */
static void cut_power(struct scene *s, uint32_t dead)
{
    struct run *r = s->run;

    run_note(r, "the power fails; dead stays node", dead + 1, 0);
    for (uint32_t i = 0; i < CLUSTER_NODES; i++) {
        if (r->cluster.nodes[i].running)
            faults_end_node(r, i, true, sim_now(r->sim) + prng_below(&s->prng, 3000) * NS_PER_MS);
    }
    r->restart_ns[dead] = UINT64_MAX;
}

static void end_with_power_cut(struct scene *s)
{
    struct run *r = s->run;
    const uint32_t dead = (uint32_t)prng_below(&s->prng, CLUSTER_FOUNDERS);
    const uint64_t limit = sim_now(r->sim) + SCENE_LIMIT_S * NS_PER_S;

    for (uint32_t i = 0; i < SCENE_PROBES; i++)
        scene_probe_start(s, i, dead, CLIENT_WRITE, NEW);
    scene_probe_wait(s, (uint32_t)prng_below(&s->prng, SCENE_PROBES));
    cut_power(s, dead);
    while (r->coded.k != 0 && !scene_is_active(r) && sim_now(r->sim) < limit) {
        scene_step(r);
        doubts_operate(r, dead);
    }
    if (scene_await(s, scene_is_active, "all PGs after a power cut with one dead node"))
        MARK(cluster_returns_from_a_power_cut_without_a_node);
    for (uint32_t i = 0; i < SCENE_PROBES; i++) {
        if (s->probes[i].is_done)
            expect_block(s, i, NEW);
    }
    r->restart_ns[dead] = 1;
}

/* NEW is acknowledged, and then only the `witness` can supply it. False: that did not come about. */
static bool lose_write(struct scene *s, const uint32_t members[3], uint32_t witness)
{
    struct run *r = s->run;
    struct cluster_osd *victim = osd_of(r, members[0]);
    const uint32_t third = scene_node_of(r, members[2]);

    if (r->coded.k == 0)
        faults_end_node(r, third, false, UINT64_MAX);
    if (!write_block(s, witness, OLD))
        return false;
    const uint64_t record = disk_last_record(victim);
    const bool is_lost = write_block(s, witness, NEW) && disk_rot_fresh(victim, OFFSET, record);
    if (is_lost)
        cut_power(s, witness);
    if (r->coded.k == 0)
        r->restart_ns[third] = 1;
    return is_lost;
}

static void end_in_doubt(struct scene *s, bool accepts)
{
    struct run *r = s->run;
    const struct map_pg pg = *probed_pg(r);
    const uint32_t *members = r->coded.k != 0 ? pg.holders : pg.set;
    const uint32_t witness = scene_node_of(r, members[1]);

    if (!lose_write(s, members, witness) ||
        !scene_await(s, is_in_doubt, "a PG to report its doubt"))
        return;
    for (uint32_t ms = 0; !accepts && ms < HOLD_S * 1000; ms += SCENE_STEP_MS)
        scene_step(r);
    if (probed_pg(r)->active)
        run_fail(r, "a PG went on without an acknowledged write, and no operator accepted that");
    if (accepts) {
        memset(r->acked, 0, sizeof(r->acked));
        scene_accept_doubt(r, cluster_newest_map(&r->cluster), probed_pg(r));
        expect_block(s, 0, OLD);
    }
    r->restart_ns[witness] = 1;
    scene_await(s, scene_is_whole, "a whole cluster after a doubt");
    expect_block(s, 0, accepts ? OLD : NEW);
}

/* Each PG is on three nodes, and Raft can spare any one node. */
static bool can_spare_any_node(struct run *r)
{
    const struct map *map = cluster_newest_map(&r->cluster);

    for (const struct map_pg *pg = map->pgs; pg < map->pgs + map->pgs_count; pg++) {
        uint32_t nodes = 0;
        for (uint32_t i = 0; i < pg->set_count; i++)
            nodes |= 1u << scene_node_of(r, pg->set[i]);
        if (pg->set_count != 3 || __builtin_popcount(nodes) != 3)
            return false;
    }
    return scene_is_whole(r) && cluster_raft_is_whole(&r->cluster);
}

bool doubts_run(struct run *r)
{
    static struct scene s;

    scene_init(&s, r, 0x646f756274ull, OFFSET);
    const uint64_t usual = prng_chance(&s.prng, 1, 4) ? 1 + prng_below(&s.prng, 3) : ENDING_NONE;
    const uint64_t ending = run_knob(r, KNOB_DOUBT, scene_is_ordinary(r) ? usual : ENDING_NONE);
    if (ending == ENDING_NONE || run_knob(r, KNOB_OBJECT_KIB, 0) != 0 || !can_spare_any_node(r))
        return false;
    if (ending == ENDING_POWER_CUT)
        end_with_power_cut(&s);
    else
        end_in_doubt(&s, ending == ENDING_ACCEPT);
    scene_await(&s, scene_is_whole, "a whole cluster after a power cut");
    scene_await(&s, has_no_reports, "reports of doubts to be withdrawn");
    return true;
}
