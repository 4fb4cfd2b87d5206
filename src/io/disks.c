#include "io/disks.h"

#include <blkid.h>
#include <ctype.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <limits.h>
#include <linux/magic.h>
#include <mntent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/text.h"
#include "io/os.h"

/* ---- Which there are ---- */

enum { SECTOR = 512 };

/* The first line of a file, without the spaces at its end; empty: there is none. */
static void sys_line(const char *folder, const char *name, char *dst, size_t dst_size)
{
    char path[384];

    dst[0] = '\0';
    snprintf(path, sizeof(path), "%s/%s", folder, name);
    FILE *f = fopen(path, "re");
    if (f == NULL)
        return;
    if (fgets(dst, (int)dst_size, f) == NULL)
        dst[0] = '\0';
    fclose(f);
    for (size_t len = strlen(dst); len > 0 && isspace((unsigned char)dst[len - 1]);)
        dst[--len] = '\0';
}

/* 0: there is no such file, or no number in it. */
static uint64_t sys_number(const char *folder, const char *name)
{
    char text[32];
    uint64_t value = 0;

    sys_line(folder, name, text, sizeof(text));
    return str_to_u64(text, &value) ? value : 0;
}

/* The kernel's sequence number of a disk, or 0. A partition has the number of its disk. */
static uint64_t sys_sequence(const char *folder)
{
    uint64_t own = sys_number(folder, "diskseq");

    return own != 0 ? own : sys_number(folder, "../diskseq");
}

static void sys_folder(uint64_t number, char dst[64])
{
    snprintf(dst, 64, "/sys/dev/block/%u:%u", major(number), minor(number));
}

void disk_mark_of(const char *path, struct disk_mark *out)
{
    char folder[64];
    struct stat st;

    *out = (struct disk_mark){0};
    if (stat(path, &st) != 0 || !S_ISBLK(st.st_mode))
        return;
    sys_folder(st.st_rdev, folder);
    *out = (struct disk_mark){
        .number = st.st_rdev,
        .sequence = sys_sequence(folder),
        .size = sys_number(folder, "size") * SECTOR,
        .changed_ns = (uint64_t)st.st_ctim.tv_sec * NS_PER_S + (uint64_t)st.st_ctim.tv_nsec,
    };
}

enum { SYS_PLACE_MAX = 512 };

/* The device's folder in sysfs, and where that leads. Of a file, the device below it. */
static bool sys_place(const char *path, char folder[64], char place[SYS_PLACE_MAX])
{
    struct stat st;

    if (stat(path, &st) != 0)
        return false;
    sys_folder(S_ISBLK(st.st_mode) ? st.st_rdev : st.st_dev, folder);
    const ssize_t len = readlink(folder, place, SYS_PLACE_MAX - 1);
    if (len >= 0)
        place[len] = '\0';
    return len >= 0;
}

void disk_class_of(const char *path, char dst[DISK_CLASS_MAX])
{
    char folder[64], place[SYS_PLACE_MAX], rotates[8];

    dst[0] = '\0';
    if (!sys_place(path, folder, place))
        return;
    sys_line(folder, "queue/rotational", rotates, sizeof(rotates));
    if (rotates[0] == '\0') /* a partition */
        sys_line(folder, "../queue/rotational", rotates, sizeof(rotates));
    if (rotates[0] == '\0' || (rotates[0] != '0' && strstr(place, "/virtio") != NULL))
        return; /* a virtual disk says that it rotates, whatever is below it */
    bool is_nvme = strstr(place, "/nvme") != NULL;
    str_copy(dst, DISK_CLASS_MAX, rotates[0] != '0' ? "hdd" : is_nvme ? "nvme" : "ssd");
}

enum { STACK_DEPTH_MAX = 16 };

typedef bool sys_test(const char *folder, int depth);

