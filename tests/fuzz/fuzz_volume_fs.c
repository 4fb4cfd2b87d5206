/*
 * Whatever comes as requests: those that can be decoded are executed, one after the other, and the
 * file system is whole after them. The same bytes as a reply are refused or read within their
 * bounds.
 *
 * The input: pieces of u16 length and as many bytes. A piece is a request, or (too short for one)
 * the beginning of one that a well-formed request is overwritten with, so that the fuzzer gets
 * further.
 */

#include <sqlite3.h>

#include "base/check.h"
#include "meta/level.h"
#include "volume/fs/fs.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static uint8_t memory[FS_REPLY_MAX], bytes[FS_REPLY_MAX];

static void read_reply(struct slice from)
{
    struct fs_reply reply;
    struct fs_entry e;
    struct fs_lock l;
    size_t at = 0, sum = 0;

    if (fs_reply_decode(from, &reply) != 0)
        return;
    for (size_t i = 0; i < reply.text.len; i++)
        sum += ((const uint8_t *)reply.text.base)[i];
    while (fs_entry_next(reply.entries, &at, &e))
        sum += *(const uint8_t *)e.name.base;
    for (size_t next = 0; fs_lock_next(reply.entries, &next, &l);)
        check(next <= reply.entries.len);
    for (size_t next = 0; fs_xattr_next(reply.text, &next, &e.name);)
        check(next <= reply.text.len);
    check(at <= reply.entries.len && sum < SIZE_MAX);
}

static void execute(struct fs *fs, struct slice piece, int64_t now_ns)
{
    struct fs_request req;
    struct fs_reply reply;

    if (fs_request_decode(piece, &req) != 0)
        return;
    req.now_ns = now_ns;
    check(fs_execute(fs, &req, &reply, memory) == 0);
    size_t len = fs_reply_encode(&reply, bytes, sizeof(bytes));
    check(len > 0 && fs_reply_decode((struct slice){bytes, len}, &reply) == 0);
    read_reply((struct slice){bytes, len});
}

/* A request to create "name" in the root folder, with the piece written over its beginning. */
static struct slice complete(struct slice piece, uint8_t *buffer)
{
    struct fs_request req = {.op = FS_CREATE,
                             .file = FS_ROOT,
                             .to_folder = FS_ROOT,
                             .name = {"name", 4},
                             .to_name = {"other", 5},
                             .text = {"text", 4},
                             .count = 4096,
                             .lock = {.client = 1, .last = 9, .owner = {"owner", 5}}};
    size_t len = fs_request_encode(&req, buffer, FS_REQUEST_MAX);

    if (piece.len >= len)
        return piece;
    memcpy(buffer, piece.base, piece.len);
    return (struct slice){buffer, len};
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t buffer[FS_REQUEST_MAX];
    struct fs_faults faults;
    struct fs *fs;
    sqlite3 *db;

    read_reply((struct slice){data, size});
    check(sqlite3_open(":memory:", &db) == SQLITE_OK);
    check(sqlite3_exec(db, "BEGIN", NULL, NULL, NULL) == SQLITE_OK);
    check(fs_format(db, 1000, 0777) == 0 && fs_open(db, &fs) == 0);
    check(fs_upgrade(fs, META_LEVEL_LAST) == 0);
    fs_set_room(fs, &(struct room_of_pool){.left = UINT64_MAX}, false);
    for (int64_t now = 1001; size >= 2; now++) {
        size_t len = get_u16(data) < size - 2 ? get_u16(data) : size - 2;
        execute(fs, complete((struct slice){data + 2, len}, buffer), now);
        data += 2 + len;
        size -= 2 + len;
    }
    check(fs_check(fs, &faults) == 0 && faults.count == 0);
    for (int64_t leases = 1; leases <= 4; leases++) /* opens are stored, and then expire */
        check(fs_opens_tend(fs, leases * FS_LEASE_S * 1000000000, &(bool){false}) == 0);
    check(fs_check(fs, &faults) == 0 && faults.count == 0);
    fs_close(fs);
    check(sqlite3_close(db) == SQLITE_OK);
    return 0;
}
