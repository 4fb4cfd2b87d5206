/*
 * Adding a disk while the node runs. Steps that block (checking the device, reserving a file,
 * writing the first superblocks) run on the worker; what the cluster must agree to goes through
 * Raft:
 *
 *   check it -> reserve it -> OSD_ADD gives a number -> format -> link osd/ID -> serve
 *
 * A number is never given twice, so everything that can be found to be wrong is checked before
 * OSD_ADD. If this is interrupted between OSD_ADD and the link, the disk is just not there. Until
 * the node ends, adding the same path again uses the same uuid, for which the cluster gives the
 * same number. After the link, the next start of the node continues. A disk of this cluster comes
 * back under its own number; one of another node that has not served here yet has to be added again.
 */

#include "node/internal.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/log.h"
#include "base/pool.h"
#include "base/text.h"
#include "host/log_device.h"
#include "host/setup.h"
#include "io/disks.h"
#include "io/wait.h"
#include "store/store.h"

enum {
    DISK_OBJECT_SIZE = 128 << 10,
    DISK_LET_GO_MS = 5000,
    DISK_GOES_MS = 5000,
    DISK_SELF_SIZE_MIN = 1 << 30
};

struct disk_job {
    struct node_job job;
    struct admin_disk *d;
    char path[HTTP_PATH_MAX];
    char link[HTTP_PATH_MAX];   /* how the next start finds it */
    struct loop_file *file;     /* locked from the first look until it is formatted */
    bool in_use;                /* somebody else has it, so it is not locked, but may be read */
    bool made;                  /* we created the file: it goes again if this fails */
    bool needs_claim;           /* it is taken over from another node */
    bool adopt;                 /* it is a disk of this cluster … */
    struct store_format format; /* … and what it says of itself */
    struct log_device log;
    struct disk_key key; /* of a new disk */
    struct key_slots slots;
    uint64_t size;
    uint8_t uuid[16];
    uint32_t osd;
};

static int disk_refuse_unasked(struct disk_job *j)
{
    struct problem *p = &j->d->problem;
    problem_set(p, PROBLEM_UNREACHABLE, "no_quorum", "cannot ask the cluster about %.200s",
                j->path);
    problem_why(p, "only the cluster knows whether a disk is in use");
    problem_action(p, "make sure that a majority of the voters is running, and try again");
    return -1;
}

static int disk_failed(struct disk_job *j, const char *code, const char *what, int error)
{
    struct problem *p = &j->d->problem;
    problem_set(p, error == -EACCES || error == -EPERM ? PROBLEM_NOT_PERMITTED : PROBLEM_FAILED,
                code, "cannot %s %.200s", what, j->path);
    problem_why(p, "%s", strerror(-error));
    if (error == -EACCES || error == -EPERM)
        problem_action(
            p, "the node runs as uid %d: give that user access, or run the node as another user",
            (int)geteuid());
    else if (error == -EBUSY)
        problem_action(p, "unmount it, stop whatever uses it, or choose another disk");
    else if (error == -EROFS)
        problem_action(p, "it is write-protected: choose another disk");
    else if (error == -EIO || error == -ENXIO)
        problem_action(p, "the device itself reports errors (see dmesg): choose another disk");
    else
        problem_action(p, "check that the path is right and that its directory exists");
    return -1;
}

/* ---- What this node has ---- */

struct disk_downs {
    struct node *node;
    struct node_osd *osds[NODE_OSDS_MAX];
    uint32_t count;
};

static int disk_downs_on_control(void *arg)
{
    struct disk_downs *d = arg;
    for (uint32_t i = 0; i < d->node->osds_count; i++) {
        if (d->node->osds[i]->outcome >= NODE_OSD_FAILED)
            d->osds[d->count++] = d->node->osds[i];
    }
    return 0;
}

/* It has failed. What was under way on it may take a moment to end. */
static bool disk_let_go(struct node_osd *o)
{
    const struct poller poller = poller_start(DISK_LET_GO_MS / 100, DISK_LET_GO_MS);
    while (!node_osd_let_go(o)) {
        if (!poller_wait(&poller))
            return false;
    }
    return true;
}

