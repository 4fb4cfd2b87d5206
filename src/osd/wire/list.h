/*
 * The messages by which an OSD learns which objects another one has. osd/wire.h defines the terms.
 *
 *   QUERY    candidate -> member: promise this epoch, and tell your W (R6b)
 *   LIST     candidate or primary -> member or joiner: list your objects above a version. The reply
 *            is one chunk of the list
 *   INHERIT  primary -> joiner: whatever you lack in this range of keys is unknown, not absent. The
 *            range's last root (4 bytes) follows it, unless that is 0. The reply is empty, and comes
 *            once that is durable
 *
 * A *joiner* is an OSD that is being recovered into S. An *unknown range* has the keys of a lost
 * index page. Decoders return false if the body is malformed.
 */

#ifndef OSD_WIRE_LIST_H
#define OSD_WIRE_LIST_H

#include "osd/ec/code.h"
#include "osd/wire/layout.h"

enum {
    WIRE_QUERY_SIZE = 8, /* of its reply too */
    WIRE_LIST_SIZE = 32,
    WIRE_RANGE_SIZE = 56,
    WIRE_INHERIT_MAX = WIRE_RANGE_SIZE + 4,
    WIRE_LIST_RANGE_SIZE = WIRE_LIST_SIZE + WIRE_RANGE_SIZE,
    WIRE_LIST_SIZE_MAX = WIRE_LIST_SIZE + STORE_PG_LANES_MAX / 8,
    WIRE_LIST_HEAD = 40, /* of a chunk */
    WIRE_LIST_ITEM = 32,
    WIRE_LIST_PREPARED = 16,
};
static_assert(WIRE_INHERIT_MAX <= WIRE_LIST_SIZE_MAX, "a recovery has one buffer for both");

/* The flags of a chunk, and those of an item. */
enum {
    WIRE_LIST_MORE = 1,
    WIRE_LIST_UNKNOWN = 2,
    WIRE_LIST_LOGS_STABLE = 4,
    WIRE_LIST_INEXACT = 8
};
enum {
    WIRE_ITEM_DELETED = 1,
    WIRE_ITEM_PREPARED = 2,
    WIRE_ITEM_WAS_DELETED = 4,
    WIRE_ITEM_HOLES = 8
};

static inline bool osd_key_is_before(const struct store_key *a, const struct store_key *b)
{
    return memcmp(a->bytes, b->bytes, sizeof(a->bytes)) < 0;
}

/* ---- QUERY ---- */

struct wire_query {
    uint64_t round; /* of the activation of an erasure-coded PG; 0: the body is empty */
};

struct wire_query_reply {
    uint64_t stable; /* W */
};

struct slice wire_query_encode(struct wire_query m, uint8_t out[WIRE_QUERY_SIZE]);
struct wire_query wire_query_decode(struct slice body); /* any other length counts as empty */
struct slice wire_query_reply_encode(struct wire_query_reply m, uint8_t out[WIRE_QUERY_SIZE]);
bool wire_query_reply_decode(struct slice body, struct wire_query_reply *m);

/* ---- LIST ---- */

struct osd_list_question {
    uint64_t above;
    bool joins;   /* the receiver is being recovered */
    bool goes_on; /* the list continues at `position`. Otherwise `number` and `stable` are sent */
    uint64_t position[2]; /* from the last chunk */
    /* A number as of a PUSH, or 0. The receiver refuses earlier pushes and rounds from now on, so
     * that its list stays true. */
    uint64_t number;
    uint64_t stable; /* W, or 0 */
    /* Between members: only keys in the range are listed, and only by a
     * member whose replica is complete in this epoch. It needs `goes_on`, and excludes `joins`. */
    bool has_range;
    struct store_range range;
    /* Without a range: the live objects of the lanes in `equal` are left out, as
     * by store_cursor.equal_lanes. -EAGAIN unless the receiver's PG has `lanes` lanes. 0: none is. */
    uint16_t lanes;
    const struct store_lanes *equal; /* only to encode; see osd_list_question_lanes() */
};

struct slice osd_list_question_encode(const struct osd_list_question *q, uint8_t *out);
bool osd_list_question_decode(struct slice body, struct osd_list_question *out);
/* The equal lanes of a body that has been decoded. */
void osd_list_question_lanes(struct slice body, struct store_lanes *out);

struct osd_list_chunk {
    uint32_t count;        /* of items */
    bool has_more;         /* another chunk follows */
    bool has_unknown;      /* an unknown range hides a part of what was asked for */
    bool logs_stable;      /* the sender's W survives a restart */
    bool there_is_inexact; /* deleted images may hide the newest live object that is not listed */
    uint64_t position[2];  /* where the next chunk begins */
    /* The highest version, tombstones too, that this chunk has skipped because it is not above, and
     * its image. That is 0 if the version is the newest that an unknown range may have held. */
    uint64_t below, below_image;
    struct slice items; /* encoded */
};

/* The items must be at out + WIRE_LIST_HEAD already. */
struct slice osd_list_chunk_encode(struct osd_list_chunk chunk, uint8_t *out);
/* Moves the cursor behind the chunk, unless that is malformed. */
bool osd_list_chunk_decode(struct slice answer, struct store_cursor *cursor,
                           struct osd_list_chunk *out);

/* An item of a chunk: one object. */
struct osd_listed {
    struct store_id id;
    uint64_t version;
    bool is_deleted;
    uint16_t shard;   /* 1 + position; 0: a replica */
    bool is_prepared; /* a shard has not committed `version` yet. Only then do these four count: */
    uint64_t committed;    /* the version that a rollback returns to */
    bool was_deleted;      /* `committed` is a deletion */
    struct code_rows rows; /* that `version` changes */
    bool makes_holes;      /* `version` turns these rows into holes */
    uint32_t dedups_count;
    const uint8_t *dedups; /* once decoded: for osd_listed_dedup() */
};

size_t osd_listed_size(const struct osd_listed *l); /* with its dedup records */
void osd_listed_encode(struct osd_listed l, struct store_dedup *dedups, uint8_t *out);
/* Decodes the item at *at, and moves *at behind it. Returns false if there is no whole item, which
 * is an error unless *at is the list's end. */
bool osd_listed_next(struct slice list, size_t *at, struct osd_listed *out);
struct store_dedup osd_listed_dedup(const struct osd_listed *l, uint32_t i);

/* ---- INHERIT ---- */

struct wire_inherit {
    struct store_range range; /* not empty */
};

struct slice wire_inherit_encode(struct wire_inherit m, uint8_t out[WIRE_INHERIT_MAX]);
bool wire_inherit_decode(struct slice body, struct wire_inherit *m);

#endif /* OSD_WIRE_LIST_H */
