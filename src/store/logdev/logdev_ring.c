#include "store/logdev/logdev.h"

#include <stdlib.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/crc32c.h"

/*
 * The in-memory side of a log device (logdev.h): the table that finds the newest contents of a disk
 * block, the encoding of entry headers and checkpoints, and the order in which blocks are written
 * back to the disk. Pure.
 */

#define CHECKPOINT_MAGIC 0x434c595252454b53ull /* "SKERRYLC" */
#define ENTRY_MAGIC      0x454c595252454b53ull /* "SKERRYLE" */

enum {
    CRC_AT = STORE_BLOCK - 4,
    /* Writers may have to wait for a whole round. So it takes as long as 128 seeks at most, about half a second.
     * Costs are in blocks that pass below the head meanwhile. */
    COST_OF_SEEK = 192,
    COST_OF_TRANSFER = 10,
    GAP_BLOCKS = 16, /* so many are passed over without a seek */
    ROUND_COST = 128 * COST_OF_SEEK,
};

static_assert(LOGDEV_PLACES_AT + 8 * LOGDEV_ENTRY_BLOCKS <= CRC_AT, "a header has room");

/* ---- Blocks by their slots ---- */

static struct logdev_block *block_of(const struct logdev *j, uint64_t number)
{
    return &j->blocks[number % j->size];
}

static void block_forget(struct logdev *j, struct logdev_block *b)
{
    if (b->is_newest)
        hash_remove(&j->by_slot, &b->by_slot);
    b->is_newest = false;
}

void logdev_note(struct logdev *j, uint64_t number, uint64_t slot)
{
    struct hash_link *older = hash_find(&j->by_slot, slot);
    struct logdev_block *b = block_of(j, number);

    check(!b->is_newest);
    if (older != NULL)
        block_forget(j, container_of(older, struct logdev_block, by_slot));
    *b = (struct logdev_block){.slot = slot, .chain = j->chain, .is_newest = slot != 0};
    if (b->is_newest)
        hash_insert(&j->by_slot, &b->by_slot, slot);
}

const uint8_t *logdev_find(const struct logdev *j, uint64_t slot)
{
    struct hash_link *found = hash_find(&j->by_slot, slot);

    if (found == NULL)
        return NULL;
    return logdev_at(j, (uint64_t)(container_of(found, struct logdev_block, by_slot) - j->blocks));
}

void logdev_overlay(const struct logdev *j, uint64_t slot, uint32_t count, uint8_t *buf)
{
    for (uint32_t i = 0; i < count && j != NULL; i++) {
        const uint8_t *newer = logdev_find(j, slot + i);
        if (newer != NULL)
            memcpy(buf + (size_t)i * STORE_BLOCK, newer, STORE_BLOCK);
    }
}

/* ---- Headers and checkpoints ---- */

static void head_begin(const struct logdev *j, uint8_t *block, uint64_t magic)
{
    memset(block, 0, STORE_BLOCK);
    put_u64(block, magic);
    put_u64(block + 8, j->super->logdev_nonce);
}

static uint32_t head_end(uint8_t *block)
{
    const uint32_t crc = crc32c(0, block, CRC_AT);

    put_u32(block + CRC_AT, crc);
    return crc;
}

static bool head_is_whole(const struct logdev *j, const uint8_t *block, uint64_t magic)
{
    return get_u64(block) == magic && get_u64(block + 8) == j->super->logdev_nonce &&
           get_u32(block + CRC_AT) == crc32c(0, block, CRC_AT);
}

/* Not crc32c: that is the same for all blocks that end with their own, as the headers of earlier laps do. */
static uint32_t entry_crc(const uint8_t *header, uint32_t count)
{
    return crc_ieee(0, header + STORE_BLOCK, (size_t)count * STORE_BLOCK);
}

void logdev_seal(struct logdev *j, uint32_t count)
{
    uint8_t *header = logdev_at(j, j->head);

    head_begin(j, header, ENTRY_MAGIC);
    put_u64(header + 16, j->head);
    put_u64(header + 24, j->durable);
    put_u32(header + 32, j->chain);
    put_u32(header + 36, count);
    put_u32(header + 40, entry_crc(header, count));
    for (uint32_t i = 0; i < count; i++)
        put_u64(header + LOGDEV_PLACES_AT + 8 * (size_t)i, block_of(j, j->head + 1 + i)->slot);
    j->chain = head_end(header);
    j->head += 1 + count;
}

int logdev_open_entry(const struct logdev *j, uint64_t number, uint32_t *crc)
{
    const uint8_t *header = logdev_at(j, number);
    const uint32_t count = get_u32(header + 36);

    if (!head_is_whole(j, header, ENTRY_MAGIC) || get_u64(header + 16) != number ||
        get_u32(header + 32) != j->chain || count > LOGDEV_ENTRY_BLOCKS ||
        number % j->size + count >= j->size || number - j->tail + count >= j->size ||
        get_u32(header + 40) != entry_crc(header, count))
        return -1;
    for (uint32_t i = 0; i < count; i++) {
        const uint64_t slot = get_u64(header + LOGDEV_PLACES_AT + 8 * (size_t)i);
        if (slot < j->super->ring_first || slot >= j->super->blocks)
            return -1;
    }
    *crc = get_u32(header + CRC_AT);
    return (int)count;
}

