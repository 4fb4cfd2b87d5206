/* Commands and results as bytes, typed commands, properties and reasons. */

#include "tests/unit/meta/meta_images_world.h"

#include "base/prng.h"
#include "meta/property.h"

static uint8_t buf[4096];

/* ---- Released commands ---- */

static const struct meta_osd_state osd = {1, 2, true};
static const struct meta_pg_target target = {3, 2, {4, 5}};
static const struct meta_pg_change change = {META_PG_GROW, 6,    7, 8,    9,  1, 1,
                                             {10},         {11}, 1, {12}, 13, 14};

/* clang-format off */
static const struct meta_command every_field = {
    .request_id = {1}, .time_ms = 2, .cluster = {3}, .uuid = {4}, .join_id = {5}, .name = "a",
    .location = "b", .access = "c", .secret = "d", .value = "e", .by = "f", .was = "g",
    .class = "h", .tags = "i", .addr = {.ip = {6}, .port = 7}, .node = 8, .osd = 9,
    .incarnation = 10, .pool = 11, .replicas = 12, .min_size = 13, .pg_count = 14,
    .object_size = 15, .data_shards = 16, .image_epoch = 17, .volume = 18, .volume_kind = 19,
    .owner = 20, .squash = 21, .level = 22, .held_back = 23, .domain = 24, .set = 25, .clear = 26,
    .iops = 27, .burst = 28, .every = 29, .keep = 30, .rate = 31, .read_only = true,
    .many_writers = true, .lost = true, .leaving = true, .lasts = true, .size = 1ULL << 32,
    .network = {.ip = {33}, .bits = 34}, .image = 35, .client = 36, .revision = 37, .hash = 38,
    .life = 39, .quota = 40, .files = 41, .uid = 42, .gid = 43, .until = 44, .list_count = 1,
    .osds = &osd, .changes = &change, .targets = &target};
/* clang-format on */

/* Covers both versions of a kind, and the levels that they need. */
static uint32_t encoding_hash(enum meta_kind kind)
{
    struct meta_command both[] = {
        every_field, {.secret = "", .any_port = true, .may_lose = true, .is_new = true}};
    uint64_t hash = 0;
    struct pack p;

    pack_init(&p, buf, sizeof(buf));
    for (size_t i = 0; i < COUNT_OF(both); i++) {
        both[i].kind = kind;
        meta_command_encode(&p, &both[i]);
        pack_u64(&p, meta_command_level(&both[i]));
    }
    for (size_t i = 0; i < p.len; i++)
        hash = mix64(hash ^ buf[i]);
    return (uint32_t)hash;
}

static void released_commands_keep_their_bytes(void **arg)
{
    /* What encoding_hash() returns with the encoder of release 0.3. */
    static const uint32_t released[META_KIND_UNTYPED_LAST] = {
        0x157feea9, 0x5c443f53, 0xa4bb8eb9, 0xf9381fec, 0xa11dd41a, 0x583650f0, 0xec5310ba,
        0x1870eba2, 0xcbfce52a, 0xd6cfb70c, 0x4ceea914, 0x68d8a752, 0x0cfcd90c, 0x6099bcd2,
        0xa6559da6, 0xcb1280c2, 0x1e573a1a, 0xd6a7a48b, 0x54460222, 0x7d1177fb, 0x9bd6a79e,
        0xa26b97b8, 0x47040816, 0xf232d991, 0x148c46b6, 0x8293097d, 0x1b579db0, 0x3e02158a,
        0xd76f951a, 0xa36af2d6, 0x8304f159, 0x4a8676cf, 0x605af5f3, 0x84a24431, 0xd6ba0aff,
        0x7b8485a3, 0xb0870f63, 0xe0a7b0a5, 0xf8bdc8d6, 0xa051da17, 0x3cca629c, 0xa3c05ec0,
        0x967fc962, 0xd60d2ddc, 0x6fe57271, 0x676f867a, 0x14f44ea0, 0x29e1e722, 0x6bee3085,
        0x5541cb0b, 0x4a530472, 0x4b033c7e, 0xda21d1ba, 0xb9f41f2a, 0x53b49bb0, 0x4bb0d20a,
        0x5abc73d0, 0x294da555, 0x18bda847, 0x82288a5e, 0xb2464475, 0x34bab176, 0x566bec12,
        0x5dede92f, 0x671c389b, 0xf0ca40c2, 0x10ef3174, 0x65db202c, 0x1705d9dd, 0x24238bd4,
        0x0bd7c5bf, 0xbc28e561, 0x3500bfdc, 0x95cf8a8b,
    };

    (void)arg;
    for (enum meta_kind kind = META_CLUSTER_INIT; kind <= META_KIND_UNTYPED_LAST; kind++) {
        if (encoding_hash(kind) != released[kind - 1])
            fail_msg("%s is encoded differently", meta_kind_name(kind));
    }
}

