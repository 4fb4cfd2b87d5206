#include "gw/s3/protocol/sum.h"

#include <strings.h>

#include "base/check.h"
#include "base/crc.h"
#include "base/crc32c.h"

const struct s3_sum_info s3_sum_info[S3_SUM_COUNT] = {
    [S3_MD5] = {"MD5", "x-amz-checksum-md5", "ChecksumMD5", 16, false},
    [S3_CRC32] = {"CRC32", "x-amz-checksum-crc32", "ChecksumCRC32", 4, true},
    [S3_CRC32C] = {"CRC32C", "x-amz-checksum-crc32c", "ChecksumCRC32C", 4, true},
    [S3_CRC64NVME] = {"CRC64NVME", "x-amz-checksum-crc64nvme", "ChecksumCRC64NVME", 8, true},
    [S3_SHA1] = {"SHA1", "x-amz-checksum-sha1", "ChecksumSHA1", 20, false},
    [S3_SHA256] = {"SHA256", "x-amz-checksum-sha256", "ChecksumSHA256", 32, false},
    [S3_SHA512] = {"SHA512", "x-amz-checksum-sha512", "ChecksumSHA512", 64, false},
};

/* ---- Of data ---- */

static const gnutls_digest_algorithm_t hash_algorithms[S3_SUM_COUNT] = {
    [S3_MD5] = GNUTLS_DIG_MD5,
    [S3_SHA1] = GNUTLS_DIG_SHA1,
    [S3_SHA256] = GNUTLS_DIG_SHA256,
    [S3_SHA512] = GNUTLS_DIG_SHA512,
};

static bool is_wanted(const struct s3_sums *s, enum s3_sum_kind kind)
{
    return (s->kinds >> kind & 1) != 0;
}

void s3_sums_init(struct s3_sums *s, unsigned kinds)
{
    *s = (struct s3_sums){.kinds = kinds};
    for (unsigned kind = 0; kind < S3_SUM_COUNT; kind++) {
        if (is_wanted(s, kind) && !s3_sum_info[kind].can_join)
            check(gnutls_hash_init(&s->hash[kind], hash_algorithms[kind]) == 0);
    }
}

void s3_sums_deinit(struct s3_sums *s)
{
    for (unsigned kind = 0; kind < S3_SUM_COUNT; kind++) {
        if (s->hash[kind] != NULL)
            gnutls_hash_deinit(s->hash[kind], NULL);
        s->hash[kind] = NULL;
    }
}

void s3_sums_add_to(struct s3_sums *s, unsigned kinds, const void *data, size_t len)
{
    if (len == 0)
        return;
    kinds &= s->kinds;
    if ((kinds & 1u << S3_CRC32) != 0)
        s->crc32 = crc_ieee(s->crc32, data, len);
    if ((kinds & 1u << S3_CRC32C) != 0)
        s->crc32c = crc32c(s->crc32c, data, len);
    if ((kinds & 1u << S3_CRC64NVME) != 0)
        s->crc64 = crc_nvme(s->crc64, data, len);
    for (unsigned kind = 0; kind < S3_SUM_COUNT; kind++) {
        if ((kinds & 1u << kind) != 0 && s->hash[kind] != NULL)
            check(gnutls_hash(s->hash[kind], data, len) == 0);
    }
}

void s3_sums_add(struct s3_sums *s, const void *data, size_t len)
{
    s3_sums_add_to(s, s->kinds, data, len);
}

/* A CRC is a big-endian number of info.len bytes. */
static void crc_put(enum s3_sum_kind kind, uint64_t crc, uint8_t digest[S3_SUM_MAX])
{
    crc = htobe64(crc << (64 - 8 * s3_sum_info[kind].len));
    memcpy(digest, &crc, s3_sum_info[kind].len);
}

static uint64_t crc_get(enum s3_sum_kind kind, const uint8_t digest[S3_SUM_MAX])
{
    uint64_t crc = 0;

    memcpy(&crc, digest, s3_sum_info[kind].len);
    return be64toh(crc) >> (64 - 8 * s3_sum_info[kind].len);
}

