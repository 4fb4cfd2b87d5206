/* The operator's decisions, one by one and against a model of Kubernetes and Skerry. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <string.h>

#include "base/prng.h"
#include "kube/operator/plan.h"

enum { HOSTS = 6, REPLICAS = 3, SEEDS = 400, STEPS = 1500, BAD_IMAGE = -1 };

static struct plan_host hosts[HOSTS];
static struct plan_cluster cluster;
static enum host_action actions[HOSTS];

static void three_hosts(bool is_founded)
{
    cluster = (struct plan_cluster){
        .hosts = hosts, .hosts_count = 3, .is_founded = is_founded, .has_quorum = is_founded};
    for (uint32_t i = 0; i < 3; i++)
        hosts[i] = (struct plan_host){.is_selected = true,
                                      .is_recorded = true,
                                      .has_reported = true,
                                      .has_run = is_founded,
                                      .cluster = "",
                                      .pod = is_founded ? POD_READY : POD_WAITING,
                                      .id = i + 1,
                                      .is_member = is_founded,
                                      .is_up = is_founded,
                                      .ok_to_stop = is_founded,
                                      .ok_to_drain = is_founded};
}

#define assert_plan(a, b, c)                    \
    do {                                        \
        plan_cluster(&cluster, actions);        \
        assert_int_equal(actions[0], HOST_##a); \
        assert_int_equal(actions[1], HOST_##b); \
        assert_int_equal(actions[2], HOST_##c); \
    } while (0)

static void founding_waits_for_every_host_and_adopts_what_it_finds(void **state)
{
    (void)state;
    three_hosts(false);
    assert_plan(MAKE_FOUNDER, WAIT, WAIT);
    hosts[2].has_reported = false;
    assert_plan(WAIT, WAIT, WAIT);
    hosts[2].has_reported = hosts[2].has_run = true; /* with an unreadable identity */
    assert_plan(WAIT, WAIT, WAIT);
    hosts[2].cluster = "a";
    assert_plan(WAIT, WAIT, RECORD_CLUSTER);
    hosts[1].has_run = true;
    hosts[1].cluster = "b";
    assert_plan(WAIT, WAIT, WAIT);
}

static void an_empty_selection_drains_nothing(void **state)
{
    (void)state;
    three_hosts(true);
    hosts[0].is_selected = hosts[1].is_selected = false;
    assert_plan(MARK_DRAINING, WAIT, WAIT);
    hosts[2].is_selected = false;
    assert_plan(WAIT, WAIT, WAIT);
}

static void a_last_nvme_path_delays_a_restart_and_prevents_a_removal(void **state)
{
    (void)state;
    three_hosts(true);
    hosts[0].ok_to_stop = false;
    hosts[0].may_strand_nvme = hosts[0].is_last_path = hosts[0].pod_is_outdated = true;
    assert_plan(WAIT, WAIT, WAIT);
    hosts[2].last_path_s = 300;
    assert_plan(WAIT, WAIT, WAIT);
    hosts[0].last_path_s = 300;
    assert_plan(DELETE_POD, WAIT, WAIT);
    hosts[0].is_selected = false;
    hosts[0].is_draining = hosts[0].is_leaving = hosts[1].pod_is_outdated = true;
    assert_plan(WAIT, DELETE_POD, WAIT);
    hosts[0].is_cordoned = true;
    hosts[1].pod_is_outdated = false;
    assert_plan(ALLOW_EVICTION, WAIT, WAIT);
}

static void allowed_downtime_does_not_strand_an_nvme_host(void **state)
{
    (void)state;
    three_hosts(true);
    cluster.allows_downtime = true;
    hosts[0].is_selected = hosts[0].ok_to_stop = false;
    hosts[0].is_draining = hosts[0].is_leaving = true;
    assert_plan(REMOVE_NODE, WAIT, WAIT);
    hosts[0].may_strand_nvme = true;
    assert_plan(WAIT, WAIT, WAIT);
}

static void a_drain_by_hand_is_not_undone(void **state)
{
    (void)state;
    three_hosts(true);
    hosts[0].is_leaving = hosts[1].is_leaving = hosts[1].is_draining = true;
    assert_plan(WAIT, UNDRAIN, WAIT);
}

