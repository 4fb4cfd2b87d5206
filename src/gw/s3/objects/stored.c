#include <string.h>
#include <strings.h>

#include "gw/s3/internal.h"

/* User metadata: the limit of S3. */
enum { META_MAX = 2048 };

static const char *const kept[] = {"content-type",
                                   "cache-control",
                                   "content-disposition",
                                   "content-encoding",
                                   "content-language",
                                   "expires",
                                   "x-amz-website-redirect-location"};

static const char meta_prefix[] = "x-amz-meta-";

enum s3_step s3_stored_add(struct s3_request *r, struct slice name, struct slice value)
{
    uint8_t *p = r->stored + r->stored_len;

    if (4 + name.len + value.len > sizeof(r->stored) - r->stored_len)
        return s3_refuse(r, S3_METADATA_TOO_LARGE, NULL);
    put_u16(p, (uint16_t)name.len);
    put_u16(p + 2, (uint16_t)value.len);
    for (size_t i = 0; i < name.len; i++) {
        char c = ((const char *)name.base)[i];
        p[4 + i] = (uint8_t)(c >= 'A' && c <= 'Z' ? c + 'a' - 'A' : c);
    }
    memcpy(p + 4 + name.len, value.base, value.len);
    r->stored_len += 4 + name.len + value.len;
    return S3_GO_ON;
}

void s3_stored_drop_sums(struct s3_request *r)
{
    const struct slice all = {r->stored, r->stored_len};
    struct slice name, value;

    r->stored_len = 0;
    for (size_t from = 0, at = 0; pairs_next(all, &at, &name, &value); from = at) {
        if (slice_starts_with(name, s3_slice("x-amz-checksum-")))
            continue;
        memmove(r->stored + r->stored_len, r->stored + from, at - from);
        r->stored_len += at - from;
    }
}

struct slice s3_stored_find(struct slice stored, const char *name)
{
    return pairs_find(stored, s3_slice(name));
}

bool s3_stored_sum(struct slice stored, enum s3_sum_kind *kind, struct slice *text)
{
    for (enum s3_sum_kind k = 0; k < S3_SUM_COUNT; k++) {
        *text = s3_stored_find(stored, s3_sum_info[k].header);
        if (text->base != NULL) {
            *kind = k;
            return true;
        }
    }
    return false;
}

enum s3_step s3_sum_choose(struct s3_request *r, struct slice algorithm, enum s3_sum_kind *kind)
{
    return s3_sum_kind_parse(algorithm, kind) ? S3_GO_ON : s3_refuse(r, S3_UNKNOWN_CHECKSUM, NULL);
}

static bool is_meta(struct slice name)
{
    return name.len > sizeof(meta_prefix) - 1 &&
           strncasecmp(name.base, meta_prefix, sizeof(meta_prefix) - 1) == 0;
}

static bool is_kept(struct slice name)
{
    for (size_t i = 0; i < COUNT_OF(kept); i++) {
        if (name.len == strlen(kept[i]) && strncasecmp(name.base, kept[i], name.len) == 0)
            return true;
    }
    return is_meta(name);
}

static bool is_chunking(struct slice encoding)
{
    static const char chunking[] = "aws-chunked";

    return encoding.len == sizeof(chunking) - 1 &&
           strncasecmp(encoding.base, chunking, encoding.len) == 0;
}

/* "aws-chunked" is how the body travelled, and no property of the object. Some put it before the
 * object's own encodings, some behind them. */
static struct slice without_one_chunking(struct slice encodings)
{
    struct slice rest = encodings;
    struct slice first = s3_slice_trim(s3_slice_cut(&rest, ','));
    const char *base = encodings.base;
    const char *comma = encodings.len > 0 ? memrchr(base, ',', encodings.len) : NULL;

    if (is_chunking(first))
        return s3_slice_trim(rest);
    if (comma == NULL)
        return encodings;
    size_t before = (size_t)(comma - base);
    return is_chunking(s3_slice_trim((struct slice){comma + 1, encodings.len - before - 1}))
               ? s3_slice_trim((struct slice){base, before})
               : encodings;
}

static struct slice without_chunking(struct slice encodings)
{
    struct slice less = without_one_chunking(encodings);

    while (less.len < encodings.len) {
        encodings = less;
        less = without_one_chunking(encodings);
    }
    return encodings;
}

/* Others may refuse an answer that has it. */
static bool has_control(struct slice value)
{
    const uint8_t *p = value.base;

    for (size_t i = 0; i < value.len; i++) {
        if ((p[i] < ' ' && p[i] != '\t') || p[i] == 0x7f)
            return true;
    }
    return false;
}

enum s3_step s3_stored_from_headers(struct s3_request *r)
{
    size_t meta_len = 0;

    for (uint32_t i = 0; i < r->headers.count; i++) {
        const struct s3_pair *h = &r->headers.at[i];
        struct slice value = h->value;
        if (!is_kept(h->name))
            continue;
        if (has_control(value))
            return s3_refuse(r, S3_INVALID_ARGUMENT, "A header contains a control character.");
        if (strncasecmp(h->name.base, "content-encoding", h->name.len) == 0)
            value = without_chunking(value);
        if (is_meta(h->name))
            meta_len += h->name.len - (sizeof(meta_prefix) - 1) + value.len;
        else if (value.len == 0)
            continue;
        if (meta_len > META_MAX)
            return s3_refuse(r, S3_METADATA_TOO_LARGE, NULL);
        if (s3_stored_add(r, h->name, value) == S3_REFUSED)
            return S3_REFUSED;
    }
    return S3_GO_ON;
}
