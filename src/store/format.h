/*
 * What lies on the device, byte by byte: encoding and decoding, pure. Everything that comes from a device is checked here, and every length before it is
 * used.
 *
 * The device is divided into blocks of 4 KiB. Block 0, the middle one and the last one are superblocks. The ring (the
 * log) begins at block 1, or behind the disk's own log device. All other blocks are slots. Numbers are little-endian.
 *
 * Memory: a view points into the buffer that it was decoded from.
 */

#ifndef STORE_FORMAT_H
#define STORE_FORMAT_H

#include <stdbool.h>

#include "base/bytes.h"
#include "store/store.h"

enum {
    SUPER_COPIES = 3,
    SUPER_VERSION_FIRST = 2,
    SUPER_VERSION_LOGDEV = 3, /* of a store with a log device */
    SUPER_VERSION_SELF = 4,   /* … with room for one before its ring */
    SUPER_VERSION_PAGED = 5,
    SUPER_VERSION =
        6, /* the only one that is formatted; 0.5 also gave it to disks that were not paged */
    SUPER_GROWTHS_MAX = STORE_GROWTHS_MAX,
    SUPER_RANGES_MAX = SUPER_GROWTHS_MAX + SUPER_COPIES + 2,

    RING_BLOCKS_MIN = STORE_LOG_BLOCKS_MIN,
    RING_PART_MIN = 72, /* blocks on either side, where a window wraps around its area */
    BLOCK_VERSION_FIRST = 2,
    BLOCK_VERSION_ZEROS = 3, /* of blocks that have runs of zeros, or follow such a block */
    BLOCK_VERSION_PAGED = 4,
    BLOCK_VERSION = 5, /* the only one that is written: groups end with runs of parity blocks */
    BLOCK_HEADER = 88,
    BLOCK_PAYLOAD = STORE_BLOCK - BLOCK_HEADER,
    PIECE_HEADER = 8,
    PIECE_ALIGN = 8,
    /* A block that holds one piece holds this much of a record. */
    BLOCK_ROOM = BLOCK_PAYLOAD - PIECE_HEADER,
    /* From version 4 on, a block ends early, so that a parity block has space for its own header. */
    PAGED_BLOCK_HEADER = 128,
    PARITY_BYTES = STORE_BLOCK - PAGED_BLOCK_HEADER,
    PAGED_BLOCK_PAYLOAD = PARITY_BYTES - PAGED_BLOCK_HEADER,
    PAGED_BLOCK_ROOM = PAGED_BLOCK_PAYLOAD - PIECE_HEADER,
    PARITY_RUN = 16,
    PARITY_GROUP_MAX = 1024,    /* blocks that one run covers */
    PARITY_OLD_GROUP_MAX = 256, /* … and the single parity block of version 4 */

    RECORD_HEADER = 40,
    RECORD_RUN = 8,
    RECORD_CRC = 4,
    RECORD_DEDUP = 24,
    RECORD_PREPARED = 16,
    RECORD_PLACEMENT = 16, /* of a TAKE, where a FULL has its prepared part */
    RECORD_DEDUPS_MAX = 8192,
    RECORD_DROPS_MAX = 256,                 /* so that a list of drops never leaves its block */
    RECORD_RUNS_MAX = 2 * STORE_BLOCKS_MAX, /* committed and prepared */
    RECORD_BYTES_MAX = RECORD_HEADER + RECORD_RUNS_MAX * (RECORD_RUN + 2 * RECORD_CRC) +
                       RECORD_DEDUPS_MAX * RECORD_DEDUP + RECORD_PREPARED,
};

/* The index keeps places of the ring in 32 bits. */
#define RING_BLOCKS_MAX ((uint64_t)UINT32_MAX - 1)

/* Slots, and so blocks of a device, have 45 bits in a record. */
#define STORE_SLOTS_MAX ((uint64_t)1 << 45)

/* The slot of a block of zeros that is there and takes none (STORE_COVER). In a record this is slot
 * 0 with bit 61. */
#define SLOT_ZEROS STORE_SLOTS_MAX

/* Is something on the device? */
static inline bool slot_is_real(uint64_t slot)
{
    return slot != 0 && slot != SLOT_ZEROS;
}

/* From block to block of a run: 1 where they lie one behind the other. */
static inline uint64_t slot_step(uint64_t slot)
{
    return slot_is_real(slot);
}

