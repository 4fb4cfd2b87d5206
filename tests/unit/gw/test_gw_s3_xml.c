/* The XML of S3: what clients send, what they should not, and what they get. */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/check.h"
#include "gw/s3/protocol/grants.h"
#include "gw/s3/protocol/xml.h"

#define NAMESPACE " xmlns=\"http://s3.amazonaws.com/doc/2006-03-01/\""
#define MD5       "9b2cf535f27731c974343645a3985328"

static struct s3_xml_in *in;
static const struct s3_xml_said *said;

static void assert_slice(struct slice s, const char *text)
{
    if (!s3_slice_is(s, text))
        fail_msg("\"%.*s\" is not \"%s\"", (int)s.len, (const char *)s.base, text);
}

/* What was said stays until the next one is read. */
static enum s3_error read_in_pieces(enum s3_xml_body body, const char *text, size_t piece)
{
    const size_t len = strlen(text);

    s3_xml_close(in);
    in = s3_xml_open(body);
    for (size_t at = 0; at < len; at += piece)
        s3_xml_feed(in, text + at, piece < len - at ? piece : len - at);
    return s3_xml_end(in, &said);
}

static enum s3_error read_all(enum s3_xml_body body, const char *text)
{
    return read_in_pieces(body, text, SIZE_MAX / 2);
}

static int forget(void **state)
{
    (void)state;
    s3_xml_close(in);
    in = NULL;
    return 0;
}

/* ---- In ---- */

static void parts_are_read_in_any_pieces(void **state)
{
    static const char text[] =
        "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<CompleteMultipartUpload" NAMESPACE ">\n"
        "<Part><ETag>\"" MD5 "\"</ETag><PartNumber>1</PartNumber></Part>\n"
        "<Part>\n <PartNumber> 10000 </PartNumber>\n <ETag>&quot;" MD5 "&#34;</ETag>\n"
        " <ChecksumCRC32>y/Q5Jg==</ChecksumCRC32><New><PartNumber>7</PartNumber></New></Part>\n"
        "<Other>x</Other></CompleteMultipartUpload>\n";

    (void)state;
    for (size_t piece = 1; piece <= sizeof(text); piece += 3) {
        assert_int_equal(read_in_pieces(S3_XML_COMPLETE, text, piece), S3_OK);
        assert_int_equal(said->count, 2);
        assert_int_equal(said->parts[0].number, 1);
        assert_false(said->parts[0].has_sum);
        assert_int_equal(said->parts[0].etag.md5[0], 0x9b);
        assert_int_equal(said->parts[1].number, 10000);
        assert_int_equal(said->parts[1].etag.md5[15], 0x28);
        assert_true(said->parts[1].has_sum);
        assert_int_equal(said->parts[1].sum_kind, S3_CRC32);
        assert_memory_equal(said->parts[1].sum, "\xcb\xf4\x39\x26", 4);
    }
}

static void keys_are_taken_literally(void **state)
{
    (void)state;
    assert_int_equal(read_all(S3_XML_DELETE,
                              "<Delete><Quiet>true</Quiet>"
                              "<Object><Key> a&amp;b\n&lt;&#xfc;<![CDATA[<&>]]> </Key></Object>"
                              "<Object><Key>k</Key><VersionId>null</VersionId>"
                              "<ETag>" MD5 "-2</ETag></Object></Delete>"),
                     S3_OK);
    assert_true(said->is_quiet);
    assert_int_equal(said->count, 2);
    assert_slice(said->keys[0].key, " a&b\n<\xc3\xbc<&> ");
    assert_null(said->keys[0].version.base);
    assert_false(said->keys[0].has_etag);
    assert_slice(said->keys[1].version, "null");
    assert_true(said->keys[1].has_etag);
    assert_int_equal(said->keys[1].etag.parts, 2);
}

#define USER(permission)                                                                      \
    "<Grant><Grantee xsi:type=\"CanonicalUser\" xmlns:xsi=\"x\"><ID>ann</ID><DisplayName>Ann" \
    "</DisplayName></Grantee><Permission>" permission "</Permission></Grant>"
#define GROUP(name, permission)                                                              \
    "<Grant><Grantee><URI>http://acs.amazonaws.com/groups/global/" name "</URI></Grantee>\n" \
    "<Permission> " permission " </Permission></Grant>"