/* An OSD of this node that is down may still hold the disk. */
static void disk_let_go_of(struct disk_job *j)
{
    struct disk_downs d = {.node = j->job.node};
    pthread_mutex_lock(&d.node->osds_lock);
    node_thread_call(&d.node->control, disk_downs_on_control, &d);
    for (uint32_t i = 0; i < d.count; i++) {
        if (!d.osds[i]->is_closed && disk_answers(d.osds[i]->path, NODE_DISK_ANSWER_S) &&
            disk_is_same(j->path, d.osds[i]->path))
            disk_let_go(d.osds[i]);
    }
    pthread_mutex_unlock(&d.node->osds_lock);
}

/* ---- Looking ---- */

static int disk_refuse_in_use(struct disk_job *j)
{
    problem_set(&j->d->problem, PROBLEM_SAFETY, "disk_in_use", "%.200s is in use", j->path);
    problem_why(&j->d->problem, "another process or the system itself has it open");
    problem_action(&j->d->problem, "stop whatever uses it, or choose another disk");
    return -1;
}

static int disk_refuse_used(struct disk_job *j)
{
    char what[DISK_HOLDS_MAX];
    if (j->in_use)
        return disk_refuse_in_use(j);
    if (j->d->force) /* a large file takes long to read */
        return 0;
    int result = disk_holds(j->file, what);
    if (result < 0)
        return disk_failed(j, "disk_failed", "read", result);
    if (what[0] == '\0')
        return 0;
    problem_set(&j->d->problem, PROBLEM_SAFETY, "disk_in_use", "%.200s is not empty", j->path);
    problem_why(&j->d->problem, "it holds %s, which would be overwritten", what);
    problem_action(&j->d->problem, "choose another disk, or use --yes to overwrite the data");
    return -1;
}

static int disk_refuse_foreign(struct disk_job *j)
{
    problem_set(&j->d->problem, PROBLEM_SAFETY, "disk_of_another_cluster",
                "%.200s belongs to another cluster", j->path);
    problem_why(&j->d->problem, "it holds data of that cluster");
    problem_action(&j->d->problem, "choose another disk, or use --yes to overwrite the data");
    return -1;
}

static int disk_refuse_served(struct disk_job *j, uint32_t osd)
{
    problem_set(&j->d->problem, PROBLEM_EXISTS, "disk_in_use_here",
                "%.200s is already osd.%u of this node", j->path, osd);
    if (j->d->log[0] != '\0')
        problem_action(&j->d->problem,
                       "to change its log device, stop the node and run skerry store set-log");
    else
        problem_action(&j->d->problem, "nothing to do; skerry osd list shows it");
    return -1;
}

/* Two hosts may see one disk, and one host may see it twice. To write to it beside the OSD that has
 * it would destroy both, so --yes does not count. */
static int disk_refuse_twin(struct disk_job *j, uint32_t osd)
{
    struct problem *p = &j->d->problem;
    problem_set(p, PROBLEM_SAFETY, "disk_served_elsewhere",
                "osd.%u is up, and %.200s looks like its disk", osd, j->path);
    problem_why(p, "it may be the same disk, through another path or from another host");
    problem_action(p, "stop the node that serves it first; if this is a copy that you do not need, "
                      "restart that node, and then add this with --yes");
    return -1;
}

/* The cluster may take a moment to notice that the disk was taken out of another node. If it serves again meanwhile, it is no older copy. */
static void disk_know(struct disk_job *j, const struct store_format *format, struct disk_known *k)
{
    const struct poller poller = poller_start(DISK_GOES_MS / 50, DISK_GOES_MS);
    node_disk_known(j->job.node, j->path, format, k);
    /* The node retries a failed disk by itself. Only the outcome tells whether it is served. */
    while (k->is_starting && k->is_same && poller_wait(&poller))
        node_disk_known(j->job.node, j->path, format, k);
    while (k->is_twin && !k->is_served && !j->in_use && poller_wait(&poller)) {
        node_disk_known(j->job.node, j->path, format, k);
        k->is_twin = k->is_twin || k->is_old;
    }
}

/* A disk of this cluster comes back as the OSD it was. If it cannot, --yes turns it into a new
 * one. */
