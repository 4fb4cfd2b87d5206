/* Small files whose bytes are a row of the database (README.md, F19 to F21). The row is exactly as
 * long as the file, and hides whatever the file's objects hold. */

#include "volume/fs/internal.h"

#include <errno.h>

#include "base/mark.h"
#include "base/mutant.h"

static bool may_be_inline(const struct fs_node *n)
{
    return n->attr.type == FS_FILE && n->attr.size > 0 && n->attr.size <= FS_INLINE_MAX;
}

void fs_set_spills(struct fs *fs, const struct hash *held)
{
    fs->spills = held;
}

bool fs_is_spilling(const struct fs *fs, uint64_t file)
{
    return fs->spills != NULL && fs->spills->count > 0 && hash_find(fs->spills, file) != NULL &&
           RULE(hold_during_spill);
}

int fs_inline_get(struct fs *fs, uint64_t file, uint8_t out[FS_INLINE_MAX], size_t *len)
{
    sqlite3_stmt *st = fs_query(fs, FS_INLINE_GET, 1, (int64_t[]){(int64_t)file});
    bool found;
    const int rc = query_row(st, &found);

    *len = 0;
    if (rc != 0 || !found)
        return rc;
    const struct slice bytes = query_column_bytes(st, 0);
    if (bytes.len > 0 && bytes.len <= FS_INLINE_MAX) {
        memcpy(out, bytes.base, bytes.len);
        memset(out + bytes.len, 0, FS_INLINE_MAX - bytes.len);
        *len = bytes.len;
    }
    sqlite3_reset(st);
    return *len > 0 ? 0 : SQLITE_CORRUPT;
}

int fs_inline_drop(struct fs *fs, uint64_t file)
{
    return query_run(fs_query(fs, FS_INLINE_DROP, 1, (int64_t[]){(int64_t)file}));
}

static int inline_of(struct fs *fs, const struct fs_node *n, uint8_t *out, size_t *len)
{
    *len = 0;
    if (!may_be_inline(n))
        return 0;
    const int rc = fs_inline_get(fs, n->attr.file, out, len);
    return *len > 0 && *len < n->attr.size ? SQLITE_CORRUPT : rc;
}

static int inline_set(struct fs *fs, uint64_t file, struct slice bytes)
{
    sqlite3_stmt *st = fs_query(fs, FS_INLINE_SET, 1, (int64_t[]){(int64_t)file});
    const int rc = query_bind_bytes(st, 2, bytes);

    return rc != SQLITE_OK ? rc : query_run(st);
}

/* The file is empty or has `len` bytes inline, and the WRITE leaves it small. */
static bool write_fits(const struct fs_call *c, size_t len)
{
    return c->at[0]->attr.size == len && c->req->offset + c->req->len <= FS_INLINE_MAX;
}

int fs_inline_read(struct fs_call *c)
{
    size_t len;
    const int rc = inline_of(c->fs, c->at[0], c->memory, &len);

    if (len > 0 && !c->req->plus)
        return FS_MUST_SPILL;
    c->reply->text = (struct slice){c->memory, len};
    return rc;
}

/* In a full pool the database lives on the reserve, which is not for the bytes of files. */
int fs_inline_offer(struct fs_call *c)
{
    size_t len;
    const int rc = inline_of(c->fs, c->at[0], c->memory, &len);

    if (rc != 0)
        return rc;
    c->reply->wants_bytes = c->req->plus && !c->req->zeroes && !c->fs->is_full &&
                            write_fits(c, len) && !fs_is_spilling(c->fs, c->at[0]->attr.file);
    return len > 0 && !c->reply->wants_bytes ? FS_MUST_SPILL : 0;
}

int fs_inline_write(struct fs_call *c)
{
    const struct fs_request *req = c->req;
    struct fs_node *n = c->at[0];
    size_t len;
    const int rc = inline_of(c->fs, n, c->memory, &len);

    if (rc != 0 || (len == 0 && req->text.len == 0))
        return rc;
    if (req->text.len != req->len || !write_fits(c, len)) /* it has moved since the question */
        return -EAGAIN;
    if (fs_is_spilling(c->fs, n->attr.file))
        return FS_MUST_SPILL;
    if (len == 0) {
        memset(c->memory, 0, FS_INLINE_MAX);
        n->cuts += RULE(inline_counts_as_cut);
    }
    MARK(file_is_written_inline);
    memcpy(c->memory + req->offset, req->text.base, req->len);
    if (len < req->offset + req->len)
        len = req->offset + req->len;
    return inline_set(c->fs, n->attr.file, (struct slice){c->memory, len});
}

int fs_inline_resize(struct fs *fs, const struct fs_node *n, uint64_t size)
{
    uint8_t bytes[FS_INLINE_MAX];
    size_t len;

    if (size == 0)
        return may_be_inline(n) ? fs_inline_drop(fs, n->attr.file) : 0;
    const int rc = inline_of(fs, n, bytes, &len);
    if (rc != 0 || len == 0)
        return rc;
    return size > FS_INLINE_MAX ? FS_MUST_SPILL
                                : inline_set(fs, n->attr.file, (struct slice){bytes, size});
}