#define ACL(grants)                                                                             \
    "<AccessControlPolicy" NAMESPACE "><Owner><ID>ann</ID></Owner>\n<AccessControlList>" grants \
    "</AccessControlList></AccessControlPolicy>"

static void an_acl_is_what_its_grants_come_to(void **state)
{
    static const struct {
        const char *text;
        enum s3_error error;
        bool is_public;
    } all[] = {
        {ACL(USER("FULL_CONTROL") USER("READ")), S3_OK, false},
        {ACL(GROUP("AllUsers", "READ") USER("FULL_CONTROL")), S3_OK, true},
        {ACL(GROUP("AllUsers", "READ")), S3_OK, true},
        {ACL(USER("READ") USER("WRITE") USER("READ_ACP") USER("WRITE_ACP")), S3_OK, false},
        {ACL(USER("FULL_CONTROL") GROUP("AllUsers", "WRITE")), S3_OK, true},
        {ACL(USER("FULL_CONTROL") GROUP("AuthenticatedUsers", "READ")), S3_OK, true},
        {ACL(""), S3_OK, false},
        {ACL(GROUP("Others", "READ")), .error = S3_INVALID_GRANTEE},
        {ACL(USER("ALL")), .error = S3_MALFORMED_ACL},
        {ACL("<Grant><Permission>READ</Permission></Grant>"), .error = S3_MALFORMED_ACL},
        {ACL("<Grant><Grantee><ID>ann</ID></Grantee></Grant>"), .error = S3_MALFORMED_ACL},
        {ACL(USER("FULL_CONTROL") "<Grant/>"), .error = S3_MALFORMED_ACL},
    };
    uint8_t bytes[BUCKET_ACL_MAX];
    bool is_public;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(all); i++) {
        json_t *tree = s3_xml_tree(text_slice(all[i].text), "AccessControlPolicy");
        struct pairs acl = {bytes, 0, sizeof(bytes)};
        assert_int_equal(s3_grants_from_tree(tree, &acl), all[i].error);
        json_decref(tree);
        if (all[i].error != S3_OK)
            continue;
        assert_false(s3_grants_are_simple(pairs_slice(&acl), &is_public)); /* it names its users */
        assert_int_equal(acl_is_public(pairs_slice(&acl)), all[i].is_public);
    }
}

static void only_the_acls_private_and_public_read_are_simple(void **state)
{
    static const struct {
        const char *name;
        bool is_simple, is_public;
    } all[] = {
        {"private", true, false},
        {"public-read", true, true},
        {"public-read-write", false, false},
        {"authenticated-read", false, false},
        {"bucket-owner-full-control", false, false},
    };
    uint8_t bytes[BUCKET_ACL_MAX];
    bool is_public;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(all); i++) {
        const struct s3_pairs headers = {1, {{text_slice("x-amz-acl"), text_slice(all[i].name)}}};
        struct pairs acl = {bytes, 0, sizeof(bytes)};
        assert_int_equal(s3_grants_from_headers(&headers, &acl), S3_OK);
        assert_int_equal(s3_grants_are_simple(pairs_slice(&acl), &is_public), all[i].is_simple);
        assert_true(!all[i].is_simple || is_public == all[i].is_public);
    }
}

static void bits_of_a_bucket_have_names(void **state)
{
    (void)state;
    assert_int_equal(read_all(S3_XML_BLOCK, "<PublicAccessBlockConfiguration" NAMESPACE ">"
                                            "<BlockPublicAcls>TRUE</BlockPublicAcls>"
                                            "<IgnorePublicAcls>false</IgnorePublicAcls>"
                                            "<RestrictPublicBuckets>true</RestrictPublicBuckets>"
                                            "</PublicAccessBlockConfiguration>"),
                     S3_OK);
    assert_int_equal(said->access, BUCKET_BLOCKS_PUBLIC | BUCKET_RESTRICTS_POLICY);
    assert_int_equal(read_all(S3_XML_BLOCK, "<PublicAccessBlockConfiguration><BlockPublicAcls>1"
                                            "</BlockPublicAcls></PublicAccessBlockConfiguration>"),
                     S3_MALFORMED_XML);
    assert_int_equal(read_all(S3_XML_BLOCK, ""), S3_MALFORMED_XML);

    assert_int_equal(read_all(S3_XML_OWNERSHIP, "<OwnershipControls><Rule><ObjectOwnership>"
                                                "BucketOwnerEnforced</ObjectOwnership></Rule>"
                                                "</OwnershipControls>"),
                     S3_OK);
    assert_int_equal(said->access, BUCKET_OWNER_ENFORCED);
    assert_int_equal(read_all(S3_XML_OWNERSHIP, "<OwnershipControls><Rule><ObjectOwnership>Mine"
                                                "</ObjectOwnership></Rule></OwnershipControls>"),
                     S3_MALFORMED_XML);
    assert_int_equal(read_all(S3_XML_OWNERSHIP, "<OwnershipControls/>"), S3_MALFORMED_XML);
}