static int disk_probe_ours(struct disk_job *j, const struct store_format *format)
{
    struct problem *p = &j->d->problem;
    struct disk_known k;
    disk_know(j, format, &k);
    if (k.is_served && k.is_same)
        return disk_refuse_served(j, format->osd);
    if (k.is_twin)
        return j->in_use ? disk_refuse_in_use(j) : disk_refuse_twin(j, format->osd);
    j->format = *format;
    j->needs_claim = k.needs_claim && format->size <= loop_file_size(j->file);
    if (k.is_known && !k.has_failed && !k.is_old && !k.is_served) {
        if (device_must_be_the_store(j->file, j->path, format, p) < 0)
            return -1;
        j->adopt = true;
        j->in_use = j->in_use && !k.is_down; /* by us: it is let go */
        j->osd = format->osd;
        j->size = format->size;
        memcpy(j->uuid, format->uuid, sizeof(j->uuid));
        return 0;
    }
    if (j->d->force)
        return 0;
    problem_set(p, PROBLEM_SAFETY,
                k.is_removed   ? "disk_removed"
                : !k.is_known  ? "disk_unknown"
                : k.has_failed ? "disk_failed_before"
                               : "disk_is_copy",
                "%.200s cannot come back as osd.%u", j->path, format->osd);
    problem_why(p, "%s",
                k.is_removed   ? "that OSD was removed from the cluster"
                : !k.is_known  ? "this cluster does not know the disk"
                : k.has_failed ? "a write to that device failed before, so it is no longer trusted"
                : k.is_served  ? "it is a copy: that OSD is running on another disk"
                               : "it is an older copy: that OSD has since run on a newer one");
    if (k.is_removed || k.is_served)
        problem_action(p, "choose another disk, or use --yes to erase its data and add it as new");
    else
        problem_action(p, "choose another disk. This one may hold the only copy of some data, "
                          "which skerry store export can save; --yes erases it");
    return -1;
}

static int disk_probe(struct disk_job *j)
{
    struct store_format format;
    int result = store_probe(j->file, &format);
    if (result == -ENOTSUP && !j->d->force) {
        problem_set(&j->d->problem, PROBLEM_SAFETY, "disk_of_newer_version",
                    "%.200s was written by a newer version", j->path);
        problem_action(&j->d->problem, "update this node, or use --yes to overwrite the data");
        return -1;
    }
    if (result == 0 && memcmp(format.cluster, j->job.node->identity.cluster, 16) == 0)
        return disk_probe_ours(j, &format);
    if (result == 0)
        return j->d->force ? 0 : disk_refuse_foreign(j);
    return disk_refuse_used(j);
}

static int disk_no_size(struct disk_job *j)
{
    problem_set(&j->d->problem, PROBLEM_USAGE, "size_missing", "%.200s does not exist", j->path);
    problem_why(&j->d->problem, "this node has no device or file with that name");
    if (strncmp(j->path, "/dev/", 5) == 0)
        problem_action(&j->d->problem, "see the names of the node's devices with skerry disk list");
    else
        problem_action(&j->d->problem, "use --size SIZE to create a file of that size");
    return -1;
}

static int disk_no_disk(struct disk_job *j, const struct stat *st)
{
    struct problem *p = &j->d->problem;
    problem_set(p, PROBLEM_USAGE, "not_a_disk", "%.200s is neither a file nor a block device",
                j->path);
    problem_why(p, "it is a %s",
                S_ISDIR(st->st_mode)   ? "directory"
                : S_ISCHR(st->st_mode) ? "character device"
                                       : "pipe or socket");
    problem_action(p, "name a device (/dev/...), or a new file with --size SIZE");
    return -1;
}

static int disk_refuse_silent(struct disk_job *j, const char *path)
{
    struct problem *p = &j->d->problem;
    problem_set(p, PROBLEM_TIMED_OUT, "disk_no_answer", "%.200s does not answer", path);
    problem_why(p, "a read did not complete within %d s", NODE_DISK_ANSWER_S);
    problem_action(p, "if it is just starting, try again; otherwise check the device (see dmesg), "
                      "or choose another disk");
    return -1;
}

