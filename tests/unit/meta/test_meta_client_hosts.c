/* What a client host may submit, and what it sees of the map. */

#include "tests/unit/meta/meta_images_world.h"

#include "io/sim/sim.h"
#include "meta/calls.h"
#include "meta/host_gate.h"
#include "meta/loss.h"
#include "meta/map/view.h"
#include "meta/map/watch.h"
#include "meta/reports.h"
#include "net/trust.h"

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

#define AS(id, ...)           apply(&w, &(struct meta_command){.origin.host = (id), .kind = __VA_ARGS__})
#define OK(id, ...)           assert_int_equal(AS(id, __VA_ARGS__), 0)
#define EXPECT(code, id, ...) assert_int_equal(AS(id, __VA_ARGS__), code)

enum { NODE = 1 };

static struct world w;
static uint32_t host, other, reader; /* all have the prefix vms/ */
static uint64_t mine, foreign;       /* images */

static struct sim *sim;
static struct sim_host *machine;
static struct loop *loop;
static struct watch watch;
static struct map *full, *seen; /* the node's map, and the host's */
static struct pack answer;

static uint32_t join(const char *name, uint8_t key, bool read_only)
{
    OK(0, META_HOST_JOIN,
       .host_join = {.name = name,
                     .key = {key},
                     .issuer = {1},
                     .join_id = {key},
                     .is_client = true,
                     .read_only = read_only,
                     .prefix = "vms/"});
    return (uint32_t)w.result.id;
}

static uint64_t client_of(uint32_t id)
{
    static uint32_t count;
    struct meta_command add = {.kind = META_CLIENT_ADD, .origin.host = id};

    put_u32(add.client_add.join_id, ++count);
    assert_int_equal(apply(&w, &add), 0);
    return w.result.id;
}

static int setup(void **state)
{
    (void)state;
    world_open(&w);
    OK(0, META_HOST_REGISTER, .host_register = {.node = NODE, .key = {1}, .is_new_cluster = true});
    host = join("host", 2, false);
    other = join("foreign-host", 3, false);
    reader = join("reader", 4, true);
    assert_int_equal(image_create(&w, "vms/a"), 0);
    mine = w.result.id;
    assert_int_equal(image_create(&w, "foreign"), 0);
    foreign = w.result.id;

    sim = sim_create(&(struct sim_config){.seed = 1});
    machine = sim_host_create(sim, 1);
    loop = sim_loop_create(machine);
    watch_init(&watch, loop);
    pack_init_growing(&answer);
    full = seen = NULL;
    return 0;
}

static void replace(struct map **map, struct map *next)
{
    if (*map != NULL)
        map_free(*map);
    *map = next;
}

static int teardown(void **state)
{
    (void)state;
    sim_host_crash(machine, false);
    watch_deinit(&watch);
    loop_destroy(loop);
    sim_destroy(sim);
    pack_deinit(&answer);
    replace(&full, NULL);
    replace(&seen, NULL);
    world_close(&w);
    return 0;
}

/* ---- The watch, without a net: these replace meta/replies.c ---- */

void replies_init(struct replies *r)
{
    (void)r;
}

void replies_deinit(struct replies *r)
{
    (void)r;
}

void replies_send(struct replies *r, struct rpc_request *req, int status, struct slice body)
{
    (void)r, (void)req;
    assert_int_equal(status, 0);
    pack_raw(&answer, body.base, body.len);
}

static void publish(void)
{
    struct pack rows;
    struct map *next;

    pack_init_growing(&rows);
    if (full == NULL)
        meta_state_rows_all(w.state, &rows);
    else
        meta_state_rows_since(w.state, full->revision, &rows);
    const struct slice bytes = {rows.base, rows.len};
    assert_int_equal(map_build(full, bytes, meta_state_revision(w.state), &next), 0);
    watch_publish(&watch, next, bytes, full == NULL);
    replace(&full, next);
    pack_deinit(&rows);
}

