#include <stdlib.h>

#include "base/pool.h"
#include "base/text.h"
#include "gw/s3/internal.h"

/* Lists of buckets, objects, uploads and parts. One question each: where its reply has no room for
 * all that was asked for, the list is cut there, as S3 allows. */

enum { NEW, ASKED };

enum { COUNT_MAX = 1000, XML_MAX = 8 << 20 };

/* ---- What is asked for ---- */

static struct slice param(const struct s3_request *r, const char *name)
{
    struct slice value = s3_param(&r->target.params, name);

    return value.base != NULL ? value : s3_slice("");
}

static enum s3_step read_count(struct s3_request *r, const char *name, uint32_t *out)
{
    struct slice text = param(r, name);
    uint64_t count = COUNT_MAX;

    if (text.len > 0 && (!s3_slice_to_u64(text, &count) || count > INT32_MAX))
        return s3_refuse(r, S3_INVALID_ARGUMENT, "The number of entries must be 0 to 2147483647.");
    *out = count < COUNT_MAX ? (uint32_t)count : COUNT_MAX;
    return S3_GO_ON;
}

static bool is_url(const struct s3_request *r)
{
    return param(r, "encoding-type").len > 0;
}

static enum s3_step read_scope(struct s3_request *r, const char *count_name)
{
    struct bucket_request *q = &r->meta.request;

    if (is_url(r) && !s3_slice_is(param(r, "encoding-type"), "url"))
        return s3_refuse(r, S3_INVALID_ARGUMENT, "Invalid Encoding Method specified in Request");
    q->prefix = param(r, "prefix");
    q->delimiter = param(r, "delimiter");
    return read_count(r, count_name, &q->count);
}

/* If the list is to be empty, nothing needs to be asked but the bucket. */
static enum s3_step ask(struct s3_request *r, enum bucket_op op)
{
    r->state = ASKED;
    return s3_ask(r, r->meta.request.count > 0 ? op : BUCKET_HEAD);
}

/* ---- What is shown ---- */

static void put_owner(struct s3_xml_out *out, const char *element, struct slice user)
{
    s3_xml_begin(out, element);
    s3_xml_put(out, "ID", user);
    s3_xml_put(out, "DisplayName", user);
    s3_xml_finish(out, element);
}

static void put_date(struct s3_xml_out *out, const char *element, int64_t ns)
{
    char text[S3_DATE_ISO_SIZE];

    s3_date_iso(ns, text);
    s3_xml_put_str(out, element, text);
}

static void put_scope(struct s3_request *r, struct s3_xml_out *out, const char *count_name)
{
    const struct bucket_request *q = &r->meta.request;

    s3_xml_put(out, strcmp(count_name, "MaxUploads") == 0 ? "Bucket" : "Name", r->target.bucket);
    s3_xml_put_key(out, "Prefix", q->prefix, is_url(r));
    if (q->delimiter.len > 0)
        s3_xml_put_key(out, "Delimiter", q->delimiter, is_url(r));
    if (is_url(r))
        s3_xml_put_str(out, "EncodingType", "url");
    s3_xml_put_u64(out, count_name, q->count);
    s3_xml_put_bool(out, "IsTruncated", q->count > 0 && r->meta.reply.more);
}

static void put_prefix(struct s3_request *r, struct s3_xml_out *out, const struct bucket_entry *e)
{
    s3_xml_begin(out, "CommonPrefixes");
    s3_xml_put_key(out, "Prefix", e->name, is_url(r));
    s3_xml_finish(out, "CommonPrefixes");
}

static void put_object(struct s3_request *r, struct s3_xml_out *out, const struct bucket_entry *e,
                       const char *element, bool with_owner)
{
    const bool is_version = r->op == &s3_op_list_versions;
    char etag[S3_ETAG_SIZE], id[S3_ID_SIZE];

    s3_etag_put(&e->object.etag, etag);
    s3_xml_begin(out, element);
    s3_xml_put_key(out, "Key", e->name, is_url(r));
    if (is_version) {
        s3_xml_put_str(out, "VersionId", s3_version_text(e->version, id));
        s3_xml_put_bool(out, "IsLatest", e->is_latest);
    }
    put_date(out, "LastModified", e->object.modified_ns);
    if (!e->is_marker) {
        s3_xml_put_str(out, "ETag", etag);
        s3_xml_put_u64(out, "Size", e->object.size);
    }
    if (with_owner)
        put_owner(out, "Owner", e->user);
    if (!e->is_marker)
        s3_xml_put_str(out, "StorageClass", s3_class_name(e->storage_class));
    s3_xml_finish(out, element);
}

