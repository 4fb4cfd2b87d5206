/* Permissions and attributes. Where RFC 1813 leaves a choice, this does what Linux' own server
 * does. */

#include "volume/fs/internal.h"

#include <errno.h>
#include <sys/param.h>

#include "base/mutant.h"
#include "volume/volume.h"

/* ---- rights ---- */

bool fs_is_member(const struct fs_cred *cred, uint32_t gid)
{
    if (cred->gid == gid)
        return true;
    for (uint32_t i = 0; i < cred->groups_count && i < FS_GROUPS_MAX; i++) {
        if (cred->groups[i] == gid)
            return true;
    }
    for (size_t at = 0; at < cred->more_groups.len; at += 4) {
        if (get_u32((const uint8_t *)cred->more_groups.base + at) == gid)
            return true;
    }
    return false;
}

bool fs_may(const struct fs_cred *cred, const struct fs_attr *attr, unsigned rights)
{
    unsigned shift = 0;

    if (cred->uid == 0) /* may all, but execute only what somebody may */
        return attr->type == FS_FOLDER || !(rights & FS_SEARCH) || (attr->mode & 0111) != 0;
    if (cred->uid == attr->uid)
        shift = 6;
    else if (fs_is_member(cred, attr->gid))
        shift = 3;
    return (attr->mode >> shift & rights) == rights;
}

static bool is_owner(const struct fs_cred *cred, const struct fs_attr *attr)
{
    return cred->uid == 0 || cred->uid == attr->uid;
}

/* A client asks when it opens a file, and its owner goes on whatever the mode is by now. A folder is
 * -EINVAL, not -EISDIR: RFC 1813, 3.3.6. */
static int io_check(const struct fs_cred *cred, const struct fs_attr *attr, unsigned right)
{
    if (attr->type != FS_FILE)
        return -EINVAL;
    return is_owner(cred, attr) || fs_may(cred, attr, right) ? 0 : -EACCES;
}

/* Who changes a program's bytes or owner does not keep what it was trusted with. */
static void drop_setuid(struct fs_attr *attr)
{
    attr->mode &= ~(uint32_t)FS_SETUID;
    if (attr->mode & 0010) /* without it, the bit once meant mandatory locks */
        attr->mode &= ~(uint32_t)FS_SETGID;
}

/* ---- size ---- */

int fs_resize(struct fs *fs, struct fs_node *n, uint64_t size)
{
    const uint64_t old = n->attr.size;
    const int rc = size < old ? fs_holes_remove(fs, n, fs_used(size), old) : 0;

    n->attr.size = size;
    n->attr.used += fs_used(size) - fs_used(old);
    if (size < old) {
        n->trim_from = n->trim_from == n->trim_end || size < n->trim_from ? size : n->trim_from;
        n->trim_end = old > n->trim_end ? old : n->trim_end;
        n->cuts++;
    }
    return rc != 0 ? rc : fs_totals_add(fs, fs_used(size) - fs_used(old));
}

/* Where the file is about to grow without being written: what failed writes left there must not be
 * seen. True: there may be something, and it is cut off. */
static bool cut_leftovers(struct fs_node *n)
{
    if (n->trim_from != n->trim_end || n->trim_end <= n->attr.size)
        return false;
    n->trim_from = n->attr.size;
    n->cuts++;
    return true;
}

/* Size and holes after a write. */
static int note_written(struct fs *fs, struct fs_node *n, uint64_t offset, uint64_t end)
{
    const uint64_t old = n->attr.size;
    int rc = fs_holes_remove(fs, n, offset, end);

    if (rc == 0 && end > old)
        rc = fs_resize(fs, n, end);
    return rc == 0 && offset > old ? fs_hole_add(fs, n, old, offset) : rc;
}

/* The last step of a change of the file's bytes. */
static int note_modified(struct fs_call *c, struct fs_node *n)
{
    fs_node_modify(n, c->req->now_ns);
    if (c->req->cred.uid != 0)
        drop_setuid(&n->attr);
    fs_call_found(c, n);
    return fs_node_set(c->fs, n);
}

/* ---- SETATTR ---- */

static int may_own(const struct fs_request *req, const struct fs_attr *attr)
{
    if (!(req->set_mask & (FS_SET_UID | FS_SET_GID)) || req->cred.uid == 0)
        return 0;
    if (req->cred.uid != attr->uid)
        return -EPERM;
    if ((req->set_mask & FS_SET_UID) && req->set.uid != attr->uid)
        return -EPERM;
    if ((req->set_mask & FS_SET_GID) && req->set.gid != attr->gid &&
        !fs_is_member(&req->cred, req->set.gid))
        return -EPERM;
    return 0;
}

