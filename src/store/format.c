#include "store/format.h"

#include <errno.h>

#include "base/check.h"
#include "base/crc32c.h"
#include "base/crc_pair.h"
#include "store/logdev/logdev.h"

#define SUPER_MAGIC 0x5453595252454b53ull /* "SKERRYST" */
#define BLOCK_MAGIC 0x42524b53u           /* "SKRB" */

enum {
    SUPER_CRC_AT = STORE_BLOCK - 4,
    SUPER_GROWN_AT = 392,
    SUPER_FLAGS_AT = 1416,
    SUPER_IS_PAGED = 1,
    SUPER_CIPHER_AT = 2048, /* 1,024 bytes are reserved for a cipher and wrapped keys */
    GROWTH_ZONE_PARTS = 50, /* one part of added space is a zone */
    RECORD_HAS_CRCS2 = 128,
    BLOCK_CRC_AT = BLOCK_HEADER - 4,
    RUN_INDEX_SHIFT = 8, /* in the flags of a block */
    PIECE_FIRST = 1,
    PIECE_LAST = 2,
    FLOOR_SHIFT = 48, /* in the word of a seq */
    PREPARED_CLEAR = 1,
    PREPARED_DELETED = 2,
};

/* A run is one word: first block (8 bits), count - 1 (8), slot (45, and one for SLOT_ZEROS), and
 * these. */
#define RUN_PREPARED ((uint64_t)1 << 62)
#define RUN_SETTLED  ((uint64_t)1 << 63)

static_assert(104 + STORE_LOGDEV_PATH_MAX == 360, "the claimant follows the path");
static_assert(SUPER_GROWN_AT + 8 * SUPER_GROWTHS_MAX <= SUPER_FLAGS_AT, "the sizes fit");
static_assert(BLOCK_CRC_AT + 4 == BLOCK_HEADER, "the crc ends the header");
static_assert(PIECE_HEADER + 8 + 8 * RECORD_DROPS_MAX <= PAGED_BLOCK_PAYLOAD,
              "drops fit into a block");
static_assert(RECORD_HEADER % 8 == 0 && RECORD_RUN % 8 == 0 && RECORD_DEDUP % 8 == 0, "aligned");

static bool block_is_zero(const uint8_t block[STORE_BLOCK])
{
    return get_u64(block) == 0 && memcmp(block, block + 8, STORE_BLOCK - 8) == 0;
}

static_assert((int)CRC_PAIR_BLOCK == (int)STORE_BLOCK, "its constants are for this length");

uint32_t block_crc2(const void *data)
{
    return crc2_from_jones(crc_pair_jones(data));
}

void tree_address_put(uint8_t *at, const struct tree_address *a)
{
    put_u32(at, (uint32_t)a->slot);
    put_u16(at + 4, (uint16_t)(a->slot >> 32));
    put_u32(at + 6, a->crc);
    put_u32(at + 10, a->crc2);
    put_u32(at + 14, (uint32_t)a->mirror);
    put_u16(at + 18, (uint16_t)(a->mirror >> 32));
}

struct tree_address tree_address_get(const uint8_t *at)
{
    return (struct tree_address){
        .slot = get_u32(at) | (uint64_t)get_u16(at + 4) << 32,
        .crc = get_u32(at + 6),
        .crc2 = get_u32(at + 10),
        .mirror = get_u32(at + 14) | (uint64_t)get_u16(at + 18) << 32,
    };
}

/* ---- Superblock ---- */

uint64_t superblock_place(uint64_t blocks, uint32_t i)
{
    check(i < SUPER_COPIES);
    return i == 0 ? 0 : i == 1 ? blocks / 2 : blocks - 1;
}

static uint32_t range_add(struct slot_range *out, uint32_t count, uint64_t first, uint64_t blocks)
{
    if (blocks > 0)
        out[count++] = (struct slot_range){first, blocks};
    return count;
}

/* A stretch of the ring's area, which may wrap around. */
static uint32_t range_add_of_area(struct slot_range *out, uint32_t count,
                                  const struct superblock *sb, uint64_t offset, uint64_t blocks)
{
    const uint64_t wrapped = offset + blocks > ring_area(sb) ? offset + blocks - ring_area(sb) : 0;

    count = range_add(out, count, sb->ring_first, wrapped);
    return range_add(out, count, sb->ring_first + offset, blocks - wrapped);
}

