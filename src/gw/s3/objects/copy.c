#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/pool.h"
#include "gw/s3/internal.h"

/*
 * CopyObject and UploadPartCopy: the copy refers to the source's bytes, none are moved. The source
 * is looked at first, then copied if it is still the same. Only where the shard or the encryption differs are
 * the bytes read and written again, a buffer at a time.
 *
 *   NEW -> LOOKS -> (READS) -> COPIES
 *            +-> BEGINS -> FILLS <-> DRAINS -> COMMITS
 */

enum { NEW, LOOKS, READS, COPIES, BEGINS, FILLS, DRAINS, COMMITS };
enum { TRIES_MAX = 20, BUFFER_SIZE = 1 << 20 };

struct copy {
    struct s3_target source;
    struct bucket_request to; /* what the request says about its target */
    uint64_t source_version;  /* that was found */
    bool must_rewrite;        /* the target is on another shard, or an encrypted upload */
    uint64_t source_volume;   /* 0: not known yet */
    char *buffer;
    size_t filled, drained;
    uint32_t tries;
    bool wants_sum; /* the client names one */
    enum s3_sum_kind sum_kind;
    uint8_t sum[S3_SUM_MAX];
};

static bool copies_tags(const struct s3_request *r)
{
    return r->op == &s3_op_copy &&
           !s3_slice_is(s3_header(&r->headers, "x-amz-tagging-directive"), "REPLACE");
}

static enum s3_step read_source(struct s3_request *r)
{
    struct copy *c = mem_zalloc(sizeof(*c));
    r->more = c;
    if (r->body.len > 0)
        return s3_refuse(r, S3_INVALID_REQUEST, "A copy request must not have a body.");
    r->meta.request.copies_tags = copies_tags(r);
    enum s3_error error =
        s3_copy_source_parse(&c->source, s3_header(&r->headers, "x-amz-copy-source"));
    if (error != S3_OK)
        return s3_refuse(r, error, NULL);
    struct slice version = s3_param(&c->source.params, "versionId");
    if (!s3_version_parse(version, &r->meta.request.source_version))
        return s3_refuse(r, S3_NO_SUCH_VERSION, NULL);
    if (!s3_bucket_name_is_valid(c->source.bucket))
        return s3_refuse(r, S3_INVALID_BUCKET_NAME, NULL);
    return S3_GO_ON;
}

/* For the questions that read the source. */
static void name_source(struct s3_request *r)
{
    const struct copy *c = r->more;
    struct bucket_request *q = &r->meta.request;

    q->action = ACTION_GET;
    r->key.volume = c->source_volume;
    q->bucket = c->source.bucket;
    q->key = c->source.key;
    q->version = q->source_version;
    q->expected_owner = s3_header(&r->headers, "x-amz-source-expected-bucket-owner");
    q->attrs = (struct bucket_attrs){0};
    q->part = 0;
}

static enum s3_step look(struct s3_request *r)
{
    struct copy *c = r->more;

    if (r->state == NEW)
        c->to = r->meta.request;
    r->state = LOOKS;
    name_source(r);
    return s3_object_ask(r);
}

/* The source is in r->get. */
static enum s3_step take_source(struct s3_request *r)
{
    const struct bucket_object *o = &r->get.object;

    const struct slice tags = r->meta.reply.attrs.tags;
    struct copy *c = r->more;

    if (s3_reply_check(r) == S3_REFUSED)
        return r->error == S3_METHOD_NOT_ALLOWED
                   ? s3_refuse(r, S3_INVALID_REQUEST, "A delete marker cannot be copied.")
                   : S3_REFUSED;
    if (copies_tags(r))
        c->to.attrs.tags =
            (struct slice){tags.len > 0 ? memcpy(r->tags, tags.base, tags.len) : NULL, tags.len};
    c->source_version = r->found.version;
    c->source_volume = r->key.volume;
    if (s3_object_keep(r) == S3_REFUSED || s3_unlock(r, &r->get.cipher, true) == S3_REFUSED)
        return S3_REFUSED;
    if (s3_copy_conditions_judge(&r->headers, &o->etag, o->modified_ns) != S3_PROCEED)
        return s3_refuse(r, S3_PRECONDITION_FAILED, NULL);
    return S3_GO_ON;
}

