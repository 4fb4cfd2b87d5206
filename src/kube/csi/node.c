/*
 * The CSI node service: the kubelet's calls to stage, publish, expand and measure volumes.
 *
 * A file system is mounted once, at the staging path, and bind-mounted from there into each pod.
 * For a raw block volume, the device file is bind-mounted. A shared (NFS) volume has no device, and
 * no attachment record (attachment.h).
 */

#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/log.h"
#include "kube/csi/file_system.h"
#include "kube/csi/firewall.h"
#include "kube/csi/methods.h"
#include "kube/csi/options.h"

/* ---- Whose mount is it? ---- */

static bool is_raw(const struct csi_mount *m)
{
    return strcmp(m->type, "devtmpfs") == 0;
}

static bool is_mount_of(const struct csi_mount *m, const struct csi_attachment *a)
{
    const char *exported = strstr(m->source, ":/"), *file = a->device.file;
    struct stat st;

    if (a->volume.is_shared)
        return exported != NULL && strcmp(exported + 2, a->volume.name) == 0;
    if (file == NULL)
        return false;
    if (is_raw(m))
        return strcmp(m->root, strrchr(file, '/')) == 0;
    return strcmp(m->source, file) == 0 && stat(file, &st) == 0 && st.st_rdev == m->device;
}

/* Its device was removed, as after a fence. */
static bool is_dead(struct csi_call *c, const struct csi_mount *m)
{
    const char *file = is_raw(m) ? csi_format(c, "/dev%s", m->root) : m->source;
    struct stat st;

    return strncmp(file, "/dev/nvme", strlen("/dev/nvme")) == 0 &&
           (stat(file, &st) < 0 || (!is_raw(m) && st.st_rdev != m->device));
}

/* Sets *out to the volume's mount at that path, or to NULL if the path is free to be mounted on. */
static int claim_path(struct csi_call *c, const struct csi_attachment *a, const char *path,
                      const struct csi_mount **out)
{
    if (csi_mount_find(c, path, out) < 0)
        return -1;
    if (*out == NULL || is_mount_of(*out, a))
        return 0;
    if (!is_dead(c, *out))
        return csi_fail(c, GRPC_ALREADY_EXISTS, "%s is already mounted at %s", (*out)->source,
                        path);
    *out = NULL;
    return csi_unmount(c, path);
}

/* Any mount of the volume but `staged`, which may be NULL. */
static const struct csi_mount *find_published(struct csi_call *c, const struct csi_attachment *a,
                                              const struct csi_mount *staged)
{
    const struct csi_mount *m = csi_mounts(c);

    while (m != NULL &&
           (!is_mount_of(m, a) || (staged != NULL && strcmp(m->path, staged->path) == 0)))
        m = m->next;
    return m;
}

static int load(struct csi_call *c, const char *id, struct csi_attachment *a)
{
    *a = (struct csi_attachment){0};
    if (csi_volume_parse(c, id, &a->volume) < 0)
        return -1;
    return a->volume.is_shared ? 0 : csi_attachment_load(c, a);
}

static const struct csi_mount *load_mounted(struct csi_call *c, const char *id, const char *path,
                                            struct csi_attachment *a)
{
    const struct csi_mount *m;

    if (load(c, id, a) < 0 || csi_mount_find(c, path, &m) < 0)
        return NULL;
    if (m != NULL && (is_mount_of(m, a) || is_dead(c, m)))
        return m;
    csi_set_error(c, GRPC_NOT_FOUND, "%s is not mounted at %s", id, path);
    return NULL;
}

static int check_absolute(struct csi_call *c, const char *path)
{
    return path[0] == '/'
               ? 0
               : csi_fail(c, GRPC_INVALID_ARGUMENT, "\"%s\" is not an absolute path", path);
}

/* ---- Staging ---- */

static const char *mount_options(struct csi_call *c, const Csi__VolumeCapability *k)
{
    char *options = csi_alloc(c, GRPC_REQUEST_MAX), *end = options; /* they came in one request */

    for (size_t n = 0; n < k->mount->n_mount_flags; n++)
        end = stpcpy(stpcpy(end, ","), k->mount->mount_flags[n]);
    return csi_format(c, "%s%s", options, csi_mode_is_read_only(k) ? ",ro" : "");
}

static bool suits(const struct csi_mount *m, const Csi__MountVolume *wanted)
{
    return wanted != NULL && (wanted->fs_type[0] == '\0' || strcmp(wanted->fs_type, m->type) == 0);
}