/* Applies `test` to the members of a device-mapper or md device, or to the disk of a partition. */
static bool sys_any_below(const char *folder, int depth, sys_test *test)
{
    char pattern[PATH_MAX];
    glob_t found = {0};
    bool is_found = false;
    const char *below = sys_number(folder, "partition") != 0 ? ".." : "slaves/*";

    if (depth >= STACK_DEPTH_MAX ||
        snprintf(pattern, sizeof(pattern), "%s/%s", folder, below) >= (int)sizeof(pattern))
        return false;
    glob(pattern, 0, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc && !is_found; i++)
        is_found = test(found.gl_pathv[i], depth + 1);
    globfree(&found);
    return is_found;
}

/* A drive's firmware chooses these bytes. The first `skip` of them are a header. */
static void sys_label(const char *folder, const char *name, size_t skip, char *dst, size_t dst_size)
{
    char path[PATH_MAX + 32], raw[256];
    size_t len = 0;

    snprintf(path, sizeof(path), "%s/%s", folder, name);
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    const ssize_t raw_len = fd >= 0 ? read(fd, raw, sizeof(raw)) : 0;
    if (fd >= 0)
        close(fd);
    for (ssize_t i = (ssize_t)skip; i < raw_len && len + 1 < dst_size; i++) {
        if (raw[i] > ' ' && raw[i] <= '~')
            dst[len++] = raw[i];
        else if (raw[i] != ' ' && raw[i] != '\n' && raw[i] != '\0')
            dst[len++] = '?';
        else if (len > 0 && dst[len - 1] != ' ')
            dst[len++] = ' ';
    }
    dst[len > 0 && dst[len - 1] == ' ' ? len - 1 : len] = '\0';
}

/* Moves `folder` to the disk of a partition, or to the only member of a device-mapper or md device. */
static bool sys_descend(char folder[PATH_MAX])
{
    char pattern[PATH_MAX + 16];
    glob_t found = {0};

    snprintf(pattern, sizeof(pattern), "%s/%s", folder,
             sys_number(folder, "partition") != 0 ? ".." : "slaves/*");
    glob(pattern, 0, NULL, &found);
    const bool has_moved = found.gl_pathc == 1 && realpath(found.gl_pathv[0], folder) != NULL;
    globfree(&found);
    return has_moved;
}

void disk_folder_label(const char *folder, struct disk_label *out)
{
    static const struct {
        const char *name;
        size_t skip;
    } serials[] = {{"device/serial", 0} /* NVMe */,
                   {"device/vpd_pg80", 4} /* SCSI and SATA */,
                   {"serial", 0} /* virtio */};
    char drive[PATH_MAX];

    *out = (struct disk_label){0};
    str_copy(drive, sizeof(drive), folder);
    for (int depth = 0; depth < STACK_DEPTH_MAX && sys_descend(drive);)
        depth++;
    sys_label(drive, "device/model", 0, out->model, sizeof(out->model));
    for (size_t i = 0; i < COUNT_OF(serials) && out->serial[0] == '\0'; i++)
        sys_label(drive, serials[i].name, serials[i].skip, out->serial, sizeof(out->serial));
}

void disk_label_of(const char *path, struct disk_label *out)
{
    char folder[64], place[SYS_PLACE_MAX];

    *out = (struct disk_label){0};
    if (sys_place(path, folder, place))
        disk_folder_label(folder, out);
}

static sys_test sys_is_ram;

static bool path_is_ram(const char *path, int depth)
{
    char folder[64];
    struct statfs fs;
    struct stat st;

    if (depth >= STACK_DEPTH_MAX || stat(path, &st) != 0)
        return false;
    if (!S_ISBLK(st.st_mode) && statfs(path, &fs) == 0 &&
        (fs.f_type == TMPFS_MAGIC || fs.f_type == RAMFS_MAGIC))
        return true;
    sys_folder(S_ISBLK(st.st_mode) ? st.st_rdev : st.st_dev, folder);
    return sys_is_ram(folder, depth + 1);
}