uint64_t superblock_grown_to(const struct superblock *sb, uint32_t growth)
{
    return growth + 1 < sb->growths ? sb->grown_from[growth + 1] : sb->blocks;
}

uint32_t superblock_reserved(const struct superblock *sb, struct slot_range out[SUPER_RANGES_MAX])
{
    uint32_t count = range_add(out, 0, 0, sb->ring_first);

    count = range_add_of_area(out, count, sb, sb->window_first, sb->ring_blocks);
    for (uint32_t i = 1; i < SUPER_COPIES; i++)
        count = range_add(out, count, superblock_place(superblock_formatted(sb), i), 1);
    for (uint32_t i = 0; i < sb->growths; i++)
        count = range_add(out, count, superblock_grown_to(sb, i) - 1, 1);
    return count;
}

uint32_t superblock_zones(const struct superblock *sb, struct slot_range out[SUPER_RANGES_MAX])
{
    const uint64_t window_end = (sb->window_first + sb->ring_blocks) % ring_area(sb);
    uint32_t count = range_add_of_area(out, 0, sb, window_end, sb->ring_spare);

    for (uint32_t i = 0; i < sb->growths; i++) {
        const uint64_t added = superblock_grown_to(sb, i) - sb->grown_from[i];
        count = range_add(out, count, sb->grown_from[i], added / GROWTH_ZONE_PARTS);
    }
    return count;
}

bool superblock_window_is_valid(const struct superblock *sb)
{
    const uint64_t before_wrap = ring_area(sb) - sb->window_first;

    if (sb->ring_blocks < RING_BLOCKS_MIN || sb->ring_blocks > ring_area(sb) ||
        sb->window_first >= ring_area(sb) || sb->window_base >= BLOCK_NUMBERS_MAX)
        return false;
    return before_wrap >= sb->ring_blocks ||
           (before_wrap >= RING_PART_MIN && sb->ring_blocks - before_wrap >= RING_PART_MIN);
}

/* The older fields keep the values that the disk was formatted with. */
static void superblock_encode_geometry(const struct superblock *sb, uint8_t block[STORE_BLOCK])
{
    put_u32(block + 364, sb->growths);
    put_u64(block + 368, sb->window_first);
    put_u64(block + 376, sb->ring_blocks);
    put_u64(block + 384, sb->window_base);
    for (uint32_t i = 0; i < sb->growths; i++)
        put_u64(block + SUPER_GROWN_AT + (size_t)8 * i, superblock_grown_to(sb, i));
}

static int superblock_decode_geometry(const uint8_t block[STORE_BLOCK], struct superblock *sb)
{
    const uint64_t area = sb->ring_blocks;
    const uint32_t growths = get_u32(block + 364);

    sb->window_first = get_u64(block + 368);
    sb->ring_blocks = get_u64(block + 376);
    sb->window_base = get_u64(block + 384);
    sb->ring_spare = area - sb->ring_blocks;
    if (growths > SUPER_GROWTHS_MAX || !superblock_window_is_valid(sb))
        return -EINVAL;
    while (sb->growths < growths) {
        const uint64_t blocks = get_u64(block + SUPER_GROWN_AT + (size_t)8 * sb->growths);
        if (blocks <= sb->blocks || blocks > STORE_SLOTS_MAX)
            return -EINVAL;
        sb->grown_from[sb->growths++] = sb->blocks;
        sb->blocks = blocks;
    }
    return 0;
}

static void superblock_encode_upgraded(const struct superblock *sb, uint8_t block[STORE_BLOCK])
{
    put_u32(block + SUPER_FLAGS_AT, sb->is_paged ? SUPER_IS_PAGED : 0);
    put_u32(block + SUPER_FLAGS_AT + 4, sb->behind_boot);
    put_u64(block + SUPER_FLAGS_AT + 8, sb->log_first);
}

