/*
 * The difference between two moments of an image, as `rbd export-diff` of Ceph writes it and as many
 * backup tools read it (https://docs.ceph.com/en/latest/dev/rbd-diff/). All numbers are little-endian.
 *
 *   "rbd diff v1\n"
 *   'f' u32 length, name     the snapshot that it begins with; without it: nothing was there
 *   't' u32 length, name     the snapshot that it ends with; without it: the image as it was
 *   's' u64 size             of the image at the end
 *   'w' u64 offset, u64 length, data
 *   'z' u64 offset, u64 length: zeros
 *   'e'                      the end
 *
 * The first three come in any order, before all others.
 */

#ifndef TRANSFER_DIFF_H
#define TRANSFER_DIFF_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "meta/map/map.h"

enum { DIFF_HEAD_MAX = 12 + 2 * (5 + META_NAME_MAX) + 9, DIFF_RECORD = 17 };

struct diff_head {
    char from[META_NAME_MAX], to[META_NAME_MAX]; /* "": none */
    bool has_size;
    uint64_t size;
};

/* Both return how many bytes they have put. */
size_t diff_put_head(uint8_t dst[DIFF_HEAD_MAX], const struct diff_head *head);
/* tag: 'w', and the data follow; or 'z'. */
size_t diff_put_record(uint8_t dst[DIFF_RECORD], char tag, uint64_t offset, uint64_t len);

/* Does a file begin like this? */
bool diff_is_begun(const void *bytes, size_t len);

struct diff_reader {
    /* Set by the caller: reads exactly `len` bytes; false: there are not so many. */
    bool (*read)(void *arg, void *dst, size_t len);
    void *arg;

    char tag; /* private: of the next record, which is read already; 0: it is not */
    struct diff_head head;
};

/* NULL, or what is wrong with the stream: a sentence's end. */
const char *diff_read_head(struct diff_reader *r);

struct diff_record {
    char tag; /* 'w': the caller reads `len` bytes before the next record; 'z'; 'e' */
    uint64_t offset, len;
};

/* It lies within the size that the head names, if it names one. */
const char *diff_read_record(struct diff_reader *r, struct diff_record *out);

#endif /* TRANSFER_DIFF_H */