static int disk_look(struct disk_job *j)
{
    struct stat st;
    if (!disk_answers(j->path, NODE_DISK_ANSWER_S))
        return disk_refuse_silent(j, j->path);
    if (stat(j->path, &st) < 0) {
        if (errno != ENOENT)
            return disk_failed(j, "disk_failed", "inspect", -errno);
        j->size = j->d->size;
        return j->size == 0 ? disk_no_size(j) : 0;
    }
    if (!S_ISREG(st.st_mode) && !S_ISBLK(st.st_mode))
        return disk_no_disk(j, &st);

    char *real = realpath(j->path, NULL);
    if (real != NULL && strlen(real) < sizeof(j->path))
        str_copy(j->path, sizeof(j->path), real);
    free(real);
    if (S_ISREG(st.st_mode)) /* names like /dev/disk/by-id/… are there to stay, others less so */
        str_copy(j->link, sizeof(j->link), j->path);
    /* Before the disk is read, which may be served elsewhere meanwhile. */
    if (!node_catch_up(j->job.node))
        return disk_refuse_unasked(j);
    disk_let_go_of(j);
    int result = loop_file_open(j->job.loop, j->path, LOOP_FILE_WRITE | LOOP_FILE_LOCK, &j->file);
    j->in_use = result == -EWOULDBLOCK || result == -EBUSY;
    if (j->in_use) /* by ourselves, maybe: then that is what to say */
        result = loop_file_open(j->job.loop, j->path, 0, &j->file);
    if (result < 0)
        return disk_failed(j, "disk_failed", "open", result);
    if (device_must_fit(j->file, j->path, &j->d->problem) < 0)
        return -1;
    uint64_t size = loop_file_size(j->file);
    if (S_ISBLK(st.st_mode) && j->d->size > size)
        return problem_set(&j->d->problem, PROBLEM_USAGE, "invalid_size",
                           "%.200s only has %llu bytes", j->path, (unsigned long long)size);
    j->size = j->d->size != 0 ? j->d->size : size;
    if (S_ISREG(st.st_mode) && j->size < size && size >= NODE_DISK_SIZE_MIN && !j->d->force)
        j->size = size; /* never cut what is there */
    if (size > 0 && disk_probe(j) < 0)
        return -1;
    return j->in_use ? disk_refuse_in_use(j) : 0;
}

/* ---- Reserving ---- */

static void disk_parent(const struct disk_job *j, char parent[HTTP_PATH_MAX])
{
    str_copy(parent, HTTP_PATH_MAX, j->path);
    char *slash = strrchr(parent, '/');
    slash[slash == parent ? 1 : 0] = '\0';
}

static int disk_full(struct disk_job *j)
{
    char wanted[32], left[32], parent[HTTP_PATH_MAX];
    disk_parent(j, parent);
    int64_t bytes = loop_disk_free(j->job.loop, parent);
    size_to_str(j->size, wanted, sizeof(wanted));
    size_to_str(bytes > 0 ? (uint64_t)bytes : 0, left, sizeof(left));

    problem_set(&j->d->problem, PROBLEM_FAILED, "disk_full",
                "there is not enough space for %s at %.200s", wanted, j->path);
    problem_why(&j->d->problem, "its file system has %s free", left);
    problem_action(&j->d->problem, "choose a smaller --size or a path on another file system");
    return -1;
}

static int disk_make(struct disk_job *j)
{
    char least[32], parent[HTTP_PATH_MAX];
    size_to_str(NODE_DISK_SIZE_MIN, least, sizeof(least));
    if (j->size < NODE_DISK_SIZE_MIN || j->size >= NODE_DISK_SIZE_MAX) {
        problem_set(&j->d->problem, PROBLEM_USAGE, "invalid_size",
                    j->size < NODE_DISK_SIZE_MIN ? "a disk must have at least %s"
                                                 : "a disk must have less than 64 TiB",
                    least);
        problem_action(&j->d->problem, "choose another --size or another disk");
        return -1;
    }
    if (store_logdev_is_self(j->d->log) && j->size < DISK_SELF_SIZE_MIN) {
        problem_set(&j->d->problem, PROBLEM_USAGE, "invalid_size",
                    "a disk that is its own log device must have at least 1 GiB");
        problem_action(&j->d->problem, "choose another --size, or leave --log out");
        return -1;
    }
    uint64_t log_most = j->size / STORE_BLOCK / 4;
    if (j->d->log_blocks != 0 &&
        (j->d->log_blocks < STORE_LOG_BLOCKS_MIN || j->d->log_blocks > log_most)) {
        problem_set(&j->d->problem, PROBLEM_USAGE, "invalid_log_blocks",
                    "the log of this disk must have %d to %llu blocks", STORE_LOG_BLOCKS_MIN,
                    (unsigned long long)log_most);
        problem_why(&j->d->problem, "it can take up to a quarter of the disk");
        problem_action(&j->d->problem, "choose another --log-blocks, or leave it out");
        return -1;
    }
    if (j->file == NULL) {
        unsigned flags = LOOP_FILE_WRITE | LOOP_FILE_CREATE | LOOP_FILE_EXCLUSIVE | LOOP_FILE_LOCK;
        int result = loop_file_open(j->job.loop, j->path, flags, &j->file);
        if (result < 0)
            return disk_failed(j, "disk_failed", "create", result);
        j->made = true;
        disk_parent(j, parent);
        result = loop_dir_sync(j->job.loop, parent);
        if (result < 0)
            return disk_failed(j, "disk_failed", "create", result);
    }
    return 0;
}