bool logdev_vouches_for(const struct logdev *j, uint64_t number)
{
    for (uint32_t place = 0; place < j->size; place++) {
        const uint8_t *block = logdev_at(j, place);
        if (head_is_whole(j, block, ENTRY_MAGIC) && get_u64(block + 24) > number)
            return true;
    }
    return false;
}

uint64_t logdev_encode_checkpoint(struct logdev *j, uint64_t tail)
{
    head_begin(j, j->checkpoint, CHECKPOINT_MAGIC);
    put_u64(j->checkpoint + 16, ++j->checkpoints);
    put_u64(j->checkpoint + 24, tail);
    put_u32(j->checkpoint + 32, tail == j->head ? j->chain : block_of(j, tail)->chain);
    put_u32(j->checkpoint + 36, j->size);
    put_u32(j->checkpoint + 40, j->boot);
    put_u32(j->checkpoint + 44, j->mark);
    put_u64(j->checkpoint + 48, logdev_page_blocks(j));
    head_end(j->checkpoint);
    return logdev_checkpoint_offset(j, j->checkpoints % LOGDEV_CHECKPOINTS);
}

int64_t logdev_take_checkpoint(struct logdev *j, const uint8_t *block)
{
    const uint32_t size = get_u32(block + 36);

    if (!head_is_whole(j, block, CHECKPOINT_MAGIC) || get_u64(block + 16) <= j->checkpoints ||
        get_u64(block + 16) >= BLOCK_NUMBERS_MAX || get_u64(block + 24) >= BLOCK_NUMBERS_MAX ||
        size < LOGDEV_SIZE_MIN || size > LOGDEV_SIZE_MAX)
        return -1;
    j->checkpoints = get_u64(block + 16);
    j->tail = j->durable = j->head = get_u64(block + 24);
    j->chain = get_u32(block + 32);
    j->size = size;
    j->mark = get_u32(block + 44);
    j->page_blocks_min = get_u64(block + 48);
    return get_u32(block + 40);
}

/* ---- Rounds ---- */

static int item_compare(const void *a, const void *b)
{
    const struct logdev_item *x = a, *y = b;

    if (x->is_behind_arm != y->is_behind_arm)
        return x->is_behind_arm ? 1 : -1;
    if (x->slot != y->slot)
        return x->slot < y->slot ? -1 : 1;
    return x->number < y->number ? -1 : 1;
}

static uint32_t cost_of_way_to(const struct logdev *j, uint64_t slot)
{
    for (uint32_t gap = 0; gap < GAP_BLOCKS && gap + 1 < slot; gap++) {
        if (logdev_find(j, slot - 1 - gap) != NULL)
            return gap > 0 ? COST_OF_TRANSFER + gap : 0;
    }
    return COST_OF_SEEK;
}

/* Whole entries, up to half of the ring: the other half is filled meanwhile. */
void logdev_plan_round(struct logdev *j)
{
    uint32_t cost = 0;

    j->items_count = j->items_next = 0;
    for (j->round_end = j->tail; j->round_end < j->durable; j->round_end++) {
        const uint64_t slot = block_of(j, j->round_end)->slot;
        if (slot == 0 && (cost >= ROUND_COST || j->round_end - j->tail >= j->size / 2))
            break;
        if (slot == 0)
            continue;
        cost += 1 + cost_of_way_to(j, slot);
        j->items[j->items_count++] = (struct logdev_item){slot, j->round_end, slot < j->arm};
    }
    qsort(j->items, j->items_count, sizeof(*j->items), item_compare);
}

int logdev_next_run(struct logdev *j, struct logdev_run *run)
{
    int count = 0;

    run->slot = j->items[j->items_next].slot;
    for (run->blocks = 0; run->blocks < LOGDEV_RUN_BLOCKS && j->items_next < j->items_count;
         j->items_next++) {
        const struct logdev_item *item = &j->items[j->items_next];
        if (item->slot != run->slot + run->blocks)
            break;
        if (j->items_next + 1 < j->items_count && item[1].slot == item->slot)
            continue;
        uint8_t *data = logdev_at(j, item->number);
        if (count > 0 &&
            (uint8_t *)run->iov[count - 1].iov_base + run->iov[count - 1].iov_len == data)
            run->iov[count - 1].iov_len += STORE_BLOCK;
        else
            run->iov[count++] = (struct iovec){data, STORE_BLOCK};
        run->blocks++;
    }
    j->arm = run->slot + run->blocks;
    return count;
}

void logdev_end_round(struct logdev *j)
{
    for (; j->tail < j->round_end; j->tail++)
        block_forget(j, block_of(j, j->tail));
}
