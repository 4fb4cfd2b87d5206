/* Who may open an image: access rules in the state, and the rights that follow from them. */

#include "tests/unit/client/access_world.h"

#include "base/prng.h"

static struct world world, *const w = &world;

static int setup(void **state)
{
    (void)state;
    rules_world_open(w, META_LEVEL_LAST);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    world_close(w);
    return 0;
}

static enum access_right right_of_mapping(const char *name, bool is_snapshot)
{
    const struct access_visitor host = host_at("10.0.0.1");

    return access_member_right(map_of(w), image(w, name).id, is_snapshot, 1, &host);
}

static void attach(const char *name, uint32_t node, const char *ip)
{
    OK(w, META_IMAGE_ATTACH,
       .image_attach = {.name = name,
                        .host_node = node,
                        .host_addr = address_of(ip),
                        .others = META_OTHERS_DETACH});
}

static void a_host_needs_a_grant(void **state)
{
    struct access_visitor root_by_address = local_user(0);

    (void)state;
    root_by_address.address = address_of("10.0.0.1");
    assert_int_equal(right_of(w, "vm", host_at("10.0.1.7")), ACCESS_NONE);
    assert_int_equal(right_of(w, "vm", root_by_address), ACCESS_NONE);
    assert_int_equal(right_of(w, "vm", local_user(0)), ACCESS_WRITE);
    assert_int_equal(right_of(w, "vm", (struct access_visitor){.ident.kind = IDENT_HOST}),
                     ACCESS_WRITE);
    assert_int_equal(right_of_mapping("vm", false), ACCESS_WRITE);
    set_nbd_allow(w, "fd00::/8,10.0.1.0/24");
    assert_int_equal(right_of(w, "vm", host_at("10.0.1.7")), ACCESS_WRITE);
    assert_int_equal(right_of(w, "vm", host_at("fd00::1")), ACCESS_WRITE);
    assert_int_equal(right_of(w, "vm", host_at("10.0.2.7")), ACCESS_NONE);
    attach("vm", 0, "10.0.2.7");
    assert_int_equal(right_of(w, "vm", host_at("10.0.2.7")), ACCESS_WRITE);
    assert_int_equal(right_of(w, "vm", host_at("10.0.1.7")), ACCESS_NONE);
    assert_int_equal(right_of(w, "vm", local_user(0)), ACCESS_NONE);
}

static void the_key_counts_and_then_the_smallest_network(void **state)
{
    struct access_visitor with_key = host_at("10.0.0.7");

    (void)state;
    allow(w, "vm", "10.0.0.7", "no");
    allow(w, "vm", "10.0.0.0/8", "rw");
    allow(w, "vm", "10.0.0.0/24", "ro");
    allow(w, "vm", "key:host_1", "rw");
    assert_int_equal(right_of(w, "vm", with_key), ACCESS_NONE);
    assert_int_equal(right_of(w, "vm", host_at("10.0.0.8")), ACCESS_READ);
    assert_int_equal(right_of(w, "vm", host_at("10.0.1.8")), ACCESS_WRITE);
    assert_int_equal(right_of(w, "vm", host_at("11.0.0.1")), ACCESS_NONE);
    with_key.key = "host_2";
    assert_int_equal(right_of(w, "vm", with_key), ACCESS_NONE);
    with_key.key = "host_1";
    assert_int_equal(right_of(w, "vm", with_key), ACCESS_WRITE);
    allow(w, "vm", "127.0.0.1", "ro");
    assert_int_equal(right_of(w, "vm", (struct access_visitor){.ident.kind = IDENT_HOST}),
                     ACCESS_READ);
}

