/*
 * READDIR. A cookie is the number of an entry, and numbers only rise. So a client that continues
 * after a cookie misses nothing that was there all the time, and sees nothing twice, whatever was
 * created or deleted in between, here or at another owner.
 *
 * An entry in fs_reply.entries: 0 u64 file, 8 u64 cookie, 16 u16 bytes of the name, 18 u8 has
 * attributes (0, 1), 19 u8 0; then the attributes (FS_ATTR_SIZE) if it has some, then the name.
 */

#include "volume/fs/internal.h"

#include <errno.h>

#include "base/check.h"

enum {
    ENTRY_HEADER = 20,
    ENTRY_NFS = 24,       /* entry3 without its name */
    ENTRY_PLUS_NFS = 128, /* what entryplus3 has besides: attributes and a handle of 32 bytes */
    ENTRIES_MAX = FS_REPLY_MAX - 1024, /* so that the whole reply fits */
};
static_assert((int)ENTRY_HEADER <= (int)ENTRY_NFS, "a listing as NFS sends it is no smaller");
static_assert((int)FS_ATTR_SIZE <= (int)ENTRY_PLUS_NFS, "nor with attributes");

struct listing {
    struct fs_call *c;
    bool plus;
    struct fs_listing out;
};

bool fs_listing_add(struct fs_listing *l, const struct fs_entry *e)
{
    uint32_t needs =
        (uint32_t)ENTRY_NFS + (l->plus ? ENTRY_PLUS_NFS : 0u) + (uint32_t)(e->name.len + 3) / 4 * 4;
    uint8_t *p = l->bytes + l->len;

    if (needs > l->left)
        return false;
    l->left -= needs;
    put_u64(p, e->file);
    put_u64(p + 8, e->cookie);
    put_u16(p + 16, (uint16_t)e->name.len);
    p[18] = e->has_attr;
    p[19] = 0;
    p += ENTRY_HEADER;
    if (e->has_attr) {
        fs_attr_put(p, &e->attr);
        p += FS_ATTR_SIZE;
    }
    memcpy(p, e->name.base, e->name.len);
    l->len = (size_t)(p - l->bytes) + e->name.len;
    return true;
}

/* With its attributes, if they are asked for. */
static int list_dot(struct listing *l, struct slice name, uint64_t cookie, uint64_t file,
                    bool *fits)
{
    struct fs_entry e = {.file = file, .cookie = cookie, .name = name, .has_attr = l->plus};
    struct fs_node n;

    if (l->plus) {
        int rc = fs_node_get(l->c->fs, file, &n);
        if (rc != 0)
            return rc == -ESTALE ? SQLITE_CORRUPT : rc;
        e.attr = n.attr;
    }
    *fits = fs_listing_add(&l->out, &e);
    return 0;
}

static int list_dots(struct listing *l, bool *fits)
{
    const struct fs_node *folder = l->c->at[0];
    uint64_t cookie = l->c->req->cookie;
    int rc = 0;

    if (cookie < FS_COOKIE_DOT)
        rc = list_dot(l, (struct slice){".", 1}, FS_COOKIE_DOT, folder->attr.file, fits);
    if (rc == 0 && *fits && cookie < FS_COOKIE_DOTS)
        rc = list_dot(l, (struct slice){"..", 2}, FS_COOKIE_DOTS, folder->parent, fits);
    return rc;
}

static int list_entries(struct listing *l, bool *fits)
{
    const struct fs_request *req = l->c->req;
    const int64_t values[] = {(int64_t)req->file, (int64_t)req->cookie};
    sqlite3_stmt *st = fs_query(l->c->fs, l->plus ? FS_ENTRY_LIST_PLUS : FS_ENTRY_LIST, 2, values);
    const int first = sqlite3_column_count(st) - 3; /* both end with file, cookie and name */
    bool found = true;
    int rc = 0;

    while (rc == 0 && *fits) {
        rc = query_row(st, &found);
        if (rc != 0 || !found)
            break;
        struct fs_entry e = {.file = query_column(st, first),
                             .cookie = query_column(st, first + 1),
                             .name = query_column_bytes(st, first + 2),
                             .has_attr = l->plus};
        if (l->plus)
            e.attr = fs_attr_of_row(st, e.file);
        if (fs_name_check(e.name) != 0 || (l->plus && e.attr.type == 0))
            rc = SQLITE_CORRUPT;
        else
            *fits = fs_listing_add(&l->out, &e);
    }
    sqlite3_reset(st);
    l->c->reply->end = rc == 0 && !found;
    return rc;
}

static int open_listing(struct fs_call *c)
{
    struct fs_totals t;
    int rc = fs_call_open(c, 0, c->req->file);

    if (rc != 0)
        return rc;
    fs_call_found(c, c->at[0]);
    if (c->at[0]->attr.type != FS_FOLDER)
        return -ENOTDIR;
    if (!fs_may(&c->req->cred, &c->at[0]->attr, FS_READ))
        return -EACCES;
    rc = fs_totals_get(c->fs, &t);
    return rc == 0 && c->req->cookie > t.cookie_last ? FS_BAD_COOKIE : rc;
}

int fs_readdir(struct fs_call *c)
{
    int rc = open_listing(c);
    bool fits = true;

    if (rc != 0)
        return rc;
    /* Attributes are what LOOKUP would tell: for who may search the folder. */
    struct listing l = {.c = c, .out = {.bytes = c->memory, .plus = c->req->plus}};
    l.out.left = c->req->count < ENTRIES_MAX ? c->req->count : ENTRIES_MAX;
    l.plus = c->req->plus && fs_may(&c->req->cred, &c->at[0]->attr, FS_SEARCH);
    rc = list_dots(&l, &fits);
    if (rc == 0 && fits)
        rc = list_entries(&l, &fits);
    if (rc != 0)
        return rc;
    if (l.out.len == 0 && !fits)
        return FS_TOO_SMALL;
    c->reply->entries = (struct slice){c->memory, l.out.len};
    return 0;
}

bool fs_entry_next(struct slice entries, size_t *at, struct fs_entry *out)
{
    const uint8_t *p = (const uint8_t *)entries.base + *at;
    size_t left = *at <= entries.len ? entries.len - *at : 0;

    if (left < ENTRY_HEADER || p[18] > 1)
        return false;
    size_t name_at = ENTRY_HEADER + (p[18] ? FS_ATTR_SIZE : 0), name_len = get_u16(p + 16);
    if (left < name_at + name_len || name_len == 0 || name_len > FS_NAME_MAX)
        return false;
    *out = (struct fs_entry){.file = get_u64(p),
                             .cookie = get_u64(p + 8),
                             .name = {p + name_at, name_len},
                             .has_attr = p[18]};
    if (out->has_attr && !fs_attr_get(p + ENTRY_HEADER, &out->attr))
        return false;
    *at += name_at + name_len;
    return true;
}
