/*
 * The bytes of each message between OSDs, which must never change: other releases send and expect
 * them. The bodies were recorded in the simulator and the unit tests, from OSDs that did not have
 * these codecs yet.
 *
 * Each test encodes the fields, and compares that with the recorded body. It then decodes the body,
 * and expects the same fields, or the same bytes from them. Other lengths must be refused.
 */

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
/* cmocka wants the four above first */
#include <cmocka.h>

#include <stdlib.h>

#include "base/check.h"
#include "osd/wire.h"

enum { BODY_MAX = 1024, GARBAGE = 0xa5 };

static uint8_t recorded[BODY_MAX], encoded[BODY_MAX];
static size_t recorded_len;

/* Makes `hex` the recorded body. An encoder that leaves a byte out will leave garbage there. */
static struct slice load(const char *hex)
{
    memset(recorded, 0, sizeof(recorded));
    memset(encoded, GARBAGE, sizeof(encoded));
    for (recorded_len = 0; *hex != '\0'; hex += 2) {
        hex += *hex == ' ';
        recorded[recorded_len++] = (uint8_t)strtoul((const char[]){hex[0], hex[1], '\0'}, NULL, 16);
    }
    return (struct slice){recorded, recorded_len};
}

static void assert_is_recorded(struct slice body)
{
    assert_int_equal(body.len, recorded_len);
    assert_memory_equal(body.base, recorded, recorded_len);
    memset(encoded, GARBAGE, sizeof(encoded));
}

/* Runs `decodes` on each length of the recorded body, cut or extended by zeros, as `cut`. Only its
 * own length and `other_len` may be accepted. */
#define assert_lengths(decodes, other_len)                                          \
    for (struct slice cut = {recorded, 0}; cut.len <= recorded_len + 64; cut.len++) \
    assert_int_equal(decodes, cut.len == recorded_len || cut.len == (size_t)(other_len))

#define assert_only_its_length(decodes) assert_lengths(decodes, recorded_len)

/* With one byte of the recorded body changed, `decodes` gives `expected`. */
#define assert_with_byte(at, value, decodes, expected) \
    do {                                               \
        const uint8_t before = recorded[at];           \
        recorded[at] = (value);                        \
        assert_int_equal(decodes, expected);           \
        recorded[at] = before;                         \
    } while (0)

#define assert_refused_with(at, value, decodes)  assert_with_byte(at, value, decodes, false)
#define assert_accepted_with(at, value, decodes) assert_with_byte(at, value, decodes, true)

/* ---- SUB_WRITE ---- */

static struct {
    const char *hex;
    struct wire_sub_write m;
    uint32_t crcs[STORE_BLOCKS_MAX];
} sub_writes[] = {
    {"010000000e000000 3200000000000000 0b00000003000000 0a00000003000000"
     "0900000003000000 2e00000002000000 0500000000000000 3600000000000000"
     "3500000000000000 0020000000100000 0100000000000000 49ee7836",
     {.id = {0xe00000001, 50},
      .version = 0x30000000b,
      .previous = 0x30000000a,
      .stable = 0x300000009,
      .tombstone_floor = 0x20000002e,
      .client = 5,
      .seq = 54,
      .client_floor = 53,
      .offset = 8192,
      .len = 4096,
      .kind = WIRE_SUB_DATA},
     {0x3678ee49}},
    {"0100000053000000 2c00000000000000 260000000e000000 250000000e000000"
     "140000000e000000 4a00000004000000 1d00000000000000 1000000000000000"
     "0f00000000000000 0050010000100000 0200000000000000",
     {.id = {0x5300000001, 44},
      .version = 0xe00000026,
      .previous = 0xe00000025,
      .stable = 0xe00000014,
      .tombstone_floor = 0x40000004a,
      .client = 29,
      .seq = 16,
      .client_floor = 15,
      .offset = 0x15000,
      .len = 4096,
      .kind = WIRE_SUB_ZERO},
     {0}},
    {"010000001a000000 1400000000000000 2a00000006000000 2400000006000000"
     "2600000006000000 0d00000002000000 0700000000000000 4b00000000000000"
     "4900000000000000 0000000000000200 0300000000000000",
     {.id = {0x1a00000001, 20},
      .version = 0x60000002a,
      .previous = 0x600000024,
      .stable = 0x600000026,
      .tombstone_floor = 0x20000000d,
      .client = 7,
      .seq = 75,
      .client_floor = 73,
      .len = 0x20000,
      .kind = WIRE_SUB_DELETE},
     {0}},
    {"0100000073000000 3d00000000000000 1d00000010000000 020000000f000000"
     "1b00000010000000 0c0000000e000000 0800000000000000 6800000000000000"
     "6600000000000000 0070000000100000 0400000000000000",
     {.id = {0x7300000001, 61},
      .version = 0x100000001d,
      .previous = 0xf00000002,
      .stable = 0x100000001b,
      .tombstone_floor = 0xe0000000c,
      .client = 8,
      .seq = 104,
      .client_floor = 102,
      .offset = 28672,
      .len = 4096,
      .kind = WIRE_SUB_COVER},
     {0}},
    {"0c0000005b000000 0000000000000000 1400000010000000 0e00000010000000"
     "1300000010000000 2f0000000f000000 1100000000000000 3800000000000000"
     "3700000000000000 0000000000000000 0100000002000000",
     {.id = {0x5b0000000c, 0},
      .version = 0x1000000014,
      .previous = 0x100000000e,
      .stable = 0x1000000013,
      .tombstone_floor = 0xf0000002f,
      .client = 17,
      .seq = 56,
      .client_floor = 55,
      .kind = WIRE_SUB_DATA,
      .shard = 2},
     {0}},
    {"0100000076000000 0100000000000000 240000001a000000 230000001a000000"
     "0000000000000000 110000001b000000 1d00000000000000 0900000000000000"
     "0000000000000000 0000000000300000 0100000004010000 6c5c4e6560849c4c"
     "00382661",
     {.id = {0x7600000001, 1},
      .version = 0x1a00000024,
      .previous = 0x1a00000023,
      .round = 0x1b00000011,
      .client = 29,
      .seq = 9,
      .len = 12288,
      .kind = WIRE_SUB_DATA,
      .shard = 4,
      .is_of_activation = true},
     {0x654e5c6c, 0x4c9c8460, 0x61263800}},
    {"0100000076000000 3c00000000000000 0100000010000000 300000000f000000"
     "0000000000000000 0400000012000000 0000000000000000 5400000000000000"
     "0000000000000000 0000000000000000 0500000002010000",
     {.id = {0x7600000001, 60},
      .version = 0x1000000001,
      .previous = 0xf00000030,
      .round = 0x1200000004,
      .seq = 84,
      .kind = WIRE_SUB_BACK,
      .shard = 2,
      .is_of_activation = true},
     {0}},
    {"010000000e000000 7400000000000000 3000000006000000 2000000006000000"
     "2f00000006000000 0c00000002000000 0300000000000000 3700000000000000"
     "3600000000000000 0000000000100000 0600000005000000 4215f342",
     {.id = {0xe00000001, 116},
      .version = 0x600000030,
      .previous = 0x600000020,
      .stable = 0x60000002f,
      .tombstone_floor = 0x20000000c,
      .client = 3,
      .seq = 55,
      .client_floor = 54,
      .len = 4096,
      .kind = WIRE_SUB_CHANGE,
      .shard = 5},
     {0x42f31542}},
};