static void a_broken_image_stays_on_one_host_and_can_be_rolled_back(void **state)
{
    (void)state;
    three_hosts(true);
    cluster.holds_last_node = hosts[0].has_old_image = hosts[2].has_old_image = true;
    hosts[1].pod = hosts[2].pod = POD_WAITING; /* the last one is rebooting */
    hosts[1].is_up = hosts[2].is_up = false;
    assert_plan(WAIT, WAIT, WAIT);
    for (int i = 0; i < 3; i++)
        hosts[i].has_old_image = !hosts[i].has_old_image;
    assert_plan(WAIT, SET_IMAGE, WAIT);
}

static void the_last_node_is_held(void **state)
{
    (void)state;
    three_hosts(true);
    hosts[0].has_old_image = true;
    assert_plan(SET_IMAGE, WAIT, WAIT);
    cluster.holds_last_node = true;
    assert_plan(WAIT, WAIT, WAIT);
}

static void downtime_must_be_allowed(void **state)
{
    (void)state;
    three_hosts(true);
    hosts[0].pod_is_outdated = true;
    hosts[0].ok_to_stop = false;
    assert_plan(WAIT, WAIT, WAIT);
    cluster.allows_downtime = true;
    assert_plan(DELETE_POD, WAIT, WAIT);
}

static void cordoned_hosts_take_turns(void **state)
{
    (void)state;
    three_hosts(true);
    hosts[0].is_cordoned = hosts[2].is_cordoned = true;
    assert_plan(ALLOW_EVICTION, WAIT, WAIT);
    hosts[0].is_evictable = true;
    assert_plan(WAIT, WAIT, WAIT);
    cluster.turn++;
    assert_plan(FORBID_EVICTION, WAIT, WAIT);
    hosts[0].is_evictable = false;
    assert_plan(WAIT, WAIT, ALLOW_EVICTION);
}

static void an_eviction_that_stops_io_waits_until_the_host_has_unmounted(void **state)
{
    (void)state;
    three_hosts(true);
    cluster.allows_downtime = hosts[0].is_cordoned = hosts[0].has_mounts = true;
    assert_plan(ALLOW_EVICTION, WAIT, WAIT);
    hosts[0].ok_to_stop = false;
    assert_plan(WAIT, WAIT, WAIT);
    hosts[0].is_evictable = true;
    assert_plan(FORBID_EVICTION, WAIT, WAIT);
    hosts[0].is_evictable = hosts[0].has_mounts = false;
    assert_plan(ALLOW_EVICTION, WAIT, WAIT);
    hosts[0].is_cordoned = false; /* so its pod comes back */
    hosts[0].has_mounts = hosts[0].pod_is_outdated = true;
    assert_plan(DELETE_POD, WAIT, WAIT);
}

static void the_operator_leaves_a_host_after_its_storage_pod(void **state)
{
    (void)state;
    three_hosts(true);
    assert_false(plan_keeps_operator(&cluster));
    hosts[1].runs_operator = true;
    assert_true(plan_keeps_operator(&cluster));
    hosts[1].pod = POD_TERMINATING;
    assert_false(plan_keeps_operator(&cluster));
    hosts[1].pod = POD_WAITING;
    assert_true(plan_keeps_operator(&cluster));
    hosts[1].is_evictable = true;
    assert_false(plan_keeps_operator(&cluster));
}

static void data_is_deleted_only_if_the_resource_says_so(void **state)
{
    (void)state;
    for (unsigned n = 0; n < 1 << 12; n++) {
        const struct plan_resource r = {n & 1,  n & 2,   n & 4,   n & 8,   n & 16,   n & 32,
                                        n & 64, n & 128, n & 256, n & 512, n & 1024, n & 2048};
        const bool deletes = r.is_deleted && r.deletes_data && r.has_finalizer && r.has_quorum &&
                             r.exists && !r.is_foreign;
        assert_int_equal(plan_pool(&r) == RESOURCE_DELETE, deletes);
        assert_int_equal(plan_bucket(&r) == RESOURCE_DELETE, deletes);
        if (plan_bucket(&r) == RESOURCE_PUBLISH)
            assert_false(r.is_foreign || r.has_secret || r.has_key);
    }
}

/* ---- The model: any two members share data, so only one may be missing at a time ---- */

static const char *const ids[HOSTS] = {"a", "b", "c", "d", "e", "f"};

struct machine {
    struct plan_host h;
    int image, pod_image;
    bool is_caught_up;
};

static struct {
    uint64_t seed;
    struct prng prng;
    struct machine machines[HOSTS];
    int image;
    const char *recorded; /* the id of the cluster */
} world;