static void a_document_becomes_a_tree(void **state)
{
    static const char *const malformed[] = {"",
                                            "<b/>",
                                            "<a><ID/><ID/></a>",
                                            "<a><Days>x</Days></a>",
                                            "<a><Filter>logs/</Filter></a>",
                                            "<!DOCTYPE a><a/>"};
    json_t *tree = s3_xml_tree(
        text_slice("<a" NAMESPACE "><Rule><ID>1</ID><Days>2</Days></Rule><Rule/></a>"), "a");
    json_t *wanted = json_pack("{s:[{s:s, s:i}, {}]}", "Rules", "ID", "1", "Days", 2);

    (void)state;
    assert_true(json_equal(tree, wanted));
    json_decref(tree);
    json_decref(wanted);
    for (size_t i = 0; i < COUNT_OF(malformed); i++)
        assert_null(s3_xml_tree(text_slice(malformed[i]), "a"));
}

#define PART(number, etag) "<Part><PartNumber>" number "</PartNumber><ETag>" etag "</ETag></Part>"
#define COMPLETE(parts)    "<CompleteMultipartUpload>" parts "</CompleteMultipartUpload>"
#define DELETE(objects)    "<Delete>" objects "</Delete>"
#define KEY                "<Key>k</Key>"

static void errors_have_their_codes(void **state)
{
    static const struct {
        enum s3_xml_body body;
        const char *text;
        enum s3_error error;
    } cases[] = {
        {S3_XML_COMPLETE, "", S3_MALFORMED_XML},
        {S3_XML_COMPLETE, "<CompleteMultipartUpload>", S3_MALFORMED_XML},
        {S3_XML_COMPLETE, COMPLETE(""), S3_MALFORMED_XML},
        {S3_XML_COMPLETE, COMPLETE("<Part/>"), S3_MALFORMED_XML},
        {S3_XML_COMPLETE, COMPLETE("<Part><PartNumber>1</PartNumber></Part>"), S3_MALFORMED_XML},
        {S3_XML_COMPLETE, COMPLETE("<Part><ETag>" MD5 "</ETag></Part>"), S3_MALFORMED_XML},
        {S3_XML_COMPLETE, COMPLETE(PART("0", MD5)), S3_INVALID_PART},
        {S3_XML_COMPLETE, COMPLETE(PART("10001", MD5)), S3_INVALID_PART},
        {S3_XML_COMPLETE, COMPLETE(PART("2", MD5) PART("1", MD5)), S3_INVALID_PART_ORDER},
        {S3_XML_COMPLETE, COMPLETE(PART("1", MD5) PART("1", MD5)), S3_INVALID_PART_ORDER},
        {S3_XML_COMPLETE, COMPLETE(PART("1", MD5)) "<more/>", S3_MALFORMED_XML},
        {S3_XML_COMPLETE, DELETE("<Object>" KEY "</Object>"), S3_MALFORMED_XML},
        {S3_XML_DELETE, DELETE(""), S3_MALFORMED_XML},
        {S3_XML_DELETE, DELETE("<Object/>"), S3_MALFORMED_XML},
        {S3_XML_DELETE, DELETE("<Object><Key></Key></Object>"), S3_MALFORMED_XML},
        {S3_XML_DELETE, DELETE("<Object><Key>a<b/>c</Key></Object>"), S3_MALFORMED_XML},
        {S3_XML_DELETE, DELETE("<Object>" KEY KEY "</Object>"), S3_MALFORMED_XML},
        {S3_XML_DELETE, DELETE("<Object>" KEY "<Size>5</Size></Object>"), S3_NOT_IMPLEMENTED},
        {S3_XML_DELETE, DELETE("<Quiet>perhaps</Quiet>"), S3_MALFORMED_XML},
        {S3_XML_DELETE, "<Delete><Object><Key>\xff</Key></Object></Delete>", S3_MALFORMED_XML},
        {S3_XML_DELETE, "<Delete><a><a><a><a><a><a><a><a/></a></a></a></a></a></a></a></Delete>",
         S3_MALFORMED_XML},
    };

    (void)state;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        print_message("%s\n", cases[i].text);
        assert_int_equal(read_all(cases[i].body, cases[i].text), cases[i].error);
    }
}

