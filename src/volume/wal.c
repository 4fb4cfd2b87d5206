#include "volume/wal.h"

#include <stdlib.h>
#include <sys/param.h>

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

    HINTS = 65521,
    CHAIN_MAX = 8, /* records that are applied to read a page; from there on, its image is kept */
    FRAMES_MIN = 256,
    TAIL_KEPT = 1 << 20,
};
static_assert(RECORD_HEADER == 44, "as wal.h says");

/* A frame that is in the store. Frames are named by their index plus 1, and 0 is none. */
struct frame {
    uint32_t at; /* of its record */
    uint32_t page, base;
    uint32_t next;  /* in the chain that is being applied */
    uint8_t *image; /* or NULL. It moves on to the page's next frame */
};

struct wal {
    struct wal_store store;
    uint8_t header[HEADER_SIZE];
    struct frame *frames; /* and one more, whose `at` is where the records end */
    uint32_t frames_count, frames_capacity, images_count;
    uint8_t *tail; /* the file from tail_at on, which is not in the store */
    uint64_t tail_at, tail_capacity, size;
    uint32_t hints[HINTS]; /* by page number: its last frame. A wrong hint only costs space */
    uint8_t scratch[VFS_BLOCK];
};

static uint32_t frames_within(uint64_t size)
{
    return size < HEADER_SIZE ? 0 : (uint32_t)((size - HEADER_SIZE) / FRAME_SIZE);
}

static uint64_t frame_offset(uint32_t index)
{
    return HEADER_SIZE + (uint64_t)index * FRAME_SIZE;
}

static void frame_add(struct wal *w, const uint8_t *record, uint32_t len)
{
    if (w->frames_count + 1 == w->frames_capacity) {
        w->frames_capacity *= 2;
        w->frames = mem_realloc(w->frames, w->frames_capacity * sizeof(*w->frames));
    }
    struct frame *f = &w->frames[w->frames_count++];
    f->page = get_u32(record);
    f->base = get_u32(record + RECORD_BASE);
    f[1] = (struct frame){.at = f->at + len};
}

/* The file ends at `size`, which is 0 or the start of a frame in the store. */
static void frames_cut(struct wal *w, uint64_t size)
{
    const uint32_t count = frames_within(size);

    check(size == 0 || size == frame_offset(count));
    while (w->frames_count > count) {
        struct frame *f = &w->frames[--w->frames_count];
        w->images_count -= f->image != NULL;
        free(f->image);
        f->image = NULL;
    }
    w->size = w->tail_at = size;
}

/* ---- Unpacking ---- */

static bool record_has_piece(const uint8_t *record, size_t i)
{
    return (record[RECORD_BITS + i / 8] >> i % 8 & 1) != 0;
}

static int record_apply(struct wal *w, const struct frame *f, uint8_t *page)
{
    uint8_t record[RECORD_HEADER + VFS_BLOCK];
    const int result = w->store.read(w->store.arg, record, f->at, f[1].at - f->at);

    for (size_t i = 0, at = RECORD_HEADER; i < PIECES && result == 0; i++) {
        if (record_has_piece(record, i)) {
            memcpy(page + i * PIECE_SIZE, record + at, PIECE_SIZE);
            at += PIECE_SIZE;
        }
    }
    return result;
}

/* The page of a frame, or zeros for none. It is valid until the next call. */
static int frame_unpack(struct wal *w, uint32_t frame, const uint8_t **out)
{
    uint32_t from = frame, first = 0, length = 0;
    uint8_t *page = w->scratch;
    int result = 0;

    for (; from != 0 && w->frames[from - 1].image == NULL; from = w->frames[from - 1].base) {
        w->frames[from - 1].next = first;
        first = from;
        length++;
    }
    if (from != 0) {
        page = w->frames[from - 1].image;
        w->frames[from - 1].image = NULL;
    } else if (length >= CHAIN_MAX) {
        page = mem_zalloc(VFS_BLOCK);
        w->images_count++;
    } else {
        memset(page, 0, VFS_BLOCK);
    }
    for (uint32_t i = first; i != 0 && result == 0; i = w->frames[i - 1].next)
        result = record_apply(w, &w->frames[i - 1], page);
    if (page != w->scratch && result < 0) {
        free(page);
        w->images_count--;
        return result;
    }
    if (page != w->scratch)
        w->frames[frame - 1].image = page;
    *out = page;
    return result;
}

