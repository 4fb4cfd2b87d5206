/*
 * What NFSv4.2 adds, as Linux programs see it: extended attributes, holes and copies.
 *
 *   v42 FOLDER SAME_FOLDER_THROUGH_ANOTHER_MOUNT
 */

#include <linux/fs.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/xattr.h>

#include "must.h"

#define MIB ((off_t)1 << 20)

enum { PUNCH = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, LIST_BYTES = 128 * 256 };

static char other[256], bytes[1 << 16];

static void attributes_of_a_stranger(void)
{
    MUST(getxattr("file", "user.a", bytes, 9) == 3);
    REFUSED(EACCES, setxattr("file", "user.b", "", 0, 0));
    REFUSED(EACCES, removexattr("file", "user.a"));
}

static void attributes(void)
{
    put("file", O_EXCL, "data");
    MUST(listxattr("file", NULL, 0) == 0);
    REFUSED(ENODATA, getxattr("file", "user.a", bytes, 9));
    REFUSED(ENODATA, setxattr("file", "user.a", "one", 3, XATTR_REPLACE));
    MUST(setxattr("file", "user.a", "one", 3, XATTR_CREATE) == 0);
    REFUSED(EEXIST, setxattr("file", "user.a", "two", 3, XATTR_CREATE));
    MUST(getxattr(other, "user.a", bytes, 9) == 3 && memcmp(bytes, "one", 3) == 0);
    REFUSED(ERANGE, getxattr(other, "user.a", bytes, 2));
    MUST(setxattr("file", "user.a", "two", 3, XATTR_REPLACE) == 0);
    MUST(getxattr(other, "user.a", bytes, 9) == 3 && memcmp(bytes, "two", 3) == 0);
    MUST(listxattr(other, bytes, 7) == 7 && strcmp(bytes, "user.a") == 0);
    as_user(attributes_of_a_stranger);
    MUST(removexattr("file", "user.a") == 0);
    REFUSED(ENODATA, getxattr(other, "user.a", bytes, 9));
    MUST(setxattr(".", "user.empty", "", 0, 0) == 0 && getxattr(".", "user.empty", NULL, 0) == 0);
    REFUSED(EOPNOTSUPP, setxattr("file", "trusted.a", "", 0, 0));
}

static void limits_of_attributes(void)
{
    char name[256];
    int count = 0;

    MUST(setxattr("file", "user.large", bytes, 4096, 0) == 0);
    MUST(getxattr(other, "user.large", bytes, sizeof(bytes)) == 4096);
    REFUSED(E2BIG, setxattr("file", "user.large", bytes, 4097, 0));
    REFUSED(E2BIG, setxattr("file", "user.large", bytes, sizeof(bytes), 0));
    MUST(removexattr("file", "user.large") == 0);
    do
        snprintf(name, sizeof(name), "user.%0250d", count);
    while (setxattr("file", name, "v", 1, 0) == 0 && ++count < 1000);
    MUST(errno == E2BIG && count == 128);
    MUST(listxattr(other, NULL, 0) == LIST_BYTES);
    MUST(listxattr("file", bytes, LIST_BYTES) == LIST_BYTES);
}

static blkcnt_t kib_of(const char *path)
{
    return stat_of(path).st_blocks / 2;
}

static void holes(void)
{
    const off_t far = (off_t)1 << 40;
    const int fd = open("file", O_RDWR | O_TRUNC);

    memset(bytes, 'x', sizeof(bytes));
    REFUSED(ENXIO, lseek(fd, 0, SEEK_HOLE));
    MUST(fallocate(fd, 0, 0, 16 * MIB) == 0 && kib_of(other) == 16 << 10);
    MUST(pwrite(fd, bytes, sizeof(bytes), MIB) == sizeof(bytes));
    MUST(fallocate(fd, PUNCH, 0, MIB + 100) == 0 && fallocate(fd, PUNCH, 2 * MIB, far) == 0);
    MUST(stat_of(other).st_size == 16 * MIB && kib_of(other) == 1 << 10);
    MUST(lseek(fd, 0, SEEK_DATA) == MIB && lseek(fd, MIB, SEEK_HOLE) == 2 * MIB);
    REFUSED(ENXIO, lseek(fd, 2 * MIB, SEEK_DATA));
    const int second = open(other, O_RDONLY);
    MUST(pread(second, bytes, 3, MIB + 98) == 3 && memcmp(bytes, "\0\0x", 3) == 0);
    MUST(pwrite(fd, "end", 3, far) == 3 && lseek(fd, 2 * MIB, SEEK_DATA) == far);
    MUST(lseek(fd, far, SEEK_HOLE) == far + 3);
    MUST(fallocate(fd, PUNCH, 0, 2 * far) == 0 && kib_of(other) == 0);
    REFUSED(ENOSPC, fallocate(fd, 0, 0, far));
    MUST(close(second) == 0 && close(fd) == 0);
}

static void small_files(void)
{
    put("file", O_TRUNC, "a small file");
    const int fd = open("file", O_RDWR);
    MUST(fallocate(fd, PUNCH, 7, 100) == 0 && fallocate(fd, 0, 0, 20) == 0 && close(fd) == 0);
    const int second = open(other, O_RDONLY);
    MUST(read(second, bytes, 99) == 20 && memcmp(bytes, "a small\0\0\0\0\0", 13) == 0);
    MUST(close(second) == 0);
}

static void copying_without_cloning(void)
{
    put("file", O_TRUNC, "data");
    const int from = open("file", O_RDONLY), to = open("copy", O_WRONLY | O_CREAT, 0644);
    REFUSED(EOPNOTSUPP, ioctl(to, FICLONE, from));
    MUST(copy_file_range(from, NULL, to, NULL, 4, 0) == 4);
    MUST(close(from) == 0 && close(to) == 0 && has("copy", "data"));
}

/* Without COPY, the client would write all the zeros. */
static void copying_keeps_holes(void)
{
    const off_t size = (off_t)16 << 30;
    int calls = 0;

    put("sparse", O_EXCL, "data");
    const int from = open("sparse", O_RDWR), to = open("sparse-copy", O_RDWR | O_CREAT, 0644);
    MUST(pwrite(from, "more", 4, size / 2) == 4 && fsync(from) == 0 && ftruncate(from, size) == 0);
    while (calls < 20 && copy_file_range(from, NULL, to, NULL, (size_t)size, 0) > 0)
        calls++;
    MUST(stat_of("sparse-copy").st_size == size && kib_of("sparse-copy") == 8);
    MUST(pread(to, bytes, 5, 0) == 5 && memcmp(bytes, "data", 5) == 0);
    MUST(pread(to, bytes, 6, size / 2 - 1) == 6 && memcmp(bytes, "\0more", 6) == 0);
    MUST(close(from) == 0 && close(to) == 0);
}

int main(int argc, char **argv)
{
    if (argc != 3 || chdir(argv[1]) != 0)
        return 2;
    snprintf(other, sizeof(other), "%s/file", argv[2]);
#define RUN(test) (test_name = #test, test())
    RUN(attributes);
    RUN(limits_of_attributes);
    RUN(holes);
    RUN(small_files);
    RUN(copying_without_cloning);
    RUN(copying_keeps_holes);
    return faults != 0;
}
