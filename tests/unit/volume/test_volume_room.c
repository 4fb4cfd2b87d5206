/* What a pool has left, by what its disks say: pure, over maps made by hand. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <string.h>

#include "base/check.h"
#include "base/pool.h"
#include "io/sim/sim.h"
#include "meta/level.h"
#include "meta/map/map_backup.h"
#include "meta/map/map_session.h"
#include "volume/bucket/bucket.h"
#include "volume/room.h"
#include "volume/shortage.h"
#include "volume/trash.h"
#include "volume/yield.h"

#define MIB (1ull << 20)

enum { POOL = 1, PGS = 4, OSDS = 3 };

/* Three disks, and a pool of two copies: each PG is on two of them. */
static struct world {
    struct map map;
    struct map_osd osds[OSDS];
    struct map_pool pool;
    struct map_pg pgs[PGS];
    struct room_of_osd said[OSDS + 1];
    struct room_table table;
    struct room_of_pool room;
    int64_t garbage; /* bytes that a volume reports, or its -errno */
    bool is_purged;
} world;

static int set_up(void **state)
{
    static const uint32_t sets[PGS][2] = {{1, 2}, {2, 3}, {3, 1}, {1, 2}};

    (void)state;
    memset(&world, 0, sizeof(world));
    world.map = (struct map){.osds = world.osds,
                             .osds_count = OSDS,
                             .pools = &world.pool,
                             .pools_count = 1,
                             .pgs = world.pgs,
                             .pgs_count = PGS};
    world.pool = (struct map_pool){.id = POOL, .replicas = 2, .pg_count = PGS};
    for (uint32_t i = 0; i < PGS; i++)
        world.pgs[i] = (struct map_pg){
            .id = (uint64_t)POOL << 32 | i, .set_count = 2, .set = {sets[i][0], sets[i][1]}};
    for (uint32_t i = 0; i < OSDS; i++) {
        world.osds[i] = (struct map_osd){.id = i + 1, .up = true};
        world.said[i + 1] = (struct room_of_osd){.is_known = true,
                                                 .now = {.size = 310 * MIB,
                                                         .total = 300 * MIB,
                                                         .left = 300 * MIB,
                                                         .small_total = 3000,
                                                         .small_left = 3000}};
    }
    world.table = (struct room_table){world.said, OSDS + 1};
    return 0;
}

static bool look(void)
{
    return room_of_pool(&world.table, &world.map, POOL, &world.room);
}

/* Disks 1 and 2 have a copy of three PGs in four, disk 3 of two. */
static void a_pool_is_full_when_its_first_disk_is(void **state)
{
    (void)state;
    assert_true(look());
    assert_int_equal(world.room.total, 400 * MIB);
    assert_int_equal(world.room.left, 400 * MIB);
    assert_int_equal(world.room.small_left, 4000);
    for (uint32_t i = 1; i <= OSDS; i++) {
        world.said[i].pools_count = 2;
        world.said[i].pools[0] = (struct wire_room_pool){.pool = POOL + 1, .used = 77};
        world.said[i].pools[1] = (struct wire_room_pool){.pool = POOL, .used = i * MIB};
    }
    assert_true(look());
    assert_int_equal(world.room.used, 6 * MIB);
    assert_int_equal(world.room.stored, 3 * MIB);
    world.said[3].now.left = 100 * MIB;
    assert_true(look());
    assert_int_equal(world.room.total, 400 * MIB);
    assert_int_equal(world.room.left, 200 * MIB);
    assert_int_equal(world.room.osd, 3);
    world.said[2].now.left = 0;
    assert_true(look());
    assert_int_equal(world.room.left, 0);
    assert_int_equal(world.room.osd, 2);
}

/* Disk 1 has three PGs in four. */
static void usable_space_is_that_of_blocks_or_index_whichever_runs_out_first(void **state)
{
    struct wire_osd_room *disk = &world.said[1].now;
    uint64_t before = 400 * MIB;

    (void)state;
    disk->small_left = 2700;
    assert_true(look() && world.room.usable == 400 * MIB);
    for (uint32_t percent = 15; percent <= 100; percent++) { /* of the index, by single blocks */
        disk->small_left = 3000 - 30 * percent;
        disk->left = 300 * MIB - MIB * percent;
        assert_true(look());
        assert_true(world.room.usable <= before);
        assert_true(world.room.usable <= 400 * MIB * (100 - percent) / 85);
        assert_int_equal(world.room.usable == 0, percent >= 99);
        assert_true(world.room.left > 260 * MIB); /* which large objects may still take */
        before = world.room.usable;
    }
    disk->small_left = 1500;
    disk->left = 30 * MIB;
    assert_true(look() && world.room.usable == 40 * MIB);
    world.pool.quota = 10 * MIB;
    assert_true(look() && world.room.usable == 10 * MIB);
}

