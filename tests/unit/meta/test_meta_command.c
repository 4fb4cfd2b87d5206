/* Commands and results as bytes, properties and reasons. */

#include "tests/unit/meta/meta_images_world.h"

#include "meta/command_codec.h"
#include "meta/property.h"
#include "meta/level_replay.h"

static uint8_t buf[4096];

/* ---- Commands and properties ---- */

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

static void a_command_is_read_whole_or_not_at_all(void **arg)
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
    struct meta_command c = {.kind = META_IMAGE_DELETE, .image_delete = {.name = "vm"}};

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

static int update(struct world *w, const char *name, const struct meta_property *p, uint32_t count)
{
    const struct meta_command c = update_of(name, p, count);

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
        .kind = META_VOLUME_CREATE,
        .volume_create = {.name = "v", .pool = 1, .kind = MAP_VOLUME_FILES}};
    struct world w;

    (void)arg;
    for (uint32_t level = META_LEVEL_PROPERTIES; level <= META_LEVEL_LAST; level++) {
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

static void a_result_carries_its_reason_by_name(void **arg)
{
    struct meta_result r = {.revision = 1, .id = 2}, read;
    struct pack p;

    (void)arg;
    meta_result_set(&r, -EBUSY, "no");
    pack_init(&p, buf, sizeof(buf));
    meta_result_encode(&p, &r);
    assert_int_equal(p.len, 7);
    assert_memory_equal(buf, "\x94\x10\x01\x02\xa2no", 7);

    for (r.reason = REASON_NONE; r.reason < REASON_COUNT; r.reason++) {
        pack_init(&p, buf, sizeof(buf));
        meta_result_encode(&p, &r);
        assert_int_equal(meta_result_decode((struct slice){buf, p.len}, &read), 0);
        assert_int_equal(read.reason, r.reason);
        assert_int_equal(reason_public(reason_public(r.reason)), reason_public(r.reason));
    }
    buf[p.len - 1] = '?'; /* a reason of a later release */
    assert_int_equal(meta_result_decode((struct slice){buf, p.len}, &read), 0);
    assert_int_equal(read.reason, REASON_NONE);
}

static enum reason reason_of_delete(struct world *w, uint8_t request)
{
    const struct meta_command c = {
        .kind = META_IMAGE_DELETE, .image_delete = {.name = "a"}, .request_id = {request}};

    assert_int_equal(apply(w, &c), -EBUSY);
    return w->result.reason;
}

static void a_repeated_request_gets_the_same_reason_after_upgrade_and_restart(void **arg)
{
    struct meta_command set = {.kind = META_IMAGE_SET,
                               .image_set = {.name = "a", .set = META_IMAGE_PROTECTED}};
    const struct meta_command raise = {.kind = META_LEVEL_RAISE,
                                       .level_raise = {.level = META_LEVEL_REASONS}};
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
    set.image_set.clear = set.image_set.set;
    set.image_set.set = 0;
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
    const struct meta_command raise = {.kind = META_LEVEL_RAISE,
                                       .level_raise = {.level = META_LEVEL_ADVICE}};
    struct meta_command pool = {
        .kind = META_POOL_DELETE, .pool_delete = {.name = "default"}, .request_id = {1}};
    const struct meta_command missing = {.kind = META_IMAGE_DELETE,
                                         .image_delete = {.name = "none"}};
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
        cmocka_unit_test(a_command_is_read_whole_or_not_at_all),
        cmocka_unit_test(an_origin_needs_level_4_and_is_read_whole_or_not_at_all),
        cmocka_unit_test(every_property_is_stored_on_its_own),
        cmocka_unit_test(an_invalid_update_changes_nothing),
        cmocka_unit_test(a_result_carries_its_reason_by_name),
        cmocka_unit_test(a_repeated_request_gets_the_same_reason_after_upgrade_and_restart),
        cmocka_unit_test(detailed_reasons_are_stored_only_from_level_5),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
