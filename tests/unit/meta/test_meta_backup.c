/* Backups in the replicated state, and their retention. Each test starts with the image "vm" and the open target "off". */

#include "meta/retention.h"
#include "tests/unit/meta/meta_images_world.h"

#define COMMAND(w, KIND, member, ...) \
    apply(w, &(struct meta_command){.kind = META_BACKUP_##KIND, .backup_##member = {__VA_ARGS__}})

struct turn {
    uint32_t job, turn;
};

static struct turn next_turn(struct world *w, uint32_t job)
{
    assert_int_equal(COMMAND(w, BEGIN, begin, job), 0);
    return (struct turn){job, (uint32_t)w->result.id};
}

static struct turn order(struct world *w, enum map_backup_job_kind kind)
{
    assert_int_equal(
        COMMAND(w, JOB_ADD, job_add, "off", kind, "{}", .every_s = kind == MAP_BACKUP_FOLLOW), 0);
    return next_turn(w, (uint32_t)w->result.id);
}

static int setup(void **arg)
{
    static struct world w;

    *arg = &w;
    world_open(&w);
    assert_int_equal(image_create(&w, "vm"), 0);
    assert_int_equal(COMMAND(&w, TARGET_ADD, target_add, "off", "{}", "$sealed", "{}"), 0);
    const struct turn t = next_turn(&w, (uint32_t)w.result.id);
    assert_int_equal(COMMAND(&w, LIST, list, .job = t.job, .turn = t.turn), 0);
    return COMMAND(&w, END, end, .job = t.job, .turn = t.turn);
}

static int teardown(void **arg)
{
    world_close(*arg);
    return 0;
}

/* Fills the copy of this key with a point, and returns its id. */
static uint64_t fill(struct world *w, struct turn t, const char *key, uint32_t point,
                     bool is_volume)
{
    const uint64_t size = is_volume ? 0 : point * 4096;

    assert_int_equal(COMMAND(w, PROGRESS, progress, t.job, t.turn, .aim = point), 0);
    assert_int_equal(COMMAND(w, AIM, aim, t.job, t.turn, key, point, 1, is_volume, size), 0);
    const uint64_t id = w->result.id >> 32;
    assert_int_equal(COMMAND(w, COPIED, copied, t.job, t.turn, key, MAP_BACKUP_COPY_DONE, size), 0);
    return id;
}

static int take_snapshot(struct world *w, const char *name)
{
    if (apply(w, &(struct meta_command){.kind = META_SNAPSHOT_BEGIN,
                                        .snapshot_begin = {.name = name, .images = "vm"}}) != 0)
        return w->result.code;
    return apply(w,
                 &(struct meta_command){.kind = META_SNAPSHOT_END,
                                        .snapshot_end = {.name = name, .attempt = w->result.id}});
}

static void backups_are_refused_below_their_level(void **arg)
{
    const struct meta_command add = {.kind = META_BACKUP_TARGET_ADD};

    (void)arg;
    assert_int_equal(meta_command_level(&add), 4);
    for (enum meta_table table = META_TABLE_BACKUP_TARGET; table <= META_TABLE_BACKUP_POINT;
         table++) {
        struct world old;
        uint32_t count;
        world_open_at(&old, 3);
        assert_null(state_backup_ids(old.state, table, &count));
        assert_int_equal(image_create(&old, "vm"), 0);
        assert_int_equal(take_snapshot(&old, "~backup.1.0"), -EINVAL);
        world_close(&old);
    }
}

static void a_cluster_at_level_4_keeps_its_backups_but_takes_no_job_of_level_5(void **arg)
{
    struct world old;

    (void)arg;
    world_open_at(&old, 4);
    assert_int_equal(COMMAND(&old, TARGET_ADD, target_add, "off", "{}", "$sealed", "{}"), 0);
    const struct turn t = order(&old, MAP_BACKUP_RUN);
    const struct meta_backup_listed point = {.run = 1, .is_damaged = true};
    assert_int_equal(COMMAND(&old, LIST, list, t.job, t.turn, &point, .points_count = 1), 0);
    assert_int_equal(state_count(old.state, META_TABLE_BACKUP_POINT), 1);
    assert_int_equal(COMMAND(&old, JOB_ADD, job_add, "off", MAP_BACKUP_PRUNE, .spec = "{}"),
                     -ENOTSUP);
    assert_int_equal(meta_command_level(&(struct meta_command){.kind = META_BACKUP_DAMAGE}), 5);
    world_close(&old);
}

static void reported_damage_stays_until_that_report_is_reviewed(void **arg)
{
    struct world *w = *arg;
    const struct turn run = order(w, MAP_BACKUP_RUN), restore = order(w, MAP_BACKUP_RESTORE);
    const struct meta_backup_listed points[] = {{.run = 1}, {.run = 2}};
    struct map_backup_point row;
    struct map_backup_job job;

    assert_true(state_backup_job_get(w->state, run.job, &job));
    assert_int_equal(COMMAND(w, LIST, list, run.job, run.turn, points, .points_count = 2), 0);
    /* The restore's list is older than the run's, and must not drop point 2. */
    assert_int_equal(COMMAND(w, LIST, list, restore.job, restore.turn, points, .points_count = 1),
                     0);
    for (uint32_t object = 7; object <= 8; object++)
        assert_int_equal(COMMAND(w, DAMAGE, damage, restore.job, restore.turn, 2, .object = object),
                         0);
    const uint32_t reviews[] = {7, MAP_BACKUP_SUSPECT_ALL};
    for (size_t i = 0; i < COUNT_OF(reviews); i++) {
        assert_int_equal(COMMAND(w, DAMAGE, damage, run.job, run.turn, 2, reviews[i], true), 0);
        assert_int_equal(COMMAND(w, LIST, list, run.job, run.turn, points, 2, .is_verified = true),
                         0);
        assert_true(state_backup_point_get(w->state, (uint64_t)job.target << 32 | 2, &row));
        assert_int_equal(row.is_damaged, i == 0);
    }
}

static struct map_backup_job schedule(struct world *w, enum map_backup_job_kind kind,
                                      const char *spec, uint32_t every_s)
{
    struct map_backup_job job;

    assert_int_equal(COMMAND(w, JOB_ADD, job_add, "off", kind, spec, .every_s = every_s), 0);
    assert_true(state_backup_job_get(w->state, (uint32_t)w->result.id, &job));
    return job;
}

static void attempt_job(struct world *w, uint32_t job, uint32_t problem)
{
    const struct turn t = next_turn(w, job);

    assert_int_equal(COMMAND(w, END, end, .job = t.job, .turn = t.turn, .problem = problem), 0);
}

static void an_unchanged_schedule_is_neither_interrupted_nor_due_again(void **arg)
{
    const enum map_backup_job_kind kinds[] = {MAP_BACKUP_RUN, MAP_BACKUP_VERIFY, MAP_BACKUP_FOLLOW};
    struct world *w = *arg;

    for (size_t i = 0; i < COUNT_OF(kinds); i++) {
        const struct turn t = next_turn(w, schedule(w, kinds[i], "{}", 60).id);
        assert_int_equal(schedule(w, kinds[i], "{}", 60).id, t.job);
        assert_int_equal(COMMAND(w, END, end, .job = t.job, .turn = t.turn), 0);
        assert_int_not_equal(schedule(w, kinds[i], "{}", 60).due_ms, MAP_BACKUP_DUE_NOW);

        assert_int_equal(schedule(w, kinds[i], "{}", 61).due_ms, MAP_BACKUP_DUE_NOW);
        attempt_job(w, t.job, 0);
        assert_int_equal(schedule(w, kinds[i], "{\"a\":1}", 61).due_ms, MAP_BACKUP_DUE_NOW);
        attempt_job(w, t.job, 1);
        assert_int_equal(schedule(w, kinds[i], "{\"a\":1}", 61).due_ms == MAP_BACKUP_DUE_NOW,
                         kinds[i] == MAP_BACKUP_FOLLOW);
    }
}

static void at_level_5_an_unchanged_schedule_is_due_again(void **arg)
{
    struct world old;

    (void)arg;
    world_open_at(&old, 5);
    assert_int_equal(COMMAND(&old, TARGET_ADD, target_add, "off", "{}", "$sealed", "{}"), 0);
    attempt_job(&old, schedule(&old, MAP_BACKUP_RUN, "{}", 60).id, 0);
    assert_int_equal(schedule(&old, MAP_BACKUP_RUN, "{}", 60).due_ms, MAP_BACKUP_DUE_NOW);
    world_close(&old);
}

static void only_the_newest_worker_is_believed(void **arg)
{
    struct world *w = *arg;
    const struct turn old = order(w, MAP_BACKUP_RUN), new = next_turn(w, old.job);

    assert_int_equal(COMMAND(w, NUMBER, number, old.job, old.turn, 0), -ECANCELED);
    assert_int_equal(COMMAND(w, END, end, .job = old.job, .turn = old.turn), -ECANCELED);
    assert_int_equal(COMMAND(w, NUMBER, number, new.job, new.turn, 41), 0);
    assert_int_equal(w->result.id, 42);
    assert_int_equal(COMMAND(w, NUMBER, number, new.job, new.turn, 0), 0);
    assert_int_equal(w->result.id, 43);
}

static void only_the_newest_run_takes_snapshots_and_they_block_no_deletion(void **arg)
{
    struct world *w = *arg;
    const struct turn t = order(w, MAP_BACKUP_RUN);
    struct map_backup_job job;
    char name[META_NAME_MAX];

    assert_true(state_backup_job_get(w->state, t.job, &job));
    assert_int_equal(COMMAND(w, NUMBER, number, t.job, t.turn, 1), 0);
    map_backup_snapshot_name(job.target, 1, name);
    assert_int_equal(take_snapshot(w, name), -EINVAL);
    map_backup_snapshot_name(job.target, 2, name);
    assert_int_equal(take_snapshot(w, name), 0);
    assert_int_equal(
        apply(w, &(struct meta_command){.kind = META_IMAGE_DELETE, .image_delete = {.name = "vm"}}),
        0);
    assert_int_equal(
        state_count(w->state, META_TABLE_SNAPSHOT) + state_count(w->state, META_TABLE_LAYER), 0);
}

static void a_copy_with_a_part_of_a_newer_point_is_not_published(void **arg)
{
    struct world *w = *arg;
    const struct turn follower = order(w, MAP_BACKUP_FOLLOW);
    const struct meta_backup_part part = {.key = "a", .name = "new"};

    fill(w, follower, "a", 1, false);
    assert_int_equal(COMMAND(w, SETTLE, settle, follower.job, follower.turn, 1, 1000), 0);
    fill(w, follower, "a", 2, false);
    const struct turn t = order(w, MAP_BACKUP_PROMOTE);
    assert_int_equal(COMMAND(w, SETTLE, settle, follower.job, follower.turn, 2, 2000), -ECANCELED);
    assert_int_equal(COMMAND(w, PUBLISH, publish, t.job, t.turn, .parts = &part, .parts_count = 1),
                     -ESTALE);
    assert_int_equal(COMMAND(w, AIM, aim, t.job, t.turn, .key = "a"), 0);
    assert_int_equal(COMMAND(w, PUBLISH, publish, t.job, t.turn, .parts = &part, .parts_count = 1),
                     0);
    assert_int_equal(image(w, "new").size, 4096);
    assert_int_equal(state_count(w->state, META_TABLE_SNAPSHOT), 0);
}

static void buckets_come_back_above_their_numbers_and_under_their_guard(void **arg)
{
    struct world *w = *arg;
    const struct turn t = order(w, MAP_BACKUP_RESTORE);
    const struct meta_backup_part parts[] = {
        {"a", "s3", .epoch = 70, .source_id = 5, .first_id = 5},
        {"b", "s3/1", .epoch = 3, .source_id = 9, .first_id = 6}};
    struct map_volume catalog = {0}, shard = {0};
    struct map_image i;

    fill(w, t, "b", 1, true);
    fill(w, t, "a", 1, true);
    assert_int_equal(COMMAND(w, SETTLE, settle, t.job, t.turn, 1, 1000), 0);
    assert_int_equal(COMMAND(w, PUBLISH, publish, t.job, t.turn, MAP_VOLUME_BUCKETS, parts, 2,
                             .retained_until_ms = 5000),
                     0);
    assert_true(state_volume_by_name(w->state, "s3", &catalog) &&
                state_volume_by_name(w->state, "s3/1", &shard));
    assert_true(catalog.id > 9 && shard.id > catalog.id && shard.first_id == 6);
    assert_true(state_image_get(w->state, catalog.image, &i) && i.epoch > 70);
    assert_int_equal(apply(w, &(struct meta_command){.kind = META_VOLUME_DELETE,
                                                     .volume_delete = {.name = "s3"}}),
                     -EPERM);
}

static void a_job_remembers_what_it_has_published_until_it_waits_for_a_name(void **arg)
{
    struct world *w = *arg;
    struct turn t = order(w, MAP_BACKUP_RESTORE);
    const struct meta_backup_part part = {.key = "a", .name = "new"};
    struct map_backup_job j;

    fill(w, t, "a", 1, false);
    assert_int_equal(COMMAND(w, SETTLE, settle, t.job, t.turn, 1, 1000), 0);
    assert_int_equal(COMMAND(w, PUBLISH, publish, t.job, t.turn, .parts = &part, .parts_count = 1),
                     0);
    t = next_turn(w, t.job);
    assert_true(state_backup_job_get(w->state, t.job, &j) && !j.has_waited);
    assert_string_equal(j.published, "a");
    assert_int_equal(COMMAND(w, END, end, t.job, t.turn, 1, MAP_BACKUP_CLASH_CODE, .retries = true),
                     0);
    t = next_turn(w, t.job);
    assert_int_equal(COMMAND(w, END, end, t.job, t.turn, 1, "other", .retries = true), 0);
    assert_true(state_backup_job_get(w->state, t.job, &j) && j.has_waited);
    assert_string_equal(j.published, "");
}

static bool is_revoked(struct world *w, uint64_t number, bool is_volume, uint32_t run)
{
    struct map_backup_target t = {0};
    uint32_t count;
    uint64_t *ids = state_backup_ids(w->state, META_TABLE_BACKUP_TARGET, &count);

    assert_true(count == 1 && state_backup_target_get(w->state, (uint32_t)ids[0], &t));
    free(ids);
    return (t.revoked_images & map_backup_image_bit((uint32_t)number, is_volume)) != 0 &&
           t.revoked_run >= run;
}

static uint32_t begin_run(struct world *w, struct turn t)
{
    assert_int_equal(COMMAND(w, NUMBER, number, t.job, t.turn), 0);
    return (uint32_t)w->result.id;
}

static void change_export(struct world *w, enum meta_kind kind, const char *network, bool read_only)
{
    struct map_network to;

    assert_null(map_network_parse(network, &to));
    const struct meta_command set = {
        .kind = META_EXPORT_SET,
        .export_set = {
            .volume = "home", .network = to, .squash = MAP_SQUASH_ROOT, .read_only = read_only}};
    const struct meta_command drop = {.kind = META_EXPORT_REMOVE,
                                      .export_remove = {.volume = "home", .network = to}};
    assert_int_equal(apply(w, kind == META_EXPORT_SET ? &set : &drop), 0);
}

static void a_revocation_outlasts_its_image_or_volume(void **arg)
{
    const struct meta_command create = {
        .kind = META_VOLUME_CREATE,
        .volume_create = {.name = "home", .pool = 1, .kind = MAP_VOLUME_FILES}};
    struct world *w = *arg;
    const struct turn t = order(w, MAP_BACKUP_RUN);
    struct map_volume v;

    assert_int_equal(apply(w, &create), 0);
    assert_true(state_volume_by_name(w->state, "home", &v));
    uint32_t run = begin_run(w, t);
    change_export(w, META_EXPORT_SET, "10.0.0.0/8", false);
    change_export(w, META_EXPORT_SET, "10.0.0.0/8", false);
    assert_false(is_revoked(w, v.id, true, run));
    change_export(w, META_EXPORT_SET, "10.1.0.0/16", true);
    assert_true(is_revoked(w, v.id, true, run));

    run = begin_run(w, t);
    assert_false(is_revoked(w, v.id, true, run));
    change_export(w, META_EXPORT_SET, "10.0.0.0/8", true);
    assert_true(is_revoked(w, v.id, true, run));

    run = begin_run(w, t);
    change_export(w, META_EXPORT_REMOVE, "10.1.0.0/16", false);
    assert_int_equal(apply(w, &(struct meta_command){.kind = META_VOLUME_DELETE,
                                                     .volume_delete = {.name = "home"}}),
                     0);
    assert_true(is_revoked(w, v.id, true, run));
    assert_false(is_revoked(w, image(w, "vm").id, false, run));
}

/* Publishes one image of another cluster. Returns the job that its origin is pending on. */
static uint32_t take_over(struct world *w, const char *name, bool is_cancelled)
{
    const struct turn t = order(w, MAP_BACKUP_RESTORE);
    const struct meta_backup_part part = {.key = "a", .name = name};
    const struct meta_backup_origin origin = {"a", "id:7"};
    struct map_backup_origin o;

    const uint64_t id = fill(w, t, "a", 1, false);
    assert_int_equal(COMMAND(w, SETTLE, settle, t.job, t.turn, 1, 1000), 0);
    assert_int_equal(COMMAND(w, ORIGINS, origins, t.job, t.turn, "other", &origin, 1, true), 0);
    assert_int_equal(COMMAND(w, PUBLISH, publish, t.job, t.turn, .parts = &part, .parts_count = 1),
                     0);
    assert_int_equal(is_cancelled ? COMMAND(w, JOB_REMOVE, job_remove, t.job)
                                  : COMMAND(w, END, end, .job = t.job, .turn = t.turn),
                     0);
    assert_true(state_backup_origin_get(w->state, id, &o));
    return o.pending_job;
}

static void origins_are_pending_until_the_first_restore_has_ended(void **arg)
{
    assert_int_not_equal(take_over(*arg, "first", true), 0);
    assert_int_not_equal(take_over(*arg, "second", true), 0);
    assert_int_equal(take_over(*arg, "third", false), 0);
    assert_int_equal(take_over(*arg, "fourth", true), 0);
}

static void a_cancelled_restore_leaves_nothing(void **arg)
{
    struct world *w = *arg;
    const struct turn t = order(w, MAP_BACKUP_RESTORE);

    fill(w, t, "a", 1, false);
    assert_int_equal(
        apply(w, &(struct meta_command){.kind = META_CONVERT_BEGIN, .convert_begin = {.pool = 1}}),
        -EBUSY);
    assert_int_equal(COMMAND(w, JOB_REMOVE, job_remove, t.job), 0);
    assert_int_equal(state_count(w->state, META_TABLE_IMAGE), 1);
}

static void lost_data_ends_the_turn_and_puts_the_copies_in_doubt(void **arg)
{
    struct world *w = *arg;
    const struct turn t = order(w, MAP_BACKUP_FOLLOW);
    const uint64_t copy = fill(w, t, "a", 1, false);
    struct map_note note;

    apply_loss_in_pool(w->state, 1);
    assert_int_equal(COMMAND(w, SETTLE, settle, t.job, t.turn, 1, 1000), -ECANCELED);
    assert_true(state_note_get(w->state, copy, &note) && note.copy_since != 0 &&
                note.copy_moment == 0);
}

/* Takes the image over as the copy "a". */
static int adopt(struct world *w, struct turn t, uint64_t id)
{
    const struct meta_backup_adopted adopted = {"a", id};

    assert_int_equal(COMMAND(w, FREEZE, freeze, t.job, t.turn, id), 0);
    return COMMAND(w, ADOPT, adopt, t.job, t.turn, &adopted, 1);
}

static uint32_t diverged_snapshot(struct world *w, struct turn t, uint64_t id)
{
    char name[META_NAME_MAX];
    struct map_snapshot snapshot;

    snprintf(name, sizeof(name), MAP_DIVERGED_SNAPSHOT_PREFIX "%u", t.job);
    assert_true(state_snapshot_by_name(w->state, id, name, &snapshot));
    return snapshot.id;
}

static void a_standby_never_deletes_the_snapshots_of_what_it_has_adopted(void **arg)
{
    struct world *w = *arg;
    const struct turn t = order(w, MAP_BACKUP_FOLLOW);
    const uint64_t vm = image(w, "vm").id;
    const uint32_t mine = take(w, "mine", "vm");
    struct map_trashed hidden;

    assert_int_equal(adopt(w, t, vm), 0);
    assert_int_equal(COMMAND(w, TARGET_REMOVE, target_remove, "off", true), -EBUSY);
    fill(w, t, "a", 1, false);
    assert_int_equal(COMMAND(w, SETTLE, settle, t.job, t.turn, 1, 1000), 0);
    assert_int_equal(COMMAND(w, DROP, drop, t.job, t.turn, "a"), 0);
    assert_int_equal(COMMAND(w, TARGET_REMOVE, target_remove, "off", true), 0);
    assert_true(state_trashed_get(w->state, vm, &hidden) && hidden.is_hidden);
    assert_string_equal(hidden.name, "vm");
    assert_int_equal(command(w, META_SNAPSHOT_DELETE, diverged_snapshot(w, t, vm), NULL), 0);
    assert_int_equal(command(w, META_SNAPSHOT_DELETE, mine, NULL), 0);
    assert_int_equal(state_count(w->state, META_TABLE_IMAGE), 0);
}

static void nothing_is_adopted_without_a_snapshot_of_its_own(void **arg)
{
    struct world *w = *arg;
    const struct turn t = order(w, MAP_BACKUP_FOLLOW);
    char name[META_NAME_MAX];

    snprintf(name, sizeof(name), MAP_DIVERGED_SNAPSHOT_PREFIX "%u", t.job);
    take(w, name, "vm");
    assert_int_equal(adopt(w, t, image(w, "vm").id), -EEXIST);
}

static void buckets_that_a_standby_drops_stay_under_retention(void **arg)
{
    struct world *w = *arg;
    const struct meta_backup_part part = {"a", "s3", .source_id = 1, .first_id = 1};
    struct turn t = order(w, MAP_BACKUP_RESTORE);
    const uint64_t id = fill(w, t, "a", 1, true);

    assert_int_equal(COMMAND(w, SETTLE, settle, t.job, t.turn, 1, 1000), 0);
    assert_int_equal(COMMAND(w, PUBLISH, publish, t.job, t.turn, MAP_VOLUME_BUCKETS, &part, 1,
                             .retained_until_ms = 5000),
                     0);
    t = order(w, MAP_BACKUP_FOLLOW);
    assert_int_equal(adopt(w, t, id), 0);
    const uint32_t kept = diverged_snapshot(w, t, id);
    assert_int_equal(command(w, META_SNAPSHOT_DELETE, kept, NULL), -EPERM);
    assert_int_equal(COMMAND(w, DROP, drop, t.job, t.turn, "a"), 0);
    assert_int_equal(command(w, META_SNAPSHOT_DELETE, kept, NULL), -EPERM);
    assert_int_equal(command(w, META_IMAGE_CLONE, kept, "s3"), 0);
    assert_true(state_volumes_have_buckets(w->state));
}

static void retention_counts_the_periods_that_have_a_point(void **arg)
{
    const int64_t hour = 3600 * INT64_C(1000), day = 24 * hour;
    const int64_t times[] = {
        0, hour, day, day + hour, 400 * day, 400 * day + 1, 400 * day + hour, 400 * day + hour + 1};
    const bool expected[] = {false, true, false, true, false, true, false, true};
    bool is_kept[COUNT_OF(times)];
    struct retention r;

    (void)arg;
    assert_null(retention_parse("hourly=2,daily=3", &r));
    retention_select(&r, times, COUNT_OF(times), is_kept);
    assert_memory_equal(is_kept, expected, sizeof(expected));
    const char *const bad[] = {
        "", "last", "last=0", "last=1,", "last=1,last=2", "last=900,daily=1", "often=1"};
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        assert_non_null(retention_parse(bad[i], &r));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(backups_are_refused_below_their_level),
        TEST(a_cluster_at_level_4_keeps_its_backups_but_takes_no_job_of_level_5),
        TEST(reported_damage_stays_until_that_report_is_reviewed),
        TEST(an_unchanged_schedule_is_neither_interrupted_nor_due_again),
        TEST(at_level_5_an_unchanged_schedule_is_due_again),
        TEST(only_the_newest_worker_is_believed),
        TEST(only_the_newest_run_takes_snapshots_and_they_block_no_deletion),
        TEST(a_copy_with_a_part_of_a_newer_point_is_not_published),
        TEST(buckets_come_back_above_their_numbers_and_under_their_guard),
        TEST(a_job_remembers_what_it_has_published_until_it_waits_for_a_name),
        TEST(a_revocation_outlasts_its_image_or_volume),
        TEST(origins_are_pending_until_the_first_restore_has_ended),
        TEST(a_cancelled_restore_leaves_nothing),
        TEST(lost_data_ends_the_turn_and_puts_the_copies_in_doubt),
        TEST(a_standby_never_deletes_the_snapshots_of_what_it_has_adopted),
        TEST(nothing_is_adopted_without_a_snapshot_of_its_own),
        TEST(buckets_that_a_standby_drops_stay_under_retention),
        TEST(retention_counts_the_periods_that_have_a_point),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
