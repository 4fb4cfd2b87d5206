#include "volume/vfs.h"

#include <errno.h>
#include <sqlite3.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/bytes.h"
#include "base/check.h"
#include "base/hash.h"
#include "base/list.h"
#include "base/log.h"
#include "base/mark.h"
#include "base/mutant.h"
#include "base/pool.h"
#include "base/text.h"
#include "io/loop.h"
#include "volume/layout.h"
#include "volume/wal.h"

enum {
    VFS_CHUNK = 1 << 20,               /* the WAL is read, and its size written down, in these */
    VFS_CACHED_PAGE = VFS_BLOCK + 320, /* with SQLite's headers */
    VFS_RUNS = 4,
    VFS_RUN_GAP = 16,     /* pages of other tables lie between those of a scan */
    VFS_RUN_MIN = 6,      /* pages: more than one look-up reads */
    VFS_AHEAD = 64,       /* blocks, at most */
    VFS_FETCH_AHEAD = 16, /* the same, in an attempt */
    VFS_PATH_MAX = 64,
    VFS_CACHE_DEFAULT = 2000 << 10, /* SQLite's */
    VFS_FRAMES_MIN = 1000,          /* between checkpoints */
    VFS_FRAMES_MAX = 48 << 10,      /* leaves a quarter of VFS_WAL_MAX to the next transaction */
};

/*
 * A file as SQLite sees it. What was written is kept back until SQLite wants it durable. Of the WAL
 * the blocks stay in memory after that; of the database, which is cached as pages, they go.
 */
struct vfs_region {
    struct vfs *vfs;
    uint64_t begin;  /* on the disk */
    uint64_t size;   /* as SQLite sees it */
    uint64_t stored; /* by the header: from here on there is nothing on the disk */
    bool keeps;
    struct wal *packed; /* what SQLite sees instead of these bytes, or NULL */
    struct hash blocks;
    struct list dirty; /* in the order of the first write */
};

struct vfs_block {
    struct hash_link by_number;
    struct list dirty; /* or on no list */
    uint8_t data[VFS_BLOCK];
};

struct vfs_file {
    sqlite3_file base; /* first: SQLite knows it by this */
    struct vfs_region *region;
    struct vfs_region temp; /* SQLite's journals of statements: never on the disk */
};

/* Pages of the database that were read in ascending order. */
struct vfs_run {
    uint64_t last, length;
    uint64_t used;  /* vfs.page_reads then */
    uint64_t first; /* of `count` blocks that were read ahead */
    uint32_t count;
    uint8_t *blocks;
};

struct vfs {
    sqlite3_vfs base;
    char name[32];
    struct volume_disk disk;
    struct sqlite3 *db;
    int error;
    uint64_t writes_done;
    uint64_t generation, watermark; /* of the newest header */
    struct vfs_region file, wal;
    struct vfs_attempt *attempt; /* or NULL */
    uint64_t version;            /* rises with each write to the database */
    uint64_t misses;
    bool packs; /* the WAL, from its next restart on */
    bool allows_long_wal;
    uint8_t *buf; /* VFS_WRITE_MAX bytes */
    struct vfs_run runs[VFS_RUNS];
    uint64_t page_reads, cache_bytes;
    uint64_t wal_room;    /* vfs_set_wal_room() */
    uint64_t wal_long_ns; /* since when it is known to be long; 0: it is not */
    struct volume_write writes[VFS_WRITES_MAX];
};

/* ---- The disk ---- */

static int vfs_fail(struct vfs *v, int error)
{
    if (v->error == 0) {
        v->error = error;
        log_warn("volume", "its database is given up: %s", strerror(-error));
    }
    return error;
}

/* -ENODATA: one of the blocks is lost, which says nothing about the others. */
static int disk_try(struct vfs *v, void *buf, uint64_t offset, uint32_t len)
{
    if (v->error != 0)
        return v->error;
    if (v->attempt != NULL)
        return -EAGAIN;
    int result = v->disk.read(v->disk.arg, buf, offset, len);
    return result == 0 || result == -ENODATA ? result : vfs_fail(v, result);
}

/* What we cannot do without. */
static int disk_read(struct vfs *v, void *buf, uint64_t offset, uint32_t len)
{
    int result = disk_try(v, buf, offset, len);
    return result == -ENODATA ? vfs_fail(v, result) : result;
}

