/*
 * A target in a directory, local or mounted.
 *
 * The directory is opened at the first call and stays open, so a mount that goes away later cannot turn
 * writes into files of the empty mount point. An object is written as NAME.partial, synced and renamed.
 *
 * New files and folders take their modes from the directory, whatever the umask. All data is encrypted,
 * and other voters and a standby may use the directory under other user IDs.
 *
 * Any system call here may hang, so the calls run under watch.c.
 */

#include "backup/target/internal.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/check.h"
#include "base/pool.h"
#include "base/text.h"
#include "host/nodedir.h"

enum { PIECE = 256 << 10 }; /* between two looks at the rate limit */

struct directory {
    struct backup_target target;
    char path[BACKUP_URL_SIZE];
    atomic_int root; /* -1: not open yet */
};

static struct directory *directory_of(struct backup_target *t)
{
    return container_of(t, struct directory, target);
}

static int failed(const struct directory *d, const char *verb, const char *name, struct problem *p)
{
    const int error = errno;
    enum backup_error kind = BACKUP_UNREACHABLE;

    if (error == ECANCELED)
        return target_cancelled(p);
    if (error == ENOSPC || error == EDQUOT)
        kind = BACKUP_FULL;
    else if (error == EACCES || error == EPERM || error == EROFS)
        kind = BACKUP_REFUSED;
    backup_fail(p, kind, "cannot %s %.200s/%s: %s", verb, d->path, name, strerror(error));
    if (kind == BACKUP_REFUSED)
        problem_action(p, "check the directory's owner, its permissions and how it is mounted");
    return -1;
}

