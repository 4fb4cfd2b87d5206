/* The Condition element of a policy: {OPERATOR: {KEY: VALUES}}. Every key must match one of its values. */

#include "volume/bucket/policy.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <strings.h>

#include "base/check.h"
#include "base/date.h"
#include "base/text.h"
#include "volume/bucket/bucket.h"
#include "volume/bucket/condition_key.h"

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

/* An operator: [ForAnyValue:|ForAllValues:]COMPARISON[IfExists] */
struct test {
    const struct comparison *how; /* NULL: it is unknown */
    bool for_any, for_all, if_exists;
};

static bool skip(const char **text, const char *prefix)
{
    const bool has_it = strncmp(*text, prefix, strlen(prefix)) == 0;

    *text += has_it ? strlen(prefix) : 0;
    return has_it;
}

static struct test test_parse(const char *name)
{
    struct test t = {.for_any = skip(&name, "ForAnyValue:")};

    t.for_all = !t.for_any && skip(&name, "ForAllValues:");
    for (size_t i = 0; i < COUNT_OF(comparisons) && t.how == NULL; i++) {
        const char *rest = name;
        if (!skip(&rest, comparisons[i].name))
            continue;
        t.if_exists = skip(&rest, "IfExists");
        if (*rest == '\0' &&
            (comparisons[i].type != ABSENCE || !(t.if_exists || t.for_any || t.for_all)))
            t.how = &comparisons[i];
    }
    return t;
}

/* ---- Values ---- */

enum { WORD_SIZE = CONDITION_WORD_SIZE, IPV4_OFFSET_BITS = 96 };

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
    if (json_is_real(value))
        snprintf(word, WORD_SIZE, "%f", json_real_value(value));
    else if (json_is_integer(value))
        snprintf(word, WORD_SIZE, "%lld", (long long)json_integer_value(value));
    else
        return document_text(value);
    return text_slice(word);
}

/* Dates become seconds since 1970. */
static bool number_parse(enum type type, struct slice text, double *out)
{
    char word[WORD_SIZE], *fraction = word;
    uint64_t whole, part = 0;
    double unit = 1;
    int64_t ms;

    if (type == DATE && date_parse_stored(text, &ms) && ms >= 0) {
        whole = (uint64_t)ms / 1000;
        *out = (double)whole;
        return true;
    }
    if (!word_copy(text, word) || !str_to_u64(strsep(&fraction, "."), &whole) ||
        (fraction != NULL && (type == DATE || !str_to_u64(fraction, &part))))
        return false;
    while (fraction != NULL && *fraction++ != '\0')
        unit *= 10;
    *out = (double)whole + (double)part / unit;
    return true;
}

struct network {
    uint8_t ip[16]; /* IPv4 as ::ffff:a.b.c.d */
    uint64_t bits;
    bool is_v4;   /* however it was written */
    bool is_wide; /* enough to count as public */
};

static bool network_parse(struct slice text, struct network *out)
{
    static const uint8_t v4_prefix[IPV4_OFFSET_BITS / 8] = {[10] = 0xff, [11] = 0xff};
    char word[WORD_SIZE], *length = word;

    if (!word_copy(text, word))
        return false;
    const char *address = strsep(&length, "/");
    const bool is_v4 = strchr(address, ':') == NULL;
    const uint64_t offset = is_v4 ? IPV4_OFFSET_BITS : 0;
    *out = (struct network){.ip = {[10] = 0xff, [11] = 0xff}, .bits = 128 - offset};
    if (length != NULL && (!str_to_u64(length, &out->bits) || out->bits > 128 - offset))
        return false;
    out->bits += offset;
    if (inet_pton(is_v4 ? AF_INET : AF_INET6, address, out->ip + offset / 8) != 1)
        return false;
    out->is_v4 =
        out->bits >= IPV4_OFFSET_BITS && memcmp(out->ip, v4_prefix, sizeof(v4_prefix)) == 0;
    out->is_wide = out->bits < (out->is_v4 ? IPV4_OFFSET_BITS + 8 : 32);
    return true;
}

static bool network_has(struct slice network, struct slice address)
{
    struct network n, a;

    if (!network_parse(network, &n) || !network_parse(address, &a) || n.is_v4 != a.is_v4)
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
    double number;

    if (type == NUMBER || type == DATE)
        return number_parse(type, text, &number);
    if (type == BOOLEAN || type == ABSENCE)
        return equals_any_case(text, text_slice("true")) ||
               equals_any_case(text, text_slice("false"));
    return type == ADDRESS ? network_parse(text, &network) : policy_text_is_valid(text);
}

static const char *key_fault(enum type type, const char *key, json_t *values)
{
    char word[WORD_SIZE];

    if (condition_key_flags(key) < 0)
        return "A condition has an unsupported key.";
    for (size_t i = 0; i == 0 || document_item(values, i) != NULL; i++) {
        json_t *value = document_item(values, i);
        if ((json_is_real(value) && type != NUMBER) ||
            !value_is_valid(type, value_text(value, word)))
            return "A condition has a value that does not fit its operator.";
    }
    return NULL;
}

