/*
 * What POSIX says of files, asked of a mounted volume.
 *
 *   posix MOUNT OTHER     both are the same volume, through different nodes
 *   posix --squashed DIR  root is nobody there, and everybody may write
 *
 * Run by root. Each test has a new folder, which is the working directory; other() is a path to the
 * same through OTHER. Exit 0: all held; 1: what did not is named.
 */

#define _GNU_SOURCE

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <unistd.h>

#include "must.h"

static char other_folder[PATH_MAX / 2];

static const char *other(const char *name)
{
    static char path[PATH_MAX];

    snprintf(path, sizeof(path), "%s/%s", other_folder, name);
    return path;
}

/* ---- Rights ---- */

static void modes(void)
{
    umask(027);
    MUST(close(open("file", O_CREAT | O_WRONLY, 0666)) == 0);
    MUST(mkdir("folder", 0777) == 0);
    umask(0);
    MUST(stat_of("file").st_mode == (S_IFREG | 0640));
    MUST(stat_of("folder").st_mode == (S_IFDIR | 0750));
    MUST(chmod("file", 07751) == 0);
    MUST(stat_of(other("file")).st_mode == (S_IFREG | 07751));
}

static void user_owns(void)
{
    put("mine", 0, "1");
    MUST(stat_of("mine").st_uid == USER && stat_of("mine").st_gid == GROUP);
    REFUSED(EPERM, chown("mine", 0, -1));
    REFUSED(EPERM, chown("mine", -1, 0));
    MUST(chown("mine", -1, FRIENDS) == 0);
    REFUSED(EPERM, chmod("of-root", 0777));
    REFUSED(EPERM, chown("of-root", USER, -1));
}

static void ownership(void)
{
    put("of-root", 0, "1");
    as_user(user_owns);
    MUST(stat_of("mine").st_gid == FRIENDS);
    MUST(chown("mine", 7, 4000000000u) == 0);
    MUST(stat_of(other("mine")).st_uid == 7 && stat_of(other("mine")).st_gid == 4000000000u);
}

static void user_is_refused(void)
{
    REFUSED(EACCES, open("secret", O_RDONLY));
    REFUSED(EACCES, open("readable", O_WRONLY));
    REFUSED(EACCES, truncate("readable", 0));
    MUST(has("readable", "2") && has("of-friends", "3"));
    REFUSED(EACCES, open("closed/new", O_CREAT | O_WRONLY, 0644));
    REFUSED(EACCES, mkdir("closed/new", 0755));
    REFUSED(EACCES, unlink("closed/file"));
    REFUSED(EACCES, rename("closed/file", "taken"));
    put("own", 0, "7");
    REFUSED(EACCES, link("own", "closed/new"));
    REFUSED(EPERM, unlink("sticky/file"));
    REFUSED(EPERM, rename("sticky/file", "sticky/other"));
    REFUSED(EACCES, stat("hidden/file", &(struct stat){0}));
    REFUSED(EPERM, mknod("device", S_IFCHR | 0666, makedev(1, 3)));
}

static void rights(void)
{
    put("secret", 0, "1");
    put("readable", 0, "2");
    put("of-friends", 0, "3");
    MUST(chmod("secret", 0600) == 0 && chmod("of-friends", 0640) == 0);
    MUST(chown("of-friends", 0, FRIENDS) == 0);
    MUST(mkdir("closed", 0755) == 0 && mkdir("sticky", 0777) == 0 && mkdir("hidden", 0700) == 0);
    MUST(chmod("sticky", 01777) == 0);
    put("closed/file", 0, "4");
    put("sticky/file", 0, "5");
    put("hidden/file", 0, "6");
    as_user(user_is_refused);
    MUST(has("secret", "1") && has("readable", "2") && has("sticky/file", "5"));
}

static void user_writes_program(void)
{
    put("program", 0, "changed");
}

