#include <expat.h>
#include <stdlib.h>

#include "base/check.h"
#include "base/pool.h"
#include "gw/s3/protocol/xml.h"

/*
 * All bodies have one shape: a root; in it items, or values; in an item values. A value is an element
 * that has text alone.
 */

enum { DEPTH_ROOT = 1, DEPTH_ITEM = 2, DEPTH_FIELD = 3, TEXT_MAX = BUCKET_KEY_MAX };

/* Expat gets the body in portions of this size, however small those are that come: with each, it
 * reads again what it has of an element that is not whole. */
enum { PORTION_SIZE = 64 << 10 };

const struct s3_xml_bits s3_xml_blocks[] = {
    {"BlockPublicAcls", BUCKET_BLOCKS_PUBLIC},
    {"IgnorePublicAcls", BUCKET_IGNORES_PUBLIC},
    {"BlockPublicPolicy", BUCKET_BLOCKS_POLICY},
    {"RestrictPublicBuckets", BUCKET_RESTRICTS_POLICY},
};

const struct s3_xml_bits s3_xml_ownerships[] = {
    {"ObjectWriter", BUCKET_WRITER_OWNS},
    {"BucketOwnerPreferred", BUCKET_OWNER_PREFERRED},
    {"BucketOwnerEnforced", BUCKET_OWNER_ENFORCED},
};

struct s3_xml_in {
    XML_Parser parser;
    const struct shape *shape;
    enum s3_error error;
    size_t body_len;
    size_t portion_len; /* bytes that expat has not seen */
    uint32_t depth;
    uint32_t leaf_depth; /* of the element that was begun last, whose text is `text` */
    uint32_t text_len;   /* TEXT_MAX + 1: too long */
    char text[TEXT_MAX + 1];
    bool is_in_item, has_etag; /* of the item under way, which lies behind those in `said` */
    struct s3_xml_said said;
    char portion[PORTION_SIZE];
};

static struct slice xml_text(const struct s3_xml_in *in)
{
    return (struct slice){in->text, in->text_len};
}

/* False: there is one already. */
static bool xml_keep_text(const struct s3_xml_in *in, struct slice *to)
{
    if (to->base != NULL)
        return false;
    char *copy = mem_zalloc(in->text_len + 1); /* an empty text is one too */
    memcpy(copy, in->text, in->text_len);
    *to = (struct slice){copy, in->text_len};
    return true;
}

/* ---- Values ---- */

static enum s3_error complete_set(struct s3_xml_in *in, const char *name)
{
    struct s3_xml_part *part = &in->said.parts[in->said.count];
    const struct slice text = s3_slice_trim(xml_text(in));
    uint64_t number;

    if (!in->is_in_item)
        return S3_OK;
    if (strcmp(name, "PartNumber") == 0) {
        if (!s3_slice_to_u64(text, &number) || number < 1 || number > BUCKET_PARTS_MAX)
            return S3_INVALID_PART;
        part->number = (uint32_t)number;
        return S3_OK;
    }
    if (strcmp(name, "ETag") == 0) {
        in->has_etag = true;
        if (!s3_etag_parse(text, &part->etag) || part->etag.parts != 0)
            part->etag = s3_etag_of_nothing;
        return S3_OK;
    }
    for (enum s3_sum_kind kind = 0; kind < S3_SUM_COUNT; kind++) {
        if (strcmp(name, s3_sum_info[kind].element) != 0)
            continue;
        if (part->has_sum)
            return S3_MALFORMED_XML;
        part->has_sum = true;
        part->sum_kind = s3_sum_parse(kind, text, part->sum) ? kind : S3_SUM_COUNT;
        return S3_OK;
    }
    return strncmp(name, "Checksum", 8) == 0 ? S3_UNKNOWN_CHECKSUM : S3_OK;
}

static enum s3_error key_set(struct s3_xml_in *in, const char *name)
{
    struct s3_xml_key *key = &in->said.keys[in->said.count];

    if (strcmp(name, "Key") == 0)
        return xml_keep_text(in, &key->key) ? S3_OK : S3_MALFORMED_XML;
    if (strcmp(name, "VersionId") == 0)
        return xml_keep_text(in, &key->version) ? S3_OK : S3_MALFORMED_XML;
    if (strcmp(name, "ETag") == 0) {
        key->has_etag = true;
        key->is_any = s3_slice_is(xml_text(in), "*");
        if (!s3_etag_parse(xml_text(in), &key->etag))
            key->etag = s3_etag_of_nothing;
        return S3_OK;
    }
    /* Conditions as well: to leave one out would delete what should stay. */
    return strcmp(name, "LastModifiedTime") == 0 || strcmp(name, "Size") == 0 ? S3_NOT_IMPLEMENTED
                                                                              : S3_OK;
}