/* Appends the next frame. Returns 1; 0 at the end of the log; or -errno. */
static int frame_load(struct wal *w)
{
    const uint32_t index = w->frames_count, at = w->frames[index].at;
    uint8_t record[RECORD_HEADER];
    uint32_t len = 0;
    int result = w->store.read(w->store.arg, record, at, RECORD_HEADER);

    if (result < 0)
        return result;
    if (memcmp(record + FRAME_SALT, w->header + HEADER_SALT, SALT_SIZE) != 0 ||
        get_u32(record + RECORD_BASE) > index || get_u32(record) == 0 ||
        frame_offset(index + 1) > VFS_WAL_MAX)
        return 0;
    for (size_t i = 0; i < PIECES / 8; i++)
        len += (uint32_t)__builtin_popcount(record[RECORD_BITS + i]) * PIECE_SIZE;
    result = w->store.read(w->store.arg, w->scratch, at + RECORD_HEADER, len);
    if (result < 0)
        return result;
    frame_add(w, record, RECORD_HEADER + len);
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
    memcpy(w->header, header + MAGIC_SIZE, HEADER_SIZE);
    do {
        result = frame_load(w);
    } while (result > 0);
    w->size = w->tail_at = frame_offset(w->frames_count);
    if (result == 0)
        *out = w;
    else
        wal_free(w);
    return result;
}

/* ---- Packing ---- */

static int header_pack(struct wal *w)
{
    uint8_t header[MAGIC_SIZE + HEADER_SIZE];

    memcpy(w->header, w->tail, HEADER_SIZE);
    put_u64(header, WAL_MAGIC);
    memcpy(header + MAGIC_SIZE, w->header, HEADER_SIZE);
    return w->store.write(w->store.arg, header, 0, sizeof(header));
}

/* Returns the record's length. */
static uint32_t record_compose(uint8_t *record, const uint8_t *frame, uint32_t base,
                               const uint8_t *before)
{
    const uint8_t *page = frame + FRAME_HEADER;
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
    return len;
}

/* A page whose rows were moved or deleted can be nearer to zeros than to its base. */
static uint32_t record_compose_shortest(uint8_t *record, const uint8_t *frame, uint32_t base,
                                        const uint8_t *before)
{
    static const uint8_t zeros[VFS_BLOCK];
    const uint32_t len = record_compose(record, frame, base, before);
    uint8_t whole[RECORD_HEADER + VFS_BLOCK];

    if (base == 0 || len < VFS_BLOCK / 2)
        return len;
    const uint32_t whole_len = record_compose(whole, frame, 0, zeros);
    if (whole_len < len)
        memcpy(record, whole, whole_len);
    return MIN(len, whole_len);
}

static int frame_pack(struct wal *w, const uint8_t *frame)
{
    const uint32_t index = w->frames_count, page = get_u32(frame);
    uint32_t *hint = &w->hints[page % HINTS];
    const uint32_t base =
        *hint != 0 && *hint <= index && w->frames[*hint - 1].page == page ? *hint : 0;
    uint8_t record[RECORD_HEADER + VFS_BLOCK];
    const uint8_t *before = NULL;
    int result = frame_unpack(w, base, &before);

    if (result < 0)
        return result;
    const uint32_t len = record_compose_shortest(record, frame, base, before);
    result = w->store.write(w->store.arg, record, w->frames[index].at, len);
    if (result < 0)
        return result;
    frame_add(w, record, len);
    *hint = index + 1;
    if (base != 0 && w->frames[base - 1].image != NULL) {
        w->frames[index].image = memcpy(w->frames[base - 1].image, frame + FRAME_HEADER, VFS_BLOCK);
        w->frames[base - 1].image = NULL;
    }
    return 0;
}

