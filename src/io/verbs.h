/*
 * The interface to RDMA devices: messages between two processes, and reads of the peer's memory,
 * without copies by the kernel.
 *
 * Each side opens a queue pair, or *pair*. The two exchange the pairs' addresses by other means,
 * and connect them. A receiver must post a buffer before a message arrives: a message that finds no
 * space breaks the pair. Work that is posted to a pair is executed in order, but a read of remote
 * memory may complete after a message that was posted later.
 *
 * There are two implementations: verbs_device.c uses libibverbs, which it loads if that is
 * installed, and sim/verbs.c is the simulator's.
 *
 * Threading. A pair belongs to a loop. Memory may be registered on any thread.
 *
 * Memory. Buffers belong to the device until verbs_poll() returns their tag, or until
 * verbs_pair_close() has returned or the loop is halted. After that, the device neither reads nor
 * writes them.
 */

#ifndef IO_VERBS_H
#define IO_VERBS_H

#include "io/loop.h"

struct verbs;
struct verbs_memory;
struct verbs_pair;

enum {
    VERBS_RECEIVES_MAX = 32, /* posted at once to a pair */
    VERBS_SENDS_MAX = 64,    /* under way; not those that were answered, unless behind a read */
};

/* Where a pair is reached. */
struct verbs_address {
    uint8_t gid[16];
    uint32_t number;   /* of the pair; 24 bits */
    uint32_t sequence; /* of its first packet; 24 bits */
    uint32_t mtu;      /* bytes of a packet, at most */
};

enum verbs_use {
    VERBS_SLOTS, /* for messages: no peer can read it */
    VERBS_DATA,  /* peers fetch from it. Optional, so it gets at most half of the lockable memory */
};

/* Memory that the device may use. For VERBS_DATA, `remote` lets the other side of a pair read all of it. */
struct verbs_key {
    uint32_t local, remote;
    struct verbs_memory *memory;
};

/* A receive or a read has ended. */
struct verbs_result {
    uint64_t tag;
    uint32_t len;
};

struct verbs_ops {
    void (*close)(struct verbs *v);
    int (*memory_add)(struct verbs *v, void *base, size_t len, enum verbs_use use,
                      struct verbs_key *out);
    void (*memory_remove)(struct verbs *v, struct verbs_key *key);
    int (*pair_open)(struct verbs *v, struct loop *l, struct task *task, struct verbs_pair **out);
    void (*pair_address)(struct verbs_pair *p, struct verbs_address *out);
    int (*pair_connect)(struct verbs_pair *p, const struct verbs_address *peer);
    void (*pair_close)(struct verbs_pair *p);
    int (*receive)(struct verbs_pair *p, uint64_t tag, struct iovec to, uint32_t key);
    int (*send)(struct verbs_pair *p, struct iovec from, uint32_t key);
    int (*read)(struct verbs_pair *p, uint64_t tag, struct iovec to, uint32_t key, uint64_t from,
                uint32_t remote_key);
    int (*poll)(struct verbs_pair *p, struct verbs_result *out, int max);
};

/* What each device and each pair begins with. */
struct verbs {
    const struct verbs_ops *ops;
    char name[64];         /* "mlx5_0" */
    uint8_t traffic_class; /* in the IP header of its packets; set it before opening a pair */
};
struct verbs_pair {
    const struct verbs_ops *ops;
    struct loop *loop;
    char failure[96]; /* the status of the completion that broke it; empty: none */
};

/*
 * Open the device of this name; NULL: the one that has the address `near`. -ENOSYS: there is no libibverbs, or this
 * program was built without it; -ENODEV: there is no such device; -EACCES: this process may not open it.
 * Its link may be down: the port, its address and its MTU are looked up for each new pair.
 */
int verbs_open(const char *name, const struct loop_addr *near, struct verbs **out);

static inline void verbs_close(struct verbs *v) /* all of its pairs and its memory are gone */
{
    v->ops->close(v);
}

/* -ENOMEM: this process may not lock so much memory. */
static inline int verbs_memory_add(struct verbs *v, void *base, size_t len, enum verbs_use use,
                                   struct verbs_key *out)
{
    return v->ops->memory_add(v, base, len, use, out);
}

/* No pair uses it. */
static inline void verbs_memory_remove(struct verbs *v, struct verbs_key *key)
{
    v->ops->memory_remove(v, key);
}

/* `task` is woken when verbs_poll() may have news. -ENETDOWN: no port is up that speaks RoCE v2. */
static inline int verbs_pair_open(struct verbs *v, struct loop *l, struct task *task,
                                  struct verbs_pair **out)
{
    return v->ops->pair_open(v, l, task, out);
}

static inline void verbs_pair_address(struct verbs_pair *p, struct verbs_address *out)
{
    p->ops->pair_address(p, out);
}

/*
 * It never blocks. -EINPROGRESS: call it again when the task is woken; the pair may be closed meanwhile.
 * 0: work may be posted from now on. That the other side is reached is only known once it has answered a message.
 */
static inline int verbs_pair_connect(struct verbs_pair *p, const struct verbs_address *peer)
{
    return p->ops->pair_connect(p, peer);
}

static inline void verbs_pair_close(struct verbs_pair *p)
{
    p->ops->pair_close(p);
}

static inline int verbs_receive(struct verbs_pair *p, uint64_t tag, struct iovec to, uint32_t key)
{
    return p->ops->receive(p, tag, to, key);
}

/* Nothing says that a message has left: an answer of the other side does. */
static inline int verbs_send(struct verbs_pair *p, struct iovec from, uint32_t key)
{
    return p->ops->send(p, from, key);
}

/* Fetch memory of the other side, which has told its address and remote key. */
static inline int verbs_read(struct verbs_pair *p, uint64_t tag, struct iovec to, uint32_t key,
                             uint64_t from, uint32_t remote_key)
{
    return p->ops->read(p, tag, to, key, from, remote_key);
}

/* What has ended, in order; 0: nothing more, and the task is woken for the next. -EPIPE: the pair is broken, and
 * nothing more comes. */
static inline int verbs_poll(struct verbs_pair *p, struct verbs_result *out, int max)
{
    return p->ops->poll(p, out, max);
}

#endif /* IO_VERBS_H */
