#include "transfer/partial_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "host/nodedir.h"

static int exists(const char *path, struct problem *p)
{
    problem_set(p, PROBLEM_EXISTS, "exists", "%.200s already exists", path);
    problem_action(p, "remove it, or name another file");
    return -1;
}

int partial_file_create(struct partial_file *f, const char *path, struct problem *p)
{
    if (access(path, F_OK) == 0)
        return exists(path, p);
    f->path = path;
    snprintf(f->name, sizeof(f->name), "%s.unready", path);
    const int file = open(f->name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    f->is_made = file >= 0;
    if (f->is_made)
        return file;
    if (errno != EEXIST)
        return problem_set(p, PROBLEM_FAILED, "no_file", "cannot create %.200s: %s", f->name,
                           strerror(errno));
    exists(f->name, p);
    problem_why(p, "an export to %.200s is under way, or was interrupted", path);
    return -1;
}

/* The rename never replaces a file that was created meanwhile. */
int partial_file_finish(struct partial_file *f, struct problem *p)
{
    int result = renameat2(AT_FDCWD, f->name, AT_FDCWD, f->path, RENAME_NOREPLACE);

    if (result != 0 && errno == EINVAL) /* some file systems, such as NFS, lack this flag */
        result = access(f->path, F_OK) == 0 ? (errno = EEXIST, -1) : rename(f->name, f->path);
    f->is_made = false;
    if (result == 0) {
        const int error = nodedir_sync_name(f->path);
        return error == 0 ? 0
                          : problem_set(p, PROBLEM_FAILED, "write_failed",
                                        "cannot write to %.200s: %s", f->path, strerror(-error));
    }
    problem_set(p, errno == EEXIST ? PROBLEM_EXISTS : PROBLEM_FAILED, "not_named",
                "the export cannot be named %.200s: %s", f->path, strerror(errno));
    problem_why(p, "the complete export is in %.200s", f->name);
    problem_action(p, "rename it with mv");
    return -1;
}

void partial_file_drop(struct partial_file *f)
{
    if (f->is_made)
        unlink(f->name);
    f->is_made = false;
}