/* Does whatever is left to do. Sets *out to the mount, or to NULL for a raw volume. */
static int stage(struct csi_call *c, struct csi_attachment *a, const Csi__VolumeCapability *k,
                 const char *path, const struct csi_mount **out)
{
    const bool is_shared = a->volume.is_shared;

    if (check_absolute(c, path) < 0 || csi_capability_check(c, k, is_shared) < 0)
        return -1;
    if (!is_shared && (csi_attachment_connect(c, a) < 0 || csi_fs_undo_format(c, a) < 0))
        return -1;
    if (claim_path(c, a, path, out) < 0)
        return -1;
    if (*out != NULL && !is_shared && !suits(*out, k->mount))
        return csi_fail(c, GRPC_ALREADY_EXISTS, "%s is staged as %s", a->volume.id, (*out)->type);
    if (*out != NULL || k->mount == NULL)
        return 0;
    if (is_shared &&
        (csi_volume_find(c, a->volume.id, &a->volume) == NULL || csi_firewall_ensure(c) < 0))
        return -1;
    const char *options = mount_options(c, k);
    const int result = is_shared ? csi_mount_nfs(c, a->volume.name, path, options)
                                 : csi_fs_mount(c, a, k->mount->fs_type, path, options);
    if (result < 0 || csi_mount_find(c, path, out) < 0)
        return -1;
    /* With an option such as nofail, pods would otherwise write to the worker's own disk. */
    return *out != NULL ? 0 : csi_fail(c, GRPC_INTERNAL, "mount has left nothing at %s", path);
}

int csi_node_stage(struct csi_call *c)
{
    const Csi__NodeStageRequest *q = c->request;
    struct csi_attachment a = {0};
    const struct csi_mount *m;

    if (csi_volume_parse(c, q->volume_id, &a.volume) < 0 ||
        stage(c, &a, q->volume_capability, q->staging_target_path, &m) < 0)
        return -1;
    /* A clone may be larger than its source. A full pool must not keep pods from their data. */
    if (m != NULL && !a.volume.is_shared && !m->is_read_only && csi_fs_grow(c, &a, m) < 0)
        log_warn("csi", "cannot grow %s: %s", a.volume.id, c->text);
    return 0;
}

/* umount flushes only after the mount has left the table, when a restarted driver would take it for
 * done and disconnect. An error here is final, so it must not keep the volume on this worker. */
static void flush(struct csi_call *c, const struct csi_mount *m)
{
    csi_step(c, "flushing %s", m->source);
    const int fd = open(m->path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || syncfs(fd) < 0)
        log_warn("csi", "cannot flush %s: %s", m->path, strerror(errno));
    if (fd >= 0)
        close(fd);
}

int csi_node_unstage(struct csi_call *c)
{
    const Csi__NodeUnstageRequest *q = c->request;
    const struct csi_mount *m;
    struct csi_attachment a;

    if (check_absolute(c, q->staging_target_path) < 0 ||
        (load(c, q->volume_id, &a) < 0 && c->code != GRPC_NOT_FOUND) ||
        csi_mount_find(c, q->staging_target_path, &m) < 0)
        return -1;
    const struct csi_mount *published = a.volume.is_shared ? NULL : find_published(c, &a, m);
    if (published != NULL)
        return csi_fail(c, GRPC_FAILED_PRECONDITION, "%s is still mounted at %s", a.volume.id,
                        published->path);
    if (m != NULL)
        flush(c, m);
    if (csi_unmount(c, q->staging_target_path) < 0 || csi_fs_undo_format(c, &a) < 0)
        return -1;
    return a.nqn != NULL ? csi_attachment_disconnect(c, &a) : 0;
}

/* ---- Publishing ---- */

/* A read-only mount does not stop writes to a device. The device's own flag does, for all pods. */
static int publish_raw(struct csi_call *c, const char *file, const char *target, bool is_read_only)
{
    const int fd = open(file, O_RDONLY | O_CLOEXEC), flag = is_read_only;

    if (fd < 0)
        return csi_fail_errno(c, "open", file);
    const int result = ioctl(fd, BLKROSET, &flag) < 0
                           ? csi_fail_errno(c, "set the mode of", file)
                           : csi_mount_bind(c, file, target, true, is_read_only);
    close(fd);
    return result;
}

static int refuse_published(struct csi_call *c, enum grpc_code code, const struct csi_mount *m)
{
    return csi_fail(c, code, "the volume is already published %s at %s",
                    m->is_read_only ? "read-only" : "read-write", m->path);
}

