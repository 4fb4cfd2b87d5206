#include "volume/tables.h"

#include <errno.h>

int tables_format(struct sqlite3 *db, enum map_volume_kind kind, int64_t now_ns)
{
    return kind == MAP_VOLUME_BUCKETS ? buckets_format(db) : fs_format(db, now_ns, 0755);
}

int tables_open(struct sqlite3 *db, enum map_volume_kind kind, struct tables *out)
{
    out->has_trims = kind == MAP_VOLUME_FILES;
    return kind == MAP_VOLUME_BUCKETS ? buckets_open(db, &out->buckets) : fs_open(db, &out->files);
}

void tables_close(struct tables *t)
{
    fs_close(t->files);
    buckets_close(t->buckets);
}

int tables_upgrade(struct tables *t, uint32_t cluster_level)
{
    return t->buckets != NULL ? buckets_upgrade(t->buckets, cluster_level)
                              : fs_upgrade(t->files, cluster_level);
}

void tables_set_room(struct tables *t, const struct room_of_pool *room, bool is_full)
{
    if (t->buckets != NULL)
        buckets_set_room(t->buckets, room->left, is_full);
    else
        fs_set_room(t->files, room, is_full);
}

static int files_execute(struct tables *t, struct slice request, struct tables_time now,
                         uint8_t *memory, uint8_t *out, size_t *len)
{
    struct fs_request req;
    struct fs_reply reply;
    uint64_t held_end = 0;
    int rc = fs_request_decode(request, &req);

    t->wants_cut = t->need.file = t->spill_file = t->failed_file = 0;
    if (rc == 0 && t->has_trims)
        rc = fs_trim_holds(t->files, &req, &held_end);
    if (rc != 0)
        return rc;
    if (held_end != 0) {
        t->need = (struct zero_need){.file = req.file,
                                     .end = held_end,
                                     .may_fail = req.op == FS_WRITE_CHECK || req.op == FS_SETATTR};
        return -EAGAIN;
    }
    if (req.op == FS_NOT_WRITTEN)
        t->failed_file = req.file;
    req.now_ns = now.wall_ns;
    req.stamp_ns = now.stamp_ns;
    req.asks_to_cut = t->asks_to_cut;
    req.may_cut = t->may_cut;
    rc = fs_execute(t->files, &req, &reply, memory);
    if (rc != 0)
        return rc;
    if (reply.status == FS_MUST_SPILL) {
        t->spill_file = reply.attr.file;
        return -EAGAIN;
    }
    if (reply.status == FS_DIRTY_TAIL) {
        t->need = (struct zero_need){.file = reply.attr.file,
                                     .end = req.op == FS_WRITE_CHECK ? req.offset + req.len
                                                                     : req.set.size,
                                     .is_stray = true,
                                     .may_fail = true};
        return -EAGAIN;
    }
    if ((req.op == FS_CREATE || req.op == FS_LOCK) && reply.status == -EAGAIN) {
        t->wants_cut = reply.attr.file;
        return -EAGAIN;
    }
    if (reply.status == -ENOSPC || req.op == FS_NOT_WRITTEN)
        reply.bytes_free += t->freed_lately;
    if (reply.status == -EDQUOT) /* a full volume; freeing garbage will not help */
        reply.status = -ENOSPC;
    if (req.op == FS_STATFS && req.file == FS_ROOT && reply.bytes_freeing >= t->freed_in_part)
        reply.bytes_freeing -= t->freed_in_part;
    t->has_trims = t->has_trims || reply.trim_file != 0;
    *len = fs_reply_encode(&reply, out, TABLES_REPLY_MAX);
    return 0;
}

void tables_set_tickets(struct tables *t, uint64_t ticket, uint64_t ticket_now)
{
    t->ticket = ticket;
    t->ticket_now = ticket_now;
}

static int buckets_execute_bytes(struct tables *t, struct slice request, struct tables_time now,
                                 uint8_t *memory, uint8_t *out, size_t *len)
{
    struct bucket_request req;
    struct bucket_reply reply;
    int rc = bucket_request_decode(request, &req);

    if (rc != 0)
        return rc;
    req.now_ns = now.wall_ns;
    req.stamp_ns = now.stamp_ns;
    req.ticket = t->ticket;
    req.ticket_now = t->ticket_now;
    rc = buckets_execute(t->buckets, &req, &reply, memory);
    if (rc != 0)
        return rc;
    if (req.op == BUCKET_TOTALS && reply.bytes_freeing >= t->freed_in_part)
        reply.bytes_freeing -= t->freed_in_part;
    *len = bucket_reply_encode(&reply, out, TABLES_REPLY_MAX);
    return 0;
}

int tables_execute(struct tables *t, struct slice request, struct tables_time now, uint8_t *memory,
                   uint8_t *out, size_t *len)
{
    return t->buckets != NULL ? buckets_execute_bytes(t, request, now, memory, out, len)
                              : files_execute(t, request, now, memory, out, len);
}

