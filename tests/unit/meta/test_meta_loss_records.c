/* The tables of loss records, their form at level 5, and the step from one to the other. */

#include "tests/unit/meta/meta_state_world.h"

#include "meta/index_loss.h"
#include "meta/loss.h"
#include "meta/loss_command.h"
#include "meta/missed.h"
#include "meta/state/rebuild.h"

enum { LEVEL_OLD = META_LEVEL_LOSS_TABLES - 1, POOL = 1 };

/* OSDs 1 to 4 are up. The first three have a 2+1 pool, whose PGs are not active yet. */
static void world_at(struct world *w, uint32_t level, uint32_t pgs)
{
    static const char *const names[] = {"a", "b", "c", "d"};
    const struct meta_command begin = {.kind = META_CLUSTER_INIT,
                                       .cluster_init = {.uuid = {7}, .default_replicas = 7}};
    const struct meta_command pool = {.kind = META_POOL_CREATE,
                                      .pool_create = {.name = "coded",
                                                      .data_shards = 2,
                                                      .replicas = 3,
                                                      .min_size = 2,
                                                      .pg_count = pgs,
                                                      .object_size = 256 << 10}};

    world_open(w);
    assert_int_equal(apply(w, &begin)->code, 0);
    raise_level(w, level);
    for (uint32_t id = 1; id <= COUNT_OF(names); id++) {
        if (id == COUNT_OF(names))
            assert_int_equal(apply(w, &pool)->id, POOL);
        add_osd(w, add_node(w, names[id - 1]), (uint8_t)id);
        assert_int_equal(osd_up(w, id, id, 1), 0);
    }
}

static int submit(struct world *w, struct meta_command c)
{
    return apply(w, &c)->code;
}

/* What a node needs of its map to make a command. */
static struct map header_of(struct world *w)
{
    return (struct map){.level = meta_state_level(w->state),
                        .revision = meta_state_revision(w->state)};
}

static struct missed_record missed_by(uint64_t pg, uint32_t osd)
{
    return (struct missed_record){.id = missed_id(pg, osd), .pg = pg, .osd = osd, .objects = 1};
}

static int put_missed(struct world *w, const struct missed_record *was,
                      const struct missed_record *record)
{
    const struct map m = header_of(w);
    struct loss_command_memory memory;

    return submit(w, loss_command_missed(&m, was, record, &memory));
}

static void accept_loss(struct world *w, enum loss_kind kind)
{
    const struct map m = header_of(w);
    struct loss_command_memory memory;

    assert_int_equal(submit(w, loss_command_accept(&m, POOL, kind, &memory)), 0);
}

/* One record of each kind. Returns the result that they all have. */
static int report_all(struct world *w, uint64_t pg)
{
    const struct missed_record missed = missed_by(pg, 2);
    const struct map m = header_of(w);
    struct loss_command_memory memory;
    const int code = put_missed(w, NULL, &missed);

    assert_int_equal(submit(w, loss_command_doubt(&m, &(struct map_doubt){pg, 1, 2}, &memory)),
                     code);
    assert_int_equal(
        submit(w, loss_command_index(&m, &(struct map_index_loss){pg, 1, 9, 0}, &memory)), code);
    return code;
}

static void expect_rows(struct world *w, uint32_t reports, uint32_t acceptances)
{
    struct map *m = map_now(w);

    assert_int_equal(m->doubts_count, reports);
    assert_int_equal(m->index_losses_count, reports);
    assert_int_equal(m->missed_count, reports);
    assert_int_equal(m->acceptances_count, acceptances);
    map_free(m);
}

static bool has_missed(struct world *w, uint64_t pg, uint32_t osd)
{
    struct map *m = map_now(w);
    const bool has = map_missed(m, pg, osd) != NULL;

    map_free(m);
    return has;
}

static void delete_pool(struct world *w)
{
    assert_int_equal(submit(w, (struct meta_command){.kind = META_POOL_DELETE,
                                                     .pool_delete = {.name = "coded"}}),
                     0);
}