static int may_set_times(const struct fs_request *req, const struct fs_attr *attr)
{
    if (is_owner(&req->cred, attr))
        return 0;
    if (req->set_mask & (FS_SET_ATIME | FS_SET_MTIME))
        return -EPERM;
    if (req->set_mask & (FS_SET_ATIME_NOW | FS_SET_MTIME_NOW))
        return fs_may(&req->cred, attr, FS_WRITE) ? 0 : -EACCES;
    return 0;
}

static int may_set(const struct fs_request *req, const struct fs_attr *attr)
{
    int rc = may_own(req, attr);

    if (req->has_guard && req->guard_ctime_ns != attr->ctime_ns)
        return FS_NOT_SYNC;
    if (rc == 0 && (req->set_mask & FS_SET_MODE) && !is_owner(&req->cred, attr))
        rc = -EPERM;
    if (rc == 0)
        rc = may_set_times(req, attr);
    if (rc == 0 && (req->set_mask & FS_SET_SIZE)) {
        rc = io_check(&req->cred, attr, FS_WRITE);
        if (rc == 0 && req->set.size > FS_SIZE_MAX)
            rc = -EFBIG;
    }
    return rc;
}

static void set_owner_and_mode(const struct fs_request *req, struct fs_attr *attr)
{
    if (req->set_mask & FS_SET_UID)
        attr->uid = req->set.uid;
    if (req->set_mask & FS_SET_GID)
        attr->gid = req->set.gid;
    if (req->set_mask & FS_SET_MODE) {
        attr->mode = req->set.mode & 07777;
        if (req->cred.uid != 0 && !fs_is_member(&req->cred, attr->gid))
            attr->mode &= ~(uint32_t)FS_SETGID;
    }
    if ((req->set_mask & (FS_SET_UID | FS_SET_GID)) && attr->type != FS_FOLDER)
        drop_setuid(attr);
}

void fs_set_times(const struct fs_request *req, struct fs_attr *attr, int64_t now_ns)
{
    if (req->set_mask & FS_SET_ATIME)
        attr->atime_ns = req->set.atime_ns;
    else if (req->set_mask & FS_SET_ATIME_NOW)
        attr->atime_ns = now_ns;
    if (req->set_mask & FS_SET_MTIME)
        attr->mtime_ns = req->set.mtime_ns;
    else if (req->set_mask & FS_SET_MTIME_NOW)
        attr->mtime_ns = now_ns;
}

int fs_setattr_of(struct fs *fs, const struct fs_request *req, struct fs_node *n)
{
    int rc = may_set(req, &n->attr);

    if (rc == 0 && (req->set_mask & FS_SET_SIZE))
        rc = fs_quota_check_size(fs, n, req->set.size);
    if (rc == 0 && (req->set_mask & FS_SET_SIZE))
        rc = fs_tail_check(fs, n, req->set.size);
    if (rc == 0 && (req->set_mask & FS_SET_SIZE))
        rc = fs_is_spilling(fs, n->attr.file) ? FS_MUST_SPILL
                                              : fs_inline_resize(fs, n, req->set.size);
    if (rc != 0 || req->set_mask == 0)
        return rc;
    int64_t now = fs_node_touch(n, req->now_ns);
    if (req->set_mask & FS_SET_SIZE) {
        const uint64_t old = n->attr.size;
        if (req->set.size > old)
            cut_leftovers(n);
        rc = fs_resize(fs, n, req->set.size);
        if (rc == 0)
            rc = fs_hole_add(fs, n, old, fs_used(req->set.size));
        n->attr.mtime_ns = now;
        if (req->cred.uid != 0)
            drop_setuid(&n->attr);
    }
    set_owner_and_mode(req, &n->attr);
    fs_set_times(req, &n->attr, now);
    return rc != 0 ? rc : fs_node_set(fs, n);
}

/* As a WRITE of what the range holds already, which beyond the end of the file is zeros. */
static int allocate(struct fs_call *c, struct fs_node *n)
{
    const uint64_t from = c->req->offset, end = c->req->set.size;
    int rc = io_check(&c->req->cred, &n->attr, FS_WRITE);

    if (rc == 0 && (end > FS_SIZE_MAX || from >= end))
        rc = end > FS_SIZE_MAX ? -EFBIG : -EINVAL;
    if (rc == 0)
        rc = fs_quota_check_allocation(c->fs, n, from, end);
    if (rc == 0)
        rc = fs_tail_check(c->fs, n, end);
    if (rc == 0 && end > n->attr.size)
        rc = fs_is_spilling(c->fs, n->attr.file) ? FS_MUST_SPILL : fs_inline_resize(c->fs, n, end);
    if (rc != 0)
        return rc;
    if (end > n->attr.size)
        cut_leftovers(n);
    rc = note_written(c->fs, n, from, end);
    return rc != 0 ? rc : note_modified(c, n);
}

