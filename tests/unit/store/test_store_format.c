/* What lies on the disk, by hand-answered bytes; and every rule of validity. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <cmocka.h>
#include <errno.h>

#include "base/check.h"
#include "base/crc32c.h"
#include "store/format.h"
#include "store/log/scan.h"
#include "test_store_legacy.h"

/* ---- Superblock ---- */

static struct superblock any_super(void)
{
    struct superblock sb = {
        .copy = 2,
        .osd = 0x01020304,
        .object_size = 131072,
        .blocks = 16384,
        .ring_first = 1,
        .ring_blocks = 563,
        .nonce = 0x1122334455667788,
        .boot = 9,
    };

    memset(sb.cluster, 0xc1, sizeof(sb.cluster));
    memset(sb.uuid, 0x1d, sizeof(sb.uuid));
    return sb;
}

static void super_seal(uint8_t *block)
{
    put_u32(block + 4092, crc32c(0, block, 4092));
}

static void a_superblock_lies_there_byte_by_byte(void **state)
{
    static const uint8_t head[] = {'S', 'K', 'E', 'R', 'R', 'Y', 'S', 'T', 2, 0, 0, 0, 2, 0, 0, 0};
    static const uint8_t tail[] = {
        4,    3,    2,    1,    0,    0,    2,    0,    /* osd, object_size */
        0,    0x40, 0,    0,    0,    0,    0,    0,    /* blocks */
        1,    0,    0,    0,    0,    0,    0,    0,    /* ring_first */
        0x33, 2,    0,    0,    0,    0,    0,    0,    /* ring_blocks */
        0x88, 0x77, 0x66, 0x55, 0x44, 0x33, 0x22, 0x11, /* nonce */
        9,    0,    0,    0,                            /* boot */
    };
    struct superblock sb = any_super(), out;
    uint8_t block[STORE_BLOCK], expected[STORE_BLOCK] = {0};
    (void)state;

    memcpy(expected, head, sizeof(head));
    memset(expected + 16, 0xc1, 16);
    memset(expected + 32, 0x1d, 16);
    memcpy(expected + 48, tail, sizeof(tail));
    super_seal(expected);
    superblock_encode(&sb, block);
    assert_memory_equal(block, expected, STORE_BLOCK);
    assert_int_equal(superblock_decode(block, &out), 0);
    superblock_encode(&out, block);
    assert_memory_equal(block, expected, STORE_BLOCK);
    assert_int_equal(superblock_place(16384, 0), 0);
    assert_int_equal(superblock_place(16384, 1), 8192);
    assert_int_equal(superblock_place(16384, 2), 16383);
}

static void a_superblock_with_any_byte_changed_is_none(void **state)
{
    struct superblock sb = any_super(), out;
    uint8_t block[STORE_BLOCK];
    (void)state;

    superblock_encode(&sb, block);
    for (uint32_t i = 0; i < STORE_BLOCK; i++) {
        block[i] ^= 0x10;
        assert_int_equal(superblock_decode(block, &out), -EINVAL);
        block[i] ^= 0x10;
    }
}

static int super_with(uint32_t at, uint64_t value, bool wide)
{
    struct superblock sb = any_super(), out;
    uint8_t block[STORE_BLOCK];

    superblock_encode(&sb, block);
    if (wide)
        put_u64(block + at, value);
    else
        put_u32(block + at, (uint32_t)value);
    super_seal(block);
    return superblock_decode(block, &out);
}

static void data_in_the_middle_of_a_device_that_has_grown_is_no_newer_superblock(void **state)
{
    const struct superblock sb = any_super();
    struct superblock out;
    uint8_t blocks[SUPER_COPIES][STORE_BLOCK] = {{0}};
    uint32_t copy;

    (void)state;
    superblock_encode(&sb, blocks[0]);
    superblock_encode(&sb, blocks[1]);
    put_u32(blocks[1] + 8, 99);
    super_seal(blocks[1]);
    assert_int_equal(scan_supers((uint8_t *)blocks, sb.blocks, &out, &copy), -ENOTSUP);
    assert_int_equal(scan_supers((uint8_t *)blocks, sb.blocks * 3 / 2, &out, &copy), 0);
}

/* Of the largest device. */
static int super_huge(uint64_t ring_blocks)
{
    struct superblock sb = any_super(), out;
    uint8_t block[STORE_BLOCK];

    sb.blocks = STORE_SLOTS_MAX;
    sb.ring_blocks = ring_blocks;
    superblock_encode(&sb, block);
    return superblock_decode(block, &out);
}

/* Its version, or why it is refused. */
static int super_with_room(uint64_t self_blocks, uint64_t ring_blocks)
{
    struct superblock sb = any_super(), out;
    uint8_t block[STORE_BLOCK];

    sb.ring_first = 1 + self_blocks;
    sb.ring_blocks = ring_blocks;
    superblock_encode(&sb, block);
    const int result = superblock_decode(block, &out);
    return result < 0 ? result : (int)get_u32(block + 8);
}

static void room_for_a_log_device_takes_version_4_and_ends_before_the_middle(void **state)
{
    (void)state;
    assert_int_equal(super_with_room(0, 563), 2);
    assert_int_equal(super_with_room(65, 563), -EINVAL);
    assert_int_equal(super_with_room(66, 563), 4);
    assert_int_equal(super_with_room(4095, 4096), 4);
    assert_int_equal(super_with_room(4095, 4097), -EINVAL);
    assert_int_equal(super_with_room(4096, 563), -EINVAL);
    assert_int_equal(super_with_room(UINT64_MAX, 563), -EINVAL);
}

