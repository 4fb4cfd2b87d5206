#include "volume/bucket/lifecycle.h"

#include <stdlib.h>

#include "base/date.h"
#include "base/pool.h"
#include "volume/bucket/bucket.h"

#define SIZES "ObjectSizeGreaterThan ObjectSizeLessThan"

enum { DAYS_MAX = 1000000 };

/* Numbers that a rule does not have are 0. */
struct rule {
    struct slice id, prefix;
    struct tag {
        struct slice key, value;
    } * tags;
    size_t tags_count;
    uint64_t size_min, size_end;
    int64_t days, date_ms, noncurrent_days, newer, upload_days;
    bool expires_markers;
};

struct lifecycle {
    size_t count;
    struct rule rules[];
};

const char lifecycle_malformed[] =
    "A bucket has 1 to 1,000 lifecycle rules, in 60 KiB when compressed. Each needs a Status of "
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
    if (get(e, "Date") != NULL && (!date_parse_stored(document_member(e, "Date"), &ms) || ms <= 0 ||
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

static const char *rules_fault(json_t *root)
{
    json_t *rules = get(root, "Rules");
    const size_t count = json_array_size(rules);
    const char *why = NULL;

    if (!document_has_only(root, "Rules") || count == 0 || count > LIFECYCLE_RULES_MAX)
        return lifecycle_malformed;
    json_t *ids = json_object();
    for (size_t i = 0; why == NULL && i < count; i++) {
        json_t *rule = json_array_get(rules, i);
        const char *id = json_string_value(get(rule, "ID"));
        why = id != NULL && get(ids, id) != NULL ? "Two rules have the same ID." : rule_fault(rule);
        if (id != NULL)
            json_object_set_new(ids, id, json_null());
    }
    json_decref(ids);
    return why;
}

/* ---- Parsing ---- */

/* The JSON tree is many times larger than the rules, and is not kept. */
static struct slice member_copy(json_t *object, const char *name)
{
    const struct slice text = document_member(object, name);

    return (struct slice){text.len > 0 ? memcpy(mem_zalloc(text.len), text.base, text.len) : NULL,
                          text.len};
}

static void rule_free(struct rule *r)
{
    for (size_t i = 0; i < r->tags_count; i++) {
        free((void *)r->tags[i].key.base);
        free((void *)r->tags[i].value.base);
    }
    free(r->tags);
    free((void *)r->id.base);
    free((void *)r->prefix.base);
}

static struct rule rule_read(json_t *rule)
{
    json_t *current = get(rule, "Expiration"), *old = get(rule, "NoncurrentVersionExpiration");
    json_t *filter = filter_of(rule), *above = get(filter, "ObjectSizeGreaterThan");
    struct rule r = {
        .id = member_copy(rule, "ID"),
        .prefix = member_copy(filter, "Prefix"),
        .size_min = above != NULL ? (uint64_t)json_integer_value(above) + 1 : 0,
        .size_end = (uint64_t)number(filter, "ObjectSizeLessThan"),
        .days = number(current, "Days"),
        .noncurrent_days = number(old, "NoncurrentDays"),
        .newer = number(old, "NewerNoncurrentVersions"),
        .upload_days = number(get(rule, "AbortIncompleteMultipartUpload"), "DaysAfterInitiation"),
        .expires_markers = json_is_true(get(current, "ExpiredObjectDeleteMarker")),
    };

    (void)date_parse_stored(document_member(current, "Date"), &r.date_ms);
    while (tag_at(filter, r.tags_count) != NULL)
        r.tags_count++;
    if (r.tags_count > 0)
        r.tags = mem_zalloc(r.tags_count * sizeof(*r.tags));
    for (size_t i = 0; i < r.tags_count; i++)
        r.tags[i] = (struct tag){member_copy(tag_at(filter, i), "Key"),
                                 member_copy(tag_at(filter, i), "Value")};
    return r;
}

struct lifecycle *lifecycle_parse(struct slice stored, const char **why)
{
    json_t *root = stored.len <= BUCKET_PACKED_MAX ? document_unpack(stored) : NULL;
    json_t *rules = get(root, "Rules");

    *why = rules_fault(root);
    if (*why != NULL) {
        json_decref(root);
        return NULL;
    }
    struct lifecycle *l = mem_zalloc(sizeof(*l) + json_array_size(rules) * sizeof(l->rules[0]));
    for (size_t i = 0; i < json_array_size(rules); i++) {
        if (document_says(json_array_get(rules, i), "Status", "Enabled"))
            l->rules[l->count++] = rule_read(json_array_get(rules, i));
    }
    json_decref(root);
    return l;
}

const char *lifecycle_fault(struct slice packed)
{
    json_t *root = packed.len <= BUCKET_PACKED_MAX ? document_unpack(packed) : NULL;
    json_t *rules = get(root, "Rules");
    const char *why = rules_fault(root);
    int64_t ms;

    for (size_t i = 0; why == NULL && i < json_array_size(rules); i++) {
        const struct slice date =
            document_member(get(json_array_get(rules, i), "Expiration"), "Date");
        if (date.len > 0 && !date_parse(date, &ms))
            why = "Date names a day that does not exist.";
    }
    json_decref(root);
    return why;
}

void lifecycle_free(struct lifecycle *l)
{
    if (l == NULL)
        return;
    for (size_t i = 0; i < l->count; i++)
        rule_free(&l->rules[i]);
    free(l);
}

/* ---- Expiry ---- */

static bool filter_matches(const struct rule *r, const struct lifecycle_subject *s)
{
    for (size_t i = 0; i < r->tags_count; i++) {
        const struct slice value = pairs_find(s->tags, r->tags[i].key);
        if (value.base == NULL || !slice_equals(value, r->tags[i].value))
            return false;
    }
    return slice_starts_with(s->key, r->prefix) && s->size >= r->size_min &&
           (r->size_end == 0 || s->size < r->size_end);
}

/* S3 rounds up to the next midnight UTC. */
static int64_t days_later(int64_t since_s, int64_t days, int64_t day_s)
{
    const int64_t unit = day_s == LIFECYCLE_DAY_S ? day_s : 1;

    return days == 0 ? INT64_MAX : ((since_s + days * day_s) / unit + 1) * unit;
}

static int64_t rule_expiry(const struct rule *r, const struct lifecycle_subject *s, int64_t day_s)
{
    if (s->kind == LIFECYCLE_UPLOAD)
        return days_later(s->since_s, r->upload_days, day_s);
    if (s->kind == LIFECYCLE_NONCURRENT) {
        if (s->newer < r->newer)
            return INT64_MAX;
        return r->newer > 0 && r->noncurrent_days == 0
                   ? s->since_s
                   : days_later(s->since_s, r->noncurrent_days, day_s);
    }
    if (s->kind == LIFECYCLE_LONE_MARKER && r->expires_markers)
        return s->since_s;
    return r->date_ms != 0 ? r->date_ms / 1000 : days_later(s->since_s, r->days, day_s);
}

struct lifecycle_expiry lifecycle_expiry(const struct lifecycle *l,
                                         const struct lifecycle_subject *s, int64_t day_s)
{
    struct lifecycle_expiry first = {.at_s = INT64_MAX};

    for (size_t i = 0; l != NULL && i < l->count; i++) {
        const struct rule *r = &l->rules[i];
        const int64_t at_s = filter_matches(r, s) ? rule_expiry(r, s, day_s) : INT64_MAX;
        if (at_s < first.at_s)
            first = (struct lifecycle_expiry){at_s, r->id};
    }
    return first;
}

bool lifecycle_seek(const struct lifecycle *l, enum lifecycle_kind kind, struct slice key,
                    struct slice *out)
{
    const struct lifecycle_subject oldest = {.kind = kind, .newer = UINT32_MAX};
    bool found = false;

    for (size_t i = 0; l != NULL && i < l->count; i++) {
        const struct rule *r = &l->rules[i];
        if (r->prefix.len > BUCKET_KEY_MAX || rule_expiry(r, &oldest, 1) == INT64_MAX)
            continue;
        if (slice_starts_with(key, r->prefix)) {
            *out = key;
            return true;
        }
        if (slice_compare(r->prefix, key) > 0 && (!found || slice_compare(r->prefix, *out) < 0)) {
            *out = r->prefix;
            found = true;
        }
    }
    return found;
}
