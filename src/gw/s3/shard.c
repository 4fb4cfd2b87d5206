/*
 * Which volume is asked about a bucket. On the loop. What is remembered is only a hint: a volume
 * that forwards the name says where to, and one that has never heard of it sends us to the catalog.
 */

#include "base/crc32c.h"
#include "gw/s3/internal.h"

/* The bucket's own among a few places, else a free one, else the last. */
static struct s3_hint *hint_of(struct s3_server *s, struct slice bucket)
{
    enum { PLACES = 8 };
    const uint32_t first = crc32c(0, bucket.base, bucket.len);
    struct s3_hint *hint = NULL;

    for (uint32_t i = 0; i < PLACES; i++) {
        hint = &s->hints[(first + i) % COUNT_OF(s->hints)];
        if (hint->volume == 0 || s3_slice_is(bucket, hint->bucket))
            break;
    }
    return hint;
}

uint64_t s3_shard_guess(struct s3_server *s, const struct s3_key *key, struct slice bucket)
{
    const struct s3_hint *hint =
        key->volumes.count > 1 && bucket.len > 0 ? hint_of(s, bucket) : NULL;

    return hint != NULL && s3_slice_is(bucket, hint->bucket) &&
                   s3_volumes_have(&key->volumes, hint->volume)
               ? hint->volume
               : key->volumes.ids[0];
}

bool s3_shard_follow(struct s3_server *s, uint64_t catalog, struct s3_meta *m)
{
    /* Numbers of contents and objects mean nothing elsewhere. */
    if (m->result != 0 || m->request.contents_count > 0 || m->request.id != 0 ||
        m->hops > MAP_BUCKET_VOLUMES_MAX)
        return false;
    if (m->reply.status == -EREMOTE)
        m->volume = m->reply.number;
    else if (m->reply.status == -ENXIO && m->hops == 0 && m->volume != catalog)
        m->volume = catalog;
    else
        return false;
    if (m->request.op == BUCKET_MAKE)
        m->request.shard = 0;
    m->hops++;
    struct s3_hint *hint = hint_of(s, m->request.bucket);
    s3_slice_copy(m->request.bucket, hint->bucket, sizeof(hint->bucket));
    hint->volume = (uint32_t)m->volume;
    return true;
}