static void a_superblock_keeps_every_rule(void **state)
{
    (void)state;
    assert_int_equal(super_with(8, 3, false), -EINVAL); /* it names no log device */
    assert_int_equal(super_with(8, 4, false), -EINVAL); /* it has no room for one */
    assert_int_equal(super_with(8, 7, false), -ENOTSUP);
    assert_int_equal(super_with(8, 1, false), -EINVAL);
    assert_int_equal(super_with(12, 3, false), -EINVAL);
    assert_int_equal(super_with(52, 0, false), -EINVAL);
    assert_int_equal(super_with(52, STORE_OBJECT_MAX, false), 0);
    assert_int_equal(super_with(52, STORE_OBJECT_MAX + 1, false), -EINVAL);
    assert_int_equal(super_with(52, STORE_BLOCK, false), 0);
    assert_int_equal(super_with(52, STORE_BLOCK - 1, false), -EINVAL);
    assert_int_equal(super_with(56, STORE_SLOTS_MAX, true), 0);
    assert_int_equal(super_with(56, STORE_SLOTS_MAX + 1, true), -EINVAL);
    assert_int_equal(super_with(64, 2, true), -EINVAL);
    assert_int_equal(super_with(72, RING_BLOCKS_MIN, true), 0);
    assert_int_equal(super_with(72, RING_BLOCKS_MIN - 1, true), -EINVAL);
    assert_int_equal(super_with(72, 8191, true), 0);
    assert_int_equal(super_with(72, 8192, true), -EINVAL);
    assert_int_equal(super_huge(RING_BLOCKS_MAX), 0);
    assert_int_equal(super_huge(RING_BLOCKS_MAX + 1), -EINVAL);
}

/* ---- Ring block ---- */

static struct block_head any_block(void)
{
    return (struct block_head){
        .nonce = 0x1122334455667788,
        .seq = 1000,
        .boot = 3,
        .prev_crc = 0xcafe,
        .mark = 77,
        .tail = 900,
        .durable = 998,
        .record = 5,
        .scrub_at = 0x0a0b0c0d0e,
        .scrub_since = 0x77665544,
        .used = 16,
        .old_version = BLOCK_VERSION_FIRST,
    };
}

static void block_reseal(uint8_t *block)
{
    put_u32(block + 84, crc32c(crc32c(0, block, 84), block + 88, 4008));
}

static void the_first_kind_of_ring_block_lies_there_byte_by_byte(void **state)
{
    static const uint8_t expected[] = {
        'S',  'K',  'R',  'B',  2,    0,    0,    0,    /* version */
        0x88, 0x77, 0x66, 0x55, 0x44, 0x33, 0x22, 0x11, /* nonce */
        0xe8, 3,    0,    0,    0,    0,    0,    0,    /* seq */
        3,    0,    0,    0,    0xfe, 0xca, 0,    0,    /* boot, crc of the one before */
        77,   0,    0,    0,    0,    0,    0,    0,    /* mark */
        0x84, 3,    0,    0,    0,    0,    0,    0,    /* tail */
        0xe6, 3,    0,    0,    0,    0,    0,    0,    /* durable */
        5,    0,    0,    0,    0,    0,    0,    0,    /* record */
        0x0e, 0x0d, 0x0c, 0x0b, 0x0a, 0,    0,    0,    /* scrub: how far */
        0x44, 0x55, 0x66, 0x77, 16,   0,    0,    0,    /* … since when; used */
        0,    0,    0,    0,
    };
    static const uint8_t piece[] = {
        3, 0, 0, 0, 3, 0, 3, 0, 'a', 'b', 'c', 0, 0, 0, 0, 0,
    };
    struct block_head h = any_block(), out;
    struct piece p = {.seq = 5, .total = 3, .len = 3, .bytes = (const uint8_t *)"abc"};
    uint8_t block[STORE_BLOCK];
    (void)state;

    memset(block, 0xee, sizeof(block));
    h.used = 0;
    h.record = 0;
    piece_put(block, &h, &p);
    legacy_seal(block, &h);
    assert_memory_equal(block, expected, sizeof(expected));
    assert_memory_equal(block + 88, piece, sizeof(piece));
    for (uint32_t i = 88 + sizeof(piece); i < STORE_BLOCK; i++)
        assert_int_equal(block[i], 0);
    assert_int_equal(get_u32(block + 84), h.crc);
    assert_int_equal(block_open(block, h.nonce, &out), 0);
    assert_memory_equal(&out, &h, offsetof(struct block_head, crc) + sizeof(h.crc));
    assert_int_equal(block_open(block, h.nonce + 1, &out), -EINVAL);
    for (uint32_t i = 0; i < STORE_BLOCK; i++) {
        block[i] ^= 4;
        assert_int_equal(block_open(block, h.nonce, &out), -EINVAL);
        block[i] ^= 4;
    }
}

/* Its first 88 bytes are as in the first kind, but for version and CRC. */
static void a_ring_block_lies_there_byte_by_byte(void **state)
{
    const struct piece p = {.seq = 5, .total = 3, .len = 3, .bytes = (const uint8_t *)"abc"};
    struct block_head old = any_block(), h = any_block(), out;
    uint8_t first[STORE_BLOCK], block[STORE_BLOCK];
    (void)state;

    memset(block, 0xee, sizeof(block));
    old.used = h.used = h.old_version = 0;
    h.cut = 950;
    h.group_index = 7;
    h.published = 940;
    piece_put(first, &old, &p);
    legacy_seal(first, &old);
    piece_put(block, &h, &p);
    block_seal(block, &h);
    assert_true(get_u32(block) == get_u32(first) && get_u32(block + 4) == 5);
    assert_memory_equal(block + 8, first + 8, 84 - 8);
    assert_true(get_u64(block + 88) == 950 && get_u32(block + 116) == 7 &&
                get_u64(block + 120) == 940);
    assert_memory_equal(block + 128, first + 88, STORE_BLOCK - 128);
    for (uint32_t i = 0; i < STORE_BLOCK; i++) {
        block[i] ^= 4;
        assert_int_equal(block_open(block, h.nonce, &out), -EINVAL);
        block[i] ^= 4;
    }
    assert_int_equal(block_open(block, h.nonce, &out), 0);
}