/* For the question that copies. */
static void name_both(struct s3_request *r)
{
    const struct copy *c = r->more;
    struct bucket_request *q = &r->meta.request;

    *q = c->to;
    r->key.volume = r->put.volume; /* 0 unless it has a content there */
    if (s3_cipher_mode(&r->put.cipher) != S3_PLAIN)
        q->attrs.cipher = (struct slice){r->put.cipher.stored, S3_CIPHER_STORED};
    q->source_bucket = c->source.bucket;
    q->source_key = c->source.key;
    q->source_id = r->get.object.id;
}

/* Somebody has replaced the source since: what was judged is not what would be copied. */
static bool must_look_again(struct s3_request *r)
{
    struct copy *c = r->more;

    c->must_rewrite = r->key.volume != c->source_volume;
    return r->meta.result == 0 && r->meta.reply.status == -ESTALE && ++c->tries < TRIES_MAX;
}

static enum s3_step answer(struct s3_request *r, const char *root, const struct bucket_etag *etag)
{
    struct slice stored = {r->stored, r->stored_len}, sum;
    struct s3_xml_out out;
    char text[S3_ETAG_SIZE];
    enum s3_sum_kind kind;

    s3_xml_out_init(&out, S3_XML_BODY_MAX, root);
    s3_date_iso(r->meta.reply.object.modified_ns, text);
    s3_xml_put_str(&out, "LastModified", text);
    s3_etag_put(etag, text);
    s3_xml_put_str(&out, "ETag", text);
    if (s3_stored_sum(stored, &kind, &sum)) {
        struct slice type = s3_stored_find(stored, "x-amz-checksum-type");
        s3_xml_put(&out, s3_sum_info[kind].element, sum);
        if (r->op == &s3_op_copy)
            s3_xml_put(&out, "ChecksumType", type.base != NULL ? type : s3_slice("FULL_OBJECT"));
    }
    if (s3_answer_xml(r, &out, root) == S3_REFUSED)
        return S3_REFUSED;
    const struct copy *c = r->more;
    if (c->source_version != 0)
        s3_answer_header(r, "x-amz-copy-source-version-id",
                         s3_version_text(c->source_version, text));
    return S3_GO_ON;
}

/* ---- Rewriting ---- */

/* r->stored has the target's headers, without a checksum. */
static enum s3_step rewrite_begin(struct s3_request *r, uint64_t from, uint64_t len)
{
    struct copy *c = r->more;

    if (len > BUCKET_CONTENT_MAX)
        return s3_refuse(r, S3_INVALID_REQUEST, "More than 5 GiB must be copied in parts.");
    if (s3_count_as_heavy(r, S3_REWRITES) == S3_REFUSED)
        return S3_REFUSED;
    c->buffer = mem_zalloc(BUFFER_SIZE);
    r->get.at = r->get.end = from;
    r->put.size = len;
    r->put.is_fast = true;
    name_both(r);
    r->state = BEGINS;
    return s3_put_begin(r, len > 0 ? len : 1);
}

/* A part gets the checksum of its upload. */
static enum s3_step rewrite_begun(struct s3_request *r, const struct copy *c)
{
    if (s3_put_begun(r) == S3_REFUSED)
        return S3_REFUSED;
    const struct slice of_upload =
        s3_stored_find(r->meta.reply.object.headers, "x-amz-checksum-algorithm");
    if (!s3_sum_kind_parse(of_upload, &r->put.sum_kind))
        r->put.sum_kind = c->wants_sum ? c->sum_kind : S3_CRC64NVME;
    s3_sums_deinit(&r->body.sums);
    s3_sums_init(&r->body.sums, 1U << S3_MD5 | 1U << r->put.sum_kind);
    return S3_GO_ON;
}

static enum s3_step drain(struct s3_request *r, struct copy *c)
{
    while (c->drained < c->filled && r->error == S3_OK) {
        const size_t room = s3_put_room(r), left = c->filled - c->drained;
        const struct slice data = {c->buffer + c->drained, room < left ? room : left};
        if (room == 0)
            return r->error == S3_OK ? S3_WAIT : S3_REFUSED;
        c->drained += data.len;
        r->body.len += data.len;
        s3_put_add(r, data);
    }
    s3_put_end(r);
    return r->error == S3_OK ? s3_put_flush(r) : S3_REFUSED;
}

