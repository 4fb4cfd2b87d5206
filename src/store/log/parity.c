#include "store/log/parity.h"

#include <errno.h>

#include "store/log/scan.h"

/* A start continues a group of at most this size: the longest that a torn batch leaves open. */
enum { PARITY_RESUME_MAX = PARITY_GROUP + STORE_BATCH_BLOCKS };

static_assert(PARITY_RESUME_MAX + STORE_START_RESERVE + STORE_BATCH_BLOCKS <= PARITY_GROUP_MAX,
              "the next batch can end it");

/* Rounds `len` up to 64, which lets the compiler use vectors. */
static void xor_into(uint8_t *restrict sum, const uint8_t *restrict bytes, uint32_t len)
{
    static_assert(PARITY_BYTES % 64 == 0, "the last stretch is whole");

    for (size_t at = 0; at < len; at += 64) {
        for (size_t i = 0; i < 64; i += 8)
            put_u64(sum + at + i, get_u64(sum + at + i) ^ get_u64(bytes + at + i));
    }
}

static void parity_add(struct parity *p, const uint8_t *block, const struct block_head *h)
{
    xor_into(p->sum, block, PAGED_BLOCK_HEADER + h->used); /* zeros follow */
    p->count++;
}

/* ---- Writing ---- */

void parity_seal(struct parity *p, uint8_t block[STORE_BLOCK], struct block_head *h)
{
    if (p->count == PARITY_GROUP_MAX) /* the ring had no space for its parity */
        *p = (struct parity){0};
    h->group_index = p->count;
    block_seal(block, h);
    if (h->is_paged)
        parity_add(p, block, h);
}

void parity_end_group(struct parity *p, uint8_t block[STORE_BLOCK], struct block_head *h)
{
    check(h->is_paged && p->count == h->group_index + 1);

    h->seq++;
    h->prev_crc = h->crc;
    h->record = 0;
    h->used = 0;
    h->flags = BLOCK_PARITY;
    h->group_index = p->count;
    memcpy(block + PAGED_BLOCK_HEADER, p->sum, PARITY_BYTES);
    block_seal(block, h);
    *p = (struct parity){0};
}

void parity_resume(struct parity *p, const uint8_t block[STORE_BLOCK], const struct block_head *h,
                   uint64_t last)
{
    if (last - h->seq >= PARITY_RESUME_MAX)
        return;
    if (h->is_paged && h->flags != BLOCK_PARITY)
        parity_add(p, block, h);
    else
        *p = (struct parity){0};
}

/* ---- Rebuilding ---- */

static bool reader_get(const struct ring_reader *r, uint64_t n, uint8_t *block,
                       struct block_head *h)
{
    return r->read(r->arg, ring_slot(r->super, n), block) &&
           block_open(block, r->super->nonce, h) == 0 && h->seq == n && h->is_paged;
}

/* Adds the blocks first .. end - 1. `block` is scratch space. */
static bool reader_sum(const struct ring_reader *r, uint64_t first, uint64_t end, struct parity *p,
                       uint8_t *block)
{
    struct block_head h;

    for (uint64_t n = first; n < end; n++) {
        if (!reader_get(r, n, block, &h))
            return false;
        parity_add(p, block, &h);
    }
    return true;
}

static bool rebuild_member(const struct ring_reader *r, uint64_t n, uint8_t *block)
{
    struct parity p = {0};
    struct block_head h;

    for (;;) {
        if (p.count == PARITY_GROUP_MAX || !reader_get(r, n + 1 + p.count, block, &h))
            return false;
        if (h.flags == BLOCK_PARITY)
            break;
        parity_add(&p, block, &h);
    }
    xor_into(p.sum, block + PAGED_BLOCK_HEADER, PARITY_BYTES);
    if (h.seq - h.group_index > n || !reader_sum(r, h.seq - h.group_index, n, &p, block))
        return false;
    memcpy(block, p.sum, PARITY_BYTES);
    memset(block + PARITY_BYTES, 0, STORE_BLOCK - PARITY_BYTES);
    return true;
}

static bool rebuild_parity(const struct ring_reader *r, uint64_t n, uint8_t *block)
{
    struct parity p = {0};
    struct block_head h;

    if (!reader_get(r, n - 1, block, &h) || !reader_sum(r, h.seq - h.group_index, n, &p, block))
        return false;
    parity_end_group(&p, block, &h);
    return true;
}

/* The block's own CRC proves little: the XOR of any three valid blocks has a valid one. The chain decides. */
bool parity_rebuild(const struct ring_reader *r, uint64_t n, uint8_t block[STORE_BLOCK],
                    struct block_head *h)
{
    _Alignas(STORE_BLOCK) uint8_t rebuilt[STORE_BLOCK];
    struct block_head next;

    if (!r->super->is_paged || !reader_get(r, n + 1, rebuilt, &next))
        return false;
    if (!(next.group_index == 0 ? rebuild_parity(r, n, rebuilt) : rebuild_member(r, n, rebuilt)))
        return false;
    if (block_open(rebuilt, r->super->nonce, h) < 0 || h->seq != n || h->crc != next.prev_crc)
        return false;
    memcpy(block, rebuilt, STORE_BLOCK);
    return true;
}

int parity_scan_end(const struct ring_reader *r, struct scan *sc, uint64_t floor)
{
    uint8_t block[STORE_BLOCK];
    struct block_head h;
    uint64_t newest = 0; /* that was rebuilt */

    for (uint64_t n = sc->durable; scan_end_from(sc, floor) < 0; n--) {
        while (n > floor && scan_block(sc, n) != NULL)
            n--;
        if (n <= floor || !parity_rebuild(r, n, block, &h) ||
            scan_see(sc, n % r->super->ring_blocks, block, &h) != 1)
            return -EBADMSG;
        newest = newest != 0 ? newest : n;
    }
    /* Otherwise its group may be what an earlier crash left beyond the end. */
    return scan_block(sc, sc->end)->durable >= newest ? 0 : -EBADMSG;
}