static int disk_write(struct vfs *v, uint32_t count)
{
    if (v->error != 0)
        return v->error;
    int result = v->disk.write(v->disk.arg, v->writes, count);
    v->writes_done += result == 0;
    return result == 0 ? 0 : vfs_fail(v, result);
}

/* ---- The header ---- */

static bool block_is_zero(const uint8_t *p)
{
    for (uint32_t i = 0; i < VFS_BLOCK; i++) {
        if (p[i] != 0)
            return false;
    }
    return true;
}

/* The other header than the newest: so there is always one that is whole. */
static void header_compose(struct vfs *v, uint64_t generation, uint64_t watermark)
{
    const struct layout_header h = {.generation = generation,
                                    .db_size = v->file.stored,
                                    .wal_size = v->wal.stored,
                                    .watermark = watermark};

    v->writes[0] = (struct volume_write){
        .buf = v->buf, .offset = layout_header_put(&h, v->buf), .len = VFS_BLOCK};
}

static int header_write(struct vfs *v)
{
    header_compose(v, ++v->generation, v->watermark);
    return disk_write(v, 1);
}

/*
 * The first header ever goes to the second place. One that is torn with nothing in the other place
 * is therefore of a database that was being made, and that nobody has used.
 */
static int header_read(struct vfs *v)
{
    struct layout_header h[2];

    int result = disk_read(v, v->buf, 0, 2 * VFS_BLOCK);
    if (result < 0)
        return result;
    const int results[] = {layout_header_get(v->buf, &h[0]),
                           layout_header_get(v->buf + VFS_BLOCK, &h[1])};
    const int newest = h[1].generation > h[0].generation;
    if (results[newest] == -EBADMSG && block_is_zero(v->buf))
        return 0;
    if (results[newest] < 0 || h[newest].staged_at != 0)
        return vfs_fail(v, results[newest] < 0 ? results[newest] : -EUCLEAN);
    v->generation = h[newest].generation;
    v->file.size = v->file.stored = h[newest].db_size;
    v->wal.size = v->wal.stored = h[newest].wal_size;
    v->watermark = h[newest].watermark;
    return 0;
}

/* ---- Blocks ---- */

static struct vfs_block *block_find(const struct vfs_region *r, uint64_t number)
{
    struct hash_link *l = hash_find(&r->blocks, number);
    return l == NULL ? NULL : container_of(l, struct vfs_block, by_number);
}

static struct vfs_block *block_add(struct vfs_region *r, uint64_t number)
{
    struct vfs_block *b = mem_zalloc(sizeof(*b));

    list_init(&b->dirty);
    hash_insert(&r->blocks, &b->by_number, number);
    return b;
}

static void block_free(struct vfs_region *r, struct vfs_block *b)
{
    hash_remove(&r->blocks, &b->by_number);
    list_remove(&b->dirty);
    free(b);
}

/* The WAL is read by one who starts, from its beginning, until it ends: in large pieces. */
static int region_load_chunk(struct vfs_region *r, uint64_t number)
{
    struct vfs *v = r->vfs;
    uint64_t first = number - number % (VFS_CHUNK / VFS_BLOCK);

    int result = disk_try(v, v->buf, r->begin + first * VFS_BLOCK, VFS_CHUNK);
    if (result < 0)
        return result;
    for (uint64_t i = 0; i < VFS_CHUNK / VFS_BLOCK; i++) {
        if (block_find(r, first + i) == NULL)
            memcpy(block_add(r, first + i)->data, v->buf + i * VFS_BLOCK, VFS_BLOCK);
    }
    return 0;
}

/* The block as it is now, to read or to change. Of the database only what is dirty is kept, so that
 * whoever does not write `all` of a block has it read, and then written. */
static int region_block(struct vfs_region *r, uint64_t number, bool all, struct vfs_block **out)
{
    *out = block_find(r, number);
    if (*out != NULL)
        return 0;

    int result = 0;
    /* The first block must keep its records until the next header is durable (V8). */
    const bool is_appended = all && r->packed != NULL && number > 0;
    const bool is_stored = number * VFS_BLOCK < r->stored && !is_appended;
    if (is_stored && r->keeps) {
        const int loaded = region_load_chunk(r, number);
        *out = block_find(r, number);
        if (loaded != -ENODATA)
            return loaded;
    }
    if (is_stored && !all)
        result = disk_read(r->vfs, r->vfs->buf, r->begin + number * VFS_BLOCK, VFS_BLOCK);
    if (result < 0)
        return result;
    *out = block_add(r, number);
    if (is_stored && !all)
        memcpy((*out)->data, r->vfs->buf, VFS_BLOCK);
    return 0;
}

