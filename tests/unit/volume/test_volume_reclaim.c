/* How an owner frees dead data, in virtual time: beside dead PGs, without space, and under downloads. */

#include "tests/unit/volume/volume_world.h"

#include "meta/level.h"
#include "volume/schema.h"
#include "volume/bucket/bucket.h"

enum { OBJECT = 128 << 10, SIZE = 64 * OBJECT, PIN_MS = BUCKET_PIN_S * 1000, SOON_MS = 2500 };

static struct question question, waiting;

static void set_level(struct world *w, uint32_t level)
{
    w->level = level;
    for (uint32_t i = 0; i < PARTIES; i++)
        world_tell(w, i);
}

static void change_owner(struct world *w)
{
    w->owner = 3 - w->owner;
    set_level(w, w->level);
}

static uint64_t freed_after(struct world *w, uint64_t ms)
{
    world_pass(w, ms);
    return w->freed_bytes;
}

/* ---- Files ---- */

/* It succeeds promptly. */
static const struct fs_reply *ask(struct world *w, struct fs_request request)
{
    const uint64_t began_ns = sim_now(w->sim);

    question_start(w, &question, &request, request.op != FS_STATFS);
    question_wait(w, &question);
    assert_int_equal(question.call.result, 0);
    assert_int_equal(question.reply.status, 0);
    assert_in_range(sim_now(w->sim) - began_ns, 0, 500 * NS_PER_MS);
    return &question.reply;
}

static uint64_t create(struct world *w, const char *name, uint64_t size)
{
    const struct fs_request request = {.op = FS_CREATE,
                                       .file = FS_ROOT,
                                       .name = {name, strlen(name)},
                                       .set_mask = FS_SET_SIZE,
                                       .set.size = size};

    return ask(w, request)->attr.file;
}

static uint64_t create_and_remove(struct world *w, uint64_t size)
{
    const uint64_t file = create(w, "gone", size);

    ask(w, (struct fs_request){.op = FS_REMOVE, .file = FS_ROOT, .name = {"gone", 4}});
    return file;
}

static struct fs_request resize(uint64_t file, uint64_t size)
{
    return (struct fs_request){
        .op = FS_SETATTR, .file = file, .set_mask = FS_SET_SIZE, .set.size = size};
}

static uint64_t freeing(struct world *w)
{
    return ask(w, (struct fs_request){.op = FS_STATFS, .file = FS_ROOT, .plus = true})
        ->bytes_freeing;
}

static void only_the_objects_in_a_dead_pg_wait(void **state)
{
    struct world *w = world_create(1);

    (void)state;
    w->outage = (struct outage){create_and_remove(w, SIZE), 0, .is_in_map = true};
    create_and_remove(w, SIZE);
    assert_int_equal(freed_after(w, SOON_MS), 2 * SIZE - OBJECT);
    assert_int_equal(freed_after(w, 60000), 2 * SIZE - OBJECT); /* nothing is zeroed repeatedly */
    assert_int_equal(freeing(w), SIZE);
    w->outage.file = 0;
    world_pass(w, SOON_MS);
    assert_int_equal(freeing(w), 0);
    world_free(w);
}

static void zeros_that_hang_block_no_request_no_garbage_and_no_handover(void **state)
{
    struct world *w = world_create(1);

    (void)state;
    w->outage.file = create_and_remove(w, 1 << 30);
    world_pass(w, SOON_MS);
    create_and_remove(w, SIZE);
    assert_int_equal(freed_after(w, 6000), SIZE);
    for (int i = 0; i < 2; i++) {
        change_owner(w);
        world_pass(w, SOON_MS);
        assert_int_equal(freeing(w), 1 << 30);
    }
    w->outage.file = 0;
    assert_int_equal(freed_after(w, SOON_MS), SIZE + (1 << 30));
    assert_int_equal(freeing(w), 0);
    world_free(w);
}