/* ---- Typed commands and properties ---- */

static struct meta_command update_of(const char *name, const struct meta_property *p,
                                     uint32_t count)
{
    return (struct meta_command){
        .kind = META_IMAGE_UPDATE,
        .image_update = {.name = name, .properties = p, .properties_count = count}};
}

static int decode(size_t len, struct meta_command *out)
{
    static uint64_t memory[1024];
    struct meta_arena arena = {(uint8_t *)memory, sizeof(memory), 0};
    struct unpack u;

    unpack_init(&u, (struct slice){buf, len});
    return meta_command_decode(&u, &arena, out);
}

static size_t encode(struct meta_command c)
{
    struct pack p;

    pack_init(&p, buf, sizeof(buf));
    meta_command_encode(&p, &c);
    assert_false(p.failed);
    return p.len;
}

static void a_typed_command_is_read_whole_or_not_at_all(void **arg)
{
    static const char args[] =
        "\244name\242vm\243set\0\245clear\0\252properties\221\223\244iops\7\240";
    const struct meta_property list[META_PROPERTIES_MAX + 1] = {{"iops", 7, NULL}};
    const size_t len = encode(update_of("vm", list, 1));
    struct meta_command c;

    (void)arg;
    assert_memory_equal(buf + len - (sizeof(args) - 1), args, sizeof(args) - 1);
    assert_int_equal(decode(len, &c), 0);
    assert_string_equal(c.image_update.name, "vm");
    assert_int_equal(c.image_update.properties_count, 1);
    assert_int_equal(c.image_update.properties[0].number, 7);
    for (size_t shorter = 0; shorter < len; shorter++)
        assert_int_equal(decode(shorter, &c), -EPROTO);
    assert_int_equal(decode(encode(update_of("vm", list, META_PROPERTIES_MAX)), &c), 0);
    assert_int_equal(decode(encode(update_of("vm", list, COUNT_OF(list))), &c), -EPROTO);
}

static void an_origin_needs_level_4_and_is_read_whole_or_not_at_all(void **arg)
{
    struct meta_command c = {.kind = META_IMAGE_DELETE, .name = "vm"};

    (void)arg;
    assert_int_equal(decode(encode(c), &c), 0);
    assert_int_equal(meta_command_level(&c), 1);
    c.origin = (struct meta_origin){7, {.via = "https", .user = "ann"}, "deleteImage", "vm"};
    const size_t len = encode(c);
    assert_int_equal(decode(len, &c), 0);
    assert_int_equal(meta_command_level(&c), META_LEVEL_ORIGIN);
    assert_int_equal(c.origin.host, 7);
    assert_string_equal(c.origin.actor.user, "ann");
    assert_string_equal(c.origin.action, "deleteImage");
    for (size_t shorter = 0; shorter < len; shorter++)
        assert_int_equal(decode(shorter, &c), -EPROTO);
}

/* As the admin API sends it. */
static int update(struct world *w, const char *name, const struct meta_property *p, uint32_t count)
{
    struct meta_command c = update_of(name, p, count);

    if (meta_state_level(w->state) < META_LEVEL_PROPERTIES)
        property_update_to_legacy(&c);
    return apply(w, &c);
}

