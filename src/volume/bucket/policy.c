#include "volume/bucket/policy.h"

#include <stdio.h>

#include "base/check.h"
#include "volume/bucket/bucket.h"

#define ARN_S3  "arn:aws:s3:::"
#define ARN_IAM "arn:aws:iam::"

/* Actions of AWS and MinIO for features that Skerry lacks. No request has them. */
static const struct {
    bool is_on_object;
    const char *names;
} unsupported_actions[] = {
    {.names = "s3:PutBucketWebsite s3:DeleteBucketWebsite s3:GetBucketLogging s3:PutBucketLogging "
              "s3:GetBucketNotification s3:PutBucketNotification s3:ListenBucketNotification "
              "s3:GetReplicationConfiguration s3:PutReplicationConfiguration"},
    {.is_on_object = true,
     .names = "s3:ReplicateObject s3:ReplicateDelete s3:ReplicateTags s3:RestoreObject "
              "s3:GetObjectTorrent"},
    {.names =
         "s3:GetAccelerateConfiguration s3:PutAccelerateConfiguration s3:GetAnalyticsConfiguration "
         "s3:PutAnalyticsConfiguration s3:GetIntelligentTieringConfiguration "
         "s3:PutIntelligentTieringConfiguration s3:GetInventoryConfiguration "
         "s3:PutInventoryConfiguration s3:GetMetricsConfiguration s3:PutMetricsConfiguration "
         "s3:GetBucketRequestPayment s3:PutBucketRequestPayment s3:GetBucketAbac s3:PutBucketAbac "
         "s3:CreateBucketMetadataTableConfiguration s3:GetBucketMetadataTableConfiguration "
         "s3:DeleteBucketMetadataTableConfiguration "
         "s3:UpdateBucketMetadataInventoryTableConfiguration "
         "s3:UpdateBucketMetadataJournalTableConfiguration s3:ListTagsForResource s3:TagResource "
         "s3:UntagResource s3:PauseReplication"},
    {.is_on_object = true,
     .names = "s3:GetObjectVersionForReplication s3:GetObjectVersionTorrent s3:InitiateReplication "
              "s3:ObjectOwnerOverrideToBucketOwner s3:UpdateObjectEncryption"},
};

/* GetObjectAttributes is covered by GetObject, so it can be allowed but not denied by itself. */
static const char implied_actions[] = "s3:GetObjectAttributes s3:GetObjectVersionAttributes";

/* An element that has a negated twin, such as Action and NotAction. */
struct element {
    json_t *value; /* NULL: the statement has neither, or both */
    bool is_negated;
};

static struct element element_of(json_t *statement, const char *negated_name)
{
    json_t *plain = json_object_get(statement, negated_name + strlen("Not"));
    json_t *negated = json_object_get(statement, negated_name);

    if (plain != NULL)
        return (struct element){negated == NULL ? plain : NULL, false};
    return (struct element){negated, true};
}

/* "*", NAME, arn:aws:iam::NAME:root or arn:aws:iam::ACCOUNT:user/NAME. Empty: none of these. */
static struct slice principal_user(json_t *principal)
{
    const char *text = json_string_value(principal);

    if (text == NULL || (strpbrk(text, "*?$") != NULL && strcmp(text, "*") != 0))
        return (struct slice){0};
    if (strncmp(text, ARN_IAM, strlen(ARN_IAM)) != 0)
        return text_slice(strchr(text, ':') == NULL ? text : NULL);
    const char *account = text + strlen(ARN_IAM), *rest = strchrnul(account, ':');
    if (strcmp(rest, ":root") == 0)
        return (struct slice){account, (size_t)(rest - account)};
    return text_slice(strncmp(rest, ":user/", strlen(":user/")) == 0 ? rest + strlen(":user/")
                                                                     : NULL);
}

static bool principal_names(json_t *principal, struct slice user)
{
    const char *kind;
    json_t *list, *item;

    json_object_foreach(principal, kind, list)
    {
        for (size_t i = 0; (item = document_item(list, i)) != NULL; i++) {
            const struct slice name = principal_user(item);
            if (slice_equals(name, user) || slice_equals(name, text_slice("*")))
                return true;
        }
    }
    return json_is_string(principal);
}

/* ---- Parsing ---- */

static bool all_are(json_t *list, bool (*is_valid)(json_t *))
{
    size_t i = 0;

    for (json_t *item; (item = document_item(list, i)) != NULL; i++) {
        if (!is_valid(item))
            return false;
    }
    return i > 0;
}

static bool is_user(json_t *item)
{
    return principal_user(item).len > 0;
}

