/*
 * The state machine by hand: commands go in as the log would bring them, rows come out. The PG
 * rules are tested one condition at a time here; tests/unit/meta/test_meta_pg_model.c holds them against
 * the executable model.
 */

#include "tests/unit/meta/meta_state_world.h"

#include <stdio.h>

#include "base/crc32c.h"
#include "base/prng.h"
#include "base/text.h"
#include "meta/command_codec.h"
#include "meta/level_replay.h"

/* Images and PGs of three pools, some of them gone: what is there is found, and nothing else. */
static void a_map_finds_what_is_there(void **unused)
{
    enum { KEYS = 40 };
    struct prng prng;
    (void)unused;

    prng_init(&prng, 9);
    for (uint32_t round = 0; round < 200; round++) {
        bool present[2][KEYS];
        struct pack p;
        struct map *m;
        pack_init_growing(&p);
        for (uint32_t i = 0; i < 2 * KEYS; i++) {
            bool is_pg = i >= KEYS;
            uint64_t n = i % KEYS;
            struct meta_row row = {.table = is_pg ? META_TABLE_PG : META_TABLE_IMAGE};
            row.key = is_pg ? (n / 15 + 1) << 32 | n % 15 : n + 1;
            row.present = present[is_pg][n] = prng_below(&prng, 40) >= round / 5;
            if (is_pg)
                row.pg.id = row.key;
            else
                row.image.id = row.key;
            meta_row_put(&p, &row, META_LEVEL_LAST);
        }
        assert_int_equal(map_build(NULL, (struct slice){p.base, p.len}, 1, &m), 0);
        for (uint64_t n = 0; n < KEYS; n++) {
            const struct map_image *image = map_image(m, n + 1);
            const struct map_pg *pg = map_pg(m, (n / 15 + 1) << 32 | n % 15);
            assert_int_equal(image != NULL, present[0][n]);
            assert_int_equal(pg != NULL, present[1][n]);
            assert_true(image == NULL || image->id == n + 1);
            assert_true(pg == NULL || pg->id == ((n / 15 + 1) << 32 | n % 15));
        }
        assert_null(map_image(m, 0));
        assert_null(map_image(m, KEYS + 1));
        assert_null(map_pg(m, 15));
        assert_null(map_pg(m, UINT64_MAX));
        map_free(m);
        pack_deinit(&p);
    }
}

/* ---- Cluster, nodes, clients ---- */

static void nothing_is_accepted_before_the_cluster_is_initialised(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w);

    struct meta_command c = {.kind = META_NODE_ADD, .node_add = {.name = "a"}, .request_id = {1}};
    assert_int_equal(apply(&w, &c)->code, -EAGAIN);
    init(&w, 3);
    assert_int_equal(apply(&w, &c)->code, 0); /* the same request: -EAGAIN is not remembered */
    world_close(&w);
}

static void a_cluster_is_initialised_once(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w);
    init(&w, 3);
    init(&w, 3);

    struct meta_command other = {.kind = META_CLUSTER_INIT,
                                 .cluster_init = {.uuid = {8}, .default_replicas = 3}};
    assert_int_equal(apply(&w, &other)->code, -EEXIST);
    world_close(&w);
}

static void a_node_that_joins_twice_gets_the_same_id(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w);
    init(&w, 3);
    assert_int_equal(add_node(&w, "a"), 1);
    assert_int_equal(add_node(&w, "b"), 2);
    assert_int_equal(add_node(&w, "a"), 1);

    struct meta_command set = {.kind = META_NODE_SET, .node_set = {.node = 1, .incarnation = 1}};
    assert_int_equal(apply(&w, &set)->code, 0);
    struct meta_command thief = {.kind = META_NODE_ADD, .node_add = {.name = "a", .join_id = {1}}};
    assert_int_equal(apply(&w, &thief)->code, -EEXIST);
    assert_int_equal(add_node(&w, "a"), 1);
    struct meta_command bad = {.kind = META_NODE_ADD, .node_add = {.name = "a b"}};
    assert_int_equal(apply(&w, &bad)->code, -EINVAL);
    world_close(&w);
}

static void start_node(struct world *w, uint32_t node, uint8_t join_id, int code)
{
    struct meta_command set = {.kind = META_NODE_SET,
                               .node_set = {.node = node, .incarnation = 1, .join_id = {join_id}}};
    assert_int_equal(apply(w, &set)->code, code);
}

/* A join was given up, and its node never started: the name is worth more than the number. */
static void a_name_that_never_started_may_be_taken_over(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w);
    init(&w, 3);
    assert_int_equal(add_node(&w, "a"), 1);
    struct meta_command first = {.kind = META_NODE_ADD,
                                 .node_add = {.name = "four", .join_id = {4}}};
    struct meta_command second = {
        .kind = META_NODE_ADD, .node_add = {.name = "four", .join_id = {5}, .addr = {.port = 7}}};
    assert_int_equal(apply(&w, &first)->id, 2);
    assert_int_equal(apply(&w, &second)->id, 2);
    assert_int_equal(apply(&w, &second)->id, 2);
    struct map *m = map_now(&w);
    assert_int_equal(m->nodes_count, 2);
    assert_int_equal(m->nodes[1].addr.port, 7);
    map_free(m);

    start_node(&w, 2, 4, -EEXIST); /* the first one comes after all: it is nobody now */
    assert_non_null(strstr(w.result.message, "Join again"));
    start_node(&w, 2, 5, 0);
    assert_int_equal(apply(&w, &first)->code, -EEXIST);
    assert_int_equal(apply(&w, &second)->id, 2);
    world_close(&w);
}

static void a_join_that_changes_its_name_is_the_same_join(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w);
    init(&w, 3);
    assert_int_equal(add_node(&w, "a"), 1);
    struct meta_command join = {.kind = META_NODE_ADD,
                                .node_add = {.name = "four", .join_id = {4}}};
    assert_int_equal(apply(&w, &join)->id, 2);
    join.node_add.name = "a-longer-name";
    assert_int_equal(apply(&w, &join)->id, 2);
    join.node_add.name = "five";
    assert_int_equal(apply(&w, &join)->id, 2);
    struct map *m = map_now(&w);
    assert_int_equal(m->nodes_count, 2);
    assert_string_equal(m->nodes[1].name, "five");
    assert_string_equal(m->nodes[1].location, "five");
    map_free(m);
    world_close(&w);
}

static void the_first_node_is_never_taken_over(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w);
    init(&w, 3);
    struct meta_command founder = {.kind = META_NODE_ADD,
                                   .node_add = {.name = "one", .join_id = {7}}};
    struct meta_command thief = {.kind = META_NODE_ADD,
                                 .node_add = {.name = "one", .join_id = {8}}};
    assert_int_equal(apply(&w, &founder)->id, 1);
    assert_int_equal(apply(&w, &thief)->code, -EEXIST);
    world_close(&w);
}

static void a_request_is_executed_once(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w);
    init(&w, 3);

    struct meta_command c = {.kind = META_CLIENT_ADD, .request_id = {5}};
    assert_int_equal(apply(&w, &c)->id, 1);
    uint64_t revision = w.result.revision;
    assert_int_equal(apply(&w, &c)->id, 1);
    assert_int_equal(w.result.revision, revision);
    c.request_id[0] = 6;
    assert_int_equal(apply(&w, &c)->id, 2);
    world_close(&w);
}

static void a_refused_request_is_refused_again_with_the_same_words(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w);
    init(&w, 3);

    struct meta_command c = {
        .kind = META_IMAGE_DELETE, .image_delete = {.name = "x"}, .request_id = {5}};
    assert_int_equal(apply(&w, &c)->code, -ENOENT);
    struct meta_result first = w.result;
    assert_int_equal(apply(&w, &c)->code, -ENOENT);
    assert_string_equal(w.result.message, first.message);
    world_close(&w);
}

static void only_the_last_results_are_kept(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w);
    init(&w, 3);

    struct meta_command c = {
        .kind = META_IMAGE_DELETE, .image_delete = {.name = "x"}, .request_id = {0, 0, 1}};
    for (uint32_t i = 0; i < META_REQUESTS_KEPT + 10; i++) {
        c.request_id[0] = (uint8_t)i;
        c.request_id[1] = (uint8_t)(i >> 8);
        apply(&w, &c);
    }
    uint8_t oldest[16] = {9, 0, 1}, kept[16] = {10, 0, 1};
    struct meta_result r;
    assert_false(state_request_get(w.state, oldest, &r));
    assert_true(state_request_get(w.state, kept, &r));
    world_close(&w);
}

/* The first words of a process that runs from a copy must change nothing: the others look for the
 * node where its row says. */
static void a_copy_of_a_node_does_not_take_its_place(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w);
    init(&w, 3);
    add_node(&w, "a");
    struct meta_command set = {.kind = META_NODE_SET,
                               .node_set = {.node = 1, .incarnation = 2, .addr = {.port = 7}}};
    assert_int_equal(apply(&w, &set)->code, 0);
    set.node_set.life = 11;
    assert_int_equal(apply(&w, &set)->code, 0);

    struct meta_command copy = {.kind = META_NODE_SET,
                                .node_set = {.node = 1, .incarnation = 2, .addr = {.port = 8}}};
    assert_int_equal(apply(&w, &copy)->code, -ESTALE);
    copy.node_set.life = 12;
    assert_int_equal(apply(&w, &copy)->code, -ESTALE);
    struct map *m = map_now(&w);
    assert_int_equal(map_node(m, 1)->addr.port, 7);
    map_free(m);

    set.node_set.life = 0; /* it starts again, and says that first */
    set.node_set.incarnation = 3;
    assert_int_equal(apply(&w, &set)->code, 0);
    set.node_set.life = 13;
    assert_int_equal(apply(&w, &set)->code, 0);
    world_close(&w);
}

static void clients_of_an_older_life_of_a_node_are_fenced(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w);
    init(&w, 3);
    add_node(&w, "a");
    struct meta_command set = {.kind = META_NODE_SET, .node_set = {.node = 1, .incarnation = 1}};
    assert_int_equal(apply(&w, &set)->code, 0);
    struct meta_command add = {.kind = META_CLIENT_ADD, .client_add = {.node = 1}};
    assert_int_equal(apply(&w, &add)->id, 1);
    add.client_add.node = 0;
    assert_int_equal(apply(&w, &add)->id, 2);

    struct map *m = map_now(&w);
    assert_false(map_client_is_fenced(m, 1));
    assert_false(map_client_is_fenced(m, 2));
    assert_false(map_client_is_fenced(m, 3)); /* not given yet: whoever has it is ahead of us */
    map_free(m);

    set.node_set.incarnation = 2;
    assert_int_equal(apply(&w, &set)->code, 0);
    m = map_now(&w);
    assert_true(map_client_is_fenced(m, 1));
    assert_false(map_client_is_fenced(m, 2));
    map_free(m);

    set.node_set.incarnation = 1;
    assert_int_equal(apply(&w, &set)->code, -ESTALE);

    struct meta_command gone = {.kind = META_CLIENT_REMOVE, .client_remove = {.client = 2}};
    assert_int_equal(apply(&w, &gone)->code, 0);
    m = map_now(&w);
    assert_true(map_client_is_fenced(m, 2));
    map_free(m);
    world_close(&w);
}

static void a_client_that_asks_twice_gets_one_id(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w);
    init(&w, 3);

    struct meta_command add = {.kind = META_CLIENT_ADD, .client_add = {.join_id = {3}}};
    assert_int_equal(apply(&w, &add)->id, 1);
    assert_int_equal(apply(&w, &add)->id, 1);
    add.client_add.join_id[0] = 4;
    assert_int_equal(apply(&w, &add)->id, 2);
    world_close(&w);
}

/* Many of them in each entry. */
static void add_clients(struct world *w, uint32_t node, uint32_t count)
{
    static uint8_t buf[256 << 10];
    struct meta_command c = {.kind = META_CLIENT_ADD, .client_add = {.node = node}};
    struct pack p;

    while (count > 0) {
        uint32_t batch = count < META_BATCH_MAX ? count : META_BATCH_MAX;
        pack_init(&p, buf, sizeof(buf));
        meta_entry_begin(&p);
        for (uint32_t i = 0; i < batch; i++)
            meta_command_encode(&p, &c);
        meta_entry_end(&p, batch);
        assert_false(p.failed);
        apply_bytes(w, p.base, p.len);
        count -= batch;
    }
}

static void the_oldest_tool_makes_room_for_a_new_client_and_no_node_does(void **unused)
{
    (void)unused;
    struct world w;
    struct state_client client;
    world_open(&w);
    init(&w, 3);
    add_node(&w, "a");
    add_clients(&w, 1, META_CLIENTS_MAX - 2);
    add_clients(&w, 0, 2);
    assert_int_equal(w.result.code, 0);
    assert_int_equal(w.result.id, META_CLIENTS_MAX);

    for (uint32_t i = 1; i <= 2; i++) {
        struct meta_command add = {.kind = META_CLIENT_ADD, .client_add = {.node = 1}};
        assert_int_equal(apply(&w, &add)->code, 0);
        assert_int_equal(w.result.id, META_CLIENTS_MAX + i);
        assert_false(state_client_get(w.state, META_CLIENTS_MAX - 2 + i, &client)); /* fenced */
        assert_true(state_client_get(w.state, 1, &client));
        assert_int_equal(state_count(w.state, META_TABLE_CLIENT), META_CLIENTS_MAX);
    }
    struct meta_command add = {.kind = META_CLIENT_ADD};
    assert_int_equal(apply(&w, &add)->code, -ENOSPC);
    world_close(&w);
}

