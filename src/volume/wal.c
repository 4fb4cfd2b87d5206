#include "volume/wal.h"

#include <stdlib.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/pool.h"
#include "volume/vfs.h"

#define WAL_MAGIC UINT64_C(0x316b636170574b53) /* "SKWpack1" */

enum {
    /* SQLite's format. */
    HEADER_SIZE = 32,
    HEADER_SALT = 16,
    FRAME_HEADER = 24,
    FRAME_SALT = 8,
    SALT_SIZE = 8,
    FRAME_SIZE = FRAME_HEADER + VFS_BLOCK,

    MAGIC_SIZE = 8,
    PIECE_SIZE = 32,
    PIECES = VFS_BLOCK / PIECE_SIZE,
    RECORD_BASE = FRAME_HEADER,
    RECORD_BITS = RECORD_BASE + 4,
    RECORD_HEADER = RECORD_BITS + PIECES / 8,

    HINTS = 4093,
    CAPACITY_MIN = 64 << 10,
};
static_assert(RECORD_HEADER == 44, "as wal.h says");

struct wal {
    struct wal_store store;
    uint8_t *bytes;
    uint64_t size, capacity;
    uint64_t dirty_from, dirty_end; /* end 0: nothing is dirty */
    uint32_t packed_count;          /* frames in the store */
    uint32_t *record_at;            /* the offset of each one's record, and of the next */
    uint32_t hints[HINTS]; /* by page number: its last frame. A wrong hint only costs space */
};

static uint32_t frames_within(uint64_t size)
{
    return size < HEADER_SIZE ? 0 : (uint32_t)((size - HEADER_SIZE) / FRAME_SIZE);
}

static uint8_t *frame_at(const struct wal *w, uint32_t index)
{
    return w->bytes + HEADER_SIZE + (size_t)index * FRAME_SIZE;
}

static const uint8_t *base_page(const struct wal *w, uint32_t base)
{
    static const uint8_t zeros[VFS_BLOCK];

    return base == 0 ? zeros : frame_at(w, base - 1) + FRAME_HEADER;
}

static void wal_resize(struct wal *w, uint64_t size)
{
    if (size >= w->capacity || size < w->size) {
        w->capacity = size + size / 2 + CAPACITY_MIN;
        w->bytes = mem_realloc(w->bytes, w->capacity);
        w->record_at =
            mem_realloc(w->record_at, (frames_within(w->capacity) + 1) * sizeof(*w->record_at));
    }
    if (size > w->size)
        memset(w->bytes + w->size, 0, size - w->size);
    w->size = size;
}

/* ---- Packing ---- */

static int header_pack(struct wal *w)
{
    uint8_t header[MAGIC_SIZE + HEADER_SIZE];

    put_u64(header, WAL_MAGIC);
    memcpy(header + MAGIC_SIZE, w->bytes, HEADER_SIZE);
    memset(w->hints, 0, sizeof(w->hints));
    return w->store.write(w->store.arg, header, 0, sizeof(header));
}

static int frame_pack(struct wal *w, uint32_t index)
{
    const uint8_t *frame = frame_at(w, index), *page = frame + FRAME_HEADER;
    uint32_t *hint = &w->hints[get_u32(frame) % HINTS];
    const uint32_t base = *hint <= index ? *hint : 0;
    const uint8_t *before = base_page(w, base);
    uint8_t record[RECORD_HEADER + VFS_BLOCK];
    uint32_t len = RECORD_HEADER;

    memcpy(record, frame, FRAME_HEADER);
    put_u32(record + RECORD_BASE, base);
    memset(record + RECORD_BITS, 0, PIECES / 8);
    for (size_t i = 0; i < PIECES; i++) {
        if (memcmp(page + i * PIECE_SIZE, before + i * PIECE_SIZE, PIECE_SIZE) == 0)
            continue;
        record[RECORD_BITS + i / 8] |= (uint8_t)(1U << i % 8);
        memcpy(record + len, page + i * PIECE_SIZE, PIECE_SIZE);
        len += PIECE_SIZE;
    }
    *hint = index + 1;
    w->record_at[index + 1] = w->record_at[index] + len;
    return w->store.write(w->store.arg, record, w->record_at[index], len);
}