static void region_init(struct vfs_region *r, struct vfs *v, uint64_t begin, bool keeps)
{
    *r = (struct vfs_region){.vfs = v, .begin = begin, .keeps = keeps};
    hash_init(&r->blocks, 0);
    list_init(&r->dirty);
}

static void region_cut(struct vfs_region *r, uint64_t size)
{
    for (uint64_t i = 0; i <= r->blocks.mask; i++) {
        for (struct hash_link *l = r->blocks.buckets[i], *next; l != NULL; l = next) {
            next = l->next;
            if (l->key * VFS_BLOCK >= size)
                block_free(r, container_of(l, struct vfs_block, by_number));
        }
    }
    r->size = size;
}

static void region_deinit(struct vfs_region *r)
{
    wal_free(r->packed);
    region_cut(r, 0);
    hash_deinit(&r->blocks);
}

/* ---- Reading and writing ---- */

/* The run that this block continues, or a new one in place of the one that has rested longest. */
static struct vfs_run *run_find(struct vfs *v, uint64_t number)
{
    struct vfs_run *oldest = &v->runs[0];

    for (struct vfs_run *run = v->runs; run < v->runs + VFS_RUNS; run++) {
        if (number - run->first < run->count ||
            (number > run->last && number - run->last <= VFS_RUN_GAP))
            return run;
        if (run->used < oldest->used)
            oldest = run;
    }
    oldest->length = oldest->count = 0;
    return oldest;
}

/* Reads the block from what was fetched, unless that is stale (V20), or notes it as missed. */
static int attempt_read(struct vfs *v, uint64_t offset, const uint8_t **out)
{
    struct vfs_attempt *a = v->attempt;
    uint32_t len = VFS_BLOCK;

    for (uint32_t i = 0; i < a->count; i++) {
        const struct vfs_fetch *f = a->fetched[i];
        if (offset - f->offset < f->len && (f->version == v->version || !RULE(fresh_fetches))) {
            *out = f->bytes + (offset - f->offset);
            return 0;
        }
        MARK_IF(offset - f->offset < f->len, fetched_page_is_stale);
        if (offset - (f->offset + f->len) < (uint64_t)VFS_RUN_GAP * VFS_BLOCK) /* a scan goes on */
            len = MIN(4 * f->len, VFS_FETCH_AHEAD * VFS_BLOCK);
    }
    if (a->missed.len == 0)
        a->missed = (struct vfs_fetch){.offset = offset, .version = v->version, .len = len};
    return -EAGAIN;
}

/* A block of the database as the disk has it. SQLite asks for a page at a time, and each is a trip
 * over the network. So a scan is read ahead, further the longer it lasts; a look-up is not. */
static int page_read(struct vfs_region *r, uint64_t number, const uint8_t **out)
{
    struct vfs *v = r->vfs;
    const uint64_t offset = r->begin + number * VFS_BLOCK;

    v->misses++;
    if (v->attempt != NULL)
        return attempt_read(v, offset, out);
    struct vfs_run *run = run_find(v, number);
    run->used = ++v->page_reads;
    run->last = number;
    run->length++;
    if (number - run->first >= run->count && run->length >= VFS_RUN_MIN) {
        run->first = number;
        run->count = run->length < VFS_AHEAD / 2 ? 2 * (uint32_t)run->length : VFS_AHEAD;
        const int result = disk_try(v, run->blocks, offset, run->count * VFS_BLOCK);
        if (result < 0) /* perhaps for another block */
            run->count = 0;
    }
    if (number - run->first < run->count) {
        *out = run->blocks + (number - run->first) * VFS_BLOCK;
        return 0;
    }
    *out = v->buf;
    return disk_try(v, v->buf, offset, VFS_BLOCK);
}