static int superblock_decode_upgraded(const uint8_t block[STORE_BLOCK], struct superblock *sb)
{
    const uint32_t flags = get_u32(block + SUPER_FLAGS_AT);

    if ((flags & ~(uint32_t)SUPER_IS_PAGED) != 0)
        return -ENOTSUP;
    sb->is_paged = flags == SUPER_IS_PAGED;
    sb->behind_boot = get_u32(block + SUPER_FLAGS_AT + 4);
    sb->log_first = get_u64(block + SUPER_FLAGS_AT + 8);
    if (sb->behind_boot == 0)
        return sb->log_first == 0 ? 0 : -EINVAL;
    return sb->is_paged && sb->behind_boot < sb->boot && sb->log_first > 0 &&
                   sb->log_first < BLOCK_NUMBERS_MAX
               ? 0
               : -EINVAL;
}

/* A claim, or a change of the log device, keeps the version of a disk that was not started yet. */
static uint32_t superblock_version(const struct superblock *sb)
{
    if (sb->is_upgraded)
        return SUPER_VERSION;
    if (sb->is_paged)
        return SUPER_VERSION_PAGED;
    if (sb->ring_first != 1)
        return SUPER_VERSION_SELF;
    return sb->logdev_nonce != 0 ? SUPER_VERSION_LOGDEV : SUPER_VERSION_FIRST;
}

void superblock_encode(const struct superblock *sb, uint8_t block[STORE_BLOCK])
{
    memset(block, 0, STORE_BLOCK);
    put_u64(block, SUPER_MAGIC);
    put_u32(block + 8, superblock_version(sb));
    put_u32(block + 12, sb->copy);
    memcpy(block + 16, sb->cluster, 16);
    memcpy(block + 32, sb->uuid, 16);
    put_u32(block + 48, sb->osd);
    put_u32(block + 52, sb->object_size);
    put_u64(block + 56, superblock_formatted(sb));
    put_u64(block + 64, sb->ring_first);
    put_u64(block + 72, ring_area(sb));
    put_u64(block + 80, sb->nonce);
    put_u32(block + 88, sb->boot);
    put_u32(block + 92, sb->logdev_mark);
    put_u64(block + 96, sb->logdev_nonce);
    memcpy(block + 104, sb->logdev, strlen(sb->logdev));
    put_u32(block + 360, sb->claimant);
    if (sb->is_upgraded)
        superblock_encode_upgraded(sb, block);
    if (sb->is_paged) {
        superblock_encode_geometry(sb, block);
        key_slots_encode(&sb->slots, sb->rewraps, block + SUPER_CIPHER_AT);
    }
    put_u32(block + SUPER_CRC_AT, crc32c(0, block, SUPER_CRC_AT));
}

/* The crc is checked before the version, and its place is the same in all versions. So a damaged
 * block is never taken for a newer one. */
int superblock_decode(const uint8_t block[STORE_BLOCK], struct superblock *out)
{
    if (get_u64(block) != SUPER_MAGIC ||
        get_u32(block + SUPER_CRC_AT) != crc32c(0, block, SUPER_CRC_AT))
        return -EINVAL;
    if (get_u32(block + 8) > SUPER_VERSION)
        return -ENOTSUP;

    *out = (struct superblock){
        .copy = get_u32(block + 12),
        .osd = get_u32(block + 48),
        .object_size = get_u32(block + 52),
        .blocks = get_u64(block + 56),
        .ring_first = get_u64(block + 64),
        .ring_blocks = get_u64(block + 72),
        .nonce = get_u64(block + 80),
        .boot = get_u32(block + 88),
        .claimant = get_u32(block + 360),
        .is_paged = get_u32(block + 8) == SUPER_VERSION_PAGED,
        .is_upgraded = get_u32(block + 8) == SUPER_VERSION,
    };
    int result = out->is_upgraded ? superblock_decode_upgraded(block, out) : 0;
    if (result < 0)
        return result;
    memcpy(out->cluster, block + 16, 16);
    memcpy(out->uuid, block + 32, 16);
    if (get_u32(block + 8) >= SUPER_VERSION_LOGDEV) {
        out->logdev_mark = get_u32(block + 92);
        out->logdev_nonce = get_u64(block + 96);
        memcpy(out->logdev, block + 104, sizeof(out->logdev) - 1);
        if ((out->logdev_nonce == 0) != (out->logdev[0] == '\0'))
            return -EINVAL;
    }
    if (get_u32(block + 8) != superblock_version(out) || out->copy >= SUPER_COPIES ||
        out->blocks > STORE_SLOTS_MAX ||
        (out->ring_first != 1 && !logdev_fits_into(out->blocks, out->ring_first - 1)) ||
        out->ring_blocks < RING_BLOCKS_MIN || out->ring_blocks > RING_BLOCKS_MAX ||
        out->ring_first + out->ring_blocks > out->blocks / 2 || out->object_size == 0 ||
        out->object_size > STORE_OBJECT_MAX || out->object_size % STORE_BLOCK != 0)
        return -EINVAL;
    if (!out->is_paged)
        return 0;
    result = key_slots_decode(block + SUPER_CIPHER_AT, &out->slots, &out->rewraps);
    return result < 0 ? result : superblock_decode_geometry(block, out);
}