/* ---- Release 0.5 ---- */

static const uint64_t PG_1A = 1ULL << 32 | 0x1a;

/* The commands of that release, and below, what they mean. */
static const struct meta_command released[] = {
    {.kind = META_SETTING_SET, .setting_set = {.name = "doubt.1.1a", .value = "17 6"}},
    {.kind = META_SETTING_SET, .setting_set = {.name = "index-lost.1.1a", .value = "12.ff0 2b"}},
    {.kind = META_SETTING_SET,
     .setting_set = {.name = "missed.1.1a.3",
                     .value = "11 1000000ab 2c 1f 1000000aa 10 5 a 1b +",
                     .is_new = true}},
    {.kind = META_SETTING_SET, .setting_set = {.name = "index-accepted.1", .value = "3d"}},
    {.kind = META_SETTING_SET, .setting_set = {.name = "missed-accepted.1", .value = "2c"}},
};

static struct missed_record released_missed(void)
{
    struct missed_record r = missed_by(PG_1A, 3);

    r.epoch = 0x11;
    r.above = 0x1000000ab;
    r.acceptance = 0x2c;
    r.objects = 0x1f;
    r.hold = (struct missed_hold){0x1000000aa, 0x10, 5};
    missed_record_add_image(&r, 0xa);
    missed_record_add_image(&r, 0x1b);
    r.has_more_images = true;
    return r;
}

static void send_released(struct world *w)
{
    for (size_t i = 0; i < COUNT_OF(released); i++)
        assert_int_equal(submit(w, released[i]), 0);
}

static void expect_released(const struct map *m)
{
    const struct missed_record missed = released_missed();
    const struct map_index_loss *index = map_index_loss(m, PG_1A);
    const struct map_doubt *doubt = map_doubt(m, PG_1A);

    assert_true(doubt != NULL && doubt->epoch == 17 && doubt->awaited == 6);
    assert_true(index != NULL && index->primary == 12 && index->serial == 0xff0 &&
                index->acceptance == 0x2b);
    assert_true(missed_digest(map_missed(m, PG_1A, 3)) == missed_digest(&missed));
    assert_int_equal(map_acceptance(m, POOL, LOSS_OF_INDEX), 0x3d);
    assert_int_equal(map_acceptance(m, POOL, LOSS_OF_MISSED), 0x2c);
    assert_int_equal(pool_loss_count(m, POOL), 2);
    for (size_t i = 0; i < COUNT_OF(released); i++)
        assert_int_equal(map_setting(m, released[i].setting_set.name) != NULL,
                         m->level == LEVEL_OLD);
}

static void expect_released_in(struct world *w)
{
    struct map *m = map_now(w);

    expect_released(m);
    map_free(m);
}

static void expect_command(struct meta_command c, const struct meta_command *expected)
{
    assert_int_equal(c.kind, expected->kind);
    assert_string_equal(c.setting_set.name, expected->setting_set.name);
    assert_string_equal(c.setting_set.value, expected->setting_set.value);
    assert_string_equal(c.setting_set.was,
                        expected->setting_set.was != NULL ? expected->setting_set.was : "");
    assert_int_equal(c.setting_set.is_new, expected->setting_set.is_new);
}

static void level_5_gets_the_commands_of_the_last_release(void **unused)
{
    const struct missed_record missed = released_missed();
    const struct map_index_loss index = {PG_1A, 12, 0xff0, 0x2b};
    struct map m = {.level = LEVEL_OLD, .revision = 0x3d};
    struct loss_command_memory memory;

    (void)unused;
    expect_command(loss_command_doubt(&m, &(struct map_doubt){PG_1A, 17, 6}, &memory),
                   &released[0]);
    expect_command(loss_command_index(&m, &index, &memory), &released[1]);
    expect_command(loss_command_missed(&m, NULL, &missed, &memory), &released[2]);
    expect_command(loss_command_accept(&m, POOL, LOSS_OF_INDEX, &memory), &released[3]);
    m.revision = 0x2c;
    expect_command(loss_command_accept(&m, POOL, LOSS_OF_MISSED, &memory), &released[4]);

    struct meta_command deletion = {.kind = META_SETTING_SET,
                                    .setting_set = {.name = "doubt.1.1a", .value = ""}};
    expect_command(loss_command_doubt(&m, &(struct map_doubt){.id = PG_1A}, &memory), &deletion);
    deletion.setting_set.name = released[2].setting_set.name;
    deletion.setting_set.was = released[2].setting_set.value;
    expect_command(loss_command_missed(&m, &missed, NULL, &memory), &deletion);
}

