#include <errno.h>
#include <linux/sockios.h>
#include <stdio.h>
#include <sys/ioctl.h>

#include "gw/s3/internal.h"

/*
 * GET and HEAD. The owner says what an object is made of, then it is read ahead of the client:
 * little at first, through the request's own memory, more with each time that he has to wait
 * for us, and less again if he does not. So one who is slow holds nothing that others need. The answer begins when the first bytes
 * are here: what is wrong until then is still an error of HTTP.
 */

enum {
    ANSWER_BLOCK = 128 << 10, /* bytes that libmicrohttpd takes at a time */
    DEPTH_KEPT_MS = 1000,
    SEGMENTS_MS_MAX =
        BUCKET_GARBAGE_S / 2 * 1000, /* then it is asked whether they are still there */
};

enum { GET_NEW, GET_ASKED, GET_READS };

/* ---- Headers ---- */

static const char *const overrides[][2] = {
    {"response-content-type", "content-type"},
    {"response-content-disposition", "content-disposition"},
    {"response-content-encoding", "content-encoding"},
    {"response-content-language", "content-language"},
    {"response-cache-control", "cache-control"},
    {"response-expires", "expires"},
};

static void add_header(struct s3_request *r, struct slice name, struct slice value)
{
    char text[2][BUCKET_HEADERS_MAX + 1];

    if (!s3_slice_copy(name, text[0], sizeof(text[0])) ||
        !s3_slice_copy(value, text[1], sizeof(text[1])))
        return;
    /* libmicrohttpd refuses tabs and empty values. Clients see no difference: white space around a
     * value is not part of it. */
    for (char *tab = text[1]; (tab = strchr(tab, '\t')) != NULL;)
        *tab = ' ';
    s3_answer_header(r, text[0], text[1][0] != '\0' ? text[1] : " ");
}

static struct slice override_of(const struct s3_request *r, struct slice name)
{
    for (size_t i = 0; i < COUNT_OF(overrides); i++) {
        if (s3_slice_is(name, overrides[i][1]))
            return s3_param(&r->target.params, overrides[i][0]);
    }
    return (struct slice){NULL, 0};
}

static bool is_checksum(struct slice name)
{
    static const char prefix[] = "x-amz-checksum-";

    return name.len >= sizeof(prefix) - 1 && memcmp(name.base, prefix, sizeof(prefix) - 1) == 0;
}

static void add_stored(struct s3_request *r, bool with_sums)
{
    struct slice stored = {r->stored, r->stored_len}, name, value;
    size_t at = 0;

    while (pairs_next(stored, &at, &name, &value)) {
        if (override_of(r, name).base == NULL && (with_sums || !is_checksum(name)))
            add_header(r, name, value);
    }
    for (size_t i = 0; i < COUNT_OF(overrides); i++) {
        value = s3_param(&r->target.params, overrides[i][0]);
        if (value.base != NULL)
            add_header(r, s3_slice(overrides[i][1]), value);
    }
    if (s3_stored_find(stored, "content-type").base == NULL &&
        s3_param(&r->target.params, "response-content-type").base == NULL)
        s3_answer_header(r, "Content-Type", "binary/octet-stream");
}

