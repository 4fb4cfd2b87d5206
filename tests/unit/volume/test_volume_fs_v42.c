/* What NFSv4.2 asks of a file system: extended attributes, and finding, filling and punching holes. */

#include "tests/unit/volume/volume_fs_world.h"

#include "base/prng.h"
#include "volume/schema.h"

#define ASK(w, ...) ask(w, &(struct fs_request){__VA_ARGS__})
#define MIB         (UINT64_C(1) << 20)
#define BLOCK       UINT64_C(4096)

enum { THE_FILE = FS_ROOT + 1 };

static const struct room_of_pool room = {.total = 900 * MIB, .left = 800 * MIB};
static char filler[FS_XATTR_VALUE_MAX];

static struct world *world_with_file(struct fs_policy policy)
{
    struct world *w = world_open();

    fs_set_policy(w->fs, &policy);
    fs_set_room(w->fs, &room, false);
    assert_int_equal(ASK(w, .op = FS_CREATE, .file = FS_ROOT, .name = {"f", 1},
                         .set_mask = FS_SET_MODE, .set.mode = 0640),
                     0);
    return w;
}

static uint64_t bytes_used(struct world *w)
{
    struct fs_usage usage;

    assert_int_equal(fs_usage_get(w->fs, &usage), 0);
    return usage.bytes - BLOCK; /* the root's */
}

/* ---- Extended attributes ---- */

static int on_xattr(struct world *w, enum fs_op op, const char *name, size_t len)
{
    return ASK(w, .op = op, .file = THE_FILE, .name = {name, strlen(name)}, .text = {filler, len});
}

static const char *name_of(int number)
{
    static char name[FS_NAME_MAX + 1];

    snprintf(name, sizeof(name), "%0200d", number);
    return name;
}

static void an_attribute_is_created_replaced_and_removed(void **state)
{
    struct world *w = world_with_file((struct fs_policy){0});
    const struct fs_attr before = w->r.attr;
    struct fs_request set = {
        .op = FS_XATTR_SET, .file = THE_FILE, .name = {"a/b", 3}, .text = {"one", 3}, .plus = true};

    (void)state;
    assert_int_equal(ask(w, &set), FS_NO_XATTR);
    set.plus = false;
    set.how = FS_GUARDED;
    assert_int_equal(ask(w, &set), 0);
    assert_true(w->r.attr.ctime_ns > before.ctime_ns && w->r.attr.mtime_ns == before.mtime_ns);
    assert_int_equal(ask(w, &set), -EEXIST);
    assert_int_equal(on_xattr(w, FS_XATTR_GET, "a/b", 0), 0);
    assert_true(w->r.text.len == 3 && memcmp(w->r.text.base, "one", 3) == 0);
    assert_int_equal(on_xattr(w, FS_XATTR_GET, "a", 0), FS_NO_XATTR);
    assert_int_equal(ASK(w, .op = FS_XATTR_GET, .file = FS_ROOT, .name = {"a/b", 3}), FS_NO_XATTR);
    assert_int_equal(on_xattr(w, FS_XATTR_SET, "a/b", 0), 0);
    assert_int_equal(on_xattr(w, FS_XATTR_GET, "a/b", 0), 0);
    assert_int_equal(w->r.text.len, 0);
    assert_int_equal(bytes_used(w), 3);
    assert_int_equal(on_xattr(w, FS_XATTR_REMOVE, "a/b", 0), 0);
    assert_int_equal(on_xattr(w, FS_XATTR_REMOVE, "a/b", 0), FS_NO_XATTR);
    assert_int_equal(on_xattr(w, FS_XATTR_SET, "", 0), -EINVAL);
    assert_int_equal(bytes_used(w), 0);
    world_close(w);
}