static int region_read(struct vfs_region *r, uint8_t *out, uint64_t offset, uint32_t len)
{
    while (len > 0) {
        uint64_t number = offset / VFS_BLOCK;
        uint32_t from = (uint32_t)(offset % VFS_BLOCK);
        uint32_t count = len < VFS_BLOCK - from ? len : VFS_BLOCK - from;
        struct vfs_block *b = block_find(r, number);
        int result = 0;
        if (b == NULL && number * VFS_BLOCK >= r->stored) {
            memset(out, 0, count);
        } else if (b == NULL && !r->keeps) {
            const uint8_t *block = NULL;
            result = page_read(r, number, &block);
            if (result == 0)
                memcpy(out, block + from, count);
        } else {
            result = region_block(r, number, false, &b);
            if (result == 0)
                memcpy(out, b->data + from, count);
        }
        if (result < 0)
            return result;
        out += count;
        offset += count;
        len -= count;
    }
    return 0;
}

static int region_write(struct vfs_region *r, const uint8_t *data, uint64_t offset, uint32_t len)
{
    while (len > 0) {
        uint32_t from = (uint32_t)(offset % VFS_BLOCK);
        uint32_t count = len < VFS_BLOCK - from ? len : VFS_BLOCK - from;
        struct vfs_block *b;
        /* All that counts of the WAL has been read: so nothing does behind a write to any other block. */
        const bool all = count == VFS_BLOCK || (r->keeps && from == 0);
        int result = region_block(r, offset / VFS_BLOCK, all, &b);
        if (result < 0)
            return result;
        memcpy(b->data + from, data, count);
        if (list_empty(&b->dirty))
            list_push(&r->dirty, &b->dirty);
        data += count;
        offset += count;
        len -= count;
    }
    if (offset > r->size)
        r->size = offset;
    return 0;
}

/* As many dirty blocks as one call takes, neighbours as one piece: SQLite mostly writes in order.
 */
static uint32_t region_gather(struct vfs_region *r)
{
    struct vfs *v = r->vfs;
    uint32_t count = 0, used = 0;

    while (!list_empty(&r->dirty) && used < VFS_WRITE_MAX && count < VFS_WRITES_MAX) {
        struct vfs_block *b = container_of(r->dirty.next, struct vfs_block, dirty);
        uint64_t offset = r->begin + b->by_number.key * VFS_BLOCK;
        struct volume_write *last = count > 0 ? &v->writes[count - 1] : NULL;
        memcpy(v->buf + used, b->data, VFS_BLOCK);
        /* SQLite zeroes the pages that it frees (secure_delete): they go back to the pool. */
        const bool is_zero = !r->keeps && block_is_zero(b->data);
        if (last != NULL && last->offset + last->len == offset && last->is_zero == is_zero)
            last->len += VFS_BLOCK;
        else
            v->writes[count++] = (struct volume_write){
                .buf = v->buf + used, .offset = offset, .len = VFS_BLOCK, .is_zero = is_zero};
        used += VFS_BLOCK;
        list_remove(&b->dirty);
        if (!r->keeps)
            block_free(r, b);
    }
    return count;
}

static int region_flush(struct vfs_region *r)
{
    int result = 0;

    while (result == 0 && !list_empty(&r->dirty)) {
        result = disk_write(r->vfs, region_gather(r));
        r->vfs->version += !r->keeps;
        for (uint32_t i = 0; i < VFS_RUNS && !r->keeps && RULE(fresh_pages); i++)
            r->vfs->runs[i].count = 0;
    }
    return result;
}

/* The blocks, and then that they are there. */
static int region_sync(struct vfs_region *r)
{
    uint64_t stored = r->size;
    const int result = region_flush(r);

    if (result < 0)
        return result;
    if (r->keeps) { /* to save headers: not for each block anew, nor when it gets shorter */
        stored = (stored + VFS_CHUNK - 1) / VFS_CHUNK * VFS_CHUNK;
        if (stored < r->stored)
            stored = r->stored;
    }
    if (stored == r->stored || MUTANT(size_not_written))
        return r->vfs->error;
    r->stored = stored;
    return header_write(r->vfs);
}

/* ---- The packed WAL ---- */

static int packed_read(void *region, uint8_t *out, uint64_t offset, uint32_t len)
{
    return region_read(region, out, offset, len);
}

static int packed_write(void *region, const uint8_t *data, uint64_t offset, uint32_t len)
{
    return region_write(region, data, offset, len);
}

static struct wal_store packed_store(struct vfs *v)
{
    return (struct wal_store){packed_read, packed_write, &v->wal};
}

static uint64_t region_file_size(const struct vfs_region *r)
{
    return r->packed != NULL ? wal_size(r->packed) : r->size;
}

/* ---- What SQLite calls: files ---- */

