/*
 * Thousands of random requests by several users, against a model: arrays of files and names,
 * searched from end to end. Every reply is compared, attributes and all; every hundredth time the
 * database is checked as a whole. Some requests are the first after a rollback of others.
 *
 *     test_volume_fs_random [SEED]
 */

#include "tests/unit/volume/volume_fs_world.h"

#include "base/check.h"
#include "base/prng.h"

enum { STEPS = 6000, FILES_MAX = STEPS + 2, NAMES_MAX = 2000, NAMES_MANY = 30 };

struct file {
    bool live, exclusive;
    struct fs_attr a;
    uint64_t parent, verifier, cuts, trim_from, trim_end;
    uint64_t holes; /* a bit for each block that was never written */
    char text[8];
};

struct entry {
    uint64_t folder, file, cookie;
    char name[8];
};

struct model {
    struct file files[FILES_MAX];
    struct entry names[NAMES_MAX]; /* by cookie */
    uint32_t names_count;
    uint64_t file_last, cookie_last;
    uint64_t about; /* the file whose attributes the reply has to bear, or 0 */
};

/* ---- the model: looking ---- */

static struct file *get(struct model *m, uint64_t file)
{
    return file >= FS_ROOT && file <= m->file_last && m->files[file].live ? &m->files[file] : NULL;
}

static struct entry *entry_of(struct model *m, uint64_t folder, const char *name)
{
    for (uint32_t i = 0; i < m->names_count; i++) {
        if (m->names[i].folder == folder && strcmp(m->names[i].name, name) == 0)
            return &m->names[i];
    }
    return NULL;
}

static uint32_t children(struct model *m, uint64_t folder)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < m->names_count; i++)
        count += m->names[i].folder == folder;
    return count;
}

static bool in_groups(const struct fs_cred *c, uint32_t gid)
{
    return c->gid == gid || (c->groups_count > 0 && c->groups[0] == gid);
}

static bool may(const struct fs_cred *c, const struct file *f, char right)
{
    uint32_t bit = right == 'r' ? 4 : right == 'w' ? 2 : 1;

    if (c->uid == 0)
        return right != 'x' || f->a.type == FS_FOLDER || (f->a.mode & 0111);
    if (c->uid == f->a.uid)
        bit <<= 6;
    else if (in_groups(c, f->a.gid))
        bit <<= 3;
    return f->a.mode & bit;
}

static int find(struct model *m, const struct fs_cred *c, uint64_t folder, struct slice name,
                struct file **out)
{
    struct file *f = get(m, folder);
    char text[8] = {0};

    if (f == NULL)
        return -ESTALE;
    if (f->a.type != FS_FOLDER)
        return -ENOTDIR;
    if (!may(c, f, 'x'))
        return -EACCES;
    memcpy(text, name.base, name.len);
    if (text[0] == 0 || strchr(text, '/') != NULL)
        return -EINVAL;
    if (strcmp(text, ".") == 0 || strcmp(text, "..") == 0) {
        *out = get(m, text[1] == 0 ? folder : f->parent);
        return 0;
    }
    struct entry *e = entry_of(m, folder, text);
    if (e == NULL)
        return -ENOENT;
    *out = get(m, e->file);
    return 0;
}

/* ---- the model: changing ---- */

static void change(struct file *f, int64_t now, bool content)
{
    f->a.ctime_ns = now > f->a.ctime_ns ? now : f->a.ctime_ns + 1;
    f->exclusive = false;
    if (content)
        f->a.mtime_ns = f->a.ctime_ns;
}

static void add_name(struct model *m, uint64_t folder, struct slice name, uint64_t file)
{
    struct entry *e = &m->names[m->names_count++];

    check(m->names_count < NAMES_MAX);
    *e = (struct entry){.folder = folder, .file = file, .cookie = ++m->cookie_last};
    memcpy(e->name, name.base, name.len);
}