static void trusted_bits(void)
{
    put("program", 0, "1");
    MUST(chown("program", USER, GROUP) == 0 && chmod("program", 06755) == 0);
    as_user(user_writes_program);
    MUST(stat_of("program").st_mode == (S_IFREG | 0755));
    MUST(chmod("program", 06755) == 0 && chown("program", 0, 0) == 0);
    MUST(stat_of("program").st_mode == (S_IFREG | 0755));
    MUST(mkdir("shared", 0755) == 0 && chown("shared", 0, FRIENDS) == 0);
    MUST(chmod("shared", 02775) == 0 && mkdir("shared/below", 0755) == 0);
    put("shared/file", 0, "1");
    MUST(stat_of("shared/file").st_gid == FRIENDS && stat_of("shared/below").st_gid == FRIENDS);
    MUST(stat_of("shared/below").st_mode == (S_IFDIR | 02755));
}

static void squashed(void)
{
    put("new", 0, "1");
    MUST(stat_of("new").st_uid == NOBODY && stat_of("new").st_gid == NOBODY);
    REFUSED(EPERM, chown("new", 0, 0));
    REFUSED(EPERM, chmod("of-root", 0777));
    REFUSED(EPERM, mknod("device", S_IFCHR | 0666, makedev(1, 3)));
    REFUSED(EACCES, open("of-root", O_RDONLY));
    MUST(unlink("new") == 0);
}

/* ---- Names ---- */

static void links(void)
{
    put("one", 0, "1");
    MUST(link("one", "two") == 0 && link("two", other("three")) == -1 && errno == EXDEV);
    MUST(stat_of("one").st_nlink == 2 && stat_of("two").st_ino == stat_of("one").st_ino);
    put(other("two"), O_TRUNC, "more");
    MUST(has("one", "more"));
    REFUSED(EEXIST, link("one", "two"));
    MUST(mkdir("folder", 0755) == 0);
    REFUSED(EPERM, link("folder", "again"));
    MUST(rename("one", "two") == 0); /* the same file: both stay */
    MUST(stat_of("one").st_nlink == 2);
    MUST(unlink("one") == 0 && stat_of("two").st_nlink == 1 && has("two", "more"));
}

static void folder_links(void)
{
    MUST(mkdir("a", 0755) == 0 && mkdir("b", 0755) == 0);
    MUST(stat_of(".").st_nlink == 4 && stat_of("a").st_nlink == 2);
    MUST(rename("a", "b/a") == 0);
    MUST(stat_of(".").st_nlink == 3 && stat_of("b").st_nlink == 3);
    MUST(stat_of("b/a/..").st_ino == stat_of("b").st_ino);
    MUST(rmdir("b/a") == 0 && stat_of("b").st_nlink == 2);
}

static void renames(void)
{
    put("file", 0, "1");
    put("old", 0, "2");
    MUST(mkdir("full", 0755) == 0 && mkdir("empty", 0755) == 0 && mkdir("full/below", 0755) == 0);
    MUST(rename("file", "old") == 0 && has("old", "1"));
    REFUSED(ENOENT, access("file", F_OK));
    REFUSED(EISDIR, rename("old", "empty"));
    REFUSED(ENOTDIR, rename("empty", "old"));
    REFUSED(ENOTEMPTY, rename("empty", "full"));
    REFUSED(EINVAL, rename("full", "full/below/again"));
    REFUSED(ENOENT, rename("missing", "other"));
    MUST(rename("full", "empty") == 0);
    MUST(stat_of(other("empty/below")).st_nlink == 2);
    REFUSED(EINVAL, renameat2(AT_FDCWD, "old", AT_FDCWD, "empty", RENAME_EXCHANGE));
}

static void removed_while_open(void)
{
    char bytes[8] = {0};

    put("file", 0, "here");
    int fd = open("file", O_RDWR);
    MUST(unlink("file") == 0);
    REFUSED(ENOENT, access("file", F_OK));
    MUST(pwrite(fd, "t", 1, 0) == 1 && pread(fd, bytes, 8, 0) == 4 && strcmp(bytes, "tere") == 0);
    MUST(close(fd) == 0);
    MUST(mkdir("folder", 0755) == 0);
    put("folder/file", 0, "1");
    fd = open("folder/file", O_RDONLY);
    MUST(unlink("folder/file") == 0 && close(fd) == 0);
    MUST(rmdir("folder") == 0); /* nothing is left in it */
}