static unsigned seen[HOST_REMOVE_NODE + 1];

#define expect(condition)                                                          \
    do {                                                                           \
        if (!(condition))                                                          \
            fail_msg("seed %llu: %s", (unsigned long long)world.seed, #condition); \
    } while (0)

static bool one_in(uint64_t n)
{
    return prng_chance(&world.prng, 1, n);
}

static bool others_serve(const struct machine *m)
{
    for (const struct machine *o = world.machines; o < world.machines + HOSTS; o++) {
        if (o != m && o->h.is_member && (o->h.pod != POD_READY || !o->is_caught_up))
            return false;
    }
    return true;
}

static void observe(void)
{
    unsigned members = 0, up = 0, staying = 0;

    for (const struct machine *m = world.machines; m < world.machines + HOSTS; m++) {
        members += m->h.is_member;
        up += m->h.is_up;
        staying += m->h.is_member && !m->h.is_leaving;
    }
    cluster = (struct plan_cluster){.hosts = hosts,
                                    .is_founded = world.recorded != NULL,
                                    .has_quorum = 2 * up > members && !one_in(10),
                                    .turn = cluster.turn + one_in(8)};
    for (const struct machine *m = world.machines; m < world.machines + HOSTS; m++) {
        struct plan_host h = m->h;
        h.has_old_image = h.is_recorded && m->image != world.image;
        h.pod_is_outdated = h.pod != POD_NONE && m->pod_image != m->image;
        h.ok_to_stop = h.is_member && members >= REPLICAS && others_serve(m);
        h.ok_to_drain = staying > REPLICAS;
        h.has_run &= h.has_reported;
        if (!cluster.has_quorum)
            h.is_member = h.is_up = h.is_leaving = h.has_osds = h.has_data = h.ok_to_stop =
                h.ok_to_drain = false;
        if (h.is_selected || h.is_recorded || h.pod != POD_NONE)
            hosts[cluster.hosts_count++] = h;
    }
}

static void stop_pod(struct machine *m)
{
    expect(!m->h.is_up || others_serve(m));
    m->h.pod = POD_TERMINATING;
}

static void apply(struct machine *m, enum host_action action)
{
    struct plan_host *h = &m->h;

    seen[action]++;
    switch (action) {
    case HOST_WAIT:
        break;
    case HOST_RECORD:
    case HOST_SET_IMAGE:
        h->is_recorded = true;
        m->image = world.image;
        break;
    case HOST_FORGET:
        expect(!h->is_member && h->pod == POD_NONE);
        h->is_recorded = h->is_draining = false;
        break;
    case HOST_MAKE_FOUNDER:
        for (struct machine *o = world.machines; o < world.machines + HOSTS; o++)
            o->h.is_founder = o == m;
        break;
    case HOST_RECORD_CLUSTER:
        expect(world.recorded == NULL && h->cluster[0] != '\0');
        world.recorded = h->cluster;
        break;
    case HOST_CREATE_POD:
        expect(h->pod == POD_NONE);
        h->pod = POD_WAITING;
        m->pod_image = m->image;
        break;
    case HOST_DELETE_POD:
        stop_pod(m);
        break;
    case HOST_ALLOW_EVICTION:
    case HOST_FORBID_EVICTION:
        h->is_evictable = action == HOST_ALLOW_EVICTION;
        break;
    case HOST_MARK_DRAINING:
    case HOST_UNMARK_DRAINING:
        h->is_draining = action == HOST_MARK_DRAINING;
        break;
    case HOST_DRAIN:
    case HOST_UNDRAIN:
        h->is_leaving = action == HOST_DRAIN;
        break;
    case HOST_REMOVE_OSD:
        expect(!h->has_data && !h->is_selected);
        h->has_osds = false;
        break;
    case HOST_REMOVE_NODE:
        expect(!h->has_osds && !h->is_selected && (!h->is_up || others_serve(m)));
        h->is_member = h->is_up = h->is_leaving = false;
        break;
    }
}

static void run_agent(struct machine *m)
{
    struct plan_host *h = &m->h;

    h->has_reported = true;
    if (world.recorded == NULL) {
        h->cluster = h->is_founder ? ids[h->id] : h->cluster;
        return;
    }
    if (h->cluster != world.recorded && !cluster.has_quorum)
        return;
    h->pod = POD_RUNNING;
    if (!h->has_run) { /* a new member holds no data yet, so nobody waits for it */
        h->has_run = h->is_member = h->has_osds = m->is_caught_up = true;
        h->cluster = world.recorded;
        h->pod = POD_READY;
    }
    h->is_up = h->is_member;
}

/* One step of a host: its kubelet, agent and node, and `kubectl drain`. */
static void advance(struct machine *m)
{
    struct plan_host *h = &m->h;

    if (h->pod == POD_TERMINATING) {
        h->pod = POD_NONE;
        h->is_up = h->has_reported = h->is_evictable = m->is_caught_up = false;
    } else if (h->is_evictable && h->is_cordoned && one_in(4)) {
        stop_pod(m);
    } else if (h->pod == POD_WAITING && !h->is_cordoned && m->pod_image != BAD_IMAGE) {
        run_agent(m);
    } else if (h->pod == POD_RUNNING && h->is_member) {
        h->pod = POD_READY;
    } else if (h->pod == POD_READY && one_in(3)) {
        m->is_caught_up = true;
        h->has_data = h->has_osds && !h->is_leaving;
    }
}

static void change_something(void)
{
    struct plan_host *h = &world.machines[prng_below(&world.prng, HOSTS)].h;
    const bool was_removed = h->has_run && !h->is_member;

    if (one_in(3))
        world.image = one_in(4) ? BAD_IMAGE : (int)prng_below(&world.prng, 3);
    else if (one_in(2))
        h->is_cordoned = one_in(3);
    else if (h->id < HOSTS - REPLICAS && !was_removed)
        h->is_selected = !h->is_selected;
}

/* The world moves between the observation and the actions, which fail at random, or are cut short. */
static void run_pass(void)
{
    observe();
    plan_cluster(&cluster, actions);
    for (size_t i = 0; i < cluster.hosts_count && !one_in(8); i++) {
        struct machine *m = &world.machines[hosts[i].id];
        advance(&world.machines[prng_below(&world.prng, HOSTS)]);
        if (m->h.pod == hosts[i].pod && !one_in(4)) /* a pod's version is a precondition */
            apply(m, actions[i]);
    }
}

static void run_world(uint64_t seed)
{
    memset(&world, 0, sizeof(world));
    cluster.turn = world.seed = seed;
    prng_init(&world.prng, seed);
    for (uint32_t i = 0; i < HOSTS; i++)
        world.machines[i].h = (struct plan_host){
            .id = i, .cluster = "", .is_selected = i >= HOSTS - REPLICAS || one_in(2)};
    for (int step = 0; step < STEPS; step++) {
        if (one_in(2 + seed % 30))
            change_something();
        run_pass();
    }
    world.image = 7;
    for (int i = 0; i < HOSTS; i++)
        world.machines[i].h.is_cordoned = false;
    for (int step = 0; step < STEPS; step++)
        run_pass();
    for (const struct machine *m = world.machines; m < world.machines + HOSTS; m++) {
        expect(m->h.is_member == m->h.is_selected && m->h.is_recorded == m->h.is_selected);
        expect(m->h.pod == (m->h.is_selected ? POD_READY : POD_NONE));
        expect(!m->h.is_selected || m->pod_image == world.image);
        expect(!m->h.is_leaving && !m->h.is_draining && !m->h.is_evictable);
    }
}

static void interrupted_passes_are_safe_and_converge(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++)
        run_world(seed);
    for (int action = 0; action <= HOST_REMOVE_NODE; action++)
        assert_true(seen[action] > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(founding_waits_for_every_host_and_adopts_what_it_finds),
        cmocka_unit_test(an_empty_selection_drains_nothing),
        cmocka_unit_test(a_last_nvme_path_delays_a_restart_and_prevents_a_removal),
        cmocka_unit_test(allowed_downtime_does_not_strand_an_nvme_host),
        cmocka_unit_test(a_drain_by_hand_is_not_undone),
        cmocka_unit_test(a_broken_image_stays_on_one_host_and_can_be_rolled_back),
        cmocka_unit_test(the_last_node_is_held),
        cmocka_unit_test(downtime_must_be_allowed),
        cmocka_unit_test(cordoned_hosts_take_turns),
        cmocka_unit_test(an_eviction_that_stops_io_waits_until_the_host_has_unmounted),
        cmocka_unit_test(the_operator_leaves_a_host_after_its_storage_pod),
        cmocka_unit_test(data_is_deleted_only_if_the_resource_says_so),
        cmocka_unit_test(interrupted_passes_are_safe_and_converge),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
