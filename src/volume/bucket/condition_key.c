#include "volume/bucket/condition_key.h"

#include <stdio.h>
#include <strings.h>

#include "base/check.h"
#include "volume/bucket/bucket.h"
#include "volume/bucket/policy.h"

enum origin {
    CONTEXT, /* from the gateway */
    TIME,
    USER,
    VERSION,
    OBJECT_TAG,
    REQUEST_TAG,
    REQUEST_TAG_NAMES,
    LOCK_MODE,
    LOCK_DATE,
    LOCK_DAYS,
    LOCK_HOLD,
    EXISTENCE,
};

enum { DAY_MS = 24 * 3600 * 1000 };

/* Sets of actions. A new object's ACL, tags and lock are judged with the keys of its upload. */
static_assert(ACTION_COUNT <= 64, "a bit each");
#define ONLY(action) (UINT64_C(1) << ACTION_##action)
#define ALL          UINT64_MAX
#define LISTS        (ONLY(LIST) | ONLY(LIST_VERSIONS) | ONLY(LIST_UPLOADS))
#define CREATES      (ONLY(PUT) | ONLY(PUT_ACL) | ONLY(PUT_TAGS) | ONLY(PUT_RETENTION) | ONLY(PUT_HOLD))
#define UPLOADS      (CREATES | ONLY(ABORT) | ONLY(LIST_PARTS))
#define COPIES       (CREATES | ONLY(GET) | ONLY(GET_TAGS))
#define LOCKS        (UPLOADS | ONLY(BYPASS_GOVERNANCE))
#define GRANTS       (UPLOADS | ONLY(CREATE_BUCKET) | ONLY(PUT_BUCKET_ACL))
#define EXISTING     (ALL << ACTION_GET & ~(ONLY(PUT) | ONLY(ABORT) | ONLY(LIST_PARTS)))

static const struct key {
    const char *name; /* after a slash comes the name of a tag */
    enum origin origin;
    int flags;
    uint64_t actions; /* that can have it */
} keys[] = {
    {"aws:SourceIp", CONTEXT, 0, ALL},
    {"aws:SecureTransport", CONTEXT, 0, ALL},
    {"aws:Referer", CONTEXT, 0, ALL},
    {"aws:UserAgent", CONTEXT, 0, ALL},
    {"s3:if-match", CONTEXT, 0, ALL},
    {"s3:if-none-match", CONTEXT, 0, ALL},
    {"aws:CurrentTime", TIME, 0, ALL},
    {"aws:EpochTime", TIME, 0, ALL},
    {"aws:username", USER, 0, ALL},
    {"aws:userid", USER, 0, ALL},
    {"s3:prefix", CONTEXT, 0, LISTS},
    {"s3:delimiter", CONTEXT, 0, LISTS},
    {"s3:max-keys", CONTEXT, 0, LISTS},
    {"s3:ExistingObjectTag/", OBJECT_TAG, 0, EXISTING},
    {"s3:RequestObjectTag/", REQUEST_TAG, KEY_FROM_UPLOAD, UPLOADS},
    {"s3:x-amz-acl", CONTEXT, KEY_FROM_UPLOAD, GRANTS},
    {"s3:x-amz-grant-read", CONTEXT, KEY_FROM_UPLOAD, GRANTS},
    {"s3:x-amz-grant-write", CONTEXT, KEY_FROM_UPLOAD, GRANTS},
    {"s3:x-amz-grant-read-acp", CONTEXT, KEY_FROM_UPLOAD, GRANTS},
    {"s3:x-amz-grant-write-acp", CONTEXT, KEY_FROM_UPLOAD, GRANTS},
    {"s3:x-amz-grant-full-control", CONTEXT, KEY_FROM_UPLOAD, GRANTS},
    {"s3:x-amz-metadata-directive", CONTEXT, KEY_FROM_UPLOAD, UPLOADS},
    {"s3:x-amz-storage-class", CONTEXT, KEY_FROM_UPLOAD, UPLOADS},
    {"s3:x-amz-server-side-encryption", CONTEXT, KEY_FROM_UPLOAD, UPLOADS},
    {"s3:x-amz-server-side-encryption-customer-algorithm", CONTEXT, KEY_FROM_UPLOAD, ALL},
    {CONTEXT_SOURCE, CONTEXT, 0, COPIES},
    {"s3:TlsVersion", CONTEXT, 0, ALL},
    {"s3:authType", CONTEXT, 0, ALL},
    {"s3:signatureAge", CONTEXT, 0, ALL},
    {"s3:signatureversion", CONTEXT, 0, ALL},
    {"s3:ObjectCreationOperation", CONTEXT, 0, CREATES},
    {"s3:VersionId", VERSION, 0, EXISTING},
    {"s3:RequestObjectTagKeys", REQUEST_TAG_NAMES, KEY_FROM_UPLOAD, UPLOADS},
    {"s3:object-lock-mode", LOCK_MODE, KEY_FROM_UPLOAD, LOCKS},
    {"s3:object-lock-retain-until-date", LOCK_DATE, KEY_FROM_UPLOAD, LOCKS},
    {"s3:object-lock-remaining-retention-days", LOCK_DAYS, KEY_FROM_UPLOAD, LOCKS},
    {"s3:object-lock-legal-hold", LOCK_HOLD, KEY_FROM_UPLOAD, LOCKS},
    {CONDITION_OBJECT_EXISTS, EXISTENCE, 0, EXISTING | ONLY(PUT)},
};

