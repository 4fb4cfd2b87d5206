/* What is found on a disk, and what is left of it when the disk was wiped: on files. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/stat.h>
#include <unistd.h>

#include "io/disks.h"

#define SIZE (64ull << 20)

struct disk {
    struct loop *loop;
    struct loop_file *file;
    char path[64];
};

static int setup(void **state)
{
    static struct disk d;

    strcpy(d.path, "/tmp/skerry-test-disks-XXXXXX");
    close(mkstemp(d.path));
    assert_int_equal(loop_create(&d.loop, LOOP_UV, 8), 0);
    assert_int_equal(loop_file_open(d.loop, d.path, LOOP_FILE_WRITE, &d.file), 0);
    assert_int_equal(loop_file_resize(d.file, SIZE, false), 0);
    *state = &d;
    return 0;
}

static int teardown(void **state)
{
    struct disk *d = *state;

    loop_file_close(d->file);
    loop_destroy(d->loop);
    unlink(d->path);
    return 0;
}

static void put(struct disk *d, uint64_t at, const char *text)
{
    assert_int_equal(loop_write_now(d->file, text, strlen(text), at), strlen(text));
}

static void assert_holds(struct disk *d, const char *expected)
{
    char what[DISK_HOLDS_MAX];

    assert_int_equal(disk_holds(d->file, what), 0);
    assert_string_equal(what, expected);
}

static void zeros_are_nothing_and_an_empty_file_too(void **state)
{
    struct disk *d = *state;

    assert_holds(d, "");
    assert_int_equal(loop_file_resize(d->file, 0, false), 0);
    assert_holds(d, "");
    assert_int_equal(disk_wipe(d->file), 0);
}

static void data_without_a_signature_is_data(void **state)
{
    put(*state, 60 << 10, "diary");
    assert_holds(*state, "data of an unknown kind");
}

static void data_anywhere_in_a_file_is_data(void **state)
{
    static const uint64_t offsets[] = {1 << 20, SIZE / 2 - 1, SIZE - 1};
    struct disk *d = *state;

    for (size_t i = 0; i < sizeof(offsets) / sizeof(offsets[0]); i++) {
        put(d, offsets[i], "x");
        assert_holds(d, "data of an unknown kind");
        assert_int_equal(loop_write_now(d->file, "", 1, offsets[i]), 1);
        assert_holds(d, "");
    }
}

/* Swap space has its signature at the end of the first page, VMFS at 1 MiB. */
static void several_signatures_are_all_named(void **state)
{
    struct disk *d = *state;
    char label[] = "\x01\0\0\0\xff\0\0\0";

    assert_int_equal(loop_write_now(d->file, label, 8, 1024), 8);
    put(d, 4096 - 10, "SWAPSPACE2");
    put(d, 1024 + 28, "spare");
    assert_holds(d, "swap (spare)");
    assert_int_equal(loop_write_now(d->file, "\x0d\xd0\x01\xc0", 4, 1 << 20), 4);
    assert_holds(d, "VMFS_volume_member, swap (spare)");
}

static void a_wiped_disk_is_empty_at_both_ends_and_stays_sparse(void **state)
{
    struct disk *d = *state;
    struct stat st;
    char byte;

    put(d, 0, "first");
    put(d, SIZE - 4, "last");
    put(d, SIZE / 2, "middle");
    assert_int_equal(disk_wipe(d->file), 0);
    assert_int_equal(loop_read_now(d->file, &byte, 1, 0), 1);
    assert_int_equal(byte, 0);
    assert_int_equal(loop_read_now(d->file, &byte, 1, SIZE - 1), 1);
    assert_int_equal(byte, 0);
    assert_int_equal(loop_read_now(d->file, &byte, 1, SIZE / 2), 1);
    assert_int_equal(byte, 'm');
    assert_int_equal(stat(d->path, &st), 0);
    assert_true(st.st_blocks * 512 < 1 << 20);
}

/* A write lease blocks whoever else opens the file. */
static void who_says_nothing_holds_up_nobody(void **state)
{
    struct disk *d = *state;
    char silent[80], missing[80];

    snprintf(silent, sizeof(silent), "%s.leased", d->path);
    snprintf(missing, sizeof(missing), "%s.missing", d->path);
    signal(SIGIO, SIG_IGN);
    const int fd = open(silent, O_RDWR | O_CREAT | O_EXCL, 0600);
    assert_int_equal(fcntl(fd, F_SETLEASE, F_WRLCK), 0);
    assert_true(disk_answers(d->path, 10));
    assert_true(disk_answers(missing, 10)); /* an error is an answer */
    assert_false(disk_answers(silent, 1));
    assert_false(disk_answers(silent, 1)); /* … at once: it had its time */
    assert_true(disk_answers(d->path, 10));

    close(fd);
    assert_true(disk_answers(silent, 10));
    unlink(silent);
}