static void drop_name(struct model *m, struct entry *e)
{
    uint32_t i = (uint32_t)(e - m->names);

    memmove(e, e + 1, (--m->names_count - i) * sizeof(*e));
}

static void lose_name(struct file *f, int64_t now)
{
    if (f->a.type == FS_FOLDER || --f->a.links == 0)
        f->live = false;
    else
        change(f, now, false);
}

static void lose_setuid(struct file *f)
{
    f->a.mode &= f->a.mode & 0010 ? 01777 : 03777;
}

/* Without a cut there may be something of failed writes up to trim_end. */
static bool is_cut(const struct file *f)
{
    return f->trim_from != f->trim_end;
}

static bool cut_leftovers(struct file *f)
{
    if (is_cut(f) || f->trim_end <= f->a.size)
        return false;
    f->trim_from = f->a.size;
    f->cuts++;
    return true;
}

/* A bit for each block that begins before `end`. */
static uint64_t blocks_below(uint64_t end)
{
    return (UINT64_C(1) << (end + 4095) / 4096) - 1;
}

static void fill_holes(struct file *f, const struct fs_request *r)
{
    f->holes &= blocks_below(r->offset / 4096 * 4096) | ~blocks_below(r->offset + r->len);
}

static void resize(struct file *f, uint64_t size)
{
    f->holes = (f->holes | ~blocks_below(f->a.size)) & blocks_below(size);
    if (size < f->a.size) {
        f->trim_from = !is_cut(f) || size < f->trim_from ? size : f->trim_from;
        f->trim_end = f->a.size > f->trim_end ? f->a.size : f->trim_end;
        f->cuts++;
    }
    f->a.size = size;
}

/* ---- the model: requests ---- */

static int do_setattr(struct file *f, const struct fs_request *r, uint32_t mask)
{
    const struct fs_cred *c = &r->cred;
    bool owner = c->uid == 0 || c->uid == f->a.uid;

    if (r->has_guard && r->guard_ctime_ns != f->a.ctime_ns)
        return FS_NOT_SYNC;
    if ((mask & (FS_SET_UID | FS_SET_GID | FS_SET_MODE | FS_SET_MTIME)) && !owner)
        return -EPERM;
    if ((mask & FS_SET_UID) && c->uid != 0 && r->set.uid != f->a.uid)
        return -EPERM;
    if ((mask & FS_SET_GID) && c->uid != 0 && r->set.gid != f->a.gid && !in_groups(c, r->set.gid))
        return -EPERM;
    if ((mask & FS_SET_ATIME_NOW) && !owner && !may(c, f, 'w'))
        return -EACCES;
    if ((mask & FS_SET_SIZE) && f->a.type != FS_FILE)
        return -EINVAL;
    if ((mask & FS_SET_SIZE) && !owner && !may(c, f, 'w'))
        return -EACCES;
    if (mask == 0)
        return 0;
    change(f, r->now_ns, mask & FS_SET_SIZE);
    if (mask & FS_SET_SIZE) {
        if (r->set.size > f->a.size)
            cut_leftovers(f);
        resize(f, r->set.size);
        if (c->uid != 0)
            lose_setuid(f);
    }
    f->a.uid = mask & FS_SET_UID ? r->set.uid : f->a.uid;
    f->a.gid = mask & FS_SET_GID ? r->set.gid : f->a.gid;
    if (mask & FS_SET_MODE)
        f->a.mode = r->set.mode & (c->uid == 0 || in_groups(c, f->a.gid) ? 07777 : 05777);
    if ((mask & (FS_SET_UID | FS_SET_GID)) && f->a.type != FS_FOLDER)
        lose_setuid(f);
    if (mask & FS_SET_MTIME)
        f->a.mtime_ns = r->set.mtime_ns;
    if (mask & FS_SET_ATIME_NOW)
        f->a.atime_ns = f->a.ctime_ns;
    return 0;
}