static void an_unprivileged_user_is_not_the_host(void **state)
{
    struct access_visitor named = local_user(NOBODY), elsewhere = local_user(QEMU);

    (void)state;
    set_nbd_allow(w, "all");
    assert_int_equal(right_of(w, "vm", local_user(QEMU)), ACCESS_NONE);
    attach("vm", 1, "10.0.0.1");
    assert_int_equal(right_of(w, "vm", local_user(QEMU)), ACCESS_NONE);
    allow(w, "vm", "127.0.0.1", "rw");
    assert_int_equal(right_of(w, "vm", local_user(QEMU)), ACCESS_NONE);
    allow(w, "vm", "user:107@m", "rw");
    assert_int_equal(right_of(w, "vm", local_user(QEMU)), ACCESS_NONE);
    allow(w, "vm", "user:107@n", "rw");
    assert_int_equal(right_of(w, "vm", local_user(QEMU)), ACCESS_WRITE);
    allow(w, "vm", "user:nobody@n", "ro");
    assert_int_equal(right_of(w, "vm", named), ACCESS_NONE);
    str_copy(named.ident.name, sizeof(named.ident.name), "nobody");
    assert_int_equal(right_of(w, "vm", named), ACCESS_READ);

    attach("vm", 2, "10.0.0.2");
    elsewhere.address = address_of("10.0.0.2");
    elsewhere.ident.node = 2;
    assert_int_equal(right_of(w, "vm", elsewhere), ACCESS_WRITE);
    assert_int_equal(right_of(w, "vm", local_user(QEMU)), ACCESS_NONE);
}

static void all_gives_a_user_no_more_than_the_host(void **state)
{
    (void)state;
    allow(w, "vm", "all", "ro");
    allow(w, "vm", "127.0.0.1", "rw");
    assert_int_equal(right_of(w, "vm", local_user(QEMU)), ACCESS_READ);
    allow(w, "vm", "127.0.0.1", "no");
    assert_int_equal(right_of(w, "vm", local_user(QEMU)), ACCESS_NONE);
}

static void an_image_without_its_last_rule_stays_restricted(void **state)
{
    (void)state;
    set_nbd_allow(w, "all");
    allow(w, "vm", "10.0.1.7", "rw");
    allow(w, "vm", "10.0.1.7", "");
    assert_int_equal(command(w, META_IMAGE_TRASH, 0, "vm"), 0);
    assert_int_equal(command(w, META_IMAGE_RESTORE, w->result.id, ""), 0);
    assert_int_equal(right_of(w, "vm", host_at("10.0.1.7")), ACCESS_NONE);
    assert_int_equal(right_of(w, "vm", local_user(0)), ACCESS_NONE);
    assert_int_equal(right_of_mapping("vm", false), ACCESS_NONE);
    OK(w, META_IMAGE_CLOSE, .image_close = {.name = "vm"});
    assert_int_equal(right_of_mapping("vm", true), ACCESS_NONE);
    attach("vm", 1, "10.0.0.1");
    assert_int_equal(right_of_mapping("vm", true), ACCESS_WRITE);
    OK(w, META_IMAGE_DETACH, .image_detach = {.name = "vm", .others = META_OTHERS_DETACH});
    OK(w, META_IMAGE_CLOSE, .image_close = {.name = "vm", .reopen = true});
    OK(w, META_RULES_CLEAR, .rules_clear = {image(w, "vm").id});
    assert_int_equal(right_of(w, "vm", host_at("10.0.1.7")), ACCESS_WRITE);
}

