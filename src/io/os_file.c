#include "io/os.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/log.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "io/aside.h"
#include "io/disk_error.h"
#include "io/wait.h"

/* Of a call that deals with names or sizes. */
static int name_error(void)
{
    return disk_error(-errno, DISK_NAME, false);
}

/* ---- Opening ---- */

enum { LOCK_WAIT_MS = 10000, LOCK_TRY_MS = 20, CLOSE_WAIT_MS = 2000 };

/*
 * O_NONBLOCK: a FIFO in place of a file must not hang the caller. O_EXCL on a device: refuse it
 * while it is mounted, part of another device, or open in this way elsewhere.
 */
static int open_flags(const char *path, unsigned flags)
{
    struct stat st;
    int oflags = O_CLOEXEC | O_NONBLOCK | O_NOCTTY;

    oflags |= flags & LOOP_FILE_WRITE ? O_RDWR : O_RDONLY;
    if (flags & LOOP_FILE_CREATE)
        oflags |= O_CREAT;
    if (flags & LOOP_FILE_EXCLUSIVE)
        oflags |= O_EXCL;
    if ((flags & LOOP_FILE_LOCK) && stat(path, &st) == 0 && S_ISBLK(st.st_mode)) {
        if ((flags & LOOP_FILE_EXCLUSIVE) == 0)
            oflags &= ~O_CREAT; /* with it, O_EXCL means that there must be none */
        oflags |= O_EXCL;
    }
    return oflags;
}

static void file_note_system(struct os_file *f)
{
    struct statfs fs;

    if (f->is_device || fstatfs(f->fd, &fs) != 0)
        return;
    f->is_memory = fs.f_type == TMPFS_MAGIC || fs.f_type == RAMFS_MAGIC;
    f->is_fuse = fs.f_type == FUSE_SUPER_MAGIC;
}

/*
 * udev looks at a device that appears, and at one that somebody has written to and closed. It has a
 * shared lock for that moment; a tool that formats the device has an exclusive one. What is in use
 * for longer does not get here: O_EXCL refuses it. So an exclusive lock that is meant to stay is
 * only needed on a file; on a device it would keep udev away. Of a partition, its disk is locked
 * (https://systemd.io/BLOCK_DEVICE_LOCKING).
 */
static int file_lock(struct os_file *f, unsigned flags)
{
    const struct poller poller = poller_start(LOCK_TRY_MS, f->is_device ? LOCK_WAIT_MS : 0);

    f->disk_fd = f->is_device ? os_partition_disk(f->device) : -1;
    int fd = f->disk_fd >= 0 ? f->disk_fd : f->fd;
    while (flock(fd, LOCK_EX | LOCK_NB) != 0) {
        if (errno != EWOULDBLOCK || !poller_wait(&poller))
            return -errno;
    }
    if (f->is_device && (flags & LOOP_FILE_STAYS))
        flock(fd, LOCK_UN);
    return 0;
}

void os_file_end(struct os_file *f)
{
    if (f->disk_fd >= 0)
        close(f->disk_fd);
    if (f->fd >= 0)
        close(f->fd);
    f->disk_fd = f->fd = -1;
}

/* A multiple of everything that a direct transfer must be a multiple of. */
static uint32_t file_io_align(const struct os_file *f)
{
    struct statx sx;

    if (!f->is_direct)
        return 1;
    if (statx(f->fd, "", AT_EMPTY_PATH, STATX_DIOALIGN, &sx) != 0 ||
        (sx.stx_mask & STATX_DIOALIGN) == 0 || sx.stx_dio_offset_align == 0)
        return OS_BLOCK; /* a kernel before 6.1 */
    return sx.stx_dio_offset_align > sx.stx_dio_mem_align ? sx.stx_dio_offset_align
                                                          : sx.stx_dio_mem_align;
}

/* What kind of thing it is, its size, its lock; O_DIRECT where the file system has it for single
 * blocks. ZFS has it for whole records. */
