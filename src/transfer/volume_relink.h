/* Gateways find a bucket on a shard by forwards that begin at the catalog (volume/bucket/bucket.h).
 * A salvage may have lost one, or made a bucket that has none. */

#ifndef TRANSFER_VOLUME_RELINK_H
#define TRANSFER_VOLUME_RELINK_H

#include "transfer/image_io.h"

/* Adds what is missing, for the buckets of all shards. All volumes of buckets must be served.
 * A bucket whose name was taken meanwhile stays hidden, and is named in the problem. */
int volume_relink(struct image_io *io, struct problem *p);

#endif /* TRANSFER_VOLUME_RELINK_H */