static struct vfs_region *region_of(sqlite3_file *file)
{
    return ((struct vfs_file *)file)->region;
}

static int file_close(sqlite3_file *file)
{
    struct vfs_file *f = (struct vfs_file *)file;

    if (f->region == &f->temp)
        region_deinit(&f->temp);
    return SQLITE_OK;
}

static int file_read(sqlite3_file *file, void *buf, int len, sqlite3_int64 offset)
{
    struct vfs_region *r = region_of(file);
    uint64_t from = (uint64_t)offset;
    uint64_t left = from < region_file_size(r) ? region_file_size(r) - from : 0;
    uint32_t count = left < (uint64_t)len ? (uint32_t)left : (uint32_t)len;

    const int result = r->packed != NULL && count > 0 ? wal_read(r->packed, buf, from, count)
                                                      : region_read(r, buf, from, count);
    if (result < 0)
        return SQLITE_IOERR_READ;
    memset((uint8_t *)buf + count, 0, (uint32_t)len - count);
    return count < (uint32_t)len ? SQLITE_IOERR_SHORT_READ : SQLITE_OK;
}

static int file_write(sqlite3_file *file, const void *data, int len, sqlite3_int64 offset)
{
    struct vfs_region *r = region_of(file);

    if (r->keeps && (uint64_t)offset + (uint32_t)len > VFS_WAL_MAX)
        return SQLITE_FULL;
    /* SQLite writes the header only when the database has all frames. */
    if (r->keeps && offset == 0 && r->vfs->packs && r->packed == NULL)
        r->packed = wal_create(packed_store(r->vfs));
    if (r->packed != NULL && offset == 0) {
        region_cut(r, VFS_BLOCK);
        r->vfs->wal_long_ns = 0;
    }
    if (r->packed != NULL) {
        wal_write(r->packed, data, (uint64_t)offset, (uint32_t)len);
        return SQLITE_OK;
    }
    int result = region_write(r, data, (uint64_t)offset, (uint32_t)len);
    /* A large checkpoint would hold a second copy of the WAL. */
    if (result == 0 && r == &r->vfs->file && r->blocks.count >= VFS_WRITES_MAX &&
        r->vfs->disk.write != NULL)
        result = region_flush(r);
    return result < 0 ? SQLITE_IOERR_WRITE : SQLITE_OK;
}

static int file_truncate(sqlite3_file *file, sqlite3_int64 size)
{
    struct vfs_region *r = region_of(file);

    region_cut(r, r->packed != NULL ? wal_truncate(r->packed, (uint64_t)size) : (uint64_t)size);
    return SQLITE_OK;
}

static int file_sync(sqlite3_file *file, int flags)
{
    struct vfs_region *r = region_of(file);

    (void)flags;
    if (r == &((struct vfs_file *)file)->temp || r->vfs->disk.write == NULL)
        return SQLITE_OK;
    if (r->packed != NULL && wal_flush(r->packed) < 0)
        return SQLITE_IOERR_FSYNC;
    return region_sync(r) < 0 ? SQLITE_IOERR_FSYNC : SQLITE_OK;
}

static int file_size(sqlite3_file *file, sqlite3_int64 *size)
{
    *size = (sqlite3_int64)region_file_size(region_of(file));
    return SQLITE_OK;
}

/* Nobody else opens it: that is what the image epoch is for. */
static int file_lock(sqlite3_file *file, int level)
{
    (void)file;
    (void)level;
    return SQLITE_OK;
}

static int file_is_reserved(sqlite3_file *file, int *out)
{
    (void)file;
    *out = 0;
    return SQLITE_OK;
}

static int file_control(sqlite3_file *file, int op, void *arg)
{
    (void)file;
    (void)op;
    (void)arg;
    return SQLITE_NOTFOUND;
}

static int file_sector_size(sqlite3_file *file)
{
    (void)file;
    return VFS_BLOCK;
}

/* A block that is written anew keeps the bytes that did not change, even when it is torn. */
static int file_characteristics(sqlite3_file *file)
{
    (void)file;
    return SQLITE_IOCAP_POWERSAFE_OVERWRITE;
}

