/*
 * The messages that carry sub-writes in batches (osd/batch.h), from feature level 6.
 *
 *   BATCH    primary -> member: 2 to WIRE_BATCH_MAX *parts*, each of which is a SUB_WRITE with its
 *            own PG and epoch. Their blocks are the frame's data, in order. The reply has their
 *            results, and comes when all have ended. If its status is not 0, no part was begun.
 *   RESULTS  member -> primary: some parts of this batch have ended, and the others are late.
 *            It names the primary's incarnation. -ENOENT: the batch is no longer awaited.
 *
 * A batch of one needs no envelope, so it is sent as the SUB_WRITE itself.
 *
 * Decoders return false if the body is malformed.
 */

#ifndef OSD_WIRE_BATCH_H
#define OSD_WIRE_BATCH_H

#include "osd/wire/report.h"

enum {
    WIRE_BATCH_MAX = 16, /* parts */
    WIRE_BATCH_HEAD = 8,
    WIRE_BATCH_PART_HEAD = 16, /* before the body of each SUB_WRITE */
    WIRE_RESULTS_HEAD = 16,
    WIRE_RESULTS_SIZE_MAX = WIRE_RESULTS_HEAD + 2 * WIRE_BATCH_MAX,
};

struct wire_batch_part {
    uint64_t pg;
    uint32_t epoch;
    uint16_t body_len;
    uint16_t blocks; /* of the frame's data */
    const uint8_t *body;
};

struct wire_batch {
    uint64_t number; /* by which RESULTS names it */
    uint32_t count;
    struct wire_batch_part parts[WIRE_BATCH_MAX];
};

/* `out` has space for the head, and for each part's head and body. */
struct slice wire_batch_encode(struct wire_batch *m, uint8_t *out);
/* The parts point into `body`. Their own bodies are not checked. */
bool wire_batch_decode(struct slice body, uint32_t data_len, struct wire_batch *m);

enum { WIRE_RESULT_PENDING = UINT16_MAX, WIRE_RESULT_MAX = 4095 };

/* The body of RESULTS, and of the reply to a BATCH. */
struct wire_results {
    uint64_t number;
    uint16_t count;
    bool has_report;
    struct wire_space_report report;
    uint16_t errors[WIRE_BATCH_MAX]; /* of each part: 0, its errno, or WIRE_RESULT_PENDING */
};

struct slice wire_results_encode(struct wire_results *m, uint8_t out[WIRE_RESULTS_SIZE_MAX]);
bool wire_results_decode(struct slice body, struct wire_results *m);

#endif /* OSD_WIRE_BATCH_H */