static enum s3_error item_of_complete_end(struct s3_xml_in *in)
{
    const struct s3_xml_part *part = &in->said.parts[in->said.count];

    if (part->number == 0 || !in->has_etag)
        return S3_MALFORMED_XML;
    return in->said.count > 0 && part->number <= part[-1].number ? S3_INVALID_PART_ORDER : S3_OK;
}

static enum s3_error delete_set(struct s3_xml_in *in, const char *name)
{
    const struct slice text = s3_slice_trim(xml_text(in));

    if (in->is_in_item)
        return key_set(in, name);
    if (strcmp(name, "Quiet") != 0)
        return S3_OK;
    in->said.is_quiet = s3_slice_is(text, "true");
    return in->said.is_quiet || s3_slice_is(text, "false") ? S3_OK : S3_MALFORMED_XML;
}

static enum s3_error item_of_delete_end(struct s3_xml_in *in)
{
    return in->said.keys[in->said.count].key.len == 0 ? S3_MALFORMED_XML : S3_OK;
}

static enum s3_error block_set(struct s3_xml_in *in, const char *name)
{
    const struct slice text = s3_slice_trim(xml_text(in));
    bool is_true = s3_slice_is(text, "true") || s3_slice_is(text, "TRUE");

    for (size_t i = 0; i < COUNT_OF(s3_xml_blocks); i++) {
        if (strcmp(name, s3_xml_blocks[i].name) != 0)
            continue;
        in->said.access |= is_true ? s3_xml_blocks[i].bits : 0;
        return is_true || s3_slice_is(text, "false") || s3_slice_is(text, "FALSE")
                   ? S3_OK
                   : S3_MALFORMED_XML;
    }
    return S3_OK;
}

static enum s3_error ownership_set(struct s3_xml_in *in, const char *name)
{
    const struct slice text = s3_slice_trim(xml_text(in));

    for (size_t i = 0; i < COUNT_OF(s3_xml_ownerships) && in->is_in_item; i++) {
        if (strcmp(name, "ObjectOwnership") == 0 && s3_slice_is(text, s3_xml_ownerships[i].name))
            in->said.access = s3_xml_ownerships[i].bits;
    }
    return S3_OK;
}

static enum s3_error ownership_end(struct s3_xml_in *in)
{
    return in->said.access == 0 ? S3_MALFORMED_XML : S3_OK;
}

static enum s3_error cors_set(struct s3_xml_in *in, const char *name)
{
    return in->is_in_item ? s3_cors_add(&in->said.cors, name, s3_slice_trim(xml_text(in))) : S3_OK;
}

static enum s3_error cors_rule_end(struct s3_xml_in *in)
{
    return s3_cors_end(&in->said.cors);
}

/* ---- Bodies ---- */

static const struct shape {
    const char *root, *item; /* item NULL: there are none */
    uint32_t item_depth, items_max;
    enum s3_error (*set)(struct s3_xml_in *in, const char *name);
    enum s3_error (*item_end)(struct s3_xml_in *in);
} shapes[] = {
    [S3_XML_COMPLETE] = {"CompleteMultipartUpload", "Part", DEPTH_ITEM, BUCKET_PARTS_MAX,
                         .set = complete_set, .item_end = item_of_complete_end},
    [S3_XML_DELETE] = {"Delete", "Object", DEPTH_ITEM, S3_DELETE_MAX, .set = delete_set,
                       .item_end = item_of_delete_end},
    [S3_XML_BLOCK] = {"PublicAccessBlockConfiguration", .set = block_set},
    [S3_XML_OWNERSHIP] = {"OwnershipControls", "Rule", DEPTH_ITEM, 1, .set = ownership_set,
                          .item_end = ownership_end},
    [S3_XML_CORS] = {"CORSConfiguration", "CORSRule", DEPTH_ITEM, S3_CORS_RULES_MAX + 1,
                     .set = cors_set, .item_end = cors_rule_end},
};

static enum s3_error item_begin(struct s3_xml_in *in)
{
    if (in->said.count == in->shape->items_max)
        return S3_MALFORMED_XML;
    in->is_in_item = true;
    in->has_etag = false;
    return S3_OK;
}

static enum s3_error item_end(struct s3_xml_in *in)
{
    enum s3_error error = in->shape->item_end(in);

    in->is_in_item = false;
    in->said.count += error == S3_OK;
    return error;
}

/* ---- What expat says ---- */

static void xml_judge(struct s3_xml_in *in, enum s3_error error)
{
    if (error == S3_OK || in->error != S3_OK)
        return;
    in->error = error;
    XML_StopParser(in->parser, XML_FALSE);
}