int wal_flush(struct wal *w)
{
    if (w->dirty_end == 0)
        return 0;
    int result = w->dirty_from < HEADER_SIZE ? header_pack(w) : 0;

    check(frames_within(w->dirty_from) <= w->packed_count);
    w->packed_count = frames_within(w->dirty_from);
    while (result == 0 && w->packed_count < frames_within(w->dirty_end))
        result = frame_pack(w, w->packed_count++);
    wal_forget(w);
    return result;
}

void wal_forget(struct wal *w)
{
    w->dirty_end = 0;
}

/* ---- Unpacking ---- */

/* Appends the next frame. Returns 1; 0 at the end of the log; or -errno. */
static int frame_unpack(struct wal *w)
{
    const uint32_t index = w->packed_count, at = w->record_at[index];
    uint8_t record[RECORD_HEADER], pieces[VFS_BLOCK];
    uint32_t len = 0;
    int result = w->store.read(w->store.arg, record, at, RECORD_HEADER);

    if (result < 0)
        return result;
    const uint32_t base = get_u32(record + RECORD_BASE);
    if (memcmp(record + FRAME_SALT, w->bytes + HEADER_SALT, SALT_SIZE) != 0 || base > index ||
        get_u32(record) == 0 || w->size + FRAME_SIZE > VFS_WAL_MAX)
        return 0;
    for (size_t i = 0; i < PIECES / 8; i++)
        len += (uint32_t)__builtin_popcount(record[RECORD_BITS + i]) * PIECE_SIZE;
    result = w->store.read(w->store.arg, pieces, at + RECORD_HEADER, len);
    if (result < 0)
        return result;

    wal_resize(w, w->size + FRAME_SIZE);
    uint8_t *frame = frame_at(w, index), *page = frame + FRAME_HEADER;
    memcpy(frame, record, FRAME_HEADER);
    memcpy(page, base_page(w, base), VFS_BLOCK);
    for (size_t i = 0, used = 0; i < PIECES; i++) {
        if ((record[RECORD_BITS + i / 8] >> i % 8 & 1) != 0)
            memcpy(page + i * PIECE_SIZE, pieces + used++ * PIECE_SIZE, PIECE_SIZE);
    }
    w->record_at[++w->packed_count] = at + RECORD_HEADER + len;
    return 1;
}

int wal_load(struct wal_store store, struct wal **out)
{
    uint8_t header[MAGIC_SIZE + HEADER_SIZE];
    int result = store.read(store.arg, header, 0, sizeof(header));

    *out = NULL;
    if (result < 0 || get_u64(header) != WAL_MAGIC)
        return result;
    struct wal *w = wal_create(store);
    wal_resize(w, HEADER_SIZE);
    memcpy(w->bytes, header + MAGIC_SIZE, HEADER_SIZE);
    do {
        result = frame_unpack(w);
    } while (result > 0);
    if (result == 0)
        *out = w;
    else
        wal_free(w);
    return result;
}

/* ---- The file that SQLite sees ---- */

struct wal *wal_create(struct wal_store store)
{
    struct wal *w = mem_zalloc(sizeof(*w));

    w->store = store;
    wal_resize(w, 0);
    w->record_at[0] = MAGIC_SIZE + HEADER_SIZE;
    return w;
}

void wal_free(struct wal *w)
{
    if (w == NULL)
        return;
    free(w->bytes);
    free(w->record_at);
    free(w);
}

uint64_t wal_size(const struct wal *w)
{
    return w->size;
}

void wal_read(const struct wal *w, uint8_t *out, uint64_t offset, uint32_t len)
{
    check(offset + len <= w->size);
    memcpy(out, w->bytes + offset, len);
}

void wal_write(struct wal *w, const uint8_t *data, uint64_t offset, uint32_t len)
{
    if (offset + len > w->size)
        wal_resize(w, offset + len);
    memcpy(w->bytes + offset, data, len);
    if (w->dirty_end == 0 || offset < w->dirty_from)
        w->dirty_from = offset;
    if (offset + len > w->dirty_end)
        w->dirty_end = offset + len;
}

uint64_t wal_truncate(struct wal *w, uint64_t size)
{
    wal_resize(w, size);
    if (w->packed_count > frames_within(size))
        w->packed_count = frames_within(size);
    if (w->dirty_end > size)
        w->dirty_end = w->dirty_from < size ? size : 0;
    return w->record_at[w->packed_count];
}