/* The second checksum of a block: the low half of its CRC-64/Jones. Never 0, which means none. */
uint32_t block_crc2(const void *data);

static inline uint32_t crc2_from_jones(uint64_t jones)
{
    return (uint32_t)jones != 0 ? (uint32_t)jones : 1;
}

static inline bool block_crc2_matches(const void *data, uint32_t crc2)
{
    return crc2 == 0 || block_crc2(data) == crc2;
}

/* Where a page is, and its checksums. Slot 0: no page, or no mirror.
 * Stored as slot (6), crc (4), crc2 (4), mirror (6). */
struct tree_address {
    uint64_t slot, mirror;
    uint32_t crc, crc2;
};

enum { TREE_ADDRESS_BYTES = 20 };

void tree_address_put(uint8_t *at, const struct tree_address *a);
struct tree_address tree_address_get(const uint8_t *at);

/* ---- Superblock ----
 *
 *       at  bytes
 *        0      8  "SKERRYST"
 *        8      4  version
 *       12      4  which copy, 0 to 2
 *   16, 32  16,16  cluster; uuid of the store
 *   48, 52    4,4  OSD; the largest object to expect, a multiple of 4,096
 *       56      8  blocks of the device when it was formatted, at most 2^45
 *   64, 72    8,8  the ring's area: its first block, and its blocks (at least 256; it ends before the middle)
 *   80, 88    8,4  nonce of this formatting; boots so far
 *   92, 96    4,8  from version 3 on: mark and nonce of its log device
 *      104    256  … and its path or "self", ended by a zero
 *      360      4  the node that last claimed the disk (S14), or 0
 *   Only if it is paged:
 *      364      4  how often it has grown
 *      368  8,8,8  the ring's window (T14): its offset, its length, and the ring block that was first at its beginning
 *      392  8 each the device's blocks after each growth; at most 128
 *     2048  1,024  the key slots (crypt/README.md)
 *   Only in version 6:
 *     1416      4  flags: 1 it is paged; any other counts as a newer version
 *     1420    4,8  the boot that last discarded a log (S20), and the first block of the new log; or 0
 *
 *     4092      4  CRC-32C of all before
 */

struct superblock {
    uint32_t copy;
    uint8_t cluster[16];
    uint8_t uuid[16];
    uint32_t osd;
    uint32_t object_size;
    uint64_t blocks; /* of the device, all of it */
    uint64_t ring_first, ring_blocks;
    uint64_t nonce;        /* of this formatting: older ring blocks carry another */
    uint32_t boot;         /* boots so far */
    uint64_t logdev_nonce; /* 0: it has no log device */
    uint32_t logdev_mark;  /* J5 (logdev.h) */
    uint32_t claimant;     /* the node that last took the disk over (claim.h); 0: none */
    char logdev[STORE_LOGDEV_PATH_MAX];
    bool
        is_upgraded; /* version 6. This and is_paged are false only before the first start (legacy/legacy.h) */

    /*
     * The rest is zero unless the store is paged. Its ring is a window of `ring_blocks` in an area
     * that begins at `ring_first`, and may wrap around the end of that area.
     */
    uint64_t ring_spare;   /* blocks of the area outside the window */
    uint64_t window_first; /* offset of the window in the area */
    uint64_t window_base;  /* the ring block that was first at the beginning of the window */
    uint64_t grown_from[SUPER_GROWTHS_MAX]; /* earlier values of `blocks`, rising */
    uint32_t growths;
    bool is_paged;
    struct key_slots slots;
    uint32_t rewraps; /* how often the slots have changed */
    /* Both are 0 unless a damaged log was discarded. */
    uint32_t behind_boot; /* writes of the boots up to this one may be missing */
    uint64_t log_first;   /* the first block of the log that replaced it */
};

/* The size at formatting, which fixes the places of the three superblocks. */
static inline uint64_t superblock_formatted(const struct superblock *sb)
{
    return sb->growths > 0 ? sb->grown_from[0] : sb->blocks;
}

/* The size after a growth. Its last block keeps the superblock that was written then. */
uint64_t superblock_grown_to(const struct superblock *sb, uint32_t growth);

/* What the blocks of the ring carry. So those of a log that was discarded are no blocks (S20). */
static inline uint64_t ring_nonce(const struct superblock *sb)
{
    return sb->nonce + sb->behind_boot;
}

static inline uint64_t ring_area(const struct superblock *sb)
{
    return sb->ring_blocks + sb->ring_spare;
}

