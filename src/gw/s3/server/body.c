#include <errno.h>
#include <stdlib.h>

#include "base/pool.h"
#include "gw/s3/protocol/form.h"
#include "gw/s3/internal.h"

/*
 * What comes in: out of its chunks, through the sums, to where the operation wants it. All that the
 * client says about its body is compared at its end, before anything comes of it.
 */

static bool is_chunked(enum s3_payload payload)
{
    return payload != S3_PAYLOAD_UNSIGNED && payload != S3_PAYLOAD_HASHED;
}

/* An operation that takes no body has nothing to compare a checksum with. */
static struct slice content_md5(const struct s3_request *r)
{
    return r->op->body != S3_BODY_NONE ? s3_header(&r->headers, "content-md5") : (struct slice){0};
}

/* The trailer can be one checksum, and nothing else. */
static enum s3_step find_trailer_sum(struct s3_request *r)
{
    struct slice announced = s3_header(&r->headers, "x-amz-trailer");

    if (announced.len == 0)
        return S3_GO_ON;
    if (r->put.has_sum || !r->body.is_chunked || memchr(announced.base, ',', announced.len) != NULL)
        return s3_refuse(r, S3_INVALID_REQUEST, "x-amz-trailer must announce the only checksum.");
    for (enum s3_sum_kind kind = 0; kind < S3_SUM_COUNT; kind++) {
        if (s3_chunked_expects(&r->body.chunked, s3_sum_info[kind].header)) {
            r->put.has_sum = true;
            r->put.sum_kind = kind;
            return S3_GO_ON;
        }
    }
    return s3_refuse(r, S3_UNKNOWN_CHECKSUM, NULL);
}

/* S3 asks for the checksum that is named here, which may have been lost on its way. */
static enum s3_step check_named_sum(struct s3_request *r)
{
    struct slice named = s3_header(&r->headers, "x-amz-sdk-checksum-algorithm");
    enum s3_sum_kind kind;

    if (named.base == NULL || r->op == &s3_op_complete)
        return S3_GO_ON;
    if (!r->put.has_sum)
        return s3_refuse(r, S3_INVALID_REQUEST,
                         "x-amz-sdk-checksum-algorithm names a checksum that is not there.");
    return s3_sum_kind_parse(named, &kind) && kind == r->put.sum_kind
               ? S3_GO_ON
               : s3_refuse(r, S3_BAD_DIGEST, NULL);
}

static enum s3_step find_sum(struct s3_request *r)
{
    uint8_t digest[S3_SUM_MAX];
    enum s3_error error = S3_OK;

    if (r->op != &s3_op_complete) /* there, the header is about the object */
        error = s3_sum_of_headers(&r->headers, &r->put.has_sum, &r->put.sum_kind, digest);
    if (error != S3_OK)
        return s3_refuse(r, error, NULL);
    return find_trailer_sum(r) == S3_REFUSED ? S3_REFUSED : check_named_sum(r);
}

static enum s3_step begin_chunks(struct s3_request *r)
{
    struct s3_body *b = &r->body;

    b->is_chunked = is_chunked(r->auth.payload);
    if (!b->is_chunked)
        return S3_GO_ON;
    enum s3_error error = s3_chunked_init(&b->chunked, &r->auth, &r->headers);
    return error == S3_OK ? S3_GO_ON : s3_refuse(r, error, NULL);
}

static enum s3_step begin_sums(struct s3_request *r)
{
    struct s3_body *b = &r->body;
    uint8_t digest[S3_SUM_MAX];
    const struct slice md5 = content_md5(r);

    if (r->op->body != S3_BODY_NONE && find_sum(r) == S3_REFUSED)
        return S3_REFUSED;
    if (md5.base != NULL && !s3_sum_parse(S3_MD5, md5, digest))
        return s3_refuse(r, S3_INVALID_DIGEST, NULL);
    b->has_sum = r->put.has_sum;
    if (!b->has_sum && r->op->body == S3_BODY_DATA) {
        r->put.has_sum = true; /* as S3 does, so that whoever reads the object can compare */
        r->put.sum_kind = S3_CRC64NVME;
    }
    if (r->put.has_sum)
        b->sums_wanted |= 1u << r->put.sum_kind;
    if (md5.base != NULL || r->op->body == S3_BODY_DATA)
        b->sums_wanted |= 1u << S3_MD5;
    if (r->auth.payload == S3_PAYLOAD_HASHED)
        b->sums_wanted |= 1u << S3_SHA256;
    s3_sums_init(&b->sums, b->sums_wanted);
    return S3_GO_ON;
}

enum s3_step s3_count_as_heavy(struct s3_request *r, enum s3_resource kind)
{
    return s3_charge(r, kind, r->key.volume, &r->heavy) ? S3_GO_ON
                                                        : s3_refuse(r, S3_SLOW_DOWN, NULL);
}

static size_t document_max(const struct s3_request *r)
{
    return r->route->setting == BUCKET_LIFECYCLE ? S3_LIFECYCLE_MAX : S3_DOCUMENT_MAX;
}

static enum s3_step begin_xml(struct s3_request *r)
{
    if (r->op->body != S3_BODY_XML && r->op->body != S3_BODY_DOCUMENT)
        return S3_GO_ON;
    if (s3_count_as_heavy(r, S3_DOCUMENTS) == S3_REFUSED)
        return S3_REFUSED;
    if (r->op->body == S3_BODY_XML)
        r->body.xml = s3_xml_open(r->op->xml);
    else
        r->body.document = mem_zalloc(document_max(r));
    return S3_GO_ON;
}