void superblock_doubt(const uint8_t block[STORE_BLOCK], struct block_doubt *out)
{
    *out = (struct block_doubt){
        .is_zero = block_is_zero(block),
        .has_magic = get_u64(block) == SUPER_MAGIC,
        .version = get_u32(block + 8),
        .nonce = get_u64(block + 80),
        .crc = get_u32(block + SUPER_CRC_AT),
        .crc_found = crc32c(0, block, SUPER_CRC_AT),
    };
}

/* ---- Ring block ---- */

static uint32_t block_crc(const uint8_t block[STORE_BLOCK])
{
    uint32_t crc = crc32c(0, block, BLOCK_CRC_AT);

    return crc32c(crc, block + BLOCK_HEADER, BLOCK_PAYLOAD);
}

static void block_encode_paged(uint8_t block[STORE_BLOCK], const struct block_head *h)
{
    put_u32(block + 80, h->flags | h->run_index << RUN_INDEX_SHIFT);
    put_u64(block + 88, h->cut);
    tree_address_put(block + 96, &h->checkpoint);
    put_u32(block + 116, h->group_index);
    put_u64(block + 120, h->published);
}

static int block_decode_paged(const uint8_t block[STORE_BLOCK], struct block_head *h)
{
    const uint32_t run_length = parity_run_length(h);
    const uint32_t group_max = block_has_runs(h) ? PARITY_GROUP_MAX : PARITY_OLD_GROUP_MAX;

    h->flags = block[80];
    h->run_index = get_u32(block + 80) >> RUN_INDEX_SHIFT;
    h->cut = get_u64(block + 88);
    h->checkpoint = tree_address_get(block + 96);
    h->group_index = get_u32(block + 116);
    h->published = get_u64(block + 120);
    if (h->cut > h->seq || h->published > h->seq || h->run_index >= run_length ||
        h->group_index > group_max + h->run_index || h->group_index >= h->seq)
        return -EINVAL;
    if (!block_is_parity(h))
        return (h->flags & ~(uint32_t)(BLOCK_COPIES | BLOCK_CONTINUES)) == 0 && h->run_index == 0
                   ? 0
                   : -EINVAL;

    const uint32_t flags = BLOCK_PARITY | (h->run_index + 1 < run_length ? BLOCK_CONTINUES : 0u);
    return h->flags == flags && h->used == 0 && h->group_index > h->run_index ? 0 : -EINVAL;
}

void block_seal(uint8_t block[STORE_BLOCK], struct block_head *h)
{
    const uint32_t end = PAGED_BLOCK_HEADER + h->used;

    check(block_is_paged(h) && h->used <= PAGED_BLOCK_PAYLOAD && h->tail <= h->seq &&
          h->durable < h->seq);
    check(h->cut <= h->seq && h->published <= h->seq);

    if (!block_is_parity(h)) /* with a bound that it can see, the compiler clears whole words */
        memset(block + end, 0, (STORE_BLOCK - end) % STORE_BLOCK);
    put_u32(block, BLOCK_MAGIC);
    put_u32(block + 4, block_version(h));
    put_u64(block + 8, h->nonce);
    put_u64(block + 16, h->seq);
    put_u32(block + 24, h->boot);
    put_u32(block + 28, h->prev_crc);
    put_u64(block + 32, h->mark);
    put_u64(block + 40, h->tail);
    put_u64(block + 48, h->durable);
    put_u64(block + 56, h->record);
    put_u64(block + 64, h->scrub_at);
    put_u32(block + 72, h->scrub_since);
    put_u32(block + 76, h->used);
    block_encode_paged(block, h);
    h->crc = block_crc(block);
    put_u32(block + BLOCK_CRC_AT, h->crc);
}

