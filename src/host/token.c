#include "host/token.h"

#include <string.h>

#include "base/bytes.h"
#include "base/crc32c.h"
#include "base/key_text.h"

/* The last but one is the version. */
#define TOKEN_PREFIX "skerry1."

enum {
    TOKEN_CONTACT_SIZE = 22,
    TOKEN_VERSION_AT = sizeof(TOKEN_PREFIX) - 3,
    TOKEN_BYTES_MAX =
        16 + 1 + TOKEN_CONTACTS_MAX * (TOKEN_CONTACT_SIZE + HOST_FINGERPRINT) + GRANT_MAX + 4,
};

static_assert(sizeof(TOKEN_PREFIX) + TOKEN_BYTES_MAX * 4 / 3 + 2 <= TOKEN_TEXT_MAX,
              "the longest token fits");

static const char token_digits[] =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

static void base64url_encode(const uint8_t *src, size_t len, char *dst)
{
    uint32_t bits = 0, count = 0;
    for (size_t i = 0; i < len; i++) {
        bits = bits << 8 | src[i];
        for (count += 8; count >= 6; count -= 6)
            *dst++ = token_digits[bits >> (count - 6) & 63];
    }
    if (count > 0)
        *dst++ = token_digits[bits << (6 - count) & 63];
    *dst = '\0';
}

static bool base64url_decode(const char *src, uint8_t *dst, size_t dst_size, size_t *len)
{
    uint32_t bits = 0, count = 0;
    for (*len = 0; *src != '\0'; src++) {
        const char *digit = strchr(token_digits, *src);
        if (digit == NULL)
            return false;
        bits = bits << 6 | (uint32_t)(digit - token_digits);
        count += 6;
        if (count < 8)
            continue;
        count -= 8;
        if (*len == dst_size)
            return false;
        dst[(*len)++] = (uint8_t)(bits >> count);
    }
    /* What is left over must be zero, or two texts would be one token. */
    return (bits & ((1u << count) - 1)) == 0;
}

/* The sizes of the fields that differ between versions. */
static size_t secret_size(char version)
{
    return version == '3' ? 0 : 32;
}

static size_t key_size(char version)
{
    return version == '3' ? HOST_FINGERPRINT : 0;
}

void token_make(const struct identity *id, char *dst, size_t dst_size)
{
    const char version = (char)(id->grant.len > 0 ? '3' : id->token != 0 ? '2' : '1');
    uint8_t bytes[TOKEN_BYTES_MAX];
    uint32_t contacts =
        id->contacts_count < TOKEN_CONTACTS_MAX ? id->contacts_count : TOKEN_CONTACTS_MAX;
    check(dst_size >= TOKEN_TEXT_MAX && contacts > 0);

    memcpy(bytes, id->cluster, 16);
    memcpy(bytes + 16, id->secret, secret_size(version));
    size_t len = 16 + secret_size(version);
    bytes[len++] = (uint8_t)contacts;
    for (uint32_t i = 0; i < contacts; i++, len += TOKEN_CONTACT_SIZE + key_size(version)) {
        put_u32(bytes + len, id->contacts[i].node);
        memcpy(bytes + len + 4, id->contacts[i].addr.ip, 16);
        put_u16(bytes + len + 20, id->contacts[i].addr.port);
        memcpy(bytes + len + TOKEN_CONTACT_SIZE, id->contact_keys[i], key_size(version));
    }
    if (version == '2') {
        put_u64(bytes + len, id->token);
        len += 8;
    }
    memcpy(bytes + len, id->grant.bytes, id->grant.len);
    len += id->grant.len;
    put_u32(bytes + len, crc32c(0, bytes, len));
    memcpy(dst, TOKEN_PREFIX, sizeof(TOKEN_PREFIX));
    dst[TOKEN_VERSION_AT] = version;
    base64url_encode(bytes, len + 4, dst + sizeof(TOKEN_PREFIX) - 1);
}

static bool token_fits_prefix(char c, size_t at)
{
    return c == TOKEN_PREFIX[at] || (at == TOKEN_VERSION_AT && (c == '2' || c == '3'));
}

bool token_find(const void *data, size_t len, char dst[TOKEN_TEXT_MAX])
{
    const char *src = data;
    size_t prefix = sizeof(TOKEN_PREFIX) - 1, found = 0;

    for (size_t i = 0; i < len; i++) {
        const size_t filler_len = key_text_filler(src + i, len - i);
        if (filler_len > 0) {
            i += filler_len - 1;
            continue;
        }
        if (found >= prefix && strchr(token_digits, src[i]) == NULL)
            break;
        if (found < prefix && !token_fits_prefix(src[i], found))
            found = 0; /* it may begin here, but not earlier: its first letter is in it once */
        if (found < prefix && !token_fits_prefix(src[i], found))
            continue;
        if (found == TOKEN_TEXT_MAX - 1)
            return false;
        dst[found++] = src[i];
    }
    dst[found] = '\0';
    return found > prefix;
}

/* What follows the contacts. */
static bool token_parse_rest(char version, const uint8_t *at, size_t len, struct identity *out)
{
    struct grant_terms terms;

    if (version != '3') {
        out->token = len == 8 ? get_u64(at) : 0;
        return len == (version == '2' ? 8 : 0);
    }
    if (len > GRANT_MAX)
        return false;
    out->grant.len = len;
    memcpy(out->grant.bytes, at, len);
    if (!grant_read(&out->grant, &terms))
        return false;
    out->token = terms.token;
    return true;
}

bool token_parse(const char *text, struct identity *out)
{
    uint8_t bytes[TOKEN_BYTES_MAX];
    size_t len;
    size_t prefix = sizeof(TOKEN_PREFIX) - 1;

    for (size_t i = 0; i < prefix; i++) {
        if (!token_fits_prefix(text[i], i))
            return false;
    }
    const char version = text[TOKEN_VERSION_AT];
    const size_t contact_size = TOKEN_CONTACT_SIZE + key_size(version);
    size_t at = 16 + secret_size(version);
    if (!base64url_decode(text + prefix, bytes, sizeof(bytes), &len) || len <= at)
        return false;
    const uint32_t contacts = bytes[at++];
    if (contacts == 0 || contacts > TOKEN_CONTACTS_MAX || len < at + contacts * contact_size + 4 ||
        get_u32(bytes + len - 4) != crc32c(0, bytes, len - 4))
        return false;

    memset(out, 0, sizeof(*out));
    memcpy(out->cluster, bytes, 16);
    memcpy(out->secret, bytes + 16, secret_size(version));
    out->contacts_count = contacts;
    for (uint32_t i = 0; i < contacts; i++, at += contact_size) {
        out->contacts[i].node = get_u32(bytes + at);
        memcpy(out->contacts[i].addr.ip, bytes + at + 4, 16);
        out->contacts[i].addr.port = get_u16(bytes + at + 20);
        memcpy(out->contact_keys[i], bytes + at + TOKEN_CONTACT_SIZE, key_size(version));
    }
    return token_parse_rest(version, bytes + at, len - 4 - at, out);
}
