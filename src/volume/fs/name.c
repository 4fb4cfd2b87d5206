/* Names in folders: finding, removing and moving them, and adding one to an existing file. */

#include "volume/fs/internal.h"

#include <errno.h>

#include "base/check.h"

/* A new name waits for no bytes that were cut off: its answer might be forgotten meanwhile. */
static void answer_with(struct fs_call *c, const struct fs_node *n)
{
    fs_call_found(c, n);
    c->reply->trim_file = c->reply->trim_from = c->reply->trim_end = 0;
}

int fs_name_check(struct slice name)
{
    if (name.len > FS_NAME_MAX)
        return -ENAMETOOLONG;
    if (name.len == 0 || memchr(name.base, '/', name.len) || memchr(name.base, 0, name.len))
        return -EINVAL;
    return 0;
}

bool fs_name_is_dots(struct slice name)
{
    return (name.len == 1 || name.len == 2) && memcmp(name.base, "..", name.len) == 0;
}

/* What an entry points to is there. */
static int get_entry_node(struct fs *fs, uint64_t file, struct fs_node *out)
{
    int rc = fs_node_get(fs, file, out);

    return rc == -ESTALE ? SQLITE_CORRUPT : rc;
}

int fs_find(struct fs *fs, const struct fs_node *folder, struct slice name, struct fs_node *out)
{
    uint64_t file = name.len == 1 ? folder->attr.file : folder->parent;
    int rc = fs_name_check(name);

    if (rc == 0 && !fs_name_is_dots(name))
        rc = fs_entry_get(fs, folder->attr.file, name, &file);
    return rc != 0 ? rc : get_entry_node(fs, file, out);
}

int fs_lookup(struct fs_call *c)
{
    struct fs_node n;
    int rc = fs_call_open_folder(c, 0, c->req->file);

    if (rc == 0)
        rc = fs_find(c->fs, c->at[0], c->req->name, &n);
    if (rc == 0)
        fs_call_found(c, &n);
    return rc;
}

/* ---- taking names away ---- */

/* In a folder with the sticky bit, names belong to who owns the file or the folder. */
static int may_take(const struct fs_cred *cred, const struct fs_node *folder,
                    const struct fs_node *n)
{
    if (!fs_may(cred, &folder->attr, FS_WRITE))
        return -EACCES;
    if ((folder->attr.mode & FS_STICKY) && cred->uid != 0 && cred->uid != folder->attr.uid &&
        cred->uid != n->attr.uid)
        return -EPERM;
    return 0;
}

int fs_node_destroy(struct fs *fs, struct fs_node *n, int64_t stamp_ns)
{
    struct fs_totals t;
    int rc = fs_holes_remove(fs, n, 0, n->attr.size);

    if (rc == 0)
        rc = fs_xattrs_drop(fs, n->attr.file);
    if (rc == 0)
        rc = lock_file_drop(&fs->locks, n->attr.file);
    if (rc == 0)
        rc = fs_totals_get(fs, &t);
    if (rc != 0)
        return rc;
    t.files--;
    t.bytes -= n->attr.used;
    rc = fs_totals_set(fs, &t);
    if (rc == 0)
        rc = fs_node_drop(fs, n->attr.file);
    if (rc == 0)
        rc = fs_inline_resize(fs, n, 0);
    if (rc != 0 || n->attr.type != FS_FILE)
        return rc;
    uint64_t end = n->attr.size > n->trim_end ? n->attr.size : n->trim_end;
    return fs_garbage_add(fs, n->attr.file, end, stamp_ns);
}

/* A name of it is gone. It ends with the last one, unless it is open (F22). */
static int drop_link(struct fs_call *c, struct fs_node *n)
{
    bool stays = n->attr.type != FS_FOLDER && n->attr.links > 1;
    const int rc =
        !stays && n->attr.type == FS_FILE ? fs_opens_keep(c->fs, n->attr.file, &stays) : 0;

    if (rc != 0)
        return rc;
    if (!stays)
        return fs_node_destroy(c->fs, n, c->req->stamp_ns);
    n->attr.links--;
    fs_node_touch(n, c->req->now_ns);
    return fs_node_set(c->fs, n);
}

