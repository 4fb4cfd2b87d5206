/*
 * The file filter that encrypts a device with AES-256-XTS, block by block.
 *
 * A read is decrypted in the caller's buffers. A write's buffers may be on their way to other
 * replicas, so a write is encrypted into bounce buffers. Reads and writes have separate queues, so
 * that hung writes hold up no read. The *gate* (io/filter.h) checks that the store may still write.
 *
 *   a write:  waiting --buffers--> ready --gate--> on the device --> done, or ready for its next piece
 */

#include "store/crypt/xts.h"

#include <errno.h>
#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/pool.h"
#include "store/store.h"

enum {
    TWEAK_SIZE = 16,
    READS_MAX = 1024,
    BOUNCE_SIZE = 32 << 10,
    BOUNCES_MAX = 256,
    PIECE_BOUNCES = 128, /* a longer write goes to the device piece by piece */
    GATE_RETRY_MS = 10,
};

struct xts {
    struct loop_filter filter;
    struct loop_file *raw;
    gnutls_cipher_hd_t encrypter, decrypter;
    uint64_t domain;
    struct pool reads, writes, bounces;
    struct list waiting_reads, waiting_writes; /* of struct loop_op */
    struct list ready_writes;                  /* of struct xts_write */
    struct loop_timer gate_timer;
    struct task task;
};

struct xts_read {
    struct loop_op op, *parent;
    struct xts *xts;
};

struct xts_write {
    struct loop_op op, *parent;
    struct xts *xts;
    struct list link;
    size_t len, encrypted;
    const struct iovec *source; /* the next block is here, at `source_at` */
    size_t source_at;
    uint32_t bounces_count;
    struct iovec bounces[PIECE_BOUNCES];
};

static_assert(sizeof(struct loop_transfer) <= 8 * sizeof(uint64_t), "an op can hold its transfer");

static struct loop_transfer transfer_of(const struct loop_op *op)
{
    struct loop_transfer t;

    memcpy(&t, op->priv, sizeof(t));
    return t;
}

static size_t transfer_len(const struct loop_transfer *t)
{
    size_t len = 0;

    for (int i = 0; i < t->iov_count; i++) {
        check(t->iov[i].iov_len > 0 && t->iov[i].iov_len % STORE_BLOCK == 0);
        len += t->iov[i].iov_len;
    }
    return len;
}

/* ---- Blocks ---- */

static void set_tweak(const struct xts *x, gnutls_cipher_hd_t cipher, uint64_t offset)
{
    uint8_t tweak[TWEAK_SIZE];

    check(offset % STORE_BLOCK == 0);
    put_u64(tweak, offset / STORE_BLOCK);
    put_u64(tweak + 8, x->domain);
    gnutls_cipher_set_iv(cipher, tweak, sizeof(tweak));
}

static void encrypt_block(struct xts *x, uint8_t *to, const uint8_t *from, uint64_t offset)
{
    set_tweak(x, x->encrypter, offset);
    check(gnutls_cipher_encrypt2(x->encrypter, from, STORE_BLOCK, to, STORE_BLOCK) == 0);
}

/* Zeros on the device were discarded or never written, and stay zeros. */
static void decrypt_block(struct xts *x, uint8_t *block, uint64_t offset)
{
    if (get_u64(block) == 0 && memcmp(block, block + 8, STORE_BLOCK - 8) == 0)
        return;
    set_tweak(x, x->decrypter, offset);
    check(gnutls_cipher_decrypt(x->decrypter, block, STORE_BLOCK) == 0);
}

/* Returns the read's result, without a partial last block. */
static int64_t decrypt_read(struct xts *x, const struct loop_transfer *t, int64_t result)
{
    int64_t done = 0;

    for (int i = 0; i < t->iov_count; i++) {
        const struct iovec *iov = &t->iov[i];
        check(iov->iov_len % STORE_BLOCK == 0);
        for (size_t at = 0; at < iov->iov_len && done + STORE_BLOCK <= result; at += STORE_BLOCK) {
            decrypt_block(x, (uint8_t *)iov->iov_base + at, t->offset + (uint64_t)done);
            done += STORE_BLOCK;
        }
    }
    return result < 0 ? result : done;
}

/* ---- Reads ---- */

static void read_on_done(struct loop_op *op)
{
    struct xts_read *r = container_of(op, struct xts_read, op);
    struct loop_op *parent = r->parent;
    struct xts *x = r->xts;
    const struct loop_transfer t = transfer_of(parent);

    parent->result = decrypt_read(x, &t, op->result);
    pool_put(&x->reads, r);
    if (!list_empty(&x->waiting_reads))
        loop_wake(x->filter.loop, &x->task);
    parent->done(parent);
}