/* As in sysfs: dm-1 lies on dm-0, and that on sda and then on ram0 as well. */
static void a_ram_disk_is_found_below_other_devices(void **state)
{
    static const char *const folders[] = {"virtual", "virtual/block", "virtual/block/ram0",
                                          "sda",     "dm-0",          "dm-0/slaves",
                                          "dm-1",    "dm-1/slaves"};
    static const char *const links[][2] = {{"../../dm-0", "dm-1/slaves/dm-0"},
                                           {"../../sda", "dm-0/slaves/sda"},
                                           {"../../virtual/block/ram0", "dm-0/slaves/ram0"}};
    char sys[] = "/tmp/skerry-test-sys-XXXXXX", top[64];
    bool is_ram[COUNT_OF(links)];

    (void)state;
    assert_non_null(mkdtemp(sys));
    const int at = open(sys, O_DIRECTORY | O_CLOEXEC);
    snprintf(top, sizeof(top), "%s/dm-1", sys);
    for (size_t i = 0; i < COUNT_OF(folders); i++)
        assert_int_equal(mkdirat(at, folders[i], 0700), 0);
    for (size_t i = 0; i < COUNT_OF(links); i++) {
        assert_int_equal(symlinkat(links[i][0], at, links[i][1]), 0);
        is_ram[i] = disk_folder_is_ram(top);
    }
    for (size_t i = 0; i < COUNT_OF(links); i++)
        unlinkat(at, links[i][1], 0);
    for (size_t i = COUNT_OF(folders); i-- > 0;)
        unlinkat(at, folders[i], AT_REMOVEDIR);
    close(at);
    rmdir(sys);
    assert_true(!is_ram[0] && !is_ram[1] && is_ram[2]);
}

static void put_line(int at, const char *name, const char *text)
{
    const int fd = openat(at, name, O_WRONLY | O_CREAT | O_TRUNC, 0600);

    assert_true(dprintf(fd, "%s\n", text) > 0);
    close(fd);
}

/* A partition of md0, whose member is a partition of loop0. */
static void ram_is_found_behind_partitions_and_loop_devices(void **state)
{
    static const char *const folders[] = {"md0",   "md0/p1",   "md0/slaves",
                                          "loop0", "loop0/p1", "loop0/loop"};
    static const char *const files[] = {"md0/p1/partition", "loop0/p1/partition", "md0/slaves/p1",
                                        "loop0/loop/backing_file"};
    static const char *const backings[] = {"/proc/version", "/dev/shm", "/memfd:log (deleted)"};
    char sys[] = "/tmp/skerry-test-sys-XXXXXX", top[64];
    bool is_ram[COUNT_OF(backings)];

    (void)state;
    assert_non_null(mkdtemp(sys));
    const int at = open(sys, O_DIRECTORY | O_CLOEXEC);
    snprintf(top, sizeof(top), "%s/md0/p1", sys);
    for (size_t i = 0; i < COUNT_OF(folders); i++)
        assert_int_equal(mkdirat(at, folders[i], 0700), 0);
    put_line(at, files[0], "1");
    put_line(at, files[1], "1");
    assert_int_equal(symlinkat("../../loop0/p1", at, files[2]), 0);
    for (size_t i = 0; i < COUNT_OF(backings); i++) {
        put_line(at, files[3], backings[i]);
        is_ram[i] = disk_folder_is_ram(top);
    }
    for (size_t i = 0; i < COUNT_OF(files); i++)
        unlinkat(at, files[i], 0);
    for (size_t i = COUNT_OF(folders); i-- > 0;)
        unlinkat(at, folders[i], AT_REMOVEDIR);
    close(at);
    rmdir(sys);
    assert_true(!is_ram[0] && is_ram[1] && is_ram[2]);
}

static void put_bytes(int at, const char *name, const void *bytes, size_t len)
{
    const int fd = openat(at, name, O_WRONLY | O_CREAT | O_TRUNC, 0600);

    assert_int_equal(write(fd, bytes, len), len);
    close(fd);
}