static void do_make(struct model *m, const struct fs_request *r, enum fs_type type)
{
    struct file *folder = get(m, r->file), *f = &m->files[++m->file_last];
    bool hands_down = folder->a.mode & 02000;

    *f = (struct file){.live = true, .cuts = 1, .parent = r->file};
    f->a = (struct fs_attr){.file = m->file_last, .type = type, .links = 1, .uid = r->cred.uid};
    f->a.gid = hands_down ? folder->a.gid : r->cred.gid;
    f->a.mode = r->set.mode & (r->cred.uid == 0 || in_groups(&r->cred, f->a.gid) ? 07777 : 05777);
    f->a.atime_ns = f->a.mtime_ns = f->a.ctime_ns = r->now_ns;
    if (type == FS_FOLDER) {
        f->a.links = 2;
        f->a.size = 4096;
        f->a.mode |= hands_down ? 02000 : 0;
        folder->a.links++;
    } else if (type == FS_LINK) {
        f->a.size = r->text.len;
        memcpy(f->text, r->text.base, r->text.len);
    } else if (r->how == FS_EXCLUSIVE) {
        f->exclusive = true;
        f->verifier = get_u64(r->verifier);
    }
    add_name(m, r->file, r->name, f->a.file);
    change(folder, r->now_ns, true);
    m->about = f->a.file;
}

static int do_create(struct model *m, const struct fs_request *r)
{
    enum fs_type type = r->op == FS_MKDIR ? FS_FOLDER : r->op == FS_SYMLINK ? FS_LINK : FS_FILE;
    struct file *f;
    int rc = find(m, &r->cred, r->file, r->name, &f);

    if (rc == -ENOENT) {
        if (!may(&r->cred, get(m, r->file), 'w'))
            return -EACCES;
        do_make(m, r, type);
        return 0;
    }
    if (rc != 0)
        return rc;
    if (r->op != FS_CREATE || f->a.type != FS_FILE || r->how == FS_GUARDED)
        return -EEXIST;
    if (r->how == FS_EXCLUSIVE && !(f->exclusive && f->verifier == get_u64(r->verifier)))
        return -EEXIST;
    m->about = f->a.file;
    return r->how == FS_UNCHECKED ? do_setattr(f, r, r->set_mask & FS_SET_SIZE) : 0;
}

static int may_take(const struct fs_cred *c, const struct file *folder, const struct file *f)
{
    if (!may(c, folder, 'w'))
        return -EACCES;
    bool mine = c->uid == 0 || c->uid == folder->a.uid || c->uid == f->a.uid;
    return (folder->a.mode & 01000) && !mine ? -EPERM : 0;
}

static bool is_dots(struct slice name)
{
    return *(const char *)name.base == '.';
}

static int do_remove(struct model *m, const struct fs_request *r)
{
    struct file *f, *folder = get(m, r->file);
    int rc = find(m, &r->cred, r->file, r->name, &f);

    if (rc != 0)
        return rc;
    if ((r->op == FS_RMDIR) != (f->a.type == FS_FOLDER))
        return r->op == FS_RMDIR ? -ENOTDIR : -EISDIR;
    if (is_dots(r->name))
        return r->name.len == 1 ? -EINVAL : -ENOTEMPTY;
    rc = may_take(&r->cred, folder, f);
    if (rc != 0)
        return rc;
    if (children(m, f->a.file) > 0)
        return -ENOTEMPTY;
    char name[8] = {0};
    memcpy(name, r->name.base, r->name.len);
    drop_name(m, entry_of(m, r->file, name));
    folder->a.links -= f->a.type == FS_FOLDER;
    lose_name(f, r->now_ns);
    change(folder, r->now_ns, true);
    return 0;
}

