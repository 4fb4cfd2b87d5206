#include "cli/backup/local_tree.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "backup/browse/escape.h"
#include "host/nodedir.h"
#include "transfer/image_io.h"

/* The staging directory has the tree under this name, and a link to each node with several names. */
#define TOP_NAME "tree"

enum { LINK_NAME_SIZE = 24, OPEN_DIRECTORY = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC };

static int write_failed(const struct local_tree *t, const char *name, struct problem *p)
{
    const char *why = strerror(errno);
    json_t *shown = escape_name(text_slice(name));

    problem_set(p, PROBLEM_FAILED, "write_failed", "cannot write \"%.100s\" in %.200s: %s",
                json_string_value(shown), t->staging_path, why);
    json_decref(shown);
    return -1;
}

static int exists(const char *path, struct problem *p)
{
    problem_set(p, PROBLEM_EXISTS, "exists", "%.200s already exists", path);
    problem_action(p, "remove it, or name another path");
    return -1;
}

/* ---- Descriptors. These functions return 0, or -1 with errno. ---- */

static int move_to(struct local_tree *t, const char *name)
{
    const int next = openat(t->directory, name, OPEN_DIRECTORY);

    if (next < 0)
        return -1;
    close(t->directory);
    t->directory = next;
    return 0;
}

static int close_file(struct local_tree *t)
{
    const int result = t->file >= 0 ? close(t->file) : 0;

    t->file = -1;
    return result;
}

static int open_file(struct local_tree *t, const struct tree_node *node)
{
    if (t->file >= 0 && t->file_copy == node->copy)
        return 0;
    if (close_file(t) < 0)
        return -1;
    t->file = openat(t->directory, node->name, O_WRONLY | O_NOFOLLOW | O_CLOEXEC);
    t->file_copy = node->copy;
    return t->file < 0 ? -1 : 0;
}

static int create(struct local_tree *t, const struct tree_node *node, const char *text)
{
    static const mode_t types[] = {[FS_FILE] = S_IFREG,
                                   [FS_BLOCK] = S_IFBLK,
                                   [FS_CHAR] = S_IFCHR,
                                   [FS_SOCKET] = S_IFSOCK,
                                   [FS_FIFO] = S_IFIFO};
    const struct fs_attr *a = &node->attr;

    if (a->type == FS_FOLDER)
        return mkdirat(t->directory, node->name, 0700) < 0 ? -1 : move_to(t, node->name);
    if (a->type == FS_LINK)
        return symlinkat(text, t->directory, node->name);
    return mknodat(t->directory, node->name, types[a->type] | 0600, makedev(a->major, a->minor));
}

static struct timespec timespec_of(int64_t ns)
{
    const int64_t second = (int64_t)NS_PER_S, rest = (ns % second + second) % second;

    return (struct timespec){.tv_sec = ns / second - (ns % second < 0), .tv_nsec = rest};
}

/* The owner comes before the mode, because a change of owner clears set-user-id. */
static int set_attributes(struct local_tree *t, const struct tree_node *node)
{
    const struct fs_attr *a = &node->attr;
    const struct timespec times[] = {timespec_of(a->atime_ns), timespec_of(a->mtime_ns)};
    mode_t mode = a->mode & (t->keeps_owners || a->type == FS_FOLDER ? 07777 : 01777);

    if (a->type == FS_FOLDER && t->depth == 0) {
        t->top_mode = mode | S_IFDIR;
        mode |= 0700;
    }
    if (t->keeps_owners &&
        fchownat(t->directory, node->name, a->uid, a->gid, AT_SYMLINK_NOFOLLOW) < 0)
        return -1;
    if (a->type != FS_LINK && fchmodat(t->directory, node->name, mode, 0) < 0)
        return -1;
    return utimensat(t->directory, node->name, times, AT_SYMLINK_NOFOLLOW);
}

/* ---- The sink ---- */