/* A checksum is about all data, and comes only with them. */
static void describe(struct s3_request *r)
{
    const struct bucket_object *o = &r->get.object;
    bool with_sums = (r->get.status == 200 || r->get.is_part) &&
                     s3_slice_is(s3_header(&r->headers, "x-amz-checksum-mode"), "ENABLED");
    enum s3_sum_kind kind;
    struct slice sum;
    char text[96];

    s3_answer_etag(r, &o->etag);
    s3_date_http(o->modified_ns / (int64_t)NS_PER_S, text);
    s3_answer_header(r, "Last-Modified", text);
    s3_answer_header(r, "Accept-Ranges", "bytes");
    if (r->get.status == 206) {
        snprintf(text, sizeof(text), "bytes %llu-%llu/%llu", (unsigned long long)r->get.from,
                 (unsigned long long)r->get.end - 1, (unsigned long long)o->size);
        s3_answer_header(r, "Content-Range", text);
    }
    if (r->get.is_part) {
        snprintf(text, sizeof(text), "%u", o->etag.parts);
        s3_answer_header(r, "x-amz-mp-parts-count", text);
    }
    s3_answer_attrs(r);
    add_stored(r, with_sums);
    if (with_sums && s3_stored_sum(o->headers, &kind, &sum) &&
        s3_stored_find(o->headers, "x-amz-checksum-type").base == NULL)
        s3_answer_header(r, "x-amz-checksum-type", "FULL_OBJECT");
}

/* ---- Segments ---- */

/* As many whole ones as there is room for; more are asked for when these are read. */
static void keep_segments(struct s3_request *r)
{
    const struct slice all = r->meta.reply.segments;
    struct bucket_segment segment;
    size_t at = 0, len = 0;

    while (bucket_segment_next(all, &at, &segment) && at <= sizeof(r->segments))
        len = at;
    memcpy(r->segments, all.base, len);
    r->get.body = r->meta.reply.number;
    r->get.segments_len = len;
    r->get.next = 0;
    r->get.segment = (struct bucket_segment){0};
    r->get.segments_ms = r->get.asked_ms;
    s3_reply_done(r);
}

/* The answer takes one of few rooms until we look at it. So only when nothing is left that a slow client could keep us with. */
static enum s3_step ask_segments(struct s3_request *r)
{
    if (r->get.count > 0 || r->get.has_given)
        return S3_WAIT;
    r->meta.request.id = r->get.object.id;
    r->meta.request.body = r->get.body;
    r->meta.request.from = r->get.at;
    r->meta.request.part = 0;
    r->meta.request.count = S3_SEGMENTS_MAX;
    r->get.is_asking = true;
    r->get.asked_ms = s3_clock_ms();
    return s3_ask(r, BUCKET_GET);
}

/* S3_GO_ON: the segment with the next byte is get.segment. */
static enum s3_step find_segment(struct s3_request *r)
{
    struct bucket_segment *s = &r->get.segment;

    if (r->is_asking)
        return S3_WAIT;
    if (r->get.is_asking) {
        const struct s3_found found = r->found; /* the reply about a deleted object lacks it */
        r->get.is_asking = false;
        if (s3_reply_check(r) == S3_REFUSED)
            return S3_REFUSED;
        r->found = found;
        keep_segments(r);
        r->get.is_fresh = true;
    } else if (s3_clock_ms() - r->get.segments_ms > SEGMENTS_MS_MAX) {
        return ask_segments(r);
    }
    while (r->get.at < s->at || r->get.at >= s->at + s->len) {
        if (!bucket_segment_next((struct slice){r->segments, r->get.segments_len}, &r->get.next, s))
            return r->get.is_fresh ? s3_refuse(r, S3_INTERNAL_ERROR, NULL) : ask_segments(r);
    }
    r->get.is_fresh = false;
    return S3_GO_ON;
}

/* ---- Reading ahead ---- */

static void begin_piece(struct s3_request *r, struct s3_piece *piece)
{
    const struct bucket_segment *s = &r->get.segment;
    uint64_t skip = r->get.at - s->at, len = s->len - skip;

    if (len > r->get.end - r->get.at)
        len = r->get.end - r->get.at;
    piece->at = 0;
    piece->result = 0;
    piece->nonce = s->nonce;
    piece->offset = s->offset + skip;
    if (s->number == 0) {
        piece->len = (uint32_t)len;
        memcpy(piece->buf, (const uint8_t *)s->bytes.base + skip, len);
    } else {
        piece->content = s->number;
        piece->body = r->get.body;
        piece->named_ms = r->get.segments_ms;
        uint64_t to_border = S3_BUFFER_SIZE - piece->offset % S3_BUFFER_SIZE;
        uint64_t room = piece->room < to_border ? piece->room : to_border;
        piece->len = (uint32_t)(len < room ? len : room);
        s3_piece_move(piece, CLIENT_READ);
    }
    r->get.at += piece->len;
    r->get.count++;
}