static int block_with(uint32_t at, uint64_t value, bool wide)
{
    struct block_head h = any_block(), out;
    uint8_t block[STORE_BLOCK] = {0};

    legacy_seal(block, &h);
    if (wide)
        put_u64(block + at, value);
    else
        put_u32(block + at, (uint32_t)value);
    block_reseal(block);
    return block_open(block, h.nonce, &out);
}

static void a_ring_block_keeps_every_rule(void **state)
{
    (void)state;
    assert_int_equal(block_with(4, 6, false), -ENOTSUP);
    assert_int_equal(block_with(4, 3, false), 0);
    assert_int_equal(block_with(4, 1, false), -EINVAL);
    assert_int_equal(block_with(16, 0, true), -EINVAL);
    assert_int_equal(block_with(40, 0, true), -EINVAL);
    assert_int_equal(block_with(40, 1000, true), 0);
    assert_int_equal(block_with(40, 1001, true), -EINVAL);
    assert_int_equal(block_with(48, 999, true), 0);
    assert_int_equal(block_with(48, 1000, true), -EINVAL);
    assert_int_equal(block_with(76, BLOCK_PAYLOAD, false), 0);
    assert_int_equal(block_with(76, BLOCK_PAYLOAD + 8, false), -EINVAL);
    assert_int_equal(block_with(76, 28, false), -EINVAL);
}

/* ---- Pieces ---- */

static void pieces_come_back_in_order_and_know_their_place(void **state)
{
    uint8_t block[STORE_BLOCK] = {0}, bytes[64] = {1, 2, 3};
    struct block_head h = any_block();
    struct piece out;
    struct piece_at at = {0};
    (void)state;

    h.used = 0;
    piece_put(block, &h,
              &(struct piece){.seq = 1, .total = 9, .offset = 8, .len = 1, .bytes = bytes});
    piece_put(block, &h, &(struct piece){.seq = 2, .total = 64, .len = 64, .bytes = bytes});
    piece_put(block, &h, &(struct piece){.seq = 3, .total = 5000, .len = 40, .bytes = bytes});
    assert_int_equal(h.used, 16 + 72 + 48);
    assert_int_equal(h.record, 1);
    assert_int_equal(piece_next(block, &h, &at, &out), 1);
    assert_true(out.seq == 1 && out.total == 9 && out.offset == 8 && out.len == 1);
    assert_int_equal(piece_next(block, &h, &at, &out), 1);
    assert_true(out.seq == 2 && out.total == 64 && out.offset == 0 && out.len == 64);
    assert_memory_equal(out.bytes, bytes, 64);
    assert_int_equal(piece_next(block, &h, &at, &out), 1);
    assert_true(out.seq == 3 && out.offset == 0 && out.total == 5000);
    assert_int_equal(piece_next(block, &h, &at, &out), 0);

    h.used = 0;
    at = (struct piece_at){0};
    piece_put(block, &h,
              &(struct piece){.seq = 3, .total = 5000, .offset = 40, .len = 40, .bytes = bytes});
    assert_int_equal(piece_next(block, &h, &at, &out), 1);
    assert_true(out.seq == 3 && out.offset == 1); /* somewhere */
}

/* The second piece of a block whose first one is fine. */
static int piece_with(uint32_t total, uint16_t len, uint16_t flags, uint32_t used)
{
    uint8_t block[STORE_BLOCK] = {0};
    struct block_head h = {.record = 1, .old_version = BLOCK_VERSION_FIRST};
    struct piece out;
    struct piece_at at = {0};

    piece_put(block, &h, &(struct piece){.seq = 1, .total = 1, .len = 1, .bytes = block});
    h.used = 16 + used;
    put_u32(block + 88 + 16, total);
    put_u16(block + 88 + 16 + 4, len);
    put_u16(block + 88 + 16 + 6, flags);
    assert_int_equal(piece_next(block, &h, &at, &out), 1);
    return piece_next(block, &h, &at, &out);
}

static void a_piece_keeps_every_rule(void **state)
{
    (void)state;
    assert_int_equal(piece_with(8, 8, 3, 16), 1);
    assert_int_equal(piece_with(8, 0, 3, 16), -EBADMSG);
    assert_int_equal(piece_with(8, 8, 3, 4), -EBADMSG);   /* no room for its header */
    assert_int_equal(piece_with(9, 9, 3, 16), -EBADMSG);  /* nor for its bytes */
    assert_int_equal(piece_with(7, 8, 3, 16), -EBADMSG);  /* longer than the record */
    assert_int_equal(piece_with(8, 8, 1, 16), -EBADMSG);  /* all of it, and not the last */
    assert_int_equal(piece_with(16, 8, 3, 16), -EBADMSG); /* first and last, and not all */
    assert_int_equal(piece_with(16, 8, 4, 16), -EBADMSG); /* unknown flag */
    assert_int_equal(piece_with(16, 8, 2, 16), -EBADMSG); /* goes on with another block's record */
    assert_int_equal(piece_with(RECORD_BYTES_MAX, 8, 1, 16), 1);
    assert_int_equal(piece_with(RECORD_BYTES_MAX + 1, 8, 1, 16), -EBADMSG);
    assert_int_equal(piece_with(5000, BLOCK_ROOM - 16, 1, BLOCK_PAYLOAD - 16), 1);
    assert_int_equal(piece_with(5000, BLOCK_ROOM + 1, 1, BLOCK_PAYLOAD - 16), -EBADMSG);
}