static void sub_write_keeps_its_bytes(void **state)
{
    uint32_t crcs[STORE_BLOCKS_MAX] = {0};
    struct wire_sub_write m = {0};

    (void)state;
    for (size_t i = 0; i < COUNT_OF(sub_writes); i++) {
        const struct slice body = load(sub_writes[i].hex);
        const uint32_t len = wire_sub_write_encode(sub_writes[i].m, sub_writes[i].crcs, encoded);
        assert_is_recorded((struct slice){encoded, len});
        assert_true(wire_sub_write_decode(body, &m, crcs));
        assert_is_recorded((struct slice){encoded, wire_sub_write_encode(m, crcs, encoded)});
        assert_only_its_length(wire_sub_write_decode(cut, &m, crcs));
    }
}

static void an_adoption_keeps_its_bytes(void **state)
{
    const struct slice body =
        load("0700000000000000 0500000000000000 0900000006000000 0300000004000000"
             "0800000006000000 0000000000000000 0000000000000000 0000000000000000"
             "0000000000000000 0000000000000200 0700000000000000 0700000009000000"
             "0200000005000000 0600000000000000 0000000000000000 0000000000000000"
             "0000000000000080");
    struct wire_sub_write m;
    struct wire_adoption a;

    (void)state;
    assert_true(wire_sub_write_decode(body, &m, NULL) && m.kind == WIRE_SUB_ADOPT);
    wire_adoption_layout(wire_decoder(body.base), &a);
    assert_true(a.from == 0x900000007 && a.version == 0x500000002);
    assert_true(a.holes[0] == 6 && a.holes[3] == (uint64_t)1 << 63);
    const uint32_t len = wire_sub_write_encode(m, NULL, encoded);
    wire_adoption_layout(wire_encoder(encoded), &a);
    assert_is_recorded((struct slice){encoded, len});
    assert_only_its_length(wire_sub_write_decode(cut, &m, NULL));
}

static void a_sub_write_needs_a_known_kind_and_whole_blocks_of_one_object(void **state)
{
    const struct slice body = load(sub_writes[1].hex); /* zeros */
    struct wire_sub_write m;

    (void)state;
    assert_refused_with(80, 0, wire_sub_write_decode(body, &m, NULL));
    assert_refused_with(80, 8, wire_sub_write_decode(body, &m, NULL));
    assert_refused_with(72, 1, wire_sub_write_decode(body, &m, NULL));
    assert_refused_with(76, 1, wire_sub_write_decode(body, &m, NULL));
    assert_refused_with(74, 0x10, wire_sub_write_decode(body, &m, NULL));
    assert_refused_with(78, 0x11, wire_sub_write_decode(body, &m, NULL));
    assert_accepted_with(86, 1, wire_sub_write_decode(body, &m, NULL));
}

/* ---- Reports ---- */

static void reports_keep_their_bytes(void **state)
{
    struct wire_space_report space = {.blocks_tier = 1, .window_mib = 2};
    struct wire_load_report report = {.has_clients = true};

    (void)state;
    struct slice body = load("01000200");
    assert_is_recorded(wire_space_report_encode(space, encoded));
    space = (struct wire_space_report){UINT8_MAX, UINT8_MAX, UINT16_MAX};
    assert_true(wire_space_report_decode(body, &space));
    assert_is_recorded(wire_space_report_encode(space, encoded));
    assert_only_its_length(wire_space_report_decode(cut, &space));

    body = load("01");
    assert_is_recorded(wire_load_report_encode(report, encoded));
    report.has_clients = !report.has_clients;
    assert_true(wire_load_report_decode(body, &report));
    assert_is_recorded(wire_load_report_encode(report, encoded));
    assert_only_its_length(wire_load_report_decode(cut, &report));
    assert_accepted_with(0, 0xfe, wire_load_report_decode(body, &report) && !report.has_clients);

    body = load("fb");
    report = (struct wire_load_report){.has_clients = true, .hangs = true, .busy_age = 62};
    assert_is_recorded(wire_load_report_encode(report, encoded));
    report = (struct wire_load_report){0};
    assert_true(wire_load_report_decode(body, &report) && report.hangs && report.busy_age == 62);
}

/* ---- LEASE and RELEASE ---- */

