/*
 * What POSIX says of each call that takes a path: with each kind of file that may be there, with each
 * path that leads nowhere, for those who may and for those who may not, and what it does to times.
 *
 *   matrix FOLDER
 *
 * Run by root. Each test has a new folder, which is the working directory. Any file system can be
 * asked, so what a volume has to do can be compared with what Linux' own do. Exit 0: all held; 1:
 * what did not is named.
 */

#include <limits.h>
#include <stdlib.h>
#include <sys/sysmacros.h>

#include "must.h"

#define COUNT_OF(array) (sizeof(array) / sizeof((array)[0]))

enum kind { PLAIN, FOLDER, FIFO, SOCKET, CHARACTER, BLOCKS, LINK, KINDS };
static const char *const kind_names[KINDS] = {
    "file", "folder", "FIFO", "socket", "character device", "block device", "symbolic link"};

static char label[200];

/* What is asked now, for messages. */
static void about(const char *test, const char *call, const char *with)
{
    snprintf(label, sizeof(label), "%s: %s %s", test, call, with);
    test_name = label;
}

static void make(enum kind kind, const char *path)
{
    static const mode_t types[KINDS] = {
        [FIFO] = S_IFIFO, [SOCKET] = S_IFSOCK, [CHARACTER] = S_IFCHR, [BLOCKS] = S_IFBLK};

    if (kind == PLAIN)
        put(path, O_EXCL, "text");
    else if (kind == FOLDER)
        MUST(mkdir(path, 0755) == 0);
    else if (kind == LINK)
        MUST(symlink("nowhere", path) == 0);
    else
        MUST(mknod(path, types[kind] | 0644, makedev(1, 3)) == 0);
}

static void take_away(const char *path)
{
    MUST(unlink(path) == 0 || rmdir(path) == 0);
}

/* ---- The calls ---- */

static int call_chmod(const char *path)
{
    return chmod(path, 0700);
}

static int call_chown(const char *path)
{
    return chown(path, (uid_t)-1, FRIENDS);
}

static int call_times(const char *path)
{
    return utimensat(AT_FDCWD, path, (struct timespec[2]){{1, 2}, {3, 4}}, 0);
}

static int call_truncate(const char *path)
{
    return truncate(path, 1);
}

static int call_open(const char *path)
{
    int fd = open(path, O_RDONLY | O_NONBLOCK);
    return fd < 0 ? fd : close(fd);
}

static int call_unlink(const char *path)
{
    return unlink(path);
}

static int call_rmdir(const char *path)
{
    return rmdir(path);
}

static int call_rename_from(const char *path)
{
    return rename(path, "elsewhere");
}

static int call_link_from(const char *path)
{
    return link(path, "elsewhere");
}

static int call_create(const char *path)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_EXCL, 0644);
    return fd < 0 ? fd : close(fd);
}

static int call_mkdir(const char *path)
{
    return mkdir(path, 0755);
}

static int call_mkfifo(const char *path)
{
    return mkfifo(path, 0644);
}

static int call_mknod(const char *path)
{
    return mknod(path, S_IFSOCK | 0644, 0);
}

static int call_symlink(const char *path)
{
    return symlink("text", path);
}

static int call_link_to(const char *path)
{
    return link("spare", path);
}

static int call_rename_to(const char *path)
{
    return rename("spare", path);
}

enum {
    MAKES = 1,   /* a new name; otherwise the path names what is there */
    TAKES = 2,   /* its name away */
    LOOKS = 4,   /* and changes nothing */
    REPLACES = 8 /* what has the name already */
};

static const struct call {
    const char *name;
    int (*run)(const char *path);
    int does;
} calls[] = {
    {"chmod", call_chmod, 0},         {"chown", call_chown, 0},
    {"utimensat", call_times, 0},     {"truncate", call_truncate, 0},
    {"open", call_open, LOOKS},       {"unlink", call_unlink, TAKES},
    {"rmdir", call_rmdir, TAKES},     {"rename from", call_rename_from, TAKES},
    {"link from", call_link_from, 0}, {"open to create", call_create, MAKES},
    {"mkdir", call_mkdir, MAKES},     {"mkfifo", call_mkfifo, MAKES},
    {"mknod", call_mknod, MAKES},     {"symlink", call_symlink, MAKES},
    {"link to", call_link_to, MAKES}, {"rename to", call_rename_to, MAKES | REPLACES},
};

