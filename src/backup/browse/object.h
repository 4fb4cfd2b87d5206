/*
 * Reads the current S3 objects of a bucket in a restore point. An object's data is a list of
 * *segments* (volume/bucket/bucket.h). The functions take a PLACE_PREFIX or a PLACE_OBJECT.
 */

#ifndef BACKUP_BROWSE_OBJECT_H
#define BACKUP_BROWSE_OBJECT_H

#include "backup/browse/place.h"
#include "gw/s3/protocol/cipher.h"

/* Lists with BUCKET_LIST or BUCKET_ALL, and checks that the names rise. */
int object_list(struct point_volume *v, const struct bucket_request *request,
                struct buckets_answer *out, struct problem *p);

/* Calls visit() for each object of the place, in the order of their keys, with the reply to its GET. */
typedef int object_visitor(void *arg, struct slice key, const struct bucket_reply *object,
                           struct problem *p);
int object_each(const struct place *place, object_visitor *visit, void *arg, struct problem *p);

/* Looks up a part of a multipart object. part->part is 0 if the object has no record of it. */
int object_part(const struct place *place, struct slice key, uint32_t number,
                struct buckets_answer *memory, struct bucket_entry *part, struct problem *p);

/* Calls visit() for the segments that cover these bytes of an object exactly, in order. */
typedef int segment_visitor(void *arg, const struct bucket_segment *segment, struct problem *p);
int object_each_segment(const struct place *place, struct slice key, uint64_t from, uint64_t end,
                        segment_visitor *visit, void *arg, struct problem *p);

/* Delivers all stored bytes of a segment, zeros too, in parts of at most BACKUP_CHUNK. The sink's
 * offsets count from the start of the segment. */
int object_read_segment(const struct place *place, const struct bucket_segment *segment,
                        const struct point_sink *sink, struct problem *p);

/* Unwraps the key of an SSE-S3 object with the master key that the point has. */
int object_unlock(const struct place *place, const struct backup_key *repository_key,
                  struct s3_cipher *cipher, struct problem *p);

#endif /* BACKUP_BROWSE_OBJECT_H */