/* Its OSD would otherwise send it again after each walk. */
static void a_record_that_level_5_truncates_counts_as_stored(void **unused)
{
    struct missed_record most = missed_by(PG, 2);
    struct world w;

    (void)unused;
    most.above = most.acceptance = most.hold.above = UINT64_MAX;
    most.epoch = most.objects = most.hold.epoch = most.hold.witnesses = UINT32_MAX;
    for (uint32_t i = 0; i < MISSED_IMAGES_MAX; i++)
        assert_true(missed_record_add_image(&most, UINT32_MAX - i));
    world_at(&w, LEVEL_OLD, 1);
    assert_int_equal(put_missed(&w, NULL, &most), 0);
    struct map *m = map_now(&w);
    const struct missed_record stored = *map_missed(m, PG, 2);
    assert_true(stored.has_more_images && stored.images_count > 0);
    assert_memory_equal(&stored.hold, &most.hold, sizeof(most.hold));
    assert_false(loss_command_changes_missed(m, &stored, &most));
    map_free(m);

    raise_level(&w, META_LEVEL_LAST);
    assert_int_equal(put_missed(&w, &stored, &most), 0);
    m = map_now(&w);
    assert_memory_equal(map_missed(m, PG, 2)->images, most.images, sizeof(most.images));
    assert_false(loss_command_changes_missed(m, map_missed(m, PG, 2), &most));
    map_free(m);
    world_close(&w);
}

/* Frees `old`. */
static struct map *map_following(struct world *w, struct map *old)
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

static void every_map_shows_the_records_while_the_level_rises(void **unused)
{
    struct world w;

    (void)unused;
    world_at(&w, LEVEL_OLD, 32);
    struct map *m = map_now(&w);
    send_released(&w);
    m = map_following(&w, m);
    expect_released(m);
    assert_int_equal(map_rows_count(m, META_TABLE_MISSED), 0); /* nothing is sent to release 0.5 */
    add_node(&w, "e");
    m = map_following(&w, m);
    expect_released(m);
    const uint64_t revision = m->revision;
    raise_level(&w, META_LEVEL_LAST);
    m = map_following(&w, m);
    assert_int_equal(m->revision, revision + 1);
    expect_released(m);
    map_free(m);
    world_close(&w);
}

static void commands_of_level_5_still_work_after_the_level_has_risen(void **unused)
{
    const struct map old = {.level = LEVEL_OLD};
    const struct missed_record first = released_missed(), second = missed_by(PG_1A, 3);
    struct loss_command_memory memory;
    struct world w;

    (void)unused;
    world_at(&w, LEVEL_OLD, 32);
    raise_level(&w, META_LEVEL_LAST);
    send_released(&w);
    expect_released_in(&w);
    assert_int_equal(submit(&w, released[2]), -ESTALE);
    assert_int_equal(submit(&w, loss_command_missed(&old, &first, &second, &memory)), 0);
    assert_int_equal(submit(&w, loss_command_missed(&old, &first, NULL, &memory)), -ESTALE);
    assert_int_equal(submit(&w, loss_command_missed(&old, &second, NULL, &memory)), 0);
    assert_int_equal(
        submit(&w, loss_command_doubt(&old, &(struct map_doubt){.id = PG_1A}, &memory)), 0);
    assert_int_equal(
        submit(&w, loss_command_index(&old, &(struct map_index_loss){.id = PG_1A}, &memory)), 0);
    expect_rows(&w, 0, 2);
    struct meta_command malformed = released[2];
    malformed.setting_set.value = "1 2 x";
    assert_int_equal(submit(&w, malformed), -EINVAL);
    world_close(&w);
}

