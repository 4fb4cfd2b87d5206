/*
 * Random runs of servers that have nothing but Raft. They are many times cheaper than a seed of the
 * whole simulator, so they meet narrow windows sooner. A longer campaign:
 *
 *     SKERRY_TEST_SEED=1000 SKERRY_TEST_SEEDS=5000 build/tests/unit/test_raft_random
 */

#include "tests/unit/raft/raft_cluster.h"

#include "base/check.h"

#define SLOW_DISK_NS (50 * NS_PER_MS)

/* ---- What must hold at every moment, besides one history ---- */

enum { TERMS_MAX = 1 << 14 };

struct run {
    struct cluster c;
    uint32_t leaders[TERMS_MAX];
    uint32_t winner; /* has just been elected; 0: nobody */
};

/* True: somebody has just won. */
static bool see_leaders(void *arg)
{
    struct run *r = arg;

    for (uint32_t id = 1; id <= r->c.nodes_count; id++) {
        struct raft_core_status s;
        if (r->c.nodes[id].core == NULL)
            continue;
        raft_core_status(r->c.nodes[id].core, &s);
        if (s.state != RAFT_CORE_LEADER)
            continue;
        assert_true(s.term < TERMS_MAX);
        if (r->leaders[s.term] != 0 && r->leaders[s.term] != id)
            fail_msg("%u and %u lead in term %llu", r->leaders[s.term], id,
                     (unsigned long long)s.term);
        if (r->leaders[s.term] == 0)
            r->winner = id;
        r->leaders[s.term] = id;
    }
    return r->winner != 0;
}

static bool has_applied_all(const struct raft_core_status *s)
{
    return s->state != RAFT_CORE_DOWN && s->applied_index == s->last_index;
}

static bool members_are_equal(const struct raft_core_status *a, const struct raft_core_status *b)
{
    bool equal = a->members_count == b->members_count;

    for (uint32_t i = 0; equal && i < a->members_count; i++)
        equal = a->members[i].id == b->members[i].id && a->members[i].role == b->members[i].role;
    return equal;
}

static void check_members(struct cluster *c)
{
    struct raft_core_status s[CLUSTER_NODES_MAX + 1] = {0};

    for (uint32_t id = 1; id <= c->nodes_count; id++) {
        if (c->nodes[id].core != NULL)
            raft_core_status(c->nodes[id].core, &s[id]);
        for (uint32_t other = 1; other < id && has_applied_all(&s[id]); other++) {
            if (has_applied_all(&s[other]) && s[other].last_index == s[id].last_index &&
                !members_are_equal(&s[id], &s[other]))
                cluster_fail(c, "two servers with the same log have different members");
        }
    }
}

/* Or until somebody wins an election: that is the moment for the next event. */
static void run_for(struct run *r, uint64_t ns)
{
    r->winner = 0;
    sim_run_until_true(r->c.sim, see_leaders, r, sim_now(r->c.sim) + ns);
    for (uint32_t id = 1; id <= r->c.nodes_count; id++)
        assert_int_equal(r->c.nodes[id].fatal, 0);
    check_members(&r->c);
}

/* ---- Events ---- */

static struct node *random_node(struct cluster *c)
{
    return &c->nodes[1 + prng_below(sim_prng(c->sim), c->nodes_count)];
}

static void random_cut(struct cluster *c)
{
    struct prng *p = sim_prng(c->sim);
    uint32_t a = 1 + (uint32_t)prng_below(p, c->nodes_count);
    uint32_t b = 1 + (uint32_t)prng_below(p, c->nodes_count);

    if (prng_chance(p, 1, 3)) {
        for (uint32_t id = 1; id <= c->nodes_count; id++) {
            sim_net_cut(c->sim, a, id, id != a);
            sim_net_cut(c->sim, id, a, id != a);
        }
    } else if (a != b) {
        sim_net_cut(c->sim, a, b, true);
        if (prng_chance(p, 1, 2))
            sim_net_cut(c->sim, b, a, true);
    }
}

static void pick_name(void *arg, const char *name)
{
    char *picked = arg;
    if (strlen(name) == 16 && strcmp(name, picked) > 0)
        snprintf(picked, 17, "%s", name);
}

/* A bit of the newest segment of a dead node's log; one node at a time, or nobody may know. */
static void random_flip(struct cluster *c, struct node *n)
{
    struct prng *p = sim_prng(c->sim);
    char name[17] = "", path[64];
    struct loop *l;

    for (uint32_t id = 1; id <= c->nodes_count; id++) {
        if (c->damaged[id] && c->nodes[id].core != NULL && node_is_up(&c->nodes[id]))
            c->damaged[id] = false;
        if (c->damaged[id])
            return;
    }
    l = sim_loop_create(n->host);
    assert_int_equal(loop_dir_list(l, "raft/log", pick_name, name), 0);
    sim_host_crash(n->host, false);
    loop_destroy(l);
    if (name[0] == '\0')
        return;
    snprintf(path, sizeof(path), "raft/log/%s", name);
    uint64_t pages = prng_chance(p, 1, 2) ? 100 : 10;
    assert_int_equal(sim_disk_flip(n->host, path, prng_below(p, pages * 4096 * 8)), 0);
    c->damaged[n->id] = true;
}

