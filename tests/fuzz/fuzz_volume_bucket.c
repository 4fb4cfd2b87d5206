/*
 * Whatever comes as requests to buckets: those that can be decoded are executed, one after the
 * other, and the database is whole after them. The same bytes as a reply are refused or read within
 * their bounds.
 *
 * The input: pieces of u16 length and as many bytes. A piece is a request, or (too short for one)
 * the beginning of one that a well-formed request is overwritten with, so that the fuzzer gets
 * further.
 */

#include <sqlite3.h>

#include "base/check.h"
#include "meta/level.h"
#include "volume/bucket/bucket.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static uint8_t memory[BUCKET_REPLY_MAX], bytes[BUCKET_REPLY_MAX];

static size_t sum_of(struct slice s)
{
    size_t sum = 0;

    for (size_t i = 0; i < s.len; i++)
        sum += ((const uint8_t *)s.base)[i];
    return sum;
}

static void read_reply(struct slice from)
{
    struct bucket_reply reply;
    struct bucket_segment s;
    struct bucket_entry e;
    size_t at = 0, sum = 0;

    if (bucket_reply_decode(from, &reply) != 0)
        return;
    sum += sum_of(reply.user) + sum_of(reply.object.headers);
    while (bucket_segment_next(reply.segments, &at, &s))
        sum += sum_of(s.bytes);
    check(at <= reply.segments.len);
    at = 0;
    while (bucket_entry_next(reply.entries, &at, &e))
        sum += sum_of(e.name) + sum_of(e.user) + sum_of(e.object.headers);
    check(at <= reply.entries.len && sum < SIZE_MAX);
}

static void execute(struct buckets *b, struct slice piece, int64_t now_ns)
{
    struct bucket_request req;
    struct bucket_reply reply;

    if (bucket_request_decode(piece, &req) != 0)
        return;
    req.now_ns = now_ns;
    req.ticket = (uint64_t)now_ns % 3 == 0 ? (uint64_t)now_ns / 2 : 0; /* some come late */
    req.ticket_now = (uint64_t)now_ns;
    check(buckets_execute(b, &req, &reply, memory) == 0);
    size_t len = bucket_reply_encode(&reply, bytes, sizeof(bytes));
    check(len > 0 && bucket_reply_decode((struct slice){bytes, len}, &reply) == 0);
    read_reply((struct slice){bytes, len});
}

/* A request that fits the numbers that the first ones get, with the piece written over its
 * beginning. */
static struct slice complete(struct slice piece, uint8_t *buffer)
{
    struct bucket_request req = {.op = BUCKET_PUT,
                                 .action = ACTION_PUT,
                                 .settings = {"\1\0\7\0\2Enabled", piece.len % 2 == 0 ? 12 : 0},
                                 .bucket = {"b", 1},
                                 .key = {"key", 3},
                                 .object = {.size = 5},
                                 .bytes = {"bytes", 5},
                                 .source_bucket = {"b", 1},
                                 .source_key = {"key", 3},
                                 .source_id = 2,
                                 .source_len = 3,
                                 .upload = 3,
                                 .part = 1,
                                 .id = 4,
                                 .chosen = {2}};

    if (piece.len > 0 && *(const uint8_t *)piece.base == BUCKET_COMPLETE)
        req.op = BUCKET_COMPLETE; /* which is longer */
    if (piece.len > 0 && *(const uint8_t *)piece.base == BUCKET_PUT)
        req.source_id = 0;
    size_t len = bucket_request_encode(&req, buffer, BUCKET_REQUEST_MAX);
    if (piece.len >= len)
        return piece;
    memcpy(buffer, piece.base, piece.len);
    return (struct slice){buffer, len};
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t first[] = {BUCKET_MAKE, BUCKET_PUT, BUCKET_UPLOAD, BUCKET_PART_PUT};
    uint8_t buffer[BUCKET_REQUEST_MAX];
    struct bucket_faults faults;
    struct buckets *b;
    sqlite3 *db;
    bool has_more;

    read_reply((struct slice){data, size});
    check(sqlite3_open(":memory:", &db) == SQLITE_OK);
    check(sqlite3_exec(db, "BEGIN", NULL, NULL, NULL) == SQLITE_OK);
    check(buckets_format(db) == 0 && buckets_open(db, &b) == 0);
    check(buckets_upgrade(b, META_LEVEL_LAST) == 0);
    for (size_t i = 0; i < sizeof(first); i++)
        execute(b, complete((struct slice){&first[i], 1}, buffer), 1000);
    for (int64_t now = 1001; size >= 2; now++) {
        size_t len = get_u16(data) < size - 2 ? get_u16(data) : size - 2;
        execute(b, complete((struct slice){data + 2, len}, buffer), now);
        data += 2 + len;
        size -= 2 + len;
    }
    check(buckets_clean(b, (struct ages){.now_ns = 2000}, &has_more) == 0);
    check(buckets_check(b, &faults) == 0 && faults.count == 0);
    buckets_close(b);
    check(sqlite3_close(db) == SQLITE_OK);
    return 0;
}
