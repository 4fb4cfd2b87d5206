/* Scopes end with their pool, and S3 users have records and generations. */

#include "tests/unit/meta/meta_images_world.h"

#include "meta/map/map_scope.h"
#include "meta/s3_user.h"

#define RUN(...)          apply(&w, &(struct meta_command){.kind = __VA_ARGS__})
#define OK(...)           assert_int_equal(RUN(__VA_ARGS__), 0)
#define EXPECT(code, ...) assert_int_equal(RUN(__VA_ARGS__), code)

#define TOKEN_ID "00ffffffff000001"
static const uint64_t TOKEN = 0x00ffffffff000001;

static struct world w;

static void create_pool(const char *name)
{
    OK(META_POOL_CREATE,
       .pool_create = {
           .name = name, .replicas = 1, .min_size = 1, .pg_count = 1, .object_size = 131072});
}

static void open_with_pool(uint32_t level)
{
    world_open_at(&w, level);
    OK(META_HOST_REGISTER, .host_register = {.node = 1, .key = {1}, .is_new_cluster = true});
    create_pool("acme");
}

static int join(const char *name, uint8_t key, const char *pool, uint64_t token)
{
    return RUN(META_HOST_JOIN, .host_join = {.name = name,
                                             .key = {key},
                                             .issuer = {1},
                                             .token = token,
                                             .join_id = {key},
                                             .is_client = true,
                                             .pool = pool,
                                             .prefix = "vms/"});
}

static void expect_host(const char *name, const char *pool)
{
    struct map_host_key h;

    assert_true(state_host_by_name(w.state, name, &h));
    assert_string_equal(h.pool, pool);
    assert_string_equal(h.prefix, "vms/");
}

static void expect_setting(const char *name, const char *value)
{
    struct map_setting t;

    assert_true(state_setting_by_name(w.state, name, &t));
    assert_string_equal(t.value, value);
}

static void scopes_end_with_their_pool_only(void **state)
{
    (void)state;
    open_with_pool(META_LEVEL_LAST);
    create_pool("acme2");
    assert_int_equal(join("a", 2, "acme", 0), 0);
    assert_int_equal(join("b", 3, "acme2", 0), 0);
    OK(META_SETTING_SET, .setting_set = {.name = "user/a", .value = "o HASH acme:vms/"});
    OK(META_SETTING_SET, .setting_set = {.name = "user/b", .value = "o HASH acme2:"});
    OK(META_SETTING_SET, .setting_set = {.name = "user/c", .value = "v HASH :acme"});
    OK(META_POOL_DELETE, .pool_delete = {.name = "acme"});
    OK(META_SETTING_SET, .setting_set = {.name = "user/late", .value = "o HASH acme:"});
    create_pool("acme");
    expect_host("a", SCOPE_POOL_DELETED);
    expect_host("b", "acme2");
    expect_setting("user/a", "o HASH " SCOPE_POOL_DELETED ":");
    expect_setting("user/late", "o HASH " SCOPE_POOL_DELETED ":");
    expect_setting("user/b", "o HASH acme2:");
    expect_setting("user/c", "v HASH :acme");
    world_close(&w);
}

static void a_join_token_ends_with_its_pool(void **state)
{
    (void)state;
    open_with_pool(META_LEVEL_LAST);
    OK(META_SETTING_SET,
       .setting_set = {.name = META_TOKEN_RECORD_PREFIX TOKEN_ID, .value = "1 client acme:vms/"});
    OK(META_POOL_DELETE, .pool_delete = {.name = "acme"});
    create_pool("acme");
    assert_int_equal(join("a", 2, "acme", TOKEN), -EACCES);
    assert_int_equal(join("a", 2, "acme", TOKEN + 1), 0);
    world_close(&w);
}

/* ---- S3 users ---- */

static uint32_t add_key(const char *access, const char *user)
{
    struct map_s3_key key;

    OK(META_S3_KEY_CREATE,
       .s3_key_create = {.user = user, .access_key = access, .secret = "its-secret"});
    assert_true(state_s3_key_by_access(w.state, access, &key));
    return key.generation;
}