/* dm-0 lies on a partition of sda, and later on sdb too. */
static void a_drive_is_named_in_printable_text_through_other_devices(void **state)
{
    static const char *const folders[] = {"dm-0", "dm-0/slaves", "sda", "sda/device", "sda/sda1"};
    static const char *const files[] = {"dm-0/slaves/sda1", "dm-0/slaves/sdb", "sda/sda1/partition",
                                        "sda/device/model", "sda/device/vpd_pg80"};
    static const char page[] = "\0\x80\0\x0c    ZC11\0\0\0";
    char sys[] = "/tmp/skerry-test-sys-XXXXXX", top[64], bytes[300];
    struct disk_label usual, strange, several;

    (void)state;
    assert_non_null(mkdtemp(sys));
    const int at = open(sys, O_DIRECTORY | O_CLOEXEC);
    snprintf(top, sizeof(top), "%s/dm-0", sys);
    for (size_t i = 0; i < COUNT_OF(folders); i++)
        assert_int_equal(mkdirat(at, folders[i], 0700), 0);
    assert_int_equal(symlinkat("../../sda/sda1", at, files[0]), 0);
    put_line(at, files[2], "1");
    put_line(at, files[3], "ST4000  \033[2J\xff ");
    put_bytes(at, files[4], page, sizeof(page));
    disk_folder_label(top, &usual);
    for (int byte = 0; byte <= UINT8_MAX; byte++) {
        put_bytes(at, files[4], memset(bytes, byte, sizeof(bytes)), sizeof(bytes));
        disk_folder_label(top, &strange);
        assert_true(strnlen(strange.serial, sizeof(strange.serial)) < sizeof(strange.serial));
        for (const char *c = strange.serial; *c != '\0'; c++)
            assert_in_range(*c, ' ', '~');
    }
    assert_int_equal(symlinkat("../../sda", at, files[1]), 0);
    disk_folder_label(top, &several);
    for (size_t i = 0; i < COUNT_OF(files); i++)
        unlinkat(at, files[i], 0);
    for (size_t i = COUNT_OF(folders); i-- > 0;)
        unlinkat(at, folders[i], AT_REMOVEDIR);
    close(at);
    rmdir(sys);
    assert_string_equal(usual.model, "ST4000 ?[2J?");
    assert_string_equal(usual.serial, "ZC11");
    assert_string_equal(several.serial, "");
}

/* dm-0 lies on sda, which goes offline, returns, and is pulled out. */
static void a_disk_that_is_cut_off_is_found_below_another_device(void **state)
{
    static const char *const folders[] = {"dm-0", "dm-0/slaves", "sda", "sda/device"};
    static const char *const states[] = {"running\n", "offline\n", "Connected\n"};
    char sys[] = "/tmp/skerry-test-sys-XXXXXX", top[64];
    bool is_cut_off[COUNT_OF(states)];

    (void)state;
    assert_non_null(mkdtemp(sys));
    const int at = open(sys, O_DIRECTORY | O_CLOEXEC);
    snprintf(top, sizeof(top), "%s/dm-0", sys);
    for (size_t i = 0; i < COUNT_OF(folders); i++)
        assert_int_equal(mkdirat(at, folders[i], 0700), 0);
    assert_int_equal(symlinkat("../../sda", at, "dm-0/slaves/sda"), 0);
    for (size_t i = 0; i < COUNT_OF(states); i++) {
        const int fd = openat(at, "sda/device/state", O_WRONLY | O_CREAT | O_TRUNC, 0600);
        assert_int_equal(write(fd, states[i], strlen(states[i])), strlen(states[i]));
        close(fd);
        is_cut_off[i] = disk_folder_is_cut_off(top);
    }
    unlinkat(at, "sda/device/state", 0);
    unlinkat(at, "sda/device", AT_REMOVEDIR);
    unlinkat(at, "sda", AT_REMOVEDIR);
    const bool is_gone = disk_folder_is_cut_off(top);
    unlinkat(at, "dm-0/slaves/sda", 0);
    unlinkat(at, "dm-0/slaves", AT_REMOVEDIR);
    unlinkat(at, "dm-0", AT_REMOVEDIR);
    close(at);
    rmdir(sys);
    assert_true(!is_cut_off[0] && is_cut_off[1] && !is_cut_off[2] && is_gone);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(zeros_are_nothing_and_an_empty_file_too, setup, teardown),
        cmocka_unit_test_setup_teardown(data_without_a_signature_is_data, setup, teardown),
        cmocka_unit_test_setup_teardown(data_anywhere_in_a_file_is_data, setup, teardown),
        cmocka_unit_test_setup_teardown(several_signatures_are_all_named, setup, teardown),
        cmocka_unit_test_setup_teardown(a_wiped_disk_is_empty_at_both_ends_and_stays_sparse, setup,
                                        teardown),
        cmocka_unit_test(a_ram_disk_is_found_below_other_devices),
        cmocka_unit_test(ram_is_found_behind_partitions_and_loop_devices),
        cmocka_unit_test(a_drive_is_named_in_printable_text_through_other_devices),
        cmocka_unit_test(a_disk_that_is_cut_off_is_found_below_another_device),
        cmocka_unit_test_setup_teardown(who_says_nothing_holds_up_nobody, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