static int do_link(struct model *m, const struct fs_request *r)
{
    struct file *f = get(m, r->file), *there;

    if (f == NULL)
        return -ESTALE;
    if (f->a.type == FS_FOLDER)
        return -EISDIR;
    int rc = find(m, &r->cred, r->to_folder, r->to_name, &there);
    if (rc != -ENOENT)
        return rc == 0 ? -EEXIST : rc;
    if (!may(&r->cred, get(m, r->to_folder), 'w'))
        return -EACCES;
    f->a.links++;
    add_name(m, r->to_folder, r->to_name, r->file);
    change(f, r->now_ns, false);
    change(get(m, r->to_folder), r->now_ns, true);
    m->about = r->file;
    return 0;
}

static int may_rename(struct model *m, const struct fs_request *r, struct file *f, struct file *old)
{
    struct file *from = get(m, r->file), *to = get(m, r->to_folder);
    bool folder = f->a.type == FS_FOLDER;
    int rc = may_take(&r->cred, from, f);

    if (rc != 0)
        return rc;
    if (!may(&r->cred, to, 'w') || (folder && from != to && !may(&r->cred, f, 'w')))
        return -EACCES;
    for (struct file *up = to; folder && from != to; up = get(m, up->parent)) {
        if (up == f)
            return -EINVAL;
        if (up->a.file == FS_ROOT)
            break;
    }
    if (old == NULL)
        return 0;
    rc = may_take(&r->cred, to, old);
    if (rc != 0)
        return rc;
    if (folder != (old->a.type == FS_FOLDER))
        return folder ? -ENOTDIR : -EISDIR;
    return children(m, old->a.file) > 0 ? -ENOTEMPTY : 0;
}

static void do_move(struct model *m, const struct fs_request *r, struct file *f, struct file *old)
{
    struct file *from = get(m, r->file), *to = get(m, r->to_folder);
    char name[8] = {0}, to_name[8] = {0};

    memcpy(name, r->name.base, r->name.len);
    memcpy(to_name, r->to_name.base, r->to_name.len);
    struct entry *e = entry_of(m, r->file, name);
    if (old != NULL) {
        drop_name(m, e);
        entry_of(m, r->to_folder, to_name)->file = f->a.file;
        lose_name(old, r->now_ns);
    } else if (from == to) {
        memcpy(e->name, to_name, sizeof(to_name));
    } else {
        drop_name(m, e);
        add_name(m, r->to_folder, r->to_name, f->a.file);
    }
    from->a.links -= f->a.type == FS_FOLDER;
    to->a.links += old == NULL && f->a.type == FS_FOLDER;
    f->parent = r->to_folder;
    change(f, r->now_ns, false);
    change(from, r->now_ns, true);
    if (from != to)
        change(to, r->now_ns, true);
}

static int do_rename(struct model *m, const struct fs_request *r)
{
    struct file *f, *old = NULL, *ignored, *to = get(m, r->to_folder);
    int rc = find(m, &r->cred, r->file, (struct slice){".", 1}, &ignored);

    if (rc == 0 && to == NULL)
        rc = -ESTALE;
    if (rc == 0)
        rc = find(m, &r->cred, r->to_folder, (struct slice){".", 1}, &ignored);
    if (rc == 0)
        rc = find(m, &r->cred, r->file, r->name, &f);
    if (rc != 0)
        return rc;
    rc = find(m, &r->cred, r->to_folder, r->to_name, &old);
    if (rc != 0 && rc != -ENOENT)
        return rc;
    if (is_dots(r->name) || is_dots(r->to_name))
        return -EINVAL;
    if (old != f) {
        rc = may_rename(m, r, f, old);
        if (rc != 0)
            return rc;
        do_move(m, r, f, old);
    }
    m->about = f->a.file;
    return 0;
}