static inline uint64_t ring_window_offset(const struct superblock *sb, uint64_t n)
{
    return (n + sb->ring_blocks - sb->window_base % sb->ring_blocks) % sb->ring_blocks;
}

/* The device block of ring block `n`, or of place `n`. */
static inline uint64_t ring_slot(const struct superblock *sb, uint64_t n)
{
    const uint64_t offset = sb->window_first + ring_window_offset(sb, n);

    return sb->ring_first + (offset < ring_area(sb) ? offset : offset - ring_area(sb));
}

/* How many ring blocks from `n` on are adjacent on the device. Up to RING_PART_MIN blocks never
 * take more than two transfers. */
static inline uint64_t ring_contiguous(const struct superblock *sb, uint64_t n)
{
    const uint64_t in_window = sb->ring_blocks - ring_window_offset(sb, n);
    const uint64_t in_area = sb->ring_first + ring_area(sb) - ring_slot(sb, n);

    return in_window < in_area ? in_window : in_area;
}

struct slot_range {
    uint64_t first, count;
};

/* Both return the number of ranges, which rise and are not empty. Reserved blocks are not slots:
 * superblocks, the ring, and the disk's own log device. Zones are slots that pages prefer. */
uint32_t superblock_reserved(const struct superblock *sb, struct slot_range out[SUPER_RANGES_MAX]);
uint32_t superblock_zones(const struct superblock *sb, struct slot_range out[SUPER_RANGES_MAX]);
bool superblock_window_is_valid(const struct superblock *sb);

/* Where copy `i` lies on a device of `blocks` blocks. */
uint64_t superblock_place(uint64_t blocks, uint32_t i);
void superblock_encode(const struct superblock *sb, uint8_t block[STORE_BLOCK]);
/* 0; -EINVAL: not a superblock, or damaged; -ENOTSUP: of a newer version. */
int superblock_decode(const uint8_t block[STORE_BLOCK], struct superblock *out);

/* For people: what a refused block says where the fields would be, and what it looks like. */
struct block_doubt {
    bool is_zero;   /* all of it */
    bool has_magic; /* it begins like one */
    uint32_t version;
    uint64_t nonce, seq;     /* `seq`: of ring blocks */
    uint32_t crc, crc_found; /* as it says; as it is */
};
void superblock_doubt(const uint8_t block[STORE_BLOCK], struct block_doubt *out);
void block_doubt(const uint8_t block[STORE_BLOCK], struct block_doubt *out); /* of the ring */

/* ---- Ring block: a header, whose fields struct block_head explains, and then pieces ----
 *
 *       at  bytes
 *     0, 4    4,4  "SKRB"; version
 *    8, 16    8,8  nonce; seq
 *   24, 28    4,4  boot; prev_crc
 *       32  8,8,8  mark; tail; durable
 *       56      8  record
 *   64, 72    8,4  scrub_at; scrub_since
 *       76      4  used, a multiple of 8
 *       80      4  flags, and in bits 8 to 11 run_index. All blocks of a run but the last have BLOCK_CONTINUES
 *       84      4  CRC-32C of the block without this field
 *   88, 96   8,20  cut; checkpoint
 * 116, 120    4,8  group_index; published
 *      128         the payload, up to byte 3967; in a parity block, the XOR of its members' first 3,968 bytes
 *
 * In versions 2 and 3 the flags are zero, and the payload lies from byte 88 to the end.
 *
 * A piece has the length of its record (4), its own length (2), flags (2: 1 first, 2 last), its bytes, and zeros to a
 * multiple of 8. Records are numbered without gaps.
 */

/* Numbers of blocks and records are smaller than this; no store lives long enough to reach it. */
#define BLOCK_NUMBERS_MAX ((uint64_t)1 << 63)

enum block_flags {
    BLOCK_PARITY = 1,    /* no pieces, but an XOR of blocks of its group (parity.h) */
    BLOCK_COPIES = 2,    /* its batch has only copies (T9) */
    BLOCK_CONTINUES = 4, /* it counts only together with the next block */
};