/* ---- Records ---- */

#define ANY_SLOT 0x123456789aull

static uint32_t any_record(uint8_t *buf)
{
    struct record_head h = {
        .kind = RECORD_DELTA,
        .flags = RECORD_CLEAR,
        .runs_count = 3,
        .crcs_count = 3,
        .dedups_count = 1,
        .id = {0x0102, 0x0304},
        .pg = 0x0506,
        .version = 0x0708,
    };

    record_run_put(buf, 0, &(struct record_run){1, 2, 1000, true, false});
    record_run_put(buf, 1, &(struct record_run){3, 4, 0, false, false});
    record_run_put(buf, 2, &(struct record_run){255, 1, ANY_SLOT, false, false});
    record_head_encode(buf, &h);
    for (uint32_t i = 0; i < 3; i++)
        record_crc_put(buf, &h, i, 0xa0 + i);
    record_dedup_put(buf, &h, 0, &(struct store_dedup){9, 10, 11});
    return record_size(3, 3, 1, false);
}

static void a_record_lies_there_byte_by_byte(void **state)
{
    static const uint8_t expected[] = {
        2,    2, 3,    0,    3,    0,    1,    0,    /* kind, flags, counts */
        2,    1, 0,    0,    0,    0,    0,    0,    /* image */
        4,    3, 0,    0,    0,    0,    0,    0,    /* object */
        6,    5, 0,    0,    0,    0,    0,    0,    /* pg */
        8,    7, 0,    0,    0,    0,    0,    0,    /* version */
        1,    1, 0xe8, 3,    0,    0,    0,    0x80, /* settled run */
        3,    3, 0,    0,    0,    0,    0,    0,    /* holes */
        255,  0, 0x9a, 0x78, 0x56, 0x34, 0x12, 0,    /* run */
        0xa0, 0, 0,    0,    0xa1, 0,    0,    0,    /* crcs */
        0xa2, 0, 0,    0,    0,    0,    0,    0,    /* and their padding */
        9,    0, 0,    0,    0,    0,    0,    0,    /* dedup */
        10,   0, 0,    0,    0,    0,    0,    0,    /* … seq */
        11,   0, 0,    0,    0,    0,    0,    0,    /* … version */
    };
    uint8_t buf[256];
    struct record_head h;
    struct record_run run;
    struct store_dedup d;
    (void)state;

    memset(buf, 0xee, sizeof(buf));
    uint32_t len = any_record(buf);
    assert_int_equal(len, sizeof(expected));
    assert_memory_equal(buf, expected, len);
    assert_int_equal(record_decode(buf, len, STORE_SLOTS_MAX, &h), 0);
    assert_int_equal(h.kind, RECORD_DELTA);
    assert_true(h.id.image == 0x0102 && h.id.object == 0x0304 && h.pg == 0x0506);
    assert_int_equal(h.version, 0x0708);
    record_run_get(buf, 0, &run);
    assert_true(run.first == 1 && run.count == 2 && run.slot == 1000 && run.settled);
    assert_int_equal(record_crc_get(buf, &h, 2), 0xa2);
    record_dedup_get(buf, &h, 0, &d);
    assert_true(d.client == 9 && d.seq == 10 && d.version == 11);
}

static int record_with(uint32_t at, uint8_t value)
{
    uint8_t buf[256];
    struct record_head h;
    uint32_t len = any_record(buf);

    buf[at] = value;
    return record_decode(buf, len, STORE_SLOTS_MAX, &h);
}

static void a_record_keeps_every_rule(void **state)
{
    uint8_t buf[256];
    struct record_head h;
    uint32_t len = any_record(buf);
    (void)state;

    assert_int_equal(record_decode(buf, len - 8, STORE_SLOTS_MAX, &h), -EBADMSG);
    assert_int_equal(record_decode(buf, 39, STORE_SLOTS_MAX, &h), -EBADMSG);
    assert_int_equal(record_decode(buf, len, ANY_SLOT, &h), -EBADMSG); /* beyond the device */
    assert_int_equal(record_decode(buf, len, ANY_SLOT + 1, &h), 0);
    assert_int_equal(record_with(0, 0), -EBADMSG);
    assert_int_equal(record_with(0, RECORD_FULL), -EBADMSG);  /* has holes, and CLEAR */
    assert_int_equal(record_with(0, RECORD_PURGE), -EBADMSG); /* has anything */
    assert_int_equal(record_with(0, RECORD_DROPS), -EBADMSG);
    assert_int_equal(record_with(1, 0x80), -EBADMSG);
    assert_int_equal(record_with(1, 7), 0);
    assert_int_equal(record_with(1, RECORD_PREPARE), 0);
    assert_int_equal(record_with(1, RECORD_PREPARE | RECORD_KEEP), -EBADMSG);
    assert_int_equal(record_with(1, RECORD_PREPARE | RECORD_COMMIT), -EBADMSG);
    assert_int_equal(record_with(1, RECORD_COMMIT), -EBADMSG); /* has runs */
    assert_int_equal(record_with(1, RECORD_BOTH), -EBADMSG);   /* no full one */
    assert_int_equal(record_with(2, 2), -EBADMSG);
    assert_int_equal(record_with(4, 4), -EBADMSG);     /* as long, and one crc too many */
    assert_int_equal(record_with(48, 2), -EBADMSG);    /* runs overlap */
    assert_int_equal(record_with(55, 0x80), -EBADMSG); /* settled holes */
    assert_int_equal(record_with(63, 0x40), -EBADMSG); /* prepared, in a delta */
    assert_int_equal(record_with(57, 1), -EBADMSG);    /* beyond the object */
    assert_int_equal(record_with(41, 2), -EBADMSG);    /* more blocks than crcs */
}

