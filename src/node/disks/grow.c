/*
 * Growing a disk while it serves. The worker extends a file, and then waits while the store rewrites its
 * superblocks and the OSD registers its new size. The request can be repeated after any interruption.
 */

#include "node/internal.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/pool.h"
#include "base/text.h"
#include "io/disks.h"
#include "io/wait.h"

enum { GROW_WAIT_MS = 10000, GROW_POLL_MS = 20 };

struct grow_job {
    struct node_job job;
    struct admin_disk *d;
    struct node_osd *osd;
    uint64_t store_bytes, device_bytes; /* before */
    bool is_device;
};

static int grow_refuse(struct admin_disk *d, int error)
{
    struct problem *p = &d->problem;

    switch (error) {
    case -EINPROGRESS:
        problem_set(p, PROBLEM_TIMED_OUT, "timed_out", "osd.%u has not finished growing", d->osd);
        problem_action(
            p, "it keeps trying; skerry status shows whether the disk or the quorum is missing");
        break;
    case -E2BIG:
        problem_set(p, PROBLEM_FAILED, "refused", "a disk can grow only %d times",
                    STORE_GROWTHS_MAX);
        problem_action(p, "use skerry osd replace with a larger disk");
        break;
    case -ENODEV:
        problem_set(p, PROBLEM_FAILED, "osd_failed", "osd.%u is not serving", d->osd);
        problem_action(p, "see why with skerry status, and try again when it is up");
        break;
    case -ERANGE:
        problem_set(p, PROBLEM_FAILED, "disk_failed", "%.200s is no longer the disk of osd.%u",
                    d->path, d->osd);
        problem_action(p, "move the disk back to that path");
        break;
    case -ENOSPC:
    case -EDQUOT:
    case -EFBIG:
        problem_set(p, PROBLEM_FAILED, "disk_full", "there is not enough space to extend %.200s",
                    d->path);
        problem_action(p, "choose a smaller --size, or free space on its file system");
        break;
    default:
        problem_set(p, PROBLEM_FAILED, "disk_failed", "cannot grow %.200s", d->path);
        problem_why(p, "%s", strerror(-error));
        problem_action(p, "check the path and the device (see dmesg)");
    }
    return -1;
}

/* ---- On the worker ---- */

static int grow_probe(struct grow_job *j)
{
    struct loop_file *file;
    struct loop_file_info info;
    struct store_format format;

    if (!disk_answers(j->d->path, NODE_DISK_ANSWER_S))
        return -ETIMEDOUT;
    int result = loop_file_open(j->job.loop, j->d->path, LOOP_FILE_DIRECT, &file);
    if (result < 0)
        return result;
    result = store_probe(file, &format);
    loop_file_info(file, &info);
    j->device_bytes = loop_file_size(file);
    j->is_device = info.is_device;
    loop_file_close(file);
    if (result < 0)
        return result == -EINVAL ? -ERANGE : result;
    if (format.osd != j->d->osd ||
        memcmp(format.cluster, j->job.node->identity.cluster, sizeof(format.cluster)) != 0)
        return -ERANGE;
    j->store_bytes = format.size;
    return 0;
}

static int grow_choose_size(struct grow_job *j)
{
    struct admin_disk *d = j->d;
    char limit[32];

    d->size_bytes = (d->size != 0 ? d->size : j->device_bytes) / STORE_BLOCK * STORE_BLOCK;
    if (d->size_bytes < j->store_bytes) {
        size_to_str(j->store_bytes, limit, sizeof(limit));
        problem_set(&d->problem, PROBLEM_USAGE, "invalid_size", "osd.%u has %s, and cannot shrink",
                    d->osd, limit);
        problem_action(&d->problem, "give the new total size, or use skerry osd replace");
    } else if (d->size_bytes >= NODE_DISK_SIZE_MAX) {
        size_to_str(NODE_DISK_SIZE_MAX, limit, sizeof(limit));
        problem_set(&d->problem, PROBLEM_USAGE, "invalid_size", "a disk must be smaller than %s",
                    limit);
        problem_action(&d->problem, "choose a smaller --size");
    } else if (j->is_device && d->size_bytes > j->device_bytes) {
        size_to_str(j->device_bytes, limit, sizeof(limit));
        problem_set(&d->problem, PROBLEM_USAGE, "invalid_size", "%.200s has only %s", d->path,
                    limit);
        problem_action(&d->problem, "enlarge the device first");
    } else {
        d->added_bytes = d->size_bytes - j->store_bytes;
        return 0;
    }
    return -1;
}

