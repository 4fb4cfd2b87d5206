#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/pool.h"
#include "base/text.h"
#include "gw/s3/internal.h"

/*
 * Uploads in parts: begin, complete, abort. (put.c: a part; list.c: lists.)
 *
 * To complete one is to look at its parts page by page, as the client named them, and then to say
 * so in one transaction, which moves no data. It fails if another part has taken a place meanwhile.
 */

enum { NEW, ASKED };
enum { COMPLETE_NEW, COMPLETE_PARTS, COMPLETE_APPEARS, COMPLETE_WAS };
enum { PART_SIZE_MIN = 5 << 20 }; /* of all but the last */

static const char algorithm_header[] = "x-amz-checksum-algorithm";
static const char type_header[] = "x-amz-checksum-type";

/* ---- Ids ---- */

void s3_upload_id_put(uint64_t id, char out[S3_ID_SIZE])
{
    snprintf(out, S3_ID_SIZE, "%016llx", (unsigned long long)id);
}

bool s3_upload_id_parse(struct slice text, uint64_t *id)
{
    char copy[S3_ID_SIZE];
    uint64_t value;

    if (text.len != S3_ID_SIZE - 1)
        return false;
    memcpy(copy, text.base, text.len);
    copy[text.len] = '\0';
    if (!hex_decode(copy, &value, sizeof(value)) || be64toh(value) > INT64_MAX)
        return false;
    *id = be64toh(value);
    return true;
}

enum s3_step s3_upload_parse(struct s3_request *r)
{
    struct slice id = s3_param(&r->target.params, "uploadId");

    if (!s3_upload_id_parse(id, &r->meta.request.upload))
        return s3_refuse(r, S3_NO_SUCH_UPLOAD, NULL);
    return S3_GO_ON;
}

/* ---- Begin and abort ---- */

static enum s3_step store_algorithm(struct s3_request *r)
{
    struct slice algorithm = s3_header(&r->headers, algorithm_header);
    struct slice type = s3_header(&r->headers, type_header);
    enum s3_sum_kind kind;

    if (algorithm.base == NULL)
        return S3_GO_ON;
    if (s3_sum_choose(r, algorithm, &kind) == S3_REFUSED)
        return S3_REFUSED;
    if (type.base == NULL)
        type = s3_slice(kind == S3_CRC64NVME ? "FULL_OBJECT" : "COMPOSITE");
    bool is_full = s3_slice_is(type, "FULL_OBJECT");
    if ((!is_full && !s3_slice_is(type, "COMPOSITE")) || (is_full && !s3_sum_info[kind].can_join) ||
        (!is_full && kind == S3_CRC64NVME))
        return s3_refuse(r, S3_INVALID_REQUEST,
                         "This checksum type does not go with this algorithm.");
    if (s3_stored_add(r, s3_slice(algorithm_header), s3_slice(s3_sum_info[kind].name)) ==
        S3_REFUSED)
        return S3_REFUSED;
    return s3_stored_add(r, s3_slice(type_header), type);
}

static void answer_stored(struct s3_request *r, const char *name)
{
    char text[16];

    if (s3_slice_copy(s3_stored_find((struct slice){r->stored, r->stored_len}, name), text,
                      sizeof(text)) &&
        text[0] != '\0')
        s3_answer_header(r, name, text);
}

/* S3 has conditions only for the completion, but minio-go sends them only here. */
static enum s3_step upload_run(struct s3_request *r)
{
    struct s3_xml_out out;
    char id[S3_ID_SIZE];

    if (r->state == NEW) {
        if (s3_stored_from_headers(r) == S3_REFUSED || store_algorithm(r) == S3_REFUSED ||
            s3_attrs_take_headers(r) == S3_REFUSED || s3_put_conditions(r) == S3_REFUSED)
            return S3_REFUSED;
        r->meta.request.object.headers = (struct slice){r->stored, r->stored_len};
        r->state = ASKED;
        return s3_ask(r, BUCKET_UPLOAD);
    }
    if (s3_must_encrypt(r))
        return s3_encrypt(r, S3_SSE_S3, NULL) == S3_REFUSED ? S3_REFUSED : s3_ask(r, BUCKET_UPLOAD);
    if (s3_reply_check(r) == S3_REFUSED)
        return S3_REFUSED;
    s3_upload_id_put(r->meta.reply.upload, id);
    s3_xml_out_init(&out, S3_XML_BODY_MAX, "InitiateMultipartUploadResult");
    s3_xml_put(&out, "Bucket", r->target.bucket);
    s3_xml_put(&out, "Key", r->target.key);
    s3_xml_put_str(&out, "UploadId", id);
    if (s3_answer_xml(r, &out, "InitiateMultipartUploadResult") == S3_REFUSED)
        return S3_REFUSED;
    answer_stored(r, algorithm_header);
    answer_stored(r, type_header);
    return S3_GO_ON;
}

