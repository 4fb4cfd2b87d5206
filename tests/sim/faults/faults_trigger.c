#include "tests/sim/faults/faults.h"

#include <errno.h>
#include <string.h>

#include "tests/sim/cluster/disks.h"

/* Faults with no weight: more than the cluster survives, and what follows a mark at once. */

/* ---- Beyond tolerance ---- */

enum excess {
    EXCESS_ROT,    /* of every copy of some blocks */
    EXCESS_FAILED, /* disks of all nodes but one, at once */
    EXCESS_BLANK,  /* ... come back blank */
    EXCESS_ALL,    /* of all nodes */
    EXCESSES
};

static const char *const excess_names[EXCESSES] = {
    [EXCESS_ROT] = "beyond tolerance: every copy of some blocks rots",
    [EXCESS_FAILED] = "beyond tolerance: disks fail, of all nodes but",
    [EXCESS_BLANK] = "beyond tolerance: blank disks, of all nodes but",
    [EXCESS_ALL] = "beyond tolerance: blank disks of all nodes",
};

static void exceed_node(struct run *r, uint32_t i, enum excess kind)
{
    struct prng *p = sim_prng(r->sim);
    struct cluster_osd *o = &r->cluster.osds[i];

    if (o->id == 0 || o->lost || r->next_disk[i] != DISK_STAYS || o->node->stopped)
        return; /* it is lost already */
    if (kind == EXCESS_FAILED && o->node->running) {
        o->may_lose = true;
        r->disk_is_well[i] = false;
        sim_disk_fail(o->node->host, o->path, SIM_DISK_WRITE, prng_below(p, 6),
                      sim_disk_failure(prng_next(p)), false);
        r->disk_ns[i] = sim_now(r->sim) + (1 + prng_below(p, 4)) * NS_PER_S;
        return;
    }
    faults_kill_node(r, i, true, (20 + prng_below(p, 2000)) * NS_PER_MS);
    if (r->restart_ns[i] != 0 && r->restart_ns[i] != UINT64_MAX)
        r->next_disk[i] = DISK_IS_BLANK;
}

void faults_exceed(struct run *r)
{
    struct prng *p = sim_prng(r->sim);
    enum excess kind = (enum excess)prng_below(p, EXCESSES);
    uint32_t left = kind == EXCESS_ALL ? r->nodes_count : (uint32_t)prng_below(p, CLUSTER_FOUNDERS);

    r->exceeded = true;
    r->frail_ns = 0;
    faults_begun(r, FAULT_EXCESS, 10 * NS_PER_S);
    run_note(r, excess_names[kind], left + 1, 0);
    for (uint32_t i = 0; kind == EXCESS_ROT && i < HOT + SPREAD; i++)
        disks_rot_all(&r->cluster, r->regs[i].offset, (uint32_t)prng_below(p, 8 * 4096ull));
    for (uint32_t i = 0; kind != EXCESS_ROT && i < r->nodes_count; i++) {
        if (i != left && cluster_has_node(&r->cluster, i))
            exceed_node(r, i, kind);
    }
}

void faults_lose_blocks(struct run *r)
{
    struct prng *p = sim_prng(r->sim);

    r->exceeded = true;
    run_note(r, "blocks rot on every copy, and a disk comes back blank", 0, 0);
    for (uint32_t i = 0; i < HOT + SPREAD; i += 1 + (uint32_t)prng_below(p, 4))
        disks_rot_all(&r->cluster, r->regs[i].offset, (uint32_t)prng_below(p, 8 * 4096ull));
    exceed_node(r, (uint32_t)prng_below(p, CLUSTER_FOUNDERS), EXCESS_BLANK);
}

/* ---- Marks that trigger ---- */

/* The narrow windows: what is agreed on, and what it has just begun to mean. */
static const char *const trigger_marks[] = {
    "activate_is_proposed",
    "shrink_is_proposed",
    "grow_is_proposed",
    "switch_is_proposed",
    "pg_becomes_active",
    "reign_begins",
    "reign_ends",
    "joiner_has_everything",
    "recovery_compares_everything",
    "recovery_compares_what_is_newer",
    "move_begins",
    "activation_asks",
    "lease_is_given_back",
    "grow_is_in_force",
    "surplus_member_leaves",
    "snapshot_is_installed",
};

