#include "volume/bucket/lifecycle.h"

#include "volume/bucket/bucket.h"

#define SIZES "ObjectSizeGreaterThan ObjectSizeLessThan"

enum { DAYS_MAX = 1000000 };

const char lifecycle_malformed[] = "Lifecycle rules take up to 20 KiB. Each needs a Status of "
                                   "Enabled or Disabled, and may have no unknown element.";
const char lifecycle_no_transitions[] =
    "Lifecycle transitions are not supported: all storage classes are stored alike.";

static json_t *get(const json_t *object, const char *name)
{
    return json_object_get(object, name);
}

static int64_t number(const json_t *object, const char *name)
{
    return json_integer_value(get(object, name));
}

/* The object that holds Prefix, tags and sizes. */
static json_t *filter_of(json_t *rule)
{
    json_t *filter = get(rule, "Filter");

    if (filter == NULL)
        return rule;
    return get(filter, "And") != NULL ? get(filter, "And") : filter;
}

static json_t *tag_at(json_t *filter, size_t index)
{
    return document_item(get(filter, get(filter, "Tags") != NULL ? "Tags" : "Tag"), index);
}

/* ---- Validation ---- */

static bool is_absent_or_within(const json_t *object, const char *name, int64_t min, int64_t max)
{
    return get(object, name) == NULL ||
           (json_is_integer(get(object, name)) && number(object, name) >= min &&
            number(object, name) <= max);
}

static bool is_absent_or_text(const json_t *object, const char *name)
{
    return get(object, name) == NULL || json_is_string(get(object, name));
}

static bool filter_is_valid(json_t *rule)
{
    json_t *outer = get(rule, "Filter"), *filter = filter_of(rule), *tag;

    if (outer != NULL &&
        (get(rule, "Prefix") != NULL || json_object_size(outer) > 1 ||
         !document_has_only(filter, filter == outer ? "Prefix Tag " SIZES : "Prefix Tags " SIZES)))
        return false;
    for (size_t i = 0; (tag = tag_at(filter, i)) != NULL; i++) {
        if (!document_has_only(tag, "Key Value") || document_member(tag, "Key").len == 0 ||
            !is_absent_or_text(tag, "Value"))
            return false;
    }
    return is_absent_or_text(filter, "Prefix") &&
           is_absent_or_within(filter, "ObjectSizeGreaterThan", 0, INT64_MAX) &&
           is_absent_or_within(filter, "ObjectSizeLessThan", 1, INT64_MAX);
}

static const char *expiration_fault(json_t *e)
{
    json_t *marker = get(e, "ExpiredObjectDeleteMarker");
    int64_t ms;

    if (!document_has_only(e, "Days Date ExpiredObjectDeleteMarker") || json_object_size(e) == 0 ||
        (marker != NULL && !json_is_boolean(marker)))
        return lifecycle_malformed;
    if ((get(e, "Days") != NULL) + (get(e, "Date") != NULL) + json_is_true(marker) > 1)
        return "Expiration takes only one of Days, Date and ExpiredObjectDeleteMarker.";
    if (get(e, "Date") != NULL && (!document_date(document_member(e, "Date"), &ms) || ms <= 0 ||
                                   ms % (LIFECYCLE_DAY_S * INT64_C(1000)) != 0))
        return "Date must be at midnight UTC, such as 2030-01-01T00:00:00Z.";
    return is_absent_or_within(e, "Days", 1, DAYS_MAX) ? NULL : "Days must be 1 to 1,000,000.";
}

static const char *rule_fault(json_t *rule)
{
    json_t *current = get(rule, "Expiration"), *old = get(rule, "NoncurrentVersionExpiration");
    json_t *upload = get(rule, "AbortIncompleteMultipartUpload"), *filter = filter_of(rule);

    if (get(rule, "Transitions") != NULL || get(rule, "NoncurrentVersionTransitions") != NULL)
        return lifecycle_no_transitions;
    if (!document_has_only(rule, "ID Status Prefix Filter Expiration NoncurrentVersionExpiration "
                                 "AbortIncompleteMultipartUpload") ||
        (!document_says(rule, "Status", "Enabled") && !document_says(rule, "Status", "Disabled")) ||
        !is_absent_or_text(rule, "ID") || !filter_is_valid(rule) ||
        (old != NULL && !document_has_only(old, "NoncurrentDays NewerNoncurrentVersions")) ||
        (upload != NULL && !document_has_only(upload, "DaysAfterInitiation")))
        return lifecycle_malformed;
    if (document_member(rule, "ID").len > BUCKET_RULE_MAX)
        return "The ID of a rule has at most 255 bytes.";
    if (json_object_size(current) + json_object_size(old) + json_object_size(upload) == 0)
        return "A rule needs at least one action.";
    if (!is_absent_or_within(old, "NoncurrentDays", 1, DAYS_MAX) ||
        !is_absent_or_within(old, "NewerNoncurrentVersions", 1, LIFECYCLE_NEWER_MAX) ||
        !is_absent_or_within(upload, "DaysAfterInitiation", 1, DAYS_MAX))
        return "Days must be 1 to 1,000,000, and NewerNoncurrentVersions 1 to 100.";
    if (upload != NULL && filter != rule && !document_has_only(filter, "Prefix"))
        return "Unfinished uploads can only be filtered by prefix.";
    return current != NULL ? expiration_fault(current) : NULL;
}

