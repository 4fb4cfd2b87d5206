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
 */

#ifndef TRANSFER_DIFF_H
#define TRANSFER_DIFF_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "meta/map/map.h"

enum { DIFF_HEAD_MAX = 12 + 2 * (5 + META_NAME_MAX) + 9, DIFF_RECORD = 17 };

struct diff_head {
    char from[META_NAME_MAX], to[META_NAME_MAX]; /* snapshot names; empty if absent */
    bool has_size;
    uint64_t size;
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
