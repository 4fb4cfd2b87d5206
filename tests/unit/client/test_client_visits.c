/* The clients that have an image open during the upgrade keep it, and nobody else does. */

#include "tests/unit/client/access_world.h"

#define MINUTE ((uint64_t)60000)
#define DAY    (MINUTE * 60 * 24)
#define STOP   DAY /* when the node's earlier program stops */
#define START  (STOP + MINUTE)
#define RAISE  (START + MINUTE)

static struct world world, *const w = &world;
static struct visits visits;
static uint64_t client, serial;

static void add_gateway(uint32_t incarnation)
{
    OK(w, META_CLIENT_ADD, .client_add = {.node = 1, .join_id = {9, (uint8_t)incarnation}});
    client = w->result.id;
}

static int setup(void **state)
{
    (void)state;
    rules_world_open(w, META_LEVEL_GRANTS - 1);
    visits = (struct visits){.since_ms = START};
    meta_state_record_visits(w->state, &visits);
    add_gateway(2);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_close(w);
    visits_deinit(&visits);
    return 0;
}

/* `ip` NULL: over loopback. Returns the session's serial. */
static uint64_t session_open(const char *ip, enum session_mode mode, uint64_t time_ms)
{
    struct meta_session_set set = {client,
                                   ++serial,
                                   image(w, "vm").id,
                                   .node = 1,
                                   .host_node = ip == NULL,
                                   .via = SESSION_VIA_NBD,
                                   .mode = mode};

    memcpy(set.host_ip, address_of(ip != NULL ? ip : "10.0.0.1").ip, sizeof(set.host_ip));
    OK(w, META_SESSION_SET, .session_set = set, .time_ms = time_ms);
    return serial;
}

static void session(const char *ip, enum session_mode mode, uint64_t from_ms, uint64_t to_ms)
{
    const uint64_t number = session_open(ip, mode, from_ms);

    OK(w, META_SESSION_END, .session_end = {client, number, image(w, "vm").id}, .time_ms = to_ms);
}

static void restart_node(void)
{
    const struct meta_osd_state down = {.osd = 1, .incarnation = 1, .dead = true};

    OK(w, META_OSD_DOWN, .osd_down = {.osds = &down, .osds_count = 1}, .time_ms = STOP);
    OK(w, META_NODE_SET,
       .node_set = {.node = 1,
                    .incarnation = 3,
                    .join_id = {1},
                    .location = "",
                    .addr = address_of("10.0.0.1")},
       .time_ms = START);
    add_gateway(3);
}

/* As a gateway does. Returns the client's right. */
static enum access_right open_as(struct access_visitor v)
{
    const enum access_right right = right_of(w, "vm", v);
    struct visit visit;

    if (right != ACCESS_NONE && access_visit(map_of(w), image(w, "vm").id, 1, &v, right, &visit))
        visits_add(&visits, &visit);
    return right;
}

static void hand_over(void)
{
    struct meta_rule_set changes[16];
    uint32_t count = 0;

    for (struct visit visit; visits_take(&visits, &visit);)
        count += visits_changes(map_of(w), &visit, changes + count);
    OK(w, META_GRANTS_KEEP, .grants_keep = {changes, count, 1}, .time_ms = RAISE);
}

static void finish_upgrade(void)
{
    OK(w, META_LEVEL_RAISE, .level_raise = {.level = META_LEVEL_GRANTS}, .time_ms = RAISE);
    visits_resolve(&visits, map_of(w), 0, RAISE);
    hand_over();
}

static void a_gateway_closes_only_after_its_handover(void **state)
{
    (void)state;
    assert_int_equal(open_as(local_user(QEMU)), ACCESS_WRITE);
    assert_int_equal(open_as(host_at("10.0.1.7")), ACCESS_WRITE);
    OK(w, META_LEVEL_RAISE, .level_raise = {.level = META_LEVEL_GRANTS});
    assert_int_equal(right_of(w, "vm", local_user(QEMU)), ACCESS_WRITE);
    hand_over();
    assert_false(access_awaits_grants(map_of(w), 1));
    assert_true(access_awaits_grants(map_of(w), 2));
    assert_int_equal(right_of(w, "vm", local_user(QEMU)), ACCESS_WRITE);
    assert_int_equal(right_of(w, "vm", host_at("10.0.1.7")), ACCESS_WRITE);
    assert_int_equal(right_of(w, "vm", local_user(NOBODY)), ACCESS_NONE);
    assert_int_equal(right_of(w, "vm", host_at("10.0.1.8")), ACCESS_NONE);
}

