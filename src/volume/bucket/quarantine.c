/*
 * A bucket is in *quarantine* while its permissions may be older than the last ones that were set
 * (../README.md, B16). It then admits only its owner. After a salvage it also keeps every version,
 * since changes of retention and legal holds may be lost too. Only the administrator lifts that.
 *
 * A salvage marks the bucket's own row. A restore cannot edit the database, so it gives the catalog
 * a *stamp* in the cluster's state (struct map_note), which holds for every bucket that was not
 * created or released under it. The row is the setting BUCKET_QUARANTINE:
 *
 *   0 u8 is_salvaged, 1 u64 the stamp under which the bucket was created or released
 *
 * A row of any other length counts as a salvage's.
 */

#include "volume/bucket/internal.h"

#include <errno.h>

#include "base/check.h"

enum { ROW_SIZE = 9 };

enum bucket_quarantine bucket_quarantine_of(const struct buckets *b, struct slice row)
{
    const uint8_t *p = row.base;

    if (row.len > 0 && (row.len != ROW_SIZE || p[0] != 0))
        return QUARANTINE_SALVAGE;
    return b->restored.stamp != 0 && (row.len == 0 || get_u64(p + 1) != b->restored.stamp)
               ? QUARANTINE_RESTORE
               : QUARANTINE_NONE;
}

struct slice bucket_quarantine_name(const struct bucket_row *bucket)
{
    check(bucket->quarantine != QUARANTINE_NONE);
    return text_slice(bucket->quarantine == QUARANTINE_SALVAGE ? "salvage" : "restore");
}

int bucket_quarantine_lift(struct bucket_call *c)
{
    uint8_t row[ROW_SIZE] = {0};

    put_u64(row + 1, c->b->restored.stamp);
    return bucket_setting_write(c, c->bucket.number, BUCKET_QUARANTINE,
                                (struct slice){row, sizeof(row)});
}

int bucket_quarantine_may_replace(const struct bucket_call *c,
                                  const struct bucket_object_row *there)
{
    return c->bucket.quarantine == QUARANTINE_SALVAGE && there->object.id != 0 &&
                   !bucket_keeps_versions(&c->bucket)
               ? -ETXTBSY
               : 0;
}
