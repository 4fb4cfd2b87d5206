#include "store/log/scan.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mutant.h"
#include "base/prng.h"

/* The middle of a device that has grown may be a slot, with whatever a client has written. */
static bool middle_is_data(const uint8_t *blocks, uint64_t device_blocks)
{
    struct superblock sb;

    return (superblock_decode(blocks, &sb) == 0 ||
            superblock_decode(blocks + (size_t)(SUPER_COPIES - 1) * STORE_BLOCK, &sb) == 0) &&
           superblock_formatted(&sb) < device_blocks;
}

/* A change of geometry or key slots keeps the boot number (T14), and is never undone. So did a change of version, up to 0.5. */
static bool super_is_newer(const struct superblock *a, const struct superblock *b)
{
    if (a->nonce != b->nonce || superblock_formatted(a) != superblock_formatted(b))
        return false;
    if (a->boot != b->boot)
        return a->boot > b->boot;
    return a->is_paged > b->is_paged || a->blocks > b->blocks || a->ring_spare > b->ring_spare ||
           a->rewraps > b->rewraps || a->is_upgraded > b->is_upgraded ||
           a->behind_boot > b->behind_boot;
}

int scan_supers(const uint8_t *blocks, uint64_t device_blocks, struct superblock *out,
                uint32_t *copy)
{
    struct superblock sb;
    int found = -EINVAL;

    for (uint32_t i = 0; i < SUPER_COPIES; i++) {
        if (i == 1 && middle_is_data(blocks, device_blocks))
            continue;
        int result = superblock_decode(blocks + (size_t)i * STORE_BLOCK, &sb);
        if (result == -ENOTSUP)
            return result;
        if (result < 0 || (found == 0 && !super_is_newer(&sb, out)))
            continue;
        found = 0;
        *out = sb;
        *copy = i;
    }
    return found;
}

void scan_fill_unreadable(uint8_t *buf, uint64_t first, uint32_t count)
{
    for (size_t at = 0; at < (size_t)count * STORE_BLOCK; at += sizeof(uint64_t))
        put_u64(buf + at, mix64(first * STORE_BLOCK + at));
}

static uint64_t scan_chunks(const struct scan *sc)
{
    return (sc->super->ring_blocks + SCAN_CHUNK - 1) / SCAN_CHUNK;
}

int scan_init(struct scan *sc, const struct superblock *super)
{
    *sc = (struct scan){.super = super, .highest = scan_first_known(super)};
    sc->chunks = calloc(scan_chunks(sc), sizeof(*sc->chunks));
    return sc->chunks != NULL ? 0 : -ENOMEM;
}

void scan_deinit(struct scan *sc)
{
    for (uint64_t i = 0; sc->chunks != NULL && i < scan_chunks(sc); i++)
        free(sc->chunks[i]);
    free(sc->chunks);
    *sc = (struct scan){0};
}

static struct seen *scan_place(struct scan *sc, uint64_t place)
{
    struct seen **chunk = &sc->chunks[place / SCAN_CHUNK];

    if (*chunk == NULL)
        *chunk = calloc(SCAN_CHUNK, sizeof(**chunk));
    return *chunk != NULL ? &(*chunk)[place % SCAN_CHUNK] : NULL;
}

int scan_see(struct scan *sc, uint64_t place, const uint8_t *block, struct block_head *h)
{
    int result = block_open(block, ring_nonce(sc->super), h);

    if (result == -EINVAL || (result == 0 && h->seq % sc->super->ring_blocks != place))
        return 0;
    if (result < 0)
        return result;
    struct seen *e = scan_place(sc, place);
    if (e == NULL)
        return -ENOMEM;
    *e = (struct seen){h->seq,      h->tail, h->mark,      h->durable,
                       h->scrub_at, h->crc,  h->prev_crc,  h->scrub_since,
                       h->flags,    h->cut,  h->published, h->checkpoint};
    if (h->boot != sc->newest_boot && !MUTANT(store_paged_discard_to_highest)
            ? h->boot > sc->newest_boot
            : h->seq > sc->newest.seq) {
        sc->newest = *e;
        sc->newest_boot = h->boot;
    }
    sc->highest = h->seq > sc->highest ? h->seq : sc->highest;
    sc->durable = h->durable > sc->durable ? h->durable : sc->durable;
    return 1;
}

const struct seen *scan_block(const struct scan *sc, uint64_t seq)
{
    uint64_t place = seq % sc->super->ring_blocks;
    const struct seen *chunk = sc->chunks[place / SCAN_CHUNK];

    return seq != 0 && chunk != NULL && chunk[place % SCAN_CHUNK].seq == seq
               ? &chunk[place % SCAN_CHUNK]
               : NULL;
}

/* S5: the highest block whose whole run from its own tail, or from the floor, is there, and
 * that is not inside a batch of copies (T9). 0: none. */
static uint64_t scan_find_end(const struct scan *sc, uint64_t floor)
{
    uint64_t ring = sc->super->ring_blocks, highest = sc->highest;
    uint64_t first = highest >= ring ? highest - ring + 1 : 1, run = 0, end = 0;
    const struct seen *before = NULL;

    if (first <= floor)
        first = floor + 1;
    for (uint64_t n = first; n <= highest; n++) {
        const struct seen *e = scan_block(sc, n);
        bool chained =
            before != NULL && e != NULL && (e->prev_crc == before->crc || MUTANT(store_no_chain));
        bool whole = MUTANT(store_end_highest);
        if (e != NULL && !chained)
            run = n;
        if (e != NULL && (e->flags & BLOCK_CONTINUES) == 0 &&
            (run <= e->tail || run == floor + 1 || whole))
            end = n;
        before = e;
    }
    return end;
}

int scan_end_from(struct scan *sc, uint64_t floor)
{
    sc->end = scan_find_end(sc, floor);
    if (sc->durable > sc->end && !MUTANT(store_no_durable))
        return -EBADMSG;
    return sc->end == 0 ? -EBADMSG : 0;
}

int scan_end(struct scan *sc)
{
    return scan_end_from(sc, 0);
}

static void seen_adopt(const struct seen *last, struct store *s)
{
    check(last != NULL && last->seq != 0);
    s->head = s->head_durable = s->head_records = last->seq;
    s->head_crc = last->crc;
    s->tail = s->tail_durable = last->tail;
    s->mark_durable = last->mark;
    s->durable_said = last->durable;
    s->checkpoint.cut = last->cut;
    s->checkpoint.published = last->published;
    s->checkpoint.address = last->checkpoint;
    s->scrub_at = last->scrub_at;
    s->scrub_since = last->scrub_since;
}

void scan_adopt(const struct scan *sc, struct store *s)
{
    seen_adopt(scan_block(sc, sc->end), s);
}

void scan_adopt_newest(const struct scan *sc, struct store *s)
{
    seen_adopt(&sc->newest, s);
}