/* One run, with bits 56 to 63 of its word as given; its crc is 7. */
static int zeros_with(enum record_kind kind, uint32_t flags, uint64_t slot, uint8_t top,
                      struct record_head *out)
{
    struct record_head h = {
        .kind = kind, .flags = flags, .runs_count = 1, .crcs_count = 2, .id = {1, 2}, .version = 5};
    uint8_t buf[64];

    record_run_put(buf, 0, &(struct record_run){4, 2, slot, false, false});
    buf[RECORD_HEADER + 7] |= top;
    record_head_encode(buf, &h);
    record_crc_put(buf, &h, 0, 7);
    record_crc_put(buf, &h, 1, 7);
    return record_decode(buf, record_size(1, 2, 0, false), STORE_SLOTS_MAX, out);
}

static void zeros_are_slot_0_with_bit_61_and_settled(void **state)
{
    struct record_head h;
    struct record_run run;
    uint8_t buf[64] = {0};
    (void)state;

    record_run_put(buf, 0, &(struct record_run){4, 2, SLOT_ZEROS, true, false});
    assert_true(get_u64(buf + RECORD_HEADER) == ((uint64_t)5 << 61 | 1 << 8 | 4));
    record_run_get(buf, 0, &run);
    assert_true(run.first == 4 && run.count == 2 && run.slot == SLOT_ZEROS && run.settled);

    assert_int_equal(zeros_with(RECORD_FULL, 0, 0, 0xa0, &h), 0);
    assert_true(h.has_zeros);
    assert_int_equal(zeros_with(RECORD_DELTA, RECORD_CLEAR, 0, 0xa0, &h), 0);
    assert_true(h.has_zeros);
    assert_int_equal(zeros_with(RECORD_DELTA, 0, 9, 0x80, &h), 0);
    assert_false(h.has_zeros);
    assert_int_equal(zeros_with(RECORD_FULL, 0, 0, 0x20, &h), -EBADMSG); /* not settled */
    assert_int_equal(zeros_with(RECORD_FULL, 0, 9, 0xa0, &h), -EBADMSG); /* with a slot */
    assert_int_equal(zeros_with(RECORD_DELTA, RECORD_PREPARE, 0, 0xa0, &h), -EBADMSG);
    assert_int_equal(zeros_with(RECORD_DELTA, 0, 0, 0, &h), -EBADMSG); /* holes have no crcs */
}

/* What is in block 0; prepared: a hole there, and data in block 1. */
static uint32_t both_record(uint8_t *buf, bool prepared_first, uint64_t version)
{
    struct record_head h = {
        .kind = RECORD_FULL,
        .flags = RECORD_BOTH,
        .runs_count = 3,
        .crcs_count = 2,
        .id = {1, 2},
        .version = 5,
    };
    uint32_t at = prepared_first ? 2 : 0;

    record_run_put(buf, at, &(struct record_run){0, 1, 1000, true, false});
    record_run_put(buf, prepared_first ? 0 : 1, &(struct record_run){0, 1, 0, false, true});
    record_run_put(buf, prepared_first ? 1 : 2, &(struct record_run){1, 1, 1001, false, true});
    record_head_encode(buf, &h);
    record_crc_put(buf, &h, 0, 1);
    record_crc_put(buf, &h, 1, 2);
    record_prepared_put(buf, &h, &(struct record_prepared){version, false, true});
    return record_size(3, 2, 0, true);
}

static void a_full_record_may_have_a_prepared_part(void **state)
{
    uint8_t buf[256];
    struct record_head h;
    struct record_prepared p;
    uint32_t len = both_record(buf, false, 6);
    (void)state;

    assert_int_equal(record_decode(buf, len, 2000, &h), 0);
    record_prepared_get(buf, &h, &p);
    assert_true(p.version == 6 && !p.clear && p.deleted);
    assert_int_equal(record_decode(buf, len - 16, 2000, &h), -EBADMSG);
    buf[1] = 0; /* as long, and nothing says that there is one */
    assert_int_equal(record_decode(buf, len, 2000, &h), -EBADMSG);
    len = both_record(buf, true, 6);
    assert_int_equal(record_decode(buf, len, 2000, &h), -EBADMSG);
    len = both_record(buf, false, 0);
    assert_int_equal(record_decode(buf, len, 2000, &h), -EBADMSG);
    len = both_record(buf, false, 6);
    buf[len - 8] = 4;
    assert_int_equal(record_decode(buf, len, 2000, &h), -EBADMSG);
}

static uint64_t floor_with(uint64_t seq, uint64_t floor)
{
    uint8_t buf[256];
    struct record_head h = {.kind = RECORD_DELTA, .dedups_count = 1, .id = {1, 2}};
    struct store_dedup d;

    record_head_encode(buf, &h);
    record_dedup_put(buf, &h, 0, &(struct store_dedup){9, seq, 11});
    record_floor_put(buf, &h, 0, floor);
    record_dedup_get(buf, &h, 0, &d);
    assert_true(d.client == 9 && d.seq == seq && d.version == 11);
    return record_floor_get(buf, &h, 0);
}