static int file_setup(struct os_file *f, unsigned flags)
{
    struct stat st;

    if (fstat(f->fd, &st) != 0)
        return -errno;
    if (S_ISDIR(st.st_mode))
        return -EISDIR;
    if (!S_ISREG(st.st_mode) && !S_ISBLK(st.st_mode))
        return -EINVAL;
    f->size = (uint64_t)st.st_size;
    f->is_device = S_ISBLK(st.st_mode);
    f->device = st.st_rdev;
    if (f->is_device && ioctl(f->fd, BLKGETSIZE64, &f->size) != 0)
        return -errno;
    file_note_system(f);
    int err = flags & LOOP_FILE_LOCK ? file_lock(f, flags) : 0;
    if (err != 0)
        return err;

    f->is_direct = (flags & LOOP_FILE_DIRECT) && fcntl(f->fd, F_SETFL, O_DIRECT) == 0;
    if (!f->is_device && file_io_align(f) > OS_BLOCK)
        f->is_direct = false;
    if (!f->is_direct && fcntl(f->fd, F_SETFL, 0) != 0)
        return -errno;
    return 0;
}

static int file_open(struct loop *l, const char *path, unsigned flags, struct loop_file **out)
{
    int fd = open(path, open_flags(path, flags), 0600);
    if (fd < 0)
        return name_error();

    struct os_file *f = mem_zalloc(sizeof(*f));
    f->base.loop = l;
    f->fd = fd;
    f->disk_fd = -1;
    list_init(&f->link);
    int err = file_setup(f, flags);
    if (err != 0) {
        os_file_end(f);
        free(f);
        return err;
    }
    list_init(&f->waiting);
    list_init(&f->waiting_link);
    list_push(&os_loop(l)->files, &f->link);
    *out = &f->base;
    return 0;
}

static atomic_uint closing_count; /* files of this process that other threads are closing */

/* Whoever has the lock may be this process, in a close() that has not returned. */
int os_file_open(struct loop *l, const char *path, unsigned flags, struct loop_file **out)
{
    const struct poller poller = poller_start(LOCK_TRY_MS, CLOSE_WAIT_MS);

    for (;;) {
        const bool is_closing = atomic_load(&closing_count) > 0 && RULE(wait_for_own_close);
        const int result = file_open(l, path, flags, out);
        if ((result != -EBUSY && result != -EWOULDBLOCK) || !is_closing || !poller_wait(&poller))
            return result;
    }
}

/* close() waits for the server of a network file system, and the last one of a device for that device. */
static void *file_close_aside(void *file)
{
    os_file_end(file);
    free(file);
    atomic_fetch_sub(&closing_count, 1);
    return NULL;
}

void os_file_close(struct loop_file *base)
{
    struct os_file *f = os_file(base);

    check(f->ops_count == 0);
    list_remove(&f->link);
    if (f->closes_aside && RULE(close_aside)) {
        atomic_fetch_add(&closing_count, 1);
        aside_dispose(base->loop, file_close_aside, f);
        return;
    }
    os_file_end(f);
    free(f);
}

void os_file_bring(struct loop *to, struct loop_file *base)
{
    struct os_file *f = os_file(base);

    check(f->ops_count == 0);
    list_remove(&f->link);
    list_push(&os_loop(to)->files, &f->link);
    f->closes_aside = true;
}

bool os_has_file_ops(struct loop *l)
{
    list_for_each (pos, &os_loop(l)->files) {
        if (container_of(pos, struct os_file, link)->ops_count > 0)
            return true;
    }
    return os_loop(l)->finished_count > 0;
}

/* This does not wait for the server of a network file system, which may hang. */
uint64_t os_file_size(const struct loop_file *base)
{
    const struct os_file *f = (const struct os_file *)base;
    struct statx sx;
    uint64_t size;

    /* A device may grow while it is open. One that was unplugged reports 0. */
    if (f->is_device && ioctl(f->fd, BLKGETSIZE64, &size) == 0 && size > f->size)
        return size;
    /* If a file system has gone away, such as a server's, the file keeps its last known size. */
    if (f->is_device || f->fd < 0 ||
        statx(f->fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_SIZE, &sx) != 0)
        return f->size;
    return sx.stx_size;
}

