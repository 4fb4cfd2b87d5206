/*
 * Requests and replies of a file system as bytes. All numbers are little-endian, reserved bytes 0.
 *
 * Attributes, 76 bytes
 *    0 u64 file     8 u32 type    12 u32 mode    16 u32 links   20 u32 uid     24 u32 gid
 *   28 u32 major   32 u32 minor   36 u64 size    44 u64 used
 *   52 i64 atime   60 i64 mtime   68 i64 ctime
 *
 * Request
 *    0 u8 op        1 u8 how       2 u8 flags (1 guard, 2 plus, 4 lock, 8 zeroes)
 *    3 u8 number of groups
 *    4 u32 uid      8 u32 gid     12 u32[16] groups
 *   76 u32 set_mask               80 u64 file                       88 u64 to_folder
 *   96 i64 guard                 104 u8[8] verifier                112 u64 cookie
 *  120 u64 offset                128 u64 len                       136 u64 cuts
 *  144 u32 count                 148 u32 access
 *  152 u16 bytes of name         154 u16 bytes of to_name          156 u16 bytes of text
 *  158 u16 bytes of more groups  160 attributes (their type may be 0)
 *  then name, to_name, text, more groups (u32 each) and the lock. The last two need level 3
 *
 * Lock, in a request and as an entry of a reply
 *    0 u64 client   8 u64 holder  16 u64 first   24 u64 last    32 u64 boot    40 u64 file
 *   48 u8[16] address             64 u32 pid     68 u32 sequence
 *   72 u8 exclusive              73 u8 lease    74 u8 offer    75 u8 expired
 *   76 u16 bytes of owner         78 u16 bytes of name          then owner and name
 *
 * Reply
 *    0 i32 status                  4 u32 flags (below)               8 u32 access
 *   12 u32 bytes of text          16 u32 bytes of entries           20 u32 0
 *   24 u64 bytes_total            32 u64 bytes_free
 *   40 u64 files_total            48 u64 files_free
 *   56 u64 trim_file              64 u64 trim_from                  72 u64 trim_end
 *   80 u64 cuts
 *  then, as far as the flags announce them: attributes; for each wcc its u64 size, i64 mtime and
 *  i64 ctime before, and its attributes after; at the end text and entries
 *
 * A message is valid if its lengths add up to all of its bytes and stay within the limits of fs.h,
 * and if every enum has a meaning.
 */

#include "volume/fs/internal.h"

#include <errno.h>

#include "base/check.h"

enum {
    REQUEST_HEADER = 160 + FS_ATTR_SIZE,
    REPLY_HEADER = 88,
    BEFORE_SIZE = 24,
    SET_ALL = 2 * FS_SET_ALLOCATED - 1,

    HAS_GUARD = 1, /* flags of a request */
    PLUS = 2,
    HAS_LOCK = 4,
    ZEROES = 8,

    HAS_ATTR = 1, /* flags of a reply */
    HAS_BEFORE = 2,
    HAS_AFTER = 4, /* of wcc[0]; those of wcc[1] are shifted by 2 */
    HAS_END = 32,
    FLAGS_ALL = 63,
};
static_assert(REQUEST_HEADER + 2 * (FS_NAME_MAX + 1) + FS_LINK_MAX + 1 + 4 * FS_MORE_GROUPS_MAX +
                      FS_LOCK_SIZE + 2 * FS_LOCK_TEXT_MAX <=
                  FS_REQUEST_MAX,
              "fits");

static_assert(FS_INLINE_MAX == FS_LINK_MAX + 1, "an inline file travels as text");
static_assert(FS_XATTR_VALUE_MAX == FS_INLINE_MAX, "so does a value");

void fs_attr_put(uint8_t out[FS_ATTR_SIZE], const struct fs_attr *a)
{
    put_u64(out, a->file);
    put_u32(out + 8, a->type);
    put_u32(out + 12, a->mode);
    put_u32(out + 16, a->links);
    put_u32(out + 20, a->uid);
    put_u32(out + 24, a->gid);
    put_u32(out + 28, a->major);
    put_u32(out + 32, a->minor);
    put_u64(out + 36, a->size);
    put_u64(out + 44, a->used);
    put_u64(out + 52, (uint64_t)a->atime_ns);
    put_u64(out + 60, (uint64_t)a->mtime_ns);
    put_u64(out + 68, (uint64_t)a->ctime_ns);
}