static void a_disk_that_is_down_does_not_count(void **state)
{
    (void)state;
    world.said[3] = (struct room_of_osd){0};
    assert_false(look()); /* it has not said anything yet */
    world.osds[2].up = false;
    assert_true(look());
    assert_int_equal(world.room.left, 400 * MIB);
    world.osds[0].up = world.osds[1].up = false;
    assert_false(look());
    assert_false(room_of_pool(&world.table, &world.map, POOL + 1, &world.room));
    world.table.count = 0;
    assert_false(look());
}

static void deleted_images_count_until_they_are_gone(void **state)
{
    (void)state;
    for (uint32_t i = 1; i <= OSDS; i++) {
        world.said[i].now.used = 310 * MIB - 4 * MIB; /* of the 10 that are kept */
        world.said[i].now.left = 0;
    }
    assert_true(look());
    assert_int_equal(world.room.freeing, 0);
    for (uint32_t i = 1; i <= OSDS; i++)
        world.said[i].now.freeing = 36 * MIB;
    assert_true(look());
    assert_int_equal(world.room.left, 0);
    assert_int_equal(world.room.freeing, 40 * MIB); /* 30 on each disk */
    for (uint32_t i = 1; i <= OSDS; i++) {
        world.said[i].now.used -= 9 * MIB;
        world.said[i].now.left = 3 * MIB;
        world.said[i].now.freeing = 27 * MIB;
    }
    assert_true(look());
    assert_int_equal(world.room.left, 4 * MIB);
    assert_int_equal(world.room.freeing, 36 * MIB);
}

static void a_quota_ends_before_the_disks_do(void **state)
{
    (void)state;
    world.pool.quota = 5 * MIB;
    assert_true(look());
    assert_int_equal(world.room.total, 5 * MIB);
    assert_int_equal(world.room.left, 5 * MIB);
    for (uint32_t i = 1; i <= OSDS; i++) {
        world.said[i].pools_count = 1;
        world.said[i].pools[0] = (struct wire_room_pool){.pool = POOL, .used = 2 * MIB};
    }
    assert_true(look()); /* two copies of 3 MiB */
    assert_int_equal(world.room.left, 2 * MIB);
    assert_int_equal(world.room.small_left, 512);
    assert_int_equal(world.room.freeing, 0);
    world.pool.quota = 2 * MIB;
    assert_true(look());
    assert_int_equal(world.room.left, 0);
    world.pool.quota = 900 * MIB;
    assert_true(look());
    assert_int_equal(world.room.left, 400 * MIB);
}

static void a_copy_of_the_table_is_its_own(void **state)
{
    struct room_table copy, nothing = {0};

    (void)state;
    room_table_copy(&copy, &world.table);
    world.said[1].now.left = 7;
    assert_int_equal(room_of_osd(&copy, 1)->left, 300 * MIB);
    assert_null(room_of_osd(&copy, 0));
    assert_null(room_of_osd(&copy, OSDS + 1));
    room_table_free(&copy);
    room_table_copy(&copy, &nothing);
    assert_null(room_of_osd(&copy, 0));
    room_table_free(&copy);
}