static void truncate_beside_a_dead_pg(bool is_in_map)
{
    struct world *w = world_create(1);
    const uint64_t file = create(w, "file", SIZE), other = create(w, "other", SIZE);
    const struct fs_request grow = resize(file, SIZE);

    w->outage = (struct outage){file, SIZE / 2, .is_in_map = is_in_map};
    ask(w, resize(file, OBJECT));
    assert_int_equal(freeing(w), SIZE - OBJECT);
    ask(w, (struct fs_request){.op = FS_WRITE_CHECK, .file = file, .len = OBJECT});
    question_start(w, &waiting, &grow, true);
    for (int i = 0; i < 2; i++) {
        world_pass(w, SOON_MS);
        ask(w, resize(other, 0));
        ask(w, resize(other, SIZE));
        assert_int_equal(ask(w, (struct fs_request){.op = FS_READ_CHECK, .file = file})->attr.size,
                         OBJECT);
        change_owner(w);
    }
    assert_false(waiting.is_done);
    w->outage.file = 0;
    question_wait(w, &waiting);
    assert_int_equal(waiting.reply.attr.size, SIZE);
    assert_int_equal(freeing(w), 0);
    world_free(w);
}

static void only_growth_over_a_tail_waits_for_its_pg(void **state)
{
    (void)state;
    truncate_beside_a_dead_pg(true);
    truncate_beside_a_dead_pg(false);
}

static void zeros_that_a_failed_write_may_have_overtaken_are_repeated(void **state)
{
    struct world *w = world_create(1);
    const uint64_t file = w->outage.file = create(w, "file", SIZE);

    (void)state;
    ask(w, resize(file, 0));
    world_pass(w, SOON_MS);
    ask(w, (struct fs_request){.op = FS_NOT_WRITTEN, .file = file, .offset = OBJECT, .len = 1});
    w->outage.file = 0;
    assert_int_equal(freed_after(w, SOON_MS), 2 * SIZE);
    world_free(w);
}

static void without_space_for_a_commit_all_garbage_is_freed(void **state)
{
    enum { EMPTY = 1100, SMALL = 200 };
    const struct fs_request change = {.op = FS_MKDIR, .file = FS_ROOT, .name = {"new", 3}};
    struct world *w = world_create(1);

    (void)state;
    /* Cleaning rests after it has found no space, and meanwhile garbage piles up. */
    create_and_remove(w, 0);
    w->has_no_room = true;
    world_pass(w, SOON_MS);
    w->has_no_room = false;
    for (int i = 0; i < EMPTY + SMALL; i++)
        create_and_remove(w, i < EMPTY ? 0 : VFS_BLOCK);
    ask(w, resize(create(w, "file", SIZE), 0));
    w->has_no_room = true;
    assert_int_equal(w->freed_bytes, 0);
    question_start(w, &waiting, &change, true);
    assert_true(freed_after(w, 500) >= SIZE + SMALL * VFS_BLOCK);
    w->has_no_room = false;
    question_wait(w, &waiting);
    world_pass(w, 31000);
    assert_int_equal(freeing(w), 0);
    world_free(w);
}

/* ---- Buckets ---- */

static struct bucket_reply ask_bucket(struct world *w, struct bucket_request request)
{
    struct bucket_reply reply;

    request.bucket = (struct slice){"b", 1};
    request.key = (struct slice){"key", 3};
    question_send(w, &question,
                  bucket_request_encode(&request, question.request, sizeof(question.request)),
                  request.op != BUCKET_GET && request.op != BUCKET_PIN);
    question_wait(w, &question);
    assert_int_equal(question.call.result, 0);
    assert_int_equal(
        bucket_reply_decode((struct slice){question.answer, question.call.reply_len}, &reply), 0);
    return reply;
}

#define ASK(w, ...) ask_bucket(w, (struct bucket_request){__VA_ARGS__})

static void upload(struct world *w, enum bucket_op end)
{
    const struct bucket_content content = {ASK(w, .op = BUCKET_BEGIN).number, SIZE};

    assert_int_equal(
        ASK(w, end, .object.size = SIZE, .contents = &content, .contents_count = 1).status, 0);
}

