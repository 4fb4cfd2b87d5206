/*
 * The messages that copy whole objects (osd/recovery/copy.c). osd/wire.h defines the terms.
 *
 *   FETCH    send me one object. The reply's body is its state, and the data its blocks
 *   PUSH     store this object. The data is its blocks. A successful reply has a load report
 *            (report.h)
 *   RESERVE  primary -> joiner: keep space for this PG's copies. The reply is
 *            empty: -ENOSPC if they do not fit, -EBUSY if too many copies are under way
 *
 * Decoders return false if the body is malformed.
 */

#ifndef OSD_WIRE_COPY_H
#define OSD_WIRE_COPY_H

#include "osd/ec/code.h"
#include "osd/wire/report.h"

enum {
    WIRE_STATE_SIZE = 80, /* without checksums and dedup records */
    WIRE_FETCH_SIZE = 24,
    WIRE_FETCH_BLOCK_SIZE = 32,
    WIRE_PUSH_HEAD = 24,
    WIRE_RESERVE_SIZE = 9,
    OSD_DEDUPS_MAX = 4096, /* dedup records of one object in one message */
};

/* ---- An object's state: everything but its data ---- */

struct osd_state {
    struct store_id id;
    uint64_t version;
    bool deleted;
    uint8_t shard;   /* 1 + position; 0: a replica */
    uint32_t blocks; /* that are present */
    uint32_t dedups_count;
    uint64_t dedup_above;                    /* `dedups` has the records above this version */
    uint64_t present[STORE_BLOCKS_MAX / 64]; /* a bit for each block */
    uint32_t crcs[STORE_BLOCKS_MAX];         /* of the present blocks, without gaps */
    struct store_dedup dedups[OSD_DEDUPS_MAX];
};

/* The beginning of a state, which can be decoded without memory for the rest. */
struct wire_state_name {
    struct store_id id;
    uint64_t version;
};

size_t wire_state_size(uint32_t blocks, uint32_t dedups);
struct slice wire_state_encode(struct osd_state *st, uint8_t *out);
bool wire_state_decode(struct slice body, struct osd_state *st);
bool wire_state_peek(struct slice body, struct wire_state_name *name); /* checks only the length */

/* ---- FETCH ---- */

/* As the block: all blocks, with stand-ins for unreadable ones (store/lost.h). */
#define WIRE_FETCH_STAND_INS UINT64_MAX

struct wire_fetch {
    struct store_id id;
    uint64_t dedup_above; /* dedup records above this version are wanted */
    bool has_block;
    uint64_t block; /* the only one that is wanted, or WIRE_FETCH_STAND_INS */
};

struct slice wire_fetch_encode(struct wire_fetch m, uint8_t out[WIRE_FETCH_BLOCK_SIZE]);
bool wire_fetch_decode(struct slice body, struct wire_fetch *m);

/* ---- PUSH ---- */

enum {
    WIRE_PUSH_ACTIVATION = 1,
    WIRE_PUSH_RECOVERY = 2,
    WIRE_PUSH_MEND = 3,    /* a member of S repairs a replica that has the expected digest */
    WIRE_PUSH_PREPARE = 4, /* a held version, on top of the last push */
};

struct wire_push {
    uint64_t number; /* the pushes of a PG only count up */
    uint32_t how;    /* WIRE_PUSH_* */
    /* The state has no blocks, and is only for a receiver that has its version. */
    bool is_of_records;
    uint64_t expect; /* of MEND: the digest of the replica that it replaces */
    /* Of PREPARE: the rows that the version changes. The state has them, or none if they become holes. */
    struct code_rows rows;
    struct osd_state *state; /* the caller's memory, also for decoding */
};

struct slice wire_push_encode(struct wire_push m, uint8_t *out);
bool wire_push_decode(struct slice body, struct wire_push *m);
bool wire_push_peek(struct slice body, struct wire_state_name *name); /* checks only the length */

/* ---- RESERVE ---- */

enum {
    WIRE_RESERVE_ROUTINE, /* stops before the trash would be purged */
    WIRE_RESERVE_LAST,    /* the PG has lost all redundancy: up to the clients' limit */
    WIRE_RESERVE_BLOCKED, /* the PG takes no writes without this member: half of the reserve too */
};

struct wire_reserve {
    uint64_t bytes;   /* that are still to come; this replaces the PG's last reservation */
    uint8_t priority; /* WIRE_RESERVE_* */
};

struct slice wire_reserve_encode(struct wire_reserve m, uint8_t out[WIRE_RESERVE_SIZE]);
bool wire_reserve_decode(struct slice body, struct wire_reserve *m);

#endif /* OSD_WIRE_COPY_H */