bool tables_is_lookup(const struct tables *t, struct slice request)
{
    struct fs_request req;

    if (t->files == NULL || fs_request_decode(request, &req) != 0 || req.lock.holder != 0)
        return false;
    if (req.op == FS_WRITE_CHECK)
        return fs_tail_is_known(t->files, req.file);
    return req.op == FS_OPEN || req.op == FS_CLOSE || req.op == FS_GETATTR || req.op == FS_LOOKUP ||
           req.op == FS_ACCESS || req.op == FS_READLINK || req.op == FS_READ_CHECK ||
           req.op == FS_SEEK || req.op == FS_XATTR_GET || req.op == FS_XATTR_LIST;
}

bool tables_only_reads(const struct tables *t, struct slice request)
{
    const int op = request.len > 0 ? *(const uint8_t *)request.base : 0; /* in both codecs */

    if (t->files != NULL)
        return op == FS_READDIR || tables_is_lookup(t, request);
    return op == BUCKET_GET || op == BUCKET_HEAD || op == BUCKET_PIN || op == BUCKET_LIST ||
           op == BUCKET_VERSIONS || op == BUCKET_UPLOADS || op == BUCKET_PARTS;
}

int tables_attempt(struct tables *t, struct slice request, struct tables_time now, uint8_t *memory,
                   uint8_t *out, size_t *len)
{
    struct fs_request req;

    if (t->files != NULL && *(const uint8_t *)request.base == FS_CLOSE &&
        fs_request_decode(request, &req) == 0 && !fs_close_is_lookup(t->files, &req))
        return -EAGAIN;
    return tables_execute(t, request, now, memory, out, len);
}

/* 0, or what SQLite said. */
static int file_touch(struct fs *fs, uint64_t file, struct slice name, bool with_bytes,
                      uint8_t *memory)
{
    struct fs_request look = {
        .op = name.len > 0 ? FS_LOOKUP : FS_GETATTR, .file = file, .name = name};
    struct fs_reply reply;

    if (file == 0)
        return 0;
    const int rc = fs_execute(fs, &look, &reply, memory);
    if (rc != 0 || reply.status != 0 || !with_bytes)
        return rc;
    look = (struct fs_request){.op = FS_READ_CHECK, .file = reply.attr.file, .plus = true};
    return fs_execute(fs, &look, &reply, memory);
}

static void files_touch(struct fs *fs, const struct fs_request *req, uint8_t *memory)
{
    const bool with_bytes = req->op == FS_WRITE_CHECK || req->op == FS_WRITTEN ||
                            req->op == FS_REMOVE || (req->set_mask & FS_SET_SIZE) != 0;

    if (file_touch(fs, req->file, req->name, with_bytes, memory) == 0)
        file_touch(fs, req->to_folder, req->to_name, req->op == FS_RENAME, memory);
}

void tables_touch(struct tables *t, struct slice request, uint8_t *memory)
{
    union {
        struct fs_request files;
        struct bucket_request buckets;
    } req;

    if (t->buckets != NULL && bucket_request_decode(request, &req.buckets) == 0)
        buckets_touch(t->buckets, &req.buckets);
    if (t->files != NULL && fs_request_decode(request, &req.files) == 0)
        files_touch(t->files, &req.files, memory);
}

size_t tables_refuse(const struct tables *t, int status, uint8_t *out)
{
    return t->buckets != NULL
               ? bucket_reply_encode(&(struct bucket_reply){.status = status}, out,
                                     TABLES_REPLY_MAX)
               : fs_reply_encode(&(struct fs_reply){.status = status}, out, TABLES_REPLY_MAX);
}

int tables_reply_need(struct tables *t, struct slice bytes, struct zero_need *out)
{
    struct fs_reply reply;

    *out = (struct zero_need){0};
    check(fs_reply_decode(bytes, &reply) == 0);
    if (reply.trim_file == 0 || reply.attr.size <= reply.trim_from)
        return 0;
    const struct fs_request read = {.op = FS_READ_CHECK, .file = reply.trim_file};
    const int rc = fs_trim_holds(t->files, &read, &out->end);
    out->file = out->end != 0 ? read.file : 0;
    return rc;
}

int tables_clean(struct tables *t, struct ages ages, bool *has_more)
{
    struct fs_trim trim;

    *has_more = false;
    if (t->buckets != NULL)
        return buckets_clean(t->buckets, ages, has_more);
    if (t->has_trims && fs_trim_next(t->files, &trim) == 0)
        t->has_trims = trim.file != 0;
    int rc = fs_tick(t->files, ages.now_ns);
    if (rc == 0)
        rc = fs_opens_tend(t->files, ages.now_ns, has_more);
    return rc != 0 ? rc : fs_usage_get(t->files, &t->usage);
}

int tables_garbage_from(struct tables *t, struct ages ages, uint64_t file, struct dead_extent *out)
{
    return t->buckets != NULL ? buckets_garbage_from(t->buckets, ages, file, out)
                              : fs_garbage_from(t->files, ages, file, out);
}

int tables_garbage_done(struct tables *t, uint64_t file)
{
    return t->buckets != NULL ? buckets_garbage_done(t->buckets, file)
                              : fs_garbage_done(t->files, file);
}
