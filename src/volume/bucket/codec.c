/*
 * Requests and replies as bytes. All numbers little-endian, reserved bytes 0.
 *
 * object (48)   0 u64 id, 8 u64 size, 16 i64 modified, 24 etag, 44 u32 bytes of headers
 * etag (20)     0 u8[16] md5, 16 u16 parts, 18 u16 0
 *
 * request       0 u8 op, 1 u8 flags (below), 2 u16 contents, 4 u32 part, 8 u32 after_part,
 *               12 u32 count, 16 u64 size, 24 etag, 44 etag to match, 64 u64 source_id,
 *               72 u64 source_from, 80 u64 source_len, 88 u64 id, 96 u64 from or begun_epoch,
 *               104 u64 upload, 112 u64 after_upload, 120 u16[10] bytes of each slice, 140 u8 setting,
 *               141 u8 access, 142 u8 access_mask, 143 u8 action; then
 *               the contents, each u64 number, u64 len; the slices, in the order of
 *               request_slices; of COMPLETE the bits of the parts; with an action, the extension:
 *               0 u64 version, 8 u64 source_version, 16 u64 nonce, 24 i64 guarded, 32 u8 read-only,
 *               33 u8 bypasses governance, 34 u16[4] bytes of the last request_slices; those;
 *               with the flag HAS_KEY_POLICY, its u16 bytes and its text; with
 *               HAS_KEY_TIME, u64 key_made_ms; attrs
 * attrs         nothing, or 0 u8 storage class, 1 u8 retention, 2 u8 hold, 3 u8 0, 4 i64 until,
 *               12 u16[3] bytes of tags, ACL and cipher; then those. Also a column of the tables
 *
 * reply         0 i32 status, 4 u8 flags, 5 u8 bytes of user, 6 u8 access, 7 u8 0, 8 u64 number,
 *               16 u64 upload, 24 u32 bytes of segments, 28 u32 of entries, 32 object; then
 *               user, headers, segments, entries; if byte 7 is 1, the extension:
 *               0 u64 version, 8 i64 expires, 16 u8 is a marker, 17 u8 must encrypt, 18 u8 bytes of
 *               the bucket's owner, 19 u8 of the rule; then those; attrs
 * segment       0 u64 at, 8 u64 len, 16 u64 number, 24 u64 offset; then its bytes if number is 0,
 *               or a u64 nonce if the top bit of offset is set
 * entry         0 u8 flags, 1 u8 bytes of user, 2 u16 of name, 4 u32 part,
 *               8 u64 upload, 16 u64 objects, 24 object; then name, user, headers
 *
 * Valid: the lengths add up to all bytes, each within the limits of bucket.h. HAS_KEY_TIME needs
 * level 6, as does a MAKE with anything at 4, 8, 72 or 80.
 */

#include "volume/bucket/internal.h"

#include <errno.h>

#include "base/check.h"

enum {
    ETAG_SIZE = 20,
    CONTENT_SIZE = 16,
    REQUEST_SLICES = 10,
    ALL_SLICES = REQUEST_SLICES + 4,
    EXTENSION_LENGTHS = 34,
    EXTENSION_HEADER = EXTENSION_LENGTHS + 2 * (ALL_SLICES - REQUEST_SLICES),
    REQUEST_HEADER = 124 + 2 * REQUEST_SLICES,
    CHOSEN_SIZE = BUCKET_PARTS_MAX / 8 + 1,

    IF_ABSENT = 1, /* flags of a request */
    IF_MATCH = 2,
    IF_MATCH_ANY = 4,
    SET_HEADERS = 8,
    READS_PUBLIC = 16,
    COPIES_TAGS = 32,
    HAS_KEY_POLICY = 64,
    HAS_KEY_TIME = 128,

    MINE = 1, /* of a reply */
    MORE = 2,
    REPLY_FLAGS = 3,

    IS_PREFIX = 1, /* of an entry */
    IS_MARKER = 2,
    IS_LATEST = 4,
    ENTRY_FLAGS = 7,
};

#define HAS_NONCE (UINT64_C(1) << 63)