static void a_clone_is_no_more_open_than_its_source(void **state)
{
    (void)state;
    set_nbd_allow(w, "all");
    allow(w, "vm", "10.0.1.7", "ro");
    OK(w, META_IMAGE_UPDATE,
       .image_update = {"vm", .set = META_IMAGE_ONE_HOST, .clear = META_IMAGE_MANY_WRITERS});
    const uint32_t snapshot = take(w, "s", "vm");
    assert_int_equal(command(w, META_IMAGE_CLONE, snapshot, "clone"), 0);
    OK(w, META_IMAGE_PROVISION,
       .image_provision = {.name = "copy",
                           .source = image(w, "vm").id,
                           .size = 512,
                           .pool = 1,
                           .flags = META_IMAGE_EMPTY});
    OK(w, META_IMAGE_RETIRE,
       .image_retire = {.name = "vm", .flags = META_RETIRE_ANY_ORDER | META_RETIRE_KEEP_SNAPSHOTS});
    OK(w, META_IMAGE_PROVISION,
       .image_provision = {.name = "orphan", .source = snapshot, .labels = "a=b"});
    static const char *const heirs[] = {"clone", "copy", "orphan"};
    for (size_t n = 0; n < COUNT_OF(heirs); n++) {
        assert_int_equal(right_of(w, heirs[n], host_at("10.0.1.7")), ACCESS_READ);
        assert_int_equal(right_of(w, heirs[n], host_at("10.0.1.8")), ACCESS_NONE);
        assert_true(image(w, heirs[n]).one_host);
    }
    assert_int_equal(image(w, "copy").root, image(w, "copy").id);

    OK(w, META_IMAGE_PROVISION,
       .image_provision = {.name = "own",
                           .source = snapshot,
                           .rules = "user_1_107 rw ",
                           .flags = META_IMAGE_TURNS});
    assert_int_equal(right_of(w, "own", host_at("10.0.1.7")), ACCESS_NONE);
    assert_int_equal(right_of(w, "own", local_user(QEMU)), ACCESS_WRITE);
    assert_false(image(w, "own").one_host);
}

/* The platforms' drivers close their templates, and ask for closed clones. */
static void a_clone_of_a_closed_template_needs_only_its_attachment(void **state)
{
    (void)state;
    OK(w, META_IMAGE_UPDATE, .image_update = {"vm", .set = META_IMAGE_MANY_WRITERS});
    assert_true(image(w, "vm").many_writers);
    const uint32_t snapshot = take(w, "s", "vm");
    OK(w, META_IMAGE_PROVISION,
       .image_provision = {.name = "template", .source = snapshot, .flags = META_IMAGE_CLOSED});
    assert_false(image(w, "template").many_writers);
    attach("template", 0, "10.0.1.7");
    const uint32_t base = take(w, "s", "template");
    assert_int_equal(
        TRY(w, META_IMAGE_PROVISION,
            .image_provision = {.name = "disk", .source = base, .flags = META_IMAGE_MANY_WRITERS}),
        -EINVAL);
    assert_int_equal(command(w, META_IMAGE_CLONE, base, "disk"), 0);
    assert_int_equal(right_of(w, "disk", host_at("10.0.1.7")), ACCESS_NONE);
    assert_int_equal(right_of(w, "disk", local_user(0)), ACCESS_NONE);
    attach("disk", 0, "10.0.1.8");
    assert_int_equal(right_of(w, "disk", host_at("10.0.1.8")), ACCESS_WRITE);
}

static void rules_end_with_their_image_or_node(void **state)
{
    (void)state;
    allow(w, "vm", "user:107@m", "rw");
    allow(w, "vm", "10.0.1.7", "rw");
    OK(w, META_NODE_REMOVE, .node_remove = {.node = 2});
    assert_int_equal(state_count(w->state, META_TABLE_RULE), 1);
    assert_int_equal(image_delete(w, "vm"), 0);
    assert_int_equal(state_count(w->state, META_TABLE_RULE), 0);
}

static void expect_advice(const char *export, struct access_visitor v, const char *expected)
{
    char advice[ACCESS_ADVICE_MAX];

    access_advise(map_of(w), image(w, "vm").id, export, 1, &v, advice);
    assert_string_equal(advice, expected);
}

static void a_refusal_names_the_missing_grant(void **state)
{
    (void)state;
    expect_advice("vm", host_at("10.0.1.7"), "skerry image allow vm 10.0.1.7");
    expect_advice("id:1@s", local_user(QEMU), "skerry image allow id:1 user:107@n --read-only");
    expect_advice("vm", local_user(IDENT_NO_UID), "");
    attach("vm", 0, "10.0.1.8");
    expect_advice("vm", host_at("10.0.1.7"), "skerry image attach vm 10.0.1.7 --shared");
    expect_advice("vm", local_user(QEMU),
                  "skerry image allow vm user:107@n && skerry image attach vm n --shared");
}

