#include "kube/csi/file_system.h"

#include <blkid/blkid.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "io/disks.h"
#include "kube/csi/format_mark.h"
#include "kube/csi/program.h"

enum { E2FSCK_REPAIRED = 3 }; /* the highest exit code that leaves no errors */

/* Empty if none is recognised. That is also what a failed read looks like, so it proves nothing. */
static const char *probe_type(struct csi_call *c, const char *file)
{
    const char *type = "";

    csi_step(c, "reading %s", file);
    blkid_probe probe = blkid_new_probe_from_filename(file);
    if (probe != NULL && blkid_do_safeprobe(probe) == 0 &&
        blkid_probe_lookup_value(probe, "TYPE", &type, NULL) == 0)
        type = csi_format(c, "%s", type);
    blkid_free_probe(probe);
    return type;
}

static int set_formatting(struct csi_call *c, struct csi_attachment *a, bool is_formatting)
{
    a->is_formatting = is_formatting;
    return csi_attachment_save(c, a);
}

static struct format_mark mark_of(const struct csi_attachment *a)
{
    return (struct format_mark){a->device.file, a->volume.id, a->device.size};
}

/* The mark must be gone before the first mount. If mkfs has overwritten it, that block is in use. */
static int erase_mark(struct csi_call *c, const struct format_mark *mark)
{
    if (format_mark_read(mark) == FORMAT_UNMARKED || format_mark_erase(mark) == 0)
        return 0;
    return csi_fail_errno(c, "write to", mark->device);
}

static int format(struct csi_call *c, struct csi_attachment *a, const char *type)
{
    const json_t *answer = csi_api(c, "GET", NULL, "%s/blank", a->volume.path);
    const char *file = a->device.file;
    const struct format_mark mark = mark_of(a);

    if (answer == NULL)
        return -1;
    if (!json_is_true(json_object_get(answer, "blank")))
        return csi_fail(
            c, GRPC_FAILED_PRECONDITION,
            "%s holds data, but no file system can be read from %s, so it is left as it "
            "is: repair it, restore a snapshot, or delete the claim",
            a->volume.id, file);
    if (a->is_read_only)
        return csi_fail(c, GRPC_FAILED_PRECONDITION, "%s is blank, and read-only", a->volume.id);
    if (set_formatting(c, a, true) < 0)
        return -1;
    if (format_mark_write(&mark) < 0)
        return csi_fail_errno(c, "write to", file);
    /* Newer xfsprogs default to nrext64, which Linux before 5.19 cannot mount. */
    const int result = strcmp(type, "xfs") == 0
                           ? CSI_RUN(c, "mkfs.xfs", "-q", "-K", "-ssize=4096", "-inrext64=0", file)
                           : CSI_RUN(c, "mkfs.ext4", "-q", "-b4096", "-m0", "-Enodiscard", file);
    return result < 0 || erase_mark(c, &mark) < 0 ? -1 : set_formatting(c, a, false);
}

int csi_fs_undo_format(struct csi_call *c, struct csi_attachment *a)
{
    const struct format_mark mark = mark_of(a);
    const int64_t mark_at = format_mark_offset(&mark);
    /* The mark goes last, in case this worker dies too. */
    const uint64_t before_mark[2] = {0, (uint64_t)mark_at}, all[2] = {0, (uint64_t)a->device.size};

    if (!a->is_formatting || !a->device.is_usable)
        return 0;
    csi_step(c, "discarding an unfinished file system on %s", a->device.file);
    const int fd = open(a->device.file, O_WRONLY | O_EXCL | O_CLOEXEC);
    if (fd < 0)
        return csi_fail_errno(c, "open", a->device.file);
    const int result =
        (mark_at > 0 && ioctl(fd, BLKDISCARD, before_mark) < 0) || ioctl(fd, BLKDISCARD, all) < 0
            ? csi_fail_errno(c, "discard", a->device.file)
            : set_formatting(c, a, false);
    close(fd);
    return result;
}

/* Takes over from a worker that died between the start of mkfs and the first mount. */
static int resume_format(struct csi_call *c, struct csi_attachment *a)
{
    const struct format_mark mark = mark_of(a);

    if (a->is_read_only || disk_is_taken(mark.device))
        return 0;
    csi_step(c, "reading %s", mark.device);
    const enum format_state state = format_mark_read(&mark);
    if (state == FORMAT_UNMARKED)
        return 0;
    const char *found = probe_type(c, mark.device); /* Btrfs, for one, also begins with zeros */
    if (state == FORMAT_FINISHED || (found[0] != '\0' && strcmp(found, "xfs") != 0))
        return erase_mark(c, &mark);
    return set_formatting(c, a, true) < 0 ? -1 : csi_fs_undo_format(c, a);
}

/* Returns the type to mount. */
static const char *prepare(struct csi_call *c, struct csi_attachment *a, const char *wanted)
{
    const char *found = probe_type(c, a->device.file);
    const char *const fsck[] = {"e2fsck", "-p", a->device.file, NULL};

    if (wanted[0] == '\0')
        wanted = strcmp(found, "xfs") == 0 ? "xfs" : "ext4";
    if (found[0] == '\0')
        return format(c, a, wanted) == 0 ? wanted : NULL;
    if (strcmp(found, wanted) != 0) {
        csi_set_error(c, GRPC_FAILED_PRECONDITION,
                      "%s holds %s, not %s: use a class with its fstype", a->volume.id, found,
                      wanted);
        return NULL;
    }
    /* If it is busy, another mount namespace still has it mounted, and we join that file system. */
    const bool needs_check =
        strcmp(found, "ext4") == 0 && !a->is_read_only && !disk_is_taken(a->device.file);
    return needs_check && csi_program_run(c, E2FSCK_REPAIRED, fsck) < 0 ? NULL : found;
}

int csi_fs_mount(struct csi_call *c, struct csi_attachment *a, const char *type, const char *path,
                 const char *options)
{
    type = resume_format(c, a) == 0 ? prepare(c, a, type) : NULL;
    if (type == NULL)
        return -1;
    /* XFS refuses a second file system with the same UUID, which a clone has. */
    options = csi_format(c, "%s%s%s", strcmp(type, "xfs") == 0 ? "nouuid" : "errors=remount-ro",
                         options, a->is_read_only ? ",ro,norecovery" : "");
    return CSI_RUN(c, "mount", "--no-mtab", "-t", type, "-o", options, a->device.file, path);
}

int csi_fs_grow(struct csi_call *c, const struct csi_attachment *a, const struct csi_mount *m)
{
    return strcmp(m->type, "xfs") == 0 ? CSI_RUN(c, "xfs_growfs", "-d", m->path)
                                       : CSI_RUN(c, "resize2fs", a->device.file);
}