int block_open(const uint8_t block[STORE_BLOCK], uint64_t nonce, struct block_head *out)
{
    if (get_u32(block) != BLOCK_MAGIC || get_u64(block + 8) != nonce ||
        get_u32(block + BLOCK_CRC_AT) != block_crc(block))
        return -EINVAL;
    if (get_u32(block + 4) > BLOCK_VERSION)
        return -ENOTSUP;

    *out = (struct block_head){
        .nonce = nonce,
        .seq = get_u64(block + 16),
        .boot = get_u32(block + 24),
        .prev_crc = get_u32(block + 28),
        .mark = get_u64(block + 32),
        .tail = get_u64(block + 40),
        .durable = get_u64(block + 48),
        .record = get_u64(block + 56),
        .scrub_at = get_u64(block + 64),
        .scrub_since = get_u32(block + 72),
        .used = get_u32(block + 76),
        .crc = get_u32(block + BLOCK_CRC_AT),
        .old_version = get_u32(block + 4) < BLOCK_VERSION ? get_u32(block + 4) : 0,
    };
    if (get_u32(block + 4) < BLOCK_VERSION_FIRST || out->seq == 0 || out->tail == 0 ||
        out->tail > out->seq || out->durable >= out->seq || out->used > block_payload(out) ||
        out->used % PIECE_ALIGN != 0 || (out->seq | out->mark | out->record) >= BLOCK_NUMBERS_MAX)
        return -EINVAL;
    return block_is_paged(out) ? block_decode_paged(block, out) : 0;
}

void block_doubt(const uint8_t block[STORE_BLOCK], struct block_doubt *out)
{
    *out = (struct block_doubt){
        .is_zero = block_is_zero(block),
        .has_magic = get_u32(block) == BLOCK_MAGIC,
        .version = get_u32(block + 4),
        .nonce = get_u64(block + 8),
        .seq = get_u64(block + 16),
        .crc = get_u32(block + BLOCK_CRC_AT),
        .crc_found = block_crc(block),
    };
}

void piece_put(uint8_t block[STORE_BLOCK], struct block_head *h, const struct piece *p)
{
    uint8_t *at = block + block_header(h) + h->used;
    uint32_t space = piece_space(p->len);

    check(p->len > 0 && p->len <= BLOCK_ROOM && h->used + space <= block_payload(h));
    check(p->offset + p->len <= p->total && (p->offset == 0 || h->used == 0));

    put_u32(at, p->total);
    put_u16(at + 4, (uint16_t)p->len);
    put_u16(at + 6, (uint16_t)((p->offset == 0 ? PIECE_FIRST : 0) |
                               (p->offset + p->len == p->total ? PIECE_LAST : 0)));
    memcpy(at + PIECE_HEADER, p->bytes, p->len);
    memset(at + PIECE_HEADER + p->len, 0, space - PIECE_HEADER - p->len);
    if (h->used == 0)
        h->record = p->seq;
    h->used += space;
}

/*
 * A piece does not say where in its record it lies: it follows the one before. `offset` is 0 for a
 * first piece, total - len for a last one, and 1 for one in between, meaning "somewhere".
 */
int piece_next(const uint8_t block[STORE_BLOCK], const struct block_head *h, struct piece_at *at,
               struct piece *out)
{
    if (at->offset == h->used)
        return 0;
    if (h->used - at->offset < PIECE_HEADER)
        return -EBADMSG;

    const uint8_t *p = block + block_header(h) + at->offset;
    uint32_t flags = get_u16(p + 6);
    *out = (struct piece){
        .seq = h->record + at->index,
        .total = get_u32(p),
        .len = get_u16(p + 4),
        .bytes = p + PIECE_HEADER,
    };
    bool is_first = (flags & PIECE_FIRST) != 0, is_last = (flags & PIECE_LAST) != 0;
    if (out->len == 0 || out->len > BLOCK_ROOM || piece_space(out->len) > h->used - at->offset ||
        out->total > RECORD_BYTES_MAX || out->len > out->total || out->seq == 0 ||
        (flags & ~(uint32_t)(PIECE_FIRST | PIECE_LAST)) != 0 || (!is_first && at->index > 0) ||
        (is_first && is_last) != (out->len == out->total))
        return -EBADMSG;
    out->offset = is_first ? 0 : is_last ? out->total - out->len : 1;
    at->offset += piece_space(out->len);
    at->index++;
    return 1;
}

