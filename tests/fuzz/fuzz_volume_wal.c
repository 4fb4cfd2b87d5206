/* Any bytes as a packed WAL. What is loaded can be appended to, and survives being packed again. */

#include <errno.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/pool.h"
#include "volume/vfs.h"
#include "volume/wal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { INPUT_MAX = 4096, MAGIC_SIZE = 8, HEADER_SIZE = 32, FRAME_SIZE = 24 + VFS_BLOCK };

static uint8_t disk[512 << 10];
static uint64_t readable;

static int disk_read(void *arg, uint8_t *out, uint64_t offset, uint32_t len)
{
    (void)arg;
    if (offset + len > readable)
        return -EIO;
    memcpy(out, disk + offset, len);
    return 0;
}

static int disk_write(void *arg, const uint8_t *data, uint64_t offset, uint32_t len)
{
    (void)arg;
    check(offset + len <= sizeof(disk));
    memcpy(disk + offset, data, len);
    return 0;
}

static const struct wal_store store = {disk_read, disk_write, NULL};

static uint8_t *contents_of(struct wal *w)
{
    uint8_t *bytes = mem_zalloc(wal_size(w));

    check(wal_read(w, bytes, 0, (uint32_t)wal_size(w)) == 0);
    return bytes;
}

/* Stale records may follow; SQLite's checksums reject those. */
static void flush_and_compare(struct wal *w)
{
    struct wal *loaded = NULL;

    check(wal_flush(w) == 0 && wal_load(store, &loaded) == 0 && wal_size(loaded) >= wal_size(w));
    uint8_t *expected = contents_of(w), *found = contents_of(loaded);
    check(memcmp(expected, found, wal_size(w)) == 0);
    free(expected);
    free(found);
    wal_free(loaded);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t magic[MAGIC_SIZE] = {'S', 'K', 'W', 'p', 'a', 'c', 'k', '1'};
    struct wal *w = NULL;

    if (size == 0 || size > INPUT_MAX)
        return 0;
    memset(disk, 0, sizeof(disk));
    memcpy(disk, magic, MAGIC_SIZE);
    memcpy(disk + MAGIC_SIZE, data, size);
    readable = MAGIC_SIZE + size;
    const int result = wal_load(store, &w);
    check((result == 0) == (w != NULL));
    wal_free(w);

    readable = sizeof(disk);
    check(wal_load(store, &w) == 0);
    const uint32_t len = (uint32_t)wal_size(w);
    uint8_t *bytes = contents_of(w);
    check(len % FRAME_SIZE == HEADER_SIZE);
    if (len > HEADER_SIZE)
        wal_write(w, bytes + HEADER_SIZE, len, FRAME_SIZE);
    flush_and_compare(w);
    wal_truncate(w, 0);
    wal_write(w, bytes, 0, len);
    flush_and_compare(w);
    free(bytes);
    wal_free(w);
    return 0;
}
