/*
 * The checksums of S3, run over data as they pass, and those of objects that were uploaded in
 * parts. Digests are big-endian bytes, as S3 writes them in base64 (S3 User Guide, "Checking object
 * integrity").
 */

#ifndef GW_S3_SUM_H
#define GW_S3_SUM_H

#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>

#include "gw/s3/protocol/http.h"

enum s3_sum_kind {
    S3_MD5, /* also of Content-MD5 and ETags */
    S3_CRC32,
    S3_CRC32C,
    S3_CRC64NVME,
    S3_SHA1,
    S3_SHA256,
    S3_SHA512,
    S3_SUM_COUNT
};

enum { S3_SUM_MAX = 64, S3_SUM_TEXT_SIZE = 89 }; /* base64 of 64 bytes, and the terminator */

struct s3_sum_info {
    const char *name;    /* CRC32: of x-amz-checksum-algorithm, and in ChecksumCRC32 */
    const char *header;  /* x-amz-checksum-crc32 */
    const char *element; /* ChecksumCRC32, in XML */
    uint32_t len;        /* of a digest, in bytes */
    bool can_join;       /* a CRC: s3_sum_join() */
};

extern const struct s3_sum_info s3_sum_info[S3_SUM_COUNT];

/* ---- Of data ---- */

/* Several at once. */
struct s3_sums {
    unsigned kinds; /* 1 << S3_MD5 | ... */
    uint32_t crc32, crc32c;
    uint64_t crc64;
    gnutls_hash_hd_t hash[S3_SUM_COUNT]; /* NULL: not wanted, or a CRC */
};

void s3_sums_init(struct s3_sums *s, unsigned kinds);
void s3_sums_deinit(struct s3_sums *s); /* may be called twice */
void s3_sums_add(struct s3_sums *s, const void *data, size_t len);
/* Only to those among `kinds`. Different kinds may be added to by different threads at once. */
void s3_sums_add_to(struct s3_sums *s, unsigned kinds, const void *data, size_t len);

/* The digest of all that was added; info.len bytes. Once for each kind, then nothing is added. */
void s3_sums_end(struct s3_sums *s, enum s3_sum_kind kind, uint8_t digest[S3_SUM_MAX]);

/* ---- Of parts ----
 *
 * COMPOSITE: the sum over the parts' digests, one behind the other: run struct s3_sums over them,
 * and write "-COUNT" behind the text. An ETag of parts is that of their MD5.
 * FULL_OBJECT: the sum of all data, which CRCs alone can give without reading them again.
 */

/* total: the CRC of some data, becomes that of these with `len` bytes behind them whose CRC is
 * `next`. To begin: a total of zeros. */
void s3_sum_join(enum s3_sum_kind kind, uint8_t total[S3_SUM_MAX], const uint8_t next[S3_SUM_MAX],
                 uint64_t len);

/* ---- Text ---- */

void s3_sum_put(enum s3_sum_kind kind, const uint8_t digest[S3_SUM_MAX],
                char out[S3_SUM_TEXT_SIZE]);
bool s3_sum_parse(enum s3_sum_kind kind, struct slice text, uint8_t digest[S3_SUM_MAX]);

/* "CRC32", without case. False: there is none of this name. */
bool s3_sum_kind_parse(struct slice name, enum s3_sum_kind *out);

/*
 * The x-amz-checksum-... header of a request, if it has one: *has. S3_INVALID_REQUEST: several.
 * S3_BAD_DIGEST: it is no such digest. Content-MD5 is asked for with s3_header() and s3_sum_parse()
 * (S3_INVALID_DIGEST). A digest that the data do not have is S3_BAD_DIGEST.
 */
enum s3_error s3_sum_of_headers(const struct s3_pairs *headers, bool *has, enum s3_sum_kind *kind,
                                uint8_t digest[S3_SUM_MAX]);

#endif /* GW_S3_SUM_H */
