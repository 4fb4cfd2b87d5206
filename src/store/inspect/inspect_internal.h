/* Inside inspect: what its files share. */

#ifndef STORE_INSPECT_INSPECT_INTERNAL_H
#define STORE_INSPECT_INSPECT_INTERNAL_H

#include "store/inspect/inspect.h"
#include "store/log/replay.h"
#include "store/log/scan.h"

enum { INSPECT_CHUNK = 256 }; /* blocks; also the superblocks are read into it */

struct inspect {
    struct inspect_config config;
    struct loop_file *file;
    struct logdev *logdev; /* NULL: it has none */
    struct inspect_report report;
    struct inspect_image *images;
    uint64_t images_capacity;
    struct store *s; /* an index and a log that nobody serves */
    struct scan scan;
    struct replay replay;
    uint64_t memory; /* what is taken besides the index */
    bool no_memory;  /* … was not there */

    /* Ring blocks that were read last. */
    uint8_t *chunk;
    uint64_t chunk_place;                /* of the ring */
    uint32_t chunk_count;                /* 0: none */
    uint8_t chunk_errors[INSPECT_CHUNK]; /* 1: this one cannot be read */
    uint64_t scrap[INSPECT_TOLD_MAX];    /* places of the ring that are BROKEN, the first ones */
    uint64_t scrap_count;
    uint8_t *slots;               /* of one record */
    uint8_t rebuilt[STORE_BLOCK]; /* by inspect_log_block() */
    struct parity_gap gap;
};

void inspect_find(struct inspect *in, enum inspect_code code, uint64_t place, const char *fmt, ...)
    __attribute__((format(printf, 4, 5)));
#define INSPECT_NO_PLACE UINT64_MAX

/* The block at a place of the ring; NULL: the device gives an error. Valid until the next call. */
const uint8_t *inspect_ring(struct inspect *in, uint64_t place);
/* What lies there; of a VALID one, its header. */
enum inspect_place_state inspect_place(struct inspect *in, uint64_t place, struct block_head *h,
                                       const uint8_t **block);
/* Block `n` of the log, rebuilt from parity if need be; NULL: it is lost. Valid until the next call. */
const uint8_t *inspect_log_block(struct inspect *in, uint64_t n, struct block_head *h);

static inline uint64_t inspect_ring_place(const struct inspect *in, uint64_t seq)
{
    return ring_slot(&in->report.super, seq);
}

/* Calls `each` for each object of the index, headless ones too, in no order. */
void inspect_all(struct inspect *in, void (*each)(struct inspect *in, struct object *o));

/* inspect_paged.c */
bool inspect_load_checkpoint(struct inspect *in); /* before replay. False: the catalog is lost */
void inspect_check_pages(struct inspect *in);     /* after it */

/* inspect_object.c */
struct inspect_view {
    struct inspect_object object;
    struct layout now, changes, next;
};

struct inspect_cursor {
    struct store *store;
    const struct object *resident;
    struct tree_seek seek;
    struct inspect_view view;
    bool has_gaps; /* it has skipped a bad page */
};

void inspect_cursor_init(struct inspect_cursor *c, struct inspect *in); /* a zeroed one */
bool inspect_cursor_next(struct inspect_cursor *c); /* sets `view`. False: the end */
/* False: the catalog cannot place it, so the tree has no entry for it. */
bool inspect_entry_key(struct store *s, const struct store_id *id, struct tree_key *out);

#endif /* STORE_INSPECT_INSPECT_INTERNAL_H */
