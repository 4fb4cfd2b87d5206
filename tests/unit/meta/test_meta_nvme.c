/* Subsystem names, access and portals, on maps that are written out by hand. */

#include "meta/map/map_nvme.h"

#include "tests/unit/meta/meta_images_world.h"

#define HOST "nqn.2000-01.com.example:a"

static struct loop_addr addr(const char *ip)
{
    struct map_network network;
    struct loop_addr a = {.port = 4420};

    assert_null(map_network_parse(ip, &network));
    memcpy(a.ip, network.ip, sizeof(a.ip));
    return a;
}

static void a_subsystem_has_exactly_one_name(void **arg)
{
    const uint8_t cluster[16] = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}, other[16] = {0};
    struct map_subsystem s;
    char nqn[MAP_NQN_MAX];

    (void)arg;
    map_subsystem_nqn(cluster, (struct map_subsystem){0xab, 0x1cd}, nqn);
    assert_string_equal(nqn,
                        "nqn.2014-08.org.nvmexpress:uuid:000000ab-0405-8607-8809-0a0b000001cd");
    assert_true(map_subsystem_parse(cluster, nqn, &s));
    assert_true(s.image == 0xab && s.attachment == 0x1cd);
    assert_false(map_subsystem_parse(other, nqn, &s));
    for (size_t n = strlen(nqn); n > 0; n--) {
        nqn[n - 1] = 'D';
        assert_false(map_subsystem_parse(cluster, nqn, &s));
        nqn[n - 1] = '\0';
        assert_false(map_subsystem_parse(cluster, nqn, &s));
    }
}

static bool admits(const struct map *m, uint32_t image_number, uint32_t attachment, const char *nqn,
                   const char *ip)
{
    const struct map_subsystem s = {image_number, attachment};
    const struct loop_addr peer = addr(ip);

    return map_subsystem_attachment(m, s, nqn, &peer) != NULL;
}

static void a_host_needs_both_its_nqn_and_its_address(void **arg)
{
    const uint64_t row = 7; /* of image 3, after a pool conversion */
    struct map_attachment all[] = {
        {.id = row << 32 | 1, .nqn = HOST, .networks = "10.1.0.0/24,fd00::1"},
        {.id = row << 32 | 2, .nqn = HOST, .networks = "::/0", .snapshot = 5},
        {.id = row << 32 | 3, .host.ip = {[15] = 9}}};
    const struct map m = {.images = &(struct map_image){.id = row},
                          .images_count = 1,
                          .notes = &(struct map_note){.id = row, .first_id = 3},
                          .notes_count = 1,
                          .attachments = all,
                          .attachments_count = 3};

    (void)arg;
    assert_true(admits(&m, 3, 1, HOST, "10.1.0.9"));
    assert_true(admits(&m, 3, 1, HOST, "fd00::1"));
    assert_true(admits(&m, 3, 2, HOST, "10.2.0.9"));
    assert_false(admits(&m, 3, 1, HOST, "10.2.0.9"));
    assert_false(admits(&m, 3, 1, HOST "b", "10.1.0.9"));
    assert_false(admits(&m, 3, 6, HOST, "10.1.0.9"));
    assert_false(admits(&m, 7, 1, HOST, "10.1.0.9"));
    assert_false(admits(&m, 3, 3, "", "::9"));
    assert_null(map_attachment_for(&m, row, &(struct map_host){0}));
}

static bool all_but_the_first(void *arg, uint32_t node)
{
    (void)arg;
    return node != 1;
}

static void portals_are_live_reachable_and_spread(void **arg)
{
    struct map_node nodes[] = {{.id = 1, .location = "a"},   {.id = 2, .location = "b"},
                               {.id = 3, .location = "c"},   {.id = 4, .location = "d/1"},
                               {.id = 5, .location = "d/2"}, {.id = 6, .location = "d/3"},
                               {.id = 7, .location = "e/1"}};
    struct map m = {.nodes = nodes, .nodes_count = 7};
    const struct map_node *out[MAP_PORTALS_MAX];
    uint32_t firsts[8] = {0};

    (void)arg;
    for (uint8_t n = 0; n < 7; n++)
        nodes[n].nvme = (struct loop_addr){.ip = {0xfd, n}, .port = 4420};
    nodes[1].nvme.port = 0;
    nodes[2].nvme = addr("127.0.0.1");
    for (struct map_subsystem s = {1, 0}; s.image <= 400; s.image++) {
        assert_int_equal(map_subsystem_portals(&m, s, all_but_the_first, NULL, out), 3);
        assert_true(out[0]->id > 3 && out[1]->id > 3 && out[2]->id > 3);
        assert_true(out[0]->id == 7 || out[1]->id == 7);
        firsts[out[0]->id]++;
    }
    for (int id = 4; id <= 7; id++)
        assert_in_range(firsts[id], 70, 130);
    m.nodes_count = 4;
    assert_int_equal(
        map_subsystem_portals(&m, (struct map_subsystem){1, 0}, all_but_the_first, NULL, out), 2);
    assert_true(out[0]->id == 4 && out[1]->id == 1);
}

static void a_node_of_an_upgraded_cluster_publishes_its_portal(void **arg)
{
    static struct world w;
    struct meta_command c = {.kind = META_NODE_PORTAL,
                             .node_portal = {.node = 1, .incarnation = 1}};
    struct state_node node;

    (void)arg;
    world_open_at(&w, 2);
    assert_int_equal(
        apply(&w, &(struct meta_command){.kind = META_LEVEL_RAISE, .level_raise = {.level = 3}}),
        0);
    c.node_portal.addr = addr("10.1.0.1");
    assert_int_equal(apply(&w, &c), 0);
    assert_int_equal(
        apply(&w, &(struct meta_command){.kind = META_NODE_PORTAL, .node_portal = {.node = 1}}),
        -ESTALE);
    assert_true(state_node_get(w.state, 1, &node) &&
                loop_addr_equal(&node.map.nvme, &c.node_portal.addr));
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_subsystem_has_exactly_one_name),
        cmocka_unit_test(a_host_needs_both_its_nqn_and_its_address),
        cmocka_unit_test(portals_are_live_reachable_and_spread),
        cmocka_unit_test(a_node_of_an_upgraded_cluster_publishes_its_portal),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