/* Strings of random pieces: each is refused, or means the same in both of its spellings. */
static void what_is_parsed_is_spelled_alike(void **state)
{
    static const char *const pieces[] = {
        "key:", "user:", "next-user:", "all",  "10.0.0.0", "fd00::",     "/8", "@n",   "@",
        "m",    "107",   "_",          "root", " ",        "4294967295", "-",  "key_", "/0"};
    const struct map *m = map_of(w);
    struct rule_who who, again;
    char text[RULE_WHO_MAX], spelled[RULE_WHO_MAX];
    uint32_t accepted = 0;
    struct prng p;

    (void)state;
    prng_init(&p, 1);
    for (uint32_t n = 0; n < 50000; n++) {
        text[0] = '\0';
        for (uint64_t count = prng_below(&p, 6); count > 0; count--)
            snprintf(text + strlen(text), sizeof(text) - strlen(text), "%s",
                     pieces[prng_below(&p, COUNT_OF(pieces))]);
        if (rule_who_parse(m, text, &who) != NULL)
            continue;
        accepted++;
        assert_true(rule_who_is_valid(&who));
        rule_who_format(m, &who, text);
        assert_null(rule_who_parse(m, text, &again));
        rule_who_to_word(&again, spelled);
        assert_true(who.kind == RULE_OF_NEXT_USER || rule_who_of_word(spelled, &again));
        rule_who_format(m, &again, spelled);
        assert_string_equal(spelled, text);
    }
    assert_true(accepted > 1000);
}

static void settings_become_rows_when_the_level_rises(void **state)
{
    (void)state;
    rules_world_open(w, META_LEVEL_GRANTS - 1);
    allow(w, "vm", "fd00::/8", "ro");
    allow(w, "vm", "key:a_b", "rw");
    assert_int_equal(command(w, META_IMAGE_CLONE, take(w, "s", "vm"), "clone"), 0);
    assert_int_equal(right_of(w, "vm", host_at("fd00::1")), ACCESS_READ);
    assert_int_equal(right_of(w, "clone", local_user(NOBODY)), ACCESS_WRITE);
    OK(w, META_LEVEL_RAISE, .level_raise = {.level = META_LEVEL_GRANTS});
    OK(w, META_SETTING_SET,
       .setting_set = {.name = "allow/1/10.0.1.7", .value = "rw"}); /* it was on its way */
    assert_int_equal(state_count(w->state, META_TABLE_RULE), 3);
    assert_int_equal(state_settings_like(w->state, "allow/", 0), 0);
    assert_true(image(w, "vm").is_restricted && !image(w, "clone").is_restricted);
    assert_int_equal(right_of(w, "vm", host_at("fd00::1")), ACCESS_READ);
    assert_int_equal(right_of(w, "vm", host_at("10.0.1.7")), ACCESS_WRITE);
    assert_int_equal(right_of(w, "vm", host_at("10.0.1.8")), ACCESS_NONE);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_host_needs_a_grant),
        TEST(the_key_counts_and_then_the_smallest_network),
        TEST(an_unprivileged_user_is_not_the_host),
        TEST(all_gives_a_user_no_more_than_the_host),
        TEST(an_image_without_its_last_rule_stays_restricted),
        TEST(a_clone_is_no_more_open_than_its_source),
        TEST(a_clone_of_a_closed_template_needs_only_its_attachment),
        TEST(rules_end_with_their_image_or_node),
        TEST(a_refusal_names_the_missing_grant),
        TEST(what_is_parsed_is_spelled_alike),
        cmocka_unit_test_teardown(settings_become_rows_when_the_level_rises, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
