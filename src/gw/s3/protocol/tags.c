#include "gw/s3/protocol/tags.h"

#include <stdlib.h>

#include "base/check.h"

enum { KEY_CHARACTERS_MAX = 128, VALUE_CHARACTERS_MAX = 256 };

static bool is_tag_text(struct slice utf8, size_t characters_max)
{
    const uint8_t *p = utf8.base;
    size_t characters = 0;

    for (size_t i = 0; i < utf8.len; i++) {
        if (p[i] < ' ')
            return false;
        characters += p[i] >> 6 != 2;
    }
    return characters <= characters_max;
}

static int by_key(const void *first, const void *second)
{
    const struct slice a = ((const struct s3_pair *)first)->name,
                       b = ((const struct s3_pair *)second)->name;
    const int order = memcmp(a.base, b.base, a.len < b.len ? a.len : b.len);

    return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

static enum s3_error store(struct s3_pairs *tags, uint32_t count_max, struct pairs *out)
{
    qsort(tags->at, tags->count, sizeof(tags->at[0]), by_key);
    for (uint32_t i = 0; i < tags->count; i++) {
        const struct s3_pair *tag = &tags->at[i];
        if (i == count_max || tag->name.len == 0 || (i > 0 && by_key(tag, tag - 1) == 0) ||
            !is_tag_text(tag->name, KEY_CHARACTERS_MAX) ||
            !is_tag_text(tag->value, VALUE_CHARACTERS_MAX) ||
            !pairs_add(out, tag->name, tag->value))
            return S3_INVALID_TAG;
    }
    return S3_OK;
}

enum s3_error s3_tags_from_header(struct slice query, struct pairs *out)
{
    struct s3_target decoded;

    return s3_query_parse(&decoded, query) ? store(&decoded.params, S3_OBJECT_TAGS_MAX, out)
                                           : S3_INVALID_TAG;
}

void s3_tags_to_header(struct slice tags, char out[S3_TAGS_HEADER_SIZE])
{
    struct slice key, value;
    size_t len = 0;

    check(tags.len <= BUCKET_TAGS_MAX); /* the lengths in a pair leave room for the separators */
    for (size_t at = 0; pairs_next(tags, &at, &key, &value);) {
        if (len > 0)
            out[len++] = '&';
        len += s3_uri_encode(key, true, out + len, S3_TAGS_HEADER_SIZE - len);
        out[len++] = '=';
        len += s3_uri_encode(value, true, out + len, S3_TAGS_HEADER_SIZE - len);
    }
    out[len] = '\0';
}

enum s3_error s3_tags_from_tree(json_t *set, uint32_t count_max, struct pairs *out)
{
    json_t *list = json_object_get(set, "Tags");
    struct s3_pairs tags = {0};

    if (!document_has_only(set, "Tags"))
        return S3_MALFORMED_XML;
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *tag = json_array_get(list, i);
        if (document_member(tag, "Key").base == NULL)
            return S3_MALFORMED_XML;
        if (!s3_pairs_add(&tags, document_member(tag, "Key"), document_member(tag, "Value")))
            return S3_INVALID_TAG;
    }
    return store(&tags, count_max, out);
}

void s3_tags_put(struct s3_xml_out *out, struct slice tags)
{
    struct slice key, value;

    s3_xml_begin(out, "TagSet");
    for (size_t at = 0; pairs_next(tags, &at, &key, &value);) {
        s3_xml_begin(out, "Tag");
        s3_xml_put(out, "Key", key);
        s3_xml_put(out, "Value", value);
        s3_xml_finish(out, "Tag");
    }
    s3_xml_finish(out, "TagSet");
}
