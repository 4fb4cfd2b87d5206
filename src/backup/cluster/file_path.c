#include "backup/cluster/file_path.h"

#include <sqlite3.h>
#include <stdlib.h>

#include "base/pool.h"
#include "base/text.h"
#include "volume/vfs.h"

enum { CACHE_BYTES = 32 << 20 };

/* Folder 1 is the root. Of several hard links, any one is taken. */
static const char file_query[] =
    "WITH RECURSIVE up (folder, path, depth) AS ("
    " SELECT * FROM (SELECT folder, '/' || name, 0 FROM entry WHERE file = ?1 LIMIT 1)"
    " UNION ALL SELECT e.folder, '/' || e.name || path, depth + 1"
    " FROM up CROSS JOIN node n ON n.file = up.folder"
    " CROSS JOIN entry e ON e.folder = n.parent AND e.file = n.file"
    " WHERE up.folder <> 1 AND depth < 256)"
    "SELECT path FROM up WHERE folder = 1";

#define OBJECT_QUERY(table)                                                                   \
    "SELECT (SELECT name FROM bucket WHERE number = o.bucket) || '/' || key FROM " table " o" \
    " WHERE body = (SELECT body FROM segment WHERE content = ?1)"

static int on_read(void *arg, void *buf, uint64_t offset, uint32_t len)
{
    struct file_paths *f = arg;
    struct client_op op = {
        .kind = CLIENT_READ, .handle = f->w->from.handle, .offset = offset, .len = len};
    struct problem failure;

    if (f->failure.kind != PROBLEM_NONE)
        return -EIO;
    op.buf = mem_alloc_aligned(len, IMAGE_BLOCK);
    const int result = image_io_do(&f->w->io, &op, &failure);
    if (result == 0)
        memcpy(buf, op.buf, len);
    free(op.buf);
    if (result == 0 || op.result == -ENODATA)
        return op.result;
    f->failure = failure;
    return -EIO;
}

static bool query(struct file_paths *f, const char *sql)
{
    sqlite3_stmt *st = NULL;

    if (sqlite3_prepare_v2(vfs_db(f->database), sql, -1, &st, NULL) == SQLITE_OK &&
        sqlite3_bind_int64(st, 1, (int64_t)f->file) == SQLITE_OK &&
        sqlite3_step(st) == SQLITE_ROW && sqlite3_column_text(st, 0) != NULL) {
        const char *path = (const char *)sqlite3_column_text(st, 0);
        const size_t len = strlen(path);
        str_copy(f->path, sizeof(f->path),
                 len < sizeof(f->path) ? path : path + len - (sizeof(f->path) - 1));
    }
    sqlite3_finalize(st);
    return f->path[0] != '\0';
}

int file_paths_find(struct file_paths *f, uint64_t file, struct problem *p)
{
    const struct client_grain grain = client_handle_grain(f->w->from.handle);
    const struct volume_disk disk = {
        .read = on_read, .arg = f, .object_size = grain.object_size, .unit = grain.unit};

    if (file == f->file)
        return 0;
    f->file = file;
    f->path[0] = '\0';
    if (f->database != NULL || vfs_open(&disk, &f->database) == 0) {
        vfs_set_cache(f->database, CACHE_BYTES);
        if (f->kind == MAP_VOLUME_FILES)
            query(f, file_query);
        else if (!query(f, OBJECT_QUERY("object")))
            query(f, OBJECT_QUERY("version"));
    }
    if (f->failure.kind == PROBLEM_NONE)
        return 0;
    *p = f->failure;
    return -1;
}

void file_paths_close(struct file_paths *f)
{
    if (f->database != NULL)
        vfs_close(f->database);
    f->database = NULL;
}