static enum s3_step abort_run(struct s3_request *r)
{
    if (r->state == NEW) {
        if (s3_upload_parse(r) == S3_REFUSED)
            return S3_REFUSED;
        r->state = ASKED;
        return s3_ask(r, BUCKET_ABORT);
    }
    return s3_reply_check(r) == S3_REFUSED ? S3_REFUSED : s3_answer_empty(r, 204);
}

/* ---- Complete ---- */

struct complete {
    uint32_t next; /* of the parts that the client named */
    uint64_t size;
    /* That any part had when the first page was read; 0: an older owner does not say. */
    uint64_t id_last;
    struct s3_sums etags;   /* over the parts' MD5 */
    struct s3_sums digests; /* over their checksums, if COMPOSITE */
    bool is_read, has_sum, is_full;
    bool is_free; /* nobody said which checksum: one that joins, if all parts have it */
    enum s3_sum_kind kind;
    uint8_t total[S3_SUM_MAX]; /* FULL_OBJECT */
};

/* Headers of the object are those that its upload began with. */
static enum s3_step read_upload(struct s3_request *r, struct complete *c)
{
    struct slice stored = r->meta.reply.object.headers, name, value;
    size_t at = 0;

    c->has_sum = s3_sum_kind_parse(s3_stored_find(stored, algorithm_header), &c->kind);
    c->is_free = !c->has_sum;
    c->is_full = c->is_free || s3_slice_is(s3_stored_find(stored, type_header), "FULL_OBJECT");
    while (pairs_next(stored, &at, &name, &value)) {
        if (!s3_slice_is(name, algorithm_header) && !s3_slice_is(name, type_header) &&
            s3_stored_add(r, name, value) == S3_REFUSED)
            return S3_REFUSED;
    }
    s3_sums_init(&c->etags, 1u << S3_MD5);
    s3_sums_init(&c->digests, c->has_sum && !c->is_full ? 1u << c->kind : 0);
    c->id_last = r->meta.reply.number;
    c->is_read = true;
    s3_cipher_load(&r->put.cipher, r->meta.reply.attrs.cipher);
    return s3_has_customer_key(r) ? s3_unlock(r, &r->put.cipher, false) : S3_GO_ON;
}

/* A part without the upload's checksum leaves the object without one. */
static enum s3_step add_sum(struct s3_request *r, struct complete *c,
                            const struct s3_xml_part *named, const struct bucket_entry *e)
{
    uint8_t digest[S3_SUM_MAX];
    enum s3_sum_kind kind;
    struct slice text;

    bool has = s3_stored_sum(e->object.headers, &kind, &text) && s3_sum_parse(kind, text, digest);
    if (named->has_sum &&
        (!has || kind != named->sum_kind || memcmp(digest, named->sum, s3_sum_info[kind].len) != 0))
        return s3_refuse(r, S3_INVALID_PART, NULL);
    if (c->is_free && c->next == 1 && has && s3_sum_info[kind].can_join) {
        c->has_sum = true;
        c->kind = kind;
    }
    c->has_sum = c->has_sum && has && kind == c->kind;
    if (c->has_sum && c->is_full)
        s3_sum_join(kind, c->total, digest, e->object.size);
    else if (c->has_sum)
        s3_sums_add(&c->digests, digest, s3_sum_info[kind].len);
    return S3_GO_ON;
}

static enum s3_step add_part(struct s3_request *r, struct complete *c, const struct bucket_entry *e)
{
    const struct s3_xml_said *said = r->body.said;
    const struct s3_xml_part *named = &said->parts[c->next];

    if (!s3_etag_is_equal(&named->etag, &e->object.etag))
        return s3_refuse(r, S3_INVALID_PART, NULL);
    if (c->id_last != 0 &&
        e->object.id > c->id_last) /* it would hide a new one on an earlier page */
        return s3_refuse(r, S3_INVALID_PART, NULL);
    if (c->next + 1 < said->count && e->object.size < PART_SIZE_MIN)
        return s3_refuse(r, S3_ENTITY_TOO_SMALL, NULL);
    if (e->object.id > r->meta.request.id)
        r->meta.request.id = e->object.id; /* a part that comes later has a higher one */
    r->meta.request.chosen[e->part / 8] |= (uint8_t)(1 << e->part % 8);
    s3_sums_add(&c->etags, e->object.etag.md5, sizeof(e->object.etag.md5));
    c->size += e->object.size;
    c->next++;
    return add_sum(r, c, named, e);
}

