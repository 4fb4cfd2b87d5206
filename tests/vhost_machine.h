/*
 * The part of a virtual machine that has a disk over vhost-user, for tests and measurements: it speaks as
 * QEMU 7.2 does, and fills its queues as Linux does, with a table of descriptors for each request.
 *
 * A slot is a request that can be under way; its data are at machine_data(). Everything that goes wrong
 * with the socket ends the process, unless the caller expects it (`may_fail`).
 */

#ifndef TESTS_VHOST_MACHINE_H
#define TESTS_VHOST_MACHINE_H

#include <errno.h>
#include <linux/virtio_blk.h>
#include <linux/virtio_ring.h>
#include <poll.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#ifndef MACHINE_SLOTS
#define MACHINE_SLOTS 128 /* the size of a queue; at most 512 */
#endif

enum { MACHINE_QUEUES = 4, MACHINE_SEGMENTS = 8 };

#define MACHINE_GUEST 0x40000000ull /* where the guest has its memory */

struct machine_slot {
    struct vring_desc table[MACHINE_SEGMENTS + 2];
    struct virtio_blk_outhdr head;
    uint8_t status;
};

struct machine_queue {
    struct vring_desc *desc;
    struct vring_avail *avail;
    struct vring_used *used;
    struct machine_slot *slots;
    int kick, call;
    uint16_t told, seen; /* requests that were offered, and answers that were taken */
};

struct machine {
    const char *path;
    int socket, back; /* back: what the server tells us */
    int memory_fd, inflight_fd;
    uint64_t inflight_size;
    uint8_t *memory;
    size_t memory_size, data_size; /* data_size: of one slot */
    uint32_t queues_count;
    uint64_t features;
    bool may_fail, has_failed;
    struct machine_queue queues[MACHINE_QUEUES];
};

static inline void machine_fail(struct machine *m, const char *what)
{
    m->has_failed = true;
    if (m->may_fail)
        return;
    fprintf(stderr, "vhost machine: %s: %s\n", what, strerror(errno));
    exit(1);
}

/* ---- Messages ---- */

static inline void machine_say(struct machine *m, uint32_t request, const void *payload,
                               uint32_t size, int fd, bool wants_reply)
{
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))] = {0};
    uint32_t head[3] = {request, wants_reply ? 9 : 1, size};
    struct iovec iov[2] = {{head, sizeof(head)}, {(void *)(uintptr_t)payload, size}};
    struct msghdr msg = {.msg_iov = iov, .msg_iovlen = 2};

    if (fd >= 0) {
        msg.msg_control = control;
        msg.msg_controllen = sizeof(control);
        struct cmsghdr *c = CMSG_FIRSTHDR(&msg);
        c->cmsg_level = SOL_SOCKET;
        c->cmsg_type = SCM_RIGHTS;
        c->cmsg_len = CMSG_LEN(sizeof(int));
        memcpy(CMSG_DATA(c), &fd, sizeof(fd));
    }
    if (!m->has_failed && sendmsg(m->socket, &msg, MSG_NOSIGNAL) < 0)
        machine_fail(m, "a message");
}

/* The payload of the answer; its descriptor, or -1. */
static inline int machine_hear(struct machine *m, void *payload, size_t size)
{
    _Alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))] = {0};
    uint32_t head[3];
    struct iovec iov[2] = {{head, sizeof(head)}, {payload, size}};
    struct msghdr msg = {
        .msg_iov = iov, .msg_iovlen = 2, .msg_control = control, .msg_controllen = sizeof(control)};
    int fd = -1;

    if (m->has_failed)
        return -1;
    if (recvmsg(m->socket, &msg, MSG_WAITALL | MSG_CMSG_CLOEXEC) !=
            (ssize_t)(sizeof(head) + size) ||
        head[2] != size)
        machine_fail(m, "an answer");
    const struct cmsghdr *c = CMSG_FIRSTHDR(&msg);
    if (c != NULL && c->cmsg_type == SCM_RIGHTS)
        memcpy(&fd, CMSG_DATA(c), sizeof(fd));
    return fd;
}

static inline uint64_t machine_ask(struct machine *m, uint32_t request)
{
    uint64_t answer = 0;

    machine_say(m, request, NULL, 0, -1, false);
    machine_hear(m, &answer, sizeof(answer));
    return answer;
}

static inline void machine_say_number(struct machine *m, uint32_t request, uint64_t number, int fd)
{
    machine_say(m, request, &number, sizeof(number), fd, false);
}

static inline void machine_config(struct machine *m, struct virtio_blk_config *out)
{
    struct {
        uint32_t offset, size, flags;
        uint8_t bytes[60];
    } config = {.size = 60};

    machine_say(m, 24, &config, sizeof(config), -1, false);
    machine_hear(m, &config, sizeof(config));
    memset(out, 0, sizeof(*out));
    memcpy(out, config.bytes, sizeof(config.bytes));
}

/* ---- Memory ---- */