static void the_trash_is_wanted_when_a_pool_gets_full(void **state)
{
    static struct map_image images[] = {{.id = 5, .root = 5, .pool = POOL},
                                        {.id = 6, .root = 6, .pool = POOL}};
    static struct map_trashed trashed[] = {{.id = 5, .name = "new", .deleted_ms = 20},
                                           {.id = 6, .name = "old", .deleted_ms = 10}};

    (void)state;
    world.map.images = images;
    world.map.images_count = 2;
    world.map.trash = trashed;
    world.map.trash_count = 2;
    assert_false(trash_is_wanted(&world.table, &world.map, POOL));
    world.said[1].now.left = 50 * MIB;
    assert_true(trash_is_wanted(&world.table, &world.map, POOL));
    world.said[1].now.freeing = 50 * MIB; /* the one before it is on its way out */
    assert_false(trash_is_wanted(&world.table, &world.map, POOL));
    world.said[1].now = (struct wire_osd_room){.total = 300 * MIB, .left = 300 * MIB};
    world.pool.quota = 10 * MIB;
    for (uint32_t i = 1; i <= OSDS; i++) {
        world.said[i].pools_count = 1;
        world.said[i].pools[0] = (struct wire_room_pool){POOL, 6 * MIB, 3 * MIB};
    }
    assert_true(trash_is_wanted(&world.table, &world.map, POOL));
    assert_true(look());
    assert_int_equal(world.room.trashed, 9 * MIB / 2);
    room_table_add_freeing(&world.table, &world.map, POOL, MIB / 2);
    assert_true(trash_is_wanted(&world.table, &world.map, POOL));
    room_table_add_freeing(&world.table, &world.map, POOL, MIB);
    assert_false(trash_is_wanted(&world.table, &world.map, POOL));
}

/* A wrong quota is set right within some minutes, and has cost nothing. */
static void a_want_of_room_has_to_last(void **state)
{
    const uint64_t long_ns = TRASH_WANT_MS * NS_PER_MS;
    struct trash_want w = {0};

    (void)state;
    assert_false(trash_want_lasts(&w, POOL, true, 5));
    assert_false(trash_want_lasts(&w, POOL, true, 4 + long_ns));
    assert_false(trash_want_lasts(&w, POOL, false, 5 + long_ns));
    assert_false(trash_want_lasts(&w, POOL, true, 6 + long_ns));
    assert_true(trash_want_lasts(&w, POOL, true, 6 + 2 * long_ns));
    assert_false(trash_want_outlasts_garbage(&w, 5 + 4 * long_ns));
    assert_true(trash_want_outlasts_garbage(&w, 6 + 4 * long_ns));
    assert_false(trash_want_lasts(&w, POOL + 1, true, 7 + 2 * long_ns)); /* another in its place */
}

static void what_has_no_data_does_not_give_way(void **state)
{
    static struct map_trashed trashed[] = {{.id = 5, .name = "new", .deleted_ms = 20},
                                           {.id = 6, .name = "old", .deleted_ms = 10},
                                           {.id = 7, .name = "clone", .deleted_ms = 15}};
    const uint64_t images[] = {5, 6, 7, 7};

    (void)state;
    world.map.trash = trashed;
    world.map.trash_count = 3;
    assert_string_equal(trash_gives_way(&world.map, images, (uint64_t[]){1, 1, 1, 0}, 4)->name,
                        "old");
    assert_string_equal(trash_gives_way(&world.map, images, (uint64_t[]){1, 0, 0, 1}, 4)->name,
                        "clone");
    assert_null(trash_gives_way(&world.map, images, (uint64_t[]){0, 0, 0, 0}, 4));
}

static void an_empty_clone_gives_way_for_its_original(void **state)
{
    static struct map_trashed trashed[] = {{.id = 5, .name = "original", .deleted_ms = 20},
                                           {.id = 7, .name = "clone", .deleted_ms = 15}};
    static struct map_image images[] = {{.id = 5, .root = 5}, {.id = 7, .root = 5, .head = 8}};
    static struct map_layer layer = {.id = 8, .root = 5, .image = 7};
    const struct map map = {.trash = trashed,
                            .trash_count = 2,
                            .images = images,
                            .images_count = 2,
                            .layers = &layer,
                            .layers_count = 1};

    (void)state;
    assert_ptr_equal(trash_gives_way(&map, (uint64_t[]){5, 7}, (uint64_t[]){1, 0}, 2), &trashed[1]);
}

/* ---- The trash in virtual time, with stand-ins for the OSDs, a volume and Raft ---- */

const struct map *client_map(struct client *c)
{
    (void)c;
    return NULL;
}

void client_usage_start(struct client *c, struct client_usage *u)
{
    (void)c;
    u->blocks[0] = 1;
    u->done(u);
}

int volumes_open(const struct volumes_config *config, struct volumes **out)
{
    (void)config;
    *out = NULL;
    return 0;
}

void volumes_close(struct volumes *v)
{
    (void)v;
}