static void xml_on_begin(void *arg, const char *name, const char **attributes)
{
    struct s3_xml_in *in = arg;
    const struct shape *shape = in->shape;

    (void)attributes;
    in->leaf_depth = ++in->depth;
    in->text_len = 0;
    if (in->depth > S3_XML_DEPTH_MAX || (in->depth == DEPTH_ROOT && strcmp(name, shape->root) != 0))
        xml_judge(in, S3_MALFORMED_XML);
    else if (shape->item != NULL && in->depth == shape->item_depth &&
             strcmp(name, shape->item) == 0)
        xml_judge(in, item_begin(in));
}

static void xml_on_text(void *arg, const char *text, int len)
{
    struct s3_xml_in *in = arg;
    const size_t room = sizeof(in->text) - in->text_len;
    const size_t taken = (size_t)len < room ? (size_t)len : room;

    if (in->leaf_depth != in->depth)
        return; /* between elements */
    memcpy(in->text + in->text_len, text, taken);
    in->text_len += (uint32_t)taken;
}

static enum s3_error xml_set(struct s3_xml_in *in, const char *name)
{
    if (in->leaf_depth != in->depth)
        return S3_OK; /* it has elements: none that we know */
    if (in->text_len > TEXT_MAX)
        return strcmp(name, "Key") == 0 ? S3_KEY_TOO_LONG : S3_MALFORMED_XML;
    return in->shape->set(in, name);
}

static void xml_on_end(void *arg, const char *name)
{
    struct s3_xml_in *in = arg;

    if (in->depth == in->shape->item_depth && in->is_in_item)
        xml_judge(in, item_end(in));
    else if (in->depth == DEPTH_ITEM || (in->depth == DEPTH_FIELD && in->is_in_item))
        xml_judge(in, xml_set(in, name));
    in->depth--;
}

static void xml_on_doctype(void *arg, const char *name, const char *system, const char *public_id,
                           int has_internal)
{
    (void)name;
    (void)system;
    (void)public_id;
    (void)has_internal;
    xml_judge(arg, S3_MALFORMED_XML);
}

/* ---- The stream ---- */

struct s3_xml_in *s3_xml_open(enum s3_xml_body body)
{
    struct s3_xml_in *in = mem_zalloc(sizeof(*in));

    in->shape = &shapes[body];
    in->parser = XML_ParserCreate(NULL);
    check(in->parser != NULL);
    XML_SetUserData(in->parser, in);
    XML_SetElementHandler(in->parser, xml_on_begin, xml_on_end);
    XML_SetCharacterDataHandler(in->parser, xml_on_text);
    XML_SetStartDoctypeDeclHandler(in->parser, xml_on_doctype);
    /* Room for all there may be: what is not used is never touched. */
    if (body == S3_XML_COMPLETE)
        in->said.parts = mem_zalloc(BUCKET_PARTS_MAX * sizeof(in->said.parts[0]));
    if (body == S3_XML_DELETE)
        in->said.keys = mem_zalloc(S3_DELETE_MAX * sizeof(in->said.keys[0]));
    return in;
}

void s3_xml_close(struct s3_xml_in *in)
{
    if (in == NULL)
        return;
    XML_ParserFree(in->parser);
    for (uint32_t i = 0; in->said.keys != NULL && i < S3_DELETE_MAX; i++) {
        free((void *)(uintptr_t)in->said.keys[i].key.base);
        free((void *)(uintptr_t)in->said.keys[i].version.base);
    }
    free(in->said.keys);
    free(in->said.parts);
    free(in);
}

static void xml_parse(struct s3_xml_in *in, bool is_last)
{
    if (in->error == S3_OK &&
        XML_Parse(in->parser, in->portion, (int)in->portion_len, is_last) != XML_STATUS_OK &&
        in->error == S3_OK)
        in->error = S3_MALFORMED_XML;
    in->portion_len = 0;
}

enum s3_error s3_xml_feed(struct s3_xml_in *in, const void *data, size_t len)
{
    if (in->error != S3_OK || len == 0)
        return in->error;
    if (len > S3_XML_BODY_MAX - in->body_len)
        return in->error = S3_MESSAGE_TOO_LONG;
    in->body_len += len;
    for (size_t done = 0, taken; done < len; done += taken) {
        taken = len - done < PORTION_SIZE - in->portion_len ? len - done
                                                            : PORTION_SIZE - in->portion_len;
        memcpy(in->portion + in->portion_len, (const char *)data + done, taken);
        in->portion_len += taken;
        if (in->portion_len == PORTION_SIZE)
            xml_parse(in, false);
    }
    return in->error;
}

enum s3_error s3_xml_end(struct s3_xml_in *in, const struct s3_xml_said **said)
{
    *said = &in->said;
    if (in->error != S3_OK)
        return in->error;
    xml_parse(in, true);
    if (in->error == S3_OK && in->shape->item != NULL && in->said.count == 0)
        in->error = S3_MALFORMED_XML;
    return in->error;
}