static const char split_mark[] = "split_is_seen";

static void trigger_on_hit(void *arg)
{
    struct run *r = arg;
    struct trigger *t = &r->trigger;
    uint32_t node = sim_host_turning(r->sim);

    if (node == 0 || t->pending || t->at_ns != 0 || sim_now(r->sim) < t->next_ns || r->stopping ||
        !prng_chance(&t->prng, 1, 2))
        return;
    t->node = node - 1;
    if (prng_chance(&t->prng, 1, 2))
        t->pending = true;
    else
        t->at_ns = sim_now(r->sim) + prng_below(&t->prng, 4 * NS_PER_MS);
}

static void react(struct run *r, uint32_t i, enum reaction how)
{
    struct prng *p = sim_prng(r->sim);
    uint64_t ns = faults_outage_ns(p);

    if (r->restart_ns[i] != 0 || (how == REACTION_CUT && r->cut_ns != 0))
        return;
    faults_begun(r, FAULT_TRIGGERED, ns);
    run_note(r, "a mark was hit on node; reaction", i + 1, how);
    if (how == REACTION_PAUSE)
        sim_host_pause(r->cluster.nodes[i].host, ns);
    else if (how != REACTION_CUT)
        faults_kill_node(r, i, how == REACTION_POWER, ns);
    if (how != REACTION_CUT)
        return;
    for (uint32_t k = 0; k < r->nodes_count; k++) {
        if (k != i)
            faults_cut_pair(r, i + 1, k + 1, 3);
    }
    r->cut_ns = sim_now(r->sim) + ns;
}

void faults_trigger(struct run *r)
{
    struct trigger *t = &r->trigger;
    struct prng *p = sim_prng(r->sim), saved = *p;
    enum reaction how = t->reaction;
    uint32_t node = t->node;

    *p = t->prng;
    if (how == REACTION_ANY)
        how = (enum reaction)prng_below(p, REACTION_ANY);
    if (how == REACTION_OTHER)
        node = (node + 1 + (uint32_t)prng_below(p, r->nodes_count - 1)) % r->nodes_count;
    t->pending = false;
    t->at_ns = 0;
    t->next_ns =
        sim_now(r->sim) + (r->fault_gap_ms / 2 + prng_below(p, 2 * r->fault_gap_ms)) * NS_PER_MS;
    r->fault_number = FAULT_BY_MARK;
    react(r, node, how);
    r->fault_number = 0;
    t->prng = *p;
    *p = saved;
}

/* One seed in six has one, and of those in which PGs are split one in three more. */
void faults_trigger_init(struct run *r)
{
    struct trigger *t = &r->trigger;
    const char *name;

    prng_init(&t->prng, mix64(r->result->seed ^ 0x74726967ull));
    name = trigger_marks[prng_below(&t->prng, COUNT_OF(trigger_marks))];
    uint64_t mark = prng_chance(&t->prng, 1, 6) ? marks_find(name, strlen(name)) : MARKS_MAX;
    enum reaction how = prng_chance(&t->prng, 1, 2)
                            ? REACTION_ANY
                            : (enum reaction)prng_below(&t->prng, REACTION_ANY);
    check(marks_find(name, strlen(name)) < MARKS_MAX);
    if (r->splits.is_on && mark == MARKS_MAX && prng_chance(&t->prng, 1, 3))
        mark = marks_find(split_mark, strlen(split_mark));
    t->mark = (uint32_t)run_knob(r, KNOB_TRIGGER, mark);
    t->reaction = (enum reaction)run_knob(r, KNOB_REACTION, how);
    if (r->options->listed_only && !faults_is_listed(r, FAULT_BY_MARK))
        t->mark = MARKS_MAX;
    if (t->mark == MARKS_MAX)
        return;
    r->result->begun[r->result->begun_count++] = FAULT_BY_MARK;
    run_note(r, marks_name(t->mark), 0, t->reaction);
}

void faults_trigger_begin(struct run *r)
{
    if (r->trigger.mark < MARKS_MAX)
        marks_trigger(r->trigger.mark, trigger_on_hit, r);
}

void faults_trigger_end(struct run *r)
{
    marks_trigger(MARKS_MAX, NULL, NULL);
    r->trigger.pending = false;
    r->trigger.at_ns = 0;
    r->trigger.mark = MARKS_MAX;
}