json_t *lifecycle_parse(struct slice text, const char **why)
{
    json_t *root = text.len <= BUCKET_DOCUMENT_MAX ? document_parse(text) : NULL;
    json_t *rules = get(root, "Rules");

    *why =
        document_has_only(root, "Rules") && json_array_size(rules) > 0 ? NULL : lifecycle_malformed;
    for (size_t i = 0; *why == NULL && i < json_array_size(rules); i++) {
        *why = rule_fault(json_array_get(rules, i));
        for (size_t k = 0; k < i; k++) {
            if (json_equal(get(json_array_get(rules, i), "ID"),
                           get(json_array_get(rules, k), "ID")))
                *why = "Two rules have the same ID.";
        }
    }
    if (*why == NULL)
        return root;
    json_decref(root);
    return NULL;
}

/* ---- Expiry ---- */

static bool filter_matches(json_t *filter, const struct lifecycle_subject *s)
{
    json_t *above = get(filter, "ObjectSizeGreaterThan"),
           *below = get(filter, "ObjectSizeLessThan"), *tag;

    for (size_t i = 0; (tag = tag_at(filter, i)) != NULL; i++) {
        const struct slice value = pairs_find(s->tags, document_member(tag, "Key"));
        if (value.base == NULL || !slice_equals(value, document_member(tag, "Value")))
            return false;
    }
    return slice_starts_with(s->key, document_member(filter, "Prefix")) &&
           (above == NULL || (int64_t)s->size > json_integer_value(above)) &&
           (below == NULL || (int64_t)s->size < json_integer_value(below));
}

/* S3 rounds up to the next midnight UTC. */
static int64_t days_later(int64_t since_s, int64_t days, int64_t day_s)
{
    const int64_t unit = day_s == LIFECYCLE_DAY_S ? day_s : 1;

    return days == 0 ? INT64_MAX : ((since_s + days * day_s) / unit + 1) * unit;
}

static int64_t rule_expiry(json_t *rule, const struct lifecycle_subject *s, int64_t day_s)
{
    json_t *current = get(rule, "Expiration"), *old = get(rule, "NoncurrentVersionExpiration");
    int64_t ms;

    if (s->kind == LIFECYCLE_UPLOAD)
        return days_later(
            s->since_s, number(get(rule, "AbortIncompleteMultipartUpload"), "DaysAfterInitiation"),
            day_s);
    if (s->kind == LIFECYCLE_NONCURRENT) {
        if (json_object_size(old) == 0 || s->newer < number(old, "NewerNoncurrentVersions"))
            return INT64_MAX;
        const int64_t days = number(old, "NoncurrentDays");
        return days == 0 ? s->since_s : days_later(s->since_s, days, day_s);
    }
    if (s->kind == LIFECYCLE_LONE_MARKER && json_is_true(get(current, "ExpiredObjectDeleteMarker")))
        return s->since_s;
    return document_date(document_member(current, "Date"), &ms)
               ? ms / 1000
               : days_later(s->since_s, number(current, "Days"), day_s);
}

struct lifecycle_expiry lifecycle_expiry(json_t *rules, const struct lifecycle_subject *s,
                                         int64_t day_s)
{
    struct lifecycle_expiry first = {.at_s = INT64_MAX};
    json_t *list = get(rules, "Rules");

    for (size_t i = 0; i < json_array_size(list); i++) {
        json_t *rule = json_array_get(list, i);
        if (!document_says(rule, "Status", "Enabled") || !filter_matches(filter_of(rule), s))
            continue;
        const int64_t at_s = rule_expiry(rule, s, day_s);
        if (at_s < first.at_s)
            first = (struct lifecycle_expiry){at_s, document_member(rule, "ID")};
    }
    return first;
}