static enum s3_step next_buffer(struct s3_request *r, struct copy *c)
{
    const uint64_t left = r->put.size - r->body.len;

    c->filled = c->drained = 0;
    r->get.end += left < BUFFER_SIZE ? left : BUFFER_SIZE;
    r->state = left > 0 ? FILLS : COMMITS;
    if (left > 0) {
        name_source(r);
        return s3_client_has_closed(r) ? s3_refuse(r, S3_CLIENT_GONE, NULL) : S3_GO_ON;
    }
    s3_sums_end(&r->body.sums, S3_MD5, r->body.digests[S3_MD5]);
    if (r->put.sum_kind != S3_MD5)
        s3_sums_end(&r->body.sums, r->put.sum_kind, r->body.digests[r->put.sum_kind]);
    name_both(r);
    return S3_GO_ON;
}

/* Reading and writing take turns, since they share the request's pieces. */
static enum s3_step rewrite(struct s3_request *r, enum bucket_op op, const char *root)
{
    struct copy *c = r->more;
    enum s3_step step = S3_GO_ON;

    while (step == S3_GO_ON && r->state != COMMITS) {
        if (r->state == FILLS) {
            step = s3_object_read(r, c->buffer, &c->filled);
            r->state = step == S3_GO_ON ? DRAINS : FILLS;
            continue;
        }
        step = r->state == BEGINS ? rewrite_begun(r, c) : drain(r, c);
        if (step == S3_GO_ON)
            step = next_buffer(r, c);
    }
    if (step == S3_GO_ON)
        step = s3_put_commit(r, op);
    return step == S3_GO_ON ? answer(r, root, &r->meta.request.object.etag) : step;
}

/* ---- CopyObject ---- */

static bool replaces_headers(const struct s3_request *r)
{
    return s3_slice_is(s3_header(&r->headers, "x-amz-metadata-directive"), "REPLACE");
}

/* In r->stored: the source's checksum, which stays true, behind the client's headers, if he gives
 * them. */
static enum s3_step keep_sum(struct s3_request *r, bool with_headers)
{
    struct slice source = {r->stored, r->stored_len}, text;
    struct slice type = s3_stored_find(source, "x-amz-checksum-type");
    enum s3_sum_kind kind;
    char sum[2][S3_SUM_TEXT_SIZE + sizeof("-10000")] = {"", ""};

    bool has_sum =
        s3_stored_sum(source, &kind, &text) && s3_slice_copy(text, sum[0], sizeof(sum[0]));
    bool has_type = type.base != NULL && s3_slice_copy(type, sum[1], sizeof(sum[1]));
    r->stored_len = 0;
    if (with_headers && s3_stored_from_headers(r) == S3_REFUSED)
        return S3_REFUSED;
    if (has_sum &&
        s3_stored_add(r, s3_slice(s3_sum_info[kind].header), s3_slice(sum[0])) == S3_REFUSED)
        return S3_REFUSED;
    return has_type ? s3_stored_add(r, s3_slice("x-amz-checksum-type"), s3_slice(sum[1]))
                    : S3_GO_ON;
}

static enum s3_step read_algorithm(struct s3_request *r)
{
    struct slice name = s3_header(&r->headers, "x-amz-checksum-algorithm");
    struct copy *c = r->more;

    c->wants_sum = name.base != NULL;
    return c->wants_sum ? s3_sum_choose(r, name, &c->sum_kind) : S3_GO_ON;
}

/* The source has another checksum than the copy is to have, or one of its parts. */
static bool must_read(const struct s3_request *r)
{
    const struct copy *c = r->more;
    const struct slice stored = r->get.object.headers;
    enum s3_sum_kind kind;
    struct slice text;

    return c->wants_sum &&
           (!s3_stored_sum(stored, &kind, &text) || kind != c->sum_kind ||
            s3_slice_is(s3_stored_find(stored, "x-amz-checksum-type"), "COMPOSITE"));
}

/* In r->stored: the headers of the copy, without a checksum. */
static enum s3_step store_headers(struct s3_request *r)
{
    s3_stored_drop_sums(r);
    if (!replaces_headers(r))
        return S3_GO_ON;
    r->stored_len = 0;
    return s3_stored_from_headers(r);
}

