#include "base/redact.h"

#include <stddef.h>
#include <string.h>

#include "base/check.h"

#define DIGITS "0123456789"
#define HEX    DIGITS "abcdefABCDEF"
#define LOWER  "abcdefghijklmnopqrstuvwxyz"
#define UPPER  "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define BASE64 LOWER UPPER DIGITS "+/"

enum {
    MASK_LEN = 3,
    KEY_LEN_MIN = 32,
    BACKUP_KEY_LEN_MIN = 65, /* longer than SHA-256, */
    BACKUP_KEY_LEN_MAX = 80, /* and shorter than SHA-384 */
    S3_SECRET_LEN = 40,
    BASE64_KEY_LEN = 43, /* before its `=` */
    USERINFO_MAX = 512,
};

/* The bytes to mask. `start` NULL: none. */
struct span {
    const char *start, *end;
};

/* ---- Reading through percent-encoding ---- */

static bool is_in(const char *alphabet, char c)
{
    return c != '\0' && strchr(alphabet, c) != NULL;
}

static int hex_value(char c)
{
    return c <= '9' ? c - '0' : (c | 0x20) - 'a' + 10;
}

/* Returns the next character, however often it was encoded. It stays at the terminator. */
static char take(const char **at)
{
    char c = **at;

    *at += c != '\0';
    for (; c == '%' && is_in(HEX, (*at)[0]) && is_in(HEX, (*at)[1]); *at += 2)
        c = (char)(hex_value((*at)[0]) << 4 | hex_value((*at)[1]));
    return c;
}

static char peek(const char *at)
{
    return take(&at);
}

/* Advances past `word` if it is next. */
static bool skip_word(const char **at, const char *word)
{
    const char *end = *at;

    for (; *word != '\0'; word++) {
        if (take(&end) != *word)
            return false;
    }
    *at = end;
    return true;
}

/* Advances past all characters of `alphabet`, and counts them. */
static size_t skip_run(const char **at, const char *alphabet)
{
    size_t count = 0;

    for (; is_in(alphabet, peek(*at)); count++)
        take(at);
    return count;
}

/*
 * Tells random base64 from names and paths. In the former, 62 % of neighbours differ in class (upper case,
 * lower case or digit), and each case has 41 % of the characters. The limits miss under one secret in 10,000.
 */
static bool is_random(struct span s)
{
    static const char *const classes[] = {LOWER, UPPER, DIGITS};
    size_t counts[COUNT_OF(classes)] = {0}, len = 0, changes = 0, last = 0;

    for (const char *at = s.start; at < s.end; len++) {
        const char c = take(&at);
        for (size_t i = 0; i < COUNT_OF(classes); i++) {
            if (!is_in(classes[i], c))
                continue;
            counts[i]++;
            changes += i != last;
            last = i;
        }
    }
    return changes * 10 >= len * 3 && counts[0] * 10 >= len && counts[1] * 10 >= len;
}

static bool has_capital(struct span s)
{
    while (s.start < s.end) {
        if (is_in(UPPER, take(&s.start)))
            return true;
    }
    return false;
}

/* ---- Forms: each looks at the text from `at` on ---- */

/* A token that a message has cut short is masked too. */
static struct span find_prefixed(const char *at)
{
    static const struct {
        const char *prefix, *alphabet;
        size_t len_min;
        bool has_capitals; /* unlike a host name that begins the same way */
    } forms[] = {
        {"skerry_", HEX, 16, false},
        {"skerry_host_", HEX "_", 16, false},
        {"skerry1.", LOWER UPPER DIGITS "-_", 24, true},
        {"skerry2.", LOWER UPPER DIGITS "-_", 24, true},
        {"skerry3.", LOWER UPPER DIGITS "-_", 24, true},
        {"DHHC-1:", BASE64 "=:", 12, false},
        {"Signature=", BASE64 "=", 12, false},
    };
    const char first = peek(at);

    for (size_t i = 0; i < COUNT_OF(forms); i++) {
        struct span s = {.start = at};
        if (first != forms[i].prefix[0] || !skip_word(&s.start, forms[i].prefix))
            continue;
        s.end = s.start;
        if (skip_run(&s.end, forms[i].alphabet) < forms[i].len_min)
            continue;
        if (!forms[i].has_capitals || has_capital(s))
            return s;
    }
    return (struct span){0};
}

/* "://USER:PASSWORD@". People do not encode the / and @ in a password, so it runs to the last @. */
static struct span find_password(const char *at)
{
    struct span s = {0};

    if (!skip_word(&at, "://"))
        return s;
    skip_run(&at, LOWER UPPER DIGITS "-._~+@");
    if (!skip_word(&at, ":"))
        return s;
    const char *password = at;
    if (skip_run(&at, DIGITS) > 0 && peek(at) == '/')
        return s; /* a port, as in nbd://host:10809/image@snapshot */
    for (; at < password + USERINFO_MAX && *at != '\0' && !is_in(" \t\n\"", *at); take(&at)) {
        if (peek(at) == '@')
            s = (struct span){password, at};
    }
    return s;
}

static struct span find_hex_key(const char *at)
{
    struct span s = {at, at};
    const size_t len = skip_run(&s.end, HEX);

    return len >= BACKUP_KEY_LEN_MIN && len <= BACKUP_KEY_LEN_MAX ? s : (struct span){0};
}

static struct span find_base64_key(const char *at)
{
    struct span s = {at, at};
    size_t len = 0;

    for (; len <= BASE64_KEY_LEN && is_in(BASE64, peek(s.end)); len++)
        take(&s.end);
    const bool fits = len == S3_SECRET_LEN || (len == BASE64_KEY_LEN && peek(s.end) == '=');
    return fits && is_random(s) ? s : (struct span){0};
}

/* Keys without a prefix begin a word, or a part of a path. After a backslash, a letter is an escape. */
static struct span find_secret(const char *at, char previous)
{
    const bool begins_word = !is_in(LOWER UPPER DIGITS "+\\", previous);
    struct span s = find_prefixed(at);

    if (s.start == NULL)
        s = find_password(at);
    if (s.start == NULL && begins_word)
        s = find_hex_key(at);
    if (s.start == NULL && begins_word)
        s = find_base64_key(at);
    return s;
}

void redact(char *text)
{
    char *to = text, previous = '\0';

    for (const char *at = text; *at != '\0';) {
        struct span secret = find_secret(at, previous);
        if (secret.start == NULL) {
            secret.start = at;
            previous = take(&secret.start);
            secret.end = secret.start;
        } else {
            previous = '*';
        }
        while (at < secret.start)
            *to++ = *at++;
        for (; at < secret.end && at < secret.start + MASK_LEN; at++)
            *to++ = '*';
        at = secret.end;
    }
    *to = '\0';
}

bool redact_may_have_key(const char *text)
{
    for (const char *at = text; *at != '\0'; take(&at)) {
        if (skip_run(&at, HEX) >= KEY_LEN_MIN)
            return true;
    }
    for (struct span s = {text, text}; *s.end != '\0'; take(&s.end), s.start = s.end) {
        if (skip_run(&s.end, BASE64) >= KEY_LEN_MIN && is_random(s))
            return true;
    }
    return false;
}