static void what_has_outlived_its_pool_at_level_5_is_deleted(void **unused)
{
    struct loss_command_memory memory;
    struct meta_command c;
    struct world w;

    (void)unused;
    world_at(&w, LEVEL_OLD, 32);
    send_released(&w);
    struct map *m = map_now(&w);
    assert_false(loss_command_for_orphan(m, &memory, &c));
    delete_pool(&w);
    expect_rows(&w, 1, 2);
    for (uint32_t left = 3; left > 0; left--) {
        m = map_following(&w, m);
        assert_true(loss_command_for_orphan(m, &memory, &c));
        assert_int_equal(submit(&w, c), 0);
    }
    expect_rows(&w, 0, 2);
    send_released(&w);
    raise_level(&w, META_LEVEL_LAST);
    expect_rows(&w, 0, 0);
    m = map_following(&w, m);
    assert_int_equal(pool_loss_count(m, POOL), 0);
    map_free(m);
    world_close(&w);
}

/* ---- The tables ---- */

static void the_quota_of_level_5_ends_with_that_level(void **unused)
{
    enum { PGS = 2048 };
    struct world w;

    (void)unused;
    world_at(&w, LEVEL_OLD, PGS);
    for (uint32_t n = META_SETTINGS_MAX; n > 0; n--) /* the settings are not in the order of keys */
        assert_int_equal(report_all(&w, PG + n - 1), 0);
    assert_int_equal(report_all(&w, PG + META_SETTINGS_MAX), -ENOSPC);
    assert_true(has_missed(&w, PG + 7, 2));
    raise_level(&w, META_LEVEL_LAST);
    for (uint32_t n = META_SETTINGS_MAX; n < PGS; n++)
        assert_int_equal(report_all(&w, PG + n), 0);
    expect_rows(&w, PGS, 0);

    struct map *m = map_now(&w);
    for (uint32_t n = 0, count; n < PGS; n++) {
        assert_int_equal(map_missed_of(m, PG + n, &count)->osd, 2);
        assert_int_equal(count, 1);
    }
    assert_int_equal(missed_summarize(m, POOL).pgs, PGS);
    map_free(m);
    world_close(&w);
}

static void a_key_has_space_for_the_last_pg_and_the_last_osd(void **unused)
{
    const uint64_t last = PG + META_PGS_MAX - 1, id = missed_id(last, META_OSDS_MAX);
    struct meta_command c = {.kind = META_MISSED_SET, .missed_set = {last + 1, 1}};
    struct world w;

    (void)unused;
    assert_true(missed_id_pg(id) == last && id >> 32 == POOL);
    assert_int_equal(missed_id_osd(id), META_OSDS_MAX);
    world_at(&w, META_LEVEL_LAST, 1);
    assert_int_equal(submit(&w, c), -EINVAL);
    c.missed_set = (struct meta_missed_set){.pg = PG, .osd = 1 << MISSED_OSD_BITS};
    assert_int_equal(submit(&w, c), -EINVAL);
    c = (struct meta_command){.kind = META_LOSS_ACCEPT,
                              .loss_accept = {POOL, LOSS_KIND_LAST + 1, 1}};
    assert_int_equal(submit(&w, c), -EINVAL);
    world_close(&w);
}

static void a_late_change_does_not_undo_a_newer_one(void **unused)
{
    const struct missed_record first = missed_by(PG, 2);
    struct missed_record second = first;
    struct world w;

    (void)unused;
    second.hold.witnesses = 5;
    world_at(&w, META_LEVEL_LAST, 1);
    assert_int_equal(put_missed(&w, &first, &second), -ESTALE);
    assert_int_equal(put_missed(&w, NULL, &first), 0);
    assert_int_equal(put_missed(&w, &first, &second), 0);
    assert_int_equal(put_missed(&w, NULL, &first), -ESTALE);
    assert_int_equal(put_missed(&w, &first, NULL), -ESTALE);
    assert_int_equal(put_missed(&w, &second, NULL), 0);
    expect_rows(&w, 0, 0);
    world_close(&w);
}

