/* A bucket or an S3 user inherits nothing from an earlier one of its name. */

#include "base/prng.h"
#include "meta/level.h"
#include "meta/s3_user.h"
#include "volume_bucket_world.h"

#define AS(w, who, what, how, ...)                                \
    ask(w, &(struct bucket_request){.op = (what),                 \
                                    .action = (how),              \
                                    .user = text_slice(who),      \
                                    .bucket = text_slice("logs"), \
                                    __VA_ARGS__})
#define LISTS(w, who, ...) AS(w, who, BUCKET_LIST, ACTION_LIST, __VA_ARGS__)
#define KEY(made, names)   .key_made_ms = (made), .scope = text_slice(names)
#define POLICY_FOR(who)                                                                       \
    "{\"Statement\":[{\"Effect\":\"Allow\",\"Principal\":{\"AWS\":[\"arn:aws:iam:::user/" who \
    "\",\"eve\"]},\"Action\":\"s3:ListBucket\",\"Resource\":\"arn:aws:s3:::logs\"}]}"

static void show_map(struct world *w, struct map map)
{
    static uint64_t revision;

    map.revision = ++revision;
    buckets_set_map(w->b, &map);
}

static void assert_text(struct slice got, const char *wanted)
{
    if (!slice_equals(got, text_slice(wanted)))
        fail_msg("%.*s, not %s", (int)got.len, (const char *)got.base, wanted);
}

/* ---- Users ---- */

static void set_bob(struct world *w, uint32_t generation, bool is_deleted)
{
    struct map_s3_user bob = {1, "bob", generation, generation, .is_deleted = is_deleted};

    show_map(w, (struct map){.s3_users = &bob, .s3_users_count = 1});
}

static int put_policy(struct world *w, const char *text, uint64_t version)
{
    uint8_t bytes[512];
    struct pairs list = {bytes, 0, sizeof(bytes)};

    assert_true(bucket_settings_add(&list, BUCKET_POLICY, text_slice(text)));
    return AS(w, "ann", BUCKET_CONFIGURE, ACTION_PUT_POLICY, .settings = pairs_slice(&list),
              .id = version);
}

static struct slice get_policy(struct world *w)
{
    assert_int_equal(AS(w, "ann", BUCKET_CONFIGURATION, ACTION_GET_POLICY), 0);
    return bucket_settings_find(w->r.entries, BUCKET_POLICY);
}

static void a_policy_stays_with_the_user_that_it_named(void **state)
{
    struct world *w = world_open();

    (void)state;
    assert_int_equal(AS(w, "ann", BUCKET_MAKE, ACTION_CREATE_BUCKET), 0);
    assert_int_equal(put_policy(w, POLICY_FOR("bob"), 0), 0);
    set_bob(w, 1, true);
    assert_int_equal(put_policy(w, POLICY_FOR("bob"), 0), 0);
    set_bob(w, 2, false);
    assert_int_equal(LISTS(w, "bob~2"), -EACCES);

    assert_text(get_policy(w), POLICY_FOR("bob~1"));
    const uint64_t version = bucket_rules_version(get_policy(w), (struct slice){0});
    assert_int_equal(put_policy(w, POLICY_FOR("bob~1"), version), 0);
    assert_int_equal(LISTS(w, "bob~2"), -EACCES);
    assert_int_equal(LISTS(w, "bob"), 0);

    assert_int_equal(put_policy(w, POLICY_FOR("bob"), 0), 0);
    assert_text(get_policy(w), POLICY_FOR("bob"));
    assert_int_equal(LISTS(w, "bob~2"), 0);
    assert_int_equal(LISTS(w, "bob"), -EACCES);
    assert_int_equal(LISTS(w, "eve"), 0);
    world_close(w);
}

static void grant_reading(struct world *w, const char *user)
{
    uint8_t bytes[64];
    struct pairs acl = {bytes, 0, sizeof(bytes)};

    assert_true(pairs_add(&acl, text_slice(user), (struct slice){&(uint8_t){ACL_READ}, 1}));
    assert_int_equal(AS(w, "ann", BUCKET_ACCESS, ACTION_PUT_BUCKET_ACL,
                        .access_mask = BUCKET_PUBLIC_READ, .attrs.acl = pairs_slice(&acl)),
                     0);
}

static bool acl_shows(struct world *w, const char *user)
{
    assert_int_equal(AS(w, "ann", BUCKET_HEAD, ACTION_GET_BUCKET_ACL), 0);
    return pairs_find(w->r.attrs.acl, text_slice(user)).base != NULL;
}

