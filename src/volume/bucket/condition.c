/* The Condition element of a policy: {OPERATOR: {KEY: VALUES}}. Every key must match one of its values. */

#include "volume/bucket/policy.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <strings.h>

#include "base/check.h"
#include "base/text.h"
#include "volume/bucket/bucket.h"

#define EXISTING_TAG "s3:ExistingObjectTag/"
#define REQUEST_TAG  "s3:RequestObjectTag/"

static const char keys[] =
    "aws:CurrentTime aws:EpochTime aws:username aws:userid aws:SourceIp aws:SecureTransport "
    "aws:Referer aws:UserAgent s3:prefix s3:delimiter s3:max-keys s3:if-match "
    "s3:if-none-match s3:x-amz-acl s3:x-amz-grant-read s3:x-amz-grant-write "
    "s3:x-amz-grant-read-acp s3:x-amz-grant-write-acp s3:x-amz-grant-full-control "
    "s3:x-amz-copy-source s3:x-amz-metadata-directive s3:x-amz-storage-class "
    "s3:x-amz-server-side-encryption s3:x-amz-server-side-encryption-customer-algorithm";

enum type { TEXT, TEXT_ANY_CASE, PATTERN, NUMBER, DATE, BOOLEAN, ADDRESS, ABSENCE };
enum { LESS = 1, EQUAL = 2, GREATER = 4 };

static const struct comparison {
    const char *name;
    enum type type;
    uint8_t order; /* of the request's value to the policy's */
    bool is_negated;
} comparisons[] = {
    {"StringEquals", TEXT, EQUAL, false},
    {"StringNotEquals", TEXT, EQUAL, true},
    {"StringEqualsIgnoreCase", TEXT_ANY_CASE, EQUAL, false},
    {"StringNotEqualsIgnoreCase", TEXT_ANY_CASE, EQUAL, true},
    {"StringLike", PATTERN, EQUAL, false},
    {"StringNotLike", PATTERN, EQUAL, true},
    {"NumericEquals", NUMBER, EQUAL, false},
    {"NumericNotEquals", NUMBER, EQUAL, true},
    {"NumericLessThan", NUMBER, LESS, false},
    {"NumericLessThanEquals", NUMBER, LESS | EQUAL, false},
    {"NumericGreaterThan", NUMBER, GREATER, false},
    {"NumericGreaterThanEquals", NUMBER, GREATER | EQUAL, false},
    {"DateEquals", DATE, EQUAL, false},
    {"DateNotEquals", DATE, EQUAL, true},
    {"DateLessThan", DATE, LESS, false},
    {"DateLessThanEquals", DATE, LESS | EQUAL, false},
    {"DateGreaterThan", DATE, GREATER, false},
    {"DateGreaterThanEquals", DATE, GREATER | EQUAL, false},
    {"Bool", BOOLEAN, EQUAL, false},
    {"IpAddress", ADDRESS, EQUAL, false},
    {"NotIpAddress", ADDRESS, EQUAL, true},
    {"Null", ABSENCE, EQUAL, false},
};

static const struct comparison *comparison_find(const char *name, bool *if_exists)
{
    for (size_t i = 0; i < COUNT_OF(comparisons); i++) {
        const size_t len = strlen(comparisons[i].name);
        if (strncmp(name, comparisons[i].name, len) != 0)
            continue;
        *if_exists = comparisons[i].type != ABSENCE && strcmp(name + len, "IfExists") == 0;
        if (*if_exists || name[len] == '\0')
            return &comparisons[i];
    }
    return NULL;
}

/* ---- Values ---- */

enum { WORD_SIZE = 64, IPV4_OFFSET_BITS = 96 };

struct slice policy_expand(struct slice text, struct slice user, char out[POLICY_TEXT_MAX])
{
    const struct slice name = text_slice("${aws:username}"), id = text_slice("${aws:userid}");
    size_t len = 0;