static void records_end_with_their_pool(void **unused)
{
    const uint64_t other = (uint64_t)(POOL + 1) << 32;
    struct loss_command_memory memory;
    struct world w;

    (void)unused;
    world_at(&w, META_LEVEL_LAST, 32);
    assert_int_equal(create_pool(&w, 3, 2, 1), 0);
    const struct map header = header_of(&w);
    assert_int_equal(
        submit(&w, loss_command_doubt(&header, &(struct map_doubt){other, 1, 2}, &memory)), 0);
    assert_int_equal(report_all(&w, PG), 0);
    assert_int_equal(report_all(&w, PG + 31), 0);
    accept_loss(&w, LOSS_OF_INDEX);
    accept_loss(&w, LOSS_OF_MISSED);
    struct map *m = map_now(&w);
    assert_int_equal(m->doubts_count + m->index_losses_count + m->missed_count, 7);
    assert_int_equal(pool_loss_count(m, POOL), 2);

    delete_pool(&w);
    assert_int_equal(report_all(&w, PG), 0); /* these were on their way */
    accept_loss(&w, LOSS_OF_INDEX);
    m = map_following(&w, m);
    assert_true(m->doubts_count == 1 && m->doubts[0].id == other);
    assert_int_equal(m->index_losses_count + m->missed_count + m->acceptances_count, 0);
    assert_int_equal(pool_loss_count(m, POOL), 0);
    map_free(m);
    world_close(&w);
}

static void a_split_waits_for_missed_objects_and_gives_the_records_to_both_halves(void **unused)
{
    const struct meta_command split = {.kind = META_POOL_SPLIT,
                                       .pool_split = {.pool = POOL, .pg_count = 1}};
    struct loss_command_memory memory;
    struct world w;

    (void)unused;
    world_at(&w, META_LEVEL_LAST, 1);
    assert_int_equal(activate_all(&w), 1);
    struct map *m = map_now(&w);
    const struct map_index_loss index = index_loss_report(m, map_pg(m, PG), 9);
    const struct missed_record missed = missed_by(PG, 2);
    assert_int_equal(submit(&w, loss_command_index(m, &index, &memory)), 0);
    assert_int_equal(put_missed(&w, NULL, &missed), 0);
    assert_int_equal(submit(&w, split), -EAGAIN);
    accept_loss(&w, LOSS_OF_MISSED);
    assert_int_equal(submit(&w, split), 0);

    m = map_following(&w, m);
    for (uint64_t pg = PG; pg <= PG + 1; pg++) {
        const struct missed_record *r = map_missed(m, pg, 2);
        assert_true(r != NULL && r->pg == pg && !missed_is_open(m, r));
        assert_int_equal(index_loss_state(m, map_pg(m, pg), 9), INDEX_LOSS_REPORTED);
    }
    accept_loss(&w, LOSS_OF_INDEX);
    m = map_following(&w, m);
    assert_int_equal(index_loss_state(m, map_pg(m, PG + 1), 9), INDEX_LOSS_ACCEPTED);
    assert_int_equal(index_loss_state(m, map_pg(m, PG + 1), 10), INDEX_LOSS_UNREPORTED);
    map_free(m);
    world_close(&w);
}