static void lease_keeps_its_bytes(void **state)
{
    const struct slice body =
        load("02000000b80b0000 5b00000001000000 1100000001000000 0000000010000000"
             "020000000d000000 1400000001000000 1600000001000000 0000000015000000"
             "2a00000012000000");
    const struct wire_lease lease = {.count = 2, .lease_ms = 3000};
    const struct wire_lease_item items[] = {{.pg = 0x10000005b,
                                             .epoch = 17,
                                             .is_complete = true,
                                             .stable = 0x1000000000,
                                             .tombstone_floor = 0xd00000002},
                                            {.pg = 0x100000014,
                                             .epoch = 22,
                                             .is_complete = true,
                                             .stable = 0x1500000000,
                                             .tombstone_floor = 0x120000002a}};
    struct wire_lease m;

    (void)state;
    for (uint32_t i = 0; i < COUNT_OF(items); i++)
        wire_lease_item_encode(items[i], encoded, i);
    assert_is_recorded(wire_lease_encode(lease, encoded));
    assert_true(wire_lease_decode(body, &m));
    for (uint32_t i = 0; i < m.count; i++)
        wire_lease_item_encode(wire_lease_item_decode(body.base, i), encoded, i);
    assert_is_recorded(wire_lease_encode(m, encoded));
    assert_only_its_length(wire_lease_decode(cut, &m));
}

static void a_lease_has_at_most_as_many_items_as_its_reply_can_grant(void **state)
{
    static uint8_t body[WIRE_LEASE_HEAD + WIRE_LEASE_ITEM * 2049];
    struct wire_lease lease;
    struct wire_release release;

    (void)state;
    for (uint32_t count = 2048; count <= 2049; count++) {
        assert_int_equal(
            wire_lease_decode(wire_lease_encode((struct wire_lease){count, 1}, body), &lease),
            count == 2048);
        assert_int_equal(
            wire_release_decode(wire_release_encode((struct wire_release){count}, body), &release),
            count == 2048);
    }
    assert_true(wire_lease_reports_fit(2028));
    assert_false(wire_lease_reports_fit(2029));
}

static struct {
    const char *hex;
    struct wire_lease_reply m;
} lease_replies[] = {
    {"aaaa", {.count = 8, .grants = {2, 2, 2, 2, 2, 2, 2, 2}}},
    {"55010000090000",
     {.count = 5,
      .has_reports = true,
      .space = {0, 0, 9},
      .load = {false},
      .grants = {1, 1, 1, 1, 1}}},
    {"aa020100010001",
     {.count = 5,
      .has_reports = true,
      .space = {1, 0, 1},
      .load = {true},
      .grants = {2, 2, 2, 2, 2}}},
};

static void the_reply_to_lease_keeps_its_bytes(void **state)
{
    (void)state;
    for (size_t i = 0; i < COUNT_OF(lease_replies); i++) {
        const struct slice body = load(lease_replies[i].hex);
        struct wire_lease_reply m = {.count = lease_replies[i].m.count};
        assert_is_recorded(wire_lease_reply_encode(&lease_replies[i].m, encoded));
        assert_true(wire_lease_reply_decode(body, &m));
        assert_is_recorded(wire_lease_reply_encode(&m, encoded));
        const size_t other_len = m.has_reports ? body.len - 5 : body.len + 5;
        assert_lengths(wire_lease_reply_decode(cut, &m), other_len);
    }
}

static void release_keeps_its_bytes(void **state)
{
    const struct slice body = load("0100000000000000 0f00000002000000 0500000000000000");
    struct wire_release m;

    (void)state;
    wire_release_item_encode((struct wire_release_item){.pg = 0x20000000f, .epoch = 5}, encoded, 0);
    assert_is_recorded(wire_release_encode((struct wire_release){.count = 1}, encoded));
    assert_true(wire_release_decode(body, &m));
    wire_release_item_encode(wire_release_item_decode(body.base, 0), encoded, 0);
    assert_is_recorded(wire_release_encode(m, encoded));
    assert_only_its_length(wire_release_decode(cut, &m));
}

/* ---- QUERY, LIST and INHERIT ---- */

static void query_and_its_reply_keep_their_bytes(void **state)
{
    const struct wire_query query = {.round = 0x200000001};
    const struct wire_query_reply reply = {.stable = 0x100000000};
    struct wire_query_reply m;

    (void)state;
    struct slice body = load("0100000002000000");
    assert_is_recorded(wire_query_encode(query, encoded));
    assert_int_equal(wire_query_decode(body).round, query.round);
    assert_only_its_length(wire_query_decode(cut).round != 0);
    assert_int_equal(wire_query_encode((struct wire_query){0}, encoded).len, 0);

    body = load("0000000001000000");
    assert_is_recorded(wire_query_reply_encode(reply, encoded));
    assert_true(wire_query_reply_decode(body, &m));
    assert_int_equal(m.stable, reply.stable);
    assert_only_its_length(wire_query_reply_decode(cut, &m));
}

static const struct {
    const char *hex;
    struct osd_list_question m;
} lists[] = {
    {"3500000001000000 0300000002000000 0000000000000000 0000000000000000",
     {.above = 0x100000035, .number = 0x200000003}},
    {"2a00000012000000 1000000018000000 5f00000017000000 0000000001000000",
     {.above = 0x120000002a, .joins = true, .number = 0x1800000010, .stable = 0x170000005f}},
    {"0300000005000000 0400000017000000 0200000000000000 0100000001000000",
     {.above = 0x500000003, .joins = true, .goes_on = true, .position = {0x1700000004, 2}}},
    {"0000000000000000 0100000018000000 3c00000000000000 0100000000000000"
     "010000000100108c 0000000100000000 0000003c00000018 0100000001001100"
     "0000000000000000 0000000000000000 0c0000000e000000",
     {.goes_on = true,
      .position = {0x1800000001, 60},
      .has_range = true,
      .range = {.first = {{1, 0, 0, 0, 1, 0, 16, 140, 0, 0, 0, 1,
                           0, 0, 0, 0, 0, 0, 0,  60,  0, 0, 0, 24}},
                .end = {{1, 0, 0, 0, 1, 0, 17, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}},
                .newest = 0xe0000000c}}},
};