void volume_call_start(struct volumes *v, struct volume_call *c)
{
    const struct bucket_reply reply = {.bytes_freeing = (uint64_t)world.garbage};

    (void)v;
    c->result = world.garbage < 0 ? (int)world.garbage : 0;
    c->reply_len = (uint32_t)bucket_reply_encode(&reply, c->reply, c->reply_size);
    c->done(c);
}

static void on_submit(struct meta_access *meta, struct meta_call *call)
{
    (void)meta;
    world.is_purged = call->command.kind == META_IMAGE_PURGE;
}

/* At most 60. */
static uint64_t minutes_until_purge(int64_t garbage)
{
    static struct map_image images[] = {{.id = 5, .root = 5, .pool = POOL},
                                        {.id = 6, .root = 6, .pool = POOL, .volume = 1}};
    static struct map_trashed trashed = {.id = 5, .name = "old", .deleted_ms = 10};
    static struct map_volume volume = {.id = 1, .kind = MAP_VOLUME_BUCKETS, .image = 6};
    struct sim *sim = sim_create(&(struct sim_config){.seed = 1});
    struct sim_host *host = sim_host_create(sim, 1);
    const struct room room = {
        .loop = sim_loop_create(host), .map = &world.map, .table = world.table};
    struct meta_access meta = {.submit = on_submit};
    struct trash trash = {0};
    uint64_t minutes = 0;

    world.map.level = META_LEVEL_LAST;
    world.map.images = images;
    world.map.images_count = COUNT_OF(images);
    world.map.trash = &trashed;
    world.map.volumes = &volume;
    world.map.trash_count = world.map.volumes_count = 1;
    world.pgs[0].primary = world.osds[0].node = 1;
    world.garbage = garbage;
    world.is_purged = false;
    trash_open(&trash, &room, NULL, &meta, 1);
    for (; minutes < 60; minutes++) {
        sim_run_until(sim, sim_now(sim) + 60 * NS_PER_S);
        if (world.is_purged)
            break;
    }
    sim_host_crash(host, false);
    trash_close(&trash);
    loop_destroy(room.loop);
    sim_destroy(sim);
    return minutes;
}

static void the_trash_waits_for_garbage_and_then_counts_it_as_free(void **state)
{
    (void)state;
    world.said[1].now.left = 50 * MIB;
    for (uint32_t i = 1; i <= OSDS; i++) {
        world.said[i].pools_count = 1;
        world.said[i].pools[0] = (struct wire_room_pool){.pool = POOL, .used = 250 * MIB};
    }
    assert_int_equal(minutes_until_purge(0), 5);
    assert_int_equal(minutes_until_purge(MIB), 15);
    assert_int_equal(minutes_until_purge(-ETIMEDOUT), 15);
    assert_int_equal(minutes_until_purge(100 * MIB), 60);
}

/* A bit for the ID of each snapshot that has to go. */
static uint32_t snapshots_that_yield(void)
{
    uint32_t ids = 0;

    for (const struct map_snapshot *s = yield_next(&world.table, &world.map, POOL, 0); s != NULL;
         s = yield_next(&world.table, &world.map, POOL, s->id))
        ids |= 1u << s->id;
    return ids;
}

/* Run 2 has finished image 1, is reading the group of images 2 and 3, and has not reached image 4. */
static void a_quota_spares_only_the_group_that_a_backup_is_reading(void **state)
{
    struct map_image images[4];
    struct map_snapshot snapshots[] = {{.id = 1, .image = 2, .name = "~backup.9.1", .made_ms = 10},
                                       {.id = 2, .image = 4, .name = "~backup.9.1", .made_ms = 11},
                                       {.id = 3, .image = 1, .name = "~backup.9.2", .made_ms = 20},
                                       {.id = 4, .image = 2, .name = "~backup.9.2", .made_ms = 21},
                                       {.id = 5, .image = 3, .name = "~backup.9.2", .made_ms = 21},
                                       {.id = 6, .image = 1, .name = "monday", .made_ms = 22}};
    struct map_backup_target target = {.id = 9, .run_last = 2};
    struct map_backup_job job = {.target = 9, .kind = MAP_BACKUP_RUN, .is_running = true};
    const uint32_t all = 1 << 1 | 1 << 2 | 1 << 3 | 1 << 4 | 1 << 5;

    (void)state;
    for (uint32_t i = 0; i < COUNT_OF(images); i++)
        images[i] = (struct map_image){.id = i + 1, .pool = POOL};
    world.map.images = images;
    world.map.images_count = COUNT_OF(images);
    world.map.snapshots = snapshots;
    world.map.snapshots_count = COUNT_OF(snapshots);
    world.map.backup_targets = &target;
    world.map.backup_jobs = &job;
    world.map.backup_targets_count = world.map.backup_jobs_count = 1;
    world.said[1].pools_count = 1;
    world.said[1].pools[0] = (struct wire_room_pool){.pool = POOL, .used = 200 * MIB};

    world.pool.quota = 105 * MIB;
    assert_int_equal(snapshots_that_yield(), 0);
    world.pool.quota = 100 * MIB;
    assert_int_equal(snapshots_that_yield(), 1 << 2 | 1 << 3);
    job.is_running = false;
    assert_int_equal(snapshots_that_yield(), all);
    job.is_running = true;
    world.said[1].now.left = MIB;
    assert_int_equal(snapshots_that_yield(), all);
}