static void exclusive(void)
{
    int fd = open("lock", O_CREAT | O_EXCL | O_WRONLY, 0640);

    MUST(fd >= 0 && close(fd) == 0);
    MUST(stat_of("lock").st_mode == (S_IFREG | 0640) && stat_of("lock").st_size == 0);
    REFUSED(EEXIST, open("lock", O_CREAT | O_EXCL | O_WRONLY, 0640));
    REFUSED(EEXIST, open(other("lock"), O_CREAT | O_EXCL | O_WRONLY, 0640));
    MUST(unlink(other("lock")) == 0);
    fd = open("lock", O_CREAT | O_EXCL | O_WRONLY, 0640);
    MUST(fd >= 0 && close(fd) == 0);
}

static void symbolic_links(void)
{
    char target[PATH_MAX] = {0}, found[PATH_MAX] = {0};

    put("file", 0, "1");
    MUST(symlink("file", "link") == 0 && has("link", "1"));
    MUST(S_ISLNK(stat_of("link").st_mode) && stat_of("link").st_size == 4);
    memset(target, 'x', 1023);
    MUST(symlink(target, "long") == 0);
    MUST(readlink(other("long"), found, sizeof(found)) == 1023 && strcmp(found, target) == 0);
    MUST(symlink("loop", "loop") == 0);
    REFUSED(ELOOP, open("loop", O_RDONLY));
    REFUSED(EINVAL, readlink("file", found, sizeof(found)));
    MUST(symlink("nowhere", "dangling") == 0);
    REFUSED(ENOENT, open("dangling", O_RDONLY));
    MUST(unlink("link") == 0 && has("file", "1"));
}

static void special_files(void)
{
    char bytes[8] = {0};

    MUST(mkfifo("fifo", 0600) == 0 && S_ISFIFO(stat_of(other("fifo")).st_mode));
    int fd = open("fifo", O_RDWR);
    MUST(write(fd, "hello", 5) == 5 && read(fd, bytes, 8) == 5 && strcmp(bytes, "hello") == 0);
    MUST(close(fd) == 0);
    MUST(mknod("null", S_IFCHR | 0666, makedev(1, 3)) == 0);
    MUST(stat_of(other("null")).st_rdev == makedev(1, 3));
    MUST(mknod("socket", S_IFSOCK | 0600, 0) == 0 && S_ISSOCK(stat_of("socket").st_mode));
}

static void names(void)
{
    char name[NAME_MAX + 2] = {0};

    memset(name, 'n', NAME_MAX);
    put(name, 0, "1");
    MUST(has(other(name), "1") && unlink(name) == 0);
    name[NAME_MAX] = 'n';
    REFUSED(ENAMETOOLONG, open(name, O_CREAT | O_WRONLY, 0644));
    REFUSED(ENAMETOOLONG, mkdir(name, 0755));
    put("\xc3\xa4 \\\n*\xff", 0, "2"); /* bytes are bytes */
    MUST(has(other("\xc3\xa4 \\\n*\xff"), "2"));
    put("Case", 0, "3");
    REFUSED(ENOENT, access("case", F_OK));
}

static void refusals(void)
{
    put("file", 0, "1");
    MUST(mkdir("folder", 0755) == 0 && mkdir("folder/below", 0755) == 0);
    REFUSED(ENOENT, open("missing", O_RDONLY));
    REFUSED(ENOENT, mkdir("missing/new", 0755));
    REFUSED(ENOTDIR, open("file/below", O_RDONLY));
    REFUSED(ENOTDIR, open("file", O_RDONLY | O_DIRECTORY));
    REFUSED(EISDIR, open("folder", O_WRONLY));
    REFUSED(EISDIR, unlink("folder"));
    REFUSED(ENOTDIR, rmdir("file"));
    REFUSED(ENOTEMPTY, rmdir("folder"));
    REFUSED(EINVAL, rmdir("folder/."));
    REFUSED(ENOTEMPTY, rmdir("folder/below/.."));
    REFUSED(EEXIST, mkdir("file", 0755));
    REFUSED(EEXIST, mkdir("folder", 0755));
    REFUSED(EEXIST, symlink("x", "folder"));
    REFUSED(EEXIST, mkfifo("file", 0600));
    REFUSED(EFBIG, truncate("file", (16ll << 40) + 1));
    REFUSED(EINVAL, truncate("file", -1));
}