/* With one object. */
static struct world *bucket_create(uint32_t level)
{
    struct world *w = world_create_of(MAP_VOLUME_BUCKETS, 1);

    set_level(w, level);
    assert_int_equal(ASK(w, .op = BUCKET_MAKE).status, 0);
    upload(w, BUCKET_PUT);
    return w;
}

static void an_object_that_nobody_reads_is_freed_at_once(void **state)
{
    struct world *w = bucket_create(META_LEVEL_LAST);

    (void)state;
    assert_int_equal(ASK(w, BUCKET_GET, .from = BUCKET_OBJECT_MAX).object.size, SIZE); /* HEAD */
    upload(w, BUCKET_PUT);
    upload(w, BUCKET_FORGET); /* its size was not declared */
    assert_int_equal(ASK(w, .op = BUCKET_TOTALS).bytes_freeing, SIZE + BUCKET_CONTENT_MAX);
    assert_int_equal(freed_after(w, SOON_MS), SIZE + BUCKET_CONTENT_MAX);
    assert_int_equal(ASK(w, .op = BUCKET_TOTALS).bytes_freeing, 0);
    world_free(w);
}

static void a_download_holds_its_own_object_while_it_renews_the_pin(void **state)
{
    struct world *w = bucket_create(META_LEVEL_LAST);
    const struct bucket_reply got = ASK(w, .op = BUCKET_GET);

    (void)state;
    upload(w, BUCKET_PUT);
    upload(w, BUCKET_PUT);
    for (int i = 0; i < 100; i++) {
        if (i % 40 == 39)
            change_owner(w);
        assert_int_equal(freed_after(w, PIN_MS - 100), SIZE);
        assert_int_equal(ASK(w, BUCKET_PIN, .body = got.number).status, 0);
    }
    assert_int_equal(ASK(w, .op = BUCKET_TOTALS).bytes_freeing, SIZE);
    assert_int_equal(ASK(w, BUCKET_GET, .id = got.object.id, .body = got.number).segments.len,
                     got.segments.len);

    assert_int_equal(freed_after(w, PIN_MS + SOON_MS), 2 * SIZE);
    change_owner(w);
    assert_int_equal(ASK(w, BUCKET_PIN, .body = got.number).status, -ENOENT);
    assert_int_equal(ASK(w, BUCKET_GET, .id = got.object.id, .body = got.number).status, -ENOENT);
    world_free(w);
}

static void downloads_from_before_an_upgrade_keep_their_timer(void **state)
{
    enum { TIMER_MS = BUCKET_GARBAGE_S * 1000 };
    struct world *w = bucket_create(SCHEMA_LEVEL_PINS - 1);

    (void)state;
    assert_int_equal(ASK(w, .op = BUCKET_GET).number, 0);
    set_level(w, META_LEVEL_LAST);
    upload(w, BUCKET_PUT);
    change_owner(w);
    assert_int_equal(freed_after(w, TIMER_MS), 0);
    assert_int_equal(freed_after(w, UINT64_C(2) * PIN_MS), SIZE);
    change_owner(w);
    upload(w, BUCKET_PUT);
    assert_int_equal(freed_after(w, UINT64_C(2) * PIN_MS), 2 * SIZE);
    world_free(w);
}

enum { RETRY_MS = 45000 }; /* pins expire, and cleaning tries again after it has found no space */

static void hold(struct world *w, uint64_t body)
{
    for (int ms = 0; ms < RETRY_MS; ms += 1000) {
        assert_int_equal(ASK(w, BUCKET_PIN, .body = body).status, 0);
        world_pass(w, 1000);
    }
}

