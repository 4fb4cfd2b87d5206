#include "io/shared.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/check.h"
#include "base/mutant.h"

void shared_close(int fd)
{
    if (fd >= 0)
        close(fd);
}

/* ---- Messages ---- */

static uint32_t take_fds(const struct cmsghdr *c, int fds[SHARED_FDS_MAX], uint32_t count)
{
    if (c->cmsg_level != SOL_SOCKET || c->cmsg_type != SCM_RIGHTS)
        return count;
    for (size_t at = 0; at + sizeof(int) <= c->cmsg_len - CMSG_LEN(0); at += sizeof(int)) {
        int fd;
        memcpy(&fd, CMSG_DATA(c) + at, sizeof(fd));
        if (count < SHARED_FDS_MAX)
            fds[count++] = fd;
        else
            close(fd);
    }
    return count;
}

int64_t shared_receive(int socket, void *buf, size_t len, int fds[SHARED_FDS_MAX],
                       uint32_t *fds_count)
{
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(SHARED_FDS_MAX * sizeof(int))];
    struct iovec iov = {buf, len};
    struct msghdr msg = {.msg_iov = &iov,
                         .msg_iovlen = 1,
                         .msg_control = control,
                         .msg_controllen = sizeof(control)};

    *fds_count = 0;
    ssize_t got = recvmsg(socket, &msg, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
    if (got < 0)
        return errno == EINTR ? -EAGAIN : -errno;
    for (struct cmsghdr *c = CMSG_FIRSTHDR(&msg); c != NULL; c = CMSG_NXTHDR(&msg, c))
        *fds_count = take_fds(c, fds, *fds_count);
    return got;
}

int shared_send(int socket, const void *buf, size_t len, int fd)
{
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))] = {0};
    struct iovec iov = {(void *)(uintptr_t)buf, len};
    struct msghdr msg = {.msg_iov = &iov, .msg_iovlen = 1};

    if (fd >= 0) {
        msg.msg_control = control;
        msg.msg_controllen = sizeof(control);
        struct cmsghdr *c = CMSG_FIRSTHDR(&msg);
        c->cmsg_level = SOL_SOCKET;
        c->cmsg_type = SCM_RIGHTS;
        c->cmsg_len = CMSG_LEN(sizeof(int));
        memcpy(CMSG_DATA(c), &fd, sizeof(fd));
    }
    ssize_t sent = sendmsg(socket, &msg, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (sent < 0)
        return -errno;
    return (size_t)sent == len ? 0 : -EPIPE;
}

bool shared_is_over(int socket)
{
    struct pollfd p = {.fd = socket, .events = POLLRDHUP};

    return poll(&p, 1, 0) == 1 && (p.revents & (POLLRDHUP | POLLHUP | POLLERR)) != 0;
}

/* ---- Bells ---- */

int shared_bell_prepare(int fd)
{
    int flags = fcntl(fd, F_GETFL);

    return flags >= 0 && fcntl(fd, F_SETFL, flags | O_NONBLOCK) == 0 ? 0 : -errno;
}

void shared_bell_ring(int fd)
{
    const uint64_t one = 1;

    /* A bell that cannot be rung any louder is heard. */
    while (write(fd, &one, sizeof(one)) < 0 && errno == EINTR)
        ;
}

void shared_bell_silence(int fd)
{
    uint64_t count;

    while (read(fd, &count, sizeof(count)) < 0 && errno == EINTR)
        ;
}

/* ---- Memory ---- */

enum { SEALS = F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL };

/* What the signal's handler knows. A place is free while its length is 0. */
static struct {
    _Atomic(uintptr_t) start;
    atomic_size_t len;
    atomic_bool is_torn;
} places[SHARED_MEMORIES_MAX];

static atomic_uint tears;
static struct sigaction sigbus_before;

/* Nobody may look at a page that its file no longer has. All of the region is replaced, since pages may
 * be larger than we know. */
static bool mend(uintptr_t at)
{
    for (int i = 0; i < SHARED_MEMORIES_MAX; i++) {
        uintptr_t start = atomic_load(&places[i].start);
        size_t len = atomic_load(&places[i].len);
        if (at < start || at - start >= len)
            continue;
        atomic_store(&places[i].is_torn, true);
        atomic_fetch_add(&tears, 1);
        return mmap((void *)start, len, PROT_READ | PROT_WRITE,
                    MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | MAP_FIXED, -1, 0) != MAP_FAILED;
    }
    return false;
}