/* … with the one that was read for it. */
static enum s3_step store_new_sum(struct s3_request *r)
{
    const struct copy *c = r->more;
    char text[S3_SUM_TEXT_SIZE];

    if (store_headers(r) == S3_REFUSED)
        return S3_REFUSED;
    s3_sum_put(c->sum_kind, c->sum, text);
    return s3_stored_add(r, s3_slice(s3_sum_info[c->sum_kind].header), s3_slice(text));
}

static enum s3_step ask_copy(struct s3_request *r, bool set_headers)
{
    struct bucket_request *q = &r->meta.request;

    q->set_headers = set_headers;
    q->object.headers = (struct slice){r->stored, set_headers ? r->stored_len : 0};
    r->state = COPIES;
    return s3_ask(r, BUCKET_COPY);
}

static enum s3_step read_for_sum(struct s3_request *r)
{
    struct copy *c = r->more;
    enum s3_step step = s3_object_sum(r, c->sum_kind, c->sum);

    if (step == S3_REFUSED && r->error == S3_NO_SUCH_KEY && ++c->tries < TRIES_MAX) {
        r->error = S3_OK; /* another one may have taken its place */
        return look(r);
    }
    if (step != S3_GO_ON)
        return step;
    name_both(r);
    return store_new_sum(r) == S3_REFUSED ? S3_REFUSED : ask_copy(r, true);
}

static bool is_onto_itself(const struct s3_request *r)
{
    const struct copy *c = r->more;
    const struct s3_target *t = &r->target;

    return c->source.bucket.len == t->bucket.len && c->source.key.len == t->key.len &&
           memcmp(c->source.bucket.base, t->bucket.base, t->bucket.len) == 0 &&
           memcmp(c->source.key.base, t->key.base, t->key.len) == 0;
}

/* Once the source was looked at: the default encryption of its bucket counts as asked for. */
static bool changes_something(const struct s3_request *r)
{
    return replaces_headers(r) || r->meta.request.source_version != 0 ||
           r->meta.reply.must_encrypt || s3_cipher_mode(&r->put.cipher) != S3_PLAIN ||
           s3_header(&r->headers, "x-amz-storage-class").base != NULL;
}

/* S3_GO_ON: the copy can share the source's bytes, and has their key. SSE-S3 is inherited. */
static enum s3_step share_or_rewrite(struct s3_request *r)
{
    enum s3_cipher_mode from = s3_cipher_mode(&r->get.cipher), to = s3_cipher_mode(&r->put.cipher);

    if (is_onto_itself(r) && !changes_something(r))
        return s3_refuse(r, S3_INVALID_REQUEST,
                         "This copy request is illegal because it is trying to copy an object "
                         "to itself without changing the object's metadata.");
    if (from == S3_SSE_S3 && to == S3_PLAIN)
        to = from;
    if (from == to && !((const struct copy *)r->more)->must_rewrite)
        return from == S3_PLAIN ? S3_GO_ON : s3_encrypt(r, from, &r->get.cipher);
    if (store_headers(r) == S3_REFUSED || (to != S3_PLAIN && s3_encrypt(r, to, NULL) == S3_REFUSED))
        return S3_REFUSED;
    return rewrite_begin(r, 0, r->get.object.size);
}

static enum s3_step copy_run(struct s3_request *r)
{
    if (r->state >= BEGINS)
        return rewrite(r, BUCKET_PUT, "CopyObjectResult");
    if (r->state == NEW) {
        if (read_source(r) == S3_REFUSED || s3_put_conditions(r) == S3_REFUSED ||
            read_algorithm(r) == S3_REFUSED || s3_attrs_take_headers(r) == S3_REFUSED)
            return S3_REFUSED;
        return look(r);
    }
    if (r->state == LOOKS) {
        const enum s3_step step = take_source(r) == S3_REFUSED ? S3_REFUSED : share_or_rewrite(r);
        if (step != S3_GO_ON)
            return step;
        if (must_read(r)) {
            s3_object_sum_begin(r, ((struct copy *)r->more)->sum_kind);
            r->state = READS;
        } else {
            name_both(r);
            if (replaces_headers(r) && keep_sum(r, true) == S3_REFUSED)
                return S3_REFUSED;
            return ask_copy(r, replaces_headers(r));
        }
    }
    if (r->state == READS)
        return read_for_sum(r);
    if (s3_must_encrypt(r))
        return s3_encrypt(r, S3_SSE_S3, NULL) == S3_REFUSED ? S3_REFUSED : look(r);
    if (must_look_again(r))
        return look(r);
    if (s3_reply_check(r) == S3_REFUSED)
        return S3_REFUSED;
    return answer(r, "CopyObjectResult", &r->get.object.etag);
}

