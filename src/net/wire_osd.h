/*
 * What clients say to OSDs (endpoint NET_OSD/id, kinds 1..19). Bodies have a fixed layout, and all
 * numbers are little-endian. Of the frame's header, pg, epoch (the sender's map), to_incarnation
 * and revision are used.
 *
 * Body of OSD_WRITE, OSD_READ and OSD_ZERO
 *    0 u64 image    8 u64 object   16 u32 image epoch   20 u32 flags
 *   24 u32 offset  28 u32 len      (within the object, any bytes, not only whole blocks; len > 0)
 *   32 u64 client  40 u64 seq      48 u64 floor (every seq below it is answered; READ: all three 0)
 *   56 u32 crc[]   WRITE only: crc32c_block() of each piece; a piece is the part of the data that
 *                  lies in one block of 4 KiB
 * The data of WRITE is the len bytes. READ is answered with a u32 crc[] of the pieces as the body,
 * and len bytes as the data (holes are zeros). ZERO makes the range read as zeros, and frees the
 * whole blocks in it.
 *
 * A write with the flag WIRE_OSD_RESERVE may use space that is kept back from others, because what
 * it records gives space back: the database of a volume does so. ZERO with the flag WIRE_OSD_TRIM
 * is a hint: the client expects nothing of the range until it writes there, and
 * parts of blocks may stay as they are. ZERO with the flag WIRE_OSD_TAIL deletes what a shrink has
 * removed, and is refused (-EINVAL) once that is done.
 *
 * Body of OSD_FENCE (R11)
 *    0 u64 image    8 u32 image epoch   12 u32 number of the first PG   16 u32 count   20 u32 attempt
 * The answer has a bit for each PG, lowest first. It is set if the PG is served here, nothing of an
 * older epoch of the image is in flight, and nothing of one will be started. With the number of an
 * attempt at a snapshot: … nothing of the image at all, until that has ended. With the number of a
 * layer, and WIRE_FENCE_FLATTENS beside the number of PGs as the epoch: … the layer has all that is below it.
 *
 * A READ of a snapshot has its number as seq. READ or ROWS with the flag WIRE_OSD_NEAR is
 * for a member that does not lead (C17). It answers if its copy is complete, by a map that is at least of
 * the header's revision; -ETIMEDOUT, to READ: its device is slow. Each answer has the revision of the map by which it was given.
 *
 * READ of a replicated object with the flag WIRE_OSD_DIGEST has a u64 digest of all of the object's
 * layers at the end of its answer's body (C27); -EAGAIN: the object is being changed. The primary answers with nothing
 * else. With WIRE_OSD_NEAR too, a member sends whatever it has, complete or not.
 *
 * READ with the flag WIRE_OSD_STORED_CRCS lets the OSD send the stored CRC-32C of a block without
 * computing it, once the block's second checksum has matched. The client checks the CRC-32C in any case. If that fails,
 * it asks again without the flag, so that the OSD finds and repairs the damage.
 *
 * With the flag WIRE_OSD_FRESH (feature level 6), a primary answers READ, ROWS, EXTENTS and OBJECTS, and a ZERO that finds
 * nothing, only under leases that it has requested after their arrival (R7). HOLES has that flag in its count.
 *
 * Body of OSD_PEN, for the primary of the image's first object
 *    0 u64 image    8 u32 image epoch
 * Status 0: nobody else gets the pen for WIRE_PEN_STAY_MS after the question was sent.
 *
 * The body of OSD_ROOM has for each pool that has reached its quota
 *    0 u32 pool    4 u64 bytes that it holds
 * An OSD believes its own node. The answer's body is struct wire_osd_room, a u64 each; but
 * scrub_permille and flags are a u32 each.
 *
 * Body of OSD_HOLES: which of these objects hold nothing?
 *    0 u64 image    8 u64 first object   16 u32 image epoch   20 u32 count (of one file's)
 * The answer's body:
 *    0 u32 so many of them were looked at
 *    4 u32 ms: for so long after the question was sent, nobody else gets the pen; 0: who knows
 *    8 u32 crc32c of the data
 * Its data has a bit for each of those, lowest first. It is set if the object's PG is served here, no
 * block of the object is there, and nobody is changing that. So whoever asks all OSDs knows of every
 * hole; of the others nothing is said.
 * With the flag WIRE_HOLES_FAR in the count (feature level 6), the answer's body goes on:
 *   12 u32 the *gap*, which may exceed the count: among so many objects from the first on, the PGs that the
 *          OSD leads have only holes. 0 if it cannot tell, or its map is not of the header's revision
 *
 * Body of OSD_EXTENTS: what have these objects of one PG, and what has changed?
 *    0 as of OSD_READ, of the first object, from its beginning to its end
 *   56 u32 the snapshot since which; 0: since there was nothing
 *   60 u32 count   64 u32 from one object to the next
 *   68 u32 reach: 0, or how many objects to look at if the first `count` are empty
 * The answer's body is a u32 count, of those that were looked at, one at least, and a u32 crc32c of
 * the data. That has two bitmaps for each object, with a bit for each of its blocks, lowest first:
 * something may be there; it may have changed. What was cleared is known as surely as by a READ.
 * An answer without data, to a question with a reach, counts objects that are empty and unchanged.
 * With the flag WIRE_OSD_CHANGES, they may be only unchanged.
 * With WIRE_OSD_COARSE, all bits of an object may be set if its entry would cost a seek.
 * With WIRE_OSD_ALL_PGS, the stride is 1, and the question is about those of the objects
 * that the OSD leads, in any PG, by the map of the header's revision. The answer has no data. It counts
 * objects in a row, of which those are all empty and unchanged; 0 if the OSD cannot tell.
 *
 * Body of OSD_OBJECTS: which objects of this PG may have changed?
 *    0 as of OSD_EXTENTS, of any object of the PG; count and stride are 0
 *   72 u64 the cursor of the last answer; 0: from the beginning
 * The answer's body is a u64 cursor, which is 0 at the end, and a u32 crc32c of the data. That has a u64
 * for each object. Objects may be named twice. One that was in its layer all the while is named.
 *
 * Body of OSD_ROWS: what one shard has of a range of whole blocks (E17).
 *    0 as of OSD_READ; the primary is asked with the flag WIRE_OSD_LEADS   56 u32 position
 * The answer's body:
 *    0 u64 the name of what shows there; WIRE_ROWS_HOLE: nothing does, and no data comes
 *    8 u32 wire_rows_sum() of the rows' checksums, which are seeded with the row
 * Its data is the shard's rows of the range, if it has any. Only the primary's name is as sure as a READ.
 *
 * Body of OSD_USAGE: a u64 for each layer, as the store names it. The answer's data
 * is how many blocks each of them has on this OSD, a u64 each.
 *
 * Body of OSD_MERGES: how far are these merges, in these PGs?
 *    0 u32 pool    4 u32 how many PGs the pool has    8 u32 how many merges follow, at least one
 *   12 for each merge: u32 number of the upper layer, u32 number of the lower layer
 *      to the end: a u32 number for each PG, at least one
 * The answer's body has a byte for each merge: enum wire_merge_report. -EAGAIN: the pool has another
 * number of PGs here.
 *
 * Status
 *   0
 *   -EAGAIN       not now, or not here: look at the newest map and try again
 *   -ESTALE       like -EAGAIN, and the receiver has another incarnation now
 *   -ENOENT       the image does not exist (any more)
 *   -ENOSPC, -EINVAL
 *   -EBADMSG      a crc did not match: send again
 *   -EPERM        the client is fenced
 *   -EKEYREVOKED  the epoch of the image is over (R11): no attempt was executed
 *   -ECANCELED    seq is below the floor or outside the window (R10): never executed
 *   -EBUSY        too much is in flight: try again
 */