static const struct {
    size_t at;
    size_t max;
} request_slices[ALL_SLICES] = {
    {offsetof(struct bucket_request, user), BUCKET_USER_MAX},
    {offsetof(struct bucket_request, bucket), BUCKET_NAME_MAX},
    {offsetof(struct bucket_request, key), BUCKET_KEY_MAX},
    {offsetof(struct bucket_request, object.headers), BUCKET_HEADERS_MAX},
    {offsetof(struct bucket_request, bytes), BUCKET_INLINE_MAX},
    {offsetof(struct bucket_request, source_bucket), BUCKET_NAME_MAX},
    {offsetof(struct bucket_request, source_key), BUCKET_KEY_MAX},
    {offsetof(struct bucket_request, prefix), BUCKET_KEY_MAX},
    {offsetof(struct bucket_request, delimiter), BUCKET_KEY_MAX},
    {offsetof(struct bucket_request, after), BUCKET_KEY_MAX},
    {offsetof(struct bucket_request, scope), BUCKET_USER_MAX},
    {offsetof(struct bucket_request, context), BUCKET_CONTEXT_MAX},
    {offsetof(struct bucket_request, expected_owner), BUCKET_USER_MAX},
    {offsetof(struct bucket_request, settings), BUCKET_SETTINGS_MAX},
};

enum {
    BARE_REQUEST = REQUEST_HEADER + 3 * BUCKET_USER_MAX + BUCKET_NAME_MAX + BUCKET_KEY_MAX +
                   EXTENSION_HEADER + BUCKET_CONTEXT_MAX + 2 + BUCKET_KEY_POLICY_MAX + 8,
    EVERY_REQUEST = BARE_REQUEST + BUCKET_ATTRS_MAX,
    SOURCE_MAX = BUCKET_NAME_MAX + BUCKET_KEY_MAX,
    CONTENTS_SIZE = BUCKET_CONTENTS_MAX * CONTENT_SIZE,
};
static_assert(BARE_REQUEST + BUCKET_SETTINGS_SHORT <= BUCKET_REQUEST_MAX, "fits");
static_assert(BARE_REQUEST + BUCKET_SETTINGS_MAX <= BUCKET_CONFIGURE_MAX, "fits");
static_assert(EVERY_REQUEST + BUCKET_HEADERS_MAX + BUCKET_INLINE_MAX <= BUCKET_REQUEST_MAX, "fits");
static_assert(EVERY_REQUEST + BUCKET_HEADERS_MAX + CONTENTS_SIZE <= BUCKET_REQUEST_MAX, "fits");
static_assert(EVERY_REQUEST + BUCKET_HEADERS_MAX + SOURCE_MAX <= BUCKET_REQUEST_MAX, "fits");
static_assert(EVERY_REQUEST + BUCKET_HEADERS_MAX + CHOSEN_SIZE <= BUCKET_REQUEST_MAX, "fits");

static uint8_t *put_slice(uint8_t *p, struct slice s)
{
    if (s.len > 0)
        memcpy(p, s.base, s.len);
    return p + s.len;
}

static struct slice take_slice(const uint8_t **p, size_t len)
{
    struct slice s = {*p, len};

    *p += len;
    return s;
}

static void put_etag(uint8_t *p, const struct bucket_etag *e)
{
    memcpy(p, e->md5, sizeof(e->md5));
    put_u16(p + 16, e->parts);
    put_u16(p + 18, 0);
}

static struct bucket_etag take_etag(const uint8_t *p)
{
    struct bucket_etag e = {.parts = get_u16(p + 16)};

    memcpy(e.md5, p, sizeof(e.md5));
    return e;
}

static void put_object(uint8_t *p, const struct bucket_object *o)
{
    put_u64(p, o->id);
    put_u64(p + 8, o->size);
    put_u64(p + 16, (uint64_t)o->modified_ns);
    put_etag(p + 24, &o->etag);
    put_u32(p + 44, (uint32_t)o->headers.len);
}

/* Without its headers, but with their length. False: there cannot be as many. */
static bool take_object(const uint8_t *p, struct bucket_object *o)
{
    *o = (struct bucket_object){
        .id = get_u64(p),
        .size = get_u64(p + 8),
        .modified_ns = (int64_t)get_u64(p + 16),
        .etag = take_etag(p + 24),
        .headers = {.len = get_u32(p + 44)},
    };
    return o->headers.len <= BUCKET_HEADERS_MAX;
}

/* ---- attrs ---- */

static size_t attrs_size(const struct bucket_attrs *a)
{
    const size_t len = a->tags.len + a->acl.len + a->cipher.len;

    return len > 0 || a->storage_class != 0 || a->retention != 0 || a->hold != 0 || a->until_ms != 0
               ? BUCKET_ATTRS_HEADER + len
               : 0;
}