    while (text.len > 0) {
        const bool is_variable = slice_starts_with(text, text_slice("${"));
        const struct slice variable = slice_starts_with(text, id) ? id : name;
        const struct slice piece = is_variable ? user : (struct slice){text.base, 1};
        const size_t taken = is_variable ? variable.len : 1;
        if (piece.len > POLICY_TEXT_MAX - len ||
            (is_variable && (!slice_starts_with(text, variable) ||
                             slice_equals(user, text_slice(BUCKET_STRANGER)))))
            return (struct slice){0};
        memcpy(out + len, piece.base, piece.len);
        len += piece.len;
        text = (struct slice){(const char *)text.base + taken, text.len - taken};
    }
    return (struct slice){out, len};
}

bool policy_text_is_valid(struct slice text)
{
    static const char longest_user[BUCKET_USER_MAX];
    char out[POLICY_TEXT_MAX];

    return text.base != NULL &&
           policy_expand(text, (struct slice){longest_user, sizeof(longest_user)}, out).base !=
               NULL;
}

static bool equals_any_case(struct slice a, struct slice b)
{
    return a.len == b.len && (a.len == 0 || strncasecmp(a.base, b.base, a.len) == 0);
}

static bool word_copy(struct slice text, char word[WORD_SIZE])
{
    if (text.len == 0 || text.len >= WORD_SIZE)
        return false;
    memcpy(word, text.base, text.len);
    word[text.len] = '\0';
    return true;
}

static struct slice value_text(json_t *value, char word[WORD_SIZE])
{
    if (json_is_boolean(value))
        return text_slice(json_is_true(value) ? "true" : "false");
    if (!json_is_integer(value))
        return document_text(value);
    snprintf(word, WORD_SIZE, "%lld", (long long)json_integer_value(value));
    return text_slice(word);
}

/* Dates become seconds since 1970. */
static bool number_parse(enum type type, struct slice text, uint64_t *out)
{
    char word[WORD_SIZE];
    int64_t ms;

    if (type == DATE && document_date(text, &ms) && ms >= 0) {
        *out = (uint64_t)ms / 1000;
        return true;
    }
    return word_copy(text, word) && str_to_u64(word, out);
}

struct network {
    uint8_t ip[16]; /* IPv4 as ::ffff:a.b.c.d */
    uint64_t bits;
    bool is_wide; /* enough to count as public */
};

static bool network_parse(struct slice text, struct network *out)
{
    char word[WORD_SIZE], *length = word;

    if (!word_copy(text, word))
        return false;
    const char *address = strsep(&length, "/");
    const bool is_v4 = strchr(address, ':') == NULL;
    const uint64_t offset = is_v4 ? IPV4_OFFSET_BITS : 0;
    *out = (struct network){.ip = {[10] = 0xff, [11] = 0xff}, .bits = 128 - offset};
    if (length != NULL && (!str_to_u64(length, &out->bits) || out->bits > 128 - offset))
        return false;
    out->is_wide = out->bits < (is_v4 ? 8 : 32);
    out->bits += offset;
    return inet_pton(is_v4 ? AF_INET : AF_INET6, address, out->ip + offset / 8) == 1;
}

static bool network_has(struct slice network, struct slice address)
{
    struct network n, a;

    if (!network_parse(network, &n) || !network_parse(address, &a))
        return false;
    for (uint64_t bit = 0; bit < n.bits; bit++) {
        if ((n.ip[bit / 8] ^ a.ip[bit / 8]) & (0x80 >> bit % 8))
            return false;
    }
    return true;
}

/* ---- Validation ---- */

static bool value_is_valid(enum type type, struct slice text)
{
    struct network network;
    uint64_t number;

    if (type == NUMBER || type == DATE)
        return number_parse(type, text, &number);
    if (type == BOOLEAN || type == ABSENCE)
        return equals_any_case(text, text_slice("true")) ||
               equals_any_case(text, text_slice("false"));
    return type == ADDRESS ? network_parse(text, &network) : policy_text_is_valid(text);
}

static const char *tag_name(const char *key, const char *prefix)
{
    return strncasecmp(key, prefix, strlen(prefix)) == 0 ? key + strlen(prefix) : NULL;
}

static const char *key_fault(enum type type, const char *key, json_t *values)
{
    char word[WORD_SIZE];

    if (tag_name(key, EXISTING_TAG) == NULL && tag_name(key, REQUEST_TAG) == NULL &&
        (strpbrk(key, "*?") != NULL || !wildcard_matches_word(text_slice(key), keys)))
        return "A condition has an unsupported key.";
    for (size_t i = 0; i == 0 || document_item(values, i) != NULL; i++) {
        if (!value_is_valid(type, value_text(document_item(values, i), word)))
            return "A condition has a value that does not fit its operator.";
    }
    return NULL;
}