struct block_head {
    uint64_t nonce;
    uint64_t seq;         /* 1, 2, …: lies at place seq % ring_blocks */
    uint32_t boot;        /* that wrote it */
    uint32_t prev_crc;    /* `crc` of block seq - 1 */
    uint64_t mark;        /* the data of all records <= mark is durable (S2) */
    uint64_t tail;        /* blocks before it are not needed (S5) */
    uint64_t durable;     /* blocks <= this were durable when it was composed (S12) */
    uint64_t record;      /* number of the record its first piece belongs to */
    uint64_t scrub_at;    /* how far scrub has come (scrub.c) */
    uint32_t scrub_since; /* … and when it began this round: seconds since 1970 */
    uint32_t used;        /* bytes of payload */
    uint32_t crc;         /* set by block_seal() */
    uint32_t old_version; /* 0; or 2 to 4, if an earlier release wrote it */

    /* The rest is zero in versions 2 and 3. */
    uint32_t flags;
    uint32_t group_index; /* blocks of its parity group before it, also those of the run */
    uint32_t run_index;   /* of a parity block: those of its run before it */
    uint64_t cut;         /* of the running checkpoint (T3); 0: none */
    uint64_t published;   /* the first block that named `checkpoint` (T6) */
    struct tree_address checkpoint;
};

static inline bool block_is_parity(const struct block_head *h)
{
    return (h->flags & BLOCK_PARITY) != 0;
}

/* ---- What differs in the blocks of earlier releases ---- */

static inline uint32_t block_version(const struct block_head *h)
{
    return h->old_version != 0 ? h->old_version : BLOCK_VERSION;
}

static inline bool block_is_paged(const struct block_head *h)
{
    return block_version(h) >= BLOCK_VERSION_PAGED;
}

static inline bool block_has_runs(const struct block_head *h)
{
    return h->old_version == 0;
}

static inline uint32_t parity_run_length(const struct block_head *h)
{
    return block_has_runs(h) ? PARITY_RUN : 1;
}

static inline uint32_t block_header(const struct block_head *h)
{
    return block_is_paged(h) ? PAGED_BLOCK_HEADER : BLOCK_HEADER;
}

static inline uint32_t block_payload(const struct block_head *h)
{
    return block_is_paged(h) ? PAGED_BLOCK_PAYLOAD : BLOCK_PAYLOAD;
}

/* ---- Sealing and opening ---- */

/* Complete the block: the payload lies in place, the header is written, the crc computed.
 * Of earlier versions it seals only 4, whose parity blocks a start may have to rebuild. */
void block_seal(uint8_t block[STORE_BLOCK], struct block_head *h);
/* 0; -EINVAL: not a block of this formatting, or damaged; -ENOTSUP: of a newer version. */
int block_open(const uint8_t block[STORE_BLOCK], uint64_t nonce, struct block_head *out);

/*
 * A record consists of one or more pieces in consecutive blocks, and exists if all of them are
 * there. Only the first piece of a block may continue a record of the block before.
 */
struct piece {
    uint64_t seq;    /* of the record: the block's `record` + how many pieces came before */
    uint32_t total;  /* length of the record */
    uint32_t offset; /* of this piece in it */
    uint32_t len;
    const uint8_t *bytes;
};

static inline uint32_t piece_space(uint32_t len)
{
    return PIECE_HEADER + (len + PIECE_ALIGN - 1) / PIECE_ALIGN * PIECE_ALIGN;
}

/* Append to the payload; it must fit. The first piece sets h->record. */
void piece_put(uint8_t block[STORE_BLOCK], struct block_head *h, const struct piece *p);
/* Next piece at *at (from zeros). 1; 0: the end; -EBADMSG. */
struct piece_at {
    uint32_t offset, index;
};
int piece_next(const uint8_t block[STORE_BLOCK], const struct block_head *h, struct piece_at *at,
               struct piece *out);

/* ---- Record ----
 *
 * Kind (1), flags (1), the numbers of runs, CRCs and dedup records (2 each), image, object, PG and version (8 each).
 * A PURGE ends there. Then follow:
 *
 *   runs           a word each, rising: first block (bits 0-7), count - 1 (8-15), slot (16-60), zeros (61),
 *                  prepared (62), settled (63). Holes are only in a DELTA or a prepared part
 *   CRCs           crc32c_block() of each block that is no hole, padded to a multiple of 8
 *   second CRCs    with flag 128: block_crc2() of the same blocks, or 0, padded alike
 *   dedup records  client, seq and version (8 each). The upper 16 bits of the seq say how far the client's floor
 *                  in this PG was known to be below seq + 2; 0: unknown, or too far
 *   prepared part  with RECORD_BOTH: version (8), flags (8: 1 all blocks become holes first, 2 a tombstone)
 *   placement      in a TAKE: pool, modulus, PG count (4 each), run shift and the root's kind (2 each). The
 *                  published catalog may lack it, and a start has no map (T9)
 *
 * The other kinds begin with their kind (4):
 *
 *   DROPS   count (4), record numbers (8 each; at most 256)
 *   STABLE  count (4), history (8), pairs of PG and stable version (8 each)
 *   LOST    the page's address (20; 0 for none), a catalog row of kind 8 or 9 (paged/catalog_row.h)
 */

