/*
 * A volume's limits on bytes and files. What adds nothing is always allowed, also above a limit.
 *
 * A WRITE is judged before its bytes are written, and counted afterwards. In between it has a
 * reservation, or all WRITEs in flight would be promised the same free space. Reservations are in
 * memory and may be lost, so a volume can exceed its size by the WRITEs that are in flight then.
 * It can also exceed it when more than FS_RESERVATIONS_MAX are in flight.
 */

#include "volume/fs/internal.h"

#include <errno.h>

enum { RESERVATION_S = 30 }; /* for a WRITE that is never reported */

void fs_set_policy(struct fs *fs, const struct fs_policy *policy)
{
    fs->policy = *policy;
}

int fs_usage_get(struct fs *fs, struct fs_usage *out)
{
    struct fs_totals t;
    const int rc = fs_totals_get(fs, &t);

    if (rc == 0)
        *out = (struct fs_usage){t.bytes, t.files};
    return rc;
}

static uint64_t left_of(uint64_t limit, uint64_t used)
{
    return limit > used ? limit - used : 0;
}

int fs_quota_check(struct fs *fs, uint64_t bytes, uint64_t files)
{
    const struct fs_policy *p = &fs->policy;
    struct fs_totals t;

    if (p->bytes_max == 0 && p->files_max == 0)
        return 0;
    const int rc = fs_totals_get(fs, &t);
    if (rc != 0)
        return rc;
    if (p->bytes_max != 0 && bytes > left_of(p->bytes_max, t.bytes))
        return -EDQUOT;
    return p->files_max != 0 && files > left_of(p->files_max, t.files) ? -EDQUOT : 0;
}

int fs_quota_check_size(struct fs *fs, const struct fs_node *n, uint64_t size)
{
    const uint64_t growth = left_of(fs_used(size), fs_used(n->attr.size));

    return fs_hole_is_recorded(growth, size) ? 0 : fs_quota_check(fs, growth, 0);
}

uint64_t fs_quota_release(struct fs *fs, const struct fs_request *req)
{
    uint64_t reserved = 0;

    for (uint32_t i = fs->reservations_count; i-- > 0;) {
        struct fs_reservation *r = &fs->reservations[i];
        if ((r->file == req->file && r->offset == req->offset) ||
            req->stamp_ns - r->stamp_ns > RESERVATION_S * (int64_t)NS_PER_S)
            *r = fs->reservations[--fs->reservations_count];
        else
            reserved += r->bytes;
    }
    return reserved;
}

/* What the file gains if these blocks are written. */
static int growth_of(struct fs *fs, const struct fs_node *n, uint64_t from, uint64_t end,
                     uint64_t *bytes)
{
    const uint64_t file_end = fs_used(n->attr.size);
    const int rc = fs_holes_count(fs, n, from, end, bytes);

    *bytes += left_of(end, fs_hole_is_recorded(left_of(from, file_end), end) ? from : file_end);
    return rc;
}

/* The pool reserves nothing, but what it could not hold even now is refused. */
int fs_quota_check_allocation(struct fs *fs, const struct fs_node *n, uint64_t from, uint64_t end)
{
    uint64_t bytes = 0;
    const int rc = growth_of(fs, n, fs_block_start(from), fs_used(end), &bytes);

    if (rc != 0 || bytes == 0)
        return rc;
    if (fs->is_full)
        return -ENOSPC;
    return bytes > fs->room.left ? -EDQUOT : fs_quota_check(fs, bytes, 0);
}

int fs_quota_reserve(struct fs *fs, const struct fs_request *req, const struct fs_node *n)
{
    const uint64_t from = fs_block_start(req->offset), end = fs_used(req->offset + req->len);
    uint64_t bytes = 0;

    if (fs->policy.bytes_max == 0)
        return 0;
    int rc = growth_of(fs, n, from, end, &bytes);
    if (rc != 0 || bytes == 0)
        return rc;
    rc = fs_quota_check(fs, fs_quota_release(fs, req) + bytes, 0);
    if (rc == 0 && fs->reservations_count < FS_RESERVATIONS_MAX)
        fs->reservations[fs->reservations_count++] = (struct fs_reservation){
            req->file, req->offset, bytes < end - from ? bytes : end - from, req->stamp_ns};
    return rc;
}

/* Clients show total - free as used. So the total shrinks if the pool has less than the limit leaves. */
void fs_quota_report(const struct fs *fs, const struct fs_totals *t, struct fs_reply *reply)
{
    const struct fs_policy *p = &fs->policy;

    if (p->bytes_max != 0) {
        if (reply->bytes_free > left_of(p->bytes_max, t->bytes))
            reply->bytes_free = left_of(p->bytes_max, t->bytes);
        reply->bytes_total = t->bytes + reply->bytes_free;
    }
    if (p->files_max != 0 && reply->files_free > left_of(p->files_max, t->files))
        reply->files_free = left_of(p->files_max, t->files);
}