static int disk_reserve(struct disk_job *j)
{
    struct loop_file_info info = {0};
    loop_file_info(j->file, &info);
    if (info.is_device)
        return 0;
    int result = loop_file_resize(j->file, j->size, !j->d->sparse);
    if (result == -ENOSPC || result == -EDQUOT || result == -EFBIG)
        return disk_full(j);
    return result < 0 ? disk_failed(j, "disk_failed", "reserve", result) : 0;
}

/* ---- Numbering, formatting, linking ---- */

static void disk_close(struct disk_job *j)
{
    if (j->file != NULL)
        loop_file_close(j->file);
    j->file = NULL;
    log_device_close(&j->log);
}

/* A disk that comes back keeps what it had. */
static int disk_look_at_log(struct disk_job *j)
{
    struct problem *p = &j->d->problem;
    struct store_format of = {.osd = 0};

    if (j->d->log[0] == '\0' || (j->adopt && j->format.logdev[0] != '\0'))
        return 0;
    if (j->adopt) {
        problem_set(p, PROBLEM_USAGE, "log_device_not_changed",
                    "%.200s is osd.%u, and has no log device", j->path, j->osd);
        problem_action(p, "add it without --log; skerry help store set-log says how it gets one");
        return -1;
    }
    if (store_logdev_is_self(j->d->log))
        return 0;
    if (!disk_answers(j->d->log, NODE_DISK_ANSWER_S))
        return disk_refuse_silent(j, j->d->log);
    memcpy(of.uuid, j->uuid, sizeof(of.uuid));
    return log_device_open(&j->log, j->job.loop, j->d->log, j->file, &of,
                           p); /* --yes was said of the disk */
}

/* With an old map, a disk could miss the cluster's default. Two tries outlast an election. */
static int disk_look_at_key(struct disk_job *j)
{
    struct node *n = j->job.node;

    if (j->adopt) {
        j->slots = j->format.slots;
        return node_disk_key_check(n, j->d, &j->format, &j->d->problem);
    }
    for (int tries = 0; tries < 2; tries++) {
        if (node_catch_up(n))
            return node_disk_key_create(n, j->d, &j->key, &j->slots, &j->d->problem);
    }
    return disk_refuse_unasked(j);
}

static int disk_number(struct disk_job *j)
{
    struct meta_result result;
    struct meta_command command = {
        .kind = META_OSD_ADD, .osd_add = {.node = j->job.node->identity.node, .size = j->size}};
    memcpy(command.osd_add.store_uuid, j->uuid, sizeof(command.osd_add.store_uuid));
    node_command(j->job.node, &command, NODE_COMMAND_MS, &result);
    if (result.code != 0) {
        problem_set(&j->d->problem,
                    result.code == -ETIMEDOUT ? PROBLEM_UNREACHABLE : problem_of_errno(result.code),
                    result.code == -ETIMEDOUT ? "no_quorum" : "refused",
                    "the cluster did not assign an OSD number to %.200s", j->path);
        problem_why(&j->d->problem, "%s",
                    result.message[0] != '\0' ? result.message : strerror(-result.code));
        problem_action(&j->d->problem,
                       "make sure that a majority of the voters is running, and try again");
        return -1;
    }
    j->osd = (uint32_t)result.id;
    return 0;
}

