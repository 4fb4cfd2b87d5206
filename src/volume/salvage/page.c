#include "volume/salvage/page.h"

#include <sys/param.h>

#include "base/check.h"

enum {
    FILE_HEADER = 100, /* before the B-tree on page 1 */
    INDEX_INTERIOR = 2,
    TABLE_INTERIOR = 5,
    INDEX_LEAF = 10,
    TABLE_LEAF = 13,

    CELL_MIN = 4,
    LOCAL_MIN = (PAGE_BYTES - 12) * 32 / 255 - 23,
    INDEX_LOCAL_MAX = (PAGE_BYTES - 12) * 64 / 255 - 23,
    TABLE_LOCAL_MAX = PAGE_BYTES - 35,

    SERIAL_ZERO = 8,
    SERIAL_ONE = 9,
    SERIAL_BYTES = 12,
};

/* After reading beyond its end, it yields zeros. */
struct cursor {
    const uint8_t *bytes;
    size_t at, end;
    bool has_failed;
};

static struct slice take(struct cursor *c, uint64_t len)
{
    c->has_failed = c->has_failed || c->at > c->end || len > c->end - c->at;
    if (c->has_failed)
        return (struct slice){c->bytes, 0};
    c->at += len;
    return (struct slice){c->bytes + c->at - len, len};
}

static uint64_t take_unsigned(struct cursor *c, uint32_t len)
{
    const struct slice bytes = take(c, len);
    uint64_t value = 0;

    for (size_t i = 0; i < bytes.len; i++)
        value = value << 8 | ((const uint8_t *)bytes.base)[i];
    return value;
}

static uint64_t take_varint(struct cursor *c)
{
    uint64_t value = 0;

    for (int i = 0; i < 8; i++) {
        const uint64_t byte = take_unsigned(c, 1);
        value = value << 7 | (byte & 0x7f);
        if (byte < 0x80)
            return value;
    }
    return value << 8 | take_unsigned(c, 1);
}

/* ---- Pages ---- */

static uint32_t local_len(uint32_t payload_len, uint32_t local_max)
{
    if (payload_len <= local_max)
        return payload_len;
    const uint32_t len = LOCAL_MIN + (payload_len - LOCAL_MIN) % PAGE_OVERFLOW_BYTES;
    return len <= local_max ? len : LOCAL_MIN;
}

/* Returns the bytes that it takes; 0: it does not lie between `content_at` and the page's end. */
static uint32_t cell_parse(const struct page *p, uint32_t index, size_t content_at,
                           struct cell *out)
{
    struct cursor c = {p->bytes, p->pointers_at + 2 * (size_t)index, PAGE_BYTES, false};
    const size_t start = take_unsigned(&c, 2);

    c.at = start;
    *out = (struct cell){.child = p->is_leaf ? 0 : (uint32_t)take_unsigned(&c, 4)};
    const uint64_t payload_len = p->is_leaf || !p->has_rowids ? take_varint(&c) : 0;
    if (start < content_at || payload_len > RECORD_BYTES_MAX)
        return 0;
    out->payload_len = (uint32_t)payload_len;
    out->rowid = p->has_rowids ? (int64_t)take_varint(&c) : 0;
    out->local =
        take(&c, local_len(out->payload_len, p->has_rowids ? TABLE_LOCAL_MAX : INDEX_LOCAL_MAX));
    if (out->local.len < payload_len)
        out->overflow = (uint32_t)take_unsigned(&c, 4);
    return c.has_failed ? 0 : (uint32_t)MAX(c.at - start, CELL_MIN);
}

/* Adds up the free blocks, which ascend. */
static bool free_blocks_add(const uint8_t *bytes, size_t at, size_t content_at, size_t *sum)
{
    for (size_t lowest = content_at; at != 0;) {
        struct cursor c = {bytes, at, PAGE_BYTES, false};
        const size_t next = take_unsigned(&c, 2), len = take_unsigned(&c, 2);
        if (at < lowest || len < CELL_MIN || at + len > PAGE_BYTES)
            return false;
        *sum += len;
        lowest = at + len;
        at = next;
    }
    return true;
}

bool salvage_page_parse(const uint8_t bytes[PAGE_BYTES], uint32_t number, struct page *out)
{
    struct cursor c = {bytes, number == 1 ? FILE_HEADER : 0, PAGE_BYTES, false};
    const uint64_t type = take_unsigned(&c, 1);
    const size_t first_free = take_unsigned(&c, 2);

    *out = (struct page){.bytes = bytes,
                         .is_leaf = type == INDEX_LEAF || type == TABLE_LEAF,
                         .has_rowids = type == TABLE_INTERIOR || type == TABLE_LEAF,
                         .cells_count = (uint32_t)take_unsigned(&c, 2)};
    const size_t content_at = take_unsigned(&c, 2);
    size_t used = take_unsigned(&c, 1); /* fragments */
    out->last_child = out->is_leaf ? 0 : (uint32_t)take_unsigned(&c, 4);
    out->pointers_at = (uint32_t)c.at;
    if ((!out->is_leaf && !out->has_rowids && type != INDEX_INTERIOR) || content_at > PAGE_BYTES ||
        c.at + 2 * (size_t)out->cells_count > content_at)
        return false;
    for (uint32_t i = 0; i < out->cells_count; i++) {
        struct cell cell;
        const uint32_t size = cell_parse(out, i, content_at, &cell);
        if (size == 0)
            return false;
        used += size;
    }
    return free_blocks_add(bytes, first_free, content_at, &used) && content_at + used == PAGE_BYTES;
}

struct cell salvage_page_cell(const struct page *p, uint32_t index)
{
    struct cell cell;
    const uint32_t size = cell_parse(p, index, 0, &cell);

    check(index < p->cells_count && size > 0);
    return cell;
}

/* ---- Records ---- */

static bool value_take(struct cursor *body, uint64_t serial, struct value *out)
{
    static const uint8_t integer_len[] = {0, 1, 2, 3, 4, 6, 8};

    *out = (struct value){.type = serial == 0 ? VALUE_NULL : VALUE_INTEGER};
    if (serial >= SERIAL_BYTES) {
        out->type = serial % 2 == 0 ? VALUE_BLOB : VALUE_TEXT;
        out->bytes = take(body, (serial - SERIAL_BYTES) / 2);
    } else if (serial > 0 && serial < COUNT_OF(integer_len)) {
        const uint64_t sign = UINT64_C(1) << (8 * integer_len[serial] - 1);
        out->integer = (int64_t)((take_unsigned(body, integer_len[serial]) ^ sign) - sign);
    } else {
        out->integer = serial == SERIAL_ONE;
        return serial == 0 || serial == SERIAL_ZERO || serial == SERIAL_ONE;
    }
    return !body->has_failed;
}

bool salvage_record_parse(struct slice payload, struct record *out)
{
    struct cursor header = {payload.base, 0, payload.len, false};
    const uint64_t header_len = take_varint(&header);

    if (header_len <= header.at || header_len > payload.len)
        return false;
    struct cursor body = {payload.base, header_len, payload.len, false};
    header.end = header_len;
    for (out->count = 0; header.at < header.end; out->count++) {
        const uint64_t serial = take_varint(&header);
        if (header.has_failed || out->count == RECORD_VALUES_MAX ||
            !value_take(&body, serial, &out->values[out->count]))
            return false;
    }
    return body.at == body.end;
}
