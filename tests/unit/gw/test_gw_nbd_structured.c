/* Structured replies: what a READ is answered with, and how errors are told. */

#include "tests/unit/gw/nbd_world.h"

static void hear_hole(struct peer *p, uint64_t cookie, uint64_t offset, uint32_t size, bool is_last)
{
    uint32_t len;
    const uint8_t *at = hear_chunk(p, HOLE, cookie, is_last, &len);

    assert_int_equal(len, 12);
    assert_int_equal(be_at(at, 8), offset);
    assert_int_equal(be_at(at + 8, 4), size);
}

static void hear_data(struct peer *p, uint64_t cookie, uint64_t offset, uint32_t size, bool is_last)
{
    uint32_t len;
    const uint8_t *at = hear_chunk(p, DATA, cookie, is_last, &len);

    assert_int_equal(len, 8 + size);
    assert_int_equal(be_at(at, 8), offset);
    assert_memory_equal(at + 8, p->rig->disk + offset, size);
}

static void hear_error(struct peer *p, uint64_t cookie, enum nbd_error error, const char *text)
{
    uint32_t len;
    const uint8_t *at = hear_chunk(p, ERROR, cookie, true, &len);

    assert_int_equal(be_at(at, 4), error);
    assert_int_equal(be_at(at + 4, 2), len - 6);
    assert_non_null(memmem(at + 6, len - 6, text, strlen(text)));
}

static void read_is_chunks_of_data_and_holes(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    r.is_automatic = true;
    struct peer *p = peer_open_structured(&r);
    r.disk[100] = 1;
    r.disk[(256 << 10) - 1] = 1;
    say_command(p, NBD_READ, 1, 0, 512);
    run(&r, 50);
    hear_data(p, 1, 0, 512, true);
    say_command(p, NBD_READ, 2, 4096, 4096);
    run(&r, 50);
    hear_hole(p, 2, 4096, 4096, true);
    say_command(p, NBD_READ, 3, 0, 384 << 10);
    run(&r, 50);
    hear_data(p, 3, 0, 128 << 10, false);
    hear_data(p, 3, 128 << 10, 128 << 10, false);
    hear_hole(p, 3, 256 << 10, 128 << 10, true);
    say_command(p, NBD_READ, 4, 0, 0);
    run(&r, 50);
    uint32_t len;
    hear_chunk(p, NONE, 4, true, &len);
    assert_int_equal(heard(p), 0);
    rig_deinit(&r);
}

static void read_in_one_chunk_is_not_cut_where_objects_end(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    r.is_automatic = true;
    struct peer *p = peer_open_structured(&r);
    memset(r.disk, 7, 512 << 10);
    say_command_with(p, NBD_READ, NBD_DF, 1, 1000, 128 << 10);
    say_command_with(p, NBD_READ, NBD_DF, 2, 1000, (128 << 10) + 1);
    run(&r, 100);
    hear_error(p, 2, NBD_EOVERFLOW, "128 KiB");
    hear_data(p, 1, 1000, 128 << 10, true);
    rig_deinit(&r);
}

static void error_has_a_text_and_success_stays_simple(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    struct peer *p = peer_open_structured(&r);
    say_command(p, NBD_TRIM, 1, 0, 4096);
    say_command(p, NBD_CACHE, 2, 0, 4096);
    say_command(p, NBD_WRITE_ZEROES, 3, SIZE, 4096);
    run(&r, 100);
    assert_int_equal(hear_reply(p, NBD_OK), 2);
    hear_error(p, 3, NBD_ENOSPC, "beyond the end");
    assert_int_equal(r.pending_count, 1);
    rig_answer(&r, 0, -ENOSPC);
    run(&r, 100);
    hear_error(p, 1, NBD_ENOSPC, "no space");
    assert_int_equal(heard(p), 0);
    rig_deinit(&r);
}

static void data_of_a_write_with_a_flag_of_reads_is_dropped(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    r.is_automatic = true;
    struct peer *p = peer_open_structured(&r);
    say_command_with(p, NBD_WRITE, NBD_DF, 1, 0, 1 << 20);
    say(p, r.disk, 1 << 20);
    say_command(p, NBD_READ, 2, 0, 4096);
    run(&r, 100);
    hear_error(p, 1, NBD_EINVAL, "flag");
    hear_hole(p, 2, 0, 4096, true);
    assert_int_equal(rig_status(&r).memory_bytes, 0);
    rig_deinit(&r);
}

/* A simple reply could only end the connection. */
static void late_error_of_a_long_read_is_its_last_chunk(void **state)
{
    (void)state;
    struct rig r;

    rig_init(&r, 1, 0);
    struct peer *p = peer_open_structured(&r);
    memset(r.disk, 7, 4 << 20);
    say_command(p, NBD_READ, 1, 0, 4 << 20);
    run(&r, 50);
    assert_int_equal(r.pending_count, 8);
    while (r.pending_count > 0)
        rig_answer(&r, 0, 0);
    run(&r, 50);
    for (uint64_t i = 0; i < 8; i++)
        hear_data(p, 1, i * (128 << 10), 128 << 10, false);
    assert_int_equal(r.pending_count, 16);
    rig_answer(&r, 3, -ENODATA);
    run(&r, 50);
    assert_int_equal(heard(p), 0); /* the others have not come back yet */
    while (r.pending_count > 0)
        rig_answer(&r, 0, 0);
    say_command(p, NBD_READ, 2, 0, 4096);
    run(&r, 50);
    hear_error(p, 1, NBD_EIO, "no replica");
    rig_answer(&r, 0, 0);
    run(&r, 50);
    hear_data(p, 2, 0, 4096, true);
    assert_false(p->is_closed);
    assert_int_equal(rig_status(&r).errors_total, 1);
    assert_int_equal(rig_status(&r).memory_bytes, 0);
    rig_deinit(&r);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(read_is_chunks_of_data_and_holes),
        cmocka_unit_test(read_in_one_chunk_is_not_cut_where_objects_end),
        cmocka_unit_test(error_has_a_text_and_success_stays_simple),
        cmocka_unit_test(data_of_a_write_with_a_flag_of_reads_is_dropped),
        cmocka_unit_test(late_error_of_a_long_read_is_its_last_chunk),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