/* A loop device's file that has no name, such as a memfd, does not survive a reboot either. */
static bool sys_is_ram(const char *folder, int depth)
{
    static const char *const drivers[] = {"/virtual/block/ram", "/virtual/block/zram",
                                          "/virtual/block/nullb"};
    char path[PATH_MAX];

    if (realpath(folder, path) == NULL)
        return false;
    for (size_t i = 0; i < COUNT_OF(drivers); i++) {
        if (strstr(path, drivers[i]) != NULL)
            return true;
    }
    sys_line(folder, "loop/backing_file", path, sizeof(path));
    if (path[0] != '\0')
        return fnmatch("* (deleted)", path, 0) == 0 || path_is_ram(path, depth);
    return sys_any_below(folder, depth, sys_is_ram);
}

bool disk_folder_is_ram(const char *folder)
{
    return sys_is_ram(folder, 0);
}

/* The link to a device that has gone stays, and leads nowhere. SCSI and NVMe have a state. */
static bool sys_is_cut_off(const char *folder, int depth)
{
    static const char *const bad[] = {"offline", "transport-offline", "blocked",   "deleted",
                                      "dead",    "deleting",          "resetting", "connecting"};
    char state[32];
    bool is_bad = access(folder, F_OK) != 0;

    sys_line(folder, "device/state", state, sizeof(state));
    for (size_t i = 0; i < COUNT_OF(bad); i++)
        is_bad = is_bad || strcmp(state, bad[i]) == 0;
    return is_bad || sys_any_below(folder, depth, sys_is_cut_off);
}

bool disk_folder_is_cut_off(const char *folder)
{
    return sys_is_cut_off(folder, 0);
}

bool disk_is_cut_off(const struct disk_mark *mark)
{
    char folder[64];

    sys_folder(mark->number, folder);
    return !disk_is_there(mark) || disk_folder_is_cut_off(folder);
}

bool disk_is_ram(const char *path)
{
    return path_is_ram(path, 0);
}

bool disk_is_there(const struct disk_mark *mark)
{
    char folder[64];

    if (mark->size == 0) /* there is no sysfs to ask */
        return mark->number != 0;
    sys_folder(mark->number, folder);
    const uint64_t sequence = sys_sequence(folder); /* 0 also if no descriptor is free */
    return access(folder, F_OK) == 0 && (sequence == 0 || sequence == mark->sequence);
}

bool disk_is_same(const char *path, const char *other)
{
    struct stat a, b;

    if (stat(path, &a) != 0 || stat(other, &b) != 0)
        return false;
    return S_ISBLK(a.st_mode) && S_ISBLK(b.st_mode) ? a.st_rdev == b.st_rdev
                                                    : a.st_dev == b.st_dev && a.st_ino == b.st_ino;
}

/* The first name in a folder that has such a file below it, or none. */
static bool sys_first(const char *folder, const char *file, char *dst, size_t dst_size)
{
    DIR *dir = opendir(folder);
    char path[640];
    bool is_found = false;

    dst[0] = '\0';
    for (struct dirent *e; dir != NULL && !is_found && (e = readdir(dir)) != NULL;) {
        snprintf(path, sizeof(path), "%s/%s/%s", folder, e->d_name, file);
        is_found = e->d_name[0] != '.' && access(path, F_OK) == 0;
        if (is_found)
            str_copy(dst, dst_size, e->d_name);
    }
    if (dir != NULL)
        closedir(dir);
    return is_found;
}

/* By the kernel, which remembers them when their table is gone. */
static bool sys_has_partitions(const char *folder)
{
    char name[64];

    return sys_first(folder, "partition", name, sizeof(name));
}

