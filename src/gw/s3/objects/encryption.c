/*
 * Chooses the key with which an S3 request encrypts or decrypts an object, from the headers of
 * server-side encryption (SSE-S3 and SSE-C).
 */

#include "gw/s3/internal.h"

#define SSE        "x-amz-server-side-encryption"
#define SOURCE_SSE "x-amz-copy-source-server-side-encryption"

static_assert((int)S3_SSE_C == (int)BUCKET_CIPHER_SSE_C, "a bucket can block it");
static_assert((int)S3_SSE_S3 == (int)BUCKET_CIPHER_SSE_S3, "its owner rewraps it");

struct customer_headers {
    const char *algorithm, *key, *md5;
};

static const struct customer_headers own = {SSE "-customer-algorithm", SSE "-customer-key",
                                            SSE "-customer-key-MD5"};
static const struct customer_headers of_source = {
    SOURCE_SSE "-customer-algorithm", SOURCE_SSE "-customer-key", SOURCE_SSE "-customer-key-MD5"};

static bool has_customer_key(const struct s3_request *r, const struct customer_headers *names)
{
    return s3_header(&r->headers, names->algorithm).base != NULL ||
           s3_header(&r->headers, names->key).base != NULL ||
           s3_header(&r->headers, names->md5).base != NULL;
}

static enum s3_step read_customer_key(struct s3_request *r, const struct customer_headers *names,
                                      uint8_t key[S3_SUM_MAX])
{
    uint8_t claimed[S3_SUM_MAX], md5[16];

    /* In base64, a key looks like a SHA-256. */
    if (!s3_slice_is(s3_header(&r->headers, names->algorithm), "AES256") ||
        !s3_sum_parse(S3_SHA256, s3_header(&r->headers, names->key), key) ||
        !s3_sum_parse(S3_MD5, s3_header(&r->headers, names->md5), claimed))
        return s3_refuse(r, S3_INVALID_ARGUMENT,
                         "SSE-C needs the algorithm AES256, a 256-bit key, and the key's MD5.");
    check(gnutls_hash_fast(GNUTLS_DIG_MD5, key, S3_CIPHER_KEY, md5) == 0);
    return memcmp(md5, claimed, sizeof(md5)) == 0
               ? S3_GO_ON
               : s3_refuse(r, S3_INVALID_ARGUMENT, "The customer key does not match its MD5.");
}

static enum s3_step refuse_without_master(struct s3_request *r)
{
    return s3_refuse(
        r, S3_SERVICE_UNAVAILABLE,
        "The master key has not reached every node yet. Start or remove the nodes that are down.");
}

enum s3_step s3_encrypt(struct s3_request *r, enum s3_cipher_mode mode,
                        const struct s3_cipher *like)
{
    uint8_t customer[S3_SUM_MAX];

    if (mode == S3_SSE_S3 && !r->key.master.is_everywhere)
        return refuse_without_master(r);
    if (mode == S3_SSE_C && read_customer_key(r, &own, customer) == S3_REFUSED)
        return S3_REFUSED;
    if (like != NULL)
        r->put.cipher = *like;
    else
        s3_cipher_generate(&r->put.cipher);
    s3_cipher_wrap(&r->put.cipher, mode, mode == S3_SSE_C ? customer : r->key.master.key);
    r->meta.request.attrs.cipher = (struct slice){r->put.cipher.stored, S3_CIPHER_STORED};
    return S3_GO_ON;
}

enum s3_step s3_encrypt_as_asked(struct s3_request *r)
{
    const bool by_server = s3_header(&r->headers, SSE).base != NULL,
               by_customer = has_customer_key(r, &own);

    if (by_server && by_customer)
        return s3_refuse(r, S3_INVALID_ARGUMENT, "SSE-S3 and SSE-C cannot be combined.");
    return by_server || by_customer ? s3_encrypt(r, by_server ? S3_SSE_S3 : S3_SSE_C, NULL)
                                    : S3_GO_ON;
}

bool s3_must_encrypt(const struct s3_request *r)
{
    return r->meta.result == 0 && r->meta.reply.status == -EKEYREJECTED &&
           s3_cipher_mode(&r->put.cipher) == S3_PLAIN;
}

bool s3_has_customer_key(const struct s3_request *r)
{
    return has_customer_key(r, &own);
}

enum s3_step s3_unlock(struct s3_request *r, struct s3_cipher *c, bool is_source)
{
    const struct customer_headers *names = is_source ? &of_source : &own;
    const enum s3_cipher_mode mode = s3_cipher_mode(c);
    uint8_t customer[S3_SUM_MAX];

    if (r->op->kind == S3_KIND_GET && s3_header(&r->headers, SSE).base != NULL)
        return s3_refuse(r, S3_INVALID_ARGUMENT, SSE " is only for uploads.");
    if (has_customer_key(r, names) != (mode == S3_SSE_C))
        return s3_refuse(
            r, S3_INVALID_REQUEST,
            mode == S3_SSE_C
                ? "The object is encrypted with a customer key, which the request lacks."
                : "The object is not encrypted with a customer key.");
    if (mode == S3_PLAIN)
        return S3_GO_ON;
    if (mode != S3_SSE_C && !r->key.master.is_known)
        return refuse_without_master(r);
    if (mode != S3_SSE_C)
        return s3_cipher_unwrap(c, r->key.master.key) ||
                       s3_cipher_unwrap_any(c, r->key.master.others)
                   ? S3_GO_ON
                   : s3_refuse(r, S3_INTERNAL_ERROR,
                               "The object was encrypted with a different master key.");
    if (read_customer_key(r, names, customer) == S3_REFUSED)
        return S3_REFUSED;
    return s3_cipher_unwrap(c, customer)
               ? S3_GO_ON
               : s3_refuse(r, S3_INVALID_ARGUMENT,
                           "The object is encrypted with a different customer key.");
}

void s3_answer_encryption(struct s3_request *r, const struct s3_cipher *c)
{
    char md5[S3_SUM_TEXT_SIZE];

    if (s3_cipher_mode(c) != S3_PLAIN)
        s3_answer_header(r, s3_cipher_mode(c) == S3_SSE_C ? own.algorithm : SSE, "AES256");
    if (s3_cipher_mode(c) == S3_SSE_C &&
        s3_slice_copy(s3_header(&r->headers, own.md5), md5, sizeof(md5)))
        s3_answer_header(r, own.md5, md5);
}