bool fs_attr_get(const uint8_t in[FS_ATTR_SIZE], struct fs_attr *a)
{
    uint32_t type = get_u32(in + 8);

    *a = (struct fs_attr){
        .file = get_u64(in),
        .type = type <= FS_FIFO ? (enum fs_type)type : 0,
        .mode = get_u32(in + 12),
        .links = get_u32(in + 16),
        .uid = get_u32(in + 20),
        .gid = get_u32(in + 24),
        .major = get_u32(in + 28),
        .minor = get_u32(in + 32),
        .size = get_u64(in + 36),
        .used = get_u64(in + 44),
        .atime_ns = (int64_t)get_u64(in + 52),
        .mtime_ns = (int64_t)get_u64(in + 60),
        .ctime_ns = (int64_t)get_u64(in + 68),
    };
    return a->type != 0;
}

/* ---- request ---- */

/* What is too long travels one byte too long: enough to be refused for it. */
static uint16_t cut(struct slice s, size_t max)
{
    return (uint16_t)(s.len <= max ? s.len : max + 1);
}

static uint8_t *put_bytes(uint8_t *p, struct slice s, size_t len)
{
    if (len > 0)
        memcpy(p, s.base, len);
    return p + len;
}

size_t fs_lock_put(uint8_t *out, const struct fs_lock *l)
{
    check(l->owner.len <= FS_LOCK_TEXT_MAX && l->name.len <= FS_LOCK_TEXT_MAX);
    put_u64(out, l->client);
    put_u64(out + 8, l->holder);
    put_u64(out + 16, l->first);
    put_u64(out + 24, l->last);
    put_u64(out + 32, l->boot);
    put_u64(out + 40, l->file);
    memcpy(out + 48, l->address, sizeof(l->address));
    put_u32(out + 64, l->pid);
    put_u32(out + 68, l->sequence);
    out[72] = l->is_exclusive;
    out[73] = l->has_lease;
    out[74] = l->is_offer;
    out[75] = l->is_expired;
    put_u16(out + 76, (uint16_t)l->owner.len);
    put_u16(out + 78, (uint16_t)l->name.len);
    put_bytes(put_bytes(out + FS_LOCK_SIZE, l->owner, l->owner.len), l->name, l->name.len);
    return FS_LOCK_SIZE + l->owner.len + l->name.len;
}

bool fs_lock_next(struct slice entries, size_t *at, struct fs_lock *out)
{
    if (*at + FS_LOCK_SIZE > entries.len)
        return false;
    const uint8_t *p = (const uint8_t *)entries.base + *at;
    const size_t owner = get_u16(p + 76), name = get_u16(p + 78);
    if (owner > FS_LOCK_TEXT_MAX || name > FS_LOCK_TEXT_MAX ||
        *at + FS_LOCK_SIZE + owner + name > entries.len)
        return false;
    *out = (struct fs_lock){
        .client = get_u64(p),
        .holder = get_u64(p + 8),
        .first = get_u64(p + 16),
        .last = get_u64(p + 24),
        .boot = get_u64(p + 32),
        .file = get_u64(p + 40),
        .pid = get_u32(p + 64),
        .sequence = get_u32(p + 68),
        .is_exclusive = p[72] != 0,
        .has_lease = p[73] != 0,
        .is_offer = p[74] != 0,
        .is_expired = p[75] != 0,
        .owner = {p + FS_LOCK_SIZE, owner},
        .name = {p + FS_LOCK_SIZE + owner, name},
    };
    memcpy(out->address, p + 48, sizeof(out->address));
    *at += FS_LOCK_SIZE + owner + name;
    return true;
}

size_t fs_request_encode(const struct fs_request *req, uint8_t *out, size_t size)
{
    uint16_t name = cut(req->name, FS_NAME_MAX), to_name = cut(req->to_name, FS_NAME_MAX),
             text = cut(req->text, FS_LINK_MAX);
    const struct slice groups = req->cred.more_groups;
    size_t len = REQUEST_HEADER + (size_t)name + to_name + text + groups.len;

    check(req->cred.groups_count <= FS_GROUPS_MAX && groups.len <= 4 * FS_MORE_GROUPS_MAX);
    if (req->lock.client != 0)
        len += FS_LOCK_SIZE + req->lock.owner.len + req->lock.name.len;
    if (len > size)
        return 0;
    memset(out, 0, REQUEST_HEADER);
    out[0] = (uint8_t)req->op;
    out[1] = (uint8_t)req->how;
    out[2] = (uint8_t)((req->has_guard ? HAS_GUARD : 0) | (req->plus ? PLUS : 0) |
                       (req->zeroes ? ZEROES : 0));
    out[3] = (uint8_t)req->cred.groups_count;
    put_u32(out + 4, req->cred.uid);
    put_u32(out + 8, req->cred.gid);
    for (uint32_t i = 0; i < req->cred.groups_count; i++)
        put_u32(out + 12 + 4 * i, req->cred.groups[i]);
    put_u32(out + 76, req->set_mask);
    put_u64(out + 80, req->file);
    put_u64(out + 88, req->to_folder);
    put_u64(out + 96, (uint64_t)req->guard_ctime_ns);
    memcpy(out + 104, req->verifier, sizeof(req->verifier));
    put_u64(out + 112, req->cookie);
    put_u64(out + 120, req->offset);
    put_u64(out + 128, req->len);
    put_u64(out + 136, req->cuts);
    put_u32(out + 144, req->count);
    put_u32(out + 148, req->access);
    put_u16(out + 152, name);
    put_u16(out + 154, to_name);
    put_u16(out + 156, text);
    put_u16(out + 158, (uint16_t)groups.len);
    fs_attr_put(out + 160, &req->set);
    uint8_t *p = put_bytes(out + REQUEST_HEADER, req->name, name);
    p = put_bytes(put_bytes(p, req->to_name, to_name), req->text, text);
    p = put_bytes(p, groups, groups.len);
    if (req->lock.client != 0) {
        out[2] |= HAS_LOCK;
        fs_lock_put(p, &req->lock);
    }
    return len;
}