static int do_written(struct file *f, const struct fs_request *r)
{
    if (f->a.type != FS_FILE)
        return -EINVAL;
    if (r->cuts != 0 && r->cuts != f->cuts)
        return -EAGAIN;
    if (r->len == 0)
        return 0;
    if (r->offset > f->a.size && cut_leftovers(f))
        return -EAGAIN;
    if (r->offset + r->len > f->a.size)
        resize(f, r->offset + r->len);
    fill_holes(f, r);
    if (r->cred.uid != 0)
        lose_setuid(f);
    change(f, r->now_ns, true);
    return 0;
}

static int do_not_written(struct file *f, const struct fs_request *r)
{
    const uint64_t end = r->offset + r->len, from = r->offset > f->a.size ? r->offset : f->a.size;
    const bool cut = is_cut(f);

    if (f->a.type != FS_FILE)
        return 0;
    if (r->len > 0 && r->offset < f->a.size) {
        fill_holes(f, r);
        if (r->cred.uid != 0)
            lose_setuid(f);
        change(f, r->now_ns, false);
    }
    if (end <= f->a.size)
        return 0;
    f->trim_end = end > f->trim_end ? end : f->trim_end;
    f->cuts += cut && from < f->trim_from;
    if (!cut)
        f->trim_from = f->trim_end;
    else if (from < f->trim_from)
        f->trim_from = from;
    return 0;
}

static int do_check(const struct file *f, const struct fs_request *r)
{
    if (f->a.type != FS_FILE)
        return -EINVAL;
    if (r->cred.uid == 0 || r->cred.uid == f->a.uid)
        return 0;
    if (r->op == FS_WRITE_CHECK)
        return may(&r->cred, f, 'w') ? 0 : -EACCES;
    return may(&r->cred, f, 'r') || may(&r->cred, f, 'x') ? 0 : -EACCES;
}

/* Those about one file, by its number. */
static int do_file(struct model *m, const struct fs_request *r)
{
    struct file *f = get(m, r->file);

    if (f == NULL)
        return r->op == FS_NOT_WRITTEN ? 0 : -ESTALE;
    m->about = r->file;
    if (r->op == FS_NOT_WRITTEN)
        return do_not_written(f, r);
    if (r->op == FS_SETATTR)
        return do_setattr(f, r, r->set_mask);
    if (r->op == FS_WRITTEN)
        return do_written(f, r);
    if (r->op == FS_WRITE_CHECK || r->op == FS_READ_CHECK)
        return do_check(f, r);
    if (r->op == FS_READLINK)
        return f->a.type == FS_LINK ? 0 : -EINVAL;
    if (r->op == FS_READDIR && f->a.type != FS_FOLDER)
        return -ENOTDIR;
    return r->op == FS_READDIR && !may(&r->cred, f, 'r') ? -EACCES : 0;
}

static int expect(struct model *m, const struct fs_request *r)
{
    struct file *f;
    int rc;

    m->about = 0;
    switch (r->op) {
    case FS_LOOKUP:
        rc = find(m, &r->cred, r->file, r->name, &f);
        m->about = rc == 0 ? f->a.file : 0;
        return rc;
    case FS_CREATE:
    case FS_MKDIR:
    case FS_SYMLINK:
        return do_create(m, r);
    case FS_REMOVE:
    case FS_RMDIR:
        return do_remove(m, r);
    case FS_RENAME:
        return do_rename(m, r);
    case FS_LINK_TO:
        return do_link(m, r);
    case FS_GETATTR:
    case FS_SETATTR:
    case FS_ACCESS:
    case FS_READLINK:
    case FS_READDIR:
    case FS_STATFS:
    case FS_MKNOD:
    case FS_WRITE_CHECK:
    case FS_READ_CHECK:
    case FS_WRITTEN:
    case FS_NOT_WRITTEN:
    case FS_CHECK:
    case FS_LOCK:
    case FS_UNLOCK:
    case FS_LOCK_TEST:
    case FS_LOCK_CANCEL:
    case FS_LOCK_FREE:
    case FS_LOCK_RENEW:
    case FS_LOCK_REVOKE:
    case FS_LOCK_STATE:
    case FS_LOCK_LIST:
    case FS_LOCK_CLOSE:
    case FS_LOCK_BREAK:
    case FS_LOCK_CLIENTS:
    case FS_LOCK_OBSERVE:
    case FS_OPEN:
    case FS_CLOSE:
    case FS_SEEK:
    case FS_XATTR_GET:
    case FS_XATTR_SET:
    case FS_XATTR_REMOVE:
    case FS_XATTR_LIST:
        break;
    }
    return do_file(m, r);
}

