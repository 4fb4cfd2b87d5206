#include "io/keeper.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

static void machine_path(const char *name, char path[KEPT_NAME_MAX])
{
    snprintf(path, KEPT_NAME_MAX, "/skerry-%u-%s", (unsigned)geteuid(), name);
}

/* Everybody may make names there. */
static int machine_find(const char *name, int flags, char path[KEPT_NAME_MAX])
{
    struct stat st;

    machine_path(name, path);
    int fd = shm_open(path, flags | O_NONBLOCK, 0600);
    if (fd < 0) {
        const bool may_pass = errno == EMFILE || errno == ENFILE || errno == ENOMEM;
        return may_pass || errno == ENOENT || errno == ENOSPC ? -errno : -EPERM;
    }
    if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && st.st_uid == geteuid() &&
        (st.st_mode & 077) == 0 && st.st_nlink <= 1)
        return fd;
    close(fd);
    return -EPERM;
}

static int machine_take(struct kept *m)
{
    struct stat st;

    if (flock(m->fd, LOCK_EX | LOCK_NB) < 0)
        return errno == EWOULDBLOCK ? -EBUSY : -errno;
    if (fstat(m->fd, &st) < 0)
        return -errno;
    if (st.st_nlink == 0) /* whoever had the lock before has removed it */
        return -EBUSY;
    const int error = posix_fallocate(m->fd, 0, (off_t)m->len); /* else a SIGBUS may come later */
    if (error != 0 && st.st_size == 0)
        shm_unlink(m->name);
    if (error != 0)
        return -error;
    m->base = mmap(NULL, m->len, PROT_READ | PROT_WRITE, MAP_SHARED, m->fd, 0);
    return m->base == MAP_FAILED ? -errno : 0;
}

static int machine_open(struct keeper *k, const char *name, size_t len, bool makes,
                        struct kept *out)
{
    (void)k;
    out->len = len;
    out->fd = machine_find(name, O_RDWR | (makes ? O_CREAT : 0), out->name);
    if (out->fd < 0)
        return out->fd;

    int error = machine_take(out);
    if (error != 0)
        close(out->fd);
    return error;
}

static int machine_peek(struct keeper *k, const char *name, void *dst, size_t len)
{
    char path[KEPT_NAME_MAX];
    int fd = machine_find(name, O_RDONLY, path);

    (void)k;
    if (fd < 0)
        return fd;
    memset(dst, 0, len); /* it may be being made */
    int error = pread(fd, dst, len, 0) < 0 ? -errno : 0;
    close(fd);
    return error;
}

static void machine_close(struct keeper *k, struct kept *m, bool removes)
{
    (void)k;
    if (removes)
        shm_unlink(m->name);
    munmap(m->base, m->len);
    close(m->fd);
}

static void machine_each(struct keeper *k, void (*see)(void *arg, const char *name), void *arg)
{
    char path[KEPT_NAME_MAX];
    DIR *dir = opendir("/dev/shm");

    (void)k;
    if (dir == NULL)
        return;
    machine_path("", path);
    const size_t len = strlen(path + 1);
    for (const struct dirent *e = readdir(dir); e != NULL; e = readdir(dir)) {
        if (strncmp(e->d_name, path + 1, len) == 0)
            see(arg, e->d_name + len);
    }
    closedir(dir);
}

struct keeper keeper_of_machine = {machine_open, machine_peek, machine_close, machine_each};

static int process_open(struct keeper *k, const char *name, size_t len, bool makes,
                        struct kept *out)
{
    (void)k, (void)name;
    if (!makes)
        return -ENOENT;
    out->len = len;
    out->base = mmap(NULL, len, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    return out->base == MAP_FAILED ? -errno : 0;
}

static void process_close(struct keeper *k, struct kept *m, bool removes)
{
    (void)k, (void)removes;
    munmap(m->base, m->len);
}

struct keeper keeper_of_process = {process_open, NULL, process_close, NULL};