/* ---- OSDs ---- */

static void an_incarnation_is_registered_once(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    uint64_t revision = meta_state_revision(w.state);
    assert_int_equal(osd_up(&w, 4, 4, 1), 0); /* a retry changes nothing */
    assert_int_equal(meta_state_revision(w.state), revision);
    assert_int_equal(osd_up(&w, 4, 3, 1), -ESTALE); /* the same life on another node: a lie */
    struct meta_command other = {
        .kind = META_OSD_UP,
        .osd_up = {.osd = 4, .node = 4, .incarnation = 1, .life = 5, .size = 10ull << 30}};
    assert_int_equal(apply(&w, &other)->code, -ESTALE); /* a disk that was put back */
    assert_int_equal(osd_up(&w, 4, 4, 0), -ESTALE);
    assert_int_equal(osd_up(&w, 4, 4, 3), 0);
    assert_int_equal(osd_up(&w, 4, 4, 2), -ESTALE);
    assert_int_equal(osd_now(&w, 4).dead_incarnation, 1);
    assert_int_equal(osd_up(&w, 9, 4, 1), -ENOENT);
    world_close(&w);
}

static void a_life_taken_for_down_may_go_on_and_one_known_dead_may_not(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    activate_all(&w);
    struct map_pg g = pg_now(&w);

    assert_int_equal(osd_down(&w, g.primary, 1, false), 0);
    struct map_pg moved = pg_now(&w);
    assert_int_equal(osd_up(&w, g.primary, g.primary, 1), 0);
    assert_true(osd_now(&w, g.primary).up);
    struct map_pg after = pg_now(&w); /* it is a member again, and leads nothing */
    assert_memory_equal(&moved, &after, sizeof(moved));

    assert_int_equal(osd_down(&w, g.primary, 1, true), 0);
    assert_int_equal(osd_up(&w, g.primary, g.primary, 1), -ESTALE);
    assert_false(osd_now(&w, g.primary).up);
    assert_int_equal(osd_up(&w, g.primary, g.primary, 2), 0);
    world_close(&w);
}

static void the_same_store_is_added_once(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    assert_int_equal(add_osd(&w, 2, 1), 1);
    world_close(&w);
}

static void a_new_life_of_a_primary_ends_its_reign(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    assert_int_equal(activate_all(&w), 1);
    struct map_pg g = pg_now(&w);
    assert_true(g.active);

    assert_int_equal(osd_up(&w, g.primary, g.primary, 2), 0);
    struct map_pg after = pg_now(&w);
    assert_int_equal(after.epoch, g.epoch + 1);
    assert_int_not_equal(after.primary, g.primary);
    assert_false(after.active);
    assert_int_equal(after.set_count, 3);
    world_close(&w);
}

static void a_new_life_of_a_secondary_changes_no_epoch(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    activate_all(&w);
    struct map_pg g = pg_now(&w);
    uint32_t secondary = g.primary == 1 ? 2 : 1;

    assert_int_equal(osd_up(&w, secondary, secondary, 2), 0);
    struct map_pg after = pg_now(&w);
    assert_memory_equal(&g, &after, sizeof(g));
    world_close(&w);
}

/* OSD 4 is wanted, and has nothing yet. */
static void a_primary_that_goes_down_is_replaced_from_S(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct meta_pg_target t = {PG, 3, {4, 2, 3}};
    struct meta_command move = {.kind = META_PG_TARGET,
                                .pg_targets = {.targets_count = 1, .targets = &t}};
    assert_int_equal(apply(&w, &move)->id, 1);
    activate_all(&w);
    struct map_pg g = pg_now(&w);

    assert_int_equal(osd_down(&w, g.primary, 9, false), 0); /* another life: ignored */
    struct map_pg same = pg_now(&w);
    assert_memory_equal(&g, &same, sizeof(g));

    assert_int_equal(osd_down(&w, g.primary, 1, false), 0);
    struct map_pg after = pg_now(&w);
    assert_int_equal(after.epoch, g.epoch + 1);
    assert_int_not_equal(after.primary, g.primary);
    assert_int_not_equal(after.primary, 4);
    assert_false(after.active);
    assert_int_equal(after.set_count, 3);
    assert_int_equal(osd_now(&w, g.primary).dead_incarnation, 0);

    assert_int_equal(osd_down(&w, g.primary, 1, true), 0); /* and now we know more */
    assert_int_equal(osd_now(&w, g.primary).dead_incarnation, 1);
    assert_int_equal(pg_now(&w).epoch, after.epoch);
    world_close(&w);
}

static void a_pg_without_a_primary_gets_the_first_member_that_comes_up(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct meta_osd_state all[] = {{1, 1, true}, {2, 1, true}, {3, 1, true}};
    struct meta_command down = {.kind = META_OSD_DOWN, .osd_down = {.osds_count = 3, .osds = all}};
    assert_int_equal(apply(&w, &down)->id, 3);
    struct map_pg g = pg_now(&w);
    assert_int_equal(g.primary, 0);
    assert_int_equal(g.epoch, 2); /* one event, one epoch */

    assert_int_equal(osd_up(&w, 4, 4, 2), 0); /* not in S */
    assert_int_equal(pg_now(&w).primary, 0);
    assert_int_equal(osd_up(&w, 2, 2, 2), 0);
    assert_int_equal(pg_now(&w).primary, 2);
    assert_int_equal(pg_now(&w).epoch, 3);
    world_close(&w);
}

static void a_restarted_node_takes_its_osds_down_as_dead(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct map_pg g = pg_now(&w);
    struct meta_command set = {.kind = META_NODE_SET,
                               .node_set = {.node = g.primary, .incarnation = 1}};

    assert_int_equal(apply(&w, &set)->code, 0);
    assert_false(osd_now(&w, g.primary).up);
    assert_int_equal(osd_now(&w, g.primary).dead_incarnation, 1);
    assert_int_not_equal(pg_now(&w).primary, g.primary);

    assert_int_equal(osd_up(&w, g.primary, g.primary, 2), 0);
    assert_int_equal(apply(&w, &set)->code, 0); /* again, late: changes nothing */
    assert_true(osd_now(&w, g.primary).up);
    world_close(&w);
}

static void an_osd_that_was_silent_when_its_node_restarted_is_dead_too(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    uint32_t primary = pg_now(&w).primary;
    assert_int_equal(osd_down(&w, primary, 1, false), 0);
    uint32_t epoch = pg_now(&w).epoch;
    assert_int_equal(osd_now(&w, primary).dead_incarnation, 0);

    struct meta_command set = {.kind = META_NODE_SET,
                               .node_set = {.node = primary, .incarnation = 1}};
    assert_int_equal(apply(&w, &set)->code, 0);
    assert_int_equal(osd_now(&w, primary).dead_incarnation, 1);
    assert_int_equal(pg_now(&w).epoch, epoch);
    world_close(&w);
}

static void a_failed_osd_stays_out(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct map_pg g = pg_now(&w);
    struct meta_command failed = {.kind = META_OSD_FAILED,
                                  .osd_failed = {.osd = g.primary, .incarnation = 1}};

    assert_int_equal(apply(&w, &failed)->code, 0);
    assert_int_not_equal(pg_now(&w).primary, g.primary);
    assert_int_equal(osd_up(&w, g.primary, g.primary, 2), -EIO);
    world_close(&w);
}

/* ---- PG rules ---- */

static void activation_is_for_the_primary_of_this_epoch_in_this_life(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct meta_pg_change c = change_of(&w, META_PG_ACTIVATE, 3, 1, 2, 3);

    c.epoch++;
    assert_int_equal(send_change(&w, &c), 0);
    c.epoch -= 2;
    assert_int_equal(send_change(&w, &c), 0);
    c.epoch++;
    c.primary = c.primary == 1 ? 2 : 1;
    assert_int_equal(send_change(&w, &c), 0);
    c = change_of(&w, META_PG_ACTIVATE, 3, 1, 2, 3);
    c.primary_incarnation++;
    assert_int_equal(send_change(&w, &c), 0);
    c.primary_incarnation--;
    assert_int_equal(send_change(&w, &c), 1);
    assert_true(pg_now(&w).active);
    assert_int_equal(pg_now(&w).activated, 1);
    assert_int_equal(pg_now(&w).epoch, 1);
    assert_int_equal(send_change(&w, &c), 0); /* active already */
    world_close(&w);
}

static void activation_takes_only_members_of_S_and_named_joiners(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct meta_pg_change c = change_of(&w, META_PG_ACTIVATE, 3, 1, 2, 4);
    uint32_t primary = pg_now(&w).primary;

    c.set[0] = primary;
    c.set[1] = primary == 1 ? 2 : 1;
    assert_int_equal(send_change(&w, &c), 0); /* 4 is not in S */
    c.joiners_count = 1;
    c.joiners[0] = 4;
    struct meta_pg_change twice = c;
    twice.set[1] = primary;
    assert_int_equal(send_change(&w, &twice), 0);
    struct meta_pg_change self = c;
    self.joiners[0] = primary;
    assert_int_equal(send_change(&w, &self), 0);
    struct meta_pg_change outside = c;
    outside.set_count = 2;
    assert_int_equal(send_change(&w, &outside), 0); /* the joiner is not in the set */
    assert_int_equal(send_change(&w, &c), 1);
    assert_true(pg_now(&w).active);
    world_close(&w);
}

static void activation_needs_min_size_and_the_primary_itself(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    uint32_t primary = pg_now(&w).primary, other = primary == 1 ? 2 : 1,
             third = 6 - primary - other;
    struct meta_pg_change one = change_of(&w, META_PG_ACTIVATE, 1, primary, 0, 0);
    assert_int_equal(send_change(&w, &one), 0);
    struct meta_pg_change without = change_of(&w, META_PG_ACTIVATE, 2, other, third, 0);
    assert_int_equal(send_change(&w, &without), 0);
    struct meta_pg_change two = change_of(&w, META_PG_ACTIVATE, 2, primary, other, 0);
    two.version = 77;
    assert_int_equal(send_change(&w, &two), 1);
    struct map_pg g = pg_now(&w);
    assert_int_equal(g.set_count, 2);
    assert_int_equal(g.stale_count, 1);
    assert_int_equal(g.stale[0].osd, third);
    assert_int_equal(g.stale[0].version, 77);
    world_close(&w);
}

static void who_leaves_is_stale_from_W_and_at_least_the_last_activation(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    activate_all(&w);
    uint32_t primary = pg_now(&w).primary, other = primary == 1 ? 2 : 1,
             third = 6 - primary - other;

    struct meta_pg_change same = change_of(&w, META_PG_SHRINK, 3, 1, 2, 3);
    assert_int_equal(send_change(&w, &same), 1); /* an epoch later, nothing more is stable */
    struct meta_pg_change c = change_of(&w, META_PG_SHRINK, 2, primary, other, 0);
    c.version = 3; /* below (activated, 0) */
    assert_int_equal(send_change(&w, &c), 1);
    struct map_pg g = pg_now(&w);
    assert_int_equal(g.epoch, 3);
    assert_true(g.active);
    assert_int_equal(g.primary, primary);
    assert_int_equal(g.activated, 1);
    assert_int_equal(g.stale_count, 1);
    assert_int_equal(g.stale[0].osd, third);
    assert_int_equal(g.stale[0].version, 1ull << 32);

    struct meta_pg_change grow = change_of(&w, META_PG_GROW, 1, third, 0, 0);
    assert_int_equal(send_change(&w, &grow), 0); /* of which life? */
    grow.osd_incarnation = 1;
    assert_int_equal(send_change(&w, &grow), 1);
    g = pg_now(&w);
    assert_int_equal(g.epoch, 4);
    assert_int_equal(g.set_count, 3);
    assert_int_equal(g.stale_count, 0);
    assert_true(g.active);
    world_close(&w);
}

static void shrinking_is_bounded_by_min_size_and_by_S(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    uint32_t primary = pg_now(&w).primary, other = primary == 1 ? 2 : 1;
    struct meta_pg_change early = change_of(&w, META_PG_SHRINK, 2, primary, other, 0);
    assert_int_equal(send_change(&w, &early), 0); /* not active */
    activate_all(&w);

    struct meta_pg_change one = change_of(&w, META_PG_SHRINK, 1, primary, 0, 0);
    assert_int_equal(send_change(&w, &one), 0);
    struct meta_pg_change foreign = change_of(&w, META_PG_SHRINK, 2, primary, 4, 0);
    assert_int_equal(send_change(&w, &foreign), 0);
    struct meta_pg_change without = change_of(&w, META_PG_SHRINK, 2, other, 6 - primary - other, 0);
    assert_int_equal(send_change(&w, &without), 0);
    world_close(&w);
}

static void shrinking_to_the_same_set_kills_a_late_grow(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    activate_all(&w);
    struct meta_pg_change grow = change_of(&w, META_PG_GROW, 1, 4, 0, 0);
    grow.osd_incarnation = 1;
    struct meta_pg_change same = change_of(&w, META_PG_SHRINK, 3, 1, 2, 3);
    assert_int_equal(send_change(&w, &same), 1);
    assert_int_equal(send_change(&w, &grow), 0);
    assert_int_equal(pg_now(&w).set_count, 3);
    world_close(&w);
}