static inline uint64_t machine_guest(const struct machine *m, const void *at)
{
    return MACHINE_GUEST + (uint64_t)((const uint8_t *)at - m->memory);
}

static inline uint8_t *machine_data(const struct machine *m, uint32_t queue, uint32_t slot)
{
    return m->memory + m->memory_size - (size_t)(queue * MACHINE_SLOTS + slot + 1) * m->data_size;
}

static inline void machine_init(struct machine *m, const char *path, uint32_t queues,
                                size_t data_size)
{
    const size_t rings = 256 << 10;

    *m = (struct machine){.path = path, .socket = -1, .back = -1, .inflight_fd = -1};
    m->queues_count = queues;
    m->data_size = data_size;
    m->memory_size = queues * (rings + MACHINE_SLOTS * data_size);
    m->memory_fd = memfd_create("machine", MFD_CLOEXEC);
    if (m->memory_fd < 0 || ftruncate(m->memory_fd, (off_t)m->memory_size) != 0)
        machine_fail(m, "memory");
    m->memory = mmap(NULL, m->memory_size, PROT_READ | PROT_WRITE, MAP_SHARED, m->memory_fd, 0);
    for (uint32_t i = 0; i < queues; i++) {
        struct machine_queue *q = &m->queues[i];
        uint8_t *at = m->memory + i * rings;
        q->desc = (void *)at;
        q->avail = (void *)(at + 8192);
        q->used = (void *)(at + 16384);
        q->slots = (void *)(at + 32768);
        q->kick = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
        q->call = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    }
}

static inline void machine_deinit(struct machine *m)
{
    for (uint32_t i = 0; i < m->queues_count; i++) {
        close(m->queues[i].kick);
        close(m->queues[i].call);
    }
    munmap(m->memory, m->memory_size);
    close(m->memory_fd);
    if (m->inflight_fd >= 0)
        close(m->inflight_fd);
}

/* ---- The connection ---- */

/* False: nobody listens. */
static inline bool machine_dial(struct machine *m)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};

    snprintf(to.sun_path, sizeof(to.sun_path), "%s", m->path);
    m->socket = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    m->has_failed = false;
    if (connect(m->socket, (struct sockaddr *)&to, sizeof(to)) == 0)
        return true;
    close(m->socket);
    m->socket = -1;
    return false;
}

static inline void machine_hang_up(struct machine *m)
{
    close(m->socket);
    if (m->back >= 0)
        close(m->back);
    m->socket = m->back = -1;
}

struct machine_area {
    uint64_t size, offset;
    uint16_t queues, queue_size, unused[2];
};

/* Asks for one, or gives it back. It names smaller queues than the guest takes, as QEMU does with virtio-mmio. */
static inline void machine_say_inflight(struct machine *m)
{
    const struct machine_area area = {.size = m->inflight_size,
                                      .queues = (uint16_t)m->queues_count,
                                      .queue_size = MACHINE_SLOTS / 2};

    machine_say(m, m->inflight_fd < 0 ? 31 : 32, &area, sizeof(area), m->inflight_fd, false);
}

static inline void machine_hear_inflight(struct machine *m)
{
    struct machine_area area = {0};

    m->inflight_fd = machine_hear(m, &area, sizeof(area));
    m->inflight_size = area.size;
}

static inline void machine_share_inflight(struct machine *m)
{
    if (m->inflight_fd < 0) {
        machine_say_inflight(m);
        machine_hear_inflight(m);
    }
    machine_say_inflight(m);
}

static inline void machine_say_memory(struct machine *m, bool wants_reply)
{
    const uint64_t region[5] = {0, MACHINE_GUEST, m->memory_size, (uintptr_t)m->memory, 0};

    machine_say(m, 37, region, sizeof(region), m->memory_fd, wants_reply);
}

static inline void machine_share_memory(struct machine *m)
{
    uint64_t answer = 1;

    machine_say_memory(m, true);
    machine_hear(m, &answer, sizeof(answer));
    if (answer != 0)
        machine_fail(m, "the memory is refused");
}

static inline void machine_start_queue(struct machine *m, uint32_t i, uint16_t base)
{
    const struct machine_queue *q = &m->queues[i];
    const uint32_t size[2] = {i, MACHINE_SLOTS}, begin[2] = {i, base}, on[2] = {i, 1};
    const struct {
        uint32_t index, flags;
        uint64_t desc, used, avail, log;
    } rings = {i, 0, (uintptr_t)q->desc, (uintptr_t)q->used, (uintptr_t)q->avail, 0};

    machine_say(m, 8, size, sizeof(size), -1, false);
    machine_say(m, 10, begin, sizeof(begin), -1, false);
    machine_say(m, 9, &rings, sizeof(rings), -1, false);
    machine_say_number(m, 12, i, q->kick);
    machine_say_number(m, 13, i, q->call);
    machine_say(m, 18, on, sizeof(on), -1, false);
}