/* Brings `seen` up to date. Whatever must stay hidden has "foreign" in its text. False: a reset. */
static bool ask(void)
{
    uint8_t body[32];
    struct pack p;
    struct unpack u;
    struct map *next = NULL;

    pack_init(&p, body, sizeof(body));
    pack_array(&p, 4);
    pack_u64(&p, seen != NULL ? seen->revision : 0);
    pack_bool(&p, seen == NULL);
    pack_u64(&p, 0);
    pack_u64(&p, 0);
    struct rpc_request req = {.from = net_endpoint_make(NET_CLIENT, 1),
                              .from_host = host,
                              .version = META_LEVEL_LAST,
                              .body = {p.base, p.len}};
    answer.len = 0;
    watch_handle(&watch, &req);
    sim_run_until(sim, sim_now(sim) + 2 * NS_PER_S);
    assert_null(memmem(answer.base, answer.len, "foreign", strlen("foreign")));

    unpack_init(&u, (struct slice){answer.base, answer.len});
    unpack_array_exact(&u, 6);
    unpack_u32(&u);
    const uint64_t revision = unpack_u64(&u, UINT64_MAX);
    const bool is_reset = unpack_bool(&u);
    assert_false(unpack_bool(&u));
    unpack_u32(&u);
    unpack_u64(&u, UINT64_MAX);
    assert_false(u.failed);
    if (!is_reset)
        assert_int_equal(map_build(seen, (struct slice){u.at, unpack_left(&u)}, revision, &next),
                         0);
    replace(&seen, next);
    return !is_reset;
}

/* The host sees so many images, each with all that furnish() gives it. */
static void expect_images(uint32_t count)
{
    publish();
    if (!ask())
        assert_true(ask());
    check(seen != NULL);
    assert_int_equal(seen->images_count, count);
    assert_int_equal(seen->snapshots_count, count);
    assert_int_equal(seen->notes_count, count);
    assert_int_equal(seen->attachments_count, count);
    assert_int_equal(seen->sessions_count, count);
    assert_int_equal(seen->rules_count, count);
    assert_int_equal(seen->pgs_count, full->pgs_count);
}

static void furnish(const char *name, const char *text)
{
    const struct meta_property description = {.key = "description", .text = text};
    const uint64_t id = image(&w, name).id, client = client_of(NODE);
    char rule[META_NAME_MAX];

    take(&w, text, name);
    snprintf(rule, sizeof(rule), "allow/%llu/key_%s", (unsigned long long)id, text);
    OK(0, META_SETTING_SET, .setting_set = {.name = rule, .value = "rw"});
    OK(0, META_IMAGE_UPDATE, .image_update = {name, 0, 0, &description, 1});
    OK(0, META_IMAGE_ATTACH, .image_attach = {.name = name, .host_node = NODE});
    OK(0, META_SESSION_SET, .session_set = {.client = client, .serial = 1, .image = id});
}

static void the_watch_sends_no_secret_and_no_foreign_name(void **state)
{
    (void)state;
    furnish("vms/a", "own");
    expect_images(1);
    furnish("foreign", "foreign");
    OK(0, META_S3_KEY_CREATE,
       .s3_key_create = {.access_key = "foreignforeignforeign",
                         .secret = "foreignforeignforeign",
                         .user = "foreign"});
    OK(0, META_SETTING_SET, .setting_set = {.name = "user/foreign", .value = "admin foreign"});
    OK(0, META_EVENT_ADD, .event_add = {.name = "foreign", .text = "foreign"});
    OK(0, META_VOLUME_CREATE,
       .volume_create = {.name = "vms/foreign", .kind = MAP_VOLUME_FILES, .pool = 1});
    assert_int_equal(image_create(&w, "foreign2"), 0);
    OK(0, META_IMAGE_TRASH, .image_trash = {.name = "foreign2"});
    expect_images(1);
    replace(&seen, NULL); /* and from scratch */
    expect_images(1);
    assert_int_equal(seen->hosts_count, 2); /* the node, and itself */
}