/* Entries and common prefixes. *last: the last one. Returns how many. */
static uint32_t put_objects(struct s3_request *r, struct s3_xml_out *out, const char *element,
                            bool with_owner, struct bucket_entry *last)
{
    struct bucket_entry e;
    uint32_t count = 0;
    size_t at = 0;

    *last = (struct bucket_entry){0};
    if (r->meta.request.count == 0)
        return 0;
    for (; bucket_entry_next(r->meta.reply.entries, &at, &e); count++) {
        if (e.is_prefix)
            put_prefix(r, out, &e);
        else
            put_object(r, out, &e, e.is_marker ? "DeleteMarker" : element, with_owner);
        *last = e;
    }
    return count;
}

/* ---- ListObjects, both versions ---- */

/* A token is the last name in hex: nothing that a client could take for a key. */
static enum s3_step read_token(struct s3_request *r, struct slice token)
{
    char text[2 * BUCKET_KEY_MAX + 1];

    if (token.len == 0 || token.len % 2 != 0 || token.len >= sizeof(text))
        return s3_refuse(r, S3_INVALID_ARGUMENT, "The continuation token provided is incorrect");
    memcpy(text, token.base, token.len);
    text[token.len] = '\0';
    if (!hex_decode(text, r->stored, token.len / 2))
        return s3_refuse(r, S3_INVALID_ARGUMENT, "The continuation token provided is incorrect");
    r->meta.request.after = (struct slice){r->stored, token.len / 2};
    return S3_GO_ON;
}

static void put_token(struct s3_xml_out *out, struct slice last)
{
    char text[2 * BUCKET_KEY_MAX + 1];

    hex_encode(last.base, last.len, text, sizeof(text));
    s3_xml_put_str(out, "NextContinuationToken", text);
}

static bool is_second(const struct s3_request *r)
{
    return s3_slice_is(param(r, "list-type"), "2");
}

static enum s3_step read_list(struct s3_request *r)
{
    struct slice token = s3_param(&r->target.params, "continuation-token");

    if (is_second(r) && token.len > 0 && read_token(r, token) == S3_REFUSED)
        return S3_REFUSED;
    if (!is_second(r) || token.len == 0)
        r->meta.request.after = param(r, is_second(r) ? "start-after" : "marker");
    return read_scope(r, "max-keys");
}

static void put_first(struct s3_request *r, struct s3_xml_out *out, struct slice last)
{
    s3_xml_put_key(out, "Marker", r->meta.request.after, is_url(r));
    if (r->meta.reply.more && r->meta.request.delimiter.len > 0 && last.len > 0)
        s3_xml_put_key(out, "NextMarker", last, is_url(r));
}

static void put_second(struct s3_request *r, struct s3_xml_out *out, struct slice last,
                       uint32_t count)
{
    struct slice token = s3_param(&r->target.params, "continuation-token");
    struct slice start = s3_param(&r->target.params, "start-after");

    s3_xml_put_u64(out, "KeyCount", count);
    if (token.base != NULL)
        s3_xml_put(out, "ContinuationToken", token);
    if (start.base != NULL)
        s3_xml_put_key(out, "StartAfter", start, is_url(r));
    if (r->meta.reply.more && last.len > 0)
        put_token(out, last);
}

static enum s3_step list_run(struct s3_request *r)
{
    struct s3_xml_out out;
    struct bucket_entry last;

    if (r->state == NEW)
        return read_list(r) == S3_REFUSED ? S3_REFUSED : ask(r, BUCKET_LIST);
    if (s3_reply_check(r) == S3_REFUSED)
        return S3_REFUSED;
    s3_xml_out_init(&out, XML_MAX, "ListBucketResult");
    put_scope(r, &out, "MaxKeys");
    bool with_owner = !is_second(r) || s3_slice_is(param(r, "fetch-owner"), "true");
    uint32_t count = put_objects(r, &out, "Contents", with_owner, &last);
    if (is_second(r))
        put_second(r, &out, last.name, count);
    else
        put_first(r, &out, last.name);
    return s3_answer_xml(r, &out, "ListBucketResult");
}

static enum s3_step versions_run(struct s3_request *r)
{
    const struct slice marker = param(r, "version-id-marker");
    struct s3_xml_out out;
    struct bucket_entry last;
    char id[S3_ID_SIZE];