int fs_setattr(struct fs_call *c)
{
    int rc = fs_call_open(c, 0, c->req->file);

    if (rc != 0)
        return rc;
    rc = c->req->set_mask & FS_SET_ALLOCATED ? allocate(c, c->at[0])
                                             : fs_setattr_of(c->fs, c->req, c->at[0]);
    fs_call_found(c, c->at[0]);
    return rc;
}

/* ---- those that only look ---- */

static int open_found(struct fs_call *c)
{
    int rc = fs_call_open(c, 0, c->req->file);

    if (rc == 0)
        fs_call_found(c, c->at[0]);
    return rc;
}

int fs_getattr(struct fs_call *c)
{
    return open_found(c);
}

int fs_access(struct fs_call *c)
{
    enum { READ = 1, LOOKUP = 2, MODIFY = 4, EXTEND = 8, DELETE = 16, EXECUTE = 32 };
    int rc = open_found(c);

    if (rc != 0)
        return rc;
    const struct fs_attr *attr = &c->at[0]->attr;
    bool folder = attr->type == FS_FOLDER;
    uint32_t may = 0;
    if (fs_may(&c->req->cred, attr, FS_READ))
        may |= READ;
    if (fs_may(&c->req->cred, attr, FS_WRITE))
        may |= MODIFY | EXTEND | (folder ? DELETE : 0);
    if (fs_may(&c->req->cred, attr, FS_SEARCH))
        may |= folder ? LOOKUP : EXECUTE;
    c->reply->access = may & c->req->access;
    return 0;
}

int fs_readlink(struct fs_call *c)
{
    int rc = open_found(c);
    bool found;

    if (rc != 0)
        return rc;
    if (c->at[0]->attr.type != FS_LINK)
        return -EINVAL;
    sqlite3_stmt *st = fs_query(c->fs, FS_TEXT_GET, 1, (int64_t[]){(int64_t)c->req->file});
    rc = query_row(st, &found);
    if (rc != 0 || !found)
        return rc != 0 ? rc : SQLITE_CORRUPT;
    const void *text = sqlite3_column_blob(st, 0);
    size_t len = (size_t)sqlite3_column_bytes(st, 0);
    if (text != NULL && len <= FS_LINK_MAX) {
        memcpy(c->memory, text, len);
        c->reply->text = (struct slice){c->memory, len};
    } else {
        rc = SQLITE_CORRUPT;
    }
    sqlite3_reset(st);
    return rc;
}

int fs_statfs(struct fs_call *c)
{
    struct fs_totals t;
    int rc = open_found(c);

    if (rc == 0)
        rc = fs_totals_get(c->fs, &t);
    if (rc == 0 && c->req->plus && c->req->file == FS_ROOT)
        rc = fs_garbage_size(c->fs, FS_GARBAGE_MANY, &c->reply->bytes_freeing);
    if (rc != 0)
        return rc;
    const struct room_of_pool *room = &c->fs->room;
    c->reply->bytes_used = t.bytes;
    c->reply->bytes_total = room->total;
    c->reply->bytes_free = room->left;
    if (room->left == UINT64_MAX)
        c->reply->bytes_free = room->total > t.bytes ? room->total - t.bytes : 0;
    c->reply->files_free = VOLUME_FILES_MAX - t.file_last;
    if (c->reply->files_free > room->small_left)
        c->reply->files_free = room->small_left;
    fs_quota_report(c->fs, &t, c->reply);
    c->reply->files_total = t.files + c->reply->files_free;
    return 0;
}

/* ---- bytes, which are elsewhere ---- */

static int check_range(const struct fs_request *req)
{
    return req->len > FS_SIZE_MAX || req->offset > FS_SIZE_MAX - req->len ? -EFBIG : 0;
}

int fs_write_check(struct fs_call *c)
{
    const struct fs_request *req = c->req;
    int rc = open_found(c);

    if (rc == 0)
        rc = io_check(&req->cred, &c->at[0]->attr, FS_WRITE);
    if (rc != 0 || req->len == 0 || check_range(req) != 0)
        return rc;
    if (req->zeroes) /* it adds nothing, but needs the file in its objects */
        return fs_inline_offer(c);
    rc = fs_quota_reserve(c->fs, req, c->at[0]);
    if (rc == 0)
        rc = fs_tail_check(c->fs, c->at[0], req->offset + req->len);
    if (rc == 0)
        rc = fs_inline_offer(c);
    if (rc != 0) /* a refused WRITE is never reported */
        fs_quota_release(c->fs, req);
    return rc;
}