static void the_view_has_no_secret_of_an_nvme_host(void **state)
{
    (void)state;
    OK(0, META_NVME_ATTACH,
       .nvme_attach = {.name = "vms/a",
                       .nqn = "nqn.2014-08.org.example:a",
                       .networks = "::/0",
                       .host_secret = "$host",
                       .controller_secret = "$controller"});
    publish();
    assert_true(ask());
    check(seen != NULL);
    assert_int_equal(seen->attachments_count, 1);
    for (uint32_t k = 0; k < MAP_SECRETS; k++) {
        assert_string_not_equal(full->attachments[0].secrets[k], "");
        assert_string_equal(seen->attachments[0].secrets[k], "");
    }
}

static void rows_enter_and_leave_the_view_with_their_image(void **state)
{
    (void)state;
    furnish("vms/a", "own");
    expect_images(1);
    OK(0, META_IMAGE_CHANGE, .image_change = {.image = mine, .new_name = "foreign-now"});
    expect_images(0);
    OK(0, META_IMAGE_CHANGE, .image_change = {.image = mine, .new_name = "vms/b"});
    expect_images(1);
    OK(0, META_HOST_SET, .host_set = {host, .sets_pool = true, .pool = "p"});
    expect_images(0);
    OK(0, META_HOST_SET,
       .host_set = {host, .sets_pool = true, .pool = "default", .sets_read_only = true,
                    .read_only = true});
    expect_images(1);
    assert_true(map_image(seen, mine)->read_only);
}

/* An import or a copy compares this count before it reports success. */
static void a_host_learns_that_a_pool_has_lost_data(void **state)
{
    const uint32_t pool = image(&w, "vms/a").pool;
    char acceptance[META_NAME_MAX];

    (void)state;
    furnish("vms/a", "own");
    expect_images(1);
    assert_int_equal(pool_loss_count(seen, pool), 0);
    snprintf(acceptance, sizeof(acceptance), INDEX_ACCEPTED_SETTING_PREFIX "%u", pool);
    OK(0, META_SETTING_SET, .setting_set = {.name = acceptance, .value = "1"});
    publish();
    assert_true(ask());
    assert_int_equal(pool_loss_count(full, pool), 1);
    assert_int_equal(pool_loss_count(seen, pool), 1);
}

/* ---- Closed by default ---- */

static void every_command_and_table_is_classified(void **state)
{
    (void)state;
    for (enum meta_kind kind = META_CLUSTER_INIT; kind <= META_KIND_LAST; kind++) {
        if (host_rule_of(kind) == HOST_RULE_UNCLASSIFIED)
            fail_msg("add %s to the table in apply_scope.c", meta_kind_name(kind));
    }
    for (enum meta_table table = META_TABLE_CLUSTER; table <= META_TABLE_LAST; table++) {
        if (view_rule_of(table) == VIEW_UNCLASSIFIED)
            fail_msg("add table %d to the rules in view.c", table);
    }
}

static void it_connects_as_a_client_to_two_kinds_of_endpoint_and_without_rdma(void **state)
{
    static struct shake s;

    (void)state;
    s.host = s.hello.node = host;
    for (uint32_t pair = 0; pair <= UINT16_MAX; pair++) {
        const enum net_kind from = pair >> 8, to = pair & 0xff;
        s.hello.from = net_endpoint_make(from, 1);
        s.hello.target = net_endpoint_make(to, 1);
        s.hello.features = 0;
        assert_int_equal(trust_judge_client(&s) == HELLO_OK,
                         from == NET_CLIENT && (to == NET_CONTROL || to == NET_OSD));
        s.hello.features = HELLO_RDMA;
        assert_int_not_equal(trust_judge_client(&s), HELLO_OK);
        s.hello.features = HELLO_PLAIN;
        assert_int_not_equal(trust_judge_client(&s), HELLO_OK);
    }
}

