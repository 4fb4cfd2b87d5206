#include "volume/snapdir.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/crc32c.h"
#include "base/pool.h"
#include "meta/convert.h"
#include "volume/bucket/bucket.h"

enum {
    TAG_SHIFT = 36,
    TAGS = (1 << (64 - TAG_SHIFT)) - 1,
    COOKIE_DOT = 1,
    COOKIE_DOTS = 2, /* that of a snapshot is its id above this */
    ACCESS_READ_LOOKUP = 1 | 2,
    ACCESS_EXECUTE = 32,
    LISTING_MAX = 64 << 10,
    REPLY_FIXED_MAX = 1024, /* bytes of a reply without text and entries */
};
static_assert(VOLUME_FILES_MAX + 1 == UINT64_C(1) << TAG_SHIFT, "tags lie above file numbers");

#define FOLDER (UINT64_C(1) << TAG_SHIFT) /* no snapshot has a file 0 */

/* ---- Numbers and names ---- */

static uint64_t tag_of(const struct map_snapshot *snapshot)
{
    return (uint64_t)(snapshot->id % TAGS + 1) << TAG_SHIFT;
}

int snapdir_snapshot_of(const struct map *map, uint64_t image, uint64_t file,
                        const struct map_snapshot **out)
{
    const uint64_t first = (file >> TAG_SHIFT) - 1;

    for (uint64_t id = first; id <= map->image_last; id += TAGS) {
        *out = map_snapshot(map, (uint32_t)id);
        if (*out != NULL && (*out)->image == image)
            return 0;
    }
    return first > map->image_last ? -EAGAIN : -ENOENT;
}

static bool name_is(struct slice name, const char *text)
{
    return name.len == strlen(text) && memcmp(name.base, text, name.len) == 0;
}

/* A snapshot's name may contain slashes, but no plus signs. */
static struct slice entry_name(const struct map_snapshot *snapshot, char out[META_NAME_MAX])
{
    const size_t len = strlen(snapshot->name);

    memcpy(out, snapshot->name, len + 1);
    for (char *slash = strchr(out, '/'); slash != NULL; slash = strchr(slash, '/'))
        *slash = '+';
    return (struct slice){out, len};
}

static bool names_folder(uint64_t parent, struct slice name)
{
    return parent == FS_ROOT && name_is(name, ".snapshot");
}

/* ---- Replies ---- */

/* `reply` may point into the old one. */
static void reply_replace(struct db_request *r, const struct fs_reply *reply)
{
    const size_t size = REPLY_FIXED_MAX + reply->text.len + reply->entries.len;
    uint8_t *bytes = mem_zalloc(size);

    r->reply_len = (uint32_t)fs_reply_encode(reply, bytes, size);
    check(r->reply_len > 0);
    if (r->reply != r->room)
        free(r->reply);
    r->reply = bytes;
}

static enum snapdir_route refuse(struct db_request *r, int status)
{
    reply_replace(r, &(struct fs_reply){.status = status});
    return SNAPDIR_ANSWERED;
}

/* ---- The folder itself ---- */

/* Those of a pool conversion would show deleted files, though nobody asked to keep them. */
static bool folder_shows(const struct map_snapshot *snapshot, uint64_t image)
{
    return snapshot->image == image && !convert_owns_snapshot(snapshot->name) &&
           !map_snapshot_is_internal(snapshot);
}

/* Its time is that of the newest snapshot. Clients cache by it, so the nanoseconds stand for all names. */
static struct fs_attr folder_attr(const struct map *map, uint64_t image)
{
    struct fs_attr attr = {
        .file = FOLDER, .type = FS_FOLDER, .mode = 0555, .links = 2, .size = VFS_BLOCK};
    uint64_t newest_ms = 0;
    uint32_t sum = 0;

    for (uint32_t i = 0; i < map->snapshots_count; i++) {
        const struct map_snapshot *s = &map->snapshots[i];
        if (!folder_shows(s, image))
            continue;
        attr.links++;
        newest_ms = s->made_ms > newest_ms ? s->made_ms : newest_ms;
        sum = crc32c(sum + s->id, s->name, strlen(s->name));
    }
    attr.atime_ns = attr.mtime_ns = attr.ctime_ns =
        (int64_t)(newest_ms * NS_PER_MS + sum % NS_PER_MS);
    return attr;
}

/* Without attributes, for which each snapshot would have to be opened. False: not all fit. */
static bool folder_list(const struct map *map, uint64_t image, uint64_t cookie,
                        struct fs_listing *l)
{
    const struct fs_entry dots[] = {{.file = FOLDER, .cookie = COOKIE_DOT, .name = {".", 1}},
                                    {.file = FS_ROOT, .cookie = COOKIE_DOTS, .name = {"..", 2}}};
    char name[META_NAME_MAX];
    bool fits = true;