/* Only the added part: where libc emulates this call, it writes to the file, and would race with the store. */
static int grow_preallocate(const struct grow_job *j, int fd)
{
    const struct admin_disk *d = j->d;
    const int64_t free_bytes = loop_disk_free(j->job.loop, d->path);
    int error;

    if (free_bytes >= 0 && d->size_bytes > j->device_bytes + (uint64_t)free_bytes)
        return -ENOSPC;
    do
        error = posix_fallocate(fd, (off_t)j->store_bytes, (off_t)d->added_bytes);
    while (error == EINTR);
    return error != 0 && ftruncate(fd, (off_t)j->device_bytes) < 0 ? -errno : -error;
}

static int grow_extend_file(const struct grow_job *j)
{
    const int fd = open(j->d->path, O_RDWR | O_CLOEXEC);
    int result = 0;

    if (fd < 0)
        return -errno;
    if (!j->d->sparse)
        result = grow_preallocate(j, fd);
    else if (j->d->size_bytes > j->device_bytes && ftruncate(fd, (off_t)j->d->size_bytes) < 0)
        result = -errno;
    if (result == 0 && fsync(fd) < 0)
        result = -errno;
    close(fd);
    return result;
}

static int grow_on_loop(void *arg)
{
    const struct grow_job *j = arg;

    if (j->osd->osd == NULL || j->osd->id != j->d->osd)
        return -ENODEV;
    return osd_grow(j->osd->osd, j->d->size_bytes);
}

static int grow_store(struct grow_job *j)
{
    const struct poller poller = poller_start(GROW_POLL_MS, GROW_WAIT_MS);

    for (;;) {
        const int result = node_thread_call(&j->osd->loop->thread, grow_on_loop, j);
        if (result != -EINPROGRESS || !poller_wait(&poller))
            return result;
    }
}

static void grow_run(struct node_job *job)
{
    struct grow_job *j = container_of(job, struct grow_job, job);
    int result = grow_store(j); /* to 0 bytes: waits for an earlier growth that timed out */

    if (result == 0)
        result = grow_probe(j);
    if (result == 0 && grow_choose_size(j) < 0)
        return;
    if (result == 0 && !j->is_device && j->d->added_bytes > 0)
        result = grow_extend_file(j);
    if (result == 0)
        result = grow_store(j);
    if (result < 0)
        grow_refuse(j->d, result);
}

/* ---- On the control loop ---- */

static void grow_done(struct node_job *job)
{
    struct grow_job *j = container_of(job, struct grow_job, job);
    struct admin_disk *d = j->d;

    if (job->problem.kind != PROBLEM_NONE)
        d->problem = job->problem;
    free(j);
    d->done(d);
}

void node_disk_grow(void *node, struct admin_disk *d)
{
    struct node *n = node;
    struct node_osd *o = node_osd_serving(n, d->osd, &d->problem);

    if (o == NULL) {
        d->done(d);
        return;
    }
    struct grow_job *j = mem_zalloc(sizeof(*j));
    *j = (struct grow_job){.job = {.run = grow_run, .done = grow_done}, .d = d, .osd = o};
    str_copy(d->path, sizeof(d->path), o->path);
    node_job_start(node, &j->job);
}