static void read_ahead(struct s3_request *r)
{
    while (r->error == S3_OK && r->get.count < r->get.depth && r->get.at < r->get.end) {
        struct s3_piece *piece = &r->pieces[(r->get.first + r->get.count) % S3_DEPTH_MAX];
        if (find_segment(r) != S3_GO_ON)
            return;
        if (!s3_piece_take(piece, r->get.depth > 1))
            return;
        begin_piece(r, piece);
    }
}

/* Copies what is here. -EIO: a piece cannot be read. */
static ssize_t give(struct s3_request *r, char *out, size_t max)
{
    size_t given = 0;

    while (r->get.count > 0 && given < max) {
        struct s3_piece *piece = &r->pieces[r->get.first];
        if (piece->is_moving)
            break;
        if (piece->result != 0)
            return -EIO;
        size_t len = piece->len - piece->at < max - given ? piece->len - piece->at : max - given;
        s3_cipher_apply(&r->get.cipher, piece->nonce, piece->offset + piece->at,
                        piece->buf + piece->at, len);
        memcpy(out + given, piece->buf + piece->at, len);
        piece->at += (uint32_t)len;
        given += len;
        if (piece->at < piece->len)
            break;
        s3_piece_put(piece);
        r->get.first = (r->get.first + 1) % S3_DEPTH_MAX;
        r->get.count--;
    }
    return (ssize_t)given;
}

/* The kernel takes the first bytes whether he does or not. He has waited if it has sent them all meanwhile. */
static bool has_waited(const struct s3_request *r)
{
    int unsent = 0;

    return !r->get.has_given && (r->get.depth == 1 || r->sent >= S3_BUFFER_SIZE) &&
           ioctl(r->fd, SIOCOUTQNSD, &unsent) == 0 && unsent == 0;
}

/* Before he is given more. */
static void adapt_depth(struct s3_request *r)
{
    const uint64_t now_ms = s3_clock_ms();

    if (has_waited(r))
        r->get.depth *= r->get.depth < S3_DEPTH_MAX ? 4 : 1;
    else if (now_ms - r->get.depth_ms > DEPTH_KEPT_MS)
        r->get.depth /= r->get.depth > 1 ? 4 : 1;
    else
        return;
    r->get.depth_ms = now_ms;
}

static ssize_t on_read(void *arg, uint64_t pos, char *out, size_t max)
{
    struct s3_request *r = arg;
    (void)pos; /* they follow each other */

    r->events_seen = r->events;
    ssize_t given = give(r, out, max);
    if (given > 0 && r->get.at < r->get.end)
        adapt_depth(r);
    r->get.has_given = given > 0;
    if (given >= 0)
        read_ahead(r);
    if (given == 0)
        given = give(r, out, max); /* bytes from a row are here at once, and wake nobody */
    if (given < 0 || (given == 0 && r->error != S3_OK))
        return MHD_CONTENT_READER_END_WITH_ERROR;
    if (given == 0)
        s3_sleep(r);
    r->sent += (uint64_t)given;
    return given;
}

/* ---- The answer ---- */

static enum s3_step await_first_pieces(struct s3_request *r)
{
    for (uint32_t i = 0; i < r->get.count; i++) {
        struct s3_piece *piece = &r->pieces[(r->get.first + i) % S3_DEPTH_MAX];
        if (piece->is_moving)
            return S3_WAIT;
        if (piece->result != 0)
            return s3_refuse(r, s3_status_error(-EIO), "The object cannot be read.");
    }
    return r->get.count > 0 ? S3_GO_ON : S3_WAIT;
}