/* Servers take their snapshots at different times, and some take none. */
static void random_start(struct node *n)
{
    static const uint32_t entries[] = {0, 4, 30}, trailing[] = {1, 8, 100};
    struct cluster *c = n->cluster;

    c->snapshot_entries = entries[prng_below(sim_prng(c->sim), COUNT_OF(entries))];
    c->trailing_entries = trailing[prng_below(sim_prng(c->sim), COUNT_OF(trailing))];
    if (node_start(n) != 0)
        fail_msg("node %u does not start: %d", n->id, n->open_result);
}

static void random_weather(struct cluster *c, bool with_rot)
{
    struct prng *p = sim_prng(c->sim);
    struct node *n = random_node(c);

    switch (prng_below(p, 11)) {
    case 0:
        random_cut(c);
        break;
    case 1:
    case 2:
        sim_net_heal_all(c->sim);
        break;
    case 3:
        if (n->loop == NULL)
            break;
        node_crash(n, prng_chance(p, 2, 3));
        if (with_rot && prng_chance(p, 1, 3))
            random_flip(c, n);
        break;
    case 4:
        if (n->loop != NULL)
            sim_host_pause(n->host, prng_below(p, NS_PER_S));
        break;
    case 10:
        sim_disk_set_slow(n->host, 1, 8, prng_chance(p, 1, 3) ? 2 * NS_PER_S : SLOW_DISK_NS);
        break;
    case 5:
    case 6:
        for (uint32_t id = 1; id <= c->nodes_count; id++) {
            if (c->nodes[id].loop == NULL && prng_chance(p, 2, 3))
                random_start(&c->nodes[id]);
        }
        break;
    default:
        for (uint32_t id = 1; id <= c->nodes_count; id++) {
            for (uint64_t k = prng_below(p, 4); c->nodes[id].leading && k > 0; k--)
                node_propose(&c->nodes[id], NULL);
        }
        break;
    }
}

/* Whoever thinks that it leads hands over; others take their leader for dead, mostly in error. */
static void random_intrigue(struct cluster *c)
{
    struct prng *p = sim_prng(c->sim);

    for (uint32_t id = 1; id <= c->nodes_count; id++) {
        struct node *n = &c->nodes[id];
        struct raft_core_status s;
        if (n->core == NULL || prng_chance(p, 1, 2))
            continue;
        raft_core_status(n->core, &s);
        if (s.state == RAFT_CORE_LEADER)
            (void)raft_core_transfer(n->core, (uint32_t)prng_below(p, c->nodes_count + 1));
        else if (s.leader != 0)
            raft_core_peer_refused(n->core, s.leader);
    }
}

static void random_change(struct cluster *c)
{
    static const enum raft_core_role roles[] = {RAFT_CORE_VOTER, RAFT_CORE_VOTER, RAFT_CORE_VOTER,
                                                RAFT_CORE_STANDBY, RAFT_CORE_SPARE};
    struct prng *p = sim_prng(c->sim);

    for (uint32_t id = 1; id <= c->nodes_count; id++) {
        struct node *n = &c->nodes[id];
        const uint32_t whom = random_node(c)->id;
        if (!n->leading)
            continue;
        struct raft_proposal *change = &proposal_new(n, NULL)->raft;
        if (prng_chance(p, 1, 3))
            raft_core_remove(n->core, change, whom);
        else
            raft_core_assign(n->core, change, whom, roles[prng_below(p, COUNT_OF(roles))]);
    }
}

/* What a new leader sends reaches one other at most. */
static void random_ambush(struct cluster *c, uint32_t winner)
{
    const uint32_t spared = random_node(c)->id;

    sim_net_heal_all(c->sim);
    for (uint32_t id = 1; id <= c->nodes_count; id++)
        sim_net_cut(c->sim, winner, id, id != spared && id != winner);
}

/* One write of the log stays in flight for several terms, while votes are stored as usual. */
static void random_hang(struct run *r)
{
    struct node *n = random_node(&r->c), *leader = cluster_leader(&r->c);

    if (leader == NULL)
        return;
    sim_disk_set_slow(n->host, 1, 1, 5 * NS_PER_S);
    node_propose(leader, NULL);
    run_for(r, 2 * NS_PER_MS);
    sim_disk_set_slow(n->host, 1, 20, SLOW_DISK_NS);
}

/* ---- A run ---- */

