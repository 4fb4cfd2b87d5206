#include "tests/sim/operators/scene.h"

#include <string.h>

#include "base/mark.h"
#include "meta/doubt.h"
#include "osd/internal.h"
#include "osd/pg.h"
#include "tests/sim/checks/checks.h"

void scene_init(struct scene *s, struct run *r, uint64_t salt, uint64_t offset)
{
    memset(s, 0, sizeof(*s));
    s->run = r;
    s->offset = offset;
    s->zero_len = CLUSTER_OBJECT;
    s->limit_s = SCENE_LIMIT_S;
    prng_init(&s->prng, mix64(r->result->seed ^ salt));
}

bool scene_is_ordinary(const struct run *r)
{
    for (uint32_t knob = 0; knob < KNOBS; knob++) {
        if (knob != KNOB_CODED && knob != KNOB_UPGRADE && !layouts_have_knob(knob) &&
            r->options->knobs.own[knob] != KNOB_UNSET)
            return false;
    }
    return true;
}

uint32_t scene_node_of(struct run *r, uint32_t osd)
{
    return cluster_find_osd(&r->cluster, osd) % CLUSTER_NODES;
}

void scene_accept_doubt(struct run *r, const struct map *map, const struct map_pg *pg)
{
    static struct meta_pg_change changes[META_MEMBERS_MAX];
    const struct meta_command command = {
        .kind = META_PG_CHANGE,
        .pg_changes = {.changes_count = doubt_accept_loss(map, pg, changes), .changes = changes}};
    struct meta_result result;

    run_note(r, "the operator accepts the loss in pool, pg", pg->id >> 32, (uint32_t)pg->id);
    if (cluster_command(&r->cluster, scene_node_of(r, pg->primary), &command, &result))
        MARK_IF(result.id > 0, operator_accepts_a_loss);
}

/* ---- Waiting ---- */

bool scene_has_failed(const struct scene *s)
{
    return s->run->result->why[0] != 0;
}

void scene_step(struct run *r)
{
    run_until(r, sim_now(r->sim) + SCENE_STEP_MS * NS_PER_MS);
    checks_step(r);
    faults_due(r);
}

bool scene_await(struct scene *s, bool (*holds)(struct run *r), const char *what)
{
    const uint64_t limit = sim_now(s->run->sim) + s->limit_s * NS_PER_S;

    while (!scene_has_failed(s) && !holds(s->run)) {
        scene_step(s->run);
        if (sim_now(s->run->sim) > limit)
            run_fail(s->run, "waited %u s in vain for %s", s->limit_s, what);
    }
    return !scene_has_failed(s);
}

bool scene_is_whole(struct run *r)
{
    return cluster_is_whole(&r->cluster);
}

bool scene_is_active(struct run *r)
{
    return checks_all_active(r);
}

static bool dead_disks_are_removed(struct run *r)
{
    const struct map *map = cluster_newest_map(&r->cluster);
    struct meta_result result;

    for (const struct map_osd *osd = map->osds; osd < map->osds + map->osds_count; osd++) {
        if (osd->up || r->cluster.osds[cluster_find_osd(&r->cluster, osd->id)].id == osd->id)
            continue;
        const struct meta_command remove = {.kind = META_OSD_REMOVE,
                                            .osd_remove = {.osd = osd->id, .is_lost = true}};
        cluster_command(&r->cluster, 0, &remove, &result);
        return false;
    }
    return true;
}

bool scene_remove_dead_disks(struct scene *s)
{
    return scene_await(s, dead_disks_are_removed, "the removal of dead disks");
}

/* ---- Probes ---- */

static void probe_on_done(struct client_op *op)
{
    container_of(op, struct scene_probe, op)->is_done = true;
    client_handle_close(op->handle);
}

static bool probe_is_done(void *probe)
{
    return ((const struct scene_probe *)probe)->is_done;
}

void scene_probe_start(struct scene *s, uint32_t index, uint32_t node, enum client_op_kind kind,
                       uint8_t value)
{
    struct scene_probe *p = &s->probes[index];
    struct client *client = s->run->cluster.nodes[node].client;

    *p = (struct scene_probe){.op = {.kind = kind,
                                     .offset = s->offset + (uint64_t)index * CLUSTER_OBJECT,
                                     .len = kind == CLIENT_ZERO ? s->zero_len : STORE_BLOCK,
                                     .buf = kind == CLIENT_ZERO ? NULL : s->blocks[index],
                                     .done = probe_on_done}};
    memset(s->blocks[index], value, STORE_BLOCK);
    check(client_image_open(client, "sim", &p->op.handle) == 0);
    client_op_start(client, &p->op);
}

bool scene_probe_wait(struct scene *s, uint32_t index)
{
    struct scene_probe *p = &s->probes[index];

    sim_run_until_true(s->run->sim, probe_is_done, p, sim_now(s->run->sim) + s->limit_s * NS_PER_S);
    if (!p->is_done || p->op.result != 0)
        run_fail(s->run, "probe %u has failed or hangs: %d", index, p->op.result);
    return !scene_has_failed(s);
}