static void with_each_call(const char *test, void (*run)(const struct call *c))
{
    for (const struct call *c = calls; c < calls + COUNT_OF(calls); c++) {
        about(test, c->name, "");
        run(c);
    }
}

/* What calls with two paths give another name to. */
static void need_spare(void)
{
    if (access("spare", F_OK) != 0)
        put("spare", 0, "spare");
}

/* So that the call succeeds with `path`. */
static void prepare(const struct call *c, const char *path)
{
    if ((c->does & MAKES) == 0)
        make(c->run == call_rmdir ? FOLDER : PLAIN, path);
    need_spare();
}

static void clean(const char *path)
{
    const char *const paths[] = {path, "elsewhere"};

    for (int i = 0; i < 2; i++) {
        if (unlink(paths[i]) != 0)
            rmdir(paths[i]);
    }
}

/* ---- Paths ---- */

/* "./////name", of so many bytes. */
static void long_path(char path[PATH_MAX + 2], size_t len, const char *name)
{
    memset(path, '/', len);
    path[0] = '.';
    memcpy(path + len - strlen(name), name, strlen(name) + 1);
}

static void lengths_of(const struct call *c)
{
    char path[PATH_MAX + 2], name[NAME_MAX + 2] = {0};

    memset(name, 'n', NAME_MAX);
    prepare(c, name);
    MUST(c->run(name) == 0);
    clean(name);
    need_spare();
    name[NAME_MAX] = 'n';
    REFUSED(ENAMETOOLONG, c->run(name));

    prepare(c, "name");
    long_path(path, PATH_MAX - 1, "name");
    MUST(c->run(path) == 0);
    long_path(path, PATH_MAX, "name");
    REFUSED(ENAMETOOLONG, c->run(path));
    clean("name");
}

static void lengths(void)
{
    with_each_call("lengths", lengths_of);
}

static void dead_ends_of(const struct call *c)
{
    static const char *const behind[] = {"file/name", "FIFO/name", "socket/name",
                                         "character device/name", "block device/name"};

    for (size_t i = 0; i < COUNT_OF(behind); i++) {
        about("dead ends", c->name, behind[i]);
        REFUSED(ENOTDIR, c->run(behind[i]));
    }
    about("dead ends", c->name, "");
    REFUSED(ENOENT, c->run("missing/name"));
    REFUSED(ENOENT, c->run("symbolic link/name"));
    REFUSED(ENOENT, c->run(""));
    REFUSED(ELOOP, c->run("circle/name"));
    if ((c->does & MAKES) == 0)
        REFUSED(ENOENT, c->run("missing"));
}

static void dead_ends(void)
{
    for (enum kind k = 0; k < KINDS; k++)
        make(k, kind_names[k]);
    need_spare();
    MUST(symlink("circle", "circle") == 0);
    with_each_call("dead ends", dead_ends_of);
}

/* ---- What is there already ---- */

static void taken_names_of(const struct call *c)
{
    if ((c->does & MAKES) == 0 || (c->does & REPLACES) != 0)
        return;
    for (enum kind k = 0; k < KINDS; k++) {
        about("taken names", c->name, kind_names[k]);
        struct stat before = stat_of(kind_names[k]);
        REFUSED(EEXIST, c->run(kind_names[k]));
        struct stat after = stat_of(kind_names[k]);
        MUST(after.st_ino == before.st_ino && after.st_mode == before.st_mode);
    }
}

static void taken_names(void)
{
    for (enum kind k = 0; k < KINDS; k++)
        make(k, kind_names[k]);
    need_spare();
    with_each_call("taken names", taken_names_of);
}

/* What each kind answers to calls that are not for all of them. */
static void kinds(void)
{
    for (enum kind k = 0; k < KINDS; k++) {
        about("kinds", kind_names[k], "");
        make(k, "it");
        if (k != FOLDER)
            REFUSED(ENOTDIR, rmdir("it"));
        if (k == FOLDER)
            REFUSED(EISDIR, truncate("it", 0));
        else if (k != PLAIN)
            REFUSED(k == LINK ? ENOENT : EINVAL, truncate("it", 0));
        if (k != FOLDER && k != LINK)
            REFUSED(ENOTDIR, open("it", O_RDONLY | O_DIRECTORY));
        if (k == FOLDER)
            REFUSED(EISDIR, open("it", O_RDWR));
        if (k == FIFO || k == SOCKET)
            REFUSED(ENXIO, open("it", O_WRONLY | O_NONBLOCK));
        if (k == LINK)
            REFUSED(ELOOP, open("it", O_RDONLY | O_NOFOLLOW));
        if (k == FOLDER) {
            REFUSED(EPERM, link("it", "again"));
            REFUSED(EISDIR, unlink("it"));
        } else {
            MUST(link("it", "again") == 0 && stat_of("again").st_ino == stat_of("it").st_ino);
            MUST(stat_of("it").st_nlink == 2 && unlink("again") == 0);
        }
        take_away("it");
    }
}

