/* Which images a worker may take for the remains of an interrupted mkfs. A file stands for the device. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "kube/csi/format_mark.h"

enum { SIZE = 16 << 20, EXT4_MAGIC_AT = 1080, XFS_IN_PROGRESS_AT = 126 };

static int file;
static char path[32];
static const struct format_mark mark = {path, "k8s-pvc-1", SIZE};

static int set_up(void **state)
{
    (void)state;
    file = memfd_create("image", 0);
    snprintf(path, sizeof(path), "/proc/self/fd/%d", file);
    return ftruncate(file, SIZE);
}

static int tear_down(void **state)
{
    (void)state;
    return close(file);
}

static void put(const char *bytes, size_t len, off_t offset)
{
    assert_int_equal(pwrite(file, bytes, len, offset), len);
}

static void data_without_a_superblock_is_unfinished_only_while_it_is_marked(void **state)
{
    (void)state;
    put("inodes", 6, 1 << 20);
    assert_int_equal(format_mark_read(&mark), FORMAT_UNMARKED);
    assert_int_equal(format_mark_write(&mark), 0);
    assert_int_equal(format_mark_read(&mark), FORMAT_UNFINISHED);
    assert_int_equal(format_mark_erase(&mark), 0);
    assert_int_equal(format_mark_read(&mark), FORMAT_UNMARKED);
}

static void a_clone_does_not_inherit_the_mark(void **state)
{
    (void)state;
    assert_int_equal(format_mark_write(&mark), 0);
    assert_int_equal(format_mark_read(&(struct format_mark){path, "k8s-pvc-2", SIZE}),
                     FORMAT_UNMARKED);
    assert_int_equal(format_mark_read(&(struct format_mark){path, "k8s-pvc-", SIZE}),
                     FORMAT_UNMARKED);
}

static void a_marked_ext4_with_any_part_of_a_superblock_is_finished(void **state)
{
    (void)state;
    assert_int_equal(format_mark_write(&mark), 0);
    put("\x53\xef", 2, EXT4_MAGIC_AT);
    assert_int_equal(format_mark_read(&mark), FORMAT_FINISHED);
    put("\0", 1, EXT4_MAGIC_AT);
    assert_int_equal(format_mark_read(&mark), FORMAT_FINISHED);
}

static void a_marked_xfs_is_unfinished_until_mkfs_clears_its_flag(void **state)
{
    (void)state;
    assert_int_equal(format_mark_write(&mark), 0);
    put("XFSB", 4, 0);
    put("\1", 1, XFS_IN_PROGRESS_AT);
    assert_int_equal(format_mark_read(&mark), FORMAT_UNFINISHED);
    put("\0", 1, XFS_IN_PROGRESS_AT);
    assert_int_equal(format_mark_read(&mark), FORMAT_FINISHED);
}

static void a_device_that_cannot_be_read_is_unmarked(void **state)
{
    (void)state;
    assert_int_equal(format_mark_write(&mark), 0);
    assert_int_equal(ftruncate(file, format_mark_offset(&mark) + 100), 0);
    assert_int_equal(format_mark_read(&mark), FORMAT_UNMARKED);
    assert_int_equal(format_mark_read(&(struct format_mark){path, mark.volume, 4096}),
                     FORMAT_UNMARKED);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(data_without_a_superblock_is_unfinished_only_while_it_is_marked),
        TEST(a_clone_does_not_inherit_the_mark),
        TEST(a_marked_ext4_with_any_part_of_a_superblock_is_finished),
        TEST(a_marked_xfs_is_unfinished_until_mkfs_clears_its_flag),
        TEST(a_device_that_cannot_be_read_is_unmarked),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
