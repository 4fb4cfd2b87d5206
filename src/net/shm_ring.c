#include "net/shm_ring.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/mutant.h"

static_assert(ATOMIC_LLONG_LOCK_FREE == 2, "a lock would not be shared between processes");
static_assert(sizeof(struct shm_ring_words) == 256, "other releases map it");

/* ---- The writer ---- */

static uint32_t writer_offset(const struct shm_ring *r)
{
    return (r->position - r->origin) & (r->size - 1);
}

static uint32_t writer_unread(const struct shm_ring *r)
{
    return r->position - atomic_load(&r->words->tail);
}

static void writer_copy(struct shm_ring *r, struct shm_source *from, uint32_t room)
{
    while (from->iov_count > 0 && room > 0) {
        const uint32_t offset = writer_offset(r), run = MIN(room, r->size - offset);
        const uint32_t len = (uint32_t)MIN(from->iov->iov_len - from->offset, run);

        if (len > 0)
            memcpy(r->bytes + offset, (const uint8_t *)from->iov->iov_base + from->offset, len);
        r->position += len;
        r->peak = MAX(r->peak, offset + len);
        room -= len;
        from->offset += len;
        if (from->offset == from->iov->iov_len)
            *from = (struct shm_source){from->iov + 1, from->iov_count - 1, 0};
    }
}

int64_t shm_ring_write(struct shm_ring *r, struct shm_source *from, uint32_t reach)
{
    const uint32_t unread = writer_unread(r), before = r->position;
    const bool wraps = reach == r->size;

    if (unread > r->size && RULE(shm_tail_is_checked))
        return -EPROTO;
    if (unread == 0)
        r->origin = r->position;
    check(r->is_writer && writer_offset(r) <= reach && reach <= r->size);
    writer_copy(r, from, wraps ? r->size - unread : reach - writer_offset(r));
    /* Waiting for half of the ring saves wake-ups. One that does not wrap has room only when it is empty. */
    r->resume_below = wraps ? r->size / 2 : 1;
    if (r->position != before)
        atomic_store(&r->words->head, (uint64_t)r->origin << 32 | r->position);
    return r->position - before;
}

bool shm_ring_rewind(struct shm_ring *r)
{
    if (writer_unread(r) != 0 && RULE(shm_unread_bytes_stay))
        return false;
    r->origin = r->position;
    return true;
}

void shm_ring_void(struct shm_ring *r)
{
    atomic_store(&r->words->is_void, true);
}

/* ---- The reader ---- */

int64_t shm_ring_read(struct shm_ring *r, void *buf, size_t len)
{
    const uint64_t head = atomic_load(&r->words->head);
    const uint32_t unread = (uint32_t)head - r->position;

    check(!r->is_writer);
    if (unread > r->size && RULE(shm_head_is_checked))
        return -EPROTO;
    const uint32_t offset = (r->position - (uint32_t)(head >> 32)) & (r->size - 1);
    const uint32_t count = (uint32_t)MIN(len, unread), first = MIN(count, r->size - offset);
    if (count == 0)
        return 0;
    memcpy(buf, r->bytes + offset, first);
    memcpy((uint8_t *)buf + first, r->bytes, count - first);
    r->position += count;
    r->unread = unread - count;
    atomic_store(&r->words->tail, r->position);
    /* After the copy, since the bytes may have turned into zeros during it. */
    return atomic_load(&r->words->is_void) && RULE(shm_void_is_noticed) ? -ECONNRESET
                                                                        : (int64_t)count;
}

/* ---- Waking ---- */

/* An impossible position counts as ready, so that the next transfer reports it. */
bool shm_ring_is_ready(const struct shm_ring *r)
{
    if (!r->is_writer)
        return (uint32_t)atomic_load(&r->words->head) != r->position;
    const uint32_t unread = writer_unread(r);
    return unread < r->resume_below || unread > r->size;
}

static _Atomic uint32_t *wish_of(const struct shm_ring *r, bool is_writer)
{
    return is_writer ? &r->words->writer_wish : &r->words->reader_wish;
}

bool shm_ring_wish(struct shm_ring *r)
{
    r->has_wished = true;
    atomic_store(wish_of(r, r->is_writer), r->is_writer ? r->resume_below : 1);
    return !shm_ring_is_ready(r) || !RULE(shm_last_look);
}

void shm_ring_withdraw_wish(struct shm_ring *r)
{
    if (r->has_wished)
        atomic_store_explicit(wish_of(r, r->is_writer), 0, memory_order_relaxed);
    r->has_wished = false;
}

/* The reader's `unread` may be too low by now. That wakes the writer early, and it wishes again. */
bool shm_ring_grant_wish(struct shm_ring *r)
{
    _Atomic uint32_t *wish = wish_of(r, !r->is_writer);

    return atomic_load(wish) > r->unread && atomic_exchange(wish, 0) != 0;
}