static void list_keeps_its_bytes(void **state)
{
    struct osd_list_question m;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(lists); i++) {
        const struct slice body = load(lists[i].hex);
        assert_is_recorded(osd_list_question_encode(&lists[i].m, encoded));
        assert_true(osd_list_question_decode(body, &m));
        assert_is_recorded(osd_list_question_encode(&m, encoded));
        assert_lengths(osd_list_question_decode(cut, &m), 32);
        assert_refused_with(24, 2, osd_list_question_decode(body, &m));
        assert_refused_with(31, 1, osd_list_question_decode(body, &m));
    }
}

static void a_range_is_listed_only_by_position_and_not_for_a_joiner(void **state)
{
    const struct slice body = load(lists[3].hex);
    struct osd_list_question m;

    (void)state;
    assert_refused_with(24, 0, osd_list_question_decode(body, &m));
    assert_refused_with(28, 1, osd_list_question_decode(body, &m));
    assert_refused_with(32, 0xff, osd_list_question_decode(body, &m)); /* the range is empty */
}

struct item {
    struct osd_listed l;
    struct store_dedup dedups[4];
};

static struct {
    const char *hex;
    struct osd_list_chunk chunk;
    struct item items[2];
} chunks[] = {
    {"0000000006000000 0d00000027000000 0500000000000000 0800000007000000"
     "0900000000000000",
     .chunk = {.has_unknown = true,
               .logs_stable = true,
               .position = {0x270000000d, 5},
               .below = 0x700000008,
               .below_image = 9}},
    {"0200000004000000 0900000000000000 2500000000000000 2c00000007000000"
     "0100000035000000 0100000040000000 7700000000000000 2d00000007000000"
     "0100030000000000 0500000000000000 0000000000000000 3200000007000000"
     "0000030000000000",
     .chunk = {.count = 2,
               .logs_stable = true,
               .position = {9, 37},
               .below = 0x70000002c,
               .below_image = 0x3500000001},
     .items = {{{.id = {0x4000000001, 119}, .version = 0x70000002d, .is_deleted = true, .shard = 3},
                {{0}}},
               {{.id = {5, 0}, .version = 0x700000032, .shard = 3}, {{0}}}}},
    {"0200000004000000 0900000000000000 0000007005000000 2d00000007000000"
     "0a00000066000000 0100000069000000 7500000000000000 2e00000007000000"
     "0600030000000000 0000000000000000 0000000001000000 0a00000019000000"
     "0100000000000000 2800000007000000 0000030000000000",
     .chunk = {.count = 2,
               .logs_stable = true,
               .position = {9, 0x570000000},
               .below = 0x70000002d,
               .below_image = 0x660000000a},
     .items = {{{.id = {0x6900000001, 117},
                 .version = 0x70000002e,
                 .shard = 3,
                 .is_prepared = true,
                 .was_deleted = true,
                 .rows = {0, 1}},
                {{0}}},
               {{.id = {0x190000000a, 1}, .version = 0x700000028, .shard = 3}, {{0}}}}},
    {"0200000005000000 7800000000000000 0e00000000000000 0100000014000000"
     "7800000000000000 0300000000000000 0000000000000000 0800000018000000"
     "0a00050000000000 0700000018000000 0000000001000000 0900000000000000"
     "0920000000000000 1100000011000000 0000050000000000",
     .chunk = {.count = 2,
               .has_more = true,
               .logs_stable = true,
               .position = {120, 14},
               .below = 0x1400000001,
               .below_image = 120},
     .items = {{{.id = {3, 0},
                 .version = 0x1800000008,
                 .shard = 5,
                 .is_prepared = true,
                 .committed = 0x1800000007,
                 .rows = {0, 1},
                 .makes_holes = true},
                {{0}}},
               {{.id = {9, 8201}, .version = 0x1100000011, .shard = 5}, {{0}}}}},
    {"0100000007000000 0a00000000000000 9000000000000000 0000000000000000"
     "0000000000000000 0a00000000000000 9000000000000000 0200000012000000"
     "0000000001000000 1f00000000000000 0500000000000000 0400000011000000",
     .chunk = {.count = 1,
               .has_more = true,
               .has_unknown = true,
               .logs_stable = true,
               .position = {10, 144}},
     .items = {{{.id = {10, 144}, .version = 0x1200000002, .dedups_count = 1},
                {{31, 5, 0x1100000004}}}}},
};

static struct slice encode_chunk(struct osd_list_chunk chunk, struct item *items)
{
    chunk.items = (struct slice){encoded + WIRE_LIST_HEAD, 0};
    for (uint32_t i = 0; i < chunk.count; i++) {
        osd_listed_encode(items[i].l, items[i].dedups, encoded + WIRE_LIST_HEAD + chunk.items.len);
        chunk.items.len += osd_listed_size(&items[i].l);
    }
    return osd_list_chunk_encode(chunk, encoded);
}

static void the_reply_to_list_keeps_its_bytes(void **state)
{
    struct store_cursor cursor = {0};
    struct osd_list_chunk m;
    struct item items[2];

    (void)state;
    for (size_t i = 0; i < COUNT_OF(chunks); i++) {
        const struct slice body = load(chunks[i].hex);
        assert_is_recorded(encode_chunk(chunks[i].chunk, chunks[i].items));
        assert_true(osd_list_chunk_decode(body, &cursor, &m));
        assert_memory_equal(cursor.position, chunks[i].chunk.position, sizeof(cursor.position));
        for (size_t at = 0, k = 0; k < m.count; k++) {
            assert_true(osd_listed_next(m.items, &at, &items[k].l));
            for (uint32_t d = 0; d < items[k].l.dedups_count; d++)
                items[k].dedups[d] = osd_listed_dedup(&items[k].l, d);
        }
        assert_is_recorded(encode_chunk(m, items));
        assert_only_its_length(osd_list_chunk_decode(cut, &cursor, &m));
    }
}