static void of_all_message_kinds_four_are_open(void **state)
{
    (void)state;
    publish();
    for (uint32_t kind = 0; kind <= UINT16_MAX; kind++) {
        const bool is_open = kind == META_RPC_SUBMIT || kind == META_RPC_WATCH ||
                             kind == META_RPC_REPORT || kind == META_RPC_LOGIN;
        struct rpc_request req = {.from_host = host, .kind = (uint16_t)kind};
        assert_int_equal(host_gate_judge_request(full, &req), is_open ? 0 : -EACCES);
        req.from_host = reader + 100;
        assert_int_not_equal(host_gate_judge_request(full, &req), 0);
    }
}

static void commands_for_nodes_are_refused_on_arrival_and_at_apply(void **state)
{
    struct rpc_request req = {.from_host = host};

    (void)state;
    publish();
    for (enum meta_kind kind = META_CLUSTER_INIT; kind <= META_KIND_LAST; kind++) {
        struct meta_command c = {.kind = kind, .origin.host = host};
        struct meta_result r = {0};
        if (host_rule_of(kind) == HOST_RULE_IN_SCOPE)
            continue;
        assert_false(host_gate_admit_command(full, &req, 1, &c, &r));
        assert_int_equal(apply(&w, &c), -EACCES);
    }
}

static void the_node_stamps_the_time_and_the_request_id(void **state)
{
    struct rpc_request req = {.from_host = host};
    struct meta_command c = {
        .kind = META_CLIENT_RENEW, .time_ms = UINT64_MAX, .client_renew = {client_of(host)}};
    const uint64_t theirs = client_of(other);
    struct meta_result r = {0};

    (void)state;
    publish();
    assert_true(host_gate_admit_command(full, &req, 77, &c, &r));
    assert_int_equal(c.time_ms, 77);
    assert_int_equal(get_u32(c.request_id), host);
    c.client_renew.client = theirs;
    assert_false(host_gate_admit_command(full, &req, 77, &c, &r));
}

/* ---- Scope, at apply ---- */

/* Every command that changes an image. */
static void expect_changes(uint32_t by, const char *name, int code)
{
    const uint64_t id = image(&w, name).id, client = client_of(by);
    const uint32_t snapshot = take(&w, "s", name);

    EXPECT(code, by, META_IMAGE_FENCE,
           .image_fence = {.image = id, .epoch = image(&w, name).epoch});
    EXPECT(code, by, META_IMAGE_PEN,
           .image_pen = {.image = id, .epoch = image(&w, name).epoch, .client = client});
    EXPECT(code, by, META_IMAGE_LOCK,
           .image_lock = {.image = id, .client = client, .holder = "host"});
    EXPECT(code, by, META_IMAGE_ATTACH,
           .image_attach = {.name = name, .host_node = by, .read_only = true});
    EXPECT(code, by, META_SESSION_SET,
           .session_set = {client, 1, id, .node = by, .host_node = by, .mode = SESSION_WRITING});
    EXPECT(code, by, META_SNAPSHOT_DELETE, .snapshot_delete = {.snapshot = snapshot});
    EXPECT(code, by, META_SNAPSHOT_BEGIN, .snapshot_begin = {.name = "t", .images = name});
    if (code != 0)
        assert_int_equal(begin(&w, "t", name), 0);
    EXPECT(code, by, META_SNAPSHOT_END, .snapshot_end = {.name = "t", .attempt = w.result.id});
}