static void begin_answer(struct s3_request *r, unsigned status, uint64_t len)
{
    size_t block = len < ANSWER_BLOCK ? (size_t)len : ANSWER_BLOCK;

    if (len == 0)
        s3_answer_empty(r, status);
    else
        s3_answer_data(r, status, MHD_create_response_from_callback(len, block, on_read, r, NULL));
}

static enum s3_step answer_data(struct s3_request *r)
{
    begin_answer(r, r->get.status, r->get.end - r->get.from);
    describe(r);
    return S3_GO_ON;
}

/* All of it is in one piece, which stays until the request ends. So it goes out with the headers. */
static enum s3_step answer_piece(struct s3_request *r, struct s3_piece *piece)
{
    s3_cipher_apply(&r->get.cipher, piece->nonce, piece->offset, piece->buf, piece->len);
    s3_answer_data(r, r->get.status,
                   MHD_create_response_from_buffer(piece->len, piece->buf, MHD_RESPMEM_PERSISTENT));
    r->sent += piece->len;
    describe(r);
    return S3_GO_ON;
}

static enum s3_verdict judge(const struct s3_request *r)
{
    const struct bucket_object *o = &r->get.object;

    return s3_conditions_judge(&r->headers, &o->etag, o->modified_ns);
}

/* A 304 has no length but the object's (RFC 9110 8.6). Nothing is read: libmicrohttpd sends no data
 * with it. */
static enum s3_step answer_without_data(struct s3_request *r, enum s3_verdict verdict)
{
    if (verdict == S3_FAILED)
        return s3_refuse(r, S3_PRECONDITION_FAILED, NULL);
    r->get.status = 304;
    begin_answer(r, r->get.status, r->get.object.size);
    describe(r);
    return S3_GO_ON;
}

static enum s3_step find_range(struct s3_request *r)
{
    struct slice part = s3_param(&r->target.params, "partNumber");
    uint64_t from = 0, len = r->get.object.size;
    enum s3_range range = S3_RANGE_NONE;

    if (r->get.is_part) {
        r->get.status = r->get.from < r->get.end ? 206 : 200;
        return S3_GO_ON;
    }
    if (s3_range_counts(&r->headers, &r->get.object.etag, r->get.object.modified_ns))
        range = s3_range_parse(s3_header(&r->headers, "range"), len, &from, &len);
    if (range == S3_RANGE_BAD)
        return s3_refuse(r, S3_INVALID_RANGE, NULL);
    if (part.base != NULL && range == S3_RANGE_NONE && len > 0)
        range = S3_RANGE_PART; /* all of it, however it was uploaded */
    r->get.status = range == S3_RANGE_PART ? 206 : 200;
    r->get.from = r->get.at = range == S3_RANGE_PART ? from : 0;
    r->get.end = range == S3_RANGE_PART ? from + len : r->get.object.size;
    return S3_GO_ON;
}

enum s3_step s3_object_ask(struct s3_request *r)
{
    r->meta.request.id = 0;
    r->meta.request.from = r->is_head ? BUCKET_OBJECT_MAX : 0; /* no segments, so no pin */
    r->meta.request.count = r->is_head || r->meta.request.part != 0 ? 1 : S3_SEGMENTS_MAX;
    r->get.asked_ms = s3_clock_ms();
    return s3_ask(r, BUCKET_GET);
}

enum s3_step s3_object_keep(struct s3_request *r)
{
    if (s3_reply_check(r) == S3_REFUSED)
        return S3_REFUSED;
    r->get.object = r->meta.reply.object;
    r->named_epoch = r->meta.owner_epoch;
    s3_cipher_load(&r->get.cipher, r->meta.reply.attrs.cipher);
    r->stored_len = r->get.object.headers.len;
    check(r->stored_len <= sizeof(r->stored));
    memcpy(r->stored, r->get.object.headers.base, r->stored_len);
    r->get.object.headers = (struct slice){r->stored, r->stored_len};
    keep_segments(r);
    return S3_GO_ON;
}