static void deleted_objects_are_freed_without_a_commit_once_unpinned(void **state)
{
    struct world *w = bucket_create(META_LEVEL_LAST);
    const uint64_t held = ASK(w, .op = BUCKET_GET).number;

    (void)state;
    upload(w, BUCKET_PUT);
    const uint64_t lapsed = ASK(w, .op = BUCKET_GET).number;
    upload(w, BUCKET_PUT);
    w->has_no_room = true;
    hold(w, held);
    assert_int_equal(w->freed_files, 0); /* the next owner could not be warned */

    w->takes_headers = true;
    hold(w, held);
    assert_int_equal(w->freed_files, 1 << 2);
    assert_int_equal(ASK(w, BUCKET_PIN, .body = lapsed).status, -ENOENT);
    change_owner(w);
    assert_int_equal(ASK(w, BUCKET_PIN, .body = lapsed).status, -ENOENT);
    world_pass(w, PIN_MS - 1000);
    assert_int_equal(w->freed_files, 1 << 2);
    world_pass(w, RETRY_MS);
    assert_int_equal(w->freed_files, 1 << 1 | 1 << 2);

    w->has_no_room = false;
    world_pass(w, RETRY_MS);
    assert_int_equal(ASK(w, .op = BUCKET_TOTALS).bytes_freeing, 0);
    assert_int_equal(w->freed_files, 1 << 1 | 1 << 2);
    world_free(w);
}

static void an_aborted_upload_is_freed_without_a_commit_except_what_it_shares(void **state)
{
    struct world *w = bucket_create(META_LEVEL_LAST);
    const struct bucket_reply live = ASK(w, .op = BUCKET_GET);
    const uint64_t id = ASK(w, .op = BUCKET_UPLOAD).upload;
    const struct bucket_content own = {ASK(w, .op = BUCKET_BEGIN).number, SIZE};

    (void)state;
    assert_int_equal(ASK(w, BUCKET_PART_PUT, .upload = id, .part = 1, .object.size = SIZE,
                         .contents = &own, .contents_count = 1)
                         .status,
                     0);
    assert_int_equal(ASK(w, BUCKET_PART_COPY, .upload = id, .part = 2, .source_bucket = {"b", 1},
                         .source_key = {"key", 3}, .source_id = live.object.id, .source_len = SIZE)
                         .status,
                     0);
    assert_int_equal(ASK(w, BUCKET_ABORT, .upload = id).status, 0);
    w->has_no_room = w->takes_headers = true;
    world_pass(w, RETRY_MS);
    assert_int_equal(w->freed_files, UINT64_C(1) << own.number);
    change_owner(w);
    assert_int_equal(ASK(w, BUCKET_PIN, .body = live.number).status, 0);
    world_free(w);
}

static void a_volume_without_space_can_be_read_after_an_upgrade(void **state)
{
    struct world *w = bucket_create(SCHEMA_LEVEL_PINS - 1);

    (void)state;
    w->has_no_room = true;
    w->level = META_LEVEL_LAST;
    change_owner(w);
    const struct bucket_reply got = ASK(w, .op = BUCKET_GET);
    assert_int_equal(got.object.size, SIZE);
    assert_int_equal(got.number, 0);
    w->has_no_room = false;
    assert_int_equal(ASK(w, .op = BUCKET_FORGET).status, 0); /* any change raises the level */
    assert_int_not_equal(ASK(w, .op = BUCKET_GET).number, 0);
    world_free(w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_objects_in_a_dead_pg_wait),
        cmocka_unit_test(zeros_that_hang_block_no_request_no_garbage_and_no_handover),
        cmocka_unit_test(only_growth_over_a_tail_waits_for_its_pg),
        cmocka_unit_test(zeros_that_a_failed_write_may_have_overtaken_are_repeated),
        cmocka_unit_test(without_space_for_a_commit_all_garbage_is_freed),
        cmocka_unit_test(an_object_that_nobody_reads_is_freed_at_once),
        cmocka_unit_test(a_download_holds_its_own_object_while_it_renews_the_pin),
        cmocka_unit_test(downloads_from_before_an_upgrade_keep_their_timer),
        cmocka_unit_test(deleted_objects_are_freed_without_a_commit_once_unpinned),
        cmocka_unit_test(an_aborted_upload_is_freed_without_a_commit_except_what_it_shares),
        cmocka_unit_test(a_volume_without_space_can_be_read_after_an_upgrade),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
