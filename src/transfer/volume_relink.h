/* Repairs the forwards to S3 buckets after a salvage. Buckets are spread over several volumes: the
 * *catalog* and its *shards*. Gateways find a bucket on a shard by following *forwards* from the
 * catalog (volume/bucket/bucket.h). A salvage may have lost a forward, or rebuilt a bucket that has
 * none. */

#ifndef TRANSFER_VOLUME_RELINK_H
#define TRANSFER_VOLUME_RELINK_H

#include "transfer/image_io.h"

/* Adds the missing forwards for the buckets of all shards. All bucket volumes must be served. A
 * bucket whose name was taken meanwhile stays hidden, and the problem names it. */
int volume_relink(struct image_io *io, struct problem *p);

#endif /* TRANSFER_VOLUME_RELINK_H */