struct slice bucket_attrs_put(const struct bucket_attrs *attrs, uint8_t *out)
{
    const size_t size = attrs_size(attrs);

    check(size <= BUCKET_ATTRS_MAX);
    if (size == 0)
        return (struct slice){0};
    out[0] = attrs->storage_class;
    out[1] = attrs->retention;
    out[2] = attrs->hold;
    out[3] = 0;
    put_u64(out + 4, (uint64_t)attrs->until_ms);
    put_u16(out + 12, (uint16_t)attrs->tags.len);
    put_u16(out + 14, (uint16_t)attrs->acl.len);
    put_u16(out + 16, (uint16_t)attrs->cipher.len);
    put_slice(put_slice(put_slice(out + BUCKET_ATTRS_HEADER, attrs->tags), attrs->acl),
              attrs->cipher);
    return (struct slice){out, size};
}

bool bucket_attrs_get(struct slice bytes, struct bucket_attrs *out)
{
    const uint8_t *p = bytes.base;

    *out = (struct bucket_attrs){0};
    if (bytes.len < BUCKET_ATTRS_HEADER)
        return bytes.len == 0;
    const size_t tags = get_u16(p + 12), acl = get_u16(p + 14), cipher = get_u16(p + 16);
    if (p[1] > BUCKET_COMPLIANCE || p[2] > BUCKET_HOLD_ON || tags > BUCKET_TAGS_MAX ||
        acl > BUCKET_ACL_MAX || cipher > BUCKET_CIPHER_MAX ||
        BUCKET_ATTRS_HEADER + tags + acl + cipher != bytes.len)
        return false;
    *out = (struct bucket_attrs){.storage_class = p[0],
                                 .retention = p[1],
                                 .hold = p[2],
                                 .until_ms = (int64_t)get_u64(p + 4)};
    p += BUCKET_ATTRS_HEADER;
    out->tags = take_slice(&p, tags);
    out->acl = take_slice(&p, acl);
    out->cipher = take_slice(&p, cipher);
    return true;
}

/* ---- request ---- */

static struct slice *request_slice(struct bucket_request *req, size_t i)
{
    return (struct slice *)(void *)((uint8_t *)req + request_slices[i].at);
}

static struct slice request_slice_of(const struct bucket_request *req, size_t i)
{
    return *(const struct slice *)(const void *)((const uint8_t *)req + request_slices[i].at);
}

static bool has_key_time(const struct bucket_request *req)
{
    return req->key_made_ms != 0 && req->action != ACTION_NONE;
}

/* 0: something is too long. */
static size_t request_size(const struct bucket_request *req)
{
    size_t size = REQUEST_HEADER + (size_t)req->contents_count * CONTENT_SIZE;

    if (req->contents_count > BUCKET_CONTENTS_MAX ||
        req->key_policy.len > (req->action != ACTION_NONE ? BUCKET_KEY_POLICY_MAX : 0))
        return 0;
    if (req->key_policy.len > 0)
        size += 2 + req->key_policy.len;
    if (req->action != ACTION_NONE)
        size += EXTENSION_HEADER + attrs_size(&req->attrs) + (has_key_time(req) ? 8 : 0);
    for (size_t i = 0; i < (req->action != ACTION_NONE ? ALL_SLICES : REQUEST_SLICES); i++) {
        struct slice s = request_slice_of(req, i);
        if (s.len > request_slices[i].max)
            return 0;
        size += s.len;
    }
    return size + (req->op == BUCKET_COMPLETE ? CHOSEN_SIZE : 0);
}

static uint8_t request_flags(const struct bucket_request *req)
{
    return (uint8_t)((req->if_absent ? IF_ABSENT : 0) | (req->if_match ? IF_MATCH : 0) |
                     (req->if_match_any ? IF_MATCH_ANY : 0) | (req->set_headers ? SET_HEADERS : 0) |
                     (req->reads_public ? READS_PUBLIC : 0) | (req->copies_tags ? COPIES_TAGS : 0) |
                     (req->key_policy.len > 0 ? HAS_KEY_POLICY : 0) |
                     (has_key_time(req) ? HAS_KEY_TIME : 0));
}