static void a_kept_grant_restricts_nobody_and_is_not_inherited(void **state)
{
    (void)state;
    open_as(host_at("10.0.1.7"));
    finish_upgrade();
    set_nbd_allow(w, "10.0.2.0/24");
    assert_int_equal(right_of(w, "vm", local_user(0)), ACCESS_WRITE);
    assert_int_equal(right_of(w, "vm", host_at("10.0.2.7")), ACCESS_WRITE);
    assert_int_equal(command(w, META_IMAGE_CLONE, take(w, "s", "vm"), "clone"), 0);
    assert_int_equal(right_of(w, "clone", host_at("10.0.1.7")), ACCESS_NONE);
    allow(w, "vm", "10.0.1.7", "");
    assert_int_equal(right_of(w, "vm", host_at("10.0.1.7")), ACCESS_NONE);
    assert_int_equal(right_of(w, "vm", local_user(0)), ACCESS_WRITE);
}

static void a_host_between_two_connections_keeps_its_image(void **state)
{
    (void)state;
    session("10.0.1.6", SESSION_WRITING, 0, MINUTE);
    session("10.0.1.7", SESSION_READ_ONLY, 0, STOP - 100);
    session_open("10.0.1.8", SESSION_WRITING, 0); /* it ends with its gateway's fence */
    restart_node();
    session("10.0.1.9", SESSION_WRITABLE, START + 1, START + 2);
    assert_false(visits_miss_client(&visits, map_of(w), RAISE));
    finish_upgrade();
    assert_int_equal(right_of(w, "vm", host_at("10.0.1.6")), ACCESS_NONE);
    assert_int_equal(right_of(w, "vm", host_at("10.0.1.7")), ACCESS_READ);
    assert_int_equal(right_of(w, "vm", host_at("10.0.1.8")), ACCESS_WRITE);
    assert_int_equal(right_of(w, "vm", host_at("10.0.1.9")), ACCESS_WRITE);
    assert_int_equal(right_of(w, "vm", local_user(NOBODY)), ACCESS_NONE);
}

static void a_finished_job_gets_no_grant(void **state)
{
    (void)state;
    session(NULL, SESSION_WRITING, STOP - 600, STOP - 500);
    restart_node();
    finish_upgrade();
    assert_int_equal(right_of(w, "vm", local_user(NOBODY)), ACCESS_NONE);
}

static void an_idle_guest_claims_its_grant_once(void **state)
{
    (void)state;
    session(NULL, SESSION_WRITING, 0, STOP - 100);
    restart_node();
    assert_true(visits_miss_client(&visits, map_of(w), RAISE));
    finish_upgrade();
    assert_int_equal(open_as(host_at("10.0.0.1")), ACCESS_NONE);
    assert_int_equal(open_as(local_user(QEMU)), ACCESS_WRITE);
    hand_over();
    assert_int_equal(open_as(local_user(NOBODY)), ACCESS_NONE);
    assert_int_equal(open_as(local_user(QEMU)), ACCESS_WRITE);
}

static void a_guest_that_has_returned_leaves_nothing_to_claim(void **state)
{
    (void)state;
    session(NULL, SESSION_WRITING, 0, STOP - 100);
    restart_node();
    open_as(local_user(0));
    session_open(NULL, SESSION_WRITING, RAISE);
    assert_false(visits_miss_client(&visits, map_of(w), RAISE));
    finish_upgrade();
    assert_int_equal(state_count(w->state, META_TABLE_RULE), 0);
}

static struct access_visitor user_of_other_node(uint32_t uid)
{
    return (struct access_visitor){.address = address_of("10.0.0.2"),
                                   .ident = {IDENT_USER, .uid = uid, .node = 2}};
}

/* Its node runs release 0.5 when it connects, and names it only after this gateway has closed. */
static void a_user_who_is_named_late_keeps_its_image(void **state)
{
    struct access_visitor guest = user_of_other_node(QEMU);

    (void)state;
    open_as(host_at("10.0.0.2"));
    finish_upgrade();
    assert_int_equal(right_of(w, "vm", user_of_other_node(NOBODY)), ACCESS_NONE);
    guest.predates_checks = true;
    assert_int_equal(open_as(guest), ACCESS_WRITE);
    hand_over();
    assert_int_equal(right_of(w, "vm", user_of_other_node(QEMU)), ACCESS_WRITE);
    assert_int_equal(right_of(w, "vm", user_of_other_node(NOBODY)), ACCESS_NONE);
    allow(w, "vm", "user:107@m", "no");
    assert_int_equal(right_of(w, "vm", guest), ACCESS_NONE);
}