static bool is_principal(json_t *principal)
{
    const char *kind;
    json_t *list;

    if (slice_equals(document_text(principal), text_slice("*")))
        return true;
    json_object_foreach(principal, kind, list)
    {
        if (!all_are(list, is_user))
            return false;
    }
    return json_object_size(principal) > 0 && document_has_only(principal, "AWS CanonicalUser");
}

static bool pattern_covers(struct slice pattern, enum bucket_action action)
{
    return wildcard_matches_word(pattern, action_name(action, false)) ||
           wildcard_matches_word(pattern, action_name(action, true));
}

static bool covers_an_action(struct slice pattern)
{
    for (enum bucket_action a = ACTION_NONE + 1; a < ACTION_COUNT; a++) {
        if (pattern_covers(pattern, a))
            return true;
    }
    for (size_t i = 0; i < COUNT_OF(unsupported_actions); i++) {
        if (wildcard_matches_word(pattern, unsupported_actions[i].names))
            return true;
    }
    return false;
}

static bool is_action(json_t *item)
{
    return covers_an_action(document_text(item));
}

static bool is_action_to_allow(json_t *item)
{
    return is_action(item) || wildcard_matches_word(document_text(item), implied_actions);
}

static bool is_resource(json_t *item)
{
    const struct slice text = document_text(item);

    return slice_equals(text, text_slice("*")) ||
           (slice_starts_with(text, text_slice(ARN_S3)) && policy_text_is_valid(text));
}

static const char *statement_fault(enum policy_kind kind, json_t *s)
{
    const struct element principal = element_of(s, "NotPrincipal"),
                         action = element_of(s, "NotAction");
    const bool allows = document_says(s, "Effect", "Allow");
    json_t *condition = json_object_get(s, "Condition");

    if (!document_has_only(
            s, "Sid Effect Principal NotPrincipal Action NotAction Resource NotResource Condition"))
        return "A statement has an unknown element.";
    if (!allows && !document_says(s, "Effect", "Deny"))
        return "Effect must be Allow or Deny.";
    if (kind == POLICY_OF_KEY &&
        (principal.value != NULL || json_object_get(s, "Principal") != NULL))
        return "A key's policy has no Principal: it applies to whoever uses the key.";
    if (kind == POLICY_OF_BUCKET && condition_tests_existence(condition))
        return "Only a key's policy can use " CONDITION_OBJECT_EXISTS ".";
    if (kind == POLICY_OF_BUCKET && !is_principal(principal.value))
        return "Principal must be \"*\", or name users as {\"AWS\": \"arn:aws:iam:::user/NAME\"}.";
    if (principal.value != NULL && principal.is_negated && allows)
        return "NotPrincipal can only be used with Deny.";
    if (!all_are(action.value, allows != action.is_negated ? is_action_to_allow : is_action))
        return "Action is missing, or names an unsupported action.";
    if (!all_are(element_of(s, "NotResource").value, is_resource))
        return "Resource must begin with " ARN_S3 ", and may use no variable but ${aws:username}.";
    return condition != NULL ? condition_fault(condition) : NULL;
}

static json_t *statement_at(json_t *policy, size_t index)
{
    return document_item(json_object_get(policy, "Statement"), index);
}

static const char *policy_fault(enum policy_kind kind, json_t *policy)
{
    const char *why = NULL;

    if (!document_has_only(policy, "Version Id Statement") || statement_at(policy, 0) == NULL)
        return "A policy is a JSON object of up to 20 KiB, with Statement and optionally Version "
               "and Id.";
    if (json_object_get(policy, "Version") != NULL &&
        !document_says(policy, "Version", "2012-10-17") &&
        !document_says(policy, "Version", "2008-10-17"))
        return "Version must be 2012-10-17.";
    for (size_t i = 0; why == NULL && statement_at(policy, i) != NULL; i++)
        why = statement_fault(kind, statement_at(policy, i));
    return why;
}

json_t *policy_parse_as(enum policy_kind kind, struct slice text, const char **why)
{
    json_t *policy = text.len <= BUCKET_DOCUMENT_MAX ? document_parse(text) : NULL;

    *why = policy_fault(kind, policy);
    if (*why == NULL)
        return policy;
    json_decref(policy);
    return NULL;
}

json_t *policy_parse(struct slice text, const char **why)
{
    return policy_parse_as(POLICY_OF_BUCKET, text, why);
}

bool policy_tests_existence(json_t *policy)
{
    for (size_t i = 0; statement_at(policy, i) != NULL; i++) {
        if (condition_tests_existence(json_object_get(statement_at(policy, i), "Condition")))
            return true;
    }
    return false;
}