static enum s3_step get_begin(struct s3_request *r)
{
    const struct slice text = s3_param(&r->target.params, "partNumber");
    uint64_t part = 0;

    if (text.base != NULL &&
        (!s3_slice_to_u64(text, &part) || part == 0 || part > BUCKET_PARTS_MAX))
        return s3_refuse(r, S3_INVALID_ARGUMENT, "partNumber must be 1 to 10000.");
    if (part != 0 && s3_header(&r->headers, "range").base != NULL)
        return s3_refuse(r, S3_INVALID_REQUEST, "Range and partNumber cannot be combined.");
    r->meta.request.part = (uint32_t)part;
    r->state = GET_ASKED;
    return s3_object_ask(r);
}

/* MinIO's extension, by which mc preserves tags. The owner withholds those that may not be read. */
static void keep_tags(struct s3_request *r)
{
    const struct slice tags = r->meta.reply.attrs.tags;

    r->get.tags.len = 0;
    if (r->meta.result == 0 && tags.len > 0 &&
        s3_slice_is(s3_header(&r->headers, "x-amz-tagging-directive"), "ACCESS"))
        r->get.tags = (struct slice){memcpy(r->tags, tags.base, tags.len), tags.len};
}

/* As s3_object_keep(). If a part was asked for, its checksum takes the place of the object's. */
static enum s3_step keep_object_or_part(struct s3_request *r)
{
    char sum[S3_SUM_TEXT_SIZE] = "", type[16] = "";
    enum s3_sum_kind kind = S3_MD5;
    struct bucket_entry part = {0};
    struct slice text;

    r->get.is_part =
        r->meta.result == 0 && bucket_entry_next(r->meta.reply.entries, &(size_t){0}, &part);
    if (r->get.is_part && s3_stored_sum(part.object.headers, &kind, &text))
        s3_slice_copy(text, sum, sizeof(sum));
    keep_tags(r);
    if (s3_object_keep(r) == S3_REFUSED)
        return S3_REFUSED;
    if (!r->get.is_part && r->meta.request.part > 1)
        return s3_refuse(r, S3_INVALID_PART, "The object has no such part.");
    if (s3_unlock(r, &r->get.cipher, false) == S3_REFUSED)
        return S3_REFUSED;
    if (!r->get.is_part)
        return S3_GO_ON;
    r->get.from = r->get.at = part.offset;
    r->get.end = part.offset + part.object.size;
    s3_slice_copy(s3_stored_find(r->get.object.headers, "x-amz-checksum-type"), type, sizeof(type));
    s3_stored_drop_sums(r);
    if (sum[0] != '\0' && type[0] != '\0') {
        s3_stored_add(r, s3_slice(s3_sum_info[kind].header), s3_slice(sum));
        s3_stored_add(r, s3_slice("x-amz-checksum-type"), s3_slice(type));
    }
    r->get.object.headers.len = r->stored_len;
    return r->error == S3_OK ? S3_GO_ON : S3_REFUSED;
}

static enum s3_step get_run(struct s3_request *r)
{
    if (r->state == GET_NEW)
        return get_begin(r);
    if (r->state == GET_ASKED) {
        if (keep_object_or_part(r) == S3_REFUSED)
            return S3_REFUSED;
        enum s3_verdict verdict = judge(r);
        if (verdict != S3_PROCEED)
            return answer_without_data(r, verdict);
        if (find_range(r) == S3_REFUSED)
            return S3_REFUSED;
        if (r->is_head || r->get.from == r->get.end)
            return answer_data(r);
        r->state = GET_READS;
        r->get.depth = 1;
    }
    read_ahead(r);
    if (r->error == S3_NO_SUCH_KEY) {
        r->error = S3_OK; /* it was there: another one may have taken its place */
        return get_begin(r);
    }
    if (r->error != S3_OK)
        return S3_REFUSED;
    enum s3_step step = await_first_pieces(r);
    if (step != S3_GO_ON)
        return step;
    struct s3_piece *first = &r->pieces[r->get.first];
    return first->len == r->get.end - r->get.from ? answer_piece(r, first) : answer_data(r);
}