static void reads_submit(struct xts *x)
{
    while (!list_empty(&x->waiting_reads) && x->reads.used < READS_MAX) {
        struct xts_read *r = pool_get(&x->reads);
        r->xts = x;
        r->parent = container_of(x->waiting_reads.next, struct loop_op, link);
        list_remove(&r->parent->link);
        const struct loop_transfer t = transfer_of(r->parent);
        loop_op_init(&r->op, read_on_done);
        loop_transfer_start(x->filter.loop, &r->op, x->raw, &t);
    }
}

/* ---- Writes ---- */

static void write_fill_bounce(struct xts_write *w, struct iovec *bounce, uint64_t write_offset)
{
    bounce->iov_len = 0;
    while (bounce->iov_len < BOUNCE_SIZE && w->encrypted < w->len) {
        encrypt_block(w->xts, (uint8_t *)bounce->iov_base + bounce->iov_len,
                      (const uint8_t *)w->source->iov_base + w->source_at,
                      write_offset + w->encrypted);
        bounce->iov_len += STORE_BLOCK;
        w->encrypted += STORE_BLOCK;
        w->source_at += STORE_BLOCK;
        if (w->source_at == w->source->iov_len) {
            w->source++;
            w->source_at = 0;
        }
    }
}

static void write_next_piece(struct xts_write *w)
{
    const struct loop_transfer whole = transfer_of(w->parent);
    struct loop_transfer piece = {.iov = w->bounces,
                                  .offset = whole.offset + w->encrypted,
                                  .is_write = true,
                                  .is_durable = whole.is_durable};

    while (piece.iov_count < (int)w->bounces_count && w->encrypted < w->len)
        write_fill_bounce(w, &w->bounces[piece.iov_count++], whole.offset);
    loop_transfer_start(w->xts->filter.loop, &w->op, w->xts->raw, &piece);
}

static void write_finish(struct xts_write *w, int64_t result)
{
    struct loop_op *parent = w->parent;
    struct xts *x = w->xts;

    parent->result = result;
    while (w->bounces_count > 0)
        pool_put(&x->bounces, w->bounces[--w->bounces_count].iov_base);
    pool_put(&x->writes, w);
    if (!list_empty(&x->waiting_writes))
        loop_wake(x->filter.loop, &x->task);
    parent->done(parent);
}

static void write_on_done(struct loop_op *op)
{
    struct xts_write *w = container_of(op, struct xts_write, op);

    if (op->result < 0 || w->encrypted == w->len) {
        write_finish(w, op->result < 0 ? op->result : (int64_t)w->len);
        return;
    }
    list_push(&w->xts->ready_writes, &w->link);
    loop_wake(w->xts->filter.loop, &w->xts->task);
}

/* In order, and with all of its buffers at once: so no write starves, and no two wait for each other. */
static void writes_take_buffers(struct xts *x)
{
    while (!list_empty(&x->waiting_writes)) {
        struct loop_op *parent = container_of(x->waiting_writes.next, struct loop_op, link);
        const struct loop_transfer t = transfer_of(parent);
        const size_t len = transfer_len(&t), all = (len + BOUNCE_SIZE - 1) / BOUNCE_SIZE;
        const size_t needed = all < PIECE_BOUNCES ? all : PIECE_BOUNCES;
        if (x->bounces.used + needed > BOUNCES_MAX)
            return;
        list_remove(&parent->link);
        struct xts_write *w = pool_get(&x->writes);
        w->parent = parent;
        w->xts = x;
        w->len = len;
        w->source = t.iov;
        w->encrypted = w->source_at = 0;
        for (w->bounces_count = 0; w->bounces_count < needed; w->bounces_count++)
            w->bounces[w->bounces_count].iov_base = pool_get(&x->bounces);
        loop_op_init(&w->op, write_on_done);
        list_init(&w->link);
        list_push(&x->ready_writes, &w->link);
    }
}

static struct xts_write *writes_pop_ready(struct xts *x)
{
    struct xts_write *w = container_of(x->ready_writes.next, struct xts_write, link);

    list_remove(&w->link);
    return w;
}

/* Returns the gate's error if it stops a ready write. */
static int writes_submit(struct xts *x)
{
    writes_take_buffers(x);
    while (!list_empty(&x->ready_writes)) {
        const int result = x->filter.gate != NULL ? x->filter.gate(x->filter.gate_arg) : 0;
        if (result < 0)
            return result;
        write_next_piece(writes_pop_ready(x));
    }
    return 0;
}