static void listing(void)
{
    struct dirent *entry;
    int count = 0;

    put("file", 0, "1");
    MUST(mkdir("folder", 0755) == 0);
    DIR *d = opendir(".");
    while ((entry = readdir(d)) != NULL) {
        count++;
        MUST(strcmp(entry->d_name, "..") == 0 || entry->d_ino == stat_of(entry->d_name).st_ino);
    }
    MUST(closedir(d) == 0 && count == 4);
}

/* ---- Bytes ---- */

static void appends(void)
{
    char expected[128] = "";

    for (int i = 0; i < 10; i++) {
        char line[8];
        snprintf(line, sizeof(line), "%d\n", i);
        put(i % 2 ? other("log") : "log", O_APPEND, line);
        strcat(expected, line);
    }
    MUST(has("log", expected) && has(other("log"), expected));
}

static bool is_filled(const char *path, off_t from, off_t end, char with)
{
    static char bytes[64 * BLOCK];
    int fd = open(path, O_RDONLY);
    bool is = fd >= 0;

    for (off_t at = from; is && at < end;) {
        size_t want = end - at < (off_t)sizeof(bytes) ? (size_t)(end - at) : sizeof(bytes);
        ssize_t len = pread(fd, bytes, want, at);
        is = len > 0;
        for (ssize_t i = 0; i < len; i++)
            is = is && bytes[i] == with;
        at += len;
    }
    close(fd);
    return is;
}

static void truncations(void)
{
    static char bytes[50 * BLOCK];

    memset(bytes, 'x', sizeof(bytes));
    int fd = open("file", O_RDWR | O_CREAT, 0644);
    MUST(write(fd, bytes, sizeof(bytes)) == sizeof(bytes));
    MUST(ftruncate(fd, 5000) == 0 && stat_of("file").st_size == 5000);
    MUST(ftruncate(fd, sizeof(bytes)) == 0 && close(fd) == 0);
    for (int i = 0; i < 2; i++) {
        const char *path = i == 0 ? "file" : other("file");
        MUST(is_filled(path, 0, 5000, 'x') && is_filled(path, 5000, sizeof(bytes), 0));
    }
    MUST(close(open("file", O_WRONLY | O_TRUNC)) == 0 && stat_of(other("file")).st_size == 0);
}

static void sparse(void)
{
    const off_t far = 5ll << 30;
    int fd = open("file", O_RDWR | O_CREAT, 0644);

    MUST(pwrite(fd, "end", 3, far) == 3 && close(fd) == 0);
    MUST(stat_of("file").st_size == far + 3);
    MUST(is_filled(other("file"), far - 20 * BLOCK, far, 0));
    MUST(is_filled(other("file"), far, far + 1, 'e'));
    MUST(truncate("file", 1) == 0 && truncate("file", far + 3) == 0);
    MUST(is_filled(other("file"), far, far + 3, 0));
    MUST(unlink("file") == 0); /* its hole counts as used */
}