enum s3_step s3_body_begin(struct s3_request *r)
{
    if (begin_chunks(r) == S3_REFUSED || begin_sums(r) == S3_REFUSED)
        return S3_REFUSED;
    return begin_xml(r);
}

void s3_body_free(struct s3_request *r)
{
    struct s3_body *b = &r->body;

    if (b->is_chunked)
        s3_chunked_deinit(&b->chunked);
    s3_sums_deinit(&b->sums);
    s3_xml_close(b->xml);
    free(b->document);
    json_decref(b->tree);
    s3_refund(r->server, &r->heavy);
}

/* ---- Bytes ---- */

static enum s3_error decode(struct s3_body *b, struct slice *in, struct slice *out)
{
    if (b->is_chunked)
        return s3_chunked_feed(&b->chunked, in, out);
    if (b->form != NULL) {
        *out = s3_form_read_file(b->form, in);
        return S3_OK;
    }
    *out = *in;
    in->len = 0;
    return S3_OK;
}

static void deliver(struct s3_request *r, struct slice data)
{
    struct s3_body *b = &r->body;
    enum s3_error error = S3_OK;

    b->len += data.len;
    if (r->op->body == S3_BODY_DATA) {
        s3_put_add(r, data);
        return;
    }
    s3_sums_add(&b->sums, data.base, data.len);
    if (b->xml != NULL)
        error = s3_xml_feed(b->xml, data.base, data.len);
    else if (b->document != NULL && b->len > document_max(r))
        error = S3_MESSAGE_TOO_LONG;
    else if (b->document != NULL)
        memcpy(b->document + b->len - data.len, data.base, data.len);
    if (error != S3_OK)
        s3_refuse(r, error, NULL);
}

size_t s3_body_take(struct s3_request *r, const void *data, size_t len)
{
    struct slice rest = {data, len};

    if (r->body.form != NULL && r->error == S3_OK && s3_post_prepare(r, &rest) == S3_WAIT)
        return len - rest.len;
    size_t taken = len - rest.len;

    /* The rest of a body that is refused is read, because the answer comes behind it. */
    while (taken < len && r->error == S3_OK) {
        size_t room = r->op->body == S3_BODY_DATA ? s3_put_room(r) : len;
        struct slice in = {(const uint8_t *)data + taken, len - taken}, out;
        if (room == 0 && r->error == S3_OK)
            return taken;
        if (r->error != S3_OK)
            break;
        if (in.len > room)
            in.len = room;
        size_t before = in.len;
        enum s3_error error = decode(&r->body, &in, &out);
        taken += before - in.len;
        if (error != S3_OK)
            s3_refuse(r, error, NULL);
        else if (out.len > 0)
            deliver(r, out);
    }
    r->body.dropped += len - taken;
    return len;
}

/* ---- Its end ---- */

static enum s3_error compare_sum(const struct s3_body *b, enum s3_sum_kind kind, struct slice text)
{
    uint8_t claimed[S3_SUM_MAX];

    if (!s3_sum_parse(kind, text, claimed))
        return S3_INVALID_REQUEST;
    return memcmp(claimed, b->digests[kind], s3_sum_info[kind].len) == 0 ? S3_OK : S3_BAD_DIGEST;
}

static enum s3_error compare(struct s3_request *r)
{
    struct s3_body *b = &r->body;
    const struct slice md5 = content_md5(r);

    if (b->form != NULL && b->form->state != S3_FORM_END)
        return S3_MALFORMED_POST;
    if (r->put.is_open_ended)
        r->put.size = b->len;
    if (r->op->body == S3_BODY_DATA && b->len != r->put.size)
        return S3_INCOMPLETE_BODY;
    if (r->auth.payload == S3_PAYLOAD_HASHED &&
        memcmp(b->digests[S3_SHA256], r->auth.payload_sha256, 32) != 0)
        return S3_CONTENT_SHA256_MISMATCH;
    if (md5.base != NULL && compare_sum(b, S3_MD5, md5) != S3_OK)
        return S3_BAD_DIGEST;
    if (!b->has_sum)
        return S3_OK;
    const char *header = s3_sum_info[r->put.sum_kind].header;
    struct slice sum = s3_chunked_trailer(&b->chunked, header);
    if (sum.base == NULL)
        sum = s3_header(&r->headers, header);
    return compare_sum(b, r->put.sum_kind, sum);
}

enum s3_step s3_body_end(struct s3_request *r)
{
    struct s3_body *b = &r->body;

    s3_put_end(r);
    if (r->error != S3_OK)
        return S3_REFUSED;
    if (!s3_hash_is_idle(r))
        return S3_WAIT;
    enum s3_error error = b->is_chunked ? s3_chunked_end(&b->chunked) : S3_OK;
    for (enum s3_sum_kind kind = 0; kind < S3_SUM_COUNT; kind++) {
        if ((b->sums_wanted & 1u << kind) != 0)
            s3_sums_end(&b->sums, kind, b->digests[kind]);
    }
    if (error == S3_OK)
        error = compare(r);
    if (error == S3_OK && b->xml != NULL)
        error = s3_xml_end(b->xml, &b->said);
    if (error == S3_OK && b->document != NULL && b->len > 0 && r->route->root != NULL) {
        b->tree = s3_xml_tree((struct slice){b->document, b->len}, r->route->root);
        error = b->tree != NULL ? S3_OK : S3_MALFORMED_XML;
    }
    return error == S3_OK ? S3_GO_ON : s3_refuse(r, error, NULL);
}