static enum s3_step read_parts(struct s3_request *r, struct complete *c)
{
    const struct s3_xml_said *said = r->body.said;
    struct bucket_entry e;
    size_t at = 0;

    while (c->next < said->count && bucket_entry_next(r->meta.reply.entries, &at, &e)) {
        r->meta.request.after_part = e.part;
        if (e.part > said->parts[c->next].number)
            break;
        if (e.part == said->parts[c->next].number && add_part(r, c, &e) == S3_REFUSED)
            return S3_REFUSED;
    }
    if (c->next == said->count || (r->meta.reply.more && e.part < said->parts[c->next].number))
        return S3_GO_ON;
    return s3_refuse(r, S3_INVALID_PART, NULL); /* they come in their order: it is not there */
}

/* What the client says of the object's checksum; it may leave out the number of parts. */
static enum s3_step compare_sum(struct s3_request *r, const struct complete *c, const char *text)
{
    struct slice type = s3_header(&r->headers, type_header);

    for (enum s3_sum_kind kind = 0; kind < S3_SUM_COUNT; kind++) {
        struct slice claimed = s3_header(&r->headers, s3_sum_info[kind].header);
        if (claimed.base == NULL)
            continue;
        if (!c->has_sum || kind != c->kind)
            return s3_refuse(r, S3_INVALID_REQUEST, "The upload has no checksum of this kind.");
        if (claimed.len < strcspn(text, "-") || claimed.len > strlen(text) ||
            memcmp(claimed.base, text, claimed.len) != 0)
            return s3_refuse(r, S3_BAD_DIGEST, NULL);
    }
    if (type.base != NULL && c->has_sum &&
        !s3_slice_is(type, c->is_full ? "FULL_OBJECT" : "COMPOSITE"))
        return s3_refuse(r, S3_INVALID_REQUEST, "The upload has a different checksum type.");
    return S3_GO_ON;
}

/* The text as in x-amz-checksum-...: of parts, with their number behind it. */
static enum s3_step store_sum(struct s3_request *r, struct complete *c)
{
    char text[S3_SUM_TEXT_SIZE + 8] = "";
    const char *header = s3_sum_info[c->kind].header;

    if (!c->has_sum)
        return compare_sum(r, c, text);
    if (!c->is_full)
        s3_sums_end(&c->digests, c->kind, c->total);
    s3_sum_put(c->kind, c->total, text);
    if (!c->is_full)
        snprintf(text + strlen(text), 8, "-%u", c->next);
    if (compare_sum(r, c, text) == S3_REFUSED ||
        s3_stored_add(r, s3_slice(header), s3_slice(text)) == S3_REFUSED)
        return S3_REFUSED;
    return s3_stored_add(r, s3_slice(type_header),
                         s3_slice(c->is_full ? "FULL_OBJECT" : "COMPOSITE"));
}

static enum s3_step check_size(struct s3_request *r, const struct complete *c)
{
    struct slice claimed = s3_header(&r->headers, "x-amz-mp-object-size");
    uint64_t size;

    if (claimed.base == NULL || (s3_slice_to_u64(claimed, &size) && size == c->size))
        return S3_GO_ON;
    return s3_refuse(r, S3_INVALID_REQUEST, "The parts do not add up to the declared size.");
}

static enum s3_step make_appear(struct s3_request *r, struct complete *c)
{
    struct bucket_object *o = &r->meta.request.object;
    uint8_t md5[S3_SUM_MAX];

    if (store_sum(r, c) == S3_REFUSED || check_size(r, c) == S3_REFUSED)
        return S3_REFUSED;
    s3_sums_end(&c->etags, S3_MD5, md5);
    memcpy(o->etag.md5, md5, sizeof(o->etag.md5));
    o->etag.parts = (uint16_t)c->next;
    o->size = c->size;
    o->headers = (struct slice){r->stored, r->stored_len};
    r->state = COMPLETE_APPEARS;
    return s3_ask(r, BUCKET_COMPLETE);
}

static void put_location(struct s3_request *r, struct s3_xml_out *out)
{
    struct slice host = s3_header(&r->headers, "host");
    size_t path_len = strcspn(r->uri, "?"), size = sizeof("https://") + host.len + path_len;
    char *text = mem_zalloc(size);

    snprintf(text, size, "http%s://%.*s%.*s", r->server->config.is_https ? "s" : "", (int)host.len,
             (const char *)host.base, (int)path_len, r->uri);
    s3_xml_put_str(out, "Location", text);
    free(text);
}