/* ---- comparing ---- */

static void compare_attr(struct model *m, const struct fs_attr *got)
{
    struct fs_attr want = m->files[got->file].a;

    assert_true(got->file <= m->file_last);
    const uint64_t blocks = blocks_below(want.size) & ~m->files[got->file].holes;
    want.used = 4096 * (uint64_t)__builtin_popcountll(blocks);
    assert_int_equal(got->type, want.type);
    assert_int_equal(got->mode, want.mode);
    assert_int_equal(got->links, want.links);
    assert_int_equal(got->uid, want.uid);
    assert_int_equal(got->gid, want.gid);
    assert_int_equal(got->size, want.size);
    assert_int_equal(got->used, want.used);
    assert_int_equal(got->atime_ns, want.atime_ns);
    assert_int_equal(got->mtime_ns, want.mtime_ns);
    assert_int_equal(got->ctime_ns, want.ctime_ns);
}

static void compare_listing(struct model *m, const struct fs_request *r, const struct fs_reply *got)
{
    uint32_t left = r->count, i = 0;
    struct fs_entry e;
    size_t at = 0;
    bool first = r->cookie == 0;
    uint64_t last = r->cookie;

    while (fs_entry_next(got->entries, &at, &e)) {
        struct entry want = {.file = r->file, .cookie = 1, .name = "."};
        if (!first && e.cookie == 2 && r->cookie < 2)
            want = (struct entry){.file = m->files[r->file].parent, .cookie = 2, .name = ".."};
        else if (!first) {
            while (m->names[i].folder != r->file || m->names[i].cookie <= r->cookie)
                check(++i < m->names_count);
            want = m->names[i++];
        }
        first = false;
        assert_int_equal(e.file, want.file);
        assert_int_equal(e.cookie, want.cookie);
        assert_int_equal(e.name.len, strlen(want.name));
        assert_memory_equal(e.name.base, want.name, e.name.len);
        assert_int_equal(e.has_attr, r->plus && may(&r->cred, &m->files[r->file], 'x'));
        if (e.has_attr)
            compare_attr(m, &e.attr);
        left -= r->plus ? 156 : 28;
        last = e.cookie;
    }
    while (i < m->names_count && (m->names[i].folder != r->file || m->names[i].cookie <= r->cookie))
        i++;
    assert_int_equal(got->end, i == m->names_count && last >= 2);
    assert_true(got->end || left < (r->plus ? 156 : 28)); /* as many as fit */
}

static void compare(struct model *m, const struct model *before, const struct fs_request *r,
                    const struct fs_reply *got)
{
    if (got->has_attr)
        compare_attr(m, &got->attr);
    if (got->status == 0) {
        assert_int_equal(got->has_attr, m->about != 0);
        assert_true(m->about == 0 || got->attr.file == m->about);
    }
    for (int i = 0; i < 2; i++) {
        const struct fs_wcc *w = &got->wcc[i];
        assert_int_equal(w->has_before, w->has_after);
        if (!w->has_after)
            continue;
        assert_int_equal(w->after.file, i == 0 ? r->file : r->to_folder);
        compare_attr(m, &w->after);
        assert_int_equal(w->size, before->files[w->after.file].a.size);
        assert_int_equal(w->mtime_ns, before->files[w->after.file].a.mtime_ns);
        assert_int_equal(w->ctime_ns, before->files[w->after.file].a.ctime_ns);
    }
    assert_int_equal(got->wcc[0].has_after, before->files[r->file].live);
    if (r->op == FS_READLINK && got->status == 0)
        assert_memory_equal(got->text.base, m->files[r->file].text, got->text.len);
    if (r->op == FS_READDIR && got->status == 0)
        compare_listing(m, r, got);
    if (got->trim_file != 0 && r->op != FS_NOT_WRITTEN) { /* which tells of the time before */
        assert_int_equal(got->trim_from, m->files[got->trim_file].trim_from);
        assert_int_equal(got->trim_end, m->files[got->trim_file].trim_end);
    }
}