static void only_a_hold_outlives_a_removed_osd(void **unused)
{
    const struct meta_command removal = {
        .kind = META_OSD_REMOVE, .osd_remove = {.osd = 2, .is_lost = true, .may_lose_data = true}};
    const struct missed_record plain = missed_by(PG, 2), other = missed_by(PG, 3),
                               released_hold = missed_by(PG + 1, 2), outsider = missed_by(PG, 4);
    struct missed_record held = released_hold;
    struct world w;

    (void)unused;
    held.hold.witnesses = 5;
    world_at(&w, META_LEVEL_LAST, 2);
    assert_int_equal(put_missed(&w, NULL, &plain), 0);
    assert_int_equal(put_missed(&w, NULL, &other), 0);
    assert_int_equal(put_missed(&w, NULL, &held), 0);
    assert_int_equal(put_missed(&w, NULL, &outsider), 0);
    assert_true(has_missed(&w, PG, 2) && !has_missed(&w, PG, 4));
    assert_int_equal(osd_down(&w, 2, 1, true), 0);
    assert_int_equal(submit(&w, removal), 0);
    assert_true(!has_missed(&w, PG, 2) && has_missed(&w, PG, 3) && has_missed(&w, PG + 1, 2));
    assert_int_equal(put_missed(&w, &held, &released_hold), 0);
    assert_false(has_missed(&w, PG + 1, 2));
    world_close(&w);
}

/* ---- Copies of the state ---- */

/* Frees the snapshot. */
static void world_restore(struct world *w, void *snapshot, size_t len)
{
    world_open(w);
    assert_int_equal(meta_state_restore(w->state, (struct slice){snapshot, len}), 0);
    w->index = meta_state_applied_index(w->state);
    free(snapshot);
}

static void a_replica_from_a_snapshot_of_either_level_has_the_same_records(void **unused)
{
    struct world w, replica;
    void *snapshot;
    size_t len;

    (void)unused;
    world_at(&w, LEVEL_OLD, 32);
    send_released(&w);
    for (uint32_t round = 0; round < 2; round++) {
        assert_int_equal(meta_state_serialize(w.state, &snapshot, &len), 0);
        world_restore(&replica, snapshot, len);
        expect_released_in(&replica);
        raise_level(&w, META_LEVEL_LAST);
        raise_level(&replica, META_LEVEL_LAST);
        expect_released_in(&replica);
        assert_true(meta_state_hash(replica.state) == meta_state_hash(w.state));
        world_close(&replica);
    }
    world_close(&w);
}

static void a_state_that_is_rebuilt_from_the_disks_keeps_the_records(void **unused)
{
    static const bool is_present[] = {true, true, true, true};
    struct world w, rebuilt;
    void *snapshot;
    size_t len;

    (void)unused;
    for (uint32_t level = LEVEL_OLD; level <= META_LEVEL_LAST; level++) {
        world_at(&w, level, 32);
        send_released(&w);
        struct map *m = map_now(&w);
        struct rebuild r = {.map = m, .is_present = is_present, .generation = 1, .node = 1};
        assert_int_equal(meta_rebuild(&r, &snapshot, &len), 0);
        world_restore(&rebuilt, snapshot, len);
        expect_released_in(&rebuilt);
        map_free(m);
        world_close(&rebuilt);
        world_close(&w);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(level_5_gets_the_commands_of_the_last_release),
        cmocka_unit_test(a_record_that_level_5_truncates_counts_as_stored),
        cmocka_unit_test(every_map_shows_the_records_while_the_level_rises),
        cmocka_unit_test(commands_of_level_5_still_work_after_the_level_has_risen),
        cmocka_unit_test(what_has_outlived_its_pool_at_level_5_is_deleted),
        cmocka_unit_test(the_quota_of_level_5_ends_with_that_level),
        cmocka_unit_test(a_key_has_space_for_the_last_pg_and_the_last_osd),
        cmocka_unit_test(a_late_change_does_not_undo_a_newer_one),
        cmocka_unit_test(records_end_with_their_pool),
        cmocka_unit_test(a_split_waits_for_missed_objects_and_gives_the_records_to_both_halves),
        cmocka_unit_test(only_a_hold_outlives_a_removed_osd),
        cmocka_unit_test(a_replica_from_a_snapshot_of_either_level_has_the_same_records),
        cmocka_unit_test(a_state_that_is_rebuilt_from_the_disks_keeps_the_records),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