static void inherit_keeps_its_bytes(void **state)
{
    const struct slice body =
        load("010000000100105c 0000000100000000 0000015c00000000 010000000100147c"
             "0000000100000000 000001e000000000 3602000001000000");
    const struct wire_inherit inherit = {
        {.first = {{1, 0, 0, 0, 1, 0, 16, 92, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 1, 92, 0, 0, 0, 0}},
         .end = {{1, 0, 0, 0, 1, 0, 20, 124, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 1, 224, 0, 0, 0, 0}},
         .newest = 0x100000236}};
    struct wire_inherit m;

    (void)state;
    assert_is_recorded(wire_inherit_encode(inherit, encoded));
    assert_true(wire_inherit_decode(body, &m));
    assert_is_recorded(wire_inherit_encode(m, encoded));
    assert_int_equal(m.range.last_root, 0);
    assert_only_its_length(wire_inherit_decode(cut, &m));
    assert_refused_with(0, 0xff, wire_inherit_decode(body, &m)); /* the range is empty */
}

static void inherit_with_a_last_root_keeps_its_bytes(void **state)
{
    const struct slice body =
        load("010000000100105c 0000000100000000 0000015c00000000 010000000100147c"
             "0000000100000000 000001e000000000 3602000001000000 07000000");
    struct wire_inherit m;

    (void)state;
    assert_true(wire_inherit_decode(body, &m));
    assert_int_equal(m.range.last_root, 7);
    assert_is_recorded(wire_inherit_encode(m, encoded));
    assert_lengths(wire_inherit_decode(cut, &m), WIRE_RANGE_SIZE);
    assert_refused_with(WIRE_RANGE_SIZE, 0, wire_inherit_decode(body, &m));
}

/* ---- FETCH, PUSH and RESERVE ---- */

static const struct {
    const char *hex;
    struct wire_fetch m;
} fetches[] = {
    {"0100000099000000 3200000000000000 7300000010000000",
     {.id = {0x9900000001, 50}, .dedup_above = 0x1000000073}},
    {"0100000082000000 3c00000000000000 ffffffffffffffff 0200000000000000",
     {.id = {0x8200000001, 60}, .dedup_above = UINT64_MAX, .has_block = true, .block = 2}},
    {"0100000000000000 6400000000000000 0000000000000000 ffffffffffffffff",
     {.id = {1, 100}, .has_block = true, .block = UINT64_MAX}},
};

static void fetch_keeps_its_bytes(void **state)
{
    struct wire_fetch m;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(fetches); i++) {
        const struct slice body = load(fetches[i].hex);
        assert_is_recorded(wire_fetch_encode(fetches[i].m, encoded));
        assert_true(wire_fetch_decode(body, &m));
        assert_is_recorded(wire_fetch_encode(m, encoded));
        assert_lengths(wire_fetch_decode(cut, &m), body.len == 24 ? 32 : 24);
        assert_with_byte(25, 1, wire_fetch_decode(body, &m), body.len == 24); /* no such block */
    }
}

static struct osd_state decoded;

static struct {
    const char *hex;
    struct osd_state st;
} states[] = {
    {"0100000064000000 3200000000000000 0a0000000f000000 0000000009000000"
     "0100000000000000 090000000f000000 fe03000000000000 0000000000000000"
     "0000000000000000 0000000000000000 f6bc825a238e3213 8910a72fcdae70eb"
     "2a8015ab03f3ba6b e4dddf2b7af9f9e7 9dd79ca700000000 1900000000000000"
     "4900000000000000 0a0000000f000000",
     {.id = {0x6400000001, 50},
      .version = 0xf0000000a,
      .blocks = 9,
      .dedups_count = 1,
      .dedup_above = 0xf00000009,
      .present = {1022, 0, 0, 0},
      .crcs = {0x5a82bcf6, 0x13328e23, 0x2fa71089, 0xeb70aecd, 0xab15802a, 0x6bbaf303, 0x2bdfdde4,
               0xe7f9f97a, 0xa79cd79d},
      .dedups = {{25, 73, 0xf0000000a}}}},
    {"0100000058000000 2000000000000000 3800000005000000 0100000000000000"
     "0100000000000000 3700000005000000 0000000000000000 0000000000000000"
     "0000000000000000 0000000000000000 0200000000000000 4f00000000000000"
     "3800000005000000",
     {.id = {0x5800000001, 32},
      .version = 0x500000038,
      .deleted = true,
      .dedups_count = 1,
      .dedup_above = 0x500000037,
      .dedups = {{2, 79, 0x500000038}}}},
};

static void the_reply_to_fetch_keeps_its_bytes(void **state)
{
    struct wire_state_name name;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(states); i++) {
        const struct slice body = load(states[i].hex);
        assert_is_recorded(wire_state_encode(&states[i].st, encoded));
        assert_true(wire_state_decode(body, &decoded));
        assert_is_recorded(wire_state_encode(&decoded, encoded));
        assert_true(wire_state_peek(body, &name));
        assert_int_equal(name.version, states[i].st.version);
        assert_only_its_length(wire_state_decode(cut, &decoded));
    }
}

static void a_state_that_contradicts_itself_is_refused(void **state)
{
    const struct slice body = load(states[0].hex);

    (void)state;
    assert_refused_with(24, 1, wire_state_decode(body, &decoded)); /* deleted, but has blocks */
    assert_refused_with(79, 1, wire_state_decode(body, &decoded)); /* one block more is present */
    assert_refused_with(36, CODE_SHARDS_MAX + 1, wire_state_decode(body, &decoded));
    assert_refused_with(35, 1, wire_state_decode(body, &decoded)); /* too many dedup records */
    assert_accepted_with(37, 1, wire_state_decode(body, &decoded));
}

