/* Requests and replies of buckets, to bytes and back; and bytes that are none. */

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "volume/bucket/internal.h"

static uint8_t bytes[BUCKET_REPLY_MAX];

static struct slice text(const char *s)
{
    return (struct slice){s, strlen(s)};
}

static void assert_same(struct slice a, const char *b)
{
    assert_int_equal(a.len, strlen(b));
    assert_memory_equal(a.base, b, a.len);
}

static const struct bucket_content contents[] = {{17, 4096}, {18, 1}};

static const struct bucket_request full = {
    .op = BUCKET_COMPLETE,
    .user = {"user", 4},
    .bucket = {"bucket", 6},
    .key = {"a/key", 5},
    .object = {.size = 4097, .etag = {{1, 2, 3}, 7}, .headers = {"headers", 7}},
    .bytes = {"bytes", 5},
    .contents_count = 2,
    .contents = contents,
    .if_match = true,
    .match = {{9}, 1},
    .source_bucket = {"from", 4},
    .source_key = {"source", 6},
    .source_id = 21,
    .source_from = 22,
    .source_len = 23,
    .set_headers = true,
    .id = 24,
    .from = 25,
    .upload = 26,
    .part = 27,
    .after_part = 28,
    .chosen = {1, 2, 3, [BUCKET_PARTS_MAX / 8] = 1},
    .prefix = {"pre", 3},
    .delimiter = {"/", 1},
    .after = {"after", 5},
    .after_upload = 29,
    .count = 30,
    .reads_public = true,
    .access = BUCKET_PUBLIC_READ,
    .access_mask = BUCKET_ACCESS_ALL,
};

static void a_request_arrives_as_it_was_sent(void **state)
{
    struct bucket_request got;
    size_t len = bucket_request_encode(&full, bytes, BUCKET_REQUEST_MAX);

    (void)state;
    assert_int_equal(bucket_request_decode((struct slice){bytes, len}, &got), 0);
    assert_int_equal(got.op, BUCKET_COMPLETE);
    assert_same(got.user, "user");
    assert_same(got.bucket, "bucket");
    assert_same(got.key, "a/key");
    assert_same(got.object.headers, "headers");
    assert_same(got.bytes, "bytes");
    assert_same(got.source_bucket, "from");
    assert_same(got.source_key, "source");
    assert_same(got.prefix, "pre");
    assert_same(got.delimiter, "/");
    assert_same(got.after, "after");
    assert_int_equal(got.object.size, 4097);
    assert_memory_equal(&got.object.etag, &full.object.etag, sizeof(full.object.etag));
    assert_memory_equal(&got.match, &full.match, sizeof(full.match));
    assert_int_equal(got.contents_count, 2);
    assert_memory_equal(got.contents, contents, sizeof(contents));
    assert_memory_equal(got.chosen, full.chosen, sizeof(full.chosen));
    assert_true(got.if_match && got.set_headers && !got.if_match_any && !got.if_absent);
    assert_int_equal(got.source_id, 21);
    assert_int_equal(got.source_from, 22);
    assert_int_equal(got.source_len, 23);
    assert_int_equal(got.id, 24);
    assert_int_equal(got.from, 25);
    assert_int_equal(got.upload, 26);
    assert_int_equal(got.part, 27);
    assert_int_equal(got.after_part, 28);
    assert_int_equal(got.after_upload, 29);
    assert_int_equal(got.count, 30);
    assert_true(got.reads_public);
    assert_int_equal(got.access, BUCKET_PUBLIC_READ);
    assert_int_equal(got.access_mask, BUCKET_ACCESS_ALL);
}