static void extension_put(const struct bucket_request *req, uint8_t *out)
{
    uint8_t *p = out + EXTENSION_HEADER;

    put_u64(out, req->version);
    put_u64(out + 8, req->source_version);
    put_u64(out + 16, req->nonce);
    put_u64(out + 24, (uint64_t)req->guarded_ms);
    out[32] = req->is_read_only;
    out[33] = req->bypasses_governance;
    for (size_t i = REQUEST_SLICES; i < ALL_SLICES; i++) {
        put_u16(out + EXTENSION_LENGTHS + 2 * (i - REQUEST_SLICES),
                (uint16_t)request_slice_of(req, i).len);
        p = put_slice(p, request_slice_of(req, i));
    }
    if (req->key_policy.len > 0) {
        put_u16(p, (uint16_t)req->key_policy.len);
        p = put_slice(p + 2, req->key_policy);
    }
    if (has_key_time(req)) {
        put_u64(p, req->key_made_ms);
        p += 8;
    }
    bucket_attrs_put(&req->attrs, p);
}

static bool extension_take(const uint8_t *p, const uint8_t *end, uint8_t flags,
                           struct bucket_request *out)
{
    const uint8_t *rest = p + EXTENSION_HEADER;

    out->version = get_u64(p);
    out->source_version = get_u64(p + 8);
    out->nonce = get_u64(p + 16);
    out->guarded_ms = (int64_t)get_u64(p + 24);
    out->is_read_only = p[32] != 0;
    out->bypasses_governance = p[33] != 0;
    for (size_t i = REQUEST_SLICES; i < ALL_SLICES; i++) {
        const size_t len = get_u16(p + EXTENSION_LENGTHS + 2 * (i - REQUEST_SLICES));
        if (len > request_slices[i].max || len > (size_t)(end - rest))
            return false;
        *request_slice(out, i) = take_slice(&rest, len);
    }
    if (flags & HAS_KEY_POLICY) {
        const size_t len = end - rest >= 2 ? get_u16(take_slice(&rest, 2).base) : 0;
        if (len == 0 || len > BUCKET_KEY_POLICY_MAX || len > (size_t)(end - rest))
            return false;
        out->key_policy = take_slice(&rest, len);
    }
    if (flags & HAS_KEY_TIME) {
        out->key_made_ms = end - rest >= 8 ? get_u64(take_slice(&rest, 8).base) : 0;
        if (out->key_made_ms == 0)
            return false;
    }
    return bucket_attrs_get((struct slice){rest, (size_t)(end - rest)}, &out->attrs);
}

size_t bucket_request_encode(const struct bucket_request *req, uint8_t *out, size_t size)
{
    size_t len = request_size(req);
    uint8_t *p = out + REQUEST_HEADER;

    if (len == 0 || len > size)
        return 0;
    memset(out, 0, REQUEST_HEADER);
    out[0] = (uint8_t)req->op;
    out[1] = request_flags(req);
    put_u16(out + 2, (uint16_t)req->contents_count);
    put_u32(out + 4, req->part);
    put_u32(out + 8, req->after_part);
    put_u32(out + 12, req->count);
    put_u64(out + 16, req->object.size);
    put_etag(out + 24, &req->object.etag);
    put_etag(out + 44, &req->match);
    put_u64(out + 64, req->source_id);
    put_u64(out + 72, req->source_from);
    put_u64(out + 80, req->source_len);
    put_u64(out + 88, req->id);
    put_u64(out + 96, req->from);
    put_u64(out + 104, req->upload);
    put_u64(out + 112, req->after_upload);
    out[140] = (uint8_t)req->setting;
    out[141] = req->access;
    out[142] = req->access_mask;
    out[143] = (uint8_t)req->action;
    for (uint32_t i = 0; i < req->contents_count; i++, p += CONTENT_SIZE) {
        put_u64(p, req->contents[i].number);
        put_u64(p + 8, req->contents[i].len);
    }
    for (size_t i = 0; i < REQUEST_SLICES; i++) {
        put_u16(out + 120 + 2 * i, (uint16_t)request_slice_of(req, i).len);
        p = put_slice(p, request_slice_of(req, i));
    }
    if (req->op == BUCKET_COMPLETE)
        p = put_slice(p, (struct slice){req->chosen, CHOSEN_SIZE});
    if (req->action != ACTION_NONE)
        extension_put(req, p);
    return len;
}