void os_file_info(const struct loop_file *base, struct loop_file_info *out)
{
    const struct os_file *f = (const struct os_file *)base;
    char dir[64];
    struct stat st = {0};

    if (f->is_device) {
        snprintf(dir, sizeof(dir), "/sys/dev/block/%u:%u", major(f->device), minor(f->device));
        os_device_info(dir, out);
        out->is_device = true;
        return;
    }
    (void)fstat(f->fd, &st); /* of a file system that has gone away the next transfer tells */
    *out = (struct loop_file_info){
        .is_volatile = !f->is_memory, /* it has no cache: a flush would do nothing */
        .can_discard = true,
        .is_sparse = st.st_blocks * 512 < st.st_size,
        .io_align = file_io_align(f),
        .discard_align = (uint64_t)st.st_blksize,
    };
}

enum { ZFS_MAGIC = 0x2fc12fc1 }; /* it is not in <linux/magic.h> */

/*
 * File systems that copy on write find new room for each write, also where room was reserved. btrfs
 * writes in place if it is told so while the file is empty. ZFS never does.
 */
static bool file_can_reserve(const struct os_file *f)
{
    struct statfs fs;
    int flags = 0;

    if (fstatfs(f->fd, &fs) != 0)
        return true;
    if (fs.f_type == BTRFS_SUPER_MAGIC && os_file_size(&f->base) == 0) {
        bool is_set = ioctl(f->fd, FS_IOC_GETFLAGS, &flags) == 0;
        flags |= is_set ? FS_NOCOW_FL : 0;
        if (!is_set || ioctl(f->fd, FS_IOC_SETFLAGS, &flags) != 0)
            log_warn("io", "btrfs will not write a file in place: keep space free error=%d", errno);
    }
    return fs.f_type != ZFS_MAGIC;
}

/* To find it out by trying would fill the file system, and ext4 keeps what a file with holes has got by then. */
static bool file_lacks_room(const struct os_file *f, uint64_t size)
{
    struct statfs fs;
    struct stat st;

    if (fstat(f->fd, &st) != 0 || fstatfs(f->fd, &fs) != 0 || fs.f_blocks == 0)
        return false;
    const uint64_t blocks = geteuid() == 0 ? fs.f_bfree : fs.f_bavail;
    return size > (uint64_t)st.st_blocks * 512 + blocks * (uint64_t)fs.f_frsize;
}

/* Where a file system cannot reserve (ext2, ext3), libc writes a byte into each block, which
 * O_DIRECT does not allow. */
static int file_reserve(const struct os_file *f, uint64_t size)
{
    static atomic_flag is_said = ATOMIC_FLAG_INIT;
    int err;

    if (!file_can_reserve(f)) {
        if (!atomic_flag_test_and_set(&is_said))
            log_warn("io", "ZFS reserves no space for files: keep as much free as they may take");
        return 0;
    }
    if (file_lacks_room(f, size))
        return -ENOSPC;
    if (f->is_direct && fcntl(f->fd, F_SETFL, 0) != 0)
        return -errno;
    do /* on some file systems, a signal ends it early, even one that stops and continues us */
        err = posix_fallocate(f->fd, 0, (off_t)size);
    while (err == EINTR);
    if (f->is_direct && fcntl(f->fd, F_SETFL, O_DIRECT) != 0 && err == 0)
        err = errno;
    return disk_error(-err, DISK_NAME, false);
}

/* All or nothing: if a reservation fails, the space it took is given back. */
int os_file_resize(struct loop_file *base, uint64_t size, bool reserve)
{
    struct os_file *f = os_file(base);

    if (f->is_device)
        return -EINVAL;
    if (reserve && size > 0) {
        uint64_t old_size = os_file_size(base);
        int err = file_reserve(f, size);
        if (err != 0 && old_size < size && ftruncate(f->fd, (off_t)old_size) != 0)
            return name_error();
        if (err != 0)
            return err;
    }
    if (ftruncate(f->fd, (off_t)size) != 0)
        return name_error();
    f->size = size;
    return 0;
}

