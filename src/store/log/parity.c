#include "store/log/parity.h"

#include <errno.h>

#include "store/log/scan.h"

/* A start continues a group of at most this size, so that the next batch can still end it. */
enum { RESUME_MAX = PARITY_GROUP_MAX - STORE_START_RESERVE - 2 * STORE_BATCH_BLOCKS };

static_assert(PARITY_GROUP + STORE_BATCH_BLOCKS <= RESUME_MAX,
              "a start continues the longest group that a torn batch leaves open");

/* `len` is a multiple of 64, which lets the compiler use vectors. */
static void xor_into(uint8_t *restrict sum, const uint8_t *restrict bytes, uint32_t len)
{
    static_assert(PARITY_BYTES % 64 == 0, "the last stretch is whole");

    for (size_t at = 0; at < len; at += 64) {
        for (size_t i = 0; i < 64; i += 8)
            put_u64(sum + at + i, get_u64(sum + at + i) ^ get_u64(bytes + at + i));
    }
}

static struct parity_sum *parity_sum_of(struct parity *p, uint64_t n)
{
    return &p->sums[n % PARITY_RUN];
}

static void parity_add(struct parity *p, const uint8_t *block, const struct block_head *h)
{
    struct parity_sum *sum = parity_sum_of(p, h->seq);
    const uint32_t len = (PAGED_BLOCK_HEADER + h->used + 63) / 64 * 64; /* zeros follow */

    xor_into(sum->bytes, block, len < sum->len ? len : sum->len);
    if (len > sum->len) {
        memcpy(sum->bytes + sum->len, block + sum->len, len - sum->len);
        sum->len = len;
    }
    p->count++;
}

static void parity_forget(struct parity *p)
{
    for (uint32_t i = 0; i < PARITY_RUN; i++)
        p->sums[i].len = 0;
    p->count = 0;
}

/* Seals a parity block whose sum lies in place. `h` is the header of the block before, and becomes its own. */
static void parity_seal_next(uint8_t block[STORE_BLOCK], struct block_head *h)
{
    h->run_index = block_is_parity(h) ? h->run_index + 1 : 0;
    h->flags = BLOCK_PARITY;
    if (h->run_index + 1 < parity_run_length(h))
        h->flags |= BLOCK_CONTINUES;
    h->seq++;
    h->prev_crc = h->crc;
    h->record = 0;
    h->used = 0;
    h->group_index++;
    block_seal(block, h);
}

/* ---- Writing ---- */

void parity_seal(struct parity *p, uint8_t block[STORE_BLOCK], struct block_head *h)
{
    if (p->count == PARITY_GROUP_MAX) /* the ring had no space for its parity */
        parity_forget(p);
    h->group_index = p->count;
    block_seal(block, h);
    parity_add(p, block, h);
}

void parity_end_group(struct parity *p, uint8_t *blocks, struct block_head *h)
{
    check(block_has_runs(h) && p->count == h->group_index + 1);

    for (uint8_t *block = blocks; block < blocks + (size_t)PARITY_RUN * STORE_BLOCK;
         block += STORE_BLOCK) {
        const struct parity_sum *sum = parity_sum_of(p, h->seq + 1);
        uint8_t *payload = block + PAGED_BLOCK_HEADER;
        memcpy(payload, sum->bytes, sum->len);
        /* The modulus is a bound for the compiler, as in block_seal(). */
        memset(payload + sum->len, 0, (PARITY_BYTES - sum->len) % STORE_BLOCK);
        parity_seal_next(block, h);
    }
    parity_forget(p);
}

void parity_resume(struct parity *p, const uint8_t block[STORE_BLOCK], const struct block_head *h,
                   uint64_t last)
{
    if (block_has_runs(h) && !block_is_parity(h) && last - h->seq < RESUME_MAX &&
        !MUTANT(store_paged_start_forgets_group))
        parity_add(p, block, h);
    else
        parity_forget(p);
}