/* ---- Record ---- */

void record_head_encode(uint8_t *buf, const struct record_head *h)
{
    check(h->runs_count <= RECORD_RUNS_MAX && h->crcs_count <= RECORD_RUNS_MAX);
    check(h->dedups_count <= RECORD_DEDUPS_MAX);

    buf[0] = (uint8_t)h->kind;
    buf[1] = (uint8_t)(h->flags | (h->has_crcs2 ? RECORD_HAS_CRCS2 : 0u));
    put_u16(buf + 2, (uint16_t)h->runs_count);
    put_u16(buf + 4, (uint16_t)h->crcs_count);
    put_u16(buf + 6, (uint16_t)h->dedups_count);
    put_u64(buf + 8, h->id.image);
    put_u64(buf + 16, h->id.object);
    put_u64(buf + 24, h->pg | (uint64_t)h->shard << 24);
    put_u64(buf + 32, h->version);
    if (h->crcs_count % 2 != 0) {
        record_crc_put(buf, h, h->crcs_count, 0);
        record_crc2_put(buf, h, h->crcs_count, 0);
    }
}

static_assert(RECORD_DEDUPS_MAX <= UINT16_MAX, "the count has 16 bits");

/* Of zeros there is nothing to check on the device. Only a shard has prepared ones. */
static bool record_slots_ok(const struct record_head *h, const struct record_run *run,
                            uint64_t blocks)
{
    if (run->slot == SLOT_ZEROS)
        return run->settled &&
               (h->shard != 0 || (!run->prepared && (h->flags & RECORD_PREPARE) == 0));
    if (run->slot != 0)
        return run->slot + run->count <= blocks && (run->settled || h->kind != RECORD_TAKE);
    return (h->kind == RECORD_DELTA || run->prepared) && !run->settled;
}

/* Runs must rise, so that no block has two slots: first those of the current version, then the
 * prepared ones. Their blocks must be as many as the crcs. Holes are only named where they replace
 * something. */
static bool record_runs_ok(const uint8_t *buf, struct record_head *h, uint64_t blocks)
{
    uint32_t next = 0, crcs = 0;
    bool both = (h->flags & RECORD_BOTH) != 0, prepared = false;

    for (uint32_t i = 0; i < h->runs_count; i++) {
        struct record_run run;
        record_run_get(buf, i, &run);
        if (run.prepared && (!both || h->kind != RECORD_FULL))
            return false;
        if (prepared && !run.prepared)
            return false;
        if (run.prepared && !prepared)
            next = 0;
        prepared = run.prepared;
        if (run.first < next || run.first + run.count > STORE_BLOCKS_MAX)
            return false;
        if (!record_slots_ok(h, &run, blocks))
            return false;
        h->has_zeros = h->has_zeros || run.slot == SLOT_ZEROS;
        next = run.first + run.count;
        crcs += run.slot != 0 ? run.count : 0;
    }
    return crcs == h->crcs_count;
}

static bool record_flags_ok(const struct record_head *h)
{
    uint32_t step = h->flags & (RECORD_PREPARE | RECORD_COMMIT | RECORD_ROLLBACK);

    switch (h->kind) {
    case RECORD_FULL:
        return (h->flags & ~(uint32_t)(RECORD_DELETED | RECORD_BOTH)) == 0;
    case RECORD_DELTA:
        if ((h->flags & ~(uint32_t)(RECORD_DELETED | RECORD_CLEAR | RECORD_KEEP)) != step ||
            (step & (step - 1)) != 0)
            return false;
        if (step == RECORD_COMMIT || step == RECORD_ROLLBACK)
            return h->flags == step && h->runs_count == 0;
        return step == 0 || (h->flags & RECORD_KEEP) == 0;
    case RECORD_PURGE:
        return h->flags == 0;
    case RECORD_TAKE:
        return (h->flags & ~(uint32_t)RECORD_DELETED) == 0 && h->dedups_count == 0;
    case RECORD_DROPS:
    case RECORD_STABLE:
    case RECORD_LOST:
        break;
    }
    return false;
}

static bool record_prepared_ok(const uint8_t *buf, const struct record_head *h)
{
    const uint8_t *at = buf + record_prepared_at(h);

    return (h->flags & RECORD_BOTH) == 0 || h->kind != RECORD_FULL ||
           (get_u64(at) > 0 && get_u64(at + 8) <= (PREPARED_CLEAR | PREPARED_DELETED));
}