/* How long a block takes to be durable: the middle one of some tries, in a free place of the new store or its log device. */
static int disk_time_flush(struct disk_job *j)
{
    enum { TRIES = 9 };
    struct loop_file *file = j->log.file != NULL ? j->log.file : j->file;
    /* The last block of a store is a superblock. */
    const uint64_t slot = (j->log.file != NULL ? STORE_LOGDEV_BLOCKS : j->size / STORE_BLOCK) - 2;
    uint8_t *block = memset(mem_alloc_aligned(STORE_BLOCK, STORE_BLOCK), 1, STORE_BLOCK);
    uint64_t sorted_ns[TRIES] = {0};
    int result = 0;

    for (uint32_t i = 0, at; i < TRIES && result == 0; i++) {
        struct timespec begin, end;
        clock_gettime(CLOCK_MONOTONIC, &begin);
        const int64_t written = loop_write_now(file, block, STORE_BLOCK, slot * STORE_BLOCK);
        result = written < 0 ? (int)written : loop_flush_now(file);
        clock_gettime(CLOCK_MONOTONIC, &end);
        const uint64_t ns = (uint64_t)((end.tv_sec - begin.tv_sec) * (int64_t)NS_PER_S +
                                       end.tv_nsec - begin.tv_nsec);
        for (at = i; at > 0 && sorted_ns[at - 1] > ns; at--)
            sorted_ns[at] = sorted_ns[at - 1];
        sorted_ns[at] = ns;
    }
    free(block);
    j->d->flush_ns = sorted_ns[TRIES / 2];
    return result;
}

static int disk_format(struct disk_job *j)
{
    struct store_format format = {.osd = j->osd,
                                  .size = j->size,
                                  .object_size = DISK_OBJECT_SIZE,
                                  .ring_blocks = j->d->log_blocks,
                                  .slots = j->slots,
                                  .key = &j->key};
    struct loop_file_info info;
    if (store_logdev_is_self(j->d->log))
        format.self_blocks = STORE_LOGDEV_BLOCKS;
    memcpy(format.cluster, j->job.node->identity.cluster, sizeof(format.cluster));
    memcpy(format.uuid, j->uuid, sizeof(format.uuid));
    if (j->log.file != NULL && log_device_format(&j->log, j->job.loop, &format, &j->d->problem) < 0)
        return -1;
    int result = j->log.file != NULL ? disk_time_flush(j) : 0;
    if (result < 0)
        return disk_failed(j, "format_failed", "write to the log device of", result);
    result = disk_wipe(j->file);
    if (result == 0)
        result = store_format_file(j->job.loop, j->file, &format, j->d->force);
    if (result == 0 && j->log.file == NULL)
        result = disk_time_flush(j);
    loop_file_info(j->file, &info);
    if (result == -ENOSPC && !info.is_device)
        return disk_full(j);
    return result < 0 ? disk_failed(j, "format_failed", "format", result) : 0;
}

/* Drives with capacitors need no flushes, and pools may ask for such, or for encrypted ones. The disk serves without its tags too. */
static void disk_tag(struct disk_job *j)
{
    struct meta_command command = {.kind = META_OSD_SET,
                                   .osd_set = {.osd = j->osd,
                                               .held_back = META_KEPT,
                                               .class = META_TEXT_KEPT,
                                               .tags = DISK_ENCRYPTED_TAG}};
    struct loop_file_info info;
    struct meta_result result;

    loop_file_info(j->file, &info);
    if (info.is_device && !info.is_volatile)
        command.osd_set.tags =
            key_slots_are_used(&j->slots) ? DISK_ENCRYPTED_TAG ",write-through" : "write-through";
    else if (!key_slots_are_used(&j->slots))
        return;
    node_command(j->job.node, &command, NODE_COMMAND_MS, &result);
    if (result.code != 0)
        log_warn("node", "osd.%u did not get the tag %s: %s", j->osd, command.osd_set.tags,
                 result.message[0] != '\0' ? result.message : strerror(-result.code));
}

int node_disk_link(struct node *n, struct loop *loop, uint32_t osd, const char *path)
{
    char dir[NODEDIR_PATH_MAX], name[NODEDIR_PATH_MAX + 16], aside[NODEDIR_PATH_MAX + 24];
    nodedir_path(n->conf.dir, "osd", dir, sizeof(dir));
    snprintf(name, sizeof(name), "%s/%u", dir, osd);
    snprintf(aside, sizeof(aside), "%s.new", name);
    unlink(aside);
    if (symlink(path, aside) < 0 || rename(aside, name) < 0)
        return -errno;
    return loop_dir_sync(loop, dir);
}