/* ---- Rebuilding ---- */

/* Its members are the blocks first .. run - 1. */
struct group {
    uint64_t first, run;
    uint32_t run_length; /* 0: the group was not found */
};

/* Leaves `h` alone if the block is bad. */
static bool reader_get(const struct ring_reader *r, uint64_t n, uint8_t *block,
                       struct block_head *h)
{
    struct block_head found;

    if (!r->read(r->arg, ring_slot(r->super, n), block) ||
        block_open(block, ring_nonce(r->super), &found) < 0 || found.seq != n ||
        !block_is_paged(&found))
        return false;
    *h = found;
    return true;
}

/* `h` is one of its parity blocks, or its last member. Earlier members may name another first block, since a
 * start continues only the part of a group that lies after the tail. */
static struct group group_of(const struct block_head *h)
{
    return (struct group){
        .first = h->seq - h->group_index,
        .run = block_is_parity(h) ? h->seq - h->run_index : h->seq + 1,
        .run_length = parity_run_length(h),
    };
}

/* Reads on from the block `h` to the run of its group, also past other bad blocks. */
static struct group group_find(const struct ring_reader *r, struct block_head h, uint8_t *scratch)
{
    const uint64_t end = h.seq + PARITY_GROUP_MAX + PARITY_RUN;

    for (uint64_t n = h.seq + 1; !block_is_parity(&h); n++) {
        if (n == end || n - h.seq > PARITY_RUN + 1)
            return (struct group){0};
        reader_get(r, n, scratch, &h);
    }
    return group_of(&h);
}

/* The XOR of the blocks that share a parity block with `n`: what `n` holds, be it a member or that parity block. */
static bool group_sum(const struct ring_reader *r, const struct group *g, uint64_t n, uint8_t *sum,
                      uint8_t *scratch)
{
    struct block_head h;

    for (uint64_t other = g->first + (n - g->first) % g->run_length; other < g->run + g->run_length;
         other += g->run_length) {
        if (other == n)
            continue;
        if (!reader_get(r, other, scratch, &h))
            return false;
        xor_into(sum, other < g->run ? scratch : scratch + PAGED_BLOCK_HEADER, PARITY_BYTES);
    }
    return true;
}

/* Rebuilds the group's blocks first .. end - 1 as far as it can. `h` is the header of the block before them,
 * or zeros, and follows along: that of a parity block derives from it. */
static void gap_fill(const struct ring_reader *r, const struct group *g, uint64_t first,
                     uint64_t end, struct block_head *h, uint8_t *scratch)
{
    for (uint64_t n = first > g->first ? first : g->first; n < end && g->run_length > 0; n++) {
        uint8_t *block = r->gap->blocks[n % PARITY_RUN];
        if (n >= g->run) {
            if (h->seq + 1 == n && block_is_paged(h) &&
                group_sum(r, g, n, block + PAGED_BLOCK_HEADER, scratch))
                parity_seal_next(block, h);
        } else if (!group_sum(r, g, n, block, scratch) ||
                   block_open(block, ring_nonce(r->super), h) < 0) {
            *h = (struct block_head){0};
        }
    }
}

/*
 * A block's own CRC proves little: the XOR of any three valid blocks has a valid one. The chain decides, from the
 * block after the gap backwards. So it does no harm if the gap begins before the tail, or if the run is one that a crash has left behind.
 */
static void gap_prove(const struct ring_reader *r, uint64_t first, const struct block_head *after)
{
    struct parity_gap *gap = r->gap;
    struct block_head h;

    gap->first = gap->end = after->seq;
    for (uint32_t crc = after->prev_crc; gap->first > first; gap->first--, crc = h.prev_crc) {
        const uint64_t n = gap->first - 1;
        if (block_open(gap->blocks[n % PARITY_RUN], ring_nonce(r->super), &h) < 0 || h.seq != n ||
            h.crc != crc)
            break;
    }
}