static void set_and_clear(struct world *w, const struct column *c)
{
    const bool is_text = c->type == COLUMN_TEXT;
    /* A schedule needs both of its properties. */
    const uint32_t count = strncmp(c->property, "snapshot", 8) == 0 ? 3 : 1;
    const struct meta_property set[] = {{c->property, !is_text, is_text ? "x" : ""},
                                        {"snapshot_every_seconds", 1, ""},
                                        {"snapshots_kept", 1, ""}};
    const struct meta_property clear[] = {
        {c->property, 0, ""}, {"snapshot_every_seconds", 0, ""}, {"snapshots_kept", 0, ""}};
    struct map_note n;

    if (column_level(c) > meta_state_level(w->state)) {
        assert_int_equal(update(w, "a", set, count), -ENOTSUP);
        return;
    }
    assert_int_equal(update(w, "a", set, count), 0);
    assert_true(state_note_get(w->state, image(w, "a").id, &n));
    if (is_text)
        assert_string_equal(property_get(c, &n).text, "x");
    else
        assert_int_equal(property_get(c, &n).number, 1);
    assert_int_equal(update(w, "a", clear, count), 0);
    assert_false(state_note_get(w->state, n.id, &n));
    assert_int_equal(update(w, "volume:v", set, count), c->is_for_volumes ? 0 : -EINVAL);
}

static void every_property_is_stored_on_its_own(void **arg)
{
    const struct meta_command volume = {
        .kind = META_VOLUME_CREATE, .name = "v", .pool = 1, .volume_kind = MAP_VOLUME_FILES};
    struct world w;

    (void)arg;
    for (uint32_t level = META_LEVEL_PROVISION; level <= META_LEVEL_LAST; level++) {
        world_open_at(&w, level);
        assert_int_equal(image_create(&w, "a"), 0);
        assert_int_equal(apply(&w, &volume), 0);
        for (const struct column *c = property_next(NULL); c != NULL; c = property_next(c))
            set_and_clear(&w, c);
        world_close(&w);
    }
}

static void an_invalid_update_changes_nothing(void **arg)
{
    char long_text[META_NAME_MAX + 1] = "";
    const struct meta_property invalid[] = {
        {"iops", 1ULL << 32, ""}, {"iops", 0, "x"},     {"writeback", 2, ""},
        {"labels", 1, ""},        {"labels", 0, "a b"}, {"description", 0, long_text}};
    struct meta_command c = update_of("a", NULL, 0);
    struct world w;

    (void)arg;
    memset(long_text, 'x', META_NAME_MAX);
    world_open_at(&w, META_LEVEL_LAST);
    assert_int_equal(image_create(&w, "a"), 0);
    for (size_t i = 0; i < COUNT_OF(invalid); i++) {
        const struct meta_property pair[] = {{"burst_seconds", 5, ""}, invalid[i]};
        assert_int_equal(update(&w, "a", pair, 2), -EINVAL);
    }
    c.image_update.set = META_IMAGE_CLOSED;
    assert_int_equal(apply(&w, &c), -EINVAL);
    assert_int_equal(state_count(w.state, META_TABLE_NOTE), 0);
    world_close(&w);

    /* No leader proposes this, so replicas cannot disagree about a key. */
    c = update_of("a", &(struct meta_property){"holder", 0, "x"}, 1);
    assert_true(meta_command_level(&c) > META_LEVEL_LAST);
}

/* ---- Reasons ---- */

static void only_receivers_of_level_4_get_the_reason(void **arg)
{
    struct meta_result r = {.revision = 1, .id = 2}, read;
    struct pack p;

    (void)arg;
    meta_refuse(&r, -EBUSY, REASON_PROTECTED, "no");
    pack_init(&p, buf, sizeof(buf));
    meta_result_encode(&p, &r, META_LEVEL_REASONS - 1);
    assert_int_equal(p.len, 7);
    assert_memory_equal(buf, "\x94\x10\x01\x02\xa2no", 7);

    for (r.reason = REASON_NONE; r.reason < REASON_COUNT; r.reason++) {
        pack_init(&p, buf, sizeof(buf));
        meta_result_encode(&p, &r, META_LEVEL_REASONS);
        assert_int_equal(meta_result_decode((struct slice){buf, p.len}, &read), 0);
        assert_int_equal(read.reason, reason_public(r.reason));
        assert_int_equal(reason_public(read.reason), read.reason);

        pack_init(&p, buf, sizeof(buf));
        meta_result_encode(&p, &r, META_LEVEL_ADVICE);
        assert_int_equal(meta_result_decode((struct slice){buf, p.len}, &read), 0);
        assert_int_equal(read.reason, r.reason);
    }
    buf[p.len - 1] = '?'; /* a reason of a later release */
    assert_int_equal(meta_result_decode((struct slice){buf, p.len}, &read), 0);
    assert_int_equal(read.reason, REASON_NONE);
}

