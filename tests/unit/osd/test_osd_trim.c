/* What a client trims or zeroes in pieces of less than a block (osd/trim.c, osd/write.c). */

#include "tests/unit/osd/osd_world.h"

enum { SECTOR = 512 };

/* The object has its first two blocks. */
static void begin(void)
{
    activate();
    grant_leases();
    world->version = osd_version(4, 7);
    world->present = 3;
}

static struct request *trim(uint64_t seq, uint32_t offset, uint32_t len)
{
    world->io_flags = WIRE_OSD_TRIM;
    struct request *r = client_io(WIRE_OSD_ZERO, seq, offset, len);
    world->io_flags = 0;
    return r;
}

/* It was answered at once, and nothing was written for it. */
static void expect_noted(const struct request *r)
{
    assert_true(r->answered);
    assert_int_equal(r->status, 0);
}

static void small_trims_are_cheap_and_free_a_block_in_the_end(void **state)
{
    (void)state;
    begin();
    for (uint32_t i = 0; i < STORE_BLOCK / SECTOR - 1; i++)
        expect_noted(trim(1 + i, i * SECTOR, SECTOR));
    assert_int_equal(world->writes_count, 0);

    struct request *last = trim(100, STORE_BLOCK - SECTOR, SECTOR + 100); /* and of the next one */
    assert_false(last->answered);
    assert_int_equal(world->writes_count, 1);
    assert_int_equal(world->writes[0]->kind, STORE_ZERO);
    assert_int_equal(world->writes[0]->offset, 0);
    assert_int_equal(world->writes[0]->len, STORE_BLOCK);
    answer_write(0);
    assert_int_equal(last->status, 0);

    world->present = 2;
    assert_false(trim(101, STORE_BLOCK + 100, STORE_BLOCK - 100)->answered);
    assert_int_equal(world->writes[1]->kind, STORE_DELETE);
}

static void small_trims_may_go_backwards(void **state)
{
    (void)state;
    begin();
    expect_noted(trim(1, 3000, STORE_BLOCK - 3000));
    expect_noted(trim(2, 10, 2990));
    assert_false(trim(3, 0, 10)->answered);
    assert_int_equal(world->writes[0]->offset, 0);
}

/* What is new would go with what was trimmed before it. */
static void what_is_written_is_trimmed_no_more(void **state)
{
    (void)state;
    begin();
    expect_noted(trim(1, 0, SECTOR));
    client_write(2);
    answer_write(0);
    expect_noted(trim(3, SECTOR, STORE_BLOCK - SECTOR));
    assert_int_equal(world->writes_count, 1);
}

static void a_trim_that_comes_late_is_not_noted_again(void **state)
{
    (void)state;
    begin();
    expect_noted(trim(1, 0, SECTOR));
    client_write(2);
    answer_write(0);
    expect_noted(trim(1, 0, SECTOR));
    expect_noted(trim(3, SECTOR, STORE_BLOCK - SECTOR));
    assert_int_equal(world->writes_count, 1);
}

/* Another primary may have written meanwhile. */
static void trims_end_with_the_epoch(void **state)
{
    (void)state;
    begin();
    expect_noted(trim(1, 0, SECTOR));
    lose_osd_3();
    world_run(30);
    expect_noted(trim(2, SECTOR, STORE_BLOCK - SECTOR));
    assert_int_equal(world->writes_count, 0);
}

static void trims_of_another_object_do_not_count(void **state)
{
    (void)state;
    begin();
    struct wire_osd_io io = {.image = IMAGE, .len = SECTOR};
    struct osd_pg *pg = osd_pg_find(world->osd, PG_ID);

    assert_true(osd_trim_note(pg, &io));
    for (io.object = 1; io.object < 5000; io.object++) {
        io.offset = SECTOR;
        io.len = STORE_BLOCK - SECTOR;
        assert_true(osd_trim_note(pg, &io));
    }
}

/* Its PG was split, and the new one comes to the same epoch. */
static void trims_end_with_the_group(void **state)
{
    (void)state;
    begin();
    struct osd_pg *pg = osd_pg_find(world->osd, PG_ID), later = *pg;
    struct wire_osd_io io = {.image = IMAGE, .len = SECTOR};

    later.id++;
    assert_true(osd_trim_note(pg, &io));
    io.offset = SECTOR;
    io.len = STORE_BLOCK - SECTOR;
    assert_true(osd_trim_note(&later, &io));
}

/* ---- Zeros are no hint: they have to be there ---- */

static void answer_merge(uint8_t rest)
{
    memset(world->read->buf, 0, world->read->len);
    ((uint8_t *)world->read->buf)[STORE_BLOCK - 1] = rest;
    answer_read();
}

static void zeros_that_leave_zeros_free_the_block(void **state)
{
    (void)state;
    begin();
    client_io(WIRE_OSD_ZERO, 1, 0, SECTOR);
    answer_merge(1);
    assert_int_equal(world->writes[0]->kind, STORE_WRITE);
    answer_write(0);
    client_io(WIRE_OSD_ZERO, 2, SECTOR, SECTOR);
    answer_merge(0);
    assert_int_equal(world->writes[1]->kind, STORE_ZERO);
    assert_int_equal(world->writes[1]->len, STORE_BLOCK);
    answer_write(1);
    world->present = 1;
    client_io(WIRE_OSD_ZERO, 3, SECTOR, SECTOR);
    answer_merge(0);
    assert_int_equal(world->writes[2]->kind, STORE_DELETE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(small_trims_are_cheap_and_free_a_block_in_the_end),
        TEST(small_trims_may_go_backwards),
        TEST(what_is_written_is_trimmed_no_more),
        TEST(a_trim_that_comes_late_is_not_noted_again),
        TEST(trims_end_with_the_epoch),
        TEST(trims_end_with_the_group),
        TEST(trims_of_another_object_do_not_count),
        TEST(zeros_that_leave_zeros_free_the_block),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