static void expect_user(const char *name, uint32_t generation, bool is_deleted, uint32_t keys)
{
    struct map_s3_user user;
    uint32_t count;

    assert_true(state_s3_user_by_name(w.state, name, &user));
    assert_int_equal(user.generation, generation);
    assert_int_equal(user.is_deleted, is_deleted);
    free(state_s3_keys_of(w.state, name, &count));
    assert_int_equal(count, keys);
}

static void the_upgrade_records_users_and_ends_orphaned_scopes(void **state)
{
    (void)state;
    open_with_pool(META_LEVEL_RIGHTS - 1);
    assert_int_equal(join("a", 2, "acme", 0), 0);
    OK(META_POOL_DELETE, .pool_delete = {.name = "acme"});
    add_key("one", "bob");
    add_key("two", "bob");
    expect_host("a", "acme");
    OK(META_LEVEL_RAISE, .level_raise = {.level = META_LEVEL_RIGHTS});
    expect_host("a", SCOPE_POOL_DELETED);
    expect_user("bob", 1, false, 2);
    world_close(&w);
}

static void a_user_outlives_its_keys_and_its_successor_is_another(void **state)
{
    (void)state;
    world_open(&w);
    assert_int_equal(add_key("one", "bob"), 1);
    OK(META_S3_KEY_DELETE, .s3_key_delete = {.access_key = "one"});
    assert_int_equal(add_key("two", "bob"), 1);
    add_key("other", "eve");
    OK(META_S3_USER_DELETE, .s3_user_delete = {"bob", 1});
    expect_user("bob", 1, true, 0);
    expect_user("eve", 1, false, 1);
    assert_int_equal(add_key("three", "bob"), 2);
    EXPECT(-ENOENT, META_S3_USER_DELETE, .s3_user_delete = {"bob", 1});

    EXPECT(-EEXIST, META_S3_USER_RESTORE, .s3_user_restore = {"bob", 1});
    OK(META_S3_USER_DELETE, .s3_user_delete = {"bob", 2});
    EXPECT(-ENOENT, META_S3_USER_RESTORE, .s3_user_restore = {"bob", 3});
    OK(META_S3_USER_RESTORE, .s3_user_restore = {"bob", 1});
    assert_int_equal(add_key("four", "bob"), 1);
    OK(META_S3_USER_DELETE, .s3_user_delete = {"bob", 1});
    assert_int_equal(add_key("five", "bob"), 3);
    world_close(&w);
}

static void a_name_without_space_for_a_generation_is_not_used_again(void **state)
{
    char name[META_NAME_MAX] = "";

    (void)state;
    memset(name, 'u', sizeof(name) - 2);
    world_open(&w);
    add_key("one", name);
    OK(META_S3_USER_DELETE, .s3_user_delete = {name, 1});
    EXPECT(-EINVAL, META_S3_KEY_CREATE,
           .s3_key_create = {.user = name, .access_key = "two", .secret = "its-secret"});
    world_close(&w);
}

static void a_merge_revives_no_user(void **state)
{
    (void)state;
    world_open(&w);
    add_key("one", "bob");
    OK(META_S3_USER_PUT, .s3_user_put = {"bob", .generation = 2});
    expect_user("bob", 1, false, 1);
    OK(META_S3_USER_PUT, .s3_user_put = {"bob", .generation = 2, .merges = true});
    expect_user("bob", 2, false, 0);
    add_key("two", "bob");
    OK(META_S3_USER_PUT, .s3_user_put = {"bob", 1, .is_deleted = true, .merges = true});
    expect_user("bob", 2, false, 1);
    OK(META_S3_USER_PUT, .s3_user_put = {"bob", 2, .is_deleted = true, .merges = true});
    OK(META_S3_USER_PUT, .s3_user_put = {"bob", 2, .merges = true});
    expect_user("bob", 2, true, 0);
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(scopes_end_with_their_pool_only),
        cmocka_unit_test(a_join_token_ends_with_its_pool),
        cmocka_unit_test(the_upgrade_records_users_and_ends_orphaned_scopes),
        cmocka_unit_test(a_user_outlives_its_keys_and_its_successor_is_another),
        cmocka_unit_test(a_name_without_space_for_a_generation_is_not_used_again),
        cmocka_unit_test(a_merge_revives_no_user),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
