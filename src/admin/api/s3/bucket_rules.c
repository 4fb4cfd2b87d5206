#include "admin/api/s3/bucket_rules.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/plural.h"
#include "volume/bucket/document.h"

uint64_t bucket_rules_version_in(const struct bucket_reply *now)
{
    return bucket_rules_version(bucket_settings_find(now->entries, BUCKET_POLICY),
                                bucket_settings_find(now->entries, BUCKET_LIFECYCLE));
}

/* Rules that only remove unfinished uploads or lone delete markers destroy no object. */
static bool expires_objects(const json_t *rule)
{
    const json_t *expiration = json_object_get(rule, "Expiration");

    return document_says(rule, "Status", "Enabled") &&
           (json_object_get(expiration, "Days") != NULL ||
            json_object_get(expiration, "Date") != NULL ||
            json_object_get(rule, "NoncurrentVersionExpiration") != NULL);
}

static bool is_among(const json_t *rule, const json_t *rules)
{
    for (size_t i = 0; i < json_array_size(rules); i++) {
        if (json_equal(rule, json_array_get(rules, i)))
            return true;
    }
    return false;
}

static void cover_rule(struct consent_loss *loss, const json_t *rule)
{
    char *text = json_dumps(rule, JSON_COMPACT | JSON_SORT_KEYS);

    check(text != NULL);
    consent_cover_bytes(loss, text, strlen(text));
    free(text);
}

void bucket_rules_describe(const char *bucket, const struct bucket_reply *now,
                           const json_t *lifecycle, struct consent_loss *loss)
{
    const struct slice stored = bucket_settings_find(now->entries, BUCKET_LIFECYCLE);
    json_t *before = stored.len > 0 ? document_unpack(stored) : NULL;
    const json_t *rules = json_object_get(lifecycle, "Rules");
    uint32_t count = 0;

    for (size_t i = 0; i < json_array_size(rules); i++) {
        const json_t *rule = json_array_get(rules, i);
        if (!expires_objects(rule) || is_among(rule, json_object_get(before, "Rules")))
            continue;
        cover_rule(loss, rule);
        count++;
    }
    json_decref(before);
    if (count == 0)
        return;
    loss->is_requested = now->number == 0;
    consent_cover(loss, loss->is_requested);
    consent_cover_bytes(loss, bucket, strlen(bucket));
    consent_describe(
        loss, "%u new or changed %s will delete objects of bucket %.63s as they expire%s",
        COUNTED(count, "rule"), bucket, now->number == 0 ? "" : ", including existing ones");
}