static void a_read_snapshot_goes_only_if_a_writer_would_fill_the_disks(void **state)
{
    static struct map_image images[] = {{.id = 1, .pool = POOL, .pen = 7}, {.id = 2, .pool = POOL}};
    static struct map_snapshot snapshots[] = {{.id = 3, .image = 1, .name = "~read.8"},
                                              {.id = 4, .image = 2, .name = "~read.9"}};
    static struct map_session session = {
        .id = 1ull << 32 | 1, .client = 7, .mode = SESSION_WRITING};
    static struct map_client writer = {.id = 7};

    (void)state;
    world.map.images = images;
    world.map.snapshots = snapshots;
    world.map.images_count = world.map.snapshots_count = 2;
    world.map.sessions = &session;
    world.map.clients = &writer;
    world.map.sessions_count = world.map.clients_count = 1;
    world.said[1].pools_count = 1;
    world.said[1].pools[0] = (struct wire_room_pool){.pool = POOL, .used = 200 * MIB};

    world.pool.quota = 100 * MIB;
    assert_int_equal(snapshots_that_yield(), 0);
    world.said[1].now.left = MIB;
    assert_int_equal(snapshots_that_yield(), 1 << 3);
}

static bool needs_space(void)
{
    return shortage_is_due(&world.table, &world.map, &world.pool);
}

/* Disk 3 has left the second PG. Snapshots of single blocks fill an index long before its disk. */
static void merges_stop_waiting_when_the_disks_or_their_indexes_are_nearly_full(void **state)
{
    static struct map_layer layer = {.id = 2, .root = 1, .pool = POOL, .folds = true};
    struct wire_osd_room *disk = &world.said[1].now;

    (void)state;
    world.map.level = META_LEVEL_ABSENT;
    world.map.layers = &layer;
    world.map.layers_count = 1;
    world.osds[2].up = false;
    world.pgs[1].set_count = world.pgs[1].former_count = 1;
    world.pgs[1].former[0].osd = 3;
    assert_false(needs_space());
    disk->left = 29 * MIB;
    assert_true(needs_space());
    disk->left = 150 * MIB;
    disk->small_left = 330;
    assert_false(needs_space());
    disk->small_left = 270;
    assert_true(needs_space());
    disk->freeing = 100 * MIB;
    assert_false(needs_space());
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup(name, set_up)
    const struct CMUnitTest tests[] = {
        TEST(a_pool_is_full_when_its_first_disk_is),
        TEST(usable_space_is_that_of_blocks_or_index_whichever_runs_out_first),
        TEST(a_disk_that_is_down_does_not_count),
        TEST(deleted_images_count_until_they_are_gone),
        TEST(a_quota_ends_before_the_disks_do),
        TEST(a_quota_spares_only_the_group_that_a_backup_is_reading),
        TEST(a_read_snapshot_goes_only_if_a_writer_would_fill_the_disks),
        TEST(merges_stop_waiting_when_the_disks_or_their_indexes_are_nearly_full),
        TEST(a_copy_of_the_table_is_its_own),
        TEST(the_trash_is_wanted_when_a_pool_gets_full),
        TEST(a_want_of_room_has_to_last),
        TEST(what_has_no_data_does_not_give_way),
        TEST(an_empty_clone_gives_way_for_its_original),
        TEST(the_trash_waits_for_garbage_and_then_counts_it_as_free),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