#ifndef NET_WIRE_OSD_H
#define NET_WIRE_OSD_H

#include <stdbool.h>

#include "base/bytes.h"
#include "base/crc32c.h"

enum {
    WIRE_OSD_WRITE = 1,
    WIRE_OSD_READ = 2,
    WIRE_OSD_ZERO = 3,
    WIRE_OSD_FENCE = 4,
    WIRE_OSD_ROOM = 5,
    WIRE_OSD_HOLES = 6,
    WIRE_OSD_EXTENTS = 7,
    WIRE_OSD_USAGE = 8,
    WIRE_OSD_ROWS = 9,
    WIRE_OSD_OBJECTS = 10,
    WIRE_OSD_PEN = 11,
    WIRE_OSD_MERGES = 12,
    WIRE_OSD_CLIENT_LAST = 19
};

enum {
    WIRE_BLOCK = 4096,
    WIRE_OSD_IO_SIZE = 56,     /* of the fixed part */
    WIRE_OSD_PIECES_MAX = 257, /* 1 MiB unaligned */
    WIRE_OSD_WINDOW = 1024,    /* seqs a client may have between its floor and its newest (R10) */
    WIRE_OSD_RESERVE = 1,
    WIRE_OSD_TRIM = 2,
    WIRE_OSD_LEADS = 4,
    WIRE_OSD_NEAR = 8,
    WIRE_OSD_TAIL = 16,
    WIRE_OSD_CHANGES = 32,
    WIRE_OSD_DIGEST = 64,
    WIRE_OSD_STORED_CRCS = 128,
    WIRE_OSD_COARSE = 256,
    WIRE_OSD_ALL_PGS = 512,
    WIRE_OSD_FRESH = 1 << 16, /* above WIRE_HOLES_MAX */
    WIRE_OSD_FLAGS_AT = 20,
    WIRE_DIGEST_SIZE = 8,
    WIRE_ROWS_SIZE = 60,
    WIRE_ROWS_ANSWER = 12,
    WIRE_ROWS_HOLE = 0,
    WIRE_FENCE_SIZE = 24,
    WIRE_FENCE_FLATTENS = 1 << 30,
    WIRE_ROOM_SIZE = 104, /* and for each pool */
    WIRE_ROOM_POOL_SIZE = 12,
    WIRE_ROOM_OVER_SIZE = 12,
    WIRE_ROOM_USED_BITS = 36,  /* of its u64: blocks. The others: MiB in the trash */
    WIRE_ROOM_POOLS_MAX = 32,  /* those with a quota first */
    WIRE_FENCE_PGS_MAX = 4096, /* of one message: the answer needs no buffer */
    WIRE_HOLES_SIZE = 24,
    WIRE_HOLES_MAX = 32768, /* objects that one question is about */
    WIRE_HOLES_ANSWER = 12,
    WIRE_HOLES_FAR = 1 << 17, /* above WIRE_OSD_FRESH */
    WIRE_HOLES_FAR_ANSWER = 16,
    WIRE_NEAR_LEN_MAX = 128 << 10,
    WIRE_PEN_SIZE = 12,
    WIRE_PEN_STAY_MS = 50, /* what an answer promises at most */
    WIRE_EXTENTS_SIZE = 72,
    WIRE_EXTENTS_ANSWER = 8,
    WIRE_OBJECTS_CURSOR = WIRE_EXTENTS_SIZE,
    WIRE_OBJECTS_SIZE = WIRE_OBJECTS_CURSOR + 8,
    WIRE_OBJECTS_ANSWER = 12,
    WIRE_OBJECTS_MAX = 4096, /* of one answer */
    WIRE_USAGE_MAX = 8192,   /* layers */
};