static void on_sigbus(int number, siginfo_t *info, void *context)
{
    int error = errno;

    (void)number;
    (void)context;
    if (!mend((uintptr_t)info->si_addr))
        sigaction(SIGBUS, &sigbus_before, NULL); /* it comes again, and is for somebody else */
    errno = error;
}

static int place_take(void *start, size_t len)
{
    static bool is_watching;
    const struct sigaction action = {.sa_sigaction = on_sigbus, .sa_flags = SA_SIGINFO};

    if (!is_watching && sigaction(SIGBUS, &action, &sigbus_before) != 0)
        return -errno;
    is_watching = true;
    for (int i = 0; i < SHARED_MEMORIES_MAX; i++) {
        if (atomic_load(&places[i].len) != 0)
            continue;
        atomic_store(&places[i].is_torn, false);
        atomic_store(&places[i].start, (uintptr_t)start);
        atomic_store(&places[i].len, len);
        return i;
    }
    return -ENOSPC;
}

/* Files of huge pages say so. */
static uint64_t page_size(const struct stat *st)
{
    const uint64_t usual = (uint64_t)sysconf(_SC_PAGESIZE), block = (uint64_t)st->st_blksize;

    return block > usual && (block & (block - 1)) == 0 ? block : usual;
}

int shared_memory_map(struct shared_memory *m, int fd, uint64_t offset, size_t len)
{
    struct stat st;

    if (fstat(fd, &st) != 0)
        return -errno;
    const uint64_t page = page_size(&st), skip = offset % page;
    if (len == 0 || offset > INT64_MAX || len > SIZE_MAX / 4 || offset > (uint64_t)st.st_size ||
        len > (uint64_t)st.st_size - offset)
        return -EINVAL;
    const size_t mapped = (len + skip + page - 1) / page * page;
    void *start = mmap(NULL, mapped, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, fd,
                       (off_t)(offset - skip));
    if (start == MAP_FAILED)
        return -errno;
    int place = place_take(start, mapped);
    if (place < 0) {
        munmap(start, mapped);
        return place;
    }
    madvise(start, mapped, MADV_DONTDUMP);
    *m = (struct shared_memory){.base = (uint8_t *)start + skip,
                                .len = len,
                                .start = start,
                                .mapped = mapped,
                                .place = place};
    return 0;
}

int shared_file_create(const char *name, size_t len)
{
    const int fd = memfd_create(name, MFD_CLOEXEC | MFD_ALLOW_SEALING);

    if (fd < 0)
        return -errno;
    if (ftruncate(fd, (off_t)len) == 0 && (!RULE(seals) || fcntl(fd, F_ADD_SEALS, SEALS) == 0))
        return fd;
    const int error = -errno;
    close(fd);
    return error;
}

bool shared_file_is_sealed(int fd, size_t len)
{
    const int seals = fcntl(fd, F_GET_SEALS);
    struct stat st;

    return seals >= 0 && ((seals & SEALS) == SEALS || !RULE(seals)) && fstat(fd, &st) == 0 &&
           (st.st_size == (off_t)len || !RULE(length_of_pair));
}

int shared_memory_create(struct shared_memory *m, size_t len, int *out)
{
    const int fd = shared_file_create("skerry", len);

    if (fd < 0)
        return fd;
    const int error = shared_memory_map(m, fd, 0, len);
    if (error != 0) {
        close(fd);
        return error;
    }
    *out = fd;
    return 0;
}

void shared_memory_unmap(struct shared_memory *m)
{
    if (m->base == NULL)
        return;
    atomic_store(&places[m->place].len, 0);
    munmap(m->start, m->mapped);
    *m = (struct shared_memory){0};
}

uint32_t shared_memory_tears(void)
{
    return atomic_load(&tears);
}

/* A file is cut at its end, so the last byte tells. The kernel would only refuse to transfer data there. */
bool shared_memory_is_torn(const struct shared_memory *m)
{
    if (m->base == NULL)
        return false;
    (void)__atomic_load_n(&m->base[m->len - 1], __ATOMIC_RELAXED);
    return atomic_load(&places[m->place].is_torn);
}