    if (r->state == NEW) {
        r->meta.request.after = param(r, "key-marker");
        if (marker.len > 0 && !s3_version_parse(marker, &r->meta.request.version))
            return s3_refuse(r, S3_INVALID_ARGUMENT, "version-id-marker is not a version.");
        return read_scope(r, "max-keys") == S3_REFUSED ? S3_REFUSED : ask(r, BUCKET_VERSIONS);
    }
    if (s3_reply_check(r) == S3_REFUSED)
        return S3_REFUSED;
    s3_xml_out_init(&out, XML_MAX, "ListVersionsResult");
    put_scope(r, &out, "MaxKeys");
    s3_xml_put_key(&out, "KeyMarker", r->meta.request.after, is_url(r));
    s3_xml_put(&out, "VersionIdMarker", param(r, "version-id-marker"));
    put_objects(r, &out, "Version", true, &last);
    if (r->meta.reply.more && last.name.len > 0) {
        s3_xml_put_key(&out, "NextKeyMarker", last.name, is_url(r));
        s3_xml_put_str(&out, "NextVersionIdMarker", s3_version_text(last.version, id));
    }
    return s3_answer_xml(r, &out, "ListVersionsResult");
}

/* ---- ListBuckets ---- */

static struct slice region_of(const struct bucket_entry *e)
{
    return e->object.headers.len > 0 ? e->object.headers : s3_slice(S3_REGION);
}

static bool is_wanted(const struct s3_request *r, const struct bucket_entry *e)
{
    struct slice prefix = param(r, "prefix"), region = param(r, "bucket-region");

    return slice_starts_with(e->name, prefix) &&
           (region.len == 0 || slice_equals(region, region_of(e)));
}

static void put_bucket(struct s3_xml_out *out, const struct bucket_entry *e)
{
    s3_xml_begin(out, "Bucket");
    s3_xml_put(out, "Name", e->name);
    put_date(out, "CreationDate", e->object.modified_ns);
    s3_xml_put(out, "BucketRegion", region_of(e));
    s3_xml_finish(out, "Bucket");
}

/* A page of buckets: of one volume, or of all that were asked so far. */
struct page {
    struct slice entries;
    bool more;
};

struct gathered {
    uint32_t volumes;             /* that have been searched to their end */
    struct slice start;           /* from the client's token */
    char resume[BUCKET_NAME_MAX]; /* where the current volume has paused */
    struct page page;
    uint8_t bytes[];
};

static bool is_before(struct slice a, struct slice b)
{
    const int order = memcmp(a.base, b.base, a.len < b.len ? a.len : b.len);

    return order != 0 ? order < 0 : a.len < b.len;
}

/* It ends where either was cut short, since the next name there is unknown. */
static struct page merge(const struct page from[2], uint32_t count, uint8_t *out)
{
    size_t at[2] = {0}, len = 0;

    for (;; count--) {
        struct bucket_entry e[2];
        size_t end[2] = {at[0], at[1]};
        const bool has[2] = {bucket_entry_next(from[0].entries, &end[0], &e[0]),
                             bucket_entry_next(from[1].entries, &end[1], &e[1])};
        const bool is_cut = (!has[0] && from[0].more) || (!has[1] && from[1].more);
        if (is_cut || count == 0 || (!has[0] && !has[1]))
            return (struct page){{out, len}, is_cut || has[0] || has[1]};
        const int i = !has[0] || (has[1] && is_before(e[1].name, e[0].name));
        memcpy(out + len, (const uint8_t *)from[i].entries.base + at[i], end[i] - at[i]);
        len += end[i] - at[i];
        at[i] = end[i];
    }
}

/* Cuts off the marker with which a volume pauses a long search, and returns its name. Empty: none. */
static struct slice take_marker(struct page *page)
{
    struct bucket_entry e;

    for (size_t at = 0, end = 0; bucket_entry_next(page->entries, &end, &e); at = end) {
        if (e.is_marker && e.name.len <= BUCKET_NAME_MAX) {
            *page = (struct page){{page->entries.base, at}, false};
            return e.name;
        }
    }
    return s3_slice("");
}

/* Asks each volume in turn. S3_GO_ON: the reply has the buckets of all. */
static enum s3_step gather(struct s3_request *r)
{
    struct bucket_request *q = &r->meta.request;
    struct gathered *before = r->more;
    struct page from[2] = {before != NULL ? before->page : (struct page){.more = false},
                           {r->meta.reply.entries, r->meta.reply.more}};
    const struct slice marker = take_marker(&from[1]);
    struct gathered *g = mem_zalloc(sizeof(*g) + from[0].entries.len + from[1].entries.len);