static int check_empty(struct fs_call *c, const struct fs_node *folder)
{
    bool any;
    int rc = fs_entry_any(c->fs, folder->attr.file, &any);

    return rc == 0 && any ? -ENOTEMPTY : rc;
}

/* "." may not be removed, ".." is not empty: RFC 1813, 3.3.13. */
static int may_remove(struct fs_call *c, const struct fs_node *n)
{
    const struct fs_request *req = c->req;
    bool folder = n->attr.type == FS_FOLDER;

    if (req->op == FS_REMOVE && folder)
        return -EISDIR;
    if (req->op == FS_RMDIR && !folder)
        return -ENOTDIR;
    if (fs_name_is_dots(req->name))
        return req->name.len == 1 ? -EINVAL : -ENOTEMPTY;
    int rc = may_take(&req->cred, c->at[0], n);
    return rc == 0 && folder ? check_empty(c, n) : rc;
}

int fs_remove(struct fs_call *c)
{
    const struct fs_request *req = c->req;
    struct fs_node n;
    int rc = fs_call_open_folder(c, 0, req->file);

    if (rc == 0)
        rc = fs_find(c->fs, c->at[0], req->name, &n);
    if (rc == 0)
        rc = may_remove(c, &n);
    if (rc != 0)
        return rc;
    rc = fs_entry_drop(c->fs, req->file, req->name);
    if (rc == 0)
        rc = drop_link(c, &n);
    if (rc != 0)
        return rc;
    if (n.attr.type == FS_FOLDER)
        c->at[0]->attr.links--;
    fs_node_modify(c->at[0], req->now_ns);
    return fs_node_set(c->fs, c->at[0]);
}

/* ---- giving names ---- */

static int add_entry(struct fs_call *c, uint64_t file)
{
    struct fs_totals t;
    int rc = fs_totals_get(c->fs, &t);

    if (rc != 0)
        return rc;
    t.cookie_last++;
    rc = fs_totals_set(c->fs, &t);
    return rc != 0 ? rc
                   : fs_entry_add(c->fs, c->at[1]->attr.file, c->req->to_name, file, t.cookie_last);
}

int fs_link(struct fs_call *c)
{
    const struct fs_request *req = c->req;
    struct fs_node there;
    int rc = fs_call_open(c, 0, req->file);

    if (rc != 0)
        return rc;
    struct fs_node *n = c->at[0];
    fs_call_found(c, n);
    if (n->attr.type == FS_FOLDER)
        return -EISDIR;
    if (n->attr.links == 0)
        return -ENOENT;
    rc = fs_call_open_folder(c, 1, req->to_folder);
    if (rc == 0)
        rc = fs_find(c->fs, c->at[1], req->to_name, &there);
    if (rc != -ENOENT)
        return rc == 0 ? -EEXIST : rc;
    if (!fs_may(&req->cred, &c->at[1]->attr, FS_WRITE))
        return -EACCES;
    if (c->fs->is_full)
        return -ENOSPC;
    if (n->attr.links >= FS_LINKS_MAX)
        return -EMLINK;
    n->attr.links++;
    fs_node_touch(n, req->now_ns);
    fs_node_modify(c->at[1], req->now_ns);
    answer_with(c, n);
    rc = add_entry(c, n->attr.file);
    if (rc == 0)
        rc = fs_node_set(c->fs, n);
    return rc != 0 ? rc : fs_node_set(c->fs, c->at[1]);
}

/* ---- RENAME ---- */

struct move {
    struct fs_node n;   /* what is moved */
    struct fs_node old; /* what had the new name, if `replaces` */
    bool replaces;
};

/* A folder does not go below itself: none of those above to_folder is it. */
static int check_above(struct fs_call *c, const struct fs_node *moved)
{
    struct fs_node up = *c->at[1];

    for (uint32_t depth = 0; depth < FS_DEPTH_MAX; depth++) {
        if (up.attr.file == moved->attr.file)
            return -EINVAL;
        if (up.attr.file == FS_ROOT)
            return 0;
        int rc = get_entry_node(c->fs, up.parent, &up);
        if (rc != 0)
            return rc;
    }
    return -EINVAL;
}