/* What they are about may not be there, and that is to be said first. */
static void tags_that_nothing_has_are_no_errors_yet(void **state)
{
    static const char *const texts[] = {COMPLETE(PART("1", "x")), COMPLETE(PART("1", MD5 "-1")),
                                        COMPLETE(PART("1", "\"1234\""))};

    (void)state;
    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        assert_int_equal(read_all(S3_XML_COMPLETE, texts[i]), S3_OK);
        assert_true(s3_etag_is_equal(&said->parts[0].etag, &s3_etag_of_nothing));
    }
    assert_int_equal(read_all(S3_XML_DELETE, DELETE("<Object>" KEY "<ETag>x</ETag></Object>")),
                     S3_OK);
    assert_true(said->keys[0].has_etag);
    assert_true(s3_etag_is_equal(&said->keys[0].etag, &s3_etag_of_nothing));
}

static void there_are_no_entities(void **state)
{
    (void)state;
    assert_int_equal(read_all(S3_XML_DELETE,
                              "<!DOCTYPE Delete [<!ENTITY a \"aaaa\"><!ENTITY b \"&a;&a;\">]>"
                              "<Delete><Object><Key>&b;</Key></Object></Delete>"),
                     S3_MALFORMED_XML);
    assert_int_equal(read_all(S3_XML_DELETE, "<!DOCTYPE Delete SYSTEM \"file:///etc/passwd\">"
                                             "<Delete><Object>" KEY "</Object></Delete>"),
                     S3_MALFORMED_XML);
    assert_int_equal(read_all(S3_XML_DELETE, "<Delete><Object><Key>&b;</Key></Object></Delete>"),
                     S3_MALFORMED_XML);
}

/* `count` objects whose keys have `key_len` bytes. */
static enum s3_error read_keys(uint32_t count, size_t key_len)
{
    char key[BUCKET_KEY_MAX + 2];
    const struct s3_xml_said *unused;

    memset(key, 'k', sizeof(key));
    s3_xml_close(in);
    in = s3_xml_open(S3_XML_DELETE);
    s3_xml_feed(in, "<Delete>", 8);
    for (uint32_t i = 0; i < count; i++) {
        s3_xml_feed(in, "<Object><Key>", 13);
        s3_xml_feed(in, key, key_len);
        s3_xml_feed(in, "</Key></Object>", 15);
    }
    s3_xml_feed(in, "</Delete>", 9);
    return s3_xml_end(in, &unused);
}

static void everything_has_its_limit(void **state)
{
    static char spaces[64 << 10];
    enum s3_error error = S3_OK;
    size_t len = 0;

    (void)state;
    assert_int_equal(read_keys(S3_DELETE_MAX, BUCKET_KEY_MAX), S3_OK);
    assert_int_equal(read_keys(S3_DELETE_MAX + 1, 1), S3_MALFORMED_XML);
    assert_int_equal(read_keys(1, BUCKET_KEY_MAX + 1), S3_KEY_TOO_LONG);

    memset(spaces, ' ', sizeof(spaces));
    s3_xml_close(in);
    in = s3_xml_open(S3_XML_DELETE);
    s3_xml_feed(in, "<Delete>", 8);
    for (; error == S3_OK && len < 2 * S3_XML_BODY_MAX; len += sizeof(spaces))
        error = s3_xml_feed(in, spaces, sizeof(spaces));
    assert_int_equal(error, S3_MESSAGE_TOO_LONG);
    assert_int_equal(len, S3_XML_BODY_MAX);
}

/* Expat 2.5 reads what it has of an element again with each piece that comes. */
static void pieces_cost_what_their_bytes_do(void **state)
{
    enum { SIZE = 1 << 20 };
    char *name = malloc(SIZE);
    clock_t begin = clock();

    (void)state;
    memset(name, 'x', SIZE);
    s3_xml_close(in);
    in = s3_xml_open(S3_XML_DELETE);
    s3_xml_feed(in, "<Delete><", 9);
    for (size_t at = 0; at < SIZE; at++)
        assert_int_equal(s3_xml_feed(in, name + at, 1), S3_OK);
    assert_int_equal(s3_xml_end(in, &said), S3_MALFORMED_XML);
    assert_true(clock() - begin < 5 * CLOCKS_PER_SEC);
    free(name);
}