static void renames(void)
{
    for (enum kind from = 0; from < KINDS; from++) {
        for (enum kind to = 0; to < KINDS; to++) {
            about("renames", kind_names[from], kind_names[to]);
            make(from, "from");
            make(to, "to");
            struct stat it = stat_of("from");
            if (from == FOLDER && to != FOLDER) {
                REFUSED(ENOTDIR, rename("from", "to"));
            } else if (from != FOLDER && to == FOLDER) {
                REFUSED(EISDIR, rename("from", "to"));
            } else {
                MUST(rename("from", "to") == 0);
                REFUSED(ENOENT, lstat("from", &(struct stat){0}));
                MUST(stat_of("to").st_ino == it.st_ino && stat_of("to").st_mode == it.st_mode);
                make(PLAIN, "from");
            }
            take_away("from");
            take_away("to");
        }
    }
}

static void full_folders(void)
{
    for (enum kind k = 0; k < KINDS; k++) {
        about("full folders", kind_names[k], "");
        MUST(mkdir("full", 0755) == 0 && mkdir("other", 0755) == 0);
        make(k, "full/it");
        REFUSED(ENOTEMPTY, rmdir("full"));
        REFUSED(ENOTEMPTY, rename("other", "full"));
        take_away("full/it");
        MUST(rename("other", "full") == 0 && rmdir("full") == 0);
    }
}

static void masks(void)
{
    static const mode_t all[] = {0, 022, 027, 077, 0777};

    for (size_t i = 0; i < COUNT_OF(all); i++) {
        const mode_t left = 0777 & ~all[i];
        umask(all[i]);
        MUST(close(open("file", O_CREAT | O_WRONLY, 0777)) == 0 && mkdir("folder", 0777) == 0);
        MUST(mkfifo("fifo", 0777) == 0 && mknod("node", S_IFCHR | 0777, makedev(1, 3)) == 0);
        umask(0);
        MUST(stat_of("file").st_mode == (S_IFREG | left));
        MUST(stat_of("folder").st_mode == (S_IFDIR | left));
        MUST(stat_of("fifo").st_mode == (S_IFIFO | left));
        MUST(stat_of("node").st_mode == (S_IFCHR | left));
        MUST(unlink("file") == 0 && rmdir("folder") == 0 && unlink("fifo") == 0);
        MUST(unlink("node") == 0);
    }
}

static void targets(void)
{
    char target[PATH_MAX + 1] = {0}, back[PATH_MAX + 1] = {0};

    memset(target, 't', PATH_MAX - 1);
    MUST(symlink(target, "link") == 0);
    MUST(readlink("link", back, sizeof(back)) == PATH_MAX - 1 && strcmp(target, back) == 0);
    MUST(stat_of("link").st_size == PATH_MAX - 1);
    MUST(readlink("link", back, 3) == 3);
    target[PATH_MAX - 1] = 't';
    REFUSED(ENAMETOOLONG, symlink(target, "other"));
    REFUSED(ENOENT, symlink("", "other"));
    put("file", 0, "1");
    REFUSED(EINVAL, readlink("file", back, sizeof(back)));
}

/* ---- Who may ---- */

static void user_finds_nothing_of(const struct call *c)
{
    REFUSED(EACCES, c->run("closed/there"));
    REFUSED(EACCES, c->run("closed/missing"));
}

static void user_finds_nothing(void)
{
    with_each_call("a folder that may not be searched", user_finds_nothing_of);
}

/* What is there is the user's, but the folder is not. */
static void user_changes_no_folder_of(const struct call *c)
{
    if ((c->does & TAKES) != 0)
        REFUSED(EACCES, c->run(c->run == call_rmdir ? "of-others/folder" : "of-others/there"));
    else if ((c->does & MAKES) != 0)
        REFUSED(EACCES, c->run("of-others/new"));
    else if (c->run != call_link_from)
        MUST(c->run("of-others/there") == 0);
}