/* A folder gets another "..": that is a change of the folder too. */
static int may_move_folder(struct fs_call *c, const struct move *m)
{
    if (c->at[0] == c->at[1])
        return 0;
    if (!fs_may(&c->req->cred, &m->n.attr, FS_WRITE))
        return -EACCES;
    if (!m->replaces && c->at[1]->attr.links == FS_FOLDER_LINKS_MAX)
        return -EMLINK;
    return check_above(c, &m->n);
}

static int may_replace(struct fs_call *c, const struct move *m)
{
    bool folder = m->n.attr.type == FS_FOLDER;
    int rc = may_take(&c->req->cred, c->at[1], &m->old);

    if (rc != 0)
        return rc;
    if (folder != (m->old.attr.type == FS_FOLDER))
        return folder ? -ENOTDIR : -EISDIR;
    return folder ? check_empty(c, &m->old) : 0;
}

static int may_rename(struct fs_call *c, const struct move *m)
{
    int rc = may_take(&c->req->cred, c->at[0], &m->n);

    if (rc == 0 && !fs_may(&c->req->cred, &c->at[1]->attr, FS_WRITE))
        rc = -EACCES;
    if (rc == 0 && m->n.attr.type == FS_FOLDER)
        rc = may_move_folder(c, m);
    if (rc == 0 && m->replaces)
        rc = may_replace(c, m);
    return rc;
}

/* A name that is there before and after keeps its entry, so a listing under way shows it once. */
static int move_entry(struct fs_call *c, struct move *m)
{
    const struct fs_request *req = c->req;

    if (!m->replaces && req->file == req->to_folder)
        return fs_entry_rename(c->fs, req->file, req->name, req->to_name); /* F5 */
    int rc = fs_entry_drop(c->fs, req->file, req->name);
    if (rc != 0)
        return rc;
    if (!m->replaces)
        return add_entry(c, m->n.attr.file);
    rc = fs_entry_set(c->fs, req->to_folder, req->to_name, m->n.attr.file);
    return rc != 0 ? rc : drop_link(c, &m->old);
}

static int move(struct fs_call *c, struct move *m)
{
    int rc = move_entry(c, m);

    if (rc != 0)
        return rc;
    if (m->n.attr.type == FS_FOLDER) {
        c->at[0]->attr.links--;
        c->at[1]->attr.links += m->replaces ? 0 : 1;
        m->n.parent = c->req->to_folder;
    }
    fs_node_touch(&m->n, c->req->now_ns);
    fs_node_modify(c->at[0], c->req->now_ns);
    if (c->at[1] != c->at[0])
        fs_node_modify(c->at[1], c->req->now_ns);
    rc = fs_node_set(c->fs, &m->n);
    if (rc == 0)
        rc = fs_node_set(c->fs, c->at[0]);
    if (rc == 0 && c->at[1] != c->at[0])
        rc = fs_node_set(c->fs, c->at[1]);
    return rc;
}

int fs_rename(struct fs_call *c)
{
    const struct fs_request *req = c->req;
    struct move m;
    int rc = fs_call_open_folder(c, 0, req->file);

    if (rc == 0)
        rc = fs_call_open_folder(c, 1, req->to_folder);
    if (rc == 0)
        rc = fs_find(c->fs, c->at[0], req->name, &m.n);
    if (rc != 0)
        return rc;
    rc = fs_find(c->fs, c->at[1], req->to_name, &m.old);
    if (rc != 0 && rc != -ENOENT)
        return rc;
    if (fs_name_is_dots(req->name) || fs_name_is_dots(req->to_name))
        return -EINVAL;
    m.replaces = rc == 0;
    if (m.replaces && m.old.attr.file == m.n.attr.file) {
        answer_with(c, &m.n);
        return 0; /* two names of one file: both stay */
    }
    rc = may_rename(c, &m);
    if (rc == 0)
        rc = move(c, &m);
    if (rc == 0)
        answer_with(c, &m.n);
    return rc;
}