    g->volumes = (before != NULL ? before->volumes : 0) + (marker.len == 0);
    g->start = before != NULL ? before->start : q->after;
    g->page = merge(from, q->count, g->bytes);
    memcpy(g->resume, marker.base, marker.len);
    q->after = marker.len > 0 ? (struct slice){g->resume, marker.len} : g->start;
    free(before);
    r->more = g;
    s3_reply_done(r);
    r->meta.reply.entries = g->page.entries;
    r->meta.reply.more = g->page.more;
    if (g->volumes >= r->key.volumes.count)
        return S3_GO_ON;
    r->key.volume = r->key.volumes.ids[g->volumes];
    return s3_ask(r, BUCKET_ALL);
}

static void buckets_end(struct s3_request *r)
{
    free(r->more);
}

static enum s3_step buckets_run(struct s3_request *r)
{
    struct bucket_request *q = &r->meta.request;
    struct slice token = s3_param(&r->target.params, "continuation-token");
    struct s3_xml_out out;
    struct bucket_entry e;
    struct slice last = s3_slice("");
    size_t at = 0;

    if (r->state == NEW) {
        if ((token.base != NULL && read_token(r, token) == S3_REFUSED) ||
            read_count(r, "max-buckets", &q->count) == S3_REFUSED)
            return S3_REFUSED;
        if (q->count == 0)
            return s3_refuse(r, S3_INVALID_ARGUMENT, "max-buckets must be at least 1.");
        if (s3_param(&r->target.params, "max-buckets").base == NULL)
            q->count = BUCKET_BUCKETS_MAX;
        r->state = ASKED;
        return s3_ask(r, BUCKET_ALL);
    }
    if (s3_reply_check(r) == S3_REFUSED)
        return S3_REFUSED;
    if (gather(r) == S3_WAIT)
        return S3_WAIT;
    s3_xml_out_init(&out, XML_MAX, "ListAllMyBucketsResult");
    put_owner(&out, "Owner", s3_key_user_name(&r->key));
    s3_xml_begin(&out, "Buckets");
    while (bucket_entry_next(r->meta.reply.entries, &at, &e)) {
        if (is_wanted(r, &e))
            put_bucket(&out, &e);
        last = e.name;
    }
    s3_xml_finish(&out, "Buckets");
    if (param(r, "prefix").len > 0)
        s3_xml_put(&out, "Prefix", param(r, "prefix"));
    if (r->meta.reply.more && last.len > 0) {
        char text[2 * BUCKET_NAME_MAX + 1];
        hex_encode(last.base, last.len, text, sizeof(text));
        s3_xml_put_str(&out, "ContinuationToken", text);
    }
    return s3_answer_xml(r, &out, "ListAllMyBucketsResult");
}

/* ---- Uploads and their parts ---- */

static enum s3_step uploads_run(struct s3_request *r)
{
    struct bucket_request *q = &r->meta.request;
    struct s3_xml_out out;
    struct bucket_entry e;
    char id[S3_ID_SIZE] = "";
    size_t at = 0;

    if (r->state == NEW) {
        struct slice upload = param(r, "upload-id-marker");
        q->after = param(r, "key-marker");
        if (upload.len > 0 && !s3_upload_id_parse(upload, &q->after_upload))
            return s3_refuse(r, S3_INVALID_ARGUMENT, "Invalid uploadId marker");
        if (upload.len == 0 || q->after.len == 0)
            q->after_upload = 0; /* none given: behind all of this key */
        return read_scope(r, "max-uploads") == S3_REFUSED ? S3_REFUSED : ask(r, BUCKET_UPLOADS);
    }
    if (s3_reply_check(r) == S3_REFUSED)
        return S3_REFUSED;
    s3_xml_out_init(&out, XML_MAX, "ListMultipartUploadsResult");
    put_scope(r, &out, "MaxUploads");
    s3_xml_put_key(&out, "KeyMarker", q->after, is_url(r));
    s3_xml_put(&out, "UploadIdMarker", param(r, "upload-id-marker"));
    struct slice last = s3_slice("");
    while (q->count > 0 && bucket_entry_next(r->meta.reply.entries, &at, &e)) {
        last = e.name;
        s3_upload_id_put(e.upload, id);
        if (e.is_prefix) {
            put_prefix(r, &out, &e);
            continue;
        }
        s3_xml_begin(&out, "Upload");
        s3_xml_put_key(&out, "Key", e.name, is_url(r));
        s3_xml_put_str(&out, "UploadId", id);
        put_owner(&out, "Initiator", e.user);
        put_owner(&out, "Owner", e.user);
        s3_xml_put_str(&out, "StorageClass", s3_class_name(e.storage_class));
        put_date(&out, "Initiated", e.object.modified_ns);
        s3_xml_finish(&out, "Upload");
    }
    if (r->meta.reply.more && last.len > 0) {
        s3_xml_put_key(&out, "NextKeyMarker", last, is_url(r));
        s3_xml_put_str(&out, "NextUploadIdMarker", id);
    }
    return s3_answer_xml(r, &out, "ListMultipartUploadsResult");
}