    for (uint64_t i = cookie; i < COUNT_OF(dots) && fits; i++)
        fits = fs_listing_add(l, &dots[i]);
    for (uint32_t i = 0; i < map->snapshots_count && fits; i++) {
        const struct map_snapshot *s = &map->snapshots[i];
        const uint64_t own = (uint64_t)s->id + COOKIE_DOTS;
        if (folder_shows(s, image) && own > cookie)
            fits = fs_listing_add(l, &(struct fs_entry){.file = tag_of(s) | FS_ROOT,
                                                        .cookie = own,
                                                        .name = entry_name(s, name)});
    }
    return fits;
}

static enum snapdir_route folder_answer(const struct map *map, uint64_t image,
                                        const struct fs_request *req, struct db_request *r)
{
    const struct fs_attr attr = folder_attr(map, image);
    struct fs_reply reply = {.has_attr = true,
                             .attr = attr,
                             .wcc = {{.has_after = true, .after = attr}},
                             .access = req->access & ACCESS_READ_LOOKUP};
    struct fs_listing l = {.plus = req->plus,
                           .left = req->count < LISTING_MAX ? req->count : LISTING_MAX};

    if (req->op == FS_READDIR) {
        l.bytes = mem_zalloc(LISTING_MAX);
        reply.end = folder_list(map, image, req->cookie, &l);
        reply.entries = (struct slice){l.bytes, l.len};
        reply.status = l.len == 0 && !reply.end ? FS_TOO_SMALL : 0;
    } else if (req->op == FS_LOOKUP && !name_is(req->name, ".")) {
        reply.status = -ENOENT;
        reply.has_attr = false;
    } else if (req->op == FS_READLINK || req->op == FS_READ_CHECK || req->op == FS_SEEK) {
        reply.status = -EINVAL;
    } else if (req->op == FS_XATTR_GET) {
        reply.status = FS_NO_XATTR;
    } else if (req->op == FS_XATTR_LIST) {
        reply.end = true;
    }
    reply_replace(r, &reply);
    free(l.bytes);
    return SNAPDIR_ANSWERED;
}

static const struct map_snapshot *folder_find(const struct map *map, uint64_t image,
                                              struct slice name)
{
    char text[META_NAME_MAX];

    for (uint32_t i = 0; i < map->snapshots_count; i++) {
        const struct map_snapshot *s = &map->snapshots[i];
        if (folder_shows(s, image) && name_is(name, entry_name(s, text).base))
            return s;
    }
    return NULL;
}

/* ---- The way there ---- */

static bool only_reads(enum fs_op op)
{
    return op == FS_GETATTR || op == FS_LOOKUP || op == FS_ACCESS || op == FS_READLINK ||
           op == FS_READDIR || op == FS_STATFS || op == FS_READ_CHECK || op == FS_SEEK ||
           op == FS_XATTR_GET || op == FS_XATTR_LIST;
}

static bool takes_name(const struct fs_request *req)
{
    if (req->op == FS_RENAME || req->op == FS_LINK_TO)
        return names_folder(req->to_folder, req->to_name);
    return (req->op == FS_CREATE || req->op == FS_MKDIR || req->op == FS_SYMLINK ||
            req->op == FS_MKNOD) &&
           names_folder(req->file, req->name);
}

/* `req` is no longer than the request that it replaces. `snapshot` NULL: to the live volume. */
static enum snapdir_route forward(struct snapdir_call *call, const struct fs_request *req,
                                  struct db_request *r, const struct map_snapshot *snapshot)
{
    call->tag = snapshot != NULL ? tag_of(snapshot) : 0;
    call->request = mem_zalloc(r->request.len);
    r->request =
        (struct slice){call->request, fs_request_encode(req, call->request, r->request.len)};
    return snapshot != NULL ? SNAPDIR_SNAPSHOT : SNAPDIR_LIVE;
}

enum snapdir_route snapdir_begin(struct snapdir_call *call, const struct map *map, uint64_t image,
                                 struct db_request *r, const struct map_snapshot **snapshot)
{
    struct fs_request req;