static bool has_lapsed(uint64_t now_ms)
{
    const struct map *m = map_of(w);

    assert_int_equal(m->rules_count, 1);
    return visits_claim_has_lapsed(m, &m->rules[0], now_ms);
}

static void a_probe_is_not_the_guests_return(void **state)
{
    (void)state;
    session(NULL, SESSION_WRITING, 0, STOP - 100);
    restart_node();
    session(NULL, SESSION_WRITABLE, START + 100, START + 200);
    finish_upgrade();
    assert_false(has_lapsed(RAISE + (VISITS_CLAIM_DAYS - 1) * DAY));
    assert_true(has_lapsed(RAISE + VISITS_CLAIM_DAYS * DAY));
    session_open(NULL, SESSION_WRITABLE, RAISE + 100);
    assert_false(has_lapsed(RAISE + 200));
    assert_true(has_lapsed(RAISE + MINUTE));
}

static void a_grant_gives_no_more_than_the_rules(void **state)
{
    (void)state;
    open_as(local_user(QEMU));
    open_as(host_at("10.0.1.7"));
    allow(w, "vm", "127.0.0.1", "ro");
    finish_upgrade();
    assert_int_equal(right_of(w, "vm", local_user(QEMU)), ACCESS_READ);
    assert_int_equal(right_of(w, "vm", host_at("10.0.1.7")), ACCESS_NONE);
}

static void a_user_keeps_an_attached_image_only_while_it_is_attached(void **state)
{
    (void)state;
    OK(w, META_IMAGE_ATTACH,
       .image_attach = {.name = "vm", .host_node = 1, .host_addr = address_of("10.0.0.1")});
    open_as(local_user(QEMU));
    finish_upgrade();
    assert_int_equal(right_of(w, "vm", local_user(QEMU)), ACCESS_WRITE);
    assert_int_equal(right_of(w, "vm", local_user(0)), ACCESS_WRITE);
    assert_int_equal(right_of(w, "vm", local_user(NOBODY)), ACCESS_NONE);
    OK(w, META_IMAGE_DETACH, .image_detach = {.name = "vm", .others = META_OTHERS_DETACH});
    assert_int_equal(right_of(w, "vm", local_user(QEMU)), ACCESS_NONE);
}

static void an_nvme_initiator_in_user_space_keeps_its_image(void **state)
{
    const struct access_visitor user = local_user(QEMU), stranger = local_user(NOBODY);
    struct meta_session_set set = {client,
                                   ++serial,
                                   image(w, "vm").id,
                                   .node = 1,
                                   .host_node = 1,
                                   .via = SESSION_VIA_NVME,
                                   .mode = SESSION_WRITING};
    struct visit claim;

    (void)state;
    OK(w, META_IMAGE_ATTACH,
       .image_attach = {
           .name = "vm", .nqn = "nqn.2014-08.org.example:host", .networks = "127.0.0.1"});
    set.attachment = (uint32_t)w->result.id;
    OK(w, META_SESSION_SET, .session_set = set);
    restart_node();
    finish_upgrade();
    assert_int_equal(access_gateway_rules_right(map_of(w), set.image, 1, &user), ACCESS_WRITE);
    assert_true(access_visit(map_of(w), set.image, 1, &user, ACCESS_WRITE, &claim));
    visits_add(&visits, &claim);
    hand_over();
    assert_int_equal(access_gateway_rules_right(map_of(w), set.image, 1, &user), ACCESS_WRITE);
    assert_int_equal(access_gateway_rules_right(map_of(w), set.image, 1, &stranger), ACCESS_NONE);
    assert_int_equal(right_of(w, "vm", user), ACCESS_NONE);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_gateway_closes_only_after_its_handover),
        TEST(a_kept_grant_restricts_nobody_and_is_not_inherited),
        TEST(a_host_between_two_connections_keeps_its_image),
        TEST(a_finished_job_gets_no_grant),
        TEST(an_idle_guest_claims_its_grant_once),
        TEST(a_guest_that_has_returned_leaves_nothing_to_claim),
        TEST(a_user_who_is_named_late_keeps_its_image),
        TEST(a_probe_is_not_the_guests_return),
        TEST(a_grant_gives_no_more_than_the_rules),
        TEST(a_user_keeps_an_attached_image_only_while_it_is_attached),
        TEST(an_nvme_initiator_in_user_space_keeps_its_image),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