int wal_flush(struct wal *w)
{
    if (w->size < HEADER_SIZE)
        return 0;
    int result = w->tail_at == 0 ? header_pack(w) : 0;

    while (result == 0 && w->frames_count < frames_within(w->size))
        result = frame_pack(w, w->tail + (frame_offset(w->frames_count) - w->tail_at));
    w->tail_at = frame_offset(w->frames_count);
    wal_forget(w);
    return result;
}

void wal_forget(struct wal *w)
{
    w->size = w->tail_at;
    if (w->tail_capacity <= TAIL_KEPT)
        return;
    free(w->tail);
    w->tail = NULL;
    w->tail_capacity = 0;
}

/* ---- The file that SQLite sees ---- */

struct wal *wal_create(struct wal_store store)
{
    struct wal *w = mem_zalloc(sizeof(*w));

    w->store = store;
    w->frames_capacity = FRAMES_MIN;
    w->frames = mem_zalloc(FRAMES_MIN * sizeof(*w->frames));
    w->frames[0].at = MAGIC_SIZE + HEADER_SIZE;
    return w;
}

void wal_free(struct wal *w)
{
    if (w == NULL)
        return;
    frames_cut(w, 0);
    free(w->frames);
    free(w->tail);
    free(w);
}

uint64_t wal_size(const struct wal *w)
{
    return w->size;
}

uint64_t wal_memory(const struct wal *w)
{
    return w->frames[w->frames_count].at + (uint64_t)w->images_count * VFS_BLOCK;
}

/* Up to the end of the header, frame header or page that `offset` is in. Returns how many bytes, or -errno. */
static int wal_read_part(struct wal *w, uint8_t *out, uint64_t offset, uint32_t len)
{
    const uint32_t index = frames_within(offset);
    const uint8_t *page = NULL;

    if (offset < HEADER_SIZE) {
        len = MIN(len, HEADER_SIZE - (uint32_t)offset);
        memcpy(out, w->header + offset, len);
        return (int)len;
    }
    const uint32_t from = (uint32_t)(offset - frame_offset(index));
    const bool is_page = from >= FRAME_HEADER;
    len = MIN(len, (is_page ? FRAME_SIZE : FRAME_HEADER) - from);
    const int result = is_page ? frame_unpack(w, index + 1, &page)
                               : w->store.read(w->store.arg, out, w->frames[index].at + from, len);
    if (result == 0 && is_page)
        memcpy(out, page + (from - FRAME_HEADER), len);
    return result < 0 ? result : (int)len;
}

int wal_read(struct wal *w, uint8_t *out, uint64_t offset, uint32_t len)
{
    check(offset + len <= w->size);
    while (len > 0 && offset < w->tail_at) {
        const int done = wal_read_part(w, out, offset, len);
        if (done < 0)
            return done;
        out += done;
        offset += (uint32_t)done;
        len -= (uint32_t)done;
    }
    if (len > 0)
        memcpy(out, w->tail + (offset - w->tail_at), len);
    return 0;
}

void wal_write(struct wal *w, const uint8_t *data, uint64_t offset, uint32_t len)
{
    if (offset < w->tail_at)
        frames_cut(w, offset);
    check(offset <= w->size);
    const uint64_t end = offset + len - w->tail_at;
    if (end > w->tail_capacity) {
        w->tail_capacity = end + end / 2;
        w->tail = mem_realloc(w->tail, w->tail_capacity);
    }
    memcpy(w->tail + (offset - w->tail_at), data, len);
    w->size = MAX(w->size, offset + len);
}

uint64_t wal_truncate(struct wal *w, uint64_t size)
{
    if (size < w->tail_at)
        frames_cut(w, size < HEADER_SIZE ? 0 : frame_offset(frames_within(size)));
    w->size = MIN(w->size, size);
    return w->frames[w->frames_count].at;
}