static void growing_takes_only_who_is_up_in_the_life_that_was_brought_up_to_date(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    activate_all(&w);
    struct meta_pg_change grow = change_of(&w, META_PG_GROW, 1, 4, 0, 0);
    grow.osd_incarnation = 1;
    osd_up(&w, 4, 4, 2);
    assert_int_equal(send_change(&w, &grow), 0);
    grow.osd_incarnation = 2;
    osd_down(&w, 4, 2, false);
    assert_int_equal(send_change(&w, &grow), 0);
    osd_up(&w, 4, 4, 3);
    grow.osd_incarnation = 3;
    assert_int_equal(send_change(&w, &grow), 1);
    assert_int_equal(send_change(&w, &grow), 0); /* and once only */
    world_close(&w);
}

static void rotation_is_for_a_primary_that_cannot_go_on(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct map_pg g = pg_now(&w);
    struct meta_pg_change c = change_of(&w, META_PG_ROTATE, 0, 0, 0, 0);
    assert_int_equal(send_change(&w, &c), 1);
    struct map_pg after = pg_now(&w);
    assert_int_equal(after.epoch, g.epoch + 1);
    assert_int_not_equal(after.primary, g.primary);
    activate_all(&w);
    c = change_of(&w, META_PG_ROTATE, 0, 0, 0, 0);
    assert_int_equal(send_change(&w, &c), 1); /* an active one whose S is too small to go on */
    assert_false(pg_now(&w).active);
    assert_int_equal(pg_now(&w).epoch, after.epoch + 1);
    world_close(&w);
}

/* Two that reach nobody would else give the PG to each other for ever. */
static void rotation_asks_every_member_in_turn(void **unused)
{
    (void)unused;
    struct world w;
    uint32_t led = 0;
    world_with_pg(&w);
    for (uint32_t i = 0; i < 3; i++) {
        led |= 1u << pg_now(&w).primary;
        struct meta_pg_change c = change_of(&w, META_PG_ROTATE, 0, 0, 0, 0);
        assert_int_equal(send_change(&w, &c), 1);
    }
    assert_int_equal(led, 1u << 1 | 1u << 2 | 1u << 3);
    world_close(&w);
}

static void rotation_with_nobody_else_keeps_the_primary(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    uint32_t primary = pg_now(&w).primary;
    for (uint32_t i = 1; i <= 3; i++) {
        if (i != primary)
            osd_down(&w, i, 1, false);
    }
    struct meta_pg_change c = change_of(&w, META_PG_ROTATE, 0, 0, 0, 0);
    assert_int_equal(send_change(&w, &c), 1);
    assert_int_equal(pg_now(&w).primary, primary);
    assert_int_equal(pg_now(&w).epoch, 2);
    world_close(&w);
}

static void a_switch_hands_over_to_a_member_that_is_up(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    activate_all(&w);
    uint32_t primary = pg_now(&w).primary, other = primary == 1 ? 2 : 1;

    struct meta_pg_change outside = change_of(&w, META_PG_SWITCH, 1, 4, 0, 0);
    assert_int_equal(send_change(&w, &outside), 0);
    osd_down(&w, other, 1, false);
    struct meta_pg_change down = change_of(&w, META_PG_SWITCH, 1, other, 0, 0);
    assert_int_equal(send_change(&w, &down), 0);
    struct meta_pg_change c = change_of(&w, META_PG_SWITCH, 1, 6 - primary - other, 0, 0);
    assert_int_equal(send_change(&w, &c), 1);
    assert_int_equal(pg_now(&w).primary, 6 - primary - other);
    assert_false(pg_now(&w).active);
    assert_int_equal(pg_now(&w).epoch, 2);
    world_close(&w);
}

/* A start of `osd` has dropped a write of this version, that its first life had made. */
static uint64_t send_doubt(struct world *w, uint32_t osd, uint64_t version)
{
    struct meta_pg_change c = change_of(w, META_PG_DOUBT, 1, osd, 0, 0);

    c.osd_incarnation = 1;
    c.version = version;
    return send_change(w, &c);
}

/* Its row would say that it has everything up to W. */
static void who_leaves_having_dropped_what_counts_gets_no_row(void **unused)
{
    const uint64_t stable = (1ull << 32) + 20;
    (void)unused;

    for (uint64_t dropped = stable - 1; dropped <= stable + 1; dropped++) {
        struct world w;
        world_with_pg(&w);
        activate_all(&w);
        uint32_t primary = pg_now(&w).primary, other = primary == 1 ? 2 : 1,
                 third = 6 - primary - other;
        assert_int_equal(send_doubt(&w, third, dropped + 3), 1);
        assert_int_equal(send_doubt(&w, third, dropped), 1); /* the first one counts */
        assert_int_equal(send_doubt(&w, third, dropped + 3), 1);
        assert_int_equal(osd_up(&w, third, third, 2), 0);
        assert_int_equal(send_doubt(&w, third, 1), 0); /* a late one, or of an old log, is known */
        struct meta_pg_change forget = change_of(&w, META_PG_FORGET_STALE, 1, third, 0, 0);
        assert_int_equal(send_change(&w, &forget), 0);
        struct meta_pg_change same = change_of(&w, META_PG_SHRINK, 3, 1, 2, 3);
        assert_int_equal(send_change(&w, &same), 1);
        struct meta_pg_change c = change_of(&w, META_PG_SHRINK, 2, primary, other, 0);
        c.version = stable;
        assert_int_equal(send_change(&w, &c), 1);
        assert_int_equal(pg_now(&w).stale_count, dropped > stable);
        world_close(&w);
    }
}

static void a_row_that_promises_what_was_dropped_goes(void **unused)
{
    const uint64_t stable = (1ull << 32) + 20;
    (void)unused;
    struct world w;
    world_with_pg(&w);
    activate_all(&w);
    uint32_t primary = pg_now(&w).primary, other = primary == 1 ? 2 : 1,
             third = 6 - primary - other;
    struct meta_pg_change c = change_of(&w, META_PG_SHRINK, 2, primary, other, 0);
    c.version = stable;
    assert_int_equal(send_change(&w, &c), 1);
    assert_int_equal(send_doubt(&w, third, stable + 1), 1);
    assert_int_equal(pg_now(&w).stale_count, 1);
    assert_int_equal(send_doubt(&w, third, stable), 1);
    assert_int_equal(pg_now(&w).stale_count, 0);
    world_close(&w);
}

static uint64_t send_behind(struct world *w, uint32_t osd)
{
    const struct meta_pg_change c = {
        .kind = META_PG_BEHIND, .set_count = 1, .set = {osd}, .osd_incarnation = 1};

    return send_change(w, &c);
}

static void a_disk_that_has_discarded_its_log_is_compared_in_full(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    activate_all(&w);
    uint32_t primary = pg_now(&w).primary, other = primary == 1 ? 2 : 1,
             third = 6 - primary - other;
    struct meta_pg_change c = change_of(&w, META_PG_SHRINK, 2, primary, other, 0);
    c.version = (1ull << 32) + 20;
    assert_int_equal(send_change(&w, &c), 1);
    assert_int_equal(pg_now(&w).stale_count, 1);
    w.state->cluster.feature_level = META_LEVEL_STORE - 1;
    assert_int_equal(send_behind(&w, third), 0);
    w.state->cluster.feature_level = META_LEVEL_LAST; /* the tables are still of this level */
    assert_int_not_equal(send_behind(&w, third), 0);
    assert_int_equal(pg_now(&w).stale_count, 0);

    assert_int_equal(osd_up(&w, primary, primary, 2), 0);
    assert_int_equal(send_behind(&w, primary), 0); /* a later incarnation is registered */
    assert_int_not_equal(send_behind(&w, other), 0);
    const struct map_pg pg = pg_now(&w);
    assert_true(pg.stale_count == 1 && map_pg_stale(&pg, other)->version == 1);
    world_close(&w);
}

/* They were made when the copy was looked at in the life before. */
static void what_counts_on_a_life_before_a_doubt_comes_too_late(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct meta_pg_change activate = change_of(&w, META_PG_ACTIVATE, 3, 1, 2, 3);
    uint32_t third = activate.primary == 3 ? 2 : 3;
    assert_int_equal(send_doubt(&w, third, 7), 1);
    assert_int_equal(send_change(&w, &activate), 0);
    assert_int_equal(pg_now(&w).stale_count, 1);
    activate = change_of(&w, META_PG_ACTIVATE, 3, 1, 2, 3);
    assert_int_equal(send_change(&w, &activate), 1);
    assert_int_equal(pg_now(&w).stale_count, 0);

    struct meta_pg_change grow = change_of(&w, META_PG_GROW, 1, 4, 0, 0);
    grow.osd_incarnation = 1;
    assert_int_equal(osd_up(&w, 4, 4, 1), 0);
    assert_int_equal(send_doubt(&w, 4, 7), 1);
    assert_int_equal(send_change(&w, &grow), 0);
    world_close(&w);
}

/* What its copy has is not known: all of it is compared. */
/* Release 0.2 refuses it, so at its level every replica of the state must. */
static void only_written_off_members_are_left_behind_below_min_size(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    const uint32_t primary = pg_now(&w).primary;
    struct meta_pg_change alone = change_of(&w, META_PG_ACTIVATE, 1, primary, 0, 0);
    struct meta_osd_state others[] = {{primary % 3 + 1, 1, true}, {(primary + 1) % 3 + 1, 1, true}};

    apply(&w, &(struct meta_command){.kind = META_OSD_DOWN,
                                     .osd_down = {.osds_count = 2, .osds = others}});
    apply(&w, &(struct meta_command){.kind = META_OSD_GIVE_UP,
                                     .osd_give_up = {.osds_count = 1, .osds = others}});
    assert_int_equal(send_change(&w, &alone), 0);
    apply(&w, &(struct meta_command){.kind = META_OSD_GIVE_UP,
                                     .osd_give_up = {.osds_count = 2, .osds = others}});
    w.state->cluster.feature_level = META_LEVEL_READ_ONLY - 1;
    assert_int_equal(send_change(&w, &alone), 0);
    w.state->cluster.feature_level = META_LEVEL_READ_ONLY;
    assert_int_equal(send_change(&w, &alone), 1);
    w.state->cluster.feature_level = META_LEVEL_LAST; /* the tables are still of this level */
    assert_true(pg_now(&w).active && pg_now(&w).stale_count == 2);
    world_close(&w);
}

static void who_is_expelled_has_no_row(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct map_pg g = pg_now(&w);
    struct meta_pg_change c = change_of(&w, META_PG_EXPEL, 1, g.primary == 1 ? 2 : 1, 0, 0);
    c.version = 1ull << 32 | 7;
    assert_int_equal(send_change(&w, &c), 1);
    assert_int_equal(pg_now(&w).set_count, g.set_count - 1);
    assert_int_equal(pg_now(&w).stale_count, 0);
    assert_int_equal(pg_now(&w).epoch, g.epoch + 1);
    world_close(&w);
}

static void a_forgotten_row_is_gone_and_the_epoch_stays(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    activate_all(&w);
    uint32_t primary = pg_now(&w).primary, other = primary == 1 ? 2 : 1,
             third = 6 - primary - other;
    struct meta_pg_change c = change_of(&w, META_PG_SHRINK, 2, primary, other, 0);
    assert_int_equal(send_change(&w, &c), 1);
    struct meta_pg_change forget = change_of(&w, META_PG_FORGET_STALE, 1, third, 0, 0);
    assert_int_equal(send_change(&w, &forget), 1);
    assert_int_equal(pg_now(&w).stale_count, 0);
    assert_int_equal(pg_now(&w).epoch, 2);
    assert_int_equal(send_change(&w, &forget), 0);
    world_close(&w);
}

static void a_target_is_a_wish_that_changes_no_epoch(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct meta_pg_target t = {PG, 3, {4, 2, 3}};
    struct meta_command c = {.kind = META_PG_TARGET,
                             .pg_targets = {.targets_count = 1, .targets = &t}};

    assert_int_equal(apply(&w, &c)->id, 1);
    assert_int_equal(pg_now(&w).target[0], 4);
    assert_int_equal(pg_now(&w).epoch, 1);
    assert_int_equal(pg_now(&w).set[0], 1);
    assert_int_equal(apply(&w, &c)->id, 0); /* already so */
    t.osds[1] = 4;
    assert_int_equal(apply(&w, &c)->id, 0);
    t.osds[1] = 99;
    assert_int_equal(apply(&w, &c)->id, 0);
    world_close(&w);
}

/* ---- Pools and images ---- */

static void a_pool_needs_as_many_hosts_as_replicas(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w);
    init(&w, 3);
    add_node(&w, "a");
    for (uint8_t i = 1; i <= 3; i++) {
        add_osd(&w, 1, i);
        osd_up(&w, i, 1, 1);
    }
    assert_int_equal(create_pool(&w, 3, 2, 8), -ENODEV);
    assert_non_null(strstr(w.result.message, "the pool needs 3"));
    assert_int_equal(create_pool(&w, 1, 1, 9), 0);
    assert_int_equal(create_pool(&w, 1, 1, 8), -EEXIST);
    struct map *m = map_now(&w);
    uint32_t led[4] = {0};
    for (uint32_t i = 0; i < m->pgs_count; i++)
        led[m->pgs[i].primary]++;
    assert_int_equal(m->pgs_count, 9);
    assert_int_equal(led[1], 3);
    assert_int_equal(led[2], 3);
    assert_int_equal(led[3], 3);
    map_free(m);
    world_close(&w);
}