static void attributes_follow_the_mode_and_the_type(void **state)
{
    struct world *w = world_with_file((struct fs_policy){0});
    struct fs_request r = {.op = FS_XATTR_SET, .file = THE_FILE, .name = {"a", 1}};

    (void)state;
    assert_int_equal(ask(w, &r), 0);
    r.cred.uid = 1000; /* in the file's group */
    assert_int_equal(ask(w, &r), -EACCES);
    r.op = FS_XATTR_REMOVE;
    assert_int_equal(ask(w, &r), -EACCES);
    r.op = FS_XATTR_GET;
    assert_int_equal(ask(w, &r), 0);
    r.cred.gid = 1000;
    assert_int_equal(ask(w, &r), -EACCES);
    r.op = FS_XATTR_SET;
    r.file = FS_ROOT;
    assert_int_equal(ask(w, &r), 0);
    assert_int_equal(
        ASK(w, .op = FS_SETATTR, .file = FS_ROOT, .set_mask = FS_SET_MODE, .set.mode = 01777), 0);
    assert_int_equal(ask(w, &r), -EPERM);
    assert_int_equal(ASK(w, .op = FS_SYMLINK, .file = FS_ROOT, .name = {"l", 1}, .text = {"f", 1}),
                     0);
    assert_int_equal(ASK(w, .op = FS_XATTR_SET, .file = THE_FILE + 1, .name = {"a", 1}), -EPERM);
    world_close(w);
}

static void attributes_have_limits_and_go_with_their_file(void **state)
{
    struct world *w = world_with_file((struct fs_policy){0});
    int count = 0;

    (void)state;
    while (on_xattr(w, FS_XATTR_SET, name_of(count), 0) == 0)
        count++;
    assert_true(w->r.status == FS_XATTR_TOO_BIG && count == FS_XATTRS_MAX);
    for (count = 0; on_xattr(w, FS_XATTR_SET, name_of(count), FS_XATTR_VALUE_MAX) == 0;)
        count++;
    assert_int_equal(w->r.status, FS_XATTR_TOO_BIG);
    assert_int_equal(count, (FS_XATTR_BYTES_MAX - 200 * FS_XATTRS_MAX) / FS_XATTR_VALUE_MAX);
    assert_int_equal(on_xattr(w, FS_XATTR_REMOVE, name_of(50), 0), 0);
    assert_int_equal(on_xattr(w, FS_XATTR_SET, "new", 0), 0);
    assert_whole(w);
    sql(w, "SAVEPOINT bad; UPDATE xattr SET number = number + 128");
    struct fs_faults faults;
    assert_true(fs_check(w->fs, &faults) == 0 && faults.count == FS_XATTRS_MAX);
    sql(w, "ROLLBACK TO bad");
    assert_int_equal(ASK(w, .op = FS_REMOVE, .file = FS_ROOT, .name = {"f", 1}), 0);
    assert_int_equal(bytes_used(w), 0);
    world_close(w);
}

static void a_full_volume_takes_only_attributes_that_add_nothing(void **state)
{
    struct world *w = world_with_file((struct fs_policy){.bytes_max = BLOCK + 100});

    (void)state;
    assert_int_equal(on_xattr(w, FS_XATTR_SET, "a", 100), -EDQUOT);
    assert_int_equal(on_xattr(w, FS_XATTR_SET, "a", 99), 0);
    assert_int_equal(on_xattr(w, FS_XATTR_SET, "b", 0), -EDQUOT);
    fs_set_room(w->fs, &room, true);
    assert_int_equal(on_xattr(w, FS_XATTR_SET, "a", 50), 0);
    assert_int_equal(on_xattr(w, FS_XATTR_SET, "b", 0), -ENOSPC);
    assert_int_equal(on_xattr(w, FS_XATTR_REMOVE, "a", 0), 0);
    world_close(w);
}

static void a_listing_shows_each_name_once_while_others_are_removed(void **state)
{
    struct world *w = world_with_file((struct fs_policy){0});
    struct fs_request list = {.op = FS_XATTR_LIST, .file = THE_FILE, .count = 203};
    struct slice name;
    int count = 0;

    (void)state;
    assert_true(ask(w, &list) == 0 && w->r.end && w->r.text.len == 0);
    for (int i = 0; i < FS_XATTRS_MAX; i++)
        assert_int_equal(on_xattr(w, FS_XATTR_SET, name_of(i), 1), 0);
    assert_int_equal(ask(w, &list), FS_TOO_SMALL);
    list.count = UINT32_MAX;
    for (bool is_end = false; !is_end;) {
        assert_int_equal(ask(w, &list), 0);
        for (size_t at = 0; fs_xattr_next(w->r.text, &at, &name);)
            assert_string_equal(name.base, name_of(count++));
        is_end = w->r.end;
        list.cookie = w->r.offset;
        assert_int_equal(on_xattr(w, FS_XATTR_REMOVE, name_of(count - 1), 0), 0);
    }
    assert_int_equal(count, FS_XATTRS_MAX);
    world_close(w);
}