static void an_acl_stays_with_the_user_that_it_named(void **state)
{
    struct world *w = world_open();

    (void)state;
    assert_int_equal(AS(w, "ann", BUCKET_MAKE, ACTION_CREATE_BUCKET), 0);
    grant_reading(w, "bob");
    set_bob(w, 2, false);
    assert_true(acl_shows(w, "bob~1"));
    assert_int_equal(LISTS(w, "bob~2"), -EACCES);
    grant_reading(w, "bob");
    assert_true(acl_shows(w, "bob"));
    assert_int_equal(LISTS(w, "bob~2"), 0);
    set_bob(w, 3, false);
    assert_true(acl_shows(w, "bob~2"));
    assert_int_equal(LISTS(w, "bob~3"), -EACCES);
    world_close(w);
}

static void an_owner_is_shown_and_expected_by_its_title(void **state)
{
    struct world *w = world_open();
    struct bucket_entry e;

    (void)state;
    set_bob(w, 2, false);
    assert_int_equal(AS(w, "bob~2", BUCKET_MAKE, ACTION_CREATE_BUCKET), 0);
    assert_int_equal(LISTS(w, "bob~2", .expected_owner = text_slice("bob")), 0);
    assert_text(w->r.bucket_owner, "bob");
    assert_int_equal(LISTS(w, "bob~2", .expected_owner = text_slice("bob~1")), -EACCES);
    set_bob(w, 2, true);
    assert_int_equal(ask(w, &(struct bucket_request){.op = BUCKET_ALL}), 0);
    assert_true(bucket_entry_next(w->r.entries, &(size_t){0}, &e));
    assert_text(e.user, "bob~2");
    world_close(w);
}

static void only_a_name_and_a_plain_number_name_a_user(void **state)
{
    static const char *const wrong[] = {"",      "~1",     "bob~",    "bob~0",          "bob~01",
                                        "bob~x", "@owner", "bob~1~2", "bob~4294967297", "bob~2 "};
    struct s3_user_ref user;

    (void)state;
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++)
        assert_false(s3_user_parse(text_slice(wrong[i]), &user));
    assert_true(s3_user_parse(text_slice("k8s/a/b~12"), &user));
    assert_string_equal(user.name, "k8s/a/b");
    assert_int_equal(user.generation, 12);
}

/* ---- Keys ---- */

static void a_key_for_a_deleted_bucket_does_not_reach_the_next(void **state)
{
    static struct map_s3_key keys[] = {{.id = 1, .made_ms = 10, .scope = "photos,logs"},
                                       {.id = 2, .made_ms = 20, .scope = "logs"},
                                       {.id = 3, .made_ms = 30, .scope = "photos"}};
    struct world *w = world_open();

    (void)state;
    show_map(w, (struct map){.s3_keys = keys, .s3_keys_count = 3});
    assert_int_equal(AS(w, "ann", BUCKET_MAKE, ACTION_CREATE_BUCKET), 0);
    assert_int_equal(LISTS(w, "ann", KEY(20, "logs")), 0);
    assert_int_equal(AS(w, "ann", BUCKET_DROP, ACTION_DELETE_BUCKET), 0);
    assert_int_equal(AS(w, "ann", BUCKET_MAKE, ACTION_CREATE_BUCKET), 0);
    assert_int_equal(LISTS(w, "ann", KEY(20, "logs")), -EACCES);
    assert_int_equal(LISTS(w, "ann", KEY(10, "photos,logs")), -EACCES);
    assert_int_equal(LISTS(w, "ann", KEY(10, "logs,lo*")), 0);
    assert_int_equal(LISTS(w, "ann", KEY(21, "logs")), 0);
    assert_int_equal(AS(w, "ann", BUCKET_ALL, ACTION_LIST_BUCKETS, KEY(20, "logs")), 0);
    assert_int_equal(w->r.entries.len, 0);

    assert_int_equal(AS(w, "ann", BUCKET_DROP, ACTION_DELETE_BUCKET), 0);
    assert_int_equal(AS(w, "ann", BUCKET_MAKE, ACTION_CREATE_BUCKET, KEY(20, "logs")), 0);
    assert_int_equal(LISTS(w, "ann", KEY(20, "logs")), 0);
    assert_int_equal(LISTS(w, "ann", KEY(10, "photos,logs")), -EACCES);

    assert_int_equal(AS(w, "ann", BUCKET_DROP, ACTION_DELETE_BUCKET), 0);
    assert_int_equal(AS(w, "ann", BUCKET_MAKE, ACTION_CREATE_BUCKET, .keeps_keys = 1), 0);
    assert_int_equal(LISTS(w, "ann", KEY(10, "photos,logs")), 0);
    world_close(w);
}

/* ---- Shards ---- */

enum { CATALOG = 1, VOLUMES = 4, SENDERS = 6 };

struct sender {
    struct bucket_request make;
    uint64_t volume; /* that it asks next */
};

static struct world *volumes[VOLUMES + 1];

/* Unlike ask(), it lets a forward change rows. */
static int execute(uint64_t volume, const struct bucket_request *request)
{
    struct world *w = volumes[volume];

    assert_int_equal(buckets_execute(w->b, request, &w->r, w->memory), 0);
    return w->r.status;
}