static int may_read(struct fs_call *c)
{
    int rc = open_found(c);

    if (rc == 0)
        rc = io_check(&c->req->cred, &c->at[0]->attr, FS_READ);
    if (rc == -EACCES) /* who may execute it has to read it */
        rc = io_check(&c->req->cred, &c->at[0]->attr, FS_SEARCH);
    return rc;
}

int fs_read_check(struct fs_call *c)
{
    const int rc = may_read(c);

    return rc != 0 ? rc : fs_inline_read(c);
}

int fs_seek(struct fs_call *c)
{
    int rc = may_read(c);

    if (rc == 0 && c->req->offset >= c->at[0]->attr.size)
        rc = -ENXIO;
    c->reply->offset = c->req->offset;
    return rc != 0 ? rc : fs_holes_seek(c->fs, c->at[0], c->req->plus, &c->reply->offset);
}

static int note_zeroed(struct fs_call *c, struct fs_node *n)
{
    const uint64_t end = MIN(c->req->set.size, fs_used(n->attr.size));

    if (c->req->offset >= end)
        return 0;
    const int rc = fs_hole_punch(c->fs, n, c->req->offset, end);
    return rc != 0 ? rc : note_modified(c, n);
}

/* Rights were looked at before: by now the bytes are written, and the times have to say so. */
int fs_written(struct fs_call *c)
{
    const struct fs_request *req = c->req;
    int rc = open_found(c);

    fs_quota_release(c->fs, req);
    if (rc != 0)
        return rc;
    struct fs_node *n = c->at[0];
    if (n->attr.type != FS_FILE)
        return -EINVAL;
    if (check_range(req) != 0)
        return -EFBIG;
    if (req->cuts != 0 && req->cuts != n->cuts && RULE(order_of_cuts))
        return -EAGAIN;
    if (req->len == 0)
        return 0;
    if (req->zeroes)
        return note_zeroed(c, n);
    if (!fs_tail_is_clean(c->fs, n, req->offset)) /* it was allowed in an earlier epoch */
        return -EAGAIN;
    if (req->offset > n->attr.size && RULE(clean_holes) &&
        cut_leftovers(n)) { /* these bytes too: they come again */
        rc = fs_node_set(c->fs, n);
        fs_call_found(c, n);
        return rc != 0 ? rc : -EAGAIN;
    }
    rc = fs_inline_write(c);
    if (rc != 0)
        return rc;
    rc = note_written(c->fs, n, req->offset, req->offset + req->len);
    return rc != 0 ? rc : note_modified(c, n);
}

/* Behind the end of the file something may lie up to `end`. A cut that is being zeroed may have
 * passed there already, and goes back then. */
static int note_leftovers(struct fs *fs, struct fs_node *n, uint64_t from, uint64_t end)
{
    const bool is_cut = n->trim_from != n->trim_end;

    if (from < n->attr.size)
        from = n->attr.size;
    if (end <= n->trim_end && (!is_cut || from >= n->trim_from))
        return 0;
    if (end > n->trim_end)
        n->trim_end = end;
    if (!is_cut) {
        n->trim_from = n->trim_end;
    } else if (from < n->trim_from && RULE(cut_goes_back)) {
        n->trim_from = from;
        n->cuts++; /* other WRITEs may be open in what was already zeroed (F9) */
    }
    return fs_node_set(fs, n);
}

/* Bytes of the file may be others now, also in its holes. Caches and backups go by its ctime. */
static int note_change(struct fs_call *c, struct fs_node *n)
{
    const struct fs_request *req = c->req;
    const int rc = req->zeroes ? 0 : fs_holes_remove(c->fs, n, req->offset, req->offset + req->len);

    if (rc != 0)
        return rc;
    fs_node_touch(n, c->req->now_ns);
    if (c->req->cred.uid != 0)
        drop_setuid(&n->attr);
    fs_call_found(c, n);
    return fs_node_set(c->fs, n);
}

/* Behind the end of the file nobody sees the bytes, but they take room, unless they are zeros. */
int fs_not_written(struct fs_call *c)
{
    const struct fs_request *req = c->req;
    const uint64_t end = req->offset + req->len;
    int rc = check_range(req);

    fs_quota_release(c->fs, req);
    if (rc == 0)
        rc = open_found(c);
    if (rc == -ESTALE)
        return req->zeroes ? 0 : fs_garbage_add(c->fs, req->file, end, req->stamp_ns);
    if (rc != 0)
        return rc;
    struct fs_node *n = c->at[0];
    if (n->attr.type != FS_FILE)
        return 0;
    if (req->len > 0 && req->offset < n->attr.size)
        rc = note_change(c, n);
    if (rc == 0 && end > n->attr.size && !req->zeroes)
        rc = note_leftovers(c->fs, n, req->offset, end);
    return rc;
}