/* Of the right lengths? */
static bool request_is_whole(struct slice bytes)
{
    const uint8_t *p = bytes.base;

    if (bytes.len < REQUEST_HEADER || p[0] < BUCKET_MAKE || p[0] > BUCKET_OP_LAST ||
        get_u16(p + 2) > BUCKET_CONTENTS_MAX || p[140] > BUCKET_SETTING_LAST ||
        p[143] >= ACTION_COUNT ||
        (p[143] == ACTION_NONE && (p[1] & (HAS_KEY_POLICY | HAS_KEY_TIME))))
        return false;
    size_t size = REQUEST_HEADER + (size_t)get_u16(p + 2) * CONTENT_SIZE;
    for (size_t i = 0; i < REQUEST_SLICES; i++) {
        size_t len = get_u16(p + 120 + 2 * i);
        if (len > request_slices[i].max)
            return false;
        size += len;
    }
    size += p[0] == BUCKET_COMPLETE ? CHOSEN_SIZE : 0;
    return p[143] == ACTION_NONE ? size == bytes.len : size + EXTENSION_HEADER <= bytes.len;
}

bool bucket_request_is_long(struct slice bytes)
{
    const uint8_t op = bytes.len > 0 ? *(const uint8_t *)bytes.base : 0;
    return op == BUCKET_PART_COPY || op == BUCKET_COMPLETE;
}

uint64_t bucket_request_begun_epoch(struct slice bytes, uint32_t *volume)
{
    const uint8_t *p = bytes.base;

    if (bytes.len < REQUEST_HEADER ||
        (p[0] != BUCKET_MAKE && p[0] != BUCKET_PIN && get_u16(p + 2) == 0))
        return 0;
    if (p[0] == BUCKET_MAKE)
        *volume = (uint32_t)get_u64(p + 112);
    return get_u64(p + 96);
}

int bucket_request_decode(struct slice bytes, struct bucket_request *out)
{
    const uint8_t *p = bytes.base, *rest = p + REQUEST_HEADER;

    if (!request_is_whole(bytes))
        return -EPROTO;
    *out = (struct bucket_request){
        .op = (enum bucket_op)p[0],
        .if_absent = p[1] & IF_ABSENT,
        .if_match = p[1] & IF_MATCH,
        .if_match_any = p[1] & IF_MATCH_ANY,
        .set_headers = p[1] & SET_HEADERS,
        .reads_public = p[1] & READS_PUBLIC,
        .copies_tags = p[1] & COPIES_TAGS,
        .access = p[141],
        .access_mask = p[142],
        .contents_count = get_u16(p + 2),
        .part = get_u32(p + 4),
        .after_part = get_u32(p + 8),
        .count = get_u32(p + 12),
        .object = {.size = get_u64(p + 16), .etag = take_etag(p + 24)},
        .match = take_etag(p + 44),
        .source_id = get_u64(p + 64),
        .source_from = get_u64(p + 72),
        .source_len = get_u64(p + 80),
        .id = get_u64(p + 88),
        .from = get_u64(p + 96),
        .upload = get_u64(p + 104),
        .after_upload = get_u64(p + 112),
        .setting = (enum bucket_setting)p[140],
        .action = (enum bucket_action)p[143],
    };
    out->contents = out->room;
    for (uint32_t i = 0; i < out->contents_count; i++, rest += CONTENT_SIZE)
        out->room[i] = (struct bucket_content){get_u64(rest), get_u64(rest + 8)};
    for (size_t i = 0; i < REQUEST_SLICES; i++)
        *request_slice(out, i) = take_slice(&rest, get_u16(p + 120 + 2 * i));
    if (out->op == BUCKET_COMPLETE)
        memcpy(out->chosen, take_slice(&rest, CHOSEN_SIZE).base, CHOSEN_SIZE);
    return out->action == ACTION_NONE || extension_take(rest, p + bytes.len, p[1], out) ? 0
                                                                                        : -EPROTO;
}

/* ---- reply ---- */

static void reply_extension_put(const struct bucket_reply *reply, uint8_t *p)
{
    put_u64(p, reply->version);
    put_u64(p + 8, (uint64_t)reply->expires_s);
    p[16] = reply->is_marker;
    p[17] = reply->must_encrypt;
    p[18] = (uint8_t)reply->bucket_owner.len;
    p[19] = (uint8_t)reply->expiry_rule.len;
    p = put_slice(p + BUCKET_EXTENSION_HEADER, reply->bucket_owner);
    bucket_attrs_put(&reply->attrs, put_slice(p, reply->expiry_rule));
}