const char *condition_fault(json_t *condition)
{
    const char *name, *key;
    json_t *block, *values;
    bool if_exists;

    json_object_foreach(condition, name, block)
    {
        const struct comparison *how = comparison_find(name, &if_exists);
        if (how == NULL || json_object_size(block) == 0)
            return "A condition has an unsupported operator, or no keys.";
        json_object_foreach(block, key, values)
        {
            const char *why = key_fault(how->type, key, values);
            if (why != NULL)
                return why;
        }
    }
    return json_is_object(condition) ? NULL : "Condition must be an object.";
}

bool condition_limits_callers(json_t *condition)
{
    json_t *networks = json_object_get(json_object_get(condition, "IpAddress"), "aws:SourceIp");
    struct network n;

    for (size_t i = 0; document_item(networks, i) != NULL; i++) {
        if (!network_parse(document_text(document_item(networks, i)), &n) || n.is_wide)
            return false;
    }
    return networks != NULL;
}

/* ---- Evaluation ---- */

/* Base NULL: the request does not have it. */
static struct slice key_value(const char *key, const struct permit_question *q,
                              char word[WORD_SIZE])
{
    struct slice name, value;

    if (tag_name(key, EXISTING_TAG) != NULL)
        return pairs_find(q->object_tags, text_slice(tag_name(key, EXISTING_TAG)));
    if (tag_name(key, REQUEST_TAG) != NULL)
        return pairs_find(q->request_tags, text_slice(tag_name(key, REQUEST_TAG)));
    if (wildcard_matches_word(text_slice(key), "aws:username aws:userid"))
        return slice_equals(q->user, text_slice(BUCKET_STRANGER)) ? (struct slice){0} : q->user;
    if (wildcard_matches_word(text_slice(key), "aws:CurrentTime aws:EpochTime")) {
        snprintf(word, WORD_SIZE, "%lld", (long long)q->now_ms / 1000);
        return text_slice(word);
    }
    for (size_t at = 0; pairs_next(q->context, &at, &name, &value);) {
        if (equals_any_case(name, text_slice(key)))
            return value;
    }
    return (struct slice){0};
}

static bool value_matches(const struct comparison *how, struct slice got, struct slice wanted)
{
    uint64_t a, b;

    if (how->type == ABSENCE)
        return equals_any_case(wanted, text_slice(got.base == NULL ? "true" : "false"));
    if (got.base == NULL || wanted.base == NULL)
        return false;
    switch (how->type) {
    case TEXT:
        return slice_equals(got, wanted);
    case PATTERN:
        return wildcard_matches(wanted, got, false);
    case ADDRESS:
        return network_has(wanted, got);
    case NUMBER:
    case DATE:
        return number_parse(how->type, got, &a) && number_parse(how->type, wanted, &b) &&
               (how->order & (a < b   ? LESS
                              : a > b ? GREATER
                                      : EQUAL));
    case TEXT_ANY_CASE:
    case BOOLEAN:
    case ABSENCE:
        break;
    }
    return equals_any_case(got, wanted);
}

static bool any_matches(const struct comparison *how, struct slice got, json_t *values,
                        struct slice user)
{
    char word[WORD_SIZE], text[POLICY_TEXT_MAX];
    json_t *value;

    for (size_t i = 0; (value = document_item(values, i)) != NULL; i++) {
        if (value_matches(how, got, policy_expand(value_text(value, word), user, text)))
            return true;
    }
    return false;
}

bool condition_holds(json_t *condition, const struct permit_question *q)
{
    const char *name, *key;
    json_t *block, *values;
    char word[WORD_SIZE];
    bool if_exists = false;

    json_object_foreach(condition, name, block)
    {
        const struct comparison *how = comparison_find(name, &if_exists);
        check(how != NULL);
        json_object_foreach(block, key, values)
        {
            const struct slice got = key_value(key, q, word);
            if ((got.base != NULL || !if_exists) &&
                any_matches(how, got, values, q->user) == how->is_negated)
                return false;
        }
    }
    return true;
}