static void put_part(struct s3_xml_out *out, const struct bucket_entry *e)
{
    char etag[S3_ETAG_SIZE];
    enum s3_sum_kind kind;
    struct slice sum;

    s3_etag_put(&e->object.etag, etag);
    s3_xml_begin(out, "Part");
    s3_xml_put_u64(out, "PartNumber", e->part);
    put_date(out, "LastModified", e->object.modified_ns);
    s3_xml_put_str(out, "ETag", etag);
    s3_xml_put_u64(out, "Size", e->object.size);
    if (s3_stored_sum(e->object.headers, &kind, &sum))
        s3_xml_put(out, s3_sum_info[kind].element, sum);
    s3_xml_finish(out, "Part");
}

static void put_algorithm(struct s3_xml_out *out, struct slice stored)
{
    struct slice algorithm = s3_stored_find(stored, "x-amz-checksum-algorithm");

    if (algorithm.base == NULL)
        return;
    s3_xml_put(out, "ChecksumAlgorithm", algorithm);
    s3_xml_put(out, "ChecksumType", s3_stored_find(stored, "x-amz-checksum-type"));
}

static enum s3_step parts_run(struct s3_request *r)
{
    struct bucket_request *q = &r->meta.request;
    uint32_t last = 0;
    uint64_t marker = 0;
    struct s3_xml_out out;
    struct bucket_entry e;
    size_t at = 0;

    if (r->state == NEW) {
        struct slice after = param(r, "part-number-marker");
        if (s3_upload_parse(r) == S3_REFUSED || read_count(r, "max-parts", &q->count) == S3_REFUSED)
            return S3_REFUSED;
        if (after.len > 0 && !s3_slice_to_u64(after, &marker))
            return s3_refuse(r, S3_INVALID_ARGUMENT, "part-number-marker must be a number.");
        q->after_part = marker < BUCKET_PARTS_MAX ? (uint32_t)marker : BUCKET_PARTS_MAX;
        r->state = ASKED;
        return s3_ask(r, BUCKET_PARTS);
    }
    if (s3_reply_check(r) == S3_REFUSED)
        return S3_REFUSED;
    s3_xml_out_init(&out, XML_MAX, "ListPartsResult");
    s3_xml_put(&out, "Bucket", r->target.bucket);
    s3_xml_put_key(&out, "Key", r->target.key, is_url(r));
    s3_xml_put(&out, "UploadId", param(r, "uploadId"));
    put_owner(&out, "Initiator", r->meta.reply.user);
    put_owner(&out, "Owner", r->meta.reply.user);
    s3_xml_put_str(&out, "StorageClass", s3_class_name(r->found.storage_class));
    put_algorithm(&out, r->meta.reply.object.headers);
    s3_xml_put_u64(&out, "PartNumberMarker", q->after_part);
    s3_xml_put_u64(&out, "MaxParts", q->count);
    for (; q->count > 0 && bucket_entry_next(r->meta.reply.entries, &at, &e); last = e.part)
        put_part(&out, &e);
    s3_xml_put_u64(&out, "NextPartNumberMarker", last);
    s3_xml_put_bool(&out, "IsTruncated", q->count > 0 && r->meta.reply.more);
    return s3_answer_xml(r, &out, "ListPartsResult");
}

const struct s3_op s3_op_list = {.kind = S3_KIND_LIST, .run = list_run};
const struct s3_op s3_op_list_versions = {.kind = S3_KIND_LIST, .run = versions_run};
const struct s3_op s3_op_list_buckets = {
    .kind = S3_KIND_LIST, .run = buckets_run, .end = buckets_end};
const struct s3_op s3_op_list_uploads = {.kind = S3_KIND_LIST, .run = uploads_run};
const struct s3_op s3_op_list_parts = {.kind = S3_KIND_LIST, .run = parts_run};
