/* Small XML documents as JSON trees, in the shape that the AWS CLI gives them, and back. */

#include <expat.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/check.h"
#include "gw/s3/protocol/xml.h"

enum { NAME_SIZE = 64, TEXT_MAX = 1024, ELEMENTS_MAX = 1 << 15 };

/* Elements that may repeat. They become an array, named with an s at the end. */
static const char repeated[] =
    "Rule Tag Grant Transition NoncurrentVersionTransition EncryptionType";
static const char integers[] =
    "Days Years NoncurrentDays NewerNoncurrentVersions DaysAfterInitiation "
    "ObjectSizeGreaterThan ObjectSizeLessThan";
static const char booleans[] = "ExpiredObjectDeleteMarker BucketKeyEnabled";
static const char containers[] =
    "Filter And TagSet Tags AccessControlList Rule BlockedEncryptionTypes"; /* even if empty */

struct reader {
    XML_Parser parser;
    const char *root, *repeating;
    bool has_failed;
    uint32_t depth, elements;
    json_t *open[S3_XML_DEPTH_MAX];
    bool is_filter[S3_XML_DEPTH_MAX];
    size_t text_len; /* may exceed TEXT_MAX */
    char text[TEXT_MAX + 1];
};

static bool is_among(const char *name, const char *words)
{
    return wildcard_matches_word(text_slice(name), words);
}

static void fail(struct reader *in)
{
    in->has_failed = true;
    XML_StopParser(in->parser, XML_FALSE);
}

static void on_begin(void *arg, const char *name, const char **attributes)
{
    struct reader *in = arg;

    (void)attributes;
    if (in->depth == S3_XML_DEPTH_MAX || ++in->elements > ELEMENTS_MAX ||
        (in->depth == 0 && !is_among(name, in->root))) {
        fail(in);
        return;
    }
    in->is_filter[in->depth] = strcmp(name, "Filter") == 0;
    in->open[in->depth++] = json_object();
    in->text_len = 0;
}

static void on_text(void *arg, const char *text, int len)
{
    struct reader *in = arg;

    if (in->text_len + (size_t)len <= TEXT_MAX)
        memcpy(in->text + in->text_len, text, (size_t)len);
    in->text_len += (size_t)len;
}

/* NULL: it is not what its name calls for. */
static json_t *leaf(struct reader *in, const char *name)
{
    if (in->text_len > TEXT_MAX)
        return NULL;
    in->text[in->text_len] = '\0';
    if (is_among(name, containers))
        return strspn(in->text, " \t\r\n") == in->text_len ? json_object() : NULL;
    if (!is_among(name, integers) && !is_among(name, booleans))
        return json_string(in->text);
    json_t *value = json_loads(in->text, JSON_DECODE_ANY, NULL);
    if (is_among(name, integers) ? json_is_integer(value) : json_is_boolean(value))
        return value;
    json_decref(value);
    return NULL;
}

static bool add(json_t *parent, const char *name, json_t *value, bool repeats)
{
    char plural[NAME_SIZE];

    if (!repeats)
        return json_object_get(parent, name) == NULL && json_object_set(parent, name, value) == 0;
    snprintf(plural, sizeof(plural), "%.60ss", name);
    if (json_object_get(parent, plural) == NULL)
        json_object_set_new(parent, plural, json_array());
    return json_array_append(json_object_get(parent, plural), value) == 0;
}

static void on_end(void *arg, const char *name)
{
    struct reader *in = arg;

    if (in->has_failed || in->depth == 1)
        return;
    json_t *value = in->open[--in->depth];
    if (json_object_size(value) == 0) {
        json_decref(value);
        value = leaf(in, name);
    }
    if (!add(in->open[in->depth - 1], name, value,
             is_among(name, in->repeating) && !in->is_filter[in->depth - 1]))
        fail(in);
    json_decref(value);
}

static void on_doctype(void *arg, const char *name, const char *system, const char *public_id,
                       int has_internal)
{
    (void)name;
    (void)system;
    (void)public_id;
    (void)has_internal;
    fail(arg);
}

json_t *s3_xml_tree(struct slice text, const char *root)
{
    return s3_xml_tree_repeating(text, root, repeated);
}

json_t *s3_xml_tree_repeating(struct slice text, const char *root, const char *repeating)
{
    if (text.len == 0 || text.len > S3_LIFECYCLE_MAX)
        return NULL;
    struct reader in = {.parser = XML_ParserCreate(NULL), .root = root, .repeating = repeating};
    check(in.parser != NULL);
    XML_SetUserData(in.parser, &in);
    XML_SetElementHandler(in.parser, on_begin, on_end);
    XML_SetCharacterDataHandler(in.parser, on_text);
    XML_SetStartDoctypeDeclHandler(in.parser, on_doctype);
    const bool is_whole = XML_Parse(in.parser, text.base, (int)text.len, true) == XML_STATUS_OK;
    XML_ParserFree(in.parser);
    if (is_whole && !in.has_failed)
        return in.open[0];
    while (in.depth > 0)
        json_decref(in.open[--in.depth]);
    return NULL;
}

void s3_xml_put_tree(struct s3_xml_out *out,
                     json_t *object) /* NOLINT(misc-no-recursion): a few levels */
{
    char name[NAME_SIZE];
    const char *key;
    json_t *member, *value;

    json_object_foreach(object, key, member)
    {
        snprintf(name, sizeof(name), "%.*s", (int)strlen(key) - json_is_array(member), key);
        for (size_t i = 0; (value = document_item(member, i)) != NULL; i++) {
            if (json_is_string(value)) {
                s3_xml_put(out, name, document_text(value));
            } else if (json_is_integer(value)) {
                s3_xml_put_u64(out, name, (uint64_t)json_integer_value(value));
            } else if (json_is_boolean(value)) {
                s3_xml_put_bool(out, name, json_is_true(value));
            } else {
                s3_xml_begin(out, name);
                s3_xml_put_tree(out, value);
                s3_xml_finish(out, name);
            }
        }
    }
}