static void the_default_pool_is_there_with_the_last_osd_that_it_needs(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w);
    init(&w, 3);
    static const char *const names[] = {"a", "b", "c"};
    struct meta_command image = {.kind = META_IMAGE_CREATE,
                                 .image_create = {.name = "disk", .size = 1 << 20}};
    static const uint32_t nodes[] = {1, 2, 2, 3}; /* two on one host are one host */
    for (uint32_t i = 0; i < 3; i++)
        add_node(&w, names[i]);
    for (uint32_t i = 0; i < 4; i++) {
        assert_int_equal(add_osd(&w, nodes[i], (uint8_t)(i + 1)), i + 1);
        assert_int_equal(apply(&w, &image)->code, -ENOENT);
        assert_int_equal(osd_up(&w, i + 1, nodes[i], 1), 0);
    }
    assert_int_equal(apply(&w, &image)->code, 0);
    struct map *m = map_now(&w);
    assert_int_equal(m->pools_count, 1);
    assert_string_equal(m->pools[0].name, "default");
    assert_int_equal(m->pools[0].replicas, 3);
    assert_int_equal(m->pools[0].min_size, 2);
    assert_int_equal(m->pgs_count, 64);
    map_free(m);
    assert_int_equal(osd_up(&w, 1, 1, 2), 0); /* and no second one */
    m = map_now(&w);
    assert_int_equal(m->pools_count, 1);
    map_free(m);
    world_close(&w);
}

static void images_have_names_of_their_own(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct meta_command c = {.kind = META_IMAGE_CREATE,
                             .image_create = {.name = "vm", .size = 1 << 20}};
    assert_int_equal(apply(&w, &c)->id, 1);
    assert_int_equal(apply(&w, &c)->code, -EEXIST);
    struct meta_command del = {.kind = META_IMAGE_DELETE, .image_delete = {.name = "vm"}};
    assert_int_equal(apply(&w, &del)->code, 0);
    assert_int_equal(apply(&w, &c)->id, 2); /* a number is never used again */
    c.image_create.pool = 9;
    c.image_create.name = "other";
    assert_int_equal(apply(&w, &c)->code, -ENOENT);
    world_close(&w);
}

/* R11: the epoch goes up by one for whoever knows it, and nothing else of the image changes. */
static void an_image_is_fenced_by_whoever_knows_its_epoch(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct meta_command c = {.kind = META_IMAGE_CREATE,
                             .image_create = {.name = "vm", .size = 1 << 20}};
    assert_int_equal(apply(&w, &c)->id, 1);
    struct meta_command fence = {.kind = META_IMAGE_FENCE, .image_fence = {.image = 1, .epoch = 1}};
    assert_int_equal(apply(&w, &fence)->id, 2);
    assert_int_equal(apply(&w, &fence)->code, -ESTALE);
    fence.image_fence.epoch = 3;
    assert_int_equal(apply(&w, &fence)->code, -ESTALE);
    fence.image_fence.epoch = 2;
    fence.request_id[0] = 9;
    assert_int_equal(apply(&w, &fence)->id, 3);
    assert_int_equal(apply(&w, &fence)->id, 3); /* the same request: its recorded result */
    fence.image_fence.image = 2;
    fence.request_id[0] = 0;
    assert_int_equal(apply(&w, &fence)->code, -ENOENT);
    struct map_image row;
    assert_true(state_image_by_name(w.state, "vm", &row));
    assert_int_equal(row.epoch, 3);
    assert_int_equal(row.size, 1 << 20);
    world_close(&w);
}

/* R15: as a fence, and it says who writes from then on. */
static void the_pen_ends_an_epoch_for_a_client(void **unused)
{
    (void)unused;
    struct world w;
    struct map_image row;
    world_with_pg(&w);
    struct meta_command c = {.kind = META_IMAGE_CREATE,
                             .image_create = {.name = "vm", .size = 1 << 20}};
    struct meta_command add = {.kind = META_CLIENT_ADD}, remove = {.kind = META_CLIENT_REMOVE};
    assert_int_equal(apply(&w, &c)->id, 1);
    uint64_t first = apply(&w, &add)->id, second = apply(&w, &add)->id;

    struct meta_command pen = {.kind = META_IMAGE_PEN,
                               .image_pen = {.image = 1, .epoch = 1, .client = second + 1}};
    assert_int_equal(apply(&w, &pen)->code, -EPERM);
    pen.image_pen.client = first;
    assert_int_equal(apply(&w, &pen)->id, 2);
    pen.image_pen.client = second;
    assert_int_equal(apply(&w, &pen)->code, -ESTALE);
    pen.image_pen.epoch = 2;
    assert_int_equal(apply(&w, &pen)->id, 3);
    assert_true(state_image_by_name(w.state, "vm", &row));
    assert_int_equal(row.pen, second);
    assert_int_equal(row.pen_since, 1);

    struct meta_command fence = {.kind = META_IMAGE_FENCE, .image_fence = {.image = 1, .epoch = 3}};
    assert_int_equal(apply(&w, &fence)->id, 4);
    assert_true(state_image_by_name(w.state, "vm", &row));
    assert_int_equal(row.pen, 0);
    assert_int_equal(row.pen_since, 0);
    remove.client_remove.client = first;
    assert_int_equal(apply(&w, &remove)->code, 0);
    pen.image_pen.epoch = 4;
    pen.image_pen.client = first;
    assert_int_equal(apply(&w, &pen)->code, -EPERM);
    world_close(&w);
}

static void a_late_deletion_spares_a_new_image_of_that_name(void **unused)
{
    (void)unused;
    struct world w;
    struct map_image row;
    world_with_pg(&w);

    struct meta_command make = {.kind = META_IMAGE_CREATE,
                                .image_create = {.name = "vm", .size = 1 << 20}};
    struct meta_command drop = {.kind = META_IMAGE_DELETE, .image_delete = {.name = "vm"}};
    drop.image_delete.image = apply(&w, &make)->id;
    assert_int_equal(apply(&w, &drop)->code, 0);
    uint64_t successor = apply(&w, &make)->id;
    assert_int_equal(apply(&w, &drop)->code, -ENOENT);
    assert_true(state_image_get(w.state, successor, &row));
    drop.image_delete.image = 0;
    assert_int_equal(apply(&w, &drop)->code, 0);
    assert_false(state_image_get(w.state, successor, &row));
    world_close(&w);
}

static void an_image_may_have_many_writers(void **unused)
{
    (void)unused;
    struct world w;
    struct map_image row;
    world_with_pg(&w);
    struct meta_command c = {.kind = META_IMAGE_CREATE,
                             .image_create = {.name = "vm", .size = 1 << 20, .many_writers = true}};
    struct meta_command add = {.kind = META_CLIENT_ADD};
    struct meta_command set = {.kind = META_IMAGE_SET,
                               .image_set = {.name = "vm", .clear = META_IMAGE_MANY_WRITERS}};
    assert_int_equal(apply(&w, &c)->id, 1);
    struct meta_command pen = {
        .kind = META_IMAGE_PEN,
        .image_pen = {.image = 1, .epoch = 1, .client = apply(&w, &add)->id}};
    assert_int_equal(apply(&w, &pen)->code, -EINVAL);
    assert_int_equal(apply(&w, &set)->code, 0);
    assert_true(state_image_by_name(w.state, "vm", &row));
    assert_int_equal(row.epoch, 2); /* who has written begins anew */
    assert_int_equal(row.pen_since, 1);
    pen.image_pen.epoch = 2;
    assert_int_equal(apply(&w, &pen)->id, 3);
    set.image_set.set = META_IMAGE_MANY_WRITERS;
    set.image_set.clear = 0;
    assert_int_equal(apply(&w, &set)->code, 0);
    assert_int_equal(apply(&w, &set)->code, 0);
    assert_true(state_image_by_name(w.state, "vm", &row));
    assert_true(row.many_writers);
    assert_int_equal(row.epoch, 3);
    assert_int_equal(row.pen, 0);
    set.image_set.name = "other";
    assert_int_equal(apply(&w, &set)->code, -ENOENT);
    world_close(&w);
}

/* The limit is on what there is. */
static void images_may_come_and_go_for_ever(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct meta_command make = {.kind = META_IMAGE_CREATE,
                                .image_create = {.name = "vm", .size = 1 << 20}};
    struct meta_command drop = {.kind = META_IMAGE_DELETE, .image_delete = {.name = "vm"}};
    w.state->cluster.image_last = META_IMAGES_MAX + 5;
    assert_int_equal(apply(&w, &make)->id, META_IMAGES_MAX + 6);
    assert_int_equal(apply(&w, &drop)->code, 0);
    assert_int_equal(apply(&w, &make)->id, META_IMAGES_MAX + 7);
    world_close(&w);
}

/* ---- Volumes ---- */

static uint64_t rows_hash(struct world *w)
{
    struct pack p;

    pack_init_growing(&p);
    meta_state_rows_all(w->state, &p);
    uint64_t hash = crc32c(0, p.base, p.len);
    pack_deinit(&p);
    return hash;
}

/* The command is refused with this, and the state is what it was. */
static void assert_refused(struct world *w, const struct meta_command *c, int code)
{
    uint64_t revision = meta_state_revision(w->state), hash = rows_hash(w);

    assert_int_equal(apply(w, c)->code, code);
    assert_int_equal(meta_state_revision(w->state), revision);
    assert_int_equal(rows_hash(w), hash);
}

static void a_volume_has_an_image_that_nobody_sees(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct meta_command create = {.kind = META_VOLUME_CREATE,
                                  .volume_create = {.name = "home", .kind = MAP_VOLUME_FILES}};
    struct meta_command disk = {.kind = META_IMAGE_CREATE,
                                .image_create = {.name = "home", .size = 1 << 20}};
    assert_int_equal(apply(&w, &create)->id, 1);
    assert_int_equal(apply(&w, &disk)->id, 2); /* names are of their kind */
    assert_refused(&w, &create, -EEXIST);
    create.volume_create.name = "bad name";
    assert_refused(&w, &create, -EINVAL);
    create.volume_create.name = "other";
    create.volume_create.kind = 3;
    assert_refused(&w, &create, -EINVAL);
    create.volume_create.kind = MAP_VOLUME_BUCKETS;
    create.volume_create.pool = 9;
    assert_refused(&w, &create, -ENOENT);

    struct map *m = map_now(&w);
    const struct map_volume *v = map_volume_by_name(m, "home");
    assert_non_null(v);
    assert_ptr_equal(v, map_volume(m, 1));
    assert_int_equal(v->kind, MAP_VOLUME_FILES);
    assert_int_equal(v->owner, 0);
    const struct map_image *image = map_image(m, v->image);
    assert_int_equal(image->volume, 1);
    assert_int_equal(image->epoch, 1);
    assert_null(map_image_by_name(m, image->name));
    assert_int_equal(map_image_by_name(m, "home")->id, 2);
    struct meta_command drop = {.kind = META_IMAGE_DELETE, .image_delete = {.name = image->name}};
    assert_refused(&w, &drop, -ENOENT);
    map_free(m);
    world_close(&w);
}

static struct meta_command export_to(const char *volume, uint8_t first, uint8_t bits)
{
    return (struct meta_command){
        .kind = META_EXPORT_SET,
        .export_set = {.volume = volume,
                       .squash = MAP_SQUASH_ROOT,
                       .network = {.ip = {[10] = 0xff, 0xff, first}, .bits = bits}}};
}

static void what_is_deleted_of_a_volume_is_all_of_it(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    static const char *const names[] = {"a", "b"};
    for (uint32_t i = 0; i < 2; i++) {
        struct meta_command create = {
            .kind = META_VOLUME_CREATE,
            .volume_create = {.name = names[i], .kind = MAP_VOLUME_FILES}};
        struct meta_command to_ten = export_to(names[i], 10, 104);
        assert_int_equal(apply(&w, &create)->code, 0);
        assert_int_equal(apply(&w, &to_ten)->id, i + 1);
    }
    struct meta_command drop = {.kind = META_VOLUME_DELETE, .volume_delete = {.name = "a"}};
    assert_int_equal(apply(&w, &drop)->code, 0);
    assert_refused(&w, &drop, -ENOENT);
    struct map *m = map_now(&w);
    assert_int_equal(m->volumes_count, 1);
    assert_string_equal(m->volumes[0].name, "b");
    assert_int_equal(m->exports_count, 1);
    assert_int_equal(m->exports[0].volume, 2);
    assert_int_equal(m->images_count, 1); /* and so the OSDs drop the data of the other */
    assert_int_equal(m->images[0].volume, 2);
    map_free(m);
    struct meta_command again = {.kind = META_VOLUME_CREATE,
                                 .volume_create = {.name = "a", .kind = MAP_VOLUME_FILES}};
    assert_int_equal(apply(&w, &again)->id, 3); /* a number is never used again */
    world_close(&w);
}