enum record_kind {
    RECORD_FULL = 1,   /* the object is exactly this */
    RECORD_DELTA = 2,  /* on top of what it was */
    RECORD_PURGE = 3,  /* it is forgotten */
    RECORD_DROPS = 4,  /* these records do not count (S3) */
    RECORD_TAKE = 5,   /* as FULL, all settled: the object leaves the tree in this state (T1) */
    RECORD_STABLE = 6, /* stable versions of PGs */
    RECORD_LOST = 7,   /* a key range has become unknown, or is resolved (T12) */
};

/* Of a whole record, before it is decoded: it may be none of the above. */
static inline enum record_kind record_kind_of(const uint8_t *buf)
{
    return (enum record_kind)buf[0];
}

enum record_flags {
    RECORD_DELETED = 1, /* a tombstone */
    RECORD_CLEAR = 2,   /* DELTA: all blocks become holes first */
    RECORD_KEEP = 4,    /* DELTA: version and tombstone stay as they are */
    /* A DELTA has at most one of these three. PREPARE: `version` and the runs (after CLEAR, and
     * with DELETED) are prepared beside the current version. COMMIT: the prepared version becomes
     * the current one. ROLLBACK: it is forgotten. PREPARE commits a version that was prepared
     * before, or replaces it if it is the same. */
    RECORD_PREPARE = 8,
    RECORD_COMMIT = 16,
    RECORD_ROLLBACK = 32,
    RECORD_BOTH = 64, /* FULL: a prepared part follows */
};

/*
 * Blocks first .. first + count - 1 lie in the slots from `slot` on; slot 0: they are holes;
 * SLOT_ZEROS: they are zeros. `settled`: their data was durable when the record was composed (S7),
 * so a start does not check it: if it rots there, it must not take later, acknowledged writes with
 * it. Zeros always are. `prepared`: the run belongs to the prepared part of a FULL record; these
 * runs come after the others.
 */
struct record_run {
    uint32_t first, count;
    uint64_t slot;
    bool settled, prepared;
};

/* Composed front to back: head, runs, crcs of all blocks but holes, dedup records, prepared part. */
struct record_head {
    enum record_kind kind;
    uint32_t flags;
    uint32_t runs_count;
    uint32_t crcs_count;
    uint32_t dedups_count; /* DROPS: sequence numbers */
    bool has_zeros;        /* found by record_decode() */
    bool has_crcs2;        /* second checksums follow the crcs; stored as flag 128 */
    struct store_id id;
    uint64_t pg;
    uint8_t shard; /* lies in bits 24 to 31 of the PG, which no number of a PG has */
    uint64_t version;
};

/* The prepared part of a FULL record: what its prepared runs are on top of what is. */
struct record_prepared {
    uint64_t version;
    bool clear;   /* all blocks become holes first */
    bool deleted; /* … and the object a tombstone */
};

/* Without second checksums. */
static inline uint32_t record_size(uint32_t runs, uint32_t crcs, uint32_t dedups, bool both)
{
    return RECORD_HEADER + runs * RECORD_RUN + (crcs + crcs % 2) * RECORD_CRC +
           dedups * RECORD_DEDUP + (both ? (uint32_t)RECORD_PREPARED : 0);
}

/* The sections of a record of this head in a buffer of record_length(): to write, or to read. */
void record_head_encode(uint8_t *buf, const struct record_head *h);
/* Checks everything but what a slot number may be. `blocks`: of the device. */
int record_decode(const uint8_t *buf, uint32_t len, uint64_t blocks, struct record_head *out);

static inline uint32_t record_runs_at(void)
{
    return RECORD_HEADER;
}

static inline uint32_t record_crcs_at(const struct record_head *h)
{
    return RECORD_HEADER + h->runs_count * RECORD_RUN;
}