static bool rename_principal(json_t *item, policy_rename *rename, const void *arg)
{
    char buffer[BUCKET_USER_MAX + 1];
    const struct slice old = principal_user(item), new = rename(arg, old, buffer);

    if (slice_equals(old, new))
        return false;
    const char *text = json_string_value(item), *at = old.base;
    json_t *renamed = json_sprintf("%.*s%.*s%s", (int)(at - text), text, (int)new.len,
                                   (const char *)new.base, at + old.len);
    check(json_string_set(item, json_string_value(renamed)) == 0);
    json_decref(renamed);
    return true;
}

bool policy_rename_users(json_t *policy, policy_rename *rename, const void *arg)
{
    bool has_changed = false;
    const char *kind;
    json_t *s, *list;

    for (size_t i = 0; (s = statement_at(policy, i)) != NULL; i++) {
        json_object_foreach(element_of(s, "NotPrincipal").value, kind, list)
        {
            for (size_t n = 0; document_item(list, n) != NULL; n++)
                has_changed |= rename_principal(document_item(list, n), rename, arg);
        }
    }
    return has_changed;
}

/* ---- Evaluation ---- */

static bool statement_is_public(json_t *s)
{
    return document_says(s, "Effect", "Allow") &&
           principal_names(json_object_get(s, "Principal"), text_slice("*")) &&
           !condition_limits_callers(json_object_get(s, "Condition"));
}

bool policy_is_public(json_t *policy)
{
    for (size_t i = 0; statement_at(policy, i) != NULL; i++) {
        if (statement_is_public(statement_at(policy, i)))
            return true;
    }
    return false;
}

static bool element_matches(struct element e, struct slice text, struct slice user,
                            bool ignores_case)
{
    char buffer[POLICY_TEXT_MAX];
    json_t *item;

    for (size_t i = 0; (item = document_item(e.value, i)) != NULL; i++) {
        if (wildcard_matches(policy_expand(document_text(item), user, buffer), text, ignores_case))
            return !e.is_negated;
    }
    return e.is_negated;
}

static bool statement_applies(json_t *s, const struct permit_question *q, struct slice resource)
{
    const struct element principal = element_of(s, "NotPrincipal");
    const struct slice action = text_slice(action_name(q->action, q->version != 0));
    json_t *condition = json_object_get(s, "Condition");

    if ((principal.value != NULL &&
         principal_names(principal.value, q->user) == principal.is_negated) ||
        !element_matches(element_of(s, "NotAction"), action, q->user, true) ||
        !element_matches(element_of(s, "NotResource"), resource, q->user, false))
        return false;
    if (condition != NULL && pairs_find(q->context, text_slice(CONTEXT_TOO_LONG)).base != NULL)
        return document_says(s, "Effect", "Deny");
    return condition_holds(condition, q, document_says(s, "Effect", "Allow"));
}

enum policy_effect policy_evaluate(enum policy_kind kind, const struct permit_question *q)
{
    json_t *policy = kind == POLICY_OF_KEY ? q->key_policy : q->policy;
    char arn[sizeof(ARN_S3) + BUCKET_NAME_MAX + 1 + BUCKET_KEY_MAX];
    const bool is_on_object = action_is_on_object(q->action);
    bool allows = false;
    json_t *s;

    if (policy == NULL)
        return POLICY_SILENT;
    snprintf(arn, sizeof(arn), ARN_S3 "%.*s%s%.*s", (int)q->bucket.len,
             (const char *)q->bucket.base, is_on_object ? "/" : "", (int)q->key.len,
             is_on_object && q->key.len > 0 ? (const char *)q->key.base : "");
    for (size_t i = 0; (s = statement_at(policy, i)) != NULL; i++) {
        if (!statement_applies(s, q, text_slice(arn)))
            continue;
        if (document_says(s, "Effect", "Deny"))
            return POLICY_DENY;
        allows = allows || q->allows_public || !statement_is_public(s);
    }
    if ((q->bucket_access & BUCKET_RESTRICTS_POLICY) && policy_is_public(policy))
        return POLICY_SILENT;
    return allows ? POLICY_ALLOW : POLICY_SILENT;
}