    if (fs_request_decode(r->request, &req) != 0)
        return SNAPDIR_LIVE;
    const bool is_shown = map_config(map, SETTING_NFS_SNAPSHOT_FOLDER) != 0;
    if (!snapdir_has(req.file) && !snapdir_has(req.to_folder)) {
        if (is_shown && req.op == FS_LOOKUP && names_folder(req.file, req.name))
            *call =
                (struct snapdir_call){.fix = SNAPDIR_FIX_FIND, .folder = folder_attr(map, image)};
        return takes_name(&req) ? refuse(r, -EEXIST) : SNAPDIR_LIVE;
    }
    if (!is_shown)
        return refuse(r, -ESTALE);
    if (!only_reads(req.op) || !snapdir_has(req.file))
        return refuse(r, -EROFS);
    const bool goes_up = req.op == FS_LOOKUP && name_is(req.name, "..");
    if (req.file == FOLDER) {
        *snapshot = req.op == FS_LOOKUP && !goes_up ? folder_find(map, image, req.name) : NULL;
        if (*snapshot == NULL && !goes_up)
            return folder_answer(map, image, &req, r);
        *call = (struct snapdir_call){.fix = SNAPDIR_FIX_ENTRY, .folder = folder_attr(map, image)};
        return forward(call, &(struct fs_request){.op = FS_GETATTR, .file = FS_ROOT}, r, *snapshot);
    }
    const int found = snapdir_snapshot_of(map, image, req.file, snapshot);
    if (found < 0)
        return found == -EAGAIN ? SNAPDIR_LATER : refuse(r, -ESTALE);
    req.file &= VOLUME_FILES_MAX;
    call->fix = goes_up && req.file == FS_ROOT ? SNAPDIR_FIX_PARENT : SNAPDIR_FIX_INSIDE;
    if (call->fix == SNAPDIR_FIX_PARENT)
        call->folder = folder_attr(map, image);
    return forward(call, &req, r, *snapshot);
}

enum snapdir_route snapdir_begin_bucket(struct snapdir_call *call, const struct map *map,
                                        uint64_t image, struct db_request *r,
                                        const struct map_snapshot **snapshot)
{
    struct bucket_request req;
    char name[META_NAME_MAX];

    if (bucket_request_decode(r->request, &req) != 0)
        return SNAPDIR_LIVE;
    const struct slice wanted = scope_snapshot(req.scope);
    if (wanted.len == 0)
        return SNAPDIR_LIVE;
    snprintf(name, sizeof(name), "%.*s", (int)wanted.len, (const char *)wanted.base);
    *snapshot = map_snapshot_by_name(map, image, name);
    if (*snapshot == NULL || r->changes) {
        r->reply = r->room;
        r->reply_len = (uint32_t)bucket_reply_encode(&(struct bucket_reply){.status = -EACCES},
                                                     r->room, sizeof(r->room));
        check(r->reply_len > 0);
        return SNAPDIR_ANSWERED;
    }
    *call = (struct snapdir_call){.fix = SNAPDIR_FIX_BUCKET, .tag = tag_of(*snapshot)};
    return SNAPDIR_SNAPSHOT;
}

/* ---- The way back ---- */

static void entries_tag(const struct fs_reply *reply, uint64_t tag, struct fs_listing *l)
{
    struct fs_entry e;

    for (size_t at = 0; fs_entry_next(reply->entries, &at, &e);) {
        e.attr.file = e.file |= tag;
        if (reply->attr.file == FS_ROOT && name_is(e.name, "..")) {
            e.file = FOLDER;
            e.has_attr = false;
        }
        check(fs_listing_add(l, &e));
    }
}

static void reply_fix(const struct snapdir_call *call, struct db_request *r)
{
    struct fs_reply reply;

    check(fs_reply_decode((struct slice){r->reply, r->reply_len}, &reply) == 0);
    struct fs_listing l = {.bytes = mem_zalloc(reply.entries.len + 1), .left = UINT32_MAX};
    entries_tag(&reply, call->tag, &l);
    reply.entries = (struct slice){l.bytes, l.len};
    reply.attr.file |= call->tag;
    reply.wcc[0].after.file |= call->tag;
    reply.access &= ACCESS_READ_LOOKUP | ACCESS_EXECUTE;
    if (call->fix == SNAPDIR_FIX_ENTRY)
        reply.wcc[0] = (struct fs_wcc){.has_after = true, .after = call->folder};
    if ((call->fix == SNAPDIR_FIX_FIND && reply.status == -ENOENT) ||
        (call->fix == SNAPDIR_FIX_PARENT && reply.status == 0)) {
        reply.status = 0;
        reply.has_attr = true;
        reply.attr = call->folder;
    }
    reply_replace(r, &reply);
    free(l.bytes);
}

int snapdir_end(const struct snapdir_call *call, struct db_request *r, int status)
{
    if (call->fix == SNAPDIR_FIX_BUCKET && status == 0)
        bucket_reply_tag(r->reply, r->reply_len, call->tag);
    if (call->fix == SNAPDIR_FIX_NONE || call->fix == SNAPDIR_FIX_BUCKET || status == -EAGAIN)
        return status;
    if (status == 0)
        reply_fix(call, r);
    else /* without a reply, the client would ask a damaged snapshot for ever */
        refuse(r, -EIO);
    return 0;
}
