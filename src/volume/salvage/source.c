#include "volume/salvage/source.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/check.h"
#include "base/pool.h"
#include "meta/level.h"
#include "volume/schema.h"
#include "volume/vfs.h"
#include "volume/wal.h"

/* SQLite's formats. */
enum {
    LOG_MAGIC = 0x377f0682, /* plus 1: checksums add up big-endian words */
    LOG_SALT = 16,
    LOG_SUM = 24,
    LOG_HEADER = 32,
    FRAME_DB_PAGES = 4, /* not 0: it ends a transaction */
    FRAME_SALT = 8,
    FRAME_SUM = 16,
    FRAME_HEADER = 24,
    FRAME_SIZE = FRAME_HEADER + PAGE_BYTES,
    SALT_SIZE = 8,
    FRAMES_MAX = VFS_WAL_MAX / FRAME_SIZE,

    PREAMBLE_PAGES = 28,
    PREAMBLE_FREE_TRUNK = 32,
    PREAMBLE_FREE_COUNT = 36,
    PREAMBLE_SCHEMA_FORMAT = 44,
    PREAMBLE_VACUUM = 52,
    PREAMBLE_ENCODING = 56,
    PREAMBLE_USER_VERSION = 60,
    PAGES_MAX = 1 << 30,
};

struct frame {
    uint32_t page, index;
    const uint8_t *header;
    const uint8_t *sum_before;
};

/* The WAL as it is on the disk, with zeros for lost blocks. */
struct raw_log {
    uint8_t *bytes;
    uint64_t size, first_lost;
    uint64_t needed; /* bytes that tell where it ends */
};

static bool is_zero(const uint8_t *bytes, size_t len)
{
    return bytes[0] == 0 && memcmp(bytes, bytes + 1, len - 1) == 0;
}

/* Lost blocks are counted, and read as zeros. Lowers *first_lost to the offset of each. */
static int read_around_losses(struct source *s, uint8_t *buf, uint64_t offset, uint32_t len,
                              uint64_t *first_lost)
{
    int result = s->disk->read(s->disk->arg, buf, offset, len);

    if (result != -ENODATA)
        return result;
    for (uint32_t at = 0; at < len; at += VFS_BLOCK) {
        result = len > VFS_BLOCK ? s->disk->read(s->disk->arg, buf + at, offset + at, VFS_BLOCK)
                                 : -ENODATA;
        if (result == -ENODATA) {
            memset(buf + at, 0, VFS_BLOCK);
            s->unreadable_blocks++;
            *first_lost = MIN(*first_lost, offset + at);
        } else if (result < 0) {
            return result;
        }
    }
    return 0;
}

static uint64_t page_offset(const struct source *s, uint32_t number)
{
    return (s->header.staged_at != 0 ? s->header.staged_at : LAYOUT_DB_BEGIN) +
           (uint64_t)(number - 1) * PAGE_BYTES;
}

/* ---- The image's headers ---- */

static int headers_read(struct source *s)
{
    uint8_t blocks[2 * VFS_BLOCK];
    uint64_t first_lost = UINT64_MAX;
    uint32_t whole = 0;
    const int result = read_around_losses(s, blocks, 0, sizeof(blocks), &first_lost);

    if (result < 0)
        return result;
    for (size_t at = 0; at < sizeof(blocks); at += VFS_BLOCK) {
        struct layout_header h;
        const int status = layout_header_get(blocks + at, &h);
        if (status == -EPROTONOSUPPORT)
            return status;
        whole += status == 0;
        if (h.generation > s->header.generation)
            s->header = h;
    }
    /* The first header ever goes to the second block. */
    const bool is_new = s->header.generation <= 1 && is_zero(blocks, VFS_BLOCK);
    s->has_bad_header = first_lost != UINT64_MAX || (whole < 2 && !is_new);
    s->pages = (uint32_t)MIN(s->header.db_size / PAGE_BYTES, PAGES_MAX);
    return 0;
}

/* ---- Frames ---- */

