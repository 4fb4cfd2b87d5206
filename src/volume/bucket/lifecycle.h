/*
 * Lifecycle rules, in the JSON of `aws s3api put-bucket-lifecycle-configuration`: which are valid,
 * and when they let something expire. Pure; fuzzed by tests/fuzz/fuzz_volume_rules.c.
 */

#ifndef VOLUME_BUCKET_LIFECYCLE_H
#define VOLUME_BUCKET_LIFECYCLE_H

#include "volume/bucket/document.h"

enum { LIFECYCLE_DAY_S = 24 * 3600, LIFECYCLE_NEWER_MAX = 100, LIFECYCLE_RULES_MAX = 1000 };

struct lifecycle; /* the enabled rules, in a form that is quick to apply */

/* From document_pack(). NULL: it is refused, and *why is a sentence. */
struct lifecycle *lifecycle_parse(struct slice stored, const char **why);
void lifecycle_free(struct lifecycle *l);

/* Why new rules are refused, or NULL. It is stricter than lifecycle_parse(), which must read old ones. */
const char *lifecycle_fault(struct slice packed);

/* Two values of *why for which S3 has error codes of their own. */
extern const char lifecycle_malformed[], lifecycle_no_transitions[];

struct lifecycle_subject {
    enum lifecycle_kind {
        LIFECYCLE_CURRENT,
        LIFECYCLE_NONCURRENT,
        LIFECYCLE_LONE_MARKER, /* a delete marker that hides nothing */
        LIFECYCLE_UPLOAD,
    } kind;
    struct slice key, tags;
    uint64_t size;
    int64_t since_s; /* when it was created, or became noncurrent */
    uint32_t newer;  /* noncurrent versions of its key */
};

struct lifecycle_expiry {
    int64_t at_s; /* INT64_MAX: never */
    struct slice rule;
};

/* The earliest of all rules. `day_s` is LIFECYCLE_DAY_S, except in tests. */
struct lifecycle_expiry lifecycle_expiry(const struct lifecycle *l,
                                         const struct lifecycle_subject *s, int64_t day_s);

/* The lowest key, from `key` on, under which a rule can let something of this kind expire: `key` itself, or
 * a rule's prefix. False: there is none. */
bool lifecycle_seek(const struct lifecycle *l, enum lifecycle_kind kind, struct slice key,
                    struct slice *out);

#endif /* VOLUME_BUCKET_LIFECYCLE_H */