static void user_changes_no_folder(void)
{
    with_each_call("a folder that may not be written", user_changes_no_folder_of);
}

static void closed_folders(void)
{
    put("spare", 0, "spare");
    MUST(chown("spare", USER, GROUP) == 0);
    MUST(mkdir("closed", 0700) == 0 && mkdir("of-others", 0755) == 0);
    put("closed/there", 0, "1");
    put("of-others/there", 0, "1");
    MUST(mkdir("of-others/folder", 0755) == 0 && chown("of-others/folder", USER, GROUP) == 0);
    MUST(chown("of-others/there", USER, GROUP) == 0 && chown("closed/there", USER, GROUP) == 0);
    as_user(user_finds_nothing);
    as_user(user_changes_no_folder);
}

static void user_owns_nothing(void)
{
    const struct timespec now[2] = {{0, UTIME_NOW}, {0, UTIME_NOW}};
    const struct timespec none[2] = {{0, UTIME_OMIT}, {0, UTIME_OMIT}};

    for (int i = 0; i < 2; i++) {
        const char *path = i == 0 ? "readable" : "writable";
        about("not the owner", path, "");
        REFUSED(EPERM, chmod(path, 0777));
        REFUSED(EPERM, chown(path, USER, -1));
        REFUSED(EPERM, chown(path, -1, FRIENDS));
        REFUSED(EPERM, call_times(path));
        MUST(utimensat(AT_FDCWD, path, none, 0) == 0);
    }
    REFUSED(EACCES, utimensat(AT_FDCWD, "readable", NULL, 0));
    REFUSED(EACCES, utimensat(AT_FDCWD, "readable", now, 0));
    MUST(utimensat(AT_FDCWD, "writable", NULL, 0) == 0);
    MUST(utimensat(AT_FDCWD, "writable", now, 0) == 0);
    REFUSED(EACCES, truncate("readable", 0));
    REFUSED(EACCES, open("readable", O_RDONLY | O_TRUNC));
    MUST(truncate("writable", 0) == 0);
}

static void others_files(void)
{
    put("readable", 0, "1");
    put("writable", 0, "1");
    MUST(chmod("writable", 0666) == 0);
    as_user(user_owns_nothing);
}

static void user_in_sticky_folder(void)
{
    for (enum kind k = 0; k < KINDS; k++) {
        char theirs[64], own[64];
        about("a sticky folder", kind_names[k], "");
        snprintf(theirs, sizeof(theirs), "sticky/%s", kind_names[k]);
        snprintf(own, sizeof(own), "sticky/own %s", kind_names[k]);
        REFUSED(EPERM, k == FOLDER ? rmdir(theirs) : unlink(theirs));
        REFUSED(EPERM, rename(theirs, "sticky/new"));
        REFUSED(EPERM, rename(own, theirs)); /* it would go */
        MUST(rename(own, "sticky/new") == 0);
        take_away("sticky/new");
    }
}

static void sticky_folders(void)
{
    char own[64];

    MUST(mkdir("sticky", 0777) == 0 && chmod("sticky", 01777) == 0 && chdir("sticky") == 0);
    for (enum kind k = 0; k < KINDS; k++) {
        make(k, kind_names[k]);
        snprintf(own, sizeof(own), "own %s", kind_names[k]);
        make(k, own);
        MUST(lchown(own, USER, GROUP) == 0);
    }
    MUST(chdir("..") == 0);
    as_user(user_in_sticky_folder);
}

/* ---- Set-id bits ---- */

static void user_changes_programs(void)
{
    MUST(chmod("of-no-friend", 02755) == 0); /* its group is not the user's: not that bit */
    MUST(stat_of("of-no-friend").st_mode == (S_IFREG | 0755));
    MUST(chmod("of-friends", 06755) == 0);
    MUST(stat_of("of-friends").st_mode == (S_IFREG | 06755));
    MUST(chown("of-friends", -1, GROUP) == 0);
    MUST(stat_of("of-friends").st_mode == (S_IFREG | 0755));
    MUST(truncate("written", 1) == 0);
    MUST(stat_of("written").st_mode == (S_IFREG | 0777));
}