static void a_host_changes_only_images_in_its_scope(void **state)
{
    (void)state;
    EXPECT(-ENOENT, host, META_SNAPSHOT_BEGIN,
           .snapshot_begin = {.name = "t", .images = "vms/a\nforeign"});
    EXPECT(-ENOENT, host, META_IMAGE_NOTICE, .image_notice = {foreign});
    expect_changes(host, "vms/a", 0);
    expect_changes(host, "foreign", -ENOENT);
    assert_null(strstr(w.result.message, "foreign"));

    OK(0, META_IMAGE_CHANGE, .image_change = {.image = mine, .new_name = "moved"});
    EXPECT(-ENOENT, host, META_IMAGE_FENCE,
           .image_fence = {.image = mine, .epoch = image(&w, "moved").epoch});
    assert_int_equal(image_create(&w, "vms/b"), 0);
    OK(0, META_HOST_SET, .host_set = {host, .sets_pool = true, .pool = "p"});
    expect_changes(host, "vms/b", -ENOENT);
}

static void a_read_only_host_disturbs_no_writer(void **state)
{
    (void)state;
    expect_changes(reader, "vms/a", -EACCES);
    OK(host, META_IMAGE_ATTACH, .image_attach = {.name = "vms/a", .host_node = host});
    EXPECT(
        -EACCES, reader, META_IMAGE_ATTACH,
        .image_attach = {
            .name = "vms/a", .host_node = reader, .read_only = true, .others = META_OTHERS_DETACH});
    EXPECT(-EACCES, reader, META_IMAGE_DETACH,
           .image_detach = {.name = "vms/a", .host_node = reader, .others = META_OTHERS_DETACH});
    OK(reader, META_IMAGE_ATTACH,
       .image_attach = {.name = "vms/a", .host_node = reader, .read_only = true});
    OK(reader, META_IMAGE_DETACH, .image_detach = {.name = "vms/a", .host_node = reader});
    assert_int_equal(state_attachments_of(w.state, mine, NULL),
                     1); /* though their addresses are equal */
}

static void a_host_cannot_act_as_another(void **state)
{
    const uint64_t own = client_of(host), theirs = client_of(other);

    (void)state;
    EXPECT(-EACCES, host, META_CLIENT_ADD, .client_add = {.node = NODE});
    OK(other, META_CLIENT_ADD, .client_add = {.join_id = {[15] = 1}});
    EXPECT(-EACCES, host, META_CLIENT_ADD, .client_add = {.join_id = {[15] = 1}});
    EXPECT(-EACCES, host, META_CLIENT_REMOVE, .client_remove = {.client = theirs});
    EXPECT(-EACCES, host, META_IMAGE_PEN,
           .image_pen = {.image = mine, .epoch = 1, .client = theirs});
    EXPECT(-EACCES, host, META_IMAGE_LOCK,
           .image_lock = {.image = mine, .client = own, .holder = "reader"});
    EXPECT(-EACCES, host, META_IMAGE_UNLOCK, .image_unlock = {.image = mine});
    EXPECT(-EACCES, host, META_IMAGE_ATTACH, .image_attach = {.name = "vms/a", .host_node = other});
    OK(other, META_IMAGE_ATTACH, .image_attach = {.name = "vms/a", .host_node = other});
    EXPECT(-EACCES, host, META_IMAGE_PEN,
           .image_pen = {
               .image = mine, .epoch = 2, .client = own, .attachment = (uint32_t)w.result.id});
    EXPECT(-EACCES, host, META_IMAGE_DETACH, .image_detach = {.name = "vms/a", .host_node = other});
    EXPECT(-EACCES, host, META_SESSION_SET,
           .session_set = {own, 1, mine, .node = other, .host_node = other});
    OK(other, META_SESSION_SET,
       .session_set = {theirs, 1, mine, .node = other, .host_node = other});
    EXPECT(-EACCES, host, META_SESSION_END, .session_end = {theirs, 1, mine, 0});
}