static struct {
    const char *hex;
    struct wire_push m;
    struct osd_state st;
} pushes[] = {
    {"0300000006000000 0100000001000000 0000000000000000 0700000000000000"
     "0000000000000000 0700000004000000 0000000000000000 0100000000000000"
     "0000000000000000 0000000000000000 0000000000000000 0000000000000000"
     "0000000000000000 0900000000000000 0100000000000000 0100000000000000",
     {.number = 0x600000003, .how = WIRE_PUSH_ACTIVATION, .is_of_records = true},
     {.id = {7, 0}, .version = 0x400000007, .dedups_count = 1, .dedups = {{9, 1, 1}}}},
    {"0a00000012000000 0200000000000000 0000000000000000 0100000076000000"
     "2400000000000000 0300000010000000 0100000000000000 0100000004000000"
     "2f0000000f000000 0000000000000000 0000000000000000 0000000000000000"
     "0000000000000000 1500000000000000 5600000000000000 0300000010000000",
     {.number = 0x120000000a, .how = WIRE_PUSH_RECOVERY},
     {.id = {0x7600000001, 36},
      .version = 0x1000000003,
      .deleted = true,
      .shard = 4,
      .dedups_count = 1,
      .dedup_above = 0xf0000002f,
      .dedups = {{21, 86, 0x1000000003}}}},
    {"110000000b000000 0300000000000000 b7978ca02e2e787b 0900000000000000"
     "0a20000000000000 5f0000000b000000 0000000010000000 0000000002000000"
     "0000000000000000 ffff000000000000 0000000000000000 0000000000000000"
     "0000000000000000 61a5a2e911c616b1 a3629dd952c4ff88 27194c0b92f6f8e1"
     "1813eb96b3f85c97 310ceaa97b2d5565 c0ac531745786c32 1ff8fbed166e8760"
     "c7c83906585c1bae",
     {.number = 0xb00000011, .how = WIRE_PUSH_MEND, .expect = 0x7b782e2ea08c97b7},
     {.id = {9, 8202},
      .version = 0xb0000005f,
      .shard = 2,
      .blocks = 16,
      .present = {65535, 0, 0, 0},
      .crcs = {0xe9a2a561, 0xb116c611, 0xd99d62a3, 0x88ffc452, 0xb4c1927, 0xe1f8f692, 0x96eb1318,
               0x975cf8b3, 0xa9ea0c31, 0x65552d7b, 0x1753acc0, 0x326c7845, 0xedfbf81f, 0x60876e16,
               0x639c8c7, 0xae1b5c58}}},
    {"6b00000014000000 0400000000000000 0000000001000000 010000008d000000"
     "ab01000000000000 0100000013000000 0000000001000000 0000000002000000"
     "0100000012000000 0100000000000000 0000000000000000 0000000000000000"
     "0000000000000000 0000000000000000",
     {.number = 0x140000006b, .how = WIRE_PUSH_PREPARE, .rows = {0, 1}},
     {.id = {0x8d00000001, 427},
      .version = 0x1300000001,
      .shard = 2,
      .blocks = 1,
      .dedup_above = 0x1200000001,
      .present = {1, 0, 0, 0},
      .crcs = {0}}},
};

static void push_keeps_its_bytes(void **state)
{
    struct wire_push m = {.state = &decoded};
    struct wire_state_name name;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(pushes); i++) {
        const struct slice body = load(pushes[i].hex);
        pushes[i].m.state = &pushes[i].st;
        assert_is_recorded(wire_push_encode(pushes[i].m, encoded));
        assert_true(wire_push_decode(body, &m));
        assert_is_recorded(wire_push_encode(m, encoded));
        assert_true(wire_push_peek(body, &name));
        assert_memory_equal(&name.id, &pushes[i].st.id, sizeof(name.id));
        assert_only_its_length(wire_push_decode(cut, &m));
        assert_refused_with(8, 0, wire_push_decode(body, &m));
        assert_refused_with(8, 5, wire_push_decode(body, &m));
    }
}

static void reserve_keeps_its_bytes(void **state)
{
    const struct slice body = load("0010000000000000 00");
    const struct wire_reserve reserve = {.bytes = 4096};
    struct wire_reserve m;

    (void)state;
    assert_is_recorded(wire_reserve_encode(reserve, encoded));
    assert_true(wire_reserve_decode(body, &m));
    assert_is_recorded(wire_reserve_encode(m, encoded));
    assert_only_its_length(wire_reserve_decode(cut, &m));
    assert_refused_with(8, 3, wire_reserve_decode(body, &m));
}

/* ---- COMPARE and HOLD ---- */

static void compare_keeps_its_bytes(void **state)
{
    const struct slice body =
        load("0200000000000000 010000000f000000 3d00000000000000 0600000004000000"
             "784c588aac4e3e0a 0900000000000000 0b00000000000000 1000000002000000"
             "c35c443a4dd360d6");
    struct wire_compare compare = {.count = 2,
                                   .items = {{{0xf00000001, 61}, 0x400000006, 0xa3e4eac8a584c78},
                                             {{9, 11}, 0x200000010, 0xd660d34d3a445cc3}}};
    struct wire_compare m;

    (void)state;
    assert_is_recorded(wire_compare_encode(&compare, encoded));
    assert_true(wire_compare_decode(body, &m));
    assert_is_recorded(wire_compare_encode(&m, encoded));
    assert_only_its_length(wire_compare_decode(cut, &m));
    assert_refused_with(0, 0, wire_compare_decode((struct slice){recorded, 8}, &m));
}

static void the_reply_to_compare_keeps_its_bytes(void **state)
{
    const struct slice body = load("0100000000000000 5f0000000b000000 b7978ca02e2e787b");
    const struct wire_compare_reply reply = {
        .differs = 1, .version = 0xb0000005f, .digest = 0x7b782e2ea08c97b7};
    struct wire_compare_reply m;

    (void)state;
    assert_is_recorded(wire_compare_reply_encode(reply, encoded));
    assert_true(wire_compare_reply_decode(body, true, &m));
    assert_is_recorded(wire_compare_reply_encode(m, encoded));
    for (struct slice cut = {recorded, 0}; cut.len <= 32; cut.len++) {
        assert_int_equal(wire_compare_reply_decode(cut, true, &m), cut.len >= 24);
        assert_int_equal(wire_compare_reply_decode(cut, false, &m), cut.len >= 8);
    }
}