static void a_volume_changes_hands_for_who_knows_its_owner(void **unused)
{
    (void)unused;
    struct world w;
    struct map_volume v;
    world_with_pg(&w);
    struct meta_command create = {.kind = META_VOLUME_CREATE,
                                  .volume_create = {.name = "v", .kind = MAP_VOLUME_FILES}};
    struct meta_command own = {.kind = META_VOLUME_OWN,
                               .volume_own = {.volume = 1, .was_owner = 0, .node = 2}};
    assert_refused(&w, &own, -ENOENT);
    assert_int_equal(apply(&w, &create)->code, 0);
    assert_int_equal(apply(&w, &own)->code, 0);
    own.volume_own.node = 3;
    assert_refused(&w, &own, -ESTALE);
    own.volume_own.was_owner = 2;
    own.volume_own.node = 9;
    assert_refused(&w, &own, -ENOENT);
    own.volume_own.node = 3;
    assert_int_equal(apply(&w, &own)->code, 0);
    assert_true(state_volume_get(w.state, 1, &v));
    assert_int_equal(v.owner, 3);

    struct meta_command move = {.kind = META_VOLUME_MOVE, .volume_move = {1, 9}, .time_ms = 77};
    assert_refused(&w, &move, -ENOENT);
    move.volume_move.node = 2;
    assert_int_equal(apply(&w, &move)->code, 0);
    assert_true(state_volume_get(w.state, 1, &v) && v.owner == 2 && v.moved_ms == 77);
    assert_int_equal(apply(&w, &own)->code, 0);
    assert_true(state_volume_get(w.state, 1, &v) && v.owner == 3 && v.moved_ms == 0);
    world_close(&w);
}

static const struct map_export *export_for(const struct map *m, uint8_t a, uint8_t b)
{
    struct loop_addr addr = {.ip = {[10] = 0xff, 0xff, a, b, 3, 4}};
    return map_export_for(m, 1, &addr);
}

static void the_narrowest_network_counts(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct meta_command create = {.kind = META_VOLUME_CREATE,
                                  .volume_create = {.name = "v", .kind = MAP_VOLUME_FILES}};
    assert_int_equal(apply(&w, &create)->code, 0);
    struct meta_command wide = export_to("v", 10, 104), narrow = export_to("v", 10, 107);
    struct meta_command bad = export_to("v", 10, 100), unsquashed = wide, none = wide;
    assert_refused(&w, &bad, -EINVAL); /* 10 has bits behind the fourth */
    unsquashed.export_set.squash = 0;
    assert_refused(&w, &unsquashed, -EINVAL);
    none.export_set.volume = "u";
    assert_refused(&w, &none, -ENOENT);
    assert_int_equal(apply(&w, &wide)->id, 1);
    narrow.export_set.read_only = true;
    assert_int_equal(apply(&w, &narrow)->id, 2);
    wide.export_set.any_port = true;
    assert_int_equal(apply(&w, &wide)->id, 1); /* the same one, with other options */

    struct map *m = map_now(&w);
    assert_int_equal(m->exports_count, 2);
    assert_int_equal(export_for(m, 10, 31)->id, 2);
    assert_true(export_for(m, 10, 31)->read_only);
    assert_int_equal(export_for(m, 10, 32)->id, 1);
    assert_true(export_for(m, 10, 32)->any_port);
    assert_int_equal(export_for(m, 10, 32)->squash, MAP_SQUASH_ROOT);
    assert_null(export_for(m, 11, 0));
    map_free(m);

    const struct meta_command drop = {
        .kind = META_EXPORT_REMOVE,
        .export_remove = {.volume = "v", .network = narrow.export_set.network}};
    assert_int_equal(apply(&w, &drop)->code, 0);
    assert_refused(&w, &drop, -ENOENT);
    m = map_now(&w);
    assert_int_equal(export_for(m, 10, 31)->id, 1);
    map_free(m);
    world_close(&w);
}

static struct meta_command s3_key(const char *access, const char *user)
{
    return (struct meta_command){
        .kind = META_S3_KEY_CREATE,
        .s3_key_create = {.user = user, .access_key = access, .secret = "secret/+secret"},
        .time_ms = 1700000000123};
}

static void the_first_key_makes_the_volume_of_buckets(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct meta_command first = s3_key("AKIA1", "ann"), second = s3_key("AKIA2", "bob");
    struct meta_command bad = s3_key("a/b", "ann");
    assert_refused(&w, &bad, -EINVAL);
    bad = s3_key("AKIA3", "not a name");
    assert_refused(&w, &bad, -EINVAL);
    bad = s3_key("AKIA3", "ann");
    bad.s3_key_create.secret = "short";
    assert_refused(&w, &bad, -EINVAL);
    assert_int_equal(apply(&w, &first)->id, 1);
    assert_refused(&w, &first, -EEXIST);
    assert_int_equal(apply(&w, &second)->id, 2);

    struct map *m = map_now(&w);
    assert_int_equal(m->volumes_count, 1);
    assert_ptr_equal(map_volume_of_buckets(m), map_volume_by_name(m, "s3"));
    assert_int_equal(m->volumes[0].kind, MAP_VOLUME_BUCKETS);
    assert_string_equal(map_s3_key_by_access(m, "AKIA2")->user, "bob");
    assert_string_equal(map_s3_key_by_access(m, "AKIA2")->secret, "secret/+secret");
    assert_int_equal(map_s3_key_by_access(m, "AKIA2")->made_ms, 1700000000123);
    assert_null(map_s3_key_by_access(m, "AKIA3"));
    map_free(m);
    struct meta_command mount = export_to("s3", 10, 104);
    assert_refused(&w, &mount, -EINVAL);

    const struct meta_command drop = {.kind = META_S3_KEY_DELETE,
                                      .s3_key_delete = {.access_key = "AKIA1"}};
    assert_int_equal(apply(&w, &drop)->code, 0);
    assert_refused(&w, &drop, -ENOENT);
    assert_int_equal(apply(&w, &first)->id, 3);
    world_close(&w);
}

static void a_sealed_secret_takes_the_place_of_a_plain_one(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct meta_command key = s3_key("AKIA1", "ann");
    struct meta_command seal = {.kind = META_S3_KEY_SEAL,
                                .s3_key_seal = {.access_key = "AKIA1", .sealed = "$c2VhbGVk"}};
    assert_refused(&w, &seal, -ENOENT);
    assert_int_equal(apply(&w, &key)->id, 1);
    assert_int_equal(apply(&w, &seal)->id, 1);
    struct map *m = map_now(&w);
    assert_string_equal(map_s3_key_by_access(m, "AKIA1")->secret, "$c2VhbGVk");
    assert_string_equal(map_s3_key_by_access(m, "AKIA1")->user, "ann");
    map_free(m);
    seal.s3_key_seal.sealed = "secret/+secret"; /* not back */
    assert_refused(&w, &seal, -EINVAL);
    seal.s3_key_seal.sealed = "$c2Vh bGVk";
    assert_refused(&w, &seal, -EINVAL);

    key = s3_key("AKIA2", "bob");
    key.s3_key_create.secret = "$c2VhbGVk";
    assert_int_equal(apply(&w, &key)->id, 2);
    world_close(&w);
}

static void secrets_are_sealed_only_when_every_node_knows_how(void **unused)
{
    (void)unused;
    struct meta_command key = s3_key("AKIA1", "ann");
    assert_int_equal(meta_command_level(&key), 1);
    key.s3_key_create.secret = "$c2VhbGVk";
    assert_int_equal(meta_command_level(&key), META_LEVEL_SEALED);
    key = (struct meta_command){.kind = META_S3_KEY_SEAL};
    assert_int_equal(meta_command_level(&key), META_LEVEL_SEALED);
}

static void a_key_needs_room_for_its_buckets(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct meta_command files = {.kind = META_VOLUME_CREATE,
                                 .volume_create = {.name = "s3", .kind = MAP_VOLUME_FILES}};
    struct meta_command key = s3_key("AKIA1", "ann");
    assert_int_equal(apply(&w, &files)->code, 0);
    assert_refused(&w, &key, -EEXIST);
    files.volume_create.name = "buckets";
    files.volume_create.kind = MAP_VOLUME_BUCKETS;
    assert_int_equal(apply(&w, &files)->code, 0);
    files.volume_create.name = "more";
    assert_refused(&w, &files, -EINVAL);
    assert_int_equal(apply(&w, &key)->id, 1);
    world_close(&w);
}

/* Where data lies by this rule it must be looked for by it, for ever. */
static void block_devices_keep_their_places_and_files_are_spread(void **unused)
{
    (void)unused;
    enum { PGS = 64, FILES = 64 * 100 };
    static const struct map_pool pool = {.id = 2, .pg_count = PGS};
    struct map_image image = {.id = 5, .root = 5};
    static const uint64_t objects[] = {0, 1, 77, (1 << 28) - 1, 1 << 28, 3ull << 30};
    uint32_t used[PGS] = {0};

    for (size_t i = 0; i < COUNT_OF(objects); i++)
        assert_int_equal(map_pg_of(&pool, &image, objects[i]),
                         2ull << 32 | (mix64(5) + objects[i]) % PGS);
    image.volume = 1;
    assert_int_equal(map_pg_of(&pool, &image, 77), 2ull << 32 | (mix64(5) + 77) % PGS);
    for (uint64_t file = 1; file <= FILES; file++)
        used[(uint32_t)map_pg_of(&pool, &image, file << META_FILE_SHIFT)]++;
    for (uint32_t i = 0; i < PGS; i++)
        assert_in_range(used[i], FILES / PGS / 2, FILES / PGS * 2);
}

/* ---- Entries, snapshots, hashes ---- */

static void one_entry_carries_many_commands(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w);
    init(&w, 3);
    uint8_t buf[4096];
    struct pack p;
    pack_init(&p, buf, sizeof(buf));
    meta_entry_begin(&p);
    for (uint8_t i = 0; i < 20; i++) {
        struct meta_command c = {.kind = META_CLIENT_ADD, .request_id = {1, i}};
        meta_command_encode(&p, &c);
    }
    meta_entry_end(&p, 20);
    assert_int_equal(p.len % 8, 0);
    apply_bytes(&w, p.base, p.len);
    assert_int_equal(w.applied, 22);
    assert_int_equal(w.result.id, 20);
    assert_int_equal(meta_state_applied_index(w.state), w.index);
    world_close(&w);
}

static void an_entry_from_the_future_stops_the_node(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w);
    init(&w, 3);
    uint8_t buf[256];
    struct pack p;
    pack_init(&p, buf, sizeof(buf));
    meta_entry_begin(&p);
    pack_map(&p, 3);
    pack_str(&p, "kind");
    pack_u64(&p, META_KIND_LAST + 1);
    pack_str(&p, "version");
    pack_u64(&p, 1);
    pack_str(&p, "args");
    pack_map(&p, 0);
    meta_entry_end(&p, 1);
    apply_bytes(&w, p.base, p.len);
    assert_int_equal(w.fatals, 1);
    assert_int_equal(w.fatal_error, -ENOTSUP);
    apply_bytes(&w, p.base, p.len); /* and it stays stopped */
    assert_int_equal(w.fatals, 1);
    world_close(&w);
}

static void a_state_survives_a_snapshot_and_goes_on_alike(void **unused)
{
    (void)unused;
    struct world a, b;
    void *snapshot;
    size_t len;

    world_with_pg(&a);
    activate_all(&a);
    world_open(&b);
    assert_int_equal(meta_state_serialize(a.state, &snapshot, &len), 0);
    assert_int_equal(meta_state_restore(b.state, (struct slice){snapshot, len}), 0);
    b.index = a.index;
    assert_int_equal(meta_state_hash(a.state), meta_state_hash(b.state));
    assert_int_equal(meta_state_revision(a.state), meta_state_revision(b.state));
    for (uint32_t i = 2; i < 50; i++) {
        osd_up(&a, 1 + i % 4, 1 + i % 4, i);
        osd_up(&b, 1 + i % 4, 1 + i % 4, i);
        assert_int_equal(a.result.revision, b.result.revision);
    }
    assert_int_equal(meta_state_hash(a.state), meta_state_hash(b.state));
    free(snapshot);
    world_close(&a);
    world_close(&b);
}

