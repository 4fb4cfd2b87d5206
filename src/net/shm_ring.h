/*
 * One direction of a byte stream in shared memory, with one writer and one reader.
 *
 * Each end keeps its own position privately, and only publishes it. It reads the other end's position
 * once for each transfer, and masks every offset. So whatever the other end writes, and whenever, this
 * end stays inside the ring and does bounded work. The reader copies bytes out before anybody sees them.
 *
 * A writer that finds the ring empty starts again at its first byte. So a ring touches only as much
 * memory as its reader falls behind, and that is likely to be in the CPU's caches.
 *
 * An end that is about to sleep publishes a *wish* to be woken, and then looks at the ring once more. The
 * other end publishes its position, and then looks for a wish. All four accesses are sequentially
 * consistent, so at least one end sees what the other has done, and no wake-up is lost.
 *
 * This code is pure. Threading: one thread for each end.
 */

#ifndef NET_SHM_RING_H
#define NET_SHM_RING_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/uio.h>

/* In the host's byte order, and zero at first. Positions count the stream's bytes modulo 2^32. */
struct shm_ring_words {
    /* The writer's position. The upper half is the *origin*: a position that lies at offset 0. */
    _Alignas(64) _Atomic uint64_t head;
    _Atomic uint32_t is_void;
    _Alignas(64) _Atomic uint32_t tail; /* the reader's position */
    _Alignas(64) _Atomic uint32_t reader_wish;
    _Alignas(64) _Atomic uint32_t writer_wish; /* "wake me when fewer bytes than this are unread" */
};

struct shm_ring {
    struct shm_ring_words *words;
    uint8_t *bytes;
    uint32_t size; /* a power of two */
    bool is_writer;
    uint32_t peak; /* writer: the end of the bytes that it has written; the owner may reset this */

    /* Private. */
    uint32_t position, origin;
    uint32_t unread;       /* reader: what its last read has left */
    uint32_t resume_below; /* writer: its wish */
    bool has_wished;
};

/* What is left of a send. */
struct shm_source {
    const struct iovec *iov;
    int iov_count;
    size_t offset; /* in the first iovec */
};

/*
 * Copies as much as fits into the first `reach` bytes of the ring, and advances `from`. `reach` may fall
 * only after shm_ring_rewind(). Returns the number of bytes, or -EPROTO if the reader's position is impossible.
 */
int64_t shm_ring_write(struct shm_ring *r, struct shm_source *from, uint32_t reach);

/* True: the ring is empty, so the writer may discard its bytes. */
bool shm_ring_rewind(struct shm_ring *r);

/* Tells the reader that unread bytes are about to be discarded. Nothing more may be written. */
void shm_ring_void(struct shm_ring *r);

/* Returns the number of bytes. -EPROTO: the writer's position is impossible. -ECONNRESET: the ring is void. */
int64_t shm_ring_read(struct shm_ring *r, void *buf, size_t len);

/* Is another read worthwhile, or another write after one that did not take everything? */
bool shm_ring_is_ready(const struct shm_ring *r);

/* Asks to be woken when the ring is ready. False: it is ready already, so do not sleep. */
bool shm_ring_wish(struct shm_ring *r);
void shm_ring_withdraw_wish(struct shm_ring *r);

/* After a transfer. True: the caller must wake the other end. */
bool shm_ring_grant_wish(struct shm_ring *r);

#endif /* NET_SHM_RING_H */
