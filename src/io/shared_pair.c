#include "io/shared_pair.h"

#include <errno.h>
#include <stdio.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/mutant.h"
#include "io/shared.h"

/* The taker's descriptors, in the order in which they are sent. */
enum { FD_MEMORY, FD_OWN_BELL, FD_OTHER_BELL, FDS };

/* ---- Mailboxes ---- */

struct address {
    union {
        struct sockaddr any;
        struct sockaddr_un un;
    };
    socklen_t len;
};

static struct address address_of(const uint8_t name[MAILBOX_NAME])
{
    struct address a = {.un = {.sun_family = AF_UNIX, .sun_path = "\0skerry-"}};
    size_t at = sizeof("skerry-");

    for (int i = 0; i < MAILBOX_NAME; i++, at += 2)
        snprintf(a.un.sun_path + at, 3, "%02x", name[i]);
    a.len = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + at);
    return a;
}

static int mailbox_connect(int fd, const uint8_t name[MAILBOX_NAME])
{
    const struct address a = address_of(name);

    return connect(fd, &a.any, a.len) == 0 ? 0 : -errno;
}

static int mailbox_bind(int fd, uint8_t name[MAILBOX_NAME])
{
    if (getrandom(name, MAILBOX_NAME, 0) != MAILBOX_NAME)
        return -EIO;
    const struct address a = address_of(name);
    return bind(fd, &a.any, a.len) == 0 ? 0 : -errno;
}

/* Strangers are shut out before the socket has a name. `sender`: NULL, or the only one that may send. */
static int mailbox_prepare(int fd, uint8_t name[MAILBOX_NAME], const uint8_t *sender)
{
    struct rlimit files;

    /* A new descriptor gets the lowest free number. A pair is optional, so it leaves room for others. */
    if (getrlimit(RLIMIT_NOFILE, &files) != 0 ||
        ((rlim_t)fd >= files.rlim_cur / 2 && RULE(spare_descriptors)))
        return -EMFILE;
    if (sender == NULL && RULE(shut_mailbox_of_maker) && shutdown(fd, SHUT_RD) != 0)
        return -errno;
    const int error =
        sender != NULL && RULE(one_sender_for_taker) ? mailbox_connect(fd, sender) : 0;
    return error != 0 ? error : mailbox_bind(fd, name);
}

static int mailbox_open(uint8_t name[MAILBOX_NAME], const uint8_t *sender)
{
    const int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);

    if (fd < 0)
        return -errno;
    const int error = mailbox_prepare(fd, name, sender);
    if (error == 0)
        return fd;
    close(fd);
    return error;
}

int mailbox_open_maker(uint8_t name[MAILBOX_NAME])
{
    return mailbox_open(name, NULL);
}

int mailbox_open_taker(uint8_t name[MAILBOX_NAME], const uint8_t maker[MAILBOX_NAME])
{
    return mailbox_open(name, maker);
}

/* Returns the one descriptor of the next message. */
static int mailbox_receive(int mailbox)
{
    int fds[SHARED_FDS_MAX];
    uint32_t count;
    uint8_t byte;
    const int64_t got = shared_receive(mailbox, &byte, 1, fds, &count);

    if (count == 1)
        return fds[0];
    while (count > 0)
        close(fds[--count]);
    return got < 0 ? (int)got : -EPROTO;
}

/* ---- Bells ---- */

/* The eventfd is never read: each write is an edge, and its counter lasts for 2^64 of them. */
static int bell_create(int *ringer, int *hearer)
{
    struct epoll_event edge = {.events = EPOLLIN | EPOLLET};

    if (MUTANT(bell_is_one_descriptor))
        return (*hearer = dup(*ringer = eventfd(0, EFD_NONBLOCK))) < 0 ? -errno : 0;
    if ((*ringer = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)) < 0 ||
        (*hearer = epoll_create1(EPOLL_CLOEXEC)) < 0 ||
        epoll_ctl(*hearer, EPOLL_CTL_ADD, *ringer, &edge) != 0)
        return -errno;
    return 0;
}

void shared_pair_ring(const struct shared_pair *p)
{
    shared_bell_ring(p->other_bell);
}

void shared_pair_silence(const struct shared_pair *p)
{
    struct epoll_event edge;

    epoll_wait(p->own_bell, &edge, 1, 0);
}

/* ---- Memory ---- */

static int memory_map(struct shared_pair *p, int fd)
{
    if (!shared_file_is_sealed(fd, p->len))
        return -EPROTO;
    void *base = mmap(NULL, p->len, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (base == MAP_FAILED)
        return -errno;
    madvise(base, p->len, MADV_DONTFORK);
    madvise(base, p->len, MADV_DONTDUMP);
    madvise(base, p->len, MADV_NOHUGEPAGE); /* an idle pair uses only a few pages */
    p->base = base;
    return 0;
}

void shared_pair_discard(const struct shared_pair *p, const uint8_t *from, size_t len)
{
    const size_t page = (size_t)sysconf(_SC_PAGESIZE), offset = (size_t)(from - p->base);
    const size_t begin = (offset + page - 1) / page * page, end = (offset + len) / page * page;

    if (begin < end)
        madvise(p->base + begin, end - begin, MADV_REMOVE);
}

/* ---- Pairs ---- */

static void pair_release(struct shared_pair *p)
{
    if (p->base != NULL)
        munmap(p->base, p->len);
    shared_close(p->own_bell);
    shared_close(p->other_bell);
    *p = (struct shared_pair){0};
}

int shared_pair_make(struct shared_pair *p, size_t len, int mailbox,
                     const uint8_t taker[MAILBOX_NAME])
{
    int fds[FDS] = {-1, -1, -1};
    int error = mailbox_connect(mailbox, taker);

    *p = (struct shared_pair){.len = len, .own_bell = -1, .other_bell = -1};
    if (error == 0 && (fds[FD_MEMORY] = shared_file_create("skerry-rings", len)) < 0)
        error = fds[FD_MEMORY];
    if (error == 0)
        error = memory_map(p, fds[FD_MEMORY]);
    if (error == 0)
        error = bell_create(&p->other_bell, &fds[FD_OWN_BELL]);
    if (error == 0)
        error = bell_create(&fds[FD_OTHER_BELL], &p->own_bell);
    for (int i = 0; i < FDS; i++) {
        if (error == 0)
            error = shared_send(mailbox, "", 1, fds[i]);
        shared_close(fds[i]);
    }
    if (error != 0)
        pair_release(p);
    return error;
}

int shared_pair_take(struct shared_pair *p, size_t len, int mailbox)
{
    int fds[FDS], error = 0;

    for (int i = 0; i < FDS; i++) {
        fds[i] = mailbox_receive(mailbox);
        error = fds[i] < 0 ? fds[i] : error;
    }
    *p = (struct shared_pair){
        .len = len, .own_bell = fds[FD_OWN_BELL], .other_bell = fds[FD_OTHER_BELL]};
    if (error == 0)
        error = memory_map(p, fds[FD_MEMORY]);
    shared_close(fds[FD_MEMORY]);
    if (error != 0)
        pair_release(p);
    return error;
}

void shared_pair_close(struct shared_pair *p)
{
    if (p->base != NULL)
        pair_release(p);
}