void node_disk_last_path(const struct node *n, uint32_t osd, char path[NODEDIR_PATH_MAX])
{
    char name[24], link[NODEDIR_PATH_MAX];

    snprintf(name, sizeof(name), "osd/%u", osd);
    nodedir_path(n->conf.dir, name, link, sizeof(link));
    const ssize_t len = readlink(link, path, NODEDIR_PATH_MAX - 1);
    if (len > 0 && path[0] == '/')
        path[len] = '\0';
    else
        str_copy(path, NODEDIR_PATH_MAX, link);
}

int node_disk_unlink(struct node *n, struct loop *loop, uint32_t osd)
{
    char dir[NODEDIR_PATH_MAX], name[NODEDIR_PATH_MAX + 16];
    nodedir_path(n->conf.dir, "osd", dir, sizeof(dir));
    snprintf(name, sizeof(name), "%s/%u", dir, osd);
    if (unlink(name) < 0)
        return errno == ENOENT ? 0 : -errno;
    return loop_dir_sync(loop, dir);
}

static int disk_link(struct disk_job *j)
{
    int result = node_disk_link(j->job.node, j->job.loop, j->osd, j->link);
    return result < 0 ? disk_failed(j, "disk_failed", "link", result) : 0;
}

static int disk_wait(struct disk_job *j, struct node_osd *o)
{
    struct problem *p = &j->d->problem;
    if (!node_sem_wait(&o->settled, NODE_OSD_START_MS)) {
        problem_set(p, PROBLEM_TIMED_OUT, "timed_out", "osd.%u is not serving yet", j->osd);
        problem_why(p, "it was added, but could not register with the cluster within %d s",
                    NODE_OSD_START_MS / 1000);
        problem_action(p, "nothing to do: it keeps trying; skerry osd list shows its state%s",
                       j->adopt ? ". If this node restarts before it is up, add it again" : "");
        return -1;
    }
    if (o->outcome >= NODE_OSD_FAILED) {
        problem_set(p, PROBLEM_FAILED, "osd_failed", "osd.%u cannot serve", j->osd);
        problem_why(p, "%s", o->why);
        if (j->adopt)
            problem_action(
                p,
                "%sit may hold the only copy of some data: erase it with --yes only after skerry "
                "osd remove osd.%u --lost has found none",
                j->format.logdev[0] != '\0' && !store_logdev_is_self(j->format.logdev)
                    ? "if its log device has another name now, stop the node and run skerry store "
                      "set-log DISK LOG; "
                    : "",
                j->osd);
        return -1;
    }
    return 0;
}

/* The uuid of a new disk. If an earlier attempt got as far as asking for a number, its uuid is used
 * again. */
static int disk_make_uuid(struct disk_job *j)
{
    struct node *n = j->job.node;
    if (strcmp(n->disk_again_path, j->path) == 0) {
        memcpy(j->uuid, n->disk_again_uuid, sizeof(j->uuid));
        return 0;
    }
    if (getrandom(j->uuid, sizeof(j->uuid), 0) != (ssize_t)sizeof(j->uuid))
        return disk_failed(j, "no_randomness", "choose an id for", -errno);
    memcpy(n->disk_again_uuid, j->uuid, sizeof(j->uuid));
    str_copy(n->disk_again_path, sizeof(n->disk_again_path), j->path);
    return 0;
}

/* Its last node may be paused or cut off, and still reach it. Direct I/O shows what that node writes. */
static int disk_claim(struct disk_job *j)
{
    const uint32_t self = j->job.node->identity.node;
    struct problem *p = &j->d->problem;
    struct loop_file *file;
    int result = loop_file_open(j->job.loop, j->path, LOOP_FILE_WRITE | LOOP_FILE_DIRECT, &file);

    if (result < 0)
        return disk_failed(j, "disk_failed", "open", result);
    result = store_claim(file, self);
    if (result == 0) {
        log_info("node", "claimed osd.%u: waiting for its last node to stop writing",
                 j->format.osd);
        sleep_ms(STORE_CLAIM_WAIT_MS);
        result = store_confirm_claim(file, self);
    }
    loop_file_close(file);
    if (result != -EBUSY)
        return result < 0 ? disk_failed(j, "disk_failed", "claim", result) : 0;
    problem_set(p, PROBLEM_SAFETY, "disk_served_elsewhere", "another node is opening %.200s",
                j->path);
    problem_action(p, "see which node has osd.%u with skerry osd list, stop it, and try again",
                   j->format.osd);
    return -1;
}