static void sum_add(const uint8_t *log, uint32_t sum[2], const uint8_t *bytes, size_t len)
{
    const bool is_big_endian = page_u32(log) != LOG_MAGIC;

    for (const uint8_t *p = bytes; p < bytes + len; p += 8) {
        sum[0] += (is_big_endian ? page_u32(p) : get_u32(p)) + sum[1];
        sum[1] += (is_big_endian ? page_u32(p + 4) : get_u32(p + 4)) + sum[0];
    }
}

static bool log_header_is_whole(const uint8_t *log)
{
    uint32_t sum[2] = {0, 0};

    sum_add(log, sum, log, LOG_SUM);
    return (page_u32(log) & ~1U) == LOG_MAGIC && sum[0] == page_u32(log + LOG_SUM) &&
           sum[1] == page_u32(log + LOG_SUM + 4);
}

static bool frame_has_salt(const uint8_t *log, const uint8_t *header)
{
    return memcmp(header + FRAME_SALT, log + LOG_SALT, SALT_SIZE) == 0;
}

/* Whether its checksum is that of this page. */
static bool frame_holds(const uint8_t *log, const struct frame *f, const uint8_t *page)
{
    uint32_t sum[2] = {page_u32(f->sum_before), page_u32(f->sum_before + 4)};

    sum_add(log, sum, f->header, FRAME_SALT);
    sum_add(log, sum, page, PAGE_BYTES);
    return sum[0] == page_u32(f->header + FRAME_SUM) &&
           sum[1] == page_u32(f->header + FRAME_SUM + 4);
}

static void frame_set(const uint8_t *log, struct frame *frames, uint32_t index,
                      const uint8_t *header)
{
    frames[index] =
        (struct frame){page_u32(header), index, header,
                       index == 0 ? log + LOG_SUM : frames[index - 1].header + FRAME_SUM};
}

static int compare_pages(const void *a, const void *b)
{
    const struct frame *x = a, *y = b;

    return (x->page > y->page) - (x->page < y->page);
}

static int compare_frames(const void *a, const void *b)
{
    const struct frame *x = a, *y = b;

    return x->page != y->page ? compare_pages(a, b) : (x->index > y->index) - (x->index < y->index);
}

/* Keeps the last frame of each page, sorted by page. Returns how many these are. */
static uint32_t frames_keep_last(struct frame *frames, uint32_t count)
{
    uint32_t kept = 0;

    qsort(frames, count, sizeof(*frames), compare_frames);
    for (uint32_t i = 0; i < count; i++) {
        if (i + 1 == count || frames[i + 1].page != frames[i].page)
            frames[kept++] = frames[i];
    }
    return kept;
}

/* ---- The WAL ---- */

static int raw_read(void *arg, uint8_t *out, uint64_t offset, uint32_t len)
{
    struct raw_log *raw = arg;

    memset(out, 0, len);
    if (offset < raw->size)
        memcpy(out, raw->bytes + offset, MIN(len, raw->size - offset));
    raw->needed = MAX(raw->needed, offset + len);
    return 0;
}

/* Returns the size of s->log. */
static uint64_t log_unpack(struct source *s, struct raw_log *raw, bool *is_packed)
{
    struct wal *packed;

    wal_load((struct wal_store){.read = raw_read, .arg = raw}, &packed);
    *is_packed = packed != NULL;
    const uint64_t size = packed != NULL ? wal_size(packed) : raw->size;
    s->log = mem_zalloc(size + FRAME_SIZE);
    if (packed != NULL)
        check(wal_read(packed, s->log, 0, (uint32_t)size) == 0); /* raw_read() cannot fail */
    else
        memcpy(s->log, raw->bytes, size);
    wal_free(packed);
    return size;
}