static const sqlite3_io_methods vfs_methods = {
    .iVersion = 1, /* no shared memory, no mmap */
    .xClose = file_close,
    .xRead = file_read,
    .xWrite = file_write,
    .xTruncate = file_truncate,
    .xSync = file_sync,
    .xFileSize = file_size,
    .xLock = file_lock,
    .xUnlock = file_lock,
    .xCheckReservedLock = file_is_reserved,
    .xFileControl = file_control,
    .xSectorSize = file_sector_size,
    .xDeviceCharacteristics = file_characteristics,
};

/* ---- What SQLite calls: names ---- */

static int name_open(sqlite3_vfs *vfs, const char *name, sqlite3_file *file, int flags,
                     int *out_flags)
{
    struct vfs *v = vfs->pAppData;
    struct vfs_file *f = (struct vfs_file *)file;

    if ((flags & SQLITE_OPEN_MAIN_DB) != 0) {
        f->region = &v->file;
    } else if ((flags & SQLITE_OPEN_WAL) != 0) {
        f->region = &v->wal;
    } else if (name == NULL) {
        region_init(&f->temp, v, 0, false);
        f->region = &f->temp;
    } else {
        file->pMethods = NULL;
        return SQLITE_CANTOPEN;
    }
    file->pMethods = &vfs_methods;
    if (out_flags != NULL)
        *out_flags = flags;
    return SQLITE_OK;
}

/* SQLite deletes a WAL whose database is empty: a state that header_write() leaves no way to. */
static int name_delete(sqlite3_vfs *vfs, const char *name, int sync_dir)
{
    (void)vfs;
    (void)name;
    (void)sync_dir;
    return SQLITE_IOERR_DELETE;
}

static int name_access(sqlite3_vfs *vfs, const char *name, int flags, int *out)
{
    struct vfs *v = vfs->pAppData;

    (void)flags;
    *out = strcmp(name, "db") == 0 || (strcmp(name, "db-wal") == 0 && v->wal.size > 0);
    return SQLITE_OK;
}

static int name_full(sqlite3_vfs *vfs, const char *name, int size, char *out)
{
    (void)vfs;
    return str_copy(out, (size_t)size, name) ? SQLITE_OK : SQLITE_CANTOPEN;
}

/* Requests bring their time and their random numbers with them. */
static int vfs_randomness(sqlite3_vfs *vfs, int len, char *out)
{
    (void)vfs;
    memset(out, 0, (size_t)len);
    return len;
}

static int vfs_sleep(sqlite3_vfs *vfs, int us)
{
    (void)vfs;
    return us;
}

static int vfs_time(sqlite3_vfs *vfs, double *out)
{
    (void)vfs;
    *out = 0;
    return SQLITE_ERROR;
}

/* ---- Checkpoints (V18) ---- */

/* Only tests have a cache that is small enough to lower it. */
static uint64_t frames_min(const struct vfs *v)
{
    return MIN(VFS_FRAMES_MIN, 4 * (v->cache_bytes / VFS_CACHED_PAGE));
}

static bool checkpoint_is_due(const struct vfs *v, uint64_t frames)
{
    const uint64_t bytes_max =
        MIN(MIN(v->file.size, v->cache_bytes / 2), MIN(v->wal_room, VFS_WAL_PACKED_MAX));

    if (frames < frames_min(v) || v->disk.write == NULL)
        return false;
    return v->wal.packed == NULL || !v->allows_long_wal || wal_memory(v->wal.packed) >= bytes_max ||
           frames >= MIN(3 * (v->file.size / VFS_BLOCK), VFS_FRAMES_MAX);
}

/* If it fails, the disk has, and vfs_error() says so. */
void vfs_checkpoint(struct vfs *v)
{
    if (v->disk.write != NULL)
        sqlite3_wal_checkpoint(v->db, "main");
}

static int vfs_on_commit(void *arg, struct sqlite3 *db, const char *name, int frames)
{
    (void)db;
    (void)name;
    if (checkpoint_is_due(arg, (uint64_t)frames))
        vfs_checkpoint(arg);
    return SQLITE_OK;
}

void vfs_allow_long_wal(struct vfs *v)
{
    v->allows_long_wal = true;
}

void vfs_set_wal_room(struct vfs *v, uint64_t bytes)
{
    v->wal_room = bytes;
}

/* The WAL on the disk starts over only with the next commit, so one is made that changes nothing. */
static int wal_restart(struct vfs *v)
{
    const int result = sqlite3_wal_checkpoint(v->db, "main");

    return result != SQLITE_OK ? result
                               : sqlite3_exec(v->db, "PRAGMA application_id = 0", NULL, NULL, NULL);
}