/* As it stands in every snapshot of a cluster that has not been upgraded: not to be changed. */
static const char schema_of_release_0_1[] =
    "CREATE TABLE cluster(id INTEGER PRIMARY KEY, uuid BLOB NOT NULL, replicas INTEGER NOT NULL,"
    " feature_level INTEGER NOT NULL, revision INTEGER NOT NULL, applied_index INTEGER NOT NULL,"
    " entries INTEGER NOT NULL, node_last INTEGER NOT NULL, osd_last INTEGER NOT NULL,"
    " pool_last INTEGER NOT NULL, image_last INTEGER NOT NULL, client_last INTEGER NOT NULL,"
    " volume_last INTEGER NOT NULL, export_last INTEGER NOT NULL, s3_key_last INTEGER NOT NULL,"
    " request_last INTEGER NOT NULL, change_last INTEGER NOT NULL, change_floor INTEGER NOT NULL);"
    "CREATE TABLE node(id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, location TEXT NOT NULL,"
    " ip BLOB NOT NULL, port INTEGER NOT NULL, incarnation INTEGER NOT NULL,"
    " join_id BLOB NOT NULL);"
    "CREATE TABLE osd(id INTEGER PRIMARY KEY, node INTEGER NOT NULL, incarnation INTEGER NOT NULL,"
    " dead_incarnation INTEGER NOT NULL, up INTEGER NOT NULL, failed INTEGER NOT NULL,"
    " size INTEGER NOT NULL, weight INTEGER NOT NULL, uuid BLOB NOT NULL UNIQUE,"
    " life INTEGER NOT NULL);"
    "CREATE TABLE pool(id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE,"
    " replicas INTEGER NOT NULL, min_size INTEGER NOT NULL, pg_count INTEGER NOT NULL,"
    " object_size INTEGER NOT NULL);"
    "CREATE TABLE pg(id INTEGER PRIMARY KEY, epoch INTEGER NOT NULL, prim INTEGER NOT NULL,"
    " activated INTEGER NOT NULL, active INTEGER NOT NULL, members TEXT NOT NULL,"
    " target TEXT NOT NULL, stale TEXT NOT NULL);"
    "CREATE INDEX pg_prim ON pg(prim);"
    "CREATE TABLE image(id INTEGER PRIMARY KEY, root INTEGER NOT NULL, name TEXT NOT NULL UNIQUE,"
    " size INTEGER NOT NULL, pool INTEGER NOT NULL, epoch INTEGER NOT NULL,"
    " volume INTEGER NOT NULL);"
    "CREATE TABLE volume(id INTEGER PRIMARY KEY, name TEXT NOT NULL UNIQUE, kind INTEGER NOT NULL,"
    " image INTEGER NOT NULL, owner INTEGER NOT NULL);"
    "CREATE TABLE export(id INTEGER PRIMARY KEY, volume INTEGER NOT NULL, ip BLOB NOT NULL,"
    " bits INTEGER NOT NULL, squash INTEGER NOT NULL, read_only INTEGER NOT NULL,"
    " any_port INTEGER NOT NULL, UNIQUE(volume, ip, bits));"
    "CREATE TABLE s3_key(id INTEGER PRIMARY KEY, access TEXT NOT NULL UNIQUE,"
    " secret TEXT NOT NULL, user TEXT NOT NULL, made_ms INTEGER NOT NULL);"
    "CREATE TABLE client(id INTEGER PRIMARY KEY, node INTEGER NOT NULL,"
    " node_incarnation INTEGER NOT NULL, fenced INTEGER NOT NULL, join_id BLOB NOT NULL);"
    "CREATE INDEX client_node ON client(node);"
    "CREATE INDEX client_join ON client(join_id);"
    "CREATE TABLE request(n INTEGER PRIMARY KEY, id BLOB NOT NULL UNIQUE, code INTEGER NOT NULL,"
    " revision INTEGER NOT NULL, result INTEGER NOT NULL, message TEXT NOT NULL);"
    "CREATE TABLE change(n INTEGER PRIMARY KEY, revision INTEGER NOT NULL, tbl INTEGER NOT NULL,"
    " key INTEGER NOT NULL);"
    "CREATE INDEX change_revision ON change(revision);";

static char *schema_in(struct slice snapshot)
{
    static char text[16384];
    sqlite3 *db;
    sqlite3_stmt *st;

    assert_int_equal(sqlite3_open(":memory:", &db), 0);
    unsigned char *copy = sqlite3_malloc64(snapshot.len);
    memcpy(copy, snapshot.base, snapshot.len);
    assert_int_equal(sqlite3_deserialize(db, "main", copy, (sqlite3_int64)snapshot.len,
                                         (sqlite3_int64)snapshot.len,
                                         SQLITE_DESERIALIZE_FREEONCLOSE),
                     0);
    static const char all[] = "SELECT group_concat(sql, ';') || ';' FROM (SELECT sql FROM"
                              " sqlite_schema WHERE sql IS NOT NULL ORDER BY rowid)";
    assert_int_equal(sqlite3_prepare_v2(db, all, -1, &st, NULL), 0);
    assert_int_equal(sqlite3_step(st), SQLITE_ROW);
    assert_true(str_copy(text, sizeof(text), (const char *)sqlite3_column_text(st, 0)));
    sqlite3_finalize(st);
    sqlite3_close(db);
    return text;
}

static void the_first_level_has_the_tables_of_release_0_1(void **unused)
{
    (void)unused;
    struct world w;
    void *snapshot;
    size_t len;
    struct meta_command c = {.kind = META_CLUSTER_INIT,
                             .cluster_init = {.uuid = {7}, .default_replicas = 3}};

    world_open(&w);
    apply(&w, &c);
    assert_int_equal(meta_state_level(w.state), META_LEVEL_FIRST);
    assert_int_equal(meta_state_serialize(w.state, &snapshot, &len), 0);
    assert_string_equal(schema_in((struct slice){snapshot, len}), schema_of_release_0_1);
    free(snapshot);
    world_close(&w);
}

/* Asking for what only later levels keep of an image finds nothing. */
static void the_first_level_makes_and_deletes_all_it_knows(void **unused)
{
    (void)unused;
    struct world w;
    struct meta_command c = {.kind = META_CLUSTER_INIT,
                             .cluster_init = {.uuid = {7}, .default_replicas = 3}};
    struct meta_command make = {.kind = META_IMAGE_CREATE,
                                .image_create = {.name = "vm", .size = 1 << 20}};
    struct meta_command drop = {.kind = META_IMAGE_DELETE, .image_delete = {.name = "vm"}};

    world_open(&w);
    apply(&w, &c);
    assert_int_equal(add_node(&w, "a"), 1);
    assert_int_equal(add_osd(&w, 1, 1), 1);
    assert_int_equal(osd_up(&w, 1, 1, 1), 0);
    assert_int_equal(create_pool(&w, 1, 1, 1), 0);
    assert_int_equal(apply(&w, &make)->code, 0);
    assert_int_equal(apply(&w, &drop)->code, 0);

    struct meta_command others[] = {
        {.kind = META_VOLUME_CREATE, .volume_create = {.name = "v", .kind = MAP_VOLUME_FILES}},
        {.kind = META_VOLUME_OWN, .volume_own = {.volume = 1, .node = 1}},
        {.kind = META_IMAGE_FENCE, .image_fence = {.image = 2, .epoch = 1}},
        {.kind = META_EXPORT_SET, .export_set = {.volume = "v", .squash = MAP_SQUASH_ROOT}},
        {.kind = META_EXPORT_REMOVE, .export_remove = {.volume = "v"}},
        {.kind = META_VOLUME_DELETE, .volume_delete = {.name = "v"}},
        {.kind = META_S3_KEY_CREATE,
         .s3_key_create = {.user = "ann", .access_key = "abc", .secret = "12345678"}},
        {.kind = META_S3_KEY_DELETE, .s3_key_delete = {.access_key = "abc"}},
        {.kind = META_CLIENT_ADD, .client_add = {.node = 1}},
        {.kind = META_CLIENT_REMOVE, .client_remove = {.client = 1}},
        {.kind = META_OSD_FAILED, .osd_failed = {.osd = 1, .incarnation = 1}},
    };
    for (uint32_t i = 0; i < COUNT_OF(others); i++)
        assert_int_equal(apply(&w, &others[i])->code, 0);
    assert_int_equal(meta_state_level(w.state), META_LEVEL_FIRST);
    world_close(&w);
}

static uint64_t set(struct world *w, const char *name, const char *value, uint64_t time_ms,
                    uint64_t until_ms)
{
    struct meta_command c = {.kind = META_SETTING_SET,
                             .setting_set = {.name = name, .value = value, .until_ms = until_ms},
                             .time_ms = time_ms};

    assert_int_equal(apply(w, &c)->code, 0);
    return w->result.id;
}

/* One replica lives through the upgrade, the other one starts from a snapshot of before. */
static void a_state_rises_to_the_next_level_on_every_replica(void **unused)
{
    (void)unused;
    struct world a, b;
    struct map_image row;
    void *snapshot;
    size_t len;
    struct meta_command start = {.kind = META_CLUSTER_INIT,
                                 .cluster_init = {.uuid = {7}, .default_replicas = 3}};
    struct meta_command add = {.kind = META_CLIENT_ADD};

    world_open(&a);
    world_open(&b);
    apply(&a, &start);
    add_node(&a, "a");
    uint32_t osd = add_osd(&a, 1, 1);
    assert_int_equal(osd_up(&a, osd, 1, 1), 0);
    assert_int_equal(create_pool(&a, 1, 1, 1), 0);
    struct meta_command c = {.kind = META_IMAGE_CREATE,
                             .image_create = {.name = "vm", .size = 1 << 20}};
    assert_int_equal(apply(&a, &c)->id, 1);
    assert_int_equal(meta_state_serialize(a.state, &snapshot, &len), 0);
    assert_int_equal(meta_state_restore(b.state, (struct slice){snapshot, len}), 0);
    assert_int_equal(meta_state_hash(a.state), meta_state_hash(b.state));
    b.index = a.index;

    raise_level(&a, META_LEVEL_PENS);
    raise_level(&b, META_LEVEL_PENS);
    struct meta_command pen = {
        .kind = META_IMAGE_PEN,
        .image_pen = {.image = 1, .epoch = 1, .client = apply(&a, &add)->id}};
    assert_int_equal(apply(&b, &add)->id, pen.image_pen.client);
    assert_int_equal(apply(&a, &pen)->id, 2);
    assert_int_equal(apply(&b, &pen)->id, 2);
    assert_int_equal(set(&a, "config.x", "1", 1, 0), set(&b, "config.x", "1", 1, 0));
    assert_int_equal(meta_state_hash(a.state), meta_state_hash(b.state));
    assert_true(state_image_by_name(b.state, "vm", &row));
    assert_int_equal(row.size, 1 << 20);
    assert_int_equal(row.pen, pen.image_pen.client);
    free(snapshot);

    assert_int_equal(meta_state_serialize(a.state, &snapshot, &len), 0);
    assert_int_equal(meta_state_restore(b.state, (struct slice){snapshot, len}), 0);
    assert_int_equal(meta_state_hash(a.state), meta_state_hash(b.state));
    free(snapshot);
    world_close(&a);
    world_close(&b);
}

static void what_is_new_takes_nobodys_place(void **unused)
{
    (void)unused;
    struct world w;
    world_open(&w);
    init(&w, 3);
    struct meta_command c = {
        .kind = META_SETTING_SET,
        .setting_set = {.name = "user/ann", .value = "first", .until_ms = 500, .is_new = true},
        .time_ms = 100};
    uint64_t id = apply(&w, &c)->id;
    assert_int_not_equal(id, 0);
    c.setting_set.value = "second";
    assert_refused(&w, &c, -EEXIST);
    c.time_ms = 500; /* the first one has ended */
    c.setting_set.until_ms = 900;
    assert_int_equal(apply(&w, &c)->code, 0);
    c = (struct meta_command){.kind = META_SETTING_SET,
                              .setting_set = {.name = "user/ann", .value = ""}};
    assert_int_not_equal(apply(&w, &c)->id, 0);
    assert_int_equal(apply(&w, &c)->id, 0);
    world_close(&w);
}

static void a_setting_holds_until_it_is_unset_or_its_time_is_over(void **unused)
{
    (void)unused;
    struct world w;
    struct map_setting t;

    world_open(&w);
    init(&w, 3);
    set(&w, "config.recovery.rate", "10M", 100, 0);
    set(&w, "mute.OSD_DOWN", "1", 100, 200);
    assert_true(state_setting_by_name(w.state, "config.recovery.rate", &t));
    assert_string_equal(t.value, "10M");
    uint32_t id = t.id;
    assert_int_equal(set(&w, "config.recovery.rate", "20M", 150, 0), id);
    assert_true(state_setting_by_name(w.state, "mute.OSD_DOWN", &t));
    assert_int_equal(t.until_ms, 200);
    set(&w, "config.recovery.rate", "", 200, 0);
    assert_false(state_setting_by_name(w.state, "config.recovery.rate", &t));
    assert_false(state_setting_by_name(w.state, "mute.OSD_DOWN", &t));
    struct meta_command c = {.kind = META_SETTING_SET, .setting_set = {.name = "", .value = "x"}};
    assert_int_equal(apply(&w, &c)->code, -EINVAL);
    world_close(&w);
}

/* Each kind of setting has a limit of its own, what has ended does not count, and a join needs no room. */
static void many_rows_of_one_kind_keep_out_no_other(void **unused)
{
    (void)unused;
    struct world w;
    char name[META_NAME_MAX];
    struct meta_command c = {.kind = META_SETTING_SET,
                             .setting_set = {.name = name, .value = "x", .until_ms = 500}};

    world_open(&w);
    init(&w, 3);
    for (uint32_t i = 0; i < META_SETTINGS_MAX; i++) {
        snprintf(name, sizeof(name), "user/%u", i);
        assert_int_equal(apply(&w, &c)->code, 0);
    }
    strcpy(name, "user/one-more");
    assert_int_equal(apply(&w, &c)->code, -ENOSPC);
    set(&w, "config.recovery.rate", "10M", 100, 0);
    set(&w, "authority", "settled", 100, 0);
    for (uint32_t i = 0; i < META_TOKENS_MAX; i++) {
        snprintf(name, sizeof(name), "token/%u", i);
        assert_int_equal(apply(&w, &c)->code, 0);
    }
    strcpy(name, "token/one-more");
    assert_int_equal(apply(&w, &c)->code, -ENOSPC);
    struct meta_command join = {
        .kind = META_NODE_ADD,
        .node_add = {.name = "b", .join_id = {2}, .token_name = "t1", .token_kept_ms = 500}};
    assert_int_equal(apply(&w, &join)->code, 0);
    join.node_add.join_id[0] = 3;
    join.node_add.name = "c";
    assert_int_equal(apply(&w, &join)->code, -EACCES); /* the token has been used */
    strcpy(name, "user/later");
    c.time_ms = 500;
    c.setting_set.until_ms = 900;
    assert_int_equal(apply(&w, &c)->code, 0);
    world_close(&w);
}