static inline uint32_t record_crcs_size(const struct record_head *h)
{
    return (h->crcs_count + h->crcs_count % 2) * RECORD_CRC;
}

static inline uint32_t record_crcs2_at(const struct record_head *h)
{
    return record_crcs_at(h) + record_crcs_size(h);
}

static inline uint32_t record_dedups_at(const struct record_head *h)
{
    return record_crcs_at(h) + (record_crcs_size(h) << h->has_crcs2);
}

static inline uint32_t record_prepared_at(const struct record_head *h)
{
    return record_dedups_at(h) + h->dedups_count * RECORD_DEDUP;
}

static inline uint32_t record_length(const struct record_head *h)
{
    if (h->kind == RECORD_TAKE)
        return record_prepared_at(h) + RECORD_PLACEMENT;
    return record_prepared_at(h) + ((h->flags & RECORD_BOTH) != 0 ? (uint32_t)RECORD_PREPARED : 0);
}

/* Without `has_crcs2`, these store nothing and return 0. */
static inline void record_crc2_put(uint8_t *buf, const struct record_head *h, uint32_t i,
                                   uint32_t crc2)
{
    if (h->has_crcs2)
        put_u32(buf + record_crcs2_at(h) + (size_t)i * RECORD_CRC, crc2);
}

static inline uint32_t record_crc2_get(const uint8_t *buf, const struct record_head *h, uint32_t i)
{
    return h->has_crcs2 ? get_u32(buf + record_crcs2_at(h) + (size_t)i * RECORD_CRC) : 0;
}

void record_run_put(uint8_t *buf, uint32_t i, const struct record_run *run);
void record_run_get(const uint8_t *buf, uint32_t i, struct record_run *out);
void record_crc_put(uint8_t *buf, const struct record_head *h, uint32_t i, uint32_t crc);
uint32_t record_crc_get(const uint8_t *buf, const struct record_head *h, uint32_t i);
void record_dedup_put(uint8_t *buf, const struct record_head *h, uint32_t i,
                      const struct store_dedup *d);
void record_dedup_get(const uint8_t *buf, const struct record_head *h, uint32_t i,
                      struct store_dedup *out);
void record_prepared_put(uint8_t *buf, const struct record_head *h,
                         const struct record_prepared *p);
void record_prepared_get(const uint8_t *buf, const struct record_head *h,
                         struct record_prepared *out);

/*
 * What was known about the floor of its client in its PG when the record was composed: requests
 * below it will not be retried. It has 16 bits beside the seq, so a floor that is further away is
 * not stored. 0: unknown.
 */
void record_floor_put(uint8_t *buf, const struct record_head *h, uint32_t i, uint64_t floor);
uint64_t record_floor_get(const uint8_t *buf, const struct record_head *h, uint32_t i);

/* DROPS is a record of its own shape: kind, count, sequence numbers. */
static inline uint32_t drops_size(uint32_t count)
{
    return 8 + 8 * count;
}
void drops_encode(uint8_t *buf, const uint64_t *seqs, uint32_t count);
/* How many; -EBADMSG. */
int drops_decode(const uint8_t *buf, uint32_t len);
uint64_t drops_get(const uint8_t *buf, uint32_t i);

/* STABLE: kind, count, history, and that many pairs. */
struct stable_pair {
    uint64_t pg, version;
};

enum { RECORD_STABLE_MAX = 224 }; /* pairs, so that the record is shorter than a block */

static inline uint32_t stable_size(uint32_t count)
{
    return 16 + 16 * count;
}
void stable_encode(uint8_t *buf, uint64_t history, const struct stable_pair *pairs, uint32_t count);
/* The number of pairs, or -EBADMSG. */
int stable_decode(const uint8_t *buf, uint32_t len, uint64_t *history);
struct stable_pair stable_get(const uint8_t *buf, uint32_t i);

/* LOST: kind, a page's address, and a row of the catalog, which validates it. */
struct record_lost {
    struct tree_address page;
    const uint8_t *row; /* key and value */
    uint32_t row_len;
};

enum { RECORD_LOST_HEADER = 4 + TREE_ADDRESS_BYTES, RECORD_LOST_ROW_MAX = 128 };

uint32_t lost_encode(uint8_t *buf, const struct record_lost *lost);         /* returns the length */
int lost_decode(const uint8_t *buf, uint32_t len, struct record_lost *out); /* 0 or -EBADMSG */

#endif /* STORE_FORMAT_H */
