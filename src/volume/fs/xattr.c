/*
 * Extended attributes, with the rights that Linux asks for those named user.*.
 *
 * A row's number is its file's, followed by a *slot*. So a file's attributes lie together without an
 * index, and a slot is a cookie that stays valid while others come and go.
 */

#include "volume/fs/internal.h"

#include <errno.h>

#include "volume/schema.h"

/* What a file has. Bytes are those of names and values. */
struct survey {
    uint64_t bytes;
    int64_t free_number; /* 0: all slots are taken */
    int64_t number;      /* of the name that was asked for, or 0 */
    uint64_t its_bytes;
};

static bool has_table(const struct fs *fs)
{
    return fs->level >= SCHEMA_LEVEL_OPENS;
}

static int64_t first_number(uint64_t file)
{
    return (int64_t)(file * FS_XATTRS_MAX);
}

/* Number, name and length of the value of each attribute from this slot on. */
static sqlite3_stmt *rows_from(struct fs *fs, uint64_t file, uint64_t slot)
{
    return fs_query(fs, FS_XATTRS_FROM, 2,
                    (int64_t[]){first_number(file) + (int64_t)slot, first_number(file + 1)});
}

static int survey_take(struct fs *fs, uint64_t file, struct slice name, struct survey *out)
{
    bool found = false;
    int rc;

    *out = (struct survey){.free_number = first_number(file)};
    if (!has_table(fs))
        return 0;
    sqlite3_stmt *st = rows_from(fs, file, 0);
    while ((rc = query_row(st, &found)) == 0 && found) {
        const int64_t number = sqlite3_column_int64(st, 0);
        const struct slice its_name = query_column_bytes(st, 1);
        const uint64_t bytes = its_name.len + query_column(st, 2);
        out->bytes += bytes;
        out->free_number += number == out->free_number;
        if (name.len > 0 && its_name.len == name.len &&
            memcmp(its_name.base, name.base, name.len) == 0) {
            out->number = number;
            out->its_bytes = bytes;
        }
    }
    if (out->free_number == first_number(file + 1))
        out->free_number = 0;
    return rc;
}

static int rows_drop(struct fs *fs, int64_t first, int64_t end, uint64_t bytes)
{
    const int rc = query_run(fs_query(fs, FS_XATTRS_DROP, 2, (int64_t[]){first, end}));

    return rc != 0 ? rc : fs_totals_add(fs, -bytes);
}

int fs_xattrs_drop(struct fs *fs, uint64_t file)
{
    struct survey s;
    const int rc = survey_take(fs, file, (struct slice){0}, &s);

    return rc != 0 || s.bytes == 0
               ? rc
               : rows_drop(fs, first_number(file), first_number(file + 1), s.bytes);
}

/* ---- Requests ---- */

static int may_use(const struct fs_cred *cred, const struct fs_attr *attr, unsigned right)
{
    if (attr->type != FS_FILE && attr->type != FS_FOLDER)
        return right == FS_WRITE ? -EPERM : FS_NO_XATTR;
    if (right == FS_WRITE && attr->type == FS_FOLDER && (attr->mode & FS_STICKY) &&
        cred->uid != 0 && cred->uid != attr->uid)
        return -EPERM;
    return fs_may(cred, attr, right) ? 0 : -EACCES;
}

/* The first steps of a request that names an attribute. */
static int find(struct fs_call *c, unsigned right, struct survey *out)
{
    const struct fs_request *req = c->req;
    int rc = fs_getattr(c);

    if (rc != 0)
        return rc;
    if (req->name.len > FS_NAME_MAX)
        return -ENAMETOOLONG;
    if (req->name.len == 0 || memchr(req->name.base, 0, req->name.len) != NULL)
        return -EINVAL;
    rc = may_use(&req->cred, &c->at[0]->attr, right);
    return rc != 0 ? rc : survey_take(c->fs, req->file, req->name, out);
}

static int touch(struct fs_call *c)
{
    fs_node_touch(c->at[0], c->req->now_ns);
    c->reply->attr = c->at[0]->attr;
    return fs_node_set(c->fs, c->at[0]);
}