const struct s3_op s3_op_get = {.kind = S3_KIND_GET, .run = get_run};
const struct s3_op s3_op_head = {.kind = S3_KIND_GET, .run = get_run};

/* ---- For copies ---- */

enum s3_step s3_object_read(struct s3_request *r, char *out, size_t *len)
{
    ssize_t given = 1;

    r->get.depth = 4;
    while (given > 0) {
        read_ahead(r);
        given = give(r, out + *len, SIZE_MAX);
        *len += given > 0 ? (size_t)given : 0;
    }
    if (given < 0)
        return s3_refuse(r, s3_status_error(-EIO), "The object cannot be read.");
    if (r->error != S3_OK)
        return S3_REFUSED;
    return r->get.count > 0 || r->get.at < r->get.end ? S3_WAIT : S3_GO_ON;
}

enum { SUM_BYTES_A_TURN = 1 << 20 };

void s3_object_sum_begin(struct s3_request *r, enum s3_sum_kind kind)
{
    s3_sums_deinit(&r->body.sums); /* the body is over */
    s3_sums_init(&r->body.sums, 1u << kind);
    r->get.at = 0;
    r->get.end = r->get.object.size;
    r->get.depth = 4;
}

enum s3_step s3_object_sum(struct s3_request *r, enum s3_sum_kind kind, uint8_t digest[S3_SUM_MAX])
{
    char data[16 << 10];
    ssize_t given = 1;

    if (s3_client_has_closed(r))
        return s3_refuse(r, S3_CLIENT_GONE, NULL);
    for (uint32_t i = 0; i < SUM_BYTES_A_TURN / sizeof(data) && given > 0; i++) {
        read_ahead(r);
        given = give(r, data, sizeof(data));
        if (given > 0)
            s3_sums_add(&r->body.sums, data, (size_t)given);
    }
    if (given < 0)
        return s3_refuse(r, s3_status_error(-EIO), "The object cannot be read.");
    if (r->error != S3_OK)
        return S3_REFUSED;
    if (given > 0)
        s3_wake(r); /* after the other connections of this loop */
    if (r->get.count > 0)
        return S3_WAIT;
    if (r->get.at < r->get.end)
        return S3_WAIT;
    s3_sums_end(&r->body.sums, kind, digest);
    return S3_GO_ON;
}

/* ---- GetObjectAttributes ---- */

static bool is_asked_for(const struct s3_request *r, const char *attribute)
{
    struct slice list = s3_header(&r->headers, "x-amz-object-attributes");

    return list.base != NULL && memmem(list.base, list.len, attribute, strlen(attribute)) != NULL;
}

static void put_sum(struct s3_xml_out *out, struct slice stored)
{
    enum s3_sum_kind kind;
    struct slice text;

    if (!s3_stored_sum(stored, &kind, &text))
        return;
    s3_xml_begin(out, "Checksum");
    s3_xml_put(out, s3_sum_info[kind].element, text);
    text = s3_stored_find(stored, "x-amz-checksum-type");
    s3_xml_put(out, "ChecksumType", text.base != NULL ? text : s3_slice("FULL_OBJECT"));
    s3_xml_finish(out, "Checksum");
}

static enum s3_step ask_attributes(struct s3_request *r)
{
    enum { PARTS_MAX = 1000 };
    const struct slice most = s3_header(&r->headers, "x-amz-max-parts"),
                       after = s3_header(&r->headers, "x-amz-part-number-marker");
    uint64_t count = PARTS_MAX, marker = 0;