/* ---- Out ---- */

static void text_is_escaped(void **state)
{
    struct s3_xml_out out;
    const struct slice key = {"a/b <&>\"\r\n\x01\xc3\xbc", 13};
    size_t len;

    (void)state;
    s3_xml_out_init(&out, 10000, "R");
    s3_xml_begin(&out, "C");
    s3_xml_put_key(&out, "K", key, false);
    s3_xml_put_key(&out, "K", key, true);
    s3_xml_finish(&out, "C");
    s3_xml_put_u64(&out, "N", UINT64_MAX);
    s3_xml_put_bool(&out, "B", false);
    s3_xml_put(&out, "E", (struct slice){NULL, 0});
    char *text = s3_xml_out_take(&out, "R", &len);
    assert_string_equal(text, "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<R" NAMESPACE "><C>"
                              "<K>a/b &lt;&amp;&gt;&quot;&#xd;\n&#x1;\xc3\xbc</K>"
                              "<K>a/b%20%3C%26%3E%22%0D%0A%01%C3%BC</K></C>"
                              "<N>18446744073709551615</N><B>false</B><E></E></R>");
    assert_int_equal(len, strlen(text));
    free(text);
}

static void what_is_too_long_is_nothing(void **state)
{
    struct s3_xml_out out;
    size_t len, right;

    (void)state;
    s3_xml_out_init(&out, 1000, "R");
    s3_xml_put_str(&out, "K", "some text");
    free(s3_xml_out_take(&out, "R", &right));
    for (size_t max = 0; max <= right; max++) {
        s3_xml_out_init(&out, max, "R");
        s3_xml_put_str(&out, "K", "some text");
        char *text = s3_xml_out_take(&out, "R", &len);
        assert_int_equal(text != NULL, max == right);
        free(text);
    }
}

static void an_error_says_what_and_where(void **state)
{
    size_t len;
    char *text = s3_xml_error(S3_NO_SUCH_KEY, NULL, (struct slice){"/b/<k>", 6}, "7", &len);

    (void)state;
    assert_string_equal(text, "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Error>"
                              "<Code>NoSuchKey</Code><Message>The object does not exist.</Message>"
                              "<Resource>/b/&lt;k&gt;</Resource><RequestId>7</RequestId></Error>");
    free(text);
    static char target[100000];
    memset(target, '"', sizeof(target));
    memcpy(target, "/\xff\t", 3);
    text = s3_xml_error(S3_INVALID_URI, NULL, (struct slice){target, sizeof(target)}, "7", &len);
    assert_non_null(strstr(text, "<Resource>/%FF%09&quot;"));
    assert_non_null(strstr(text, "&quot;</Resource><RequestId>7</RequestId></Error>"));
    assert_int_equal(len, strlen(text));
    free(text);
    for (enum s3_error error = 1; error < S3_ERROR_COUNT; error++) {
        const struct s3_error_text *own = s3_error_text(error);
        assert_non_null(own->code);
        assert_non_null(own->message);
        assert_in_range(own->status, 400, 507);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(parts_are_read_in_any_pieces, forget),
        cmocka_unit_test_teardown(keys_are_taken_literally, forget),
        cmocka_unit_test_teardown(an_acl_is_what_its_grants_come_to, forget),
        cmocka_unit_test(only_the_acls_private_and_public_read_are_simple),
        cmocka_unit_test_teardown(bits_of_a_bucket_have_names, forget),
        cmocka_unit_test_teardown(a_document_becomes_a_tree, forget),
        cmocka_unit_test_teardown(errors_have_their_codes, forget),
        cmocka_unit_test_teardown(tags_that_nothing_has_are_no_errors_yet, forget),
        cmocka_unit_test_teardown(there_are_no_entities, forget),
        cmocka_unit_test_teardown(everything_has_its_limit, forget),
        cmocka_unit_test_teardown(pieces_cost_what_their_bytes_do, forget),
        cmocka_unit_test(text_is_escaped),
        cmocka_unit_test(what_is_too_long_is_nothing),
        cmocka_unit_test(an_error_says_what_and_where),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