static void what_is_cut_short_or_too_long_is_refused(void **state)
{
    struct bucket_request got, req = full;
    size_t len = bucket_request_encode(&full, bytes, BUCKET_REQUEST_MAX);

    (void)state;
    for (size_t i = 0; i < len; i++)
        assert_int_equal(bucket_request_decode((struct slice){bytes, i}, &got), -EPROTO);
    assert_int_equal(bucket_request_decode((struct slice){bytes, len + 1}, &got), -EPROTO);
    assert_int_equal(bucket_request_encode(&full, bytes, len - 1), 0);
    req.bucket.len = BUCKET_NAME_MAX + 1;
    assert_int_equal(bucket_request_encode(&req, bytes, BUCKET_REQUEST_MAX), 0);
}

static void a_reply_arrives_as_it_was_sent(void **state)
{
    struct bucket_reply got, reply = {
                                 .status = -ENOENT,
                                 .more = true,
                                 .number = 1,
                                 .upload = 2,
                                 .access = BUCKET_PUBLIC_READ,
                                 .object = {3, 4, {{5}, 6}, -7, {"headers", 7}},
                                 .user = text("user"),
                                 .segments = text("segments"),
                                 .entries = text("entries"),
                             };
    size_t len = bucket_reply_encode(&reply, bytes, sizeof(bytes));

    (void)state;
    assert_int_equal(bucket_reply_decode((struct slice){bytes, len}, &got), 0);
    assert_int_equal(got.status, -ENOENT);
    assert_true(got.more && !got.mine);
    assert_int_equal(got.number, 1);
    assert_int_equal(got.upload, 2);
    assert_int_equal(got.access, BUCKET_PUBLIC_READ);
    assert_int_equal(got.object.id, 3);
    assert_int_equal(got.object.size, 4);
    assert_int_equal(got.object.modified_ns, -7);
    assert_memory_equal(&got.object.etag, &reply.object.etag, sizeof(got.object.etag));
    assert_same(got.object.headers, "headers");
    assert_same(got.user, "user");
    assert_same(got.segments, "segments");
    assert_same(got.entries, "entries");
    for (size_t i = 0; i < len; i++)
        assert_int_equal(bucket_reply_decode((struct slice){bytes, i}, &got), -EPROTO);
}

static void lists_are_taken_apart(void **state)
{
    const struct bucket_segment segments[] = {{0, 3, 0, 0, 0, {"abc", 3}}, {3, 9, 17, 4, 0, {0}}};
    const struct bucket_entry entry = {
        .name = text("key"), .user = text("user"), .upload = 5, .part = 6, .object = {.size = 7}};
    struct bucket_segment s;
    struct bucket_entry e;
    size_t len = bucket_segment_put(bytes, sizeof(bytes), &segments[0]), at = 0;

    (void)state;
    len += bucket_segment_put(bytes + len, sizeof(bytes) - len, &segments[1]);
    assert_true(bucket_segment_next((struct slice){bytes, len}, &at, &s));
    assert_same(s.bytes, "abc");
    assert_true(bucket_segment_next((struct slice){bytes, len}, &at, &s));
    assert_memory_equal(&s, &segments[1], sizeof(s));
    assert_false(bucket_segment_next((struct slice){bytes, len}, &at, &s));

    len = bucket_entry_put(bytes, sizeof(bytes), &entry);
    assert_int_equal(bucket_entry_put(bytes, len - 1, &entry), 0);
    at = 0;
    assert_false(bucket_entry_next((struct slice){bytes, len - 1}, &at, &e));
    at = 0;
    assert_true(bucket_entry_next((struct slice){bytes, len}, &at, &e));
    assert_same(e.name, "key");
    assert_same(e.user, "user");
    assert_int_equal(e.upload, 5);
    assert_int_equal(e.part, 6);
    assert_int_equal(e.object.size, 7);
    assert_false(bucket_entry_next((struct slice){bytes, len}, &at, &e));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_request_arrives_as_it_was_sent),
        cmocka_unit_test(what_is_cut_short_or_too_long_is_refused),
        cmocka_unit_test(a_reply_arrives_as_it_was_sent),
        cmocka_unit_test(lists_are_taken_apart),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