struct wire_osd_io {
    uint64_t image, object;
    uint32_t image_epoch, flags, offset, len;
    uint64_t client, seq, floor;
    /* Not on the wire. What the OSD's map says of the image (osd/layers/layers.c): */
    uint64_t head;     /* the layer that is written to */
    bool is_held;      /* a snapshot is being taken */
    bool is_read_only; /* the image is */
};

static inline void wire_osd_io_put(uint8_t *p, const struct wire_osd_io *io)
{
    put_u64(p, io->image);
    put_u64(p + 8, io->object);
    put_u32(p + 16, io->image_epoch);
    put_u32(p + 20, io->flags);
    put_u32(p + 24, io->offset);
    put_u32(p + 28, io->len);
    put_u64(p + 32, io->client);
    put_u64(p + 40, io->seq);
    put_u64(p + 48, io->floor);
}

static inline void wire_osd_io_get(const uint8_t *p, struct wire_osd_io *io)
{
    io->image = get_u64(p);
    io->object = get_u64(p + 8);
    io->image_epoch = get_u32(p + 16);
    io->flags = get_u32(p + 20);
    io->offset = get_u32(p + 24);
    io->len = get_u32(p + 28);
    io->client = get_u64(p + 32);
    io->seq = get_u64(p + 40);
    io->floor = get_u64(p + 48);
}

/* 0 if the body is too short to have any. */
static inline uint32_t wire_osd_flags(struct slice body)
{
    return body.len >= WIRE_OSD_FLAGS_AT + 4 ? get_u32(body.base + WIRE_OSD_FLAGS_AT) : 0;
}

struct wire_osd_fence {
    uint64_t image;
    uint32_t image_epoch, first, count;
    uint32_t attempt;
};

static inline void wire_osd_fence_put(uint8_t *p, const struct wire_osd_fence *f)
{
    put_u64(p, f->image);
    put_u32(p + 8, f->image_epoch);
    put_u32(p + 12, f->first);
    put_u32(p + 16, f->count);
    put_u32(p + 20, f->attempt);
}