/* Takes the transactions that SQLite would take. Returns how many frames are valid. */
static uint32_t log_replay(struct source *s, uint64_t size)
{
    uint32_t valid = 0;

    for (uint64_t at = LOG_HEADER; at + FRAME_SIZE <= size; at += FRAME_SIZE) {
        const uint8_t *header = s->log + at;
        frame_set(s->log, s->frames, valid, header);
        if (!frame_has_salt(s->log, header) ||
            !frame_holds(s->log, &s->frames[valid], header + FRAME_HEADER))
            break;
        valid++;
        if (page_u32(header + FRAME_DB_PAGES) != 0) {
            s->frames_count = valid;
            s->pages = MAX(s->pages, MIN(page_u32(header + FRAME_DB_PAGES), PAGES_MAX));
        }
    }
    return valid;
}

/* Finds the headers of all frames by their salt, also beyond the damage, and packed or not. */
static uint32_t raw_find_frames(const struct raw_log *raw, const uint8_t *log, struct frame *out)
{
    const uint8_t *at = raw->bytes + LOG_HEADER, *end = raw->bytes + raw->size - SALT_SIZE;
    uint32_t count = 0;

    while (count < FRAMES_MAX &&
           (at = memmem(at, (size_t)(end - at), log + LOG_SALT, SALT_SIZE)) != NULL) {
        frame_set(log, out, count++, at - FRAME_SALT);
        at += SALT_SIZE;
    }
    return count;
}

/* After a checkpoint the file has the last version of every page, except that the frames in the gap
 * are unknown to us. Before it, hardly any page matches. */
static int file_is_checkpointed(const struct source *s, struct frame *all, uint32_t count,
                                bool *out)
{
    uint8_t page[PAGE_BYTES];
    uint32_t matches = 0;

    count = frames_keep_last(all, count);
    for (const struct frame *f = all; f < all + count; f++) {
        const int result =
            f->page - 1 < s->pages
                ? s->disk->read(s->disk->arg, page, page_offset(s, f->page), PAGE_BYTES)
                : -ENODATA;
        if (result < 0 && result != -ENODATA)
            return result;
        matches += result == 0 && frame_holds(s->log, f, page);
    }
    *out = matches > count / 2;
    return 0;
}

/* A crash tears only the last transaction. More commits beyond the end mean damage. */
static int log_judge_end(struct source *s, const struct raw_log *raw, uint32_t valid)
{
    struct frame *all = mem_zalloc(FRAMES_MAX * sizeof(*all));
    const uint32_t count = raw_find_frames(raw, s->log, all);
    uint32_t later_commits = 0;
    bool is_checkpointed = false;

    for (uint32_t i = valid; i < count; i++)
        later_commits += page_u32(all[i].header + FRAME_DB_PAGES) != 0;
    s->has_lost_changes = later_commits > 1 || raw->first_lost < LAYOUT_WAL_BEGIN + raw->needed;
    const int result =
        s->has_lost_changes ? file_is_checkpointed(s, all, count, &is_checkpointed) : 0;
    s->frames_count = is_checkpointed ? 0 : frames_keep_last(s->frames, s->frames_count);
    free(all);
    return result;
}

static int log_take(struct source *s, struct raw_log *raw)
{
    bool is_packed;
    const uint64_t size = log_unpack(s, raw, &is_packed);

    if (!log_header_is_whole(s->log)) {
        s->has_lost_changes = s->header.wal_size > 0 || raw->first_lost == LAYOUT_WAL_BEGIN ||
                              !is_zero(raw->bytes, VFS_BLOCK);
        return 0;
    }
    s->frames = mem_zalloc((size / FRAME_SIZE + 1) * sizeof(*s->frames));
    const uint32_t valid = log_replay(s, size);
    const uint64_t end = LOG_HEADER + (uint64_t)valid * FRAME_SIZE;
    if (!is_packed)
        raw->needed = end + (frame_has_salt(s->log, s->log + end) ? FRAME_SIZE : FRAME_HEADER);
    return log_judge_end(s, raw, valid);
}