int vfs_age_wal(struct vfs *v, uint64_t now_ns)
{
    if (v->wal.packed == NULL || v->wal_room == 0 ||
        wal_size(v->wal.packed) / VFS_BLOCK < 2 * frames_min(v))
        return 0;
    if (v->wal_long_ns == 0)
        v->wal_long_ns = now_ns;
    if (now_ns < v->wal_long_ns + VFS_WAL_LONG_S * NS_PER_S)
        return 0;
    return v->disk.write != NULL ? wal_restart(v) : SQLITE_OK;
}

/* Nothing beyond the last record counts, so a crash may leave any part of this undone (V8). */
static int wal_zero_beyond_end(struct vfs *v)
{
    static const uint8_t zeros[VFS_BLOCK];
    struct vfs_region *r = &v->wal;
    const uint64_t end = wal_truncate(r->packed, wal_size(r->packed));
    const uint64_t blocks_end = roundup(end, (uint64_t)VFS_BLOCK);
    int result = region_write(r, zeros, end, (uint32_t)(blocks_end - end));

    if (result == 0)
        result = region_flush(r);
    region_cut(r, blocks_end);
    memset(v->buf, 0, VFS_WRITE_MAX);
    for (uint64_t at = blocks_end; result == 0 && at < r->stored; at += VFS_WRITE_MAX) {
        v->writes[0] = (struct volume_write){.buf = v->buf,
                                             .offset = r->begin + at,
                                             .len = (uint32_t)MIN(r->stored - at, VFS_WRITE_MAX),
                                             .is_zero = true};
        result = disk_write(v, 1);
    }
    return result;
}

int vfs_erase_old_pages(struct vfs *v)
{
    check(v->disk.write != NULL);
    const int result = wal_restart(v);
    if (result != SQLITE_OK || v->wal.packed == NULL)
        return result;
    return wal_zero_beyond_end(v) < 0 ? SQLITE_IOERR_WRITE : SQLITE_OK;
}

/* ---- Opening ---- */

/* The last row that the statements gave, of one column. */
static int vfs_on_row(void *arg, int columns, char **values, char **names)
{
    (void)columns;
    (void)names;
    str_copy(arg, VFS_PATH_MAX, values[0] != NULL ? values[0] : "");
    return 0;
}

static int vfs_execute(struct vfs *v, const char *sql, char last[VFS_PATH_MAX])
{
    int result = sqlite3_exec(v->db, sql, vfs_on_row, last, NULL);

    if (result == SQLITE_OK)
        return v->error;
    log_warn("volume", "its database does not open: %s", sqlite3_errmsg(v->db));
    return v->error != 0 ? v->error : -EBADMSG;
}

/*
 * SQLite writes the first page of a new database without a WAL. Its journal is in memory: until the
 * header says that there is a database, whoever starts begins again.
 */
static int vfs_open_db(struct vfs *v)
{
    char sql[512], mode[VFS_PATH_MAX] = "";

    snprintf(v->name, sizeof(v->name), "skerry-%p", (void *)v);
    v->base = (sqlite3_vfs){.iVersion = 1,
                            .szOsFile = sizeof(struct vfs_file),
                            .mxPathname = VFS_PATH_MAX,
                            .zName = v->name,
                            .pAppData = v,
                            .xOpen = name_open,
                            .xDelete = name_delete,
                            .xAccess = name_access,
                            .xFullPathname = name_full,
                            .xRandomness = vfs_randomness,
                            .xSleep = vfs_sleep,
                            .xCurrentTime = vfs_time};
    if (sqlite3_vfs_register(&v->base, 0) != SQLITE_OK)
        return -ENOMEM;
    int result = sqlite3_open_v2(
        "db", &v->db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_NOMUTEX, v->name);
    if (result != SQLITE_OK)
        return v->error != 0 ? v->error : -EBADMSG;

    sqlite3_db_config(v->db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL);
    sqlite3_wal_hook(v->db, vfs_on_commit, v);
    snprintf(sql, sizeof(sql),
             "PRAGMA locking_mode=EXCLUSIVE; PRAGMA temp_store=MEMORY; PRAGMA synchronous=FULL;"
             "PRAGMA secure_delete=ON; PRAGMA page_size=%d;"
             "PRAGMA journal_size_limit=%d; %s"
             "SELECT count(*) FROM sqlite_schema; PRAGMA journal_mode=WAL",
             VFS_BLOCK, VFS_WAL_KEPT, v->file.size == 0 ? "PRAGMA journal_mode=MEMORY;" : "");
    result = vfs_execute(v, sql, mode);
    return result == 0 && strcmp(mode, "wal") != 0 ? -EBADMSG : result;
}