bool policy_may_allow(const struct permit_question *q)
{
    json_t *s;

    if ((q->bucket_access & BUCKET_RESTRICTS_POLICY) && policy_is_public(q->policy))
        return false;
    for (size_t i = 0; (s = statement_at(q->policy, i)) != NULL; i++) {
        const struct element actions = element_of(s, "NotAction");
        if (document_says(s, "Effect", "Allow") &&
            principal_names(json_object_get(s, "Principal"), q->user) &&
            (element_matches(actions, text_slice(action_name(q->action, false)), q->user, true) ||
             element_matches(actions, text_slice(action_name(q->action, true)), q->user, true)))
            return true;
    }
    return false;
}

/* ---- Mistakes ---- */

/* What follows ARN_S3. */
static const char *resource_path(json_t *resource)
{
    const char *text = json_string_value(resource);

    return text[0] == '*' ? text : text + strlen(ARN_S3);
}

static bool path_may_be_in(const char *path, struct slice bucket)
{
    const struct slice fixed = {path, strcspn(path, "/*?$")};
    const bool is_whole_name = path[fixed.len] == '/' || path[fixed.len] == '\0';

    return is_whole_name ? slice_equals(bucket, fixed) : slice_starts_with(bucket, fixed);
}

/* What the resources of a statement can match. */
struct reach {
    bool bucket, objects;
    bool all_buckets; /* it is a key's policy */
};

static struct reach reach_of(struct element resources, struct slice bucket)
{
    struct reach reach = {resources.is_negated, resources.is_negated, bucket.len == 0};
    json_t *item;

    for (size_t i = 0; (item = document_item(resources.value, i)) != NULL; i++) {
        reach.bucket |= strchr(resource_path(item), '/') == NULL;
        reach.objects |= strpbrk(resource_path(item), "/*?") != NULL;
    }
    return reach;
}

static bool reaches(struct reach reach, bool is_on_object)
{
    return is_on_object ? reach.objects : reach.bucket;
}

/* Does one of the pattern's actions go with these resources, and this condition if there is one? */
static bool pattern_fits(struct slice pattern, struct reach reach, json_t *condition)
{
    bool is_supported = false;

    for (enum bucket_action a = ACTION_NONE + 1; a < ACTION_COUNT; a++) {
        const bool is_reached = a == ACTION_LIST_BUCKETS ? reach.all_buckets && reach.bucket
                                                         : reaches(reach, action_is_on_object(a));
        if (!is_reached || !pattern_covers(pattern, a))
            continue;
        if (condition_fits(condition, a, wildcard_matches_word(pattern, action_name(a, true))))
            return true;
        is_supported = true;
    }
    if (is_supported)
        return false;
    for (size_t i = 0; i < COUNT_OF(unsupported_actions); i++) {
        if (reaches(reach, unsupported_actions[i].is_on_object) &&
            wildcard_matches_word(pattern, unsupported_actions[i].names))
            return true;
    }
    return reach.objects && wildcard_matches_word(pattern, implied_actions);
}

static bool has_no_tenant(json_t *user)
{
    return !wildcard_matches(text_slice(ARN_IAM "?*:user/*"), document_text(user), false);
}

const char *policy_mistake_at(json_t *policy, size_t index, struct slice bucket)
{
    json_t *s = statement_at(policy, index), *item;
    const struct element resources = element_of(s, "NotResource");
    const struct reach reach = reach_of(resources, bucket);
    const char *kind;

    json_object_foreach(element_of(s, "NotPrincipal").value, kind, item)
    {
        if (!all_are(item, has_no_tenant))
            return "A principal names an account or tenant, but matches the local user of that "
                   "name. "
                   "Write " ARN_IAM ":user/NAME if that is meant.";
    }
    for (size_t i = 0; (item = document_item(resources.value, i)) != NULL; i++) {
        if (bucket.len > 0 && !path_may_be_in(resource_path(item), bucket))
            return "A resource names another bucket. A policy covers only its own bucket.";
    }
    for (size_t i = 0; (item = document_item(json_object_get(s, "Action"), i)) != NULL; i++) {
        if (!pattern_fits(document_text(item), reach, NULL))
            return "An action applies to no resource of its statement. Actions on objects need "
                   "BUCKET/*, and those on the bucket need BUCKET.";
        if (!pattern_fits(document_text(item), reach, json_object_get(s, "Condition")))
            return "A condition has a key that one of its statement's actions never has.";
    }
    if (condition_has_impossible_date(json_object_get(s, "Condition")))
        return "A condition names a day that does not exist.";
    return NULL;
}

const char *policy_fault_in(json_t *policy, struct slice bucket)
{
    const char *why = NULL;

    for (size_t i = 0; why == NULL && statement_at(policy, i) != NULL; i++)
        why = policy_mistake_at(policy, i, bucket);
    return why;
}
