/* Any bytes as a page of an SQLite database, and as a record. Whatever is accepted lies within them. */

#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"
#include "volume/salvage/page.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { HEAD_BYTES = 24 };

static void check_within(struct slice part, struct slice whole)
{
    const uint8_t *start = part.base, *begin = whole.base;

    check(part.len == 0 || (start >= begin && start + part.len <= begin + whole.len));
}

static void try_record(struct slice payload)
{
    struct record r;

    if (!salvage_record_parse(payload, &r))
        return;
    check(r.count > 0 && r.count <= RECORD_VALUES_MAX);
    for (uint32_t i = 0; i < r.count; i++)
        check_within(r.values[i].bytes, payload);
}

static void try_page(const uint8_t *bytes, uint32_t number)
{
    struct page p;

    if (!salvage_page_parse(bytes, number, &p))
        return;
    for (uint32_t i = 0; i < p.cells_count; i++) {
        const struct cell cell = salvage_page_cell(&p, i);
        check(cell.local.len <= cell.payload_len && cell.payload_len <= RECORD_BYTES_MAX);
        check_within(cell.local, (struct slice){bytes, PAGE_BYTES});
        try_record(cell.local);
    }
}

/* A short input supplies both ends of the page, where its header and its cells are. */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size > PAGE_BYTES)
        return 0;
    uint8_t *bytes = mem_zalloc(PAGE_BYTES);
    const size_t head = size < HEAD_BYTES ? size : HEAD_BYTES;

    try_record((struct slice){data, size});
    memcpy(bytes + PAGE_BYTES - (size - head), data + head, size - head);
    memcpy(bytes, data, head);
    try_page(bytes, 2);
    memcpy(bytes + 100, data, head);
    try_page(bytes, 1);
    free(bytes);
    return 0;
}