/* All that a driver which starts makes QEMU say; or QEMU itself, when the server is back. */
static inline void machine_start(struct machine *m)
{
    int ends[2];

    m->features = machine_ask(m, 1);
    machine_say_number(m, 16, machine_ask(m, 15), -1);
    machine_ask(m, 17);
    machine_ask(m, 36);
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        machine_fail(m, "a socket");
    uint64_t answer;
    machine_say(m, 21, NULL, 0, ends[1], true);
    machine_hear(m, &answer, sizeof(answer));
    close(ends[1]);
    m->back = ends[0];
    machine_say(m, 3, NULL, 0, -1, false);
    machine_say_number(m, 2, m->features, -1);
    machine_share_inflight(m);
    machine_share_memory(m);
    for (uint32_t i = 0; i < m->queues_count; i++)
        machine_start_queue(m, i, m->queues[i].used->idx);
}

/* Where the server would go on with the queue, which it has ended. */
static inline uint32_t machine_stop_queue(struct machine *m, uint32_t i)
{
    uint32_t state[2] = {i, 0};

    machine_say(m, 11, state, sizeof(state), -1, false);
    machine_hear(m, state, sizeof(state));
    return state[1];
}

/* ---- Requests ---- */

/* `len` bytes of the slot's data, in `segments` parts. The server hears of it with machine_kick(). */
static inline void machine_describe(struct machine *m, uint32_t queue, uint32_t slot, uint32_t type,
                                    uint64_t sector, uint32_t len, uint32_t segments)
{
    struct machine_queue *q = &m->queues[queue];
    struct machine_slot *s = &q->slots[slot];
    const uint16_t room =
        type == VIRTIO_BLK_T_IN || type == VIRTIO_BLK_T_GET_ID ? VRING_DESC_F_WRITE : 0;
    uint16_t count = 0;

    s->head = (struct virtio_blk_outhdr){.type = type, .sector = sector};
    s->status = 0xff;
    s->table[count++] =
        (struct vring_desc){machine_guest(m, &s->head), sizeof(s->head), VRING_DESC_F_NEXT, 1};
    for (uint32_t i = 0; len > 0 && i < segments; i++) {
        const uint32_t part = len / segments, last = i + 1 == segments ? len % segments : 0;
        s->table[count] =
            (struct vring_desc){machine_guest(m, machine_data(m, queue, slot) + (size_t)i * part),
                                part + last, VRING_DESC_F_NEXT | room, (uint16_t)(count + 1)};
        count++;
    }
    s->table[count++] = (struct vring_desc){machine_guest(m, &s->status), 1, VRING_DESC_F_WRITE, 0};
    q->desc[slot] =
        (struct vring_desc){machine_guest(m, s->table), (uint32_t)(count * sizeof(s->table[0])),
                            VRING_DESC_F_INDIRECT, 0};
}

/* A server that watches the queue needs no kick after this. */
static inline void machine_offer(struct machine_queue *q, uint32_t slot)
{
    const uint16_t at = q->avail->idx;

    q->avail->ring[at % MACHINE_SLOTS] = (uint16_t)slot;
    __atomic_store_n(&q->avail->idx, (uint16_t)(at + 1), __ATOMIC_RELEASE);
}

static inline void machine_submit(struct machine *m, uint32_t queue, uint32_t slot, uint32_t type,
                                  uint64_t sector, uint32_t len, uint32_t segments)
{
    machine_describe(m, queue, slot, type, sector, len, segments);
    machine_offer(&m->queues[queue], slot);
}

static inline void machine_kick(struct machine_queue *q)
{
    const uint16_t now = q->avail->idx, before = q->told;
    const uint64_t one = 1;

    __atomic_thread_fence(__ATOMIC_SEQ_CST);
    q->told = now;
    const uint16_t *wanted = (const void *)&q->used->ring[MACHINE_SLOTS];
    if (vring_need_event(__atomic_load_n(wanted, __ATOMIC_ACQUIRE), now, before) &&
        write(q->kick, &one, sizeof(one)) < 0)
        abort();
}

/* The slot of the next answer; -1: there is none yet. */
static inline int machine_take(struct machine_queue *q)
{
    if (__atomic_load_n(&q->used->idx, __ATOMIC_ACQUIRE) == q->seen)
        return -1;
    return (int)q->used->ring[q->seen++ % MACHINE_SLOTS].id;
}

/* Until there is an answer, or so many ms are over: false. */
static inline bool machine_wait(struct machine_queue *q, int ms)
{
    struct pollfd p = {.fd = q->call, .events = POLLIN};
    uint64_t count;

    q->avail->ring[MACHINE_SLOTS] = q->seen; /* with the next one */
    __atomic_thread_fence(__ATOMIC_SEQ_CST);
    if (__atomic_load_n(&q->used->idx, __ATOMIC_ACQUIRE) != q->seen)
        return true;
    if (poll(&p, 1, ms) == 1 && read(q->call, &count, sizeof(count)) < 0 && errno != EAGAIN)
        abort();
    return __atomic_load_n(&q->used->idx, __ATOMIC_ACQUIRE) != q->seen;
}

#endif /* TESTS_VHOST_MACHINE_H */
