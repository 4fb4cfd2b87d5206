/* One request: finds the function that does it, and records the state before and after. */

#include "volume/fs/fs.h"

#include <errno.h>

#include "volume/fs/internal.h"

static int (*const operations[FS_OP_LAST + 1])(struct fs_call *c) = {
    [FS_GETATTR] = fs_getattr,
    [FS_SETATTR] = fs_setattr,
    [FS_LOOKUP] = fs_lookup,
    [FS_ACCESS] = fs_access,
    [FS_READLINK] = fs_readlink,
    [FS_CREATE] = fs_create,
    [FS_MKDIR] = fs_make,
    [FS_SYMLINK] = fs_make,
    [FS_MKNOD] = fs_make,
    [FS_REMOVE] = fs_remove,
    [FS_RMDIR] = fs_remove,
    [FS_RENAME] = fs_rename,
    [FS_LINK_TO] = fs_link,
    [FS_READDIR] = fs_readdir,
    [FS_STATFS] = fs_statfs,
    [FS_READ_CHECK] = fs_read_check,
    [FS_WRITE_CHECK] = fs_write_check,
    [FS_WRITTEN] = fs_written,
    [FS_NOT_WRITTEN] = fs_not_written,
    [FS_CHECK] = fs_check_call,
    [FS_LOCK] = fs_lock,
    [FS_LOCK_TEST] = fs_lock_test,
    [FS_UNLOCK] = fs_unlock,
    [FS_LOCK_CANCEL] = fs_lock_cancel,
    [FS_LOCK_STATE] = fs_lock_state,
    [FS_LOCK_FREE] = fs_lock_free,
    [FS_LOCK_RENEW] = fs_lock_renew,
    [FS_LOCK_REVOKE] = fs_lock_revoke,
    [FS_LOCK_LIST] = fs_lock_list,
    [FS_LOCK_CLOSE] = fs_lock_close,
    [FS_LOCK_BREAK] = fs_lock_break,
    [FS_LOCK_CLIENTS] = fs_lock_clients,
    [FS_LOCK_OBSERVE] = fs_lock_observe,
    [FS_OPEN] = fs_open_file,
    [FS_CLOSE] = fs_close_file,
    [FS_SEEK] = fs_seek,
    [FS_XATTR_GET] = fs_xattr_get,
    [FS_XATTR_SET] = fs_xattr_set,
    [FS_XATTR_REMOVE] = fs_xattr_remove,
    [FS_XATTR_LIST] = fs_xattr_list,
};

int fs_call_open(struct fs_call *c, int which, uint64_t file)
{
    struct fs_wcc *wcc = &c->reply->wcc[which];
    struct fs_node *n = &c->nodes[which];

    if (which == 1 && c->at[0] != NULL && c->at[0]->attr.file == file) {
        n = c->at[0]; /* one folder, one state */
    } else {
        int rc = fs_node_get(c->fs, file, n);
        if (rc != 0)
            return rc;
    }
    c->at[which] = n;
    wcc->has_before = true;
    wcc->size = n->attr.size;
    wcc->mtime_ns = n->attr.mtime_ns;
    wcc->ctime_ns = n->attr.ctime_ns;
    return 0;
}

int fs_call_open_folder(struct fs_call *c, int which, uint64_t file)
{
    int rc = fs_call_open(c, which, file);

    if (rc != 0)
        return rc;
    if (c->at[which]->attr.type != FS_FOLDER)
        return -ENOTDIR;
    return fs_may(&c->req->cred, &c->at[which]->attr, FS_SEARCH) ? 0 : -EACCES;
}

void fs_call_found(struct fs_call *c, const struct fs_node *n)
{
    struct fs_reply *reply = c->reply;

    reply->has_attr = true;
    reply->attr = n->attr;
    reply->cuts = n->cuts;
    if (n->trim_end > n->trim_from) {
        reply->trim_file = n->attr.file;
        reply->trim_from = n->trim_from;
        reply->trim_end = n->trim_end;
    }
}

/* A ctime that is further ahead came of a wrong clock. An mtime that followed it would stand still for years. */
enum { FS_BEHIND_S = 60 };

int64_t fs_node_touch(struct fs_node *n, int64_t now_ns)
{
    n->attr.ctime_ns = now_ns > n->attr.ctime_ns ? now_ns : n->attr.ctime_ns + 1;
    if (n->attr.ctime_ns - now_ns < FS_BEHIND_S * (int64_t)NS_PER_S)
        return n->attr.ctime_ns;
    return now_ns + (now_ns == n->attr.mtime_ns);
}

void fs_node_modify(struct fs_node *n, int64_t now_ns)
{
    n->attr.mtime_ns = fs_node_touch(n, now_ns);
}

int fs_execute(struct fs *fs, const struct fs_request *req, struct fs_reply *reply, uint8_t *memory)
{
    struct fs_call c = {.fs = fs, .req = req, .reply = reply, .memory = memory};

    memset(reply, 0, sizeof(*reply));
    if (req->op < FS_GETATTR || req->op > FS_OP_LAST) {
        reply->status = -EINVAL;
        return 0;
    }
    int rc = req->lock.client != 0 ? fs_lock_admit(&c) : 0;
    if (rc == 0)
        rc = operations[req->op](&c);
    if (rc > 0)
        return rc;
    reply->status = rc;
    if (rc == -ENOSPC || req->op == FS_NOT_WRITTEN)
        rc = fs_garbage_size(fs, FS_GARBAGE_FEW, &reply->bytes_free);
    if (rc > 0)
        return rc;
    for (int i = 0; i < 2; i++) {
        if (c.at[i] == NULL)
            continue;
        reply->wcc[i].has_after = true;
        reply->wcc[i].after = c.at[i]->attr;
    }
    return 0;
}