static void a_request_says_how_far_below_it_the_floor_is(void **state)
{
    (void)state;
    assert_int_equal(floor_with(10, 0), 0); /* not known */
    assert_int_equal(floor_with(10, 1), 1);
    assert_int_equal(floor_with(10, 10), 10);
    assert_int_equal(floor_with(10, 11), 11);
    assert_int_equal(floor_with(10, 500), 11); /* as far as this record can say */
    assert_int_equal(floor_with(70000, 70002 - 65535), 70002 - 65535);
    assert_int_equal(floor_with(70000, 70001 - 65535), 0); /* too far to be said */
    assert_int_equal(floor_with(STORE_SEQ_MAX - 1, STORE_SEQ_MAX - 9), STORE_SEQ_MAX - 9);
}

static void a_purge_is_its_header(void **state)
{
    uint8_t buf[64] = {0};
    struct record_head h = {.kind = RECORD_PURGE, .id = {1, 2}, .pg = 3};
    (void)state;

    record_head_encode(buf, &h);
    assert_int_equal(record_decode(buf, RECORD_HEADER, 100, &h), 0);
    buf[6] = 1;
    assert_int_equal(record_decode(buf, RECORD_HEADER + RECORD_DEDUP, 100, &h), -EBADMSG);
}

static void drops_name_records(void **state)
{
    static const uint64_t seqs[] = {7, 0x1234567890};
    static const uint8_t expected[] = {
        4, 0, 0, 0, 2, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 0x90, 0x78, 0x56, 0x34, 0x12, 0, 0, 0,
    };
    uint8_t buf[64];
    (void)state;

    drops_encode(buf, seqs, 2);
    assert_memory_equal(buf, expected, sizeof(expected));
    assert_int_equal(drops_size(2), sizeof(expected));
    assert_int_equal(drops_decode(buf, 24), 2);
    assert_int_equal(drops_get(buf, 1), 0x1234567890);
    assert_int_equal(drops_decode(buf, 16), -EBADMSG);
    assert_int_equal(drops_decode(buf, 4), -EBADMSG);
    put_u32(buf + 4, RECORD_DROPS_MAX + 1);
    assert_int_equal(drops_decode(buf, drops_size(RECORD_DROPS_MAX + 1)), -EBADMSG);
    put_u32(buf, RECORD_FULL);
    assert_int_equal(drops_decode(buf, 24), -EBADMSG);
}

/* ---- The paged format ---- */

/* Its window wraps around the area, and it has grown twice. */
static struct superblock paged_super(void)
{
    struct superblock sb = any_super();

    sb.is_paged = true;
    sb.ring_blocks = 600;
    sb.ring_spare = 1800;
    sb.window_first = 2300;
    sb.window_base = 4700;
    sb.grown_from[sb.growths++] = 16384;
    sb.grown_from[sb.growths++] = 21384;
    sb.blocks = 21385;
    return sb;
}

static void a_paged_superblock_keeps_the_older_fields(void **state)
{
    static const uint64_t fields[][2] = {{56, 16384}, {72, 2400},   {368, 2300},  {376, 600},
                                         {384, 4700}, {392, 21384}, {400, 21385}, {408, 0}};
    struct superblock sb = paged_super();
    uint8_t block[STORE_BLOCK], again[STORE_BLOCK];
    (void)state;

    superblock_encode(&sb, block);
    assert_true(get_u32(block + 8) == 5 && get_u32(block + 364) == 2);
    for (size_t i = 0; i < COUNT_OF(fields); i++)
        assert_int_equal(get_u64(block + fields[i][0]), fields[i][1]);
    assert_int_equal(superblock_decode(block, &sb), 0);
    superblock_encode(&sb, again);
    assert_memory_equal(block, again, STORE_BLOCK);
}

struct field_rule {
    uint32_t at, value;
    int result;
};

static void a_paged_superblock_keeps_every_rule(void **state)
{
    static const struct field_rule rules[] = {
        {364, 3, -EINVAL},       {364, 129, -EINVAL},      {368, 2400, -EINVAL},
        {368, 2329, -EINVAL},    {368, 2328, 0},           {368, 1871, -EINVAL},
        {368, 1800, 0},          {376, 255, -EINVAL},      {376, 2401, -EINVAL},
        {376, 2400, 0},          {388, 1u << 31, -EINVAL}, {392, 16384, -EINVAL},
        {404, 1 << 13, -EINVAL}, {2048, 2, -ENOTSUP},      {2048, 1, -EINVAL},
    };
    uint8_t block[STORE_BLOCK];
    (void)state;

    for (size_t i = 0; i < COUNT_OF(rules); i++) {
        struct superblock sb = paged_super();
        superblock_encode(&sb, block);
        put_u32(block + rules[i].at, rules[i].value);
        super_seal(block);
        assert_int_equal(superblock_decode(block, &sb), rules[i].result);
    }
}