static const struct {
    const char *hex;
    struct wire_hold m;
} holds[] = {
    {"0200000000000000 0a00000000000000 0100000000000000", {.id = {2, 10}, .holds = true}},
    {"0200000000000000 0a00000000000000 0000000000000000", {.id = {2, 10}}},
};

static void hold_keeps_its_bytes(void **state)
{
    struct wire_hold m;

    (void)state;
    for (size_t i = 0; i < COUNT_OF(holds); i++) {
        const struct slice body = load(holds[i].hex);
        assert_is_recorded(wire_hold_encode(holds[i].m, encoded));
        assert_true(wire_hold_decode(body, &m));
        assert_is_recorded(wire_hold_encode(m, encoded));
        assert_only_its_length(wire_hold_decode(cut, &m));
        assert_refused_with(16, 2, wire_hold_decode(body, &m));
        assert_refused_with(23, 1, wire_hold_decode(body, &m));
    }
}

/* ---- SUMS, and a LIST that leaves lanes out ---- */

static void sums_keeps_its_bytes(void **state)
{
    const struct slice body =
        load("400000003e000000 0200000003000100 8877665544332211 2000000000000000"
             "0000000000000000 ffffffffffffffff");
    struct wire_sums m = {64, 62, 2, 3, true, {{0x1122334455667788, 32}, {0, WIRE_SUMS_UNKNOWN}}};

    (void)state;
    assert_is_recorded(wire_sums_encode(&m, encoded));
    m = (struct wire_sums){0};
    assert_true(wire_sums_decode(body, &m));
    assert_is_recorded(wire_sums_encode(&m, encoded));
    assert_only_its_length(wire_sums_decode(cut, &m));
    assert_refused_with(1, 0x20, wire_sums_decode(body, &m));
    assert_refused_with(4, 63, wire_sums_decode(body, &m));
    assert_refused_with(12, 32, wire_sums_decode(body, &m));
    assert_refused_with(14, 2, wire_sums_decode(body, &m));
}

static void the_reply_to_sums_keeps_its_bytes(void **state)
{
    const struct slice body =
        load("0001000002000000 2000000000000000 0500000000000000 0000000000000000"
             "0000000000000000 0000000000000080");
    struct wire_sums_reply m = {256, 2, 32, {5, 0, 0, 1ull << 63}};

    (void)state;
    assert_is_recorded(wire_sums_reply_encode(m, encoded));
    m = (struct wire_sums_reply){0};
    assert_true(wire_sums_reply_decode(body, &m));
    assert_is_recorded(wire_sums_reply_encode(m, encoded));
    assert_only_its_length(wire_sums_reply_decode(cut, &m));
    assert_refused_with(0, 1, wire_sums_reply_decode(body, &m));
    assert_refused_with(5, 1, wire_sums_reply_decode(body, &m));
}

static void a_list_with_equal_lanes_keeps_its_bytes(void **state)
{
    const struct slice body =
        load("0700000000000000 0200000000000000 0a00000000000000 0100000000008000"
             "0500000000000000 0000000000000080");
    struct store_lanes equal = {{5, 1ull << 63}};
    struct osd_list_question m = {
        .above = 7, .goes_on = true, .position = {2, 10}, .lanes = 128, .equal = &equal};

    (void)state;
    assert_is_recorded(osd_list_question_encode(&m, encoded));
    assert_true(osd_list_question_decode(body, &m));
    memset(&equal, UINT8_MAX, sizeof(equal));
    osd_list_question_lanes(body, &equal);
    assert_int_equal(equal.words[2], 0);
    m.equal = &equal;
    assert_is_recorded(osd_list_question_encode(&m, encoded));
    assert_refused_with(30, 0, osd_list_question_decode(body, &m));
    assert_refused_with(30, 64, osd_list_question_decode(body, &m));
    assert_only_its_length(osd_list_question_decode(cut, &m));
}

/* ---- PREFETCH ---- */

static void prefetch_keeps_its_bytes(void **state)
{
    const struct slice body = load("0200000000000000 0a00000001000000");
    struct store_id id = {0};

    (void)state;
    assert_is_recorded(wire_prefetch_encode((struct store_id){2, 0x10000000a}, encoded));
    assert_true(wire_prefetch_decode(body, &id));
    assert_is_recorded(wire_prefetch_encode(id, encoded));
    assert_only_its_length(wire_prefetch_decode(cut, &id));
}

/* ---- SHARD_READ, and then SHARD_SUM ---- */

static struct {
    const char *hex;
    uint32_t position;
    struct osd_view view;
} shard_reads[] = {
    {"0000000000000000 0c00000004000000 0100000002000000 0100000054000000"
     "2c7cb267417720d5 010000003f000000 74da535a27402edc",
     1,
     {.rows = {12, 4},
      .count = 2,
      .layers = {{0x5400000001, 0xd520774167b27c2c}, {0x3f00000001, 0xdc2e40275a53da74}}}},
    {"0500000000000000 0000000001000000 0200000001000000 0b00000030000000"
     "867ec56eaefad8e2",
     2,
     {.object = 5, .rows = {0, 1}, .count = 1, .layers = {{0x300000000b, 0xe2d8faae6ec57e86}}}},
};

static void shard_read_and_shard_sum_keep_their_bytes(void **state)
{
    struct osd_view view = {0};
    struct wire_shard_read m = {.view = &view};

    (void)state;
    for (size_t i = 0; i < COUNT_OF(shard_reads); i++) {
        const struct slice body = load(shard_reads[i].hex);
        const struct wire_shard_read read = {shard_reads[i].position, &shard_reads[i].view};
        assert_is_recorded(wire_shard_read_encode(read, encoded));
        assert_true(wire_shard_read_decode(body, &m));
        assert_is_recorded(wire_shard_read_encode(m, encoded));
        assert_only_its_length(wire_shard_read_decode(cut, &m));
    }
}

