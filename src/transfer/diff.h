/*
 * The format of diffs: the changes of an image between two points in time. It is the format of
 * Ceph's `rbd export-diff`, which many backup tools read
 * (https://docs.ceph.com/en/latest/dev/rbd-diff/). All numbers are little-endian.
 *
 *   "rbd diff v1\n"
 *   'f' u32 length, name               the base snapshot; if absent, the base is an empty image
 *   't' u32 length, name               the end snapshot; if absent, the image itself was exported
 *   's' u64 size                       the image's size at the end
 *   'w' u64 offset, u64 length, data   a range of data
 *   'z' u64 offset, u64 length         a range of zeros
 *   'e'                                the end of the diff
 *
 * The records 'f', 't' and 's' form the *head*. They come in any order, before all others.
 *
 * Skerry adds the lineages of both snapshots (meta/lineage.h) to the head, so that an import can
 * refuse a wrong base before it writes. The format has no room for extensions: an unknown record,
 * or data after the end, makes some readers fail. But a head record that is repeated changes nothing
 * for them. So the head continues with 128 repeats, one for each bit of the two lineages: 's' for
 * 0, and 'f' for 1, or 't' if there is no 'f'. The base comes first, and each lineage starts with its
 * lowest bit. A head with any other number of repeats has no lineages.
 */

#ifndef TRANSFER_DIFF_H
#define TRANSFER_DIFF_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "meta/map/map.h"

enum {
    DIFF_LINEAGE_BITS = 128,
    DIFF_HEAD_MAX = 12 + (2 + DIFF_LINEAGE_BITS) * (5 + META_NAME_MAX) + 9,
    DIFF_RECORD = 17,
};

struct diff_head {
    char from[META_NAME_MAX], to[META_NAME_MAX]; /* snapshot names; empty if absent */
    bool has_size;
    uint64_t size;
    uint64_t from_lineage, to_lineage; /* 0 if unknown, or if the snapshot is absent */
};

/* Encodes the magic and the head. Returns their length. */
size_t diff_put_head(uint8_t dst[DIFF_HEAD_MAX], const struct diff_head *head);
/* Encodes a 'w' record, whose data the caller appends, or a 'z' record. Returns its length. */
size_t diff_put_record(uint8_t dst[DIFF_RECORD], char tag, uint64_t offset, uint64_t len);

/* Returns true if `bytes` begin with the magic of a diff. */
bool diff_has_magic(const void *bytes, size_t len);

struct diff_reader {
    /* Set by the caller. Reads exactly `len` bytes, or returns false. */
    bool (*read)(void *arg, void *dst, size_t len);
    void *arg;

    char tag; /* private: the next record's tag, if it was read ahead; else 0 */
    struct diff_head head;
};

/* Reads the head into r->head. Returns NULL, or a clause that says what is wrong with the
 * stream. */
const char *diff_read_head(struct diff_reader *r);

struct diff_record {
    char tag; /* 'w', 'z' or 'e'. After 'w', the caller must read `len` bytes of data */
    uint64_t offset, len;
};

/* Reads the next record, and checks that it lies within the head's size, if the head has one.
 * Returns NULL, or what is wrong with the stream. */
const char *diff_read_record(struct diff_reader *r, struct diff_record *out);

#endif /* TRANSFER_DIFF_H */