/* Rot only comes where members stay: an only voter has nobody to ask for what it lost. */
enum plot { PLOT_WEATHER, PLOT_ELECTIONS, PLOT_MEMBERS };

static void random_event(struct run *r, enum plot plot)
{
    struct prng *p = sim_prng(r->c.sim);
    const uint64_t longest_ns = plot == PLOT_WEATHER ? 2 * NS_PER_S : 600 * NS_PER_MS;

    if (plot != PLOT_WEATHER && r->winner != 0 && prng_chance(p, 1, 3))
        random_ambush(&r->c, r->winner);
    else if (prng_chance(p, 1, 20))
        random_hang(r);
    else if (plot == PLOT_MEMBERS && prng_chance(p, 1, 4))
        random_change(&r->c);
    else if (plot != PLOT_WEATHER && prng_chance(p, 1, 2))
        random_intrigue(&r->c);
    else
        random_weather(&r->c, plot != PLOT_MEMBERS);
    run_for(r, 1 + prng_below(p, prng_chance(p, 1, 4) ? longest_ns : 50 * NS_PER_MS));
}

/* All is mended: there must be a leader again, and every server must catch up with it. */
static void run_end(struct run *r)
{
    struct cluster *c = &r->c;
    int result;

    sim_net_heal_all(c->sim);
    for (uint32_t id = 1; id <= c->nodes_count; id++) {
        sim_disk_set_slow(c->nodes[id].host, 1, 20, SLOW_DISK_NS);
        if (c->nodes[id].loop == NULL)
            random_start(&c->nodes[id]);
    }
    run_for(r, 5 * NS_PER_S);
    for (uint32_t id = 1; id <= c->nodes_count; id++) {
        for (int tries = 0; node_assign(cluster_await_leader(c), id, RAFT_CORE_VOTER) != 0;
             tries++) {
            if (tries == 30)
                cluster_fail(c, "a server cannot be made a voter");
            run_for(r, NS_PER_S);
        }
    }
    do {
        node_propose(cluster_await_leader(c), &result);
    } while (cluster_wait(c, &result, 20) != 0);
    cluster_await_even(c);
    cluster_check_acked(c);
}

static uint64_t random_run(uint64_t seed, enum plot plot, int events)
{
    struct run *r = mem_zalloc(sizeof(*r));
    struct cluster *c = &r->c;

    cluster_init(c, seed, seed % 5 == 0 || plot == PLOT_MEMBERS ? 5 : 3);
    if (seed % 2 == 0) {
        c->snapshot_entries = seed % 4 == 0 ? 30 : 4;
        c->trailing_entries = seed % 4 == 0 ? 8 : 1;
    }
    cluster_bootstrap(c);
    cluster_grow(c, c->nodes_count);
    sim_net_set_slow(c->sim, 1, plot == PLOT_WEATHER ? 20 : 5, 100 * NS_PER_MS);
    for (uint32_t id = 1; id <= c->nodes_count; id++)
        sim_disk_set_slow(c->nodes[id].host, 1, 20, SLOW_DISK_NS);
    for (int i = 0; i < events; i++)
        random_event(r, plot);
    run_end(r);

    const uint64_t hash = sim_trace_hash(c->sim);
    cluster_deinit(c);
    free(r);
    return hash;
}

static uint64_t from_environment(const char *name, uint64_t usual)
{
    const char *s = getenv(name);
    return s != NULL ? strtoull(s, NULL, 10) : usual;
}

static void campaign(enum plot plot, int events)
{
    const uint64_t first = from_environment("SKERRY_TEST_SEED", 1);
    const uint64_t count = from_environment("SKERRY_TEST_SEEDS", 12);

    for (uint64_t seed = first; seed < first + count; seed++) {
        print_message("seed %llu\n", (unsigned long long)seed);
        random_run(seed, plot, events);
    }
}

static void whatever_happens_histories_are_one_and_the_acknowledged_is_in_it(void **state)
{
    (void)state;
    campaign(PLOT_WEATHER, 150);
}

static void so_it_is_while_the_lead_is_handed_over_and_contested(void **state)
{
    (void)state;
    campaign(PLOT_ELECTIONS, 600);
}

static void so_it_is_while_members_change(void **state)
{
    (void)state;
    campaign(PLOT_MEMBERS, 600);
}

static void a_seed_gives_the_same_run_twice(void **state)
{
    (void)state;
    assert_int_equal(random_run(1000, PLOT_WEATHER, 60), random_run(1000, PLOT_WEATHER, 60));
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(whatever_happens_histories_are_one_and_the_acknowledged_is_in_it),
        cmocka_unit_test(so_it_is_while_the_lead_is_handed_over_and_contested),
        cmocka_unit_test(so_it_is_while_members_change),
        cmocka_unit_test(a_seed_gives_the_same_run_twice),
    };

    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