/* It stages again, because the kubelet does not know if the volume was fenced and has come back. */
int csi_node_publish(struct csi_call *c)
{
    const Csi__NodePublishRequest *q = c->request;
    const Csi__VolumeCapability *k = q->volume_capability;
    const struct csi_mount *staged, *m;
    struct csi_attachment a = {0};

    if (q->staging_target_path[0] == '\0')
        return csi_fail(c, GRPC_FAILED_PRECONDITION, "staging_target_path is required");
    if (check_absolute(c, q->target_path) < 0 || csi_volume_parse(c, q->volume_id, &a.volume) < 0 ||
        stage(c, &a, k, q->staging_target_path, &staged) < 0 ||
        claim_path(c, &a, q->target_path, &m) < 0)
        return -1;
    const bool is_read_only =
        q->readonly || csi_mode_is_read_only(k) || (staged != NULL && staged->is_read_only);
    if (m != NULL)
        return m->is_read_only == is_read_only ? 0 : refuse_published(c, GRPC_ALREADY_EXISTS, m);
    const struct csi_mount *other = find_published(c, &a, staged);
    if (other != NULL && (k->access_mode->mode == CSI__MODE__SINGLE_NODE_SINGLE_WRITER ||
                          (staged == NULL && other->is_read_only != is_read_only)))
        return refuse_published(c, GRPC_FAILED_PRECONDITION, other);
    /* A VM may migrate back before the kubelet has unstaged its disk. No pod uses the device then. */
    if (staged == NULL && other == NULL && csi_attachment_readmit(c, &a) < 0)
        return -1;
    return staged != NULL ? csi_mount_bind(c, staged->path, q->target_path, false, is_read_only)
                          : publish_raw(c, a.device.file, q->target_path, is_read_only);
}

int csi_node_unpublish(struct csi_call *c)
{
    const Csi__NodeUnpublishRequest *q = c->request;

    if (check_absolute(c, q->target_path) < 0 || csi_unmount(c, q->target_path) < 0)
        return -1;
    if (remove(q->target_path) < 0 && errno != ENOENT)
        return csi_fail_errno(c, "remove", q->target_path);
    return 0;
}

/* ---- While it is in use ---- */

/* The pod's mount may be read-only, so the file system is grown through any that is not. */
int csi_node_expand(struct csi_call *c)
{
    const Csi__NodeExpandRequest *q = c->request;
    Csi__NodeExpandResponse *r = c->response;
    struct csi_attachment a;

    if (load(c, q->volume_id, &a) < 0)
        return -1;
    if (access(q->volume_path, F_OK) < 0)
        return csi_fail(c, GRPC_NOT_FOUND, "%s is not mounted at %s", q->volume_id, q->volume_path);
    if (a.volume.is_shared)
        return 0;
    if (csi_attachment_wait(c, &a,
                            q->capacity_range != NULL ? q->capacity_range->required_bytes : 0) < 0)
        return -1;
    r->capacity_bytes = a.device.size;
    const struct csi_mount *all = csi_mounts(c);
    for (const struct csi_mount *m = all; m != NULL; m = m->next) {
        if (is_mount_of(m, &a) && !is_raw(m) && !m->is_read_only && strcmp(m->root, "/") == 0)
            return csi_fs_grow(c, &a, m);
    }
    return all != NULL ? 0 : -1;
}

static void add_usage(struct csi_call *c, Csi__Unit unit, uint64_t total, uint64_t used,
                      uint64_t available)
{
    Csi__NodeStatsResponse *r = c->response;
    Csi__VolumeUsage *usage = csi_new(c, &csi__volume_usage__descriptor);

    usage->unit = unit;
    usage->total = (int64_t)total;
    usage->used = (int64_t)used;
    usage->available = (int64_t)available;
    r->usage[r->n_usage++] = usage;
}

/* Returns what is wrong with the file system, or NULL. XFS shows a shutdown only by failing stat(). */
static const char *measure(struct csi_call *c, const struct csi_mount *m)
{
    struct statvfs fs;
    struct stat st;

    csi_step(c, "waiting for the statistics of %s", m->source);
    if (stat(m->path, &st) < 0 || statvfs(m->path, &fs) < 0)
        return csi_format(c, "its file system fails: %s", strerror(errno));
    add_usage(c, CSI__UNIT__BYTES, fs.f_blocks * fs.f_frsize,
              (fs.f_blocks - fs.f_bfree) * fs.f_frsize, fs.f_bavail * fs.f_frsize);
    add_usage(c, CSI__UNIT__INODES, fs.f_files, fs.f_files - fs.f_ffree, fs.f_ffree);
    return m->has_failed ? "its file system has become read-only after an error" : NULL;
}

int csi_node_stats(struct csi_call *c)
{
    const Csi__NodeStatsRequest *q = c->request;
    Csi__NodeStatsResponse *r = c->response;
    struct csi_attachment a;
    const struct csi_mount *m = load_mounted(c, q->volume_id, q->volume_path, &a);
    const char *trouble = NULL;

    if (m == NULL)
        return -1;
    r->usage = csi_alloc(c, 2 * sizeof(void *));
    if (!is_mount_of(m, &a))
        trouble = "it was detached from this worker: delete the pod";
    else if (!a.volume.is_shared && !a.device.is_usable)
        trouble = "it has no working NVMe path, so its I/O waits: see skerry status";
    else if (!is_raw(m))
        trouble = measure(c, m);
    if (r->n_usage == 0) /* the kubelet drops an answer without usage */
        add_usage(c, CSI__UNIT__BYTES, (uint64_t)a.device.size, 0, 0);
    r->volume_condition = csi_condition(c, trouble);
    return 0;
}