/* Devices in a folder of /dev have a ! in place of its slash. */
static bool disk_look(const char *name, struct disk_device *out)
{
    char folder[320], holders[340];

    snprintf(folder, sizeof(folder), "/sys/class/block/%s", name);
    if (snprintf(out->path, sizeof(out->path), "/dev/%s", name) >= (int)sizeof(out->path))
        return false;
    for (char *c = out->path; (c = strchr(c, '!')) != NULL;)
        *c = '/';
    disk_mark_of(out->path, &out->mark);
    out->size = out->mark.size;
    if (out->size == 0)
        return false;
    out->is_read_only = sys_number(folder, "ro") != 0;
    out->has_partitions = sys_has_partitions(folder);
    snprintf(holders, sizeof(holders), "%s/holders", folder);
    (void)sys_first(holders, "dev", out->holder, sizeof(out->holder));
    sys_label(folder, "device/model", 0, out->model, sizeof(out->model));
    return true;
}

void disks_list(void (*each)(void *arg, const struct disk_device *d), void *arg)
{
    DIR *dir = opendir("/sys/class/block");

    if (dir == NULL)
        return;
    for (struct dirent *e; (e = readdir(dir)) != NULL;) {
        struct disk_device d;
        if (e->d_name[0] != '.' && disk_look(e->d_name, &d))
            each(arg, &d);
    }
    closedir(dir);
}

/* ---- Who has one ---- */

static bool disk_has_number(const char *path, uint64_t number)
{
    struct stat st;

    return strncmp(path, "/dev/", 5) == 0 && stat(path, &st) == 0 && S_ISBLK(st.st_mode) &&
           st.st_rdev == number;
}

bool disk_is_mounted(uint64_t number, char *where, size_t where_size)
{
    struct mntent entry;
    char text[4096];
    struct stat root;
    bool is_found = stat("/", &root) == 0 && root.st_dev == number; /* of /dev/root, maybe */
    FILE *f = is_found ? NULL : setmntent("/proc/self/mounts", "re");

    str_copy(where, where_size, is_found ? "/" : "");
    while (f != NULL && !is_found && getmntent_r(f, &entry, text, sizeof(text)) != NULL) {
        is_found = disk_has_number(entry.mnt_fsname, number);
        if (is_found)
            snprintf(where, where_size, "%s", entry.mnt_dir);
    }
    if (f != NULL)
        endmntent(f);
    return is_found;
}

bool disk_is_swap(uint64_t number)
{
    char line[512];
    bool is_found = false;
    FILE *f = fopen("/proc/swaps", "re");

    while (f != NULL && !is_found && fgets(line, sizeof(line), f) != NULL) {
        line[strcspn(line, " \t\n")] = '\0';
        is_found = disk_has_number(line, number);
    }
    if (f != NULL)
        fclose(f);
    return is_found;
}

bool disk_is_taken(const char *path)
{
    int fd = open(path, O_RDONLY | O_EXCL | O_NONBLOCK | O_CLOEXEC);
    bool is_taken = fd < 0 && errno == EBUSY;

    if (fd >= 0)
        close(fd);
    return is_taken;
}

/* ---- What is on one ---- */

/* Most signatures are in the first and the last 256 KiB; VMFS has one at 2 MiB. */
enum { PIECE_BYTES = 64 << 10, WIPE_BYTES = 4 << 20 };

static void holds_add(char what[DISK_HOLDS_MAX], const char *kind, const char *more)
{
    size_t len = strlen(what);

    snprintf(what + len, DISK_HOLDS_MAX - len, "%s%s%s", len > 0 ? ", " : "", kind, more);
}

/* The signature that libblkid has found last. */
static void holds_take(blkid_probe probe, char what[DISK_HOLDS_MAX])
{
    const char *type, *label = NULL;
    char more[DISK_HOLDS_MAX] = "";

    if (blkid_probe_lookup_value(probe, "TYPE", &type, NULL) == 0) {
        (void)blkid_probe_lookup_value(probe, "LABEL", &label, NULL);
        if (label != NULL)
            snprintf(more, sizeof(more), " (%s)", label);
        holds_add(what, type, more);
    } else if (blkid_probe_lookup_value(probe, "PTTYPE", &type, NULL) == 0) {
        holds_add(what, type, " partition table");
    }
}