int record_decode(const uint8_t *buf, uint32_t len, uint64_t blocks, struct record_head *out)
{
    if (len < RECORD_HEADER || buf[0] < RECORD_FULL || buf[0] > RECORD_TAKE)
        return -EBADMSG;

    *out = (struct record_head){
        .kind = (enum record_kind)buf[0],
        .flags = buf[1] & ~(uint32_t)RECORD_HAS_CRCS2,
        .has_crcs2 = (buf[1] & RECORD_HAS_CRCS2) != 0,
        .runs_count = get_u16(buf + 2),
        .crcs_count = get_u16(buf + 4),
        .dedups_count = get_u16(buf + 6),
        .id = {get_u64(buf + 8), get_u64(buf + 16)},
        .pg = get_u64(buf + 24) & ~((uint64_t)UINT8_MAX << 24),
        .shard = buf[24 + 3],
        .version = get_u64(buf + 32),
    };
    if (!record_flags_ok(out) || out->shard > STORE_SHARD_MAX ||
        out->runs_count > RECORD_RUNS_MAX || out->crcs_count > RECORD_RUNS_MAX ||
        out->dedups_count > RECORD_DEDUPS_MAX || len != record_length(out) ||
        (out->kind == RECORD_PURGE && len != RECORD_HEADER) || !record_runs_ok(buf, out, blocks) ||
        !record_prepared_ok(buf, out))
        return -EBADMSG;
    return 0;
}

void record_run_put(uint8_t *buf, uint32_t i, const struct record_run *run)
{
    check(run->first < STORE_BLOCKS_MAX && run->count - 1 < STORE_BLOCKS_MAX);
    check(run->slot <= SLOT_ZEROS);
    put_u64(buf + record_runs_at() + (size_t)i * RECORD_RUN,
            run->first | (uint64_t)(run->count - 1) << 8 | run->slot << 16 |
                (run->prepared ? RUN_PREPARED : 0) | (run->settled ? RUN_SETTLED : 0));
}

void record_run_get(const uint8_t *buf, uint32_t i, struct record_run *out)
{
    uint64_t word = get_u64(buf + record_runs_at() + (size_t)i * RECORD_RUN);

    *out = (struct record_run){
        .first = (uint32_t)(word & 0xff),
        .count = (uint32_t)(word >> 8 & 0xff) + 1,
        .slot = (word & ~(RUN_PREPARED | RUN_SETTLED)) >> 16,
        .settled = (word & RUN_SETTLED) != 0,
        .prepared = (word & RUN_PREPARED) != 0,
    };
}

void record_crc_put(uint8_t *buf, const struct record_head *h, uint32_t i, uint32_t crc)
{
    put_u32(buf + record_crcs_at(h) + (size_t)i * RECORD_CRC, crc);
}

uint32_t record_crc_get(const uint8_t *buf, const struct record_head *h, uint32_t i)
{
    return get_u32(buf + record_crcs_at(h) + (size_t)i * RECORD_CRC);
}

void record_dedup_put(uint8_t *buf, const struct record_head *h, uint32_t i,
                      const struct store_dedup *d)
{
    uint8_t *at = buf + record_dedups_at(h) + (size_t)i * RECORD_DEDUP;

    check(d->seq < STORE_SEQ_MAX);
    put_u64(at, d->client);
    put_u64(at + 8, d->seq);
    put_u64(at + 16, d->version);
}

void record_dedup_get(const uint8_t *buf, const struct record_head *h, uint32_t i,
                      struct store_dedup *out)
{
    const uint8_t *at = buf + record_dedups_at(h) + (size_t)i * RECORD_DEDUP;

    *out =
        (struct store_dedup){get_u64(at), get_u64(at + 8) & (STORE_SEQ_MAX - 1), get_u64(at + 16)};
}

/* Above the seq: how far the floor is below seq + 2; 0: not known. */
void record_floor_put(uint8_t *buf, const struct record_head *h, uint32_t i, uint64_t floor)
{
    uint8_t *at = buf + record_dedups_at(h) + (size_t)i * RECORD_DEDUP + 8;
    uint64_t seq = get_u64(at) & (STORE_SEQ_MAX - 1);
    uint64_t away = floor > seq ? 1 : seq + 2 - floor;

    put_u64(at, seq | (floor == 0 || away > UINT16_MAX ? 0 : away) << FLOOR_SHIFT);
}