/* The finder takes disks, too: one of this cluster at any time, a new one once it has its number. */
static int disk_begin(struct disk_job *j, struct node_osd **out)
{
    struct disk_known k = {0};
    if (j->adopt)
        node_disk_known(j->job.node, j->path, &j->format, &k);
    if (k.is_served)
        return disk_refuse_served(j, j->osd);
    if (k.is_twin)
        return disk_refuse_twin(j, j->osd);
    if (!j->adopt && node_osd_check_place(j->job.node, &j->d->problem) < 0)
        return -1;
    if ((!j->adopt && (disk_number(j) < 0 || disk_format(j) < 0)) || disk_link(j) < 0)
        return -1;
    j->made = false; /* from here on the next start of the node would go on with it */
    j->job.node->disk_again_path[0] = '\0';
    if (!j->adopt)
        disk_tag(j);
    disk_close(j); /* its OSD locks it */
    struct node_osd *before = node_osd_find(j->job.node, j->osd);
    if (before != NULL && !disk_let_go(before))
        return disk_refuse_in_use(j);
    return node_osd_start(j->job.node, j->osd, j->path, out, &j->d->problem);
}

static int disk_add(struct disk_job *j)
{
    struct node_osd *o = NULL;
    if (disk_look(j) < 0)
        return -1;
    if (!j->adopt && (disk_make(j) < 0 || disk_make_uuid(j) < 0))
        return -1;
    if (disk_look_at_key(j) < 0 || disk_look_at_log(j) < 0 ||
        (j->needs_claim && disk_claim(j) < 0) || (!j->adopt && disk_reserve(j) < 0))
        return -1;
    pthread_mutex_lock(&j->job.node->osds_lock);
    int result = disk_begin(j, &o);
    pthread_mutex_unlock(&j->job.node->osds_lock);
    if (result < 0)
        return -1;
    check(o != NULL);
    if (disk_wait(j, o) < 0)
        return -1;
    j->d->index_on_hdd = atomic_load(&o->index_on_hdd);
    node_disk_records_await(j->job.node);
    return 0;
}

/* ---- The job ---- */

static void disk_run(struct node_job *job)
{
    struct disk_job *j = container_of(job, struct disk_job, job);
    if (disk_add(j) < 0 && j->made)
        unlink(j->path);
    disk_close(j);
}

static void disk_done(struct node_job *job)
{
    struct disk_job *j = container_of(job, struct disk_job, job);
    struct admin_disk *d = j->d;
    if (job->problem.kind != PROBLEM_NONE)
        d->problem = job->problem;
    d->osd = j->osd;
    d->is_back = j->adopt;
    d->size_bytes = j->size;
    str_copy(d->path, sizeof(d->path), j->path);
    if (j->adopt || !store_logdev_is_self(d->log))
        str_copy(d->log, sizeof(d->log), j->adopt ? j->format.logdev : j->log.path);
    j->job.node->disk = NULL;
    str_copy(d->key_name, sizeof(d->key_name), j->slots.kek_name);
    explicit_bzero(&j->key, sizeof(j->key));
    free(j);
    d->done(d);
}

void node_disk_add(void *node, struct admin_disk *d)
{
    struct node *n = node;
    if (n->disk != NULL) {
        problem_set(&d->problem, PROBLEM_UNREACHABLE, "busy", "this node is still adding %.200s",
                    n->disk->path);
        problem_action(&d->problem, "try again once that is done");
        d->done(d);
        return;
    }
    struct disk_job *j = mem_zalloc(sizeof(*j));
    j->job.run = disk_run;
    j->job.done = disk_done;
    j->d = n->disk = d;
    str_copy(j->path, sizeof(j->path), d->path);
    str_copy(j->link, sizeof(j->link), d->path);
    node_job_start(n, &j->job);
}
