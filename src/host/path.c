#include "host/path.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "host/setup.h"

/* The node opens the path, and its working directory is not ours. */
int path_make_absolute(const char *path, char *dst, size_t dst_size, struct problem *p)
{
    char here[PATH_MAX];
    if (path[0] == '/' ? (size_t)snprintf(dst, dst_size, "%s", path) >= dst_size
                       : getcwd(here, sizeof(here)) == NULL ||
                             (size_t)snprintf(dst, dst_size, "%s/%s", here, path) >= dst_size)
        return problem_set(p, PROBLEM_USAGE, "invalid_path", "the path is too long");
    return 0;
}

int device_holds(const char *path, char what[DISK_HOLDS_MAX], struct problem *p)
{
    struct loop *loop;
    struct loop_file *file;

    int error = loop_create(&loop, LOOP_AUTO, 8);
    if (error != 0)
        return setup_no_loop(LOOP_AUTO, error, p);
    error = loop_file_open(loop, path, 0, &file);
    if (error == 0) {
        error = disk_holds(file, what);
        loop_file_close(file);
    }
    loop_destroy(loop);
    return error == 0 ? 0
                      : problem_set(p, PROBLEM_FAILED, "unreadable", "cannot read %s: %s", path,
                                    strerror(-error));
}
