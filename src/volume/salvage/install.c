/*
 * Puts the scratch database in the place of the damaged one:
 *
 *   1. Stage a copy beyond the end of both. It leaves the pool's reserve to step 3, which frees
 *      nothing that a snapshot has.
 *   2. Point both headers to it. From here on, no owner opens the volume, and a salvage reads the copy.
 *   3. Free the old database and its WAL, with their lost blocks, and write the new one there.
 *   4. Point both headers to that, and free the copy.
 */

#include "volume/salvage/salvage.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/pool.h"
#include "volume/layout.h"
#include "volume/vfs.h"

enum {
    STAGE_SLACK = 1 << 30,
    SQLITE_VERSIONS_AT = 18, /* in its header: for writing and reading; 2: with a WAL */
};

struct install {
    const struct salvage_disk *disk;
    sqlite3_file *file;
    struct layout_header header;
    uint8_t *buf;
    bool has_leftover;
};

static int free_between(const struct salvage_disk *disk, uint64_t from, uint64_t end)
{
    return disk->write(disk->arg, NULL, from, end - from);
}

struct tail {
    const struct salvage_disk *disk;
    uint64_t from;
};

static int tail_on_span(void *arg, const struct salvage_span *span)
{
    const struct tail *t = arg;

    return span->file == 0 && span->end > t->from
               ? free_between(t->disk, MAX(span->from, t->from), span->end)
               : 0;
}

/* The copy of a run that was interrupted in step 4. Behind a database that no salvage made there may be
 * something else: the rest of an older one, if an owner has formatted the volume after a loss. */
static int free_leftover(const struct salvage_disk *disk, const struct salvage_place *old)
{
    struct tail tail = {disk, LAYOUT_DB_BEGIN + (uint64_t)old->pages * VFS_BLOCK};

    return old->is_salvaged ? disk->list(disk->arg, tail_on_span, &tail) : 0;
}

static int database_write(struct install *in, uint64_t offset,
                          int (*put)(void *arg, const void *buf, uint64_t offset, uint64_t len))
{
    int result = 0;

    for (uint64_t at = 0; at < in->header.db_size && result == 0; at += SALVAGE_IO_MAX) {
        const uint64_t len = MIN(in->header.db_size - at, SALVAGE_IO_MAX);
        result = in->file->pMethods->xRead(in->file, in->buf, (int)len, (int64_t)at);
        if (at == 0)
            memset(in->buf + SQLITE_VERSIONS_AT, 2, 2);
        if (result == 0)
            result = put(in->disk->arg, in->buf, offset + at, len);
    }
    return result;
}

/* After other errors the disk takes no more writes, and the next run overwrites the partial copy. */
static int database_stage(struct install *in, uint64_t staged_at)
{
    const int result = database_write(in, staged_at, in->disk->stage);

    if (result == -ENOSPC)
        free_between(in->disk, staged_at, staged_at + in->header.db_size);
    return result;
}

/* With erasure coding, a row that has a lost block can only be written as a whole. */
static int headers_write_row(struct install *in)
{
    const size_t len = MAX(in->disk->unit, 2 * VFS_BLOCK);
    uint8_t *row = mem_zalloc(len);

    for (int i = 0; i < 2; i++) {
        in->header.generation++;
        const uint64_t offset = layout_header_put(&in->header, in->buf);
        memcpy(row + offset, in->buf, VFS_BLOCK);
    }
    const int result = in->disk->write(in->disk->arg, row, 0, len);
    free(row);
    return result;
}

static int headers_write(struct install *in, uint64_t staged_at)
{
    int result = 0;

    in->header.staged_at = staged_at;
    for (int i = 0; i < 2 && result == 0; i++) {
        in->header.generation++;
        const uint64_t offset = layout_header_put(&in->header, in->buf);
        result = in->disk->write(in->disk->arg, in->buf, offset, VFS_BLOCK);
    }
    return result == -ENODATA ? headers_write_row(in) : result;
}

/* A copy that is staged already stays the source until the end, even if it needed repairs. */
static int replace(struct install *in, const struct salvage_place *old)
{
    const uint64_t size = in->header.db_size, old_size = (uint64_t)old->pages * VFS_BLOCK;
    const uint64_t staged_at = old->staged_at != 0
                                   ? old->staged_at
                                   : LAYOUT_DB_BEGIN +
                                         roundup(MAX(size, old_size), (uint64_t)SALVAGE_IO_MAX) +
                                         STAGE_SLACK;

    if (LAYOUT_DB_BEGIN + size > staged_at || staged_at + size > in->disk->size)
        return -EFBIG;
    int result = old->staged_at == 0 ? database_stage(in, staged_at) : 0;
    in->header.db_size = old->staged_at == 0 ? size : old_size;
    if (result == 0)
        result = headers_write(in, staged_at);
    in->header.db_size = size;
    if (result == 0)
        result = free_between(in->disk, LAYOUT_WAL_BEGIN, staged_at);
    if (result == 0)
        result = database_write(in, LAYOUT_DB_BEGIN, in->disk->write);
    if (result == 0)
        result = headers_write(in, 0);
    if (result == 0)
        in->has_leftover = free_between(in->disk, staged_at,
                                        MIN(staged_at + MAX(size, old_size), in->disk->size)) != 0;
    return result;
}

int salvage_install(struct salvage *s)
{
    struct install in = {
        .disk = &s->disk,
        .header = {.generation = s->old.generation, .watermark = s->old.watermark}};
    sqlite3_int64 size = 0;

    if (!s->findings.is_damaged) {
        s->findings.has_leftover = free_leftover(&s->disk, &s->old) != 0;
        return 0;
    }
    int result = sqlite3_file_control(s->scratch, "main", SQLITE_FCNTL_FILE_POINTER, &in.file);
    if (result == 0)
        result = in.file->pMethods->xFileSize(in.file, &size);
    if (result != 0)
        return result;
    in.header.db_size = (uint64_t)size;
    in.buf = mem_zalloc(SALVAGE_IO_MAX);
    result = replace(&in, &s->old);
    s->findings.has_leftover = in.has_leftover;
    free(in.buf);
    return result;
}