/* ---- Queues ---- */

void os_file_queue(struct os_loop *l, struct os_file *f, struct loop_op *op, bool is_resumed)
{
    if (list_empty(&f->waiting))
        list_push(&l->files_waiting, &f->waiting_link);
    if (is_resumed)
        list_push_front(&f->waiting, &op->link);
    else
        list_push(&f->waiting, &op->link);
}

struct loop_op *os_files_dequeue(struct os_loop *l)
{
    list_for_each (pos, &l->files_waiting) {
        struct os_file *f = container_of(pos, struct os_file, waiting_link);
        if (!os_file_has_room(l, f) && MUTANT(full_file_stops_others))
            break;
        if (!os_file_has_room(l, f) && RULE(share_of_file))
            continue;
        struct loop_op *op = container_of(list_pop(&f->waiting), struct loop_op, link);
        list_remove(&f->waiting_link);
        if (!list_empty(&f->waiting))
            list_push(&l->files_waiting, &f->waiting_link);
        return op;
    }
    return NULL;
}

/* ---- Transfers ---- */

void os_iov_init(struct os_iov *v, const struct iovec *iov, int iov_count)
{
    *v = (struct os_iov){.iov = iov, .count = (uint32_t)iov_count};
    for (int i = 0; i < iov_count; i++)
        v->total += iov[i].iov_len;
}

bool os_iov_advance(struct os_iov *v, uint64_t len)
{
    check(len <= v->total - v->moved);

    v->moved += len;
    v->skip += len;
    while (v->at < v->count && v->skip >= v->iov[v->at].iov_len) {
        v->skip -= v->iov[v->at].iov_len;
        v->at++;
    }
    return v->moved == v->total;
}

const struct iovec *os_iov_next(const struct os_iov *v, struct iovec *part, int *count)
{
    const struct iovec *iov = v->iov + v->at;

    check(v->at < v->count);
    *count = (int)(v->count - v->at);
    if (v->skip == 0)
        return iov;
    *part = (struct iovec){(char *)iov->iov_base + v->skip, iov->iov_len - v->skip};
    *count = 1;
    return part;
}

/* What errno means for this file; 0 after a pause: try again. */
static int transfer_error(const struct os_file *f, enum disk_call call)
{
    int error = disk_error(-errno, call, f->is_device);

    if (error != -EAGAIN)
        return error;
    sleep_ms(1);
    return 0;
}

int64_t os_file_read(const struct os_file *f, struct os_iov *v, uint64_t offset)
{
    int error = 0;

    while (v->moved < v->total) {
        struct iovec part;
        int count;
        const struct iovec *iov = os_iov_next(v, &part, &count);
        ssize_t n = preadv(f->fd, iov, count, (off_t)(offset + v->moved));
        if (n < 0 && (error = transfer_error(f, DISK_READ)) != 0)
            return error;
        if (n < 0)
            continue;
        os_iov_advance(v, (uint64_t)n);
        if (n == 0 || (f->is_direct && n % OS_SECTOR != 0))
            break;
    }
    return (int64_t)v->moved;
}

int64_t os_file_write(const struct os_file *f, struct os_iov *v, uint64_t offset, bool is_durable)
{
    int flags = is_durable ? RWF_DSYNC : 0, error = 0;

    while (v->moved < v->total) {
        struct iovec part;
        int count;
        const struct iovec *iov = os_iov_next(v, &part, &count);
        ssize_t n = pwritev2(f->fd, iov, count, (off_t)(offset + v->moved), flags);
        if (n < 0 && (error = transfer_error(f, DISK_WRITE)) != 0)
            return error;
        if (n < 0)
            continue;
        if (n == 0)
            return -EIO; /* a write that writes nothing and names no error */
        os_iov_advance(v, (uint64_t)n);
    }
    return (int64_t)v->moved;
}