/* ---- playing ---- */

static struct slice some_name(struct prng *p)
{
    static const char *const names[] = {"a", "b", "c", "dd", "ee", ".", "..", "", "x/y"};
    const char *s = names[prng_below(p, prng_chance(p, 1, 20) ? COUNT_OF(names) : 5)];

    return (struct slice){s, strlen(s)};
}

static uint64_t some_file(struct prng *p, struct model *m, bool folder)
{
    uint64_t file = FS_ROOT;

    for (int tries = 0; tries < 200; tries++) {
        file = 1 + prng_below(p, m->file_last);
        if (prng_chance(p, 1, 300) ||
            (m->files[file].live && (m->files[file].a.type == FS_FOLDER) == folder))
            return file;
    }
    return FS_ROOT;
}

static void some_attributes(struct prng *p, const struct model *m, struct fs_request *r)
{
    static const uint32_t modes[] = {0777, 0777, 0777, 01777, 02777, 0755, 0640, 06777, 0};
    static const uint32_t masks[] = {FS_SET_MODE,  FS_SET_SIZE,      FS_SET_UID, FS_SET_GID,
                                     FS_SET_MTIME, FS_SET_ATIME_NOW, 0};

    r->set.mode = modes[prng_below(p, COUNT_OF(modes))];
    r->set.uid = (uint32_t)prng_below(p, 3);
    r->set.gid = (uint32_t)prng_below(p, 3);
    r->set.size = prng_below(p, 20000);
    r->set.mtime_ns = (int64_t)prng_below(p, 1000);
    r->set_mask = masks[prng_below(p, COUNT_OF(masks))] | masks[prng_below(p, COUNT_OF(masks))];
    r->has_guard = r->op == FS_SETATTR && prng_chance(p, 1, 5);
    r->guard_ctime_ns = m->files[r->file].a.ctime_ns - (int64_t)prng_below(p, 2);
    if (r->op != FS_SETATTR) /* UNCHECKED of what is there: its size */
        r->set_mask = FS_SET_MODE | (r->op == FS_CREATE && prng_chance(p, 1, 2) ? FS_SET_SIZE : 0);
}

static struct fs_request some_request(struct prng *p, struct model *m)
{
    struct fs_request r = {.op = (enum fs_op)(1 + prng_below(p, FS_NOT_WRITTEN))};
    bool in_folder = (r.op >= FS_CREATE && r.op <= FS_RENAME) || r.op == FS_LOOKUP ||
                     r.op == FS_READDIR || prng_chance(p, 1, 10);