static int begin_request(struct directory *d, struct problem *p)
{
    d->target.requests++;
    if (d->root >= 0)
        return 0;
    const int root = open(d->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (root >= 0) {
        if (!atomic_compare_exchange_strong(&d->root, &(int){-1}, root))
            close(root); /* Another thread was first. */
        return 0;
    }
    if (errno == ENOENT || errno == ENOTDIR)
        return backup_fail(p, BACKUP_NO_REPOSITORY, "there is no directory %.200s", d->path);
    return failed(d, "open", "", p);
}

/* "." for a name without a folder. */
static void folder_of(const char *name, char folder[BACKUP_FILE_SIZE])
{
    const char *slash = strchr(name, '/');

    snprintf(folder, BACKUP_FILE_SIZE, "%.*s", slash != NULL ? (int)(slash - name) : 1,
             slash != NULL ? name : ".");
}

/* Closes the file, and keeps the first error. */
static int close_after(int file, int result)
{
    const int error = errno;

    if (close(file) != 0 && result == 0)
        return -1;
    errno = error;
    return result;
}

/* Gives what was just created the mode of the folder `from`. Some file systems have no modes. */
static void inherit_mode(int created, int from, bool is_folder)
{
    struct stat st;

    if (created < 0 || from < 0 || fstat(from, &st) != 0)
        return;
    /* A folder like /tmp lets everybody write only because it is sticky. */
    const mode_t shared = st.st_mode & ((st.st_mode & S_ISVTX) != 0 ? 02055 : 02077);
    fchmod(created, is_folder ? S_IRWXU | shared : S_IRUSR | S_IWUSR | (shared & 044));
}

/* Like mkdirat(), with the mode of the new folder's parent. */
static int create_folder(int at, const char *path)
{
    if (mkdirat(at, path, 0777) != 0)
        return -1;
    const int folder = openat(at, path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (folder < 0)
        return -1;
    const int parent = openat(folder, "..", O_PATH | O_CLOEXEC);
    inherit_mode(folder, parent, true);
    if (parent >= 0)
        close(parent);
    return close_after(folder, 0);
}

static int directory_prepare(struct backup_target *t, struct problem *p)
{
    struct directory *d = directory_of(t);

    if (create_folder(AT_FDCWD, d->path) == 0) {
        errno = -nodedir_sync_name(d->path);
        return errno == 0 ? 0 : failed(d, "create", "", p);
    }
    if (errno == ENOENT || errno == ENOTDIR)
        return backup_fail(p, BACKUP_NO_REPOSITORY, "the parent of %.200s does not exist", d->path);
    return errno == EEXIST ? 0 : failed(d, "create", "", p);
}

/* ---- Writing. The helpers return -1 with errno. ---- */

static int sync_folder(const struct directory *d, const char *folder)
{
    const int file = openat(d->root, folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (file < 0)
        return -1;
    /* Some network file systems do not sync folders, whose changes are synchronous there. */
    return close_after(file, fsync(file) == 0 || errno == EINVAL ? 0 : -1);
}

/* The root is synced even if the folder exists: its creator may have been killed before it did that. */
static int make_folder(const struct directory *d, const char *folder)
{
    if (create_folder(d->root, folder) != 0 && errno != EEXIST)
        return -1;
    return sync_folder(d, ".");
}

static int write_all(struct directory *d, int file, struct slice data)
{
    uint8_t piece[PIECE];

    for (size_t at = 0; at < data.len;) {
        const size_t len = data.len - at < PIECE ? data.len - at : PIECE;
        if (!target_watched_copy(piece, (const uint8_t *)data.base + at, len)) {
            errno = ECANCELED;
            return -1;
        }
        const ssize_t n = write(file, piece, len);
        if (n < 0)
            return -1;
        at += (size_t)n;
        if (!target_sent(&d->target, (size_t)n)) {
            errno = ECANCELED;
            return -1;
        }
    }
    if (fsync(file) != 0)
        return -1;
    posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED); /* so that verification reads the disk */
    return 0;
}

static int write_file(struct directory *d, const char *name, struct slice data)
{
    const int file =
        openat(d->root, name, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0666);

    inherit_mode(file, d->root, false);
    return file < 0 ? -1 : close_after(file, write_all(d, file, data));
}

static int directory_lock(struct backup_target *t, const char *name, const char *version,
                          int64_t until_s, struct problem *p)
{
    (void)t, (void)name, (void)version, (void)until_s;
    backup_fail(p, BACKUP_REFUSED, "a directory cannot lock backups");
    problem_action(p, "leave out the lock, or use an S3 bucket with object lock");
    return -1;
}

static int directory_put(struct backup_target *t, const char *name, struct slice data,
                         int64_t lock_until_s, struct problem *p)
{
    struct directory *d = directory_of(t);
    char folder[BACKUP_FILE_SIZE], partial[BACKUP_FILE_SIZE + sizeof(BACKUP_PARTIAL)];

    if (lock_until_s != 0)
        return directory_lock(t, name, NULL, lock_until_s, p);
    if (begin_request(d, p) < 0)
        return -1;
    folder_of(name, folder);
    snprintf(partial, sizeof(partial), "%s" BACKUP_PARTIAL, name);
    if (make_folder(d, folder) == 0 && write_file(d, partial, data) == 0 &&
        renameat(d->root, partial, d->root, name) == 0 && sync_folder(d, folder) == 0)
        return 0;
    failed(d, "write", name, p);
    unlinkat(d->root, partial, 0);
    return -1;
}

static int directory_remove(struct backup_target *t, const char *name, const char *version,
                            struct problem *p)
{
    struct directory *d = directory_of(t);

    (void)version;
    if (begin_request(d, p) < 0)
        return -1;
    return unlinkat(d->root, name, 0) == 0 || errno == ENOENT ? 0 : failed(d, "delete", name, p);
}

/* ---- Reading ---- */

static int read_all(struct directory *d, int file, struct backup_range *range)
{
    uint8_t piece[PIECE];

    while (range->received < range->len) {
        const size_t left = range->len - range->received;
        const ssize_t n = pread(file, piece, left < PIECE ? left : PIECE,
                                (off_t)(range->offset + range->received));
        if (n <= 0)
            return (int)n;
        if (!target_watched_copy((uint8_t *)range->buf + range->received, piece, (size_t)n) ||
            !target_received(&d->target, (size_t)n)) {
            errno = ECANCELED;
            return -1;
        }
        range->received += (size_t)n;
    }
    return 0;
}

/* EIO may be a bad sector, or a file server that is gone. statfs() asks the server. */
static bool is_media_error(const struct directory *d)
{
    struct statfs fs;

    return (errno == EIO || errno == EBADMSG || errno == EUCLEAN) && fstatfs(d->root, &fs) == 0;
}

static int directory_get(struct backup_target *t, struct backup_range *range, struct problem *p)
{
    struct directory *d = directory_of(t);

    if (begin_request(d, p) < 0)
        return -1;
    const int file = openat(d->root, range->name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (file >= 0 && close_after(file, read_all(d, file, range)) == 0)
        return 0;
    if (errno == ENOENT)
        return backup_fail(p, BACKUP_MISSING, "%.200s/%s is missing", d->path, range->name);
    if (is_media_error(d))
        return backup_fail(p, BACKUP_DAMAGED, "cannot read %.200s/%s: %s", d->path, range->name,
                           strerror(errno));
    return failed(d, "read", range->name, p);
}

static int list_entries(struct directory *d, DIR *entries, const char *folder,
                        const struct backup_listing *l, struct problem *p)
{
    const bool is_root = strcmp(folder, ".") == 0;
    char name[BACKUP_FILE_SIZE + NAME_MAX + 1];
    struct stat st;

    while (!d->target.is_cancelled) {
        errno = 0;
        const struct dirent *entry = readdir(entries);
        if (entry == NULL)
            return errno == 0 ? 0 : failed(d, "list", folder, p);
        snprintf(name, sizeof(name), "%s%s%s", is_root ? "" : folder, is_root ? "" : "/",
                 entry->d_name);
        if (strncmp(name, l->prefix, strlen(l->prefix)) != 0)
            continue;
        if (fstatat(d->root, name, &st, 0) != 0) {
            if (errno == ENOENT)
                continue;
            return failed(d, "list", name, p);
        }
        const struct backup_listed object = {name, "", (uint64_t)st.st_size, st.st_mtim.tv_sec};
        if (S_ISREG(st.st_mode) && target_report(l, &object, p) < 0)
            return -1;
    }
    return target_cancelled(p);
}

static int directory_list(struct backup_target *t, const struct backup_listing *l,
                          struct problem *p)
{
    struct directory *d = directory_of(t);
    char folder[BACKUP_FILE_SIZE];

    if (begin_request(d, p) < 0)
        return -1;
    folder_of(l->prefix, folder);
    const int file = openat(d->root, folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (file < 0)
        return errno == ENOENT ? 0 : failed(d, "list", folder, p);
    DIR *entries = fdopendir(file);
    if (entries == NULL)
        return close_after(file, failed(d, "list", folder, p));
    const int result = list_entries(d, entries, folder, l, p);
    closedir(entries);
    return result;
}

/* ---- Opening ---- */

static void directory_close(struct backup_target *t)
{
    struct directory *d = directory_of(t);

    if (d->root >= 0)
        close(d->root);
    free(d);
}

struct backup_target *target_open_directory(const char *path)
{
    static const struct backup_target_ops ops = {
        .prepare = directory_prepare,
        .put = directory_put,
        .get = directory_get,
        .list = directory_list,
        .remove = directory_remove,
        .lock = directory_lock,
        .close = directory_close,
    };
    struct directory *d = mem_zalloc(sizeof(*d));

    d->target.ops = &ops;
    d->root = -1;
    check(str_copy(d->path, sizeof(d->path), path));
    return &d->target;
}