static bool request_header_is_valid(const uint8_t *p)
{
    return p[0] >= FS_GETATTR && p[0] <= FS_OP_LAST && p[1] <= FS_EXCLUSIVE &&
           p[2] <= (HAS_GUARD | PLUS | HAS_LOCK | ZEROES) && p[3] <= FS_GROUPS_MAX &&
           get_u32(p + 76) <= SET_ALL && get_u16(p + 152) <= FS_NAME_MAX + 1 &&
           get_u16(p + 154) <= FS_NAME_MAX + 1 && get_u16(p + 156) <= FS_LINK_MAX + 1 &&
           get_u16(p + 158) % 4 == 0 && get_u16(p + 158) <= 4 * FS_MORE_GROUPS_MAX &&
           get_u32(p + 160 + 8) <= FS_FIFO;
}

int fs_request_decode(struct slice bytes, struct fs_request *out)
{
    const uint8_t *p = bytes.base;

    if (bytes.len < REQUEST_HEADER || !request_header_is_valid(p))
        return -EPROTO;
    *out = (struct fs_request){
        .op = (enum fs_op)p[0],
        .how = (enum fs_create_how)p[1],
        .has_guard = p[2] & HAS_GUARD,
        .plus = p[2] & PLUS,
        .zeroes = p[2] & ZEROES,
        .cred = {.uid = get_u32(p + 4), .gid = get_u32(p + 8), .groups_count = p[3]},
        .set_mask = get_u32(p + 76),
        .file = get_u64(p + 80),
        .to_folder = get_u64(p + 88),
        .guard_ctime_ns = (int64_t)get_u64(p + 96),
        .cookie = get_u64(p + 112),
        .offset = get_u64(p + 120),
        .len = get_u64(p + 128),
        .cuts = get_u64(p + 136),
        .count = get_u32(p + 144),
        .access = get_u32(p + 148),
    };
    for (uint32_t i = 0; i < out->cred.groups_count; i++)
        out->cred.groups[i] = get_u32(p + 12 + 4 * i);
    memcpy(out->verifier, p + 104, sizeof(out->verifier));
    fs_attr_get(p + 160, &out->set);
    out->name = (struct slice){p + REQUEST_HEADER, get_u16(p + 152)};
    out->to_name = (struct slice){p + REQUEST_HEADER + out->name.len, get_u16(p + 154)};
    out->text =
        (struct slice){(const uint8_t *)out->to_name.base + out->to_name.len, get_u16(p + 156)};
    size_t at = REQUEST_HEADER + out->name.len + out->to_name.len + out->text.len;
    out->cred.more_groups = (struct slice){p + at, get_u16(p + 158)};
    at += out->cred.more_groups.len;
    if ((p[2] & HAS_LOCK) && !fs_lock_next(bytes, &at, &out->lock))
        return -EPROTO;
    return at == bytes.len ? 0 : -EPROTO;
}

/* ---- reply ---- */

bool fs_xattr_next(struct slice names, size_t *at, struct slice *out)
{
    if (*at >= names.len)
        return false;
    const char *name = (const char *)names.base + *at;
    *out = (struct slice){name, strnlen(name, names.len - *at)};
    *at += out->len + 1;
    return *at <= names.len;
}

static uint32_t reply_flags(const struct fs_reply *r)
{
    uint32_t flags = (r->has_attr ? HAS_ATTR : 0) | (r->end ? HAS_END : 0);

    for (int i = 0; i < 2; i++) {
        flags |= (r->wcc[i].has_before ? HAS_BEFORE : 0u) << 2 * i;
        flags |= (r->wcc[i].has_after ? HAS_AFTER : 0u) << 2 * i;
    }
    return flags;
}