static int log_read(struct source *s)
{
    /* An outdated header may have too small a size. */
    const uint64_t size = s->header.wal_size + (s->has_bad_header ? VFS_WAL_KEPT : 0);
    struct raw_log raw = {.size = roundup(MIN(size, VFS_WAL_MAX), (uint64_t)SALVAGE_IO_MAX),
                          .first_lost = UINT64_MAX};
    int result = 0;

    if (raw.size == 0 || s->header.staged_at != 0)
        return 0;
    raw.bytes = mem_zalloc(raw.size);
    for (uint64_t at = 0; at < raw.size && result == 0; at += SALVAGE_IO_MAX)
        result = read_around_losses(s, raw.bytes + at, LAYOUT_WAL_BEGIN + at, SALVAGE_IO_MAX,
                                    &raw.first_lost);
    if (result == 0)
        result = log_take(s, &raw);
    free(raw.bytes);
    return result;
}

/* ---- The file ---- */

static int page_read(const struct source *s, uint32_t number, uint8_t page[PAGE_BYTES])
{
    const struct frame wanted = {.page = number};
    const struct frame *f = s->frames_count > 0 ? bsearch(&wanted, s->frames, s->frames_count,
                                                          sizeof(wanted), compare_pages)
                                                : NULL;

    if (f == NULL)
        return s->disk->read(s->disk->arg, page, page_offset(s, number), PAGE_BYTES);
    memcpy(page, f->header + FRAME_HEADER, PAGE_BYTES);
    return 0;
}

static int preamble_read(struct source *s)
{
    /* Pages of 4 KiB, a WAL, no reserved bytes, and the fixed fractions of payload. */
    static const char start[] = "SQLite format 3\0\x10\0\2\2\0\x40\x20\x20";
    uint8_t page[PAGE_BYTES];
    const int result = page_read(s, 1, page);

    s->has_bad_preamble = true;
    if (result < 0 || memcmp(page, start, sizeof(start) - 1) != 0)
        return result == -ENODATA ? 0 : result;
    const uint32_t level = page_u32(page + PREAMBLE_USER_VERSION);
    if (level > META_LEVEL_LAST && level <= UINT8_MAX)
        return -EPROTONOSUPPORT;
    if (s->has_bad_header)
        s->pages = MAX(s->pages, MIN(page_u32(page + PREAMBLE_PAGES), PAGES_MAX));
    s->free_trunk = page_u32(page + PREAMBLE_FREE_TRUNK);
    s->free_count = page_u32(page + PREAMBLE_FREE_COUNT);
    s->has_bad_preamble =
        (level != SCHEMA_LEVEL_FIRST && (level < SCHEMA_LEVEL_SECOND || level > META_LEVEL_LAST)) ||
        page_u32(page + PREAMBLE_PAGES) != s->pages || page_u32(page + PREAMBLE_VACUUM) != 0 ||
        page_u32(page + PREAMBLE_SCHEMA_FORMAT) != 4 || page_u32(page + PREAMBLE_ENCODING) != 1;
    return 0;
}

/* A lost block counts even if no row needs it, since it stops copies of the whole volume. */
static int file_count_losses(struct source *s)
{
    const uint64_t end = page_offset(s, s->pages + 1);
    uint8_t *buf = mem_zalloc(SALVAGE_IO_MAX);
    uint64_t first_lost = UINT64_MAX;
    int result = 0;

    for (uint64_t at = page_offset(s, 1); at < end && result == 0; at += SALVAGE_IO_MAX)
        result =
            read_around_losses(s, buf, at, (uint32_t)MIN(end - at, SALVAGE_IO_MAX), &first_lost);
    free(buf);
    return result;
}

int salvage_source_open(struct source *s, const struct salvage_disk *disk)
{
    *s = (struct source){.disk = disk};
    int result = headers_read(s);

    if (result < 0 || (s->pages == 0 && !s->has_bad_header))
        return result;
    result = log_read(s);
    if (result == 0)
        result = preamble_read(s);
    if (result == 0 && s->pages == 0)
        return -ENODATA; /* nothing tells its size */
    return result == 0 ? file_count_losses(s) : result;
}

void salvage_source_close(struct source *s)
{
    free(s->log);
    free(s->frames);
}

int salvage_source_read(const struct source *s, uint32_t number, uint8_t page[PAGE_BYTES])
{
    return number >= 1 && number <= s->pages ? page_read(s, number, page) : -ENODATA;
}
