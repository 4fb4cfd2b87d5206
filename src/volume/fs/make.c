/* New files of all types. */

#include "volume/fs/internal.h"

#include <errno.h>

#include "base/bytes.h"
#include "volume/volume.h"

/* ---- what it will be ---- */

static uint32_t mode_of(const struct fs_call *c, enum fs_type type, uint32_t gid)
{
    const struct fs_request *req = c->req;
    uint32_t mode = req->set_mask & FS_SET_MODE ? req->set.mode & 07777 : 0;

    if (type == FS_LINK && !(req->set_mask & FS_SET_MODE))
        mode = 0777;
    if (req->cred.uid != 0 && !fs_is_member(&req->cred, gid))
        mode &= ~(uint32_t)FS_SETGID;
    if (type == FS_FOLDER)
        mode |= c->at[0]->attr.mode & FS_SETGID;
    return mode;
}

/* A folder with the setgid bit hands its group down. Only root gives files away. */
static void prepare(const struct fs_call *c, enum fs_type type, struct fs_node *n)
{
    const struct fs_request *req = c->req;
    const struct fs_attr *folder = &c->at[0]->attr;
    bool gives = req->cred.uid == 0;
    struct fs_attr *a = &n->attr;

    *n = (struct fs_node){.cuts = 1, .parent = type == FS_FOLDER ? folder->file : 0};
    a->type = type;
    a->links = type == FS_FOLDER ? 2 : 1;
    a->uid = gives && (req->set_mask & FS_SET_UID) ? req->set.uid : req->cred.uid;
    a->gid = folder->mode & FS_SETGID ? folder->gid : req->cred.gid;
    if (gives && (req->set_mask & FS_SET_GID))
        a->gid = req->set.gid;
    a->mode = mode_of(c, type, a->gid);
    a->atime_ns = a->mtime_ns = a->ctime_ns = req->now_ns;
    fs_set_times(req, a, req->now_ns);
    if (type == FS_BLOCK || type == FS_CHAR) {
        a->major = req->set.major;
        a->minor = req->set.minor;
    }
}

/* ---- there it is ---- */

static int may_add(const struct fs_call *c, enum fs_type type)
{
    if (!fs_may(&c->req->cred, &c->at[0]->attr, FS_WRITE))
        return -EACCES;
    if (c->fs->is_full)
        return -ENOSPC;
    return type == FS_FOLDER && c->at[0]->attr.links == FS_FOLDER_LINKS_MAX ? -EMLINK : 0;
}

static int add(struct fs_call *c, struct fs_node *n, struct slice text)
{
    const struct fs_request *req = c->req;
    struct fs_node *folder = c->at[0];
    struct fs_totals t;
    int rc = fs_quota_check(c->fs, n->attr.type == FS_FILE ? 0 : fs_used(n->attr.size), 1);

    if (rc == 0)
        rc = fs_totals_get(c->fs, &t);
    if (rc != 0)
        return rc;
    if (t.file_last >= VOLUME_FILES_MAX)
        return -ENOSPC;
    n->attr.file = ++t.file_last;
    n->attr.used = fs_used(n->attr.size);
    t.cookie_last++;
    t.files++;
    t.bytes += n->attr.used;
    rc = fs_totals_set(c->fs, &t);
    if (rc == 0 && n->attr.type == FS_FILE)
        rc = fs_hole_add(c->fs, n, 0, n->attr.used);
    if (rc == 0)
        rc = fs_node_add(c->fs, n, text);
    if (rc == 0)
        rc = fs_entry_add(c->fs, folder->attr.file, req->name, n->attr.file, t.cookie_last);
    if (rc != 0)
        return rc;
    if (n->attr.type == FS_FOLDER)
        folder->attr.links++;
    fs_node_modify(folder, req->now_ns);
    fs_call_found(c, n);
    return fs_node_set(c->fs, folder);
}

/* ---- CREATE ---- */

/* It is there already. Unchecked: only its size counts; exclusive: was it this very request? */
static int create_again(struct fs_call *c, struct fs_node *n)
{
    const struct fs_request *req = c->req;

    if (n->attr.type != FS_FILE || req->how == FS_GUARDED)
        return -EEXIST;
    if (req->how == FS_EXCLUSIVE) {
        if (!n->exclusive || n->verifier != get_u64(req->verifier))
            return -EEXIST;
        fs_call_found(c, n);
        return 0;
    }
    int rc = 0;
    if (req->set_mask & FS_SET_SIZE) {
        if (req->asks_to_cut && req->set.size != n->attr.size && req->may_cut != n->attr.file) {
            c->reply->attr.file = n->attr.file;
            return -EAGAIN;
        }
        struct fs_request cut = *req;
        cut.set_mask = FS_SET_SIZE;
        cut.has_guard = false;
        rc = fs_setattr_of(c->fs, &cut, n);
    }
    if (rc == 0 || rc == FS_DIRTY_TAIL || rc == FS_MUST_SPILL)
        fs_call_found(c, n);
    return rc;
}

int fs_create(struct fs_call *c)
{
    const struct fs_request *req = c->req;
    struct fs_node n;
    int rc = fs_call_open_folder(c, 0, req->file);

    if (rc == 0)
        rc = fs_find(c->fs, c->at[0], req->name, &n);
    if (rc == 0)
        return create_again(c, &n);
    if (rc == -ENOENT)
        rc = may_add(c, FS_FILE);
    if (rc != 0)
        return rc;
    prepare(c, FS_FILE, &n);
    if (req->how == FS_EXCLUSIVE) {
        n.exclusive = true;
        n.verifier = get_u64(req->verifier);
    } else if (req->set_mask & FS_SET_SIZE) {
        if (req->set.size > FS_SIZE_MAX)
            return -EFBIG;
        n.attr.size = req->set.size;
    }
    return add(c, &n, (struct slice){0});
}

/* ---- MKDIR, SYMLINK, MKNOD ---- */

static int check_text(struct slice text)
{
    if (text.len > FS_LINK_MAX)
        return -ENAMETOOLONG;
    return text.len == 0 || memchr(text.base, 0, text.len) ? -EINVAL : 0;
}

/* Devices are root's to make: who opens one may get past all rights. */
static int check_special(const struct fs_request *req)
{
    if (req->set.type == FS_SOCKET || req->set.type == FS_FIFO)
        return 0;
    if (req->set.type != FS_BLOCK && req->set.type != FS_CHAR)
        return -EINVAL;
    return req->cred.uid == 0 ? 0 : -EPERM;
}

int fs_make(struct fs_call *c)
{
    const struct fs_request *req = c->req;
    enum fs_type type = req->op == FS_MKDIR     ? FS_FOLDER
                        : req->op == FS_SYMLINK ? FS_LINK
                                                : req->set.type;
    struct slice text = req->op == FS_SYMLINK ? req->text : (struct slice){0};
    struct fs_node n;
    int rc = fs_call_open_folder(c, 0, req->file);

    if (rc == 0)
        rc = fs_find(c->fs, c->at[0], req->name, &n);
    if (rc != -ENOENT)
        return rc == 0 ? -EEXIST : rc;
    rc = may_add(c, type);
    if (rc == 0 && req->op == FS_SYMLINK)
        rc = check_text(text);
    if (rc == 0 && req->op == FS_MKNOD)
        rc = check_special(req);
    if (rc != 0)
        return rc;
    prepare(c, type, &n);
    n.attr.size = type == FS_FOLDER ? FS_BLOCK_SIZE : text.len;
    return add(c, &n, text);
}
