/*
 * Measures the free space in the node directory, checks that it is enough to start, and refills the
 * reserve of spare files that keeps Raft going on a full file system (raft/reserve.h).
 *
 * Threading: the main thread.
 */

#include "node/internal.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "admin/health/peer_report.h"
#include "raft/log.h"
#include "raft/reserve.h"

enum {
    START_FREE_MIN = 50 << 20, /* without a reserve */
    SMALL_FILES = 1 << 20,     /* what a start writes besides the log */
    SPARE_SIZE = RAFT_LOG_SEGMENT_SIZE,
    SPARES_MIN = 3,
    RESERVE_SHARE = 32, /* beyond SPARES_MIN, it takes at most this part of the file system */
    SPARE_PATH_MAX = NODEDIR_PATH_MAX + 32,
};

struct space {
    uint64_t size, free; /* size 0: unknown */
};

static struct space space_of(const char *dir)
{
    struct statvfs fs;

    if (statvfs(dir, &fs) < 0)
        return (struct space){0};
    const bool lacks_inodes = fs.f_files != 0 && fs.f_favail == 0;
    return (struct space){(uint64_t)fs.f_blocks * fs.f_frsize,
                          lacks_inodes ? 0 : (uint64_t)fs.f_bavail * fs.f_frsize};
}

static void spare_path(const char *dir, uint32_t index, char dst[SPARE_PATH_MAX])
{
    snprintf(dst, SPARE_PATH_MAX, "%s/raft/" RAFT_RESERVE_FOLDER "/%u", dir, index);
}

/* Copying a node directory may turn its spares into holes. */
static bool spare_is_allocated(const char *path)
{
    struct stat st;

    return stat(path, &st) == 0 && st.st_blocks >= SPARE_SIZE / S_BLKSIZE;
}

/* Raft may take a spare at any moment, so it is named last. */
static bool spare_create(const char *dir, const char *path)
{
    char folder[SPARE_PATH_MAX], aside[SPARE_PATH_MAX + 8];

    snprintf(folder, sizeof(folder), "%s/raft/" RAFT_RESERVE_FOLDER, dir);
    snprintf(aside, sizeof(aside), "%s/new", folder);
    mkdir(folder, 0700);
    const int fd = open(aside, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0)
        return false;
    const bool is_made = fallocate(fd, 0, 0, SPARE_SIZE) == 0 && spare_is_allocated(aside) &&
                         rename(aside, path) == 0;
    close(fd);
    if (!is_made)
        unlink(aside);
    return is_made;
}

/* The reserve never causes the warning itself. */
static void reserve_refill(const char *dir, struct space *s)
{
    char path[SPARE_PATH_MAX];

    for (uint32_t i = 0; i < RAFT_RESERVE_SPARES; i++) {
        spare_path(dir, i, path);
        if (i >= SPARES_MIN && i >= s->size / RESERVE_SHARE / SPARE_SIZE) {
            unlink(path); /* the directory has moved to a smaller file system */
        } else if (!spare_is_allocated(path)) {
            if (s->free < peer_report_dir_free_min(s->size) + SPARE_SIZE ||
                !spare_create(dir, path))
                return;
            s->free -= SPARE_SIZE;
        }
    }
}

void node_measure_dir(struct node *n)
{
    struct space s = space_of(n->conf.dir);

    if (s.size == 0)
        return;
    reserve_refill(n->conf.dir, &s);
    atomic_store(&n->dir_free, s.free);
    atomic_store(&n->dir_size, s.size);
}

int node_check_space(const char *dir, struct problem *p)
{
    const struct space s = space_of(dir);
    char path[SPARE_PATH_MAX];

    if (s.size == 0 || s.free >= START_FREE_MIN)
        return 0;
    for (uint32_t i = RAFT_RESERVE_SPARES; i-- > 0;) {
        spare_path(dir, i, path);
        if (spare_is_allocated(path) && (s.free >= SMALL_FILES || unlink(path) == 0))
            return 0;
    }
    problem_set(p, PROBLEM_FAILED, "disk_full", "the file system of %.200s is full", dir);
    problem_why(p, "only %llu MiB are free, and a node needs 50 MiB for its log",
                (unsigned long long)s.free >> 20);
    problem_action(p, "free some space there");
    return -1;
}