bool os_read_memory(struct loop *l, struct loop_op *op, struct loop_file *f,
                    const struct iovec *iov, int iov_count, uint64_t offset)
{
    struct os_iov v;

    if (!os_file(f)->is_memory)
        return false;
    os_iov_init(&v, iov, iov_count);
    os_finish(os_loop(l), op, os_file_read(os_file(f), &v, offset));
    return true;
}

bool os_write_memory(struct loop *l, struct loop_op *op, struct loop_file *f,
                     const struct iovec *iov, int iov_count, uint64_t offset)
{
    struct os_iov v;

    if (!os_file(f)->is_memory)
        return false;
    os_iov_init(&v, iov, iov_count);
    os_finish(os_loop(l), op, os_file_write(os_file(f), &v, offset, false));
    return true;
}

bool os_flush_memory(struct loop *l, struct loop_op *op, struct loop_file *f)
{
    if (!os_file(f)->is_memory)
        return false;
    os_finish(os_loop(l), op, os_flush_now(f));
    return true;
}

int os_file_discard(const struct os_file *f, uint64_t offset, uint64_t len)
{
    uint64_t range[2] = {offset, len};
    int r, error;

    do {
        r = f->is_device ? ioctl(f->fd, BLKDISCARD, range)
                         : fallocate(f->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                     (off_t)offset, (off_t)len);
        error = r == 0 ? 0 : transfer_error(f, DISK_DISCARD);
    } while (r != 0 && error == 0);
    return error;
}

int64_t os_read_now(struct loop_file *f, void *buf, size_t len, uint64_t offset)
{
    struct iovec iov = {buf, len};
    struct os_iov v;

    os_iov_init(&v, &iov, 1);
    return os_file_read(os_file(f), &v, offset);
}

int64_t os_write_now(struct loop_file *f, const void *buf, size_t len, uint64_t offset)
{
    struct iovec iov = {(void *)(uintptr_t)buf, len};
    struct os_iov v;

    os_iov_init(&v, &iov, 1);
    return os_file_write(os_file(f), &v, offset, false);
}

int os_flush_now(struct loop_file *base)
{
    const struct os_file *f = os_file(base);

    return fdatasync(f->fd) == 0 ? 0 : disk_error(-errno, DISK_FLUSH, f->is_device);
}

/* ---- Names ---- */

int os_dir_create(struct loop *l, const char *path)
{
    struct stat st;

    (void)l;
    if (mkdir(path, 0700) == 0)
        return 0;
    if (errno != EEXIST)
        return name_error();
    if (stat(path, &st) != 0)
        return name_error();
    return S_ISDIR(st.st_mode) ? 0 : -ENOTDIR;
}

int os_dir_sync(struct loop *l, const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    (void)l;
    if (fd < 0)
        return name_error();
    int err = fsync(fd) == 0 ? 0 : name_error();
    close(fd);
    return err;
}

int os_dir_list(struct loop *l, const char *path, void (*each)(void *arg, const char *name),
                void *arg)
{
    DIR *dir = opendir(path);

    (void)l;
    if (dir == NULL)
        return name_error();
    errno = 0;
    for (struct dirent *e = readdir(dir); e != NULL; e = readdir(dir)) {
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0)
            each(arg, e->d_name);
        errno = 0;
    }
    int err = name_error();
    closedir(dir);
    return err;
}

int os_rename(struct loop *l, const char *from, const char *to)
{
    (void)l;
    return rename(from, to) == 0 ? 0 : name_error();
}

int os_unlink(struct loop *l, const char *path)
{
    (void)l;
    return unlink(path) == 0 ? 0 : name_error();
}

int64_t os_disk_free(struct loop *l, const char *path)
{
    struct statvfs st;

    (void)l;
    if (statvfs(path, &st) != 0)
        return name_error();
    return (int64_t)(st.f_bavail * st.f_frsize);
}