static void what_lasts_is_noted_once_and_old_events_are_forgotten(void **unused)
{
    (void)unused;
    struct world w;
    struct map_event e;
    struct meta_command begin = {.kind = META_EVENT_ADD,
                                 .event_add = {.name = "OSD_DOWN/osd.1",
                                               .text = "osd.1 is down",
                                               .by = "",
                                               .is_ongoing = true},
                                 .time_ms = 100};
    struct meta_command end = {
        .kind = META_EVENT_END, .event_end = {.name = begin.event_add.name}, .time_ms = 300};
    struct meta_command other = {.kind = META_EVENT_ADD,
                                 .event_add = {.name = "image", .text = "deleted", .by = "root"},
                                 .time_ms = 400};

    world_open(&w);
    init(&w, 3);
    assert_int_equal(apply(&w, &end)->code, 0);
    assert_int_equal(w.result.id, 0);
    assert_int_equal(apply(&w, &begin)->id, 1);
    assert_int_equal(apply(&w, &begin)->id, 1);
    assert_int_equal(apply(&w, &end)->id, 1);
    struct map *m = map_now(&w);
    assert_int_equal(m->events_count, 1);
    assert_int_equal(m->events[0].begun_ms, 100);
    assert_int_equal(m->events[0].ended_ms, 300);
    map_free(m);
    assert_int_equal(apply(&w, &begin)->id, 2);
    assert_true(state_event_open(w.state, begin.event_add.name, &e));
    for (uint32_t i = 0; i < META_EVENTS_KEPT + 10; i++)
        assert_int_equal(apply(&w, &other)->id, 3 + i);
    m = map_now(&w);
    assert_int_equal(m->events_count, 1 + META_EVENTS_KEPT);
    assert_int_equal(m->events[0].id, 2); /* it still lasts */
    assert_int_equal(m->events[1].id, 13);
    map_free(m);
    other.event_add.name = META_EVENT_EVERYDAY; /* these have room of their own */
    for (uint32_t i = 0; i < META_EVENTS_KEPT + 10; i++)
        assert_int_equal(apply(&w, &other)->code, 0);
    m = map_now(&w);
    assert_int_equal(m->events_count, 1 + 2 * META_EVENTS_KEPT);
    assert_int_equal(m->events[1].id, 13);
    map_free(m);
    world_close(&w);
}

static void what_a_level_brings_is_refused_below_it(void **unused)
{
    (void)unused;
    struct world w;
    struct meta_command start = {.kind = META_CLUSTER_INIT,
                                 .cluster_init = {.uuid = {7}, .default_replicas = 3}};
    struct meta_command create = {
        .kind = META_IMAGE_CREATE,
        .image_create = {.name = "vm", .size = 1 << 20, .many_writers = true}};

    world_open(&w);
    apply(&w, &start);
    assert_int_equal(apply(&w, &create)->code, -ENOTSUP);
    raise_level(&w, META_LEVEL_PENS);
    assert_int_equal(apply(&w, &create)->code, -ENOENT); /* there is no pool */
    struct meta_command lower = {.kind = META_LEVEL_RAISE,
                                 .level_raise = {.level = META_LEVEL_FIRST}};
    assert_int_equal(apply(&w, &lower)->id, META_LEVEL_PENS);
    assert_int_equal(meta_state_level(w.state), META_LEVEL_PENS);
    world_close(&w);
}

/* A program of level 1, as a node has it that was not upgraded. */
static void an_earlier_program_stops_at_what_it_does_not_know(void **unused)
{
    (void)unused;
    struct world w, later;
    struct meta_state_env env = {on_applied, on_fatal, &w, META_LEVEL_FIRST};
    void *snapshot;
    size_t len;

    world_open(&later);
    init(&later, 3);
    assert_int_equal(meta_state_serialize(later.state, &snapshot, &len), 0);
    memset(&w, 0, sizeof(w));
    assert_int_equal(meta_state_open(&env, &w.state), 0);
    assert_int_equal(meta_state_restore(w.state, (struct slice){snapshot, len}), -ENOTSUP);
    struct meta_command raise = {.kind = META_LEVEL_RAISE,
                                 .level_raise = {.level = META_LEVEL_PENS}};
    uint8_t buf[512];
    struct pack p;
    pack_init(&p, buf, sizeof(buf));
    meta_entry_begin(&p);
    meta_command_encode(&p, &raise);
    meta_entry_end(&p, 1);
    apply_bytes(&w, p.base, p.len);
    assert_int_equal(w.fatals, 1);
    assert_int_equal(w.fatal_error, -ENOTSUP);
    free(snapshot);
    world_close(&w);
    world_close(&later);
}

static void what_was_asked_first_under_an_id_is_told_ever_after(void **unused)
{
    (void)unused;
    struct world w;
    struct meta_command note = {
        .kind = META_REQUEST_NOTE, .request_note = {.hash = UINT64_MAX}, .request_id = {1}};

    world_open(&w);
    init(&w, 3);
    assert_int_equal(apply(&w, &note)->id, UINT64_MAX);
    note.request_note.hash = 7;
    assert_int_equal(apply(&w, &note)->id, UINT64_MAX);
    note.request_id[0] = 2;
    assert_int_equal(apply(&w, &note)->id, 7);
    world_close(&w);
}

static void a_broken_snapshot_is_refused_and_the_state_stays(void **unused)
{
    (void)unused;
    struct world w;
    uint8_t *snapshot;
    size_t len;

    world_with_pg(&w);
    uint64_t hash = meta_state_hash(w.state);
    assert_int_equal(meta_state_serialize(w.state, (void **)&snapshot, &len), 0);
    assert_int_equal(meta_state_restore(w.state, (struct slice){snapshot, 100}), -EINVAL);
    assert_int_equal(meta_state_restore(w.state, (struct slice){snapshot, len / 2}), -EINVAL);
    memset(snapshot, 0x55, 4096);
    assert_int_equal(meta_state_restore(w.state, (struct slice){snapshot, len}), -EINVAL);
    assert_int_equal(meta_state_hash(w.state), hash);
    free(snapshot);

    sqlite3 *other;
    sqlite3_int64 size;
    assert_int_equal(sqlite3_open(":memory:", &other), SQLITE_OK);
    sqlite3_exec(other, "CREATE TABLE t(x)", NULL, NULL, NULL);
    uint8_t *foreign = sqlite3_serialize(other, "main", &size, 0);
    assert_int_equal(meta_state_restore(w.state, (struct slice){foreign, (size_t)size}), -EINVAL);
    sqlite3_free(foreign);
    sqlite3_close(other);
    world_close(&w);
}

static void replicas_that_differ_stop(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct meta_command c = {.kind = META_CLIENT_REMOVE, .client_remove = {.client = 99}};
    uint64_t index, hash;

    assert_false(meta_state_hash_last(w.state, &index, &hash));
    for (uint32_t i = 0; i < META_HASH_EVERY; i++)
        apply(&w, &c);
    assert_true(meta_state_hash_last(w.state, &index, &hash));
    struct meta_command same = {.kind = META_STATE_HASH,
                                .state_hash = {.index = index, .hash = hash}};
    assert_int_equal(apply(&w, &same)->code, 0);
    struct meta_command before_us = {.kind = META_STATE_HASH,
                                     .state_hash = {.index = 1, .hash = 5}};
    assert_int_equal(apply(&w, &before_us)->code, 0);
    assert_int_equal(w.fatals, 0);

    uint8_t buf[256];
    struct pack p;
    struct meta_command differs = {.kind = META_STATE_HASH,
                                   .state_hash = {.index = index, .hash = ~hash}};
    pack_init(&p, buf, sizeof(buf));
    meta_entry_begin(&p);
    meta_command_encode(&p, &differs);
    meta_entry_end(&p, 1);
    apply_bytes(&w, p.base, p.len);
    assert_int_equal(w.fatals, 1);
    assert_int_equal(w.fatal_error, -EUCLEAN);
    world_close(&w);
}

static void count_rows(void *arg, int columns, char **values, char **names)
{
    uint32_t *count = arg;
    (void)columns, (void)values, (void)names;
    ++*count;
}

static void people_may_read_the_state_and_nothing_else(void **unused)
{
    (void)unused;
    struct world w;
    uint32_t rows = 0;
    char message[128];
    world_with_pg(&w);
    uint64_t hash = meta_state_hash(w.state);

    assert_int_equal(meta_state_query(w.state, "SELECT * FROM osd WHERE up", count_rows, &rows,
                                      message, sizeof(message)),
                     0);
    assert_int_equal(rows, 4);
    static const char *const refused[] = {"DELETE FROM osd", "PRAGMA writable_schema=1", "BEGIN",
                                          "ATTACH 'x' AS y", "SELECT 1; DROP TABLE osd", "",
                                          "VACUUM INTO 'x'"};
    for (size_t i = 0; i < COUNT_OF(refused); i++)
        assert_int_equal(
            meta_state_query(w.state, refused[i], count_rows, &rows, message, sizeof(message)),
            -EINVAL);
    assert_int_equal(meta_state_query(w.state,
                                      "WITH RECURSIVE n(x) AS (SELECT 1 UNION ALL SELECT x + 1 "
                                      "FROM n) SELECT COUNT(*) FROM n",
                                      count_rows, &rows, message, sizeof(message)),
                     -EINVAL);
    assert_int_equal(meta_state_hash(w.state), hash);
    assert_int_equal(osd_up(&w, 4, 4, 2), 0);
    world_close(&w);
}

/* ---- Deltas ---- */

static void assert_maps_equal(const struct map *a, const struct map *b)
{
    assert_int_equal(a->revision, b->revision);
    assert_memory_equal(a->cluster, b->cluster, 16);
    assert_int_equal(a->client_last, b->client_last);
    assert_int_equal(a->image_last, b->image_last);
    assert_int_equal(a->osd_last, b->osd_last);
    assert_int_equal(a->node_last, b->node_last);
    assert_int_equal(a->nodes_count, b->nodes_count);
    assert_int_equal(a->osds_count, b->osds_count);
    assert_int_equal(a->pgs_count, b->pgs_count);
    assert_int_equal(a->images_count, b->images_count);
    assert_int_equal(a->clients_count, b->clients_count);
    assert_int_equal(a->volumes_count, b->volumes_count);
    assert_int_equal(a->exports_count, b->exports_count);
    assert_int_equal(a->s3_keys_count, b->s3_keys_count);
    assert_memory_equal(a->s3_keys, b->s3_keys, a->s3_keys_count * sizeof(*a->s3_keys));
    assert_int_equal(a->settings_count, b->settings_count);
    assert_memory_equal(a->settings, b->settings, a->settings_count * sizeof(*a->settings));
    assert_int_equal(a->events_count, b->events_count);
    assert_memory_equal(a->events, b->events, a->events_count * sizeof(*a->events));
    assert_memory_equal(a->volumes, b->volumes, a->volumes_count * sizeof(*a->volumes));
    assert_memory_equal(a->exports, b->exports, a->exports_count * sizeof(*a->exports));
    assert_memory_equal(a->nodes, b->nodes, a->nodes_count * sizeof(*a->nodes));
    assert_memory_equal(a->osds, b->osds, a->osds_count * sizeof(*a->osds));
    assert_memory_equal(a->pgs, b->pgs, a->pgs_count * sizeof(*a->pgs));
    assert_memory_equal(a->images, b->images, a->images_count * sizeof(*a->images));
    assert_memory_equal(a->clients, b->clients, a->clients_count * sizeof(*a->clients));
    assert_memory_equal(a->images_by_name, b->images_by_name,
                        a->images_count * sizeof(*a->images_by_name));
}

static struct map *map_follow(struct world *w, struct map *old)
{
    struct pack p;
    struct map *m;

    pack_init_growing(&p);
    assert_true(meta_state_rows_since(w->state, old->revision, &p));
    assert_int_equal(
        map_build(old, (struct slice){p.base, p.len}, meta_state_revision(w->state), &m), 0);
    pack_deinit(&p);
    map_free(old);
    return m;
}

static void a_map_followed_by_deltas_equals_one_made_from_all_rows(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct map *followed = map_now(&w);
    char name[16];

    for (uint32_t i = 0; i < 200; i++) {
        snprintf(name, sizeof(name), "i%u", i * 7 % 50);
        struct meta_command create = {.kind = META_IMAGE_CREATE,
                                      .image_create = {.name = name, .size = i + 1}};
        struct meta_command drop = {.kind = META_IMAGE_DELETE, .image_delete = {.name = name}};
        struct meta_command client = {.kind = META_CLIENT_ADD};
        struct meta_command gone = {.kind = META_CLIENT_REMOVE, .client_remove = {.client = i / 2}};
        struct meta_command volume = {.kind = META_VOLUME_CREATE,
                                      .volume_create = {.name = name, .kind = MAP_VOLUME_FILES}};
        struct meta_command share = export_to(name, 10, 104);
        add_osd(&w, 1, (uint8_t)(i + 5));
        struct meta_command key = s3_key(name, "ann");
        char mute[META_NAME_MAX];
        snprintf(mute, sizeof(mute), MUTE_SETTING_PREFIX "%s", name);
        struct meta_command setting = {
            .kind = META_SETTING_SET,
            .setting_set = {.name = mute, .value = i % 3 == 0 ? "" : "on"}};
        struct meta_command event = {
            .kind = META_EVENT_ADD,
            .event_add = {.name = name, .text = "it is down", .by = "", .is_ongoing = i % 2 == 0}};
        if (i % 3 == 0) {
            volume =
                (struct meta_command){.kind = META_VOLUME_DELETE, .volume_delete = {.name = name}};
            key = (struct meta_command){.kind = META_S3_KEY_DELETE,
                                        .s3_key_delete = {.access_key = name}};
            event = (struct meta_command){.kind = META_EVENT_END, .event_end = {.name = name}};
        }
        apply(&w, &key);
        apply(&w, &setting);
        apply(&w, &event);
        apply(&w, i % 3 == 0 ? &drop : &create);
        apply(&w, &volume);
        apply(&w, &share);
        apply(&w, i % 2 == 0 ? &client : &gone);
        osd_up(&w, 1 + i % 4, 1 + i % 4, i + 2);
        if (i % 5 == 0)
            continue;
        followed = map_follow(&w, followed);
        struct map *fresh = map_now(&w);
        assert_maps_equal(followed, fresh);
        map_free(fresh);
    }
    map_free(followed);
    world_close(&w);
}