int fs_xattr_get(struct fs_call *c)
{
    struct survey s;
    bool found = false;
    int rc = find(c, FS_READ, &s);

    if (rc != 0 || s.number == 0)
        return rc != 0 ? rc : FS_NO_XATTR;
    sqlite3_stmt *st = fs_query(c->fs, FS_XATTR_VALUE, 1, &s.number);
    rc = query_row(st, &found);
    if (!found)
        return rc != 0 ? rc : SQLITE_CORRUPT;
    const struct slice value = query_column_bytes(st, 0);
    const bool is_valid = value.len <= FS_XATTR_VALUE_MAX;
    if (is_valid && value.len > 0)
        c->reply->text = (struct slice){memcpy(c->memory, value.base, value.len), value.len};
    sqlite3_reset(st);
    return is_valid ? 0 : SQLITE_CORRUPT;
}

/* What adds nothing is always allowed. */
static int may_store(struct fs_call *c, const struct survey *s, uint64_t bytes)
{
    const struct fs_request *req = c->req;

    if (!has_table(c->fs))
        return -EOPNOTSUPP;
    if (s->number != 0 ? req->how == FS_GUARDED : req->plus)
        return s->number != 0 ? -EEXIST : FS_NO_XATTR;
    if (bytes <= s->its_bytes)
        return 0;
    if (req->text.len > FS_XATTR_VALUE_MAX || (s->number == 0 && s->free_number == 0) ||
        s->bytes - s->its_bytes + bytes > FS_XATTR_BYTES_MAX)
        return FS_XATTR_TOO_BIG;
    return c->fs->is_full ? -ENOSPC : fs_quota_check(c->fs, bytes - s->its_bytes, 0);
}

int fs_xattr_set(struct fs_call *c)
{
    const struct slice texts[] = {c->req->name, c->req->text};
    const uint64_t bytes = texts[0].len + texts[1].len;
    struct survey s;
    int rc = find(c, FS_WRITE, &s);

    if (rc == 0)
        rc = may_store(c, &s, bytes);
    if (rc != 0)
        return rc;
    sqlite3_stmt *st =
        fs_query(c->fs, FS_XATTR_REPLACE, 1, s.number != 0 ? &s.number : &s.free_number);
    rc = query_bind_slices(st, 2, COUNT_OF(texts), texts);
    if (rc == 0)
        rc = query_run(st);
    if (rc == 0)
        rc = fs_totals_add(c->fs, bytes - s.its_bytes);
    return rc != 0 ? rc : touch(c);
}

int fs_xattr_remove(struct fs_call *c)
{
    struct survey s;
    int rc = find(c, FS_WRITE, &s);

    if (rc != 0 || s.number == 0)
        return rc != 0 ? rc : FS_NO_XATTR;
    rc = rows_drop(c->fs, s.number, s.number + 1, s.its_bytes);
    return rc != 0 ? rc : touch(c);
}

int fs_xattr_list(struct fs_call *c)
{
    const struct fs_request *req = c->req;
    struct fs_reply *reply = c->reply;
    size_t left = req->count < FS_INLINE_MAX ? req->count : FS_INLINE_MAX, len = 0;
    bool has_more = false;
    int rc = fs_getattr(c);

    reply->offset = req->cookie;
    if (rc == 0 && has_table(c->fs) && req->cookie < FS_XATTRS_MAX) {
        sqlite3_stmt *st = rows_from(c->fs, req->file, req->cookie);
        while ((rc = query_row(st, &has_more)) == 0 && has_more) {
            const struct slice name = query_column_bytes(st, 1);
            const size_t size = 4 + (name.len + 3) / 4 * 4;
            if (name.len == 0 || size > left)
                break;
            left -= size;
            *(uint8_t *)mempcpy(c->memory + len, name.base, name.len) = 0;
            len += name.len + 1;
            reply->offset = query_column(st, 0) % FS_XATTRS_MAX + 1;
        }
        sqlite3_reset(st);
    }
    reply->text = (struct slice){c->memory, len};
    reply->end = !has_more;
    return rc == 0 && has_more && len == 0 ? FS_TOO_SMALL : rc;
}
