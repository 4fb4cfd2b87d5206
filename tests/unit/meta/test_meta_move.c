/* Moves of single images in the replicated state. Each test starts with the image "vm" in pool 1, and the empty pools 2 and 3. */

#include "meta/convert.h"
#include "meta/lineage.h"
#include "meta/ref.h"
#include "tests/unit/meta/meta_images_world.h"

#define BACKUP(w, KIND, member, ...) \
    apply(w, &(struct meta_command){.kind = META_BACKUP_##KIND, .backup_##member = {__VA_ARGS__}})

static int pool_command(struct world *w, enum meta_kind kind, uint32_t pool, const char *name)
{
    const struct meta_command create = {
        .kind = META_POOL_CREATE,
        .pool_create = {
            .name = name, .replicas = 1, .min_size = 1, .pg_count = 8, .object_size = 262144}};
    const struct meta_command convert = {
        .kind = META_CONVERT_BEGIN,
        .convert_begin = {
            .pool = pool, .replicas = 1, .min_size = 1, .pg_count = 8, .object_size = 262144}};

    return apply(w, kind == META_POOL_CREATE ? &create : &convert);
}

static int setup(void **arg)
{
    static struct world w;

    *arg = &w;
    world_open(&w);
    assert_int_equal(pool_command(&w, META_POOL_CREATE, 0, "cold"), 0);
    assert_int_equal(w.result.id, 3);
    return image_create(&w, "vm");
}

static int teardown(void **arg)
{
    world_close(*arg);
    return 0;
}

static int order(struct world *w, const char *name, uint32_t pool)
{
    return apply(w, &(struct meta_command){.kind = META_IMAGE_MOVE, .image_move = {name, pool}});
}

static int report(struct world *w, uint32_t pool, enum move_state state, const char *obstacle)
{
    return apply(w,
                 &(struct meta_command){.kind = META_MOVE_REPORT,
                                        .move_report = {image(w, "vm").id, pool, state, obstacle}});
}

static struct map_note note_of_vm(struct world *w)
{
    struct map_note n;

    state_note_get(w->state, image(w, "vm").id, &n);
    return n;
}

/* Copies every snapshot, and returns the ticket for the image itself. */
static uint64_t copy_snapshots(struct world *w)
{
    const uint64_t id = image(w, "vm").id;

    for (;;) {
        struct map_note copy;
        assert_int_equal(command(w, META_CONVERT_AIM, id, NULL), 0);
        const uint64_t ticket = w->result.id;
        state_note_get(w->state, ticket >> 32, &copy);
        if (copy.copy_moment == 0)
            return ticket;
        const struct meta_command copied = {.kind = META_CONVERT_COPIED,
                                            .convert_copied = {.image = id, .ticket = ticket}};
        assert_int_equal(apply(w, &copied), 0);
    }
}

static int freeze(struct world *w)
{
    const struct map_image i = image(w, "vm");

    return apply(w, &(struct meta_command){.kind = META_CONVERT_FREEZE,
                                           .convert_freeze = {.image = i.id, .epoch = i.epoch}});
}

static int switch_over(struct world *w, uint64_t ticket)
{
    const struct map_image i = image(w, "vm");

    return apply(w, &(struct meta_command){
                        .kind = META_CONVERT_SWITCH,
                        .convert_switch = {
                            .image = i.id, .epoch = i.epoch, .size = i.size, .ticket = ticket}});
}

/* Orders the move to pool 2, and copies a snapshot of its own. */
static uint64_t begin_move(struct world *w)
{
    assert_int_equal(order(w, "vm", 2), 0);
    take(w, CONVERT_SNAPSHOT_PREFIX "1", "vm");
    return copy_snapshots(w);
}

static void expect_no_trace(struct world *w)
{
    assert_int_equal(state_images_of(w->state, 2), 0);
    assert_int_equal(state_count(w->state, META_TABLE_SNAPSHOT), 0);
    assert_int_equal(state_count(w->state, META_TABLE_NOTE), 0);
}

static void a_moved_image_keeps_its_ref_snapshots_and_settings(void **arg)
{
    struct world *w = *arg;
    const struct meta_property limit = {.key = "iops", .number = 500};
    const struct meta_command set = {.kind = META_IMAGE_UPDATE,
                                     .image_update = {"vm", META_IMAGE_PROTECTED, 0, &limit, 1}};
    const uint32_t first = take(w, "first", "vm");
    struct map_snapshot twin;
    char ref[REF_MAX];

    snprintf(ref, sizeof(ref), REF_PREFIX "%u", (uint32_t)image(w, "vm").id);
    assert_int_equal(apply(w, &set), 0);
    const uint64_t ticket = begin_move(w);
    assert_int_equal(freeze(w), 0);
    assert_int_equal(switch_over(w, ticket), 0);

    const struct map_image moved = image(w, ref);
    assert_string_equal(moved.name, "vm");
    assert_true(moved.pool == 2 && moved.is_protected && !moved.read_only);
    assert_int_equal(note_of_vm(w).iops, 500);
    assert_int_equal(note_of_vm(w).move.pool, 0);
    assert_true(state_snapshot_by_name(w->state, moved.id, "first", &twin));
    assert_int_equal(twin.first_id, first);
    assert_int_equal(state_count(w->state, META_TABLE_SNAPSHOT), 1);
    assert_int_equal(state_images_of(w->state, 1), 0);
    assert_int_equal(order(w, ref, 2), 0); /* a repeated order that comes after the switch */
    assert_int_equal(note_of_vm(w).move.pool, 0);
}

static struct map_snapshot snapshot_of_vm(struct world *w, const char *name)
{
    struct map_snapshot t;

    assert_true(state_snapshot_by_name(w->state, image(w, "vm").id, name, &t));
    return t;
}

static void moved_snapshots_keep_their_lineages(void **arg)
{
    struct world *w = *arg;
    const struct map m = {.cluster = {1}};
    const struct meta_command origins[] = {
        {.kind = META_SNAPSHOT_INHERIT, .snapshot_inherit = {take(w, "imported", "vm"), 77, true}},
        {.kind = META_SNAPSHOT_INHERIT, .snapshot_inherit = {take(w, "foreign", "vm"), 0, false}},
    };

    for (size_t i = 0; i < COUNT_OF(origins); i++)
        assert_int_equal(apply(w, &origins[i]), 0);
    take(w, "own", "vm");
    const struct map_snapshot before[] = {snapshot_of_vm(w, "imported"),
                                          snapshot_of_vm(w, "foreign"), snapshot_of_vm(w, "own")};
    const uint64_t ticket = begin_move(w);
    assert_int_equal(freeze(w), 0);
    assert_int_equal(switch_over(w, ticket), 0);
    for (size_t i = 0; i < COUNT_OF(before); i++) {
        const struct map_snapshot after = snapshot_of_vm(w, before[i].name);
        assert_int_not_equal(after.id, before[i].id);
        assert_int_equal(lineage_of(&m, &after), lineage_of(&m, &before[i]));
        assert_int_equal(after.has_known_origin, before[i].has_known_origin);
    }
}

static void a_cancelled_move_leaves_nothing_and_stops_its_worker(void **arg)
{
    struct world *w = *arg;
    const uint64_t ticket = begin_move(w);

    assert_int_equal(freeze(w), 0);
    assert_int_equal(order(w, "vm", 0), 0);
    assert_false(image(w, "vm").read_only);
    expect_no_trace(w);
    assert_int_equal(switch_over(w, ticket), -ENOENT);
    assert_int_equal(freeze(w), -ENOENT);
    assert_int_equal(begin(w, CONVERT_SNAPSHOT_PREFIX "2", "vm"), -EINVAL);
    assert_int_equal(order(w, "vm", 3), 0);
    assert_int_equal(report(w, 2, MOVE_HELD_UP, "late"), -ENOENT);
    assert_int_equal(switch_over(w, ticket), -ECANCELED);
}

static void a_client_that_opens_the_image_in_its_switch_can_write(void **arg)
{
    struct world *w = *arg;
    const uint64_t ticket = begin_move(w);

    assert_int_equal(
        apply(w, &(struct meta_command){.kind = META_CLIENT_ADD, .client_add = {.join_id = {9}}}),
        0);
    const uint64_t client = w->result.id;
    assert_int_equal(freeze(w), 0);
    const struct map_image frozen = image(w, "vm");
    const struct meta_command open = {.kind = META_SESSION_SET,
                                      .session_set = {client, 1, frozen.id, .node = 1}};
    const struct meta_command close = {.kind = META_SESSION_END,
                                       .session_end = {client, 1, frozen.id}};
    assert_int_equal(apply(w, &open), 0);
    assert_false(image(w, "vm").read_only);
    assert_int_equal(image(w, "vm").epoch, frozen.epoch);
    assert_int_equal(apply(w, &close), 0);
    assert_int_equal(switch_over(w, ticket), -ESTALE);
    assert_int_equal(freeze(w), 0);
    assert_int_equal(switch_over(w, ticket), 0);
}

static void a_repeated_order_keeps_the_copy_and_is_due_again(void **arg)
{
    struct world *w = *arg;
    const uint64_t copy = begin_move(w) >> 32;

    assert_int_equal(report(w, 2, MOVE_OPEN, ""), -EINVAL);
    assert_int_equal(report(w, 2, MOVE_STATE_LAST + 1, "open"), -EINVAL);
    assert_int_equal(report(w, 2, MOVE_OPEN, "open"), 0);
    assert_int_equal(order(w, "vm", 3), -EBUSY);
    assert_int_equal(order(w, "vm", 1), -EBUSY);
    assert_int_equal(note_of_vm(w).move.state, MOVE_OPEN);
    assert_int_equal(order(w, "vm", 2), 0);
    const struct map_note n = note_of_vm(w);
    assert_true(n.move.state == MOVE_DUE && n.move.has_waited && n.copy == copy);
}

static void a_move_ends_when_its_image_goes_to_the_trash(void **arg)
{
    struct world *w = *arg;
    const uint64_t id = image(w, "vm").id;

    begin_move(w);
    assert_int_equal(freeze(w), 0);
    assert_int_equal(command(w, META_IMAGE_TRASH, 0, "vm"), 0);
    expect_no_trace(w);
    assert_int_equal(command(w, META_IMAGE_RESTORE, id, ""), 0);
    assert_false(image(w, "vm").read_only);
}

static void the_snapshots_of_a_move_neither_prevent_nor_survive_a_deletion(void **arg)
{
    struct world *w = *arg;
    const struct meta_command keep_snapshots = {
        .kind = META_IMAGE_RETIRE,
        .image_retire = {.name = "vm",
                         .flags = META_RETIRE_ANY_ORDER | META_RETIRE_KEEP_SNAPSHOTS}};

    begin_move(w);
    assert_int_equal(image_delete(w, "vm"), 0);
    expect_no_trace(w);
    assert_int_equal(image_create(w, "vm"), 0);
    begin_move(w);
    assert_int_equal(apply(w, &keep_snapshots), 0);
    expect_no_trace(w);
    assert_int_equal(state_count(w->state, META_TABLE_IMAGE), 0);
}

static void the_pools_of_a_move_are_neither_converted_nor_deleted(void **arg)
{
    struct world *w = *arg;

    assert_int_equal(order(w, "vm", 2), 0);
    assert_int_equal(pool_command(w, META_CONVERT_BEGIN, 1, NULL), -EBUSY);
    assert_int_equal(pool_command(w, META_CONVERT_BEGIN, 2, NULL), -EBUSY);
    assert_int_equal(command(w, META_POOL_DELETE, 0, "p"), -EBUSY);
    assert_int_equal(command(w, META_POOL_DELETE, 0, "cold"), 0);
}

static void no_move_enters_or_leaves_a_conversion(void **arg)
{
    struct world *w = *arg;

    assert_int_equal(order(w, "vm", 9), -ENOENT);
    assert_int_equal(order(w, "none", 2), -ENOENT);
    assert_int_equal(pool_command(w, META_CONVERT_BEGIN, 2, NULL), 0);
    assert_int_equal(order(w, "vm", (uint32_t)w->result.id), -EBUSY);
    assert_int_equal(order(w, "vm", 2), -EBUSY);
    assert_int_equal(pool_command(w, META_CONVERT_BEGIN, 1, NULL), 0);
    assert_int_equal(order(w, "vm", 3), -EBUSY);
    assert_int_equal(w->result.reason, REASON_CONVERSION_IN_PROGRESS);
}

static void an_image_does_not_move_away_from_its_clones(void **arg)
{
    struct world *w = *arg;
    const uint32_t base = take(w, "base", "vm");
    const uint64_t ticket = begin_move(w);

    assert_int_equal(command(w, META_IMAGE_CLONE, base, "clone"), 0);
    assert_int_equal(freeze(w), 0);
    assert_int_equal(switch_over(w, ticket), -EBUSY);
    assert_int_equal(order(w, "vm", 0), 0);
    assert_int_equal(order(w, "vm", 2), -EBUSY);
    assert_int_equal(w->result.reason, REASON_HAS_CLONES);
    assert_int_equal(order(w, "clone", 2), 0);
}

static void a_move_starts_over_if_its_destination_loses_data(void **arg)
{
    struct world *w = *arg;
    const uint64_t ticket = begin_move(w);
    struct map_osd lost;

    assert_int_equal(freeze(w), 0);
    struct meta_command c = {.kind = META_OSD_ADD,
                             .osd_add = {.node = 1, .store_uuid = {2}, .size = 1 << 30}};
    assert_int_equal(apply(w, &c), 0);
    c = (struct meta_command){.kind = META_OSD_UP,
                              .osd_up = {.osd = 2, .node = 1, .incarnation = 1, .size = 1 << 30}};
    assert_int_equal(apply(w, &c), 0);
    assert_true(state_osd_get(w->state, 1, &lost));
    lost.up = false;
    state_osd_put(w->state, &lost);
    c = (struct meta_command){.kind = META_OSD_REMOVE,
                              .osd_remove = {.osd = 1, .is_lost = true, .may_lose_data = true}};
    assert_int_equal(apply(w, &c), 0);
    assert_int_equal(switch_over(w, ticket), -ECANCELED);
    assert_false(image(w, "vm").read_only);
    assert_int_not_equal(copy_snapshots(w) >> 32, ticket >> 32);
}

struct turn {
    uint32_t job, turn;
};

static struct turn backup_turn(struct world *w, uint32_t job)
{
    assert_int_equal(BACKUP(w, BEGIN, begin, job), 0);
    return (struct turn){job, (uint32_t)w->result.id};
}

/* Opens a target, and begins a job on it. */
static struct turn backup_begin(struct world *w, enum map_backup_job_kind kind)
{
    assert_int_equal(BACKUP(w, TARGET_ADD, target_add, "off", "{}", "$sealed", "{}"), 0);
    const struct turn t = backup_turn(w, (uint32_t)w->result.id);
    assert_int_equal(BACKUP(w, LIST, list, .job = t.job, .turn = t.turn), 0);
    assert_int_equal(BACKUP(w, END, end, .job = t.job, .turn = t.turn), 0);
    assert_int_equal(
        BACKUP(w, JOB_ADD, job_add, "off", kind, "{}", .every_s = kind == MAP_BACKUP_FOLLOW), 0);
    return backup_turn(w, (uint32_t)w->result.id);
}

static void a_switch_waits_for_a_backup_that_reads_the_image(void **arg)
{
    struct world *w = *arg;
    const struct turn t = backup_begin(w, MAP_BACKUP_RUN);
    const uint64_t ticket = begin_move(w);
    struct map_backup_job job;
    char name[META_NAME_MAX];

    assert_int_equal(freeze(w), 0);
    assert_true(state_backup_job_get(w->state, t.job, &job));
    assert_int_equal(BACKUP(w, NUMBER, number, t.job, t.turn, 0), 0);
    map_backup_snapshot_name(job.target, (uint32_t)w->result.id, name);
    take(w, name, "vm");
    assert_int_equal(freeze(w), -EBUSY);
    assert_int_equal(switch_over(w, ticket), -EBUSY);
    assert_int_equal(BACKUP(w, END, end, .job = t.job, .turn = t.turn), 0);
    assert_int_equal(switch_over(w, ticket), 0);
}

static void a_move_ends_when_a_failback_takes_its_image_over(void **arg)
{
    struct world *w = *arg;
    const struct turn t = backup_begin(w, MAP_BACKUP_FOLLOW);
    const struct meta_backup_adopted adopted = {"a", image(w, "vm").id};

    begin_move(w);
    assert_int_equal(BACKUP(w, FREEZE, freeze, t.job, t.turn, adopted.image), 0);
    assert_int_equal(BACKUP(w, ADOPT, adopt, t.job, t.turn, &adopted, 1), 0);
    assert_int_equal(state_images_of(w->state, 2), 0);
}

static void a_state_below_the_level_of_moves_converts_and_deletes_pools(void **arg)
{
    struct world old;

    (void)arg;
    world_open_at(&old, META_LEVEL_IMAGE_MOVE - 1);
    assert_int_equal(meta_command_level(&(struct meta_command){.kind = META_IMAGE_MOVE}),
                     META_LEVEL_IMAGE_MOVE);
    assert_int_equal(pool_command(&old, META_CONVERT_BEGIN, 1, NULL), 0);
    assert_int_equal(command(&old, META_POOL_DELETE, 0, "p"), 0);
    world_close(&old);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_moved_image_keeps_its_ref_snapshots_and_settings),
        TEST(moved_snapshots_keep_their_lineages),
        TEST(a_cancelled_move_leaves_nothing_and_stops_its_worker),
        TEST(a_client_that_opens_the_image_in_its_switch_can_write),
        TEST(a_repeated_order_keeps_the_copy_and_is_due_again),
        TEST(a_move_ends_when_its_image_goes_to_the_trash),
        TEST(the_snapshots_of_a_move_neither_prevent_nor_survive_a_deletion),
        TEST(the_pools_of_a_move_are_neither_converted_nor_deleted),
        TEST(no_move_enters_or_leaves_a_conversion),
        TEST(an_image_does_not_move_away_from_its_clones),
        TEST(a_move_starts_over_if_its_destination_loses_data),
        TEST(a_switch_waits_for_a_backup_that_reads_the_image),
        TEST(a_move_ends_when_a_failback_takes_its_image_over),
        cmocka_unit_test(a_state_below_the_level_of_moves_converts_and_deletes_pools),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