static const char *link_name(const struct tree_node *node, char name[LINK_NAME_SIZE])
{
    snprintf(name, LINK_NAME_SIZE, "%" PRIu64, node->copy);
    return name;
}

static int sink_make(void *arg, uint64_t directory, struct tree_node *node, const char *text,
                     struct problem *p)
{
    struct local_tree *t = arg;
    const enum fs_type type = node->attr.type;
    char name[LINK_NAME_SIZE];

    (void)directory;
    node->copy = 0;
    if (image_io_interrupted(p) < 0)
        return -1;
    if (create(t, node, text) < 0)
        return errno == EPERM && type != FS_FILE && type != FS_FOLDER && t->depth > 0
                   ? 0
                   : write_failed(t, node->name, p);
    node->copy = node->attr.file;
    t->depth += type == FS_FOLDER;
    if (type != FS_FOLDER && node->attr.links > 1 &&
        linkat(t->directory, node->name, t->staging, link_name(node, name), 0) < 0)
        return write_failed(t, node->name, p);
    return 0;
}

static int sink_link(void *arg, uint64_t directory, const struct tree_node *node, struct problem *p)
{
    struct local_tree *t = arg;
    char name[LINK_NAME_SIZE];

    (void)directory;
    return linkat(t->staging, link_name(node, name), t->directory, node->name, 0) < 0
               ? write_failed(t, node->name, p)
               : 0;
}

static int sink_write(void *arg, const struct tree_node *node, uint64_t offset, struct slice data,
                      struct problem *p)
{
    struct local_tree *t = arg;

    if (open_file(t, node) < 0)
        return write_failed(t, node->name, p);
    for (size_t at = 0; at < data.len;) {
        const ssize_t len = TEMP_FAILURE_RETRY(
            pwrite(t->file, (const uint8_t *)data.base + at, data.len - at, (off_t)(offset + at)));
        if (len <= 0)
            return write_failed(t, node->name, p);
        at += (size_t)len;
    }
    return 0;
}

static int sink_set_xattr(void *arg, const struct tree_node *node, struct slice name,
                          struct slice value, struct problem *p)
{
    struct local_tree *t = arg;
    const bool is_directory = node->attr.type == FS_FOLDER;
    char full_name[sizeof("user.") + FS_NAME_MAX];

    if (!is_directory && open_file(t, node) < 0)
        return write_failed(t, node->name, p);
    snprintf(full_name, sizeof(full_name), "user.%.*s", (int)name.len, (const char *)name.base);
    return fsetxattr(is_directory ? t->directory : t->file, full_name, value.base, value.len, 0) <
           0;
}

static int sink_finish(void *arg, const struct tree_node *node, struct problem *p)
{
    struct local_tree *t = arg;
    const enum fs_type type = node->attr.type;

    t->depth -= type == FS_FOLDER;
    if ((type == FS_FOLDER && move_to(t, "..") < 0) ||
        (type == FS_FILE &&
         (open_file(t, node) < 0 || ftruncate(t->file, (off_t)node->attr.size) < 0 ||
          close_file(t) < 0)) ||
        set_attributes(t, node) < 0)
        return write_failed(t, node->name, p);
    return 0;
}

int local_tree_annotate(struct local_tree *t, const struct tree_node *node, const char *name,
                        struct slice value, struct problem *p)
{
    if (open_file(t, node) < 0)
        return write_failed(t, node->name, p);
    fsetxattr(t->file, name, value.base, value.len, 0);
    return 0;
}

/* ---- The staging directory ---- */

int local_tree_open(struct local_tree *t, const char *path, struct tree_sink *sink,
                    struct problem *p)
{
    size_t len = strlen(path);
    struct stat st;