static enum s3_step answer_complete(struct s3_request *r)
{
    struct slice stored = {r->stored, r->stored_len}, sum;
    struct s3_xml_out out;
    char etag[S3_ETAG_SIZE];
    enum s3_sum_kind kind;

    s3_etag_put(&r->meta.request.object.etag, etag);
    s3_xml_out_init(&out, S3_XML_BODY_MAX, "CompleteMultipartUploadResult");
    put_location(r, &out);
    s3_xml_put(&out, "Bucket", r->target.bucket);
    s3_xml_put(&out, "Key", r->target.key);
    s3_xml_put_str(&out, "ETag", etag);
    if (s3_stored_sum(stored, &kind, &sum)) {
        s3_xml_put(&out, s3_sum_info[kind].element, sum);
        s3_xml_put(&out, "ChecksumType", s3_stored_find(stored, type_header));
    }
    return s3_answer_xml(r, &out, "CompleteMultipartUploadResult");
}

static enum s3_step ask_parts(struct s3_request *r)
{
    r->meta.request.count = BUCKET_PARTS_MAX;
    return s3_ask(r, BUCKET_PARTS);
}

/* The upload is not there (any more). */
static enum s3_step ask_whether_it_was(struct s3_request *r)
{
    const struct s3_xml_said *said = r->body.said;
    struct bucket_etag *etag = &r->meta.request.object.etag;
    uint8_t md5[S3_SUM_MAX];
    struct s3_sums sums;

    s3_sums_init(&sums, 1u << S3_MD5);
    for (uint32_t i = 0; i < said->count; i++)
        s3_sums_add(&sums, said->parts[i].etag.md5, sizeof(said->parts[i].etag.md5));
    s3_sums_end(&sums, S3_MD5, md5);
    s3_sums_deinit(&sums);
    memcpy(etag->md5, md5, sizeof(etag->md5));
    etag->parts = (uint16_t)said->count;
    r->state = COMPLETE_WAS;
    return s3_object_ask(r);
}

static enum s3_step answer_whether_it_was(struct s3_request *r)
{
    if (r->meta.result == 0 &&
        (r->meta.reply.status != 0 ||
         r->meta.reply.object.id < r->meta.request.upload || /* older */
         !s3_etag_is_equal(&r->meta.reply.object.etag, &r->meta.request.object.etag)))
        return s3_refuse(r, S3_NO_SUCH_UPLOAD, NULL);
    return s3_object_keep(r) == S3_REFUSED ? S3_REFUSED : answer_complete(r);
}

static enum s3_step complete_run(struct s3_request *r)
{
    struct complete *c = r->more;

    if (r->state == COMPLETE_NEW) {
        if (s3_upload_parse(r) == S3_REFUSED || s3_put_conditions(r) == S3_REFUSED)
            return S3_REFUSED;
        r->more = mem_zalloc(sizeof(*c));
        r->state = COMPLETE_PARTS;
        return ask_parts(r);
    }
    if (r->state == COMPLETE_WAS)
        return answer_whether_it_was(r);
    if (r->meta.result == 0 && r->meta.reply.status == -ESRCH)
        return ask_whether_it_was(r);
    if (s3_reply_check(r) == S3_REFUSED)
        return S3_REFUSED;
    if (r->state == COMPLETE_APPEARS)
        return answer_complete(r);
    if (!c->is_read && read_upload(r, c) == S3_REFUSED)
        return S3_REFUSED;
    if (read_parts(r, c) == S3_REFUSED)
        return S3_REFUSED;
    return c->next < r->body.said->count ? ask_parts(r) : make_appear(r, c);
}

static void complete_end(struct s3_request *r)
{
    struct complete *c = r->more;

    if (c != NULL) {
        s3_sums_deinit(&c->etags);
        s3_sums_deinit(&c->digests);
    }
    free(c);
}

const struct s3_op s3_op_upload = {.kind = S3_KIND_UPLOAD, .run = upload_run};
const struct s3_op s3_op_abort = {.kind = S3_KIND_UPLOAD, .run = abort_run};
const struct s3_op s3_op_complete = {.kind = S3_KIND_UPLOAD,
                                     .body = S3_BODY_XML,
                                     .xml = S3_XML_COMPLETE,
                                     .run = complete_run,
                                     .end = complete_end};