static size_t optional_size(uint32_t flags)
{
    size_t size = flags & HAS_ATTR ? FS_ATTR_SIZE : 0;

    for (int i = 0; i < 2; i++) {
        size += flags >> 2 * i & HAS_BEFORE ? BEFORE_SIZE : 0;
        size += flags >> 2 * i & HAS_AFTER ? FS_ATTR_SIZE : 0;
    }
    return size;
}

static uint8_t *put_wcc(uint8_t *p, const struct fs_wcc *w)
{
    if (w->has_before) {
        put_u64(p, w->size);
        put_u64(p + 8, (uint64_t)w->mtime_ns);
        put_u64(p + 16, (uint64_t)w->ctime_ns);
        p += BEFORE_SIZE;
    }
    if (w->has_after) {
        fs_attr_put(p, &w->after);
        p += FS_ATTR_SIZE;
    }
    return p;
}

size_t fs_reply_encode(const struct fs_reply *reply, uint8_t *out, size_t size)
{
    uint32_t flags = reply_flags(reply);
    size_t len = REPLY_HEADER + optional_size(flags) + reply->text.len + reply->entries.len;

    if (len > size)
        return 0;
    put_u32(out, (uint32_t)reply->status);
    put_u32(out + 4, flags);
    put_u32(out + 8, reply->access);
    put_u32(out + 12, (uint32_t)reply->text.len);
    put_u32(out + 16, (uint32_t)reply->entries.len);
    put_u32(out + 20, 0);
    put_u64(out + 24, reply->bytes_total);
    put_u64(out + 32, reply->bytes_free);
    put_u64(out + 40, reply->files_total);
    put_u64(out + 48, reply->files_free);
    put_u64(out + 56, reply->trim_file);
    put_u64(out + 64, reply->trim_from);
    put_u64(out + 72, reply->trim_end);
    put_u64(out + 80, reply->cuts);
    uint8_t *p = out + REPLY_HEADER;
    if (reply->has_attr) {
        fs_attr_put(p, &reply->attr);
        p += FS_ATTR_SIZE;
    }
    p = put_wcc(put_wcc(p, &reply->wcc[0]), &reply->wcc[1]);
    put_bytes(put_bytes(p, reply->text, reply->text.len), reply->entries, reply->entries.len);
    return len;
}

static bool get_wcc(const uint8_t **p, uint32_t flags, struct fs_wcc *w)
{
    w->has_before = flags & HAS_BEFORE;
    w->has_after = flags & HAS_AFTER;
    if (w->has_before) {
        w->size = get_u64(*p);
        w->mtime_ns = (int64_t)get_u64(*p + 8);
        w->ctime_ns = (int64_t)get_u64(*p + 16);
        *p += BEFORE_SIZE;
    }
    if (w->has_after) {
        if (!fs_attr_get(*p, &w->after))
            return false;
        *p += FS_ATTR_SIZE;
    }
    return true;
}

static bool get_optional(const uint8_t *p, uint32_t flags, struct fs_reply *out)
{
    out->has_attr = flags & HAS_ATTR;
    if (out->has_attr) {
        if (!fs_attr_get(p, &out->attr))
            return false;
        p += FS_ATTR_SIZE;
    }
    return get_wcc(&p, flags, &out->wcc[0]) && get_wcc(&p, flags >> 2, &out->wcc[1]);
}

int fs_reply_decode(struct slice bytes, struct fs_reply *out)
{
    const uint8_t *p = bytes.base;

    if (bytes.len < REPLY_HEADER || get_u32(p + 4) > FLAGS_ALL || get_u32(p + 20) != 0)
        return -EPROTO;
    uint32_t flags = get_u32(p + 4);
    size_t text = get_u32(p + 12), entries = get_u32(p + 16), at = optional_size(flags);
    if (text > FS_INLINE_MAX || entries > FS_REPLY_MAX ||
        REPLY_HEADER + at + text + entries != bytes.len)
        return -EPROTO;
    *out = (struct fs_reply){
        .status = (int)get_u32(p),
        .end = flags & HAS_END,
        .access = get_u32(p + 8),
        .bytes_total = get_u64(p + 24),
        .bytes_free = get_u64(p + 32),
        .files_total = get_u64(p + 40),
        .files_free = get_u64(p + 48),
        .trim_file = get_u64(p + 56),
        .trim_from = get_u64(p + 64),
        .trim_end = get_u64(p + 72),
        .cuts = get_u64(p + 80),
    };
    p += REPLY_HEADER;
    if (!get_optional(p, flags, out))
        return -EPROTO;
    out->text = (struct slice){p + at, text};
    out->entries = (struct slice){p + at + text, entries};
    return 0;
}