/* ---- The filter ---- */

static void xts_step(struct task *task)
{
    struct xts *x = container_of(task, struct xts, task);

    reads_submit(x);
    const int result = writes_submit(x);
    if (result == -EAGAIN) {
        loop_timer_start(x->filter.loop, &x->gate_timer,
                         loop_now(x->filter.loop) + GATE_RETRY_MS * NS_PER_MS);
        return;
    }
    while (!list_empty(&x->ready_writes))
        write_finish(writes_pop_ready(x), result);
}

static void xts_on_gate_timer(struct loop_timer *t)
{
    struct xts *x = container_of(t, struct xts, gate_timer);

    loop_wake(x->filter.loop, &x->task);
}

static void xts_start(struct loop_filter *f, struct loop_op *op, struct loop_transfer t)
{
    struct xts *x = container_of(f, struct xts, filter);

    memcpy(op->priv, &t, sizeof(t));
    list_push(t.is_write ? &x->waiting_writes : &x->waiting_reads, &op->link);
    if (!t.is_write)
        reads_submit(x);
    else if (writes_submit(x) < 0)
        loop_wake(x->filter.loop, &x->task);
}

static int64_t xts_read_now(struct loop_filter *f, void *buf, size_t len, uint64_t offset)
{
    struct xts *x = container_of(f, struct xts, filter);
    const struct iovec whole = {buf, len};
    const struct loop_transfer t = {.iov = &whole, .iov_count = 1, .offset = offset};

    return decrypt_read(x, &t, loop_read_now(x->raw, buf, len, offset));
}

/* Only starts and offline tools block, so this may allocate. */
static int64_t xts_write_now(struct loop_filter *f, const void *buf, size_t len, uint64_t offset)
{
    struct xts *x = container_of(f, struct xts, filter);
    uint8_t *bounce = mem_alloc_aligned(len, STORE_BLOCK);

    check(len % STORE_BLOCK == 0);
    for (size_t at = 0; at < len; at += STORE_BLOCK)
        encrypt_block(x, bounce + at, (const uint8_t *)buf + at, offset + at);
    const int64_t result = loop_write_now(x->raw, bounce, len, offset);
    free(bounce);
    return result;
}

static void xts_close(struct loop_filter *f)
{
    struct xts *x = container_of(f, struct xts, filter);

    loop_timer_stop(x->filter.loop, &x->gate_timer);
    task_cancel(&x->task);
    gnutls_cipher_deinit(x->encrypter);
    gnutls_cipher_deinit(x->decrypter);
    pool_deinit(&x->reads);
    pool_deinit(&x->writes);
    pool_deinit(&x->bounces);
    free(x);
}

static gnutls_cipher_hd_t cipher_of(const struct disk_key *key)
{
    const gnutls_datum_t datum = {(uint8_t *)(uintptr_t)key->bytes, DISK_KEY_SIZE};
    gnutls_cipher_hd_t cipher = NULL;

    check(gnutls_cipher_init(&cipher, GNUTLS_CIPHER_AES_256_XTS, &datum, NULL) == 0);
    return cipher;
}

int xts_stack(struct loop *loop, struct loop_file **file, const struct key_slots *slots,
              const struct disk_key *key, uint64_t domain)
{
    if (!key_slots_are_used(slots))
        return 0;
    if (!key_slots_match(slots, key))
        return -ENOKEY;
    struct xts *x = mem_zalloc(sizeof(*x));
    *x = (struct xts){.filter = {.start = xts_start,
                                 .read_now = xts_read_now,
                                 .write_now = xts_write_now,
                                 .close = xts_close},
                      .raw = *file,
                      .encrypter = cipher_of(key),
                      .decrypter = cipher_of(key),
                      .domain = domain};
    pool_init(&x->reads, READS_MAX, sizeof(struct xts_read), 64);
    pool_init(&x->writes, BOUNCES_MAX, sizeof(struct xts_write), 64);
    pool_init(&x->bounces, BOUNCES_MAX, BOUNCE_SIZE, STORE_BLOCK);
    list_init(&x->waiting_reads);
    list_init(&x->waiting_writes);
    list_init(&x->ready_writes);
    loop_timer_init(&x->gate_timer, xts_on_gate_timer);
    task_init(&x->task, xts_step);
    *file = loop_file_stack(*file, &x->filter);
    check(x->filter.loop == loop);
    return 0;
}
