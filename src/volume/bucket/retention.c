/*
 * Object lock. Retention begins and ends by the time on which most nodes agree, never by this
 * node's clock. While that time is unknown, no retention ends.
 *
 * A rollback or deletion of the volume would bypass these checks. The cluster refuses both until a
 * date (meta/s3.h), and no compliance retention is stored that lasts beyond that date.
 */

#include "volume/bucket/internal.h"

#include <errno.h>

static const int64_t day_ms = INT64_C(24) * 3600 * 1000;

struct slice bucket_lock_put(struct bucket_lock lock, uint8_t out[BUCKET_LOCK_SIZE])
{
    out[0] = lock.mode;
    out[1] = lock.years;
    put_u16(out + 2, lock.days);
    return (struct slice){out, BUCKET_LOCK_SIZE};
}

struct bucket_lock bucket_lock_get(struct slice setting)
{
    const uint8_t *p = setting.base;

    if (setting.len != BUCKET_LOCK_SIZE)
        return (struct bucket_lock){0};
    return (struct bucket_lock){p[0], p[1], get_u16(p + 2)};
}

static int may_end_retention(struct bucket_call *c, const struct bucket_object_row *row)
{
    if (row->attrs.retention == BUCKET_UNRETAINED || row->attrs.until_ms < c->b->agreed_ms)
        return 0;
    if (row->attrs.retention == BUCKET_GOVERNANCE && c->req->bypasses_governance)
        return bucket_may(c, ACTION_BYPASS_GOVERNANCE, row);
    return -ETXTBSY;
}

int bucket_lock_may_delete(struct bucket_call *c, const struct bucket_object_row *row)
{
    const bool is_kept = c->bucket.quarantine == QUARANTINE_SALVAGE && row->object.id != 0;

    return is_kept || row->attrs.hold == BUCKET_HOLD_ON ? -ETXTBSY : may_end_retention(c, row);
}

int bucket_lock_check(struct bucket_call *c)
{
    const struct bucket_attrs *wanted = &c->req->attrs;
    const bool retains = wanted->retention != BUCKET_UNRETAINED;
    const bool is_about_lock =
        c->req->action >= ACTION_GET_RETENTION && c->req->action <= ACTION_PUT_HOLD;

    if ((retains || wanted->hold != BUCKET_HOLD_UNSET || is_about_lock) &&
        c->bucket.settings[BUCKET_LOCK].len == 0)
        return -ENOTTY;
    return retains && wanted->until_ms <= c->b->agreed_ms ? -ERANGE : 0;
}

void buckets_set_compliance_max(struct buckets *b, int64_t ms)
{
    b->compliance_max_ms = ms;
}

static int guard_check(struct bucket_call *c, const struct bucket_attrs *attrs)
{
    const int64_t now_ms = c->b->agreed_ms != 0 ? c->b->agreed_ms : c->req->now_ns / 1000000;

    if (attrs->retention != BUCKET_COMPLIANCE)
        return 0;
    if (attrs->until_ms > now_ms && attrs->until_ms - now_ms > c->b->compliance_max_ms)
        return -E2BIG;
    if (attrs->until_ms <= c->req->guarded_ms)
        return 0;
    c->reply->attrs.until_ms = attrs->until_ms;
    return -ENOLCK;
}

int bucket_lock_new(struct bucket_call *c, struct bucket_attrs *attrs)
{
    const struct bucket_lock lock = bucket_lock_get(c->bucket.settings[BUCKET_LOCK]);

    if (attrs->retention == BUCKET_UNRETAINED && lock.mode != BUCKET_UNRETAINED) {
        const int leap_days = (lock.years + 3) / 4; /* at most */
        if (c->b->agreed_ms == 0)
            return -EAGAIN;
        attrs->retention = lock.mode;
        attrs->until_ms = c->b->agreed_ms + (lock.days + lock.years * 365 + leap_days) * day_ms;
    }
    return guard_check(c, attrs);
}

int bucket_lock_amend(struct bucket_call *c, struct bucket_object_row *row)
{
    const struct bucket_attrs *wanted = &c->req->attrs;
    const bool extends =
        wanted->retention == row->attrs.retention && wanted->until_ms >= row->attrs.until_ms;
    int rc = extends ? 0 : may_end_retention(c, row);

    row->attrs.retention = wanted->retention;
    row->attrs.until_ms = wanted->until_ms;
    return rc != 0 ? rc : guard_check(c, &row->attrs);
}
