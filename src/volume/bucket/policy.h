/*
 * Policies of buckets and access keys, in AWS's JSON. A policy is accepted only if every element of it is understood,
 * so no restriction is ever ignored. Pure; fuzzed by tests/fuzz/fuzz_volume_rules.c.
 */

#ifndef VOLUME_BUCKET_POLICY_H
#define VOLUME_BUCKET_POLICY_H

#include "volume/bucket/document.h"
#include "volume/bucket/permit.h"

enum policy_effect { POLICY_SILENT, POLICY_ALLOW, POLICY_DENY };
enum policy_kind { POLICY_OF_BUCKET, POLICY_OF_KEY };

/* A condition key of our own, for keys' policies only. */
#define CONDITION_OBJECT_EXISTS "skerry:ObjectExists"

/* The caller releases it with json_decref(). NULL: it is refused, and *why is a sentence. */
json_t *policy_parse_as(enum policy_kind kind, struct slice text, const char **why);
json_t *policy_parse(struct slice text, const char **why); /* of a bucket */

/* Why the statement with this index cannot do what it says in this bucket, as a sentence; or NULL.
 * A policy with such a mistake cannot be set, but one that is stored stays in force.
 * A key's policy has no bucket. */
const char *policy_mistake_at(json_t *policy, size_t index, struct slice bucket);
const char *policy_fault_in(json_t *policy, struct slice bucket); /* the first of them */

/* Does it allow something to everyone, from anywhere? */
bool policy_is_public(json_t *policy);

bool policy_tests_existence(json_t *policy); /* by CONDITION_OBJECT_EXISTS */

/* Replaces the user in each principal, and returns whether any has changed. `rename` returns its
 * argument, or a text in `dst`, which has BUCKET_USER_MAX + 1 bytes. */
typedef struct slice policy_rename(const void *arg, struct slice user, char *dst);
bool policy_rename_users(json_t *policy, policy_rename *rename, const void *arg);

enum policy_effect policy_evaluate(enum policy_kind kind, const struct permit_question *q);

/* Does the bucket's policy allow the user this action, on any object or version and any condition? */
bool policy_may_allow(const struct permit_question *q);

/* ---- condition.c, for policy.c ---- */

const char *condition_fault(json_t *condition); /* NULL: it is understood */
bool condition_holds(json_t *condition, const struct permit_question *q, bool if_unknown);
bool condition_limits_callers(json_t *condition);
bool condition_tests_existence(json_t *condition);
bool condition_has_impossible_date(json_t *condition);
/* Can such a request have all of its keys? */
bool condition_fits(json_t *condition, enum bucket_action action, bool names_version);

enum { POLICY_TEXT_MAX = 2048 };

/* Replaces ${aws:username} and ${aws:userid}. Base NULL: another variable, no user, or too long. */
struct slice policy_expand(struct slice text, struct slice user, char out[POLICY_TEXT_MAX]);
bool policy_text_is_valid(struct slice text);

#endif /* VOLUME_BUCKET_POLICY_H */