uint64_t record_floor_get(const uint8_t *buf, const struct record_head *h, uint32_t i)
{
    uint64_t word = get_u64(buf + record_dedups_at(h) + (size_t)i * RECORD_DEDUP + 8);
    uint64_t away = word >> FLOOR_SHIFT, seq = word & (STORE_SEQ_MAX - 1);

    return away == 0 || away > seq + 2 ? 0 : seq + 2 - away;
}

void record_prepared_put(uint8_t *buf, const struct record_head *h, const struct record_prepared *p)
{
    uint8_t *at = buf + record_prepared_at(h);

    put_u64(at, p->version);
    put_u64(at + 8, (p->clear ? PREPARED_CLEAR : 0u) | (p->deleted ? PREPARED_DELETED : 0u));
}

void record_prepared_get(const uint8_t *buf, const struct record_head *h,
                         struct record_prepared *out)
{
    const uint8_t *at = buf + record_prepared_at(h);

    *out = (struct record_prepared){
        .version = get_u64(at),
        .clear = (get_u64(at + 8) & PREPARED_CLEAR) != 0,
        .deleted = (get_u64(at + 8) & PREPARED_DELETED) != 0,
    };
}

void drops_encode(uint8_t *buf, const uint64_t *seqs, uint32_t count)
{
    check(count <= RECORD_DROPS_MAX);
    put_u32(buf, RECORD_DROPS);
    put_u32(buf + 4, count);
    for (uint32_t i = 0; i < count; i++)
        put_u64(buf + drops_size(i), seqs[i]);
}

int drops_decode(const uint8_t *buf, uint32_t len)
{
    if (len < drops_size(0) || get_u32(buf) != RECORD_DROPS)
        return -EBADMSG;

    uint32_t count = get_u32(buf + 4);
    if (count > RECORD_DROPS_MAX || len != drops_size(count))
        return -EBADMSG;
    return (int)count;
}

uint64_t drops_get(const uint8_t *buf, uint32_t i)
{
    return get_u64(buf + drops_size(i));
}

void stable_encode(uint8_t *buf, uint64_t history, const struct stable_pair *pairs, uint32_t count)
{
    check(count <= RECORD_STABLE_MAX);
    put_u32(buf, RECORD_STABLE);
    put_u32(buf + 4, count);
    put_u64(buf + 8, history);
    for (uint32_t i = 0; i < count; i++) {
        put_u64(buf + stable_size(i), pairs[i].pg);
        put_u64(buf + stable_size(i) + 8, pairs[i].version);
    }
}

int stable_decode(const uint8_t *buf, uint32_t len, uint64_t *history)
{
    if (len < stable_size(0) || get_u32(buf) != RECORD_STABLE)
        return -EBADMSG;

    const uint32_t count = get_u32(buf + 4);
    if (count > RECORD_STABLE_MAX || len != stable_size(count))
        return -EBADMSG;
    *history = get_u64(buf + 8);
    return (int)count;
}

struct stable_pair stable_get(const uint8_t *buf, uint32_t i)
{
    return (struct stable_pair){get_u64(buf + stable_size(i)), get_u64(buf + stable_size(i) + 8)};
}

uint32_t lost_encode(uint8_t *buf, const struct record_lost *lost)
{
    check(lost->row_len > 0 && lost->row_len <= RECORD_LOST_ROW_MAX);
    put_u32(buf, RECORD_LOST);
    tree_address_put(buf + 4, &lost->page);
    memcpy(buf + RECORD_LOST_HEADER, lost->row, lost->row_len);
    return RECORD_LOST_HEADER + lost->row_len;
}

int lost_decode(const uint8_t *buf, uint32_t len, struct record_lost *out)
{
    if (len <= RECORD_LOST_HEADER || len > RECORD_LOST_HEADER + RECORD_LOST_ROW_MAX ||
        get_u32(buf) != RECORD_LOST)
        return -EBADMSG;
    *out = (struct record_lost){tree_address_get(buf + 4), buf + RECORD_LOST_HEADER,
                                len - RECORD_LOST_HEADER};
    return 0;
}