/* ---- UploadPartCopy ---- */

/* A part's ETag is its MD5 only if all of an object is copied that has one. For any other range its
 * bytes would have to be read: it gets one that says which bytes of which object they are. */
static void make_etag(struct s3_request *r, struct bucket_etag *out)
{
    const struct bucket_object *o = &r->get.object;
    const struct bucket_request *q = &r->meta.request;
    uint8_t digest[S3_SUM_MAX], text[40];
    struct s3_sums sums;

    *out = o->etag;
    if (q->source_len == o->size && o->etag.parts == 0)
        return;
    memcpy(text, o->etag.md5, 16);
    put_u64(text + 16, o->id);
    put_u64(text + 24, q->source_from);
    put_u64(text + 32, q->source_len);
    s3_sums_init(&sums, 1u << S3_MD5);
    s3_sums_add(&sums, text, sizeof(text));
    s3_sums_end(&sums, S3_MD5, digest);
    s3_sums_deinit(&sums);
    memcpy(out->md5, digest, sizeof(out->md5));
    out->parts = 0;
}

static enum s3_step take_range(struct s3_request *r)
{
    struct slice range = s3_header(&r->headers, "x-amz-copy-source-range");
    struct bucket_request *q = &((struct copy *)r->more)->to;

    q->source_from = 0;
    q->source_len = r->get.object.size;
    if (range.base == NULL)
        return S3_GO_ON;
    enum s3_error error =
        s3_copy_range_parse(range, r->get.object.size, &q->source_from, &q->source_len);
    return error == S3_OK ? S3_GO_ON : s3_refuse(r, error, NULL);
}

static enum s3_step copy_part_run(struct s3_request *r)
{
    struct bucket_request *q = &r->meta.request;
    struct copy *c = r->more;

    if (r->state >= BEGINS)
        return rewrite(r, BUCKET_PART_PUT, "CopyPartResult");
    if (r->state == NEW) {
        if (read_source(r) == S3_REFUSED || s3_part_parse(r) == S3_REFUSED)
            return S3_REFUSED;
        return look(r);
    }
    if (r->state == LOOKS) {
        if (take_source(r) == S3_REFUSED || take_range(r) == S3_REFUSED ||
            keep_sum(r, false) == S3_REFUSED)
            return S3_REFUSED;
        if (c->must_rewrite || s3_cipher_mode(&r->get.cipher) != S3_PLAIN ||
            s3_has_customer_key(r)) {
            r->stored_len = 0;
            return rewrite_begin(r, c->to.source_from, c->to.source_len);
        }
        name_both(r);
        make_etag(r, &q->object.etag);
        q->object.size = q->source_len;
        if (q->source_len != r->get.object.size || r->get.object.etag.parts != 0)
            r->stored_len = 0; /* the sum of something else */
        q->object.headers = (struct slice){r->stored, r->stored_len};
        r->state = COPIES;
        return s3_ask(r, BUCKET_PART_COPY);
    }
    c->must_rewrite = s3_must_encrypt(r);
    if (c->must_rewrite || must_look_again(r))
        return look(r);
    if (s3_reply_check(r) == S3_REFUSED)
        return S3_REFUSED;
    return answer(r, "CopyPartResult", &q->object.etag);
}

static void copy_end(struct s3_request *r)
{
    struct copy *c = r->more;

    if (c != NULL)
        free(c->buffer);
    free(c);
}

const struct s3_op s3_op_copy = {.kind = S3_KIND_COPY, .run = copy_run, .end = copy_end};
const struct s3_op s3_op_copy_part = {.kind = S3_KIND_COPY, .run = copy_part_run, .end = copy_end};