static inline void wire_osd_fence_get(const uint8_t *p, struct wire_osd_fence *f)
{
    f->image = get_u64(p);
    f->image_epoch = get_u32(p + 8);
    f->first = get_u32(p + 12);
    f->count = get_u32(p + 16);
    f->attempt = get_u32(p + 20);
}

enum {
    WIRE_MERGES_SIZE = 12,
    WIRE_MERGE_SIZE = 8,
    WIRE_MERGES_PG_SIZE = 4,
    WIRE_MERGES_MAX = 256, /* in one question: the answer needs no buffer */
};

enum wire_merge_report {
    WIRE_MERGE_PENDING,     /* none of the others is known */
    WIRE_MERGE_LOWER_USED,  /* the lower layer may have data */
    WIRE_MERGE_LOWER_EMPTY, /* it has none in any of the PGs */
    WIRE_MERGE_UPPER_EMPTY, /* the upper layer has none left in any of the PGs */
    WIRE_MERGE_LAST = WIRE_MERGE_UPPER_EMPTY
};

struct wire_merge {
    uint32_t upper, lower;
};

/* A decoded question, which points into its body. */
struct wire_osd_merges {
    uint32_t pool, pg_count;
    uint32_t merges_count, pgs_count;
    const uint8_t *body;
};

static inline size_t wire_osd_merges_size(uint32_t merges_count, uint32_t pgs_count)
{
    return WIRE_MERGES_SIZE + (size_t)merges_count * WIRE_MERGE_SIZE +
           (size_t)pgs_count * WIRE_MERGES_PG_SIZE;
}

/* Writes all but the numbers of the PGs. */
static inline void wire_osd_merges_put(uint8_t *p, uint32_t pool, uint32_t pg_count,
                                       const struct wire_merge *merges, uint32_t merges_count)
{
    put_u32(p, pool);
    put_u32(p + 4, pg_count);
    put_u32(p + 8, merges_count);
    for (uint32_t i = 0; i < merges_count; i++) {
        put_u32(p + wire_osd_merges_size(i, 0), merges[i].upper);
        put_u32(p + wire_osd_merges_size(i, 0) + 4, merges[i].lower);
    }
}

/* Returns false if the body is malformed. */
static inline bool wire_osd_merges_get(struct slice body, struct wire_osd_merges *q)
{
    if (body.len < WIRE_MERGES_SIZE || body.len % WIRE_MERGES_PG_SIZE != 0)
        return false;
    q->body = body.base;
    q->pool = get_u32(q->body);
    q->pg_count = get_u32(q->body + 4);
    q->merges_count = get_u32(q->body + 8);
    if (q->merges_count == 0 || q->merges_count > WIRE_MERGES_MAX ||
        body.len < wire_osd_merges_size(q->merges_count, 1))
        return false;
    q->pgs_count =
        (uint32_t)((body.len - wire_osd_merges_size(q->merges_count, 0)) / WIRE_MERGES_PG_SIZE);
    return true;
}

static inline struct wire_merge wire_merges_item(const struct wire_osd_merges *q, uint32_t index)
{
    const uint8_t *p = q->body + wire_osd_merges_size(index, 0);

    return (struct wire_merge){get_u32(p), get_u32(p + 4)};
}

static inline uint32_t wire_merges_pg(const struct wire_osd_merges *q, uint32_t index)
{
    return get_u32(q->body + wire_osd_merges_size(q->merges_count, index));
}

/* Flags of struct wire_osd_room. */
enum {
    WIRE_ROOM_REFUSES_MOVES =
        1, /* it has lately had no space for a PG that was to be copied to it */
    WIRE_ROOM_PURGES_MOVED = 2, /* `used` includes PGs that have moved away, and are being purged */
};

struct wire_osd_room {
    uint64_t size, used;  /* bytes for data, and those in use */
    uint64_t total, left; /* bytes that clients can write: in all, and now. 0 left: -ENOSPC */
    /* The same in objects of one block: the log of the OSD may be full of them before its data
     * area is. */
    uint64_t small_total, small_left;
    uint64_t freeing; /* of `used`: deleted images */
    /* What it is at besides: objects that it has still to copy to others, and how many thousandths
     * of one a second; how far the round of its scrub is, and when that began. */
    uint64_t recovery_left, recovery_rate_milli;
    uint64_t scrub_permille, scrub_started_s;
    /* A layer that gets what is below it, and in how many PGs that this OSD leads it has all. */
    uint64_t flattens, flattened_pgs;
    uint32_t flags;
};

struct wire_room_pool {
    uint32_t pool;
    uint64_t used;    /* bytes of its images on this OSD */
    uint64_t trashed; /* … of those that are in the trash */
};

