#include "io/keeper.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

/* Everybody may make names there. And whoever had the lock before may have removed this one. */
static int machine_take(int fd, size_t len)
{
    struct stat st;

    if (flock(fd, LOCK_EX | LOCK_NB) < 0)
        return errno == EWOULDBLOCK ? -EBUSY : -errno;
    if (fstat(fd, &st) < 0)
        return -errno;
    if (!S_ISREG(st.st_mode) || st.st_uid != geteuid() || (st.st_mode & 077) != 0 ||
        st.st_nlink > 1)
        return -EPERM;
    if (st.st_nlink == 0)
        return -EBUSY;
    /* Else a full tmpfs would be a SIGBUS later. */
    return -posix_fallocate(fd, 0, (off_t)len);
}

static int machine_open(struct keeper *k, const char *name, size_t len, bool makes,
                        struct kept *out)
{
    (void)k;
    snprintf(out->name, sizeof(out->name), "/skerry-%u-%s", (unsigned)geteuid(), name);
    out->len = len;
    out->fd = shm_open(out->name, O_RDWR | O_NONBLOCK | (makes ? O_CREAT : 0), 0600);
    if (out->fd < 0)
        return errno == EACCES ? -EPERM : -errno;

    int error = machine_take(out->fd, len);
    if (error == 0) {
        out->base = mmap(NULL, len, PROT_READ | PROT_WRITE, MAP_SHARED, out->fd, 0);
        error = out->base == MAP_FAILED ? -errno : 0;
    }
    if (error != 0)
        close(out->fd);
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

struct keeper keeper_of_machine = {machine_open, machine_close};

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

struct keeper keeper_of_process = {process_open, process_close};