/* The gap around the bad block `n` may hold the end of one group's run, and then blocks of the next group. */
static void gap_rebuild(const struct ring_reader *r, uint64_t n)
{
    _Alignas(STORE_BLOCK) uint8_t scratch[STORE_BLOCK];
    struct block_head before = {0}, after;
    uint64_t first = n, end = n + 1;

    while (!reader_get(r, end, scratch, &after)) {
        if (++end - n > PARITY_RUN)
            return;
    }
    while (first > 1 && !reader_get(r, first - 1, scratch, &before) && end - first < PARITY_RUN)
        first--;
    memset(r->gap->blocks, 0, sizeof(r->gap->blocks));

    const uint64_t boundary = after.seq - after.group_index;
    if (first < boundary && before.seq != 0) {
        const struct group earlier = group_of(&before);
        gap_fill(r, &earlier, first, boundary, &before, scratch);
    }
    if (boundary < end) {
        const struct group own = group_find(r, after, scratch);
        gap_fill(r, &own, first > boundary ? first : boundary, end, &before, scratch);
    }
    gap_prove(r, first, &after);
}

static bool gap_has(const struct parity_gap *gap, uint64_t n)
{
    return gap->first <= n && n < gap->end;
}

bool parity_rebuild(const struct ring_reader *r, uint64_t n, uint8_t block[STORE_BLOCK],
                    struct block_head *h)
{
    if (!gap_has(r->gap, n))
        gap_rebuild(r, n);
    if (!gap_has(r->gap, n))
        return false;
    memcpy(block, r->gap->blocks[n % PARITY_RUN], STORE_BLOCK);
    return block_open(block, ring_nonce(r->super), h) == 0;
}

/* ---- The end of the log (S19) ---- */

static bool scan_see_rebuilt(const struct ring_reader *r, struct scan *sc, uint64_t n,
                             struct block_head *h)
{
    uint8_t block[STORE_BLOCK];

    return parity_rebuild(r, n, block, h) && scan_see(sc, n % r->super->ring_blocks, block, h) == 1;
}

/*
 * The gap reaches into the last batch. Nothing vouches for that, and an earlier start may have cut it off. So it is
 * rebuilt only if it is what an idle store ends with, an empty block and a run.
 */
static bool scan_see_idle_end(const struct ring_reader *r, struct scan *sc)
{
    struct block_head h;

    for (uint64_t n = sc->durable + 1; scan_block(sc, n) == NULL; n++) {
        if (!scan_see_rebuilt(r, sc, n, &h) ||
            (h.used != 0 && !MUTANT(store_paged_torn_batch_returns)))
            return false;
    }
    return true;
}

int parity_scan_end(const struct ring_reader *r, struct scan *sc, uint64_t floor)
{
    struct block_head h;
    uint64_t newest = 0; /* that was rebuilt, and is vouched for */

    if (scan_end_from(sc, floor) == 0)
        return 0;
    const uint64_t vouched = sc->durable;
    const bool needs_last_batch =
        scan_block(sc, vouched) == NULL && scan_block(sc, vouched + 1) == NULL;
    if (needs_last_batch && !scan_see_idle_end(r, sc))
        return -EBADMSG;
    for (uint64_t n = vouched; scan_end_from(sc, floor) < 0; n--) {
        while (n > floor && scan_block(sc, n) != NULL)
            n--;
        if (n <= floor || !scan_see_rebuilt(r, sc, n, &h))
            return -EBADMSG;
        newest = newest != 0 ? newest : n;
    }

    const struct seen *last = scan_block(sc, sc->end);
    if (needs_last_batch &&
        (last->seq != vouched + 1 + PARITY_RUN || (last->flags & BLOCK_PARITY) == 0))
        return -EBADMSG;
    /* Otherwise its group may be what an earlier crash left beyond the end. */
    return last->durable >= newest ? 0 : -EBADMSG;
}
