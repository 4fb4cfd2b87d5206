/*
 * B-tree pages and records in SQLite's file format (https://www.sqlite.org/fileformat2.html), for
 * pages of 4 KiB without reserved bytes. The bytes may be anything. Pure; fuzzed by
 * tests/fuzz/fuzz_volume_salvage.c.
 */

#ifndef VOLUME_SALVAGE_PAGE_H
#define VOLUME_SALVAGE_PAGE_H

#include <stdbool.h>

#include "base/bytes.h"

enum {
    PAGE_BYTES = 4096,
    PAGE_OVERFLOW_BYTES = PAGE_BYTES - 4, /* of payload, after the number of the next page */
    RECORD_BYTES_MAX = 512 << 10,         /* twice the longest row of a volume */
    RECORD_VALUES_MAX = 24,
};

static inline uint32_t page_u32(const uint8_t *p)
{
    return __builtin_bswap32(get_u32(p));
}

struct page {
    const uint8_t *bytes;
    bool is_leaf;
    bool has_rowids; /* then only leaves have records */
    uint32_t cells_count;
    uint32_t last_child;
    uint32_t pointers_at; /* private */
};

struct cell {
    uint32_t child; /* with the keys before this one */
    int64_t rowid;
    uint32_t payload_len;
    struct slice local; /* the start of the payload */
    uint32_t overflow;  /* the page with its next bytes */
};

/* False unless its cells and free space add up to exactly one page. */
bool salvage_page_parse(const uint8_t bytes[PAGE_BYTES], uint32_t number, struct page *out);
struct cell salvage_page_cell(const struct page *p, uint32_t index);

enum value_type { VALUE_NULL, VALUE_INTEGER, VALUE_BLOB, VALUE_TEXT };

struct value {
    enum value_type type;
    int64_t integer;
    struct slice bytes;
};

struct record {
    uint32_t count;
    struct value values[RECORD_VALUES_MAX];
};

/* False unless its values fill the payload. Floats are refused, since volumes store none. */
bool salvage_record_parse(struct slice payload, struct record *out);

#endif /* VOLUME_SALVAGE_PAGE_H */