static void set_ids(void)
{
    put("of-no-friend", 0, "1");
    put("of-friends", 0, "1");
    put("written", 0, "123");
    MUST(chown("of-no-friend", USER, 0) == 0 && chown("of-friends", USER, FRIENDS) == 0);
    MUST(chmod("written", 06777) == 0);
    as_user(user_changes_programs);
    MUST(chmod("of-friends", 06755) == 0 && link("of-friends", "again") == 0);
    MUST(rename("of-friends", "renamed") == 0);
    MUST(stat_of("renamed").st_mode == (S_IFREG | 06755));
}

/* ---- Times ---- */

static bool is_later(struct timespec a, struct timespec b)
{
    return a.tv_sec > b.tv_sec || (a.tv_sec == b.tv_sec && a.tv_nsec > b.tv_nsec);
}

/* The folder changes with the names in it, and what has the name with all that is said of it. */
static void times_of(const struct call *c)
{
    const bool changes_folder = (c->does & (MAKES | TAKES)) != 0;

    MUST(mkdir("in", 0755) == 0);
    prepare(c, "in/it");
    if (c->run == call_unlink)
        MUST(link("in/it", "kept") == 0);
    const char *kept = c->run == call_unlink        ? "kept"
                       : c->run == call_rename_from ? "elsewhere"
                                                    : "in/it";
    struct stat folder = stat_of("in"), it = {0};
    if ((c->does & MAKES) == 0)
        it = stat_of("in/it");
    usleep(15000); /* clocks of file systems are coarse */
    MUST(c->run("in/it") == 0);
    MUST(is_later(stat_of("in").st_mtim, folder.st_mtim) == changes_folder);
    MUST(is_later(stat_of("in").st_ctim, folder.st_ctim) == changes_folder);
    if (c->run != call_rmdir && c->run != call_rename_from)
        MUST(is_later(stat_of(kept).st_ctim, it.st_ctim) == ((c->does & LOOKS) == 0));
    if (c->run == call_truncate)
        MUST(is_later(stat_of("in/it").st_mtim, it.st_mtim));
    if (c->run == call_chmod || c->run == call_chown || c->run == call_link_from)
        MUST(!is_later(stat_of("in/it").st_mtim, it.st_mtim));

    folder = stat_of("in");
    usleep(15000);
    MUST(rmdir("in/missing") == -1 && mkdir("in/.", 0755) == -1);
    MUST(!is_later(stat_of("in").st_mtim, folder.st_mtim)); /* what fails changes nothing */
    clean("in/it");
    unlink("kept");
    MUST(rmdir("in") == 0);
}

static void times(void)
{
    with_each_call("times", times_of);
    test_name = "times";
    put("file", 0, "1");
    REFUSED(EINVAL, utimensat(AT_FDCWD, "file", (struct timespec[2]){{0, 1000000000}, {0, 0}}, 0));
    MUST(symlink("file", "link") == 0);
    MUST(utimensat(AT_FDCWD, "link", (struct timespec[2]){{5, 6}, {7, 8}}, AT_SYMLINK_NOFOLLOW) ==
         0);
    MUST(stat_of("link").st_mtim.tv_sec == 7 && stat_of("file").st_mtim.tv_sec > 7);
}

static const struct {
    const char *name;
    void (*run)(void);
} tests[] = {
    {"lengths", lengths},
    {"dead ends", dead_ends},
    {"taken names", taken_names},
    {"kinds", kinds},
    {"renames", renames},
    {"full folders", full_folders},
    {"masks", masks},
    {"targets of links", targets},
    {"closed folders", closed_folders},
    {"others' files", others_files},
    {"sticky folders", sticky_folders},
    {"set-id bits", set_ids},
    {"times", times},
};

int main(int argc, char **argv)
{
    char folder[PATH_MAX];

    if (argc != 2)
        return 2;
    umask(0);
    for (size_t i = 0; i < COUNT_OF(tests); i++) {
        test_name = tests[i].name;
        snprintf(folder, sizeof(folder), "%s/matrix-%zu", argv[1], i);
        MUST(mkdir(folder, 0777) == 0 && chdir(folder) == 0);
        tests[i].run();
    }
    printf("matrix: %zu calls, %d kinds, %zu tests, %d faults\n", COUNT_OF(calls), KINDS,
           COUNT_OF(tests), faults);
    return faults != 0;
}