static void a_snapshot_of_level_4_has_no_attributes(void **state)
{
    struct world *w = world_open_at(SCHEMA_LEVEL_OPENS - 1);

    (void)state;
    assert_int_equal(ASK(w, .op = FS_XATTR_GET, .file = FS_ROOT, .name = {"a", 1}), FS_NO_XATTR);
    assert_true(ASK(w, .op = FS_XATTR_LIST, .file = FS_ROOT) == 0 && w->r.end);
    assert_int_equal(ASK(w, .op = FS_XATTR_SET, .file = FS_ROOT, .name = {"a", 1}), -EOPNOTSUPP);
    world_close(w);
}

/* A poll does not count as a change, so it reaches a volume that has no space for its upgrade. */
static void a_full_volume_of_level_4_refuses_the_poll_of_a_lock_monitor(void **state)
{
    struct world *w = world_open_at(SCHEMA_LEVEL_OPENS - 1);

    (void)state;
    assert_int_equal(ASK(w, .op = FS_LOCK_OBSERVE, .lock = {.client = 1, .boot = 5}), -ENOLCK);
    world_close(w);
}

/* ---- Holes ---- */

static int allocate(struct world *w, uint64_t offset, uint64_t len)
{
    return ASK(w, .op = FS_SETATTR, .file = THE_FILE, .set_mask = FS_SET_SIZE | FS_SET_ALLOCATED,
               .offset = offset, .set.size = offset + len);
}

static int punch(struct world *w, enum fs_op op, uint64_t offset, uint64_t len)
{
    return ASK(w, .op = op, .file = THE_FILE, .zeroes = true, .offset = offset, .len = len,
               .set.size = offset + len);
}

/* `blocks` has a bit for each that has data. */
static void assert_seeks(struct world *w, uint64_t blocks, uint64_t size, uint64_t from)
{
    for (uint64_t wants_hole = 0; wants_hole < 2; wants_hole++) {
        uint64_t at = from;
        while (at < size && (blocks >> at / BLOCK & 1) == wants_hole)
            at = (at / BLOCK + 1) * BLOCK;
        assert_int_equal(
            ASK(w, .op = FS_SEEK, .file = THE_FILE, .offset = from, .plus = wants_hole),
            from < size ? 0 : -ENXIO);
        if (from < size)
            assert_int_equal(w->r.offset, at < size ? at : size);
    }
}

static uint64_t blocks_below(uint64_t block)
{
    return (UINT64_C(1) << block) - 1;
}

static void holes_are_where_nothing_was_written_or_allocated_since(void **state)
{
    struct world *w = world_with_file((struct fs_policy){0});
    uint64_t blocks = 0, size = 0;
    struct prng p;

    (void)state;
    prng_init(&p, 1);
    for (int i = 0; i < 4000; i++) {
        const uint64_t at = prng_below(&p, 100) * 2048, end = at + (1 + prng_below(&p, 20)) * 2048;
        const uint64_t what = prng_below(&p, 8);
        if (what == 0) {
            assert_int_equal(
                ASK(w, .op = FS_SETATTR, .file = THE_FILE, .set_mask = FS_SET_SIZE, .set.size = at),
                0);
            blocks &= blocks_below((at + BLOCK - 1) / BLOCK);
            size = at;
        } else if (what < 4) {
            assert_int_equal(punch(w, FS_WRITTEN, at, end - at), 0);
            blocks &= ~blocks_below(end / BLOCK) | blocks_below((at + BLOCK - 1) / BLOCK);
        } else {
            assert_int_equal(what < 6 ? allocate(w, at, end - at)
                                      : ASK(w, .op = FS_WRITTEN, .file = THE_FILE, .offset = at,
                                            .len = end - at),
                             0);
            blocks |= blocks_below((end + BLOCK - 1) / BLOCK) & ~blocks_below(at / BLOCK);
            size = end > size ? end : size;
        }
        assert_int_equal(w->r.attr.size, size);
        assert_int_equal(w->r.attr.used, (uint64_t)__builtin_popcountll(blocks) * BLOCK);
        const struct fs_trim trim = {w->r.trim_file, w->r.trim_from, w->r.trim_end};
        assert_int_equal(fs_trim_done(w->fs, &trim), 0);
        assert_seeks(w, blocks, size, prng_below(&p, size + 2048));
    }
    world_close(w);
}