static void a_shard_read_needs_rows_of_one_object_and_descending_layers(void **state)
{
    const struct slice body = load(shard_reads[0].hex);
    struct osd_view view = {0};
    struct wire_shard_read m = {.view = &view};

    (void)state;
    assert_refused_with(12, 0, wire_shard_read_decode(body, &m));
    assert_refused_with(12, CODE_ROWS_MAX + 1, wire_shard_read_decode(body, &m));
    assert_refused_with(8, CODE_ROWS_MAX, wire_shard_read_decode(body, &m));
    assert_refused_with(20, 0, wire_shard_read_decode((struct slice){recorded, 24}, &m));
    memcpy(recorded + 40, recorded + 24, 8); /* the first layer twice */
    assert_false(wire_shard_read_decode(body, &m));
}

static void the_reply_to_shard_read_keeps_its_bytes(void **state)
{
    const struct slice body = load("42811284a5af77c4");
    uint32_t crcs[] = {0x84128142, 0xc477afa5}, out[COUNT_OF(crcs)];
    struct wire_shard_reply m = {COUNT_OF(crcs), out};

    (void)state;
    assert_is_recorded(
        wire_shard_reply_encode((struct wire_shard_reply){COUNT_OF(crcs), crcs}, encoded));
    assert_true(wire_shard_reply_decode(body, &m));
    assert_memory_equal(out, crcs, sizeof(crcs));
    assert_only_its_length(wire_shard_reply_decode(cut, &m));
}

/* ---- BATCH and RESULTS ---- */

static void batch_keeps_its_bytes(void **state)
{
    const struct slice body = load("0807060504030201 0300000001000000 0500000003000200 aabbcc"
                                   "0400000002000000 0600000001000000 dd");
    struct wire_batch out, m = {0x0102030405060708,
                                2,
                                {{1ull << 32 | 3, 5, 3, 2, (const uint8_t[]){0xaa, 0xbb, 0xcc}},
                                 {2ull << 32 | 4, 6, 1, 0, (const uint8_t[]){0xdd}}}};

    (void)state;
    assert_is_recorded(wire_batch_encode(&m, encoded));
    assert_true(wire_batch_decode(body, 2 * STORE_BLOCK, &out));
    assert_is_recorded(wire_batch_encode(&out, encoded));
    assert_false(wire_batch_decode(body, STORE_BLOCK, &out));
    assert_false(wire_batch_decode(body, 2 * STORE_BLOCK + 1, &out));
    assert_refused_with(21, 0xff, wire_batch_decode(body, 2 * STORE_BLOCK, &out));
    /* Zeros are further parts, with empty bodies. */
    for (struct slice cut = {recorded, 0}; cut.len < BODY_MAX; cut.len++) {
        const size_t more = cut.len - body.len;
        assert_int_equal(wire_batch_decode(cut, 2 * STORE_BLOCK, &out),
                         cut.len >= body.len && more % WIRE_BATCH_PART_HEAD == 0 &&
                             2 + more / WIRE_BATCH_PART_HEAD <= WIRE_BATCH_MAX);
    }
}

static void results_keep_their_bytes(void **state)
{
    const struct slice body = load("0807060504030201 0300010001020400 00000b00ffff");
    struct wire_results out,
        m = {0x0102030405060708, 3, true, {1, 2, 4}, {0, 11, WIRE_RESULT_PENDING}};

    (void)state;
    assert_is_recorded(wire_results_encode(&m, encoded));
    assert_true(wire_results_decode(body, &out));
    assert_is_recorded(wire_results_encode(&out, encoded));
    assert_only_its_length(wire_results_decode(cut, &out));
    assert_refused_with(10, 2, wire_results_decode(body, &out));
    assert_refused_with(19, 0x10, wire_results_decode(body, &out));
    assert_refused_with(8, 17, wire_results_decode((struct slice){recorded, 50}, &out));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(sub_write_keeps_its_bytes),
        cmocka_unit_test(an_adoption_keeps_its_bytes),
        cmocka_unit_test(a_sub_write_needs_a_known_kind_and_whole_blocks_of_one_object),
        cmocka_unit_test(reports_keep_their_bytes),
        cmocka_unit_test(lease_keeps_its_bytes),
        cmocka_unit_test(a_lease_has_at_most_as_many_items_as_its_reply_can_grant),
        cmocka_unit_test(the_reply_to_lease_keeps_its_bytes),
        cmocka_unit_test(release_keeps_its_bytes),
        cmocka_unit_test(query_and_its_reply_keep_their_bytes),
        cmocka_unit_test(list_keeps_its_bytes),
        cmocka_unit_test(a_range_is_listed_only_by_position_and_not_for_a_joiner),
        cmocka_unit_test(the_reply_to_list_keeps_its_bytes),
        cmocka_unit_test(inherit_keeps_its_bytes),
        cmocka_unit_test(inherit_with_a_last_root_keeps_its_bytes),
        cmocka_unit_test(fetch_keeps_its_bytes),
        cmocka_unit_test(the_reply_to_fetch_keeps_its_bytes),
        cmocka_unit_test(a_state_that_contradicts_itself_is_refused),
        cmocka_unit_test(push_keeps_its_bytes),
        cmocka_unit_test(reserve_keeps_its_bytes),
        cmocka_unit_test(compare_keeps_its_bytes),
        cmocka_unit_test(the_reply_to_compare_keeps_its_bytes),
        cmocka_unit_test(hold_keeps_its_bytes),
        cmocka_unit_test(sums_keeps_its_bytes),
        cmocka_unit_test(the_reply_to_sums_keeps_its_bytes),
        cmocka_unit_test(a_list_with_equal_lanes_keeps_its_bytes),
        cmocka_unit_test(prefetch_keeps_its_bytes),
        cmocka_unit_test(shard_read_and_shard_sum_keep_their_bytes),
        cmocka_unit_test(a_shard_read_needs_rows_of_one_object_and_descending_layers),
        cmocka_unit_test(the_reply_to_shard_read_keeps_its_bytes),
        cmocka_unit_test(batch_keeps_its_bytes),
        cmocka_unit_test(results_keep_their_bytes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