static void an_upgraded_superblock_keeps_every_rule(void **state)
{
    static const struct field_rule rules[] = {
        {1416, 1, 0},     {1416, 0, -EINVAL}, {1416, 3, -ENOTSUP},       {1420, 0, -EINVAL},
        {1420, 8, 0},     {1420, 9, -EINVAL}, {1428, 1u << 31, -EINVAL}, {1424, 0, -EINVAL},
        {8, 7, -ENOTSUP},
    };
    uint8_t block[STORE_BLOCK];
    struct superblock sb = any_super();
    (void)state;

    sb.is_upgraded = true;
    superblock_encode(&sb, block);
    assert_int_equal(get_u32(block + 8), 6);
    assert_true(superblock_decode(block, &sb) == 0 && sb.is_upgraded && !sb.is_paged);
    for (size_t i = 0; i < COUNT_OF(rules); i++) {
        sb = paged_super();
        sb.is_upgraded = true;
        sb.boot = 9;
        sb.behind_boot = 3;
        sb.log_first = 5000;
        superblock_encode(&sb, block);
        put_u32(block + rules[i].at, rules[i].value);
        super_seal(block);
        assert_int_equal(superblock_decode(block, &sb), rules[i].result);
        assert_true(rules[i].result < 0 || (sb.is_paged && sb.log_first == 5000));
    }
}

static void a_copy_that_missed_the_upgrade_does_not_count(void **state)
{
    struct superblock sb = any_super();
    uint8_t blocks[SUPER_COPIES][STORE_BLOCK] = {{0}};
    uint32_t copy;
    (void)state;

    superblock_encode(&sb, blocks[0]);
    sb.is_upgraded = true;
    superblock_encode(&sb, blocks[2]);
    assert_int_equal(scan_supers((uint8_t *)blocks, sb.blocks, &sb, &copy), 0);
    assert_true(copy == 2 && sb.is_upgraded);
}

static void the_window_and_the_growths_divide_the_device(void **state)
{
    static const struct slot_range reserved[] = {{0, 1},     {1, 500},   {2301, 100}, {8192, 1},
                                                 {16383, 1}, {21383, 1}, {21384, 1}};
    static const struct slot_range zones[] = {{501, 1800}, {16384, 100}};
    const struct superblock sb = paged_super();
    struct slot_range found[SUPER_RANGES_MAX];
    (void)state;

    assert_int_equal(superblock_reserved(&sb, found), COUNT_OF(reserved));
    assert_memory_equal(found, reserved, sizeof(reserved));
    assert_int_equal(superblock_zones(&sb, found), COUNT_OF(zones));
    assert_memory_equal(found, zones, sizeof(zones));
    assert_true(ring_slot(&sb, 4700) == 2301 && ring_contiguous(&sb, 4700) == 100);
    assert_true(ring_slot(&sb, 4800) == 1 && ring_contiguous(&sb, 4800) == 500);
    assert_int_equal(ring_slot(&sb, 5300), 2301);
}

static void a_copy_that_missed_a_change_of_geometry_does_not_count(void **state)
{
    struct superblock old = paged_super(), sb = paged_super();
    uint8_t blocks[SUPER_COPIES][STORE_BLOCK] = {{0}};
    uint32_t copy;
    (void)state;

    old.blocks = old.grown_from[--old.growths];
    superblock_encode(&old, blocks[0]);
    superblock_encode(&sb, blocks[2]);
    sb.boot++; /* a client's data, in the middle of the larger device */
    superblock_encode(&sb, blocks[1]);
    assert_int_equal(scan_supers((uint8_t *)blocks, sb.blocks, &old, &copy), 0);
    assert_true(copy == 2 && old.blocks == sb.blocks);
}

static void a_paged_block_keeps_every_rule(void **state)
{
    static const struct field_rule rules[] = {
        {76, 3840, 0}, {76, 3848, -EINVAL}, {80, 1, 0},    {80, 3, -EINVAL},
        {80, 6, 0},    {80, 8, -EINVAL},    {88, 900, 0},  {88, 901, -EINVAL},
        {116, 256, 0}, {116, 257, -EINVAL}, {120, 900, 0}, {120, 901, -EINVAL},
    };
    static const uint8_t address[] = {1, 0, 0, 0, 0, 0x40, 3, 0, 0, 0,
                                      4, 0, 0, 0, 2, 0,    0, 0, 0, 0};
    struct block_head h = {.seq = 900,
                           .tail = 1,
                           .old_version = BLOCK_VERSION_PAGED,
                           .group_index = 1},
                      out;
    uint8_t block[STORE_BLOCK];
    (void)state;

    h.checkpoint = (struct tree_address){((uint64_t)1 << 46) + 1, 2, 3, 4};
    for (size_t i = 0; i < COUNT_OF(rules); i++) {
        block_seal(block, &h);
        assert_memory_equal(block + 96, address, sizeof(address));
        put_u32(block + rules[i].at, rules[i].value);
        put_u32(block + 84, crc32c(crc32c(0, block, 84), block + 88, STORE_BLOCK - 88));
        assert_int_equal(block_open(block, 0, &out), rules[i].result);
        if (rules[i].result == 0)
            assert_memory_equal(&out.checkpoint, &h.checkpoint, sizeof(h.checkpoint));
    }
}

static void a_block_of_a_parity_run_keeps_every_rule(void **state)
{
    static const struct field_rule rules[] = {
        {80, 0x305, 0},        {80, 0x301, -EINVAL}, {80, 0xf01, 0},       {80, 0xf05, -EINVAL},
        {80, 0x1001, -EINVAL}, {80, 0x304, -EINVAL}, {80, 0x307, -EINVAL}, {76, 8, -EINVAL},
        {116, 3, -EINVAL},     {116, 4, 0},          {116, 1027, 0},       {116, 1028, -EINVAL},
        {4, 4, -EINVAL},       {4, 6, -ENOTSUP},
    };
    struct block_head out, h = {.seq = 2000,
                                .tail = 1,
                                .flags = BLOCK_PARITY | BLOCK_CONTINUES,
                                .group_index = 20,
                                .run_index = 3};
    uint8_t block[STORE_BLOCK] = {0};
    (void)state;

    for (size_t i = 0; i < COUNT_OF(rules); i++) {
        block_seal(block, &h);
        assert_true(get_u32(block + 4) == 5 && get_u32(block + 80) == 0x305);
        put_u32(block + rules[i].at, rules[i].value);
        block_reseal(block);
        assert_int_equal(block_open(block, 0, &out), rules[i].result);
    }
}

