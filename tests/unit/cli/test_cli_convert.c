/* When a conversion lets images move: pool 1 has three copies, pool 2 the code 2+1. Each has one PG.
 * OSDs 1 to 3 are on a host each, and OSD 4 is beside OSD 1. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "admin/in_use.h"
#include "transfer/pool_convert.h"

static struct map_node nodes[3];
static struct map_osd osds[4];
static struct map_pool pools[2];
static struct map_pg pgs[2];
static struct map map;

static int make_map(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 3; i++) {
        nodes[i] = (struct map_node){.id = i + 1};
        nodes[i].location[0] = (char)('a' + i);
    }
    for (uint32_t i = 0; i < 4; i++)
        osds[i] = (struct map_osd){.id = i + 1, .node = i % 3 + 1, .up = true};
    pools[0] = (struct map_pool){.id = 1, .replicas = 3, .converts_to = 2};
    pools[1] = (struct map_pool){.id = 2, .replicas = 3, .data_shards = 2, .converts_from = 1};
    for (uint64_t i = 0; i < 2; i++)
        pgs[i] = (struct map_pg){.id = (i + 1) << 32,
                                 .set_count = 3,
                                 .set = {1, 2, 3},
                                 .target_count = 3,
                                 .target = {1, 2, 3}};
    map = (struct map){.nodes_count = 3,
                       .osds_count = 4,
                       .pools_count = 2,
                       .pgs_count = 2,
                       .nodes = nodes,
                       .osds = osds,
                       .pools = pools,
                       .pgs = pgs};
    return 0;
}

static void a_whole_code_may_survive_less_than_the_copies(void **state)
{
    (void)state;
    assert_false(convert_is_unsafe(&map, 1));
}

static void a_member_that_is_down_is_waited_for(void **state)
{
    (void)state;
    osds[2].up = false;
    assert_true(convert_is_unsafe(&map, 1));
}

static void two_members_on_one_host_are_waited_for_if_one_is_to_move(void **state)
{
    (void)state;
    pgs[1].set[2] = 4;
    assert_true(convert_is_unsafe(&map, 1));
    pgs[1].target[2] = 4;
    assert_false(convert_is_unsafe(&map, 1));
}

static void a_move_that_weakens_nothing_is_not_waited_for(void **state)
{
    (void)state;
    pgs[1].target[0] = 4;
    assert_false(convert_is_unsafe(&map, 1));
}

static void a_silent_node_prevents_a_rename_only_if_it_serves_an_nbd_writer(void **state)
{
    const struct map_image image = {.id = 1, .name = "a"};
    struct map_client gateway = {.id = 7, .node = 2};
    struct map_session session = {.id = (uint64_t)1 << 32 | 1,
                                  .client = 7,
                                  .node = 2,
                                  .via = SESSION_VIA_NBD,
                                  .mode = SESSION_WRITABLE};
    json_t *clients = json_pack("[{s:s, s:s}]", "image", "*", "node", "b");
    char why[PROBLEM_TEXT_MAX];

    (void)state;
    nodes[1].name[0] = 'b';
    map.clients = &gateway;
    map.sessions = &session;
    map.clients_count = map.sessions_count = 1;
    assert_true(image_is_written_by_name(&map, &image, clients, why));
    session.node = 3;
    assert_false(image_is_written_by_name(&map, &image, clients, why));
    assert_true(image_has_nbd_writer(&map, &image));
    session.mode = SESSION_READ_ONLY;
    assert_false(image_has_nbd_writer(&map, &image));
    session.mode = SESSION_WRITING;
    session.via = SESSION_VIA_MAP;
    assert_false(image_has_nbd_writer(&map, &image));
    map.clients = NULL;
    map.sessions = NULL;
    map.clients_count = map.sessions_count = 0;
    json_decref(clients);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_whole_code_may_survive_less_than_the_copies, make_map),
        cmocka_unit_test_setup(a_member_that_is_down_is_waited_for, make_map),
        cmocka_unit_test_setup(two_members_on_one_host_are_waited_for_if_one_is_to_move, make_map),
        cmocka_unit_test_setup(a_move_that_weakens_nothing_is_not_waited_for, make_map),
        cmocka_unit_test_setup(a_silent_node_prevents_a_rename_only_if_it_serves_an_nbd_writer,
                               make_map),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