static void mapped(void)
{
    put("file", 0, "0123456789");
    int fd = open("file", O_RDWR);
    char *map = mmap(NULL, BLOCK, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    MUST(map != MAP_FAILED);
    MUST(memcmp(map, "0123456789", 11) == 0); /* zeros behind the end */
    memcpy(map + 3, "abc", 3);
    MUST(msync(map, BLOCK, MS_SYNC) == 0);
    MUST(has(other("file"), "012abc6789"));
    map[0] = 'z';
    MUST(munmap(map, BLOCK) == 0 && close(fd) == 0);
    MUST(has(other("file"), "z12abc6789"));
}

static void programs(void)
{
    char path[PATH_MAX];
    int status = 0;

    snprintf(path, sizeof(path), "cp /bin/true program && ./program");
    MUST((status = system(path)) == 0);
    MUST(chmod("program", 0644) == 0);
    REFUSED(EACCES, execl("./program", "program", NULL));
}

/* ---- The rest ---- */

static bool is_time(struct timespec t, time_t seconds, long ns)
{
    return t.tv_sec == seconds && t.tv_nsec == ns;
}

static bool is_later(struct timespec a, struct timespec b)
{
    return a.tv_sec > b.tv_sec || (a.tv_sec == b.tv_sec && a.tv_nsec > b.tv_nsec);
}

static void times(void)
{
    const struct timespec set[2] = {{1, 2}, {4000000000, 999999999}};

    put("file", 0, "1");
    MUST(utimensat(AT_FDCWD, "file", set, 0) == 0);
    struct stat before = stat_of(other("file"));
    MUST(is_time(before.st_atim, 1, 2) && is_time(before.st_mtim, 4000000000, 999999999));
    MUST(utimensat(AT_FDCWD, "file", (struct timespec[2]){{0, UTIME_OMIT}, {5, 0}}, 0) == 0);
    MUST(is_time(stat_of("file").st_atim, 1, 2) && is_time(stat_of("file").st_mtim, 5, 0));
    MUST(is_later(stat_of("file").st_ctim, before.st_ctim));
    put("file", 0, "2");
    MUST(stat_of("file").st_mtim.tv_sec > 1000000000);
    before = stat_of("file");
    MUST(chmod("file", 0600) == 0);
    MUST(is_later(stat_of("file").st_ctim, before.st_ctim));
    MUST(is_time(stat_of("file").st_mtim, before.st_mtim.tv_sec, before.st_mtim.tv_nsec));
    before = stat_of(".");
    MUST(unlink("file") == 0 && is_later(stat_of(".").st_mtim, before.st_mtim));
}

static void file_system(void)
{
    struct statfs st;

    MUST(statfs(".", &st) == 0);
    MUST(st.f_namelen == NAME_MAX && st.f_files > st.f_ffree && st.f_ffree > 50000);
    MUST(st.f_blocks >= st.f_bfree && st.f_bfree > 0 && st.f_bavail <= st.f_bfree);
}

static const struct {
    const char *name;
    void (*run)(void);
} tests[] = {
    {"modes", modes},
    {"ownership", ownership},
    {"rights", rights},
    {"trusted bits", trusted_bits},
    {"links", links},
    {"links of folders", folder_links},
    {"renames", renames},
    {"removed while open", removed_while_open},
    {"exclusive", exclusive},
    {"symbolic links", symbolic_links},
    {"special files", special_files},
    {"names", names},
    {"refusals", refusals},
    {"a listing", listing},
    {"appends", appends},
    {"truncations", truncations},
    {"sparse", sparse},
    {"mapped", mapped},
    {"programs", programs},
    {"times", times},
    {"the file system", file_system},
};

static void enter(const char *mount, const char *other_mount, size_t number)
{
    char folder[PATH_MAX];

    snprintf(folder, sizeof(folder), "%s/posix-%zu", mount, number);
    snprintf(other_folder, sizeof(other_folder), "%s/posix-%zu", other_mount, number);
    umask(0);
    MUST(mkdir(folder, 0777) == 0 && chdir(folder) == 0);
}

int main(int argc, char **argv)
{
    if (argc != 3)
        return 2;
    if (strcmp(argv[1], "--squashed") == 0) {
        test_name = "squashed";
        MUST(chdir(argv[2]) == 0);
        squashed();
        return faults != 0;
    }
    for (size_t i = 0; i < sizeof(tests) / sizeof(*tests); i++) {
        test_name = tests[i].name;
        enter(argv[1], argv[2], i);
        tests[i].run();
    }
    printf("posix: %zu tests, %d faults\n", sizeof(tests) / sizeof(*tests), faults);
    return faults != 0;
}