static bool reply_extension_take(const uint8_t *p, const uint8_t *end, struct bucket_reply *out)
{
    if (end - p < BUCKET_EXTENSION_HEADER || end - p < BUCKET_EXTENSION_HEADER + p[18] + p[19])
        return false;
    const uint8_t *rest = p + BUCKET_EXTENSION_HEADER;
    out->is_extended = true;
    out->version = get_u64(p);
    out->expires_s = (int64_t)get_u64(p + 8);
    out->is_marker = p[16] != 0;
    out->must_encrypt = p[17] != 0;
    out->bucket_owner = take_slice(&rest, p[18]);
    out->expiry_rule = take_slice(&rest, p[19]);
    return bucket_attrs_get((struct slice){rest, (size_t)(end - rest)}, &out->attrs);
}

size_t bucket_reply_encode(const struct bucket_reply *reply, uint8_t *out, size_t size)
{
    size_t len = BUCKET_REPLY_HEADER + reply->user.len + reply->object.headers.len +
                 reply->segments.len + reply->entries.len;

    if (reply->is_extended)
        len += BUCKET_EXTENSION_HEADER + reply->bucket_owner.len + reply->expiry_rule.len +
               attrs_size(&reply->attrs);
    if (len > size || len > BUCKET_REPLY_MAX || reply->user.len > BUCKET_USER_MAX ||
        reply->object.headers.len > BUCKET_HEADERS_MAX)
        return 0;
    put_u32(out, (uint32_t)reply->status);
    out[4] = (uint8_t)((reply->mine ? MINE : 0) | (reply->more ? MORE : 0));
    out[5] = (uint8_t)reply->user.len;
    out[6] = reply->access;
    out[7] = reply->is_extended;
    put_u64(out + 8, reply->number);
    put_u64(out + 16, reply->upload);
    put_u32(out + 24, (uint32_t)reply->segments.len);
    put_u32(out + 28, (uint32_t)reply->entries.len);
    put_object(out + 32, &reply->object);
    uint8_t *p = put_slice(out + BUCKET_REPLY_HEADER, reply->user);
    p = put_slice(p, reply->object.headers);
    p = put_slice(put_slice(p, reply->segments), reply->entries);
    if (reply->is_extended)
        reply_extension_put(reply, p);
    return len;
}

int bucket_reply_decode(struct slice bytes, struct bucket_reply *out)
{
    const uint8_t *p = bytes.base, *rest = p + BUCKET_REPLY_HEADER;
    struct bucket_object object;

    if (bytes.len < BUCKET_REPLY_HEADER || bytes.len > BUCKET_REPLY_MAX || p[4] > REPLY_FLAGS ||
        p[5] > BUCKET_USER_MAX || p[7] > 1 || !take_object(p + 32, &object))
        return -EPROTO;
    size_t segments = get_u32(p + 24), entries = get_u32(p + 28);
    if (BUCKET_REPLY_HEADER + p[5] + object.headers.len + segments + entries > bytes.len)
        return -EPROTO;
    *out = (struct bucket_reply){
        .status = (int)get_u32(p),
        .mine = p[4] & MINE,
        .more = p[4] & MORE,
        .access = p[6],
        .number = get_u64(p + 8),
        .upload = get_u64(p + 16),
        .object = object,
    };
    out->user = take_slice(&rest, p[5]);
    out->object.headers = take_slice(&rest, object.headers.len);
    out->segments = take_slice(&rest, segments);
    out->entries = take_slice(&rest, entries);
    const uint8_t *end = p + bytes.len;
    return (p[7] != 0 ? reply_extension_take(rest, end, out) : rest == end) ? 0 : -EPROTO;
}

/* ---- segments and entries ---- */

size_t bucket_segment_put(uint8_t *out, size_t room, const struct bucket_segment *s)
{
    size_t len = BUCKET_SEGMENT_HEADER + (s->number == 0  ? s->bytes.len
                                          : s->nonce != 0 ? sizeof(s->nonce)
                                                          : 0);

    if (len > room)
        return 0;
    put_u64(out, s->at);
    put_u64(out + 8, s->len);
    put_u64(out + 16, s->number);
    put_u64(out + 24, s->offset | (s->nonce != 0 ? HAS_NONCE : 0));
    if (s->number == 0)
        put_slice(out + BUCKET_SEGMENT_HEADER, s->bytes);
    else if (s->nonce != 0)
        put_u64(out + BUCKET_SEGMENT_HEADER, s->nonce);
    return len;
}