static const struct key *key_find(const char *name)
{
    const size_t len = strcspn(name, "/") + 1;

    for (const struct key *k = keys; k < keys + COUNT_OF(keys); k++) {
        if (strncasecmp(name, k->name, len) == 0)
            return k;
    }
    return NULL;
}

int condition_key_flags(const char *name)
{
    const struct key *k = key_find(name);

    return k != NULL ? k->flags : -1;
}

bool condition_key_fits(const char *name, enum bucket_action action, bool names_version)
{
    const struct key *k = key_find(name);

    check(k != NULL);
    return (k->actions >> action & 1) && (k->origin != VERSION || names_version);
}

static struct slice context_value(struct slice context, const char *key)
{
    struct slice name, value;

    for (size_t at = 0; pairs_next(context, &at, &name, &value);) {
        if (name.len == strlen(key) && strncasecmp(name.base, key, name.len) == 0)
            return value;
    }
    return (struct slice){0};
}

static struct slice tag_name_at(struct slice tags, size_t index)
{
    struct slice name, value;

    for (size_t at = 0, i = 0; pairs_next(tags, &at, &name, &value); i++) {
        if (i == index)
            return name;
    }
    return (struct slice){0};
}

static struct slice number_text(int64_t number, char word[CONDITION_WORD_SIZE])
{
    snprintf(word, CONDITION_WORD_SIZE, "%lld", (long long)number);
    return text_slice(word);
}

static struct slice version_text(uint64_t version, char word[CONDITION_WORD_SIZE])
{
    snprintf(word, CONDITION_WORD_SIZE, "%016llx", (unsigned long long)version);
    return text_slice(version == BUCKET_NULL_VERSION ? "null" : word);
}

/* Rounded up, so that no retention exceeds a limit in days. */
static int64_t days_left(const struct permit_question *q)
{
    return q->until_ms > q->now_ms ? (q->until_ms - q->now_ms - 1) / DAY_MS + 1 : 0;
}

struct slice condition_key_value(const char *name, const struct permit_question *q, size_t index,
                                 char word[CONDITION_WORD_SIZE])
{
    static const char *const modes[] = {
        [BUCKET_GOVERNANCE] = "GOVERNANCE", [BUCKET_COMPLIANCE] = "COMPLIANCE"};
    static const char *const holds[] = {[BUCKET_HOLD_OFF] = "OFF", [BUCKET_HOLD_ON] = "ON"};
    const struct key *k = key_find(name);
    const struct slice none = {0};

    check(k != NULL);
    if (index > 0 && k->origin != REQUEST_TAG_NAMES)
        return none;
    switch (k->origin) {
    case CONTEXT:
        return context_value(q->context, name);
    case TIME:
        return number_text(q->now_ms / 1000, word);
    case USER:
        return slice_equals(q->user, text_slice(BUCKET_STRANGER)) ? none : q->user;
    case VERSION:
        return q->version != 0 ? version_text(q->version, word) : none;
    case OBJECT_TAG:
        return pairs_find(q->object_tags, text_slice(name + strlen(k->name)));
    case REQUEST_TAG:
        return pairs_find(q->request_tags, text_slice(name + strlen(k->name)));
    case REQUEST_TAG_NAMES:
        return tag_name_at(q->request_tags, index);
    case LOCK_MODE:
        return text_slice(modes[q->retention]);
    case LOCK_DATE:
        return q->retention != BUCKET_UNRETAINED ? number_text(q->until_ms / 1000, word) : none;
    case LOCK_DAYS:
        return q->retention != BUCKET_UNRETAINED ? number_text(days_left(q), word) : none;
    case LOCK_HOLD:
        return text_slice(holds[q->hold]);
    case EXISTENCE:
        return text_slice(q->object_exists ? "true" : "false");
    }
    return none;
}