    while (len > 1 && path[len - 1] == '/')
        len--;
    *t = (struct local_tree){.keeps_owners = geteuid() == 0, .file = -1};
    snprintf(t->path, sizeof(t->path), "%.*s", (int)len, path);
    if (len == 0 || snprintf(t->staging_path, PATH_MAX, "%.*s.unready", (int)len, path) >= PATH_MAX)
        return problem_set(p, PROBLEM_USAGE, "usage", "the destination is empty or too long");
    if (lstat(t->path, &st) == 0)
        return exists(t->path, p);
    if (mkdir(t->staging_path, 0700) < 0 ||
        (t->staging = open(t->staging_path, OPEN_DIRECTORY)) < 0)
        return errno == EEXIST
                   ? exists(t->staging_path, p)
                   : problem_set(p, PROBLEM_FAILED, "no_file", "cannot create %.200s: %s",
                                 t->staging_path, strerror(errno));
    /* The owner of the parent directory may have exchanged it since mkdir(). */
    if (t->keeps_owners && (fstat(t->staging, &st) < 0 || st.st_uid != 0)) {
        close(t->staging);
        rmdir(t->staging_path);
        problem_set(p, PROBLEM_FAILED, "write_failed", "root does not own the new directory %.200s",
                    t->staging_path);
        problem_action(p, "name a path in another directory, or run this as another user");
        return -1;
    }
    t->is_open = true;
    t->directory = fcntl(t->staging, F_DUPFD_CLOEXEC, 0);
    sink->make = sink_make;
    sink->link = sink_link;
    sink->write = sink_write;
    sink->finish = sink_finish;
    sink->set_xattr = sink_set_xattr;
    sink->arg = t;
    sink->top_name = TOP_NAME;
    return 0;
}

/* Returns 0, or -1 with errno. NFS, for one, does not know RENAME_NOREPLACE. */
static int rename_top(const struct local_tree *t)
{
    struct stat st;

    if (renameat2(t->staging, TOP_NAME, AT_FDCWD, t->path, RENAME_NOREPLACE) == 0)
        return 0;
    if (errno != EINVAL)
        return -1;
    if (lstat(t->path, &st) != 0)
        return renameat(t->staging, TOP_NAME, AT_FDCWD, t->path);
    errno = EEXIST;
    return -1;
}

int local_tree_publish(struct local_tree *t, struct problem *p)
{
    if ((t->top_mode != 0 && move_to(t, TOP_NAME) < 0) || syncfs(t->staging) < 0)
        return write_failed(t, TOP_NAME, p);
    if (rename_top(t) < 0)
        return errno == EEXIST ? exists(t->path, p) : write_failed(t, TOP_NAME, p);
    if (t->top_mode != 0 && fchmod(t->directory, t->top_mode & 07777) < 0)
        return write_failed(t, TOP_NAME, p);
    const int error = nodedir_sync_name(t->path);
    return error == 0 ? 0
                      : problem_set(p, PROBLEM_FAILED, "write_failed", "cannot write to %.200s: %s",
                                    t->path, strerror(-error));
}

static void empty_working_directory(void)
{
    FTS *walk = fts_open((char *[]){(char[]){"."}, NULL}, FTS_PHYSICAL, NULL);

    if (walk == NULL)
        return;
    for (const FTSENT *e; (e = fts_read(walk)) != NULL;) {
        if (e->fts_info == FTS_D)
            chmod(e->fts_accpath, 0700);
        else if (e->fts_level > FTS_ROOTLEVEL)
            remove(e->fts_accpath);
    }
    fts_close(walk);
}

/* The staging directory is emptied through its descriptor, as its path may name another by now. */
void local_tree_close(struct local_tree *t)
{
    if (!t->is_open)
        return;
    close_file(t);
    close(t->directory);
    const int previous = open(".", O_PATH | O_CLOEXEC);
    if (fchdir(t->staging) == 0)
        empty_working_directory();
    close(t->staging);
    /* A working directory that cannot be opened has no part in the staging directory's path. */
    if (previous < 0 || fchdir(previous) == 0)
        rmdir(t->staging_path);
    if (previous >= 0)
        close(previous);
}