const char *condition_fault(json_t *condition)
{
    const char *name, *key;
    json_t *block, *values;

    json_object_foreach(condition, name, block)
    {
        const struct comparison *how = test_parse(name).how;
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

bool condition_tests_existence(json_t *condition)
{
    const char *name, *key;
    json_t *block, *values;

    json_object_foreach(condition, name, block)
    {
        json_object_foreach(block, key, values)
        {
            if (strcasecmp(key, CONDITION_OBJECT_EXISTS) == 0)
                return true;
        }
    }
    return false;
}

bool condition_has_impossible_date(json_t *condition)
{
    const char *name, *key;
    json_t *block, *values, *item;
    int64_t ms;

    json_object_foreach(condition, name, block)
    {
        const struct comparison *how = test_parse(name).how;
        if (how == NULL || how->type != DATE)
            continue;
        json_object_foreach(block, key, values)
        {
            for (size_t i = 0; (item = document_item(values, i)) != NULL; i++) {
                if (date_parse_stored(document_text(item), &ms) &&
                    !date_parse(document_text(item), &ms))
                    return true;
            }
        }
    }
    return false;
}

bool condition_fits(json_t *condition, enum bucket_action action, bool names_version)
{
    const char *name, *key;
    json_t *block, *values;

    json_object_foreach(condition, name, block)
    {
        json_object_foreach(block, key, values)
        {
            if (!condition_key_fits(key, action, names_version))
                return false;
        }
    }
    return true;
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

static bool value_matches(const struct comparison *how, struct slice got, struct slice wanted)
{
    double a, b;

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

static struct slice without_slash(struct slice path)
{
    return slice_starts_with(path, text_slice("/"))
               ? (struct slice){(const char *)path.base + 1, path.len - 1}
               : path;
}

/* In patterns, a literal * or ? is compared as a byte that UTF-8 does not have. */
static uint8_t literal(const struct comparison *how, uint8_t c)
{
    if (how->type != PATTERN || (c != '*' && c != '?'))
        return c;
    return c == '*' ? 0xfe : 0xff;
}

static bool matches_decoded(const struct comparison *how, struct slice got, struct slice wanted)
{
    uint8_t decoded[POLICY_TEXT_MAX], source[POLICY_TEXT_MAX], c;
    const char *p = wanted.base;
    size_t len = 0;

    if (p == NULL || got.base == NULL || got.len > sizeof(source))
        return false;
    for (size_t at = 0; at < wanted.len; at++) {
        const bool is_encoded = p[at] == '%' && at + 2 < wanted.len &&
                                hex_decode((char[]){p[at + 1], p[at + 2], '\0'}, &c, 1);
        decoded[len++] = is_encoded ? literal(how, c) : (uint8_t)p[at];
        at += is_encoded ? 2 : 0;
    }
    for (size_t at = 0; at < got.len; at++)
        source[at] = literal(how, ((const uint8_t *)got.base)[at]);
    return value_matches(how, (struct slice){source, got.len},
                         without_slash((struct slice){decoded, len}));
}

/* A policy may spell a copy's source in any way that the header can. */
static bool source_matches(const struct comparison *how, struct slice got, struct slice wanted,
                           const struct permit_question *q)
{
    const struct slice sources[] = {without_slash(got),
                                    pairs_find(q->context, text_slice(CONTEXT_SOURCE_VERSION))};

    for (size_t i = 0; i < (sources[1].base != NULL ? 2U : 1U); i++) {
        if (value_matches(how, sources[i], without_slash(wanted)) ||
            matches_decoded(how, sources[i], wanted))
            return true;
    }
    return false;
}

static bool value_passes(const struct comparison *how, const char *key, struct slice got,
                         json_t *values, const struct permit_question *q)
{
    const bool is_source = strcasecmp(key, CONTEXT_SOURCE) == 0;
    char word[WORD_SIZE], text[POLICY_TEXT_MAX];
    json_t *value;

    for (size_t i = 0; (value = document_item(values, i)) != NULL; i++) {
        const struct slice wanted = policy_expand(value_text(value, word), q->user, text);
        if (is_source ? source_matches(how, got, wanted, q) : value_matches(how, got, wanted))
            return !how->is_negated;
    }
    return how->is_negated;
}

/* Without a set operator, one of the key's values must match; or none, if the test is negated. */
static bool key_holds(struct test t, const char *key, json_t *values,
                      const struct permit_question *q)
{
    const bool needs_all = t.for_all || (!t.for_any && t.how->is_negated);
    char word[WORD_SIZE];
    struct slice got = condition_key_value(key, q, 0, word);

    if (got.base == NULL)
        return t.if_exists || t.for_all || (!t.for_any && value_passes(t.how, key, got, values, q));
    for (size_t next = 1; got.base != NULL; got = condition_key_value(key, q, next++, word)) {
        if (value_passes(t.how, key, got, values, q) != needs_all)
            return !needs_all;
    }
    return needs_all;
}

bool condition_holds(json_t *condition, const struct permit_question *q, bool if_unknown)
{
    const char *name, *key;
    json_t *block, *values;

    json_object_foreach(condition, name, block)
    {
        const struct test t = test_parse(name);
        check(t.how != NULL);
        json_object_foreach(block, key, values)
        {
            const bool is_unknown =
                q->upload_is_gone && (condition_key_flags(key) & KEY_FROM_UPLOAD);
            if (!(is_unknown ? if_unknown : key_holds(t, key, values, q)))
                return false;
        }
    }
    return true;
}
