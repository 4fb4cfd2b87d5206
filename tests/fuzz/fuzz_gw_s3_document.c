/* Any bytes as an XML tree, tags, grants, a form and a form's policy. A form's file comes out
 * exactly as it went in, however the body is cut into pieces. */

#include <stdio.h>

#include "base/check.h"
#include "gw/s3/protocol/auth.h"
#include "gw/s3/protocol/form.h"
#include "gw/s3/protocol/grants.h"
#include "gw/s3/protocol/tags.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { INPUT_MAX = 4096 };
static uint8_t framed[2 * INPUT_MAX], stored[BUCKET_ACL_MAX];
static struct s3_form form;

#define FIELD "--b\r\nContent-Disposition: form-data; name="

static struct slice frame(const char *start, struct slice input, const char *end)
{
    const uint8_t *p = mempcpy(
        mempcpy(mempcpy(framed, start, strlen(start)), input.base, input.len), end, strlen(end));

    return (struct slice){framed, (size_t)(p - framed)};
}

/* A header that is made of tags gives the same tags. */
static void as_tags(struct slice text)
{
    static uint8_t bytes[2][BUCKET_TAGS_MAX];
    static char header[S3_TAGS_HEADER_SIZE];
    struct pairs tags = {bytes[0], 0, BUCKET_TAGS_MAX}, again = {bytes[1], 0, BUCKET_TAGS_MAX};

    if (s3_tags_from_header(text, &tags) != S3_OK)
        return;
    s3_tags_to_header(pairs_slice(&tags), header);
    check(s3_tags_from_header(text_slice(header), &again) == S3_OK &&
          slice_equals(pairs_slice(&tags), pairs_slice(&again)));
}

static void as_tree(struct slice text)
{
    json_t *tree = s3_xml_tree(text, "a");
    struct pairs list = {stored, 0, sizeof(stored)};
    struct s3_xml_out out;

    s3_xml_out_init(&out, S3_XML_BODY_MAX, "a");
    s3_xml_put_tree(&out, tree);
    s3_tags_from_tree(tree, S3_OBJECT_TAGS_MAX, &list);
    s3_grants_from_tree(tree, &list);
    s3_tags_put(&out, pairs_slice(&list));
    s3_grants_put(&out, pairs_slice(&list), text_slice("ann"), text_slice("bob"));
    s3_xml_out_deinit(&out);
    json_decref(tree);
}

static bool as_form(struct slice *body)
{
    check(s3_form_init(&form, text_slice("multipart/form-data; boundary=b")) == S3_OK);
    return s3_form_read_fields(&form, body) == S3_OK && form.state == S3_FORM_FILE;
}

static void as_file(struct slice input, size_t piece)
{
    struct slice body = frame(FIELD "file\r\n\r\n", input, "\r\n--b--");

    check(as_form(&body));
    const char *start = body.base, *next = start;
    for (size_t at = 0; at < body.len; at += piece) {
        struct slice in = {start + at, body.len - at < piece ? body.len - at : piece};
        while (in.len > 0) {
            const struct slice out = s3_form_read_file(&form, &in);
            check(out.len <= piece && slice_equals(out, (struct slice){next, out.len}));
            next += out.len;
        }
    }
    check(form.state == S3_FORM_END && next == memmem(start, body.len, "\r\n--b", 5));
}

static void as_policy(struct slice input)
{
    const struct slice text = frame("{\"expiration\":\"2030-01-01\",\"conditions\":[", input, "]}");
    struct s3_form_limits limits;
    struct s3_pairs fields = {0};
    gnutls_datum_t encoded;

    check(gnutls_base64_encode2(&(gnutls_datum_t){framed, (unsigned)text.len}, &encoded) == 0);
    s3_pairs_add(&fields, text_slice("policy"), (struct slice){encoded.data, encoded.size});
    s3_form_check_policy(&fields, text_slice("b"), 0, &limits);
    gnutls_free(encoded.data);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct slice input = {data, size < INPUT_MAX ? size : INPUT_MAX};
    struct s3_pairs headers = {0};

    as_tree(frame("<a>", input, "</a>"));
    as_tree(frame("<a><Tag><Key>", input, "</Key></Tag></a>"));
    as_tree(frame("<a><AccessControlList><Grant><Permission>READ</Permission><Grantee><ID>", input,
                  "</ID></Grantee></Grant></AccessControlList></a>"));
    s3_pairs_add(&headers, text_slice("x-amz-grant-read"), input);
    s3_grants_from_headers(&headers, &(struct pairs){stored, 0, sizeof(stored)});
    as_tags(input);
    s3_form_init(&form, frame("multipart/form-data;", input, ""));
    struct slice body = frame(FIELD, input, "\r\n" FIELD "file\r\n\r\n");
    check(!as_form(&body) || !s3_auth_form_is_signed(&form.fields, "secret"));
    body =
        frame(FIELD "a\r\n\r\n${filename}${filename}${filename\r\n" FIELD "file; filename=", input,
              "\r\n\r\n");
    as_form(&body);
    as_file(input, 1 + size % 7);
    as_policy(input);
    return 0;
}
