/*
 * What OSDs say to each other (endpoint NET_OSD/id, kinds 20..39). Bodies are fixed little-endian.
 * The frame's header carries the PG, its epoch, the receiver's incarnation and the revision of the
 * sender's map (R3).
 *
 * SUB_WRITE   primary -> member: apply one write
 *      0  u64 image
 *      8  u64 object
 *     16  u64 version
 *     24  u64 previous version of the object; 0: there was none, or a deletion
 *     32  u64 W
 *     40  u64 floor of tombstones: older ones may go
 *     48  u64 client
 *     56  u64 seq
 *     64  u64 the client's floor
 *     72  u32 offset
 *     76  u32 len, whole blocks
 *     80  u32 kind (WIRE_SUB_*)
 *     84  u8 1 + position; 0: of a whole copy. A shard prepares the version, and len may be 0
 *     85  u8 1: of an activation. Then W is 0, and in place of the floor is the number of its round
 *     86  u16 0
 *     88  u32 crc[len / 4096], of a write only
 *   Data: `len` bytes, of a write only.
 *   Answer: nothing, or a space report if the disk is nearly full. -EUCLEAN: the object is unknown.
 *
 * LEASE       primary -> member: grant leases
 *      0  u32 count
 *      4  u32 ms for which a lease is used
 *      8  per PG: u64 pg, u32 epoch, u32 flags, u64 W, u64 floor of tombstones
 *   The flag WIRE_LEASE_COMPLETE: the receiver is in S, and in the life in which its copy was checked.
 *   Answer: two bits per PG, lowest first: 0 refused, 1 granted, 2 granted and the store is full,
 *   3 granted and its reserve is nearly full too. Then a space report and a load report, if the answer
 *   stays within 512 bytes.
 *
 * RELEASE     deposed primary -> member: it uses no lease of these PGs below this epoch any more
 *      0  u32 count
 *      4  u32 0
 *      8  per PG: u64 pg, u32 epoch, u32 0
 *
 * SHARD_READ  member -> member of a coded PG: rows of one shard
 *      0  u64 object
 *      8  u32 first row
 *     12  u32 rows
 *     16  u32 position
 *     20  u32 layers
 *     24  per layer, from the top: u64 image, u64 digest of version and rows
 *   Answer: u32 crc[rows]. Data: the rows.
 *
 * SHARD_SUM   primary -> member: the same, of one layer and row 0. That row stands for all (code_sum_rows()).
 *
 * QUERY       candidate -> member (R6b): no body; of a coded PG u64 the number of the round
 *   Answer: u64 W.
 *
 * LIST        candidate or primary -> member: what have you above this version?
 *      0  u64 version
 *      8  u64 position[2], from the last answer. Without one: a number as of a PUSH, or 0. Pushes and
 *         rounds before it are refused from now on, so that what is listed stays true. Then W, or 0
 *     24  u32 started: there was an answer
 *     28  u32 joins (1: to bring the member up to date)
 *     32  optional, from level 4, member -> member: a range. Only keys in it are listed, and only by
 *         a member whose replica is complete in this epoch
 *   Answer:
 *      0  u32 count
 *      4  u32 flags (WIRE_LIST_*); below level 4 only MORE
 *      8  u64 position[2]
 *     24  u64 highest version, tombstones too, of what this chunk went past because it is not above
 *     32  u64 image of that; 0 if it is the newest version that an unknown range may have held
 *     40  per object: u64 image, u64 object, u64 version, u16 flags (WIRE_ITEM_*), u16 shard,
 *         u32 dedups; if it is prepared: u64 the version that is committed, u32 first row and u32 rows
 *         that it changes; then per dedup: u64 client, u64 seq, u64 version
 *
 * FETCH       candidate or primary -> member: one object
 *      0  u64 image
 *      8  u64 object
 *     16  u64 version above which dedups are wanted
 *     24  u64 optional, from level 2: the only block that is wanted. From level 4, UINT64_MAX: all,
 *         with stand-ins for those that cannot be read (store/lost.h)
 *   Answer: an object state, see below. Data: its blocks.
 *
 * PUSH        candidate or primary -> member: hold this object
 *      0  u64 number: pushes of a PG only count up
 *      8  u32 how (WIRE_PUSH_*)
 *     12  u32 0; from level 2, 1: the state has no blocks, and is only for who has its version
 *     16  u64 digest of what it replaces, to mend only. To prepare: u32 first row, u32 rows; the state
 *         has these rows, or none if they become holes
 *     24  an object state. Data: its blocks.
 *   Answer: a load report, if it has succeeded.
 *
 * COMPARE     primary -> member, or member -> primary: this is what I have
 *      0  u32 count
 *      4  u32 0
 *      8  per object: u64 image, u64 object, u64 version, u64 digest
 *   Answer: u64 bits, of the objects that differ here; of a single one also u64 version and u64
 *   digest: what is here (store.h).
 *
 * RESERVE     primary -> newcomer, from level 3: keep other copies out of this space
 *      0  u64 bytes that are still to come; it replaces the PG's last reservation
 *      8  u8 optional, from level 4: the priority (WIRE_RESERVE_*)
 *   No answer but the status: -ENOSPC if they do not fit, -EBUSY if too many copies are under way.
 *
 * A space report, from level 4
 *      0  u8 the first tier that has blocks left (osd/space.h)
 *      1  u8 the first tier that has log space left
 *      2  u16 MiB that the receiver may have in flight to this disk
 *
 * A load report, from level 4
 *      0  u8 flags (WIRE_LOAD_*); unknown ones are ignored
 *
 * HOLD        member -> primary, from level 4: hold back this object's writes while I repair it
 *      0  u64 image
 *      8  u64 object
 *     16  u64 1: hold; 0: release. Either ends the sender's previous hold
 *   No answer but the status, once no write is in flight: -EBUSY if another member has a hold.
 *
 * INHERIT     primary -> joiner, from level 4: what you lack in this range is unknown
 *      0  a range
 *   No answer but the status, once that is durable.
 *
 * A range
 *      0  u8 first key[24]
 *     24  u8 end key[24]
 *     48  u64 the newest version that it may have held
 *
 * An object state
 *      0  u64 image
 *      8  u64 object
 *     16  u64 version
 *     24  u32 deleted
 *     28  u32 blocks
 *     32  u32 dedups
 *     36  u32 1 + position; 0: a whole copy
 *     40  u64 version above which the dedups are
 *     48  u64 present[4], a bit per block
 *     80  u32 crc[blocks], padded to 8 bytes
 *         then per dedup: u64 client, u64 seq, u64 version
 */

