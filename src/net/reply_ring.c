#include "net/reply_ring.h"

#include "io/segment.h"
#include "io/socket.h"
#include "net/internal.h"

/* In the host's byte order. The data from `tail` to the server's `head` is not taken yet. */
struct ring_memory {
    uint64_t name; /* in another IPC namespace, the id may be that of some other segment */
    _Atomic uint32_t is_attached;
    _Atomic uint32_t tail;
    _Alignas(4096) uint8_t data[REPLY_RING_SIZE];
};

static_assert(offsetof(struct ring_memory, tail) == 12, "other releases attach it");
static_assert(sizeof(struct ring_memory) == 4096 + REPLY_RING_SIZE, "and check its size");
static_assert((uint64_t)REPLY_RING_SIZE * REPLY_RINGS_MAX <= UINT32_MAX, "ring_share() multiplies");

void reply_ring_close(struct conn *c)
{
    struct reply_ring *r = &c->ring;

    if (r->memory != NULL) {
        segment_detach(r->memory);
        c->net->rings_count -= !c->is_client;
        c->net->rings_bytes -= r->touched;
    }
    *r = (struct reply_ring){.retry_ns = r->retry_ns};
}

/* ---- The server ---- */

/* Other nodes get none: they share a host only in tests, which should take the usual path. */
static bool ring_suits(const struct conn *c)
{
    return net_serves_disk(c->net) && c->remote_advertise.port == 0 &&
           !stage_is_encrypted(&c->stage) && c->stage.rdma == NULL &&
           loop_conn_is_local(c->stage.conn);
}

static void ring_open(struct conn *c, uint64_t now)
{
    struct reply_ring *r = &c->ring;
    uint32_t id = 0;

    r->memory = ring_suits(c) ? segment_create(sizeof(*r->memory), &id) : NULL;
    r->retry_ns = now + REPLY_RING_RETRY_S * NS_PER_S;
    if (r->memory == NULL)
        return;
    r->memory->name = r->name = (loop_random_u64(net_loop(c->net)) | 1) << 32 | id;
    r->used_ns = now;
    c->net->rings_count++;
}

/* Returns the bytes that each ring may use. That is a power of two, so that it seldom changes as
 * clients come and go. */
static uint32_t ring_share(const struct net *n)
{
    uint32_t share = REPLY_RING_SIZE;

    while (share * n->rings_count > REPLY_RINGS_BYTES)
        share /= 2;
    return share;
}

/* Returns the offset at which the ring wraps. That is less than its share while other rings still
 * exceed theirs. */
static uint32_t ring_limit(const struct conn *c)
{
    const uint32_t share = ring_share(c->net);
    const uint32_t affordable = c->ring.touched + REPLY_RINGS_BYTES - c->net->rings_bytes;

    return share < affordable ? share : affordable;
}

/* Moves the head past `len` free bytes in a row. It never reaches the tail: that means empty. */
static bool ring_reserve(struct reply_ring *r, uint32_t len, uint32_t limit)
{
    uint32_t tail = atomic_load(&r->memory->tail);

    if (tail > r->touched)
        return false;
    if (tail == r->head) { /* the first pages are the likeliest to be cached */
        r->head = tail = 0;
        atomic_store(&r->memory->tail, 0);
    }
    if (r->head < tail ? r->head + len < tail : r->head + len <= limit)
        r->head += len;
    else if (r->head > tail && len < tail)
        r->head = len;
    else
        return false;
    return true;
}

bool reply_ring_put(struct conn *c, struct frame *f, const void *data)
{
    struct reply_ring *r = &c->ring;

    if (f->data_len < REPLY_RING_DATA_MIN)
        return false;
    const uint64_t now = loop_turn_ns(net_loop(c->net));
    if (r->memory == NULL && now >= r->retry_ns && c->net->rings_count < REPLY_RINGS_MAX)
        ring_open(c, now);
    if (r->memory == NULL || !atomic_load(&r->memory->is_attached) ||
        !ring_reserve(r, f->data_len, ring_limit(c)))
        return false;
    if (r->head > r->touched) {
        c->net->rings_bytes += r->head - r->touched;
        r->touched = r->head;
    }
    memcpy(r->memory->data + r->head - f->data_len, data, f->data_len);
    f->ring_end = r->head;
    r->used_ns = now;
    c->net->shared += f->data_len; /* a statistic: bytes sent through rings */
    return true;
}

/* Data that is still in it stays: the client detaches only when it reads our next frame. */
void reply_ring_review(struct conn *c, uint64_t now)
{
    struct reply_ring *r = &c->ring;
    const bool is_idle = now - r->used_ns >= REPLY_RING_IDLE_MS * NS_PER_MS;

    if (r->memory == NULL || (!is_idle && r->touched <= ring_share(c->net)))
        return;
    if (atomic_load(&r->memory->is_attached))
        r->retry_ns = 0;
    reply_ring_close(c);
}

/* ---- The client ---- */

static void ring_attach(struct conn *c, uint64_t name)
{
    struct reply_ring *r = &c->ring;

    reply_ring_close(c);
    if (name != 0 && loop_conn_is_local(c->stage.conn))
        r->memory = segment_attach((uint32_t)name, sizeof(*r->memory));
    if (r->memory != NULL && r->memory->name == name)
        atomic_store(&r->memory->is_attached, true);
    else
        reply_ring_close(c);
    r->name = name; /* it is tried once */
}

bool reply_ring_follow(struct conn *c, const struct frame *f)
{
    if (f->ring != c->ring.name)
        ring_attach(c, f->ring);
    return f->ring_end == 0 || (c->ring.memory != NULL && f->ring_end <= REPLY_RING_SIZE);
}

void reply_ring_take(struct conn *c, const struct frame *f, void *dst)
{
    struct ring_memory *m = c->ring.memory;

    check(f->data_len <= f->ring_end && f->ring_end <= REPLY_RING_SIZE);
    if (dst != NULL)
        memcpy(dst, m->data + f->ring_end - f->data_len, f->data_len);
    atomic_store(&m->tail, f->ring_end);
}
