/* Tags of objects and buckets, as pairs sorted by key. Pure; fuzzed by tests/fuzz/fuzz_gw_s3_document.c. */

#ifndef GW_S3_TAGS_H
#define GW_S3_TAGS_H

#include "gw/s3/protocol/xml.h"

enum { S3_OBJECT_TAGS_MAX = 10, S3_BUCKET_TAGS_MAX = 50 };
enum { S3_TAGS_HEADER_SIZE = 3 * BUCKET_TAGS_MAX }; /* each byte may become %XX */

enum s3_error s3_tags_from_header(struct slice query, struct pairs *out);            /* a=b&c=d */
enum s3_error s3_tags_from_tree(json_t *set, uint32_t count_max, struct pairs *out); /* TagSet */
void s3_tags_to_header(struct slice tags, char out[S3_TAGS_HEADER_SIZE]);
void s3_tags_put(struct s3_xml_out *out, struct slice tags);

#endif /* GW_S3_TAGS_H */