static int take_with(uint32_t flags, uint32_t dedups, bool settled)
{
    struct record_head h = {RECORD_TAKE, flags, 1, 1, dedups, .has_crcs2 = true};
    uint8_t buf[128];

    memset(buf, 1, sizeof(buf));
    record_run_put(buf, 0, &(struct record_run){0, 1, 1000, settled, false});
    record_crc_put(buf, &h, 0, 0xa1);
    record_crc2_put(buf, &h, 0, 0xb2);
    record_head_encode(buf, &h);
    assert_true(buf[0] == 5 && buf[1] == (flags | 128));
    assert_true(get_u64(buf + 48) == 0xa1 && get_u64(buf + 56) == 0xb2);
    return record_decode(buf, record_length(&h), STORE_SLOTS_MAX, &h);
}

static void the_records_of_a_paged_store_keep_every_rule(void **state)
{
    uint8_t buf[STORE_BLOCK] = {0};
    struct record_lost lost = {{7, 0, 8, 9}, (const uint8_t *)"row", 3};
    uint64_t history;
    (void)state;

    assert_int_equal(take_with(0, 0, true), 0);
    assert_int_equal(take_with(0, 0, false), -EBADMSG);
    assert_int_equal(take_with(0, 1, true), -EBADMSG);
    assert_int_equal(take_with(RECORD_BOTH, 0, true), -EBADMSG);

    stable_encode(buf, 77, (struct stable_pair[]){{1, 2}, {3, 4}}, 2);
    assert_int_equal(stable_decode(buf, 48, &history), 2);
    assert_true(history == 77 && stable_get(buf, 1).pg == 3 && get_u64(buf + 40) == 4);
    assert_int_equal(stable_decode(buf, 40, &history), -EBADMSG);
    put_u32(buf + 4, RECORD_STABLE_MAX + 1);
    assert_int_equal(stable_decode(buf, stable_size(RECORD_STABLE_MAX + 1), &history), -EBADMSG);

    assert_int_equal(lost_encode(buf, &lost), 27);
    assert_int_equal(lost_decode(buf, 27, &lost), 0);
    assert_true(lost.page.slot == 7 && lost.row == buf + 24 && lost.row_len == 3);
    assert_int_equal(lost_decode(buf, 24, &lost), -EBADMSG);
    assert_int_equal(lost_decode(buf, 25 + RECORD_LOST_ROW_MAX, &lost), -EBADMSG);
}

static void the_second_checksum_is_half_of_crc_64_jones(void **state)
{
    uint8_t block[STORE_BLOCK];
    uint64_t crc = UINT64_MAX;
    (void)state;

    for (uint32_t i = 0; i < STORE_BLOCK; i++) {
        block[i] = (uint8_t)(i % 251);
        crc ^= block[i];
        for (uint32_t bit = 0; bit < 8; bit++)
            crc = crc >> 1 ^ (crc & 1) * 0x95ac9329ac4bc9b5;
    }
    assert_int_equal(block_crc2(block), (uint32_t)~crc);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_superblock_lies_there_byte_by_byte),
        cmocka_unit_test(a_superblock_with_any_byte_changed_is_none),
        cmocka_unit_test(a_superblock_keeps_every_rule),
        cmocka_unit_test(room_for_a_log_device_takes_version_4_and_ends_before_the_middle),
        cmocka_unit_test(the_first_kind_of_ring_block_lies_there_byte_by_byte),
        cmocka_unit_test(a_ring_block_lies_there_byte_by_byte),
        cmocka_unit_test(a_ring_block_keeps_every_rule),
        cmocka_unit_test(data_in_the_middle_of_a_device_that_has_grown_is_no_newer_superblock),
        cmocka_unit_test(pieces_come_back_in_order_and_know_their_place),
        cmocka_unit_test(a_piece_keeps_every_rule),
        cmocka_unit_test(a_record_lies_there_byte_by_byte),
        cmocka_unit_test(a_record_keeps_every_rule),
        cmocka_unit_test(zeros_are_slot_0_with_bit_61_and_settled),
        cmocka_unit_test(a_full_record_may_have_a_prepared_part),
        cmocka_unit_test(a_request_says_how_far_below_it_the_floor_is),
        cmocka_unit_test(a_purge_is_its_header),
        cmocka_unit_test(drops_name_records),
        cmocka_unit_test(a_paged_superblock_keeps_the_older_fields),
        cmocka_unit_test(a_paged_superblock_keeps_every_rule),
        cmocka_unit_test(an_upgraded_superblock_keeps_every_rule),
        cmocka_unit_test(a_copy_that_missed_the_upgrade_does_not_count),
        cmocka_unit_test(the_window_and_the_growths_divide_the_device),
        cmocka_unit_test(a_copy_that_missed_a_change_of_geometry_does_not_count),
        cmocka_unit_test(a_paged_block_keeps_every_rule),
        cmocka_unit_test(a_block_of_a_parity_run_keeps_every_rule),
        cmocka_unit_test(the_records_of_a_paged_store_keep_every_rule),
        cmocka_unit_test(the_second_checksum_is_half_of_crc_64_jones),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
