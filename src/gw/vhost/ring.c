#include "gw/vhost/ring.h"

#include <errno.h>
#include <string.h>

#include "base/check.h"

/* The guest's stores and ours are seen in the order in which they are made. */
#define GET(place)        __atomic_load_n(&(place), __ATOMIC_ACQUIRE)
#define PUT(place, value) __atomic_store_n(&(place), value, __ATOMIC_RELEASE)

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "rings are little-endian");

void vhost_ring_open(struct vhost_ring *r, uint16_t base)
{
    check(r->size > 0 && r->size <= VHOST_QUEUE_SIZE_MAX && (r->size & (r->size - 1)) == 0);

    r->used_next = r->used_told = GET(r->used->idx);
    r->avail_next = base;
    r->again_at = r->again_count = 0;
    if (r->inflight == NULL)
        return;
    r->again_count = vhost_inflight_open(r->inflight, r->size, r->used_next, &r->counter, r->again);
    /* What was taken is either answered or under way. */
    r->avail_next = (uint16_t)(r->used_next + r->again_count);
}

/* ---- Chains ---- */

static int fail(const char **why, const char *text)
{
    *why = text;
    return -EPROTO;
}

/* One piece of the guest's memory may be several of ours. */
static int add_segment(struct vhost_chain *c, const struct vhost_memory *m,
                       const struct vring_desc *d, const char **why)
{
    const bool is_filled = (d->flags & VRING_DESC_F_WRITE) == 0;
    uint64_t at = d->addr, left = d->len;

    if (is_filled && c->count != c->filled_count)
        return fail(why, "a request has a readable buffer after a writable one");
    while (left > 0) {
        uint64_t len = left;
        uint8_t *base = vhost_memory_of_guest(m, at, &len);
        if (base == NULL)
            return fail(why, "a request names memory that the guest has not shared");
        if (c->count == VHOST_SEGMENTS_MAX)
            return fail(why, "a request has too many segments");
        c->iov[c->count++] = (struct iovec){base, len};
        c->filled_count += is_filled;
        at += len;
        left -= len;
    }
    return 0;
}

/*
 * `table` has `size` descriptors, of which the chain begins with `at`. Returns 0, -EPROTO, or 1 if the
 * chain ends in a descriptor for an indirect table, which is then in `indirect`.
 */
static int read_chain(struct vhost_chain *c, const struct vhost_memory *m,
                      const struct vring_desc *table, uint32_t size, uint32_t at,
                      struct vring_desc *indirect, const char **why)
{
    for (uint32_t i = 0; i < size; i++) {
        struct vring_desc d;
        memcpy(&d, (const void *)&table[at], sizeof(d));
        __asm__ volatile("" ::: "memory"); /* what was checked is what is used */
        if ((d.flags & VRING_DESC_F_INDIRECT) != 0) {
            *indirect = d;
            return 1;
        }
        if (add_segment(c, m, &d, why) < 0)
            return -EPROTO;
        if ((d.flags & VRING_DESC_F_NEXT) == 0)
            return 0;
        at = d.next;
        if (at >= size)
            return fail(why, "a descriptor names one that is not there");
    }
    return fail(why, "a chain of descriptors has no end");
}

/* Any number of direct descriptors, then at most one indirect table (VIRTIO 1.2, 2.7.5.3.2). */
static int read_request(const struct vhost_ring *r, const struct vhost_memory *m,
                        struct vhost_chain *out, const char **why)
{
    struct vring_desc d;
    int result = read_chain(out, m, r->desc, r->size, out->head, &d, why);

    if (result != 1)
        return result;
    uint64_t len = d.len;
    const void *table = vhost_memory_of_guest(m, d.addr, &len);
    if (!r->has_indirect || (d.flags & VRING_DESC_F_NEXT) != 0 || table == NULL || len != d.len ||
        len == 0 || len % sizeof(d) != 0 || len / sizeof(d) > VHOST_QUEUE_SIZE_MAX)
        return fail(why, "a table of descriptors is not as it should be");
    result = read_chain(out, m, table, (uint32_t)(len / sizeof(d)), 0, &d, why);
    return result == 1 ? fail(why, "a table of descriptors is in the wrong place") : result;
}

/* ---- Requests ---- */

static int next_head(struct vhost_ring *r, uint16_t *head, const char **why)
{
    if (r->again_at < r->again_count) {
        *head = r->again[r->again_at++];
        return 1;
    }
    const uint16_t waiting = (uint16_t)(GET(r->avail->idx) - r->avail_next);
    if (waiting == 0)
        return 0;
    if (waiting > r->size)
        return fail(why, "a queue has more requests than places");
    *head = GET(r->avail->ring[r->avail_next % r->size]);
    if (*head >= r->size)
        return fail(why, "a request begins with a descriptor that is not there");
    r->avail_next++;
    if (r->inflight != NULL)
        vhost_inflight_begin(r->inflight, *head, r->counter++);
    return 1;
}

int vhost_ring_next(struct vhost_ring *r, const struct vhost_memory *m, struct vhost_chain *out,
                    const char **why)
{
    out->count = out->filled_count = 0;
    int result = next_head(r, &out->head, why);
    if (result == 1 && read_request(r, m, out, why) < 0)
        return -EPROTO;
    return result;
}

void vhost_ring_use(struct vhost_ring *r, uint16_t head, uint32_t written)
{
    vring_used_elem_t *e = &r->used->ring[r->used_next % r->size];

    e->id = head;
    e->len = written;
    r->used_next++;
    if (r->inflight != NULL)
        vhost_inflight_use(r->inflight, head);
}

bool vhost_ring_show(struct vhost_ring *r)
{
    const uint16_t before = r->used_told, now = r->used_next;

    if (now == before)
        return false;
    PUT(r->used->idx, now);
    r->used_told = now;
    if (r->inflight != NULL)
        vhost_inflight_used(r->inflight, r->size, now, (uint16_t)(now - before));
    __sync_synchronize(); /* the guest does the same the other way round */
    if (r->has_events)
        return vring_need_event(GET(r->avail->ring[r->size]), now, before);
    return (GET(r->avail->flags) & VRING_AVAIL_F_NO_INTERRUPT) == 0;
}

bool vhost_ring_is_empty(const struct vhost_ring *r)
{
    return r->again_at == r->again_count && GET(r->avail->idx) == r->avail_next;
}

bool vhost_ring_wait(struct vhost_ring *r)
{
    __virtio16 *wanted = (void *)&r->used->ring[r->size]; /* behind the last element */

    if (r->has_events)
        PUT(*wanted, r->avail_next);
    __sync_synchronize();
    return vhost_ring_is_empty(r);
}