#ifndef OSD_WIRE_H
#define OSD_WIRE_H

#include "net/wire_osd.h"

enum {
    WIRE_SUB_WRITE = 20,
    WIRE_LEASE = 21,
    WIRE_RELEASE = 22,
    WIRE_QUERY = 23,
    WIRE_LIST = 24,
    WIRE_FETCH = 25,
    WIRE_PUSH = 26,
    WIRE_COMPARE = 27,
    WIRE_SHARD_READ = 28,
    WIRE_SHARD_SUM = 29,
    WIRE_RESERVE = 30,
    WIRE_HOLD = 35,
    WIRE_INHERIT = 36,
};

enum {
    WIRE_SUB_WRITE_SIZE = 88,
    WIRE_LEASE_HEAD = 8,
    WIRE_LEASE_ITEM = 32,
    WIRE_LEASE_COMPLETE = 1,
    WIRE_RELEASE_ITEM = 16,
    WIRE_LIST_SIZE = 32,
    WIRE_RANGE_SIZE = 56,
    WIRE_LIST_RANGE_SIZE = WIRE_LIST_SIZE + WIRE_RANGE_SIZE,
    WIRE_LIST_HEAD = 40,
    WIRE_LIST_ITEM = 32,
    WIRE_LIST_PREPARED = 16,
    WIRE_SHARD_READ_HEAD = 24,
    WIRE_SHARD_READ_ITEM = 16,
    WIRE_DEDUP_SIZE = 24,
    WIRE_FETCH_SIZE = 24,
    WIRE_FETCH_BLOCK_SIZE = 32,
    WIRE_PUSH_HEAD = 24,
    WIRE_HOLD_SIZE = 24,
    WIRE_COMPARE_HEAD = 8,
    WIRE_COMPARE_ITEM = 32,
    WIRE_COMPARE_MAX = 64,
    WIRE_STATE_SIZE = 80,
    WIRE_RESERVE_SIZE = 8,
    WIRE_SPACE_SIZE = 4,
    WIRE_LOAD_SIZE = 1,
};

enum { WIRE_LOAD_CLIENTS = 1 }; /* they have used this disk lately, so recovery yields */

enum {
    WIRE_RESERVE_ROUTINE, /* stops before the trash would be purged */
    WIRE_RESERVE_LAST,    /* the PG has lost all redundancy: up to the clients' limit */
    WIRE_RESERVE_BLOCKED, /* it takes no writes without this member: half of the reserve too */
};

enum {
    WIRE_SUB_DATA = 1,
    WIRE_SUB_ZERO,
    WIRE_SUB_DELETE,
    WIRE_SUB_COVER,  /* zeros that hide a layer below */
    WIRE_SUB_BACK,   /* a shard forgets this version, which it has prepared */
    WIRE_SUB_CHANGE, /* as DATA, but it is added to the rows that a shard of parity has (E7) */
};

enum {
    WIRE_LIST_MORE = 1,        /* there is another chunk */
    WIRE_LIST_UNKNOWN = 2,     /* an unknown range hides a part of what was asked for */
    WIRE_LIST_LOGS_STABLE = 4, /* the member's W survives a restart */
    WIRE_LIST_INEXACT = 8, /* deleted images may hide the newest live object that is not listed */
};

enum {
    WIRE_ITEM_DELETED = 1,
    WIRE_ITEM_PREPARED = 2,
    WIRE_ITEM_WAS_DELETED = 4, /* by the version that is committed */
    WIRE_ITEM_HOLES = 8,       /* is what the prepared version makes of its rows */
};

/* Without its dedup records. WIRE_LIST_ITEM bytes of it are there. */
static inline size_t wire_list_item_size(const uint8_t *item)
{
    return WIRE_LIST_ITEM + ((item[24] & WIRE_ITEM_PREPARED) != 0 ? WIRE_LIST_PREPARED : 0);
}

enum {
    WIRE_PUSH_ACTIVATION = 1,
    WIRE_PUSH_RECOVERY = 2,
    WIRE_PUSH_MEND = 3,    /* onto exactly what has this digest, by a member of S */
    WIRE_PUSH_PREPARE = 4, /* from level 5: a held version, onto what the last push has brought */
};

#endif /* OSD_WIRE_H */