static enum reason reason_of_delete(struct world *w, uint8_t request)
{
    const struct meta_command c = {.kind = META_IMAGE_DELETE, .name = "a", .request_id = {request}};

    assert_int_equal(apply(w, &c), -EBUSY);
    return w->result.reason;
}

static void a_repeated_request_gets_the_same_reason_after_upgrade_and_restart(void **arg)
{
    struct meta_command set = {.kind = META_IMAGE_SET, .name = "a", .set = META_IMAGE_PROTECTED};
    const struct meta_command raise = {.kind = META_LEVEL_RAISE, .level = META_LEVEL_REASONS};
    struct world w;
    void *snapshot;
    size_t len;

    (void)arg;
    world_open_at(&w, META_LEVEL_REASONS - 1);
    assert_int_equal(image_create(&w, "a"), 0);
    assert_int_equal(apply(&w, &set), 0);
    assert_int_equal(reason_of_delete(&w, 1), REASON_NONE);
    assert_int_equal(apply(&w, &raise), 0);
    assert_int_equal(reason_of_delete(&w, 2), REASON_PROTECTED);
    set.clear = set.set;
    set.set = 0;
    assert_int_equal(apply(&w, &set), 0);

    assert_int_equal(meta_state_serialize(w.state, &snapshot, &len), 0);
    assert_int_equal(meta_state_restore(w.state, (struct slice){snapshot, len}), 0);
    free(snapshot);
    assert_int_equal(reason_of_delete(&w, 1), REASON_NONE);
    assert_int_equal(reason_of_delete(&w, 2), REASON_PROTECTED);
    world_close(&w);
}

static void detailed_reasons_are_stored_only_from_level_5(void **arg)
{
    const struct meta_command raise = {.kind = META_LEVEL_RAISE, .level = META_LEVEL_ADVICE};
    struct meta_command pool = {.kind = META_POOL_DELETE, .name = "default", .request_id = {1}};
    const struct meta_command missing = {.kind = META_IMAGE_DELETE, .name = "none"};
    struct world w;

    (void)arg;
    world_open_at(&w, META_LEVEL_ADVICE - 1);
    assert_int_equal(image_create(&w, "a"), 0);
    assert_int_equal(apply(&w, &missing), -ENOENT);
    assert_int_equal(w.result.reason, REASON_NONE);
    assert_int_equal(apply(&w, &pool), -EBUSY);
    assert_int_equal(w.result.reason, REASON_NOT_EMPTY);

    assert_int_equal(apply(&w, &raise), 0);
    assert_int_equal(apply(&w, &missing), -ENOENT);
    assert_int_equal(w.result.reason, REASON_IMAGE_MISSING);
    assert_int_equal(apply(&w, &pool), -EBUSY); /* the recorded result */
    assert_int_equal(w.result.reason, REASON_NOT_EMPTY);
    pool.request_id[0] = 2;
    for (int attempt = 0; attempt < 2; attempt++) {
        assert_int_equal(apply(&w, &pool), -EBUSY);
        assert_int_equal(w.result.reason, REASON_POOL_NOT_EMPTY);
    }
    world_close(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(released_commands_keep_their_bytes),
        cmocka_unit_test(a_typed_command_is_read_whole_or_not_at_all),
        cmocka_unit_test(an_origin_needs_level_4_and_is_read_whole_or_not_at_all),
        cmocka_unit_test(every_property_is_stored_on_its_own),
        cmocka_unit_test(an_invalid_update_changes_nothing),
        cmocka_unit_test(only_receivers_of_level_4_get_the_reason),
        cmocka_unit_test(a_repeated_request_gets_the_same_reason_after_upgrade_and_restart),
        cmocka_unit_test(detailed_reasons_are_stored_only_from_level_5),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
