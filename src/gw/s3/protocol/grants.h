/*
 * Parses S3 ACLs from a request's headers or XML, and writes them into responses.
 * volume/bucket/permit.h defines their stored form. Pure; fuzzed by
 * tests/fuzz/fuzz_gw_s3_document.c.
 */

#ifndef GW_S3_GRANTS_H
#define GW_S3_GRANTS_H

#include "gw/s3/protocol/xml.h"

/* x-amz-acl, or x-amz-grant-…. `out` stays empty if there is neither. */
enum s3_error s3_grants_from_headers(const struct s3_pairs *headers, struct pairs *out);
enum s3_error s3_grants_from_tree(json_t *policy, struct pairs *out); /* AccessControlPolicy */

/* Does it come to `private` or `public-read`, whoever the owner is? */
bool s3_grants_are_simple(struct slice acl, bool *is_public);

void s3_grants_put(struct s3_xml_out *out, struct slice acl, struct slice owner,
                   struct slice bucket_owner);

#endif /* GW_S3_GRANTS_H */
