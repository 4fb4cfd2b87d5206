/*
 * Lists and examines this machine's block devices: their identity, their class, whether they are in
 * use, and which foreign data they hold. It also wipes a disk before it is formatted. Ordinary disk
 * I/O is in io/loop.h. All of these calls block, and none is simulated.
 */

#ifndef IO_DISKS_H
#define IO_DISKS_H

#include "io/loop.h"

/* ---- Which there are ---- */

/* Identifies a device and its state. The kernel reuses names and device numbers, so the other
 * fields tell a device from its successor. All zeros: no device. */
struct disk_mark {
    uint64_t number;     /* major and minor, as a dev_t */
    uint64_t sequence;   /* the kernel's `diskseq`, which is not reused; 0: unknown */
    uint64_t size;       /* in bytes */
    uint64_t changed_ns; /* the ctime of the device's file in /dev */
};

struct disk_device {
    char path[64]; /* by the kernel's name: /dev/sda */
    uint64_t size;
    struct disk_mark mark;
    bool is_read_only;
    bool has_partitions;
    char holder[32]; /* the device that it is a part of, such as md0; empty: none */
    char model[48];  /* what the device calls itself; empty: it does not say */
};

/* Calls each() for every block device that has something in it and a name in /dev. */
void disks_list(void (*each)(void *arg, const struct disk_device *d), void *arg);

void disk_mark_of(const char *path, struct disk_mark *out);

/* Is the device still there? False for no device. */
bool disk_is_there(const struct disk_mark *mark);

/* Has it gone or lost its connection, or has a device below it? A RAID or a device with several paths may work
 * even so. */
bool disk_is_cut_off(const struct disk_mark *mark);
bool disk_folder_is_cut_off(const char *folder); /* the same of a device's folder in sysfs */

/* What the kernel says that it is: "hdd", "ssd" or "nvme". Of a file, the device below it. Empty: it
 * does not say, as of file systems that have no single device. */
enum { DISK_CLASS_MAX = 8 };
void disk_class_of(const char *path, char dst[DISK_CLASS_MAX]);

/* What identifies the drive that holds a device or file, in printable ASCII. A text is empty if the
 * drive does not say it, or if there are several drives, as in a RAID. */
struct disk_label {
    char model[48], serial[48];
};
void disk_label_of(const char *path, struct disk_label *out);
void disk_folder_label(const char *folder, struct disk_label *out); /* of a folder in sysfs */

/* Is any part of it on a RAM disk or tmpfs? Looks through file systems, partitions, device-mapper, md
 * and loop devices. */
bool disk_is_ram(const char *path);
bool disk_folder_is_ram(const char *folder); /* the same of a device's folder in sysfs */

/* Does a test read of this device or file end, with data or an error, within `seconds` of its
 * start? Calls for one path share a pending read. Call this before I/O that could hang forever. */
bool disk_answers(const char *path, uint32_t seconds);

/* Where the device of this number is mounted, if it is. */
bool disk_is_mounted(uint64_t number, char *where, size_t where_size);

bool disk_is_swap(uint64_t number);

/* Does anybody have it for himself: a file system, another device, a process? */
bool disk_is_taken(const char *path);

/* Are these two names of one device or file? */
bool disk_is_same(const char *path, const char *other);

/* ---- What is on one ---- */

enum { DISK_HOLDS_MAX = 200 };

/*
 * What somebody has put on a disk or into a file, for people: "btrfs (backup)", "gpt partition
 * table". Empty if there is nothing: no signature that libblkid knows, wherever on the disk, and
 * only zeros in all of a file, or in the first 4 MiB of a device. Returns 0 or -errno. Do not open the
 * file with LOOP_FILE_DIRECT.
 */
int disk_holds(struct loop_file *f, char what[DISK_HOLDS_MAX]);

/* The same without data that has no signature: for a disk that holds a store. */
int disk_signatures(struct loop_file *f, char what[DISK_HOLDS_MAX]);

/*
 * Before a disk is formatted: zero its ends, where signatures are. What stayed there, the system
 * might take for a member of a RAID, and claim the disk at its next start. Returns 0 or -errno.
 */
int disk_wipe(struct loop_file *f);

#endif /* IO_DISKS_H */