/* Superblocks and partition tables, one after the other: a disk may have several. */
int disk_signatures(struct loop_file *f, char what[DISK_HOLDS_MAX])
{
    blkid_probe probe = blkid_new_probe();
    int found = -1;

    what[0] = '\0';
    if (probe == NULL)
        return -ENOMEM;
    errno = 0;
    if (blkid_probe_set_device(probe, os_file(f)->fd, 0, 0) == 0) {
        blkid_probe_enable_superblocks(probe, 1);
        blkid_probe_set_superblocks_flags(probe, BLKID_SUBLKS_TYPE | BLKID_SUBLKS_LABEL);
        blkid_probe_enable_partitions(probe, 1);
        while ((found = blkid_do_probe(probe)) == 0)
            holds_take(probe, what);
    }
    int error = errno;
    blkid_free_probe(probe);
    return found >= 0 ? 0 : error != 0 ? -error : -EIO;
}

/* The 8 bytes with which Skerry's own devices begin. */
#define STORE_MAGIC      "SKERRYST"
#define LOG_DEVICE_MAGIC "SKERRYLC"

static const uint8_t zeros[PIECE_BYTES];

static const char *name_of_data(const uint8_t *piece, size_t len)
{
    if (len >= 8 && memcmp(piece, STORE_MAGIC, 8) == 0)
        return "the data of a Skerry disk";
    if (len >= 8 && memcmp(piece, LOG_DEVICE_MAGIC, 8) == 0)
        return "the newest writes of a Skerry disk";
    return "data of an unknown kind";
}

/* The first offset from `at` on that is not known to be in a hole. */
static uint64_t skip_hole(struct loop_file *f, uint64_t at)
{
    const off_t data = lseek(os_file(f)->fd, (off_t)at, SEEK_DATA);

    if (data >= 0)
        return (uint64_t)data;
    return errno == ENXIO ? UINT64_MAX : at;
}

/* Anything but zeros is somebody's data, known or not. Reading a whole device would take hours. */
static int holds_unknown(struct loop_file *f, char what[DISK_HOLDS_MAX])
{
    const uint64_t end = os_file(f)->is_device ? WIPE_BYTES : UINT64_MAX;
    uint8_t piece[PIECE_BYTES];

    for (uint64_t at = skip_hole(f, 0); at < end; at = skip_hole(f, at + sizeof(piece))) {
        const int64_t len = loop_read_now(f, piece, sizeof(piece), at);
        if (len <= 0)
            return (int)len;
        if (memcmp(piece, zeros, (size_t)len) != 0) {
            holds_add(what, name_of_data(piece, (size_t)len), "");
            return 0;
        }
    }
    return 0;
}

int disk_holds(struct loop_file *f, char what[DISK_HOLDS_MAX])
{
    char folder[64];
    int result = 0;

    what[0] = '\0';
    sys_folder(os_file(f)->device, folder);
    if (os_file(f)->is_device && sys_has_partitions(folder))
        holds_add(what, "partitions", "");
    else if (loop_file_size(f) > 0)
        result = disk_signatures(f, what);
    return result < 0 || what[0] != '\0' ? result : holds_unknown(f, what);
}

/* ---- Wiping signatures ---- */

/* Zeros are not written again: a sparse file stays sparse. What cannot be read is written. */
static int wipe_range(struct loop_file *f, uint64_t at, uint64_t end)
{
    uint8_t piece[sizeof(zeros)];
    int64_t len = 0;

    for (; at < end && len >= 0; at += sizeof(piece)) {
        size_t want = end - at < sizeof(piece) ? end - at : sizeof(piece);
        len = loop_read_now(f, piece, want, at);
        if (len != (int64_t)want || memcmp(piece, zeros, want) != 0)
            len = loop_write_now(f, zeros, want, at);
    }
    return len < 0 ? (int)len : 0;
}

int disk_wipe(struct loop_file *f)
{
    uint64_t size = loop_file_size(f), part = size < WIPE_BYTES ? size : WIPE_BYTES;
    int result = wipe_range(f, 0, part);

    return result < 0 ? result : wipe_range(f, size - part, size);
}