void s3_sums_end(struct s3_sums *s, enum s3_sum_kind kind, uint8_t digest[S3_SUM_MAX])
{
    check(is_wanted(s, kind));
    if (s->hash[kind] != NULL)
        gnutls_hash_output(s->hash[kind], digest);
    else
        crc_put(kind,
                kind == S3_CRC32    ? s->crc32
                : kind == S3_CRC32C ? s->crc32c
                                    : s->crc64,
                digest);
}

/* ---- Of parts ---- */

void s3_sum_join(enum s3_sum_kind kind, uint8_t total[S3_SUM_MAX], const uint8_t next[S3_SUM_MAX],
                 uint64_t len)
{
    const uint64_t a = crc_get(kind, total), b = crc_get(kind, next);

    check(s3_sum_info[kind].can_join);
    crc_put(kind,
            kind == S3_CRC32    ? crc_ieee_join((uint32_t)a, (uint32_t)b, len)
            : kind == S3_CRC32C ? crc_32c_join((uint32_t)a, (uint32_t)b, len)
                                : crc_nvme_join(a, b, len),
            total);
}

/* ---- Text: base64 of RFC 4648, section 4 ---- */

static const char base64_digits[] =
    "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

void s3_sum_put(enum s3_sum_kind kind, const uint8_t digest[S3_SUM_MAX], char out[S3_SUM_TEXT_SIZE])
{
    const uint32_t len = s3_sum_info[kind].len;

    for (uint32_t i = 0; i < len; i += 3) {
        uint32_t bits = (uint32_t)digest[i] << 16;
        bits |= i + 1 < len ? (uint32_t)digest[i + 1] << 8 : 0;
        bits |= i + 2 < len ? digest[i + 2] : 0;
        *out++ = base64_digits[bits >> 18];
        *out++ = base64_digits[bits >> 12 & 63];
        *out++ = i + 1 < len ? base64_digits[bits >> 6 & 63] : '=';
        *out++ = i + 2 < len ? base64_digits[bits & 63] : '=';
    }
    *out = '\0';
}

/* What would not be written like this is refused, so a digest has one text only. */
bool s3_sum_parse(enum s3_sum_kind kind, struct slice text, uint8_t digest[S3_SUM_MAX])
{
    const uint32_t len = s3_sum_info[kind].len;
    char again[S3_SUM_TEXT_SIZE];
    const char *p = text.base;
    uint32_t bits = 0;

    if (text.len != (len + 2) / 3 * 4)
        return false;
    for (uint32_t i = 0, done = 0; done < len; i++) {
        const char *digit = p[i] == '\0' ? NULL : strchr(base64_digits, p[i]);
        if (digit == NULL)
            return false;
        bits = bits << 6 | (uint32_t)(digit - base64_digits);
        if (i % 4 != 0)
            digest[done++] = (uint8_t)(bits >> (6 - 2 * (i % 4)));
    }
    s3_sum_put(kind, digest, again);
    return memcmp(again, p, text.len) == 0;
}

bool s3_sum_kind_parse(struct slice name, enum s3_sum_kind *out)
{
    for (enum s3_sum_kind kind = 0; kind < S3_SUM_COUNT; kind++) {
        const char *own = s3_sum_info[kind].name;
        if (name.len == strlen(own) && strncasecmp(name.base, own, name.len) == 0) {
            *out = kind;
            return true;
        }
    }
    return false;
}

enum s3_error s3_sum_of_headers(const struct s3_pairs *headers, bool *has, enum s3_sum_kind *kind,
                                uint8_t digest[S3_SUM_MAX])
{
    *has = false;
    for (enum s3_sum_kind k = 0; k < S3_SUM_COUNT; k++) {
        struct slice text = s3_header(headers, s3_sum_info[k].header);
        if (text.base == NULL)
            continue;
        if (*has || !s3_sum_parse(k, text, digest))
            return *has ? S3_INVALID_REQUEST : S3_BAD_DIGEST;
        *has = true;
        *kind = k;
    }
    return S3_OK;
}