static inline void wire_room_pool_put(uint8_t p[WIRE_ROOM_POOL_SIZE],
                                      const struct wire_room_pool *r)
{
    put_u32(p, r->pool);
    put_u64(p + 4, r->used / WIRE_BLOCK | ((r->trashed + 0xfffff) >> 20) << WIRE_ROOM_USED_BITS);
}

static inline void wire_room_pool_get(const uint8_t p[WIRE_ROOM_POOL_SIZE],
                                      struct wire_room_pool *r)
{
    r->pool = get_u32(p);
    const uint64_t both = get_u64(p + 4);
    r->used = (both & ((UINT64_C(1) << WIRE_ROOM_USED_BITS) - 1)) * WIRE_BLOCK;
    r->trashed = both >> WIRE_ROOM_USED_BITS << 20;
}

static inline void wire_osd_room_put(uint8_t p[WIRE_ROOM_SIZE], const struct wire_osd_room *r)
{
    put_u64(p, r->size);
    put_u64(p + 8, r->used);
    put_u64(p + 16, r->total);
    put_u64(p + 24, r->left);
    put_u64(p + 32, r->small_total);
    put_u64(p + 40, r->small_left);
    put_u64(p + 48, r->freeing);
    put_u64(p + 56, r->recovery_left);
    put_u64(p + 64, r->recovery_rate_milli);
    put_u32(p + 72, (uint32_t)r->scrub_permille);
    put_u32(p + 76, r->flags);
    put_u64(p + 80, r->scrub_started_s);
    put_u64(p + 88, r->flattens);
    put_u64(p + 96, r->flattened_pgs);
}

static inline void wire_osd_room_get(const uint8_t p[WIRE_ROOM_SIZE], struct wire_osd_room *r)
{
    r->size = get_u64(p);
    r->used = get_u64(p + 8);
    r->total = get_u64(p + 16);
    r->left = get_u64(p + 24);
    r->small_total = get_u64(p + 32);
    r->small_left = get_u64(p + 40);
    r->freeing = get_u64(p + 48);
    r->recovery_left = get_u64(p + 56);
    r->recovery_rate_milli = get_u64(p + 64);
    r->scrub_permille = get_u32(p + 72);
    r->flags = get_u32(p + 76);
    r->scrub_started_s = get_u64(p + 80);
    r->flattens = get_u64(p + 88);
    r->flattened_pgs = get_u64(p + 96);
}

struct wire_osd_holes {
    uint64_t image, first;
    uint32_t image_epoch, count;
};

static inline void wire_osd_holes_put(uint8_t *p, const struct wire_osd_holes *h)
{
    put_u64(p, h->image);
    put_u64(p + 8, h->first);
    put_u32(p + 16, h->image_epoch);
    put_u32(p + 20, h->count);
}

static inline void wire_osd_holes_get(const uint8_t *p, struct wire_osd_holes *h)
{
    h->image = get_u64(p);
    h->first = get_u64(p + 8);
    h->image_epoch = get_u32(p + 16);
    h->count = get_u32(p + 20);
}

struct wire_osd_extents {
    struct wire_osd_io io;
    uint32_t since, count, stride, reach;
};

static inline void wire_osd_extents_put(uint8_t *p, const struct wire_osd_extents *e)
{
    wire_osd_io_put(p, &e->io);
    put_u32(p + 56, e->since);
    put_u32(p + 60, e->count);
    put_u32(p + 64, e->stride);
    put_u32(p + 68, e->reach);
}

static inline void wire_osd_extents_get(const uint8_t *p, struct wire_osd_extents *e)
{
    wire_osd_io_get(p, &e->io);
    e->since = get_u32(p + 56);
    e->count = get_u32(p + 60);
    e->stride = get_u32(p + 64);
    e->reach = get_u32(p + 68);
}

/* Bytes of one object's bitmap. */
static inline uint32_t wire_extents_bitmap(uint32_t object_size)
{
    return (object_size / WIRE_BLOCK + 7) / 8;
}

/* Begins with 0, and takes the rows in their order. */
static inline uint32_t wire_rows_sum(uint32_t sum, uint32_t crc)
{
    uint8_t bytes[4];

    put_u32(bytes, crc);
    return crc32c(sum, bytes, sizeof(bytes));
}

/* Pieces of [offset, offset + len), len > 0. */
static inline uint32_t wire_pieces(uint32_t offset, uint32_t len)
{
    return (offset + len - 1) / WIRE_BLOCK - offset / WIRE_BLOCK + 1;
}

#endif /* NET_WIRE_OSD_H */