static struct sender begin_creation(uint64_t shard, uint32_t level)
{
    struct sender s = {{.op = BUCKET_MAKE,
                        .action = ACTION_CREATE_BUCKET,
                        .user = text_slice("ann"),
                        .bucket = text_slice("logs")},
                       CATALOG};

    bucket_make_aim(&s.make, CATALOG, shard, level);
    return s;
}

static int take_step(struct sender *s)
{
    const int status = execute(s->volume, &s->make);
    const struct bucket_reply *reply = &volumes[s->volume]->r;

    if (status == -EREMOTE) {
        bucket_make_follow(&s->make, reply, s->volume, 1);
        s->volume = reply->number;
    }
    return status;
}

/* The volume that has the bucket, or 0. There is at most one, and the forwards lead to it. */
static uint64_t locate(void)
{
    const struct bucket_request head = {.op = BUCKET_HEAD, .bucket = text_slice("logs")};
    uint64_t found = 0, at = CATALOG;

    for (uint64_t v = CATALOG; v <= VOLUMES; v++) {
        if (execute(v, &head) != 0)
            continue;
        assert_int_equal(found, 0);
        found = v;
    }
    for (int hops = 0; hops < VOLUMES && execute(at, &head) == -EREMOTE; hops++)
        at = volumes[at]->r.number;
    assert_true(found == 0 || at == found);
    return found;
}

static void create_on(uint64_t shard, uint32_t level)
{
    struct sender s = begin_creation(shard, level);
    int status = -EREMOTE;

    for (int hops = 0; hops <= 2 * VOLUMES && status == -EREMOTE; hops++)
        status = take_step(&s);
    assert_int_equal(status, 0);
    assert_int_equal(locate(), shard);
}

static void drop(void)
{
    const uint64_t at = locate();

    if (at != 0)
        assert_int_equal(
            execute(at, &(struct bucket_request){.op = BUCKET_DROP, .bucket = text_slice("logs")}),
            0);
}

/* The name has left the catalog at level 5. */
static void open_upgraded_volumes(void)
{
    for (int v = CATALOG; v <= VOLUMES; v++)
        volumes[v] = world_open_at(META_LEVEL_RIGHTS - 1);
    create_on(2, META_LEVEL_RIGHTS - 1);
    for (int v = CATALOG; v <= VOLUMES; v++)
        assert_int_equal(buckets_upgrade(volumes[v]->b, META_LEVEL_RIGHTS), 0);
}

static void close_volumes(void)
{
    for (int v = CATALOG; v <= VOLUMES; v++)
        world_close(volumes[v]);
}

/* Senders pause, give up and repeat a step at random. */
static void a_name_moves_to_any_shard_and_has_one_bucket_at_most(void **state)
{
    struct sender senders[SENDERS];
    struct prng dice;

    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        prng_init(&dice, seed);
        open_upgraded_volumes();
        for (int i = 0; i < SENDERS; i++)
            senders[i] = begin_creation(CATALOG, META_LEVEL_RIGHTS);
        for (int step = 0; step < 400; step++) {
            struct sender *s = &senders[prng_below(&dice, SENDERS)], late = *s;
            const uint64_t shard = CATALOG + prng_below(&dice, VOLUMES);
            const uint64_t event = prng_below(&dice, 20);
            if (event < 5)
                drop();
            if (event == 0)
                create_on(shard, META_LEVEL_RIGHTS);
            else if (event == 5)
                take_step(&late);
            else if (event == 6 || take_step(s) != -EREMOTE)
                *s = begin_creation(shard, META_LEVEL_RIGHTS);
            locate();
        }
        close_volumes();
    }
}

static void a_full_shard_hands_a_name_on_with_its_key_floor(void **state)
{
    static struct map_s3_key key = {.id = 1, .made_ms = 10, .scope = "logs"};

    (void)state;
    open_upgraded_volumes();
    show_map(volumes[2], (struct map){.s3_keys = &key, .s3_keys_count = 1});
    drop();
    buckets_set_room(volumes[2]->b, 0, true);
    create_on(CATALOG, META_LEVEL_RIGHTS);
    assert_int_equal(LISTS(volumes[CATALOG], "ann", KEY(10, "logs")), -EACCES);
    assert_int_equal(LISTS(volumes[CATALOG], "ann", KEY(11, "logs")), 0);
    close_volumes();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_policy_stays_with_the_user_that_it_named),
        cmocka_unit_test(an_acl_stays_with_the_user_that_it_named),
        cmocka_unit_test(an_owner_is_shown_and_expected_by_its_title),
        cmocka_unit_test(only_a_name_and_a_plain_number_name_a_user),
        cmocka_unit_test(a_key_for_a_deleted_bucket_does_not_reach_the_next),
        cmocka_unit_test(a_name_moves_to_any_shard_and_has_one_bucket_at_most),
        cmocka_unit_test(a_full_shard_hands_a_name_on_with_its_key_floor),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
