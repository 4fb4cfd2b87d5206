/* What a change of a bucket's lifecycle rules would destroy (meta/consent.h). Pure. */

#ifndef ADMIN_API_BUCKET_RULES_H
#define ADMIN_API_BUCKET_RULES_H

#include <jansson.h>

#include "meta/consent.h"
#include "volume/bucket/bucket.h"

/* `now` is the reply to BUCKET_CONFIGURATION. `lifecycle` is the valid new document, or NULL. */
void bucket_rules_describe(const char *bucket, const struct bucket_reply *now,
                           const json_t *lifecycle, struct consent_loss *loss);

/* The bucket_rules_version() of that reply. */
uint64_t bucket_rules_version_in(const struct bucket_reply *now);

#endif /* ADMIN_API_BUCKET_RULES_H */