static void large_tables_are_patched_and_a_map_that_is_held_does_not_change(void **unused)
{
    (void)unused;
    struct world w;
    world_with_pg(&w);
    struct map *followed = map_now(&w), *held = NULL, *as_it_was = NULL;
    char name[16];

    for (uint32_t i = 0; i < 600; i++) {
        snprintf(name, sizeof(name), "i%u", i * 7 % 400);
        const struct meta_command create = {.kind = META_IMAGE_CREATE,
                                            .image_create = {.name = name, .size = 1}};
        const struct meta_command drop = {.kind = META_IMAGE_DELETE,
                                          .image_delete = {.name = name}};
        apply(&w, i % 3 == 0 ? &drop : &create);
        snprintf(name, sizeof(name), "renamed%u", i);
        apply(&w, &(struct meta_command){.kind = META_IMAGE_CHANGE,
                                         .image_change = {.image = i / 4, .new_name = name}});
        if (i < 400 || i % 5 == 0)
            continue;
        followed = map_follow(&w, followed);
        struct map *fresh = map_now(&w);
        assert_maps_equal(followed, fresh);
        if (held != NULL)
            assert_maps_equal(held, as_it_was);
        if (i % 8 != 0) {
            map_free(fresh);
            continue;
        }
        map_free(held);
        map_free(as_it_was);
        as_it_was = fresh;
        assert_int_equal(map_build(followed, (struct slice){NULL, 0}, followed->revision, &held),
                         0);
    }
    assert_true(followed->images_count > 200);
    map_free(held);
    map_free(as_it_was);
    map_free(followed);
    world_close(&w);
}

static void a_map_may_be_made_of_no_rows(void **unused)
{
    (void)unused;
    struct map *m, *next;

    assert_int_equal(map_build(NULL, (struct slice){NULL, 0}, 1, &m), 0);
    assert_int_equal(map_build(m, (struct slice){NULL, 0}, 2, &next), 0);
    assert_int_equal(next->revision, 2);
    assert_int_equal(next->nodes_count, 0);
    assert_null(map_image_by_name(next, "x"));
    map_free(m);
    map_free(next);
}

static void a_delta_older_than_the_change_log_is_refused(void **unused)
{
    (void)unused;
    struct world w;
    struct pack p;
    world_with_pg(&w);
    uint64_t start = meta_state_revision(w.state);

    struct meta_command c = {.kind = META_CLIENT_ADD}; /* two rows each */
    for (uint32_t i = 0; i < META_CHANGES_KEPT / 2 + 10; i++) {
        struct meta_command gone = {.kind = META_CLIENT_REMOVE, .client_remove = {.client = i}};
        apply(&w, &c);
        apply(&w, &gone);
    }
    pack_init_growing(&p);
    assert_false(meta_state_rows_since(w.state, start, &p));
    assert_true(meta_state_rows_since(w.state, meta_state_revision(w.state) - 20000, &p));
    assert_false(meta_state_rows_since(w.state, meta_state_revision(w.state) + 1, &p));
    pack_deinit(&p);
    world_close(&w);
}

/* Whoever is restored can say what was touched before the snapshot, in the same bytes. */
static void a_snapshot_takes_the_change_log_along(void **unused)
{
    (void)unused;
    struct world a, b;
    struct pack before, after;
    struct meta_command add = {.kind = META_CLIENT_ADD};
    void *snapshot;
    size_t len;
    world_with_pg(&a);
    world_with_pg(&b);
    uint64_t start = meta_state_revision(a.state);

    apply(&a, &add);
    assert_int_equal(osd_up(&a, 4, 4, 1), 0);
    assert_int_equal(meta_state_serialize(a.state, &snapshot, &len), 0);
    assert_int_equal(meta_state_restore(b.state, (struct slice){snapshot, len}), 0);
    pack_init_growing(&before);
    pack_init_growing(&after);
    assert_true(meta_state_rows_since(a.state, start, &before));
    assert_true(meta_state_rows_since(b.state, start, &after));
    assert_true(before.len > 1);
    assert_int_equal(after.len, before.len);
    assert_memory_equal(after.base, before.base, before.len);
    pack_deinit(&before);
    pack_deinit(&after);
    free(snapshot);
    world_close(&a);
    world_close(&b);
}

static int count_steps(void *arg)
{
    uint32_t *steps = arg;
    ++*steps;
    return 0;
}

/* In steps of SQLite's machine: a full change log must not make each entry read all of it. */
static void an_entry_costs_the_same_when_the_change_log_is_full(void **unused)
{
    (void)unused;
    struct world w;
    uint32_t empty = 0, full = 0;
    world_with_pg(&w);
    struct meta_osd_state down = {4, 1, false};
    struct meta_command c = {.kind = META_OSD_DOWN, .osd_down = {.osds_count = 1, .osds = &down}};

    sqlite3_progress_handler(w.state->db, 10, count_steps, &empty);
    assert_int_equal(apply(&w, &c)->id, 1);
    sqlite3_progress_handler(w.state->db, 0, NULL, NULL);
    for (uint32_t i = 0; i <= META_CHANGES_KEPT; i++) {
        struct meta_command add = {.kind = META_CLIENT_ADD};
        struct meta_command remove = {.kind = META_CLIENT_REMOVE, .client_remove = {.client = i}};
        apply(&w, i % 2 == 0 ? &add : &remove);
    }
    assert_int_equal(osd_up(&w, 4, 4, 1), 0);
    sqlite3_progress_handler(w.state->db, 10, count_steps, &full);
    assert_int_equal(apply(&w, &c)->id, 1);
    sqlite3_progress_handler(w.state->db, 0, NULL, NULL);
    assert_true(full < empty + 100);
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_map_finds_what_is_there),
        cmocka_unit_test(nothing_is_accepted_before_the_cluster_is_initialised),
        cmocka_unit_test(a_cluster_is_initialised_once),
        cmocka_unit_test(a_node_that_joins_twice_gets_the_same_id),
        cmocka_unit_test(a_name_that_never_started_may_be_taken_over),
        cmocka_unit_test(a_join_that_changes_its_name_is_the_same_join),
        cmocka_unit_test(the_first_node_is_never_taken_over),
        cmocka_unit_test(a_request_is_executed_once),
        cmocka_unit_test(a_refused_request_is_refused_again_with_the_same_words),
        cmocka_unit_test(only_the_last_results_are_kept),
        cmocka_unit_test(a_copy_of_a_node_does_not_take_its_place),
        cmocka_unit_test(clients_of_an_older_life_of_a_node_are_fenced),
        cmocka_unit_test(a_client_that_asks_twice_gets_one_id),
        cmocka_unit_test(the_oldest_tool_makes_room_for_a_new_client_and_no_node_does),
        cmocka_unit_test(an_incarnation_is_registered_once),
        cmocka_unit_test(a_life_taken_for_down_may_go_on_and_one_known_dead_may_not),
        cmocka_unit_test(the_same_store_is_added_once),
        cmocka_unit_test(a_new_life_of_a_primary_ends_its_reign),
        cmocka_unit_test(a_new_life_of_a_secondary_changes_no_epoch),
        cmocka_unit_test(a_primary_that_goes_down_is_replaced_from_S),
        cmocka_unit_test(a_pg_without_a_primary_gets_the_first_member_that_comes_up),
        cmocka_unit_test(a_restarted_node_takes_its_osds_down_as_dead),
        cmocka_unit_test(an_osd_that_was_silent_when_its_node_restarted_is_dead_too),
        cmocka_unit_test(a_failed_osd_stays_out),
        cmocka_unit_test(activation_is_for_the_primary_of_this_epoch_in_this_life),
        cmocka_unit_test(activation_takes_only_members_of_S_and_named_joiners),
        cmocka_unit_test(activation_needs_min_size_and_the_primary_itself),
        cmocka_unit_test(who_leaves_is_stale_from_W_and_at_least_the_last_activation),
        cmocka_unit_test(shrinking_is_bounded_by_min_size_and_by_S),
        cmocka_unit_test(shrinking_to_the_same_set_kills_a_late_grow),
        cmocka_unit_test(growing_takes_only_who_is_up_in_the_life_that_was_brought_up_to_date),
        cmocka_unit_test(rotation_is_for_a_primary_that_cannot_go_on),
        cmocka_unit_test(rotation_asks_every_member_in_turn),
        cmocka_unit_test(rotation_with_nobody_else_keeps_the_primary),
        cmocka_unit_test(a_switch_hands_over_to_a_member_that_is_up),
        cmocka_unit_test(who_leaves_having_dropped_what_counts_gets_no_row),
        cmocka_unit_test(a_row_that_promises_what_was_dropped_goes),
        cmocka_unit_test(a_disk_that_has_discarded_its_log_is_compared_in_full),
        cmocka_unit_test(what_counts_on_a_life_before_a_doubt_comes_too_late),
        cmocka_unit_test(only_written_off_members_are_left_behind_below_min_size),
        cmocka_unit_test(who_is_expelled_has_no_row),
        cmocka_unit_test(a_forgotten_row_is_gone_and_the_epoch_stays),
        cmocka_unit_test(a_target_is_a_wish_that_changes_no_epoch),
        cmocka_unit_test(a_pool_needs_as_many_hosts_as_replicas),
        cmocka_unit_test(the_default_pool_is_there_with_the_last_osd_that_it_needs),
        cmocka_unit_test(images_have_names_of_their_own),
        cmocka_unit_test(an_image_is_fenced_by_whoever_knows_its_epoch),
        cmocka_unit_test(the_pen_ends_an_epoch_for_a_client),
        cmocka_unit_test(a_late_deletion_spares_a_new_image_of_that_name),
        cmocka_unit_test(an_image_may_have_many_writers),
        cmocka_unit_test(images_may_come_and_go_for_ever),
        cmocka_unit_test(the_first_level_has_the_tables_of_release_0_1),
        cmocka_unit_test(the_first_level_makes_and_deletes_all_it_knows),
        cmocka_unit_test(a_state_rises_to_the_next_level_on_every_replica),
        cmocka_unit_test(a_setting_holds_until_it_is_unset_or_its_time_is_over),
        cmocka_unit_test(many_rows_of_one_kind_keep_out_no_other),
        cmocka_unit_test(what_lasts_is_noted_once_and_old_events_are_forgotten),
        cmocka_unit_test(what_a_level_brings_is_refused_below_it),
        cmocka_unit_test(an_earlier_program_stops_at_what_it_does_not_know),
        cmocka_unit_test(a_volume_has_an_image_that_nobody_sees),
        cmocka_unit_test(what_is_deleted_of_a_volume_is_all_of_it),
        cmocka_unit_test(a_volume_changes_hands_for_who_knows_its_owner),
        cmocka_unit_test(the_narrowest_network_counts),
        cmocka_unit_test(the_first_key_makes_the_volume_of_buckets),
        cmocka_unit_test(a_key_needs_room_for_its_buckets),
        cmocka_unit_test(what_is_new_takes_nobodys_place),
        cmocka_unit_test(a_sealed_secret_takes_the_place_of_a_plain_one),
        cmocka_unit_test(secrets_are_sealed_only_when_every_node_knows_how),
        cmocka_unit_test(block_devices_keep_their_places_and_files_are_spread),
        cmocka_unit_test(one_entry_carries_many_commands),
        cmocka_unit_test(an_entry_from_the_future_stops_the_node),
        cmocka_unit_test(a_state_survives_a_snapshot_and_goes_on_alike),
        cmocka_unit_test(what_was_asked_first_under_an_id_is_told_ever_after),
        cmocka_unit_test(a_broken_snapshot_is_refused_and_the_state_stays),
        cmocka_unit_test(replicas_that_differ_stop),
        cmocka_unit_test(people_may_read_the_state_and_nothing_else),
        cmocka_unit_test(a_map_followed_by_deltas_equals_one_made_from_all_rows),
        cmocka_unit_test(large_tables_are_patched_and_a_map_that_is_held_does_not_change),
        cmocka_unit_test(a_map_may_be_made_of_no_rows),
        cmocka_unit_test(a_delta_older_than_the_change_log_is_refused),
        cmocka_unit_test(a_snapshot_takes_the_change_log_along),
        cmocka_unit_test(an_entry_costs_the_same_when_the_change_log_is_full),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
