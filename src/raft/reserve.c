#include "raft/reserve.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/check.h"
#include "base/log.h"
#include "raft/log.h"

static int open_sized(struct loop *l, const char *path, uint64_t size, bool allocate,
                      struct loop_file **out)
{
    int rv = loop_file_open(l, path, LOOP_FILE_WRITE | LOOP_FILE_CREATE | LOOP_FILE_DIRECT, out);

    if (rv != 0)
        return rv;
    rv = loop_file_resize(*out, size, allocate);
    if (rv != 0) {
        loop_file_close(*out);
        *out = NULL;
    }
    return rv;
}

static bool take_spare(struct loop *l, const char *path)
{
    char folder[PATH_MAX], spare[PATH_MAX + 16];
    const char *dir_end = memrchr(path, '/', (size_t)(strrchr(path, '/') - path));

    check(dir_end != NULL);
    snprintf(folder, sizeof(folder), "%.*s/" RAFT_RESERVE_FOLDER, (int)(dir_end - path), path);
    for (int i = RAFT_RESERVE_SPARES - 1; i >= 0; i--) {
        snprintf(spare, sizeof(spare), "%s/%d", folder, i);
        if (loop_rename(l, spare, path) != 0)
            continue;
        log_warn("raft", "the file system is full: using the reserve spares_left=%d", i);
        /* After a crash, a file that was written to must not be a spare again. */
        return loop_dir_sync(l, folder) == 0;
    }
    return false;
}

int raft_reserve_create(struct loop *l, const char *path, uint64_t size, struct loop_file **out)
{
    int rv = loop_unlink(l, path);

    if (rv != 0 && rv != -ENOENT)
        return rv;
    rv = open_sized(l, path, size, true, out);
    if ((rv == -ENOSPC || rv == -EDQUOT) && size <= RAFT_LOG_SEGMENT_SIZE && take_spare(l, path))
        rv = open_sized(l, path, size, false, out); /* allocating it again may need free space */
    return rv;
}
