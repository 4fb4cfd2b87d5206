#include "host/erase.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/text.h"

enum { MARK_MAX = 80, SECRET_FILE_MAX = 4096, FOLDER_DEPTH_MAX = 4 };

static void mark_of(const struct identity *id, char dst[MARK_MAX])
{
    char cluster[2 * sizeof(id->cluster) + 1];

    hex_encode(id->cluster, sizeof(id->cluster), cluster, sizeof(cluster));
    snprintf(dst, MARK_MAX, "cluster = %s\nnode = %u\n", cluster, id->node);
}

/* ---- Files and folders. These return 0 or an errno, and what is missing counts as erased. ---- */

static int remove_file(int folder, const char *name)
{
    return unlinkat(folder, name, 0) == 0 || errno == ENOENT ? 0 : errno;
}

/* Unlinking alone would leave the secret in a free block. It is overwritten once it has no name, so
 * that a crash leaves no damaged file. */
static int shred_file(int dir, const char *name)
{
    static const char zeros[SECRET_FILE_MAX];
    char aside[32];

    snprintf(aside, sizeof(aside), "%s.new", name);
    const int fd = openat(dir, name, O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    int error = remove_file(dir, aside);
    if (error == 0)
        error = remove_file(dir, name);
    /* A file that has another name is somebody's copy. */
    struct stat st;
    if (error == 0 && fd >= 0 && fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_nlink == 0 &&
        (fsync(dir) < 0 || write(fd, zeros, sizeof(zeros)) < 0 || fsync(fd) < 0))
        error = errno;
    if (fd >= 0)
        close(fd);
    return error;
}

/* Only the top may be a link, or a mount point: the operator may have moved the log. */
static int remove_folder(int parent, const char *name, int depth)
{
    const int fd =
        openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | (depth > 0 ? O_NOFOLLOW : 0));
    DIR *folder = fd >= 0 ? fdopendir(fd) : NULL;
    int error = folder == NULL && errno != ENOENT ? errno : 0;

    if (folder == NULL) {
        if (fd >= 0)
            close(fd);
        return error;
    }
    for (const struct dirent *e; (e = readdir(folder)) != NULL;) {
        if (strcmp(e->d_name, ".") == 0 || strcmp(e->d_name, "..") == 0 ||
            strcmp(e->d_name, "lost+found") == 0)
            continue;
        int result = remove_file(fd, e->d_name);
        if (result == EISDIR && depth < FOLDER_DEPTH_MAX)
            result = remove_folder(fd, e->d_name, depth + 1);
        error = error != 0 ? error : result;
    }
    if (fsync(fd) < 0 && error == 0)
        error = errno;
    closedir(folder);
    (void)unlinkat(parent, name, AT_REMOVEDIR); /* an empty one holds no secret */
    return error;
}

/* `raft`, and the logs that a recovery has set aside (history.h). */
static int remove_logs(const char *path, int dir)
{
    static const char aside[] = "raft.before-";
    DIR *all = opendir(path);
    int error = 0;

    if (all == NULL)
        return errno;
    for (const struct dirent *e; (e = readdir(all)) != NULL;) {
        if (strcmp(e->d_name, "raft") != 0 && strncmp(e->d_name, aside, strlen(aside)) != 0)
            continue;
        const int result = remove_folder(dir, e->d_name, 0);
        error = error != 0 ? error : result;
    }
    closedir(all);
    return error;
}

static int remove_all(const char *path, int dir)
{
    static const char *const secrets[] = {"authority", "host-key"};
    static const char *const records[] = {"state-that-differs.db", "token-spool", "joining"};
    int error = 0;

    for (size_t i = 0; i < COUNT_OF(secrets) && error == 0; i++)
        error = shred_file(dir, secrets[i]);
    if (error == 0)
        error = remove_logs(path, dir);
    for (size_t i = 0; i < COUNT_OF(records) && error == 0; i++)
        error = remove_file(dir, records[i]);
    if (error == 0 && fsync(dir) < 0)
        error = errno;
    if (error == 0)
        error = shred_file(dir, "identity");
    return error == 0 && fsync(dir) < 0 ? errno : error;
}

/* ---- The directory ---- */

int erase_finish(const char *dir, struct problem *p)
{
    const int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const int error = fd >= 0 ? remove_all(dir, fd) : errno;

    if (fd >= 0)
        close(fd);
    if (error == 0)
        return 0;
    problem_set(p, PROBLEM_FAILED, "directory_failed",
                "the node in %.200s was removed from its cluster, but cannot erase its secrets",
                dir);
    problem_why(p, "%s", strerror(error));
    problem_action(p, "delete that directory, except disks and log devices that are in use");
    return -1;
}

int erase_node(const char *dir, const struct identity *id, struct problem *p)
{
    char mark[MARK_MAX];

    mark_of(id, mark);
    return nodedir_write_file(dir, NODEDIR_REMOVED, mark, p) < 0 ? -1 : erase_finish(dir, p);
}

bool erase_has_begun(const char *dir)
{
    char path[NODEDIR_PATH_MAX], found[MARK_MAX] = "", mark[MARK_MAX];
    struct identity id;
    struct problem p;
    FILE *file = nodedir_path(dir, NODEDIR_REMOVED, path, sizeof(path)) ? fopen(path, "re") : NULL;

    if (file == NULL)
        return false;
    found[fread(found, 1, sizeof(found) - 1, file)] = '\0';
    fclose(file);
    if (nodedir_read_identity(dir, &id, &p) < 0)
        return p.kind == PROBLEM_NOT_FOUND;
    mark_of(&id, mark);
    explicit_bzero(&id, sizeof(id));
    return strcmp(found, mark) == 0;
}