bool bucket_segment_next(struct slice segments, size_t *at, struct bucket_segment *out)
{
    size_t left = *at <= segments.len ? segments.len - *at : 0;

    if (left < BUCKET_SEGMENT_HEADER)
        return false;
    const uint8_t *p = (const uint8_t *)segments.base + *at;
    *out = (struct bucket_segment){.at = get_u64(p),
                                   .len = get_u64(p + 8),
                                   .number = get_u64(p + 16),
                                   .offset = get_u64(p + 24)};
    *at += BUCKET_SEGMENT_HEADER;
    if (out->number != 0 && (out->offset & HAS_NONCE)) {
        if (left < BUCKET_SEGMENT_HEADER + sizeof(out->nonce))
            return false;
        out->offset &= ~HAS_NONCE;
        out->nonce = get_u64(p + BUCKET_SEGMENT_HEADER);
        *at += sizeof(out->nonce);
    }
    if (out->number != 0)
        return true;
    if (out->len > BUCKET_INLINE_MAX || out->len > left - BUCKET_SEGMENT_HEADER)
        return false;
    out->bytes = (struct slice){p + BUCKET_SEGMENT_HEADER, out->len};
    *at += out->len;
    return true;
}

void bucket_reply_tag(uint8_t *bytes, size_t len, uint64_t tag)
{
    struct bucket_reply reply;
    struct bucket_segment s;

    check(bucket_reply_decode((struct slice){bytes, len}, &reply) == 0);
    uint8_t *segments = bytes + ((const uint8_t *)reply.segments.base - bytes);
    for (size_t at = 0, next = 0; bucket_segment_next(reply.segments, &next, &s); at = next) {
        if (s.number != 0)
            put_u64(segments + at + 16, s.number | tag);
    }
}

size_t bucket_entry_put(uint8_t *out, size_t room, const struct bucket_entry *e)
{
    size_t len = BUCKET_ENTRY_HEADER + e->name.len + e->user.len + e->object.headers.len;

    check(e->name.len <= BUCKET_KEY_MAX && e->user.len <= BUCKET_USER_MAX);
    if (len > room)
        return 0;
    out[0] = (uint8_t)((e->is_prefix ? IS_PREFIX : 0) | (e->is_marker ? IS_MARKER : 0) |
                       (e->is_latest ? IS_LATEST : 0));
    out[1] = (uint8_t)e->user.len;
    put_u16(out + 2, (uint16_t)e->name.len);
    put_u32(out + 4, e->part);
    put_u64(out + 8, e->upload);
    put_u64(out + 16, e->objects);
    put_object(out + 24, &e->object);
    uint8_t *p = put_slice(out + BUCKET_ENTRY_HEADER, e->name);
    put_slice(put_slice(p, e->user), e->object.headers);
    return len;
}

bool bucket_entry_next(struct slice entries, size_t *at, struct bucket_entry *out)
{
    size_t left = *at <= entries.len ? entries.len - *at : 0;

    if (left < BUCKET_ENTRY_HEADER)
        return false;
    const uint8_t *p = (const uint8_t *)entries.base + *at, *rest = p + BUCKET_ENTRY_HEADER;
    *out = (struct bucket_entry){.is_prefix = p[0] & IS_PREFIX,
                                 .is_marker = p[0] & IS_MARKER,
                                 .is_latest = p[0] & IS_LATEST,
                                 .part = get_u32(p + 4),
                                 .upload = get_u64(p + 8),
                                 .objects = get_u64(p + 16)};
    size_t user = p[1], name = get_u16(p + 2);
    if (p[0] > ENTRY_FLAGS || user > BUCKET_USER_MAX || name > BUCKET_KEY_MAX ||
        !take_object(p + 24, &out->object) ||
        left - BUCKET_ENTRY_HEADER < name + user + out->object.headers.len)
        return false;
    out->name = take_slice(&rest, name);
    out->user = take_slice(&rest, user);
    out->object.headers = take_slice(&rest, out->object.headers.len);
    *at += (size_t)(rest - p);
    return true;
}