static void allocating_is_charged_and_punching_needs_no_space(void **state)
{
    struct world *w = world_with_file((struct fs_policy){.bytes_max = BLOCK + 2 * MIB});
    uint64_t garbage, size;

    (void)state;
    assert_int_equal(allocate(w, 0, 2 * MIB + 1), -EDQUOT);
    assert_int_equal(allocate(w, 1024 * MIB, 2 * MIB), 0);
    assert_int_equal(allocate(w, 1024 * MIB, MIB), 0);
    assert_int_equal(allocate(w, 0, 1), -EDQUOT);
    assert_int_equal(ASK(w, .op = FS_WRITE_CHECK, .file = THE_FILE, .offset = 1024 * MIB, .len = 9),
                     0);
    assert_int_equal(punch(w, FS_WRITE_CHECK, 0, FS_SIZE_MAX), 0);
    assert_int_equal(punch(w, FS_NOT_WRITTEN, 0, FS_SIZE_MAX), 0);
    assert_int_equal(bytes_used(w), 2 * MIB);
    assert_true(first_garbage(w, much_later, &garbage, &size) == 0 && size == 0);
    assert_int_equal(punch(w, FS_WRITTEN, 0, FS_SIZE_MAX), 0);
    assert_int_equal(bytes_used(w), 0);
    fs_set_policy(w->fs, &(struct fs_policy){0});
    assert_int_equal(allocate(w, 0, room.left + 1), -EDQUOT);
    assert_int_equal(allocate(w, FS_SIZE_MAX, 1), -EFBIG);
    world_close(w);
}

static void an_inline_file_is_spilled_to_be_punched_or_to_outgrow_its_row(void **state)
{
    struct world *w = world_with_file((struct fs_policy){0});

    (void)state;
    assert_int_equal(ASK(w, .op = FS_WRITTEN, .file = THE_FILE, .len = 4, .text = {"data", 4}), 0);
    assert_int_equal(allocate(w, 2, 100), 0);
    assert_int_equal(ASK(w, .op = FS_READ_CHECK, .file = THE_FILE, .plus = true), 0);
    assert_true(w->r.text.len == 102 && memcmp(w->r.text.base, "data\0", 6) == 0);
    assert_int_equal(allocate(w, 0, BLOCK + 1), FS_MUST_SPILL);
    assert_int_equal(
        ASK(w, .op = FS_WRITE_CHECK, .file = THE_FILE, .zeroes = true, .len = 2, .plus = true),
        FS_MUST_SPILL);
    world_close(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_attribute_is_created_replaced_and_removed),
        cmocka_unit_test(attributes_follow_the_mode_and_the_type),
        cmocka_unit_test(attributes_have_limits_and_go_with_their_file),
        cmocka_unit_test(a_full_volume_takes_only_attributes_that_add_nothing),
        cmocka_unit_test(a_listing_shows_each_name_once_while_others_are_removed),
        cmocka_unit_test(a_snapshot_of_level_4_has_no_attributes),
        cmocka_unit_test(a_full_volume_of_level_4_refuses_the_poll_of_a_lock_monitor),
        cmocka_unit_test(holes_are_where_nothing_was_written_or_allocated_since),
        cmocka_unit_test(allocating_is_charged_and_punching_needs_no_space),
        cmocka_unit_test(an_inline_file_is_spilled_to_be_punched_or_to_outgrow_its_row),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