    if (r.op == FS_MKNOD ||
        (r.op >= FS_CREATE && r.op <= FS_SYMLINK && m->names_count > NAMES_MANY))
        r.op = prng_chance(p, 1, 2) ? FS_REMOVE : FS_RMDIR;
    r.cred.uid = (uint32_t)prng_below(p, 3);
    r.cred.gid = r.cred.uid;
    r.cred.groups_count = (uint32_t)prng_below(p, 2);
    r.cred.groups[0] = (uint32_t)prng_below(p, 3);
    r.file = some_file(p, m, in_folder);
    r.to_folder = prng_chance(p, 1, 3) && in_folder ? r.file : some_file(p, m, true);
    r.name = some_name(p);
    r.to_name = some_name(p);
    r.text = (struct slice){"../text", 1 + prng_below(p, 7)};
    r.how = (enum fs_create_how)prng_below(p, 3);
    r.verifier[0] = (uint8_t)prng_below(p, 3);
    some_attributes(p, m, &r);
    if (r.op == FS_CREATE && r.how != FS_EXCLUSIVE)
        r.set.size = 0;
    r.plus = prng_chance(p, 1, 2);
    if (r.op == FS_WRITTEN) /* text would be inline bytes */
        r.text.len = 0;
    r.count = 160 + (uint32_t)prng_below(p, 600);
    r.cookie = prng_chance(p, 1, 2) ? 0 : prng_below(p, m->cookie_last);
    r.offset = prng_below(p, 20000);
    r.len = prng_below(p, 9000);
    r.cuts = prng_chance(p, 1, 2) ? m->files[r.file].cuts : 0;
    r.cuts -= r.cuts > 1 && prng_chance(p, 1, 4);
    return r;
}

/* Requests that never happened. */
static void roll_back(struct world *w, struct prng *p, struct model *m)
{
    sql(w, "COMMIT; BEGIN");
    for (int i = 0; i < 5; i++) {
        struct fs_request r = some_request(p, m);
        ask(w, &r);
    }
    sql(w, "ROLLBACK; BEGIN");
}

static void finish_trim(struct world *w, struct model *m)
{
    struct fs_trim trim;

    assert_int_equal(fs_trim_next(w->fs, &trim), 0);
    if (trim.file == 0)
        return;
    struct file *f = &m->files[trim.file];
    assert_int_equal(trim.from, f->trim_from);
    assert_int_equal(trim.end, f->trim_end);
    assert_int_equal(fs_trim_done(w->fs, &trim), 0);
    f->trim_from = f->trim_end = 0;
}

static void play(uint64_t seed, uint32_t *done)
{
    static struct model m, before;
    struct world *w = world_open();
    struct prng p;

    prng_init(&p, seed);
    memset(&m, 0, sizeof(m));
    m.file_last = FS_ROOT;
    m.cookie_last = 2;
    m.files[FS_ROOT] = (struct file){.live = true, .parent = FS_ROOT, .cuts = 1};
    assert_int_equal(ask(w, &(struct fs_request){.op = FS_GETATTR, .file = FS_ROOT}), 0);
    m.files[FS_ROOT].a = w->r.attr;
    for (int step = 1; step <= STEPS; step++) {
        if (prng_chance(&p, 1, 10))
            roll_back(w, &p, &m);
        struct fs_request r = some_request(&p, &m);
        w->now += (int64_t)prng_below(&p, 3) * 5 - 2;
        r.now_ns = w->now;
        before = m;
        int want = expect(&m, &r);
        int got = ask(w, &r);
        if (got != want)
            fail_msg("seed %llu, step %d, operation %d: %d instead of %d", (unsigned long long)seed,
                     step, r.op, got, want);
        compare(&m, &before, &r, &w->r);
        done[r.op] += got == 0;
        if (prng_chance(&p, 1, 20))
            finish_trim(w, &m);
        if (step % 100 == 0)
            assert_whole(w);
    }
    world_close(w);
}

static uint64_t first_seed = 1;

static void every_reply_is_what_the_model_says(void **state)
{
    uint32_t done[FS_NOT_WRITTEN + 1] = {0};
    (void)state;

    for (uint64_t seed = first_seed; seed < first_seed + 3; seed++) {
        print_message("seed %llu\n", (unsigned long long)seed);
        play(seed, done);
    }
    for (int op = FS_GETATTR; op <= FS_NOT_WRITTEN; op++) /* or this test says little */
        assert_true(op == FS_MKNOD || done[op] >= 20);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_reply_is_what_the_model_says),
    };

    if (argc > 1)
        first_seed = strtoull(argv[1], NULL, 10);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