static void a_notice_becomes_a_setting_that_names_its_host(void **state)
{
    char name[META_NAME_MAX];
    struct map_setting t;

    (void)state;
    snprintf(name, sizeof(name), META_SPACE_SETTING "%llu", (unsigned long long)mine);
    OK(host, META_IMAGE_NOTICE, .image_notice = {mine, META_NOTICE_WAITING});
    assert_true(state_setting_by_name(w.state, name, &t));
    assert_string_equal(t.value, "on host");
    OK(host, META_IMAGE_NOTICE, .image_notice = {mine, META_NOTICE_RESUMED});
    assert_false(state_setting_by_name(w.state, name, &t));
}

static void the_clients_of_a_host_are_limited_and_end_with_it(void **state)
{
    const uint64_t theirs = client_of(other), busy = client_of(host);
    struct state_client row;

    (void)state;
    OK(host, META_SESSION_SET, .session_set = {busy, 1, mine, .node = host, .host_node = host});
    for (int n = 0; n < META_HOST_CLIENTS_MAX + 5; n++)
        client_of(host);
    assert_int_equal(state_count(w.state, META_TABLE_CLIENT), META_HOST_CLIENTS_MAX + 1);
    assert_true(state_client_get(w.state, busy, &row));
    OK(0, META_HOST_REMOVE, .host_remove = {host});
    assert_int_equal(state_count(w.state, META_TABLE_CLIENT), 1);
    assert_true(state_client_get(w.state, theirs, &row));
    EXPECT(-EACCES, host, META_CLIENT_ADD, .client_add = {.join_id = {9, 9, 9, 9}});
}

static void a_removed_node_submits_nothing_through_a_node_that_lags(void **state)
{
    (void)state;
    OK(0, META_HOST_JOIN, .host_join = {.name = "n2", .key = {7}, .issuer = {1}, .join_id = {6}});
    const uint32_t node = (uint32_t)w.result.id;
    OK(node, META_SETTING_SET, .setting_set = {.name = "user/early", .value = "admin"});
    OK(0, META_NODE_REMOVE, .node_remove = {.node = node});
    EXPECT(-EACCES, node, META_SETTING_SET, .setting_set = {.name = "user/late", .value = "admin"});
    EXPECT(-EACCES, node, META_CLIENT_ADD, .client_add = {.join_id = {8, 8, 8, 8}});
    EXPECT(-EACCES, node, META_HOST_JOIN,
           .host_join = {.name = "n3", .key = {8}, .issuer = {1}, .join_id = {8}});
}

static void a_client_host_sees_no_disk_record(void **state)
{
    static struct meta_row row = {.table = META_TABLE_OSD, .key = 1, .present = true};
    static const struct map_disk none;
    static const struct view view;
    static const struct map map;

    (void)state;
    row.osd =
        (struct map_osd){.id = 1, .up = true, .disk = {"/dev/sdb", "model", "serial", "rack1"}};
    view_filter(&view, &map, &row);
    assert_true(row.present && row.osd.up);
    assert_memory_equal(&row.osd.disk, &none, sizeof(none));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_client_host_sees_no_disk_record),
        TEST(the_watch_sends_no_secret_and_no_foreign_name),
        TEST(the_view_has_no_secret_of_an_nvme_host),
        TEST(rows_enter_and_leave_the_view_with_their_image),
        TEST(a_host_learns_that_a_pool_has_lost_data),
        TEST(every_command_and_table_is_classified),
        TEST(it_connects_as_a_client_to_two_kinds_of_endpoint_and_without_rdma),
        TEST(of_all_message_kinds_four_are_open),
        TEST(commands_for_nodes_are_refused_on_arrival_and_at_apply),
        TEST(the_node_stamps_the_time_and_the_request_id),
        TEST(a_host_changes_only_images_in_its_scope),
        TEST(a_read_only_host_disturbs_no_writer),
        TEST(a_host_cannot_act_as_another),
        TEST(a_notice_becomes_a_setting_that_names_its_host),
        TEST(the_clients_of_a_host_are_limited_and_end_with_it),
        TEST(a_removed_node_submits_nothing_through_a_node_that_lags),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