int vfs_open(const struct volume_disk *disk, struct vfs **out)
{
    struct vfs *v = mem_zalloc(sizeof(*v));

    v->disk = *disk;
    v->cache_bytes = VFS_CACHE_DEFAULT;
    v->buf = mem_alloc_aligned(VFS_WRITE_MAX, VFS_BLOCK);
    for (uint32_t i = 0; i < VFS_RUNS; i++)
        v->runs[i].blocks = mem_alloc_aligned((size_t)VFS_AHEAD * VFS_BLOCK, VFS_BLOCK);
    region_init(&v->file, v, LAYOUT_DB_BEGIN, false);
    region_init(&v->wal, v, LAYOUT_WAL_BEGIN, true);
    int result = header_read(v);
    if (result == 0)
        result = wal_load(packed_store(v), &v->wal.packed);
    if (result == 0)
        result = vfs_open_db(v);
    if (result == 0)
        *out = v;
    else
        vfs_close(v);
    return result;
}

void vfs_close(struct vfs *v)
{
    check(sqlite3_close(v->db) == SQLITE_OK); /* no statement of it is left */
    sqlite3_vfs_unregister(&v->base);
    region_deinit(&v->file);
    region_deinit(&v->wal);
    free(v->buf);
    for (uint32_t i = 0; i < VFS_RUNS; i++)
        free(v->runs[i].blocks);
    free(v);
}

struct sqlite3 *vfs_db(struct vfs *v)
{
    return v->db;
}

void vfs_set_cache(struct vfs *v, uint64_t bytes)
{
    char sql[64];

    if (bytes == v->cache_bytes)
        return;
    snprintf(sql, sizeof(sql), "PRAGMA cache_size=%llu",
             (unsigned long long)(bytes / VFS_CACHED_PAGE));
    if (sqlite3_exec(v->db, sql, NULL, NULL, NULL) == SQLITE_OK)
        v->cache_bytes = bytes;
}

void vfs_set_attempt(struct vfs *v, struct vfs_attempt *attempt)
{
    v->attempt = attempt;
}

uint64_t vfs_misses(const struct vfs *v)
{
    return v->misses;
}

/* The headers' object ends in a hole, unless it is so small that they fill it. */
int vfs_probe(struct vfs *v)
{
    const uint64_t end =
        v->disk.object_size < LAYOUT_WAL_BEGIN ? v->disk.object_size : LAYOUT_WAL_BEGIN;

    return disk_read(v, v->buf, end - VFS_BLOCK, VFS_BLOCK);
}

void vfs_pack_wal(struct vfs *v)
{
    v->packs = true;
}

struct vfs_range vfs_pages(const struct vfs *v)
{
    return (struct vfs_range){LAYOUT_DB_BEGIN, LAYOUT_DB_BEGIN + v->file.stored};
}

uint64_t vfs_watermark(const struct vfs *v)
{
    return v->watermark;
}

int vfs_raise_watermark(struct vfs *v, uint64_t watermark)
{
    if (v->error != 0 || watermark <= v->watermark)
        return v->error;
    header_compose(v, v->generation + 1, watermark);
    const int result = v->disk.write(v->disk.arg, v->writes, 1);
    if (result < 0)
        return result == -ENOSPC ? result : vfs_fail(v, result);
    v->generation++;
    v->watermark = watermark;
    return 0;
}

uint64_t vfs_writes(const struct vfs *v)
{
    return v->writes_done;
}

/* SQLite has no use for what lies behind the last COMMIT. The block where that ends is read again
 * from the disk. */
void vfs_forget(struct vfs *v)
{
    struct vfs_region *r = &v->wal;

    if (v->disk.write == NULL) /* its commits stay dirty */
        return;
    if (r->packed != NULL)
        wal_forget(r->packed);
    while (!list_empty(&r->dirty))
        block_free(r, container_of(r->dirty.next, struct vfs_block, dirty));
    r->size = r->size < r->stored ? r->size : r->stored;
}

int vfs_error(const struct vfs *v)
{
    return v->error;
}