    if ((most.len > 0 && !s3_slice_to_u64(most, &count)) ||
        (after.len > 0 && !s3_slice_to_u64(after, &marker)))
        return s3_refuse(r, S3_INVALID_ARGUMENT,
                         "The count and the marker of parts must be numbers.");
    r->meta.request.count = count < PARTS_MAX ? (uint32_t)count : PARTS_MAX;
    r->meta.request.part = (marker < BUCKET_PARTS_MAX ? (uint32_t)marker : BUCKET_PARTS_MAX) + 1;
    r->state = GET_ASKED;
    return s3_ask(r, BUCKET_GET);
}

static void put_parts(const struct s3_request *r, struct s3_xml_out *out)
{
    const struct bucket_reply *reply = &r->meta.reply;
    struct bucket_entry e = {0};
    enum s3_sum_kind kind;
    struct slice sum;

    s3_xml_begin(out, "ObjectParts");
    s3_xml_put_u64(out, "PartsCount", reply->object.etag.parts);
    for (size_t at = 0; bucket_entry_next(reply->entries, &at, &e);) {
        s3_xml_begin(out, "Part");
        s3_xml_put_u64(out, "PartNumber", e.part);
        s3_xml_put_u64(out, "Size", e.object.size);
        if (s3_stored_sum(e.object.headers, &kind, &sum))
            s3_xml_put(out, s3_sum_info[kind].element, sum);
        s3_xml_finish(out, "Part");
    }
    s3_xml_put_u64(out, "PartNumberMarker", r->meta.request.part - 1);
    s3_xml_put_u64(out, "NextPartNumberMarker", e.part);
    s3_xml_put_u64(out, "MaxParts", r->meta.request.count);
    s3_xml_put_bool(out, "IsTruncated", e.part != 0 && e.part < reply->object.etag.parts);
    s3_xml_finish(out, "ObjectParts");
}

static enum s3_step attributes_run(struct s3_request *r)
{
    const struct bucket_object *o = &r->meta.reply.object;
    struct s3_xml_out out;
    char text[S3_ETAG_SIZE];

    if (r->state == GET_NEW)
        return ask_attributes(r);
    if (s3_reply_check(r) == S3_REFUSED)
        return S3_REFUSED;
    s3_cipher_load(&r->get.cipher, r->meta.reply.attrs.cipher);
    if (s3_unlock(r, &r->get.cipher, false) == S3_REFUSED)
        return S3_REFUSED;
    enum s3_verdict verdict = s3_conditions_judge(&r->headers, &o->etag, o->modified_ns);
    if (verdict != S3_PROCEED)
        return s3_object_keep(r) == S3_REFUSED ? S3_REFUSED : answer_without_data(r, verdict);
    s3_xml_out_init(&out, S3_XML_BODY_MAX, "GetObjectAttributesResponse");
    if (is_asked_for(r, "ETag")) {
        s3_etag_put(&o->etag, text);
        s3_xml_put(&out, "ETag", (struct slice){text + 1, strlen(text) - 2});
    }
    if (is_asked_for(r, "Checksum"))
        put_sum(&out, o->headers);
    if (is_asked_for(r, "ObjectParts") && o->etag.parts != 0)
        put_parts(r, &out);
    if (is_asked_for(r, "StorageClass"))
        s3_xml_put_str(&out, "StorageClass", s3_class_name(r->found.storage_class));
    if (is_asked_for(r, "ObjectSize"))
        s3_xml_put_u64(&out, "ObjectSize", o->size);
    if (s3_answer_xml(r, &out, "GetObjectAttributesResponse") == S3_REFUSED)
        return S3_REFUSED;
    s3_date_http(o->modified_ns / (int64_t)NS_PER_S, text);
    s3_answer_header(r, "Last-Modified", text);
    return S3_GO_ON;
}

const struct s3_op s3_op_attributes = {.kind = S3_KIND_GET, .run = attributes_run};
